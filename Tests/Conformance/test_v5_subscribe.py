"""MQTT 5.0, sections 3.8 to 3.11, 4.7 and 4.8: SUBSCRIBE, UNSUBSCRIBE,
subscription options and identifiers, shared subscriptions."""

import time
from collections import Counter

import pytest

import codec as C
from codec import subopts as O
from harness import Closed

VER = 5
pytestmark = pytest.mark.v5


def refused(c, filt, opt=0, p=None):
    """the subscription is refused: an error code in SUBACK, or the connection closes"""
    c.send(C.subscribe(5, 1, [(filt, opt)], p))
    try:
        a = c.expect(C.SUBACK)
    except (Closed, AssertionError) as e:
        if isinstance(e, Closed) or "DISCONNECT" in str(e):
            return None
        raise
    assert a.rcs[0] >= 0x80, f"granted {filt!r}: {a.rcs}"
    return a.rcs[0]


@pytest.mark.parametrize("first", [0x80, 0x81, 0x83, 0x8A])
def test_MQTT_3_8_1_1_subscribe_flags_must_be_0010(mq, first):
    c = mq.client()
    c.send(C.subscribe(5, 1, [(mq.topic(), 0)], first=first))
    c.closed()


def test_MQTT_3_8_3_2_subscribe_without_filters_closes(mq):
    c = mq.client()
    c.send(C.subscribe(5, 1, []))
    c.closed()


def test_MQTT_3_8_3_3_no_local(mq):
    t = mq.topic()
    a, b = mq.client(), mq.client()
    a.subscribe([(t, O(1, nl=True))])
    b.subscribe([(t, O(1, nl=False))])
    a.publish(t, b"from a", 1)
    b.publish(t, b"from b", 1)
    assert [m.payload for m in a.drain(1)] == [b"from b"]
    assert sorted(m.payload for m in b.drain(2)) == [b"from a", b"from b"]


def test_MQTT_3_8_3_3_no_local_holds_over_a_reconnect(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe([(t, O(1, nl=True))])
    a.disconnect()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    b.publish(t, b"own", 1)
    b.nothing()


@pytest.mark.parametrize("rap", [False, True])
@pytest.mark.parametrize("retain", [False, True])
def test_MQTT_3_3_1_12_retain_as_published(mq, rap, retain):
    t = mq.topic()
    s = mq.client()
    s.subscribe([(t, O(1, rap=rap))])
    mq.client().publish(t, b"x", 1, retain=retain)
    assert s.recv().retain == (1 if rap and retain else 0)


@pytest.mark.parametrize("rap", [False, True])
def test_MQTT_3_3_1_8_retained_message_on_subscribe_has_retain_1(mq, rap):
    t = mq.topic()
    mq.client().publish(t, b"x", 1, retain=True)
    s = mq.client()
    s.subscribe([(t, O(1, rap=rap))])
    assert s.recv().retain == 1


def test_MQTT_3_3_1_9_retain_handling_0_sends_each_time(mq):
    t = mq.topic()
    mq.client().publish(t, b"x", 1, retain=True)
    s = mq.client()
    for _ in range(2):
        s.subscribe([(t, O(1, rh=0))])
        assert s.recv().payload == b"x"


def test_MQTT_3_3_1_10_retain_handling_1_over_a_session(mq):
    t = mq.topic()
    mq.client().publish(t, b"x", 1, retain=True)
    a = mq.client(p={"session_expiry": 60})
    a.subscribe([(t, O(1, rh=1))])
    a.recv()
    a.ping()
    a.disconnect()
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    b.subscribe([(t, O(1, rh=1))])
    b.nothing()


def test_MQTT_3_3_1_11_retain_handling_2_never_sends(mq):
    t = mq.topic()
    mq.client().publish(t, b"x", 1, retain=True)
    s = mq.client()
    s.subscribe([(t, O(1, rh=2))])
    s.nothing()
    mq.client().publish(t, b"live", 1)
    assert s.recv().payload == b"live"


@pytest.mark.parametrize("opt", [0x40, 0x80, 0xC0])
def test_MQTT_3_8_3_5_reserved_option_bits_close(mq, opt):
    c = mq.client()
    c.send(C.subscribe(5, 1, [(mq.topic(), opt)]))
    c.closed()


def test_MQTT_3_8_3_1_retain_handling_3_closes(mq):
    c = mq.client()
    c.send(C.subscribe(5, 1, [(mq.topic(), 0x30)]))
    c.closed()


@pytest.mark.parametrize("pid", [1, 256, 65535])
def test_MQTT_3_8_4_2_suback_has_the_packet_id(mq, pid):
    mq.client().subscribe(mq.topic(), 0, pid=pid)


def test_MQTT_2_2_1_3_subscribe_with_packet_id_0_closes(mq):
    c = mq.client()
    c.send(C.subscribe(5, 0, [(mq.topic(), 0)]))
    c.closed()


def test_MQTT_3_8_4_3_replacement_loses_no_messages(mq):
    t = mq.topic()
    s, p = mq.client(), mq.client()
    s.subscribe(t, 1)
    n = 30
    p.send(b"".join(C.publish(5, t, b"%d" % i, 1, pid=i + 1) for i in range(n // 2)))
    s.subscribe(t, 1)
    p.send(b"".join(C.publish(5, t, b"%d" % i, 1, pid=i + 1) for i in range(n // 2, n)))
    assert [int(m.payload) for m in s.recv_n(n)] == list(range(n))


def test_MQTT_3_8_4_5_several_filters_get_one_suback(mq):
    s = mq.client()
    a = s.subscribe([(mq.topic("a"), 0), (mq.topic("b"), 1), (mq.topic("c"), 2)])
    assert a.rcs == [0, 1, 2]
    s.nothing()


def test_MQTT_3_9_3_1_reason_codes_are_in_filter_order(mq):
    s = mq.client()
    fs = [(mq.topic(f"o{i}"), (i * 2) % 3) for i in range(7)]
    assert s.subscribe(fs).rcs == [o for _, o in fs]


@pytest.mark.parametrize("sub", [0, 1, 2])
@pytest.mark.parametrize("pub", [0, 1, 2])
def test_MQTT_3_8_4_8_delivered_qos_is_the_minimum(mq, pub, sub):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, sub)
    mq.client().publish(t, b"x", pub)
    assert s.recv().qos == min(pub, sub)


def test_MQTT_3_3_4_2_overlapping_subscriptions_respect_the_maximum_qos(mq):
    s = mq.client()
    s.subscribe([(mq.topic("#"), 2), (mq.topic("a/+"), 1), (mq.topic("a/b"), 0)])
    mq.client().publish(mq.topic("a/b"), b"x", 2)
    qoss = sorted(m.qos for m in s.drain(1))
    assert qoss in ([2], [0, 1, 2]), qoss


@pytest.mark.parametrize("f,t,want", [
    ("a/#", "a", True), ("a/#", "a/b/c", True), ("a/#", "ab", False), ("a/+", "a/", True),
    ("a/+", "a", False), ("+/+", "/x", True), ("+/b/#", "a/b", True), ("a//c", "a//c", True),
    ("a/+/c", "a//c", True), ("A", "a", False), ("a b", "a b", True), ("é", "e\u0301", False),
    ("+/$x", "a/$x", True), ("\ufeffa", "a", False)])
def test_MQTT_4_7_filter_matching(mq, f, t, want):
    s = mq.client()
    s.subscribe(mq.topic(f), 1)
    mq.client().publish(mq.topic(t), b"x", 1)
    if want:
        assert s.recv().topic == mq.topic(t)
    else:
        s.nothing()


@pytest.mark.parametrize("f", ["#", "+/%s/x", "+/#"])
def test_MQTT_4_7_2_1_leading_wildcard_does_not_match_dollar_topics(mq, f):
    s = mq.client()
    s.subscribe(f.replace("%s", mq.uid), 0)
    mq.client().send_lossy(C.publish(5, f"$ct/{mq.uid}/x", b"dollar", 1, pid=1))
    mq.client().publish(f"ct/{mq.uid}/x", b"plain", 1)
    start = time.monotonic()
    seen = []
    while time.monotonic() - start < (1.0 if seen else mq.timeout):
        m = s.read(0.2)
        if m is not None and m.type == C.PUBLISH:
            assert not m.topic.startswith("$"), f"{f} matched {m.topic}"
            if mq.uid in m.topic:
                if not seen:
                    start = time.monotonic()
                seen.append(m.payload)
        elif seen:
            break
    assert seen == [b"plain"]


# --------------------------------------------------- subscription identifiers
SUBID = pytest.mark.optional("subscription identifiers")


@SUBID
@pytest.mark.parametrize("ident", [1, 127, 128, 16384, 268435455])
def test_MQTT_3_3_4_3_identifier_is_sent_with_the_message(mq, ident):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1, p={"subscription_id": ident})
    mq.client().publish(t, b"x", 1)
    assert s.recv().props.get("subscription_id") == [ident]


@SUBID
def test_MQTT_3_3_4_4_identifiers_of_all_matching_subscriptions(mq):
    s = mq.client()
    s.subscribe(mq.topic("a/#"), 1, p={"subscription_id": 10})
    s.subscribe(mq.topic("a/+"), 1, p={"subscription_id": 20})
    s.subscribe(mq.topic("a/b"), 1)
    s.subscribe(mq.topic("other"), 1, p={"subscription_id": 30})
    mq.client().publish(mq.topic("a/b"), b"x", 1)
    ms = s.drain(1)
    ids = sorted(i for m in ms for i in m.props.get("subscription_id", []))
    assert ids == [10, 20]
    assert len(ms) in (1, 3)
    if len(ms) == 3:
        assert all(len(m.props.get("subscription_id", [])) <= 1 for m in ms)


@SUBID
def test_MQTT_3_3_4_3_subscription_without_identifier_sends_none(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(mq.topic("elsewhere"), 1, p={"subscription_id": 9})
    s.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    assert "subscription_id" not in s.recv().props


@SUBID
def test_MQTT_3_3_4_3_identifier_comes_with_retained_messages(mq):
    t = mq.topic()
    mq.client().publish(t, b"r", 1, retain=True)
    s = mq.client()
    s.subscribe(t, 1, p={"subscription_id": 77})
    m = s.recv()
    assert (m.retain, m.props.get("subscription_id")) == (1, [77])


@SUBID
def test_MQTT_3_3_4_3_identifier_is_kept_in_the_session(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(t, 1, p={"subscription_id": 77})
    a.disconnect()
    mq.client().publish(t, b"x", 1)
    b = mq.open(cid=a.cid)
    b.connect(clean=False)
    assert b.recv().props.get("subscription_id") == [77]


@SUBID
def test_MQTT_3_3_4_3_one_identifier_for_all_filters_of_a_packet(mq):
    s = mq.client()
    s.subscribe([(mq.topic("a"), 1), (mq.topic("b"), 1)], p={"subscription_id": 5})
    p = mq.client()
    p.publish(mq.topic("a"), b"x", 1)
    p.publish(mq.topic("b"), b"x", 1)
    assert [m.props.get("subscription_id") for m in s.recv_n(2)] == [[5], [5]]


def test_MQTT_3_8_2_1_subscription_identifier_sent_twice_closes(mq):
    c = mq.client()
    c.send(C.subscribe(5, 1, [(mq.topic(), 0)], [("subscription_id", 1), ("subscription_id", 2)]))
    c.closed()


@pytest.mark.parametrize("item", [("topic_alias", 1), ("session_expiry", 1), ("reason_string", "x"),
                                  ("payload_format", 1)], ids=lambda i: i[0])
def test_MQTT_2_2_2_property_not_allowed_in_subscribe_closes(mq, item):
    c = mq.client()
    c.send(C.subscribe(5, 1, [(mq.topic(), 0)], [item]))
    c.closed()


def test_MQTT_3_8_2_user_properties_in_subscribe_are_accepted(mq):
    mq.client().subscribe(mq.topic(), 1, p={"user_property": [("a", "b"), ("a", "c")]})


@pytest.mark.parametrize("body", [b"", b"\x00\x01", b"\x00\x01\x05", b"\x00\x01\x00\x00\x05ab",
                                  b"\x00\x01\x00\x00\x01a", b"\x00\x01\x02\x0b\x80"],
                         ids=["empty", "no-properties", "bad-length", "short-filter", "no-options",
                              "cut-identifier"])
def test_MQTT_4_13_1_1_truncated_subscribe_closes(mq, body):
    c = mq.client()
    c.send(C.packet(0x82, body))
    c.closed()


# ------------------------------------------------------- shared subscriptions
SHARED = pytest.mark.optional("shared subscriptions")


def share(mq, t, group=None):
    return f"$share/{group or 'g' + mq.uid}/{t}"


@SHARED
@pytest.mark.should
def test_MQTT_4_8_2_messages_are_spread_over_the_members(mq):
    """not normative: any distribution is allowed; every member should get some"""
    t = mq.topic()
    ms = [mq.client() for _ in range(3)]
    for m in ms:
        m.subscribe(share(mq, t), 0)
    ps = [mq.client() for _ in range(4)]
    for i in range(200):
        ps[i % 4].publish(t, b"%d" % i, 0)
    counts = [len(received) for received in mq.drain(ms, 200)]
    assert sum(counts) == 200
    assert min(counts) >= 10, counts


@SHARED
def test_MQTT_4_8_2_different_groups_each_get_a_copy(mq):
    t = mq.topic()
    a, b, c = mq.client(), mq.client(), mq.client()
    a.subscribe(share(mq, t, "g1" + mq.uid), 1)
    b.subscribe(share(mq, t, "g2" + mq.uid), 1)
    c.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    assert [s.recv().payload for s in (a, b, c)] == [b"x"] * 3


@SHARED
def test_MQTT_4_8_2_member_with_a_plain_subscription_gets_both(mq):
    t = mq.topic()
    a = mq.client()
    a.subscribe(share(mq, t), 1)
    a.subscribe(t, 1)
    mq.client().publish(t, b"x", 1)
    assert len(a.drain(2)) == 2


@SHARED
def test_MQTT_4_8_2_retained_messages_are_not_sent_to_a_shared_subscription(mq):
    """section 4.8.2 with 3.3.1.3: no retained message for a shared subscription"""
    t = mq.topic()
    mq.client().publish(t, b"r", 1, retain=True)
    a = mq.client()
    a.subscribe(share(mq, t), 1)
    a.nothing()


@SHARED
def test_MQTT_3_8_3_4_no_local_on_a_shared_subscription_closes(mq):
    c = mq.client()
    c.send(C.subscribe(5, 1, [(share(mq, mq.topic()), O(0, nl=True))]))
    c.closed({0x82})


@SHARED
@pytest.mark.parametrize("f", ["$share//a", "$share/", "$share/g", "$share/g/", "$share/+/a",
                               "$share/#/a", "$share/a+b/c", "$share/g/a+"])
def test_MQTT_4_8_2_1_malformed_shared_filter_is_refused(mq, f):
    assert refused(mq.client(), f) in (None, 0x8F, 0x80)


@SHARED
def test_MQTT_4_8_2_a_closed_member_gets_no_more(mq):
    t = mq.topic()
    a, b = mq.client(), mq.client()
    a.subscribe(share(mq, t), 1)
    b.subscribe(share(mq, t), 1)
    a.disconnect()
    p = mq.client()
    for i in range(10):
        p.publish(t, b"%d" % i, 1)
    assert len(b.drain(10)) == 10


@SHARED
def test_MQTT_4_8_2_4_delivery_is_completed_when_the_member_returns(mq):
    t = mq.topic()
    a = mq.client(p={"session_expiry": 60})
    a.subscribe(share(mq, t), 2)
    mq.client().publish(t, b"x", 2)
    m = a.recv(ack=False)
    a.send(C.ack(5, C.PUBREC, m.pid))
    a.expect(C.PUBREL, pid=m.pid)
    b = mq.client()
    b.subscribe(share(mq, t), 2)
    a.drop()
    a2 = mq.open(cid=a.cid)
    a2.connect(clean=False)
    a2.expect(C.PUBREL, pid=m.pid)
    a2.send(C.ack(5, C.PUBCOMP, m.pid))
    b.nothing()


@SHARED
def test_MQTT_4_8_2_6_refused_message_goes_to_no_other_member(mq):
    t = mq.topic()
    a = mq.client()
    a.subscribe(share(mq, t), 1)
    mq.client().publish(t, b"x", 1)
    m = a.recv(ack=False)
    b = mq.client()
    b.subscribe(share(mq, t), 1)
    a.send(C.ack(5, C.PUBACK, m.pid, 0x97))
    b.nothing()
    a.nothing()


@SHARED
def test_MQTT_4_8_2_wildcard_filter_in_a_shared_subscription(mq):
    a = mq.client()
    a.subscribe(share(mq, mq.topic("w/+/x/#")), 1)
    p = mq.client()
    p.publish(mq.topic("w/1/x"), b"1", 1)
    p.publish(mq.topic("w/1/y"), b"no", 1)
    p.publish(mq.topic("w/2/x/z"), b"2", 1)
    assert [m.payload for m in a.drain(2)] == [b"1", b"2"]


@SHARED
def test_MQTT_4_8_2_subscription_identifier_with_a_shared_subscription(mq):
    t = mq.topic()
    a = mq.client()
    a.subscribe(share(mq, t), 1, p={"subscription_id": 42})
    mq.client().publish(t, b"x", 1)
    assert a.recv().props.get("subscription_id") == [42]


def test_MQTT_4_8_2_publish_to_share_is_no_subscription(mq):
    """a topic name that starts with $share does not reach the group"""
    t = mq.topic()
    a = mq.client()
    a.subscribe(share(mq, t), 1)
    mq.client().send_lossy(C.publish(5, share(mq, t), b"no", 1, pid=1))
    a.nothing()


# ---------------------------------------------------------------- UNSUBSCRIBE

@pytest.mark.parametrize("bad", [b"a\xff", b"\xed\xa0\x80", b"a\x00b"], ids=["ff", "surrogate", "nul"])
def test_MQTT_3_10_3_1_unsubscribe_filter_must_be_utf8(mq, bad):
    c = mq.client()
    c.send(C.unsubscribe(5, 1, [bad]))
    c.closed({0x81, 0x82, 0x8F})


def test_MQTT_3_10_3_2_unsubscribe_without_filters_closes(mq):
    c = mq.client()
    c.send(C.unsubscribe(5, 1, []))
    c.closed()


def test_MQTT_2_2_1_3_unsubscribe_with_packet_id_0_closes(mq):
    c = mq.client()
    c.send(C.unsubscribe(5, 0, [mq.topic()]))
    c.closed()


def test_MQTT_3_10_4_1_only_an_identical_filter_is_removed(mq):
    s = mq.client()
    s.subscribe(mq.topic("a/b"), 1)
    assert s.unsubscribe([mq.topic("a/+"), mq.topic("#")]).rcs == [0x11, 0x11]
    mq.client().publish(mq.topic("a/b"), b"x", 1)
    assert s.recv().payload == b"x"


def test_MQTT_3_10_4_2_no_new_messages_after_unsuback(mq):
    t = mq.topic()
    s = mq.client()
    s.subscribe(t, 1)
    s.unsubscribe(t)
    mq.client().publish(t, b"x", 1)
    s.nothing()


@pytest.mark.parametrize("pid", [1, 256, 65535])
def test_MQTT_3_10_4_5_unsuback_has_the_packet_id(mq, pid):
    mq.client().unsubscribe(mq.topic(), pid=pid)


def test_MQTT_3_10_2_user_properties_in_unsubscribe_are_accepted(mq):
    mq.client().unsubscribe(mq.topic(), p={"user_property": [("a", "b"), ("a", "c")]})


@SHARED
@pytest.mark.should
def test_MQTT_4_8_2_two_publishers_and_many_messages_lose_nothing(mq):
    t = mq.topic()
    ms = [mq.client() for _ in range(4)]
    for m in ms:
        m.subscribe(share(mq, t), 1)
    for k in range(2):
        p = mq.client()
        for i in range(100):
            p.publish(t, b"%d-%d" % (k, i), 1)
    got = Counter(m.payload for received in mq.drain(ms, 200) for m in received)
    assert len(got) == 200 and set(got.values()) == {1}
