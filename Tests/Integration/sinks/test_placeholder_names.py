"""In MySQL, Redis and InfluxDB actions, names may have hyphens and Chinese, and every `${…}` must be filled in."""

import json

import pytest

from support.broker import run_sluice, to_yaml
from support.influxdb import InfluxDB
from support.mysql import MariaDB
from support.redis_server import Redis
from support.waiting import wait_for

SERVER = {"server": "127.0.0.1:1"}
ACTIONS = {
    "mysql": lambda text: SERVER | {"database": "d", "sql": f"INSERT INTO t VALUES ({text})"},
    "redis": lambda text: SERVER | {"command_template": ["SET", "k", text]},
    "influxdb": lambda text: SERVER | {"database": "d", "write_syntax": f"m v={text}"},
}
VERSION_HINT = 'add "version: 1"'


def rule_file(name, actions, version, select="*"):
    rule = {"sql": f'SELECT {select} FROM "{name}"', "actions": [{type: keys} for type, keys in actions.items()]}
    return to_yaml(({"version": 1} if version else {}) | {"rules": {name: rule}}) + "\n"


def run(command, tmp_path, actions, select="*"):
    (tmp_path / "r.yaml").write_text(rule_file("r", actions, False, select))
    result = run_sluice("rules", *command.split(), tmp_path / "r.yaml", check=False)
    return result.returncode, result.stdout + result.stderr


def each_type(text, **keys):
    return {type: action(text) | keys for type, action in ACTIONS.items()}


def test_wide_names_reach_each_server(sluice, client, closing):
    mysql, redis, influx = (closing(server()).start() for server in (MariaDB, Redis, InfluxDB))
    mysql.sql("CREATE TABLE t (name text, value text)")
    store = closing(redis.client())

    def actions(name, value):
        order = {"order": "key", "order_key": "${payload.device-id}"}
        return {
            "mysql": mysql.keys | order | {"sql": f"INSERT INTO t VALUES ('d-{name}', {value})"},
            "redis": redis.keys | order | {"command_template": ["HSET", "last", f"d-{name}", value]},
            "influxdb": influx.keys | order | {"write_syntax": f"m,name=d-{name} value={value}"},
        }

    files = {
        "plain.yaml": rule_file("plain", actions("${payload.device-id}", "${payload.温度}"), False),
        "more.yaml": rule_file("more", actions("${hex:payload.device-id}", "${payload.湿度:-7}"), True),
    }
    broker = sluice(rules=files, env=mysql.environment | redis.environment | influx.environment)
    publisher = client(broker)
    publisher.publish("plain", '{"device-id": "A", "温度": 21.5}', qos=1)
    publisher.publish("plain", json.dumps({"device-id": "B", "温度": 22.5}), qos=1)
    publisher.publish("more", '{"device-id": "C", "湿度": 40.5}', qos=1)
    publisher.publish("more", '{"device-id": "D"}', qos=1)

    readers = [
        lambda: [line.split("\t") for line in mysql.sql("SELECT * FROM t").splitlines()],
        lambda: [(name.decode(), value) for name, value in store.hgetall("last").items()],
        lambda: [(point["tags"]["name"], point["fields"]["value"]) for point in influx.points()],
    ]
    for rows in readers:
        wait_for(lambda rows=rows: len(rows()) == 4)
        assert {name: float(value) for name, value in rows()} == {"d-A": 21.5, "d-B": 22.5, "d-43": 40.5, "d-44": 7}


def test_check_and_explain_know_wide_names(tmp_path):
    actions = each_type("${温-度}", order="key", order_key="${device-id}")
    code, output = run("check", tmp_path, actions, select="clientid")
    assert (code, output.count("TPL001: ${温-度}"), output.count("TPL001: ${device-id}")) == (0, 3, 3), output
    assert "TPL003" not in output
    output = run("explain r --from", tmp_path, each_type("${payload.温度}"))[1]
    assert all(f"{key}: ${{payload.温度}}" in output for key in ("sql", "command_template", "write_syntax")), output


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("${payload.v[1]}", "alias in SELECT"),
        ("'${payload.v", "alias in SELECT"),
        ("${payload.a-b:-0}", VERSION_HINT),
        ("${meta.delivery_id}", VERSION_HINT),
    ],
)
def test_a_placeholder_that_would_not_be_filled_in_is_an_error(tmp_path, text, hint):
    for actions in (each_type(text), each_type("${qos}", order="key", order_key=text)):
        code, output = run("check", tmp_path, actions)
        errors = [line for line in output.splitlines() if "error TPL003" in line and hint in line]
        assert (code, len(errors)) == (1, 3), output


def test_an_escaped_dollar_is_text(tmp_path):
    code, output = run("check", tmp_path, {"redis": ACTIONS["redis"]("${$}{v[1]}")})
    assert code == 0, output


def test_other_types_keep_their_names_and_only_warn(tmp_path):
    actions = {
        "pgsql": SERVER | {"database": "d", "username": "u", "sql": "INSERT INTO t VALUES (${meta.delivery_id})"},
        "webhook": {"url": "http://127.0.0.1:1/", "body": "${meta.delivery_id} ${payload.a-b}"},
    }
    code, output = run("check", tmp_path, actions)
    warnings = [line for line in output.splitlines() if "warning TPL001" in line and VERSION_HINT in line]
    assert (code, len(warnings)) == (0, 2), output
    assert "warning TPL003: ${payload.a-b}" in output
