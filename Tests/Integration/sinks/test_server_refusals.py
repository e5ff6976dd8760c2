"""Faults of rows and of the server at once, where the shared code has to weigh its evidence."""

import pytest

from support.kafka_mock import TOPIC_FORBIDDEN
from support.kafka_scripted import INVALID_RECORD, ScriptedKafka
from support.postgres import Postgres
from support.servers import rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

POSTGRES, KAFKA = "pgsql:out~1", "kafka_producer:out~1"
LATE, TODAY, WRONG_CLOCK = "15", "25", "1"


def queue(broker, sink, publisher, topic, payloads):
    broker.ask("sinks pause", sink)
    publisher.publish_all(topic, payloads, 1)
    broker.ask("sinks resume", sink)


def test_a_missing_partition_costs_few_rows_and_its_repair_frees_the_others(sluice, client, closing):
    database = closing(Postgres()).start()
    database.sql("CREATE TABLE t (d int) PARTITION BY RANGE (d)")
    database.sql("CREATE TABLE yesterday PARTITION OF t FOR VALUES FROM (10) TO (20)")
    rules = rule_file("pgsql", database.keys | {"sql": "INSERT INTO t VALUES (${payload})"})
    broker = sluice(rules=rules, env=database.environment)
    queue(broker, POSTGRES, client(broker), "in/a", [TODAY] * 16 + [WRONG_CLOCK] * 6 + [TODAY] * 78)
    wait_for_alarm(broker, f"action:{POSTGRES}", "no partition", "the fault may be in the server")
    wait_for(lambda: broker.ask("sinks deliveries", POSTGRES)[0]["attempt"] > 5)
    client(broker).publish("in/a", LATE, qos=1)
    wait_for_counters(broker, POSTGRES, success=1, failed=16)
    attempt = broker.ctl_json("actions", "deliveries", POSTGRES)[0]["attempt"]
    wait_for(lambda: broker.ask("sinks deliveries", POSTGRES)[0]["attempt"] > attempt + 5)
    database.sql("CREATE TABLE today PARTITION OF t FOR VALUES FROM (20) TO (30)")
    wait_for_counters(broker, POSTGRES, success=79, failed=22)
    assert database.sql("SELECT count(*) FROM today") == "78"


@pytest.fixture
def kafka(closing):
    return closing(ScriptedKafka(brokers=1, partitions=1))


def kafka_rules(kafka, **keys):
    action = {"bootstrap_hosts": kafka.hosts, "topic": "${target}", "message": {"value": "${payload}"}} | keys
    return rule_file("kafka_producer", action, "SELECT *, nth(2, split(topic, '/')) AS target FROM \"in/#\"")


def test_a_topic_that_refuses_every_record_waits_while_another_works(sluice, client, kafka):
    kafka.judge = lambda batch: INVALID_RECORD * (batch.topic == "b")
    broker = sluice(rules=kafka_rules(kafka))
    gateway = client(broker)
    for number in range(30):
        gateway.publish("in/b", str(number), qos=1)
        gateway.publish("in/a", "", qos=1)
        wait_for_counters(broker, KAFKA, success=number + 1)
    wait_for_alarm(broker, "row_stuck", "INVALID_RECORD")
    wait_for_counters(broker, KAFKA, failed=8)
    kafka.judge = lambda _: 0
    wait_for_counters(broker, KAFKA, success=52, failed=8)
    last_arrivals = dict.fromkeys(int(record.value) for record in reversed(kafka.records) if record.topic == "b")
    assert list(last_arrivals)[::-1] == list(range(8, 30))


def test_retries_of_refused_topics_do_not_hurry_rows_in_doubt(sluice, client, kafka):
    requests = []
    kafka.judge = lambda batch: (
        requests.append(batch.topic) or (INVALID_RECORD if batch.topic == "a" else TOPIC_FORBIDDEN)
    )
    broker = sluice(rules=kafka_rules(kafka, retry={"initial": "10m", "max": "10m", "jitter": "none"}))
    queue(broker, KAFKA, client(broker), "in/a", [str(number) for number in range(12)])
    for topic in "bc":
        wait_for_counters(broker, KAFKA, inflight=0)
        client(broker).publish(f"in/{topic}", "", qos=1)
        wait_for(lambda topic=topic: topic in requests)
    wait_for_alarm(broker, "row_stuck")
    wait_for_counters(broker, KAFKA, retried=0, failed=0)
