#!/usr/bin/env python3
"""Measures replicated sessions on three cores on this machine, with payloads of 256 bytes, and prints one table.

The binary is $SLUICE_BIN, by default the release build. The rows that compare two binaries take the other one from
$BASELINE, and show only the first one's figure without it.

Exit code: 0 also when an aim is missed; 1 when a measurement failed.
"""

import argparse
import contextlib
import functools
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import bench

from support.broker import Sluice, binary
from support.cluster import cores, session_log, starter, wait_for_nodes
from support.mqtt import Client, Closed, unique
from support.operations import Refused
from support.waiting import wait_for

Result = dict[str, Any]

CONFIG = {"log": {"level": "warning"}, "mqtt": {"max_mqueue_len": "infinity", "max_mqueue_bytes": "1GB"}}
TARGET_RATE, LATENCY_RATE = 50_000, 5_000
# The queue of the absent session must stay below `max_mqueue_bytes`.
MAX_SECONDS = 30
FAILOVERS = 3


@contextlib.contextmanager
def running(count: int) -> Iterator[list[Sluice]]:
    """A lone node, or a cluster of so many cores."""
    with contextlib.ExitStack() as stack:

        def start(config: Result, **options: Any) -> Sluice:
            node: Sluice = stack.enter_context(contextlib.closing(Sluice(config, **options))).start()
            return node

        names = [f"n{number + 1}" for number in range(count)]
        yield cores(starter(start), *names, config=CONFIG) if count > 1 else [start(CONFIG)]


def with_part(nodes: list[Sluice], part: str) -> Sluice:
    """A `leader` or a `follower` of the session log."""
    found: Sluice = wait_for(lambda: next((n for n in nodes if session_log(n).get("part") == part), None), what=part)
    return found


def cpu_seconds(node: Sluice) -> float:
    fields = Path(f"/proc/{node.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def compare(measure: Callable[[], float]) -> str:
    """Runs `measure`, which returns microseconds per message, for the binary and for the baseline."""
    own = measure()
    if not os.environ.get("BASELINE"):
        return f"{own:.2f} µs; BASELINE is not set"
    with mock.patch.dict(os.environ, SLUICE_BIN=os.path.abspath(os.environ["BASELINE"])):
        baseline = measure()
    return f"{own:.2f} µs ÷ {baseline:.2f} µs = {own / baseline:.2f}"


class Bench:
    def __init__(self, seconds: float) -> None:
        self.seconds = seconds

    @functools.cached_property
    def mqttload(self) -> Path:
        return bench.build(bench.ROOT / "Benchmarks/Load") / "mqttload"

    def load(self, target: Sluice, nodes: list[Sluice], *arguments: object, **environment: str) -> Result:
        """Runs mqttload against `target`. Its CPU figures are the sum over `nodes`."""
        pids = ",".join(str(node.pid) for node in nodes)
        command = [self.mqttload, *arguments, "--size", 256, "--port", target.port, "--pid", pids, "--json"]
        done = subprocess.run(
            [str(word) for word in command], capture_output=True, text=True, timeout=600, env=os.environ | environment
        )
        if done.returncode != 0:
            raise RuntimeError(f"mqttload ended with {done.returncode}: {done.stderr.strip()}")
        result: Result = json.loads(done.stdout)
        if not result["ok"]:
            raise RuntimeError(f"messages or connections were lost: {result}")
        return result

    def queue(self, target: Sluice, nodes: list[Sluice], rate: int, is_paced: bool) -> Result:
        """Queues `seconds` of messages at `rate` for an absent session, whose client then fetches them."""
        pace = ["--rate", rate] if is_paced else []
        return self.load(target, nodes, "offline", "--qos", 1, "--count", max(1, int(rate * self.seconds)), *pace)

    def clean(self, qos: int) -> str:
        def measure() -> float:
            with running(3) as nodes:
                times = ["--duration", self.seconds, "--warmup", 0.5]
                # The 200 subscribers connect first; the publishers then go to the second node.
                split = {"SPLIT_AFTER": "200", "SPLIT_PORT": str(nodes[1].port)}
                split["LD_PRELOAD"] = str(bench.BUILD / "split_connect.so")
                result = self.load(nodes[0], nodes, "p2p", "--qos", qos, *times, **split)
            return float(result["measured"]["cpu_us_per_msg"])

        return compare(measure)

    def lone(self, rate: int, is_paced: bool) -> str:
        def measure() -> float:
            with running(1) as nodes:
                return float(self.queue(nodes[0], nodes, rate, is_paced)["enqueue"]["cpu_us_per_msg"])

        return compare(measure)

    def replicated(self) -> str:
        with running(3) as nodes:
            leader, entry = with_part(nodes, "leader"), with_part(nodes, "follower")
            ordered = [leader, entry, *(node for node in nodes if node not in (leader, entry))]
            before = [cpu_seconds(node) for node in ordered]
            result = self.queue(entry, nodes, TARGET_RATE, is_paced=False)
            spent = [cpu_seconds(node) - earlier for node, earlier in zip(ordered, before, strict=True)]
        leading, serving, other = (seconds * 1e6 / result["sent"] for seconds in spent)
        return (
            f"{result['enqueue']['acked_per_s']:,.0f}/s queued at {result['enqueue']['cpu_us_per_msg'] / 3:.1f} µs "
            f"per core on average, {result['replay']['out_per_s']:,.0f}/s delivered; both together: "
            f"leader {leading:.1f} µs, the clients' core {serving:.1f} µs, third core {other:.1f} µs"
        )

    def latency(self) -> str:
        with running(3) as nodes:
            waits = self.queue(with_part(nodes, "follower"), nodes, LATENCY_RATE, is_paced=True)["ack_latency"]
        return f"p50 {waits['p50_us'] / 1000:.1f} ms, p99 {waits['p99_us'] / 1000:.1f} ms, n {waits['n']}"

    def failover(self, part: str) -> str:
        took = []
        with running(3) as nodes:
            for _ in range(FAILOVERS):
                victim, client_id = with_part(nodes, part), unique("device")
                with Client(victim.port, client_id, clean=False, acknowledge=False) as client:
                    client.subscribe(client_id, qos=1)
                    client.publish(client_id, bytes(256), qos=1)
                    killed = time.monotonic()
                    victim.kill()
                survivor = next(node for node in nodes if node is not victim)
                with Client(survivor.port, client_id, clean=False) as client:
                    if not client.session_present:
                        raise RuntimeError("the session was lost")
                    client.message()
                    took.append(time.monotonic() - killed)
                victim.start(60)
                wait_for_nodes(nodes, 3)
        return f"median {statistics.median(took):.2f} s, largest {max(took):.2f} s, n {len(took)}"


# By name: what is measured, the aim, and how.
ROWS: dict[str, tuple[str, str, Callable[[Bench], str]]] = {
    "clean-q0": ("clean sessions over a link, QoS 0, CPU ÷ baseline", "1", lambda run: run.clean(0)),
    "clean-q1": ("clean sessions over a link, QoS 1, CPU ÷ baseline", "1", lambda run: run.clean(1)),
    "lone": ("persistent QoS 1 on a lone node, CPU ÷ baseline", "≤ 1.5", lambda run: run.lone(2 * TARGET_RATE, False)),
    "lone-paced": ("the same at 10,000/s", "≤ 1.5", lambda run: run.lone(10_000, True)),
    "replicated": ("replicated QoS 1, saturated", "50,000/s; ≤ 8 µs on each core", Bench.replicated),
    "latency": ("PUBACK of replicated QoS 1 at 5,000/s", "p99 < 20 ms", Bench.latency),
    "failover-leader": ("`kill -9` of the leader to a resumed session", "2 s", lambda run: run.failover("leader")),
    "failover-follower": ("the same for a follower", "2 s", lambda run: run.failover("follower")),
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=list(ROWS), help="measure this row; may be repeated")
    parser.add_argument("--seconds", type=float, default=3, help="of each load (default: 3)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the results to FILE")
    options = parser.parse_args()
    if not 0 < options.seconds <= MAX_SECONDS:
        parser.error(f"--seconds must be above 0 and at most {MAX_SECONDS}")
    try:
        binary()
    except FileNotFoundError as error:
        parser.error(str(error))
    run, measured, has_failed = Bench(options.seconds), {}, False
    print("| what | aim | measured |\n| --- | --- | --- |")
    for name in options.only or ROWS:
        what, aim, measure = ROWS[name]
        try:
            measured[name] = measure(run)
        except (AssertionError, RuntimeError, Refused, Closed, OSError, subprocess.SubprocessError) as error:
            print(f"{name}: {error}", file=sys.stderr)
            measured[name], has_failed = "failed", True
        print(f"| {what} | {aim} | {measured[name]} |", flush=True)
    if options.json:
        options.json.write_text(json.dumps(measured, indent=1, ensure_ascii=False) + "\n")
    return 1 if has_failed else 0


if __name__ == "__main__":
    sys.exit(main())
