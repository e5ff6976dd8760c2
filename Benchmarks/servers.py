"""Measures the actions for databases, Kafka and MQTT of one node, each beside its reference.

make bench-servers
make bench-servers ROWS="mysql redis"
make bench-servers ROWS=distant    # all rows with a round trip of 20 ms; with MYSQL_PREFIX also MySQL itself
"""

import contextlib
import functools
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from webhooks import TOOLS, cpu_seconds, publish, receiver

from support.broker import Sluice
from support.distant_link import DistantLink
from support.influxdb import InfluxDB
from support.kafka_mock import MockKafka
from support.mosquitto import Mosquitto
from support.mqtt import Client
from support.mysql import MariaDB, MySQL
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
# A distant server's backlog, its round trip in seconds, and the rows a second that inserts and upserts should reach.
DISTANT_ROWS, ROUND_TRIP, DISTANT_AIM = 20_000, 0.02, 2000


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


def distant_rate(form: str, server: Any, action: dict[str, Any]) -> tuple[float, float]:
    """From a backlog, until it is stored or for 15 s. The time includes the login."""
    with contextlib.closing(DistantLink(server.port, ROUND_TRIP)) as link:
        with broker(form, server.keys | action | {"server": f"127.0.0.1:{link.port}"}) as node:
            node.ask("sinks pause", "out")
            publish(node, "w/%i", DISTANT_ROWS)
            began = time.monotonic()
            node.ask("sinks resume", "out")
            while (found := node.sink("out"))["success"] < DISTANT_ROWS and time.monotonic() - began < 15:
                time.sleep(0.02)
            if found["failed"] or found["unaffected"]:
                sys.exit(f"servers.py: the action has not stored all rows: {found}")
            return found["success"] / (time.monotonic() - began), DISTANT_AIM


def distant_sql(form: str, program: Callable[[], Any], sql: str) -> tuple[float, float]:
    with contextlib.closing(program()) as server:
        server.start().sql("CREATE TABLE flow (id varchar(64) PRIMARY KEY, payload text)")
        return distant_rate(form, server, {"sql": sql})


def distant_redis(*command: str) -> tuple[float, float]:
    with contextlib.closing(Redis()) as server:
        return distant_rate("redis", server.start(), {"command_template": list(command)})


def distant_influxdb() -> tuple[float, float]:
    """Each write is an upsert."""
    with contextlib.closing(InfluxDB()) as server:
        return distant_rate("influxdb", server.start(), LINE)


def distant_measures() -> dict[str, Callable[[], tuple[float, float]]]:
    """An upsert keeps each of the 200 clients' latest payload, and has a placeholder in its update."""
    insert = "INSERT INTO flow VALUES (${meta.delivery_id}, ${payload})"
    upsert = "INSERT INTO flow VALUES (${{clientid}}, ${{payload}}) {} payload = ${{payload}}".format
    databases: list[tuple[str, str, Any, str]] = [
        ("pgsql", "pgsql", Postgres, "ON CONFLICT (id) DO UPDATE SET"),
        ("mariadb", "mysql", MariaDB, "ON DUPLICATE KEY UPDATE"),
    ]
    if "MYSQL_PREFIX" in os.environ:
        databases.append(("mysql", "mysql", MySQL, "ON DUPLICATE KEY UPDATE"))
    measures: dict[str, Callable[[], tuple[float, float]]] = {}
    for name, form, program, clause in databases:
        measures[f"{name}-insert"] = functools.partial(distant_sql, form, program, insert)
        measures[f"{name}-upsert"] = functools.partial(distant_sql, form, program, upsert(clause))
    measures["redis-insert"] = functools.partial(distant_redis, "RPUSH", "flow", "${payload}")
    measures["redis-upsert"] = functools.partial(distant_redis, "HSET", "flow", "${clientid}", "${payload}")
    return measures | {"influxdb-insert": distant_influxdb}


def report(measure: Callable[[], tuple[float, float]], form: str) -> None:
    own, reference = map(statistics.median, zip(*(measure() for _ in range(RUNS)), strict=True))
    print(form.format(own, reference) + f"; ratio {own / reference:.2f}", flush=True)


DISTANT = {
    f"distant-{name}": (measure, name + " at a round trip of 20 ms: {:,.0f} rows/s; aim: {:,.0f}")
    for name, measure in distant_measures().items()
}
MEASURES = {
    "pgsql": (postgres, "PostgreSQL: {:,.0f} rows/s; bare pipelined libpq: {:,.0f}"),
    "mysql": (mysql, "MySQL: {:,.0f} rows/s; bare multi-row INSERT with libmariadb: {:,.0f}"),
    "redis": (redis, "Redis: {:,.0f} rows/s; bare pipelined hiredis: {:,.0f}"),
    "influxdb": (influxdb, "InfluxDB: {:.1f} µs of CPU per row; batched webhook: {:.1f}"),
    "line-protocol": (line_protocol, "The same to one receiver: {:.1f} µs of CPU per row; batched webhook: {:.1f}"),
    "kafka": (kafka, "Kafka: {:.1f} µs of CPU per row; batched webhook: {:.1f}"),
    "mqtt": (mqtt, "MQTT bridge: {:.1f} µs of CPU per message; Mosquitto's bridge: {:.1f}"),
    **DISTANT,
}


def main(names: list[str]) -> None:
    names = [row for name in names for row in (DISTANT if name == "distant" else [name])]
    if unknown := set(names) - set(MEASURES):
        sys.exit(f"servers.py: unknown row {', '.join(sorted(unknown))}; choose from distant, {', '.join(MEASURES)}")
    for name in names or MEASURES:
        report(*MEASURES[name])


if __name__ == "__main__":
    main(sys.argv[1:])
