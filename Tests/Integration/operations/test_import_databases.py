"""`sluice import emqx` converts MySQL, Redis and InfluxDB: connectors, actions, bridges and access control."""

import hashlib
import json

import pytest
import yaml

from support.access import connack, suback
from support.broker import free_port, run_sluice
from support.importing import Imported
from support.influxdb import InfluxDB
from support.mysql import MariaDB
from support.processes import PASSWORD
from support.redis_server import Redis
from support.waiting import wait_for

# EMQX's dashboard writes every default out.
TLS = """ciphers = [], depth = 10, hibernate_after = 5s, log_level = notice, reuse_sessions = true, password = ""
    secure_renegotiate = true, user_lookup_fun = "emqx_tls_psk:lookup", cacerts = false
    versions = ["tlsv1.3", "tlsv1.2"]"""
NO_TLS = f"ssl {{enable = false, verify = verify_peer, {TLS}}}"
CONNECTOR = f"""description = "", enable = true, {NO_TLS}
    resource_opts {{health_check_interval = 15s, start_after_created = true, start_timeout = 5s}}"""
ACTION = """description = "", enable = true, created_at = 1790000000000, last_modified_at = 1790000000000
    resource_opts {batch_size = 1, batch_time = 0ms, health_check_interval = 15s, inflight_window = 100
      max_buffer_bytes = 256MB, query_mode = async, request_ttl = 45s, worker_pool_size = 16}"""
BRIDGE = f"""enable = true, pool_size = 8, {NO_TLS}
    resource_opts {{auto_restart_interval = 60s, async_inflight_window = 100, batch_size = 100, batch_time = 20ms
      enable_batch = true, enable_queue = false, query_mode = sync, request_timeout = 15s, worker_pool_size = 4}}"""
MYSQL = 'server = "127.0.0.1:1", database = d'
CLUSTER = 'redis_type = cluster, servers = "127.0.0.1:1,127.0.0.1:2"'


def rule(*actions):
    return f'rule_engine.rules.r {{sql = "SELECT * FROM \\"t/#\\"", actions = {json.dumps(actions)}}}\n'


def loaded(result, name="rules/r.yaml"):
    result.check()
    return yaml.safe_load(result.read(name))


def secret(result, reference):
    return (result.out / reference.removeprefix("${file:").removesuffix("}")).read_text()


def test_a_device_logs_in_and_its_row_reaches_each_server(sluice, client, closing, tmp_path):
    mysql, redis, influx = (closing(server()).start() for server in (MariaDB, Redis, InfluxDB))
    digest = hashlib.sha256(b"pepperopen").hexdigest()
    mysql.sql(f"""
        CREATE TABLE users (name text, password_hash text, salt text);
        INSERT INTO users VALUES ('pump', '{digest}', 'pepper');
        CREATE TABLE acl (name text, permission text, action text, topic text);
        INSERT INTO acl VALUES ('pump', 'deny', 'all', 't/lab');
        CREATE TABLE t_mqtt_msg (msgid text, topic text, qos int, payload text, arrived datetime)""")
    store = closing(redis.client())
    store.hset("user:valve", mapping={"password_hash": hashlib.md5(b"shutsea").hexdigest(), "salt": "sea"})
    store.hset("acl:pump", "t/+", "all")
    login = f'password = "{PASSWORD}", pool_size = 8'
    to_mysql = f'server = "127.0.0.1:{mysql.port}", database = mqtt, username = sluice, {login}'
    to_redis = f'server = "127.0.0.1:{redis.port}", redis_type = single, database = 0, username = "", {login}'
    port, inner = free_port(), free_port()
    text = f"""
    authentication = [{{
      mechanism = password_based, backend = mysql, enable = true, query_timeout = 5s, {to_mysql}, {NO_TLS}
      query = "SELECT password_hash, salt FROM users WHERE name = ${{username}} LIMIT 1"
    }}]
    listeners.tcp.inner {{bind = "127.0.0.1:{inner}", authentication = [{{
      mechanism = password_based, backend = redis, auto_reconnect = true, {to_redis}, {NO_TLS}
      cmd = "HMGET user:${{username}} password_hash salt"
      password_hash_algorithm {{name = md5, salt_position = suffix}}
    }}]}}
    authorization {{no_match = deny, sources = [
      {{type = mysql, {to_mysql}, query = "SELECT permission, action, topic FROM acl WHERE name = ${{username}}"}}
      {{type = redis, enable = true, {to_redis}, {NO_TLS}, cmd = "HGETALL acl:${{username}}"}}
    ]}}
    connectors {{
      mysql.m {{{to_mysql}, {CONNECTOR}}}
      redis.k {{parameters {{{to_redis}}}, {CONNECTOR}}}
      influxdb.i {{
        server = "http://127.0.0.1:{influx.port}/", pool_size = 8, {CONNECTOR}
        parameters {{influxdb_type = influxdb_api_v1, database = iot, username = sluice, password = "{PASSWORD}"}}
      }}
    }}
    actions {{
      mysql.m {{connector = m, parameters {{undefined_vars_as_null = false}}, {ACTION}}}
      redis.k {{
        connector = k, {ACTION}
        parameters {{command_template = [HSET, "last:${{clientid}}", t, "${{payload.t}}"], redis_type = single}}
      }}
      influxdb.i {{
        connector = i, {ACTION}
        parameters {{write_syntax = "air,id=${{clientid}} t=${{payload.t}} ${{payload.at}}", precision = s}}
      }}
    }}
    """
    result = Imported(tmp_path, {"cluster.hocon": text + rule("mysql:m", "redis:k", "influxdb:i")}, "--strict")
    assert PASSWORD not in result.read() + result.read("rules/r.yaml") + result.text
    broker = result.start(sluice, port)

    assert connack(port, username="pump", password="shut") == 0x86
    assert [connack(inner, username="valve", password=word) for word in ("shut", "open")] == [0, 0x86]
    pump = client(broker, "p1", version=5, username="pump", password="open")
    assert suback(pump, "t/ok", "t/lab", "other") == [0, 0x87, 0x87]
    payload = '{"t": 21.5, "at": 1790000000, "by": "泵🌡"}'
    pump.publish("t/1", payload, qos=1)
    wait_for(lambda: mysql.sql("SELECT topic, qos, payload, YEAR(arrived) > 2020 FROM t_mqtt_msg"))
    assert mysql.sql("SELECT topic, qos, payload, YEAR(arrived) > 2020 FROM t_mqtt_msg") == f"t/1\t1\t{payload}\t1"
    assert wait_for(lambda: store.hgetall("last:p1")) == {b"t": b"21.5"}
    point = {"measurement": "air", "tags": {"id": "p1"}, "fields": {"t": 21.5}, "time": 1790000000 * 10**9}
    assert wait_for(influx.points) == [point]


def test_bridges_become_connectors_and_actions_and_keep_their_rules(tmp_path):
    text = f"""bridges {{
      mysql.a {{{MYSQL}, password = one, auto_reconnect = true, sql = "INSERT INTO t VALUES (${{qos}})", {BRIDGE}}}
      redis_single.a {{server = "127.0.0.1:1", database = 2, password = two, command_template = [INCR, n], {BRIDGE}}}
      redis_sentinel.a {{
        servers = ["127.0.0.1:1", "127.0.0.1:2"], sentinel = main, command_template = [DECR, n], {BRIDGE}
      }}
      influxdb_api_v1.old {{database = d, username = "", password = "", write_syntax = "m v=1", {BRIDGE}}}
      influxdb_api_v2.new {{
        server = "https://influx.test/", org = o, bucket = b, token = three, write_syntax = "m v=2", precision = us
        ssl {{enable = true, {TLS}}}
      }}
    }}
    """
    names = ["mysql:a", "redis_sentinel:a", "redis_single:a", "influxdb_api_v1:old", "influxdb_api_v2:new"]
    result = Imported(tmp_path, {"cluster.hocon": text + rule(*names)}, "--strict")
    file = loaded(result)
    connectors, actions = file["connectors"], file["actions"]
    ids = ["mysql:a", "redis:a-redis_sentinel", "redis:a", "influxdb:old", "influxdb:new"]
    assert file["rules"]["r"]["actions"] == ids

    assert secret(result, connectors["mysql"]["a"]["password"]) == "one\n"
    assert actions["mysql"]["a"]["parameters"] == {"sql": "INSERT INTO t VALUES (${qos})"}
    assert "'undefined'" in result.notes("bridges.mysql.a")

    single, sentinel = (connectors["redis"][name]["parameters"] for name in ("a", "a-redis_sentinel"))
    assert (single["database"], secret(result, single["password"])) == (2, "two\n")
    assert sentinel == {"redis_type": "sentinel", "servers": "127.0.0.1:1,127.0.0.1:2", "sentinel": "main"}
    assert actions["redis"]["a-redis_sentinel"]["parameters"] == {"command_template": ["DECR", "n"]}

    old, new = connectors["influxdb"]["old"], connectors["influxdb"]["new"]
    assert (old["parameters"]["influxdb_type"], old["parameters"]["database"]) == ("influxdb_api_v1", "d")
    assert (new["server"], new["ssl"]) == ("influx.test", {"enable": True})
    assert (new["parameters"]["bucket"], secret(result, new["parameters"]["token"])) == ("b", "three\n")
    assert actions["influxdb"]["new"]["parameters"] == {"write_syntax": "m v=2", "precision": "us"}
    assert "verifies the server's certificate" in result.notes("bridges.influxdb_api_v2.new")


def test_documents_of_the_rest_api(tmp_path):
    state = {"status": "connected", "node_status": [{"node": "emqx@127.0.0.1", "status": "connected"}], "enable": True}
    server = {"server": "127.0.0.1:1"}
    bucket = {"influxdb_type": "influxdb_api_v2", "org": "o", "bucket": "b", "token": "******"}
    documents = {
        "connectors": [{"type": "influxdb", "name": "i", "actions": ["i"], "parameters": bucket, **server, **state}],
        "actions": [{"type": "influxdb", "name": "i", "connector": "i", "parameters": {"write_syntax": "m v=1"}}],
        "bridges": [
            {"type": "mysql", "name": "m", "database": "d", "sql": "DELETE FROM t", **server, **state},
            {"type": "redis_single", "name": "k", "command_template": ["INCR", "n"], **server, **state},
        ],
        "rules": {"data": [{"id": "r", "sql": 'SELECT * FROM "t"', "actions": ["mysql:m", "redis_single:k"]}]},
        "authentication": [
            {"id": "password_based:redis", "mechanism": "password_based", "backend": "redis", "redis_type": "single"}
            | {"cmd": "HGET u:${username} password", "password": "******", **server}
        ],
        "sources": {"sources": [{"type": "redis", "redis_type": "single", "cmd": "HGETALL a:${username}", **server}]},
    }
    result = Imported(tmp_path, {f"{name}.json": json.dumps(document) for name, document in documents.items()})
    assert sorted(result.left_out) == ["authentication.1", "connectors.influxdb.i"]
    assert "masks its secret" in result.notes("authentication.1")
    assert "Write the secret to secrets/connectors-influxdb-i-token" in result.notes("connectors.influxdb.i")
    assert loaded(result)["rules"]["r"]["actions"] == ["mysql:m", "redis:k"]
    assert yaml.safe_load(result.read())["authorization"]["sources"][0]["cmd"] == "HGETALL a:${username}"


def test_redis_cluster_is_reported_as_not_supported(tmp_path):
    text = f"""
    connectors.redis {{named.parameters {{{CLUSTER}}}, implied.parameters.servers = "127.0.0.1:1"}}
    connectors.redis.off {{enable = false, parameters {{{CLUSTER}}}}}
    bridges.redis_single.b {{server = "127.0.0.1:1", command_template = [INCR, n]}}
    bridges.redis_cluster.b {{servers = "127.0.0.1:1", command_template = [INCR, n], local_topic = t}}
    authentication = [{{mechanism = password_based, backend = redis, {CLUSTER}, cmd = "HGET ${{username}} password"}}]
    authorization.sources = [{{type = redis, {CLUSTER}, cmd = "HGETALL ${{username}}"}}]
    """
    result = Imported(tmp_path, {"cluster.hocon": text + rule("redis_cluster:b")})
    refused = ["connectors.redis.named", "connectors.redis.implied", "bridges.redis_cluster.b"]
    refused += ["authentication.1", "authorization.sources.1"]
    assert sorted(result.left_out) == sorted([*refused, "rule_engine.rules.r.actions.redis:b-redis_cluster"])
    assert all("Redis Cluster is not supported" in result.notes(name) for name in refused)
    assert "actions" not in loaded(result)["rules"]["r"]


@pytest.mark.parametrize(("version", "covers_sys"), [("5.7.2", True), ("5.8.6", False)])
def test_the_report_says_where_access_is_stricter(tmp_path, version, covers_sys):
    tls = f"ssl {{enable = true, verify = verify_peer, server_name_indication = disable, {TLS}}}"
    sentinel = 'redis_type = sentinel, servers = "127.0.0.1:1, 127.0.0.1:2", sentinel = main'
    text = f"""
    authentication = [
      {{mechanism = password_based, backend = mysql, {MYSQL}, query = "SELECT password FROM t", {tls}}}
      {{mechanism = password_based, backend = redis, {sentinel}, cmd = "HGET ${{username}} password"}}
    ]
    authorization {{no_match = allow, sources = [
      {{type = mysql, {MYSQL}, query = "SELECT * FROM t"}}
      {{type = redis, {sentinel}, cmd = "HGETALL ${{username}}", compatibility_mode = disabled}}
    ]}}
    """
    result = Imported(tmp_path, {"emqx.conf": text}, "--strict", "--emqx-version", version)
    assert "A failed query rejects the client" in result.notes("authentication.1")
    assert "The certificate must name the host" in result.notes("authentication.1")
    assert all("exact_names" in result.notes(name) for name in ("authentication.1", "authorization.sources.1"))
    assert result.status("authentication.2") == "imported"
    assert all("denies access" in result.notes(f"authorization.sources.{number}") for number in (1, 2))
    sources = yaml.safe_load(result.read())["authorization"]["sources"]
    assert [source.get("match_dollar", True) for source in sources] == [covers_sys] * 2
    run_sluice("config", "show", "--config", str(result.out / "sluice.yaml"))


def test_a_command_and_a_file_of_version_4_are_named(tmp_path):
    keys = 'backend = redis, redis_type = single, server = "127.0.0.1:1", cmd = "HMGET mqtt_user:%u password"'
    result = Imported(tmp_path / "a", {"emqx.conf": f"authentication = [{{mechanism = password_based, {keys}}}]"})
    assert result.left_out == ["authentication.1"]
    assert "write ${username}" in result.notes("authentication.1")
    (tmp_path / "emqx.conf").write_text("## MySQL\nauth.mysql.server = 127.0.0.1:3306\n")
    failed = run_sluice("import", "emqx", tmp_path / "emqx.conf", "--out", tmp_path / "out", check=False)
    assert failed.returncode == 1
    assert "emqx.conf:2:1: error IMP001: this is the format of EMQX 4" in failed.stdout + failed.stderr
