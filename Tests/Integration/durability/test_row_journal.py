"""A crash between the commit of a message's rows and the session log's commit neither duplicates nor loses a row."""

import contextlib
import shutil
import subprocess

import pytest

from support.archive import archives, finished_rows, published
from support.mqtt import DISCONNECT, PUBCOMP, PUBREC, PUBREL, number, packet
from support.rule_texts import republish_rule


@pytest.fixture
def broker(sluice):
    return sluice(rules={**archives(flow={}), "copy.yaml": republish_rule("copy", "t", "copy", qos=0)})


@contextlib.contextmanager
def crash_before_session_log(broker):
    """Kills and restarts the broker after the block. Its WAL has what the block did, and its session log has not."""
    sessions, saved = broker.data / "sessions", broker.folder / "saved"
    with broker.stopped():
        subprocess.run(["cp", "-a", sessions, saved], check=True)
    yield
    broker.kill()
    shutil.rmtree(sessions)
    saved.rename(sessions)
    broker.start()


def send(publisher, payload, duplicate=False):
    """Publishes at QoS 2 with the packet identifier 1, up to PUBREC."""
    publisher.send(publisher.publish_packet("t", payload, qos=2, identifier=1, duplicate=duplicate))
    publisher.reply(PUBREC, 1)


def release(publisher):
    publisher.send(packet(PUBREL, 2, number(1)))
    publisher.reply(PUBCOMP, 1)


def archived(broker, topic="t", name="flow"):
    return [row["payload"] for row in published(finished_rows(broker, name)) if row["topic"] == topic]


def subscribe_offline(broker, client):
    subscriber = client(broker, "sub", clean=False)
    subscriber.subscribe("t", qos=2)
    subscriber.send(packet(DISCONNECT, 0, b""))
    subscriber.wait_closed()


def test_a_resent_message_is_delivered_and_archived_once(broker, client):
    subscribe_offline(broker, client)
    publisher = client(broker, "pub", clean=False)
    with crash_before_session_log(broker):
        send(publisher, "first")
    publisher = client(broker, "pub", clean=False)
    send(publisher, "first", duplicate=True)
    release(publisher)
    send(publisher, "second", duplicate=True)
    assert [message.payload for message in client(broker, "sub", clean=False).receive(2)] == [b"first", b"second"]
    assert archived(broker) == archived(broker, "copy") == ["first", "second"]


def test_a_resent_message_is_archived_once_after_a_second_crash(broker, client):
    for duplicate in (False, True):
        publisher = client(broker, "pub", clean=False)
        with crash_before_session_log(broker):
            send(publisher, "first", duplicate)
    send(client(broker, "pub", clean=False), "first", duplicate=True)
    assert archived(broker) == ["first"]


@pytest.mark.parametrize(("payload", "duplicate"), [("first", False), ("second", True)])
def test_a_new_message_with_the_same_identifier_is_archived(broker, client, payload, duplicate):
    publisher = client(broker, "pub", clean=False)
    with crash_before_session_log(broker):
        send(publisher, "first")
    send(client(broker, "pub", clean=False), payload, duplicate)
    assert archived(broker) == ["first", payload]


def test_a_sink_without_the_first_row_gets_the_resent_message(broker, client):
    publisher = client(broker, "pub", clean=False)
    with crash_before_session_log(broker):
        send(publisher, "first")
        broker.write_rules("archive.yaml", archives(flow={}, added={})["archive.yaml"])
    send(client(broker, "pub", clean=False), "first", duplicate=True)
    assert archived(broker) == archived(broker, name="added") == ["first"]


@pytest.mark.parametrize("is_released_first", [True, False], ids=["released_before_the_kill", "released_after_it"])
def test_an_identifier_is_free_after_its_release(broker, client, is_released_first):
    publisher = client(broker, "pub", clean=False)
    send(publisher, "first")
    if is_released_first:
        release(publisher)
    broker.kill()
    broker.start()
    publisher = client(broker, "pub", clean=False)
    if not is_released_first:
        release(publisher)
    # Its first transmission was lost.
    send(publisher, "first", duplicate=True)
    assert archived(broker) == ["first", "first"]


def test_a_delayed_message_is_delivered_and_archived_once(broker, client):
    subscribe_offline(broker, client)
    witness = client(broker)
    witness.subscribe("t")
    witness.publish("$delayed/2/t", "late", qos=2)
    with crash_before_session_log(broker):
        witness.message()
        # The WAL has all earlier rows when this one is acknowledged.
        witness.publish("other", qos=1)
    assert client(broker, "sub", clean=False).message().payload == b"late"
    assert archived(broker) == ["late"]
