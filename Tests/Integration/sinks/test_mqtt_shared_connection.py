"""Actions and sources that share one connection to Mosquitto."""

import re

import pytest

from support.barrier import wait_until_settled
from support.broker import merge, run_sluice, to_yaml
from support.cluster import alarms, cores, join, wait_for_nodes
from support.mosquitto import Mosquitto
from support.mqtt import PUBREC
from support.mqtt_link import Link
from support.replication import log_leader
from support.servers import FAST, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

EXPIRY = 0x02
UP = "mqtt:up~1"
DOWN = {"republish": {"topic": "${topic}", "qos": 1}}


@pytest.fixture
def remote(closing):
    return closing(Mosquitto()).start()


def rules(remote, connector=None, action=None, source=None, local="home/#", **more):
    """Bridges `home/#` in both directions."""
    up = FAST | {"connector": "central", "topic": "${topic}", "payload": "${payload}"} | (action or {})
    document = {
        "version": 1,
        "connectors": {"mqtt": {"central": {"server": f"127.0.0.1:{remote.port}"} | (connector or {})}},
        "sources": {"mqtt": {"down": {"connector": "central", "parameters": {"topic": "home/#", "no_local": True}}}},
        "rules": {
            "up": {"sql": f'SELECT * FROM "{local}"', "actions": [{"mqtt": up}]},
            "down": {"sql": 'SELECT * FROM "$bridges/mqtt:down"', "actions": [DOWN]},
        },
    }
    return {"bridge.yaml": to_yaml(merge(merge(document, {"sources": {"mqtt": {"down": source or {}}}}), more)) + "\n"}


def edit(node, files):
    node.write_rules("bridge.yaml", files["bridge.yaml"])
    node.ask("rules reload")


def is_connected(node):
    return {found["status"] for found in node.ask("sources list")} == {"connected"}


def connections(remote):
    return re.findall(r" as (sluice:\S+|site) ", remote.log)


def subscriber(client, broker, topic="home/#"):
    reader = client(broker)
    reader.subscribe(topic, qos=1)
    return reader


def retained(client, broker):
    reader = client(broker)
    reader.subscribe("home/#")
    reader.ping()
    reader.close()
    return {message.topic.removeprefix("home/"): message.payload.decode() for message in reader.messages}


def exchange(client, node, remote, readers):
    """A message from each side reaches each reader once. The second round comes after any echo of the first."""
    for payload in (b"first", b"second"):
        for broker, topic in ((node, "home/up"), (remote, "home/down")):
            client(broker).publish(topic, payload, qos=1)
            assert [(m.topic, m.payload) for m in map(lambda reader: reader.message(), readers)] == [
                (topic, payload)
            ] * len(readers)


@pytest.mark.parametrize(
    "connector",
    [{"proto_ver": "v5"}, {"proto_ver": "v4", "bridge_mode": True}, {"bridge_mode": True}, {"clientid": "site"}],
)
def test_the_same_topics_pass_both_ways_without_an_echo(sluice, client, remote, connector):
    reply = {"sql": 'SELECT * FROM "home/ask"', "actions": [{"republish": {"topic": "home/answer", "qos": 1}}]}
    node = sluice(rules=rules(remote, connector, rules={"reply": reply}))
    wait_for(lambda: is_connected(node))
    readers = [subscriber(client, node), subscriber(client, remote)]
    exchange(client, node, remote, readers)
    client(remote).publish("home/ask", "?", qos=1)
    assert [message.topic for message in readers[1].receive(2)] == ["home/ask", "home/answer"]
    assert [action["skipped"] for action in node.ask("rules show", "up")["actions"]] == [3]
    assert len(connections(remote)) == 1


def test_a_filtered_rule_sends_no_echo(sluice, client, remote):
    node = sluice(rules=rules(remote, {"proto_ver": "v5"}, rules={"up": {"on_change": ["payload"]}}))
    wait_for(lambda: is_connected(node))
    exchange(client, node, remote, [subscriber(client, node), subscriber(client, remote)])
    wait_for(lambda: [action["skipped"] for action in node.ask("rules show", "up")["actions"]] == [2])


@pytest.mark.parametrize("is_refused", [False, True])
def test_no_local_holds_without_bridge_mode(sluice, client, closing, remote, is_refused):
    link = closing(Link(remote.port, refuses_bridges=is_refused))
    # A message that came back would go out again under a longer topic.
    connector = {"proto_ver": "v4"} | ({} if is_refused else {"bridge_mode": False})
    node = sluice(rules=rules(link, connector, {"topic": "${topic}/x"}))
    wait_for(lambda: is_connected(node))
    local, central = subscriber(client, node), subscriber(client, remote)
    client(node).publish_all("home/a", "11", 1)
    assert [message.topic for message in central.receive(2)] == ["home/a/x"] * 2
    client(remote).publish("home/a/x", "1", qos=1)
    assert [message.topic for message in central.receive(2)] == ["home/a/x", "home/a/x/x"]
    client(remote).publish("home/end", "1", qos=1)
    assert [message.topic for message in local.receive(4)] == ["home/a", "home/a", "home/a/x", "home/end"]


@pytest.mark.parametrize("returns_messages", [False, True])
@pytest.mark.parametrize(("qos", "retain"), [(0, False), (1, False), (1, True)])
def test_no_local_holds_whether_or_not_a_bridge_gets_it(sluice, client, closing, remote, returns_messages, qos, retain):
    link = closing(Link(remote.port))
    link.ignores_bridges = returns_messages
    node = sluice(rules=rules(link, {"proto_ver": "v4"}, {"qos": "${qos}", "retain": "${flags.retain}"}))
    local, central = subscriber(client, node), subscriber(client, remote)
    for connection in (1, 2):
        wait_for(lambda count=connection: len(link.bridge_flags) == count and is_connected(node))
        for broker, count in (node, 10), (remote, 3):
            publisher = client(broker)
            for _ in range(count):
                publisher.publish("home/hall", "toggle", qos=qos, retain=retain)
            publisher.publish("home/end", f"{connection} {count}", qos=qos)
            for reader in central, local:
                assert [message.topic for message in reader.receive(count + 1)] == ["home/hall"] * count + ["home/end"]
            wait_for(lambda: node.sink(UP)["queuing"] + node.sink(UP)["inflight"] == 0)
        wait_for(lambda end=f"{connection} 3": link.has_acknowledged(end.encode()))
        link.cut(is_up=True)
    assert link.bridge_flags[:2] == [True, True]


def test_an_idle_action_shows_a_frozen_broker_and_reconnects(sluice, client, remote):
    keys = {"server": f"127.0.0.1:{remote.port}", "topic": "up", "connect_timeout": "1s", "keepalive": "1s"}
    node = sluice(rules=rule_file("mqtt", keys))
    client(node).publish("in/a", "1", qos=1)

    def status():
        return [action["status"] for action in node.ask("sinks list")]

    wait_for(lambda: status() == ["connected"])
    with remote.stopped():
        wait_for(lambda: status() == ["disconnected"])
    wait_for(lambda: status() == ["connected"])


@pytest.mark.parametrize("version", ["v4", "v5"])
def test_retained_messages_converge_on_both_sides(sluice, client, closing, remote, version):
    def publish(broker, qos=1, **values):
        publisher = client(broker)
        for name, payload in values.items():
            publisher.publish(f"home/{name}", payload, qos=qos, retain=True)
        publisher.ping()

    def connect(**expected):
        link.is_up = True
        both = lambda: [retained(client, node), retained(client, remote)]  # noqa: E731
        wait_for(lambda: both() == [expected] * 2, 30, both)

    def cut():
        # The broker's copies of retained messages would rightly come again if they were not acknowledged.
        client(remote).publish("home/marker", "after the copies", qos=1)
        wait_for(lambda: link.has_acknowledged(b"after the copies"))
        wait_for(lambda: node.sink(UP)["queuing"] + node.sink(UP)["inflight"] == 0)
        link.cut()

    link = closing(Link(remote.port, is_up=False))
    # Otherwise the link may come up between a first attempt as a bridge, which it closes, and the one without.
    connector = {"proto_ver": version} | ({"bridge_mode": True} if version == "v4" else {})
    node = sluice(rules=rules(link, connector, {"retain": "${flags.retain}"}))
    publish(remote, a="old", b="1", c="1", d="1", same="1")
    publish(node, a="new")
    connect(a="new", b="1", c="1", d="1", same="1")

    cut()
    publish(remote, a="central", b="central")
    publish(remote, qos=0, c="2")
    publish(node, a="site", b="", d="2")
    connect(a="site", c="2", d="2", same="1")

    cut()
    local = client(node)
    local.subscribe("home/same", "home/d", "home/end", qos=1)
    local.receive(2)
    publish(remote, qos=0, c="3")
    connect(a="site", c="3", d="2", same="1")
    client(remote).publish("home/end", "1", qos=1)
    assert local.message().topic == "home/end"


def test_retained_messages_that_both_sides_change_at_once_converge(sluice, client, remote):
    node = sluice(rules=rules(remote, {"proto_ver": "v5"}, {"retain": "${flags.retain}"}))
    wait_for(lambda: is_connected(node))
    site, central = client(node), client(remote)
    for number in range(100):
        central.publish(f"home/{number}", "central", retain=True)
        site.publish(f"home/{number}", "site", retain=True)
        site.ping()
    central.ping()
    wait_for_counters(node, UP, success=100)
    both = lambda: [retained(client, node), retained(client, remote)]  # noqa: E731
    wait_for(lambda: (found := both())[0] == found[1], what=both)


def test_one_closed_connection_does_not_end_bridge_mode(sluice, client, closing, remote):
    link = closing(Link(remote.port))
    node = sluice(rules=rules(link, {"proto_ver": "v4"}, {"retain": "${flags.retain}"}))
    wait_for(lambda: is_connected(node))
    link.closes_next = True
    link.cut(is_up=True)
    wait_for(lambda: len(link.bridge_flags) == 2)
    assert link.bridge_flags == [True, True]


def test_a_retained_copy_expires_with_its_original(sluice, client, remote):
    node = sluice(rules=rules(remote, {"proto_ver": "v5"}, {"retain": "${flags.retain}"}))
    wait_for(lambda: is_connected(node))
    local = subscriber(client, node)
    client(remote, version=5).publish("home/a", "1", qos=1, retain=True, properties={EXPIRY: 6})
    local.message()
    wait_for(lambda: retained(client, node) == {})


def test_the_same_topic_under_another_login_is_no_echo(sluice, client, remote):
    other = {"mqtt": {"other": {"server": f"127.0.0.1:{remote.port}", "username": "other"}}}
    action = {"mqtt": {"connector": "other", "topic": "${topic}", "payload": "copy"}}
    copy = {"sql": "SELECT * FROM \"$bridges/mqtt:down\" WHERE payload = 'x'", "actions": [action]}
    node = sluice(rules=rules(remote, {"bridge_mode": True}, connectors=other, rules={"copy": copy}))
    wait_for(lambda: is_connected(node))
    central = subscriber(client, remote)
    client(remote).publish("home/a", "x", qos=1)
    assert [message.payload for message in central.receive(2)] == [b"x", b"copy"]


def test_an_action_keeps_the_session_of_a_removed_source(sluice, client, remote):
    node = sluice(rules=rules(remote, {"clientid": "site"}))
    wait_for(lambda: is_connected(node))
    local, central = subscriber(client, node), subscriber(client, remote, "up")
    alone = rule_file("mqtt", {"server": f"127.0.0.1:{remote.port}", "clientid": "site", "topic": "up"})
    edit(node, {"bridge.yaml": alone["out.yaml"]})
    wait_for(lambda: "Client site disconnected" in remote.log)
    client(remote).publish("home/queued", "1", qos=1)
    client(node).publish("in/a", "1", qos=1)
    central.message()
    edit(node, rules(remote, {"clientid": "site"}))
    assert local.message().topic == "home/queued"


def test_a_will_has_its_own_client_id_and_shows_an_outage_without_rows(sluice, closing, remote):
    link = closing(Link(remote.port))
    will = {"mqtt": {"down": {"server": f"127.0.0.1:{link.port}", "will": {"topic": "status"}}}}
    node = sluice(rules=rules(link, action={"connector": "down", "topic": "up"}, connectors=will))
    wait_for(lambda: is_connected(node) and node.ask("sinks show", UP)["status"] == "connected")
    assert len(set(connections(remote))) == len(connections(remote)) == 2
    link.cut()
    wait_for_alarm(node, UP)
    link.is_up = True
    wait_for(lambda: node.ask("sinks show", UP)["status"] == "connected" and alarms(node) == [])


def test_settings_that_one_connection_cannot_serve_are_reported(tmp_path, remote):
    def check(connector, **more):
        (tmp_path / "r.yaml").write_text(rules(remote, connector, **more)["bridge.yaml"])
        result = run_sluice("rules", "check", tmp_path / "r.yaml", check=False)
        return result.returncode, result.stdout + result.stderr

    site = {"server": f"mqtts://127.0.0.1:{remote.port}", "clientid": "site"}
    sources = {"mqtt": {"second": {"connector": "other", "parameters": {"topic": "b"}}}}
    differences = [{"ssl": {"verify": "verify_none"}}, {"ssl": {"server_name_indication": "other.test"}}]
    differences += [{"ssl": {"alpn": ["mqtt"]}}, {"proxy": "http://127.0.0.1:3128"}, {"clean_start": True}]
    for difference in [{}, *differences]:
        code, output = check(site, connectors={"mqtt": {"other": site | difference}}, sources=sources)
        assert (code, "has this client id" in output) == (int(bool(difference)), bool(difference)), output
    code, output = check({}, action={"clientid": "site", "topic": "up", "buffer": {"mode": "memory"}})
    assert (code, "put ${node:name} into clientid" in output) == (0, True), output


def test_edits_keep_the_session_and_change_its_options(sluice, client, remote):
    v5 = {"proto_ver": "v5", "clientid": "site"}
    node = sluice(rules=rules(remote, v5, source={"parameters": {"no_local": False}}, local="other"))
    wait_for(lambda: is_connected(node))
    edit(node, rules(remote, v5))
    wait_for(lambda: len(connections(remote)) == 2 and is_connected(node))
    readers = [subscriber(client, node), subscriber(client, remote)]
    edit(node, rules(remote, v5, {"qos": 2}))
    exchange(client, node, remote, readers)
    assert len(connections(remote)) == 2

    edit(node, rules(remote, v5, source={"enable": False}))
    wait_for(lambda: "Client site disconnected" in remote.log.rsplit(" as site ", 1)[1])
    client(remote).publish("home/queued", "1", qos=1)
    client(node).publish("home/up", "2", qos=1)
    assert [message.topic for message in readers[1].receive(2)] == ["home/queued", "home/up"]
    edit(node, rules(remote, v5))
    assert [message.topic for message in readers[0].receive(2)] == ["home/up", "home/queued"]


@pytest.mark.parametrize("version", ["v4", "v5"])
def test_each_source_of_a_client_id_gets_its_own_messages(sluice, client, remote, version):
    lamps = {
        "sql": 'SELECT topic FROM "$bridges/mqtt:lamps"',
        "actions": [{"republish": {"topic": "seen", "payload": "${topic}"}}],
    }
    second = {"sql": 'SELECT * FROM "b"', "actions": [{"mqtt": {"connector": "central", "topic": "up/b", "qos": 0}}]}
    sources = {"mqtt": {"lamps": {"connector": "central", "parameters": {"topic": "+/lamp"}}}}
    connector = {"proto_ver": version, "clientid": "site"}
    node = sluice(rules=rules(remote, connector, sources=sources, rules={"lamps": lamps, "second": second}))
    wait_for(lambda: is_connected(node))
    home, seen, up = subscriber(client, node), subscriber(client, node, "seen"), subscriber(client, remote, "up/b")
    publisher = client(remote)
    for topic in ("home/door", "home/lamp", "shed/lamp", "home/end"):
        publisher.publish(topic, "x", qos=1)
    assert [message.topic for message in home.receive(3)] == ["home/door", "home/lamp", "home/end"]
    assert [message.payload for message in seen.receive(2)] == [b"home/lamp", b"shed/lamp"]
    client(node).publish_all("b", "123")
    up.receive(3)
    assert len(connections(remote)) == 1


@pytest.mark.parametrize("qos", [2, "${qos}"])
def test_open_qos_2_flows_of_the_session_lose_no_message(sluice, client, remote, qos):
    earlier = client(remote, "site", clean=False)
    for identifier in range(1, 21):
        earlier.send(earlier.publish_packet("old", "x", 2, identifier=identifier))
        earlier.reply(PUBREC, identifier)
    earlier.close()
    reader = subscriber(client, remote)
    node = sluice(rules=rules(remote, {"clientid": "site"}, {"qos": qos}))
    sent = [b"%d" % number for number in range(100)]
    client(node).publish_all("home/a", sent, 1)
    assert [message.payload for message in reader.receive(100)] == sent


def test_a_source_that_waits_for_the_action_does_not_starve_it(sluice, client, closing):
    remote = closing(Mosquitto("max_inflight_messages 0")).start()
    action = {"topic": "back", "payload": "${payload}", "buffer": {"max_bytes": "1MB", "on_full": "block"}}
    node = sluice(rules=rules(remote, {"clientid": "site"}, action))
    wait_for(lambda: is_connected(node))
    node.ask("sinks pause", UP)
    client(remote).publish_all("home/a", ["x" * 200_000] * 250, 1)
    wait_for(lambda: "buffer space" in (node.ask("sources list")[0]["status_reason"] or ""))
    node.ask("sinks resume", UP)
    wait_for_counters(node, UP, success=250)


def test_one_node_of_a_cluster_has_the_connection(cluster, client, remote):
    nodes = cores(cluster, "n1", "n2", "n3")
    edit(nodes[0], rules(remote, {"clientid": "site", "proto_ver": "v5"}))
    wait_until_settled(nodes)
    central = subscriber(client, remote)
    for count in (1, 2):
        connected = wait_for(lambda: next(filter(is_connected, nodes), None))
        for node in nodes:
            client(node).publish("home/up", str(node.port), qos=1)
            assert central.message().payload == b"%d" % node.port
        local = subscriber(client, nodes[-1])
        client(remote).publish("home/down", "x", qos=1)
        assert [local.message().topic, central.message().topic] == ["home/down"] * 2
        assert len(connections(remote)) == count
        wait_for(lambda node=connected: node.sink(UP)["queuing"] + node.sink(UP)["inflight"] == 0)
        nodes.remove(connected)
        connected.terminate()


def test_actions_with_one_client_id_connect_from_one_node(cluster, client, remote):
    nodes = cores(cluster, "n1", "n2")
    memory = {"mqtt": {"connector": "central", "topic": "b", "buffer": {"mode": "memory"}}}
    more = {"memory": {"sql": 'SELECT * FROM "b"', "actions": [memory]}}
    edit(nodes[0], rules(remote, {"clientid": "site"}, source={"clientid": "source"}, rules=more))
    follower = next(node for node in nodes if node is not log_leader(nodes))
    wait_for(lambda: follower.ask("sources list"))
    client(follower).publish("b", "1", qos=1)
    wait_for(lambda: "only on the session log's leader" in str(follower.ask("sinks show", "mqtt:memory~1")))
    assert connections(remote) == []


@pytest.mark.soak
def test_a_lone_action_with_a_client_id_moves_to_a_core_that_reaches_the_broker(cluster, client, closing, remote):
    links = [closing(Link(remote.port)) for _ in range(2)]
    nodes = [cluster(f"n{number}", env={"PORT": str(link.port)}) for number, link in enumerate(links)]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    links[nodes.index(log_leader(nodes))].cut()
    alone = rule_file("mqtt", {"server": "127.0.0.1:${env:PORT}", "clientid": "site", "topic": "up"})
    edit(nodes[0], {"bridge.yaml": alone["out.yaml"]})
    central = subscriber(client, remote, "up")
    client(nodes[0]).publish("in/a", "1", qos=1)
    central.message(60)


def test_a_replicant_sends_through_the_only_core(cluster, client, remote):
    core, replicant = cluster("n1"), cluster("r2", role="replicant")
    join(replicant, core)
    wait_for_nodes([core, replicant], 1)
    edit(core, rules(remote, {"clientid": "site"}))
    wait_for(lambda: is_connected(core) and replicant.ask("sources list"))
    exchange(client, replicant, remote, [subscriber(client, replicant), subscriber(client, remote)])
    assert len(connections(remote)) == 1
