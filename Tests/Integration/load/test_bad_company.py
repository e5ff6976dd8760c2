"""What hostile and unlucky clients cost the broker and everybody else.

The ordinary run takes a short form of each, `SOAK=1` the full size. `make bad-company` takes the full size, too, and writes the rows of the
table in docs/benchmarks.md. Times are reported, not asserted.
"""

import os
import random
import re
import resource
import socket
import sys
import threading
import time
from pathlib import Path

import pytest

from support.access import suback
from support.broker import ROOT, counters
from support.bystander import Bystander
from support.mqtt import CONNECT, PINGREQ, PINGRESP, Client, Closed, packet
from support.overload import Overload
from support.packets import PacketStream
from support.sizes import SOAK
from support.storm import Storm, missing_descriptors
from support.waiting import wait_for

sys.path.append(str(ROOT / "scripts"))
from fuzz import a_session, mutate, send_stream  # noqa: E402

MEASURING = "BAD_COMPANY" in os.environ
FULL = MEASURING or SOAK


def size(full: int, short: int) -> int:
    return full if FULL else short


@pytest.fixture
def row():
    """`row(what, target, measured)`: prints a row of the table, and appends it to the file that BAD_COMPANY names."""
    def write(*cells: str) -> None:
        line = f"| {' | '.join(cells)} |"
        print(line)
        if MEASURING:
            with open(os.environ["BAD_COMPANY"], "a") as table:
                table.write(line + "\n")
    return write


class Memory:
    """How far a broker's resident memory has been above what it is now."""

    def __init__(self, broker):
        self.broker, self.before, self.most = broker, broker.rss_kb(), 0.0

    def look(self) -> float:
        self.most = max(self.most, (self.broker.rss_kb() - self.before) / 1024)
        return self.most


def allocated_mb(broker) -> float:
    """With the pages that were never touched, which are not resident."""
    return int(re.search(r"VmData:\s+(\d+)", Path(f"/proc/{broker.pid}/status").read_text())[1]) / 1024


# ---------------------------------------------------------------- those that do not keep up


def test_subscribers_that_never_read_or_never_acknowledge_cost_others_nothing(sluice, client, topic, row):
    broker = sluice({"mqtt": {"max_total_mqueue_bytes": "100MB"}})
    deaf, mute = client(broker, "deaf", acknowledge=False), client(broker, "mute", acknowledge=False)
    deaf.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    healthy, publisher = client(broker), client(broker)
    for subscriber in (deaf, mute, healthy):
        subscriber.subscribe(topic, qos=1)
    memory, batch, length = Memory(broker), 500, 4096
    rounds = size(1 << 30, 80 << 20) // (batch * length)
    out, into = PacketStream(publisher), PacketStream(healthy)
    for number in range(rounds):
        numbers = list(range(number * batch, (number + 1) * batch))
        out.publish([topic] * batch, [b"%06d" % n + b"x" * (length - 6) for n in numbers])
        assert into.take(topic, batch, length) == numbers, f"round {number}"
        memory.look()
    assert memory.most < 150, f"{memory.most:.0f} MB"
    for name in ("deaf", "mute"):
        dropped = broker.ctl_json("clients", "show", name)["mqueue_dropped"]
        assert dropped > rounds * batch - 20_000, f"{dropped} messages of {name} counted as dropped"
    row(f"{rounds * batch * length / 2**30:.2f} GiB (QoS 1, 4 KiB each) past a subscriber that never reads and one that never acknowledges",
        "RSS +150 MB, others complete", f"+{memory.most:.0f} MB; all {rounds * batch:,} arrived at the third, in order")


# ---------------------------------------------------------------- those that come in thousands

STORM = size(10_000, 2_000)


def test_a_storm_of_connections_is_served_and_again_after_a_crash(sluice, client, topic, row):
    if reason := missing_descriptors(STORM):
        pytest.skip(reason)
    # The broker raises a low soft limit itself.
    broker = sluice(wrapper=["sh", "-c", 'ulimit -Sn 1024; exec "$@"', "sh"])
    storm, measured = Storm(broker.port, STORM), []
    try:
        for wave in ("the first", "after kill -9"):
            bystander = Bystander(client(broker), topic)
            figures = storm.connect()
            bystander.wait_for_round_trips(3)
            bystander.stop()
            assert figures["connected"] == STORM and figures["failed"] == 0, (wave, figures)
            assert counters(broker.ctl_json("listeners"))["0.current_conn"] == STORM + 1
            measured.append(f"{figures['seconds']:.1f} s, bystander p99 {bystander.percentile(99) * 1000:.0f} ms")
            if wave == "the first":
                broker.kill()
                broker.start()
    finally:
        storm.close()
    # All descriptors are given back.
    wait_for(lambda: len(os.listdir(f"/proc/{broker.pid}/fd")) < 200, 10, "closed descriptors")
    row(f"{STORM:,} clients connect at once, and once more after kill -9", "all in 10 s", "; again: ".join(measured))


HALF_OPEN = 5_000
# A CONNECT may have 65,536 bytes.
BEGUN = packet(CONNECT, 0, b"\0\4MQTT".ljust(65_000))[:10]


@pytest.fixture
def half_open():
    """`half_open(broker)` opens connections that never finish their CONNECT: four of five begin it. Returns how many bytes they have sent."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, max(soft, 8192)), hard))
    silent = []

    def open_all(broker) -> int:
        sent = 0
        for number in range(HALF_OPEN):
            silent.append(socket.create_connection(("127.0.0.1", broker.port), timeout=60))
            if number % 5:
                sent += silent[-1].send(BEGUN)
        return sent

    yield open_all
    for sock in silent:
        sock.close()


def connections(broker) -> int:
    return broker.ask("listeners")[0]["current_conn"]


def test_thousands_of_half_open_connections_hurt_nobody(sluice, client, half_open, topic, row):
    """CVE-2020-13849, CVE-2023-5632: they take no more than their places. What they announce would be 248 MB; what has come is kept."""
    broker = sluice({"mqtt": {"idle_timeout": "1h"}})
    # Before the bystander's bytes are counted with theirs.
    memory, allocated = Memory(broker), allocated_mb(broker)
    sent = half_open(broker)
    wait_for(lambda: connections(broker) == HALF_OPEN and broker.ask("broker metrics")["bytes.received"] == sent, 60, "all to be held and read")
    bystander = Bystander(client(broker), topic)
    began = time.monotonic()
    client(broker).ping()
    entry = time.monotonic() - began
    wait_for(lambda: len(bystander.delays) >= 20, 30, "20 round trips")
    bystander.stop()
    memory.look()
    allocated = allocated_mb(broker) - allocated
    assert connections(broker) == HALF_OPEN + 2
    assert memory.most < 48 and allocated < 100, (memory.most, allocated)
    row(f"{HALF_OPEN:,} connections that never finish their CONNECT", "a new client gets in",
        f"in {entry * 1000:.0f} ms; +{memory.most:.0f} MB; bystander p99 {bystander.percentile(99) * 1000:.0f} ms")


def test_thousands_of_half_open_connections_have_their_places_for_a_set_time(sluice, client, half_open, topic):
    broker = sluice({"mqtt": {"idle_timeout": "5s"}})
    bystander = Bystander(client(broker), topic)
    half_open(broker)
    client(broker).ping()  # Accepted after all of them.
    wait_for(lambda: connections(broker) == 2, 60, "the silent ones to be closed")
    bystander.stop()
    assert connections(broker) == 2


def test_a_client_identifier_that_everybody_fights_for_harms_nobody_else(sluice, client, topic, row):
    """CVE-2026-22040, CVE-2026-32134: takeovers by the thousand, while others publish to the one that is taken over."""
    broker = sluice({"node": {"shards": 2}})
    client(broker, "warm").close()
    bystander, memory, seed = Bystander(client(broker), topic), Memory(broker), random.randrange(1 << 30)
    count, entered = size(10_000, 1_200), []

    def fight(part: int) -> None:
        rng = random.Random(f"{seed}/{part}")
        for _ in range(count // 4):
            version = rng.choice([4, 5])
            expiry = {0x11: rng.choice([0, 60])} if version == 5 else None
            made = Client(broker.port, "contested", version=version, connect=False)
            try:
                made.send(made.connect_packet(rng.random() < 0.5, properties=expiry))
                made.finish_connect()
                entered.append(part)
                made.subscribe(topic + "/contested", qos=rng.randrange(3))
                made.publish(topic + "/contested", b"x" * 50, qos=rng.randrange(3))
            except (Closed, OSError):
                pass  # Taken over; what else it could be shows below.
            made.close()

    threads = [threading.Thread(target=fight, args=(part,)) for part in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    bystander.stop()
    memory.look()
    assert len(entered) == count, f"{count - len(entered)} of {count} got no CONNACK (seed {seed})"
    last = client(broker, "contested", version=5)
    last.subscribe(topic + "/last")
    client(broker).publish(topic + "/last", b"for the last")
    assert last.message().payload == b"for the last"
    wait_for(lambda: broker.ask("listeners")[0]["current_conn"] <= 3, 10, "the others to be gone")
    # A sanitizer's own memory grows with the allocations.
    assert "SANITIZER" in os.environ or memory.most < 64, (memory.most, seed)
    row(f"{count:,} clients take one client identifier from each other", "nobody else notices",
        f"all were let in; +{memory.most:.0f} MB; bystander p99 {bystander.percentile(99) * 1000:.0f} ms, nothing lost")


def test_clients_come_and_go_over_all_shards(sluice, client, topic):
    """Fifty identifiers for all: takeovers, sessions that are kept and moved, wills, half-done exchanges. `make sanitize` has it run for a
    minute against a binary that looks for races and wrong memory."""
    broker = sluice({"node": {"shards": 4}, "log": {"level": "error"}})
    bystander, seed, stopping = Bystander(client(broker), topic), random.randrange(1 << 30), threading.Event()
    served = [0] * 4

    def come_and_go(part: int) -> None:
        while not stopping.is_set():
            rng = random.Random(f"{seed}/{part}/{served[part]}")
            send_stream(broker.port, rng, b"".join(a_session(rng, rng.randrange(50))))
            served[part] += 1

    threads = [threading.Thread(target=come_and_go, args=(part,)) for part in range(4)]
    for thread in threads:
        thread.start()
    try:
        stopping.wait(float(os.environ.get("CHURN_SECONDS", size(10, 1))))
        wait_for(lambda: min(served) > 10, 60, lambda: f"ten connections of each thread: {served} (seed {seed})")
    finally:
        stopping.set()
    for thread in threads:
        thread.join()
    bystander.stop()
    print(f"{sum(served):,} connections came and went (seed {seed})")


# ---------------------------------------------------------------- those that send what they should not


def test_malformed_packets_cost_a_bystander_nothing(sluice, client, topic, row):
    broker = sluice({"log": {"level": "error"}})
    bystander, memory, seed = Bystander(client(broker), topic), Memory(broker), random.randrange(1 << 30)
    count = size(50_000, 2_000)
    for number in range(count):
        rng = random.Random(f"{seed}/{number}")
        packets = a_session(rng, number)
        # The CONNECT often stays whole, so that what follows it is looked at.
        keep = packets[:1] if rng.random() < 0.7 else []
        send_stream(broker.port, rng, b"".join(keep) + mutate(rng, b"".join(packets[len(keep):]), packets))
        if number % 500 == 0:
            memory.look()
    bystander.stop()
    memory.look()
    assert memory.most < 64, f"{memory.most:.0f} MB (seed {seed})"
    row(f"{count:,} connections with malformed packets", "RSS +64 MB, no bystander loses anything",
        f"+{memory.most:.0f} MB; {len(bystander.delays):,} messages of the bystander, none lost, p99 {bystander.percentile(99) * 1000:.0f} ms")


# Each sends `count` of what is dear, and returns when the broker has had it: with the reason codes of its answers, if it asks for any.


def retained_messages(sender, topic: str, count: int) -> None:
    for number in range(count):
        sender.send(sender.publish_packet(f"{topic}/{number:08d}", b"r" * 4000, retain=True))
    settle(sender)


def deep_retained_messages(sender, topic: str, count: int) -> None:
    for number in range(count):
        sender.send(sender.publish_packet(f"{topic}/{number}" + "/x" * 120, b"r", retain=True))
    settle(sender)


def subscribe_to_all(sender, count: int, name) -> set[int]:
    return {code for first in range(0, count, 100) for code in suback(sender, *map(name, range(first, first + 100)))}


def subscriptions(sender, topic: str, count: int) -> set[int]:
    return subscribe_to_all(sender, count, lambda number: f"{topic}/{'s' * 2000}/{number}/+")


def deep_subscriptions(sender, topic: str, count: int) -> set[int]:
    """Levels that no other filter shares: the index has a node for each."""
    return subscribe_to_all(sender, count, lambda number: f"{topic}/{number}" + "/a" * 120)


def settle(sender) -> None:
    """Returns when all that was sent has been handled; raises `Closed` when the broker has ended the connection, and leaves its DISCONNECT."""
    sender.send(packet(PINGREQ, 0, b""))
    sender.until(lambda: (PINGRESP, b"") in sender.others)


def user_properties(sender, topic: str, count: int) -> None:
    data = sender.publish_packet(topic, properties={0x26: [("k" * 20, "v" * 200)] * 100})
    for _ in range(count):
        sender.send(data)
    settle(sender)


def aliases(sender, topic: str, count: int) -> None:
    for number in range(count):
        sender.send(sender.publish_packet(f"{topic}/{'a' * 4000}/{number}", properties={0x23: number % 65_535 + 1}))
    settle(sender)


STAYS = "the client stays"
REFUSED = "the client stays, SUBACK 0x00 and 0x97"
CLOSED = "the client is closed with 0x97"


def outcome(flood, sender, topic: str, count: int) -> str:
    try:
        codes = flood(sender, topic, count)
    except (Closed, ConnectionError):
        reason = sender.wait_closed()
        return f"the client is closed with {reason[0]:#04x}" if reason else "the client is closed without a word"
    return f"{STAYS}, SUBACK " + " and ".join(f"{code:#04x}" for code in sorted(codes)) if codes else STAYS


# `bound`: the setting that the log names.
@pytest.mark.parametrize("flood, full, short, expected, bound, title", [
    (retained_messages, 250_000, 20_000, STAYS, "retainer.max_retained_bytes",
     "retained messages of 4 KB, each on a topic of its own; `max_retained_bytes: 32MB`"),
    (deep_retained_messages, 100_000, 10_000, STAYS, "retainer.max_retained_bytes",
     "retained messages on topics of 122 levels; `max_retained_bytes: 32MB`"),
    (subscriptions, 100_000, 20_000, REFUSED, "mqtt.max_subscriptions", "subscriptions of one client, 2 KB each"),
    (deep_subscriptions, 60_000, 20_000, REFUSED, "mqtt.max_subscriptions", "subscriptions of one client with 122 levels"),
    (user_properties, 100_000, 5_000, STAYS, None, "messages with 100 user properties of 220 bytes"),
    (aliases, 65_535, 5_000, CLOSED, None, "topic aliases for topics of 4 KB"),
], ids=lambda value: value.__name__ if callable(value) else "")
def test_a_flood_of_what_is_dear_ends_at_a_bound(sluice, client, topic, row, flood, full, short, expected, bound, title):
    broker = sluice({"retainer": {"max_retained_bytes": "32MB"}})
    bystander, memory = Bystander(client(broker), topic + "/bystander"), Memory(broker)
    sender, count = client(broker, version=5, timeout=60), size(full, short)
    end = outcome(flood, sender, topic, count)
    memory.look()
    bystander.stop()
    client(broker).ping()
    assert end == expected
    if bound:
        broker.wait_for_output(bound, deadline=20)
    assert memory.most < 100, memory.most
    row(f"{count:,} {title}", "RSS +100 MB", f"+{memory.most:.0f} MB, {end}; bystander p99 {bystander.percentile(99) * 1000:.0f} ms")


# ---------------------------------------------------------------- more than there is


def test_at_twice_the_load_that_it_can_take_the_broker_lives_and_serves_everybody(sluice, client, topic, row):
    """To measure, the load is twice what the same clients got through before; otherwise it is all that the sockets take."""
    broker = sluice({"mqtt": {"max_total_mqueue_bytes": "100MB"}})
    bystander, memory, seconds = Bystander(client(broker), topic), Memory(broker), size(60, 1)
    bystander.wait_for_round_trips(size(50, 5))
    calm = bystander.percentile(50)
    overload = Overload(broker.port, 20)
    sustainable = overload.limit(10) if MEASURING else 1e11
    overload.begin(2 * sustainable)
    began, first, entries = time.monotonic(), len(bystander.delays), []
    while time.monotonic() - began < seconds or len(entries) < 5:
        asked = time.monotonic()
        client(broker, version=5).close()
        entries.append(time.monotonic() - asked)
        memory.look()
        bystander.wait_for_round_trips(size(10, 1))
    under_load = bystander.percentile(99, since=first)
    figures = overload.stop()
    ended = time.monotonic()
    bystander.wait_for_round_trips(20)
    if MEASURING:
        wait_for(lambda: sorted(bystander.delays[-20:])[10] < max(3 * calm, 0.01) or bystander.problem, 120, "normal round trips")
    normal = time.monotonic() - ended
    bystander.stop()
    assert figures["closed"] == 0 and figures["delivered"] > 0, figures
    # What is too much stays with those who send it: their sockets are not read.
    assert memory.most < 150, (memory.most, figures)
    if not MEASURING:
        return
    rate = figures["delivered"] / figures["seconds"]
    row(f"20 publishers with twice the {sustainable:,.0f} QoS 0 messages/s that go through, for {seconds} s",
        "nobody dies; bystander p99 < 500 ms; normal in 5 s",
        f"{rate:,.0f} messages/s delivered, nobody closed; +{memory.most:.0f} MB; bystander p99 {under_load * 1000:.0f} ms; new clients in"
        f" {max(entries) * 1000:.0f} ms at most; normal after {normal:.1f} s")
