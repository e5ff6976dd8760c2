"""EMQX's topic extensions as the configuration file switches them on: delayed, exclusive, rewrite, automatic subscriptions."""

import json

import pytest

from support.access import suback
from support.mqtt import PUBACK, PUBREC, Closed
from support.waiting import wait_for


def test_delayed_messages_are_listed_deleted_and_published(sluice, client):
    broker = sluice({"delayed": {"max_delayed_messages": 3}})
    reader, sender = client(broker), client(broker, "sender")
    reader.subscribe("late/#", qos=1)
    for topic in ("$delayed/1/late/a", "$delayed/600/late/b", "$delayed/600/late/c"):
        sender.publish(topic, b"x", qos=1)
    status = json.loads(broker.ctl("delayed", "status", "--json").stdout)
    assert status["enable"] is True and status["max_delayed_messages"] == 3
    assert reader.message().topic == "late/a"
    listed = json.loads(broker.ctl("delayed", "list", "--json").stdout)
    # Messages that are due in the same millisecond have no order of their own.
    assert sorted((m["topic"], m["from_clientid"], m["delayed_interval"]) for m in listed) == [
        ("late/b", "sender", 600), ("late/c", "sender", 600)]
    broker.ctl("delayed", "delete", next(m["msgid"] for m in listed if m["topic"] == "late/b"))
    broker.ctl("delayed", "delete", "late/c")
    assert broker.ctl("delayed", "delete", "late/c", check=False).returncode == 4
    assert "No delayed messages" in broker.ctl("delayed", "list").stdout


@pytest.mark.parametrize("qos", [1, 2])
def test_an_mqtt_3_message_beyond_the_delayed_limit_is_not_acknowledged(sluice, client, qos):
    broker = sluice({"delayed": {"max_delayed_messages": 1}})
    sender = client(broker, "sender", clean=False)
    sender.publish("$delayed/600/first", b"x", qos=qos)
    sender.publish("$delayed/600/dropped", b"x")
    sender.ping()
    with pytest.raises(Closed):
        sender.send(sender.publish_packet("$delayed/600/second", b"x", qos, identifier=9))
        sender.reply(PUBACK if qos == 1 else PUBREC, 9)
    broker.ctl("delayed", "delete", "first")
    sender = client(broker, "sender", clean=False)
    sender.send(sender.publish_packet("$delayed/600/second", b"x", qos, identifier=9, duplicate=True))
    sender.reply(PUBACK if qos == 1 else PUBREC, 9)
    assert [each["topic"] for each in broker.ctl_json("delayed", "list")] == ["second"]


def test_system_topics_are_the_brokers_unless_a_rule_names_them(sluice, client, tmp_path):
    with_rules = tmp_path / "acl.yaml"
    with_rules.write_text('- {permission: allow, who: all, topics: ["$SYS/ours/#", "#"]}\n')
    for config, expected in ({}, 0x90), ({"authorization": {"sources": [{"type": "file", "path": str(with_rules)}]}}, 0):
        broker = sluice(config)
        reader, sender = client(broker, version=5), client(broker, version=5)
        reader.subscribe("$SYS/ours/+", qos=1)
        assert sender.publish("$SYS/ours/a", b"x", qos=1) == expected
        assert sender.publish("ordinary", b"x", qos=1) in (0, 0x10)


def test_rewrite_auto_subscribe_and_exclusive_come_from_the_configuration(sluice, client):
    broker = sluice({
        "mqtt": {"exclusive_subscription": True},
        "rewrite": [{"action": "publish", "source_topic": "x/#", "re": "^x/(.+)$", "dest_topic": "inbox/$1"}],
        "auto_subscribe": {"topics": [{"topic": "inbox/${clientid}", "qos": 1}]},
    })
    receiver, sender = client(broker, "receiver"), client(broker, "sender")
    sender.publish("x/receiver", b"hello", qos=1)
    assert receiver.message().topic == "inbox/receiver"
    receiver.subscribe("$exclusive/alone", qos=0)
    wait_for(lambda: "topic:alone -> ClientId:receiver" in broker.ctl("exclusive", "list").stdout, 5, "the exclusive one")


def test_a_rewrite_rule_with_a_wrong_expression_stops_the_start(sluice):
    broker = sluice({"rewrite": [{"source_topic": "x", "re": "(", "dest_topic": "y"}]}, run=False)
    broker.launch()
    assert broker.exit_code() != 0
    assert "rewrite.1.re" in broker.output


@pytest.mark.parametrize("inner, code", [("a", 0), ("$SYS/brokers/a", 0x90), ("$share/g/a", 0x90)])
@pytest.mark.parametrize("action, destination", [("all", "$1"), ("publish", "$delayed/0/$1"), ("subscribe", "$share/g/$1")])
def test_what_a_client_writes_inside_a_topic_is_no_prefix_after_rewriting(sluice, client, action, destination, inner, code):
    broker = sluice({"rewrite": [{"action": action, "source_topic": "x/#", "re": "^x/(.+)$", "dest_topic": destination}]})
    opened = client(broker, version=5)
    if action != "publish":
        assert (suback(opened, "x/" + inner)[0] < 0x80) == (code == 0)
    if action != "subscribe":
        assert opened.publish("x/" + inner, qos=1) == code


def test_the_topic_behind_a_delay_is_rewritten(sluice, client):
    broker = sluice({"rewrite": [{"source_topic": "#", "re": "^(.+)$", "dest_topic": "${username}/$1"}]})
    al, bob = client(broker, username="al"), client(broker, username="bob")
    al.subscribe("x", "bob/x")
    bob.subscribe("x")
    for topic in ("$delayed/0/bob/x", "$delayed/0/x"):
        al.publish(topic, b"al's", qos=1)
    assert {m.topic for m in al.receive(2)} == {"al/bob/x", "al/x"}
    bob.nothing_came("mark")


def test_an_automatic_subscription_leaves_the_clients_own_as_it_is(sluice, client):
    broker = sluice({"auto_subscribe": {"topics": [{"topic": "to/${clientid}", "qos": 0}]}})
    kept = {0x11: 1000}
    first = client(broker, "c", version=5, properties=kept)
    first.subscribe("to/c", qos=1, properties={0x0B: 9})
    first.disconnect()
    again = client(broker, "c", version=5, clean=False, properties=kept)
    client(broker).publish("to/c", qos=1)
    message = again.message()
    assert (message.qos, message.properties[0x0B]) == (1, [9])


def test_automatic_subscriptions_are_no_more_than_a_client_may_have(sluice, client):
    """Each connection comes from another port; those of the connections before go."""
    topics = [{"topic": f"{name}/${{port}}"} for name in "abc"]
    broker = sluice({"mqtt": {"max_subscriptions": 2}, "auto_subscribe": {"topics": topics}})
    for _ in range(4):
        last = client(broker, "c", clean=False)
        port = last.sock.getsockname()[1]
        last.disconnect()
    assert {entry["topic"] for entry in broker.ctl_json("subscriptions", "list")} == {f"a/{port}", f"b/{port}"}


def test_a_delayed_message_that_has_expired_is_not_delivered(sluice, client):
    """[MQTT-3.3.2-5]"""
    broker = sluice({"node": {"shards": 1}})
    reader, sender = client(broker), client(broker, version=5)
    reader.subscribe("late")
    sender.publish("$delayed/2/late", b"expired", qos=1, properties={0x02: 1})
    sender.publish("$delayed/2/late", b"in time", qos=1, properties={0x02: 60})
    assert reader.message().payload == b"in time"
    reader.nothing_came("mark")


def test_no_local_holds_for_a_delayed_message_after_a_reconnect(sluice, client):
    """[MQTT-3.8.3-3]"""
    broker = sluice({"node": {"shards": 1}})
    first = client(broker, "c", version=5)
    first.publish("$delayed/1/late", b"own", qos=1)
    first.disconnect()
    again = client(broker, "c", version=5)
    again.subscribe("late", options=0x04)
    client(broker).publish("$delayed/1/late", b"another's", qos=1)
    assert again.message().payload == b"another's"
    again.nothing_came("mark")
