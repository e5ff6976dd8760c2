"""Compares the instructions, allocations and system calls per message with those recorded in counts.json.

make check-counts [BENCH_ARGS="--record --only webhook"]

One client publishes with QoS 1 and waits for each PUBACK, so the counts hardly depend on the machine's speed. A short
run is subtracted from a long one, which removes the start and the end. Instructions are those of user space, counted by
Valgrind; record them again when the toolchain changes.

Exit code: 1 if a count has risen by more than the tolerance.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from jobs import mqttload, sluice, subscribe_offline, webhook_rules
from webhooks import ROOT, TOOLS, delivered, receiver

from support.waiting import wait_for

RECORDED = ROOT / "Benchmarks/counts.json"
SHORT_RUN = 500
# A count may exceed the recorded one by this share, and by half an event per message.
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
}


def run(row: Row, messages: int, wrapper: list[str]) -> None:
    # With several shards, the counts depend on where the clients land.
    wrapper = ["env", "SLUICE_NODE__SHARDS=1", *wrapper]
    with receiver() as url:
        files = {"bench.yaml": json.dumps({"version": 2} | row.rules)} if row.rules else None
        with sluice(row.nodes, webhook_rules(url, 1) if row.has_webhook else files, wrapper=wrapper) as nodes:
            if row.has_session:
                subscribe_offline(nodes[0])
            mqttload(nodes[-1], f"{row.load} {LOCK_STEP} --count {messages}")
            if row.has_webhook:
                wait_for(lambda: delivered(url) >= messages, 120, "all rows")
            for node in reversed(nodes):
                node.terminate(deadline=120)


def instructions(row: Row, messages: int, folder: Path) -> int:
    valgrind = ["valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", "--fair-sched=yes", "--trace-children=yes"]
    run(
        row,
        messages,
        ["env", f"LD_PRELOAD={TOOLS}/writable_mask.so", *valgrind, f"--cachegrind-out-file={folder}/%p"],
    )
    return sum(
        int(total) for file in folder.iterdir() for total in re.findall(r"(?m)^summary: (\d+)", file.read_text())
    )


def allocations(row: Row, messages: int, folder: Path) -> int:
    counter = folder / "count"
    run(row, messages, ["env", f"LD_PRELOAD={TOOLS}/malloc_count.so", f"MALLOC_COUNT_FILE={counter}"])
    return int.from_bytes(counter.read_bytes(), sys.byteorder)


def system_calls(row: Row, messages: int, folder: Path) -> int:
    summaries = folder / "summaries"
    run(row, messages, ["strace", "-D", "-f", "-c", "-U", "calls", "-A", "-o", str(summaries)])

    def totals() -> list[str]:
        return re.findall(r"(?m)^\s*(\d+) total", summaries.read_text())

    wait_for(lambda: len(totals()) == row.nodes, 20, "strace's summaries")
    return sum(map(int, totals()))


COUNTERS = {"instructions": instructions, "allocations": allocations, "system calls": system_calls}


def per_message(row: Row, counter: str) -> float:
    totals = []
    for messages in (SHORT_RUN, SHORT_RUN + row.messages):
        with tempfile.TemporaryDirectory(prefix="counts-") as folder:
            totals.append(COUNTERS[counter](row, messages, Path(folder)))
    if totals[1] <= totals[0]:
        raise RuntimeError(f"the {counter} were not counted: {totals}")
    return round((totals[1] - totals[0]) / row.messages, 1)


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
            count = per_message(ROWS[name], counter)
            known = recorded[name].setdefault(counter, count)
            is_high = count > known * (1 + TOLERANCE) + 0.5
            has_risen = has_risen or is_high
            print(f"{name}, {counter}: {count:,}; recorded {known:,}{'; TOO HIGH' if is_high else ''}", flush=True)
    if options.record:
        RECORDED.write_text(json.dumps(recorded, indent=2) + "\n")
    return int(has_risen)


if __name__ == "__main__":
    sys.exit(main())
