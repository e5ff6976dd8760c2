"""The mqtt action against Mosquitto."""

import collections
import contextlib
import itertools
import json
import socketserver
import threading
import time

import pytest

from support.cluster import alarms
from support.mosquitto import Mosquitto
from support.mqtt import decode_varint, packet
from support.mqtt_cloud import Cloud
from support.servers import full_batches, letters, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

SINK = "mqtt:out~1"
NOT_AUTHORIZED = 0x87
EXPIRY = 0x02


@pytest.fixture
def bridge(sluice):
    def start(remote, env=None, **keys):
        action = {"server": f"127.0.0.1:{remote.port}", "topic": "up/${topic}", "payload": "${payload}"} | keys
        return sluice(rules=rule_file("mqtt", action), env=env)

    return start


@contextlib.contextmanager
def scripted_broker(handler):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) as remote:
        remote.daemon_threads, remote.port = True, remote.server_address[1]
        threading.Thread(target=remote.serve_forever, daemon=True).start()
        try:
            yield remote
        finally:
            remote.shutdown()


def acknowledging(judge):
    """An MQTT 5 broker whose PUBACK has the reason code that `judge` gives for the payload's last character."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            while data := self.request.recv(1 << 16):
                answers = b""
                while data:
                    size, start = decode_varint(data, 1)
                    kind, body, data = data[0] >> 4, data[start : start + size], data[start + size :]
                    if kind == 1:
                        answers += packet(2, 0, bytes(3))
                    elif kind == 3:
                        answers += packet(4, 0, body[2 + body[1] :][:2] + bytes([judge(chr(body[-1]))]))
                self.request.sendall(answers)

    return Handler


@pytest.mark.parametrize("version", ["v3", "v4", "v5"])
def test_messages_keep_their_qos_retain_flag_and_bytes(bridge, client, closing, version):
    remote = closing(Mosquitto()).start()
    reader = client(remote, version=5)
    reader.subscribe("up/#", qos=2, options=8)
    broker = bridge(remote, proto_ver=version, qos="${qos}", retain="${flags.retain}", max_inflight=3)
    publisher = client(broker, version=5)
    broker.ask("sinks pause", SINK)
    sent = [(f"in/温度/{n % 3}", bytes([n, 0, 255]), n % 3, n % 2 == 0) for n in range(60)]
    for topic, payload, qos, retain in sent:
        publisher.publish(topic, payload, qos=qos, retain=retain)
    broker.ask("sinks resume", SINK)
    found = [(m.topic[3:], m.payload, m.qos, m.retain) for m in reader.receive(60)]
    # MQTT keeps the order within a QoS.
    assert sorted(found, key=lambda message: message[2]) == sorted(sent, key=lambda message: message[2])
    wait_for_counters(broker, SINK, success=60, queuing=0)


def test_the_row_is_the_payload_and_properties_are_passed_on(sluice, client, closing):
    remote = closing(Mosquitto()).start()
    reader = client(remote, version=5)
    reader.subscribe("up", qos=1)
    broker = sluice(
        rules=rule_file("mqtt", {"server": f"mqtt://localhost:{remote.port}", "proto_ver": "v5", "topic": "up"})
    )
    properties = {0x03: "text/plain", 0x08: "reply", 0x09: b"\x00\x01", 0x26: [("a", "1"), ("a", "2")]}
    client(broker, "c", version=5).publish("in/a", "x", properties=properties)
    message = reader.message()
    assert (json.loads(message.payload)["clientid"], message.qos, message.properties) == ("c", 1, properties)


@pytest.mark.parametrize("limit", ["max_packet_size", "message_size_limit"])
def test_an_oversized_message_becomes_a_dead_letter_alone(bridge, client, closing, limit):
    remote = closing(Mosquitto(f"{limit} 1000")).start()
    reader = client(remote)
    reader.subscribe("up/#", qos=1)
    broker = bridge(remote, proto_ver="v5")
    broker.ask("sinks pause", SINK)
    client(broker).publish_all("in/a", ["1", "x" * 2000, "3"], 1)
    broker.ask("sinks resume", SINK)
    assert [message.payload for message in reader.receive(2)] == [b"1", b"3"]
    assert [letter["cause"] for letter in letters(broker, 1)] == ["MQTT packet_too_large"]
    wait_for_counters(broker, SINK, success=2, failed=1)


def test_by_default_a_denied_row_is_no_success(bridge, client, closing):
    remote = closing(Mosquitto(acl="topic read #\n")).start()
    reader = client(remote)
    reader.subscribe("up", qos=1)
    broker = bridge(remote, topic="up")
    client(broker).publish("in/a", "1", qos=1)
    wait_for_alarm(broker, SINK, "not_authorized")
    wait_for_counters(broker, SINK, success=0, failed=0)
    remote.set_acl("topic readwrite #\n")
    assert reader.message().payload == b"1"


@pytest.mark.parametrize(
    "refusal, levels",
    [(b"\0\x01", [5, 4]), (b"\0\x84\0", [5, 4]), (b"\0\x02", [5, 4, 5, 4]), (None, [5, 4, 5, 4])],
)
def test_a_broker_without_version_5_gets_version_4(bridge, client, closing, refusal, levels):
    cloud = closing(Cloud(refusal=refusal and packet(2, 0, refusal)))
    broker = bridge(cloud)
    client(broker, version=5).publish("in/a", "1", qos=1, properties={0x03: "text/plain"})
    wait_for_counters(broker, SINK, success=1, retried=0)
    assert ([message.payload for message in cloud.taken], cloud.levels) == ([b"1"], levels)


def test_a_message_at_which_a_broker_of_version_4_disconnects_is_isolated(bridge, client, closing):
    remote = closing(Mosquitto("max_packet_size 1000")).start()
    broker = bridge(remote, proto_ver="v4")
    broker.ask("sinks pause", SINK)
    client(broker).publish_all("in/a", ["1", "x" * 2000, "3", "4"], 1)
    broker.ask("sinks resume", SINK)
    wait_for_counters(broker, SINK, success=3, failed=1)
    assert len(letters(broker, 1)[0]["request"]["body"]) == 2000


@pytest.mark.parametrize(
    ("option", "keys", "cause"),
    [
        ("max_packet_size 100", {}, "its size of 2007 bytes (set max_packet_size)"),
        ("max_qos 1", {"qos": 2}, "QoS 2 (set qos: 1)"),
        ("retain_available false", {"retain": True}, "the retain flag (set retain: false)"),
    ],
)
def test_a_broker_of_version_4_that_takes_nothing_causes_no_dead_letters(bridge, client, closing, option, keys, cause):
    remote = closing(Mosquitto(option)).start()
    broker = bridge(remote, proto_ver="v4", circuit_breaker={"open_for": "20ms"}, **keys)
    client(broker).publish_all("in/a", ["x" * 2000] * 10, 1)
    wait_for_alarm(broker, SINK, cause)
    wait_for(lambda: remote.log.count("New connection") > 30)
    wait_for_counters(broker, SINK, success=0, failed=0)


def test_max_packet_size_keeps_a_message_from_being_dropped_silently(bridge, client, closing):
    broker = bridge(closing(Mosquitto("message_size_limit 1000")).start(), proto_ver="v4", max_packet_size=1000)
    client(broker).publish_all("in/a", ["1", "x" * 2000, "3"], 1)
    assert [letter["cause"] for letter in letters(broker, 1)] == ["MQTT packet_too_large"]
    wait_for_counters(broker, SINK, success=2, failed=1)


@pytest.mark.parametrize("qos", [0, 1])
def test_a_message_at_which_a_cloud_closes_the_connection_times_out(bridge, client, closing, qos):
    cloud = closing(Cloud(closes=lambda message: message.payload == b"bad" or message.topic == "up/in/refused"))
    broker = bridge(cloud, qos=qos, retry={"initial": "20ms", "max": "100ms", "row_timeout": "100ms"})
    publisher = client(broker)
    broker.ask("sinks pause", SINK)
    publisher.publish_all("in/a", [*"0123", "bad", *"456"], 1)
    for number, payload in enumerate("789"):
        publisher.publish("in/refused", f"r{number}", qos=1)
        publisher.publish("in/b", payload, qos=1)
    broker.ask("sinks resume", SINK)
    wait_for_counters(broker, SINK, success=10)
    arrived = collections.Counter(message.payload.decode() for message in cloud.taken)
    assert (sorted(arrived), max(arrived.values()) <= 2) == (list("0123456789"), True)
    assert letters(broker, 1)[0]["request"]["body"] == "bad"
    cloud.closes = lambda _: False
    wait_for_counters(broker, SINK, queuing=0, inflight=0)
    # The topic's first row has timed out, and the others have waited aside.
    assert ([message.payload for message in cloud.taken[-2:]], broker.sink(SINK)["failed"]) == ([b"r1", b"r2"], 2)


def test_oversized_messages_in_a_row_do_not_block_their_topic(bridge, client, closing):
    broker = bridge(closing(Cloud(closes=lambda message: len(message.payload) > 1500)))
    publisher = client(broker)
    publisher.publish_all("in/a", ["x" * 2000] * 20, 1)
    publisher.publish("in/b", "1", qos=1)
    publisher.publish("in/a", "2", qos=1)
    wait_for_counters(broker, SINK, success=2, failed=20)


def test_a_broker_that_closes_often_causes_no_dead_letters(bridge, client, closing):
    count = itertools.count(1)
    cloud = closing(Cloud(closes=lambda _: next(count) % 3 == 0))
    broker = bridge(cloud)
    sent = [b"%d" % number for number in range(40)]
    client(broker).publish_all("in/a", sent, 1)
    wait_for_counters(broker, SINK, success=40, failed=0)
    assert list(dict.fromkeys(message.payload for message in cloud.taken)) == sent


def test_a_broker_that_never_answers_qos_2_is_named(bridge, client, closing):
    broker = bridge(closing(Cloud()), qos=2, timeout={"total": "300ms"})
    client(broker).publish("in/a", "1", qos=1)
    wait_for_alarm(broker, SINK, "has not answered QoS 2", "set qos: 1")


@pytest.mark.parametrize("version", ["v4", "auto"])
def test_a_backlog_at_qos_2_fits_the_window_of_mosquitto(bridge, client, closing, version):
    remote = closing(Mosquitto()).start()
    reader = client(remote)
    reader.subscribe("up/#")
    broker = bridge(remote, proto_ver=version, qos="${payload.qos}", payload="${payload.n}")
    broker.ask("sinks pause", SINK)
    client(broker).publish_all("in/a", [json.dumps({"n": n, "qos": 2 if n % 25 else 1}) for n in range(300)], 1)
    broker.ask("sinks resume", SINK)
    assert sorted(int(message.payload) for message in reader.receive(300)) == list(range(300))


@pytest.mark.parametrize("version", ["v4", "v5"])
def test_an_expired_message_is_dropped_and_another_has_less_time_left(bridge, client, closing, version):
    remote = closing(Mosquitto()).start()
    reader = client(remote, version=5)
    reader.subscribe("up/#", qos=1)
    broker = bridge(remote, proto_ver=version)
    broker.ask("sinks pause", SINK)
    publisher = client(broker, version=5)
    for seconds in (1, 60):
        publisher.publish("in/a", str(seconds), qos=1, properties={EXPIRY: seconds, 0x03: "text/plain"})
    published = time.monotonic()
    wait_for(lambda: time.monotonic() > published + 1.1, what="the first message to expire")
    broker.ask("sinks resume", SINK)
    message = reader.message()
    assert message.payload == b"60"
    assert version == "v4" or (message.properties[EXPIRY] < 60, message.properties[0x03]) == (True, "text/plain")
    wait_for_counters(broker, SINK, success=1, failed=0, **{"dropped.expired": 1})
    assert alarms(broker) == []


@pytest.mark.parametrize("version", ["v4", "v5"])
def test_a_topic_that_the_broker_cannot_read_becomes_a_dead_letter(bridge, client, closing, version):
    broker = bridge(closing(Mosquitto()).start(), proto_ver=version)
    publisher = client(broker)
    for topic in ("in/a", "in/\t", "in/b"):
        publisher.publish(topic, "1", qos=1)
    wait_for_counters(broker, SINK, success=2, failed=1)


def test_a_broker_that_answers_only_pings_times_out(bridge, client):
    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            while data := self.request.recv(4096):
                self.request.sendall({0x10: b"\x20\x02\x00\x00", 0xC0: b"\xd0\x00"}.get(data[0], b""))

    with scripted_broker(Handler) as remote:
        broker = bridge(remote, keepalive="1s", timeout={"total": "1500ms"})
        client(broker).publish("in/a", "1", qos=1)
        wait_for(lambda: broker.sink(SINK)["retried"] > 0)
        broker.kill()


def test_a_wrong_password_pauses_with_an_alarm(bridge, client, closing):
    remote = closing(Mosquitto(users={"edge": "right"})).start()
    broker = bridge(remote, username="edge", password="${env:PASSWORD}", env={"PASSWORD": "wrong-password"})
    client(broker).publish("in/a", "1", qos=1)
    wait_for_alarm(broker, SINK, "refused the connection: not_authorized")
    broker.terminate()
    broker.environment["PASSWORD"] = "right"
    wait_for_counters(broker.start(), SINK, success=1)


@pytest.mark.parametrize(("topic", "name"), [("up/in/b", SINK), ("up/${topic}", "row_stuck")])
def test_a_forbidden_topic_waits_with_an_alarm(bridge, client, closing, topic, name):
    remote = closing(Mosquitto(acl="topic up/in/a\n")).start()
    broker = bridge(remote, proto_ver="v5", topic=topic)
    client(broker).publish("in/b", "1", qos=1)
    client(broker).publish("in/a", "2", qos=1)
    wait_for_alarm(broker, name, "not_authorized for the topic up/in/b")
    assert broker.sink(SINK)["success"] == (0 if name == SINK else 1)
    remote.set_acl("topic #\n")
    wait_for_counters(broker, SINK, success=2, failed=0)
    wait_for(lambda: alarms(broker) == [])


@pytest.mark.parametrize(
    ("topic", "refusals", "expected"), [("up", 5, "0123"), ("up/${topic}", 4, "0123"), ("up/${topic}", 5, "2301")]
)
def test_a_topic_that_is_allowed_during_a_retry_keeps_its_order(bridge, client, topic, refusals, expected):
    reasons, taken = [NOT_AUTHORIZED] * refusals, []

    def judge(payload):
        if reasons:
            return reasons.pop()
        taken.append(payload)
        return 0

    with scripted_broker(acknowledging(judge)) as remote:
        broker = bridge(remote, proto_ver="v5", topic=topic, batch=full_batches(4))
        publisher = client(broker)
        publisher.publish_all("in/a", "01", 1)
        publisher.publish_all("in/b", "23", 1)
        wait_for_counters(broker, SINK, success=4)
    assert "".join(taken) == expected


def test_a_refused_row_does_not_block_other_clients_on_its_topic(bridge, client):
    with scripted_broker(acknowledging(lambda payload: NOT_AUTHORIZED if payload == "x" else 0)) as remote:
        broker = bridge(remote, proto_ver="v5", batch=full_batches(4))
        client(broker).publish_all("in/a", "xxxx", 1)
        wait_for(lambda: broker.sink(SINK)["retried"] > 0)
        client(broker).publish("in/a", "x", qos=1)
        client(broker).publish_all("in/a", "123", 1)
        wait_for_counters(broker, SINK, success=3, failed=0)


def test_many_refused_topics_of_a_client_take_few_round_trips(bridge, client):
    with scripted_broker(acknowledging(lambda _: NOT_AUTHORIZED)) as remote:
        broker = bridge(remote, proto_ver="v5", retry={"max_attempts": 3}, batch=full_batches(30))
        publisher = client(broker)
        for number in range(15):
            publisher.publish_all(f"in/{number}", "xx", 1)
        wait_for_counters(broker, SINK, failed=30)
    transfers = broker.ctl_json("actions", "deliveries", SINK)
    assert sorted(transfer["rows"] for transfer in transfers) == [1, 1, 14, 14, 30]


def test_tls_verifies_both_sides(bridge, client, closing, certificates):
    files = {"cafile": "ca.pem", "certfile": "server.pem", "keyfile": "server.key"}
    options = [f"{key} {certificates / name}" for key, name in files.items()]
    remote = closing(Mosquitto(*options, "require_certificate true")).start()
    ssl = {"enable": True, "certfile": str(certificates / "client.pem"), "keyfile": str(certificates / "client.key")}
    trusting, doubting = bridge(remote, ssl=ssl | {"cacertfile": str(certificates / "ca.pem")}), bridge(remote, ssl=ssl)
    for broker in (trusting, doubting):
        client(broker).publish("in/a", "1", qos=1)
    wait_for_counters(trusting, SINK, success=1)
    wait_for_alarm(doubting, SINK, "certificate is invalid")


def test_two_sites_with_the_same_rules_do_not_take_over_each_other(bridge, client, closing):
    remote = closing(Mosquitto()).start()
    sites = [bridge(remote, clientid_prefix="edge") for _ in range(2)]
    for count in (1, 2):
        for site in sites:
            client(site).publish("in/a", "1", qos=1)
            wait_for_counters(site, SINK, success=count)
    assert remote.log.count(" as edge:out-1:") == 2
