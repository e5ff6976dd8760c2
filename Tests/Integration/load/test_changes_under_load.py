"""All that can be changed in a running broker is, at once and at random, while it has as much to do as it can take.

What each change does has a test of its own, on a broker at rest. This one is for what they do to each other and to messages under way.
`CHURN_SECONDS` makes it longer, `CHAOS_SEED` repeats a run's choices.
"""

import contextlib
import json
import os
import random
import threading
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait

import pytest

from support.broker import POISONED_HEAP, Refused
from support.cluster import cores
from support.mqtt import Client, Closed, Will
from support.rule_texts import file_rule, republish_rule, sink_lines, webhook_rule
from support.sizes import size
from support.waiting import wait_for

PATIENCE = 60
NOT_FOUND = 4
# Of each message in a burst. With a sanitizer, a burst of 50 each can occupy a shard for longer than a command waits.
COPIES = int(os.environ.get("CHURN_COPIES", 50))
KEPT = {"version": 5, "clean": False, "properties": {0x11: 600}, "timeout": PATIENCE}
EVENTS = ["message_delivered", "message_acked", "message_dropped", "delivery_dropped", "client_connected", "client_disconnected",
          "session_subscribed", "session_unsubscribed", "client_check_authz_complete"]
FILTERS = ["noise/#", "noise/1", "+/2", "echo", "$share/g/noise/+", "$queue/noise/3"]


class Commotion:
    """Each method that takes `chance` is one step of somebody who goes on in a thread of its own."""

    def __init__(self, nodes, receiver):
        self.nodes, self.receiver = nodes, receiver
        self.flooders = [Client(node.port, f"flood-{node.port}", timeout=PATIENCE) for node in nodes]
        self.publisher = Client(nodes[0].port, "publisher", **KEPT)
        self.subscriber = Client(nodes[0].port, "subscriber", **KEPT)
        self.subscriber.subscribe("counted", qos=2)
        self.sent = 0

    def flood(self, chance):
        flooder = chance.choice(self.flooders)
        flooder.send(b"".join(flooder.publish_packet(f"noise/{chance.randrange(8)}", b'{"n":%d}' % n) * COPIES for n in range(40)))
        flooder.ping()

    def count(self, chance):
        self.publisher.publish_all("counted", [b'{"n":%d}' % n for n in range(self.sent, self.sent + 5)], qos=2)
        self.sent += 5
        self.subscriber.read(0)
        if chance.random() < 0.3:
            before = self.subscriber
            self.subscriber = Client(chance.choice(self.nodes).port, "subscriber", connect=False, **KEPT)
            self.subscriber.messages, self.subscriber.incoming_qos2 = before.messages, before.incoming_qos2
            self.subscriber.send(self.subscriber.connect_packet(clean=False, properties=KEPT["properties"]))
            self.subscriber.finish_connect()
            before.close()
            assert self.subscriber.session_present

    def visit(self, chance):
        """Visitors take each other's sessions, and are kicked and banned."""
        will = Will("noise/1", b"gone", qos=chance.randrange(3), retain=chance.random() < 0.2)
        visitor = Client(chance.choice(self.nodes).port, f"visitor-{chance.randrange(6)}", version=5, connect=False, timeout=PATIENCE)
        with visitor, contextlib.suppress(Closed, ConnectionError):
            visitor.send(visitor.connect_packet(chance.random() < 0.5, will=will, properties={0x11: chance.choice([0, 1, 60])}))
            visitor.subscribe(*chance.sample(FILTERS, 2), qos=chance.randrange(3))
            for _ in range(chance.randrange(4)):
                topic = chance.choice(["noise/2", "noise/3", "$delayed/1/noise/1"])
                visitor.publish(topic, b'{"n":0}', qos=chance.randrange(3), retain=chance.random() < 0.2)
            visitor.unsubscribe(chance.choice(FILTERS))

    def change_rules(self, chance):
        name = f"r{chance.randrange(3)}"
        source = chance.choice(["noise/#", "noise/1", f"$events/{chance.choice(EVENTS)}"])
        gate = chance.choice(["throttle: {rate: 50/s}", 'suppress: {key: "${clientid}", for: 1s}'])
        text = chance.choice([
            "version: 1\nrules: {}\n",
            file_rule(name, "noise/+", where="payload.n = 39 and topic = 'noise/1'"),
            file_rule(name, source, extra=f"      buffer: {{mode: {chance.choice(['disk', 'memory'])}}}") + f"    {gate}\n",
            republish_rule(name, source, "echo", payload="${clientid}", qos=chance.randrange(3)) + f"    {gate}\n",
        ])
        self.nodes[0].write_rules(f"{name}.yaml", text)
        if chance.random() < 0.3:
            self.nodes[0].write_rules("hook.yaml", hook(self.receiver, batch=chance.randrange(2, 50)))
        self.nodes[0].ask("rules reload", timeout=PATIENCE)

    def operate(self, chance):
        visitor = f"visitor-{chance.randrange(6)}"
        command = chance.choice([
            ("clients kick", visitor), ("clients show", visitor), ("banned add", "clientid", visitor, "1s"), ("retainer clean", "noise/#"),
            ("delayed delete", "noise/1"), ("conf set", "mqtt.max_inflight", str(chance.randrange(10, 50))), ("access reload",),
            ("clients list",), ("subscriptions list",), ("topics list",), ("rules list",), ("sinks list",), ("broker metrics",)])
        try:
            chance.choice(self.nodes).ask(*command, timeout=PATIENCE)
        except Refused as refusal:
            assert refusal.code == NOT_FOUND, f"{command}: {refusal}"

    def run(self, seconds: float, seed: int) -> None:
        stop = threading.Event()

        def repeat(step, chance):
            while not stop.is_set():
                step(chance)

        steps = [self.flood, self.count, self.visit, self.visit, self.change_rules, self.operate]
        with ThreadPoolExecutor(len(steps)) as pool:
            running = [pool.submit(repeat, step, random.Random(seed + number)) for number, step in enumerate(steps)]
            failed, _ = wait(running, seconds, FIRST_EXCEPTION)
            try:
                wait_for(lambda: self.sent or any(thread.done() for thread in running), PATIENCE, "the first counted messages")
            finally:
                stop.set()
        for thread in [*failed, *running]:
            thread.result()

    def close(self) -> None:
        for client in (*self.flooders, self.publisher, self.subscriber):
            client.close()


def hook(receiver, batch: int) -> str:
    return webhook_rule("hook", "counted", receiver.url, options=f"      batch: {{max_messages: {batch}, max_wait: 10ms}}")


@pytest.mark.parametrize("names", [["n1"], ["n1", "n2", "n3"]], ids=["one node", "three nodes"])
def test_no_message_is_lost_while_rules_settings_and_clients_come_and_go(cluster, faulty_receiver, names):
    seed = int(os.environ.get("CHAOS_SEED") or random.randrange(1 << 32))
    print(f"CHAOS_SEED={seed}")
    # Under the address sanitizer: wrong accesses count, leaks do not. A node of a cluster leaves some KB behind when it ends.
    leaks = {"LSAN_OPTIONS": "detect_leaks=0"} if len(names) > 1 else {}
    nodes, receiver = cores(cluster, *names, env={**POISONED_HEAP, **leaks}), faulty_receiver()
    nodes[0].write_rules("archive.yaml", file_rule("archive", "counted", select="payload.n as n"))
    nodes[0].write_rules("hook.yaml", hook(receiver, batch=10))
    nodes[0].ask("rules reload")
    with contextlib.closing(Commotion(nodes, receiver)) as commotion:
        commotion.run(float(os.environ.get("CHURN_SECONDS", size(2, 10))), seed)
        sent = list(range(commotion.sent))
        assert sent
        assert [json.loads(message.payload)["n"] for message in commotion.subscriber.receive(len(sent))] == sent

    def archived():
        return [line["n"] for line in sink_lines(nodes[0].data, "archive")]

    def unposted():
        return set(sent) - {row["n"] for request in list(receiver.accepted) for row in json.loads(request.body)}

    wait_for(lambda: len(archived()) >= len(sent), PATIENCE, lambda: f"{len(sent)} lines, not {len(archived())}")
    assert archived() == sent
    wait_for(lambda: not unposted(), PATIENCE, lambda: f"the webhook to get {sorted(unposted())}")
