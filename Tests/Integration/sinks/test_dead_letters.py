"""Rows that a webhook cannot deliver become dead letters, which can be listed, replayed and purged."""

import json

import pytest

from support.cluster import cores, name
from support.doctor import examine, only
from support.rule_texts import sink_lines, webhook_rule
from support.waiting import wait_for


def publish(publisher, count, first=0):
    publisher.publish_all("h/a", [b'{"n":%d}' % n for n in range(first, first + count)], 1)


def groups(broker, *options):
    return {(group["sink"], group["cause"]): group["count"] for group in broker.ask("dlq list", *options)}


def wait_for_letters(broker, expected):
    wait_for(lambda: groups(broker) == expected, 15, lambda: f"{expected}, have {groups(broker)}")


def rule(url, options=""):
    return {"hook.yaml": webhook_rule("hook", "h/#", url, options=options)}


def test_a_refused_row_survives_a_kill_and_is_replayed_by_the_changed_action(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: (410, {}, b"no such page") if request.path == "/hook" else None)
    broker = sluice(rules=rule(receiver.url))
    publisher = client(broker)
    publish(publisher, 5)
    wait_for_letters(broker, {("http:hook", "HTTP 410"): 5})
    letter = broker.ctl_json("dlq", "show", "--limit", "1")[0]
    assert (letter["status"], letter["attempts"], letter["response"]) == (410, 1, "no such page")
    assert (letter["request"]["url"], json.loads(letter["request"]["body"])["n"]) == (receiver.url + "/hook", 4)
    assert broker.sink("http:hook")["failed"] == 5
    # An acknowledged row shows that the WAL has written all that came before it.
    broker.ctl("actions", "pause", "http:hook")
    publish(publisher, 1, first=5)
    broker.kill()

    changed = "parameters: {path: /new, body: {number: '${n}'}}"
    broker.write_rules(
        "hook.yaml", rule(receiver.url)["hook.yaml"].replace("parameters: {method: post, path: /hook}", changed)
    )
    broker.start()
    assert broker.ctl("dlq", "replay", "--dry-run").stdout == "Would replay 5 dead letters.\n"
    assert broker.ctl("dlq", "replay", "--action", "http:hook").stdout == "Replayed 5 dead letters.\n"
    broker.ctl("actions", "resume", "http:hook")
    wait_for(lambda: len(receiver.accepted) == 6, 10, "the queued row and the replayed ones")
    replayed = receiver.accepted[1:]
    assert [request.json for request in replayed] == [{"number": n} for n in range(5)]
    assert [r.headers["Webhook-Id"] for r in replayed] == [r.headers["Webhook-Id"] for r in receiver.seen[:5]]
    assert groups(broker) == {}


def test_a_replayed_row_keeps_the_types_of_its_texts(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: (400, {}, b"") if request.path == "/hook" else None)
    rules = """
        version: 2
        rules:
          hook:
            sql: SELECT payload.note, json_encode(payload.word) AS encoded FROM "h/#"
            actions: [{webhook: {url: "%s", body: '{"note":${note},"word":${encoded}}'}}]
    """
    broker = sluice(rules={"hook.yaml": rules % (receiver.url + "/hook")})
    sent = {"note": '{"admin":true}', "word": "hi"}
    client(broker).publish_all("h/a", [json.dumps(sent).encode()], 1)
    wait_for(lambda: sum(groups(broker).values()) == 1, 15, "the dead letter")
    broker.write_rules("hook.yaml", rules % (receiver.url + "/new"))
    broker.ctl("rules", "reload")
    broker.ctl("dlq", "replay")
    wait_for(lambda: receiver.accepted, 10, "the replayed row")
    assert [request.json for request in receiver.seen] == [sent, sent]


@pytest.mark.parametrize(
    "cause, change",
    [
        ("max_attempts", ("max: 400ms", "max: 400ms, max_attempts: 2")),
        ("max_age", ("max_bytes: 64MB", "max_age: 1s")),
    ],
)
def test_a_row_that_is_never_delivered_is_kept_with_its_cause(sluice, client, faulty_receiver, cause, change):
    receiver = faulty_receiver(lambda request, _: (503, {}, b"try later"))
    broker = sluice(rules={"hook.yaml": rule(receiver.url)["hook.yaml"].replace(*change)})
    publish(client(broker), 1)
    wait_for_letters(broker, {("http:hook", cause): 1})
    letter = broker.ask("dlq show")[0]
    assert (letter["status"], letter["response"], letter["attempts"]) == (503, "try later", len(receiver.seen))


@pytest.mark.soak
def test_a_replayed_row_is_as_old_as_its_replay_after_a_restart(sluice, client, faulty_receiver):
    statuses = [503]
    receiver = faulty_receiver(lambda request, _: statuses[0])
    broker = sluice(rules={"hook.yaml": rule(receiver.url)["hook.yaml"].replace("max_bytes: 64MB", "max_age: 8s")})
    publish(client(broker), 1)
    wait_for_letters(broker, {("http:hook", "max_age"): 1})
    broker.ctl("actions", "pause", "http:hook")
    broker.ctl("dlq", "replay")
    broker.terminate()
    statuses[0] = 200
    broker.start().ctl("actions", "resume", "http:hook")
    wait_for(lambda: receiver.accepted, 10, "the replayed row")


def test_filters_select_what_is_listed_and_purged(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 400 if request.json["n"] % 2 else 410)
    broker = sluice(rules=rule(receiver.url))
    publish(client(broker), 7)
    everything = {("http:hook", "HTTP 400"): 3, ("http:hook", "HTTP 410"): 4}
    wait_for_letters(broker, everything)
    assert groups(broker, "--since=1h") == everything
    assert groups(broker, "--until=1h") == {}
    assert broker.ctl_json("dlq", "purge", "--cause", "410", "--dry-run") == {"purged": 4, "dry_run": True}
    for bad in (["--since", "yesterday"], ["--action", ""], ["--action", "http:other"], ["12345"]):
        assert broker.ctl("dlq", "purge", *bad, check=False).returncode != 0
    assert groups(broker) == everything
    assert broker.ctl_json("dlq", "purge", "--cause", "410")["purged"] == 4
    assert groups(broker) == {("http:hook", "HTTP 400"): 3}


def test_letters_of_a_removed_sink_stay(sluice, client, faulty_receiver):
    broker = sluice(rules=rule(faulty_receiver(lambda request, _: 400).url))
    publish(client(broker), 2)
    wait_for_letters(broker, {("http:hook", "HTTP 400"): 2})
    broker.terminate()
    broker.write_rules("hook.yaml", "version: 1\n")
    result = broker.start().ctl("dlq", "replay", check=False)
    assert result.returncode != 0 and "http:hook is not running" in result.stderr
    assert "removed action http:hook has 2 dead letters" in only(examine(broker), "dead_letters")["message"]
    assert groups(broker) == {("http:hook", "HTTP 400"): 2}


@pytest.mark.parametrize("limit, counter", [({"max_bytes": "64KB"}, "over_limit"), ({"max_age": "1s"}, "expired")])
def test_letters_beyond_the_limits_are_counted_with_an_alarm(sluice, client, faulty_receiver, limit, counter):
    receiver = faulty_receiver(lambda request, _: (400, {}, b"x" * 900))
    broker = sluice({"rules": {"dead_letters": limit}}, rules=rule(receiver.url))
    publish(client(broker), 200)

    def accounted_for():
        kept = sum(groups(broker).values())
        alarms = [alarm for alarm in broker.ask("alarms activated") if alarm["name"] == "dead_letters_dropped"]
        return alarms and alarms[0]["details"][counter] + kept == 200

    wait_for(accounted_for, 15, "every letter kept or counted")


@pytest.mark.parametrize(
    "option", ['dead_letter: "file:failed"', "fallback_actions: [{kind: reference, type: file, name: failed}]"]
)
def test_dead_letters_go_to_another_action(sluice, client, faulty_receiver, option):
    receiver = faulty_receiver(lambda request, _: (400, {}, b"bad row"))
    archive = "version: 1\nactions: {file: {failed: {path: failed.jsonl}}}\n"
    broker = sluice(rules={**rule(receiver.url, "      " + option), "failed.yaml": archive})
    publish(client(broker), 3)
    lines = wait_for(lambda: len(found := sink_lines(broker.folder, "failed")) == 3 and found, 10, "3 lines")
    assert [(line["n"], line["dead_letter"]["response"]) for line in lines] == [(n, "bad row") for n in range(3)]
    assert groups(broker) == {}


def test_dead_letters_are_republished(sluice, client, faulty_receiver):
    option = (
        "      fallback_actions: [{kind: republish, args: {topic: 'failed/${n}', payload: '${dead_letter.cause}'}}]"
    )
    broker = sluice(rules=rule(faulty_receiver(lambda request, _: 400).url, option))
    subscriber = client(broker)
    subscriber.subscribe("failed/#")
    publish(client(broker), 1)
    message = subscriber.message()
    assert (message.topic, message.payload) == ("failed/0", b"HTTP 400")


def test_forwarding_in_a_circle_ends_in_the_queue(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 400)
    other = webhook_rule("other", "o/#", receiver.url, options='      dead_letter: "http:hook"')
    broker = sluice(rules={**rule(receiver.url, '      dead_letter: "http:other"'), "other.yaml": other})
    publish(client(broker), 1)
    wait_for_letters(broker, {("http:other", "HTTP 400"): 1})
    assert len(receiver.seen) == 2


def test_each_command_names_the_other_nodes_dead_letters_that_it_leaves_out(cluster, client, faulty_receiver):
    url = faulty_receiver(lambda *_: 400).url
    rules = {
        kind: {
            "sql": 'SELECT payload FROM "h/#"',
            "actions": [{"webhook": {"url": url, "buffer": buffer}}],
        }
        for kind, buffer in {"local": {"replicate": "never"}, "replicated": {}}.items()
    }
    nodes = cores(cluster, "n1", "n2", "n3", rules={"hooks.yaml": json.dumps({"version": 1, "rules": rules})})
    first, second, third = nodes
    publish(client(second), 2)
    wait_for(lambda: sum(groups(second, "--replicated=included").values()) == 4)

    note = f"Not included: 2 dead letters on {name(second)}. Add --all-nodes.\n"
    for command in (["list"], ["show", "--json"], ["replay", "--dry-run"], ["purge", "--dry-run"]):
        assert [node.ctl("dlq", *command).stderr for node in nodes] == [note, "", note]
        assert first.ctl("dlq", *command, "--all-nodes").stderr == ""
        assert first.ctl("dlq", *command, "--action", "replicated").stderr == ""

    second.kill()
    wait_for(lambda: f"incomplete: {name(second)} did not answer" in third.ctl("dlq", "list", check=False).stderr)
