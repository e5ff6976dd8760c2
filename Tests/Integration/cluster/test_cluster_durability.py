"""What one node has acknowledged is kept for the sessions on another, whichever of them is killed."""

import os
import random
import signal
import struct
import threading
import time

import pytest

from support.cluster import cores, status
from support.killing import Publisher, Subscriber, receive_all
from support.mqtt import PUBCOMP, PUBREC, PUBREL, Client, Will, packet, unique
from support.sizes import size
from support.waiting import wait_for

KILLS = size(2, 5, "CLUSTER_KILLS")
ENDLESS = {"mqtt": {"max_mqueue_len": "infinity", "max_mqueue_bytes": "1GB"}}
LAST = 999_999_999_999


@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.parametrize("victim", ["publishers", "subscribers"])
def test_kills_lose_nothing_between_nodes(cluster, topic, qos, victim):
    """One subscriber is there, one has left its session behind; the publisher is on the other node."""
    near, far, _ = cores(cluster, "n1", "n2", "n3", config=ENDLESS)
    online, offline = Subscriber(far, unique("on"), topic, qos), Subscriber(far, unique("off"), topic, qos)
    for subscriber in (online, offline):
        subscriber.subscribe_once()
    publisher = Publisher(near, unique("pub"), topic, qos, rate=800 if qos == 1 else 400)
    publisher.connect().close()
    with Client(near.port, unique("probe"), version=5) as probe:
        wait_for(lambda: probe.publish(topic, b"%012d" % LAST, qos=qos) == 0, 10, "a route to the other node")
    online.start()
    publisher.start()
    slowest = 0.0
    killed = near if victim == "publishers" else far
    for _ in range(KILLS):
        enough = len(publisher.acknowledged) + random.randrange(50, 400)
        wait_for(lambda: len(publisher.acknowledged) >= enough or publisher.error, 20,
                 lambda: f"{enough} acknowledgements: {len(publisher.acknowledged)}\n{near.output}\n{far.output}")
        killed.kill()
        began = time.monotonic()
        if victim == "subscribers":
            # The other two acknowledge while the node is away.
            wait_for(lambda: publisher.acknowledged_at > began, 10, lambda: f"an acknowledgement\n{near.output}")
            slowest = max(slowest, publisher.acknowledged_at - began)
        killed.start()
    publisher.finish()
    with Client(near.port, unique("last")) as last:
        last.publish(topic, b"%012d" % (LAST - 1), qos=qos)
    offline.start()
    expected = {*publisher.acknowledged, LAST - 1}
    doubled = receive_all([online, offline], expected, near, far)
    print(f"QoS {qos}, the {victim}' node killed {KILLS} times: {len(expected) - 1} acknowledged, doubled {doubled},"
          f" longest wait for an acknowledgement {slowest:.3f} s")
    assert publisher.absent == online.absent == offline.absent == 0
    for subscriber in (online, offline):
        if qos == 2:
            # The probe's number stands for several messages.
            numbers = [number for number in subscriber.received if number != LAST]
            assert len(numbers) == len(set(numbers))
        numbers = [number for number in dict.fromkeys(subscriber.received) if number < LAST - 1]
        assert numbers == sorted(numbers)


@pytest.mark.parametrize("successor", [1, 2], ids=["another", "the subscriber's"])
def test_what_a_client_sends_again_over_another_node_comes_once(cluster, topic, successor):
    """Its own was killed before the client had read the PUBREC. [MQTT-4.3.3-10]"""
    nodes = cores(cluster, "n1", "n2", "n3")
    kept = {"version": 5, "clean": False, "properties": {0x11: 3600}}
    name, identifier = unique("pub"), 60_000
    with Client(nodes[2].port, unique("sub"), **kept) as subscriber:
        subscriber.subscribe(topic, qos=2)
        publisher = Client(nodes[0].port, name, **kept)
        with Client(nodes[successor].port, unique("probe"), version=5) as probe:
            for client in (publisher, probe):
                wait_for(lambda: client.publish(topic, b"probe", qos=1) == 0, 10, "a route")
        publisher.send(publisher.publish_packet(topic, b"1", 2, False, identifier))
        subscriber.until(lambda: any(message.payload == b"1" for message in subscriber.messages))
        nodes[0].kill()
        publisher.close()
        with Client(nodes[successor].port, name, **kept) as again:
            assert again.session_present
            again.send(again.publish_packet(topic, b"1", 2, False, identifier, duplicate=True))
            again.reply(PUBREC, identifier)
            again.send(packet(PUBREL, 2, struct.pack(">H", identifier)))
            again.reply(PUBCOMP, identifier)
            again.publish(topic, b"2", qos=2)
        subscriber.until(lambda: subscriber.messages[-1].payload == b"2")
        assert [message.payload for message in subscriber.messages if message.payload != b"probe"] == [b"1", b"2"]


def test_a_busy_shard_goes_on_acknowledging(cluster):
    """Its batches leave, and are confirmed, in the middle of a tick."""
    config = {"node": {"shards": 1}, **ENDLESS}
    near, far = cores(cluster, "n1", "n2", config=config)
    for _ in range(3):
        with Client(far.port, unique("kept"), version=5, clean=False, properties={0x11: 3600}) as client:
            client.subscribe("busy", qos=1)
    publishers = [Client(near.port, unique("busy"), version=5) for _ in range(30)]
    failures = []

    def publish(client):
        try:
            for _ in range(size(3, 15)):
                client.publish_all("busy", [b"x" * 4000] * 60, qos=1, window=60)
        except (AssertionError, OSError) as error:
            failures.append(repr(error))
    threads = [threading.Thread(target=publish, args=(client,)) for client in publishers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for client in publishers:
        client.close()
    assert not failures, failures[0]


def test_wills_of_a_node_that_stops_reach_clients_of_others(cluster, topic):
    nodes = cores(cluster, "n1", "n2")
    with Client(nodes[1].port, unique("watch"), version=5) as watcher:
        watcher.subscribe(topic, qos=1)
        with Client(nodes[0].port, unique("doomed"), version=5, will=Will(topic, b"gone", qos=1)) as doomed:
            wait_for(lambda: doomed.publish(topic, b"probe", qos=1) == 0, 10, "a route")
            nodes[0].terminate()
            watcher.until(lambda: any(message.payload == b"gone" for message in watcher.messages), what="the will")


@pytest.mark.failure_detection
def test_what_was_acknowledged_right_before_a_node_stops_reaches_clients_of_others(cluster, topic):
    """The other node takes nothing until the first one is on its way out."""
    near, far = cores(cluster, "n1", "n2", config=ENDLESS)
    expected = [b"%04d" % number + b"x" * 2000 for number in range(3000)]
    with Client(far.port, unique("sub"), version=5) as subscriber, Client(near.port, unique("pub"), version=5) as publisher:
        subscriber.subscribe(topic, qos=1)
        wait_for(lambda: publisher.publish(topic, b"probe", qos=1) == 0, 10, "a route")
        os.kill(far.pid, signal.SIGSTOP)
        try:
            os.waitid(os.P_PID, far.pid, os.WSTOPPED)  # all of its threads stand
            publisher.publish_all(topic, expected, qos=1, window=len(expected))
            os.kill(near.pid, signal.SIGTERM)
        finally:
            os.kill(far.pid, signal.SIGCONT)
        assert subscriber.message().payload == b"probe"
        assert [message.payload for message in subscriber.receive(len(expected))] == expected
    assert near.exit_code() == 0


def test_each_group_gets_its_copy_after_the_node_of_its_members_died(cluster, topic):
    """One message, once for a subscriber of its own and once for each shared group: all of them have the same identity."""
    near, far, third = cores(cluster, "n1", "n2", "n3")
    kept = {"version": 5, "clean": False, "properties": {0x11: 3600}}
    sessions = {unique("plain"): topic, unique("one"): f"$share/g/{topic}", unique("two"): f"$share/h/{topic}"}
    for name, filter_ in sessions.items():
        with Client(far.port, name, **kept) as client:
            client.subscribe(filter_, qos=2)
    with Client(near.port, unique("pub"), version=5) as publisher:
        wait_for(lambda: publisher.publish(topic, b"probe", qos=1) == 0, 10, "a route to the other node")
        far.kill()
        wait_for(lambda: len(status(near)["running_nodes"]) == 2, 10, "the loss of the node")
        assert [publisher.publish(topic, b"%d" % number, qos=2) for number in range(20)] == [0] * 20
    for name in sessions:
        with Client(third.port, name, **kept) as client:
            client.until(lambda: sum(m.payload != b"probe" for m in client.messages) >= 20, 10, "20 messages")
            assert [m.payload for m in client.messages if m.payload != b"probe"] == [b"%d" % number for number in range(20)]


def test_a_message_is_released_without_a_node_that_is_still_starting(cluster, topic):
    """It had taken the message before it was killed. Its link is up long before it can answer: here it waits for a rule file."""
    nodes = cores(cluster, "n1", "n2", "n3")
    kept = {"version": 5, "clean": False, "properties": {0x11: 3600}}
    identifier = 60_000
    with Client(nodes[1].port, unique("sub"), **kept) as subscriber:
        subscriber.subscribe(topic, qos=2)
        with Client(nodes[0].port, unique("pub"), **kept) as publisher:
            wait_for(lambda: publisher.publish(topic, b"probe", qos=1) == 0, 10, "a route")
            publisher.send(publisher.publish_packet(topic, b"1", 2, False, identifier))
            publisher.reply(PUBREC, identifier)
            nodes[1].kill()
            wait_for(lambda: len(status(nodes[0])["running_nodes"]) == 2, 10, "the loss of the node")
            late = nodes[1].rules_folder / "late.yaml"
            os.mkfifo(late)
            nodes[1].launch()
            try:
                wait_for(lambda: len(status(nodes[0])["running_nodes"]) == 3, 20, "the link to the node that starts")
                publisher.send(packet(PUBREL, 2, struct.pack(">H", identifier)))
                publisher.reply(PUBCOMP, identifier)
                assert not nodes[1].is_running()
            finally:
                with late.open("w") as pipe:
                    late.unlink()  # or the node, which has seen it change, would wait for it once more
                    pipe.write("version: 1\nrules: {}\n")
            nodes[1].wait_for_output("is running now", 20)


def test_what_a_group_is_given_while_its_members_leave_a_node_that_stops_is_not_lost(cluster, topic):
    """The members ask another node for their sessions while the holder stops."""
    here, there, third = cores(cluster, "n1", "n2", "n3", config=ENDLESS)
    kept = {"version": 5, "clean": False, "properties": {0x11: 3600}}
    names = [unique("member") for _ in range(24)]
    for name in names:
        with Client(here.port, name, **kept) as member:
            member.subscribe(f"$share/g/{topic}", qos=1)
    acknowledged, stopped = [], threading.Event()

    def publish(number):
        with Client(third.port, unique("pub"), version=5) as publisher:
            while not stopped.is_set():
                payloads = [b"%d:%d" % (number, len(acknowledged) + index) + b"." * 1000 for index in range(50)]
                publisher.publish_all(topic, payloads, qos=1, window=50)
                acknowledged.extend(payloads)

    publishers = [threading.Thread(target=publish, args=(number,)) for number in range(2)]
    for thread in publishers:
        thread.start()
    members = []
    try:
        wait_for(lambda: len(acknowledged) > 6000, 30, "a backlog")
        for name in names:
            members.append(Client(there.port, name, version=5, connect=False, timeout=20))
            members[-1].send(members[-1].connect_packet(clean=False, properties={0x11: 3600}))
        here.terminate()
    finally:
        stopped.set()
        for thread in publishers:
            thread.join()
    for member in members:
        member.finish_connect()
        assert member.session_present
    received = set()

    def all_have_come():
        for member in members:
            member.read(0)
            received.update(message.payload for message in member.messages)
            member.messages.clear()
        return received.issuperset(acknowledged)
    wait_for(all_have_come, 15, lambda: f"{len(set(acknowledged) - received)} of {len(acknowledged)} acknowledged messages")
    for member in members:
        member.close()
