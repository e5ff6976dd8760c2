"""`sluice import emqx` on whole deployments: EMQX's defaults, Compose files and data exports."""

import hashlib

import pytest

from support.access import connack, suback
from support.broker import free_port, run_sluice
from support.importing import BUILT_IN, Imported, archive, table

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
    }
    result = imported({"export.tar.gz": archive(members)})
    assert result.left_out == ["mnesia/emqx_authn_mnesia, other users"]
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


@pytest.mark.parametrize("options", [[], ["--editable"]])
def test_built_in_rules_that_emqx_did_not_use_stay_inactive(imported, sluice, client, options):
    members = {
        "cluster.hocon": BUILT_IN + "authorization {no_match = allow, sources = []}",
        "mnesia/emqx_authn_mnesia": table("emqx_authn_mnesia", user(b"ann", b"pw")),
        "mnesia/emqx_acl": table("emqx_acl", (0, [("deny", "all", b"#")])),
    }
    node = imported({"export.tar.gz": archive(members)}, *options).start(sluice, free_port())
    assert suback(client(node, version=5, username="ann", password="pw"), "a") == [0]
