#!/usr/bin/env python3
"""Measures logins against PostgreSQL, and connected clients' latency while the database hangs. `make bench-logins`."""

import hashlib
import json
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "Tests" / "Integration"))
from support.broker import Sluice, binary, free_port
from support.postgres import Postgres

CLIENTS = 10_000
RUNS = 3


def bench(command: str, port: int, flags: str) -> subprocess.Popen[str]:
    arguments = [binary(), "bench", command, "-h", "127.0.0.1", "-p", str(port), "-i", "0", "--json", *flags.split()]
    return subprocess.Popen(arguments, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)


def report(process: subprocess.Popen[str]) -> Any:
    result = json.loads(process.communicate(timeout=120)[0])
    if not result["ok"]:
        sys.exit(f"sluice bench failed: {result['errors']}")
    return result


def logins_per_second(port: int) -> float:
    start = time.monotonic()
    report(bench("conn", port, f"-c {CLIENTS} -u user7 -P pw --duration 0"))
    return CLIENTS / (time.monotonic() - start)


def latency(port: int) -> Any:
    return report(bench("roundtrip", port, "-c 20 -q 1 -im 10 --duration 4"))["received"]["latency_us"]["p99"] / 1000


def main() -> None:
    database = Postgres()
    try:
        digest = hashlib.sha256(b"saltpw").hexdigest()
        database.start().sql(f"""
            CREATE TABLE users AS SELECT 'user' || n AS name, '{digest}' AS password_hash, 'salt' AS salt
                FROM generate_series(1, 100000) n;
            CREATE UNIQUE INDEX ON users (name); ANALYZE""")
        query = "SELECT password_hash, salt FROM users WHERE name = ${username}"
        entry = {"mechanism": "password_based", "backend": "postgresql", **database.keys, "query": query}
        inner = free_port()
        listeners = {"tcp": {"inner": {"bind": f"127.0.0.1:{inner}", "enable_authn": False}}}
        node = Sluice({"authentication": [entry], "listeners": listeners}, env=database.environment).start()
        try:
            for name, port in [("PostgreSQL, SHA-256", node.port), ("no authentication", inner)]:
                print(f"{name}: {statistics.median(logins_per_second(port) for _ in range(RUNS)):,.0f} logins/s")
            print(f"p99 of other clients, database working: {latency(inner)} ms")
            with database.locked("users"):
                hanging = [bench("conn", node.port, "-c 1 -u user7 -P pw") for _ in range(16)]
                print(f"p99 of other clients, database hanging: {latency(inner)} ms")
                for process in hanging:
                    process.communicate(timeout=60)
        finally:
            node.close()
    finally:
        database.close()


if __name__ == "__main__":
    main()
