"""`sluice rules upgrade`."""

import json
import os

from support import archive
from support.broker import clean_environment, run_sluice
from support.state import wait_for_state
from support.waiting import wait_for

HOT = """# Hot ovens.
version: 1
rules:
  hot:
    sql: SELECT payload.temp FROM "t/+" WHERE payload.temp > 80  # the limit
    actions: [{republish: {topic: out, payload: "${.}"}}]
    tests:
      - {name: hot, input: {topic: t/1, payload: {temp: 90}}, expect: {output: {payload: {temp: 90}}}}
"""
UPGRADED = HOT.replace("version: 1", "version: 2").replace("SELECT payload.temp", "SELECT payload.temp AS payload.temp")


def upgrade(*arguments, code=0, env=None):
    result = run_sluice("rules", "upgrade", *map(str, arguments), check=False, env=env)
    assert result.returncode == code, result.stdout + result.stderr
    return result


def write_archive(path, *payloads):
    path.write_text(
        "".join(
            json.dumps({"topic": "t/1", "timestamp": 1000 + n, "payload": json.dumps(payload)}) + "\n"
            for n, payload in enumerate(payloads)
        )
    )
    return path


def test_the_file_is_shown_and_changes_only_with_write(tmp_path):
    file = tmp_path / "hot.yaml"
    file.write_text(HOT)
    shown = upgrade(file)
    assert (shown.stdout, file.read_text()) == (UPGRADED, HOT)
    assert "1 test and 0 archived messages compared: 0 differences" in shown.stderr
    assert f"wrote {file}" in upgrade(file, "--write").stderr
    assert file.read_text() == UPGRADED
    assert "version 2 already" in upgrade(file, "--write").stderr


def test_the_file_keeps_its_owner_and_mode(tmp_path):
    file = tmp_path / "hot.yaml"
    file.write_text(HOT)
    owner = (65534, 65534) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(file, *owner)
    file.chmod(0o640)
    upgrade(file, "--write")
    status = file.stat()
    assert (file.read_text(), (status.st_uid, status.st_gid), status.st_mode & 0o777) == (UPGRADED, owner, 0o640)


def test_a_secret_is_hidden_and_an_action_that_a_test_cannot_render_is_named(tmp_path):
    file = tmp_path / "r.yaml"
    file.write_text("""version: 1
rules:
  r:
    sql: SELECT payload.a AS a FROM "t/+"
    actions: [{republish: {topic: out, payload: "${env:KEY} ${a}"}}]
  hook:
    sql: SELECT qos FROM other
    actions: [{webhook: {url: "http://127.0.0.1:1", headers: {x-key: "${env:KEY}"}}}]
    tests: [{name: any, input: {topic: other}, expect: {matched: true}}]
""")
    lines = write_archive(tmp_path / "old.jsonl", {})
    said = upgrade(file, "--from", lines, code=3, env=clean_environment(KEY="open-sesame-42")).stderr
    assert "version 1: publish out (QoS 1) ****** undefined" in said and "sesame" not in said
    assert 'warning: hook: test "any" does not compare' in said


def test_each_difference_in_tests_and_archived_messages_is_shown(tmp_path):
    file = tmp_path / "hot.yaml"
    file.write_text(
        HOT + "      - {name: broken, input: {topic: t/1, payload: {temp: null}}, expect: {matched: true}}\n"
    )
    lines = write_archive(tmp_path / "old.jsonl", {"temp": 90}, {"temp": None}, {"temp": 20}, {"temp": "n/a"})
    report = json.loads(upgrade(file, "--from", lines, "--json", code=3).stdout)
    assert [each["input"] for each in report["differences"]] == ['test "broken"', f"{lines}:2", f"{lines}:4"]
    assert report["differences"][1]["before"] == [
        'row {"payload":{"temp":null}}',
        'publish out (QoS 1) {"payload":{"temp":null}}',
    ]
    assert report["differences"][1]["after"] == []
    assert (report["tests"], report["messages"], len(report["failed_tests"]), report["written"]) == (2, 4, 1, [])
    text = upgrade(file, "--from", lines, "--limit", 1, code=3).stderr
    assert "3 differences (1 shown" in text and "version 2: nothing" in text


def test_a_rule_that_no_input_has_reached_is_named(tmp_path):
    file = tmp_path / "hot.yaml"
    file.write_text(HOT + "  seen: {sql: SELECT topic FROM 't/+'}\n")
    (tmp_path / "b.yaml").write_text("rules: {unseen: {sql: SELECT qos FROM other WHERE NOT qos = 1}}\n")
    said = upgrade(tmp_path, "--from", write_archive(tmp_path / "old.jsonl", {"temp": 90})).stderr
    assert "Not compared, for lack of tests and messages: unseen\n" in said
    assert "NOT qos = 1 rejects a missing value" in said


def test_nothing_is_written_after_an_error(tmp_path):
    file, other = tmp_path / "hot.yaml", tmp_path / "other.yaml"
    file.write_text(HOT)
    (tmp_path / "bad.jsonl").write_text("not JSON\n")
    for name in ("bad.jsonl", "missing.jsonl"):
        assert name in upgrade(file, "--write", "--from", tmp_path / name, code=5).stderr
    other.write_text("rules: {twice: {sql: 'SELECT 1 AS a, a + 1 AS a FROM t'}}\n")
    assert "other.yaml:2:" in upgrade(tmp_path, "--write", code=1).stderr
    assert "not among the rule files" in upgrade(tmp_path, "--only", "third.yaml", code=2).stderr
    assert file.read_text() == HOT
    upgrade(tmp_path, "--write", "--only", file)
    assert file.read_text() == UPGRADED and "version" not in other.read_text()


def test_the_backlog_and_a_firing_alert_outlast_the_upgrade(sluice, client, flask_receiver):
    broker = sluice(
        rules={
            "r.yaml": f"""
connectors: {{http: {{app: {{url: "{flask_receiver.url}"}}}}}}
actions: {{http: {{named: {{connector: app, parameters: {{path: /named}}, retry: {{initial: 20ms, max: 50ms}}}}}}}}
rules:
  r:
    sql: SELECT payload.n FROM "t" WHERE is_not_null(payload.n)
    actions:
      - http:named
      - webhook: {{url: "{flask_receiver.url}/inline", retry: {{initial: 20ms, max: 50ms}}}}
        when: is_not_null(payload.n)
  hot:
    sql: SELECT payload.n AS n FROM "t" WHERE n >= 0
    sustained: {{key: all, for: 0s, resolve: true}}
    actions: [{{republish: {{topic: alerts, qos: 1, payload: "${{alert}} ${{n}}"}}}}]
  quiet:
    sql: SELECT qos FROM "t"
    throttle: {{rate: 1/s}}
    state: {{scope: node}}
"""
        }
    )
    wait_for_state(broker, "hot")
    publisher, listener = client(broker), client(broker)
    listener.subscribe("alerts", qos=1)
    publisher.publish_all("t", [json.dumps({"n": n}) for n in range(50)], qos=1)
    assert listener.message().payload == b"firing 0"

    report = json.loads(upgrade(broker.rules_folder, "--write", "--json").stdout)
    states = {each["rule"]: each["effect"] for each in report["state"]}
    assert states["hot"] in ("kept", "inherited") and states["quiet"] == "reset" and "r" not in states
    broker.ctl("rules", "reload")
    assert "exists(payload.n)" in broker.ask("rules show", "r")["sql"]
    publisher.publish_all("t", [json.dumps({"n": n}) for n in (50, -1)], qos=1)
    assert listener.message().payload == b"resolved -1"

    flask_receiver.start()
    wait_for(
        lambda: len(flask_receiver.requests) >= 104, what=lambda: f"104 requests, have {len(flask_receiver.requests)}"
    )
    for path in ("/named", "/inline"):
        assert [r.json for r in flask_receiver.requests if r.path == path] == [
            {"payload": {"n": n}} for n in [*range(51), -1]
        ]


def test_a_managed_archive_is_compared(sluice, client):
    broker = sluice(rules={"hot.yaml": HOT, **archive.archives(flow={"trigger": "t/#"})})
    client(broker).publish_all("t/1", ['{"temp": 90}', '{"temp": null}'], qos=1)
    wait_for(lambda: len(archive.published(archive.query(broker))) == 2)
    report = json.loads(upgrade(broker.rules_folder, "--from", archive.folder(broker), "--json", code=3).stdout)
    assert [(each["rule"], each["after"]) for each in report["differences"]] == [("hot", [])]
