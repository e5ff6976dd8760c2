"""Rows are the same whichever way they take into a file, and a file is written once."""

import random
import subprocess

import duckdb

from support.archive import (
    BINARY,
    GBK,
    archives,
    command,
    finished_files,
    finished_rows,
    folder,
    parse,
    payload,
    published,
    query,
    wait_until_written,
)
from support.broker import to_yaml
from support.rule_texts import sink_lines
from support.waiting import wait_for

PAYLOADS = [b"", b'{"a": "\\"}', "温度\n\0".encode(), BINARY, GBK, b"x" * 254, b"x" * 255, b"\1" * 1_100_000]


def test_an_entry_that_needs_no_sql_has_the_rows_of_one_that_does(sluice, client):
    # An event among its triggers makes an entry evaluate its SQL for each message.
    rules = archives(flow={"trigger": "t/#"}, evaluated={"trigger": ["t/#", "$events/client_connected"]})
    broker = sluice({"mqtt": {"max_packet_size": "2MB"}}, rules)
    client(broker, "sub").subscribe("t/heard", qos=0)
    named, anonymous = client(broker, '名"字', version=5, username="ann\\"), client(broker, "x" * 300)
    for number, data in enumerate(PAYLOADS):
        named.publish('t/温"度', data, qos=1 + number % 2, retain=number == 2)
        anonymous.publish("t/" + "y" * 300, data, qos=number % 3)
    named.publish("t/heard", "heard", qos=1)
    named.publish("t/expiring", "with properties", qos=1, properties={0x02: 60})
    named.publish("other", "not archived", qos=1)
    anonymous.ping()
    wait_until_written(broker)

    def messages(name):
        found = [row for row in finished_rows(broker, name) if row["id"]]
        return sorted(found, key=lambda row: (row["id"], row["event"]))

    rows = messages("flow")
    assert rows == messages("evaluated")
    assert len(rows) == 4 * len(PAYLOADS) + 3
    assert [payload(row) for row in published(rows) if row["username"]][: len(PAYLOADS)] == PAYLOADS
    assert not finished_files(folder(broker) / "@trace")


def test_a_busy_file_is_finished_in_place_and_counted_from_its_index(sluice, client):
    broker = sluice(rules=archives(flow={"batch": {"max_messages": 1000, "max_wait": "1s"}}))
    chance = random.Random(1)
    client(broker, "gateway").publish_all("t/1", [chance.randbytes(60).hex().encode() for _ in range(3000)], qos=1)
    rows = wait_for(lambda: len(found := query(broker)) == 6001 and found)
    written = {file.name[1:-5]: file.read_bytes() for file in folder(broker).glob("date=*/*/.*.open")}
    assert finished_rows(broker) == [{key: row[key] for key in row if key != "node"} for row in rows]
    # The full hour may have finished a file, and left the next one few rows.
    for file in finished_files(folder(broker)):
        before = written.get(file.name.split(".")[0], b"")
        assert file.read_bytes().startswith(before) or len(subprocess.check_output(["zstdcat", file])) < 100_000
    result = command(broker, "archive", "stats", "--by", "topic")
    assert " 0 read" in result.stderr
    table = f"read_json('{folder(broker)}/*/*/*.jsonl.zst') WHERE event = 'message.publish'"
    counted = duckdb.sql(f"SELECT topic, count(*), sum(strlen(payload)) FROM {table} GROUP BY topic").fetchall()
    assert [(row["topic"], row["messages"], row["bytes"]) for row in parse(result.stdout)] == counted


def test_queued_rows_of_a_removed_archive_reach_another_action_as_lines(sluice, client):
    out = {"version": 1, "rules": {"r": {"sql": 'SELECT * FROM "other"', "actions": ["file:out"]}}}
    out["actions"] = {"file": {"out": {"path": "out.jsonl"}}}
    broker = sluice(rules={**archives(flow={"events": False}), "out.yaml": to_yaml(out)})
    [sink] = [sink["id"] for sink in broker.ask("sinks list") if sink["id"].startswith("archive:")]
    broker.ctl("actions", "pause", sink)
    client(broker, "device").publish("t/1", BINARY, qos=1)
    broker.kill()
    broker.write_rules("archive.yaml", "version: 1\n")
    broker.start()
    wait_for(lambda: "action_removed" in broker.ctl("dlq", "list").stdout)
    broker.ctl("dlq", "replay", "--to", "file:out")
    [row] = wait_for(lambda: sink_lines(broker.folder, "out"))
    assert (row["clientid"], row["topic"], payload(row)) == ("device", "t/1", BINARY)
