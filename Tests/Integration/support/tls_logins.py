"""A server that speaks just enough of a protocol to show that a client has accepted its certificate."""

import contextlib
import socket
import ssl
import struct
import threading


def start_postgres(connection):
    connection.recv(8, socket.MSG_WAITALL)
    connection.sendall(b"S")


def start_mysql(connection):
    # All capabilities of the lower half but compression, and login plugins.
    greeting = b"\x0a8.0.0\0" + struct.pack("<I8sxHBHHB10x", 1, b"s" * 8, 0xFFDF, 45, 2, 0x000F, 21)
    greeting += b"s" * 12 + b"\0caching_sha2_password\0"
    connection.sendall(struct.pack("<I", len(greeting)) + greeting)
    connection.recv(36, socket.MSG_WAITALL)


class TLSLogins:
    """`received` has all that clients have sent after their handshakes. Only a webhook is answered."""

    def __init__(self, listener: socket.socket, context: ssl.SSLContext, protocol: str):
        self.listener, self.context, self.protocol = listener, context, protocol
        self.port = listener.getsockname()[1]
        self.received = b""
        listener.listen()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, connection):
        with contextlib.suppress(OSError), connection:
            {"pgsql": start_postgres, "mysql": start_mysql}.get(self.protocol, lambda _: None)(connection)
            with self.context.wrap_socket(connection, server_side=True) as secure:
                while data := secure.recv(65536):
                    self.received += data
                    if self.protocol != "webhook":
                        return
                    # The bodies are flat JSON objects.
                    if data.endswith(b"}"):
                        secure.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
