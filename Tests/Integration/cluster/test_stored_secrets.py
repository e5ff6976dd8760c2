"""${secret:NAME}: every node gets the value, it can be replaced under a backlog, and nothing shows it."""

import json
import shutil

from support.api import serve
from support.broker import run_sluice
from support.cluster import KEEPING, alarms, join, name, rule_ids, status, wait_for_nodes
from support.stored_secrets import everything_shown, set_secret
from support.waiting import wait_for

OLD, NEW = "MARKERold0123456789", "MARKERnew0123456789"
RULES = """
version: 1
rules:
  crm:
    sql: SELECT payload FROM "t"
    actions:
      - webhook:
          url: "${secret:URL}"
          headers: {x-tenant: "${secret:TOKEN}"}
          auth: {bearer: "${secret:TOKEN}"}
          retry: {initial: 50ms, max: 200ms}
          circuit_breaker: {open_for: 200ms}
    tests:
      - input: {topic: t, payload: x}
        secrets: {URL: "http://127.0.0.1:1/given"}
        expect: {requests: [{url: "http://127.0.0.1:1/given"}]}
      - input: {topic: t, payload: x}
        expect: {matched: true}
"""


def delivered(receiver):
    return {(request.json["payload"], request.headers["Authorization"]) for request in receiver.accepted}


def test_a_lone_node_waits_for_its_secrets_and_never_shows_them(sluice, faulty_receiver):
    def answer(request, _):
        echo = f"{request.path} {request.headers}".encode()
        if request.json.get("payload") == "bad":
            return 422, {}, echo
        return None if request.headers["Authorization"] == f"Bearer {NEW}" else (401, {}, echo)

    receiver = faulty_receiver(answer)
    node = serve(sluice, rules={"crm.yaml": RULES})
    assert "1 rule" in run_sluice("rules", "check", "--strict", str(node.rules_folder)).stdout
    run_sluice("rules", "test", str(node.rules_folder))
    assert "sluice ctl secrets set URL" in node.output and "rules_not_loaded" in alarms(node)
    assert 'auth: {bearer: "${secret:TOKEN}"}' in node.output

    misplaced = set_secret(node, "TOKEN", "", OLD, code=2)
    assert "standard input" in misplaced and OLD not in misplaced
    assert "no value" in set_secret(node, "TOKEN", "\n", code=2)
    assert "no value" in set_secret(node, "TOKEN", "\ufeff\r\n", code=2)
    assert "UTF-16 without a byte order mark" in set_secret(node, "TOKEN", "a\0b\0", code=2)
    assert "longer than" in set_secret(node, "TOKEN", "密" * 9000, code=1)
    assert "secrets set URL" in set_secret(node, "TOKEN", OLD + "\n")
    assert "refused" in set_secret(node, "URL", f"no URL {OLD}")
    assert set_secret(node, "URL", f"{receiver.url}/{OLD}?k={OLD}") == "ok\n"
    assert rule_ids(node) == ["crm"] and "rules_not_loaded" not in alarms(node)
    assert "nothing was changed" in set_secret(node, "URL", f"no URL {OLD}", code=1)

    node.api.publish("t", "bad", qos=1)
    wait_for(lambda: node.ctl_json("dlq", "list"))
    for payload in "123":
        node.api.publish("t", payload, qos=1)
    wait_for(lambda: len(receiver.seen) > 1)
    shown = everything_shown(node)
    set_secret(node, "URL", f"{receiver.url}/{NEW}")
    set_secret(node, "TOKEN", NEW)
    wait_for(lambda: delivered(receiver) == {(payload, f"Bearer {NEW}") for payload in "123"})
    assert {request.path for request in receiver.accepted} == {f"/{NEW}"}

    pem = "-----BEGIN 密钥-----\nMARKER\n-----END-----\n"
    node.api.put("secrets/PEM", {"value": pem})
    hook = {"url": receiver.url, "topics": ["u"], "auth": {"bearer": "${secret:TOKEN}"}, "body": {"k": "${secret:PEM}"}}
    assert node.api.post("webhooks", {"name": "api", **hook}, 201)["auth"] == hook["auth"]
    node.api.publish("u", "x", qos=1)
    wait_for(lambda: receiver.accepted[-1].json == {"k": pem})
    rule = {"sql": "SELECT upper('${secret:TOKEN}') AS token FROM \"t\"", "actions": [{"webhook": "${secret:URL}"}]}
    for kind, definition in [("rule", rule), ("webhook", hook)]:
        preview = node.api.post("operations/rules.preview", {"kind": kind, "name": "draft", "definition": definition})
        assert preview["problems"] == []
        shown.append(json.dumps(preview))
    assert [text for text in shown + everything_shown(node) if "MARKER" in text] == []

    viewer = node.api.role("viewer")
    assert {secret["name"]: secret["used_by"] for secret in viewer.get("secrets")} == {
        "PEM": ["webhook:api"],
        "TOKEN": ["rule:crm", "webhook:api"],
        "URL": ["rule:crm"],
    }
    assert viewer.error("PUT", "secrets/URL", {"value": "x"})[0] == viewer.error("DELETE", "secrets/URL")[0] == 403
    refused = node.ctl("secrets", "delete", "TOKEN", check=False)
    assert refused.returncode == 5 and "rule:crm, webhook:api" in refused.stderr
    node.api.delete("webhooks/api")
    node.ctl("secrets", "delete", "PEM")
    assert node.api.error("DELETE", "secrets/PEM") == (404, "NOT_FOUND")
    assert node.api.error("POST", "webhooks", {"name": "api", **hook})[0] == 400

    node.kill()
    node.start()
    node.api.publish("t", "4", qos=1)
    wait_for(lambda: receiver.accepted[-1].json == {"payload": "4"})
    assert (node.data / "secrets.json").stat().st_mode & 0o077 == 0


def test_secrets_are_hidden_in_any_mix_of_encodings(sluice, faulty_receiver):
    def echo(request, _):
        return 422, {}, json.dumps({"error": json.dumps([request.path, request.json])}).encode()

    values = {"A": "MARKERa b+c", "B": "MARKER密码+x", "C": "MARKER+a/b=&c#d", "D": 'MARKER"x\\c$y'}
    references = {name: f"${{secret:{name}}}" for name in values}
    hook = {"url": f"{faulty_receiver(echo).url}/?" + "&".join(map("=".join, references.items())), "body": references}
    rule = {"sql": 'SELECT payload FROM "t"', "actions": [{"webhook": hook}]}
    node = serve(sluice, rules={"crm.yaml": json.dumps({"version": 1, "rules": {"crm": rule}})})
    assert "placeholder" in set_secret(node, "A", "MARKER${x}bcdef", code=1)
    for key, value in values.items():
        set_secret(node, key, value)
    node.api.publish("t", "x", qos=1)
    wait_for(lambda: node.ctl_json("dlq", "list"))
    assert "/?A=******&B=******&C=******&D=******" in node.ctl("dlq", "show").stdout
    assert [text for text in everything_shown(node) if "MARKER" in text] == []


def test_secrets_belong_to_the_cluster(cluster, faulty_receiver):
    wanted = [OLD]
    receiver = faulty_receiver(lambda request, _: None if request.headers["X-Tenant"] == wanted[0] else 503)
    first = serve(cluster, "n1", config=KEEPING, rules={"crm.yaml": RULES})
    set_secret(first, "URL", receiver.url)
    set_secret(first, "TOKEN", OLD)
    second = serve(cluster, "n2", config=KEEPING)
    set_secret(second, "OWN", "lost by a join")
    assert "secrets" in second.ctl("cluster", "join", first.mesh, check=False).stderr
    join(second, first, "--discard")
    replicant = serve(cluster, "r3", role="replicant", config=KEEPING)
    join(replicant, first)
    nodes = [first, second, replicant]
    wait_for_nodes(nodes, 2)

    def publish_on_all(stage):
        for number, node in enumerate(nodes):
            node.api.publish("t", f"{stage}{number}", qos=1)

    publish_on_all("a")
    wait_for(lambda: len(delivered(receiver)) == 3)
    wanted[0] = NEW
    publish_on_all("b")
    wait_for(lambda: len(receiver.seen) > len(receiver.accepted))
    set_secret(replicant, "TOKEN", NEW)
    wait_for(lambda: {(f"b{number}", f"Bearer {NEW}") for number in range(3)} <= delivered(receiver))
    assert [secret["name"] for secret in second.api.get("secrets")] == ["TOKEN", "URL"]

    second.ask("cluster leave", timeout=60)
    wait_for(lambda: len(status(second)["nodes"]) == 1)
    second.terminate()
    second.start()
    second.api.publish("t", "alone", qos=1)
    wait_for(lambda: ("alone", f"Bearer {NEW}") in delivered(receiver))
    assert [node for node in nodes if "MARKER" in node.output] == []


def test_a_lone_node_brings_its_secrets_into_a_cluster_and_its_backup(sluice, cluster, faulty_receiver):
    receiver = faulty_receiver()

    def sends(node, payload):
        node.api.publish("t", payload, qos=1)
        wait_for(lambda: (payload, f"Bearer {OLD}") in delivered(receiver), 20, lambda: node.output)

    def restored(saved, start):
        saved.terminate()
        node = start()
        node.terminate()
        shutil.rmtree(node.data)
        shutil.copytree(saved.data, node.data, ignore=shutil.ignore_patterns("reserve", "sluice.sock"))
        return node

    lone = serve(sluice, rules={"crm.yaml": RULES})
    set_secret(lone, "URL", receiver.url)
    set_secret(lone, "TOKEN", OLD)
    first = restored(lone, lambda: serve(cluster, "n1", config=KEEPING, rules={"crm.yaml": RULES})).start()
    second = serve(cluster, "n2", config=KEEPING, rules={"crm.yaml": RULES})
    join(second, first)
    wait_for_nodes([first, second], 2)
    sends(second, "joined")
    wait_for(lambda: "rules_not_loaded" not in alarms(second))

    first.kill()
    survivor = restored(second, lambda: serve(cluster, "n2", config=KEEPING))
    survivor.ctl("cluster", "recover", "--keep", name(survivor))
    sends(survivor.start(), "recovered")
