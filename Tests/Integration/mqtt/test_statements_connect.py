"""CONNECT and CONNACK, statement by statement: [MQTT-…] is a number of version 5.0, [MQTT3-…] one of 3.1.1."""

import time

import pytest

from support.access import suback
from support.mqtt import (CONNACK, CONNECT, DISCONNECT, PINGREQ, PUBACK, PUBLISH, SUBACK, SUBSCRIBE, Client, Closed, Will,
                          encode_properties, number, packet, text, unique)
from support.waiting import HANG_TIMEOUT

both = pytest.mark.parametrize("version", [4, 5])


def connect(version, flags=0x02, *payload, name="MQTT", properties=b"\0", header=0) -> bytes:
    head = text(name) + bytes([version, flags]) + number(30) + (properties if version == 5 else b"")
    return packet(CONNECT, header, head + b"".join(payload))


def will(version, topic="w", payload="gone") -> bytes:
    return (b"\0" if version == 5 else b"") + text(topic) + text(payload)


def misshapen(version) -> dict[str, bytes]:
    """What is wrong → the packet."""
    named = text("misshapen")
    return {
        # [MQTT-2.1.3-1] [MQTT3-2.2.2-2]
        "flags in the fixed header": connect(version, 2, named, header=1),
        # [MQTT-3.1.2-3] [MQTT3-3.1.2-3]
        "the reserved flag": connect(version, 3, named),
        # [MQTT-3.1.2-9] [MQTT3-3.1.2-9]
        "a will flag and no will": connect(version, 6, named),
        "a will's topic and no payload": connect(version, 6, named, will(version)[:-6]),
        # [MQTT3-3.1.2-11]
        "a will and no will flag": connect(version, 2, named, will(version)),
        # [MQTT-3.1.2-11] [MQTT3-3.1.2-13]
        "a will QoS and no will": connect(version, 0x0A, named),
        # [MQTT-3.1.2-12] [MQTT3-3.1.2-14]
        "a will QoS of 3": connect(version, 0x1E, named, will(version)),
        # [MQTT-3.1.2-13] [MQTT3-3.1.2-15]
        "a will that is retained and none": connect(version, 0x22, named),
        # [MQTT-3.1.2-16] [MQTT3-3.1.2-18]
        "a user name and no flag": connect(version, 2, named, text("u")),
        # [MQTT-3.1.2-17] [MQTT3-3.1.2-19]
        "a user name flag and none": connect(version, 0x82, named),
        # [MQTT-3.1.2-18] [MQTT3-3.1.2-20]
        "a password and no flag": connect(version, 0x82, named, text("u"), text("p")),
        # [MQTT-3.1.2-19] [MQTT3-3.1.2-21]
        "a password flag and none": connect(version, 0xC2, named, text("u")),
        # [MQTT-3.1.3-3] [MQTT3-3.1.3-3]
        "no client identifier": connect(version, 2),
        # [MQTT-1.5.4-1] [MQTT-3.1.3-4] [MQTT3-1.5.3-1] [MQTT3-3.1.3-4]
        "a surrogate in the client identifier": connect(version, 2, text(b"a\xed\xa0\x80")),
        # [MQTT-1.5.4-2] [MQTT3-1.5.3-2]
        "U+0000 in the client identifier": connect(version, 2, text("a\0b")),
        # [MQTT-3.1.3-11] [MQTT3-3.1.3-10]
        "a will topic that is not UTF-8": connect(version, 6, named, will(version, b"\xff")),
        # [MQTT-4.7.3-1] [MQTT3-4.7.3-1]
        "a will topic without a character": connect(version, 6, named, will(version, "")),
        # [MQTT-3.1.3-12] [MQTT3-3.1.3-11]
        "a user name that is not UTF-8": connect(version, 0x82, named, text(b"\xc3")),
    }


@both
@pytest.mark.parametrize("what", misshapen(4))
def test_a_connect_that_is_not_as_it_should_be_is_refused(shared_broker, client, version, what):
    """[MQTT-3.1.4-1] [MQTT3-3.1.4-1] [MQTT3-4.8.0-1]"""
    c = client(shared_broker, version=version, connect=False)
    c.send(misshapen(version)[what])
    assert c.wait_closed() is None
    if version == 4 or what == "flags in the fixed header":
        assert not c.others, "nothing is said before 5.0, nor before the version is known"
    else:
        # No session, a reason, nothing behind it. [MQTT-3.2.2-6] [MQTT-3.2.2-7] [MQTT-3.2.2-8]
        assert [(kind, body[0], body[1] in (0x81, 0x82, 0x85, 0x90)) for kind, body in c.others] == [(CONNACK, 0, True)]


def test_a_password_needs_a_user_name_before_5_0(shared_broker, client):
    """[MQTT3-3.1.2-22]"""
    for version, is_accepted in ((4, False), (5, True)):
        c = client(shared_broker, version=version, connect=False)
        c.send(connect(version, 0x42, text(unique()), text(b"\0\xff")))
        if is_accepted:
            c.finish_connect()
        else:
            c.wait_closed()
            assert not c.others


MISUSED = {
    "twice": encode_properties({0x11: 1})[1:] * 2, "of another packet": encode_properties({0x23: 1})[1:],
    "unknown": b"\x7f\0", "zero and must not be": encode_properties({0x21: 0})[1:], "neither 0 nor 1": encode_properties({0x17: 2})[1:],
    # [MQTT-1.5.7-1]
    "a pair whose value is not UTF-8": b"\x26" + text("a") + text(b"\xff"),
    "a pair whose name has U+0000": b"\x26" + text("\0") + text("b"),
    "data without a method": encode_properties({0x16: b"x"})[1:],
}


@pytest.mark.parametrize("what", MISUSED)
def test_a_connect_property_that_must_not_be_is_refused(shared_broker, client, what):
    """[MQTT-3.1.4-1] [MQTT-4.13.1-1]"""
    c = client(shared_broker, version=5, connect=False)
    c.send(connect(5, 2, text("misshapen"), properties=bytes([len(MISUSED[what])]) + MISUSED[what]))
    assert c.expect_other(CONNACK)[1][1] in (0x81, 0x82)
    assert c.wait_closed() is None


@pytest.mark.parametrize("version, name, code", [
    (4, "MQTTX", None), (5, "mqtt", None),  # [MQTT-3.1.2-1] [MQTT3-3.1.2-1]
    (6, "MQTT", 0x84), (2, "MQTT", 1), (3, "MQTT", 1), (4, "MQIsdp", 1),  # [MQTT-3.1.2-2] [MQTT3-3.1.2-2]
])
def test_another_protocol_is_refused(shared_broker, client, version, name, code):
    c = client(shared_broker, connect=False)
    c.send(connect(version, 2, b"\0" if version > 5 else b"", text("other"), name=name))
    c.wait_closed()
    assert [body[1] for _, body in c.others] == ([] if code is None else [code])


@both
@pytest.mark.parametrize("first", [packet(PINGREQ, 0, b""), packet(PUBLISH, 0, text("t") + b"\0"), packet(DISCONNECT, 0, b"")],
                         ids=["pingreq", "publish", "disconnect"])
def test_the_first_packet_is_a_connect(shared_broker, client, version, first):
    """[MQTT-3.1.0-1] [MQTT3-3.1.0-1]"""
    c = client(shared_broker, version=version, connect=False)
    c.send(first + connect(version, 2, text(unique())))
    c.wait_closed()
    assert all(body[1] >= 0x80 for _, body in c.others)


@both
def test_a_second_connect_ends_the_connection(opened, version):
    """[MQTT-3.1.0-2] [MQTT3-3.1.0-2] [MQTT-3.2.0-2]"""
    c = opened(version=version)
    c.send(c.connect_packet())
    assert c.wait_closed() == (b"\x82" if version == 5 else None)
    assert not [kind for kind, _ in c.others if kind == CONNACK]


@both
@pytest.mark.parametrize("name", [
    "a", "0123456789", "abcdefghijklmnopqrstuvw", "xyzABCDEFGHIJKLMNOPQRST", "UVWXYZ",  # [MQTT-3.1.3-5] [MQTT3-3.1.3-5]
    "\ufeffa",  # [MQTT-1.5.4-3] [MQTT3-1.5.3-3]
])
def test_the_client_identifier_names_the_session_byte_by_byte(opened, version, name):
    """[MQTT-3.1.3-2] [MQTT3-3.1.3-2]"""
    properties = {0x11: 30} if version == 5 else None
    opened(name, version=version, clean=True, properties=properties).disconnect()
    opened(name, version=version, clean=False, properties=properties).disconnect()
    assert opened(name, version=version, clean=False, properties=properties).session_present
    other = name.removeprefix("\ufeff") if name[0] == "\ufeff" else name.swapcase() if name.swapcase() != name else name + "0"
    assert not opened(other, version=version, clean=False).session_present
    for used in (name, other):
        opened(used, version=version, clean=True)


def test_an_empty_client_identifier_before_5_0_needs_a_clean_session(shared_broker, client):
    """[MQTT3-3.1.3-6] [MQTT3-3.1.3-8] [MQTT3-3.1.3-9] [MQTT3-3.2.2-4] [MQTT3-3.2.2-5]"""
    client(shared_broker, "").ping()
    c = client(shared_broker, "", connect=False)
    c.send(c.connect_packet(clean=False))
    assert c.expect_other(CONNACK)[1] == b"\0\2"
    c.wait_closed()


def test_an_assigned_identifier_is_that_of_the_session(opened):
    """[MQTT-3.1.3-7] [MQTT-3.2.2-16]"""
    first = opened("", clean=False, properties={0x11: 30})
    name = first.connack_properties[0x12]
    first.disconnect()
    again = opened(name, clean=False)
    assert again.session_present and 0x12 not in again.connack_properties


@both
def test_packets_may_follow_the_connect_at_once(shared_broker, client, version, topic):
    """And CONNACK comes before their answers. [MQTT-3.1.4-5] [MQTT-3.2.0-1] [MQTT3-3.1.4-4] [MQTT3-3.2.0-1]"""
    c = client(shared_broker, version=version, connect=False)
    end = b"\0" if version == 5 else b""
    c.send(c.connect_packet() + packet(SUBSCRIBE, 2, number(1) + end + text(topic) + b"\1")
           + c.publish_packet(topic, b"at once", 1, identifier=2) + packet(PINGREQ, 0, b""))
    data = b""
    while len(data) < 2:
        data += c.sock.recv(2 - len(data))
    assert data[0] == CONNACK << 4
    c.buffer += data
    c.finish_connect()
    assert c.message().payload == b"at once"
    c.reply(SUBACK, 1)
    c.reply(PUBACK, 2)


@both
def test_nothing_behind_a_refused_connect_is_looked_at(opened, shared_broker, client, version, topic):
    """[MQTT-3.1.4-2] [MQTT-3.1.4-6] [MQTT3-3.1.4-5] [MQTT-4.13.2-1]"""
    watcher = opened()
    watcher.subscribe(topic)
    c = client(shared_broker, "", version=version, connect=False)
    refused = c.connect_packet(properties={0x15: "none"}) if version == 5 else c.connect_packet(clean=False)
    c.send(refused + c.publish_packet(topic, b"x") + packet(PINGREQ, 0, b""))
    c.wait_closed()
    assert [kind for kind, _ in c.others] == [CONNACK]
    watcher.nothing_came(topic)


def test_response_information_is_for_who_asks(sluice, client):
    """[MQTT-3.1.2-28]"""
    broker = sluice({"mqtt": {"response_information": "answers/"}})
    for asked, expected in ((None, None), ({0x19: 0}, None), ({0x19: 1}, "answers/")):
        assert client(broker, version=5, properties=asked).connack_properties.get(0x1A) == expected


def test_what_the_server_does_not_offer(sluice, client, topic):
    """[MQTT-3.2.2-9] [MQTT-3.2.2-10] [MQTT-3.2.2-12] [MQTT-3.2.2-13] [MQTT3-3.2.2-6] [MQTT3-3.8.3-2]"""
    broker = sluice({"mqtt": {"max_qos_allowed": 1, "retain_available": False, "wildcard_subscription": False}})
    c = client(broker, version=5)
    assert [c.connack_properties[which] for which in (0x24, 0x25, 0x28)] == [1, 0, 0]
    assert suback(client(broker), topic + "/+") == [0x80]
    assert c.subscribe(topic, qos=2) == [1]
    # What it is not told of by a CONNACK before 5.0 ends the connection without one.
    for version, answers in ((5, {2: [0x9B], 0: [0x9A]}), (4, {2: [], 0: []})):
        for qos, expected in answers.items():
            refused = client(broker, version=version, connect=False)
            refused.send(refused.connect_packet(will=Will(topic, b"", qos, retain=qos == 0)))
            refused.wait_closed()
            assert [body[1] for _, body in refused.others] == expected
    for data, code in ((c.publish_packet(topic, b"", 2, identifier=1), b"\x9b"), (c.publish_packet(topic, b"", retain=True), b"\x9a")):
        c = client(broker, version=5)
        c.send(data)
        assert c.wait_closed() == code


def test_a_connack_is_no_larger_than_the_client_takes(shared_broker, client):
    """[MQTT-3.1.2-24] [MQTT-3.2.2-19] [MQTT-3.2.2-20]"""
    for size in (5, 10, 16, 64):
        c = Client(shared_broker.port, "small", version=5, connect=False)
        c.send(c.connect_packet(properties={0x27: size}))
        kind, body = c.expect_other(CONNACK)
        assert body[1] == 0 and len(body) + 2 <= size
        c.ping()
        c.close()


@both
def test_who_sends_no_whole_packet_is_closed_after_one_and_a_half_keep_alives(opened, version):
    """Bytes of a packet that does not end are none. [MQTT-3.1.2-22] [MQTT3-3.1.2-24] [MQTT-3.2.2-22]"""
    begun = time.monotonic()
    c = opened(version=version, keepalive=1)
    with pytest.raises((Closed, ConnectionError)):
        c.send(bytes([PUBLISH << 4, 0xFF, 0x7F]))
        while time.monotonic() < begun + HANG_TIMEOUT:
            c.read(0.2)
            c.send(b"x")
    assert time.monotonic() - begun > 1.4


def test_session_present_before_5_0(opened):
    """[MQTT3-3.2.2-1] [MQTT3-3.2.2-2] [MQTT3-3.2.2-3] [MQTT3-3.1.2-4] [MQTT3-3.1.2-6] [MQTT3-3.1.4-3]"""
    name = unique()
    assert [opened(name, version=4, clean=clean).session_present for clean in (False, False, True, False, False)] == [
        False, True, False, False, True]


def test_a_new_connection_ends_the_old_one_before_5_0(opened):
    """[MQTT3-3.1.4-2]"""
    old = opened(version=4)
    opened(old.client_id, version=4)
    assert old.wait_closed() is None


@both
def test_a_connect_that_is_too_large_is_answered_before_the_end(shared_broker, version):
    """As far as the client's version knows a code for it: 64 KB are taken from somebody whom nobody knows. [MQTT-3.1.4-1]"""
    c = Client(shared_broker.port, connect=False, version=version)
    c.send(connect(version, 6, text("large"), will(version, payload="x" * 65_535))[:100])
    assert c.wait_closed() is None
    assert [(kind, body[1]) for kind, body in c.others] == ([(CONNACK, 0x95)] if version == 5 else [])


@pytest.mark.parametrize("flags", [0x03, 0x22, 0x0A, 0x1A], ids=["the reserved bit", "will retain", "will QoS 1", "will QoS 3"])
def test_what_3_1_does_not_use_is_not_looked_at(shared_broker, client, topic, flags):
    """3.1 has no statement that unused bits are zero, and disregards Will QoS and Will Retain without a will. [MQTT 3.1 §3.1]"""
    c = client(shared_broker, version=3, connect=False)
    c.send(packet(CONNECT, 0, text("MQIsdp") + bytes([3, flags]) + number(60) + text(unique())))
    c.finish_connect()
    # DUP has a meaning with QoS 1 and 2 alone. [MQTT 3.1 §2.1]
    c.subscribe(topic)
    c.send(packet(PUBLISH, 8, text(topic) + b"x"))
    assert c.message().payload == b"x"
