"""A rule signs with a key from a secret, and nothing shows the key."""

import hmac
import json

from support.api import serve
from support.archive import PUBLISHED, archives, query, trace
from support.broker import run_sluice
from support.waiting import wait_for

KEY = "the-key-of-the-hmac"
RULES = """
version: 1
test_defaults: {env: {KEY: the-key-of-the-test}}
rules:
  signs:
    sql: |
      SELECT
        hmac_sha256('${env:KEY}', payload) AS from_env,
        hmac('sha512', '${file:@FILE@}', payload) AS from_file,
        hmac_sha1(getenv('KEY'), payload) AS from_getenv
      FROM "t/#" WHERE bytesize(upper('${env:KEY}')) > 0
    actions:
      - webhook: "@URL@"
        when: from_env != hmac_sha256('${env:KEY}', 'other')
  verifies:
    sql: SELECT 1 AS n FROM "t/#" WHERE hmac_sha256('${env:KEY}', payload) = clientid
    tests:
      - input: {topic: t/1, payload: x}
        expect: {requests: []}
  no_boolean:
    sql: SELECT CASE WHEN hmac_sha256('${env:KEY}', payload) THEN 1 END AS n FROM "t/#"
  swapped:
    sql: SELECT hmac_sha256(payload, 'text', concat('${env:KEY}', clientid)) AS n FROM "t/#"
  unset:
    sql: SELECT hmac_sha256(getenv('UNSET'), payload) AS n FROM "t/#"
"""


def code(digest: str) -> str:
    return hmac.digest(KEY.encode(), b"x", digest).hex()


def test_explain_hides_a_key_that_is_read_as_a_name(tmp_path):
    sql = """SELECT hmac_sha256("${env:A}", payload.x) AS a, hmac_sha256(${env:B}, payload.${env:C}) AS b FROM "t" """
    (tmp_path / "r.yaml").write_text(json.dumps({"version": 1, "rules": {"r": {"sql": sql}}}))
    env = {"A": "a3f9/hidden+A==", "B": "hiddenB1+hiddenB2", "C": "hiddenC"}
    for form in ([], ["--json"]):
        result = run_sluice("rules", "explain", "r", "--from", str(tmp_path), "--payload", "{}", *form, env=env)
        assert "payload.x" in result.stdout and "hidden" not in result.stdout + result.stderr


def test_the_key_signs_and_is_shown_nowhere(sluice, client, faulty_receiver, tmp_path):
    receiver = faulty_receiver()
    (tmp_path / "key").write_text(KEY + "\n")
    rules = RULES.replace("@FILE@", str(tmp_path / "key")).replace("@URL@", receiver.url)
    env = {"KEY": KEY, "SLUICEVAR_KEY": KEY}
    broker = serve(sluice, rules={**archives(flow={}), "hmac.yaml": rules}, env=env)
    client(broker).publish_all("t/1", [b"x"], 1)
    row = wait_for(lambda: receiver.seen)[0].json
    assert row == {"from_env": code("sha256"), "from_file": code("sha512"), "from_getenv": code("sha1")}
    assert "the key is empty" in wait_for(lambda: broker.ask("rules show", "unset")["last_error"])["message"]
    wait_for(lambda: len(broker.ask("dlq show")) >= 2, what="the dead letters of the rules")

    path = str(broker.rules_folder / "hmac.yaml")
    explained = run_sluice("rules", "explain", "signs", "--from", path, "--json", env=env).stdout
    assert "hmac_sha256('${env:KEY}', payload) AS from_env" in str(json.loads(explained)["plan"]["steps"])
    message = wait_for(lambda: query(broker, "--topic", "t/1", *PUBLISHED))[0]
    tested = run_sluice("rules", "test", path, "--coverage", env=env, check=False)
    shown = {
        "explain": explained,
        "coverage": tested.stdout + tested.stderr,
        "API": [broker.api.get(route) for route in ("rules", "rules/signs", "rules/no_boolean", "actions")],
        "rules": [broker.ask("rules show", name) for name in ("signs", "verifies", "no_boolean", "swapped")],
        "trace": trace(broker, message["id"]),
        "dead letters": broker.ask("dlq show"),
        "log": broker.output,
    }
    assert "hmac_sha256('${env:KEY}', payload) = clientid" in shown["coverage"], shown["coverage"]
    assert [place for place, text in shown.items() if "the-key-of" in str(text).lower()] == []
    files = {file: file.read_bytes() for file in broker.data.rglob("*") if file.is_file()}
    # The copy of the rule file has its text, with the key of its inline test.
    files[broker.data / "last-rules"] = files[broker.data / "last-rules"].replace(rules.encode(), b"")
    assert [file for file, content in files.items() if b"the-key-of" in content.lower()] == []
