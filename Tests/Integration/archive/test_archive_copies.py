"""The archive outlives its node: copies on other cores, handovers, and answers that say what they lack."""

import json
import random
import shutil
from pathlib import Path

import pytest

from support.api import serve_cluster
from support.archive import archives, command, finished_files, folder, parse, query, steps, trace, wait_until_written
from support.cluster import KEEPING, cores, join, name, status, wait_for_nodes
from support.live_files import matching
from support.rule_texts import republish_rule
from support.waiting import wait_for

FLOW = {"trigger": "t/#", "events": False}


def publish(publisher, numbers) -> None:
    publisher.publish_all("t/1", [str(number) for number in numbers], qos=1)


def numbers(rows: list[dict]) -> list[int]:
    return sorted(int(row["payload"]) for row in rows)


def copies(node) -> Path:
    return node.data / "archive-copies/flow"


def copied(node) -> list[int]:
    """The messages in a node's copies."""
    return numbers(parse(command(copies(node), "archive", "query", check=False).stdout))


def holders(node) -> list[list[str]]:
    return [file["holders"] for file in json.loads(command(node, "archive", "ls", "--json", check=False).stdout)]


def replicant(cluster, nodes):
    added = cluster("r", role="replicant", config=KEEPING)
    join(added, nodes[0])
    wait_for(lambda: "flow" in added.ctl("rules", "list").stdout)
    return added


def test_a_killed_node_s_rows_are_found_once_and_get_a_new_copy(cluster, client):
    rules = {**archives(flow=FLOW), "echo.yaml": republish_rule("echo", "t/#", "echo", payload="seen")}
    first, second, third = nodes = serve_cluster(cluster, rules=rules)
    publisher = client(third)
    publish(publisher, range(10))
    third.ctl("archive", "rotate")
    publish(publisher, range(10, 20))
    wait_for(lambda: copied(first) + copied(second) == list(range(20)))
    assert [numbers(query(node)) for node in nodes] == [list(range(20))] * 3
    assert first.api.post("archive/stats", {})["data"] == [{"messages": 20, "bytes": 30}]
    rows = query(first)
    wait_for(lambda: len([path for node in nodes for path in copies(node).glob("@trace/*/*/*")]) == 2)

    third.kill()
    wait_for(lambda: all(len(status(node)["running_nodes"]) == 2 for node in (first, second)))
    result = command(first, "archive", "query", check=False)
    assert (result.returncode, parse(result.stdout)) == (1, rows)
    assert f"{name(third)} did not answer: its rows since" in result.stderr
    meta = second.api.post("archive/query", {})["meta"]
    assert (meta["missing_nodes"], [gap["cause"] for gap in meta["gaps"]]) == ([name(third)], ["not_handed_over"])
    assert query(first, "--until", str(meta["gaps"][0]["since"])) == [
        r for r in rows if r["timestamp"] < meta["gaps"][0]["since"]
    ]
    assert ("rule", "echo", "passed") in steps(first.api.get(f"messages/{rows[15]['id']}"))
    wait_for(lambda: copied(first) == copied(second) == list(range(20)))

    third.start()
    wait_for(lambda: sorted(copied(first) + copied(second)) == list(range(20)), what="the surplus copy to go")
    assert query(third) == rows


def test_five_cores_have_three_copies_and_a_lower_setting_is_warned_of(cluster, client, tmp_path):
    rules = {**archives(flow=FLOW), "echo.yaml": republish_rule("echo", "t/#", "echo", payload="seen")}
    nodes = cores(cluster, "n1", "n2", "n3", "n4", config=KEEPING, rules=rules)
    writer = nodes[1]

    def spread(pattern: str) -> list:
        return [node for node in nodes if list(copies(node).glob(pattern))]

    publisher = client(writer)
    publish(publisher, range(10))
    wait_until_written(writer)
    writer.ctl("archive", "rotate")
    wait_for(lambda: len(spread("date=*/*/*.zst")) == 1)
    nodes.append(cluster("n5", config=KEEPING, rules=rules))
    join(nodes[4], nodes[0])
    wait_for_nodes(nodes, 5)
    wait_for(lambda: len(spread("date=*/*/*.zst")) == len(spread("@trace/*/*/*.zst")) == 2)

    (tmp_path / "few.yaml").write_text(archives(few={"trigger": "u/#", "events": False, "copies": 2})["archive.yaml"])
    applied = command(nodes[0], "rules", "apply", str(tmp_path / "few.yaml")).stdout
    assert "few has copies: 2, so it can lose rows with 2 lost cores, while the cluster survives 2" in applied
    wait_for(lambda: "few has copies: 2" in nodes[0].output)

    publish(publisher, range(10, 20))

    # The two files may have different holders: the first got a copy before all cores had reported.
    def copies_of_each_row() -> list[int]:
        rows = [row for node in nodes if node is not writer for row in copied(node)]
        return [rows.count(number) for number in range(20)]

    wait_for(lambda: min(copies_of_each_row()) >= 2, what=copies_of_each_row)
    lost = [writer, next(node for node in spread("date=*/*/*.zst") if node is not nodes[0])]
    for node in lost:
        node.kill()
    wait_for(lambda: len(status(nodes[0])["running_nodes"]) == 3)
    assert numbers(query(nodes[0], "--allow-partial")) == list(range(20))
    assert nodes[0].output.count("survives fewer lost cores") == 1


def test_a_replicant_that_stops_and_a_core_that_leaves_hand_over_all_rows(cluster, client):
    nodes = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules=archives(flow=FLOW))
    added = replicant(cluster, nodes)
    publish(client(added), range(10))
    added.terminate()
    assert numbers(query(nodes[0])) == list(range(10))
    with client(nodes[2]) as publisher:
        publish(publisher, range(10, 20))
    assert "stays on this node" not in nodes[2].ctl("cluster", "leave").stdout
    result = command(nodes[0], "archive", "query")
    assert (numbers(parse(result.stdout)), "lost" in result.stderr) == (list(range(20)), False)
    wait_for(lambda: [len(found) for found in holders(nodes[0])] == [2, 2])
    nodes[1].terminate()
    rows = query(nodes[0])
    assert numbers(rows) == list(range(20))
    assert trace(nodes[0], rows[0]["id"])["recorded"]


def test_without_copies_an_answer_names_the_period_that_it_lacks(cluster, client):
    flow = {**FLOW, "copies": 1, "retention": {"max_bytes": "4KB"}}
    first, second, third = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules=archives(flow=flow))
    publish(client(third), range(5))
    third.terminate()
    first.terminate()
    first.start()
    wait_for(lambda: first.ctl("status", "--ready", check=False).returncode == 0)
    # Another node's retention does not account for the gap.
    client(second).publish("t/1", random.Random(1).randbytes(6000).hex(), qos=1)
    second.ctl("archive", "rotate")
    wait_for(lambda: "Retention deleted" in second.output)
    publish(client(first), [5])
    for words in (("query",), ("stats",), ("ls",)):
        result = command(first, "archive", *words, check=False)
        assert result.returncode == 1
        assert f"rows of {name(third)} from 20" in result.stderr
    [row] = query(first, "--allow-partial")
    assert query(first, "--since", str(row["timestamp"])) == [row]
    third.start()
    wait_for(lambda: len(parse(command(first, "archive", "query", check=False).stdout)) == 6)
    assert numbers(query(first)) == list(range(6))


@pytest.mark.parametrize("options", [{"copies": 1}, {"batch": {"max_wait": "50s"}}], ids=["one copy", "a slow batch"])
def test_a_core_that_missed_a_replicant_s_handover_reports_no_loss(cluster, client, options):
    nodes = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules=archives(flow={**FLOW, **options}))
    added = replicant(cluster, nodes)
    wait_for(lambda: len(list(nodes[2].data.glob("archive-copies/.reports/*.json"))) == 3)
    nodes[2].terminate()
    publish(client(added), range(10))
    added.terminate()
    wait_for(lambda: name(added) not in nodes[0].ctl("cluster", "status").stdout)
    nodes[2].start()
    wait_for(lambda: command(nodes[2], "archive", "query", check=False).returncode == 0)
    result = command(nodes[2], "archive", "query")
    assert (numbers(parse(result.stdout)), name(added) in result.stderr) == (list(range(10)), False)


def test_a_damaged_file_is_read_from_its_copy_and_repaired(cluster, client):
    first, second = cores(cluster, "n1", "n2", config=KEEPING, rules=archives(flow=FLOW))
    publish(client(first), range(50))
    first.ctl("archive", "rotate")
    wait_for(lambda: finished_files(copies(second)))
    [file] = finished_files(folder(first))
    intact = file.read_bytes()
    file.write_bytes(intact[:100] + bytes([intact[100] ^ 1]) + intact[101:])
    assert numbers(query(first)) == list(range(50))
    wait_for(lambda: file.read_bytes() == intact)


@pytest.mark.parametrize("retention", [{"max_age": "4s"}, {"max_bytes": "1KB"}], ids=["max_age", "max_bytes"])
def test_retention_deletes_copies_and_they_do_not_come_back(cluster, client, retention):
    first, second = cores(cluster, "n1", "n2", config=KEEPING, rules=archives(flow=FLOW))
    publish(client(first), range(300))
    first.ctl("archive", "rotate")
    wait_for(lambda: finished_files(copies(second)))
    for node in (first, second):
        node.write_rules("archive.yaml", archives(flow={**FLOW, "retention": retention})["archive.yaml"])
    first.ask("rules reload")
    wait_for(lambda: not [path for node in (first, second) for path in matching(node.data, "archive*/flow/date=*")])
    result = command(second, "archive", "query")
    assert (result.stdout, "retention has deleted rows of flow up to" in result.stderr) == ("", True)
    assert "Retention deleted archive files." in first.output


def test_a_core_that_lost_its_disk_finds_its_old_rows_beside_its_new_ones(cluster, client):
    nodes = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules=archives(flow=FLOW))
    publish(client(nodes[2]), range(10))
    wait_for(lambda: len(copied(nodes[0]) + copied(nodes[1])) == 10)
    nodes[2].kill()
    shutil.rmtree(nodes[2].data)
    wait_for(lambda: all(status(node)["stopped_nodes"] == [name(nodes[2])] for node in nodes[:2]))
    nodes[0].ctl("cluster", "force-leave", name(nodes[2]))
    join(nodes[2].start(), nodes[0])
    wait_for_nodes(nodes, 3)
    publish(client(nodes[2]), range(10, 15))
    result = command(nodes[2], "archive", "query")
    assert numbers(parse(result.stdout)) == list(range(15))
    assert f"{name(nodes[2])} has left without handing over its last rows" in result.stderr
    wait_for(lambda: [len(found) for found in holders(nodes[0])] == [2, 2])
