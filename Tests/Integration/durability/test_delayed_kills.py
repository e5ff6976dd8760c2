"""Delayed messages when a node is killed in the moment in which they fall due: all come, and those of QoS 2 once."""

import os
import random
import time
from collections import Counter

from support.cluster import join
from support.disk import ENDLESS
from support.killing import Subscriber
from support.mqtt import Client, unique
from support.sizes import size
from support.waiting import wait_for

ROUNDS = size(1, 4, "DELAYED_KILLS")
# Of a round, all due together: a node publishes 500 in one turn of its loop.
TWICE_AT_MOST, RETAINED, ONCE = 400, 400, 1600
MESSAGES = TWICE_AT_MOST + RETAINED + ONCE
END = 999_999_999_999


class Receivers:
    """Persistent sessions by whom each message is to reach once: a client, or a shared group."""

    def __init__(self, topic):
        self.topic, self.members = topic, {}

    def add(self, name, broker, filter=None, hops=False, identified=False) -> Subscriber:
        subscriber = Subscriber(broker, unique(name), self.topic, 2, hops)
        with subscriber.connect() as client:
            client.subscribe(filter or self.topic, f"{self.topic}/end", qos=2)
            client.disconnect()
        if identified:
            # Twice, with identifiers: its copies have records of their own.
            with Client(broker.port, subscriber.client_id, version=5, clean=False, properties={0x11: 3600}) as client:
                client.subscribe(self.topic, qos=2, properties={0x0B: 1})
                client.subscribe(f"{self.topic}/#", qos=2, properties={0x0B: 2})
                client.disconnect()
        self.members.setdefault(name, []).append(subscriber)
        return subscriber

    def check(self, count, *brokers) -> None:
        """All of `count` messages have come, and none of QoS 2 twice."""
        everybody = [subscriber for members in self.members.values() for subscriber in members]
        for subscriber in everybody:
            if not subscriber.is_alive():
                subscriber.start()
        # Due after all others, so it is published behind them.
        with Client(brokers[0].port, unique("end")) as publisher:
            publisher.publish(f"$delayed/1/{self.topic}/end", b"%012d" % END, qos=2)
        output = lambda: "\n".join(broker.output for broker in brokers)
        try:
            for subscriber in everybody:
                wait_for(lambda: END in subscriber.received, 30, lambda: f"the end for {subscriber.client_id}\n{output()}")
        finally:
            for subscriber in everybody:
                subscriber.end()
        lost, doubled = {}, {}
        for name, members in self.members.items():
            times = Counter(number for subscriber in members for number in subscriber.received if number != END)
            lost[name] = [number for number in range(count) if number not in times]
            doubled[name] = [number for number in times if times[number] > 1 and number % MESSAGES >= TWICE_AT_MOST]
        print(f"{count} delayed messages: lost { {name: len(found) for name, found in lost.items()} },"
              f" doubled { {name: len(found) for name, found in doubled.items()} }")
        assert all(subscriber.absent == 0 for subscriber in everybody)
        assert not any(lost.values()), {name: found[:5] for name, found in lost.items()}
        assert not any(doubled.values()), {name: found[:5] for name, found in doubled.items()}


def kill_rounds(broker, victims, topic) -> int:
    """Has delayed messages fall due and kills a node while they are published, again and again. Returns how many there were."""
    seed = int(os.environ.get("CHAOS_SEED") or random.randrange(1 << 32))
    print(f"Again: CHAOS_SEED={seed} DELAYED_KILLS={ROUNDS}")
    dice = random.Random(seed)
    for number in range(0, ROUNDS * MESSAGES, MESSAGES):
        payloads = [b"%012d" % n + b"x" * 500 for n in range(number, number + MESSAGES)]
        with Client(broker.port, unique("witness")) as witness, Client(broker.port, unique("pub")) as publisher:
            witness.subscribe(topic)
            for qos, retain, count in ((1, False, TWICE_AT_MOST), (2, True, RETAINED), (2, False, ONCE)):
                publisher.publish_all(f"$delayed/1/{topic}", payloads[:count], qos, 200, retain)
                del payloads[:count]
            victim = dice.choice(victims)
            witness.until(lambda: witness.messages, 10, "the first message that is due")
            # Not for anything to happen: it is to die at all points of this, the first ones above all.
            time.sleep(0.03 * dice.random() ** 3)
            victim.kill()
        victim.start()
    return ROUNDS * MESSAGES


def test_delayed_messages_come_once_over_kills(sluice, topic):
    broker = sluice({**ENDLESS, "node": {"shards": 3}})
    receivers = Receivers(topic)
    receivers.add("online", broker).start()
    receivers.add("hopping", broker, hops=True).start()
    receivers.add("offline", broker)
    for number in range(3):
        receivers.add(f"identified {number}", broker, identified=True)
    for _ in range(2):
        receivers.add("group", broker, f"$share/g/{topic}").start()
    receivers.check(kill_rounds(broker, [broker], topic), broker)


def test_delayed_messages_come_once_between_nodes_that_are_killed(cluster, topic):
    """Now one, now the other, mostly that which has the messages. Members of the shared group are on both."""
    near, far = cluster("n1", config=ENDLESS), cluster("n2", config=ENDLESS)
    join(far, near)
    receivers = Receivers(topic)
    receivers.add("near", near).start()
    receivers.add("far", far).start()
    receivers.add("far and offline", far)
    for node in (near, far, far):
        receivers.add("group", node, f"$share/g/{topic}").start()
    with Client(near.port, unique("probe"), version=5) as probe, Client(far.port, unique("answer")) as answer:
        answer.subscribe(f"{topic}/route")
        wait_for(lambda: probe.publish(f"{topic}/route", b"", qos=1) == 0, 10, "a route to the other node")
    receivers.check(kill_rounds(near, [near, near, far], topic), near, far)
