"""With many clients and rules, every screen shows one page of them."""

import contextlib
import resource
import socket
import time

import pytest
from playwright.sync_api import expect

from scene import archived
from support.mqtt import Client
from support.waiting import HANG_TIMEOUT, wait_for

CLIENTS = 15_000
RULES = 1_000
MAX_ROWS = 100


@pytest.fixture(scope="module", autouse=True)
def open_files():
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def rule_file(url: str) -> str:
    """Every tenth rule has a webhook."""
    lines = ["version: 1", "rules:"]
    for number in range(RULES):
        action = f'{{webhook: {{url: "{url}/{number}"}}}}' if number % 10 == 0 else "{function: console}"
        lines += [f"  rule-{number}:", f'    sql: SELECT * FROM "devices/{number}"', f"    actions: [{action}]"]
    return "\n".join(lines) + "\n"


@pytest.mark.soak
def test_every_screen_shows_a_bounded_number_of_rows(own_nodes, open_tab, receiver):
    api = own_nodes[0].api
    for node in own_nodes:
        node.write_rules("many.yaml", rule_file(receiver.url))
    own_nodes[0].ctl("rules", "reload")
    wait_for(lambda: api.get("rules", limit=1)["meta"]["count"] > RULES)
    with contextlib.ExitStack() as stack:
        for number in range(CLIENTS):
            port = own_nodes[number % len(own_nodes)].port
            sock = stack.enter_context(socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT))
            client = Client(port, f"device-{number}", keepalive=0, sock=sock)
            client.publish(f"devices/{number}", "{}")
        message_id = archived(api, "devices/10")[0]["id"]
        sink = api.get("sinks", type="http", limit=1)["data"][0]["id"]
        tab = open_tab(own_nodes[0])
        for screen, item, query in (
            ("", "", {}),
            ("rules", "", {}),
            ("rules", "", {"search": "rule-99"}),
            ("rules", "rule-10", {}),
            ("topics", "", {"tab": "subscriptions"}),
            ("new-webhook", "", {}),
            ("actions", "", {}),
            ("actions", sink, {}),
            ("messages", "", {}),
            ("messages", message_id, {}),
            ("search", "", {"q": "device-"}),
            ("clients", "device-14999", {}),
            ("clients", "", {"like_clientid": "device-149"}),
            ("clients", "", {"page": "300"}),
            ("clients", "", {}),
        ):
            began = time.monotonic()
            tab.go(screen, item, **query)
            print(f"{time.monotonic() - began:5.2f} s {tab.rows.count():4} rows  {tab.page.url.removeprefix(tab.url)}")
            expect(tab.main.get_by_role("alert")).to_have_count(0)
            assert tab.rows.count() <= MAX_ROWS
        tab.click("Next")
        expect(tab.main).to_contain_text("51–100 of 15,000")
