"""Measures three cores with up to 100,000 offline persistent sessions, each with a subscription of its own.

make bench-sizing
"""

import contextlib
import time
from pathlib import Path

from jobs import Job, describe, measure, sluice
from webhooks import cpu_seconds

from support.broker import Sluice
from support.mqtt import Client

SIZES = (1_000, 10_000, 100_000)
# Clients that connect at the same time.
WAVE = 500
SUBACK = 9


def create_sessions(nodes: list[Sluice], count: int) -> None:
    for first in range(0, count, WAVE):
        with contextlib.ExitStack() as stack:
            clients = []
            for number in range(first, first + WAVE):
                client = stack.enter_context(Client(nodes[number % len(nodes)].port, f"d{number}", connect=False))
                topic = f"device/{number}".encode()
                subscribe = b"\0\1" + len(topic).to_bytes(2, "big") + topic + b"\1"
                client.send(client.connect_packet(clean=False) + bytes([0x82, len(subscribe)]) + subscribe)
                clients.append(client)
            for client in clients:
                client.finish_connect()
                if client.reply(SUBACK, 1)[-1] != 1:
                    raise RuntimeError(f"the subscription of {client.client_id} was refused")


def footprint(nodes: list[Sluice]) -> str:
    """The memory and disk space of the largest core."""
    disk = max(sum(f.stat().st_blocks for f in Path(node.data).rglob("*") if f.is_file()) for node in nodes)
    return f"{max(node.rss_kb() for node in nodes) // 1024} MB of memory, {disk * 512 >> 20} MB of disk"


def main() -> None:
    for count in SIZES:
        with sluice(3) as nodes:
            cpu = sum(cpu_seconds(node.pid) for node in nodes)
            began = time.monotonic()
            create_sessions(nodes, count)
            cpu = sum(cpu_seconds(node.pid) for node in nodes) - cpu
            rate = count / (time.monotonic() - began)
            print(f"{count:,} sessions: created at {rate:,.0f}/s, {cpu / count * 1e6:.0f} µs each; {footprint(nodes)}")
            topics = f"device/%n --topics {count}"
            print(f"  at 2,000 messages/s: {describe(measure(nodes, Job(20_000, 2000, 0), topics))}")
            print(f"  saturated: {describe(measure(nodes, Job(500_000, 0, 0), topics))}")
            print(f"  with 520,000 messages queued: {footprint(nodes)}", flush=True)


if __name__ == "__main__":
    main()
