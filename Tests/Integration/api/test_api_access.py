"""Who may use the REST API: roles, logins, keys, TLS and the audit log."""

import base64
import json
import os
import re
import ssl
from pathlib import Path

import pytest

from support.api import API, PASSWORD, ROLES, Tail, basic, brokers, secret, serve, serve_cluster
from support.broker import free_port, run_sluice
from support.cluster import wait_for_nodes
from support.live_files import stored_bytes
from support.waiting import wait_for

OPEN_ROUTES = {
    ("GET", "/status"),
    ("GET", "/api/v5/status"),
    ("POST", "/api/v5/login"),
    ("GET", "/api/v5/setup"),
    ("POST", "/api/v5/setup"),
    ("GET", "/api/v5/load_rebalance/availability_check"),
}
# By `x-permission`. `host` needs dashboard.allow_host_access.
PERMITTED = {
    "signed_in": set(ROLES),
    "read": {"administrator", "viewer"},
    "publish": {"administrator", "publisher"},
    "administer": {"administrator"},
    "accounts": {"administrator"},
    "host": set(),
}
FORBIDDEN = (403, "UNAUTHORIZED_ROLE")
BAD_KEY = (401, "BAD_API_KEY_OR_SECRET")
BAD_TOKEN = (401, "BAD_TOKEN")


@pytest.fixture(scope="module")
def node():
    """It has a user and a key for each role, named after the role."""
    with brokers() as start:
        node = serve(start)
        for role in ROLES:
            add_user(node, role, role)
        yield node


@pytest.fixture(scope="module")
def routes(node):
    """The permission by method and path."""
    paths = node.api.using(None).get("/api-docs/swagger.json")["paths"]
    return {
        (method.upper(), re.sub(r"\{\w+\}", "x", path)): operation["x-permission"]
        for path, methods in paths.items()
        for method, operation in methods.items()
    }


def local(node):
    return API(node.data / "sluice.sock")


def add_user(node, name, role="administrator"):
    local(node).post("users", {"username": name, "password": PASSWORD, "role": role})


def wait_for_status(nodes, authorization, status):
    for node in nodes:
        api = node.api.using(authorization)
        wait_for(lambda api=api: api.request("GET", "stats").status == status, what=f"{status} from {api.url}")


def test_only_the_stated_routes_are_open(node, routes):
    assert {route for route, permission in routes.items() if permission == "anyone"} == OPEN_ROUTES
    for method, path in OPEN_ROUTES - {("POST", "/api/v5/login"), ("POST", "/api/v5/setup")}:
        node.api.using(None).expect(200, method, path)


@pytest.mark.parametrize(
    "authorization, expected", [(None, BAD_KEY), (basic("nobody", "x"), BAD_KEY), ("Bearer x", BAD_TOKEN)]
)
def test_every_other_route_refuses_a_missing_or_unknown_credential(node, routes, authorization, expected):
    closed = routes.keys() - OPEN_ROUTES
    assert len(closed) > 150
    answers = {route: node.api.using(authorization).error(*route) for route in closed}
    assert {route: answer for route, answer in answers.items() if answer != expected} == {}


@pytest.mark.parametrize("role", ROLES)
def test_every_route_refuses_an_insufficient_role(node, routes, role):
    key, user, wrong = node.api.role(role), node.api.login(role), []
    for route in routes.keys() - OPEN_ROUTES:
        checks = [] if role in PERMITTED[routes[route]] else [(user, FORBIDDEN), (key, FORBIDDEN)]
        if routes[route] == "accounts":
            checks[1:] = [(key, (401, "API_KEY_NOT_ALLOW"))]
        wrong += [(route, answer) for api, expected in checks if (answer := api.error(*route)) != expected]
    assert wrong == []


def test_a_viewer_can_call_no_route_that_changes_something(node, routes):
    posted = {path for (method, path), needs in routes.items() if needs == "read" and method != "GET"}
    queries = {f"/api/v5/{path}" for path in ("rules_check", "archive/query", "archive/stats")}
    assert {path for path in posted if "/operations/" not in path} == queries
    entries = node.api.get("audit", limit=10000)["data"]
    for path in posted:
        assert node.api.role("viewer").request("POST", path, {"id": "x"}).status in (200, 400, 404), path
    assert node.api.get("audit", limit=10000)["data"] == entries


def test_the_fault_injector_is_only_on_the_socket(node, routes):
    assert [path for _, path in routes if "block" in path] == []
    assert node.api.error("POST", "operations/cluster.block", {}) == (404, "NOT_FOUND")
    assert local(node).request("POST", "operations/cluster.block", {}).status == 400


def test_there_is_no_default_password(node):
    credentials = {"username": "admin", "password": "public"}
    assert node.api.error("POST", "login", credentials) == (401, "BAD_USERNAME_OR_PWD")


def test_failed_logins_are_limited_per_user(node):
    add_user(node, "forgetful")
    wrong = {"username": "forgetful", "password": "not the password"}
    assert [node.api.request("POST", "login", wrong).status for _ in range(6)] == [401] * 5 + [429]
    reply = node.api.request("POST", "login", {**wrong, "password": PASSWORD})
    assert (reply.status, "Retry-After" in reply.headers) == (429, True)
    session = node.api.post("login", {"username": "viewer", "password": PASSWORD})
    assert (session["role"], "edition" in session["license"]) == ("viewer", True)


def test_a_password_change_needs_the_old_password_and_ends_the_tokens(node):
    add_user(node, "ann", "viewer")
    ann, change = node.api.login("ann"), {"old_pwd": PASSWORD, "new_pwd": "battery staple"}
    assert ann.error("POST", "users/viewer/change_pwd", change) == FORBIDDEN
    assert node.api.error("POST", "users/ann/change_pwd", change) == FORBIDDEN
    assert ann.error("POST", "users/ann/change_pwd", {**change, "old_pwd": "wrong"}) == (400, "ERROR_PWD_NOT_MATCH")
    ann.post("users/ann/change_pwd", change, 204)
    assert ann.error("GET", "stats") == BAD_TOKEN
    node.api.login("ann", "battery staple").get("stats")


def test_a_token_follows_its_user(node):
    add_user(node, "bob")
    root, bob = node.api.login("administrator"), node.api.login("bob")
    root.put("users/bob", {"role": "viewer"})
    assert bob.error("GET", "audit") == FORBIDDEN
    root.delete("users/bob")
    add_user(node, "bob")
    assert bob.error("GET", "stats") == BAD_TOKEN


def test_a_key_can_be_disabled_expire_and_be_deleted(node):
    root = node.api.login("administrator")
    made = root.post("api_key", {"name": "backend"})
    key = node.api.using(basic(made["api_key"], made["api_secret"]))
    assert root.error("POST", "api_key", {"name": "backend"}) == (400, "ALREADY_EXISTS")
    assert made["api_secret"] not in json.dumps([root.get("api_key"), root.get("api_key/backend")])
    assert node.api.using(basic(made["api_key"], "wrong")).error("GET", "stats") == BAD_KEY
    for change, status in [
        ({"enable": False}, 401),
        ({"enable": True}, 200),
        ({"expired_at": "2020-01-01T00:00:00Z"}, 401),
        ({"expired_at": "infinity"}, 200),
    ]:
        root.put("api_key/backend", change)
        key.expect(status, "GET", "stats")
    with Tail(key, "t") as tail:
        root.delete("api_key/backend")
        assert list(tail.events()) == []
    assert key.error("GET", "stats") == BAD_KEY


def test_a_token_expires(sluice):
    node = serve(sluice, config={"dashboard": {"token_expired_time": "1s"}})
    add_user(node, "ann")
    ann = node.api.login("ann")
    wait_for(lambda: ann.error("GET", "stats") == (401, "TOKEN_TIME_OUT"))


@pytest.mark.parametrize("clustered", [False, True], ids=["lone node", "cluster"])
def test_tokens_keys_and_logouts_hold_on_every_node_and_after_a_restart(sluice, cluster, clustered):
    nodes = serve_cluster(cluster) if clustered else [serve(sluice)]
    add_user(nodes[0], "ann")
    ann, ended = nodes[0].api.login("ann"), nodes[0].api.login("ann")
    made = ann.post("api_key", {"name": "backend"})
    wait_for_status(nodes, ended.authorization, 200)
    nodes[-1].api.using(ended.authorization).post("logout", status=204)

    def check():
        wait_for_status(nodes, ann.authorization, 200)
        wait_for_status(nodes, basic(made["api_key"], made["api_secret"]), 200)
        wait_for_status(nodes, ended.authorization, 401)

    check()
    for node in nodes:
        node.kill()
    for node in nodes:
        node.launch()
    wait_for(lambda: all(node.is_running() for node in nodes))
    if clustered:
        wait_for_nodes(nodes, 3)
    check()
    stored = stored_bytes(nodes[-1].data)
    assert PASSWORD.encode() not in stored and made["api_secret"].encode() not in stored


def test_the_bootstrap_file_is_read_again_and_its_mistakes_name_the_line(sluice):
    node = serve(sluice)
    keys, plain, reader = node.folder / "keys.txt", node.api.using(basic("a", "one")), node.api.using(basic("b", "two"))
    keys.write_text("\ufeff# From Windows\r\na:one\r\n\r\n b : two : Viewer \r\n")
    node.ctl("access", "reload")
    assert node.api.error("GET", "stats") == BAD_KEY
    plain.get("audit")
    assert reader.error("GET", "audit") == FORBIDDEN
    assert local(node).error("DELETE", "api_key/from_bootstrap_file_a") == (409, "MANAGED_BY_FILE")

    keys.write_text("a:one\nb:hunter2:owner\n")
    reloaded = node.ctl("access", "reload", check=False)
    reader.get("stats")
    node.terminate()
    for result in (reloaded, run_sluice("start", "--config", str(node.config), check=False, cwd=node.folder)):
        output = result.stdout + result.stderr
        assert result.returncode != 0 and "keys.txt:2" in output and "hunter2" not in output, output


def test_a_viewer_sees_no_payloads(sluice, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: (410, {}, request.body))
    api, payload = serve(sluice).api, "confidential"
    api.post("webhooks", {"name": "echo", "trigger": "t", "url": receiver.url}, 201)
    api.post("rules", {"id": "broken", "sql": 'SELECT int(payload) AS n FROM "t"', "actions": []}, 201)
    api.publish("t", payload, retain=True, qos=1)
    # The broken rule's and the webhook's.
    wait_for(lambda: len(api.get("dead_letters")["data"]) == 2)
    assert payload in json.dumps(api.get("actions/echo/deliveries"))

    viewer = api.role("viewer")
    for path in ("mqtt/retainer/message/t", "dead_letters", "sse/subscribe?topic=t"):
        assert viewer.error("GET", path) == FORBIDDEN
    paths = ["mqtt/retainer/messages", "dead_letters?group=cause", "actions/echo/deliveries", "webhooks", "rules"]
    shown = {path: viewer.get(path) for path in [*paths, "alarms", "bridges", "rules/broken/metrics"]}
    shown |= {name: viewer.post(f"operations/{name}") for name in ("sinks.list", "rules.list", "metrics.report")}
    shown["rules.show"] = viewer.post("operations/rules.show", {"id": "broken"})
    forms = (payload, base64.b64encode(payload.encode()).decode())
    assert {path: value for path, value in shown.items() if any(form in json.dumps(value) for form in forms)} == {}


def test_https(sluice, certificates):
    port = free_port()
    files = {"certfile": str(certificates / "server.pem"), "keyfile": str(certificates / "server.key")}
    https = {"bind": f"127.0.0.1:{port}", "ssl_options": files}
    serve(sluice, config={"dashboard": {"listeners": {"https": https}}})
    api = API(port, tls=ssl.create_default_context(cafile=certificates / "ca.pem"))
    assert api.error("GET", "nodes") == BAD_KEY
    assert api.role("viewer").get("nodes")[0]["node_status"] == "running"
    with pytest.raises(ConnectionError):
        API(port).get("status")

    remote = ("ctl", "status", "--url", api.url, "--api-key", f"viewer:{secret('viewer')}")
    run_sluice(*remote, "--cacert", str(certificates / "ca.pem"))
    assert run_sluice(*remote, "--cacert", str(certificates / "stranger.pem"), check=False).returncode == 3


def test_the_api_opens_no_port_unless_it_is_configured(sluice):
    node = sluice()
    sockets = {os.path.realpath(path).rsplit("/", 1)[-1] for path in Path(f"/proc/{node.pid}/fd").iterdir()}
    rows = [row.split() for table in Path(f"/proc/{node.pid}/net").glob("tcp*") for row in table.open()]
    listening = {int(row[1].split(":")[1], 16) for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets}
    assert listening == {node.port}
    assert len(local(node).get("nodes")) == 1


def test_the_audit_log_names_the_caller_and_no_secret(sluice):
    node = serve(sluice)
    add_user(node, "ann")
    ann = node.api.login("ann")
    made = ann.post("api_key", {"name": "backend"})
    users, user = "authentication/password_based:built_in_database/users", {"user_id": "dev", "password": "hunter22"}
    node.api.post(users, user, 201)
    node.api.post(users, user, 409)
    node.api.get("clients")

    entries = node.api.get("audit")["data"]
    assert [(e["operation"], e["target"], e["caller_kind"], e["result"]) for e in reversed(entries)] == [
        ("admins.add", "ann", "local", "ok"),
        ("login", "ann", "user", "ok"),
        ("api-keys.add", "backend", "user", "ok"),
        ("users.add", "dev", "api_key", "ok"),
        ("users.add", "dev", "api_key", "ALREADY_EXISTS"),
    ]
    assert (entries[2]["caller"], entries[2]["address"]) == ("ann", "127.0.0.1")
    written = (node.data / "audit.jsonl").read_text() + node.ctl("audit").stdout + node.output
    secrets = (PASSWORD, made["api_secret"], "hunter22", secret("administrator"), ann.authorization.split()[1])
    assert [text for text in secrets if text in written] == []
