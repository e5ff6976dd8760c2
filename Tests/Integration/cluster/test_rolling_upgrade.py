"""A cluster of the previous release upgrades node by node under load. `make test-upgrade` builds that release."""

import contextlib
import os
import threading
from collections.abc import Iterator

import pytest

from support import doctor
from support.barrier import wait_until_settled
from support.broker import Sluice, binary, merge
from support.cluster import join, leader, status
from support.mqtt import Client, Closed, unique
from support.replication import PERSISTENT, SHORT_LOG, UNLIMITED, Load, Site, leave_session, log_leader, publish, resume
from support.rule_texts import webhook_rule
from support.state import hook, reading, rows, rule_text, wait_for_rows, wait_for_state
from support.waiting import wait_for

PREVIOUS_BIN = os.environ.get("PREVIOUS_BIN")

pytestmark = [
    pytest.mark.soak,
    pytest.mark.failure_detection,
    pytest.mark.skipif(not PREVIOUS_BIN, reason="PREVIOUS_BIN names no binary"),
]


def use_previous(node: Sluice) -> Sluice:
    node.program = PREVIOUS_BIN
    node.environment.pop("SLUICE_ASSERTIONS", None)
    return node


def use_current(node: Sluice) -> Sluice:
    node.program = binary()
    node.environment["SLUICE_ASSERTIONS"] = "1"
    return node


def is_upgraded(node: Sluice) -> bool:
    return node.program != PREVIOUS_BIN


def upgrade(node: Sluice) -> None:
    node.terminate()
    use_current(node).start(60)


@pytest.fixture
def site(cluster) -> Iterator[Site]:
    """Three cores and a replicant of the previous release, with short Raft logs."""
    config = merge(UNLIMITED, SHORT_LOG)

    def start(name: str, role: str) -> Sluice:
        return use_previous(cluster(name, role=role, config=config, run=False)).start()

    started = Site([start(name, "core") for name in ("n1", "n2", "n3")], start("r4", "replicant"))
    yield started
    started.proxy.close()


def wait_until_ready(site: Site) -> None:
    site.wait_until_whole()
    wait_for(lambda: all(node.ask("status")["ready"] for node in site.nodes), 30, site.logs)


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


@contextlib.contextmanager
def under_load(site: Site, victim: Sluice, receiver) -> Iterator[Load]:
    """At its end, the subscribers and the webhook must have every acknowledged message."""
    url = f"http://127.0.0.1:{receiver.port}"
    site.cores[0].write_rules("all.yaml", webhook_rule("all", "+/+/1", url, select="topic, payload"))
    site.cores[0].ask("rules reload")
    wait_until_settled(site.nodes)
    with Load(site, victim) as load, changing_retained(site.port):
        yield load
        load.finish()
    sent = {(item.topic, number) for item in load.senders if item.qos == 1 for number in range(item.next)}
    wait_for(lambda: sent <= received_rows(receiver), 60, "all webhook rows")


class Backlog:
    """Writes to both Raft logs: queued messages of an offline session, and bans."""

    def __init__(self, node: Sluice):
        self.topic = unique("backlog")
        self.client_id = leave_session(node, self.topic)
        self.payloads: list[bytes] = []
        self.bans = 0

    def grow(self, node: Sluice) -> None:
        """By more than `SHORT_LOG` retains, and more than a session store leaves unsynced."""
        payloads = [b"%5d" % number * 2000 for number in range(len(self.payloads), len(self.payloads) + 500)]
        publish(node, self.topic, payloads)
        self.payloads += payloads
        for _ in range(150):
            self.bans += 1
            node.ask("banned add", "clientid", "banned", "3600s", self.reason)

    @property
    def reason(self) -> str:
        return f"{self.bans:0200}"

    def check(self, nodes: list[Sluice]) -> None:
        for node in nodes:
            assert [ban["reason"] for ban in node.ask("banned list")] == [self.reason]
        assert resume(nodes[0], self.client_id, len(self.payloads)) == self.payloads


def send_snapshots(site: Site, sender: Sluice, receiver: Sluice, backlog: Backlog) -> None:
    """Makes `sender` the leader of both Raft logs, which brings `receiver` up to date with snapshots.

    The third core is down when `receiver` returns, and `receiver` is too far behind to be elected.
    """
    [third] = [core for core in site.cores if core not in (sender, receiver)]

    def has_copied_store() -> bool:
        receiver.terminate()
        leader([sender, third])
        log_leader([sender, third])
        backlog.grow(sender)
        third.terminate()
        receiver.start(60)
        assert leader([sender, receiver]) is sender and log_leader([sender, receiver]) is sender, site.logs()
        wait_for(lambda: status(receiver)["snapshots"]["installed"], 30, site.logs)
        third.start(60)
        wait_until_ready(site)
        return "Copying the session store" in receiver.output

    # A snapshot of the session log has the entries that the leader's store has not synced, which may be enough.
    assert any(has_copied_store() for _ in range(5)), site.logs()


@pytest.mark.parametrize("first", ["leader", "follower", "replicant"])
def test_a_rolling_upgrade_loses_no_acknowledged_message(site, faulty_receiver, first):
    victim = site.pick(first)
    with under_load(site, victim, faulty_receiver()) as load:
        for stage, node in enumerate([victim, *site.without(victim)], 1):
            upgrade(node)
            wait_until_ready(site)
            load.wait_for_progress()
            check_between_nodes(site, stage)
    wait_for(lambda: {count_retained(node) for node in site.nodes} == {16}, what="all retained messages")
    wait_for(lambda: {status(node)["feature_level"] for node in site.nodes} == {10}, what="the feature level")


@pytest.mark.parametrize("first", ["leader", "follower"])
def test_alarms_windows_and_previous_values_go_on_through_an_upgrade(site, faulty_receiver, first):
    alerts, counts, steps = (faulty_receiver() for _ in range(3))
    select = 'SELECT topic(2) AS device, payload.temp AS temp FROM "t/+"'
    text = rule_text(
        hot={
            "sql": f"{select} WHERE temp > 80",
            "sustained": {"key": "${device}", "for": "100ms", "resolve": True},
            "actions": hook(alerts.url),
        },
        count={"sql": 'SELECT count(*) AS n FROM "t/+" GROUP BY tumblingwindow(ss, 1)', "actions": hook(counts.url)},
        step={"sql": 'SELECT lag(payload.temp, 1, 0) AS previous FROM "t/oven"', "actions": hook(steps.url)},
    )
    site.cores[0].write_rules("state.yaml", text)
    wait_for(lambda: all(node.ask("rules list") for node in site.nodes), what="the rules")
    victim, temps = site.pick(first), [0]
    for stage, node in enumerate([None, victim, *site.without(victim)]):
        if node:
            upgrade(node)
            wait_until_ready(site)
        wait_for_state(site.cores[0], "hot", firing=2 * (stage > 0))
        # Each stage ends the alarm of the last one's device, and every node sends a reading of the oven.
        readings = [(f"d{stage - 1}", 20), (f"d{stage}", 95)] + [("oven", 81 + len(temps) + n) for n in range(4)]
        for (device, temp), source in zip(readings, site.nodes * 2, strict=False):
            with Client(source.port, unique(), version=5) as publisher:
                assert publisher.publish(f"t/{device}", reading(temp), qos=1) in (0, 0x10)
        temps += [temp for device, temp in readings if device == "oven"]
        wait_for_rows(alerts, 2 + 2 * stage)

    wanted = [("oven", "firing"), ("d4", "firing")] + [(f"d{n}", a) for n in range(4) for a in ("firing", "resolved")]
    assert sorted((row["device"], row["alert"]) for row in rows(alerts)) == sorted(wanted)
    assert sorted(row["previous"] for row in wait_for_rows(steps, 20)) == temps[:-1]
    wait_for(lambda: sum(row["n"] for row in rows(counts)) == 30, what=lambda: rows(counts))


@pytest.mark.parametrize("first", ["leader", "follower"])
def test_rules_with_default_keys_and_scopes_go_on_through_an_upgrade(site, faulty_receiver, first):
    alerts, changes = faulty_receiver(), faulty_receiver()
    select = 'SELECT clientid, payload.temp AS temp FROM "t/+"'
    text = rule_text(
        hot={
            "sql": f"{select} WHERE temp > 80",
            "sustained": {"for": "0s", "resolve": True},
            "actions": hook(alerts.url),
        },
        quiet={"sql": select, "silent": {"for": "1h"}},
        changes={"sql": select, "on_change": ["temp"], "actions": hook(changes.url)},
    )
    site.cores[0].write_rules("state.yaml", text)
    wait_for(lambda: all(node.ask("rules list") for node in site.nodes), what="the rules")
    victim, temps = site.pick(first), []

    def send(node: Sluice, temp: int) -> None:
        with Client(node.port, "oven", version=5) as oven:
            assert oven.publish("t/oven", reading(temp), qos=1) in (0, 0x10)
        temps.append(temp)

    for node in [None, victim, *site.without(victim)]:
        if node:
            upgrade(node)
            wait_until_ready(site)
        for source in site.nodes:
            send(source, 81 + len(temps))
        wait_for_state(site.cores[0], "hot", keys=1, firing=1, inputs=len(temps))
        wait_for_state(site.cores[0], "quiet", keys=1, inputs=len(temps))
    send(victim, 20)
    assert [row["alert"] for row in wait_for_rows(alerts, 2)] == ["firing", "resolved"]
    assert sorted(row["temp"] for row in wait_for_rows(changes, len(temps))) == sorted(temps)


def test_the_new_defaults_of_state_wait_for_the_last_node(site, faulty_receiver):
    plain, guarded = faulty_receiver(), faulty_receiver()
    select = 'SELECT payload.temp AS temp FROM "t/+"'
    actions = [*hook(plain.url), {**hook(guarded.url)[0], "when": "qos() = 1"}]
    text = rule_text(
        changes={"sql": select, "on_change": ["temp"], "actions": actions},
        quiet={"sql": select, "silent": {"for": "1h"}},
    )
    site.cores[0].write_rules("state.yaml", text)
    wait_for(lambda: all(node.ask("rules list") for node in site.nodes), what="the rules")

    def send(node: Sluice, topic: str, *temps: int) -> None:
        with Client(node.port, "gateway", version=5) as gateway:
            for temp in temps:
                assert gateway.publish(topic, reading(temp), qos=1) in (0, 0x10)

    def expect(*temps: int) -> None:
        for receiver in (plain, guarded):
            wait_for(lambda r=receiver: {"temp": temps[-1]} in rows(r), 30, lambda r=receiver: rows(r))
            assert sorted(row["temp"] for row in wait_for_rows(receiver, len(temps))) == list(temps)

    # A replicant never leads, so the previous release runs the state.
    upgrade(site.replicant)
    wait_until_ready(site)
    send(site.replicant, "t/a", 1, 1, 1, 2, 2, 3, 3, 3, 4)
    expect(1, 2, 3, 4)

    # Now this release runs it, and only the replicant keeps the level down.
    site.replicant.terminate()
    use_previous(site.replicant).start(60)
    for node in site.cores:
        upgrade(node)
        wait_until_ready(site)
    send(site.cores[0], "t/b", 5)
    expect(1, 2, 3, 4, 5)
    wait_for_state(site.cores[0], "quiet", keys=1, inputs=10)

    def is_stored(node: Sluice) -> bool:
        return "one for the cluster" in node.ctl("rules", "show", "changes").stdout

    assert not any(is_stored(node) for node in site.cores)
    upgrade(site.replicant)
    wait_until_ready(site)
    wait_for(lambda: all(is_stored(node) for node in site.nodes), what="the stored filter")
    for node in site.nodes:
        send(node, "t/a", 6)
    wait_for_state(site.cores[0], "quiet", keys=2, inputs=14)

    # Without a quorum, the node has only what it has stored itself.
    wait_for(lambda: {status(node)["feature_level"] for node in site.nodes} == {10}, what="the feature level")
    send(site.cores[0], "t/a", 6, 7)
    expect(1, 2, 3, 4, 5, 6, 7)
    for node in site.nodes:
        node.terminate()
    assert is_stored(site.cores[0].start(60))


def test_the_failure_timeout_is_raised_with_the_upgrade(site, faulty_receiver):
    with under_load(site, site.cores[0], faulty_receiver()) as load:
        for stage, node in enumerate(site.nodes):
            node.environment["SLUICE_CLUSTER__FAILURE_TIMEOUT"] = "15s"
            upgrade(node)
            wait_until_ready(site)
            load.wait_for_progress()
            check_between_nodes(site, stage)
            assert not any("The node is unfit" in member.output for member in site.nodes), site.logs()


def test_each_version_leads_the_other_and_sends_it_snapshots(site, faulty_receiver):
    backlog = Backlog(site.replicant)
    with under_load(site, site.cores[0], faulty_receiver()) as load:
        for stage, node in enumerate([*site.cores, site.replicant]):
            upgrade(node)
            wait_until_ready(site)
            old = next((core for core in site.cores if not is_upgraded(core)), None)
            for sender, receiver in [(old, node), (node, old)] if old else []:
                send_snapshots(site, sender, receiver, backlog)
                load.wait_for_progress()
                check_between_nodes(site, f"{stage}-{sender.port}")
    backlog.check(site.nodes)


def test_an_action_keeps_its_backlog_and_its_pause(site, faulty_receiver):
    receiver = faulty_receiver()
    with under_load(site, site.cores[0], receiver) as load:
        [sink] = [sink["name"] for sink in site.cores[0].ctl_json("actions", "list")]
        site.cores[0].ctl("actions", "pause", sink)
        for node in site.nodes:
            upgrade(node)
            wait_until_ready(site)
            load.wait_for_progress()
        assert all(node.ask("sinks show", sink)["paused"] for node in site.nodes)
        site.cores[0].ctl("actions", "resume", sink)


def test_a_core_returns_to_the_previous_release_until_the_level_rises(site, faulty_receiver):
    """Afterwards that release must not start: as the leader, it would repeat or lose the rows of filters."""
    core = site.cores[0]
    with under_load(site, site.cores[1], faulty_receiver()) as load:
        for node in site.nodes:
            if node is not site.cores[2]:
                upgrade(node)
                wait_until_ready(site)
        core.terminate()
        use_previous(core).start(60)
        wait_until_ready(site)
        load.wait_for_progress()
        for node in (core, site.cores[2]):
            upgrade(node)
            wait_until_ready(site)
        wait_for(lambda: status(core)["feature_level"] == 10, what="the new level")
        core.terminate()
        with pytest.raises(AssertionError, match="the broker ended with 1"):
            use_previous(core).start(60)
        use_current(core).start(60)
        wait_until_ready(site)
        load.wait_for_progress()


def test_a_cluster_that_is_held_below_level_9_is_refused_until_the_key_is_removed(cluster):
    hold = "SLUICE_CLUSTER__FEATURE_LEVEL"
    held, old, upgraded = nodes = [use_previous(cluster(name, run=False)) for name in ("n1", "n2", "n3")]
    held.environment[hold] = "8"
    for node in nodes:
        node.start()
    for node in (old, upgraded):
        join(node, held)
    wait_for(lambda: all(len(status(node)["nodes"]) == 3 for node in nodes), what="the members")

    new = cluster("n4")
    refused = new.ctl("cluster", "join", old.mesh, check=False)
    assert refused.returncode != 0 and "without cluster.feature_level" in refused.stderr
    upgrade(upgraded)
    upgraded.wait_for_output("0.5 in a cluster below feature level 9")
    wait_for(lambda: "n1@127.0.0.1, n2@127.0.0.1" in status(upgraded).get("advice", ""), what=lambda: status(upgraded))

    held.terminate()
    del held.environment[hold]
    held.start(60)
    wait_for(lambda: status(upgraded)["feature_level"] == 9, 30, lambda: upgraded.output)
    join(new, old)


def test_doctor_checks_the_nodes_of_both_releases(cluster):
    old = use_previous(cluster("n1", run=False)).start()
    new = cluster("n2")
    new.ask("cluster join", old.mesh, timeout=60)
    for asked in (new, old):
        report = doctor.wait_for_codes(asked, "even_core_nodes", "versions_differ")
        assert report["checks"]["certificates"] == report["checks"]["clocks"] == "passed"
