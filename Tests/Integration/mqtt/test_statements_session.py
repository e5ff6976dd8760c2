"""Wills, sessions and what a client gets when it returns, statement by statement; numbers as in test_statements_connect.py."""

import socket
import time

import pytest

from support.mqtt import (DISCONNECT, PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL, SUBSCRIBE, Client, Will, Wire, encode_properties, number,
                          packet, unique)
from support.waiting import holds_for

both = pytest.mark.parametrize("version", [4, 5])
KEEP = {0x11: 60}


@pytest.fixture
def kept(opened):
    """Opens a client whose session stays; the same name brings it back."""

    def connect(name=None, version=5, **kwargs):
        properties = {**KEEP, **kwargs.pop("properties", {})} if version == 5 else None
        return opened(name or unique(), **{"version": version, "clean": False, "properties": properties, **kwargs})

    return connect


def leave(c) -> None:
    """Returns when the broker knows that the client has gone."""
    c.send(packet(DISCONNECT, 0, b""))
    c.wait_closed()


# ---------------------------------------------------------------- wills

@both
@pytest.mark.parametrize("retain", [False, True])
def test_a_will_is_published_when_the_connection_breaks(opened, topic, version, retain):
    """[MQTT-3.1.2-7] [MQTT-3.1.2-8] [MQTT-3.1.2-14] [MQTT-3.1.2-15] [MQTT-3.1.3-1]
    [MQTT3-3.1.2-8] [MQTT3-3.1.2-16] [MQTT3-3.1.2-17] [MQTT3-3.1.3-1]"""
    watcher = opened()
    watcher.subscribe(topic, qos=2)
    opened(version=version, will=Will(topic, b"gone", 1, retain), username="user", password="secret").close()
    got = watcher.message()
    assert (got.payload, got.qos, got.retain) == (b"gone", 1, False)
    late = opened()
    late.subscribe(topic)
    late.ping()
    assert [m.payload for m in late.messages] == [b"gone"] * retain
    watcher.publish(topic, b"", retain=True)


@both
def test_a_will_is_gone_after_a_normal_disconnect(opened, topic, version):
    """[MQTT-3.1.2-10] [MQTT-3.14.4-3] [MQTT3-3.1.2-10] [MQTT3-3.1.2-12] [MQTT3-3.14.4-3]"""
    watcher = opened()
    watcher.subscribe(topic)
    leaving = opened(version=version, will=Will(topic, b"gone"))
    leaving.send(packet(DISCONNECT, 0, b"") + leaving.publish_packet(topic, b"too late"))
    leaving.wait_closed()
    opened(leaving.client_id, version=version).close()  # It had no will of its own.
    watcher.nothing_came(topic)


@pytest.mark.parametrize("ending", [packet(DISCONNECT, 0, b"\x04"), packet(DISCONNECT, 0, b"\x80\0"), packet(SUBSCRIBE, 2, number(0))],
                         ids=["disconnect with will", "disconnect with an error", "protocol error"])
def test_a_will_is_published_after_any_other_end(opened, topic, ending):
    """[MQTT-3.1.2-8]"""
    watcher = opened()
    watcher.subscribe(topic)
    c = opened(will=Will(topic, b"gone"))
    c.send(ending)
    c.wait_closed()
    assert watcher.message().payload == b"gone"


def test_a_delayed_will_comes_with_the_end_of_the_session_if_that_is_earlier(opened, topic):
    """[MQTT-3.1.2-8] [MQTT-3.1.3-9] [MQTT-4.1.0-2]"""
    watcher = opened()
    watcher.subscribe(topic)
    delayed = Will(topic, b"delayed", properties={0x18: 60})
    opened(will=delayed).close()  # No session that stays: at once.
    assert watcher.message(3).payload == b"delayed"
    c = opened(will=delayed, properties=KEEP)
    begun = time.monotonic()
    c.send(packet(DISCONNECT, 0, b"\x04" + encode_properties({0x11: 1})))  # The session now ends in a second.
    c.wait_closed()
    assert watcher.message(5).payload == b"delayed"
    assert time.monotonic() - begun > 0.9
    assert not opened(c.client_id, clean=False).session_present


def test_a_delayed_will_is_not_published_when_the_client_is_back_in_time(opened, kept, topic):
    """[MQTT-3.1.3-9] [MQTT-3.1.4-4]"""
    watcher = opened()
    watcher.subscribe(topic)
    c = kept(will=Will(topic, b"delayed", properties={0x18: 1}))
    c.close()
    back = kept(c.client_id)
    assert back.session_present
    holds_for(lambda: (watcher.read(0.02) or True) and not watcher.messages, 1.5, "no will")
    # A clean start ends the session, and with it the delay.
    kept(c.client_id, will=Will(topic, b"delayed", properties={0x18: 60})).close()
    opened(c.client_id, clean=True)
    assert watcher.message(3).payload == b"delayed"


def test_a_takeover_publishes_the_will_that_has_no_delay(opened, kept, topic):
    """[MQTT-3.1.4-3] [MQTT3-3.1.4-2]"""
    watcher = opened()
    watcher.subscribe(topic)
    old = kept(will=Will(topic, b"at once"))
    kept(old.client_id)
    assert old.wait_closed()[0] == 0x8E
    assert watcher.message().payload == b"at once"


# ---------------------------------------------------------------- how long a session lasts

@both
def test_a_session_keeps_subscriptions_and_messages_while_its_client_is_away(opened, kept, topic, version):
    """In order, each with its properties and subscription identifiers. [MQTT-3.1.2-5] [MQTT-3.1.2-23] [MQTT-4.1.0-1] [MQTT-4.5.0-1]
    [MQTT-4.6.0-5] [MQTT3-3.1.2-4] [MQTT3-3.1.2-5] [MQTT3-4.1.0-1] [MQTT3-4.1.0-2] [MQTT3-4.5.0-1] [MQTT3-4.6.0-6]"""
    c = kept(version=version)
    c.subscribe(topic, qos=1, properties={0x0B: 7})
    c.subscribe(topic + "/#", qos=2, properties={0x0B: 268_435_455})
    leave(c)
    publisher = opened()
    for count in range(20):
        publisher.publish(topic, b"%d" % count, qos=1 + count % 2, properties={0x26: [("n", str(count))]})
    back = kept(c.client_id, version=version)
    assert back.session_present
    got = back.receive(20)
    # One copy, at the higher QoS of both subscriptions. [MQTT-3.3.4-2] [MQTT3-3.3.5-1]
    assert [(m.payload, m.qos, m.duplicate) for m in got] == [(b"%d" % n, 1 + n % 2, False) for n in range(20)]
    if version == 5:
        # [MQTT-3.3.4-3] [MQTT-3.3.4-4]
        assert all(sorted(m.properties[0x0B]) == [7, 268_435_455] for m in got)
        assert [m.properties[0x26] for m in got] == [[("n", str(n))] for n in range(20)]
    back.ping()
    assert not back.messages


def test_disconnect_changes_how_long_the_session_stays(opened, kept):
    """[MQTT-3.14.4-2] [MQTT-4.1.0-2]"""
    c = kept()
    c.send(packet(DISCONNECT, 0, b"\0" + encode_properties({0x11: 0})))
    c.wait_closed()
    assert not kept(c.client_id).session_present
    # From none to some is a protocol error, and such a DISCONNECT no normal one.
    c = opened(properties={0x11: 0})
    c.send(packet(DISCONNECT, 0, b"\0" + encode_properties({0x11: 5})))
    assert c.wait_closed() == b"\x82"


def test_a_session_ends_when_its_time_is_over(opened):
    """[MQTT-4.1.0-2]"""
    c = opened(properties={0x11: 4})
    time.sleep(4.3)
    c.ping()  # Not while its client is here. [MQTT-4.1.0-1]
    c.close()
    assert opened(c.client_id, clean=False, properties={0x11: 1}).session_present


def test_nobody_gets_a_session_whose_time_is_over(opened):
    """However short a while ago, and wherever between two looks at the clock. [MQTT-4.1.0-2]"""
    left = {}
    for _ in range(6):
        c = opened(properties={0x11: 1})
        leave(c)
        left[c.client_id] = time.monotonic()
        time.sleep(0.1)  # spreads them over the looks
    for name, since in left.items():
        time.sleep(max(0, since + 1.02 - time.monotonic()))
        assert not opened(name, clean=False).session_present


@both
def test_retained_messages_are_no_part_of_a_session(opened, topic, version):
    """[MQTT3-3.1.2-7]"""
    opened(version=version).publish(topic, b"stays", qos=1, retain=True)
    opened(version=version).close()
    c = opened(version=version)
    c.subscribe(topic)
    assert c.message().payload == b"stays"
    c.publish(topic, b"", retain=True)


# ---------------------------------------------------------------- what is sent again

@both
def test_what_was_not_acknowledged_comes_again_in_its_order(opened, kept, topic, version):
    """With its identifier and DUP. [MQTT-3.3.1-1] [MQTT-4.3.2-3] [MQTT-4.3.3-3] [MQTT-4.4.0-1] [MQTT3-2.3.1-3] [MQTT3-3.3.1-1]
    [MQTT3-4.3.2-1] [MQTT3-4.4.0-1]"""
    c = kept(version=version, acknowledge=False)
    c.subscribe(topic, qos=2)
    publisher = opened()
    for count in range(6):
        publisher.publish(topic, b"%d" % count, qos=1 + count % 2)
    first = c.receive(6)
    assert not any(m.duplicate for m in first)
    c.send(packet(PUBACK, 0, number(first.pop(2).identifier)))
    c.ping()
    c.close()
    again = kept(c.client_id, version=version, acknowledge=False).receive(5)
    assert [(m.payload, m.identifier, m.duplicate) for m in again] == [(m.payload, m.identifier, True) for m in first]


@both
@pytest.mark.parametrize("qos, answer", [(1, PUBREC), (1, PUBCOMP), (2, PUBACK), (2, PUBCOMP)])
def test_the_acknowledgement_of_another_qos_is_none(opened, kept, topic, version, qos, answer):
    """[MQTT-4.3.2-3] [MQTT-4.3.3-3]"""
    c = kept(version=version, acknowledge=False)
    c.subscribe(topic, qos=qos)
    opened().publish(topic, b"stays", qos=qos)
    c.send(packet(answer, 0, number(c.message().identifier)))
    if version == 5:
        c.ping()
    else:
        c.wait_closed()
    c.close()
    again = kept(c.client_id, version=version).message()
    assert (again.payload, again.duplicate) == (b"stays", True)


def test_the_identifiers_of_subscriptions_stay_with_the_session(opened, kept, topic):
    """[MQTT-3.3.4-3]"""
    c = kept()
    c.subscribe(topic, qos=1, properties={0x0B: 268_435_455})
    c.close()
    publisher = opened()
    publisher.publish(topic, b"while away", qos=1)
    back = kept(c.client_id)
    publisher.publish(topic, b"back", qos=1)
    assert [m.properties for m in back.receive(2)] == [{0x0B: [268_435_455]}] * 2


@both
def test_a_release_that_was_not_completed_comes_again_and_its_message_does_not(opened, kept, topic, version):
    """Whatever the client's Receive Maximum is: no PUBREL waits for it. [MQTT-4.3.3-4] [MQTT-4.3.3-5] [MQTT-4.3.3-6] [MQTT-3.3.4-10]
    [MQTT3-4.3.3-1]"""
    c = kept(version=version, acknowledge=False)
    c.subscribe(topic, qos=2)
    publisher = opened()
    for count in range(4):
        publisher.publish(topic, b"%d" % count, qos=2)
    identifiers, released = [m.identifier for m in c.receive(4)], []
    handle = c._handle
    c._handle = lambda kind, flags, body, answers: released.append(body) if kind == PUBREL else handle(kind, flags, body, answers)
    for identifier in identifiers[:3]:
        c.send(packet(PUBREC, 0, number(identifier)))
    c.until(lambda: len(released) == 3)
    assert released == [number(identifier) for identifier in identifiers[:3]]
    c.close()
    back = opened(c.client_id, version=version, clean=False, acknowledge=False, connect=False)
    again, handle = [], back._handle

    def note(kind, flags, body, answers):
        if kind in (PUBLISH, PUBREL):
            again.append((kind, body[:2] if kind == PUBREL else None))
        handle(kind, flags, body, answers)

    back._handle = note
    back.send(back.connect_packet(clean=False, properties={**KEEP, 0x21: 1}))
    back.finish_connect()
    back.until(lambda: len(again) == 4)
    assert sorted(body for kind, body in again if kind == PUBREL) == sorted(released)
    assert back.message().payload == b"3"


@both
def test_a_qos_2_exchange_of_the_client_goes_on_after_a_reconnect(opened, kept, topic, version):
    """[MQTT-4.3.3-10] [MQTT-4.3.3-11] [MQTT3-4.3.3-2]"""
    watcher = opened()
    watcher.subscribe(topic, qos=2)
    c = kept(version=version)
    c.send(c.publish_packet(topic, b"once", 2, identifier=11))
    c.reply(PUBREC, 11)
    c.close()
    back = kept(c.client_id, version=version)
    back.send(back.publish_packet(topic, b"once", 2, identifier=11, duplicate=True))
    back.reply(PUBREC, 11)
    back.send(packet(PUBREL, 2, number(11)))
    assert back.reply(PUBCOMP, 11) == b""
    assert watcher.message().payload == b"once"
    watcher.nothing_came(topic)


def test_the_receive_maximum_is_that_of_the_connection(opened, kept, topic):
    """Exchanges of an earlier connection take no place in it. [MQTT-4.9.0-1] [MQTT-3.3.4-7]"""
    c = kept()
    most = c.connack_properties[0x21]
    c.send(b"".join(c.publish_packet(topic, b"x", 2, identifier=n) for n in range(1, most + 1)))
    c.reply(PUBREC, most)
    c.close()
    back = kept(c.client_id)
    back.send(b"".join(back.publish_packet(topic, b"x", 2, identifier=n) for n in range(most + 1, 2 * most + 1)))
    back.reply(PUBREC, 2 * most)
    back.send(back.publish_packet(topic, b"x", 2, identifier=2 * most + 1))
    assert back.wait_closed() == b"\x93"


def test_a_message_that_was_sent_does_not_expire(opened, kept, topic):
    """[MQTT-4.3.3-7] [MQTT-3.3.2-5]"""
    c = kept(acknowledge=False)
    c.subscribe(topic, qos=2)
    publisher = opened()
    publisher.publish(topic, b"sent", qos=2, properties={0x02: 1})
    c.message()
    leave(c)
    publisher.publish(topic, b"not sent", qos=1, properties={0x02: 1})
    publisher.send(publisher.publish_packet(topic, b"", 2, identifier=500, properties={0x02: 1}))
    publisher.reply(PUBREC, 500)
    time.sleep(1.2)
    back = kept(c.client_id)
    assert back.message().payload == b"sent"
    back.nothing_came(topic)
    # The publisher's exchange goes on whatever has become of the message. [MQTT-4.3.3-13]
    publisher.send(packet(PUBREL, 2, number(500)))
    assert publisher.reply(PUBCOMP, 500) == b""


def test_the_expiry_interval_is_less_by_the_time_that_the_message_waited(opened, kept, topic):
    """[MQTT-3.3.2-6]"""
    c = kept()
    c.subscribe(topic, qos=1)
    opened().publish(topic, b"x", qos=1, properties={0x02: 100})
    assert 50 < c.message().properties[0x02] <= 100
    c.ping()
    leave(c)
    opened().publish(topic, b"x", qos=1, retain=True, properties={0x02: 100})
    time.sleep(1.1)
    assert 50 < kept(c.client_id).message().properties[0x02] <= 99
    late = opened()
    late.subscribe(topic)
    assert 50 < late.message().properties[0x02] <= 99
    late.publish(topic, b"", retain=True)


def test_who_goes_on_with_its_exchanges_is_told_why_it_has_to_go(opened, topic):
    """Not cut off in the middle of a word: what it still sends is taken until it has read the DISCONNECT. [MQTT-3.3.4-7] [MQTT-4.13.1-1]"""
    c = opened()
    most = c.connack_properties[0x21]
    c.send(b"".join(c.publish_packet(topic, b"x", 2, identifier=n) for n in range(1, most + 2)))
    for identifier in range(1, most + 1):
        c.reply(PUBREC, identifier)
        c.send(packet(PUBREL, 2, number(identifier)))
    assert c.wait_closed() == b"\x93"


def test_a_slow_client_gets_all_that_was_sent_and_the_reason(shared_broker, opened, topic):
    """Also when it acknowledges what it reads behind the end: a reset would take the rest away. [MQTT-3.1.4-3]"""
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    sock.connect(("127.0.0.1", shared_broker.port))
    with Client(shared_broker.port, unique(), version=5, acknowledge=False, sock=sock) as slow:
        slow.subscribe(topic, qos=1)
        publisher = opened()
        for _ in range(60):
            publisher.publish(topic, b"x" * 1000, qos=1)
        opened(slow.client_id)
        for _ in range(60):
            slow.send(packet(PUBACK, 0, number(slow.message().identifier)))
        assert slow.wait_closed() == b"\x8e"


@pytest.mark.parametrize("qos, answer", [(1, PUBACK), (2, PUBREC)])
def test_what_is_acknowledged_before_it_could_be_sent_again_is_not(opened, kept, topic, qos, answer):  # noqa: F811
    """An application takes its time, and its client answers over the next connection, whose window is full. [MQTT-4.3.3-6]"""
    c = kept(acknowledge=False)
    c.subscribe(topic, qos=qos)
    publisher = opened()
    for payload in (b"0", b"1", b"2"):
        publisher.publish(topic, payload, qos=qos)
    first, late, last = [number(m.identifier) for m in c.receive(3)]
    c.close()
    back = kept(c.client_id, acknowledge=False, properties={0x21: 1})
    assert back.message().payload == b"0"
    wire = Wire(back)
    for identifier in (late, first):
        back.send(packet(answer, 0, identifier))
        if qos == 2:
            back.until(lambda: identifier in [body[:2] for kind, _, body in wire.packets if kind == PUBREL])
            back.send(packet(PUBCOMP, 0, identifier))
    assert back.message().payload == b"2"
