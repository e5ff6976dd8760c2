"""Compares the instructions, allocations and system calls per message with those recorded in counts.json.

make check-counts [BENCH_ARGS="--record --only webhook"]

One client publishes with QoS 1 and waits for each PUBACK. A run with few messages is subtracted from one with many,
which removes the start and the end. Both last equally long, which removes the work of timers, so the counts hardly
depend on the machine's speed. The timers have a row of their own, which counts per second.

Instructions are those of user space, counted by Valgrind; record them again when the toolchain changes.

Exit code: 1 if a count has risen by more than the tolerance.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from jobs import mqttload, sluice, subscribe_offline, webhook_rules
from webhooks import ROOT, TOOLS, delivered, receiver

from support.waiting import wait_for

RECORDED = ROOT / "Benchmarks/counts.json"
SHORT_RUN = 500
# A count may exceed the recorded one by this share, and by half an event.
TOLERANCE = 0.2
LOCK_STEP = "--qos 1 --json-payload --inflight 1 --burst 1"


class Row(NamedTuple):
    nodes: int
    load: str
    # Beyond those of the short run. A cheap row needs more to outweigh the variation of a start.
    messages: int = 4000
    has_session: bool = False
    has_webhook: bool = False
    # A rule file.
    rules: dict[str, Any] | None = None
    # Instead of more messages, the long run has this many more seconds.
    idle_seconds: int = 0


# Two ways to add the sender to a JSON payload.
STAMP = {
    "name": "t",
    "topics": "in/#",
    "failure_action": "drop",
    "operations": [{"key": "payload.by", "value": "clientid"}],
}
TRANSFORMATION = {"message_transformation": {"transformations": [STAMP]}}
COPY = {
    "sql": "SELECT topic(2) AS n, map_put('by', clientid, json_decode(payload)) AS p FROM \"in/#\"",
    "actions": [{"republish": {"topic": "out/${n}", "qos": 1, "payload": "${p}"}}],
    "consume": True,
}
PAIR = "p2p --subs 1 --pubs 1"

ROWS = {
    "pair": Row(1, PAIR, messages=15_000),
    "pair beside a transformation": Row(1, PAIR, messages=15_000, rules=TRANSFORMATION),
    "field by transformation": Row(1, f"{PAIR} --topic in/%i --filter in/%i", messages=15_000, rules=TRANSFORMATION),
    "field by republish": Row(
        1, f"{PAIR} --topic in/%i --filter out/%i", messages=15_000, rules={"rules": {"r": COPY}}
    ),
    "session": Row(1, "drain --pubs 1 --topic w/%i", has_session=True),
    "webhook": Row(1, "drain --pubs 1 --topic w/%i", has_webhook=True),
    "session on three cores": Row(3, "drain --pubs 1 --topic w/%i", has_session=True),
    "webhook on three cores": Row(3, "drain --pubs 1 --topic w/%i", has_webhook=True),
    "a second of three idle cores": Row(3, "drain --pubs 1 --topic w/%i", has_session=True, idle_seconds=30),
}


@dataclass
class Run:
    row: Row
    messages: int
    # The least time for which the nodes run. Afterwards, the time for which they have run.
    seconds: float = 0

    def execute(self, wrapper: list[str]) -> None:
        row, began = self.row, time.monotonic()
        # With several shards, the counts depend on where the clients land.
        wrapper = ["env", "SLUICE_NODE__SHARDS=1", *wrapper]
        with receiver() as url:
            files = {"bench.yaml": json.dumps({"version": 2} | row.rules)} if row.rules else None
            with sluice(row.nodes, webhook_rules(url, 1) if row.has_webhook else files, wrapper=wrapper) as nodes:
                if row.has_session:
                    subscribe_offline(nodes[0])
                mqttload(nodes[-1], f"{row.load} {LOCK_STEP} --count {self.messages}")
                if row.has_webhook:
                    wait_for(lambda: delivered(url) >= self.messages, 120, "all rows")
                time.sleep(max(0, began + self.seconds - time.monotonic()))
                self.seconds = time.monotonic() - began
                for node in reversed(nodes):
                    node.terminate(deadline=120)


def instructions(run: Run, folder: Path) -> int:
    valgrind = ["valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", "--fair-sched=yes", "--trace-children=yes"]
    run.execute(["env", f"LD_PRELOAD={TOOLS}/writable_mask.so", *valgrind, f"--cachegrind-out-file={folder}/%p"])
    return sum(
        int(total) for file in folder.iterdir() for total in re.findall(r"(?m)^summary: (\d+)", file.read_text())
    )


def allocations(run: Run, folder: Path) -> int:
    counter = folder / "count"
    run.execute(["env", f"LD_PRELOAD={TOOLS}/malloc_count.so", f"MALLOC_COUNT_FILE={counter}"])
    return int.from_bytes(counter.read_bytes(), sys.byteorder)


def system_calls(run: Run, folder: Path) -> int:
    summaries = folder / "summaries"
    run.execute(["strace", "-D", "-f", "-c", "-U", "calls", "-A", "-o", str(summaries)])

    def totals() -> list[str]:
        return re.findall(r"(?m)^\s*(\d+) total", summaries.read_text())

    wait_for(lambda: len(totals()) == run.row.nodes, 20, "strace's summaries")
    return sum(map(int, totals()))


COUNTERS = {"instructions": instructions, "allocations": allocations, "system calls": system_calls}


def measure(row: Row, counter: str) -> float:
    """The count per message, or per second for an idle row."""

    def total(run: Run) -> int:
        with tempfile.TemporaryDirectory(prefix="counts-") as folder:
            return COUNTERS[counter](run, Path(folder))

    if row.idle_seconds:
        small = total(short := Run(row, SHORT_RUN))
        large = total(Run(row, SHORT_RUN, short.seconds + row.idle_seconds))
    else:
        large = total(long := Run(row, SHORT_RUN + row.messages))
        small = total(Run(row, SHORT_RUN, long.seconds))
    if large <= small:
        raise RuntimeError(f"the {counter} were not counted: {small} and {large}")
    return round((large - small) / (row.idle_seconds or row.messages), 1)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", action="store_true", help="write the counts to counts.json")
    parser.add_argument("--only", default="", metavar="TEXT", help="count the loads whose names contain this")
    options = parser.parse_args()
    names = [name for name in ROWS if options.only in name]
    recorded = json.loads(RECORDED.read_text())
    if options.record:
        recorded |= {name: {} for name in names}
    elif missing := [name for name in names if name not in recorded]:
        parser.error(f"counts.json lacks {', '.join(missing)}; use --record")
    for name in ("malloc_count", "writable_mask"):
        source = ROOT / f"Benchmarks/{name}.c"
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", TOOLS / f"{name}.so", source], check=True)
    has_risen = False
    for name in names:
        for counter in COUNTERS:
            count = measure(ROWS[name], counter)
            known = recorded[name].setdefault(counter, count)
            is_high = count > known * (1 + TOLERANCE) + 0.5
            has_risen = has_risen or is_high
            print(f"{name}, {counter}: {count:,}; recorded {known:,}{'; TOO HIGH' if is_high else ''}", flush=True)
    if options.record:
        RECORDED.write_text(json.dumps(recorded, indent=2) + "\n")
    return int(has_risen)


if __name__ == "__main__":
    sys.exit(main())
