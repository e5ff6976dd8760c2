"""A trace tells what happened then: it reads the archive's records, not the rules of today."""

import json
import shutil
import time

import duckdb
import pytest

from support.api import serve_cluster
from support.archive import PUBLISHED, archives, command, finished_rows, folder, query, steps, trace, wait_until_written
from support.broker import to_yaml
from support.cluster import KEEPING, cores, join, name
from support.waiting import wait_for


def rules(**entries) -> dict[str, str]:
    return {**archives(flow={}), "rules.yaml": to_yaml({"version": 1, "rules": entries})}


def rule(*actions, where="", **options) -> dict:
    return {"sql": f'SELECT payload.n AS n FROM "t/#" {where}', "actions": list(actions), **options}


def identifiers(broker, topic="t/1") -> list[str]:
    return [row["id"] for row in query(broker, "--topic", topic, *PUBLISHED)]


def outcomes(broker, identifier: str) -> list[tuple]:
    found = [step for step in trace(broker, identifier)["steps"] if step["stage"] == "sink"]
    return [(step["outcome"], step.get("status"), step.get("attempts")) for step in found]


def publish(publisher, numbers, **more) -> None:
    publisher.publish_all("t/1", [json.dumps({"n": number, **more}) for number in numbers], qos=1)


def edit(broker, **entries) -> None:
    broker.write_rules("rules.yaml", rules(**entries)["rules.yaml"])
    broker.ask("rules reload")


def test_each_rule_s_and_action_s_result_outlasts_edits_and_a_restart(sluice, client, faulty_receiver):
    hook = {"webhook": {"url": faulty_receiver().url}}
    written = rules(
        passes=rule(hook, {**hook, "when": "n > 9"}, {"file": {"path": "out.jsonl"}}),
        filters=rule(hook, where="WHERE payload.n > 9"),
        fails={**rule(hook), "sql": 'SELECT 1 div (payload.n - 1) AS n FROM "t/#"'},
        holds=rule(hook, on_change="n", state={"scope": "node"}),
    )
    broker = sluice(rules=written)
    publish(client(broker), [1, 1])
    identifier = identifiers(broker)[1]
    expected = {
        ("rule", "passes", "passed"),
        ("rule", "filters", "selected nothing"),
        ("rule", "fails", "failed"),
        ("sink", "rule:fails", "dead letter"),
        ("rule", "holds", "held back"),
        ("sink", "http:passes~1", "delivered"),
        ("sink", "http:passes~2", "skipped"),
        ("sink", "file:passes~3", "delivered"),
    }
    wait_for(lambda: expected <= steps(trace(broker, identifier)), what=lambda: trace(broker, identifier))
    edit(broker, filters=rule(hook), holds=rule(hook, on_change="n", state={"scope": "node"}))
    broker.kill()
    story = trace(broker.start(), identifier)
    assert {step for step in steps(story) if step[0] in ("rule", "sink")} == expected
    results = {
        step["subject"]: (step["generation"], step["changed"]) for step in story["steps"] if step["stage"] == "rule"
    }
    assert results == {"passes": (1, True), "filters": (1, True), "fails": (1, True), "holds": (1, False)}
    assert (story["recorded"], "dropped" in json.dumps(story["steps"])) == (True, False)

    assert not {row["event"] for row in finished_rows(broker)} & {"rules", "outcome"}
    records = f"read_json('{folder(broker)}/@trace/*/*/*.ndjson.zst')"
    found = duckdb.sql(f"SELECT step.action FROM (SELECT unnest(steps) AS step FROM {records} WHERE event = 'outcome')")
    assert sorted(found.fetchall()) == [("file:passes~3",)] * 2 + [("http:holds~1",)] + [("http:passes~1",)] * 2


def test_rows_of_one_batch_have_their_own_outcomes_and_a_replay_adds_one(sluice, client, faulty_receiver):
    refused = {3}
    receiver = faulty_receiver(lambda request, _: 400 if refused & {row["n"] for row in request.json} else 201)
    broker = sluice(
        rules=rules(r=rule({"webhook": {"url": receiver.url, "batch": {"max_messages": 6, "max_wait": "5s"}}}))
    )
    publish(client(broker), range(6))
    # Each request that had a row counts as one of its attempts.
    expected = [[("delivered", 201, 2)]] * 3 + [[("dead letter", 400, 3)]] + [[("delivered", 201, 3)]] * 2
    ids = identifiers(broker)
    wait_for(lambda: [outcomes(broker, identifier) for identifier in ids] == expected)
    refused.clear()
    edit(broker, r=rule({"webhook": {"url": receiver.url, "batch": {"max_messages": 6, "max_wait": "1ms"}}}))
    broker.ctl("dlq", "replay")
    story = [("dead letter", 400, 3), ("replayed", None, None), ("delivered", 201, 1)]
    wait_for(lambda: outcomes(broker, ids[3]) == story)
    [archive] = [sink for sink in broker.ctl_json("actions", "list") if sink["type"] == "archive"]
    assert archive["metrics"]["success"] == len(query(broker))


def test_a_replayed_dead_letter_is_queued_again_and_a_replay_of_the_archive_says_so(sluice, client, faulty_receiver):
    status = [400]
    hook = {"url": faulty_receiver(lambda *_: status[0]).url, "retry": {"initial": "50ms", "max": "200ms"}}
    hook["circuit_breaker"] = {"open_for": "200ms"}
    broker = sluice(rules=rules(r=rule({"webhook": hook})))
    publish(client(broker), [1])
    [identifier] = identifiers(broker)

    def story():
        return [outcome[0] for outcome in outcomes(broker, identifier)]

    wait_for(lambda: story() == ["dead letter"])
    status[0] = 503
    broker.ctl("dlq", "replay")
    wait_for(lambda: story() == ["dead letter", "replayed", "queued"])
    status[0] = 200
    wait_for(lambda: story() == ["dead letter", "replayed", "delivered"])
    assert "replay of the archive" not in json.dumps(trace(broker, identifier))
    command(broker, "archive", "replay", "--id", identifier, "--to-action", "http:r~1")
    wait_for(lambda: story()[3:] == ["delivered"])
    found = [step for step in trace(broker, identifier)["steps"] if step["stage"] == "sink"]
    assert "replay of the archive" in found[-1]["detail"]


def test_a_republished_dead_letter_and_its_parent_name_each_other(sluice, client, faulty_receiver):
    hook = {"url": faulty_receiver(lambda *_: 400).url, "dead_letter": {"republish": {"topic": "dead/1"}}}
    broker = sluice(rules=rules(r=rule({"webhook": hook})))
    publish(client(broker), [1])
    [parent], [child] = identifiers(broker), wait_for(lambda: identifiers(broker, "dead/1"))
    wait_for(lambda: child in [step.get("message") for step in trace(broker, parent)["steps"]])
    assert trace(broker, child)["steps"][0]["message"] == parent


def test_a_row_is_queued_until_another_core_delivers_it(cluster, client, faulty_receiver):
    status = [503]
    hook = {"url": faulty_receiver(lambda *_: status[0]).url, "retry": {"initial": "50ms", "max": "200ms"}}
    hook["circuit_breaker"] = {"open_for": "200ms"}
    first, second, third = serve_cluster(cluster, rules=rules(r=rule({"webhook": hook})))
    publish(client(third), [1])
    [identifier] = identifiers(first)
    wait_for(lambda: outcomes(second, identifier) == [("queued", None, None)])
    third.terminate()
    wait_for(lambda: outcomes(second, identifier) == [("queued", None, None)])
    status[0] = 200
    wait_for(lambda: [outcome[:2] for outcome in outcomes(first, identifier)] == [("delivered", 200)])


def test_rows_that_a_replicant_delivers_as_it_stops_have_their_outcomes(cluster, client, faulty_receiver):
    batch = {"max_messages": 100, "max_wait": "50s"}
    hook = {"url": faulty_receiver().url, "batch": batch, "buffer": {"replicate": "never"}}
    written = rules(r=rule({"webhook": hook}, {"file": {"path": "out.jsonl", "batch": batch}}))
    [core] = cores(cluster, "n1", config=KEEPING, rules=written)
    added = cluster("r", role="replicant", config=KEEPING)
    join(added, core)
    wait_for(lambda: "flow" in added.ctl("rules", "list").stdout)
    publish(client(added), [1])
    added.terminate()
    wait_for(lambda: name(added) not in core.ctl("cluster", "status").stdout)
    [identifier] = identifiers(core)
    assert [outcome[0] for outcome in outcomes(core, identifier)] == ["delivered"] * 2


@pytest.mark.parametrize("policy", ["drop_oldest", "drop_newest"])
def test_a_row_that_a_full_buffer_drops_says_so(sluice, client, policy):
    hook = {"url": "http://127.0.0.1:9/", "buffer": {"max_bytes": "64KB", "on_full": policy}}
    broker = sluice(rules=rules(r={**rule({"webhook": hook}), "sql": 'SELECT payload FROM "t/#"'}))
    publish(client(broker), range(60), padding="x" * 4000)
    ids = identifiers(broker)
    dropped, queued = (ids[20], ids[-1]) if policy == "drop_oldest" else (ids[-1], ids[1])
    wait_for(lambda: outcomes(broker, dropped) == [("dropped", None, None)])
    assert "queue_full" in json.dumps(trace(broker, dropped))
    assert outcomes(broker, queued) == [("queued", None, None)]


def test_rows_that_are_dropped_from_the_disk_unread_say_so(sluice, client):
    def written(max_bytes):
        hook = {"url": "http://127.0.0.1:9/", "buffer": {"max_bytes": max_bytes, "on_full": "drop_oldest"}}
        return {**rule({"webhook": hook}), "sql": 'SELECT payload FROM "t/#"'}

    broker = sluice(rules=rules(r=written("64MB")))
    publish(client(broker), range(150), padding="x" * 50_000)
    edit(broker, r=written("200KB"))
    ids = [row["id"] for row in query(broker, "--select", "id", *PUBLISHED)]
    wait_for(
        lambda: [outcomes(broker, ids[index])[0][0] for index in (10, 140, -1)] == ["dropped", "dropped", "queued"]
    )


def test_a_disabled_action_s_row_is_queued_and_a_removed_one_s_a_dead_letter(sluice, client):
    hook = {"url": "http://127.0.0.1:9/"}
    broker = sluice(rules=rules(r=rule({"webhook": hook})))
    publish(client(broker), [1])
    [identifier] = identifiers(broker)
    edit(broker, r=rule({"webhook": {**hook, "enable": False}}))
    wait_for(lambda: "disabled" in json.dumps(trace(broker, identifier)["steps"]))
    assert outcomes(broker, identifier) == [("queued", None, None)]
    edit(broker, r=rule({"function": "console"}))
    wait_for(lambda: outcomes(broker, identifier) == [("dead letter", None, None)])
    broker.ctl("dlq", "purge")
    wait_for(lambda: outcomes(broker, identifier) == [("dead letter", None, None), ("dropped", None, None)])


def test_a_republished_message_and_its_parent_name_each_other(sluice, client):
    broker = sluice(rules=rules(r=rule({"republish": {"topic": "alert/${n}"}})))
    publish(client(broker), [7])
    [parent], [child] = identifiers(broker), identifiers(broker, "alert/7")
    [link] = [step for step in trace(broker, parent)["steps"] if step["outcome"] == "republished"]
    assert (link["message"], link["rule"], "alert/7" in link["detail"]) == (child, "r", True)
    story = trace(broker, child)
    assert story["steps"][0]["message"] == parent
    assert ("subscriber", "", "dropped") in steps(story) - steps(trace(broker, parent))


def test_a_message_without_records_is_evaluated_again_and_says_so(sluice, client):
    broker = sluice(rules=rules(r=rule({"function": "console"})))
    publish(client(broker), [1])
    broker.terminate()
    shutil.rmtree(folder(broker) / "@trace")
    story = trace(broker.start(), identifiers(broker)[0])
    assert (story["recorded"], [gap["cause"] for gap in story["coverage"]]) == (False, ["deleted"])
    broker.terminate()
    # Version 0.2 wrote neither.
    for record in folder(broker).glob(".coverage-*"):
        record.unlink()
    story = trace(broker.start(), identifiers(broker)[0])
    assert (story["recorded"], ("rule", "r", "passed") in steps(story)) == (False, True)
    assert any("evaluated again" in note for note in story["notes"])


def test_a_crash_is_named_without_recorded_deliveries_and_so_is_the_lack_of_events(sluice, client):
    broker = sluice(rules=archives(flow={"trigger": "t/1"}, bare={"trigger": "t/2", "events": False}))
    subscriber, publisher = client(broker, "absent", clean=False), client(broker)
    subscriber.subscribe("t/1")
    subscriber.disconnect()
    # A client that left within the message's millisecond may have got it, so the trace would not name it.
    left = time.time()
    wait_for(lambda: time.time() > left + 0.002, what="a later millisecond")
    for topic, qos in ("t/1", 0), ("t/2", 1):
        publisher.publish(topic, "x", qos=qos)
    [queued], [bare] = identifiers(broker), identifiers(broker, "t/2")

    def causes(identifier):
        found = broker.ask("trace message", identifier)["steps"]
        return [(step["subject"], step["cause"]) for step in found if step["outcome"] == "not recorded"]

    assert (causes(queued), causes(bare)) == ([], [("", "no_drops")])
    broker.kill()
    broker.start()
    assert causes(queued) == [("absent", "restart")]
    client(broker, "absent", clean=False).nothing_came("marker")
    assert causes(queued) == [("", "restart")]
    assert "may have been lost" in command(broker, "trace", "message", queued).stdout


def test_a_waiting_message_says_until_when_and_an_archive_of_everything_has_a_refused_delay(sluice, client):
    broker = sluice(rules=archives(flow={}))
    publisher = client(broker)
    for topic in ("$delayed/soon/t/1", "$delayed/86400/t/1"):
        publisher.publish(topic, "x", qos=1)
    [waiting] = broker.ask("delayed list")
    wait_until_written(broker)
    text = command(broker, "trace", "message", waiting["msgid"], "--timezone", "UTC").stdout
    assert f"delayed until {waiting['expected_at'][:10]}" in text and "on t/1" in text and "Note" not in text
    [refused] = query(broker, "--event", "message.dropped")
    assert (refused["topic"], refused["reason"]) == ("$delayed/soon/t/1", "topic_refused")
