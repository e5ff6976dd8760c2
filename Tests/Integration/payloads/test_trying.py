"""`sluice rules test|try|explain` and the playground take a typed topic's payload as YAML or JSON."""

import base64
import json

import cbor2
import pytest

from support.api import serve
from support.broker import run_sluice

DECLARATIONS = """version: 1
schema_registry:
  schemas:
    fleet:
      type: protobuf
      source: |
        syntax = "proto3";
        package fleet;
        message State { message Battery { int32 level = 1; } Battery battery = 1; bytes key = 2; }
        message Command { string action = 1; int32 speed = 2; }
    order: {type: json, source: '{"properties": {"count": {"minimum": 1}}}'}
payloads:
  cars: {topics: "car/+/state", format: protobuf, schema: fleet, message: fleet.State}
  commands: {topics: "command/+", format: protobuf, schema: fleet, message: fleet.Command}
  meters: {topics: "meter/#", format: cbor}
  orders: {topics: orders, format: msgpack, schema: order, on_invalid: reject}
schema_validation:
  validations:
    - name: volts
      topics: meter/grid
      strategy: all_pass
      failure_action: drop
      checks: [{type: sql, sql: 'SELECT 1 AS ok WHERE payload.v < 300'}]
"""

PASSING = """version: 1
rules:
  low:
    sql: |
      SELECT payload.battery.level AS level, payload.key AS key, payload,
        cbor_encode(payload.battery) AS battery,
        schema_encode('fleet', map_put('speed', 3, map_new()), 'Command') AS slow
      FROM "car/#" WHERE level < 10
    actions:
      - republish: {topic: command/1, payload: '{"action": "charge"}'}
      - webhook: {url: "http://127.0.0.1:9/", body: "${payload}", headers: &binary {content-type: application/x-binary}}
      - webhook: {url: "http://127.0.0.1:9/", body: "${battery}", headers: *binary}
      - webhook: {url: "http://127.0.0.1:9/", body: "${slow}", headers: *binary}
    tests:
      - name: a mapping, on a topic of FROM
        input: {payload: {battery: {level: 7}, key: {$hex: 00ff}}}
        expect:
          output_contains: {level: 7, key: {$base64: AP8=}, payload: {$hex: 0a020807 120200ff}}
          published: [{topic: command/1, payload: {action: charge}}]
          requests:
            - {body: {battery: {level: 7}, key: {$hex: 00ff}}}
            - {decode_as: cbor, body: {level: {$lt: 8}}}
            - {decode_as: {schema: fleet, message: Command}, body: {speed: 3}}
      - name: JSON text
        input: {topic: car/2/state, payload: '{"battery": {"level": 70}}'}
        expect: {matched: false}
      - name: malformed bytes
        input: {payload: {hex: 0a05}}
        expect: {error: decode_payload}
  orders:
    sql: SELECT payload.count AS count FROM "orders"
    tests:
      - {input: {payload: {count: 1}}, expect: {output: {count: 1}}}
      - {input: {payload: {count: 0}}, expect: {error: invalid_payload, matched: false}}
"""

VOLTS = 'SELECT payload.v AS v FROM "meter/#"'
LEVEL = 'SELECT payload.battery.level AS level FROM "car/+/state"'


@pytest.fixture
def rules(tmp_path):
    folder = tmp_path / "rules"
    folder.mkdir()
    (folder / "payloads.yaml").write_text(DECLARATIONS)
    return folder


def failures(rules, text):
    (rules / "tested.yaml").write_text(text)
    report = json.loads(run_sluice("rules", "test", str(rules), "--format", "json", check=False).stdout)
    assert [problem for problem in report["problems"] if problem["severity"] == "error"] == []
    assert len(report["tests"]) == 5
    return [failure for test in report["tests"] for failure in test["failures"]]


def attempt(rules, sql, *options):
    return run_sluice("rules", "try", sql, "--rules", str(rules), *options, check=False)


def test_inline_tests_encode_inputs_and_decode_effects(rules):
    assert failures(rules, PASSING) == []


@pytest.mark.parametrize(("right", "wrong", "place", "words"), [
    ("{payload: {battery: {level: 7}", "{payload: {battery: {levl: 7}", "levl", "as fleet.State: battery.levl"),
    ("""'{"battery": {"level": 70}}'""", "seventy", "seventy", "write JSON or a YAML mapping"),
    ("{action: charge}", "{action: stop}", "stop", 'payload.action is "charge"'),
    ("decode_as: cbor", "decode_as: avro", "avro", "names no format"),
    ("{error: invalid_payload, matched: false}", "{matched: no}", "{matched: no}", "payload:orders refuses"),
])
def test_a_failure_has_its_place(rules, right, wrong, place, words):
    text = PASSING.replace(right, wrong)
    (failure,) = failures(rules, text.replace("matched: no", "matched: false"))
    assert words in failure["message"]
    assert text.splitlines()[failure["line"] - 1][failure["column"] - 1:].startswith(place)


def test_update_writes_decoded_values(rules):
    (rules / "tested.yaml").write_text(PASSING.replace("{action: charge}", "{action: stop, speed: 0}"))
    run_sluice("rules", "test", str(rules), "--update")
    assert "{action: charge, speed: 0}" in (rules / "tested.yaml").read_text()


def test_try_takes_json_yaml_and_bytes(rules, tmp_path):
    (tmp_path / "state.bin").write_bytes(bytes.fromhex("0a020807"))
    written = ['{"battery": {"level": 7}}', "battery: {level: 7}", "{hex: 0a020807}"]
    for options in [*(["--payload", text] for text in written), ["--payload-file", str(tmp_path / "state.bin")]]:
        assert attempt(rules, LEVEL, *options).stdout == '{"level":7}\n'
    misfit = attempt(rules, LEVEL, "--payload", '{"battery": {"level": []}}')
    assert misfit.returncode == 2 and "fleet.State: battery.level" in misfit.stderr
    malformed = attempt(rules, VOLTS, "--payload", "{hex: a161761c}")
    assert malformed.returncode == 4 and "at byte 3\n  a1 61 76 1c\n           ^" in malformed.stderr
    refused = attempt(rules, VOLTS, "--topic", "meter/grid", "--payload", '{"v": 400}', "--json")
    report = json.loads(refused.stdout)
    assert (refused.returncode, report["reason"], report["ns"]) == (3, "refused", None)
    assert report["message"].startswith("validation:volts refuses")


def test_try_counts_what_a_changed_schema_would_refuse(rules, tmp_path):
    def line(topic, payload):
        return {"topic": topic, "payload": base64.b64encode(payload).decode(), "payload_encoding": "base64"}

    lines = [
        line("meter/1", cbor2.dumps({"v": 230})),
        line("meter/grid", cbor2.dumps({"v": 400})),
        {"topic": "meter/1", "payload": {"v": 231}},
        line("orders", b"\x81\xa5count\x01"),
        line("orders", b"\x81\xa5count\x09"),
        line("car/1/state", b"\x0a\x05"),
        {"topic": "orders", "payload": "", "retain": False, "reason": "", "detail": '{"redacted":true}'},
    ]
    archive = tmp_path / "flow.jsonl"
    archive.write_text("".join(json.dumps(one) + "\n" for one in lines))
    (rules / "payloads.yaml").write_text(DECLARATIONS.replace('"minimum": 1', '"minimum": 5'))
    result = attempt(rules, VOLTS, "--from", str(archive), "--json")
    assert (result.returncode, result.stdout) == (0, '{"v":230}\n{"v":231}\n')
    summary = json.loads(result.stderr)
    assert (summary["messages"], summary["refused"], summary["redacted"]) == (7, 2, 1)
    checks = {check["id"]: check for check in summary["checks"]}
    assert {name: (check["checked"], check["invalid"]) for name, check in checks.items()} == {
        "payload:cars": (1, 1), "payload:commands": (0, 0), "payload:meters": (3, 0), "payload:orders": (2, 1),
        "validation:volts": (1, 1)}
    (fault,) = checks["payload:orders"]["first_faults"]
    assert fault["line"] == 4 and fault["text"].startswith("count: ")
    text = attempt(rules, VOLTS, "--from", str(archive)).stderr
    assert "2 of 7 messages would be refused" in text and "payload:cars: 1 of 1 invalid, published anyway" in text
    assert f"payload:orders: 1 of 2 invalid, refused\n    {archive}:4: count: " in text
    assert "payload:commands: no message was checked" in text

    (rules / "payloads.yaml").write_text(DECLARATIONS.replace('"minimum": 1', '"minimum": "five"'))
    broken = attempt(rules, VOLTS, "--from", str(archive))
    assert broken.returncode == 1 and "would be refused" not in broken.stderr


def test_explain_names_the_format_and_measures_the_encoded_sample(rules):
    (rules / "tested.yaml").write_text(PASSING)
    for rule, size in ((["low"], 8), ([LEVEL, "--payload", '{"battery": {"level": 7}}'], 4)):
        text = run_sluice("rules", "explain", *rule, "--from", str(rules)).stdout
        assert 'payloads of "car/+/state": protobuf fleet.State' in text
        assert "outcome: passed" in text and f"payload {size} bytes" in text
        assert "JSON paths" not in text and "payload as JSON" not in text


def test_the_playground(sluice, rules):
    api = serve(sluice, rules={"payloads.yaml": DECLARATIONS}).api

    def preview(sql, **context):
        actions = [{"function": "republish", "args": {"topic": "command/1", "payload": '{"action": "charge"}'}}]
        draft = {"kind": "rule", "name": "draft", "definition": {"sql": sql, "actions": actions}, "context": context}
        return api.post("preview", draft)

    for context in ({"payload": '{"battery": {"level": 7}}'}, {"payload_base64": "CgIIBw=="}):
        shown = preview(LEVEL, **context)
        assert (shown["problems"], shown["rows"]) == ([], ['{"level":7}'])
        (message,) = shown["published"]
        assert (message["format"], json.loads(message["payload"])["action"]) == ("fleet.Command", "charge")
    (rules / "draft.yaml").write_text(shown["yaml"])
    assert "1 passed, 0 failed" in run_sluice("rules", "test", str(rules)).stdout

    assert preview(LEVEL)["problems"] == []
    (problem,) = preview(LEVEL, payload='{"temp": 41.5}')["problems"]
    assert "cannot be encoded as fleet.State: temp" in problem
    refused = preview(VOLTS, topic="meter/grid", payload='{"v": 400}')
    assert (refused["reason"], refused["rows"], refused["published"]) == ("refused", [], [])
    assert api.post("rule_test", {"sql": VOLTS, "context": {"topic": "meter/1", "payload": '{"v": 230}'}}) == {"v": 230}


def test_the_playground_takes_the_names_of_an_archived_message(sluice, tmp_path):
    declaration = 'version: 1\npayloads: {plant: {topics: "spBv1.0/#", format: sparkplug}}\n'
    api = serve(sluice, rules={"payloads.yaml": declaration}).api
    sql = 'FOREACH payload.metrics AS m DO m.name AS name FROM "spBv1.0/#"'
    context = {
        "topic": "spBv1.0/g/DDATA/e/d",
        "payload_base64": base64.b64encode(bytes.fromhex("120410015002")).decode(),
        "sparkplug_metrics": [{"alias": 1, "datatype": 3, "name": "Flow"}],
    }
    definition = {"sql": sql, "actions": [{"function": "republish", "args": {"topic": "out", "payload": "${name}"}}]}
    shown = api.post("preview", {"kind": "rule", "name": "draft", "definition": definition, "context": context})
    assert shown["rows"] == ['{"name":"Flow"}']
    folder = tmp_path / "aliases"
    folder.mkdir()
    (folder / "payloads.yaml").write_text(declaration)
    (folder / "draft.yaml").write_text(shown["yaml"])
    assert "1 passed, 0 failed" in run_sluice("rules", "test", str(folder)).stdout
