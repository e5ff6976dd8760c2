"""Behind a load balancer, it does not matter through which node a client connects."""

import pytest

from support.cluster import cores
from support.replication import PERSISTENT, log_leader
from support.waiting import wait_for


def numbered(count):
    return [b"%d" % number for number in range(count)]


def go_offline(node, client):
    client.disconnect()
    wait_for(lambda: not node.ask("clients show", client.client_id)["connected"], what="the disconnection")


def test_queued_qos_0_follows_its_client_from_node_to_node(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3")
    device = client(nodes[0], **PERSISTENT)
    device.subscribe(topic, qos=1)
    payloads = [number + bytes(3000) for number in numbered(200)]
    for old, new in zip(nodes, [*nodes[1:], nodes[0]], strict=True):
        go_offline(old, device)
        publisher = client(old)
        publisher.publish_all(topic, payloads)
        publisher.publish(topic, b"stored", qos=1)
        device = client(new, device.client_id, **PERSISTENT)
        received = device.receive(len(payloads) + 1)
        assert [message.payload for message in received if message.qos == 0] == payloads
        device.ping()


@pytest.mark.parametrize("count, qos", [(1, 0), (1, 1), (1, 2), (3, 0), (3, 2)])
def test_the_backlog_of_an_offline_shared_member_goes_to_a_connected_one(cluster, client, topic, count, qos):
    nodes = cores(cluster, *["n1", "n2", "n3"][:count])
    gone = client(nodes[0], **PERSISTENT)
    gone.subscribe(f"$share/g/{topic}", f"{topic}/own", qos=2)
    go_offline(nodes[0], gone)
    publisher = client(nodes[0])
    publisher.publish(f"{topic}/own", b"own", qos=1)
    publisher.publish_all(topic, numbered(600), qos=qos)
    publisher.ping()
    worker = client(nodes[-1], **PERSISTENT)
    worker.subscribe(f"$share/g/{topic}", qos=2)
    assert [message.payload for message in worker.receive(600)] == numbered(600)
    back = client(nodes[0], gone.client_id, **PERSISTENT)
    assert back.message().payload == b"own"
    back.nothing_came(f"{topic}/marker")


@pytest.mark.parametrize("strategy", ["hash_topic", "hash_clientid", "sticky"])
def test_a_strategy_chooses_one_member_for_all_qos_levels(cluster, client, topic, strategy):
    nodes = cores(cluster, "n1", "n2", "n3", config={"mqtt": {"shared_subscription_strategy": strategy}})
    members = [client(nodes[number % 3], **PERSISTENT) for number in (2, 0, 1, 0)]
    for member in members:
        member.subscribe(f"$share/g/{topic}/+", qos=2)
    # Once each node has this confirmed, it has also been told the group's members.
    for node in [log_leader(nodes), *nodes]:
        client(node, **PERSISTENT).ping()
    for number in range(12):
        publisher = client(nodes[number % 3])
        for qos in (0, 1, 2):
            publisher.publish(f"{topic}/{number}", qos=qos)

    def count_received():
        for member in members:
            member.read(0)
        return sum(len(member.messages) for member in members)

    wait_for(lambda: count_received() == 36, what="all messages")
    topics = [{message.topic for message in member.messages} for member in members]
    assert sum(map(len, topics)) == 12, topics
