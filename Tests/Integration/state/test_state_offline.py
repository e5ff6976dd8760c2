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
    for part in ["payload.ts   -- queued", "HAVING ts > 1   -- when the window closes", "up to 100000 keys"]:
        assert part in text


def test_a_gap_in_the_archive_is_named(tmp_path):
    lines = [{"topic": "t", "clientid": "a", "timestamp": 1767225600000 + 60_000 * minute} for minute in (0, 1, 60)]
    (tmp_path / "a.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    rule = {"sql": SELECT, "silent": {"for": "5m"}}
    text = said(tmp_path, rule, "try", "r", "--rules", "rules", "--from", "a.jsonl")
    assert "would have fired once" in text and "in a gap of the archive" in text
