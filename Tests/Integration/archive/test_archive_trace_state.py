"""A trace follows a message into stateful rules, and on to the row that it has led to."""

import itertools
import json
import time

import duckdb
import pytest

from support.api import serve, serve_cluster
from support.archive import archives, command, folder, wait_until_written
from support.cluster import name as node_name
from support.replication import log_leader
from support.state import hook, rule_file, rule_text, wait_for_rows, wait_for_state
from support.waiting import wait_for

YEAR = "tumblingwindow(dd, 366)"
DELIVERED = "delivered"
NUMBERS = itertools.count()


def window(topic: str, kind: str, having: str = "") -> str:
    return f'SELECT clientid, count(*) AS n FROM "{topic}" GROUP BY clientid, {kind} {having}'


def plain(topic: str, where: str = "") -> str:
    return f'SELECT payload.v AS v FROM "{topic}" {where}'


class Tracer:
    """Publishes numbered messages, and reads their traces."""

    def __init__(self, node, client):
        self.node, self.client, self.publishers = node, client, {}

    def send(self, topic: str, v=1, sender="c1", **more) -> str:
        """Returns the message's id."""
        tag = f"m{next(NUMBERS)}."
        if sender not in self.publishers:
            self.publishers[sender] = self.client(self.node, sender)
        self.publishers[sender].publish_all(topic, [json.dumps({"v": v, **more, "tag": tag})], qos=1)
        query = {"text": tag, "topic": topic, "events": ["message.publish"]}
        return wait_for(lambda: self.node.api.post("archive/query", query)["data"])[0]["id"]

    def trace(self, identifier: str) -> dict:
        return self.node.api.get(f"messages/{identifier}")

    def steps(self, identifier: str) -> list[dict]:
        """Those of the state and of the actions."""
        found = self.trace(identifier)["steps"]
        return [step for step in found if step["stage"] == "sink" or step["stage"] == "rule" and "state" in step]

    def story(self, identifier: str) -> list[str]:
        def words(step: dict) -> str:
            state = step.get("state", {})
            parts = [step.get("cause"), state.get("name"), state.get("alert"), state.get("ending")]
            return " ".join(filter(None, [step["outcome"], *parts]))

        return [words(step) for step in self.steps(identifier)]

    def expect(self, identifier: str, *story: str) -> list[dict]:
        wait_for(lambda: self.story(identifier) == list(story), 30, lambda: f"{story}, have {self.story(identifier)}")
        return self.steps(identifier)


@pytest.fixture
def start(sluice, client, faulty_receiver):
    """Starts a node with an archive and these rules. A rule without actions gets a webhook."""

    def run(answer=lambda *_: 200, archive=None, buffer=None, **rules) -> Tracer:
        receiver = faulty_receiver(answer)
        actions = hook(receiver.url, **({"buffer": buffer} if buffer else {}))
        rules = {name: {"actions": actions, **rule} for name, rule in rules.items()}
        tracer = Tracer(serve(sluice, rules={**archives(flow=archive or {}), **rule_file(**rules)}), client)
        tracer.receiver, tracer.rules = receiver, rules
        return tracer

    return run


def edit(tracer: Tracer, **changes) -> None:
    tracer.rules = {name: {**rule, **changes.get(name, {})} for name, rule in tracer.rules.items()}
    tracer.node.write_rules("state.yaml", rule_text(**tracer.rules))
    tracer.node.ask("rules reload")


def test_each_kind_of_window_leads_to_its_rows(start):
    quick = {"window": {"grace": "50ms"}}
    tracer = start(
        # A message that a stall delays past the grace would count in a later window than that of its id.
        tumbling={"sql": window("tumbling", "tumblingwindow(ms, 200)"), "window": {"grace": "10s"}},
        hopping={"sql": window("hopping", "hoppingwindow(ms, 600, 200)"), **quick},
        having={"sql": window("having", "tumblingwindow(ms, 200)", "HAVING n > 5"), **quick},
        session={"sql": window("session", "sessionwindow(ms, 60000, 200)"), **quick},
        count={"sql": window("count", "countwindow(2)")},
        overlap={"sql": window("overlap", "countwindow(4, 2)")},
        sliding={"sql": window("sliding", "slidingwindow(hh, 1)", "HAVING n > 1")},
        rare={"sql": window("rare", "slidingwindow(ms, 200) OVER (WHEN payload.v > 5)"), **quick},
        again={"sql": window("again", "countwindow(1)"), "actions": [{"republish": {"topic": "out"}}]},
    )
    ids = {topic: tracer.send(topic) for topic in tracer.rules}
    counted, row, delivered = tracer.expect(ids["tumbling"], "counted window", "row", DELIVERED)
    assert counted["state"] == row["state"] and row["state"]["end"] - row["state"]["start"] == 200
    assert row["state"]["start"] <= int(ids["tumbling"][:16], 16) < row["state"]["end"]
    assert (delivered["attempts"], delivered["status"]) == (1, 200)
    assert delivered["delivery"] in [request.headers["Webhook-Id"] for request in tracer.receiver.accepted]
    assert "dropped" not in json.dumps(tracer.trace(ids["tumbling"])["steps"])

    steps = tracer.expect(ids["hopping"], "counted window", *["row"] * 3, *[DELIVERED] * 3)
    ends = [step["state"]["end"] - steps[0]["state"]["end"] for step in steps[1:]]
    assert (steps[0]["state"]["windows"], ends) == (3, [0, 200, 400] * 2)
    tracer.expect(ids["having"], "counted window", "selected nothing having")
    tracer.expect(ids["session"], "counted session", "row", DELIVERED)
    tracer.expect(ids["rare"], "counted sliding", "ended left_window")

    tracer.expect(ids["count"], "counted count", "open window_open")
    second, third = tracer.send("count"), tracer.send("count")
    assert (
        tracer.expect(ids["count"], "counted count", "row", DELIVERED)[1:]
        == tracer.expect(second, "counted count", "row", DELIVERED)[1:]
    )
    tracer.expect(third, "counted count", "open window_open")

    overlap = [ids["overlap"]] + [tracer.send("overlap") for _ in range(5)]
    tracer.expect(overlap[1], "counted count", "row", DELIVERED)
    tracer.expect(overlap[2], "counted count", "row", "row", DELIVERED, DELIVERED)
    tracer.expect(overlap[4], "counted count", "row", "open window_open", DELIVERED)

    second = tracer.send("sliding")
    tracer.expect(ids["sliding"], "counted sliding", "selected nothing having", "row", DELIVERED)
    tracer.expect(second, "counted sliding", "row", DELIVERED)

    child = tracer.expect(ids["again"], "counted count", "row", "republished")[-1]["message"]
    parent = tracer.trace(tracer.trace(child)["steps"][0]["message"])
    assert ([step["outcome"] for step in parent["steps"]], parent["notes"]) == (["row", "row", "republished"], [])

    text = command(tracer.node, "trace", "message", ids["having"]).stdout
    assert "counted: " in text and "selected nothing: HAVING was false" in text
    wait_until_written(tracer.node)
    tracer.node.ctl("archive", "rotate")
    records = f"read_json('{folder(tracer.node)}/@trace/*/*/*.ndjson.zst')"
    found = duckdb.sql(f"SELECT step.result FROM (SELECT unnest(steps) AS step FROM {records} WHERE event = 'state')")
    assert {"counted", "row", "ended", "queued"} <= {result for (result,) in found.fetchall()}


def test_a_message_that_the_state_does_not_pass_on_says_why(start):
    cluster = {"state": {"scope": "cluster"}}
    timed = {"time": "payload.ts"}
    tracer = start(
        timed={"sql": window("timed", "tumblingwindow(ss, 1)"), "window": timed},
        revised={"sql": window("revised", "tumblingwindow(ss, 1)"), "window": {**timed, "revise": "1h"}},
        ordered={"sql": window("ordered", "countwindow(1)"), "window": {**timed, "grace": "10m"}},
        small={"sql": window("small", YEAR), "state": {"max_keys": 1}},
        suppress={"sql": plain("suppress"), "suppress": {"for": "1h"}, **cluster},
        on_change={"sql": plain("on_change"), "on_change": ["v"], **cluster},
        throttle={"sql": plain("throttle"), "throttle": {"rate": "1/h"}, **cluster},
        rise={"sql": 'SELECT 1 div (payload.v - lag(payload.v, 1, 0)) AS d FROM "rise" WHERE lag(payload.v, 1, 0) > 0'},
        rows={"sql": window("rows", "countwindow(1)"), "on_change": ["n"]},
    )
    now = int(time.time() * 1000)
    revised = tracer.send("revised", ts=now - 600_000)
    sent = {
        tracer.send("timed", ts=now - 600_000): ["late late"],
        tracer.send("timed", ts=now + 7_200_000): ["dropped future"],
        tracer.send("ordered", ts=now): ["queued awaits_order"],
        tracer.send("small"): ["counted window", "open window_open"],
        tracer.send("small", sender="c2"): ["dropped limit"],
        tracer.send("rise", 1): ["selected nothing where"],
        tracer.send("rise", 2): ["row", DELIVERED],
        tracer.send("rise", 2): ["failed arithmetic", "dead letter"],
        tracer.send("rows"): ["counted count", "row", DELIVERED],
        tracer.send("rows"): ["counted count", "held back on_change"],
        revised: ["counted revision", "row", DELIVERED],
    }
    for name in ("suppress", "on_change", "throttle"):
        sent[tracer.send(name)] = ["row", DELIVERED]
        sent[tracer.send(name)] = [f"held back {name}"]
    for identifier, story in sent.items():
        assert "replay" not in json.dumps(tracer.expect(identifier, *story))


def test_an_alarm_s_messages_lead_to_its_rows(start):
    tracer = start(
        hot={"sql": plain("hot", "WHERE v > 5"), "sustained": {"for": "100ms", "resolve": True}},
        slow={"sql": plain("slow", "WHERE v > 5"), "sustained": {"for": "1h"}},
        quiet={"sql": plain("quiet"), "silent": {"for": "100ms", "resolve": True}},
        patient={"sql": plain("patient"), "silent": {"for": "1h"}},
    )
    cold, hot, quiet = tracer.send("hot", 1), tracer.send("hot", 9), tracer.send("quiet")
    slow, patient = [tracer.send("slow", 9), tracer.send("slow", 9)], [tracer.send("patient"), tracer.send("patient")]
    tracer.expect(cold, "ignored condition")
    for identifier in (hot, quiet):
        tracer.expect(identifier, "timed timer_started", "row firing", "firing alarm_open", "delivered firing")
    tracer.expect(slow[1], "timed timer_kept", "pending timer_open")
    tracer.expect(patient[0], "timed timer_started", "ended timer_ended message")
    started, _ = tracer.expect(patient[1], "timed timer_started", "pending timer_open")
    assert started["until"] - started["time"] == 3_600_000

    still, cooled, ended = tracer.send("hot", 9), tracer.send("hot", 1), tracer.send("slow", 1)
    resolved = ["row resolved message", "delivered resolved"]
    tracer.expect(hot, "timed timer_started", "row firing", resolved[0], "delivered firing", resolved[1])
    tracer.expect(still, "timed alarm_kept", *resolved)
    tracer.expect(cooled, "cleared alarm_cleared", *resolved)
    tracer.expect(ended, "cleared alarm_cleared")
    tracer.expect(slow[0], "timed timer_started", "ended timer_ended message")

    # An alarm that an edit hands to a new state keeps its id.
    edit(tracer, quiet={"sql": 'SELECT payload.v AS v, topic FROM "quiet"'})
    tracer.node.ctl("rules", "forget", "quiet", "c1")
    tracer.expect(
        quiet, "timed timer_started", "row firing", "row resolved forgotten", "delivered firing", "delivered resolved"
    )


def test_a_window_outlasts_a_crash_and_each_early_end_has_its_own_row(start):
    status = [503]
    tracer = start(lambda *_: status[0], sums={"sql": window("t", YEAR)})
    first = tracer.send("t")
    assert tracer.expect(first, "counted window", "open window_open")[1]["until"] > time.time() * 1000
    tracer.node.kill()
    tracer.node.start()
    tracer.publishers.clear()
    tracer.expect(first, "counted window", "open window_open")
    tracer.node.ctl("rules", "forget", "sums", "c1")
    tracer.expect(first, "counted window", "row forgotten", "queued")
    status[0] = 400
    assert "number" in tracer.expect(first, "counted window", "row forgotten", "dead letter")[-1]["detail"]

    status[0] = 200
    second = tracer.send("t")
    tracer.expect(second, "counted window", "open window_open")
    edit(tracer, sums={"enable": False})
    tracer.expect(second, "counted window", "row rule_changed", DELIVERED)
    tracer.expect(first, "counted window", "row forgotten", "dead letter")


def test_a_message_waits_in_the_queues_of_a_rule_whose_action_blocks(start):
    status = [503]
    rule = {"sql": 'SELECT payload.pad AS pad, lag(payload.v) AS v FROM "t"', "state": {"max_queue_bytes": "128KB"}}
    tracer = start(lambda *_: status[0], buffer={"max_bytes": "64KB", "on_full": "block"}, slow=rule)
    ids = []
    # The state takes no input while its results exceed the limit.
    while wait_for_state(tracer.node, "slow")["result_bytes"] < 128 << 10:
        ids.append(tracer.send("t", pad="x" * 20_000))
    last = tracer.send("t", pad="")
    tracer.expect(last, "queued in_inputs")
    assert ["queued in_results"] in [tracer.story(identifier) for identifier in ids]
    status[0] = 200
    for identifier in [*ids, last]:
        tracer.expect(identifier, "row", DELIVERED)


def test_only_the_windows_of_archived_messages_are_recorded(start):
    tracer = start(archive={"trigger": "t/seen"}, sums={"sql": window("t/+", "countwindow(2)")})
    tracer.client(tracer.node, "other").publish_all("t/unseen", [b"{}"] * 6, qos=1)
    identifier = tracer.send("t/seen")
    tracer.publishers["c1"].publish_all("t/unseen", [b"{}"] * 3, qos=1)
    wait_for_rows(tracer.receiver, 5)
    tracer.expect(identifier, "counted count", "row", DELIVERED)
    wait_until_written(tracer.node)
    tracer.node.ctl("archive", "rotate")
    events = duckdb.sql(f"SELECT event FROM read_json('{folder(tracer.node)}/@trace/*/*/*.ndjson.zst')").fetchall()
    assert sorted(events) == [("outcome",), ("rules",), ("state",), ("state",)]


def test_another_leader_closes_the_window(cluster, client, faulty_receiver):
    rules = rule_file(sums={"sql": window("t", "countwindow(2)"), "actions": hook(faulty_receiver().url)})
    nodes = serve_cluster(cluster, rules={**archives(flow={}), **rules})
    wait_for_state(nodes[0], "sums")
    leader = log_leader(nodes)
    first, second = [Tracer(node, client) for node in nodes if node is not leader]
    identifier = first.send("t")
    counted, _ = second.expect(identifier, "counted count", "open window_open")
    # A stall may have caused an election meanwhile.
    if counted["node"] != node_name(leader):
        [leader] = [node for node in nodes if node_name(node) == counted["node"]]
        first, second = [Tracer(node, client) for node in nodes if node is not leader]
    leader.terminate()
    second.expect(identifier, "counted count", "open window_open")
    first.send("t")
    counted, row, _ = second.expect(identifier, "counted count", "row", DELIVERED)
    assert counted["node"] != row["node"]
