"""A session that drops messages raises an alarm with its client id, the count and the reason."""

import socket
import time

from support.cluster import cores
from support.waiting import wait_for


def losses(node) -> dict:
    active = node.ask("alarms activated")
    return {
        alarm["name"].removeprefix("session_dropping/"): (alarm["details"]["reason"], alarm["details"]["dropped"])
        for alarm in active
        if alarm["name"] != "session_queues_half_full"
    }


def test_each_kind_of_loss_is_named_and_a_policy_is_not(sluice, client):
    node = sluice({"mqtt": {"max_mqueue_len": 10, "max_inflight": 5}})
    for name, clean in (("late", True), ("late-persistent", False)):
        client(node, name, clean=clean, acknowledge=False).subscribe("t", qos=1)
    offline = client(node, "offline", clean=False)
    offline.subscribe("t", qos=1)
    offline.disconnect()
    client(node, "small", version=5, properties={0x27: 100}).subscribe("t")
    publisher = client(node, "no-local", version=5)
    publisher.subscribe("t", options=0x04)
    wait_for(lambda: node.ask("clients show", "offline")["connected"] is False, what="the client to be offline")
    publisher.publish_all("t", [b"x" * 200] * 100, qos=1, window=1)

    expected = {
        "late": ("inflight_full", 85),
        "late-persistent": ("inflight_full", 85),
        "offline": ("offline", 90),
        "small": ("too_large", 100),
    }
    wait_for(lambda: losses(node) == expected, what=f"the alarms {expected}")
    node.wait_for_output(r"client.id=late-persistent .*mqtt\.max_inflight.*A session dropped messages")

    slow = client(node, "slow")
    slow.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    slow.subscribe("bulk")
    publisher.publish_all("bulk", [b"x" * 500_000] * 60, qos=1)
    assert wait_for(lambda: losses(node).get("slow"), what="the slow reader's alarm")[0] == "slow_reader"


def expiry_alarms(nodes) -> list[dict]:
    active = [alarm for node in nodes for alarm in node.ask("alarms activated")]
    return [alarm["details"] for alarm in active if alarm["name"] == "sessions_expired"]


def leave_with_a_queue(client, node, name: str, count: int, **options) -> None:
    device = client(node, name, clean=False, acknowledge=False, **options)
    device.subscribe(name, qos=1)
    client(node).publish_all(name, [b"x"] * count, qos=1)
    device.disconnect()


def test_sessions_that_expire_with_messages_raise_one_alarm(cluster, client):
    nodes = cores(cluster, "n1", "n2", "n3", config={"mqtt": {"session_expiry_interval": "1s"}})
    leave_with_a_queue(client, nodes[1], "empty", 0)
    leave_with_a_queue(client, nodes[1], "old", 3)
    leave_with_a_queue(client, nodes[1], "new", 2000, version=5, properties={0x11: 1})
    wait_for(lambda: expiry_alarms(nodes) == [{"clientid": "new", "sessions": 2, "dropped": 2003}])
    nodes[1].wait_for_output("Sessions expired with queued messages")


def test_a_session_that_expired_while_the_node_was_down_raises_the_alarm(sluice, client):
    node = sluice({"mqtt": {"session_expiry_interval": "3s"}})
    leave_with_a_queue(client, node, "pump", 300)
    due = time.time() + 3.5
    node.terminate()
    wait_for(lambda: time.time() > due)
    node.start()
    wait_for(lambda: expiry_alarms([node]) == [{"clientid": "pump", "sessions": 1, "dropped": 300}])
    node.wait_for_output("client.id=pump messages.dropped=300 sessions.expired=1")
