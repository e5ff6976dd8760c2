"""Subscriptions to streams, with the raw client and with Paho."""

import json
import struct
import threading

import paho.mqtt.client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from .mqtt import SUBACK, SUBSCRIBE, decode_properties, encode_properties, packet, text

USER_PROPERTY, REASON_STRING = 0x26, 0x1F
NOTICES = "$stream"


def subscribe(client, topic_filter, offset=None, notices=False, options=1):
    """Returns the SUBACK's code and its Reason String."""
    pairs = [("stream-offset", offset)] * (offset is not None) + [("stream-notices", "true")] * notices
    identifier = client.identifier()
    properties = encode_properties({USER_PROPERTY: pairs}) if client.version == 5 else b""
    client.send(
        packet(SUBSCRIBE, 2, struct.pack(">H", identifier) + properties + text(topic_filter) + bytes([options]))
    )
    rest = client.reply(SUBACK, identifier)
    return rest[-1], decode_properties(rest, 0)[0].get(REASON_STRING) if client.version == 5 else None


def user_properties(message):
    return dict(message.properties.get(USER_PROPERTY, []))


def until_notice(client, event="caught_up"):
    """Returns the messages and the gaps before that notice."""
    messages, gaps = [], []
    while True:
        message = client.message()
        notice = json.loads(message.payload) if message.topic == NOTICES else None
        if notice is None:
            messages.append(message)
        elif notice["event"] == event:
            return messages, gaps
        elif notice["event"] == "gap":
            gaps.append(notice)


def history(client, topic_filter, offset="earliest"):
    """Subscribes, and returns the messages and the gaps until it has caught up."""
    assert subscribe(client, topic_filter, offset, notices=True) == (1, None)
    return until_notice(client)


def payloads(messages):
    return [message.payload.decode() for message in messages]


class PahoReader:
    """Resumes on each connection from its last cursor, or with `is_persistent` by its session."""

    def __init__(self, client_id, topic_filter, is_persistent=False):
        self.client_id, self.filter, self.is_persistent = client_id, topic_filter, is_persistent
        self.offset, self.payloads, self.gaps = "earliest", [], []
        self.node = self.client = None

    def connect(self, node):
        self.close()
        subscribed = threading.Event()
        client = paho.Client(
            paho.CallbackAPIVersion.VERSION2, self.client_id, protocol=paho.MQTTv5, reconnect_on_failure=False
        )
        client.on_connect = self._subscribe
        client.on_subscribe = lambda *arguments: subscribed.set() if not arguments[3][0].is_failure else None
        client.on_message = self._receive
        client.on_disconnect = lambda *_: subscribed.set()
        properties = Properties(PacketTypes.CONNECT)
        properties.SessionExpiryInterval = 600 if self.is_persistent else 0
        client.connect("127.0.0.1", node.port, clean_start=not self.is_persistent, properties=properties)
        client.loop_start()
        self.node, self.client = node, client
        return subscribed.wait(30) and client.is_connected()

    def _subscribe(self, client, _data, _flags, reason, _properties):
        properties = Properties(PacketTypes.SUBSCRIBE)
        properties.UserProperty = [("stream-offset", self.offset), ("stream-notices", "true")]
        if not reason.is_failure:
            client.subscribe(self.filter, qos=1, properties=properties)

    def _receive(self, _client, _data, message):
        if message.topic == NOTICES:
            notice = json.loads(message.payload)
            self.gaps += [notice] if notice["event"] == "gap" else []
            return
        self.payloads.append(message.payload.decode())
        if not self.is_persistent:
            self.offset = dict(message.properties.UserProperty)["stream-cursor"]

    def close(self):
        if self.client:
            self.client.disconnect()
            self.client.loop_stop()
            self.client = None
