"""Three cores replicate a webhook's buffer and dead letters, and the core with its lease delivers the rows."""

import json
import threading
import time

import pytest

from support.barrier import wait_until_settled
from support.broker import Refused, Sluice
from support.cluster import alarms, cores, join, rule_ids, wait_for_nodes
from support.cluster import name as node_name
from support.mqtt import PUBACK
from support.waiting import wait_for

SINK = "http:hook~1"
FAST = "retry: {initial: 50ms, max: 200ms}, circuit_breaker: {open_for: 200ms}"


def rule(name: str, url: str, options: str = "") -> str:
    return f"""  {name}:
    sql: SELECT clientid, payload.n AS n, payload.pad AS pad FROM "{name}/#"
    actions:
      - webhook: {{url: "{url}", {FAST}, {options}}}
"""


def rule_file(*rules: str) -> dict[str, str]:
    return {"hooks.yaml": "version: 1\nrules:\n" + "".join(rules)}


def publish(publisher, numbers, topic: str = "hook/a", pad: int = 0) -> None:
    publisher.publish_all(topic, [json.dumps({"n": n, "pad": "x" * pad}).encode() for n in numbers], 1)


def rows(request) -> list[tuple[str, int]]:
    body = request.json
    return [(row["clientid"], row["n"]) for row in (body if isinstance(body, list) else [body])]


def arrived(receiver) -> dict[str, list[int]]:
    """By client, the numbers in the order of their first arrival."""
    found: dict[str, list[int]] = {}
    for name, number in dict.fromkeys(row for request in list(receiver.accepted) for row in rows(request)):
        found.setdefault(name, []).append(number)
    return found


def wait_for_rows(receiver, expected: dict[str, list[int]], deadline: float = 30) -> None:
    total = sum(map(len, expected.values()))
    wait_for(
        lambda: sum(map(len, arrived(receiver).values())) >= total,
        deadline,
        lambda: f"{total} rows, have { {name: len(numbers) for name, numbers in arrived(receiver).items()} }",
    )
    assert arrived(receiver) == expected


def assert_one_key_per_row(receiver) -> None:
    keys: dict[tuple[str, int], set[str]] = {}
    for request in list(receiver.seen):
        for row in rows(request):
            keys.setdefault(row, set()).add(request.headers["Webhook-Id"])
    assert {row: found for row, found in keys.items() if len(found) > 1} == {}


def holder(nodes: list[Sluice], count: int, sink: str = SINK) -> Sluice:
    """The node that has the whole backlog, when the others count none of it."""

    def backlogs() -> list[int]:
        return [(counters := node.sink(sink))["queuing"] + counters["inflight"] for node in nodes]

    def find() -> Sluice | None:
        found = backlogs()
        return nodes[found.index(count)] if count in found and sum(found) == count else None

    return wait_for(find, 30, lambda: f"{count} rows on one node, have {backlogs()}")


def total(nodes: list[Sluice], counter: str, sink: str = SINK) -> int:
    return sum(node.sink(sink)[counter] for node in nodes)


def destroy(node: Sluice, nodes: list[Sluice]) -> None:
    node.kill()
    nodes.remove(node)


@pytest.fixture
def outage(faulty_receiver):
    """A receiver that answers with its `status`."""
    receiver = faulty_receiver(lambda request, number: receiver.status)
    receiver.status = 503
    return receiver


@pytest.mark.parametrize("victim, options", [("leader", "batch: {max_messages: 7}"), ("follower", "")])
def test_the_backlog_of_a_destroyed_core_arrives_in_order(cluster, client, outage, victim, options):
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(rule("hook", outage.url, options)))
    for index, node in enumerate(nodes):
        publish(client(node, f"fixed{index}"), range(60))
        with client(node, "roaming") as roaming:
            publish(roaming, range(20 * index, 20 * index + 20))
    leader = holder(nodes, 240)
    wait_for(lambda: outage.seen, 10, "a request that fails")
    assert sum(node.rule("hook")["actions.queued"] for node in nodes) == 240

    destroy(leader if victim == "leader" else next(node for node in nodes if node is not leader), nodes)
    holder(nodes, 240)
    outage.status = 200
    wait_for_rows(outage, {name: list(range(60)) for name in ["fixed0", "fixed1", "fixed2", "roaming"]})
    assert_one_key_per_row(outage)
    wait_for(lambda: total(nodes, "success") == total(nodes, "received") == 240, 10, "the counters")
    assert sum(node.rule("hook")["actions.queued"] for node in nodes) == 0


@pytest.mark.parametrize("count, batch", [(100, 1), (400, 9), pytest.param(25_000, 100, marks=pytest.mark.soak)])
def test_requests_that_the_next_leader_repeats_have_the_same_keys(cluster, client, faulty_receiver, count, batch):
    is_up, is_hanging, has_died = threading.Event(), threading.Event(), threading.Event()

    def answer(request, number):
        if not is_up.is_set():
            return 503
        if len(receiver.accepted) * batch < count or has_died.is_set():
            return None
        is_hanging.set()
        return "hang"

    receiver = faulty_receiver(answer)
    options = f"senders: 1, batch: {{max_messages: {batch}}}"
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(rule("hook", receiver.url, options)))
    for index in range(4):
        publish(client(nodes[index % 3], f"c{index}"), range(count))
    leader = holder(nodes, 4 * count)
    is_up.set()
    assert is_hanging.wait(60)
    destroy(leader, nodes)
    has_died.set()
    wait_for_rows(receiver, {f"c{index}": list(range(count)) for index in range(4)}, 120)
    assert_one_key_per_row(receiver)


@pytest.mark.failure_detection
def test_a_deposed_leader_forgets_its_rows(cluster, client, outage):
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(rule("hook", outage.url, "batch: {max_messages: 5}")))
    publish(client(nodes[0], "c"), range(50))
    old = holder(nodes, 50)
    with old.stopped():
        holder([node for node in nodes if node is not old], 50)
    holder(nodes, 50)
    outage.status = 200
    wait_for_rows(outage, {"c": list(range(50))})
    wait_for(lambda: sum(node.rule("hook")["actions.success"] for node in nodes) == 50, 10, "the counters")
    assert [total(nodes, name) for name in ["received", "failed", "dropped"]] == [50, 0, 0]
    assert sum(node.rule("hook")["actions.total"] for node in nodes) == 50


def test_dead_letters_survive_and_are_replayed_from_any_node(cluster, client, outage):
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(rule("hook", outage.url)))
    publish(client(nodes[1], "c"), range(10))
    leader = holder(nodes, 10)
    outage.status = 422

    def count(node) -> int:
        try:
            return sum(group["count"] for group in node.ask("dlq list", "--replicated=included"))
        except Refused:
            return -1

    def counts() -> list[int]:
        return [count(node) for node in nodes]

    wait_for(lambda: counts() == [10, 10, 10], 15, counts)
    destroy(leader, nodes)
    wait_for(lambda: counts() == [10, 10], 30, counts)
    last = nodes[0].ctl_json("dlq", "show", "--limit", "1")
    assert last == nodes[1].ctl_json("dlq", "show", "--limit", "1")
    assert nodes[0].ctl_json("dlq", "purge", str(last[0]["number"]))["purged"] == 1
    outage.status = 200
    assert nodes[0].ctl_json("dlq", "replay", outage.seen[0].headers["Webhook-Id"])["replayed"] == 1
    assert nodes[1].ctl_json("dlq", "replay")["replayed"] == 8
    wait_for_rows(outage, {"c": list(range(9))})
    assert_one_key_per_row(outage)
    assert counts() == [0, 0]


def test_a_pause_and_a_renamed_rule_outlast_the_leader(cluster, client, outage, faulty_receiver):
    nodes = cores(cluster, "a", "b", "c")

    def install(text: str) -> None:
        """On one node, so that the cluster never has both names."""
        nodes[1].write_rules("hooks.yaml", rule_file(text)["hooks.yaml"])
        nodes[1].ctl("rules", "reload")

    install(rule("hook", outage.url))
    wait_until_settled(nodes)
    publish(client(nodes[0], "c"), range(20))
    leader = holder(nodes, 20)
    follower = next(node for node in nodes if node is not leader)
    follower.ctl("actions", "pause", SINK)
    wait_for(lambda: leader.ask("sinks show", SINK)["paused"], 10, "the pause on the leader")
    install(rule("renamed", outage.url))
    wait_until_settled(nodes)
    assert all(rule_ids(node) == ["renamed"] for node in nodes)
    receiver = faulty_receiver()
    install(rule("renamed", receiver.url))
    publish(client(follower, "c"), range(20, 40), "renamed/a")
    holder(nodes, 40, "http:renamed~1")
    destroy(leader, nodes)
    holder(nodes, 40, "http:renamed~1")
    assert receiver.seen == []
    follower.ctl("actions", "resume", "http:renamed~1")
    wait_for_rows(receiver, {"c": list(range(40))})
    assert len(receiver.seen) == 40


def test_the_size_limit_counts_for_the_cluster(cluster, client, outage):
    policies = ["drop_oldest", "drop_newest", "block"]
    rules = [rule(name, outage.url, f"buffer: {{max_bytes: 64KB, on_full: {name}}}") for name in policies]
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(*rules))
    # A lease begins with all the rows that are queued, so the limit applies once a core sends.
    for name in policies:
        publish(client(nodes[0], "first"), [0], f"{name}/a")
        holder(nodes, 1, f"http:{name}~1")
    for name in policies[:2]:
        for index, node in enumerate(nodes):
            with client(node, name) as publisher:
                publish(publisher, range(40 * index, 40 * index + 40), f"{name}/a", pad=1000)
        sink = f"http:{name}~1"
        wait_for(lambda sink=sink: total(nodes, "received", sink) == 121, 10, "all rows")
        assert 0 < total(nodes, "queuing_bytes", sink) <= 64 * 1024

    leader = holder(nodes, 1, "http:block~1")
    publisher = client(next(node for node in nodes if node is not leader), "block")
    sent = 0
    while publisher.replies.keys() == {(PUBACK, number + 1) for number in range(sent)}:
        assert sent < 5000, "the publisher is not held"
        payload = json.dumps({"n": sent, "pad": "x" * 1000}).encode()
        sent += 1
        publisher.send(publisher.publish_packet("block/a", payload, 1, identifier=sent))
        publisher.read(2)
    outage.status = 200
    wait_for(lambda: len(arrived(outage).get("block", [])) == sent, 30, "the rows of the blocked publisher")
    assert total(nodes, "dropped", "http:block~1") == 0
    wait_for(lambda: all(total(nodes, "queuing_bytes", f"http:{name}~1") == 0 for name in policies), 30, "all rows")
    found = arrived(outage)
    # A row counts with other bytes on disk than in memory, so a few may still fit after the first that did not.
    assert found["drop_newest"][:40] == list(range(40)) and len(found["drop_newest"]) < 80
    assert found["drop_newest"] == sorted(found["drop_newest"])
    assert found["drop_oldest"][-40:] == list(range(80, 120))


@pytest.mark.failure_detection
def test_without_quorum_each_policy_keeps_its_promise(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    rules = [rule(name, receiver.url, f"buffer: {{replicate: {name}}}") for name in ["auto", "always", "never"]]
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(*rules, rule("probe", faulty_receiver().url)))
    for node in nodes:
        publish(client(node, "local"), [nodes.index(node)], "never/a")
        wait_for(lambda node=node: node.sink("http:never~1")["success"] == 1, 10, "a request from each node")
    survivor = nodes[0]
    publish(client(survivor, "always"), [0], "always/a")
    wait_for(lambda: survivor.ask("sinks show", "http:always~1")["status"] == "connected")
    wait_for(lambda: survivor.ask("sinks show", "http:always~1")["cluster_queued"] == 0)

    for node in nodes[1:]:
        node.kill()
    # A row of QoS 0 raises the alarm as soon as the node knows.
    probe = client(survivor, "probe")
    wait_for(lambda: probe.publish("probe/a", b'{"n":0}') or "rows_not_replicated" in alarms(survivor), 30)
    subscriber = client(survivor)
    subscriber.subscribe("always/#", "marker")
    assert client(survivor, "always", version=5).publish("always/a", b'{"n":0}', 1) == 0x97
    subscriber.nothing_came("marker")
    statuses = [survivor.ask("sinks show", f"http:{name}~1")["status"] for name in ("always", "never")]
    assert statuses == ["connecting", "connected"]
    publish(client(survivor, "never"), range(5), "never/a")
    publish(client(survivor, "auto"), range(5), "auto/a")
    expected = {"local": [0, 1, 2], "auto": list(range(5)), "never": list(range(5)), "always": [0]}
    wait_for_rows(receiver, expected)

    nodes[1].start()
    wait_for(lambda: "rows_not_replicated" not in alarms(survivor), 30)
    publish(client(survivor, "always"), [1], "always/a")
    wait_for_rows(receiver, {**expected, "always": [0, 1]})


def test_a_lone_nodes_backlog_moves_to_the_cores_that_join_it(cluster, client, outage):
    nodes = [cluster("a", rules=rule_file(rule("hook", outage.url))), cluster("b"), cluster("c")]
    publish(client(nodes[0], "c"), range(100))
    for node in nodes[1:]:
        join(node, nodes[0])
    wait_for_nodes(nodes, 3)
    publish(client(nodes[0], "c"), range(100, 120))
    holder(nodes, 120)
    wait_for(lambda: [node.ask("sinks show", SINK)["cluster_queued"] for node in nodes] == [120] * 3)
    wait_for(lambda: all(alarms(node) == [f"action:{SINK}"] for node in nodes), 20)
    destroy(nodes[0], nodes)
    outage.status = 200
    wait_for_rows(outage, {"c": list(range(120))})
    assert_one_key_per_row(outage)


def test_busy_queues_spread_over_the_cores_and_leave_a_drained_one(cluster, client, outage):
    names = ["x", "y", "z"]
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(*(rule(name, outage.url) for name in names)))
    for name in names:
        publish(client(nodes[0], name), range(30), f"{name}/a")

    def senders() -> set[str | None]:
        return {nodes[0].ask("sinks show", name).get("sender") for name in names}

    wait_for(lambda: senders() == set(map(node_name, nodes)), 30, senders)
    nodes[2].ctl("node", "drain", "--wait")
    wait_for(lambda: senders() == set(map(node_name, nodes[:2])), 30, senders)
    outage.status = 200
    wait_for_rows(outage, {name: list(range(30)) for name in names})
    assert [nodes[2].sink(name)["success"] for name in names] == [0, 0, 0]


def test_a_planned_move_waits_for_the_first_response(cluster, client, faulty_receiver):
    """Until that response the action is `connecting`, which is no reason to cancel the request."""
    is_moving = threading.Event()

    def answer_slowly(request, number):
        if number == 0:
            is_moving.wait(30)
            time.sleep(4)

    receiver = faulty_receiver(answer_slowly)
    nodes = cores(cluster, "a", "b", "c", rules=rule_file(rule("hook", receiver.url)))
    publisher = client(nodes[0], "c")
    publish(publisher, [0, 1])
    publisher.disconnect()
    wait_for(lambda: receiver.seen)
    drained = holder(nodes, 2)
    drained.ctl("node", "drain")
    is_moving.set()
    wait_for(lambda: drained.ask("sinks show", SINK).get("sender") not in (None, node_name(drained)))
    wait_for(lambda: total(nodes, "success") == 2)
    assert [rows(request) for request in receiver.seen] == [[("c", 0)], [("c", 1)]]
