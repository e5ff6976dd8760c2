"""`sluice doctor` on one cluster that breaks step by step."""

import json
import secrets
import struct
import subprocess

import pytest

from support.broker import ROOT, free_port
from support.cluster import KEEPING, alarms, cores, member, name, wait_for_nodes
from support.doctor import codes, describe, examine, note_codes, only, run, wait_for_codes, wait_until
from support.faults import heal, rule, separate
from support.mqtt import Client
from support.rule_texts import file_rule, webhook_rule
from support.waiting import wait_for

ARCHIVE = 'version: 1\narchive:\n  flow: {trigger: "in/#", copies: 1}\n'


@pytest.mark.failure_detection
def test_a_cluster_from_two_core_nodes_to_the_loss_of_its_quorum(cluster, tmp_path):
    library, clock = tmp_path / "wall_clock.so", tmp_path / "seconds"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/wall_clock.c", "-ldl"], check=True)
    clock.write_bytes(struct.pack("l", 0))

    def set_clock(seconds):
        with open(clock, "r+b") as file:
            file.write(struct.pack("l", seconds))

    n1, n2 = cores(cluster, "n1", "n2", config=KEEPING)
    report = wait_for_codes(n1, "even_core_nodes")
    assert [loss["quorum"] for loss in report["loss"]] == [True, True]

    n3 = cluster("n3", config=KEEPING, env={"LD_PRELOAD": str(library), "WALL_CLOCK": str(clock)})
    n3.ask("cluster join", n1.mesh, timeout=60)
    nodes = [n1, n2, n3]
    wait_for_nodes(nodes, 3)
    report = wait_for_codes(n2)
    assert set(report["checks"].values()) == {"passed"} and {"links", "clocks"} <= set(report["checks"])
    assert note_codes(report) == ["shared_host"]
    assert [(loss["quorum"], loss["sessions"]) for loss in report["loss"]] == [(False, False)] * 3

    # What only n2 has.
    hook = webhook_rule("hook", "in/#", f"http://127.0.0.1:{free_port()}")
    n1.write_rules("hook.yaml", hook.replace("buffer: {", "buffer: {replicate: never, "))
    n1.write_rules("lines.yaml", file_rule("lines", "in/#"))
    n1.write_rules("archive.yaml", ARCHIVE)
    for node in nodes:
        wait_for(lambda node=node: len(node.ask("rules list")) == 3, what=lambda: n1.output[-3000:])
        node.ask("sinks pause", "http:hook")
    with Client(n2.port, "publisher") as publisher:
        publisher.publish_all("in/a", [b'{"n": 1}'] * 5, qos=1)
    report = wait_until(n1, lambda report: report["loss"][1]["local_rows"] == 5 and report["loss"][1]["archive_files"])
    assert report["loss"][1]["file_actions"] == ["file:lines"] and report["loss"][0]["local_rows"] == 0
    assert any("5 rows in local buffers" in note["message"] and note["nodes"] == [name(n2)] for note in report["notes"])

    # One node's findings are seen from another, and its part is in the bundle.
    n1.write_rules("same.yaml", rule("same"))
    wait_for(lambda: len(n3.ask("rules list")) == 4)
    n3.write_rules("same.yaml", rule("same").replace("payload.a", "payload.b"))
    set_clock(5)
    wait_for(
        lambda: (member(n1, name(n3)).get("facts", {}).get("clock_skew_ms") or 0) > 4000 and "rules_drift" in alarms(n3)
    )
    report = wait_until(n2, lambda report: set(codes(report)) == {"paused", "rules_drift", "clock_skew"})
    assert only(report, "clock_skew")["nodes"] == [name(n3)]
    run(n2, "--bundle", str(tmp_path / "bundle.json"))
    assert sorted(json.loads((tmp_path / "bundle.json").read_text())["nodes"]) == list(map(name, nodes))
    n3.write_rules("same.yaml", rule("same"))
    set_clock(0)

    separate([n2], [n3])
    wait_for(lambda: any(alarm.startswith("node_unfit") for alarm in alarms(n1)), 40)
    report = wait_for_codes(n1, "link_broken", "paused")
    assert only(report, "link_broken")["nodes"] == [name(n2), name(n3)]
    heal(nodes)

    set_clock(100)
    wait_for(
        lambda: [fault["kind"] for fault in member(n1, name(n3)).get("facts", {}).get("faults", [])] == ["clock"], 40
    )
    wait_for_codes(n1, "clock_wrong", "paused")

    # Before and after the others declare it down.
    with n3.stopped():
        report = examine(n1)
        assert any(each["nodes"] == [name(n3)] and "certificates" in each["unchecked"] for each in report["findings"])
        assert "passed" not in report["checks"].values()
        n3.kill()
    wait_for(lambda: f"node_down:{name(n3)}" in alarms(n1))
    report = wait_for_codes(n1, "node_down", "paused")
    assert [loss["quorum"] for loss in report["loss"]] == [True, True]

    n2.kill()
    wait_for(lambda: {"cluster_no_quorum", "sessions_unavailable"} <= set(alarms(n1)))
    report = wait_for_codes(n1, "cluster_no_quorum", "node_down", "node_down", "paused")
    remedy = only(report, "cluster_no_quorum")["remedy"]
    assert "cluster recover --inspect" in remedy and "can lose acknowledged messages" in remedy
    assert "force-leave" not in str(report)


def test_a_node_with_other_access_rules_and_then_another_cookie(cluster, tmp_path):
    def access(file, no_match):
        (tmp_path / file).write_text('rules: [{permission: deny, topics: ["a"]}]\n')
        return {"authorization": {"no_match": no_match, "sources": [{"type": "file", "path": str(tmp_path / file)}]}}

    n1, n2 = cluster("n1", config=access("1.yaml", "deny")), cluster("n2", config=access("2.yaml", "allow"))
    n2.ask("cluster join", n1.mesh, timeout=60)
    wait_for_nodes([n1, n2], 2)
    found = only(wait_until(n1, lambda report: "access_differs" in codes(report)), "access_differs")
    assert found["nodes"] == [name(n1), name(n2)] and "For authorization.no_match, there" in found["message"]
    (tmp_path / "2.yaml").write_text('rules: [{permission: deny, topics: ["b"]}]\n')
    wait_until(n1, lambda report: "For authorization.no_match, authorization.sources (file), there" in describe(report))

    def differing_keys():
        found = [alarm for alarm in n1.ask("alarms activated") if alarm["name"] == "access_rules_differ"]
        return found[0]["details"]["keys"] if found else []

    # The edited file counts for the alarm once it is loaded.
    wait_for(lambda: differing_keys() == ["authorization.no_match"])
    n2.ask("access reload")
    wait_for(lambda: differing_keys() == ["authorization.no_match", "authorization.sources (file)"])
    assert "access_rules_differ" not in codes(examine(n1))
    n2.terminate()
    n2.config.write_text(n2.config.read_text().replace('"allow"', '"deny"'))
    (tmp_path / "2.yaml").write_text("# A copy\n" + (tmp_path / "1.yaml").read_text())
    n2.start()
    wait_for_nodes([n1, n2], 2)
    wait_for(lambda: not differing_keys())
    assert "access_differs" not in codes(examine(n1))

    n2.terminate()
    n2.environment["COOKIE"] = secrets.token_hex(32)
    n2.start()
    report = wait_until(n2, lambda report: "cookie_differs" in codes(report))
    assert report["findings"][0]["code"] == "cookie_differs"
    assert not {"node_down", "link_broken", "cluster_no_quorum"} & set(codes(report)), describe(report)
