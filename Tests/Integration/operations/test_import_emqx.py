"""`sluice import emqx`: what it writes loads, behaves like the input, and never allows more."""

import json
import socket

import pytest

from support.access import connack, suback, token
from support.broker import clean_environment, free_port, run_sluice
from support.importing import Imported, archive
from support.mqtt import Client
from support.waiting import wait_for

RULE = 'rule_engine.rules.r { sql = "SELECT * FROM \\"t\\"", actions = [{function = console}] }\n'


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


def listener(port):
    return f'listeners.tcp.default.bind = "127.0.0.1:{port}"\n'


def remote_client(port, **kwargs):
    """A client that does not come from 127.0.0.1, which EMQX's default access list trusts."""
    return Client(
        port, "remote", version=5, sock=socket.create_connection(("127.0.0.1", port), 20, ("127.0.0.2", 0)), **kwargs
    )


def test_a_node_starts_on_the_output_and_delivers_a_webhook(imported, sluice, client, flask_receiver):
    port = free_port()
    flask_receiver.start()
    result = imported(
        {
            "emqx.conf": listener(port) + "mqtt { max_inflight = 64, session_expiry_interval = 720h }\n"
            "sysmon.os.cpu_high_watermark = 80%",
            "cluster.hocon": '''
            mqtt.max_inflight = 16
            authentication = [{mechanism = jwt, use_jwks = false, algorithm = hmac-based, secret = "signing-key"}]
            connectors.http.api {
              url = "URL/in"
              headers {Authorization = "Bearer s3cret", content-type = "application/json"}
              connect_timeout = 15s
              ssl {enable = false, partial_chain = false}
            }
            actions.http.store {
              connector = api
              parameters {method = post, path = "/${clientid}", body = """{"t": ${t}}"""}
              fallback_actions = [{kind = republish, args {topic = failed}}]
            }
            rule_engine.rules.hot {
              sql = """~
                SELECT clientid, payload.t AS t
                  FROM "plant/#"~"""
              actions = ["http:store", {function = republish, args {topic = copy, payload = "${t}", qos = "${qos}"}}]
            }'''.replace("URL", flask_receiver.url),
        }
    )
    result.check()
    rules = result.read("rules/hot.yaml")
    assert '    sql: |\n      SELECT clientid, payload.t AS t\n        FROM "plant/#"\n' in rules
    assert not [word for word in ("connect_timeout", "method", "content-type", "ssl", "s3cret") if word in rules]
    assert '"${qos}"' in rules, "a selected qos column decides, as in EMQX"
    assert "mqtt:\n  max_inflight: 64\n" in result.read() and "session_expiry_interval" not in result.read()
    assert "emqx.conf" in result.notes("mqtt.max_inflight") and result.status("sysmon") == "imported"
    secrets = list((result.out / "secrets").iterdir())
    assert sorted(path.read_text() for path in secrets) == ["Bearer s3cret\n", "signing-key\n"]
    assert {path.stat().st_mode & 0o777 for path in secrets} == {0o600}
    assert "s3cret" not in result.text and "signing-key" not in result.text + result.read()

    broker = result.start(sluice, port)
    assert connack(port) != 0
    credentials = {"username": "u", "password": token({}, b"signing-key")}
    with remote_client(port, **credentials) as remote:
        assert suback(remote, "$SYS/#", "#", "copy") == [0x87, 0x87, 0]
        client(broker, "pump", **credentials).publish("plant/1", '{"t": 61}', qos=1)
        assert remote.message().payload == b"61"
    (request,) = wait_for(lambda: flask_receiver.requests)
    assert (request.path, request.json, request.headers["Authorization"]) == ("/in/pump", {"t": 61}, "Bearer s3cret")


def test_only_the_limits_that_were_written_are_imported(imported):
    result = imported(
        {
            "emqx.conf": """
            mqtt.session_expiry_interval = 2h
            connectors.http.api {url = "https://example.org"}
            actions.http.plain {connector = api, resource_opts {max_buffer_bytes = 256MB, request_ttl = 45s}}
            actions.http.sized {connector = api, resource_opts {max_buffer_bytes = 1GB}}
            rule_engine.rules.r {sql = "SELECT * FROM t", actions = ["http:plain", "http:sized"]}"""
        }
    )
    result.check()
    written = "".join(path.read_text() for path in result.out.rglob("*.yaml"))
    assert "session_expiry_interval: 2h" in written and written.count("max_buffer_bytes") == 1
    assert not [key for key in ("max_mqueue", "max_age", "max_bytes", "on_full") if key in written]
    assert "refuses new QoS 1 and 2 messages" in result.notes("actions.http.sized")


def test_a_bridge_of_emqx_5_0_is_shared_by_its_rules(imported):
    result = imported(
        {
            "cluster.hocon": r"""
        bridges.webhook."my-hook" {
          url = "http://127.0.0.1:1/a?token=t0ps3cret", body = "{\r\n \"a\": \"${topic}\"\r\n}", local_topic = "l/#"
          method = put, request_timeout = 5s, resource_opts {request_ttl = 10m, query_mode = async}
        }
        bridges.mongodb_single.k.server = "127.0.0.1:1"
        rule_engine.rules {
          a {sql = "SELECT *\r\nFROM \"a\"", actions = ["webhook:my-hook"]}
          "b:1" {sql = "SELECT * FROM \"b\"", actions = ["webhook:my-hook", "mongodb_single:k"]}
          only-mongo {sql = "SELECT * FROM \"c\"", actions = ["mongodb_single:k"]}
          broken {sql = "SELECT nosuch(1) FROM \"d\""}
          reads-host {sql = "SELECT '${env:HOME}' AS h FROM \"e\""}
        }"""
        }
    )
    result.check()
    shared = result.read("rules/_shared.yaml")
    assert (
        r'body: "{\r\n \"a\": \"${topic}\"\r\n}"' in shared and "max_age: 10m" in shared and "t0ps3cret" not in shared
    )
    assert sorted(path.stem for path in (result.out / "rules").iterdir()) == [
        "_shared",
        "a",
        "b-1",
        "my-hook-local-topic",
        "only-mongo",
    ]
    assert "enable: false" in result.read("rules/only-mongo.yaml")
    assert "nosuch" in result.notes("rule_engine.rules.broken") and "http action" in result.notes(
        "bridges.mongodb_single.k"
    )
    assert result.status("rule_engine.rules.reads-host") == "left_out"


def test_rest_responses_and_a_request_body_without_an_id(imported):
    result = imported(
        {
            "rules.json": json.dumps(
                {
                    "meta": {"hasnext": True},
                    "data": [
                        {
                            "id": "r1",
                            "sql": 'SELECT * FROM "t/\U0001f600"',
                            "from": ["t"],
                            "actions": ["http:a"],
                            "created_at": "2026-01-01",
                        }
                    ],
                }
            ),
            "actions.json": json.dumps(
                [{"type": "http", "name": "a", "connector": "c", "status": "connected", "rules": ["r1"]}]
            ),
            "connectors.json": json.dumps(
                [{"type": "http", "name": "c", "url": "http://127.0.0.1:1", "headers": {"authorization": "******"}}]
            ),
            "alert.json": json.dumps({"sql": 'SELECT * FROM "u"', "actions": [{"function": "console"}]}).encode(
                "utf-16"
            ),
        }
    )
    result.check()
    assert "t/\U0001f600" in result.read("rules/r1.yaml") and "console" in result.read("rules/alert.yaml")
    assert "masks" in result.notes("connectors.http.c") and "enable: false" in result.read("rules/r1.yaml")
    assert result.status("rules.json, further pages") == "left_out"


def test_an_export_with_its_certificates_and_access_list(imported, sluice, certificates):
    port, secure = free_port(), free_port()
    certificate, key = (json.dumps((certificates / name).read_text()) for name in ("server.pem", "server.key"))
    result = imported(
        {
            "export.tar.gz": archive(
                {
                    "META.hocon": 'version = "5.8.9"',
                    "mnesia/emqx_retainer_message": "x",
                    "cluster.hocon": listener(port)
                    + f'''
        listeners.ssl.default {{bind = "127.0.0.1:{secure}"
          ssl_options {{certfile = {certificate}, keyfile = {key}, partial_chain = false}}}}
        authorization {{no_match = deny, sources = [{{type = file, rules = """~
          % comment
          {{deny, {{zone, "guest"}}, subscribe, ["a/private/#"]}}.
          {{allow, {{zone, "staff"}}, all, ["staff/#"]}}.
          {{allow, {{'and', [{{user, {{re, "^u"}}}}, {{ipaddrs, ["127.0.0.0/8"]}}]}},
            {{subscribe, [{{qos, 0}}]}}, [<<"a/#">>]}}.
          ~"""}}]}}''',
                }
            )
        }
    )
    assert "Publish retained" in result.notes("export.tar.gz: mnesia/emqx_retainer_message")
    assert [result.status(f"authorization.sources.1.rules.{number}") for number in (1, 2)] == ["changed", "left_out"]
    assert "PRIVATE KEY" in result.read("secrets/listeners-ssl-default-keyfile.pem")
    assert str(secure) in result.start(sluice, port).output
    with remote_client(port, username="u1") as remote:
        assert suback(remote, "a/b", "a/private/x", "staff/x") == [0, 0x87, 0x87]
        assert suback(remote, "a/b", qos=1) == [0x87]


@pytest.mark.parametrize(
    "authenticator",
    [
        "{mechanism = password_based, backend = mongodb}",
        '{mechanism = jwt, secret = "******"}',
        '{mechanism = jwt, secret = key, precondition = "is_jwt(password)"}',
        '{mechanism = password_based, backend = http, url = "http://127.0.0.1:1", body {c = "${cert_pem}"}}',
    ],
)
def test_no_client_passes_an_authenticator_that_is_left_out(imported, sluice, authenticator):
    port = free_port()
    result = imported(
        {"emqx.conf": listener(port) + f"authentication = [{authenticator}, {{mechanism = jwt, secret = key}}]"}
    )
    assert [result.status(f"authentication.{number}") for number in (1, 2)] == ["left_out"] * 2
    result.start(sluice, port)
    assert connack(port) != 0 and connack(port, username="u", password=token({})) != 0


@pytest.mark.parametrize(
    "source",
    [
        "{type = mongodb}",
        "{type = built_in_database}",
        '{type = file, path = "data/authz/acl.conf"}',
        '{type = file, path = "empty.conf"}',
    ],
)
def test_missing_authorization_rules_deny(imported, sluice, client, source):
    port = free_port()
    sources = f'authorization {{no_match = allow, sources = [{source}, {{type = file, rules = "{{allow, all}}."}}]}}'
    result = imported({"emqx.conf": listener(port) + sources}, beside={"acl.conf": "{allow, all}.", "empty.conf": ""})
    assert suback(client(result.start(sluice, port), version=5), "t") == [0x87]


def test_a_listener_whose_restriction_is_unsupported_stays_closed(imported):
    restricted = {
        "rules": 'access_rules = ["allow 10.0.0.0/8", "deny all"]',
        "mount": 'mountpoint = "${zone}/"',
        "zone": "zone = small",
        "unknown": "only_staff = true",
    }
    text = "".join(
        f"listeners.tcp.{name} {{bind = {2000 + index}, {keys}}}\n"
        for index, (name, keys) in enumerate(restricted.items())
    )
    result = imported(
        {
            "emqx.conf": text
            + """
        zones.small.mqtt.max_packet_size = 1KB
        listeners.ssl.default.ssl_options.certfile = ${EMQX_ETC_DIR}"/certs/missing.pem"
        listeners.ws.default = marked_for_deletion
        listeners.tcp.default.bind = 1999"""
        }
    )
    assert {result.status(f"listeners.tcp.{name}") for name in restricted} == {"left_out"}
    assert "missing.pem" in result.notes("listeners.ssl.default")
    assert result.read().count("enable: false") == len(restricted) + 2
    assert "default:\n      bind: 0.0.0.0:1999\n      allow_anonymous: true\n" in result.read()


def test_includes_substitutions_and_list_indexes(imported):
    result = imported(
        {
            "emqx.conf": """
        include "more/limits.conf"
        mqtt.max_inflight = ${mqtt.max_topic_alias}  // comment
        mqtt.max_mqueue_len = 7, mqtt.max_mqueue_len = ${?UNSET}
        node.name = "emqx@"${HOST}
        rewrite.1.dest_topic = b"""
        },
        env={"HOST": "10.0.0.1"},
        beside={
            "more/limits.conf": 'mqtt.max_topic_alias: 9\nrewrite = [{source_topic = a, re = "^a$", dest_topic = c}]'
        },
    )
    assert [
        text
        for text in ("max_inflight: 9", "max_mqueue_len: 7", "emqx@10.0.0.1", "dest_topic: b")
        if text not in result.read()
    ] == []


BAD_INPUTS = {
    "unclosed": ("a.conf", "mqtt {\n  a = 1\n", (1, 6), "not closed"),
    "unquoted": ("a.conf", "a {\n  bind = 0.0.0.0:1883\n}", (2, 10), "expected a value"),
    "cycle": ("a.conf", "a = ${a}", (1, 5), "refers to itself"),
    "undefined": ("a.conf", "\na = ${NOT_SET}", (2, 5), "NOT_SET"),
    "include": ("a.conf", 'include "auth.conf"', (1, 1), "auth.conf"),
    "own include": ("a.conf", 'include "a.conf"', (1, 1), "nested deeper"),
    "deep": ("a.conf", "a = " + "[" * 1000, (1, 69), "64 levels"),
    "large": ("a.conf", " " * (16 * 2**20 + 1), (1, 1), "16 MiB"),
    "acl": ("acl.conf", "{allow, all}.\n{deny, all}", (2, 12), "'.'"),
    "cut archive": ("a.tar.gz", archive({"cluster.hocon": RULE})[:-30], (1, 1), "archive"),
    "other JSON": ("a.json", '{"dependencies": {"a": 1}}', (1, 1), "nothing in the input"),
}


@pytest.mark.parametrize("case", BAD_INPUTS)
def test_bad_input_is_named_with_its_place(imported, case):
    name, content, place, message = BAD_INPUTS[case]
    result = imported({name: content}, code=1)
    (problem,) = result.report
    assert (problem["file"], problem["line"], problem["column"]) == (f"in/{name}", *place)
    assert message in problem["message"] and not result.out.exists()


def test_strict_and_force(imported):
    assert not imported({"a.conf": RULE + "gateway.coap.enable = true"}, "--strict", code=1).out.exists()
    result = imported({"a.conf": RULE}, "--strict")
    (result.out / "sluice.yaml").write_text("# edited")
    assert "--force" in imported({"a.conf": RULE}, code=1).report[0]["hint"]
    assert result.read() == "# edited"
    assert "edited" not in imported({"a.conf": RULE}, "--force").read()


@pytest.mark.parametrize(
    "name, text",
    [("a.yaml", "bridges: {webhook: {}}"), ("cluster.hocon", RULE), ("a.yaml", "rule_engine {\n  a = 1\n}")],
)
def test_emqx_files_in_the_rules_folder_name_the_importer(tmp_path, name, text):
    (tmp_path / name).write_text(text)
    result = run_sluice("rules", "check", "--strict", str(tmp_path), check=False)
    assert result.returncode == 1 and "sluice import emqx" in result.stderr


NEWS_ONLY = '{allow, all, subscribe, ["news"]}.\n{deny, all}.\n'


def test_the_access_list_beside_the_configuration_is_imported(imported):
    result = imported({"emqx.conf": "mqtt.max_inflight = 8"}, "--strict", beside={"acl.conf": NEWS_ONLY})
    assert "path: acl.yaml" in result.read() and "news" in result.read("acl.yaml")


def test_an_unreadable_access_list_beside_the_configuration_denies(imported, tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in/acl.conf").symlink_to("missing")
    result = imported({"emqx.conf": "mqtt.max_inflight = 8"})
    assert result.status("authorization.sources.1") == "left_out" and "no_match: deny" in result.read()


def test_an_unnamed_configuration_beside_the_input_is_reported(imported):
    beside = {"cluster.hocon": "authentication = [{mechanism = jwt, secret = k}]"}
    result = imported({"emqx.conf": "mqtt.max_inflight = 8"}, "--strict", beside=beside, code=1)
    assert result.status("in/cluster.hocon") == "left_out"


def test_a_variable_cannot_enable_a_database_whose_rules_are_missing(imported):
    result = imported({"emqx.conf": "authorization.sources = [{type = built_in_database, enable = false}]"})
    env = clean_environment(EMQX_AUTHORIZATION__SOURCES__1__ENABLE="true")
    run = run_sluice("config", "show", "--config", str(result.out / "sluice.yaml"), check=False, env=env)
    assert run.returncode != 0 and "cannot be applied" in run.stdout + run.stderr


@pytest.mark.parametrize(
    "options, written",
    [
        ("", "cacertfile"),
        ("verify = verify_peer", "partial_chain: false"),
        ("verify = verify_peer, partial_chain = true", "partial_chain: true"),
    ],
)
def test_a_tls_listener_keeps_its_chain_and_whom_it_trusts(imported, certificates, options, written):
    files = {"certfile": "server.pem", "keyfile": "server.key", "cacertfile": "ca.pem"}
    paths = "".join(f'{key} = "{certificates / name}"\n' for key, name in files.items())
    text = f'listeners.ssl.default {{bind = "127.0.0.1:8883", ssl_options {{{paths} {options}}}}}'
    assert written in imported({"emqx.conf": text}, "--strict").read()


def test_variables_reach_their_own_entry_or_are_refused(imported):
    text = """
        authentication = [{mechanism = password_based, backend = ldap, enable = false}, {mechanism = jwt, secret = k}]
        listeners.tcp.inner {bind = "127.0.0.1:11883", enable = false, access_rules = ["deny all"]}
        authorization.sources = [{type = file, rules = "% none"}, {type = file}, {type = mongodb}, {type = file}]"""
    result = imported({"emqx.conf": text}, beside={"acl.conf": NEWS_ONLY})

    def show(variable, value):
        env = clean_environment(**{variable: value})
        return run_sluice("config", "show", "--config", str(result.out / "sluice.yaml"), check=False, env=env)

    refused = {
        "EMQX_AUTHENTICATION__1__ENABLE": "false",
        "EMQX_AUTHORIZATION__SOURCES__1__ENABLE": "false",
        "EMQX_AUTHORIZATION__SOURCES__3": '{"enable": false}',
        "EMQX_AUTHORIZATION__SOURCES__4__ENABLE": "true",
        "EMQX_AUTHORIZATION__SOURCES__5": '{"type": "built_in_database"}',
        "EMQX_AUTHORIZATION__NO_MATCH": "allow",
        "EMQX_LISTENERS__TCP__INNER__ENABLE": "true",
    }
    for variable, value in refused.items():
        run = show(variable, value)
        assert run.returncode != 0 and f"{variable} cannot be applied" in run.stdout + run.stderr
    assert show("EMQX_AUTHENTICATION__2__FROM", "username").returncode == 0
    assert show("EMQX_AUTHORIZATION__NO_MATCH", "deny").returncode == 0


@pytest.mark.parametrize(
    "members, more",
    [
        ("x = 1", "".join(f"a{n + 1} = [${{a{n}}}, ${{a{n}}}]\n" for n in range(30))),
        (", ".join(f"x{n} = 1" for n in range(1000)), ""),
    ],
    ids=["substituted", "nested"],
)
def test_keys_count_towards_the_limit(imported, members, more):
    (problem,) = imported({"a.conf": f"a0.{'k' * 100_000} {{{members}}}\n{more}"}, code=1).report
    assert "64 MiB" in problem["message"]
