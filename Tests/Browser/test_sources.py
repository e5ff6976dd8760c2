"""MQTT sources, with a second Sluice as the other broker."""

import pytest
from playwright.sync_api import expect

from scene import publish
from support.api import MASK, brokers, serve
from support.broker import free_port, to_yaml
from tab import LANGUAGES
from test_every_screen import findings


@pytest.fixture(scope="module")
def remote():
    with brokers() as start:
        yield start()


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_source_is_tested_created_read_and_deleted(lone_node, open_tab, remote, language):
    tab = open_tab(lone_node, language)
    tab.allow_status(400)
    tab.go("sources")
    tab.link("New source").click()
    tab.fill({"Name": "plant", "server": f"127.0.0.1:{free_port()}", "password": "canary", "username": "bridge"})
    tab.click("Test connection")
    tab.shows("The connection failed.")
    tab.field("server").fill(f"127.0.0.1:{remote.port}")
    tab.click("Test connection")
    tab.shows("The connection works. Subscribing and publishing were not tried.")
    tab.field("parameters.topic").fill("a/#/b")
    expect(tab.field("parameters.topic")).to_have_attribute("aria-invalid", "true")
    tab.field("parameters.topic").fill(f"{language}/#")
    tab.click("Save")
    tab.shows("No enabled rule reads it, so it does not subscribe.")
    expect(tab.field("password")).to_have_value(MASK)

    tab.link("New rule").click()
    expect(tab.field("SQL")).to_have_value('SELECT *\nFROM "$bridges/mqtt:plant"')
    tab.shows("{n} row|{n} rows", n=1)
    lone_node.api.post("rules", {"id": "reader", "sql": 'SELECT * FROM "$bridges/mqtt:plant"'}, 201)
    tab.go("sources", "mqtt:plant")
    expect(tab.main.locator(".page-header .badge")).to_have_text(tab.t("Connected"))
    publish(remote, f"{language}/a", ["1", "2"])
    expect(tab.figure("Received")).to_have_text("2")
    assert findings(tab) == []
    tab.click("Delete")
    tab.announces("These rules read it: {rules}. Change or delete them first.", rules="reader")

    tab.go("sources")
    tab.row("reader").get_by_role("switch").click()
    expect(tab.row("plant")).to_contain_text(tab.t("Disabled"))
    lone_node.api.delete("rules/reader")
    tab.go("sources", "mqtt:plant")
    tab.submit("Delete", {}, "Delete")
    tab.shows("No sources")
    assert lone_node.api.get("connectors") == []


def test_a_source_of_a_file_is_read_only_and_shows_why_it_fails(open_tab, remote):
    ports = {"up": remote.port, "down": free_port()}
    document = {
        "version": 1,
        "connectors": {"mqtt": {name: {"server": f"127.0.0.1:{port}"} for name, port in ports.items()}},
        "sources": {"mqtt": {name: {"connector": name, "parameters": {"topic": "t/#"}} for name in ports}},
        "rules": {"reader": {"sql": 'SELECT * FROM "$bridges/mqtt:up", "$bridges/mqtt:down"'}},
    }
    with brokers() as start:
        node = serve(start, rules={"in.yaml": to_yaml(document) + "\n"})
        secret = {"type": "mqtt", "name": "own", "server": f"127.0.0.1:{remote.port}", "password": "canary"}
        node.api.post("connectors", secret | {"username": "u"}, 201)
        node.api.post("sources", {"type": "mqtt", "name": "own", "connector": "own", "parameters": {"topic": "t"}}, 201)
        tab = open_tab(node)
        tab.go("sources", state="disconnected")
        expect(tab.rows).to_have_count(1)
        expect(tab.row("down")).to_contain_text("refused")
        assert findings(tab) == []
        expect(tab.row("in.yaml").get_by_role("switch")).to_be_disabled()
        tab.main.get_by_role("link", name="down", exact=True).click()
        tab.shows("so it is read-only")
        expect(tab.field("server")).to_be_disabled()

        viewer = open_tab(node, role="viewer")
        viewer.go("sources", "mqtt:own")
        expect(viewer.field("password")).to_have_value(MASK)
        expect(viewer.main.locator(":is(button, input, select, textarea):enabled")).to_have_count(0)
