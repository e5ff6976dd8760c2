#!/usr/bin/env python3
"""Measures the REST API of one node on this machine, and prints one table: what, target, measured.

    Benchmarks/api-bench.py [--clients N] [--messages N] [--json FILE]

Everything stays on the loopback interface. Exit code: 0 also when a target is missed; 1 when a measurement failed.
"""

import argparse
import contextlib
import json
import random
import resource
import socket
import statistics
import sys
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "Tests/Integration"))
from support.api import API, brokers, serve  # noqa: E402
from support.mqtt import Client  # noqa: E402
from support.waiting import HANG_TIMEOUT, wait_for  # noqa: E402

FEW_CLIENTS = 100
PAGE_SIZE = 100
BULK_SIZE = 1000
PAYLOAD_BYTES = 100
# A source address has about 28,000 ephemeral ports, and they get slow to find as they run out.
CLIENTS_PER_ADDRESS = 5000

Row = tuple[str, str, str]
chance = random.Random(1)


def connect(port: int, numbers: range, stack: contextlib.ExitStack) -> None:
    for number in numbers:
        source = (f"127.0.0.{1 + number // CLIENTS_PER_ADDRESS}", 0)
        sock = stack.enter_context(socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT, source))
        Client(port, f"c{number}", keepalive=0, sock=sock).subscribe(f"devices/{number}")


def latency(api: API, paths: list[str]) -> str:
    """Of GET requests on one connection, until the body is read. The first tenth warms up."""
    took = []
    with contextlib.closing(api.connect()) as connection:
        for path in paths:
            began = time.perf_counter()
            response = api.send(connection, "GET", path)
            body = response.read()
            took.append((time.perf_counter() - began) * 1000)
            assert response.status == 200, f"{path}: {body!r}"
    took = sorted(took[len(took) // 10 :])
    return f"p50 {statistics.median(took):.2f} ms, p99 {took[int(len(took) * 0.99)]:.2f} ms, n {len(took)}"


def show_one(api: API, clients: int) -> str:
    return latency(api, [f"clients/c{chance.randrange(clients)}" for _ in range(1000)])


def show_page(api: API, clients: int) -> str:
    pages = [1 + chance.randrange(clients // PAGE_SIZE) for _ in range(200)]
    return latency(api, [f"clients?limit={PAGE_SIZE}&page={page}" for page in pages])


def bulk_publish(api: API, clients: int, messages: int) -> str:
    """One request at a time. Each message has one subscriber; the time ends when the node has sent them all."""

    def sent() -> int:
        return int(api.get("metrics", aggregate="true")["messages.sent"])

    def bulk() -> bytes:
        topics = (f"devices/{chance.randrange(clients)}" for _ in range(BULK_SIZE))
        return json.dumps([{"topic": topic, "payload": "x" * PAYLOAD_BYTES} for topic in topics]).encode()

    bodies = [bulk() for _ in range(messages // BULK_SIZE)]
    count = len(bodies) * BULK_SIZE
    expected, began = sent() + count, time.perf_counter()
    with contextlib.closing(api.connect()) as connection:
        for body in bodies:
            response = api.send(connection, "POST", "publish/bulk", body)
            results = response.read()
            assert response.status == 200, f"publish/bulk: {response.status} {results[:200]!r}"
    wait_for(lambda: sent() >= expected, what="the delivery of all messages")
    return f"{count / (time.perf_counter() - began):,.0f} messages/s, n {count:,}"


def rows(clients: int, messages: int) -> Iterator[Row]:
    with brokers() as start, contextlib.ExitStack() as stack:
        node = serve(start, config={"log": {"level": "warning"}})
        connect(node.port, range(FEW_CLIENTS), stack)
        yield f"show one of {FEW_CLIENTS} clients", "", show_one(node.api, FEW_CLIENTS)
        connect(node.port, range(FEW_CLIENTS, clients), stack)
        assert node.api.get("clients")["meta"]["count"] == clients, "some clients are not connected"
        yield f"show one of {clients:,} clients", f"as with {FEW_CLIENTS}", show_one(node.api, clients)
        yield f"list a page of {PAGE_SIZE} of {clients:,} clients", "< 50 ms", show_page(node.api, clients)
        what = f"publish in bulks of {BULK_SIZE:,}, {PAYLOAD_BYTES} bytes, QoS 0"
        yield what, "20,000 messages/s", bulk_publish(node.api, clients, messages)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=15_000, metavar="N")
    parser.add_argument("--messages", type=int, default=200_000, metavar="N")
    parser.add_argument("--json", type=Path, metavar="FILE")
    options = parser.parse_args()
    if options.clients <= FEW_CLIENTS or options.messages < BULK_SIZE:
        parser.error(f"--clients must be above {FEW_CLIENTS}, and --messages at least {BULK_SIZE}")
    max_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if max_files < options.clients + 1000:
        parser.error(f"the limit of {max_files} open files is too low; raise `ulimit -Hn` or lower --clients")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))

    measured = {}
    print("| what | target | measured |\n| --- | --- | --- |")
    try:
        for what, target, result in rows(options.clients, options.messages):
            measured[what] = result
            print(f"| {what} | {target} | {result} |", flush=True)
    except (AssertionError, OSError) as error:
        print(f"failed: {error}", file=sys.stderr)
        return 1
    if options.json:
        options.json.write_text(json.dumps(measured, indent=1) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
