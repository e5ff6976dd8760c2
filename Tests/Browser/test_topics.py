"""The topic explorer, retained messages and subscriptions."""

import json

from playwright.sync_api import expect

from scene import MARKUP, publish
from support.mqtt import Client, unique
from support.waiting import wait_for


def explore(tab, topic_filter: str) -> None:
    tab.field("Topic filter").fill(topic_filter)
    tab.click("Explore")
    expect(tab.main.locator(".result-bar")).to_contain_text("Live")


def test_topics_are_explored_and_become_a_rule(nodes, tab):
    root = unique("tree")
    topic = f"{root}/{MARKUP}"
    nodes[1].api.publish(f"{root}/state", MARKUP, retain=True, qos=1)
    wait_for(lambda: nodes[0].api.get("mqtt/retainer/messages", topic=f"{root}/#")["data"])
    tab.go("topics")
    explore(tab, f"{root}/#")
    expect(tab.main.locator(".topic", has_text="Retained").locator(".value")).to_have_text(MARKUP)
    leaf = tab.main.get_by_role("button", name=topic, exact=True)
    with Client(nodes[2].port, f"reader {MARKUP}", version=5) as reader:
        reader.subscribe(f"{root}/#")
        publish(nodes[1], topic, [json.dumps({MARKUP: value}) for value in (3, -4, 9)], f"writer {MARKUP}")
        row = tab.main.locator(".topic", has=tab.page.get_by_role("button", name=topic, exact=True))
        expect(row).to_contain_text(": 9}")
        expect(row.locator("small")).not_to_have_text("0/s")
        leaf.click()
        details = tab.card(topic)
        expect(details.locator(".figure")).to_have_text(f"payload.{MARKUP}9-4 – 9")
        for client in ("writer", "reader"):
            expect(details.get_by_role("link", name=f"{client} {MARKUP}")).to_be_visible()

        tab.main.get_by_role("button", name=f"{root}/state", exact=True).click()
        expect(tab.card(f"{root}/state").locator("pre")).to_have_text(MARKUP)
        reader.receive(4)
        tab.field("Payload").fill(f"new {MARKUP}")
        tab.field("Retain").check()
        tab.click("Publish")
        assert reader.message().payload.decode() == f"new {MARKUP}"

        leaf.click()
        details.get_by_role("button", name="Make a rule from this message").click()
        expect(tab.field("SQL")).to_have_value(f'SELECT *\nFROM "{topic}"')
        expect(tab.card("Result")).to_contain_text(f"writer {MARKUP}")
        tab.go("topics", tab="subscriptions", match_topic=topic)
        expect(tab.row(f"reader {MARKUP}")).to_contain_text(f"{root}/#")
        reader.disconnect()
    wait_for(lambda: not nodes[0].api.get("topics", topic=f"{root}/#")["data"], what="that the explorer unsubscribes")

    tab.go("topics", tab="retained", topic=f"{root}/#")
    tab.click_in(tab.rows, "Payload")
    expect(tab.dialog.locator("pre")).to_have_text(f"new {MARKUP}")
    tab.confirm("Close")
    tab.click_in(tab.rows, "Delete")
    tab.confirm("Delete")
    tab.shows("No retained messages")


def test_the_tree_is_bounded_and_a_bad_filter_is_refused(lone_node, open_tab):
    tab = open_tab(lone_node)
    tab.allow_status(400)
    tab.go("topics", filter="a/#/b")
    expect(tab.main.get_by_role("alert")).to_contain_text("not a valid topic filter")
    explore(tab, "#")
    levels = "/x" * 20
    lone_node.api.post("publish/bulk", [{"topic": f"many/{number}{levels}", "payload": "1"} for number in range(700)])
    tab.shows("The tree is full at {n} levels, so new topics are left out. Use a narrower filter.", n="10,000")
    expect(tab.main.locator(".topic")).to_have_count(1)
    tab.main.get_by_role("button", name="Levels below many").click()
    expect(tab.main.locator(".topic")).to_have_count(300)
    tab.click("Pause")
    wait_for(lambda: not lone_node.api.get("topics")["data"])


def test_the_retained_messages_of_a_subtree_are_deleted(lone_node, open_tab):
    for topic in ("site/a", "site/a/1", "site/a/2/x", "site/ab"):
        lone_node.api.publish(topic, "é" * 200, retain=True, qos=1)
    tab = open_tab(lone_node)
    tab.go("topics", filter="#")
    expect(tab.main.locator(".topic", has_text="Retained").locator(".value")).to_have_text(["é" * 120 + "…"] * 4)
    tab.main.get_by_role("button", name="Delete the retained messages at and below site/a", exact=True).click()
    tab.shows("3 retained messages match site/a/#.")
    tab.confirm("Delete")
    expect(tab.main.locator(".topic", has_text="Retained")).to_have_count(1)
    assert [each["topic"] for each in lone_node.api.get("mqtt/retainer/messages")["data"]] == ["site/ab"]
