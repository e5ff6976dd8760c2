"""One client, several nodes: its session goes with it, whatever was under way. Real processes, raw clients."""

import os
import random
import signal
import threading
import time

import pytest

from support.access import BUILT_IN, connack, suback
from support.broker import Sluice
from support.cluster import TOLERANT, cores, member, starter, status, wait_for_nodes
from support.faults import TAKEN_OVER, heal, homes, separate
from support.mqtt import Client, Closed, Will, unique
from support.sizes import size
from support.waiting import holds_for, wait_for

HOPS = size(15, 50, "SESSION_HOPS")
RACES = size(20, 200, "SESSION_RACES")
KEPT = {0x11: 3600}
PERSISTENT = {"version": 5, "clean": False, "properties": KEPT}


@pytest.fixture(scope="module")
def trio():
    nodes = []

    def start(settings, **kwargs):
        nodes.append(Sluice(settings, **kwargs).start())
        return nodes[-1]

    try:
        yield cores(starter(start, TOLERANT), "n1", "n2", "n3")
        for broker in nodes:
            broker.terminate()
    finally:
        for broker in nodes:
            broker.close()


def connect(broker, client_id, *, version=5, clean=False, known=(), **kwargs) -> Client:
    """Connects with what the client remembers of QoS 2: the packet identifiers in `known`."""
    client = Client(broker.port, client_id, version=version, connect=False)
    client.incoming_qos2 = set(known)
    properties = kwargs.pop("properties", KEPT) if version == 5 else None
    client.acknowledge = kwargs.pop("acknowledge", True)
    client.send(client.connect_packet(clean, properties=properties, **kwargs))
    client.finish_connect()
    return client


def publish(broker, topic, payloads, qos=1):
    with Client(broker.port, unique("pub"), version=5) as publisher:
        for payload in payloads:
            publisher.publish(topic, payload, qos=qos)


def route_is_known(nodes, topic, client):
    """Waits until what is published on each node arrives."""
    for number, node in enumerate(nodes):
        def arrives():
            publish(node, topic, [b"probe"])
            client.read(0.2)
            return any(m.payload == b"probe" for m in client.messages)
        wait_for(arrives, 10, f"a route from node {number}")
        client.ping()
        client.messages.clear()


def check_ended(client: Client) -> None:
    """The old connection is ended, and told why where the version can."""
    body = client.wait_closed(2)
    if client.version == 5:
        assert body and body[0] == TAKEN_OVER, body


@pytest.mark.parametrize("version", [4, 5])
@pytest.mark.parametrize("qos", [0, 1, 2])
def test_a_connected_client_takes_its_session_to_another_node(trio, version, qos):
    name, topic = unique("live"), unique("t")
    old = connect(trio[0], name, version=version)
    assert not old.session_present
    old.subscribe(topic, qos=qos)
    new = connect(trio[1], name, version=version)
    assert new.session_present
    check_ended(old)
    for node in trio:
        publish(node, topic, [b"x"], qos=qos)
        assert new.message().payload == b"x"
    new.ping()  # the last acknowledgement has been read: else the message comes again, as it may
    # And back.
    again = connect(trio[0], name, version=version, known=new.incoming_qos2)
    assert again.session_present
    check_ended(new)
    publish(trio[2], topic, [b"y"], qos=qos)
    assert again.message().payload == b"y"
    again.close()


@pytest.mark.parametrize("version", [4, 5])
@pytest.mark.parametrize("qos", [1, 2])
def test_what_waited_and_what_was_under_way_comes_along_in_order(trio, version, qos):
    name, topic = unique("off"), unique("t")
    first = connect(trio[0], name, version=version, acknowledge=False)
    first.subscribe(topic, qos=qos)
    publish(trio[0], topic, [str(n).encode() for n in range(10)], qos=qos)
    # The client has these, but its acknowledgements never came.
    assert [m.payload for m in first.receive(10)] == [str(n).encode() for n in range(10)]
    known = set(first.incoming_qos2)
    first.close()
    wait_for(lambda: not session(trio[0], name)["connected"], 5, "the end of the connection")
    publish(trio[0], topic, [str(n).encode() for n in range(10, 20)], qos=qos)
    second = connect(trio[1], name, version=version, known=known)
    assert second.session_present
    publish(trio[2], topic, [b"last"], qos=qos)
    expected = range(10, 20) if qos == 2 else range(20)
    got = second.receive(len(expected) + 1)
    assert [m.payload for m in got] == [str(n).encode() for n in expected] + [b"last"]
    if qos == 1:
        assert [m.duplicate for m in got[:10]] == [True] * 10
    second.close()


def session(broker, client_id) -> dict:
    return broker.ask("clients show", client_id)


def test_clean_start_ends_the_session_on_all_nodes(trio):
    name, topic = unique("clean"), unique("t")
    old = connect(trio[0], name)
    old.subscribe(topic, qos=1)
    new = connect(trio[1], name, clean=True)
    assert not new.session_present
    check_ended(old)
    publish(trio[0], topic, [b"nobody"], qos=1)
    new.nothing_came(unique("none"))
    back = connect(trio[0], name)
    assert back.session_present
    back.nothing_came(unique("none"))
    back.close()


@pytest.mark.parametrize("delay, expiry, clean, is_published", [
    (0, 3600, False, True), (2, 3600, False, False), (3600, 3600, True, True), (3600, 0, False, True),
], ids=["no delay", "delayed", "delayed, clean start", "delayed, session ends with its connection"])
@pytest.mark.parametrize("goal", [0, 1], ids=["same node", "another node"])
def test_a_takeover_publishes_the_will_unless_it_can_wait_in_the_session(trio, client, topic, goal, delay, expiry, clean, is_published):
    """[MQTT-3.1.2-8] [MQTT-3.1.3-9] [MQTT-3.1.4-3]"""
    watcher = client(trio[2], version=5)
    watcher.subscribe(topic, qos=1)
    route_is_known(trio, topic, watcher)
    old = client(trio[0], version=5, properties={0x11: expiry}, will=Will(topic, b"gone", qos=1, properties={0x18: delay}))
    new = client(trio[goal], old.client_id, version=5, clean=clean, properties=KEPT)
    check_ended(old)
    if is_published:
        watcher.until(lambda: wills(watcher), what="the will")
    # Nor does it stay in the session, for the end of a connection that has none.
    new.close()
    holds_for(lambda: len(wills(watcher)) == is_published, 1 if is_published else delay + 1, "the number of wills")


def wills(watcher: Client) -> list:
    watcher.read(0)
    return [message for message in watcher.messages if message.payload == b"gone"]


def test_a_session_belongs_to_its_user_on_all_nodes(cluster, client, topic):
    """[MQTT-3.1.3-8]"""
    home, other = cores(cluster, "n1", "n2", config={"authentication": [BUILT_IN]})
    ann, bob = ({"username": user, "password": "pw"} for user in ("ann", "bob"))
    for user in (ann, bob):
        home.ctl("users", "add", *user.values())
        wait_for(lambda: connack(other.port, **user) == 0, 15, "the user on the other node")

    def bob_is_refused():
        for clean in (True, False):
            assert connack(other.port, "shared", clean=clean, **bob) == 0x85
            assert connack(other.port, "shared", clean=clean, version=4, **bob) == 2

    held = client(home, "shared", **PERSISTENT, **ann)
    held.subscribe(topic, qos=1)
    bob_is_refused()
    held.ping()
    held.disconnect()
    wait_for(lambda: homes([home, other]).get("shared") == [False], 10, "the end of the connection")
    publisher = client(home, version=5, **ann)
    publisher.publish(topic, b"waited", qos=1)
    bob_is_refused()
    again = client(other, "shared", **PERSISTENT, **ann)
    assert again.session_present and again.message().payload == b"waited"
    publisher.publish(topic, b"still subscribed", qos=1)
    assert again.message().payload == b"still subscribed"


def test_a_client_hops_from_node_to_node_under_load(trio):
    """R13: nothing lost, QoS 2 once and in order, the session there each time, the old connection ended."""
    name, topic = unique("hop"), unique("t")
    client = connect(trio[0], name)
    client.subscribe(f"{topic}/+", qos=2)
    route_is_known(trio, f"{topic}/probe", client)
    stop = threading.Event()
    sent = {1: 0, 2: 0}

    def load(qos, node):
        with Client(node.port, unique("load"), version=5) as publisher:
            while not stop.is_set():
                publisher.publish(f"{topic}/{qos}", str(sent[qos]).encode(), qos=qos)
                sent[qos] += 1
                time.sleep(0.002)

    threads = [threading.Thread(target=load, args=(1, trio[1])), threading.Thread(target=load, args=(2, trio[2]))]
    for thread in threads:
        thread.start()
    got = []
    try:
        for hop in range(1, HOPS + 1):
            client.read(0.02)
            got += [(m.topic, int(m.payload)) for m in client.messages]
            old, known = client, set(client.incoming_qos2)
            if hop % 3 == 0:
                old.close()
            client = connect(trio[hop % 3], name, known=known)
            assert client.session_present, f"hop {hop}"
            if hop % 3:
                check_ended(old)
    finally:
        stop.set()
        for thread in threads:
            thread.join()

    def collect():
        client.read(0.05)
        got.extend((m.topic, int(m.payload)) for m in client.messages)
        client.messages.clear()
        return all((f"{topic}/{qos}", sent[qos] - 1) in got for qos in sent)
    wait_for(collect, 20, lambda: f"the last of {sent}; there are {len(got)}")
    client.close()
    assert [n for t, n in got if t == f"{topic}/2"] == list(range(sent[2]))
    assert list(dict.fromkeys(n for t, n in got if t == f"{topic}/1")) == list(range(sent[1]))


class Race:
    """Two connections of one client on two nodes, in one moment. Nothing is acknowledged."""

    def __init__(self, nodes, name, gap, **connect):
        self.name, self.closed = name, []
        self.clients = [Client(node.port, name, version=5, connect=False, acknowledge=False) for node in nodes]
        for client in self.clients:
            client.send(client.connect_packet(**connect))
            time.sleep(gap)

    def look(self) -> "Race":
        for client in self.clients:
            try:
                while client not in self.closed and client.read(0):
                    pass
            except Closed:
                self.closed.append(client)
        assert len(self.closed) < 2, f"both connections of {self.name} were ended"
        return self

    def winner(self) -> Client:
        """The connection that is left, which has been let in."""
        return next(client for client in self.clients if client not in self.closed)


@pytest.mark.parametrize("session", ["none", "of-the-connection", "on-one-of-them", "on-the-third"])
def test_of_two_connects_in_one_moment_one_stays(trio, session):
    """The session is whole afterwards, whoever has won."""
    seed = int(os.environ.get("CHAOS_SEED") or random.randrange(1 << 32))
    print(f"Again: CHAOS_SEED={seed} SESSION_RACES={RACES}")
    chance = random.Random(seed)
    names, waiting = [unique("race") for _ in range(RACES)], []
    if session.startswith("on"):
        home = trio[2] if session == "on-the-third" else trio[1]
        waiting = [b"1", b"2", b"3"]
        for name in names:
            with connect(home, name) as first:
                first.subscribe(name, qos=2)
            publish(home, name, waiting, qos=2)
    kept = {} if session == "of-the-connection" else {"properties": KEPT}
    races = [Race(chance.sample(trio[:2], 2), name, chance.choice([0, 0, chance.uniform(0, 0.01)]), clean=False, **kept)
             for name in names]
    wait_for(lambda: all(race.look().closed for race in races), 10, "the end of one connection of each client")

    def one_is_left():
        found = homes(trio)
        return all(found.get(name) == [True] for name in names)
    wait_for(one_is_left, 10, lambda: f"one session of each client: {homes(trio)}")
    holds_for(lambda: all(race.look() for race in races), 1, "the other connection")
    for race in races:
        client = race.winner()
        client.finish_connect()
        client.ping()
        assert client.session_present or not waiting, f"{race.name} has lost its session"
        if not waiting:
            client.subscribe(race.name, qos=2)
    for node in trio:
        with Client(node.port, unique("pub"), version=5) as publisher:
            for name in names:
                wait_for(lambda: publisher.publish(name, node.port.to_bytes(2), qos=2) == 0, 10, "a route")
    for race in races:
        got = [message.payload for message in race.winner().receive(len(waiting) + len(trio))]
        assert got[:len(waiting)] == waiting, race.name
        assert sorted(got[len(waiting):]) == sorted(node.port.to_bytes(2) for node in trio), race.name
        for client in race.clients:
            client.close()


def test_what_a_client_got_elsewhere_does_not_come_again_from_its_node_that_was_down(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    name, topic = unique("once"), unique("t")
    with connect(nodes[0], name) as first:
        first.subscribe(topic, qos=2)
    wait_for(lambda: homes(nodes).get(name) == [False], 5, "the end of the connection")
    with Client(nodes[1].port, unique("pub"), version=5) as publisher:
        wait_for(lambda: publisher.publish(topic, b"before", qos=2) == 0, 10, "a route")
    nodes[0].kill()
    client = connect(nodes[1], name)
    assert client.session_present
    for node in nodes[1:]:
        publish(node, topic, [b"meanwhile"], qos=2)
    nodes[0].start()
    assert [message.payload for message in client.receive(3)] == [b"before", b"meanwhile", b"meanwhile"]
    wait_for(lambda: homes(nodes).get(name) == [True], 10, lambda: f"one session: {homes(nodes)}")
    client.nothing_came(unique("none"))
    client.close()


def test_a_session_that_moves_takes_both_copies_of_a_message_along(trio, topic):
    """Its own and the group's: each is told apart from those of the messages before and behind."""
    filters = {1: f"{topic}/x", 2: f"$share/h/{topic}/+", 3: f"$share/g/{topic}/+"}
    client_id, got, stopped, sent = unique("hop"), {number: set() for number in filters}, threading.Event(), []
    current = connect(trio[1], client_id)
    for number, name in filters.items():
        current.subscribe(name, qos=1, properties={0x0B: number})
    route_is_known(trio[:1], f"{topic}/y", current)

    def publish_on():
        with Client(trio[0].port, unique("pub"), version=5) as publisher:
            while not stopped.is_set():
                publisher.publish_all(f"{topic}/x", [b"%d" % (len(sent) + index) for index in range(20)], qos=1)
                sent.extend(range(20))
                stopped.wait(0.004)

    def take(client, seconds):
        end = time.monotonic() + seconds
        try:
            while time.monotonic() < end:
                client.read(0.02)
        except Closed:
            pass
        for message in client.messages:
            if message.topic == f"{topic}/x":
                for number in message.properties[0x0B]:
                    got[number].add(int(message.payload))
        client.messages.clear()

    thread = threading.Thread(target=publish_on)
    thread.start()
    for hop in range(size(10, 30)):
        take(current, 0.1)
        following = connect(trio[2 - hop % 2], client_id)
        take(current, 0.05)
        current.close()
        current = following
    stopped.set()
    thread.join()
    wait_for(lambda: take(current, 0.2) or all(len(numbers) >= len(sent) for numbers in got.values()), 10,
             lambda: f"{len(sent)} messages in each way: { {number: len(sent) - len(numbers) for number, numbers in got.items()} } are missing")
    current.close()


def test_an_exclusive_filter_is_one_clients_on_all_nodes(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3", config={"mqtt": {"exclusive_subscription": True}})
    first, second, third = (client(node, version=5) for node in nodes)
    wanted = f"$exclusive/{topic}"

    def held(node):
        return [(entry["topic"], entry["clientid"], entry["node"].split("@")[0]) for entry in node.ask("exclusive list")]

    assert suback(first, wanted) == [0]
    assert suback(second, wanted) == [0x97]
    for node in nodes:
        assert held(node) == [(topic, first.client_id, "n1")]
    assert nodes[2].ctl("exclusive", "list").stdout == f"topic:{topic} -> ClientId:{first.client_id}\n"
    assert nodes[2].ctl("exclusive", "delete", topic).stdout == "ok\n"
    assert nodes[2].ctl("exclusive", "delete", topic, check=False).returncode == 4
    assert suback(second, wanted) == [0]
    first.unsubscribe(wanted)
    assert held(nodes[0]) == [(topic, second.client_id, "n2")]
    # A dead node's are free.
    nodes[1].kill()
    assert suback(first, wanted) == [0]
    # Who is not heard is waited for until it is known to be away.
    separate([nodes[0]], [nodes[2]], "silent")
    assert suback(third, wanted) == [0]
    heal([nodes[0], nodes[2]])
    body = third.wait_closed(20)
    assert body and body[0] == 0x97, body
    assert held(nodes[2]) == [(topic, first.client_id, "n1")]
    nodes[2].wait_for_output(rf"\$exclusive/{topic}")
    first.ping()


def test_an_exclusive_filter_does_not_wait_for_a_node_that_is_just_starting(cluster, client, topic):
    """Others reach it before it reads its rules, and it answers when these are in force. Then it learns whose the filter is."""
    nodes = cores(cluster, "n1", "n2", config={"mqtt": {"exclusive_subscription": True}})
    nodes[1].terminate()
    rules = nodes[1].rules_folder / "late.yaml"
    os.mkfifo(rules)
    nodes[1].launch()
    wait_for(lambda: member(nodes[0], "n2@127.0.0.1")["alive"], 20, lambda: f"the link\n{nodes[1].output}")
    first = client(nodes[0], version=5)
    assert suback(first, f"$exclusive/{topic}") == [0]
    with rules.open("w") as late:
        rules.unlink()
        late.write("version: 1\nrules: {}\n")
    wait_for(nodes[1].is_running, 20, lambda: f"its start\n{nodes[1].output}")
    assert suback(client(nodes[1], version=5), f"$exclusive/{topic}") == [0x97]
    first.ping()


def stand_still(node, others):
    """Until these have taken it to be down."""
    os.kill(node.pid, signal.SIGSTOP)
    for other in others:
        wait_for(lambda: len(status(other)["running_nodes"]) == 2, 10, "the loss of the node")


def wait_at_the_door(node, name):
    client = Client(node.port, name, version=5, connect=False)
    client.send(client.connect_packet(clean=False, properties={0x11: 3600}))
    return client


@pytest.mark.failure_detection
def test_a_node_that_stood_still_asks_the_others_for_sessions_before_it_lets_clients_in(cluster, topic):
    """They wait at its door. [MQTT-3.2.2-3]"""
    nodes = cores(cluster, "n1", "n2", "n3")
    names = [unique("older") for _ in range(10)]
    for number, name in enumerate(names):
        with Client(nodes[number % 2 * 2].port, name, **PERSISTENT) as client:
            client.subscribe(topic, qos=1)
    try:
        stand_still(nodes[1], (nodes[0], nodes[2]))
        clients = [wait_at_the_door(nodes[1], name) for name in names]
    finally:
        os.kill(nodes[1].pid, signal.SIGCONT)
    for client in clients:
        client.finish_connect()
    assert [client.session_present for client in clients] == [True] * 10, nodes[1].output
    for client in clients:
        client.close()


def test_a_client_that_was_on_both_sides_of_a_partition_gets_nothing_twice(cluster, topic):
    """[MQTT-4.3.3-12]"""
    nodes = cores(cluster, "n1", "n2", "n3")
    name = unique("back")
    with Client(nodes[1].port, name, **PERSISTENT) as cut_off, Client(nodes[0].port, unique("pub"), version=5) as publisher:
        cut_off.subscribe(topic, qos=2)
        separate([nodes[1]], [nodes[0], nodes[2]])
        with Client(nodes[2].port, name, **PERSISTENT) as client:
            assert client.session_present
            expected = receive_20(client, publisher, topic)
        heal(nodes)
        cut_off.wait_closed()
        assert not cut_off.messages
        wait_for_nodes(nodes, 3)
        with Client(nodes[1].port, name, **PERSISTENT) as back:
            assert back.session_present
            nothing_comes_again(back, publisher, topic, expected)


def receive_20(client, publisher, topic):
    """Has the client get so many QoS 2 messages. Returns their payloads."""
    expected = [b"%d" % number for number in range(20)]
    publisher.publish_all(topic, expected, qos=2)
    assert [message.payload for message in client.receive(20)] == expected
    client.ping()
    return expected


def nothing_comes_again(client, publisher, topic, payloads):
    publisher.publish(topic, b"last", qos=2)
    client.until(lambda: any(message.payload == b"last" for message in client.messages), what="the last message")
    again = [message.payload for message in client.messages if message.payload in payloads]
    assert not again, f"{len(again)} QoS 2 messages came twice"


@pytest.mark.failure_detection
def test_a_client_that_comes_back_to_a_node_that_stood_still_gets_nothing_twice(cluster, topic):
    """It waits at the node's door when that goes on, and still takes itself for the session's holder."""
    nodes = cores(cluster, "n1", "n2", "n3")
    name = unique("back")
    with Client(nodes[1].port, name, **PERSISTENT) as client:
        client.subscribe(topic, qos=2)
    with Client(nodes[0].port, unique("pub"), version=5) as publisher:
        os.kill(nodes[1].pid, signal.SIGSTOP)
        try:
            for node in (nodes[0], nodes[2]):
                wait_for(lambda: len(status(node)["running_nodes"]) == 2, 10, "the loss of the node")
            with Client(nodes[2].port, name, **PERSISTENT) as client:
                assert client.session_present
                expected = receive_20(client, publisher, topic)
            back = Client(nodes[1].port, name, version=5, connect=False)
            back.send(back.connect_packet(clean=False, properties={0x11: 3600}))
        finally:
            os.kill(nodes[1].pid, signal.SIGCONT)
        try:
            back.finish_connect()
        except Closed:  # the node gave it the session of before, and has then learnt that it is fenced
            assert not back.messages
            back.close()
            wait_for_nodes(nodes, 3)
            back = connect(nodes[1], name)
        assert back.session_present
        nothing_comes_again(back, publisher, topic, expected)
        back.close()
