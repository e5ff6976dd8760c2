"""Declarations and validations check each message where it is published, whoever has produced it."""

import json
import re

import pytest

from support import archive, replays
from support.api import API, brokers, serve
from support.broker import Refused, free_port
from support.cluster import alarms, cores, name
from support.http_receiver import FaultyReceiver
from support.mqtt import PUBACK, PUBREC, Client, Will, Wire, decode_properties, unique
from support.waiting import wait_for

RESPONSE_TOPIC, PROBLEM_INFORMATION, REASON_STRING, TOPIC_ALIAS, MAX_PACKET_SIZE = 0x08, 0x17, 0x1F, 0x23, 0x27
INVALID = 0x99
GOOD = b'{"item":{"count":1}}'
BAD = b'{"item":{"count":"many"},"password":"hunter2"}'
BROKEN = b'{"item":]'
SCHEMA = {"type": "object", "properties": {"item": {"properties": {"count": {"type": "integer"}}}}}
MOUNTED_PORT, METRICS_PORT = free_port(), free_port()


def document(**roots) -> dict[str, str]:
    registry = {"schemas": {"order": {"type": "json", "source": json.dumps(SCHEMA)}}}
    return {"checks.json": json.dumps({"version": 1, "schema_registry": registry, **roots})}


def declared(topics: str, on_invalid: str) -> dict:
    return {"topics": topics, "format": "json", "schema": "order", "on_invalid": on_invalid}


def republishing(source: str, topic: str, payload: str = "${payload}", **options) -> dict:
    arguments = {"topic": topic, "payload": payload, "qos": 0, **options}
    return {"sql": f'SELECT * FROM "{source}"', "actions": [{"function": "republish", "args": arguments}]}


def validation(title: str, strategy: str, action: str, *checks: dict, topics: str | None = None) -> dict:
    topics = topics or f"{title}/#"
    return {"name": title, "topics": [topics], "strategy": strategy, "failure_action": action, "checks": checks}


def rules(url: str) -> dict[str, str]:
    by_schema, by_sql = {"type": "json", "schema": "order"}, {"type": "sql", "sql": "SELECT * WHERE qos = 2"}
    hook = {"url": url, "dead_letter": {"republish": {"topic": "strict/letter", "payload": "no JSON"}}}
    return document(
        payloads={
            "strict": declared("strict/#", "reject"),
            "lenient": declared("lenient/#", "pass"),
            "harsh": declared("harsh/#", "disconnect"),
            "counted": declared("counted/#", "reject"),
        },
        schema_validation={
            "validations": [
                validation("both", "all_pass", "drop", by_schema, by_sql),
                validation("either", "any_pass", "drop", by_schema, by_sql),
                validation("second", "all_pass", "drop", by_sql, topics="lenient/twice"),
            ]
        },
        archive={"flow": {"trigger": ["strict/#", "lenient/#", "raw/#"], "redact": {"payload": ["password"]}}},
        rules={
            "seen": republishing("strict/#", "seen/${topic}"),
            "failures": republishing("$events/schema_validation_failed", "failures/${topic}", "${.}"),
            "ends": republishing("$events/client_disconnected", "ends/${clientid}", "${.}"),
            "copies": republishing("copy", "strict/copy"),
            "direct": republishing("direct", "strict/direct", direct_dispatch=True),
            "replies": {
                "sql": 'SELECT * FROM "ask"',
                "actions": [{"webhook": {"url": f"{url}/answer", "reply": True}}],
            },
            "relay": republishing("relayed/#", "strict/relayed"),
            "letters": {"sql": 'SELECT * FROM "refuse"', "actions": [{"webhook": hook}]},
        },
    )


@pytest.fixture(scope="module")
def broker():
    receiver = FaultyReceiver(lambda request, _: (200, {}, BAD) if request.path == "/answer" else 400).start()
    config = {
        "listeners": {"tcp": {"tenant": {"bind": f"127.0.0.1:{MOUNTED_PORT}", "mountpoint": "strict/"}}},
        "prometheus": {"listen": f"127.0.0.1:{METRICS_PORT}"},
        "rewrite": [{"action": "publish", "source_topic": "old/#", "re": "^old/(.+)$", "dest_topic": "strict/$1"}],
    }
    try:
        with brokers() as start:
            yield serve(start, config=config, rules=rules(receiver.url.rstrip("/")))
    finally:
        receiver.stop()


@pytest.fixture
def connect(broker, client):
    return lambda *filters, **options: subscribed(client(broker, **{"version": 5, **options}), *filters)


def subscribed(client: Client, *filters: str) -> Client:
    if filters:
        client.subscribe(*filters, qos=1)
    return client


def nothing_came(client: Client) -> None:
    client.nothing_came(unique("marker"))


def status(node, title: str) -> dict:
    (found,) = node.ask("payloads show", title)["payloads"]
    return found


def counts(node, title: str) -> tuple[int, int, int]:
    found = status(node, title)
    return found["checked"], found["invalid"], found["rejected"]


def letters(node, sink: str) -> list[dict]:
    return [letter for letter in node.ask("dlq show", 1000) if letter["sink"] == sink]


def failure(watcher: Client) -> dict:
    return json.loads(watcher.message().payload)


# ---------------------------------------------------------------- clients


@pytest.mark.parametrize("qos", [0, 1, 2])
@pytest.mark.parametrize("version", [4, 5])
def test_a_rejected_message_reaches_no_rule_subscriber_or_retained_store(connect, version, qos):
    topic = f"strict/{unique()}"
    reader, sender = connect(topic, f"seen/{topic}"), connect(version=version)
    assert sender.publish(topic, GOOD, qos=qos, retain=True) == 0
    assert sender.publish(topic, BAD, qos=qos, retain=True) == (INVALID if version == 5 and qos else 0)
    sender.ping()
    assert {(each.topic, each.payload) for each in reader.receive(2)} == {(topic, GOOD), (f"seen/{topic}", GOOD)}
    nothing_came(reader)
    assert connect(topic).message().payload == GOOD

    assert sender.publish(topic, b"", qos=1, retain=True) == 0
    nothing_came(connect(topic))


def test_the_reason_string_names_the_path_if_the_client_takes_one(connect):
    def answer(**options) -> bytes:
        sender = connect(**options)
        sender.send(sender.publish_packet("strict/reason", BAD, qos=1, identifier=1))
        return sender.reply(PUBACK, 1)

    rest = answer()
    reason = decode_properties(rest, 1)[0][REASON_STRING]
    assert rest[0] == INVALID and reason.startswith("the payload is invalid under the declaration strict: item.count: ")
    assert answer(properties={PROBLEM_INFORMATION: 0}) == bytes([INVALID])
    assert answer(properties={MAX_PACKET_SIZE: 64}) == bytes([INVALID])


def test_acknowledgements_stay_in_order_and_a_rejected_qos_2_identifier_is_free(connect):
    topic = f"strict/{unique()}"
    reader = connect(topic, clean=False, properties={0x11: 60})
    sender = connect(clean=False, properties={0x11: 60})
    wire = Wire(sender)
    payloads = [GOOD, BAD] * 5
    sender.send(b"".join(sender.publish_packet(topic, each, 1, identifier=n + 1) for n, each in enumerate(payloads)))
    sender.until(lambda: len(wire.packets) == len(payloads))
    answers = [(body[1], body[2:3] == bytes([INVALID])) for _, _, body in wire.packets]
    assert answers == [(n + 1, each == BAD) for n, each in enumerate(payloads)]

    for payload, code in [(BAD, bytes([INVALID])), (GOOD, b"")]:
        sender.send(sender.publish_packet(topic, payload, 2, identifier=77))
        assert sender.reply(PUBREC, 77)[:1] == code
    assert [each.payload for each in reader.receive(6)] == [GOOD] * 6


def test_the_final_topic_decides(connect):
    sender = connect()
    assert sender.publish("old/a", BAD, qos=1) == INVALID
    assert sender.publish("strict/a", BAD, qos=1, properties={TOPIC_ALIAS: 1}) == INVALID
    assert sender.publish("", BAD, qos=1, properties={TOPIC_ALIAS: 1}) == INVALID
    with Client(MOUNTED_PORT, unique(), version=5) as tenant:
        assert tenant.publish("a", BAD, qos=1) == INVALID
    assert sender.publish("undeclared", BAD, qos=1) == 0x10


def test_a_delayed_message_is_checked_once_when_it_is_published(broker, connect):
    reader, sender = connect("strict/later"), connect()
    checked, invalid, _ = counts(broker, "strict")
    assert sender.publish("$delayed/1/strict/later", BAD, qos=1) == INVALID
    assert sender.publish("$delayed/1/strict/later", GOOD, qos=1) == 0
    assert (
        broker.api.post("publish", {"topic": "$delayed/1/strict/later", "payload": "x"}, 400)["reason_code"] == INVALID
    )
    assert reader.message().payload == GOOD
    assert counts(broker, "strict")[:2] == (checked + 3, invalid + 2)


@pytest.mark.parametrize("version", [4, 5])
def test_disconnect(connect, version):
    sender = connect(version=version)
    watcher = connect(f"ends/{sender.client_id}")
    sender.send(sender.publish_packet("harsh/a", BAD, qos=1, identifier=1))
    goodbye = sender.wait_closed()
    answer = sender.replies.get((PUBACK, 1))
    assert (goodbye[0], answer[0]) == (INVALID, INVALID) if version == 5 else (goodbye, answer) == (None, None)
    ended = failure(watcher)
    assert ended["reason"] == "validation_failed" and "the declaration harsh" in ended["reason_detail"]


def test_pass_delivers_the_message_and_raises_the_event(connect):
    reader, watcher, sender = connect("lenient/a"), connect("failures/lenient/a"), connect(username="u")
    for payload in (BAD, BROKEN):
        assert sender.publish("lenient/a", payload, qos=1) == 0
        assert reader.message().payload == payload
    first, second = failure(watcher), failure(watcher)
    expected = {
        "event": "schema.validation_failed",
        "validation": "lenient",
        "kind": "declaration",
        "action": "pass",
        "path": "item.count",
        "topic": "lenient/a",
        "payload": BAD.decode(),
        "clientid": sender.client_id,
        "username": "u",
        "qos": 1,
    }
    assert {key: first[key] for key in expected} == expected
    assert first["reason"] and "many" not in first["reason"]
    assert second["offset"] == BROKEN.index(b"]")


@pytest.mark.parametrize(
    ("payload", "qos", "both", "either"),
    [(GOOD, 2, True, True), (GOOD, 1, False, True), (BAD, 2, False, True), (BAD, 1, False, False)],
)
def test_the_strategy_of_a_validation(connect, payload, qos, both, either):
    sender = connect()
    assert [sender.publish(topic, payload, qos) != INVALID for topic in ("both/a", "either/a")] == [both, either]


def test_validations_follow_a_declaration_that_passes_the_message_on(connect):
    watcher = connect("failures/lenient/twice")
    assert connect().publish("lenient/twice", BAD, qos=1) == INVALID
    events = [failure(watcher), failure(watcher)]
    assert [(each["validation"], each["kind"], each["action"]) for each in events] == [
        ("lenient", "declaration", "pass"),
        ("second", "validation", "reject"),
    ]


# ---------------------------------------------------------------- the broker's own messages


def test_a_will_is_rejected(connect):
    watcher = connect("harsh/will", "failures/harsh/will")
    connect(will=Will("harsh/will", BAD, qos=1)).close()
    assert failure(watcher)["action"] == "reject"
    nothing_came(watcher)


def test_the_api_and_the_command_say_why(broker, connect):
    reader = connect("strict/api")
    good, bad = ({"topic": "strict/api", "payload": each.decode()} for each in (GOOD, BAD))
    refusal = broker.api.post("publish", bad, 400)
    assert refusal["reason_code"] == INVALID and "the declaration strict: item.count: " in refusal["message"]
    assert [each.get("reason_code") for each in broker.api.post("publish/bulk", [bad, good], 400)] == [INVALID, None]
    result = broker.ctl("publish", "strict/api", BAD.decode(), check=False)
    assert result.returncode == 1 and "item.count" in result.stderr
    assert reader.message().payload == GOOD
    nothing_came(reader)


@pytest.mark.parametrize(("rule", "topic"), [("copies", "copy"), ("direct", "direct")])
def test_a_rejected_republish_is_the_failure_of_its_action(broker, connect, rule, topic):
    reader, sender = connect(f"strict/{topic}"), connect()
    for payload in (BAD, GOOD):
        assert sender.publish(topic, payload, qos=1) < 0x80
    assert reader.message().payload == GOOD
    counters = broker.rule(rule)
    assert (counters["actions.success"], counters["actions.failed"]) == (1, 1)
    assert "the declaration strict: item.count" in broker.ask("rules show", rule)["last_error"]["message"]
    (letter,) = wait_for(lambda: letters(broker, f"rule:{rule}"))
    assert letter["cause"] == "validation_failed" and "strict: item.count" in json.dumps(letter)


def test_a_message_is_published_although_its_republish_is_rejected(broker, connect):
    reader = connect("relayed/#", "strict/relayed")
    assert "id" in broker.api.post("publish", {"topic": "relayed/api", "payload": BAD.decode()})
    before = broker.sink("http:replies~1")
    reader.publish("ask", b"{}", qos=1, properties={RESPONSE_TOPIC: "relayed/reply"})
    assert [each.topic for each in reader.receive(2)] == ["relayed/api", "relayed/reply"]
    wait_for(lambda: broker.sink("http:replies~1")["reply.success"] == before["reply.success"] + 1)
    assert broker.sink("http:replies~1")["reply.failed"] == before["reply.failed"]
    assert broker.rule("relay")["actions.failed"] == 2
    nothing_came(reader)


def test_a_rejected_reply_fails_and_a_rejected_dead_letter_is_stored(broker, connect):
    sender = connect("strict/reply", "strict/letter")
    sender.publish("ask", b"{}", qos=1, properties={RESPONSE_TOPIC: "strict/reply"})
    sender.publish("refuse", b"{}", qos=1)
    wait_for(lambda: broker.sink("http:replies~1")["reply.failed"] == 1)
    wait_for(lambda: [letter["cause"] for letter in letters(broker, "http:letters~1")] == ["HTTP 400"])
    nothing_came(sender)


def test_a_replay_skips_rejected_messages_and_does_not_retain_them(broker, connect):
    sender = connect()
    for payload in (GOOD, BROKEN):
        sender.publish("raw/a", payload, qos=1, retain=True)
    archive.wait_until_written(broker)
    started = replays.begin(broker, {"topic": "raw/a"}, to_topic="strict/replayed", keep_retain=True)
    job = replays.ended(broker, started)
    assert (job["replayed"], job["skipped"]) == (1, 1) and "the declaration strict" in str(job)
    assert connect("strict/replayed").message().payload == GOOD


# ---------------------------------------------------------------- traces and counts


@pytest.mark.parametrize(
    ("title", "arrival", "cause", "sentence"),
    [("strict", "refused", "reject", "rejected by"), ("lenient", "published", "pass", "passed on by")],
)
def test_the_trace_has_the_failing_path(broker, connect, title, arrival, cause, sentence):
    topic, sender = f"{title}/{unique()}", connect()
    sender.publish(topic, BAD, qos=1)
    (row,) = [row for row in archive.query(broker, "--topic", topic) if row["payload"]]
    assert json.loads(row["payload"]) == {"item": {"count": "many"}}
    assert row["id"] == status(broker, title)["latest_errors"][0]["message_id"]

    trace = broker.api.get(f"messages/{row['id']}")
    first, step = trace["steps"][:2]
    assert (first["subject"], first["outcome"], trace["recorded"]) == (sender.client_id, arrival, True)
    assert (step["subject"], step["outcome"], step["cause"]) == (f"payload:{title}", "invalid", cause)
    assert step["fault"].startswith("item.count: ")
    text = archive.command(broker, "trace", "message", row["id"]).stdout
    assert f"invalid: {sentence} the declaration {title}; item.count: " in text

    shown = broker.api.role("viewer").get(f"messages/{row['id']}")
    assert shown["steps"][1]["cause"] == cause and "item.count" not in json.dumps(shown)


def test_counts_errors_metrics_and_the_alarm(broker, connect):
    before = broker.ask("broker metrics")
    sender = connect()
    sender.publish_all("counted/a", [GOOD] * 3 + [BAD] * 11 + [BROKEN], qos=1)

    found = broker.api.get("payloads/counted")
    assert found["missing_nodes"] == [] and counts(broker, "payload:counted") == (15, 12, 12)
    errors = found["payloads"][0]["latest_errors"]
    assert len(errors) == 10 and errors[0]["offset"] == BROKEN.index(b"]") and errors[1]["path"] == "item.count"
    assert {(each["clientid"], each["topic"]) for each in errors} == {(sender.client_id, "counted/a")}
    assert "hunter2" not in json.dumps(found) + broker.output
    viewed = broker.api.role("viewer").get("payloads/counted")["payloads"][0]["latest_errors"]
    assert len(viewed) == 10 and not any(each.keys() & {"path", "reason"} for each in viewed)

    after = broker.ask("broker metrics")
    keys = ["validation_succeeded", "validation_failed", "dropped.validation_failed"]
    assert [after[f"messages.{key}"] - before[f"messages.{key}"] for key in keys] == [3, 12, 12]
    assert 'sluice_payload_invalid_total{id="payload:counted"} 12\n' in API(METRICS_PORT).get("/metrics")
    wait_for(lambda: "payloads_invalid/payload:counted" in alarms(broker))
    broker.wait_for_output("A message's payload is invalid")

    assert re.search(r"payload:counted +counted/# +json +reject +15 +12 +12\n", broker.ctl("payloads").stdout)
    assert "\n    item.count: " in broker.ctl("payloads", "show", "counted").stdout
    assert broker.ctl_json("payloads", "show", "counted") == found
    assert broker.ctl("payloads", "show", "nothing", check=False).returncode == 4


# ---------------------------------------------------------------- other rule sets


def test_a_change_reaches_cached_routes_and_keeps_the_counts_of_the_others(sluice, client):
    node = sluice()
    sender = client(node, version=5)

    def load(**payloads) -> None:
        node.write_rules(*document(payloads=payloads).popitem())
        node.ctl("rules", "reload")

    def is_rejected(topic: str) -> bool:
        (answer,) = {sender.publish(topic, BAD, qos=1) for _ in range(3)}
        return answer == INVALID

    assert not is_rejected("a")
    load(a=declared("a", "reject"), b=declared("b", "reject"))
    assert is_rejected("a") and is_rejected("b")
    load(a=declared("a", "pass"), b=declared("b", "reject"))
    assert not is_rejected("a")
    assert (counts(node, "a"), counts(node, "b")) == ((3, 3, 0), (3, 3, 3))
    load(a=declared("a", "pass"))
    assert not is_rejected("b")
    with pytest.raises(Refused):
        status(node, "b")


def test_a_dead_letter_stays_while_its_own_republish_is_rejected(sluice, client):
    def files(topic: str) -> dict[str, str]:
        chain = {"copy": republishing("in", topic), "relay": republishing("relayed", "strict")}
        return document(payloads={"strict": declared("strict", "reject")}, rules=chain)

    def replay(topic: str) -> dict:
        node.write_rules(*files(topic).popitem())
        node.ask("rules reload")
        return node.ask("dlq replay")

    node = sluice(rules=files("${payload.topic}"))
    sender = subscribed(client(node, version=5), "strict", "relayed")
    for payload in (BAD, GOOD):
        sender.publish("in", payload.replace(b"{", b'{"topic":"#",', 1), qos=1)
    wait_for(lambda: len(node.ask("dlq show")) == 2)

    result = replay("strict")
    [(reason, count)] = result["reasons"].items()
    assert (result["replayed"], count) == (1, 1) and "validation_failed" in reason and "item" not in reason
    assert b"many" not in sender.message().payload

    assert replay("relayed")["replayed"] == 1
    assert b"many" in sender.message().payload and node.ask("dlq show") == []


def test_rules_on_the_event_do_not_loop_and_a_wildcard_spares_system_topics(sluice, client):
    echoes = {f"echo{n}": republishing("$events/schema_validation/failed", "again") for n in range(2)}
    roots = document(payloads={"all": declared("#", "reject")}, rules=echoes)
    node = sluice({"sys_topics": {"sys_heartbeat_interval": "1s"}}, rules=roots)
    sender = subscribed(client(node, version=5), "$SYS/brokers/+/datetime")
    assert sender.publish("a", BAD, qos=1) == INVALID
    settled = counts(node, "all")
    assert 3 <= settled[0] < 100
    sender.receive(2)
    assert counts(node, "all") == settled


def test_a_cluster_checks_once_adds_up_and_names_a_missing_node(cluster, client):
    first, second = cores(cluster, "a", "b", rules=document(payloads={"shared": declared("t", "pass")}))
    reader = subscribed(client(second, version=5), "t")
    for node in (first, second):
        client(node, version=5).publish("t", BAD, qos=1)
    reader.receive(2)
    assert counts(first, "shared") == counts(second, "shared") == (2, 2, 0)
    assert {each["node"] for each in status(first, "shared")["latest_errors"]} == {name(first), name(second)}

    second.kill()
    report = first.ask("payloads list")
    assert report["missing_nodes"] == [name(second)] and report["payloads"][0]["checked"] == 1
    assert f"{name(second)} did not answer" in first.ctl("payloads").stderr
