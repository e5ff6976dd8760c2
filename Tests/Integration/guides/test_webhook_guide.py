"""The receiver and the rule files of docs/guide/webhooks.md do what the page says."""

import base64
import gzip
import hmac
import json
import re
import shlex
import subprocess

from support.broker import ROOT
from support.http_receiver import FlaskReceiver
from support.stored_secrets import set_secret
from support.waiting import HANG_TIMEOUT, wait_for

SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()
PAGES = ("guide/webhooks.md", "guide/webhook-recipes.md", "reference/sinks.md")


def block(heading: str, language: str) -> str:
    page = "".join((ROOT / "docs" / name).read_text() for name in PAGES)
    return re.search(rf"# {re.escape(heading)}\n.*?```{language}\n(.*?)```", page, re.S)[1]


def recipe(sluice, client, heading, count=1, **env):
    broker = sluice(rules={"recipe.yaml": block(heading, "yaml")}, env=env)
    client(broker, "oven").publish_all("plant/1/temp", [b'{"temp":%d}' % (61 + n) for n in range(count)], 1)
    return broker


def test_the_receiver_verifies_rows_that_waited_for_it(sluice, client, flask_receiver: FlaskReceiver, monkeypatch):
    monkeypatch.setenv("WEBHOOK_SECRET", SECRET)
    module = {"__name__": "receiver"}
    exec(block("Receive, verify and deduplicate", "python"), module)
    rules = block("Send signed rows", "yaml").replace("http://127.0.0.1:5000", flask_receiver.url)
    broker = sluice(rules={"orders.yaml": rules})
    set_secret(broker, "WEBHOOK_SECRET", SECRET + "\n")
    client(broker, "c1").publish_all(
        "shop/orders", [json.dumps({"item": item}).encode() for item in ("茶", "", "rice")], 1
    )
    flask_receiver.start(module["app"])
    wait_for(lambda: [row["item"] for row in module["orders"].values()] == ["茶", "rice"], 20, "two orders")
    assert [(group["cause"], group["response"]) for group in broker.ask("dlq list")] == [
        ("HTTP 422", "the item is missing")
    ]
    dry_run = shlex.split(block("Replay", "sh").splitlines()[0])
    assert broker.ctl_json(*dry_run[2:])["replayed"] == 1

    publish, deliveries = map(shlex.split, block("Receive, verify and deduplicate", "sh").splitlines())
    subprocess.run([*publish, "-p", str(broker.port)], check=True, timeout=HANG_TIMEOUT)
    wait_for(lambda: [row["item"] for row in module["orders"].values()] == ["茶", "rice", "tea"], what="a third order")
    assert "204" in broker.ctl(*deliveries[2:]).stdout


def test_an_error_inside_a_200_is_retried_unless_the_row_causes_it(sluice, client, faulty_receiver):
    bodies = [b'{"ok":false,"error":"invalid_token"}', b"{}", b'{"ok":true}', b'{"ok":false,"error":"invalid_text"}']
    chat = faulty_receiver(lambda request, number: (200, {}, bodies[number]))
    broker = recipe(sluice, client, "Errors inside a 200", count=2, CHAT_URL=chat.url + "/send?access_token=abc")
    letters = wait_for(lambda: broker.ask("dlq list"), what="the second row's dead letter")
    assert [(group["cause"], group["count"]) for group in letters] == [("HTTP 200", 1)]
    assert [(r.path, r.json["text"]) for r in chat.seen] == [
        ("/send?access_token=abc", f"oven is at {temp} °C") for temp in (61, 61, 61, 62)
    ]


def test_a_rule_signs_the_payload(sluice, client, faulty_receiver):
    server = faulty_receiver()
    recipe(sluice, client, "Sign in a rule", HOOK_URL=server.url, HOOK_KEY="a key")
    request = wait_for(lambda: server.seen, 15, "a request")[0]
    assert base64.b64decode(request.headers["X-Signature"]) == hmac.digest(b"a key", request.body, "sha256")
    assert request.body == b'{"temp":61}'


def test_an_offline_agent_gets_one_notification(sluice, client, faulty_receiver):
    ntfy = faulty_receiver()
    rules = {"recipe.yaml": block("A notification for an agent who is offline", "yaml")}
    broker = sluice(rules=rules, env={"NTFY_URL": ntfy.url, "NTFY_TOKEN": "tk_test"})
    agent = client(broker, "phone", username="mei", clean=False, version=4)
    agent.subscribe("support/+/chat", qos=1)
    agent.disconnect()
    client(broker, "customer-7").publish_all("support/7/chat", [b"Hello", b"Anybody?"], 1)
    wait_for(lambda: ntfy.seen and broker.rule("notify")["matched"] == 2, 15, "two events")
    assert [(request.headers["Authorization"], request.json) for request in ntfy.seen] == [
        ("Bearer tk_test", {"topic": "agent-mei", "message": "customer-7 is waiting for you."})
    ]


def test_elasticsearch_gets_compressed_bulk_lines(sluice, client, faulty_receiver):
    server = faulty_receiver(lambda request, _: (200, {}, b'{"errors":false}'))
    broker = recipe(sluice, client, "Elasticsearch", count=5, ELASTICSEARCH_URL=server.url)
    wait_for(lambda: broker.sink("http:index~1")["success"] == 5, 15, "5 rows")
    assert {(r.headers["Content-Encoding"], r.headers["Content-Type"]) for r in server.seen} == {
        ("gzip", "application/x-ndjson")
    }
    lines = [json.loads(line) for request in server.seen for line in gzip.decompress(request.body).splitlines()]
    assert len({line["index"]["_id"] for line in lines[::2]}) == 5
    assert lines[1::2] == [{"clientid": "oven", "temp": 61 + n} for n in range(5)]


def test_an_oauth2_token_is_reused_until_it_is_refused(sluice, client, faulty_receiver):
    tokens = faulty_receiver(
        lambda request, number: (200, {}, b'{"access_token":"token-%d","expires_in":3600}' % number)
    )
    api = faulty_receiver(lambda request, number: 401 if number == 2 else None)
    broker = recipe(
        sluice,
        client,
        "An API behind OAuth 2.0",
        count=4,
        API_URL=api.url,
        TOKEN_URL=tokens.url,
        CLIENT_SECRET="s3cret",
    )
    wait_for(lambda: broker.sink("http:api~1")["success"] == 4, 15, "4 rows")
    assert [request.headers["Authorization"] for request in api.accepted] == ["Bearer token-0"] * 2 + [
        "Bearer token-1"
    ] * 2
    assert tokens.seen[0].body == b"grant_type=client_credentials&scope=readings.write"
    assert tokens.seen[0].headers["Authorization"] == "Basic " + base64.b64encode(b"sluice:s3cret").decode()
