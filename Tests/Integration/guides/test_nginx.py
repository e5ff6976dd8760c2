"""Behind nginx, with the configurations of docs/guide/nginx.md: they are read from there."""

import re
import socket

import pytest
from paho.mqtt import client as paho
from paho.mqtt.enums import CallbackAPIVersion

from support.broker import ROOT, free_port
from support.cluster import cores
from support.mqtt import Client, unique
from support.nginx import HTTP_PATHS, PROGRAM, STREAM, Nginx
from support.tls import trusting
from support.waiting import wait_for
from support.websocket import WebSocketClient

pytestmark = pytest.mark.skipif(not PROGRAM or not STREAM.exists(), reason="nginx-light or libnginx-mod-stream is not installed")
GUIDE = ROOT / "docs/guide/nginx.md"
STREAM_BLOCK, LOCATION_BLOCK = re.findall(r"```nginx\n(.*?)```", GUIDE.read_text(), re.S)
NODE, _PUBLIC_ADDRESSES = re.findall(r"```yaml\n(.*?)```", GUIDE.read_text(), re.S)


def stream(ports: list[int]) -> str:
    """The guide's stream, for nodes on these loopback ports."""
    servers = [f"server 127.0.0.1:{port} " for port in ports]
    text = re.sub(r"server 10\S+ (.*)", lambda found: servers.pop() + found[1] if servers else "", STREAM_BLOCK)
    return text.replace("listen 8883;", "listen 127.0.0.1:{port};")


@pytest.fixture
def run_nginx(closing):
    return lambda text: closing(Nginx(text))


@pytest.fixture
def nginx(run_nginx):
    def start(name: str, broker) -> Nginx:
        location = LOCATION_BLOCK.replace("127.0.0.1:8083", f"127.0.0.1:{broker.ws_port}")
        return run_nginx({
            "stream": stream([broker.port]).replace("proxy_protocol on;", ""),
            "stream-proxy-protocol": stream([broker.port]),
            "websocket": "http {" + HTTP_PATHS + "server { listen 127.0.0.1:{port};" + location + "} }",
        }[name])

    return start


def peer(broker, client_id: str) -> str:
    return broker.ctl_json("clients", "show", client_id)["peername"]


def test_the_guides_node_and_stream_work_together(sluice, run_nginx, certificates):
    broker = sluice(run=False)
    text = NODE.replace("bind: 8883", f"bind: 127.0.0.1:{broker.port}").replace("10.0.0.5", "127.0.0.1")
    text = text.replace("cluster: {", f"cluster: {{listen: '127.0.0.1:{free_port()}', ")
    broker.config.write_text(text.replace("server.", f"{certificates}/server."))
    broker.start().ctl("users", "add", "pump-7", "s3cret")
    proxy = run_nginx(stream([broker.port]))
    with socket.create_connection(("127.0.0.1", proxy.port), 25, ("127.0.0.77", 0)) as plain:
        secured = trusting(certificates).wrap_socket(plain, server_hostname="127.0.0.1")
        with Client(0, "pump-7", sock=secured, username="pump-7", password="s3cret"):
            assert peer(broker, "pump-7").startswith("127.0.0.77:")


@pytest.mark.parametrize("mode", ["off", "auto"])
def test_a_stream_proxy_without_the_header_shows_its_own_address(sluice, nginx, topic, mode):
    broker = sluice({"listeners": {"tcp": {"default": {"proxy_protocol": mode}}}}, websocket=True)
    proxy = nginx("stream", broker)
    with Client(proxy.port, unique("nx"), version=5) as behind, Client(broker.port, unique("direct")) as direct:
        assert peer(broker, behind.client_id).startswith("127.0.0.1:")
        behind.subscribe(topic, qos=1)
        payloads = [b"%d" % n + b"x" * 20_000 for n in range(50)]
        direct.publish_all(topic, payloads, qos=1)
        assert [m.payload for m in behind.receive(50)] == payloads


@pytest.mark.parametrize("mode", ["on", "auto"])
def test_a_stream_proxy_with_the_header_shows_the_clients_address(sluice, nginx, topic, mode):
    broker = sluice({"listeners": {"tcp": {"default": {"proxy_protocol": mode}}}}, websocket=True)
    proxy = nginx("stream-proxy-protocol", broker)
    with Client(proxy.port, unique("nx")) as behind:
        assert peer(broker, behind.client_id) == "127.0.0.1:%d" % behind.sock.getsockname()[1]
        behind.subscribe(topic, qos=2)
        behind.publish(topic, b"through and back", qos=2)
        assert behind.message().payload == b"through and back"
    wait_for(lambda: broker.ask("listeners")[0]["current_conn"] == 0, what="the connection to end with its client's")


def test_the_header_of_nginx_to_a_listener_that_does_not_expect_it_is_said(sluice, nginx):
    broker = sluice(websocket=True)
    proxy = nginx("stream-proxy-protocol", broker)
    stranger = Client(proxy.port, unique("nx"), connect=False)
    stranger.send(stranger.connect_packet())
    stranger.wait_closed()
    assert "proxy_protocol" in broker.wait_for_output("An unexpected PROXY header.*").group()


@pytest.mark.parametrize("forwarded", [None, "203.0.113.9", "1.1.1.1, 203.0.113.9"])
def test_websockets_pass_and_show_the_clients_address(sluice, nginx, topic, forwarded):
    broker = sluice({"allow_anonymous": True}, websocket=True)
    proxy = nginx("websocket", broker)
    identity = unique("nx")
    messages = []
    client = paho.Client(CallbackAPIVersion.VERSION2, client_id=identity, transport="websockets")
    client.ws_set_options(path="/mqtt", headers={"X-Forwarded-For": forwarded} if forwarded else None)
    client.on_message = lambda _client, _data, message: messages.append(message.payload)
    client.connect("127.0.0.1", proxy.port)
    client.loop_start()
    try:
        wait_for(client.is_connected, 10, "the connection")
        # nginx appends whom it saw. That is 127.0.0.1 here, a trusted proxy, so what that one says counts.
        assert peer(broker, identity).startswith((forwarded or "127.0.0.1").split(", ")[-1] + ":")
        client.subscribe(topic, qos=1)
        wait_for(lambda: broker.ask("clients show", identity)["subscriptions_cnt"] == 1, 10, "the subscription")
        sent = [b"%d" % n + b"y" * 5000 for n in range(100)]
        for payload in sent:
            client.publish(topic, payload, qos=1)
        wait_for(lambda: len(messages) == 100, 10, lambda: f"100 messages, {len(messages)} came")
        assert messages == sent
    finally:
        client.disconnect()
        client.loop_stop()


def test_the_stream_proxy_keeps_a_client_that_came_with_the_first_byte_late(sluice, nginx):
    broker = sluice({"listeners": {"tcp": {"default": {"proxy_protocol": "on"}}}}, websocket=True)
    proxy = nginx("stream-proxy-protocol", broker)
    with socket.create_connection(("127.0.0.1", proxy.port)):
        wait_for(lambda: broker.ask("listeners")[0]["current_conn"] == 1, what="nginx to connect")
        with Client(proxy.port, unique("nx")) as other:
            other.ping()


def test_clients_of_a_cluster_pass_over_a_node_that_is_drained_or_dead(cluster, run_nginx):
    nodes = cores(cluster, "n1", "n2", "n3", websocket=True, config={
        "cluster": {"close_listeners": True}, "listeners": {"tcp": {"default": {"proxy_protocol": "on"}}}})
    proxy = run_nginx(stream([node.port for node in nodes]))
    web = run_nginx(stream([node.ws_port for node in nodes]).replace("proxy_protocol on;", "")).port

    def clients() -> list:
        return [node.ask("node status")["clients"] for node in nodes if node.alive()]

    def connect() -> list:
        return [Client(proxy.port, unique("tcp"), version=5), WebSocketClient(web)]

    everybody = [client for _ in range(6) for client in connect()]
    assert clients() == [4, 4, 4]
    # Drained: its clients come back by the same address, to the other nodes.
    nodes[0].ctl("node", "drain", "--wait")
    for client in [*connect(), *connect()]:
        client.ping()
        everybody.append(client)
    assert clients()[0] == 0 and sum(clients()) == 12
    # Dead: the same without a word before.
    nodes[1].kill()
    for client in connect():
        client.ping()
        client.close()
    nodes[0].ctl("node", "undrain")

    def comes_back() -> bool:
        everybody.extend(connect())
        return clients()[0] > 0

    wait_for(comes_back, 20, "nginx to try the node again")
    for client in everybody:
        client.close()
