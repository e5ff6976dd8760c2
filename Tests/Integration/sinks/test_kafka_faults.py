"""The kafka_producer action while single partitions, brokers, topics or records fail."""

import random
import time
from collections import defaultdict
from collections.abc import Iterable
from typing import Any

import pytest
from kafka.partitioner import murmur2

from support.broker import Sluice, free_port
from support.cluster import alarms
from support.kafka_mock import NOT_ENOUGH_REPLICAS, NOT_LEADER, TOO_LARGE
from support.kafka_scripted import CLUSTER_FORBIDDEN, COORDINATOR_NOT_AVAILABLE, INVALID_RECORD, Batch, ScriptedKafka
from support.mqtt import Client
from support.servers import rule_file, wait_for_alarm, wait_for_counters
from support.slow_link import SlowLink
from support.waiting import wait_for

SINK = "kafka_producer:out~1"
DEVICES = [f"in/{number}" for number in range(12)]


def rules(kafka: ScriptedKafka, **keys: Any) -> dict[str, str]:
    """The MQTT topic is the record's key, so one client stands for a gateway."""
    message = {"key": "${topic}", "value": "${payload}"}
    return rule_file("kafka", {"bootstrap_hosts": kafka.hosts, "topic": "flow", "message": message} | keys)


def publish(gateway: Client, numbers: Iterable[int], devices: Iterable[str] = DEVICES, size: int = 0) -> None:
    for device in devices:
        gateway.publish_all(device, [f"{number:<{size}}" for number in numbers], 1)


def publish_backlog(node: Sluice, gateway: Client, numbers: Iterable[int], size: int = 0) -> None:
    node.ask("sinks pause", SINK)
    publish(gateway, numbers, DEVICES[:1], size)
    node.ask("sinks resume", SINK)


def stored(kafka: ScriptedKafka) -> dict[str, list[int]]:
    """By key, with duplicates."""
    found = defaultdict(list)
    for record in list(kafka.records):
        found[record.key.decode()].append(int(record.value))
    return found


def wait_for_records(kafka: ScriptedKafka, devices: Iterable[str], numbers: Iterable[int]) -> None:
    expected = {device: list(numbers) for device in devices}
    wait_for(lambda: expected.items() <= stored(kafka).items(), what=lambda: f"{expected}, have {stored(kafka)}")


def partition(device: str) -> int:
    return (murmur2(device.encode()) & 0x7FFFFFFF) % 3


@pytest.mark.parametrize(
    ("fault", "text", "acks"),
    [
        ("leaderless", "LEADER_NOT_AVAILABLE", "all_isr"),
        ("replicas", "NOT_ENOUGH_REPLICAS", "all_isr"),
        ("replicas", "NOT_ENOUGH_REPLICAS", "leader_only"),
        ("deposed", "NOT_LEADER_FOR_PARTITION", "all_isr"),
        ("hung", "did not answer in time", "all_isr"),
    ],
)
def test_a_failing_partition_holds_up_no_other_and_keeps_its_order(sluice, client, closing, fault, text, acks):
    kafka = closing(ScriptedKafka(brokers=3, partitions=3))
    node = sluice(rules=rules(kafka, required_acks=acks, timeout={"total": "1h"}))
    gateway = client(node)
    publish(gateway, [0])
    wait_for_records(kafka, DEVICES, [0])
    if fault == "leaderless":
        kafka.leaderless.add(1)
    elif fault == "hung":
        kafka.brokers[1].is_running.clear()
    else:
        code = NOT_LEADER if fault == "deposed" else NOT_ENOUGH_REPLICAS
        kafka.judge = lambda batch: code * (batch.partition == 1)
    others = [device for device in DEVICES if partition(device) != 1]
    assert 0 < len(others) < len(DEVICES)
    for end in range(6, 22, 5):
        publish(gateway, range(end - 5, end))
        wait_for_records(kafka, others, range(end))
    wait_for_alarm(node, "row_stuck", text, "topic flow, partition 1")
    assert all("row_stuck" in name for name in alarms(node))

    kafka.leaderless.clear()
    kafka.brokers[1].is_running.set()
    kafka.judge = lambda batch: 0
    publish(gateway, range(21, 30))
    wait_for_counters(node, SINK, success=30 * len(DEVICES), failed=0)
    assert stored(kafka) == {device: list(range(30)) for device in DEVICES}
    wait_for(lambda: alarms(node) == [])


def test_a_wrong_advertised_address_is_named_for_one_broker_and_for_all(sluice, client, closing):
    kafka = closing(ScriptedKafka(brokers=3, partitions=3))
    nowhere = free_port()
    for broker in kafka.brokers:
        broker.advertised = nowhere
    node = sluice(rules=rules(kafka, timeout={"total": "1h"}))
    publish(client(node), range(3))
    wait_for_alarm(node, SINK, "cannot deliver", f"127.0.0.1:{nowhere}", "Connection refused")
    with kafka.lock:
        for broker in kafka.brokers[::2]:
            broker.advertised = broker.port
    wait_for_records(kafka, [device for device in DEVICES if partition(device) != 1], range(3))
    wait_for_alarm(node, "row_stuck", f"127.0.0.1:{nowhere}", "Connection refused", "partition 1")
    kafka.brokers[1].advertised = kafka.brokers[1].port
    wait_for_records(kafka, DEVICES, range(3))


def test_the_action_is_disconnected_while_all_partitions_fail(sluice, client, closing):
    kafka = closing(ScriptedKafka(partitions=3))
    kafka.judge = lambda batch: NOT_ENOUGH_REPLICAS
    node = sluice(rules=rules(kafka, timeout={"total": "1h"}))
    publish(client(node), range(3))
    wait_for_alarm(node, SINK, "cannot deliver", "NOT_ENOUGH_REPLICAS")
    assert "NOT_ENOUGH_REPLICAS" in node.ctl_json("actions", "deliveries", SINK)[0]["error"]
    kafka.judge = lambda batch: 0
    wait_for_records(kafka, DEVICES, range(3))


def test_invalid_records_and_a_size_limit_cost_no_producer_and_few_requests(sluice, client, closing):
    kafka = closing(ScriptedKafka())
    kafka.judge = lambda batch: INVALID_RECORD * any(int(record.value) % 50 == 25 for record in batch.records)
    node = sluice(rules=rules(kafka))
    gateway = client(node)
    publish_backlog(node, gateway, range(200))
    wait_for_counters(node, SINK, success=196, failed=4)

    kafka.judge = lambda batch: TOO_LARGE * (batch.size > 20_000)
    publish_backlog(node, gateway, range(200, 500), size=1000)
    wait_for_counters(node, SINK, success=496, failed=4)
    refusals = kafka.refusals
    publish_backlog(node, gateway, range(500, 800), size=1000)
    wait_for_counters(node, SINK, success=796, failed=4)
    assert (kafka.refusals, kafka.producers) == (refusals, 1)
    assert stored(kafka) == {DEVICES[0]: [n for n in range(800) if n >= 200 or n % 50 != 25]}


@pytest.mark.parametrize("answer", [CLUSTER_FORBIDDEN, COORDINATOR_NOT_AVAILABLE, None])
def test_all_isr_keeps_the_order_without_a_producer_id(sluice, client, closing, answer):
    kafka = closing(ScriptedKafka())
    kafka.id_error = answer
    codes = iter([0, NOT_ENOUGH_REPLICAS, 0, NOT_LEADER])
    kafka.judge = lambda batch: next(codes, 0)
    node = sluice(rules=rules(kafka, max_batch_bytes="10KB"))
    publish_backlog(node, client(node), range(100), size=1000)
    wait_for_counters(node, SINK, success=100, failed=0)
    assert (stored(kafka), kafka.refusals, kafka.producers) == ({DEVICES[0]: list(range(100))}, 2, 0)


@pytest.mark.parametrize("id_delay", [0, 2.5])
def test_a_request_whose_answer_is_lost_is_stored_once(sluice, client, closing, id_delay):
    kafka = closing(ScriptedKafka(brokers=2))
    kafka.id_delay = id_delay
    node = sluice(rules=rules(kafka))
    gateway = client(node)
    publish_backlog(node, gateway, range(5))
    wait_for_counters(node, SINK, success=5)
    kafka.lost_answers = 1
    publish_backlog(node, gateway, range(5, 10))
    wait_for_counters(node, SINK, success=10)
    assert (stored(kafka), kafka.lost_answers) == ({DEVICES[0]: list(range(10))}, 0)


@pytest.mark.soak
@pytest.mark.parametrize("brokers", [1, 3])
def test_a_link_of_200_kbit_per_second_stores_each_record_once_with_the_defaults(sluice, client, closing, brokers):
    kafka = closing(ScriptedKafka(brokers, partitions=brokers))
    for broker in kafka.brokers:
        broker.advertised = closing(SlowLink(broker.port, 25_000 // brokers)).port
    node = sluice(rules=rules(kafka))
    node.ask("sinks pause", SINK)
    publish(client(node), range(150), size=1000)
    node.ask("sinks resume", SINK)
    wait_for(lambda: node.sink(SINK)["success"] == 150 * len(DEVICES), 300)
    assert stored(kafka) == {device: list(range(150)) for device in DEVICES}
    assert node.ask("sinks show", SINK)["requests"]["responses"]["none"] == 0


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(4))
def test_random_faults_lose_no_record_and_keep_each_keys_order(sluice, client, closing, seed):
    choices = random.Random(seed)
    kafka = closing(ScriptedKafka(brokers=3, partitions=6))
    kafka.id_error = CLUSTER_FORBIDDEN * (seed % 2)
    errors = {}

    def judge(batch: Batch) -> int:
        if batch.size > 5000:
            return TOO_LARGE
        is_invalid = any(int(record.value) % 97 == 50 for record in batch.records)
        return errors.get(batch.partition) or INVALID_RECORD * is_invalid

    def repair() -> None:
        errors.clear()
        kafka.leaderless.clear()
        for broker in kafka.brokers:
            broker.is_running.set()

    faults = [
        repair,
        repair,
        lambda: errors.update({choices.randrange(6): choices.choice([NOT_ENOUGH_REPLICAS, NOT_LEADER])}),
        lambda: kafka.leaderless.add(choices.randrange(6)),
        lambda: choices.choice(kafka.brokers).is_running.clear(),
        lambda: setattr(kafka, "lost_answers", choices.randrange(4)),
    ]
    kafka.judge = judge
    node = sluice(rules=rules(kafka, timeout={"total": "2s"}))
    gateway = client(node)
    for start in range(0, 600, 10):
        choices.choice(faults)()
        publish(gateway, range(start, start + 10), size=200)
        # The length of a fault is part of the input.
        time.sleep(choices.choice([0, 0, 0.1, 0.3, 1.5]))
    repair()
    valid = [number for number in range(600) if number % 97 != 50]
    wait_for_counters(node, SINK, success=len(valid) * len(DEVICES), failed=(600 - len(valid)) * len(DEVICES))
    first_arrivals = {device: list(dict.fromkeys(numbers)) for device, numbers in stored(kafka).items()}
    assert first_arrivals == dict.fromkeys(DEVICES, valid)
