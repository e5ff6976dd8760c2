"""A node serves only when it can keep the promise: discovery, retained messages, cut links, leave and drain."""

import socket

import pytest

from support.broker import free_port, merge
from support.cluster import alarms, cores, is_listening, join, name, state, status, wait_for_nodes
from support.dns import NameServer
from support.mqtt import CONNACK, Client, unique
from support.replication import PERSISTENT, destroy, log_leader
from support.waiting import holds_for, wait_for

SERVER_UNAVAILABLE, USE_ANOTHER_SERVER = 0x88, 0x9C
CLOSING = {"cluster": {"close_listeners": True}}


def with_seeds(cluster, *names, config=None):
    """Nodes that have not been started, with all cores as their seeds."""
    meshes = {node: f"127.0.0.1:{free_port()}" for node in names}
    seeds = [f"{node}@{mesh}" for node, mesh in meshes.items() if node.startswith("n")]
    nodes = []
    for node, mesh in meshes.items():
        settings = {"listen": mesh, "advertise": mesh, "discovery_strategy": "static", "static": {"seeds": seeds}}
        role = "core" if node.startswith("n") else "replicant"
        nodes.append(cluster(node, role=role, config=merge({"cluster": settings}, config or {}), run=False))
        nodes[-1].mesh = mesh
    return nodes


def connack(node):
    with Client(node.port, unique(), version=5, connect=False) as client:
        client.send(client.connect_packet())
        return client.expect_other(CONNACK)[1][1]


def queue_message(node, topic):
    """Returns the identifier of an offline client with one queued message."""
    with Client(node.port, unique("away"), **PERSISTENT) as away, Client(node.port, unique(), version=5) as publisher:
        away.subscribe(topic, qos=1)
        away.disconnect()
        assert publisher.publish(topic, b"queued", qos=1) == 0
    return away.client_id


def test_an_empty_node_serves_only_once_all_seeds_have_founded_the_cluster(cluster):
    nodes = with_seeds(cluster, "n1", "n2", "n3", "r4")
    early = nodes[0]
    for _ in range(2):
        early.start()
        assert (state(early), connack(early)) == ("discovering", SERVER_UNAVAILABLE)
        assert early.ctl("status", "--ready", check=False).returncode != 0
        assert early.ctl("publish", "t", "lost", check=False).returncode != 0
        assert early.ctl("cluster", "leave", check=False).returncode != 0
        assert "Next: start the other cores" in early.ctl("cluster", "status").stdout
        early.terminate()
    for node in nodes:
        node.start()
    wait_for_nodes(nodes, 3)
    wait_for(lambda: {state(node) for node in nodes} == {"serving"}, what=lambda: [state(node) for node in nodes])
    assert connack(early) == 0


@pytest.mark.failure_detection
def test_two_wiped_cores_found_no_second_cluster(cluster, client, topic):
    nodes = with_seeds(cluster, "n1", "n2", "n3")
    for node in nodes:
        node.start()
    wait_for_nodes(nodes, 3)
    survivor, wiped = log_leader(nodes), [node for node in nodes if node is not log_leader(nodes)]
    away = queue_message(survivor, topic)
    for node in wiped:
        destroy(node)
    # A survivor that still leads would begin a join that it cannot commit.
    wait_for(lambda: "cluster_no_quorum" in alarms(survivor))
    for node in wiped:
        node.start()
    holds_for(lambda: {state(node) for node in wiped} == {"discovering"}, 3, "that both wait")
    assert "--discard" not in survivor.ctl("cluster", "status").stdout + survivor.output
    survivor.terminate()
    survivor.ctl("cluster", "recover", "--keep", name(survivor), "--live")
    survivor.start()
    wait_for_nodes(nodes, 3)
    assert client(wiped[0], away, **PERSISTENT).message().payload == b"queued"


def test_a_name_server_that_fails_founds_no_cluster(cluster):
    with socket.socket(type=socket.SOCK_DGRAM) as closed:
        closed.bind(("127.0.0.1", 0))
        dns = {"name": "plant.test", "server": f"127.0.0.1:{closed.getsockname()[1]}"}
    node = cluster("n1", config={"cluster": {"discovery_strategy": "dns", "dns": dns, "expected_cores": 1}})
    node.wait_for_output("Discovery found no nodes")
    holds_for(lambda: state(node) == "discovering", 1, "that it waits")


def test_without_expected_cores_dns_discovery_joins_a_cluster_but_founds_none(cluster):
    with NameServer() as names:
        names.hosts["host.test"] = "127.0.0.1"
        dns = {"name": "plant.test", "record_type": "srv", "server": names.address}
        found = {"discovery_strategy": "dns", "dns": dns}
        founder = cluster("n2", config={"cluster": found | {"expected_cores": 1}})
        wait_for(lambda: state(founder) != "discovering", what="the founding")
        node = cluster("n1", config={"cluster": found})
        names.services["plant.test"] = [("host.test", int(node.mesh.split(":")[1]))]
        node.wait_for_output("warning.*cluster.expected_cores.*accepts no clients")
        assert state(node) == "discovering"
        names.services["plant.test"].append(("host.test", int(founder.mesh.split(":")[1])))
        wait_for_nodes([founder, node], 2)


def test_a_second_cluster_raises_an_alarm_until_the_two_are_merged(cluster):
    with NameServer() as names:
        names.hosts["host.test"] = "127.0.0.1"
        groups = {}
        for group, members in {"old.test": ("n1", "n2"), "new.test": ("n3", "n4")}.items():
            dns = {"name": group, "record_type": "srv", "server": names.address}
            config = {"cluster": {"discovery_strategy": "dns", "dns": dns, "expected_cores": 2}}
            groups[group] = [cluster(member, config=config) for member in members]
            names.services[group] = [("host.test", int(node.mesh.split(":")[1])) for node in groups[group]]
        old, new = groups.values()
        for group in (old, new):
            wait_for_nodes(group, 2)
        names.services["old.test"] = names.services["new.test"] = sum(names.services.values(), [])
        wait_for(lambda: all("cluster_split" in alarms(node) for node in old + new), what="the alarm")
        new[1].ctl("cluster", "leave")
        join(new[1], old[0])
        wait_for_nodes(old + new, 4)
        wait_for(lambda: not any("cluster_split" in alarms(node) for node in old + new), what="the alarm's end")


def retain_many(node, count):
    with Client(node.port, unique()) as publisher:
        packets = (publisher.publish_packet(f"r/{number}", bytes(200), retain=True) for number in range(count))
        publisher.send(b"".join(packets))
        publisher.ping()


def count_retained(node):
    return sum(topic.startswith("r/") for topic in node.ask("retainer topics"))


def test_join_and_leave_wait_for_the_retained_messages(cluster):
    old, new = cluster("n1"), cluster("n2")
    retain_many(old, 50_000)
    join(new, old)
    old.ctl("cluster", "leave", "--stop")
    assert old.exit_code() == 0
    assert count_retained(new) == 50_000 and status(new)["running_nodes"] == [name(new)]


def test_a_new_replicant_is_ready_only_with_the_retained_messages(cluster):
    core, replicant = with_seeds(cluster, "n1", "r2")
    retain_many(core.start(), 50_000)
    replicant.start()
    wait_for(lambda: replicant.ask("status")["ready"], what="readiness")
    assert count_retained(replicant) == 50_000


def test_a_drain_keeps_the_listeners_open_and_a_leave_closes_them(cluster):
    nodes = cores(cluster, "n1", "n2")
    assert "cluster.close_listeners" in nodes[1].ctl("node", "drain", "--wait").stdout
    nodes[1].ctl("node", "undrain")
    assert "node undrain" in nodes[1].ctl("cluster", "leave").stdout
    wait_for(lambda: state(nodes[1]) == "left", what="the node's state")
    assert not is_listening(nodes[1])
    assert "Next: to return: sluice ctl cluster join" in nodes[1].ctl("status").stdout


def test_a_node_that_has_left_keeps_its_listeners_closed(cluster):
    _, node = cores(cluster, "n1", "n2", config=CLOSING)
    assert "close_listeners" not in node.ctl("node", "drain", "--wait").stdout
    assert not is_listening(node)
    node.ctl("node", "undrain")
    assert is_listening(node)
    assert "close_listeners" not in node.ctl("cluster", "leave").stdout
    assert not is_listening(node)
    node.terminate()
    node.start()
    wait_for(lambda: state(node) == "left", what="the node's state")
    assert not is_listening(node)
    node.ctl("node", "undrain")
    assert connack(node) == 0
    wait_for(lambda: state(node) == "serving", what="the node's state")
