"""The redis action against Debian's Redis. test_redis_sentinel.py has the failovers."""

import json
import re

import pytest

from support.api import MASK, serve
from support.broker import free_port, merge, run_sluice, to_yaml
from support.cluster import KEEPING, alarms
from support.processes import PASSWORD
from support.redis_proxy import RedisProxy
from support.redis_server import Redis
from support.servers import FAST, full_batches, letters, wait_for_alarm, wait_for_counters
from support.stored_secrets import everything_shown, set_secret
from support.waiting import wait_for

APPEND = ["RPUSH", "list", "${payload}"]
EXACTLY_ONCE = """if redis.call('EXISTS', KEYS[2]) == 1 then return 0 end
redis.call('RPUSH', KEYS[1], ARGV[1])
return redis.call('SET', KEYS[2], 1, 'EX', 86400)"""


@pytest.fixture
def server(closing, certificates):
    return closing(Redis(certificates)).start()


@pytest.fixture
def reader(closing, server):
    return closing(server.client())


def rule_file(server, **cases):
    """A rule for each name, on the topic of that name. A case is a command, or the action's keys with the rule's
    `select`."""
    rules = {}
    for name, action in cases.items():
        action = merge(FAST, server.keys | ({"command_template": action} if isinstance(action, list) else action))
        rules[name] = {"sql": f'SELECT {action.pop("select", "*")} FROM "{name}"', "actions": [{"redis": action}]}
    return to_yaml({"version": 1, "rules": rules})


@pytest.fixture
def start(sluice, server):
    return lambda **cases: sluice(rules={"r.yaml": rule_file(server, **cases)}, env=server.environment)


def sink(name):
    return f"redis:{name}~1"


def numbers(count, width=1):
    return [b"%0*d" % (width, number) for number in range(count)]


def publish_as_one_batch(broker, publisher, name, payloads):
    broker.ask("sinks pause", sink(name))
    publisher.publish_all(name, payloads, 1)
    broker.ask("sinks resume", sink(name))


def test_each_item_is_one_argument_whatever_it_holds(start, client, server, closing):
    values = ["raw", "${payload}", "n", "${payload.n}", "o", "${payload.o}", "gone", "${payload.x}", "", "a b"]
    broker = start(
        hash={"command_template": ["HSET", "h:${clientid}", *values], "database": 3},
        list={"command_template": APPEND, "database": 3},
    )
    name, reader = "温度 🌡 FLUSHALL", closing(server.client(db=3))
    publisher = client(broker, name)
    words = ["a", "admin", "1"]
    payload = json.dumps({"n": 2**53 + 1, "o": words}).encode()
    publisher.publish("hash", payload, qos=1)
    payloads = [b"", b"a b", b"\r\n*1\r\n$8\r\nFLUSHALL\r\n", bytes(range(256)), "你好 😀".encode(), b"x" * 900_000]
    publisher.publish_all("list", payloads, 1)
    wait_for_counters(broker, sink("hash"), success=1)
    wait_for_counters(broker, sink("list"), success=len(payloads))
    assert reader.lrange("list", 0, -1) == payloads
    stored = reader.hgetall(f"h:{name}")
    assert json.loads(stored.pop(b"o")) == words
    assert stored == {b"raw": payload, b"n": b"9007199254740993", b"gone": b"undefined", b"": b"a b"}


def test_commands_that_write_nothing_are_counted_and_raise_an_alarm(start, client):
    broker = start(
        first=["SET", "first", "${payload}", "NX"],
        allowed={"command_template": ["PUBLISH", "channel", "${payload}"], "allow_unaffected": True},
        updated=["HSET", "hash", "field", "${payload}"],
    )
    publisher = client(broker)
    for name, unaffected in (("allowed", 20), ("updated", 0), ("first", 19)):
        publish_as_one_batch(broker, publisher, name, numbers(20))
        wait_for_counters(broker, sink(name), success=20, unaffected=unaffected)
    wait_for_alarm(broker, f"rows_unaffected:{sink('first')}")
    assert sum("rows_unaffected" in alarm["name"] for alarm in broker.ask("alarms activated")) == 1


def test_lists_and_floats_are_stored_as_json(start, client, reader):
    broker = start(list=["RPUSH", "list", "${payload.v}", '{"v": ${payload.v}, "s": "${$}${hex:topic}"}'])
    values = [[72, 105], [1013, 1014], [], 1e-12, 0.1234567890123, 21.5, -7, True, None]
    client(broker).publish_all("list", [json.dumps({"v": value}) for value in values], 1)
    wait_for_counters(broker, sink("list"), success=len(values))
    stored = [json.loads(text) for text in reader.lrange("list", 0, -1)]
    assert stored[::2] == values
    assert stored[1::2] == [{"v": value, "s": "$6c697374"} for value in values]


def test_a_whole_float_is_an_integer_where_redis_needs_one(start, client, reader):
    broker = start(sum=["HINCRBY", "h", "n", "${payload.v}"], last=["SET", "k", "${payload.v}", "ex", "${payload.v}"])
    for name in ("sum", "last"):
        client(broker).publish_all(name, ['{"v": 200.0}', '{"v": 2.5}', '{"v": 1e300}'], 1)
        wait_for_counters(broker, sink(name), success=1, failed=2)
    assert (reader.hget("h", "n"), reader.get("k")) == (b"200", b"200.0")


def test_map_to_redis_hset_args_supplies_fields_and_values(start, client, reader):
    select = "map_to_redis_hset_args(payload) AS fields, qos"
    broker = start(
        hash={"command_template": ["HSET", "h", "${fields}"], "select": select},
        stream={"command_template": ["XADD", "s", "${qos}-*", "${fields}", "qos", "${qos}"], "select": select},
        forged={"command_template": ["HSET", "f", "${a}", 1, "${fields}"], "select": select + ", payload.a AS a"},
    )
    client(broker).publish("forged", json.dumps({"a": ["map_to_redis_hset_args", "admin", "1"]}), qos=1)
    wait_for_counters(broker, sink("forged"), success=0, failed=1)
    for name in ("hash", "stream"):
        client(broker).publish_all(name, ['{"a": 1, "b c": "温"}', "{}"], 1)
    wait_for_counters(broker, sink("hash"), success=1, failed=1)
    wait_for_counters(broker, sink("stream"), success=2)
    fields = {b"a": b"1", b"b c": "温".encode()}
    assert reader.hgetall("h") == fields
    assert [entry for _, entry in reader.xrange("s")] == [fields | {b"qos": b"1"}, {b"qos": b"1"}]
    assert "has found no field" in json.dumps(letters(broker, 2))


def test_the_rule_decides_which_items_become_several_arguments(start, client, reader):
    select = "map_to_redis_hset_args(payload.a) AS f, map_to_redis_hset_args(payload.b) AS g, g AS h, payload.at AS at"
    select += ", coalesce(payload.at, f) AS either"
    commands = {
        "two": ["HSET", "two", "${f}", "${h}"],
        "keys": ["MSET", "${f}"],
        "list": ["RPUSH", "list", "${f}"],
        "device": ["HSET", "device", "${at}"],
        "mixed": ["HSET", "mixed", "${either}"],
    }
    broker = start(**{name: {"command_template": command, "select": select} for name, command in commands.items()})
    payload = json.dumps({"a": {"x": 1}, "b": {"y": 2}, "at": ["map_to_redis_hset_args", "admin", "1"]})
    for name in commands:
        # The first row leaves each command without its arguments, which must not pause the action.
        publish_as_one_batch(broker, client(broker), name, ['{"at": 1}', payload])
        stored = int(name not in ("device", "mixed"))
        wait_for_counters(broker, sink(name), success=stored, failed=2 - stored)
    assert sorted(reader.keys()) == [b"list", b"two", b"x"]
    assert reader.hgetall("two") == {b"x": b"1", b"y": b"2"}
    assert (reader.get("x"), reader.lrange("list", 0, -1)) == (b"1", [b"x", b"1"])


def test_a_row_that_is_rendered_again_expands_as_its_own_rule_said(start, client, server, reader):
    def edit(command, select):
        broker.write_rules("r.yaml", rule_file(server, out={"command_template": command, "select": select}))
        broker.ask("rules reload")

    call = "map_to_redis_hset_args(payload) AS f"
    broker = start(out={"command_template": ["HSET", "h", "${f}"], "select": "payload.f AS f"})
    publisher = client(broker)
    publisher.publish("out", json.dumps({"f": ["map_to_redis_hset_args", "admin", "1"]}), qos=1)
    letters(broker, 1)
    edit(["HSET", "h", "odd", "${f}"], call)
    publisher.publish("out", '{"letter": 1}', qos=1)
    letters(broker, 2)
    edit(["HSET", "h", "${f}", "old", 1], call)
    broker.ask("sinks pause", sink("out"))
    publisher.publish("out", '{"queued": 1}', qos=1)
    edit(["HSET", "h", "${f}"], call)
    broker.ask("sinks resume", sink("out"))
    broker.ctl("dlq", "replay", check=False)
    wait_for(lambda: reader.hlen("h") >= 2)
    assert reader.hgetall("h") == {b"letter": b"1", b"queued": b"1"}


def test_an_inline_test_expands_a_field_list(tmp_path):
    action = {"server": "127.0.0.1", "command_template": ["MSET", "${f}"]}
    test = {"input": {"topic": "t", "payload": {"a": "b"}}, "expect": {"records": [{"command": ["MSET", "a", "b"]}]}}
    sql = 'SELECT map_to_redis_hset_args(payload) AS f FROM "t"'
    rule = {"sql": sql, "actions": [{"redis": action}], "tests": [test]}
    (tmp_path / "r.yaml").write_text(to_yaml({"version": 1, "rules": {"r": rule}}))
    assert "1 passed" in run_sluice("rules", "test", tmp_path / "r.yaml").stdout


@pytest.mark.parametrize("rules", [["+@all"], ["+incrby", "+eval"]], ids=["transactions", "rounds"])
def test_bad_rows_become_dead_letters_and_no_command_runs_twice(start, client, server, reader, rules):
    server.set_user("~*", *rules)
    script = "redis.call('INCRBY', KEYS[1], 1) return tonumber(ARGV[1]) or redis.error_reply('BAD ' .. ARGV[1])"
    broker = start(
        sum={"command_template": ["INCRBY", "sum", "${payload}"], "username": "sluice"},
        script={"command_template": ["EVAL", script, 1, "runs", "${payload}"], "username": "sluice"},
    )
    payloads = ["private"] * 20 + ["1", "private"] * 40 + ["1"] * 100
    for name in ("sum", "script"):
        publish_as_one_batch(broker, client(broker), name, payloads)
        wait_for_counters(broker, sink(name), success=140, failed=60, retried=0)
    assert reader.mget("sum", "runs") == [b"140", b"200"]
    found = {letter["response"]: letter for letter in letters(broker, 120)}
    assert sorted(found) == ["BAD private", "ERR value is not an integer or out of range"]
    assert found["BAD private"]["request"]["headers"]["4"] == "private"
    assert "private" not in broker.output + json.dumps(broker.ask("alarms activated"))
    assert ("one at a time" in broker.output) == ("+@all" not in rules)


@pytest.mark.parametrize("rules", [["+multi", "+exec"], []], ids=["transactions", "rounds"])
def test_a_script_that_fails_after_a_write_does_not_run_again(start, client, server, reader, rules):
    server.set_user("~runs:*", "+eval", "+rpush", "+hset", *rules)
    endings = {
        "command": "redis.call('SET', KEYS[1], 1)",
        "key": "redis.call('RPUSH', 'other', 1)",
        "typo": "redis.call('EXPIER', KEYS[1], 1)",
        "pairs": "redis.call('HSET', 'runs:h', 1, 2, 3)",
        "caught": "return redis.pcall('SET', KEYS[1], 1)",
    }

    def action(name):
        script = f"redis.call('RPUSH', KEYS[1], ARGV[1]) {endings[name]}"
        return {"command_template": ["EVAL", script, 1, f"runs:{name}", "${payload}"], "username": "sluice"}

    broker = start(**{name: action(name) for name in endings})
    for name in endings:
        client(broker).publish_all(name, numbers(3), 1)
        wait_for_counters(broker, sink(name), failed=3, retried=0)
        assert reader.lrange(f"runs:{name}", 0, -1) == numbers(3)


def test_refusals_before_the_first_success_wait_for_a_row_that_is_stored_once(start, client, reader):
    broker = start(score=["ZADD", "scores", "INCR", "${payload}", "m"])
    publisher = client(broker)
    # Redis takes this value for an option.
    publisher.publish_all("score", ["NX"] * 3, 1)
    wait_for_alarm(broker, sink("score"), "syntax error")
    wait_for_counters(broker, sink("score"), failed=0)
    publish_as_one_batch(broker, publisher, "score", ["1", "NX", "10", "100"])
    wait_for_counters(broker, sink("score"), success=3, failed=4)
    publisher.publish("score", "NX", qos=1)
    wait_for_counters(broker, sink("score"), success=3, failed=5)
    assert reader.zscore("scores", "m") == 111


def test_a_wrong_literal_pauses_a_backlog_until_it_is_corrected(start, client, server, reader):
    wrong = {"option": ["EXX", 60], "number": ["EX", "60s"]}
    broker = start(**{name: ["SET", name + ":${payload}", 1, *items] for name, items in wrong.items()})
    for name, text in (("option", "syntax error"), ("number", "not an integer")):
        publish_as_one_batch(broker, client(broker), name, numbers(1500))
        wait_for_alarm(broker, f"action:{sink(name)}", text)
        wait_for_counters(broker, sink(name), success=0, failed=0)
    corrected = {name: ["SET", name + ":${payload}", 1, "EX", 600] for name in wrong}
    broker.write_rules("r.yaml", rule_file(server, **corrected))
    broker.ask("rules reload")
    for name in wrong:
        wait_for_counters(broker, sink(name), queuing=0, inflight=0, failed=0)
    assert reader.dbsize() == 3000


@pytest.mark.parametrize("rules", [["+@all"], ["+rpush"]], ids=["transactions", "rounds"])
def test_no_row_overtakes_one_that_was_refused_for_memory(start, client, server, reader, rules):
    server.set_user("~*", *rules)
    broker = start(list={"command_template": APPEND, "username": "sluice"})
    reader.config_set("maxmemory", reader.info("memory")["used_memory"] + 250_000)
    payloads = numbers(600, 1000)
    publish_as_one_batch(broker, client(broker), "list", payloads)
    wait_for_alarm(broker, sink("list"), "OOM")
    reader.config_set("maxmemory", 0)
    wait_for_counters(broker, sink("list"), success=600, failed=0)
    assert reader.lrange("list", 0, -1) == payloads


def test_a_proxy_gets_no_transaction_and_no_row_overtakes_a_refused_one(start, client, server, reader, closing):
    def proxy(unknown):
        refusals = {b"7": b"-LOADING Redis is loading\r\n", b"20": b"-ERR Connection refused\r\n"}

        def judge(command):
            return refusals.pop(command[-1], None) if command[0] in (b"AUTH", b"PING", b"RPUSH") else unknown

        return f"127.0.0.1:{closing(RedisProxy(server.port, judge)).port}"

    cases = {"closing": b"", "answering": b"-ERR unsupported command\r\n"}
    broker = start(
        **{
            name: {"command_template": ["RPUSH", name, "${payload}"], "server": proxy(unknown)}
            for name, unknown in cases.items()
        }
    )
    for name in cases:
        publish_as_one_batch(broker, client(broker), name, numbers(40))
        wait_for_counters(broker, sink(name), success=40, failed=0)
        assert reader.lrange(name, 0, -1) == numbers(40)


def test_a_fault_of_all_rows_pauses_with_an_alarm(start, client, server, reader, closing, certificates):
    def answering(**replies):
        proxy = closing(RedisProxy(server.port, lambda command: replies.get(command[0].decode())))
        return {"command_template": APPEND, "server": f"127.0.0.1:{proxy.port}"}

    def other(*lines):
        return {"command_template": APPEND} | closing(Redis(None, *lines)).start().keys

    def secure(authority):
        tls = {"enable": True, "cacertfile": str(certificates / authority)}
        return {"command_template": APPEND, "server": f"127.0.0.1:{server.tls_port}", "ssl": tls}

    server.set_user("~other", "+@all", "-lpush")
    reader.set("string", "x")
    cases = {
        "unknown": (["PUSH", "k", "${payload}"], "unknown command 'PUSH'"),
        "arity": (["INCR", "k", "${payload}"], "wrong number of arguments"),
        "noscript": (["EVALSHA", "0" * 40, 0, "${payload}"], "NOSCRIPT"),
        "syntax": (["EVAL", "retur 1", 0, "${payload}"], "Error compiling script"),
        "type": (["RPUSH", "string", "${payload}"], "WRONGTYPE"),
        "command": ({"command_template": ["LPUSH", "other", "${payload}"], "username": "sluice"}, "'lpush'"),
        "key": ({"command_template": APPEND, "username": "sluice"}, "NOPERM"),
        "login": ({"command_template": APPEND, "username": "nobody"}, "WRONGPASS"),
        "anonymous": ({"command_template": APPEND, "password": ""}, "requires a password"),
        "database": ({"command_template": APPEND, "database": 99}, "refused the database 99"),
        "cluster": (other("cluster-enabled yes", f"cluster-port {free_port()}"), "Redis Cluster is not supported"),
        "moved": (answering(RPUSH=b"-MOVED 1 127.0.0.1:1\r\n", EXEC=b"-EXECABORT\r\n"), "Cluster is not supported"),
        "slots": (answering(RPUSH=b"-CROSSSLOT Keys\r\n", EXEC=b"-EXECABORT\r\n"), "Cluster is not supported"),
        "replica": (other(f"replicaof 127.0.0.1 {free_port()}"), "read-only replica"),
        "authority": (secure("stranger.pem"), "certificate is invalid"),
        "plain": ({"command_template": APPEND, "server": f"127.0.0.1:{server.tls_port}"}, "set ssl.enable"),
        "huge": (answering(HELLO=b"*2147483647\r\n"), "more than 20,000 values"),
        "deep": (answering(HELLO=b"*1\r\n" * 100), "nested"),
        "web": (answering(AUTH=b"HTTP/1.1 400 Bad Request\r\n"), "not that of Redis"),
    }
    broker = start(**{name: action for name, (action, _) in cases.items()})
    publisher = client(broker)
    for name in cases:
        publisher.publish_all(name, ["private"] * 12, 1)
    for name, (_, text) in cases.items():
        wait_for_alarm(broker, f"action:{sink(name)}", text)
        wait_for_counters(broker, sink(name), success=0, failed=0)
    assert "private" not in broker.output
    assert PASSWORD not in broker.output
    reader.delete("string")
    wait_for_counters(broker, sink("type"), success=12)
    assert reader.llen("string") == 12


def test_tls_with_a_client_certificate_and_a_closed_idle_connection(start, client, server, reader, certificates):
    reader.config_set("tls-auth-clients", "yes")
    files = {"cacertfile": "ca.pem", "certfile": "client.pem", "keyfile": "client.key"}
    tls = {"enable": True} | {key: str(certificates / name) for key, name in files.items()}
    broker = start(list={"command_template": APPEND, "server": f"localhost:{server.tls_port}", "ssl": tls})
    publisher, payloads = client(broker), numbers(5, 100_000)
    for count, payload in enumerate(payloads, 1):
        publisher.publish("list", payload, qos=1)
        wait_for_counters(broker, sink("list"), success=count, retried=0)
        assert reader.client_kill_filter(_type="normal", skipme=True) == 1
    assert reader.lrange("list", 0, -1) == payloads
    assert alarms(broker) == []


def test_the_script_of_the_manual_stores_a_repeated_row_once(start, client, server, reader):
    script = ["EVAL", EXACTLY_ONCE, 2, "once", "seen:${meta.delivery_id}", "${payload}"]
    cases = {"once": script, "list": APPEND}
    broker = start(**{name: {"command_template": items, "batch": full_batches(20)} for name, items in cases.items()})
    publisher, first, second = client(broker), numbers(20), numbers(40)[20:]
    for name in cases:
        publisher.publish_all(name, first, 1)
        wait_for_counters(broker, sink(name), success=20)
    # The server runs the commands after the node's death, so the next run sends them again.
    with server.stopped():
        for name in cases:
            publisher.publish_all(name, second, 1)
            wait_for_counters(broker, sink(name), inflight=20)
        broker.kill()
    wait_for(lambda: reader.llen("once") == reader.llen("list") == 40)
    broker.start()
    for name in cases:
        wait_for(lambda name=name: broker.sink(sink(name))["success"] >= 20)
        wait_for_counters(broker, sink(name), queuing=0, inflight=0)
    assert reader.lrange("list", 0, -1)[-40:] == second * 2
    assert reader.lrange("once", 0, -1) == first + second


def test_the_api_probes_creates_and_tests_an_action(sluice, server, reader):
    node = serve(sluice)
    api, login = node.api, server.keys | {"password": PASSWORD}
    connector = {"type": "redis", "name": "c", "parameters": login}
    api.post("connectors_probe", connector, status=204)
    for wrong in ({"server": f"127.0.0.1:{free_port()}"}, {"password": "wrong"}):
        assert api.error("POST", "connectors_probe", connector | {"parameters": login | wrong}) == (400, "TEST_FAILED")
    api.post("connectors", connector, status=201)
    action = {"type": "redis", "name": "a", "connector": "c", "parameters": {"command_template": APPEND}}
    api.post("actions_probe", action, status=204)
    api.post("actions", action, status=201)
    wait_for(lambda: api.get("actions/redis:a")["status"] == "connected")
    tested = node.ctl_json("actions", "test", "redis:a", "--row", '{"payload": "7"}')
    assert tested["response"]["outcome"] == "delivered"
    assert reader.lrange("list", 0, -1) == [b"7"]
    assert api.get("connectors/redis:c")["parameters"]["password"] == MASK
    moved = login | {"server": f"127.0.0.1:{free_port()}", "password": MASK}
    assert api.error("PUT", "connectors/redis:c", connector | {"parameters": moved})[0] == 400


def test_mistakes_are_reported_at_their_places(tmp_path):
    def command(items):
        return f"server: a, command_template: {items}"

    # `»` marks the place.
    cases = [
        ("redis_type: »cluster, servers: a, command_template: [PING]", "error", "Redis Cluster is not supported"),
        ("servers: »a, command_template: [PING]", "error", "does not go with redis_type: single"),
        ("server: a, database: »x, command_template: [PING]", "error", "database takes an integer"),
        ("server: a, »comand: x, command_template: [PING]", "error", "unknown key"),
        (command('»"SET k ${payload}"'), "error", "the command's name alone"),
        (command('[»"${topic}", k]'), "error", "must be written out"),
        (command("[»select, 1]"), "error", "SELECT would change"),
        (command("[»CLIENT, REPLY, OFF]"), "error", "CLIENT would change"),
        (command("[»MULTI]"), "error", "transactions"),
        (command("[»BLPOP, k, 0]"), "error", "would block"),
        (command('[EVAL, »"return ${payload}", 0]'), "error", "a script takes no placeholder"),
        (command('[EVAL, return 1, »"${payload}"]'), "error", "the number of keys"),
        (command('[HSET, k, »"t ${payload}"]'), "error", "in pairs"),
        (command('[HSET, k, »"${payload}"]'), "error", "in pairs"),
        (command('[HSET, k, t, "${payload.t}", »"${payload.at}"]'), "error", "in pairs"),
        (command("[SET, k, v, »EX 60]"), "warning", "one argument"),
        (command("[»GET, k]"), "warning", "stores nothing"),
    ]
    lines = [f'  r{n}: {{sql: SELECT * FROM "t", actions: [redis: {{{case[0]}}}]}}' for n, case in enumerate(cases)]
    (tmp_path / "r.yaml").write_text("version: 1\nrules:\n" + "\n".join(lines).replace("»", "") + "\n")
    result = run_sluice("rules", "check", tmp_path / "r.yaml", "--json", check=False)
    found = json.loads(result.stdout)
    assert [(problem["line"], problem["column"], problem["severity"]) for problem in found] == [
        (3 + n, line.index("»") + 1, case[1]) for n, (line, case) in enumerate(zip(lines, cases, strict=True))
    ]
    for problem, case in zip(found, cases, strict=True):
        assert case[2] in problem["message"]


def test_an_inline_test_compares_the_command(tmp_path):
    def run(value):
        action = {"server": "a", "command_template": ["SET", "t:${clientid}", "${payload.t}", "EX", 60]}
        test = {"name": "t", "input": {"topic": "t", "clientid": "c", "payload": {"t": 21}}}
        test["expect"] = {"records": [{"command": ["SET", "t:c", value, "EX", 60]}]}
        rule = {"sql": 'SELECT * FROM "t"', "actions": [{"redis": action}], "tests": [test]}
        (tmp_path / "r.yaml").write_text(to_yaml({"version": 1, "rules": {"r": rule}}))
        return run_sluice("rules", "test", tmp_path / "r.yaml", check=False)

    assert run(21).returncode == 0
    assert re.search("command.*22", run(22).stdout)


def test_the_errors_of_the_server_hide_secrets(sluice, closing):
    server = closing(Redis()).start()
    rules = f"""
version: 1
rules:
  crm:
    sql: SELECT payload FROM "t"
    actions:
      - redis:
          server: 127.0.0.1:{server.port}
          password: "${{secret:PASSWORD}}"
          command_template: [EVAL, "return redis.error_reply('ERR no ' .. ARGV[1])", 0, "${{secret:TOKEN}}"]
"""
    node = serve(sluice, config=KEEPING, rules={"crm.yaml": rules})
    set_secret(node, "PASSWORD", PASSWORD)
    set_secret(node, "TOKEN", "MARKER0123456789")
    node.api.publish("t", "x", qos=1)
    wait_for(lambda: "ERR no" in node.ctl("actions", "deliveries", "crm", "--json").stdout)
    assert [text for text in everything_shown(node) if "MARKER" in text] == []
