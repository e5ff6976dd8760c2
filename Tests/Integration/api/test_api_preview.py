"""`POST /preview`: what a draft of a rule or webhook would do."""

import base64
import json

import pytest

from support.api import MASK, brokers, serve
from support.broker import run_sluice
from support.waiting import wait_for

SECRET = "hunter2-hunter2"
URL = "http://example.invalid"
FILE = """version: 1
connectors: {http: {hooks: {url: "http://example.invalid"}}}
actions:
  http:
    alerts:
      connector: hooks
      parameters: {path: "/${env:HOOK}/a", headers: {x-site: "${env:HOOK}"}, body: "n=${n}"}
rules: {uses: {sql: 'SELECT 1 AS n FROM "never"', actions: ["http:alerts"]}}
"""
SQL = 'SELECT payload.n AS n\nFROM "t/+"\nWHERE payload.n > 1'


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start, rules={"hooks.yaml": FILE}, env={"HOOK": SECRET})


def preview(node, kind="rule", name="r", context=None, **definition):
    result = node.api.post("preview", {"kind": kind, "name": name, "definition": definition, "context": context})
    assert SECRET not in json.dumps(result) and "_WH_D~" not in json.dumps(result)
    return result


def test_actions_are_rendered_and_nothing_is_stored(node):
    actions = [
        {"webhook": {"url": URL + "/${n}?token=" + SECRET, "headers": {"Authorization": f"Bearer {SECRET}"}}},
        {"function": "republish", "args": {"topic": "out/${n}", "payload": "${n}", "qos": 1, "retain": False}},
        {"file": {"path": "files/n.jsonl"}},
        {"function": "console"},
        "http:alerts",
    ]
    result = preview(node, sql=SQL, actions=actions, context={"payload": '{"n": 2}'})
    assert (result["problems"], result["rows"], result["row"], result["reason"]) == ([], ['{"n":2}'], {"n": 2}, None)
    inline, named = result["requests"]
    assert (inline["action"], inline["url"], inline["body"]) == ("r #1", f"{URL}/2?token={MASK}", '{"n":2}')
    assert (named["action"], named["url"], named["body"]) == ("http:alerts", f"{URL}/{MASK}/a", "n=2")
    assert result["published"] == [{"topic": "out/2", "payload": "2", "qos": 1, "retain": False}]
    assert result["lines"] == [{"action": "r #3", "path": "files/n.jsonl", "text": '{"n":2}'}]
    assert node.api.error("GET", "rules/r")[0] == 404 and not (node.data / "files").exists()


def test_a_placeholder_that_no_row_can_fill_is_a_warning(node):
    actions = ["http:alerts", {"function": "republish", "args": {"topic": "out/${topic}", "payload": "x"}}]
    own, named = preview(node, sql='SELECT * FROM "$events/client_connected"', actions=actions)["warnings"]
    assert (own.get("action"), own["code"]) == (None, "TPL001") and own["message"].startswith("${topic} is not")
    assert named["action"] == "http:alerts" and named["message"].startswith("${n} is not")
    assert preview(node, sql='SELECT *, 1 AS n FROM "t"', actions=actions)["warnings"] == []
    assert preview(node, sql='SELECT * FROM "t"', actions=actions[1:])["warnings"] == []


def test_an_action_of_the_api_is_rendered(node):
    node.api.post("connectors", {"type": "http", "name": "c", "url": URL, "headers": {"x-api-key": SECRET}}, status=201)
    node.api.post("actions", {"type": "http", "name": "a", "connector": "c", "parameters": {"path": "/a"}}, status=201)
    [request] = preview(node, sql='SELECT * FROM "t"', actions=["http:a"])["requests"]
    assert (request["url"], request["headers"]["x-api-key"]) == (URL + "/a", MASK)


@pytest.mark.parametrize(
    "sql, context, reason",
    [
        (SQL, {"payload": '{"n": 2}'}, None),
        (SQL, {"topic": "other"}, "from"),
        (SQL, {"payload": '{"n": 0}'}, "where"),
        (SQL, {"payload": "no JSON"}, "error"),
        ('FOREACH payload.a INCASE item > 5 FROM "t"', {"payload": '{"a": [1]}'}, "incase"),
        ('FOREACH payload.a FROM "t"', {"payload": '{"a": []}'}, "foreach"),
        ('FOREACH payload.a DO item FROM "t"', {"payload": '{"a": [1.5, "${env:X}", null]}'}, None),
        ('  SELECT *, uuid_v4() AS u, now_timestamp() AS t -- 温\n\n  FROM "t/#"', None, None),
        ('SELECT * FROM "t"', {"payload_base64": base64.b64encode(b"\xff\x00").decode()}, None),
        ('SELECT * FROM "$events/client_disconnected"', {"reason": "kicked"}, None),
    ],
)
def test_the_reason_and_a_file_whose_test_passes(node, tmp_path, sql, context, reason):
    hook = {"webhook": {"url": URL, "headers": {"Authorization": SECRET}}}
    result = preview(node, sql=sql, actions=[hook], context=context)
    assert (result["problems"], result["reason"]) == ([], reason)
    assert bool(result["rows"]) == (reason is None) == (result["message"] is None)
    assert "sql: |\n" in result["yaml"] and "tests:" in result["yaml"]
    (tmp_path / "r.yaml").write_text(result["yaml"])
    run_sluice("rules", "test", str(tmp_path / "r.yaml"))


def test_diagnostics_have_utf16_offsets_and_other_problems_are_separate(node):
    sql = "SELECT '😀' AS e, lowr(topic) AS t FROM \"t\""
    result = preview(node, sql=sql, actions=["http:nothing"])
    [finding] = result["diagnostics"]
    assert sql.encode("utf-16-le")[2 * finding["start"] : 2 * finding["end"]].decode("utf-16-le").startswith("lowr")
    assert "lower" in finding["hint"] and result["rows"] == []
    [problem] = result["problems"]
    assert "http:nothing" in problem


@pytest.mark.parametrize(
    "mistake",
    [{"name": "a b"}, {"actions": ["http:nothing"]}, {"actions": [{"webhook": "ftp:/"}]}, {"colour": 1},
     {"context": {"qos": "x"}}, {"context": {"payload_base64": "!"}}, {"actions": [{"webhook": "${env:HOOK}"}]}],
)  # fmt: skip
def test_the_statement_is_evaluated_despite_problems(node, mistake):
    result = preview(node, sql='SELECT topic FROM "t/+"', **mistake)
    assert result["problems"] and result["row"] == {"topic": "t/1"}


def test_the_environment_stays_hidden(node):
    for expression in ("getenv('HOOK')", "'${env:HOOK}'", "'${file:keys.txt}'"):
        result = preview(node, sql=f'SELECT {expression} AS v FROM "t"')
        assert result["problems"] and "s3cret" not in json.dumps(result)


def test_bounds_and_malformed_requests(node):
    context = {"payload": json.dumps({"a": list(range(150))})}
    result = preview(node, sql='FOREACH payload.a DO item FROM "t"', actions=[{"webhook": URL}] * 2, context=context)
    assert len(result["rows"]) == len(result["requests"]) == 100
    assert preview(node)["problems"]
    for body in ({"kind": "archive", "definition": {}}, {"kind": "rule", "definition": []}, {"kind": "rule"}):
        node.api.post("preview", body, status=400)
    node.api.post("rules_try_archive", {"sql": SQL}, status=404)


def test_a_webhook_with_a_condition_and_a_stored_secret(node):
    draft = {"trigger": "w/#", "url": URL, "when": "payload.n > 1", "headers": {"authorization": MASK}}
    assert MASK in preview(node, "webhook", "w", **draft)["problems"][0]
    node.api.post("webhooks", {**draft, "name": "w", "headers": {"authorization": SECRET}}, status=201)
    stored = {key: value for key, value in node.api.get("webhooks/w").items() if key != "name"}
    result = preview(node, "webhook", "w", {"payload": '{"n": 2}'}, **stored)
    assert (result["problems"], result["row"]["topic"], result["requests"][0]["action"]) == ([], "w/1", "w")
    assert "webhooks:\n  w:\n" in result["yaml"]
    refused = preview(node, "webhook", "w", {"payload": '{"n": 0}'}, **draft)
    assert (refused["reason"], refused["requests"]) == ("where", [])

    node.api.publish("w/1", '{"n": 0}')
    wait_for(lambda: node.api.get("rules/w/metrics")["metrics"]["matched"] == 1)
    assert node.api.get("rules/w/metrics")["metrics"]["actions.total"] == 0
    assert "_WH_D" not in node.api.post("webhooks", {"name": "w", "url": URL}, status=409)["message"]


@pytest.mark.parametrize("draft", [{}, {"url": "nonsense:"}, {"url": URL, "when": "1 +"}, {"url": URL, "colour": 1}])
def test_a_broken_webhook_still_has_a_row(node, draft):
    result = preview(node, "webhook", "b", trigger="b/+", **draft)
    assert result["problems"] and "_WH_D" not in json.dumps(result["problems"])
    assert (result["row"]["topic"], result["requests"]) == ("b/1", [])
