"""What people see on a terminal, and that scripts keep the released forms."""

import contextlib
import json
import os
import re
import select
import shlex
import subprocess
import sys

import pytest

from support.api import brokers
from support.broker import ROOT, binary, clean_environment, free_port, run_sluice
from support.cluster import cores, name
from support.mqtt import Client
from support.terminal import on_terminal, open_terminal, table_rows
from support.waiting import wait_for

LONG = "x" * 150
# Each with the number of cells that it takes.
WIDTHS = {"pump": 4, "温度-1": 6, "\U0001f469\u200d\U0001f527": 2, "\u2764\ufe0f\u2705": 4, "e\u0301": 1}
RULES = """version: 1
webhooks:
  hook: {trigger: "t/#", url: "http://127.0.0.1:%d/"}
"""
LOGIN = {"authentication": [{"mechanism": "password_based"}]}


@pytest.fixture(scope="module")
def node():
    with brokers() as start, contextlib.ExitStack() as clients:
        node = start(rules={"a.yaml": RULES % free_port()})
        for client_id in [*WIDTHS, "evil\x1b[2J", LONG]:
            client = clients.enter_context(Client(node.port, client_id))
        client.subscribe("a/\x1b[31m")
        client.publish("t/1", "x", qos=1)
        yield node


def test_columns_align_and_clients_cannot_control_the_terminal(node):
    header, *rows = on_terminal(node, "clients", "list", columns=120, LC_ALL="C").splitlines()
    for client_id, width in WIDTHS.items():
        expected = client_id + " " * (header.index("State") - width) + "connected"
        assert any(row.startswith(expected) for row in rows), rows
    for command in ("clients", "subscriptions", "topics"):
        shown = on_terminal(node, command, "list")
        assert "\x1b" not in shown and r"\u{1B}[" in shown


@pytest.mark.parametrize("columns", [50, 20])
def test_a_narrow_terminal_cuts_no_id(node, columns):
    shown = on_terminal(node, "clients", "list", columns=columns)
    assert LONG in shown.split() and ("Too narrow for" in shown) == (columns == 50)
    rows = [row for row in shown.splitlines() if "connected" in row and row.isascii()]
    assert rows and all(len(row) <= max(columns, 30) for row in rows)


def test_lists_are_tables_or_say_that_they_are_empty(node):
    for command, start in {
        "rules list": "Rule  Enabled",
        "actions list": "Action  Type",
        "listeners": "Listener     Address",
        "users list": "No users.\n",
        "retainer topics no/#": "No retained messages.\n",
        "cluster status": "sluice@127.0.0.1 runs alone",
    }.items():
        assert on_terminal(node, *command.split()).startswith(start)


def test_a_variable_chooses_the_form(node):
    piped = node.ctl("rules", "list").stdout
    assert piped == "Rule{id=hook, name=, enabled=true, descr=}\n"
    assert on_terminal(node, "rules", "list", SLUICE_OUTPUT="plain") == piped
    command = ("ctl", "rules", "list", "--config", str(node.config))
    assert run_sluice(*command, env=clean_environment(SLUICE_OUTPUT="terminal")).stdout.startswith("Rule  ")
    refused = run_sluice(*command, env=clean_environment(SLUICE_OUTPUT="table"), check=False)
    assert refused.returncode == 2 and "plain or terminal" in refused.stderr


def test_a_piped_list_that_emqx_lacks_is_a_table_with_all_columns(node):
    command = ("ctl", "actions", "list", "--config", str(node.config))
    [row] = table_rows(run_sluice(*command, env=clean_environment(COLUMNS="20")).stdout)
    assert (row["Action"], row["Type"]) == ("hook", "http")


@pytest.mark.parametrize("group", ["action", "sinks"])
def test_an_unknown_command_leads_to_the_right_one(node, group):
    result = node.ctl(group, "list", check=False)
    assert result.returncode == 2 and 'did you mean "actions list"' in result.stderr


def test_a_group_without_a_subcommand_lists_them(node):
    result = node.ctl("actions", check=False)
    assert result.returncode == 2 and '"actions" needs a subcommand: list, show, ' in result.stderr


def test_an_alarm_is_deactivated_by_the_name_in_its_table(node):
    wait_for(lambda: node.ask("alarms activated"), 20)
    shown = on_terminal(node, "alarms", "activated")
    assert "\naction:hook " in shown and "_WH_D" not in shown
    node.ctl("alarms", "deactivate", "action:hook")


def test_a_list_of_several_pages_is_whole(sluice, client):
    node = sluice()
    subscriber = client(node, "many")
    filters = [f"f/{number:05}" for number in range(10_001)]
    for first in range(0, len(filters), 1000):
        subscriber.subscribe(*filters[first : first + 1000])
    text = node.ctl("subscriptions", "list", "--json").stdout
    assert [entry["topic"] for entry in json.loads(text)] == filters
    assert text.count("\n  },\n  {\n") == 10_000


def test_a_list_of_one_node_of_a_cluster_says_so(cluster):
    first, _ = cores(cluster, "n1", "n2")
    note = f"This covers only {name(first)}. Add --all-nodes for all 2 nodes.\n"
    assert on_terminal(first, "clients", "list") == "No clients.\n" + note
    assert on_terminal(first, "clients", "list", "--all-nodes") == "No clients.\n"
    assert first.ctl("clients", "list").stderr == ""


def test_a_log_line_begins_with_its_message_and_the_end_of_an_alarm_is_a_notice(sluice):
    node = sluice({"log": {"level": "warning"}}, {"a.yaml": "version: 1\n"}, run=False)
    reader, terminal = open_terminal(200)
    command = [binary(), "start", "--config", str(node.config)]
    shown = bytearray()

    def wait_until_shown(pattern: str):
        def is_shown():
            while select.select([reader], [], [], 0)[0]:
                shown.extend(os.read(reader, 65536))
            return re.search(pattern.encode(), shown, re.M)

        wait_for(is_shown, 20, lambda: f"{pattern} in {shown}")

    with subprocess.Popen(command, stdout=terminal, stderr=terminal, env=clean_environment(NO_COLOR="1")) as process:
        try:
            wait_until_shown("is running now")
            node.write_rules("a.yaml", "rules: 5\n")
            wait_until_shown(r"^An alarm was activated\. \[warning [\d-]+ [\d:]+\] alarm\.message=")
            node.write_rules("a.yaml", "version: 1\n")
            wait_until_shown(r"^An alarm was deactivated\. \[notice [\d-]+ [\d:]+\] alarm\.name=rules_not_loaded")
        finally:
            process.terminate()
    os.close(reader)
    os.close(terminal)


def test_the_first_command_for_a_tls_listener_works(sluice, certificates):
    files = {"certfile": "server.pem", "keyfile": "server.key", "cacertfile": "ca.pem"}
    tls = {key: str(certificates / file) for key, file in files.items()}
    tls |= {"verify": "verify_peer", "fail_if_no_peer_cert": True}
    listeners = {
        "tcp": {"default": {"proxy_protocol": "on"}},
        "ssl": {"default": {"bind": f"127.0.0.1:{free_port()}", "ssl_options": tls}},
    }
    node = sluice({"listeners": listeners} | LOGIN)
    command = shlex.split(node.wait_for_output(r"mosquitto_pub .*")[0])
    node.ctl("users", "add", "USER", "PASSWORD")
    values = {"CA": "ca.pem", "CERT": "client.pem", "KEY": "client.key"}
    values = {word: str(certificates / file) for word, file in values.items()} | {"HOST": "127.0.0.1"}
    subprocess.run([values.get(word, word) for word in command] + ["-q", "1"], timeout=30, check=True)


def test_no_command_is_suggested_behind_a_proxy(sluice):
    node = sluice({"listeners": {"tcp": {"default": {"proxy_protocol": "on"}}}})
    node.wait_for_output("only through a proxy")
    assert "mosquitto" not in node.output


@pytest.mark.skipif(os.path.exists("/etc/sluice/sluice.yaml"), reason="this machine has a default configuration")
def test_a_start_in_an_empty_folder_says_how_to_get_a_dashboard(tmp_path):
    environment = clean_environment(SLUICE_LISTENERS__TCP__DEFAULT__BIND=f"127.0.0.1:{free_port()}")
    with subprocess.Popen(
        [binary(), "start"], cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True
    ) as node:
        try:
            line = next(line for line in node.stdout if "dashboard" in line or "is running now" in line)
        finally:
            node.terminate()
    assert line.startswith("There is no dashboard. sluice init ")


def test_the_command_reference_is_current():
    page = subprocess.check_output(
        [sys.executable, ROOT / "scripts/commands-page.py", binary()], text=True, timeout=120
    )
    assert "--emqx-version" in page and "--help" not in page.split("## sluice import")[1]
    assert page == (ROOT / "docs/reference/commands.md").read_text(), "run `make commands-page`"
