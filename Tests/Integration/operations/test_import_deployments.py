"""`sluice import emqx` on whole deployments: EMQX's defaults, Compose files and data exports."""

import hashlib

import pytest

from support.access import connack, suback
from support.broker import free_port, run_sluice
from support.importing import BUILT_IN, Imported, archive, compose, table

NOT_AUTHORIZED = 0x87
COMPOSE = """
x-shared: &shared
  EMQX_MQTT__MAX_INFLIGHT: ${INFLIGHT:-7}
services:
  backend: {image: backend, environment: {EMQX_URL: "${UNSET}"}}
  broker:
    image: emqx/emqx:5.8.6
    env_file: [broker.env]
    environment:
      <<: *shared
      EMQX_DASHBOARD__DEFAULT_PASSWORD: ${ADMIN_PASSWORD}
      EMQX_AUTHENTICATION__1__BOOTSTRAP_FILE: /run/secrets/users
      EMQX_AUTHORIZATION__SOURCES: '[{type = file, path = "etc/rules.conf"}]'
      EMQX_LISTENERS__TCP__DEFAULT__MOUNTPOINT: "$${username}/"
      EMQX_ALLOW_ANONYMOUS: "false"
    volumes: ["./conf/main.conf:/opt/emqx/etc/emqx.conf:ro", "data:/opt/emqx/data"]
    configs: [{source: acl, target: /opt/emqx/etc/rules.conf}]
    secrets: [users]
configs: {acl: {content: '{allow, all, all, ["own/$${clientid}"]}. {deny, all}.'}}
secrets: {users: {file: ./users.csv}}
"""
BESIDE = {
    "conf/main.conf": BUILT_IN + "mqtt.max_inflight = 1",
    "users.csv": "user_id,password,is_superuser\nada,pw,false\n",
    "broker.env": "# limits\r\nexport EMQX_MQTT__MAX_PACKET_SIZE=2MB # comment\r\nOTHER=${UNSET}\r\n",
    ".env": "ADMIN_PASSWORD='p#$s word //1'\n",
    "acl.conf": "{allow, all}.",
}


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


def binds(result):
    return [line.split()[-1] for line in result.read().splitlines() if line.strip().startswith("bind:")]


@pytest.mark.parametrize(
    ("text", "options", "host"),
    [(BUILT_IN, [], "0.0.0.0"), ("", [], "127.0.0.1"), ("", ["--allow-anonymous"], "0.0.0.0")],
)
def test_default_listeners_open_only_with_authentication_or_the_flag(imported, text, options, host):
    result = imported({"emqx.conf": "mqtt.max_inflight = 8\n" + text}, "--strict", *options)
    assert binds(result) == [f"{host}:{port}" for port in (1883, 8083, 18083)]
    assert ("allow_anonymous" in result.read()) == bool(options)
    assert bool(result.report["notices"]) == (host == "127.0.0.1")


def test_the_report_begins_with_the_loopback_notice(tmp_path):
    (tmp_path / "emqx.conf").write_text("mqtt.max_inflight = 8")
    assert (
        "--allow-anonymous"
        in run_sluice("import", "emqx", "emqx.conf", "--out", "out", cwd=tmp_path).stdout.splitlines()[0]
    )


def test_default_tls_listeners_need_their_certificate(imported, certificates):
    beside = {
        f"etc/certs/{name}.pem": (certificates / f"server.{end}").read_text()
        for name, end in [("cert", "pem"), ("key", "key")]
    }
    text = BUILT_IN + "listeners.ws.default = marked_for_deletion, dashboard.listeners.http.bind = 0"
    result = imported({"etc/emqx.conf": text}, "--strict", beside=beside)
    assert sorted(binds(result)) == [f"0.0.0.0:{port}" for port in (1883, 8083, 8084, 8883)]
    assert result.read().count("enable: false") == 1


def test_a_compose_file_brings_its_variables_and_mounts(imported, sluice, client):
    result = imported({"compose.yaml": COMPOSE}, "--strict", "--complete", beside=BESIDE)
    assert "max_inflight: 7" in result.read() and "max_packet_size: 2MB" in result.read()
    assert "--complete" in result.notes("services.broker.volumes")
    node = result.start(sluice, free_port())
    assert suback(client(node, "c", version=5, username="ada", password="pw"), "own/c", "other") == [0, NOT_AUTHORIZED]
    assert node.api.login("admin", "p#$s word //1").get("subscriptions")["data"][0]["topic"] == "ada/own/c"


@pytest.mark.parametrize(
    ("missing", "text"),
    [(".env", "ADMIN_PASSWORD is not set"), ("conf/main.conf", "is mounted at"), ("broker.env", "env_file")],
)
def test_what_a_compose_file_lacks_stops_the_import(imported, missing, text):
    beside = {name: content for name, content in BESIDE.items() if name != missing}
    assert text in imported({"compose.yaml": COMPOSE}, beside=beside, code=1).report[0]["message"]


@pytest.mark.parametrize(
    "content",
    [
        b"EMQX_MQTT__MAX_INFLIGHT=9",
        b"EMQX_MQTT__MAX_INFLIGHT: 9",
        b"N=1\rEMQX_MQTT__MAX_INFLIGHT=9\r",
        b'\xef\xbb\xbfEMQX_MQTT__MAX_INFLIGHT="9"\r\n',
        b"INFLIGHT_WINDOW=9\n\n  # comment\nEMQX_MQTT__MAX_INFLIGHT = ${INFLIGHT_WINDOW}  \n",
        "EMQX_MQTT='{max_inflight = 9}'\r\n".encode("utf-16"),
    ],
)
def test_a_variable_file_overrides_the_configuration(imported, content):
    assert "max_inflight: 9" in imported({"emqx.conf": "mqtt.max_inflight = 1", ".env": content}).read()


def user(name, password, group="mqtt:global", superuser="false"):
    return (group, name), hashlib.sha256(b"salt" + password).hexdigest().encode(), b"salt", superuser


def test_an_export_brings_its_users_and_rules_once(imported, sluice, client):
    users = [
        user("张三".encode(), b"pw"),
        user(b"root", b"pw", superuser="true"),
        user(b"gate", b"pw", group="stomp:global"),
    ]
    rules = [
        (
            (1, "张三".encode()),
            [
                ("deny", ("subscribe", [("qos", [1])]), b"own/#"),
                ("allow", "all", ("all", [("qos", [0, 1, 2]), ("retain", "all")]), b"own/${clientid}"),
            ],
        ),
        (0, [("allow", "subscribe", ("eq", b"news/#")), ("deny", "all", b"#")]),
    ]
    members = {
        "cluster.hocon": BUILT_IN + "authorization.sources = [{type = built_in_database}]",
        "mnesia/emqx_authn_mnesia": table("emqx_authn_mnesia", *users),
        "mnesia/emqx_acl": table("emqx_acl", *rules),
        "mnesia/emqx_psk": table("emqx_psk"),
        "mnesia/emqx_banned": table("emqx_banned", (("clientid", b"x"),)),
    }
    result = imported({"export.tar.gz": archive(members)})
    assert sorted(result.left_out) == ["export.tar.gz: mnesia/emqx_banned", "mnesia/emqx_authn_mnesia, other users"]
    node = result.start(sluice, free_port())
    zhang = client(node, "c", version=5, username="张三", password="pw")
    assert suback(zhang, "own/c", "news/#", "news/1", "$SYS/#") == [0, 0, NOT_AUTHORIZED, NOT_AUTHORIZED]
    assert suback(zhang, "own/c", qos=1) == [NOT_AUTHORIZED]
    assert suback(client(node, version=5, username="root", password="pw"), "#") == [0]
    assert connack(node.port, username="gate", password="pw") != 0
    run_sluice("ctl", "--config", str(node.config), "users", "del", "root", env=node.environment)
    node.terminate()
    assert connack(node.start().port, username="root", password="pw") != 0


def test_a_damaged_table_stops_the_import(imported):
    members = {"cluster.hocon": BUILT_IN, "mnesia/emqx_acl": table("emqx_acl", (0, [("deny", "all", b"#")]))[:-3]}
    (problem,) = imported({"export.tar.gz": archive(members)}, code=1).report
    assert problem["file"].endswith("mnesia/emqx_acl") and "is truncated" in problem["message"]


def test_two_chains_do_not_share_the_built_in_users(imported, sluice):
    port = free_port()
    text = BUILT_IN + f'listeners.tcp.inner {{bind = "127.0.0.1:{port}", {BUILT_IN}}}'
    beside = {"etc/auth-built-in-db-bootstrap.csv": "user_id,password\nada,pw\n"}
    result = imported({"etc/emqx.conf": text}, beside=beside)
    assert result.left_out == ["listeners.tcp.inner.authentication.1"]
    node = result.start(sluice, free_port())
    assert [connack(at, username="ada", password="pw") == 0 for at in (node.port, port)] == [True, False]


def test_the_report_names_each_rule_that_is_stricter(imported):
    rules = """
        {deny, {user, "a"}, all, ["site/lab/#"]}.
        {allow, {user, "b"}, all, ["site/#"]}.
        {deny, all, subscribe, ["$SYS/#", "yard/gate"]}.
        {allow, all, subscribe, ["yard/+", "hall/#"]}.
        {deny, all}."""
    result = imported({"acl.conf": rules})
    changed = [item for item in result.report["objects"] if ".rules." in item["object"]]
    assert [item["object"] for item in changed] == ["authorization.sources.1.rules.3"]
    assert "yard/+ is refused" in changed[0]["notes"][0] and "rule 4" in changed[0]["notes"][0]


def test_a_default_listener_with_an_option_stays_on_loopback(imported):
    result = imported({"emqx.conf": "listeners.tcp.default.max_connections = 9, listeners.ws.default.bind = 8083"})
    assert binds(result)[:2] == ["127.0.0.1:1883", "0.0.0.0:8083"]
    assert [notice.split(": ")[1][:12] for notice in result.report["notices"]] == ["127.0.0.1:18", "0.0.0.0:8083"]


@pytest.mark.parametrize(
    ("ports", "host"),
    [
        ("ports: ['1883:1883']", "127.0.0.1"),
        ("ports: ['127.0.0.1:11883:11883']", "127.0.0.1"),
        ("ports: [{target: 11883, host_ip: 127.0.0.1}]", "127.0.0.1"),
        ("ports: !override ['${UNSET}:11880-11890/tcp']", "0.0.0.0"),
        ("ports: ['192.0.2.5:11883:11883']", "192.0.2.5"),
        ("network_mode: host", "0.0.0.0"),
    ],
)
def test_an_anonymous_listener_opens_only_if_compose_publishes_it(imported, ports, host):
    text = BUILT_IN + "listeners.tcp.inner {bind = 11883, enable_authn = false}"
    result = imported({**compose(ports), "emqx.conf": text})
    assert f"{host}:11883" in binds(result)
    assert any("does not publish" in notice for notice in result.report["notices"]) == ports.startswith("ports")


def test_named_files_count_beside_a_compose_file(imported):
    files = {"emqx.env": "EMQX_MQTT__MAX_INFLIGHT=9", "prod.env.hocon": BUILT_IN}
    text = imported({**compose("ports: [1883]"), **files}, "--strict").read()
    assert "max_inflight: 9" in text and "password_based" in text


@pytest.mark.parametrize(
    ("files", "text"),
    [
        (compose("ports: [1883]", "emqx/emqx:4.4.19"), "older than EMQX 5"),
        (compose("volumes: ['~/missing.conf:/opt/emqx/etc/acl.conf']"), "is mounted at"),
        (compose("environment: {EMQX_AUTHENTICATION: '[{secret = Secret9'}"), "not valid HOCON"),
        (compose("environment: {EMQX_DASHBOARD__DEFAULT_PASSWORD: pa$Secret9}"), "not set"),
    ],
)
def test_a_wrong_service_stops_the_import_and_shows_no_secret(imported, files, text):
    (problem,) = imported(files, code=1).report
    assert text in problem["message"] and "Secret9" not in str(problem)


@pytest.mark.parametrize(
    ("name", "left_out"), [("localhost", []), ("other", ["connectors.http.c.ssl.server_name_indication"])]
)
def test_a_server_name_costs_no_connector(imported, name, left_out):
    text = f'connectors.http.c {{url = "https://localhost:9", ssl {{enable = true, server_name_indication = {name}}}}}'
    assert imported({"emqx.conf": text}).left_out == left_out
