"""Alarms fire when those of Prometheus do, and each `firing` has one `resolved`."""

import json
import random
import re
import subprocess

import pytest

from support.oracles import DAY, SEEDS, START, history, tried

pytestmark = pytest.mark.parametrize("seed", SEEDS)
# Messages are multiples of 10 seconds apart and Prometheus checks every 5, so no timer ends at a message's time.
SLOTS, REPEAT = 80, 20_000
END = START + SLOTS * 10_000
DURATIONS = {"a": 15, "b": 25, "c": 45}
SELECT = 'SELECT clientid, timestamp FROM "t"'
FIRING = 'ALERTS{alertname="NAME", alertstate="firing"}'
# By name: WHERE, the keys of `sustained`, and the same for Prometheus. `live` is `temp` without the test messages.
SUSTAINED = {
    "plain": ("payload.temp > 80", {}, "temp > 80"),
    "negated": ("NOT (payload.temp <= 80)", {}, "temp > 80"),
    "either": ("payload.temp > 80 OR payload.humidity > 90", {}, "temp > 80 or humidity > 90"),
    "both": ("latest(payload.temp) > 60 AND latest(payload.humidity) > 90", {}, "temp > 60 and humidity > 90"),
    "when": ("payload.temp > 80", {"when": "payload.test = false"}, "live > 80"),
    "clear": ("payload.temp > 80", {"clear": "payload.temp < 60"}, f"temp > 80 or (temp >= 60 and on(key) {FIRING})"),
    "cancel": ("payload.temp > 80", {"on_missing": "cancel"}, "strict > 80"),
}


def readings(seed: int) -> list[dict]:
    """Temperatures, humidities, nulls, battery levels and pauses."""
    draw = random.Random(seed)
    messages = []
    for slot in range(SLOTS):
        for key, seconds in DURATIONS.items():
            temp, humidity = {"temp": draw.choice([50, 70, 80, 90, 90.5, 95, 99])}, {"humidity": draw.choice([40, 95])}
            shape = draw.choice([temp, temp, temp, humidity, temp | humidity, {"temp": None}, {"battery": 3}])
            wait = draw.choice([f"{seconds}s", seconds * 1000])
            if slot == 0 or draw.random() < 0.6:
                messages.append(
                    {"key": key, "at": START + slot * 10_000, "test": draw.random() < 0.2, "wait": wait} | shape
                )
    return messages


def series(messages: list[dict]) -> list[dict]:
    """A message without a value adds no sample. Prometheus would forget the last one after five minutes."""
    samples = {
        "temp": lambda m: m.get("temp"),
        "humidity": lambda m: m.get("humidity"),
        "live": lambda m: None if m["test"] else m.get("temp"),
        "strict": lambda m: m.get("temp") or 0,
        "heard": lambda m: (m["at"] - START) // 1000,
        "heard_live": lambda m: None if m["test"] else (m["at"] - START) // 1000,
    }
    result = []
    for name, sample in samples.items():
        for key in DURATIONS:
            by_time = {m["at"]: sample(m) for m in messages if m["key"] == key and sample(m) is not None}
            values = ["_"]
            for at in range(START, END, 10_000):
                values.append(str(by_time.get(at, values[-1])))
            result.append({"series": f'{name}{{key="{key}"}}', "values": " ".join(values[1:])})
    return result


def episodes(rows: list[dict], key: str) -> list[range]:
    """The times at which the key's alarm fires. Also checks the number of reminders."""
    result = []
    own = [row for row in rows if row["clientid"] == key]
    while own:
        length = next((index for index, row in enumerate(own) if row["alert"] == "resolved"), len(own))
        firing = range(own[0]["since"] + DURATIONS[key] * 1000, own[length]["timestamp"] if own[length:] else END)
        assert [row["reminder"] for row in own[:length]] == list(range(len(firing[::REPEAT])))
        result.append(firing)
        own = own[length + 1 :]
    return result


def test_alarms_agree_with_prometheus(tmp_path, seed):
    messages = readings(seed)
    common = {"for": "payload.wait", "resolve": True, "repeat": f"{REPEAT}ms"}
    cases = {
        name: ({"sql": f"{SELECT} WHERE {where}", "sustained": common | keys}, expression)
        for name, (where, keys, expression) in SUSTAINED.items()
    }
    cases["silent"] = ({"sql": SELECT, "silent": common}, "time() - heard")
    cases["silent_when"] = ({"sql": SELECT, "silent": common | {"when": "payload.test = false"}}, "time() - heard_live")
    alerts, checks = [], []
    for name, (rule, expression) in cases.items():
        trial = tried(tmp_path, rule, messages, END)
        assert trial.failed == 0 and len(trial.rows) > 2, name
        firing = {key: episodes(trial.rows, key) for key in DURATIONS}
        for key, seconds in DURATIONS.items():
            own = f'({expression.replace("NAME", name)}) and on(key) heard{{key="{key}"}}'
            timer = {"expr": f"({own}) >= {seconds}"} if "silent" in rule else {"expr": own, "for": f"{seconds}s"}
            alerts.append({"alert": name, "labels": {"key": key}} | timer)
        for at in range(START, END - 10_000, 5000):
            keys = [key for key in DURATIONS if any(at in episode for episode in firing[key])]
            expected = [{"exp_labels": {"key": key}} for key in keys]
            checks.append({"eval_time": f"{(at - START) // 1000}s", "alertname": name, "exp_alerts": expected})
    (tmp_path / "alerts.yml").write_text(json.dumps({"groups": [{"name": "g", "rules": alerts}]}))
    test = {"interval": "10s", "input_series": series(messages), "alert_rule_test": checks}
    suite = {"rule_files": ["alerts.yml"], "evaluation_interval": "5s", "tests": [test]}
    (tmp_path / "test.yml").write_text(json.dumps(suite))
    result = subprocess.run(["promtool", "test", "rules", "test.yml"], cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 0, (result.stdout + result.stderr)[:3000]


@pytest.mark.parametrize(
    "filters",
    [
        {},
        {"suppress": {"key": "${clientid}", "for": "15s"}},
        {"suppress": {"key": "all", "for": "4s"}},
        {"throttle": {"key": "all", "rate": "2/20s"}},
        {"suppress": {"key": "${clientid}", "for": "9s"}, "throttle": {"key": "${clientid}", "rate": "2/m"}},
    ],
    ids=lambda filters: "+".join(filters) or "unfiltered",
)
@pytest.mark.parametrize(
    "where, alarm",
    [
        ("WHERE payload.v > -3", {"sustained": {"for": "1s", "resolve": True}}),
        (
            "WHERE payload.v > 0",
            {"sustained": {"for": "500ms", "resolve": True, "repeat": "3s", "clear": "payload.mode = 'off'"}},
        ),
        ("", {"silent": {"for": "3s", "resolve": True, "repeat": "5s"}}),
    ],
    ids=["sustained", "clear", "silent"],
)
def test_firing_and_resolved_alternate(tmp_path, seed, where, alarm, filters):
    """The pauses are longer than `ttl`, so some alarms expire, and in the end all do."""
    messages = history((seed, where), 400)
    rule = {"sql": f"{SELECT} {where}", "state": {"ttl": "18s"}} | alarm | filters
    trial = tried(tmp_path, rule, messages, messages[-1]["at"] + DAY)
    assert trial.failed == 0 and len(trial.rows) > 10
    for key in "abcd":
        own = [row for row in trial.rows if row["clientid"] == key]
        words = " ".join(
            "reminder" if row["alert"] == "firing" and row.get("reminder") else row["alert"] for row in own
        )
        assert re.fullmatch(r"(firing (reminder )*resolved ?)*", words), f"{key}: {words}"
