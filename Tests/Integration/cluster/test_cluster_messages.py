"""What crosses a link is what was published, also when it is more than the link takes."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.barrier import wait_until_settled
from support.broker import free_port
from support.cluster import cores, join, wait_for_nodes
from support.disk import ENDLESS
from support.gate import Gate
from support.mqtt import publish_at_once
from support.sizes import size
from support.waiting import wait_for

EXPIRY, MAXIMUM_PACKET_SIZE, RETAIN_AS_PUBLISHED = 0x02, 0x27, 0x08
KEPT = {"version": 5, "clean": False, "properties": {0x11: 600}, "timeout": 60}


def test_bursts_of_messages_that_differ_in_one_thing_arrive_as_they_were_sent(cluster, client):
    """Links leave out what a message has in common with the one before. The sizes are those at which that ends."""
    seed = random.randrange(1 << 32)
    chance = random.Random(seed)
    there, here = cluster("n1"), cluster("n2")
    join(here, there)
    wait_for_nodes([here, there], 2)
    publisher, subscriber, member = client(here, version=5), client(there, version=5), client(there, version=5)
    member.subscribe("$share/g/t/group")
    subscriber.subscribe("t/#", "ready", qos=1, options=RETAIN_AS_PUBLISHED)
    wait_until_settled([here, there])
    assert all(publisher.publish(name, qos=1) == 0 for name in ("ready", "t/ready"))
    while subscriber.message().topic != "t/ready":
        pass
    choices = {
        "topic": ["t", "t/a", "t/b", "t/group", "t/温度", "t/" + "x" * 253, "t/" + "x" * 254],
        "qos": [0, 1],
        "retain": [False, False, True],
        "properties": [{}, {}, {}, {0x03: "text/plain"}, {EXPIRY: 1000}],
    }
    now = {name: values[0] for name, values in choices.items()}
    for _ in range(size(60, 200)):
        burst, sent = b"", []
        for _ in range(20):
            name = chance.choice(list(choices))
            now[name] = chance.choice(choices[name])
            payload = chance.randbytes(chance.choices([0, 1, 256, 65_535, 65_536], [30, 30, 30, 1, 1])[0])
            burst += publisher.publish_packet("for/nobody") * chance.choices([0, 126, 127], [30, 1, 1])[0]
            burst += publisher.publish_packet(payload=payload, identifier=publisher.identifier(), **now)
            sent.append((now["qos"], now["topic"], payload, now["retain"], set(now["properties"])))
        publisher.send(burst)
        publisher.ping()
        got = [(m.qos, m.topic, m.payload, m.retain, set(m.properties)) for m in subscriber.receive(len(sent))]
        # Order holds for each QoS.
        assert sorted(got, key=lambda m: m[0]) == sorted(sent, key=lambda m: m[0]), f"seed {seed}"
        shared = [payload for _, topic, payload, *_ in sent if topic == "t/group"]
        assert [m.payload for m in member.receive(len(shared))] == shared, f"seed {seed}"


def arrived(node) -> int:
    return node.ask("broker metrics")["messages.forward.in"]


@pytest.fixture
def distant(cluster):
    """Two nodes with 20 MB a second between them. They wait for a subscriber that reads nothing until all has been published."""
    patient = {**ENDLESS, "listeners": {"tcp": {"default": {"tcp_options": {"send_timeout": "infinity"}}}}}
    gates = [Gate(free_port(), rate=20e6) for _ in range(2)]
    nodes = [cluster(name, config={**patient, "cluster": {"listen": f"127.0.0.1:{gate.port}", "advertise": gate.address}})
             for name, gate in zip(("n1", "n2"), gates)]
    nodes[0].mesh = gates[0].address
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    yield nodes
    for node, gate in zip(nodes, gates):
        node.kill()
        gate.listener.close()


@pytest.mark.parametrize("prefix", ["", "$delayed/1/"], ids=["publishers", "delayed"])
def test_more_than_may_wait_for_a_node_comes_at_once_and_is_not_lost(distant, client, prefix):
    here, there = distant
    subscriber, probe = client(there, timeout=60), client(here, version=5)
    subscriber.subscribe("t", qos=1)
    wait_for(lambda: probe.publish("t", qos=1) == 0, 10, "the route")
    subscriber.message()
    publishers = [client(here, version=5, timeout=60) for _ in range(200)]
    publish_at_once(publishers, prefix + "t", b"x" * 500_000)
    subscriber.receive(len(publishers), deadline=40)


def test_a_session_is_resumed_over_a_link_that_publishers_fill(distant, client):
    here, there = distant
    mover, flooder = client(here, "mover", **KEPT), client(here, version=5, timeout=60)
    mover.subscribe("queued", qos=1)
    mover.disconnect()
    flooder.publish_all("queued", [b"x" * 100_000] * 100, qos=1)
    client(there, version=5, properties={MAXIMUM_PACKET_SIZE: 100}).subscribe("t")
    stop = threading.Event()

    def flood():
        while not stop.is_set():
            flooder.publish("t", b"x" * 100_000)

    with ThreadPoolExecutor() as pool:
        flooding = pool.submit(flood)
        try:
            wait_for(lambda: arrived(there) > 50, 20, "the flood")
            client(there, "mover", **KEPT).receive(100)
        finally:
            stop.set()
    flooding.result()


def test_a_node_asks_others_to_wait_whichever_of_its_shards_is_behind(cluster, client):
    """All comes in by the first one, which passes it on faster than the second one can offer it to its subscribers."""
    here = cluster("n1", config={"node": {"shards": 1}})
    there = cluster("n2", config={"node": {"shards": 2}})
    join(here, there)
    subscribers = [client(there, version=5, properties={MAXIMUM_PACKET_SIZE: 100}) for _ in range(900)]
    for subscriber in subscribers[1::2]:  # connections are dealt out in turn
        subscriber.subscribe("t")
    publisher = client(here, version=5, timeout=60)
    wait_for(lambda: publisher.publish("t", qos=1) == 0, 10, "the route")
    before = there.rss_kb(peak=True)
    for step in range(size(5, 60)):
        publisher.send(publisher.publish_packet("t", b"x" * 500) * 10_000)
        # The first one is never behind.
        wait_for(lambda: arrived(there) >= step * 10_000, 60, "those before")
    publisher.publish("t", b"last")
    subscribers[1].receive(2, deadline=60)
    assert there.rss_kb(peak=True) - before < 100_000


COSTLY_DROPS = """
rules:
  costly:
    sql: SELECT clientid FROM "$events/delivery_dropped" WHERE sha256(payload) = clientid
    actions: [{console: {}}]
"""


@pytest.mark.soak
@pytest.mark.parametrize("source", ["mailbox", "sockets"])
def test_a_shard_with_a_long_backlog_keeps_its_clients(cluster, client, source):
    """The second shard needs longer for one tick than a stalled shard is given."""
    here, there = cores(cluster, "n1", "n2", config={"node": {"shards": 2}}, rules={"costly.yaml": COSTLY_DROPS})
    subscribers = [client(there, version=5, properties={MAXIMUM_PACKET_SIZE: 100}, timeout=600) for _ in range(900)]
    for subscriber in subscribers[1::2]:  # connections are dealt out in turn
        subscriber.subscribe("t")
    publisher = client(here, version=5, timeout=600)
    for sender in [publisher] * 200 if source == "mailbox" else subscribers[1:400:2]:
        sender.send(sender.publish_packet("t", b"x" * 500) * 100)
    publisher.publish("t", b"last")
    assert subscribers[1].message().payload == b"last"
    for subscriber in subscribers:
        subscriber.ping()
