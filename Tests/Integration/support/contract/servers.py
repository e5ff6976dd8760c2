"""The subjects on the network that have no SQL."""

import re
from typing import Any
from urllib.parse import parse_qsl

from support.broker import merge
from support.http_receiver import FaultyReceiver, Request
from support.influxdb import InfluxDB as InfluxDBServer
from support.kafka_mock import NOT_LEADER, TOPIC_FORBIDDEN
from support.kafka_scripted import INVALID_RECORD, ScriptedKafka
from support.mosquitto import Mosquitto
from support.mqtt import Client, unique
from support.mqtt_quota import QuotaProxy
from support.redis_proxy import RedisProxy
from support.redis_server import Redis, Valkey
from support.servers import rule_file

from .subject import POISON, SQL, Keys, Subject

JSON = {"Content-Type": "application/json"}


class Webhook(Subject):
    type, error, target_error = "http", "503", "503"
    lacks = {"effects": "a status does not count them"}  # noqa: RUF012

    def __init__(self, closing, shared):
        super().__init__(closing, shared)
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

    def through(self, relay: Any) -> Keys:
        return {"url": f"http://127.0.0.1:{self.closing(relay).port}/a"}

    def cause_conflicts(self) -> Keys:
        """A 409 to a first attempt is the row's fault, so a receiver that lost a conflict answers 503."""
        self.server.fault = lambda *_: 503 if self.is_conflict(2) else 200
        return {}


class InfluxDB(Subject):
    type, error, poison = "influxdb", '"site"', '{"site": "text"}'
    lacks = {"targets": "a request has one database"}  # noqa: RUF012
    front = None

    def __init__(self, closing, shared):
        super().__init__(closing, shared)
        self.server = shared(InfluxDBServer)
        self.environment = self.server.environment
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

    @property
    def port(self) -> int:
        return (self.front or self.server).port

    def forward(self, request: Request, _: int) -> tuple[int, dict[str, str], bytes]:
        if b'site="text"' in request.body:
            return 400, JSON, b'{"error":"invalid line"}'
        path, _, query = request.path.partition("?")
        status, body = self.server.request(
            request.method, path, request.body, request.headers, **dict(parse_qsl(query))
        )
        return status, JSON, body

    def confirm_in_parts(self) -> None:
        """A proxy refuses a request without naming its bad line. It also sees duplicates, which the server hides."""
        self.front = FaultyReceiver(self.forward).start()
        self.close = self.front.stop

    def confirmed_rows(self) -> list[str]:
        return [row for request in self.front.accepted for row in re.findall('payload="(.*?)"', request.body.decode())]

    def cause_conflicts(self) -> Keys:
        busy = (500, JSON, b'{"error":"timeout"}')
        self.confirm_in_parts()
        self.front.fault = lambda request, number: busy if self.is_conflict(2) else self.forward(request, number)
        return {"server": f"127.0.0.1:{self.port}"}

    def skip_duplicates(self) -> Keys:
        """A point replaces the one with the same series and time."""
        return {"write_syntax": 'flow,id=${payload} payload="${payload}" 1767225600000'}


class Kafka(Subject):
    type, error, target_error = "kafka_producer", "INVALID_RECORD", "TOPIC_AUTHORIZATION_FAILED"
    lacks = {"effects": "every record is appended"}  # noqa: RUF012

    def __init__(self, closing, shared):
        super().__init__(closing, shared)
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

    @property
    def port(self) -> int:
        return self.server.brokers[0].port

    def through(self, relay: Any) -> Keys:
        self.server.brokers[0].advertised = self.closing(relay).port
        return {"bootstrap_hosts": f"127.0.0.1:{relay.port}"}

    def cause_conflicts(self) -> Keys:
        self.server.judge = lambda _: NOT_LEADER * self.is_conflict(2)
        return {}


class RedisLists(Subject):
    type, error, target_error, poison = "redis", "OOM", "NOPERM", '{"suffix": "-string"}'
    program = Redis

    def __init__(self, closing, shared):
        super().__init__(closing, shared)
        self.server = self.program().start()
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

    def confirm_in_parts(self) -> None:
        """One reply confirms a whole transaction, also with bad rows."""
        self.server.set_user("~*", "+@all", "-multi")

    def cause_conflicts(self) -> Keys:
        """Every second transaction is answered as while another client's script runs."""
        busy = b"BUSY Redis is busy running a script.\r\n"
        is_busy, has_rows = self.is_conflict(2), False

        def judge(command: list[bytes]) -> bytes | None:
            nonlocal is_busy, has_rows
            name = command[0]
            # A login has an empty transaction, which does not count.
            result = b"-EXECABORT Transaction discarded because of: " + busy if has_rows else b"*0\r\n"
            reply = {b"MULTI": b"+OK\r\n", b"RPUSH": b"-" + busy, b"EXEC": result}.get(name) if is_busy else None
            if name == b"EXEC" and has_rows:
                is_busy = self.is_conflict(2)
            has_rows = name == b"RPUSH"
            return reply

        return self.through(RedisProxy(self.port, judge))

    def skip_duplicates(self) -> Keys:
        self.rows = lambda: [key.removeprefix("seen:") for key in self.reader.keys("seen:*")]
        return {"command_template": ["SET", "seen:${payload}", "1", "NX"]}


class ValkeyLists(RedisLists):
    program = Valkey


class MQTT(Subject):
    type, error, target_error, poison = "mqtt", "not_authorized", "not_authorized", "x" * 300_001
    lacks = {"effects": "a broker does not say what became of a message"}  # noqa: RUF012
    # Half of the default `max_inflight`.
    rows_per_trip = 16

    def __init__(self, closing, shared):
        super().__init__(closing, shared)
        self.server = Mosquitto("message_size_limit 300000", "set_tcp_nodelay true", acl="topic #\n").start()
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

    def cause_conflicts(self) -> Keys:
        return self.through(QuotaProxy(self.port, lambda: self.is_conflict(50)))
