"""Stored and live messages of typed topics: archive queries, and decoded payloads for people."""

import base64
import json
import struct

import cbor2
import pytest

from support import archive
from support.api import Tail, brokers, serve, serve_cluster
from support.mqtt import Client
from support.typed import DECLARATIONS, SERIAL, decoded, field, publish, rows, state

RULES = {"formats.yaml": DECLARATIONS} | archive.archives(
    flow={"trigger": ["car/#", "meter/#", "plain/#"], "deliveries": ["car/#"]}
)


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules=RULES)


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
    undeclared = archive.command(folder, "archive", "query", *low).stderr
    assert "4 failed in the SQL" in undeclared and "with --rules" in undeclared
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
