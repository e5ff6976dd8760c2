"""`sluice doctor` on a node whose actions fail, and its support bundle, which must hold none of that node's secrets."""

import base64
import json
import secrets
import urllib.parse

import pytest

from support.api import brokers
from support.broker import free_port
from support.cluster import alarms
from support.doctor import codes, examine, only, run, wait_for_codes, wait_until
from support.http_receiver import FaultyReceiver
from support.mqtt import Client
from support.waiting import wait_for

PLACES = """variable unused_variable fallback file cookie admin api_key url_path url_query url_password header
    header_name body sql sql_comment statement test description metadata republish topic client payload answer
    broken_file file_path mountpoint access_rule authenticator api_rule source_topic attribute""".split()
CANARIES = {place: f"canary{secrets.token_hex(14)}" for place in PLACES} | {"number": "73915824"}

RULES = """
version: 1
connectors:
  http:
    refusing:
      url: "${{env:RECEIVER}}/{url_path}"
      headers: {{authorization: "Bearer ${{env:TOKEN}}", x-site: {header}, x-{header_name}: a}}
    down:
      url: "http://127.0.0.1:{closed}/${{env:URL_PASSWORD}}/${{env:UNSET:-{fallback}}}"
  pgsql:
    db: {{server: "127.0.0.1:{closed}", database: a, username: a, password: "${{file:password}}"}}
  mqtt:
    far: {{server: "127.0.0.1:{closed}"}}
sources:
  mqtt:
    far: {{connector: far, parameters: {{topic: {source_topic}}}}}
actions:
  http:
    refusing:
      connector: refusing
      description: {description}
      parameters: {{path: "/hook?q={url_query}", body: '{{"k": "{body}", "n": {number}, "p": ${{json:payload}}}}'}}
      buffer: {{max_bytes: 7MB}}
    down: {{connector: down, retry: {{initial: 50ms, max: 200ms}}, buffer: {{max_bytes: 8MB}}}}
  pgsql:
    db:
      connector: db
      parameters: {{sql: "INSERT INTO t (a, b) VALUES ('{statement}', ${{payload}})"}}
      buffer: {{max_bytes: 8MB}}
  file:
    lines: {{path: {file_path}.jsonl}}
rules:
  send:
    description: {description}
    metadata: {{note: {metadata}, pin: {number}}}
    sql: |
      SELECT payload, '{sql}' AS key, {number} AS pin -- {sql_comment}
      FROM "in/#"
    actions:
      ["http:refusing", "http:down", "pgsql:db", "file:lines", {{republish: {{topic: out, payload: {republish}}}}}]
    tests:
      - input: {{topic: in/a, payload: {test}}}
        expect: {{output_contains: {{payload: {test}}}}}
  failing:
    sql: SELECT int(payload) AS n FROM "in/#"
  bridged:
    sql: SELECT * FROM "$bridges/mqtt:far"
"""
FAILING = ["deliveries_failing"] * 3 + ["rules_not_loaded", "source_disconnected", "statement_failing"]


@pytest.fixture(scope="module")
def receiver():
    receiver = FaultyReceiver(lambda request, number: (422, {}, CANARIES["answer"].encode() + request.body)).start()
    yield receiver
    receiver.stop()


@pytest.fixture(scope="module")
def node(receiver):
    config = {
        "node": {"cookie": "${env:COOKIE}"},
        "cluster": {"listen": f"127.0.0.1:{free_port()}"},
        "dashboard": {"default_password": "${env:ADMIN}"},
        "shutdown": {"drain_timeout": "0s"},
        "api_key": {"bootstrap_file": "keys"},
        "mqtt": {
            "max_inflight": 77,
            "client_attrs_init": [{"expression": f"'{CANARIES['attribute']}'", "set_as_attr": "a"}],
        },
        "listeners": {
            "tcp": {
                "guarded": {
                    "bind": f"127.0.0.1:{free_port()}",
                    "mountpoint": CANARIES["mountpoint"] + "/",
                    "authentication": [
                        {
                            "mechanism": "password_based",
                            "backend": "http",
                            "method": "post",
                            "url": f"http://127.0.0.1:{free_port()}/{CANARIES['authenticator']}",
                        }
                    ],
                }
            }
        },
        "authorization": {
            "no_match": "allow",
            "sources": [{"type": "file", "rules": [{"permission": "deny", "topics": [CANARIES["access_rule"]]}]}],
        },
    }
    variables = {
        "RECEIVER": f"http://127.0.0.1:{receiver.port}",
        "TOKEN": CANARIES["variable"],
        "COOKIE": CANARIES["cookie"],
        "ADMIN": CANARIES["admin"],
        "URL_PASSWORD": CANARIES["url_password"],
        "OTHER": CANARIES["unused_variable"],
    }
    with brokers() as start:
        node = start(config, {"a.yaml": RULES.format(closed=free_port(), **CANARIES)}, env=variables, run=False)
        (node.folder / "password").write_text(CANARIES["file"])
        (node.folder / "keys").write_text(f"key:{CANARIES['api_key']}\n")
        node.start()
        wait_for(lambda: node.ask("status")["rules_generation"])
        node.ask(
            "rules apply",
            "b.yaml",
            f"version: 1\nrules:\n  applied:\n    sql: SELECT '{CANARIES['api_rule']}' AS a FROM \"b\"\n",
        )
        with Client(node.port, CANARIES["client"]) as publisher:
            publisher.publish_all(f"in/{CANARIES['topic']}", [CANARIES["payload"].encode()] * 12, qos=1)
        node.write_rules("c.yaml", f"version: 1\n{CANARIES['broken_file']}: 1\n")
        expected = {"rule_failing/failing", "rows_refused:http:refusing", "action:http:down", "rules_not_loaded"}
        wait_for(lambda: expected <= set(alarms(node)), what=lambda: alarms(node))
        yield node


def forms(text):
    """As it is, and encoded. Base64 depends on the text's offset, and at both ends on its neighbours."""
    data = text.encode()
    encoded = [base64.b64encode(b"x" * offset + data)[4:-4].decode() for offset in range(3)]
    percent = "".join(f"%{byte:02x}" for byte in data)
    return [text, data.hex(), urllib.parse.quote(text), percent, *(each for each in encoded if len(each) >= 8)]


def leaks(path):
    text = path.read_text().lower()
    return [place for place, canary in CANARIES.items() if any(form.lower() in text for form in forms(canary))]


def test_each_cause_is_reported_once(node):
    report = wait_for_codes(node, *FAILING)
    failing = {each["subject"]: each for each in report["findings"] if each["code"] == "deliveries_failing"}
    assert sorted(failing) == ["http:down", "http:refusing", "pgsql:db"]
    assert "12 dead letters" in failing["http:refusing"]["message"]
    assert only(report, "statement_failing")["subject"] == "failing"
    assert "file:lines" in only(report, "single_node")["message"]


def test_the_bundle_has_no_secret_and_no_payload(node):
    # The canaries are where the test believes them to be.
    seen = json.dumps([node.ask("alarms activated"), node.ask("dlq show", 50), node.ask("rules list")])
    assert [
        place for place in ("payload", "answer", "client", "topic", "broken_file", "sql") if CANARIES[place] not in seen
    ] == []

    result = run(node, "--bundle")
    path = node.folder / "sluice-support.json"
    assert result.returncode == 1 and f"Wrote {path}" in result.stdout and "It leaves out: " in result.stdout
    assert path.stat().st_mode & 0o777 == 0o600
    assert leaks(path) == []
    bundle = json.loads(path.read_text())
    own = bundle["nodes"]["sluice@127.0.0.1"]
    assert own["configuration"]["mqtt.max_inflight"] == 77
    assert own["actions"]["http:refusing"]["settings"]["buffer"] == {"max_bytes": "7MB"}
    assert own["action_counters"]["http:refusing"]["failed"] == 12 and "applied" in own["rules"]
    assert ("rule_failing", "failing") in [(alarm["kind"], alarm["subject"]) for alarm in bundle["alarms"]]


def test_a_bundle_replaces_nothing(node, tmp_path):
    (tmp_path / "taken").write_text("mine")
    (tmp_path / "link").symlink_to(tmp_path / "target")
    for name in ("taken", "link"):
        result = run(node, "--bundle", str(tmp_path / name), "--json")
        assert (result.returncode, json.loads(result.stdout)["code"]) == (5, 5)
    assert (tmp_path / "taken").read_text() == "mine" and not (tmp_path / "target").exists()


def test_dead_letters_remain_a_warning_when_the_receiver_works_again(node, receiver):
    receiver.fault = lambda request, number: None
    node.ask("sinks pause", "http:down")
    (node.rules_folder / "c.yaml").unlink()
    text = (node.rules_folder / "a.yaml").read_text()
    node.write_rules("a.yaml", text.replace("max_bytes: 7MB", "max_bytes: 9MB"))
    report = wait_until(node, lambda report: {"dead_letters", "paused"} <= set(codes(report)))
    assert only(report, "dead_letters")["remedy"].endswith("sluice ctl dlq show --action 'http:refusing'")
    assert "resume 'http:down'" in only(report, "paused")["remedy"]


def test_the_bundle_of_a_stopped_node_says_what_is_missing(node, tmp_path):
    node.terminate()
    node.write_rules("c.yaml", f"version: 1\n{CANARIES['broken_file']}: 1\n")
    report = examine(node, "--bundle", str(tmp_path / "stopped.json"))
    assert CANARIES["broken_file"] in only(report, "rules_invalid")["message"]
    assert leaks(tmp_path / "stopped.json") == []
    bundle = json.loads((tmp_path / "stopped.json").read_text())
    assert bundle["missing"] == report["bundle"]["missing"] and "node_stopped" in bundle["missing"][-1]
    assert "http:refusing" in bundle["nodes"]["sluice@127.0.0.1"]["actions"]
