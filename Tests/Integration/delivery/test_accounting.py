"""Every acknowledged message ends, for each rule, row and action, in exactly one place, and the counters and the trace
say the same. `support/accounting` has the generator, the model and the checks.

A seed decides the rules, the messages, the receiver's answers, and whether the node restarts. `ACCOUNTING_SEED` replays
one. The timing, and so the rows that share a batch, differs from run to run.
"""

import contextlib
import os
import random

import pytest

from support.accounting.generator import generate
from support.accounting.run import Run
from support.api import API, serve
from support.broker import free_port, merge
from support.cluster import KEEPING, wait_for_nodes
from support.sizes import SOAK, size

# Seed 2 restarts the node, and seed 3 has a message of 9 MB.
FIXED_SEEDS = (2, 3)
MESSAGES = 80


def has_restart(seed: int) -> bool:
    return seed % 2 == 0


def has_huge_message(seed: int) -> bool:
    return seed % 3 == 0


def new_seed() -> int:
    return int(os.environ.get("ACCOUNTING_SEED") or random.randrange(1 << 32))


@contextlib.contextmanager
def naming_the_seed(seed: int, test: str):
    try:
        yield
    except Exception as error:
        command = f"ACCOUNTING_SEED={seed} make check FILTER=test_accounting.py::{test}"
        error.add_note(f"Seed {seed} has failed. To replay it: {command}")
        raise


def start_node(seed: int, start, *arguments, config=None):
    port = free_port()
    settings = {"node": {"shards": 2}, "prometheus": {"listen": f"127.0.0.1:{port}"}}
    if has_huge_message(seed):
        settings["mqtt"] = {"max_packet_size": "16MB"}
    node = serve(start, *arguments, config=merge(settings, config or {}))
    node.metrics = API(port)
    return node


def start_cores(seed: int, cluster) -> list:
    nodes = [start_node(seed, cluster, name, config=KEEPING) for name in ("n1", "n2", "n3")]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_for_nodes(nodes, len(nodes))
    return nodes


def check_accounting(seed: int, nodes: list, client, faulty_receiver) -> None:
    """Traces are costly to read and keep their history, so the short form reads them only twice."""
    is_cluster = len(nodes) > 1
    scenario = generate(seed, MESSAGES, has_huge_message=has_huge_message(seed), is_cluster=is_cluster)
    with contextlib.closing(Run(scenario, nodes, client, faulty_receiver)) as run:
        run.install_rules()
        messages = scenario.messages
        if has_restart(seed) and not is_cluster:
            run.publish(messages[: MESSAGES // 2])
            run.checks.wait_for_agreement("before the restart", includes_traces=SOAK)
            run.restart()
            messages = messages[MESSAGES // 2 :]
        run.publish(messages)
        run.checks.wait_for_agreement("after publishing")
        run.repair()
        run.checks.wait_for_agreement("after the repair", includes_traces=SOAK)
        run.replay()
        run.checks.wait_for_agreement("after the replay")


@pytest.mark.parametrize("seed", FIXED_SEEDS)
def test_fixed_seed(sluice, client, faulty_receiver, seed):
    with naming_the_seed(seed, "test_new_seed"):
        check_accounting(seed, [start_node(seed, sluice)], client, faulty_receiver)


@pytest.mark.soak
@pytest.mark.parametrize("number", range(size(1, 10, "ACCOUNTING_ROUNDS")))
def test_new_seed(sluice, client, faulty_receiver, number):
    seed = new_seed()
    with naming_the_seed(seed, "test_new_seed"):
        check_accounting(seed, [start_node(seed, sluice)], client, faulty_receiver)


@pytest.mark.soak
@pytest.mark.parametrize("number", range(size(1, 3, "ACCOUNTING_ROUNDS")))
def test_new_seed_on_three_cores(cluster, client, faulty_receiver, number):
    seed = new_seed()
    with naming_the_seed(seed, "test_new_seed_on_three_cores"):
        check_accounting(seed, start_cores(seed, cluster), client, faulty_receiver)
