"""`sluice ctl queues discard` removes a backlog, and nothing else."""

import json

import pytest

from support.api import serve
from support.cluster import cores
from support.waiting import wait_for

SINK = "http:hook"


def rules(url: str, **keys) -> dict[str, str]:
    action = {"connector": "c", "retry": {"initial": "20ms", "max": "100ms"}, **keys}
    action["circuit_breaker"] = {"open_for": "200ms"}
    document = {
        "version": 1,
        "connectors": {"http": {"c": {"url": url}}},
        "actions": {"http": {"hook": action}},
        "rules": {"r": {"sql": 'SELECT payload.n AS n FROM "r"', "actions": [SINK]}},
    }
    return {"r.yaml": json.dumps(document)}


def publish(publisher, numbers, topic="r", qos=1) -> None:
    publisher.publish_all(topic, [json.dumps({"n": n}).encode() for n in numbers], qos)


def arrived(receiver) -> list[int]:
    return [request.json["n"] for request in list(receiver.accepted)]


def discard(node, *options: str) -> int:
    return node.ctl_json("queues", "discard", *options)["discarded"]


@pytest.mark.parametrize("mode, is_paused", [("disk", False), ("disk", True), ("memory", False)])
def test_an_action_loses_its_backlog_only_when_that_is_confirmed(sluice, client, faulty_receiver, mode, is_paused):
    receiver = faulty_receiver(lambda request, number: 200 if request.json["n"] >= 1000 else 503)
    node = sluice(rules=rules(receiver.url, buffer={"mode": mode}))
    if is_paused:
        node.ctl("actions", "pause", "hook")
    publisher = client(node)
    publish(publisher, range(500))
    preview = node.ctl("queues", "discard", "--action", "hook", check=False)
    assert preview.returncode == 1 and "Would discard 500 queued rows" in preview.stdout
    assert discard(node, "--action", "hook", "--yes", "--dry-run") == 500

    assert discard(node, "--action", "hook", "--yes") == 500
    publish(publisher, [1000, 1001])
    assert node.ask("sinks show", SINK)["paused"] == is_paused
    node.ctl("actions", "resume", "hook")
    wait_for(lambda: node.sink(SINK)["success"] == 2)
    assert arrived(receiver) == [1000, 1001]
    counters = node.sink(SINK)
    assert [counters[name] for name in ("received", "dropped", "dropped.discarded", "queuing")] == [502, 500, 500, 0]
    assert node.rule("r")["actions.dropped"] == 500
    assert "queues.discard" in node.ctl("audit").stdout


def test_a_disabled_action_keeps_its_dead_letters(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: {0: 400, 1000: 200}.get(request.json["n"], 503))
    node = serve(sluice, rules=rules(receiver.url))
    publish(client(node), [1000, *range(21)])
    wait_for(lambda: node.sink(SINK)["failed"] == 1)
    node.terminate()
    node.write_rules("r.yaml", rules(receiver.url, enable=False)["r.yaml"])
    node.start()
    preview = node.ctl("queues", "discard", "--action", "hook", "--dry-run").stdout
    assert "20 queued rows" in preview and "1 dead letter" in preview and "dlq purge --action 'hook'" in preview
    path = f"actions/{SINK}/discard"
    assert node.api.role("viewer").error("POST", path, {"confirm": True})[0] == 403
    assert node.api.post(path, {})["dry_run"] is True
    assert node.api.post(path, {"confirm": True}) == {"id": SINK, "discarded": 20, "dry_run": False, "dead_letters": 1}
    node.kill()
    node.start()
    assert discard(node, "--action", "hook", "--dry-run") == 0


@pytest.mark.parametrize("replicates", [True, False])
def test_any_node_discards_the_rows_of_all(cluster, client, faulty_receiver, replicates):
    receiver = faulty_receiver(lambda request, number: 200 if request.json["n"] >= 1000 else 503)
    buffer = {} if replicates else {"replicate": "never"}
    nodes = cores(cluster, "n1", "n2", "n3", rules=rules(receiver.url, buffer=buffer))
    for asked in nodes:
        for node in nodes:
            publish(client(node), range(100))
        wait_for(lambda asked=asked: discard(asked, "--action", "hook", "--dry-run") == 300)
        assert discard(asked, "--action", "hook", "--yes") == 300
    publish(client(nodes[1]), [1000])
    wait_for(lambda: arrived(receiver) == [1000])
    names = ("received", "success", "dropped.discarded", "queuing")
    wait_for(lambda: [sum(node.sink(SINK)[name] for node in nodes) for name in names] == [901, 1, 900, 0])


def test_an_offline_session_keeps_its_subscription(cluster, client):
    nodes = cores(cluster, "n1", "n2", "n3")
    device = client(nodes[0], "device", clean=False, acknowledge=False)
    device.subscribe("t", qos=1)
    publisher = client(nodes[1])
    publish(publisher, range(5), "t")
    device.receive(5)
    device.disconnect()
    publish(publisher, range(5, 200), "t")
    wait_for(lambda: discard(nodes[2], "--client", "device", "--dry-run") == 200)
    assert discard(nodes[2], "--client", "device", "--yes") == 200
    publish(publisher, [1000], "t")
    assert json.loads(client(nodes[2], "device", clean=False).message().payload) == {"n": 1000}
    assert nodes[0].ctl_json("broker", "metrics")["delivery.dropped.discarded"] == 200
    assert nodes[2].ctl("queues", "discard", "--client", "unknown", "--yes", check=False).returncode == 4


def test_a_connected_client_keeps_its_messages_in_flight(sluice, client):
    node = serve(sluice, config={"mqtt": {"max_inflight": 5}})
    device = client(node, "device", clean=False, acknowledge=False)
    device.subscribe("t", qos=1)
    publisher = client(node)
    publish(publisher, range(2000), "t")
    device.receive(5)
    wait_for(lambda: node.api.post("clients/device/discard", {})["discarded"] == 1995)
    assert node.api.post("clients/device/discard", {"confirm": True})["discarded"] == 1995
    publish(publisher, [2000], "t")
    wait_for(lambda: node.ask("clients show", "device")["mqueue_len"] == 1)
    device.close()
    numbers = [json.loads(message.payload)["n"] for message in client(node, "device", clean=False).receive(6)]
    assert numbers == [0, 1, 2, 3, 4, 2000]
