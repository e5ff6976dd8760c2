"""What PostgreSQL, Kafka and MQTT actions have in common: no acknowledged row is lost, whatever fails or changes."""

import json

import pytest

from support.api import MASK, serve
from support.barrier import wait_until_settled
from support.broker import free_port
from support.cluster import alarms, cores, name
from support.killing import Publisher
from support.servers import (
    InfluxDBTarget,
    KafkaTarget,
    MosquittoTarget,
    MySQLTarget,
    PostgresTarget,
    RealMySQLTarget,
    RedisTarget,
    SluiceTarget,
    wait_for_alarm,
    wait_for_counters,
)
from support.waiting import wait_for

TARGETS = [PostgresTarget, MySQLTarget, RedisTarget, InfluxDBTarget, KafkaTarget, MosquittoTarget]


@pytest.fixture(params=TARGETS)
def target(request, closing):
    return closing(request.param())


def publish(publisher, numbers):
    publisher.publish_all("in/a", [str(number) for number in numbers], 1)


def wait_for_progress(publishers, more=200):
    goals = [len(publisher.acknowledged) + more for publisher in publishers]
    wait_for(lambda: all(len(p.acknowledged) >= goal for p, goal in zip(publishers, goals, strict=True)), 60)


@pytest.mark.parametrize(
    "target", [*TARGETS, SluiceTarget, pytest.param(RealMySQLTarget, marks=pytest.mark.soak)], indirect=True
)
@pytest.mark.failure_detection
def test_no_row_is_lost_when_the_server_and_then_the_sending_core_are_killed(cluster, target):
    nodes = cores(cluster, "n1", "n2", "n3", env=target.environment)
    nodes[0].write_rules("out.yaml", target.rules(buffer={"replicate": "always"})["out.yaml"])
    nodes[0].ask("rules reload")
    wait_until_settled(nodes)
    publishers = [Publisher(node, f"c{n}", "in/a", 2, rate=300, size=12) for n, node in enumerate(nodes)]
    for publisher in publishers:
        publisher.start()
    try:
        wait_for_progress(publishers)
        target.kill()
        wait_for_progress(publishers)
        target.start()
        before = sum(node.sink(target.sink)["success"] for node in nodes)
        wait_for(lambda: sum(node.sink(target.sink)["success"] for node in nodes) > before + 200, 60)
        sender_name = wait_for(lambda: nodes[0].ask("sinks show", target.sink).get("sender"))
        sender = next(node for node in nodes if name(node) == sender_name)
        sender.kill()
        for publisher in publishers:
            if publisher.broker is sender:
                publisher.broker = next(node for node in nodes if node is not sender)
        wait_for_progress(publishers)
        for publisher in publishers:
            publisher.finish()
    finally:
        for publisher in publishers:
            publisher.end()
    expected = {publisher.client_id: list(range(publisher.next)) for publisher in publishers}
    target.wait_for(expected)
    if target.type in ("pgsql", "mysql", "influxdb"):
        assert len(target.rows()) == sum(map(len, expected.values()))


def test_a_backlog_survives_a_kill_and_follows_an_edit_to_another_server(sluice, client, target):
    key = "bootstrap_hosts" if target.type == "kafka_producer" else "server"
    nowhere = f"127.0.0.1:{free_port()}"
    broker = sluice(rules=target.rules(**{key: nowhere}), env=target.environment)
    publish(client(broker, "a"), range(1500))
    wait_for_alarm(broker, target.sink, "onnection refused")
    broker.kill()
    broker.start()
    publish(client(broker, "a"), range(1500, 1600))
    broker.write_rules("out.yaml", target.rules()["out.yaml"])
    target.wait_for({"a": list(range(1600))})
    wait_for(lambda: alarms(broker) == [])
    wait_for_counters(broker, target.sink, queuing=0, failed=0)
    entry = broker.ctl_json("actions", "deliveries", target.sink)[0]
    assert (entry["outcome"], entry["clientid"]) == ("delivered", "a")
    assert entry["rows"] > 1


def test_a_hung_server_delays_nothing_else(sluice, client, faulty_receiver, target):
    receiver = faulty_receiver()
    hook = {"hook.yaml": f"version: 1\nwebhooks: {{hook: {{url: '{receiver.url}', trigger: 'in/#'}}}}\n"}
    broker = sluice(rules=target.rules(timeout={"total": "1h"}) | hook, env=target.environment)
    publisher = client(broker, "a")
    publish(publisher, [0])
    wait_for_counters(broker, target.sink, success=1)
    with target.hung():
        publish(publisher, range(1, 50))
        wait_for(lambda: len(receiver.accepted) == 50)
        assert broker.sink(target.sink)["success"] == 1
        broker.write_rules("out.yaml", target.rules(timeout={"total": "300ms", "connect": "300ms"})["out.yaml"])
        wait_for_alarm(broker, target.sink, "time")
    broker.write_rules("out.yaml", target.rules()["out.yaml"])
    target.wait_for({"a": list(range(50))})


# Redis has its server in the connector's `parameters`, and a test of its own.
@pytest.mark.parametrize("target", [kind for kind in TARGETS if kind is not RedisTarget], indirect=True)
def test_the_api_probes_creates_and_tests_an_action(sluice, target):
    node = serve(sluice)
    api, keys = node.api, dict(target.action)
    connector = {"type": target.type, "name": "c"}
    for key in ("server", "bootstrap_hosts", "database", "username", "password", "parameters"):
        if key in keys:
            connector[key] = keys.pop(key)
    if "password" in connector:
        connector["password"] = target.environment["DATABASE_PASSWORD"]
    if "parameters" in connector:
        connector["parameters"] = connector["parameters"] | {"password": target.environment["DATABASE_PASSWORD"]}
    address = "server" if "server" in connector else "bootstrap_hosts"
    moved = connector | {address: f"127.0.0.1:{free_port()}"}
    api.post("connectors_probe", connector, status=204)
    assert api.error("POST", "connectors_probe", moved) == (400, "TEST_FAILED")
    api.post("connectors", connector, status=201)
    action = {"type": target.type, "name": "a", "connector": "c", "parameters": keys}
    api.post("actions_probe", action, status=204)
    api.post("actions", action, status=201)
    sink = f"{target.type}:a"
    wait_for(lambda: api.get(f"actions/{sink}")["status"] == "connected")

    row = json.dumps({"clientid": "tester", "payload": "7"})
    assert node.ctl_json("actions", "test", sink, "--row", row)["response"]["outcome"] == "delivered"
    api.post("rules", {"id": "r", "sql": 'SELECT * FROM "in/#"', "actions": [sink]}, status=201)
    api.publish("in/a", "8", qos=1, clientid="rest")
    wait_for(lambda: api.get(f"actions/{sink}/metrics")["metrics"]["success"] == 1)
    assert sorted(row[1] for row in target.rows()) == ["7", "8"]
    assert node.ask("sinks show", sink)["requests"]["responses"] == {"ok": 2, "error": 0, "none": 0}
    assert api.role("viewer").get(f"connectors/{target.type}:c")[address] == connector[address]
    if "password" in connector:
        assert api.get(f"connectors/{target.type}:c")["password"] == MASK
        assert api.error("PUT", f"connectors/{target.type}:c", moved | {"password": MASK})[0] == 400
