"""Alarms on ordinary devices: what each sequence of messages gives, on the virtual clock."""

import json

import pytest

from support.broker import run_sluice
from support.state import rule_text

START = 1_767_225_600_000
DAY = 86_400
SELECT = 'SELECT payload.temp AS temp, payload.hum AS hum FROM "t" '
HOT, COOL, BATTERY, NULL = {"temp": 95}, {"temp": 20}, {"battery": 80}, {"temp": None}


def sustained(where: str = "temp > 80", select: str = SELECT, **keys) -> dict:
    return {"sql": f"{select} WHERE {where}", "sustained": {"for": "30s", "resolve": True, **keys}}


def silent(**keys) -> dict:
    return {"sql": SELECT, "silent": {"for": "30s", "resolve": True, **keys}}


MIXED = [(0, HOT), (10, BATTERY), (20, NULL), (40, BATTERY), (50, COOL), (60, NULL)]
FLAPPING = [(0, HOT), (40, COOL), (50, HOT), (90, COOL), (100, HOT), (700, COOL)]
# The rule, its messages by second, and the rows by second. A test runs for ten minutes after its last message.
CASES = {
    "other fields and nulls": (sustained(), MIXED, {30: "firing", 50: "resolved"}),
    "a type test": (sustained("is_not_null(temp) AND temp > 80"), MIXED, {30: "firing", 50: "resolved"}),
    "a computed field": (
        sustained("f > 176", 'SELECT round(payload.temp * 1.8 + 32) AS f FROM "t"'),
        MIXED,
        {30: "firing", 50: "resolved"},
    ),
    "under NOT": (sustained("NOT (temp <= 80)"), MIXED, {30: "firing", 50: "resolved"}),
    "a test for absence": (sustained("is_null(temp)"), [(0, BATTERY), (40, COOL)], {30: "firing", 40: "resolved"}),
    "on_missing cancel": (sustained(on_missing="cancel"), [(0, HOT), (40, BATTERY)], {30: "firing", 40: "resolved"}),
    "either of two values": (
        sustained("temp > 80 OR hum > 90"),
        [(0, HOT), (10, {"hum": 20}), (35, {"hum": 99}), (40, COOL), (50, {"hum": 20})],
        {30: "firing", 50: "resolved"},
    ),
    "NOT of both values": (
        sustained("NOT (temp < 80 AND hum < 90)"),
        [(0, COOL), (10, {"hum": 20}), (100, HOT), (110, {"hum": 20}), (140, COOL)],
        {130: "firing", 140: "resolved"},
    ),
    "unless a mode that is never sent": (
        sustained("temp > 80 AND NOT (payload.mode = 'test')"),
        MIXED,
        {30: "firing", 50: "resolved"},
    ),
    "latest values that never come": (sustained("latest(temp) >= latest(hum)"), [(0, BATTERY)], {}),
    "a type test beside latest": (
        sustained("is_num(temp) AND latest(temp) > 80"),
        MIXED,
        {30: "firing", 50: "resolved"},
    ),
    "a bare path beside when": (
        sustained("payload.temp > 80", 'SELECT payload.temp FROM "t"', when="payload.on = true"),
        [(0, HOT | {"on": True})],
        {30: "firing"},
    ),
    "other messages keep it from expiring": (
        sustained(),
        [(0, HOT), (6 * DAY, BATTERY), (12 * DAY, COOL)],
        {30: "firing", 12 * DAY: "resolved"},
    ),
    "a value that never comes": (
        sustained("temp > 80 OR hum > 90"),
        [(0, HOT), (40, COOL)],
        {30: "firing", 40: "resolved"},
    ),
    "both latest values": (
        sustained("latest(temp) > 80 AND latest(hum) > 90"),
        [(0, HOT), (10, {"hum": 99}), (20, BATTERY), (50, COOL)],
        {40: "firing", 50: "resolved"},
    ),
    "elements of a batch": (
        {
            "sql": 'FOREACH payload.all AS e DO e.id AS id INCASE e.temp > 80 FROM "t"',
            "sustained": {"for": "30s", "key": "${id}", "resolve": True},
        },
        [
            (0, {"all": [{"id": 1} | HOT]}),
            (10, {"all": [{"id": 1}, {"id": 2} | COOL]}),
            (40, {"all": [{"id": 1} | COOL]}),
        ],
        {30: "firing", 40: "resolved"},
    ),
    "when": (
        sustained("payload.value > 80", when="payload.kind = 'temp'"),
        [(0, {"kind": "temp", "value": 95}), (10, {"kind": "battery", "value": "low"})],
        {30: "firing"},
    ),
    "clear by another message": (
        sustained(clear="payload.ack = true"),
        [(0, HOT), (40, COOL), (50, {"ack": True})],
        {30: "firing", 50: "resolved"},
    ),
    "at once": (
        sustained(clear="temp < 75", **{"for": "0s"}),
        [(0, HOT), (1, {"temp": 78}), (2, COOL)],
        {0: "firing", 2: "resolved"},
    ),
    "a duration by value": (
        sustained(**{"for": "CASE WHEN temp > 100 THEN '5s' ELSE 60000 END"}),
        [(0, HOT), (70, COOL), (80, {"temp": 120})],
        {60: "firing", 70: "resolved", 85: "firing"},
    ),
    "reminders": (
        silent(repeat="1m"),
        [(0, HOT), (170, HOT)],
        {30: "firing", 90: "firing", 150: "firing", 170: "resolved"} | {at: "firing" for at in range(200, 771, 60)},
    ),
    "a long absence": (
        silent() | {"state": {"ttl": "7d"}},
        [(0, HOT), (8 * DAY, HOT)],
        {30: "firing", 7 * DAY + 30: "resolved expired", 8 * DAY + 30: "firing"},
    ),
    "without a time limit": (
        silent(),
        [(0, HOT), (80 * DAY, HOT)],
        {30: "firing", 80 * DAY: "resolved", 80 * DAY + 30: "firing"},
    ),
    "suppress": (
        sustained() | {"suppress": {"for": "5m"}},
        FLAPPING,
        {30: "firing", 40: "resolved", 330: "firing", 700: "resolved"},
    ),
    "on_change": (
        sustained() | {"on_change": ["alert"]},
        FLAPPING,
        {30: "firing", 40: "resolved", 80: "firing", 90: "resolved", 130: "firing", 700: "resolved"},
    ),
}


@pytest.mark.parametrize("restarts", [False, True])
def test_each_sequence_gives_its_rows(tmp_path, restarts):
    rules = {}
    for number, (name, (rule, messages, rows)) in enumerate(CASES.items()):
        inputs = []
        for at, payload in messages:
            inputs.append({"at": f"{at}s", "topic": "t", "payload": payload})
            inputs += [{"at": f"{at}s", "restart": True}] * restarts
        published = [
            {"at": f"{at}s", "payload": text if " " in text else f"{text} undefined"} for at, text in rows.items()
        ]
        test = {
            "name": name,
            "inputs": inputs,
            "until": f"{messages[-1][0] + 600}s",
            "expect": {"published": published},
        }
        action = {"republish": {"topic": "out", "payload": "${alert} ${reason}"}}
        rules[f"r{number}"] = rule | {"actions": [action], "tests": [test]}
    (tmp_path / "rules.yaml").write_text(rule_text(**rules))
    result = run_sluice("rules", "test", "rules.yaml", cwd=tmp_path, check=False)
    assert f"{len(CASES)} passed, 0 failed" in result.stdout, result.stdout + result.stderr


def test_a_firing_row_is_that_of_the_last_message_with_the_value(tmp_path):
    (tmp_path / "rules.yaml").write_text(rule_text(r=sustained("topic = 't' AND temp > 80")))
    lines = [
        {"timestamp": START + 1000 * at, "topic": "t", "clientid": "a", "payload": json.dumps(payload)}
        for at, payload in MIXED[:4]
    ]
    (tmp_path / "a.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    result = run_sluice("rules", "try", "r", "--rules", "rules.yaml", "--from", "a.jsonl", cwd=tmp_path)
    assert json.loads(result.stdout) == {"alert": "firing", "hum": "undefined", "since": START, "temp": 95}
    assert "0 failed" in result.stderr
