"""`sluice import emqx` reads EMQX 6's files, keeps EMQX's access, and says when no listener is left."""

import re

import pytest

from support.access import connack, suback, token
from support.broker import free_port, run_sluice
from support.importing import BUILT_IN, Imported, compose

HTTP = 'authentication = [{mechanism = password_based, backend = http, method = post, url = "http://127.0.0.1:1", %s}]'
NO_WEBSOCKET = "listeners.ws.default.enable = false\n"


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


def unsafe(result):
    return {item["object"]: result.notes(item["object"]) for item in result.report["objects"] if item["unsafe"]}


def test_tuning_keys_and_defaults_lose_nothing(imported, certificates):
    text = HTTP % 'hostname_resolution = static, allowed_hosts = [], precondition = "", oauth2.enable = false' + f"""
        listeners.tcp.default {{tcp_backend = socket, tarpit {{delay = 0s, size = auto}}, subscribes_rate = infinity
            allow_log_packet_data_from = "10.0.0.1", tcp_options {{low_watermark = 4KB}}}}
        listeners.ssl.default.ssl_options {{reuse_sessions = false, signature_algs = [default]
            certfile = "{certificates}/server.pem", keyfile = "{certificates}/server.key"}}
        listeners.ws.default.websocket {{proxy_address_header = "", proxy_address_allow = ["0.0.0.0/0", "::/0"]}}
        rule_engine {{limit_selects_in_namespace = true, jq_function_default_timeout = 10s, ssrf.enable = false}}
        mqtt {{max_session_expiry_interval = infinity, minor_gc_every = 4, subscription_message_filter = disable}}
        authorization {{ignore_backend_failures = false, topic_template_allow {{plus = false, slash = false}}}}
        authentication_settings {{ignore_backend_failures = per_security_profile, node_cache.cache_ttl = 1m}}
        flapping_detect {{by_clientid = none, by_username = none}}, banned.tarpit.delay = 0s
        multi_tenancy.deny_namespaces = [global, undefined, "null", none], durable_timers.batch_size = 100
        connectors.mqtt.m {{server = "127.0.0.1:1", tcp_opts.active_n = 10}}"""
    assert imported({"cluster.hocon": text}, "--strict", "--emqx-version", "6.3.1").left_out == []


@pytest.mark.parametrize(
    ("text", "written"),
    [
        ("flapping_detect.by_clientid {}", "flapping_detect:\n  enable: true"),
        ("flapping_detect {max_count = 3, by_clientid.max_count = 9}", "max_count: 9\n  enable: true"),
        ("node.default_listener_address = loopback, listeners.tcp.a.bind = 2000", "bind: 127.0.0.1:2000"),
        ('node.default_listener_address = "192.0.2.7"', "bind: 192.0.2.7:18083"),
        ("listeners.ws.default.bind = 8083", "proxy_trusted_addresses: []"),
        (
            'listeners.ws.default.websocket {proxy_address_header = x-real-ip, proxy_address_allow = ["10.0.0.0/8"]}',
            "proxy_trusted_addresses: [10.0.0.0/8]",
        ),
    ],
)
def test_settings_of_emqx_6_are_converted(imported, text, written):
    assert written in imported({"emqx.conf": BUILT_IN + text}, "--strict", "--emqx-version", "6.3.1").read()


@pytest.mark.parametrize(
    ("text", "name", "effect"),
    [
        ("authentication_settings.ignore_backend_failures = true", "authentication_settings", "next authenticator"),
        ("flapping_detect.by_username.max_count = 3", "flapping_detect.by_username", "no key"),
        ('listeners.tcp.default.subscribes_rate = "5/s"', "listeners.tcp.default.subscribes_rate", "no key"),
        ("listeners.tcp.default.only_staff = false", "listeners.tcp.default", "enable: false"),
    ],
)
def test_a_setting_with_an_effect_is_left_out(imported, text, name, effect):
    result = imported({"emqx.conf": BUILT_IN + text})
    assert result.left_out == [name] and effect in result.notes(name)


@pytest.mark.parametrize(
    "text",
    [
        NO_WEBSOCKET + 'listeners.tcp.default.access_rules = ["deny 10.0.0.0/8"]',
        NO_WEBSOCKET + "listeners.tcp.default.enable = false",
        'multi_tenancy.post_auth_tns_expression = "username"',
    ],
)
def test_an_output_without_a_listener_is_a_failure(imported, tmp_path, text):
    result = imported({"emqx.conf": BUILT_IN + text}, code=3)
    assert result.report["notices"][0].startswith("The output has no MQTT listener.")
    plain = run_sluice("import", "emqx", "in/emqx.conf", "--out", "out", "--force", cwd=tmp_path, check=False)
    assert plain.returncode == 3 and plain.stdout.startswith("The output has no MQTT listener.")
    assert "sluice start" not in plain.stdout
    assert "no MQTT listener" in run_sluice("init", "--import", "out", cwd=tmp_path, check=False).stderr


def test_a_variable_replaces_a_header_of_another_case(imported):
    files = compose("environment: {EMQX_AUTHENTICATION__1__HEADERS__X-TENANT: last}")
    files["base.hocon"] = HTTP % "headers.x-tenant = first"
    files["emqx.conf"] = "authentication.1.headers {X-Tenant = second, X-Site = old, x-site = new}"
    result = imported(files)
    assert re.findall(r"(?i)x-(?:tenant|site): \w+", result.read()) == ["x-tenant: last", "x-site: new"]
    assert "Overridden" in result.notes("authentication.1.headers.x-tenant")


@pytest.mark.parametrize(
    ("text", "version", "name", "written", "remedy"),
    [
        ("", "5.8.6", "authorization", "no_match: allow\n  allow_remote_sys: true", "no_match: deny"),
        ("authorization.sources = []", "5.8.6", "authorization", "allow_remote_sys: true", "allow_remote_sys: false"),
        (
            'authorization {no_match = deny, sources = [{type = file, rules = "{allow, all}."}]}',
            "5.8.6",
            "authorization.sources.1",
            "no_match: deny",
            "{permission: deny}",
        ),
        ("", "5.8.1", "authorization", "match_dollar: true", "match_dollar: false"),
        ("", "6.2.1", "prometheus", "enable_basic_auth: false", "enable_basic_auth: true"),
        (
            'listeners.ws.local.bind = "127.0.0.1:2000"',
            "5.8.6",
            "listeners.ws.local",
            "allow_anonymous: true",
            "allow_anonymous: false",
        ),
        (
            "listeners.ssl.a {bind = 2000, ssl_options {certfile = server.pem, keyfile = server.key, "
            "cacertfile = ca.pem, verify = verify_peer}}",
            "5.8.6",
            "listeners.ssl.a",
            "fail_if_no_peer_cert: false",
            "fail_if_no_peer_cert: true",
        ),
        (
            'listeners.tcp.default.mountpoint = "${username}/"',
            "5.8.6",
            "listeners.tcp.default",
            "allow_empty_mountpoint: true",
            "allow_empty_mountpoint: false",
        ),
        (
            'connectors.http.h {url = "https://127.0.0.1:1", ssl.verify = verify_none}',
            "5.8.6",
            "connectors.http.h",
            "verify: verify_none",
            "verify: verify_peer",
        ),
        (HTTP % "ssl.verify = verify_peer", "5.8.6", "authentication.1", "ssl: {enable: false}", "https://"),
        (
            'connectors.mqtt.m {server = "127.0.0.1:1", ssl {cacertfile = ca.pem}}',
            "5.8.6",
            "connectors.mqtt.m",
            "enable: false",
            "ssl.enable = true",
        ),
        (
            'connectors.mqtt.m {server = "127.0.0.1:1", proto_ver = v4}',
            "5.8.6",
            "connectors.mqtt.m",
            "proto_ver: v4",
            "proto_ver: auto",
        ),
    ],
)
def test_an_unsafe_value_is_written_out_and_named(imported, certificates, text, version, name, written, remedy):
    beside = {file: (certificates / file).read_text() for file in ("server.pem", "server.key", "ca.pem")}
    result = imported({"emqx.conf": "log.console.level = info\n" + text}, "--emqx-version", version, beside=beside)
    assert written in result.read("rules/_shared.yaml" if name.startswith("connectors") else "sluice.yaml")
    assert remedy in unsafe(result)[name]


@pytest.mark.parametrize("options", [(), ("--emqx-version", "6.3.1")])
def test_a_safe_deployment_gets_no_unsafe_setting(imported, options):
    result = imported({"emqx.conf": BUILT_IN, "acl.conf": '{allow, all, all, ["own/${username}"]}.'}, *options)
    assert unsafe(result) == {} and "enable_basic_auth: true" in result.read()


@pytest.mark.parametrize("options", [(), ("--editable",)])
def test_clients_keep_the_access_that_they_had(imported, sluice, client, options):
    files = {
        "emqx.conf": "authentication = [{mechanism = jwt, secret = key}]",
        "acl.conf": '{allow, all, all, ["own/${clientid}"]}.\n{allow, {user, "ops"}, all, ["#"]}.\n{deny, all}.',
    }
    result = imported(files, "--strict", "--emqx-version", "5.7.2", *options)
    assert "verify_sub: true" in unsafe(result)["authentication.1"]
    assert "allow_unverified_names: false" in unsafe(result)["authorization"]
    node = result.start(sluice, free_port())
    password = token({"sub": "ada"}, b"key")
    pump = client(node, "pump", version=5, username="other", password=password)
    assert suback(pump, "own/pump") == [0] and suback(pump, "own/fan") == [0x87]
    assert suback(client(node, "ops", version=5, username="ops", password=password), "$SYS/#") == [0]
    assert connack(node.port, username="ada", password="wrong") != 0
