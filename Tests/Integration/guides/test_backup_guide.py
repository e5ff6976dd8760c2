"""The procedures of docs/guide/backup.md for another name or address."""

import secrets
import shutil

import pytest

from support.archive import payload, query
from support.broker import Sluice
from support.cluster import cores, join, name, wait_for_nodes
from support.waiting import wait_for

RULES = {"archive.yaml": 'version: 1\narchive: {flow: {trigger: "t/#", events: false, copies: 1}}\n'}
PAYLOADS = [b"0", b"1", b"2"]


def fill(nodes: list[Sluice], client) -> None:
    """Gives them a user, a session with a queue, retained messages and archived rows, and stops them."""
    nodes[0].ctl("users", "add", "ann", "secret")
    session = client(nodes[0], "away", clean=False)
    session.subscribe("t/#", qos=1)
    session.disconnect()
    for number, value in enumerate(PAYLOADS):
        publisher = client(nodes[number % len(nodes)])
        publisher.publish(f"t/{number}", value, qos=1, retain=True)
        publisher.disconnect()
    for node in nodes:
        node.terminate()


def restore(saved: Sluice, node: Sluice) -> Sluice:
    shutil.copytree(saved.data, node.data, ignore=shutil.ignore_patterns("reserve", "sluice.sock"))
    return node


def archived(node: Sluice) -> list[bytes]:
    return sorted(payload(row) for row in query(node))


def check(node: Sluice, client) -> None:
    assert "ann" in node.ctl("users", "list").stdout
    assert [message.payload for message in client(node, "away", clean=False).receive(3)] == PAYLOADS
    reader = client(node)
    reader.subscribe("t/#")
    assert sorted(message.payload for message in reader.receive(3)) == PAYLOADS
    wait_for(lambda: archived(node) == PAYLOADS, 20, lambda: f"all rows: {archived(node)}")


@pytest.mark.parametrize("has_cluster_section", [False, True])
def test_a_lone_node_is_restored_under_another_name(sluice, cluster, client, has_cluster_section):
    def make(label: str, **options) -> Sluice:
        if has_cluster_section:
            return cluster(label, rules=RULES, **options)
        return sluice({"node": {"name": f"{label}@127.0.0.1"}}, rules=RULES, **options)

    old = make("old")
    fill([old], client)
    new = restore(old, make("new", run=False)).start()
    check(new, client)


@pytest.mark.soak
def test_a_cluster_is_restored_at_other_addresses_and_under_other_names(cluster, client):
    old = cores(cluster, "n1", "n2", "n3", rules=RULES)
    fill(old, client)

    moved = [restore(node, cluster(f"n{number}", rules=RULES, run=False)) for number, node in enumerate(old, 1)]
    for node in moved:
        node.launch()
    for node in moved:
        wait_for(node.is_running, 20, lambda node=node: node.output)
    for node in moved[1:]:
        node.ctl("cluster", "join", moved[0].mesh)
    wait_for_nodes(moved, 3)
    check(moved[2], client)
    for node in moved:
        node.kill()

    keys = {"rules": RULES, "env": {"COOKIE": secrets.token_hex(32)}}
    first = restore(old[0], cluster("n1", run=False, **keys))
    for node in old[1:]:
        for folder in (node.data / "archive", node.data / "archive-copies"):
            for file in folder.rglob("*.zst"):
                target = first.data / "archive-copies" / file.relative_to(folder)
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(file, target)
    first.ctl("cluster", "recover", "--keep", name(first))
    first.start()
    for node in old[1:]:
        first.ctl("cluster", "force-leave", name(node))
    first.terminate()
    new = [restore(first, cluster("m1", run=False, **keys)).start()]
    for label in ("m2", "m3"):
        new.append(cluster(label, **keys))
        join(new[-1], new[0])
    wait_for_nodes(new, 3)
    check(new[2], client)
