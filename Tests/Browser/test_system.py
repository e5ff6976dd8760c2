"""API keys, dashboard users and their passwords, listeners, alarms and the audit log."""

from playwright.sync_api import expect

from scene import MARKUP, add_webhook
from support.api import PASSWORD, basic
from support.broker import free_port
from support.mqtt import Client


def test_keys_and_users_are_managed_and_audited(lone_node, open_tab):
    tab = open_tab(lone_node)
    tab.go("system")
    expect(tab.row(f"mqtt://127.0.0.1:{lone_node.port}")).to_contain_text("Healthy")
    tab.link("Nodes").click()
    expect(tab.card("Settings")).to_contain_text("data_dir")

    tab.link("API keys").click()
    tab.open_dialog("New API key")
    tab.fill({"Name": MARKUP, "Description": MARKUP})
    tab.click("Save")
    expect(tab.field("Name").locator("+ .field-error")).to_contain_text("Use only letters")
    tab.field("Name").fill("monitor")
    tab.field("Expires").select_option("30")
    tab.confirm("Save")
    program = lone_node.api.using(basic(*tab.dialog.locator("pre").inner_text().split(":")))
    tab.confirm("Close")
    assert (program.request("GET", "clients").status, program.request("DELETE", "banned").status) == (200, 403)
    key = tab.row(MARKUP)
    key.get_by_role("switch").click()
    expect(key.get_by_role("switch")).not_to_be_checked()
    assert program.request("GET", "clients").status == 401
    tab.click_in(key, "Delete")
    tab.confirm("Delete")
    expect(key).to_have_count(0)

    tab.link("Dashboard users").click()
    expect(tab.row("admin")).to_contain_text("You")
    tab.submit("Add a user", {"User name": "second", "Password": MARKUP, "Description": MARKUP})
    tab.click_in(tab.row(MARKUP), "Edit")
    tab.field("Role").select_option("administrator")
    tab.confirm("Save")
    assert lone_node.api.login("second", MARKUP).request("DELETE", "banned").status == 204
    tab.click_in(tab.row(MARKUP), "Delete")
    tab.confirm("Delete")
    expect(tab.rows).to_have_count(1)

    lone_node.api.post("banned", {"as": "clientid", "who": MARKUP})
    tab.go("system", tab="audit", search="markup")
    expect(tab.row("banned.add")).to_contain_text(f"clientid {MARKUP}")
    add_webhook([lone_node], "orders", f"http://127.0.0.1:{free_port()}/")
    tab.go("system", tab="audit", search="webhook:orders")
    expect(tab.row("objects.put").locator("td").last).to_have_text("webhook:orders")

    tab.allow_status(400)
    tab.open_dialog("Preferences")
    tab.open_dialog("Change password")
    tab.fill({"Current password": "wrong", "New password": MARKUP, "Repeat the new password": MARKUP})
    tab.click("Save")
    tab.shows("The current password is wrong.")
    tab.allow_status(401)  # a poll may follow the change
    tab.field("Current password").fill(PASSWORD)
    tab.confirm("Save")
    tab.sign_in(password=MARKUP)
    expect(tab.page.locator("h1")).to_have_text("System")


def test_an_alarm_is_in_chinese_and_goes_to_the_history(lone_node, open_tab):
    lone_node.api.post("rules", {"id": "sum", "sql": 'SELECT payload.a + 1 AS n FROM "#"'}, 201)
    # QoS 0 messages leave no dead letters, which would raise a second alarm.
    with Client(lone_node.port, MARKUP, version=5) as client:
        client.publish_all(MARKUP, ["not JSON"] * 10, qos=0)
        client.disconnect()
    tab = open_tab(lone_node, "zh-CN")
    tab.go("")
    problem = tab.card("Problems").locator("li")
    expect(problem.locator("strong")).to_have_text("有规则执行出错")
    expect(problem).to_contain_text("原因：消息内容不是有效的 JSON。")
    expect(problem).to_contain_text(lone_node.api.get("overview")["node"])
    expect(tab.main.locator(".verdict strong")).to_have_text("有 1 个问题需要处理")
    expect(tab.link("All alarms")).to_be_visible()
    expect(tab.page.get_by_role("img", name=tab.t("{n} alarm|{n} alarms", n=1))).to_be_visible()
    tab.link("Open the rule").click()
    expect(tab.page.locator("h1")).to_have_text("sum")
    expect(tab.main).to_contain_text("消息内容不是有效的 JSON")
    tab.go("system", tab="alarms")
    expect(tab.card("Active alarms")).to_contain_text("该规则多次执行出错")
    tab.submit("Deactivate", {}, "Deactivate")
    expect(tab.card("Ended alarms")).to_contain_text(MARKUP)
    expect(tab.main.locator(".chip")).to_have_text(["全部 1", "警告 1"])
    tab.fill({"Search by alarm or node": "another rule"})
    expect(tab.card("Ended alarms")).to_contain_text(tab.t("Nothing matches"))
