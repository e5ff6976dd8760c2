"""Archived rows keep the format of their time when a topic's declaration or schema is edited."""

import json
from pathlib import Path
from typing import Any

import pytest

from support import archive
from support.broker import run_sluice
from support.typed import field, publish
from support.waiting import wait_for


def declared(temp: str) -> str:
    source = f'syntax = "proto3"; message Reading {{ {temp}; }}'
    return json.dumps(
        {
            "version": 1,
            "schema_registry": {"schemas": {"oven": {"type": "protobuf", "source": source}}},
            "payloads": {"ovens": {"topics": "plant/+", "schema": "oven"}},
        }
    )


def test_each_row_is_read_in_the_format_of_its_time(sluice: Any) -> None:
    node = sluice(rules=archive.archives(flow={"trigger": "plant/#"}))

    def search(*options: str) -> Any:
        return archive.command(node, "archive", "query", "--event", "message.publish", *options, check=False)

    def send(payload: bytes, expected: list[int]) -> None:
        publish(node, "plant/oven", payload)
        wait_for(lambda: len(archive.parse(search().stdout)) == len(expected), what="the archived row")
        assert [row["t"] for row in archive.parse(search("--select", "payload.temp AS t").stdout)] == expected

    def edit(temp: str) -> str:
        return node.reload_rules("formats.yaml", declared(temp))

    send(b'{"temp": 80}', [80])
    assert "warning" not in edit("int32 temp = 1")
    send(field(1, 90), [80, 90])
    assert "has no field `tmep`" in search("--where", "payload.tmep > 80").stderr
    assert "was `int32 temp`, and is `sint32 temp`" in edit("sint32 temp = 1")
    send(field(1, 200), [80, 90, 100])

    with node.stopped():
        node.write_rules("formats.yaml", declared("sint32 temp = 2"))
    node.wait_for_output("has moved from number 1 to 2")
    send(field(2, 220), [80, 90, 100, 110])
    assert "format that payload:ovens had at their time" in search("--where", "payload.temp = 90").stderr


def rules(**statements: str) -> str:
    entries = {name: {"sql": sql, "actions": [{"republish": {"topic": "out"}}]} for name, sql in statements.items()}
    return json.dumps({"version": 1, "rules": entries})


def edited(sluice: Any) -> Any:
    """A node that has archived 90 as an int32, and then 100 as a sint32."""
    statements = rules(
        temp='SELECT payload.temp AS t FROM "plant/+"',
        previous='SELECT lag(payload.temp) AS t FROM "plant/+"',
        seen='SELECT topic FROM "plant/+"',
    )
    files = {"formats.yaml": declared("int32 temp = 1"), "rules.yaml": statements}
    node = sluice(rules=archive.archives(flow={"trigger": "plant/#"}) | files)
    publish(node, "plant/oven", field(1, 90))
    wait_for(lambda: len(archive.published(archive.query(node))) == 1, what="the first row")
    node.write_rules("formats.yaml", declared("sint32 temp = 1"))
    node.ctl("rules", "reload")
    publish(node, "plant/oven", field(1, 200))
    wait_for(lambda: len(archive.published(archive.query(node))) == 2, what="the second row")
    return node


def test_a_replay_skips_the_rows_that_its_target_would_misread(sluice: Any) -> None:
    node = edited(sluice)

    def replay(*target: str) -> tuple[int, int, int, bool]:
        options = ["--since", "1h", "--topic", "plant/+", "--json"]
        result = archive.command(node, "archive", "replay", *options, *target, check=False)
        job = json.loads(result.stdout)
        return result.returncode, job["replayed"], job["skipped"], "payload:ovens had until 20" in str(job["notes"])

    assert replay("--to-rule", "temp", "--dry-run") == (1, 1, 1, True)
    assert replay("--to-rule", "temp") == (1, 1, 1, True)
    assert replay("--to-rule", "previous") == (1, 1, 1, True)
    assert replay("--to-rule", "seen") == (0, 2, 0, False)
    assert replay("--to-topic", "copy") == (0, 2, 0, False)


def test_commands_without_a_node_use_its_record(sluice: Any, tmp_path: Path) -> None:
    node = edited(sluice)
    archive.finished_rows(node)
    folder, given = archive.folder(node), tmp_path / "given.yaml"
    select = ["--rules", str(given), "--event", "message.publish", "--select", "payload.temp AS t"]
    attempt = ["rules", "try", 'SELECT payload.temp FROM "plant/+"', "--rules", str(given)]

    for kind, end in [("int32", "now"), ("sint32", "20")]:
        given.write_text(declared(f"{kind} temp = 1"))
        assert [row["t"] for row in archive.query(folder, *select)] == [90, 100]
        for command in [attempt, [*attempt, "--json"], ["rules", "upgrade", str(given)]]:
            result = run_sluice(*command, "--from", str(folder), check=False)
            assert f"incompatible format for payload:ovens until {end}" in result.stderr

    (node.data / "payload-formats").write_text("damaged")
    assert "the checksum is wrong" in archive.command(folder, "archive", "query", *select).stderr


@pytest.mark.parametrize("version", ["1", "2"])
def test_clearing_a_declared_json_topic_is_not_a_reading(tmp_path: Path, version: str) -> None:
    given, lines = tmp_path / "given.yaml", tmp_path / "lines.jsonl"
    given.write_text(json.dumps({"version": 1, "payloads": {"ovens": {"topics": "plant/+", "format": "json"}}}))

    def outcome(fields: str, topic: str, retain: bool) -> tuple[int, int]:
        lines.write_text(json.dumps({"topic": topic, "payload": "", "flags": {"retain": retain}}) + "\n")
        options = ["--rules", str(given), "--rule-version", version, "--from", str(lines), "--json"]
        result = run_sluice("rules", "try", f'SELECT {fields} FROM "+/oven"', *options, check=False)
        summary = json.loads(result.stderr)
        return summary["rows"], summary["failed"]

    assert outcome("payload.temp", "plant/oven", True) == (0, 0)
    assert outcome("payload", "plant/oven", True) == (1, 0)
    assert outcome("payload.temp", "plant/oven", False) == (0, 1)
    assert outcome("payload.temp", "other/oven", True) == (0, 1)
