"""Machines that start without the time, and get it later."""

import struct
import subprocess

import pytest

from support.broker import ROOT
from support.cluster import join, wait_for_nodes
from support.mqtt import Client, unique
from support.waiting import wait_for

YEAR = 365 * 86400


@pytest.fixture(scope="module")
def library(tmp_path_factory) -> str:
    library = str(tmp_path_factory.mktemp("clock") / "wall_clock.so")
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, ROOT / "scripts/wall_clock.c", "-ldl"], check=True)
    return library


def retain(node, *pairs) -> None:
    with Client(node.port, unique("pub"), version=5) as publisher:
        for topic, payload in pairs:
            publisher.publish(topic, payload, qos=1, retain=True)


def retained(node, topic) -> dict[str, bytes]:
    with Client(node.port, unique("sub"), version=5) as reader:
        reader.subscribe(f"{topic}/+", qos=1)
        reader.ping()
        return {message.topic.rpartition("/")[2]: message.payload for message in reader.messages}


def test_who_was_away_while_the_clock_was_set_finds_the_session_after_a_restart(sluice, client, topic, tmp_path, library):
    """It was away for a moment, not from the time that the machine had thought it was."""
    clock = tmp_path / "seconds"
    clock.write_bytes(struct.pack("l", -YEAR))
    broker, name = sluice(env={"LD_PRELOAD": library, "WALL_CLOCK": str(clock)}), unique("away")
    kept = {"version": 5, "clean": False, "properties": {0x11: 3600}}
    client(broker, name, **kept).subscribe(topic, qos=1)
    client(broker, name, **kept).disconnect()
    client(broker).publish(topic, b"waits", qos=1)
    with open(clock, "r+b") as file:
        file.write(struct.pack("l", 0))
    broker.wait_for_output("The system clock was changed")
    broker.terminate()
    broker.start()
    again = client(broker, name, **kept)
    assert again.session_present
    assert again.message().payload == b"waits"


@pytest.mark.parametrize("years", [-20, 20])
def test_retained_messages_are_the_same_although_a_clock_is_wrong(cluster, topic, tmp_path, library, years):
    clock = tmp_path / "seconds"
    clock.write_bytes(struct.pack("l", years * YEAR))
    right = cluster("n1")
    wrong = cluster("n2", env={"LD_PRELOAD": library, "WALL_CLOCK": str(clock)})
    retain(right, (f"{topic}/right", b"1"))
    retain(wrong, (f"{topic}/wrong", b"1"))
    join(wrong, right)
    wait_for_nodes([right, wrong], 2)
    wrong.wait_for_output("The cluster time was set")
    expected = {"right": b"1", "wrong": b"1"}
    for node in (right, wrong):
        wait_for(lambda: retained(node, topic) == expected, 20, lambda: f"what both have: {retained(node, topic)}")
    with open(clock, "r+b") as file:
        file.write(struct.pack("l", 0))
    # The last one wins, wherever it is written.
    for number, node in enumerate((wrong, right, wrong)):
        retain(node, (f"{topic}/right", b"%d" % number))
        for reader in (right, wrong):
            wait_for(lambda: retained(reader, topic)["right"] == b"%d" % number, 10, lambda: f"{retained(reader, topic)}")


def test_a_replicant_that_stops_right_after_joining_drops_its_outdated_messages(cluster, topic, tmp_path, library):
    clock = tmp_path / "seconds"
    clock.write_bytes(struct.pack("l", -3 * 86400))
    env = {"LD_PRELOAD": library, "WALL_CLOCK": str(clock)}
    nodes = [cluster("n1", env=env), cluster("n2", role="replicant", env=env)]
    retain(nodes[0], (f"{topic}/kept", b"1"), (f"{topic}/deleted", b"2"))
    join(nodes[1], nodes[0])
    wait_for(lambda: len(retained(nodes[1], topic)) == 2, what="both messages")
    nodes[1].terminate()
    retain(nodes[0], (f"{topic}/deleted", b""))
    # With the core down, nothing can tell the replicant of the deletion: it must know that its copy is too old.
    nodes[0].terminate()
    clock.write_bytes(struct.pack("l", 0))
    nodes[1].start()
    assert nodes[1].ctl("retainer", "topics").stdout.count(topic) == 0
