"""Stateful rules on one node: results, rejections, restarts and edits."""

import itertools
import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.api import serve
from support.broker import Refused
from support.cluster import alarms
from support.state import hook, reading, rows, rule_file, rule_text, state, wait_for_rows, wait_for_state
from support.waiting import holds_for, wait_for

TOTAL = 'SELECT clientid, count(*) AS n, sum(payload.temp) AS total, window_partial() AS partial FROM "t/+" '
YEARLY = "GROUP BY clientid, tumblingwindow(dd, 366)"
SELECT = 'SELECT clientid, payload.temp AS temp FROM "t/+"'


def totals(receiver, clauses: str = YEARLY, **options) -> dict:
    return {"sql": TOTAL + clauses, "actions": hook(receiver.url), **options}


def edit(broker, **rules) -> None:
    broker.write_rules("state.yaml", rule_text(**rules))
    broker.ask("rules reload")


@pytest.mark.parametrize("durability", ["process", "none"])
def test_a_window_closes_without_a_further_message(sluice, client, durability):
    rule = {
        "sql": TOTAL + "GROUP BY clientid, tumblingwindow(ss, 1)",
        "window": {"grace": "0s"},
        "actions": [{"republish": {"topic": "mean/${clientid}", "qos": 1, "payload": "${.}"}}],
    }
    broker = sluice({"durability": durability}, rule_file(mean=rule))
    watcher = client(broker)
    watcher.subscribe("mean/#", qos=1)
    for qos in range(3):
        client(broker, f"d{qos}").publish_all("t/1", [reading(n) for n in range(100)], qos)
    found = {}
    while sum(found.values()) < 3 * 4950:
        message = watcher.message()
        found[message.topic] = found.get(message.topic, 0) + json.loads(message.payload)["total"]
    assert found == {f"mean/d{qos}": 4950 for qos in range(3)}
    wait_for_state(broker, "mean", keys=0, inputs=300)
    assert broker.rule("mean")["passed"] == 300


def test_rejected_inputs_are_counted_raise_an_alarm_and_reach_on_error(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    rule = totals(receiver, "GROUP BY clientid, tumblingwindow(mi, 1)", on_error="dead_letter:file:bad")
    rule |= {"window": {"time": "payload.ts", "grace": "10m"}, "state": {"max_keys": 1}}
    text = json.loads(rule_text(mean=rule)) | {"actions": {"file": {"bad": {"path": "bad.jsonl"}}}}
    broker = sluice(rules={"state.yaml": json.dumps(text)})
    now = int(time.time() * 1000)
    device = client(broker, "a")
    for temp, stamp in [(1, now), (2, now // 1000), (3, now + 7_200_000), ("warm", now)]:
        device.publish("t/1", reading(temp, ts=stamp), 1)
    client(broker, "b").publish("t/2", reading(4, ts=now), 1)

    def letters() -> list[dict]:
        path = broker.data / "bad.jsonl"
        return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []

    wait_for(lambda: len(letters()) == 4, what=letters)
    by_error = {letter["error"]: letter for letter in letters()}
    assert by_error.keys() == {"late_event", "future_event", "state_limit", "bad_argument"}
    assert by_error["late_event"]["values"] == [2, now // 1000]
    assert "not seconds" in by_error["late_event"]["error_reason"]
    assert (by_error["state_limit"]["key"], by_error["state_limit"]["topic"]) == ("b", "t/2")
    assert state(broker, "mean")["rejected"] == {"late_event": 1, "future_event": 1, "state_limit": 1, "failed": 0}
    assert broker.rule("mean")["state.rejected"] == 3
    wait_for(lambda: "rule_failing/mean" in alarms(broker))


def test_a_rule_that_keeps_failing_raises_an_alarm_until_it_is_edited(sluice, client):
    broker = sluice(rules=rule_file(plain={"sql": SELECT}))
    client(broker, "meter-7").publish_all("t/7", [b"secret"] * 10, 1)
    [alarm] = wait_for(lambda: [one for one in broker.ask("alarms activated") if one["name"] == "rule_failing/plain"])
    assert "decode_json, client meter-7, topic t/7" in alarm["message"]
    assert "client meter-7, topic t/7" in broker.ctl("rules", "show", "plain").stdout
    edit(broker, plain={"sql": 'SELECT payload FROM "t/+"'})
    wait_for(lambda: alarms(broker) == ["dead_letters:rule:plain"])


def test_state_survives_kills_and_an_outage_is_not_silence(sluice, client, faulty_receiver):
    quiet, hot, jump = faulty_receiver(), faulty_receiver(), faulty_receiver()
    lag = "SELECT payload.temp AS temp, lag(temp) OVER (PARTITION BY clientid) AS previous FROM 't/+'"
    broker = sluice(
        rules=rule_file(
            quiet={"sql": SELECT, "silent": {"for": "4s", "resolve": True}, "actions": hook(quiet.url)},
            hot={
                "sql": SELECT + " WHERE temp > 80",
                "sustained": {"for": "100ms", "resolve": True},
                "actions": hook(hot.url),
            },
            jump={"sql": lag, "actions": hook(jump.url)},
        )
    )
    client(broker, "a").publish("t/1", reading(90), 1)
    wait_for_rows(hot, 1)
    broker.kill()
    holds_for(lambda: rows(quiet) == [], 4.5)
    broker.start()
    restarted = time.time()
    assert wait_for_state(broker, "quiet", keys=1)["entries"][0]["due"] > 1000 * restarted
    assert wait_for_rows(quiet, 1)[0]["alert"] == "firing"
    broker.kill()
    broker.start()
    client(broker, "a").publish("t/1", reading(20), 1)
    assert [(row["alert"], row["temp"]) for row in wait_for_rows(quiet, 2)[:2]] == [("firing", 90), ("resolved", 20)]
    assert [(row["alert"], row["temp"]) for row in wait_for_rows(hot, 2)] == [("firing", 90), ("resolved", 20)]
    assert wait_for_rows(jump, 2) == [{"temp": 90, "previous": "undefined"}, {"temp": 20, "previous": 90}]


def test_edits_keep_the_state_or_drain_it(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=rule_file(mean=totals(receiver)))
    device = client(broker, "a")

    def add(temp: int) -> None:
        device.publish("t/1", reading(temp), 1)

    add(1)
    edit(broker, mean=totals(receiver, YEARLY + " HAVING count(*) > 0", window={"grace": "5s"}))
    add(2)
    assert wait_for_state(broker, "mean", inputs=2)["entries"][0]["values"] == {"count(*)": 2, "sum(payload.temp)": 3}
    edit(broker, mean=totals(receiver, "WHERE payload.temp > 0 " + YEARLY))
    add(4)
    assert wait_for_rows(receiver, 1) == [{"clientid": "a", "n": 2, "total": 3, "partial": True}]
    edit(broker, mean=totals(receiver, "WHERE payload.temp > 0 " + YEARLY, enable=False))
    add(8)
    assert wait_for_rows(receiver, 2)[1]["total"] == 4
    edit(broker, mean=totals(receiver))
    add(16)
    wait_for_state(broker, "mean", keys=1, draining=0)

    broker.kill()
    broker.write_rules("state.yaml", rule_text(mean=totals(receiver, "GROUP BY clientid, tumblingwindow(dd, 365)")))
    broker.start()
    assert [row["total"] for row in wait_for_rows(receiver, 3)] == [3, 4, 16]


def test_a_restored_backup_continues_the_state(sluice, client, faulty_receiver):
    files = rule_file(mean=totals(faulty_receiver()))
    broker = sluice(rules=files)
    client(broker, "a").publish("t/1", reading(20), 1)
    broker.terminate()
    restored = sluice(rules=files, run=False)
    shutil.copytree(broker.data, restored.data, dirs_exist_ok=True)
    client(restored.start(), "a").publish("t/1", reading(22), 1)
    assert wait_for_state(restored, "mean", inputs=2)["entries"][0]["values"]["sum(payload.temp)"] == 42


def test_a_removed_rule_emits_its_open_windows(sluice, client):
    rule = {"sql": TOTAL + YEARLY, "actions": [{"republish": {"topic": "last", "payload": "${total}"}}]}
    broker = sluice(rules=rule_file(mean=rule))
    watcher = client(broker)
    watcher.subscribe("last")
    client(broker).publish_all("t/1", [reading(20), reading(22)], 1)
    edit(broker)
    assert watcher.message().payload == b"42"


def test_a_removed_rule_delivers_its_last_rows_to_its_own_webhook(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=rule_file(mean=totals(receiver)))
    client(broker).publish("t/1", reading(42), 1)
    edit(broker)
    assert [row["total"] for row in rows(receiver)] == [42] and broker.ask("dlq list") == []


def test_a_renamed_rule_drains_into_the_queue_that_follows_it(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=rule_file(mean=totals(receiver)))
    client(broker).publish("t/1", reading(42), 1)
    edit(broker, average=totals(receiver))
    assert wait_for_rows(receiver, 1)[0]["total"] == 42


def test_a_replaced_rule_writes_its_last_rows_to_its_own_file(sluice, client):
    broker = sluice(rules=rule_file(mean={"sql": TOTAL + YEARLY, "actions": [{"file": {"path": "a.jsonl"}}]}))
    client(broker).publish("t/1", reading(42), 1)
    edit(broker, other={"sql": SELECT})
    path = broker.data / "a.jsonl"
    assert json.loads(wait_for(lambda: path.exists() and path.read_text()))["total"] == 42


def test_the_rows_of_a_rule_that_was_removed_during_a_stop_wait_for_it(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=rule_file(mean=totals(receiver)))
    client(broker).publish("t/1", reading(42), 1)
    broker.terminate()
    broker.write_rules("state.yaml", rule_text())
    broker.start()
    wait_for(lambda: alarms(broker) == ["rule_removed/mean"], 30)
    edit(broker, mean={"sql": SELECT, "actions": hook(receiver.url)})
    assert wait_for_rows(receiver, 1)[0]["total"] == 42
    wait_for(lambda: alarms(broker) == [])


def test_edits_under_traffic_run_the_actions_once(sluice, client):
    def rule(turn: int) -> dict:
        action = {"republish": {"topic": f"out/{turn}", "qos": 1}}
        return {"sql": 'SELECT payload, lag(payload) AS previous FROM "t"', "actions": [action]}

    broker = sluice({"mqtt": {"max_mqueue_len": 0}}, rule_file(jump=rule(0)))
    watcher, device = client(broker), client(broker)
    watcher.subscribe("out/+", qos=1)
    payloads = [b"%d" % number for number in range(20_000)]
    with ThreadPoolExecutor() as pool:
        sending = pool.submit(device.publish_all, "t", payloads, 1, window=50)
        receiving = pool.submit(watcher.receive, len(payloads), 60)
        for turn in itertools.takewhile(lambda _: not sending.done(), itertools.count(1)):
            edit(broker, jump=rule(turn))
        assert [message.payload for message in receiving.result()] == payloads


def test_a_filter_passes_large_rows_with_their_message_and_outlasts_a_crash(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    actions = [hook(receiver.url)[0] | {"when": "qos() = 2 AND username() = 'ann'"}, {"republish": {"topic": "out"}}]
    broker = sluice(rules=rule_file(r={"sql": "SELECT payload FROM t", "on_change": ["payload"], "actions": actions}))
    large = "x" * 900_000
    watcher = client(broker)
    watcher.subscribe("out", qos=2)
    client(broker, username="ann").publish("t", b"skipped", 1)
    client(broker, username="ann").publish("t", large.encode(), 2)
    assert [message.qos for message in watcher.receive(2)] == [1, 2]
    wait_for_rows(receiver, 1)
    broker.kill()
    broker.start()
    client(broker, username="ann").publish_all("t", [large.encode(), b"end"], 2)
    assert wait_for_rows(receiver, 2) == [{"payload": large}, {"payload": "end"}]


def test_the_alerts_of_a_gateway_outlast_edits_and_end_with_its_default_key(sluice, client, faulty_receiver):
    receiver = faulty_receiver()

    def rule(limit: int, **key) -> dict:
        sql = f'SELECT clientid, topic FROM "t/+" WHERE payload.temp > {limit}'
        return {"sql": sql, "sustained": {"for": "0s", "resolve": True, **key}, "actions": hook(receiver.url)}

    broker = sluice(rules=rule_file(hot=rule(80)))
    gateway = client(broker, "gw")
    for device in "abc":
        gateway.publish(f"t/{device}", reading(95), 1)
    listed = wait_for_state(broker, "hot", firing=3)["entries"]
    assert [json.loads(entry["key"]) for entry in listed] == [["gw", f"t/{device}"] for device in "abc"]
    edit(broker, hot=rule(85))
    gateway.publish("t/b", reading(20), 1)
    wait_for_rows(receiver, 4)
    edit(broker, hot=rule(85, key="${clientid}"))
    ended = [(row["topic"], row.get("reason")) for row in wait_for_rows(receiver, 5)[3:]]
    assert ended == [("t/b", None), ("t/c", "rule_changed")]
    assert [entry["key"] for entry in wait_for_state(broker, "hot", firing=1)["entries"]] == ["gw"]


def test_a_relaxed_filter_applies_to_known_keys(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    rule = {"sql": SELECT, "actions": hook(receiver.url)}
    broker = sluice(rules=rule_file(calm=rule | {"suppress": {"for": "1h"}, "throttle": {"rate": "1/h"}}))
    client(broker).publish_all("t/1", [reading(1), reading(2)], 1)
    # An edit applies to the inputs after the last checkpoint, and held rows are counted at a checkpoint.
    wait_for(lambda: broker.rule("calm")["held.suppress"] == 1)
    wait_for_rows(receiver, 1)
    edit(broker, calm=rule | {"suppress": {"for": "1s"}, "throttle": {"rate": "9/s"}})
    client(broker).publish("t/1", reading(3), 1)
    assert [row["temp"] for row in wait_for_rows(receiver, 2)] == [1, 3]


def test_invalid_rule_files_at_a_start_leave_the_state_alone(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=rule_file(mean=totals(receiver)))
    client(broker, "a").publish("t/1", reading(5), 1)
    broker.terminate()
    broker.write_rules("state.yaml", "rules: [")
    broker.launch()
    wait_for(lambda: "YAML001" in broker.output)
    broker.kill()
    broker.write_rules("state.yaml", rule_text(mean=totals(receiver)))
    broker.start()
    wait_for_state(broker, "mean", keys=1, inputs=1)
    assert rows(receiver) == []


def test_many_keys_close_over_several_checkpoints_and_a_kill(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    sql = 'SELECT payload.k AS k, last_value(payload.pad) AS pad, count(*) AS n FROM "t/+" '
    rule = {"sql": sql + "GROUP BY k, tumblingwindow(dd, 366)", "actions": hook(receiver.url, body="${k} ${n}")}
    rule["actions"][0]["webhook"] |= {"headers": {"content-type": "text/plain"}}
    broker = sluice(rules=rule_file(many=rule))
    payloads = [json.dumps({"k": k, "pad": "x" * 2000}).encode() for k in range(1500)]
    for _ in range(3):
        client(broker).publish_all("t/1", payloads, 1, window=200)
        broker.kill()
        broker.start()
    wait_for_state(broker, "many", keys=1500, inputs=4500)
    edit(broker, many=rule | {"enable": False})
    wait_for(lambda: receiver.accepted)
    broker.kill()
    broker.start()

    def results() -> set:
        return {(request.headers["Webhook-Id"], request.body) for request in list(receiver.accepted)}

    wait_for(lambda: len(results()) >= 1500, 60)
    assert sorted(body for _, body in results()) == sorted(b"%d 3" % k for k in range(1500))


@pytest.mark.parametrize("policy", ["refuse", "skip"])
def test_a_full_queue_refuses_or_skips_messages(sluice, client, faulty_receiver, policy):
    receiver = faulty_receiver(lambda request, number: receiver.status)
    receiver.status = 503
    rule = {
        "sql": 'SELECT payload.n AS n, payload.pad AS pad, lag(n) AS previous FROM "t/+"',
        "state": {"max_queue_bytes": "64KB", "on_unavailable": policy},
        "actions": hook(receiver.url, buffer={"max_bytes": "64KB", "on_full": "block"}),
    }
    broker = sluice(rules=rule_file(slow=rule))
    device = client(broker, version=5)
    taken = []
    for number in range(5000):
        code = device.publish("t/1", json.dumps({"n": number, "pad": "x" * 2000}).encode(), 1)
        if code >= 0x80 or broker.rule("slow")["failed.exception"]:
            break
        taken.append(number)
    assert (code == 0x97) == (policy == "refuse") and len(taken) < 4000
    wait_for(lambda: "rule_state_unavailable/slow" in alarms(broker))
    receiver.status = 200
    assert [row["n"] for row in wait_for_rows(receiver, len(taken), 60)] == taken
    wait_for(lambda: "rule_state_unavailable/slow" not in alarms(broker))


def test_a_loop_through_state_ends(sluice, client):
    def step(source: str, target: str) -> dict:
        sql = f'SELECT payload, lag(payload) AS previous FROM "{source}"'
        return {"sql": sql, "actions": [{"republish": {"topic": target}}]}

    broker = sluice(rules=rule_file(there=step("a", "b"), back=step("b", "a"), own=step("c", "c")))
    for topic in "ac":
        client(broker).publish(topic, b"x", 1)
    wait_for(lambda: broker.rule("there")["actions.failed"] == 1 and broker.rule("own")["rows"] == 2)
    assert [broker.rule(name)["matched"] for name in ("there", "back", "own")] == [5, 4, 2]


def test_the_command_line_and_the_api_show_the_state(sluice, client):
    hot = {"sql": SELECT + " WHERE temp > 80", "sustained": {"for": "100ms"}}
    broker = serve(sluice, rules=rule_file(hot=hot, plain={"sql": SELECT}))
    broker.api.post("rules", {"id": "mean", "sql": TOTAL + "GROUP BY clientid, qos, hoppingwindow(dd, 300, 100)"}, 201)
    for device in ("炉-1", "b"):
        client(broker, device).publish("t/1", reading(90), 1)
    wait_for_state(broker, "hot", firing=2)
    text = broker.ctl("rules", "state", "hot", "--key", "炉-1").stdout
    assert "Firing       : 2" in text and '["炉-1","t/1"]  firing since' in text and '["b",' not in text
    wait_for_state(broker, "mean", open_windows=6)
    assert [entry["key"] for entry in broker.api.get("rules/mean/state", key='["b",1]')["entries"]] == ['["b",1]']
    assert broker.api.get("rules/mean")["state_kind"] == "window"
    seen = broker.api.role("viewer").get("rules/hot/state")
    assert (seen["firing"], seen["entries"]) == (2, [])
    assert broker.api.error("GET", "rules/nosuch/state")[0] == 404
    with pytest.raises(Refused, match="has no window"):
        broker.ask("rules state", "plain")


def test_a_preview_takes_a_sequence(sluice):
    api = serve(sluice).api
    draft = {
        "kind": "rule",
        "name": "hot",
        "definition": {"sql": SELECT + " WHERE temp > 80", "sustained": {"for": "30s", "resolve": True}},
        "context": {"topic": "t/1", "clientid": "a", "payload": '{"temp": 90}'},
        "later": [{"at": "45s", "payload": '{"temp": 20}'}],
    }
    preview = api.post("preview", draft)
    assert [json.loads(row)["alert"] for row in preview["rows"]] == ["firing", "resolved"]
    assert preview["row_times"] == [30_000, 45_000] and "until" in preview["yaml"]
    assert "needs `at`" in api.post("preview", draft | {"later": [{"payload": "{}"}]})["problems"][0]
