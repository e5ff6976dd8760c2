"""Measures a webhook with default settings: its rate, also beside failures, and its CPU time.

make bench-webhooks
make bench-webhooks BENCH_ARGS=--https
"""

import argparse
import contextlib
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "Tests/Integration"))
from support.broker import Sluice, free_port  # noqa: E402
from support.certificates import Authority  # noqa: E402
from support.nginx import HTTP_PATHS, Nginx  # noqa: E402
from support.waiting import wait_for  # noqa: E402

TOOLS = ROOT / ".build-bench/webhooks"
ROWS, RUNS = 100_000, 3


class Result(NamedTuple):
    rows_per_second: float
    microseconds_per_row: float


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def receiver(delay_ms: int = 0, faults: str = "", port: int = 0) -> Iterator[str]:
    port = port or free_port()
    command = [str(TOOLS / "webhook_sink"), "--port", str(port), "--quiet", "--delay-ms", str(delay_ms)]
    command += faults.split()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            wait_for(lambda: is_listening(port), 5, "webhook_sink")
            yield f"http://127.0.0.1:{port}/"
        finally:
            process.terminate()


def delivered(url: str) -> int:
    with urllib.request.urlopen(url + "stats", timeout=5) as response:
        return int(json.load(response)["distinct"])


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def publish(broker: Sluice, topic: str, count: int = ROWS, size: int = 200, prefix: str = "c") -> None:
    load = f"drain --qos 1 --json-payload --size {size} --topic {topic} --pubs 200 --count {count} --prefix {prefix}"
    command = [str(TOOLS / "mqttload"), *load.split(), "--port", str(broker.port)]
    subprocess.run(command, check=True, capture_output=True, timeout=300)


def beside_failures(faults: str = "", dead_megabytes: int = 0) -> tuple[float, int]:
    """The rate of a healthy tenant's first 80 % of rows, and the resident megabytes with the dead tenant's backlog."""
    with receiver(20, f"--fail-path /dead --fail-status 500 {faults}") as url:
        sql = "SELECT nth(2, split(topic, '/')) AS tenant, payload FROM \"w/#\""
        rules = {"r": {"sql": sql, "actions": [{"webhook": url + "${tenant}"}]}}
        files = {"bench.yaml": json.dumps({"version": 1, "rules": rules}, indent=1)}
        with contextlib.closing(Sluice({"log": {"level": "notice"}}, files)) as broker:
            broker.start()
            if dead_megabytes:
                publish(broker, "w/dead/%i", dead_megabytes * 1000, size=1000, prefix="dead")
            megabytes = broker.rss_kb() // 1024
            began = time.monotonic()
            publish(broker, "w/healthy/%i")
            wait_for(lambda: delivered(url) >= ROWS * 0.8, 300, "the healthy rows")
            return ROWS * 0.8 / (time.monotonic() - began), megabytes


def run_rules(action: object, sink_url: str, webhooks: int = 1, rows: int = ROWS) -> Result:
    """200 clients publish with QoS 1. The first webhook gets all rows, and the others none."""
    select = "SELECT payload.pub AS pub, payload.seq AS seq, clientid"
    rules = {f"r{n}": {"sql": f'{select} FROM "w{n}/#"', "actions": [{"webhook": action}]} for n in range(webhooks)}
    files = {"bench.yaml": json.dumps({"version": 1, "rules": rules}, indent=1)}
    with contextlib.closing(Sluice({"log": {"level": "notice"}}, files)) as broker:
        broker.start()
        began, cpu = time.monotonic(), cpu_seconds(broker.pid)
        publish(broker, "w0/%i", rows)
        if webhooks:
            wait_for(lambda: delivered(sink_url) >= rows, 300, "all rows")
        return Result(rows / (time.monotonic() - began), (cpu_seconds(broker.pid) - cpu) / rows * 1e6)


def forward(webhooks: int, delay_ms: int = 0, rows: int = ROWS) -> Result:
    with receiver(delay_ms) as url:
        return run_rules(url, url, webhooks, rows)


def run_curl_loop(url: str, rows: int, *tls: str) -> float:
    return float(subprocess.check_output([str(TOOLS / "curl_loop"), url, str(rows), "16", *tls], timeout=300))


def bare_libcurl() -> float:
    with receiver() as url:
        return run_curl_loop(url, ROWS)


@contextlib.contextmanager
def tls_proxy(sink_url: str, certificates: Path) -> Iterator[str]:
    """nginx ends TLS for the receiver, and offers both versions of HTTP."""
    configuration = f"""http {{ {HTTP_PATHS}
        upstream sink {{ server {sink_url.split("/")[2]}; keepalive 128; keepalive_requests 1000000; }}
        server {{
            listen 127.0.0.1:{{port}} ssl http2;
            ssl_protocols TLSv1.3;
            ssl_certificate {certificates}/server.pem;
            ssl_certificate_key {certificates}/server.key;
            location / {{ proxy_pass http://sink; proxy_http_version 1.1; proxy_set_header Connection ""; }}
        }}
    }}"""
    with contextlib.closing(Nginx(configuration)) as nginx:
        yield f"https://127.0.0.1:{nginx.port}/"


def over_https(version: str, certificates: Path, rows: int) -> tuple[float, float]:
    """The CPU time per POST of bare libcurl, and of a webhook above no rule."""
    authority = str(certificates / "ca.pem")
    with receiver() as sink_url, tls_proxy(sink_url, certificates) as url:
        bare = run_curl_loop(url, rows, authority, version)
    with receiver() as sink_url, tls_proxy(sink_url, certificates) as url:
        action = {"url": url, "http_version": version, "ssl": {"cacertfile": authority}}
        cost = run_rules(action, sink_url, rows=rows).microseconds_per_row
    return bare, cost - forward(0, rows=rows).microseconds_per_row


def measure_https(rows: int, runs: int) -> None:
    with tempfile.TemporaryDirectory() as folder:
        Authority(Path(folder)).issue("server")
        for version in ("1.1", "2"):
            results = [over_https(version, Path(folder), rows) for _ in range(runs)]
            bare, cost = map(statistics.median, zip(*results, strict=True))
            print(
                f"HTTPS, HTTP/{version}: CPU per POST above no rule: {cost:.1f} µs; "
                f"bare libcurl: {bare:.1f} µs; ratio {cost / bare:.2f}",
                flush=True,
            )


def measure_http() -> None:
    rate = statistics.median(forward(1, delay_ms=20).rows_per_second for _ in range(RUNS))
    print(f"20 ms receiver: {rate:,.0f} rows/s", flush=True)
    runs = [[bare_libcurl(), *(forward(count).microseconds_per_row for count in (0, 1, 1000))] for _ in range(RUNS)]
    bare, no_rule, alone, beside = map(statistics.median, zip(*runs, strict=True))
    alone, beside = alone - no_rule, beside - no_rule
    print(f"CPU per POST above no rule: {alone:.1f} µs; bare libcurl: {bare:.1f} µs; ratio {alone / bare:.2f}")
    print(f"beside 999 idle webhooks: {beside:.1f} µs; ratio {beside / alone:.2f}")
    healthy, _ = beside_failures()
    print(f"with 1 % of 500s: {beside_failures('--fail-rate 0.01')[0] / healthy:.2f} of the rate", flush=True)
    for backlog in (100, 500):
        rate, megabytes = beside_failures(dead_megabytes=backlog)
        print(f"beside a dead tenant with {backlog} MB: {rate / healthy:.2f} of the rate, {megabytes} MB resident")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--https", action="store_true", help="measure HTTP/1.1 and HTTP/2 over TLS instead")
    parser.add_argument("--quick", action="store_true", help="with --https: one run of a fifth of the rows")
    arguments = parser.parse_args()
    if not arguments.https:
        measure_http()
    elif arguments.quick:
        measure_https(ROWS // 5, 1)
    else:
        measure_https(ROWS, RUNS)


if __name__ == "__main__":
    main()
