"""Measures the CPU time per row of each node, for one webhook on clusters of several sizes.

make bench-scale [BENCH_ARGS="--job webhook --nodes 1 3"]

About 200 clients, spread over all nodes, publish 256 bytes of JSON with QoS 1 as fast as they are acknowledged.
A cluster of more than five nodes has three cores, and replicants.
"""

import argparse
import collections
import contextlib
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from jobs import JOBS, Job, mqttload, sluice, webhook_rules
from webhooks import delivered, receiver

from support.broker import Sluice
from support.cluster import session_log
from support.waiting import wait_for

CLIENTS = 200
# The receiver tells clients apart by `pub`, which each generator counts from 0, so it begins with the node's number.
PAYLOAD = '{"pub":NODE{pub},"seq":{seq},"ts":{ts},"run":{run},"temp":{rand},"site":"plant-7","pad":"{pad}"}'


def thread_nanoseconds(node: Sluice) -> collections.Counter[str]:
    """The CPU time of the node's threads, by name."""
    times: collections.Counter[str] = collections.Counter()
    for task in Path(f"/proc/{node.pid}/task").iterdir():
        # A pool's idle thread may end meanwhile.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            times[(task / "comm").read_text().strip()] += int((task / "schedstat").read_text().split()[0])
    return times


def publish(node: Sluice, number: int, clients: int, messages: int) -> None:
    with tempfile.NamedTemporaryFile("w") as template:
        template.write(PAYLOAD.replace("NODE", str(10 + number)))
        template.flush()
        load = f"drain --qos 1 --payload-file {template.name} --size 256 --topic w/{number}/%i --prefix n{number}-"
        mqttload(node, f"{load} --pubs {clients} --count {messages}")


def measure(job: Job, size: int) -> Iterator[str]:
    cores = size if size <= 5 else 3
    share = job.messages // size
    rows = share * size
    with receiver() as url, sluice(cores, webhook_rules(url, job.batch), replicants=size - cores) as nodes:
        before = [thread_nanoseconds(node) for node in nodes]
        began = time.monotonic()
        with ThreadPoolExecutor(size) as pool:
            for done in [pool.submit(publish, node, n, CLIENTS // size, share) for n, node in enumerate(nodes)]:
                done.result()
        wait_for(lambda: delivered(url) >= rows, 300, "all rows")
        seconds = time.monotonic() - began
        used = [thread_nanoseconds(node) - start for node, start in zip(nodes, before, strict=True)]
        costs = [threads.total() / rows / 1000 for threads in used]
        yield f"{rows / seconds:,.0f} rows/s, {sum(costs):.1f} µs in all"
        for node, threads, cost in zip(nodes[:cores], used, costs, strict=False):
            busiest = ", ".join(f"{name} {spent / rows / 1000:.1f}" for name, spent in threads.most_common(4))
            yield f"  {session_log(node)['part'] if size > 1 else 'node'}: {cost:.1f} µs ({busiest})"
        if size > cores:
            yield f"  each replicant: {statistics.mean(costs[cores:]):.1f} µs"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    jobs = ["webhook", "webhook-batched"]
    parser.add_argument("--job", nargs="+", choices=jobs, default=jobs)
    parser.add_argument("--nodes", nargs="+", type=int, default=[1, 3, 5, 23])
    parser.add_argument("--rows", type=int, help="instead of the job's number")
    options = parser.parse_args()
    for name in options.job:
        job = JOBS[name]._replace(messages=options.rows or JOBS[name].messages)
        for size in options.nodes:
            print(f"{name} on {size}:", "\n".join(measure(job, size)), flush=True)


if __name__ == "__main__":
    main()
