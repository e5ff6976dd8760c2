"""Forgetting a key, and what `rules state` lists of each kind of state."""

import json
import time

import pytest

from support.api import serve
from support.broker import Refused
from support.state import hook, reading, rows, rule_text, wait_for_rows, wait_for_state
from support.waiting import wait_for

SELECT = 'SELECT clientid, payload.temp AS temp FROM "t/+"'
TOTAL = 'SELECT clientid, sum(payload.temp) AS total FROM "t/+" GROUP BY clientid, '
DEVICES = {"devices": {"key": "id", "rows": [{"id": "oven"}]}}


def test_a_key_is_forgotten_by_command_and_by_route(sluice, client, faulty_receiver):
    alerts, totals = faulty_receiver(), faulty_receiver()
    text = rule_text(
        DEVICES,
        hot={
            "sql": SELECT + " WHERE temp > 80",
            "sustained": {"for": "100ms", "resolve": True},
            "actions": hook(alerts.url),
        },
        sums={"sql": TOTAL + "qos, countwindow(9)", "actions": hook(totals.url)},
        listed={"sql": SELECT, "silent": {"for": "1h", "table": "devices"}},
        off={"sql": TOTAL + "countwindow(9)", "enable": False},
        plain={"sql": SELECT},
    )
    broker = serve(sluice, rules={"state.yaml": text})
    keys = ["一号 线/炉+1&", "..", "oven"]
    for key in keys:
        client(broker, key).publish("t/1", reading(90), 1)
    wait_for_rows(alerts, 3)

    assert broker.api.role("viewer").error("DELETE", "rules/hot/state", key="oven")[0] == 403
    assert broker.api.error("DELETE", "rules/hot/state")[0] == 400
    for key in keys[:2]:
        broker.api.delete("rules/hot/state", key=key)
    assert broker.ctl_json("rules", "forget", "hot", "oven") == {"result": "ok"}
    ends = {row["clientid"]: (row["alert"], row["reason"]) for row in wait_for_rows(alerts, 6)[3:]}
    assert ends == dict.fromkeys(keys, ("resolved", "forgotten"))
    wait_for_state(broker, "hot", keys=0)

    wait_for_state(broker, "sums", inputs=3)
    broker.ask("rules forget", "sums", '["oven",1]')
    assert wait_for_rows(totals, 1) == [{"clientid": "oven", "total": 90}]
    audited = {(entry["operation"], entry["target"], entry["result"]) for entry in broker.api.get("audit")["data"]}
    assert ("rules.forget", "hot oven", "ok") in audited

    again = broker.ctl("rules", "forget", "hot", "oven", check=False)
    assert again.returncode == 4 and 'no key "oven"\nNext: sluice ctl rules state hot' in again.stderr
    for rule, key, code, message in [
        ("listed", "oven", 1, "remove its row"),
        ("listed", "..", 4, "no key"),
        ("off", "oven", 4, "disabled"),
        ("plain", "oven", 1, "has no window"),
        ("nosuch", "oven", 4, "nosuch"),
    ]:
        with pytest.raises(Refused, match=message) as refusal:
            broker.ask("rules forget", rule, key)
        assert refusal.value.code == code
    assert len(rows(totals)) == 1


def test_each_kind_of_state_lists_a_key_until_it_is_forgotten(sluice, client):
    latest = 'SELECT clientid, latest(payload.temp) AS temp FROM "t/+" WHERE temp > 80'
    rules = {
        "sliding": {"sql": TOTAL + "slidingwindow(hh, 1)"},
        "session": {"sql": TOTAL + "sessionwindow(hh, 1)"},
        "count": {"sql": TOTAL + "countwindow(5)"},
        "revised": {
            "sql": TOTAL + "tumblingwindow(hh, 1)",
            "window": {"time": "payload.ts", "revise": "1d", "grace": "4h"},
        },
        "both": {"sql": latest, "sustained": {"for": "100ms", "repeat": "1h"}},
    }
    broker = sluice(rules={"state.yaml": rule_text(**rules)})
    now = int(time.time() * 1000)
    client(broker, "a").publish_all("t/1", [reading(90, ts=now - hours * 3_600_000) for hours in (0, 3)], 1)
    for rule in ("sliding", "session", "count"):
        (entry,) = wait_for_state(broker, rule, inputs=2, keys=1, open_windows=1)["entries"]
        assert (entry["key"], entry["status"], entry["values"]["sum(payload.temp)"]) == ("a", "open", 180)
    entries = wait_for_state(broker, "revised", inputs=2)["entries"]
    assert {entry["key"] for entry in entries} == {"a"} and len({entry["since"] for entry in entries}) == 2
    alarm, values = wait_for_state(broker, "both", inputs=2, firing=1)["entries"]
    assert (alarm["status"], values["status"]) == ("firing", "active")
    assert alarm["key"] == values["key"] == '["a","t/1"]'
    assert alarm["due"] - alarm["since"] >= 3_600_100 and list(values["values"].values()) == [90]
    assert ", next row " in broker.ctl("rules", "state", "both").stdout

    for rule in rules:
        broker.ask("rules forget", rule, "a")
        wait_for_state(broker, rule, keys=0, entries=[])


def test_a_short_form_with_a_deadband_has_state(sluice, client):
    form = {"path": "a.jsonl", "trigger": "t/+", "on_change": {"fields": ["payload.temp"], "deadband": 1}}
    broker = sluice(rules={"state.yaml": json.dumps({"version": 1, "archive": {"temps": form}})})
    device = client(broker, "a")
    device.publish_all("t/1", [reading(20), reading(20.5), reading(22)], 1)
    wait_for_state(broker, "temps", inputs=3)
    broker.ask("rules forget", "temps", "t/1")
    device.publish("t/1", reading(22.5), 1)

    def written() -> list:
        path = broker.data / "a.jsonl"
        lines = path.read_text().splitlines() if path.exists() else []
        return [json.loads(json.loads(line)["payload"])["temp"] for line in lines]

    wait_for(lambda: written() == [20, 22, 22.5], what=written)
