"""The flow view, and the sorted lists, of a node with 300 rules."""

import re

import pytest
from playwright.sync_api import expect

from scene import publish
from support.api import brokers, serve
from support.broker import free_port
from support.http_receiver import FaultyReceiver
from support.mqtt import Client
from support.waiting import wait_for

PLANT = """version: 1
connectors:
  mqtt:
    central: {server: "127.0.0.1:CLOSED"}
    standby: {server: "127.0.0.1:CLOSED", clientid: site1}  # with a fixed id, it connects only for a rule
sources:
  mqtt:
    commands: {connector: central, parameters: {topic: "site1/command/#"}}
    spare: {connector: standby, parameters: {topic: "site1/spare"}}
actions:
  file:
    log: {path: plant.jsonl}
rules:
  commands:
    sql: SELECT * FROM "$bridges/mqtt:commands"
    actions: [{republish: {topic: "${topic}"}}]
  overheating-of-the-ovens-in-the-northern-hall:
    description: Ovens above 80 degrees, which the supervisor of the night shift has to hear about at once
    sql: SELECT clientid, payload.temp AS temp FROM "plant/+/temperature" WHERE payload.temp > 80
    actions: ["file:log", {republish: {topic: "alerts/${clientid}", payload: "${.}"}}]
  pager:
    sql: SELECT * FROM "alerts/+"
    actions: [{webhook: "URL/refused"}]
  presence:
    sql: SELECT * FROM "$events/client_connected", "$events/client_disconnected"
    actions: ["file:log", {function: console}]
"""
OVERHEATING = "overheating-of-the-ovens-in-the-northern-hall"
LINES = 296
CHAIN = [
    "topic:plant/+/temperature",
    f"rule:{OVERHEATING}",
    f"republish:{OVERHEATING}:2",
    "topic:alerts/+",
    "rule:pager",
    "action:http:pager~1",
]
POSITIONS = "boxes => boxes.map((box) => [box.dataset.key, box.offsetLeft, box.offsetTop])"


def heat(node, count: int = 5) -> None:
    publish(node, "plant/oven/temperature", ['{"temp": 90}'] * count, "oven")


@pytest.fixture(scope="module")
def plant():
    """The webhook at the end of a republish chain refuses every row, and the source is disconnected."""
    receiver = FaultyReceiver(lambda *_: 400).start()
    rules = PLANT.replace("URL", receiver.url).replace("CLOSED", str(free_port()))
    rules += "".join(f"""  quiet-{n}: {{sql: 'SELECT * FROM "line/{n}"'}}\n""" for n in range(LINES))
    with brokers() as start:
        node = serve(start, rules={"plant.yaml": rules})
        heat(node)
        wait_for(lambda: node.api.get("sinks/pager")["health"]["state"] == "failing")
        wait_for(lambda: node.api.get("sources")[0]["status"] == "disconnected")
        yield node
    receiver.stop()


def box(tab, key: str):
    return tab.main.locator(f'.box[data-key="{key}"]')


def keys(boxes) -> set[str]:
    return set(boxes.evaluate_all("boxes => boxes.map((box) => box.dataset.key)"))


def test_the_flow_shows_chains_verdicts_and_rates(plant, open_tab):
    tab = open_tab(plant)
    requests = []
    tab.page.on("request", lambda request: requests.extend(re.findall(r"/api/v5/([^?]*)", request.url)))
    tab.go("flow")
    boxes = tab.main.locator(".box")
    expect(tab.main.locator(".box.rule")).to_have_count(LINES + 4)
    positions = boxes.evaluate_all(POSITIONS)
    for start, end in zip(CHAIN, CHAIN[1:], strict=False):
        expect(tab.main.locator(f'[data-edge="{start} > {end}"]')).to_have_count(1)
    expect(tab.main.locator('[data-edge^="rule:presence > action:"]')).to_have_count(2)
    expect(tab.main.locator("g.back")).to_have_count(1)
    expect(box(tab, CHAIN[2])).to_contain_text("Feeds pager")
    expect(box(tab, CHAIN[-1])).to_contain_text(re.compile("Failing.*Webhook.*400"))
    assert keys(tab.main.locator(".box.problem")) == {CHAIN[-1], "source:mqtt:commands", "rule:commands"}
    expect(box(tab, "rule:quiet-0")).to_contain_text("Idle")
    expect(box(tab, "source:mqtt:commands")).to_contain_text("Disconnected")
    expect(box(tab, "source:mqtt:spare")).to_contain_text("Not read")
    expect(box(tab, "source:mqtt:commands").get_by_role("link")).to_have_attribute("href", "#/sources/mqtt%3Acommands")

    def all_rates_show():
        heat(plant)
        return all(box(tab, key).locator(".rate.moving").count() for key in CHAIN if not key.startswith("topic"))

    wait_for(all_rates_show)
    assert boxes.evaluate_all(POSITIONS) == positions
    polled = {"rules", "sinks", "operations/objects.list", "operations/sources.list"}
    assert set(requests) == {"overview", "rule_action_types", *polled}
    assert max(map(requests.count, polled)) <= min(map(requests.count, polled)) + 1

    box(tab, "rule:pager").get_by_role("button").click()
    assert keys(tab.main.locator(".box:not(.dimmed)")) == set(CHAIN)
    expect(tab.main.locator("g.lit")).to_have_count(len(CHAIN) - 1)
    expect(tab.main.get_by_role("region", name="Selection")).to_contain_text("The action pager #1 is failing")
    tab.page.keyboard.press("Escape")
    tab.main.get_by_role("button", name="Only problems").click()
    assert keys(boxes) == {*CHAIN, "source:mqtt:commands", "rule:commands", "republish:commands:1"}
    tab.fill({"Filter by name or topic": "alerts/oven"})
    expect(boxes).to_have_count(len(CHAIN))

    tab.page.reload()
    expect(boxes).to_have_count(len(CHAIN))
    box(tab, CHAIN[0]).get_by_role("button").focus()
    for key in CHAIN[1:]:
        tab.page.keyboard.press("ArrowRight")
        expect(box(tab, key).get_by_role("button")).to_be_focused()
    expect(tab.main.locator('.box [tabindex="0"]')).to_have_count(2)

    tab.page.route("**/api/v5/rules?*", lambda route: route.fulfill(status=503))
    tab.allow_status(503)
    expect(boxes.locator("[data-health]")).to_have_text(["Unknown"] * 3)
    expect(boxes.locator(".rate")).to_have_text(["–"] * 4)
    tab.page.keyboard.press("Tab")
    tab.page.keyboard.press("Enter")
    expect(tab.page.locator("h1")).to_have_text("pager #1")


def test_a_republish_reaches_the_filters_that_its_topic_can_match(plant, open_tab):
    cases = [
        ["alerts/${id}", "alerts/+", True],
        ["alerts/${id}", "alerts", False],
        ["alerts", "alerts/#", True],
        ["copy/${topic}", "copy/a/b", True],
        ["copy/${topic}/end", "copy/a/#", True],
        ["site/${id}/temp", "site/+/humidity", False],
        ["demo/sensor/${id}/${name}", "demo/+/temperature", False],
        ["line-${n}/state", "plant/state", False],
        ["${topic}", "plant/+", False],
        ["${topic}", "#", True],
        ["$delayed/5/later", "later", True],
        ["$SYS/own", "#", False],
    ]
    tab = open_tab(plant)
    tab.go("search", q="nothing")
    reach = """async (cases) => {
        const { reachOf } = await import("./core/republish.js");
        return cases.map(([template, filter]) => [template, filter, reachOf(template)(filter)]);
    }"""
    assert tab.page.evaluate(reach, cases) == cases


def test_the_rules_sort_filter_by_state_and_fit(plant, open_tab):
    tab = open_tab(plant)
    tab.go("rules")
    names = tab.rows.locator("strong")
    for width in (390, 1280):
        tab.page.set_viewport_size({"width": width, "height": 800})
        assert tab.main.locator(".table").evaluate("(table) => table.scrollWidth - table.clientWidth") == 0
    expect(tab.main.locator(".chip")).to_contain_text(["All 300", "Failing 2", f"Idle {LINES}"])
    tab.button("Rule").press("Enter")
    tab.button("Rule").press("Space")
    expect(tab.main.locator("[aria-sort=descending]")).to_have_text("Rule")
    expect(tab.button("Rule")).to_be_focused()
    tab.page.reload()
    expect(names).to_have_text([f"quiet-{n}" for n in range(LINES - 1, LINES - 51, -1)])
    tab.click("Next")
    expect(names.first).to_have_text(f"quiet-{LINES - 51}")
    tab.main.get_by_role("button", name="Failing 2").click()
    expect(names).to_have_text(["pager", "commands"])

    # The focus follows a row that moves.
    link = tab.main.get_by_role("link", name="commands", exact=True)
    link.focus()
    tab.button("Rule").dispatch_event("click")
    expect(names).to_have_text(["commands", "pager"])
    expect(link).to_be_focused()


def test_clients_are_sorted_across_pages_or_not_at_all(plant, open_tab):
    clients = [Client(plant.port, f"pump-{n}", keepalive=0, **({"username": "u"} if n == 9 else {})) for n in range(60)]
    tab = open_tab(plant)
    names = tab.rows.locator("strong")
    tab.go("clients", like_clientid="pump", sort="-id")
    expect(names).to_have_text([f"pump-{n}" for n in range(59, 9, -1)])
    for order in ("ascending", "descending"):
        tab.click("User")
        expect(tab.main.locator(f"[aria-sort={order}]")).to_have_text("User")
        expect(names.first).to_have_text("pump-9")

    def with_many_more(route):
        listing = route.fetch().json()
        route.fulfill(json={**listing, "meta": {**listing["meta"], "count": 5000}})

    tab.page.route("**/api/v5/clients?*", with_many_more)
    tab.click("Client id")
    tab.shows("This list is not sorted")
    expect(tab.main.locator("[aria-sort]")).to_have_count(0)
    tab.page.unroute_all(behavior="ignoreErrors")
    for client in clients:
        client.close()


def test_a_missing_node_and_a_join_are_named(plant, open_tab):
    """The node's answers get the members that it adds in a cluster."""
    tab = open_tab(plant)

    def amend(pattern: str, key: str, **members):
        def answer(route):
            body = route.fetch().json()
            route.fulfill(json={**body, key: {**body[key], **members}})

        tab.page.route(f"**/api/v5/{pattern}", answer)

    amend("rules?*", "meta", missing_nodes=["n3@host"])
    amend("overview", "cluster", changes=[{"node": "n4@host", "intent": "joining", "progress": "it is copying"}])
    tab.go("flow", search="line/7")
    tab.shows("n3@host did not answer, so this is incomplete.")
    expect(box(tab, "rule:quiet-7").locator(".rate")).to_have_text("–")
    tab.go("")
    tab.shows("n4@host is joining: it is copying")

    amend("overview", "cluster", nodes=[{"node": "n1@host", "role": "core", "alive": True}])
    tab.page.route("**/operations/node.info", lambda route: route.fulfill(json={"is_from_init": True}))
    tab.go("")
    tab.open_dialog("Add a node")
    expect(tab.dialog).to_contain_text("sluice init add --core HOST")
    expect(tab.dialog).not_to_contain_text("cluster join")
    tab.page.unroute_all(behavior="ignoreErrors")


def test_a_screen_opens_its_page_of_the_manual_in_the_users_language_and_theme(plant, open_tab):
    tab = open_tab(plant, "zh-CN")
    tab.go("system", tab="alarms")
    tab.page.evaluate("localStorage.setItem('sluice:/:theme', 'dark')")
    with tab.page.context.expect_page() as opened:
        tab.link("Manual").click()
    manual = opened.value
    expect(manual).to_have_url(tab.url + "manual/docs/guide/alarms.html")
    expect(manual.locator("html")).to_have_attribute("data-theme", "dark")
    manual.locator("header .back").click()
    expect(manual.locator("h1")).to_have_text(tab.t("Overview"))
    tab.go("nowhere")
    expect(tab.link("Manual")).to_have_attribute("href", "manual/index.zh-CN.html")
