"""Rules that trust a client id or a user name that no login verifies."""

import json

import pytest

from support import doctor
from support.access import ANY_NAME, BUILT_IN
from support.api import serve
from support.broker import merge, run_sluice, to_yaml
from support.waiting import wait_for

RULES = "authorization/sources/built_in_database/rules"
OWN = {"permission": "allow", "action": "all", "topic": "devices/${clientid}/#"}
SAFE = {**OWN, "topic": "devices/${username}/#"}
JWT = {"mechanism": "jwt", "secret": "${env:KEY}"}
HTTP = {"mechanism": "password_based", "backend": "http", "url": "http://127.0.0.1:1/"}
UNBOUND_JWT = {**JWT, "verify_sub": False}
BY_CLIENT_ID = {**BUILT_IN, "user_id_type": "clientid"}
HTTP_SOURCE = {"type": "http", "method": "post", "url": "http://127.0.0.1:1/"}
USERNAME_AS_ID = {"mqtt": {"use_username_as_clientid": True}}
ONE_OPEN = {"a": {"bind": "127.0.0.1:1"}, "b": {"bind": "127.0.0.1:2", "enable_authn": False}}
DATABASE = {"type": "postgresql", "server": "127.0.0.1:1", "database": "d", "username": "u"}


def sources(*entries):
    return {"authorization": {"sources": list(entries)}}


def inline(*rules):
    return sources({"type": "file", "rules": list(rules)})


def show(folder, config):
    (folder / "sluice.yaml").write_text(to_yaml(config) + "\n")
    return run_sluice("config", "show", "-c", str(folder / "sluice.yaml"), env={"KEY": "key"}, check=False)


def is_refused(folder, config):
    shown = show(folder, config)
    is_named = "SEC005" in shown.stderr and "allow_unverified_names: true" in shown.stderr
    assert shown.returncode == int(is_named), shown.stderr
    return is_named


def check(folder, config, name="client id"):
    """The warnings of `sluice config show` once the risk is accepted."""
    shown = show(folder, {**config, **ANY_NAME})
    assert shown.returncode == 0, shown.stderr
    return [line for line in shown.stderr.splitlines() if f"trusts the {name}" in line]


@pytest.mark.parametrize(
    ("config", "advice"),
    [
        ({}, "require a login, and use ${username} instead, or bind the client id to the login with user_id_type"),
        (USERNAME_AS_ID, "require a login"),
        ({"authentication": [BUILT_IN]}, "with user_id_type: clientid or mqtt.use_username_as_clientid"),
        ({"authentication": [BY_CLIENT_ID]}, None),
        ({"authentication": [BUILT_IN], **USERNAME_AS_ID}, None),
        ({"authentication": [BUILT_IN], "mqtt": {"peer_cert_as_clientid": "cn"}}, "on tcp:default"),
        ({"authentication": [BY_CLIENT_ID, JWT]}, 'with verify_claims: {sub: "${clientid}"}'),
        ({"authentication": [JWT], **USERNAME_AS_ID}, "verify_claims"),
        ({"authentication": [{**JWT, "verify_claims": {"sub": "${clientid}"}}]}, None),
        ({"authentication": [{**JWT, "from": "username"}], **USERNAME_AS_ID}, None),
        ({"authentication": [{**HTTP, "body": {"c": "${clientid}"}}]}, None),
        ({"authentication": [{**HTTP, "body": {"c": "${clientid}", "u": "${username}"}}]}, "use_username_as_clientid"),
        ({"authentication": [BY_CLIENT_ID], "listeners": {"tcp": ONE_OPEN}}, "freely on tcp:b;"),
    ],
)
def test_only_a_login_that_binds_the_client_id_makes_the_rule_valid(tmp_path, config, advice):
    assert is_refused(tmp_path, merge(inline(OWN), config)) == bool(advice)
    warnings = check(tmp_path, merge(inline(OWN), config))
    assert [advice in warning for warning in warnings] == ([True] if advice else [])


@pytest.mark.parametrize(
    ("config", "advice"),
    [
        ({}, None),
        ({"authentication": [BUILT_IN]}, None),
        ({"allow_anonymous": True}, "require a login"),
        ({"authentication": [JWT]}, None),
        ({"authentication": [UNBOUND_JWT]}, 'user name to the login with verify_claims: {sub: "${username}"}'),
        ({"authentication": [{**JWT, "verify_claims": {"sub": "${username}"}}]}, None),
        ({"authentication": [BY_CLIENT_ID]}, "use ${clientid} instead"),
        ({"authentication": [BY_CLIENT_ID], **USERNAME_AS_ID}, None),
    ],
)
def test_a_user_name_that_the_login_does_not_verify_is_refused(tmp_path, config, advice):
    assert is_refused(tmp_path, merge(inline(SAFE), config)) == bool(advice)
    warnings = check(tmp_path, merge(inline(SAFE), config), "user name")
    assert [advice in warning for warning in warnings] == ([True] if advice else [])


def test_an_unverified_user_name_is_not_suggested(tmp_path):
    (warning,) = check(tmp_path, {**inline(OWN), "authentication": [UNBOUND_JWT]})
    assert "instead" not in warning


def test_every_way_to_trust_the_client_id_is_found(tmp_path):
    trusting = [{"clientid": "a"}, {"or": [{"username": "u"}, {"clientid_re": "^a"}]}]
    rules = [{**SAFE, "who": who} for who in trusting] + [{**OWN, "topic": "${client_attrs.site}/#"}]
    rules += [SAFE, {**OWN, "permission": "deny"}, {**OWN, "topic": "eq ${clientid}"}]
    (tmp_path / "acl.conf").write_text('{allow, all, all, ["a/${clientid}"]}.\n')
    config = sources(
        {"type": "file", "rules": rules},
        {"type": "file", "path": "acl.conf"},
        {**DATABASE, "query": "SELECT * FROM acl WHERE clientid = ${clientid}"},
        {**DATABASE, "query": "SELECT * FROM acl WHERE username = ${username}"},
    )
    config["mqtt"] = {"client_attrs_init": [{"expression": "nth(1, tokens(clientid, '-'))", "set_as_attr": "site"}]}
    assert [warning.split(" trusts")[0].removeprefix("warning: ") for warning in check(tmp_path, config)] == [
        *[f"rule {number} of the file source" for number in (1, 2, 3)],
        "rule 1 of acl.conf",
        "the query of the postgresql source",
    ]


def test_a_query_by_the_client_id_is_refused_where_it_must_grant_access(tmp_path):
    config = sources({**DATABASE, "query": "SELECT * FROM acl WHERE clientid = ${clientid}"})
    assert not is_refused(tmp_path, config), "only this machine can connect"
    config["authentication"] = [BUILT_IN]
    assert is_refused(tmp_path, config)
    assert not is_refused(tmp_path, merge(config, {"authorization": {"no_match": "allow"}}))


def test_a_running_node_refuses_new_rules_and_keeps_stored_ones(sluice, client, tmp_path):
    def refuses(method, path, body):
        reply = node.api.request(method, path, body)
        return reply.status == 400 and "allow_unverified_names" in reply.text

    listed = tmp_path / "acl.yaml"
    listed.write_text(json.dumps([SAFE]))
    node = serve(sluice, config=sources({"type": "file", "path": str(listed)}))
    node.api.post("authentication", BUILT_IN)
    for options in ([], ["--first"]):
        added = node.ctl("acl", "add", "all", *options, json.dumps(OWN), check=False)
        assert added.returncode != 0 and "use ${username} instead" in added.stderr
    assert refuses("PUT", f"{RULES}/clients/c1", {"rules": [SAFE]})
    assert refuses("POST", "authorization/sources", {**HTTP_SOURCE, "body": {"id": "${clientid}"}})
    assert refuses("PUT", "authentication/password_based:built_in_database", BY_CLIENT_ID)
    listed.write_text(json.dumps([OWN]))
    assert "allow_unverified_names" in node.ctl("access", "reload", check=False).stderr
    assert node.api.get("authorization/warnings")["data"] == []

    listed.write_text(json.dumps([SAFE]))
    node.ctl("acl", "add", "all", json.dumps(SAFE))
    node.ctl("users", "add", "ann", "pw")
    node.terminate()
    (node.data / "acl.json").write_text(json.dumps({"acl": [{"for": "all", "name": "", "rules": [OWN]}]}))
    client(node.start(), "pump", username="ann", password="pw").subscribe("devices/pump/#")
    node.api.post(f"{RULES}/all", {"rules": [SAFE, OWN]}, 204)
    assert refuses("POST", f"{RULES}/all", {"rules": [OWN, {**OWN, "topic": "more/${clientid}"}]})
    assert refuses("POST", f"{RULES}/all", {"rules": [SAFE, {**OWN, "topic": "more/${clientid}"}]})
    assert "access_rule_trusts_name" in doctor.codes(doctor.examine(node))


def test_a_mountpoint_is_judged_by_the_logins_of_its_listener(tmp_path):
    def warnings(mountpoint, authenticator):
        listeners = {**ONE_OPEN, "a": {**ONE_OPEN["a"], "mountpoint": mountpoint}}
        return check(tmp_path, {"authentication": [authenticator], "listeners": {"tcp": listeners}})

    (warning,) = warnings("devices/${clientid}/", BUILT_IN)
    assert "the mountpoint of tcp:a trusts the client id, which clients choose freely on tcp:a; " in warning
    assert warnings("devices/${username}/", BUILT_IN) == []
    assert warnings("devices/${clientid}/", BY_CLIENT_ID) == []


def test_the_log_the_command_line_and_the_api_warn_of_an_accepted_risk(sluice):
    node = serve(sluice, config={**inline(SAFE, OWN), **ANY_NAME})
    node.wait_for_output("rule 2 of the file source trusts the client id")
    node.api.post("authentication", BUILT_IN)
    node.api.post("authorization/sources", {"type": "built_in_database"}, 204)

    added = node.ctl("acl", "add", "username", "pump", json.dumps(OWN), "--json")
    assert json.loads(added.stdout) == {"result": "ok"}
    assert added.stderr.startswith("warning: rule 1 of the built-in rules for username pump trusts the client id")
    added = node.ctl("acl", "add", "username", "pump", json.dumps(SAFE))
    assert (added.stdout, added.stderr) == ("ok\n", "")

    reply = node.api.request("PUT", f"{RULES}/clients/c1", {"rules": [SAFE]})
    assert reply.status == 204
    assert "user_id_type: clientid" in reply.headers["sluice-warning"]
    stored = node.api.get(f"{RULES}/users/pump")
    assert [(each["rule"], each["listeners"]) for each in stored["warnings"]] == [(1, ["tcp:default"])]
    node.api.put(f"{RULES}/users/pump", stored, 204)
    listed = node.api.get("authorization/warnings")["data"]
    assert [each["source"] for each in listed] == ["file", "built_in_database", "built_in_database"]
    assert run_sluice("config", "show", "-c", str(node.config)).stderr.count("trusts the client id") == 3
    node.ctl("access", "reload")
    wait_for(lambda: "built-in rules for clientid c1 trusts" in node.output)

    node.api.put("authentication/password_based:built_in_database", BY_CLIENT_ID, 204)
    assert {each["name"] for each in node.api.get("authorization/warnings")["data"]} == {"username"}
    assert "sluice-warning" not in node.api.request("PUT", f"{RULES}/clients/c1", {"rules": [OWN]}).headers
