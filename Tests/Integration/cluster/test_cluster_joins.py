"""Joins that are cut off, wait, or would lose something."""

import threading

import pytest

from support.broker import free_port
from support.cluster import join, rule_ids, status
from support.faults import rule
from support.gate import Gate, interrupt_join
from support.waiting import wait_for


@pytest.fixture
def interrupted(cluster):
    """n1, and n2, which was killed after n1 had agreed to let it in and before it heard that it was; with the gate between them."""
    port = free_port()
    gate = Gate(port, passes=1)  # for the question whether it may
    first = cluster("n1", config={"cluster": {"listen": f"127.0.0.1:{port}", "advertise": gate.address}})
    second = cluster("n2", rules={"own.yaml": rule("own")})
    interrupt_join(second, gate)
    gate.open()
    yield first, second
    gate.listener.close()


def test_a_node_that_was_to_join_one_that_has_gone_elsewhere_is_free_again(cluster, interrupted):
    """It goes on with its own rules, and can be let into the other cluster."""
    first, second = interrupted
    third = cluster("n3")
    join(first, third)
    second.start(60)
    wait_for(lambda: status(second)["quorum"] and rule_ids(second) == ["own"], 20,
             lambda: f"its own cluster\n{second.ctl('cluster', 'status').stdout}{second.output}")
    join(second, third)
    wait_for(lambda: len(status(third)["running_nodes"]) == 3, 20, lambda: f"all in one cluster\n{status(third)}")


def test_a_join_can_be_given_up_when_nobody_is_left_who_could_answer(interrupted):
    first, second = interrupted
    first.kill()
    second.start(60)
    refused = second.ctl("cluster", "leave", check=False)
    assert refused.returncode == 1 and "leave --now" in refused.stderr, refused.stderr
    second.ctl("cluster", "leave", "--now")
    wait_for(lambda: status(second)["quorum"] and rule_ids(second) == ["own"], 20, lambda: f"its own cluster\n{second.output}")


def test_a_node_that_waits_to_be_let_in_ends_when_it_is_told_to(cluster):
    """Who was asked does not answer any more."""
    port = free_port()
    gate = Gate(port, passes=1)
    cluster("n1", config={"cluster": {"listen": f"127.0.0.1:{port}", "advertise": gate.address}})
    node = cluster("n2")
    asking = threading.Thread(target=lambda: node.ctl("cluster", "join", gate.address, check=False))
    asking.start()
    node.wait_for_output("cluster data was moved to a backup", 20)
    try:
        node.terminate(15)
    finally:
        node.process.kill()
        asking.join()
