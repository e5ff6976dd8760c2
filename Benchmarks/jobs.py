"""Measures the main jobs on one node and on three cores, and a persistent session beside NATS with JetStream.

make bench-jobs BENCH_ARGS="session-paced webhook"

200 clients publish 256 bytes of JSON with QoS 1 to the last node. CPU time is the sum over the nodes.
"""

import contextlib
import functools
import json
import statistics
import subprocess
import sys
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
    # Rows per webhook request; 0 for an offline persistent session instead of a webhook.
    batch: int


class Result(NamedTuple):
    microseconds: float
    per_second: float
    p50_ms: float
    p99_ms: float


JOBS = {
    "session-paced": Job(20_000, 2000, 0),
    "session": Job(500_000, 0, 0),
    "webhook-paced": Job(20_000, 2000, 1),
    "webhook": Job(100_000, 0, 1),
    "webhook-batched": Job(1_000_000, 0, 100),
}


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
    count: int, rules: dict[str, str] | None = None, replicants: int = 0, **options: Any
) -> Iterator[list[Sluice]]:
    """A lone node, or a cluster of so many cores, which the replicants follow."""
    with contextlib.ExitStack() as stack:

        def start(config: dict[str, Any], env: dict[str, str] | None = None) -> Any:
            node = Sluice(config | {"log": {"level": "notice"}}, rules, env=env, **options)
            return stack.enter_context(contextlib.closing(node)).start(deadline=120)

        if count + replicants == 1:
            yield [start({})]
            return
        member = starter(start)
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


def run_sluice(job: Job, count: int) -> Result:
    if job.batch:
        with receiver() as url, sluice(count, webhook_rules(url, job.batch)) as nodes:
            return measure(nodes, job, url=url)
    with sluice(count) as nodes:
        subscribe_offline(nodes[0])
        return measure(nodes, job)


def run_nats(job: Job) -> Result:
    with jetstream.cluster() as servers:
        subscribe_offline(servers[0])
        return measure(servers, job._replace(messages=min(job.messages, MAX_NATS_MESSAGES)))


def describe(result: Result) -> str:
    return "{:.1f} µs, {:,.0f}/s, PUBACK p50 {:.1f} ms, p99 {:.1f} ms".format(*result)


def main(names: list[str]) -> None:
    if unknown := set(names) - set(JOBS):
        sys.exit(f"jobs.py: unknown job {', '.join(sorted(unknown))}; choose from {', '.join(JOBS)}")
    systems: dict[str, Callable[[Job], Result]] = {
        "one node": lambda job: run_sluice(job, 1),
        "three cores": lambda job: run_sluice(job, 3),
        "three NATS servers": run_nats,
    }
    for name in names or JOBS:
        job = JOBS[name]
        chosen = list(systems)[: 2 if job.batch else 3]
        rounds = [[systems[system](job) for system in chosen] for _ in range(RUNS)]
        for system, runs in zip(chosen, zip(*rounds, strict=True), strict=True):
            medians = Result(*map(statistics.median, zip(*runs, strict=True)))
            print(f"{name}, {system}: {describe(medians)}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
