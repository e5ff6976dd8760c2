#!/usr/bin/env python3
"""Measures the managed archive beside DuckDB with one thread on the same files, and its streams beside NATS JetStream.

    Benchmarks/archive-bench.py [--only searches|streams] [--messages N] [--clients N] [--runs N] [--json FILE]

Sluice's CPU time is that of the whole command; DuckDB's is that of the statement, without its start-up.
Exit code: 0 also when a target is missed; 1 when a measurement failed or the two found different rows.
"""

import argparse
import contextlib
import datetime
import json
import os
import random
import re
import resource
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import duckdb

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "Tests/Integration"))
import stream_bench  # noqa: E402

from support.api import brokers  # noqa: E402
from support.archive import COLUMNS, archives, finished_files, folder, query  # noqa: E402
from support.broker import binary, clean_environment  # noqa: E402
from support.mqtt import Client  # noqa: E402
from support.s3 import ENVIRONMENT, SmallS3, uploading  # noqa: E402
from support.waiting import HANG_TIMEOUT, wait_for  # noqa: E402

# A source address has about 28,000 ephemeral ports, and they get slow to find as they run out.
CLIENTS_PER_ADDRESS = 5000
SQL_TYPES = {int: "BIGINT", str: "VARCHAR", bool: "BOOLEAN"}

Row = tuple[str, str, str]


class Run(NamedTuple):
    cpu: float
    ids: list[str]
    peak_kb: int = 0


def topic(device: int) -> str:
    return f"plant/line-{device % 20}/dev-{device}/telemetry"


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def publish(messages: int, clients: int, copy_to: Path | None) -> float:
    """Returns the node's CPU seconds for the messages. With `copy_to` it archives them, and the files go there."""
    chance = random.Random(1)
    # Without `consume`, each message would get a second row, which says that it had no subscriber.
    rules = archives(flow={"consume": True}) if copy_to else {}
    with contextlib.ExitStack() as sockets, brokers() as start:
        node = start(rules=rules)
        devices = []
        for number in range(clients):
            source = (f"127.0.0.{1 + number // CLIENTS_PER_ADDRESS}", 0)
            sock = sockets.enter_context(socket.create_connection(("127.0.0.1", node.port), HANG_TIMEOUT, source))
            devices.append(Client(node.port, f"dev-{number}", keepalive=0, username="plant", sock=sock))
        if copy_to:
            node.ctl("archive", "rotate")
        before = cpu_seconds(node.pid)
        for number in range(messages):
            sender = chance.randrange(clients)
            reading = (
                f'{{"seq":{number // clients},"temp":{chance.gauss(26, 6):.2f},"hum":{chance.uniform(30, 70):.1f},'
                f'"volt":{chance.uniform(3, 3.6):.3f},"rssi":{chance.randrange(-95, -40)},"status":"ok"}}'
            )
            device = devices[sender]
            device.send(device.publish_packet(topic(sender), reading))
            if number % 1000 == 999:
                device.ping()  # keeps the node from falling behind, which would group the rows by client
        for device in devices:
            device.ping()
        if copy_to:
            node.ctl("archive", "rotate")
        used = cpu_seconds(node.pid) - before
        if copy_to:
            shutil.copytree(folder(node), copy_to)
    return used


def run_sluice(directory: Path, options: list[str], command: str = "query") -> Run:
    """The result's `ids` are the lines, unless they are whole rows."""
    words = [binary(), "archive", command, "--dir", str(directory), *options]
    before, peak = resource.getrusage(resource.RUSAGE_CHILDREN), 0
    with tempfile.TemporaryFile() as output:
        with subprocess.Popen(words, stdout=output, stderr=subprocess.PIPE, env=clean_environment()) as process:
            # Polled, because a child's ru_maxrss starts at its parent's.
            while process.poll() is None:
                found = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())
                peak = max(peak, int(found[1]) if found else 0)
                time.sleep(0.002)
            if process.returncode != 0:
                sys.exit(f"{options} failed: {process.communicate()[1].decode()}")
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        output.seek(0)
        ids = sorted(json.loads(line)["id"] if line.startswith(b'{"timestamp":') else line.decode() for line in output)
    return Run(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, ids, peak)


def run_duckdb(directory: Path, condition: str, select: str = "*") -> Run:
    columns = {name: SQL_TYPES[kind] for name, kind in COLUMNS.items()}
    table = f"read_json('{directory}/*/*/*.jsonl.zst', format = 'newline_delimited', columns = {columns})"
    with duckdb.connect(config={"threads": 1}) as database:
        before = time.process_time()
        rows = database.execute(f"SELECT {select} FROM {table} WHERE {condition}").fetchall()
        return Run(
            time.process_time() - before, sorted(row[1] if select == "*" else " ".join(map(str, row)) for row in rows)
        )


def measure_size(directory: Path, messages: int) -> tuple[Row, str]:
    """Also returns the id of the message in the middle."""
    files, plain, count, middle = finished_files(directory), 0, 0, ""
    with subprocess.Popen(["zstdcat", *files], stdout=subprocess.PIPE) as process:
        for line in process.stdout or ():
            plain += len(line)
            count += b'"event":"message.publish"' in line
            if not middle and count > messages // 2:
                middle = json.loads(line)["id"]
    if count != messages:
        sys.exit(f"The archive has {count} of {messages} messages.")
    stored = sum(file.stat().st_size for file in files)
    result = f"1/{plain / stored:.1f} ({stored / 1e6:.1f} of {plain / 1e6:.1f} MB)"
    return ("size, with the index", "1/8", result), middle


def measure_queries(directory: Path, device: int, message: str, runs: int) -> list[Row]:
    cases = [
        ("payload condition", 0.5, ["--where", "payload.temp > 40"], "(nullif(payload, '')->>'temp')::DOUBLE > 40"),
        ("one client", 0.1, ["--client", f"dev-{device}"], f"clientid = 'dev-{device}'"),
        ("one device's topic", 0.1, ["--topic", f"plant/+/dev-{device}/#"], f"topic = '{topic(device)}'"),
        ("one message id", 0.05, ["--id", message], f"id = '{message}'"),
    ]
    rows, peaks = [], []
    for what, target, options, condition in cases:
        pairs = [(run_sluice(directory, options), run_duckdb(directory, condition)) for _ in range(runs)]
        if any(ours.ids != theirs.ids for ours, theirs in pairs):
            sys.exit(f"Sluice and DuckDB found different rows for {what}.")
        sluice, duck = (statistics.median(pair[side].cpu for pair in pairs) for side in (0, 1))
        result = f"{sluice / duck:.3f} x ({sluice:.3f} s, DuckDB {duck:.3f} s; {len(pairs[0][0].ids)} rows)"
        rows.append((what, f"{target} x", result))
        peaks.append(f"{max(ours.peak_kb for ours, _ in pairs) / 1024:.0f}")
    return [*rows, ("peak memory of these queries", "bounded", ", ".join(peaks) + " MiB")]


def measure_statistics(directory: Path, runs: int) -> Row:
    published = "event = 'message.publish' GROUP BY topic"
    pairs = [
        (
            run_sluice(directory, ["--by", "topic"], "stats"),
            run_duckdb(directory, published, "topic, count(*), sum(strlen(payload))"),
        )
        for _ in range(runs)
    ]
    groups = sorted("{topic} {messages} {bytes}".format(**json.loads(line)) for line in pairs[0][0].ids)
    if groups != pairs[0][1].ids:
        sys.exit("Sluice and DuckDB counted differently.")
    sluice, duck = (statistics.median(pair[side].cpu for pair in pairs) for side in (0, 1))
    return ("statistics by topic", "0.2 x", f"{sluice / duck:.3f} x ({sluice:.3f} s, DuckDB {duck:.3f} s)")


def measure_export(directory: Path, runs: int) -> Row:
    csv, lines = (
        statistics.median(run_sluice(directory, ["--limit", "200000", "--format", form]).cpu for _ in range(runs))
        for form in ("csv", "jsonl")
    )
    return ("200,000 rows as CSV", "2 x", f"{csv / lines:.2f} x ({csv:.2f} s, JSON Lines {lines:.2f} s)")


def spread_over_month(directory: Path, target: Path) -> str:
    """Writes the rows again as 720 unfinished hourly files. Returns the id of a message of the first day."""
    rows = subprocess.check_output(["zstdcat", *finished_files(directory)]).splitlines(keepends=True)
    count, start, wanted = len(rows) // 720, (int(time.time()) // 86_400 - 31) * 86_400_000, ""
    for hour in range(720):
        began = datetime.datetime.fromtimestamp(start // 1000 + hour * 3600, datetime.UTC)
        path = target / f"date={began:%Y-%m-%d}/node=sluice%40127.0.0.1/.{began:%Y%m%dT%H%M%SZ}-{hour + 1:06}.open"
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            for number, row in enumerate(rows[hour * count : (hour + 1) * count]):
                moment = start + hour * 3_600_000 + number * 3_600_000 // count
                identifier = f"{moment:016X}{hour * count + number:016X}"
                file.write(f'{{"timestamp":{moment},"id":"{identifier}"'.encode() + row[row.index(b',"event"') :])
                wanted = identifier if hour == 12 else wanted
    return wanted


def measure_object_storage(directory: Path) -> Row:
    with contextlib.closing(SmallS3(page_size=1000)) as s3, brokers() as start:
        node = start(rules=uploading(s3.port, retention={"max_bytes": "1KB"}), env=ENVIRONMENT, run=False)
        message = spread_over_month(directory, folder(node))
        node.start()
        wait_for(lambda: len(s3.stored) == 720 and not list(folder(node).glob("date=*")), 300)
        shares = []
        for _ in range(2):
            before = s3.sent
            if len(query(node, "--id", message)) != 1:
                sys.exit("The message was not found in the bucket.")
            shares.append((s3.sent - before) / sum(map(len, s3.objects().values())) * 100)
    return (
        "one id in 720 objects",
        "1 %",
        f"{shares[1]:.2f} % of their bytes; {shares[0]:.1f} % without cached indexes",
    )


def measure_searches(options: argparse.Namespace) -> list[Row]:
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary) / "flow"
        off, on = (publish(options.messages, options.clients, to) / options.messages * 1e6 for to in (None, directory))
        size, message = measure_size(directory, options.messages)
        rows = [*measure_queries(directory, options.clients // 2, message, options.runs), size]
        rows += [measure_statistics(directory, options.runs), measure_export(directory, options.runs)]
        rows.append(measure_object_storage(directory))
    rows.append(("archiving, CPU per message", "4 us", f"{on - off:.1f} us ({on:.1f} with, {off:.1f} without)"))
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=["searches", "streams"])
    parser.add_argument("--messages", type=int, default=1_000_000)
    parser.add_argument("--clients", type=int, default=10_000)
    parser.add_argument("--runs", type=int, default=3, help="of each query; the median counts")
    parser.add_argument("--json", type=Path, help="also write the table to this file")
    options = parser.parse_args()
    if not 0 < options.clients <= options.messages or options.runs < 1:
        parser.error("--clients is between 1 and --messages, and --runs is at least 1")
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))

    rows = [] if options.only == "streams" else measure_searches(options)
    if options.only != "searches":
        rows += stream_bench.measure(options.messages, options.runs, cpu_seconds)

    print(f"{options.messages} messages at QoS 0 from {options.clients} clients; DuckDB {duckdb.__version__}")
    for what, target, measured in [("what", "target", "measured"), *rows]:
        print(f"{what:<30}{target:<9}{measured}")
    if options.json:
        table = [dict(zip(("what", "target", "measured"), row, strict=True)) for row in rows]
        options.json.write_text(json.dumps(table, indent=1) + "\n")


if __name__ == "__main__":
    main()
