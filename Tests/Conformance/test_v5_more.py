"""MQTT 5.0: cases where several rules meet (expiry and flow control, wills and
resumed sessions, shared subscriptions and ended sessions, packet identifiers)."""

import time

import pytest

import codec as C
from codec import Will
from codec import subopts as O

VER = 5
pytestmark = pytest.mark.v5


@pytest.mark.slow
@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_4_3_3_7_expiry_is_not_applied_once_the_publish_was_sent(mq, qos):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    mq.client().publish(t, b"sent", qos, p={"message_expiry": 1})
    m = a.recv(ack=False)
    a.drop()
    time.sleep(2.2)
    b = mq.open(cid=a.cid)
    b.connect(clean=False, p={"session_expiry": 60})
    again = b.recv()
    assert (again.pid, again.payload, again.dup) == (m.pid, b"sent", 1)


def test_MQTT_3_1_2_7_will_belongs_to_its_connection(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    a = mq.client(p={"session_expiry": 60}, will=Will(t, b"first", 1))
    a.disconnect()
    b = mq.open(cid=a.cid)
    b.connect(clean=False, p={"session_expiry": 60}, will=Will(t, b"second", 1))
    b.drop()
    assert [m.payload for m in s.drain(1, quiet=0.8)] == [b"second"]


def test_MQTT_3_1_4_4_takeover_with_clean_start_drops_the_old_session(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 1)
    b = mq.open(cid=a.cid)
    assert b.connect(clean=True, p={"session_expiry": 60}).session_present == 0
    a.closed({0x8E})
    mq.client().publish(t, b"x", 1)
    b.nothing()


def test_MQTT_2_2_1_4_server_packet_ids_are_unique_while_in_flight(mq):
    t = mq.topic()
    s = mq.client(p={"receive_maximum": 30})
    s.subscribe(t, 2)
    p = mq.client()
    for i in range(20):
        p.publish(t, b"%d" % i, 1 + i % 2)
    ms = s.recv_n(20, ack=False)
    assert len({m.pid for m in ms}) == 20
    for m in reversed(ms):
        s.complete(m)
    s.nothing()


def test_MQTT_2_2_1_packet_ids_of_two_clients_are_separate(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    a, b = mq.client(), mq.client()
    a.send(C.publish(5, t, b"a", 2, pid=5))
    b.send(C.publish(5, t, b"b", 2, pid=5))
    a.expect(C.PUBREC, pid=5)
    b.expect(C.PUBREC, pid=5)
    a.send(C.ack(5, C.PUBREL, 5))
    a.expect(C.PUBCOMP, pid=5)
    b.send(C.ack(5, C.PUBREL, 5))
    b.expect(C.PUBCOMP, pid=5)
    assert sorted(m.payload for m in s.drain(2)) == [b"a", b"b"]


def test_MQTT_3_8_4_5_two_hundred_filters_in_one_packet(mq):
    s = mq.client()
    fs = [(mq.topic(f"f/{i}"), i % 3) for i in range(200)]
    assert s.subscribe(fs).rcs == [o for _, o in fs]
    p = mq.client()
    p.publish(mq.topic("f/199"), b"x", 2)
    assert s.recv().qos == 199 % 3
    assert s.unsubscribe([f for f, _ in fs]).rcs == [0] * 200


def test_MQTT_3_3_2_17_fifty_user_properties(mq):
    t = mq.topic()
    ups = [(f"k{i % 7}", "v" * i) for i in range(50)]
    s = mq.client()
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1, p={"user_property": ups})
    assert s.recv().props["user_property"] == ups


def test_MQTT_1_5_4_3_bom_in_a_topic_is_kept(mq):
    s = mq.client()
    s.subscribe([(mq.topic("#"), 1)])
    mq.client().publish(mq.topic("\ufeffx"), b"bom", 1)
    assert s.recv().topic == mq.topic("\ufeffx")


@pytest.mark.parametrize("cid", ["a", "Z9", "0123456789abcdefghijklm"])
def test_MQTT_3_1_3_5_client_ids_of_1_to_23_bytes_are_allowed(mq, cid):
    c = mq.open(cid=cid)
    c.connect()
    c.ping()


@pytest.mark.optional("empty credentials while anonymous access is allowed")
def test_MQTT_3_1_2_17_empty_user_name_and_password_are_well_formed(mq):
    c = mq.open()
    c.connect(user="", password=b"")
    c.ping()


def test_MQTT_3_8_4_3_replacing_applies_every_option(mq):
    t = mq.topic()
    mq.client().publish(t, b"r", 1, retain=True)
    s = mq.client()
    s.subscribe([(t, O(0, rap=False, rh=2))])
    s.nothing()
    s.subscribe([(t, O(2, rap=True, rh=0))])
    m = s.recv()
    assert (m.payload, m.retain, m.qos) == (b"r", 1, 1)
    mq.client().publish(t, b"r2", 2, retain=True)
    m = s.recv()
    assert (m.payload, m.retain, m.qos) == (b"r2", 1, 2)


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_4_3_3_reconnect_in_every_step_of_an_outgoing_exchange(mq, qos):
    """the client is cut off after each packet; the message arrives in the end"""
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    mq.client().publish(t, b"x", qos)
    a.recv(ack=False)
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False, p={"session_expiry": 60})
    m = b.recv(ack=False)
    if qos == 2:
        b.send(C.ack(5, C.PUBREC, m.pid))
        b.expect(C.PUBREL, pid=m.pid)
        b.drop()
        b = mq.open(cid=a.cid)
        b.connect(clean=False, p={"session_expiry": 60})
        b.expect(C.PUBREL, pid=m.pid)
        b.send(C.ack(5, C.PUBCOMP, m.pid))
    else:
        b.send(C.ack(5, C.PUBACK, m.pid))
    b.ping()
    b.drop()
    d = mq.open(cid=a.cid)
    d.connect(clean=False)
    d.nothing()


@pytest.mark.slow
def test_MQTT_3_1_2_11_long_keep_alive_and_idle_connection(mq):
    """an idle connection within its keep alive is left alone"""
    c = mq.client(keepalive=30)
    time.sleep(3)
    c.nothing()


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_4_3_2_3_acknowledgement_right_before_the_end_counts(mq, qos):
    """acknowledgement and DISCONNECT in one segment, then the connection is cut"""
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    p = mq.client()
    for i in range(3):
        p.publish(t, b"%d" % i, qos)
    ms = a.recv_n(3, ack=False)
    kind = C.PUBACK if qos == 1 else C.PUBREC
    a.send(b"".join(C.ack(5, kind, m.pid) for m in ms) + C.disconnect(5))
    a.gone()
    b = mq.open(cid=a.cid)
    b.connect(clean=False, p={"session_expiry": 60})
    if qos == 2:
        for m in ms:
            b.expect(C.PUBREL, pid=m.pid)
            b.send(C.ack(5, C.PUBCOMP, m.pid))
    b.nothing()


def test_MQTT_3_1_4_3_resuming_takeover_publishes_a_will_without_delay(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    a = mq.client(p={"session_expiry": 60}, will=Will(t, b"taken over", 1))
    b = mq.open(cid=a.cid)
    assert b.connect(clean=False, p={"session_expiry": 60}).session_present == 1
    a.closed({0x8E})
    assert s.recv().payload == b"taken over"
    s.nothing()


def test_MQTT_3_8_3_3_no_local_with_mixed_publishers(mq):
    t = mq.topic()
    a, b = mq.client(), mq.client()
    a.subscribe([(t, O(2, nl=True))])
    for i in range(8):
        (b if i in (1, 5) else a).publish(t, b"%d" % i, i % 3)
    assert sorted(m.payload for m in a.drain(2)) == [b"1", b"5"]


@pytest.mark.should
@pytest.mark.parametrize("how", ["clean-start", "no-expiry"])
def test_MQTT_3_1_4_takeover_that_ends_the_session_sends_a_delayed_will(mq, how):
    """non-normative comment in section 3.1.4: the session ends on the takeover"""
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    a = mq.client(p={"session_expiry": 60 if how == "clean-start" else 0},
                  will=Will(t, b"ended", 1, props={"will_delay": 60}))
    b = mq.open(cid=a.cid)
    b.connect(clean=how == "clean-start")
    a.closed({0x8E})
    assert s.recv().payload == b"ended"
