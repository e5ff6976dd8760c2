"""Inline tests, `rules try` and the playground with reminders, tables, own durations and `forget`."""

import json

from support.api import serve
from support.broker import run_sluice
from support.state import rule_text

SELECT = 'SELECT clientid FROM "t"'
DEVICES = {"devices": {"key": "id", "rows": [{"id": "oven"}, {"id": "fan"}]}}
START = 1767225600000


def run(folder, rules: dict, *arguments: str):
    (folder / "rules").mkdir(exist_ok=True)
    (folder / "rules/r.yaml").write_text(rule_text(DEVICES, **rules))
    return run_sluice("rules", *arguments, cwd=folder, check=False)


def message(clientid: str, **more) -> dict:
    return {"topic": "t", "clientid": clientid, **more}


def forgetting(entry: dict, output: list[dict], **rule) -> dict:
    test = {"inputs": [message("oven"), entry], "expect": {"output_contains": output, "passes": [False]}}
    return {"sql": SELECT, **rule, "tests": [test]}


def test_an_inline_test_forgets_a_key(tmp_path):
    alerts = [{"alert": "firing"}, {"alert": "resolved", "reason": "forgotten"}]
    count = 'SELECT count(*) AS n FROM "t" GROUP BY clientid, qos, countwindow(5)'
    rules = {
        "alarm": forgetting({"at": "2m", "forget": "oven"}, alerts, silent={"for": "1m", "resolve": True}),
        "window": forgetting({"forget": ["oven", 0]}, [{"n": 1}], sql=count),
    }
    result = run(tmp_path, rules, "test", "rules")
    assert result.returncode == 0, result.stdout + result.stderr


def test_a_forget_without_effect_fails_the_test(tmp_path):
    rules = {
        "unknown": forgetting({"forget": "fan"}, [], silent={"for": "1m"}),
        "listed": forgetting({"forget": "oven"}, [], silent={"for": "1m", "table": "devices"}),
        "plain": forgetting({"forget": "oven"}, []),
        "mixed": forgetting({"forget": "oven", "topic": "t"}, [], silent={"for": "1m"}),
        "early": forgetting({"restart": True}, [{"alert": "firing"}], silent={"for": "1m"}),
    }
    result = run(tmp_path, rules, "test", "rules")
    assert result.returncode == 1
    for part in ['no key "fan"', "removing its row", "no stored state", "an entry of its own", "`until`"]:
        assert part in result.stdout + result.stderr


def test_templates_know_the_members_that_the_state_adds(tmp_path):
    def republish(payload: str) -> list[dict]:
        return [{"republish": {"topic": "out", "payload": payload}}]

    rules = {
        "alarm": {
            "sql": SELECT,
            "silent": {"for": "1m", "table": "devices", "repeat": "1h", "resolve": True},
            "actions": republish("${key} ${alert} ${reminder} ${reason}"),
        },
        "revised": {
            "sql": 'SELECT count(*) AS n FROM "t" GROUP BY tumblingwindow(mi, 1)',
            "window": {"time": "payload.ts", "revise": "1d"},
            "actions": republish("${n} ${revision}"),
        },
    }
    result = run(tmp_path, rules, "check", "--strict", "rules")
    assert result.returncode == 0, result.stdout + result.stderr


def test_an_archive_counts_alarms_and_gaps_by_each_key_s_duration(tmp_path):
    def summary(minutes: list[int]) -> str:
        lines = [message("oven", payload='{"limit": "5m"}', timestamp=START)]
        lines += [{"topic": "other", "timestamp": START + 60_000 * minute} for minute in minutes]
        (tmp_path / "a.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
        rule = {"sql": SELECT, "silent": {"for": "payload.limit", "repeat": "1m"}}
        return run(tmp_path, {"r": rule}, "try", "r", "--rules", "rules", "--from", "a.jsonl").stderr

    steady = summary([2, 4, 6, 8])
    assert "4 rows" in steady and "alert would have fired once" in steady and "gap" not in steady
    assert "in a gap of the archive" in summary([1, 8])


def test_the_playground_has_the_tables_and_each_key_s_duration(sluice):
    api = serve(sluice, rules={"state.yaml": rule_text(DEVICES)}).api

    def alerts(silent: dict, later: list[dict]) -> list[tuple]:
        draft = {
            "kind": "rule",
            "name": "quiet",
            "definition": {"sql": SELECT, "silent": {"resolve": True, **silent}},
            "context": message("oven", payload='{"limit": "1m"}'),
            "later": later,
        }
        preview = api.post("preview", draft)
        assert preview["problems"] == []
        found = zip(map(json.loads, preview["rows"]), preview["row_times"], strict=True)
        return [(row["clientid"], row["alert"], time // 1000) for row, time in found]

    listed = alerts({"for": "1m", "table": "devices"}, [{"at": "10s"}])
    assert listed == [("fan", "firing", 60), ("oven", "firing", 70)]
    slow = {"at": "10s", "clientid": "fan", "payload": '{"limit": "5m"}'}
    assert alerts({"for": "payload.limit"}, [slow]) == [("oven", "firing", 60), ("fan", "firing", 310)]
    assert alerts({"for": "payload.limit"}, [{"at": "2m", "topic": "other"}]) == [("oven", "firing", 60)]
