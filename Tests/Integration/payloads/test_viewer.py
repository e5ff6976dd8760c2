"""Stored and live messages of typed topics: archive queries, redaction, and decoded payloads for people."""

import base64
import json
import struct

import cbor2
import msgpack
import pytest

from support import archive
from support.api import Tail, brokers, serve, serve_cluster
from support.mqtt import Client, varint
from support.waiting import wait_for

PROTO = """syntax = "proto3";
package fleet;
message Battery { int32 level = 1; }
enum Gear { PARKED = 0; DRIVING = 1; }
message State {
  uint64 serial = 1;
  Battery battery = 2;
  string password = 3;
  int32 pin = 4;
  bytes blob = 5;
  Gear gear = 6;
  string note = 7;
  oneof login { string token = 8; string user = 9; }
}
"""
STRICT = 'syntax = "proto2"; message Login { required string password = 1; optional string user = 2; }'
DECLARATIONS = f"""version: 1
schema_registry:
  schemas:
    vehicle: {{type: protobuf, source: {json.dumps(PROTO)}}}
    strict: {{type: protobuf, source: {json.dumps(STRICT)}}}
payloads:
  vehicles: {{topics: ["car/#", "safe/car/#"], format: protobuf, schema: vehicle, message: fleet.State}}
  logins: {{topics: "safe/login", format: protobuf, schema: strict, message: Login}}
  meters: {{topics: ["meter/#", "safe/meter/#"], format: cbor}}
  packed: {{topics: "safe/packed/#", format: msgpack}}
  plant: {{topics: "spBv1.0/#", format: sparkplug}}
"""
RULES = {"formats.yaml": DECLARATIONS} | archive.archives(
    flow={"trigger": ["car/#", "meter/#", "plain/#"], "deliveries": ["car/#"]},
    safe={"trigger": ["safe/#", "spBv1.0/#"], "events": False, "redact": ["password", "pin", "token", "card.number"]},
)
SERIAL = 2**64 - 1
SECRET = "hunter2"


def field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def state(level: int, serial: int = SERIAL) -> bytes:
    return field(1, serial) + field(2, field(1, level))


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules=RULES)


def publish(node, topic: str, *payloads: bytes, retain=False) -> None:
    with Client(node.port, "device", version=5) as device:
        device.publish_all(topic, payloads, qos=1, retain=retain)
        device.disconnect()


def rows(node, topic: str, count: int, **query) -> list[dict]:
    def found():
        data = node.api.post("archive/query", {"topic": topic, "events": ["message.publish"], **query})["data"]
        return len(data) == count and data

    return wait_for(found, what=f"{count} rows of {topic}")


def decoded(row: dict):
    return json.loads(row["payload_decoded"]["json"])


def stored(node, topic: str, *payloads: bytes) -> list[dict]:
    """What the archive keeps of the payloads. None of it has the secret."""
    publish(node, topic, *payloads)
    found = rows(node, topic, len(payloads), decode=True)
    assert not any(SECRET.encode() in archive.payload(row) or SECRET in json.dumps(row) for row in found)
    return found


# ---------------------------------------------------------------- queries


def test_a_query_reads_decoded_fields_and_counts_what_it_cannot_decode(node):
    # The second payload happens to be UTF-8, and the last is truncated.
    payloads = [state(5) + field(5, b"\xff\x00") + field(6, 1), state(7, serial=1), state(80), state(5)[:-1]]
    publish(node, "car/query", *payloads)
    assert [archive.payload(row) for row in rows(node, "car/query", 4)] == payloads
    select = "payload.serial AS serial, payload.blob AS blob"
    low = ("--topic", "car/query", "--where", "payload.battery.level < 10")
    result = archive.command(node, "archive", "query", *low, "--select", select)
    assert archive.parse(result.stdout) == [{"serial": SERIAL, "blob": "/wA="}, {"serial": 1, "blob": ""}]
    assert "1 failed in the SQL" in result.stderr and "decode_payload" in result.stderr

    count = node.api.post("archive/stats", {"topic": "car/query", "where": "payload.battery.level < 10"})
    assert (count["data"][0]["messages"], count["meta"]["statistics"]["failed_rows"]) == (2, 1)
    assert [archive.payload(row) for row in rows(node, "car/query", 1, text="DRIVING")] == payloads[:1]

    node.ctl("archive", "rotate")
    folder, rules = archive.folder(node), str(node.rules_folder)
    assert [archive.payload(row) for row in archive.query(folder, *low, "--rules", rules)] == payloads[:2]
    assert "4 failed in the SQL" in archive.command(folder, "archive", "query", *low).stderr
    assert archive.command(node, "archive", "query", "--rules", rules, check=False).returncode == 2


def test_an_event_without_a_payload_is_not_a_message_of_zeros(node):
    with Client(node.port, "reader", version=5) as reader:
        reader.subscribe("car/zeros", qos=1)
        publish(node, "car/zeros", b"", state(5))
        reader.receive(2)
    rows(node, "car/zeros", 2, events=["message.delivered"])
    page = node.api.post("archive/query", {"topic": "car/zeros", "where": "payload.serial = 0"})
    assert [row["event"] for row in page["data"]] == ["message.publish"]
    assert page["meta"]["statistics"]["failed_rows"] == 0


def test_a_misspelt_field_is_an_error_within_a_declaration(node):
    query = {"topic": "car/+", "where": "payload.batery.level < 10"}
    assert "did you mean `battery`" in node.api.post("archive/query", query, 400)["message"]
    assert node.api.post("archive/query", {**query, "topic": "+/none"})["data"] == []
    assert "battery" not in node.api.role("viewer").post("archive/query", query, 403)["message"]


def test_a_replay_filters_by_a_decoded_field(node):
    payloads = [cbor2.dumps({"kwh": value}) for value in (1, 9)]
    publish(node, "meter/replay", *payloads)
    rows(node, "meter/replay", 2)
    with Client(node.port, "again", version=5) as reader:
        reader.subscribe("again", qos=1)
        archive.command(
            node, "archive", "replay", "--topic", "meter/replay", "--where", "payload.kwh > 5", "--to-topic", "again"
        )
        assert reader.message().payload == payloads[1]


def test_every_node_decodes_its_own_rows(cluster):
    nodes = serve_cluster(cluster, rules=RULES)
    for number, each in enumerate(nodes):
        publish(each, "car/all", state(number + 1), state(50))
    found = rows(nodes[0], "car/all", 3, where="payload.battery.level < 10", decode=True)
    assert len({row["node"] for row in found}) == 3
    assert sorted(decoded(row)["battery"]["level"] for row in found) == [1, 2, 3]


# ---------------------------------------------------------------- redaction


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
    page = node.api.post("archive/query", {"topic": "safe/car/3", "where": "payload.serial = 0"})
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
    def metric(name: str | None, alias: int, value: str) -> bytes:
        return field(2, (field(1, name) if name else b"") + field(2, alias) + field(4, 12) + field(15, value))

    kept = metric("Device/Model", 2, "x1")
    birth = field(1, 1) + metric("Device/Password", 1, SECRET) + kept + field(3, 0)
    (row,) = stored(node, "spBv1.0/plant/NBIRTH/edge", birth)
    assert archive.payload(row) == field(1, 1) + kept + field(3, 0)
    data = field(1, 2) + metric(None, 1, SECRET) + metric(None, 77, SECRET) + field(3, 1)
    (row,) = stored(node, "spBv1.0/plant/NDATA/edge", data)
    assert archive.payload(row) == field(1, 2) + field(3, 1)


def test_redaction_follows_a_new_declaration_and_covers_a_rules_columns(sluice):
    rule = {"sql": 'SELECT clientid, topic, payload AS raw FROM "safe/car/#"', "actions": ["archive:own"]}
    own = {"version": 1, "actions": {"archive": {"own": {"redact": ["password"]}}}, "rules": {"copy": rule}}
    node = serve(sluice, rules={"archive.yaml": RULES["archive.yaml"], "own.yaml": json.dumps(own)})
    node.write_rules("formats.yaml", DECLARATIONS)
    with Tail(node.api, "car/probe") as tail:
        events = tail.events()
        wait_for(lambda: publish(node, "car/probe", state(1)) or "payload_decoded" in next(events))
    (row,) = stored(node, "safe/car/1", state(5) + field(3, SECRET))
    assert archive.payload(row) == state(5)
    (copy,) = rows(node, "safe/car/1", 1, archive="own", events=None)
    assert json.loads(copy["detail"]) == {"redacted": True}


# ---------------------------------------------------------------- display


def test_traces_tails_and_retained_messages_are_decoded_beside_their_bytes(node):
    sent = state(5) + field(5, b"\xff")
    with Tail(node.api, "car/shown") as tail:
        publish(node, "car/shown", sent, retain=True)
        event = next(tail.events())
    shown = event["payload_decoded"]
    assert base64.b64decode(event["payload"]) == sent
    assert (shown["declaration"], shown["format"], shown["message"], shown["base64"]) == (
        "vehicles",
        "protobuf",
        "fleet.State",
        True,
    )
    assert decoded(event).items() >= {"serial": SERIAL, "battery": {"level": 5}, "blob": "/w=="}.items()

    (row,) = rows(node, "car/shown", 1, decode=True)
    assert row["payload_decoded"] == shown
    assert rows(node, "car/shown", 1) == [{key: value for key, value in row.items() if key != "payload_decoded"}]
    assert node.api.get("mqtt/retainer/message/car%2Fshown")["payload_decoded"] == shown
    assert node.api.get(f"messages/{row['id']}")["payload_decoded"] == shown
    assert f"Payload (fleet.State): {shown['json']}\n" in archive.command(node, "trace", "message", row["id"]).stdout
    assert (
        '{"battery":{"level":5}'
        in archive.command(node, "archive", "query", "--id", row["id"], "--format", "table").stdout
    )
    assert archive.query(node, "--id", row["id"], "--decode", *archive.PUBLISHED) == [row]

    viewer = node.api.role("viewer")
    assert "payload_decoded" not in viewer.get(f"messages/{row['id']}")
    hidden = viewer.post("archive/query", {"id": row["id"], "decode": True})["data"]
    assert hidden and not any(each["payload"] or "payload_decoded" in each for each in hidden)
    assert viewer.post("archive/query", {"topic": "car/shown", "text": "battery"})["data"] == []


def test_a_malformed_payload_has_its_fault_and_a_long_one_its_beginning(node):
    publish(node, "meter/odd", b"\xa1\x61a\xfb" + struct.pack(">d", 1)[:4], cbor2.dumps(["é" * 50_000]))
    publish(node, "plain/odd", b"\xff")
    malformed, long = (row["payload_decoded"] for row in rows(node, "meter/odd", 2, decode=True))
    assert "at byte" in malformed["error"] and "json" not in malformed
    assert long["truncated"] and long["json"] == '["' + "é" * (32 * 1024 - 1)
    assert "payload_decoded" not in rows(node, "plain/odd", 1, decode=True)[0]


def test_json_is_published_in_the_topics_format_on_request(node):
    message = json.dumps({"serial": SERIAL, "battery": {"level": 5}})
    with Client(node.port, "commands", version=5) as reader:
        reader.subscribe("car/command", "plain/command", qos=1)
        node.api.publish("car/command", message, encode=True, qos=1)
        node.ctl("publish", "car/command", message, "--encode", "--qos", "1")
        node.api.publish("car/command", message, qos=1)
        node.api.publish("plain/command", "text", encode=True, qos=1)
        assert [each.payload for each in reader.receive(4)] == [state(5), state(5), message.encode(), b"text"]
    for payload, cause in (("text", "not JSON"), ('{"battery": {"level": []}}', "battery.level")):
        assert (
            cause
            in node.api.post("publish", {"topic": "car/command", "payload": payload, "encode": True}, 400)["message"]
        )
