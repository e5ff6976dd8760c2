"""What access control protects with the shortest configuration."""

import json

import pytest

from support import doctor
from support.access import BUILT_IN, acl, connack, suback, token
from support.api import serve
from support.broker import counters, run_sluice
from support.cluster import KEEPING, cores
from support.mqtt import Client
from support.proxy import Behind, v1
from support.waiting import wait_for

SOURCES = "authorization/sources"
OWN = {"permission": "allow", "action": "all", "topic": "devices/${username}/#"}
DOOR = json.dumps({"permission": "allow", "topic": "door"})
PROXIED = {"listeners": {"tcp": {"default": {"proxy_protocol": True, "allow_anonymous": True}}}}
JWT = {"mechanism": "jwt", "secret": "${env:KEY}"}
DENIED = 0x87


def no_match(node):
    return node.api.get("authorization/settings")["no_match"]


def test_the_first_rule_enables_its_authorizer_and_denies_the_rest(sluice, client):
    node = serve(sluice)
    pump = client(node, version=5, username="pump")
    pump.subscribe("devices/pump/#", "#")
    node.api.delete(f"{SOURCES}/built_in_database/rules/all")
    assert (node.api.get(SOURCES)["sources"], no_match(node)) == ([], "allow")

    assert "what no rule allows is denied" in node.ctl("acl", "add", "all", json.dumps(OWN)).stdout
    assert node.ctl("acl", "add", "all", DOOR).stdout == "ok\n"
    wait_for(lambda: [each["topic"] for each in node.api.get("subscriptions")["data"]] == ["devices/pump/#"])
    assert suback(pump, "devices/pump/a", "devices/valve/#", "$SYS/#") == [0, DENIED, DENIED]

    # A script may create the source after its rules, but only once.
    node.api.post(SOURCES, {"type": "built_in_database"}, 204)
    assert node.api.error("POST", SOURCES, {"type": "built_in_database"})[1] == "ALREADY_EXISTS"
    node.api.put(f"{SOURCES}/built_in_database", {"type": "built_in_database", "enable": False}, 204)
    assert "is disabled" in node.ctl("acl", "add", "all", DOOR).stdout
    assert suback(pump, "door") == [DENIED]


def test_a_written_or_stored_allow_stays(sluice):
    node = serve(sluice)
    node.api.post(SOURCES, {"type": "built_in_database", "enable": False}, 204)
    assert no_match(node) == "allow"
    node.api.put(f"{SOURCES}/built_in_database", {"type": "built_in_database"}, 204)
    assert no_match(node) == "deny"

    original = node.config.read_text()
    node.terminate()
    node.config.write_text(original + "authorization: {no_match: allow}\n")
    assert no_match(node.start()) == "allow"
    node.api.put("authorization/settings", {"no_match": "deny"})
    assert no_match(node) == "deny"

    # This is what version 0.5.0 stored.
    node.terminate()
    node.config.write_text(original)
    source = {"id": "built_in_database", "definition": {"type": "built_in_database"}, "position": 0}
    (node.data / "chains.json").write_text(json.dumps({"authorization": [source]}))
    node.start().wait_for_output("The stored authorizers allow whatever matches no rule")
    assert "restricts nothing" in node.ctl("acl", "add", "all", DOOR).stdout
    node.api.post(SOURCES, {"type": "file", "rules": [OWN]}, 204)
    assert no_match(node) == "allow"
    assert "no_match_not_set" in doctor.codes(doctor.examine(node))
    node.api.put("authorization/settings", {"no_match": "allow"})
    assert "no_match_not_set" not in doctor.codes(doctor.examine(node))


def test_stored_rules_without_an_authorizer_are_reported(sluice):
    node = serve(sluice)
    node.terminate()
    (node.data / "acl.json").write_text(json.dumps({"acl": [{"for": "all", "name": "", "rules": [OWN]}]}))
    assert "access_rules_inactive" in doctor.codes(doctor.examine(node))
    node.start().wait_for_output("The built-in access rules have no effect")
    assert "access_rules_inactive" in doctor.codes(doctor.examine(node))

    reply = node.api.request("POST", f"{SOURCES}/built_in_database/rules/all", {"rules": [OWN]})
    assert "what no rule allows is denied" in reply.headers["sluice-warning"]
    assert "access_rules_inactive" not in doctor.codes(doctor.examine(node))


@pytest.mark.parametrize("seed", ["chains", "acl"])
@pytest.mark.parametrize(("config", "rest"), [({}, DENIED), ({"authorization": {"no_match": "allow"}}, 0)])
def test_seeded_rules_deny_the_rest(sluice, client, tmp_path, seed, config, rest):
    rules = [{"permission": "deny", "topic": "pub/secret"}, {"permission": "allow", "topic": "pub/#"}]
    content = {
        "chains": {"authorization": [{"id": "file", "definition": {"type": "file", "rules": rules}}]},
        "acl": {"acl": [{"for": "all", "name": "", "rules": rules}]},
    }
    (tmp_path / "seed.json").write_text(json.dumps(content[seed]))
    node = sluice({"seed": {seed: str(tmp_path / "seed.json")}, **config})
    assert suback(client(node, version=5), "pub/a", "pub/secret", "other") == [0, DENIED, rest]


@pytest.mark.parametrize(
    ("config", "remote"),
    [
        ({}, DENIED),
        ({"authorization": {"no_match": "allow"}}, DENIED),
        ({"authorization": {"no_match": "allow", "allow_remote_sys": True}}, 0),
        (acl(None, {"permission": "allow", "topics": ["$SYS/#"]}, no_match="allow"), 0),
    ],
)
def test_sys_needs_a_rule_beyond_loopback(sluice, config, remote):
    node = sluice({**PROXIED, **config})
    filters = ["$SYS/brokers/+/clients/#", "$share/g/$SYS/#", "$queue/$SYS/#"]
    for address, code in ("127.0.0.1", 0), ("192.0.2.1", remote):
        with Behind(node.port, v1(address), version=5) as connected:
            assert suback(connected, "#", *filters) == [0] + [code] * len(filters)


def test_a_session_loses_sys_when_another_machine_resumes_it(sluice):
    node = sluice(PROXIED)

    def resume(address):
        connected = Client(node.port, "roaming", connect=False)
        connected.send(v1(address) + connected.connect_packet(clean=False))
        connected.finish_connect()
        return connected

    with resume("127.0.0.1") as connected:
        connected.subscribe("$SYS/#", "a")
    with resume("192.0.2.1"):
        assert [each["topic"] for each in node.ask("subscriptions list")] == ["a"]


@pytest.mark.parametrize(("keys", "code"), [({}, DENIED), ({"match_dollar": True}, 0)])
def test_a_wildcard_in_an_acl_conf_does_not_grant_sys(sluice, client, keys, code):
    source = {"type": "file", "rules": '{allow, all, subscribe, ["#"]}.'}
    node = sluice({"authorization": {"sources": [source], **keys}})
    assert suback(client(node, version=5), "#", "$SYS/#") == [0, code]


def test_a_stored_wildcard_keeps_its_meaning(sluice, client):
    node, definition = serve(sluice), {"type": "file", "rules": '{allow, all, all, ["#"]}.'}
    for keys, code in ({}, DENIED), ({"match_dollar": True}, 0):
        node.api.post(SOURCES, {**definition, **keys}, 204)
        node.terminate()
        [entry] = json.loads((node.data / "chains.json").read_text())["authorization"]
        assert entry["definition"] == definition, "version 0.5.0 can read it"
        assert suback(client(node.start(), version=5), "$SYS/#") == [code]
        node.api.delete(f"{SOURCES}/file")

    # This is what version 0.5.0 stored.
    node.terminate()
    database = {"type": "redis", "enable": False, "server": "127.0.0.1:1", "cmd": "HGETALL acl:${username}"}
    entries = [{"id": each["type"], "definition": each} for each in (definition, database)]
    (node.data / "chains.json").write_text(json.dumps({"authorization": entries, "settings": {"no_match": "deny"}}))
    assert suback(client(node.start(), version=5), "$SYS/#") == [0]
    assert node.api.get(f"{SOURCES}/redis")["match_dollar"] is True


@pytest.mark.parametrize("rule", ["{permission: alow}", "{permission: allow, who: }"])
def test_config_show_checks_access_rules(tmp_path, rule):
    (tmp_path / "acl.yaml").write_text(f"rules: [{rule}]\n")
    for source, place in (f"rules: [{rule}]", "sluice.yaml:1:"), ("path: acl.yaml", "acl.yaml:1:"):
        (tmp_path / "sluice.yaml").write_text(f"authorization: {{sources: [{{type: file, {source}}}]}}\n")
        shown = run_sluice("config", "show", "-c", str(tmp_path / "sluice.yaml"), check=False)
        assert shown.returncode == 1 and place in shown.stderr and "invalid rule" in shown.stderr


def test_a_token_decides_the_user_name(sluice, client):
    node = sluice({"authentication": [JWT], **acl(None, OWN)}, env={"KEY": "key"})
    assert connack(node.port, username="b", password=token({"sub": "a"})) == 0x86
    node.wait_for_output("verify_sub: false")
    for username, claims, codes in *((name, {"sub": "a"}, 0) for name in ("a", "", None)), ("a", {}, DENIED):
        connected = client(node, version=5, username=username, password=token(claims))
        assert suback(connected, "devices/a/#", "devices/b/#") == [codes, DENIED]


def test_a_dropped_user_name_gives_no_attributes_and_no_session(sluice, client):
    tenant = {"set_as_attr": "tenant", "expression": "nth(1, tokens(username, '-'))"}
    rule = {**OWN, "topic": "${client_attrs.tenant}/#"}
    config = {"authentication": [JWT], "mqtt": {"client_attrs_init": [tenant]}, **acl(None, rule)}
    node = sluice(config, env={"KEY": "key"})
    owner = client(node, "pump", version=5, username="acme-1", password=token({"sub": "acme-1"}))
    assert suback(owner, "acme/#") == [0]
    nameless = {"username": "acme-1", "password": token({})}
    assert suback(client(node, version=5, **nameless), "acme/#") == [DENIED]
    node.wait_for_output("user name is dropped; add the claim, or set verify_sub: false")
    assert connack(node.port, client_id="pump", **nameless) == 0x85


def test_a_stored_token_authenticator_keeps_its_meaning(sluice):
    def accepts_other_name():
        return connack(node.port, username="b", password=token({"sub": "a"})) == 0

    node, definition = serve(sluice), {"mechanism": "jwt", "secret": "key"}
    for keys, expected in ({}, False), ({"verify_sub": False}, True):
        node.api.post("authentication", {**definition, **keys})
        node.terminate()
        [entry] = json.loads((node.data / "chains.json").read_text())["authentication"]
        assert entry["definition"] == definition, "version 0.5.0 can read it"
        node.start()
        assert accepts_other_name() == expected
        node.api.delete("authentication/jwt")

    node.terminate()
    (node.data / "chains.json").write_text(json.dumps({"authentication": [{"id": "jwt", "definition": definition}]}))
    assert node.start().api.get("authentication/jwt")["verify_sub"] is False
    assert accepts_other_name()


# ---------------------------------------------------------------- delayed messages


def dropped(*nodes):
    return sum(counters(node.ask("broker metrics"))["messages.dropped.not_authorized"] for node in nodes)


@pytest.mark.parametrize("is_clustered", [False, True])
def test_a_stored_delayed_message_needs_its_senders_right(sluice, cluster, client, is_clustered):
    """In a cluster, the sender's node is killed; a single node is restarted."""
    rewrite = {"action": "publish", "source_topic": "door", "re": "^door$", "dest_topic": "lock"}
    config = {"authentication": [BUILT_IN], "rewrite": [rewrite]}
    nodes = cores(cluster, "n1", "n2", "n3", config={**KEEPING, **config}) if is_clustered else [sluice(config)]
    first, last = nodes[0], nodes[-1]
    senders = ("guest", "former", "owner")
    for user in senders:
        last.ctl("acl", "add", "username", user, DOOR)
        last.ctl("users", "add", user, "pw")
    last.ctl("users", "add", "lock", "pw", "superuser")
    lock = {"client_id": "lock", "username": "lock", "password": "pw", "clean": False}
    with Client(last.port, **lock) as connected:
        connected.subscribe("lock", qos=1)

    for user in senders:
        with Client(last.port, user, username=user, password="pw") as connected:
            connected.publish("$delayed/10/door", user.encode(), qos=1)
    last.ctl("acl", "del", "username", "guest")
    last.ctl("users", "del", "former")
    last.kill()
    if not is_clustered:
        last.start()
    alive = [node for node in nodes if node.alive()]
    wait_for(lambda: dropped(*alive) == 2, 90)
    assert client(first, **lock).message().payload == b"owner"


def test_a_delayed_message_waits_for_an_authorizer_that_is_down(sluice, client, service):
    known, outage = set(), [503]

    def answer(request):
        """It allows each user's first request. Later ones fail during the outage, and then it denies the guest."""
        user = request["body"]["user"]
        if user not in known:
            known.add(user)
            return 204
        return outage[0] if outage else 403 if user == "guest" else 204

    asked = service(answer)
    source = {"type": "http", "method": "post", "url": asked.url, "body": {"user": "${username}"}}
    node = sluice({"authorization": {"sources": [source]}})
    door = client(node, username="door")
    door.subscribe("+")
    for user, topic in ("guest", "door"), ("owner", "bell"):
        client(node, username=user).publish(f"$delayed/1/{topic}", user.encode(), qos=1)
    wait_for(lambda: sum(request["body"]["user"] == "owner" for request in asked.seen) >= 3, 30)
    assert (len(node.ask("delayed list")), dropped(node)) == (2, 0)

    outage.clear()
    assert door.message().payload == b"owner"
    wait_for(lambda: dropped(node) == 1)
    assert not node.ask("delayed list")
