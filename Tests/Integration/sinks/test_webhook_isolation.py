"""A failing tenant, row or sink does not stop the others."""

import json
import random

import pytest

from support.api import serve
from support.cluster import alarms
from support.mqtt import Will
from support.waiting import holds_for, wait_for

SINK = "http:r~1"


def rule(url, name="r", retry=None, **keys):
    retry = {"initial": "20ms", "max": "100ms", **(retry or {})}
    action = {"webhook": {"url": url, "retry": retry, "circuit_breaker": {"open_for": "200ms"}, **keys}}
    sql = f'SELECT clientid, payload.n AS n, payload.pad AS pad FROM "{name}/#"'
    return {f"{name}.yaml": json.dumps({"version": 1, "rules": {name: {"sql": sql, "actions": [action]}}}, indent=1)}


def publish(publisher, numbers, topic="r/a", pad=0):
    publisher.publish_all(topic, [json.dumps({"n": n, "pad": "x" * pad}).encode() for n in numbers], 1)


def rows(request):
    return request.json if isinstance(request.json, list) else [request.json]


def arrived(receiver, name):
    return [row["n"] for request in list(receiver.accepted) for row in rows(request) if row["clientid"] == name]


def refuse_poison(request, number):
    return 500 if any(row["clientid"] == "poisoned" and row["n"] == 3 for row in rows(request)) else None


@pytest.mark.parametrize("status", [503, 401])
def test_a_failing_tenant_stops_no_other(sluice, client, faulty_receiver, status):
    receiver = faulty_receiver(lambda request, number: status if request.path in failing else None)
    failing = {"/bad"}
    node = sluice(rules=rule(receiver.url + "/${clientid}"))
    publish(client(node, "good"), [0])
    publish(client(node, "bad"), range(50))
    wait_for(lambda: f"destination_failing:{SINK}" in alarms(node), 20)
    publish(client(node, "good"), range(1, 200))
    wait_for(lambda: arrived(receiver, "good") == list(range(200)))
    assert node.ask("sinks show", SINK)["status"] == "connected"
    failing.clear()
    wait_for(lambda: arrived(receiver, "bad") == list(range(50)))
    wait_for(lambda: not alarms(node))


def test_a_failing_tenant_stops_no_other_when_each_row_has_its_own_url(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: 503 if request.path.startswith("/bad") else None)
    node = sluice(rules=rule(receiver.url + "/${clientid}/${n}", retry={"initial": "1s", "max": "1m"}, order="none"))
    bad, good = client(node, "bad"), client(node, "good")
    for number in range(20):
        publish(good, [number])
        publish(bad, range(10 * number, 10 * number + 10))
    wait_for(lambda: len(arrived(receiver, "good")) == 20)


@pytest.mark.parametrize("path, keys, hanging", [("/${pad}", {"pool_size": 8}, 12), ("/", {"rate_limit": "100/s"}, 1)])
def test_hanging_requests_hold_back_no_other_client(sluice, client, faulty_receiver, path, keys, hanging):
    receiver = faulty_receiver(lambda request, number: None if request.json["clientid"] == "good" else "hang")
    node = sluice(rules=rule(receiver.url + path, timeout={"total": "10m"}, **keys))
    good = client(node, "good")
    publish(good, [0], pad=1)
    wait_for(lambda: receiver.accepted)
    for index in range(hanging):
        publish(client(node, f"slow{index}"), [0], pad=2)
    wait_for(lambda: len(receiver.seen) > min(hanging, 6))
    publish(good, [1], pad=1)
    wait_for(lambda: arrived(receiver, "good") == [0, 1])
    node.kill()


def test_a_stuck_row_is_named_and_can_be_skipped(sluice, client, faulty_receiver):
    receiver = faulty_receiver(refuse_poison)
    node = serve(sluice, rules=rule(receiver.url))
    assert node.ctl("actions", "skip", "r", check=False).returncode != 0
    publish(client(node, "poisoned"), range(8))
    other = client(node, "other")
    wait_for(lambda: publish(other, [0]) or f"row_stuck:{SINK}" in alarms(node), 30)
    stuck = next(request for request in receiver.seen if refuse_poison(request, 0)).headers["Webhook-Id"]
    assert stuck in node.ask("alarms activated")[0]["message"]
    assert [one["skipped"] for one in node.api.post("actions/r/skip", {})["data"]] == [[stuck]]
    wait_for(lambda: arrived(receiver, "poisoned") == [0, 1, 2, 4, 5, 6, 7])
    assert [(group["cause"], group["count"]) for group in node.ctl_json("dlq", "list")] == [("skipped", 1)]


@pytest.mark.parametrize("path", ["/", "/${clientid}"])
def test_a_failing_batch_is_split_and_its_bad_row_skipped(sluice, client, faulty_receiver, path):
    receiver = faulty_receiver(refuse_poison)
    batch = {"max_messages": 16 if path == "/" else 1, "max_wait": "50ms"}
    node = sluice(rules=rule(receiver.url + path, retry={"skip_after": 2}, batch=batch))
    publish(client(node, "poisoned"), range(16))
    other = client(node, "other")
    wait_for(lambda: publish(other, [0]) or len(arrived(receiver, "poisoned")) == 15, 30)
    assert arrived(receiver, "poisoned") == [n for n in range(16) if n != 3]
    assert [(group["cause"], group["count"]) for group in node.ctl_json("dlq", "list")] == [("skipped", 1)]


@pytest.mark.parametrize("path", ["/", "/${clientid}"])
def test_an_instance_that_fails_at_random_costs_no_row_and_no_order(sluice, client, faulty_receiver, path):
    dice = random.Random(1)
    receiver = faulty_receiver(lambda *_: dice.choice([404, 500, 502, None, None, None]))
    node = sluice(rules=rule(receiver.url + path))
    for name in "abcde":
        publish(client(node, name), range(30))
    wait_for(lambda: len(receiver.accepted) == 150)
    assert [arrived(receiver, name) for name in "abcde"] == [list(range(30))] * 5


@pytest.mark.parametrize(
    "retry, cause",
    [
        ({"row_timeout": "200ms"}, "HTTP 404"),
        ({"max_attempts": 3}, "max_attempts"),
        ({"on_status": [503]}, "HTTP 404"),
        ({"on_status": [404], "row_timeout": "200ms"}, "HTTP 404"),
    ],
)
def test_the_settings_end_a_row_that_always_gets_404(sluice, client, faulty_receiver, retry, cause):
    receiver = faulty_receiver(lambda request, number: refuse_poison(request, number) and 404)
    node = sluice(rules=rule(receiver.url, retry=retry))
    publish(client(node, "poisoned"), range(6))
    wait_for(lambda: arrived(receiver, "poisoned") == [0, 1, 2, 4, 5])
    groups = wait_for(lambda: node.ctl_json("dlq", "list"))
    assert [(group["cause"], group["count"]) for group in groups] == [(cause, 1)]


def test_a_429_with_retry_after_pauses_other_clients_too(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: None if number else (429, {"Retry-After": "3600"}))
    node = sluice(rules=rule(receiver.url))
    publish(client(node, "first"), [0])
    wait_for(lambda: node.ask("sinks show", SINK).get("last_error"))
    publish(client(node, "second"), [0])
    wait_for(lambda: node.sink(SINK)["queuing"] == 2 and "breaker: " in node.ctl("actions", "show", "r").stdout)
    assert len(receiver.seen) == 1
    node.ctl("actions", "retry", "r")
    wait_for(lambda: len(receiver.accepted) == 2)


def test_a_full_sink_pauses_only_its_own_rules_publishers(sluice, client, faulty_receiver):
    down, up = faulty_receiver(lambda request, number: 503), faulty_receiver()
    node = sluice(rules=rule(down.url, buffer={"max_bytes": "64KB", "on_full": "block"}) | rule(up.url, "free"))
    blocked = client(node, "blocked")
    for number in range(100):
        blocked.publish("r/a", json.dumps({"n": number, "pad": "x" * 1000}).encode())
    wait_for(lambda: node.sink(SINK)["queuing_bytes"] >= 60_000)
    free = client(node, "free")
    for number in range(20):
        publish(free, [number], "free/a")
    wait_for(lambda: arrived(up, "free") == list(range(20)))


@pytest.mark.parametrize("mode", ["disk", "memory"])
def test_block_keeps_all_acknowledged_rows_and_drops_those_of_a_will(sluice, client, faulty_receiver, mode):
    is_up = []
    receiver = faulty_receiver(lambda request, number: 200 if is_up else 503)
    buffer = {"mode": mode, "max_bytes": "64KB", "on_full": "block"}
    rules = rule(receiver.url, buffer=buffer, batch={"max_messages": 100})
    rules["r.yaml"] = rules["r.yaml"].replace("SELECT clientid, payload.n", "FOREACH payload.items DO clientid, item")
    node = sluice(rules=rules)
    device = client(node, "device", will=Will("r/a", b'{"items": [1]}', qos=1))
    client(node, "c").publish("r/a", json.dumps({"items": list(range(2000))}).encode(), qos=1)
    wait_for(lambda: node.sink(SINK)["queuing_bytes"] > 4 * 65_536)
    late = client(node, "late")
    late.send(late.publish_packet("r/a", b'{"items": [1]}', qos=1, identifier=1))
    device.close()
    wait_for(lambda: node.sink(SINK)["dropped.queue_full"] == 1)
    holds_for(lambda: node.sink(SINK)["received"] == 2001, 0.3)
    is_up.append(True)
    wait_for(lambda: arrived(receiver, "late") == [1])
    wait_for(lambda: arrived(receiver, "c") == list(range(2000)))
    assert arrived(receiver, "device") == []


@pytest.mark.parametrize(
    "limit, answer, keys", [("rate_limit", None, {"rate_limit": "1/s"}), ("order", "hang", {}), ("breaker", 503, {})]
)
def test_a_sink_names_what_limits_its_rate(sluice, client, faulty_receiver, limit, answer, keys):
    node = sluice(rules=rule(faulty_receiver(lambda request, number: answer).url, **keys))
    publish(client(node, "c"), range(100))
    wait_for(lambda: f"Limited by:\n  {limit}: " in node.ctl("actions", "show", "r").stdout)
    node.kill()
