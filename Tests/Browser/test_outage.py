"""What the overview says while things fail."""

import re

from playwright.sync_api import expect

from scene import MARKUP, REFUSAL, add_webhook, publish
from support.api import serve
from support.waiting import wait_for


def test_the_overview_does_not_guess(own_nodes, open_tab, receiver):
    replicant = serve(own_nodes[0].start_peer, "r4", role="replicant")
    replicant.ask("cluster join", own_nodes[0].mesh, timeout=60)
    receiver.fault = lambda request, _: REFUSAL if request.path == "/refused" else (503, {}, MARKUP.encode())
    for name, count in (("slow", 70), ("refused", 6)):
        add_webhook(own_nodes, name, f"{receiver.url}/{name}")
        publish(own_nodes[1], f"{name}/{MARKUP}", [MARKUP] * count, MARKUP)
    api = own_nodes[0].api
    tab = open_tab(own_nodes[0])
    tab.go("")
    expect(tab.figure("Queued rows")).to_have_text("70")
    expect(tab.figure("Dead letters")).to_have_text("6")
    problems = tab.card("Problems").locator("li")
    expect(problems.get_by_role("link", name=re.compile("^(refused|slow)$"))).to_have_text(["refused", "slow"])
    expect(problems.locator("strong").first).to_have_text("A receiver refuses every row")
    expect(tab.main.locator(".verdict strong")).to_have_text(re.compile(r"^\d+ problems need attention$"))

    def rates_without_subscribers():
        api.publish("nobody", "x")
        return (rates := api.get("overview")["rates"])["no_subscribers"] > 0 and rates

    assert wait_for(rates_without_subscribers)["lost"] == 0
    expect(tab.figure("Lost")).to_have_text("0")

    for node in own_nodes[1:]:
        node.kill()

    def has_lost_its_quorum():
        overview = api.get("overview")
        assert not overview["is_backlog_known"] or (overview["queued"], overview["dead_letters"]) == (70, 6)
        return overview["cluster"]["quorum"] is False and not overview["is_backlog_known"]

    wait_for(has_lost_its_quorum)
    expect(tab.main.locator(".verdict")).to_contain_text(
        "Persistent sessions, their messages and all changes are refused"
    )
    expect(tab.main.locator(".verdict")).to_contain_text("A recovery can lose acknowledged messages")
    for label in ("Queued rows", "Dead letters"):
        expect(tab.figure(label)).to_have_text("Unknown")
    worst = ["The cluster has no quorum", "Persistent sessions are refused"]
    tab.go("system", tab="alarms")
    expect(tab.card("Active alarms").locator("li strong")).to_contain_text(worst)
    expect(tab.card("Active alarms").locator("li strong").first).to_have_text(worst[0])
    tab.go("")
    expect(problems.filter(has_text="A node is down")).to_have_count(2)
    expect(tab.main.get_by_text(worst[0], exact=True)).to_have_count(1)
    tab.go("actions")
    tab.shows("Unknown: the cores that count them are not available.")
    for screen in ("new-rule", "new-webhook"):
        tab.go(screen)
        expect(tab.button("Save")).to_be_disabled()
        tab.shows("Saving is disabled: the cluster has no quorum.")

    tab.go("")
    own_nodes[0].kill()
    expect(tab.main.locator(".verdict strong")).to_have_text("The state of the cluster is unknown")
    expect(tab.figure("Connections")).to_have_text("Unknown")
    tab.page.close()
    tab.faults[:] = [fault for fault in tab.faults if "net::ERR_" not in fault]
