"""Replays that must neither lose nor repeat, and rows or files that must stay where they are."""

from support.api import serve
from support.archive import archives, command, query
from support.broker import run_sluice, to_yaml
from support.waiting import wait_for


def rule_file(**roots) -> str:
    return to_yaml({"version": 1, **roots}) + "\n"


def test_a_small_buffer_slows_a_replay_and_loses_nothing(sluice, client):
    small = rule_file(actions={"file": {"small": {"path": "small.jsonl", "buffer": {"max_bytes": "1MB"}}}})
    broker = sluice(rules={**archives(flow={}), "small.yaml": small})
    client(broker).publish_all("t", ["x" * 30_000] * 100, qos=1)
    assert command(broker, "archive", "replay", "--to-action", "file:small").stdout == "Replayed 100 messages.\n"
    wait_for(lambda: broker.sink("file:small")["success"] == 100, what=lambda: str(broker.sink("file:small")))


def test_a_replay_ends_at_a_message_that_fails(sluice, client):
    broker = sluice({"delayed": {"max_delayed_messages": 1}}, archives(flow={"trigger": "t"}))
    publisher, subscriber = client(broker), client(broker)
    subscriber.subscribe("later", qos=1)
    publisher.publish("$delayed/999/full", "x", qos=1)
    publisher.publish_all("t", ["$delayed/999/a", "later"], qos=1)
    result = command(broker, "archive", "replay", "--to-topic", "${payload}", check=False)
    assert result.returncode == 1 and "the delayed message store is full" in result.stdout
    subscriber.nothing_came("marker")


def test_a_message_in_two_archives_is_replayed_once(sluice, client):
    broker = sluice(rules=archives(flow={}, orders={"trigger": "orders/#", "events": False}))
    client(broker).publish_all("orders/1", ["a", "b"], qos=1)
    assert command(broker, "archive", "replay", "--to-topic", "r", "--dry-run").stdout == "Would replay 2 messages.\n"


def test_an_archive_of_events_records_them_in_full_and_no_drops(sluice, client):
    broker = sluice(rules=archives(flow={"trigger": ["$events/client_connack"]}))
    client(broker).publish("nobody/listens", "x", qos=1)
    assert sorted(row["event"] for row in query(broker)) == ["client.connack", "client.connected"]


def test_a_viewer_sees_nothing_of_a_rule_s_own_rows(sluice, client):
    rule = {"sql": 'SELECT topic, payload, payload AS copy FROM "t"', "actions": [{"archive": {"folder": "own"}}]}
    broker = serve(sluice, rules={"own.yaml": rule_file(rules={"own": rule})})
    client(broker).publish("t", "pin", qos=1)
    (row,) = broker.api.role("viewer").post("archive/query", {})["data"]
    assert (row["topic"], row["payload"], row["detail"]) == ("t", "", "")


def test_retention_that_could_reach_another_action_s_files_is_refused(tmp_path):
    files = {"a": {"path": "out/${clientid}.jsonl", "retention": {"max_age": "1d"}}, "b": {"path": "out/audit.jsonl"}}
    (tmp_path / "a.yaml").write_text(rule_file(actions={"file": files}))
    result = run_sluice("rules", "check", str(tmp_path), check=False)
    assert result.returncode == 1 and "could delete the files of file:b" in result.stdout + result.stderr
