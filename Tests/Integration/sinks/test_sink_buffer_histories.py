"""Random histories of kills, ends, reloads and receivers that come and go: two webhooks lose nothing and keep each client's order."""

import random

import pytest

from support.rule_texts import webhook_rule
from support.sizes import size
from support.waiting import wait_for
from test_sink_buffer import publish

SEEDS = size(1, 3, "SINK_HISTORIES")


class Hook:
    """A webhook with a receiver that can be away. `requests` is all that any of its receivers has accepted, in order."""

    def __init__(self, number, start):
        self.number, self.start = number, start
        self.requests, self.changes, self.is_up = [], 0, True
        self.rule = f"first{number}"
        self.receiver = start(self.accept)

    def accept(self, request, _):
        self.requests.append(request)

    def toggle(self):
        if self.is_up:
            self.receiver.stop()
        else:
            self.receiver = self.start(self.accept, port=self.receiver.port)
        self.is_up = not self.is_up

    def text(self) -> str:
        options = f"      timeout: {{total: {5 + self.changes}s}}"
        if self.number:
            options += "\n      batch: {max_messages: 40, max_wait: 5ms}"
        text = webhook_rule(f"hook{self.number}", "h/#", self.receiver.url, options=options)
        return text.replace(f"rules:\n  hook{self.number}:", f"rules:\n  {self.rule}:")

    def numbers(self, client) -> list:
        """Without what came again."""
        found = []
        for request in list(self.requests):
            found += request.json if isinstance(request.json, list) else [request.json]
        return list(dict.fromkeys(row["n"] for row in found if row["clientid"] == client))


@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_random_history_loses_nothing_and_keeps_the_order(sluice, client, faulty_receiver, seed):
    chance = random.Random(seed)
    hooks = [Hook(number, faulty_receiver) for number in range(2)]
    broker = sluice(config={"node": {"shards": chance.choice([1, 2, 3])}}, rules={"r.yaml": "---".join(hook.text() for hook in hooks)})
    sent, history = dict.fromkeys("abc", 0), []
    for step in range(22):
        act, hook = chance.choice(["publish"] * 5 + ["kill", "end", "change", "rename", "toggle", "toggle"]), chance.choice(hooks)
        history.append(f"{act} {hook.number}")
        if act == "publish":
            for name in sent:
                count = chance.choice([1, 30, 200])
                publish(client(broker, name), "h/a", count, first=sent[name])
                sent[name] += count
        elif act in ("kill", "end"):
            broker.kill() if act == "kill" else broker.terminate()
            broker.start()
        elif act == "toggle":
            hook.toggle()
        else:
            if act == "change":
                hook.changes += 1
            else:
                hook.rule = f"renamed{step}"
            broker.write_rules("r.yaml", "---".join(hook.text() for hook in hooks))
            broker.ctl("rules", "reload")
    for hook in hooks:
        if not hook.is_up:
            hook.toggle()
        for name, count in sent.items():
            wait_for(lambda: len(hook.numbers(name)) >= count, 20, lambda: f"{count} rows of {name} at {hook.number}, have {len(hook.numbers(name))}: {history}")
            assert hook.numbers(name) == list(range(count)), history
