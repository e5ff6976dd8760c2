"""`POST /authorization/check` agrees with what a client gets, and names the rule that decides."""

import pytest

from support.api import brokers, serve
from support.mqtt import Client

RULES = "authorization/sources/built_in_database/rules"
CONFIG = {
    "allow_unverified_names": True,
    "authentication": [{"mechanism": "password_based", "backend": "built_in_database"}],
    "authorization": {
        "no_match": "deny",
        "sources": [
            {"type": "built_in_database"},
            {"type": "file", "rules": '{deny, all, all, ["x"]}. {allow, {ipaddr, "127.0.0.1"}, all, ["local/#"]}.'},
        ],
    },
}


def rule(permission: str, topic: str, action: str = "all") -> dict:
    return {"permission": permission, "action": action, "topic": topic}


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        started = serve(start, config=CONFIG)
        for user in ("meter", "root"):
            record = {"user_id": user, "password": "pw", "is_superuser": user == "root"}
            started.api.post("authentication/password_based:built_in_database/users", record, 201)
        own = [rule("deny", "own/+/secret"), rule("allow", "own/${clientid}/#")]
        started.api.post(f"{RULES}/users", [{"username": "meter", "rules": own}], 204)
        started.api.post(f"{RULES}/all", {"rules": [rule("allow", "news", "subscribe")]}, 204)
        yield started


def check(node, topic: str, action: str = "publish", **client) -> tuple:
    found = node.api.post("authorization/check", {"clientid": "m1", "action": action, "topic": topic, **client})
    return found["allowed"], found["source"], found["subject_kind"], found["rule_number"]


@pytest.mark.parametrize(
    ("action", "topic", "expected"),
    [
        ("publish", "own/m1/a", (True, "built_in_database", "username", 2)),
        ("publish", "own/m1/secret", (False, "built_in_database", "username", 1)),
        ("publish", "$delayed/60/own/m1/secret", (False, "built_in_database", "username", 1)),
        ("publish", "news", (False, "default", None, None)),
        ("subscribe", "$share/g/news", (True, "built_in_database", "all", 1)),
        ("subscribe", "local/+", (True, "file", None, 2)),
    ],
)
def test_the_answer_is_what_the_client_gets(node, action, topic, expected):
    assert check(node, topic, action, username="meter", peerhost="127.0.0.1") == expected
    with Client(node.port, "m1", version=5, username="meter", password="pw") as client:
        assert check(node, topic, action) == expected
        code = client.publish(topic, "x", qos=1) if action == "publish" else client.subscribe(topic)[0]
        assert (code < 0x80) == expected[0]


def test_superusers_and_bans(node):
    assert check(node, "x", username="root") == (True, "superuser", None, None)
    node.api.post("banned", {"as": "clientid", "who": "banned"})
    assert check(node, "x", clientid="banned", username="root") == (False, "banned", None, None)


def test_a_check_is_not_counted_and_bad_input_is_refused(node):
    before = node.api.get("authorization/sources/built_in_database/status")["metrics"]["total"]
    check(node, "own/m1/a", username="meter")
    assert node.api.get("authorization/sources/built_in_database/status")["metrics"]["total"] == before
    good = {"clientid": "m1", "action": "publish", "topic": "a"}
    for bad in ({"topic": "a/#"}, {"topic": ""}, {"qos": 3}, {"peerhost": "here"}, {"action": "read"}, {"user": "a"}):
        assert node.api.request("POST", "authorization/check", {**good, **bad}).status == 400, bad
    assert node.api.role("viewer").request("POST", "authorization/check", good).status == 403
