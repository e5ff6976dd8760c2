"""The counters of a rule add up, whatever became of its events and rows."""

import json

from support.waiting import wait_for

LARGE = "${t}" * 100  # of a text of 100 KB: more than a template may write
REPUBLISH = {"republish": {"topic": "out/a", "payload": "x"}}

# By rule: the statement, the actions, and options.
WAYS = {
    "passes": ('SELECT payload.n as n FROM "in/#"', ["file:out", REPUBLISH]),
    "where": ('SELECT payload.n as n FROM "in/#" WHERE n > 2', ["file:out"]),
    "raises": ('SELECT payload.n - payload.t as n FROM "in/#"', ["file:out"]),
    "letter": ('SELECT 1 - payload.t as n FROM "in/#"', ["file:out"], {"on_error": "dead_letter:file:out"}),
    "elements": ('FOREACH payload.list as e DO e FROM "in/#"', ["file:out", REPUBLISH]),
    "no-element": ('FOREACH payload.none as e DO e FROM "in/#"', ["file:out"]),
    "sample": ('SELECT payload.n as n FROM "in/#"', ["file:out"], {"sample": 0.5}),
    "on-change": ('SELECT payload.t as t FROM "in/#"', ["file:out"], {"on_change": ["t"], "state": {"scope": "node"}}),
    "when": ('SELECT payload.n as n FROM "in/#"', [{"use": "file:out", "when": "n > 2"}, "file:out"]),
    "when-raises": ('SELECT payload.t as t FROM "in/#"', [{"use": "file:out", "when": "t > 2"}, "file:out"]),
    "file-bound": ('SELECT payload.t as t FROM "in/#"', ["file:out", "file:large"]),
    "republish-bound": ('SELECT payload.t as t FROM "in/#"', [{"republish": {"topic": "out/a", "payload": LARGE}}, REPUBLISH]),
    "bad-topic": ('SELECT payload.n as n FROM "in/#"', [{"republish": {"topic": "${n}/#", "payload": "x"}}, "file:out"]),
    "own-message": ('SELECT payload FROM "in/#", "own/#"', [{"republish": {"topic": "own/a", "payload": "x"}}]),
    "full": ('SELECT payload.t as t FROM "in/#"', ["http:nowhere", "file:out"]),
}
EVENTS = 10
# What became of ten events: matched, passed, rows; of their actions: success, failed, dropped and skipped.
EXPECTED = {
    "passes": (10, 10, 10, 20, 0, 0, 0),
    "where": (10, 7, 7, 7, 0, 0, 0),
    "raises": (10, 0, 0, 0, 0, 0, 0),
    "letter": (10, 0, 0, 0, 0, 0, 0),
    "elements": (10, 10, 30, 60, 0, 0, 0),
    "no-element": (10, 0, 0, 0, 0, 0, 0),
    "on-change": (10, 1, 1, 1, 0, 0, 0),
    "when": (10, 10, 10, 17, 0, 0, 3),
    "when-raises": (10, 10, 10, 10, 10, 0, 0),
    # A bound fails the event; the other action has its row all the same.
    "file-bound": (10, 0, 10, 10, 10, 0, 0),
    "republish-bound": (10, 0, 10, 10, 10, 0, 0),
    "bad-topic": (10, 10, 10, 10, 10, 0, 0),
    # Its own messages match, too; they are left alone, which is a success.
    "own-message": (20, 20, 20, 20, 0, 0, 0),
}


def rules() -> str:
    made = {}
    for name, (sql, actions, *options) in WAYS.items():
        made[name] = {"sql": sql, "actions": actions} | (options[0] if options else {})
    files = {"out": {"path": "out.jsonl"}, "large": {"path": "large.txt", "format": "raw", "template": LARGE}}
    nowhere = {"connector": "nowhere", "buffer": {"mode": "memory", "max_bytes": "256KB", "on_full": "drop_oldest"}}
    return json.dumps({
        "version": 1, "connectors": {"http": {"nowhere": {"url": "http://127.0.0.1:9"}}},
        "actions": {"file": files, "http": {"nowhere": nowhere}}, "rules": made})


def figures(broker, name: str) -> dict:
    counted = broker.rule(name)
    counted["actions.skipped"] = sum(value for key, value in counted.items() if key.endswith(".skipped"))
    return counted


def test_whatever_becomes_of_an_event_the_counters_add_up(sluice, client):
    broker = sluice(rules={"r.json": rules()})
    publisher = client(broker)
    for number in range(EVENTS):
        payload = {"n": number, "t": "x" * 100_000, "list": [1, 2, 3]}
        publisher.publish("in/a", json.dumps(payload).encode(), qos=1)
        for name in WAYS:
            add_up(name, figures(broker, name))
    wait_for(lambda: all(figures(broker, name)["actions.queued"] == 0 for name in EXPECTED), 10, "rest")
    for name, expected in EXPECTED.items():
        counted = figures(broker, name)
        keys = ("matched", "passed", "rows", *(f"actions.{key}" for key in ("success", "failed", "dropped", "skipped")))
        assert tuple(counted[key] for key in keys) == expected, name
    for name in WAYS:
        add_up(name, figures(broker, name))
    assert figures(broker, "full")["actions.dropped"] > 0


def add_up(name: str, counted: dict) -> None:
    assert counted["matched"] == counted["passed"] + counted["failed.no_result"] + counted["failed.exception"], name
    assert counted["failed"] == counted["failed.no_result"] + counted["failed.exception"], name
    outcomes = sum(counted[f"actions.{key}"] for key in ("success", "failed", "dropped", "queued", "skipped"))
    assert counted["rows"] * len(WAYS[name][1]) == outcomes, f"{name}: {counted}"


def test_no_rule_republishes_without_end(sluice, client):
    """Neither its own messages, whatever sender they name, nor as many as there are combinations."""
    broad = {"sql": 'FOREACH payload.l as i FROM "t/#"', "actions": [{"republish": {"topic": "t/x", "payload": "${payload}"}}]}
    broker = sluice(rules={"r.yaml": json.dumps({"version": 1, "rules": {
        "own": {"sql": 'SELECT payload FROM "own/#"', "actions": [{"republish": {"topic": "own/x", "payload": "x", "from": "bridge"}}]},
        "one": broad, "two": broad}})})
    c = client(broker, version=5)
    c.publish("own/a", b"x", qos=1)
    c.publish("t/a", json.dumps({"l": list(range(10))}), qos=1)
    c.ping()
    assert broker.ctl_json("rules", "show", "own")["metrics"]["matched"] == 2
    # Each has seen the message, and what both have made of it and of each other's.
    assert 10_000 <= broker.ctl_json("rules", "show", "one")["metrics"]["matched"] <= 10_100


def test_a_property_that_no_client_could_send_is_not_republished(sluice, client):
    action = {"republish": {"topic": "out/${n}", "payload": "x", "mqtt_properties": {"Response-Topic": "${reply}"}}}
    broker = sluice(rules={"r.yaml": json.dumps({"version": 1, "rules": {"r": {
        "sql": 'SELECT payload.n as n, payload.reply as reply FROM "in/#"', "actions": [action]}}})})
    c = client(broker, version=5)
    c.subscribe("out/#")
    for number, reply in enumerate(["a/#", "", "a\0b", "good"]):
        c.publish("in/a", json.dumps({"n": number, "reply": reply}), qos=1)
    message = c.message()
    assert (message.topic, message.properties[0x08]) == ("out/3", "good")
    assert broker.ctl_json("rules", "show", "r")["actions"][0]["failed"] == 3


def test_each_client_has_a_process_dictionary_of_its_own(sluice, client):
    broker = sluice({"node": {"shards": 1}}, rules={"r.yaml": json.dumps({"version": 1, "rules": {"r": {
        "sql": 'SELECT proc_dict_put(\'last\', payload) as before, clientid FROM "in/#"',
        "actions": [{"republish": {"topic": "out/${clientid}", "payload": "${before}"}}]}}})})
    a, b = client(broker, "a"), client(broker, "b")
    a.subscribe("out/#")
    for who, payload in ((a, b"1"), (b, b"2"), (a, b"3"), (b, b"4")):
        who.publish("in/x", payload, qos=1)
    assert [(m.topic, m.payload) for m in a.receive(4)] == [
        ("out/a", b"undefined"), ("out/b", b"undefined"), ("out/a", b"1"), ("out/b", b"2")]


def test_a_dead_letter_that_cannot_be_made_is_no_failure_of_the_next_rule(sluice, client, faulty_receiver):
    """The first rule fails, and its letter lacks a field; the second one has letters of its own, and sends its row alone."""
    receiver = faulty_receiver()
    broker = sluice(rules={"r.yaml": json.dumps({
        "version": 1, "connectors": {"http": {"hook": {"url": receiver.url}}},
        "actions": {"http": {
            "strict": {"connector": "hook", "parameters": {"path": "/strict", "body": {"a": "${none}"}}, "templates": "strict"},
            "rows": {"connector": "hook", "parameters": {"path": "/row"}},
            "letters": {"connector": "hook", "parameters": {"path": "/letter"}}}},
        "rules": {
            "fails": {"sql": 'SELECT payload.a AS a FROM "in"', "on_error": "dead_letter:http:strict", "actions": [{"console": {}}]},
            "works": {"sql": 'SELECT payload AS text FROM "in"', "actions": [{"use": "http:rows", "on_error": "dead_letter:http:letters"}]},
        }})})
    client(broker).publish("in", b"no JSON", qos=1)
    wait_for(lambda: broker.rule("works")["actions.success"] == 1, 5, lambda: f"the row: {broker.rule('works')}")
    failed, works = broker.ask("rules show", "fails"), broker.ask("rules show", "works")
    assert (failed["last_error"]["error"], failed["dead_letters"]["failed"]) == ("decode_json", 1)
    assert works["last_error"] is None and works["metrics"]["actions.failed"] == 0
    # A letter would have been handed over together with the row.
    assert broker.sink("http:letters")["received"] == 0
    assert [(request.path, request.json) for request in receiver.seen] == [("/row", {"text": "no JSON"})]
