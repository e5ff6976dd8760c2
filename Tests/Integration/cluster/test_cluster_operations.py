"""Moving clients between nodes, and nodes that come and go by themselves: what an operator does to a running cluster."""

import json
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.barrier import wait_until_settled
from support.broker import ROOT, Refused, binary, clean_environment, free_port, run_sluice, to_yaml
from support.cluster import alarms, cores, is_listening, join, member, name, rule_ids, status, wait_for_nodes
from support.dns import NameServer
from support.faults import apply, rule
from support.mqtt import CONNACK, Client, decode_properties, unique
from support.namespaces import namespaces
from support.rule_texts import file_rule, republish_rule, sink_lines, webhook_rule
from support.waiting import HANG_TIMEOUT, wait_for

SERVER_REFERENCE = 0x1C
USE_ANOTHER_SERVER, SERVER_MOVED = 0x9C, 0x9D


def connect(node, count, prefix="c", **kwargs) -> list[Client]:
    return [Client(node.port, unique(f"{prefix}{number}"), **kwargs) for number in range(count)]


def http(port: int, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=HANG_TIMEOUT) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def goodbye(client: Client) -> tuple[int, str | None]:
    """Reason code and Server Reference of the DISCONNECT that ends the connection."""
    body = client.wait_closed(30)
    assert body, f"{client.client_id} was closed without a word"
    return body[0], decode_properties(body, 1)[0].get(SERVER_REFERENCE) if len(body) > 1 else None


def refusal(node, version) -> tuple[int, str | None]:
    """Code and Server Reference of the CONNACK that a new client gets."""
    with Client(node.port, unique(), version=version, connect=False) as client:
        client.send(client.connect_packet())
        _, body = client.expect_other(CONNACK)
        return body[1], decode_properties(body, 2)[0].get(SERVER_REFERENCE) if version == 5 else None


def assert_has_left(health: int) -> None:
    """A node that leaves begins a cluster of its own, whose start may be a second reason for a moment."""
    reason = "not ready: the node has left its cluster\n"
    code, text = http(health, "/readyz")
    assert code == 503 and reason in text, text
    wait_for(lambda: http(health, "/readyz") == (503, reason), 10, lambda: str(http(health, "/readyz")))


def test_a_core_does_not_start_as_a_replicant(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    changed = nodes[2]
    changed.terminate()
    text = changed.config.read_text()
    changed.config.write_text(text.replace("role: core", "role: replicant").replace('role: "core"', 'role: "replicant"'))
    changed.launch()
    assert changed.exit_code() == 1
    assert "node.role is replicant" in changed.output and "Next:" in changed.output, changed.output


def test_a_drained_node_sends_its_clients_to_the_others_at_the_rate_and_takes_none(cluster):
    health = free_port()
    first = cluster("n1", config={"health": {"listen": f"127.0.0.1:{health}"}})
    others = [cluster("n2"), cluster("n3")]
    for node in others:
        join(node, first)
    wait_for_nodes([first, *others], 3)
    addresses = {f"127.0.0.1:{node.port}" for node in others}
    assert http(health, "/readyz") == (200, "ready\n")
    modern, older = connect(first, 30, version=5), connect(first, 10, version=4)
    begun = time.monotonic()
    answer = first.ctl("node", "drain", "--rate", "20/s", "--wait")
    took = time.monotonic() - begun
    assert "has no clients and accepts none" in answer.stdout, answer.stdout
    assert took > 1.2, f"40 clients at 20/s took {took:.1f} s"
    for client in modern:
        reason, reference = goodbye(client)
        assert reason == USE_ANOTHER_SERVER and set(reference.split()) == addresses, (reason, reference)
    for client in older:
        assert client.wait_closed() is None
    code, reference = refusal(first, 5)
    assert code == USE_ANOTHER_SERVER and set(reference.split()) == addresses
    assert refusal(first, 4) == (3, None)
    assert member(others[0], "n1@127.0.0.1")["state"] == "drained"
    assert http(health, "/healthz") == (200, "ok\n")
    code, text = http(health, "/readyz")
    assert code == 503 and "moved to other nodes" in text
    assert first.ctl("status").returncode == 0
    assert first.ctl("status", "--ready", check=False).returncode == 1

    # It stays so over a restart, as maintenance wants it.
    first.terminate()
    first.start()
    assert refusal(first, 5)[0] == USE_ANOTHER_SERVER
    assert first.ctl("node", "undrain").stdout == "The node accepts clients.\n"
    with Client(first.port, unique(), version=5) as client:
        client.ping()
    wait_for(lambda: http(health, "/readyz")[0] == 200, what=lambda: f"readiness after the restart: {http(health, '/readyz')}")
    assert first.ctl("status", "--ready").returncode == 0


def test_what_sinks_have_on_disk_keeps_no_node_from_being_drained(cluster):
    nodes = cores(cluster, "n1", "n2")
    local = webhook_rule("hook", "t", "http://127.0.0.1:1").replace("buffer: {", "buffer: {replicate: never, ")
    nodes[0].write_rules("hook.yaml", local)
    wait_for(lambda: nodes[0].ask("rules list"), 15, "the rule")
    with Client(nodes[0].port, unique()) as publisher:
        for _ in range(10):
            publisher.publish("t", b"{}", qos=1)
    answer = nodes[0].ctl("node", "drain", "--wait", check=False)
    assert answer.returncode == 0 and "has no clients and accepts none" in answer.stdout, answer.stdout + answer.stderr
    assert "on disk : 10 rows" in answer.stdout, answer.stdout


def test_a_node_that_is_drained_with_grace_is_not_ready_at_once_and_keeps_its_clients_so_long(cluster, client):
    health, grace = free_port(), 8
    nodes = [cluster("n1", config={"health": {"listen": f"127.0.0.1:{health}"}}), cluster("n2")]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    early = client(nodes[0], version=5)
    assert http(health, "/readyz")[0] == 200
    begun = time.monotonic()
    nodes[0].ctl("node", "drain", "--grace", str(grace))
    assert http(health, "/readyz")[0] == 503
    assert nodes[0].ask("node status")["state"] == "waiting_health_check"
    # Load balancers that have not noticed yet still bring some.
    late = client(nodes[0], version=5)
    for connected in (early, late):
        assert goodbye(connected) == (USE_ANOTHER_SERVER, f"127.0.0.1:{nodes[1].port}")
        assert time.monotonic() - begun > grace - 0.1


def test_clients_go_to_the_nodes_or_addresses_that_the_operator_names(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    clients = connect(nodes[0], 4, version=5)
    unknown = nodes[0].ctl("node", "drain", "--to", "n9@127.0.0.1", check=False)
    assert unknown.returncode == 4 and "n9@127.0.0.1" in unknown.stderr
    assert nodes[0].ctl("node", "drain", "--rate", "fast", check=False).returncode == 2
    nodes[0].ctl("node", "drain", "--to", "n3@127.0.0.1", "--wait")
    assert {goodbye(client) for client in clients} == {(USE_ANOTHER_SERVER, f"127.0.0.1:{nodes[2].port}")}
    clients = connect(nodes[1], 2, version=5)
    nodes[1].ctl("node", "drain", "--redirect-to", "broker.example.org:1883", "--wait")
    assert {goodbye(client) for client in clients} == {(USE_ANOTHER_SERVER, "broker.example.org:1883")}
    # The last one that takes clients keeps them.
    with Client(nodes[2].port, unique(), version=5) as client:
        refused = nodes[2].ctl("node", "drain", check=False)
        assert refused.returncode == 5 and "nowhere to go" in refused.stderr, refused.stderr
        client.ping()


def test_clients_stay_when_they_would_be_sent_to_what_is_no_address(cluster):
    node = cluster("n1")
    with Client(node.port, unique(), version=5) as client:
        refused = node.ctl("node", "drain", "--redirect-to", "bad:host:x", check=False)
        assert refused.returncode == 2 and "bad:host:x" in refused.stderr, refused.stderr
        assert node.ctl_json("node", "status")["clients"] == 1
        client.ping()
        node.ctl("node", "drain", "--redirect-to", "127.0.0.1:1884")
        assert goodbye(client) == (USE_ANOTHER_SERVER, "127.0.0.1:1884")


def test_a_rebalance_evens_out_the_clients(cluster):
    nodes = cores(cluster, "n1", "n2")
    clients = connect(nodes[0], 30, version=5) + connect(nodes[1], 2, version=5)
    plan = json.loads(nodes[1].ctl("--json", "cluster", "rebalance", "--dry-run").stdout)
    assert plan["donors"] == [{"node": "n1@127.0.0.1", "clients": 30, "goal": 16}], plan
    for client in clients:
        client.ping()
    nodes[1].ctl("cluster", "rebalance", "--rate", "100", "--wait")
    wait_for(lambda: member(nodes[1], "n1@127.0.0.1")["clients"] == 16, 20, lambda: f"16 clients: {status(nodes[1])}")
    gone = [client for client in clients[:30] if client.read(0)]
    assert len(gone) == 14
    assert {goodbye(client) for client in gone} == {(USE_ANOTHER_SERVER, f"127.0.0.1:{nodes[1].port}")}
    # Both take clients again.
    wait_for(lambda: member(nodes[1], "n1@127.0.0.1")["state"] == "up", 10, "the end of the rebalance")
    for node in nodes:
        with Client(node.port, unique(), version=5) as client:
            client.ping()


def test_a_node_that_leaves_sends_its_clients_away_first(cluster):
    health = free_port()
    nodes = [cluster("n1"), cluster("n2", config={"health": {"listen": f"127.0.0.1:{health}"}})]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    client = Client(nodes[1].port, unique(), version=5)
    nodes[1].ctl("cluster", "leave")
    assert goodbye(client) == (SERVER_MOVED, f"127.0.0.1:{nodes[0].port}")
    assert not is_listening(nodes[1])
    assert_has_left(health)
    join(nodes[1], nodes[0])
    assert http(health, "/readyz")[0] == 200
    client = Client(nodes[1].port, unique(), version=5)
    nodes[1].ctl("cluster", "leave", "--now")
    assert not is_listening(nodes[1])
    client.ping()


def test_nodes_find_each_other_by_service_records(cluster):
    with NameServer() as names:
        found = {"cluster": {"discovery_strategy": "dns", "expected_cores": 2, "dns": {
            "name": "_sluice._tcp.plant.test", "record_type": "srv", "server": names.address}}}
        nodes = [cluster(name, config=found) for name in ("n1", "n2")]
        # Nobody is known yet: they say so, and go on trying.
        wait_for(lambda: "no SRV records" in nodes[1].ctl("cluster", "discovery").stdout, 10, "the reason")
        for node in nodes:
            names.services["_sluice._tcp.plant.test"].append(("node.plant.test", int(node.mesh.split(":")[1])))
        names.hosts["node.plant.test"] = "127.0.0.1"
        wait_for_nodes(nodes, 2)


def test_nodes_find_each_other_by_addresses_alone(cluster):
    """A records say no port: it is the same for all."""
    port = free_port()
    with NameServer() as names:
        names.hosts["plant.test"] = "127.0.0.7"
        dns = {"name": "plant.test", "record_type": "a", "server": names.address}
        found = {"discovery_strategy": "dns", "dns": dns, "expected_cores": 1}
        nodes = [cluster(f"n{number}", config={
            "node": {"name": f"n{number}@127.0.0.{number}"},
            "cluster": {**found, "listen": f"127.0.0.{number}:{port}", "advertise": f"127.0.0.{number}:{port}"}}) for number in (7, 8)]
        wait_for_nodes(nodes, 2)


def has_ipv6_loopback() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@pytest.mark.skipif(not has_ipv6_loopback(), reason="this system has no ::1")
def test_nodes_find_each_other_by_ipv6_addresses_alone(cluster):
    """Loopback has one such address: the node that the record names has it, and the other one, at the same port, joins that one."""
    port = free_port()
    with NameServer() as names:
        dns = {"name": "plant.test", "record_type": "aaaa", "server": names.address}
        found = {"discovery_strategy": "dns", "dns": dns, "expected_cores": 1}
        nodes = [cluster(node, config={"cluster": {**found, "listen": f"{host}:{port}", "advertise": f"{host}:{port}"}})
                 for node, host in [("n1", "[::1]"), ("n2", "127.0.0.1")]]
        wait_for(lambda: "no AAAA records" in nodes[1].ctl("cluster", "discovery").stdout, 10, "the reason")
        names.ipv6_hosts["plant.test"] = "::1"
        wait_for_nodes(nodes, 2)


def test_a_replicant_is_told_that_recoveries_are_for_cores(cluster):
    replicant = cluster("r1", role="replicant")
    replicant.terminate()
    for option in (["--inspect"], ["--keep", "r1@127.0.0.1"]):
        refused = replicant.ctl("cluster", "recover", *option, check=False)
        assert refused.returncode == 5 and "is a replicant" in refused.stderr, refused


@pytest.mark.parametrize("begun", ["node drain --rate 5/s", "cluster rebalance --rate 1/s"])
def test_a_node_that_gives_clients_away_already_sends_all_of_them_before_it_leaves(cluster, begun):
    nodes = cores(cluster, "n1", "n2")
    clients = connect(nodes[0], 10, version=5)
    nodes[0].ctl(*begun.split())
    answer = nodes[0].ctl("cluster", "leave").stdout
    assert "still connected" not in answer, answer
    for client in clients:
        assert goodbye(client)[0] in (USE_ANOTHER_SERVER, SERVER_MOVED)


def test_of_two_who_have_a_node_leave_one_is_refused(cluster):
    """It would not wait for the clients, or bring some back when it fails."""
    health = free_port()
    nodes = [cluster("n1", config={"health": {"listen": f"127.0.0.1:{health}"}}), cluster("n2")]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    clients = connect(nodes[0], 10, version=5)
    nodes[0].ctl("node", "drain", "--rate", "5/s")
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda _: nodes[0].ctl("cluster", "leave", check=False), range(2)))
    assert sorted(answer.returncode for answer in answers) == [0, 5], answers
    assert nodes[0].ctl("cluster", "leave", check=False).returncode == 5, "it is out"
    assert_has_left(health)
    for client in clients:
        assert goodbye(client)[0] in (USE_ANOTHER_SERVER, SERVER_MOVED)


def test_a_node_that_others_refuse_since_its_start_is_not_ready(cluster):
    """A rolling restart that gives nodes another cookie ends with the first of them."""
    health = free_port()
    nodes = [cluster("n1"), cluster("n2", config={"health": {"listen": f"127.0.0.1:{health}"}})]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    nodes[1].terminate()
    nodes[1].environment["COOKIE"] = "0123456789abcdef" * 4
    nodes[1].start()
    wait_for(lambda: "cookie" in http(health, "/readyz")[1], 10, lambda: f"the reason: {http(health, '/readyz')}")
    assert http(health, "/readyz")[0] == 503


def test_a_node_that_its_cluster_refuses_is_not_ready(cluster):
    """It serves who is there, without the others' messages: load balancers must bring it nobody."""
    health = free_port()
    nodes = [cluster("n1"), cluster("n2", config={"health": {"listen": f"127.0.0.1:{health}"}})]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    assert http(health, "/readyz")[0] == 200
    nodes[0].ctl("cluster", "force-leave", "n2@127.0.0.1", "--live")
    # It may lose its vote, and with it its readiness, before it learns why.
    wait_for(lambda: "its cluster refuses it" in http(health, "/readyz")[1], 10, lambda: str(http(health, "/readyz")))
    assert http(health, "/readyz")[0] == 503


def apply(node, name: str, text: str, *options) -> None:
    file = node.folder / name
    file.write_text(text)
    run_sluice("rules", "apply", str(file), "--config", str(node.config), *options, timeout=60)


def test_rules_of_a_node_that_has_left_are_pruned(cluster):
    nodes = cores(cluster, "n1", "n2")
    nodes[0].write_rules("a.yaml", republish_rule("stays", "a", "b"))
    nodes[1].write_rules("a.yaml", republish_rule("orphan", "c", "d"))
    wait_for(lambda: rule_ids(nodes[0]) == ["orphan", "stays"], 15, lambda: f"both rules: {rule_ids(nodes[0])}")
    nodes[1].ctl("cluster", "leave")
    apply(nodes[0], "empty.yaml", "version: 1\n", "--prune")
    assert rule_ids(nodes[0]) == ["stays"]


def test_an_export_can_be_applied_as_it_is(cluster):
    node = cluster("n1")
    apply(node, "one.yaml", "version: 1\nvars: {to: b}\n" + republish_rule("one", "a", "b").replace("version: 1\n", ""))
    apply(node, "two.yaml", republish_rule("two", "c", "d"))
    # Without `version: 1` templates are EMQX's alone, and stay so beside the others.
    apply(node, "without-version.yaml", """rules: {old: {sql: 'SELECT * FROM "e"', actions: [{republish: {topic: "f", payload: "${json:x}"}}]}}""")
    config = ["--config", str(node.config)]
    text = run_sluice("rules", "export", *config).stdout
    assert "one:" in text and "two:" in text
    (node.folder / "all.yaml").write_text(text)
    assert run_sluice("rules", "diff", str(node.folder / "all.yaml"), *config).stdout.endswith("Nothing would change.\n")
    apply(node, "all.yaml", text)
    assert {rule["id"] for rule in node.ctl_json("rules", "list")} == {"old", "one", "two"}
    # Of a file that says less, the rest would be lost without a word: that takes one.
    part = node.folder / "part.yaml"
    part.write_text(republish_rule("two", "c", "e"))
    refused = run_sluice("rules", "apply", str(part), *config, check=False, timeout=60)
    assert refused.returncode == 1 and "already defined" in refused.stderr and "--prune" in refused.stderr, refused.stderr


def test_a_rule_that_was_removed_does_not_come_back_with_another_ones_apply(cluster):
    """It had been applied, too, while a node's file had it: that copy is not in force, and stays so."""
    node = cores(cluster, "n1")[0]
    node.write_rules("a.yaml", republish_rule("gone", "a", "b"))
    wait_for(lambda: rule_ids(node) == ["gone"], 15, "the file's rule")
    apply(node, "copy.yaml", republish_rule("gone", "a", "b"))
    before = len(node.output)
    node.write_rules("a.yaml", republish_rule("gone", "a", "changed"))
    node.wait_for_output("Rules are active", since=before)
    node.write_rules("a.yaml", "version: 1\n")
    wait_for(lambda: rule_ids(node) == [], 15, lambda: f"no rule: {rule_ids(node)}")
    apply(node, "other.yaml", republish_rule("other", "c", "d"))
    assert rule_ids(node) == ["other"]


@pytest.mark.parametrize("old, new", [
    ("path: /hook", 'path: /hook, headers: {x-token: "${env:TOKEN}"}'),
    ("payload.n as n", "payload.n + ${env:TOKEN} as n"),
], ids=["in an action", "in SQL"])
def test_a_secret_that_one_node_lacks_does_not_keep_it_from_applying_other_files(cluster, old, new):
    nodes = [cluster("n1", env={"TOKEN": "17"}), cluster("n2")]
    join(nodes[1], nodes[0])
    apply(nodes[0], "secret.yaml", webhook_rule("hook", "t", "http://127.0.0.1:1").replace(old, new))
    nodes[1].wait_for_output("Some of the cluster's rules cannot run on this node", 15)
    apply(nodes[1], "other.yaml", republish_rule("other", "a", "b"))
    for node in nodes:
        wait_for(lambda: "other" in rule_ids(node), 15, lambda: f"the other rule: {rule_ids(node)}")
    assert rule_ids(nodes[0]) == ["hook", "other"]


def rename(node, name: str) -> None:
    """Ends a node and gives it another name."""
    node.terminate()
    old = node.settings["node"]["name"]
    node.config.write_text(node.config.read_text().replace(old, name))
    node.settings["node"]["name"] = name


def test_a_node_gets_its_name_before_it_joins_and_keeps_it_as_a_member(cluster):
    first, second = cluster("n1"), cluster("sluice")
    rename(second, "n2@127.0.0.1")
    second.start()
    join(second, first)
    wait_for_nodes([first, second], 2)
    assert status(first)["running_nodes"] == ["n1@127.0.0.1", "n2@127.0.0.1"]
    rename(second, "n3@127.0.0.1")
    second.launch()
    assert second.exit_code() == 1
    assert "joined its cluster as n2@127.0.0.1" in second.output and "Next:" in second.output, second.output


def test_a_node_of_its_own_takes_another_name_with_all_that_it_has(cluster):
    node, other = cluster("old"), cluster("n2")
    node.write_rules("a.yaml", republish_rule("own", "a", "b"))
    wait_for(lambda: rule_ids(node) == ["own"], 15, "its rule")
    rename(node, "new@127.0.0.1")
    node.start()
    assert status(node)["running_nodes"] == ["new@127.0.0.1"] and rule_ids(node) == ["own"]
    before = len(node.output)
    node.write_rules("a.yaml", republish_rule("own", "a", "c"))
    node.wait_for_output("Rules are active", since=before)
    join(other, node)
    wait_for_nodes([node, other], 2)
    assert rule_ids(other) == ["own"]
    assert "rules_drift" not in node.ctl("alarms", "activated").stdout


def test_a_node_of_its_own_takes_another_name_of_its_cluster(cluster):
    """As when `cluster.name` is written into the file after the first start. Others with that name join it."""
    first, second = cluster("n1", config={"cluster": {"name": "first-idea"}}), cluster("n2")
    first.terminate()
    first.config.write_text(first.config.read_text().replace('"first-idea"', '"test"'))
    first.start()
    join(second, first)
    assert status(first)["name"] == "test"


def test_a_recovery_does_not_unseat_cores_that_are_there(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    nodes[2].terminate()
    keep = ["cluster", "recover", "--keep", "n3@127.0.0.1"]
    refused = nodes[2].ctl(*keep, check=False)
    assert refused.returncode == 1 and "n1@127.0.0.1, n2@127.0.0.1 can be reached" in refused.stderr, refused.stderr
    nodes[2].start(60)
    wait_for_nodes(nodes, 3)


def test_files_that_were_in_conflict_are_taken_when_the_conflict_is_gone(cluster):
    nodes = cores(cluster, "n1", "n2")
    nodes[0].write_rules("a.yaml", republish_rule("shared", "a", "b"))
    wait_for(lambda: rule_ids(nodes[1]) == ["shared"], 15, "the first node's rule")
    nodes[1].write_rules("b.yaml", republish_rule("shared", "c", "d") + republish_rule("own", "e", "f").split("rules:\n")[1])
    wait_for(lambda: "rules_drift" in alarms(nodes[1]), 15, lambda: f"the conflict:\n{nodes[1].output}")
    assert rule_ids(nodes[1]) == ["own", "shared"]
    nodes[0].write_rules("a.yaml", "version: 1\n")
    wait_for(lambda: "rules_drift" not in alarms(nodes[1]), 15, "the end of the conflict")
    for node in nodes:
        wait_for(lambda: rule_ids(node) == ["own", "shared"], 15, lambda: f"both rules: {rule_ids(node)}\n{node.output}")
    assert "rules_drift" not in nodes[1].ctl("alarms", "activated").stdout


RIGHT_RULE = republish_rule("r", "in/#", "out")
WRONG_RULE = RIGHT_RULE.replace("SELECT", "SELCT")


def restarted_with_wrong_files(cluster, require_valid: bool):
    """A cluster of one that has committed a rule, and the port of its health pages."""
    health = free_port()
    node = cluster("n1", config={"health": {"listen": f"127.0.0.1:{health}"}, "rules": {"require_valid": require_valid}},
                   rules={"a.yaml": RIGHT_RULE})
    wait_for(lambda: rule_ids(node) == ["r"], 15, "its rule")
    node.terminate()
    node.write_rules("a.yaml", WRONG_RULE)
    node.start(60)
    assert rule_ids(node) == ["r"] and "rules_not_loaded" in node.ask("status")["alarms"]
    return node, health


def test_a_node_that_starts_with_wrong_files_is_ready_with_the_rules_of_its_cluster(cluster):
    _, health = restarted_with_wrong_files(cluster, require_valid=False)
    assert http(health, "/readyz") == (200, "ready\n")


def test_a_node_that_requires_valid_files_is_not_ready_until_it_has_had_them(cluster, client):
    node, health = restarted_with_wrong_files(cluster, require_valid=True)
    reason = "its rule files have been invalid since it started, and rules.require_valid is set"
    assert http(health, "/readyz") == (503, f"not ready: {reason}\n")
    assert http(health, "/healthz")[0] == 200
    asked = node.ctl("status", "--ready", check=False)
    assert asked.returncode == 1 and reason in asked.stderr, asked.stderr
    client(node).publish("in/a", b"x", qos=1)
    assert node.rule("r")["matched"] == 1
    node.write_rules("a.yaml", RIGHT_RULE)
    wait_for(lambda: (found := node.ask("status"))["ready"] and "rules_not_loaded" not in found["alarms"], 20, lambda: f"readiness:\n{node.output}")
    node.write_rules("a.yaml", WRONG_RULE)
    wait_for(lambda: "rules_not_loaded" in node.ask("status")["alarms"], 20, "the alarm")
    assert http(health, "/readyz") == (200, "ready\n")


@pytest.mark.parametrize("require_valid", [False, True])
def test_a_node_with_wrong_files_and_no_rules_of_a_cluster_does_not_start(cluster, require_valid):
    node = cluster("n1", config={"rules": {"require_valid": require_valid}}, rules={"a.yaml": WRONG_RULE}, run=False)
    node.launch()
    assert node.exit_code(60) == 1
    assert "the rules are invalid; nothing was started" in node.output, node.output


def test_a_rule_file_that_is_written_while_a_node_starts_is_not_missed(cluster):
    """It has read its files, and waits three seconds for a member that is away."""
    node, _, away = cores(cluster, "n1", "n2", "n3")
    away.kill()
    node.kill()
    node.launch()
    wait_for(lambda: "it is starting" in node.ctl("status", "--ready", check=False).stderr, 30, lambda: node.output)
    node.write_rules("a.yaml", RIGHT_RULE)
    wait_for(lambda: rule_ids(node) == ["r"], 30, lambda: node.output)


def test_a_command_about_a_client_elsewhere_names_its_node(cluster):
    nodes = cores(cluster, "n1", "n2")

    def said(command, client_id):
        with pytest.raises(Refused) as refused:
            nodes[1].ask(command, client_id)
        return str(refused.value)

    with Client(nodes[0].port, "elsewhere", version=5) as client:
        wait_for(lambda: "the client is on n1@127.0.0.1" in said("clients show", "elsewhere"), 5, lambda: said("clients show", "elsewhere"))
        assert said("clients show", "nobody") == said("clients kick", "nobody") == "Not Found."
        client.ping()


def place(node) -> None:
    """Somewhere else, from its next start on."""
    node.mesh = f"127.0.0.1:{free_port()}"
    node.settings["cluster"].update(listen=node.mesh, advertise=node.mesh)
    node.config.write_text(to_yaml(node.settings) + "\n")


def test_nodes_that_have_all_moved_at_once_find_each_other_by_dns(cluster):
    """As after a power cut, where each gets a new address: nobody is where the others know it to be."""
    with NameServer() as names:
        def announce(nodes):
            names.hosts["host.test"] = "127.0.0.1"
            names.services["plant.test"] = [("host.test", int(node.mesh.rpartition(":")[2])) for node in nodes]

        dns = {"name": "plant.test", "record_type": "srv", "server": names.address}
        found = {"cluster": {"discovery_strategy": "dns", "dns": dns, "expected_cores": 3}}
        nodes = [cluster(name, config=found) for name in ("n1", "n2", "n3")]
        announce(nodes)
        wait_for_nodes(nodes, 3)
        for node in nodes:
            node.terminate()
        for node in nodes:
            place(node)
            node.start()
        announce(nodes)
        wait_for_nodes(nodes, 3)


def test_a_node_that_has_left_stays_alone_after_a_restart(cluster):
    first = cluster("n1")
    seeds = {"discovery_strategy": "static", "static": {"seeds": [f"n1@127.0.0.1:{first.mesh.rpartition(':')[2]}"]}}
    health = free_port()
    second = cluster("n2", config={"cluster": seeds, "health": {"listen": f"127.0.0.1:{health}"}})
    wait_for_nodes([first, second], 2)
    second.wait_for_output("The node has discovered its cluster", 20)  # Until then it is busy with joining.
    answer = second.ctl("cluster", "leave")
    assert "discovery is off" in answer.stdout, answer.stdout
    second.terminate()
    second.start()
    assert not second.ask("cluster discovery")["enabled"]
    assert_has_left(health)
    second.ctl("cluster", "discovery", "enable")
    wait_for_nodes([first, second], 2)
    wait_for(lambda: http(health, "/readyz")[0] == 200)


def test_a_node_that_cannot_join_whom_it_has_found_is_not_ready(cluster):
    """Load balancers would bring it clients that nobody on the other nodes hears."""
    first = cluster("n1")
    health = free_port()
    seeds = {"discovery_strategy": "static", "static": {"seeds": [f"n1@127.0.0.1:{first.mesh.rpartition(':')[2]}"]}}
    second = cluster("n2", role="replicant", env={"COOKIE": "0123456789abcdef" * 4},
                     config={"cluster": seeds, "health": {"listen": f"127.0.0.1:{health}"}})
    wait_for(lambda: "the cookie is not the same" in http(health, "/readyz")[1], 10, "the reason")
    assert http(health, "/readyz")[0] == 503
    assert "the cookie is not the same" in second.ctl("cluster", "discovery").stdout


def test_a_node_that_leaves_takes_along_what_another_owner_had_taken_over(cluster, tmp_path):
    """Its copy has each rule as the cluster had it, also where two files have one of that name."""
    rule = "version: 1\nrules:\n  {}:\n    sql: SELECT {} as a FROM \"none\"\n    actions: []\n"
    nodes = cores(cluster, "n1", "n2")
    nodes[1].write_rules("a.yaml", rule.format("a", 1) + rule.format("b", 1).split("rules:\n")[1])
    wait_for(lambda: rule_ids(nodes[0]) == ["a", "b"], 10, "the rules of a file")
    (tmp_path / "a.yaml").write_text(rule.format("a", 2))
    run_sluice("rules", "apply", "--config", str(nodes[0].config), "--take-over", str(tmp_path / "a.yaml"))
    nodes[0].ctl("cluster", "leave")
    wait_for(lambda: rule_ids(nodes[0]) == ["a", "b"], 10, lambda: f"both rules: {rule_ids(nodes[0])}")


def test_a_node_that_leaves_and_joins_misses_no_message_for_its_rules(cluster):
    """It gets them owner by owner; those that run go on until all are there."""
    nodes = cores(cluster, "n1", "n2", "n3")
    many = "".join(f'  r{number}: {{sql: SELECT * FROM "none", actions: []}}\n' for number in range(300))
    nodes[0].write_rules("many.yaml", f"version: 1\nrules:\n{many}")
    nodes[2].write_rules("flow.yaml", file_rule("flow", "t"))
    wait_for(lambda: len(rule_ids(nodes[1])) == 301, 15, "all rules")
    sent = []
    stop = threading.Event()

    def publish():
        with Client(nodes[1].port, unique()) as client:
            while not stop.is_set():
                client.publish("t", str(len(sent)), qos=1)
                sent.append(str(len(sent)))

    publisher = threading.Thread(target=publish)
    publisher.start()
    try:
        wait_for(lambda: len(sent) > 100, 10, "the first messages")
        nodes[1].ctl("cluster", "leave", "--now")
        for _ in range(2):
            before = len(sent)
            wait_for(lambda: len(sent) > before + 100, 10, "messages after it")
            if len(nodes[1].ask("cluster status")["running_nodes"]) == 1:
                join(nodes[1], nodes[0], "--discard")
    finally:
        stop.set()
        publisher.join()
    written = wait_for(lambda: len(lines := sink_lines(nodes[1].data, "flow")) >= len(sent) and lines, 10,
                       lambda: f"{len(sent)} lines: {len(sink_lines(nodes[1].data, 'flow'))}")
    assert [line["payload"] for line in written] == sent


def test_a_rule_that_was_taken_over_and_pruned_runs_as_its_file_has_it(cluster, tmp_path):
    """Without a reload; the command says so, and which file it is."""
    nodes = cores(cluster, "n1", "n2")
    nodes[1].write_rules("own.yaml", republish_rule("shared", "a", "from-the-file"))
    wait_for(lambda: rule_ids(nodes[0]) == ["shared"], 15, "the rule of the file")
    (tmp_path / "a.yaml").write_text(republish_rule("shared", "a", "from-the-command"))

    def apply(*options):
        return run_sluice("rules", "apply", "--config", str(nodes[0].config), *options, str(tmp_path)).stdout

    apply("--take-over")
    wait_for(lambda: "rules_drift" in alarms(nodes[1]), 10, "the alarm of the node whose file it is")
    (tmp_path / "a.yaml").write_text(republish_rule("other", "b", "c"))
    said = apply("--prune")
    assert "~ rule:shared" in said and "own.yaml:4" in said, said
    assert rule_ids(nodes[0]) == ["other", "shared"]
    with Client(nodes[0].port, unique()) as client:
        client.subscribe("#", qos=1)
        client.publish("a", b"x", qos=1)
        assert {message.topic for message in client.receive(2)} == {"a", "from-the-file"}
    wait_for(lambda: nodes[1].ask("alarms activated") == [], 10, "the end of the alarm")


def test_the_cluster_to_play_with_starts(tmp_path):
    """`make cluster-up`, in a network of its own: the nodes' cluster ports are fixed."""
    script = str(ROOT / "scripts" / "cluster.sh")
    environment = clean_environment(BIN=binary(), FOLDER=str(tmp_path / "cluster"), PORT="2883")
    with namespaces("--net", "ip link set lo up") as (wrapper, _):
        try:
            up = subprocess.run([*wrapper, script, "up"], env=environment, capture_output=True, text=True, timeout=120)
            assert up.returncode == 0, up.stdout + up.stderr
            assert "Dashboard: http://127.0.0.1:19083/#/setup?token=" in up.stdout, up.stdout
            assert up.stdout.count(" serving ") == 4, up.stdout
            export = up.stdout.splitlines()[-1]

            def ctl(command):
                shell = ["bash", "-c", f"{export}; sluice ctl --json {command}"]
                return json.loads(subprocess.check_output(shell, env=environment, timeout=60))

            assert len(ctl("cluster status")["running_nodes"]) == 4
            assert [item["listen_on"] for item in ctl("listeners")] == ["127.0.0.1:2883", "127.0.0.1:9083"]
        finally:
            subprocess.run([script, "down"], env=environment, check=True, timeout=120)


def test_a_node_that_left_starts_under_the_name_of_another_one(cluster):
    """It has taken that one's rules along. They stay, since it never had their files, and its own files count too."""
    first = cluster("n1", rules={"a.yaml": republish_rule("a", "a", "x")})
    second = cluster("n2", rules={"b.yaml": republish_rule("b", "b", "x")})
    join(second, first)
    wait_for(lambda: rule_ids(first) == ["a", "b"], 10, "both rules")
    first.ctl("cluster", "leave", "--now")
    for node in (first, second):
        node.terminate()
    first.config.write_text(first.config.read_text().replace("n1@127.0.0.1", "n2@127.0.0.1"))
    for _ in range(2):
        first.start()
        wait_for(lambda: rule_ids(first) == ["a", "b"], 10, lambda: f"its rules: {rule_ids(first)}")
        first.terminate()
    first.write_rules("a.yaml", republish_rule("c", "c", "x"))
    first.start()
    wait_for(lambda: rule_ids(first) == ["b", "c"], 10, lambda: f"its rules: {rule_ids(first)}")


def test_who_has_refused_a_node_that_is_in_no_cluster_with_it_is_no_problem(cluster):
    first, second = cluster("n1"), cluster("n2", config={"node": {"name": "n1@127.0.0.1"}})
    refused = second.ctl("cluster", "join", first.mesh, check=False)
    assert refused.returncode == 1 and "same name" in refused.stderr, refused.stderr
    assert status(second)["quorum"] and status(second)["problem"] is None, status(second)


def test_a_node_that_is_killed_while_it_leaves_has_the_rules_all_the_same(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    apply(nodes[0], "shared.yaml", rule("shared"))
    wait_until_settled(nodes)
    leaving = threading.Thread(target=lambda: nodes[2].ctl("cluster", "leave", check=False))
    leaving.start()
    wait_for(lambda: "The node left its cluster." in nodes[2].output, 20, "its way out")
    nodes[2].kill()
    leaving.join()
    nodes[2].start(60)
    assert status(nodes[2])["running_nodes"] == [name(nodes[2])]
    wait_for(lambda: rule_ids(nodes[2]) == ["shared"], 10, lambda: f"the rules\n{nodes[2].output}")


def test_who_joins_by_a_replicant_that_is_in_no_cluster_is_told_so(cluster):
    node, replicant = cluster("n1"), cluster("r2", role="replicant")
    refused = node.ctl("cluster", "join", replicant.mesh, check=False)
    assert refused.returncode == 1 and "r2@127.0.0.1 is a replicant without a cluster" in refused.stderr, refused.stderr
