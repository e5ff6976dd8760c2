"""A stand-in for what may answer in the place of Redis: a proxy, or a broken server."""

import contextlib
import socket
import socketserver
import threading
from collections.abc import Callable

# Returns the reply to a command, None to pass it on to the server, or b"" to close the connection.
Judge = Callable[[list[bytes]], bytes | None]


class Connection(socketserver.StreamRequestHandler):
    """Passes on one command at a time, and expects a short reply."""

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.upstream)) as upstream:
            while line := self.rfile.readline():
                command = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2] for _ in range(int(line[1:]))]
                reply = self.server.judge(command)
                if reply is None:
                    upstream.sendall(line + b"".join(b"$%d\r\n%s\r\n" % (len(item), item) for item in command))
                    reply = upstream.recv(65536)
                if not reply:
                    return
                self.wfile.write(reply)


class RedisProxy(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, upstream: int, judge: Judge):
        super().__init__(("127.0.0.1", 0), Connection)
        self.upstream, self.judge, self.port = upstream, judge, self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
