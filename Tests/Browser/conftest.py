"""Fixtures: Debian's Chromium, tabs that fail their test on any browser error, and clusters."""

import json
import os

import pytest
from playwright.sync_api import expect, sync_playwright

from scene import RULES
from support.api import PASSWORD, brokers, serve, serve_cluster, shared_cluster
from support.cluster import starter
from support.http_receiver import FaultyReceiver
from support.waiting import HANG_TIMEOUT
from tab import Tab

# Chromium would emulate a graphics card, and render the address bar's pop-ups as two more pages in each window.
CHROMIUM_ARGUMENTS = ["--disable-gpu", "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup"]
USERS = {"administrator": "admin", "viewer": "watcher"}


@pytest.fixture(scope="session")
def browser():
    expect.set_options(timeout=HANG_TIMEOUT * 1000)
    with sync_playwright() as playwright:
        chromium = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=CHROMIUM_ARGUMENTS)
        yield chromium
        chromium.close()


def pytest_sessionstart():
    # Spares each node a restart; see Tests/Integration/conftest.py.
    os.environ.setdefault("SWIFT_BACKTRACE", "registers=none,symbolicate=fast")


@pytest.fixture(scope="session")
def nodes():
    """Three cores with an archive, shared by the tests that leave them running."""
    with shared_cluster(rules=RULES) as started:
        yield started


@pytest.fixture
def lone_node():
    """A standalone node without rules or access control."""
    with brokers() as start:
        yield serve(start)


@pytest.fixture
def own_nodes():
    """Three cores without a user, which the test may kill. The first one's `start_peer` starts more nodes."""
    with brokers() as start:
        start_peer = starter(start)
        started = serve_cluster(start_peer, rules=RULES)
        started[0].start_peer = start_peer
        yield started
        for node in started:
            if not node.alive():
                node.start()


def login(node, role: str) -> str:
    """What the dashboard stores after a sign-in. Creates the user if necessary."""
    user = {"username": USERS[role], "password": PASSWORD}
    if not hasattr(node, "logins"):
        node.logins = {}
    if role not in node.logins:
        node.ctl("admins", "add", *user.values(), "--role", role)
        token = node.api.using(None).post("login", user)["token"]
        node.logins[role] = json.dumps({"token": token, "role": role, "username": USERS[role]})
    return node.logins[role]


@pytest.fixture
def open_tab(browser):
    """`open_tab(node, language, role, url)`. Without a role, or at another URL, the user has to sign in."""
    tabs: list[Tab] = []

    def open_one(node, language="en", role="administrator", url=None) -> Tab:
        stored = [{"name": "sluice:/:login", "value": login(node, role)}] if role else []
        context = browser.new_context(
            locale=language,
            reduced_motion="reduce",
            permissions=["clipboard-read", "clipboard-write"],
            storage_state={"origins": [{"origin": node.api.url, "localStorage": stored}]},
        )
        context.set_default_timeout(HANG_TIMEOUT * 1000)
        tabs.append(Tab(context, url or f"{node.api.url}/", language))
        return tabs[-1]

    yield open_one
    faults = [fault for tab in tabs for fault in tab.faults]
    for tab in tabs:
        tab.page.context.close()
    assert faults == []


@pytest.fixture
def tab(nodes, open_tab):
    """An administrator's, in English."""
    return open_tab(nodes[0])


@pytest.fixture
def receiver():
    """Answers with 200, until the test sets its `fault`."""
    started = FaultyReceiver().start()
    yield started
    started.stop()
