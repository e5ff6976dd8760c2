"""Secrets stay where they are: a canary in each, and then a look at everything that the broker and its commands write."""

import json
import os
import re
import signal
import stat
import subprocess
from pathlib import Path

import pytest

from support.access import BUILT_IN, connack
from support.broker import binary, free_port, run_sluice
from support.cluster import cores, rule_ids
from support.rule_texts import republish_rule, webhook_rule
from support.sizes import SOAK
from support.waiting import wait_for

CANARY = "canary-7f3a"


def secret_keys() -> list[str]:
    """The keys that take a secret, as the program declares them: `listeners.ssl.<name>.ssl_options.password`."""
    shown = run_sluice("config", "reference").stdout.splitlines()
    return [path for path, takes in zip(shown, shown[1:]) if takes.strip().startswith("a secret string")]


def put(tree: dict, path: str, value) -> None:
    """Puts the value there; names are `x`, lists have one entry."""
    *parts, last = path.replace("<name>", "x").split(".")
    for part in parts:
        name = part.removesuffix("[]")
        inner = tree.setdefault(name, [{}] if part.endswith("[]") else {})
        tree = inner[0] if isinstance(inner, list) else inner
    tree[last] = value


DATABASE = {"server": "127.0.0.1:1", "database": "d", "username": "u", "password": "${env:CANARY}", "query": "SELECT 1"}
DATABASE_USERS = {"mechanism": "password_based", "backend": "postgresql", **DATABASE}
DATABASE_RULES = {"type": "postgresql", **DATABASE}
DATABASE_SECRETS = {"authentication[].password", "authorization.sources[].password"}
SENTINEL = {"redis_type": "sentinel", "servers": "127.0.0.1:1", "sentinel": "main", "cmd": "HMGET k password salt"}
SENTINEL_SECRETS = {"authentication[].sentinel_password", "authorization.sources[].sentinel_password"}


def test_there_are_keys_that_take_secrets():
    assert {"node.cookie", "authentication[].secret", "listeners.ssl.<name>.ssl_options.password"} <= set(secret_keys())


@pytest.mark.parametrize("literal", [True, False])
def test_no_message_about_a_wrong_configuration_shows_a_secret(tmp_path, literal):
    """Each secret with a mistake on its own line, which messages show otherwise."""
    file = tmp_path / "wrong.yaml"
    for path in secret_keys():
        tree = {"authentication": [{"mechanism": "jwt"}]} if path.startswith("authentication") else {}
        if path in DATABASE_SECRETS:
            tree = {"authentication": [dict(DATABASE_USERS)], "authorization": {"sources": [dict(DATABASE_RULES)]}}
        if path in SENTINEL_SECRETS:
            tree = {"authentication": [{"mechanism": "password_based", "backend": "redis", **SENTINEL}]}
            tree["authorization"] = {"sources": [{"type": "redis", **SENTINEL}]}
        put(tree, path, CANARY if literal else "${env:CANARY}")
        put(tree, path.rsplit(".", 1)[0] + ".no_such_key", 1)
        file.write_text(json.dumps(tree))
        for value in (CANARY, CANARY + "\n" + CANARY):
            failed = run_sluice("start", "--config", str(file), check=False, env={"CANARY": value, "PATH": "/usr/bin"})
            text = failed.stdout + failed.stderr
            assert failed.returncode == 1 and "no_such_key" in text and CANARY not in text, text


def test_no_message_about_a_refused_rule_file_shows_what_a_variable_holds(sluice):
    broker = sluice({"log": {"level": "debug"}}, {"a.yaml": "version: 1\nrules: {}\n"}, env={"CANARY": CANARY})
    broker.write_rules("a.yaml", 'version: 1\nrules: {r: {sql: SELECT * FROM "t", sample: "${env:CANARY}", actions: ['
                                 '{webhook: "http://u:${env:CANARY}@127.0.0.1:1/p q"}, {webhook: {url: "x${env:CANARY}"}}]}}\n')
    broker.wait_for_output("the previous rules stay active", 10)
    seen = broker.output + broker.ctl("alarms", "list").stdout + broker.ctl("rules", "list", "--json").stdout
    assert "rules_not_loaded" in seen and CANARY not in seen, seen


# With a file mode mask that takes no permission away.
AS_NOBODY = ["sh", "-c", 'umask 0; exec setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs "$@"', "sh"]


def may_run_as_nobody() -> bool:
    """That takes root, and a binary that others reach."""
    return os.geteuid() == 0 and not subprocess.run([*AS_NOBODY, "test", "-x", binary()], capture_output=True, timeout=10).returncode


@pytest.mark.parametrize("clustered", [False, True], ids=["alone", "in a cluster"])
def test_a_broker_without_privileges_keeps_its_files_to_itself(sluice, cluster, client, clustered):
    if not may_run_as_nobody():
        pytest.skip("needs root, and a binary that others may run")
    options = {"config": {"authentication": [BUILT_IN], "durability": "process"}, "wrapper": AS_NOBODY, "run": False}
    broker = cluster("n1", **options) if clustered else sluice(**options)
    os.chown(broker.folder, 65534, 65534)
    broker.start()
    assert re.search(r"^Uid:\t65534\t65534\t65534\t65534$", Path(f"/proc/{broker.pid}/status").read_text(), re.MULTILINE)
    broker.ctl("users", "add", "ann", "pw")
    broker.ctl("banned", "add", "clientid", "x")
    broker.ctl("acl", "add", "all", "{permission: allow}")
    client(broker, clean=False, username="ann", password="pw").publish("t", b"x", qos=1, retain=True)
    modes = {path: path.stat().st_mode for path in [broker.data, *broker.data.rglob("*")]}
    assert len([path for path in modes if path.is_file()]) > 3
    open_to_others = {str(path): stat.filemode(mode) for path, mode in modes.items() if mode & (0o007 if path.is_dir() else 0o177)}
    assert not open_to_others
    broker.terminate()
    broker.start()
    client(broker, username="ann", password="pw").ping()


RULES = """
version: 1
vars: {key: "${env:CANARY}"}
connectors:
  http:
    hook:
      url: "URL/${env:CANARY}"
      headers: {authorization: "Bearer ${env:CANARY}"}
      auth: {AUTH}
actions:
  http:
    hook:
      connector: hook
      parameters: {method: post, path: "/x?key=${var:key}", headers: {x-api-key: "${env:CANARY}"}}
rules:
  secret:
    sql: |
      SELECT payload.a as a FROM "t/#"
    actions: ["http:hook"]
"""


@pytest.mark.parametrize("auth", ['{basic: {username: u, password: "${env:CANARY}"}}', '{bearer: "${env:CANARY}"}'], ids=["basic", "bearer"])
def test_no_secret_shows_in_logs_answers_or_a_crash(sluice, client, service, tmp_path, auth):
    """Every declared key is there with a canary, a service that refuses and one that is away, log level debug."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-days", "2", "-subj", "/CN=x", "-passout", f"pass:{CANARY}",
                    "-keyout", tmp_path / "key.pem", "-out", tmp_path / "cert.pem"], check=True, capture_output=True)
    pair = {"certfile": str(tmp_path / "cert.pem"), "keyfile": str(tmp_path / "key.pem")}
    away = f"http://127.0.0.1:{free_port()}"
    asked = service(lambda request: 403)
    http = {"headers": {"authorization": "${env:CANARY}", "x-key": "${env:CANARY}"}, "body": {"key": "${env:CANARY}"}, "request_timeout": "1s"}
    config: dict = {
        "log": {"level": "debug"}, "durability": "none",
        "authentication": [
            {"mechanism": "jwt"}, {"mechanism": "jwt", "use_jwks": True, "endpoint": away + "/?key=${env:CANARY}"},
            {"mechanism": "password_based", "backend": "http", "url": away + "/${env:CANARY}", **http}, DATABASE_USERS],
        "authorization": {"sources": [{"type": "http", "url": asked.url + "/${env:CANARY}", **http}, DATABASE_RULES]},
    }
    redis = {**SENTINEL, "password": "${env:CANARY}", "sentinel_password": "${env:CANARY}"}
    config["authentication"].append({"mechanism": "password_based", "backend": "redis", **redis})
    config["authorization"]["sources"].append({"type": "redis", **redis, "cmd": "HGETALL k"})
    tls = {"ssl_options": {**pair, "sni_hosts": {"x": pair}}, "bind": "127.0.0.1:0"}
    config["listeners"] = {"ssl": {"x": json.loads(json.dumps(tls))}, "wss": {"x": json.loads(json.dumps(tls))}}
    for path in set(secret_keys()) - DATABASE_SECRETS - SENTINEL_SECRETS:
        # A key of a group that does not stand above fails the start: it needs its neighbours there.
        put(config, path, "${env:CANARY}")
    broker = sluice(config, {"secret.yaml": RULES.replace("{AUTH}", auth).replace("URL", asked.url)}, env={"CANARY": CANARY, "SWIFT_BACKTRACE": "enable=yes,interactive=no,symbolicate=off"})
    connack(broker.port, username="ann", password=CANARY)
    connack(broker.port, username="ann", password=f"{CANARY}.{CANARY}.{CANARY}")
    broker.process.send_signal(signal.SIGHUP)
    seen = []
    for line in run_sluice("ctl", "help").stdout.splitlines():
        name = re.match(r"[a-z-]+( [a-z-]+(?= ))?", line)[0].split()
        takes = re.search(r"<[A-Za-z:]+>", line.split(" # ")[0])
        if name[-1] in ("leave", "recover", "join"):
            continue
        if not SOAK and "basic" in auth and name[0] not in ("rules", "actions"):  # the others show the same for both
            continue
        for more in ([], ["--json"]):
            value = {"<RuleID>": "secret", "<type:name>": "http:hook"}.get(takes[0], "x") if takes else None
            answer = broker.ctl(*name, *([value] if value else []), *more, check=False)
            seen.append(f"{name}: {answer.stdout}{answer.stderr}")
    for more in ([], ["--json"]):
        answer = run_sluice("config", "show", "--config", str(broker.config), *more, env=broker.environment)
        assert "cookie" in answer.stdout
        seen.append(f"config show: {answer.stdout}{answer.stderr}")
    files = str(broker.rules_folder)
    for command in (["check", files], ["check", files, "--json"], ["explain", "secret", files], ["test", files], ["explain", "secret", files, "--json"]):
        answer = run_sluice("rules", *command, check=False, env=broker.environment)
        seen.append(f"rules {command[0]}: {answer.stdout}{answer.stderr}")
    # Wrong from now on: the rule is refused, and the refusal told.
    broker.write_rules("secret.yaml", RULES.replace("{AUTH}", auth).replace("URL", asked.url).replace("payload.a as a", "payload.a as"))
    wait_for(lambda: "last rule files were refused" in broker.ctl("status").stdout, 10, "the refusal")
    seen += [broker.ctl("status").stdout, broker.ctl("alarms", "list").stdout]
    seen.append(open(f"/proc/{broker.pid}/cmdline").read())
    # A signal from outside brings the report of a crash and no second fault, which would end the process.
    broker.process.send_signal(signal.SIGSEGV)
    broker.wait_for_output("Backtrace took", 60)
    with pytest.raises(AssertionError, match="Backtracing"):
        broker.kill()
    seen.append(broker.output)
    for text in seen:
        assert CANARY not in text, text
    assert len(seen) > 20
    broker.process = None  # It has crashed as it was told to.


def test_a_secret_that_its_file_has_anew_is_used_from_the_next_reload_on(cluster, client, faulty_receiver, tmp_path):
    """Also one whose file was not there when the node started: the rule of the cluster could not run, and runs then."""
    receiver, token = faulty_receiver(), tmp_path / "token"
    token.write_text("first")
    rule = webhook_rule("hook", "h", receiver.url).replace(
        f'url: "{receiver.url}"', f'url: "{receiver.url}"\n      auth: {{bearer: "${{file:{token}}}"}}')
    node = cluster("n1", rules={"hook.yaml": rule})

    def brought() -> str:
        """The token that the next row comes with."""
        before = len(receiver.accepted)
        client(node).publish("h", b"{}", qos=1)
        wait_for(lambda: len(receiver.accepted) > before, 5, lambda: f"the row\n{node.output[-3000:]}")
        return receiver.accepted[-1].headers["Authorization"]

    assert brought() == "Bearer first"
    token.write_text("second")
    node.ctl("rules", "reload")
    assert brought() == "Bearer second"
    node.terminate()
    token.unlink()
    node.start()
    assert "rules_incomplete" in node.ctl("alarms", "activated").stdout
    token.write_text("third")
    node.ctl("rules", "reload")
    assert brought() == "Bearer third"
    assert node.ctl_json("alarms", "activated") == []


def test_a_rule_goes_on_without_its_secret_s_file_when_another_one_is_committed(cluster, client, faulty_receiver, tmp_path):
    """On the node that brought it and on the other one; each node's own file can change meanwhile, too."""
    receiver, token = faulty_receiver(), tmp_path / "token"
    token.write_text("first")
    nodes = cores(cluster, "n1", "n2")
    rule = webhook_rule("hook", "h", receiver.url)
    nodes[0].write_rules("hook.yaml", rule.replace(
        f'url: "{receiver.url}"', f'url: "{receiver.url}"\n      auth: {{bearer: "${{file:{token}}}"}}'))
    wait_for(lambda: all(rule_ids(node) == ["hook"] for node in nodes), 15, "the rule")
    token.unlink()
    for number, changed in enumerate(nodes):
        changed.write_rules("other.yaml", republish_rule(f"other{number}", "a", "b"))
        for node in nodes:
            wait_for(lambda: f"other{number}" in rule_ids(node), 15, lambda: f"the other rule: {rule_ids(node)}\n{node.output}")
            before = len(receiver.accepted)
            client(node).publish("h", b"{}", qos=1)
            wait_for(lambda: len(receiver.accepted) > before, 5, lambda: f"the row\n{node.output[-3000:]}")
            assert receiver.accepted[-1].headers["Authorization"] == "Bearer first"
            assert str(token) in node.ctl("alarms", "activated").stdout
            assert any(str(token) in problem for problem in node.ctl_json("rules", "show", "hook")["problems"])
    token.write_text("second")
    for node in nodes:
        assert "1 changed" in node.ctl("rules", "reload").stdout
        assert node.ctl_json("alarms", "activated") == []


def test_rules_are_shown_and_refused_without_what_a_variable_holds(sluice):
    """In a statement, a description, a body that is no JSON on trial, the name of a function and a topic with a wildcard."""
    canary = "canary_7f3a"  # as a function may be called

    def rules(**of) -> str:
        return json.dumps({"version": 1, "rules": of}, indent=1)

    shown = {"description": "about ${env:CANARY}", "sql": "SELECT '${env:CANARY}' AS a FROM \"t\"",
             "actions": [{"webhook": {"url": "http://127.0.0.1:1/", "body": '{"a": ${env:CANARY}'}}]}
    broker = sluice({"log": {"level": "debug"}}, {"a.yaml": rules(shown=shown)}, env={"CANARY": canary})
    broker.wait_for_output("check the commas")
    for rule in (broker.ctl_json("rules", "list")[0], broker.ctl_json("rules", "show", "shown")):
        assert (rule["description"], rule["sql"]) == (shown["description"], shown["sql"])
    seen = [broker.ctl(*words).stdout for words in (["rules", "list"], ["rules", "show", "shown"], ["rules", "reload"])]
    for said, wrong in {
        "there is no function": {"sql": 'SELECT ${env:CANARY}(payload) AS a FROM "t"', "actions": []},
        "a message needs a topic name": {
            "sql": 'SELECT * FROM "t"', "actions": [{"republish": {"topic": "hook/${env:CANARY}/+", "payload": "x"}}]},
    }.items():
        broker.write_rules("a.yaml", rules(shown=shown, wrong=wrong))
        refused = broker.ctl("rules", "reload", check=False)
        assert refused.returncode == 1 and said in refused.stderr, refused.stderr
        alarms = broker.ctl("alarms", "list", "--json").stdout
        assert "rules_not_loaded" in alarms
        seen += [refused.stderr, alarms]
    for text in [*seen, broker.output]:
        assert canary not in text, text
