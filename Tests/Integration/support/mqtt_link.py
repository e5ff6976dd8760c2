"""A link to an MQTT broker that can break."""

import contextlib
import socket
import socketserver
import threading

from support.mqtt import decode_varint

PUBLISH_QOS_1, PUBACK = 0x32, 0x40


class Link(socketserver.ThreadingTCPServer):
    """With `refuses_bridges`, it closes a connection that announces a bridge, as a broker without them does.

    With `ignores_bridges`, the broker accepts a bridge but returns its messages, as EMQX does.
    """

    daemon_threads = True

    def __init__(self, upstream: int, is_up: bool = True, refuses_bridges: bool = False) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.port = self.server_address[1]
        self.upstream = upstream
        self.is_up = is_up
        self.refuses_bridges = refuses_bridges
        self.ignores_bridges = False
        self.closes_next = False
        # Whether each connection that it has passed on announced a bridge.
        self.bridge_flags: list[bool] = []
        self.sockets: list[socket.socket] = []
        # The bytes of the last connection, after the CONNECT.
        self.sent, self.answered = bytearray(), bytearray()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def has_acknowledged(self, payload: bytes) -> bool:
        """Whether the broker has sent that payload, and has got a PUBACK for all its QoS 1 messages."""
        answered = bytes(self.answered)
        return payload in answered and _count(answered, PUBLISH_QOS_1) == _count(bytes(self.sent), PUBACK)

    def cut(self, is_up: bool = False) -> None:
        self.is_up = False
        sockets, self.sockets = self.sockets, []
        self.is_up = is_up
        for end in sockets:
            _shut(end)

    def close(self) -> None:
        self.cut()
        self.shutdown()
        self.server_close()


class _Connection(socketserver.BaseRequestHandler):
    server: Link

    def handle(self) -> None:
        link = self.server
        with contextlib.suppress(OSError):
            connect = self.request.recv(4096)
            is_bridge = b"MQTT\x84" in connect
            if not link.is_up or link.refuses_bridges and is_bridge or link.closes_next:
                link.closes_next = False
                return
            link.bridge_flags.append(is_bridge)
            with socket.create_connection(("127.0.0.1", link.upstream)) as upstream:
                link.sockets += [self.request, upstream]
                link.sent, link.answered = bytearray(), bytearray()
                upstream.sendall(connect.replace(b"MQTT\x84", b"MQTT\x04") if link.ignores_bridges else connect)
                answers = threading.Thread(target=_copy, args=(upstream, self.request, link.answered), daemon=True)
                answers.start()
                _copy(self.request, upstream, link.sent)
                answers.join()


def _count(packets: bytes, kind: int) -> int:
    """Whatever their flags DUP and RETAIN."""
    count = at = 0
    with contextlib.suppress(IndexError):
        while True:
            count += packets[at] & 0xF6 == kind
            at = sum(decode_varint(packets, at + 1))
    return count


def _copy(source: socket.socket, target: socket.socket, record: bytearray) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
            record += data
    _shut(target)


def _shut(end: socket.socket) -> None:
    with contextlib.suppress(OSError):
        end.shutdown(socket.SHUT_RDWR)
