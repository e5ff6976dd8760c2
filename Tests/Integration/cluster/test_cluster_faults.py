"""What a cluster promises while its nodes die, freeze, are cut off from each other, lose their disks, and come back.

Each test says how to run it again with the same choices. `make chaos` runs all of them, with many rounds; the ordinary run has one
round of most. Times are printed, not asserted.
"""

import math
import os
import random
import shutil
import signal
import subprocess
import time
from collections import Counter

import pytest

from support.broker import Refused, merge
from support.cluster import cores, join, leader, member, name, rule_ids, status, wait_for_nodes
from support.faults import (UNKNOWN, Doubles, Hopper, RuleWriter, Snapshots, Traffic, agree, apply, heal, homes, next_change, rule,
                            separate, write_beyond_the_log)
from support.killing import Publisher
from support.mqtt import Client, unique
from support.sizes import size
from support.waiting import holds_for, wait_for

pytestmark = pytest.mark.failure_detection

ROUNDS = size(0, 3, "CHAOS_ROUNDS")
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts a small file system, which needs root")


@pytest.fixture
def cluster(cluster):
    """Nodes that take snapshots of their logs all the time, and have little else for one that was away."""
    def start(*args, config=None, **kwargs):
        return cluster(*args, config=merge({"cluster": {"snapshot_after": "4KB"}}, config or {}), **kwargs)
    return start


@pytest.fixture
def chance():
    seed = int(os.environ.get("CHAOS_SEED") or random.randrange(1 << 32))
    print(f"Again: CHAOS_SEED={seed} CHAOS_ROUNDS={ROUNDS}")
    return random.Random(seed)


@pytest.fixture
def writers(chance):
    """Starts writers of rule changes."""
    started: list[RuleWriter] = []

    def start(nodes, count=2):
        for number in range(count):
            started.append(RuleWriter(nodes, "abcdefgh"[number], chance, pause=0.02 if ROUNDS else 0.15))
            started[-1].start()
        wait_for(lambda: all(len(writer.acknowledged) > 5 or writer.error for writer in started), 20, "changes enough for a snapshot")
        return started

    yield start
    for writer in started:
        writer.ending.set()
    for writer in started:
        writer.end()


def revive(nodes, deadline=60):
    for node in nodes:
        node.launch()
    for node in nodes:
        wait_for(node.is_running, deadline, lambda: f"start-up of\n{node.output}")


def copy_data(source, target):
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.sock"))


def use(writers, nodes):
    for writer in writers:
        writer.nodes = nodes


def use_only(writers, nodes):
    """Returns when nobody waits for an answer of another node, which may be long in coming from one that is frozen or alone."""
    use(writers, nodes)
    for writer in writers:
        with writer.turn:
            pass


def report(what, running, pauses, messages, snapshots):
    changes, unknown = sum(len(writer.acknowledged) for writer in running), sum(writer.unknown for writer in running)
    print(f"{what}: {changes} changes acknowledged, {unknown} of unknown outcome, {messages} messages;"
          f" snapshots: {dict(snapshots.total)}; until the next change {[round(pause, 2) for pause in pauses]} s")
    assert snapshots.total["taken"] > 0, snapshots.total


def test_a_large_change_gets_in_between_many_small_ones(cluster, writers):
    """It takes longer to check than others take to commit: it must not lose against them for ever."""
    nodes = cores(cluster, "n1", "n2", "n3")
    running = writers(nodes)
    next_change(running, time.monotonic())
    for number in range(size(3, 10)):
        apply(nodes[number % 3], "large.yaml", rule(f"large{number}", more=f"# {number} {'x' * 400_000}\n"))
    print(f"{sum(writer.conflicts for writer in running)} of {sum(writer.version for writer in running)} small changes lost")
    agree(nodes, running)


@pytest.mark.parametrize("kind", ["leader", pytest.param("random", marks=pytest.mark.soak), "all"])
def test_kills_lose_no_acknowledged_change(cluster, writers, chance, kind):
    nodes = cores(cluster, "n1", "n2", "n3")
    running = writers(nodes)
    pauses, messages, snapshots = [], 0, Snapshots(nodes)
    for number in range(max(1, math.ceil(ROUNDS / 3))):
        victims = nodes if kind == "all" else [leader(nodes) if kind == "leader" else chance.choice(nodes)]
        survivors = [node for node in nodes if node not in victims]
        traffic = Traffic(*survivors) if survivors else None
        bereft = Traffic(victims[0], survivors[0], refuge=survivors[1]) if survivors else None
        written = [len(writer.acknowledged) for writer in running]
        wait_for(lambda: all(len(writer.acknowledged) > before + 10 for writer, before in zip(running, written)), 20, "some changes")
        snapshots.look()
        time.sleep(chance.uniform(0, 0.2))  # the kill meets whatever is under way
        use(running, survivors or nodes)
        killed = time.monotonic()
        for node in victims:
            node.process.kill()
        for node in victims:
            node.exit_code()
        if traffic:
            pauses.append(next_change(running, killed))
            messages += traffic.finish() + bereft.finish_elsewhere()
            if number % 2 == 0:
                write_beyond_the_log(survivors[0])
        revive(victims)
        use(running, nodes)
        next_change(running, time.monotonic())
        agree(nodes, running)
    snapshots.look()
    report(kind, running, pauses, messages, snapshots)
    assert snapshots.total["installed"] > 0 or kind == "all", snapshots.total


def test_a_node_dies_while_members_of_a_shared_group_change_nodes(cluster, chance, topic):
    """What a session left to its group on its way has all reached somebody in the end, and no publisher waits for ever."""
    nodes = cores(cluster, "n1", "n2", "n3", config={"mqtt": {"max_mqueue_len": "infinity", "max_mqueue_bytes": "1GB"}})
    members = [Hopper(nodes, unique("member"), f"$share/g/{topic}", chance) for _ in range(5)]
    for hopper in members:
        hopper.start()
    try:
        for _ in range(max(3, ROUNDS) if ROUNDS else 1):
            hops = [hopper.connections for hopper in members]
            wait_for(lambda: all(hopper.connections > before + 2 for hopper, before in zip(members, hops)), 20, "some hops")
            publisher = Publisher(nodes[0], unique("pub"), topic, 1, rate=3000)
            publisher.start()
            dying = chance.choice(nodes[1:])
            time.sleep(chance.uniform(0.1, 0.4))
            wait_for(lambda: any(hopper.hopping.is_set() and hopper.former is dying for hopper in members), 20, "a hop")
            time.sleep(chance.uniform(0, 0.004))
            dying.kill()
            time.sleep(chance.uniform(0, 0.3))
            revive([dying])
            publisher.finish()

            def missing():
                received = {number for hopper in members for number in hopper.received.get(topic, ())}
                return sorted(set(publisher.acknowledged) - received)
            wait_for(lambda: not missing(), 20, lambda: f"all messages; these are missing: {missing()}")
            for hopper in members:
                hopper.received.clear()
    finally:
        for hopper in members:
            hopper.end()


@pytest.mark.parametrize("victim", ["former", "next", "third"])
def test_a_node_dies_while_a_session_is_on_its_way(cluster, chance, topic, victim):
    """The session's messages are all there in the end, those with QoS 2 once.

    They are published on a node that lives on.
    """
    nodes = cores(cluster, "n1", "n2", "n3", config={"mqtt": {"max_mqueue_len": "infinity"}})
    hopper = Hopper(nodes, unique("hop"), f"{topic}/+", chance)
    publishers = [Publisher(nodes[0], unique("pub"), f"{topic}/{qos}", qos, rate=200) for qos in (1, 2)]
    hopper.start()
    wait_for(lambda: hopper.connections > 3, 10, "some hops")
    for publisher in publishers:
        publisher.start()

    def dies():
        """The node that has to go, as soon as that is not the publishers'."""
        if not hopper.hopping.wait(0.1):
            return None
        former, goal = hopper.former, hopper.broker
        third = next(node for node in nodes if node not in (former, goal))
        dying = {"former": former, "next": goal, "third": third}[victim]
        return dying if dying is not nodes[0] else None

    for _ in range(max(1, ROUNDS)):
        hops = hopper.connections
        wait_for(lambda: hopper.connections > hops + 3, 20, lambda: f"some hops\n{hopper.error!r}")
        dying = wait_for(dies, 20, "a hop")
        time.sleep(chance.uniform(0, 0.01))
        dying.kill()
        time.sleep(chance.choice([0, 0.5]))
        revive([dying])
    for publisher in publishers:
        publisher.finish()

    def missing():
        return {publisher.qos: sorted(set(publisher.acknowledged) - set(hopper.received.get(publisher.topic, ())))
                for publisher in publishers}
    try:
        wait_for(lambda: not any(missing().values()), 20, lambda: f"all messages; by QoS, these are missing: {missing()}")
        wait_for(lambda: len(homes(nodes).get(hopper.client_id, ())) == 1, 10, "one session")
    finally:
        hopper.end()
    doubled = {publisher.qos: [number for number, times in Counter(hopper.received[publisher.topic]).items() if times > 1]
               for publisher in publishers}
    print(f"{victim}: {hopper.connections} connections, {hopper.absent} of them without a session;"
          f" {sum(len(publisher.acknowledged) for publisher in publishers)} messages, by QoS doubled: {doubled}")
    assert not doubled[2] and not hopper.absent


def test_a_frozen_leader_is_replaced_and_comes_back(cluster, writers, chance):
    nodes = cores(cluster, "n1", "n2", "n3")
    running = writers(nodes)
    pauses, messages, snapshots = [], 0, Snapshots(nodes)
    for _ in range(max(1, ROUNDS // 4)):
        frozen = leader(nodes)
        others = [node for node in nodes if node is not frozen]
        traffic = Traffic(*others)
        use_only(running, others)
        stopped = time.monotonic()
        frozen.process.send_signal(signal.SIGSTOP)
        try:
            os.waitid(os.P_PID, frozen.pid, os.WSTOPPED)  # all of its threads stand
            pauses.append(next_change(running, stopped))
            time.sleep(chance.choice([0, 1, 4]))  # it is taken for dead, or not
        finally:
            frozen.process.send_signal(signal.SIGCONT)
        messages += traffic.finish()
        use(running, nodes)
        agree(nodes, running)
    snapshots.look()
    report("frozen", running, pauses, messages, snapshots)


def refusal(node) -> str:
    """What a node says that cannot have a change made."""
    with pytest.raises(Refused) as refused:
        apply(node, "minority.yaml", rule("minority"))
    return str(refused.value)


def goes_on_with_messages(node) -> bool:
    topic = unique("local")
    with Client(node.port, unique("local"), version=5) as client:
        client.subscribe(topic, qos=1)
        client.publish(topic, b"goes on", qos=1)
        return client.message().payload == b"goes on"


@pytest.mark.parametrize("mode", [pytest.param("cut", marks=pytest.mark.soak), "silent"])
def test_an_isolated_leader_acknowledges_nothing_and_agrees_when_it_is_back(cluster, writers, chance, mode):
    nodes = cores(cluster, "n1", "n2", "n3")
    running = writers(nodes)
    pauses, messages, snapshots = [], 0, Snapshots(nodes)
    for _ in range(max(1, ROUNDS // 4)):
        alone = leader(nodes)
        others = [node for node in nodes if node is not alone]
        traffic = Traffic(*others)
        use_only(running, others)
        began = time.monotonic()
        separate([alone], others, mode)
        pauses.append(next_change(running, began))
        said = refusal(alone)
        assert "Next:" in said and "fewer than 2 of 3" in said, said
        assert goes_on_with_messages(alone)
        write_beyond_the_log(others[0])
        doubles = Doubles([alone], others)
        heal(nodes)
        messages += traffic.finish()
        use(running, nodes)
        agree(nodes, running)
        doubles.check(nodes)
        assert "minority" not in rule_ids(alone)
    snapshots.look()
    report(f"isolated, {mode}", running, pauses, messages, snapshots)
    assert snapshots.total["installed"] > 0, snapshots.total


def test_halves_and_bridges_of_five_nodes_take_changes_and_agree_when_they_are_healed(cluster, writers, chance):
    nodes = cores(cluster, "n1", "n2", "n3", "n4", "n5")
    running, snapshots, pauses = writers(nodes), Snapshots(nodes), []
    for number in range(max(2, ROUNDS // 3) if ROUNDS else 1):
        is_bridge, mode, mixed = number % 2 == 1, chance.choice(["cut", "silent"]), chance.sample(nodes, 5)
        if number % 4 < 2:  # the leader is in a pair; in other rounds, anywhere
            leads = leader(nodes)
            mixed.sort(key=lambda node: node is not leads)
        # A bridge: two pairs that see each other only by way of the fifth.
        some, others = mixed[:2], mixed[2:4] if is_bridge else mixed[2:]
        use_only(running, mixed[4:] if is_bridge else others)
        began = time.monotonic()
        separate(some, others, mode)
        pause = next_change(running, began)
        if not is_bridge:
            assert "fewer than 3 of 5" in refusal(some[0])
        time.sleep(chance.uniform(0, 4))
        later = next_change(running, time.monotonic())
        pauses += [pause, later]
        doubles = Doubles(some, others)
        heal(nodes)
        use(running, nodes)
        next_change(running, time.monotonic())
        took = agree(nodes, running)
        doubles.check(nodes)
        print(f"{'bridge' if is_bridge else 'halves'}, {mode}: {pause:.2f} s until the next change, later {later:.2f} s;"
              f" agreement after {took:.2f} s")
    snapshots.look()
    report("five nodes", running, pauses, 0, snapshots)


def test_nodes_that_start_in_one_moment_take_changes(cluster, writers):
    nodes = cores(cluster, "n1", "n2", "n3")
    running = writers(nodes)
    pauses, snapshots = [], Snapshots(nodes)
    wait_for(lambda: status(nodes[0])["snapshots"]["taken"], 20, "a snapshot, with which they start")
    snapshots.look()
    for _ in range(max(1, ROUNDS)):
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.exit_code()
        started = time.monotonic()
        for node in nodes:
            node.launch()
        pauses.append(next_change(running, started))
        agree(nodes, running)
        snapshots.look()
    report("start", running, pauses, 0, snapshots)


def test_a_node_that_was_killed_as_it_began_to_join_gets_in(cluster):
    """It knew whom to ask, and had not noted yet which cluster that is. The leader gave it a part in the log, which it refused to hear of;
    meanwhile nobody else could come or go."""
    nodes = cores(cluster, "n1", "n2")
    late = cluster("late")
    late.kill()
    shutil.rmtree(late.data / "cluster")
    (late.data / "cluster").mkdir()
    (late.data / "cluster" / "joining").write_text(nodes[0].mesh)
    late.start()
    wait_for_nodes([*nodes, late], 3)


def test_a_copied_data_directory_is_refused(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    original = nodes[2]
    original.kill()
    copy = cluster("n3", run=False)
    copy_data(original.data, copy.data)
    revive([original])
    wait_for_nodes(nodes, 3)
    copy.launch()
    wait_for(lambda: "a data directory was copied" in copy.output, 20, lambda: f"a refusal\n{copy.output}")
    holds_for(lambda: all(len(status(node)["running_nodes"]) == 3 for node in nodes), 2, "the original's place")
    apply(nodes[0], "a.yaml", rule("after"))
    agree(nodes)


def test_a_node_with_an_old_copy_of_its_data_gets_what_it_has_lost(cluster, writers):
    nodes = cores(cluster, "n1", "n2", "n3")
    restored = nodes[2]
    restored.kill()
    backup = restored.folder / "backup"
    copy_data(restored.data, backup)
    revive([restored])
    running = writers(nodes)
    wait_for(lambda: sum(len(writer.acknowledged) for writer in running) > (60 if ROUNDS else 30), 60, "some changes")
    use(running, nodes[:2])
    restored.kill()
    shutil.rmtree(restored.data)
    copy_data(backup, restored.data)
    revive([restored])
    agree(nodes, running, 20)


@pytest.fixture
def small_disks(cluster):
    """Three nodes, each with a file system of its own."""
    nodes = [cluster(f"n{number}", run=False) for number in (1, 2, 3)]
    for node in nodes:
        node.data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "sluice-test", node.data], check=True)
    try:
        for node in nodes:
            node.start()
        for node in nodes[1:]:
            join(node, nodes[0])
        wait_for_nodes(nodes, 3)
        yield nodes
    finally:
        for node in nodes:
            if node.alive():
                node.terminate()
            subprocess.run(["umount", node.data], check=True)


@pytest.mark.soak
@needs_root
@pytest.mark.parametrize("role", ["follower", "leader"])
def test_a_full_disk_loses_nothing(small_disks, writers, role):
    nodes = small_disks
    leads = leader(nodes)
    full = leads if role == "leader" else next(node for node in nodes if node is not leads)
    running = writers(nodes)
    ballast = full.data / "ballast"
    with ballast.open("wb", buffering=0) as file:
        try:
            while file.write(bytes(1 << 16)) == 1 << 16:
                pass
        except OSError:
            pass
    # The log has files made ahead: they fill up, too. The full node itself is asked seldom, since it answers late: it has to wait.
    made, others = 0, [node for node in nodes if node is not full]
    for number in range(80):
        node = full if number in (70, 75) else others[number % 2]
        try:
            apply(node, "large.yaml", rule(f"large{number}", more=f"# {number} {'x' * 400_000}\n"))
            made += 1
        except Refused as refused:
            assert refused.code == 5 or "Next:" in str(refused) or any(words in str(refused) for words in UNKNOWN), refused
    ballast.unlink()
    assert role == "leader" or made > 75, f"{made} of 80 changes while two of three nodes have room"
    print(f"{made} of 80 large changes with a full disk; the next after {next_change(running, time.monotonic(), 10):.2f} s")
    agree(nodes, running, 10)


def test_replicants_come_and_die_under_load(cluster, writers, chance):
    nodes = cores(cluster, "n1", "n2", "n3")
    running = writers(nodes)
    traffic = Traffic(nodes[0], nodes[1])
    joins, replicants = [], []
    for number in range(max(2, ROUNDS // 2)):
        new = cluster(f"r{number + 4}", role="replicant")
        began = time.monotonic()
        join(new, chance.choice(nodes))
        joins.append(time.monotonic() - began)
        replicants.append(new)
        if len(replicants) > 2:
            replicants.pop(chance.randrange(len(replicants))).kill()
    messages = traffic.finish()
    with_all = agree([*nodes, *replicants], running, 10)
    print(f"{messages} messages; joins took {[round(time, 2) for time in joins]} s, agreement {with_all:.2f} s")
    assert all(member(nodes[0], name(node))["alive"] for node in replicants)
