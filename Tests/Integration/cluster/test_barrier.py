"""The barrier of the cluster tests. No check after it waits, so each one fails if it returns early."""

import pytest

from support import waiting
from support.barrier import wait_until_settled
from support.cluster import cores, join, name, rule_ids, session_log, status
from support.faults import heal, separate
from support.mqtt import Client
from support.replication import PERSISTENT
from support.rule_texts import republish_rule

NO_MATCHING_SUBSCRIBERS = 0x10


def retained(node):
    with Client(node.port, "reader") as reader:
        reader.subscribe("kept/#")
        reader.ping()
        return len(reader.messages)


def test_all_nodes_have_what_one_of_them_has_accepted(cluster, client):
    nodes = [cluster("n1"), cluster("n2"), cluster("n3"), cluster("r4", role="replicant")]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_until_settled(nodes)
    assert [(status(node)["voters"], len(session_log(node)["voters"])) for node in nodes] == [(3, 3)] * 4

    slow_to_compile = "".join(f'  r{number}: {{sql: SELECT * FROM "none", actions: []}}\n' for number in range(200))
    nodes[3].ask("rules apply", "many.yaml", f"version: 1\nrules:\n{slow_to_compile}")
    wait_until_settled(nodes)
    assert [len(rule_ids(node)) for node in nodes] == [200] * 4

    publishers = [client(node, version=5) for node in nodes]
    for topic, options in ("clean", {}), ("persistent", PERSISTENT):
        client(nodes[1], topic, **options).subscribe(topic, qos=1)
        client(nodes[1], topic, version=5).disconnect()
    nodes[2].ask("conf set", "mqtt.max_inflight", "7")
    for number in range(200):
        publishers[3].publish(f"kept/{number}", b"x", retain=True)
    publishers[3].ping()
    wait_until_settled(nodes)
    for node, publisher in zip(nodes, publishers, strict=True):
        assert [publisher.publish(topic, qos=1) for topic in ("clean", "persistent")] == [NO_MATCHING_SUBSCRIBERS] * 2
        assert retained(node) == 200
        assert "7" in str(node.ask("conf show", "mqtt.max_inflight"))


def test_it_names_what_a_node_lacks_and_does_not_need_the_nodes_that_are_left_out(cluster, monkeypatch):
    first, second, third = nodes = cores(cluster, "n1", "n2", "n3")
    separate([third], [first, second], "cut")
    wait_until_settled([first, second])
    wait_until_settled([third])
    first.ask("rules apply", "r.yaml", republish_rule("r", "a", "b"))
    with monkeypatch.context() as patch, pytest.raises(AssertionError, match=f"{name(third)} lacks "):
        patch.setattr(waiting, "generous", lambda _: 0)
        wait_until_settled(nodes)
    heal(nodes)
    wait_until_settled(nodes)
    assert rule_ids(third) == ["r"]
    first.kill()
    second.kill()
    wait_until_settled(nodes)


def test_the_rule_files_of_a_new_member_are_in_effect_everywhere(cluster):
    nodes = [cluster(node, rules={f"{node}.yaml": republish_rule(node, "a", "b")}) for node in ("n1", "n2")]
    join(nodes[1], nodes[0])
    wait_until_settled(nodes)
    assert [rule_ids(node) for node in nodes] == [["n1", "n2"]] * 2
