"""Nodes of a cluster, asked of the real binary: rules, messages and membership over processes that are killed."""

import json
import secrets
import shutil
import stat
import struct

import pytest

from support.access import BUILT_IN, connack
from support.broker import free_port, run_sluice
from support.cluster import cores, join, rule_ids, status, wait_for_nodes
from support.faults import agree, apply, rule
from support.mqtt import Client
from support.waiting import wait_for

RULE = """version: 1
rules:
  {id}:
    sql: SELECT payload.a as a FROM "{topic}"
    actions: []
"""


def three(cluster):
    return cores(cluster, "n1", "n2", "n3")


def test_a_rule_file_on_one_node_runs_on_all_and_outlives_it(cluster):
    nodes = three(cluster)
    replicant = cluster("r4", role="replicant")
    join(replicant, nodes[0])
    nodes[0].write_rules("a.yaml", RULE.format(id="first", topic="t/#"))
    for node in [*nodes, replicant]:
        wait_for(lambda: rule_ids(node) == ["first"], 15, lambda: f"the rule: {rule_ids(node)}\n{node.output}")
    nodes[0].kill()
    for node in [nodes[1], nodes[2], replicant]:
        assert rule_ids(node) == ["first"]
    # A new leader takes changes.
    nodes[1].write_rules("b.yaml", RULE.format(id="second", topic="u/#"))
    for node in [nodes[1], nodes[2], replicant]:
        wait_for(lambda: rule_ids(node) == ["first", "second"], 20, lambda: f"the second: {rule_ids(node)}\n{node.output}")
    # All of them end and come back.
    for node in [nodes[1], nodes[2], replicant]:
        node.kill()
    for node in [*nodes, replicant]:
        node.launch()
    for node in [*nodes, replicant]:
        wait_for(node.is_running, 60, lambda: f"start-up of\n{node.output}")
    for node in [*nodes, replicant]:
        wait_for(lambda: rule_ids(node) == ["first", "second"], 30, lambda: f"both: {rule_ids(node)}\n{node.output}")
    assert nodes[0].ctl("cluster", "check").returncode == 0


def test_each_node_knows_the_role_and_the_version_of_all(cluster):
    nodes = [*cores(cluster, "n1", "n2"), cluster("r3", role="replicant")]
    join(nodes[2], nodes[0])
    wait_for_nodes(nodes, 2)
    version = run_sluice("--version").stdout.split()[-1]
    for node in nodes:
        shown = {entry["node"]: (entry["role"], entry["version"]) for entry in node.ctl_json("cluster", "status")["nodes"]}
        assert shown == {"n1@127.0.0.1": ("core", version), "n2@127.0.0.1": ("core", version), "r3@127.0.0.1": ("replicant", version)}


def test_the_generation_of_a_rule_is_the_same_on_all_nodes_and_grows_when_it_is_changed(cluster):
    """Also on a node that has come later, and has not seen the changes one by one."""
    nodes = cores(cluster, "n1", "n2")

    def generations(node) -> dict:
        return {entry["id"]: entry["generation"] for entry in node.ask("rules list")}

    def all_show(expected):
        for node in nodes:
            wait_for(lambda: generations(node) == expected, 15, lambda: f"{expected}: {generations(node)}")

    stays = apply(nodes[0], "a.yaml", RULE.format(id="stays", topic="t/#"))["generation"]
    first = apply(nodes[0], "b.yaml", RULE.format(id="changes", topic="u/#"))["generation"]
    all_show({"stays": stays, "changes": first})
    second = apply(nodes[1], "b.yaml", RULE.format(id="changes", topic="v/#"))["generation"]
    assert 0 < stays < first < second
    nodes.append(cluster("r3", role="replicant"))
    join(nodes[2], nodes[0])
    all_show({"stays": stays, "changes": second})


@pytest.mark.parametrize("qos", [0, 1, 2])
def test_messages_cross_from_node_to_node_in_order(cluster, qos):
    first, second = cluster("n1"), cluster("n2")
    join(second, first)
    with Client(second.port, "sub", version=5) as subscriber, Client(first.port, "pub", version=5) as publisher:
        subscriber.subscribe("t/+", qos=qos)
        wait_for(lambda: publisher.publish("t/probe", b"probe", qos=1) == 0, 10, "a route to the other node")
        assert subscriber.message().payload == b"probe"
        for number in range(200):
            publisher.publish("t/x", str(number), qos=qos)
        got = [message.payload for message in subscriber.receive(200)]
        assert got == [str(number).encode() for number in range(200)]


@pytest.mark.failure_detection
def test_without_a_majority_changes_are_refused_and_recover_brings_the_survivor_back(cluster):
    nodes = three(cluster)
    nodes[0].write_rules("a.yaml", RULE.format(id="first", topic="t/#"))
    for node in nodes:
        wait_for(lambda: rule_ids(node) == ["first"], 15, lambda: f"the rule: {rule_ids(node)}\n{node.output}")
    replicant = cluster("r4", role="replicant")
    join(replicant, nodes[0])
    for node in nodes[1:]:
        node.kill()
    survivor = nodes[0]
    wait_for(lambda: not status(survivor)["quorum"], 20, "the loss of the majority")
    folder = survivor.folder / "more"
    folder.mkdir()
    (folder / "b.yaml").write_text(RULE.format(id="second", topic="u/#"))
    refused = run_sluice("rules", "apply", str(folder), "--config", str(survivor.config), check=False, timeout=60)
    assert refused.returncode == 1 and "Next:" in refused.stderr, refused.stdout + refused.stderr
    assert rule_ids(survivor) == ["first"]
    with Client(survivor.port, "c", version=5) as client:
        client.subscribe("t/#", qos=1)
        client.publish("t/1", b"goes on", qos=1)
        assert client.message().payload == b"goes on"
    assert survivor.ctl("cluster", "recover", "--keep", "n1@127.0.0.1", check=False).returncode == 5, "it runs"
    survivor.terminate()
    assert "term" in survivor.ctl("cluster", "recover", "--inspect").stdout
    survivor.ctl("cluster", "recover", "--keep", "n1@127.0.0.1")
    survivor.start(60)
    wait_for(lambda: status(survivor)["quorum"], 20, lambda: f"a quorum of one:\n{survivor.output}")
    run_sluice("rules", "apply", str(folder), "--config", str(survivor.config), timeout=60)
    assert rule_ids(survivor) == ["first", "second"]
    wait_for(lambda: rule_ids(replicant) == ["first", "second"], 30, lambda: f"the replicant to follow:\n{replicant.output}")
    # The dead come back with their old logs: two of three, who could elect a leader. They learn better, and join again.
    for node in nodes[1:]:
        node.launch()
    for node in nodes[1:]:
        wait_for(node.is_running, 60, lambda: f"start-up of\n{node.output}")
    for node in nodes[1:]:
        wait_for(lambda: status(node)["problem"], 20, lambda: f"its insight\n{status(node)}\n{node.output}")
        refused = run_sluice("rules", "apply", str(folder), "--config", str(node.config), check=False, timeout=60)
        assert refused.returncode == 1 and "Next: sluice ctl cluster join" in refused.stderr, refused.stderr
    assert status(survivor)["quorum"] and rule_ids(survivor) == ["first", "second"]
    # They do not forget it: without the survivor they would be two of three again.
    for node in nodes:
        node.terminate()
    for node in nodes[1:]:
        node.start(60)
    for node in nodes[1:]:
        refused = run_sluice("rules", "apply", str(folder), "--config", str(node.config), check=False, timeout=60)
        assert refused.returncode == 1 and "Next: sluice ctl cluster join" in refused.stderr, refused.stderr
    survivor.start(60)
    for node in nodes[1:]:
        join(node, survivor)
    wait_for_nodes([*nodes, replicant], 3)
    agree([*nodes, replicant])


def test_rules_are_applied_exported_and_rolled_back(cluster):
    node = cluster("n1")
    folder = node.folder / "more"
    folder.mkdir()
    (folder / "a.yaml").write_text(RULE.format(id="one", topic="t/#"))
    config = ["--config", str(node.config)]
    assert "one" in run_sluice("rules", "diff", str(folder), *config).stdout
    assert rule_ids(node) == []
    run_sluice("rules", "apply", str(folder), *config)
    assert rule_ids(node) == ["one"]
    (folder / "a.yaml").write_text(RULE.format(id="two", topic="t/#"))
    run_sluice("rules", "apply", str(folder), "--prune", *config)
    assert rule_ids(node) == ["two"]
    history = json.loads(run_sluice("rules", "history", "--json", *config).stdout)
    earlier = next(entry["generation"] for entry in history if "rule:one" in entry["added"])
    run_sluice("rules", "rollback", str(earlier), *config)
    assert rule_ids(node) == ["one"]
    assert "one:" in run_sluice("rules", "export", *config).stdout
    (folder / "a.yaml").write_text("version: 1\nrules:\n  bad:\n    sql: SELEC\n")
    refused = run_sluice("rules", "apply", str(folder), *config, check=False)
    assert refused.returncode == 1 and "a.yaml:4" in refused.stderr, refused.stderr
    assert rule_ids(node) == ["one"]


def test_a_folder_without_rule_files_does_not_prune_all_rules(cluster):
    node = cluster("n1")
    folder = node.folder / "more"
    (folder / "inner").mkdir(parents=True)
    (folder / "inner" / "a.yaml").write_text(RULE.format(id="one", topic="t/#"))
    config = ["--config", str(node.config)]
    run_sluice("rules", "apply", "--prune", str(folder / "inner"), *config)
    refused = run_sluice("rules", "apply", "--prune", str(folder), *config, check=False)
    assert refused.returncode == 1 and "no rule files" in refused.stderr and rule_ids(node) == ["one"], refused.stderr
    (folder / "none.yaml").write_text("version: 1\n")
    run_sluice("rules", "apply", "--prune", str(folder), *config)
    assert rule_ids(node) == []


def test_a_rollback_that_is_refused_says_so_as_json(cluster):
    node = cluster("n1")
    refused = run_sluice("rules", "rollback", "99", "--json", "--config", str(node.config), check=False)
    answer = json.loads(refused.stdout)
    assert answer["code"] == refused.returncode == 4 and "generation 99" in answer["error"], refused.stdout


def test_a_node_leaves_and_a_dead_one_is_removed(cluster):
    nodes = three(cluster)
    assert "is already a member" in nodes[2].ctl("cluster", "join", nodes[0].mesh).stdout
    assert nodes[2].ctl("cluster", "leave").stdout.startswith("Leave the cluster successfully.")
    wait_for(lambda: status(nodes[0])["running_nodes"] == ["n1@127.0.0.1", "n2@127.0.0.1"], 20, "its departure")
    join(nodes[2], nodes[1])
    refused = nodes[0].ctl("cluster", "force-leave", "n3@127.0.0.1", check=False)
    assert refused.returncode == 1 and "is running" in refused.stderr, refused.stderr
    nodes[2].kill()
    wait_for(lambda: status(nodes[0])["stopped_nodes"] == ["n3@127.0.0.1"], 20, "its death")
    nodes[0].ctl("cluster", "force-leave", "n3@127.0.0.1")
    wait_for(lambda: status(nodes[1])["running_nodes"] == ["n1@127.0.0.1", "n2@127.0.0.1"]
             and not status(nodes[1])["stopped_nodes"], 20, "its removal")


def test_users_rules_and_bans_of_any_node_hold_on_all(cluster):
    settings = {"authentication": [BUILT_IN], "authorization": {"sources": [{"type": "built_in_database"}]}}
    nodes = [cluster(name, config=settings) for name in ("n1", "n2", "n3")]
    nodes[0].ctl("users", "add", "founder", "f0under")
    nodes[1].ctl("users", "add", "local", "l0cal")
    assert nodes[1].ctl("cluster", "join", nodes[0].mesh, check=False).returncode == 5, "its user would be lost"
    join(nodes[1], nodes[0], "--discard")
    join(nodes[2], nodes[1])
    replicant = cluster("r4", role="replicant", config=settings)
    join(replicant, nodes[0])
    everybody = [*nodes, replicant]

    replicant.ctl("users", "add", "ann", "s3cret-ann")
    nodes[2].ctl("acl", "add", "all", "{permission: allow, action: all, topics: ['#']}")
    for node in everybody:
        wait_for(lambda: user_ids(node) == ["ann", "founder"], 15, lambda: f"the users: {user_ids(node)}\n{node.output}")
        assert connack(node.port, username="ann", password="s3cret-ann") == 0
        assert connack(node.port, username="ann", password="wrong") == 0x86
    # A ban on one node ends the connection to another.
    with Client(nodes[1].port, "leaky", version=5, username="ann", password="s3cret-ann") as client:
        replicant.ctl("banned", "add", "clientid", "leaky", "10m", "leaking")
        assert client.wait_closed()[0] == 0x98
    for node in everybody:
        wait_for(lambda: "leaky" in node.ctl("banned", "list").stdout, 15, "the ban")
        assert "s3cret" not in node.output
    # Without a majority: refused with the next step, and what there is goes on; all of it outlives the processes.
    for node in nodes[1:]:
        node.kill()
    wait_for(lambda: not status(nodes[0])["quorum"], 20, "the loss of the majority")
    refused = nodes[0].ctl("users", "add", "bob", "b0b", check=False)
    assert refused.returncode == 1 and "Next:" in refused.stderr, refused.stdout + refused.stderr
    assert connack(nodes[0].port, username="ann", password="s3cret-ann") == 0
    for node in (nodes[0], replicant):
        node.kill()
    for node in everybody:
        node.launch()
    for node in everybody:
        wait_for(node.is_running, 60, lambda: f"start-up of\n{node.output}")
        assert user_ids(node) == ["ann", "founder"]
    wait_for(lambda: status(nodes[0])["quorum"], 30, "a leader")
    nodes[0].ctl("users", "del", "ann")
    for node in everybody:
        wait_for(lambda: user_ids(node) == ["founder"], 15, lambda: f"the removal: {user_ids(node)}\n{node.output}")


def test_a_node_that_leaves_keeps_the_users_and_goes_its_own_way(cluster):
    settings = {"authentication": [BUILT_IN]}
    first, second = cores(cluster, "n1", "n2", config=settings)
    first.ctl("users", "add", "ann", "s3cret")
    wait_for(lambda: user_ids(second) == ["ann"], 15, "the user")
    second.ctl("cluster", "leave")
    second.ctl("users", "add", "bob", "b0b")
    assert user_ids(second) == ["ann", "bob"] and user_ids(first) == ["ann"]
    second.ctl("node", "undrain")
    assert connack(second.port, username="ann", password="s3cret") == 0
    second.kill()
    second.start(60)
    assert user_ids(second) == ["ann", "bob"]


def test_a_node_that_left_comes_back_with_the_users_that_the_cluster_has(cluster):
    """They are no more than a copy, also over a restart. Those that were added since are not."""
    settings = {"authentication": [BUILT_IN]}
    first, second = cores(cluster, "n1", "n2", config=settings)
    first.ctl("users", "add", "ann", "s3cret")
    first.ctl("banned", "add", "clientid", "pest")
    wait_for(lambda: user_ids(second) == ["ann"], 15, "the user")
    for added in ("", "bob"):
        second.ctl("cluster", "leave")
        second.terminate()
        second.start(60)
        if added:
            second.ctl("users", "add", added, "b0b")
            refused = second.ctl("cluster", "join", first.mesh, check=False)
            assert refused.returncode == 5 and "users" in refused.stderr
            second.ctl("users", "del", added)
        join(second, first)
        wait_for_nodes([first, second], 2)
    assert user_ids(second) == ["ann"]


def test_a_copied_data_directory_is_refused_as_long_as_the_original_runs(cluster):
    nodes = three(cluster)
    nodes[2].terminate()
    copy = cluster("n3", run=False)
    shutil.copytree(nodes[2].data, copy.data, ignore=shutil.ignore_patterns("*.sock"))
    nodes[2].start(60)
    copy.launch()
    wait_for(lambda: "copied" in copy.output or "copied" in nodes[0].output, 30,
             lambda: f"a refusal:\n{copy.output}\n{nodes[0].output}")
    wait_for(lambda: status(nodes[0])["running_nodes"] == [f"n{n}@127.0.0.1" for n in (1, 2, 3)], 20,
             lambda: f"the three: {status(nodes[0])}")
    nodes[0].ctl("users", "add", "ann", "s3cret")
    wait_for(lambda: user_ids(nodes[2]) == ["ann"], 15, "a change")


def user_ids(broker) -> list:
    return [user["user_id"] for user in broker.ask("users list")]


def test_a_node_with_another_cookie_stays_outside(cluster, sluice):
    inside = cluster("n1")
    mesh = free_port()
    stranger = sluice({"node": {"name": "n2@127.0.0.1", "cookie": "${env:COOKIE}"},
                       "cluster": {"name": "test", "listen": f"127.0.0.1:{mesh}"}}, env={"COOKIE": secrets.token_hex(32)})
    refused = stranger.ctl("cluster", "join", inside.mesh, check=False)
    assert refused.returncode == 1 and "cookie" in refused.stderr, refused.stderr
    assert status(inside)["running_nodes"] == ["n1@127.0.0.1"]


def test_a_node_without_a_cookie_makes_one_of_its_own_with_which_others_join(cluster):
    first, second = (cluster(name, config={"node": {"cookie": None}}) for name in ("n1", "n2"))
    cookie = first.data / "cookie"
    assert stat.S_IMODE(cookie.stat().st_mode) == 0o600
    said = first.wait_for_output(".*A cluster cookie was created.*")[0]
    assert str(cookie) in said and "copy the file into their data directories" in said, said
    refused = second.ctl("cluster", "join", first.mesh, check=False)
    assert refused.returncode == 1 and "the cookie is not the same" in refused.stderr, refused.stderr
    second.terminate()
    shutil.copy(cookie, second.data)
    second.start(60)
    join(second, first)
    wait_for_nodes([first, second], 2)
    assert "A cluster cookie was created" not in second.output
    assert cookie.read_text().strip() not in first.output + second.output


def test_retained_messages_and_shared_subscriptions_span_nodes(cluster):
    nodes = three(cluster)
    with Client(nodes[0].port, "pub", version=5) as publisher:
        publisher.publish("kept/1", b"here", qos=1, retain=True)
        for number, node in enumerate(nodes):
            def reads():
                with Client(node.port, f"r{number}", version=5) as reader:
                    reader.subscribe("kept/#", qos=1)
                    reader.ping()
                    return [message.payload for message in reader.messages] == [b"here"]
            wait_for(reads, 10, "the retained message")
        members = [Client(node.port, f"m{number}", version=5) for number, node in enumerate(nodes)]
        for member in members:
            member.subscribe("$share/g/work", qos=1)
        # All three are known to the publisher's node once each has had something.
        def all_have():
            publisher.publish("work", b"probe", qos=1)
            for member in members:
                member.read(0.05)
            return all(any(m.payload == b"probe" for m in member.messages) for member in members)
        wait_for(all_have, 15, "a message for each member")
        for number in range(300):
            publisher.publish("work", str(number).encode(), qos=1)

        def work():
            for member in members:
                member.read(0.05)
            return [m.payload for member in members for m in member.messages if m.payload != b"probe"]
        wait_for(lambda: len(work()) >= 300, 15, "all of the work")
        assert sorted(int(payload) for payload in work()) == list(range(300))
        for member in members:
            member.close()


def test_a_node_that_was_killed_while_it_founded_its_cluster_founds_it(cluster):
    """At its first start, or as it left another one. Its log, in the format of 0.3, has a term and no member."""
    node = cluster("n1", rules={"own.yaml": rule("own")}, run=False)
    log = node.data / "cluster/meta/log"
    log.mkdir(parents=True)
    (log / "metadata1").write_bytes(struct.pack("<4Q", 1, 1, 1, 0))  # format, version, term, vote
    node.start(60)
    assert status(node)["quorum"] and rule_ids(node) == ["own"], node.ctl("cluster", "status").stdout + node.output
