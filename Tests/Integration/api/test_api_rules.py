"""Rules, connectors, actions and webhooks that are made through the API; dead letters; the live tail."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.api import MASK, Tail, brokers, serve, serve_cluster, shared_cluster
from support.barrier import wait_until_settled
from support.cluster import name, rule_ids
from support.rule_texts import webhook_rule
from support.waiting import wait_for

SQL = 'SELECT payload.n AS n FROM "in/#"'
TOKEN = "Bearer t0p-secret"


@pytest.fixture(scope="module")
def nodes():
    with shared_cluster() as nodes:
        yield nodes


@pytest.fixture(scope="module")
def api():
    """Of a lone node, for tests that leave nothing stored."""
    with brokers() as start:
        yield serve(start).api


def create_pipeline(api, url):
    """A connector, an action and a rule, as EMQX's set-up scripts send them. Returns the bodies by collection."""
    parameters = {"method": "post", "path": "/hook", "body": "${.}"}
    bodies = {
        "connectors": {"type": "http", "name": "backend", "url": url, "headers": {"Authorization": TOKEN}},
        "actions": {"type": "http", "name": "notify", "connector": "backend", "parameters": parameters},
        "rules": {"id": "forward", "sql": SQL, "actions": ["http:notify"]},
    }
    for collection, body in bodies.items():
        api.post(collection, body, 201)
    return bodies


def deliver(api, receiver, topic="in/a"):
    """Publishes a message, and returns the receiver's next request."""
    count = len(receiver.seen)
    api.publish(topic, json.dumps({"n": count}), qos=1)
    wait_for(lambda: len(receiver.seen) > count, what="a request")
    return receiver.seen[count]


def test_objects_on_a_lone_node_deliver_survive_a_kill_and_are_deleted_in_order(sluice, faulty_receiver):
    node, receiver = serve(sluice), faulty_receiver()
    api = node.api
    for collection, body in create_pipeline(api, receiver.url).items():
        assert api.error("POST", collection, body) == (400, "ALREADY_EXISTS")
    request = deliver(api, receiver)
    assert (request.path, request.json["n"]) == ("/hook", 0)
    wait_for(lambda: api.get("actions/http:notify/metrics")["metrics"]["success"] == 1)

    rule = api.get("rules/forward")
    node.terminate()
    node.start()
    assert api.get("rules/forward") | {"health": None} == rule | {"health": None}
    api.put("rules/forward", {"sql": SQL.replace(" n FROM", " number FROM")})
    node.kill()
    node.start()
    request = deliver(api, receiver)
    assert (request.json["number"], request.headers["Authorization"]) == (1, TOKEN)
    assert [rule["id"] for rule in api.get("rules", match_from="in/a")["data"]] == ["forward"]

    api.expect(400, "DELETE", "connectors/http:backend")
    assert api.expect(400, "DELETE", "actions/http:notify")["rules"] == ["forward"]
    api.delete("actions/http:notify", also_delete_dep_actions="true")
    assert api.get("rules/forward")["actions"] == []
    for path in ("connectors/http:backend", "rules/forward"):
        api.delete(path)
        assert api.error("GET", path) == (404, "NOT_FOUND")


def test_objects_run_on_every_node_of_a_cluster(cluster, faulty_receiver):
    nodes, receiver = serve_cluster(cluster), faulty_receiver()
    create_pipeline(nodes[1].api, receiver.url)
    wait_until_settled(nodes)
    assert all(rule_ids(node) == ["forward"] for node in nodes)
    assert [deliver(node.api, receiver).headers["Authorization"] for node in nodes] == [TOKEN] * 3
    metrics = nodes[0].api.get("rules/forward/metrics")
    assert (metrics["metrics"]["matched"], [n["metrics"]["matched"] for n in metrics["node_metrics"]]) == (3, [1] * 3)

    # Concurrent changes on different nodes do not overwrite each other, and reach a node that was down.
    nodes[2].kill()
    wait_for(lambda: nodes[0].api.request("PUT", "rules/forward", {"description": "changed"}).status == 200)
    added = [f"r{number}" for number in range(6)]
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda n: nodes[n % 2].api.post("rules", {"id": added[n], "sql": SQL}, 201), range(6)))
    nodes[2].start()
    wait_until_settled(nodes)
    assert all(rule_ids(node) == ["forward", *added] for node in nodes)
    assert deliver(nodes[2].api, receiver).headers["Authorization"] == TOKEN


def test_objects_of_files_are_read_only(sluice, faulty_receiver):
    text = webhook_rule("hook", "in/#", faulty_receiver().url)
    api = serve(sluice, rules={"hook.yaml": text}).api
    lines = [number for number, line in enumerate(text.split("\n"), 1) if line.strip() == "hook:"]
    for path, line in zip(("connectors/http:hook", "actions/http:hook", "rules/hook"), lines, strict=True):
        for method, body in [("PUT", api.get(path)), ("DELETE", None)]:
            error = api.expect(409, method, path, body)
            assert (error["code"], error["line"]) == ("MANAGED_BY_FILE", line)
            assert error["file"].endswith("hook.yaml") and f"hook.yaml:{line}" in error["message"]
    connector = {"type": "http", "name": "hook", "url": "http://127.0.0.1:1"}
    assert api.error("POST", "connectors", connector) == (400, "ALREADY_EXISTS")
    api.post("rules", {"id": "mine", "sql": SQL, "actions": ["http:hook"]}, 201)


@pytest.mark.parametrize("source", ["file", "env"])
def test_objects_cannot_read_files_or_the_environment(sluice, faulty_receiver, tmp_path, source):
    (tmp_path / "private").write_text("of-the-host")
    reference = f"${{file:{tmp_path}/private}}" if source == "file" else "${env:PRIVATE}"
    api, receiver = serve(sluice, env={"PRIVATE": "of-the-host"}).api, faulty_receiver()
    target = {"url": receiver.url, "headers": {"X-Value": reference}}
    republish = {"function": "republish", "args": {"topic": "out", "payload": reference}}
    file = {"path": "a.yaml", "text": webhook_rule("hook", "in/#", f"{receiver.url}/{reference}")}
    for path, body in [
        ("connectors", {"type": "http", "name": "a", **target}),
        ("webhooks", {"name": "a", "trigger": "in/#", **target}),
        ("webhooks_test", {"definition": {"trigger": "in/#", **target}}),
        ("rules", {"sql": SQL, "actions": [republish]}),
        ("operations/rules.apply", {"files": [file]}),
    ]:
        message = api.post(path, body, 400)["message"]
        assert source in message and "of-the-host" not in message, path
    assert (receiver.seen, api.get("rules")["data"]) == ([], [])


def test_a_file_action_writes_only_below_files(api, tmp_path):
    for path in (str(tmp_path / "out.jsonl"), "out.jsonl", "files/../../out.jsonl"):
        api.post("actions", {"type": "file", "name": "out", "path": path}, 400)
    api.post("actions", {"type": "file", "name": "out", "path": "files/out.jsonl"}, 201)
    api.delete("actions/file:out")


def test_literal_secrets_are_sent_and_never_shown(sluice, faulty_receiver):
    node, receiver = serve(sluice), faulty_receiver(lambda request, _: 410 if "/gone" in request.path else None)
    api = node.api
    create_pipeline(api, receiver.url)
    url = receiver.url + "/gone?token=t0p-secret"
    webhook = {"name": "hook", "trigger": "w", "url": url, "headers": {"X-Api-Key": "t0p-secret"}}
    shown = [api.post("webhooks", webhook, 201)]
    first = deliver(api, receiver, "w")
    assert (first.headers["X-Api-Key"], first.path) == ("t0p-secret", "/gone?token=t0p-secret")

    connector = api.get("connectors/http:backend")
    assert connector["headers"]["Authorization"] == MASK
    shown.append(api.put("connectors/http:backend", {**connector, "headers": {**connector["headers"], "X-New": "1"}}))
    request = deliver(api, receiver)
    assert (request.headers["Authorization"], request.headers["X-New"]) == (TOKEN, "1")
    shown.append(api.put("webhooks/hook", {**api.get("webhooks/hook"), "trigger": "w2"}))
    second = deliver(api, receiver, "w2")
    assert (second.headers["X-Api-Key"], second.path) == ("t0p-secret", first.path)
    shown.append(api.post("webhooks_test", {"name": "hook", "definition": api.get("webhooks/hook")}))
    assert receiver.seen[-1].headers["X-Api-Key"] == "t0p-secret"

    # A mask stands for nothing in a new object.
    api.post("connectors", {**connector, "name": "copy"}, 400)
    with_password = receiver.url.replace("//", "//ann:t0p-secret@")
    for mistake in ({"headers": {"Authorization": TOKEN + "\nB: c"}}, {"url": "x" + url}, {"url": with_password}):
        shown.append(api.post("webhooks", {**webhook, "name": "bad", **mistake}, 400))
    wait_for(lambda: len(api.get("dead_letters")["data"]) == 2)
    paths = "connectors actions webhooks rules bridges audit alarms dead_letters actions/hook/deliveries"
    shown += [api.get(path) for path in [*paths.split(), "prometheus/data_integration"]]
    shown += [api.post(f"operations/{operation}") for operation in ("sinks.list", "rules.history", "rules.export")]
    assert "backend:" in shown[-1][0]["text"]
    assert [value for value in [*shown, node.output] if "t0p-secret" in json.dumps(value)] == []


def test_rule_test_and_rules_check(api):
    def trial(sql, payload='{"n": 2, "list": [1, 2]}', topic="in/a"):
        return {"sql": sql, "context": {"event_type": "message_publish", "topic": topic, "payload": payload}}

    assert api.post("rule_test", trial(SQL.replace("SELECT", "SELECT clientid,"))) == {"clientid": "c_emqx", "n": 2}
    assert api.post("rule_test", trial('FOREACH payload.list DO item FROM "in/#"')) == [{"item": 1}, {"item": 2}]
    for unmatched in (trial(SQL + " WHERE n > 2"), trial(SQL, topic="elsewhere")):
        assert api.error("POST", "rule_test", unmatched) == (412, "NOT_MATCH")
    api.post("rule_test", trial("SELCT 1"), 400)
    api.post("rules", {"sql": "SELCT 1", "actions": []}, 400)
    api.post("rules", {"sql": SQL, "actions": ["http:missing"]}, 400)

    assert api.post("rules_check", {"sql": SQL})["valid"]
    result = api.role("viewer").post("rules_check", {"sql": 'SELECT\n  uper(topic) AS t FROM "a"'})
    (problem,) = result["diagnostics"]
    assert (result["valid"], problem["line"], problem["column"]) == (False, 2, 3)
    assert problem["code"] and "upper" in problem["hint"]


def test_webhooks_test_sends_one_request_and_stores_nothing(api, faulty_receiver):
    receiver = faulty_receiver(lambda *_: (503, {}, b"later"))
    result = api.post("webhooks_test", {"definition": {"trigger": "t", "url": receiver.url + "/x"}, "row": {"n": 7}})
    assert [request.json for request in receiver.seen] == [{"n": 7}]
    response = result["response"]
    assert (result["request"]["url"], response["status"], response["response"]) == (receiver.url + "/x", 503, "later")
    assert response["timings_ms"]
    assert (api.get("webhooks"), api.get("dead_letters")["data"]) == ([], [])


def create_webhook(nodes, webhook, url, **options):
    """Its trigger is its name."""
    nodes[0].api.post("webhooks", {"name": webhook, "trigger": webhook, "url": url, **options}, 201)
    wait_until_settled(nodes)


def test_a_webhook_is_paused_resumed_and_deleted_on_all_nodes(nodes, faulty_receiver):
    api, receiver = nodes[0].api, faulty_receiver()
    create_webhook(nodes, "held", receiver.url)
    assert api.error("POST", "webhooks", {"name": "held", "trigger": "t", "url": receiver.url})[0] == 409
    api.post("actions/held/pause", status=204)
    for node in nodes:
        node.api.publish("held", name(node), qos=1)
    wait_for(lambda: api.get("actions/held/metrics")["metrics"]["queuing"] == 3)
    assert receiver.seen == []
    api.post("actions/held/resume", status=204)
    wait_for(lambda: len(api.get("actions/held/deliveries")["data"]) == 3)
    attempts = {(attempt["node"], attempt["status"]) for attempt in api.get("actions/held/deliveries")["data"]}
    wait_for(lambda: attempts == {(nodes[0].ask("sinks show", "held").get("sender"), 200)}, what=f"only {attempts}")
    assert sorted(request.json["payload"] for request in receiver.accepted) == [name(node) for node in nodes]
    api.delete("webhooks/held")
    wait_until_settled(nodes)
    assert not any("held" in rule for node in nodes for rule in rule_ids(node))


def test_dead_letters_of_all_nodes_are_paged_replayed_and_purged(nodes, faulty_receiver):
    api, receiver = nodes[0].api, faulty_receiver(lambda _, number: 410 if number < 9 else None)
    create_webhook(nodes, "refused", receiver.url, buffer={"replicate": "never"})
    for number in range(9):
        nodes[number % 3].api.publish("refused", str(number), qos=1)
    wait_for(lambda: [group["count"] for group in api.get("dead_letters", group="cause")["data"]] == [3, 3, 3])
    pages = api.pages("dead_letters", limit=4)
    letters = [letter for page in pages for letter in page]
    assert [len(page) for page in pages] == [4, 4, 1]
    assert sorted(json.loads(letter["request"]["body"])["payload"] for letter in letters) == list("012345678")
    assert [letter["at"] for letter in letters] == sorted((letter["at"] for letter in letters), reverse=True)

    def change(action, **filters):
        results = api.post(f"dead_letters/{action}", filters)["data"]
        return sum(result[{"purge": "purged", "replay": "replayed"}[action]] for result in results)

    api.post("dead_letters/purge", {"snik": "misspelt"}, 400)
    assert (change("purge", dry_run=True), change("replay", dry_run=True), change("purge", cause="500")) == (9, 9, 0)
    assert change("purge", node=name(nodes[1])) == 3
    assert change("replay", sink="refused") == 6
    wait_for(lambda: len(receiver.accepted) == 6)
    assert sorted(request.json["payload"] for request in receiver.accepted) == list("023568")
    assert api.get("dead_letters")["data"] == []


def test_the_live_tail_shows_the_messages_of_all_nodes(nodes, client):
    with Tail(nodes[0].api, "live/+") as tail:
        wait_for(lambda: nodes[2].api.get("topics", topic="live/+")["data"])
        events, publisher = tail.events(), client(nodes[2])
        publisher.publish("elsewhere", "no")
        publisher.publish("live/a", "two\nlines", qos=1)
        assert next(events).items() >= {"topic": "live/a", "payload": "two\nlines", "qos": 1}.items()
        client(nodes[0]).publish("live/b", b"\xff")
        assert next(events).items() >= {"topic": "live/b", "payload": "/w==", "payload_encoding": "base64"}.items()
    wait_for(lambda: not nodes[2].api.get("topics", topic="live/+")["data"], what="the end of the subscription")
    for query in ({}, {"topic": "a/#/b"}):
        nodes[0].api.expect(400, "GET", "sse/subscribe", **query)


def test_live_tails_are_limited_and_do_not_keep_a_node_from_stopping(sluice):
    node = serve(sluice)

    def reopened():
        with contextlib.suppress(AssertionError):
            return Tail(node.api, "t")

    with contextlib.ExitStack() as stack:
        tails = [stack.enter_context(Tail(node.api, "t")) for _ in range(16)]
        assert node.api.error("GET", "sse/subscribe", topic="t") == (429, "TOO_MANY_REQUESTS")
        node.api.get("stats")
        tails[0].close()
        stack.enter_context(wait_for(reopened, what="a free slot"))
        # A stream that held the node up would do so for ever: its client keeps it open.
        node.terminate()


@pytest.mark.parametrize(
    ("collection", "body", "refusal"),
    [
        ("webhooks", {"name": "w", "url": "https://127.0.0.1:9", "ssl": {"cacertfile": "/etc/ca.pem"}}, "certs/"),
        ("webhooks", {"name": "w", "url": "https://127.0.0.1:9", "ssl": {"cacertfile": "certs/../ca.pem"}}, "certs/"),
        ("rules", {"sql": "SELECT getenv('T') AS t FROM \"in\""}, "getenv"),
        ("rules", {"sql": SQL, "actions": [{"console": {}, "when": "getenv('T') = 'a'"}]}, "getenv"),
        ("rules", {"sql": SQL, "actions": [{"file": {"path": "files/../\u0301d/x.log"}}]}, ".."),
        ("connectors", {"type": "", "name": "http", "a": {"url": "http://127.0.0.1:9"}}, "type"),
    ],
)
def test_other_ways_to_the_host_are_refused(api, collection, body, refusal):
    assert refusal in api.post(collection, body, 400)["message"]


@pytest.mark.parametrize(
    "members",
    [
        {"proxy": "ann:canary@127.0.0.1:9"},
        {"body": '{"api_key": "canary", "n": ${payload}}'},
        {"body": {"token": {"value": "canary"}}},
        {"headers": {"x-callback": "http://ann:canary@127.0.0.1/"}},
    ],
)
def test_secrets_inside_other_values_are_masked(api, members):
    created = api.post("webhooks", {"name": "hidden", "trigger": "t", "url": "http://127.0.0.1:9", **members}, 201)
    assert "canary" not in json.dumps([created, api.put("webhooks/hidden", created)])
    api.delete("webhooks/hidden")


def test_rules_of_a_lone_node_run_as_soon_as_it_founds_a_cluster_and_guard_a_join(sluice, cluster):
    lone = serve(sluice)
    lone.api.post("rules", {"id": "mine", "sql": SQL}, 201)
    lone.terminate()
    founder = cluster("n2", config={"node": {"data_dir": str(lone.data)}})
    founder.data = lone.data
    assert rule_ids(founder) == ["mine"]
    refused = founder.ctl("cluster", "join", cluster("n1").mesh, check=False)
    assert refused.returncode == 5 and "--discard" in refused.stderr
    founder.terminate()


def test_an_invalid_filter_matches_nothing(sluice, client):
    node = serve(sluice)
    filters = {"inner": "s/#/temp", "suffix": "s/a#", "plus": "s/a+/x", "list": "s/#, t/#", "valid": "s/+/x"}
    for rule, text in filters.items():
        node.api.post("rules", {"id": rule, "sql": f'SELECT topic FROM "{text}"', "actions": []}, 201)
    client(node, "c").publish("s/a/x", "1", qos=1)
    wait_for(lambda: node.api.get("rules/valid/metrics")["metrics"]["matched"])
    assert [rule for rule in filters if node.api.get(f"rules/{rule}/metrics")["metrics"]["matched"]] == ["valid"]
    for text in ("s/#/temp", "$share/+/s", "$share//s"):
        node.api.post("clients/c/subscribe", {"topic": text}, 400)
