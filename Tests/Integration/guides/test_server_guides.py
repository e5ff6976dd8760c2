"""The guides to PostgreSQL, Kafka and MQTT bridges do what they say."""

import json
import re
import shlex
import subprocess

from support.broker import ROOT, run_sluice
from support.certificates import server_context
from support.kafka_gate import KafkaGate
from support.kafka_mock import MockKafka
from support.mosquitto import Mosquitto
from support.postgres import Postgres
from support.servers import letters, wait_for_counters
from support.waiting import wait_for


def blocks(page, language):
    return re.findall(rf"```{language}\n(.*?)```", (ROOT / f"docs/guide/{page}.md").read_text(), re.S)


def run(commands, broker):
    """The output of each line."""
    outputs = []
    for program, *words in map(shlex.split, commands.splitlines()):
        if program == "mosquitto_pub":
            subprocess.run([program, "-p", str(broker.port), *words], check=True, timeout=60)
        else:
            outputs.append(run_sluice(*words, cwd=broker.folder, env=broker.environment).stdout)
    assert "warning" not in run_sluice("rules", "check", "rules/", cwd=broker.folder, env=broker.environment).stdout
    return outputs


def test_postgresql(sluice, closing):
    server = closing(Postgres()).start()
    server.sql(blocks("postgresql", "sql")[0])
    broker = sluice(
        rules={"r.yaml": blocks("postgresql", "yaml")[0].replace("5432", str(server.port))}, env=server.environment
    )
    publishing, inspecting = blocks("postgresql", "sh")
    assert "1 passed" in run(publishing, broker)[0]
    letters(broker, 1)
    assert server.sql("SELECT device, temp, at > now() - interval '1 hour' FROM readings") == "oven|21.5|t"
    deliveries, letter = run(inspecting, broker)
    assert "delivered" in deliveries
    assert 'invalid input syntax for type double precision: "warm"' in letter


def test_kafka(sluice, closing, certificates):
    server = closing(MockKafka(brokers=1))
    server.create("telemetry")
    gate = closing(KafkaGate(server, "kafka-password", server_context(certificates)))
    rules, security = blocks("kafka", "yaml")
    security = security.replace("certs/kafka-ca.pem", str(certificates / "ca.pem"))
    for count, (address, more) in enumerate([(server.hosts, ""), (f"127.0.0.1:{gate.port}", security)], 1):
        text = rules.replace("127.0.0.1:9092", address) + more + "test_defaults: {env: {KAFKA_PASSWORD: unused}}\n"
        broker = sluice(rules={"r.yaml": text}, env={"KAFKA_PASSWORD": "kafka-password"})
        assert "1 passed" in run(blocks("kafka", "sh")[0], broker)[0]
        wait_for_counters(broker, "telemetry", success=1)
        records = [(record.key, json.loads(record.value)) for record in server.records("telemetry")]
        assert records == [(b"oven", {"device": "oven", "temp": 21.5})] * count


def test_mqtt_bridge(sluice, client, closing):
    central = closing(Mosquitto()).start()
    text = blocks("mqtt-bridge", "yaml")[0].replace("central.example.com:1883", f"127.0.0.1:{central.port}")
    broker = sluice(rules={"r.yaml": text})
    operator, device = client(central), client(broker)
    operator.subscribe("site1/plant/#", qos=1)
    device.subscribe("command/#", qos=1)
    wait_for(lambda: broker.ask("sources list")[0]["status"] == "connected")
    tests, _, sources = run(blocks("mqtt-bridge", "sh")[0], broker)
    assert "2 passed" in tests
    assert "mqtt:commands, status=connected" in sources
    operator.publish("site1/command/oven", "off", qos=1)
    found = [(message.topic, message.payload) for message in (operator.message(), device.message())]
    assert found == [("site1/plant/1/temp", b"21.5"), ("command/oven", b"off")]
