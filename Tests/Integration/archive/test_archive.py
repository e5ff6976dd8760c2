"""The archive's rows, layout and retention, and what survives kill -9, a reload and a full disk."""

import collections
import datetime
import json
import random
import re
import shutil
import subprocess

import duckdb
import pytest

from support.access import BUILT_IN, acl
from support.archive import (
    BINARY,
    COLUMNS,
    GBK,
    PUBLISHED,
    archives,
    check_integrity,
    command,
    finished_files,
    finished_rows,
    folder,
    parse,
    payload,
    published,
    query,
    read_files,
)
from support.broker import binary, run_sluice
from support.disk import fill, lasting_disk
from support.killing import Publisher
from support.mqtt import CONNACK
from support.rule_texts import sink_lines
from support.sizes import size
from support.waiting import HANG_TIMEOUT, wait_for

PAYLOADS = [b'{"temp": 41}', b"", b"null", "温度\u2028\"\\\n\0".encode(), BINARY, GBK, b"\xed\xa0\x80", b"x" * 200_000]


def test_rows_have_one_schema_that_other_programs_read(sluice, client):
    broker = sluice(rules=archives(flow={"deliveries": ["t/#"]}))
    subscriber, publisher = client(broker, "sub"), client(broker, "pub", version=5, username="ann")
    subscriber.subscribe("t/#", qos=1)
    publisher.publish_all("t/1", PAYLOADS, qos=1)
    subscriber.receive(len(PAYLOADS))
    subscriber.unsubscribe("t/#")
    properties = {0x03: "text/plain", 0x08: "answers", 0x26: [("k", "1"), ("k", "2")]}
    publisher.publish("nobody", "last", qos=2, retain=True, properties=properties)
    publisher.publish("nobody/else", "dropped", qos=1)
    publisher.disconnect()
    wait_for(lambda: query(broker, "--event", "client.disconnected"))
    rows = finished_rows(broker)

    assert all({key: type(value) for key, value in row.items()} == COLUMNS for row in rows)
    assert {row["event"] for row in rows} == {
        *("client.connected", "client.disconnected", "session.subscribed", "session.unsubscribed"),
        *("message.publish", "message.delivered", "message.acked", "message.dropped"),
    }
    *messages, last, _ = published(rows)
    assert [payload(row) for row in messages] == PAYLOADS
    assert [row["payload_encoding"] for row in messages] == ["utf8"] * 4 + ["base64"] * 3 + ["utf8"]
    assert [last[key] for key in ("clientid", "username", "peerhost", "qos", "retain")] == [
        "pub", "ann", "127.0.0.1", 2, True,
    ]  # fmt: skip
    recorded = json.loads(last["detail"])["pub_props"]
    assert (recorded["Content-Type"], recorded["Response-Topic"]) == ("text/plain", "answers")
    assert recorded["User-Property-Pairs"] == [{"key": "k", "value": "1"}, {"key": "k", "value": "2"}]
    for event in ("message.delivered", "message.acked"):
        deliveries = [(row["id"], row["clientid"], row["payload"]) for row in rows if row["event"] == event]
        assert deliveries == [(row["id"], "sub", "") for row in messages]
    connections = [(row["id"], row["topic"], row["qos"]) for row in rows if row["event"] == "client.connected"]
    assert connections == [("", "", -1)] * 2

    files = finished_files(folder(broker))
    for file in files:
        layout = r"date=\d{4}-\d\d-\d\d/node=sluice%40127\.0\.0\.1/\d{8}T\d{6}Z-\d{6}\.jsonl\.zst"
        assert re.fullmatch(layout, str(file.relative_to(folder(broker))))
    plain = subprocess.check_output(["zstdcat", *files])
    assert parse(subprocess.check_output(["jq", "-c", "."], input=plain).decode()) == rows
    table = f"read_json('{folder(broker)}/*/*/*.jsonl.zst')"
    found = duckdb.sql(f"SELECT event, payload, node, date FROM {table}").fetchall()
    assert [entry[:3] for entry in found] == [(row["event"], row["payload"], "sluice@127.0.0.1") for row in rows]
    assert found[0][3] == datetime.datetime.fromtimestamp(rows[0]["timestamp"] / 1000, datetime.UTC).date()
    listed = json.loads(command(broker, "archive", "ls", "--json").stdout)
    assert sum(file["rows"] for file in listed) == len(rows)
    assert "No file was open." in broker.ctl("archive", "rotate").stdout
    assert finished_files(folder(broker)) == files


def test_refusals_and_denials_are_recorded_without_passwords(sluice, client):
    access = acl("", {"permission": "allow", "topics": ["open/#"]})
    broker = sluice({"authentication": [BUILT_IN], **access}, archives(flow={}))
    broker.ctl("users", "add", "ann", "right-s3cret")
    refused = client(broker, "refused", version=5, connect=False)
    refused.send(refused.connect_packet(username="ann", password="wrong-s3cret"))
    assert refused.expect_other(CONNACK)[1][1] == 0x86
    accepted = client(broker, "accepted", version=5, username="ann", password="right-s3cret")
    accepted.publish("open/1", "allowed", qos=1)
    assert accepted.publish("closed/1", "denied", qos=1) == 0x87
    wait_for(lambda: query(broker, "--event", "client.check_authz_complete"))
    rows = finished_rows(broker)
    [refusal] = [row for row in rows if row["event"] == "client.connack"]
    [denial] = [row for row in rows if row["event"] == "client.check_authz_complete"]
    assert (refusal["clientid"], refusal["username"]) == ("refused", "ann")
    assert "password" in refusal["reason"]
    assert "user ann" in run_sluice("trace", "client", "refused", "-c", str(broker.config)).stdout
    assert (denial["clientid"], denial["topic"]) == ("accepted", "closed/1")
    assert denial["reason"]
    assert [row["payload"] for row in published(rows)] == ["allowed"]
    assert "s3cret" not in json.dumps(rows)


def test_each_archive_has_its_own_trigger_and_options(sluice, client):
    rules = archives(
        flow={"trigger": "a/#"},
        quiet={"trigger": "b/#", "events": False, "consume": True},
        sampled={"trigger": "b/#", "events": False, "sample": 0.5},
    )
    broker = sluice(rules=rules)
    subscriber, publisher = client(broker), client(broker, version=5)
    subscriber.subscribe("a/heard", qos=1)
    publisher.publish("a/heard", qos=1)
    assert publisher.publish("a/unheard", qos=1) == 0x10
    assert publisher.publish("b/consumed", qos=1) == 0
    publisher.publish_all("b/many", [b""] * 199, qos=1)
    flow = finished_rows(broker)
    assert [row["topic"] for row in published(flow)] == ["a/heard", "a/unheard"]
    assert [row["topic"] for row in flow if row["event"].startswith("message.")].count("a/heard") == 1
    assert [row["event"] for row in query(broker, "--archive", "quiet")] == ["message.publish"] * 200
    sampled = query(broker, "--archive", "sampled")
    assert 40 < len(sampled) < 160
    assert len(query(broker)) == len(flow) + 200 + len(sampled)


def test_an_entry_with_a_path_is_recoverable_and_takes_rule_options(sluice, client):
    broker = sluice(rules=archives(plain={"trigger": "t/#", "path": "plain.jsonl", "consume": True}))
    publisher = client(broker, version=5)
    assert [publisher.publish("t/1", data, qos=1) for data in (b"text", BINARY, GBK)] == [0, 0, 0]
    rows = wait_for(lambda: len(found := sink_lines(broker.folder, "plain")) == 3 and found)
    assert [payload({"payload_encoding": "utf8", **row}) for row in rows] == [b"text", BINARY, GBK]
    assert not folder(broker, "plain").exists()


def test_retention_by_bytes_deletes_the_oldest_files(sluice, client):
    broker = sluice(rules=archives(flow={"events": False, "retention": {"max_bytes": "40KB"}}))
    publisher, chance = client(broker), random.Random(1)
    for number in range(6):
        publisher.publish(f"t/{number}", chance.randbytes(15_000), qos=1)
        broker.ctl("archive", "rotate")
    assert [row["topic"] for row in query(broker)] == ["t/4", "t/5"]


def test_retention_by_age_needs_no_new_rows(sluice, client):
    broker = sluice(rules=archives(flow={"retention": {"max_age": "1s"}}, lasting={"retention": {"max_age": "1d"}}))
    client(broker).publish("t", "old", qos=1)
    broker.ctl("archive", "rotate")
    wait_for(lambda: not list(folder(broker).glob("date=*")), what="an empty archive")
    assert len(query(broker, *PUBLISHED)) == 1


def start_publishers(broker, *levels: int) -> list[Publisher]:
    publishers = [Publisher(broker, f"p{qos}", f"t/{qos}", qos, size=200) for qos in levels]
    for publisher in publishers:
        publisher.start()
    return publishers


def wait_for_acknowledgements(publishers: list[Publisher], count: int) -> None:
    goals = [len(publisher.acknowledged) + count for publisher in publishers]
    wait_for(lambda: all(len(p.acknowledged) >= goal for p, goal in zip(publishers, goals, strict=True)))


def kill_and_restart(broker, publisher: Publisher) -> set[int]:
    """Returns the messages that may get a second row: the unacknowledged ones, if the kill cut a WAL write short."""
    broker.kill()
    check_integrity(finished_files(folder(broker)))
    unacknowledged = {number for number, has_pubrec in publisher.pending.copy().values() if not has_pubrec}
    return unacknowledged if "tornTail" in broker.start().output else set()


def check_exactly_once(broker, publisher: Publisher, rows: list[dict], torn=()) -> None:
    own = [row for row in published(rows) if row["topic"] == publisher.topic]
    counts = collections.Counter(int(row["payload"][:12]) for row in own)
    assert sorted(set(publisher.acknowledged) - set(counts)) == [], broker.output
    assert len({row["id"] for row in own}) == len(own)
    # A QoS 1 message that its publisher sends again is a new message, with a new id.
    if publisher.qos == 2:
        assert [number for number, count in counts.items() if count > 1 and number not in torn] == []


def test_acknowledged_messages_are_archived_exactly_once_after_kills(sluice):
    broker = sluice(rules=archives(flow={"rotate": {"size": "16KB"}}))
    publishers, chance = start_publishers(broker, 1, 2), random.Random(2)
    torn = set()
    try:
        for _ in range(size(6, 100)):
            wait_for_acknowledgements(publishers, chance.randrange(20, 200))
            torn |= kill_and_restart(broker, publishers[1])
        for publisher in publishers:
            publisher.finish()
    finally:
        for publisher in publishers:
            publisher.end()
    rows = finished_rows(broker)
    for publisher in publishers:
        check_exactly_once(broker, publisher, rows, torn)
    assert list(folder(broker).glob("date=*/node=*/.2*")) == []
    assert len(query(broker)) == len(rows)


def test_a_reload_that_changes_the_archive_loses_and_repeats_nothing(sluice):
    broker = sluice(rules=archives(flow={}))
    [publisher] = start_publishers(broker, 2)
    changes = [{"rotate": {"size": "16KB"}}, {"events": False}, {"trigger": "t/#", "retention": {"max_age": "1d"}}, {}]
    try:
        for change in changes:
            wait_for_acknowledgements([publisher], 100)
            broker.write_rules("archive.yaml", archives(flow=change)["archive.yaml"])
            broker.ask("rules reload")
        torn = kill_and_restart(broker, publisher)
        publisher.finish()
    finally:
        publisher.end()
    check_exactly_once(broker, publisher, finished_rows(broker), torn)


@pytest.mark.parametrize("is_full", [False, True], ids=["below_min_free", "full"])
def test_a_disk_without_room_loses_the_oldest_files_and_tears_nothing(sluice, client, tmp_path, is_full):
    with lasting_disk(tmp_path) as (wrapper, filler):
        # More than the reserve of 8 MB that the store releases when the disk is full.
        rules = archives(flow={"events": False, "retention": {"min_free": "9MB"}})
        broker = sluice({"node": {"data_dir": str(tmp_path / "data"), "shards": 1}}, rules, wrapper=wrapper)
        data = filler.parent / "data"

        def ctl(*arguments):
            words = [*wrapper, binary(), "ctl", "--config", broker.config]
            return subprocess.check_output([*words, *arguments], env=broker.environment, timeout=HANG_TIMEOUT).decode()

        publisher, chance = client(broker, version=5), random.Random(3)
        for number in range(5):
            publisher.publish(f"t/{number}", chance.randbytes(400_000), qos=1)
            ctl("archive", "rotate")
        files = finished_files(data / "archive/flow")
        if is_full:
            fill(filler)
        else:
            free = shutil.disk_usage(data).free
            filler.write_bytes(bytes(free - (9 << 20) + 500_000))
        publisher.publish("t/5", chance.randbytes(1000))
        publisher.ping()
        if not is_full:
            ctl("archive", "rotate")
        wait_for(lambda: "archive_disk_low:flow" in ctl("alarms", "activated"), what=lambda: broker.output)
        assert not files[0].exists()
        assert is_full or files[-1].exists()
        filler.unlink()
        wait_for(lambda: publisher.publish("t/6", "after", qos=1) < 0x80)
        ctl("archive", "rotate")
        topics = [row["topic"] for row in read_files(finished_files(data / "archive/flow"))]
        surviving = [f"t/{number}" for number, file in enumerate(files) if file.exists()]
        assert surviving == [f"t/{number}" for number in range(5 - len(surviving), 5)]
        # A full disk may refuse the message at QoS 0.
        assert topics == [*surviving, "t/5", "t/6"] or is_full and topics == [*surviving, "t/6"]
        broker.terminate()


def test_rules_try_reads_a_folder_or_several_files(sluice, client):
    broker = sluice(rules=archives(flow={}))
    publisher = client(broker)
    for number in range(3):
        broker.ctl("archive", "rotate")
        publisher.publish("t/1", json.dumps({"n": number}), qos=1)
    publisher.publish("binary", BINARY, qos=1)
    assert len(query(broker, *PUBLISHED)) == 4

    def tried(sql, *paths):
        return parse(run_sluice("rules", "try", sql, *(f"--from={path}" for path in paths)).stdout)

    sql = 'SELECT payload.n AS n FROM "t/#"'
    assert tried(sql, folder(broker)) == [{"n": 0}, {"n": 1}, {"n": 2}]
    assert tried(sql, *finished_files(folder(broker)))[:2] == [{"n": 0}, {"n": 1}]
    assert tried('SELECT bin2hexstr(payload) AS h FROM "binary"', folder(broker)) == [{"h": BINARY.hex().upper()}]
    connections = tried('SELECT clientid FROM "$events/client_connected"', folder(broker))
    assert connections == [{"clientid": publisher.client_id}]
