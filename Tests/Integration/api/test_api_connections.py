"""When the API keeps a connection open and when it closes it, over HTTP and HTTPS."""

import contextlib
import ssl

import pytest

from support.api import API, brokers, serve
from support.broker import free_port

STREAM = "GET /api/v5/sse/subscribe?topic=t"
UPGRADE = {"Connection": "Upgrade, HTTP2-Settings", "Upgrade": "h2c", "HTTP2-Settings": "AAMAAABk"}


@pytest.fixture(scope="module")
def node(certificates):
    port = free_port()
    files = {"certfile": str(certificates / "server.pem"), "keyfile": str(certificates / "server.key")}
    with brokers() as start:
        https = {"bind": f"127.0.0.1:{port}", "ssl_options": files}
        node = serve(start, config={"dashboard": {"listeners": {"https": https}}})
        node.https = API(port, node.api.authorization, ssl.create_default_context(cafile=certificates / "ca.pem"))
        yield node


@pytest.fixture(params=["api", "https"])
def api(node, request):
    return getattr(node, request.param)


@contextlib.contextmanager
def raw(api):
    with contextlib.closing(api.connect()) as connection:
        connection.connect()
        yield connection.sock


def read_to_end(link):
    with link.makefile("rb") as stream:
        return stream.read()


@pytest.mark.parametrize(
    "version, header",
    [("1.0", "Accept: */*"), ("1.0", "Connection: keep-alive"), ("1.1", "Connection: close"),
     ("1.1", "Connection: Close"), ("1.1", "Connection: TE, CLOSE"), ("1.1", "Connection: upgrade\r\nUpgrade: h2c")],
)
def test_the_connection_closes_after_its_last_request(api, version, header):
    with raw(api) as link:
        link.sendall(f"GET /status HTTP/1.1\r\n\r\nGET /status HTTP/{version}\r\n{header}\r\n\r\n".encode())
        first, last = read_to_end(link).lower().split(b"http/1.1 200 ok")[1:]
    assert b"connection: close" in last and b"connection: close" not in first


def test_every_request_that_offers_an_upgrade_is_answered(api):
    with contextlib.closing(api.connect()) as connection:
        for _ in range(4):
            response = api.send(connection, "POST", "publish", {"topic": "t", "payload": "x" * 100_000}, UPGRADE)
            assert response.status in (200, 202) and response.read()


def test_a_stream_to_an_http_1_0_client_has_no_chunks(node):
    with raw(node.api) as link, link.makefile("rb") as stream:
        link.sendall(f"{STREAM} HTTP/1.0\r\nAuthorization: {node.api.authorization}\r\n\r\n".encode())
        head = b"".join(iter(stream.readline, b"\r\n")).lower()
    assert head.startswith(b"http/1.0 200") and b"transfer-encoding" not in head


@pytest.mark.parametrize(
    "head",
    [
        "GET /status HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
        f"{STREAM} HTTP/1.1\r\nAuthorization: KEY\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
        "CONNECT localhost:1 HTTP/1.1\r\n\r\n",
        "GET /status HTTP/1.1\r\nX-Padded:",
    ],
    ids=["upgrade", "upgrade of a stream", "tunnel", "white space in a header"],
)
def test_input_that_is_not_parsed_is_not_stored(node, api, head):
    head = head.replace("KEY", api.authorization)
    before = node.rss_kb(peak=True)
    with raw(api) as link, contextlib.suppress(OSError):
        link.sendall(head.encode())
        for _ in range(100):
            link.sendall(b" " * (1 << 20))
    assert api.request("GET", "/status").status == 200
    assert node.rss_kb(peak=True) - before < 40 << 10
