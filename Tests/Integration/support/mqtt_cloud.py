"""A broker that behaves like a cloud service: it closes the connection at what it does not take."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Callable

from support.mqtt import Message, decode_varint, packet


class Cloud(socketserver.ThreadingTCPServer):
    """Speaks MQTT 3.1.1, knows no bridges and no sessions, and never answers QoS 2.

    `taken` has the messages for which `closes` was false, `levels` the protocol level of each CONNECT, and
    `acknowledged` the identifiers of the client's PUBACKs. `greeting` follows each SUBACK. With `level=5`, it also
    serves a subscriber of MQTT 5. It answers another level with `refusal`, or closes the connection. It closes the
    first `outage` connections in any case.
    """

    daemon_threads = True

    def __init__(
        self,
        closes: Callable[[Message], bool] = lambda _: False,
        greeting: bytes = b"",
        level: int = 4,
        refusal: bytes | None = None,
        outage: int = 0,
    ) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.port = self.server_address[1]
        self.closes = closes
        self.greeting = greeting
        self.level = level
        self.refusal = refusal
        self.outage = outage
        self.taken: list[Message] = []
        self.levels: list[int] = []
        self.acknowledged: list[int] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _Connection(socketserver.StreamRequestHandler):
    server: Cloud

    def handle(self) -> None:
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(ConnectionError):
            while len(header := self.rfile.read(2)) == 2:
                while header[-1] & 0x80:
                    header += self.rfile.read(1)
                answer = self.answer(header[0], self.rfile.read(decode_varint(header, 1)[0]))
                if answer is None:
                    return
                self.wfile.write(answer)

    def answer(self, first: int, body: bytes) -> bytes | None:
        """None closes the connection."""
        match first >> 4:
            case 1:
                self.server.levels.append(body[6])
                self.no_properties = b"\0" if body[6] == 5 else b""
                if len(self.server.levels) <= self.server.outage:
                    return None
                if body[6] not in (4, self.server.level):
                    return self.server.refusal
                return packet(2, 0, bytes(2) + self.no_properties)
            case 3:
                return self.take(first, body)
            case 4:
                self.server.acknowledged.append(struct.unpack(">H", body)[0])
            case 8:
                return packet(9, 0, body[:2] + self.no_properties + b"\x01") + self.server.greeting
            case 12:
                return packet(13, 0, b"")
        return b""

    def take(self, first: int, body: bytes) -> bytes | None:
        qos = first >> 1 & 3
        end = 2 + struct.unpack_from(">H", body)[0]
        message = Message(body[2:end].decode(), body[end + 2 * bool(qos) :], qos, bool(first & 1), False)
        if self.server.closes(message):
            return None
        self.server.taken.append(message)
        return packet(4, 0, body[end : end + 2]) if qos == 1 else b""
