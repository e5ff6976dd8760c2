"""What the edits of a running rule do to its alarms and remembered values."""

import pytest

from support.state import hook, reading, rows, rule_file, rule_text, state, wait_for_rows, wait_for_state
from support.waiting import wait_for


def edit(broker, tables: dict | None = None, **rules) -> None:
    broker.write_rules("state.yaml", rule_text(tables, **rules))
    broker.ask("rules reload")


def alerts(receiver, count: int) -> list[tuple]:
    """By device, each device's in the order of their arrival."""
    found = [(row["device"], row["alert"], row.get("reason")) for row in wait_for_rows(receiver, count)]
    return sorted(found, key=lambda alert: alert[0])


def keys(broker, rule: str) -> dict[str, str]:
    return {entry["key"]: entry["status"] for entry in state(broker, rule).get("entries", [])}


def test_a_firing_alarm_outlasts_edits_and_ends_with_its_rule(sluice, client, faulty_receiver):
    receiver = faulty_receiver()

    def hot(limit: int, **options) -> dict:
        sql = f'SELECT topic(2) AS device, payload.temp AS temp FROM "t/+" WHERE payload.temp > {limit}'
        alarm = {"key": "${device}", "for": "100ms", "resolve": True}
        return {"sql": sql, "sustained": alarm, "actions": hook(receiver.url), **options}

    broker = sluice(rules=rule_file(hot=hot(80)))
    gateway = client(broker)
    for device, temp in [("cooling", 95), ("hot", 95), ("warm", 82)]:
        gateway.publish(f"t/{device}", reading(temp), 1)
    wait_for_rows(receiver, 3)
    edit(broker, hot=hot(85))
    gateway.publish("t/cooling", reading(20), 1)
    wait_for_rows(receiver, 5)
    wait_for_state(broker, "hot", keys=1, firing=1, draining=0)

    broker.kill()
    broker.write_rules("state.yaml", rule_text(hot=hot(90)))
    client(broker.start()).publish("t/hot", reading(96), 1)
    wait_for_state(broker, "hot", keys=1, firing=1, inputs=1, draining=0)
    edit(broker, hot=hot(90, enable=False))
    assert alerts(receiver, 6) == [
        ("cooling", "firing", None),
        ("cooling", "resolved", None),
        ("hot", "firing", None),
        ("hot", "resolved", "rule_changed"),
        ("warm", "firing", None),
        ("warm", "resolved", "rule_changed"),
    ]


def test_a_new_term_keeps_what_the_others_were(sluice, client):
    def either(terms: str) -> dict:
        return {"sql": f'SELECT clientid FROM "t" WHERE {terms}', "sustained": {"for": "0s"}}

    broker = sluice(rules=rule_file(air=either("payload.temp > 80 OR payload.hum > 90")))
    device = client(broker)
    device.publish("t", reading(95), 1)
    edit(broker, air=either("payload.co2 > 1000 OR payload.hum > 90 OR NOT (payload.temp <= 80)"))
    device.publish("t", b'{"hum": 40}', 1)
    wait_for_state(broker, "air", inputs=1, firing=1, draining=0)
    device.publish("t", reading(20), 1)
    wait_for_state(broker, "air", inputs=2, keys=0)


def test_an_edit_ends_only_the_keys_that_it_certainly_excludes(sluice, client):
    def hot(temp: str, limit: int, **keys) -> dict:
        sql = f'SELECT clientid, {temp} AS temp FROM "t" WHERE temp > {limit}'
        return {"sql": sql, "sustained": {"for": "0s", **keys}}

    broker = sluice(rules=rule_file(hot=hot("payload.temp", 80)))
    for name in "ab":
        client(broker, name).publish("t", reading(95), 1)
    edit(broker, hot=hot("payload.temp", 80, when="clientid != 'b'"))
    wait_for(lambda: keys(broker, "hot") == {'["a","t"]': "firing"}, what=lambda: keys(broker, "hot"))
    edit(broker, hot=hot("payload.temp * 1.8 + 32", 176))
    client(broker, "c").publish("t", reading(20), 1)
    wait_for_state(broker, "hot", inputs=1, firing=1, draining=0)


def test_a_corrected_alias_ends_no_alarm(sluice, client):
    def hot(field: str, limit: int = 81) -> dict:
        sql = f'SELECT clientid, payload.{field} AS value FROM "t" WHERE payload.temp > {limit}'
        return {"sql": sql, "sustained": {"for": "0s"}}

    broker = sluice(rules=rule_file(hot=hot("hum", 80)))
    client(broker, "a").publish("t", reading(95, hum=40), 1)
    wait_for_state(broker, "hot", firing=1)
    edit(broker, hot=hot("hum"))
    wait_for_state(broker, "hot", inputs=0, firing=1, draining=0)
    edit(broker, hot=hot("temp"))
    client(broker, "b").publish("t", reading(95), 1)
    wait_for_state(broker, "hot", inputs=1, firing=2)
    broker.terminate()
    client(broker.start(), "c").publish("t", reading(95), 1)
    wait_for_state(broker, "hot", inputs=2, firing=3)


@pytest.mark.parametrize("limit", [80, 81])
def test_another_expression_for_the_key_s_alias_ends_its_keys(sluice, faulty_receiver, client, limit):
    receiver = faulty_receiver()

    def hot(device: str, limit: int) -> dict:
        sql = f'SELECT {device} AS device FROM "t/+" WHERE payload.temp > {limit}'
        alarm = {"key": "${device}", "for": "0s", "resolve": True}
        return {"sql": sql, "sustained": alarm, "actions": hook(receiver.url)}

    broker = sluice(rules=rule_file(hot=hot("topic(2)", 80)))
    client(broker).publish("t/oven", reading(95), 1)
    wait_for_rows(receiver, 1)
    edit(broker, hot=hot("upper(topic(2))", limit))
    assert alerts(receiver, 2) == [("oven", "firing", None), ("oven", "resolved", "rule_changed")]
    wait_for_state(broker, "hot", keys=0, draining=0)


@pytest.mark.parametrize(
    "before, after",
    [
        ("FOREACH payload.all AS e DO e.id AS m.id", "FOREACH payload.all AS sensor DO sensor.id AS m.id"),
        ("SELECT payload.id AS m.id", "SELECT payload.id AS m.id, payload.hum AS m.hum"),
        ("SELECT payload.id AS m.id, 1 AS m.hum", "SELECT payload.id AS m.id, 2 AS m.hum"),
        ("SELECT concat('${env:SITE}', payload.id) AS m.id",) * 2,
    ],
)
def test_keys_stay_while_their_alias_means_the_same(sluice, client, before, after):
    def hot(select: str) -> str:
        alarm = {"key": "${m.id}", "for": "0s"}
        return rule_text(hot={"sql": f'{select} FROM "t" WHERE payload.temp > 80', "sustained": alarm})

    broker = sluice(rules={"state.yaml": hot(before)}, env={"SITE": "north"})
    client(broker).publish("t", reading(95, id="a", all=[{"id": "a"}]), 1)
    wait_for_state(broker, "hot", firing=1)
    broker.terminate()
    broker.write_rules("state.yaml", hot(after))
    broker.environment["SITE"] = "south"
    client(broker.start()).publish("t", reading(95, id="b", all=[{"id": "b"}]), 1)
    wait_for_state(broker, "hot", inputs=2, firing=2, draining=0)


def test_a_key_s_rows_keep_their_order_across_clients(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: 503)
    alarm = {"key": "${device}", "for": "0s", "resolve": True}
    sql = 'SELECT topic(2) AS device FROM "t/+" WHERE payload.temp > 80'
    broker = sluice(rules=rule_file(hot={"sql": sql, "sustained": alarm, "actions": hook(receiver.url)}))
    for gateway, temp in [(client(broker, "first"), 95), (client(broker, "second"), 20)]:
        for device in range(10):
            gateway.publish(f"t/{device}", reading(temp), 1)
    wait_for_state(broker, "hot", results=20, result_bytes=0)
    receiver.fault = lambda request, number: None
    assert [alert for _, alert, _ in alerts(receiver, 20)] == ["firing", "resolved"] * 10


def test_timers_survive_a_change_of_topics_unless_theirs_is_gone(sluice, client):
    def quiet(topics: str) -> dict:
        return {"sql": f"SELECT clientid FROM {topics}", "silent": {"for": "1h"}}

    broker = sluice(rules=rule_file(quiet=quiet('"a/+", "b/+"')))
    for name in "ab":
        client(broker, name).publish(f"{name}/1", b"{}", 1)
    before = wait_for_state(broker, "quiet", keys=2)["entries"][0]
    edit(broker, quiet=quiet('"a/+", "c/+"'))
    (after,) = wait_for_state(broker, "quiet", keys=1, inputs=0, draining=0)["entries"]
    assert (after["key"], after["since"]) == ('["a","a/1"]', before["since"])
    assert after["due"] >= before["due"]


def test_a_table_has_the_watched_devices(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    alarm = {"key": "${device}", "table": "devices", "for": "lookup('devices', device, 'limit')", "resolve": True}
    rule = {"sql": 'SELECT topic(2) AS device FROM "t/+"', "silent": alarm, "actions": hook(receiver.url)}

    def table(**limits) -> dict:
        return {"devices": {"key": "id", "rows": [{"id": name, "limit": limit} for name, limit in limits.items()]}}

    broker = sluice(rules={"state.yaml": rule_text(table(mute="100ms", slow="1h"), quiet=rule)})
    wait_for_rows(receiver, 1)
    edit(broker, table(slow="1h", 新="1h"), quiet=rule)
    assert alerts(receiver, 2) == [("mute", "firing", None), ("mute", "resolved", "forgotten")]
    client(broker).publish("t/unlisted", b"{}", 1)
    wait_for_state(broker, "quiet", inputs=1)
    assert keys(broker, "quiet") == {"slow": "active", "新": "active"}
    assert broker.ask("alarms activated") == []


def test_totals_survive_edits_of_the_rest_of_the_statement(sluice, client, faulty_receiver):
    receiver = faulty_receiver()

    def total(more: str, topics: str) -> dict:
        sql = f"SELECT {more} acc_sum(payload.temp) OVER (PARTITION BY topic) AS total FROM {topics}"
        return {"sql": sql, "actions": hook(receiver.url)}

    broker = sluice(rules=rule_file(sum=total("", '"t/+"')))
    device = client(broker)
    device.publish("t/1", reading(1), 1)
    edit(broker, sum=total("latest(payload.temp) OVER (PARTITION BY topic) AS temp,", '"t/+"'))
    device.publish("t/1", reading(2), 1)
    edit(broker, sum=total("", '"t/+", "u/+"'))
    device.publish("t/1", reading(4), 1)
    wait_for(lambda: [row["total"] for row in rows(receiver)] == [1, 3, 7], what=lambda: rows(receiver))
