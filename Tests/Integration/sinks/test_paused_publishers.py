"""A publisher that `on_full: block` pauses stays connected, and loses nothing."""

import contextlib
import json
import time

import paho.mqtt.client as paho
import pytest

from support.broker import free_port
from support.mqtt import PINGREQ, PINGRESP, packet
from support.waiting import holds_for, wait_for

SINK = "http:r~1"
PING = packet(PINGREQ, 0, b"")


def down(request) -> int:
    return 503


def slow(request) -> int:
    time.sleep(len(request.body) / 500_000)
    return 200


class Outage:
    """A node whose blocking webhook has a receiver that is down or slow until `end`."""

    def __init__(self, sluice, faulty_receiver, config=None, max_bytes="64KB", answer=down):
        self.is_over = False
        self.receiver = faulty_receiver(lambda request, number: 200 if self.is_over else answer(request))
        webhook = {
            "url": self.receiver.url,
            "retry": {"initial": "20ms", "max": "100ms"},
            "circuit_breaker": {"open_for": "200ms"},
            "batch": {"max_messages": 100},
            "buffer": {"max_bytes": max_bytes, "on_full": "block"},
        }
        sql = 'SELECT clientid, payload.n AS n, payload.pad AS pad FROM "r"'
        rule = {"sql": sql, "actions": [{"webhook": webhook}]}
        self.node = sluice(config, rules={"r.yaml": json.dumps({"version": 1, "rules": {"r": rule}})}, websocket=True)

    def end(self, client_id: str, count: int) -> None:
        self.is_over = True

        def arrived():
            rows = [row for request in list(self.receiver.accepted) for row in request.json]
            return [row["n"] for row in rows if row["clientid"] == client_id]

        wait_for(lambda: len(arrived()) >= count, 60)
        assert arrived() == list(range(count))


def message(number: int, pad: int) -> bytes:
    return json.dumps({"n": number, "pad": "x" * pad}).encode()


def pings(node) -> tuple[int, int]:
    metrics = node.ctl_json("broker", "metrics")
    return metrics["packets.pingreq.received"], metrics["packets.pingresp.sent"]


@pytest.fixture
def paho_resumes_partial_frames(monkeypatch):
    """Paho 2.1 loses a packet when a full socket takes only a part of a WebSocket frame."""
    send = paho._WebsocketWrapper.send

    def send_or_wait(wrapper, data):
        if sent := send(wrapper, data):
            return sent
        raise BlockingIOError

    monkeypatch.setattr(paho._WebsocketWrapper, "send", send_or_wait)


@pytest.fixture
def paho_masks_with_zeros(monkeypatch):
    """Paho masks WebSocket frames byte by byte, and reads nothing until its backlog is written or the socket is full.

    For 12 MB, that takes longer than the keep alive on a busy machine. A key of zeros needs no such work.
    """
    create = paho._WebsocketWrapper._create_frame

    def create_with_zero_key(wrapper, opcode, data, do_masking=1):
        frame = create(wrapper, opcode, data, 0)
        if not do_masking:
            return frame
        frame[1] |= 0x80
        return frame[: len(frame) - len(data)] + bytes(4) + data

    monkeypatch.setattr(paho._WebsocketWrapper, "_create_frame", create_with_zero_key)


@pytest.mark.usefixtures("paho_resumes_partial_frames", "paho_masks_with_zeros")
@pytest.mark.parametrize("transport", ["tcp", "ssl", "ws"])
@pytest.mark.parametrize(
    "qos, count, answer", [(1, 300, down), (0, 3000, down), (0, 3000, slow)], ids=["window", "flood", "slow"]
)
def test_paho_stays_connected(sluice, faulty_receiver, certificates, transport, qos, count, answer):
    port = free_port()
    files = {"certfile": str(certificates / "server.pem"), "keyfile": str(certificates / "server.key")}
    listeners = {"ssl": {"default": {"bind": f"127.0.0.1:{port}", "ssl_options": files}}}
    outage = Outage(sluice, faulty_receiver, {"listeners": listeners}, max_bytes="512KB", answer=answer)
    kind = "websockets" if transport == "ws" else "tcp"
    device = paho.Client(paho.CallbackAPIVersion.VERSION2, "device", transport=kind, reconnect_on_failure=False)
    if transport == "ssl":
        device.tls_set(str(certificates / "ca.pem"))
    log, ends = [], []
    device.on_log = lambda *arguments: log.append(arguments[-1])
    device.on_disconnect = lambda *arguments: ends.append(arguments[3])
    device.connect("127.0.0.1", {"tcp": outage.node.port, "ssl": port, "ws": outage.node.ws_port}[transport], 2)
    device.loop_start()
    try:
        wait_for(device.is_connected)
        for number in range(count):
            device.publish("r", message(number, 4000), qos)
        wait_for(lambda: ends or log.count("Sending PINGREQ") >= 4, 60)
        assert not ends and outage.node.sink(SINK)["received"] < count
        outage.end("device", count)
        if qos == 1:
            assert log.count("Received PINGRESP") <= log.count("Sending PINGREQ")
        assert not ends
    finally:
        device.disconnect()
        device.loop_stop()


def test_a_pause_before_a_message_answers_each_ping_once(sluice, client, faulty_receiver):
    outage = Outage(sluice, faulty_receiver)
    client(outage.node, "large").publish("r", message(0, 300_000), qos=1)
    wait_for(lambda: len(outage.receiver.seen) > 1, what="a retry, by which the worker has counted the row")
    device = client(outage.node, "device")
    # The payload looks like PINGREQs, and the second PINGREQ is split.
    first = device.publish_packet("r", message(0, 0), qos=1, identifier=1)
    device.send(first + device.publish_packet("other", PING * 100) + PING + PING[:1])
    device.expect_other(PINGRESP)
    device.send(PING[1:])
    device.expect_other(PINGRESP)
    assert outage.node.sink(SINK)["received"] == 1
    outage.end("device", 1)
    device.ping()
    assert pings(outage.node) == (3, 3)


def test_a_paused_publisher_that_closes_keeps_its_messages(sluice, client, faulty_receiver):
    outage = Outage(sluice, faulty_receiver)
    client(outage.node, "large").publish("r", message(0, 70_000), qos=1)
    wait_for(lambda: len(outage.receiver.seen) > 1, what="a retry, by which the worker has counted the row")
    device = client(outage.node, "device")
    device.publish("r", message(0, 0), qos=1)
    device.send(b"".join(device.publish_packet("r", message(number, 0)) for number in range(1, 50)))
    device.ping()
    device.close()
    holds_for(lambda: outage.node.ask("clients show", "device")["connected"], 0.5)
    outage.end("device", 50)
    wait_for(lambda: outage.node.ctl("clients", "show", "device", check=False).returncode == 4)


def flood(device) -> int:
    """Publishes until the node takes no more. Returns the number of whole messages."""
    count = 0
    device.sock.settimeout(1.5)
    with contextlib.suppress(TimeoutError):
        while count < 20_000:
            device.send(device.publish_packet("r", message(count, 4000)))
            count += 1
    assert count < 20_000
    return count


def test_a_script_that_closes_with_data_still_to_send_keeps_its_messages(sluice, client, faulty_receiver):
    outage = Outage(sluice, faulty_receiver, max_bytes="512KB")
    device = client(outage.node, "device", keepalive=600)
    count = flood(device)
    device.close()
    holds_for(lambda: pings(outage.node) == (0, 0), 3)
    outage.end("device", count)


def test_unrequested_responses_end_when_the_input_is_read(sluice, client, faulty_receiver):
    outage = Outage(sluice, faulty_receiver, max_bytes="512KB")
    device = client(outage.node, "device", keepalive=6)
    count = flood(device)
    device.expect_other(PINGRESP)
    outage.end("device", count)
    before = pings(outage.node)
    holds_for(lambda: pings(outage.node) == before, 4)
