"""What a listener allows: connections, their rate, what each client may send; unix sockets; clients that hold on to what they have."""

import os
import socket
import ssl
import stat
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.broker import free_port
from support.cluster import cores
from support.mqtt import DISCONNECT, PUBACK, Client, Closed, Will, packet, unique
from support.proxy import Behind, v2
from support.tls import TLSClient, trusting
from support.waiting import holds_for, repeat, wait_for
from support.websocket import BINARY, PING, WebSocketClient, frame, request


def start(sluice, kind: str, options: dict, certificates=None, **more):
    """A broker with one listener of the kind (`tcp`, `ws`; with certificates `ssl`, `wss`), and a function that opens a client on it."""
    if kind in ("ssl", "wss"):
        port, context = free_port(), trusting(certificates)
        files = {"certfile": str(certificates / "server.pem"), "keyfile": str(certificates / "server.key")}
        broker = sluice({"listeners": {kind: {"default": {**options, "bind": f"127.0.0.1:{port}", "ssl_options": files}}}, **more})
        return broker, lambda: TLSClient(port, context) if kind == "ssl" else WebSocketClient(port, tls=context)
    if kind == "ws":
        broker = sluice({"listeners": {"ws": {"default": options}}, **more}, websocket=True)
        return broker, lambda **arguments: WebSocketClient(broker.ws_port, **arguments)
    broker = sluice({"listeners": {"tcp": {"default": options}}, **more})
    return broker, lambda **arguments: Client(broker.port, unique(), **arguments)


def connections(broker, kind: str) -> int:
    return next(row["current_conn"] for row in broker.ask("listeners") if row["id"] == f"{kind}:default")


@pytest.mark.parametrize("kind", ["tcp", "ws", "ssl", "wss"])
def test_a_client_sends_as_many_messages_as_it_may_and_loses_none(sluice, certificates, kind, topic):
    broker, connect = start(sluice, kind, {"messages_rate": "50/s"}, certificates)
    subscriber, fast, slow, flooder = (connect() for _ in range(4))
    subscriber.subscribe(topic)
    began = time.monotonic()
    fast.send(b"".join(fast.publish_packet(topic, b"%d" % n, 1, identifier=n + 1) for n in range(150)))
    fast.until(lambda: len(fast.replies) == 150, what="150 PUBACKs")
    # 50 at once, the others 20 ms apart: 2 s.
    assert time.monotonic() - began > 1.9
    assert [int(m.payload) for m in subscriber.receive(150)] == list(range(150))
    # A backlog of a minute holds back no other client.
    flooder.send(b"".join(flooder.publish_packet("flood", b"", 1, identifier=n + 1) for n in range(3000)))
    flooder.until(lambda: len(flooder.replies) > 50, what="the first PUBACKs that were held back")
    slow.publish_all(topic + "/other", [b"x"] * 10, qos=1, window=1)
    assert broker.ask("broker metrics")["messages.qos1.received"] < 3000


@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_a_client_sends_as_many_bytes_as_it_may_and_loses_none(sluice, kind, topic):
    broker, connect = start(sluice, kind, {"bytes_rate": "200KB/s"})
    subscriber, fast = connect(), connect()
    subscriber.subscribe(topic)
    began = time.monotonic()
    fast.publish_all(topic, [b"%d " % n + b"x" * 10_000 for n in range(60)], qos=0)
    assert [int(m.payload.split()[0]) for m in subscriber.receive(60)] == list(range(60))
    # 600 KB: 200 at once, a read of up to 64 KB ahead, the rest in 1.7 s.
    assert time.monotonic() - began > 1.5


@pytest.mark.parametrize("kind", ["tcp", "ws"])
@pytest.mark.parametrize("options, least", [({"total_messages_rate": "100/s"}, 1.9), ({"total_bytes_rate": "400KB/s"}, 0.9)],
                         ids=["messages", "bytes"])
def test_all_clients_of_a_listener_share_what_it_takes(sluice, kind, options, least, topic):
    """Four clients with 75 messages of 4 KB each. 100 messages go at once, the others in two seconds; or 400 KB and what four reads are
    ahead, the others in one and a half."""
    broker, connect = start(sluice, kind, options, node={"shards": 2})
    subscriber = connect()
    subscriber.subscribe(topic + "/#")
    clients = [connect() for _ in range(4)]
    began = time.monotonic()
    for place, client in enumerate(clients):
        packets = (client.publish_packet(f"{topic}/{place}", b"%d " % n + b"x" * 4000, 1, identifier=n + 1) for n in range(75))
        client.send(b"".join(packets))
    for client in clients:
        client.until(lambda client=client: len(client.replies) == 75, what="75 PUBACKs")
    assert time.monotonic() - began > least
    received = subscriber.receive(300)
    for place in range(4):
        assert [int(m.payload.split()[0]) for m in received if m.topic == f"{topic}/{place}"] == list(range(75))


def test_a_client_that_is_held_back_is_not_taken_for_dead(sluice, topic):
    broker, connect = start(sluice, "tcp", {"messages_rate": "5/s"})
    client = Client(broker.port, unique(), keepalive=1)
    client.send(b"".join(client.publish_packet(topic, b"", 1, identifier=n + 1) for n in range(25)))
    client.until(lambda: len(client.replies) == 25, what="25 PUBACKs")
    client.ping()


@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_connections_beyond_the_rate_wait_and_all_get_in(sluice, kind):
    broker, connect = start(sluice, kind, {"max_conn_rate": "20/s"})
    port = broker.ws_port if kind == "ws" else broker.port
    began = time.monotonic()
    if kind == "ws":
        clients = [connect() for _ in range(50)]
    else:
        clients = [Client(port, unique(), connect=False) for _ in range(50)]
        for client in clients:
            client.send(client.connect_packet())
        for client in clients:
            client.finish_connect()
    # 20 at once, the others 50 ms apart.
    assert time.monotonic() - began > 1.4
    assert connections(broker, kind) == 50
    for client in clients:
        client.close()


@pytest.mark.parametrize("kind", ["tcp", "ws", "ssl", "wss"])
def test_no_more_connections_than_allowed(sluice, certificates, kind):
    broker, connect = start(sluice, kind, {"max_connections": 3}, certificates)
    clients = [connect() for _ in range(3)]
    for _ in range(5):
        with pytest.raises((Closed, ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError)):
            connect()
    clients.pop().close()
    wait_for(lambda: connections(broker, kind) == 2, what="a place to be free")
    clients.append(connect())
    assert next(row["refused"] for row in broker.ctl_json("listeners") if row["current_conn"] == 3) == 5
    for client in clients:
        client.ping()
        client.close()


def from_address(port: int, address: str) -> Client:
    """A client whose connection comes from another address of this machine."""
    return Client(port, unique(), sock=socket.create_connection(("127.0.0.1", port), timeout=10, source_address=(address, 0)))


@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_no_address_has_more_connections_than_it_may(sluice, kind):
    """CVE-2020-13849: one address does not take all places."""
    broker, connect = start(sluice, kind, {"max_connections_per_address": 3})
    clients = [connect() for _ in range(3)]
    for _ in range(50):
        with pytest.raises((Closed, ConnectionError)):
            connect()
    if kind != "ws":
        from_address(broker.port, "127.0.0.2").close()
    clients.pop().close()
    wait_for(lambda: connections(broker, kind) == 2, what="a place to be free")
    clients.append(connect())
    row = next(row for row in broker.ctl_json("listeners") if row["max_conns_per_address"] == 3)
    assert row["refused"] == row["refused_by_address"] == 50
    assert broker.output.count("raise max_connections_per_address") == 1, broker.output
    for client in clients:
        client.ping()
        client.close()


def test_clients_behind_a_proxy_are_counted_by_their_own_addresses(sluice):
    settings = {"max_connections_per_address": 2, "allow_anonymous": True}
    broker = sluice({"listeners": {"tcp": {"default": {**settings, "proxy_protocol": "auto"}}, "ws": {"default": settings}}}, websocket=True)
    behind = [Behind(broker.port, v2(f"192.0.2.{number}")) for number in (1, 1, 2, 2)]
    with pytest.raises((Closed, ConnectionError)):
        Behind(broker.port, v2("192.0.2.1"))
    # An IPv6 customer has a network of 64 bits.
    behind += [Behind(broker.port, v2(f"2001:db8::{number}", "2001:db8::9")) for number in (1, 2)]
    with pytest.raises((Closed, ConnectionError)):
        Behind(broker.port, v2("2001:db8::3", "2001:db8::9"))
    behind.append(Behind(broker.port, v2("2001:db8:0:1::1", "2001:db8::9")))
    forwarded = [WebSocketClient(broker.ws_port, upgrade=request(X_Forwarded_For=f"192.0.2.{number}")) for number in (1, 1, 2)]
    with pytest.raises((Closed, ConnectionError)):
        WebSocketClient(broker.ws_port, upgrade=request(X_Forwarded_For="192.0.2.1"))
    for client in behind + forwarded:
        client.ping()
        client.close()


# ---------------------------------------------------------------- holding on

@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_connections_that_say_nothing_are_ended_and_cost_nobody_else_anything(sluice, kind):
    broker, connect = start(sluice, kind, {}, mqtt={"idle_timeout": "5s"})
    port = broker.ws_port if kind == "ws" else broker.port
    client = connect()
    before = broker.rss_kb()
    silent = [socket.create_connection(("127.0.0.1", port), timeout=30) for _ in range(300)]
    wait_for(lambda: connections(broker, kind) == 301, what="300 silent connections")
    client.ping()
    assert broker.rss_kb() - before < 16 * 1024
    for sock in silent:
        assert sock.recv(1) == b""
        sock.close()
    wait_for(lambda: connections(broker, kind) == 1, what="their places to be free")
    client.ping()


def test_a_connect_that_dribbles_is_given_as_long_as_one_that_never_comes(sluice):
    broker, _ = start(sluice, "tcp", {}, mqtt={"idle_timeout": "1s"})
    loris = Client(broker.port, unique("x" * 2000), connect=False)
    with pytest.raises((Closed, ConnectionError)):
        for byte in loris.connect_packet():
            loris.send(bytes([byte]))
            loris.read(0.02)
    wait_for(lambda: connections(broker, "tcp") == 0, 5, "its place to be free")


# ---------------------------------------------------------------- unix sockets

class UnixClient(Client):
    def __init__(self, path, port: int, header=b""):
        sock = socket.socket(socket.AF_UNIX)
        sock.settimeout(10)
        sock.connect(str(path))
        super().__init__(port, unique("unix"), connect=False, sock=sock)
        self.send(header + self.connect_packet())
        self.finish_connect()


def with_socket(sluice, path, **options):
    return sluice({"listeners": {"tcp": {"local": {"bind": f"unix:{path}", **options}}}})


def test_a_unix_socket_serves_this_user_and_group(sluice, tmp_path, topic):
    path = tmp_path / "s"
    old = os.umask(0)
    try:
        broker = with_socket(sluice, path)
    finally:
        os.umask(old)
    status = path.lstat()
    assert stat.S_ISSOCK(status.st_mode) and stat.S_IMODE(status.st_mode) == 0o660
    assert f"Listener tcp:local on unix:{path} started." in broker.output
    with UnixClient(path, broker.port) as client:
        client.subscribe(topic, qos=1)
        client.publish(topic, b"x" * 100_000, qos=1)
        assert len(client.message().payload) == 100_000
        assert broker.ctl_json("clients", "show", client.client_id)["peername"] == "127.0.0.1:0"
    broker.terminate()
    assert not path.exists()


def test_what_a_killed_broker_leaves_is_replaced_and_a_living_ones_socket_is_not(sluice, tmp_path):
    path = tmp_path / "s"
    first = with_socket(sluice, path)
    second = sluice({"listeners": {"tcp": {"local": {"bind": f"unix:{path}"}}}}, run=False)
    second.launch()
    assert second.exit_code() != 0
    assert "in use" in second.output
    UnixClient(path, first.port).close()
    first.kill()
    assert path.exists()
    third = with_socket(sluice, path)
    UnixClient(path, third.port).close()


def test_a_file_that_is_no_socket_is_left_alone(sluice, tmp_path):
    path = tmp_path / "precious"
    path.write_text("data")
    broker = sluice({"listeners": {"tcp": {"local": {"bind": f"unix:{path}"}}}}, run=False)
    broker.launch()
    assert broker.exit_code() != 0
    assert path.read_text() == "data"


def test_a_missing_socket_directory_is_named(sluice, tmp_path):
    broker = sluice({"listeners": {"tcp": {"local": {"bind": f"unix:{tmp_path}/missing/s"}}}}, run=False)
    broker.launch()
    assert broker.exit_code() == 1
    assert "create the socket's directory, or change listeners.tcp.local.bind" in broker.output


def test_a_proxy_on_a_unix_socket_is_trusted(sluice, tmp_path):
    path = tmp_path / "s"
    broker = with_socket(sluice, path, proxy_protocol="on", proxy_trusted_addresses=[], allow_anonymous=True)
    with UnixClient(path, broker.port, v2()) as client:
        assert broker.ctl_json("clients", "show", client.client_id)["peername"] == "192.0.2.1:40001"


@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_a_quick_reader_gets_all_of_many_times_what_its_buffer_holds(sluice, kind):
    """A socket that takes a whole buffer at once has room again before the write is over."""
    broker, connect = start(sluice, kind, {})
    publisher, subscriber = Client(broker.port, unique()), connect()
    topics = {f"r/{number}" for number in range(500)}
    for name in topics:
        publisher.publish(name, b"x" * 16384, qos=1, retain=True)
    for _ in range(5):
        subscriber.subscribe("r/#")
        assert {message.topic for message in subscriber.receive(len(topics))} == topics


@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_what_a_rate_has_held_back_is_answered_when_it_is_read(sluice, kind, topic):
    """Not with the next timer, which comes twice a second: each round would take that long."""
    _, connect = start(sluice, kind, {"messages_rate": "1000/s"}, node={"shards": 1})

    def publish(_):
        with connect() as publisher:
            publisher.send(publisher.publish_packet(topic) * 1002 + publisher.publish_packet(topic, qos=1, identifier=1))
            assert publisher.reply(PUBACK, 1) == b""

    repeat(publish, 100, "rounds")


@pytest.mark.parametrize("kind", ["tcp", "ws"])
@pytest.mark.parametrize("says_goodbye", [True, False])
def test_what_a_client_sent_before_it_went_counts_though_it_was_not_read_yet(sluice, client, kind, says_goodbye, topic):
    """It subscribes to its own messages: writing them to who has gone brings a reset."""
    broker, connect = start(sluice, kind, {"messages_rate": "50/s"})
    watcher, leaver = client(broker), connect(connect=False)
    leaver.send(leaver.connect_packet(will=Will(topic, b"will")))
    leaver.finish_connect()
    for subscriber in (watcher, leaver):
        subscriber.subscribe(topic)
    payloads = [b"%d" % number for number in range(100)]
    leaver.send(b"".join(leaver.publish_packet(topic, payload) for payload in payloads[:80]))
    leaver.message()
    leaver.send(b"".join(leaver.publish_packet(topic, payload) for payload in payloads[80:]) + packet(DISCONNECT, 0, b"") * says_goodbye)
    leaver.close()
    expected = payloads + [b"will"] * (not says_goodbye)
    assert [message.payload for message in watcher.receive(len(expected))] == expected
    wait_for(lambda: len(broker.ask("clients list")) == 1, 5, "the end of its session")
    watcher.nothing_came(topic)


def test_what_was_not_read_yet_counts_also_when_a_write_is_the_first_to_show_that_its_client_went(sluice, client, tmp_path, topic):
    """Over TCP that takes a reset between the wait for events and the write. A unix socket that stops reading brings no event at all."""
    broker = with_socket(sluice, tmp_path / "s", messages_rate="50/s")
    watcher, leaver = client(broker), UnixClient(tmp_path / "s", broker.port)
    for subscriber in (watcher, leaver):
        subscriber.subscribe(topic)
    payloads = [b"%d" % number for number in range(150)]
    leaver.send(b"".join(leaver.publish_packet(topic, payload) for payload in payloads[:130]))
    leaver.message()
    leaver.send(b"".join(leaver.publish_packet(topic, payload) for payload in payloads[130:]))
    leaver.sock.shutdown(socket.SHUT_RD)
    assert [message.payload for message in watcher.receive(len(payloads))] == payloads
    wait_for(lambda: len(broker.ask("clients list")) == 1, 5, "the end of its session")


def test_what_stands_behind_pings_counts_though_their_pongs_find_nobody(sluice, client, topic):
    """The first pong brings a reset, the second can't be written."""
    broker, connect = start(sluice, "ws", {"messages_rate": "50/s"})
    watcher, leaver = client(broker), connect()
    watcher.subscribe(topic)
    payloads = [b"%d" % number for number in range(150)]
    leaver.send(b"".join(leaver.publish_packet(topic, payload) for payload in payloads[:130]))
    first = watcher.message()
    leaver.send_raw(b"".join(frame(PING) + frame(BINARY, leaver.publish_packet(topic, payload)) for payload in payloads[130:]))
    leaver.close()
    assert [message.payload for message in [first, *watcher.receive(len(payloads) - 1)]] == payloads


def asking(service) -> list:
    return [{"mechanism": "password_based", "backend": "http", "url": service.url + "/", "request_timeout": "25s",
             "body": {"username": "${username}", "password": "${password}"}}]


@pytest.mark.parametrize("kind", ["tcp", "ws"])
@pytest.mark.parametrize("password", ["right", "wrong"])
def test_a_device_that_says_all_at_once_and_goes_is_heard_if_it_is_let_in(sluice, client, service, kind, password, topic):
    """It does not wait for its CONNACK, and has gone before anybody knows who it is. [MQTT-3.1.4-6]"""
    has_gone = threading.Event()

    def answer(request):
        if request["body"]["username"] == "device":
            has_gone.wait(10)
        return 200, {"result": "allow" if request["body"]["password"] == "right" else "deny"}

    asked = service(answer)
    broker, connect = start(sluice, kind, {}, authentication=asking(asked))
    watcher, device = client(broker, username="watcher", password="right"), connect(connect=False)
    watcher.subscribe(topic)
    device.send(device.connect_packet(username="device", password=password, will=Will(topic, b"will")) + device.publish_packet(topic, b"1"))
    wait_for(lambda: len(asked.seen) == 2, 10, "the question about the device")
    device.send(device.publish_packet(topic, b"2") + packet(DISCONNECT, 0, b""))
    device.close()
    watcher.ping()
    has_gone.set()
    if password == "right":
        assert [message.payload for message in watcher.receive(2)] == [b"1", b"2"]
    else:
        broker.wait_for_output("A client was refused")
    wait_for(lambda: len(broker.ask("clients list")) == 1, 5, "the end of its session")
    watcher.nothing_came(topic)


@pytest.fixture
def slow_authenticator(service):
    """Lets everybody in; who has the password `late`, when `.is_back` is set."""
    def answer(request):
        if request["body"]["password"] == "late":
            asked.is_back.wait(20)
        return 200, {"result": "allow"}

    asked = service(answer)
    asked.is_back = threading.Event()
    return asked


def answer_late(asked, broker) -> None:
    before = broker.ask("broker metrics")["authentication.success"]
    asked.is_back.set()
    wait_for(lambda: broker.ask("broker metrics")["authentication.success"] > before, 10, "the late answer")


@pytest.mark.parametrize("shards", [1, 2])
@pytest.mark.parametrize("stays", [True, False])
def test_a_connection_that_its_client_has_given_up_does_not_take_the_session_from_the_next_one(sluice, slow_authenticator, shards, stays, topic):
    """Nor does its Clean Start end the session when the next one has gone, too."""
    asked = slow_authenticator
    broker, connect = start(sluice, "tcp", {}, authentication=asking(asked), node={"shards": shards})
    first = connect(connect=False)
    first.send(first.connect_packet(username="device", password="late") + first.publish_packet(topic, b"late"))
    wait_for(lambda: asked.seen, 10, "the question about the device")
    first.close()
    # epoll does not look at a socket that it does not read from.
    wait_for(lambda: connections(broker, "tcp") == 1, 5, "its end")
    with Client(broker.port, first.client_id, clean=False, username="device", password="pw") as second:
        if not stays:
            second.disconnect()
            wait_for(lambda: not broker.ask("clients show", first.client_id)["connected"], 5, "the second one's end")
        answer_late(asked, broker)
        holds_for(lambda: not stays or second.ping() or True, 0.5, "the second connection")
        wait_for(lambda: connections(broker, "tcp") == int(stays), 5, "the first one's end")
    with Client(broker.port, first.client_id, clean=False, username="device", password="pw") as third:
        assert third.session_present


def test_nor_does_one_that_is_accepted_in_the_same_moment_as_the_next_one(sluice, slow_authenticator, topic):
    """Both have waited in the listener's backlog."""
    broker, connect = start(sluice, "tcp", {}, authentication=asking(slow_authenticator), node={"shards": 1})
    with broker.stopped():
        first = connect(connect=False)
        first.send(first.connect_packet(username="device", password="late") + first.publish_packet(topic, b"late"))
        first.close()
        second = Client(broker.port, first.client_id, connect=False)
        second.send(second.connect_packet(username="device", password="pw"))
    with second:
        second.finish_connect()
        answer_late(slow_authenticator, broker)
        holds_for(lambda: second.ping() or True, 0.5, "the second connection")
    broker.wait_for_output(f"packets are dropped.*{first.client_id}|{first.client_id}.*packets are dropped")


def give_up(broker, asked, **arguments) -> str:
    """A client that waits for its CONNACK in vain, and goes. Returns its identifier."""
    with Client(broker.port, unique(), connect=False) as first:
        first.send(first.connect_packet(username="device", password="late", **arguments))
        wait_for(lambda: any(request["body"]["password"] == "late" for request in asked.seen), 10, "the question about the device")
    return first.client_id


@pytest.mark.parametrize("clean", [False, True])
def test_a_connection_that_was_given_up_has_no_will_after_the_next_one_has_said_goodbye(sluice, client, slow_authenticator, clean, topic):
    broker = sluice({"authentication": asking(slow_authenticator)})
    watcher = client(broker, username="watcher", password="pw")
    watcher.subscribe(topic)
    name = give_up(broker, slow_authenticator, clean=clean, will=Will(topic, b"will"))
    client(broker, name, clean=clean, username="device", password="pw").disconnect()
    wait_for(lambda: connections(broker, "tcp") == 2, 5, "the second one's end")
    slow_authenticator.is_back.set()
    wait_for(lambda: connections(broker, "tcp") == 1, 5, "the first one's end")
    watcher.nothing_came(topic)


def test_a_probe_that_ends_its_side_behind_its_connect_is_answered(sluice, slow_authenticator):
    """As `nc -N` does."""
    with Client(sluice({"authentication": asking(slow_authenticator)}).port, unique(), connect=False) as probe:
        probe.send(probe.connect_packet(username="probe", password="late"))
        probe.sock.shutdown(socket.SHUT_WR)
        slow_authenticator.is_back.set()
        probe.finish_connect()


def test_a_connection_that_was_given_up_does_not_take_the_session_from_the_next_one_at_another_node(cluster, client, slow_authenticator):
    """A load balancer sends the second attempt there."""
    one, other = cores(cluster, "n1", "n2", config={"authentication": asking(slow_authenticator)})
    name = give_up(one, slow_authenticator)
    second = client(other, name, clean=False, username="device", password="pw")
    slow_authenticator.is_back.set()
    wait_for(lambda: connections(one, "tcp") == 0, 10, "the first one's end")
    second.ping()
    assert client(one, name, clean=False, username="device", password="pw").session_present


def test_strangers_that_have_gone_leave_room_for_what_known_clients_sent_last(sluice, client, service, topic):
    asked = service(lambda request: (200, {"result": "allow"}) if request["body"]["password"] == "right" else None)
    broker, connect = start(sluice, "tcp", {"messages_rate": "50/s"}, authentication=asking(asked), node={"shards": 1})
    watcher, leaver = (client(broker, username="known", password="right") for _ in range(2))
    watcher.subscribe(topic)
    # More than the 64 MB of a shard, then small ones for what is left of them.
    for size in [60_000] * 1100 + [0] * 30:
        with connect(connect=False) as stranger:
            stranger.send(stranger.connect_packet(username="stranger", password="wrong") + stranger.publish_packet(topic, b"x" * size))
            # A reset is noticed even while reading is paused.
            stranger.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    wait_for(lambda: connections(broker, "tcp") == 2, 10, "their end")
    payloads = [b"%d" % number for number in range(100)]
    leaver.send(b"".join(leaver.publish_packet(topic, payload) for payload in payloads))
    leaver.close()
    assert [message.payload for message in watcher.receive(len(payloads))] == payloads


@pytest.mark.parametrize("kind", ["tcp", "ws"])
def test_a_reader_that_stays_behind_is_not_taken_for_one_that_reads_nothing(sluice, client, kind, topic):
    broker, connect = start(sluice, kind, {"tcp_options": {"send_timeout": "2s", "sndbuf": "16KB"}})
    slow = connect()
    slow.subscribe(topic)
    publisher = client(broker)
    # It reads from the start, since publishing may take longer than the timeout.
    with ThreadPoolExecutor(1) as pool:
        publishing = pool.submit(publisher.publish_all, topic, [b"x" * 50_000] * 800)
        # The broker sees progress only after many such reads, so no request comes between them.
        holds_for(lambda: slow.sock.recv(8192), 4, "its connection")
        assert len(broker.ask("clients list")) == 2
        slow.close()
        publishing.result()


def test_the_transport_key_is_accepted_without_effect(sluice):
    _, connect = start(sluice, "tcp", {"transport": "nio"})
    with connect() as connected:
        connected.ping()
