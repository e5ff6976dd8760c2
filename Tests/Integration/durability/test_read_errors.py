"""A read that fails deletes nothing."""

import pytest

from support.cluster import alarms, cores, session_log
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


@pytest.mark.failure_detection
def test_a_core_does_not_leave_while_a_voter_cannot_copy_its_store(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2")
    leader = log_leader(nodes)
    other = next(node for node in nodes if node is not leader)
    name = queue_messages(leader, client, topic)
    other.terminate()
    (other.data / "sessions/store/damaged").mkdir()
    with unreadable_sessions(leader):
        other.start()
        wait_for(lambda: session_log(other).get("part") == "copying" and session_log(other)["leader"], what="the copy")
        refused = leader.ctl("cluster", "leave", check=False)
        assert refused.returncode == 5 and "are still copying" in refused.stderr, refused.stdout + refused.stderr
    wait_for_equal_stores(nodes)
    leader.ctl("cluster", "leave")
    assert [message.payload for message in client(other, name, **PERSISTENT).receive(100)] == PAYLOADS
