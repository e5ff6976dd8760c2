"""Messages, wills and resumed sessions while a remote authorization source fails or changes its answer."""

import threading
from collections import Counter

import pytest

from support.access import Body, connack
from support.api import serve, serve_cluster
from support.cluster import alarms
from support.gate import Gate
from support.mqtt import PUBACK, Will, decode_properties
from support.waiting import wait_for

ALLOW, DENY, FAIL = 204, (200, {"result": "deny"}), 503
SESSION_EXPIRY, WILL_DELAY, REASON_STRING = 0x11, 0x18, 0x1F
PERSISTENT = {"clean": False}


class Rights:
    """A source that allows all but the topics in `answers`."""

    def __init__(self, service):
        self.answers = {}
        self.service = service(self.answer)
        source = {"type": "http", "url": self.service.url, "body": {"topic": "${topic}"}, "request_timeout": "30s"}
        self.config = {"authorization": {"no_match": "deny", "sources": [source]}}

    def answer(self, request):
        answer = self.answers.get(request["body"]["topic"], ALLOW)
        return answer() if callable(answer) else answer

    def asked(self, topic):
        return Counter(request["body"]["topic"] for request in list(self.service.seen))[topic]


@pytest.fixture
def rights(service):
    return Rights(service)


def delivered(subscriber, publisher, *topics):
    """Those of the topics that reach the subscriber, which must have a subscription to `mark`."""
    for topic in (*topics, "mark"):
        publisher.publish(topic, qos=1)
    return list(iter(lambda: subscriber.message().topic, "mark"))


def test_an_mqtt_3_message_without_a_decision_is_not_acknowledged(sluice, client, rights):
    broker = sluice({**rights.config, "flapping_detect": {"enable": True, "max_count": 2}})
    watcher = client(broker)
    watcher.subscribe("t/#")
    for qos in (1, 2):
        device = client(broker, f"device{qos}", **PERSISTENT)
        device.publish("t/cached", qos=qos)
        rights.answers = {"t/cached": FAIL, "t/new": FAIL, "t/denied": DENY}
        device.publish("t/new", qos=0)
        device.publish("t/denied", qos=qos)
        device.publish("t/cached", qos=qos)
        for _ in range(3):
            device.send(device.publish_packet("t/new", b"again", qos, identifier=9))
            device.wait_closed(3)
            assert not device.replies
            device = client(broker, f"device{qos}", **PERSISTENT)
        rights.answers = {}
        device.next_identifier = 8
        device.publish("t/new", b"again", qos=qos)
        assert [message.topic for message in watcher.receive(3)] == ["t/cached", "t/cached", "t/new"]
    watcher.nothing_came("mark")


def test_an_mqtt_5_client_can_tell_a_failure_from_a_denial(sluice, client, rights):
    device = client(sluice(rights.config), version=5)
    rights.answers = {"failed": FAIL, "denied": DENY}
    for identifier, topic in enumerate(rights.answers, 1):
        device.send(device.publish_packet(topic, b"", 1, identifier=identifier))
    failed, denied = device.reply(PUBACK, 1), device.reply(PUBACK, 2)
    assert (failed[0], denied) == (0x87, b"\x87")
    assert len(failed) > 1 and "Try again" in decode_properties(failed, 1)[0][REASON_STRING]


def test_a_will_waits_for_the_source_unless_its_client_returns(sluice, client, rights):
    broker = sluice(rights.config)
    watcher = client(broker)
    watcher.subscribe("will/#")
    names = ["stuck", "clean", "persistent", "denied", "back-clean", "back-persistent"]
    rights.answers = {f"will/{name}": FAIL for name in names}
    for name in names:
        client(broker, name, clean="persistent" not in name, will=Will(f"will/{name}", qos=1)).close()
        wait_for(lambda name=name: rights.asked(f"will/{name}"))
    client(broker, "back-clean")
    client(broker, "back-persistent", **PERSISTENT).disconnect()

    def dropped():
        return broker.ask("broker metrics")["messages.will.denied"]

    wait_for(lambda: dropped() >= 2)
    rights.answers = {"will/stuck": FAIL, "will/denied": DENY}
    assert {message.topic for message in watcher.receive(2, 10)} == {"will/clean", "will/persistent"}
    wait_for(lambda: dropped() == 3)
    watcher.nothing_came("mark")
    broker.terminate()
    assert "Wills were not published" in broker.output


def test_a_resumed_session_loses_denied_subscriptions_and_keeps_undecided_ones(sluice, client, rights):
    broker = sluice(rights.config)
    topics = [f"t/{number}" for number in range(20)]
    device = client(broker, "device", **PERSISTENT)
    device.subscribe("mark", "$share/g/shared", *topics, qos=1)
    device.disconnect()
    rights.answers = dict.fromkeys(["mark", "shared", *topics], FAIL)
    device = client(broker, "device", **PERSISTENT)
    rights.answers = {}
    publisher = client(broker)
    assert delivered(device, publisher, *topics) == topics

    # A takeover.
    rights.answers = dict.fromkeys(["shared", *topics[2:]], DENY)
    device.ping()
    device = client(broker, "device", **PERSISTENT)
    rights.answers = {}
    assert device.session_present
    assert delivered(device, publisher, "shared", *topics) == topics[:2]
    assert broker.ask("broker metrics")["session.resumed"] == 2

    device.disconnect()
    broker.terminate()
    broker.start()
    rights.answers = {"t/1": DENY}
    device = client(broker, "device", **PERSISTENT)
    rights.answers = {}
    assert delivered(device, client(broker), *topics) == ["t/0"]


def test_a_source_that_hangs_does_not_prevent_a_resume_and_its_late_denial_counts(sluice, client, rights):
    broker = sluice(rights.config)
    device = client(broker, "device", **PERSISTENT)
    device.subscribe("mark", "t", qos=1)
    device.disconnect()
    released = threading.Event()
    rights.answers = {"t": lambda: released.wait(20) and DENY}
    # It closes while it waits.
    with client(broker, "device", connect=False) as impatient:
        impatient.send(impatient.connect_packet(clean=False))
        wait_for(lambda: rights.asked("t") == 2, 5, "the question about the subscription")
    device = client(broker, "device", timeout=10, **PERSISTENT)
    assert device.session_present and connack(broker.port) == 0
    released.set()
    broker.wait_for_output("A subscription was removed")
    rights.answers = {}
    assert delivered(device, client(broker), "t") == []


def test_a_session_does_not_expire_or_publish_its_will_while_its_connect_waits(sluice, client, rights):
    broker = sluice(rights.config)
    watcher = client(broker)
    watcher.subscribe("will")
    brief = {"version": 5, "properties": {SESSION_EXPIRY: 1}, **PERSISTENT}
    client(broker, "device", will=Will("will", properties={WILL_DELAY: 1}), **brief).subscribe("t", qos=1)
    released = threading.Event()
    rights.answers = {"t": lambda: released.wait(20) and ALLOW}
    device = client(broker, "device", timeout=10, **brief)
    released.set()
    assert device.session_present
    watcher.nothing_came("mark")


def test_a_session_that_is_resumed_on_another_node_loses_a_denied_subscription(cluster, client, rights):
    nodes = serve_cluster(cluster, rights.config)
    client(nodes[0], "device", **PERSISTENT).subscribe("mark", "kept", "denied", qos=1)
    rights.answers = {"denied": DENY}
    device = client(nodes[1], "device", **PERSISTENT)
    rights.answers = {}
    assert delivered(device, client(nodes[2]), "denied", "kept") == ["kept"]


def test_a_login_survives_a_silently_dropped_connection(sluice, service):
    gate = Gate(service(lambda _: ALLOW).server.server_port)
    entry = {"mechanism": "password_based", "backend": "http", "url": f"http://{gate.address}/", "pool_size": 1}
    broker = sluice({"authentication": [entry]})
    for _ in range(3):
        assert connack(broker.port, username="ada", password="pw") == 0
        gate.drop()


def test_a_wrong_password_on_a_dropped_connection_is_refused_as_such(sluice, service):
    gate = Gate(service(lambda request: ALLOW if request["body"]["password"] == "pw" else DENY).server.server_port)
    entry = {"mechanism": "password_based", "backend": "http", "url": f"http://{gate.address}/"}
    broker = sluice({"authentication": [entry | {"body": {"password": "${password}"}, "request_timeout": "2s"}]})
    refusal = connack(broker.port, username="ada", password="wrong")
    gate.drop()
    assert connack(broker.port, username="ada", password="wrong") == refusal != 0
    assert alarms(broker) == []


@pytest.mark.parametrize(
    ("first", "second"), [(ALLOW, FAIL), (ALLOW, DENY), (ALLOW, 409), (DENY, (200, {"result": "ignore"}))]
)
def test_a_slow_service_decides_although_it_refuses_the_repeated_request(sluice, service, first, second):
    refused = threading.Event()

    def answer(_):
        if len(slow.seen) == 3:
            # The first answer must not overtake this one.
            threading.Timer(0.3, refused.set).start()
            return second
        return first if len(slow.seen) == 1 or refused.wait(5) else FAIL

    slow = service(answer)
    broker = sluice({"authentication": [{"mechanism": "password_based", "backend": "http", "url": slow.url}]})
    prompt, delayed = (connack(broker.port, username="ada", password="pw") for _ in range(2))
    assert delayed == prompt
    assert (delayed == 0) == (first == ALLOW)


def test_a_service_whose_answer_is_no_decision_is_failing(sluice, client, service):
    answers = {"/login": ALLOW, "/rights": ALLOW}
    url = service(lambda request: answers[request["path"]]).url
    node = serve(sluice, config={"authorization": {"no_match": "deny", "cache": {"enable": False}}})
    node.api.post("authentication", {"mechanism": "password_based", "backend": "http", "url": f"{url}/login"})
    node.api.expect(204, "POST", "authorization/sources", {"type": "http", "url": f"{url}/rights"})
    device = client(node, version=5)

    def statuses():
        paths = ("authentication/password_based:http", "authorization/sources/http")
        return {node.api.get(f"{path}/status")["status"] for path in paths}

    page = (200, Body("application/json", b"<html>canary</html>"))
    faults = {"neither JSON": page, "HTTP 404": 404, "HTTP 503": FAIL, "is not allow": (200, {"result": "ok"})}
    for cause, fault in faults.items():
        for answer, status in ((DENY, "connected"), (fault, "disconnected")):
            answers.update(dict.fromkeys(answers, answer))
            assert connack(node.port) != 0 and device.publish("t", qos=1) == 0x87
            assert statuses() == {status}, cause
        for name in ("authenticator", "authorizer"):
            node.wait_for_output(f"{name} gave no decision.*{cause}|{cause}.*{name} gave no decision")
    wait_for(lambda: {"authentication:1:password_based:http", "authorization:1:http"} <= set(alarms(node)))
    assert "canary" not in node.output
    shown = node.ctl("conf", "show", "authentication").stdout
    assert "shown only there: password_based:http" in shown and "# authorization" not in shown


def test_a_denial_that_the_client_is_not_told_is_logged_once(sluice, client, rights):
    broker = sluice(rights.config)
    rights.answers = {"told": DENY, "untold": DENY}
    assert client(broker, version=5).publish("told", qos=1) == 0x87
    device = client(broker)
    for _ in range(3):
        device.publish("untold", qos=1)
    broker.terminate()
    lines = [line for line in broker.output.splitlines() if "denied a message" in line]
    assert len(lines) == 1 and "untold" in lines[0]
