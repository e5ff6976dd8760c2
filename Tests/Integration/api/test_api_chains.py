"""Authenticators, authorization sources and their settings, as provisioning scripts make them."""

import subprocess
import threading
from urllib.parse import quote

import pytest

from support.access import BUILT_IN, connack, suback, token
from support.api import API, secret, serve, serve_cluster
from support.broker import free_port
from support.cluster import alarms, cores
from support.waiting import wait_for

NOT_AUTHORIZED = 0x87
BUILT_IN_ID = "password_based:built_in_database"
USERS = f"authentication/{BUILT_IN_ID}/users"
JWT = {"mechanism": "jwt", "use_jwks": False, "algorithm": "hmac-based", "secret": "key"}
FILE = {"type": "file", "rules": '{allow, all, all, ["open/#"]}.\n{deny, all}.\n'}
PASSWORD = "first-administrator"


def http(url, **keys):
    return {"method": "post", "url": url, "body": {"topic": "${topic}"}, **keys}


def ids(api):
    return [entry["id"] for entry in api.get("authentication")]


def test_entries_apply_on_every_node_and_survive_a_restart(cluster, client):
    nodes = serve_cluster(cluster)
    early = client(nodes[2], version=5)
    assert suback(early, "closed", "open/1") == [0, 0]
    nodes[1].api.post("authorization/sources", FILE, 204)
    wait_for(lambda: [row["topic"] for row in nodes[0].api.get("subscriptions")["data"]] == ["open/1"])
    assert suback(early, "closed") == [NOT_AUTHORIZED]
    assert nodes[1].api.post("authentication", JWT)["secret"] == "******"
    early.wait_closed()
    nodes[2].kill()
    nodes[2].start()
    for node in nodes:
        wait_for(lambda node=node: connack(node.port) != 0)
        assert suback(client(node, version=5, username="u", password=token({})), "closed", "open/1") == [
            NOT_AUTHORIZED,
            0,
        ]
    nodes[0].api.delete("authentication/jwt")
    wait_for(lambda: all(connack(node.port) == 0 for node in nodes))


def test_an_authenticator_is_replaced_disabled_and_ordered(sluice):
    node = serve(sluice, config={"authentication": [BUILT_IN]})
    api, signed = node.api, {"username": "u", "password": token({})}
    shown = api.post("authentication", JWT)
    assert api.error("POST", "authentication", JWT) == (409, "ALREADY_EXISTS")
    assert (ids(api), connack(node.port, **signed)) == ([BUILT_IN_ID, "jwt"], 0)
    api.put("authentication/jwt", {**shown, "enable": False}, 204)
    assert connack(node.port, **signed) != 0
    api.put("authentication/jwt", {**api.get("authentication/jwt"), "enable": True}, 204)
    api.put("authentication/jwt/position/front", status=204)
    node.terminate()
    node.start()
    assert (ids(api), connack(node.port, **signed)) == (["jwt", BUILT_IN_ID], 0)
    api.put("authentication/order", [{"id": BUILT_IN_ID}, {"id": "jwt"}], 204)
    assert ids(api) == [BUILT_IN_ID, "jwt"]
    assert api.get("authentication/jwt/status")["metrics"]["success"] == 1
    assert (node.data / "chains.json").stat().st_mode & 0o077 == 0


def test_entries_of_the_configuration_are_read_only(sluice):
    config = {"authentication": [BUILT_IN], "authorization": {"sources": [FILE, {"type": "built_in_database"}]}}
    api = serve(sluice, config=config).api
    for method, path, body in [
        ("PUT", f"authentication/{BUILT_IN_ID}", BUILT_IN),
        ("DELETE", f"authentication/{BUILT_IN_ID}", None),
        ("DELETE", "authorization/sources/file", None),
        ("POST", "authorization/sources/file/move", {"position": "rear"}),
    ]:
        assert api.error(method, path, body) == (409, "MANAGED_BY_FILE")
    api.post("authorization/sources", {"type": "http", **http("http://127.0.0.1:9/")}, 204)
    api.post("authorization/sources/http/move", {"position": "after:file"}, 204)
    sources = api.get("authorization/sources")["sources"]
    assert [(entry["type"], entry["origin"]) for entry in sources] == [
        ("file", "configuration"),
        ("http", "API"),
        ("built_in_database", "configuration"),
    ]


@pytest.mark.parametrize(
    ("path", "body", "status", "text"),
    [
        ("authentication", {"mechanism": "password_based", "backend": "mongodb"}, 400, "backend"),
        ("authentication", {**JWT, "secrett": "x"}, 400, 'did you mean "secret"'),
        ("authentication", {**JWT, "secret": "******"}, 400, "send the secret"),
        ("authentication", {**BUILT_IN, "bootstrap_file": "users.csv"}, 400, "import_users"),
        (
            "authentication",
            {"mechanism": "password_based", "backend": "file", "path": "keys.txt"},
            403,
            "allow_host_access",
        ),
        ("authentication", {"mechanism": "jwt", "use_jwks": True, "endpoint": "keys.txt"}, 403, "allow_host_access"),
        ("authorization/sources", {"type": "file", "path": "keys.txt"}, 403, "allow_host_access"),
        ("authorization/sources", {"type": "file", "rules": "{allow, all}"}, 400, "rules:1:13"),
        ("authorization/sources", {"type": "http", **http("http://127.0.0.1:9/${nope}")}, 400, "${nope}"),
        ("authorization/sources", [], 400, "mapping"),
    ],
)
def test_a_wrong_entry_is_refused_and_nothing_is_stored(sluice, path, body, status, text):
    api = serve(sluice).api
    assert text in api.post(path, body, status)["message"]
    assert (api.get("authentication"), api.get("authorization/sources")) == ([], {"sources": []})


def test_references_in_an_entry_stay_text(sluice):
    node = serve(sluice, env={"KEY": "key"})
    node.api.post("authentication", {**JWT, "secret": "${env:KEY}"})
    assert connack(node.port, username="u", password=token({})) != 0
    assert connack(node.port, username="u", password=token({}, secret=b"${env:KEY}")) == 0


def test_a_request_that_began_before_a_change_gets_its_answer(sluice, client, service):
    release = threading.Event()
    slow = service(lambda _: release.wait(30) and 204)
    node = serve(sluice)
    node.api.post("authorization/sources", {"type": "http", **http(slow.url)}, 204)
    device = client(node, version=5)
    device.send(device.publish_packet("t", b"x", qos=1, identifier=1))
    wait_for(lambda: slow.seen)
    node.api.put("authorization/sources/http", {"type": "http", **http(slow.url, pool_size=2)}, 204)
    release.set()
    assert device.reply(4, 1)[:1] != bytes([NOT_AUTHORIZED])


def test_an_entry_that_cannot_start_denies_with_an_alarm(sluice, client):
    node = serve(sluice, config={"dashboard": {"allow_host_access": True}, "authorization": {"no_match": "allow"}})
    (node.folder / "acl.conf").write_text("{allow, all}.")
    node.api.post("authorization/sources", {"type": "file", "path": "acl.conf"}, 204)
    node.terminate()
    (node.folder / "acl.conf").unlink()
    device = client(node.start(), version=5)
    assert suback(device, "t") == [NOT_AUTHORIZED]
    wait_for(lambda: alarms(node) == ["authorization:1:file"])
    (node.folder / "acl.conf").write_text("{allow, all}.")
    node.ctl("access", "reload")
    assert suback(device, "t") == [0]


def test_settings_override_the_configuration(sluice, client):
    node = serve(sluice, config={"authorization": {"no_match": "allow", "cache": {"ttl": "5s"}}})
    device = client(node, version=5)
    assert suback(device, "t") == [0]
    assert node.api.error("PUT", "authorization/settings", {"no_match": "maybe"})[0] == 400
    node.api.put("authorization/settings", {"no_match": "deny", "cache": {"enable": False}})
    assert suback(device, "t") == [NOT_AUTHORIZED]
    node.api.put("authorization/settings", {"deny_action": "disconnect"})
    node.terminate()
    node.start()
    cache = {"enable": False, "max_size": 32, "ttl": "5s", "excludes": []}
    assert node.api.get("authorization/settings") == {"no_match": "deny", "deny_action": "disconnect", "cache": cache}


def test_the_cache_is_cleared_on_the_node_that_has_the_client(cluster, client, service):
    rights = service(lambda _: 204)
    nodes = serve_cluster(cluster, {"authorization": {"sources": [{"type": "http", **http(rights.url)}]}})
    device = client(nodes[2], "device")
    wait_for(lambda: nodes[0].api.request("GET", "clients/device").status == 200)
    for count, path in enumerate([None, "clients/device/authorization/cache", "authorization/cache"], 1):
        if path:
            nodes[0].api.delete(path)
        for _ in range(3):
            device.publish("t", qos=1)
        assert len(rights.seen) == count
    assert nodes[0].api.error("DELETE", "clients/nobody/authorization/cache") == (404, "CLIENTID_NOT_FOUND")


def test_users_are_imported_from_json_or_a_form(sluice, tmp_path):
    node = serve(sluice, config={"authentication": [BUILT_IN]})
    path = f"authentication/{BUILT_IN_ID}/import_users"
    node.api.expect(200, "POST", path, [{"user_id": "ada", "password": "old"}], type="plain")
    (tmp_path / "users.csv").write_bytes(
        "\ufeffuser_id,password,is_superuser\r\nada,new,false\r\n张三,pw,TRUE\r\n".encode()
    )
    command = [
        "curl",
        "-fsS",
        "--noproxy",
        "*",
        "-u",
        f"administrator:{secret('administrator')}",
        "-F",
        "filename=@users.csv",
    ]
    reply = subprocess.run(
        [*command, f"{node.api.url}/api/v5/{path}?type=plain"], cwd=tmp_path, check=True, capture_output=True
    )
    assert b'"override":1' in reply.stdout and b'"success":1' in reply.stdout
    assert [connack(node.port, username="ada", password=word) == 0 for word in ("old", "new")] == [False, True]
    assert node.api.get(f"{USERS}/{quote('张三')}")["is_superuser"]
    assert "plain" in node.api.post(path, [{"user_id": "x", "password": "pw"}], 400)["message"]


def test_the_default_password_creates_one_administrator_and_blocks_no_join(cluster):
    nodes = serve_cluster(cluster, env={"EMQX_DASHBOARD__DEFAULT_PASSWORD": PASSWORD})
    admin = API(nodes[1].api.address).login("admin", PASSWORD)
    admin.post("users/admin/change_pwd", {"old_pwd": PASSWORD, "new_pwd": "another-password"}, 204)
    nodes[0].terminate()
    nodes[0].start()
    wait_for(
        lambda: (
            nodes[0].api.request("POST", "login", {"username": "admin", "password": "another-password"}).status == 200
        )
    )
    assert nodes[0].api.error("POST", "login", {"username": "admin", "password": PASSWORD})[0] == 401


def test_the_public_password_creates_nobody(sluice):
    node = serve(sluice, env={"EMQX_DASHBOARD__DEFAULT_PASSWORD": "public"})
    assert node.api.error("POST", "login", {"username": "admin", "password": "public"})[0] == 401
    node.wait_for_output("no administrator is created")


def test_seed_files_fill_a_new_data_directory_once_and_block_no_join(cluster, tmp_path):
    (tmp_path / "users.json").write_text('{"users": [{"user_id": "ada", "password": "$plain$cHc="}]}')
    nodes = cores(
        cluster,
        "n1",
        "n2",
        "n3",
        config={"authentication": [BUILT_IN], "seed": {"users": str(tmp_path / "users.json")}},
    )
    assert connack(nodes[2].port, username="ada", password="pw") == 0
    nodes[0].ctl("users", "del", "ada")
    wait_for(lambda: connack(nodes[2].port, username="ada", password="pw") != 0)
    nodes[2].terminate()
    (tmp_path / "users.json").unlink()
    assert connack(nodes[2].start().port, username="ada", password="pw") != 0


def test_only_no_match_and_the_first_source_change_what_no_rule_decides(sluice, client):
    node = serve(sluice)
    node.api.expect(200, "POST", "authentication", JWT)
    limited = client(node, "a", version=5, password=token({"acl": {"sub": ["mine/#"]}}))
    other = client(node, "b", version=5, password=token({}))
    for method, path, body, codes in [
        ("PUT", "settings", {"cache": {"ttl": "10s"}}, [NOT_AUTHORIZED, 0]),
        ("POST", "sources", {"type": "built_in_database"}, [NOT_AUTHORIZED, NOT_AUTHORIZED]),
        ("DELETE", "sources/built_in_database", None, [NOT_AUTHORIZED, NOT_AUTHORIZED]),
        ("PUT", "settings", {"no_match": "allow"}, [NOT_AUTHORIZED, 0]),
        ("POST", "sources", {"type": "built_in_database"}, [NOT_AUTHORIZED, 0]),
    ]:
        assert node.api.request(method, f"authorization/{path}", body).status < 300
        assert [suback(device, "other")[0] for device in (limited, other)] == codes


def test_a_masked_secret_does_not_follow_a_new_address(sluice, service):
    node, first, second = serve(sluice), service(lambda _: 204), service(lambda _: 204)
    source = {"type": "http", **http(first.url, headers={"authorization": "Bearer secret"})}
    node.api.post("authorization/sources", source, 204)
    shown = node.api.get("authorization/sources/http")
    assert node.api.request("PUT", "authorization/sources/http", shown).status == 204
    assert node.api.error("PUT", "authorization/sources/http", {**shown, "url": second.url})[0] == 400


def test_a_subscription_of_an_operator_needs_no_right(sluice, client):
    node = serve(sluice, config={"authorization": {"sources": [FILE]}})
    client(node, "c", clean=False).disconnect()
    node.api.post("clients/c/subscribe", {"topic": "cmd", "qos": 1})
    node.terminate()
    device = client(node.start(), "c", clean=False)
    node.api.publish("cmd", "go", qos=1)
    assert device.message().payload == b"go"


def test_a_variable_with_a_whole_listener_keeps_its_authenticators(sluice, tmp_path):
    (tmp_path / "acl.conf").write_text("{deny, all}.")
    port = free_port()
    variables = {
        "EMQX_LISTENERS__TCP__INNER": f'{{bind = "127.0.0.1:{port}", max_connections = 5}}',
        "EMQX_AUTHORIZATION__SOURCES": '[{type = file, path = "${EMQX_ETC_DIR}/acl.conf"}]',
        "EMQX_ETC_DIR": str(tmp_path),
    }
    sluice(
        config={"listeners": {"tcp": {"inner": {"bind": "127.0.0.1:1", "authentication": [BUILT_IN]}}}}, env=variables
    )
    assert connack(port) != 0
