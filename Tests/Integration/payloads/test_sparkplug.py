"""A Sparkplug plant's metrics are stored by name, although its data messages carry only aliases."""

import json
import struct

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from support import archive
from support.broker import run_sluice, to_yaml
from support.cluster import cores, wait_for_nodes
from support.disk import SmallDisk
from support.replays import begin, ended
from support.waiting import wait_for

INT8, INT16, INT32, INT64, DOUBLE, INT16_ARRAY = 1, 2, 3, 4, 10, 23
METRICS = 'FOREACH payload.metrics AS m DO m.name AS name, m.value AS value FROM "spBv1.0/+/DDATA/#"'
RECORDS = "$sluice/births/#"
PLANT = {"plant": {"topics": "spBv1.0/#", "format": "sparkplug", "on_invalid": "reject"}}


def payload_type():
    field = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name="plant.proto", syntax="proto2")
    metric = file.message_type.add(name="Metric")
    for name, number, kind in [
        ("name", 1, field.TYPE_STRING),
        ("alias", 2, field.TYPE_UINT64),
        ("datatype", 4, field.TYPE_UINT32),
        ("is_null", 7, field.TYPE_BOOL),
        ("int_value", 10, field.TYPE_UINT32),
        ("long_value", 11, field.TYPE_UINT64),
        ("double_value", 13, field.TYPE_DOUBLE),
        ("bytes_value", 16, field.TYPE_BYTES),
    ]:
        metric.field.add(name=name, number=number, type=kind, label=field.LABEL_OPTIONAL)
    payload = file.message_type.add(name="Payload")
    payload.field.add(
        name="metrics", number=2, type=field.TYPE_MESSAGE, type_name=".Metric", label=field.LABEL_REPEATED
    )
    payload.field.add(name="seq", number=3, type=field.TYPE_UINT64, label=field.LABEL_OPTIONAL)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Payload"))


Payload = payload_type()


def encoded(*metrics) -> bytes:
    return Payload(seq=1, metrics=metrics).SerializeToString()


def birth(*names) -> bytes:
    """Int32 metrics with the aliases 1, 2 and so on."""
    return encoded(
        *({"name": name, "alias": alias, "datatype": INT32, "int_value": 0} for alias, name in enumerate(names, 1))
    )


def data(value=7) -> bytes:
    return encoded({"alias": 1, "int_value": value % 2**32})


def republish(topic):
    return [{"republish": {"topic": topic, "payload": "${.}"}}]


def rule_file(payloads=PLANT, rules=None, **more) -> dict[str, str]:
    rules = {
        "metrics": {"sql": METRICS, "actions": republish("rows")},
        "faults": {"sql": 'SELECT * FROM "$events/schema_validation_failed"', "actions": republish("faults")},
    } | (rules or {})
    return {
        "plant.yaml": to_yaml({"version": 1, "rules": rules} | ({"payloads": payloads} if payloads else {}) | more)
        + "\n"
    }


def source_rules(plant) -> dict[str, str]:
    remote = {"sql": METRICS.replace("spBv1.0/+/DDATA/#", "$bridges/mqtt:plant"), "actions": republish("rows")}
    return rule_file(
        rules={"remote": remote},
        connectors={"mqtt": {"plant": {"server": f"127.0.0.1:{plant.port}"}}},
        sources={"mqtt": {"plant": {"connector": "plant", "parameters": {"topic": "spBv1.0/#"}}}},
    )


def wait_for_source(broker) -> None:
    wait_for(lambda: broker.ask("sources list")[0]["status"] == "connected")


def sql_validation(topics: str, condition: str) -> dict:
    checks = [{"type": "sql", "sql": f"SELECT * WHERE {condition}"}]
    entry = {"name": "v", "topics": [topics], "strategy": "all_pass", "failure_action": "drop", "checks": checks}
    return {"validations": [entry]}


class Edge:
    """An edge node, which also reads the rows that are made of its messages."""

    def __init__(self, client, broker, node="edge"):
        self.client, self.node = client(broker, version=5), node
        self.client.subscribe("rows")

    def send(self, kind: str, payload: bytes, qos=1) -> int:
        return self.client.publish(
            f"spBv1.0/plant/{kind}/{self.node}" + ("/pump" if kind[0] == "D" else ""), payload, qos
        )

    def rows(self, count=1) -> list[tuple]:
        rows = [json.loads(message.payload) for message in self.client.receive(count)]
        return [(None if row.get("name") == "undefined" else row.get("name"), row["value"]) for row in rows]

    def name(self) -> str | None:
        """Of the alias 1."""
        assert self.send("DDATA", data()) < 0x80
        return self.rows()[0][0]


def test_metrics_get_their_names_and_types_from_the_last_birth(sluice, client):
    state = {"sql": 'SELECT payload.online AS online FROM "spBv1.0/STATE/+"', "actions": republish("rows")}
    command = {
        "sql": 'FOREACH payload.metrics AS m DO m.name AS name, m.value AS value FROM "spBv1.0/+/DCMD/#"',
        "actions": republish("rows"),
    }
    broker = sluice({"node": {"shards": 2}}, rule_file(rules={"state": state, "command": command}))
    edge, host, faults = Edge(client, broker), Edge(client, broker), client(broker)
    host.client.unsubscribe("rows")
    faults.subscribe("faults")
    types = [INT8, INT8, INT16, INT32, INT64, DOUBLE, INT16_ARRAY, DOUBLE]
    edge.send(
        "DBIRTH",
        encoded(*({"name": f"m{alias}", "alias": alias, "datatype": kind} for alias, kind in enumerate(types))),
    )
    values = [
        {"int_value": 2**32 - 5},
        {"int_value": 251},
        {"int_value": 2**16 - 300},
        {"int_value": 2**31},
        {"long_value": 2**64 - 2},
        {"double_value": 1.5},
        {"bytes_value": struct.pack("<2h", -2, 3)},
        {"is_null": True},
    ]
    edge.send("DDATA", encoded(*({"alias": alias} | value for alias, value in enumerate(values))))
    assert edge.rows(8) == [
        (f"m{alias}", value) for alias, value in enumerate([-5, -5, -300, -(2**31), -2, 1.5, [-2, 3], None])
    ]

    # A host's command, from the other shard, before and after a rebirth.
    host.send("DCMD", data(255))
    assert edge.rows() == [("m1", -1)]
    edge.send("DBIRTH", birth("flow"))
    host.send("DCMD", data(255))
    assert edge.rows() == [("flow", 255)]

    assert host.client.publish("spBv1.0/STATE/scada", b'{"online":true,"timestamp":1}', 1) < 0x80
    assert json.loads(edge.client.message().payload) == {"online": True}
    faults.nothing_came("marker")

    # An unknown alias is reported, and is not rejected.
    assert edge.send("DDATA", encoded({"alias": 1, "int_value": 1}, {"alias": 9, "int_value": 2})) < 0x80
    assert edge.rows(2) == [("flow", 1), (None, 2)]
    fault = faults.message().payload.decode()
    assert "metrics[2].alias" in fault and "rebirth" in fault

    # A death changes nothing. A new session and a rejected birth end the device's aliases.
    edge.send("NDEATH", encoded())
    assert edge.name() == "flow"
    edge.send("NBIRTH", birth("uptime"))
    assert edge.name() is None
    edge.send("DBIRTH", birth("level"))
    assert edge.name() == "level"
    assert edge.send("DBIRTH", birth("other")[:-4]) == 0x99
    assert edge.name() is None


def test_each_message_of_a_burst_gets_the_birth_before_it(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    hook = {"webhook": {"url": receiver.url, "batch": {"max_messages": 500}}}
    broker = sluice(rules=rule_file(rules={"metrics": {"sql": METRICS, "actions": [hook]}}))
    edge, expected, burst = client(broker), [], b""
    for turn in range(30):
        names = ["flow", "level"][:: 1 if turn % 2 else -1]
        burst += edge.publish_packet("spBv1.0/plant/DBIRTH/edge/pump", birth(*names))
        for value in range(turn * -20, turn * -20 - 20, -1):
            burst += edge.publish_packet("spBv1.0/plant/DDATA/edge/pump", data(value))
            expected.append({"name": names[0], "value": value})
    edge.send(burst)

    def rows():
        return [row for request in list(receiver.accepted) for row in request.json]

    wait_for(lambda: len(rows()) >= len(expected))
    assert sorted(rows(), key=lambda row: -row["value"]) == expected


def test_births_survive_a_restart_and_are_closed_to_clients(sluice, client):
    broker = sluice({"retainer": {"max_payload_size": "4B"}}, rule_file())
    Edge(client, broker).send("DBIRTH", birth("flow"))
    [record] = broker.ctl_json("retainer", "topics", RECORDS)
    other = client(broker)
    other.publish(record, b"", 1, retain=True)
    other.subscribe(RECORDS)
    other.nothing_came("marker")
    broker.kill()
    broker.start()
    edge = Edge(client, broker)
    assert edge.name() == "flow"

    # A birth that comes while nothing is declared leaves no outdated names behind.
    for payloads in (None, PLANT):
        broker.write_rules("plant.yaml", rule_file(payloads)["plant.yaml"])
        broker.ask("rules reload")
        if not payloads:
            edge.send("DBIRTH", birth("level"))
    assert edge.name() is None


def test_a_birth_that_cannot_be_stored_is_reported(sluice, client):
    broker = sluice({"retainer": {"max_retained_messages": 1}}, rule_file())
    faults = client(broker)
    faults.publish("other", b"1", 1, retain=True)
    faults.subscribe("faults")
    assert Edge(client, broker).send("DBIRTH", birth("flow")) < 0x80
    assert b"max_retained_messages" in faults.message().payload


def test_a_full_disk_publishes_a_birth_and_ends_the_previous_names(sluice, client, tmp_path):
    disk = SmallDisk(sluice, tmp_path, rule_file())
    first, second = Edge(client, disk.broker), Edge(client, disk.broker, "second")
    second.client.unsubscribe("rows")
    reader = client(disk.broker, version=5)
    for edge in (first, second):
        edge.send("DBIRTH", birth("flow"))
    reader.publish("filler", "x")  # a refusal of its first message would disconnect it
    disk.fill()
    wait_for(lambda: reader.publish("filler", b"x" * 10_000, qos=1, retain=True) == 0x97, 20, "the full disk")
    reader.subscribe("spBv1.0/+/DBIRTH/#", "faults")

    assert first.send("DBIRTH", birth("level")) == 0
    received = {each.topic: each.payload for each in reader.receive(2)}
    assert received["spBv1.0/plant/DBIRTH/edge/pump"] == birth("level") and b"cannot be stored" in received["faults"]
    assert first.name() is None

    # A retained birth is refused as a whole.
    assert second.client.publish("spBv1.0/plant/DBIRTH/second/pump", birth("level"), 1, retain=True) == 0x97
    second.send("DDATA", data())
    assert first.rows() == [(None, 7)]


def test_a_node_without_room_for_another_node_s_birth_drops_the_previous_one(cluster, client):
    large = cluster("n1", rules=rule_file())
    small = cluster("n2", config={"retainer": {"max_retained_bytes": "1MB"}}, rules=rule_file())
    small.ask("cluster join", large.mesh, timeout=60)
    wait_for_nodes([large, small], 2)
    edge, moved = Edge(client, large), Edge(client, small)
    edge.client.unsubscribe("rows")
    assert moved.client.publish("filler", b"x" * 800_000, 1, retain=True) < 0x80
    edge.send("DBIRTH", birth("flow"))
    wait_for(lambda: moved.name() == "flow")
    edge.send("DBIRTH", birth("level", "x" * 400_000))
    wait_for(lambda: moved.name() is None)
    edge.send("DDATA", data())
    assert moved.rows() == [("level", 7)]


def test_a_validation_reads_the_names_of_aliases(sluice, client):
    checks = sql_validation("spBv1.0/+/DDATA/#", "payload.metrics[1].name = 'flow'")
    edge = Edge(client, sluice(rules=rule_file(schema_validation=checks)))
    edge.send("DBIRTH", birth("flow"))
    assert edge.name() == "flow"
    edge.send("DBIRTH", birth("level"))
    assert edge.send("DDATA", data()) == 0x99


def test_the_column_of_the_definitions_is_known_with_a_declaration(tmp_path):
    action = {"republish": {"topic": "rows", "payload": "${sparkplug_metrics}"}}
    rules = {
        "named": {"sql": 'SELECT sparkplug_metrics FROM "spBv1.0/#"', "actions": [action]},
        "all": {"sql": 'SELECT * FROM "spBv1.0/#"', "actions": [action]},
    }
    for payloads in (PLANT, None):
        (tmp_path / "plant.yaml").write_text(rule_file(payloads, rules)["plant.yaml"])
        result = run_sluice("rules", "check", tmp_path / "plant.yaml", check=False)
        text = result.stdout + result.stderr
        warnings = ["has a column `sparkplug_metrics`" in text, "${sparkplug_metrics} is not produced" in text]
        assert warnings == [not payloads] * 2, text


def test_an_edge_node_moves_to_another_node(cluster, client):
    only_data = {"plant": {"topics": "spBv1.0/+/DDATA/#", "format": "sparkplug"}}
    nodes = cores(cluster, "n1", "n2", config={"retainer": {"enable": False}}, rules=rule_file(only_data))
    for name, (old, new) in [("flow", nodes), ("level", nodes[::-1])]:
        edge = Edge(client, old)
        edge.send("DBIRTH", birth(name), qos=0)
        assert edge.name() == name
        edge.client.disconnect()
        moved = Edge(client, new)
        wait_for(lambda edge=moved, name=name: edge.name() == name)
        moved.client.disconnect()


def test_a_source_has_births_of_its_own(sluice, client):
    plant = sluice({"mqtt": {"mqueue_store_qos0": False}})
    broker = sluice(rules=source_rules(plant))
    wait_for_source(broker)
    local, remote = Edge(client, broker), Edge(client, plant)
    local.send("DBIRTH", birth("here"))
    remote.send("DBIRTH", birth("there"))
    remote.send("DDATA", data(-1))
    assert local.rows(2) == [("there", 0), ("there", -1)]
    assert local.name() == "here"

    # A birth at QoS 0 is missed while the node is down.
    broker.terminate()
    remote.send("DBIRTH", birth("missed"), qos=0)
    remote.client.ping()
    broker.start()
    wait_for_source(broker)
    local = Edge(client, broker)
    remote.send("DDATA", data(1))
    assert local.rows() == [(None, 1)] and local.name() == "here"
    broker.wait_for_output("A source may have missed Sparkplug births")
    remote.send("DBIRTH", birth("again"))
    remote.send("DDATA", data(2))
    assert local.rows(2) == [("again", 0), ("again", 2)]


def test_a_source_s_messages_count_as_checked_and_a_malformed_birth_is_reported(sluice, client):
    plant = sluice()
    broker = sluice(rules=source_rules(plant))
    wait_for_source(broker)
    local, remote = Edge(client, broker), Edge(client, plant)
    remote.send("DBIRTH", birth("flow"))
    remote.send("DBIRTH", birth("level")[:-4])
    remote.send("DDATA", data())
    assert local.rows(2) == [("flow", 0), (None, 7)]
    [status] = broker.ask("payloads show", "plant")["payloads"]
    assert (status["checked"], status["invalid"], status["rejected"]) == (3, 2, 0)
    assert {each["topic"].split("/")[2] for each in status["latest_errors"]} == {"DBIRTH", "DDATA"}


def test_past_messages_keep_their_names_after_a_rebirth(sluice, client):
    broker = sluice(rules=rule_file() | archive.archives(flow={"trigger": "spBv1.0/#"}))
    edge = Edge(client, broker)
    for value, names in enumerate([("flow", "level"), ("level", "flow")], 1):
        edge.send("DBIRTH", birth(*names))
        edge.send("DDATA", data(-value))
    assert edge.rows(2) == [("flow", -1), ("level", -2)]
    edge.send("DBIRTH", birth("later"))

    search = ["--topic", "spBv1.0/+/DDATA/#", "--where", "payload.metrics[1].name = 'flow'"]
    [row] = archive.published(archive.query(broker, *search))
    assert archive.payload(row) == data(-1)
    story = archive.trace(broker, row["id"])
    assert json.loads(story["payload_decoded"]["json"])["metrics"][0]["name"] == "flow"

    ended(broker, begin(broker, {"topic": "spBv1.0/+/DDATA/#"}, to_rule="metrics"))
    assert edge.rows(2) == [("flow", -1), ("level", -2)]


def test_a_replay_neither_changes_nor_uses_the_live_births(sluice, client):
    onward = [{"republish": {"topic": "spBv1.0/plant/${kind}/edge/pump", "payload": "${payload}"}}]
    forward = {"sql": "SELECT payload, nth(2, tokens(topic, '/')) AS kind FROM \"site/+\"", "actions": onward}
    failing = forward | {"sql": forward["sql"].replace("payload,", "payload, 1 div (qos - 1) AS broken,")}
    flow = archive.archives(flow={"trigger": "site/#"})
    broker = sluice(rules=rule_file(rules={"forward": failing}) | flow)
    edge = Edge(client, broker)
    for kind, payload in [("DBIRTH", birth("other")[:-4]), ("DBIRTH", birth("past")), ("DDATA", data())]:
        edge.client.publish(f"site/{kind}", payload, 1)
    archive.wait_until_written(broker)
    edge.send("DBIRTH", birth("live"))
    broker.write_rules("plant.yaml", rule_file(rules={"forward": forward})["plant.yaml"])
    broker.ask("rules reload")

    ended(broker, begin(broker, {"topic": "site/#"}, to_rule="forward"))
    assert edge.rows() == [(None, 7)] and edge.name() == "live"

    assert broker.ask("dlq replay")["replayed"] == 3
    # The truncated birth is no valid payload for the republish.
    assert {letter["cause"] for letter in broker.ask("dlq show")} == {"encode_payload"}
    assert edge.rows() == [(None, 7)] and edge.name() == "live"

    job = ended(broker, begin(broker, {"topic": "site/DBIRTH"}, to_topic="spBv1.0/plant/DBIRTH/edge/pump"))
    assert (job["replayed"], job["skipped"]) == (1, 1) and edge.name() == "live"


def test_a_dead_letter_keeps_its_names_after_a_rebirth(sluice, client):
    failing = {"sql": METRICS.replace("m.value AS", "1 div (m.value - 7) AS"), "actions": republish("rows")}
    broker = sluice(rules=rule_file(rules={"metrics": failing}))
    edge = Edge(client, broker)
    edge.send("DBIRTH", birth("flow"))
    edge.send("DDATA", data(7))
    edge.send("DBIRTH", birth("level"))
    wait_for(lambda: broker.ask("dlq show"))
    broker.write_rules("plant.yaml", rule_file()["plant.yaml"])
    broker.ask("rules reload")
    broker.ctl("dlq", "replay", "--action", "metrics")
    assert edge.rows() == [("flow", 7)]


@pytest.mark.parametrize(("name", "code"), [("flow", 0), ("level", 1)])
def test_an_inline_test_follows_its_births(tmp_path, name, code):
    inputs = [
        {"topic": "spBv1.0/g/DBIRTH/e/d", "payload": {"metrics": [{"name": "flow", "alias": 1, "datatype": "Int8"}]}},
        {"topic": "spBv1.0/g/DDATA/e/d", "payload": {"metrics": [{"alias": 1, "int_value": 255}]}},
    ]
    rule = {"sql": METRICS, "tests": [{"inputs": inputs, "expect": {"output": [{"name": name, "value": -1}]}}]}
    (tmp_path / "plant.yaml").write_text(rule_file(rules={"metrics": rule})["plant.yaml"])
    result = run_sluice("rules", "test", tmp_path / "plant.yaml", check=False)
    assert result.returncode == code, result.stdout + result.stderr


def test_a_state_message_is_json_under_a_filter_of_wildcards(sluice, client):
    rule = {"sql": 'SELECT payload.online AS online FROM "site/+/+/+"', "actions": republish("states")}
    payloads = {"plant": {"topics": "site/#", "format": "sparkplug"}}
    broker = sluice(rules={"site.yaml": to_yaml({"version": 1, "payloads": payloads, "rules": {"states": rule}})})
    watcher = client(broker)
    watcher.subscribe("states", qos=1)
    watcher.publish("site/spBv1.0/STATE/host", b'{"online": true}')
    assert json.loads(watcher.message().payload) == {"online": True}
