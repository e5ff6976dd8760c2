"""Transformations change each message once, where it is published, before anybody gets it."""

import json

import pytest

from support import archive, replays
from support.api import brokers, serve, serve_cluster
from support.broker import free_port
from support.mqtt import PUBACK, PUBREC, Client, Will, unique
from support.waiting import wait_for

FORMAT, CONTENT_TYPE, SESSION_EXPIRY, WILL_DELAY, USER_PROPERTY = 0x01, 0x03, 0x11, 0x18, 0x26
FAILED, INVALID = 0x83, 0x99
MOUNTED_PORT = free_port()
STAMP = {"payload.by": "clientid", "payload.runs": "concat(coalesce(payload.runs, ''), 'x')"}
ROUTES = "message_transformations"


def transformation(title: str, operations: dict, action: str = "drop", topics=None, **keys) -> dict:
    listed = [{"key": key, "value": value} for key, value in operations.items()]
    return {"name": title, "topics": topics or f"{title}/#", "failure_action": action, "operations": listed, **keys}


def document(*transformations: dict, **roots) -> dict[str, str]:
    return {
        "t.json": json.dumps({"version": 2, "message_transformation": {"transformations": transformations}, **roots})
    }


def republishing(source: str, topic: str, payload: str = "${payload}") -> dict:
    return {"sql": f'SELECT * FROM "{source}"', "actions": [{"republish": {"topic": topic, "payload": payload}}]}


@pytest.fixture(scope="module")
def broker():
    rules = document(
        transformation("stamp", STAMP),
        transformation("move", {"topic": "payload.to", "qos": "payload.qos", "retain": "true"}, topics="+/move"),
        transformation("harsh", STAMP, "disconnect"),
        transformation("lenient", STAMP, "ignore"),
        transformation(
            "pack", {"user_property.b": "clientid"}, payload_decoder={"type": "json"}, payload_encoder={"type": "cbor"}
        ),
        payloads={"strict": {"topics": "strict/#", "format": "cbor", "on_invalid": "reject", "schema": "order"}},
        schema_registry={"schemas": {"order": {"type": "json", "source": {"required": ["item"]}}}},
        archive={"flow": {"trigger": ["stamp/#", "moved/#", "harsh/#"], "redact": {"payload": ["by"]}}},
        rules={
            "seen": republishing("stamp/#", "seen/${topic}"),
            "copy": republishing("copy", "stamp/copy"),
            "failures": republishing("$events/message_transformation_failed", "failures/${topic}", "${.}"),
        },
    )
    config = {"listeners": {"tcp": {"tenant": {"bind": f"127.0.0.1:{MOUNTED_PORT}", "mountpoint": "tenant/"}}}}
    with brokers() as start:
        yield serve(start, config=config, rules=rules)


def subscribed(client: Client, *filters: str) -> Client:
    if filters:
        client.subscribe(*filters, qos=2)
    return client


@pytest.fixture
def connect(broker, client):
    return lambda *filters, **options: subscribed(client(broker, **{"version": 5, **options}), *filters)


def received(reader: Client) -> dict:
    return json.loads(reader.message().payload)


def moved(topic: str, qos: int = 1, **members) -> bytes:
    return json.dumps({"to": topic, "qos": qos, **members}).encode()


@pytest.mark.parametrize("qos", [0, 1, 2])
def test_subscribers_rules_and_the_retained_store_get_the_result(connect, qos):
    topic = f"stamp/{unique()}"
    reader, sender = connect(topic, f"seen/{topic}"), connect(version=4)
    sender.publish(topic, b'{"by":"somebody else"}', qos=qos, retain=True)
    expected = {"by": sender.client_id, "runs": "x"}
    assert [received(reader), received(reader), received(connect(topic))] == [expected] * 3

    assert sender.publish(topic, b"", qos=1, retain=True) == 0
    connect(topic).nothing_came(unique("marker"))


def test_each_kind_of_message_is_transformed_once(broker, connect):
    topic = f"stamp/{unique()}"
    reader = connect(topic, "stamp/copy")
    sender = connect(clean=False, properties={SESSION_EXPIRY: 60}, will=Will(topic, b"{}", qos=1))
    for duplicate in (False, True):
        sender.send(sender.publish_packet(topic, b"{}", 2, identifier=7, duplicate=duplicate))
        sender.reply(PUBREC, 7)
    sender.publish(f"$delayed/1/{topic}", b"{}", qos=1)
    sender.publish("copy", b"{}", qos=1)
    broker.api.publish(topic, "{}")
    sender.close()
    found = [json.loads(each.payload) for each in reader.receive(5)]
    assert sorted(each["by"] for each in found) == sorted([sender.client_id] * 3 + ["copy", "http_api"])
    assert {each["runs"] for each in found} == {"x"}
    reader.nothing_came(unique("marker"))


def test_a_replay_sends_the_archived_result(broker, connect):
    topic = f"stamp/{unique()}"
    connect().publish(topic, b"{}", qos=1)
    archive.wait_until_written(broker)
    reader = connect(topic)
    replays.ended(broker, replays.begin(broker, {"topic": topic}, to_topic="${topic}"))
    assert received(reader)["runs"] == "x"


def test_the_result_s_topic_and_qos_decide_who_gets_it_and_what_is_stored(broker, connect, client):
    topic, options = f"moved/{unique()}", {"clean": False, "properties": {SESSION_EXPIRY: 60}}
    offline = connect(topic, **options)
    offline.disconnect()
    sender = connect("a/move")
    sender.publish("a/move", moved(topic), qos=0)
    sender.nothing_came(unique("marker"))
    message = client(broker, offline.client_id, version=5, **options).message()
    assert (message.topic, message.qos) == (topic, 1) and connect(topic).message().retain

    (row,) = [row for row in archive.query(broker, "--topic", topic) if row["event"] == "message.publish"]
    text = archive.command(broker, "trace", "message", row["id"]).stdout
    assert f"topic a/move → {topic}, qos 0 → 1, retain false → true" in text and "transformation:move" in text


def test_a_new_topic_stays_in_the_mountpoint_and_out_of_sys_and_meets_its_declaration(connect):
    with Client(MOUNTED_PORT, unique(), version=5) as tenant:
        targets = ["other/a", "tenant", "tenant/", "$SYS/a", "tenant/a"]
        assert [tenant.publish("move", moved(each), qos=1) == FAILED for each in targets] == [True] * 4 + [False]
    sender = connect()
    assert sender.publish("a/move", moved("$SYS/brokers/x"), qos=1) == FAILED
    assert sender.publish("a/move", moved("strict/a"), qos=1) == INVALID
    assert sender.publish("a/move", moved("strict/a", item=1), qos=1) == 0x10


def test_a_will_that_outlives_its_node_stays_in_the_mountpoint(sluice, client):
    port = free_port()
    config = {"listeners": {"tcp": {"tenant": {"bind": f"127.0.0.1:{port}", "mountpoint": "tenant/"}}}}
    node = sluice(config, rules=document(transformation("move", {"topic": "payload.to"}, topics="+/move")))
    will = Will("move", moved("other"), qos=1, retain=True, properties={WILL_DELAY: 1})
    with Client(port, unique(), version=5, clean=False, properties={SESSION_EXPIRY: 60}, will=will) as tenant:
        tenant.subscribe("a", qos=1)
        node.kill()
    node.start()
    (status,) = wait_for(lambda: [each for each in node.ask("payloads list")["payloads"] if each["checked"]])
    assert status["latest_errors"][0]["reason"] == "the new topic is outside the client's mountpoint"


def test_a_message_that_is_retained_for_its_client_outlasts_a_review_of_its_rights(sluice, client):
    rules = [{"permission": "deny", "action": "publish", "topics": ["#"], "retain": True}, {"permission": "allow"}]
    config = {"authorization": {"sources": [{"type": "built_in_database"}, {"type": "file", "rules": rules}]}}
    node = serve(sluice, config=config, rules=document(transformation("keep", {"retain": "true"})))
    client(node).publish("keep/a", b"1", qos=1)
    added = [{"username": "other", "rules": [{"permission": "deny", "action": "all", "topic": "x"}]}]
    node.api.post("authorization/sources/built_in_database/rules/users", added, 204)
    assert subscribed(client(node), "keep/a").message().retain


def test_nothing_is_retained_that_no_client_could_delete(sluice, client):
    node = sluice({"mqtt": {"retain_available": False}}, rules=document(transformation("keep", {"retain": "true"})))
    assert client(node, version=5).publish("keep/a", b"2", qos=1) == FAILED


def test_properties_keep_their_order_and_no_binary_payload_is_declared_as_text(connect):
    reader, sender = connect("pack/a"), connect()
    sent = {
        FORMAT: 1,
        CONTENT_TYPE: "application/json",
        USER_PROPERTY: [("z", "1"), ("b", "forged"), ("z", "2"), ("b", "forged too")],
    }
    sender.publish("pack/a", b'{"a":1}', qos=1, properties=sent)
    message = reader.message()
    assert message.payload == bytes.fromhex("a1616101")
    assert message.properties == {USER_PROPERTY: [("z", "1"), ("z", "2"), ("b", sender.client_id)]}


def test_a_failure_follows_its_action_and_is_counted_and_traced(broker, connect):
    before, topic = broker.ask("broker metrics"), f"stamp/{unique()}"
    watcher, sender = connect("failures/#", topic, "lenient/a", "harsh/a"), connect()
    assert sender.publish(topic, b"no JSON", qos=2) == FAILED
    event = received(watcher)
    expected = {
        "transformation": "stamp",
        "action": "reject",
        "payload": "no JSON",
        "event": "message.transformation_failed",
    }
    assert {key: event[key] for key in expected} == expected and event["reason"].startswith("the payload is not JSON")

    assert sender.publish("lenient/a", b"[]", qos=1) == 0
    assert {each.topic: each.payload for each in watcher.receive(2)}["lenient/a"] == b"[]"
    assert broker.api.post("publish", {"topic": "harsh/a", "payload": "x"}, 400)["reason_code"] == INVALID
    sender.send(sender.publish_packet("harsh/a", b"x", qos=1, identifier=1))
    assert (sender.wait_closed()[0], sender.replies[(PUBACK, 1)][0]) == (FAILED, FAILED)
    assert [received(watcher)["action"] for _ in range(2)] == ["reject", "disconnect"]

    after = broker.ask("broker metrics")
    keys = ["transformation_succeeded", "transformation_failed", "dropped.transformation_failed"]
    assert [after[f"messages.{key}"] - before[f"messages.{key}"] for key in keys] == [0, 4, 3]
    archive.wait_until_written(broker)
    steps = broker.api.get(f"messages/{event['id']}")["steps"]
    assert [(each["outcome"], each.get("cause")) for each in steps[:2]] == [("refused", None), ("invalid", "reject")]
    assert steps[1]["subject"] == "transformation:stamp"


def test_the_api_edits_orders_and_counts_the_transformations_of_a_cluster(cluster, client, tmp_path):
    def suffix(title: str, **keys) -> dict:
        return transformation(title, {"payload": f"concat(payload, '{title}')"}, topics=["t"], **keys)

    def result() -> bytes:
        wait_for(lambda: first.api.get(ROUTES) == second.api.get(ROUTES) and active(first) == active(second))
        sender.publish("t", b"", qos=1)
        return reader.message().payload

    def active(node) -> list[str]:
        return [each["id"] for each in node.ask("payloads list")["payloads"]]

    first, second = serve_cluster(cluster, rules=document(suffix("z"), suffix("f")))[:2]
    api, sender, reader = first.api, client(first, version=5), subscribed(client(second, version=5), "t")
    created = [
        api.post(ROUTES, suffix(title, version=version), 201) for title, version in [("c", 2), ("a", 1), ("b", 2)]
    ]
    assert created[0]["payload_decoder"] == {"type": "none"} and result() == b"zfcab"
    assert api.error("POST", ROUTES, suffix("a")) == (400, "ALREADY_EXISTS")
    assert api.error("PUT", ROUTES, suffix("x")) == (404, "NOT_FOUND")
    assert api.error("PUT", ROUTES, suffix("f")) == (409, "MANAGED_BY_FILE")
    (problem,) = api.post(ROUTES, transformation("e", {"qos": "1", "topic": "getenv('A')"}), 400)["problems"]
    assert (problem["name"], problem["path"]) == ("e", ["operations", "1", "value"])
    assert (
        "this order before you use the export: z, f, c, a, b"
        in archive.command(first, "rules", "export", "--all", "--to", str(tmp_path)).stderr
    )
    assert api.role("viewer").get(f"{ROUTES}/transformation/c") == created[0] == api.put(ROUTES, created[0])

    refusal = api.post(f"{ROUTES}/reorder", {"order": list("zfaax")}, 400)
    assert [refusal[key] for key in ("not_found", "duplicated", "not_reordered")] == [["x"], ["a"], ["b", "c"]]
    api.post(f"{ROUTES}/reorder", {"order": list("zafbc")}, 409)
    api.post(f"{ROUTES}/reorder", {"order": list("zfabc")}, 204)
    assert result() == b"zfabc" and [each["name"] for each in api.get(ROUTES)] == list("zfabc")
    api.post(f"{ROUTES}/transformation/b/enable/false", None, 204)
    api.delete(f"{ROUTES}/transformation/c")
    assert result() == b"zfa"

    metrics = f"{ROUTES}/transformation/a/metrics"
    counted = second.api.get(metrics)
    assert [counted["metrics"][key] for key in ("matched", "succeeded", "failed")] == [3, 3, 0]
    assert max(each["metrics"]["matched"] for each in counted["node_metrics"]) == 3
    second.api.post(f"{metrics}/reset", None, 204)
    assert api.get(metrics)["metrics"]["matched"] == 0


def test_a_dry_run_changes_nothing(broker):
    draft = transformation(
        "draft", {"topic": "concat([client_attrs.site, '/', payload.a])", "user_property.by": "clientid"}
    )
    message = {
        "topic": "t",
        "payload": '{"a":1}',
        "client_attrs": {"site": "n"},
        "user_property": {"k": "v"},
        "retain": True,
    }
    assert broker.api.post(f"{ROUTES}/dryrun", {"transformation": draft, "message": message}) == {
        "topic": "n/1",
        "payload": '{"a":1}',
        "payload_encoding": "plain",
        "qos": 0,
        "retain": True,
        "user_property": {"k": "v", "by": "test-clientid"},
    }
    failure = broker.api.post(
        f"{ROUTES}/dryrun", {"transformation": draft, "message": {"topic": "t", "payload": "{}"}}, 400
    )
    assert "client_attrs.site has no value" in failure["message"]
    assert "draft" not in [each["name"] for each in broker.api.get(ROUTES)]
