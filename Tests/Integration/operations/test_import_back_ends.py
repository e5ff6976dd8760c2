"""What the programs around EMQX hold on to after an import: credentials, bans, editable objects and the node's name."""

import base64
import hashlib
import json
import socket

import pytest

from support.access import connack, suback
from support.api import MASK, basic
from support.broker import free_port, run_sluice
from support.importing import BUILT_IN, Imported, api_key, archive, salted, table
from support.waiting import wait_for

DENIED = 0x87
READING = [
    b"connections",
    b"data_integration",
    b"access_control",
    b"monitoring",
    b"cluster_operations",
    b"system",
    b"audit",
]
WEBHOOK = """
connectors.http.hook {url = "%s", headers {authorization = "Bearer t0p"}}
actions.http.hook {connector = hook, parameters {method = post, body = "${.}"}}
rule_engine.rules.forward {sql = "SELECT payload FROM \\"in/#\\"", actions = ["http:hook"]}
rule_engine.rules.old {sql = "SELECT * FROM \\"old\\"", actions = [{function = republish, args.topic = new}]}
"""


@pytest.fixture
def imported(tmp_path):
    def run(configuration, *options, files=None, code=0, **tables):
        members = {f"mnesia/{name}": table(name, *rows) for name, rows in tables.items()}
        export = archive({"META.hocon": 'version = "5.8.9"', "cluster.hocon": configuration, **members})
        return Imported(tmp_path, {"export.tar.gz": export}, *options, beside=files, code=code)

    return run


def key(node, name="backend", secret="s3cret"):
    return node.api.using(basic(name, secret))


def user(name, role=b"administrator", password="pass-word-1", **extra):
    return (name, salted(password), b"", role, extra)


def ban(kind, who, until="infinity"):
    return ((kind, who), b"admin", b"stolen", 1_700_000_000, until)


def roles(result):
    return {each["name"]: each["role"] for each in json.loads(result.read("secrets/seed-accounts.json"))}


def test_keys_users_and_bans_keep_their_rights_and_stay_deleted(imported, sluice):
    parts = [b"0123456789abcdef", hashlib.pbkdf2_hmac("sha256", b"s3cret", b"0123456789abcdef", 1)]
    keys = [
        api_key("backend"),
        api_key("recent", hashed=b"$1$1$" + b"$".join(base64.b64encode(part).rstrip(b"=") for part in parts)),
        api_key("in-2099", expires=4_070_908_800),
        api_key("viewer", extra={"role": b"viewer", "desc": b"Grafana"}),
        api_key("publisher", extra={"role": b"publisher"}),
        api_key("disabled", enable="false"),
        api_key("expired", expires=1_700_000_001),
    ]
    result = imported(
        "",
        "--strict",
        emqx_app=keys,
        emqx_admin=[user(b"ada"), user(b"bob", b"viewer"), user(b"admin", password="public")],
        emqx_banned=[ban("clientid", b"stolen"), ban("username", b"pardoned", 1_700_000_001)],
        emqx_banned_rules=[
            ban("username_re", (("re_pattern", 0, 0, 0, b"\xff"), b"^bot-")),
            ban("peerhost_net", ((0x2001, 0xDB8, 0, 0, 0, 0, 0, 0), (0x2001, 0xDB8, *[0xFFFF] * 6), 32)),
            ban("peerhost", (192, 0, 2, 7), 4_070_908_800),
        ],
    )
    node = result.start(sluice, free_port())
    message = {"topic": "a", "payload": "b"}
    statuses = {
        name.decode(): [
            key(node, name.decode()).request(*request).status
            for request in [("GET", "clients"), ("POST", "publish", message), ("GET", "api_key")]
        ]
        for name, *_ in keys
    }
    assert statuses == {
        **dict.fromkeys(["backend", "recent", "in-2099"], [200, 202, 401]),
        "viewer": [200, 403, 401],
        "publisher": [403, 202, 401],
        **dict.fromkeys(["disabled", "expired"], [401] * 3),
    }
    assert key(node, secret="wrong").request("GET", "clients").status == 401
    assert node.api.request("POST", "login", {"username": "admin", "password": "public"}).status == 401
    assert node.api.login("bob", "pass-word-1").request("DELETE", "api_key/backend").status == 403
    ada = node.api.login("ada", "pass-word-1")
    assert ada.get("api_key/in-2099")["expired_at"].startswith("2099-01-01")
    assert {each["who"] for each in ada.get("banned")["data"]} == {"stolen", "^bot-", "2001:db8::/32", "192.0.2.7"}
    assert connack(node.port, username="bot-1") != 0 and connack(node.port, username="pardoned") == 0

    for path in ("api_key/backend", "users/bob", "banned/clientid/stolen"):
        ada.delete(path)
    node.terminate()
    node.start()
    assert key(node).request("GET", "clients").status == 401
    assert [each["username"] for each in ada.get("users")] == ["ada"] and len(ada.get("banned")["data"]) == 3

    (result.out / "data").mkdir(exist_ok=True)
    assert "from an earlier run" in imported("", "--force", emqx_app=keys).text


def test_an_account_gains_no_right(imported):
    keys = [
        api_key("all-scopes", extra={"scopes": [*READING, b"publish"], "namespace": "global"}),
        api_key("reads", extra={"scopes": READING}),
        api_key("publishes", extra={"scopes": [b"publish", b"monitoring"]}),
        api_key("no-scopes", extra={"scopes": []}),
        api_key("tenant", extra={"namespace": b"global"}),
        api_key("new-role", extra={"role": b"auditor"}),
        api_key("new-limit", extra={"addresses": [b"10.0.0.1"]}),
        api_key("new-hash", hashed=b"$2$abc"),
    ]
    users = [
        user(b"exempt", mfa_state="disabled", password_ts=1),
        user(b"operator", scopes=[*READING, b"publish"]),
        user(b"totp", mfa_state={"mechanism": "totp"}),
        user(("ldap", b"sso")),
    ]
    result = imported("", emqx_app=keys, emqx_admin=users)
    assert roles(result) == {
        **dict.fromkeys(["all-scopes", "exempt"], "administrator"),
        **dict.fromkeys(["reads", "operator"], "viewer"),
        "publishes": "publisher",
    }
    assert len(result.left_out) == len(keys + users) - 2
    assert "api_key.bootstrap_file" in result.notes("mnesia/emqx_app: new-role")


def test_the_key_file_does_not_enable_a_disabled_key(imported):
    keys = [api_key("active"), api_key("disabled", enable="false")]
    result = imported(
        "api_key.bootstrap_file = keys", files={"keys": "disabled:s3cret\nactive:s3cret\n"}, emqx_app=keys
    )
    assert result.read("secrets/api_key-bootstrap").split() == ["active:s3cret"] and list(roles(result)) == ["disabled"]


def test_the_report_names_the_option_and_earlier_rule_files_are_in_its_way(imported):
    configuration = WEBHOOK % "http://127.0.0.1:1"
    assert "--editable" in " ".join(imported(configuration).report["notices"])
    assert "remove it" in imported(configuration, "--editable", "--force", code=1).text


def test_objects_of_the_api_stay_editable(imported, sluice, faulty_receiver, client):
    receiver = faulty_receiver()
    access = """
    authentication = [{mechanism = jwt, secret = jwt-s3cret}, {mechanism = password_based, backend = built_in_database}]
    authorization {no_match = allow, sources = [{type = file, rules = "{deny, all, all, [\\"private\\"]}."}]}"""
    result = imported(WEBHOOK % receiver.url + access, "--editable", "--strict", emqx_app=[api_key("backend")])
    assert sorted(result.report["files"]) == [
        *(f"secrets/seed-{name}" for name in ("accounts.json", "chains.json", "rules.yaml")),
        "sluice.yaml",
    ]
    assert "secrets/connectors" not in result.text and "--editable" not in result.text
    for variable in ("EMQX_AUTHENTICATION__1__SECRET", "EMQX_AUTHORIZATION__NO_MATCH"):
        refusal = run_sluice(
            "config", "show", "--config", str(result.out / "sluice.yaml"), env={variable: "allow"}, check=False
        )
        assert refusal.returncode != 0 and "x-pinned" in refusal.stderr
    node = result.start(sluice, free_port())
    api = key(node)
    assert connack(node.port) != 0
    api.post("authentication/password_based:built_in_database/users", {"user_id": "ada", "password": "pw"}, 201)
    assert suback(client(node, version=5, username="ada", password="pw"), "private", "public") == [DENIED, 0]

    assert api.get("connectors/http:hook")["headers"] == {"authorization": MASK}
    assert api.get("authentication/jwt")["secret"] == MASK
    assert api.get("actions/http:hook")["parameters"]["method"] == "post"
    old = api.get("rules/old")
    assert (old["sql"], old["actions"]) == (
        'SELECT * FROM "old"',
        [{"function": "republish", "args": {"topic": "new"}}],
    )
    assert api.get("authorization/sources/file")["rules"] == '{deny, all, all, ["private"]}.'
    api.put("bridges/webhook:hook/enable/true", None, 204)
    for path in ("connectors/http:hook", "actions/http:hook", "rules/forward", "rules/old"):
        api.put(path, api.get(path))
    for path in ("authentication/jwt", "authorization/sources/file"):
        api.put(path, api.get(path) | {"enable": False}, 204)
    api.put("rules/forward", {"description": "edited"})
    api.delete("rules/old")
    api.delete("authorization/sources/file")

    node.terminate()
    node.start()
    assert [(rule["id"], rule["description"]) for rule in api.get("rules")["data"]] == [("forward", "edited")]
    assert api.get("authentication/jwt")["enable"] is False
    assert suback(client(node, version=5, username="ada", password="pw"), "private") == [0]
    api.publish("in/a", "1", qos=1)
    wait_for(lambda: receiver.seen, what="a request")
    assert receiver.seen[0].headers["Authorization"] == "Bearer t0p"


def test_a_script_revokes_all_users_and_rules_by_creating_their_entries_again(imported, sluice):
    source = {"type": "built_in_database"}
    authenticator = {"mechanism": "password_based", "backend": "built_in_database"}
    configuration = json.dumps({"authentication": [authenticator], "authorization": {"sources": [source]}})
    api = key(
        imported(configuration, "--editable", emqx_app=[api_key("backend")], emqx_acl=[]).start(sluice, free_port())
    )
    entry, rules = "authentication/password_based:built_in_database", "authorization/sources/built_in_database"
    for _ in range(2):
        api.post(f"{entry}/users", {"user_id": "ada", "password": "pw"}, 201)
        api.post(
            f"{rules}/rules/users",
            [{"username": "ada", "rules": [{"topic": "#", "permission": "allow", "action": "all"}]}],
            204,
        )
        api.delete(entry)
        api.delete(rules)
        api.post("authentication", authenticator)
        api.post("authorization/sources", source, 204)
        assert api.get(f"{entry}/users")["data"] == api.get(f"{rules}/rules/users")["data"] == []


def test_transformations_stay_editable_and_in_their_order(imported, sluice, client):
    def appending(name: str, value: str) -> str:
        operation = f'{{key = payload, value = "concat(payload, {value})"}}'
        return f"{{name = {name}, topics = t, failure_action = drop, operations = [{operation}]}}"

    listed = [("z", "'z'"), ("host", "getenv('SITE')"), ("b", "'b'"), ("a", "'a'")]
    configuration = f"message_transformation.transformations = [{', '.join(appending(*each) for each in listed)}]"
    node = imported(configuration, "--editable", "--allow-anonymous", emqx_app=[api_key("backend")]).start(
        sluice, free_port()
    )
    api, reader = key(node), client(node)
    shown = [(each["name"], each["origin"] == "API") for each in api.get("message_transformations")]
    assert shown == [("z", False), ("host", False), ("b", True), ("a", True)]
    api.delete("message_transformations/transformation/a")
    reader.subscribe("t")
    api.publish("t", "-")
    assert reader.message().payload == b"-zb"


def test_what_the_api_may_not_have_stays_in_files(imported, sluice, certificates):
    certificate, private = (json.dumps((certificates / name).read_text()) for name in ("server.pem", "server.key"))
    configuration = f"""
    connectors.http.hook.url = "http://127.0.0.1:1"
    actions.http.hook {{connector = hook, parameters.method = post}}
    rule_engine.rules.host {{sql = "SELECT getenv('SITE') AS site FROM \\"a\\"", actions = ["http:hook"]}}
    connectors.http.tls {{url = "https://127.0.0.1:1", ssl {{certfile = {certificate}, keyfile = {private}}}}}
    actions.http.tls {{connector = tls, parameters.method = post}}
    rule_engine.rules.free {{sql = "SELECT schema_check('any', payload) AS ok FROM \\"b\\""
      actions = ["http:hook", "http:tls"]}}
    schema_registry.schemas.any {{type = json, source = "{{}}"}}
    authentication = [
      {{mechanism = jwt, secret = jwt-s3cret}}
      {{mechanism = password_based, backend = built_in_database, bootstrap_file = users.csv, bootstrap_type = plain}}
      {{mechanism = password_based, backend = http, method = post, url = "http://127.0.0.1:1"}}
    ]"""
    files = {"users.csv": "user_id,password,is_superuser\nada,pw,false\n"}
    result = imported(configuration, "--editable", files=files, emqx_app=[api_key("backend")])
    assert "getenv" in result.notes("rule_engine.rules.host") and "read-only" in result.notes("connectors.http.hook")
    assert (result.out / "certs/connectors-http-tls-keyfile.pem").stat().st_mode & 0o777 == 0o600
    api = key(result.start(sluice, free_port()))
    assert [each["id"].split(":")[-1] for each in api.get("authentication")] == ["jwt", "built_in_database", "http"]
    assert api.error("DELETE", "authentication/password_based:built_in_database") == (409, "MANAGED_BY_FILE")
    assert api.error("DELETE", "rules/host") == (409, "MANAGED_BY_FILE")
    for path in ("rules/free", "connectors/http:tls"):
        api.put(path, api.get(path))


@pytest.mark.parametrize(
    ("text", "error"),
    [("rules: {a: {sql: SELEC}}", "seed-rules.yaml:1:"), ("vars: {a: b}", "may have only rules")],
)
def test_a_wrong_seed_of_rules_stops_the_start(imported, text, error):
    result = imported(WEBHOOK % "http://127.0.0.1:1", "--editable")
    (result.out / "secrets/seed-rules.yaml").write_text(text)
    started = run_sluice("start", "--config", str(result.out / "sluice.yaml"), check=False)
    assert started.returncode == 1 and error in started.stderr


def test_a_later_rule_for_all_topics_does_not_cover_sys(imported, sluice, client):
    configuration = "authorization {no_match = deny, sources = [{type = built_in_database}]}"
    node = imported(configuration, emqx_app=[api_key("backend")], emqx_acl=[]).start(sluice, free_port())
    rules = [{"permission": "allow", "action": "all", "topic": "#"}]
    key(node).post("authorization/sources/built_in_database/rules/all", {"rules": rules}, 204)
    key(node).post("authorization/sources", {"type": "file", "rules": '{allow, all, all, ["#", "$SYS/a"]}.'}, 204)
    key(node).put("authorization/settings", {"deny_action": "ignore"})
    assert suback(client(node, version=5), "$SYS/#", "$SYS/a", "b") == [DENIED, 0, 0]


def test_the_export_names_its_node(tmp_path):
    export = archive({"cluster.hocon": BUILT_IN, "mnesia/emqx_acl": table("emqx_acl", node="emqx@172.18.0.4")})
    assert "name: emqx@172.18.0.4" in Imported(tmp_path, {"export.tar.gz": export}).read()


def test_an_export_has_what_a_script_has_created(tmp_path):
    files = {"compose.yml": "services: {broker: {image: emqx}, setup: {command: curl broker/api/v5/authentication}}"}
    assert not Imported(tmp_path, files | {"export.tar.gz": archive({"cluster.hocon": BUILT_IN})}).unknown


@pytest.mark.parametrize("hosts", [("127.0.0.1", "::"), ("::", "127.0.0.1")])
def test_each_family_keeps_its_listener_on_one_port(imported, sluice, hosts):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")
    port = free_port()
    listeners = "".join(f'listeners.tcp.l{n}.bind = "{host}:{port}"\n' for n, host in enumerate(hosts))
    imported(BUILT_IN + listeners, "--strict").start(sluice, free_port())
    for host in ("127.0.0.1", "::1"):
        socket.create_connection((host, port), 20).close()


def test_a_listener_that_requires_a_certificate_is_not_reported_as_open(imported, certificates):
    certificate, private = (json.dumps((certificates / name).read_text()) for name in ("server.pem", "server.key"))
    result = imported(
        f"""listeners.ssl.default {{bind = 8883, ssl_options {{verify = verify_peer, fail_if_no_peer_cert = true
        certfile = {certificate}, keyfile = {private}, cacertfile = {certificate}}}}}"""
    )
    assert "8883" not in " ".join(result.report["notices"])
    assert "with a valid certificate" in result.notes("listeners.ssl.default")
