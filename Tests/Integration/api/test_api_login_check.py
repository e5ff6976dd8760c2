"""Trying a login, and drafts of authenticators and authorizers, without changing or counting anything."""

from support.access import BUILT_IN, connack, token
from support.api import MASK, serve
from support.broker import free_port
from support.cluster import alarms
from support.waiting import wait_for

USERS = "password_based:built_in_database"
HTTP = "password_based:http"


def check(api, **login):
    """The reason of a refusal, and each authenticator's answer."""
    result = api.post("authentication/check", login)
    assert result["allowed"] == ("reason" not in result)
    return result.get("reason"), [(step["id"], step["answer"]) for step in result["steps"]]


def test_a_login_is_checked_as_its_listener_would(sluice):
    jwt = {"mechanism": "jwt", "secret": "${env:KEY}"}
    listeners = {
        "inner": {"bind": "127.0.0.1:0", "enable_authn": False},
        "tokens": {"bind": f"127.0.0.1:{free_port()}", "authentication": [jwt]},
    }
    config = {"authentication": [BUILT_IN, jwt], "listeners": {"tcp": listeners}}
    node = serve(sluice, config=config, env={"KEY": "key"})
    api, ann = node.api, {"listener": "tcp:default", "username": "ann"}
    api.post("operations/users.add", {"user_id": "ann", "password": "canary"})
    assert check(api, **ann, password="canary") == (None, [(USERS, "allow")])
    assert check(api, **ann, password="wrong") == ("wrong_password", [(USERS, "deny")])
    assert check(api, listener="tcp:default", password=token({})) == (None, [(USERS, "ignore"), ("jwt", "allow")])
    assert check(api, listener="tcp:tokens", password="canary") == ("invalid_token", [("jwt", "ignore")])
    assert api.post("authentication/check", {"listener": "tcp:inner"})["is_anonymous"]
    api.post("banned", {"as": "username", "who": "ann"})
    assert check(api, **ann, password="canary") == ("banned", [])

    assert api.get(f"authentication/{USERS}/status")["metrics"]["total"] == 0
    assert api.error("POST", "authentication/check", {"listener": "tcp:none"}) == (404, "NOT_FOUND")
    assert api.error("POST", "authentication/check", {"peerhost": "nowhere"}) == (400, "BAD_REQUEST")
    assert api.error("POST", "authentication/check", {"user": "ann"}) == (400, "BAD_REQUEST")
    audit = api.request("GET", "audit").text
    assert "access.check-login" in audit and "canary" not in audit


def test_a_draft_is_tried_with_the_stored_secret_only_at_its_address(sluice, service):
    statuses = [204]
    own, other = service(lambda _: statuses[0]), service(lambda _: 204)
    node = serve(sluice)
    api = node.api
    entry = {"mechanism": "password_based", "backend": "http", "url": own.url, "headers": {"x-key": "canary"}}
    assert check(api, draft={"definition": entry}) == (None, [(HTTP, "allow")])
    assert api.get("authentication") == []

    shown = api.post("authentication", entry)
    assert shown["headers"] == {"x-key": MASK}
    assert check(api, draft={"id": HTTP, "definition": shown | {"enable": False}}) == (None, [(HTTP, "allow")])
    assert own.seen[-1]["headers"]["x-key"] == "canary"
    for draft in ({"id": HTTP, "definition": shown | {"url": other.url}}, {"definition": shown}):
        assert "send the secret" in api.post("authentication/check", {"draft": draft}, 400)["message"]
    assert other.seen == []
    file = {"mechanism": "password_based", "backend": "file", "path": "keys.txt"}
    assert api.error("POST", "authentication/check", {"draft": {"definition": file}}) == (403, "UNAUTHORIZED_ROLE")

    statuses[0] = 500
    assert connack(node.port) == 0x88
    assert api.get(f"authentication/{HTTP}/status")["status"] == "disconnected"
    wait_for(lambda: alarms(node) == [f"authentication:1:{HTTP}"])
    statuses[0] = 204
    assert connack(node.port) == 0
    wait_for(lambda: not alarms(node))

    def authorize(definition, topic):
        request = {"clientid": "c", "action": "publish", "topic": topic}
        return api.post("operations/access.check-draft", {"draft": {"definition": definition}, "request": request})

    rules = {"type": "file", "rules": '{deny, all, all, ["closed"]}.'}
    assert [authorize(rules, topic)["source"] for topic in ("closed", "other")] == ["file", "default"]
    unreachable = authorize({"type": "http", "url": f"http://127.0.0.1:{free_port()}/"}, "t")
    assert unreachable["failed"] and unreachable["error"]
    assert api.get("authorization/sources")["sources"] == []
