"""Hostile and unlucky clients: what one does costs the others nothing and the broker a bounded amount."""

import json
import os
import select
import socket
import struct

import pytest

from support.access import suback
from support.mqtt import Client, Closed, Will, packet, text, unique
from support.storm import Storm
from support.waiting import wait_for

FEW_FILES = ["sh", "-c", 'ulimit -n 1024; exec "$@"', "sh"]


@pytest.mark.parametrize("qos", [0, 1])
def test_a_subscriber_that_does_not_read_costs_bounded_memory_and_nobody_else_anything(sluice, client, topic, qos):
    listeners = {"tcp": {"default": {"tcp_options": {"send_timeout": "10m"}}}}
    broker = sluice({"mqtt": {"max_mqueue_len": 500}, "listeners": listeners})
    slow = client(broker, "slow", acknowledge=False, keepalive=0)
    slow.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    slow.subscribe(topic, qos=1)
    quick, publisher = client(broker), client(broker)
    quick.subscribe(topic, qos=1)
    before, payload = broker.rss_kb(), b"x" * 4000
    for batch in range(200):  # 80 MB; the quick subscriber keeps up
        publisher.publish_all(topic, [b"%d " % n + payload for n in range(100)], qos=qos)
        assert [int(m.payload.split()[0]) for m in quick.receive(100)] == list(range(100)), f"batch {batch}"
    grown = broker.rss_kb() - before
    assert grown < 24 * 1024, f"{grown} KB for a subscriber that does not read"
    dropped = broker.ctl_json("clients", "show", "slow")["mqueue_dropped"]
    assert dropped > 10_000, f"{dropped} of 20,000 messages counted as dropped"


def test_what_waits_in_memory_for_all_clients_together_is_bounded(sluice, client):
    """Forty absent clients, each well within its own bounds: they keep the newest that there is room for, and all of it once there is."""
    broker = sluice({"mqtt": {"max_total_mqueue_bytes": "8MB"}})
    publisher, names = client(broker), [f"absent-{n}" for n in range(40)]
    for name in names:
        sleeper = client(broker, name, clean=False)
        sleeper.subscribe(f"for/{name}", qos=0)
        sleeper.disconnect()
    wait_for(lambda: sum(row["connected"] for row in broker.ask("clients list")) == 1, what="all to be away")
    before, body = broker.rss_kb(), b"x" * 8000
    for number in range(100):  # 32 MB
        for name in names:
            publisher.publish(f"for/{name}", b"%d " % number + body, qos=0)
    publisher.ping()
    broker.wait_for_output("mqtt.max_total_mqueue_bytes", deadline=20)
    grown = broker.rss_kb() - before
    assert grown < 20 * 1024, f"{grown} KB for 8 MB"
    kept = 0
    for name in names:
        waiting = broker.ask("clients show", name)["mqueue_len"]
        back = client(broker, name, clean=False)
        numbers = [int(m.payload.split()[0]) for m in back.receive(waiting)]
        assert numbers == list(range(100 - waiting, 100)), name
        kept += waiting
    assert 800 < kept < 1100
    # There is room again.
    sleeper = client(broker, "later", clean=False)
    sleeper.subscribe("for/later", qos=0)
    sleeper.disconnect()
    wait_for(lambda: not broker.ask("clients show", "later")["connected"], what="the last one to be away")
    publisher.publish_all("for/later", [b"%d " % n + body for n in range(100)], qos=0)
    publisher.ping()
    back = client(broker, "later", clean=False)
    assert [int(m.payload.split()[0]) for m in back.receive(100)] == list(range(100))


def leave_subscribed(broker, client, name, topic):
    """The session's QoS 0 messages are queued in memory."""
    sleeper = client(broker, name, clean=False)
    sleeper.subscribe(topic, qos=0)
    sleeper.disconnect()
    wait_for(lambda: not broker.ask("clients show", name)["connected"], what="that the client is offline")


def test_a_queue_in_memory_has_no_default_count_and_stops_at_half_of_the_budget(sluice, client):
    broker = sluice({"mqtt": {"max_total_mqueue_bytes": "8MB"}})
    leave_subscribed(broker, client, "offline", "t")
    publisher = client(broker)
    publisher.publish_all("t", [b"%05d" % n for n in range(30_000)], qos=0)
    wait_for(lambda: (shown := broker.ask("clients show", "offline"))["mqueue_len"] + shown["mqueue_dropped"] == 30_000)
    # A message of a few bytes takes about 200.
    queued = broker.ask("clients show", "offline")["mqueue_len"]
    assert 19_000 < queued < 23_000
    back = client(broker, "offline", clean=False)
    assert [int(m.payload) for m in back.receive(queued)] == list(range(30_000 - queued, 30_000))


def test_the_offline_subscribers_of_one_topic_have_one_share_together(sluice, client):
    broker = sluice({"mqtt": {"max_total_mqueue_bytes": "4MB"}, "node": {"shards": 2}})
    for number in range(100):
        leave_subscribed(broker, client, f"device-{number}", "all")
    leave_subscribed(broker, client, "backend", "readings")
    publisher = client(broker)
    publisher.publish_all("all", [b"tariff"] * 1000, qos=0)
    broker.wait_for_output("mqtt.max_total_mqueue_bytes", deadline=20)
    readings = [b"%4d" % n * 250 for n in range(500)]
    publisher.publish_all("readings", readings, qos=0)
    publisher.ping()
    assert [m.payload for m in client(broker, "backend", clean=False).receive(500)] == readings
    assert broker.ask("clients show", "device-0")["mqueue_len"] > 100


@pytest.mark.skipif("SANITIZER" in os.environ, reason="a sanitizer's allocator keeps freed memory")
def test_the_memory_of_a_queue_is_returned_when_it_has_drained(sluice, client):
    broker = sluice({"node": {"shards": 1}})
    for name in ("backend", "other"):
        leave_subscribed(broker, client, name, name)
    publisher, before = client(broker), broker.rss_kb()
    for _ in range(10):
        publisher.publish_all("backend", [bytes(20_000)] * 400, qos=0)
        # These messages stay, so that the heap cannot shrink from its end.
        publisher.publish("other", bytes(20_000), qos=0)
    wait_for(lambda: broker.ask("clients show", "other")["mqueue_len"] == 10)
    assert broker.rss_kb() - before > 70_000
    client(broker, "backend", clean=False).receive(4000)
    wait_for(lambda: broker.rss_kb() - before < 25_000, 30, lambda: f"less memory: {broker.rss_kb() - before} KB")


def test_a_packet_of_256_mb_is_refused_from_its_header(sluice, client):
    broker = sluice()
    before = broker.rss_kb()
    victim = client(broker, version=5)
    victim.send(b"\x30\xff\xff\xff\x7f" + b"\0\1a" + b"x" * 1000)
    body = victim.wait_closed()
    assert body is None or body[0] == 0x95
    assert broker.rss_kb() - before < 8 * 1024


def test_a_first_packet_of_256_mb_is_refused_too(sluice):
    broker = sluice()
    with Client(broker.port, connect=False) as stranger:
        stranger.send(b"\x10\xff\xff\xff\x7f\0\4MQTT")
        stranger.wait_closed()
    assert broker.alive()


@pytest.mark.parametrize("version, refusal, last_words", [(4, 0x80, None), (5, 0x8F, b"\x90")], ids=["3.1.1", "5.0"])
def test_a_topic_has_128_levels_at_most(shared_broker, client, topic, version, refusal, last_words):
    deepest = topic + "/a" * 127
    subscriber, publisher = (client(shared_broker, version=version) for _ in range(2))
    assert suback(subscriber, deepest, deepest + "/a", deepest + "/#") == [0, refusal, refusal]
    publisher.publish(deepest, b"128", qos=1)
    assert subscriber.message().payload == b"128"
    subscriber.subscribe(topic + "/#")
    publisher.publish(deepest + "/a", b"129")
    reason = publisher.wait_closed()
    assert (reason and reason[:1]) == last_words
    subscriber.nothing_came(topic)


@pytest.mark.parametrize("version", [4, 5])
def test_packets_that_come_byte_by_byte_are_understood(shared_broker, client, topic, version):
    """[MQTT-4.2.0-1] [MQTT3-7.1.1-1]"""
    subscriber = client(shared_broker, version=version)
    subscriber.subscribe(topic, qos=2)
    slow = Client(shared_broker.port, unique("drip"), version=version, connect=False)
    for byte in slow.connect_packet():
        slow.send(bytes([byte]))
    slow.finish_connect()
    payload = b"p" * 300
    for byte in slow.publish_packet(topic, payload, 1, identifier=7):
        slow.send(bytes([byte]))
    slow.reply(4, 7)
    assert subscriber.message().payload == payload
    slow.disconnect()


def test_two_packets_and_a_half_in_one_segment_are_understood(shared_broker, client, topic):
    subscriber = client(shared_broker)
    subscriber.subscribe(topic)
    publisher = client(shared_broker)
    three = b"".join(publisher.publish_packet(topic, b"%d" % n) for n in range(3))
    publisher.send(three[:-3])
    assert [m.payload for m in subscriber.receive(2)] == [b"0", b"1"]
    publisher.send(three[-3:])
    assert subscriber.message().payload == b"2"


@pytest.mark.parametrize("version", [4, 5])
def test_a_violation_in_the_second_part_of_a_packet_closes_that_connection_only(shared_broker, client, version):
    """The rest of a packet waits in a buffer of its own; closing in the middle of reading it must not touch it."""
    for _ in range(20):
        broken = Client(shared_broker.port, unique("split"), version=version, connect=False)
        data = broken.connect_packet() + packet(3, 6, text("t")) + broken.connect_packet()
        broken.send(data[:3])
        # What must have been read before the rest is sent: a round trip on the shard of each other client.
        for _ in range(4):
            client(shared_broker).ping()
        broken.send(data[3:])
        broken.wait_closed()
    client(shared_broker).ping()


def test_a_client_that_never_sends_connect_is_closed(sluice):
    broker = sluice({"mqtt": {"idle_timeout": "1s"}})
    for begun in (b"", b"\x10", b"\x10\x1f\x00\x04MQ"):
        with Client(broker.port, connect=False) as stranger:
            stranger.send(begun)
            stranger.wait_closed(deadline=6)


@pytest.mark.parametrize("garbage", [
    b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", b"\0" * 64, b"\xff" * 64,
    b"\x10\x0e\x00\x04MQTT\x09\x02\x00\x3c\x00\x02ab", packet(3, 0, text("t") + b"before connect"), b"\x10\x00",
], ids=["http", "tls", "zeros", "ones", "version 9", "publish first", "empty connect"])
def test_what_is_no_mqtt_is_closed_and_harms_nobody(shared_broker, client, garbage):
    with Client(shared_broker.port, connect=False) as stranger:
        stranger.send(garbage)
        stranger.wait_closed()
    client(shared_broker).ping()


def test_a_limit_of_open_files_below_max_connections_is_said_at_the_start(sluice):
    settings = {"listeners": {"tcp": {"default": {"max_connections": 5000}}}}
    sluice(settings, wrapper=FEW_FILES).wait_for_output("too low for max_connections")
    settings["listeners"]["tcp"]["default"]["max_connections"] = 500
    assert "too low for max_connections" not in sluice(settings, wrapper=FEW_FILES).output


def test_connections_leave_open_files_for_the_store(sluice, client, topic):
    """Its log goes on in a new file every 64 MB."""
    broker = sluice({"durability": "process"}, wrapper=FEW_FILES)
    client(broker, "absent", clean=False).subscribe(topic, qos=1)
    client(broker, "absent", clean=False).disconnect()
    publisher = client(broker)
    storm = Storm(broker.port, 800)
    try:
        assert storm.connect()["connected"] == 800
        with pytest.raises((Closed, OSError)):
            for _ in range(300):
                client(broker)
        publisher.publish_all(topic, [b"x" * 500_000] * 150, qos=1)
    finally:
        storm.close()
    assert len(list((broker.data / "sessions/store").glob("*.log"))) > 1
    assert "The disk has failed" not in broker.output and "The store cannot write" not in broker.output, broker.output


def test_a_message_for_hundreds_of_groups_of_one_session_costs_bounded_memory(sluice, client, topic):
    """Each group has a copy of its own, 300 MB in all; those beyond the bound are refused."""
    broker = sluice({"durability": "process", "node": {"shards": 1}})
    member = client(broker, version=5, properties={0x11: 3600})
    member.subscribe(*(f"$share/g{number}/{topic}" for number in range(300)), qos=1)
    member.disconnect()
    publisher, other = client(broker, version=5), client(broker, version=5)
    before = broker.rss_kb()
    assert publisher.publish(topic, b"x" * 1_000_000, qos=1) in (0, 0x97)
    assert broker.rss_kb(peak=True) - before < 128 * 1024
    other.subscribe("other", qos=1)
    other.publish("other", b"served", qos=1)
    assert other.message().payload == b"served"
    wait_for(lambda: publisher.publish(topic, b"small", qos=1) == 0, 5, "a message to be taken again")


def test_a_publisher_flood_costs_bounded_memory(sluice, client, topic):
    """What a subscriber does not take ends in its bounded queue, and the rest of the flood nowhere in the broker's memory."""
    broker = sluice({"mqtt": {"max_mqueue_len": 500}})
    subscriber = client(broker, acknowledge=False)
    subscriber.subscribe(topic, qos=1)
    before = broker.rss_kb()
    flood = client(broker, version=5)
    frame = b"".join(flood.publish_packet(topic, b"x" * 8000, 0) for _ in range(16))
    flood.sock.setblocking(False)
    sent = 0
    while sent < 200 << 20 and select.select([], [flood.sock], [], 1.0)[1]:
        try:
            sent += flood.sock.send(frame[sent % len(frame):])
        except BlockingIOError:
            continue
    assert broker.alive()
    assert broker.rss_kb() - before < 32 * 1024
    client(broker).ping()


def test_more_unacknowledged_messages_than_the_receive_maximum_are_never_in_flight(shared_broker, client, topic):
    subscriber = client(shared_broker, version=5, acknowledge=False, properties={0x21: 5})
    subscriber.subscribe(topic, qos=1)
    client(shared_broker).publish_all(topic, [b"%d" % n for n in range(50)], qos=1)
    subscriber.receive(5)
    subscriber.ping()
    assert not subscriber.messages
    for identifier in range(1, 6):
        subscriber.send(packet(4, 0, struct.pack(">H", identifier)))
    assert [int(m.payload) for m in subscriber.receive(5)] == [5, 6, 7, 8, 9]


def test_a_silent_client_is_closed_after_one_and_a_half_keep_alives_and_its_will_sent(shared_broker, client, topic):
    watcher = client(shared_broker)
    watcher.subscribe(topic, qos=1)
    silent = client(shared_broker, keepalive=1, will=Will(topic, b"silent", qos=1))
    silent.wait_closed(deadline=6)
    assert watcher.message().payload == b"silent"


def test_deep_json_in_a_payload_ends_the_rule_and_not_the_broker(sluice, client):
    from support.rule_texts import file_rule

    broker = sluice(rules={"f.yaml": file_rule("deep", "d/#", select="payload.a.b as b, json_decode(payload) as all")})
    publisher = client(broker)
    for payload in (b"[" * 100_000, b'{"a":' * 50_000, b'"' + b"\\" * 100_001, b"\xff\xfe" * 1000, b"", b"1e999999", b'{"a":{"b":1}}'):
        publisher.publish("d/a", payload, qos=1)
    publisher.ping()
    wait_for(lambda: broker.rule("deep")["matched"] == 7, 5, "7 matched")
    assert broker.rule("deep")["passed"] >= 1
    assert json.dumps(broker.rule("deep"))


def test_closing_in_the_middle_of_everything_is_harmless(shared_broker, client, topic):
    for cut in range(0, 60, 3):
        whole = Client(shared_broker.port, unique("cut"), connect=False)
        data = whole.connect_packet() + whole.publish_packet(topic, b"x" * 20, 2, identifier=1) + packet(8, 2, b"\0\2" + text(topic) + b"\2")
        whole.send(data[:cut])
        whole.close()
    probe = client(shared_broker)
    probe.ping()
    with pytest.raises(Closed):
        again = Client(shared_broker.port, "", connect=False)
        again.send(again.connect_packet() + again.connect_packet())
        again.until(lambda: False, deadline=5)
