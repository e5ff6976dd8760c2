"""A message's `traceparent` and `tracestate` become headers of webhooks and Kafka records."""

import json

from support.cluster import cores
from support.servers import FAST, KafkaTarget, letters, rule_file, wait_for_counters
from support.waiting import wait_for

PARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
OTHER = PARENT.replace("4bf9", "aaaa")
SELECTING = '''SELECT payload, pub_props.'User-Property' AS properties FROM "in/#"'''


def hook(receiver, sql='SELECT payload FROM "in/#"', **keys):
    return rule_file("webhook", FAST | {"url": receiver.url} | keys, sql)


def publish(publisher, *parents):
    for parent in parents:
        properties = {0x26: [("tracestate", "a=1"), ("traceparent", parent)]} if parent else None
        publisher.publish("in/a", "x", qos=1, properties=properties)


def contexts(receiver, count):
    wait_for(lambda: len(receiver.accepted) == count)
    headers = [{name.lower(): value for name, value in request.headers.items()} for request in receiver.accepted]
    return [(each.get("traceparent"), each.get("tracestate")) for each in headers]


def test_a_stored_row_keeps_it_through_a_crash_and_an_edit(sluice, client, faulty_receiver):
    down, up = faulty_receiver(lambda request, number: 503), faulty_receiver()
    broker = sluice(rules=hook(down))
    publish(client(broker, version=5), PARENT, None, PARENT[:-1], OTHER)
    broker.kill()
    [(name, text)] = hook(up, body="${payload}").items()
    broker.write_rules(name, text)
    broker.start()
    assert contexts(up, 4) == [(PARENT, "a=1"), (None, None), (None, None), (OTHER, "a=1")]


def test_several_states_are_joined_and_cut(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=hook(receiver, 'SELECT 1 div payload.n AS n FROM "in/#"'))
    states = [("tracestate", state) for state in ("a=1", "long=" + "x" * 600 + ",b=2", "c=3")]
    publisher = client(broker, version=5)
    for n in (0, 1):
        publisher.publish("in/a", json.dumps({"n": n}), qos=1, properties={0x26: [("traceparent", PARENT), *states]})
    # The first message has become the rule's dead letter.
    letters(broker, 1)
    broker.write_rules(*hook(receiver).popitem())
    broker.ask("rules reload")
    broker.ctl("dlq", "replay")
    assert contexts(receiver, 2) == [(PARENT, "a=1,b=2,c=3")] * 2


def test_a_replicated_row_keeps_it_through_retries(cluster, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: 503 if number < 3 else None)
    for node in cores(cluster, "n1", "n2", "n3", rules=hook(receiver)):
        publish(client(node, version=5), PARENT)
    assert contexts(receiver, 3) == [(PARENT, "a=1")] * 3


def test_a_configured_header_wins_but_is_never_undefined(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    headers = {"Traceparent": "${payload.parent}", "tracestate": "${payload.state}"}
    publisher = client(sluice(rules=hook(receiver, headers=headers)), version=5)
    publish(publisher, None, PARENT)
    publisher.publish("in/a", json.dumps({"parent": OTHER}), qos=1, properties={0x26: [("traceparent", PARENT)]})
    assert contexts(receiver, 3) == [(None, None), (PARENT, "a=1"), (OTHER, None)]


def test_a_batch_of_several_rows_has_none(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules=hook(receiver, batch={"max_messages": 2, "max_wait": "1m"}))
    publish(client(broker, version=5), PARENT, OTHER)
    assert contexts(receiver, 1) == [(None, None)]


def test_each_kafka_record_has_it_once(sluice, client, closing):
    target = closing(KafkaTarget())
    for number, keys in enumerate([{}, {"kafka_headers": "${properties}"}], 1):
        broker = sluice(rules=rule_file("kafka", target.action | keys, SELECTING))
        publish(client(broker, "device", version=5), PARENT, None, "invalid")
        wait_for_counters(broker, "kafka_producer:out~1", success=3)
        records = target.server.records("flow")
        parents = [[value for name, value in record.headers if name == "traceparent"] for record in records]
        assert sorted(parents) == [[]] * 2 * number + [[PARENT.encode()]] * number
    assert all(("tracestate", b"a=1") in record.headers for record in records if "traceparent" in dict(record.headers))
