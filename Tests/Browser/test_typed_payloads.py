"""Payloads of typed topics in the explorer, the Messages screen and a trace."""

import json

import pytest
from playwright.sync_api import expect

from scene import MARKUP, archived, publish
from support.api import brokers, serve

RULES = """version: 1
payloads:
  meters: {topics: "meter/#", format: cbor}
archive:
  flow: {}
"""
SERIAL = str(2**64 - 1)
MESSAGE = json.dumps({"serial": int(SERIAL), "kwh": 7, "note": MARKUP})


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules={"meters.yaml": RULES})


def test_the_explorer_encodes_and_decodes_a_typed_topic(node, open_tab):
    tab = open_tab(node)
    tab.go("topics", filter="meter/#")
    expect(tab.main.locator(".result-bar")).to_contain_text("Live")
    tab.fill({"Topic": "meter/live", "Payload": MESSAGE})
    tab.click("Publish")
    expect(tab.main.locator(".topic").last).to_contain_text(f'"serial":{SERIAL}')
    tab.main.get_by_role("button", name="meter/live", exact=True).click()
    details = tab.card("meter/live")
    expect(details.locator("pre")).to_contain_text(f'"serial": {SERIAL}')
    expect(details.locator("pre")).to_contain_text(MARKUP)
    expect(details.locator(".figure")).to_contain_text(["payload.kwh"])
    expect(details.locator(".figure")).to_have_count(1)
    tab.click("Show raw bytes")
    expect(details.locator("pre")).to_contain_text("(base64) ")

    tab.click("Make a rule from this message")
    tab.field("SQL").fill('SELECT payload.kwh * 1111 AS product FROM "meter/#"')
    expect(tab.card("Result")).to_contain_text("7777")


def test_archived_payloads_are_decoded_for_administrators_only(node, open_tab):
    node.api.publish("meter/stored", MESSAGE, encode=True)
    publish(node, "meter/stored", [b"\xa1\x61"])
    valid, malformed = archived(node.api, "meter/stored", 2)
    tab = open_tab(node, "zh-CN")
    tab.go("messages", topic="meter/stored", event="message.publish")
    expect(tab.row(f'"serial":{SERIAL}')).to_have_count(1)
    expect(tab.row(tab.t("Not decoded as {format}", format="CBOR"))).to_have_count(1)
    tab.go("messages", valid["id"])
    expect(tab.main.locator("pre")).to_contain_text(f'"serial": {SERIAL}')
    tab.shows("Declared by {name}", name="meters")
    tab.main.get_by_text("Hex", exact=True).click()
    expect(tab.main.locator("pre")).to_contain_text("000000  a3")
    tab.go("messages", malformed["id"])
    expect(tab.card("Message")).to_contain_text("at byte")

    viewer = open_tab(node, role="viewer")
    viewer.go("messages", valid["id"])
    viewer.shows("Only administrators see payloads.")
    expect(viewer.main).not_to_contain_text(SERIAL)
