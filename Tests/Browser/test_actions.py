"""Actions from generated forms; reusing, renaming and duplicating them; their backlog; and drafts."""

import json

from playwright.sync_api import expect

from scene import MARKUP, add_webhook, publish
from support.api import PASSWORD
from support.mqtt import Client, unique
from support.waiting import wait_for

REMOVED = (
    "{name}: {n} queued row becomes a dead letter, which you can replay."
    "|{name}: {n} queued rows become dead letters, which you can replay."
)


def new_rule(tab, name: str) -> None:
    tab.go("new-rule")
    tab.fill({"SQL": f'SELECT * FROM "{name}/#"', "Rule id": name})


def save_rule(tab, name: str) -> None:
    tab.submit("Save", {})
    expect(tab.page.locator("h1")).to_have_text(name)
    tab.wait_until_loaded()


def add_action(tab, kind: str, values: dict[str, str]) -> None:
    tab.open_dialog("Add an action")
    tab.confirm(kind)
    item = tab.main.locator(".action-list > div").last
    item.evaluate("(element) => element.querySelectorAll('details').forEach((fold) => (fold.open = true))")
    for key, value in values.items():
        item.locator(f'[data-key="{key}"]').fill(value)


def test_a_rule_gets_actions_with_their_options_and_shares_one(lone_node, open_tab, receiver):
    tab = open_tab(lone_node)
    new_rule(tab, "first")
    headers = f"Authorization: Bearer s3cret\nx-note: {MARKUP}"
    add_action(tab, "Webhook", {"url": receiver.url, "headers": headers, "body": MARKUP, "retry.max": "7s"})
    add_action(tab, "Republish", {"topic": f"out/{MARKUP}", "payload": MARKUP, "qos": "1", "retain": "true"})
    add_action(tab, "File", {"path": "files/rows.txt", "template": MARKUP})
    tab.field("format").select_option("raw")
    save_rule(tab, "first")
    assert lone_node.api.get("rules/first")["actions"][0]["webhook"]["retry"] == {"max": "7s"}
    assert "s3cret" not in tab.page.content()

    new_rule(tab, "second")
    tab.open_dialog("Add an action")
    tab.field("Or an existing action").select_option(label="first #1 (Webhook)")
    tab.submit("Use", {"New name": "shop"}, "Reuse")
    save_rule(tab, "second")
    for name in ("first", "second"):
        publish(lone_node, f"{name}/a", ["{}"])
    wait_for(lambda: len(receiver.seen) == 2)
    sent = {(request.headers["Authorization"], request.headers["X-Note"], request.body) for request in receiver.seen}
    assert sent == {("Bearer s3cret", MARKUP, MARKUP.encode())}
    with Client(lone_node.port, "late", version=5) as subscriber:
        subscriber.subscribe("out/#", qos=1)
        message = subscriber.message()
        assert (message.payload.decode(), message.qos, message.retain) == (MARKUP, 1, True)
    rows = lone_node.folder / "data/files/rows.txt"
    wait_for(lambda: rows.exists() and rows.read_text() == f"{MARKUP}\n")

    tab.card("Actions").get_by_role("link", name="shop").click()
    tab.rows.first.get_by_role("button", name="Resend").click()
    expect(tab.dialog).to_contain_text("HTTP 200")
    assert receiver.seen[2].headers["Webhook-Id"] == receiver.seen[1].headers["Webhook-Id"]
    tab.confirm("Close")
    tab.link("Settings").click()
    tab.field("parameters.body").fill("changed")
    tab.click("Save")
    expect(tab.button("Discard changes")).to_be_hidden()
    publish(lone_node, "second/a", ["{}"])
    wait_for(lambda: receiver.seen[-1].body == b"changed")


def test_a_named_action_is_created_with_its_connector_and_deleted_with_it(nodes, tab):
    name = unique("bridge")
    tab.go("actions")
    tab.link("New action").click()
    tab.link("MQTT").click()
    expect(tab.field("server")).to_be_visible()
    server = f"127.0.0.1:{nodes[1].port}"
    tab.fill({"Name": name, "server": server, "username": MARKUP, "password": MARKUP, "parameters.topic": MARKUP})
    tab.click("Save")
    expect(tab.page.locator("h1")).to_have_text(name)
    assert nodes[0].api.get(f"connectors/mqtt:{name}")["username"] == MARKUP
    tab.link("Settings").click()
    expect(tab.field("parameters.topic")).to_have_value(MARKUP)
    tab.allow_status(404)  # a poll may follow the deletion
    tab.submit("Delete", {}, "Delete")
    expect(tab.page.locator("h1")).to_have_text("Actions")
    assert nodes[0].api.request("GET", f"connectors/mqtt:{name}").status == 404


def test_the_backlog_is_shown_before_each_change_and_follows_a_rename(nodes, open_tab, receiver):
    name, renamed = unique("slow"), unique("renamed")
    receiver.fault = lambda *_: 503
    add_webhook(nodes, name, receiver.url, retry={"initial": "50ms", "max": "100ms"})
    publish(nodes[2], f"{name}/a", [str(number) for number in range(5)])
    tab = open_tab(nodes[0])
    tab.allow_status(404)  # a poll may follow the rename
    tab.go("actions", name)
    expect(tab.figure("Queued")).to_have_text("5")
    tab.link("Settings").click()
    expect(tab.button("Delete")).to_be_visible()
    tab.open_dialog("Delete")
    expect(tab.dialog).to_contain_text(tab.t(REMOVED, name=name, n=5))
    tab.confirm("Cancel")

    switch = tab.main.get_by_role("switch")
    switch.click()
    expect(tab.dialog).to_contain_text("5 queued rows are still sent")
    tab.confirm("Disable")
    expect(tab.main.locator(".page-header .badge")).to_have_text("Disabled")
    switch.click()
    expect(switch).to_be_checked()

    tab.submit("Rename", {"New name": renamed}, "Rename")
    expect(tab.dialog).to_contain_text("5 queued rows are sent with the new settings")
    tab.confirm("Rename")
    expect(tab.page.locator("h1")).to_have_text(renamed)
    receiver.fault = lambda *_: None
    wait_for(lambda: {json.loads(request.body)["payload"] for request in receiver.accepted} == set("01234"))
    tab.wait_until_loaded()
    tab.submit("Duplicate", {}, "Duplicate")
    expect(tab.page.locator("h1")).to_have_text(f"{renamed}-copy")
    expect(switch).not_to_be_checked()
    tab.field("URL").fill(f"{receiver.url}/copy")
    tab.click("Rename")
    tab.shows("Save or discard your changes first.")
    switch.click()
    expect(switch).to_be_checked()
    tab.click("Save")
    tab.shows("No requests yet")
    copy = nodes[0].api.get(f"webhooks/{renamed}-copy")
    assert (copy["url"], copy["enable"]) == (f"{receiver.url}/copy", True)


def test_a_rule_shows_its_failing_action_and_its_last_error(nodes, tab, receiver):
    name = unique("failing")
    receiver.fault = lambda *_: 400
    rule = {"id": name, "sql": f'SELECT payload.a + 1 AS n FROM "{name}/#"', "actions": [{"webhook": receiver.url}]}
    nodes[0].api.post("rules", rule, 201)
    publish(nodes[0], f"{name}/{MARKUP}", ['{"a": 1}', "not JSON"], f"device {MARKUP}")
    tab.go("rules", name)
    expect(tab.main.locator(".notice.bad").first).to_contain_text("Its actions have 1 dead letter.")
    for subject in (f"device {MARKUP}", f"{name}/{MARKUP}"):
        expect(tab.main.locator(".notice").get_by_role("link", name=subject)).to_be_visible()
    tab.main.locator(".notice").get_by_role("link", name=f"{name} #1").click()
    receiver.fault = lambda *_: None
    tab.click("Resend")
    expect(tab.row("Delivered")).to_have_count(1)
    wait_for(lambda: nodes[0].api.get(f"sinks/{name}")["dead_letters"] == 0)
    tab.allow_status(404)  # its dead letter is gone
    tab.click_in(tab.row("Refused"), "Resend")
    expect(tab.dialog).to_contain_text("HTTP 200")


def test_a_draft_outlasts_a_link_the_language_and_the_login(nodes, tab):
    sql = f"SELECT '{MARKUP}' AS a FROM \"draft\""
    tab.go("new-rule")
    tab.field("SQL").fill(sql)
    add_action(tab, "Webhook", {"url": "http://127.0.0.1:1/"})
    tab.link("Clients").click()
    tab.page.go_back()
    tab.shows("Your unsaved changes were restored.")
    tab.page.get_by_role("button", name="中文").click()
    tab.language = "zh-CN"
    tab.shows("Your unsaved changes were restored.")
    tab.allow_status(401)
    tab.page.evaluate("localStorage['sluice:/:login'] = localStorage['sluice:/:login'].replace(/n\": \"/, '$&x')")
    tab.sign_in(password=PASSWORD)
    expect(tab.field("SQL")).to_have_value(sql)
    expect(tab.field("url")).to_have_value("http://127.0.0.1:1/")
    tab.click("Discard changes")
    expect(tab.field("SQL")).not_to_have_value(sql)
