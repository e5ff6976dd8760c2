"""The nodes, clients and receiver among which fates are planted, and the comparison of traces with the truth."""

import json
import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from ..mqtt import Client
from ..waiting import wait_for

SESSION_EXPIRY, MESSAGE_EXPIRY, MAX_PACKET_SIZE = 0x11, 0x02, 0x27

# Stage, subject, outcome, and the reason of a drop or else the cause.
Step = tuple[str, str, str, str]


def brief(step: dict) -> Step:
    is_drop = step["outcome"] == "dropped"
    return step["stage"], step["subject"], step["outcome"], step["detail"] if is_drop else step.get("cause") or ""


@dataclass
class Planted:
    """A message, and all the steps that its trace must have."""

    topic: str
    payload: str
    publisher: str
    code: int = 0
    id: str = ""
    steps: Counter[Step] = field(default_factory=Counter)

    def has(self, stage: str, subject: str, outcome: str, why: str = "") -> "Planted":
        self.steps[stage, subject, outcome, why] += 1
        return self

    def lost(self, stage: str, outcome: str) -> "Planted":
        """It no longer has the steps with this outcome."""
        self.steps = Counter({step: n for step, n in self.steps.items() if (step[0], step[2]) != (stage, outcome)})
        return self

    def published(self, why: str = "") -> "Planted":
        return self.has("received", self.publisher, "published", why)

    def dropped(self, reason: str, client: str = "") -> "Planted":
        return self.has("subscriber", client, "dropped", reason)


class World:
    def __init__(self, seed: int, nodes: list, receiver: Any, connect: Callable[..., Client]) -> None:
        self.random = random.Random(seed)
        self.nodes = nodes
        self.receiver = receiver
        self.connect = connect
        # The node that stops, and later crashes.
        self.victim = self.random.choice(nodes)
        self.planted: list[Planted] = []
        # The drop reasons that a trace has shown in agreement with the truth.
        self.confirmed_reasons: set[str] = set()

    def node(self) -> Any:
        return self.random.choice([node for node in self.nodes if node.alive()])

    def name(self, prefix: str) -> str:
        return f"{prefix}-{self.random.randrange(1 << 32):08x}"

    def client(self, name: str | None = None, node: Any = None, expiry: int = 0, **options: Any) -> Client:
        """With an expiry interval, it resumes its session."""
        properties = {SESSION_EXPIRY: expiry, **options.pop("properties", {})}
        options = {"version": 5, "clean": not expiry, "properties": properties, **options}
        return self.connect(node or self.node(), name or self.name("client"), **options)

    def subscriber(self, topic: str, qos: int = 1, **options: Any) -> Client:
        client = self.client(**options)
        client.subscribe(topic, qos=qos)
        return client

    def offline_subscriber(self, topic: str, node: Any = None) -> str:
        client = self.subscriber(topic, node=node, expiry=3600)
        client.disconnect()
        return client.client_id

    def plant(self, topic: str, publisher: str, payload: str | None = None) -> Planted:
        self.planted.append(Planted(topic, self.name("payload") if payload is None else payload, publisher))
        return self.planted[-1]

    def publish(
        self,
        topic: str,
        payload: str | None = None,
        qos: int | None = None,
        node: Any = None,
        delay: int | None = None,
        **options: Any,
    ) -> Planted:
        """From a client of its own. The default QoS is 1 or 2."""
        client = self.client(node=node)
        message = self.plant(topic, client.client_id, payload)
        target = topic if delay is None else f"$delayed/{delay}/{topic}"
        message.code = client.publish(
            target, message.payload, self.random.choice([1, 2]) if qos is None else qos, **options
        )
        client.disconnect()
        return message

    def apply(self, path: str, document: dict, rule: str, is_enabled: bool) -> None:
        """Returns when all nodes have the rule in that state."""
        self.nodes[0].ask("rules apply", path, json.dumps({"version": 1, **document}))
        for node in self.nodes:
            wait_for(
                lambda node=node: (
                    {each["id"]: each["enable"] for each in node.ask("rules list")}.get(rule) == is_enabled
                )
            )

    def received(self, path: str, **members: Any) -> dict:
        """Waits for a row with these members at the receiver."""

        def find() -> dict | None:
            rows = (request.json for request in list(self.receiver.seen) if request.path == f"/{path}")
            return next((row for row in rows if members.items() <= row.items()), None)

        return wait_for(find, what=f"a request to /{path} with {members}")

    def search(self, **query: Any) -> dict:
        return self.node().api.post("archive/query", query)

    def trace(self, message: Planted) -> dict:
        if not message.id:
            rows = self.search(topic=message.topic, events=["message.publish", "message.dropped"])["data"]
            found = (row for row in rows if (row["clientid"], row["payload"]) == (message.publisher, message.payload))
            message.id = next(found, {"id": ""})["id"]
        reply = self.node().api.request("GET", f"messages/{message.id}") if message.id else None
        return reply.value if reply and reply.status == 200 else {"steps": [], "notes": []}

    def check(self, *messages: Planted) -> None:
        """Waits until the traces of these messages, or of all, have exactly their steps."""
        pending = list(messages or self.planted)
        differences: list[str] = []

        def agrees(message: Planted) -> bool:
            trace = self.trace(message)
            steps = Counter(brief(step) for step in trace["steps"])
            if steps and steps == message.steps:
                self.confirmed_reasons |= {
                    f"{'delivery' if subject else 'message'}.{why}"
                    for stage, subject, outcome, why in steps
                    if (stage, outcome) == ("subscriber", "dropped")
                }
                return True
            lacking, extra = list((message.steps - steps).elements()), list((steps - message.steps).elements())
            differences.append(f"{message.topic} {message.id}: lacks {lacking}, has extra {extra}; {trace['notes']}")
            return False

        def all_agree() -> bool:
            differences.clear()
            pending[:] = [message for message in pending if not agrees(message)]
            return not pending

        wait_for(all_agree, what=lambda: "these traces:\n" + "\n".join(differences) + "\n")
