"""Raw-socket MQTT test client and the `mq` helper that the tests use."""

import base64
import hashlib
import os
import select
import socket
import struct
import time
import uuid
from collections import deque

import codec as C
from codec import Violation


class Closed(AssertionError):
    """The server closed the connection while the test expected a packet."""


class TcpTransport:
    def __init__(self, host, port, timeout):
        self.s = socket.create_connection((host, port), timeout=timeout)
        self.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, data):
        self.s.sendall(data)

    def recv(self, timeout):
        """bytes; b'' at end of stream; None when nothing came in time."""
        r, _, _ = select.select([self.s], [], [], max(timeout, 0))
        if not r:
            return None
        try:
            return self.s.recv(65536)
        except (ConnectionResetError, BrokenPipeError):
            return b""

    def close(self):
        try:
            self.s.close()
        except OSError:
            pass

    def reset(self):
        """close with a TCP RST: an abrupt loss of the network connection"""
        self.s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()


class WsTransport(TcpTransport):
    """A minimal RFC 6455 client.  Control frames are kept in .control."""

    GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

    def __init__(self, host, port, timeout, path="/mqtt", protocols="mqtt", check=True):
        super().__init__(host, port, timeout)
        self.buf = b""
        self.control = []
        self.text_frames = 0
        key = base64.b64encode(os.urandom(16))
        req = (f"GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\nUpgrade: websocket\r\n"
               f"Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
               f"Sec-WebSocket-Key: {key.decode()}\r\n")
        if protocols:
            req += f"Sec-WebSocket-Protocol: {protocols}\r\n"
        self.s.sendall(req.encode() + b"\r\n")
        end = time.monotonic() + timeout
        while b"\r\n\r\n" not in self.buf:
            d = super().recv(end - time.monotonic())
            assert d, "no WebSocket handshake response"
            self.buf += d
        head, self.buf = self.buf.split(b"\r\n\r\n", 1)
        lines = head.decode("latin-1").split("\r\n")
        self.status = int(lines[0].split()[1])
        self.headers = {k.strip().lower(): v.strip() for k, v in
                        (ln.split(":", 1) for ln in lines[1:] if ":" in ln)}
        if check:
            assert self.status == 101, f"WebSocket handshake: {lines[0]}"
            want = base64.b64encode(hashlib.sha1(key + self.GUID).digest()).decode()
            assert self.headers.get("sec-websocket-accept") == want, "wrong Sec-WebSocket-Accept"

    def frame(self, opcode, data, fin=True, mask=True):
        b = bytes([(0x80 if fin else 0) | opcode])
        m = 0x80 if mask else 0
        n = len(data)
        if n < 126:
            b += bytes([m | n])
        elif n < 65536:
            b += bytes([m | 126]) + n.to_bytes(2, "big")
        else:
            b += bytes([m | 127]) + n.to_bytes(8, "big")
        if mask:
            key = os.urandom(4)
            k = int.from_bytes((key * (n // 4 + 1))[:n], "big") if n else 0
            data = (int.from_bytes(data, "big") ^ k).to_bytes(n, "big") if n else b""
            b += key
        self.s.sendall(b + data)

    def send(self, data):
        self.frame(2, data)

    def recv(self, timeout):
        end = time.monotonic() + timeout
        while True:
            f = self._parse()
            if f is not None:
                op, data = f
                if op in (0, 2):
                    if data:
                        return data
                    continue
                self.control.append((op, data))
                if op == 1:
                    self.text_frames += 1
                    raise Violation("server sent a WebSocket text frame")
                if op == 9:
                    self.frame(10, data)
                if op == 8:
                    return b""
                continue
            d = super().recv(end - time.monotonic())
            if d is None:
                return None
            if d == b"":
                return b""
            self.buf += d

    def _parse(self):
        b = self.buf
        if len(b) < 2:
            return None
        if b[0] & 0x70:
            raise Violation("WebSocket RSV bits set by the server")
        if b[1] & 0x80:
            raise Violation("server frames must not be masked")
        n, i = b[1] & 0x7F, 2
        if n == 126:
            if len(b) < 4:
                return None
            n, i = int.from_bytes(b[2:4], "big"), 4
        elif n == 127:
            if len(b) < 10:
                return None
            n, i = int.from_bytes(b[2:10], "big"), 10
        if len(b) < i + n:
            return None
        self.buf = b[i + n:]
        return b[0] & 15, b[i:i + n]


class Client:
    def __init__(self, mq, ver, cid, transport):
        self.mq, self.ver, self.cid, self.t = mq, ver, cid, transport
        self.buf = b""
        self.pubs = deque()        # PUBLISH packets seen while waiting for others
        self.eof = False
        self._pid = 0
        self.connack = None

    # ---- bytes
    def send(self, data):
        try:
            self.t.send(data)
        except (ConnectionResetError, BrokenPipeError):
            self.eof = True
            raise Closed("connection closed by the server while sending") from None

    def send_lossy(self, data):
        """send where the server is allowed to close before it has read all"""
        try:
            self.t.send(data)
        except OSError:
            pass

    def next_pid(self):
        self._pid = self._pid % 65535 + 1
        return self._pid

    def _parse(self):
        b = self.buf
        if len(b) < 2:
            return None
        n = shift = 0
        i = 1
        while True:
            if i >= len(b):
                return None
            n |= (b[i] & 0x7F) << shift
            i += 1
            if not b[i - 1] & 0x80:
                if i > 2 and b[i - 1] == 0:
                    raise Violation("non-minimal remaining length from the server")
                break
            shift += 7
            if shift > 21:
                raise Violation("remaining length over 4 bytes from the server")
        if len(b) < i + n:
            return None
        first, body = b[0], b[i:i + n]
        self.buf = b[i + n:]
        return C.Packet(first, body, self.ver)

    def read(self, timeout=None):
        """Next packet; None if nothing in time; raises Closed at end of stream."""
        end = time.monotonic() + (self.mq.timeout if timeout is None else timeout)
        while True:
            p = self._parse()
            if p is not None:
                return p
            if self.eof:
                raise Closed("connection closed by the server")
            d = self.t.recv(end - time.monotonic())
            if d is None:
                return None
            if d == b"":
                self.eof = True
                if self.buf:
                    raise Violation(f"stream ended inside a packet: {self.buf[:60].hex()}")
            self.buf += d

    # ---- expectations
    def expect(self, ptype, timeout=None, pid=None):
        """Next packet of that type; PUBLISH packets that come first are kept."""
        end = time.monotonic() + (self.mq.timeout if timeout is None else timeout)
        if ptype == C.PUBLISH and self.pubs:
            return self.pubs.popleft()
        while True:
            p = self.read(max(0, end - time.monotonic()))
            if p is None:
                raise AssertionError(f"no {C.NAMES[ptype]} from the server in time")
            if p.type == ptype:
                if pid is not None:
                    assert p.pid == pid, f"{p.name} has packet id {p.pid}, expected {pid}"
                return p
            if p.type == C.PUBLISH:
                self.pubs.append(p)
                continue
            raise AssertionError(f"expected {C.NAMES[ptype]}, got {p!r}")

    def recv(self, ack=True, timeout=None):
        """Next PUBLISH, its QoS flow completed unless ack is False."""
        p = self.expect(C.PUBLISH, timeout)
        if ack:
            self.complete(p)
        return p

    def complete(self, p):
        if p.qos == 1:
            self.send(C.ack(self.ver, C.PUBACK, p.pid))
        elif p.qos == 2:
            self.send(C.ack(self.ver, C.PUBREC, p.pid))
            self.expect(C.PUBREL, pid=p.pid)
            self.send(C.ack(self.ver, C.PUBCOMP, p.pid))

    def recv_n(self, n, ack=True, timeout=None):
        return [self.recv(ack, timeout) for _ in range(n)]

    def drain(self, at_least, quiet=None):
        """Waits for `at_least` PUBLISH packets, and takes more until nothing comes for `quiet` seconds."""
        out = self.recv_n(at_least)
        while True:
            try:
                out.append(self.recv(timeout=self.mq.quiet if quiet is None else quiet))
            except Closed:
                raise
            except Violation:
                raise
            except AssertionError as e:
                if "in time" in str(e):
                    return out
                raise

    def nothing(self, quiet=None):
        """No packet at all for a while; then the connection is still alive and
        the server does deliver to this client (a loop-back message), so that a
        server which delivers nothing at all cannot pass by its silence."""
        assert not self.pubs, f"unexpected {self.pubs[0]!r}"
        p = self.read(self.mq.quiet if quiet is None else quiet)
        assert p is None, f"expected silence, got {p!r}"
        self.ping()
        assert not self.pubs, f"unexpected {self.pubs[0]!r}"
        self._loop = getattr(self, "_loop", 60000) + 1
        t = self.mq.topic(f"loop{self._loop}")
        self.send(C.subscribe(self.ver, self._loop, [(t, 0)]))
        self.expect(C.SUBACK, pid=self._loop)
        self.send(C.publish(self.ver, t, b"loop"))
        m = self.expect(C.PUBLISH)
        assert m.payload == b"loop", f"unexpected {m!r}"

    def closed(self, reasons=None, timeout=None, connack=None, must_say=False):
        """The server closes the connection.  A 5.0 server may say why first:
        then the reason must be in `reasons` (default: any malformed / protocol
        error code).  `connack`: refusal codes accepted in a CONNACK.  must_say:
        the DISCONNECT or CONNACK itself is required."""
        if reasons is None:
            reasons = {0x80, 0x81, 0x82}
        elif isinstance(reasons, int):
            reasons = {reasons}
        end = time.monotonic() + (self.mq.timeout if timeout is None else timeout)
        said = None
        while True:
            try:
                p = self.read(max(0, end - time.monotonic()))
            except Closed:
                break
            assert p is not None, ("the server did not close the connection" +
                                   (f" after {said!r}" if said else ""))
            assert said is None, f"{p!r} after {said!r}"
            if p.type == C.DISCONNECT and self.connack is not None:
                assert p.rc in reasons, f"DISCONNECT reason 0x{p.rc:02x}, expected {_hex(reasons)}"
                said = p
            elif p.type == C.CONNACK and self.connack is None and connack is not None:
                assert p.rc in connack, f"CONNACK code 0x{p.rc:02x}, expected {_hex(connack)}"
                said = p
            elif p.type == C.PUBLISH:
                continue
            else:
                raise AssertionError(f"expected the connection to close, got {p!r}")
        if must_say:
            assert said is not None, f"closed without saying why, expected {_hex(reasons)}"
        return said

    def alive(self):
        self.ping()

    # ---- conversations
    def connect(self, rc=0, **kw):
        """CONNECT, check CONNACK's code; keyword arguments as codec.connect."""
        clean = kw.get("clean", True)
        p = kw.get("p") or {}
        if not clean or dict(p if isinstance(p, dict) else []).get("session_expiry"):
            self.mq.persistent[(self.ver, self.cid)] = True
        self.send(C.connect(self.ver, self.cid, **kw))
        p = self.read()
        assert p is not None, "no CONNACK in time"
        assert p.type == C.CONNACK, f"first packet from the server is {p!r}"
        assert p.rc == rc, f"CONNACK code 0x{p.rc:02x}, expected 0x{rc:02x}"
        self.connack = p
        return p

    def subscribe(self, filters, qos=0, p=None, pid=None, ok=True):
        """filters: one filter or a list of filters or (filter, options)."""
        if isinstance(filters, (str, bytes)):
            filters = [filters]
        fs = [f if isinstance(f, tuple) else (f, qos) for f in filters]
        pid = pid or self.next_pid()
        self.send(C.subscribe(self.ver, pid, fs, p))
        a = self.expect(C.SUBACK, pid=pid)
        assert len(a.rcs) == len(fs), f"{len(a.rcs)} codes for {len(fs)} filters"
        if ok:
            for (f, o), rc in zip(fs, a.rcs, strict=True):
                assert rc == (o & 3), f"SUBACK 0x{rc:02x} for {f!r} at QoS {o & 3}"
        return a

    def unsubscribe(self, filters, p=None, pid=None):
        if isinstance(filters, (str, bytes)):
            filters = [filters]
        pid = pid or self.next_pid()
        self.send(C.unsubscribe(self.ver, pid, filters, p))
        a = self.expect(C.UNSUBACK, pid=pid)
        if self.ver == 5:
            assert len(a.rcs) == len(filters)
        return a

    def publish(self, topic, payload=b"m", qos=0, retain=False, dup=False,
                p=None, pid=None):
        """The whole exchange as a sender; returns the reason code."""
        if qos and pid is None:
            pid = self.next_pid()
        self.send(C.publish(self.ver, topic, payload, qos, retain, dup, pid, p))
        if retain:
            self.mq.retained.add(topic)
        if qos == 1:
            return self.expect(C.PUBACK, pid=pid).rc
        if qos == 2:
            rc = self.expect(C.PUBREC, pid=pid).rc
            if rc < 0x80:
                self.send(C.ack(self.ver, C.PUBREL, pid))
                self.expect(C.PUBCOMP, pid=pid)
            return rc
        return 0

    def ping(self):
        self.send(C.PINGREQ_BYTES)
        self.expect(C.PINGRESP)

    def disconnect(self, rc=None, p=None):
        self.send(C.disconnect(self.ver, rc, p))
        self.gone()

    def gone(self):
        """Half-close and wait until the server has closed too (so that what
        follows sees the session as disconnected)."""
        try:
            self.t.s.shutdown(socket.SHUT_WR)
        except OSError:
            pass
        end = time.monotonic() + self.mq.timeout
        while time.monotonic() < end:
            try:
                d = self.t.recv(end - time.monotonic())
            except Violation:
                break
            if not d:
                break
        self.t.close()

    def drop(self):
        """Lose the connection without DISCONNECT. Use `gone` if the server must notice before the next step."""
        self.t.reset()


def _hex(codes):
    return "{" + ", ".join(f"0x{c:02x}" for c in sorted(codes)) + "}"


class Mq:
    """What a test gets as `mq`: makes clients and unique topics."""

    def __init__(self, opts, ver):
        self.host, self.port, self.ws_port, self.ws_path = \
            opts.host, opts.port, opts.ws_port, opts.ws_path
        self.timeout, self.quiet, self.slack = opts.timeout, opts.quiet, opts.slack
        self.ver = ver
        self.uid = uuid.uuid4().hex[:10]
        self.n = 0
        self.clients = []
        self.persistent = {}
        self.retained = set()

    def cid(self):
        self.n += 1
        return f"c{self.uid}{self.n:03d}"

    def topic(self, tail="t"):
        return f"ct/{self.uid}/{tail}"

    def open(self, ver=None, cid=None, transport=None):
        """A client with a network connection but no CONNECT sent yet."""
        t = transport or TcpTransport(self.host, self.port, self.timeout)
        c = Client(self, ver or self.ver, self.cid() if cid is None else cid, t)
        self.clients.append(c)
        return c

    def ws(self, **kw):
        return WsTransport(self.host, self.ws_port, self.timeout, self.ws_path, **kw)

    def client(self, ver=None, cid=None, **kw):
        """A connected client."""
        c = self.open(ver, cid)
        c.connect(**kw)
        return c

    def drain(self, clients, at_least):
        """The PUBLISH packets of each client, once they have got `at_least` together."""
        out = [[] for _ in clients]
        end = time.monotonic() + self.timeout
        while sum(map(len, out)) < at_least and time.monotonic() < end:
            for got, client in zip(out, clients, strict=True):
                got += client.drain(0)
        # Each client gets a quiet time after the last expected message, in which a surplus one would arrive.
        return [got + client.drain(0) for got, client in zip(out, clients, strict=True)]

    def expect_refused(self, data, ver=None, connack=None, reasons=None):
        """Send `data` as the first bytes of a connection: the server must close
        it, and must not accept.  connack: refusal codes allowed in a CONNACK."""
        c = self.open(ver)
        c.send_lossy(data)
        if connack is None:
            connack = {0x80, 0x81, 0x82} if c.ver == 5 else set()
        return c.closed(reasons, connack=connack)

    def cleanup(self):
        for c in self.clients:
            c.t.close()
        old = self.timeout
        self.timeout = 1.0
        try:
            for ver, cid in self.persistent:
                if not cid:
                    continue
                c = self.open(ver, cid)
                c.connect()
                c.send(C.disconnect(ver))
                c.t.close()
            if self.retained:
                c = self.open(4)
                c.connect()
                for t in self.retained:
                    c.send(C.publish(4, t, b"", retain=True))
                c.ping()
                c.send(C.disconnect(4))
                c.t.close()
        except (OSError, AssertionError):
            pass
        self.timeout = old
