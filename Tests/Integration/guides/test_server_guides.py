"""The guides to databases, Kafka and MQTT bridges do what they say."""

import json
import re
import shlex
import shutil
import subprocess

import yaml

from support.broker import ROOT, run_sluice
from support.certificates import server_context
from support.influxdb import InfluxDB
from support.kafka_gate import KafkaGate
from support.kafka_mock import MockKafka
from support.mosquitto import Mosquitto
from support.mysql import MariaDB
from support.postgres import Postgres
from support.redis_server import Redis
from support.servers import letters, wait_for_counters
from support.stored_secrets import set_secret
from support.waiting import wait_for

RETAIN_AS_PUBLISHED = 8
EXPIRY = 0x02


def blocks(page, language, heading=None):
    text = (ROOT / f"docs/{page}.md").read_text()
    if heading:
        text = text.split(f"\n{heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"```{language}\n(.*?)```", text, re.S)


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


def database_example(heading, server, page="guide/databases"):
    return re.sub(r"127\.0\.0\.1:\d+", f"127.0.0.1:{server.port}", blocks(page, "yaml", heading)[0])


def store_first_rows(sluice, heading, server):
    for statement in blocks("guide/databases", "sql", heading):
        server.sql(statement)
    broker = sluice(rules={"readings.yaml": database_example(heading, server)})
    set_secret(broker, "DATABASE_PASSWORD", server.environment["DATABASE_PASSWORD"])
    assert re.search(r"[12] passed, 0 failed", run(blocks("guide/databases", "sh")[0], broker)[0])
    return broker


def shown_dead_letter(broker):
    letters(broker, 1)
    wait_for_counters(broker, "readings", success=1)
    deliveries, letter = run(blocks("guide/databases", "sh")[1], broker)
    assert "delivered" in deliveries
    return letter


def test_postgresql(sluice, closing):
    server = closing(Postgres()).start()
    broker = store_first_rows(sluice, "## PostgreSQL", server)
    assert 'invalid input syntax for type double precision: "warm"' in shown_dead_letter(broker)
    assert server.sql("SELECT device, temp, at > now() - interval '1 hour' FROM readings") == "oven|21.5|t"


def test_mysql(sluice, closing):
    server = closing(MariaDB()).start()
    broker = store_first_rows(sluice, "## MySQL", server)
    assert "Incorrect double value: 'warm'" in shown_dead_letter(broker)
    assert server.sql("SELECT device, temp, at > NOW() - INTERVAL 1 HOUR FROM readings") == "oven\t21.5\t1"


def test_redis(sluice, closing):
    server = closing(Redis()).start()
    broker = store_first_rows(sluice, "## Redis", server)
    wait_for_counters(broker, "readings", success=2)
    reader = closing(server.client())
    assert reader.hget("device:oven", "temp") == b"warm"

    history = database_example("### Running a command once", server, "reference/servers")
    broker = sluice(rules={"history.yaml": history})
    set_secret(broker, "DATABASE_PASSWORD", server.environment["DATABASE_PASSWORD"])
    run(blocks("guide/databases", "sh")[0].splitlines()[1], broker)
    wait_for_counters(broker, "history", success=1)
    # The same delivery, as after a crash.
    (marker,) = reader.keys("seen:*")
    script = yaml.safe_load(history)["rules"]["history"]["actions"][0]["redis"]
    reader.eval(script["command_template"][1], 2, "history:oven", marker, "again")
    assert reader.lrange("history:oven", 0, -1) == [b'{"temp": 21.5}']


def test_influxdb(sluice, closing):
    server = closing(InfluxDB()).start()
    broker = store_first_rows(sluice, "## InfluxDB", server)
    assert "no field has a value" in shown_dead_letter(broker)
    assert [(point["tags"], point["fields"]) for point in server.points()] == [({"device": "oven"}, {"temp": 21.5})]
    run(blocks("guide/databases", "sh")[0].splitlines()[2].replace("warm", "22.5"), broker)
    wait_for_counters(broker, "readings", success=2)
    assert server.points()[-1]["fields"] == {"temp": 22.5}


def test_kafka(sluice, closing, certificates):
    server = closing(MockKafka(brokers=1))
    server.create("telemetry")
    gate = closing(KafkaGate(server, "kafka-password", server_context(certificates)))
    rules, security = blocks("guide/kafka", "yaml")
    security = security.replace("certs/kafka-ca.pem", str(certificates / "ca.pem"))
    for count, (address, more) in enumerate([(server.hosts, ""), (f"127.0.0.1:{gate.port}", security)], 1):
        text = rules.replace("127.0.0.1:9092", address) + more
        broker = sluice(rules={"r.yaml": text})
        set_secret(broker, "KAFKA_PASSWORD", "kafka-password")
        assert "1 passed" in run(blocks("guide/kafka", "sh")[0], broker)[0]
        wait_for_counters(broker, "telemetry", success=1)
        records = [(record.key, json.loads(record.value)) for record in server.records("telemetry")]
        assert records == [(b"oven", {"device": "oven", "temp": 21.5})] * count


def bridge_example(number, central):
    return {
        "r.yaml": blocks("guide/mqtt-bridge", "yaml")[number].replace(
            "mqtts://central.example.com", f"127.0.0.1:{central.port}"
        )
    }


def test_mqtt_bridge(sluice, client, closing):
    central = closing(Mosquitto(users={"site1": "site-password", "operator": "x"})).start()
    broker = sluice(rules=bridge_example(0, central))
    set_secret(broker, "CENTRAL_PASSWORD", "site-password")
    operator = client(central, version=5, username="operator", password="x")
    device = client(broker, version=5)
    operator.subscribe("site1/plant/#", "site1/status", qos=2, options=RETAIN_AS_PUBLISHED)
    device.subscribe("command/#", qos=2, options=RETAIN_AS_PUBLISHED)
    assert operator.message().payload == b"online"
    wait_for(lambda: broker.ask("sources list")[0]["status"] == "connected")
    tests, _, sources = run(blocks("guide/mqtt-bridge", "sh")[0], broker)
    assert "2 passed" in tests
    assert "mqtt:commands  connected" in sources
    assert operator.message().payload == b"21.5"

    everything = {0x01: 1, 0x03: "text/plain", 0x08: "reply/1", 0x09: b"\0\xff", 0x26: [("a", "1"), ("a", "2")]}
    directions = [
        (device, "plant/1", operator, "site1/plant/1", 2),
        (operator, "site1/command/1", device, "command/1", 1),
    ]
    for sender, topic, receiver, mapped, max_qos in directions:
        for qos, retain, properties in [(0, False, {}), (1, True, everything | {EXPIRY: 600}), (2, False, everything)]:
            sender.publish(topic, "温度", qos=qos, retain=retain, properties=properties)
            found = receiver.message()
            assert (found.topic, found.payload.decode()) == (mapped, "温度")
            assert (found.qos, found.retain) == (min(qos, max_qos), retain)
            assert found.properties.keys() == properties.keys()
            assert 0 < found.properties.pop(EXPIRY, 1) <= 600
            assert found.properties.items() <= properties.items()
    assert central.log.count(" as site1 ") == 1


def test_mqtt_bridge_with_the_same_topics(sluice, client, closing):
    central = closing(Mosquitto()).start()
    broker = sluice(rules=bridge_example(1, central))
    assert "warning" not in run_sluice("rules", "check", "rules/", cwd=broker.folder).stdout
    sides = [client(broker), client(central)]
    for side in sides:
        side.subscribe("home/#", qos=1)
    wait_for(lambda: broker.ask("sources list")[0]["status"] == "connected")
    # An echo would come before a later message.
    for number, sender in enumerate(sides * 3):
        sender.publish(f"home/{number}", qos=1)
        assert [side.message().topic for side in sides] == [f"home/{number}"] * 2


def test_the_settings_for_aws_and_azure_load(tmp_path, certificates):
    (tmp_path / "certs").mkdir()
    for suffix in ("pem", "key"):
        shutil.copy(certificates / f"client.{suffix}", tmp_path / f"certs/site1.{suffix}")
    aws, azure = blocks("reference/cloud-brokers", "yaml")
    websocket = azure.replace("mqtts://example.azure-devices.net", "wss://example.azure-devices.net/$iothub/websocket")
    for text in (aws, azure, websocket):
        (tmp_path / "r.yaml").write_text(text)
        run_sluice("rules", "check", "--strict", "r.yaml", cwd=tmp_path)
