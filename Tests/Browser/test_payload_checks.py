"""Declarations with their counts and errors, and the trace of a rejected message."""

import json

import pytest
from playwright.sync_api import expect

from scene import MARKUP, publish
from support.api import brokers, serve
from support.waiting import wait_for
from tab import LANGUAGES

SCHEMA = {"additionalProperties": {"type": "integer"}}
RULES = {
    "version": 1,
    "schema_registry": {"schemas": {"numbers": {"type": "json", "source": json.dumps(SCHEMA)}}},
    "payloads": {"orders": {"topics": "shop/#", "format": "json", "schema": "numbers", "on_invalid": "reject"}},
    "archive": {"flow": {"trigger": "#"}},
}
INVALID = json.dumps({MARKUP: "text"})


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        started = serve(start, rules={"shop.json": json.dumps(RULES)})
        publish(started, f"shop/{MARKUP}", ['{"n": 1}', INVALID], f"till {MARKUP}")
        wait_for(lambda: INVALID in [row["payload"] for row in started.api.post("archive/query", {})["data"]])
        yield started


@pytest.mark.parametrize("language", LANGUAGES)
def test_an_error_leads_to_its_trace(node, open_tab, language):
    tab = open_tab(node, language)
    tab.go("topics", tab="payloads")
    cells = tab.main.locator("tbody tr").first.locator("td")
    expect(cells).to_have_text(["orders", "shop/#", "jsonnumbers", tab.t("Reject"), "2", "1", "1"])
    errors = tab.main.get_by_role("group", name=tab.t("Latest errors of {name}", name="orders"))
    expect(errors.locator("code")).to_have_text(MARKUP)
    expect(errors.get_by_role("link", name=f"till {MARKUP}")).to_be_visible()

    errors.get_by_role("link").first.click()
    step = tab.main.locator(".step", has_text=tab.t("It was rejected."))
    expect(step).to_contain_text(f"{MARKUP}: ")
    expect(tab.card("Message").locator("pre")).to_contain_text(MARKUP)
    tab.shows("It has not been published.")
    step.get_by_role("link", name="orders").click()
    expect(errors).to_be_visible()


def test_a_viewer_sees_no_path(node, open_tab):
    tab = open_tab(node, role="viewer")
    tab.go("topics", tab="payloads")
    tab.shows("Only administrators see paths and reasons.")
    expect(tab.main.get_by_role("group", name="Latest errors of orders").locator("code")).to_have_count(0)


def test_publishing_an_invalid_message_says_why(lone_node, open_tab):
    lone_node.write_rules("shop.json", json.dumps(RULES))
    lone_node.ctl("rules", "reload")
    lone_node.api.publish("shop/a", "{}", retain=True, qos=1)
    tab = open_tab(lone_node)
    tab.allow_status(400)
    tab.go("topics", filter="shop/#")
    tab.main.get_by_role("button", name="shop/a", exact=True).click()
    tab.field("Payload").fill('{"price": "free"}')
    tab.click("Publish")
    expect(tab.page.locator("body")).to_contain_text("the payload is invalid under the declaration orders: price: ")
