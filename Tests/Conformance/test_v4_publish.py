"""MQTT 3.1.1, sections 3.3 to 3.7 and 4.3 to 4.6: PUBLISH and its QoS flows."""

import time

import pytest

import codec as C

VER = 4
pytestmark = pytest.mark.v4
BAD_UTF8 = pytest.mark.parametrize(
    "bad", [b"a\xff", b"a\xc3\x28", b"\xed\xa0\x80", b"a\xed\xbf\xbf", b"\xc0\xaf",
            b"\xe0\x80\xaf", b"\xf8\x88\x80\x80\x80", b"\xf4\x90\x80\x80", b"a\xe2\x82"],
    ids=["ff", "bad-continuation", "high-surrogate", "low-surrogate", "overlong-2",
         "overlong-3", "five-bytes", "over-10FFFF", "cut-short"])


def test_MQTT_3_3_1_1_redelivered_publish_has_dup_set(mq):
    t = mq.topic()
    a = mq.client(clean=False)
    a.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    first = a.recv(ack=False)
    assert first.dup == 0
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    again = b.recv()
    assert (again.dup, again.payload, again.pid) == (1, b"x", first.pid)


def test_MQTT_3_3_1_2_dup_with_qos_0_is_a_violation(mq):
    c = mq.client()
    c.send(C.publish(4, mq.topic(), b"x", first=0x38))
    c.closed()


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_3_3_1_3_dup_is_not_propagated(mq, qos):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    mq.client().publish(t, b"x", qos, dup=True)
    assert s.recv().dup == 0


@pytest.mark.parametrize("qos", [0, 1, 2])
def test_MQTT_3_3_1_5_retained_message_is_stored_with_its_qos(mq, qos):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"keep", qos, retain=True)
    p.ping()
    s = mq.client()
    s.subscribe(t, 2)
    m = s.recv()
    assert (m.topic, m.payload, m.qos, m.retain) == (t, b"keep", qos, 1)


def test_MQTT_3_3_1_6_last_retained_message_on_each_matching_topic_is_sent(mq):
    p = mq.client()
    for k in "abc":
        for v in (b"old", b"new"):
            p.publish(mq.topic("r/" + k), v + k.encode(), 1, retain=True)
    s = mq.client()
    s.subscribe(mq.topic("r/#"), 1)
    got = {m.topic[-1]: m.payload for m in s.drain(3)}
    assert got == {"a": b"newa", "b": b"newb", "c": b"newc"}


def test_MQTT_3_3_1_7_retained_qos_0_replaces_an_older_one(mq):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"old", 1, retain=True)
    p.publish(t, b"new", 0, retain=True)
    p.ping()
    s = mq.client()
    s.subscribe(t, 1)
    assert [m.payload for m in s.drain(1)] == [b"new"]


@pytest.mark.parametrize("qos", [0, 1, 2])
def test_MQTT_3_3_1_9_retain_flag_is_0_for_an_established_subscription(mq, qos):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    mq.client().publish(t, b"r", qos, retain=True)
    assert s.recv().retain == 0


def test_MQTT_3_3_1_11_clearing_message_goes_to_subscribers_without_retain(mq):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"r", 1, retain=True)
    s = mq.client()
    s.subscribe(t, 1)
    s.recv()
    p.publish(t, b"", 1, retain=True)
    m = s.recv()
    assert (m.payload, m.retain) == (b"", 0)


def test_MQTT_3_3_1_12_plain_publish_leaves_the_retained_message(mq):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"r", 1, retain=True)
    p.publish(t, b"plain", 1)
    p.publish(t, b"", 1)
    s = mq.client()
    s.subscribe(t, 1)
    assert [m.payload for m in s.drain(1)] == [b"r"]


def test_MQTT_3_3_1_12_plain_publish_is_not_stored(mq):
    t = mq.topic()
    mq.client().publish(t, b"plain", 1)
    s = mq.client()
    s.subscribe(t, 1)
    s.nothing()


@BAD_UTF8
def test_MQTT_3_3_2_1_ill_formed_topic_name_closes(mq, bad):
    c = mq.client()
    c.send(C.publish(4, bad, b"x", 1, pid=1))
    c.closed()


def test_MQTT_1_5_3_2_null_character_in_topic_closes(mq):
    c = mq.client()
    c.send(C.publish(4, b"a\x00b", b"x", 1, pid=1))
    c.closed()


def test_MQTT_3_3_2_3_delivered_topic_name_is_the_published_one(mq):
    t = mq.topic("Ünï/ 日本/🙂/x y")
    s = mq.client()
    s.subscribe(mq.topic("#"), 1)
    mq.client().publish(t, b"x", 1)
    assert s.recv().topic == t


def test_MQTT_4_7_3_1_empty_topic_name_closes(mq):
    c = mq.client()
    c.send(C.publish(4, "", b"x", 1, pid=1))
    c.closed()


@pytest.mark.parametrize("pid", [1, 255, 256, 32768, 65535])
def test_MQTT_2_3_1_6_puback_has_the_packet_id(mq, pid):
    mq.client().publish(mq.topic(), b"x", 1, pid=pid)


@pytest.mark.parametrize("pid", [1, 255, 256, 32768, 65535])
def test_MQTT_2_3_1_6_pubrec_and_pubcomp_have_the_packet_id(mq, pid):
    mq.client().publish(mq.topic(), b"x", 2, pid=pid)


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_2_3_1_1_packet_id_0_closes(mq, qos):
    c = mq.client()
    c.send(C.publish(4, mq.topic(), b"x", qos, pid=0))
    c.closed()


def test_MQTT_4_3_1_qos_0_delivery(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 0)
    mq.client().publish(t, b"x", 0)
    m = s.recv()
    assert (m.topic, m.payload, m.qos, m.dup, m.retain) == (t, b"x", 0, 0, 0)
    s.nothing()


def test_MQTT_4_3_2_2_packet_id_is_free_again_after_puback(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    p = mq.client()
    for i in range(3):
        p.publish(t, b"%d" % i, 1, pid=5, dup=i > 0)
    assert [m.payload for m in s.drain(3)] == [b"0", b"1", b"2"]


def test_MQTT_4_3_3_2_duplicate_publish_before_pubrel_is_delivered_once(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    p.send(C.publish(4, t, b"once", 2, pid=7))
    p.expect(C.PUBREC, pid=7)
    p.send(C.publish(4, t, b"once", 2, pid=7, dup=True))
    p.expect(C.PUBREC, pid=7)
    p.send(C.ack(4, C.PUBREL, 7))
    p.expect(C.PUBCOMP, pid=7)
    assert [m.payload for m in s.drain(1)] == [b"once"]


def test_MQTT_4_3_3_2_packet_id_is_free_again_after_pubcomp(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    p.publish(t, b"one", 2, pid=7)
    p.publish(t, b"two", 2, pid=7)
    assert [m.payload for m in s.drain(2)] == [b"one", b"two"]


def test_MQTT_4_3_3_2_qos_2_exchange_continues_over_a_reconnect(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    a = mq.client(clean=False)
    a.send(C.publish(4, t, b"once", 2, pid=11))
    a.expect(C.PUBREC, pid=11)
    a.drop()
    b = mq.open(cid=a.cid)
    assert b.connect(clean=False).session_present == 1
    b.send(C.publish(4, t, b"once", 2, pid=11, dup=True))
    b.expect(C.PUBREC, pid=11)
    b.send(C.ack(4, C.PUBREL, 11))
    b.expect(C.PUBCOMP, pid=11)
    assert [m.payload for m in s.drain(1)] == [b"once"]


def test_MQTT_4_3_3_2_pubrel_after_a_reconnect_completes(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    a = mq.client(clean=False)
    a.send(C.publish(4, t, b"once", 2, pid=12))
    a.expect(C.PUBREC, pid=12)
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    b.send(C.ack(4, C.PUBREL, 12))
    b.expect(C.PUBCOMP, pid=12)
    assert [m.payload for m in s.drain(1)] == [b"once"]


@pytest.mark.parametrize("first", [0x60, 0x61, 0x63, 0x66, 0x6A, 0x6F])
def test_MQTT_3_6_1_1_pubrel_flags_must_be_0010(mq, first):
    c = mq.client()
    c.send(C.publish(4, mq.topic(), b"x", 2, pid=3))
    c.expect(C.PUBREC, pid=3)
    c.send(C.ack(4, C.PUBREL, 3, first=first))
    c.closed()


@pytest.mark.parametrize("first", [0x41, 0x42, 0x48])
def test_MQTT_2_2_2_2_puback_flags_must_be_zero(mq, first):
    t = mq.topic()
    c = mq.client()
    c.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    m = c.recv(ack=False)
    c.send(C.ack(4, C.PUBACK, m.pid, first=first))
    c.closed()


@pytest.mark.parametrize("first", [0x51, 0x52, 0x5F])
def test_MQTT_2_2_2_2_pubrec_flags_must_be_zero(mq, first):
    t = mq.topic()
    c = mq.client()
    c.subscribe(t, 2)
    mq.client().publish(t, b"x", 2)
    m = c.recv(ack=False)
    c.send(C.ack(4, C.PUBREC, m.pid, first=first))
    c.closed()


def test_MQTT_2_3_1_4_server_packet_ids_are_unique_while_in_flight(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    for i in range(10):
        p.publish(t, b"%d" % i, 1 + i % 2)
    ms = s.recv_n(10, ack=False)
    assert len({m.pid for m in ms}) == 10
    for m in ms:
        s.complete(m)
    s.nothing()


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_4_4_0_1_unacknowledged_publish_is_resent_with_its_packet_id(mq, qos):
    t = mq.topic()
    a = mq.client(clean=False)
    a.subscribe(t, 2)
    p = mq.client()
    for i in range(3):
        p.publish(t, b"%d" % i, qos)
    first = a.recv_n(3, ack=False)
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    again = b.recv_n(3)
    assert [(m.pid, m.payload, m.dup) for m in again] == [(m.pid, m.payload, 1) for m in first]
    b.nothing()


def test_MQTT_4_4_0_1_unacknowledged_pubrel_is_resent(mq):
    t = mq.topic()
    a = mq.client(clean=False)
    a.subscribe(t, 2)
    mq.client().publish(t, b"x", 2)
    m = a.recv(ack=False)
    a.send(C.ack(4, C.PUBREC, m.pid))
    a.expect(C.PUBREL, pid=m.pid)
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    b.expect(C.PUBREL, pid=m.pid)
    b.send(C.ack(4, C.PUBCOMP, m.pid))
    b.nothing()
    b.drop()
    c = mq.open(cid=a.cid)
    c.connect(clean=False)
    c.nothing()


@pytest.mark.parametrize("qos", [0, 1, 2])
def test_MQTT_4_6_0_6_messages_arrive_in_order(mq, qos):
    t = mq.topic()
    n = 60
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    for i in range(n):
        p.publish(t, b"%d" % i, qos)
    assert [int(m.payload) for m in s.recv_n(n)] == list(range(n))


def test_MQTT_4_6_0_6_order_holds_for_pipelined_publishes(mq):
    t = mq.topic()
    n = 100
    s = mq.client()
    s.subscribe(t, 1)
    p = mq.client()
    p.send(b"".join(C.publish(4, t, b"%d" % i, 1, pid=i + 1) for i in range(n)))
    acks = [p.expect(C.PUBACK).pid for _ in range(n)]
    assert acks == list(range(1, n + 1)), "PUBACKs out of order [MQTT-4.6.0-2]"
    assert [int(m.payload) for m in s.recv_n(n)] == list(range(n))


def test_MQTT_4_6_0_1_resent_messages_keep_their_order(mq):
    t = mq.topic()
    a = mq.client(clean=False)
    a.subscribe(t, 2)
    p = mq.client()
    for i in range(8):
        p.publish(t, b"%d" % i, 1 + i % 2)
    first = [m.payload for m in a.recv_n(8, ack=False)]
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    assert [m.payload for m in b.recv_n(8)] == first


@pytest.mark.parametrize("total", [127, 128, 16383, 16384])
def test_MQTT_2_2_3_exact_remaining_lengths(mq, total):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    body = b"p" * (total - 2 - len(t) - 2)
    mq.client().publish(t, body, 1)
    assert s.recv().payload == body


def test_MQTT_3_3_3_payload_is_not_changed(mq):
    t = mq.topic()
    body = bytes(range(256)) * 4
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    for qos in (0, 1, 2):
        p.publish(t, body, qos)
    assert [m.payload for m in s.recv_n(3)] == [body] * 3


def test_MQTT_4_2_packets_may_be_cut_anywhere(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    p = mq.client()
    data = C.publish(4, t, b"0123456789", 1, pid=1) + C.PINGREQ_BYTES
    for k in range(len(data)):
        p.send(data[k:k + 1])
        time.sleep(0.001)
    p.expect(C.PUBACK, pid=1)
    p.expect(C.PINGRESP)
    assert s.recv().payload == b"0123456789"


def test_MQTT_4_2_many_packets_in_one_segment(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 0)
    p = mq.client()
    p.send(b"".join(C.publish(4, t, b"%d" % i) for i in range(50)) + C.PINGREQ_BYTES)
    p.expect(C.PINGRESP)
    assert [int(m.payload) for m in s.recv_n(50)] == list(range(50))


def test_MQTT_3_3_2_1_topic_length_beyond_the_packet_closes(mq):
    c = mq.client()
    c.send(C.packet(0x30, b"\x00\x20abc"))
    c.closed()


def test_MQTT_2_3_1_1_qos_1_publish_without_packet_id_closes(mq):
    c = mq.client()
    c.send(C.packet(0x32, C.string(mq.topic()) + b"\x01"))
    c.closed()


@pytest.mark.parametrize("kind", [C.PUBACK, C.PUBREC, C.PUBREL, C.PUBCOMP],
                         ids=["puback", "pubrec", "pubrel", "pubcomp"])
def test_MQTT_4_8_0_1_cut_short_acknowledgement_closes(mq, kind):
    c = mq.client()
    c.send(C.packet(kind << 4 | (2 if kind == C.PUBREL else 0), b"\x01"))
    c.closed()


@pytest.mark.should
@pytest.mark.parametrize("kind", [C.PUBACK, C.PUBREC, C.PUBREL, C.PUBCOMP],
                         ids=["puback", "pubrec", "pubrel", "pubcomp"])
def test_MQTT_2_3_1_1_acknowledgement_with_packet_id_0_closes(mq, kind):
    c = mq.client()
    c.send(C.ack(4, kind, 0))
    c.closed()


def test_MQTT_3_3_1_6_many_retained_messages_are_all_sent(mq):
    p = mq.client()
    n = 40
    for i in range(n):
        p.publish(mq.topic(f"m/{i}"), b"%d" % i, 1, retain=True)
    s = mq.client()
    s.subscribe(mq.topic("m/+"), 1)
    assert sorted(int(m.payload) for m in s.recv_n(n)) == list(range(n))


def test_MQTT_4_3_2_unacknowledged_qos_1_does_not_block_others(mq):
    """a client that does not acknowledge still gets QoS 0 messages and pings"""
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    p = mq.client()
    p.publish(t, b"one", 1)
    s.recv(ack=False)
    p.publish(t, b"zero", 0)
    assert s.recv().payload == b"zero"
    s.ping()
