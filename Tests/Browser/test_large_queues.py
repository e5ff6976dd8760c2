"""The overview and an action's page show the large queues."""

from playwright.sync_api import expect

from scene import add_webhook, publish
from tab import LANGUAGES


def test_a_waiting_queue_shows_its_size_and_forecast(lone_node, open_tab, receiver):
    receiver.fault = lambda *_: 503
    add_webhook([lone_node], "stuck", receiver.url)
    publish(lone_node, "stuck/a", ["{}"] * 50)
    for language in LANGUAGES:
        tab = open_tab(lone_node, language)
        for place in (["overview"], ["actions", "stuck"]):
            tab.go(*place)
            cells = tab.card("Large queues").locator("tbody td")
            expect(cells.first).to_contain_text("stuck")
            expect(cells.nth(1)).to_have_text("50")
            expect(cells.nth(3)).to_contain_text("KiB")
            expect(cells.last).not_to_have_text(tab.t("Unknown"))
