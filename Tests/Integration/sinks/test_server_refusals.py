"""Faults of rows and of the server at once, where the judge has to weigh its evidence."""

import pytest

from support.kafka_scripted import INVALID_RECORD, ScriptedKafka
from support.postgres import Postgres
from support.servers import rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

POSTGRES, KAFKA = "pgsql:out~1", "kafka_producer:out~1"
LATE, TODAY = "15", "25"


def queue(broker, sink, publisher, topic, payloads):
    broker.ask("sinks pause", sink)
    publisher.publish_all(topic, payloads, 1)
    broker.ask("sinks resume", sink)


def test_a_missing_partition_costs_no_row_although_a_late_one_is_stored(sluice, client, closing):
    database = closing(Postgres()).start()
    database.sql("CREATE TABLE t (d int) PARTITION BY RANGE (d)")
    database.sql("CREATE TABLE yesterday PARTITION OF t FOR VALUES FROM (10) TO (20)")
    rules = rule_file("pgsql", database.keys | {"sql": "INSERT INTO t VALUES (${payload})"})
    broker = sluice(rules=rules, env=database.environment)
    queue(broker, POSTGRES, client(broker), "in/a", [TODAY] * 100)
    wait_for_alarm(broker, f"action:{POSTGRES}", "no partition", "the fault may be in the server")
    wait_for(lambda: broker.ask("sinks deliveries", POSTGRES)[0]["attempt"] > 5)
    client(broker).publish("in/a", LATE, qos=1)
    wait_for_counters(broker, POSTGRES, success=1, failed=0)
    attempt = broker.ctl_json("actions", "deliveries", POSTGRES)[0]["attempt"]
    wait_for(lambda: broker.ask("sinks deliveries", POSTGRES)[0]["attempt"] > attempt + 5)
    database.sql("CREATE TABLE today PARTITION OF t FOR VALUES FROM (20) TO (30)")
    wait_for_counters(broker, POSTGRES, success=101, failed=0)
    assert database.sql("SELECT count(*) FROM today") == "100"


@pytest.fixture
def kafka(closing):
    return closing(ScriptedKafka(brokers=1, partitions=1))


def kafka_rules(kafka, **keys):
    action = {"bootstrap_hosts": kafka.hosts, "topic": "${target}", "message": {"value": "${payload}"}} | keys
    return rule_file("kafka_producer", action, "SELECT *, nth(2, split(topic, '/')) AS target FROM \"in/#\"")


def test_a_topic_that_calls_every_record_invalid_holds_up_no_other(sluice, client, kafka):
    kafka.judge = lambda batch: INVALID_RECORD * (batch.topic == "b")
    broker = sluice(rules=kafka_rules(kafka))
    gateway = client(broker)
    for number in range(30):
        gateway.publish("in/b", "", qos=1)
        gateway.publish("in/a", str(number), qos=1)
        wait_for_counters(broker, KAFKA, success=number + 1, failed=number + 1)
    assert [int(record.value) for record in kafka.records] == list(range(30))
