"""A client's timeline: each event once, long runs counted on the nodes, and true reasons for its disconnections."""

import collections
import json
import random

import pytest

from support.api import brokers, serve, shared_cluster
from support.archive import archives, command, parse, query, wait_until_written
from support.broker import run_sluice
from support.mqtt import PINGREQ, Client, Will, packet, unique
from support.waiting import wait_for
from support.websocket import BINARY, WebSocketClient, frame

TOPIC_ALIAS, MAXIMUM_PACKET_SIZE, DISCONNECT, TEXT = 0x23, 0x27, 14, 1
# The same event differs between them.
TWO_ARCHIVES = archives(flow={}, second={"redact": ["secret"]})
READING = json.dumps({"secret": 1})


@pytest.fixture(scope="module")
def nodes():
    """The client `roamer` moves between the nodes. Refused connections at other nodes interrupt its runs."""
    chance = random.Random(1)
    with shared_cluster(rules=TWO_ARCHIVES) as nodes:
        for turn in range(6):
            with Client(nodes[turn % 3].port, "roamer") as client:
                client.subscribe("twice", "twice")
                for count in [3000 if turn == 1 else chance.randrange(30), chance.randrange(30)]:
                    client.publish_all("plant/1", [READING] * count)
                    client.ping()
                    refuse(nodes[(turn + 1) % 3].port, "roamer")
                client.publish_all("plant/1", [READING] * chance.randrange(30))
                client.disconnect()
            if turn == 2:
                nodes[1].ctl("archive", "rotate")
        for archive in ("flow", "second"):
            search = {"archive": archive, "events": ["client.disconnected"]}
            wait_for(lambda search=search: len(nodes[0].api.post("archive/query", search)["data"]) == 6)
        wait_until_written(nodes[0])
        yield nodes


def refuse(port: int, name: str) -> None:
    with Client(port, name, connect=False) as client:
        client.send(client.connect_packet(will=Will("invalid/#", b"")))
        client.wait_closed()


def identity(row: dict) -> tuple:
    return row["timestamp"], row["node"], row["event"], row["id"], row["reason"]


def expected_timeline(rows: list[dict]) -> list[str]:
    """The events of the printed rows, and the lines that count the others."""
    lines, shown, hidden = [], 0, collections.Counter()
    for row in [*rows, None]:
        if row is None or not row["id"]:
            lines += [f"… and {count} more {what}" for what, count in sorted(hidden.items())]
            shown, hidden = -1, collections.Counter()
        shown += 1
        if shown > 5:
            hidden[row["event"] + (f" ({row['reason']})" if row["reason"] else "")] += 1
        elif row:
            lines.append(f"{row['node']} {row['event']} {row['id']}")
    return lines


def printed_timeline(text: str) -> list[str]:
    def shortened(line):
        words = line.split()
        return line.strip() if words[0] == "…" else f"{words[1]} {words[2]} {words[-1] if 'message.' in line else ''}"

    return [shortened(line) for line in text.splitlines()]


def test_the_timeline_has_each_event_once_and_equal_events_twice(nodes):
    rows = query(nodes[0], "--client", "roamer", "--archive", "flow")
    subscriptions = [identity(row) for row in rows if row["event"] == "session.subscribed"]
    assert len(subscriptions) == 12 and len(set(subscriptions)) < 12
    assert parse(command(nodes[2], "trace", "client", "roamer", "--json").stdout) == rows
    assert query(nodes[1], "--client", "roamer", "--distinct") == rows
    for order, expected in (("oldest", rows), ("newest", rows[::-1])):
        pages = nodes[1].api.pages("clients/roamer/timeline", order=order, limit=997)
        assert [identity(row) for page in pages for row in page] == [identity(row) for row in expected]
        assert {len(page) for page in pages[:-1]} == {997}
        # Each page ends between two equal rows, or between their archives.
        pages = nodes[0].api.pages("clients/roamer/timeline", order=order, limit=1, event="session.subscribed")
        assert sorted(identity(row) for page in pages for row in page) == sorted(subscriptions)


def test_runs_are_counted_as_if_all_rows_were_read(nodes):
    rows = query(nodes[0], "--client", "roamer", "--archive", "flow")
    result = command(nodes[0], "trace", "client", "roamer")
    assert printed_timeline(result.stdout) == expected_timeline(rows)
    assert f"Rows: {len(rows)} found" in result.stderr
    folder = nodes[1].data / "archive"
    own = query(folder, "--client", "roamer", "--archive", "flow")
    assert printed_timeline(command(folder, "trace", "client", "roamer").stdout) == expected_timeline(own)


@pytest.mark.parametrize("limit", [3, 10000])
def test_a_summary_counts_every_row_once_in_a_few_lines(nodes, limit):
    rows = query(nodes[0], "--client", "roamer", "--archive", "flow")
    api, search, lines = nodes[2].api.role("viewer"), {"client": "roamer", "summary": True, "limit": limit}, []
    while search.get("cursor", True):
        page = api.post("archive/query", search)
        lines += page["data"]
        search["cursor"] = page["meta"].get("cursor")
        # Each page shows five rows of a run, and counts its two kinds. A small page is one millisecond.
        breaks = sum(line.get("id") == "" for line in page["data"])
        assert len(page["data"]) - breaks <= 7 * (breaks + 1)
    assert limit == 3 or len(lines) < len(rows) / 10
    assert not any(line.get("payload") for line in lines)

    def between_client_events(items):
        counts = [collections.Counter()]
        for item in items:
            if item.get("id") == "":
                counts.append(collections.Counter())
            counts[-1][item["event"], item["reason"]] += item.get("count", 1)
        return counts

    assert between_client_events(lines) == between_client_events(rows)


def test_answers_that_have_an_event_once_per_archive_say_so(nodes):
    api, search = nodes[0].api, {"events": ["client.connected"]}
    found, counted = api.post("archive/query", search), api.post("archive/stats", search)
    assert (len(found["data"]), counted["data"][0]["messages"]) == (12, 12)
    assert found["meta"]["warnings"] == [
        "an event that several archives record is listed once per archive (flow, second)"
    ]
    assert "counted once per archive (flow, second)" in counted["meta"]["warnings"][0]
    for path, more in (("query", {"distinct": True}), ("query", {"archive": "flow"}), ("stats", {"archive": "flow"})):
        assert api.post(f"archive/{path}", search | more)["meta"]["warnings"] == []
    folder = nodes[0].data / "archive"
    assert "counted once per archive" in command(folder, "archive", "stats").stderr
    nodes[0].ctl("archive", "rotate")
    tried = run_sluice("rules", "try", 'SELECT qos FROM "#"', "--from", str(folder))
    assert "evaluated once per archive" in tried.stderr
    for wrong in (
        {"distinct": True, "follow": True},
        {"distinct": True, "select": "qos"},
        {"summary": True, "order": "newest"},
    ):
        assert api.error("POST", "archive/query", wrong)[0] == 400


# Reasons


@pytest.fixture(scope="module")
def node():
    config = {"mqtt": {"max_packet_size": "4KB", "max_topic_alias": 3, "max_awaiting_rel": 2, "max_topic_levels": 4}}
    with brokers() as start:
        yield serve(start, config=config, rules=archives(flow={"batch": {"max_wait": "5ms"}}), websocket=True)


def ending(node, name: str, event="client.disconnected") -> tuple[str, str | None]:
    """The reason and its detail."""
    (row,) = wait_for(lambda: node.api.role("viewer").get(f"clients/{name}/timeline", event=event)["data"])
    return row["reason"], json.loads(row["detail"] or "{}").get("reason_detail")


def unreleased(client):
    return b"".join(client.publish_packet("t", b"", 2, identifier=number) for number in (1, 2, 3))


FAULTS = {
    "oversized": (
        (4, 5),
        lambda c: packet(3, 0, bytes(9000)),
        "frame_too_large",
        "size of 9003 bytes exceeds the maximum of 4096",
    ),
    "malformed": ((4, 5), lambda c: packet(PINGREQ, 0, b"x"), "malformed_packet", "has a body"),
    "second CONNECT": ((4, 5), lambda c: c.connect_packet(), "protocol_error", "second CONNECT"),
    "deep topic": ((4, 5), lambda c: c.publish_packet("a/b/c/d/e"), "topic_name_invalid", "over 4 levels"),
    "alias": (
        (5,),
        lambda c: c.publish_packet("t", properties={TOPIC_ALIAS: 4}),
        "topic_alias_invalid",
        "4 exceeds the maximum of 3",
    ),
    "receive maximum": ((5,), unreleased, "receive_maximum_exceeded", "More than 2"),
    "own complaint": (
        (5,),
        lambda c: packet(DISCONNECT, 0, b"\x95"),
        "packet_too_large",
        "The client gave this reason",
    ),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_disconnection_names_the_client_s_fault(node, fault):
    versions, data, reason, detail = FAULTS[fault]
    for version in versions:
        for connect, port in ((Client, node.port), (WebSocketClient, node.ws_port)):
            with connect(port, unique(), version=version) as client:
                client.send(data(client))
                found = ending(node, client.client_id)
            assert found[0] == reason and detail in found[1], (version, connect, found)


def test_a_websocket_s_faults_are_named(node):
    header = bytes([0x80 | BINARY, 0xFF]) + (2_000_000).to_bytes(8)
    for data, expected in (
        (header, ("frame_too_large", "The WebSocket frame size of 2000000 bytes exceeds the maximum of 1048576.")),
        (frame(TEXT, b"hello"), ("protocol_error", "A WebSocket frame has text; MQTT needs binary frames.")),
    ):
        with WebSocketClient(node.ws_port) as client:
            client.send_raw(data)
            assert ending(node, client.client_id) == expected


@pytest.mark.parametrize("version", [4, 5])
def test_an_oversized_or_invalid_connect_is_in_its_client_s_timeline(node, version):
    for connect, port in ((Client, node.port), (WebSocketClient, node.ws_port)):
        with connect(port, unique(), version=version, connect=False) as client:
            data = client.connect_packet(will=Will("t", bytes(5000)))
            client.send(data)
            detail = f"The packet size of {len(data)} bytes exceeds the maximum of 4096."
            assert ending(node, client.client_id, "client.connack") == ("packet_too_large", detail)
    assert detail in command(node, "trace", "client", client.client_id).stdout
    with Client(node.port, unique(), version=version, connect=False) as client:
        client.send(client.connect_packet(will=Will("invalid/#", b"")))
        assert "Invalid will topic" in ending(node, client.client_id, "client.connack")[1]


def test_a_message_above_a_subscriber_s_limit_is_dropped_as_too_large(node):
    with Client(node.port, unique(), version=5, properties={MAXIMUM_PACKET_SIZE: 100}) as small:
        small.subscribe("pictures", qos=1)
        node.api.publish("pictures", "x" * 200, qos=1)
        assert ending(node, small.client_id, "delivery.dropped")[0] == "too_large"
        small.disconnect()
    assert ending(node, small.client_id) == ("normal", None)


def test_a_crash_ends_the_connection_of_a_clean_session(sluice):
    node = serve(sluice, rules=archives(flow={"batch": {"max_wait": "5ms"}}))
    with Client(node.port, "meter"):
        ending(node, "meter", "client.connected")
        node.kill()
    node.start()
    assert ending(node, "meter") == ("node_down", None)
