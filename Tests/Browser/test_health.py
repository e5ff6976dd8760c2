"""The command line, the API, the metrics and the dashboard give the same health verdicts."""

import re
import urllib.request

from playwright.sync_api import expect

from scene import publish
from support.api import brokers, serve
from support.broker import free_port
from support.mqtt import Client
from support.terminal import on_terminal
from support.waiting import wait_for
from tab import LANGUAGES
from translations import FOLDER

RULES = """version: 1
rules:
  broken:
    sql: SELECT payload.to AS target FROM "in/broken"
    actions: [{function: republish, args: {topic: "${target}"}}]
  fine:
    sql: SELECT * FROM "in/fine"
    actions: [{function: republish, args: {topic: out, qos: 1}}]
  quiet: {sql: SELECT * FROM "in/quiet", actions: [{webhook: "URL/quiet"}]}
  refused: {sql: SELECT * FROM "in/refused", actions: [{webhook: "URL/refused"}]}
"""
EXPECTED = {
    "rule": {
        "broken": ("failing", "republish_failing"),
        "fine": ("healthy", "working"),
        "quiet": ("idle", "no_traffic"),
        "refused": ("failing", "action_failing"),
    },
    "action": {"http:quiet~1": ("idle", "no_traffic"), "http:refused~1": ("failing", "deliveries_failing")},
    "listener": {"tcp:default": ("healthy", "working")},
    "subscriber": {"reader": ("healthy", "working"), "slow": ("degraded", "inflight_full")},
}
# The command, the route and the screen.
SURFACES = {
    "rule": ("rules", "rules", "rules"),
    "action": ("actions", "sinks", "actions"),
    "listener": ("listeners", "listeners", "system"),
    "subscriber": ("clients", "clients", "clients"),
}


def health_column(table: str) -> list[str]:
    header, *rows = table.splitlines()
    return [row[header.index("Health") :].split()[0] for row in rows if not row.startswith((" ", "Too narrow"))]


def by_id(listing) -> dict[str, dict]:
    items = listing["data"] if isinstance(listing, dict) else listing
    return {item.get("id") or item["clientid"]: item["health"] for item in items}


def codes(verdicts: dict[str, dict]) -> dict[str, tuple]:
    return {name: (health["state"], health["reason"]) for name, health in verdicts.items()}


def cause(tab, health: dict) -> str:
    if tab.language == "en":
        return health["message"].replace("action http:refused~1", "action refused #1")
    meaning = re.search(rf'health_{health["reason"]}: "(.*)"', (FOLDER / "locales/zh-codes.js").read_text())[1]
    errors = {None: "", "HTTP status 400": "原因：HTTP 状态码 400。", "bad_argument": "原因：函数的参数无效。"}
    return errors[health.get("detail")] + meaning


def test_all_surfaces_give_the_same_verdicts(open_tab, receiver):
    receiver.fault = lambda *_: 400
    port = free_port()
    config = {"prometheus": {"listen": f"127.0.0.1:{port}"}, "mqtt": {"max_inflight": 2}}
    with brokers() as start:
        node = serve(start, config=config, rules={"r.yaml": RULES.replace("URL", receiver.url)})
        with Client(node.port, "reader") as reader, Client(node.port, "slow", acknowledge=False) as slow:
            reader.subscribe("out")
            slow.subscribe("out", qos=1)
            for name, count in (("broken", 30), ("fine", 5), ("refused", 5)):
                publish(node, f"in/{name}", ['{"to": "a/#"}'] * count)
            reader.receive(5)
            wait_for(lambda: node.api.get("sinks/refused")["health"].get("dead_letters") == 5)
            wait_for(lambda: node.api.get("rules/broken")["health"].get("dead_letters") == 30)
            wait_for(lambda: "publisher" not in by_id(node.api.get("clients")))

            page = urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read().decode()
            tabs = [open_tab(node, language) for language in LANGUAGES]
            for kind, (command, route, screen) in SURFACES.items():
                expected = EXPECTED[kind]
                verdicts = by_id(node.api.get(route))
                assert codes(verdicts) == expected
                assert by_id(node.ctl_json(command, "list")) == verdicts
                states = [state for state, _ in expected.values()]
                assert health_column(on_terminal(node, command, "list")) == states
                assert kind in ("action", "listener") or "health" not in node.ctl(command, "list").stdout
                if kind == "subscriber":
                    counts = re.findall(r'^sluice_subscribers_health\{state="(\w+)"\} (\d+)', page, re.M)
                    assert sorted(state for state, count in counts for _ in range(int(count))) == sorted(states)
                else:
                    series = re.findall(
                        rf'^sluice_{kind}_health\{{id="(.*)",state="(\w+)",reason="(\w+)"\}} 1$', page, re.M
                    )
                    assert {name: (state, reason) for name, state, reason in series} == expected
                listed = list(verdicts.values())
                if kind in ("rule", "action"):
                    listed.sort(key=lambda health: health["state"] != "failing")
                for tab in tabs:
                    tab.go(screen)
                    badges = tab.rows.locator("[data-health]")
                    expect(badges).to_have_text([tab.t(health["state"].capitalize()) for health in listed])
                    shown = badges.evaluate_all("all => all.map((badge) => [badge.dataset.reason, badge.title])")
                    assert shown == [[health["reason"], cause(tab, health)] for health in listed]

            tab = tabs[0]
            tab.go("rules")
            tab.main.get_by_role("button", name="Failing 2").click()
            expect(tab.rows.locator(".failures")).to_have_text(["30", "5"])
            expect(tab.rows).to_have_count(2)
            tab.go("actions", health="failing")
            expect(tab.rows).to_contain_text(["refused #1"])
            expect(tab.rows).to_have_count(1)
            expect(tab.rows.get_by_role("switch")).to_be_checked()
            expect(tab.rows.get_by_role("switch")).to_be_disabled()
            tab.go("rules", "broken")
            expect(tab.figure("Errors")).to_have_text("30")
            expect(tab.main.locator(".notice.bad")).to_contain_text("a republish, has failed")
            expect(tab.card("Dead letters")).to_contain_text("bad_argument × 30")
            tab.open_dialog("Replay")
            tab.shows("The rule evaluates these messages again.")
            tab.page.keyboard.press("Escape")
            tab.go("")
            expect(tab.card("Health").get_by_role("link", name="Failing")).to_have_text(["Failing 2", "Failing 1"])
            expect(tab.card("Problems").locator("li")).to_have_count(2)
            tabs[1].go("flow")
            expect(tabs[1].main.locator(".box.action.problem")).to_contain_text(["Webhook · HTTP 状态码 400"])
