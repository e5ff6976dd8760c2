"""The forms of database actions, which the dashboard knows only from the node, against real servers."""

import contextlib
import json

from playwright.sync_api import expect

from scene import publish
from support.api import MASK, brokers, serve
from support.influxdb import InfluxDB
from support.mysql import MariaDB
from support.processes import PASSWORD
from support.redis_server import Redis
from support.waiting import wait_for

WORKS = "The connection works. No row was sent."


@contextlib.contextmanager
def running(server):
    with contextlib.closing(server):
        yield server.start()


def new_action(tab, title: str, summary: str) -> None:
    tab.go("new-action")
    tab.main.get_by_role("link", name=title, exact=True).click()
    expect(tab.main).to_contain_text(summary)


def check_login(tab, label: str, refusal: str) -> None:
    """A wrong password fails with the server's words, and a result goes with the next edit."""
    tab.allow_status(400)
    tab.fill({label: "wrong"})
    tab.click("Test connection")
    failure = tab.main.locator(".notice.bad", has_text=refusal)
    expect(failure).to_be_visible()
    tab.fill({label: PASSWORD})
    expect(failure).to_have_count(0)
    tab.click("Test connection")
    tab.shows(WORKS)


def save(tab, name: str) -> None:
    tab.click("Save")
    expect(tab.page.locator("h1")).to_have_text(name)
    tab.wait_until_loaded()


def send(node, action: str, payload: str) -> None:
    node.api.post("rules", {"id": "r", "sql": 'SELECT * FROM "in/#"', "actions": [action]}, 201)
    publish(node, "in/a", [payload], "pump")


def test_a_mysql_action_is_tested_and_created(lone_node, open_tab):
    with running(MariaDB()) as server:
        server.sql("CREATE TABLE readings (device TEXT, reading TEXT)")
        tab = open_tab(lone_node)
        new_action(tab, "MySQL", "MariaDB")
        sql = "INSERT INTO readings\nVALUES (${clientid}, ${payload})"
        tab.fill({"Name": "db", **server.keys, "parameters.sql": sql})
        check_login(tab, "password", "Access denied")
        save(tab, "db")
        assert lone_node.api.role("viewer").get("actions/mysql:db")["parameters"] == {"sql": sql}
        send(lone_node, "mysql:db", "温度")
        wait_for(lambda: server.sql("SELECT * FROM readings") == "pump\t温度")


def test_an_influxdb_form_follows_its_api_and_tests_with_the_stored_secret(lone_node, open_tab):
    with running(InfluxDB()) as server:
        tab = open_tab(lone_node, "zh-CN")
        new_action(tab, "InfluxDB", "行协议")
        tab.field("parameters.influxdb_type").select_option("influxdb_api_v2")
        expect(tab.field("parameters.database")).to_be_hidden()
        tab.fill({"parameters.token": "abandoned"})
        tab.field("parameters.influxdb_type").select_option("influxdb_api_v1")
        expect(tab.field("parameters.token")).to_be_hidden()
        tab.fill({"Name": "db", "server": server.keys["server"]})
        tab.fill({"parameters.database": "iot", "parameters.username": "sluice"})
        tab.fill({"parameters.write_syntax": "one value=${payload}\ntwo value=${payload}"})
        check_login(tab, "parameters.password", "401")
        save(tab, "db")
        stored = lone_node.api.get("connectors/influxdb:db")["parameters"]
        assert stored == server.parameters | {"password": MASK}
        tab.link("Settings").click()
        tab.click("Test connection")
        tab.shows(WORKS)
        send(lone_node, "influxdb:db", "7")
        wait_for(lambda: {point["measurement"] for point in server.points()} == {"one", "two"})


def test_an_inline_redis_action_keeps_each_line_as_one_argument(lone_node, open_tab):
    with running(Redis()) as server, server.client() as redis:
        tab = open_tab(lone_node)
        tab.go("new-rule")
        tab.fill({"SQL": 'SELECT * FROM "in/#"', "Rule id": "latest"})
        tab.open_dialog("Add an action")
        tab.confirm("Redis")
        tab.field("redis_type").select_option("sentinel")
        expect(tab.field("server")).to_be_hidden()
        tab.fill({"sentinel": "abandoned"})
        tab.field("redis_type").select_option("single")
        command = 'RPUSH\nlist of ${clientid}\n${payload}, and more\n" two\\nlines"\n""'
        tab.fill({"server": server.keys["server"], "command_template": command})
        check_login(tab, "password", "WRONGPASS")
        tab.submit("Save", {})
        expect(tab.page.locator("h1")).to_have_text("latest")
        tab.wait_until_loaded()
        expect(tab.field("command_template")).to_have_value(command)
        assert PASSWORD not in json.dumps(lone_node.api.get("rules/latest"))
        tab.click("Test connection")
        tab.shows(WORKS)
        publish(lone_node, "in/a", ["a b"], "pump")
        wait_for(lambda: redis.lrange("list of pump", 0, -1) == [b"a b, and more", b" two\nlines", b""])


def test_one_of_two_actions_on_a_server_is_tested_after_an_edit(lone_node, open_tab):
    with running(Redis()) as server:
        login = {"server": server.keys["server"], "password": PASSWORD}
        actions = [{"redis": login | {"command_template": ["SET", key, "v"]}} for key in "ab"]
        lone_node.api.post("rules", {"id": "pair", "sql": 'SELECT * FROM "in/#"', "actions": actions}, 201)
        tab = open_tab(lone_node)
        tab.go("rules/pair")
        tab.main.get_by_label("command_template").last.fill("SET\nedited\nv")
        tab.main.get_by_role("button", name="Test connection").last.click()
        tab.shows(WORKS)


def test_a_rule_from_a_file_offers_no_connection_test(open_tab):
    action = {"redis": {"server": "127.0.0.1:9", "password": "${env:SECRET}", "command_template": ["PING"]}}
    rules = {"version": 1, "rules": {"filed": {"sql": 'SELECT * FROM "in/#"', "actions": [action]}}}
    with brokers() as start:
        tab = open_tab(serve(start, rules={"a.yaml": json.dumps(rules)}, env={"SECRET": "text"}))
        tab.go("rules/filed")
        expect(tab.field("command_template")).to_have_value("PING")
        expect(tab.main.get_by_role("button", name="Test connection")).to_have_count(0)
        tab.page.goto("about:blank")
