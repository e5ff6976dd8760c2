"""Compares the model with the observations."""

from collections import Counter
from collections.abc import Callable
from typing import TypeVar

from ..waiting import wait_for
from .facts import Count, Step
from .model import Model
from .observer import Observer

MAX_LINES = 12
Key = TypeVar("Key", bound=tuple[str, ...] | str)


def differences(expected: Counter[Key], found: Counter[Key]) -> list[str]:
    keys = sorted(expected.keys() | found.keys(), key=str)
    return [f"{key!r:.250}: {found[key]}, not {expected[key]}" for key in keys if found[key] != expected[key]]


class Checks:
    """Each check returns its differences.

    Until a small buffer is resumed, the model does not know which of its rows are dropped. They are compared as queued
    rows, and the trace must have as many drops as the counters.
    """

    def __init__(self, model: Model, observer: Observer) -> None:
        self.model = model
        self.observer = observer
        self.earlier_shown: Counter[Count] = Counter()
        self.earlier_scraped: Counter[Count] = Counter()
        self.agreeing_traces: dict[str, Counter[Step]] = {}  # By topic. One wait does not read them again.

    def wait_for_agreement(self, stage: str, includes_traces: bool = True) -> None:
        """The ends come last: when the counters and traces agree, no duplicate can still be on its way."""
        self.agreeing_traces.clear()
        traces = [self.traces] if includes_traces else []
        for check in (self.shown_counts, self.scraped_counts, self.archive, *traces, self.ends):
            self.wait_for(check, stage)

    def wait_for(self, check: Callable[[], list[str]], stage: str) -> None:
        last: list[str] = []

        def agrees() -> bool:
            last[:] = check()
            return not last

        wait_for(agrees, what=lambda: f"{check.__name__} to agree {stage}: {last[:3]}\nAfterwards:\n{self.report()}")

    def save_counts(self) -> None:
        """A restart resets the counters of sinks, except that of queued rows."""
        for saved, counts in (
            (self.earlier_shown, self.observer.shown_counts()),
            (self.earlier_scraped, self.observer.scraped_counts()),
        ):
            saved.update({key: number for key, number in counts.items() if not key.rule and key.name != "queuing"})

    def report(self) -> str:
        lines = []
        for check in (self.ends, self.archive, self.shown_counts, self.scraped_counts, self.traces):
            found = check()
            lines += [f"{check.__name__}: {len(found)} differences", *(f"  {line}" for line in found[:MAX_LINES])]
        return "\n".join(lines)

    def ends(self) -> list[str]:
        return differences(self.model.ends(), self.observer.ends())

    def archive(self) -> list[str]:
        return differences(Counter(self.model.archived), Counter(row["topic"] for row in self.observer.archived()))

    def shown_counts(self) -> list[str]:
        return differences(self.model.counts, self.merge_drops(self.observer.shown_counts() + self.earlier_shown))

    def scraped_counts(self) -> list[str]:
        """Prometheus must agree with `rules show` and `sinks show`."""
        expected: Counter[Count] = Counter()
        for key, number in (self.observer.shown_counts() + self.earlier_shown).items():
            if key.name != "skipped":
                expected[key._replace(sink="*") if key.rule and key.sink else key] += number
        return differences(expected, self.observer.scraped_counts() + self.earlier_scraped)

    def traces(self) -> list[str]:
        self.observer.index_archive()
        found = [line for row in self.observer.archived() for line in self.trace(row["topic"], row["id"])]
        return found or self.traced_drops()

    def trace(self, topic: str, message_id: str) -> list[str]:
        if topic in self.agreeing_traces:
            return []
        steps = self.observer.trace(message_id)
        overflowing = self.overflowing()
        merged = Counter(
            step._replace(outcome="queued") if step.subject in overflowing and step.outcome == "dropped" else step
            for step in steps.elements()
        )
        found = differences(self.model.traces[topic], merged)
        if not found:
            self.agreeing_traces[topic] = steps
        return [f"{topic!r:.60} {line}" for line in found]

    def traced_drops(self) -> list[str]:
        counts = self.observer.shown_counts() + self.earlier_shown
        counted = Counter({sink: counts[Count("", sink, "dropped")] for sink in self.overflowing()})
        steps = (step for trace in self.agreeing_traces.values() for step in trace.elements())
        traced = Counter(step.subject for step in steps if step.subject in counted and step.outcome == "dropped")
        found = differences(counted, traced)
        if found:
            self.agreeing_traces.clear()
        return [f"drops of {line}" for line in found]

    def overflowing(self) -> set[str]:
        return {hook.id for hook in self.model.queues if hook.on_full}

    def merge_drops(self, counts: Counter[Count]) -> Counter[Count]:
        for key in [key for key in counts if key.sink in self.overflowing() and key.name == "dropped"]:
            counts[key._replace(name="queuing")] += counts.pop(key)
        return counts
