"""The QoS of retained deliveries, and acknowledgements that do not fit the QoS of their message."""

import pytest

from support.mqtt import PUBACK, PUBCOMP, PUBREC, PUBREL, Wire, number, packet


@pytest.mark.parametrize("clean", [True, False])
def test_upgrade_qos_applies_to_retained_messages(sluice, client, clean):
    broker = sluice(config={"mqtt": {"upgrade_qos": True}})
    publisher = client(broker)
    for published, subscribed, expected in [(0, 0, 0), (0, 1, 1), (0, 2, 2), (1, 2, 2), (2, 1, 2)]:
        topic = f"t/{published}/{subscribed}"
        publisher.publish(topic, b"x", qos=published, retain=True)
        publisher.ping()
        reader = client(broker, clean=clean)
        reader.subscribe(topic, qos=subscribed)
        message = reader.message()
        assert (message.qos, message.retain) == (expected, True), topic


def receive_unacknowledged(opened, topic, qos, **options):
    """A client with one message in flight, and that message's packet identifier."""
    reader = opened(acknowledge=False, **options)
    reader.subscribe(topic, qos=qos)
    opened().publish(topic, b"x", qos=qos)
    return reader, reader.message().identifier


@pytest.mark.parametrize("clean", [True, False])
@pytest.mark.parametrize("qos, kinds", [
    (1, [PUBREC]), (1, [PUBCOMP]), (2, [PUBACK]), (2, [PUBCOMP]), (2, [PUBREC, PUBACK]),
])
def test_an_acknowledgement_of_the_wrong_kind_closes_the_connection(opened, topic, qos, kinds, clean):
    """[MQTT3-4.8.0-1]"""
    reader, identifier = receive_unacknowledged(opened, topic, qos, version=4, clean=clean)
    for kind in kinds:
        reader.send(packet(kind, 0, number(identifier)))
    reader.wait_closed()


@pytest.mark.parametrize("qos, kinds", [(1, [PUBACK, PUBACK]), (2, [PUBREC, PUBREC, PUBCOMP, PUBCOMP])])
def test_a_duplicate_acknowledgement_keeps_the_connection(opened, topic, qos, kinds):
    reader, identifier = receive_unacknowledged(opened, topic, qos, version=4)
    for kind in kinds:
        reader.send(packet(kind, 0, number(identifier)))
    reader.ping()


def test_mqtt_5_answers_a_pubrec_for_qos_1_with_identifier_not_found(opened, topic):
    reader, identifier = receive_unacknowledged(opened, topic, 1)
    wire = Wire(reader)
    reader.send(packet(PUBREC, 0, number(identifier)))
    reader.ping()
    assert [body[2] for kind, _, body in wire.packets if kind == PUBREL] == [0x92]
