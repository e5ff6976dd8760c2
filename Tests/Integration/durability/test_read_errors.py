"""A read that fails deletes nothing."""

from support.cluster import alarms, cores
from support.disk import unreadable_sessions
from support.replication import PERSISTENT, log_leader, wait_for_equal_stores
from support.waiting import holds_for, wait_for

PAYLOADS = [b"%d" % number for number in range(100)]


def queue_messages(node, client, topic):
    away = client(node, **PERSISTENT)
    away.subscribe(topic, qos=1)
    away.disconnect()
    client(node).publish_all(topic, PAYLOADS, qos=1)
    return away.client_id


def test_a_lone_node_retries_and_raises_an_alarm(sluice, client, topic):
    node = sluice()
    name = queue_messages(node, client, topic)
    node.terminate()
    node.start()
    with unreadable_sessions(node):
        subscriber = client(node, name, **PERSISTENT)
        wait_for(lambda: "storage_unreadable" in alarms(node), what="the alarm")
        holds_for(lambda: alarms(node) == ["storage_unreadable"], 4, "the one alarm")
    assert [message.payload for message in subscriber.receive(100)] == PAYLOADS
    wait_for(lambda: not alarms(node), what="the alarm's end")


def test_a_leader_that_cannot_read_resigns_and_copies_a_store(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3")
    leader = log_leader(nodes)
    other = next(node for node in nodes if node is not leader)
    name = queue_messages(other, client, topic)
    with unreadable_sessions(leader):
        subscriber = client(other, name, **PERSISTENT)
        assert [message.payload for message in subscriber.receive(100)] == PAYLOADS
        assert log_leader(nodes) is not leader
    wait_for_equal_stores(nodes)
