"""Every producer is paced by what its messages cause, and other publishers are not. [ADR-0045]"""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.api import brokers, serve
from support.barrier import wait_until_settled
from support.cluster import alarms, cores
from support.mosquitto import Mosquitto
from support.mqtt import CONNACK, PUBACK, PUBREC, Client, Will, unique
from support.replication import PERSISTENT, UNLIMITED, log_leader
from support.servers import FAST
from support.sessions import leave_sessions
from support.sizes import size
from support.waiting import holds_for, wait_for

BURST = 250
NUMBERS = [str(number) for number in range(BURST)]
# The shards divide a node's unconfirmed queue entries, so each of these has room for a few broadcasts only.
SMALL_SHARES = {**UNLIMITED, "node": {"shards": 16}}


def republish(sql, topic="all", payload="${payload}"):
    return {"sql": sql, "actions": [{"republish": {"topic": topic, "payload": payload, "qos": 1}}]}


RULES = {
    "direct": republish('SELECT payload FROM "rule"'),
    "chain": republish('SELECT payload FROM "chain"', "rule"),
    "each": republish('FOREACH payload.items DO item FROM "each"', payload="${item}"),
    "routed": republish('FOREACH payload.items DO item.topic AS t, item.text AS text FROM "routed"', "${t}", "${text}"),
    "event": republish(
        "SELECT nth(2, tokens(topic, '/')) AS payload FROM \"$events/session/subscribed\" WHERE topic =~ 'event/+'"
    ),
    "state": republish('SELECT payload, lag(payload) OVER (PARTITION BY clientid) AS previous FROM "state"'),
}


def files(rules, **more):
    return {"rules.yaml": json.dumps({"version": 1, "rules": rules, **more})}


def send_burst(sender, topic, qos=1):
    """In one write. Returns what waits for the acknowledgements."""
    numbers = range(1, BURST + 1)
    sender.send(b"".join(sender.publish_packet(topic, NUMBERS[n - 1], qos, identifier=n) for n in numbers))
    return lambda: [sender.reply(PUBACK, n) for n in numbers if qos]


def send_array(sender):
    sender.send(sender.publish_packet("each", json.dumps({"items": NUMBERS}), 1, identifier=1))
    return lambda: sender.reply(PUBACK, 1)


def in_background(call):
    pool = ThreadPoolExecutor(1)
    future = pool.submit(call)
    pool.shutdown(wait=False)
    return future.result


def post(node, topic):
    """The response follows the burst's last message, so the wait for it begins only then."""
    bulk = [{"topic": topic, "payload": number, "qos": 1} for number in NUMBERS]
    connection = node.api.connect()
    headers = {"Content-Type": "application/json", "Authorization": node.api.authorization}
    connection.request("POST", "/api/v5/publish/bulk", json.dumps(bulk), headers)

    def finish():
        with contextlib.closing(connection):
            response = connection.getresponse()
            assert response.status == 202, response.read()

    return finish


PRODUCERS = {
    "rule": lambda node, sender: send_burst(sender, "rule"),
    "rule at QoS 0": lambda node, sender: send_burst(sender, "rule", qos=0),
    "chain": lambda node, sender: send_burst(sender, "chain"),
    "foreach": lambda node, sender: send_array(sender),
    "event": lambda node, sender: in_background(lambda: sender.subscribe(*(f"event/{n}" for n in NUMBERS))),
    "state": lambda node, sender: send_burst(sender, "state"),
    "delayed": lambda node, sender: send_burst(sender, "$delayed/1/all"),
    "delayed rule": lambda node, sender: send_burst(sender, "$delayed/1/rule"),
    "api rule": lambda node, sender: post(node, "rule"),
}


def is_passed(node, observer, bystander, produce):
    """Whether a message that is sent after the burst's first one has arrived comes before its last one."""
    with Client(node.port, unique()) as sender:
        finish = produce(node, sender)
        messages = observer.receive(1, deadline=120)
        assert bystander.publish("orders", "order", qos=1) == 0
        messages += observer.receive(BURST, deadline=120)
        finish()
    payloads = [message.payload.decode() for message in messages]
    assert [payload for payload in payloads if payload != "order"] == NUMBERS
    return payloads[-1] != "order"


@contextlib.contextmanager
def watching(node, other):
    with Client(node.port, unique(), **PERSISTENT) as observer, Client(other.port, unique()) as bystander:
        observer.subscribe("all", "orders", qos=1)
        yield observer, bystander


@pytest.fixture(scope="module")
def fleet():
    with brokers() as start:
        node = serve(start, config=SMALL_SHARES, rules=files(RULES))
        leave_sessions([node], "all", size(600, 10_000))
        with watching(node, node) as clients:
            # A node learns of a broadcast from the leader's next announcement.
            wait_for(lambda: is_passed(node, *clients, lambda _, sender: send_burst(sender, "all")), 120, "pacing")
            yield node, *clients


def test_broadcasts_of_all_producers_are_paced_and_stay_in_order(fleet):
    for name, produce in PRODUCERS.items():
        # A busy machine may hold the bystander up for the whole burst.
        assert any(is_passed(*fleet, produce) for _ in range(10)), f"no message passed the burst of: {name}"
    node, observer, _ = fleet

    devices = [Client(node.port, unique(), will=Will("all", number.encode(), qos=1)) for number in NUMBERS]
    with node.stopped():
        for device in devices:
            device.close()
    assert sorted(message.payload.decode() for message in observer.receive(BURST, deadline=120)) == sorted(NUMBERS)

    # A QoS 2 message that is sent again while its broadcasts are queued is not published again.
    name = unique()
    with Client(node.port, name, clean=False) as first:
        first.send(first.publish_packet("each", json.dumps({"items": NUMBERS}), 2, identifier=1))
        messages = observer.receive(1, deadline=120)
        with Client(node.port, name, clean=False) as second:
            second.send(second.publish_packet("each", json.dumps({"items": NUMBERS}), 2, identifier=1, duplicate=True))
            # The PUBREC follows the whole burst, so it has the deadline of a burst.
            second.until(lambda: (PUBREC, 1) in second.replies, deadline=120)
            second.publish("orders", "order", qos=1)
    messages += observer.receive(BURST, deadline=120)
    assert [message.payload.decode() for message in messages] == [*NUMBERS, "order"]


@pytest.mark.soak
def test_queued_broadcasts_neither_reorder_a_topic_nor_hold_a_will(cluster, client):
    nodes = cores(cluster, "n1", "n2", config={**UNLIMITED, "node": {"shards": 1}}, rules=files(RULES))
    node = log_leader(nodes)
    follower = next(other for other in nodes if other is not node)
    leave_sessions([node], "all", 1000)
    items = [{"topic": "all", "text": number} for number in NUMBERS] + [{"topic": "orders", "text": "first"}]
    with watching(node, node) as (observer, bystander):
        wait_for(
            lambda: is_passed(node, observer, bystander, lambda _, sender: send_burst(sender, "all")), 120, "pacing"
        )
        watcher, sender, device = client(node), client(node), client(node, will=Will("all", b"will", qos=1))
        watcher.subscribe("all", "orders")
        # Nothing is confirmed meanwhile, so the queue stays.
        with follower.stopped():
            sender.send(sender.publish_packet("routed", json.dumps({"items": items}), 1, identifier=1))
            watcher.receive(BURST + 1)
            bystander.send(bystander.publish_packet("orders", "second", 1, identifier=1))
            device.close()
            watcher.receive(2)
        payloads = [message.payload.decode() for message in observer.receive(BURST + 3, deadline=120)]
    assert payloads.index("first") < payloads.index("second")
    assert payloads.index("will") < payloads.index(NUMBERS[-1])


@pytest.mark.soak
def test_a_qos_2_message_with_queued_broadcasts_is_published_once_after_a_change_of_node(cluster):
    nodes = cores(cluster, "n1", "n2", config=SMALL_SHARES, rules=files(RULES))
    leave_sessions(nodes, "all", 600)
    name, array = unique(), json.dumps({"items": NUMBERS})

    def reconnect():
        # The server is unavailable while the session log is busy with the whole queue.
        second = Client(nodes[1].port, name, connect=False)
        second.send(second.connect_packet(clean=False))
        if second.expect_other(CONNACK, deadline=120)[1][1] == 0:
            return second
        return second.close()

    with watching(*nodes) as (observer, bystander):
        wait_for(lambda: is_passed(nodes[0], observer, bystander, PRODUCERS["foreach"]), 120, "pacing")
        with Client(nodes[0].port, name, clean=False) as first:
            first.send(first.publish_packet("each", array, 2, identifier=1))
            messages = observer.receive(1, deadline=120)
            with wait_for(reconnect, 120, "a CONNACK") as second:
                second.send(second.publish_packet("each", array, 2, identifier=1, duplicate=True))
                second.until(lambda: (PUBREC, 1) in second.replies, deadline=120)
                second.publish("orders", "order", qos=1)
        messages += observer.receive(BURST, deadline=120)
    assert [message.payload.decode() for message in messages] == [*NUMBERS, "order"]


def test_a_republish_that_cannot_be_published_fails_its_rule(sluice, client):
    rules = {
        "invalid": republish('SELECT payload FROM "invalid"', "$delayed/soon/t"),
        "full": republish('FOREACH payload.items DO item FROM "full"', "$delayed/999/t", "${item}"),
        "large": republish('SELECT payload FROM "large"', "t", "${payload}" * 5),
        "dropped": republish(
            "SELECT reason FROM \"$events/message/dropped\" WHERE reason != 'no_subscribers'", "drops", "${reason}"
        ),
    }
    node = sluice({"delayed": {"max_delayed_messages": 2}, "mqtt": {"max_packet_size": "2MB"}}, files(rules))
    sender, watcher = client(node), client(node)
    watcher.subscribe("drops")
    sender.publish("invalid", "x", qos=1)
    sender.publish("full", json.dumps({"items": NUMBERS[:3]}), qos=1)
    sender.publish("large", "x" * 1_800_000, qos=1)
    assert [message.payload for message in watcher.receive(2)] == [b"topic_refused", b"delayed_full"]
    for name, success in {"invalid": 0, "full": 2, "large": 0}.items():
        counts = node.rule(name)
        assert (counts["actions.success"], counts["actions.failed"]) == (success, 1), name
    letters = {group["sink"]: group["count"] for group in node.ask("dlq list")}
    assert letters == {"rule:invalid": 1, "rule:full": 1, "rule:large": 1}


@pytest.mark.soak
def test_a_cluster_serves_bystanders_during_broadcasts(cluster):
    nodes = [serve(cluster, name, config=UNLIMITED, rules=files(RULES)) for name in ("n1", "n2", "n3")]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_until_settled(nodes)
    leave_sessions(nodes, "all", 10_000)
    with watching(nodes[0], nodes[2]) as clients:
        for name, produce in PRODUCERS.items():
            assert any(is_passed(nodes[1], *clients, produce) for _ in range(3)), name
    assert not any("sessions_unavailable" in alarms(node) for node in nodes)


@pytest.mark.parametrize("topic", ["direct", "indirect"])
def test_a_full_sink_holds_its_delayed_messages_and_no_others(sluice, client, faulty_receiver, topic):
    receiver = faulty_receiver()
    hook = FAST | {
        "url": receiver.url,
        "batch": {"max_messages": 500},
        "buffer": {"max_bytes": "64KB", "on_full": "block"},
    }
    rules = {
        "hook": {"sql": 'SELECT payload FROM "direct"', "actions": [{"webhook": hook}]},
        "first": republish('SELECT payload FROM "indirect"', "direct"),
    }
    node = serve(sluice, rules=files(rules))
    node.ask("sinks pause", "hook")
    watcher = client(node)
    watcher.subscribe("other", qos=1)
    payloads = [f"{number:0200}" for number in range(1500)]
    client(node).publish_all(f"$delayed/1/{topic}", payloads, qos=1)
    client(node).publish("$delayed/1/other", "passes", qos=1)
    assert watcher.message().payload == b"passes"
    node.api.publish("other", "passes")
    assert watcher.message().payload == b"passes"
    node.ask("sinks resume", "hook")

    def arrived():
        return list(dict.fromkeys(row["payload"] for request in list(receiver.accepted) for row in request.json))

    wait_for(lambda: arrived() == payloads, 60, lambda: f"{len(arrived())} rows")


@pytest.mark.failure_detection
def test_nothing_is_acknowledged_before_its_republished_message_is_committed(cluster, client, closing, faulty_receiver):
    remote = closing(Mosquitto()).start()
    rule = republish('SELECT payload FROM "$bridges/mqtt:down"')
    # Rows in the node's own WAL make the shard submit its batch before the end of the tick.
    rule["actions"].append({"webhook": {"url": faulty_receiver().url, "buffer": {"replicate": "never"}}})
    document = files(
        {"source": rule, "direct": RULES["direct"]},
        connectors={"mqtt": {"central": {"server": f"127.0.0.1:{remote.port}"}}},
        sources={"mqtt": {"down": {"connector": "central", "parameters": {"topic": "down"}}}},
    )
    nodes = cores(cluster, "n1", "n2", rules=document)
    leader = log_leader(nodes)
    follower = next(node for node in nodes if node is not leader)

    def source():
        return leader.ask("sources list")[0]

    wait_for(lambda: source()["status"] == "connected")
    collector, watcher, sender, device = client(leader, clean=False), client(leader), client(leader), client(remote)
    collector.subscribe("all", qos=1)
    watcher.subscribe("all")
    with follower.stopped():
        device.publish("down", "1", qos=1)
        watcher.message()
        sender.send(sender.publish_packet("rule", "2", 1, identifier=1))
        watcher.message()
        holds_for(lambda: source()["received"] == 0 and not sender.read(0), 0.2, "no acknowledgement")
    sender.reply(PUBACK, 1)
    assert {message.payload for message in collector.receive(2)} == {b"1", b"2"}
