"""MQTT sources against Mosquitto: one subscriber, and no acknowledgement before the rows are stored."""

import json
import re

import pytest

from support.api import API, serve
from support.broker import free_port, merge, run_sluice, to_yaml
from support.cluster import alarms, cores
from support.killing import Publisher
from support.mosquitto import Mosquitto
from support.mqtt import encode_properties, packet, text
from support.mqtt_cloud import Cloud
from support.servers import FAST, wait_for_alarm
from support.terminal import table_rows
from support.waiting import wait_for

FROM = 'FROM "$bridges/mqtt:down"'


@pytest.fixture
def remote(closing):
    return closing(Mosquitto()).start()


def rules(remote, *actions, topic="down/#", connector=None, source=None, **rule):
    document = {
        "version": 1,
        "connectors": {"mqtt": {"central": {"server": f"127.0.0.1:{remote.port}"} | (connector or {})}},
        "sources": {"mqtt": {"down": {"connector": "central", "parameters": {"topic": topic}} | (source or {})}},
        "rules": {"in": {"sql": f"SELECT * {FROM}", "actions": list(actions)} | rule},
    }
    return {"in.yaml": to_yaml(document) + "\n"}


def source(node):
    return node.ask("sources list")[0]


def listed(node):
    return table_rows(node.ctl("sources", "list").stdout)[0]


def wait_for_status(node, status="connected"):
    wait_for(lambda: source(node)["status"] == status, what=lambda: f"{status}: {source(node)}")


def edit(node, files):
    node.write_rules("in.yaml", files["in.yaml"])
    node.ask("rules reload")


def hook(receiver, **keys):
    return {"webhook": merge(FAST, {"url": receiver.url, "batch": {"max_messages": 500}} | keys)}


def numbers(receiver):
    """In the order of their first arrival."""
    return list(dict.fromkeys(int(row["payload"]) for request in list(receiver.accepted) for row in request.json))


def client_ids(remote):
    return re.findall(r" as (sluice:down:\w+)", remote.log)


def test_a_rule_reads_the_columns_and_republishes(sluice, client, remote):
    action = {"republish": {"topic": "local/${topic}", "payload": "${.}", "qos": 1}}
    broker = sluice(rules=rules(remote, action, connector={"proto_ver": "v5"}))
    reader = client(broker)
    reader.subscribe("local/#", qos=1)
    wait_for_status(broker)
    client(remote, version=5).publish("down/温度", "21", qos=2, retain=True, properties={0x26: [("a", "b")]})
    row = json.loads(reader.message().payload)
    assert {key: row[key] for key in ("event", "server", "topic", "payload", "qos", "dup", "retain")} == {
        "event": "$bridges/mqtt:down",
        "server": f"127.0.0.1:{remote.port}",
        "topic": "down/温度",
        "payload": "21",
        "qos": 1,
        "dup": False,
        "retain": True,
    }
    assert (row["pub_props"]["User-Property"], len(row["id"])) == ({"a": "b"}, 32)
    assert abs(row["message_received_at"] - row["timestamp"]) < 60_000
    wait_for(lambda: listed(broker)["Status"] == "connected" and listed(broker)["Received"] == "1")


def test_no_message_is_lost_when_the_node_or_the_other_broker_ends(sluice, faulty_receiver, remote):
    receiver = faulty_receiver()
    broker = sluice(rules=rules(remote, hook(receiver)))
    wait_for_status(broker)
    publisher = Publisher(remote, "p", "down/a", 1, rate=1000, size=12)
    publisher.start()
    for victim in (broker, broker, remote, broker):
        goal = len(numbers(receiver)) + 200
        wait_for(lambda goal=goal: len(numbers(receiver)) > goal, 60)
        if victim is remote:
            remote.stop()
            wait_for_alarm(broker, "source_disconnected/mqtt:down", "onnection refused")
        else:
            broker.kill()
        victim.start()
    publisher.finish()
    count = publisher.next
    wait_for(lambda: len(numbers(receiver)) == count, 60, lambda: f"{count}, have {len(numbers(receiver))}")
    assert numbers(receiver) == list(range(count))
    assert (len(set(client_ids(remote))), alarms(broker)) == (1, [])


def test_one_node_subscribes_and_another_takes_over(cluster, faulty_receiver, remote):
    receiver = faulty_receiver()
    nodes = cores(cluster, "n1", "n2", "n3")
    edit(nodes[0], rules(remote, hook(receiver, buffer={"replicate": "always"})))

    def statuses():
        return [found[0]["status"] for node in nodes if (found := node.ask("sources list"))]

    wait_for(lambda: sorted(statuses()) == ["connected", "standby", "standby"], what=statuses)
    publisher = Publisher(remote, "p", "down/a", 1, rate=500, size=12)
    publisher.start()
    wait_for(lambda: len(numbers(receiver)) > 300)
    nodes.pop(wait_for(lambda: "connected" in (found := statuses()) and found).index("connected")).kill()
    goal = publisher.next + 300
    wait_for(lambda: len(numbers(receiver)) > goal, 60)
    publisher.finish()
    count = publisher.next
    wait_for(lambda: len(numbers(receiver)) == count, 60)
    assert numbers(receiver) == list(range(count))
    wait_for(lambda: sorted(statuses()) == ["connected", "standby"], what=statuses)
    assert len(set(client_ids(remote))) == 1


@pytest.mark.parametrize("rule", ["in", "next"])
def test_a_full_buffer_holds_the_messages_at_the_other_broker(sluice, client, faulty_receiver, remote, rule):
    receiver = faulty_receiver()
    blocking = hook(receiver, buffer={"max_bytes": "64KB", "on_full": "block"})
    files = rules(remote, blocking if rule == "in" else {"republish": {"topic": "local"}})
    files["next.yaml"] = json.dumps({"rules": {"next": {"sql": 'SELECT * FROM "local"', "actions": [blocking]}}})
    broker = sluice(rules=files)
    wait_for_status(broker)
    broker.ask("sinks pause", rule)
    client(remote).publish_all("down/a", [str(n) for n in range(3000)], 1)
    wait_for(lambda: "buffer space" in (source(broker)["status_reason"] or ""))
    assert source(broker)["received"] < 3000
    broker.ask("sinks resume", rule)
    wait_for(lambda: numbers(receiver) == list(range(3000)), 60, lambda: f"{len(numbers(receiver))} rows")


def test_edits_lose_nothing_and_end_the_old_subscription(sluice, client, faulty_receiver, remote):
    receiver = faulty_receiver()
    broker = sluice(rules=rules(remote, hook(receiver)))
    publisher = client(remote)
    for number, change in enumerate([{"enable": False}, {"source": {"enable": False}}]):
        wait_for_status(broker)
        edit(broker, rules(remote, hook(receiver), **change))
        wait_for_status(broker, "stopped")
        publisher.publish("down/a", str(number), qos=1)
        edit(broker, rules(remote, hook(receiver)))
    wait_for(lambda: numbers(receiver) == [0, 1])

    broker.terminate()
    broker.write_rules("in.yaml", rules(remote, hook(receiver), topic="other")["in.yaml"])
    wait_for_status(broker.start())
    publisher.publish("other", "2", qos=1)
    wait_for(lambda: numbers(receiver) == [0, 1, 2])
    publisher.publish("down/a", "3", qos=1)
    publisher.publish("other", "4", qos=1)
    wait_for(lambda: 4 in numbers(receiver))
    assert numbers(receiver) == [0, 1, 2, 4]


def test_a_source_continues_another_clients_session_and_survives_a_rename(sluice, client, faulty_receiver, remote):
    earlier, publisher, receiver = client(remote, "bridge", clean=False), client(remote), faulty_receiver()
    earlier.subscribe("down/#", qos=2)
    earlier.disconnect()
    publisher.publish("down/a", "0", qos=2)
    broker = sluice(rules=rules(remote, hook(receiver), source={"clientid": "bridge"}))
    wait_for(lambda: numbers(receiver) == [0])
    renamed = rules(remote, hook(receiver), topic="other", source={"clientid": "bridge"})["in.yaml"]
    edit(broker, {"in.yaml": renamed.replace("down", "renamed")})
    wait_for_status(broker)
    publisher.publish("other", "1", qos=1)
    wait_for(lambda: numbers(receiver) == [0, 1])
    publisher.publish("down/a", "2", qos=1)
    publisher.publish("other", "3", qos=1)
    wait_for(lambda: 3 in numbers(receiver))
    assert numbers(receiver) == [0, 1, 3]


def test_a_lost_session_is_reported_after_a_restart_of_either_side(sluice, closing):
    remote = closing(Mosquitto("persistence false")).start()
    broker = sluice(rules=rules(remote))
    wait_for_status(broker)
    broker.terminate()
    wait_for_status(broker.start())
    assert (alarms(broker), source(broker)["sessions_lost"]) == ([], 0)
    broker.terminate()
    remote.stop()
    remote.start()
    wait_for_alarm(broker.start(), "source_session_lost/mqtt:down", "enable persistence")
    wait_for_status(broker)
    remote.stop()
    remote.start()
    wait_for(lambda: (row := listed(broker))["Sessions lost"] == "2" and "lost its session" in row.get("Reason", ""))
    assert listed(broker)["Received"] == "0"


def test_an_invalid_property_is_removed(sluice, client, closing):
    """Debian 12's Mosquitto forwards a response topic with a wildcard. Debian 13's refuses it, so a mock sends it."""
    properties = encode_properties({0x08: "reply/#", 0x03: "text/plain"})
    cloud = closing(Cloud(greeting=packet(3, 2, text("down/a") + bytes([0, 1]) + properties + b"1"), level=5))
    action = {"republish": {"topic": "local", "payload": "${pub_props}", "qos": 1, "retain": True}}
    broker = sluice(rules=rules(cloud, action, connector={"proto_ver": "v5"}))
    wait_for(lambda: cloud.acknowledged == [1])
    reader = client(broker)
    reader.subscribe("local", qos=1)
    assert json.loads(reader.message().payload) == {"Content-Type": "text/plain", "User-Property": {}}
    broker.wait_for_output("removed an invalid property")


def test_an_unreadable_message_is_counted_and_a_refused_bridge_is_shown(sluice, closing):
    topics = [b"down/a", b"down/#", b"\xff", b"", b"down/b"]
    greeting = b"".join(packet(3, 2, text(topic) + bytes([0, n + 1]) + b"x") for n, topic in enumerate(topics))
    cloud = closing(Cloud(greeting=greeting))
    broker = sluice(rules=rules(cloud, {"republish": {"topic": "${topic}"}}))
    wait_for(lambda: cloud.acknowledged == [1, 2, 3, 4, 5])
    assert (source(broker)["received"], source(broker)["dropped"], cloud.levels) == (2, 3, [5, 0x84, 4] * 2)
    assert "without bridge mode" in source(broker)["status_reason"]


@pytest.mark.parametrize("outage, levels", [(1, [5, 4, 5]), (2, [5, 4, 5]), (3, [5, 4, 5, 4, 5])])
def test_connections_that_an_outage_closes_do_not_end_in_version_4(sluice, faulty_receiver, closing, outage, levels):
    cloud = closing(Cloud(level=5, outage=outage))
    wait_for_status(sluice(rules=rules(cloud, hook(faulty_receiver()), connector={"bridge_mode": False})))
    assert cloud.levels == levels


def test_a_session_of_version_4_continues_with_the_same_retain_flags(sluice, client, remote, faulty_receiver):
    receiver = faulty_receiver()
    live = {"sql": f"SELECT payload {FROM} WHERE retain = false"}
    broker = sluice(rules=rules(remote, hook(receiver), connector={"proto_ver": "v4"}, **live))
    wait_for_status(broker)
    publisher = client(remote)
    for number in (1, 2):
        broker.terminate()
        broker.write_rules("in.yaml", rules(remote, hook(receiver), **live)["in.yaml"])
        publisher.publish("down/a", str(number), qos=1, retain=True)
        broker.start()
        wait_for(lambda number=number: numbers(receiver) == [1, 2][:number])
    assert re.findall(r" as sluice:down:\w+ \(p(\d)", remote.log) == ["2", "5", "5"]


@pytest.mark.parametrize("version", ["v4", "v5", "auto"])
def test_retained_messages_follow_updates_and_deletions(sluice, client, remote, version):
    def retained():
        reader = client(broker)
        reader.subscribe("down/#")
        reader.ping()
        return {message.topic: message.payload for message in reader.messages if message.retain}

    publisher = client(remote)
    publisher.publish("down/a", "1", qos=1, retain=True)
    broker = sluice(rules=rules(remote, {"republish": {"topic": "${topic}"}}, connector={"proto_ver": version}))
    wait_for(lambda: retained() == {"down/a": b"1"})
    for topic, payload, retain in [("down/a", "2", True), ("down/a", "live", False), ("down/b", "3", True)]:
        publisher.publish(topic, payload, qos=1, retain=retain)
    wait_for(lambda: retained() == {"down/a": b"2", "down/b": b"3"})
    publisher.publish("down/a", "", qos=1, retain=True)
    wait_for(lambda: retained() == {"down/b": b"3"})
    broker.terminate()
    publisher.publish("down/b", "4", retain=True)
    broker.start()
    wait_for(lambda: retained() == {"down/b": b"4"})


def test_a_refused_subscription_raises_an_alarm(sluice):
    remote = sluice({"mqtt": {"wildcard_subscription": False}})
    broker = sluice(rules=rules(remote, connector={"proto_ver": "v4"}))
    wait_for_alarm(broker, "source_disconnected/mqtt:down")
    edit(broker, rules(remote, topic="down"))
    wait_for_status(broker)
    assert alarms(broker) == []


def test_two_clients_with_one_id_are_reported(sluice, remote, tmp_path):
    sites = [sluice(rules=rules(remote, source={"clientid": "same"})) for _ in range(2)]
    wait_for(lambda: any("may have the same client id" in site.output for site in sites))
    action = {"mqtt": {"server": f"127.0.0.1:{remote.port}", "username": "other", "topic": "up", "clientid": "same"}}
    (tmp_path / "r.yaml").write_text(rules(remote, action, source={"clientid": "same"})["in.yaml"])
    result = run_sluice("rules", "check", tmp_path / "r.yaml", check=False)
    assert (result.returncode, "has this client id" in result.stdout + result.stderr) == (1, True)


def test_a_loop_between_a_file_and_the_api_is_reported(sluice, remote):
    node = serve(sluice, rules=rules(remote, {"republish": {"topic": "${payload.topic}"}}))
    action = {"mqtt": {"server": f"127.0.0.1:{remote.port}", "topic": "down/${topic}"}}
    rule = node.api.post("rules", {"id": "out", "sql": 'SELECT * FROM "a/b"', "actions": [action]}, status=201)
    assert "and loop: out → in → out" in rule["problems"][0]
    node.wait_for_output("part of a bridge loop")


def test_two_sites_with_the_same_rules_have_a_session_each(sluice, client, remote):
    sites = [sluice(rules=rules(remote)) for _ in range(2)]
    for site in sites:
        wait_for_status(site)
    client(remote).publish("down/a", "1", qos=1)
    wait_for(lambda: [site.rule("in")["matched"] for site in sites] == [1, 1])
    assert len(set(client_ids(remote))) == 2


def test_an_archive_records_a_sources_messages_and_rules_try_reads_them(sluice, client, remote):
    broker = sluice(rules=rules(remote, {"archive": {"folder": "flow"}}))
    wait_for_status(broker)
    client(remote).publish("down/a", "1", qos=1)
    wait_for(lambda: broker.sink("archive:in~1")["success"] == 1)
    node = ["--config", broker.config, "--json"]
    query = run_sluice("archive", "query", "--event", "$bridges/mqtt:down", *node).stdout
    steps = json.loads(run_sluice("trace", "message", re.search(r'"id": ?"(\w+)"', query)[1], *node).stdout)["steps"]
    assert [(step["subject"], step["outcome"]) for step in steps[:2]] == [
        ("$bridges/mqtt:down", "published"),
        ("in", "passed"),
    ]
    broker.terminate()
    result = run_sluice("rules", "try", f"SELECT topic {FROM}", "--from", broker.data / "archive/flow")
    assert '{"topic":"down/a"}' in result.stdout


def without_rules(files):
    return {"in.yaml": files["in.yaml"].partition("rules:")[0]}


def test_a_source_without_a_rule_connects_only_until_it_has_a_session(sluice, client, faulty_receiver, closing):
    remote, receiver = closing(Mosquitto("use_username_as_clientid true\nlog_type all")).start(), faulty_receiver()
    will = {"topic": "state", "payload": "off", "online_payload": "on", "retain": True}
    copy = {"republish": {"topic": "local/${topic}", "retain": "${retain}"}}
    files = rules(remote, hook(receiver), copy, connector={"username": "edge", "will": will})
    watcher = client(remote, username="watcher")
    watcher.subscribe("state")
    broker = sluice(rules=without_rules(files))
    wait_for_status(broker)
    watcher.nothing_came("sync")
    edit(broker, files)
    wait_for_status(broker)
    assert watcher.message().payload == b"on"
    assert "$share/" not in remote.log, "the early connection has left a session"
    edit(broker, without_rules(files))
    assert watcher.message().payload == b"off"
    watcher.publish("down/a", "0", qos=1)
    wait_for_status(broker, "stopped")
    edit(broker, files)
    wait_for(lambda: numbers(receiver) == [0])
    assert (source(broker)["sessions_lost"], remote.log.count(" as edge ")) == (0, 3)


def test_a_source_without_a_rule_shows_an_outage(sluice, remote):
    broker = sluice(rules=without_rules(rules(remote)))
    wait_for_status(broker)
    remote.stop()
    wait_for_status(broker, "disconnected")


def test_a_source_without_a_rule_leaves_the_session_of_its_client_id_offline(sluice, client, faulty_receiver, closing):
    remote, receiver = closing(Mosquitto("queue_qos0_messages true")).start(), faulty_receiver()
    predecessor = client(remote, "fixed", clean=False)
    predecessor.subscribe("down/#", qos=1)
    predecessor.disconnect()
    wait_for(lambda: "fixed disconnected" in remote.log)
    client(remote).publish("down/a", "0")
    files = rules(remote, hook(receiver), connector={"clientid": "fixed"})
    unused = to_yaml({"actions": {"mqtt": {"up": {"connector": "central", "parameters": {"topic": "up"}}}}})
    broker = sluice(rules={"in.yaml": without_rules(files)["in.yaml"] + unused + "\n"})
    assert source(broker)["status"] == "stopped"
    edit(broker, files)
    wait_for(lambda: numbers(receiver) == [0])
    assert remote.log.count(" as fixed ") == 2


def test_the_api_manages_sources(sluice, client, remote):
    port = free_port()
    node = serve(sluice, config={"prometheus": {"listen": f"127.0.0.1:{port}"}})
    api, rule = node.api, {"id": "r", "sql": f"SELECT * {FROM}"}
    body = {"type": "mqtt", "name": "down", "connector": "c", "parameters": {"topic": "down/#"}}
    assert api.error("POST", "rules", rule)[0] == 400
    api.post("connectors", {"type": "mqtt", "name": "c", "server": f"127.0.0.1:{remote.port}"}, status=201)
    api.post("sources_probe", body, status=204)
    assert api.post("sources", body, status=201)["status_reason"] == "no enabled rule reads it"
    wait_for(lambda: api.get("sources/mqtt:down")["status"] == "connected")
    api.post("rules", rule, status=201)
    wait_for(lambda: api.get("sources/mqtt:down")["status"] == "connected")
    client(remote).publish("down/a", "1", qos=1)
    wait_for(lambda: api.get("sources/mqtt:down/metrics")["metrics"]["received"] == 1)
    assert 'sluice_source_received_total{id="mqtt:down"} 1' in API(port).get("/metrics")
    assert (api.get("sources")[0]["rules"], api.get("connectors/mqtt:c")["sources"]) == (["r"], ["down"])
    assert api.error("DELETE", "sources/mqtt:down")[0] == api.error("DELETE", "connectors/mqtt:c")[0] == 400
    for path in ("rules/r", "sources/mqtt:down", "connectors/mqtt:c"):
        api.delete(path)
    assert node.ask("sources list") == []


@pytest.mark.parametrize(
    ("local", "sent", "subscribed", "server", "loops"),
    [
        ("#", "${topic}", "#", "central", True),
        ("a/#", "${topic}", "$share/g/a/+", "CENTRAL:1883", True),
        ("up/#", "${topic}", "down/#", "central", False),
        ("a/#", "site/${topic}", "a/#", "central", False),
        ("#", "${topic}", "#", "elsewhere", False),
    ],
)
def test_a_bridge_loop_is_reported_at_load(tmp_path, local, sent, subscribed, server, loops):
    (tmp_path / "r.yaml").write_text(f"""
connectors: {{mqtt: {{c: {{server: central}}}}}}
sources: {{mqtt: {{down: {{connector: c, parameters: {{topic: "{subscribed}"}}}}}}}}
rules:
  out: {{sql: 'SELECT * FROM "{local}" WHERE qos > 0', actions: [mqtt: {{server: "{server}", topic: "{sent}"}}]}}
  in: {{sql: 'SELECT * {FROM}', actions: [republish: {{topic: "${{topic}}"}}]}}
""")
    result = run_sluice("rules", "check", tmp_path / "r.yaml")
    assert ("through the source mqtt:down and loop: out → in → out" in result.stdout + result.stderr) == loops


def test_a_misspelt_source_is_an_error(tmp_path, remote):
    (tmp_path / "r.yaml").write_text(rules(remote)["in.yaml"].replace("mqtt:down", "mqtt:dwon"))
    result = run_sluice("rules", "check", tmp_path / "r.yaml", check=False)
    assert (result.returncode, 'did you mean "mqtt:down"?' in result.stdout + result.stderr) == (1, True)
