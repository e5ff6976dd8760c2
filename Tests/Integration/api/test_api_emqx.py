"""EMQX's routes, with the shapes and status codes that its callers compare, on three nodes."""

import base64
import json
import subprocess
import sys
import time
from datetime import datetime
from pathlib import Path
from urllib.parse import quote

import pytest

from support.access import BUILT_IN, connack
from support.api import secret, serve, serve_cluster, shared_cluster
from support.broker import clean_environment
from support.cluster import name
from support.mqtt import KEEP_ALIVE, Client
from support.rule_texts import webhook_rule
from support.waiting import wait_for

USERS = "authentication/password_based:built_in_database/users"
ACL = "authorization/sources/built_in_database/rules"
ACCESS = {"authentication": [BUILT_IN], "authorization": {"sources": [{"type": "built_in_database"}]}}
FLEET = [f"fleet-{number:02}" for number in range(12)]


@pytest.fixture(scope="module")
def nodes():
    with shared_cluster() as nodes:
        yield nodes


@pytest.fixture
def api(nodes):
    """Of the first node, once the clients of earlier tests are gone."""
    api = nodes[0].api
    api.post("clients/kickout/bulk", ids(api.get("clients")), 204)
    wait_for(lambda: api.get("clients")["meta"]["count"] == 0 and api.get("topics")["meta"]["count"] == 0)
    return api


@pytest.fixture
def fleet(nodes, api, client):
    """Four clients per node, each with one subscription."""
    for number, client_id in enumerate(FLEET):
        made = client(nodes[number // 4], client_id, version=4 + number % 2, username=f"user-{number % 3}")
        made.subscribe(f"fleet/{number}/+", qos=number % 2)


def ids(listing):
    return [item["clientid"] for item in listing["data"]]


def wait_for_route(api, topic):
    wait_for(lambda: api.request("GET", f"topics/{quote(topic)}").status == 200, what=f"a route for {topic}")


def test_status_nodes_and_cluster(nodes, api):
    names = [name(node) for node in nodes]
    for path in ("/status", "status"):
        assert api.using(None).get(path).startswith(f"Node {names[0]} is started\n")
        status = api.using(None).get(path, format="json")
        assert (status["node_name"], status["broker_status"], status["app_status"]) == (names[0], "started", "running")
    assert [(node["node"], node["role"]) for node in api.get("nodes")] == [(each, "core") for each in names]
    assert api.get(f"nodes/{quote(names[2])}")["node"] == names[2]
    assert api.error("GET", "nodes/n9@127.0.0.1") == (404, "NOT_FOUND")
    assert api.get("cluster") == {"name": "test", "nodes": names, "self": names[0]}
    assert [core["core_node"] for core in api.get("cluster/topology")] == names
    assert [len(listener["node_status"]) for listener in api.get("listeners")] == [3]
    assert api.get("alarms", activated="false")["meta"]["page"] == 1
    assert api.using(None).error("GET", "/api/v4/nodes") == (404, "NOT_FOUND")
    assert api.error("DELETE", "nodes") == (405, "METHOD_NOT_ALLOWED")


def test_clients_are_paged_across_nodes(nodes, fleet):
    for node in nodes:
        pages = [node.api.get("clients", page=page, limit=5) for page in (1, 2, 3, 4)]
        assert [ids(page) for page in pages] == [FLEET[:5], FLEET[5:10], FLEET[10:], []]
        assert [page["meta"] for page in pages] == [
            {"page": page, "limit": 5, "count": 12, "hasnext": page < 3} for page in (1, 2, 3, 4)
        ]
        for limit in (4, 5):
            pages = [[item["clientid"] for item in page] for page in node.api.pages("clients_v2", limit=limit)]
            assert pages == [FLEET[first : first + limit] for first in range(0, 12, limit)]
        assert ids(node.api.get("subscriptions", page=2, limit=5)) == FLEET[5:10]


def test_filters(nodes, api, fleet):
    for path, query, expected in [
        ("clients", {"node": name(nodes[1])}, FLEET[4:8]),
        ("clients", {"clientid": [FLEET[1], FLEET[9], "nobody"]}, [FLEET[1], FLEET[9]]),
        ("clients", {"username": "user-1"}, FLEET[1::3]),
        ("clients", {"like_username": "r-2", "proto_ver": 5}, FLEET[5::6]),
        ("clients", {"like_clientid": "t-1"}, FLEET[10:]),
        ("clients", {"ip_address": "127.0.0.1", "conn_state": "connected", "clean_start": "true"}, FLEET),
        ("clients", {"conn_state": "disconnected"}, []),
        ("clients", {"lte_connected_at": "2020-01-01T00:00:00Z"}, []),
        ("clients", {"like_ip_address": "unknown to EMQX", "fields": "all", "limit": 10000}, FLEET),
        ("subscriptions", {"topic": "fleet/7/+"}, [FLEET[7]]),
        ("subscriptions", {"match_topic": "fleet/9/a"}, [FLEET[9]]),
        ("subscriptions", {"qos": 1}, FLEET[1::2]),
    ]:
        assert ids(api.get(path, **query)) == expected, (path, query)
    assert "count" not in api.get("clients", like_clientid="fleet")["meta"]
    listing = api.get("clients", fields="clientid,keepalive", limit=1)
    assert listing["data"] == [{"clientid": FLEET[0], "keepalive": KEEP_ALIVE}]
    for query in ({"limit": 0}, {"page": "x"}, {"cursor": "x"}, {"conn_state": "idle?"}):
        assert api.error("GET", "clients_v2", **query) == (400, "INVALID_PARAMETER"), query
    assert api.error("GET", "audit", unknown=1) == (400, "INVALID_PARAMETER")


def test_stats_and_metrics_are_per_node_or_summed(nodes, api, fleet):
    wait_for(lambda: [entry["connections.count"] for entry in api.get("stats")] == [4, 4, 4])
    assert api.get("stats", aggregate="true")["subscriptions.count"] == 12
    assert api.get(f"nodes/{name(nodes[2])}/stats")["connections.count"] == 4
    assert api.get("monitor_current")["connections"] == 12
    metrics, key = api.get("metrics"), "packets.connect.received"
    assert [entry["node"] for entry in metrics] == [name(node) for node in nodes]
    assert api.get("metrics", aggregate="true")[key] == sum(entry[key] for entry in metrics) >= 12


def test_a_client_of_another_node_is_shown_subscribed_and_kicked(nodes, api, client):
    client_id = "site/7:pump@é"
    device, path = client(nodes[2], client_id, version=5), "clients/" + quote(client_id, safe="")
    shown = api.get(path)
    assert (shown["clientid"], shown["node"], shown["connected"]) == (client_id, name(nodes[2]), True)
    assert datetime.fromisoformat(shown["connected_at"]).tzinfo

    assert api.post(f"{path}/subscribe", {"topic": "a/b", "qos": 1})["qos"] == 1
    assert len(api.post(f"{path}/subscribe/bulk", [{"topic": "c"}, {"topic": "d"}])) == 2
    api.post(f"{path}/unsubscribe", {"topic": "c"}, 204)
    api.post(f"{path}/unsubscribe/bulk", [{"topic": "d"}], 204)
    assert [entry["topic"] for entry in api.get(f"{path}/subscriptions")] == ["a/b"]
    wait_for_route(api, "a/b")
    assert api.get("topics/a%2Fb") == api.get("topics/a/b") == [{"topic": "a/b", "node": name(nodes[2])}]
    api.post("publish", {"topic": "a/b", "payload": "hello"})
    assert device.message().payload == b"hello"

    api.delete(path)
    assert device.wait_closed()[0] == 0x98  # Administrative action
    for request in [("GET", path), ("DELETE", path), ("POST", f"{path}/subscribe", {"topic": "a"})]:
        assert api.error(*request) == (404, "CLIENTID_NOT_FOUND")


def test_publish(nodes, api, client):
    subscriber, publisher = client(nodes[1], version=5), api.role("publisher")
    subscriber.subscribe("out", qos=2)
    wait_for_route(api, "out")
    properties = {"content_type": "image/png", "user_properties": {"a": "b"}}
    message = {"topic": "out", "payload": "AP8=", "payload_encoding": "base64", "qos": 2, "properties": properties}
    assert publisher.post("publish", message)["id"]
    got = subscriber.message()
    assert (got.payload, got.qos, got.properties) == (b"\0\xff", 2, {0x03: "image/png", 0x26: [("a", "b")]})

    unheard = {"topic": "nobody", "payload": ""}
    result = publisher.post("publish", unheard, 202)
    assert (result["reason_code"], result["message"]) == (16, "no_matching_subscribers")
    for mistake in ({"topic": "out/#"}, {"qos": 3}, {"payload": "!"}, {"payload": None}):
        publisher.post("publish", {**message, **mistake}, 400)
        publisher.post("publish/bulk", [message, {**message, **mistake}], 400)

    bulk = [{"topic": "out", "payload": str(number), "qos": 1} for number in range(200)]
    assert len({result["id"] for result in publisher.post("publish/bulk", bulk)}) == 200
    assert [got.payload.decode() for got in subscriber.receive(200)] == [item["payload"] for item in bulk]
    results = publisher.post("publish/bulk", [message, unheard], 202)
    assert [result.get("reason_code") for result in results] == [None, 16]


def test_retained_messages(nodes, api):
    for topic in ("r/a", "r/b"):
        api.publish(topic, "value", retain=True)
    other = nodes[1].api
    wait_for(lambda: [entry["topic"] for entry in other.get("mqtt/retainer/messages")["data"]] == ["r/a", "r/b"])
    assert base64.b64decode(other.get("mqtt/retainer/message/r%2Fa")["payload"]) == b"value"
    other.delete("mqtt/retainer/message/r/a")
    wait_for(lambda: api.error("GET", "mqtt/retainer/message/r/a") == (404, "NOT_FOUND"))
    api.delete("mqtt/retainer/messages")
    wait_for(lambda: other.get("mqtt/retainer/messages")["data"] == [])


def test_bans(nodes, api, client):
    device, until = client(nodes[1], "rogue"), int(time.time()) + 3600
    ban = {"as": "clientid", "who": "rogue", "at": until - 3600, "until": until}
    assert datetime.fromisoformat(api.post("banned", ban)["until"]).timestamp() == until
    device.wait_closed()
    assert connack(nodes[1].port, "rogue") == 0x8A
    assert api.error("POST", "banned", ban) == (400, "ALREADY_EXISTS")
    api.post("banned", {"as": "clientid", "who": "late", "until": 1}, 400)
    assert api.post("banned", {"as": "peerhost_net", "who": "192.0.2.0/24"})["until"] == "infinity"
    api.delete("banned/peerhost_net/192.0.2.0/24")
    assert [entry["who"] for entry in api.get("banned")["data"]] == ["rogue"]
    api.delete("banned/clientid/rogue")
    assert api.error("DELETE", "banned/clientid/rogue") == (404, "NOT_FOUND")


def test_built_in_users_and_access_rules(sluice, client):
    node = serve(sluice, config=ACCESS)
    api, user = node.api, {"user_id": "dev@site", "password": "first"}
    assert api.post(USERS, user, 201) == {"user_id": "dev@site", "is_superuser": False}
    assert api.error("POST", USERS, user) == (409, "ALREADY_EXISTS")
    api.put(f"{USERS}/dev%40site", {"password": "second"})
    assert [connack(node.port, username="dev@site", password=text) for text in ("first", "second")] == [0x86, 0]
    assert api.get(USERS, like_user_id="dev")["meta"]["count"] == 1

    def rules(permission, topic):
        return [{"permission": permission, "action": "publish", "topic": topic}]

    entry = {"username": "dev@site", "rules": rules("allow", "a")}
    api.post(f"{ACL}/users", [entry], 204)
    assert api.error("POST", f"{ACL}/users", [entry]) == (409, "ALREADY_EXISTS")
    api.put(f"{ACL}/users/dev@site", {**entry, "rules": rules("allow", "b")}, 204)
    api.post(f"{ACL}/all", {"rules": rules("deny", "#")}, 204)
    assert api.get(f"{ACL}/users/dev@site")["rules"][0].items() >= rules("allow", "b")[0].items()
    device = client(node, version=5, username="dev@site", password="second")
    assert [device.publish(topic, qos=1) for topic in "ab"] == [0x87, 0x10]

    for path in (f"{ACL}/users/dev@site", f"{USERS}/dev@site"):
        api.delete(path)
        api.expect(404, "DELETE", path)
    device.wait_closed()


def test_lists_name_the_node_that_is_down(cluster, client):
    nodes = serve_cluster(cluster)
    for number, node in enumerate(nodes):
        client(node, f"c{number}").subscribe("t")
    nodes[1].kill()
    api, missing = nodes[0].api, [name(nodes[1])]
    for path in ("clients", "clients_v2", "subscriptions"):
        listing = api.get(path)
        assert (ids(listing), listing["meta"]["missing_nodes"]) == (["c0", "c2"], missing), path
    assert api.get("alarms")["meta"]["missing_nodes"] == missing
    assert api.get("stats", aggregate="true")["missing_nodes"] == missing
    assert api.request("GET", "metrics").headers["Sluice-Missing-Nodes"] == missing[0]
    assert [node["node_status"] for node in api.get("nodes")] == ["running", "stopped", "running"]


def test_what_emqx_exporter_reads(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    node = serve(sluice, config=ACCESS, rules={"hook.yaml": webhook_rule("hook", "t", receiver.url)})
    node.api.post(USERS, {"user_id": "dev", "password": "secret"}, 201)
    node.api.post(f"{ACL}/all", {"rules": [{"permission": "allow", "action": "all", "topic": "t"}]}, 204)
    client(node, username="dev", password="secret").publish("t", "{}", qos=1)
    wait_for(lambda: node.sink("http:hook")["success"] == 1)

    def get(path):
        value = node.api.role("viewer").get(path)
        assert "code" not in value
        return value

    def has(value, fields, kind=(int, float)):
        assert [field for field in fields.split() if not isinstance(value.get(field), kind)] == [], value

    def node_metrics(path, fields):
        (entry,) = get(path)["node_metrics"]
        assert entry["node"] == name(node)
        has(entry["metrics"], fields)
        return entry["metrics"]

    (info,) = get("nodes")
    assert (info["node_status"], info["edition"], info["connections"]) == ("running", "Opensource", 1)
    has(info, "node version", str)
    has(info, "uptime max_fds", int)
    has(info, "load1 load5 load15")
    has(get("monitor_current"), "received_msg_rate sent_msg_rate", int)

    (rule,) = get("rules")["data"]
    assert (rule["id"], rule["enable"], type(rule["name"])) == ("hook", True, str)
    fields = """matched matched.rate matched.rate.max matched.rate.last5m passed failed failed.exception
        failed.no_result actions.total actions.success actions.failed actions.failed.out_of_service
        actions.failed.unknown actions.discarded"""
    assert node_metrics("rules/hook/metrics", fields)["actions.success"] == 1
    assert [(b["type"], b["name"], b["status"]) for b in get("bridges")] == [("http", "hook", "connected")]
    has(get("bridges/http:hook/metrics")["metrics"], "queuing rate_last5m rate_max failed dropped")

    (authenticator,) = get("authentication")
    assert (authenticator["backend"], authenticator["enable"]) == ("built_in_database", True)
    source = {"type": "built_in_database", "enable": True, "origin": "configuration"}
    assert get("authorization/sources") == {"sources": [source]}
    for path, allowed, denied in [
        (f"authentication/{authenticator['id']}/status", "success", "failed"),
        ("authorization/sources/built_in_database/status", "allow", "deny"),
    ]:
        metrics = node_metrics(path, "rate rate_last5m rate_max")
        assert (get(path)["status"], metrics["total"], metrics[allowed], metrics[denied]) == ("connected", 1, 1, 0)


def test_emqx_client_monitor_shows_the_right_numbers(nodes, api, client, tmp_path):
    program = Path(sys.prefix) / "monitor/bin/emqx-client-monitor"
    assert program.exists(), "run `make .venv/ready`"
    reader = client(nodes[1], "reader")
    reader.subscribe("m", "other", qos=1)
    # It acknowledges nothing, and takes no packet of more than 100 bytes.
    with Client(nodes[2].port, "slow", version=5, acknowledge=False, properties={0x27: 100}) as slow:
        slow.subscribe("m", qos=1)
        wait_for(lambda: api.get("topics", topic="m")["meta"]["count"] == 2)
        client(nodes[0], "writer").publish_all("m", [b"x" * 200] * 2 + [b"x"] * 3, qos=1)
        reader.receive(5)
        reader.ping()
        slow.receive(3)

        access = {"api_key": "viewer", "api_secret": secret("viewer"), "api_url": f"{api.url}/api", "alias": "test"}
        monitored = [{"alias": "alias", "client_id": "slow"}]
        (tmp_path / "monitor.yaml").write_text(json.dumps({"emqx": access, "monitored_clients": monitored}))

        def table(*options):
            """By client: subscriptions, in flight, received, dropped on receipt, sent, dropped instead of sent."""
            command = [program, "--cfg", tmp_path / "monitor.yaml", "check", *options]
            environment = clean_environment(COLUMNS="200", NO_PROXY="127.0.0.1", PYTHONUTF8="1")
            output = subprocess.run(command, capture_output=True, check=True, env=environment, timeout=60).stdout
            rows = [line.split("│")[1:-1] for line in output.decode().splitlines() if "│" in line]
            assert b"never" not in output
            return {row[0].strip(): [int(cell) for cell in row[4:]] for row in rows}

        expected = {"reader": [2, 0, 0, 0, 5, 0], "slow": [1, 3, 0, 0, 3, 2], "writer": [0, 0, 5, 0, 0, 0]}
        assert table("--all") == expected
        assert table() == {"alias": expected["slow"]}

    # Its exporter reads these too, and takes a missing one for 0.
    counters = "pkt oct msg msg.qos0 msg.qos1 msg.qos2 msg.dropped".split()
    fields = {f"{direction}_{counter}" for direction in ("recv", "send") for counter in counters}
    fields |= {f"send_msg.dropped.{reason}" for reason in ("expired", "queue_full", "too_large")}
    writer = api.get("clients/writer")
    assert fields | {"recv_msg.dropped.await_pubrel_timeout", "is_expired", "created_at"} <= writer.keys()
    assert (writer["recv_pkt"], writer["send_pkt"], writer["recv_msg.qos1"], writer["send_oct"]) == (6, 6, 5, 24)
