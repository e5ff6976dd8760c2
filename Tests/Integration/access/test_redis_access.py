"""Users and access rules in Redis. test_databases.py has what all databases share."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.access import BUILT_IN, suback
from support.access_databases import (
    BAD_PASSWORD,
    DIGEST,
    NOT_AUTHORIZED,
    PLAIN,
    UNAVAILABLE,
    USERS,
    RedisStore,
    alarm_text,
    login,
    running,
)
from support.api import serve
from support.broker import free_port, run_sluice
from support.cluster import alarms
from support.processes import PASSWORD
from support.redis_proxy import RedisProxy
from support.redis_server import Redis, replicated
from support.waiting import wait_for

PATH = "authentication/password_based:redis"


@pytest.fixture(scope="module")
def store():
    with running(RedisStore) as started:
        yield started


def check(tmp_path, config):
    (tmp_path / "sluice.yaml").write_text(json.dumps(config))
    result = run_sluice("config", "show", "-c", str(tmp_path / "sluice.yaml"), check=False, env=Redis.environment)
    return result.returncode, result.stdout + result.stderr


def test_a_cmd_is_split_before_the_values_go_in(sluice, store):
    node = serve(sluice)

    def entry(cmd):
        return store.authenticator(cmd=cmd, password=PASSWORD, password_hash_algorithm=PLAIN)

    node.api.post("authentication", entry("hget u:${username} password"))
    store.run(*[("HSET", key, "password", "pw") for key in ('u:a "b', "u:ada", "it's\tA ada", "it's \\n ada")])
    assert [login(node, name) for name in ('a "b', "ada", "ada password")] == [0, 0, BAD_PASSWORD]
    for cmd in ['HmGeT  "it\'s\\t\\x41 ${username}"\n"password" salt', "HGET 'it\\'s \\n ${username}' password"]:
        node.api.put(PATH, entry(cmd), 204)
        assert [login(node, "ada"), login(node, "bob")] == [0, BAD_PASSWORD], cmd
    for cmd, text in [
        ("HGETALL u:${username}", "write HMGET"),
        ("HGET u:${username} password salt", "write HMGET"),
        ("${username} u password", "write HMGET"),
        (" ", "write HMGET"),
        ("HMGET u:${username} salt", "password_hash or password is missing"),
        ("HMGET u password ${username}", "is not one of password_hash, password, salt, is_superuser"),
        ('HMGET "u password', "a quote is not closed"),
        ('HMGET "u"x password', "a closing quote must end its argument"),
        ("HMGET u:${topic} password", "is not a valid placeholder"),
        ("HMGET u:%u password", "%u is a placeholder of EMQX 4; write ${username}"),
        ("HMGET u:%C password", "write ${cert_common_name}"),
    ]:
        reply = node.api.request("PUT", PATH, entry(cmd))
        assert reply.status == 400 and text in reply.value["message"], reply.text
    for cmd in ["HGET k f", "HGETALL", "HGETALL k f", "HMGET k f", "DEL k"]:
        reply = node.api.request("POST", "authorization/sources", store.source(cmd=cmd, password=PASSWORD))
        assert reply.status == 400 and "write HGETALL" in reply.text, reply.text


def test_a_client_without_the_value_has_no_key(sluice, client, store):
    node = store.start(sluice, store.users([*USERS, ("", DIGEST, "pepper", True)])[1])
    assert [login(node, name) for name in ("ada", "", None)] == [0, BAD_PASSWORD, BAD_PASSWORD]
    node = store.start(sluice, source=store.rules([("", "all", "#", None, None)])[1])
    assert suback(client(node, version=5), "t") == [NOT_AUTHORIZED]


def test_a_rule_is_an_action_or_json_and_a_malformed_one_denies_all(sluice, client, store):
    prefix, source = store.rules([])
    config = {"authorization": {"sources": [source, {"type": "file", "rules": [{"permission": "allow"}]}]}}
    node = serve(sluice, config=config, env=store.server.environment)

    def decide(value, topic="t", **request):
        store.run(
            ("HSET", f"{prefix}:ada", "first", "all", "t", value if isinstance(value, str) else json.dumps(value))
        )
        question = {"clientid": "c", "username": "ada", "action": "publish", "topic": topic, **request}
        answer = node.api.post("authorization/check", question)
        return answer["allowed"] if answer["source"] == "redis" else None

    assert [decide(value) for value in ("publish", "subscribe", "all")] == [True, None, True]
    for qos, retain in [(1, True), ("1", "true"), ("1,2", 1), ([1, 2], "1")]:
        rule = {"action": "publish", "qos": qos, "retain": retain}
        requests = [{"qos": 1, "retain": True}, {"qos": 0, "retain": True}, {"qos": 1}]
        assert [decide(rule, **request) for request in requests] == [True, None, None]
    assert decide({"action": "all", "qos": None, "retain": "all", "permission": "allow"}, qos=2)
    wider = [{"action": "all", "permission": "deny"}, {"action": "all", "clientid": "other"}]
    for value in ["deny", "pub", "3", "", "[]", "{no:json}", {"qos": 1}, {"action": "all", "qos": []}, *wider]:
        assert decide(value, topic="first") is False, value

    store.run(("HSET", f"{prefix}:bob", "topic", "t", "action", "subscribe"))
    pairs = store.start(sluice, source={**source, "cmd": f"HMGET {prefix}:${{username}} topic action other rule"})
    assert suback(client(pairs, version=5, username="bob"), "t", "u") == [0, NOT_AUTHORIZED]


def test_rules_of_emqx_4_need_the_compatibility_mode(sluice, client, store):
    prefix, source = store.rules([], password=PASSWORD)
    store.run(("HSET", f"{prefix}:ada", "s", 1, "p", 2, "own/%u/x-%c", 3, "eq %u/#", 1, "new", "all"))
    node, path = serve(sluice), "authorization/sources/redis"
    node.api.post("authorization/sources", {**source, "compatibility_mode": "disabled"}, 204)
    node.api.put("authorization/settings", {"no_match": "deny"})
    assert suback(client(node, version=5, username="ada"), "s") == [NOT_AUTHORIZED]
    wait_for(lambda: "or set compatibility_mode to v4" in alarm_text(node))
    old = {**source, "cmd": f"HGETALL {prefix}:%u"}
    assert "write ${username}, or set compatibility_mode to v4" in node.api.request("PUT", path, old).text
    old["compatibility_mode"] = "v4"
    assert "write ${peerhost}" in node.api.request("PUT", path, {**old, "cmd": "HGETALL %u:%a"}).text
    node.api.put(path, old, 204)
    assert node.api.get(path)["cmd"] == old["cmd"]

    def allowed(action):
        question = {"clientid": "c", "username": "ada", "action": action}
        topics = ["s", "p", "own/ada/x-c", "own/%u/x-%c", "new"]
        return [t for t in topics if node.api.post("authorization/check", {**question, "topic": t})["allowed"]]

    assert (allowed("subscribe"), allowed("publish")) == (["s", "own/ada/x-c", "new"], ["p", "own/ada/x-c", "new"])
    assert suback(client(node, version=5, username="ada"), "%u/#", "ada/#") == [0, NOT_AUTHORIZED]


def test_a_key_of_another_type_denies_only_its_user(sluice, client, store):
    (users, authenticator), (rules, source) = store.users(), store.rules([("slow", "all", "t", None, None)])
    store.run(("SET", f"{users}:bob", "pw"), ("SADD", f"{rules}:ada", "t"), ("SET", f"{users}:", "x"))
    store.run(("HSET", f"{users}:binary", "password_hash", DIGEST, "salt", b"\xff"))
    config = {"authentication": [authenticator, BUILT_IN], "authorization": {"no_match": "allow", "sources": [source]}}
    node = sluice(config=config, env=store.server.environment)
    assert login(node, "bob") == UNAVAILABLE
    codes = [suback(client(node, version=5, username=name, password="pw"), "t") for name in ("ada", "slow")]
    assert codes == [[NOT_AUTHORIZED], [0]]
    wait_for(lambda: alarm_text(node).count("WRONGTYPE") == 2)
    assert login(node, "binary") == BAD_PASSWORD
    wait_for(lambda: "its salt is not UTF-8 text" in alarm_text(node))


def test_a_missing_permission_raises_an_alarm_at_the_start(sluice, store):
    store.run(("ACL", "SETUSER", "reader", "on", f">{PASSWORD}", "~other:*", "+@all"))
    node = store.start(sluice, store.users(username="reader")[1])
    wait_for(lambda: "NOPERM" in alarm_text(node))
    assert login(node, "ada") == UNAVAILABLE
    store.run(("ACL", "SETUSER", "reader", "allkeys", "-@all", "+hmget"))
    wait_for(lambda: alarms(node) == [])
    assert login(node, "ada") == 0


def test_rules_that_restrict_nothing_get_a_warning(tmp_path, sluice, store):
    _, source = store.rules([])
    denying = {"type": "file", "rules": [{"permission": "deny"}]}
    for no_match, sources, warns in [
        ("allow", [source], True),
        ("deny", [source], False),
        ("allow", [source, denying], False),
    ]:
        config = {"authentication": [BUILT_IN], "authorization": {"no_match": no_match, "sources": sources}}
        code, text = check(tmp_path, config)
        assert code == 0 and ("so they restrict nothing" in text) == warns, text
    node = serve(sluice, config={"authorization": {"sources": [source]}}, env=store.server.environment)
    node.api.put("authorization/settings", {"no_match": "allow"})
    node.wait_for_output("so they restrict nothing")


def test_redis_cluster_is_refused_by_name(tmp_path):
    source = {"type": "redis", "redis_type": "cluster", "servers": "127.0.0.1:1", "cmd": "HGETALL acl:${username}"}
    code, text = check(tmp_path, {"authorization": {"sources": [source]}})
    assert code == 1 and "Redis Cluster is not supported" in text, text


def test_a_limit_of_one_connection_serves_all_logins(sluice, closing):
    store = RedisStore(closing(Redis()).start())
    _, entry = store.users(query_timeout="30s")
    with store.server.client() as client:
        client.config_set("maxclients", 2)
        node = store.start(sluice, entry)
        assert login(node, "ada") == 0
        with ThreadPoolExecutor(24) as pool:
            # The one connection is busy meanwhile, so that others are tried.
            client.client_pause(500)
            assert set(pool.map(lambda _: login(node, "ada"), range(24))) == {0}
    assert alarms(node) == []
    node.wait_for_output("another connection to Redis; access queries are queued")


def test_logins_follow_a_sentinel_failover(sluice, closing):
    primary, replica, sentinel = replicated(closing)
    prefix, entry = RedisStore(primary).users()
    keys = {"mechanism": "password_based", "backend": "redis", **sentinel.keys, "cmd": entry["cmd"]}
    node = serve(sluice)
    shown = node.api.post("authentication", {**keys, "password": PASSWORD})
    moved = {**shown, "servers": f"127.0.0.1:{free_port()}"}
    assert "send the secret" in node.api.request("PUT", PATH, moved).text
    assert login(node, "ada") == 0
    primary.kill()
    sentinel.detect_failures()
    wait_for(lambda: sentinel.primary_port() == replica.port, 60)
    RedisStore(replica).run(("HSET", f"{prefix}:new", "password_hash", DIGEST, "salt", "pepper"))
    wait_for(lambda: login(node, "new") == 0)
    wait_for(lambda: alarms(node) == [])
    assert node.api.request("PUT", PATH, {**shown, "enable": False, "sentinel_password": "a${b"}).status == 204
    assert node.api.get(PATH)["sentinel_password"] == "******"


def test_logins_do_not_wait_for_a_hung_sentinel_and_follow_it_when_it_returns(sluice, closing):
    old, new = (closing(Redis()).start() for _ in range(2))
    prefix, entry = RedisStore(old).users()
    RedisStore(new).run(("HSET", f"{prefix}:new", "password_hash", DIGEST, "salt", "pepper"))
    hangs, awake, questions = threading.Event(), threading.Event(), []

    def reply(words, primary, quorum):
        port = b"%d" % primary.port
        return quorum if words[1] == b"ckquorum" else b"*2\r\n$9\r\n127.0.0.1\r\n$%d\r\n%s\r\n" % (len(port), port)

    def hung(words):
        if not hangs.is_set():
            return reply(words, old, b"+OK\r\n")
        questions.append(words)
        awake.wait()
        return reply(words, new, b"+OK\r\n")

    judges = [hung, lambda words: reply(words, old, b"-NOQUORUM 1 usable Sentinels\r\n")]
    servers = [f"127.0.0.1:{closing(RedisProxy(old.port, judge)).port}" for judge in judges]
    keys = {"mechanism": "password_based", "backend": "redis", "servers": servers, "sentinel": "main"}
    node = serve(sluice)
    node.api.post("authentication", {**keys, "cmd": entry["cmd"], "password": PASSWORD})
    assert login(node, "ada") == 0
    hangs.set()
    try:
        wait_for(lambda: login(node, "ada") == 0 and questions)
        # The node asks again although no client logs in.
        wait_for(lambda: len(questions) > 2)
        assert login(node, "ada") == 0
    finally:
        awake.set()
    wait_for(lambda: login(node, "new") == 0)
