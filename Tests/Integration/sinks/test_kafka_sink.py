"""The kafka_producer action against librdkafka's mock cluster, read back by kafka-python."""

import json

import pytest
from kafka.partitioner import murmur2

from support import kafka_mock as errors
from support.certificates import server_context
from support.cluster import alarms
from support.kafka_gate import KafkaGate
from support.kafka_mock import MockKafka
from support.servers import KafkaTarget, full_batches, letters, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

SINK = "kafka_producer:out~1"


@pytest.fixture
def target(closing):
    return closing(KafkaTarget())


def publish(publisher, numbers, topic="in/a"):
    publisher.publish_all(topic, [str(number) for number in numbers], 1)


@pytest.mark.parametrize("compression", ["no_compression", "gzip"])
def test_a_record_has_its_key_timestamp_headers_and_partition(sluice, client, target, compression):
    action = {
        "bootstrap_hosts": target.server.hosts.split(","),
        "topic": "flow",
        "compression": compression,
        "message": {"timestamp": "${payload.at}"},
        "kafka_headers": "${payload.headers}",
        "kafka_ext_headers": [{"kafka_ext_header_key": "from", "kafka_ext_header_value": "${topic}"}],
    }
    broker = sluice(rules=rule_file("kafka", action))
    names = [f"设备{n}" for n in range(12)]
    for name in names:
        client(broker, name).publish("in/a", json.dumps({"at": 1700000000000, "headers": {"a": "b", "n": [1]}}), qos=1)
    wait_for_counters(broker, SINK, success=12)
    records = target.server.records("flow")
    assert sorted(record.key.decode() for record in records) == sorted(names)
    for record in records:
        assert record.partition == (murmur2(record.key) & 0x7FFFFFFF) % 4
        assert (record.timestamp, json.loads(record.value)["clientid"]) == (1700000000000, record.key.decode())
        assert record.headers[:3] == [("a", b"b"), ("n", b"[1]"), ("from", b"in/a")]


@pytest.mark.parametrize(("keys", "partitions"), [({}, 1), ({"partition_strategy": "random"}, 4)])
def test_rows_without_a_key_stay_in_their_clients_partition(sluice, client, target, keys, partitions):
    broker = sluice(rules=rule_file("kafka", target.action | keys, 'SELECT payload FROM "in/#"'))
    publish(client(broker), range(200))
    wait_for_counters(broker, SINK, success=200)
    records = target.server.records("flow")
    assert ({record.key for record in records}, len({record.partition for record in records})) == ({None}, partitions)


@pytest.mark.parametrize(("rows", "count"), [(1, 4), (100, 100)])
def test_faults_of_brokers_lose_nothing(sluice, client, target, rows, count):
    broker = sluice(rules=target.rules(batch={"max_messages": rows}))
    publishers = {name: client(broker, name) for name in "abc"}
    faults = [errors.NOT_LEADER, errors.TRANSPORT, errors.NOT_ENOUGH_REPLICAS, errors.OUT_OF_ORDER]
    # A batch that is too large is split; a single row would be a dead letter.
    faults.append(errors.TOO_LARGE if rows > 1 else errors.NOT_LEADER)
    for index, fault in enumerate(faults):
        broker.ask("sinks pause", SINK)
        for publisher in publishers.values():
            publish(publisher, range(count * index, count * (index + 1)))
        target.server.set_leader("flow", index % 4, index % 3 + 1)
        target.server.fail_produce(fault)
        broker.ask("sinks resume", SINK)
        wait_for_counters(broker, SINK, success=3 * count * (index + 1), failed=0)
    # The mock checks no sequence numbers, so it keeps the order only while a partition has one request at a time.
    arrange = list if rows == 1 else sorted
    found = {name: arrange(numbers) for name, numbers in target.numbers().items()}
    assert found == {name: list(range(5 * count)) for name in publishers}


def test_a_refused_row_becomes_a_dead_letter_alone(sluice, client, target):
    broker = sluice(rules=target.rules(max_batch_bytes="10KB"))
    publisher = client(broker, "a")
    # The broker refuses the first row, and the library the third.
    target.server.fail_produce(errors.TOO_LARGE)
    publish(publisher, [0])
    wait_for_counters(broker, SINK, failed=1)
    broker.ask("sinks pause", SINK)
    publish(publisher, [2, "1" * 20_000, 3, 4])
    broker.ask("sinks resume", SINK)
    wait_for(lambda: sum(broker.sink(SINK)[key] for key in ("success", "failed")) == 5)
    found = letters(broker, 2)
    assert {(letter["cause"], letter["response"]) for letter in found} == {
        ("Kafka MSG_SIZE_TOO_LARGE", "Broker: Message size too large")
    }
    assert sorted(len(letter["request"]["body"]) for letter in found) == [1, 20_000]
    assert target.numbers() == {"a": [2, 3, 4]}


@pytest.mark.parametrize(("code", "text"), [(errors.UNKNOWN_TOPIC, "Unknown"), (errors.TOPIC_FORBIDDEN, "authoriz")])
def test_a_missing_or_forbidden_topic_pauses_with_an_alarm(sluice, client, target, code, text):
    if code == errors.UNKNOWN_TOPIC:
        target.server.set_topic_error("flow", code)
    else:
        target.server.fail_produce(*[code] * 1000)
    broker = sluice(rules=target.rules())
    publish(client(broker, "a"), range(5))
    wait_for_alarm(broker, SINK, text, "topic flow")
    target.server.end_faults("flow")
    target.wait_for({"a": list(range(5))})
    wait_for(lambda: alarms(broker) == [])


def test_a_topic_that_may_not_be_described_pauses_with_an_alarm(sluice, client, target):
    target.server.create("hidden", partitions=0)
    target.server.set_topic_error("hidden", errors.TOPIC_FORBIDDEN)
    broker = sluice(rules=target.rules(topic="hidden"))
    publish(client(broker), [1])
    wait_for_alarm(broker, SINK, "Topic authorization failed, topic hidden")


def test_one_missing_topic_of_a_template_holds_up_only_its_own_rows(sluice, client, target):
    target.server.create("late")
    target.server.set_topic_error("late", errors.UNKNOWN_TOPIC)
    broker = sluice(rules=target.rules(topic="${clientid}"))
    publish(client(broker, "late"), range(3))
    publish(client(broker, "flow"), range(3))
    publish(client(broker, "no/topic"), [0])
    target.wait_for({"flow": [0, 1, 2]})
    wait_for_alarm(broker, "row_stuck", "topic late")
    target.server.end_faults("late")
    wait_for_counters(broker, SINK, success=6)
    assert [record.value for record in target.server.records("late")] == [b"0", b"1", b"2"]


def test_a_topic_that_is_allowed_during_a_retry_keeps_its_order(sluice, client, target):
    # Each row is a request. The refusals last for the first attempt and for one request of the second.
    keys = {"required_acks": "leader_only", "max_batch_bytes": "10KB", "batch": full_batches(3)}
    broker = sluice(rules=target.rules(topic="${clientid}", **keys))
    target.server.fail_produce(*[errors.INVALID_TOPIC] * 4)
    publish(client(broker, "flow"), [f"{number:<6000}" for number in range(3)])
    target.wait_for({"flow": [0, 1, 2]})


@pytest.mark.parametrize(
    ("mechanism", "uses_tls"), [("plain", True), ("scram_sha_256", False), ("scram_sha_512", True)]
)
def test_sasl_and_tls(sluice, client, closing, certificates, mechanism, uses_tls):
    mock = closing(MockKafka(brokers=1))
    mock.create("flow")
    gate = closing(KafkaGate(mock, "another", server_context(certificates) if uses_tls else None))
    action = {
        "bootstrap_hosts": f"127.0.0.1:{gate.port}",
        "authentication": {"mechanism": mechanism, "username": "sluice", "password": "${env:KAFKA_PASSWORD}"},
        "ssl": {"enable": uses_tls, "cacertfile": str(certificates / "ca.pem")},
        "topic": "flow",
    }
    broker = sluice(rules=rule_file("kafka", action), env={"KAFKA_PASSWORD": "kafka-password"})
    publish(client(broker), [1])
    wait_for_alarm(broker, SINK, "Invalid username or password")
    gate.password = "kafka-password"
    wait_for_counters(broker, SINK, success=1, failed=0)
    assert (gate.mechanisms, len(mock.records("flow"))) == ({mechanism.upper().replace("_", "-")}, 1)
    assert "kafka-password" not in broker.output


@pytest.mark.parametrize(("authority", "certificate"), [("stranger", "server"), ("ca", "elsewhere")])
def test_a_broker_with_the_wrong_certificate_gets_nothing(
    sluice, client, closing, certificates, authority, certificate
):
    gate = closing(KafkaGate(closing(MockKafka(brokers=1)), "", server_context(certificates, certificate)))
    ssl = {"enable": True, "cacertfile": str(certificates / f"{authority}.pem")}
    broker = sluice(rules=rule_file("kafka", {"bootstrap_hosts": f"127.0.0.1:{gate.port}", "ssl": ssl, "topic": "t"}))
    publish(client(broker), [1])
    wait_for_alarm(broker, SINK, "certificate verify failed")
