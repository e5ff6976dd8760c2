"""The servers that rules deliver to, behind one interface, and helpers for their tests."""

import contextlib
import json
import signal

from support.broker import Sluice, merge, to_yaml
from support.influxdb import InfluxDB
from support.kafka_mock import MockKafka
from support.mosquitto import Mosquitto
from support.mqtt import Client, unique
from support.mysql import MariaDB, MySQL
from support.postgres import Postgres
from support.redis_server import Redis
from support.waiting import wait_for

FAST = {"retry": {"initial": "50ms", "max": "200ms"}, "circuit_breaker": {"open_for": "200ms"}}
ROW = '{"clientid": "${clientid}", "payload": "${payload}", "id": "${meta.delivery_id}"}'


def rule_file(form, action, sql='SELECT * FROM "in/#"', **more):
    """The rule `out` with one inline action."""
    rule = {"sql": sql, "actions": [{form: merge(FAST, action)}], **more}
    return {"out.yaml": to_yaml({"version": 1, "rules": {"out": rule}}) + "\n"}


def full_batches(rows):
    """The action's `batch`, with which it sends only when it has that many rows."""
    return {"max_messages": rows, "max_wait": "10m"}


def wait_for_alarm(node, name, *texts):
    """Until an alarm with `name` in its name has these texts in its message."""

    def messages():
        return [found["message"] for found in node.ask("alarms activated") if name in found["name"]]

    wait_for(
        lambda: any(all(text in message for text in texts) for message in messages()),
        60,
        lambda: f"{texts} in the alarm {name}, have {messages()}",
    )


def wait_for_counters(node, sink, **expected):
    def current():
        return {name: value for name, value in node.sink(sink).items() if name in expected}

    wait_for(lambda: current() == expected, what=lambda: f"{expected}, have {node.ask('sinks show', sink)}")


def letters(node, count):
    """The dead letters, oldest first."""
    wait_for(lambda: sum(group["count"] for group in node.ask("dlq list")) >= count, what=f"{count} dead letters")
    return sorted(node.ask("dlq show", 1000), key=lambda letter: letter["number"])


class Target:
    """`action` writes (client id, payload, delivery id), and `rows` reads them with an independent client."""

    environment = None

    @property
    def sink(self):
        return f"{self.type}:out~1"

    def rules(self, **keys):
        return rule_file(self.type, merge(self.action, keys))

    def numbers(self):
        """By client, in the order of their first arrival. A row that came twice has had one delivery id."""
        rows = list(dict.fromkeys(self.rows()))
        assert len(rows) == len({row[2] for row in rows}), "one id for two rows"
        found = {}
        for client, number in dict.fromkeys((client, int(payload[:12])) for client, payload, _ in rows):
            found.setdefault(client, []).append(number)
        return found

    def wait_for(self, expected):
        def counts(found):
            return {client: len(numbers) for client, numbers in found.items()}

        wait_for(lambda: counts(self.numbers()) == counts(expected), 60, lambda: f"rows: {counts(self.numbers())}")
        assert self.numbers() == expected

    def start(self):
        self.server.start()

    def kill(self):
        self.server.stop()

    def close(self):
        self.server.close()


class PostgresTarget(Target):
    type = "pgsql"

    def __init__(self):
        self.server = Postgres().start()
        self.server.sql("CREATE TABLE flow (arrival serial, client text, payload text, id text PRIMARY KEY)")
        sql = "INSERT INTO flow (client, payload, id) VALUES (${clientid}, ${payload}, ${meta.delivery_id})"
        self.action = self.server.keys | {"sql": sql + " ON CONFLICT DO NOTHING"}
        self.environment = self.server.environment

    def rows(self):
        lines = self.server.sql("SELECT client, payload, id FROM flow ORDER BY arrival").splitlines()
        return [tuple(line.split("|")) for line in lines]

    def kill(self):
        self.server.stop(signal.SIGQUIT)

    def hung(self):
        return self.server.locked("flow")


class MySQLTarget(Target):
    type, program = "mysql", MariaDB

    def __init__(self):
        self.server = self.program().start()
        self.server.sql("CREATE TABLE flow (arrival serial, client text, payload text, id varchar(64) UNIQUE)")
        sql = "INSERT INTO flow (client, payload, id) VALUES (${clientid}, ${payload}, ${meta.delivery_id})"
        self.action = self.server.keys | {"sql": sql + " ON DUPLICATE KEY UPDATE id = id"}
        self.environment = self.server.environment

    def rows(self):
        lines = self.server.sql("SELECT client, payload, id FROM flow ORDER BY arrival").splitlines()
        return [tuple(line.split("\t")) for line in lines]

    def kill(self):
        self.server.kill()

    def hung(self):
        return self.server.locked("flow")


class RealMySQLTarget(MySQLTarget):
    program = MySQL


class InfluxDBTarget(Target):
    type = "influxdb"

    def __init__(self):
        self.server = InfluxDB().start()
        line = 'flow,client=${clientid} payload="${payload}",id="${meta.delivery_id}"'
        self.action = self.server.keys | {"write_syntax": line}
        self.environment = self.server.environment

    def rows(self):
        # InfluxDB stores each field separately, so a query during a write may see only a part of a point.
        points = [p for p in self.server.points("flow") if {"payload", "id"} <= p["fields"].keys()]
        return [(p["tags"]["client"], p["fields"]["payload"], p["fields"]["id"]) for p in points]

    def kill(self):
        self.server.kill()

    def hung(self):
        return self.server.stopped()


class KafkaTarget(Target):
    type = "kafka_producer"

    def __init__(self):
        self.server = MockKafka()
        self.server.create("flow")
        self.action = {"bootstrap_hosts": self.server.hosts, "topic": "flow", "message": {"value": "${payload}"}}

    def rows(self):
        return [
            (record.key.decode(), record.value.decode(), dict(record.headers)["sluice-delivery-id"].decode())
            for record in self.server.records("flow")
        ]

    @contextlib.contextmanager
    def hung(self):
        self.server.set_delay(600_000)
        yield
        self.server.set_delay(0)


class RedisTarget(Target):
    type = "redis"

    def __init__(self, server=None):
        self.server = server or Redis().start()
        self.action = self.server.keys | {"command_template": ["RPUSH", "flow", ROW]}
        self.environment = self.server.environment

    def rows(self):
        with self.server.client() as reader:
            return [tuple(json.loads(row).values()) for row in reader.lrange("flow", 0, -1)]

    def kill(self):
        self.server.kill()

    def hung(self):
        return self.server.stopped()


class MosquittoTarget(Target):
    type = "mqtt"

    def __init__(self, server=None):
        self.server = server or Mosquitto().start()
        self.action = {"server": f"127.0.0.1:{self.server.port}", "topic": "flow", "payload": ROW}
        self.reader, self.received = unique(), []
        reader = Client(self.server.port, self.reader, clean=False)
        reader.subscribe("flow", qos=1)
        reader.disconnect()

    def rows(self):
        with Client(self.server.port, self.reader, clean=False) as reader:
            while reader.read(0.1):
                pass
            reader.ping()
            self.received += [tuple(json.loads(message.payload).values()) for message in reader.messages]
        return self.received

    def hung(self):
        return self.server.stopped()


class SluiceTarget(MosquittoTarget):
    def __init__(self):
        super().__init__(Sluice({"mqtt": {"max_mqueue_len": 1_000_000}}).start())
        self.action["proto_ver"] = "v5"

    def kill(self):
        self.server.kill()
