"""What back ends that were written for EMQX send, besides access control."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.access import ANY_NAME
from support.api import API, PASSWORD, basic, secret, serve, serve_cluster
from support.broker import free_port
from support.mqtt import Client
from support.waiting import wait_for


@pytest.fixture
def node(sluice):
    return serve(sluice)


def test_a_burst_of_a_thousand_publishes_is_queued(node, client):
    device = client(node, clean=False)
    device.subscribe("cmd/#", qos=1)
    callers = [node.api.connect() for _ in range(1000)]
    headers = {"authorization": node.api.authorization, "content-type": "application/json"}
    try:
        with node.stopped():
            for number, caller in enumerate(callers):
                caller.request(
                    "POST", "/api/v5/publish", json.dumps({"topic": f"cmd/{number}", "payload": "x", "qos": 1}), headers
                )
        assert {caller.getresponse().status for caller in callers} == {200}
    finally:
        for caller in callers:
            caller.close()
    assert len({message.topic for message in device.receive(1000)}) == 1000


def test_members_are_converted_to_their_types(node, client):
    device = client(node, "device", version=5)
    node.api.post("clients/device/subscribe/", {"topic": "t", "qos": "1"})
    properties = {"message_expiry_interval": "60", "user_properties": {"n": 7}}
    node.api.post(
        "publish/bulk", [{"topic": "t", "payload": 4.5, "qos": "1", "retain": "false", "properties": properties}]
    )
    node.api.post("publish", {"topic": "t", "payload": "AQ\r\nID\n", "encoding": "base64"})
    assert [(message.payload, message.qos) for message in device.receive(2)] == [(b"4.5", 1), (b"\1\2\3", 0)]
    assert node.api.error("POST", "publish", {"topic": "t", "payload": "x", "qos": "high"})[0] == 400


def test_a_final_slash_never_deletes_a_whole_list(node):
    node.api.post("banned", {"as": "clientid", "who": "a"})
    assert node.api.error("DELETE", "banned/")[0] == 404
    assert len(node.api.get("banned/")["data"]) == 1


def test_each_filter_is_obeyed_or_refused(node, flask_receiver):
    api = node.api
    for kind, who in [
        ("clientid", "pump"),
        ("clientid_re", "^pump-"),
        ("username", "pump"),
        ("peerhost", "2001:db8::1"),
        ("peerhost_net", "192.0.2.0/24"),
    ]:
        api.post("banned", {"as": kind, "who": who})

    def kinds(**query):
        return sorted(ban["as"] for ban in api.get("banned", **query)["data"])

    assert kinds(like_clientid="ump") == ["clientid", "clientid_re"]
    assert kinds(username="pump") == ["username"]
    assert kinds(peerhost="2001:db8:0::1") == kinds(like_peerhost="db8") == ["peerhost"]
    assert kinds(like_peerhost_net="192.0") == ["peerhost_net"]
    assert kinds(clientid="pump", username="pump") == []
    assert api.error("GET", "banned", peerhost="x")[0] == api.error("GET", "subscriptions", durable="true")[0] == 400
    api.post("bridges", {"type": "webhook", "name": "hook", "url": flask_receiver.url}, 201)
    for rule, actions in [("with", ["webhook:hook"]), ("without", [])]:
        api.post("rules", {"id": rule, "sql": 'SELECT * FROM "t"', "actions": actions}, 201)
    assert [rule["id"] for rule in api.get("rules", action="http:hook")["data"]] == ["with"]
    assert api.get("rules", source="mqtt:in")["data"] == []


def test_an_offline_client_is_subscribed_through_another_node(cluster, client):
    nodes = serve_cluster(cluster)
    Client(nodes[2].port, "phone", clean=False).disconnect()
    wait_for(lambda: nodes[0].api.request("GET", "clients/phone").value.get("connected") is False)
    nodes[0].api.post("clients/phone/subscribe", {"topic": "room/12", "qos": 1})
    nodes[2].kill()
    wait_for(
        lambda: nodes[1].api.request("POST", "publish", {"topic": "room/12", "payload": "hi", "qos": 1}).status == 200
    )
    assert client(nodes[0], "phone", clean=False).message().payload == b"hi"


def test_a_bridge_delivers_and_its_metrics_are_reset(node, client, flask_receiver):
    api, device = node.api, client(node)
    flask_receiver.start()
    bridge = {
        "type": "webhook",
        "name": "hook",
        "url": flask_receiver.url,
        "method": "put",
        "body": "${payload}",
        "request_timeout": "5s",
    }
    api.post("bridges", bridge, 201)
    assert api.error("POST", "bridges", bridge)[0] == 400
    assert api.error("POST", "bridges", {**bridge, "name": "bad", "method": "fly"})[0] == 400
    assert {key: api.get("bridges/webhook:hook")[key] for key in ("method", "url")} == {
        "method": "put",
        "url": flask_receiver.url,
    }
    api.post("rules", {"id": "r", "sql": 'SELECT * FROM "t"', "actions": ["webhook:hook"]}, 201)

    def counts():
        return api.get("rules/r/metrics")["metrics"]["matched"], api.get("actions/http:hook/metrics")["metrics"][
            "success"
        ]

    device.publish_all("t", ["1", "2"], qos=1)
    wait_for(lambda: counts() == (2, 2))
    for path in ("rules/r", "actions/http:hook", "bridges/webhook:hook"):
        api.put(f"{path}/metrics/reset", status=204)
    assert counts() == (0, 0)
    device.publish("t", "3")
    wait_for(lambda: counts() == (1, 1))
    assert api.error("PUT", "rules/none/metrics/reset")[0] == 404
    api.delete("bridges/webhook:hook", also_delete_dep_actions="true")
    assert api.get("connectors") == api.get("actions") == []


def test_a_probe_connects_and_sends_nothing(node, flask_receiver):
    api = node.api
    flask_receiver.start()
    connector = {"type": "http", "name": "c", "url": flask_receiver.url}
    action = {"type": "http", "name": "a", "connector": "c", "parameters": {"path": "/in"}}
    api.post("connectors_probe", connector, 204)
    for path, body in [
        ("connectors_probe", {**connector, "url": f"http://127.0.0.1:{free_port()}"}),
        ("connectors_probe", {**connector, "urll": 1}),
        ("actions_probe", action),
    ]:
        assert api.error("POST", path, body) == (400, "TEST_FAILED")
    api.post("connectors", connector, 201)
    api.post("actions_probe", action, 204)
    assert (flask_receiver.requests, api.get("actions")) == ([], [])


def test_listeners_are_summed_by_type_and_the_retainer_is_configured(node, client):
    device = client(node)
    (tcp,) = node.api.get("listeners_status")
    assert (tcp["type"], tcp["ids"], tcp["status"]["current_connections"]) == ("tcp", ["tcp:default"], 1)
    settings = node.api.get("mqtt/retainer")
    assert node.api.put("mqtt/retainer", {**settings, "max_payload_size": "4B"})["max_payload_size"] == "4B"
    device.publish("small", "1234", qos=1, retain=True)
    device.publish("large", "12345", retain=True)
    device.ping()
    large = {"topic": "small", "payload": "12345", "retain": True}
    assert "max_payload_size" in str(node.api.post("publish", large, status=503))
    assert [row["topic"] for row in node.api.get("mqtt/retainer/messages")["data"]] == ["small"]
    for body in ({"enable": False}, {"max_payload_size": "${env:HOME}"}, {"msg_expiry_interval": "soon"}):
        assert node.api.error("PUT", "mqtt/retainer", body)[0] == 400


@pytest.mark.parametrize("trusted", [True, False])
def test_only_a_trusted_proxy_names_the_caller(sluice, trusted):
    node = serve(sluice, config={"dashboard": {"proxy_trusted_addresses": ["127.0.0.1"] if trusted else []}})

    def request(key_secret, address, method="GET", path="nodes"):
        api = API(node.api.address).using(basic("administrator", key_secret))
        return api.request(method, path, headers={"x-forwarded-for": f"203.0.113.9, {address}"}).status

    assert request(secret("administrator"), "192.0.2.2", "DELETE", "banned") == 204
    assert ("192.0.2.2" in str(node.api.get("audit"))) == trusted
    assert [request("wrong", "192.0.2.1") for _ in range(21)][-2:] == [401, 429]
    assert request(secret("administrator"), "192.0.2.2") == (200 if trusted else 429)


@pytest.mark.parametrize(("name", "status"), [("LocalHost", 201), ("local", 400)])
def test_a_connector_may_name_its_host_as_the_server(node, name, status):
    connector = {"type": "http", "name": "c", "url": "https://localhost:9", "ssl": {"server_name_indication": name}}
    node.api.post("connectors", connector, status)


def test_a_number_that_has_lost_digits_is_not_published(node):
    assert node.api.error("POST", "publish", {"topic": "t", "payload": 12345678901234567890})[0] == 400


def test_parallel_logins_count_only_if_they_fail(node):
    node.ctl("admins", "add", "backend", PASSWORD)

    def statuses(password):
        body = {"username": "backend", "password": password}
        with ThreadPoolExecutor(40) as pool:
            return sorted(pool.map(lambda _: node.api.request("POST", "login", body).status, range(40)))

    assert statuses(PASSWORD) == [200] * 40
    assert statuses("a guess") == [401] * 5 + [429] * 35


def test_a_client_has_emqxs_limits_and_flags(sluice, client):
    node = serve(sluice, config={"mqtt": {"max_mqueue_len": 0, "max_subscriptions": 9, "max_awaiting_rel": 8}})
    client(node, "plain", version=5, properties={0x21: 7}).ping()
    bridge = client(node, "bridge", connect=False)
    bridge.send(bridge.connect_packet(clean=False).replace(b"MQTT\x04", b"MQTT\x84"))
    bridge.finish_connect()
    expected = {"inflight_max": 7, "mqueue_max": 0, "subscriptions_max": 9, "awaiting_rel_max": 8}
    expected |= {"is_bridge": False, "durable": False, "recv_cnt": 2, "send_cnt": 2}
    assert node.api.get("clients/plain", fields=",".join(expected)) == expected
    assert len(node.api.get("clients", like_username="", like_clientid="")["data"]) == 2
    assert node.api.get("clients", conn_state="idle")["data"] == []
    node.terminate()
    shown = node.start().api.get("clients/bridge")
    assert (shown["is_bridge"], shown["durable"], shown["connected"]) == (True, True, False)


def test_a_missing_route_names_its_successor(node):
    for path, advice in [
        ("/api/v4/mqtt/publish", "use /api/v5/publish,"),
        ("/api/v4/mqtt/publish_batch", "use /api/v5/publish/bulk,"),
        ("/api/v4/nodes/n1/clients/a", "use /api/v5/clients,"),
        ("/api/v4/plugins", "swagger.json"),
        ("/api/v4", "swagger.json"),
        ("configs/log", "sluice ctl conf"),
    ]:
        assert advice in node.api.using(None).post(path, {}, 404)["message"]


def test_all_built_in_rules_are_cleared_on_all_nodes(cluster, client):
    source = "authorization/sources/built_in_database"
    settings = {"authorization": {"no_match": "deny", "sources": [{"type": "built_in_database"}]}}
    nodes = serve_cluster(cluster, settings | ANY_NAME)
    api, rules = nodes[0].api, [{"topic": "t", "permission": "allow", "action": "all"}]
    api.post(f"{source}/rules/clients", [{"clientid": name, "rules": rules} for name in "ab"], 204)
    api.post(f"{source}/rules/users", [{"username": "u", "rules": rules}], 204)
    api.post(f"{source}/rules/all", {"rules": rules}, 204)
    device = client(nodes[2], "a", version=5)
    wait_for(lambda: device.publish("t", "x", qos=1) < 0x80)
    assert api.role("viewer").error("DELETE", f"{source}/rules")[0] == 403
    api.delete(f"{source}/rules")
    wait_for(lambda: device.publish("t", "x", qos=1) == 0x87)
    assert [node.ask("acl list") for node in (nodes[0], nodes[2])] == [[], []]


def test_a_source_of_the_api_is_disabled_before_its_rules_are_cleared(node):
    source = "authorization/sources/built_in_database"
    node.api.post("authorization/sources", {"type": "built_in_database"}, 204)
    node.api.post(f"{source}/rules/all", {"rules": [{"topic": "t", "permission": "deny", "action": "all"}]}, 204)
    assert node.api.error("DELETE", f"{source}/rules") == (400, "BAD_REQUEST")
    assert len(node.ask("acl list")) == 1
    node.api.put(source, {"type": "built_in_database", "enable": False}, 204)
    node.api.delete(f"{source}/rules")
    assert node.ask("acl list") == []


def test_any_client_id_has_system_events(node, client):
    watcher = client(node)
    watcher.subscribe("$SYS/brokers/+/clients/+/connected")
    client(node, "x" * 65_510)
    node.wait_for_output("too long for a .SYS topic")
    for name, level in [("site/7", ""), ("site%2F7", "site%2F7"), ("aGk+x==#", "")]:
        client(node, name)
        event = watcher.message()
        assert (event.topic.split("/")[4], json.loads(event.payload)["clientid"]) == (level, name)


def test_clients_that_share_a_system_topic_keep_their_events(cluster, client):
    nodes = serve_cluster(cluster)
    watchers = [client(node) for node in nodes[:2]]
    for watcher in watchers:
        watcher.subscribe("$SYS/brokers/+/clients/+/disconnected")
    names = ["a/b", "a%2Fb", "c/d"]
    devices = [client(nodes[0], name) for name in names]
    for name, device in zip(names, devices, strict=True):
        device.disconnect()
        assert [json.loads(watcher.message().payload)["clientid"] for watcher in watchers] == [name, name]


def test_a_subscription_to_an_emqx_queue_gets_a_warning(node, client):
    client(node).subscribe("$q/t/#")
    node.wait_for_output("subscribed to an EMQX queue")
