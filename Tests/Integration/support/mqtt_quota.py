"""A stand-in for an MQTT 5 broker with a quota, in front of one without."""

import contextlib
import socket
import socketserver
import threading
from collections.abc import Callable
from typing import BinaryIO

from support.mqtt import PUBACK, PUBLISH, decode_varint

QUOTA_EXCEEDED = b"\x97"


def read_packet(stream: BinaryIO) -> bytes:
    """Empty at the end of the stream."""
    head = stream.read(2)
    while len(head) >= 2 and head[-1] & 0x80 and (more := stream.read(1)):
        head += more
    return head + stream.read(decode_varint(head, 1)[0]) if len(head) >= 2 else b""


class Connection(socketserver.BaseRequestHandler):
    server: "QuotaProxy"

    def handle(self) -> None:
        self.refused: set[bytes] = set()
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.upstream)) as upstream:
            answers = threading.Thread(target=self.copy, args=(upstream, self.request), daemon=True)
            answers.start()
            self.copy(self.request, upstream)
            answers.join()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while packet := read_packet(stream):
                target.sendall(self.changed(packet))
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    def changed(self, packet: bytes) -> bytes:
        kind, at = packet[0] >> 4, decode_varint(packet, 1)[1]
        if kind == PUBLISH and self.server.refuses():
            end = at + 2 + int.from_bytes(packet[at : at + 2])
            self.refused.add(packet[end : end + 2])
            return packet[: at + 2] + b"x" * (end - at - 2) + packet[end:]
        if kind == PUBACK and (identifier := packet[at : at + 2]) in self.refused:
            self.refused.remove(identifier)
            return bytes([PUBACK << 4, 3]) + identifier + QUOTA_EXCEEDED
        return packet


class QuotaProxy(socketserver.ThreadingTCPServer):
    """`refuses` is asked for each QoS 1 message. A refused one goes to another topic, so the PUBACKs stay in order."""

    daemon_threads = True

    def __init__(self, upstream: int, refuses: Callable[[], bool]) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.upstream, self.refuses, self.port = upstream, refuses, self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
