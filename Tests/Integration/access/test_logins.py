"""Whether a listener requires a login, what a change of that does to its clients, and how refusals are logged."""

import json

import pytest

from support.access import BUILT_IN, connack, token
from support.api import serve, serve_cluster
from support.broker import free_port, merge, run_sluice, to_yaml
from support.cluster import alarms, name
from support.mqtt import CONNACK, Client, Will, decode_properties, encode_properties, packet
from support.scram import Scram
from support.waiting import wait_for

AUTH = 15
WILL_DELAY = 0x18
NOT_AUTHORIZED = 0x87
AUTHENTICATOR = "authentication/password_based:built_in_database"
PUMP = {"username": "pump", "password": "s3cret"}
PERSISTENT = {"version": 5, "clean": False, "properties": {0x11: 3600}}


def listeners(**named):
    return {"listeners": {"tcp": named}}


def beyond_loopback(port):
    """The node takes this address for one that other machines reach; only 127.0.0.1 does."""
    return listeners(default={"bind": f"[::ffff:127.0.0.1]:{port}"})


def restart(node, config):
    node.terminate()
    node.settings = merge(node.settings, config)
    node.config.write_text(to_yaml(node.settings) + "\n")
    node.start()


def logins(node):
    rows = node.ctl_json("listeners")
    return {row["id"]: tuple(row["login"][key] for key in ("state", "reason", "clients_without_login")) for row in rows}


def client_ids(node):
    return sorted(row["clientid"] for row in node.ask("clients list"))


def refusals(node):
    lines = [json.loads(line) for line in node.output.splitlines() if line.startswith("{")]
    return [line for line in lines if line["msg"] == "A client was refused."]


def test_requiring_a_login_drops_the_delayed_will_of_a_client_that_had_none(sluice, client):
    node = serve(sluice)
    node.ctl("users", "add", "pump", "s3cret")
    client(node, "gone", will=Will("will/gone", properties={WILL_DELAY: 3600}), **PERSISTENT).close()
    wait_for(lambda: not node.ask("clients show", "gone")["connected"])
    node.api.post("authentication", BUILT_IN)
    watcher = client(node, **PUMP)
    watcher.subscribe("will/#")
    # The end of a session publishes its will at once.
    node.ctl("clients", "kick", "gone")
    watcher.nothing_came("will/marker")


def test_requiring_a_login_disconnects_the_clients_that_have_none(sluice, client):
    inner = free_port()
    own = {"bind": "127.0.0.1:0", "authentication": [BUILT_IN]}
    node = serve(sluice, config=listeners(inner={"bind": f"127.0.0.1:{inner}", "enable_authn": False}, own=own))
    node.ctl("users", "add", "pump", "s3cret")
    with Client(inner, "watcher") as watcher:
        watcher.subscribe("will/#")
        online = client(node, "online", version=5, username="unverified", will=Will("will/online"))
        device = client(node, "device", will=Will("will/device"), **PERSISTENT)
        device.subscribe("orders", qos=1)
        wait_for(lambda: logins(node)["tcp:default"] == ("open", "no_authenticator", 2))

        node.api.post("authentication", BUILT_IN)
        assert [each.wait_closed()[0] for each in (online, device)] == [NOT_AUTHORIZED] * 2
        wait_for(lambda: client_ids(node) == ["device", "watcher"])
        watcher.nothing_came("will/marker")
        watcher.publish("orders", "queued", qos=1)
        assert connack(node.port, "device") == NOT_AUTHORIZED
        returned = client(node, "device", **PERSISTENT, **PUMP)
        assert returned.message().payload == b"queued"
        assert logins(node) == {
            "tcp:default": ("required", "node_authenticators", 0),
            "tcp:inner": ("open", "enable_authn_false", 1),
            "tcp:own": ("required", "own_authenticators", 0),
        }
        assert "login                : open (it has enable_authn: false)" in node.ctl("listeners").stdout

    node.api.put(AUTHENTICATOR, {**BUILT_IN, "enable": False}, 204)
    later = client(node, version=5)
    assert logins(node)["tcp:default"] == ("open", "authenticators_disabled", 1)
    node.api.put(AUTHENTICATOR, BUILT_IN, 204)
    assert later.wait_closed()[0] == NOT_AUTHORIZED
    returned.nothing_came("marker")


def test_a_session_without_a_login_keeps_its_queue_through_a_restart_with_authentication(sluice, client):
    node = sluice()
    node.ctl("users", "add", "pump", "s3cret")
    with Client(node.port, "offline", **PERSISTENT) as offline:
        offline.subscribe("orders", qos=1)
    client(node).publish("orders", "queued", qos=1)
    restart(node, {"authentication": [BUILT_IN]})
    assert client(node, "offline", **PERSISTENT, **PUMP).message().payload == b"queued"


@pytest.mark.parametrize(("user", "is_resumed"), [("al", True), ("bob", False)])
def test_a_session_that_claimed_a_user_name_is_resumed_only_by_that_user(sluice, client, user, is_resumed):
    rules = [{"permission": "allow", "topics": ["own/${username}"]}]
    node = sluice({"authorization": {"sources": [{"type": "file", "rules": rules}]}})
    node.ctl("users", "add", user, "s3cret")
    with Client(node.port, "device", username="al", **PERSISTENT) as device:
        device.subscribe("own/al", qos=1)
    restart(node, {"authentication": [BUILT_IN]})
    assert client(node, "device", username=user, password="s3cret", **PERSISTENT).session_present == is_resumed


def test_every_node_disconnects_and_a_silent_one_is_unknown(cluster, client):
    nodes = serve_cluster(cluster)

    def login():
        return nodes[0].api.get("listeners/tcp:default")["login"]

    anonymous = [client(node, version=5) for node in nodes]
    assert login() == {"state": "open", "clients_without_login": 3, "unknown_nodes": []}
    nodes[1].api.post("authentication", BUILT_IN)
    assert [each.wait_closed()[0] for each in anonymous] == [NOT_AUTHORIZED] * 3
    assert login() == {"state": "required", "clients_without_login": 0, "unknown_nodes": []}
    nodes[2].kill()
    assert login() == {"state": "unknown", "clients_without_login": None, "unknown_nodes": [name(nodes[2])]}
    nodes[2].start()


def test_an_authenticator_of_the_api_counts_at_startup_and_its_loss_closes_the_listener(sluice):
    node = serve(sluice)
    node.api.post("authentication", BUILT_IN)
    node.ctl("users", "add", "pump", "s3cret")
    restart(node, beyond_loopback(node.port))
    assert "SEC003" not in node.output
    assert (connack(node.port, **PUMP), connack(node.port)) == (0, NOT_AUTHORIZED)
    assert run_sluice("config", "show", "-c", str(node.config)).stderr == ""

    def is_closed(reason):
        assert (connack(node.port, **PUMP), connack(node.port)) == (NOT_AUTHORIZED, NOT_AUTHORIZED)
        assert logins(node)["tcp:default"] == ("closed", reason, 0)
        wait_for(lambda: "listener_closed:tcp:default" in alarms(node))
        assert "warning SEC003" in run_sluice("config", "show", "-c", str(node.config)).stderr

    node.api.put(AUTHENTICATOR, {**BUILT_IN, "enable": False}, 204)
    is_closed("authenticators_disabled")
    node.api.delete(AUTHENTICATOR)
    is_closed("no_authenticator")
    node.ctl("conf", "set", "mqtt.max_inflight", "7")
    restart(node, {})
    is_closed("no_authenticator")
    node.api.post("authentication", BUILT_IN)
    assert connack(node.port, **PUMP) == 0
    wait_for(lambda: not alarms(node))

    node.terminate()
    stored = node.data / "chains.json"
    stored.write_text(json.dumps({"authentication": [{"id": "x", "definition": {"mechanism": "of a later version"}}]}))
    node.start()
    assert connack(node.port) == 0x88
    assert logins(node)["tcp:default"] == ("closed", "authenticators_unreadable", 0)
    node.terminate()
    stored.write_text('{"authentication": 1}')
    node.launch()
    assert node.exit_code() == 1
    assert "chains.json is damaged" in node.output


def test_a_new_member_refuses_clients_until_it_has_the_clusters_authenticator(cluster):
    first = serve(cluster, "n1", config={**beyond_loopback(free_port()), "allow_anonymous": True})
    refused = first.ctl("conf", "set", "allow_anonymous", "false", check=False)
    assert refused.returncode != 0
    assert "SEC003" in refused.stderr
    first.api.post("authentication", BUILT_IN)
    first.ctl("users", "add", "pump", "s3cret")
    port = free_port()
    second = cluster("n2", config=beyond_loopback(port))
    assert connack(port) == NOT_AUTHORIZED
    second.ask("cluster join", first.mesh, timeout=60)
    wait_for(lambda: connack(port, **PUMP) == 0)
    assert connack(port) == NOT_AUTHORIZED


# ---------------------------------------------------------------- refusals

DEFAULT_LEVEL = {"log": {"level": "warning", "format": "json"}}


def test_each_kind_of_refusal_is_logged_without_secrets(sluice, service):
    down = service(lambda _: 500)
    ports = {"jwt": free_port(), "http": free_port()}
    chains = {
        "jwt": {"mechanism": "jwt", "from": "username", "secret": "${env:KEY}"},
        "http": {"mechanism": "password_based", "backend": "http", "url": down.url + "/"},
    }
    own = {key: {"bind": f"127.0.0.1:{ports[key]}", "authentication": [chains[key]]} for key in ports}
    config = {"authentication": [BUILT_IN, {"mechanism": "scram"}], **listeners(**own), **DEFAULT_LEVEL}
    node = sluice(config, env={"KEY": "key"})
    node.ctl("users", "add", "pump", "s3cret", "--scram")
    node.ctl("banned", "add", "clientid", "banned")
    forged = token({"sub": "ann"}, b"other")
    attempts = [
        ("a", node.port, {"username": "pmup", "password": "s3cret"}, "pmup", "unknown_user"),
        ("b", node.port, {"username": "pump", "password": "s3cret!"}, "pump", "wrong_password"),
        ("c", node.port, {}, None, "no_credentials"),
        ("d", node.port, {"username": "s3cret", "password": "s3cret"}, "******", "unknown_user"),
        ("e", node.port, {"username": "Bearer " + forged[:-50], "password": "x"}, "******", "unknown_user"),
        ("f", node.port, {"username": "e" + "\u0301" * 9000}, "e" + "\u0301" * 127 + "…", "unknown_user"),
        ("g", node.port, {"connect_properties": {0x15: "NONE"}}, None, "unknown_method"),
        ("banned", node.port, PUMP, "pump", "banned"),
        ("h", ports["jwt"], {"username": forged}, "******", "invalid_token"),
        ("i", ports["jwt"], {"username": token({"exp": 1})}, "******", "expired_token"),
        ("j", ports["jwt"], {"username": "opaque-s3cret"}, "******", "invalid_token"),
        ("k", ports["http"], PUMP, "pump", "backend_unavailable"),
    ]
    for client_id, port, credentials, _, _ in attempts:
        assert connack(port, client_id, **credentials) != 0
    scram = Scram("pump", "wrong")
    with Client(node.port, "scram", version=5, connect=False) as opened:
        opened.send(opened.connect_packet(properties={0x15: scram.method, 0x16: scram.first()}))
        challenge = decode_properties(opened.expect_other(AUTH)[1], 1)[0][0x16]
        opened.send(packet(AUTH, 0, b"\x18" + encode_properties({0x15: scram.method, 0x16: scram.final(challenge)})))
        assert opened.expect_other(CONNACK)[1][1] == 0x86

    expected = [(client_id, *logged) for client_id, _, _, *logged in attempts] + [("scram", "pump", "wrong_password")]
    wait_for(lambda: len(refusals(node)) == len(expected))
    lines = refusals(node)
    assert [(line["client.id"], line.get("client.username"), line["cause"]) for line in lines] == expected
    assert (lines[0]["listener.id"], lines[0]["reason"]) == ("tcp:default", "bad_username_or_password")
    assert lines[0]["client.peer"].startswith("127.0.0.1:")
    assert "s3cret" not in node.output
    assert "eyJ" not in node.output


@pytest.mark.parametrize(("client_id", "username"), [("noisy", "guess-{}"), ("random-{}", "noisy")])
def test_a_noisy_client_hides_no_other_refusal(sluice, client_id, username):
    node = sluice({"authentication": [BUILT_IN], **DEFAULT_LEVEL})
    for number in range(60):
        connack(node.port, client_id.format(number), username=username.format(number), password="x")
    connack(node.port, "quiet", username="quiet", password="x")
    wait_for(lambda: "quiet" in [line["client.id"] for line in refusals(node)])
    assert len(refusals(node)) < 20
