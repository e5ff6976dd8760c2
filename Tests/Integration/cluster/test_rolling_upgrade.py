"""A cluster of the previous release upgrades node by node under load. `make test-upgrade` builds that release."""

import contextlib
import os
import threading

import pytest

from support.broker import binary
from support.cluster import status
from support.mqtt import Client, Closed, unique
from support.replication import PERSISTENT, UNLIMITED, Load, Site
from support.rule_texts import webhook_rule
from support.waiting import wait_for

PREVIOUS_BIN = os.environ.get("PREVIOUS_BIN")

pytestmark = [pytest.mark.soak, pytest.mark.skipif(not PREVIOUS_BIN, reason="PREVIOUS_BIN names no binary")]


def start_previous(cluster, name, role):
    node = cluster(name, role=role, config=UNLIMITED, run=False)
    node.program = PREVIOUS_BIN
    node.environment.pop("SLUICE_ASSERTIONS", None)
    return node.start()


def upgrade(node):
    node.terminate()
    node.program = binary()
    node.environment["SLUICE_ASSERTIONS"] = "1"
    node.start(60)


@contextlib.contextmanager
def changing_retained(port):
    """A retained message changes ten times a second meanwhile."""
    done = threading.Event()

    def change():
        while not done.wait(0.1):
            with contextlib.suppress(Closed, OSError, AssertionError), Client(port, unique()) as client:
                client.publish("changing", b"x", retain=True)
                client.ping()

    thread = threading.Thread(target=change)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def check_between_nodes(site, stage):
    """Retained messages, shared groups and takeovers work between any two nodes."""
    topic, device = f"mixed/{stage}", unique("device")
    for number, node in enumerate(site.nodes):
        with Client(node.port, device, **PERSISTENT) as client:
            assert client.session_present == (number > 0)
            client.subscribe(f"$share/g/{topic}/+", qos=1)
            for other, source in enumerate(site.nodes):
                with Client(source.port, unique(), version=5) as publisher:
                    assert publisher.publish(f"{topic}/{other}", b"%d" % number, qos=1, retain=True) == 0
                assert client.message().payload == b"%d" % number
            client.ping()
            client.disconnect()


def count_retained(node):
    with Client(node.port, unique()) as reader:
        reader.subscribe("mixed/#")
        reader.ping()
        return len(reader.messages)


def received_rows(receiver):
    return {(request.json["topic"], int(request.json["payload"][:12])) for request in list(receiver.accepted)}


@pytest.mark.parametrize("first", ["leader", "follower", "replicant"])
def test_a_rolling_upgrade_loses_no_acknowledged_message(cluster, faulty_receiver, first):
    cores = [start_previous(cluster, name, "core") for name in ("n1", "n2", "n3")]
    site, receiver = Site(cores, start_previous(cluster, "r4", "replicant")), faulty_receiver()
    try:
        url = f"http://127.0.0.1:{receiver.port}"
        cores[0].write_rules("all.yaml", webhook_rule("all", "+/+/1", url, select="topic, payload"))
        wait_for(lambda: all(node.ask("rules list") for node in site.nodes), what="the rule")
        victim = site.pick(first)
        with Load(site, victim) as load, changing_retained(site.port):
            for stage, node in enumerate([victim, *site.without(victim)], 1):
                upgrade(node)
                site.wait_until_whole()
                wait_for(lambda node=node: node.ask("status")["ready"], what=site.logs)
                load.wait_for_progress()
                check_between_nodes(site, stage)
            load.finish()
        wait_for(lambda: {count_retained(node) for node in site.nodes} == {16}, what="all retained messages")
        sent = {(item.topic, number) for item in load.senders if item.qos == 1 for number in range(item.next)}
        wait_for(lambda: sent <= received_rows(receiver), 60, "all webhook rows")
        assert len({status(node)["feature_level"] for node in site.nodes}) == 1
    finally:
        site.proxy.close()
