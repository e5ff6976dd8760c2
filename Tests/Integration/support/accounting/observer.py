"""Reads from outside where rows have ended, and what the broker's counters and traces say."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from ..http_receiver import FaultyReceiver
from .collector import Collector
from .facts import Count, End, Step, delivery
from .receiver import rows_of
from .scenario import ERROR_FILE, FORWARD_FILE, Scenario

RULE_COUNTERS = ("matched", "passed", "failed.exception", "failed.no_result", "rows", "held.rows")
SINK_COUNTERS = ("success", "failed", "dropped", "queuing")
# The names that `rules show` has for those of a sink.
ACTION_COUNTERS = {"success": "success", "failed": "failed", "dropped": "dropped", "queuing": "queued"}
SAMPLE = re.compile(r'^sluice_(\w+?)(?:_total)?\{id="([^"]+)"\} (\d+)$', re.MULTILINE)


class Observer:
    def __init__(self, scenario: Scenario, nodes: list[Any], receiver: FaultyReceiver, collector: Collector) -> None:
        self.scenario = scenario
        self.nodes = nodes
        self.api = nodes[0].api
        self.receiver = receiver
        self.collector = collector
        self.sink_ids = [sink.id for sink in scenario.sinks] + [ERROR_FILE, FORWARD_FILE]

    # The receiver, the files, the subscriber and the dead letters

    def ends(self) -> Counter[End]:
        return Counter([*self.requests(), *self.lines(), *self.messages(), *self.dead_letters()])

    def requests(self) -> Iterator[End]:
        for request in list(self.receiver.accepted):
            name, address, *tag = request.path.split("/")[1:]
            if tag:
                address += f" path={unquote('/'.join(tag))}"
            if header := request.headers.get("X-Tag"):
                address += f" header={header.encode('latin-1').decode()[1:-1]}"
            for row in rows_of(request):
                yield delivery(f"http:{name}", row["rule"], row, address)

    def lines(self) -> Iterator[End]:
        places = {sink.name: sink.tag_in for sink in self.scenario.sinks}
        for node in self.nodes:
            for path in node.data.glob("rows/**/*.jsonl"):
                name, folder, *tag = path.parent.relative_to(node.data / "rows").parts
                for line in read_lines(path):
                    row, end = json.JSONDecoder().raw_decode(line)
                    address = folder + (f" path={unquote('/'.join(tag))}" if tag else "")
                    address += f" line={line[end:]}" if places[name] == "line" else line[end:]
                    yield delivery(f"file:{name}", row["rule"], row, address)
            for event in map(json.loads, read_lines(node.data / "errors.jsonl")):
                yield End("on_error", ERROR_FILE, event["rule_id"], event["topic"], event["error"])
            for line in read_lines(node.data / "forwarded.jsonl"):
                yield forwarded(json.loads(line), "file")

    def messages(self) -> Iterator[End]:
        for message in self.collector.messages():
            row = json.loads(message.payload)
            if message.topic.startswith("dead/"):
                yield forwarded(row, "republish")
            elif message.topic.startswith("bridged/"):
                _, name, address, tag = message.topic.split("/", 3)
                yield delivery(f"mqtt:{name}", row["rule"], row, f"{address} topic={tag}")
            else:
                yield delivery("republish", row["rule"], row, f"{message.topic} qos={message.qos}")

    def dead_letters(self) -> Iterator[End]:
        topics = {row["id"]: row["topic"] for row in self.archived()}
        for page in self.api.pages("dead_letters", limit=1000):
            for letter in page:
                if letter["sink"].startswith("rule:"):
                    topic = topics.get(letter["message_id"], "a message that is not archived")
                    yield End("rule's dead letter", letter["sink"], letter["rule"], topic, letter["cause"])
                else:
                    row = json.loads(letter["request"]["body"])
                    yield End("dead letter", letter["sink"], letter["rule"], uid(row), letter["cause"])

    # The archive

    def archived(self) -> list[dict[str, str]]:
        query = {"select": "id, topic", "limit": 10_000}
        pages = [self.api.post("archive/query", query)]
        while pages[-1]["meta"]["hasnext"]:
            pages.append(self.api.post("archive/query", query | {"cursor": pages[-1]["meta"]["cursor"]}))
        return [row for page in pages for row in page["data"]]

    def index_archive(self) -> None:
        """A finished file has an index. Without it, each trace would read all large messages again."""
        for node in self.nodes:
            node.api.post("archive/rotate", status=204)

    def trace(self, message_id: str) -> Counter[Step]:
        steps = self.api.get(f"messages/{message_id}")["steps"]
        rules = [Step(step["subject"], "", step["outcome"]) for step in steps if step["stage"] == "rule"]
        sinks = [Step(step.get("rule"), step["subject"], step["outcome"]) for step in steps if step["stage"] == "sink"]
        return Counter(rules + sinks)

    # Counters, as totals of all nodes

    def shown_counts(self) -> Counter[Count]:
        """Those of `rules show` and `sinks show`."""
        counts: Counter[Count] = Counter()
        for node in self.nodes:
            for rule in self.scenario.rules:
                shown = node.ask("rules show", rule.id)
                counts.update({Count(rule.id, "", name): shown["metrics"].get(name, 0) for name in RULE_COUNTERS})
                for action, entry in zip(rule.actions, shown["actions"], strict=True):
                    for name, key in (ACTION_COUNTERS | {"skipped": "skipped"}).items():
                        counts[Count(rule.id, action.target.id, name)] += entry.get(key, 0)
            for sink in self.sink_ids:
                metrics = node.ask("sinks show", sink)["metrics"]
                counts.update({Count("", sink, name): metrics[name] for name in SINK_COUNTERS})
        return counts

    def scraped_counts(self) -> Counter[Count]:
        """Those of Prometheus, where a rule has only totals of its actions, here under the sink `*`."""
        samples: Counter[tuple[str, str]] = Counter()
        for node in self.nodes:
            for metric, owner, value in SAMPLE.findall(node.metrics.get("/metrics")):
                samples[metric, owner] += int(value)
        counts: Counter[Count] = Counter()
        for rule in self.scenario.rules:
            for name in RULE_COUNTERS:
                counts[Count(rule.id, "", name)] = samples[f"rule_{name.replace('.', '_')}", rule.id]
            for name, key in ACTION_COUNTERS.items():
                counts[Count(rule.id, "*", name)] = samples[f"rule_actions_{key}", rule.id]
        for sink in self.sink_ids:
            counts.update({Count("", sink, name): samples[f"action_{name}", sink] for name in SINK_COUNTERS})
        return counts


def read_lines(path: Path) -> list[str]:
    """The complete lines of a file that may be growing."""
    return [line.decode() for line in path.read_bytes().split(b"\n")[:-1]] if path.exists() else []


def uid(row: dict[str, Any]) -> str:
    return str(row.get("item", row)["uid"])


def forwarded(row: dict[str, Any], target: str) -> End:
    letter = row["dead_letter"]
    return End("forwarded", letter["sink"], row["rule"], uid(row), f"{letter['cause']} to {target}")
