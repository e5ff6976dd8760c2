"""Sinks as the dashboard shows them: the list, the requests of the delivery log, and replays in batches."""

import json

import pytest

from support.api import MASK, brokers, serve, serve_cluster
from support.cluster import name
from support.waiting import wait_for

SECRET = "t0p-secret-value"
RULES = """
version: 1
connectors:
  http:
    backend: {url: "http://127.0.0.1:9/${env:LONG}/${env:SHORT}"}
actions:
  http:
    Shared: {connector: backend, parameters: {path: "/rows/${clientid}?token=in-the-file"}}
    unused: {connector: backend, enable: false}
webhooks:
  alerts: {url: "http://127.0.0.1:9/alerts", trigger: ["alert/#", "$events/client_connected"], enable: false}
archive:
  flow: {trigger: "flow/#"}
rules:
  first:
    sql: SELECT * FROM "b/#", "a/#"
    actions: ["http:Shared", {function: console}]
  second:
    sql: SELECT * FROM "a/#"
    actions: ["http:Shared", {webhook: "http://127.0.0.1:9/inline"}]
"""


@pytest.fixture(scope="module")
def listed():
    """Its rules never get a message."""
    with brokers() as start:
        yield serve(start, rules={"a.yaml": RULES}, env={"LONG": SECRET, "SHORT": "pin42"}).api


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start)


def add_webhook(api, hook, receiver, **members):
    api.post("webhooks", {"name": hook, "url": receiver.url + "/in", "trigger": [f"{hook}/#"], **members}, 201)


def deliveries(api, hook, count):
    return wait_for(lambda: len(found := api.get(f"actions/{hook}/deliveries")["data"]) == count and found)


def test_sinks_have_the_names_that_the_user_gave(listed):
    sinks = {sink["name"]: sink for sink in listed.role("viewer").get("sinks")["data"]}
    assert list(sinks) == ["alerts", "first #1", "flow", "second #1", "Shared", "unused"]
    assert [sink["type"] for sink in sinks.values()] == ["http", "console", "archive", "http", "http", "http"]
    assert [sink["webhook"] for sink in sinks.values()] == ["alerts"] + [None] * 5
    shared = sinks["Shared"]
    assert (shared["id"], shared["rules"], shared["topics"]) == ("http:Shared", ["first", "second"], ["a/#", "b/#"])
    assert shared["url"] == "http://127.0.0.1:9"
    assert listed.get("sinks/Shared")["url"] == f"http://127.0.0.1:9/{MASK}/{MASK}/rows/${{clientid}}?token={MASK}"
    assert shared["origin"].endswith("a.yaml:8")
    assert [shared[key] for key in ("oldest_age_ms", "next_attempt_ms", "p50_ms", "p99_ms")] == [None] * 4
    assert (sinks["unused"]["status"], sinks["unused"]["status_reason"]) == ("stopped", "the action is disabled")
    assert (sinks["flow"]["url"], sinks["first #1"]["status"] != "stopped") == (None, True)
    for sink in sinks.values():
        assert listed.get(f"sinks/{sink['id']}")["name"] == sink["name"]
    assert listed.get("sinks/alerts")["id"] == sinks["alerts"]["id"]
    assert listed.error("GET", "sinks/missing") == (404, "NOT_FOUND")


def test_the_list_is_searched_and_paged(listed):
    def names(**query):
        return [sink["name"] for sink in listed.get("sinks", **query)["data"]]

    assert names(search="SECOND") == ["second #1", "Shared"]
    assert names(search="/inline") == ["second #1"]
    assert names(search=SECRET) == names(search="in-the-file") == names(type="kafka") == []
    assert names(type="http", limit=3, page=2) == ["unused"]
    assert listed.get("sinks", type="http", limit=3)["meta"] == {"page": 1, "limit": 3, "count": 4, "hasnext": True}
    for query in ({"serach": "x"}, {"search": "x" * 1025}, {"limit": 0}):
        assert listed.error("GET", "sinks", **query) == (400, "INVALID_PARAMETER")


def test_the_log_shows_the_request_that_was_sent(node, client, faulty_receiver):
    api, receiver = node.api, faulty_receiver()
    add_webhook(api, "shown", receiver, headers={"Authorization": f"Bearer {SECRET}", "X-Topic": "${topic}"})
    client(node, "sensor-1").publish("shown/a", f"has {SECRET}".encode())
    (attempt,), (sent,) = deliveries(api, "shown", 1), receiver.seen
    assert (attempt["topic"], attempt["clientid"], attempt["request_truncated"]) == ("shown/a", "sensor-1", False)
    request = attempt["request"]
    assert (request["method"], request["url"]) == ("POST", receiver.url + "/in")
    assert request["body"] == sent.body.decode().replace(SECRET, MASK)
    headers = {key.lower(): value for key, value in request["headers"].items()}
    assert (headers["authorization"], headers["x-topic"], headers["webhook-id"]) == (MASK, "shown/a", attempt["id"])
    (attempt,) = deliveries(api.role("viewer"), "shown", 1)
    assert [attempt.get(key) for key in ("topic", "clientid", "request")] == [None] * 3


def test_a_webhook_is_replaced_only_at_its_revision(node):
    api = node.api
    read = api.post("webhooks", {"name": "shared", "url": "http://127.0.0.1:9/", "trigger": "never"}, 201)
    api.put("webhooks/shared/enable/false", status=204)
    assert api.error("PUT", "webhooks/shared", read, revision=read["revision"]) == (409, "CONFLICT")
    read = api.get("webhooks/shared")
    assert api.expect(200, "PUT", "webhooks/shared", read, revision=read["revision"])["enable"] is False


def test_a_batch_is_sent_when_separate_rows_have_filled_it(node, faulty_receiver):
    api, receiver = node.api, faulty_receiver()
    add_webhook(api, "fills", receiver, batch={"max_messages": 3, "max_wait": "60s"})
    for count in (1, 2):
        api.publish("fills/a", "x", qos=1)
        wait_for(lambda count=count: api.get("sinks/fills")["queued"] == count)
    api.publish("fills/a", "x", qos=1)
    assert deliveries(api, "fills", 1)[0]["rows"] == 3


def test_a_long_body_is_cut_without_revealing_a_secret(node, faulty_receiver):
    api, receiver = node.api, faulty_receiver()
    add_webhook(api, "long", receiver, headers={"Authorization": f"Bearer {SECRET}"}, body="${payload}")
    payloads = ["x" * 4096, "x" * 4090 + SECRET + "y" * 9000, "x" + "é" * 2100, SECRET * 1000]
    shown = []
    for count, payload in enumerate(payloads, 1):
        api.publish("long/a", payload, qos=1)
        shown.append(max(deliveries(api, "long", count), key=lambda attempt: attempt["id"]))
    assert [attempt["request_truncated"] for attempt in shown] == [False, True, True, True]
    assert [attempt["topic"] for attempt in shown] == ["long/a", None, "long/a", None]
    bodies = [attempt["request"]["body"] for attempt in shown]
    assert (bodies[0], bodies[2]) == (payloads[0], payloads[2][:2048])
    assert (set(bodies[1]) <= set("x*"), set(bodies[3])) == (True, {"*"})


def test_a_compressed_batch_is_shown_as_plain_text(node, faulty_receiver):
    api, receiver = node.api, faulty_receiver()
    add_webhook(api, "batch", receiver, compress="gzip", batch={"max_messages": 2})
    api.post("actions/batch/pause", status=204)
    for topic in ("batch/1", "batch/2"):
        api.publish(topic, "x", qos=1)
    wait_for(lambda: api.get("sinks/batch")["queued"] == 2)
    api.post("actions/batch/resume", status=204)
    (attempt,) = deliveries(api, "batch", 1)
    assert receiver.seen[0].headers["Content-Encoding"] == "gzip"
    assert "Content-Encoding" not in attempt["request"]["headers"]
    assert [row["topic"] for row in json.loads(attempt["request"]["body"])] == ["batch/1", "batch/2"]
    assert attempt["topic"] == "batch/1"


def test_a_retrying_sink_tells_its_next_attempt(node, faulty_receiver):
    api, receiver = node.api, faulty_receiver(lambda *_: (503, {"Retry-After": "60"}))
    add_webhook(api, "retry", receiver)
    api.publish("retry/a", "x", qos=1)
    sink = wait_for(lambda: (found := api.get("sinks/retry"))["next_attempt_ms"] and found)
    assert (sink["queued"], sink["origin"], sink["paused"]) == (1, "API", False)
    api.post("actions/retry/pause", status=204)
    wait_for(lambda: (found := api.get("sinks/retry"))["paused"] and found["next_attempt_ms"] is None)


def test_dead_letters_are_replayed_in_batches_by_their_exact_cause(node, faulty_receiver):
    statuses = [410, 400, 410, 410, 400, 410, 410]
    api, receiver = node.api, faulty_receiver(lambda _, number: statuses[number] if number < 7 else None)
    add_webhook(api, "dead", receiver)
    for number in range(7):
        api.publish("dead/a", str(number), qos=1)
        wait_for(lambda number=number: api.get("sinks/dead")["dead_letters"] == number + 1)
    groups = api.get("dead_letters", group="cause", exact_cause="HTTP 410")["data"]
    assert [(group["sink_name"], group["count"]) for group in groups] == [("dead", 5)]
    assert [letter["sink_name"] for letter in api.get("dead_letters", exact_cause="HTTP 400")["data"]] == ["dead"] * 2
    assert api.get("dead_letters", exact_cause="HTTP 40")["data"] == []
    for action, body in [("replay", {"limit": 0}), ("purge", {"limit": 1}), ("purge", {"exact_cause": ""})]:
        api.post(f"dead_letters/{action}", body, 400)

    def replay(**members):
        (result,) = api.post("dead_letters/replay", {"exact_cause": "HTTP 410", "limit": 3, **members})["data"]
        return result["replayed"]

    assert (replay(dry_run=True), replay()) == (3, 3)
    wait_for(lambda: len(receiver.accepted) == 3)
    assert sorted(request.json["payload"] for request in receiver.accepted) == list("023")
    assert (api.get("sinks/dead")["dead_letters"], replay(), replay()) == (4, 2, 0)
    node.terminate()
    node.start()
    assert api.get("sinks/dead")["dead_letters"] == 2
    api.post("dead_letters/purge", {"exact_cause": "HTTP 400"})
    assert api.get("sinks/dead")["dead_letters"] == 0


def test_the_nodes_of_a_cluster_are_summed(cluster, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 410 if request.json["payload"] == "bad" else None)
    nodes = serve_cluster(cluster)
    api = nodes[0].api
    add_webhook(api, "sum", receiver)
    for node in nodes:
        wait_for(lambda node=node: api.request("GET", "actions/sum/metrics", node=name(node)).status == 200)
        for payload in ("good", "good", "bad"):
            node.api.publish("sum/a", payload, qos=1)
    keys = ("success", "failed", "dead_letters", "queued")
    wait_for(lambda: [api.get("sinks/sum")[key] for key in keys] == [6, 3, 3, 0])
    api.expect(204, "POST", "actions/sum/pause", node=name(nodes[1]))
    (sink,) = api.get("sinks")["data"]
    assert sink["paused"] and 0 < sink["p50_ms"] <= sink["p99_ms"]
    left = 6 - nodes[2].sink("http:sum")["success"]
    nodes[2].kill()
    page = api.get("sinks")
    assert (page["data"][0]["success"], page["meta"]["missing_nodes"]) == (left, [name(nodes[2])])
