"""Planning, renaming, duplicating and sharing objects; their forms; and resending a logged request."""

import pytest

from support.api import MASK, brokers, serve
from support.mqtt import unique
from support.waiting import wait_for

TOKEN = "Bearer s3cret-s3cret"
FILE = """version: 1
webhooks:
  filed: {trigger: never, url: "http://127.0.0.1:1/"}
"""


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules={"filed.yaml": FILE})


def edit(verb: str, kind: str, name: str, type_: str = "", to: str | None = None, **members) -> dict:
    return {"verb": verb, "key": {"kind": kind, "type": type_, "name": name}, "name": to, **members}


def plan(node, *edits: dict) -> list[tuple]:
    return [(each["name"], each["effect"], each["rows"]) for each in node.api.post("operations/objects.plan", edits)]


def apply(node, *edits: dict) -> None:
    node.api.post("operations/objects.edit", edits)


def refusal(node, *edits: dict) -> str:
    planned, applied = (node.api.request("POST", f"operations/objects.{verb}", edits) for verb in ("plan", "edit"))
    assert planned.status == applied.status >= 400 and planned.text == applied.text
    return applied.value["message"]


def webhook(receiver) -> dict:
    headers = {"authorization": TOKEN, "x-topic": "${topic}"}
    return {"url": f"{receiver.url}/in?a=1", "headers": headers, "retry": {"initial": "20ms", "max": "50ms"}}


def queue_rows(node, sink: str, topic: str) -> None:
    node.api.post(f"actions/{sink}/pause", status=204)
    for number in range(3):
        node.api.publish(topic, str(number), qos=1)
    wait_for(lambda: node.api.get(f"sinks/{sink}")["queued"] == 3)


def delivered(node, sink: str, receiver) -> list[str]:
    node.api.post(f"actions/{sink}/resume", status=204)
    wait_for(lambda: len(receiver.accepted) >= 3)
    assert {(request.path, request.headers["Authorization"]) for request in receiver.accepted} == {("/in?a=1", TOKEN)}
    return [request.json["payload"] for request in receiver.accepted]


def test_a_plan_tells_what_happens_to_the_backlog_and_changes_nothing(node, faulty_receiver):
    name, receiver = unique("w"), faulty_receiver()
    definition = {"trigger": name, **webhook(receiver)}
    apply(node, edit("create", "webhook", name, definition=definition))
    queue_rows(node, name, name)
    assert plan(node, edit("delete", "webhook", name)) == [(name, "removed", 3)]
    assert plan(node, edit("disable", "webhook", name)) == [(name, "draining", 3)]
    assert plan(node, edit("update", "webhook", name, definition={**definition, "method": "put"})) == [
        (name, "changed", 3)
    ]
    assert plan(node, edit("duplicate", "webhook", name, to=unique("w"))) == []
    assert [entry["operation"] for entry in node.api.get("audit", limit=2)["data"]] == ["sinks.pause", "objects.edit"]
    assert delivered(node, name, receiver) == ["0", "1", "2"]


@pytest.mark.parametrize("kind", ["webhook", "rule", "action"])
def test_a_renamed_object_keeps_its_rows_and_secrets(node, faulty_receiver, kind):
    old, new, receiver = unique("old"), unique("new"), faulty_receiver()
    rule = {"sql": f'SELECT * FROM "{old}"', "actions": [{"webhook": webhook(receiver)}]}
    if kind == "webhook":
        apply(node, edit("create", kind, old, definition={"trigger": old, **webhook(receiver)}))
    elif kind == "rule":
        apply(node, edit("create", kind, old, definition=rule))
    else:
        apply(node, edit("create", "rule", f"{old}-user", definition=rule))
        apply(node, edit("share", "rule", f"{old}-user", to=old))
    queue_rows(node, old, old)
    rename = edit("rename", kind, old, "http" if kind == "action" else "", to=new)
    assert "removed" not in [effect for _, effect, _ in plan(node, rename)]
    apply(node, rename)
    assert delivered(node, new, receiver) == ["0", "1", "2"]
    if kind == "action":
        assert node.api.get(f"rules/{old}-user")["actions"] == [f"http:{new}"]
        assert [node.api.request("GET", f"connectors/http:{name}").status for name in (old, new)] == [404, 200]


def test_equal_actions_of_a_renamed_rule_keep_their_own_rows(node, faulty_receiver):
    old, new, receiver = unique("old"), unique("new"), faulty_receiver()
    actions = [{"webhook": webhook(receiver), "when": f"qos = {qos}"} for qos in (0, 1)]
    apply(node, edit("create", "rule", old, definition={"sql": f'SELECT * FROM "{old}"', "actions": actions}))
    queue_rows(node, f"http:{old}~2", old)
    apply(node, edit("rename", "rule", old, to=new))
    assert delivered(node, f"http:{new}~2", receiver) == ["0", "1", "2"]


def test_a_duplicated_action_has_its_own_connector_and_a_used_one_stays(node):
    rule, action, copy = unique("r"), unique("a"), unique("copy")
    definition = {"sql": 'SELECT * FROM "never"', "actions": {"webhook": "http://127.0.0.1:1/"}}
    apply(node, edit("create", "rule", rule, definition=definition))
    apply(node, edit("share", "rule", rule, to=action))
    apply(node, edit("duplicate", "action", action, "http", to=copy))
    assert [node.api.get(f"actions/http:{name}")["connector"] for name in (action, copy)] == [action, copy]
    user = {"trigger": "never", "url": "http://127.0.0.1:1/", "dead_letter": [f"http:{copy}"]}
    apply(node, edit("create", "webhook", rule, definition=user))
    assert f"is used by webhook:{rule}" in refusal(node, edit("delete", "action", copy, "http"))


def test_a_duplicate_is_disabled_and_has_the_secrets(node, faulty_receiver):
    name, copy, receiver = unique("w"), unique("copy"), faulty_receiver()
    apply(node, edit("create", "webhook", name, definition={"trigger": name, **webhook(receiver)}))
    apply(node, edit("duplicate", "webhook", name, to=copy))
    assert node.api.get(f"sinks/{copy}")["enable"] is False
    apply(node, edit("disable", "webhook", name), edit("enable", "webhook", copy))
    node.api.publish(name, "x")
    wait_for(lambda: node.api.get(f"sinks/{copy}")["success"] == 1)
    assert [request.headers["Authorization"] for request in receiver.seen] == [TOKEN]


def test_a_shared_action_keeps_its_rows_and_its_secret_stays_with_the_server(node, faulty_receiver):
    rule, action, receiver = unique("r"), unique("a"), faulty_receiver()
    actions = [{"republish": {"topic": "out"}}, {"webhook": webhook(receiver), "when": "qos = 1"}]
    apply(node, edit("create", "rule", rule, definition={"sql": f'SELECT * FROM "{rule}"', "actions": actions}))
    queue_rows(node, rule, rule)
    apply(node, edit("share", "rule", rule, to=action, index=1))
    assert node.api.get(f"rules/{rule}")["actions"][1] == {"use": f"http:{action}", "when": "qos = 1"}
    assert plan(node, edit("disable", "action", action, "http")) == [(action, "disabled", 3)]
    assert delivered(node, action, receiver) == ["0", "1", "2"]
    assert receiver.accepted[0].headers["X-Topic"] == rule

    connector = node.api.post("operations/objects.show", edit("", "connector", action, "http")["key"])["definition"]
    assert MASK in connector["headers"]["authorization"]
    moved = {**connector, "url": "http://127.0.0.1:1"}
    for changed in (moved, {**connector, "proxy": "http://127.0.0.1:1"}):
        assert "another destination" in refusal(node, edit("update", "connector", action, "http", definition=changed))


def test_a_refused_edit_changes_nothing(node):
    name, other = unique("w"), unique("w")
    for each in (name, other):
        url = "http://127.0.0.1:1/?token=s3cret-s3cret"
        apply(node, edit("create", "webhook", each, definition={"trigger": "never", "url": url}))
    assert "already exists" in refusal(
        node, edit("disable", "webhook", name), edit("rename", "webhook", name, to=other)
    )
    assert "read-only" in refusal(node, edit("rename", "webhook", "filed", to=unique("w")))
    assert "already exists in" in refusal(node, edit("rename", "webhook", name, to="filed"))
    assert "a name must be" in refusal(node, edit("duplicate", "webhook", name, to="<b>"))
    assert "holds a secret" in refusal(node, edit("share", "webhook", name, to=unique("a")))
    assert "no inline action" in refusal(node, edit("share", "webhook", name, to=unique("a"), index=-1))
    assert "1 to 16" in refusal(node)
    assert node.api.get(f"webhooks/{name}")["enable"] is True


def test_the_forms_have_the_declared_keys(node):
    forms = node.api.role("viewer").get("rule_forms")
    assert {"webhook", "archive", "republish", "inline:file", "action:pgsql", "connector:mqtt"} <= forms.keys()
    keys = {key["name"]: key for key in forms["inline:pgsql"]}
    assert keys["sql"]["required"] and keys["password"]["secret"] and "connector" not in keys
    assert {"name": "on_full", "kind": "choice"}.items() <= next(
        key for key in keys["buffer"]["fields"] if key["name"] == "on_full"
    ).items()


@pytest.mark.parametrize("body", [None, {"n": "${payload.n}", "rule": "${topic}"}])
def test_a_logged_request_is_resent_as_it_was(node, faulty_receiver, body):
    name, receiver = unique("w"), faulty_receiver()
    node.api.post("webhooks", {"name": name, "trigger": name, "body": body, **webhook(receiver)}, 201)
    node.api.publish(name, '{"n": 1.50}')
    logged = wait_for(lambda: node.api.get(f"actions/{name}/deliveries")["data"])[0]
    assert node.api.post(f"actions/{name}/resend", {"webhook_id": logged["id"]})["response"]["status"] == 200
    first, second = ((each.headers["Webhook-Id"], each.headers["X-Topic"], each.body) for each in receiver.seen)
    assert first == second
    assert "has no request" in node.api.request("POST", f"actions/{name}/resend", {"webhook_id": "0"}).text


def test_a_batch_is_not_resent_in_part(node, faulty_receiver):
    name, receiver = unique("w"), faulty_receiver()
    node.api.post("webhooks", {"name": name, "trigger": name, "batch": {"max_messages": 9}, **webhook(receiver)}, 201)
    queue_rows(node, name, name)
    node.api.post(f"actions/{name}/resume", status=204)
    logged = wait_for(lambda: node.api.get(f"actions/{name}/deliveries")["data"])[0]
    assert (
        "first row of a batch" in node.api.request("POST", f"actions/{name}/resend", {"webhook_id": logged["id"]}).text
    )
    assert len(receiver.seen) == 1
