"""Predicts where each message and row ends, what the counters show, and what the trace says."""

import json
from collections import Counter, defaultdict
from dataclasses import dataclass, replace

from .facts import Count, End, Step, delivery
from .receiver import refusal
from .rule_file import FIELDS, version
from .scenario import ERROR_FILE, FORWARD_FILE, Action, Message, Reading, Republish, Rule, Scenario, Sink, Webhook
from .semantics import Raised, can_render, meets_condition, select, tag_text


@dataclass(frozen=True)
class Row:
    message: Message
    rule: Rule
    reading: Reading
    is_counted: bool = True  # A rule does not count a replayed row, or one from before an edit or a restart.


@dataclass(frozen=True)
class SinkLetter:
    sink: Sink
    row: Row
    cause: str


@dataclass(frozen=True)
class RuleLetter:
    message: Message
    rule: Rule
    cause: str
    action: Action | None = None  # None if the statement has failed.
    readings: tuple[Reading, ...] = ()


class Model:
    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.is_repaired = False
        self.counts: Counter[Count] = Counter()
        self.traces: defaultdict[str, Counter[Step]] = defaultdict(Counter)  # By topic.
        self.archived: list[str] = []
        self.arrivals: Counter[End] = Counter()
        self.sink_letters: list[SinkLetter] = []
        self.rule_letters: list[RuleLetter] = []
        self.queues: dict[Webhook, list[Row]] = {hook: [] for hook in scenario.webhooks if hook.is_paused}
        self.gates: defaultdict[str, dict[str, str]] = defaultdict(dict)  # By rule: each device's last mark.

    def ends(self) -> Counter[End]:
        letters = [
            End("dead letter", letter.sink.id, letter.row.rule.id, letter.row.reading["uid"], letter.cause)
            for letter in self.sink_letters
        ]
        letters += [
            End("rule's dead letter", f"rule:{letter.rule.id}", letter.rule.id, letter.message.topic, letter.cause)
            for letter in self.rule_letters
        ]
        return self.arrivals + Counter(letters)

    # What the test does

    def publish(self, message: Message) -> None:
        if message.topic.startswith(("in/", "hop/")):
            self.archived.append(message.topic)
        for rule in self.scenario.rules:
            if message.topic.startswith(f"{rule.prefix}/"):
                if cause := self.evaluate(message, rule):
                    self.keep(RuleLetter(message, rule, cause))

    def restart(self) -> None:
        self.reset_rule_counters()
        self.gates.clear()

    def repair(self) -> None:
        self.is_repaired = True
        self.reset_rule_counters()
        for rule in self.scenario.rules:
            if rule.has_arithmetic:  # Its SQL changes.
                self.gates[rule.id].clear()

    def drop(self, hook: Webhook, row: Row) -> None:
        """The manual does not say how many rows a full buffer holds, so the test reports those that it has dropped."""
        self.queues[hook].remove(row)
        self.note(row, hook.id, "queuing", "queued", -1)
        self.note(row, hook.id, "dropped", "dropped")

    def resume(self, hook: Webhook) -> None:
        for row in self.queues.pop(hook):
            self.note(row, hook.id, "queuing", "queued", -1)
            self.send(hook, row)

    def replay(self) -> tuple[int, int]:
        """Returns how many dead letters are replayed, and how many stay."""
        sink_letters = self.sink_letters
        rule_letters = self.rule_letters
        self.sink_letters = []
        self.rule_letters = []
        for letter in sink_letters:
            row = letter.row
            self.traces[row.message.topic][Step(row.rule.id, letter.sink.id, "replayed")] += 1
            self.send(letter.sink, replace(row, is_counted=False))
        staying = [letter for letter in rule_letters if not self.evaluate_again(letter)]
        self.rule_letters += staying
        return len(sink_letters) + len(rule_letters) - len(staying), len(staying)

    # Rules

    def evaluate(self, message: Message, rule: Rule) -> str | None:
        """Returns the error of a statement whose message must be kept."""
        self.counts[Count(rule.id, "", "matched")] += 1
        try:
            selected = select(rule, message, self.is_repaired)
        except Raised as error:
            self.note_rule(message, rule, "failed.exception", "failed")
            if not rule.has_on_error:
                return str(error)
            self.give_to_on_error(message, rule, str(error))
            return None
        readings = [reading for reading in selected if self.passes_gate(rule, reading)]
        self.counts[Count(rule.id, "", "rows")] += len(readings)
        self.counts[Count(rule.id, "", "held.rows")] += len(selected) - len(readings)
        if readings:
            self.note_rule(message, rule, "passed", "passed")
        else:
            self.note_rule(message, rule, "failed.no_result", "held back" if selected else "selected nothing")
        for action in rule.actions:
            failed = [reading for reading in readings if not self.act(action, Row(message, rule, reading))]
            if failed:
                self.keep(RuleLetter(message, rule, "bad_argument", action, tuple(failed)))
        return None

    def evaluate_again(self, letter: RuleLetter) -> bool:
        if letter.action is None and self.evaluate(letter.message, letter.rule):
            # The dead letter stays, and so its trace does not change.
            self.traces[letter.message.topic][Step(letter.rule.id, "", "failed")] -= 1
            return False
        for reading in letter.readings:
            assert letter.action and self.act(letter.action, Row(letter.message, letter.rule, reading, False))
        self.traces[letter.message.topic][Step(letter.rule.id, f"rule:{letter.rule.id}", "replayed")] += 1
        return True

    def passes_gate(self, rule: Rule, reading: Reading) -> bool:
        last = self.gates[rule.id].get(reading["device"])
        if (rule.gate == "suppress" and last is not None) or (rule.gate == "on_change" and last == reading["mark"]):
            return False
        self.gates[rule.id][reading["device"]] = reading["mark"]
        return True

    def keep(self, letter: RuleLetter) -> None:
        self.rule_letters.append(letter)
        self.traces[letter.message.topic][Step(letter.rule.id, f"rule:{letter.rule.id}", "dead letter")] += 1

    def give_to_on_error(self, message: Message, rule: Rule, cause: str) -> None:
        self.arrivals[End("on_error", ERROR_FILE, rule.id, message.topic, cause)] += 1
        self.counts[Count("", ERROR_FILE, "success")] += 1
        self.traces[message.topic][Step(rule.id, ERROR_FILE, "delivered")] += 1

    # Actions

    def act(self, action: Action, row: Row) -> bool:
        """Returns false if the rule must keep the message for this row."""
        target = action.target
        try:
            is_wanted = meets_condition(action, row.reading, self.is_repaired)
        except Raised:
            return self.fail_in_rule(action, row, is_at_sink=False)
        if not is_wanted:
            self.note(row, target.id, "skipped", "skipped", is_at_sink=False)
        elif can_render(target, tag_text(row.reading, self.is_repaired)):
            self.enqueue(target, row)
        elif isinstance(target, Republish) or action.has_on_error:
            return self.fail_in_rule(action, row, is_at_sink=not isinstance(target, Republish))
        else:
            self.fail_in_sink(target, row, "invalid_request")
        return True

    def enqueue(self, target: Sink | Republish, row: Row) -> None:
        if isinstance(target, Republish):
            self.republish(target, row)
        elif isinstance(target, Webhook) and target in self.queues:
            self.queues[target].append(row)
            self.note(row, target.id, "queuing", "queued")
        else:
            self.send(target, row)

    def republish(self, target: Republish, row: Row) -> None:
        reading = dict(row.reading)
        tag = tag_text(row.reading, self.is_repaired)
        topic = f"{target.prefix}/{version(self.is_repaired)}/{reading['uid']}/{tag}"
        self.arrivals[delivery(target.id, row.rule.id, reading, f"{topic} qos={target.qos}")] += 1
        self.note(row, target.id, "success", "republished", is_at_sink=False)
        self.publish(Message(topic, json.dumps({field: reading[field] for field in FIELDS}).encode(), target.qos))

    def send(self, sink: Sink, row: Row) -> None:
        if isinstance(sink, Webhook) and (status := refusal(sink, row.reading["mark"], self.is_repaired)):
            self.fail_in_sink(sink, row, "max_attempts" if status == 500 else f"HTTP {status}")
            return
        address = version(self.is_repaired)
        if sink.tag_in:
            address += f" {sink.tag_in}={tag_text(row.reading, self.is_repaired)}"
        self.arrivals[delivery(sink.id, row.rule.id, row.reading, address)] += 1
        self.note(row, sink.id, "success", "delivered")

    def fail_in_rule(self, action: Action, row: Row, is_at_sink: bool) -> bool:
        self.note(row, action.target.id, "failed", "failed", is_at_sink=is_at_sink)
        if action.has_on_error:
            self.give_to_on_error(row.message, row.rule, "bad_argument")
        return action.has_on_error

    def fail_in_sink(self, sink: Sink, row: Row, cause: str) -> None:
        self.note(row, sink.id, "failed", "dead letter")
        if not isinstance(sink, Webhook) or not sink.dead_letter:
            self.sink_letters.append(SinkLetter(sink, row, cause))
            return
        self.arrivals[End("forwarded", sink.id, row.rule.id, row.reading["uid"], f"{cause} to {sink.dead_letter}")] += 1
        if sink.dead_letter == "file":
            self.counts[Count("", FORWARD_FILE, "success")] += 1
            self.traces[row.message.topic][Step(row.rule.id, FORWARD_FILE, "delivered")] += 1
        else:
            self.traces[row.message.topic][Step(row.rule.id, sink.id, "republished")] += 1

    # Counters and trace

    def reset_rule_counters(self) -> None:
        self.counts = Counter({key: number for key, number in self.counts.items() if not key.rule})
        self.queues = {hook: [replace(row, is_counted=False) for row in rows] for hook, rows in self.queues.items()}

    def note_rule(self, message: Message, rule: Rule, counter: str, outcome: str) -> None:
        self.counts[Count(rule.id, "", counter)] += 1
        self.traces[message.topic][Step(rule.id, "", outcome)] += 1

    def note(self, row: Row, action: str, counter: str, outcome: str, change: int = 1, is_at_sink: bool = True) -> None:
        if row.is_counted:
            self.counts[Count(row.rule.id, action, counter)] += change
        if is_at_sink:
            self.counts[Count("", action, counter)] += change
        self.traces[row.message.topic][Step(row.rule.id, action, outcome)] += change
