"""The command line as a client of the API."""

import json
import re

import pytest

from support.api import PASSWORD, basic, brokers, secret, serve, serve_cluster
from support.broker import clean_environment, run_sluice
from support.cluster import name, rule_ids
from support.rule_texts import republish_rule, webhook_rule
from support.waiting import wait_for


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start)


@pytest.fixture(scope="module")
def commands():
    """The summary by the words of each command."""
    rows = [line.split("  # ") for line in run_sluice("ctl", "help").stdout.splitlines()]
    return {words.strip(): summary for words, summary in rows}


def remote(node, *arguments, role="administrator", **options):
    environment = clean_environment(SLUICE_CTL_API_KEY=f"{role}:{secret(role)}")
    return run_sluice(*arguments, "--url", node.api.url, env=environment, **options)


def test_each_command_has_its_own_help(commands):
    assert len(commands) > 70
    for words, summary in commands.items():
        text = " ".join(run_sluice("ctl", *words.split(), "--help").stdout.split())
        assert text.startswith(f"OVERVIEW: {summary}") and f"USAGE: sluice ctl {words} " in text, text


def test_completion_names_each_command_and_neither_names_the_fault_injector(commands):
    script = run_sluice("--generate-completion-script", "bash").stdout
    assert [words for words in commands if f"_sluice_ctl_{words.replace(' ', '_')}()" not in script] == []
    assert "cluster block" not in commands
    for text in (script, run_sluice("ctl", "cluster", "--help").stdout, run_sluice("ctl", "--help").stdout):
        assert not re.search(r"\bblock\b", text)


def test_all_nodes(cluster, client):
    nodes = serve_cluster(cluster)
    for number, node in enumerate(nodes):
        client(node, f"c{number}")
    first, names = nodes[0], [name(node) for node in nodes]
    assert [entry["clientid"] for entry in first.ctl_json("clients", "list")] == ["c0"]
    for command in ("clients list", "broker stats"):
        assert [entry["node"] for entry in first.ctl_json(*command.split(), "--all-nodes")] == names
    assert "c2" in first.ctl("clients", "show", "c2", "--all-nodes").stdout
    assert "Generation" in first.ctl("cluster", "status").stdout

    nodes[1].kill()
    for command in ("clients list", "broker stats"):
        result = first.ctl(*command.split(), "--all-nodes", "--json", check=False)
        assert (result.returncode, [entry["node"] for entry in json.loads(result.stdout)]) == (1, names[::2])
        assert names[1] in result.stderr


def test_the_configuration_is_found_by_option_then_variable_then_folder(sluice):
    first, second = (sluice({"node": {"name": f"{word}@127.0.0.1"}}) for word in ("first", "second"))
    variable = clean_environment(SLUICE_CONFIG=str(second.config))
    assert "first@" in run_sluice("ctl", "status", cwd=first.folder).stdout
    assert "second@" in run_sluice("ctl", "status", cwd=first.folder, env=variable).stdout
    assert "first@" in run_sluice("ctl", "status", "-c", str(first.config), cwd=second.folder, env=variable).stdout


def test_url_reaches_a_node_with_the_role_of_the_key(node, client):
    device = client(node, "remote")
    assert "Client(remote," in remote(node, "ctl", "clients", "list", role="viewer").stdout
    for arguments, role, code, text in [
        ("clients kick remote", "viewer", 1, "viewer"),
        ("clients list", "nobody", 1, "API key"),
        ("clients show missing", "viewer", 4, ""),
        ("admins list", "administrator", 1, "API key"),
        ("conf set mqtt.max_inflight 5", "administrator", 1, "allow_host_access"),
    ]:
        result = remote(node, "ctl", *arguments.split(), role=role, check=False)
        assert result.returncode == code and text in result.stderr, (arguments, result.stderr)
    assert run_sluice("ctl", "status", "--url", node.api.url, check=False).returncode == 2
    remote(node, "ctl", "clients", "kick", "remote")
    device.wait_closed()


def test_rules_are_applied_by_url_and_rolled_back_on_a_lone_node(sluice, client, tmp_path):
    node, file = serve(sluice), tmp_path / "copy.yaml"

    def output_topic():
        subscriber = client(node)
        subscriber.subscribe("out/#")
        node.api.publish("in", "x")
        return subscriber.message().topic

    file.write_text(republish_rule("copy", "in", "out/first"))
    assert "+ rule:copy" in remote(node, "rules", "diff", str(file)).stdout
    assert remote(node, "rules", "apply", str(file), role="viewer", check=False).returncode == 1
    assert rule_ids(node) == []
    generation = json.loads(remote(node, "rules", "apply", str(file), "--json").stdout)["generation"]
    assert output_topic() == "out/first"
    assert "copy.yaml" in node.api.expect(409, "DELETE", "rules/copy")["message"]

    file.write_text(republish_rule("copy", "in", "out/second"))
    run_sluice("rules", "apply", str(file), "--config", str(node.config))
    assert output_topic() == "out/second"
    node.ctl("rules", "rollback", str(generation))
    node.kill()
    node.start()
    assert output_topic() == "out/first"
    assert len(node.ctl_json("rules", "history")) >= 3

    node.api.post("rules", {"id": "from_api", "sql": 'SELECT * FROM "t"'}, 201)
    exported = remote(node, "rules", "export").stdout
    assert "out/first" in exported and "from_api" in exported
    (tmp_path / "export.yaml").write_text(exported)
    run_sluice("rules", "check", str(tmp_path / "export.yaml"))


def test_rules_are_enabled_and_disabled_and_short_forms_are_found_by_name(sluice, faulty_receiver):
    receiver = faulty_receiver()
    short = f"version: 1\nwebhooks:\n  short: {{trigger: s, url: '{receiver.url}'}}\n"
    node = serve(sluice, rules={"short.yaml": short, "long.yaml": webhook_rule("long", "l", receiver.url)})
    node.api.post("webhooks", {"name": "made", "trigger": "t", "url": receiver.url}, 201)
    for command, enabled in [("disable", False), ("enable", True)]:
        node.ctl("rules", command, "made")
        assert node.ctl_json("rules", "show", "made")["enable"] == enabled
        node.ctl("publish", "t", command, "--qos", "1")
    wait_for(lambda: receiver.seen)
    assert [request.json["payload"] for request in receiver.seen] == ["enable"]

    assert node.ctl_json("rules", "show", "short")["from"] == node.api.get("rules/short")["from"] == ["s"]
    for rule, code, text in [("short", 5, "short.yaml:3"), ("long", 5, "long.yaml"), ("missing", 4, "missing")]:
        result = node.ctl("rules", "disable", rule, check=False)
        assert result.returncode == code and text in result.stderr, result.stderr


def test_publish(node, client):
    assert "it has no subscribers" in node.ctl("publish", "cli", "héllo", "--qos", "1", "--retain").stdout
    subscriber = client(node)
    subscriber.subscribe("cli", qos=2)
    message = subscriber.message()
    assert (message.payload.decode(), message.qos, message.retain) == ("héllo", 1, True)
    remote(node, "ctl", "publish", "cli", "again", role="publisher")
    assert subscriber.message().payload == b"again"
    assert node.ctl("publish", "cli/#", "x", check=False).returncode == 1


def test_admins(node):
    node.ctl("admins", "add", "ann", PASSWORD, "--role", "viewer")
    assert node.ctl_json("admins", "list") == [{"username": "ann", "role": "viewer", "description": ""}]
    assert node.ctl("admins", "add", "ann", PASSWORD, check=False).returncode == 5
    assert node.ctl("admins", "add", "bob", "short", check=False).returncode == 1
    before = node.api.login("ann")
    node.ctl("admins", "passwd", "ann", "battery staple")
    before.expect(401, "GET", "stats")
    after = node.api.login("ann", "battery staple")
    node.ctl("admins", "del", "ann")
    after.expect(401, "GET", "stats")
    assert node.ctl("admins", "del", "ann", check=False).returncode == 4


def test_api_keys(node):
    key, key_secret = node.ctl("api-keys", "add", "backend", "--role", "viewer").stdout.strip().split(":")
    listed, api = node.ctl("api-keys", "list").stdout, node.api.using(basic(key, key_secret))
    assert ["backend", key, "viewer"] in [line.split()[:3] for line in listed.splitlines()] and key_secret not in listed
    for command, status in [("disable", 401), ("enable", 200), ("del", 401)]:
        node.ctl("api-keys", command, "backend")
        api.expect(status, "GET", "stats")
