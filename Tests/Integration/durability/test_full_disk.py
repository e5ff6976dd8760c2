"""What a broker does when its disk is full: refuse before it is, lose nothing that was acknowledged, go on when there is room."""

import json
import shutil
import struct
import subprocess
import time
from pathlib import Path

import pytest

from support.disk import ENDLESS, fill, lasting_disk
from support.mqtt import DISCONNECT, PUBCOMP, PUBREC, PUBREL, Client, packet, unique
from support.sizes import size
from support.waiting import holds_for, wait_for

KEPT = {0x11: 3600}


def test_a_full_disk_refuses_and_goes_on_when_there_is_room(client, topic, small_disk):
    """A 3.1.1 client cannot be told: its connection ends. [MQTT3-4.8.0-2]"""
    broker = small_disk.broker
    name = unique()
    client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=1)
    client(broker, name, version=5, clean=False, properties=KEPT).disconnect()
    small_disk.fill()
    publisher = client(broker, version=5)
    taken, refused = [], 0
    for number in range(20_000):
        reason = publisher.publish(topic, b"%06d" % number + b"x" * 1000, qos=1)
        assert reason in (0, 0x97)
        if reason == 0:
            taken.append(number)
        else:
            refused += 1
            if refused > 20:
                break
    assert refused > 20, "the full disk was not noticed"
    assert publisher.publish(unique("t"), "unstored", qos=1) == 0x10
    for stored in (topic, f"$delayed/60/{topic}"):
        old = client(broker)
        old.send(old.publish_packet(stored, b"old client", 1, False, 1))
        old.wait_closed()
    small_disk.make_room()
    wait_for(lambda: publisher.publish(topic, b"%06d" % 999_999, qos=1) == 0, 5, "messages to be taken again")
    taken.append(999_999)
    # Messages are taken a moment before the line is written.
    broker.wait_for_output("Disk space is available again")
    for line in ("The disk is full", "Disk space is available again"):
        assert broker.output.count(line) == 1
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    assert [int(m.payload[:6]) for m in again.receive(len(taken), deadline=20)] == taken


def test_a_full_disk_is_an_alarm_while_it_lasts(client, topic, small_disk):
    """The node stays ready: clients that come for their messages make room."""
    broker, name = small_disk.broker, unique()
    watcher = client(broker, version=5)
    watcher.subscribe("$SYS/brokers/+/alarms/+")
    client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=1)
    client(broker, name, version=5, clean=False, properties=KEPT).disconnect()
    small_disk.fill()
    publisher = client(broker, version=5)
    wait_for(lambda: publisher.publish(topic, b"x" * 1000, qos=1) == 0x97, 20, "a refusal")
    begun = watcher.message()
    assert begun.topic.endswith("/alarms/activate") and json.loads(begun.payload)["name"] == "disk_full"
    small_disk.make_room()
    assert watcher.message().topic.endswith("/alarms/deactivate")


def test_a_disk_that_takes_nothing_is_full_whatever_space_is_free(sluice, client, topic, small_disk, tmp_path):
    """Where there can be no more files, or a quota is used up, the system tells of free space nevertheless. `small_disk` for its skip."""
    folder = tmp_path / "few"
    folder.mkdir()
    broker = sluice({**ENDLESS, "node": {"data_dir": str(folder / "data")}}, wrapper=[
        "unshare", "-rm", "sh", "-c", f'mount -t tmpfs -o size=64m,nr_inodes=100 none {folder}; exec "$@"', "sh"])
    name = unique()
    client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=1)
    client(broker, name, version=5, clean=False, properties=KEPT).disconnect()
    others = Path(f"/proc/{broker.pid}/root{folder}/others")
    others.mkdir()
    with pytest.raises(OSError):
        for number in range(100):
            (others / str(number)).touch()
    publisher, writer = client(broker, version=5), client(broker, version=5)
    # More than one file of the log takes.
    writer.send(b"".join(writer.publish_packet(topic, b"x" * 1000, 1, identifier=n) for n in range(1, 4000)))
    broker.wait_for_output("The disk is full")
    publisher.ping()
    holds_for(lambda: publisher.publish(topic, "refused", qos=1) == 0x97, 1, "the refusal")
    assert "Disk space is available again" not in broker.output
    shutil.rmtree(others)
    wait_for(lambda: publisher.publish(topic, "last", qos=1) == 0, 5, "messages to be taken again")
    broker.wait_for_output("Disk space is available again")
    for line in ("The disk is full", "Disk space is available again"):
        assert broker.output.count(line) == 1


def test_what_is_refused_by_a_full_disk_reached_nobody(client, topic, small_disk):
    """Sent again when there is room, a QoS 2 message comes once, to those who were there and to those who were not. [MQTT-4.3.3-12]"""
    broker, name = small_disk.broker, unique()
    client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=2)
    client(broker, name, version=5, clean=False, properties=KEPT).disconnect()
    present = client(broker, version=5)
    present.subscribe(topic, qos=2)
    small_disk.fill()
    publisher = client(broker, version=5)
    waiting, count = [], 0
    while len(waiting) < 200:
        # Many at a time: the disk is found full in the midst of them.
        together = {publisher.identifier(): number for number in range(count, count + 15)}
        publisher.send(b"".join(
            publisher.publish_packet(topic, b"%06d" % number + b"x" * 4000, 2, False, identifier) for identifier, number in together.items()))
        for identifier, number in together.items():
            reasons = publisher.reply(PUBREC, identifier)
            if reasons and reasons[0] >= 0x80:
                waiting.append(number)
            else:
                publisher.send(packet(PUBREL, 2, struct.pack(">H", identifier)))
                publisher.reply(PUBCOMP, identifier)
        count += len(together)
    small_disk.make_room()
    for number in waiting:
        wait_for(lambda: publisher.publish(topic, b"%06d" % number, qos=2) == 0, 5, "messages to be taken again")
    publisher.publish(topic, b"%06d" % count, qos=2)
    for subscriber in (present, client(broker, name, version=5, clean=False, properties=KEPT)):
        subscriber.until(lambda: subscriber.messages and int(subscriber.messages[-1].payload[:6]) == count, 20, "the last message")
        assert sorted(int(m.payload[:6]) for m in subscriber.messages) == list(range(count + 1))


def test_a_start_on_a_full_disk_does_not_double_messages_later(sluice, client, topic, tmp_path):
    """Once there is room, a QoS 2 message comes once, whatever shards have stored of it when the node dies. [MQTT-4.3.3-12]"""
    with lasting_disk(tmp_path) as (wrapper, filler):
        broker = sluice({**ENDLESS, "node": {"data_dir": str(tmp_path / "data"), "shards": 4}}, wrapper=wrapper)
        names = [unique() for _ in range(4)]
        for name, filter in [*((name, topic) for name in names), *((unique(), f"{topic}/noise") for _ in range(6))]:
            subscriber = client(broker, name, version=5, properties=KEPT)
            subscriber.subscribe(filter, qos=2)
            subscriber.disconnect()
        publishing, rounds = unique(), size(3, 10)
        client(broker, publishing, version=5, properties=KEPT).disconnect()
        for number in range(rounds):
            broker.kill()
            fill(filler)
            broker.start()
            filler.unlink()
            broker.wait_for_output("Disk space is available again")
            publisher = client(broker, publishing, version=5, clean=False, properties=KEPT)
            publisher.publish(f"{topic}/other", "x")  # a refusal of its first message would disconnect it
            wait_for(lambda: publisher.publish(f"{topic}/other", "x", qos=1, retain=True) != 0x97, 5, "messages to be taken again")
            watchers = [client(broker) for _ in range(4)]
            for watcher in watchers:
                watcher.subscribe(topic)
            together = range(1000, 1100)
            noise = b"".join(publisher.publish_packet(f"{topic}/noise", b"x" * 20, 1, identifier=n) for n in range(1, 1500))
            for other in [client(broker, version=5) for _ in range(3)]:
                other.sock.setblocking(False)
                other.sock.send(noise)
            publisher.send(b"".join(publisher.publish_packet(topic, f"{number}-{n}", 2, identifier=n) for n in together))
            # Some shards have them, others are busy.
            while not any(watcher.read(0.001) for watcher in watchers):
                assert broker.alive()
            broker.kill()
            broker.start()
            again = client(broker, publishing, version=5, clean=False, properties=KEPT)
            again.send(b"".join(again.publish_packet(topic, f"{number}-{n}", 2, identifier=n, duplicate=True) for n in together))
            for n in together:
                again.reply(PUBREC, n)
                again.send(packet(PUBREL, 2, struct.pack(">H", n)))
                again.reply(PUBCOMP, n)
        for name in names:
            subscriber = client(broker, name, version=5, clean=False, properties=KEPT)
            subscriber.until(lambda: len({m.payload for m in subscriber.messages}) == rounds * len(together), 20, "all messages")
            subscriber.ping()
            assert len(subscriber.messages) == rounds * len(together), "some came twice"


def test_what_a_member_leaves_to_its_group_waits_for_room_on_the_disk(sluice, client, topic, tmp_path):
    """Also over the node's end: nobody could have stored it. [MQTT-4.8.2-6]"""
    with lasting_disk(tmp_path) as (wrapper, filler):
        broker = sluice({**ENDLESS, "node": {"data_dir": str(tmp_path / "data"), "shards": 2}}, wrapper=wrapper)
        leaver, heir = unique("leaver"), unique("heir")
        publisher = client(broker, version=5)
        for name, count in ((leaver, 20), (heir, 0)):  # the first one gets them while it is alone
            member = client(broker, name, version=5, properties=KEPT)
            member.subscribe(f"$share/g/{topic}", qos=2)
            member.send(packet(DISCONNECT, 0, b""))
            member.wait_closed()  # a QoS 2 message that was sent to it would not pass to another member
            for number in range(count):
                assert publisher.publish(topic, f"{number}", qos=1 + number % 2) == 0
        publisher.publish(f"{topic}/state", b"on", qos=1, retain=True)
        fill(filler)
        wait_for(lambda: publisher.publish(f"$delayed/60/{topic}", b"x" * 10_000, qos=1) == 0x97, 10, "the disk to be found full")
        client(broker, leaver, version=5).disconnect()  # begins anew
        publisher.publish(f"{topic}/state", b"", qos=1, retain=True)  # written behind that
        broker.kill()
        filler.unlink()
        broker.start()
        again = client(broker, heir, version=5, clean=False, properties=KEPT)
        assert sorted(int(m.payload) for m in again.receive(20)) == list(range(20))
        again.nothing_came(unique("t"))


def test_a_full_disk_refuses_one_client_and_not_the_next(client, topic, small_disk):
    """Messages that nobody stores go through, whatever was refused to somebody else just before. [MQTT-4.3.2-2]"""
    broker = small_disk.broker
    kept = client(broker, version=5, properties=KEPT)
    kept.subscribe(topic, qos=1)
    # On each of the shards.
    others = [client(broker, version=version) for version in (4, 4, 5, 5)]
    small_disk.fill()
    wait_for(lambda: others[-1].publish(topic, b"x" * 10_000, qos=1) == 0x97, 10, "the disk to be found full")

    def connect():
        with pytest.raises(AssertionError, match="CONNACK 0x97"):
            client(broker, version=5, properties=KEPT)

    def subscribe():
        with pytest.raises(AssertionError, match="SUBACK"):
            kept.subscribe(topic + "/more", qos=1)

    for refused in (connect, subscribe):
        for other in others:
            refused()
            refused()
            assert other.publish(topic + "/free", "x", qos=1) in (0, 0x10)


def test_nothing_of_a_full_disk_is_left_when_there_is_room(client, topic, small_disk):
    """What was refused to clients that connected makes no message of others come twice, and costs nobody the connection. [MQTT-4.3.3-12]"""
    broker = small_disk.broker
    subscribers = [client(broker, version=5, properties=KEPT) for _ in range(4)]
    for subscriber in subscribers:
        subscriber.subscribe(topic, qos=2)
    publishers = [client(broker, version=5, properties=KEPT) for _ in range(4)]
    publishers[0].publish(topic + "/other", "x")  # a refusal of its first message would disconnect it
    small_disk.fill()
    wait_for(lambda: publishers[0].publish(topic + "/other", b"x" * 10_000, qos=1, retain=True) == 0x97, 10, "the disk to be found full")
    for _ in range(8):
        with pytest.raises(AssertionError, match="CONNACK 0x97"):
            client(broker, version=5, properties=KEPT)
    small_disk.make_room()
    broker.wait_for_output("Disk space is available again")
    for number, publisher in enumerate(publishers):
        wait_for(lambda: publisher.publish(topic, f"{number}", qos=2) == 0, 5, "messages to be taken again")
    for subscriber in subscribers:
        subscriber.until(lambda: subscriber.messages and subscriber.messages[-1].payload == b"3", 10, "the last message")
        assert [message.payload for message in subscriber.messages] == [b"0", b"1", b"2", b"3"]


def test_a_retained_message_can_be_deleted_while_the_disk_is_full(client, topic, small_disk):
    """That is how its owner makes room. A QoS 0 message replaces it in memory. [MQTT3-3.3.1-7]"""
    broker = small_disk.broker
    publisher = client(broker, version=5)
    for name in ("deleted", "replaced", "refused"):
        publisher.publish(f"{topic}/{name}", b"old", qos=1, retain=True)
    small_disk.fill()
    wait_for(lambda: publisher.publish(f"{topic}/new", b"x" * 10_000, qos=1, retain=True) == 0x97, 20, "the full disk")
    assert publisher.publish(f"{topic}/deleted", b"", qos=1, retain=True) in (0, 0x10)
    publisher.publish(f"{topic}/replaced", b"x" * 10_000, qos=0, retain=True)
    assert publisher.publish(f"{topic}/refused", b"x" * 10_000, qos=1, retain=True) == 0x97
    reader = client(broker)
    reader.subscribe(f"{topic}/+")
    reader.ping()
    kept = {message.topic.split("/")[-1]: message.payload for message in reader.messages}
    assert kept.pop("refused") == b"old"
    assert kept.pop("replaced") == b"x" * 10_000
    assert set(kept) <= {"new"}


def test_a_node_starts_on_a_disk_without_a_free_byte(sluice, client, topic, tmp_path):
    """Also when something else has taken what the reserve gave back, and the log has much to tidy up: clients that keep nothing can be served."""
    with lasting_disk(tmp_path) as (wrapper, filler):
        broker = sluice({**ENDLESS, "node": {"data_dir": str(tmp_path / "data"), "shards": 2}}, wrapper=wrapper)
        for number in range(600):
            with Client(broker.port, f"{topic}-{number}", clean=False) as subscriber:
                subscriber.subscribe(topic, qos=1)
        store = filler.parent / "data/store"
        publisher = client(broker)
        # The first file of the log is full, and hardly anything in it is needed but the sessions.
        while not (store / "0000000002.log").exists():
            publisher.publish(f"{topic}/state", b"x" * 10_000, qos=1, retain=True)
        broker.kill()
        (store / "reserve").unlink()
        fill(filler)
        broker.start(deadline=10)
        subscriber = client(broker)
        subscriber.subscribe(topic + "/live")
        subscriber.publish(topic + "/live", b"x", qos=1)
        assert subscriber.message().payload == b"x"
        filler.unlink()


def test_a_delayed_message_that_is_due_while_the_disk_is_full_is_not_lost(client, topic, small_disk):
    broker, name = small_disk.broker, unique()
    client(broker, name, version=5, properties=KEPT).subscribe(topic, qos=1)
    client(broker, name, version=5, clean=False, properties=KEPT).disconnect()
    publisher = client(broker, version=5)
    assert publisher.publish(f"$delayed/5/{topic}", "late", qos=1) == 0
    due = time.time() + 5
    small_disk.fill()
    wait_for(lambda: publisher.publish(topic + "/kept", "x", qos=1, retain=True) == 0x97, 5, "the disk to be found full")
    # Delayed messages are looked at by the clock.
    wait_for(lambda: time.time() > due + 1, 10, "the message to be due")
    small_disk.make_room()
    again = client(broker, name, version=5, clean=False, properties=KEPT)
    assert again.message().payload == b"late"
