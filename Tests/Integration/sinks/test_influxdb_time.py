"""A point has its message's time, however late the rule gets the message. A mock records the lines."""

import itertools
import json
import time

import pytest

from support.api import serve
from support.archive import archives, command
from support.broker import run_sluice, to_yaml
from support.replays import message, write_history
from support.servers import FAST, letters
from support.waiting import wait_for

MILLISECOND = 10**6
LINES = "implicit v=${v}\nexplicit v=${v} ${timestamp}"


def now():
    return time.time_ns() // MILLISECOND


@pytest.fixture
def server(faulty_receiver):
    """It refuses requests to the path /refused."""
    return faulty_receiver(lambda request, _: 400 if request.path == "/refused" else 204)


def influxdb(server, lines=LINES):
    return {"influxdb": FAST | {"server": server.url, "database": "d", "write_syntax": lines}}


def rules(sql, *actions, **document):
    return {"r.yaml": to_yaml({"version": 1, "rules": {"r": {"sql": sql, "actions": list(actions)}}, **document})}


def points(server, name, count):
    """(value, nanoseconds) of a measurement, as they were written."""

    def found():
        lines = [line.split() for request in server.accepted for line in request.body.decode().splitlines()]
        return [(int(line[1].removeprefix("v=")), int(line[2])) for line in lines if line[0] == name]

    wait_for(lambda: len(found()) >= count, what=lambda: f"{count} points, have {found()}")
    return found()


def check_times(server, milliseconds):
    implicit = [at for _, at in points(server, "implicit", len(milliseconds))]
    assert [at // MILLISECOND for at in implicit] == milliseconds
    assert implicit == sorted(set(implicit))
    assert [at for _, at in points(server, "explicit", len(milliseconds))] == [at * MILLISECOND for at in milliseconds]


@pytest.fixture
def times():
    """Yesterday's."""
    return [(now() // 86_400_000 - 1) * 86_400_000 + offset for offset in (0, 0, 1, 5000)]


@pytest.fixture
def with_history(sluice, times):
    """Starts a node with the API, whose archive has a message at each of the times."""

    def prepare(**options):
        broker = sluice(**options)
        write_history(broker, [message(n, at, "t", {"v": n}) for n, at in enumerate(times)])
        return broker

    return lambda files: serve(prepare, rules=archives(flow={}) | files)


@pytest.mark.parametrize("target", [("--to-rule", "r"), ("--to-action", "influxdb:r~1")])
def test_an_archive_replay(with_history, times, server, target):
    action = influxdb(server, LINES.replace("${v}", "${payload.v}"))
    broker = with_history(rules('SELECT * FROM "t"', action))
    command(broker, "archive", "replay", "--since", "3d", *target)
    check_times(server, times)


def test_a_replayed_row_that_was_a_webhooks_dead_letter_and_is_resent(with_history, times, server):
    began = now()
    broker = with_history(rules('SELECT payload.v AS v, timestamp FROM "t"', {"webhook": server.url + "/refused"}))
    command(broker, "archive", "replay", "--since", "3d", "--to-rule", "r", "--limit", "1")
    # Other actions get the time of the replay.
    assert json.loads(letters(broker, 1)[0]["request"]["body"])["timestamp"] >= began
    other = {"version": 1, "rules": {"other": {"sql": 'SELECT * FROM "none"', "actions": [influxdb(server)]}}}
    broker.write_rules("other.yaml", to_yaml(other))
    broker.ask("rules reload")
    broker.ctl("dlq", "replay", "--action", "r", "--to", "influxdb:other~1")
    check_times(server, times[:1])
    logged = wait_for(lambda: broker.api.get("actions/influxdb:other~1/deliveries")["data"])[0]
    broker.api.post("actions/influxdb:other~1/resend", {"webhook_id": logged["id"]})
    first, second = points(server, "implicit", 2)
    assert first == second


@pytest.mark.parametrize("columns", ["", ", timestamp"])
def test_a_rules_dead_letter_from_a_replay(with_history, times, server, columns):
    sql = "FOREACH [1, 2] DO item div {} AS v" + columns + ' FROM "t"'
    broker = with_history(rules(sql.format("(payload.v * 0)"), influxdb(server)))
    command(broker, "archive", "replay", "--since", "3d", "--to-rule", "r", check=False)
    letters(broker, len(times))
    broker.write_rules("r.yaml", rules(sql.format(1), influxdb(server))["r.yaml"])
    broker.ask("rules reload")
    broker.ctl("dlq", "replay")
    implicit = [at for _, at in points(server, "implicit", 2 * len(times))]
    assert sorted(at // MILLISECOND for at in set(implicit)) == sorted(2 * times)


def test_a_delayed_message(sluice, client, server):
    broker = sluice(rules=rules('SELECT publish_received_at AS v, timestamp FROM "t"', influxdb(server)))
    client(broker).publish("$delayed/1/t", "x", qos=1)
    check_times(server, [points(server, "implicit", 1)[0][0]])


def test_a_sources_messages(sluice, client, server):
    remote = sluice()
    files = rules(
        'SELECT message_received_at AS v, timestamp FROM "$bridges/mqtt:down"',
        influxdb(server),
        connectors={"mqtt": {"central": {"server": f"127.0.0.1:{remote.port}"}}},
        sources={"mqtt": {"down": {"connector": "central", "parameters": {"topic": "t", "qos": 1}}}},
    )
    broker = sluice(rules=files)
    wait_for(lambda: broker.ask("sources list")[0]["status"] == "connected")
    client(remote).publish_all("t", ["x"] * 500, 1)
    for name in ("implicit", "explicit"):
        assert all(at // MILLISECOND == received for received, at in points(server, name, 500))


@pytest.mark.parametrize("archive", [{}, archives(flow={})], ids=["plain", "archived"])
def test_the_results_of_a_stateful_rule_are_numbered(sluice, client, server, archive):
    sql = 'FOREACH payload.values DO timestamp AS v, timestamp, lag(item) AS before FROM "t"'
    broker = sluice(rules=rules(sql, influxdb(server)) | archive)
    client(broker).publish("t", json.dumps({"values": list(range(20))}), qos=1)
    found = points(server, "implicit", 20)
    assert all(at // MILLISECOND == timestamp for timestamp, at in found)
    # The numbers of results begin anew after 200,000.
    assert all((later - at) % 200_000 == 1 for (_, at), (_, later) in itertools.pairwise(found))


@pytest.mark.parametrize("columns", ["1 AS v", "1 AS v, timestamp"])
def test_an_inline_test_takes_the_time_from_its_input(tmp_path, server, columns):
    cases = [({}, 1_767_225_600_000), ({"timestamp": 7}, 7), ({"timestamp": 7, "publish_received_at": 5}, 5)]
    tests = [
        {
            "input": {"topic": "t", **given},
            "now": "2026-01-01T00:00:00Z",
            "expect": {"records": [{"lines": [f"{name} v=1 {at * MILLISECOND}" for name in ("implicit", "explicit")]}]},
        }
        for given, at in cases
    ]
    rule = {"sql": f'SELECT {columns} FROM "t"', "actions": [influxdb(server)], "tests": tests}
    (tmp_path / "r.yaml").write_text(to_yaml({"version": 1, "rules": {"r": rule}}))
    assert "3 passed" in run_sluice("rules", "test", tmp_path / "r.yaml").stdout
