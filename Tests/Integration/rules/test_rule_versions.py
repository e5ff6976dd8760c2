"""A rule's version in the API, the commands, exports and clusters."""

import json

import pytest

from support import archive
from support.api import brokers, serve
from support.broker import run_sluice
from support.mqtt import unique
from support.waiting import wait_for

SQL = 'SELECT payload.a, payload.b AS b FROM "{}"'
ROWS = {1: {"payload": {"a": 1}, "b": "undefined"}, 2: {"a": 1, "b": None}}
CONTEXT = {"topic": "t", "payload": '{"a": 1}'}
REPUBLISH = [{"republish": {"topic": "out", "payload": "${.}"}}]


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules=archive.archives(flow={"trigger": "kept/#"}))


def row_of(node, client, topic):
    listener = client(node)
    listener.subscribe("out")
    node.api.publish(topic, '{"a": 1}')
    return json.loads(listener.message().payload)


def test_an_edit_keeps_the_version_unless_it_states_one(node, client):
    name = unique("r")
    assert node.api.post("rules", {"id": name, "sql": SQL.format(name), "actions": REPUBLISH}, 201)["version"] == 1
    assert row_of(node, client, name) == ROWS[1]
    before = node.api.post("operations/rules.history")[0]["generation"]
    assert node.api.put(f"rules/{name}", {"version": 2})["version"] == 2
    assert node.api.put(f"rules/{name}", {"description": "edited"})["version"] == 2
    assert node.api.put(f"rules/{name}", node.api.get(f"rules/{name}"))["version"] == 2
    assert row_of(node, client, name) == ROWS[2]
    preview = {"kind": "rule", "name": name, "definition": {"sql": SQL.format("t")}, "context": CONTEXT}
    assert node.api.post("preview", preview)["row"] == ROWS[2]
    (problem,) = node.api.put(f"rules/{name}", {"version": 3}, 400)["problems"]
    assert (problem["path"], problem["message"]) == (["version"], "version must be 1 or 2")
    node.api.post("operations/rules.rollback", {"generation": before})
    assert (node.api.get(f"rules/{name}")["version"], row_of(node, client, name)) == (1, ROWS[1])


def test_copies_and_shared_actions_keep_the_version(node):
    name, hook = unique("r"), {"url": "http://127.0.0.1:1"}
    node.api.post("rules", {"id": name, "version": 2, "sql": SQL.format(name), "actions": [{"webhook": hook}]}, 201)
    key = {"kind": "rule", "type": "", "name": name}
    node.api.post(
        "operations/objects.edit",
        [
            {"verb": "duplicate", "key": key, "name": name + "-copy"},
            {"verb": "share", "key": key, "name": name, "index": 0},
        ],
    )
    assert [node.api.get(path)["version"] for path in (f"rules/{name}-copy", f"actions/http:{name}")] == [2, 2]
    assert "version" not in node.api.get(f"connectors/http:{name}")
    node.api.post("webhooks", {"name": name, "version": 2, "topics": ["none"], "when": "username IS NULL", **hook}, 201)
    assert node.api.put(f"webhooks/{name}", {"topics": ["none"], "when": "qos BETWEEN 1 AND 2", **hook})["version"] == 2


def test_an_action_follows_its_own_version_also_in_a_copied_file(node, tmp_path):
    name = unique("a")
    node.api.post("connectors", {"type": "http", "name": name, "url": "http://127.0.0.1:1"}, 201)
    node.api.post("actions", {"type": "http", "name": name, "connector": name, "parameters": {"body": "b=${b}"}}, 201)
    definition = {"version": 2, "sql": SQL.format("t"), "actions": [f"http:{name}"]}
    preview = node.api.post("preview", {"kind": "rule", "name": "copied", "definition": definition, "context": CONTEXT})
    assert (preview["row"], preview["requests"][0]["body"]) == (ROWS[2], "b=null")
    assert preview["yaml"].startswith("version: 2\n") and "---\nversion: 1\nactions:" in preview["yaml"]
    (tmp_path / "copied.yaml").write_text(preview["yaml"])
    assert "1 passed" in run_sluice("rules", "test", str(tmp_path)).stdout


@pytest.mark.parametrize("version", [None, 1, 2])
def test_a_statement_has_version_1_unless_another_is_given(node, version):
    option, member = (["--rule-version", str(version)], {"version": version}) if version else ([], {})
    row, sql, topic = ROWS[version or 1], SQL.format("t"), unique("kept/")
    assert node.api.post("rule_test", {"sql": sql, "context": CONTEXT, **member}) == row
    assert node.api.post("rules_check", {"sql": sql + " WHERE b IS NULL", **member})["valid"] == (version == 2)
    assert json.loads(run_sluice("rules", "try", sql, "--payload", '{"a": 1}', *option).stdout) == row
    assert json.loads(run_sluice("rules", "explain", sql, "--json", *option).stdout)["version"] == (version or 1)
    for payload in ('{"a": 1}', '{"a": null}'):
        node.api.publish(topic, payload, qos=1)
    found = [{"a": 1}] if version == 2 else [{"payload": {"a": 1}}, {"payload": {"a": None}}]
    search = ["--topic", topic, "--event", "message.publish", "--where", "payload.a > 0", "--select", "payload.a"]
    assert archive.query(node, *search, "--format", "jsonl", *option) == found
    query = {"topic": topic, "events": ["message.publish"], "where": "payload.a > 0", "select": "payload.a", **member}
    assert node.api.post("archive/query", query)["data"] == found
    trial = node.api.post("rules_try_archive", {"sql": SQL.format(topic) + " WHERE payload.a > 0", **member})
    assert trial["passed"] == len(found)


def test_a_wrong_version_is_refused(node):
    assert "1 or 2" in node.api.post("rule_test", {"sql": SQL, "version": 0}, 400)["message"]
    assert "1 or 2" in node.api.post("archive/query", {"where": "true", "version": 3}, 400)["message"]
    for arguments, text in (
        (["try", SQL, "--rule-version", "3"], "1 or 2"),
        (["explain", "r", "--rule-version", "2"], "its file"),
    ):
        result = run_sluice("rules", *arguments, check=False)
        assert result.returncode == 2 and text in result.stderr


def test_an_export_keeps_the_version_of_each_rule(sluice, tmp_path):
    def rule(name):
        return f"rules: {{{name}: {{sql: 'SELECT qos FROM t'}}}}\n"

    node = serve(
        sluice,
        rules={
            "a.yaml": "version: 2\n" + rule("a2"),
            "b.yaml": rule("b1"),
            "c.yaml": rule("c1") + "---\nversion: 2\n" + rule("c2"),
        },
    )
    for version in (1, 2):
        node.api.post("rules", {"id": f"api{version}", "version": version, "sql": "SELECT qos FROM t"}, 201)
    (tmp_path / "all.yaml").write_text(run_sluice("rules", "export", "--config", str(node.config)).stdout)
    for name in ("a2", "b1", "c1", "c2", "api1", "api2"):
        shown = json.loads(run_sluice("rules", "explain", name, "--from", str(tmp_path), "--json").stdout)
        assert shown["version"] == int(name[-1]), name


def test_replays_and_backfills_use_the_version_of_their_rule(node, client):
    name = unique("r")
    topic, listener = f"kept/{name}", client(node)
    listener.subscribe("out")
    for payload in ('{"a": "1"}', '{"a": 2}'):
        node.api.publish(topic, payload, qos=1)
    wait_for(lambda: len(archive.published(archive.query(node, "--topic", topic))) == 2)
    window = f'SELECT sum(payload.a) AS total, max(payload.b) AS b FROM "{topic}" GROUP BY countwindow(2)'
    for sql, options, rows in (
        (SQL.format(topic), ["--where", "payload.a BETWEEN 2 AND 3", "--rule-version", "2"], [{"a": 2, "b": None}]),
        (window, [], [{"total": 3, "b": None}]),
    ):
        node.api.put(f"rules/{name}", {"version": 2, "sql": sql, "actions": REPUBLISH})
        archive.command(node, "archive", "replay", "--since", "1h", "--to-rule", name, *options)
        assert [json.loads(message.payload) for message in listener.receive(len(rows))] == rows
