"""`sluice archive replay`, `sluice trace`, and their REST routes."""

import json
import re
import signal

from support.api import serve
from support.archive import BINARY, GBK, PUBLISHED, archives, background, command, parse, query, steps, trace
from support.cluster import KEEPING, cores, name
from support.rule_texts import republish_rule, webhook_rule
from support.state import rule_file
from support.waiting import HANG_TIMEOUT, wait_for

FLOW = archives(flow={})
PERSISTENT = {"version": 5, "clean": False, "properties": {0x11: 3600}}
USER_PROPERTY = 0x26


def replay(broker, *arguments: str, check=True):
    return command(broker, "archive", "replay", *arguments, check=check)


def test_replay_to_a_topic_keeps_the_messages(sluice, client):
    broker = sluice(rules={**FLOW, "echo.yaml": republish_rule("echo", "again/#", "echo", payload="seen")})
    publisher, subscriber = client(broker, version=5), client(broker, version=5)
    properties = {0x03: "raw", 0x08: "answers", 0x09: b"\xff\0", USER_PROPERTY: [("k", "2"), ("k", "1")]}
    sent = [(data, qos) for qos in (0, 1, 2) for data in (BINARY, GBK, b"", b'{"a": 1.0}')]
    for data, qos in sent:
        publisher.publish("t/1", data, qos=qos, properties=properties)
    publisher.publish("state", "on", qos=1, retain=True)
    originals = query(broker, *PUBLISHED)
    # Retain As Published
    subscriber.subscribe("again/#", "echo", qos=2, options=0x08)

    assert replay(broker, "--to-topic", "again/${topic}", "--dry-run").stdout == "Would replay 13 messages.\n"
    assert replay(broker, "--to-topic", "again/${topic}").stdout == "Replayed 13 messages.\n"
    *messages, state = subscriber.receive(13)
    assert [(m.topic, m.payload, m.qos) for m in messages] == [("again/t/1", data, qos) for data, qos in sent]
    for message, original in zip(messages, originals, strict=False):
        key, value = message.properties[USER_PROPERTY].pop()
        assert (key, value.split()[0]) == ("sluice-replay-of", original["id"])
        assert message.properties == properties
    assert (state.topic, state.retain) == ("again/state", False)
    subscriber.nothing_came("marker")

    replay(broker, "--topic", "state", "--to-topic", "again/state", "--keep-retain", "--through-rules")
    assert {(m.topic, m.retain) for m in subscriber.receive(2)} == {("again/state", True), ("echo", False)}
    assert query(broker, "--topic", "again/#", *PUBLISHED) == []


def test_a_replay_through_the_rules_runs_those_with_only_filters(sluice, client):
    changes = {
        "sql": 'SELECT payload FROM "again"',
        "on_change": ["payload"],
        "actions": [{"republish": {"topic": "changes"}}],
    }
    broker = sluice(rules={**FLOW, **rule_file(changes=changes)})
    client(broker).publish_all("t", ["1", "1", "2", "2", "3"], qos=1)
    subscriber = client(broker)
    subscriber.subscribe("changes", qos=1)
    assert replay(broker, "--topic", "t", "--to-topic", "again", "--through-rules").stdout == "Replayed 5 messages.\n"
    assert [message.payload for message in subscriber.receive(3)] == [b"1", b"2", b"3"]


def test_replay_fills_a_new_webhook(sluice, client, faulty_receiver):
    broker, receiver = sluice(rules=FLOW), faulty_receiver()
    client(broker, "dev").publish_all("t/1", [json.dumps({"n": n}) for n in range(30)], qos=1)
    broker.write_rules("hook.yaml", webhook_rule("hook", "t/#", receiver.url))
    broker.ask("rules reload")
    replay(broker, "--to-rule", "hook", "--where", "payload.n >= 10")
    wait_for(lambda: len(receiver.accepted) >= 20)
    bodies = sorted((request.json for request in receiver.accepted), key=lambda body: body["n"])
    assert bodies == [{"clientid": "dev", "n": n} for n in range(10, 30)]

    replay(broker, "--to-action", "http:hook", "--limit", "5")
    wait_for(lambda: len(receiver.accepted) >= 25)
    assert sorted(json.loads(request.json["payload"])["n"] for request in receiver.accepted[20:]) == list(range(5))
    assert len(query(broker, *PUBLISHED)) == 30


def test_a_replay_needs_exactly_one_existing_target(sluice):
    broker = sluice(rules=FLOW)
    for arguments in ([], ["--to-topic=a", "--to-rule=b"], ["--to-topic=a", "--rate=0/s"]):
        assert replay(broker, *arguments, check=False).returncode == 2
    for option in ("--to-rule=absent", "--to-action=http:absent"):
        result = replay(broker, option, check=False)
        assert result.returncode != 0
        assert "absent" in result.stderr


def test_a_cancelled_replay_continues_at_its_cursor(sluice, client):
    broker = sluice(rules=FLOW)
    client(broker).publish_all("t", map(str, range(300)), qos=1)
    subscriber = client(broker)
    subscriber.subscribe("again", qos=1)
    # At this rate it would last five minutes.
    with background(broker, "archive", "replay", "--to-topic", "again", "--rate", "1/s") as (process, lines):
        subscriber.until(lambda: len(subscriber.messages) >= 2)
        process.send_signal(signal.SIGINT)
        assert process.wait(HANG_TIMEOUT) == 1
    assert "Cancelled." in "".join(lines)
    replay(broker, "--to-topic", "again", "--speed", "100x", "--cursor", re.search(r"--cursor (\S+)", lines[-1])[1])
    assert [int(message.payload) for message in subscriber.receive(300)] == list(range(300))
    subscriber.nothing_came("marker")


def test_a_trace_follows_a_message_across_nodes(cluster, client, faulty_receiver):
    rules = {
        **archives(flow={"deliveries": ["t/#"]}),
        "good.yaml": webhook_rule("good", "t/#", faulty_receiver().url),
        "bad.yaml": webhook_rule("bad", "t/#", faulty_receiver(lambda request, _: 400).url),
    }
    first, second, third = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules=rules)
    online, silent = client(second, "online"), client(second, "silent", acknowledge=False)
    offline, replaced = (client(third, identifier, **PERSISTENT) for identifier in ("offline", "replaced"))
    for subscriber in (online, silent, offline, replaced):
        subscriber.subscribe("t/#", qos=1)
    offline.disconnect()
    replaced.disconnect()
    wait_for(lambda: len(query(third, "--event", "client.disconnected")) == 2)
    client(first, "pub").publish("t/1", '{"n": 1}', qos=1)
    online.message()
    [message] = query(third, *PUBLISHED)
    wait_for(lambda: ("subscriber", "replaced", "queued") in steps(trace(second, message["id"])))
    client(third, "replaced")
    expected = {
        ("received", "pub", "published"),
        ("rule", "good", "passed"),
        ("rule", "bad", "passed"),
        ("sink", "http:bad", "dead letter"),
        ("subscriber", "online", "delivered"),
        ("subscriber", "online", "acknowledged"),
        ("subscriber", "silent", "in flight"),
        ("subscriber", "offline", "queued"),
        ("subscriber", "replaced", "dropped"),
    }
    wait_for(
        lambda: expected <= steps(story := trace(second, message["id"])) and "HTTP 200" in json.dumps(story),
        what=lambda: json.dumps(trace(second, message["id"])),
    )
    story = trace(second, message["id"])
    last = {step["subject"]: step for step in story["steps"]}
    assert [last[who]["node"] for who in ("pub", "online", "offline")] == [name(first), name(second), name(third)]
    assert "HTTP 200" in last["http:good"]["detail"]
    assert last["replaced"]["detail"]
    assert ("subscriber", "replaced", "queued") not in steps(story)
    assert "dead letter" in command(first, "trace", "message", message["id"]).stdout


def test_a_trace_says_what_was_not_recorded(sluice, client):
    broker = sluice()
    unknown = command(broker, "trace", "message", "0" * 32, check=False)
    assert unknown.returncode != 0
    assert "No archive is running" in unknown.stderr
    broker.write_rules("archive.yaml", FLOW["archive.yaml"])
    broker.ask("rules reload")
    client(broker).subscribe("t")
    client(broker).publish("t", qos=1)
    [message] = query(broker, *PUBLISHED)
    assert any("`deliveries`" in note for note in trace(broker, message["id"])["notes"])
    assert "`trigger`" in command(broker, "trace", "message", "0" * 32, check=False).stderr


def test_a_trace_evaluates_a_rule_that_also_archives(sluice, client):
    rules = "version: 1\nrules: {both: {sql: 'SELECT * FROM \"t\"', actions: [{archive: {}}, {function: console}]}}"
    broker = sluice(rules={"both.yaml": rules})
    client(broker).publish("t", qos=1)
    [message] = query(broker, *PUBLISHED)
    story = trace(broker, message["id"])
    assert (("rule", "both", "passed") in steps(story), story["skipped_rules"]) == (True, [])


def test_a_client_has_a_timeline_after_it_has_gone(sluice, client):
    broker = serve(sluice, rules=FLOW)
    gone = client(broker, "gone")
    gone.subscribe("commands")
    client(broker, "other").subscribe("t")
    gone.publish_all("t", ["x"] * 8, qos=1)
    gone.disconnect()
    wait_for(lambda: query(broker, "--event", "client.disconnected"))
    rows = parse(command(broker, "trace", "client", "gone", "--json").stdout)
    events = ["client.connected", "session.subscribed", *["message.publish"] * 8, "client.disconnected"]
    assert [row["event"] for row in rows if row["event"] != "session.unsubscribed"] == events
    text = command(broker, "trace", "client", "gone").stdout
    assert "and 3 more message.publish" in text
    assert "client.disconnected (normal)" in text
    assert [row for page in broker.api.pages("clients/gone/timeline", limit=4) for row in page] == rows
    assert command(broker, "trace", "client", "never", check=False).returncode != 0


def test_rest_routes_and_what_a_viewer_may_see(sluice, client):
    broker = serve(sluice, rules={**FLOW, "echo.yaml": republish_rule("echo", "t", "echo", payload="seen")})
    api, viewer = broker.api, broker.api.role("viewer")
    publisher = client(broker, "dev", version=5)
    for number in range(3):
        publisher.publish("t", json.dumps({"n": number, "text": "confidential"}), qos=1)
    search = {"topic": "t", "events": ["message.publish"]}
    rows = api.post("archive/query", search)["data"]
    assert rows == query(broker, "--topic", "t", *PUBLISHED)
    selection = {**search, "where": "payload.n > 1", "select": "payload.n AS n"}
    assert api.post("archive/query", selection)["data"] == [{"n": 2}]
    assert api.error("POST", "archive/query", {"clientid": "dev"})[0] == 400
    assert api.request("POST", "archive/rotate").status in (200, 204)
    assert {file["finished"] for file in viewer.get("archive/files")["data"]} == {True}

    assert [row["id"] for row in viewer.post("archive/query", search)["data"]] == [row["id"] for row in rows]
    story = viewer.get(f"messages/{rows[0]['id']}")
    assert ("received", "dev", "published") in steps(story)
    for visible in (viewer.post("archive/query", {}), viewer.get("clients/dev/timeline"), story):
        assert "confidential" not in json.dumps(visible)
    request = {"query": {"topic": "t"}, "to_topic": "again"}
    for path, body in [
        ("archive/query", {"where": "payload.n > 1"}),
        ("archive/query", {"select": "payload"}),
        ("archive/replay", request),
        ("archive/rotate", None),
    ]:
        assert viewer.error("POST", path, body)[0] == 403, (path, body)

    def ended(job):
        return wait_for(lambda: (found := api.get(f"jobs/{job['id']}"))["state"] != "running" and found)

    done = ended(api.post("archive/replay", request, status=202))
    assert (done["state"], done["replayed"]) == ("done", 3)
    slow = api.post("archive/replay", {**request, "rate": 0.001}, status=202)
    api.delete(f"jobs/{slow['id']}")
    assert ended(slow)["state"] == "cancelled"
    assert api.error("GET", "jobs/absent")[0] == 404
    assert api.error("POST", "archive/replay", {"query": {}})[0] == 400
