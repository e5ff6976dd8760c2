"""What is kept: sessions, queues and retained messages over `kill -9`. Needs no root."""

import contextlib
import os
import random
import re
import shutil
import struct
import subprocess
import tarfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from pathlib import Path
from support.access import acl
from support.disk import ENDLESS, stalled_disk
from support.killing import Publisher, Subscriber, receive_all
from support.mqtt import PUBACK, PUBCOMP, PUBREC, PUBREL, Client, Will, packet, publish_at_once, unique
from support.packets import PacketStream
from support.rule_texts import webhook_rule
from support.sizes import size
from support.waiting import wait_for

ROUNDS = size(3, 10, "DURABILITY_ROUNDS")
STORED = {"durability": "process"}
KEPT = {0x11: 3600}
LAST = 999_999_999_999


def kill_rounds(broker, publisher, rounds):
    """Kills and restarts the broker in the middle of the traffic; returns the longest time from a restart's begin to the next
    acknowledgement."""
    slowest = 0.0
    for _ in range(rounds):
        enough = len(publisher.acknowledged) + random.randrange(100, 700)
        wait_for(lambda: len(publisher.acknowledged) >= enough or publisher.error, 20,
                 lambda: f"{enough} acknowledgements: {len(publisher.acknowledged)}\n{broker.output}")
        broker.kill()
        began = time.monotonic()
        broker.start()
        wait_for(lambda: publisher.acknowledged_at > began, 10, lambda: f"an acknowledgement\n{broker.output}")
        slowest = max(slowest, publisher.acknowledged_at - began)
        assert "damaged" not in broker.output, broker.output
    return slowest


def first_occurrences(numbers):
    return list(dict.fromkeys(numbers))


@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.parametrize("shards, hops", [(2, False), (4, True)], ids=["stay", "hop"])
def test_kills_lose_nothing(sluice, topic, qos, shards, hops):
    """`hop`: publisher and subscriber take their own sessions over again and again, mostly from shard to shard."""
    broker = sluice({**ENDLESS, "node": {"shards": shards}})
    online = Subscriber(broker, unique("on"), topic, qos, hops)
    offline = Subscriber(broker, unique("off"), topic, qos)
    online.subscribe_once()
    offline.subscribe_once()
    publisher = Publisher(broker, unique("pub"), topic, qos, rate=1600 if qos == 1 else 800, hops=hops)
    publisher.connect().close()
    online.start()
    publisher.start()
    slowest = kill_rounds(broker, publisher, ROUNDS)
    publisher.finish()
    # What comes twice stands in front of this one.
    with Client(broker.port, unique("last")) as last:
        last.publish(topic, b"%012d" % LAST, qos=qos)
    offline.start()
    expected = {*publisher.acknowledged, LAST}
    doubled = receive_all([online, offline], expected, broker)
    print(f"QoS {qos}, hops {hops}: {len(expected) - 1} acknowledged in {ROUNDS} kills, slowest first acknowledgement {slowest:.3f} s,"
          f" doubled {doubled}")
    assert publisher.absent == online.absent == offline.absent == 0
    for subscriber in (online, offline):
        if qos == 2:
            assert len(subscriber.received) == len(set(subscriber.received))
        numbers = first_occurrences(subscriber.received)
        assert numbers == sorted(numbers)


def test_a_message_that_nobody_keeps_is_not_delivered_again_after_a_restart(sluice, client, topic):
    """Only the publisher's session lives on, with the exchange that was open in it. [MQTT-4.3.3-10]"""
    broker = sluice(STORED)
    publisher, subscriber = client(broker, "publisher", clean=False), client(broker)
    subscriber.subscribe(topic, qos=2)
    publisher.send(publisher.publish_packet(topic, b"once", 2, False, 7))
    publisher.reply(PUBREC, 7)
    assert subscriber.message().payload == b"once"
    broker.kill()
    broker.start()
    publisher, subscriber = client(broker, "publisher", clean=False), client(broker)
    assert publisher.session_present
    subscriber.subscribe(topic, qos=2)
    publisher.send(publisher.publish_packet(topic, b"once", 2, False, 7, duplicate=True))
    publisher.reply(PUBREC, 7)
    subscriber.nothing_came(topic)


def test_subscriptions_survive_with_their_options(sluice, client, topic):
    broker = sluice(STORED)
    name = unique()
    first = client(broker, name, version=5, properties=KEPT)
    first.subscribe(topic + "/a", qos=1, options=0x08, properties={0x0B: 77})
    first.subscribe(topic + "/b", qos=2)
    first.subscribe(topic + "/gone", qos=1)
    first.unsubscribe(topic + "/gone")
    broker.kill()
    broker.start()
    publisher = client(broker, version=5)
    assert publisher.publish(topic + "/gone", "no", qos=1) == 0x10
    publisher.publish(topic + "/a", "1", qos=1, retain=True)
    publisher.publish(topic + "/b", "2", qos=2)
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    assert again.session_present
    one, two = again.receive(2)
    assert (one.payload, one.qos, one.retain, one.properties[0x0B]) == (b"1", 1, True, [77])
    assert (two.payload, two.qos) == (b"2", 2)


def test_a_rewritten_subscription_survives_where_only_what_was_asked_for_is_allowed(sluice, client):
    broker = sluice({**STORED, **acl("", {"permission": "allow", "topics": ["old/#"]}),
                     "rewrite": [{"source_topic": "old/#", "re": "^old/(.+)$", "dest_topic": "new/$1"}]})
    client(broker, "c", clean=False).subscribe("old/a", qos=1)
    broker.kill()
    broker.start()
    again = client(broker, "c", clean=False)
    again.publish("old/a", b"x", qos=1)
    assert again.message().topic == "new/a"


def test_a_session_that_ended_does_not_come_back(sluice, client, topic):
    broker = sluice(STORED)
    ended, expired, kept = unique(), unique(), unique()
    client(broker, ended, version=5, properties=KEPT).subscribe(topic, qos=1)
    client(broker, ended, version=5, clean=True, properties={0x11: 0}).disconnect()
    client(broker, expired, version=5, properties={0x11: 1}).subscribe(topic, qos=1)
    client(broker, kept, version=5, properties=KEPT).subscribe(topic, qos=1)
    broker.kill()
    broker.start()
    wait_for(lambda: expired not in {c["clientid"] for c in broker.ask("clients list")}, 10, "the end of the session")
    present = {}
    for name in (ended, expired, kept):
        present[name] = client(broker, name, version=5, clean=False, properties=KEPT).session_present
    assert present == {ended: False, expired: False, kept: True}


def test_a_log_file_that_is_gone_or_empty_is_missed(sluice, client, topic):
    """Also when it was the only one; and it is said once. Who restores, cleans up or moves files hears at the next start what that has cost."""
    broker, name = sluice(STORED), unique()
    for damage in (lambda log: log.unlink(), lambda log: os.truncate(log, 0)):
        client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=1)
        assert client(broker, version=5).publish(topic, "lost", qos=1) == 0
        broker.kill()
        log = max((broker.data / "sessions/store").glob("*.log"))
        damage(log)
        broker.start()
        assert not client(broker, name, version=5, clean=False, properties=KEPT).session_present
        broker.wait_for_output(rf"error.*{re.escape(str(log))}.*The store is damaged")
        broker.kill()
        broker.start()
        assert "damaged" not in broker.output


def test_a_damaged_store_is_an_alarm_until_somebody_has_seen_it(sluice, client, topic):
    """And the messages that are known to be lost are counted."""
    broker, name = sluice(STORED), unique()
    client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=1)
    publisher = client(broker, version=5)
    publisher.publish_all(topic, [b"x" * 1000] * 100, 1)
    broker.terminate()
    log = max((broker.data / "sessions/store").glob("*.log"))
    log.unlink()
    broker.start()
    [alarm] = broker.ctl_json("alarms", "activated")
    assert alarm["name"] == "storage_damaged" and str(log) in alarm["message"]
    assert any(place.startswith(str(log)) for place in alarm["details"]["places"])
    assert alarm["details"]["messages"] == broker.ctl_json("broker", "metrics")["messages.storage.lost"] == 100
    assert "storage_damaged" in broker.ctl("status", "--ready").stdout
    broker.ctl("alarms", "deactivate", "storage_damaged")
    assert broker.ctl_json("alarms", "activated") == []
    assert broker.ctl("alarms", "deactivate", "storage_damaged", check=False).returncode != 0


def test_retained_messages_survive_and_deleted_ones_do_not(sluice, client, topic):
    broker = sluice(STORED)
    publisher = client(broker, version=5)
    for number in range(50):
        publisher.publish(f"{topic}/{number}", f"v{number}", qos=1, retain=True)
    publisher.publish(f"{topic}/0", "new", qos=1, retain=True)
    publisher.publish(f"{topic}/1", "", qos=1, retain=True)
    publisher.publish(f"{topic}/short", "gone", qos=1, retain=True, properties={0x02: 1})
    short_ends = time.time() + 1
    broker.kill()
    wait_for(lambda: time.time() > short_ends, 3, "the end of the message that expires")
    broker.start()
    subscriber = client(broker)
    subscriber.subscribe(topic + "/#", qos=1)
    got = {m.topic: m.payload for m in subscriber.receive(49)}
    subscriber.nothing_came(unique("t"))
    assert got == {f"{topic}/{n}": b"new" if n == 0 else b"v%d" % n for n in range(50) if n != 1}


def test_delayed_messages_survive_and_deleted_ones_do_not(sluice, client, topic):
    broker = sluice({**STORED, "node": {"shards": 4}})
    name = unique()
    client(broker, name, version=5, properties=KEPT).subscribe(topic + "/#", qos=2)
    due = time.time() + 6
    for number in range(12):  # over all shards
        publisher = client(broker, version=5)
        assert publisher.publish(f"$delayed/6/{topic}/soon", f"{number}", qos=1 + number % 2) == 0
    publisher.publish(f"$delayed/3600/{topic}/late", "late", qos=1)
    publisher.publish(f"$delayed/6/{topic}/deleted", "deleted", qos=1)
    broker.ctl("delayed", "delete", f"{topic}/deleted")
    broker.kill()
    broker.start()
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    got = again.receive(12, deadline=10)
    assert time.time() >= due - 0.01
    assert sorted(int(m.payload) for m in got) == list(range(12)) and {m.topic for m in got} == {topic + "/soon"}
    again.nothing_came(unique("t"))
    # What has been published is not published again, once that is on the disk: before what is stored later.
    for mark in ("first", "second"):
        publisher = client(broker, version=5)
        publisher.publish(f"{topic}/{mark}", mark, qos=2)
        assert again.message().topic == f"{topic}/{mark}"
        again.ping()  # It has been acknowledged.
    broker.kill()
    broker.start()
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    again.nothing_came(unique("t"))
    assert [d["topic"] for d in broker.ctl_json("delayed", "list")] == [topic + "/late"]


def test_who_had_a_message_before_a_crash_gets_it_when_it_is_asked_for_again(sluice, client, topic):
    """A retained QoS 2 message is delivered to each new subscription, and the next delayed one like an earlier one is another message,
    whatever became of the exchange by which it came. [MQTT-3.8.4-4] [MQTT-4.3.3-10]"""
    broker = sluice({**STORED, "node": {"shards": 2}})
    name = unique()
    subscriber = client(broker, name, version=5, properties=KEPT)
    publisher = client(broker, version=5, properties=KEPT)
    publisher.publish(topic + "/state", b"on", qos=2, retain=True)
    subscriber.subscribe(topic + "/state", qos=2)
    assert subscriber.message().payload == b"on"
    subscriber.subscribe(topic + "/delayed", qos=2)
    for delay in (0, 4):
        # Many clients use an identifier again as soon as it is free.
        publisher.next_identifier = 100
        assert publisher.publish(f"$delayed/{delay}/{topic}/delayed", b"off", qos=2) == 0
    assert subscriber.message().payload == b"off"
    subscriber.ping()
    broker.kill()
    broker.start()
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    again.subscribe(topic + "/state", qos=2)
    assert again.message().payload == b"on"
    assert again.message().payload == b"off"


def test_a_message_like_the_one_before_it_is_another_one_after_a_crash(sluice, client, topic):
    """The same topic, payload and identifier, and shards that have much else to do when the node dies: what they know of the first one must
    neither hide nor double the second one when it is sent again. [MQTT-4.3.3-10]"""
    broker = sluice({**STORED, "node": {"shards": 4}})
    names = {unique(): filter for filter in (topic, topic, f"$share/a/{topic}", f"$share/b/{topic}")}
    for name, filter in [*names.items(), *((unique(), f"{topic}/noise") for _ in range(6))]:
        subscriber = client(broker, name, version=5, properties=KEPT)
        subscriber.subscribe(filter, qos=2)
        subscriber.disconnect()
    publishing, rounds = unique(), size(5, 20)
    for _ in range(rounds):
        publisher = client(broker, publishing, version=5, clean=False, properties=KEPT)
        noise = b"".join(publisher.publish_packet(f"{topic}/noise", b"x" * 20, 1, identifier=n) for n in range(1, 1500))
        for other in [client(broker) for _ in range(3)]:
            other.sock.setblocking(False)
            other.sock.send(noise)
        for _ in range(2):
            publisher.next_identifier = 0
            publisher.publish(topic, b"on", qos=2)
        publisher.send(publisher.publish_packet(topic, b"on", 2, identifier=1))
        broker.kill()
        broker.start()
        again = client(broker, publishing, version=5, clean=False, properties=KEPT)
        again.send(again.publish_packet(topic, b"on", 2, identifier=1, duplicate=True))
        again.reply(PUBREC, 1)
        again.send(packet(PUBREL, 2, struct.pack(">H", 1)))
        again.reply(PUBCOMP, 1)
    counts = {}
    for name, filter in names.items():
        subscriber = client(broker, name, version=5, clean=False, properties=KEPT)
        marker = unique("end")
        again.publish(topic, marker, qos=2)
        subscriber.until(lambda: any(m.payload == marker.encode() for m in subscriber.messages))
        counts[name] = sum(m.payload == b"on" for m in subscriber.messages)
    assert counts == dict.fromkeys(names, 3 * rounds), names


def test_a_session_that_was_moving_when_version_0_1_was_killed_loses_no_message(sluice, client):
    """What a `kill -9` has left: the client `on2` was taking its session to another shard, and the messages 486 to 533 of `pub` had reached it where it
    was. `pub` knows of no PUBREC and sends them again. They may come twice, because the import leaves out the deduplication journal."""
    broker = sluice({**ENDLESS, "node": {"shards": 4}}, run=False)
    store = broker.data / "store"
    store.mkdir(parents=True, mode=0o700)
    with tarfile.open(Path(__file__).parent / "stores/moving-session.tar.xz") as archive:
        archive.extractall(store)
    broker.start()
    publisher = client(broker, "pub", clean=False)
    assert publisher.session_present
    numbers = range(486, 534)
    for number in numbers:
        publisher.send(publisher.publish_packet("t", b"%012d" % number + b"x" * 888, 2, False, number + 1, duplicate=True))
        publisher.reply(PUBREC, number + 1)
        publisher.send(packet(PUBREL, 2, struct.pack(">H", number + 1)))
        publisher.reply(PUBCOMP, number + 1)
    publisher.publish("t", b"%012d" % LAST, qos=2)
    for name in ("on0", "on1", "on2", "on3", "on4"):
        subscriber = client(broker, name, clean=False)
        subscriber.until(lambda: subscriber.messages and int(subscriber.messages[-1].payload[:12]) == LAST, 20, "the last message")
        received = [int(m.payload[:12]) for m in subscriber.messages]
        assert first_occurrences(number for number in received if number in numbers) == list(numbers), name


def test_a_will_that_waits_survives(sluice, client, topic):
    broker = sluice(STORED)
    watcher = unique()
    client(broker, watcher, version=5, properties=KEPT).subscribe(topic + "/#", qos=1)
    client(broker, unique(), version=5, properties=KEPT,
           will=Will(topic + "/delayed", b"late", qos=1, properties={0x18: 2})).close()
    # This one is connected when the broker dies: the restart is the end of its connection.
    client(broker, unique(), version=5, properties=KEPT, will=Will(topic + "/online", b"gone", qos=1))
    wait_for(lambda: sum(not c["connected"] for c in broker.ask("clients list")) >= 1, 5, "the absence of the first")
    broker.kill()
    broker.start()
    again = client(broker, watcher, version=5, clean=False, properties=KEPT)
    got = {m.topic for m in again.receive(2)}
    assert got == {topic + "/delayed", topic + "/online"}
    again.nothing_came(unique("t"))


def test_a_restart_keeps_the_order_of_a_long_queue(sluice, client, topic):
    broker = sluice(ENDLESS)
    name = unique()
    client(broker, name, clean=False).subscribe(topic, qos=1)
    client(broker, name, clean=False).disconnect()
    client(broker).publish_all(topic, [f"{n}" for n in range(3000)], qos=1, window=200)
    broker.terminate()
    broker.start()
    client(broker).publish_all(topic, [f"{n}" for n in range(3000, 4000)], qos=1, window=200)
    again = client(broker, name, clean=False)
    assert [int(m.payload) for m in again.receive(4000)] == list(range(4000))


OFFLINE_SESSIONS = size(200, 400, "OFFLINE_SESSIONS")


@pytest.mark.parametrize("at_once", [1, 8])
def test_queues_of_absent_clients_do_not_fill_the_memory(sluice, topic, at_once):
    """Each session gets messages of its own: 500 of 256 bytes. `OFFLINE_SESSIONS=10000` for the figure that is promised."""
    each, size = 500, 256
    broker = sluice({**ENDLESS, "mqtt": {"max_mqueue_len": "infinity", "max_inflight": each}})
    names = [f"{topic}-{index:05d}" for index in range(OFFLINE_SESSIONS)]
    for name in names:
        with Client(broker.port, name, clean=False) as made:
            made.subscribe(name, qos=1)
            made.disconnect()
    before = broker.rss_kb()
    with Client(broker.port, unique()) as publisher:
        packets = PacketStream(publisher)
        for number in range(each):
            body = b"%06d" % number + b"x" * (size - 6)
            for first in range(0, OFFLINE_SESSIONS, 1000):
                some = names[first:first + 1000]
                packets.publish(some, [body] * len(some))
    queued = broker.rss_kb()

    def come_back(name):
        with Client(broker.port, name, clean=False, connect=False) as taker:
            taker.send(taker.connect_packet(clean=False))
            packets = PacketStream(taker)
            assert packets.read(4) == b"\x20\x02\x01\x00"
            assert packets.take(name, each, size) == list(range(each)), name
            taker.disconnect()

    began = time.monotonic()
    with ThreadPoolExecutor(at_once) as clients:
        list(clients.map(come_back, names))
    rate = OFFLINE_SESSIONS * each / (time.monotonic() - began)
    after = broker.rss_kb()
    print(f"{OFFLINE_SESSIONS} sessions with {each} messages: RSS {before / 1024:.0f} MB before, {queued / 1024:.0f} MB queued,"
          f" {after / 1024:.0f} MB replayed; {rate:,.0f} messages/s to {at_once} at a time, connecting included")
    # In memory they would take 256 bytes each and more; the two indexes take 24, a session some thousand.
    allowed = before + OFFLINE_SESSIONS * (each * 32) / 1024 + 24 * 1024
    assert max(queued, after) <= allowed, f"{queued} and {after} KB, {allowed:.0f} are allowed"
    assert max(queued, after) <= 300 * 1024


def test_a_queue_keeps_its_bound_on_disk(sluice, client, topic):
    broker = sluice({**STORED, "mqtt": {"max_mqueue_len": 100}})
    name = unique()
    client(broker, name, clean=False).subscribe(topic, qos=1)
    client(broker, name, clean=False).disconnect()
    client(broker).publish_all(topic, [f"{n}" for n in range(1000)], qos=1, window=200)
    broker.kill()
    broker.start()
    again = client(broker, name, clean=False)
    assert [int(m.payload) for m in again.receive(100)] == list(range(900, 1000))
    again.nothing_came(unique("t"))


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_files_of_another_owner_are_read_if_they_may_be(sluice, client, topic):
    """A volume that is shared by its group, as in Kubernetes. Only the owner may open them without times of access."""
    broker, name = sluice(STORED), unique()
    client(broker, name, clean=False).subscribe(topic, qos=1)
    client(broker, name, clean=False).disconnect()
    client(broker).publish(topic, b"kept", qos=1)
    broker.terminate()
    for path in broker.data.glob("**/store/*"):
        path.chmod(0o660)
        os.chown(path, 12345, os.getegid())
    broker.start()
    assert client(broker, name, clean=False).message().payload == b"kept"


def test_without_durability_nothing_is_written(sluice, client, topic):
    broker = sluice({"durability": "none"})
    name = unique()
    client(broker, name, clean=False).subscribe(topic, qos=1)
    assert not list(broker.data.glob("**/store"))
    broker.kill()
    broker.start()
    assert not client(broker, name, clean=False).session_present


def test_a_store_that_is_not_used_any_more_is_named(sluice):
    """Its sessions and messages would come back, deleted ones too."""
    broker = sluice(STORED)
    broker.terminate()
    broker.config.write_text(broker.config.read_text().replace('durability: "process"', 'durability: "none"'))
    broker.start()
    broker.wait_for_output(f"warning.*{re.escape(str(broker.data / 'store'))}")


@pytest.mark.parametrize("mode", ["process", "fsync"])
def test_messages_reach_a_session_on_every_shard(sluice, client, topic, mode):
    """With several shards a session and its publishers are mostly on different ones; takeovers move it about."""
    broker = sluice({**ENDLESS, "durability": mode, "node": {"shards": 4}})
    name = unique()
    client(broker, name, clean=False).subscribe(topic, qos=2)
    received = []
    for turn in range(12):
        publisher = client(broker, version=5)
        for number in range(10):
            assert publisher.publish(topic, f"{turn * 10 + number}", qos=1 + number % 2) == 0
        taker = client(broker, name, clean=False)
        assert taker.session_present
        received += [int(m.payload) for m in taker.receive(10)]
        # A takeover that overtook the acknowledgements would rightly get these messages again.
        taker.ping()
    assert received == list(range(120))


def test_what_was_sent_comes_again_after_a_restart_though_it_has_expired(sluice, client, topic):
    """[MQTT-4.3.3-7] [MQTT-4.4.0-1] And by No Local the client's own will does not. [MQTT-3.8.3-3]"""
    broker, name = sluice(STORED), unique()
    before = client(broker, name, version=5, properties=KEPT, acknowledge=False, will=Will(f"{topic}/will", b"gone", 1, False, {0x18: 1}))
    before.subscribe(topic, qos=2)
    before.subscribe(f"{topic}/will", qos=1, options=4)
    publisher = client(broker, version=5)
    for qos in (2, 1):
        publisher.publish(topic, str(qos), qos=qos, properties={0x02: 1})
    sent = before.receive(2)
    before.close()
    wait_for(lambda: not broker.ask("clients show", name)["connected"], 5, "the lost connection to be noticed")
    broker.kill()
    # Both have expired, and the will is due.
    until = time.time() + 2
    wait_for(lambda: time.time() > until, 5, "the messages to expire")
    broker.start()
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    assert [(m.payload, m.duplicate, m.identifier) for m in again.receive(2)] == [(m.payload, True, m.identifier) for m in sent]
    again.nothing_came(topic)


def test_retained_messages_that_a_client_waits_for_survive_an_orderly_stop(sluice, client, topic):
    broker, name = sluice(STORED), unique()
    for number in range(4):
        client(broker).publish(f"{topic}/{number}", str(number), qos=1, retain=True)
    slow = client(broker, name, version=5, properties={**KEPT, 0x21: 1}, acknowledge=False)
    slow.subscribe(f"{topic}/+", qos=1)
    slow.message()
    broker.terminate()
    broker.start()
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    assert sorted(m.payload for m in again.receive(4)) == [b"0", b"1", b"2", b"3"]


def test_fsync_acknowledges_after_the_sync(sluice, client, topic, tmp_path):
    trace = tmp_path / "trace"
    if not shutil.which("strace") or subprocess.run(["strace", "-o", "/dev/null", "true"]).returncode != 0:
        pytest.skip("strace is not there or not permitted")
    broker = sluice(wrapper=[
        "strace", "-f", "-o", str(trace), "-e", "trace=pwritev,fdatasync,sendto"])
    name = unique()
    client(broker, name, clean=False).subscribe(topic, qos=2)
    client(broker, name, clean=False).disconnect()
    publisher = client(broker)
    for number in range(20):
        publisher.publish(topic, f"{number}", qos=1 + number % 2)
    child = int(open(f"/proc/{broker.pid}/task/{broker.pid}/children").read().split()[0])
    os.kill(child, 15)
    broker.exit_code()
    written, synced, answered, acknowledgements = 0, 0, 0, 0
    for index, line in enumerate(trace.read_text(errors="replace").splitlines()):
        if re.search(r"pwritev.*= \d+$", line):
            written = index
        elif re.search(r"fdatasync.*= 0$", line):
            synced = index
        elif re.search(r'sendto\(\d+, "[@P]\\2', line):
            acknowledgements += 1
            assert synced > written > answered, f"{line}: an acknowledgement before its message was written and synced"
            answered = index
    assert acknowledgements == 20


@pytest.fixture
def syncing(sluice, client, topic):
    """Starts a broker that syncs what is published to `topic` for the absent client `away`."""
    def start(**more):
        broker = sluice({"durability": "fsync", "mqtt": {"max_mqueue_bytes": "1GB"}, "node": {"shards": 1}}, **more)
        away = client(broker, "away", clean=False)
        away.subscribe(topic, qos=1)
        away.disconnect()
        return broker
    return start


@contextlib.contextmanager
def behind_its_disk(broker, publisher, topic):
    """More waits for the disk than may, so that the publisher is not read from. Afterwards all of its messages must be acknowledged."""
    def received():
        return broker.ask("broker metrics")["messages.qos1.received"]

    count, payload = 48, b"x" * (1 << 19)
    packets = b"".join(publisher.publish_packet(topic, payload, qos=1, identifier=number + 1) for number in range(count))
    sending = threading.Thread(target=publisher.send, args=(packets,), daemon=True)
    with stalled_disk(broker):
        sending.start()
        wait_for(lambda: received() >= 32, 30, "16 MB that wait")
        yield
        assert received() < count, "nobody has had to wait"
    for number in range(count):
        publisher.reply(PUBACK, number + 1)


def test_who_has_waited_for_the_disk_does_not_wait_for_a_full_sink_of_other_topics(syncing, client, topic, faulty_receiver):
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h", receiver.url).replace("max_bytes: 64MB", "max_bytes: 64KB, on_full: block")
    broker = syncing(rules={"hook.yaml": rule})
    feeder, publisher = client(broker), client(broker, timeout=30)

    def feed_until_held():
        feeder.send(feeder.publish_packet("h", b'{"n":1}') * 100)
        return "holding publishers" in broker.ctl("actions", "list").stdout
    wait_for(feed_until_held, 30, "a full sink")
    with behind_its_disk(broker, publisher, topic):
        pass
    assert "holding publishers" in broker.ctl("actions", "list").stdout


def test_a_disk_that_stands_still_does_not_stop_qos_0_to_a_shared_group(syncing, client, topic):
    broker = syncing()
    member, other, publisher = client(broker), client(broker), client(broker, timeout=30)
    member.subscribe("$share/g/live")
    with behind_its_disk(broker, publisher, topic):
        other.publish("live", b"goes on")
        assert member.message().payload == b"goes on"


def test_a_burst_that_is_faster_than_the_disk_waits_and_is_not_refused(syncing, client, topic):
    """150 MB in one moment, of clients that could only be closed."""
    broker = syncing()
    publishers = [client(broker, timeout=60) for _ in range(300)]
    publish_at_once(publishers, topic, b"x" * 500_000)
    client(broker, "away", clean=False, timeout=60).receive(len(publishers))
