"""SUBSCRIBE, UNSUBSCRIBE and what matches, statement by statement; numbers as in test_statements_connect.py."""

import pytest

from support.mqtt import PUBACK, PUBLISH, SUBACK, SUBSCRIBE, UNSUBACK, UNSUBSCRIBE, Wire, number, packet, text, unique

both = pytest.mark.parametrize("version", [4, 5])


def misshapen(version) -> dict[str, bytes]:
    """What is wrong → the packet."""
    end = b"\0" if version == 5 else b""

    def subscribe(*filters, options=0, flags=2, identifier=1) -> bytes:
        return packet(SUBSCRIBE, flags, number(identifier) + end + b"".join(text(item) + bytes([options]) for item in filters))

    def unsubscribe(*filters, flags=2, identifier=1) -> bytes:
        return packet(UNSUBSCRIBE, flags, number(identifier) + end + b"".join(map(text, filters)))

    return {
        # [MQTT-3.8.1-1] [MQTT3-3.8.1-1] [MQTT-3.10.1-1] [MQTT3-3.10.1-1]
        "flags of SUBSCRIBE": subscribe("t", flags=0),
        "flags of UNSUBSCRIBE": unsubscribe("t", flags=3),
        # [MQTT-2.2.1-3] [MQTT3-2.3.1-1]
        "SUBSCRIBE with identifier 0": subscribe("t", identifier=0),
        "UNSUBSCRIBE with identifier 0": unsubscribe("t", identifier=0),
        # [MQTT-3.8.3-2] [MQTT3-3.8.3-3] [MQTT-3.10.3-2] [MQTT3-3.10.3-2]
        "SUBSCRIBE without a filter": subscribe(),
        "UNSUBSCRIBE without a filter": unsubscribe(),
        "a filter without options": packet(SUBSCRIBE, 2, number(1) + end + text("t")),
        # [MQTT-3.8.3-5] [MQTT3-3.8.3-4]
        "reserved options": subscribe("t", options=0xC0),
        "QoS 3": subscribe("t", options=3),
        # [MQTT-3.8.3-1] [MQTT3-3.8.3-1] [MQTT-3.10.3-1] [MQTT3-3.10.3-1]
        "a filter that is not UTF-8": subscribe(b"\xff"),
        "a filter of UNSUBSCRIBE that is not UTF-8": unsubscribe(b"\xff"),
        # [MQTT-4.7.3-1] [MQTT-4.7.3-2] [MQTT3-4.7.3-1] [MQTT3-4.7.3-2]
        "a filter without a character": subscribe(""),
        "a filter with U+0000": subscribe("a\0"),
        # [MQTT-4.7.1-1] [MQTT3-4.7.1-2]
        "# before the end": subscribe("a/#/b"),
        "# in a level": subscribe("a/b#"),
        # [MQTT-4.7.1-2] [MQTT3-4.7.1-3]
        "+ in a level": subscribe("a/b+/c"),
        # [MQTT-4.8.2-1]
        "a share without a name": subscribe("$share//t"),
        "a share without a filter": subscribe("$share/g"),
        "a share with an empty filter": subscribe("$share/g/"),
        # [MQTT-4.8.2-2]
        "a share's name with a wildcard": subscribe("$share/g+/t"),
        "a share whose filter is none": subscribe("$share/g/a/#/b"),
    }


@both
@pytest.mark.parametrize("what", misshapen(5))
def test_a_misshapen_subscription_ends_the_connection(opened, version, what):
    """[MQTT-4.13.1-1] [MQTT3-4.8.0-1]"""
    c = opened(version=version)
    c.send(misshapen(version)[what])
    body = c.wait_closed()
    assert body is None if version == 4 else body[0] in (0x81, 0x82, 0x8F)
    assert not c.replies


MISUSED = {
    "no local on a share": number(1) + b"\0" + text("$share/g/t") + b"\x04",  # [MQTT-3.8.3-4]
    "retain handling 3": number(1) + b"\0" + text("t") + b"\x30",
    "identifier 0": number(1) + b"\x02\x0b\0" + text("t") + b"\0",
    "two identifiers": number(1) + b"\x04\x0b\1\x0b\2" + text("t") + b"\0",
    "a property of another packet": number(1) + b"\x02\x01\0" + text("t") + b"\0",
}


@pytest.mark.parametrize("what", MISUSED)
def test_options_that_must_not_be_end_the_connection(opened, what):
    c = opened()
    c.send(packet(SUBSCRIBE, 2, MISUSED[what]))
    assert c.wait_closed()[0] in (0x81, 0x82)


MATCHES = [
    ("a/b", "a/b a/b/ A/b a/bc"), ("a/+", "a/b a/ a/b/c a"), ("a/#", "a a/ a/b a/b/c ab"), ("+", "a /a a/b"), ("+/+", "a/b / /a a a/b/c"),
    ("/+", "/a / a /a/b"), ("/", "/ a //"), ("a//b", "a//b a/b a/x/b"), ("a/+/b", "a//b a/x/b a/b"), ("+/b/#", "a/b /b a/b/c b"),
    ("#", "a / a/b"), ("é", "é e\u0301"), ("\ufeffa", "\ufeffa a"), ("a b", "a"), ("$x/#", "$x/a $x x/a"), ("$x/+", "$x/a $y/a"),
]


def matches(wanted: list[str], levels: list[str]) -> bool:
    if not wanted or wanted == ["#"]:
        return bool(wanted) or not levels
    return bool(levels) and wanted[0] in ("+", levels[0]) and matches(wanted[1:], levels[1:])


@both
def test_topics_match_filters_character_by_character(opened, version):
    """[MQTT-3.3.2-3] [MQTT-4.7.1-1] [MQTT-4.7.1-2] [MQTT-4.7.2-1] [MQTT-4.7.3-4] [MQTT3-3.3.2-3] [MQTT3-4.7.1-2] [MQTT3-4.7.1-3]
    [MQTT3-4.7.2-1] [MQTT3-4.7.3-4]"""
    publisher = opened(version=version)
    # Below a level of its own, other tests' messages would match the wildcards at the front: each payload is a mark.
    mark = unique().encode()
    topics = sorted({topic for _, some in MATCHES for topic in some.split()})
    for wanted, _ in MATCHES:
        c = opened(version=version)
        c.subscribe(wanted)
        for topic in topics:
            publisher.publish(topic, mark)
        publisher.ping()
        last = unique("end")
        c.subscribe(last)
        publisher.publish(last, mark)
        c.until(lambda: any(m.topic == last for m in c.messages))
        got = sorted(m.topic for m in c.messages if m.payload == mark and m.topic != last)
        expected = [topic for topic in topics
                    if matches(wanted.split("/"), topic.split("/")) and not (topic[0] == "$" and wanted[0] in "+#")]
        assert got == expected, wanted
        c.close()


def test_the_broker_s_own_topics_need_their_name(opened):
    """[MQTT-4.7.2-1]"""
    c = opened()
    for wanted in ("#", "+/brokers", "+/brokers/#"):
        c.subscribe(wanted)
    c.ping()
    assert not [m.topic for m in c.messages if m.topic.startswith("$")]
    c.subscribe("$SYS/brokers/#")
    c.until(lambda: any(m.topic.startswith("$SYS/brokers") for m in c.messages))


@both
def test_a_topic_of_65535_bytes(opened, version):
    """[MQTT-4.7.3-3] [MQTT3-4.7.3-3]"""
    c, longest = opened(version=version), unique().ljust(65_535, "x")
    c.subscribe(longest)
    c.publish(longest, b"x")
    assert c.message().topic == longest


@both
def test_suback_says_what_was_granted_in_the_order_of_the_filters(opened, topic, version):
    """Many filters are many subscriptions, of which the last of the same filter counts. [MQTT-3.8.4-1] [MQTT-3.8.4-5] [MQTT-3.8.4-7]
    [MQTT-3.9.3-1] [MQTT3-3.8.4-4] [MQTT3-3.8.4-5] [MQTT3-3.9.3-1] [MQTT3-3.9.3-2]"""
    c = opened(version=version)
    entries = [(topic, 2), ("$exclusive/a", 0), (topic + "/+", 1), (topic, 0)]
    c.send(packet(SUBSCRIBE, 2, number(5) + (b"\0" if version == 5 else b"") + b"".join(text(f) + bytes([qos]) for f, qos in entries)))
    assert list(c.reply(SUBACK, 5))[version - 4:] == [2, 0x8F if version == 5 else 0x80, 1, 0]
    c.publish(topic, b"x", qos=2)
    c.ping()
    assert [m.qos for m in c.messages] == [0]


@both
def test_a_message_comes_at_the_lower_qos(opened, topic, version):
    """[MQTT-3.8.4-8] [MQTT3-3.8.4-6]"""
    for granted in range(3):
        c = opened(version=version)
        c.subscribe(topic, qos=granted)
        for published in range(3):
            c.publish(topic, b"x", qos=published)
            assert c.message().qos == min(granted, published)


@both
def test_a_new_subscription_replaces_one_of_the_same_filter(opened, topic, version):
    """And sends the retained messages anew. [MQTT-3.8.4-3] [MQTT3-3.8.4-3]"""
    c = opened(version=version)
    c.publish(topic, b"kept", qos=1, retain=True)
    for qos in (1, 0):
        c.subscribe(topic, qos=qos)
        assert [(m.payload, m.qos, m.retain) for m in [c.message()]] == [(b"kept", qos, True)]
    c.publish(topic, b"", qos=1, retain=True)
    c.ping()
    assert [m.qos for m in c.messages] == [0]


@both
def test_unsubscribing(opened, topic, version):
    """[MQTT-3.10.4-1] [MQTT-3.10.4-2] [MQTT-3.10.4-6] [MQTT3-3.10.4-1] [MQTT3-3.10.4-2] [MQTT3-3.10.4-5] [MQTT3-3.10.4-6]"""
    c, end = opened(version=version), b"\0" if version == 5 else b""
    c.subscribe(topic + "/+", topic + "/a", topic + "/b")
    for filters, codes in (([topic + "/c", topic + "/#"], b"\x11\x11"), ([topic + "/+", topic + "/a", topic + "/a"], b"\0\0\x11")):
        c.send(packet(UNSUBSCRIBE, 2, number(8) + end + b"".join(map(text, filters))))
        assert c.reply(UNSUBACK, 8) == (end + codes if version == 5 else b"")
    for name in ("a", "b", "c"):
        c.publish(f"{topic}/{name}", b"x")
    c.ping()
    assert [m.topic for m in c.messages] == [topic + "/b"]


@both
def test_what_was_begun_is_finished_after_unsubscribing(opened, topic, version):
    """[MQTT-3.10.4-3] [MQTT3-3.10.4-3]"""
    keep = {0x11: 60} if version == 5 else None
    c = opened(version=version, clean=False, acknowledge=False, properties=keep)
    c.subscribe(topic, qos=2)
    opened().publish(topic, b"begun", qos=2)
    c.message()
    c.unsubscribe(topic)
    c.close()
    back = opened(c.client_id, version=version, clean=False, properties=keep)
    got = back.message()
    assert (got.payload, got.duplicate) == (b"begun", True)


def test_no_local(opened, topic):
    """[MQTT-3.8.3-3]"""
    c, other = opened(properties={0x11: 60}), opened()
    c.subscribe(topic, options=4)
    for publisher in (c, other):
        publisher.publish(topic, publisher.client_id, qos=1, retain=publisher is c)
    assert c.message().payload == other.client_id.encode()
    # By the client identifier, so a new session of the same client does not get its own retained message either.
    again = opened(c.client_id)
    again.subscribe(topic, options=4)
    again.ping()
    assert not again.messages
    other.publish(topic, b"", retain=True)


def test_identifiers_of_all_matching_subscriptions_come_with_the_message(opened, topic):
    """[MQTT-3.3.4-2] [MQTT-3.3.4-3] [MQTT-3.3.4-4] [MQTT-3.3.4-5]"""
    c = opened()
    for identifier, (wanted, options) in enumerate([(topic, 0), (topic + "/#", 2), ("+", 4 | 1), ("#", 0)], 1):
        c.subscribe(wanted, options=options, properties={0x0B: identifier} if identifier < 4 else None)
    opened().publish(topic, b"x", qos=2)
    c.ping()
    c.until(lambda: sum(len(m.properties.get(0x0B, [])) for m in c.messages if m.topic == topic) == 3)
    got = [m for m in c.messages if m.topic == topic]
    assert sorted(i for m in got for i in m.properties[0x0B]) == [1, 2, 3]
    assert max(m.qos for m in got) == 2


def test_an_identifier_of_several_subscriptions_comes_once(opened, topic):
    """libmosquitto, and so `mosquitto_sub -t a -t b` with an identifier, drops a connection that repeats a property."""
    c = opened()
    c.subscribe(topic, properties={0x0B: 42})
    c.subscribe(topic + "/#", properties={0x0B: 42})
    opened().publish(topic, b"x", qos=1)
    assert c.message().properties[0x0B] == [42]


def test_members_of_a_share_get_each_message_once_at_their_own_qos(opened, topic):
    """[MQTT-4.8.2-3]"""
    members = [opened() for _ in range(3)]
    for qos, member in enumerate(members):
        assert member.subscribe(f"$share/g/{topic}", qos=qos) == [qos]
    publisher = opened()
    for count in range(30):
        publisher.publish(topic, b"%d" % count, qos=2)
    for member in members:
        member.ping()
    assert sorted(int(m.payload) for member in members for m in member.messages) == list(range(30))
    for qos, member in enumerate(members):
        assert {m.qos for m in member.messages} == {qos}


def test_a_member_that_leaves_a_share_gets_nothing_after_the_answer(opened, topic):
    """And no message is lost for that. [MQTT-3.10.4-2]"""
    for _ in range(10):
        members, publisher = [opened() for _ in range(4)], opened()
        for member in members:
            member.subscribe(f"$share/g/{topic}", qos=1)
        publisher.send(b"".join(publisher.publish_packet(topic, b"%d" % n, 1, identifier=n + 1) for n in range(200)))
        for member in members[1:]:
            wire = Wire(member)
            member.unsubscribe(f"$share/g/{topic}")
            member.ping()
            kinds = [kind for kind, _, _ in wire.packets]
            assert PUBLISH not in kinds[kinds.index(UNSUBACK):]
        publisher.reply(PUBACK, 200)
        left = 200 - sum(len(member.messages) for member in members[1:])
        got = members[0].receive(left) + [m for member in members[1:] for m in member.messages]
        assert sorted(int(m.payload) for m in got) == list(range(200))
        members[0].close()


def test_more_retained_messages_than_a_queue_holds_come_for_each_filter(sluice, client, topic):
    """[MQTT-3.3.1-9] [MQTT3-3.3.1-6]"""
    broker = sluice({"mqtt": {"max_mqueue_len": 50}})
    publisher = client(broker)
    names = sorted(f"{topic}/{part}/{n}" for part in "abc" for n in range(80))
    for name in names:
        publisher.publish(name, b"x", qos=1, retain=True)
    c = client(broker, version=5, properties={0x21: 5})
    c.subscribe(*(f"{topic}/{part}/+" for part in "abc"), qos=1)
    assert sorted(m.topic for m in c.receive(len(names))) == names


@pytest.mark.parametrize("keeps", [0, 60])
def test_no_local_on_one_of_several_subscriptions_makes_no_second_copy(opened, topic, keeps):
    """One message at the highest QoS with all identifiers; of its own by those subscriptions that want them. [MQTT-3.3.4-2] [MQTT-3.3.4-4]
    [MQTT-3.8.3-3]"""
    c = opened(properties={0x11: keeps})
    for identifier, (wanted, options) in enumerate([(topic, 0), (topic + "/#", 4 | 2), (topic + "/+/#", 4), ("+", 1)], 1):
        c.subscribe(wanted, options=options, properties={0x0B: identifier})
    for publisher, expected in ((opened(), (2, [1, 2, 4])), (c, (1, [1, 4]))):
        publisher.publish(topic, b"x", qos=2)
        got = [c.message()]
        c.ping()
        got += c.messages
        c.messages.clear()
        assert [(m.qos, sorted(m.properties[0x0B])) for m in got if m.topic == topic] == [expected]
