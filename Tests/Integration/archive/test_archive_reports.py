"""Searches, traces and replays say what has failed, is waiting, or was never recorded."""

import json
import re
import struct
import subprocess
import uuid
from collections.abc import Iterator
from typing import Any

import duckdb
import pytest

from support import typed
from support.api import brokers, serve
from support.archive import PUBLISHED, archives, command, query, trace
from support.broker import ROOT, Sluice, run_sluice, to_yaml
from support.mqtt import PUBACK, PUBREC, Client, packet
from support.replays import message, write_history
from support.waiting import wait_for

PLANT = ['{"n": 1}', '{"n": 2}', '{"n": -1}', '{"n": 0}', '{"n": 0}']


@pytest.fixture(scope="module")
def node() -> Iterator[Sluice]:
    """Its archive has `PLANT` at QoS 0 and one message on another topic. The rules are newer than these."""
    with brokers() as start:
        broker = serve(start, rules={**archives(flow={"deliveries": ["refused/#"]}), "types.yaml": typed.DECLARATIONS})
        with Client(broker.port, "oven") as oven:
            oven.publish_all("site/plant", PLANT)
            oven.publish("site/office", "{}", qos=1)
        wait_for(lambda: len(query(broker, *PUBLISHED)) == len(PLANT) + 1)
        rules = {
            "divide": 'SELECT 2 div payload.n AS half FROM "site/plant" WHERE payload.n >= 0',
            "positive": 'SELECT payload.n FROM "site/plant" WHERE payload.n > 0',
        }
        entries = {name: {"sql": sql, "actions": [{"function": "console"}]} for name, sql in rules.items()}
        broker.write_rules("rules.yaml", to_yaml({"version": 1, "rules": entries}))
        broker.ask("rules reload")
        yield broker


def replay(broker: Sluice, *arguments: str) -> subprocess.CompletedProcess:
    return command(broker, "archive", "replay", "--topic", "site/#", *arguments, check=False)


def test_every_reader_says_that_there_is_no_archive(sluice: Any) -> None:
    broker = serve(sluice)
    for words, code in (
        ("archive query --since 1h", 0),
        ("archive query --since 1h --require-coverage", 1),
        ("archive stats --json", 0),
        ("archive stats --require-coverage", 1),
        ("archive replay --to-topic again", 0),
        ("archive replay --to-topic again --require-coverage", 1),
        ("trace client pump", 4),
    ):
        result = command(broker, *words.split(), check=False)
        said = result.stdout if "replay" in words else result.stderr
        assert result.returncode == code and "there is no archive" in said and "`archive: {flow: {}}`" in said, result
    for options in ([], ["--json"]):
        source = ("--from", str(broker.data / "archive/flow"))
        result = run_sluice("rules", "try", 'SELECT * FROM "#"', *source, *options, check=False)
        assert result.returncode == 5 and "there is no archive" in result.stderr
    api = broker.api
    for page in (api.post("archive/query", {}), api.post("archive/stats", {}), api.get("clients/pump/timeline")):
        assert [gap["cause"] for gap in page["meta"]["coverage"]] == ["no_archive"]


def test_a_replay_can_require_coverage_and_refuses_an_unknown_archive(node: Sluice) -> None:
    options = ("--to-topic", "again", "--dry-run", "--require-coverage")
    assert replay(node, *options).returncode == 0
    assert command(node, "archive", "replay", "--topic", "$other/#", *options, check=False).returncode == 1
    result = replay(node, "--to-topic", "again", "--archive", "nope")
    assert (result.returncode, result.stdout) == (4, "") and "the archives are flow" in result.stderr


def test_a_replay_counts_only_what_its_rule_takes(node: Sluice) -> None:
    result = replay(node, "--to-rule", "positive")
    assert result.stdout == "Replayed 2 messages; 1 outside the rule's FROM; 3 filtered out by the rule.\n"
    assert result.returncode == 0
    assert "To continue, add: --cursor" in replay(node, "--to-rule", "positive", "--limit", "3").stdout


@pytest.mark.parametrize("is_dry_run", [False, True])
def test_a_replay_reports_the_failures_of_its_rule(node: Sluice, is_dry_run: bool) -> None:
    result = replay(node, "--to-rule", "divide", "--json", *["--dry-run"] * is_dry_run)
    job = json.loads(result.stdout)
    assert (result.returncode, job["replayed"], job["unmatched"], job["filtered"]) == (1, 2, 1, 1)
    failures = job["failures"]
    assert (failures["count"], failures["discarded"]) == (2, 0 if is_dry_run else 2)
    [cause] = failures["causes"]
    assert (cause["count"], cause["first_message"]) == (2, query(node, "--topic", "site/plant", *PUBLISHED)[3]["id"])
    assert "the rule divide" in cause["error"] and any(cause["error"] in note for note in job["notes"])


def test_a_search_and_a_timeline_mention_a_waiting_delayed_message(node: Sluice, client: Any) -> None:
    client(node, "timer").publish("$delayed/3600/later/1", "soon", qos=1)
    for topic, is_reported in (("later/#", True), ("$delayed/3600/later/1", True), ("other", False)):
        result = command(node, "archive", "query", "--topic", topic, "--require-coverage", check=False)
        assert ("1 delayed message is waiting" in result.stderr) == is_reported, result.stderr
        assert result.returncode == is_reported
    assert re.search(r"delayed \(waiting until .*\)  later/1", command(node, "trace", "client", "timer").stdout)
    [gap] = node.api.get("clients/timer/timeline")["meta"]["coverage"]
    assert [(each["clientid"], each["topic"]) for each in gap["delayed"]] == [("timer", "later/1")]


@pytest.mark.parametrize(("qos", "kind", "code"), [(1, PUBACK, 0x80), (2, PUBREC, 0x99)])
def test_a_failure_code_is_traced_as_refused(node: Sluice, client: Any, qos: int, kind: int, code: int) -> None:
    topic = f"refused/{qos}"
    subscriber = client(node, version=5, acknowledge=False)
    subscriber.subscribe(topic, qos=qos)
    client(node).publish(topic, qos=qos)
    subscriber.send(packet(kind, 0, struct.pack(">HB", subscriber.message().identifier, code)))
    [row] = wait_for(lambda: query(node, "--topic", topic, "--event", "delivery.dropped"))
    steps = [step for step in trace(node, row["id"])["steps"] if step["stage"] == "subscriber"]
    assert [step["outcome"] for step in steps] == ["delivered", "refused"]
    assert steps[1]["detail"].startswith(f"0x{code:X} (")


@pytest.mark.parametrize("topic", [["--topic", "car/#"], ["--topic", "+/1"], []])
def test_a_search_names_a_misspelt_field(node: Sluice, topic: list[str]) -> None:
    result = command(node, "archive", "query", *topic, "--where", "payload.batery.level > 80", check=False)
    assert "has no field `batery`" in result.stderr
    assert (result.returncode != 0) == ("car/#" in topic)


def test_the_references_duckdb_query_reads_client_ids_of_mixed_forms(sluice: Any) -> None:
    broker = sluice(rules=archives(flow={}), run=False)
    # More than DuckDB reads to guess the types.
    clients = [str(uuid.UUID(int=1))] * 25_000 + ["phone"]
    drop = {"event": "delivery.dropped", "reason": "expired"}
    time = 1_767_344_400_000
    write_history(broker, [{**message(n, time, "t", ""), **drop, "clientid": who} for n, who in enumerate(clients)])
    broker.start()
    wait_for(lambda: list(broker.data.glob("archive/flow/*/*/*.jsonl.zst")))
    [sql] = re.findall(r"```sql\n(.*?)```", (ROOT / "docs/reference/archive.md").read_text(), re.DOTALL)
    found = duckdb.sql(sql.replace("'data/", f"'{broker.data}/")).fetchall()
    assert found == [(clients[0], "expired", 25_000), ("phone", "expired", 1)]
