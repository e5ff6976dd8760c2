"""Nodes of a cluster that are stopped with SIGTERM and nothing else, as packages, `systemctl restart` and Kubernetes do."""

import signal

from support.cluster import cores, member, name
from support.mqtt import Client, decode_properties, unique
from support.waiting import wait_for

USE_ANOTHER_SERVER, SERVER_REFERENCE = 0x9C, 0x1C
PERSISTENT = {"clean": False, "version": 5, "properties": {0x11: 3600}}


def again(broker, client: Client) -> Client:
    """The client on another connection, with what it remembers of QoS 2."""
    back = Client(broker.port, client.client_id, version=client.version, connect=False)
    back.incoming_qos2 = set(client.incoming_qos2)
    back.send(back.connect_packet(False, properties={0x11: 3600} if client.version == 5 else None))
    back.finish_connect()
    return back


def test_a_node_that_is_stopped_hands_its_clients_and_sessions_over(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    away = [Client(nodes[0].port, unique("away"), **PERSISTENT) for _ in range(20)]
    for client in away:
        client.subscribe("news", qos=1)
        client.disconnect()
    there = [Client(nodes[0].port, unique("there"), **PERSISTENT), Client(nodes[0].port, unique("there"), clean=False)]
    for client in there:
        client.acknowledge = False
        client.subscribe("news", qos=2)
    with Client(nodes[0].port, unique(), version=5) as publisher:
        publisher.publish("news", b"first", qos=2)
        for client in there:
            assert client.message().payload == b"first"
    nodes[0].terminate()
    body = there[0].wait_closed()
    assert body and body[0] == USE_ANOTHER_SERVER, body
    addresses = decode_properties(body, 1)[0][SERVER_REFERENCE].split()
    assert set(addresses) == {f"127.0.0.1:{node.port}" for node in nodes[1:]}
    assert there[1].wait_closed() is None
    with Client(nodes[1].port, unique(), version=5) as publisher:
        publisher.publish("news", b"second", qos=2)
    for client in there:
        with again(nodes[2], client) as back:
            assert back.session_present
            # What it has had before goes on by its packet identifier, so it is not taken for another message.
            assert back.message().payload == b"second"
    for client in away:
        with Client(nodes[1].port, client.client_id, **PERSISTENT) as back:
            assert back.session_present and [m.payload for m in back.receive(2)] == [b"first", b"second"]

    # The next start knows nothing of it.
    nodes[0].start()
    with Client(nodes[0].port, unique()) as client:
        client.ping()
    assert nodes[0].ctl_json("node", "status")["state"] == "disabled"
    wait_for(lambda: member(nodes[1], name(nodes[0])).get("state") == "up", 10, lambda: f"{member(nodes[1], name(nodes[0]))}")


def test_nodes_that_are_stopped_together_do_not_wait_for_each_other(cluster):
    nodes = cores(cluster, "n1", "n2", "n3", config={"shutdown": {"drain_timeout": "10m"}})
    clients = [Client(node.port, unique(), **PERSISTENT) for node in nodes for _ in range(10)]
    for node in nodes:
        node.process.send_signal(signal.SIGTERM)
    assert [node.exit_code() for node in nodes] == [0, 0, 0]
    for node in nodes:
        node.launch()
    for node in nodes:
        wait_for(node.is_running, 20, lambda: node.output)
    for client in clients:
        with Client(nodes[0].port, client.client_id, **PERSISTENT) as back:
            assert back.session_present
    for node in nodes:
        node.kill()
