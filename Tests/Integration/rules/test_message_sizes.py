"""Rules, actions and the archive take whatever the broker accepts, or the start says which limit is too low."""

import base64
import json
import random

from support.broker import run_sluice
from support.cluster import cores
from support.waiting import wait_for

LARGE = {"mqtt": {"max_packet_size": "16MB"}}
BINARY = b"\xff" + random.Random(1).randbytes(9 << 20)


def lines(path, count: int) -> list[bytes]:
    wait_for(
        lambda: path.exists() and path.read_bytes().count(b"\n") >= count,
        deadline=30,
        what=f"{count} lines in {path.name}",
    )
    return path.read_bytes().splitlines()


def bodies(receiver, path: str, count: int) -> list[bytes]:
    def arrived():
        return [request.body for request in receiver.requests if request.path == path]

    wait_for(lambda: len(arrived()) >= count, deadline=60, what=f"{count} requests to {path}")
    return arrived()


def archived(node, count: int) -> list[dict]:
    def rows():
        found = map(
            json.loads,
            run_sluice("archive", "query", "--config", str(node.config), "--since", "1h").stdout.splitlines(),
        )
        return [row for row in found if row["event"] == "message.publish"]

    return wait_for(lambda: found if len(found := rows()) >= count else None, deadline=60, what="the archived rows")


def test_large_messages_reach_webhooks_files_subscribers_and_the_archive(sluice, client, flask_receiver):
    url = flask_receiver.start().url
    rules = {
        "version": 1,
        "archive": {"all": {"trigger": "in/#"}},
        "rules": {
            "raw": {
                "sql": 'SELECT * FROM "in/binary"',
                "payload_encoding": "base64",
                "actions": [
                    {"webhook": {"url": f"{url}/raw", "body": "${payload}"}},
                    {"file": {"path": "raw.jsonl"}},
                    {"republish": {"topic": "out", "payload": "${payload}"}},
                ],
            },
            "decoded": {
                "sql": 'SELECT payload.list AS list FROM "in/json"',
                "actions": [{"webhook": {"url": f"{url}/decoded"}}],
            },
            "bomb": {
                "sql": """SELECT pad(payload, 9000000) AS text FROM "small" """,
                "actions": [{"file": {"path": "bomb.jsonl"}}],
            },
        },
    }
    node = sluice(LARGE, {"a.yaml": json.dumps(rules)})
    document = {"list": [{"n": number, "text": "x" * 1000} for number in range(9500)]}
    publisher, subscriber = client(node), client(node)
    subscriber.subscribe("out")
    publisher.publish("in/binary", BINARY, qos=1)
    assert subscriber.message().payload == BINARY
    publisher.publish("in/json", json.dumps(document), qos=0)
    # The limits of a large message do not outlast it.
    publisher.publish("small", b"x", qos=1)

    assert bodies(flask_receiver, "/raw", 1) == [BINARY]
    assert json.loads(bodies(flask_receiver, "/decoded", 1)[0]) == document
    assert base64.b64decode(json.loads(lines(node.data / "raw.jsonl", 1)[0])["payload"]) == BINARY
    rows = {row["topic"]: row["payload"] for row in archived(node, 2)}
    assert base64.b64decode(rows["in/binary"]) == BINARY
    assert json.loads(rows["in/json"]) == document
    assert node.rule("bomb")["failed.exception"] == 1
    assert "too low" not in node.output


def test_rows_of_one_message_may_exceed_the_backlog_of_the_wal(sluice, client):
    actions = [
        {"file": {"path": f"{name}.txt", "format": "raw", "template": "${payload}" * 4, "buffer": {"mode": "disk"}}}
        for name in "abc"
    ]
    node = sluice(
        LARGE, {"a.yaml": json.dumps({"version": 1, "rules": {"r": {"sql": 'SELECT * FROM "in"', "actions": actions}}})}
    )
    payloads = [b"x" * (9 << 20), b"y"]
    client(node).publish_all("in", payloads, qos=1)
    for name in "abc":
        assert lines(node.data / f"{name}.txt", 2) == [payload * 4 for payload in payloads]


def test_a_large_row_is_replicated_and_read_from_another_node(cluster, client, flask_receiver):
    rules = {
        "version": 1,
        "archive": {"all": {"trigger": "in"}},
        "rules": {
            "raw": {
                "sql": 'SELECT payload FROM "in"',
                "actions": [
                    {
                        "webhook": {
                            "url": f"{flask_receiver.start().url}/raw",
                            "body": "${payload}",
                            "buffer": {"replicate": "always"},
                        }
                    }
                ],
            }
        },
    }
    nodes = cores(cluster, "n1", "n2", config=LARGE, rules={"a.yaml": json.dumps(rules)})
    client(nodes[1]).publish("in", BINARY, qos=1)
    assert bodies(flask_receiver, "/raw", 1) == [BINARY]
    assert base64.b64decode(archived(nodes[0], 1)[0]["payload"]) == BINARY


def test_foreach_without_do_splits_large_frames_and_bounds_what_it_repeats(sluice, client, flask_receiver):
    url = flask_receiver.start().url
    rules = {
        "version": 1,
        "rules": {
            "parts": {
                "sql": 'FOREACH payload.data.points AS item FROM "large"',
                "actions": [
                    {
                        "webhook": {
                            "url": f"{url}/parts",
                            "body": {"site": "${payload.data.site}", "point": "${item}"},
                            "batch": {"max_messages": 5000},
                        }
                    },
                    {"file": {"path": "parts.txt", "format": "raw", "template": "${topic} ${item.v}"}},
                    {"republish": {"topic": "out/${item.tag}", "payload": "${item.v}", "qos": "${payload.qos}"}},
                ],
            },
            "whole": {
                "sql": 'FOREACH payload.data.points AS item FROM "large", "medium"',
                "actions": [{"file": {"path": "whole.jsonl"}}],
            },
        },
    }
    node = sluice(rules={"a.yaml": json.dumps(rules)})
    points = [{"tag": f"line1.motor{number}.speed", "v": number} for number in range(10_000)]
    publisher, subscriber = client(node), client(node)
    subscriber.subscribe("out/line1.motor9999.speed", qos=1)
    publisher.publish("large", json.dumps({"qos": 1, "data": {"site": "north", "points": points}}), qos=1)
    medium = json.dumps({"data": {"points": points[:550]}})
    publisher.publish("medium", medium, qos=1)

    last = subscriber.message()
    assert (last.payload, last.qos) == (b"9999", 1)
    assert lines(node.data / "parts.txt", 10_000) == [b"large %d" % number for number in range(10_000)]
    wait_for(lambda: sum(len(request.json) for request in flask_receiver.requests) >= 10_000, what="all points")
    assert [row for request in flask_receiver.requests for row in request.json] == [
        {"site": "north", "point": p} for p in points
    ]
    rows = [json.loads(line) for line in lines(node.data / "whole.jsonl", 550)]
    assert [(row["item"], row["payload"]) for row in rows] == [(point, medium) for point in points[:550]]
    assert node.rule("whole")["failed.exception"] == 1


def test_the_start_names_each_limit_that_is_too_low(sluice, client):
    rules = {
        "version": 1,
        "rules": {
            "r": {
                "sql": 'SELECT * FROM "in"',
                "actions": [
                    {"file": {"path": "small.jsonl", "buffer": {"max_bytes": "100MB", "on_full": "drop_oldest"}}},
                    {"file": {"path": "default.jsonl"}},
                ],
            }
        },
    }
    node = sluice(
        {"mqtt": {"max_packet_size": "256MB"}, "rules": {"dead_letters": {"max_bytes": "10MB"}}},
        {"a.yaml": json.dumps(rules)},
    )
    for advice in (
        "set mqtt.max_packet_size to 36MB",
        "raise rules.dead_letters.max_bytes from 10MB to 255MB",
        "raise buffer.max_bytes from 100MB to 255MB",
    ):
        node.wait_for_output(advice)
    assert node.output.count("raise buffer.max_bytes") == 1
    assert client(node, version=5).connack_properties[0x27] == 268_435_455
