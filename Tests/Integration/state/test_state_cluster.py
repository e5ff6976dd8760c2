"""A stateful rule gives one result per key for the whole cluster."""

import collections
import json

import pytest

from support.barrier import wait_until_settled
from support.cluster import KEEPING, alarms, cores, join, name, wait_for_nodes
from support.killing import Publisher
from support.replication import PERSISTENT, Site, log_leader, wait_for_equal_stores
from support.sizes import size
from support.state import hook, reading, rows, rule_file, rule_text, wait_for_rows, wait_for_state
from support.waiting import holds_for, wait_for

YEARLY = 'SELECT clientid, sum(payload.temp) AS total FROM "t/+" {} GROUP BY clientid, tumblingwindow(dd, 366)'
SELECT = 'SELECT clientid, payload.temp AS temp FROM "t/+"'


def test_sums_equal_the_acknowledged_inputs_while_each_core_is_killed(cluster, faulty_receiver):
    receiver = faulty_receiver()
    sql = """SELECT clientid, window_start() AS start, count(*) AS n, sum(int(payload)) AS total
             FROM "meter/+" GROUP BY clientid, tumblingwindow(ss, 1)"""
    files = rule_file(sums={"sql": sql, "window": {"grace": "200ms"}, "actions": hook(receiver.url)})
    site = Site(
        [cluster(core, config=KEEPING, rules=files) for core in "abc"],
        cluster("r", role="replicant", config=KEEPING, rules=files),
    )
    meters = [Publisher(site, f"m{n}", f"meter/{n}", qos=2, rate=150, window=10, size=12) for n in range(4)]

    def wait_for_traffic() -> None:
        before = [len(meter.acknowledged) for meter in meters]
        wait_for(lambda: all(len(m.acknowledged) > n + 150 for m, n in zip(meters, before, strict=True)), 60, site.logs)

    try:
        for meter in meters:
            meter.start()
        left = list(site.cores)
        while left:
            wait_for_traffic()
            victim = leader if (leader := log_leader(site.cores)) in left else left[0]
            left.remove(victim)
            victim.kill()
            wait_for_traffic()
            victim.start(60)
            wait_for_nodes(site.nodes, 3)
        for meter in meters:
            meter.finish()
    finally:
        for meter in meters:
            meter.end()
        site.proxy.close()

    def summed(column: str) -> dict:
        totals = collections.Counter()
        for row in rows(receiver):
            totals[row["clientid"]] += row[column]
        return totals

    wait_for_state(site.replicant, "sums", keys=0, queued_bytes=0, result_bytes=0)
    counts = {meter.client_id: len(meter.acknowledged) for meter in meters}
    wait_for(lambda: summed("n") == counts, 30, lambda: f"{counts}, have {summed('n')}\n{site.logs()}")
    assert summed("total") == {meter.client_id: sum(meter.acknowledged) for meter in meters}
    assert len({(row["clientid"], row["start"]) for row in rows(receiver)}) == len(rows(receiver))


def test_on_change_never_hides_a_change_and_is_exact_for_the_cluster(cluster, client):
    def rule(topic: str, source: str = "t/+", **options) -> dict:
        sql = f'SELECT payload FROM "{source}"'
        return {"sql": sql, "on_change": ["payload"], "actions": [{"republish": {"topic": topic}}], **options}

    relay = {"sql": 'SELECT payload FROM "t/+"', "actions": [{"republish": {"topic": "relayed"}}]}
    files = rule_file(
        local=rule("out/local", state={"scope": "node"}),
        relay=relay,
        chained=rule("out/chained", "relayed", state={"scope": "node"}),
        exact=rule("out/exact"),
    )
    nodes = cores(cluster, "a", "b", "c", rules=files)
    watcher = client(nodes[2])
    watcher.subscribe("out/#")
    seen = collections.defaultdict(list)
    for node, value in [(0, "open"), (0, "open"), (1, "closed"), (0, "open"), (1, "open"), (1, "end")]:
        door = client(nodes[node], "door", **PERSISTENT)
        door.publish_all("t/1", [value.encode()] * 2, 1)
        door.disconnect()
        while any(seen[f"out/{topic}"][-1:] != [value] for topic in ("local", "chained", "exact")):
            message = watcher.message()
            seen[message.topic].append(message.payload.decode())
    assert seen["out/exact"] == ["open", "closed", "open", "end"]
    assert seen["out/local"] == seen["out/chained"] == ["open", "closed", "open", "open", "end"]
    wait_for(lambda: sum(node.rule("exact")["held.on_change"] for node in nodes) == 8)


def test_filters_see_the_messages_of_all_nodes(cluster, client):
    def rule(topic: str, **options) -> dict:
        return {"sql": 'SELECT payload FROM "t/+"', "actions": [{"republish": {"topic": topic}}], **options}

    files = rule_file(
        changes=rule("changes", on_change=["payload"]),
        once=rule("once", suppress={"for": "1h"}),
        slow=rule("slow", throttle={"rate": "1/h"}),
    )
    nodes = cores(cluster, "a", "b", rules=files)
    watcher = client(log_leader(nodes))
    watcher.subscribe("+")
    first, second = (client(node) for node in nodes)
    for sender, value in [(first, b"open"), (second, b"closed"), (first, b"open")]:
        sender.publish_all("t/door", [value], 1)
    first.publish_all("t/other", [b"end"], 1)
    seen = collections.defaultdict(list)
    for message in watcher.receive(8):
        seen[message.topic].append(message.payload.decode())
    assert seen == {"changes": ["open", "closed", "open", "end"], "once": ["open", "end"], "slow": ["open", "end"]}


def test_on_change_filters_the_results_of_a_stateful_rule(cluster, client):
    local = {"on_change": ["payload"], "state": {"scope": "node"}}
    files = rule_file(
        first={"sql": 'SELECT lag(payload, 1, payload) AS payload FROM t', "actions": [{"republish": {"topic": "u"}}]},
        second={"sql": 'SELECT payload FROM "u"', "actions": [{"republish": {"topic": "v"}}], **local},
    )
    nodes = cores(cluster, "a", "b", rules=files)
    watcher = client(log_leader(nodes))
    watcher.subscribe("v")
    client(log_leader(nodes)).publish_all("t", [b"x", b"x", b"x", b"y", b"y"], 1)
    assert [message.payload for message in watcher.receive(2)] == [b"x", b"y"]


def test_edits_drain_the_inputs_of_all_nodes_and_a_failover_restores_no_forgotten_key(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    nodes = cores(cluster, "a", "b", "c")

    def apply(condition: str) -> None:
        text = rule_text(sums={"sql": YEARLY.format(condition), "actions": hook(receiver.url)})
        generation = nodes[0].ask("rules apply", "state.yaml", text)["generation"]
        wait_until_settled(nodes)
        assert all([rule["generation"] for rule in node.ask("rules list")] == [generation] for node in nodes)

    for turn, condition in enumerate(["", "WHERE payload.temp > 0", ""]):
        apply(condition)
        wait_for_rows(receiver, turn)
        for index, node in enumerate(nodes):
            client(node, "a").publish("t/1", reading(10**turn * (index + 1)), 1)
    assert rows(receiver) == [{"clientid": "a", "total": 6}, {"clientid": "a", "total": 60}]
    wait_for(lambda: wait_for_state(nodes[1], "sums", keys=1)["entries"][0]["values"]["sum(payload.temp)"] == 600)
    wait_for_equal_stores(nodes)
    nodes[1].ctl("rules", "rollback", str(nodes[1].ask("rules list")[0]["generation"] - 1))
    assert wait_for_rows(receiver, 3)[2]["total"] == 600
    client(nodes[1], "a").publish("t/1", reading(7), 1)
    nodes[2].ask("rules apply", "state.yaml", rule_text())
    assert wait_for_rows(receiver, 4)[3]["total"] == 7
    assert [alarms(node) for node in nodes] == [[], [], []]

    apply("")
    leader = log_leader(nodes)
    follower = next(node for node in nodes if node is not leader)
    for device, temp in [("retired", 8), ("b", 9)]:
        client(follower, device).publish("t/1", reading(temp), 1)
    wait_for_state(follower, "sums", keys=2)
    assert follower.ctl("rules", "forget", "sums", "nosuch", check=False).returncode == 4
    follower.ask("rules forget", "sums", "retired")
    leader.kill()
    assert [entry["key"] for entry in wait_for_state(follower, "sums", 60)["entries"]] == ["b"]
    assert wait_for_rows(receiver, 5)[4:] == [{"clientid": "retired", "total": 8}]


@pytest.mark.failure_detection
def test_without_a_quorum_inputs_are_refused_and_nobody_is_silent(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    files = rule_file(
        quiet={"sql": SELECT, "silent": {"for": "6s"}, "actions": hook(receiver.url)},
        skips={"sql": 'SELECT lag(payload) AS previous FROM "other"', "state": {"on_unavailable": "skip"}},
    )
    nodes = cores(cluster, "a", "b", "c", config=KEEPING, rules=files)
    survivor = log_leader(nodes)
    client(survivor, "a").publish("t/1", reading(1), 1)
    others = [node for node in nodes if node is not survivor]
    for node in others:
        node.kill()
    wait_for(lambda: "rule_state_unavailable/quiet" in alarms(survivor), 30)
    device = client(survivor, "b", version=5)
    assert device.publish("t/1", reading(2), 1) == 0x97
    assert device.publish("other", b"x", 1) < 0x80
    assert survivor.rule("skips")["failed.exception"] == 1
    holds_for(lambda: rows(receiver) == [], 2)
    others[0].start(60)
    entry = wait_for_state(survivor, "quiet", 60, keys=1)["entries"][0]
    wait_for(lambda: wait_for_state(survivor, "quiet")["entries"][0]["due"] > entry["since"] + 12_000)
    assert wait_for_rows(receiver, 1)[0]["temp"] == 1


def test_a_node_that_joins_drains_the_state_that_it_had_alone(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    files = rule_file(sums={"sql": YEARLY.format(""), "actions": hook(receiver.url)})
    first, second = cluster("a", rules=files), cluster("b", rules=files)
    for node, temp in [(first, 1), (second, 2)]:
        client(node, "a").publish("t/1", reading(temp), 1)
    join(second, first)
    assert wait_for_rows(receiver, 1) == [{"clientid": "a", "total": 2}]
    client(second, "a").publish("t/1", reading(4), 1)
    found = wait_for_state(second, "sums", inputs=2)
    assert (found["node"], found["entries"][0]["values"]["sum(payload.temp)"]) == (name(first), 5)


def test_a_table_of_100000_devices_is_replicated_and_edited(cluster, client):
    rule = {
        "sql": "SELECT lookup('devices', clientid, 'limit') AS limit FROM \"t/+\"",
        "actions": [{"republish": {"topic": "limit", "payload": "${limit}"}}],
    }
    nodes = cores(cluster, "a", "b", "c")
    watcher = client(nodes[2], keepalive=0)
    watcher.subscribe("limit")
    device = client(nodes[2], "099999")
    table = nodes[0].rules_folder / "data/devices.csv"
    table.parent.mkdir()

    def is_active(limit: int) -> bool:
        device.publish("t/1", b"", 1)
        return watcher.message().payload == b"%d" % limit

    # Eight versions exceed the space that the cluster has for rule files.
    for version in range(size(2, 8)):
        lines = (f"{n:06},{version},{hash((n, version)):x}{hash((version, n, 1)):x}\n" for n in range(100_000))
        table.with_suffix(".new").write_text("id,limit,serial\n" + "".join(lines))
        table.with_suffix(".new").rename(table)
        if version == 0:
            tables = {"devices": {"file": "data/devices.csv", "key": "id"}}
            nodes[0].write_rules("state.yaml", rule_text(tables, r=rule))
            wait_for(lambda: nodes[2].ask("rules list"), 60, lambda: nodes[0].output)
        wait_for(lambda version=version: is_active(version), 60, lambda: nodes[0].output)
    assert [alarms(node) for node in nodes] == [[], [], []]
    history = nodes[1].ask("rules history")
    assert history[0]["changed"] == ["table:devices"] and 1 < len(history) < 8, json.dumps(history)
