"""A row that cannot be rendered is a dead letter, and a failed row stays until its successor is committed."""

import json

import pytest

from support.archive import query, trace
from support.broker import free_port, to_yaml
from support.cluster import alarms, cores
from support.disk import fill, lasting_disk
from support.rule_texts import sink_lines
from support.waiting import holds_for, wait_for

BAD = "a\nb#"


def rules(*used, **more) -> dict[str, str]:
    rule = {"sql": 'SELECT payload.n AS n, payload.v AS v FROM "t/#"', "actions": list(used)}
    return {"r.yaml": to_yaml({"version": 1, "rules": {"r": rule}} | more) + "\n"}


def edit(broker, files) -> None:
    broker.write_rules("r.yaml", files["r.yaml"])
    broker.ask("rules reload")


def publish(publisher, *values) -> None:
    publisher.publish_all("t/1", [json.dumps({"n": n, "v": v}).encode() for n, v in enumerate(values)], 1)


def letters(broker) -> list[dict]:
    return broker.ask("dlq show")


def wait_for_letters(broker, count: int) -> list[dict]:
    wait_for(lambda: len(letters(broker)) == count, 20, lambda: f"{count} dead letters: {letters(broker)}")
    return letters(broker)


def test_each_sink_type_keeps_a_row_that_it_cannot_render_and_names_the_field(sluice, client):
    server = f"127.0.0.1:{free_port()}"
    database = {"server": server, "database": "d", "username": "u", "sql": "INSERT INTO t VALUES (${v.x})"}
    actions = {
        "headers.Title": {"webhook": {"url": f"http://{server}/", "headers": {"Title": "${v}"}}},
        "url": {"webhook": {"url": f"http://{server}/${{v.x}}"}, "templates": "strict"},
        "order_key": {"webhook": {"url": f"http://{server}/", "order": "key", "order_key": "${v}" * 2000}},
        "topic: mqtt": {"mqtt": {"server": server, "topic": "${v}"}},
        "topic: kafka": {"kafka": {"bootstrap_hosts": server, "topic": "${v}"}},
        "${v.x} in sql": {"pgsql": database, "templates": "strict"},
        "path": {"file": {"path": "out/${v}.jsonl"}},
        "template": {"file": {"path": "lines.jsonl", "template": "${v}"}},
    }
    broker = sluice(rules=rules(*actions.values()))
    value = BAD + "x" * 20_000
    publish(client(broker), value)
    found = sorted(wait_for_letters(broker, len(actions)), key=lambda letter: letter["sink"][-1])
    for field, letter in zip(actions, found, strict=True):
        assert letter["error"].startswith(f"the action cannot render {field}:")
        assert (letter["cause"], json.loads(letter["request"]["body"])) == ("invalid_request", {"n": 0, "v": value})
        counters = broker.sink(letter["sink"])
        assert (counters["received"], counters["failed"], counters["queuing"]) == (1, 1, 0)
    wait_for(lambda: {f"rows_lost:{letter['sink']}" for letter in found} <= set(alarms(broker)))


def test_an_unrendered_row_survives_a_kill_and_is_replayed_once_its_action_is_repaired(sluice, client, faulty_receiver):
    receiver = faulty_receiver()

    def written(text):
        hook = {"webhook": {"url": receiver.url, "headers": {"Title": text}}}
        lines = {"file": {"path": "lines.jsonl", "template": f'"{text}"', "buffer": {"mode": "disk"}}}
        return rules(hook, lines, archive={"flow": {}})

    broker = sluice(rules=written("${v}"))
    publish(client(broker), BAD)
    broker.kill()
    broker.start()
    # A row is removed after its dead letter is stored. A kill between the two gives it another, with the same id.
    sinks = ("http:r~1", "file:r~2")
    wait_for(lambda: len({letter["id"] for letter in letters(broker)}) == 2)
    wait_for(lambda: not any(broker.sink(sink)["cluster_queued"] for sink in sinks))
    found = letters(broker)
    hook_ids, file_ids = ([letter["id"] for letter in found if letter["sink"] == sink] for sink in sinks)
    assert all(len(ids) <= 2 and len(set(ids)) == 1 for ids in (hook_ids, file_ids))
    refused = broker.ctl("dlq", "replay", check=False)
    assert refused.returncode != 0 and "cannot render headers.Title" in refused.stderr
    assert letters(broker) == found

    edit(broker, written("${n}"))
    assert broker.ctl_json("dlq", "replay")["replayed"] == len(found)
    wait_for(lambda: [request.headers["Webhook-Id"] for request in receiver.accepted] == hook_ids)
    assert all((request.headers["Title"], request.json) == ("0", {"n": 0, "v": BAD}) for request in receiver.accepted)
    wait_for(lambda: sink_lines(broker.folder, "lines") == ["0"] * len(file_ids))
    assert letters(broker) == []

    [row] = [row for row in query(broker) if row["event"] == "message.publish"]

    def outcomes():
        return [step["outcome"] for step in trace(broker, row["id"])["steps"] if step["subject"] == "http:r~1"]

    wait_for(lambda: list(dict.fromkeys(outcomes())) == ["dead letter", "replayed", "delivered"], what=outcomes)


def test_on_error_or_a_target_takes_an_unrendered_row_and_a_refused_republish_is_stored(sluice, client):
    hook = {"url": f"http://127.0.0.1:{free_port()}/", "headers": {"Title": "${v}"}}
    broker = sluice(
        rules=rules(
            {"webhook": hook, "on_error": "dead_letter:file:events"},
            {"webhook": hook | {"dead_letter": "file:rows"}},
            {"webhook": hook | {"dead_letter": {"republish": {"topic": "$delayed/never/failed"}}}},
            actions={"file": {"events": {"path": "events.jsonl"}, "rows": {"path": "rows.jsonl"}}},
        )
    )
    publish(client(broker), BAD)
    [event] = wait_for(lambda: sink_lines(broker.folder, "events"))
    [row] = wait_for(lambda: sink_lines(broker.folder, "rows"))
    assert (event["error"], row["v"], row["dead_letter"]["cause"]) == ("bad_argument", BAD, "invalid_request")
    wait_for(lambda: [broker.sink(f"http:r~{place}")["failed"] for place in (1, 2, 3)] == [1, 1, 1])
    assert [letter["sink"] for letter in letters(broker)] == ["http:r~3"]


def test_a_row_stays_queued_while_the_disk_refuses_its_dead_letter(sluice, client, faulty_receiver, tmp_path):
    receiver = faulty_receiver(lambda *_: 400)
    with lasting_disk(tmp_path) as (wrapper, filler):
        config = {"node": {"data_dir": str(tmp_path / "data"), "shards": 1}}
        broker = sluice(config, rules({"webhook": {"url": receiver.url}}), wrapper=wrapper)
        broker.data = filler.parent / "data"
        broker.ask("sinks pause", "http:r~1")
        publisher = client(broker, version=5)
        publish(publisher, "a", "b", "c")
        fill(filler)
        wait_for(lambda: publisher.publish("filler", b"x" * 500_000, qos=1, retain=True) == 0x97, 30, "a full disk")
        broker.ask("sinks resume", "http:r~1")
        wait_for(lambda: len(receiver.seen) == 3 and broker.sink("http:r~1")["queuing"] == 3)
        holds_for(lambda: broker.sink("http:r~1")["failed"] == 0, 0.3, "no row has ended")
        filler.unlink()
        wait_for(lambda: broker.sink("http:r~1")["failed"] == 3)
        assert len(broker.ask("dlq show")) == 3
        assert len(receiver.seen) == 3 and "dead_letters_dropped" not in alarms(broker)


@pytest.mark.failure_detection
def test_republished_dead_letters_reach_a_session_or_are_stored_without_a_quorum(cluster, client, faulty_receiver):
    hook = {"url": faulty_receiver(lambda *_: 400).url, "headers": {"Title": "${v}"}}
    hook["dead_letter"] = {"republish": {"topic": "failed", "payload": "${n}", "qos": 1}}
    survivor, other = cores(cluster, "a", "b", rules=rules({"webhook": hook}))
    collector = client(survivor, "collector", clean=False)
    collector.subscribe("failed", qos=1)
    publish(client(other), "refused", BAD)
    assert sorted(message.payload for message in collector.receive(2)) == [b"0", b"1"]
    wait_for(lambda: sum(node.sink("http:r~1")["failed"] for node in (survivor, other)) == 2)
    assert letters(survivor) == []
    collector.disconnect()

    other.kill()
    wait_for(lambda: "sessions_unavailable" in alarms(survivor), 30)
    before = survivor.sink("http:r~1")["failed"]
    publish(client(survivor), "late", BAD)
    wait_for(lambda: survivor.sink("http:r~1")["failed"] == before + 2, 20)
    other.start()
    wait_for(lambda: survivor.ctl("dlq", "list", check=False).returncode == 0, 30)
    assert sorted(letter["cause"] for letter in letters(survivor)) == ["HTTP 400", "invalid_request"]
