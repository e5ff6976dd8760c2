"""Listeners, the commands that they accept, and the lists that cover all nodes of a cluster."""

import base64
import datetime
import shlex
import subprocess

from playwright.sync_api import expect

from scene import MARKUP, publish
from support.access import BUILT_IN, connack
from support.api import brokers, serve
from support.broker import free_port
from support.certificates import Authority
from support.cluster import name
from support.waiting import HANG_TIMEOUT, wait_for
from test_every_screen import findings

DELAYED = "mqtt/delayed/messages"


def test_each_listener_accepts_the_command_that_is_shown(open_tab, tmp_path):
    authority = Authority(tmp_path)
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=20)
    authority.issue_until("server", end)
    authority.issue("client")
    files = {"certfile": "server.pem", "keyfile": "server.key", "cacertfile": "ca.pem"}
    tls = {key: str(tmp_path / file) for key, file in files.items()}
    tls |= {"verify": "verify_peer", "fail_if_no_peer_cert": True}
    proxied = f"127.0.0.1:{free_port()}"
    public = {"public_urls": ["wss://mqtt.example.com:443/mqtt"], "public_certfile": tls["certfile"]}
    listeners = {
        "ws": {"public": {"bind": f"127.0.0.1:{free_port()}", "proxy_protocol": "on", **public}},
        "tcp": {"proxied": {"bind": proxied, "proxy_protocol": "on"}},
        "ssl": {"default": {"bind": f"127.0.0.1:{free_port()}", "ssl_options": tls}},
    }
    with brokers() as start:
        node = serve(start, config={"listeners": listeners, "authentication": [BUILT_IN]})
        node.api.post("operations/users.add", {"user_id": "USER", "password": "PASSWORD"})
        tab = open_tab(node)
        tab.go("access")
        card = tab.card("Connect a device")
        expect(card).to_contain_text(f"mqtt://{proxied}It accepts only connections from a proxy.")
        expect(card).to_contain_text("wss://mqtt.example.com:443/mqttConnect with an MQTT client")
        expect(card.locator("pre")).to_have_count(2)
        for command in card.locator("pre").all_inner_texts():
            subprocess.run([*shlex.split(command), "-q", "1"], cwd=tmp_path, check=True, timeout=HANG_TIMEOUT)
        tab.go("system")
        expect(tab.row("ssl:default")).to_contain_text(f"Its certificate is valid until {end.astimezone():%Y-%m-%d}.")
        expect(tab.row("ws:public")).to_contain_text(f"clients see is valid until {end.astimezone():%Y-%m-%d}.")


def test_every_node_is_covered_and_one_that_does_not_answer_is_named(own_nodes, open_tab):
    first, second, third = own_nodes
    for node, seconds, topic in ((first, 900, "late"), (second, 600, f"soon/{MARKUP}"), (second, 700, "a/b")):
        publish(node, f"$delayed/{seconds}/{topic}", [MARKUP], client_id=f"from {topic}")
    wait_for(lambda: first.api.get(DELAYED)["meta"]["count"] == 3)
    assert [each["topic"] for each in first.api.get(DELAYED, page=2, limit=1)["data"]] == ["a/b"]
    soon = first.api.role("viewer").get(DELAYED, topic="soon/#")["data"][0]
    assert "payload" not in soon and 0 < soon["delayed_remaining"] <= 600
    assert base64.b64decode(third.api.get(f"{DELAYED}/{soon['node']}/{soon['msgid']}")["payload"]).decode() == MARKUP
    assert first.api.error("DELETE", f"{DELAYED}/{soon['node']}/late") == (400, "MESSAGE_ID_SCHEMA_ERROR")
    assert first.api.error("DELETE", f"{DELAYED}/{soon['node']}/{'0' * 32}") == (404, "MESSAGE_ID_NOT_FOUND")
    assert first.api.error("GET", DELAYED, page=101) == (413, "EXCEED_LIMIT")
    first.api.delete(f"{DELAYED}/a%2Fb")

    viewer = open_tab(first, role="viewer")
    viewer.go("topics", tab="delayed")
    expect(viewer.rows).to_contain_text([f"soon/{MARKUP}", "late"])
    expect(viewer.rows.get_by_role("button")).to_have_count(0)
    viewer.page.close()
    tab = open_tab(first)
    tab.go("topics", tab="delayed")
    assert findings(tab) == []
    tab.click_in(tab.row("soon/"), "Payload")
    expect(tab.dialog.locator("pre")).to_have_text(MARKUP)
    tab.confirm("Close")
    tab.click_in(tab.row("soon/"), "Delete")
    tab.confirm("Delete")
    expect(tab.rows).to_have_count(1)

    first.api.post("authentication", BUILT_IN)
    wait_for(lambda: all(connack(node.port) != 0 for node in own_nodes))
    tab.go("access", tab="authenticators")
    tab.open_dialog("Built-in users")
    expect(tab.dialog.locator("tbody tr")).to_have_count(3)
    tab.go("system")
    expect(tab.row("tcp:default").locator("code")).to_have_text([f"mqtt://127.0.0.1:{node.port}" for node in own_nodes])

    down = name(third)
    third.kill()
    expect(tab.row("tcp:default")).to_contain_text(f"{down}Did not answer")
    tab.go("topics", tab="delayed")
    tab.shows("{nodes} did not answer, so this is incomplete.", nodes=down)
    tab.go("access", tab="authenticators")
    expect(tab.row("Built-in users")).to_contain_text("Unknown")
    tab.click_in(tab.row("Built-in users"), "Delete")
    tab.shows("{nodes} may then accept every client without a login: there was no answer.", nodes=down)
