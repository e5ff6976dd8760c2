"""The redis action with Sentinel: it finds the primary, follows a failover, and loses no row in one."""

import socket

import pytest

from support.broker import free_port, merge, to_yaml
from support.cluster import alarms
from support.killing import Publisher
from support.processes import PASSWORD
from support.redis_proxy import RedisProxy
from support.redis_server import Redis, Sentinel, replicated
from support.servers import FAST, RedisTarget, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

SINK = "redis:out~1"
ALARM = f"redis_replication:{SINK}"


def target_of(sentinel, primary):
    """It writes through the sentinel, and reads `primary`."""
    target = RedisTarget(sentinel)
    target.server = primary
    return target


def publish(publisher, numbers):
    publisher.publish_all("in/a", [str(number) for number in numbers], 1)


def command(server, *words):
    with server.client() as client:
        return client.execute_command(*words)


@pytest.mark.parametrize("cause", ["crash", "operator"])
def test_no_row_is_lost_in_a_failover_under_load(sluice, closing, cause):
    primary, replica, sentinel = replicated(closing)
    target = target_of(sentinel, replica)
    broker = sluice(rules=target.rules(), env=target.environment)
    publishers = [Publisher(broker, f"c{n}", "in/a", 1, rate=300, size=12) for n in range(2)]
    for publisher in publishers:
        publisher.start()
    try:
        wait_for(lambda: broker.sink(SINK)["success"] > 200)
        assert alarms(broker) == []
        if cause == "crash":
            primary.kill()
            sentinel.detect_failures()
        else:
            # The old primary goes on taking writes, which no replica gets.
            command(sentinel, "SENTINEL", "FAILOVER", "main")
        wait_for(lambda: sentinel.primary_port() == replica.port, 60)
        stored = len(target.rows())
        wait_for(lambda: len(target.rows()) > stored, 60)
        primary.kill()
        sentinel.detect_failures()
        wait_for_alarm(broker, ALARM, f"127.0.0.1:{replica.port} has no working replica")
        for publisher in publishers:
            publisher.finish()
    finally:
        for publisher in publishers:
            publisher.end()
    target.wait_for({publisher.client_id: list(range(publisher.next)) for publisher in publishers})


def test_rows_wait_for_a_lagging_replica_and_are_not_repeated(sluice, client, closing):
    primary, replica, sentinel = replicated(closing)
    target = target_of(sentinel, primary)
    broker = sluice(rules=target.rules(), env=target.environment)
    publisher = client(broker, "a")
    publish(publisher, [0])
    wait_for_counters(broker, SINK, success=1)
    with replica.stopped():
        publish(publisher, range(1, 20))
        wait_for_alarm(broker, f"action:{SINK}", "only 0 of 1 replicas acknowledge")
        retried = broker.sink(SINK)["retried"]
        wait_for(lambda: broker.sink(SINK)["retried"] > retried)
        assert broker.sink(SINK)["success"] == 1
        assert broker.ask("sinks show", SINK)["status"] == "disconnected"
    wait_for_counters(broker, SINK, success=20)
    assert broker.ask("sinks show", SINK)["status"] == "connected"
    assert [row[1] for row in target.rows()] == [str(number) for number in range(20)]
    wait_for(lambda: alarms(broker) == [])

    primary.set_user("~*", "+@all", "-wait", "-@dangerous")
    broker.write_rules("out.yaml", target.rules(username="sluice")["out.yaml"])
    broker.ask("rules reload")
    publish(publisher, [20])
    wait_for_alarm(broker, ALARM, "+wait")
    broker.write_rules("out.yaml", target.rules(wait_for_replicas=False)["out.yaml"])
    wait_for(lambda: alarms(broker) == [])
    with replica.stopped():
        publish(publisher, [21])
        target.wait_for({"a": list(range(22))})
        wait_for_counters(broker, SINK, queuing=0, inflight=0)
    assert len(target.rows()) == 22


def test_the_sentinel_decides_how_many_replicas_must_have_a_row(sluice, client, closing):
    primary = closing(Redis()).start()

    def encode(value):
        if isinstance(value, dict):
            return encode([item for member in value.items() for item in member])
        if isinstance(value, list):
            return b"*%d\r\n" % len(value) + b"".join(map(encode, value))
        return f"${len(str(value))}\r\n{value}\r\n".encode()

    def rule(name, replicas, quorum):
        replies = {b"ckquorum": quorum + b"\r\n", b"replicas": encode(replicas)}
        replies[b"get-master-addr-by-name"] = encode(["127.0.0.1", primary.port])
        sentinel = closing(RedisProxy(primary.port, lambda words: replies[words[1]]))
        action = {"servers": f"127.0.0.1:{sentinel.port}", "sentinel": "main", "password": "${env:DATABASE_PASSWORD}"}
        action["command_template"] = ["RPUSH", name, "${payload}"]
        return {"sql": 'SELECT * FROM "t"', "actions": [{"redis": merge(FAST, action)}]}

    working = {"runid": "a", "flags": "slave", "slave-priority": 100}
    backup = working | {"slave-priority": 0}
    down = working | {"flags": "s_down,slave", "s-down-time": 60_000}
    returned = working | {"role-reported": "master", "master-host": "?"}
    cases = {
        "old_primary": ([returned], b"+OK", 0),
        "old_primary_cut_off": ([returned], b"-NOQUORUM 1 usable Sentinels", 1),
        "promoted": ([returned | {"master-host": "127.0.0.1"}], b"+OK", 1),
        "backup": ([working, backup], b"+OK", 2),
        "only_backup": ([down, backup], b"+OK", 0),
        "down": ([down], b"+OK", 0),
        "just_down": ([down | {"s-down-time": 900}], b"+OK", 1),
        "cut_off": ([down], b"-NOQUORUM 1 usable Sentinels", 1),
        "cut_off_with_backup": ([down, backup], b"-NOQUORUM 1 usable Sentinels", 2),
        "forbidden": ([down], b"-NOPERM this user has no permissions to run the 'sentinel|ckquorum' command", 1),
    }
    rules = {name: rule(name, replicas, quorum) for name, (replicas, quorum, _) in cases.items()}
    broker = sluice(rules={"r.yaml": to_yaml({"version": 1, "rules": rules})}, env=primary.environment)
    client(broker).publish("t", "1", qos=1)
    for name, (_, _, required) in cases.items():
        sink = f"redis:{name}~1"
        if required:
            wait_for_alarm(broker, f"action:{sink}", f"only 0 of {required} replicas")
        else:
            wait_for_alarm(broker, f"redis_replication:{sink}", "no working replica")
        wait_for_counters(broker, sink, success=0 if required else 1)
        assert command(primary, "LLEN", name) == 1


@pytest.mark.parametrize("own", [False, True], ids=["same password", "own password"])
def test_dead_silent_and_ignorant_sentinels_are_skipped(sluice, client, closing, certificates, own):
    primary = closing(Redis(certificates)).start()
    password = "sentinel-password" if own else PASSWORD
    plain_port, primary.port = primary.port, primary.tls_port
    sentinel = closing(Sentinel(primary, certificates, "tls-replication yes", f"requirepass {password}"))
    primary.port = plain_port
    sentinel.client = lambda: Redis.client(sentinel, password)
    sentinel.start()
    silent = closing(socket.create_server(("127.0.0.1", 0)))
    ports = [free_port(), silent.getsockname()[1], primary.tls_port, sentinel.tls_port]
    keys = {"servers": [f"127.0.0.1:{port}" for port in ports], "connect_timeout": "4s"}
    keys["ssl"] = {"enable": True, "cacertfile": str(certificates / "ca.pem")}
    if own:
        keys["sentinel_password"] = "${env:SENTINEL_PASSWORD}"
    target = target_of(sentinel, primary)
    broker = sluice(rules=target.rules(**keys), env=target.environment | {"SENTINEL_PASSWORD": password})
    publish(client(broker, "a"), range(5))
    target.wait_for({"a": list(range(5))})
    broker.write_rules("out.yaml", target.rules(**keys, sentinel="other")["out.yaml"])
    broker.ask("rules reload")
    publish(client(broker, "a"), [5])
    primary_error = "refused the login" if own else "is not a sentinel"
    wait_for_alarm(broker, SINK, 'no primary named "other"', primary_error, "onnection refused", "timed out")


@pytest.mark.soak
def test_a_primary_that_no_sentinel_confirms_is_used_for_half_a_minute(sluice, client, closing):
    primary = closing(Redis()).start()
    sentinel = closing(Sentinel(primary)).start()
    target = target_of(sentinel, primary)
    broker = sluice(rules=target.rules(wait_for_replicas=False), env=target.environment)
    publisher = Publisher(broker, "a", "in/a", 1, rate=20, size=12)
    publisher.start()
    try:
        wait_for(lambda: broker.sink(SINK)["success"] > 0)
        sentinel.kill()
        wait_for(lambda: broker.sink(SINK)["success"] > 200, 60)
        assert alarms(broker) == []
        wait_for_alarm(broker, SINK, f"cannot connect to 127.0.0.1:{sentinel.port}")
        sentinel.start()
        publisher.finish()
    finally:
        publisher.end()
    target.wait_for({"a": list(range(publisher.next))})
