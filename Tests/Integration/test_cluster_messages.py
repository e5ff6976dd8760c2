"""What crosses a link is what was published."""

import random

import pytest

from support.cluster import join, wait_for_nodes
from support.waiting import wait_for

EXPIRY, RETAIN_AS_PUBLISHED = 0x02, 0x08


@pytest.mark.parametrize("level", [{}, {"SLUICE_CLUSTER__FEATURE_LEVEL": "4"}], ids=["same version", "older version"])
def test_bursts_of_messages_that_differ_in_one_thing_arrive_as_they_were_sent(cluster, client, level):
    """Links leave out what a message has in common with the one before. The sizes are those at which that ends."""
    seed = random.randrange(1 << 32)
    chance = random.Random(seed)
    there, here = cluster("n1", env=level), cluster("n2")
    join(here, there)
    wait_for_nodes([here, there], 2)
    publisher, subscriber, member = client(here, version=5), client(there, version=5), client(there, version=5)
    member.subscribe("$share/g/t/group")
    subscriber.subscribe("t/#", "ready", qos=1, options=RETAIN_AS_PUBLISHED)
    wait_for(lambda: all(publisher.publish(name, qos=1) == 0 for name in ("ready", "t/ready")), 10, "the routes")
    while subscriber.message().topic != "t/ready":
        pass
    choices = {
        "topic": ["t", "t/a", "t/b", "t/group", "t/温度", "t/" + "x" * 253, "t/" + "x" * 254],
        "qos": [0, 1],
        "retain": [False, False, True],
        "properties": [{}, {}, {}, {0x03: "text/plain"}, {EXPIRY: 1000}],
    }
    now = {name: values[0] for name, values in choices.items()}
    for _ in range(200):
        burst, sent = b"", []
        for _ in range(20):
            name = chance.choice(list(choices))
            now[name] = chance.choice(choices[name])
            payload = chance.randbytes(chance.choices([0, 1, 256, 65_535, 65_536], [30, 30, 30, 1, 1])[0])
            burst += publisher.publish_packet("for/nobody") * chance.choices([0, 126, 127], [30, 1, 1])[0]
            burst += publisher.publish_packet(payload=payload, identifier=publisher.identifier(), **now)
            sent.append((now["qos"], now["topic"], payload, now["retain"], set(now["properties"])))
        publisher.send(burst)
        publisher.ping()
        got = [(m.qos, m.topic, m.payload, m.retain, set(m.properties)) for m in subscriber.receive(len(sent))]
        # Order holds for each QoS.
        assert sorted(got, key=lambda m: m[0]) == sorted(sent, key=lambda m: m[0]), f"seed {seed}"
        shared = [payload for _, topic, payload, *_ in sent if topic == "t/group"]
        assert [m.payload for m in member.receive(len(shared))] == shared, f"seed {seed}"
