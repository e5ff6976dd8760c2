"""TLS and SASL for a mock cluster of one broker, which has neither. [Kafka protocol guide; RFC 4616, RFC 5802]"""

import base64
import contextlib
import hashlib
import hmac
import socket
import socketserver
import struct
import threading

METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 3, 17, 18, 36
AUTHENTICATION_FAILED = 58


def read_frame(stream):
    head = stream.read(4)
    return stream.read(struct.unpack(">i", head)[0]) if len(head) == 4 else None


def sized(data, size=">i"):
    return struct.pack(size, len(data)) + data


def scram(digest, password):
    """The server's side. It is sent the client's messages, and yields its answers; None refuses."""
    first = (yield)[3:]
    nonce = first.split(b",r=")[1] + b"gate"
    challenge = b"r=" + nonce + b",s=" + base64.b64encode(b"salt") + b",i=4096"
    final, proof = (yield challenge).split(b",p=")
    salted, signed = hashlib.pbkdf2_hmac(digest, password, b"salt", 4096), b",".join([first, challenge, final])
    key = hmac.digest(salted, b"Client Key", digest)
    signature = hmac.digest(hashlib.new(digest, key).digest(), signed, digest)
    is_right = base64.b64decode(proof) == bytes(a ^ b for a, b in zip(key, signature, strict=True))
    verifier = hmac.digest(hmac.digest(salted, b"Server Key", digest), signed, digest)
    yield b"v=" + base64.b64encode(verifier) if is_right else None


def plain(password):
    yield b"" if (yield).split(b"\0")[2] == password else None


class Connection(socketserver.BaseRequestHandler):
    def handle(self):
        gate = self.server
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            client = gate.tls.wrap_socket(self.request, server_side=True) if gate.tls else self.request
            self.upstream = stack.enter_context(socket.create_connection(gate.upstream))
            self.answers = stack.enter_context(self.upstream.makefile("rb"))
            requests = stack.enter_context(stack.enter_context(client).makefile("rb"))
            while request := read_frame(requests):
                client.sendall(sized(self.answer(request)))

    def answer(self, request):
        key, version, _, name_length = struct.unpack_from(">hhih", request)
        correlation, body = request[4:8], request[10 + name_length :]
        if key == SASL_HANDSHAKE:
            mechanism, password = body[2:].decode(), self.server.password.encode()
            self.server.mechanisms.add(mechanism)
            self.login = plain(password) if mechanism == "PLAIN" else scram("sha" + mechanism[-3:], password)
            next(self.login)
            return correlation + struct.pack(">hi", 0, 1) + body
        if key == SASL_AUTHENTICATE:
            data = self.login.send(body[4:])
            error = (0, b"") if data is not None else (AUTHENTICATION_FAILED, b"Invalid username or password")
            return correlation + struct.pack(">h", error[0]) + sized(error[1], ">h") + sized(data or b"")
        if key == API_VERSIONS and version > 0:
            return correlation + struct.pack(">hi", 35, 0)
        self.upstream.sendall(sized(request))
        answer = read_frame(self.answers)
        if key == API_VERSIONS:
            count = struct.unpack_from(">i", answer, 6)[0]
            added = struct.pack(">i6h", count + 2, SASL_HANDSHAKE, 0, 1, SASL_AUTHENTICATE, 0, 0)
            return answer[:6] + added + answer[10:]
        old, new = (b"127.0.0.1" + struct.pack(">i", port) for port in (self.server.upstream[1], self.server.port))
        return answer.replace(old, new) if key == METADATA else answer


class KafkaGate(socketserver.ThreadingTCPServer):
    """`mechanisms` has those that clients have asked for."""

    daemon_threads = True

    def __init__(self, mock, password, tls=None):
        super().__init__(("127.0.0.1", 0), Connection)
        self.upstream = ("127.0.0.1", int(mock.hosts.split(":")[1]))
        self.password, self.tls, self.port, self.mechanisms = password, tls, self.server_address[1], set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()
