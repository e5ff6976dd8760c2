"""Kicking and banning clients, draining and removing nodes, losing the quorum, and signing out."""

import re

import pytest
from playwright.sync_api import expect

from support.cluster import is_listening, name, state
from support.mqtt import Client, unique
from support.waiting import holds_for, wait_for


def test_kick_and_ban(nodes, tab):
    client_id = unique("a/b?c#d%")
    with Client(nodes[1].port, client_id, version=5) as client:
        tab.go("clients", client_id)
        tab.open_dialog("Kick")
        tab.confirm("Kick")
        client.wait_closed()
    tab.shows("No session")
    with Client(nodes[0].port, client_id, version=5) as client:
        expect(tab.button("Kick")).to_be_visible()
        tab.open_dialog("Ban")
        tab.field("Reason").fill("floods")
        tab.confirm("Ban")
        client.wait_closed()
    with pytest.raises(AssertionError, match="CONNACK 0x8a"):
        Client(nodes[0].port, client_id, version=5)
    assert [ban["reason"] for ban in nodes[0].api.get("banned")["data"]] == ["floods"]
    tab.page.reload()
    tab.shows("kicked by an operator")
    tab.shows("the client is banned")
    expect(tab.main.locator(".page-header")).to_contain_text("Bannedfloods")
    tab.click("Unban")
    expect(tab.button("Ban")).to_be_visible()
    wait_for(lambda: not nodes[0].api.get("banned")["data"])


def test_a_node_is_drained_and_removed(own_nodes, open_tab):
    tab = open_tab(own_nodes[0])
    tab.go("")
    row, facts = (tab.row(name(own_nodes[2])).nth(index) for index in range(2))
    expect(facts).to_contain_text(re.compile(r"No faults2/22/2Working([\d.]+ m?s){2}In sync"))
    with Client(own_nodes[2].port, "moved", version=5) as client:
        row.get_by_role("button", name="Drain").click()
        tab.confirm("Drain")
        client.wait_closed()
    expect(row).to_contain_text("Drained")
    row.get_by_role("button", name="Remove").click()
    expect(tab.dialog).to_contain_text("Core nodes left: 2. The cluster will survive the loss of 0 of them.")
    tab.field("Type the node's name to confirm").fill("n2")
    tab.click("Remove")
    tab.shows("The name is {node}.", node=name(own_nodes[2]))
    tab.field("Type the node's name to confirm").fill(name(own_nodes[2]))
    tab.confirm("Remove")
    expect(tab.main).to_contain_text("2 of 2 core nodes")
    wait_for(lambda: state(own_nodes[2]) in ("excluded", "cut_off"), what="that the node knows")
    holds_for(lambda: not is_listening(own_nodes[2]), 1, "that its listeners are closed")


def test_preferences_last_and_signing_out_ends_the_session(nodes, open_tab):
    open_tab(nodes[0])  # creates the user
    own = open_tab(nodes[0], role=None)
    own.go("clients")
    own.sign_in()
    expect(own.page.locator("h1")).to_have_text("Clients")
    own.open_dialog("Preferences")
    own.dialog.get_by_role("radio", name="Dark").check(force=True)
    own.confirm("Close")
    own.page.get_by_role("button", name="中文").click()
    own.language = "zh-CN"
    own.page.reload()
    expect(own.page.locator("h1")).to_have_text(own.t("Clients"))
    expect(own.page.locator("html")).to_have_attribute("data-theme", "dark")
    own.open_dialog("Preferences")
    with own.page.expect_response("**/logout") as logout:
        own.click("Sign out")
    expect(own.page.locator("h1")).to_have_text(own.t("Sign in"))
    assert nodes[0].api.using(logout.value.request.headers["authorization"]).request("GET", "overview").status == 401


def test_signing_out_does_not_wait_for_the_node_and_says_if_the_token_stays_valid(tab):
    held = []
    tab.page.route("**/logout", lambda route: held.append(route))
    tab.go("clients")
    tab.open_dialog("Preferences")
    with tab.page.expect_request("**/logout"):
        tab.click("Sign out")
    expect(tab.page.locator("h1")).to_have_text("Sign in")
    tab.allow_status(502)
    wait_for(lambda: tab.page.evaluate("true") and held)[0].fulfill(status=502)
    tab.announces("You are signed out here, but the node could not revoke the token.")
