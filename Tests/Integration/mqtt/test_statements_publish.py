"""PUBLISH and its acknowledgements, statement by statement; numbers as in test_statements_connect.py."""

import pytest

from support.mqtt import (AUTH, CONNACK, DISCONNECT, PINGREQ, PINGRESP, PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL, SUBACK, SUBSCRIBE, UNSUBACK, UNSUBSCRIBE, Client, Wire,
                          encode_properties, number, packet, text, unique)

both = pytest.mark.parametrize("version", [4, 5])


# ---------------------------------------------------------------- what closes the connection

def misshapen(version) -> dict[str, bytes]:
    """What is wrong → the packet."""
    end = b"\0" if version == 5 else b""

    def publish(topic, flags=0, identifier=b"") -> bytes:
        return packet(PUBLISH, flags, text(topic) + identifier + end)

    return {
        # [MQTT-3.3.1-2] [MQTT3-3.3.1-2]
        "DUP without QoS": publish("t", 8),
        # [MQTT-3.3.1-4] [MQTT3-3.3.1-4]
        "QoS 3": publish("t", 6, number(1)),
        # [MQTT-2.2.1-3] [MQTT3-2.3.1-1]
        "packet identifier 0": publish("t", 2, number(0)),
        "QoS 1 without a packet identifier": packet(PUBLISH, 2, text("t")),
        # [MQTT-3.3.2-1] [MQTT-1.5.4-1] [MQTT3-3.3.2-1] [MQTT3-1.5.3-1]
        "a topic that is not UTF-8": publish(b"a/\xc0\xaf"),
        # [MQTT-4.7.3-2] [MQTT3-4.7.3-2]
        "a topic with U+0000": publish("a\0"),
        # [MQTT-3.3.2-2] [MQTT-4.7.0-1] [MQTT3-3.3.2-2] [MQTT3-4.7.1-1]
        "a topic with +": publish("a/+"),
        "a topic with #": publish("#"),
        # [MQTT-4.7.3-1] [MQTT3-4.7.3-1]
        "a topic without a character": publish(""),
        # [MQTT-2.1.3-1] [MQTT3-2.2.2-1] [MQTT3-2.2.2-2]
        "flags of PUBACK": packet(PUBACK, 2, number(1)),
        "flags of PUBREC": packet(PUBREC, 2, number(1)),
        "flags of PUBCOMP": packet(PUBCOMP, 2, number(1)),
        "flags of PINGREQ": packet(PINGREQ, 1, b""),
        # [MQTT-3.6.1-1] [MQTT3-3.6.1-1]
        "flags of PUBREL": packet(PUBREL, 0, number(1)),
        # [MQTT-3.14.1-1] [MQTT3-3.14.1-1]
        "flags of DISCONNECT": packet(DISCONNECT, 1, b""),
        # [MQTT-3.15.1-1]
        "flags of AUTH": packet(AUTH, 1, b""),
        "packet type 0": b"\0\0",
        "an acknowledgement that is too short": packet(PUBACK, 0, b"\0"),
        "a PINGREQ with a body": packet(PINGREQ, 0, b"\0"),
        "what only a server sends": packet(SUBACK, 0, number(1) + end + b"\0"),
    }


@both
@pytest.mark.parametrize("what", misshapen(5))
def test_a_misshapen_packet_ends_its_connection_and_no_other(opened, version, what):
    """[MQTT-4.13.1-1] [MQTT3-4.8.0-1]"""
    other, c = opened(version=version), opened(version=version)
    c.send(misshapen(version)[what])
    body = c.wait_closed()
    assert body is None if version == 4 else body[0] in (0x81, 0x82, 0x90)
    other.ping()


def padded(whole: bytes) -> bytes:
    """With a remaining length in two bytes where one does."""
    return whole[:1] + bytes([whole[1] | 0x80, 0]) + whole[2:]


@both
def test_only_version_5_wants_a_length_in_its_shortest_form(opened, shared_broker, version):
    """[MQTT-1.5.5-1]; small devices of earlier versions always write two bytes."""
    c = opened(version=version)
    c.send(padded(packet(PINGREQ, 0, b"")))
    with Client(shared_broker.port, unique(), version=version, connect=False) as other:
        other.send(padded(other.connect_packet()))
        if version == 4:
            c.expect_other(PINGRESP)
            other.expect_other(CONNACK)
        else:
            assert c.wait_closed()[0] == 0x81
            other.wait_closed()


MISUSED = {
    "no such property": (b"\x7f\0", 0x81), "one of CONNECT": (encode_properties({0x11: 1})[1:], 0x81),
    "one twice": (encode_properties({0x02: 1})[1:] * 2, 0x82), "a format beyond 1": (b"\1\2", 0x82),
    "a response topic that is not UTF-8": (b"\x08" + text(b"\xff"), 0x81),  # [MQTT-3.3.2-13]
    "a response topic with a wildcard": (b"\x08" + text("a/#"), 0x82),  # [MQTT-3.3.2-14]
    "a response topic without a character": (b"\x08" + text(""), 0x82),  # [MQTT-4.7.3-1]
    "a content type that is not UTF-8": (b"\x03" + text(b"\xff"), 0x81),  # [MQTT-3.3.2-19]
    "a user property that is not UTF-8": (b"\x26" + text("a") + text(b"\xff"), 0x81),  # [MQTT-1.5.7-1]
    "a subscription identifier": (b"\x0b\1", 0x82),  # [MQTT-3.3.4-6]
    "topic alias 0": (b"\x23\0\0", 0x94),  # [MQTT-3.3.2-8]
}


@pytest.mark.parametrize("what", MISUSED)
def test_a_publish_property_that_must_not_be_ends_the_connection(opened, what):
    c, (properties, code) = opened(), MISUSED[what]
    c.send(packet(PUBLISH, 0, text("t") + bytes([len(properties)]) + properties))
    assert c.wait_closed() == bytes([code])


# ---------------------------------------------------------------- the exchanges

@both
def test_each_packet_is_answered_with_its_identifier(opened, topic, version):
    """[MQTT-2.2.1-5] [MQTT-2.2.1-6] [MQTT-3.3.4-1] [MQTT-3.10.4-4] [MQTT-3.12.4-1] [MQTT-4.3.2-4] [MQTT-4.3.3-8] [MQTT-4.3.3-11]
    [MQTT3-2.3.1-6] [MQTT3-2.3.1-7] [MQTT3-3.3.4-1] [MQTT3-3.8.4-1] [MQTT3-3.8.4-2] [MQTT3-3.10.4-4] [MQTT3-3.12.4-1] [MQTT3-4.3.2-2]
    [MQTT3-4.3.3-2]"""
    c, end = opened(version=version), b"\0" if version == 5 else b""
    for identifier in (1, 0x1234, 0xFFFF):
        c.send(packet(SUBSCRIBE, 2, number(identifier) + end + text(topic) + b"\0")
               + c.publish_packet(topic, b"1", 1, identifier=identifier)
               + c.publish_packet(topic, b"2", 2, identifier=identifier)
               + packet(PUBREL, 2, number(identifier))
               + packet(UNSUBSCRIBE, 2, number(identifier) + end + text(topic)))
        assert [bytes(c.reply(kind, identifier)) for kind in (SUBACK, PUBACK, PUBREC, PUBCOMP, UNSUBACK)] == [
            end + b"\0", b"", b"", b"", end + b"\0" if version == 5 else b""]
        c.ping()


def test_reason_codes_of_acknowledgements(opened, topic):
    """[MQTT-3.4.2-1] [MQTT-3.5.2-1] [MQTT-3.6.2-1] [MQTT-3.7.2-1]"""
    c = opened()
    wire = Wire(c)
    c.send(c.publish_packet(topic, b"", 1, identifier=1) + c.publish_packet(topic, b"", 2, identifier=2)
           + packet(PUBREL, 2, number(2)) + packet(PUBREL, 2, number(3)) + packet(PUBREC, 0, number(4)))
    c.ping()
    assert [(kind, body) for kind, _, body in wire.packets[:5]] == [
        (PUBACK, number(1) + b"\x10"), (PUBREC, number(2) + b"\x10"), (PUBCOMP, number(2)), (PUBCOMP, number(3) + b"\x92"),
        (PUBREL, number(4) + b"\x92")]


@both
def test_a_qos_0_message_has_neither_identifier_nor_dup(opened, topic, version):
    """[MQTT-2.2.1-2] [MQTT-2.2.2-1] [MQTT-3.3.1-2] [MQTT-4.3.1-1] [MQTT3-2.3.1-5] [MQTT3-3.3.1-2] [MQTT3-4.3.1-1]"""
    c = opened(version=version)
    c.subscribe(topic)
    wire = Wire(c)
    opened().publish(topic, b"payload", qos=2)
    c.message()
    assert wire.packets == [(PUBLISH, 0, text(topic) + (b"\0" if version == 5 else b"") + b"payload")]


@both
def test_each_message_in_flight_has_an_identifier_of_its_own(opened, topic, version):
    """[MQTT-2.2.1-4] [MQTT-4.3.2-1] [MQTT-4.3.2-2] [MQTT-4.3.3-1] [MQTT-4.3.3-2] [MQTT3-2.3.1-4] [MQTT3-4.3.2-1] [MQTT3-4.3.3-1]"""
    c = opened(version=version, acknowledge=False)
    c.subscribe(topic, qos=2)
    publisher = opened()
    for count in range(20):
        publisher.publish(topic, b"%d" % count, qos=1 + count % 2)
    got = c.receive(20)
    assert not any(m.duplicate for m in got)
    assert len({m.identifier for m in got} - {0}) == 20


@both
def test_a_publishers_dup_is_not_passed_on(opened, topic, version):
    """[MQTT-3.3.1-3] [MQTT3-3.3.1-3]"""
    c, publisher = opened(version=version), opened(version=version)
    c.subscribe(topic, qos=2)
    publisher.send(publisher.publish_packet(topic, b"x", 1, identifier=1, duplicate=True))
    assert not c.message().duplicate


def test_what_the_client_refuses_is_done_with(opened, topic):
    """Its identifier is free, its place in the window too, and it does not come again. [MQTT-4.4.0-2] [MQTT-4.3.3-4]"""
    c = opened(clean=False, acknowledge=False, properties={0x11: 60, 0x21: 1})
    c.subscribe(topic, qos=2)
    wire, publisher = Wire(c), opened()
    for qos, answer in ((1, PUBACK), (2, PUBREC)):
        publisher.publish(topic, b"refused", qos=qos)
        c.send(packet(answer, 0, number(c.message().identifier) + b"\x80"))
    publisher.publish(topic, b"next", qos=1)
    assert c.message().payload == b"next"
    assert PUBREL not in [kind for kind, _, _ in wire.packets]
    c.close()
    back = opened(c.client_id, clean=False)
    assert back.message().payload == b"next"
    back.nothing_came(topic)


def test_a_refused_qos_2_message_frees_its_identifier(opened, topic):
    """[MQTT-4.3.3-9]"""
    watcher, c = opened(), opened()
    watcher.subscribe(topic)
    c.send(c.publish_packet(topic, b"\xff", 2, identifier=1, properties={0x01: 1}))
    assert c.reply(PUBREC, 1)[0] == 0x99
    c.send(c.publish_packet(topic, b"good", 2, identifier=1))
    assert c.reply(PUBREC, 1) == b""
    assert watcher.message().payload == b"good"


def test_a_full_window_holds_back_nothing_but_what_needs_a_place_in_it(opened, topic):
    """[MQTT-3.3.4-9] [MQTT-3.3.4-10] [MQTT-4.9.0-1] [MQTT-4.9.0-2] [MQTT-4.9.0-3]"""
    c = opened(acknowledge=False, properties={0x21: 2})
    c.subscribe(topic, qos=2)
    wire, publisher = Wire(c), opened()
    for count in range(4):
        publisher.publish(topic, b"%d" % count, qos=2)
    publisher.publish(topic, b"no place needed")
    got = c.receive(3)
    assert sorted(m.payload for m in got) == [b"0", b"1", b"no place needed"]
    c.publish("elsewhere", b"", qos=2)
    c.subscribe("elsewhere")
    c.ping()
    assert not c.messages
    first = number(got[0].identifier)
    c.send(packet(PUBREC, 0, first))
    c.ping()
    assert wire.packets[-2] == (PUBREL, 2, first) and not c.messages
    c.send(packet(PUBCOMP, 0, first))
    assert c.message().payload == b"2"


# ---------------------------------------------------------------- limits and aliases

@pytest.mark.parametrize("qos", [0, 1, 2])
def test_a_message_larger_than_the_client_takes_is_left_out(opened, topic, qos):
    """As if it had been sent: the connection stays, and so does the place in the window. [MQTT-3.1.2-24] [MQTT-3.1.2-25]"""
    c = opened(properties={0x27: 100, 0x21: 1})
    c.subscribe(topic, qos=2)
    wire, publisher = Wire(c), opened()
    exact = 100 - 2 - 2 - len(topic) - (2 if qos else 0) - 1
    for payload, properties in ((b"x" * (exact + 1), None), (b"", {0x26: [("name", "v" * 90)]}), (b"x" * exact, None), (b"last", None)):
        publisher.publish(topic, payload, qos, properties=properties)
    assert [m.payload for m in c.receive(2)] == [b"x" * exact, b"last"]
    assert max(len(body) + 2 for _, _, body in wire.packets) == 100


def test_no_other_packet_is_larger_than_the_client_takes(opened, topic):
    """[MQTT-3.1.2-24] [MQTT-3.4.2-2] [MQTT-3.4.2-3] [MQTT-3.5.2-2] [MQTT-3.5.2-3] [MQTT-3.6.2-2] [MQTT-3.6.2-3] [MQTT-3.7.2-2]
    [MQTT-3.7.2-3] [MQTT-3.9.2-1] [MQTT-3.9.2-2] [MQTT-3.11.2-1] [MQTT-3.11.2-2] [MQTT-3.14.2-3] [MQTT-3.14.2-4]"""
    c = opened(properties={0x27: 20})
    wire = Wire(c)
    filters = [f"{topic}/{n}" for n in range(40)]
    for kind, entries in ((SUBSCRIBE, [text(f) + b"\0" for f in filters]), (UNSUBSCRIBE, [text(f) for f in filters])):
        c.send(packet(kind, 2, number(1) + b"\0" + b"".join(entries)))
        c.send(packet(kind, 2, number(2) + b"\0" + b"".join(entries[:15])))
        c.send(packet(kind, 2, number(3) + b"\0" + b"".join(entries[:16])))
    c.send(c.publish_packet(topic, b"", 1, identifier=1) + c.publish_packet(topic, b"", 2, identifier=2)
           + packet(PUBREL, 2, number(9)) + packet(PUBREC, 0, number(9)))
    c.ping()
    assert [int.from_bytes(body[:2], "big") for kind, _, body in wire.packets if kind in (SUBACK, UNSUBACK)] == [2, 2]
    c.send(packet(PUBLISH, 6, b""))
    assert c.wait_closed() == b"\x81"
    assert max(len(body) + 2 for _, _, body in wire.packets) <= 20


def test_aliases_of_a_client(opened, topic):
    """[MQTT-3.3.2-7] [MQTT-3.3.2-9] [MQTT-3.3.2-12]"""
    watcher, c = opened(), opened()
    watcher.subscribe(topic + "/#")
    most = c.connack_properties[0x22]
    for alias in (1, most):
        c.publish(f"{topic}/{alias}", b"set", properties={0x23: alias})
        c.publish("", b"used", qos=1, properties={0x23: alias})
        got = watcher.receive(2)
        assert [(m.topic, 0x23 in m.properties) for m in got] == [(f"{topic}/{alias}", False)] * 2
    c.publish(topic + "/again", b"", properties={0x23: 1})
    c.publish("", b"", properties={0x23: 1})
    assert [m.topic for m in watcher.receive(2)] == [topic + "/again"] * 2
    # They end with their connection.
    back = opened(c.client_id)
    back.send(back.publish_packet("", b"", properties={0x23: 1}))
    assert back.wait_closed() == b"\x82"


def test_aliases_for_a_client_stay_within_its_maximum(opened):
    """[MQTT-3.1.2-26] [MQTT-3.1.2-27] [MQTT-3.3.2-11]"""
    base = unique("a-topic-that-is-long-enough-for-an-alias-to-be-worth-while")
    for most in (None, 0, 2):
        c = opened(properties=None if most is None else {0x22: most})
        c.subscribe(base + "/+")
        wire, publisher = Wire(c), opened()
        for count in range(12):
            publisher.publish(f"{base}/{count % 4}", b"%d" % count)
        got = c.receive(12)
        aliases = [m.properties.get(0x23) for m in got]
        names: dict = {}
        for m, alias in zip(got, aliases):
            names[alias] = m.topic or names[alias]
            assert m.topic or alias
        assert {alias for alias in aliases if alias} <= set(range(1, (most or 0) + 1))
        assert [m.payload for m in got] == [b"%d" % n for n in range(12)]


# ---------------------------------------------------------------- retained messages

@both
def test_retained_messages(opened, topic, version):
    """[MQTT-3.3.1-5] [MQTT-3.3.1-6] [MQTT-3.3.1-7] [MQTT-3.3.1-8] [MQTT3-3.3.1-5] [MQTT3-3.3.1-6] [MQTT3-3.3.1-7] [MQTT3-3.3.1-8]
    [MQTT3-3.3.1-9] [MQTT3-3.3.1-10] [MQTT3-3.3.1-11] [MQTT3-3.3.1-12]"""
    c, established = opened(version=version), opened(version=version)
    established.subscribe(topic, qos=2)
    steps = [(b"first", 2, True, (b"first", 2)), (b"second", 1, True, (b"second", 1)), (b"passing", 2, False, (b"second", 1)),
             (b"", 2, False, (b"second", 1)), (b"third", 0, True, (b"third", 0)), (b"", 1, True, None), (b"passing", 1, False, None)]
    for payload, qos, retain, expected in steps:
        c.publish(topic, payload, qos=qos, retain=retain)
        late = opened(version=version)
        late.subscribe(topic, qos=2)
        late.ping()
        assert [(m.payload, m.qos, m.retain) for m in late.messages] == ([] if expected is None else [(*expected, True)])
    assert [(m.payload, m.retain) for m in established.receive(len(steps))] == [(payload, False) for payload, *_ in steps]


def test_retained_qos_0_messages_need_no_place_in_the_window(opened, topic):
    """[MQTT-3.3.4-10] [MQTT-4.6.0-5]"""
    publisher = opened()
    for name, qos in (("a", 1), ("b", 1), ("c", 0)):
        publisher.publish(f"{topic}/{name}", b"old", qos=qos, retain=True)
    publisher.ping()
    for properties in ({0x21: 1}, {0x21: 1, 0x11: 60}):
        c = opened(acknowledge=False, properties=properties)
        c.subscribe(f"{topic}/a", f"{topic}/b", f"{topic}/c", qos=1)
        publisher.publish(f"{topic}/c", b"new")
        got = c.receive(3)
        assert sorted((m.topic[-1], m.payload) for m in got) == [("a", b"old"), ("c", b"new"), ("c", b"old")]
        assert [m.payload for m in got if m.topic[-1] == "c"] == [b"old", b"new"]
    for name in "abc":
        publisher.publish(f"{topic}/{name}", b"", retain=True)


@pytest.mark.parametrize("keeps", [0, 60])
def test_no_message_overtakes_the_retained_one_of_its_topic(opened, topic, keeps):
    """[MQTT-4.6.0-5] [MQTT3-4.6.0-6]"""
    publisher = opened()
    for name in "012":
        publisher.publish(f"{topic}/{name}", b"old", qos=1, retain=True)
    c = opened(acknowledge=False, properties={0x21: 1, 0x11: keeps})
    c.subscribe(topic + "/#", qos=1)
    for name in "210":
        publisher.publish(f"{topic}/{name}", b"new", qos=1, retain=True)
    seen = {}
    for _ in range(6):
        message = c.message()
        seen.setdefault(message.topic[-1], []).append(message.payload)
        c.send(packet(PUBACK, 0, number(message.identifier)))
    assert seen == {name: [b"old", b"new"] for name in "012"}
    for name in "012":
        publisher.publish(f"{topic}/{name}", b"", retain=True)


@both
def test_pubrel_comes_again_in_the_order_of_pubrec(opened, topic, version):
    """[MQTT-4.6.0-4] [MQTT3-4.6.0-6]"""
    kept = {"version": version, "acknowledge": False, "clean": False, "properties": {0x11: 60}}
    c = opened(**kept)
    c.subscribe(topic, qos=2)
    publisher = opened()
    for count in range(4):
        publisher.publish(topic, b"%d" % count, qos=2)
    identifiers = [m.identifier for m in c.receive(4)]
    order = [number(identifiers[place]) for place in (2, 0, 3, 1)]
    wire = Wire(c)
    c.send(b"".join(packet(PUBREC, 0, identifier) for identifier in order))
    c.ping()
    assert [body for kind, _, body in wire.packets if kind == PUBREL] == order
    c.close()
    back = opened(c.client_id, connect=False, **kept)
    wire = Wire(back)
    back.send(back.connect_packet(clean=False, properties=kept["properties"]))
    back.finish_connect()
    back.ping()
    assert [body for kind, _, body in wire.packets if kind == PUBREL] == order


def test_a_message_that_fits_without_an_alias_is_sent_without(opened, topic):
    """[MQTT-3.1.2-24] [MQTT-3.1.2-25]"""
    c = opened(properties={0x27: 100, 0x22: 10})
    c.subscribe(topic)
    publisher = opened()
    head = len(publisher.publish_packet(topic, b""))
    publisher.publish(topic, b"x" * (101 - head))
    publisher.publish(topic, b"x" * (100 - head))
    assert len(c.message().payload) == 100 - head


def test_before_5_a_client_may_leave_as_many_exchanges_open_as_it_likes(opened, topic):
    """Nobody could have told it of a limit. [MQTT3-4.3.3-2]"""
    c = opened(version=4)
    c.send(b"".join(c.publish_packet(topic, b"", 2, identifier=identifier) for identifier in range(1, 1001)))
    for identifier in range(1, 1001):
        c.reply(PUBREC, identifier)


def test_a_message_without_any_time_reaches_who_is_there(opened, topic):
    """Onward delivery begins at once, also where the message is stored on its way. [MQTT-3.3.2-5]"""
    for properties in (None, {0x11: 60}):
        watcher = opened(properties=properties)
        watcher.subscribe(topic, qos=1)
        opened().publish(topic, b"now", qos=1, properties={0x02: 0})
        assert watcher.message().payload == b"now"
