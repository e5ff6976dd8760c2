"""For each sink type, a destination that can be made to fail in the ways that the contract names.

A subject's action stores each message's payload. Its topic is `in/a`, or `in/b` for a second target.
"""

import json

from support import archive
from support.broker import merge, to_yaml
from support.http_receiver import FaultyReceiver
from support.influxdb import InfluxDB as InfluxDBServer
from support.kafka_mock import TOPIC_FORBIDDEN
from support.kafka_scripted import INVALID_RECORD, ScriptedKafka
from support.mosquitto import Mosquitto
from support.mqtt import Client, unique
from support.mysql import MariaDB
from support.postgres import Postgres
from support.redis_server import Redis
from support.servers import rule_file
from support.slow_link import SlowLink

POISON = "poison"
SQL = "SELECT *, nth(2, split(topic, '/')) AS target FROM \"in/#\""


class Subject:
    """`lacks` names the rules of the contract that cannot apply, each with the reason."""

    lacks = {}  # noqa: RUF012
    environment = None
    # A payload that the destination refuses, with an error that a fault of its own might give too.
    poison = POISON
    # Of the destination's errors, when it refuses all rows and when it refuses the target `b`.
    error = target_error = None

    def __init__(self, closing):
        self.closing = closing

    @property
    def sink(self):
        return f"{self.type}:out~1"

    def rules(self, **keys):
        return rule_file(self.type, merge(self.action, keys), SQL)

    def attach(self, broker):
        """Before it starts."""
        self.broker = broker

    def slow_down(self, rate):
        """Returns the keys that send the rows over a slow link."""
        return {"server": f"127.0.0.1:{self.closing(SlowLink(self.server.port, rate)).port}"}


class Webhook(Subject):
    type, error, target_error = "http", "503", "503"

    def __init__(self, closing):
        super().__init__(closing)
        self.refused = ()
        self.server = FaultyReceiver(self.judge).start()
        self.close = self.server.stop
        # A client's rows would stay in order across URLs.
        self.action = {"url": self.server.url + "/${target}", "body": {"p": "${payload}"}, "order": "topic"}
        self.action["batch"] = {"max_messages": 1000}

    def rules(self, **keys):
        return rule_file("webhook", merge(self.action, keys), SQL)

    def judge(self, request, _):
        return 503 if request.path in self.refused else 422 if POISON.encode() in request.body else 200

    def rows(self):
        return [row["p"] for request in self.server.accepted for row in request.json]

    def refuse_all(self):
        self.refused = ("/a", "/b")

    def refuse_target(self):
        self.refused = ("/b",)

    def repair(self):
        self.refused = ()

    def slow_down(self, rate):
        return {"url": f"http://127.0.0.1:{self.closing(SlowLink(self.server.port, rate)).port}/a"}


class PostgreSQL(Subject):
    type, error = "pgsql", '"site"'
    lacks = {"targets": "a statement has one table"}  # noqa: RUF012

    def __init__(self, closing):
        super().__init__(closing)
        self.server = Postgres().start()
        self.close, self.environment = self.server.close, self.server.environment
        self.server.sql(f"""
            CREATE TABLE flow (arrival serial, payload text, site int DEFAULT 1 NOT NULL);
            CREATE FUNCTION parse(value text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
                IF value = '{POISON}' THEN RAISE 'cannot parse' USING ERRCODE = 'XX000'; END IF;
                RETURN value; END $$""")
        self.action = self.server.keys | {"sql": "INSERT INTO flow (payload) VALUES (parse(${payload}))"}

    def rows(self):
        return self.server.sql("SELECT payload FROM flow ORDER BY arrival").splitlines()

    def refuse_all(self):
        self.server.sql("ALTER TABLE flow ALTER site DROP DEFAULT")

    def repair(self):
        self.server.sql("ALTER TABLE flow ALTER site SET DEFAULT 1")


class MySQL(Subject):
    type, error = "mysql", "'site'"
    lacks = PostgreSQL.lacks

    def __init__(self, closing):
        super().__init__(closing)
        self.server = MariaDB().start()
        self.close, self.environment = self.server.close, self.server.environment
        self.server.sql(f"""
            CREATE TABLE flow (arrival serial, payload mediumtext, site int DEFAULT 1 NOT NULL);
            DELIMITER //
            CREATE TRIGGER parse BEFORE INSERT ON flow FOR EACH ROW IF NEW.payload = '{POISON}' THEN
                SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1064, MESSAGE_TEXT = 'cannot parse'; END IF//""")
        self.action = self.server.keys | {"sql": "INSERT INTO flow (payload) VALUES (${payload})"}

    def rows(self):
        return self.server.sql("SELECT payload FROM flow ORDER BY arrival").splitlines()

    def refuse_all(self):
        self.server.sql("ALTER TABLE flow ALTER site DROP DEFAULT")

    def repair(self):
        self.server.sql("ALTER TABLE flow ALTER site SET DEFAULT 1")


class InfluxDB(Subject):
    type, error, poison = "influxdb", '"site"', '{"site": "text"}'
    lacks = {"targets": "a request has one database"}  # noqa: RUF012

    def __init__(self, closing):
        super().__init__(closing)
        self.server = InfluxDBServer().start()
        self.close, self.environment = self.server.close, self.server.environment
        self.action = self.server.keys | {"write_syntax": 'flow payload="${payload}",site=${payload.site:-1}'}
        self.repair()

    def rows(self):
        return [point["fields"]["payload"] for point in self.server.points("flow") if "payload" in point["fields"]]

    def refuse_all(self):
        self.server.query("DROP MEASUREMENT flow")
        self.server.write('flow site="text"')

    def repair(self):
        self.server.query("DROP MEASUREMENT flow")
        self.server.write("flow site=1")


class Kafka(Subject):
    type, error, target_error = "kafka_producer", "INVALID_RECORD", "TOPIC_AUTHORIZATION_FAILED"

    def __init__(self, closing):
        super().__init__(closing)
        self.server = ScriptedKafka(brokers=1, partitions=1)
        self.close = self.server.close
        self.action = {"bootstrap_hosts": self.server.hosts, "topic": "flow-${target}"}
        self.action["message"] = {"value": "${payload}"}
        self.repair()

    def rows(self):
        return [record.value.decode() for record in self.server.records]

    def refuse_all(self):
        self.server.judge = lambda _: INVALID_RECORD

    def refuse_target(self):
        self.server.judge = lambda batch: TOPIC_FORBIDDEN * (batch.topic == "flow-b")

    def repair(self):
        self.server.judge = lambda batch: INVALID_RECORD * any(r.value == POISON.encode() for r in batch.records)

    def slow_down(self, rate):
        broker = self.server.brokers[0]
        broker.advertised = self.closing(SlowLink(broker.port, rate)).port
        return {"bootstrap_hosts": f"127.0.0.1:{broker.advertised}"}


class RedisLists(Subject):
    type, error, target_error, poison = "redis", "OOM", "NOPERM", '{"suffix": "-string"}'

    def __init__(self, closing):
        super().__init__(closing)
        self.server = Redis().start()
        self.close, self.environment = self.server.close, self.server.environment
        self.reader = closing(self.server.client(decode_responses=True))
        self.reader.set("flow:a-string", "not a list")
        command = ["RPUSH", "flow:${target}${payload.suffix:-}", "${payload}"]
        self.action = self.server.keys | {"username": "sluice", "command_template": command}
        self.repair()

    def rows(self):
        return self.reader.lrange("flow:a", 0, -1) + self.reader.lrange("flow:b", 0, -1)

    def refuse_all(self):
        self.reader.config_set("maxmemory", 1)

    def refuse_target(self):
        self.server.set_user("~flow:a", "+@all")

    def repair(self):
        self.reader.config_set("maxmemory", 0)
        self.server.set_user("~*", "+@all")


class MQTT(Subject):
    type, error, target_error, poison = "mqtt", "not_authorized", "not_authorized", "x" * 300_001

    def __init__(self, closing):
        super().__init__(closing)
        self.server = Mosquitto("message_size_limit 300000", acl="topic #\n").start()
        self.close, self.reader, self.received = self.server.close, unique(), []
        self.action = {"server": f"127.0.0.1:{self.server.port}", "topic": "flow/${target}", "payload": "${payload}"}
        self.action["proto_ver"] = "v5"
        with Client(self.server.port, self.reader, clean=False) as reader:
            reader.subscribe("flow/#", qos=1)

    def rows(self):
        with Client(self.server.port, self.reader, clean=False) as reader:
            # Each round acknowledges a window of messages, and the next window precedes the next PINGRESP.
            count = -1
            while count < len(reader.messages):
                count = len(reader.messages)
                reader.ping()
            self.received += [message.payload.decode() for message in reader.messages]
        return self.received

    def refuse_all(self):
        self.server.set_acl("topic read #\n")

    def refuse_target(self):
        self.server.set_acl("topic read #\ntopic flow/a\n")

    def repair(self):
        self.server.set_acl("topic #\n")


class File(Subject):
    type, error, target_error, poison = "file", "directory", "directory", "two\nlines"
    lacks = {"link": "it is local"}  # noqa: RUF012

    def rules(self, **keys):
        rule = {"sql": SQL, "actions": [{"file": {"path": "out/${target}.txt", "template": "${payload}"}}]}
        return {"out.yaml": to_yaml({"version": 1, "rules": {"out": rule}}) + "\n"}

    @property
    def folder(self):
        return self.broker.data / "out"

    def rows(self):
        files = sorted(path for path in self.folder.glob("*.txt") if path.is_file())
        return [line for path in files for line in path.read_text().splitlines()]

    def refuse_all(self):
        self.folder.parent.mkdir(parents=True, exist_ok=True)
        self.folder.touch()
        self.repair = self.folder.unlink

    def refuse_target(self):
        (self.folder / "b.txt").mkdir(parents=True)
        self.repair = (self.folder / "b.txt").rmdir

    def close(self):
        pass


class DiskLog(File):
    type, sink = "disk_log", "file:out"
    lacks = File.lacks | {"bad rows": "it writes any value as JSON"}

    def rules(self, **keys):
        connector = {"filepath": "out/${target}.txt", "max_file_size": "10MB", "max_file_number": 2}
        file = {
            "version": 1,
            "connectors": {"disk_log": {"out": connector}},
            "actions": {"disk_log": {"out": {"connector": "out", "parameters": {"template": "${payload}"}}}},
            "rules": {"out": {"sql": SQL, "actions": ["disk_log:out"]}},
        }
        return {"out.yaml": to_yaml(file) + "\n"}

    def rows(self):
        return [str(json.loads(line)) for line in super().rows()]


class Archive(File):
    type, sink = "archive", "archive:flow"
    lacks = File.lacks | {"bad rows": "it records any message", "targets": "it has one open file"}

    def rules(self, **keys):
        return archive.archives(flow={"topics": ["in/#"], "events": False})

    @property
    def folder(self):
        return archive.folder(self.broker)

    def rows(self):
        return [row["payload"] for row in archive.published(archive.finished_rows(self.broker))]


SUBJECTS = [Webhook, PostgreSQL, MySQL, RedisLists, InfluxDB, Kafka, MQTT, File, DiskLog, Archive]
