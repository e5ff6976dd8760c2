"""Accessibility, narrow screens, untrusted text, a proxy's sub-path, and the size of the first load."""

import contextlib

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from scene import MARKUP, add_webhook, archived
from support.http_receiver import FaultyReceiver
from support.mqtt import Client
from support.nginx import HTTP_PATHS, Nginx
from support.waiting import wait_for
from tab import LANGUAGES

CLIENT_ID = f"a/b?c=d#e%2F f+&{MARKUP}"
TOPIC = f"refused/{MARKUP}/{'long' * 30}"
MAX_FIRST_LOAD_BYTES = 200_000
AUDIT = """async (options) =>
    (await axe.run(document.querySelector("dialog[open]") ?? document, options)).violations
    .filter(({ impact }) => ["serious", "critical"].includes(impact))
    .flatMap(({ id, nodes }) => nodes.slice(0, 3).map((node) => `${id}: ${node.html} ${node.failureSummary}`))"""
OVERFLOW = """Math.max(...[document.documentElement, ...document.querySelectorAll("dialog[open]")]
    .map((element) => element.scrollWidth - element.clientWidth))"""


@pytest.fixture(scope="session")
def refusing_webhook(nodes):
    """It lasts as long as the nodes, because a worker can return to this module."""
    receiver = FaultyReceiver(lambda *_: (400, {}, MARKUP.encode())).start()
    add_webhook(nodes, "refused", receiver.url)
    rule = {"id": "described", "description": MARKUP, "sql": 'SELECT * FROM "refused/#"'}
    nodes[0].api.post("rules", {**rule, "actions": [{"function": "console"}]}, 201)
    yield
    receiver.stop()


@pytest.fixture(scope="module")
def message_id(nodes, refusing_webhook):
    """A connected client has published a message that became a dead letter. All their texts have markup."""
    with Client(nodes[1].port, CLIENT_ID, version=5, username=MARKUP, keepalive=0) as client:
        client.subscribe(TOPIC)
        client.publish(TOPIC, MARKUP, qos=1, retain=True)
        wait_for(lambda: nodes[0].api.get("sinks/refused")["dead_letters"])
        yield archived(nodes[0].api, "refused/#")[0]["id"]


def tour(tab, message_id):
    """Shows every screen and its main dialogs in turn, and yields their names."""
    stops = [
        (("",), {}, ["Add a node", "Drain", "Preferences"]),
        (("flow",), {}, []),
        (("flow",), {"box": "rule:described", "alone": "1"}, []),
        (("topics",), {"tab": "retained"}, ["Payload"]),
        (("topics",), {"tab": "delayed"}, []),
        (("topics",), {"tab": "subscriptions"}, []),
        (("topics",), {"tab": "payloads"}, []),
        (("topics",), {"tab": "transformations"}, []),
        (("clients",), {}, []),
        (("clients", CLIENT_ID), {}, ["Ban"]),
        (("sources",), {}, []),
        (("new-source",), {}, []),
        (("rules",), {}, ["History"]),
        (("rules", "described"), {}, ["Save", "Add an action", "From the archive", "Rename"]),
        (("actions",), {}, ["Inspect", "Replay"]),
        (("actions", "refused"), {}, ["Publish a test message"]),
        (("actions", "refused"), {"tab": "requests"}, []),
        (("webhooks", "refused"), {}, []),
        (("new-action",), {"type": "file"}, []),
        (("messages",), {"topic": "refused/#"}, ["Replay"]),
        (("messages", message_id), {}, []),
        (("archives",), {}, []),
        (("access",), {}, ["Add a user", "Import users"]),
        (("access",), {"tab": "rules"}, ["Add access rules"]),
        (("access",), {"tab": "authenticators"}, ["Add an authenticator"]),
        (("access",), {"tab": "authorizers"}, ["Add an authorizer"]),
        *((("access",), {"tab": name}, []) for name in ("check", "refusals", "bans")),
        *((("system",), {"tab": name}, []) for name in ("listeners", "nodes", "alarms", "audit", "users")),
        (("system",), {"tab": "keys"}, ["New API key"]),
        (("system",), {"tab": "secrets"}, ["New secret"]),
    ]
    for route, query, buttons in stops:
        tab.go(*route, **query)
        yield f"#/{'/'.join(route)} {query}"
        for button in buttons:
            tab.open_dialog(button)
            yield f"{button} of #/{route[0]}"
            tab.confirm("Close")
    tab.go("actions", "refused")
    tab.rows.get_by_role("button").first.click()
    yield "a delivery"
    tab.go("topics", filter="refused/#")
    tab.main.get_by_role("button", name=TOPIC, exact=True).click()
    expect(tab.main.locator(".properties")).to_contain_text(tab.t("Subscribers"))
    yield "the topic explorer"
    tab.go("search", q="markup")
    yield "search"
    tab.page.goto(tab.url + "manual/docs/guide/dashboard.html")
    yield "the manual"


def findings(tab) -> list[str]:
    page = tab.page
    if tab.language == "en" and not page.evaluate("'axe' in window"):
        page.evaluate(Axe().axe_script)
    page.evaluate("document.querySelectorAll('details').forEach((fold) => (fold.open = true))")
    found = []
    # The languages differ in their texts' lengths, not in their elements or colours.
    audits = [("light", {}), ("dark", {"runOnly": ["color-contrast", "link-in-text-block"]})]
    for theme, options in audits if tab.language == "en" else []:
        page.evaluate("(theme) => (document.documentElement.dataset.theme = theme)", theme)
        options = {**options, "resultTypes": ["violations"], "preload": False}
        found += [f"{theme}: {finding}" for finding in page.evaluate(AUDIT, options)]
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 800})
    if overflow := page.evaluate(OVERFLOW):
        found.append(f"{overflow} px too wide for 390 px")
    page.set_viewport_size(size)
    return found


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_screen_is_accessible_below_a_sub_path(nodes, open_tab, message_id, language):
    location = f"location /iot/sluice/ {{ proxy_pass {nodes[0].api.url}/; }}"
    configuration = f"http {{ {HTTP_PATHS} server {{ listen 127.0.0.1:{{port}}; {location} }} }}"
    with contextlib.closing(Nginx(configuration)) as nginx:
        tab = open_tab(nodes[0], language, url=f"http://127.0.0.1:{nginx.port}/iot/sluice/")
        tab.go("")
        found = {"sign-in": findings(tab)}
        tab.sign_in()
        tab.shows("All nodes are running")
        found |= {stop: findings(tab) for stop in tour(tab, message_id)}
        tab.page.close()
    report = [f"{stop}: {finding}" for stop, each in found.items() for finding in each]
    assert not report, "\n".join(report)


@pytest.mark.parametrize("language", LANGUAGES)
def test_markup_and_url_characters_stay_text(nodes, open_tab, message_id, language):
    tab = open_tab(nodes[0], language)
    tab.go("clients")
    tab.main.get_by_role("link", name=CLIENT_ID).click()
    expect(tab.page.locator("h1")).to_have_text(CLIENT_ID)
    tab.page.reload()
    expect(tab.card("Session")).to_contain_text(MARKUP)
    tab.card("Subscriptions").get_by_role("link", name=TOPIC).click()
    expect(tab.field("Topic filter")).to_have_value(TOPIC)
    cells = tab.rows.filter(has_text=tab.t("Published")).filter(has_text=message_id).locator("td")
    expect(cells.last).to_have_text(MARKUP)
    assert [tab.copy_selection(link) for link in cells.get_by_role("link").all()] == [message_id, CLIENT_ID, TOPIC]
    tab.search(message_id)
    expect(tab.card("Message").locator("pre")).to_have_text(MARKUP)
    assert tab.copy_selection(tab.card("Message").get_by_role("link", name=TOPIC)) == TOPIC
    tab.search(CLIENT_ID)
    expect(tab.page.locator("h1")).to_have_text(CLIENT_ID)


def test_a_viewer_sees_no_payload_and_no_control_that_changes_anything(nodes, open_tab, message_id):
    tab = open_tab(nodes[0], role="viewer")
    changes = (
        "Drain|Save|Delete|Replay|Inspect|Kick|Ban.*|Send test|Publish.*|Generate a secret|Enable|Rename|Duplicate"
    )
    changes += "|Resend|Add a user|Add access rules|Edit|Import users|Require a login|Deactivate|Payload|Explore"
    routes = [("",), ("rules",), ("rules", "described"), ("actions",), ("webhooks", "refused"), ("actions", "refused")]
    routes += [("topics",), ("topics?tab=retained",), ("access",), ("access?tab=rules",), ("access?tab=bans",)]
    routes += [("system?tab=nodes",), ("system?tab=alarms",), ("archives",), ("flow",)]
    routes += [("topics?tab=transformations",), ("access?tab=refusals",)]
    routes += [("messages",), ("clients",), ("clients", CLIENT_ID), ("messages", message_id)]
    for route in routes:
        tab.go(*route)
        expect(tab.main.get_by_role("alert")).to_have_count(0)
        expect(tab.main.locator(f"button:not(.sort):enabled:visible:text-matches('^({changes})$')")).to_have_count(0)
        expect(tab.main.locator("pre", has_text=MARKUP)).to_have_count(0)
    tab.shows("Only administrators see payloads.")
    tab.go("rules")
    expect(tab.main.get_by_role("switch", name="Enable described")).to_be_disabled()


def test_the_tab_notices_a_csp_violation_and_a_page_error(tab):
    tab.go("rules")
    with tab.page.expect_event("pageerror"):
        tab.page.evaluate("setTimeout(() => undefined.planted)")
    with tab.page.expect_console_message(lambda message: message.text.startswith("CSP violation")):
        tab.page.evaluate("document.body.setAttribute('style', 'color: red')")
    assert {"page error", "console error"} == {fault.split(":")[0] for fault in tab.faults}
    tab.faults.clear()


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_first_load_is_small(nodes, open_tab, language):
    tab = open_tab(nodes[0], language)
    tab.go("")
    size = tab.page.evaluate("performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)")
    print(f"first load in {language}: {size:,} bytes")
    assert 0 < size < MAX_FIRST_LOAD_BYTES
