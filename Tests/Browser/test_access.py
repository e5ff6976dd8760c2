"""A first device, without a terminal: its address, its user, its access rules, and a ban."""

import csv
import io

import pytest
from playwright.sync_api import expect

from scene import MARKUP
from support.api import brokers, serve
from support.mqtt import Client

USER = f"meter {MARKUP}"


def connect(node, username=USER, password=MARKUP):
    return Client(node.port, MARKUP, version=5, username=username, password=password)


def import_file(tab, rows):
    text = io.StringIO()
    csv.writer(text).writerows([("user_id", "password", "is_superuser"), *rows])
    tab.field("File").set_input_files({"name": "users.csv", "mimeType": "text/csv", "buffer": text.getvalue().encode()})


def test_a_device_gets_a_user_and_rules_and_is_banned(lone_node, open_tab):
    tab = open_tab(lone_node)
    tab.go("clients")
    tab.link("Connect a device").click()
    expect(tab.card("Connect a device")).to_contain_text(f"mqtt://127.0.0.1:{lone_node.port}")
    tab.submit("Add a user", {"User name": USER, "Password": MARKUP})
    expect(tab.card("Connect a device")).not_to_contain_text("PASSWORD")
    tab.submit("Require a login", {}, "Require a login")
    expect(tab.card("Connect a device")).to_contain_text("-u USER -P PASSWORD")
    with pytest.raises(AssertionError, match="CONNACK 0x86"):
        connect(lone_node, password="wrong")

    tab.allow_status(400)
    tab.open_dialog("Import users")
    import_file(tab, [("传感器,1", "pw", "false"), ("no-password", "", "false")])
    tab.click("Import")
    expect(tab.dialog.locator(".field-error")).to_contain_text("line 3")
    import_file(tab, [("传感器,1", "pw", "false"), (USER, "other", "true")])
    tab.confirm("Import")
    tab.announces("Added: {added}. Replaced: {replaced}. Skipped: {skipped}.", added=1, replaced=0, skipped=1)
    connect(lone_node, "传感器,1", "pw").close()

    tab.click_in(tab.row(USER), "Access rules")
    tab.field("Topic filter").fill("own/#")
    tab.click("Add a rule")
    second = tab.dialog.get_by_role("group", name="Rule 2")
    second.get_by_label("Topic filter").fill(f"own/{MARKUP}")
    second.get_by_label("Permission").select_option("deny")
    second.get_by_role("button", name="Move up").click()
    tab.confirm("Save")
    tab.link("Access rules").click()
    expect(tab.row(USER)).to_contain_text(f"Deny · Publish and subscribe · own/{MARKUP}")
    tab.shows("These rules apply. Authorizers, in order: {names}.", names="Built-in rules")
    tab.shows("If no rule applies, the request is denied.")

    with connect(lone_node) as device:
        tab.go("clients", MARKUP)
        tab.link("Check access").click()
        for topic, is_allowed, reason in (
            ("own/a", True, f"Rule 2 of the user {USER} decides."),
            (f"own/{MARKUP}", False, f"Rule 1 of the user {USER} decides."),
            ("other", False, "No rule applies, so the default decides."),
        ):
            tab.field("Topic").fill(topic)
            tab.click("Check")
            expect(tab.main.get_by_role("status")).to_contain_text(f"{'Allowed' if is_allowed else 'Denied'}{reason}")
            assert (device.publish(topic, "x", qos=1) < 0x80) == is_allowed

        tab.link("Bans").click()
        tab.open_dialog("Ban clients")
        tab.field("Ban by").select_option("username")
        tab.fill({"Value": USER, "Reason": MARKUP})
        tab.confirm("Ban")
        device.wait_closed()
    with pytest.raises(AssertionError, match="CONNACK 0x8a"):
        connect(lone_node)
    tab.row(USER).get_by_role("button", name="Unban").click()
    tab.shows("No bans")

    with connect(lone_node) as device:
        tab.link("MQTT users").click()
        tab.click_in(tab.row(USER), "Delete")
        tab.confirm("Delete")
        device.wait_closed()
    expect(tab.rows).to_have_count(1)


@pytest.mark.parametrize("language", ["en", "zh-CN"])
def test_open_listeners_and_rules_that_trust_the_client_id_are_shown(open_tab, language):
    with brokers() as start:
        inner = {"bind": "127.0.0.1:0", "enable_authn": False, "mountpoint": "${clientid}/"}
        node = serve(start, config={"listeners": {"tcp": {"inner": inner}}, "allow_unverified_names": True})
        tab = open_tab(node, language)
        with Client(node.port, "anonymous") as anonymous:
            tab.go("access")
            tab.open_dialog("Require a login")
            count = "{n} client without a login will be disconnected.|{n} clients without a login will be disconnected."
            expect(tab.dialog).to_contain_text(tab.t(count, n=1))
            tab.confirm("Require a login")
            anonymous.wait_closed()
        expect(tab.main.locator(".notice.warning")).to_contain_text([tab.t("It has enable_authn: false.")])
        expect(tab.main.locator(".notice.good")).to_have_count(0)
        tab.go("system", tab="listeners")
        expect(tab.row("tcp:default")).to_contain_text(tab.t("Requires a login"))
        expect(tab.row("tcp:inner")).to_contain_text(tab.t("Accepts every client"))

        tab.go("access", tab="rules")
        tab.open_dialog("Add access rules")
        expect(tab.field("Topic filter")).to_have_attribute("placeholder", "devices/${username}/#")
        tab.fill({"User name": USER, "Topic filter": "devices/${clientid}/#"})
        expect(tab.dialog).to_contain_text("user_id_type: clientid")
        tab.confirm("Save")
        expect(tab.row(USER)).to_contain_text(tab.t("Trusts an unverified name"))
        tab.shows("Rules of these authorizers trust an unverified name: {names}.", names=tab.t("Built-in rules"))
        tab.shows("A mountpoint trusts an unverified name.")


def test_errors_stand_beside_their_fields_in_chinese(lone_node, open_tab):
    lone_node.api.post("operations/users.add", {"user_id": "taken", "password": "pw"})
    tab = open_tab(lone_node, "zh-CN")
    tab.allow_status(400)
    tab.allow_status(409)

    def refuses(verb: str, field: str, text: str, **values) -> None:
        expect(tab.page.locator(".field-error")).to_have_count(0)
        tab.click(verb)
        expect(tab.field(field).locator("+ .field-error")).to_contain_text(tab.t(text, **values))

    tab.go("access")
    tab.open_dialog("Add a user")
    tab.field("User name").fill("taken")
    refuses("Save", "Password", "This field is required.")
    tab.field("Password").fill("pw")
    refuses("Save", "User name", "A user with this name exists already.")
    tab.go("access", tab="rules")
    tab.open_dialog("Add access rules")
    tab.fill({"User name": "taken", "Topic filter": "a/#/b"})
    refuses("Save", "Topic filter", "This rule is not valid: {reason}", reason="")
    tab.go("access", tab="bans")
    tab.open_dialog("Ban clients")
    tab.field("Ban by").select_option("peerhost_net")
    tab.field("Value").fill("nowhere")
    refuses("Ban", "Value", "Enter a network, such as 192.0.2.0/24.")
    tab.go("access", tab="check")
    tab.fill({"Client id": "c", "Topic": "t", "IP address": "nowhere"})
    refuses("Check", "IP address", "Enter an IP address, such as 192.0.2.7.")
    tab.go("topics")
    tab.field("Topic").fill("a/+")
    refuses("Publish", "Topic", "A topic to publish to cannot contain + or #.")

    stranger = open_tab(lone_node, "zh-CN", role=None)
    stranger.allow_status(401)
    stranger.go("")
    stranger.sign_in(password="wrong")
    expect(stranger.main.locator(".field-error")).to_have_text(tab.t("The user name or the password is wrong."))
