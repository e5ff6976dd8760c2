"""Replays that are interrupted, and then resumed."""

import itertools
import json
import re
import signal

import pytest

from support.api import serve
from support.archive import archives, background, command, wait_until_written
from support.barrier import wait_until_settled
from support.cluster import KEEPING, cores
from support.replays import begin, ended, job, message, write_history
from support.rule_texts import sink_lines
from support.state import hook, rule_text
from support.waiting import HANG_TIMEOUT, holds_for, wait_for

START = 1_761_264_000_000
COUNT = 3000
NUMBERS = 'SELECT payload.n AS n FROM "t"'
TOTALS = 'SELECT payload.n AS n, acc_sum(payload.n) AS total, random() AS chance FROM "t"'
USER_PROPERTY = 0x26


def start(sluice, count=COUNT, pad="", **rules):
    """Two archives have each message, and ten messages share a millisecond."""
    broker = sluice(rules={**archives(flow={}, other={}), "r.yaml": rule_text(**rules)}, run=False)
    for archive in ("flow", "other"):
        write_history(broker, [message(n, START + n // 10, "t", {"n": n, "pad": pad}) for n in range(count)], archive)
    return broker.start()


def resume(broker, identifier, check=True):
    return command(broker, "archive", "replay", "--resume", identifier, "--rate", "1e6", check=check)


@pytest.mark.parametrize("target", ["rule", "action", "stateful"])
def test_a_crash_skips_nothing_and_repeats_rows_with_their_ids(sluice, faulty_receiver, target):
    receiver = faulty_receiver()
    body = {"batch": {"max_messages": 200, "max_wait": "10ms"}, "body": '{"id": "${meta.delivery_id}", "row": ${.}}'}
    broker = start(
        sluice, r={"sql": TOTALS if target == "stateful" else NUMBERS, "actions": hook(receiver.url, **body)}
    )

    def received():
        return [item for request in list(receiver.accepted) for item in request.json]

    identifier = begin(broker, rate=500, **({"to_action": "http:r~1"} if target == "action" else {"to_rule": "r"}))
    wait_for(lambda: job(broker, identifier)["replayed"] > 0)
    broker.kill()
    done = ended(broker.start(), identifier)
    broker.wait_for_output("Resuming a replay.")
    wait_for(lambda: len({item["id"] for item in received()}) >= COUNT and broker.sink("http:r~1")["queuing"] == 0)

    def number(row):
        return json.loads(row["payload"])["n"] if target == "action" else row["n"]

    by_id = {item["id"]: item["row"] for item in received()}
    assert sorted(map(number, by_id.values())) == list(range(COUNT))
    assert done["replayed"] == COUNT
    if target == "stateful":
        assert all(by_id[item["id"]] == item["row"] for item in received())
        assert sorted(row["total"] for row in by_id.values()) == list(itertools.accumulate(range(COUNT)))
    assert [path.suffix for path in (broker.data / "replays").iterdir()] == [".json"]


@pytest.mark.parametrize("sql", [NUMBERS, TOTALS], ids=["stateless", "stateful"])
def test_rows_in_memory_are_not_saved_as_sent(sluice, sql):
    broker = start(sluice, r={"sql": sql, "actions": [{"file": {"path": "out.jsonl", "buffer": {"mode": "memory"}}}]})
    broker.ask("sinks pause", "file:r~1")
    identifier = begin(broker, to_rule="r")
    wait_for(lambda: broker.sink("file:r~1")["queuing"] > 0)
    holds_for(lambda: broker.sink("file:r~1")["queuing"] <= 1000, 1)
    broker.kill()
    broker.start().ask("sinks resume", "file:r~1")
    ended(broker, identifier)
    assert [row["n"] for row in sink_lines(broker.data, "out")] == list(range(COUNT))


def test_a_small_replicated_buffer_slows_a_replay_that_outlasts_its_node(cluster, client, faulty_receiver):
    receiver = faulty_receiver()
    actions = hook(receiver.url, buffer={"max_bytes": "1MB"}, batch={"max_messages": 20})
    rule = {"sql": 'SELECT payload, acc_count(1) AS n FROM "t"', "actions": actions}
    first, second, _ = nodes = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules=archives(flow={}))
    client(first).publish_all("t", ["x" * 5000] * 300, qos=1)
    wait_until_written(first)
    first.write_rules("r.yaml", rule_text(r=rule))
    first.ask("rules reload")
    wait_until_settled(nodes)
    first.ask("sinks pause", "http:r~1")
    identifier = begin(second, to_rule="r")
    wait_for(lambda: job(second, identifier)["replayed"] and sum(n.sink("http:r~1")["queuing"] for n in nodes) > 50)
    second.kill()
    second.start()
    first.ask("sinks resume", "http:r~1")
    ended(second, identifier)
    wait_for(lambda: {row["n"] for request in list(receiver.accepted) for row in request.json} == set(range(1, 301)))


def test_old_results_do_not_expire_in_a_buffer(sluice, faulty_receiver):
    status = [503]
    receiver = faulty_receiver(lambda *_: status[0])
    broker = start(sluice, count=5, r={"sql": TOTALS, "actions": hook(receiver.url)})
    ended(broker, begin(broker, to_rule="r"))
    broker.kill()
    status[0] = 200
    broker.start()
    wait_for(lambda: {request.json["n"] for request in list(receiver.accepted)} == set(range(5)))


def test_a_large_state_is_rewritten_and_restored(sluice):
    sql = """SELECT payload.n AS n, strlen(lag(payload.pad, 1, '') OVER (PARTITION BY payload.n mod 500)) AS size
        FROM "t" """
    broker = start(sluice, pad="x" * 4000, r={"sql": sql, "actions": [{"file": {"path": "out.jsonl"}}]})
    identifier = begin(broker, to_rule="r", rate=500, limit=COUNT)
    wait_for(lambda: list((broker.data / "replays").glob("*.[1-9]*.state")), 30)
    broker.terminate()
    ended(broker.start(), identifier)
    wait_for(lambda: len(sink_lines(broker.data, "out")) >= COUNT)
    assert sink_lines(broker.data, "out") == [{"n": n, "size": 4000 if n >= 500 else 0} for n in range(COUNT)]


@pytest.mark.parametrize("stop", ["terminate", "kill"])
def test_a_replay_to_a_topic_waits_for_its_subscribers_after_a_restart(sluice, client, stop):
    broker = start(sluice, count=300)
    session = {"version": 5, "clean": False, "properties": {0x11: 3600}}
    subscriber = client(broker, "reader", **session)
    subscriber.subscribe("again", qos=1)
    subscriber.disconnect()
    with background(broker, "archive", "replay", "--to-topic", "again", "--rate", "10/s") as (process, _):
        wait_for(lambda: any(found["replayed"] >= 3 for found in broker.ask("jobs list")))
        getattr(broker, stop)()
        assert process.wait(HANG_TIMEOUT) in (1, 3)
    broker.start()
    [listed] = json.loads(command(broker, "archive", "replays", "--json").stdout)
    assert (listed["state"], listed["resumable"], listed["target"]) == ("failed", True, "topic again")
    assert "the node stopped" in command(broker, "archive", "replays").stdout

    subscriber = client(broker, "reader", **session)
    assert resume(broker, listed["id"]).stdout == "Replayed 300 messages.\n"
    subscriber.until(lambda: subscriber.messages and json.loads(subscriber.messages[-1].payload)["n"] == 299)
    by_original = {
        found.properties[USER_PROPERTY][0][1]: json.loads(found.payload)["n"] for found in subscriber.messages
    }
    assert list(by_original.values()) == list(range(300))
    assert stop == "kill" or len(subscriber.messages) == 300


def test_a_cancelled_or_failed_replay_repeats_nothing(sluice):
    rule = {"sql": NUMBERS, "actions": [{"file": {"path": "out.jsonl"}}]}
    broker = start(sluice, count=300, r=rule)

    def enable(value):
        broker.write_rules("r.yaml", rule_text(r={**rule, "enable": value}))
        broker.ask("rules reload")

    with background(broker, "archive", "replay", "--to-rule", "r", "--rate", "5/s") as (process, lines):
        wait_for(lambda: any(found["replayed"] >= 2 for found in broker.ask("jobs list")))
        process.send_signal(signal.SIGINT)
        assert process.wait(HANG_TIMEOUT) == 1
    identifier = re.search(r"--resume (\w+)", "".join(lines))[1]
    broker.kill()
    assert job(broker.start(), identifier)["state"] == "cancelled"

    # It outlives the command that watches it.
    with background(broker, "archive", "replay", "--resume", identifier):
        wait_for(lambda: job(broker, identifier)["state"] == "running")
    count = job(broker, identifier)["replayed"]
    wait_for(lambda: job(broker, identifier)["replayed"] > count)
    enable(False)
    assert ended(broker, identifier, "failed")["resumable"]
    enable(True)
    for _ in range(2):
        assert resume(broker, identifier).stdout == "Replayed 300 messages.\n"
    wait_for(lambda: len(sink_lines(broker.data, "out")) >= 300)
    assert [row["n"] for row in sink_lines(broker.data, "out")] == list(range(300))


def test_the_api_and_damaged_files(sluice):
    rules = {**archives(flow={}), "r.yaml": rule_text(r={"sql": TOTALS, "actions": [{"file": {"path": "out.jsonl"}}]})}
    broker = serve(sluice, rules=rules)
    for number in range(3):
        broker.api.publish("t", json.dumps({"n": number}), qos=1)
    wait_until_written(broker)
    first, second = (begin(broker, to_rule="r", rate=0.001) for _ in range(2))
    for identifier in (first, second):
        wait_for(lambda identifier=identifier: job(broker, identifier)["replayed"] == 1)
        broker.api.delete(f"jobs/{identifier}")
        ended(broker, identifier, "cancelled")
    assert {found["id"] for found in broker.api.role("viewer").get("jobs")["data"]} == {first, second}
    assert broker.api.role("viewer").error("POST", f"jobs/{first}/resume", {})[0] == 403
    assert broker.api.error("POST", f"jobs/{first}/resume", {"rate": 0})[0] == 400
    assert resume(broker, "../absent", check=False).returncode == 4
    assert command(broker, "archive", "replay", "--resume", first, "--since", "1h", check=False).returncode == 2

    broker.terminate()
    [state] = (broker.data / "replays").glob(f"{second}.*.state")
    state.write_bytes(state.read_bytes()[:20] + b"\xff" + state.read_bytes()[21:])
    (broker.data / "replays/odd.json").write_text("{")
    broker.start().wait_for_output("Cannot read a saved replay.")
    assert "is missing or damaged" in resume(broker, second, check=False).stdout
    broker.api.post(f"jobs/{first}/resume", {"rate": 1000}, status=202)
    assert ended(broker, first)["backfill"]["results"] == 3
