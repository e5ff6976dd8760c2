#!/usr/bin/env python3
"""Measures Sluice beside its peers under the load of a device fleet: many topics, single writes, low rates and TLS.

Each row starts the brokers in turn, a fresh process for each run. The peers are Mosquitto, the FlashMQ binary in
$FLASHMQ and another Sluice binary in $BASELINE; the last two are skipped when their variable is not set.

Exit code: 0 also when an aim is missed (the table says so); 1 when a measurement failed.
"""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import bench
from bench import MOSQUITTO, SLUICE, Mosquitto, answers, load, median

from support.broker import Sluice, binary, free_port
from support.certificates import Authority
from support.waiting import wait_for

Result = dict[str, Any]

BASELINE, FLASHMQ, BEST_PEER = "baseline", "flashmq", "best peer"
TOPIC_COUNTS = {"1k": 1_000, "100k": 100_000, "1m": 1_000_000}
RULE = """version: 1
rules:
  bench:
    sql: SELECT payload.temp AS t FROM "#" WHERE payload.temp > 1000
    actions: []
"""
FAILURES = (AssertionError, RuntimeError, OSError, KeyError, ValueError, subprocess.SubprocessError)


@dataclass
class Row:
    """`aim` is the highest ratio of Sluice's result to that of a broker, the best peer or another row."""

    name: str
    title: str
    load: list[str]
    aim: tuple[float, str] | None = None
    has_rule: bool = False


def topic_rows(kind: str, title: str, arguments: list[str], aim_100k: tuple[float, str] | None = None) -> list[Row]:
    """A row for each topic count, which completes `arguments`."""
    aims = {"100k": aim_100k, "1m": (1.5, f"fleet-{kind}-100k")}
    return [
        Row(
            f"fleet-{kind}-{size}",
            f"{count:,} topics, {title}",
            [*arguments, str(count)],
            aims.get(size),
            kind == "rule",
        )
        for size, count in TOPIC_COUNTS.items()
    ]


ROWS = [
    *topic_rows("subs", "a filter each, saturated", load("subs", 0, "--filters"), (0.7, FLASHMQ)),
    *topic_rows("churn", "1,000 filters replaced per second", load("subs", 0, "--sub-churn", "1000", "--filters")),
    *topic_rows("rule", "one rule on #", load("drain", 1, "--json-payload", "--topic", "device/%n/x/temp", "--topics")),
    Row("fleet-subs-paced", "100,000 topics at 20,000/s", load("subs", 0, "--rate", "20000"), (0.8, BEST_PEER)),
    Row("fleet-fanin-q0", "100 publishers → 1, saturated, QoS 0", load("fanin", 0), (0.45, FLASHMQ)),
    Row("fleet-fanin-q1", "100 publishers → 1, saturated, QoS 1", load("fanin", 1), (0.65, FLASHMQ)),
    Row("fleet-single", "200 pairs, one message per write", load("p2p", 0, "--burst", "1"), (0.8, BEST_PEER)),
    Row("fleet-paced-q0", "200 pairs at 20,000/s, QoS 0", load("p2p", 0, "--rate", "20000"), (0.65, BEST_PEER)),
    Row("fleet-paced-q1", "200 pairs at 20,000/s, QoS 1", load("p2p", 1, "--rate", "20000"), (0.65, BEST_PEER)),
    Row(
        "fleet-tls-q1",
        "TLS, 200 pairs at 10,000/s, QoS 1",
        load("p2p", 1, "--rate", "10000", "--tls"),
        (0.7, MOSQUITTO),
    ),
    Row("fleet-tls-memory", "idle TLS connection, KB", ["connect", "--subs", "1000", "--tls"], (1, MOSQUITTO)),
    Row("fleet-p2p-q0", "200 pairs, saturated, QoS 0", load("p2p", 0), (1, BASELINE)),
    Row("fleet-p2p-q1", "200 pairs, saturated, QoS 1", load("p2p", 1), (1, BASELINE)),
]
GENERATOR_ROW = "fleet-generator"


class FlashMQ:
    """FlashMQ without persistence, on a plain port and a TLS port."""

    def __init__(self, program: str, tls_port: int, certificate: dict[str, str]) -> None:
        self.program, self.port = program, free_port()
        self.folder = Path(tempfile.mkdtemp(prefix="fm-"))
        self.process: subprocess.Popen[bytes] | None = None
        common = "protocol mqtt\ninet_protocol ip4\ninet4_bind_address 127.0.0.1\ntcp_nodelay true\n"
        (self.folder / "flashmq.conf").write_text(
            "allow_anonymous true\nlog_level error\nmax_qos_msg_pending_per_client 65535\n"
            "max_qos_bytes_pending_per_client 100000000\n"
            f"listen {{\n{common}port {self.port}\n}}\n"
            f"listen {{\n{common}port {tls_port}\n"
            f"fullchain {certificate['certfile']}\nprivkey {certificate['keyfile']}\n}}\n"
        )

    def start(self) -> None:
        command = [self.program, "--config-file", str(self.folder / "flashmq.conf")]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        self.process, self.pid = process, process.pid
        wait_for(lambda: process.poll() is not None or answers(self.port), 10, "FlashMQ's listener")
        if process.poll() is not None:
            raise RuntimeError(f"{self.program} ended with {process.returncode}")

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait(timeout=20)
        shutil.rmtree(self.folder, ignore_errors=True)


class Fleet:
    """Runs the rows."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self.options = options
        self.mqttload = bench.build(bench.ROOT / "Benchmarks/Load") / "mqttload"
        self.programs = {SLUICE: binary()} | {name: os.environ.get(name.upper(), "") for name in (BASELINE, FLASHMQ)}
        available = [name for name, program in self.programs.items() if program] + [MOSQUITTO]
        self.brokers = [name for name in available if name not in options.without]
        certfile = Authority(folder).issue("server")
        self.certificate = {"certfile": str(certfile), "keyfile": str(certfile.with_suffix(".key"))}

    @contextlib.contextmanager
    def broker(self, name: str, has_rule: bool = False, tls: bool = False) -> Iterator[tuple[int, int]]:
        """Yields the process id and the port of a started broker."""
        tls_port = free_port()
        broker: Mosquitto | FlashMQ | Sluice
        if name == MOSQUITTO:
            files = "".join(f"{key} {path}\n" for key, path in self.certificate.items())
            broker = Mosquitto(listener=f"listener {tls_port} 127.0.0.1\n{files}")
        elif name == FLASHMQ:
            broker = FlashMQ(self.programs[name], tls_port, self.certificate)
        else:
            config: dict[str, Any] = {"log": {"level": "warning"}, "mqtt": {"max_mqueue_len": 100_000}}
            if tls:
                listener = {"bind": f"127.0.0.1:{tls_port}", "ssl_options": self.certificate}
                config["listeners"] = {"ssl": {"default": listener}}
            if self.options.shards:
                config["node"] = {"shards": self.options.shards}
            broker = Sluice(config, {"bench.yaml": RULE} if has_rule else None)
        with contextlib.closing(broker):
            with mock.patch.dict(os.environ, SLUICE_BIN=os.path.abspath(self.programs.get(name) or "")):
                broker.start()
            yield broker.pid, tls_port if tls else broker.port

    def run_mqttload(self, name: str, row: Row) -> Result:
        seconds = self.options.seconds
        with self.broker(name, row.has_rule, "--tls" in row.load) as (pid, port):
            times = ["--duration", seconds, "--warmup", min(0.5, seconds / 3), "--hold", min(1, seconds)]
            # A faster rate overflows Mosquitto's accept queue, and each retry takes a second.
            rate = ["--connect-rate", 500 if "--tls" in row.load else 2000]
            result = run_json([self.mqttload, *row.load, *times, *rate, "--port", port, "--pid", pid, "--json"])
        if not result["ok"]:
            raise RuntimeError(f"messages or connections were lost: {result}")
        return result

    def measure(self, row: Row) -> tuple[dict[str, list[Result]], bool]:
        """The runs of each broker, and whether all succeeded. The order of the brokers reverses with each round."""
        names = [name for name in self.brokers if not row.has_rule or name in (SLUICE, BASELINE)]
        if row.name.endswith("-1m") and self.options.seconds <= 1:  # subscribing would take most of a quick run
            names = [name for name in names if name != MOSQUITTO]
        runs: dict[str, list[Result]] = {}
        succeeded = True
        for number in range(self.options.runs):
            for name in reversed(names) if number % 2 else names:
                try:
                    result = self.run_mqttload(name, row)
                    runs.setdefault(name, []).append(result)
                except FAILURES as error:
                    succeeded = False
                    print(f"bench: {row.name} failed on {name}: {error}", file=sys.stderr)
        return runs, succeeded

    def compare_generators(self, qos: int) -> Result:
        """Messages per second, and per second of the generator's CPU time, of both generators against Sluice."""
        measured = self.run_mqttload(SLUICE, Row(GENERATOR_ROW, "", load("p2p", qos)))["measured"]
        with self.broker(SLUICE) as (_, port):
            arguments = f"-h 127.0.0.1 -p {port} -V 3.1.1 -c 200 -i 0 -im 0 -q {qos} --duration {self.options.seconds}"
            report = run_json([self.programs[SLUICE], "bench", "roundtrip", *arguments.split(), "--json"])
        received = report["received"]
        return {
            "mqttload": (measured["out_per_s"], measured["out_per_s"] / measured["gen_cpu"]),
            "sluice bench": (received["per_second"], received["messages"] / report["generator_cpu_seconds"]),
        }


def run_json(command: list[object]) -> Result:
    words = [str(word) for word in command]
    result = subprocess.run(words, capture_output=True, text=True, timeout=300, check=False)
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(words)} ended with {result.returncode}: {result.stderr.strip()[-500:]}")
    return dict(json.loads(result.stdout))


def cost(runs: list[Result]) -> float:
    """The median CPU time per message in µs or, for idle connections, the memory of each in KB."""
    return median(
        run["measured"]["cpu_us_per_msg"] if "measured" in run else run["rss_per_conn_b"] / 1024 for run in runs
    )


def describe(runs: list[Result]) -> str:
    """The cost, the peak memory and the p99 latency."""
    latencies = [run["latency"]["p99_us"] / 1000 for run in runs if run.get("latency")]
    latency = f", p99 {median(latencies):.2f} ms" if latencies else ""
    return f"{cost(runs):.2f} ({median(run['rss_peak_kb'] for run in runs) / 1024:,.0f} MB{latency})"


def verdict(row: Row, results: dict[str, dict[str, list[Result]]]) -> str:
    if not row.aim:
        return ""
    limit, reference = row.aim
    costs = {name: cost(runs) for name, runs in results[row.name].items()}
    references = {name: cost(runs[SLUICE]) for name, runs in results.items() if SLUICE in runs} | costs
    references[BEST_PEER] = min((costs[name] for name in (FLASHMQ, MOSQUITTO) if name in costs), default=0)
    if SLUICE not in costs or not references.get(reference):
        return f"needs {reference}"
    ratio = costs[SLUICE] / references[reference]
    return f"{ratio:.2f} × {reference}, aim {limit:g}: {'ok' if ratio <= limit else 'miss'}"


def table(rows: list[Row], brokers: list[str], results: dict[str, dict[str, list[Result]]]) -> str:
    lines = [["work", *brokers, "÷ baseline", "thousand/s", "aim"]]
    for row in rows:
        runs = results[row.name]
        cells = [describe(runs[name]) if name in runs else "–" for name in brokers]
        has_baseline = SLUICE in runs and BASELINE in runs and cost(runs[BASELINE])
        ratio = f"{cost(runs[SLUICE]) / cost(runs[BASELINE]):.2f}" if has_baseline else ""
        rates = [run["measured"]["in_per_s"] / 1000 for run in runs.get(SLUICE, []) if "measured" in run]
        lines.append([row.title, *cells, ratio, f"{median(rates):,.0f}" if rates else "", verdict(row, results)])
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    lines.insert(1, ["-" * width for width in widths])
    return "\n".join("| " + " | ".join(map(str.ljust, line, widths)) + " |" for line in lines)


def report_generators(fleet: Fleet) -> Result:
    results = {f"qos{qos}": fleet.compare_generators(qos) for qos in (0, 1)}
    for name, result in results.items():
        (rate, per_core), (own_rate, own_per_core) = result["mqttload"], result["sluice bench"]
        print(
            f"sluice bench roundtrip ÷ mqttload, 200 pairs, {name}: {own_rate:,.0f}/s ÷ {rate:,.0f}/s = "
            f"{own_rate / rate:.2f}; per generator core {own_per_core / per_core:.2f} (aim: at least 0.5)"
        )
    return results


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", metavar="ROW", help="a row's name or its start; may be repeated")
    parser.add_argument("--without", action="append", default=[], choices=[BASELINE, FLASHMQ, MOSQUITTO])
    parser.add_argument("--runs", type=int, default=1, help="rounds over the brokers; the table has the medians")
    parser.add_argument("--seconds", type=float, default=3, help="the measured time of a run")
    parser.add_argument(
        "--quick",
        action="store_const",
        dest="seconds",
        const=1,
        help="--seconds 1, which skips Mosquitto at a million topics",
    )
    parser.add_argument("--shards", type=int, default=0, help="node.shards (default: the product's)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write every result to FILE")
    parser.add_argument("--list", action="store_true", help="list the rows")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    titles = {row.name: row.title for row in ROWS} | {GENERATOR_ROW: "sluice bench roundtrip beside mqttload"}
    if options.list:
        print("\n".join(f"{name:18} {title}" for name, title in titles.items()))
        return 0
    names = [name for name in titles if name.startswith(tuple(options.only or [""]))]
    if not names:
        print(f"bench: no row is named {options.only}; --list shows them", file=sys.stderr)
        return 2
    bench.raise_descriptor_limit()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    rows, started = [row for row in ROWS if row.name in names], time.monotonic()
    results: Result = {}
    failed: list[str] = []
    with tempfile.TemporaryDirectory(prefix="bench-tls-") as folder:
        fleet = Fleet(options, Path(folder))
        for row in rows:
            results[row.name], succeeded = fleet.measure(row)
            failed += [] if succeeded else [row.name]
            costs = ", ".join(f"{name} {cost(runs):.2f}" for name, runs in results[row.name].items())
            print(f"bench: {time.monotonic() - started:3.0f} s {row.name}: {costs}", file=sys.stderr, flush=True)
        if rows:
            print(table(rows, fleet.brokers, results), end="\n\n", flush=True)
        if GENERATOR_ROW in names:
            try:
                results[GENERATOR_ROW] = report_generators(fleet)
            except FAILURES as error:
                failed.append(GENERATOR_ROW)
                print(f"bench: {GENERATOR_ROW} failed: {error}", file=sys.stderr)
    print(
        f"{bench.describe_machine()}; medians of {options.runs} × {options.seconds:g} s, "
        f"{time.monotonic() - started:.0f} s in all. Broker CPU-µs per message in or out (peak resident memory)."
    )
    if options.json:
        options.json.write_text(json.dumps(results, indent=1))
    if failed:
        print(f"bench: could not be measured: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
