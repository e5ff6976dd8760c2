"""Memory and disk level off while sessions come and go."""

import pytest

from support.cluster import cores
from support.mqtt import DISCONNECT, PUBACK, SUBSCRIBE, Client, packet, text
from support.replication import wait_for_equal_stores
from support.sizes import size
from support.waiting import wait_for

SESSIONS = size(100_000, 200_000, "CHURN_SESSIONS")
ROUNDS, WAVE = 10, 250
SESSION_EXPIRY = 0x11


def churn(nodes, first):
    """Each session has its own identifier and filter, leaves a message unacknowledged, and expires after a second."""
    devices = []
    for number in range(first, first + WAVE):
        device = Client(nodes[number % 3].port, f"device-{number}", version=5, acknowledge=False, connect=False)
        topic = f"devices/{number}/commands"
        device.send(
            device.connect_packet(clean=False, properties={SESSION_EXPIRY: 1})
            + packet(SUBSCRIBE, 2, b"\0\1\0" + text(topic) + b"\1")
            + device.publish_packet(topic, bytes(1000), qos=1, identifier=2)
        )
        devices.append(device)
    for device in devices:
        assert device.reply(PUBACK, 2)[:1] in (b"", b"\0")
        device.send(packet(DISCONNECT, 0, b""))
    # The node closes first, so that no port of the client waits to be reused.
    for device in devices:
        device.wait_closed()
        device.close()


def disk_kb(node):
    total = 0
    for path in node.data.rglob("*"):
        try:
            total += path.stat().st_blocks // 2
        except FileNotFoundError:  # compacted meanwhile
            continue
    return total


@pytest.mark.soak
def test_memory_and_disk_level_off_under_session_churn(cluster):
    nodes = cores(cluster, "n1", "n2", "n3", config={"log": {"level": "notice"}})
    memory, disk = [], []
    for done in range(0, SESSIONS, SESSIONS // ROUNDS):
        for first in range(done, done + SESSIONS // ROUNDS, WAVE):
            churn(nodes, first)
        wait_for(lambda: not any(node.ask("clients list") for node in nodes), what="the sessions' expiry")
        memory.append(max(node.rss_kb() for node in nodes) >> 10)
        disk.append(max(map(disk_kb, nodes)) >> 10)
    print(f"\nthe largest core after each {SESSIONS // ROUNDS} sessions: memory {memory} MB, disk {disk} MB")
    half = ROUNDS // 2
    # Both rise and fall with Raft's snapshots and the store's compaction.
    assert min(memory[half:]) < 1.2 * max(memory[:half]) and memory[-1] < max(memory[:half]) + 64, memory
    assert min(disk[half:]) < 1.2 * max(disk[:half]) and disk[-1] < max(disk[:half]) + 256, disk
    wait_for_equal_stores(nodes)
