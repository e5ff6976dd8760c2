"""What users and access rules in PostgreSQL, MySQL and Redis have in common."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from support.access import BUILT_IN, connack, suback
from support.access_databases import (
    BAD_PASSWORD,
    NOT_AUTHORIZED,
    STORES,
    UNAVAILABLE,
    USERS,
    alarm_text,
    login,
    running,
)
from support.api import serve
from support.broker import free_port
from support.cluster import alarms
from support.gate import Gate
from support.mqtt import Closed
from support.processes import PASSWORD
from support.waiting import wait_for

EVERYTHING = [("ada", "all", "#", None, None)]


@pytest.fixture(scope="module", params=STORES, ids=lambda store: store.type)
def store(request, certificates):
    with running(request.param, certificates) as started:
        yield started


def test_the_users_row_decides_and_no_row_passes_on(sluice, store):
    config = {"authentication": [store.users()[1], BUILT_IN]}
    node = serve(sluice, config=config, env=store.server.environment)
    for name in ("local", "ada"):
        node.api.post(
            "authentication/password_based:built_in_database/users", {"user_id": name, "password": "other"}, 201
        )
    assert [login(node, name) for name in ("ada", "张三😀", "slow")] == [0, 0, 0]
    assert login(node, "local", "other") == 0
    refused = [("ada", "other"), ("ada", None), ("slow", "no"), ("blank", ""), ("nobody", "pw")]
    assert {login(node, *pair) for pair in refused} == {BAD_PASSWORD}
    odd = ["x' OR '1'='1", 'x" OR "1"="1', "x\\' OR 1 -- ", "ada salt", "ada\r\n", "Ada", "ada ", "ádá", "ad*", "%"]
    assert {login(node, name) for name in [*odd, "", None, "a" * 65_000]} == {BAD_PASSWORD}
    assert login(node, "ada", b"pw\0") == BAD_PASSWORD
    assert node.api.get(f"authentication/password_based:{store.type}/status")["status"] == "connected"
    assert PASSWORD not in node.output + str(node.api.get("authentication"))


def test_rules_go_by_action_qos_and_retain_and_a_superuser_has_none(sluice, client, store):
    rules = [
        ("ada", "subscribe", "site/+", 1, None),
        ("ada", "publish", "own/${username}", None, False),
        ("ada", "all", "eq raw/#", None, None),
        ("张三😀", "subscribe", "车间/#", None, None),
    ]
    config = {"authentication": [store.users()[1]], "authorization": {"sources": [store.rules(rules)[1]]}}
    node = serve(sluice, config=config, env=store.server.environment)
    ada, root, zhang = (client(node, version=5, username=name, password="pw") for name in ("ada", "root", "张三😀"))
    assert suback(ada, "site/hall", "own/ada", "raw/#", "raw/1", qos=1) == [1, NOT_AUTHORIZED, 1, NOT_AUTHORIZED]
    assert suback(ada, "site/yard", qos=0) == [NOT_AUTHORIZED]
    assert suback(zhang, "车间/1", "raw/#") == [0, NOT_AUTHORIZED]
    assert suback(root, "own/#") == [0]
    ada.publish("own/ada", "retained", retain=True)
    ada.publish("own/root", "another's")
    ada.publish("own/ada", "plain")
    assert root.message().payload == b"plain"
    question = {"clientid": "c", "username": "ada", "action": "publish", "topic": "own/ada"}
    answer = node.api.post("authorization/check", question)
    assert (answer["allowed"], answer["source"]) == (True, store.type)
    assert not node.api.post("authorization/check", {**question, "username": "Ada", "topic": "own/Ada"})["allowed"]


def test_a_row_that_cannot_be_read_denies_only_its_user(sluice, client, store):
    users, authenticator = store.users([*USERS, ("bob", "no digest", "pepper", False)])
    rules, source = store.rules([("ada", "maybe", "t", None, None)])
    config = {"no_match": "allow", "cache": {"enable": False}, "sources": [source]}
    config = {"authentication": [authenticator], "authorization": config}
    node = serve(sluice, config=config, env=store.server.environment)
    ada, slow = (client(node, version=5, username=name, password="pw") for name in ("ada", "slow"))
    assert (login(node, "bob"), suback(ada, "t")) == (BAD_PASSWORD, [NOT_AUTHORIZED])
    assert (login(node, "ada"), suback(slow, "t")) == (0, [0])
    node.wait_for_output(f"A user's row in {store.title} has no password_hash")
    node.wait_for_output(f"An access rule in {store.title} is malformed")
    wait_for(lambda: len(alarms(node)) == 2)
    text = alarm_text(node)
    assert "password_hash_algorithm sha256" in text and "must be publish" in text
    places = [f'key "{users}:bob"', f'key "{rules}:ada"'] if store.type == "redis" else ['name "bob"', 'name "ada"']
    assert all(place in text for place in places), text
    assert "is unavailable" not in text and all(name.startswith("malformed_row:auth") for name in alarms(node))
    for path in (f"authentication/password_based:{store.type}", f"authorization/sources/{store.type}"):
        assert node.api.get(f"{path}/status")["status"] == "connected"
    question = {"clientid": "c", "username": "ada", "action": "subscribe", "topic": "t"}
    assert "must be publish" in node.api.post("authorization/check", question)["error"]
    assert "error" not in node.api.post("authorization/check", {**question, "username": "slow"})
    store.repair_user(users, "bob")
    store.repair_rule(rules, "ada", "t")
    assert (login(node, "bob"), suback(ada, "t")) == (0, [0])
    wait_for(lambda: alarms(node) == [])


def test_an_mqtt_3_message_is_not_acknowledged_while_its_rule_is_malformed(sluice, client, store):
    rules, source = store.rules([("ada", "maybe", "t", None, None)])
    node = store.start(sluice, store.users()[1], source)
    reader, device = (client(node, username=name, password="pw") for name in ("root", "ada"))
    reader.subscribe("t", qos=1)
    with pytest.raises(Closed):
        device.publish("t", "first", qos=1)
    store.repair_rule(rules, "ada", "t")
    client(node, username="ada", password="pw").publish("t", "again", qos=1)
    assert reader.message().payload == b"again"


def test_only_the_same_lookup_ends_the_alarm_about_a_row(sluice, store):
    _, entry = store.users([*USERS, ("bob", "no digest", "pepper", False)])
    key = "cmd" if "cmd" in entry else "query"
    entry[key] = entry[key].replace("${username}", "${clientid}")
    node = serve(sluice, config={"authentication": [entry]}, env=store.server.environment)
    assert [login(node, "fleet", client_id=name) for name in ("bob", "ada", "eve")] == [BAD_PASSWORD, 0, BAD_PASSWORD]
    wait_for(lambda: 'bob" cannot be read' in alarm_text(node))


def test_an_outage_denies_with_an_alarm_that_ends_by_itself(sluice, client, store):
    node = store.start(sluice, store.users()[1], store.rules(EVERYTHING)[1], no_match="allow")
    ada = client(node, version=5, username="ada", password="pw")
    store.server.stop()
    try:
        assert login(node, "ada") == UNAVAILABLE
        assert suback(ada, "t") == [NOT_AUTHORIZED]
        expected = [f"authentication:1:password_based:{store.type}", f"authorization:1:{store.type}"]
        wait_for(lambda: sorted(alarms(node)) == expected)
        assert "127.0.0.1" in alarm_text(node)
    finally:
        store.server.start()
    wait_for(lambda: alarms(node) == [])
    assert suback(ada, "t") == [0]
    # The pool's idle connections are dead after this.
    store.server.stop()
    store.server.start()
    assert login(node, "ada") == 0


def test_a_hanging_database_times_out_and_delays_no_connected_client(sluice, client, store):
    users, entry = store.users(pool_size=2, query_timeout="2s")
    node = store.start(sluice, entry)
    ada = client(node, username="ada", password="pw")
    ada.subscribe("t")
    with store.hanging(users), ThreadPoolExecutor(20) as pool:
        logins = [pool.submit(login, node, "ada") for _ in range(20)]
        wait_for(lambda: node.ask("broker metrics")["packets.connect.received"] == 21)
        ada.publish("t", "meanwhile", qos=1)
        assert ada.message().payload == b"meanwhile"
        assert not any(attempt.done() for attempt in logins)
        assert {attempt.result() for attempt in logins} == {UNAVAILABLE}
        wait_for(lambda: "time" in alarm_text(node))
    wait_for(lambda: alarms(node) == [])
    assert login(node, "ada") == 0


def test_logins_and_checks_survive_silently_dropped_connections(sluice, client, store):
    gate = Gate(store.server.port)
    keys = {"server": gate.address, "pool_size": 1}
    node = store.start(sluice, store.users(**keys)[1], store.rules(EVERYTHING, **keys)[1])
    ada = client(node, version=5, username="ada", password="pw")
    gate.drop()
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: login(node, "ada"), range(4))) == {0}
    gate.drop()
    assert suback(ada, "t") == [0]
    assert alarms(node) == []


def test_a_wrong_password_of_the_database_raises_an_alarm_at_the_start(sluice, store):
    node = sluice(config={"authentication": [store.users()[1]]}, env={"DATABASE_PASSWORD": "canary"})
    wait_for(lambda: "password" in alarm_text(node))
    assert login(node, "ada") == UNAVAILABLE and "canary" not in node.output


def test_tls_verifies_the_server(sluice, store, certificates):
    ca, stranger = ({"cacertfile": str(certificates / f"{name}.pem")} for name in ("ca", "stranger"))
    _, entry = store.users()
    # Each listener has an authenticator of its own.
    settings, ports = [ca, stranger, {}, {"verify": "verify_none"}], [free_port() for _ in range(4)]
    listeners = {
        f"l{port}": {"bind": f"127.0.0.1:{port}", "authentication": [entry | store.tls_keys(ssl)]}
        for port, ssl in zip(ports, settings, strict=True)
    }
    node = sluice(config={"listeners": {"tcp": listeners}}, env=store.server.environment)
    assert [connack(port, username="ada", password="pw") for port in ports] == [0, UNAVAILABLE, UNAVAILABLE, 0]
    wait_for(lambda: "certificate" in alarm_text(node))


def test_the_api_creates_orders_and_masks_entries(sluice, client, store, certificates):
    node = serve(sluice, config={"authentication": [BUILT_IN]})
    api, path = node.api, f"authentication/password_based:{store.type}"
    keys = {"password": PASSWORD, **store.tls_keys({"cacertfile": (certificates / "ca.pem").read_text()})}
    shown = api.post("authentication", store.users(**keys)[1])
    assert shown["password"] == "******"
    api.put(path, {**shown, "pool_size": 2}, 204)
    assert "send the secret" in api.request("PUT", path, {**shown, "server": f"127.0.0.1:{free_port()}"}).text
    api.put(f"{path}/position/front", status=204)
    assert [entry["backend"] for entry in api.get("authentication")] == [store.type, "built_in_database"]
    assert [login(node, "ada"), login(node, "ada", "no")] == [0, BAD_PASSWORD]
    metrics = api.get(f"{path}/status")["metrics"]
    assert (metrics["success"], metrics["failed"]) == (1, 1)

    api.post("authorization/sources", store.rules(EVERYTHING, **keys)[1], 204)
    assert api.get(f"authorization/sources/{store.type}")["password"] == "******"
    assert suback(client(node, version=5, username="ada", password="pw"), "t") == [0]
    assert api.get(f"authorization/sources/{store.type}/status")["metrics"]["allow"] == 1
