"""Every property in every packet that a client sends: where the specification allows it, where not, and twice. [MQTT5 §2.2.2.2]"""

import pytest

from support.mqtt import (AUTH, CONNACK, CONNECT, DISCONNECT, PINGREQ, PINGRESP, PROPERTIES, PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL, SUBSCRIBE, UNSUBSCRIBE,
                          encode_properties, number, packet, text, unique, varint)

VALUES = {0x01: 1, 0x02: 60, 0x03: "x", 0x08: "answer", 0x09: b"x", 0x0B: 7, 0x11: 0, 0x12: "x", 0x13: 60, 0x15: "none", 0x16: b"x", 0x17: 1,
          0x18: 0, 0x19: 0, 0x1A: "x", 0x1C: "x", 0x1F: "x", 0x21: 10, 0x22: 0, 0x23: 1, 0x24: 1, 0x25: 1, 0x26: [("k", "v")], 0x27: 1 << 20,
          0x28: 1, 0x29: 1, 0x2A: 1}
TAKEN = 0
AUTHENTICATION = {0x15, 0x16}
ACKNOWLEDGEMENT = {0x1F, 0x26}
# Table 2-4; what only a server sends is left out, and in CONNECT what belongs to authentication, which is tested with it.
ALLOWED = {
    "connect": {0x11, 0x17, 0x19, 0x21, 0x22, 0x26, 0x27}, "will": {0x01, 0x02, 0x03, 0x08, 0x09, 0x18, 0x26},
    "publish": {0x01, 0x02, 0x03, 0x08, 0x09, 0x23, 0x26}, "puback": ACKNOWLEDGEMENT, "pubrec": ACKNOWLEDGEMENT, "pubrel": ACKNOWLEDGEMENT,
    "pubcomp": ACKNOWLEDGEMENT, "subscribe": {0x0B, 0x26}, "unsubscribe": {0x26}, "disconnect": {0x11, 0x1F, 0x26}, "auth": set(),
}


def with_properties(kind: str, data: bytes, topic: str) -> bytes:
    """A packet with these properties, length and all, and nothing else that is remarkable."""
    if kind in ("connect", "will"):
        head, name = text("MQTT") + bytes([5, 6 if kind == "will" else 2]) + number(60), text(unique())
        return packet(CONNECT, 0, head + (data + name if kind == "connect" else b"\0" + name + data + text(topic) + text(b"")))
    if kind == "publish":
        return packet(PUBLISH, 0, text(topic) + data)
    acknowledgements = {"puback": (PUBACK, 0), "pubrec": (PUBREC, 0), "pubrel": (PUBREL, 2), "pubcomp": (PUBCOMP, 0)}
    if kind in acknowledgements:
        return packet(*acknowledgements[kind], number(9) + b"\0" + data)
    if kind == "subscribe":
        return packet(SUBSCRIBE, 2, number(9) + data + text(topic) + b"\0")
    if kind == "unsubscribe":
        return packet(UNSUBSCRIBE, 2, number(9) + data + text(topic))
    return packet(DISCONNECT if kind == "disconnect" else AUTH, 0, b"\0" + data)


def outcome(opened, kind: str, data: bytes, topic: str) -> int:
    """The code with which the broker refuses the packet; 0 when it does not."""
    first = kind in ("connect", "will")
    client = opened(connect=not first)
    client.send(with_properties(kind, data, topic))
    try:
        if kind == "disconnect":
            return (client.wait_closed() or [TAKEN])[0]
        if not first:
            client.send(packet(PINGREQ, 0, b""))
        code, body = client.until(lambda: client.others.popleft() if client.others else None)
        return body[1] if code == CONNACK else TAKEN if code == PINGRESP else body[0]
    finally:
        client.close()


@pytest.mark.parametrize("kind", ALLOWED)
def test_each_property_has_its_packets(opened, topic, kind):
    """And is there once, but for the User Property. [MQTT-2.2.2-1]"""
    wrong = {}
    for identifier in PROPERTIES.keys() - (AUTHENTICATION if kind == "connect" else set()):
        once = encode_properties({identifier: VALUES[identifier]})
        got = outcome(opened, kind, once, topic)
        if got not in ([TAKEN] if identifier in ALLOWED[kind] else [0x81, 0x82]):
            wrong[f"{identifier:#x}"] = got
        if identifier in ALLOWED[kind]:
            got = outcome(opened, kind, varint(2 * (len(once) - 1)) + 2 * once[1:], topic)
            if got != (TAKEN if identifier == 0x26 else 0x82):
                wrong[f"{identifier:#x} twice"] = got
    assert not wrong


@pytest.mark.parametrize("kind", ALLOWED)
def test_properties_that_end_elsewhere_than_they_say_are_malformed(opened, topic, kind):
    """[MQTT-1.5.5-1]"""
    pair = b"\x26" + text("k") + text("v")
    for what, data in {"an unknown property": b"\x02\x7f\x00", "a property that goes on behind the end": bytes([len(pair) - 1]) + pair,
                       "a length beyond the packet": b"\x7f" + pair, "half a property": b"\x03\x26\x00\x01",
                       "a length in more bytes than needed": b"\x80\x00"}.items():
        assert outcome(opened, kind, data, topic) in (0x81, 0x82), what
