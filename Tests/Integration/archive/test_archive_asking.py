"""Texts and times as people type them, statistics, redaction, and a replay's effect on subscribers."""

import collections
import datetime
import itertools
import json
import zoneinfo

import pytest

from support.api import brokers, serve
from support.archive import BINARY, COLUMNS, PUBLISHED, archives, background, command, folder, parse, payload, query
from support.broker import run_sluice
from support.cluster import cores
from support.live_files import stored_bytes
from support.mqtt import Client
from support.waiting import HANG_TIMEOUT, wait_for

NAME = {"name": "张三/😀"}
PAYLOADS = [
    json.dumps(NAME, ensure_ascii=False),
    json.dumps(NAME),
    r'{"name": "\u5F20\u4E09\/\uD83D\uDE00"}',
    json.dumps({"nested": json.dumps(NAME)}),
    json.dumps({"name": "李四"}),
    BINARY,
]
SHORT_QUEUES = {"mqtt": {"max_mqueue_len": 20, "max_inflight": 2}}


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        node = serve(start, rules=archives(flow={}))
        for number, data in enumerate(PAYLOADS):
            with Client(node.port, f"设备-{number % 2}") as device:
                device.publish(f't/"{number % 3}"', data, qos=1)
                device.disconnect()
            # The rows of different shards have no order among each other.
            wait_for(lambda count=number + 1: len(query(node, "--event", "client.disconnected")) == count)
        yield node


def run(node, *words, zone="UTC", check=True):
    return run_sluice(
        "archive", *words, "--config", str(node.config), check=check, env={**node.environment, "TZ": zone}
    )


def test_a_text_is_found_however_json_escapes_it(node):
    assert [row["payload"] for row in query(node, "--text", NAME["name"])] == PAYLOADS[:4]


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("2026-01-02 09:00", "2026-01-02T09:00:00.000+08:00"),
        ("2026/1/2", "2026-01-02T00:00:00.000+08:00"),
        ("2026年1月2日 9：05", "2026-01-02T09:05:00.000+08:00"),
        ("2026-01-02T09:00:01.5", "2026-01-02T09:00:01.500+08:00"),
        ("2026-01-02 09:00 -05:30", "2026-01-02T22:30:00.000+08:00"),
        ("1767315600123", "2026-01-02T09:00:00.123+08:00"),
        ("2026-01-02", "2026-01-02T08:00:00.000+08:00"),
        ("2026-01-02T09:00:00Z", "2026-01-02T17:00:00.000+08:00"),
    ],
)
def test_a_typed_time_is_local_and_a_released_form_keeps_its_meaning(node, typed, meant):
    for result in (
        run(node, "query", "--since", typed, zone="CST-8"),
        run(node, "query", "--since", typed, "--timezone", "Asia/Shanghai"),
    ):
        assert f"Period: from {meant} to the present." in result.stderr
    meta = node.api.post("archive/query", {"since": typed, "timezone": "+08:00"})["meta"]
    assert meta["since"] == round(datetime.datetime.fromisoformat(meant).timestamp() * 1000)


def test_the_time_zone_applies_to_tables(node):
    [row] = query(node, "--limit", "1")
    shown = datetime.datetime.fromtimestamp(row["timestamp"] // 1000, zoneinfo.ZoneInfo("America/New_York"))
    assert (
        f"{shown:%Y-%m-%dT%H:%M:%S}" in run(node, "query", "--format", "table", "--timezone", "America/New_York").stdout
    )


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (("--since", "2026/02/29"), 2, "not a valid date"),
        (("--since", "2026-03-29 02:30", "--timezone", "Europe/Berlin"), 2, "daylight saving time"),
        (("--since", "1h", "--until", "2h"), 2, "swap them"),
        (("--since", "2026/01/02", "--until", "2026/01/02"), 2, "the next day"),
        (("--timezone", "Mars/Olympus"), 2, "no time zone"),
        (("--archive", "flwo"), 4, 'did you mean "flow"'),
    ],
)
def test_an_impossible_query_is_an_error(node, words, code, message):
    for action in ("query", "stats"):
        result = run(node, action, *words, check=False)
        assert (result.returncode, message in result.stderr) == (code, True), result.stderr


@pytest.mark.parametrize(
    ("by", "column"), [("topic", "topic"), ("client", "clientid"), ("event", "event"), ("reason", "reason")]
)
def test_statistics_agree_with_the_query(node, by, column):
    expected = collections.defaultdict(lambda: [0, 0])
    for row in query(node, *(PUBLISHED if by in ("topic", "client") else ())):
        if row[column]:
            expected[row["timestamp"] // 1000 * 1000, row[column]][0] += 1
            expected[row["timestamp"] // 1000 * 1000, row[column]][1] += len(payload(row))
    groups = parse(run(node, "stats", "--by", by, "--every", "1s").stdout)
    assert {(group["timestamp"], group[by]): [group["messages"], group["bytes"]] for group in groups} == expected
    assert node.api.role("viewer").post("archive/stats", {"by": by, "every": "1s"})["data"] == groups
    assert parse(command(folder(node), "archive", "stats", "--by", by, "--every", "1s").stdout) == groups


def test_statistics_take_the_filters_and_local_days(node):
    [group] = parse(
        run(node, "stats", "--every", "1d", "--timezone", "+08:00", "--client", "设备-0", "--text", "张").stdout
    )
    assert (group["messages"], group["timestamp"] % 86_400_000) == (2, 16 * 3_600_000)
    for body in ({"every": "0s"}, {"by": "colour"}, {"select": "topic"}, {"clientid": "a"}):
        assert node.api.error("POST", "archive/stats", body)[0] == 400, body
    assert node.api.role("viewer").error("POST", "archive/stats", {"where": "payload.a = 1"})[0] == 403


def test_days_follow_summer_time(tmp_path):
    berlin = zoneinfo.ZoneInfo("Europe/Berlin")
    days = [(3, 28), (3, 29), (3, 30), (10, 25), (10, 26)]
    for number, (day, hour) in enumerate(itertools.product(days, (0, 23))):
        moment = datetime.datetime(2026, *day, hour, 30, tzinfo=berlin).astimezone(datetime.UTC)
        row = {name: kind() for name, kind in COLUMNS.items()}
        row |= {"timestamp": round(moment.timestamp() * 1000), "event": "message.publish"}
        path = tmp_path / f"flow/date={moment:%Y-%m-%d}/node=n/.{moment:%Y%m%dT%H%M%SZ}-{number + 1:06}.open"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(row, separators=(",", ":")) + "\n")
    groups = parse(command(tmp_path, "archive", "stats", "--every", "1d", "--timezone", "Europe/Berlin").stdout)
    assert [(group["timestamp"] / 1000, group["messages"]) for group in groups] == [
        (datetime.datetime(2026, *day, tzinfo=berlin).timestamp(), 2) for day in days
    ]


def test_redacted_parts_reach_no_file_and_a_replay_warns(sluice, client):
    broker = sluice(rules=archives(flow={"redact": {"payload": ["password"], "user_properties": ["token"]}}))
    subscriber = client(broker, version=5)
    subscriber.subscribe("t")
    publisher = client(broker, version=5, properties={0x26: [("token", "s3cret")]})
    publisher.publish("t", '{"a": 1.10, "in": {"password": "s3cret"}}', qos=1)
    publisher.publish("t", "plain", qos=1, properties={0x26: [("Token", "s3cret"), ("k", "v")]})
    publisher.publish("t", '{"b": 2}', qos=1)
    assert b"s3cret" in subscriber.receive(3)[0].payload
    rows = query(broker, *PUBLISHED)
    assert [row["payload"] for row in rows] == ['{"a":1.10,"in":{}}', "plain", '{"b": 2}']
    assert [json.loads(row["detail"] or "{}").get("redacted") for row in rows] == [True, True, None]
    assert json.loads(rows[1]["detail"])["pub_props"]["User-Property"] == {"k": "v"}
    assert b"s3cret" not in stored_bytes(broker.data)
    assert "2 messages were redacted" in command(broker, "archive", "replay", "--to-topic", "t").stdout


def test_redaction_covers_the_columns_that_a_rule_takes_from_the_payload(sluice, client):
    sql = 'SELECT *, payload AS raw, json_decode(payload) AS doc, payload.card AS card, payload.pin AS pin FROM "t"'
    file = {
        "version": 1,
        "actions": {"archive": {"flow": {"redact": ["pin", "card.number"]}}},
        "rule_engine": {"rules": {"copy": {"sql": sql, "actions": ["archive:flow"]}}},
    }
    broker = sluice(rules={"archive.yaml": json.dumps(file)})
    client(broker).publish("t", '{"pin":"s3cret","card":{"number":"s3cret","kind":1}}', qos=1)
    (row,) = wait_for(lambda: query(broker, *PUBLISHED))
    rest = '{"card":{"kind":1}}'
    assert row["payload"] == rest
    assert json.loads(row["detail"]) == {"raw": rest, "doc": json.loads(rest), "card": {"kind": 1}, "redacted": True}


@pytest.mark.parametrize("subscription", ["again", "$share/workers/again"])
def test_a_replay_waits_for_subscribers_on_any_node(cluster, client, subscription):
    first, second = cores(cluster, "n1", "n2", config=SHORT_QUEUES, rules=archives(flow={"trigger": "t"}))
    client(first).publish_all("t", [str(number) for number in range(150)], qos=1)
    readers = [client(second, clean=False), client(second)][: 1 if "share" in subscription else 2]
    for reader in readers:
        reader.subscribe(subscription, qos=1)
    with background(first, "archive", "replay", "--to-topic", "again") as (process, lines):
        received = [[int(reader.message().payload) for reader in readers] for _ in range(150)]
        assert process.wait(HANG_TIMEOUT) == 0
    assert (received, lines) == ([[number] * len(readers) for number in range(150)], ["Replayed 150 messages.\n"])


def test_a_replay_reports_what_an_offline_session_drops(sluice, client):
    broker = sluice(SHORT_QUEUES, archives(flow={"trigger": "t"}))
    client(broker).publish_all("t", ["x"] * 50, qos=1)
    offline = client(broker, "offline", clean=False)
    offline.subscribe("again", qos=1)
    offline.disconnect()
    wait_for(lambda: query(broker, "--event", "client.disconnected"))
    for dropped in (30, 50):
        result = command(broker, "archive", "replay", "--to-topic", "again", *("--topic", "t"), check=False)
        assert (result.returncode, f"the queue of offline was full and dropped {dropped} " in result.stdout) == (
            1,
            True,
        )


def test_redaction_covers_a_selected_reason_and_selected_user_properties(sluice, client):
    sql = """SELECT *, payload AS result, json_decode(payload) AS doc, pub_props.'User-Property' AS props FROM "t" """
    file = {
        "version": 1,
        "actions": {"archive": {"flow": {"redact": {"payload": ["pin"], "user_properties": ["token"]}}}},
        "rule_engine": {"rules": {"copy": {"sql": sql, "actions": ["archive:flow"]}}},
    }
    broker = sluice(rules={"archive.yaml": json.dumps(file)})
    properties = {0x26: [("token", "s3cret"), ("site", "north"), ("url", "/?pin=s3cret")]}
    client(broker, version=5).publish("t", '{"User-Property":{},"pin":"s3cret","t":1}', qos=1, properties=properties)
    (row,) = wait_for(lambda: query(broker, *PUBLISHED))
    assert "s3cret" not in json.dumps(row)
    assert row["reason"] == '{"User-Property":{},"t":1}'
    assert json.loads(row["detail"])["props"] == {"site": "north", "url": ""}
