"""MQTT 5.0, section 3.3 to 3.7: PUBLISH, its properties and QoS flows."""

import time

import pytest

import codec as C

VER = 5
pytestmark = pytest.mark.v5


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_3_3_1_1_redelivery_has_dup_set(mq, qos):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    mq.client().publish(t, b"x", qos)
    m = a.recv(ack=False)
    assert m.dup == 0
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False, p={"session_expiry": 60})
    again = b.recv()
    assert (again.dup, again.pid, again.qos) == (1, m.pid, qos)


def test_MQTT_3_3_1_2_dup_with_qos_0_closes(mq):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", first=0x38))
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
    assert (m.payload, m.qos, m.retain) == (b"keep", qos, 1)


def test_MQTT_3_3_1_5_retained_message_is_replaced_with_its_properties(mq):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"old", 1, retain=True, p={"content_type": "old", "user_property": [("o", "1")]})
    p.publish(t, b"new", 1, retain=True, p={"user_property": [("n", "2")]})
    s = mq.client()
    s.subscribe(t, 1)
    m = s.recv()
    assert m.payload == b"new"
    assert m.props.get("user_property") == [("n", "2")] and "content_type" not in m.props
    s.nothing()


def test_MQTT_3_3_1_7_empty_payload_with_properties_is_not_retained(mq):
    t = mq.topic()
    mq.client().publish(t, b"", 1, retain=True, p={"content_type": "x"})
    s = mq.client()
    s.subscribe(t, 1)
    s.nothing()


def test_MQTT_3_3_1_8_plain_publish_leaves_the_retained_message(mq):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"r", 1, retain=True)
    p.publish(t, b"plain", 1)
    p.publish(t, b"", 0)
    p.ping()
    s = mq.client()
    s.subscribe(t, 1)
    assert [m.payload for m in s.drain(1)] == [b"r"]


@pytest.mark.parametrize("tail", ["+", "#", "a+", "a/#", "+/x"])
def test_MQTT_3_3_2_2_wildcard_in_topic_name_closes(mq, tail):
    c = mq.client()
    c.send(C.publish(5, mq.topic(tail), b"x", 1, pid=1))
    c.closed({0x81, 0x82, 0x90})


def test_MQTT_3_3_2_1_empty_topic_without_alias_closes(mq):
    c = mq.client()
    c.send(C.publish(5, "", b"x", 1, pid=1))
    c.closed({0x81, 0x82, 0x90})


def test_MQTT_3_3_2_4_payload_format_is_forwarded_with_retained_message(mq):
    t = mq.topic()
    mq.client().publish(t, b"text", 1, retain=True, p={"payload_format": 1})
    s = mq.client()
    s.subscribe(t, 1)
    assert s.recv().props.get("payload_format") == 1


@pytest.mark.slow
def test_MQTT_3_3_2_5_expired_message_is_not_delivered(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    a.disconnect()
    p = mq.client()
    p.publish(t, b"short1", 1, p={"message_expiry": 1})
    p.publish(t, b"short2", 2, p={"message_expiry": 1})
    p.publish(t, b"long", 1, p={"message_expiry": 60})
    p.publish(t, b"none", 1)
    time.sleep(2.2)
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    ms = b.recv_n(2)
    assert [m.payload for m in ms] == [b"long", b"none"]
    b.nothing()


@pytest.mark.slow
def test_MQTT_3_3_2_6_expiry_interval_is_reduced_by_the_waiting_time(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 1)
    a.disconnect()
    mq.client().publish(t, b"x", 1, p={"message_expiry": 100})
    time.sleep(2.2)
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    assert 96 <= b.recv().props["message_expiry"] <= 98


def test_MQTT_3_3_2_6_expiry_interval_at_once_is_unchanged(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1, p={"message_expiry": 100})
    assert s.recv().props["message_expiry"] in (99, 100)


@pytest.mark.slow
def test_MQTT_3_3_2_5_retained_message_expires(mq):
    t = mq.topic()
    p = mq.client()
    p.publish(t, b"r", 1, retain=True, p={"message_expiry": 1})
    s1 = mq.client()
    s1.subscribe(t, 1)
    assert s1.recv().payload == b"r"
    time.sleep(2.2)
    s2 = mq.client()
    s2.subscribe(t, 1)
    s2.nothing()


@pytest.mark.slow
def test_MQTT_3_3_2_6_retained_message_expiry_is_reduced(mq):
    t = mq.topic()
    mq.client().publish(t, b"r", 1, retain=True, p={"message_expiry": 100})
    time.sleep(2.2)
    s = mq.client()
    s.subscribe(t, 1)
    assert 96 <= s.recv().props["message_expiry"] <= 98


@pytest.mark.slow
def test_MQTT_4_3_3_13_expired_qos_2_message_still_completes_for_the_sender(mq):
    t = mq.topic()
    p = mq.client()
    p.send(C.publish(5, t, b"x", 2, pid=4, p={"message_expiry": 1}))
    p.expect(C.PUBREC, pid=4)
    time.sleep(2.2)
    p.send(C.ack(5, C.PUBREL, 4))
    assert p.expect(C.PUBCOMP, pid=4).rc == 0


# --------------------------------------------------------------- topic alias
ALIAS = pytest.mark.optional("topic alias from client to server")


def alias_client(mq):
    c = mq.client()
    n = c.connack.props.get("topic_alias_maximum", 0)
    assert n > 0, "the server announces no Topic Alias Maximum"
    return c, n


@ALIAS
def test_MQTT_3_3_2_12_alias_is_accepted_and_used(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    c, _ = alias_client(mq)
    c.publish(t, b"1", 1, p={"topic_alias": 1})
    c.publish("", b"2", 1, p={"topic_alias": 1})
    c.publish("", b"3", 0, p={"topic_alias": 1})
    got = s.recv_n(3)
    assert [(m.topic, m.payload) for m in got] == [(t, b"1"), (t, b"2"), (t, b"3")]
    assert all("topic_alias" not in m.props for m in got), "[MQTT-3.1.2-27]"


@ALIAS
def test_MQTT_3_3_2_alias_may_be_mapped_again(mq):
    s = mq.client()
    s.subscribe(mq.topic("#"), 1)
    c, _ = alias_client(mq)
    c.publish(mq.topic("a"), b"1", 1, p={"topic_alias": 1})
    c.publish(mq.topic("b"), b"2", 1, p={"topic_alias": 1})
    c.publish("", b"3", 1, p={"topic_alias": 1})
    assert [m.topic[-1] for m in s.recv_n(3)] == ["a", "b", "b"]


@ALIAS
def test_MQTT_3_3_2_plain_publish_does_not_change_an_alias(mq):
    s = mq.client()
    s.subscribe(mq.topic("#"), 1)
    c, _ = alias_client(mq)
    c.publish(mq.topic("a"), b"1", 1, p={"topic_alias": 1})
    c.publish(mq.topic("b"), b"2", 1)
    c.publish("", b"3", 1, p={"topic_alias": 1})
    assert [m.topic[-1] for m in s.recv_n(3)] == ["a", "b", "a"]


def test_MQTT_3_3_2_8_alias_0_closes(mq):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", p={"topic_alias": 0}))
    c.closed({0x81, 0x82, 0x94})


def test_MQTT_3_3_2_unknown_alias_closes(mq):
    c = mq.client()
    c.send(C.publish(5, "", b"x", p={"topic_alias": 1}))
    c.closed({0x82, 0x90, 0x94})


@ALIAS
def test_MQTT_3_3_2_7_aliases_end_with_the_connection(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    a = mq.client(p={"session_expiry": 60})
    a.publish(t, b"1", 1, p={"topic_alias": 1})
    a.disconnect()
    b = mq.open(cid=a.cid)
    assert b.connect(clean=False).session_present == 1
    b.send(C.publish(5, "", b"2", p={"topic_alias": 1}))
    b.closed({0x82, 0x90, 0x94})
    assert [m.payload for m in s.drain(1)] == [b"1"]


@ALIAS
def test_MQTT_3_3_2_aliases_are_per_connection(mq):
    s = mq.client()
    s.subscribe(mq.topic("#"), 1)
    c1, _ = alias_client(mq)
    c2, _ = alias_client(mq)
    c1.publish(mq.topic("a"), b"1", 1, p={"topic_alias": 1})
    c2.publish(mq.topic("b"), b"2", 1, p={"topic_alias": 1})
    c1.publish("", b"3", 1, p={"topic_alias": 1})
    c2.publish("", b"4", 1, p={"topic_alias": 1})
    assert [m.topic[-1] for m in s.recv_n(4)] == ["a", "b", "a", "b"]


@ALIAS
def test_MQTT_3_3_2_retained_message_set_through_an_alias(mq):
    t = mq.topic()
    c, _ = alias_client(mq)
    c.publish(t, b"1", 1, p={"topic_alias": 1})
    c.publish("", b"r", 1, retain=True, p={"topic_alias": 1})
    mq.retained.discard("")
    mq.retained.add(t)
    s = mq.client()
    s.subscribe(t, 1)
    m = s.recv()
    assert (m.topic, m.payload) == (t, b"r")


def test_MQTT_3_1_2_26_aliases_to_a_client_stay_in_its_maximum(mq):
    s = mq.client(p={"topic_alias_maximum": 2})
    s.subscribe(mq.topic("#"), 0)
    p = mq.client()
    want = []
    for i in range(12):
        p.publish(mq.topic(f"x{i % 4}"), b"%d" % i, 0)
        want.append(mq.topic(f"x{i % 4}"))
    known = {}
    got = []
    for m in s.recv_n(12):
        al = m.props.get("topic_alias")
        if al is not None:
            assert 1 <= al <= 2, f"alias {al} above the client's maximum 2"
            if m.topic:
                known[al] = m.topic
        got.append(m.topic or known[al])
    assert got == want


# ------------------------------------------------ response, content, user data

def test_MQTT_3_3_2_15_response_topic_is_forwarded(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1, p={"response_topic": mq.topic("re/ply")})
    assert s.recv().props["response_topic"] == mq.topic("re/ply")


def test_MQTT_3_3_2_16_correlation_data_is_forwarded(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    p = mq.client()
    for data in (b"", b"\x00\x01\xff", bytes(range(256)) * 8):
        p.publish(t, b"x", 1, p={"response_topic": "r", "correlation_data": data})
        assert s.recv().props["correlation_data"] == data


@pytest.mark.parametrize("bad", [b"a\xff", b"\xed\xa0\x80", b"a\x00"], ids=["ff", "surrogate", "nul"])
def test_MQTT_3_3_2_13_response_topic_must_be_utf8(mq, bad):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 1, pid=1, p={"response_topic": bad}))
    c.closed({0x81, 0x82, 0x90})


def test_MQTT_3_3_2_20_content_type_is_forwarded(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1, p={"content_type": "application/vnd.x+json; é"})
    assert s.recv().props["content_type"] == "application/vnd.x+json; é"


@pytest.mark.parametrize("bad", [b"a\xff", b"\xed\xa0\x80", b"a\x00"], ids=["ff", "surrogate", "nul"])
def test_MQTT_3_3_2_19_content_type_must_be_utf8(mq, bad):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 1, pid=1, p={"content_type": bad}))
    c.closed()


def test_MQTT_3_3_2_17_properties_survive_the_offline_queue(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 1)
    a.disconnect()
    want = {"payload_format": 1, "content_type": "c", "response_topic": "r",
            "correlation_data": b"d", "user_property": [("k", "v"), ("k", "w")]}
    mq.client().publish(t, b"x", 1, p=want)
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    assert b.recv().props == want


def test_MQTT_3_3_2_no_properties_are_invented(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    assert s.recv().props == {}


TWICE = [("payload_format", 1), ("message_expiry", 5), ("topic_alias", 1), ("response_topic", "r"),
         ("correlation_data", b"c"), ("content_type", "t")]


@pytest.mark.parametrize("item", TWICE, ids=[k for k, _ in TWICE])
def test_MQTT_3_3_2_property_sent_twice_closes(mq, item):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 1, pid=1, p=[item, item]))
    c.closed({0x81, 0x82, 0x94})


@pytest.mark.parametrize("ident", [0x00, 0x04, 0x2B, 0x7F])
def test_MQTT_2_2_2_unknown_property_closes(mq, ident):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 1, pid=1, p=bytes([ident, 0])))
    c.closed()


@pytest.mark.parametrize("block", [b"\x05", b"\x01\x01", b"\x7f\x26\x00", b"\xff\xff\xff\x7f"],
                         ids=["length-beyond", "value-missing", "string-cut", "huge"])
def test_MQTT_2_2_2_malformed_property_block_closes(mq, block):
    c = mq.client()
    body = C.string(mq.topic()) + C.u16(1) + block
    c.send(C.packet(0x32, body))
    c.closed()


def test_MQTT_2_2_2_1_missing_property_length_closes(mq):
    c = mq.client()
    c.send(C.packet(0x32, C.string(mq.topic()) + C.u16(1)))
    c.closed()


def test_MQTT_3_3_4_6_subscription_identifier_from_a_client_closes(mq):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 1, pid=1, p={"subscription_id": 1}))
    c.closed()


@pytest.mark.should
def test_MQTT_3_3_2_3_payload_format_2_closes(mq):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 1, pid=1, p={"payload_format": 2}))
    c.closed()


# ----------------------------------------------------------------- QoS flows

@pytest.mark.parametrize("pid", [1, 256, 65535])
def test_MQTT_2_2_1_5_acknowledgements_have_the_packet_id(mq, pid):
    c = mq.client()
    c.publish(mq.topic(), b"x", 1, pid=pid)
    c.publish(mq.topic(), b"x", 2, pid=pid)


@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_2_2_1_3_packet_id_0_closes(mq, qos):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", qos, pid=0))
    c.closed()


@pytest.mark.optional("reason code 0x10")
@pytest.mark.parametrize("qos", [1, 2])
def test_MQTT_3_4_2_1_no_matching_subscribers_0x10(mq, qos):
    """the topic begins with $ because a test that runs in parallel may subscribe to #"""
    assert mq.client().publish(f"$ct/{mq.uid}/nobody", b"x", qos) == 0x10


def test_MQTT_4_3_2_5_packet_id_is_free_again_after_puback(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    p = mq.client()
    for i in range(3):
        p.publish(t, b"%d" % i, 1, pid=5, dup=i > 0)
    assert [m.payload for m in s.drain(3)] == [b"0", b"1", b"2"]


def test_MQTT_4_3_3_10_duplicate_qos_2_publish_is_delivered_once(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    p.send(C.publish(5, t, b"once", 2, pid=7))
    assert p.expect(C.PUBREC, pid=7).rc == 0
    p.send(C.publish(5, t, b"once", 2, pid=7, dup=True))
    p.expect(C.PUBREC, pid=7)
    p.send(C.ack(5, C.PUBREL, 7))
    p.expect(C.PUBCOMP, pid=7)
    assert [m.payload for m in s.drain(1)] == [b"once"]


def test_MQTT_4_3_3_11_pubrel_for_an_unknown_packet_id(mq):
    c = mq.client()
    c.send(C.ack(5, C.PUBREL, 4242))
    assert c.expect(C.PUBCOMP, pid=4242).rc in (0x00, 0x92)


@pytest.mark.should
def test_MQTT_3_7_2_1_pubrel_for_an_unknown_packet_id_gets_0x92(mq):
    c = mq.client()
    c.send(C.ack(5, C.PUBREL, 4242))
    assert c.expect(C.PUBCOMP, pid=4242).rc == 0x92


@pytest.mark.should
def test_MQTT_3_6_2_1_pubrec_for_an_unknown_packet_id_gets_0x92(mq):
    c = mq.client()
    c.send(C.ack(5, C.PUBREC, 4242))
    assert c.expect(C.PUBREL, pid=4242).rc == 0x92


def test_MQTT_4_3_3_pubrec_with_an_error_ends_the_delivery(mq):
    t = mq.topic()
    s = mq.client(p={"session_expiry": 60})
    s.subscribe(t, 2)
    mq.client().publish(t, b"x", 2)
    m = s.recv(ack=False)
    s.send(C.ack(5, C.PUBREC, m.pid, 0x80))
    s.nothing()
    s.drop()
    b = mq.open(cid=s.cid)
    b.connect(clean=False)
    b.nothing()


def test_MQTT_4_4_0_2_puback_with_an_error_ends_the_delivery(mq):
    t = mq.topic()
    s = mq.client(p={"session_expiry": 60})
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    m = s.recv(ack=False)
    s.send(C.ack(5, C.PUBACK, m.pid, 0x83))
    s.ping()
    s.drop()
    b = mq.open(cid=s.cid)
    b.connect(clean=False)
    b.nothing()


@pytest.mark.parametrize("form", ["short", "reason", "empty-properties", "properties"])
def test_MQTT_3_6_2_pubrel_of_every_form_is_understood(mq, form):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 2)
    p = mq.client()
    p.send(C.publish(5, t, b"x", 2, pid=3))
    p.expect(C.PUBREC, pid=3)
    p.send(C.ack(5, C.PUBREL, 3, *{
        "short": (), "reason": (0x00,), "empty-properties": (0x00, {}),
        "properties": (0x00, {"reason_string": "ok", "user_property": [("k", "v")]})}[form]))
    assert p.expect(C.PUBCOMP, pid=3).rc == 0
    assert s.recv().payload == b"x"


@pytest.mark.should
@pytest.mark.parametrize("kind,rc", [(C.PUBACK, 0x55), (C.PUBREC, 0x01), (C.PUBREL, 0x80),
                                     (C.PUBCOMP, 0x10)], ids=["puback", "pubrec", "pubrel", "pubcomp"])
def test_MQTT_3_4_2_1_reason_code_of_another_packet_closes(mq, kind, rc):
    t = mq.topic()
    c = mq.client()
    c.subscribe(t, 2)
    p = mq.client()
    if kind == C.PUBREL:
        c.send(C.publish(5, t, b"x", 2, pid=9))
        c.expect(C.PUBREC)
        pid = 9
    else:
        p.publish(t, b"x", 1 if kind == C.PUBACK else 2)
        pid = c.recv(ack=False).pid
        if kind == C.PUBCOMP:
            c.send(C.ack(5, C.PUBREC, pid))
            c.expect(C.PUBREL)
    c.send(C.ack(5, kind, pid, rc))
    c.closed()


@pytest.mark.parametrize("kind", [C.PUBACK, C.PUBREC, C.PUBREL, C.PUBCOMP],
                         ids=["puback", "pubrec", "pubrel", "pubcomp"])
def test_MQTT_2_2_2_property_not_allowed_in_acknowledgement_closes(mq, kind):
    c = mq.client()
    c.send(C.ack(5, kind, 1, 0, [("topic_alias", 1)]))
    c.closed()


@pytest.mark.parametrize("first", [0x60, 0x61, 0x63, 0x6A])
def test_MQTT_3_6_1_1_pubrel_flags_must_be_0010(mq, first):
    c = mq.client()
    c.send(C.publish(5, mq.topic(), b"x", 2, pid=3))
    c.expect(C.PUBREC, pid=3)
    c.send(C.ack(5, C.PUBREL, 3, first=first))
    c.closed()


def test_MQTT_4_4_0_1_exchanges_are_resumed_in_order(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    p = mq.client()
    for i in range(6):
        p.publish(t, b"%d" % i, 1 + i % 2)
    first = a.recv_n(6, ack=False)
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False, p={"session_expiry": 60})
    again = b.recv_n(6)
    assert [(m.pid, m.payload, m.dup) for m in again] == [(m.pid, m.payload, 1) for m in first]


def test_MQTT_4_4_0_1_unacknowledged_pubrel_is_resent(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 2)
    mq.client().publish(t, b"x", 2)
    m = a.recv(ack=False)
    a.send(C.ack(5, C.PUBREC, m.pid))
    a.expect(C.PUBREL, pid=m.pid)
    a.drop()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    b.expect(C.PUBREL, pid=m.pid)
    b.send(C.ack(5, C.PUBCOMP, m.pid))
    b.nothing()


@pytest.mark.slow
def test_MQTT_4_4_0_1_nothing_is_resent_while_connected(mq):
    t = mq.topic()
    a = mq.client()
    a.subscribe(t, 2)
    p = mq.client()
    p.publish(t, b"1", 1)
    p.publish(t, b"2", 2)
    a.recv_n(2, ack=False)
    a.nothing(quiet=4)


def test_MQTT_4_6_0_2_acknowledgements_come_in_order(mq):
    p = mq.client()
    t = mq.topic()
    n = min(20, p.connack.props.get("receive_maximum", 20))
    p.send(b"".join(C.publish(5, t, b"x", 1, pid=i) for i in range(1, n + 1)))
    assert [p.expect(C.PUBACK).pid for _ in range(n)] == list(range(1, n + 1))


@pytest.mark.optional("payload format validation")
def test_MQTT_3_3_2_3_ill_formed_text_payload_is_refused_with_0x99(mq):
    """a server MAY check; if it does it answers 0x99"""
    assert mq.client().publish(mq.topic(), b"\xff\xfe", 1, p={"payload_format": 1}) == 0x99
