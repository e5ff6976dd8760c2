"""A denied message shows on the pages of its client, its listener and the authorizers."""

import pytest
from playwright.sync_api import expect

from scene import MARKUP
from support.api import brokers, serve
from support.mqtt import Client


@pytest.mark.parametrize("language, cause", [("en", "A message was denied."), ("zh", "消息被拒绝。")])
def test_a_denied_message_is_shown_as_text(open_tab, language, cause):
    with brokers() as start:
        node = serve(start, config={"authorization": {"no_match": "deny", "sources": [{"type": "built_in_database"}]}})
        tab = open_tab(node, language)
        with Client(node.port, "pump", username=MARKUP) as pump:
            for _ in range(3):
                pump.publish("wrong/topic", qos=1)
            tab.go("clients", "pump")
            expect(tab.card("Latest refusals")).to_contain_text(cause)
            expect(tab.card("Latest refusals")).to_contain_text(MARKUP)
        tab.go("system", tab="listeners")
        tab.row("tcp:default").get_by_role("button").click()
        expect(tab.dialog).to_contain_text("wrong/topic")
        tab.page.keyboard.press("Escape")
        tab.go("clients")
        tab.link("Refusals").click()
        expect(tab.main.locator(".refusals")).to_contain_text("wrong/topic")
        tab.go("access", tab="authorizers")
        expect(tab.main.locator(".figure strong")).to_have_text(["0", "3", "3"])
