"""Where a mask stands for a secret, what it hides, and what it leaves alone."""

import contextlib
import json

import pytest

from support.api import MASK, brokers, serve
from support.processes import PASSWORD
from support.redis_server import Redis
from support.services import feishu_signature
from support.waiting import wait_for

ENV = {
    "QUERY": "http://127.0.0.1:9?k=hidden-query",
    "UPPER": "HTTP://127.0.0.1:9/hidden-path",
    "PIN": "471",
    "QUOTE": 'ab"cd-hidden',
}
RULES = """
version: 1
webhooks:
  query: {trigger: never, url: "${env:QUERY}"}
  upper: {trigger: never, url: "${env:UPPER}"}
connectors:
  http:
    upper: {url: "${env:UPPER}"}
actions:
  http:
    named:
      connector: upper
      parameters: {path: "/${n}", headers: {x-pin: "n${env:PIN}"}, body: {q: "${env:QUOTE}", n: "${n}"}}
  file:
    lines: {path: "files/${env:PIN}.jsonl"}
rules:
  uses: {sql: 'SELECT 1 AS n FROM "never"', actions: ["http:named", "file:lines", {webhook: "${env:UPPER}"}]}
"""
SQL = 'SELECT * FROM "never"'


@pytest.fixture(scope="module")
def api():
    with brokers() as start:
        yield serve(start, rules={"a.yaml": RULES}, env=ENV).api


def hook(url, token):
    return {"webhook": {"url": url, "headers": {"Authorization": token}}}


def preview(api, sql, actions, **context):
    definition = {"sql": sql, "actions": actions}
    result = api.post("preview", {"kind": "rule", "name": "p", "definition": definition, "context": context})
    assert result["problems"] == result["unrendered"] == []
    return result


def test_a_secret_follows_its_action(api, faulty_receiver):
    receiver = faulty_receiver()
    actions = [hook(f"{receiver.url}/{name}", f"token-{name}") for name in "abc"]
    _, b, c = api.post("rules", {"id": "moved", "sql": 'SELECT * FROM "moved"', "actions": actions}, 201)["actions"]
    b["webhook"]["headers"]["X-Name"] = "b"
    api.put("rules/moved", {"actions": [c, b]})
    api.publish("moved", "x")
    wait_for(lambda: len(receiver.seen) == 2)
    sent = {request.headers.get("X-Name"): request.headers["Authorization"] for request in receiver.seen}
    assert sent == {"b": "token-b", None: "token-c"}


def test_a_mask_is_refused_where_its_secret_is_not_certain(api):
    url, other = "http://127.0.0.1:9/a", "http://127.0.0.1:10/a"
    api.post("rules", {"id": "twins", "sql": SQL, "actions": [hook(url, "one"), hook(url, "two")]}, 201)
    api.put("rules/twins", {"actions": [hook(url, MASK)] * 2})
    for actions in ([hook(url, MASK)], [hook(url, MASK), hook(other, MASK)]):
        assert "send the secret itself" in api.put("rules/twins", {"actions": actions}, 400)["message"]
    api.post("webhooks", {"name": "host", "trigger": "never", **hook(url, "one")["webhook"]}, 201)
    api.put("webhooks/host", {"trigger": "never", **hook(url + "/b", MASK)["webhook"]})
    api.put("webhooks/host", {"trigger": "never", **hook(other, MASK)["webhook"]}, 400)


def test_a_url_from_the_environment_is_not_listed(api):
    assert "hidden" not in json.dumps(api.role("viewer").get("sinks"))


def test_a_preview_shows_no_value_of_the_environment(api):
    result = preview(api, 'SELECT 471 AS n FROM "t"', ["http:named", "file:lines"])
    [request], [line] = result["requests"], result["lines"]
    assert (request["url"], request["headers"]["x-pin"]) == (f"{MASK}/471", f"n{MASK}")
    assert json.loads(request["body"]) == {"q": MASK, "n": 471}
    assert line["path"] == f"files/{MASK}.jsonl"


def test_a_preview_masks_the_template_and_not_the_sample(api):
    sample = '{"key":"k1","token":"abc"}'
    bodies = ["${payload}", '{"token":"written","key":"${payload.key}"}', {"token": "written", "key": "${payload.key}"}]
    actions = [{"webhook": {"url": "http://127.0.0.1:9/?key=${payload.key}", "body": body}} for body in bodies]
    whole, *parts = preview(api, 'SELECT * FROM "t"', actions, payload=sample)["requests"]
    assert (whole["url"], whole["body"]) == ("http://127.0.0.1:9/?key=k1", sample)
    assert [json.loads(part["body"]) for part in parts] == [{"token": MASK, "key": "k1"}] * 2


def test_a_viewer_gets_origins_and_header_names_only(sluice):
    origin = "http://127.0.0.1:9"
    request = {"url": f"{origin}/hidden-path?code=hidden-query", "headers": {"x-site": "hidden-header"}}
    source = {"type": "http", **request, "body": {"site": "hidden-body"}}
    node = serve(sluice, config={"authorization": {"sources": [source]}}, rules={"a.yaml": "version: 1\n"})
    api, viewer = node.api, node.api.role("viewer")
    api.post("webhooks", {"name": "w", "trigger": "t", "body": "hidden-body", **request}, 201)
    api.post("connectors", {"type": "http", "name": "c", **request, "url": f"{origin}/hidden-base"}, 201)
    parameters = {"path": "/hidden-path", "headers": {"x-pin": "hidden-header"}}
    api.post("actions", {"type": "http", "name": "a", "connector": "c", "parameters": parameters}, 201)
    actions = ["http:a", {"webhook": request["url"]}, {"webhook": request}]
    api.post("rules", {"id": "r", "sql": SQL, "actions": actions}, 201)
    (broken,) = node.folder.rglob("a.yaml")
    broken.write_text("version: 1\nwebhooks: {x: {url: example.org/hidden-path}}\n")
    node.ctl("rules", "reload", check=False)
    wait_for(lambda: "hidden-path" in json.dumps(api.get("alarms")))

    replies = {
        path: viewer.request(method.upper(), path, {} if method == "post" else None).text
        for path, methods in api.get("/api-docs/swagger.json")["paths"].items()
        for method, operation in methods.items()
        if operation["x-permission"] in ("read", "anyone") and "{" not in path and "swagger" not in path
        if "rule_functions" not in path
    }
    for path in ("rules/r", "webhooks/w", "actions/http:a", "connectors/http:c", "sinks/w"):
        replies[path] = json.dumps(viewer.get(path))
    replies["objects"] = json.dumps(viewer.post("operations/objects.list?nodes=all", {"kinds": ["webhook", "rule"]}))
    assert {path: text for path, text in replies.items() if "hidden-" in text} == {}
    assert "x-site" in viewer.post("operations/conf.show", {})["yaml"]
    shown = viewer.get("webhooks/w")
    assert (shown["url"], shown["headers"], shown["trigger"]) == (origin, {"x-site": MASK}, "t")
    assert viewer.get("rules/r")["actions"][:2] == ["http:a", {"webhook": origin}]
    assert viewer.get("sinks", search="hidden-p")["data"] == []
    assert api.get("webhooks/w")["url"] == request["url"]


def test_a_viewer_finds_a_client_whose_id_is_a_url(sluice, client):
    node, name = serve(sluice), "spiffe://plant/pump/7"
    client(node, name)
    assert [found["clientid"] for found in node.api.role("viewer").get("clients")["data"]] == [name]


def test_a_viewer_gets_filters_unchanged_and_sql_without_the_paths_of_urls(sluice):
    node = serve(sluice)
    sql = """SELECT concat('http://',payload.host) AS a, 'https://example.org%s' AS b FROM "t" """.strip()
    node.api.post("rules", {"id": "urls", "sql": sql % "/hidden"}, 201)
    node.api.post("rules", {"id": "filter", "sql": 'SELECT topic FROM "spiffe://plant/#"'}, 201)
    viewer = node.api.role("viewer")
    assert viewer.get("rules/urls")["sql"] == sql % ""
    assert viewer.get("rules/filter")["from"] == ["spiffe://plant/#"]


def test_a_robot_s_secret_and_an_envelope_s_key_are_masked_and_kept(api, faulty_receiver):
    receiver = faulty_receiver()
    webhook = {
        "url": receiver.url,
        "sign": {"scheme": "feishu", "secret": "the-secret"},
        "batch": {"envelope": {"api_key": "the-key", "rows": "${rows}"}},
        "retry_when": "body.code = 1",
    }
    rule = {"id": "robot", "sql": 'SELECT 1 AS n FROM "robot"', "actions": [{"webhook": webhook}]}
    shown = api.post("rules", rule, 201)["actions"]
    assert shown[0]["webhook"]["batch"]["envelope"] == {"api_key": MASK, "rows": "${rows}"}
    assert "the-secret" not in json.dumps(shown)
    api.put("rules/robot", {"actions": shown, "description": "edited"})
    api.publish("robot", "x")
    body = wait_for(lambda: receiver.seen)[0].json
    assert (body["api_key"], body["rows"]) == ("the-key", [{"n": 1}])
    assert body["sign"] == feishu_signature(body["timestamp"], "the-secret")
    assert "the-key" not in json.dumps(api.get("actions"))


HERE, ELSEWHERE = "127.0.0.1:9", "127.0.0.1:10"
COMMAND, POINT = {"command_template": ["SET", "k", "v"]}, {"write_syntax": "m value=1"}
TOKEN = {"influxdb_type": "influxdb_api_v2", "org": "o", "bucket": "b", "token": "the-secret"}
SENTINEL = {"redis_type": "sentinel", "servers": [HERE], "sentinel": "main", "sentinel_password": "the-secret"}
SERVERS = {
    "mysql": ("mysql", {"server": HERE, "database": "d", "password": "the-secret"}, {}),
    "redis": ("redis", {"parameters": {"server": HERE, "password": "the-secret"}}, COMMAND),
    "sentinel": ("redis", {"parameters": SENTINEL}, COMMAND),
    "influxdb": ("influxdb", {"server": HERE, "parameters": TOKEN}, POINT),
}


def check_secret(api, path, keys):
    """Nobody gets it, and its mask stands for it at the same server only."""
    shown, viewed = api.get(path), json.dumps(api.role("viewer").get(path))
    assert MASK in json.dumps(shown) and "the-secret" not in json.dumps(shown) + viewed and HERE in viewed
    edited = {name: shown[name] for name in keys} | {"description": "edited"}
    api.put(path, edited)
    moved = json.loads(json.dumps(edited).replace(HERE, ELSEWHERE))
    assert "send the secret itself" in api.put(path, moved, 400)["message"]


@pytest.mark.parametrize("name", SERVERS)
def test_a_database_s_secret_is_masked_and_kept_in_each_form(api, name):
    kind, connector, parameters = SERVERS[name]
    api.post("connectors", {"type": kind, "name": name, **connector}, 201)
    check_secret(api, f"connectors/{kind}:{name}", connector)
    nested = connector.get("parameters", {})
    flat = {key: value for key, value in connector.items() if key != "parameters"} | nested
    # The secret stands beside the mapping that names the server.
    secrets = {key: value for key, value in nested.items() if value == "the-secret"}
    split = connector | secrets | {"parameters": {key: nested[key] for key in nested.keys() - secrets.keys()}}
    for number, inline in enumerate([flat, connector, split]):
        rule = f"{name}-{number}"
        api.post("rules", {"id": rule, "sql": SQL, "enable": False, "actions": [{kind: inline | parameters}]}, 201)
        check_secret(api, f"rules/{rule}", ["actions"])


def test_a_viewer_gets_plain_settings_and_only_the_times_of_the_metadata(api):
    viewer, note = api.role("viewer"), {"x-note": "text"}
    payload = {"password_changed": "${payload.changed}", "bearer_type": "lte", "secret_level": 3}
    webhook = {"url": f"http://{HERE}", "buffer": {"drain": "oldest_first"}, "retry": note}
    actions = [
        {"webhook": webhook},
        {"kafka": {"bootstrap_hosts": HERE, "topic": "t", "max_inflight": 10}},
        {"mqtt": {"server": HERE, "topic": "t", "payload": payload}},
    ]
    metadata = {"name": "n", "tags": ["a"], "auth": {"type": "t", "pin": 1}, "url": "http://wiki/a", "owner": "o"}
    api.post("rules", {"id": "old", "sql": SQL, "enable": False, "actions": actions, "metadata": metadata}, 201)
    assert api.get("rules/old")["actions"] == actions
    viewed = viewer.post("operations/objects.show", {"kind": "rule", "type": "", "name": "old"})["definition"]
    assert viewed["actions"][:2] == actions[:2]
    assert {name: viewed["metadata"][name] for name in metadata} == dict.fromkeys(metadata, MASK)
    assert viewer.get("rules/old")["created_at"] == api.get("rules/old")["created_at"]


def test_a_probe_finds_the_secret_of_one_of_two_actions_on_a_server(api):
    with contextlib.closing(Redis()) as server:
        login = {"server": server.start().keys["server"]}
        actions = [{"redis": login | COMMAND | {"password": password}} for password in ("wrong", PASSWORD)]
        shown = api.post("rules", {"id": "pair", "sql": SQL, "enable": False, "actions": actions}, 201)["actions"]

        def probe(index, status):
            draft = {"key": {"kind": "rule", "type": "", "name": "pair"}, "definition": {"actions": shown}}
            return json.dumps(api.post("operations/objects.probe", draft | {"index": index}, status))

        assert "WRONGPASS" in probe(0, 400)
        probe(1, 200)
        shown[1]["redis"]["command_template"] = ["SET", "edited", "v"]
        probe(1, 200)
        shown[0]["redis"]["server"] = ELSEWHERE
        shown[1]["redis"] |= COMMAND
        assert "actions[0].redis.password" in probe(0, 400)
        assert "no inline action at index 2" in probe(2, 400) and "no inline action" in probe(-1, 400)


def test_the_path_of_an_influxdb_server_needs_a_scheme_and_is_hidden_from_viewers(api):
    connector = {"type": "influxdb", "name": "gateway", "parameters": TOKEN}
    assert "https://host/path" in api.post("connectors", connector | {"server": f"{HERE}/hidden"}, 400)["message"]
    api.post("connectors", connector | {"server": f"http://{HERE}/hidden"}, 201)
    assert api.role("viewer").get("connectors/influxdb:gateway")["server"] == f"http://{HERE}"
