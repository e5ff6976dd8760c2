"""The keys of alarms and filters may have names with hyphens and Chinese."""

import json

from support.broker import run_sluice

SQL = 'SELECT payload.id AS "设备", payload FROM "t"'
KEYED = {
    "suppress": {"key": "${设备}", "for": "1h"},
    "throttle": {"key": "${payload.device-id}", "rate": "1/h"},
    "on_change": {"fields": ["payload.温度"]},
    "silent": {"key": "${设备}", "for": "100ms"},
}


def republish(name):
    return {"republish": {"topic": f"out/{name}", "payload": "${payload.id}"}}


def test_each_device_has_its_own_key(sluice, client, tmp_path):
    rules = {name: {"sql": SQL, name: option, "actions": [republish(name)]} for name, option in KEYED.items()}
    text = json.dumps({"version": 1, "rules": rules}, ensure_ascii=False)
    (tmp_path / "r.json").write_text(text)
    checked = run_sluice("rules", "check", str(tmp_path / "r.json"))
    assert "TPL" not in checked.stdout + checked.stderr
    device = client(sluice(rules={"r.json": text}))
    device.subscribe("out/#")
    for degrees, name in enumerate("ab"):
        device.publish("t", json.dumps({"id": name, "device-id": name, "温度": degrees}), qos=1)
    received = {(each.topic, each.payload) for each in device.receive(2 * len(KEYED))}
    assert received == {(f"out/{name}", device_id) for name in KEYED for device_id in (b"a", b"b")}
