#!/usr/bin/env python3
"""Measures a cluster of three cores on this machine, and prints one table: what, target, measured.

    Benchmarks/cluster-bench.py [--only ROW]… [--list] [--json FILE]

Everything stays on the loopback interface. Exit code: 0 also when a target is missed, which the table says; 1 when a measurement failed.
"""

import argparse
import json
import os
import random
import socket
import statistics
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "Tests/Integration"))
from support.broker import Refused, Sluice  # noqa: E402
from support.cluster import cores, join, leader, rule_ids, starter, wait_for_nodes  # noqa: E402
from support.faults import RuleWriter, apply, next_change, rule  # noqa: E402
from support.mqtt import SUBACK, SUBSCRIBE, Client, packet, text, unique  # noqa: E402
from support.waiting import wait_for  # noqa: E402

chance = random.Random(1)


def milliseconds(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms"


def quantiles(seconds: list[float]) -> str:
    ordered = sorted(seconds)
    return f"p50 {milliseconds(statistics.median(ordered))}, p99 {milliseconds(ordered[int(len(ordered) * 0.99)])}, n {len(ordered)}"


class Nodes:
    """Three cores and what was started besides; ended together."""

    def __init__(self):
        self.started: list[Sluice] = []
        self.cluster = starter(self.start)
        self.cores: list[Sluice] = []

    def start(self, config, **kwargs) -> Sluice:
        broker = Sluice(config, **kwargs)
        self.started.append(broker)
        return broker.start()

    def __enter__(self):
        self.cores = cores(self.cluster, "n1", "n2", "n3")
        return self

    def __exit__(self, *_):
        for broker in self.started:
            broker.close()


def until(condition) -> None:
    """Looks without a pause: what is measured is shorter than one."""
    end = time.monotonic() + 30
    while not condition():
        if time.monotonic() > end:
            raise RuntimeError("waited 30 s in vain")


# ------------------------------------------------------------------------------------------------ rows


def rule_changes(by_file: bool) -> str:
    """From the begin of a change to the moment when the last of three nodes runs it."""
    with Nodes() as nodes:
        took = []
        for number in range(110):
            node, identifier = chance.choice(nodes.cores), f"r{number}"
            began = time.monotonic()
            if by_file:
                node = nodes.cores[number % 3]
                node.write_rules("bench.yaml", rule(f"{identifier}n{number % 3}"))
                identifier = f"{identifier}n{number % 3}"
            else:
                apply(node, "bench.yaml", rule(identifier))
            for other in nodes.cores:
                until(lambda: identifier in rule_ids(other))
            took.append(time.monotonic() - began)
    return quantiles(took[10:])


def failover() -> str:
    """From kill -9 of the leader until a survivor has acknowledged a change that was begun after its death."""
    with Nodes() as nodes:
        took = []
        for _ in range(12):
            first = leader(nodes.cores)
            survivors = [node for node in nodes.cores if node is not first]
            writers = [RuleWriter([node], prefix, chance, pause=0.005) for node, prefix in zip(survivors, "ab")]
            for writer in writers:
                writer.start()
            wait_for(lambda: all(writer.acknowledged for writer in writers), 20, "changes")
            killed = time.monotonic()
            first.kill()
            took.append(next_change(writers, killed))
            for writer in writers:
                writer.end()
            first.start()
            wait_for_nodes(nodes.cores, 3)
    return f"median {statistics.median(took):.2f} s, largest {max(took):.2f} s, n {len(took)}"


def subscribe_many(node: Sluice, count: int, prefix: str) -> list[Client]:
    """So many filters, of clients with a thousand each."""
    clients = []
    for first in range(0, count, 1000):
        client = Client(node.port, unique("many"), timeout=60)
        body = struct.pack(">H", client.identifier())
        body += b"".join(text(f"{prefix}/{number}/+") + b"\0" for number in range(first, min(first + 1000, count)))
        client.send(packet(SUBSCRIBE, 2, body))
        client.reply(SUBACK, 1)
        clients.append(client)
    return clients


def topics(node: Sluice) -> int:
    return node.ask("broker stats")["topics.count"]


def replicant_joins() -> str:
    """From `cluster join` to the moment when the replicant has all routes."""
    with Nodes() as nodes:
        clients = subscribe_many(nodes.cores[0], 10_000, "bench")
        new = nodes.cluster("r4", role="replicant")
        began = time.monotonic()
        join(new, nodes.cores[1])
        joined = time.monotonic() - began
        until(lambda: topics(new) >= 10_000)
        took = time.monotonic() - began
        for client in clients:
            client.close()
    return f"{took:.2f} s (the command itself {joined:.2f} s)"


def resync() -> str:
    """From the end of a partition to the moment when a node has all routes of the other again."""
    with Nodes() as nodes:
        first, second, third = nodes.cores
        clients = subscribe_many(first, 100_000, "bench")
        until(lambda: topics(second) >= 100_000)
        took = []
        for _ in range(3):
            first.ask("cluster block", "cut", "n2@127.0.0.1", "n3@127.0.0.1")
            wait_for(lambda: topics(second) == 0, 30, "the loss of the routes")
            began = time.monotonic()
            first.ask("cluster block", "cut")
            until(lambda: topics(second) >= 100_000 and topics(third) >= 100_000)
            took.append(time.monotonic() - began)
        for client in clients:
            client.close()
    return f"median {statistics.median(took):.2f} s, largest {max(took):.2f} s, n {len(took)}"


def remote_routing() -> str:
    """From a SUBACK on one node to the sending, on another, of the first message that arrives."""
    with Nodes() as nodes:
        took = []
        with Client(nodes.cores[0].port, unique("p")) as publisher, Client(nodes.cores[1].port, unique("s")) as subscriber:
            for number in range(510):
                subscriber.subscribe(f"bench/{number}")
                began = time.monotonic()
                while not subscriber.messages:
                    publisher.publish(f"bench/{number}", struct.pack(">d", time.monotonic()))
                    subscriber.read(0.0005)
                took.append(max(0.0, struct.unpack(">d", subscriber.messages[0].payload)[0] - began))
                subscriber.ping()
                subscriber.read(0.002)
                subscriber.messages.clear()
    return quantiles(took[10:])


def takeovers() -> str:
    """From the CONNECT of a client that is in on another node, with subscriptions and messages under way, to the CONNACK of its session."""
    with Nodes() as nodes, Client(nodes.cores[0].port, unique("p")) as publisher:
        took, client, name = [], None, unique("hops")
        for number in range(510):
            new = Client(nodes.cores[number % 3].port, name, version=5, connect=False)
            began = time.monotonic()
            new.send(new.connect_packet(False, properties={0x11: 3600}))
            new.finish_connect()
            took.append(time.monotonic() - began)
            if client:
                assert new.session_present, "the session has not come along"
                client.close()
            else:
                for filter_number in range(10):
                    new.subscribe(f"bench/{filter_number}/#", qos=1)
            client = new
            for message in range(10):
                publisher.publish(f"bench/{message}/x", b"x" * 256, qos=1)
        client.close()
    return quantiles(took[10:])


def idle() -> str:
    """Processor time of each node that has nothing to do, and its resident memory."""
    def spent(node) -> float:
        fields = Path(f"/proc/{node.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    with Nodes() as nodes:
        time.sleep(5)
        before, began = [spent(node) for node in nodes.cores], time.monotonic()
        time.sleep(30)
        took = time.monotonic() - began
        shares = [(spent(node) - earlier) / took * 100 for node, earlier in zip(nodes.cores, before)]
        memory = [node.rss_kb() / 1024 for node in nodes.cores]
    return f"{', '.join(f'{share:.2f}' for share in shares)} % of a core; {', '.join(f'{size:.0f}' for size in memory)} MB resident"


def link_floor() -> str:
    """What 256 bytes cost both ends of any encrypted stream, without a line of Sluice: the cipher in the processor's cache, and TCP in large pieces."""
    def cipher(*direction) -> float:
        answer = subprocess.run(["openssl", "speed", "-mr", "-evp", "aes-128-gcm", "-bytes", "16384", "-seconds", "2", *direction],
                                check=True, capture_output=True, text=True).stdout
        return 256e6 / float(next(line for line in answer.splitlines() if line.startswith("+F:")).split(":")[-1])

    def write(connection):
        with connection:
            for _ in range(pieces):
                connection.sendall(piece)

    piece, room, pieces = bytes(256 << 10), bytearray(256 << 10), 16_000
    with socket.create_server(("127.0.0.1", 0)) as listener:
        writer = threading.Thread(target=write, args=(socket.create_connection(listener.getsockname()),))
        before = os.times().system
        writer.start()
        with listener.accept()[0] as connection:
            while connection.recv_into(room):
                pass
        writer.join()
    kernel = (os.times().system - before) * 256e6 / (pieces * len(piece))
    return f"AES-128-GCM {cipher() + cipher('-decrypt'):.2f} µs, kernel {kernel:.2f} µs"


ROWS = {
    "rules": ("a rule change by `sluice rules apply` runs on all nodes", "p99 < 200 ms", lambda: rule_changes(False)),
    "rule-files": ("a changed rule file runs on all nodes", "< 1 s", lambda: rule_changes(True)),
    "failover": ("`kill -9` of the leader to the next acknowledged change", "median < 1 s", failover),
    "replicant": ("a replicant joins a cluster with 10,000 routes", "< 5 s", replicant_joins),
    "resync": ("100,000 routes are back after a link is", "< 3 s", resync),
    "routing": ("a SUBACK to routing in force on another node", "p99 < 200 ms", remote_routing),
    "takeover": ("a client with ten subscriptions connects to another node", "p99 < 200 ms", takeovers),
    "idle": ("a node with nothing to do", "< 1 % of a core", idle),
    "link-floor": ("256 bytes over an encrypted stream, without Sluice", "", link_floor),
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=list(ROWS), metavar="ROW")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--json", type=Path, metavar="FILE")
    options = parser.parse_args()
    if options.list:
        print("\n".join(f"{name:11} {row[0]}" for name, row in ROWS.items()))
        return 0
    measured, failed = {}, False
    print("| what | target | measured |\n| --- | --- | --- |")
    for name in options.only or ROWS:
        what, target, run = ROWS[name]
        try:
            measured[name] = run()
        except (AssertionError, RuntimeError, Refused, OSError, subprocess.SubprocessError) as error:
            measured[name], failed = f"failed: {str(error).splitlines()[0]}", True
        print(f"| {what} | {target} | {measured[name]} |", flush=True)
    if options.json:
        options.json.write_text(json.dumps(measured, indent=1, ensure_ascii=False) + "\n")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
