"""What operators see of the session log, and how nodes join, leave and are upgraded around it."""

import hashlib
import hmac
import json
import os
import re
import socket
import ssl
import struct
import urllib.request

from support.api import serve
from support.barrier import wait_until_settled
from support.broker import free_port, run_sluice
from support.cluster import cores, join, member, name, rule_ids, status, wait_for_nodes
from support.faults import rule
from support.mqtt import Client
from support.waiting import holds_for, wait_for

FIELDS = {"part", "leader", "voters", "applied", "lag", "unconfirmed_bytes", "failure"}
VERSION_REFUSAL = 2


def queue_message(node):
    with Client(node.port, "reader", clean=False) as reader:
        reader.subscribe("t", qos=1)
        reader.disconnect()
    with Client(node.port, "writer") as writer:
        writer.publish("t", b"queued", qos=1)


def queued_message(node):
    with Client(node.port, "reader", clean=False) as reader:
        return reader.message().payload


def members(node):
    return sorted(entry["node"] for entry in status(node)["nodes"])


def test_a_core_votes_when_its_join_returns_and_every_interface_shows_the_log(cluster):
    port = free_port()
    first = serve(cluster, "n1", config={"prometheus": {"listen": f"127.0.0.1:{port}"}})
    second = cluster("n2")
    queue_message(second)
    join(second, first)
    names = [name(first), name(second)]
    log = member(second, name(second))["session_log"]
    assert set(log) == FIELDS and log["voters"] == names and log["failure"] is None
    assert sorted(entry["session_log"]["part"] for entry in status(first)["nodes"]) == ["follower", "leader"]
    assert "Session log" in first.ctl("cluster", "status").stdout
    facts = re.compile(r"^n\d@\S+ +serving +0 +0 +1/1 +1/1 +ok +0\.0 s +\d\.\d s +\d+ ms +\d+\.\d s$", re.MULTILINE)
    wait_for(lambda: len(facts.findall(first.ctl("cluster", "status").stdout)) == 2, what="the facts of both nodes")
    assert [set(entry["session_log"]) for entry in first.api.get("overview")["nodes"]] == [FIELDS, FIELDS]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as page:
        metrics = page.read().decode()
    assert "\nsluice_session_log_voters 2\n" in metrics
    assert "\nsluice_cluster_sync_seconds " in metrics and "\nsluice_cluster_paused_seconds_total " in metrics

    wait_for(
        lambda: f"The sessions are the same on {', '.join(names)}." in first.ctl("cluster", "check").stdout,
        10,
        "equal stores",
    )
    hashes = first.ctl_json("cluster", "check")["session_log"]
    assert [entry["node"] for entry in hashes] == names and all(
        entry["digest"] and entry["applied"] for entry in hashes
    )

    second.ctl("cluster", "leave")
    wait_for(lambda: member(first, name(first))["session_log"]["part"] == "lone", 20, "the remaining core's own log")
    assert queued_message(first) == b"queued"


def test_a_core_does_not_leave_while_another_one_has_no_vote(cluster):
    nodes = cores(cluster, "n1", "n2")
    third = cluster("n3")
    # Its session log cannot be opened, so it never gets a vote there.
    (third.data / "sessions").chmod(0o500)
    try:
        assert any(
            "session store has failed" in note for note in third.ask("cluster join", nodes[0].mesh, timeout=60)["notes"]
        )
        refused = nodes[1].ctl("cluster", "leave", check=False)
        assert refused.returncode == 5 and f"do not vote in the session log: {name(third)}\nNext:" in refused.stderr, (
            refused
        )
    finally:
        (third.data / "sessions").chmod(0o700)


def test_an_alarm_says_that_only_one_core_has_the_sessions(cluster):
    first, second = cluster("n1"), cluster("n2")

    def is_raised():
        return "sessions_not_replicated" in [alarm["name"] for alarm in first.ask("alarms activated")]

    (second.data / "sessions").chmod(0o500)
    try:
        second.ask("cluster join", first.mesh, timeout=60)
        wait_for(is_raised, 40, lambda: f"the alarm:\n{first.output}")
    finally:
        (second.data / "sessions").chmod(0o700)
    second.terminate()
    second.start(60)
    wait_for(lambda: not is_raised(), 40, lambda: f"the end of the alarm:\n{second.output}")


def test_a_replicant_starts_with_its_rules_when_no_core_answers_and_keeps_a_rollback(cluster):
    core, replicant = cluster("n1"), cluster("r2", role="replicant")
    join(replicant, core)
    core.ask("rules apply", "a.yaml", rule("applied"))
    generation = core.ctl_json("status")["rules_generation"]
    replicant.write_rules("b.yaml", rule("undone"))
    wait_for(lambda: rule_ids(core) == ["applied", "undone"], 15, "the replicant's rule")
    run_sluice("rules", "rollback", str(generation), "--config", str(core.config))
    wait_until_settled([core, replicant])
    assert rule_ids(replicant) == ["applied"]
    replicant.terminate()
    assert members(core) == [name(core)]
    core.terminate()

    replicant.start()
    assert rule_ids(replicant) == ["applied"]
    with Client(replicant.port, "clean", version=5) as client:
        client.subscribe("t", qos=1)
        # It does not know the filters of the persistent sessions.
        assert client.publish("t", b"refused", qos=1) == 0x97
        client.publish("t", b"goes on")
        assert client.message().payload == b"goes on"
    core.start()
    wait_for_nodes([core, replicant], 1)
    holds_for(lambda: rule_ids(core) == ["applied"], 1, "the rollback")


def test_a_survivor_shows_both_logs_and_has_its_sessions_after_a_recovery(cluster):
    survivor, lost = cores(cluster, "n1", "n2")
    queue_message(lost)
    lost.kill()
    survivor.kill()
    found = json.loads(survivor.ctl("cluster", "recover", "--inspect", "--json").stdout)
    log = found["session_log"]
    assert min(found["term"], found["index"], log["term"], log["index"]) > 0
    assert (
        f"Session log: term {log['term']}, index {log['index']}\n"
        in survivor.ctl("cluster", "recover", "--inspect").stdout
    )
    survivor.ctl("cluster", "recover", "--keep", name(survivor))
    survivor.start()
    assert queued_message(survivor) == b"queued"


def greet(node, peer: str, level: int, max_level: int) -> int:
    """The verdict on the hello of a mock core that has the cookie and these levels. See HandshakeMessages.swift."""

    def field(tag, value):
        value = value if isinstance(value, bytes) else struct.pack(">Q", value)
        return struct.pack(">BH", tag, len(value)) + value

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    host, port = node.mesh.split(":")
    with context.wrap_socket(socket.create_connection((host, int(port)), 10)) as link, link.makefile("rb") as answers:

        def exchange(message):
            link.sendall(struct.pack(">H", len(message)) + message)
            return answers.read(struct.unpack(">H", answers.read(2))[0])

        opening = b"SLM1\x01\x01" + os.urandom(32)
        guest = {1: peer.encode(), 2: 1, 3: 7, 4: 7, 5: 0, 6: 0, 8: level, 10: 2, 14: max_level}
        hello = b"".join(field(tag, value) for tag, value in guest.items())
        parts = [hashlib.sha256(link.getpeercert(binary_form=True)).digest(), opening, exchange(opening), hello]
        signed = b"sluice mesh client" + b"".join(struct.pack(">Q", len(part)) + part for part in parts)
        return exchange(hello + hmac.digest(node.environment["COOKIE"].encode(), signed, "sha256"))[1]


def test_a_feature_level_below_the_oldest_supported_one_is_raised(cluster):
    nodes = cores(cluster, "n1", "n2", config={"cluster": {"feature_level": 8}})
    nodes[0].wait_for_output("cluster.feature_level is below the oldest supported level")
    wait_for(lambda: status(nodes[0])["feature_level"] == 9, what="the level of version 0.5")


def test_a_member_of_version_0_4_is_refused_and_the_status_says_what_to_do(cluster):
    nodes = cores(cluster, "n1", "n2", "n3")
    nodes[2].terminate()
    assert greet(nodes[0], name(nodes[2]), 9, max_level=9) == 0
    assert greet(nodes[0], name(nodes[2]), 8, max_level=8) == VERSION_REFUSAL
    remedy = "first run 0.5 on all members, without cluster.feature_level; or stop all nodes and upgrade them at once"
    nodes[0].wait_for_output(remedy)
    advice = wait_for(lambda: status(nodes[0]).get("advice"), what="advice")
    assert name(nodes[2]) in advice and "0.4 or older" in advice and remedy in advice
    nodes[2].start()
    wait_for(lambda: not status(nodes[0]).get("advice"), what="the end of the advice")
