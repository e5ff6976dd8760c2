"""A relay on loopback that delays bytes, counts round trips, and can hold requests back."""

import contextlib
import queue
import socket
import socketserver
import threading
import time
from collections.abc import Callable


class Connection(socketserver.BaseRequestHandler):
    server: "DistantLink"

    def handle(self) -> None:
        # The round trip of the last request that the server has received.
        self.trip = 0
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.upstream)) as upstream:
            answers = threading.Thread(target=self.carry, args=(upstream, self.request), daemon=True)
            answers.start()
            self.carry(self.request, upstream)
            answers.join()

    def carry(self, reader: socket.socket, writer: socket.socket) -> None:
        link, parts = self.server, queue.SimpleQueue()
        sender = threading.Thread(target=self.deliver, args=(parts, writer), daemon=True)
        sender.start()
        with contextlib.suppress(OSError):
            while data := reader.recv(1 << 16):
                trip = link.trips + 1 if reader is self.request else self.trip
                parts.put((time.monotonic() + link.round_trip / 2, trip, data))
        parts.put(None)
        sender.join()

    def deliver(self, parts: queue.SimpleQueue, writer: socket.socket) -> None:
        link, is_held = self.server, False
        with contextlib.suppress(OSError):
            writer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, trip, data in iter(parts.get, None):
                time.sleep(max(0, due - time.monotonic()))
                if writer is self.request:
                    link.trips = max(link.trips, trip)
                elif is_held := is_held or not link.admits_request():
                    continue
                else:
                    self.trip = trip
                writer.sendall(data)
            writer.shutdown(socket.SHUT_WR)


class DistantLink(socketserver.ThreadingTCPServer):
    """It adds `round_trip` seconds, and does not limit the bytes on their way.

    `trips` is the longest chain of requests that were each sent after the answer to the one before. So requests that
    overlap count once, whether they share a connection or not, and a slow machine adds none.
    """

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, upstream: int, round_trip: float = 0) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.upstream, self.round_trip, self.port = upstream, round_trip, self.server_address[1]
        self.trips = 0
        self.is_holding = False
        self._condition: Callable[[], object] = lambda: False
        self._lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def hold_when(self, condition: Callable[[], object]) -> None:
        """It is checked before each request. Once it is true, no request reaches the server, but answers still pass."""
        self._condition = condition

    def admits_request(self) -> bool:
        with self._lock:
            self.is_holding = self.is_holding or bool(self._condition())
            return not self.is_holding

    def reopen(self) -> None:
        """A connection whose request was held stays silent."""
        with self._lock:
            self._condition, self.is_holding = lambda: False, False

    def close(self) -> None:
        self.shutdown()
        self.server_close()
