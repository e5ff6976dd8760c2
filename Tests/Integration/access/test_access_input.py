"""Tokens, answers of HTTP services and key sets: missing or unexpected input never widens access."""

import base64
import json
import time

import pytest

from support.access import ANY_NAME, Body, acl, connack, suback, token
from support.api import serve
from support.waiting import wait_for

ACCEPTED, NO_SUBSCRIBERS, BAD_CREDENTIALS, NOT_AUTHORIZED, UNAVAILABLE = 0, 0x10, 0x86, 0x87, 0x88
JWT = {"mechanism": "jwt", "secret": "${env:KEY}"}
FORM = "application/x-www-form-urlencoded"


def http(service, **more):
    entry = {"mechanism": "password_based", "backend": "http", "url": service.url, "body": {"p": "${password}"}}
    return {"authentication": [{**entry, **more}]}


def key_set(*names):
    """A JWK set in which each key's secret is its name."""
    secrets = {name: base64.urlsafe_b64encode(name.encode()).decode().rstrip("=") for name in names}
    return 200, {"keys": [{"kty": "oct", "kid": name, "k": secret} for name, secret in secrets.items()]}


def login_with_key(broker, name):
    return connack(broker.port, username="ann", password=token({}, name.encode(), kid=name))


@pytest.mark.parametrize("source", ["jwt", "http"])
def test_malformed_rights_refuse_the_login_and_are_logged(sluice, client, service, source):
    if source == "jwt":
        broker, password, expiry = sluice({"authentication": [JWT]}, env={"KEY": "key"}), token, "exp"
    else:
        asked = service(lambda request: (200, {"result": "allow", **json.loads(request["body"]["p"])}))
        broker, password, expiry = sluice(http(asked)), json.dumps, "expire_at"
    later = int(time.time()) + 3600
    rule = {"permission": "allow", "action": "publish"}
    for claims in ({"acl": [rule]}, {expiry: later * 1000}):
        assert connack(broker.port, username="ann", password=password(claims)) != ACCEPTED, claims
    for claims in ({"acl": None}, {expiry: None}):
        is_accepted = connack(broker.port, username="ann", password=password(claims)) == ACCEPTED
        assert is_accepted == (source == "http"), claims
    broker.wait_for_output("topic.* is missing")
    broker.wait_for_output("not milliseconds")
    claims = {"acl": [{**rule, "topic": "all"}], expiry: later}
    ann = client(broker, version=5, username="ann", password=password(claims))
    assert [ann.publish(name, qos=1) for name in ("all", "t", "$SYS/t")] == [NO_SUBSCRIBERS, *[NOT_AUTHORIZED] * 2]


def test_a_client_that_stays_connected_loses_the_rights_of_its_expired_token(sluice, client):
    config = {"authentication": [{**JWT, "disconnect_after_expire": False}],
              **acl("", {"permission": "allow", "topic": "open"})}
    broker = sluice(config, env={"KEY": "key"})
    expiry = int(time.time()) + 4
    with_rules, superuser, plain = (
        client(broker, version=5, keepalive=0, username="ann", password=token({"exp": expiry, **claims}))
        for claims in ({"acl": {"all": ["own/#"]}}, {"is_superuser": True}, {}))
    for holder in (with_rules, superuser):
        assert suback(holder, "own/in") == [0]
        # Repeated, so that both caches have the decision.
        assert [holder.publish("own/out", qos=1) for _ in range(3)] == [NO_SUBSCRIBERS] * 3
    wait_for(lambda: not broker.ask("subscriptions list"), 15, "the subscriptions to end")
    assert [holder.publish("own/out", qos=1) for holder in (with_rules, superuser)] == [NOT_AUTHORIZED] * 2
    codes = [each.publish("open", qos=1) for each in (with_rules, superuser, plain)]
    assert codes == [NOT_AUTHORIZED, NO_SUBSCRIBERS, NO_SUBSCRIBERS]


def test_users_with_numeric_subjects_do_not_share_sessions(sluice, client):
    broker = sluice({"authentication": [{**JWT, "from": "username"}]}, env={"KEY": "key"})
    client(broker, "shared", version=5, username=token({"sub": 1}))
    assert connack(broker.port, "shared", username=token({"sub": 2})) == 0x85
    assert connack(broker.port, username=token({"sub": ["ann"]})) == NOT_AUTHORIZED


def test_an_http_authenticator_works_as_the_emqx_dashboard_writes_it(sluice, service):
    asked = service(lambda request: 204)
    ssl = {"enable": False, "verify": "verify_peer", "versions": ["tlsv1.3", "tlsv1.2"], "ciphers": [], "depth": 10,
           "reuse_sessions": True, "secure_renegotiate": True, "log_level": "notice", "hibernate_after": "5s"}
    headers = {"accept": "application/json", "content-type": "application/json", "connection": "keep-alive",
               "x-user": "${username}", "authorization": "Bearer ${password}", "x-name": "${cert_common_name}"}
    broker = sluice(http(asked, ssl=ssl, headers=headers, connect_timeout="15s", enable_pipelining=100))
    assert connack(broker.port, username="josé", password="pw") == ACCEPTED
    sent = asked.seen[0]["headers"]
    assert sent["x-user"].encode("latin-1").decode() == "josé"
    assert [sent["authorization"], sent["x-name"]] == ["Bearer pw", ""]
    for username, password in [("admin ", "pw"), ("ann", "pw\r\nx-user: admin"), ("ann", "pw\0"), ("ann", b"\xff")]:
        assert connack(broker.port, username=username, password=password) == BAD_CREDENTIALS
    assert len(asked.seen) == 1, "a value that would arrive changed is not sent"


def test_form_encoded_answers_are_read(sluice, client, service):
    asked = service(lambda request: (200, Body(request["headers"]["x-type"], request["body"]["p"].encode())))
    authorizer = service(lambda request: (200, Body(FORM, b"result=" + request["body"]["t"].encode())))
    sources = [{"type": "http", "url": authorizer.url, "body": {"t": "${topic}"}}]
    broker = sluice({**http(asked, headers={"x-type": "${username}"}), "authorization": {"sources": sources}})
    later = int(time.time()) + 3600
    answers = {"result=allow\r\n": ACCEPTED, f"result=%61llow&expire_at={later}": ACCEPTED,
               "result=deny": BAD_CREDENTIALS, "result=deny&result=allow": UNAVAILABLE,
               "result=allow&a=%f": UNAVAILABLE,
               f"result=allow&expire_at={later}000": NOT_AUTHORIZED, "result=allow&acl=all": NOT_AUTHORIZED}
    assert {body: connack(broker.port, username=FORM, password=body) for body in answers} == answers
    assert connack(broker.port, username="text/html", password="result=allow") == UNAVAILABLE
    for flag, code in [("false", NOT_AUTHORIZED), ("true", NO_SUBSCRIBERS)]:
        answer = f"result=allow&is_superuser={flag}"
        opened = client(broker, version=5, username=FORM + "; charset=utf-8", password=answer)
        assert [opened.publish(name, qos=1) for name in ("allow", "deny")] == [NO_SUBSCRIBERS, code]


def test_an_unknown_key_triggers_one_refresh_of_the_key_set(sluice, service):
    names = ["first"]
    endpoint = service(lambda request: key_set(*names))
    broker = sluice({"authentication": [
        {"mechanism": "jwt", "use_jwks": True, "endpoint": endpoint.url, "headers": {"x-tenant": "a"}}]})
    assert login_with_key(broker, "first") == ACCEPTED
    names.append("second")
    assert login_with_key(broker, "second") == ACCEPTED
    assert [login_with_key(broker, f"unknown{number}") for number in range(10)] == [BAD_CREDENTIALS] * 10
    assert [request["headers"]["x-tenant"] for request in endpoint.seen] == ["a", "a"]


def test_a_login_with_a_known_key_does_not_wait_for_a_hanging_key_set(sluice, service):
    answers = [key_set("first")]
    endpoint = service(lambda request: answers.pop() if answers else None)
    broker = sluice({"authentication": [
        {"mechanism": "jwt", "use_jwks": True, "endpoint": endpoint.url, "refresh_interval": 1}]})
    wait_for(lambda: len(endpoint.seen) == 2, 10, "a refresh without a login")
    assert login_with_key(broker, "first") == ACCEPTED
    assert "Cannot read the JWT keys" not in broker.output, "the login ended before the refresh timed out"


def test_an_ignored_emqx_variable_is_reported_at_the_start(sluice):
    broker = sluice(env={"EMQX_LICENSE__KEY": "canary"})
    assert "EMQX_LICENSE__KEY is ignored" in broker.output and "canary" not in broker.output


RULES = "authorization/sources/built_in_database/rules"
BUILT_IN_RULES = {"authorization": {"sources": [{"type": "built_in_database"}]}}


def granted(subscriber):
    filters = ("all", "#", "$SYS/#")
    return [name for name, code in zip(filters, suback(subscriber, *filters), strict=True) if code == 0]


def test_a_rule_of_the_api_grants_only_the_topic_that_it_names(sluice, client):
    node, allow = serve(sluice, config=BUILT_IN_RULES), {"permission": "allow", "action": "subscribe"}
    for rule in (allow, {"permission": "allow", "topic": "t"}, {**allow, "all_topics": False}):
        node.api.post(f"{RULES}/all", {"rules": [rule]}, 400)
        node.api.put(f"{RULES}/clients/c", {"rules": [rule]}, 400)
        change = {"mode": "append", "lists": [{"kind": "all", "name": "", "rules": [rule]}]}
        node.api.post("operations/acl.change", change, 400)
    named = {"username": "named", "rules": [{**allow, "topic": "all"}]}
    node.api.post(f"{RULES}/users", [named], 204)
    assert node.api.get(f"{RULES}/users/named") == named
    node.ctl("acl", "add", "username", "typed", "{permission: allow, topic: all}")
    node.ctl("acl", "add", "username", "wide", "{permission: allow}")
    found = [granted(client(node, name, version=5, username=name)) for name in ("named", "typed", "wide")]
    assert found == [["all"], ["all"], ["all", "#", "$SYS/#"]]


def test_a_stored_shorthand_keeps_its_meaning_when_it_is_read_and_written_back(sluice, client):
    node = serve(sluice, config=BUILT_IN_RULES | ANY_NAME)
    node.terminate()
    stored = {"bare": {}, "one": {"topic": "all"}, "many": {"topics": "all"}}
    lists = [{"for": "username", "name": name, "rules": [{"permission": "allow", **stored[name]}]} for name in stored]
    (node.data / "acl.json").touch(0o600)
    (node.data / "acl.json").write_text(json.dumps({"acl": lists}))
    node.start()
    for name in stored:
        assert granted(client(node, name, version=5, username=name)) == ["all", "#", "$SYS/#"]
        shown = node.api.get(f"{RULES}/users/{name}")
        assert shown["rules"] == [{"permission": "allow", "action": "all", "all_topics": True}]
        node.api.put(f"{RULES}/clients/copy-{name}", {"rules": shown["rules"]}, 204)
        assert granted(client(node, f"copy-{name}", version=5)) == ["all", "#", "$SYS/#"]


def test_no_name_escapes_a_denial_or_widens_a_grant(sluice, client):
    rules = [
        {"permission": "deny", "topics": ["vault/${username}/#", "box/${clientid}"]},
        {"permission": "allow", "topics": ["vault/#", "box/#", "own/${username}/#"]},
    ]
    broker = sluice(acl(None, *rules))
    for name, level in {"north/7": "north/7", "+": "x", "#": "x", "/": "/"}.items():
        device = client(broker, name, version=5, username=name)
        filters = (f"vault/{level}/pin", "vault/#", f"box/{level}", f"own/{level}/a")
        assert suback(device, *filters) == [NOT_AUTHORIZED] * 4, name
    assert suback(client(broker, "c", version=5, username="north/7"), "vault/north/8/pin") == [0]
