#!/usr/bin/env python3
"""Measures logins against each database, and connected clients' latency while it hangs. `make bench-logins`.

Arguments select databases: postgresql, mysql, redis.
"""

import json
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "Tests" / "Integration"))
from support.access_databases import DIGEST, STORES, running
from support.broker import Sluice, binary, free_port

CLIENTS = 10_000
USERS = 100_000
RUNS = 3
# Logins per second.
AIM = 2000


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


def measure(store: Any) -> None:
    place, entry = store.users([(f"user{number}", DIGEST, "pepper", False) for number in range(USERS)])
    inner = free_port()
    listeners = {"tcp": {"inner": {"bind": f"127.0.0.1:{inner}", "enable_authn": False}}}
    node = Sluice({"authentication": [entry], "listeners": listeners}, env=store.server.environment).start()
    try:
        rate, bare = (statistics.median(logins_per_second(port) for _ in range(RUNS)) for port in (node.port, inner))
        print(f"{store.title}, SHA-256: {rate:,.0f} logins/s (aim: {AIM:,}); no authentication: {bare:,.0f}")
        print(f"p99 of other clients, database working: {latency(inner)} ms")
        with store.hanging(place):
            hanging = [bench("conn", node.port, "-c 1 -u user7 -P pw") for _ in range(16)]
            print(f"p99 of other clients, database hanging: {latency(inner)} ms")
            for process in hanging:
                process.communicate(timeout=60)
    finally:
        node.close()


def main() -> None:
    stores = {store.type: store for store in STORES}
    if unknown := set(sys.argv[1:]) - stores.keys():
        sys.exit(f"unknown database {min(unknown)}; choose from {', '.join(stores)}")
    for name in sys.argv[1:] or stores:
        with running(stores[name]) as store:
            measure(store)


if __name__ == "__main__":
    main()
