"""`/mqtt/topic_metrics`."""

import json
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from support.api import serve, serve_cluster
from support.cluster import alarms
from support.waiting import wait_for

BASE = "mqtt/topic_metrics"


def path(topic):
    return f"{BASE}/{quote(topic, safe='')}"


def counts(api, topic):
    """Those that are not zero."""
    metrics = api.get(path(topic))["metrics"]
    return {name[9:-6]: value for name, value in metrics.items() if name.endswith(".count") and value}


def topics(api):
    return [entry["topic"] for entry in api.get(BASE)]


def test_live_queued_and_retained_messages_are_counted(sluice, client):
    node, topic = serve(sluice), "厅 100%/door"
    api, publisher = node.api, client(node)
    publisher.publish_all(topic, ["before its registration"] * 3, 1)
    created = api.post(BASE, {"topic": topic})
    assert (created["topic"], len(created["metrics"]), set(created["metrics"].values())) == (topic, 18, {0})
    publisher.publish(topic, "unheard", qos=1, retain=True)
    assert counts(api, topic) == {"in": 1, "qos1.in": 1, "dropped": 1}
    sleeper, member = client(node, "sleeper", clean=False), client(node)
    sleeper.subscribe("#", qos=2)
    sleeper.message()
    sleeper.disconnect()
    member.subscribe("$share/g/#")
    publisher.publish(topic, "queued", qos=2)
    publisher.publish("other", "ignored", qos=2)
    member.receive(2)
    client(node, "sleeper", clean=False).receive(2)
    assert counts(api, topic) == {
        **{"in": 2, "qos1.in": 1, "qos2.in": 1, "dropped": 1},
        **{"out": 3, "qos0.out": 1, "qos1.out": 1, "qos2.out": 1},
    }
    wait_for(lambda: api.get(path(topic))["metrics"]["messages.in.rate"] > 0)
    assert api.role("viewer").error("PUT", BASE, {"action": "reset"})[0] == 403
    assert "reset_time" in api.put(BASE, {"action": "reset", "topic": topic})
    assert counts(api, topic) == {}
    assert [entry["topic"] for entry in api.put(BASE, {"action": "reset"})] == [topic]


def test_a_message_that_fails_a_validation_is_not_counted(sluice, client):
    check = {"type": "sql", "sql": "SELECT * WHERE qos = 2"}
    validation = {"name": "v", "topics": ["t"], "strategy": "all_pass", "failure_action": "drop", "checks": [check]}
    rules = {"v.json": json.dumps({"version": 2, "schema_validation": {"validations": [validation]}})}
    node = serve(sluice, rules=rules, config={"topic_metrics": {"t": "t"}})
    for qos in 1, 2:
        client(node).publish("t", "{}", qos=qos)
    assert counts(node.api, "t") == {"in": 1, "qos2.in": 1, "dropped": 1}


def test_bad_requests_get_emqxs_codes(sluice):
    node = serve(sluice, config={"topic_metrics": {f"n{n}": f"t/{n}" for n in range(511)}})
    api = node.api
    for topic in "t/0", "t/#", "+", "${file:/etc/hostname}", "x" * 1025, "a\0":
        assert api.error("POST", BASE, {"topic": topic}) == (400, "BAD_TOPIC")
    assert api.error("POST", BASE, {"topic": ""}) == api.error("PUT", BASE, {"action": "x"}) == (400, "BAD_REQUEST")
    for request in [("GET", path("a")), ("DELETE", path("a")), ("PUT", BASE, {"action": "reset", "topic": "a"})]:
        assert api.error(*request) == (404, "TOPIC_NOT_FOUND")
    assert api.role("viewer").error("POST", BASE, {"topic": "a"})[0] == 403
    api.post(BASE, {"topic": "a"})
    assert api.error("POST", BASE, {"topic": "b"}) == (409, "EXCEED_LIMIT")
    api.delete(path("t/0"))
    api.post(BASE, {"topic": "b"})


def test_changes_survive_a_restart_and_override_the_file(sluice):
    node = serve(sluice, config={"topic_metrics": {"first": "file/1", "second": "file/2"}})
    names = ["12", 'a.b: "c"', "caf\u00e9", "cafe\u0301", "gone", "null"]
    for topic in names:
        node.api.post(BASE, {"topic": topic})
    for topic in "gone", "file/1":
        node.api.delete(path(topic))
    node.kill()
    assert set(topics(node.start().api)) == {*names, "file/2"} - {"gone"}


def test_a_cluster_keeps_concurrent_registrations_and_adds_up(cluster, client):
    nodes = serve_cluster(cluster)
    with ThreadPoolExecutor(9) as pool:
        list(pool.map(lambda n: nodes[n % 3].api.post(BASE, {"topic": f"t/{n}"}), range(9)))
    assert topics(nodes[0].api) == [f"t/{n}" for n in range(9)]
    reader = client(nodes[2])
    reader.subscribe("t/#")
    for node in nodes:
        client(node).publish("t/0", "x", qos=1)
    reader.receive(3)
    assert counts(nodes[1].api, "t/0") == {"in": 3, "qos1.in": 3, "out": 3, "qos0.out": 3}
    nodes[0].api.put(BASE, {"action": "reset"})
    assert counts(nodes[1].api, "t/0") == {}
    nodes[1].api.delete(path("t/0"))
    assert nodes[2].api.error("GET", path("t/0"))[0] == 404
    assert not any("when the node restarts" in node.output for node in nodes)


def test_concurrent_registrations_at_the_limit_leave_valid_settings(cluster):
    nodes = serve_cluster(cluster, config={"topic_metrics": {f"n{n}": f"t/{n}" for n in range(511)}})
    with ThreadPoolExecutor(3) as pool:
        statuses = list(pool.map(lambda n: nodes[n].api.request("POST", BASE, {"topic": f"x{n}"}).status, range(3)))
    assert sorted(statuses) in ([200, 409, 409], [409, 409, 409])
    accepted = [f"x{n}" for n in range(3) if statuses[n] == 200]
    assert list(nodes[0].ask("conf shared").values()) == accepted
    assert [topic for topic in topics(nodes[0].api) if topic[0] == "x"] == accepted
    wait_for(lambda: not any("settings_not_in_force" in alarms(node) for node in nodes))
