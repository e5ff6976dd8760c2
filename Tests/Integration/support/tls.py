"""A raw MQTT client over TLS."""

import socket
import ssl

from .mqtt import Client, unique


class TLSClient(Client):
    """A raw client whose socket is wrapped before CONNECT."""

    def __init__(self, port: int, context: ssl.SSLContext, *, host="127.0.0.1", username=None, no_delay=True, **kwargs):
        super().__init__(port, unique("tls"), connect=False, **kwargs)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, int(no_delay))
        self.sock = context.wrap_socket(self.sock, server_hostname=host)
        self.send(self.connect_packet(username=username))
        self.finish_connect()

    def read(self, timeout: float) -> bool:
        if not self.sock.pending():
            return super().read(timeout)
        self.buffer += self.sock.recv(1 << 18)
        self._handle_packets()
        return True


def trusting(certificates, name: str | None = None) -> ssl.SSLContext:
    """A client's context; with the certificate of that name."""
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    if name:
        context.load_cert_chain(certificates / f"{name}.pem", certificates / f"{name}.key")
    return context
