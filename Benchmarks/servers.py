"""Measures the actions for databases, Kafka and MQTT of one node, each beside its reference.

make bench-servers
make bench-servers ROWS="mysql redis"
"""

import contextlib
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from webhooks import TOOLS, cpu_seconds, publish, receiver

from support.broker import Sluice
from support.influxdb import InfluxDB
from support.kafka_mock import MockKafka
from support.mosquitto import Mosquitto
from support.mqtt import Client
from support.mysql import MariaDB
from support.postgres import PASSWORD, Postgres
from support.redis_server import Redis
from support.servers import rule_file
from support.waiting import wait_for

ROWS, RUNS = 300_000, 3
# The actions' default `batch.max_messages`.
BATCH = 1000
BATCHED: dict[str, Any] = {"batch": {"max_messages": BATCH}}
LINE: dict[str, Any] = {"write_syntax": 'flow,client=${clientid} topic="${topic}",payload="${payload}"'}
SQL = 'SELECT clientid, topic, payload FROM "w/#"'


@contextlib.contextmanager
def broker(form: str, action: dict[str, Any]) -> Iterator[Sluice]:
    environment = {"DATABASE_PASSWORD": PASSWORD}
    node = Sluice({"log": {"level": "notice"}}, rule_file(form, action, SQL), env=environment)
    with contextlib.closing(node):
        yield node.start()


def wait_for_rows(node: Sluice) -> None:
    """Each question costs the node as much as a thousand rows, so it is asked often only near the expected end."""
    began, first = time.monotonic(), node.sink("out")["success"]
    delay = 0.3
    while first < ROWS:
        time.sleep(delay)
        done, elapsed = node.sink("out")["success"], time.monotonic() - began
        if done >= ROWS:
            return
        if elapsed > 300:
            sys.exit(f"servers.py: the action has not sent its rows in 300 s: {node.sink('out')}")
        delay = min(max(0.02, 0.5 * elapsed * (ROWS - done) / max(1, done - first)), 1)


def check_stored(count: int | str) -> None:
    if int(count) != ROWS:
        sys.exit(f"servers.py: the server has {count} rows, not {ROWS}")


def bare_loop(name: str, *arguments: object) -> float:
    return float(subprocess.check_output([str(TOOLS / name), *map(str, arguments)], timeout=300))


def rows_per_second(form: str, action: dict[str, Any]) -> float:
    """From a backlog, so that no publisher competes for the processors."""
    with broker(form, action) as node:
        node.ask("sinks pause", "out")
        publish(node, "w/%i", ROWS)
        began = time.monotonic()
        node.ask("sinks resume", "out")
        wait_for_rows(node)
        return ROWS / (time.monotonic() - began)


def cpu_per_row(form: str, action: dict[str, Any]) -> float:
    """Microseconds of the whole node, from 200 clients that publish 200 bytes with QoS 1."""
    with broker(form, action) as node:
        before = cpu_seconds(node.pid)
        publish(node, "w/%i", ROWS)
        wait_for_rows(node)
        return (cpu_seconds(node.pid) - before) / ROWS * 1e6


def postgres() -> tuple[float, float]:
    with contextlib.closing(Postgres()) as server:
        server.options = [option for option in server.options if not option.startswith(("fsync", "shared_buffers"))]
        server.start().sql("CREATE TABLE flow (id text PRIMARY KEY, client text, payload text)")
        url = f"postgres://sluice:{PASSWORD}@127.0.0.1:{server.port}/postgres"
        bare = bare_loop("pq_loop", url, ROWS)
        server.sql("TRUNCATE flow; CHECKPOINT")
        sql = "INSERT INTO flow VALUES (${meta.delivery_id}, ${clientid}, ${payload}) ON CONFLICT DO NOTHING"
        return rows_per_second("pgsql", server.keys | {"sql": sql}), bare


def mysql() -> tuple[float, float]:
    """The table has no key, since InnoDB's speed would depend on the order of the ids."""
    sizes = ["--innodb-buffer-pool-size=128M", "--innodb-log-file-size=96M"]
    with contextlib.closing(MariaDB(None, *sizes)) as server:
        server.start().sql("CREATE TABLE flow (id varchar(64), client varchar(64), payload text)")
        bare = bare_loop("mysql_loop", server.port, PASSWORD, ROWS, BATCH)
        check_stored(server.sql("SELECT count(*) FROM flow; TRUNCATE flow"))
        sql = "INSERT INTO flow VALUES (${meta.delivery_id}, ${clientid}, ${payload})"
        own = rows_per_second("mysql", server.keys | {"sql": sql})
        check_stored(server.sql("SELECT count(*) FROM flow"))
        return own, bare


def redis() -> tuple[float, float]:
    """A rewrite of the append-only file would start at different points of the two runs."""
    with contextlib.closing(Redis(None, "auto-aof-rewrite-percentage 0")) as server, server.start().client() as client:
        bare = bare_loop("redis_loop", server.port, PASSWORD, ROWS, BATCH)
        check_stored(client.hlen("flow"))
        client.delete("flow")
        command = ["HSET", "flow", "${meta.delivery_id}", "${payload}"]
        own = rows_per_second("redis", server.keys | {"command_template": command})
        check_stored(client.hlen("flow"))
        return own, bare


def influxdb() -> tuple[float, float]:
    """Both send the same three columns in batches of the same size."""
    with contextlib.closing(InfluxDB()) as server:
        own = cpu_per_row("influxdb", server.start().keys | LINE | BATCHED)
        check_stored(server.count("flow", "payload"))
    with receiver() as url:
        return own, cpu_per_row("webhook", {"url": url} | BATCHED)


def line_protocol() -> tuple[float, float]:
    """Both send to the webhook's receiver. InfluxDB is slower than the publishers, which adds a backlog's cost."""
    with receiver(faults="--status 204") as url:
        own = cpu_per_row("influxdb", {"server": url, "database": "flow"} | LINE | BATCHED)
    with receiver() as url:
        return own, cpu_per_row("webhook", {"url": url} | BATCHED)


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


MEASURES = {
    "pgsql": (postgres, "PostgreSQL: {:,.0f} rows/s; bare pipelined libpq: {:,.0f}"),
    "mysql": (mysql, "MySQL: {:,.0f} rows/s; bare multi-row INSERT with libmariadb: {:,.0f}"),
    "redis": (redis, "Redis: {:,.0f} rows/s; bare pipelined hiredis: {:,.0f}"),
    "influxdb": (influxdb, "InfluxDB: {:.1f} µs of CPU per row; batched webhook: {:.1f}"),
    "line-protocol": (line_protocol, "The same to one receiver: {:.1f} µs of CPU per row; batched webhook: {:.1f}"),
    "kafka": (kafka, "Kafka: {:.1f} µs of CPU per row; batched webhook: {:.1f}"),
    "mqtt": (mqtt, "MQTT bridge: {:.1f} µs of CPU per message; Mosquitto's bridge: {:.1f}"),
}


def main(names: list[str]) -> None:
    if unknown := set(names) - set(MEASURES):
        sys.exit(f"servers.py: unknown row {', '.join(sorted(unknown))}; choose from {', '.join(MEASURES)}")
    for name in names or MEASURES:
        report(*MEASURES[name])


if __name__ == "__main__":
    main(sys.argv[1:])
