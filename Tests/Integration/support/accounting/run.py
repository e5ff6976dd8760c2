"""Takes a broker and the model through the same steps."""

import functools
from collections.abc import Callable
from typing import Any

from ..http_receiver import FaultyReceiver
from ..mqtt import PUBACK, PUBCOMP, PUBREC, PUBREL, Client, number, packet
from ..waiting import wait_for
from .checks import Checks
from .collector import Collector
from .generator import STREAMS
from .model import Model, Row
from .observer import Observer
from .receiver import Answers, rows_of
from .rule_file import SMALL_BUFFER_BYTES, SMALL_BUFFER_PADDING, RuleFile
from .scenario import Message, Scenario, Webhook

WINDOW = 30


class Run:
    """`connect` and `start_receiver` are the fixtures `client` and `faulty_receiver`."""

    def __init__(
        self,
        scenario: Scenario,
        nodes: list[Any],
        connect: Callable[..., Client],
        start_receiver: Callable[[Answers], FaultyReceiver],
    ) -> None:
        self.scenario = scenario
        self.nodes = nodes
        self.connect = connect
        self.answers = Answers(scenario.webhooks)
        self.receiver = start_receiver(self.answers)
        self.model = Model(scenario)
        self.collector = Collector(self.connect_subscriber, "hop/#", "out/#", "dead/#", "bridged/#")
        self.observer = Observer(scenario, nodes, self.receiver, self.collector)
        self.checks = Checks(self.model, self.observer)
        self.first_senders: dict[Webhook, list[str]] = {}

    def close(self) -> None:
        self.collector.stop()

    def install_rules(self) -> None:
        self.apply_rules(is_repaired=False)
        for hook in self.model.queues:
            self.pause(hook)
            if hook.on_full == "drop_newest" and len(self.nodes) > 1:
                self.first_senders[hook] = wait_for(functools.partial(self.senders, hook))

    def senders(self, hook: Webhook) -> list[str]:
        return list(self.nodes[0].ask("sinks show", hook.id).get("senders") or [])

    def pause(self, hook: Webhook) -> None:
        self.nodes[0].ask("sinks pause", hook.id)
        wait_for(lambda: all(node.ask("sinks show", hook.id)["paused"] for node in self.nodes))

    def connect_subscriber(self) -> Client:
        return self.connect(self.nodes[0], "collector", clean=False, keepalive=0)

    def apply_rules(self, is_repaired: bool) -> None:
        def generations() -> set[int]:
            return {node.ask("rules show", self.scenario.rules[0].id)["generation"] for node in self.nodes}

        text = RuleFile(self.scenario, self.receiver.url, self.nodes[0].port, is_repaired).text()
        self.nodes[0].ask("rules apply", "generated.json", text)
        wait_for(lambda: all(node.ask("rules list") for node in self.nodes) and len(generations()) == 1)

    def publish(self, messages: list[Message]) -> None:
        """Each stream has one publisher, so that its order is known. Every message must be acknowledged."""
        publishers = {
            stream: self.connect(self.nodes[index % len(self.nodes)], f"device{index}", version=5)
            for index, stream in enumerate(STREAMS)
        }
        for start in range(0, len(messages), WINDOW):
            sent = []
            for message in messages[start : start + WINDOW]:
                publisher = publishers[message.topic.rpartition("/")[0]]
                identifier = publisher.identifier()
                publisher.send(publisher.publish_packet(message.topic, message.payload, message.qos, False, identifier))
                sent.append((publisher, identifier, message))
            for publisher, identifier, message in sent:
                finish_publish(publisher, identifier, message)
                self.model.publish(message)
        for publisher in publishers.values():
            publisher.disconnect()

    def restart(self) -> None:
        self.checks.save_counts()
        self.collector.go_offline()
        self.nodes[0].terminate()
        self.nodes[0].start()
        self.model.restart()
        self.collector.start()

    def repair(self) -> None:
        """Corrects the rules and the receiver, and resumes the paused webhooks."""
        moved = {hook for hook, senders in self.first_senders.items() if self.senders(hook) != senders}
        self.answers.is_repaired = True
        self.apply_rules(is_repaired=True)
        self.model.repair()
        for hook in list(self.model.queues):
            self.nodes[0].ask("sinks resume", hook.id)
            if hook.on_full:
                self.find_drops(hook, has_moved=hook in moved)
            self.model.resume(hook)

    def find_drops(self, hook: Webhook, has_moved: bool) -> None:
        """The rows that never reach the receiver are the dropped ones. They must be those that the policy names."""
        wait_for(lambda: not any(node.ask("sinks show", hook.id)["cluster_queued"] for node in self.nodes))
        requests = [request for request in self.receiver.seen if request.path.startswith(f"/{hook.name}/")]
        sent = {row["uid"] for request in requests for row in rows_of(request)}
        rows = list(self.model.queues[hook])
        capacity = SMALL_BUFFER_BYTES // SMALL_BUFFER_PADDING
        assert sent and capacity < len(rows), f"{hook} has kept {len(sent)} of {len(rows)} rows"
        # A new sender takes over all stored rows. [docs/reference/sinks.md]
        assert has_moved or len(sent) <= capacity, f"{hook} has kept {len(sent)} rows"
        check_drop_policy(hook, rows, sent)
        for row in rows:
            if row.reading["uid"] not in sent:
                self.model.drop(hook, row)

    def replay(self) -> None:
        results = self.nodes[0].api.post("dead_letters/replay", {})["data"]
        reported = (sum(result["replayed"] for result in results), sum(result["skipped"] for result in results))
        assert reported == self.model.replay(), results


def finish_publish(publisher: Client, identifier: int, message: Message) -> None:
    reason = publisher.reply(PUBACK if message.qos == 1 else PUBREC, identifier)[:1]
    assert reason < b"\x80", f"{message.topic} was refused with 0x{reason.hex()}"
    if message.qos == 2:
        publisher.send(packet(PUBREL, 2, number(identifier)))
        publisher.reply(PUBCOMP, identifier)


def check_drop_policy(hook: Webhook, rows: list[Row], sent: set[str]) -> None:
    streams = [[row.reading["uid"] in sent for row in rows if row.message.topic.startswith(s)] for s in STREAMS]
    if hook.on_full == "drop_oldest":
        assert all(kept == sorted(kept) for kept in streams), f"{hook} has dropped a row and kept an older one"
    else:
        assert any(kept[0] for kept in streams), f"{hook} has dropped its first row"
