"""Payloads of a binary format in rows: templates, JSON output, state, queued rows, and encoded commands."""

import base64
import hashlib
import hmac
import json
from collections.abc import Iterator

import cbor2
import msgpack
import pytest

from support.broker import Sluice, run_sluice
from support.http_receiver import FaultyReceiver
from support.waiting import wait_for

PROTO = """syntax = "proto3";
message Battery { uint32 level = 1; }
message State { Battery battery = 1; uint32 speed = 2; }
message Command { uint32 max_speed = 1; bytes data = 2; }
"""
SCHEMAS = {
    "car": {"type": "protobuf", "source": PROTO},
    "limit": {"type": "json", "source": json.dumps({"properties": {"n": {"maximum": 9}}})},
}
PAYLOADS = {
    "meters": {"topics": "cbor/#", "format": "cbor"},
    "packs": {"topics": "pack/#", "format": "msgpack"},
    "cars": {"topics": "car/#", "format": "protobuf", "schema": "car", "message": "State"},
    "commands": {"topics": "device/+/cmd", "format": "protobuf", "schema": "car", "message": "Command"},
    "limited": {"topics": "limited/#", "format": "cbor", "schema": "limit"},
}
# State {battery {level: 7}}, which happens to be UTF-8.
LEVEL_7 = bytes.fromhex("0a020807")
# Command {data: ff 00 80}
DATA = bytes.fromhex("1203ff0080")
BINARY = bytes(range(256))
SECRET = base64.b64encode(b"a secret of twenty-four b").decode()


def reading(level: int, **more) -> bytes:
    return cbor2.dumps({"battery": {"level": level}, **more})


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def document(rules: dict, payloads: dict = PAYLOADS, **roots) -> str:
    return json.dumps(
        {"version": 1, "schema_registry": {"schemas": SCHEMAS}, "payloads": payloads, "rules": rules, **roots}, indent=1
    )


def shared_rules(url: str) -> dict:
    rules = {}

    def hook(name: str, sql: str, webhook: dict | None = None, when: str | None = None, **options) -> None:
        action = {"webhook": {"url": f"{url}/{name}", "order": "total", **(webhook or {})}} | (
            {"when": when} if when else {}
        )
        rules[name] = {"sql": sql, "actions": [action], **options}

    def republish(name: str, fields: str, topic: str, payload: str) -> None:
        rules[name] = {
            "sql": f'SELECT {fields} FROM "command/{name}"',
            "actions": [{"republish": {"topic": topic, "payload": payload}}],
        }

    level = {"body": {"level": "${payload.battery.level}"}}
    condition = "payload.battery.level < 50"
    hook("fields", 'SELECT * FROM "cbor/fields"', level, condition, on_change=["payload.battery.level"])
    hook("bytes", 'SELECT payload FROM "cbor/bytes"', on_change=["payload"])
    hook("star", 'SELECT *, payload AS raw FROM "car/star", "plain/star"')
    hook("decoded", 'SELECT payload FROM "car/decoded", "plain/decoded"', payload_encoding="decoded")
    hook("blob", 'SELECT json_decode(payload) AS p, json_encode([payload.blob]) AS text FROM "cbor/blob"')
    hook("chance", "SELECT payload, nth(3, split(topic, '/')) AS device FROM \"cbor/chance/+\"")
    hook(
        "lag",
        "SELECT payload, lag(payload) OVER (PARTITION BY topic) AS before, "
        "map_get('battery.level', before, 0) AS in_sql "
        'FROM "cbor/lag"',
        {"body": {"now": "${payload.battery.level}", "before": "${before.battery.level:-none}", "sql": "${in_sql}"}},
        condition,
        on_change=["payload.battery.level"],
    )
    hook(
        "window",
        "SELECT first_value(payload) AS oldest, last_value(payload) AS newest, newest.battery.level AS in_sql "
        'FROM "cbor/window" GROUP BY countwindow(2)',
        {"body": {"oldest": "${oldest.battery.level}", "sql": "${in_sql}", "newest": "${newest}"}},
    )
    hook(
        "alarm",
        'SELECT * FROM "cbor/alarm" WHERE payload.battery.level < 10',
        level,
        sustained={"for": "1s", "key": "${payload.id}"},
    )
    hook(
        "reply",
        'SELECT * FROM "cbor/reply"',
        {"reply": {"topic": "answer/${payload.battery.level}", "payload": "${hex:payload}"}},
    )
    hook(
        "refused",
        'SELECT * FROM "cbor/refused"',
        {"dead_letter": {"republish": {"topic": "pack/dead", "payload": "${payload.battery}"}}},
    )
    hook(
        "body",
        'SELECT cbor_encode(json_decode(payload)) AS cmd FROM "command/body"',
        {"body": "${cmd}", "headers": {"content-type": "application/cbor"}, "sign": {"secret": "${env:HOOK_SECRET}"}},
    )
    hook("encoded", 'SELECT cbor_encode(json_decode(payload)) AS cmd FROM "command/encoded"')
    hook("released", 'SELECT payload FROM "command/encoded"')
    republish("object", "json_decode(payload) AS cmd", "car/object", "${cmd}")
    republish("row", "payload.level AS battery.level", "car/row", "${.}")
    republish("text", "payload.level AS n", "car/text", '{"battery": {"level": ${n}}}')
    republish("function", "schema_encode('car', json_decode(payload), 'State') AS cmd", "car/function", "${cmd}")
    republish("unchanged", "payload", "cbor/unchanged", "${payload}")
    republish("limited", "payload", "limited/out", "${payload}")
    republish("raw", "payload", "device/1/cmd", "${payload}")
    for name, source, payload in [
        ("field", "cbor/field", '{"data": ${json:payload.data}}'),
        ("envelope", "cbor/envelope", '{"data": ${json:payload}}'),
        ("same", "device/same/cmd", "${payload}"),
    ]:
        action = {"republish": {"topic": f"device/from-{name}/cmd", "payload": payload}}
        rules[name] = {"sql": f'SELECT payload FROM "{source}"', "actions": [action]}
    return rules


@pytest.fixture(scope="module")
def receiver() -> Iterator[FaultyReceiver]:
    made = FaultyReceiver(lambda request, _: 400 if request.path == "/refused" else None).start()
    yield made
    made.stop()


@pytest.fixture(scope="module")
def broker(receiver) -> Iterator[Sluice]:
    made = Sluice(
        rules={"rows.yaml": document(shared_rules(receiver.url))}, env={"HOOK_SECRET": f"whsec_{SECRET}"}
    ).start()
    yield made
    try:
        made.terminate()
    finally:
        made.close()


def requests(receiver: FaultyReceiver, name: str, count: int) -> list:
    def found() -> list:
        return [request for request in list(receiver.accepted) if request.path == f"/{name}"]

    wait_for(lambda: len(found()) >= count, 20, lambda: f"{count} requests of {name}, have {found()}")
    return found()


def rows(receiver: FaultyReceiver, name: str, count: int) -> list:
    return [request.json for request in requests(receiver, name, count)]


def test_templates_conditions_and_filters_read_fields(broker, client, receiver):
    client(broker).publish_all("cbor/fields", [reading(7), reading(7, n=1), reading(90), reading(8)], 1)
    assert rows(receiver, "fields", 2) == [{"level": 7}, {"level": 8}]


def test_on_change_tells_binary_payloads_apart(broker, client, receiver):
    payloads = [cbor2.dumps(200), cbor2.dumps(201)]
    client(broker).publish_all("cbor/bytes", payloads, 1)
    assert [row["payload"] for row in rows(receiver, "bytes", 2)] == [b64(payload) for payload in payloads]


def test_a_binary_payload_is_base64_even_if_it_is_utf8(broker, client, receiver):
    device = client(broker)
    for topic in ("car/star", "plain/star"):
        device.publish(topic, LEVEL_7, 1)
    typed, plain = rows(receiver, "star", 2)
    assert (typed["payload"], typed["raw"], typed["payload_encoding"]) == (b64(LEVEL_7), b64(LEVEL_7), "base64")
    assert (plain["payload"], plain["raw"], plain.get("payload_encoding")) == (LEVEL_7.decode(), LEVEL_7.decode(), None)


def test_decoded_writes_the_value_and_keeps_a_malformed_payload(broker, client, receiver):
    device = client(broker)
    for topic, payload in [("car", LEVEL_7), ("car", LEVEL_7[:-1]), ("plain", b'{"a":1}'), ("plain", b"on")]:
        device.publish(f"{topic}/decoded", payload, 1)
    assert rows(receiver, "decoded", 4) == [
        {"payload": {"battery": {"level": 7}, "speed": 0}, "payload_encoding": "decoded"},
        {"payload": b64(LEVEL_7[:-1]), "payload_encoding": "base64"},
        {"payload": {"a": 1}, "payload_encoding": "decoded"},
        {"payload": "on"},
    ]


def test_byte_strings_reach_json_as_base64(broker, client, receiver):
    client(broker).publish("cbor/blob", cbor2.dumps({"blob": BINARY, "name": "Zoë"}), 1)
    assert rows(receiver, "blob", 1) == [{"p": {"blob": b64(BINARY), "name": "Zoë"}, "text": f'["{b64(BINARY)}"]'}]


def test_text_that_equals_the_payload_by_chance_stays_text(broker, client, receiver):
    assert cbor2.dumps(-18) == b"1"
    client(broker).publish("cbor/chance/1", b"1", 1)
    assert rows(receiver, "chance", 1) == [{"device": "1", "payload": b64(b"1"), "payload_encoding": "base64"}]


def test_results_of_analytic_functions_have_fields(broker, client, receiver):
    client(broker).publish_all("cbor/lag", [reading(90), reading(7), reading(7, n=1), reading(8)], 1)
    assert rows(receiver, "lag", 2) == [{"now": 7, "before": 90, "sql": 90}, {"now": 8, "before": 7, "sql": 7}]


def test_payloads_that_a_window_has_kept_have_fields(broker, client, receiver):
    client(broker).publish_all("cbor/window", [reading(7), reading(8)], 1)
    assert rows(receiver, "window", 1) == [{"oldest": 7, "sql": 8, "newest": b64(reading(8))}]


def test_an_alarm_has_the_fields_of_its_last_message(broker, client, receiver):
    client(broker).publish_all("cbor/alarm", [reading(7, id="a"), reading(8, id="b")], 1)
    assert sorted(row["level"] for row in rows(receiver, "alarm", 2)) == [7, 8]


def test_a_reply_reads_the_queued_payload(broker, client):
    device = client(broker)
    device.subscribe("answer/#", qos=1)
    device.publish("cbor/reply", reading(7), 1)
    reply = device.message()
    assert (reply.topic, bytes.fromhex(reply.payload.decode())) == ("answer/7", reading(7))


def test_a_forwarded_dead_letter_is_read_and_encoded(broker, client):
    device = client(broker)
    device.subscribe("pack/dead", qos=1)
    device.publish("cbor/refused", reading(7), 1)
    assert msgpack.unpackb(device.message().payload) == {"level": 7}


def test_queued_rows_and_dead_letters_are_rendered_again_with_their_format(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 400 if request.path == "/refused" else None)

    def files(path: str, payloads: dict = PAYLOADS, **parameters) -> str:
        return document(
            {"r": {"sql": 'SELECT payload, payload AS nested.raw FROM "cbor/#"', "actions": ["http:hook"]}},
            payloads,
            connectors={"http": {"server": {"url": receiver.url}}},
            actions={
                "http": {
                    "hook": {
                        "connector": "server",
                        "buffer": {"mode": "disk"},
                        "parameters": {"path": path, **parameters},
                    }
                }
            },
        )

    broker = sluice(rules={"r.yaml": files("/refused")})
    device = client(broker)
    device.publish("cbor/a", reading(7, blob=BINARY), 1)
    wait_for(lambda: broker.ask("dlq list"), 20, "the dead letter")
    broker.ctl("actions", "pause", "http:hook")
    device.publish("cbor/a", reading(8), 1)
    broker.terminate()

    body = {"level": "${payload.battery.level}", "again": "${nested.raw.battery.level}", "bytes": "${payload}"}
    broker.write_rules("r.yaml", files("/new", body=body))
    broker.start().ctl("actions", "resume", "http:hook")
    assert rows(receiver, "new", 1) == [{"level": 8, "again": 8, "bytes": b64(reading(8))}]

    broker.write_rules("r.yaml", files("/new", {}, body=body))
    broker.ask("rules reload")
    broker.ctl("dlq", "replay")
    assert rows(receiver, "new", 2)[1] == {"level": 7, "again": 7, "bytes": b64(reading(7, blob=BINARY))}


def test_a_webhook_sends_and_signs_encoded_bytes(broker, client, receiver):
    command = {"a": [0, 255, 65535, -1]}
    client(broker).publish("command/body", json.dumps(command).encode(), 1)
    (request,) = requests(receiver, "body", 1)
    assert (request.body, request.headers["Content-Type"]) == (cbor2.dumps(command), "application/cbor")
    signed = f"{request.headers['Webhook-Id']}.{request.headers['Webhook-Timestamp']}.".encode() + request.body
    assert request.headers["Webhook-Signature"] == "v1," + b64(
        hmac.digest(base64.b64decode(SECRET), signed, hashlib.sha256)
    )


def test_encoded_bytes_are_base64_in_json_and_marked_in_other_rules(broker, client, receiver):
    client(broker).publish_all("command/encoded", [b'{"a":1}', b"\xff"], 0)
    assert rows(receiver, "encoded", 1) == [{"cmd": b64(cbor2.dumps({"a": 1}))}]
    assert rows(receiver, "released", 2) == [{"payload": '{"a":1}'}, {"payload": "/w==", "payload_encoding": "base64"}]


@pytest.mark.parametrize(
    "name, payload, topic, expected",
    [
        ("object", b'{"battery":{"level":7}}', "car/object", LEVEL_7),
        ("row", b'{"level":7}', "car/row", LEVEL_7),
        ("text", b'{"level":7}', "car/text", LEVEL_7),
        ("function", b'{"battery":{"level":7}}', "car/function", LEVEL_7),
        ("unchanged", reading(7), "cbor/unchanged", reading(7)),
        ("unchanged", b"[1,2]", "cbor/unchanged", cbor2.dumps([1, 2])),
        ("raw", b'{"maxSpeed":30}', "device/1/cmd", b"\x08\x1e"),
        ("raw", b'{"data":{"$hex":"ff0080"}}', "device/1/cmd", DATA),
        ("raw", b'{"data":{"$base64":"/wCA"}}', "device/1/cmd", DATA),
        ("raw", DATA, "device/1/cmd", DATA),
        ("limited", b'{"n":9}', "limited/out", cbor2.dumps({"n": 9})),
    ],
)
def test_a_republish_has_the_format_of_its_topic(broker, client, name, payload, topic, expected):
    device = client(broker)
    device.subscribe(topic)
    device.publish(f"command/{name}", payload, 1)
    assert device.message().payload == expected


@pytest.mark.parametrize(
    "name, payload, reason",
    [
        ("object", b'{"battery":{"level":-1}}', "cannot be encoded: battery.level: "),
        ("limited", b'{"n":10}', "cannot be encoded: n: "),
        ("text", b"{}", "the rendered payload is not JSON"),
        ("raw", b'{"max_speed": 30', "the rendered payload is not JSON, at byte 16"),
        ("raw", b'{"max_speed": 30}\0', "the rendered payload is not JSON, at byte 17"),
        ("raw", b'\xef\xbb\xbf{"max_speed": 30}', "neither a JSON object nor valid protobuf"),
        ("raw", b'{"data":{"$hex":"f"}}', "data: the text is not valid hex"),
        ("raw", b'{"max_speed":1,"maxSpeed":2}', "max_speed: the field is set under both of its names"),
    ],
)
def test_a_value_that_does_not_fit_fails_the_republish(broker, client, name, payload, reason):
    client(broker).publish(f"command/{name}", payload, 1)
    wait_for(lambda: reason in json.dumps(broker.ask("dlq show")), 20, lambda: f"{reason} in {broker.ask('dlq show')}")


@pytest.mark.parametrize(
    "name, source, payload, expected",
    [
        ("field", "cbor/field", cbor2.dumps({"data": DATA[2:]}), DATA),
        ("envelope", "cbor/envelope", cbor2.dumps(255), b"\x12\x02\x18\xff"),
        ("same", "device/same/cmd", DATA[:-1], DATA[:-1]),
    ],
)
def test_bytes_survive_a_republish(broker, client, name, source, payload, expected):
    device = client(broker)
    device.subscribe(f"device/from-{name}/cmd")
    device.publish(source, payload, 1)
    assert device.message().payload == expected


def test_ctl_publish_encodes_bytes_and_warns_of_unencoded_json(broker, client):
    device = client(broker)
    device.subscribe("device/ctl/cmd")
    command = ("publish", "device/ctl/cmd", '{"data": {"$hex": "ff0080"}}')
    assert "Warning" not in broker.ctl(*command, "--encode").stdout
    assert device.message().payload == DATA
    assert "the payload is JSON, not protobuf; add --encode" in broker.ctl(*command).stdout
    wait_for(
        lambda: "the payload is JSON, not protobuf" in broker.ctl("payloads", "show", "commands").stdout,
        20,
        "the reason",
    )


def test_a_changed_declaration_restarts_only_the_rules_that_can_reach_it(sluice):
    reaching = ["car/1/cmd", "car/${clientid}", "${topic}", "${topic}/cmd", "$delayed/5/car/1/cmd"]
    topics = [*reaching, "out", "out/${clientid}", "car/${clientid}/alert", "${topic}/copy"]

    def files(target: str) -> str:
        rules = {
            f"r{number}": {"sql": f'SELECT * FROM "in/{number}"', "actions": [{"republish": {"topic": topic}}]}
            for number, topic in enumerate(topics)
        }
        return document(rules, {"out": {"topics": "car/+/cmd", "format": target}})

    def matched() -> list:
        return [broker.rule(f"r{number}")["matched"] for number in range(len(topics))]

    broker = sluice(rules={"r.yaml": files("cbor")})
    for number in range(len(topics)):
        broker.ctl("publish", f"in/{number}", "{}")
    wait_for(lambda: all(matched()), 20, "a message for each rule")
    broker.write_rules("r.yaml", files("msgpack"))
    broker.ask("rules reload")
    assert matched() == [0 if topic in reaching else 1 for topic in topics]


def test_a_republish_follows_a_change_of_its_target_format(sluice, client):
    def files(target: str) -> str:
        rule = {"sql": 'SELECT payload FROM "in"', "actions": [{"republish": {"topic": "out"}}]}
        return document({"r": rule}, {"out": {"topics": "out", "format": target}})

    broker = sluice(rules={"r.yaml": files("json")})
    device = client(broker)
    device.subscribe("out")
    for target, expected in [
        ("json", b'{"a":1}'),
        ("cbor", cbor2.dumps({"a": 1})),
        ("msgpack", msgpack.packb({"a": 1})),
    ]:
        broker.write_rules("r.yaml", files(target))
        broker.ask("rules reload")
        device.publish("in", b'{"a":1}', 1)
        assert device.message().payload == expected


def check(tmp_path, rules: dict) -> tuple[int, str]:
    (tmp_path / "r.yaml").write_text(document(rules))
    result = run_sluice("rules", "check", str(tmp_path / "r.yaml"), check=False)
    return result.returncode, result.stdout + result.stderr


def test_a_field_that_the_schema_lacks_is_a_located_error(tmp_path):
    rules = {
        "a": {
            "sql": 'SELECT *, json_decode(payload) AS p, payload.battery AS b FROM "car/+"',
            "on_change": {"fields": ["payload.sped"], "key": "${b.levl}"},
            "actions": [
                {
                    "republish": {"topic": "out/${payload.batery.level}", "payload": "${p.velocity}"},
                    "when": "payload.battery.lvel > 1",
                }
            ],
        }
    }
    code, output = check(tmp_path, rules)
    assert code == 1, output
    lines = document(rules).splitlines()
    for field in ("sped", "levl", "batery", "velocity", "lvel"):
        (number,) = [number for number, line in enumerate(lines, 1) if f".{field}" in line]
        assert any(f"r.yaml:{number}:" in line and f"has no field `{field}`" in line for line in output.splitlines()), (
            output
        )
    assert "did you mean `battery`?" in output


def test_a_constant_command_that_cannot_be_encoded_is_a_located_error(tmp_path):
    commands = [
        ("device/1/cmd", '{"max_sped": 30}', True),
        ("$delayed/5/device/${clientid}/cmd", '{"max_speed": -1}', True),
        ("device/1/cmd", '{"max_speed": 30', True),
        ("device/1/cmd", '{"maxSpeed": 30}', False),
        ("device/1/cmd", '{"max_sped": ${qos}}', False),
        ("device/1/${clientid}", '{"other": 30}', False),
    ]
    actions = [{"republish": {"topic": topic, "payload": payload}} for topic, payload, _ in commands]
    rules = {"r": {"sql": 'SELECT * FROM "in"', "actions": actions}}
    code, output = check(tmp_path, rules)
    assert code == 1 and "did you mean `max_speed`?" in output, output
    errors = [line for line in output.splitlines() if "cannot be encoded as Command" in line]
    for _, payload, is_wrong in commands:
        (number,) = [n for n, line in enumerate(document(rules).splitlines(), 1) if json.dumps(payload) in line]
        assert any(f"r.yaml:{number}:" in line for line in errors) == is_wrong, output


def test_paths_that_are_not_into_the_payload_are_not_checked(tmp_path):
    def rule(fields: str, payload: str) -> dict:
        return {
            "sql": f'SELECT {fields} FROM "car/+"',
            "actions": [{"republish": {"topic": "out", "payload": payload}}],
        }

    rules = {
        "replaced": rule("pub_props AS payload", "${payload.other}"),
        "added": rule("*, 1 AS payload.other.n", "${payload.other}"),
        "optional": rule("*", "${payload.other:-0} ${payload.battery.level}"),
    }
    code, output = check(tmp_path, rules)
    assert code == 0 and "has no field" not in output, output


def test_binary_in_json_and_an_unknown_format_are_warnings(tmp_path):
    def rule(sql: str, body: str) -> dict:
        return {"sql": sql, "actions": [{"webhook": {"url": "http://127.0.0.1:5000/", "body": body}}]}

    rules = {
        "embedded": rule('SELECT * FROM "cbor/+"', '{"p": ${payload}}'),
        "command": rule('SELECT cbor_encode(1) AS cmd FROM "t"', "${cmd}"),
        "mixed": rule('SELECT last_value(payload) AS p FROM "cbor/+", "pack/+" GROUP BY countwindow(2)', "${json:p.n}"),
    }
    _, output = check(tmp_path, rules)
    for text in (
        "${payload} is binary",
        "use ${json:payload}",
        "${cmd} is binary",
        "name another content type",
        "different formats",
    ):
        assert text in output, output
