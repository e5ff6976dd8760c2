"""The values of ${secret:NAME} are set, used and deleted in the dashboard, and never shown."""

from playwright.sync_api import expect

from scene import MARKUP, publish
from support.http_receiver import FaultyReceiver
from support.waiting import wait_for


def test_a_secret_is_set_used_replaced_and_deleted(lone_node, open_tab):
    tab = open_tab(lone_node)
    tab.go("system", tab="secrets")
    tab.open_dialog("New secret")
    tab.fill({"Name": MARKUP, "Secret value": "first-value"})
    tab.click("Save")
    expect(tab.field("Name").locator("+ .field-error")).to_contain_text("Use up to 128 letters")
    tab.field("Name").fill("CRM_TOKEN")
    tab.confirm("Save")
    row = tab.row("CRM_TOKEN")
    expect(row).to_contain_text("user admin")

    receiver = FaultyReceiver().start()
    try:
        hook = {"name": "crm", "url": receiver.url, "topics": ["t"], "auth": {"bearer": "${secret:CRM_TOKEN}"}}
        lone_node.api.post("webhooks", hook, 201)
        expect(row).to_contain_text("webhook:crm")
        expect(row.get_by_role("button", name="Delete")).to_be_disabled()
        tab.click_in(row, "Replace the value")
        tab.field("Secret value").fill("second-value\n")
        tab.confirm("Save")
        publish(lone_node, "t", ["1"])
        assert wait_for(lambda: receiver.accepted)[0].headers["Authorization"] == "Bearer second-value"
    finally:
        receiver.stop()
    assert "second-value" not in tab.page.content()

    chinese = open_tab(lone_node, "zh-CN")
    chinese.go("system", tab="secrets")
    expect(chinese.row("CRM_TOKEN")).to_contain_text("替换值")

    lone_node.api.delete("webhooks/crm")
    tab.page.bring_to_front()
    tab.click_in(row, "Delete")
    tab.confirm("Delete")
    tab.shows("No secrets")
