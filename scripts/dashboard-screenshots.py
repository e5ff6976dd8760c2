#!/usr/bin/env python3
"""Takes the README's screenshot of a cluster with a simulated fleet; with --all, of every screen in every variant."""

import argparse
import contextlib
import itertools
import json
import math
import random
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "Tests/Integration"))

from flask import Flask, request  # noqa: E402
from playwright.sync_api import Browser, Page, sync_playwright  # noqa: E402

from support.api import PASSWORD, brokers, serve, serve_cluster  # noqa: E402
from support.cluster import starter  # noqa: E402
from support.http_receiver import FlaskReceiver  # noqa: E402
from support.mqtt import Client  # noqa: E402

DEVICES = 120
SCREENS = [
    "",
    "flow",
    "topics?filter=plant/%2B/temperature",
    *(f"topics?tab={tab}" for tab in ("retained", "subscriptions")),
    *("clients", "clients/terminal-7", "rules", "rules/humidity", "actions", "new-webhook", "new-action?type=pgsql"),
    *(f"actions/orders?tab={tab}" for tab in ("deliveries", "dead-letters", "settings")),
    *("messages", "archives", "new-archive"),
    *(f"access?tab={tab}" for tab in ("users", "rules", "check", "bans")),
    *(f"system?tab={tab}" for tab in ("listeners", "nodes", "alarms", "audit", "keys", "users")),
]
RULES = """
version: 1
archive:
  flow: {trigger: "plant/#", deliveries: ["plant/+/orders"], retention: {max_age: 30d, max_bytes: 1GB}}
rules:
  overheating:
    description: Ovens above 80 °C
    sql: |
      SELECT clientid, payload.temp AS temp, timestamp
      FROM "plant/+/temperature"
      WHERE payload.temp > 80
    actions:
      - function: republish
        args: {topic: "alerts/${clientid}", payload: "${.}"}
"""


def shop() -> Flask:
    application = Flask("shop")

    @application.post("/<name>")
    def receive(name: str) -> tuple[dict[str, str], int]:
        if name == "orders" and "item" not in json.loads(request.get_json()["payload"]):
            return {"error": "the field 'item' is missing"}, 400
        return {"result": "stored"}, 200

    return application


def publish_readings(devices: list[Client], subscriber: Client, stop: threading.Event) -> None:
    generator = random.Random(1)
    for tick in itertools.count():
        share = 0.55 + 0.2 * math.sin(tick / 70) + 0.1 * math.sin(tick / 23)
        for device in generator.sample(devices, int(len(devices) * share)):
            reading = {"temp": round(generator.gauss(68, 8), 1), "humidity": generator.randint(30, 60)}
            device.publish(f"plant/{device.client_id}/temperature", json.dumps(reading))
        while subscriber.read(0.001):
            subscriber.messages.clear()
        if stop.wait(0.5):
            return


@contextlib.contextmanager
def fleet() -> Iterator[Any]:
    """Three cores, a replicant, rules, webhooks and publishing devices. Yields the first node."""
    with contextlib.ExitStack() as stack:
        receiver = FlaskReceiver().start(shop())
        stack.callback(receiver.stop)
        cluster = starter(stack.enter_context(brokers()))
        nodes = serve_cluster(cluster, rules={"plant.yaml": RULES})
        nodes.append(serve(cluster, "r4", role="replicant"))
        nodes[-1].ask("cluster join", nodes[0].mesh, timeout=60)
        nodes[0].ctl("admins", "add", "admin", PASSWORD)
        api = nodes[0].api
        api.post("webhooks", {"name": "orders", "trigger": "plant/+/orders", "url": f"{receiver.url}/orders"}, 201)
        presence = ["$events/client_connected", "$events/client_disconnected"]
        api.post("webhooks", {"name": "presence", "trigger": presence, "url": f"{receiver.url}/presence"}, 201)
        humid = 'SELECT\n  clientid,\n  payload.humidity AS humidity\nFROM "plant/+/temperature"\nWHERE humidity > 58'
        actions = [{"webhook": {"url": f"{receiver.url}/humidity"}}]
        api.post("rules", {"id": "humidity", "description": "Damp air", "sql": humid, "actions": actions}, 201)
        user = {"user_id": "plant-1", "password": PASSWORD}
        api.post("authentication/password_based:built_in_database/users", user, 201)
        rules = [{"permission": "allow", "action": "all", "topic": "plant/${username}/#"}]
        api.post("authorization/sources/built_in_database/rules/users", [{"username": "plant-1", "rules": rules}], 204)
        api.post("banned", {"as": "clientid", "who": "oven-prototype", "reason": "floods"})
        api.publish("plant/status", "running", retain=True)

        def connect(index: int, name: str) -> Client:
            client = Client(nodes[index % len(nodes)].port, name, version=5, username="plant-1", keepalive=0)
            stack.callback(client.close)
            return client

        devices = [connect(index, f"oven-{index:03}") for index in range(DEVICES)]
        subscriber = connect(0, "control-room")
        subscriber.subscribe("plant/#", "alerts/#")
        stop = threading.Event()
        publisher = threading.Thread(target=publish_readings, args=(devices, subscriber, stop))
        publisher.start()
        stack.callback(publisher.join)
        stack.callback(stop.set)
        yield nodes[0]


def cause_failures(node: Any) -> str:
    """A terminal sends orders of which the shop refuses most, and loses its connection. Returns a message's id."""
    for _ in range(2):
        with Client(node.port, "terminal-7", version=5) as terminal:
            terminal.subscribe("plant/terminal-7/commands", qos=1)
            terminal.publish_all("plant/terminal-7/orders", ['{"item": "tea", "count": 2}'] * 12, qos=1)
            terminal.publish_all("plant/terminal-7/orders", ['{"article": "tea", "count": 2}'] * 602, qos=1)
            terminal.close()
    query = {"client": "terminal-7", "events": ["message.publish"], "order": "newest", "limit": 1}
    return str(node.api.post("archive/query", query)["data"][0]["id"])


def signed_in(browser: Browser, node: Any, locale: str, theme: Any, width: int, height: int = 800) -> Page:
    page = browser.new_page(locale=locale, color_scheme=theme, viewport={"width": width, "height": height})
    page.goto(node.api.url)
    page.locator("input[autocomplete=username]").fill("admin")
    page.locator("input[type=password]").fill(PASSWORD)
    page.keyboard.press("Enter")
    page.locator(".verdict").wait_for()
    return page


def capture(page: Page, fragment: str, path: Path) -> None:
    page.goto(f"{page.url.split('#')[0]}#/{fragment}")
    page.locator(".page:has(h1):not(:has(.loading))").wait_for()
    if "filter=" in fragment:
        page.get_by_role("button", name="plant", exact=True).click()
        page.locator(".topic:has(.leaf) button").first.click()
    page.wait_for_timeout(3000 if "filter=" in fragment else 500)
    page.screenshot(path=path)
    print(path)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all", type=Path, metavar="FOLDER", help="where to put the screenshots of every screen")
    parser.add_argument("--seconds", type=int, default=215, help="how long the charts fill first")
    options = parser.parse_args()
    with fleet() as node, sync_playwright() as playwright:
        time.sleep(options.seconds)
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium")
        if not options.all:
            capture(signed_in(browser, node, "en", "light", 1280, 970), "", ROOT / "docs/images/dashboard.png")
            return
        screens = [*SCREENS, f"messages/{cause_failures(node)}"]
        for locale, theme, width in itertools.product(("en", "zh-CN"), ("light", "dark"), (1280, 390)):
            page = signed_in(browser, node, locale, theme, width)
            for number, fragment in enumerate(screens):
                capture(page, fragment, options.all / f"{locale}-{theme}-{width}-{number:02}.png")
            page.close()


if __name__ == "__main__":
    main()
