"""A slow node, a large message or a broadcast costs bounded work and memory, and holds up nobody else."""

import os
import re
from pathlib import Path

import pytest

from support.cluster import alarms, cores, join
from support.disk import injected
from support.mqtt import PUBACK, SUBACK, SUBSCRIBE, packet, text
from support.replication import PERSISTENT, UNLIMITED, log_leader, wait_for_equal_stores
from support.sessions import leave_sessions
from support.sizes import size
from support.waiting import wait_for


def bytes_read(node):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{node.pid}/io").read_text())[1])


def test_a_paused_follower_is_not_sent_the_same_entries_again_and_again(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3", config=UNLIMITED)
    leader = log_leader(nodes)
    paused, steady = (node for node in nodes if node is not leader)
    leave_sessions([leader], topic, 1)
    publisher, payloads = client(leader), [os.urandom(20_000)] * 1000
    with paused.stopped():
        publisher.publish_all(topic, payloads, qos=1, window=100)
    publisher.publish_all(topic, payloads, qos=1, window=100)
    wait_for_equal_stores(nodes)
    # A copy of the store is read from the link and from the disk, and so is the spool.
    assert bytes_read(paused) < 5 * bytes_read(steady)
    steady.kill()
    publisher.publish_all(topic, payloads[:10], qos=1)


def test_returning_devices_share_a_large_message(cluster, client, topic):
    listeners = {"tcp": {"default": {"tcp_options": {"send_timeout": "infinity"}}}}
    config = {"mqtt": {"max_total_mqueue_bytes": "16MB"}, "listeners": listeners}
    # The allocator returns large buffers at once, so that only memory in use is measured.
    nodes = cores(cluster, "n1", "n2", "n3", config=config, env={"MALLOC_MMAP_THRESHOLD_": "262144"})
    names = leave_sessions(nodes, topic, 120)
    firmware = [os.urandom(1_000_000) for _ in range(4)]
    client(nodes[0]).publish_all(topic, firmware, qos=1)
    before = sum(node.rss_kb(peak=True) for node in nodes)
    devices = [client(nodes[number % 3], name, clean=False) for number, name in enumerate(names)]
    for device in devices:
        assert [message.payload for message in device.receive(4)] == firmware
    assert sum(node.rss_kb(peak=True) for node in nodes) - before < 250 << 10


def test_a_burst_of_broadcasts_is_paced_and_other_messages_pass_it(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3", config={**UNLIMITED, "node": {"shards": 1}})
    leave_sessions(nodes, topic, size(1000, 10_000))
    observer = client(nodes[0], **PERSISTENT)
    observer.subscribe(topic, f"{topic}/orders", qos=1)
    sender, bystander = client(nodes[1]), client(nodes[1])
    burst = b"".join(sender.publish_packet(topic, b"tariff", 1, identifier=number) for number in range(1, 501))

    def is_passed():
        # The shard finds both at once and reads the burst first, so only pacing can change their order.
        with nodes[1].stopped():
            sender.send(burst)
            bystander.send(bystander.publish_packet(f"{topic}/orders", b"order", 1, identifier=1))
        payloads = [message.payload for message in observer.receive(501, deadline=120)]
        for number in range(1, 501):
            sender.reply(PUBACK, number)
        bystander.reply(PUBACK, 1)
        return 0 < payloads.index(b"order") < 250

    # A node learns of a broadcast from the leader's next announcement.
    wait_for(is_passed, 120, "a message to pass the burst")


@pytest.mark.failure_detection
def test_a_frozen_replicant_delays_only_subscriptions(cluster, client, topic):
    nodes, replicant = cores(cluster, "n1", "n2", "n3"), cluster("r4", role="replicant")
    join(replicant, nodes[0])
    client(nodes[0], **PERSISTENT).subscribe(topic, qos=1)
    device, publisher = client(nodes[1], clean=False), client(nodes[1], version=5)
    with replicant.stopped():
        device.send(packet(SUBSCRIBE, 2, b"\0\1" + text(f"{topic}/new") + b"\1"))
        wait_for(lambda: any(item["topic"] == f"{topic}/new" for item in nodes[1].ask("subscriptions list")))
        assert publisher.publish(topic, b"x", qos=1) == 0
        assert not device.read(0), "the PUBACK waited as long as the SUBACK"
        device.reply(SUBACK, 1)


@pytest.mark.soak
def test_lasting_lag_raises_an_alarm(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3", config=UNLIMITED)
    leader = log_leader(nodes)
    slow = next(node for node in nodes if node is not leader)
    leave_sessions([leader], topic, 1)
    publisher = client(leader)

    def is_lagging():
        publisher.publish(topic, b"x", qos=1)
        return "session_log_lagging" in alarms(slow)

    with injected(slow, "pwrite64,pwritev,pwritev2,io_submit", "delay_enter=600s"):
        wait_for(is_lagging, 60, "the alarm")
    wait_for(lambda: not is_lagging(), 60, "the alarm's end")
