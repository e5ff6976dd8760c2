"""Measures the PostgreSQL, Kafka and MQTT actions of one node, each beside its reference.

make bench-servers
"""

import contextlib
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

from webhooks import TOOLS, cpu_seconds, publish, receiver

from support.broker import Sluice
from support.kafka_mock import MockKafka
from support.mosquitto import Mosquitto
from support.mqtt import Client
from support.postgres import PASSWORD, Postgres
from support.servers import rule_file
from support.waiting import wait_for

ROWS, RUNS = 300_000, 3
SQL = 'SELECT clientid, topic, payload FROM "w/#"'


@contextlib.contextmanager
def broker(form: str, action: dict[str, Any]) -> Iterator[Sluice]:
    environment = {"DATABASE_PASSWORD": PASSWORD}
    node = Sluice({"log": {"level": "notice"}}, rule_file(form, action, SQL), env=environment)
    with contextlib.closing(node):
        yield node.start()


def wait_for_rows(node: Sluice) -> None:
    wait_for(lambda: node.sink("out")["success"] >= ROWS, 300, "all rows")


def cpu_per_row(form: str, action: dict[str, Any]) -> float:
    """Microseconds of the whole node, from 200 clients that publish 200 bytes with QoS 1."""
    with broker(form, action) as node:
        before = cpu_seconds(node.pid)
        publish(node, "w/%i", ROWS)
        wait_for_rows(node)
        return (cpu_seconds(node.pid) - before) / ROWS * 1e6


def postgres() -> tuple[float, float]:
    """Rows per second from a backlog, so that no publisher competes for the processors."""
    with contextlib.closing(Postgres()) as server:
        server.options = [option for option in server.options if not option.startswith(("fsync", "shared_buffers"))]
        server.start().sql("CREATE TABLE flow (id text PRIMARY KEY, client text, payload text)")
        url = f"postgres://sluice:{PASSWORD}@127.0.0.1:{server.port}/postgres"
        bare = float(subprocess.check_output([str(TOOLS / "pq_loop"), url, str(ROWS)], timeout=300))
        server.sql("TRUNCATE flow; CHECKPOINT")
        sql = "INSERT INTO flow VALUES (${meta.delivery_id}, ${clientid}, ${payload}) ON CONFLICT DO NOTHING"
        with broker("pgsql", server.keys | {"sql": sql}) as node:
            node.ask("sinks pause", "out")
            publish(node, "w/%i", ROWS)
            began = time.monotonic()
            node.ask("sinks resume", "out")
            wait_for_rows(node)
            return ROWS / (time.monotonic() - began), bare


def kafka() -> tuple[float, float]:
    with contextlib.closing(MockKafka()) as server, receiver() as url:
        server.create("flow")
        own = cpu_per_row("kafka", {"bootstrap_hosts": server.hosts, "topic": "flow"})
        return own, cpu_per_row("webhook", {"url": url, "batch": {"max_messages": 100}})


def mqtt() -> tuple[float, float]:
    with contextlib.closing(Mosquitto()) as central:
        address = f"127.0.0.1:{central.start().port}"
        own = cpu_per_row("mqtt", {"server": address, "topic": "${topic}", "payload": "${payload}"})
        bridge = ["max_inflight_messages 32", "connection central", f"address {address}", "topic w/# out 1"]
        with contextlib.closing(Mosquitto(*bridge)) as server, Client(central.port, "last") as reader:
            reader.subscribe("w/last")
            edge: Any = server.start()
            wait_for(lambda: "New bridge connected" in central.log, 10, "Mosquitto's bridge")
            before = cpu_seconds(edge.process.pid)
            publish(edge, "w/%i", ROWS)
            with Client(edge.port, "last") as sender:
                sender.publish("w/last", qos=1)
            reader.until(lambda: reader.messages, 300)
            return own, (cpu_seconds(edge.process.pid) - before) / ROWS * 1e6


def report(measure: Callable[[], tuple[float, float]], form: str) -> None:
    own, reference = map(statistics.median, zip(*(measure() for _ in range(RUNS)), strict=True))
    print(form.format(own, reference) + f"; ratio {own / reference:.2f}", flush=True)


def main() -> None:
    report(postgres, "PostgreSQL: {:,.0f} rows/s; bare pipelined libpq: {:,.0f}")
    report(kafka, "Kafka: {:.1f} µs of CPU per row; batched webhook: {:.1f}")
    report(mqtt, "MQTT bridge: {:.1f} µs of CPU per message; Mosquitto's bridge: {:.1f}")


if __name__ == "__main__":
    main()
