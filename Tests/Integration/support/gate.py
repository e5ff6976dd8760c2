"""What stands between two nodes."""

import contextlib
import socket
import threading
import time
import weakref


class Gate:
    """In front of a port: the first connections pass, the others hang until it is opened. `rate` is in bytes a second, each way."""

    def __init__(self, port: int, passes=1 << 30, rate=float("inf")):
        self.port, self.passes, self.rate, self.hanging = port, passes, rate, []
        self.passed: weakref.WeakSet[socket.socket] = weakref.WeakSet()
        self.dropped: set[socket.socket] = set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.run, daemon=True).start()

    def run(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self.listener.accept()
                self.passes -= 1
                if self.passes < 0:
                    self.hanging.append(connection)
                    continue
                with contextlib.suppress(ConnectionRefusedError):
                    other = socket.create_connection(("127.0.0.1", self.port))
                    self.passed.update((connection, other))
                    for ends in (connection, other), (other, connection):
                        threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                time.sleep(len(data) / self.rate)
                if source not in self.dropped:
                    target.sendall(data)
        for end in source, target:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def drop(self) -> None:
        """The present connections stay open and pass nothing, as behind a firewall that has forgotten them."""
        self.dropped = set(self.passed)

    def open(self) -> None:
        self.passes = 1 << 30


def interrupt_join(node, gate: Gate) -> None:
    """Kills a node that joins by a gate with one pass: it has been told that it may, and is not in yet."""
    since = len(node.output)
    asking = threading.Thread(target=lambda: node.ctl("cluster", "join", gate.address, check=False))
    asking.start()
    node.wait_for_output("cluster data was moved to a backup", 20, since)
    node.kill()
    asking.join()
