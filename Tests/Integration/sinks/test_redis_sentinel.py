"""The redis action with Sentinel: it finds the primary, follows a failover, and loses no row in one."""

import socket

import pytest

from support.broker import free_port
from support.cluster import alarms
from support.killing import Publisher
from support.processes import PASSWORD
from support.redis_server import Redis, Sentinel, replicated
from support.servers import RedisTarget, wait_for_alarm, wait_for_counters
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
        else:
            # The old primary goes on taking writes, which no replica gets.
            command(sentinel, "SENTINEL", "FAILOVER", "main")
        wait_for(lambda: sentinel.primary_port() == replica.port, 60)
        stored = len(target.rows())
        wait_for(lambda: len(target.rows()) > stored, 60)
        primary.kill()
        wait_for_alarm(broker, ALARM, f"127.0.0.1:{replica.port} has no working replica")
        for publisher in publishers:
            publisher.finish()
    finally:
        for publisher in publishers:
            publisher.end()
    target.wait_for({publisher.client_id: list(range(publisher.next)) for publisher in publishers})


def test_rows_wait_for_a_lagging_replica_and_are_not_repeated(sluice, client, closing):
    primary, replica, sentinel = replicated(closing)
    command(sentinel, "SENTINEL", "SET", "main", "down-after-milliseconds", 600_000)
    target = target_of(sentinel, primary)
    broker = sluice(rules=target.rules(timeout={"total": "2s"}), env=target.environment)
    publisher = client(broker, "a")
    publish(publisher, [0])
    wait_for_counters(broker, SINK, success=1)
    with replica.stopped():
        publish(publisher, range(1, 20))
        wait_for_alarm(broker, ALARM, "does not acknowledge")
        assert broker.sink(SINK)["success"] == 1
    wait_for_counters(broker, SINK, success=20, retried=0)
    assert len(target.rows()) == 20
    assert alarms(broker) == []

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
