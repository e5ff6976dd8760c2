"""A QoS 1 or 2 message on which a rule fails becomes a dead letter of that rule, which a replay evaluates again."""

import json
import subprocess

import pytest

from support.archive import PUBLISHED, archives, query, trace
from support.barrier import wait_until_settled
from support.broker import binary, to_yaml
from support.cluster import KEEPING, alarms, cores
from support.disk import fill, lasting_disk
from support.mqtt import Closed
from support.replication import destroy, log_leader
from support.rule_texts import sink_lines
from support.waiting import wait_for

FAILING = 'SELECT 100 div payload.zero AS n FROM "t/#"'
CORRECT = 'SELECT payload.n AS n FROM "t/#"'


def text(**rules) -> str:
    return to_yaml({"version": 1, "rules": rules})


def rule(sql: str, *actions, **options) -> dict:
    return {"sql": sql, "actions": list(actions), **options}


def edit(broker, **rules) -> None:
    broker.write_rules("rules.yaml", text(**rules))
    broker.ask("rules reload")


def publish(publisher, numbers, qos=1, **more) -> None:
    publisher.publish_all("t/1", [json.dumps({"n": number, "zero": 0, **more}) for number in numbers], qos)


def groups(broker) -> dict:
    return {(group["sink"], group["cause"]): group["count"] for group in broker.ask("dlq list")}


def numbers(receiver, path: str) -> list:
    return [request.json["n"] for request in receiver.accepted if request.path == path]


def republish(topic: str, **options) -> dict:
    return {"republish": {"topic": topic, "payload": "${.}", "qos": 1}, **options}


def test_a_republish_that_cannot_be_retained_leaves_a_dead_letter_and_the_old_value(sluice, client):
    copy = {"republish": {"topic": "state", "payload": "${payload}", "qos": 1, "retain": True}}
    rules = {"rules.yaml": text(copy=rule('SELECT payload FROM "t/#"', copy))}
    broker = sluice({"retainer": {"max_payload_size": "4B"}}, rules)
    device = client(broker)
    device.publish_all("t/1", ["old", "too large"], qos=1)
    (letter,) = wait_for(lambda: broker.ask("dlq show"), what="the dead letter")
    assert "retainer.max_payload_size" in json.dumps(letter)
    device.subscribe("state")
    assert device.message().payload == b"old"


def test_a_failed_message_survives_a_kill_and_is_replayed_for_its_rule_alone(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    other = rule(CORRECT, {"webhook": receiver.url + "/other"})
    hook = {"webhook": receiver.url + "/broken"}
    broker = sluice(rules={**archives(flow={}), "rules.yaml": text(broken=rule(FAILING, hook), other=other)})
    publisher = client(broker)
    publish(publisher, [0], qos=0)
    publish(publisher, [1, 2])
    publish(publisher, [3], qos=2)
    broker.kill()

    assert groups(broker.start()) == {("rule:broken", "arithmetic"): 3}
    letter = broker.ask("dlq show")[0]
    assert (letter["rule"], letter["request"]["url"]) == ("broken", "t/1")
    assert json.loads(letter["request"]["body"])["n"] == 1
    result = broker.ctl("dlq", "replay", check=False)
    assert result.returncode == 1 and "3 left: the rule broken still fails with arithmetic" in result.stderr
    assert broker.ctl("dlq", "replay", "--action", "broken", "--to", "other", check=False).returncode == 1
    assert broker.ask("dlq show")[0] == letter

    subscriber = client(broker)
    subscriber.subscribe("t/#", qos=1)
    edit(broker, broken=rule(CORRECT, hook), other=other)
    assert broker.ctl("dlq", "replay", "--action", "broken").stdout == "Replayed 3 dead letters.\n"
    wait_for(lambda: numbers(receiver, "/broken") == [1, 2, 3], what=lambda: receiver.accepted)
    assert groups(broker) == {}
    assert broker.rule("other")["matched"] == 0
    subscriber.nothing_came("t/1")

    def outcomes() -> list[tuple[str, str]]:
        found = trace(broker, letter["message_id"])["steps"]
        return [(s["subject"], s["outcome"]) for s in found if "broken" in s["subject"]]

    expected = [
        ("broken", "failed"),
        ("broken", "passed"),
        ("rule:broken", "dead letter"),
        ("rule:broken", "replayed"),
        ("http:broken~1", "delivered"),
    ]
    wait_for(lambda: outcomes() == expected, what=outcomes)


def test_a_replay_sees_all_columns_of_the_original_message(sluice, client):
    out = {"file": {"path": "out.jsonl"}}
    everything = rule('SELECT * FROM "t/#"', out, payload_encoding="base64")
    reference = {**everything, "actions": [{"file": {"path": "reference.jsonl"}}]}
    broker = sluice(rules={"rules.yaml": text(broken=rule(FAILING, out), reference=reference)})
    client(broker, "设备-1", version=5, username="u").publish(
        "t/温度", bytes(range(256)), 1, retain=True, properties={0x03: "image/png", 0x26: [("a", "b")]}
    )
    edit(broker, broken=everything, reference=reference)
    assert broker.ask("dlq replay")["replayed"] == 1
    replayed = wait_for(lambda: sink_lines(broker.folder, "out"))[0]
    original = wait_for(lambda: sink_lines(broker.folder, "reference"))[0]
    assert replayed == {**original, "metadata": {"rule_id": "broken"}}


def test_only_the_rows_that_an_action_failed_on_are_replayed_and_only_to_it(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    hook = {"webhook": receiver.url + "/all"}
    sql = 'FOREACH payload.points AS p DO p.n AS n, p.name AS name FROM "t/#"'
    broker = sluice(rules={"rules.yaml": text(split=rule(sql, republish("out/${name}"), hook))})
    subscriber = client(broker)
    subscriber.subscribe("out/#", qos=1)
    publish(client(broker), [0], points=[{"n": n, "name": name} for n, name in enumerate(["a", "#", "b", "+"])])
    assert [message.topic for message in subscriber.receive(2)] == ["out/a", "out/b"]
    assert groups(broker) == {("rule:split", "bad_argument"): 1}

    # The republish has another position, and so another id.
    half = sql.replace("p.name", "replace(p.name, '#', 'hash')")
    edit(broker, split=rule(half, hook, republish("out/${name}")))
    assert broker.ask("dlq replay")["replayed"] == 1
    assert subscriber.message().topic == "out/hash"
    assert groups(broker) == {("rule:split", "bad_argument"): 1}

    edit(broker, split=rule(sql, hook))
    assert "no longer has the action" in next(iter(broker.ask("dlq replay")["reasons"]))
    edit(broker, split=rule(sql, hook, republish("out/point/${n}")))
    assert broker.ask("dlq replay")["replayed"] == 1
    assert subscriber.message().topic == "out/point/3"
    subscriber.nothing_came("out/x")
    assert groups(broker) == {}
    wait_for(lambda: numbers(receiver, "/all") == [0, 1, 2, 3])
    assert broker.sink("split")["received"] == 4


def test_failed_conditions_and_results_are_kept_unless_on_error_takes_them(sluice, client):
    def rules(condition: str, topic: str) -> str:
        return to_yaml({
            "version": 1,
            "actions": {"file": {"errors": {"path": "errors.jsonl"}}},
            "rules": {
                "taken": rule(FAILING, {"console": {}}, on_error="dead_letter:file:errors"),
                "guarded": rule(CORRECT, republish("out/guarded", when=condition)),
                "stateful": rule(
                    "SELECT payload.n AS n, lag(payload.n) AS last, '#' AS bad FROM \"t/#\"", republish(topic)
                ),
            },
        })  # fmt: skip

    broker = sluice(rules={"rules.yaml": rules("1 div (n - 7) = 0", "out/${bad}")})
    subscriber = client(broker)
    subscriber.subscribe("out/#", qos=1)
    publish(client(broker), [7])
    expected = {("rule:guarded", "arithmetic"): 1, ("rule:stateful", "bad_argument"): 1}
    wait_for(lambda: groups(broker) == expected, what=lambda: groups(broker))
    assert wait_for(lambda: sink_lines(broker.folder, "errors"))[0]["error"] == "arithmetic"
    broker.write_rules("rules.yaml", rules("n = 7", "out/stateful"))
    broker.ask("rules reload")
    assert broker.ask("dlq replay")["replayed"] == 2
    got = {message.topic: json.loads(message.payload)["n"] for message in subscriber.receive(2)}
    assert got == {"out/guarded": 7, "out/stateful": 7}


def test_failed_rows_repeat_their_payload_for_on_error_up_to_a_limit(sluice, client):
    sql = 'FOREACH payload.points AS p DO p AS n FROM "t/#"'

    def rules(condition: str) -> str:
        return to_yaml({
            "version": 1,
            "actions": {"file": {"errors": {"path": "errors.jsonl"}}},
            "rules": {"split": rule(sql, republish("out", when=condition, on_error="dead_letter:file:errors"))},
        })  # fmt: skip

    broker = sluice(rules={"rules.yaml": rules("1 div (n - n) = 0")})
    subscriber = client(broker)
    subscriber.subscribe("out", qos=1)
    publish(client(broker), [0], points=list(range(100)), padding="x" * 900_000)
    assert groups(broker) == {("rule:split", "arithmetic"): 1}
    assert broker.sink("file:errors")["received"] == 10

    broker.write_rules("rules.yaml", rules("n >= 0"))
    broker.ask("rules reload")
    assert broker.ask("dlq replay")["replayed"] == 1
    assert [json.loads(message.payload)["n"] for message in subscriber.receive(90)] == list(range(10, 100))


def test_a_replay_keeps_what_a_disabled_action_or_a_throttle_would_discard(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    hook = {"url": receiver.url + "/hook"}
    broker = sluice(rules={"rules.yaml": text(broken=rule(FAILING, {"webhook": hook}))})
    publish(client(broker), range(3))
    edit(broker, broken=rule(CORRECT, {"webhook": {**hook, "enable": False}}))
    assert broker.ask("dlq replay")["skipped"] == 3
    edit(broker, broken=rule(CORRECT, {"webhook": hook}, throttle={"rate": "1/h"}))
    assert broker.ask("dlq replay")["skipped"] == 2
    edit(broker, broken=rule(CORRECT, {"webhook": hook}))
    assert broker.ask("dlq replay")["replayed"] == 2
    wait_for(lambda: numbers(receiver, "/hook") == [0, 1, 2], what=lambda: receiver.accepted)


def test_a_rule_that_always_fails_evicts_only_its_own_dead_letters(sluice, client, faulty_receiver):
    hook = {"webhook": faulty_receiver(lambda request, _: 400).url}
    rules = text(
        flood=rule(FAILING, hook),
        rare=rule(FAILING.replace("t/#", "rare"), hook),
        refused=rule(CORRECT.replace("t/#", "rare"), hook),
    )
    limits = {"rules": {"dead_letters": {"max_bytes": "64KB", "max_bytes_per_rule": "64KB"}}}
    broker = sluice(limits, rules={**archives(flow={}), "rules.yaml": rules})
    publisher = client(broker)
    publisher.publish("rare", b'{"n": 1, "zero": 0}', 1)
    publish(publisher, range(500), pad="x" * 1000)
    wait_for(lambda: "dead_letters_dropped" in alarms(broker))
    wait_for(lambda: len(groups(broker)) == 3)
    found = groups(broker)
    kept = found.pop(("rule:flood", "arithmetic"))
    assert found == {("rule:rare", "arithmetic"): 1, ("http:refused~1", "HTTP 400"): 1}
    assert 10 < kept < 64
    alarm = next(alarm for alarm in broker.ask("alarms activated") if alarm["name"] == "dead_letters_dropped")
    assert (alarm["details"]["over_rule_limit"], alarm["details"]["over_limit"]) == (500 - kept, 0)
    last = query(broker, "--topic", "t/1", *PUBLISHED)[-20:]
    fates = (trace(broker, row["id"])["steps"] for row in last)
    assert any((step["subject"], step["outcome"]) == ("rule:flood", "dropped") for steps in fates for step in steps)


def test_a_cluster_keeps_them_when_their_node_is_lost(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    hook = {"webhook": receiver.url + "/hook"}
    nodes = cores(cluster, "n1", "n2", "n3", config=KEEPING)
    edit(nodes[0], broken=rule(FAILING, hook))
    lost = next(node for node in nodes[1:] if node is not log_leader(nodes))
    wait_until_settled(nodes)
    publish(client(lost), range(5))
    destroy(lost)
    others = [node for node in nodes if node is not lost]
    for node in others:
        listed = node.ctl_json("dlq", "list", "--with-rules")
        assert [(group["sink"], group["count"]) for group in listed] == [("rule:broken", 5)]
    assert others[0].ctl_json("dlq", "list", "--action", "broken") == listed
    assert "rule:broken" in others[0].ctl("dlq", "list").stdout
    of_actions = others[0].ctl("dlq", "list", "--json")
    assert json.loads(of_actions.stdout) == [] and "5 dead letters of rules" in of_actions.stderr
    edit(nodes[0], broken=rule(CORRECT, hook))
    for node in others:
        wait_for(lambda node=node: node.ask("rules show", "broken")["sql"] == CORRECT)
    assert others[-1].ctl_json("dlq", "replay")["replayed"] == 5
    wait_for(lambda: numbers(receiver, "/hook") == list(range(5)), what=lambda: receiver.accepted)
    assert others[0].ctl_json("dlq", "list", "--with-rules") == []


def test_a_message_whose_dead_letter_does_not_fit_on_the_disk_is_not_acknowledged(sluice, client, tmp_path):
    with lasting_disk(tmp_path) as (wrapper, filler):
        rules = {"rules.yaml": text(broken=rule(FAILING, republish("out")))}
        broker = sluice({"node": {"data_dir": str(tmp_path / "data")}}, rules=rules, wrapper=wrapper)
        fill(filler)
        acknowledged = 0
        with pytest.raises((Closed, ConnectionError)):
            publisher = client(broker)
            # Less than the rule's bound, and more than the WAL has set aside.
            for number in range(70):
                publish(publisher, [number], pad="x" * 100_000)
                acknowledged += 1
        filler.unlink()

        def kept() -> int:
            # The admin socket is on that disk.
            command = [*wrapper, binary(), "ctl", "--config", broker.config, "dlq", "list", "--with-rules", "--json"]
            return sum(group["count"] for group in json.loads(subprocess.check_output(command, timeout=30)))

        # The message that was refused may have been written too.
        wait_for(lambda: kept() - acknowledged in (0, 1), what=lambda: (kept(), acknowledged))
