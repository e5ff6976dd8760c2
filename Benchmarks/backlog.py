"""Measures a node with a long backlog: its memory, its time to ready, and how fast the backlog drains.

make bench-backlog
make bench-backlog COUNT=1000000 BENCH_ARGS=session

200 clients publish 100 bytes of JSON with QoS 1. 20 million take about 6 GB in the temporary folder.
"""

import argparse
import contextlib
import json
import socket
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

from jobs import sluice, webhook_rules
from webhooks import TOOLS, delivered, receiver

from support.broker import Sluice, free_port
from support.mqtt import CONNECT, Client, packet, text
from support.waiting import wait_for

TOPIC, PAYLOAD_BYTES, BATCH = "w/backlog", 100, 100
# A PUBLISH of MQTT 3.1.1 with QoS 1 has the packet identifier at this offset.
IDENTIFIER_AT = 4 + len(TOPIC)
PACKET_BYTES = IDENTIFIER_AT + 2 + PAYLOAD_BYTES
SMALL_PART = 20
TIMEOUT = 3600
# The node returns memory once its backlog has stopped shrinking.
SETTLE_SECONDS = 10


class Result(NamedTuple):
    # Megabytes.
    empty: int
    queued: int
    peak: int
    drained: int
    # Seconds.
    ready_empty: float
    ready_after_kill: float
    ready_after_stop: float
    per_second: float


def fill(node: Sluice, count: int) -> None:
    load = f"drain --qos 1 --json-payload --size {PAYLOAD_BYTES} --topic {TOPIC} --pubs 200 --count {count} --json"
    command = [str(TOOLS / "mqttload"), *load.split(), "--port", str(node.port)]
    report = json.loads(subprocess.check_output(command, timeout=TIMEOUT))
    if not report["ok"]:
        raise RuntimeError(f"mqttload failed: {report}")


def restart(node: Sluice, stop: Callable[[], None]) -> float:
    """Returns the seconds from the start of the process until it is ready."""
    stop()
    began = time.monotonic()
    node.start(TIMEOUT)
    wait_for(lambda: node.ask("status")["ready"], TIMEOUT, "that the node is ready")
    return time.monotonic() - began


def measure(node: Sluice, count: int, drain: Callable[[], float]) -> Result:
    ready_empty = restart(node, node.terminate)
    empty = node.rss_kb()
    fill(node, count)
    queued, peaks = node.rss_kb(), [node.rss_kb(peak=True)]
    after_kill = restart(node, node.kill)
    peaks.append(node.rss_kb(peak=True))
    after_stop = restart(node, lambda: node.terminate(TIMEOUT))
    per_second = drain()
    time.sleep(SETTLE_SECONDS)
    peak, drained = max(*peaks, node.rss_kb(peak=True)), node.rss_kb()
    return Result(empty >> 10, queued >> 10, peak >> 10, drained >> 10, ready_empty, after_kill, after_stop, per_second)


def action(count: int) -> Result:
    port = free_port()

    def drain() -> float:
        with receiver(port=port) as url:
            began = time.monotonic()
            node.ask("sinks retry", node.ask("sinks list")[0]["id"])
            wait_for(lambda: delivered(url) >= count, TIMEOUT, "all rows")
            return count / (time.monotonic() - began)

    with sluice(1, webhook_rules(f"http://127.0.0.1:{port}/", BATCH)) as (node,):
        return measure(node, count, drain)


def receive(node: Sluice, client_id: str, count: int) -> float:
    """Resumes a session, and returns its rate. The packets have one size, so they are acknowledged without parsing."""
    with socket.create_connection(("127.0.0.1", node.port), timeout=60) as link:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        link.sendall(packet(CONNECT, 0, text("MQTT") + bytes([4, 0, 0, 0]) + text(client_id)))
        if link.recv(4, socket.MSG_WAITALL) != bytes([0x20, 2, 1, 0]):
            raise RuntimeError("the session was lost")
        began, left, data = time.monotonic(), count, b""
        while left > 0:
            if not (more := link.recv(1 << 20)):
                raise RuntimeError(f"the connection ended with {left} messages left")
            data += more
            packets = len(data) // PACKET_BYTES
            whole, data = data[: packets * PACKET_BYTES], data[packets * PACKET_BYTES :]
            if whole[1::PACKET_BYTES] != bytes([PACKET_BYTES - 2]) * packets:
                raise RuntimeError("a packet has another size")
            answers = bytearray(b"\x40\x02\0\0" * packets)
            answers[2::4], answers[3::4] = whole[IDENTIFIER_AT::PACKET_BYTES], whole[IDENTIFIER_AT + 1 :: PACKET_BYTES]
            link.sendall(answers)
            left -= packets
        return count / (time.monotonic() - began)


def sessions(count: int, subscribers: int) -> Result:
    """The subscribers have `count` messages together."""
    names, each = [f"offline{number}" for number in range(subscribers)], count // subscribers
    with sluice(1) as (node,):
        for name in names:
            with contextlib.closing(Client(node.port, name, clean=False)) as client:
                client.subscribe(TOPIC, qos=1)
                client.disconnect()
        return measure(node, each, lambda: min(receive(node, name, each) for name in names))


QUEUES: dict[str, Callable[[int], Result]] = {
    "action": action,
    "session": lambda count: sessions(count, 1),
    "two-sessions": lambda count: sessions(count, 2),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("queues", nargs="*", metavar="QUEUE", help=f"of {', '.join(QUEUES)}; by default all")
    parser.add_argument("--count", type=int, default=20_000_000, help="the queued rows or messages")
    arguments = parser.parse_args()
    if unknown := set(arguments.queues) - set(QUEUES):
        parser.error(f"unknown queue: {', '.join(sorted(unknown))}")
    count, few = arguments.count, arguments.count // SMALL_PART
    for name in arguments.queues or QUEUES:
        small, large = QUEUES[name](few), QUEUES[name](count)
        print(
            f"{name}, {count:,} queued:\n"
            f"  resident: {large.empty} MB empty, {large.queued} MB queued, {large.peak} MB at the peak (aim: 500), "
            f"{large.drained} MB after the drain\n"
            f"  ready: {large.ready_empty:.1f} s empty, {large.ready_after_stop:.1f} s after a stop, "
            f"{large.ready_after_kill:.1f} s after kill -9 (aim: {2 * large.ready_empty + 5:.1f})\n"
            f"  drain: {large.per_second:,.0f}/s ÷ {small.per_second:,.0f}/s with {few:,} queued = "
            f"{large.per_second / small.per_second:.2f} (aim: 0.8)",
            flush=True,
        )


if __name__ == "__main__":
    main()
