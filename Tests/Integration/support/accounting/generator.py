"""Makes a scenario from a seed."""

import json
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

from .scenario import Action, Bridge, File, Message, Reading, Republish, Rule, Scenario, Sink, Statement, Webhook

STREAMS = ("in/a", "in/b", "in/c")
ODD_TAGS = ("line\nfeed", "end\n", "cr\r", "nul\0", "#", "a+b", "..", ".", "", "a/b", "50% ?&", "温度", "y" * 300, None)
ODD_MARKS = ("400", "413", "422", "500", "503", "429", "401", "407", "reset")
ODD_PAYLOADS = (
    b"",
    b"not JSON",
    b'{"uid": "cut',
    bytes(range(256)),
    "温度正常".encode(),
    "温度正常".encode("gbk"),
    b"null",
    b"42",
    b"[1, 2]",
    b"{}",
    b'{"note":' * 200 + b"1" + b"}" * 200,
)
NOTES = (
    "plain",
    "",
    None,
    '温度 "高" \\ 🌡',
    "two\nlines\r\n\0",
    "${uid} # ../..",
    {"a": [1, None, {"b": True}], "键": -7},
    json.loads('{"a":' * 60 + "1" + "}" * 60),
    "x" * 5000,
)


def generate(seed: int, messages: int, *, has_huge_message: bool, is_cluster: bool) -> Scenario:
    random = Random(seed)
    rules = RuleGenerator(random, is_cluster).rules()
    return Scenario(rules, MessageGenerator(random).messages(messages, has_huge_message))


class RuleGenerator:
    def __init__(self, random: Random, is_cluster: bool) -> None:
        self.random = random
        # In a cluster, the manual allows `on_change` with the scope `node` to repeat a value.
        self.gates: list[Any] = [None, "suppress"] if is_cluster else [None, "suppress", "on_change"]
        self.made: list[Rule] = []
        self.shareable: list[Sink] = []
        self.names = 0

    def rules(self) -> list[Rule]:
        statements = [*Statement, Statement.SELECT, Statement.FOREACH]
        for statement in statements:
            self.add_rule(self.random.choice(STREAMS), statement, hops=0)
        self.add_backlog_rule()
        return self.made

    def add_backlog_rule(self) -> None:
        """Every scenario has queued rows, a buffer that overflows, and large batches with few attempts."""
        hooks = (
            Webhook(self.name("paused"), batch=self.random.choice([1, 20]), max_attempts=2, is_paused=True),
            Webhook(self.name("small"), is_paused=True, on_full=self.random.choice(["drop_oldest", "drop_newest"])),
            Webhook(self.name("bulk"), batch=500, max_attempts=self.random.choice([2, 5])),
        )
        self.made.append(Rule(self.name("rule"), "in", Statement.FOREACH, tuple(Action(hook) for hook in hooks)))

    def add_rule(self, prefix: str, statement: Statement, hops: int) -> None:
        name = self.name("rule")
        can_share = statement is not Statement.FOREACH_WITHOUT_DO
        sinks = dict.fromkeys(self.sink(can_share) for _ in range(self.random.randint(1, 3)))
        targets: list[Sink | Republish] = [*sinks]
        if self.chance(0.6):
            is_chain = hops < 2 and self.chance(0.6)
            republish = Republish(f"{'hop' if is_chain else 'out'}/{name}", qos=self.random.choice([1, 2]))
            targets.insert(self.random.randint(0, len(targets)), republish)
            if is_chain:
                self.add_rule(republish.prefix, Statement.SELECT, hops + 1)
        rule = Rule(name, prefix, statement, tuple(self.action(target) for target in targets))
        if statement is not Statement.RAW:
            rule = replace(rule, min_level=self.random.randint(0, 4), has_on_error=self.chance(0.25))
        if statement in (Statement.SELECT, Statement.FOREACH):
            # The order in which a chain's messages reach a gate is not specified.
            gate = self.random.choice(self.gates) if hops == 0 else None
            rule = replace(rule, has_arithmetic=self.chance(0.7), gate=gate)
        self.made.append(rule)

    def action(self, target: Sink | Republish) -> Action:
        min_weight = self.random.randint(1, 5) if self.chance(0.4) else None
        return Action(target, min_weight, has_on_error=self.chance(0.2))

    def sink(self, can_share: bool) -> Sink:
        if can_share and self.shareable and self.chance(0.2):
            return self.random.choice(self.shareable)
        kinds: list[Callable[[], Sink]] = [self.webhook, self.file, self.bridge]
        sink = self.random.choices(kinds, weights=[6, 3, 1])[0]()
        if can_share:
            self.shareable.append(sink)
        return sink

    def webhook(self) -> Webhook:
        return Webhook(
            self.name("hook"),
            tag_in=self.random.choice(["header", "path", None]),
            batch=self.random.choice([1, 1, 8, 100]),
            max_attempts=self.random.choice([None, 2, 3, 5]),
            order=self.random.choice(["client", "topic", "total", "none"]),
            dead_letter=self.random.choice([None, None, "file", "republish"]),
        )

    def file(self) -> File:
        tag_in: Any = self.random.choice(["path", "path", "line", None])
        return File(self.name("file"), tag_in, buffer=self.random.choice(["memory", "disk"]))

    def bridge(self) -> Bridge:
        return Bridge(self.name("bridge"))

    def name(self, kind: str) -> str:
        self.names += 1
        return f"{kind}{self.names}"

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability


class MessageGenerator:
    def __init__(self, random: Random) -> None:
        self.random = random

    def messages(self, count: int, has_huge_message: bool) -> list[Message]:
        made = [self.message(self.random.choice(STREAMS), f"m{n}", self.payload(f"m{n}")) for n in range(count)]
        for number, stream in enumerate(STREAMS):
            # Together, its rows are larger than any limit if each counts the whole payload.
            frame = self.padded(f"frame{number}", items=12, padding=750_000)
            made.append(self.message(stream, f"frame{number}", frame))
        self.random.shuffle(made)
        if has_huge_message:
            # It is last, since the traces of messages that are archived after it read it too.
            made.append(self.message(self.random.choice(STREAMS), "huge", self.padded("huge", 2, 9 << 20)))
        return made

    def message(self, stream: str, name: str, payload: bytes) -> Message:
        return Message(f"{stream}/{name}", payload, qos=self.random.choice([1, 2]))

    def payload(self, uid: str) -> bytes:
        if self.random.random() < 0.2:
            return self.random.choice(ODD_PAYLOADS)
        items = [self.reading(f"{uid}.{n}") for n in range(self.random.choice([0, 1, 2, 3, 6]))]
        document = {**self.reading(uid), "items": self.mostly(items, (None, "none", {"a": 1}), 0.9)}
        return json.dumps(document, ensure_ascii=self.random.random() < 0.3).encode()

    def padded(self, uid: str, items: int, padding: int) -> bytes:
        """No rule fails on it, so the dead letters of rules stay within their bound."""
        harmless = {"level": 9, "value": 1, "weight": 9, "tag": "t0"}
        readings = [{**self.reading(f"{uid}.{n}"), **harmless} for n in range(items + 1)]
        return json.dumps({**readings[0], "items": readings[1:], "padding": "p" * padding}).encode()

    def reading(self, uid: str) -> Reading:
        return Reading(
            uid=uid,
            level=self.random.randrange(10),
            value=self.mostly(self.random.randrange(100), ("n/a", None), 0.88),
            weight=self.mostly(self.random.randrange(10), ("heavy", "heavy", None), 0.8),
            device=f"d{self.random.randrange(25)}",
            tag=self.mostly(f"t{self.random.randrange(2)}", ODD_TAGS, 0.65),
            mark=self.mostly("ok", ODD_MARKS, 0.75),
            note=self.random.choice(NOTES),
        )

    def mostly(self, usual: Any, others: tuple[Any, ...], probability: float) -> Any:
        return usual if self.random.random() < probability else self.random.choice(others)
