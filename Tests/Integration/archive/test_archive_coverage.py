"""An answer says what the archive was not recording, and has no remark when it was."""

import json
import shutil
import time

import pytest

from support.api import serve, serve_cluster
from support.archive import archives, command, finished_files, folder, parse, query, trace
from support.broker import run_sluice, to_yaml
from support.cluster import name, status
from support.s3 import ENVIRONMENT, SmallS3, uploading
from support.waiting import wait_for

FLOW = {"trigger": "t/#", "events": False}


def moment() -> str:
    """A time that shares no millisecond with what happens before or afterwards."""
    time.sleep(0.003)
    now = time.time_ns() // 1_000_000
    time.sleep(0.003)
    return str(now)


def search(broker, filters: dict) -> dict:
    """Waits for an archive that is only behind."""

    def settled():
        page = broker.api.post("archive/query", filters)
        return all(gap["cause"] != "queued" or gap.get("detail") for gap in page["meta"]["coverage"]) and page

    return wait_for(settled)


def gaps(broker, **filters) -> list[dict]:
    return search(broker, filters)["meta"]["coverage"]


def causes(broker, **filters) -> list[str]:
    return [gap["cause"] for gap in gaps(broker, **filters)]


def remarks(source, *words: str) -> list[str]:
    lines = command(source, *words).stderr.splitlines()
    return [line for line in lines if not line.startswith(("Period:", "Rows:"))]


def edit(broker, **entries) -> None:
    broker.write_rules("archive.yaml", archives(**entries)["archive.yaml"] if entries else "version: 1\n")
    broker.ask("rules reload")


def create(broker, definition: dict) -> None:
    """Unlike an archive in a file, this one can be disabled by a command."""
    key = {"kind": "archive", "type": "", "name": "flow"}
    broker.api.post("operations/objects.edit", [{"verb": "create", "key": key, "definition": definition}])


def unknown_id(milliseconds: str) -> str:
    return f"{int(milliseconds):016X}{'7' * 16}"


def test_topics_and_events_that_are_not_recorded(sluice, client):
    entries = {
        "flow": {"trigger": ["t/+", "t/+/+/#"], "deliveries": "t/1"},
        "more": {**FLOW, "trigger": ["t", "t/+/+"]},
    }
    broker = serve(sluice, rules=archives(**entries))
    client(broker).publish("t/1", "kept", qos=1)
    for covered in ({}, {"since": "1h"}, {"topic": "t/#"}, {"topic": "t/silent"}, {"events": ["client.disconnected"]}):
        assert gaps(broker, **covered) == [], covered
    assert remarks(broker, "archive", "query", "--since", "1h", "--topic", "t/2") == []

    [gap] = gaps(broker, topic="plant/#")
    assert (gap["cause"], gap["recorded"]) == ("topic_not_recorded", ["t", "t/+", "t/+/+", "t/+/+/#"])
    assert causes(broker, topic="t/#", archive="more") == ["topic_partly_recorded"]
    assert [gap["recorded"] for gap in gaps(broker, topic="+/1")] == [["t/1"]]
    assert causes(broker, topic="$SYS/#") == ["topic_not_recorded"]
    assert causes(broker, events=["message.acked"], topic="t/1") == []
    assert causes(broker, events=["message.acked"], topic="t/2") == ["topic_not_recorded"]
    assert causes(broker, events=["client.ping"]) == ["event_not_recorded"]
    assert causes(broker, client="nobody", archive="more")[0] == "event_not_recorded"
    assert [gap["detail"] for gap in gaps(broker, events=["client.connack"])] == ["refusals"]
    # Without a topic, the archived topics are named only if nothing is found.
    assert (causes(broker, text="kept"), causes(broker, text="lost")) == ([], ["topic_not_recorded"])
    assert causes(broker, until=str(gap["since"] - 1000)) == ["not_started"]

    for words in (("query",), ("stats",)):
        [remark] = remarks(broker, "archive", *words, "--topic", "plant/#")
        assert remark.startswith("messages on plant/# were not archived since 20")
        strict = [command(broker, "archive", *words, "--require-coverage", "--topic", t, check=False) for t in "xt"]
        assert [result.returncode for result in strict] == [1, 0]
    assert [json.loads(line) for line in remarks(broker, "archive", "query", "--topic", "plant/#", "--json")] == [
        {"coverage": [gap]}
    ]
    replay = command(broker, "archive", "replay", "--topic", "plant/#", "--to-topic", "again")
    assert "messages on plant/# were not archived" in replay.stdout
    trial = broker.api.post("rules_try_archive", {"sql": 'SELECT * FROM "t/1", "plant/#"'})
    assert trial["coverage"] == [gap]
    tried = run_sluice("rules", "try", 'SELECT * FROM "plant/#"', "--from", str(folder(broker)), check=False)
    assert "messages on plant/# were not archived" in tried.stderr
    assert "only messages on t, t/+" in command(broker, "trace", "message", unknown_id(moment()), check=False).stderr
    assert "the archive more records since 20" in command(broker, "archive", "ls").stderr
    listed = broker.api.get("archive/coverage", archive="more")
    assert (listed["archives"][0]["events"], listed["coverage"]) == (
        [{"event": "message.publish", "topics": ["t", "t/+/+"]}],
        [],
    )


def test_periods_outlast_restarts_and_are_known_to_a_copy_of_the_folder(sluice, client, tmp_path):
    broker = serve(sluice, rules=archives(flow=FLOW))
    publisher = client(broker)
    changes = [
        (None, lambda: None),
        ("disabled", lambda: edit(broker, flow={**FLOW, "enable": False})),
        (None, lambda: edit(broker, flow={**FLOW, "description": "edited"})),
        ("removed", lambda: edit(broker)),
        ("topic_not_recorded", lambda: edit(broker, flow={**FLOW, "trigger": "other/#"})),
        ("selective", lambda: edit(broker, flow={**FLOW, "sample": 0.000001})),
        (None, lambda: (edit(broker), create(broker, FLOW))),
        ("disabled", lambda: broker.ctl("rules", "disable", "flow")),
        (None, lambda: broker.ctl("rules", "enable", "flow")),
    ]
    periods = []
    for cause, change in changes:
        change()
        since = moment()
        publisher.publish("t/1", "x", qos=1)
        periods.append((cause, {"since": since, "until": moment()}))
        gaps(broker)
    broker.kill()
    stopped = {"since": moment(), "until": moment()}
    broker.start()
    for cause, period in periods:
        page = search(broker, {"topic": "t/1", **period})
        assert (len(page["data"]), [gap["cause"] for gap in page["meta"]["coverage"]]) == (
            (0, [cause]) if cause else (1, [])
        )
    assert gaps(broker, topic="t/1", **stopped) == []
    assert [gap["cause"] for gap in broker.api.get("archive/coverage")["coverage"]] == [
        "disabled",
        "removed",
        "removed",
        "disabled",
    ]

    disabled = periods[1][1]
    sentence = "the archive flow was disabled and recorded nothing from 20"
    words = ("--since", disabled["since"], "--until", disabled["until"])
    copy = shutil.copytree(folder(broker), tmp_path / "flow")
    for source in (broker, copy):
        assert [
            remark.startswith(sentence) for remark in remarks(source, "archive", "query", "--topic", "t/1", *words)
        ] == [True]
        assert sentence in command(source, "trace", "client", "nobody", *words, check=False).stderr
        assert sentence in command(source, "archive", "ls").stderr
    result = command(broker, "trace", "message", unknown_id(disabled["since"]), check=False)
    assert (result.returncode, result.stderr.count(sentence)) == (4, 1)
    answer = broker.api.expect(404, "GET", f"messages/{unknown_id(disabled['since'])}")
    assert "disabled" in [gap["cause"] for gap in answer["coverage"]]
    assert trace(broker, query(broker)[0]["id"])["coverage"] == []


def test_an_archive_that_is_added_later_and_one_of_an_earlier_version(sluice, client):
    broker = serve(sluice)
    client(broker).publish("t/1", "too early", qos=1)
    edit(broker, flow={})
    began = moment()
    client(broker).publish("t/1", "kept", qos=1)
    assert (causes(broker, since="1h"), causes(broker, text="too early")) == (["not_started"], ["not_started"])
    assert (causes(broker), causes(broker, since=began)) == ([], [])
    assert "although all topics" in command(broker, "trace", "message", unknown_id(began), check=False).stderr

    broker.terminate()
    [record] = folder(broker).glob(".coverage-*")
    record.unlink()
    broker.start()
    assert (causes(broker, since="1h", text="too early"), causes(broker, topic="$SYS/#", until=began)) == ([], [])
    assert "although" not in command(broker, "trace", "message", unknown_id(began), check=False).stderr
    broker.terminate()
    record.write_text('{"periods": [')
    broker.start()
    assert ("coverage record cannot be read" in broker.output, causes(broker, since="1h")) == (True, [])


def test_gaps_after_the_time_in_an_id_and_a_trigger_that_was_narrower(sluice, client):
    broker = serve(sluice, rules=archives(flow={}))
    since = moment()
    client(broker, "reader").subscribe("t/#")
    publisher = client(broker)
    publisher.publish("t/1", "before", qos=1)
    [row] = query(broker, "--text", "before")
    assert trace(broker, row["id"])["coverage"] == []
    edit(broker, flow={"trigger": "other"})
    moment()
    edit(broker, flow={})
    assert [(gap["cause"], gap["recorded"]) for gap in gaps(broker, since=since)] == [("topic_not_recorded", ["other"])]
    edit(broker, flow={"enable": False})
    moment()
    edit(broker, flow={})
    assert [gap["cause"] for gap in trace(broker, row["id"])["coverage"]] == ["disabled"]
    assert causes(broker, id=unknown_id(since)) == ["disabled"]


def test_a_rule_with_an_archive_action(sluice, client):
    def rule(sql, **more):
        return {"sql": sql, "actions": ["archive:kept"], **more}

    rules = {"all": rule('SELECT * FROM "all/#"'), "hot": rule('SELECT * FROM "hot/#" WHERE payload.temp > 40')}
    rules["bare"] = rule('SELECT payload FROM "bare/#"')

    def text(is_enabled):
        return to_yaml({"version": 1, "actions": {"archive": {"kept": {"enable": is_enabled}}}, "rules": rules})

    broker = serve(sluice, rules={"a.yaml": text(True)})
    client(broker).publish("all/1", qos=1)
    assert gaps(broker, topic="all/#") == []
    assert [(gap["cause"], gap["detail"]) for gap in gaps(broker, topic="hot/1")] == [("selective", "WHERE")]
    assert causes(broker, topic="bare/1") == ["selective"]
    broker.write_rules("a.yaml", text(False))
    broker.ask("rules reload")
    assert causes(broker, topic="all/#") == ["disabled"]


@pytest.mark.parametrize(
    ("buffer", "cause"),
    [
        ({"max_bytes": "64KB", "on_full": "drop_oldest"}, "queue_full"),
        ({"max_bytes": "64KB", "on_full": "drop_newest", "mode": "memory"}, "queue_full"),
        ({"max_age": "5s"}, "expired"),
    ],
)
def test_a_backlog_and_the_rows_that_its_buffer_drops(sluice, client, buffer, cause):
    broker = serve(sluice, rules=archives(flow={**FLOW, "buffer": buffer}))
    publisher = client(broker)
    publisher.publish("t/1", "before", qos=1)
    wait_for(lambda: broker.api.post("archive/query", {})["data"])
    start = moment()
    broker.ctl("actions", "pause", "flow")
    publisher.publish_all("t/1", ["x" * 500] * 300, qos=1)
    if cause == "expired":
        wait_for(lambda: cause in causes(broker))
    else:
        [queued] = [gap for gap in gaps(broker) if gap["cause"] == "queued"]
        assert queued["detail"] == "the archive is paused"
    broker.ctl("actions", "resume", "flow")
    wait_for(lambda: causes(broker) == [cause])
    end = moment()
    publisher.publish("t/1", "after", qos=1)
    broker.terminate()
    broker.start()
    page = search(broker, {"since": start, "until": end, "topic": "t/1", "limit": 1000})
    [gap] = page["meta"]["coverage"]
    assert (gap["cause"], gap["count"] + len(page["data"])) == (cause, 300)
    assert gaps(broker, since=end) == []


@pytest.mark.parametrize("config", [{}, {"durability": "none"}], ids=["a memory buffer", "no WAL"])
def test_rows_in_memory_at_a_stop_or_a_crash(sluice, client, config):
    flow = FLOW if config else {**FLOW, "buffer": {"mode": "memory"}}
    broker = serve(sluice, config=config, rules=archives(flow=flow))
    client(broker).publish("t/1", "written", qos=1)
    broker.terminate()
    broker.start()
    assert causes(broker) == []
    broker.ctl("actions", "pause", "flow")
    since = moment()
    client(broker).publish("t/1", "lost", qos=1)
    period = {"since": since, "until": moment(), "topic": "t/1"}
    broker.kill()
    broker.start()
    assert (causes(broker, **period), causes(broker, since=moment(), topic="t/1")) == (["crashed"], [])


@pytest.mark.parametrize("is_running", [True, False], ids=["by a reload", "during a stop"])
def test_rows_that_are_queued_when_their_archive_is_removed(sluice, client, is_running):
    broker = serve(sluice, rules=archives(flow=FLOW))
    broker.ctl("actions", "pause", "flow")
    since = moment()
    client(broker).publish_all("t/1", ["x"] * 3, qos=1)
    period = {"since": since, "until": moment(), "topic": "t/1"}
    if is_running:
        edit(broker)
    else:
        broker.kill()
        broker.write_rules("archive.yaml", "version: 1\n")
        broker.start()

    def accounted() -> int:
        """A worker may still write them as it ends."""
        page = broker.api.post("archive/query", period)
        return len(page["data"]) + sum(gap["count"] for gap in page["meta"]["coverage"] if gap["cause"] == "unwritten")

    wait_for(lambda: accounted() == 3)


def write_files(broker, publisher, count: int) -> list[dict]:
    """Returns the period of each file."""
    [sink] = [sink["id"] for sink in broker.ask("sinks list") if sink["id"].startswith("archive:")]
    periods = []
    for number in range(count):
        since = moment()
        publisher.publish("t/1", str(number), qos=1)
        periods.append({"since": since, "until": moment(), "topic": "t/1"})
        broker.ask("archive rotate")
        # That waits only a second for the row. A search would fill the cache of listings.
        wait_for(lambda: (counts := broker.sink(sink))["queuing"] + counts["inflight"] == 0)
        broker.ask("archive rotate")
    return periods


def test_retention_and_files_that_somebody_has_deleted(sluice, client):
    broker = serve(sluice, rules=archives(flow=FLOW))
    periods = write_files(broker, client(broker), 4)
    finished_files(folder(broker))[1].unlink()
    assert [causes(broker, **period) for period in periods] == [[], ["deleted"], [], []]
    assert "1 file of the archive flow with rows from 20" in command(folder(broker), "archive", "stats").stderr
    edit(broker, flow={**FLOW, "retention": {"max_age": "1s"}})
    wait_for(lambda: not finished_files(folder(broker)))
    assert [(gap["cause"], gap["detail"]) for gap in gaps(broker, topic="t/1")] == [("retention", "max_age")]
    assert causes(broker, topic="other") == ["topic_not_recorded"]


def test_objects_that_a_lifecycle_rule_has_deleted(sluice, client, request):
    s3 = SmallS3(page_size=100)
    request.addfinalizer(s3.close)
    broker = serve(sluice, rules=uploading(s3.port, retention={"max_age": "1s"}, **FLOW), env=ENVIRONMENT)
    periods = write_files(broker, client(broker), 4)
    wait_for(lambda: not finished_files(folder(broker)))
    assert gaps(broker) == []
    keys = sorted(key for key in s3.stored if key.endswith(".jsonl.zst"))
    for index in (0, 1, 3):
        del s3.stored[keys[index]]
    # A node remembers a listing for a minute.
    assert command(broker, "archive", "query", check=False).returncode == 1
    broker.terminate()
    broker.start()
    assert [causes(broker, **period) for period in periods] == [["deleted"], ["deleted"], [], ["deleted"]]
    result = command(broker, "archive", "query")
    assert ([row["payload"] for row in parse(result.stdout)], "lifecycle rule" in result.stderr) == (["2"], True)
    assert sum(gap["count"] for gap in gaps(broker)) == 3


def test_a_cluster_names_the_node_of_a_gap_also_while_it_is_down(cluster, client):
    flow = {**FLOW, "buffer": {"max_bytes": "64KB", "on_full": "drop_newest"}}
    first, second, third = nodes = serve_cluster(cluster)
    create(first, flow)
    wait_for(lambda: all(list(folder(node).glob(".coverage-*")) for node in nodes))
    publishers = [client(node) for node in nodes]
    for publisher in publishers:
        publisher.publish("t/1", "kept", qos=1)
    assert gaps(first, since="1h") == []
    [gap] = gaps(first, topic="plant/1")
    assert (gap["cause"], "nodes" in gap) == ("topic_not_recorded", False)

    # A copy makes up for a deleted file.
    second.ask("archive rotate")
    wait_for(
        lambda: finished_files(first.data / "archive-copies/flow") + finished_files(third.data / "archive-copies/flow")
    )
    finished_files(folder(second))[0].unlink()
    assert (len(query(first)), gaps(first)) == (3, [])

    first.ctl("rules", "disable", "flow")
    wait_for(lambda: [entry["state"] for entry in first.api.get("archive/coverage")["archives"]] == ["disabled"])
    since = moment()
    publishers[2].publish("t/1", "lost", qos=1)
    period = {"since": since, "until": moment(), "topic": "t/1"}
    first.ctl("rules", "enable", "flow")
    wait_for(lambda: [entry["state"] for entry in first.api.get("archive/coverage")["archives"]] == ["recording"])
    assert [[(gap["cause"], gap.get("nodes")) for gap in gaps(node, **period)] for node in nodes] == [
        [("disabled", None)]
    ] * 3

    since = moment()
    publishers[2].publish("t/1", "x" * 70_000, qos=1)
    wait_for(lambda: causes(first, since=since, topic="t/1") == ["queue_full"])
    third.terminate()
    wait_for(lambda: len(status(first)["running_nodes"]) == 2)
    assert {(gap["cause"], *gap["nodes"]) for gap in gaps(first, since=since, topic="t/1")} == {
        ("queue_full", name(third))
    }
