"""The list of rules and the SQL playground."""

import pytest
from playwright.sync_api import expect

from scene import archived, publish
from support.broker import run_sluice
from support.mqtt import unique
from support.state import wait_for_state

SQL = 'SELECT payload.temp AS temp\nFROM "{}/+"\nWHERE payload.temp > {}'


@pytest.fixture
def rule(nodes):
    """The id of a saved rule, which is also its first topic level."""
    name = unique("rule")
    nodes[0].api.post("rules", {"id": name, "sql": SQL.format(name, 40), "actions": [{"function": "console"}]}, 201)
    return name


def test_an_error_is_underlined_at_its_place(tab):
    tab.go("new-rule")
    tab.field("SQL").fill("SELECT '温度😀' AS unit,\n  uper(clientid) AS id\nFROM \"t/#\"")
    tab.shows("Line {line}, column {column}: ", line=2, column=3)
    assert "".join(tab.main.locator(".sql-editor .error").all_text_contents()) == "uper"
    tab.field("SQL").fill('SELECT upper(clientid) AS id FROM "t/#"')
    expect(tab.card("Result")).to_contain_text('"DEVICE-1"')
    expect(tab.main.locator(".sql-editor .error")).to_have_count(0)


def test_completion_offers_columns_functions_and_payload_keys(tab):
    tab.go("new-rule")
    editor = tab.field("SQL")
    editor.fill("SELECT ")
    for typed, offered in (("uppe", "upper("), ("clienti", "clientid"), ("), payload.t", "payload.temp")):
        editor.press_sequentially(typed)
        expect(tab.main.get_by_role("listbox").get_by_role("option").first).to_contain_text(offered)
        editor.press("Tab")
    expect(editor).to_have_value("SELECT upper(clientid), payload.temp")


def test_a_new_rule_has_version_2_and_a_saved_one_keeps_its_version(nodes, tab, rule):
    tab.go("new-rule")
    expect(tab.field("Rule version")).to_have_value("2")
    tab.field("SQL").fill('SELECT payload.none FROM "t/#" WHERE payload.none IS NULL')
    expect(tab.card("Result")).to_contain_text('"none": null')
    expect(tab.main.locator(".sql-editor .token-keyword")).to_contain_text(["IS", "NULL"])
    tab.field("SQL").press_sequentially(" AND qos BETW")
    expect(tab.main.get_by_role("listbox").get_by_role("option").first).to_contain_text("BETWEEN")
    tab.click("Discard changes")

    tab.go("rules", search=rule)
    expect(tab.rows).to_contain_text(["Version 1"])
    tab.go("rules", rule)
    expect(tab.main.locator(".page-header")).to_contain_text("Version 1")
    expect(tab.field("Rule version")).to_have_value("1")
    tab.field("SQL").fill(f'SELECT payload.none AS n FROM "{rule}/+"')
    expect(tab.card("Result")).to_contain_text('"n": "undefined"')
    tab.field("Rule version").select_option("2")
    expect(tab.card("Result")).to_contain_text('"n": null')
    tab.open_dialog("Save")
    tab.confirm("Save")
    assert nodes[0].api.get(f"rules/{rule}")["version"] == 2


def test_live_and_archived_messages_as_input(nodes, tab, rule):
    tab.go("rules", rule)
    with tab.page.expect_response("**/sse/subscribe*"):
        tab.click("Next live message")
    publish(nodes[0], f"{rule}/a", ['{"temp": 77}'])
    expect(tab.card("Result")).to_contain_text('"temp": 77')

    publish(nodes[1], f"{rule}/b", ['{"temp": 12}', '{"temp": 50}'])
    archived(nodes[0].api, f"{rule}/+", 3)
    tab.open_dialog("From the archive")
    tab.dialog.get_by_role("row").filter(has_text='"temp": 12').get_by_role("button").click()
    tab.shows("No row: the condition filtered it out.")

    tab.field("SQL").fill(SQL.format(rule, 60))
    tab.open_dialog("Try on the last 1,000 archived messages")
    expect(tab.dialog.locator(".figure strong")).to_have_text(["3", "1", "2", "0"])
    expect(tab.dialog.locator("del")).to_contain_text("50")


def test_the_copied_yaml_passes_its_test(tab, tmp_path):
    tab.go("new-rule")
    tab.open_dialog("Add an action")
    tab.confirm("Republish")
    tab.field("topic").fill("alerts/${clientid}")
    expect(tab.card("Result")).to_contain_text("alerts/device-1")
    tab.click("Copy as YAML with test")
    (tmp_path / "copied.yaml").write_text(tab.copied())
    assert "1 passed" in run_sluice("rules", "test", str(tmp_path)).stdout


def test_a_rule_is_created_disabled_and_deleted(nodes, tab):
    name = unique("new")
    tab.go("new-rule")
    tab.field("Rule id").fill(name)
    tab.open_dialog("Save")
    tab.confirm("Save")
    expect(tab.page.locator("h1")).to_have_text(name)
    tab.go("rules", search=name)
    switch = tab.main.get_by_role("switch", name=f"Enable {name}")
    switch.click()
    expect(switch).not_to_be_checked()
    tab.go("rules", name)
    tab.field("Description").fill("Still disabled")
    tab.open_dialog("Save")
    tab.confirm("Save")
    assert nodes[0].api.get(f"rules/{name}")["enable"] is False
    tab.go("rules", name)
    tab.allow_status(404)  # a poll of its counters may follow the deletion
    tab.open_dialog("Delete")
    tab.confirm("Delete")
    expect(tab.page.locator("h1")).to_have_text("Rules")
    assert nodes[0].api.request("GET", f"rules/{name}").status == 404


def test_saving_shows_a_diff_and_history_rolls_it_back(nodes, tab, rule):
    tab.go("rules", rule)
    tab.field("SQL").fill(SQL.format(rule, 60))
    tab.open_dialog("Save")
    expect(tab.dialog.locator("del, ins")).to_have_text(["- WHERE payload.temp > 40", "+ WHERE payload.temp > 60"])
    tab.confirm("Save")
    tab.announces("Saved.")
    assert nodes[0].api.get(f"rules/{rule}")["sql"] == SQL.format(rule, 60)
    tab.open_dialog("History")
    tab.open_dialog("Roll back")
    tab.confirm("Roll back")
    tab.announces("Rolled back.")
    expect(tab.main.get_by_label("SQL", exact=True)).to_have_value(SQL.format(rule, 40))


def test_saving_is_refused_if_the_rule_has_changed(nodes, tab, rule):
    tab.go("rules", rule)
    nodes[0].api.put(f"rules/{rule}", {"sql": SQL.format(rule, 50)})
    tab.field("SQL").fill(SQL.format(rule, 60))
    tab.allow_status(409)
    tab.go("rules")
    tab.go("rules", rule)
    tab.click("Save")
    tab.shows("Someone else has changed it since you began. Copy your changes, then discard them.")
    assert nodes[0].api.get(f"rules/{rule}")["sql"] == SQL.format(rule, 50)


def test_a_rule_from_a_file_is_read_only(tab):
    tab.go("rules", search="overheating")
    row = tab.rows.filter(has_text="overheating")
    expect(row).to_contain_text("plant.yaml:5")
    expect(row.get_by_role("switch")).to_be_disabled()
    tab.go("rules", "overheating")
    expect(tab.main).to_contain_text("plant.yaml:5, so it is read-only")
    expect(tab.button("Save")).to_have_count(0)
    expect(tab.button("Delete")).to_have_count(0)
    tab.field("SQL").fill('SELECT clientid FROM "plant/+" WHERE payload.temp > 30')
    tab.click("Copy as YAML with test")
    assert "payload.temp > 30" in tab.copied()


def test_a_sequence_gives_a_window_and_the_page_shows_the_state(lone_node, open_tab):
    name = unique("mean")
    sql = f'SELECT avg(payload.temp) AS mean FROM "{name}/+" GROUP BY topic, tumblingwindow(dd, 366)'
    lone_node.api.post("rules", {"id": name, "sql": sql}, 201)
    publish(lone_node, f"{name}/<b>", ['{"temp": 10}', '{"temp": 30}'])
    wait_for_state(lone_node, name, inputs=2)
    tab = open_tab(lone_node)
    tab.go("rules", name)
    state = tab.card("State")
    expect(state.get_by_role("row").filter(has_text=f"{name}/<b>")).to_contain_text('"avg(payload.temp)":20')
    tab.field("Find a key").fill("another")
    expect(state.get_by_role("row")).to_have_count(0)
    tab.field("Find a key").fill(f"{name}/<b>")
    tab.click_in(state.get_by_role("row"), "Forget")
    expect(tab.dialog).to_contain_text(f"{name}/<b>")
    tab.confirm("Forget")
    expect(state.get_by_role("row")).to_have_count(0)
    assert lone_node.api.get(f"rules/{name}/state")["keys"] == 0

    tab.field("Payload").fill('{"temp": 1}')
    tab.click("Add a later message")
    later = tab.main.get_by_role("group", name=tab.t("Later message"))
    later.get_by_label(tab.t("Payload")).fill('{"temp": 2}')
    expect(tab.card("Result")).to_contain_text('"mean": 1.5')
    later.get_by_role("button").click()
    expect(tab.card("Result")).to_contain_text('"mean": 1.0')
