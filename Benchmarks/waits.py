#!/usr/bin/env python3
"""Measures how long clients and operators wait in cases that the integration tests check without a clock.

    Benchmarks/waits.py [ROW]…

Prints one line for each row. Everything stays on the loopback interface. SLUICE_BIN names another binary.
"""

import argparse
import contextlib
import json
import os
import queue
import signal
import statistics
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "Tests/Integration"))
from support.access import BUILT_IN, connack, token  # noqa: E402
from support.broker import Sluice, free_port  # noqa: E402
from support.certificates import make_certificates  # noqa: E402
from support.cluster import cores, join, rule_ids, starter, status  # noqa: E402
from support.http_receiver import FaultyReceiver, Request  # noqa: E402
from support.mqtt import Client, unique  # noqa: E402
from support.rule_texts import republish_rule  # noqa: E402
from support.tls import TLSClient, trusting  # noqa: E402
from support.waiting import wait_for  # noqa: E402

Start = Callable[..., Sluice]


def median(action: Callable[[], object], times: int = 1) -> str:
    seconds = []
    for _ in range(times):
        began = time.monotonic()
        action()
        seconds.append(time.monotonic() - began)
    return f"{statistics.median(seconds) * 1000:.1f} ms"


def refusal(broker: Sluice, username: str) -> str:
    return median(partial(connack, broker.port, username=username, password="wrong"), 25)


def unknown_user(start: Start) -> str:
    """A wrong password for a known and for an unknown user; the two should be alike."""
    algorithm = {"name": "pbkdf2", "iterations": 40_000}
    broker = start({"authentication": [{**BUILT_IN, "password_hash_algorithm": algorithm}]})
    broker.ctl("users", "add", "ann", "pw")
    return f"known {refusal(broker, 'ann')}, unknown {refusal(broker, 'nobody')}"


def token_as_name(start: Start) -> str:
    """A 57 KB user name that looks like a token, and a plain one; the two should be alike."""
    broker, name = start({"authentication": [BUILT_IN]}), token({"a": [0.5] * 8500})
    return f"token {refusal(broker, name)}, plain {refusal(broker, 'x' * len(name))}"


def tls_connect(start: Start) -> str:
    """TLS handshake and CONNECT of a client with Nagle's algorithm; a delayed ACK would add 40 ms."""
    broker, port = start(), free_port()
    folder = make_certificates(broker.folder)
    files = {"certfile": str(folder / "server.pem"), "keyfile": str(folder / "server.key")}
    start({"listeners": {"ssl": {"default": {"bind": f"127.0.0.1:{port}", "ssl_options": files}}}})
    context = trusting(folder)
    return median(lambda: TLSClient(port, context, no_delay=False).close(), 20)


def rule_reload(start: Start) -> str:
    """From writing a rule file until its rule is active."""
    broker = start()

    def change() -> None:
        name = unique("r")
        broker.write_rules("r.yaml", republish_rule(name, "in", "out"))
        wait_for(lambda: rule_ids(broker) == [name])

    return median(change, 10)


def join_with_dead_member(start: Start) -> str:
    """A replicant joins while one of three cores is down."""
    cluster = starter(start)
    nodes = cores(cluster, "n1", "n2", "n3")
    nodes[2].kill()
    wait_for(lambda: status(nodes[0])["stopped_nodes"])
    replicants = [cluster(name, role="replicant") for name in ("r4", "r5", "r6")]
    return median(lambda: join(replicants.pop(), nodes[0]), len(replicants))


def connect_after_freeze(start: Start) -> str:
    """CONNACK from a node that resumes after SIGSTOP and whose peers have died meanwhile."""
    frozen, *others = cores(starter(start), "n1", "n2", "n3")
    with frozen.stopped():
        wait_for(lambda: all(status(node)["stopped_nodes"] for node in others))
        for node in others:
            node.kill()
        client = Client(frozen.port, unique(), connect=False)
        client.send(client.connect_packet(clean=False))
    with client:
        return median(client.finish_connect)


def stop_together(start: Start) -> str:
    """Three nodes with persistent sessions get SIGTERM at the same time."""
    nodes = cores(starter(start), "n1", "n2", "n3")
    with contextlib.ExitStack() as clients:
        for node in nodes * 10:
            clients.enter_context(Client(node.port, unique(), clean=False))
        for node in nodes:
            os.kill(node.pid, signal.SIGTERM)
        return median(lambda: [node.exit_code() for node in nodes])


def single_message(start: Start) -> str:
    """On three cores, five messages a second: until the PUBACK, and until the last of three webhooks has the row."""
    arrivals: queue.SimpleQueue[float] = queue.SimpleQueue()

    def note(_request: Request, _number: int) -> None:
        arrivals.put(time.monotonic())

    receiver = FaultyReceiver(note).start()
    # Each core sends one of the three.
    rule = {"sql": 'SELECT payload FROM "w"', "actions": [{"webhook": f"{receiver.url}/{name}"} for name in "abc"]}
    rules = {"r.yaml": json.dumps({"version": 2, "rules": {"r": rule}})}
    nodes = cores(starter(start), "n1", "n2", "n3", rules=rules)
    acknowledgements, rows = [], []
    with contextlib.ExitStack() as stack, Client(nodes[-1].port, unique()) as client:
        stack.callback(receiver.stop)
        for _ in range(60):
            began = time.monotonic()
            client.publish("w", "x", qos=1)
            acknowledgements.append(time.monotonic() - began)
            rows.append(max(arrivals.get(timeout=30) for _ in range(3)) - began)
            time.sleep(0.2)
    return f"PUBACK {statistics.median(acknowledgements) * 1000:.1f} ms, rows {statistics.median(rows) * 1000:.1f} ms"


ROWS = {
    row.__name__.replace("_", "-"): row
    for row in (
        unknown_user,
        token_as_name,
        tls_connect,
        rule_reload,
        join_with_dead_member,
        connect_after_freeze,
        stop_together,
        single_message,
    )
}


def measure(row: Callable[[Start], str]) -> str:
    with contextlib.ExitStack() as brokers:

        def start(*args: Any, **kwargs: Any) -> Sluice:
            return brokers.enter_context(contextlib.closing(Sluice(*args, **kwargs))).start()

        return row(start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(ROWS))
    names = parser.parse_args().rows or list(ROWS)
    if unknown := [name for name in names if name not in ROWS]:
        parser.error(f"unknown rows: {', '.join(unknown)}")
    for name in names:
        print(f"{name}: {measure(ROWS[name])}  ({ROWS[name].__doc__})", flush=True)


if __name__ == "__main__":
    main()
