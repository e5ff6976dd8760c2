"""History from two archives: an action's past requests, and a client's timeline."""

import pytest
from playwright.sync_api import expect

from scene import add_webhook, publish
from support.api import brokers, serve
from support.archive import archives
from support.http_receiver import FaultyReceiver
from support.mqtt import Client
from support.waiting import wait_for


@pytest.fixture(scope="module")
def node():
    receiver = FaultyReceiver(lambda request, _: int(request.body)).start()
    rules = archives(flow={"trigger": "shop/#"}, second={"trigger": "shop/+"})
    try:
        with brokers() as start:
            node = serve(start, config={"mqtt": {"max_packet_size": "4KB"}}, rules=rules)
            for name in ("shop", "unseen"):
                add_webhook([node], name, receiver.url, body="${payload}")
            publish(node, "shop/1", ["410"] + ["200"] * 119)
            wait_for(lambda: len(node.api.get("actions/shop/requests", limit=1000)["data"]) == 120)
            yield node
    finally:
        receiver.stop()


@pytest.mark.parametrize("language, role", [("en", "administrator"), ("zh", "viewer")])
def test_past_requests_are_searched_and_lead_to_their_traces(node, open_tab, language, role):
    tab = open_tab(node, language, role)
    tab.go("actions", "shop")
    tab.link("Search by date").click()
    expect(tab.rows).to_have_count(100)
    tab.click("Load older rows")
    expect(tab.rows).to_have_count(120)

    tab.field("Time range").select_option("custom")
    tab.fill({"Since": "2020-01-01T00:00", "Until": "2020-01-02T00:00"})
    search = tab.main.locator("form button")
    search.click()
    tab.shows("Nothing matches")
    tab.fill({"Until": "", "Status": "4xx"})
    tab.field("Outcome").select_option("dead letter")
    search.click()
    expect(tab.rows).to_have_count(1)
    tab.page.reload()
    expect(tab.rows).to_have_count(1)
    expect(tab.rows).to_contain_text(tab.t("Dead letter"))
    tab.rows.get_by_role("link").click()
    expect(tab.main).to_contain_text("shop/1")
    expect(tab.main).to_contain_text("410")

    tab.go("actions", "unseen", tab="requests")
    expect(tab.main).to_contain_text(tab.t("No requests of this action are recorded."))
    expect(tab.main.locator(".notice", has_text="unseen/#").first).to_be_visible()
    expect(tab.main.locator(".empty")).to_have_count(0)


def test_a_timeline_has_each_event_once_and_names_an_oversized_packet(node, open_tab):
    with Client(node.port, "camera") as client:
        client.publish("shop/pictures", "x" * 9000)
        wait_for(lambda: len(node.api.post("archive/query", {"client": "camera"})["data"]) == 4)
    tab = open_tab(node)
    tab.go("clients", "camera")
    events = tab.main.locator(".timeline li")
    expect(events).to_have_count(2)
    expect(events.filter(has_text="above the size limit")).to_contain_text("9018 bytes exceeds the maximum of 4096")
    tab.go("messages", client="camera", event="any")
    expect(tab.rows).to_have_count(2)
    tab.shows("The chart counts an event once for each archive that records it.")


def test_a_timeline_that_is_cut_leads_to_all_events(open_tab):
    with brokers() as start:
        node = serve(start, rules=archives(flow={"trigger": "shop/#"}))
        publish(node, "shop/1", ["{}"] * 400, "busy")
        query = {"client": "busy", "events": ["message.publish"], "limit": 1000}
        wait_for(lambda: len(node.api.post("archive/query", query)["data"]) == 400)
        tab = open_tab(node)
        tab.go("clients", "busy")
        tab.link("Search all").click()
        expect(tab.field("Event")).to_have_value("any")
        tab.page.close()
