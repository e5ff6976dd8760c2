"""MQTT 3.1 / 3.1.1 / 5.0 packet codec for conformance tests.

Encoders build exactly the bytes they are asked for, valid or not: every helper
takes overrides, so that a test can send a malformed packet.  The decoder is
strict: a packet from the server that breaks a format rule raises Violation,
so that every test also checks the format of what the server sends.
"""

CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP = 1, 2, 3, 4, 5, 6, 7
SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK = 8, 9, 10, 11
PINGREQ, PINGRESP, DISCONNECT, AUTH = 12, 13, 14, 15

NAMES = {1: "CONNECT", 2: "CONNACK", 3: "PUBLISH", 4: "PUBACK", 5: "PUBREC",
         6: "PUBREL", 7: "PUBCOMP", 8: "SUBSCRIBE", 9: "SUBACK",
         10: "UNSUBSCRIBE", 11: "UNSUBACK", 12: "PINGREQ", 13: "PINGRESP",
         14: "DISCONNECT", 15: "AUTH", 0: "RESERVED0"}

# property name -> (identifier, type, packets a SERVER may send it in)
PROPS = {
    "payload_format": (0x01, "byte", {PUBLISH}),
    "message_expiry": (0x02, "u32", {PUBLISH}),
    "content_type": (0x03, "str", {PUBLISH}),
    "response_topic": (0x08, "str", {PUBLISH}),
    "correlation_data": (0x09, "bin", {PUBLISH}),
    "subscription_id": (0x0B, "varint", {PUBLISH}),
    "session_expiry": (0x11, "u32", {CONNACK}),
    "assigned_client_id": (0x12, "str", {CONNACK}),
    "server_keep_alive": (0x13, "u16", {CONNACK}),
    "auth_method": (0x15, "str", {CONNACK, AUTH}),
    "auth_data": (0x16, "bin", {CONNACK, AUTH}),
    "request_problem_info": (0x17, "byte", set()),
    "will_delay": (0x18, "u32", set()),
    "request_response_info": (0x19, "byte", set()),
    "response_info": (0x1A, "str", {CONNACK}),
    "server_reference": (0x1C, "str", {CONNACK, DISCONNECT}),
    "reason_string": (0x1F, "str", {CONNACK, PUBACK, PUBREC, PUBREL, PUBCOMP,
                                    SUBACK, UNSUBACK, DISCONNECT, AUTH}),
    "receive_maximum": (0x21, "u16", {CONNACK}),
    "topic_alias_maximum": (0x22, "u16", {CONNACK}),
    "topic_alias": (0x23, "u16", {PUBLISH}),
    "maximum_qos": (0x24, "byte", {CONNACK}),
    "retain_available": (0x25, "byte", {CONNACK}),
    "user_property": (0x26, "pair", {CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL,
                                     PUBCOMP, SUBACK, UNSUBACK, DISCONNECT, AUTH}),
    "maximum_packet_size": (0x27, "u32", {CONNACK}),
    "wildcard_available": (0x28, "byte", {CONNACK}),
    "subscription_id_available": (0x29, "byte", {CONNACK}),
    "shared_available": (0x2A, "byte", {CONNACK}),
}
BY_ID = {v[0]: (k, v[1], v[2]) for k, v in PROPS.items()}
REPEATABLE = {"user_property", "subscription_id"}

# reason codes a server may use, per packet type (MQTT 5.0)
SERVER_REASONS = {
    CONNACK: {0, 0x80, 0x81, 0x82, 0x83, 0x84, 0x85, 0x86, 0x87, 0x88, 0x89,
              0x8A, 0x8C, 0x90, 0x95, 0x97, 0x99, 0x9A, 0x9B, 0x9C, 0x9D, 0x9F},
    PUBACK: {0, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99},
    PUBREC: {0, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99},
    PUBREL: {0, 0x92},
    PUBCOMP: {0, 0x92},
    SUBACK: {0, 1, 2, 0x80, 0x83, 0x87, 0x8F, 0x91, 0x97, 0x9E, 0xA1, 0xA2},
    UNSUBACK: {0, 0x11, 0x80, 0x83, 0x87, 0x8F, 0x91},
    DISCONNECT: {0, 0x80, 0x81, 0x82, 0x83, 0x87, 0x89, 0x8B, 0x8D, 0x8E, 0x8F,
                 0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99, 0x9A, 0x9B,
                 0x9C, 0x9D, 0x9E, 0x9F, 0xA0, 0xA1, 0xA2},
    AUTH: {0, 0x18, 0x19},
}


class Violation(AssertionError):
    """The server sent a packet that breaks the specification."""


# ------------------------------------------------------------------ encoding

def u16(n):
    return n.to_bytes(2, "big")


def u32(n):
    return n.to_bytes(4, "big")


def varint(n, width=0):
    """Variable byte integer; width forces that many bytes (non-minimal)."""
    out = bytearray()
    while True:
        b = n & 0x7F
        n >>= 7
        if n or len(out) + 1 < width:
            out.append(b | 0x80)
        else:
            out.append(b)
            return bytes(out)


def raw(s):
    return s.encode("utf-8") if isinstance(s, str) else bytes(s)


def string(s):
    b = raw(s)
    return u16(len(b)) + b


def prop(name, value):
    ident, kind, _ = PROPS[name]
    if kind == "byte":
        v = bytes([value])
    elif kind == "u16":
        v = u16(value)
    elif kind == "u32":
        v = u32(value)
    elif kind == "varint":
        v = varint(value)
    elif kind == "pair":
        v = string(value[0]) + string(value[1])
    else:
        v = string(value)
    return bytes([ident]) + v


def props(items=None):
    """items: dict, list of (name, value), or raw bytes (used as the body).
    Returns the property block with its length prefix."""
    if items is None:
        items = b""
    if isinstance(items, dict):
        items = list(items.items())
    if not isinstance(items, (bytes, bytearray)):
        body = b""
        for item in items:
            if isinstance(item, (bytes, bytearray)):
                body += item
            elif isinstance(item[1], list):
                body += b"".join(prop(item[0], v) for v in item[1])
            else:
                body += prop(*item)
        items = body
    return varint(len(items)) + bytes(items)


def packet(first, body=b"", length=None):
    """first: the whole first byte; length overrides the remaining length
    (an int, or raw bytes for a malformed one)."""
    if length is None:
        length = len(body)
    if isinstance(length, int):
        length = varint(length)
    return bytes([first]) + length + body


class Will:
    def __init__(self, topic, payload=b"will", qos=0, retain=False, props=None):
        self.topic, self.payload = topic, payload
        self.qos, self.retain, self.props = qos, retain, props


def connect(ver, cid, clean=True, keepalive=60, will=None, user=None,
            password=None, p=None, name=None, level=None, flags=None,
            first=0x10, payload=None, props_raw=None, extra=b"", length=None):
    """flags / payload / props_raw override the computed bytes."""
    if name is None:
        name = "MQIsdp" if ver == 3 else "MQTT"
    if level is None:
        level = ver
    f = 0x02 if clean else 0
    if will is not None:
        f |= 0x04 | (will.qos << 3) | (0x20 if will.retain else 0)
    if user is not None:
        f |= 0x80
    if password is not None:
        f |= 0x40
    if flags is not None:
        f = flags
    body = string(name) + bytes([level, f]) + u16(keepalive)
    if ver == 5:
        body += props(p) if props_raw is None else props_raw
    if payload is None:
        payload = string(cid)
        if will is not None:
            if ver == 5:
                payload += props(will.props)
            payload += string(will.topic) + string(will.payload)
        if user is not None:
            payload += string(user)
        if password is not None:
            payload += string(password)
    return packet(first, body + payload + extra, length)


def publish(ver, topic, payload=b"", qos=0, retain=False, dup=False, pid=None,
            p=None, first=None, props_raw=None):
    if first is None:
        first = 0x30 | (0x08 if dup else 0) | (qos << 1) | (1 if retain else 0)
    body = string(topic)
    if pid is not None:
        body += u16(pid)
    if ver == 5:
        body += props(p) if props_raw is None else props_raw
    return packet(first, body + raw(payload))


def ack(ver, kind, pid, rc=None, p=None, first=None):
    if first is None:
        first = (kind << 4) | (2 if kind == PUBREL else 0)
    body = u16(pid)
    if ver == 5 and (rc is not None or p is not None):
        body += bytes([rc or 0])
        if p is not None:
            body += props(p)
    return packet(first, body)


def subopts(qos=0, nl=False, rap=False, rh=0):
    return qos | (4 if nl else 0) | (8 if rap else 0) | (rh << 4)


def subscribe(ver, pid, filters, p=None, first=0x82, props_raw=None):
    """filters: list of (filter, options byte)."""
    body = u16(pid)
    if ver == 5:
        body += props(p) if props_raw is None else props_raw
    for f, o in filters:
        body += string(f) + bytes([o])
    return packet(first, body)


def unsubscribe(ver, pid, filters, p=None, first=0xA2, props_raw=None):
    body = u16(pid)
    if ver == 5:
        body += props(p) if props_raw is None else props_raw
    for f in filters:
        body += string(f)
    return packet(first, body)


def disconnect(ver, rc=None, p=None, first=0xE0):
    body = b""
    if ver == 5 and (rc is not None or p is not None):
        body = bytes([rc or 0])
        if p is not None:
            body += props(p)
    return packet(first, body)


def auth(rc=None, p=None, first=0xF0):
    body = b""
    if rc is not None or p is not None:
        body = bytes([rc or 0]) + props(p)
    return packet(first, body)


PINGREQ_BYTES = b"\xc0\x00"


# ------------------------------------------------------------------ decoding

class Reader:
    def __init__(self, data, what):
        self.d, self.i, self.what = data, 0, what

    def left(self):
        return len(self.d) - self.i

    def take(self, n):
        if self.left() < n:
            raise Violation(f"{self.what}: truncated field: {self.d.hex()}")
        out = self.d[self.i:self.i + n]
        self.i += n
        return out

    def u8(self):
        return self.take(1)[0]

    def u16(self):
        return int.from_bytes(self.take(2), "big")

    def u32(self):
        return int.from_bytes(self.take(4), "big")

    def varint(self):
        n = shift = 0
        for k in range(4):
            b = self.u8()
            n |= (b & 0x7F) << shift
            if not b & 0x80:
                if k and b == 0:
                    raise Violation(f"{self.what}: non-minimal variable byte integer")
                return n
            shift += 7
        raise Violation(f"{self.what}: variable byte integer over 4 bytes")

    def bin(self):
        return self.take(self.u16())

    def str(self):
        b = self.bin()
        try:
            s = b.decode("utf-8", "strict")
        except UnicodeDecodeError:
            raise Violation(f"{self.what}: ill-formed UTF-8 from the server: {b!r}") from None
        if "\0" in s:
            raise Violation(f"{self.what}: U+0000 in a string from the server")
        return s

    def props(self, ptype):
        """-> dict; user_property and subscription_id are lists, in order."""
        n = self.varint()
        r = Reader(self.take(n), self.what + " properties")
        out = {}
        while r.left():
            ident = r.varint()
            if ident not in BY_ID:
                raise Violation(f"{self.what}: unknown property 0x{ident:02x}")
            name, kind, allowed = BY_ID[ident]
            if ptype not in allowed:
                raise Violation(f"{self.what}: property {name} is not allowed here")
            v = {"byte": r.u8, "u16": r.u16, "u32": r.u32, "varint": r.varint,
                 "str": r.str, "bin": r.bin,
                 "pair": lambda: (r.str(), r.str())}[kind]()
            if name in REPEATABLE:
                out.setdefault(name, []).append(v)
            elif name in out:
                raise Violation(f"{self.what}: property {name} sent twice")
            else:
                out[name] = v
            if name in ("payload_format", "maximum_qos", "retain_available",
                        "wildcard_available", "subscription_id_available",
                        "shared_available") and v not in (0, 1):
                raise Violation(f"{self.what}: {name}={v}")
            if name in ("receive_maximum", "maximum_packet_size", "topic_alias",
                        "subscription_id") and v == 0:
                raise Violation(f"{self.what}: {name}=0")
        return out


class Packet:
    """A decoded server packet.  Fields by type: flags, pid, rc, rcs, props,
    topic, payload, qos, retain, dup, session_present."""

    def __init__(self, first, body, ver):
        self.type, self.flags, self.body, self.ver = first >> 4, first & 15, body, ver
        self.name = NAMES[self.type]
        self.pid = self.rc = None
        self.props = {}
        getattr(self, "_" + self.name.lower(), self._bad)(Reader(body, self.name))

    def __repr__(self):
        keys = ("pid", "rc", "rcs", "topic", "payload", "qos", "retain", "dup",
                "session_present", "props")
        s = " ".join(f"{k}={getattr(self, k)!r}" for k in keys
                     if getattr(self, k, None) not in (None, {}))
        return f"<{self.name} {s[:400]}>"

    def _bad(self, r):
        raise Violation(f"server sent a {self.name} packet: first byte "
                        f"0x{self.type << 4 | self.flags:02x} body {self.body[:40].hex()}")

    def _flags(self, want):
        if self.flags != want:
            raise Violation(f"{self.name}: fixed header flags {self.flags:04b}, must be {want:04b}")

    def _end(self, r):
        if r.left():
            raise Violation(f"{self.name}: {r.left()} trailing bytes: {self.body.hex()}")

    def _reason(self, rc):
        if self.ver == 5 and rc not in SERVER_REASONS[self.type]:
            raise Violation(f"{self.name}: reason code 0x{rc:02x} is not allowed here")
        return rc

    def _connack(self, r):
        self._flags(0)
        f = r.u8()
        if f & 0xFE:
            raise Violation(f"CONNACK: acknowledge flags 0x{f:02x}")
        self.session_present = f & 1
        self.rc = r.u8()
        if self.ver == 5 and not (self.rc in (1, 2) and not r.left()):
            self._reason(self.rc)
            self.props = r.props(CONNACK)
        elif self.ver != 5 and r.left():      # a 5.0 style refusal of an unknown level
            self.props = r.props(CONNACK)
        if self.rc and self.session_present:
            raise Violation("CONNACK: session present set in a refusal")
        self._end(r)

    def _publish(self, r):
        self.dup, self.qos, self.retain = self.flags >> 3, self.flags >> 1 & 3, self.flags & 1
        if self.qos == 3:
            raise Violation("PUBLISH: QoS 3")
        if self.qos == 0 and self.dup:
            raise Violation("PUBLISH: DUP set with QoS 0")
        self.topic = r.str()
        if "+" in self.topic or "#" in self.topic:
            raise Violation(f"PUBLISH: wildcard in topic {self.topic!r}")
        if self.qos:
            self.pid = r.u16()
            if self.pid == 0:
                raise Violation("PUBLISH: packet identifier 0")
        if self.ver == 5:
            self.props = r.props(PUBLISH)
        if not self.topic and "topic_alias" not in self.props:
            raise Violation("PUBLISH: empty topic without a topic alias")
        self.payload = r.take(r.left())

    def _ack(self, r, flags=0):
        self._flags(flags)
        self.pid = r.u16()
        self.rc = 0
        if self.ver == 5 and r.left():
            self.rc = self._reason(r.u8())
            if r.left():
                self.props = r.props(self.type)
        self._end(r)

    _puback = _pubrec = _pubcomp = _ack

    def _pubrel(self, r):
        self._ack(r, 2)

    def _suback(self, r):
        self._flags(0)
        self.pid = r.u16()
        if self.ver == 5:
            self.props = r.props(SUBACK)
        self.rcs = list(r.take(r.left()))
        for rc in self.rcs:
            if self.ver == 5:
                self._reason(rc)
            elif rc not in (0, 1, 2, 0x80):
                raise Violation(f"SUBACK: return code 0x{rc:02x}")

    def _unsuback(self, r):
        self._flags(0)
        self.pid = r.u16()
        self.rcs = []
        if self.ver == 5:
            self.props = r.props(UNSUBACK)
            self.rcs = [self._reason(x) for x in r.take(r.left())]
        self._end(r)

    def _pingresp(self, r):
        self._flags(0)
        self._end(r)

    def _disconnect(self, r):
        self._flags(0)
        if self.ver != 5:
            raise Violation("server sent DISCONNECT to a 3.x client")
        self.rc = self._reason(r.u8()) if r.left() else 0
        if r.left():
            self.props = r.props(DISCONNECT)
        self._end(r)

    def _auth(self, r):
        self._flags(0)
        if self.ver != 5:
            raise Violation("server sent AUTH to a 3.x client")
        self.rc = self._reason(r.u8()) if r.left() else 0
        if r.left():
            self.props = r.props(AUTH)
        self._end(r)
