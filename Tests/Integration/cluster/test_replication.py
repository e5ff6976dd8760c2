"""Any one node can die for good: three cores and a replicant behind nginx lose nothing that was acknowledged.

`make chaos` runs 20 rounds of each of the five faults. Times are printed, not asserted.
"""

import contextlib
import random
import subprocess
import time

import pytest

from support.broker import merge
from support.cluster import cores, name, rule_ids, wait_for_nodes, wait_for_session_log
from support.disk import own_disk
from support.faults import TAKEN_OVER, heal, separate
from support.mqtt import Client, Closed, unique
from support.nginx import PROGRAM, STREAM
from support.replication import (
    PERSISTENT,
    SHORT_LOG,
    UNLIMITED,
    Load,
    Site,
    destroy,
    leave_session,
    log_leader,
    publish,
    resume,
    wait_for_equal_stores,
)
from support.rule_texts import republish_rule
from support.sizes import size
from support.waiting import wait_for

pytestmark = pytest.mark.failure_detection

ROUNDS = size(1, 3, "CHAOS_ROUNDS")
QUOTA_EXCEEDED = 0x97


@pytest.fixture
def start_site(cluster):
    """Starts a site. With `small_disks` each core's data directory is a file system of its own."""
    if not PROGRAM or not STREAM.exists():
        pytest.skip("nginx-light or libnginx-mod-stream is not installed")
    with contextlib.ExitStack() as stack:

        def start(config=None, small_disks=False):
            settings = merge(UNLIMITED, config or {})
            nodes = [cluster(f"n{number}", config=settings, run=False) for number in (1, 2, 3)]
            for node in nodes if small_disks else []:
                stack.enter_context(own_disk(node, 192))
            nodes.append(cluster("r4", role="replicant", config=settings, run=False))
            for node in nodes:
                node.launch()
            wait_for(lambda: all(node.is_running() for node in nodes), 60, lambda: [node.output for node in nodes])
            site = Site(nodes[:3], nodes[3])
            stack.callback(site.proxy.close)
            return site

        yield start


@pytest.fixture
def site(start_site):
    return start_site()


def numbered(first, end):
    return [b"%d" % number for number in range(first, end)]


def retained(node, topic):
    with Client(node.port, unique("reader"), version=5) as client:
        client.subscribe(f"{topic}/#")
        client.ping()
        return {message.payload for message in client.messages}


@pytest.mark.parametrize("part", ["leader", "follower", "replicant"])
def test_clients_of_a_destroyed_node_fail_over_under_load(site, part):
    victim = site.pick(part)
    with Load(site, victim) as load:
        began = time.monotonic()
        destroy(victim)
        load.wait_for_progress()
        print(f"all clients went on after {time.monotonic() - began:.2f} s")
        load.finish()
    survivors = [core for core in site.cores if core is not victim]
    wait_for(lambda: survivors[0].ctl("cluster", "force-leave", name(victim), check=False).returncode == 0)
    wait_for_nodes(site.without(victim), len(survivors))
    wait_for_equal_stores(survivors)


def test_a_core_that_is_cut_off_acknowledges_no_retained_message_that_dies_with_it(site, topic):
    victim = site.pick("leader")
    publish(victim, topic, numbered(0, 200), retain=True)
    with Client(victim.port, unique("pub"), version=5) as client:
        separate([victim], site.without(victim))
        for number in range(200, 400):
            client.send(client.publish_packet(f"{topic}/{number}", b"%d" % number, 1, True, number))
        with contextlib.suppress(Closed):  # the outcome of those that it has taken is unknown
            client.until(lambda: len(client.replies) == 200, what="200 answers")
        assert {rest[:1] for rest in client.replies.values()} <= {bytes([QUOTA_EXCEEDED])}
    destroy(victim)
    survivors, expected = site.without(victim), set(numbered(0, 200))
    wait_for(lambda: all(retained(node, topic) == expected for node in survivors), what="the retained messages")


@pytest.mark.parametrize("fault", ["killed", "wiped", "frozen", "cut_off", "full_disk"])
def test_rounds_of_a_fault_under_load_lose_nothing(start_site, fault):
    # With a short log, a core that was away copies a store. With the default, it gets the entries.
    site = start_site(SHORT_LOG if fault in ("wiped", "frozen") else None, small_disks=fault == "full_disk")
    parts = ["leader", "follower"] if fault == "full_disk" else ["leader", "follower", "replicant"]
    for number in range(ROUNDS):
        part = parts[number % len(parts)]
        victim = site.pick(part)
        with Load(site, victim) as load:
            time.sleep(random.uniform(0, 0.05))  # the fault meets whatever is under way
            with getattr(site, fault)(victim):
                began = time.monotonic()
                # A subscriber whose node is cut off stays connected to it.
                load.wait_for_progress(load.receivers[1:] if fault == "cut_off" else None)
                pause = time.monotonic() - began
            wait_for_nodes(site.nodes, 3)
            wait_for(lambda victim=victim: victim.ask("status")["ready"], what="that the node serves again")
            load.wait_for_progress()
            messages = load.finish()
        site.wait_until_whole()
        print(f"round {number + 1}, {part} {fault}: {messages} messages; progress after {pause:.2f} s")


def test_a_core_behind_the_raft_log_copies_a_store_that_is_whole(cluster, topic):
    nodes = cores(cluster, "n1", "n2", "n3", config=merge(UNLIMITED, SHORT_LOG))
    leader = log_leader(nodes)
    behind = next(node for node in nodes if node is not leader)
    away = leave_session(leader, topic)
    payloads = []

    # A snapshot has the entries that the leader's store has not synced, which may be all that the core has missed.
    def has_copied():
        behind.kill()
        missed = [b"%4d" % number * 2500 for number in range(len(payloads), len(payloads) + 500)]
        publish(leader, topic, missed)
        payloads.extend(missed)
        behind.start(60)
        wait_for_equal_stores(nodes)
        return "Copying the session store" in behind.output

    wait_for(has_copied, 60, lambda: f"a copy:\n{behind.output}")
    for node in nodes:
        node.kill()
    behind.ctl("cluster", "recover", "--keep", name(behind))
    assert resume(behind.start(60), away, len(payloads)) == payloads


@contextlib.contextmanager
def core_on_small_disk(cluster, others, megabytes, config=None):
    with own_disk(cluster("small", config=config, run=False), megabytes) as node:
        node.start(60).ask("cluster join", others[0].mesh, timeout=60)
        wait_for_nodes([*others, node], len(others) + 1)
        yield node
        node.kill()


@pytest.mark.parametrize("disk_mb", [256, 1024])
def test_an_outdated_store_is_deleted_first_only_if_the_copy_does_not_fit_beside_it(cluster, topic, disk_mb):
    nodes = cores(cluster, "n1", "n2", config=SHORT_LOG)
    with core_on_small_disk(cluster, nodes, disk_mb, SHORT_LOG) as small:
        # The queues take 105 MB together, and each stays below its share.
        topics = [f"{topic}/{number}" for number in range(7)]
        payloads = [b"%4d" % number * 25_000 for number in range(150)]
        sessions = [leave_session(nodes[0], each) for each in topics]
        for each in topics:
            publish(nodes[0], each, payloads)
        wait_for_equal_stores([*nodes, small])
        passing = leave_session(nodes[0], topic)

        def has_copied():
            small.kill()
            wait_for_session_log(nodes, 3)
            publish(nodes[0], topic, payloads[:100])
            resume(nodes[0], passing, 100)
            small.start(60)
            wait_for_equal_stores([*nodes, small], 60)
            return "Copying the session store" in small.output

        wait_for(has_copied, 120, lambda: f"a copy:\n{small.output}")
        assert ("does not fit beside the outdated one" in small.output) == (disk_mb == 256), small.output
        assert "disk is full" not in small.output and "No space left" not in small.output, small.output
        for node in nodes:
            node.kill()
        small.kill()
        recover = [small.program, "ctl", "cluster", "recover", "--keep", name(small), "--config", small.config]
        subprocess.run([*small.wrapper, *recover], env=small.environment, check=True, capture_output=True)
        small.start(60)
        assert [resume(small, session, len(payloads)) for session in sessions] == [payloads] * len(sessions)


def test_the_raft_log_takes_a_small_part_of_a_small_disk(cluster, topic):
    leader = cluster("n1")
    with core_on_small_disk(cluster, [leader], 256) as small:
        session, sizes = leave_session(leader, topic), []
        for _ in range(20):
            publish(leader, topic, [bytes(100_000)] * 50)
            resume(leader, session, 50)
            usage = ["du", "-sm", *small.data.glob("sessions/raft-*")]
            sizes.append(int(subprocess.run(usage, capture_output=True, check=False).stdout.split()[0]))
        assert max(sizes) < 256 / 7, sizes


def test_a_message_that_is_damaged_on_the_leaders_disk_comes_from_another_core(cluster, topic):
    nodes = cores(cluster, "n1", "n2", "n3")
    leader = log_leader(nodes)
    away = leave_session(leader, topic)
    payloads = [b"first", b"to be damaged", b"last"]
    publish(leader, topic, payloads)
    wait_for_equal_stores(nodes)
    store = leader.data / "sessions/store"
    [segment] = wait_for(lambda: [path for path in store.rglob("*.log") if payloads[1] in path.read_bytes()])
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(payloads[1]))
        file.write(b"XX")
    assert resume(leader, away, 3) == payloads
    leader.wait_for_output("Copying the session store")
    wait_for_equal_stores(nodes)


@pytest.mark.soak
def test_a_wiped_core_copies_a_large_backlog_under_load_in_bounded_memory(site, topic):
    """The backlog is 600 MB."""
    leave_session(site, topic)
    publish(site, topic, [bytes(100_000)] * 6000)
    victim = site.pick("follower")
    with Load(site, victim) as load:
        destroy(victim)
        site.rejoin(victim)
        load.wait_for_progress()
        load.finish()
    site.wait_until_whole()
    print(f"peak memory of the copying core: {victim.rss_kb(peak=True) // 1024} MB")
    assert victim.rss_kb(peak=True) < 300_000


@pytest.mark.soak
def test_the_leader_does_not_keep_in_memory_what_a_frozen_core_misses(site, topic):
    """It misses 2 GB."""
    leader, frozen = site.pick("leader"), site.pick("follower")
    topics = [f"{topic}/{number}" for number in range(4)]
    for each in topics:
        leave_session(leader, each)
    with frozen.stopped():
        for each in topics:
            publish(leader, each, [bytes(100_000)] * 5000)
    wait_for_nodes(site.nodes, 3)
    wait_for_equal_stores(site.cores, 180)
    peaks = [core.rss_kb(peak=True) // 1024 for core in (leader, frozen)]
    print(f"peak memory of the leader and the frozen core: {peaks} MB")
    assert max(peaks) < 500


def test_a_shared_group_loses_nothing_with_the_node_of_a_member(site, client, topic):
    victim = site.pick("leader")
    members = [client(node, **PERSISTENT) for node in (victim, site.replicant)]
    for each in members:
        each.subscribe(f"$share/g/{topic}", qos=1)
    members[0].acknowledge = False
    publish(site.replicant, topic, numbered(0, 20))
    members[0].message()
    destroy(victim)
    publish(site.replicant, topic, numbered(20, 40))
    members[0] = client(site, members[0].client_id, **PERSISTENT)
    assert members[0].session_present

    def received():
        for each in members:
            each.read(0)
        return sorted(int(message.payload) for each in members for message in each.messages)

    wait_for(lambda: received() == list(range(40)), what=lambda: f"each message once: {received()}")


def test_a_connect_that_reaches_the_log_late_does_not_end_a_later_session(cluster, client, topic):
    nodes = cores(cluster, "n1", "n2", "n3")
    leader = log_leader(nodes)
    cut_off = next(node for node in nodes if node is not leader)
    separate([cut_off], [leader], "silent")
    early = client(cut_off, version=5)
    later = client(leader, early.client_id, **PERSISTENT)
    heal(nodes)
    assert early.wait_closed()[0] == TAKEN_OVER
    later.ping()


def test_clean_start_on_another_node_drops_the_queue(cluster, client, topic):
    first, second = cores(cluster, "n1", "n2")
    away = leave_session(first, topic)
    publish(first, topic, numbered(0, 10))
    fresh = client(second, away, **PERSISTENT | {"clean": True})
    assert not fresh.session_present
    fresh.disconnect()
    publish(first, topic, [b"not subscribed"])
    assert resume(first, away, 0) == []


def test_a_queued_message_has_its_id_in_the_events_of_another_node(cluster, client, topic):
    first, second = nodes = cores(cluster, "n1", "n2")
    for rule, source in (("published", topic), ("acked", "$events/message_acked")):
        first.write_rules(f"{rule}.yaml", republish_rule(rule, source, f"ids/{rule}", "${id}", qos=0))
    wait_for(lambda: all(rule_ids(node) == ["acked", "published"] for node in nodes), what="the rules")
    watchers = [client(node) for node in nodes]
    watchers[0].subscribe("ids/published")
    watchers[1].subscribe("ids/acked")
    away = leave_session(first, topic)
    publish(first, topic, [b"queued"])
    assert resume(second, away, 1) == [b"queued"]
    published, acked = (watcher.message().payload for watcher in watchers)
    assert len(published) == 32 and acked == published


def test_a_packet_larger_than_a_raft_entry_is_replicated(start_site, topic):
    site = start_site({"mqtt": {"max_packet_size": "8MB"}})
    leader = site.pick("leader")
    away = leave_session(leader, topic)
    payloads = [b"first", random.randbytes(3 << 20), b"last"]
    publish(site.replicant, topic, payloads)
    wait_for_equal_stores(site.cores)
    destroy(leader)
    assert resume(site.replicant, away, 3) == payloads
