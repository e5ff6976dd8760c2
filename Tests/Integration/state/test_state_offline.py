"""What `rules check`, `test`, `try` and `explain` say of stateful rules."""

import json

import pytest

from support.broker import run_sluice
from support.state import rule_text

SELECT = 'SELECT clientid FROM "t"'
MEAN = 'SELECT max(payload.ts) AS ts FROM "t" GROUP BY tumblingwindow(mi, 1) HAVING ts > 1'
REPUBLISH = [{"republish": {"topic": "out"}}]


def said(folder, rule: dict, *arguments: str) -> str:
    (folder / "rules").mkdir()
    (folder / "rules/r.yaml").write_text(rule_text(r=rule))
    result = run_sluice("rules", *arguments, cwd=folder, check=False)
    return result.stdout + result.stderr


@pytest.mark.parametrize(
    "rule, advice",
    [
        ({"sql": SELECT, "silent": {"for": "1m", "key": "clientid"}}, 'write "${clientid}"'),
        ({"sql": MEAN, "window": {"time": "ts"}}, "window.time cannot use an aggregate"),
        ({"sql": MEAN, "window": {"time": "stamp"}}, "did you mean payload.stamp?"),
        ({"sql": MEAN, "silent": {"for": "1m"}}, "republish its rows to a second rule"),
    ],
)
def test_a_mistake_is_reported_with_its_fix(tmp_path, rule, advice):
    assert advice in said(tmp_path, rule, "check", "rules")


def test_a_test_that_ends_too_early_is_told_of_until(tmp_path):
    test = {"input": {"topic": "t", "payload": {"ts": 2}}, "expect": {"published": [{"topic": "out"}]}}
    assert "`until`" in said(tmp_path, {"sql": MEAN, "actions": REPUBLISH, "tests": [test]}, "test", "rules")


def test_explain_shows_both_parts_and_the_bounds(tmp_path):
    text = said(tmp_path, {"sql": MEAN}, "explain", "r")
    for part in ["payload.ts   -- queued", "HAVING ts > 1   -- when the window closes", "up to 64MB"]:
        assert part in text


def test_a_gap_in_the_archive_is_named(tmp_path):
    lines = [{"topic": "t", "clientid": "a", "timestamp": 1767225600000 + 60_000 * minute} for minute in (0, 1, 60)]
    (tmp_path / "a.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    rule = {"sql": SELECT, "silent": {"for": "5m"}}
    text = said(tmp_path, rule, "try", "r", "--rules", "rules", "--from", "a.jsonl")
    assert "would have fired once" in text and "in a gap of the archive" in text


def expect_rows(folder, rule: dict, inputs: list[dict], rows: list[str], payload: str, tables: dict | None = None):
    """Runs the inputs for ten minutes on the virtual clock."""
    test = {"inputs": inputs, "until": "10m", "expect": {"published": [{"payload": row} for row in rows]}}
    actions = [{"republish": {"topic": "out", "payload": payload}}]
    (folder / "r.yaml").write_text(rule_text(tables, r=rule | {"actions": actions, "tests": [test]}))
    result = run_sluice("rules", "test", "r.yaml", cwd=folder, check=False)
    assert "1 passed, 0 failed" in result.stdout, result.stdout + result.stderr


@pytest.mark.parametrize(
    "fields, condition, silent",
    [
        ("", "clientid = 'gateway'", ["spare", "fridge", "oven"]),
        (", is_not_null(payload.id) AS ok", "ok = true", ["spare", "fridge", "oven"]),
        (", lookup('devices', device) AS row", "clientid = 'gateway' AND row.used = true", ["fridge", "oven"]),
        ("", "payload.id != 'spare'", ["fridge", "oven"]),
    ],
)
def test_only_its_key_can_exclude_a_device_that_has_not_spoken(tmp_path, fields, condition, silent):
    devices = [{"id": name, "used": name != "spare"} for name in ("oven", "fridge", "spare")]
    rule = {
        "sql": f'SELECT payload.id AS device{fields} FROM "t" WHERE {condition}',
        "silent": {"key": "${device}", "table": "devices", "for": "5m"},
    }
    inputs = [{"at": "1m", "topic": "t", "clientid": "gateway", "payload": {"id": "oven"}}]
    inputs.append({"at": "2m", "restart": True})
    expect_rows(tmp_path, rule, inputs, silent, "${device}", {"devices": {"key": "id", "rows": devices}})


def test_a_revision_after_its_key_was_forgotten_is_partial(tmp_path):
    sql = 'SELECT count(*) AS n FROM "t" GROUP BY clientid, tumblingwindow(mi, 1)'
    message = {"topic": "t", "clientid": "a", "payload": {"ts": 1_767_225_661_000}}
    inputs = [{"at": "61s"} | message, {"at": "62s"} | message, {"at": "3m", "forget": "a"}, {"at": "4m"} | message]
    rule = {"sql": sql, "window": {"time": "payload.ts", "revise": "1h"}}
    expect_rows(tmp_path, rule, inputs, ["2 0 false", "1 1 true"], "${n} ${revision} ${partial}")


@pytest.mark.parametrize("keys, key", [("payload.id", "7"), ("payload.id, topic", '[7,"t"]')])
def test_a_filter_forgets_a_key_that_is_no_text(tmp_path, keys, key):
    rule = {"sql": f'SELECT count(*) AS n FROM "t" GROUP BY {keys}, tumblingwindow(mi, 1)', "on_change": ["n"]}
    message = {"topic": "t", "payload": {"id": 7}}
    inputs = [{"at": "1s"} | message, {"at": "2m", "forget": key}, {"at": "3m"} | message]
    expect_rows(tmp_path, rule, inputs, ["1", "1"], "${n}")


def test_empty_windows_without_keys_go_on_after_they_were_forgotten(tmp_path):
    sql = 'SELECT count(*) AS n, window_partial() AS partial FROM "t" GROUP BY tumblingwindow(mi, 3)'
    inputs = [{"at": "200s", "topic": "t", "payload": {}}, {"at": "4m", "forget": "[]"}]
    rows = ["0 false", "1 true", "0 true", "0 false"]
    expect_rows(tmp_path, {"sql": sql, "window": {"emit_empty": True}}, inputs, rows, "${n} ${partial}")
