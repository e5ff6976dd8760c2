"""Redaction of typed topics: what an archive stores, and what replays make of it."""

import base64
import json

import cbor2
import msgpack
import pytest

from support import archive
from support.api import Tail, brokers, serve
from support.broker import run_sluice
from support.mqtt import Client
from support.typed import DECLARATIONS, SERIAL, decoded, field, publish, rows, state
from support.waiting import wait_for

SECRET = "hunter2"
REPUBLISH = [{"republish": {"topic": "out", "payload": "${.}", "qos": 1}}]
# By name: the statement of a rule whose rows go to an archive of that name, which redacts `password`.
STATEMENTS = {
    "items": 'FOREACH payload.metrics FROM "spBv1.0/own/#"',
    "named": 'FOREACH payload.metrics DO item.name AS name, item.value AS value FROM "spBv1.0/own/#"',
    "metrics": 'SELECT *, payload.metrics AS m FROM "spBv1.0/own/#"',
    "collected": 'SELECT collect(payload) AS raw, last_value(payload.note) AS note '
    'FROM "car/window" GROUP BY countwindow(1)',
    "mixed": 'SELECT last_value(payload) AS raw, count(*) AS n FROM "car/mixed", "plain/mixed" GROUP BY countwindow(1)',
    "states": 'SELECT json_decode(last_value(payload)) AS host FROM "spBv1.0/STATE/+" GROUP BY countwindow(1)',
    "bytes": "SELECT payload AS raw, payload.blob AS blob, json_decode(payload) AS doc, "
    "[cbor_encode(map_put('password', payload.note, map_new()))] AS nested FROM \"car/bytes\"",
}
OWN = {
    "version": 1,
    "actions": {"archive": {name: {"redact": ["password"]} for name in STATEMENTS}},
    "rules": {name: {"sql": sql, "actions": [f"archive:{name}"]} for name, sql in STATEMENTS.items()}
    | {
        "uns": {
            "sql": 'FOREACH payload.metrics DO item.name AS name, item.value AS value FROM "spBv1.0/uns/#"',
            "actions": [
                {"republish": {"topic": "safe/uns/${name}", "payload": "${value}", "qos": 1}},
                {"republish": {"topic": "safe/metrics", "payload": '{"all": [${.}]}', "qos": 1}},
            ],
        },
        "pins": {"sql": 'SELECT payload.pin AS pin FROM "safe/car/replay"', "actions": REPUBLISH},
        "sums": {"sql": 'SELECT acc_sum(payload.pin) AS total FROM "safe/car/replay"', "actions": REPUBLISH},
    },
}
ARCHIVES = archive.archives(
    safe={
        "trigger": ["safe/#", "spBv1.0/plant/#"],
        "events": False,
        "redact": ["password", "pin", "token", "card.number"],
    },
    drops={"trigger": ["car/refused", "plain/refused"], "redact": ["password"]},
    values={"trigger": ["spBv1.0/values/#"], "events": False, "redact": ["value"]},
    paths={"trigger": ["spBv1.0/values/#"], "events": False, "redact": ["metrics.value"]},
    faults={"trigger": ["$events/schema_validation_failed"], "events": False},
)


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules={"formats.yaml": DECLARATIONS, "own.yaml": json.dumps(OWN)} | ARCHIVES)


def metric(name: str | None, alias: int, value: str) -> bytes:
    return field(2, (field(1, name) if name else b"") + field(2, alias) + field(4, 12) + field(15, value))


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def details(node, name: str, count: int) -> list[dict]:
    return [json.loads(row["detail"]) for row in rows(node, None, count, archive=name, events=None)]


def stored(node, topic: str, *payloads: bytes) -> list[dict]:
    """What the archive keeps of the payloads. None of it has the secret."""
    publish(node, topic, *payloads)
    found = rows(node, topic, len(payloads), archive="safe", decode=True)
    assert not any(SECRET.encode() in archive.payload(row) or SECRET in json.dumps(row) for row in found)
    return found


# ---------------------------------------------------------------- payloads


def test_a_redacted_protobuf_field_is_removed_and_does_not_read_as_zero(node):
    reordered = field(2, field(1, 5)) + field(1, 3)
    secret, clean = stored(node, "safe/car/1", state(5) + field(3, SECRET) + field(4, 1234), reordered)
    assert archive.payload(secret) == state(5)
    assert json.loads(secret["detail"])["redacted"] and secret["payload_decoded"]["redacted"]
    assert {"password", "pin"}.isdisjoint(decoded(secret)) and decoded(secret)["serial"] == SERIAL
    assert archive.payload(clean) == reordered and "redacted" not in clean["detail"]
    assert [row["id"] for row in rows(node, "safe/car/1", 1, where="payload.pin = 0")] == [clean["id"]]
    assert "Payload (fleet.State, redacted): {" in archive.command(node, "trace", "message", secret["id"]).stdout


def test_protobuf_cannot_hide_a_redacted_field(node):
    hidden = {
        "replaced by an empty value": (field(3, SECRET) + field(3, ""), b""),
        "replaced in a oneof": (field(8, SECRET) + field(9, "ann"), field(9, "ann")),
        "unknown": (field(99, SECRET), b""),
        "in JSON text": (field(7, json.dumps({"a": 1, "password": SECRET})), field(7, '{"a":1}')),
        "in a form": (field(7, f"password={SECRET}"), b""),
        "in nested CBOR": (field(5, cbor2.dumps({"password": SECRET})), b""),
    }
    found = stored(node, "safe/car/2", *(state(5) + sent for sent, _ in hidden.values()))
    for (case, (_, kept)), row in zip(hidden.items(), found, strict=True):
        assert archive.payload(row) == state(5) + kept, case
        assert row["payload_decoded"]["redacted"], case


def test_a_payload_that_cannot_be_redacted_is_withheld_and_counted(node):
    (malformed,) = stored(node, "safe/car/3", field(3, SECRET) + b"\x0a\x7f")
    (required,) = stored(node, "safe/login", field(1, SECRET) + field(2, "ann"))
    for row in (malformed, required):
        assert row["payload"] == "" and "json" not in row["payload_decoded"]
        assert "withheld" in row["payload_decoded"]["error"]
    page = node.api.post("archive/query", {"archive": "safe", "topic": "safe/car/3", "where": "payload.serial = 0"})
    assert (page["data"], page["meta"]["statistics"]["failed_rows"]) == ([], 1)


@pytest.mark.parametrize(
    ("topic", "dumps", "loads"),
    [("safe/meter/1", cbor2.dumps, cbor2.loads), ("safe/packed/1", msgpack.packb, msgpack.unpackb)],
)
def test_cbor_and_messagepack_keep_their_other_members(node, topic, dumps, loads):
    sent = {"id": SERIAL, "list": [{"PIN": SECRET, "n": 1}], "card": {"number": SECRET, "kind": "visa"}, "number": 2}
    clean = dumps({"z": 1.5, "a": b"bytes"})
    # A map of two entries with the same key.
    repeated = bytes([dumps({})[0] + 2]) + dumps("a") + dumps({"pin": SECRET}) + dumps("a") + dumps(1)
    first, second, _ = stored(node, topic, dumps(sent), clean, repeated)
    assert loads(archive.payload(first)) == {"id": SERIAL, "list": [{"n": 1}], "card": {"kind": "visa"}, "number": 2}
    assert archive.payload(second) == clean


def test_a_sparkplug_metric_is_redacted_by_its_name_or_its_alias(node):
    kept = metric("Device/Model", 2, "x1")
    birth = field(1, 1) + metric("Device/Password", 1, SECRET) + kept + field(3, 0)
    (row,) = stored(node, "spBv1.0/plant/NBIRTH/edge", birth)
    assert archive.payload(row) == field(1, 1) + kept + field(3, 0)
    data = field(1, 2) + metric(None, 1, SECRET) + metric(None, 77, SECRET) + field(3, 1)
    (row,) = stored(node, "spBv1.0/plant/NDATA/edge", data)
    assert archive.payload(row) == field(1, 2) + field(3, 1)


def test_a_metric_is_redacted_where_a_rule_republishes_it(node):
    birth = field(1, 1) + metric("Device/Password", 1, SECRET) + metric("Device/Model", 2, "x1") + field(3, 0)
    publish(node, "spBv1.0/uns/NBIRTH/edge", birth)
    by_topic = {row["topic"]: row["payload"] for row in rows(node, "safe/uns/#", 2, archive="safe")}
    assert by_topic == {"safe/uns/Device/Password": "", "safe/uns/Device/Model": "x1"}
    lists = [json.loads(row["payload"])["all"] for row in rows(node, "safe/metrics", 2, archive="safe")]
    assert sorted(lists, key=len) == [[], [{"name": "Device/Model", "value": "x1"}]]
    assert [row["payload"] for row in stored(node, "safe/gpio/pin", b"high")] == ["high"]


def test_redaction_follows_a_new_declaration_and_covers_a_rules_columns(sluice):
    rule = {"sql": 'SELECT clientid, topic, payload AS raw FROM "safe/car/#"', "actions": ["archive:own"]}
    own = {"version": 1, "actions": {"archive": {"own": {"redact": ["password"]}}}, "rules": {"copy": rule}}
    node = serve(sluice, rules=ARCHIVES | {"own.yaml": json.dumps(own)})
    node.write_rules("formats.yaml", DECLARATIONS)
    with Tail(node.api, "car/probe") as tail:
        events = tail.events()
        wait_for(lambda: publish(node, "car/probe", state(1)) or "payload_decoded" in next(events))
    (row,) = stored(node, "safe/car/1", state(5) + field(3, SECRET))
    assert archive.payload(row) == state(5)
    (copy,) = rows(node, "safe/car/1", 1, archive="own", events=None)
    assert json.loads(copy["detail"]) == {"redacted": True}


def test_a_payload_on_a_refused_topic_is_withheld_unless_it_is_json(node):
    with Client(node.port, "late", version=5) as device:
        device.publish("$delayed/abc/car/refused", state(5) + field(3, SECRET), 0)
        device.publish("$delayed/abc/plain/refused", json.dumps({"a": 1, "password": SECRET}).encode(), 0)
        found = rows(node, None, 2, archive="drops", events=["message.dropped"])
    assert [(row["reason"], row["payload"]) for row in found] == [("topic_refused", ""), ("topic_refused", '{"a":1}')]


def test_a_sparkplug_value_is_redacted_under_its_name_on_the_wire(node):
    publish(node, "spBv1.0/values/NBIRTH/edge", metric("Model", 1, SECRET))
    for name in ("values", "paths"):
        (row,) = rows(node, "spBv1.0/values/#", 1, archive=name)
        assert archive.payload(row) == field(2, field(1, "Model") + field(2, 1) + field(4, 12))


def test_a_viewer_does_not_see_why_a_payload_is_invalid(node):
    publish(node, "meter/invalid", b"\xa1")
    query = {"topic": "meter/invalid", "archive": "faults", "events": None}
    (row,) = rows(node, count=1, **query)
    reason = json.loads(row["detail"])["reason"]
    assert reason and row["reason"] == ""
    (seen,) = node.api.role("viewer").post("archive/query", query)["data"]
    assert reason not in seen["reason"] + seen["detail"]


# ---------------------------------------------------------------- a rule's own columns


def test_decoded_sparkplug_metrics_are_redacted_in_a_rules_columns(node):
    publish(node, "spBv1.0/own/NBIRTH/edge", metric("Password", 1, SECRET) + metric("Model", 2, "x1"))
    publish(node, "spBv1.0/own/NDATA/edge", metric(None, 1, SECRET) + metric(None, 2, "x2") + metric(None, 77, SECRET))
    items, named, metrics = details(node, "items", 5), details(node, "named", 5), details(node, "metrics", 2)
    assert SECRET not in json.dumps([items, named, metrics])
    assert [each["item"]["value"] for each in items if "item" in each] == ["x1", "x2"]
    assert [each["value"] for each in named if "value" in each] == ["x1", "x2"]
    assert [[each["value"] for each in row["m"]] for row in metrics] == [["x1"], ["x2"]]


def test_payloads_that_a_window_has_kept_are_withheld(node):
    sent = state(5) + field(3, SECRET) + field(7, "text")
    publish(node, "car/window", sent)
    assert details(node, "collected", 1) == [{"note": "text", "redacted": True}]
    publish(node, "car/mixed", sent)
    publish(node, "plain/mixed", json.dumps({"a": 1, "password": SECRET}).encode())
    assert details(node, "mixed", 2) == [{"n": 1, "redacted": True}, {"n": 1, "raw": '{"a":1}', "redacted": True}]


def test_a_kept_state_message_of_sparkplug_is_json(node):
    publish(node, "spBv1.0/STATE/host", b'{"online":true}')
    assert details(node, "states", 1) == [{"host": {"online": True}}]


def test_bytes_in_a_rules_columns_are_base64_and_are_searched_first(node):
    sent = state(5) + field(5, b"\xff\x00") + field(7, "text")
    publish(node, "car/bytes", sent)
    (row,) = details(node, "bytes", 1)
    assert (row["raw"], row["blob"], row["doc"]["blob"]) == (b64(sent), "/wA=", "/wA=")
    assert "password" not in row["doc"] and row["nested"] == [""]


# ---------------------------------------------------------------- replays


def test_replays_skip_what_a_rule_would_read_as_zero(node):
    with Client(node.port, "reader", version=5) as reader:
        reader.subscribe("out", "again", qos=1)
        # Withheld, without its pin, and whole.
        publish(node, "safe/car/replay", b"\x0a\x7f", state(5) + field(4, 1234), state(6))
        reader.receive(4)
        rows(node, "safe/car/replay", 3, archive="safe")

        def replay(*target: str) -> tuple[int, int]:
            source = ("--archive", "safe", "--topic", "safe/car/replay")
            result = archive.command(node, "archive", "replay", *source, *target, "--json", check=False)
            job = json.loads(result.stdout)
            assert result.returncode == 1 and any("redaction has withheld" in note for note in job["notes"])
            return job["replayed"], job["skipped"]

        assert replay("--to-topic", "again") == (2, 1)
        assert [each.payload for each in reader.receive(2)] == [state(5), state(6)]
        assert replay("--to-topic", "again", "--through-rules", "--dry-run") == (1, 2)
        for rule, row in (("pins", {"pin": 0}), ("sums", {"total": 0})):
            assert replay("--to-rule", rule) == (1, 2)
            assert json.loads(reader.message().payload) == row

    node.ctl("archive", "rotate")
    sql = 'SELECT payload.battery.level AS level FROM "safe/car/replay" WHERE payload.pin = 0'
    sources = ("--rules", str(node.rules_folder), "--from", str(archive.folder(node, "safe")))
    result = run_sluice("rules", "try", sql, *sources, "--json")
    assert (result.stdout, json.loads(result.stderr.splitlines()[-1])["skipped"]) == ('{"level":6}\n', 2)


@pytest.mark.parametrize(
    ("select", "printed", "skipped"), [("payload.pin AS pin", "", 1), ("clientid", '{"clientid":"reader"}\n', 0)]
)
def test_try_skips_a_delivery_if_the_rule_reads_its_payload(tmp_path, select, printed, skipped):
    rules, lines = tmp_path / "formats.yaml", tmp_path / "rows.jsonl"
    rules.write_text(DECLARATIONS)
    row = {"topic": "car/1", "clientid": "reader", "payload": "", "retain": False, "reason": "", "detail": ""}
    events = ("message.publish", "message.delivered")
    lines.write_text("".join(json.dumps(row | {"event": event}) + "\n" for event in events))
    sql = f'SELECT {select} FROM "$events/message_delivered"'
    result = run_sluice("rules", "try", sql, "--rules", str(rules), "--from", str(lines), check=not skipped)
    assert (result.stdout, result.stderr.count("the rule skipped 1 ")) == (printed, skipped)
    assert "0 of 1 messages would be refused" in result.stderr


def test_try_counts_a_decoded_payload_that_no_longer_fits(tmp_path):
    rules, lines = tmp_path / "formats.yaml", tmp_path / "rows.jsonl"
    rules.write_text(DECLARATIONS.replace("message: fleet.State}", "message: fleet.State, on_invalid: reject}"))
    payloads = [{"battery": {"level": []}}, {"battery": {"level": 5}}]
    lines.write_text("".join(json.dumps({"topic": "car/1", "payload": each}) + "\n" for each in payloads))
    sql = 'SELECT payload.battery.level AS level FROM "car/#"'
    result = run_sluice("rules", "try", sql, "--rules", str(rules), "--from", str(lines))
    assert result.stdout == '{"level":5}\n'
    assert "1 of 2 messages would be refused" in result.stderr and f"{lines}:1: battery.level" in result.stderr


def test_a_queued_row_keeps_its_message_type(sluice, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 400 if request.path == "/refused" else None)

    def files(path: str, declarations: str, **parameters) -> str:
        hook = {"connector": "server", "buffer": {"mode": "disk"}, "parameters": {"path": path, **parameters}}
        roots = {
            "connectors": {"http": {"server": {"url": receiver.url}}},
            "actions": {"http": {"hook": hook}},
            "rules": {"r": {"sql": 'SELECT payload FROM "car/#"', "actions": ["http:hook"]}},
        }
        return declarations + "".join(f"{key}: {json.dumps(value)}\n" for key, value in roots.items())

    broker = sluice(rules={"r.yaml": files("/refused", DECLARATIONS)})
    publish(broker, "car/1", state(5))
    wait_for(lambda: broker.ask("dlq list"), 20, "the dead letter")

    body = {"level": "${payload.battery.level}"}
    broker.write_rules("r.yaml", files("/new", "version: 1\n", body=body))
    broker.ask("rules reload")
    refused = broker.ctl("dlq", "replay", check=False)
    assert "fleet.State, which is gone" in refused.stdout + refused.stderr

    changed = DECLARATIONS.replace("format: protobuf, schema: vehicle, message: fleet.State", "format: msgpack")
    broker.write_rules("r.yaml", files("/new", changed.replace("vehicle:", "renamed:"), body=body))
    broker.ask("rules reload")
    broker.ctl("dlq", "replay")
    assert wait_for(lambda: [each.json for each in list(receiver.accepted) if each.path == "/new"]) == [{"level": 5}]
