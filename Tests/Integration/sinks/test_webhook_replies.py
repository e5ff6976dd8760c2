"""A webhook's `reply` publishes the response where the publisher may have it, before the row is removed."""

import json
import re
from collections.abc import Iterator

import pytest

from support.access import BUILT_IN
from support.archive import archives, query, trace
from support.broker import ROOT, Sluice, free_port, run_sluice, to_yaml
from support.cluster import alarms, cores
from support.cluster import name as node_name
from support.http_receiver import FaultyReceiver, Request
from support.mqtt import Client, Message, Will
from support.waiting import wait_for

CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION_DATA, SESSION_EXPIRY, USER_PROPERTY = 0x03, 0x08, 0x09, 0x11, 0x26
PERSISTENT = {"version": 5, "clean": False, "properties": {SESSION_EXPIRY: 600}}
BINARY = bytes(range(256))
TOKEN = "s3cret-token"


def answer(request: Request, _number: int) -> tuple | str:
    """The path is `/<status>/<text>`, or a word."""
    match request.path.split("/")[1:]:
        case ["binary"]:
            return 200, {"Content-Type": "application/octet-stream"}, BINARY
        case ["size", size]:
            return 200, {}, b"x" * int(size)
        case ["echo-token"]:
            return 400, {}, request.headers["Authorization"].encode()
        case ["reset"]:
            return "reset"
        case ["prices", "tea"]:
            return 200, {"Content-Type": "application/json", "X-Cache": "hit"}, b'{"cents":250}'
        case ["prices", _]:
            return 404, {"Content-Type": "text/plain"}, b"no such product"
        case [status, text]:
            return int(status), {"Content-Type": "text/plain"}, text.encode()
    raise AssertionError(request.path)


def rule(name: str, url: str, reply: bool | dict, **hook) -> dict:
    """It requests the path `/<a>/<b>` for the payload `{"a": …, "b": …}` on a topic below its name."""
    webhook = {"url": url + "/${a}/${b}", "reply": reply, "retry": {"initial": "10ms", "max_attempts": 2}} | hook
    sql = f'SELECT clientid, payload.a AS a, payload.b AS b FROM "{name}/#"'
    return {name: {"sql": sql, "actions": [{"webhook": webhook}]}}


def files(rules: dict) -> dict[str, str]:
    return {"r.yaml": to_yaml({"version": 1, "rules": rules}) + "\n"}


def ask(device: Client, topic: str, response_topic: str | None, a: object = 200, b: object = "ok") -> None:
    properties = {RESPONSE_TOPIC: response_topic, CORRELATION_DATA: f"\0{b}".encode()} if response_topic else None
    assert device.publish(topic, json.dumps({"a": a, "b": b}).encode(), 1, properties=properties) in (0, 0x10)


def outcome(reply: Message) -> tuple[dict, bytes]:
    return dict(reply.properties[USER_PROPERTY]), reply.payload


def wait_for_counts(broker: Sluice, name: str, success: int = 0, failed: int = 0, skipped: int = 0) -> None:
    def counts() -> list[int]:
        counters = broker.sink(f"http:{name}~1")
        return [counters[f"reply.{key}"] for key in ("success", "failed", "skipped")]

    wait_for(lambda: counts() == [success, failed, skipped], 20, lambda: f"other counts than {counts()}")


@pytest.fixture(scope="module")
def service_of_module() -> Iterator[FaultyReceiver]:
    def by_path(request: Request, number: int) -> tuple | str:
        return answer(Request(request.method, request.path.removesuffix("/-"), request.headers, request.body), number)

    receiver = FaultyReceiver(by_path).start()
    yield receiver
    receiver.stop()


@pytest.fixture(scope="module")
def url(service_of_module: FaultyReceiver) -> str:
    return service_of_module.url


@pytest.fixture(scope="module")
def broker(url: str) -> Iterator[Sluice]:
    shaped = {
        "topic": "out/${clientid}/${response.status}",
        "payload": {"body": "${response.body}", "cache": "${response.headers.x_cache}", "error": "${response.error}"},
        "qos": 2,
        "retain": True,
    }
    rules = (
        rule("plain", url, True)
        | rule("ordered", url, {})
        | rule("failing", url, {"max_bytes": "1KB"}, auth={"bearer": "${env:TOKEN}"})
        | rule("quiet", url, {"errors": False})
        | rule("shaped", url, shaped)
        | rule("listed", url, {"allow_topics": ["open/#", "own/${clientid}/+", "${b}/first"]})
        | rule("traced", url, True)
        | rule("off", url, False)
        | rule("loop", url, {"topic": "loop/again", "payload": '{"a":200,"b":"loop"}'})
    )
    rules["loop"]["max_hops"] = 3
    guide = (ROOT / "docs/guide/webhooks.md").read_text()
    example = re.search(r"# Call a service from a device\n.*?```yaml\n(.*?)```", guide, re.S)[1]
    started = Sluice(
        rules=files(rules) | archives(flow={"trigger": "traced/#"}) | {"guide.yaml": example},
        env={"TOKEN": TOKEN, "CATALOG_URL": url},
    ).start()
    yield started
    try:
        started.terminate()
    finally:
        started.close()


@pytest.fixture
def device(broker, client, topic) -> Client:
    opened = client(broker, version=5)
    opened.subscribe(topic, qos=1)
    return opened


def test_the_response_goes_to_the_response_topic_whatever_the_rule_selects(broker, device, topic):
    ask(device, "off/1", topic)
    ask(device, "plain/1", None)
    ask(device, "plain/1", topic, "binary", "-")
    reply = device.message()
    assert (reply.topic, reply.payload, reply.qos, reply.retain) == (topic, BINARY, 1, False)
    assert reply.properties == {
        CONTENT_TYPE: "application/octet-stream",
        CORRELATION_DATA: b"\0-",
        USER_PROPERTY: [("status", "200")],
    }
    broker.ctl("actions", "test", "http:plain~1", "--row", '{"a":200,"b":"test"}')
    wait_for_counts(broker, "plain", success=1, skipped=1)
    wait_for(lambda: broker.sink("http:off~1")["success"] == 1)
    assert "reply.success" not in broker.sink("http:off~1")
    device.nothing_came(topic)


def test_a_clients_replies_keep_their_order_whether_they_succeed_or_fail(device, topic):
    statuses = [404 if number % 7 == 3 else 200 for number in range(60)]
    for number, status in enumerate(statuses):
        ask(device, "ordered/1", topic, status, number)
    assert [(outcome(reply)[0]["status"], reply.properties[CORRELATION_DATA]) for reply in device.receive(60)] == [
        (str(status), f"\0{number}".encode()) for number, status in enumerate(statuses)
    ]


def test_a_failure_is_answered_and_a_long_response_is_not_cut(broker, device, topic):
    for request, expected in [
        ((404, "gone"), ({"status": "404", "error": "HTTP 404"}, b"gone")),
        ((503, "busy"), ({"status": "503", "error": "max_attempts"}, b"busy")),
        (("reset", "-"), ({"error": "max_attempts"}, b"")),
        (("echo-token", "-"), ({"status": "400", "error": "HTTP 400"}, b"Bearer ******")),
        (("size", 1024), ({"status": "200"}, b"x" * 1024)),
        (("size", 1025), ({"status": "200", "error": "response_too_large"}, b"")),
        (("size", 300_000), ({"status": "200", "error": "response_too_large"}, b"")),
    ]:
        ask(device, "failing/1", topic, *request)
        assert outcome(device.message()) == expected
    wait_for_counts(broker, "failing", success=5, failed=2)
    wait_for(lambda: [broker.sink("http:failing~1")[key] for key in ("success", "failed", "queuing")] == [3, 4, 0])
    wait_for(lambda: "replies_failed:http:failing~1" in alarms(broker))

    broker.ctl("dlq", "replay", "--action", "http:failing~1", "--cause", "404")
    assert device.message().properties[CORRELATION_DATA] == b"\0gone"

    ask(device, "quiet/1", topic, 404)
    wait_for_counts(broker, "quiet", skipped=1)
    device.nothing_came(topic)


def test_templates_see_the_row_and_the_response_and_an_error_is_not_retained(broker, client):
    old = client(broker, "old")
    old.subscribe("out/old/+", qos=2)
    for product in ("tea", "tar"):
        old.publish("shaped/1", json.dumps({"a": "prices", "b": product}).encode(), 1)
    assert sorted((reply.topic, reply.qos, json.loads(reply.payload)) for reply in old.receive(2)) == [
        ("out/old/200", 2, {"body": {"cents": 250}, "cache": "hit", "error": None}),
        ("out/old/404", 2, {"body": "no such product", "cache": "undefined", "error": "HTTP 404"}),
    ]
    late = client(broker)
    late.subscribe("out/old/+")
    assert late.message().topic == "out/old/200"
    late.nothing_came("out/old/marker")


def test_allow_topics_lists_the_only_topics_and_no_value_widens_them(broker, client, device, topic):
    refused = [
        ("d1", topic),
        ("d1", "own/d2/x"),
        ("d1", "own/d1"),
        ("d1", "own/d1/x/y"),
        ("+", "own/d2/x"),
        ("#", "own/d2/x"),
        ("d2/x", "own/d2/x/y"),
    ]
    for client_id, response_topic in refused:
        ask(client(broker, client_id, version=5), "listed/1", response_topic)
    ask(device, "listed/1", "$SYS/first", 200, "$SYS")
    device.subscribe("open/#", "own/#", "ok/#")
    owner = client(broker, "d1", version=5)
    for response_topic in ("open", "open/1/2", "own/d1/x", "ok/first"):
        ask(owner, "listed/1", response_topic)
        assert device.message().topic == response_topic
    wait_for_counts(broker, "listed", success=4, failed=len(refused) + 1)


def test_a_reply_that_triggers_its_own_rule_ends_at_max_hops(broker, device):
    ask(device, "loop/1", None)
    wait_for_counts(broker, "loop", success=3, failed=1)
    counters = broker.sink("http:loop~1")
    assert (counters["received"], counters["success"]) == (4, 4)


def test_the_trace_links_a_request_and_its_reply(broker, device):
    device.subscribe("traced/reply")
    ask(device, "traced/request", "traced/reply", 200, "{}")
    ask(device, "traced/refused", "$SYS/reply")

    def replies(topic: str) -> list[dict]:
        found = [row for row in query(broker, "--topic", topic) if row["event"] == "message.publish"]
        steps = trace(broker, found[0]["id"])["steps"] if found else []
        return [step | {"id": found[0]["id"]} for step in steps if step["outcome"].startswith("repl")]

    [step] = wait_for(lambda: replies("traced/request"))
    assert (step["subject"], step["outcome"]) == ("http:traced~1", "replied")
    received = wait_for(lambda: [s for s in trace(broker, step["message"])["steps"] if s["stage"] == "received"])
    assert received[0]["message"] == step["id"]
    [step] = wait_for(lambda: replies("traced/refused"))
    assert step["outcome"] == "reply failed" and "begins with $" in step["detail"]


def test_the_guides_example(broker, client):
    new, old = client(broker, version=5), client(broker)
    new.subscribe("devices/till-1/price/reply")
    old.subscribe("devices/till-2/price/reply")
    for sku in ("tea", "tar"):
        request = json.dumps({"id": 7, "sku": sku}).encode()
        new.publish("devices/till-1/price/get", request, properties={RESPONSE_TOPIC: "devices/till-1/price/reply"})
        old.publish("devices/till-2/price/get3", request)
    assert sorted(map(outcome, new.receive(2)), key=str) == [
        ({"status": "200"}, b'{"cents":250}'),
        ({"status": "404", "error": "HTTP 404"}, b"no such product"),
    ]
    assert sorted((json.loads(reply.payload) for reply in old.receive(2)), key=str) == [
        {"id": 7, "status": 200, "result": {"cents": 250}},
        {"id": 7, "status": 404, "result": "no such product"},
    ]
    for command in (["check", "--strict"], ["test"]):
        run_sluice("rules", *command, str(broker.rules_folder / "guide.yaml"))
    explained = run_sluice("rules", "explain", "price", "--from", str(broker.rules_folder / "guide.yaml"))
    assert "with a reply to the Response Topic" in explained.stdout


def test_rules_check_names_the_mistakes(tmp_path):
    address = "http://127.0.0.1:1"
    rules = (
        rule("batched", address, True, batch={"max_messages": 10})
        | rule("typo", address, {"payload": "${response.stauts}"})
        | rule("unselected", address, {"allow_topics": ["own/${username}/#"]})
        | rule("filter", address, {"topic": "a/#"})
        | rule("free", address, {"topic": "${payload.to}"})
        | rule("loop", address, {"topic": "loop/again"})
    )
    (tmp_path / "r.yaml").write_text(files(rules)["r.yaml"])
    result = run_sluice("rules", "check", str(tmp_path / "r.yaml"), check=False)
    assert result.returncode != 0
    for text in (
        "the action sends batches",
        'did you mean "${response.status}"',
        '"a/#" is a filter',
        "${username}",
        "a publisher can choose this topic freely",
        "the rule matches its own replies",
    ):
        assert text in result.stdout + result.stderr


# Authorization


@pytest.mark.parametrize("filters", [{}, {"throttle": {"rate": "1000/s"}}], ids=["plain", "filtered"])
def test_a_device_gets_replies_only_where_it_may_publish(sluice, client, url, filters):
    mounted_port = free_port()
    access = [
        {"permission": "allow", "who": {"username": "watcher"}, "action": "subscribe", "topics": ["#"]},
        {"permission": "allow", "action": "publish", "topics": ["r/#", "relay/#", "chosen", "fixed", "chat/#"]},
        {"permission": "allow", "action": "subscribe", "topics": ["own/${clientid}/#", "shared/#", "cmd/all"]},
    ]
    config = {
        "authentication": [BUILT_IN],
        "allow_unverified_names": True,
        "authorization": {"no_match": "deny", "sources": [{"type": "file", "rules": access}]},
        "listeners": {"tcp": {"tenant": {"bind": f"127.0.0.1:{mounted_port}", "mountpoint": "r/tenant/"}}},
    }
    copy = {"topic": "r/relayed", "mqtt_properties": {"Response-Topic": "${to}"}}
    relay = {"sql": """SELECT payload, pub_props.'Response-Topic' AS to FROM "relay/#" """}
    rules = rule("r", url, True) | {"relay": relay | {"actions": [{"republish": copy}]}}
    for name, template in [("chosen", "${payload.b}"), ("fixed", "cmd/fixed")]:
        action = {"republish": copy | {"mqtt_properties": {"Response-Topic": template}}}
        rules[name] = {"sql": f'SELECT payload FROM "{name}"', "actions": [action]}
    rules["r"]["sql"] += " WHERE clientid != 'r'"
    for name in ("r", "relay"):
        rules[name] |= filters
    broker = sluice(config, files(rules))
    for user in ("ann", "watcher"):
        broker.ctl("users", "add", user, "pw")
    login = {"version": 5, "username": "ann", "password": "pw"}
    watcher = client(broker, **login | {"username": "watcher"})
    watcher.subscribe("own/#", "shared/#", "cmd/#", "chat/#", "r/tenant/chat/#", "other/#")

    device = client(broker, "d1", **login)
    # The client's names in a topic that it may read give it no right to write there.
    refused = ["own/d1/x", "shared/ann", "cmd/all", "other/d1", "$SYS/x", "$delayed/1/chat/x", "$share/g/chat/x"]
    for response_topic in refused:
        ask(device, "r/1", response_topic)
    ask(device, "relay/1", "cmd/all")
    ask(device, "$delayed/1/r/1", "cmd/all")
    for parents_topic in (None, "chat/1"):
        ask(device, "chosen", parents_topic, 200, "cmd")
    will = Will("r/will", b'{"a":200,"b":"will"}', properties={RESPONSE_TOPIC: "cmd/all"})
    client(broker, will=will, **login).close()
    wait_for_counts(broker, "r", failed=len(refused) + 5)
    assert "reply.allow_topics" in broker.ask("sinks show", "http:r~1")["last_error"]

    for topic, response_topic in [("r/1", "chat/1"), ("relay/1", "chat/2"), ("$delayed/1/r/1", "chat/late")]:
        ask(device, topic, response_topic)
        assert watcher.message().topic == response_topic
    ask(device, "fixed", None)
    assert watcher.message().topic == "cmd/fixed"
    with Client(mounted_port, "d3", **login) as tenant:
        ask(tenant, "r/1", "chat/3")
        assert watcher.message().topic == "r/tenant/chat/3"


def test_an_external_authorizer_without_a_cache_decides_about_response_topics(sluice, client, service, url):
    def decide(request: dict) -> tuple:
        action, topic = (request["body"][key] for key in ("action", "topic"))
        if (action, topic) == ("publish", "broken/d1"):
            return 500, {}
        is_allowed = action == "subscribe" or topic in ("r/1", "own/d1")
        return 200, {"result": "allow" if is_allowed else "deny"}

    body = {"action": "${action}", "topic": "${topic}"}
    source = {"type": "http", "url": service(decide).url + "/acl", "body": body}
    config = {"authorization": {"no_match": "deny", "cache": {"enable": False}, "sources": [source]}}
    broker = sluice(config, files(rule("r", url, True)))
    device = client(broker, "d1", version=5)
    device.subscribe("own/d1", "cmd/d1", "broken/d1")
    for response_topic in ("cmd/d1", "broken/d1", "own/d1"):
        ask(device, "r/1", response_topic)
    assert device.message().topic == "own/d1"
    wait_for_counts(broker, "r", success=1, failed=2)


# Durability


def test_a_request_and_its_hops_outlast_a_kill_and_an_edit(sluice, client, url):
    loop = {"topic": "loop/again", "payload": '{"a":200,"b":"loop"}'}
    down = f"http://127.0.0.1:{free_port()}"

    def rules(address: str, late: bool) -> dict[str, str]:
        patient = {"retry": {"initial": "10ms", "max": "100ms"}}
        made = rule("r", address, True, **patient) | rule("loop", address, loop, **patient)
        made |= rule("late", address, late, **patient)
        made["loop"]["max_hops"] = 3
        made["hop"] = {"sql": 'SELECT payload FROM "hop"', "actions": [{"republish": {"topic": "loop/1", "qos": 1}}]}
        return files(made)

    broker = sluice(rules=rules(down, late=False))
    device = client(broker, "d1", **PERSISTENT)
    device.subscribe("own/d1", qos=1)
    for topic in ("late/1", "hop", "r/1"):
        ask(device, topic, "own/d1", 200, topic[:-2])
    broker.kill()
    broker.start()
    broker.write_rules("r.yaml", rules(url, late=True)["r.yaml"])
    broker.ask("rules reload")
    wait_for_counts(broker, "r", success=1)
    wait_for_counts(broker, "late", skipped=1)
    wait_for_counts(broker, "loop", success=2, failed=1)
    broker.kill()
    broker.start()
    assert client(broker, "d1", **PERSISTENT).message().properties[CORRELATION_DATA] == b"\0r"


@pytest.mark.failure_detection
def test_a_row_stays_until_its_reply_is_committed(cluster, client, url, service_of_module):
    mixed = rule("mixed", url, {"qos": "${qos}"}, headers={"x-a": "${a}"})
    mixed["mixed"]["sql"] = mixed["mixed"]["sql"].replace("SELECT", "SELECT payload.b mod 2 AS qos,")
    survivor, other = cores(cluster, "a", "b", rules=files(rule("r", url, True) | mixed))
    offline = client(survivor, "offline", **PERSISTENT)
    offline.subscribe("own/offline", "own/mixed", qos=1)
    for node in (survivor, other):
        ask(client(node, version=5), "r/1", "own/offline", 200, node_name(node)[0])
    assert sorted(reply.payload for reply in offline.receive(2)) == sorted(
        node_name(node)[0].encode() for node in (survivor, other)
    )
    offline.ping()
    offline.disconnect()
    online = client(survivor, version=5)
    online.subscribe("own/online", qos=1)

    other.kill()
    wait_for(lambda: "sessions_unavailable" in alarms(survivor), 30)
    for number in range(3):
        ask(online, "r/1", "own/offline", 200, f"held-{number}")
    ask(online, "r/1", "own/online")
    assert online.message().payload == b"ok"
    wait_for(lambda: "replies_failed:http:r~1" in alarms(survivor))
    assert survivor.sink("http:r~1")["queuing"] >= 3

    # A line break in a header fails each row without a request, so their replies are published together. No session
    # stores those with QoS 0: they end, and only the last one is refused and tried again.
    online.subscribe("own/mixed")
    # Without a quorum, these commands apply to this node only, and exit with an error.
    survivor.ctl("actions", "pause", "http:mixed~1", check=False)
    numbers = [0, 2, 4, 1]
    for number in numbers:
        ask(online, "mixed/1", "own/mixed", "\n", number)
    survivor.ctl("actions", "resume", "http:mixed~1", check=False)
    wait_for_counts(survivor, "mixed", success=3)
    assert [reply.properties[CORRELATION_DATA] for reply in online.receive(3)] == [b"\x000", b"\x002", b"\x004"]
    online.nothing_came("own/online")

    survivor.kill()
    for node in (survivor, other):
        node.launch()
    wait_for(lambda: sum(r.path == "/200/held-2" for r in service_of_module.seen) >= 2, 40, "the repeated request")
    assert len({r.headers["Idempotency-Key"] for r in service_of_module.seen if r.path == "/200/held-2"}) == 1
    wait_for(lambda: survivor.ctl("status", check=False).returncode == 0, 40)
    # The rows of `mixed` are meant to fail.
    wait_for(lambda: all("mixed" in alarm for alarm in alarms(survivor)), 40, lambda: f"the end of {alarms(survivor)}")
    resumed = client(survivor, "offline", **PERSISTENT)
    resumed.until(lambda: any(message.payload == b"held-2" for message in resumed.messages))
    held = [message.payload for message in resumed.messages if message.payload.startswith(b"held")]
    assert list(dict.fromkeys(held)) == [b"held-0", b"held-1", b"held-2"]
