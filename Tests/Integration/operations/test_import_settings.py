"""`sluice import emqx` reads settings as EMQX does, and what `--strict` accepts also starts."""

import pytest

from support.access import connack, suback, token
from support.api import basic
from support.broker import free_port
from support.importing import BUILT_IN, Imported, compose

COOKIE = "0123456789abcdefghijklmnopqrstuvwxyz"


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


@pytest.mark.parametrize(
    ("text", "written"),
    [
        ('listeners.tcp.six.bind = ":::2103"', 'bind: "[::]:2103"'),
        ('dashboard.listeners.http.bind = "::1:2104"', 'bind: "[::1]:2104"'),
        ('topic_metrics = [{topic = "a"}, {topic = "hall/door"}]', "topic_2: hall/door"),
        ("mqtt.idle_timeout = 20000", "idle_timeout: 20000ms"),
        ('listeners.tcp.default.tcp_options.send_timeout = "500"', "send_timeout: 500ms"),
        ("broker.shared_subscription_strategy = sticky", "shared_subscription_strategy: sticky"),
        ('limiter.max_conn_rate = "50/s"', "max_conn_rate: 50/s"),
        ('limiter.messages_rate = "50/s"', "total_messages_rate: 50/s"),
        ('limiter.bytes_in.rate = "2MB/s"', "total_bytes_rate: 2MB/s"),
        ('mqtt.limiter.messages_rate = "50/s"', "total_messages_rate: 50/s"),
        ('listeners.tcp.default.limiter.client.messages.rate = "7/s"', " messages_rate: 7/s"),
        ('limiter.max_conn_rate = "50/s", listeners.tcp.default.max_conn_rate = "60/m"', "max_conn_rate: 60/m"),
    ],
)
def test_emqx_spellings_are_converted(imported, text, written):
    assert written in imported({"emqx.conf": BUILT_IN + text}, "--strict").read()


def test_a_bare_number_has_the_unit_of_its_key(imported):
    text = """connectors.mqtt.m {server = "127.0.0.1:1", connect_timeout = 7}
        connectors.http.h {url = "http://127.0.0.1:1", connect_timeout = 7000}"""
    rules = imported({"emqx.conf": text}, "--strict").read("rules/_shared.yaml")
    assert "connect_timeout: 7s" in rules and "connect_timeout: 7000ms" in rules


def test_keys_without_effect_do_not_fail_strict(imported):
    text = """
        prometheus {push_gateway {interval = 15s}, collectors.vm_dist = enabled, push_gateway_server = "http://a"}
        mqtt {shared_subscription_initial_sticky_pick = random, namespace_as_mountpoint = false}
        authorization {include_mountpoint = false, sources = [{type = mongodb, enable = false}]}
        retainer {delivery_rate = "1000/s", msg_clear_limit = 50000}
        dashboard.sso.ldap.enable = false, multi_tenancy.default_max_sessions = infinity
        limiter {max_conn_rate = infinity}, broker.session_locking_strategy = quorum
        connectors.mongodb.old {enable = false}, slow_subs.threshold = 500ms, opentelemetry.metrics.enable = false"""
    assert imported({"emqx.conf": text}, "--strict").left_out == []


@pytest.mark.parametrize("text", ["prometheus.enable = true", "prometheus.push_gateway.enable = true"])
def test_an_active_push_gateway_is_left_out(imported, text):
    assert imported({"emqx.conf": text}).left_out == ["prometheus.push_gateway"]


def test_the_older_cookie_variable_overrides_the_file_and_the_newer_one(imported):
    files = compose(f"environment: {{EMQX_NODE_COOKIE: {COOKIE}, EMQX_NODE__COOKIE: other}}")
    assert imported({**files, "emqx.conf": "node.cookie = placeholder"}).read("secrets/node-cookie") == COOKIE + "\n"


def test_a_static_cluster_starts_even_with_a_weak_cookie(imported, sluice):
    seed = f"hub@127.0.0.1:{free_port()}"
    variables = (
        "EMQX_NAME: hub, EMQX_HOST: 127.0.0.1, EMQX_NODE__COOKIE: short, EMQX_CLUSTER__DISCOVERY_STRATEGY: static, "
        f"EMQX_CLUSTER__STATIC__SEEDS: '[{seed}]', EMQX_CLUSTER__LISTEN: '{seed[4:]}'"
    )
    result = imported(compose(f"environment: {{{variables}}}"), "--strict")
    assert "name: hub@127.0.0.1" in result.read() and seed in result.read()
    assert len(result.read("secrets/node-cookie")) == 65
    assert "waiting for other nodes" in result.start(sluice, free_port()).output


@pytest.mark.parametrize(("version", "status"), [("5.0.26", 200), ("5.8.6", 401)])
def test_the_bootstrap_users_of_emqx_5_0_are_api_keys(imported, sluice, version, status):
    files = {"emqx.conf": BUILT_IN + 'dashboard.bootstrap_users_file = "etc/users.txt"'}
    result = imported(files, "--strict", "--emqx-version", version, beside={"users.txt": "deploy:s3cret-s3cret\n"})
    node = result.start(sluice, free_port())
    assert node.api.using(basic("deploy", "s3cret-s3cret")).request("GET", "nodes").status == status


def test_an_authenticator_may_leave_a_client_without_a_mountpoint(imported, sluice, client):
    text = 'authentication = [{mechanism = jwt, secret = key}], listeners.tcp.default.mountpoint = "${client_attrs.p}"'
    result = imported({"emqx.conf": text}, "--strict")
    node = result.start(sluice, free_port())

    def login(name, prefix):
        return {"username": name, "password": token({"client_attrs": {"p": prefix}}, b"key")}

    service = client(node, "service", version=5, **login("billing", ""))
    assert suback(service, "north/#") == [0]
    client(node, "meter", **login("meter", "north/")).publish("power", "1", qos=1)
    assert service.message().topic == "north/power"
    assert connack(node.port, **login("", "")) != 0
    node.terminate()
    node.config.write_text(result.read().replace("allow_empty_mountpoint: true", "allow_empty_mountpoint: false"))
    assert connack(node.start().port, **login("billing", "")) != 0


def test_certificates_of_a_volume_are_found_beside_the_compose_file(imported, certificates):
    text = (
        BUILT_IN + 'listeners.ssl.default.ssl_options {certfile = "/issued/server.pem", keyfile = "/issued/server.key"}'
    )
    beside = {
        "conf/emqx.conf": text,
        **{name: (certificates / name).read_text() for name in ("server.pem", "server.key")},
    }
    files = compose("volumes: ['./conf/emqx.conf:/opt/emqx/etc/emqx.conf', 'issued:/issued']")
    assert "certfile" in imported(files, "--strict", beside=beside).read()


def test_a_ca_file_without_a_certificate_does_not_stop_the_start(imported, sluice, certificates):
    text = f"""listeners.ssl.default {{bind = "127.0.0.1:{free_port()}", ssl_options {{
        certfile = "{certificates}/server.pem", keyfile = "{certificates}/server.key"
        cacertfile = "{certificates}/server.key"}}}}"""
    assert "ssl:default" in imported({"emqx.conf": text}, "--strict").start(sluice, free_port()).output


@pytest.mark.parametrize(
    ("text", "name", "cause"),
    [
        ("listeners.ssl.a.ssl_options {certfile = ca.pem, keyfile = server.key}", "listeners.ssl.a", "not the key"),
        ("listeners.ssl.a.ssl_options {certfile = server.pem, keyfile = ca.pem}", "listeners.ssl.a", "no private key"),
        (
            "listeners.ssl.a.ssl_options {certfile = server.pem, keyfile = server.key, "
            "verify = verify_peer, cacertfile = server.key}",
            "listeners.ssl.a",
            "cacertfile",
        ),
        (
            "dashboard.listeners.https {bind = 18084, ssl_options {certfile = ca.pem, keyfile = server.key}}",
            "dashboard.listeners.https",
            "not the key",
        ),
        (
            'connectors.mqtt.m {server = "127.0.0.1:1", ssl {enable = true, certfile = ca.pem, keyfile = server.key}}',
            "connectors.mqtt.m",
            "not the key",
        ),
        ("api_key.bootstrap_file = keys.txt", "api_key", "keys.txt:2"),
        ("dashboard.listeners.http.bind = 1883", "dashboard.listeners.http", "Another listener"),
        ('cluster {discovery_strategy = static, static.seeds = ["a@b:c"]}', "cluster", "a@b:c"),
    ],
)
def test_strict_refuses_what_would_not_start(imported, certificates, text, name, cause):
    beside = {file: (certificates / file).read_text() for file in ("server.pem", "server.key", "ca.pem")}
    result = imported({"emqx.conf": BUILT_IN + text}, "--strict", beside={**beside, "keys.txt": "a:b\nc\n"}, code=1)
    assert result.left_out == [name] and cause in result.notes(name)


def test_verify_peer_trusts_emqxs_default_ca_file(imported, certificates):
    names = {"cert.pem": "server.pem", "key.pem": "server.key", "cacert.pem": "ca.pem"}
    beside = {f"certs/{name}": (certificates / file).read_text() for name, file in names.items()}
    text = BUILT_IN + "listeners.ssl.default.ssl_options.verify = verify_peer"
    assert "cacertfile" in imported({"emqx.conf": text}, "--strict", beside=beside).read()


@pytest.mark.parametrize(("text", "count"), [("", 1), ("mqtt.use_username_as_clientid = true", 0)])
def test_the_report_warns_of_a_rule_that_trusts_the_client_id(imported, text, count):
    result = imported({"emqx.conf": BUILT_IN + text, "acl.conf": '{allow, all, all, ["own/${clientid}"]}.'}, "--strict")
    assert len([line for line in result.report["warnings"] if "user_id_type: clientid" in line]) == count
