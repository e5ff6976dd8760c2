"""A node that cannot run an action or a rule loses none of its messages, and every node says why."""

import json

import pytest

from support.broker import run_sluice
from support.cluster import alarms, cores, join, rule_ids, wait_for_nodes
from support.waiting import wait_for

TOKEN = {"X-Token": "${env:TOKEN}"}


def rules(**webhooks: dict) -> str:
    """One rule for each webhook, on the topic of its name."""
    return json.dumps({"version": 1, "rules": {
        name: {"sql": f'SELECT payload.n AS n FROM "{name}"', "actions": [{"webhook": keys}]}
        for name, keys in webhooks.items()
    }})


def publish(publisher, topic: str, first: int) -> None:
    """Five messages with QoS 0, and five with QoS 1."""
    for n in range(first, first + 10):
        publisher.publish(topic, b'{"n":%d}' % n, qos=int(n >= first + 5))


def numbers(receiver, path: str) -> list[int]:
    return [request.json["n"] for request in list(receiver.accepted) if request.path == path]


def restart(node, **variables: str) -> None:
    node.terminate()
    node.environment.update(variables)
    node.start()


@pytest.mark.parametrize("role", ["core", "replicant"])
def test_another_node_sends_the_rows_of_a_new_node_without_the_variables(cluster, client, faulty_receiver, role):
    receiver = faulty_receiver()
    first = cluster("n1", env={"TOKEN": "t", "URL": f"{receiver.url}/url"})
    with_header = {"url": f"{receiver.url}/header", "headers": TOKEN}
    first.write_rules("r.yaml", rules(header=with_header, url={"url": "${env:URL}"}))
    wait_for(lambda: rule_ids(first) == ["header", "url"])
    second = cluster("n2", role=role)
    join(second, first)
    wait_for_nodes([first, second], 2 if role == "core" else 1)
    assert rule_ids(second) == ["header", "url"]
    publisher = client(second)
    for topic in ("header", "url"):
        publish(publisher, topic, 0)
    wait_for(lambda: len(receiver.accepted) == 20, 20, lambda: f"20 rows\n{second.output}")
    assert numbers(receiver, "/header") == numbers(receiver, "/url") == list(range(10))
    assert {request.headers["X-Token"] for request in receiver.accepted if request.path == "/header"} == {"t"}

    wait_for(lambda: any(alarm.startswith("peer_rules_incomplete:n2") for alarm in alarms(first)))
    for node in (first, second):
        doctor = run_sluice("doctor", "--config", str(node.config), check=False, env=node.environment)
        for shown in (node.ctl("alarms", "activated"), node.ctl("actions", "show", "header"), doctor):
            assert "TOKEN" in shown.stdout and "n2" in shown.stdout, shown.stdout

    restart(second, TOKEN="t", URL=f"{receiver.url}/url")
    wait_for(lambda: not any("rules_incomplete" in alarm for alarm in alarms(first) + alarms(second)), 20)


def test_unreplicated_rows_wait_on_disk_until_the_node_has_the_variable(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    first, second = cluster("n1", env={"TOKEN": "t", "NAME": "out"}), cluster("n2")
    join(second, first)
    document = json.loads(rules(t={"url": f"{receiver.url}/t", "headers": TOKEN, "buffer": {"mode": "memory"}}))
    document["rules"]["t"]["actions"] += [{"file": {"path": "${env:NAME}.jsonl"}}]
    first.write_rules("r.yaml", json.dumps(document))
    wait_for(lambda: rule_ids(second) == ["t"])
    publish(client(second), "t", 0)
    restart(second)
    publish(client(second), "t", 10)
    restart(second, TOKEN="t", NAME="out")
    wait_for(lambda: sorted(numbers(receiver, "/t")) == list(range(20)), 20, lambda: str(numbers(receiver, "/t")))
    output = second.data / "out.jsonl"
    wait_for(lambda: output.exists() and len(output.read_text().splitlines()) == 20)


def test_a_backlog_outlasts_a_restart_without_the_variable(cluster, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 503)
    node = cluster("n1", env={"NAME": "out"})
    document = json.loads(rules(t={"url": f"{receiver.url}/${{env:NAME}}", "order": "total"}))
    document["rules"]["t"]["actions"] += [{"file": {"path": "${env:NAME}.jsonl", "buffer": {"mode": "disk"}}}]
    node.write_rules("r.yaml", json.dumps(document))
    wait_for(lambda: rule_ids(node) == ["t"])
    node.ctl("actions", "pause", "file:t~2")
    publish(client(node), "t", 0)
    del node.environment["NAME"]
    restart(node)
    node.ctl("actions", "resume", "file:t~2")
    publish(client(node), "t", 10)
    receiver.fault = faulty_receiver().fault
    restart(node, NAME="out")
    wait_for(lambda: numbers(receiver, "/out") == list(range(20)), 20, lambda: str(numbers(receiver, "/out")))
    output = node.data / "out.jsonl"
    wait_for(lambda: output.exists() and output.read_text().split() == [f'{{"n":{n}}}' for n in range(20)])


def test_the_messages_of_a_rule_that_a_node_cannot_compile_can_be_replayed(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    first, second = cores(cluster, "n1", "n2")
    restart(first, OFFSET="100")
    first.write_rules("r.yaml", rules(t={"url": f"{receiver.url}/t"}).replace("payload.n", "payload.n + ${env:OFFSET}"))
    wait_for(lambda: "rules_incomplete" in alarms(second), 20)
    publish(client(second), "t", 0)
    listed = second.ctl("dlq", "list").stdout
    assert "rule_unavailable" in listed and "OFFSET is not set" in listed
    restart(second, OFFSET="100")
    wait_for_nodes([first, second], 2)
    second.ctl("dlq", "replay", "--action", "t")
    wait_for(lambda: sorted(numbers(receiver, "/t")) == list(range(100, 110)), 20, lambda: str(numbers(receiver, "/t")))


def test_another_node_evaluates_dead_letters_if_their_holder_cannot(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    core = cluster("n1", config={"rules": {"dead_letters": {"max_bytes_per_rule": "64KB"}}})
    replicant = cluster("n2", role="replicant", env={"OFFSET": "100"})
    join(replicant, core)
    wait_for_nodes([core, replicant], 1)
    text = rules(t={"url": f"{receiver.url}/t"}).replace("payload.n", "payload.n + ${env:OFFSET}")
    replicant.write_rules("r.yaml", text)
    wait_for(lambda: "rules_incomplete" in alarms(core), 20)
    publisher = client(core)
    publish(publisher, "t", 0)
    for _ in range(200):
        publisher.publish("t", b'{"n":-100}', qos=0)
    publisher.publish("t", b'{"n":10}', qos=1)

    replicant.terminate()
    refused = core.ctl("dlq", "replay", "--action", "t", check=False)
    assert refused.returncode == 1 and "neither n1" in refused.stderr and "purge" not in refused.stderr
    replicant.start()
    wait_for_nodes([core, replicant], 1)
    wait_for(lambda: rule_ids(replicant) == ["t"])
    core.ctl("dlq", "replay", "--action", "t")
    wait_for(lambda: sorted(filter(None, numbers(receiver, "/t"))) == list(range(100, 111)), 20)
    assert core.ctl("dlq", "list").stdout == "No dead letters.\n"


def test_a_test_request_ends_the_old_failures_of_an_idle_action(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 400)
    node = sluice(rules={"r.yaml": rules(t={"url": f"{receiver.url}/t"})})
    publish(client(node), "t", 0)
    wait_for(lambda: node.ask("sinks list")[0]["metrics"]["failed"] == 10)
    wait_for(lambda: "rows_refused:http:t~1" in alarms(node))
    receiver.fault = faulty_receiver().fault
    node.ctl("actions", "test", "t")
    wait_for(lambda: not {"rows_refused:http:t~1", "action:http:t~1"} & set(alarms(node)))
