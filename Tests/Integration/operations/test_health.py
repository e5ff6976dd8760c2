"""Health verdicts follow the facts of all nodes. Tests/Browser/test_health.py compares the surfaces."""

import datetime
import socket

from support.api import serve, serve_cluster
from support.broker import free_port
from support.certificates import Authority
from support.waiting import wait_for

RULES = """version: 1
rules:
  body: {sql: SELECT payload.n + 1 AS n FROM "body", actions: [{webhook: "URL/s3cret-path"}]}
  guarded:
    sql: SELECT payload FROM "guarded"
    actions: [{function: republish, args: {topic: out}, when: "payload.n > 1"}]
  "off": {sql: SELECT * FROM "off", enable: false, actions: [{webhook: "URL"}]}
  wildcard:
    sql: SELECT payload AS target FROM "wildcard"
    actions: [{function: republish, args: {topic: "${target}"}}]
"""


def becomes(api, path: str, state: str, reason: str) -> dict:
    seen = []

    def check():
        seen[:] = [api.get(path)["health"]]
        return (seen[0]["state"], seen[0]["reason"]) == (state, reason) and seen[0]

    return wait_for(check, what=lambda: f"{path} to be {state} ({reason}), not {seen}")


def test_rules_and_actions_fail_and_recover(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda *_: 400)
    node = serve(sluice, rules={"r.yaml": RULES.replace("URL", receiver.url)})
    api, device = node.api, client(node)
    for path in ("rules/off", "sinks/off"):
        becomes(api, path, "disabled", "disabled")
    becomes(api, "rules/body", "idle", "no_traffic")
    assert "Health" not in node.ctl("status").stdout

    device.publish_all("guarded", [b"not JSON"] * 10, 1)
    device.publish_all("wildcard", [b"a/#"] * 10, 1)
    becomes(api, "rules/guarded", "failing", "condition_failing")
    becomes(api, "rules/wildcard", "failing", "republish_failing")
    wait_for(lambda: {"rule_failing/guarded", "rule_failing/wildcard"} <= set(node.ask("status")["alarms"]))
    assert node.rule("wildcard")["errors"] == 10
    assert "Health of rules: 2 failing\n  rule guarded is failing (condition_failing)" in node.ctl("status").stdout
    device.publish("wildcard", b"a/b", 1)
    becomes(api, "rules/wildcard", "degraded", "republish_errors")

    device.publish_all("body", [b'{"n": 1}'] * 3, 1)
    wait_for(lambda: api.get("sinks/body")["dead_letters"] == 3)
    health = becomes(api, "sinks/body", "failing", "deliveries_failing")
    assert "400" in health["message"] and health["dead_letters"] == 3
    assert (
        f"Health:\n  failing (deliveries_failing): {health['message']}\n  Next: "
        in node.ctl("actions", "show", "body").stdout
    )
    assert "s3cret" not in str(becomes(api.role("viewer"), "rules/body", "failing", "action_failing"))
    assert "400" in becomes(api.role("viewer"), "sinks/body", "failing", "deliveries_failing")["message"]
    assert [rule["id"] for rule in api.get("rules", health="failing")["data"]] == ["body", "guarded"]
    assert api.error("GET", "sinks", health="red") == (400, "INVALID_PARAMETER")

    receiver.fault = lambda *_: None
    device.publish("body", b'{"n": 1}', 1)
    assert "3 dead letters are waiting" in becomes(api, "sinks/body", "degraded", "rows_lost")["message"]
    answers = [503]
    receiver.fault = lambda *_: answers.pop() if answers else None
    device.publish("body", b'{"n": 1}', 1)
    wait_for(lambda: node.sink("http:body~1")["success"] == 2)
    assert "not delivered: HTTP status 400" in becomes(api, "sinks/body", "degraded", "rows_lost")["message"]
    node.ctl("actions", "pause", "body")
    becomes(api, "rules/body", "paused", "action_paused")


def test_listeners_and_subscribers(sluice, client, tmp_path):
    authority = Authority(tmp_path)
    authority.issue_expired("old")
    authority.issue_until("due", datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1))
    secure = {
        name: {
            "bind": f"127.0.0.1:{free_port()}",
            "ssl_options": {"certfile": f"{tmp_path}/{name}.pem", "keyfile": f"{tmp_path}/{name}.key"},
        }
        for name in ("old", "due")
    }
    port = free_port()
    listeners = {"ssl": secure, "tcp": {"small": {"bind": f"127.0.0.1:{port}", "max_connections": 1}}}
    node = serve(sluice, config={"listeners": listeners, "mqtt": {"max_inflight": 1, "max_mqueue_len": 10}})
    api = node.api
    assert "old.pem" in becomes(api, "listeners/ssl:old", "failing", "certificate_invalid")["message"]
    becomes(api, "listeners/ssl:due", "degraded", "certificate_expiring")
    with socket.create_connection(("127.0.0.1", port)):
        becomes(api, "listeners/tcp:small", "failing", "connection_limit")
    becomes(api, "listeners/tcp:small", "healthy", "working")

    node.ctl("listeners", "stop", "tcp:small")
    becomes(api, "listeners/tcp:small", "paused", "stopped")

    def occupy():
        try:
            return socket.create_server(("127.0.0.1", port))
        except OSError:
            return None

    with wait_for(occupy):
        node.ctl("listeners", "start", "tcp:small")
        becomes(api, "listeners/tcp:small", "failing", "cannot_listen")
    becomes(api, "listeners/tcp:small", "healthy", "working")

    device = client(node)
    for name, clean in (("clean", True), ("persistent", False)):
        client(node, name, clean=clean, acknowledge=False).subscribe(name, qos=1)
        becomes(api, f"clients/{name}", "idle", "no_traffic")
        for count, state, reason in (
            (2, "degraded", "inflight_full"),
            (7, "degraded", "queue_nearly_full"),
            (20, "failing", "dropping_messages"),
        ):
            device.publish_all(name, [b"x"] * count, 1)
            becomes(api, f"clients/{name}", state, reason)
    assert [found["clientid"] for found in api.get("clients", health="failing")["data"]] == ["clean", "persistent"]
    assert "mqtt.max_inflight" in node.ctl("clients", "show", "clean").stdout
    wait_for(lambda: api.get("health_summary")["subscribers"]["failing"] == 2)


def test_every_node_gives_the_verdict_of_the_cluster(cluster, client, faulty_receiver):
    nodes = serve_cluster(cluster, rules={"r.yaml": RULES.replace("URL", faulty_receiver().url)})
    for node in nodes:
        wait_for(lambda node=node: node.api.request("GET", "rules/wildcard").status == 200)
    device = client(nodes[1])
    device.publish("body", b'{"n": 1}', 1)
    device.publish_all("wildcard", [b"a/#"] * 3, 1)
    wait_for(lambda: nodes[0].api.get("rules/wildcard")["health"].get("dead_letters") == 3)
    for path, state, reason in (
        ("rules/body", "healthy", "working"),
        ("rules/wildcard", "failing", "republish_failing"),
    ):
        first, *others = [becomes(node.api, path, state, reason) for node in nodes]
        assert others == [first, first]

    missing = nodes[2].ask("status")["node"]
    nodes[2].kill()
    for path in ("rules/body", "sinks/body", "listeners/tcp:default"):
        assert becomes(nodes[0].api, path, "unknown", "node_missing")["missing_nodes"] == [missing]
    assert becomes(nodes[0].api, "rules/wildcard", "failing", "republish_failing")["missing_nodes"] == [missing]
    assert " unknown " in nodes[0].ctl("actions", "list").stdout
