"""MQTT over WebSocket: the upgrade, frames, and who the client is behind a proxy."""

import select
import socket

import pytest

from support.access import suback
from support.mqtt import PINGREQ, PINGRESP, PUBACK, packet
from support.waiting import holds_for, wait_for
from support.websocket import BINARY, CONTINUATION, PING, TEXT, WebSocketClient, answer, frame, request


def broker_with(sluice, listener=None, **options):
    return sluice({"listeners": {"ws": {"default": {**(listener or {}), "websocket": options}}}}, websocket=True)


def status(port: int, data: bytes) -> int:
    code, _, sock = answer(port, data)
    sock.close()
    return code


@pytest.mark.parametrize("offered, chosen", [
    ("mqtt", "mqtt"), ("mqtt-v5", "mqtt-v5"), ("mqtt-v5, mqtt", "mqtt"), ("chat, mqtt", "mqtt"), ("chat", None), ("MQTT", None), (None, None),
])
def test_the_protocol_s_own_name_is_taken_or_else_one_that_is_known(shared_broker, offered, chosen):
    """[MQTT-6.0.0-4] [MQTT3-6.0.0-4]"""
    code, headers, sock = answer(shared_broker.ws_port, request(protocol=offered))
    sock.close()
    assert code == (101 if chosen else 400)
    assert headers.get("sec-websocket-protocol") == chosen


def test_no_subprotocol_is_needed_where_that_is_configured(sluice):
    broker = broker_with(sluice, fail_if_no_subprotocol=False, supported_subprotocols="mqtt")
    for offered in (None, "chat", "mqtt-v5"):
        code, headers, sock = answer(broker.ws_port, request(protocol=offered))
        sock.close()
        assert (code, headers.get("sec-websocket-protocol")) == (101, None)


@pytest.mark.parametrize("path, code", [("/mqtt", 101), ("/mqtt?a=b", 101), ("/mqtt/", 101), ("/mqtt//", 404), ("/", 404), ("/mqtt/x", 404), ("/mqttx", 404), ("/MQTT", 404)])
def test_the_path_is_the_configured_one(shared_broker, path, code):
    assert status(shared_broker.ws_port, request(path)) == code


@pytest.mark.parametrize("absence", [True, False])
def test_only_listed_origins_pass(sluice, absence):
    broker = broker_with(sluice, check_origin_enable=True, check_origins=["https://app.example.org", "http://localhost:3000"], allow_origin_absence=absence)
    for origin in ("https://app.example.org", "HTTPS://APP.example.org", "http://localhost:3000"):
        assert status(broker.ws_port, request(Origin=origin)) == 101
    for origin in ("https://evil.example.org", "http://app.example.org", "https://app.example.org.evil.org", "null", "http://localhost:3001"):
        assert status(broker.ws_port, request(Origin=origin)) == 400
    assert status(broker.ws_port, request()) == (101 if absence else 400)


def test_packets_may_be_cut_into_frames_and_frames_into_fragments(shared_broker, topic):
    """[MQTT-6.0.0-2] [MQTT3-6.0.0-2]"""
    with WebSocketClient(shared_broker.ws_port) as client:
        client.subscribe(topic)
        whole = client.publish_packet(topic, b"p" * 500) + packet(PINGREQ, 0, b"")
        client.send_raw(b"".join(frame(BINARY, bytes([byte])) for byte in whole))
        assert client.message().payload == b"p" * 500
        client.expect_other(PINGRESP)
        pieces = [whole[at:at + 7] for at in range(0, len(whole), 7)]
        last = len(pieces) - 1
        client.send_raw(b"".join(frame(BINARY if at == 0 else CONTINUATION, piece, final=at == last) + frame(PING, b"%d" % at)
                                 for at, piece in enumerate(pieces)))
        assert client.message().payload == b"p" * 500
        client.expect_other(PINGRESP)
        client.until(lambda: len(client.pongs) == len(pieces), what="the pongs between the fragments")
        assert client.pongs == [b"%d" % at for at in range(len(pieces))]
        client.send_raw(frame(BINARY, b"", final=False) + frame(CONTINUATION, b"", final=False) + frame(CONTINUATION, packet(PINGREQ, 0, b"")))
        client.expect_other(PINGRESP)


def test_a_frame_may_carry_more_packets_than_one_of_the_largest_size(sluice, topic):
    """[MQTT-6.0.0-2] [MQTT3-6.0.0-2]"""
    broker = sluice({"mqtt": {"max_packet_size": "4KB"}}, websocket=True)
    with WebSocketClient(broker.ws_port) as client:
        client.send(b"".join(client.publish_packet(topic, b"x" * 1024, 1, False, identifier) for identifier in range(1, 6)))
        for identifier in range(1, 6):
            client.reply(PUBACK, identifier)


@pytest.mark.parametrize("data, code", [
    (frame(TEXT, b"hello"), 1003), (frame(BINARY, packet(PINGREQ, 0, b""), masked=False), 1002),
    (frame(BINARY, b"\xc0\0", reserved=4), 1002), (frame(CONTINUATION, b"\xc0\0"), 1002), (frame(3, b"x"), 1002),
    (frame(BINARY, b"", final=False) + frame(BINARY, b"\xc0\0"), 1002), (frame(PING, b"x" * 126), 1002), (frame(PING, b"x", final=False), 1002),
], ids=["text", "unmasked", "reserved bit", "continuation of nothing", "unknown kind", "message in a message", "long ping", "cut ping"])
def test_frames_that_may_not_be_end_the_connection_with_a_reason(shared_broker, data, code):
    """[MQTT-6.0.0-1] [MQTT3-6.0.0-1]"""
    with WebSocketClient(shared_broker.ws_port) as client:
        client.send_raw(data)
        client.wait_closed()
        assert client.close_code == code


def test_a_frame_beyond_the_limit_is_refused_from_its_header(sluice):
    broker = broker_with(sluice, max_frame_size="64KB")
    before = broker.rss_kb()
    with WebSocketClient(broker.ws_port) as client:
        client.send_raw(b"\x82\xff\0\0\0\x01\0\0\0\0" + b"mask" + b"x" * 1000)
        client.wait_closed()
        assert client.close_code == 1009
    assert broker.rss_kb() - before < 8 * 1024
    with WebSocketClient(broker.ws_port) as client:
        client.ping()


def test_who_has_not_introduced_itself_has_no_room_for_large_frames(sluice):
    """One frame of 1 MB may come, but not from a stranger: a thousand of them would have a gigabyte."""
    broker = broker_with(sluice, max_frame_size="1MB")
    stranger = WebSocketClient(broker.ws_port, connect=False)
    try:
        stranger.send_raw(b"\x82\xff" + (1 << 20).to_bytes(8, "big") + b"mask")
        for _ in range(15):
            stranger.send_raw(b"x" * 65_536)
    except OSError:
        pass  # It is closed already.
    stranger.wait_closed(5)
    with WebSocketClient(broker.ws_port) as known:
        known.subscribe("large")
        known.publish("large", b"x" * 900_000)
        assert len(known.message(10).payload) == 900_000


@pytest.mark.soak
def test_clients_that_have_gone_leave_no_memory_behind(sluice):
    """Half a kilobyte each is a gigabyte a day on a busy node."""
    broker = sluice(websocket=True)

    def come_and_go(count: int) -> int:
        for _ in range(count):
            with WebSocketClient(broker.ws_port):
                pass
        wait_for(lambda: broker.ask("broker stats")["connections.count"] == 0, 10, "the last one's end")
        return broker.rss_kb()

    before = come_and_go(1500)
    assert come_and_go(2000) - before < 600


@pytest.mark.parametrize("data", [b"", b"GET /mqtt HTTP/1.1\r\nHost: x\r\n", request()[:-2], request() + frame(BINARY, b"\x10")],
                         ids=["nothing", "half a request", "no end of headers", "half a CONNECT"])
def test_who_does_not_come_to_the_point_is_closed(sluice, data):
    broker = sluice({"mqtt": {"idle_timeout": "1s"}}, websocket=True)
    with socket.create_connection(("127.0.0.1", broker.ws_port), timeout=14) as slow:
        slow.sendall(data)
        while slow.recv(4096):
            pass


def is_open(silent: socket.socket) -> bool:
    poll = select.poll()
    poll.register(silent, select.POLLIN)
    return not poll.poll(0)


def test_the_time_for_a_connect_does_not_begin_anew_behind_the_request(sluice):
    """A connection that was opened later, but before the request, outlives it."""
    broker = sluice({"mqtt": {"idle_timeout": "8s"}}, websocket=True)
    address = ("127.0.0.1", broker.ws_port)
    with socket.create_connection(address, timeout=30) as slow:
        holds_for(lambda: is_open(slow), 4, "the first connection")
        with socket.create_connection(address, timeout=30) as later:
            holds_for(lambda: is_open(later), 1, "the second connection")
            slow.sendall(request())
            while slow.recv(4096):
                pass
            assert is_open(later)


@pytest.mark.parametrize("header", [b"", b"Connection: Upgrade\t\r\n", b"Connection: keep-alive\r\n", b"Connection: Upgrade\r\n"],
                         ids=["none", "a tab", "another word", "as it should be"])
def test_what_follows_the_request_is_frames_whatever_the_http_parser_takes_it_for(sluice, header):
    """A second request behind one that the parser did not take for an upgrade ended the broker."""
    broker = broker_with(sluice)
    upgrade = request().replace(b"Connection: Upgrade\r\n", header)
    code, _, sock = answer(broker.ws_port, upgrade + b"GET / HTTP/1.1\r\nHost: x\r\n\r\n" * 8)
    with sock:
        assert (code, sock.recv(1)) == (101, b"\x88"), "no close frame"
    code, _, sock = answer(broker.ws_port, upgrade + frame(PING, b"early"))
    with sock:
        assert (code, sock.recv(7, socket.MSG_WAITALL)) == (101, b"\x8a\x05early")


@pytest.mark.parametrize("headers, code", [({"Content_Length": 0}, 101), ({"Content_Length": 3}, 400), ({"Transfer_Encoding": "chunked"}, 400)])
def test_a_request_for_a_websocket_has_no_body(shared_broker, headers, code):
    assert status(shared_broker.ws_port, request(**headers)) == code


def test_endless_headers_are_refused(sluice):
    broker = sluice(websocket=True)
    before = broker.rss_kb()
    with socket.create_connection(("127.0.0.1", broker.ws_port), timeout=10) as endless, pytest.raises(OSError):
        endless.sendall(b"GET /mqtt HTTP/1.1\r\n")
        for number in range(1 << 20):
            endless.sendall(b"X-%d: " % number + b"x" * 4000 + b"\r\n")
    assert broker.rss_kb() - before < 16 * 1024
    with WebSocketClient(broker.ws_port) as client:
        client.ping()


@pytest.mark.parametrize("trusted, header, expected", [
    (None, "203.0.113.9", "203.0.113.9:40001"), (None, "1.1.1.1, 203.0.113.9", "203.0.113.9:40001"),
    (None, "203.0.113.9:555", "203.0.113.9:555"), (None, "2001:db8::1", "[2001:db8::1]:40001"), (None, "nonsense", "127.0.0.1:"),
    (["10.0.0.0/8"], "203.0.113.9", "127.0.0.1:"), ([], "203.0.113.9", "127.0.0.1:"),
])
def test_the_address_of_a_client_comes_from_trusted_proxies_alone(sluice, trusted, header, expected):
    broker = broker_with(sluice, {"allow_anonymous": True} | ({} if trusted is None else {"proxy_trusted_addresses": trusted}))
    with WebSocketClient(broker.ws_port, upgrade=request(X_Forwarded_For=header, X_Forwarded_Port="40001")) as client:
        assert broker.ctl_json("clients", "show", client.client_id)["peername"].startswith(expected)


def test_an_open_loopback_listener_refuses_proxied_remote_clients(sluice):
    broker = broker_with(sluice)
    remote = [{"X_Forwarded_For": hops} for hops in ("203.0.113.9", "127.0.0.1, 10.0.0.2", "unknown")]
    remote += [{"X_Real_IP": "203.0.113.9"}, {"Forwarded": 'for=127.0.0.1, proto=https;For="[2001:db8::1]:80"'}]
    for headers in remote:
        with pytest.raises(AssertionError, match="CONNACK 0x5"):
            WebSocketClient(broker.ws_port, upgrade=request(**headers))
    for headers in ({"X_Forwarded_For": "127.0.0.2, ::1"}, {"Forwarded": 'for="[::1]:80";proto=https'}):
        with WebSocketClient(broker.ws_port, upgrade=request(**headers)) as local:
            local.ping()


def test_a_proxied_remote_client_needs_a_rule_for_sys(sluice):
    broker = broker_with(sluice, {"allow_anonymous": True})
    for address, code in ("127.0.0.1", 0), ("203.0.113.9", 0x87):
        for headers in {"X_Real_IP": address}, {"Forwarded": f"for={address}"}:
            with WebSocketClient(broker.ws_port, upgrade=request(**headers), version=5) as connected:
                assert suback(connected, "a", "$SYS/#") == [0, code]


def test_an_open_loopback_listener_refuses_foreign_origins(sluice):
    broker = broker_with(sluice)
    for origin in ("http://localhost:3000", "https://127.0.0.1", "http://[::1]:8080", "http://app.localhost"):
        assert status(broker.ws_port, request(Origin=origin)) == 101
    for origin in ("https://app.example", "null", "http://127.0.0.1.app.example", "http://localhost.app.example"):
        assert status(broker.ws_port, request(Origin=origin)) == 400
    # After DNS rebinding, a page's origin is the request's host.
    rebound = request(Origin="http://app.example:8083").replace(b"Host: localhost", b"Host: app.example:8083")
    assert status(broker.ws_port, rebound) == 400
    broker.wait_for_output("origin is not allowed; add it to websocket.check_origins")


@pytest.mark.parametrize("listener, options", [
    ({"allow_anonymous": True}, {}), ({"authentication": [{"mechanism": "password_based"}]}, {}),
    ({}, {"check_origin_enable": False}), ({}, {"check_origins": ["https://app.example"]}),
])
def test_a_login_or_a_setting_admits_a_foreign_origin(sluice, listener, options):
    broker = broker_with(sluice, listener, **options)
    assert status(broker.ws_port, request(Origin="https://app.example")) == 101
    assert status(broker.ws_port, request(Origin="https://other.example")) == (400 if "check_origins" in options else 101)
