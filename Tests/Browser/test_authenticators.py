"""The screens of the authenticators and the authorizers."""

import pytest
from playwright.sync_api import expect

from scene import MARKUP
from support.access import BUILT_IN, Service, connack, suback
from support.api import MASK, brokers, serve
from support.broker import free_port
from support.mqtt import Client
from tab import LANGUAGES
from test_every_screen import findings

CONSENT = "I understand that this opens access."
NOT_AUTHORIZED = 0x87


@pytest.fixture
def service():
    """Accepts the password `right`, until the test sets its `status`."""
    started = Service(lambda request: started.status or (204 if request["body"].get("password") == "right" else 403))
    started.status = None
    yield started
    started.stop()


def switch(tab, name: str):
    return tab.main.get_by_role("switch", name=tab.t("Enable {name}", name=tab.t(name)))


def error_of(tab, field: str):
    return tab.field(field).locator("+ .field-error")


@pytest.mark.parametrize("language", LANGUAGES)
def test_an_authenticator_is_tested_added_edited_and_removed(lone_node, open_tab, service, language):
    tab = open_tab(lone_node, language)
    tab.go("access", tab="authenticators")
    tab.open_dialog("Add an authenticator")
    tab.field("Type").select_option("password_based:http")
    expect(tab.dialog.locator(".field-error")).to_have_count(0)
    tab.click("Save")
    expect(error_of(tab, "url")).to_have_text(tab.t("This field is required."))
    tab.dialog.locator("summary", has_text=tab.t("All options")).click()
    tab.fill({"url": service.url, "headers": "x-key: canary", "pool_size": "0"})
    expect(error_of(tab, "pool_size")).to_contain_text("Enter an integer" if language == "en" else "请输入")
    tab.field("pool_size").fill("")
    assert findings(tab) == []
    tab.open_dialog("Test")
    tab.fill({"User name": MARKUP, "Password or token": "wrong"})
    tab.click("Test the login")
    tab.shows("The service has refused the client.")
    tab.confirm("Close")

    with Client(lone_node.port, "anonymous") as anonymous:
        tab.open_dialog("Save")
        count = "{n} client without a login will be disconnected.|{n} clients without a login will be disconnected."
        tab.shows(count, n=1)
        tab.confirm("Add")
        anonymous.wait_closed()
    row = tab.row(tab.t("HTTP service"))
    expect(row).to_contain_text(tab.t("Idle"))
    tab.click_in(row, "Edit")
    expect(tab.field("headers")).to_have_value(f"x-key: {MASK}")
    tab.field("method").select_option("post")
    tab.confirm("Save")
    tab.fill({"User name": MARKUP, "Password or token": "right"})
    tab.click("Test the login")
    expect(tab.card("Test a login").get_by_role("status")).to_contain_text(tab.t("Allowed"))
    assert service.seen[-1]["headers"]["x-key"] == "canary"

    device = Client(lone_node.port, "device", username="ann", password="right")
    service.status = 503
    assert connack(lone_node.port, username="ann", password="right") == 0x88
    tab.go("access", tab="authenticators")
    expect(row).to_contain_text(f"{tab.t('Failing')}it answered with HTTP 503")
    assert findings(tab) == []

    tab.click_in(row, "Delete")
    tab.shows("These listeners will accept every client without a login: {names}.", names="tcp:default")
    tab.click("Delete")
    tab.shows("Tick this to go on.")
    assert connack(lone_node.port) != 0
    tab.field(CONSENT).check()
    tab.confirm("Delete")
    tab.shows("No authenticators")
    assert connack(lone_node.port) == 0
    with device:
        device.ping()


def test_entries_of_the_configuration_are_read_only_and_a_viewer_changes_nothing(open_tab, service):
    own = {"bind": f"127.0.0.1:{free_port()}", "authentication": [{"mechanism": "jwt", "secret": "${env:KEY}"}]}
    config = {"authentication": [BUILT_IN], "listeners": {"tcp": {"tokens": own}}}
    with brokers() as start:
        node = serve(start, config=config, env={"KEY": "canary"})
        entry = {"mechanism": "password_based", "backend": "http", "url": f"{service.url}/canary"}
        node.api.post("authentication", entry | {"headers": {"x-site": "canary"}})
        tab = open_tab(node)
        tab.go("access", tab="authenticators")
        expect(tab.row("Built-in users")).to_contain_text("Read-only")
        expect(switch(tab, "Built-in users")).to_be_disabled()
        tab.click_in(tab.row("HTTP service"), "Move up")
        tab.confirm("Move up")
        expect(tab.rows.first).to_contain_text("1. HTTP service")
        assert [each["backend"] for each in node.api.get("authentication")] == ["http", "built_in_database"]
        switch(tab, "HTTP service").click()
        tab.shows("The remaining authenticators decide alone")
        tab.confirm("Disable")
        expect(tab.row("HTTP service")).to_contain_text("Disabled")

        viewer = open_tab(node, role="viewer")
        viewer.go("access", tab="authenticators")
        expect(viewer.card("Authenticators of tcp:tokens")).to_contain_text("1. JWT")
        names = ["HTTP service", "Built-in users", "JWT"]
        expect(viewer.main.locator(".card button:enabled")).to_have_text(names)
        for name, shown in zip(names, ("x-site", "built_in_database", "mechanism"), strict=True):
            viewer.open_dialog(name)
            expect(viewer.dialog.locator("pre")).to_contain_text(shown)
            expect(viewer.dialog).not_to_contain_text("canary")
            viewer.confirm("Close")


def test_an_authorizer_is_tested_added_and_removed(lone_node, open_tab):
    tab = open_tab(lone_node)
    tab.allow_status(400)
    tab.go("access", tab="authorizers")
    tab.open_dialog("Add an authorizer")
    tab.field("Type").select_option("file")
    tab.field("rules").fill("{deny")
    tab.submit("Save", {}, "Add")
    expect(error_of(tab, "rules")).to_contain_text("access list")
    tab.field("rules").fill('{deny, all, all, ["closed"]}.')
    tab.open_dialog("Test")
    for topic, text in (("closed", "Rule 1 of the authorizer Rule list decides."), ("other", "passes it on")):
        tab.fill({"Client id": "c", "Topic": topic})
        tab.click("Check")
        expect(tab.dialog.get_by_role("status")).to_contain_text(text)
    tab.confirm("Close")
    tab.submit("Save", {}, "Add")
    expect(tab.row("Rule list")).to_be_visible()
    with Client(lone_node.port, "c", version=5) as client:
        assert suback(client, "closed", "other") == [NOT_AUTHORIZED] * 2
        tab.submit("Allow by default", {}, "Allow by default")
        tab.shows("If no rule applies, the request is allowed.")
        assert suback(client, "closed", "other") == [NOT_AUTHORIZED, 0]
        switch(tab, "Rule list").click()
        tab.shows("It is the last authorizer, and the default is to allow.")
        tab.field(CONSENT).check()
        tab.confirm("Disable")
        assert suback(client, "closed") == [0]


def test_removing_an_authorizer_before_another_needs_consent_though_the_default_denies(lone_node, open_tab):
    api = lone_node.api
    api.post("authorization/sources", {"type": "built_in_database"}, 204)
    api.post("authorization/sources", {"type": "file", "rules": '{deny, all, all, ["closed"]}.'}, 204)
    api.put("authorization/settings", api.get("authorization/settings") | {"no_match": "deny"})
    tab = open_tab(lone_node)
    tab.go("access", tab="authorizers")
    for name, ticks in (("Rule list", 1), ("Built-in rules", 0)):
        tab.click_in(tab.row(name), "Delete")
        expect(tab.field(CONSENT)).to_have_count(ticks)
        tab.confirm("Cancel")
