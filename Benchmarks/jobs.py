"""Measures the main jobs on one node and on three cores, and a persistent session beside NATS with JetStream.

make bench-jobs BENCH_ARGS="session-paced webhook"
make bench-jobs BENCH_ARGS="session-paced --windows 0ms 1ms 8ms"

200 clients publish 256 bytes of JSON with QoS 1 to the last node. CPU time is the sum over the nodes.
"""

import argparse
import contextlib
import functools
import json
import os
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import jetstream
from webhooks import TOOLS, cpu_seconds, delivered, receiver

from support.broker import Sluice
from support.cluster import starter, wait_for_nodes
from support.mqtt import Client
from support.operations import Refused
from support.waiting import wait_for

RUNS = 3
# NATS acknowledges too few messages a second for Sluice's count.
MAX_NATS_MESSAGES = 30_000

Node = Sluice | jetstream.Server


class Job(NamedTuple):
    messages: int
    # Messages per second; 0 for as many as the broker takes.
    rate: int
    # Rows per webhook request; 0 without a webhook.
    batch: int
    has_session: bool = False
    has_archive: bool = False


class Result(NamedTuple):
    microseconds: float
    per_second: float
    p50_ms: float
    p99_ms: float


JOBS = {
    "none-paced": Job(20_000, 2000, 0),
    "session-paced": Job(20_000, 2000, 0, has_session=True),
    "session": Job(500_000, 0, 0, has_session=True),
    "webhook-paced": Job(20_000, 2000, 1),
    "webhook": Job(100_000, 0, 1),
    "webhook-batched": Job(1_000_000, 0, 100),
    "archive": Job(1_000_000, 0, 0, has_archive=True),
}
ARCHIVE = {"bench.yaml": 'archive: {flow: {trigger: "#"}}'}


def webhook_rules(url: str, batch: int) -> dict[str, str]:
    webhook = {"url": url} | ({"batch": {"max_messages": batch}} if batch > 1 else {})
    rule = {"sql": 'SELECT clientid, topic, payload FROM "w/#"', "actions": [{"webhook": webhook}]}
    return {"bench.yaml": json.dumps({"version": 1, "rules": {"r": rule}})}


def try_join(node: Any, core: Any) -> bool:
    """Valgrind translates code when it first runs, so the first handshake can exceed the 5 s that a join allows."""
    try:
        node.ask("cluster join", core.mesh, timeout=60)
    except Refused as error:
        if "no node responds" not in str(error):
            raise
        return False
    return True


@contextlib.contextmanager
def sluice(
    count: int, rules: dict[str, str] | None = None, replicants: int = 0, window: str = "", **options: Any
) -> Iterator[list[Sluice]]:
    """A lone node, or a cluster of so many cores, which the replicants follow."""
    with contextlib.ExitStack() as stack:

        def start(config: dict[str, Any], env: dict[str, str] | None = None) -> Any:
            node = Sluice(config | {"log": {"level": "notice"}}, rules, env=env, **options)
            return stack.enter_context(contextlib.closing(node)).start(deadline=120)

        if count + replicants == 1:
            yield [start({})]
            return
        member = starter(start, {"commit_window": window} if window else None)
        nodes = [member(f"core{n}") for n in range(count)]
        # A replicant waits some seconds for a cluster before it starts without one.
        with ThreadPoolExecutor(max(1, replicants)) as pool:
            nodes += pool.map(lambda n: member(f"replicant{n}", role="replicant"), range(replicants))
        for node in nodes[1:]:
            wait_for(functools.partial(try_join, node, nodes[0]), 120, "a response from the first core")
        wait_for_nodes(nodes, count)
        yield nodes


def subscribe_offline(node: Node) -> None:
    client = Client(node.port, "offline", clean=False)
    client.subscribe("w/#", qos=1)
    client.disconnect()


def mqttload(node: Node, options: str) -> Any:
    command = [str(TOOLS / "mqttload"), *options.split(), "--port", str(node.port), "--json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    if done.returncode != 0 or not (report := json.loads(done.stdout))["ok"]:
        raise RuntimeError(f"mqttload failed: {done.stderr}{done.stdout}")
    return report


def measure(nodes: Sequence[Node], job: Job, topics: str = "w/%i", url: str = "") -> Result:
    """Publishes until all messages are acknowledged, and the receiver at `url` has them."""
    cpu = sum(cpu_seconds(node.pid) for node in nodes)
    began = time.monotonic()
    load = f"drain --qos 1 --json-payload --topic {topics} --pubs 200 --count {job.messages} --rate {job.rate}"
    latency = mqttload(nodes[-1], load)["ack_latency"]
    if url:
        wait_for(lambda: delivered(url) >= job.messages, 300, "all rows")
    seconds = time.monotonic() - began
    cpu = sum(cpu_seconds(node.pid) for node in nodes) - cpu
    return Result(cpu / job.messages * 1e6, job.messages / seconds, latency["p50_us"] / 1000, latency["p99_us"] / 1000)


def run_sluice(job: Job, count: int, window: str = "") -> Result:
    if job.batch:
        with receiver() as url, sluice(count, webhook_rules(url, job.batch), window=window) as nodes:
            return measure(nodes, job, url=url)
    with sluice(count, ARCHIVE if job.has_archive else None, window=window) as nodes:
        if job.has_session:
            subscribe_offline(nodes[0])
        return measure(nodes, job)


def run_libcurl(job: Job) -> float:
    """The CPU time per POST of a bare libcurl loop at the job's rate, in microseconds."""
    with receiver() as url:
        command = [str(TOOLS / "curl_loop"), url, str(job.messages), "1"]
        return float(subprocess.check_output(command, env=os.environ | {"RATE": str(job.rate)}, timeout=300))


def run_nats(job: Job) -> Result:
    with jetstream.cluster() as servers:
        subscribe_offline(servers[0])
        return measure(servers, job._replace(messages=min(job.messages, MAX_NATS_MESSAGES)))


def describe(result: Result) -> str:
    return "{:.1f} µs, {:,.0f}/s, PUBACK p50 {:.2f} ms, p99 {:.1f} ms".format(*result)


def compare(name: str, windows: list[str]) -> None:
    job = JOBS[name]
    systems: dict[str, Callable[[], Result]] = {
        "one node": functools.partial(run_sluice, job, 1),
        "three cores": functools.partial(run_sluice, job, 3),
    }
    for window in windows:
        systems[f"three cores, window {window}"] = functools.partial(run_sluice, job, 3, window)
    if job.has_session:
        systems["three NATS servers"] = functools.partial(run_nats, job)
    rounds = [[run() for run in systems.values()] for _ in range(RUNS)]
    for system, runs in zip(systems, zip(*rounds, strict=True), strict=True):
        medians = Result(*map(statistics.median, zip(*runs, strict=True)))
        print(f"{name}, {system}: {describe(medians)}", flush=True)
    if job.batch and job.rate:
        print(f"{name}, bare libcurl: {statistics.median(run_libcurl(job) for _ in range(RUNS)):.1f} µs", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jobs", nargs="*", metavar="JOB", help=", ".join(JOBS))
    parser.add_argument("--windows", nargs="+", default=[], help="further values of cluster.commit_window")
    options = parser.parse_args()
    if unknown := set(options.jobs) - set(JOBS):
        parser.error(f"unknown job {', '.join(sorted(unknown))}; choose from {', '.join(JOBS)}")
    for name in options.jobs or JOBS:
        compare(name, options.windows)


if __name__ == "__main__":
    main()
