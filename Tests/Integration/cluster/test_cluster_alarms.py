"""Alarms for nodes that are down, for lost quorum, and for rule files that differ between nodes."""

import pytest

from support.cluster import cores, leader, member, name, rule_ids, status
from support.rule_texts import republish_rule
from support.waiting import wait_for

pytestmark = pytest.mark.failure_detection


def alarms(node) -> dict[str, str]:
    return {alarm["name"]: alarm["message"] for alarm in node.ask("alarms activated")}


def wait_for_alarms(nodes, *expected: str) -> None:
    wait_for(lambda: all(set(alarms(node)) == set(expected) for node in nodes), 60,
             lambda: f"the alarms {expected}: {[alarms(node) for node in nodes]}")


@pytest.mark.soak
@pytest.mark.parametrize("spares_leader", [False, True])
def test_a_standby_core_and_its_replicant_see_that_the_voters_are_gone(cluster, spares_leader):
    voters = cores(cluster, *(f"n{number}" for number in range(1, 8)))
    survivors = standby, _ = cluster("n8"), cluster("r9", role="replicant")
    for node in survivors:
        node.ask("cluster join", voters[0].mesh, timeout=60)
    wait_for(lambda: member(standby, name(standby)).get("part") == "standby")
    wait_for(lambda: all(status(node)["quorum"] for node in survivors))
    spared = leader(voters) if spares_leader else None
    for node in voters:
        if node is not spared:
            node.kill()
    wait_for(lambda: all("cluster_no_quorum" in alarms(node) for node in survivors), 30)
    for node in survivors:
        assert (status(node)["quorum"], status(node)["leader"]) == (False, None)


def test_a_deleted_copy_is_reported_across_a_restart_until_it_is_accepted(cluster):
    n1, n2 = nodes = cores(cluster, "n1", "n2", rules={"a.yaml": republish_rule("shared", "a", "b")})
    n2.ctl("rules", "reload")
    n1.write_rules("a.yaml", "version: 1\n")
    wait_for_alarms(nodes, "rules_drift")
    n1.terminate()
    n1.start(60)
    wait_for_alarms(nodes, "rules_drift")
    assert f"remove it on {name(n2)} too" in alarms(n1)["rules_drift"]
    wait_for(lambda: n1.ask("cluster status")["quorum"], 30, "a quorum")
    n1.ctl("alarms", "deactivate", "rules_drift")
    wait_for_alarms(nodes)
    assert rule_ids(n1) == ["shared"]

    n1.write_rules("b.yaml", republish_rule("other", "c", "d"))
    n1.write_rules("a.yaml", republish_rule("shared", "a", "changed"))
    reload = n1.ctl("rules", "reload", check=False)
    assert reload.returncode == 5 and "rule:shared" in reload.stderr, reload.stdout + reload.stderr
    assert rule_ids(n1) == ["other", "shared"]
    wait_for_alarms(nodes, "rules_drift")
