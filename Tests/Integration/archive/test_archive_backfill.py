"""Replays into stateful rules, compared with the live rule and with computations in Python."""

import collections
import datetime
import itertools
import json
import random
import time
import zoneinfo

import pytest

from support.api import brokers
from support.archive import PUBLISHED, archives, command, query, wait_until_written
from support.cluster import KEEPING, cores
from support.replays import UNKNOWN_COVERAGE, begin, ended, job, message, write_history
from support.rule_texts import sink_lines
from support.state import hook, rows, rule_text, state, wait_for_rows, wait_for_state
from support.waiting import wait_for

MINUTE, HOUR = 60_000, 3_600_000
# Berlin's clocks go back on the third day.
START = 1_761_264_000_000
SINCE, UNTIL = START + 5 * HOUR + 20 * MINUTE, START + 80 * HOUR + 10 * MINUTE
PERIOD = {"since": SINCE, "until": UNTIL}
SITES = {"a": "north", "b": "north", "c": "south"}
Reading = collections.namedtuple("Reading", "time device temp ts")


def make_readings():
    chance, now, found = random.Random(53), START, []
    while now < START + 90 * HOUR:
        now += chance.choice([1, 999, MINUTE, 3 * MINUTE, 11 * MINUTE])
        skew = chance.choice([0, 0, 0, -2 * MINUTE, 25 * MINUTE, -40 * MINUTE])
        found.append(Reading(now, chance.choice("abc"), chance.randrange(6) * 20, now + skew))
    return found


READINGS = make_readings()
INSIDE = [reading for reading in READINGS if SINCE <= reading.time < UNTIL]
AGGREGATES = "topic(2) AS device, window_start() AS start, count(*) AS n, sum(payload.temp) AS total"
PLAIN = 'SELECT topic(2) AS device, payload.temp AS temp, timestamp AS at FROM "plant/+"'


def window(kind, **keys):
    return {"sql": f'SELECT {AGGREGATES} FROM "plant/+" GROUP BY device, {kind}', "window": keys}


def row(device, start, readings):
    return {"device": device, "start": start, "n": len(readings), "total": sum(reading.temp for reading in readings)}


def by_device(readings):
    return [(device, [reading for reading in readings if reading.device == device]) for device in SITES]


def aligned(readings, spans):
    windows = collections.defaultdict(list)
    for reading in readings:
        for span in spans(reading):
            windows[reading.device, span].append(reading)
    return [
        row(device, start, found)
        for (device, (start, end)), found in windows.items()
        if start >= SINCE and end <= UNTIL
    ]


def hours(moment, count=1):
    return [(start := moment - moment % HOUR - back * HOUR, start + count * HOUR) for back in range(count)]


def local_day(reading):
    moment = datetime.datetime.fromtimestamp(reading.time // 1000, zoneinfo.ZoneInfo("Europe/Berlin"))
    start = moment.replace(hour=0, minute=0, second=0, fold=0)
    return [(int(start.timestamp()) * 1000, int((start + datetime.timedelta(days=1)).timestamp()) * 1000)]


def is_late(reading):
    return hours(reading.ts)[0][1] + 15 * MINUTE <= reading.time


def sliding():
    return [
        row(device, last.time - HOUR, [reading for reading in found if last.time - HOUR <= reading.time <= last.time])
        for device, found in by_device(INSIDE)
        for last in found
        if last.time - HOUR >= SINCE
    ]


def sessions():
    for device, found in by_device(READINGS):
        groups = [[found[0]]]
        for reading in found[1:]:
            if reading.time - groups[-1][-1].time >= 20 * MINUTE:
                groups.append([])
            groups[-1].append(reading)
        yield from (
            row(device, g[0].time, g) for g in groups if g[0].time >= SINCE and g[-1].time + 20 * MINUTE <= UNTIL
        )


def counted():
    return [
        row(device, found[first].time, found[first : first + 7])
        for device, found in by_device(INSIDE)
        for first in range(0, len(found) - 6, 7)
    ]


def silent():
    for device, found in by_device(INSIDE):
        for last, following in itertools.pairwise([reading.time for reading in found] + [UNTIL - 1]):
            if following - last >= 30 * MINUTE:
                yield {"device": device, "alert": "firing", "since": last}
                if following < UNTIL - 1:
                    yield {"device": device, "alert": "resolved", "since": last}


def sustained():
    for device, found in by_device(INSIDE):
        since = None
        for reading in [*found, Reading(UNTIL - 1, device, 0, 0)]:
            if reading.temp > 30:
                since = since or reading.time
                continue
            if since and reading.time - since >= 20 * MINUTE:
                yield {"device": device, "alert": "firing", "since": since}
            since = None


def analytic():
    for device, found in by_device(INSIDE):
        for index, reading in enumerate(found):
            step, total = (
                reading.temp - found[max(0, index - 1)].temp,
                sum(earlier.temp for earlier in found[: index + 1]),
            )
            yield {"site": SITES[device], "step": step, "total": total}


def filtered(passes, devices="abc"):
    for device, found in by_device(INSIDE):
        last = None
        for reading in found:
            if device in devices and (last is None or passes(last, reading)):
                last = reading
                yield {"device": device, "temp": reading.temp, "at": reading.time}


ANALYTIC = """SELECT lookup('sites', topic(2), 'site') AS site,
    payload.temp - lag(payload.temp, 1, payload.temp) OVER (PARTITION BY topic) AS step,
    acc_sum(payload.temp) OVER (PARTITION BY topic) AS total FROM "plant/+" """
DEVICE = 'SELECT topic(2) AS device FROM "plant/+"'
CASES = {
    "hourly": (window("tumblingwindow(hh, 1)"), lambda: aligned(READINGS, lambda r: hours(r.time))),
    "hopping": (window("hoppingwindow(hh, 3, 1)"), lambda: aligned(READINGS, lambda r: hours(r.time, 3))),
    "daily": (window("tumblingwindow(dd, 1)", timezone="Europe/Berlin"), lambda: aligned(READINGS, local_day)),
    "timed": (
        window("tumblingwindow(hh, 1)", time="payload.ts", grace="15m"),
        lambda: aligned([reading for reading in READINGS if not is_late(reading)], lambda r: hours(r.ts)),
    ),
    "sliding": (window("slidingwindow(hh, 1)"), sliding),
    "sessions": (window("sessionwindow(mi, 20)"), sessions),
    "counted": (window("countwindow(7)"), counted),
    "silent": ({"sql": DEVICE, "silent": {"key": "${device}", "for": "30m", "resolve": True}}, silent),
    "sustained": (
        {"sql": f"{DEVICE} WHERE payload.temp > 30", "sustained": {"key": "${device}", "for": "20m"}},
        sustained,
    ),
    "analytic": ({"sql": ANALYTIC}, analytic),
    "changes": (
        {"sql": PLAIN, "on_change": {"fields": ["temp"]}, "state": {"scope": "cluster"}},
        lambda: filtered(lambda last, reading: reading.temp != last.temp),
    ),
    "suppressed": (
        {"sql": PLAIN, "suppress": {"key": "${device}", "for": "1h"}, "when": "topic() != 'plant/c'"},
        lambda: filtered(lambda last, reading: reading.time - last.time >= HOUR, "ab"),
    ),
}


def to_file(name, rule):
    rule = {key: value for key, value in rule.items() if value}
    condition = {"when": rule.pop("when")} if "when" in rule else {}
    return {**rule, "actions": [{"file": {"path": f"{name}.jsonl"}, **condition}]}


def ordered(found):
    return sorted(found, key=lambda item: json.dumps(item, sort_keys=True))


def history(readings):
    return [message(n, r.time, f"plant/{r.device}", {"temp": r.temp, "ts": r.ts}) for n, r in enumerate(readings)]


@pytest.fixture(scope="module")
def node():
    """A second archive has the messages of one device too."""
    tables = {"sites": {"key": "id", "rows": [{"id": device, "site": site} for device, site in SITES.items()]}}
    rules = {name: to_file(name, rule) for name, (rule, _) in CASES.items()}
    rules["failing"] = to_file(
        "failing", {"sql": 'SELECT sum(payload.temp) AS total FROM "odd" GROUP BY tumblingwindow(hh, 1)'}
    )
    rules["first"] = {
        **window("tumblingwindow(hh, 1)"),
        "actions": [{"republish": {"topic": "hours", "payload": "${.}", "retain": True}}],
    }
    rules["second"] = to_file("second", {"sql": 'SELECT acc_sum(payload.n) AS n FROM "hours"'})
    rules["filtered"] = to_file("filtered", {"sql": 'SELECT payload.n AS n FROM "hours"', "suppress": {"for": "1h"}})
    rules["unarchived"] = to_file("unarchived", {"sql": 'SELECT topic FROM "$SYS/none"', "silent": {"for": "1m"}})
    rules["third"] = to_file("third", {"sql": 'SELECT payload.n AS n FROM "hours"'})
    odd = [
        message(10**6 + n, SINCE + HOUR, "odd", payload)
        for n, payload in enumerate([{"temp": 1}, "text", {"temp": "a"}])
    ]
    with brokers() as start:
        files = {**archives(flow={}, other={"trigger": "plant/a"}), "state.yaml": rule_text(tables, **rules)}
        node = start(rules=files, run=False)
        write_history(node, sorted(history(READINGS) + odd, key=lambda found: found["timestamp"]))
        write_history(node, [found for found in history(READINGS) if found["topic"] == "plant/a"], "other")
        yield node.start()


@pytest.mark.parametrize("name", CASES)
def test_results_equal_an_independent_computation(node, name):
    expected = list(CASES[name][1]())
    assert len(expected) >= 6
    counts = ended(node, begin(node, PERIOD, to_rule=name, dry_run=True))
    assert sink_lines(node.data, name) == []

    done = ended(node, begin(node, PERIOD, to_rule=name))
    wait_for(lambda: len(sink_lines(node.data, name)) >= len(expected))
    assert ordered(sink_lines(node.data, name)) == ordered(expected)
    assert (done["replayed"], done["backfill"]) == (len(INSIDE), counts["backfill"])
    assert done["backfill"]["late"] == (sum(map(is_late, INSIDE)) if name == "timed" else 0)
    if name != "suppressed":
        assert done["backfill"]["results"] == len(expected)
        assert {key: wait_for_state(node, name)[key] for key in ("keys", "inputs")} == {"keys": 0, "inputs": 0}
    assert (node.rule(name)["matched"], node.ask("alarms activated")) == (0, [])


def test_the_command_says_what_was_left_out(node):
    def cut(moment):
        return len({reading.device for reading in INSIDE if hours(reading.time) == hours(moment)})

    period = ("--since", str(SINCE), "--until", str(UNTIL), "--dry-run")
    lines = command(node, "archive", "replay", "--to-rule", "hourly", *period).stdout.splitlines()
    assert lines[:2] == [f"Would replay {len(INSIDE)} messages.", f"Would send {len(CASES['hourly'][1]())} results."]
    assert lines[2] == UNKNOWN_COVERAGE
    assert [(int(line.split()[0]), line.split(": ")[1].split()[0]) for line in lines[3:]] == [
        (cut(SINCE), "begun"),
        (cut(UNTIL), "still"),
    ]


def test_a_limit_ends_the_period(node):
    counts = ended(node, begin(node, PERIOD, to_rule="hourly", limit=100, dry_run=True))["backfill"]
    whole = [found for found in CASES["hourly"][1]() if found["start"] + HOUR <= INSIDE[100].time]
    assert counts["results"] == len(whole)


def test_the_window_in_which_an_earlier_version_began_the_archive_is_left_out(node):
    assert READINGS[0].time % HOUR
    done = ended(node, begin(node, {"until": START + HOUR}, to_rule="hourly", dry_run=True))
    assert (done["backfill"]["results"], done["backfill"]["cut_at_start"] > 0) == (0, True)
    assert any("did not record its gaps" in note for note in done["notes"])


def test_an_alarm_for_topics_that_were_not_archived_is_no_success(node):
    result = command(node, "archive", "replay", "--to-rule", "unarchived", "--since", "1s", check=False)
    assert (result.returncode, "not archived" in result.stdout) == (1, True)


def test_failures_are_counted_apart_from_the_live_rule(node):
    done = ended(node, begin(node, PERIOD, to_rule="failing"))
    assert (done["backfill"]["failed"], wait_for(lambda: sink_lines(node.data, "failing"))) == (2, [{"total": 1}])
    assert any("2 inputs failed" in note for note in done["notes"])
    assert node.ask("alarms activated") == []


def test_republished_results_stay_out_of_live_state(node):
    done = ended(node, begin(node, PERIOD, to_rule="first"))
    assert "the rule second has state, and did not get the republished results" in done["notes"]
    wait_for(lambda: len(sink_lines(node.data, "third")) == done["backfill"]["results"])
    assert (node.rule("filtered")["passed"], node.ctl("retainer", "topics").stdout.count("hours")) == (0, 0)
    assert query(node, "--topic", "hours", *PUBLISHED) == []
    assert (wait_for_state(node, "second")["inputs"], node.rule("second")["passed"]) == (0, 0)


def test_results_equal_those_of_the_live_rules_on_any_node(cluster, client, faulty_receiver):
    cases = {
        "windows": window("tumblingwindow(ms, 200)", grace="6s"),
        "gone": {"sql": DEVICE, "silent": {"key": "${device}", "for": "6s"}},
        "joins": {"sql": 'SELECT count(*) AS n FROM "$events/client/connected" GROUP BY countwindow(3)'},
    }
    receivers = {name: faulty_receiver() for name in cases}
    rules = rule_text(**{name: {**rule, "actions": hook(receivers[name].url)} for name, rule in cases.items()})
    nodes = cores(cluster, "n1", "n2", "n3", config=KEEPING, rules={**archives(flow={}), "state.yaml": rules})
    for name in cases:
        wait_for_state(nodes[0], name)
    publishers, chance = {device: client(node) for device, node in zip("abc", nodes, strict=True)}, random.Random(1)
    for number in range(150):
        publishers[device := "abc"[number % 3]].publish(
            f"plant/{device}", json.dumps({"temp": chance.randrange(99)}), qos=1
        )
    wait_for(lambda: sum(found["n"] for found in rows(receivers["windows"])) == 150)
    wait_for(lambda: state(nodes[0], "gone").get("firing") == 3)
    wait_until_written(nodes[0])
    for (name, receiver), node in zip(receivers.items(), nodes, strict=True):
        results = wait_for_state(node, name)["results"]
        live = wait_for_rows(receiver, max(1, results))
        ended(node, begin(node, to_rule=name))
        replayed = wait_for_rows(receiver, 2 * len(live))[len(live) :]
        # The leader's clock stamps an alarm.
        assert ordered({**found, "since": 0} for found in replayed) == ordered({**found, "since": 0} for found in live)
        marks = {request.headers["Webhook-Id"]: request.headers.get("Sluice-Backfill") for request in receiver.accepted}
        assert list(marks.values()) == [None] * len(live) + ["all"] * len(live)

    identifier = begin(nodes[0], to_rule="windows", rate=0.01)
    command(nodes[1], "archive", "replays", "--cancel", identifier)
    ended(nodes[0], identifier, "cancelled")
    assert (
        "Replayed 150 messages." in command(nodes[2], "archive", "replay", "--resume", identifier, "--rate=1e6").stdout
    )


def test_a_time_that_was_not_archived_gives_no_window_and_no_alarm(sluice, client):
    def send(enable):
        broker.write_rules("archive.yaml", archives(flow={"enable": enable})["archive.yaml"])
        broker.ask("rules reload")
        publisher.publish("plant/a", '{"temp": 1}', qos=1)
        return time.time()

    # The first message and the start of the gap must be in one window.
    for _ in range(10):
        broker = sluice(rules=archives(flow={}))
        publisher = client(broker)
        wait_for(lambda: time.time() % 1 < 0.3)
        began, first = time.time(), send(True)
        if int(send(False)) == int(began):
            break
        broker.terminate()
    wait_for(lambda: time.time() > first + 1.2)
    last = send(True)
    rules = {"seconds": window("tumblingwindow(ss, 1)"), "gone": {"sql": DEVICE, "silent": {"for": "1s"}}}
    rules["steps"] = {"sql": 'SELECT lag(payload.temp) AS previous FROM "plant/+"'}
    broker.write_rules("state.yaml", rule_text(**{name: to_file(name, rule) for name, rule in rules.items()}))
    broker.ask("rules reload")
    times = [found["timestamp"] for found in query(broker, *PUBLISHED)]
    assert len(times) == 2
    wait_for(lambda: time.time() > last + 1.1)

    result = command(broker, "archive", "replay", "--to-rule", "seconds", check=False)
    assert (result.returncode, "was disabled" in result.stdout, "left out: the archive lacks" in result.stdout) == (
        1,
        True,
        True,
    )
    assert len(sink_lines(broker.data, "seconds")) < 2
    result = command(broker, "archive", "replay", "--to-rule", "seconds", "--allow-partial", "--dry-run")
    assert "Would send 2 results." in result.stdout and "may be wrong" in result.stdout
    assert ended(broker, begin(broker, {"until": times[1] + 1}, to_rule="gone"))["backfill"]["results"] == 0
    stopped = ended(broker, begin(broker, to_rule="steps"), "failed")
    assert (stopped["backfill"]["results"], "analytic functions" in stopped["error"]) == (1, True)
    assert "Sent 2 results" in command(broker, "archive", "replay", "--resume", stopped["id"], "--allow-partial").stdout


def test_a_new_node_has_no_past_and_a_whole_row_is_preferred_to_a_redacted_one(sluice, client):
    broker = sluice(rules=archives(audit={"redact": ["temp"]}, flow={}))
    client(broker).publish("plant/a", '{"temp": 7}', qos=1)
    wait_until_written(broker)
    counting = 'SELECT count(*) AS n FROM "plant/+" GROUP BY tumblingwindow(mi, 10)'
    empty = {"sql": counting, "window": {"emit_empty": True}}
    rules = {"sum": {"sql": 'SELECT acc_sum(payload.temp) AS total FROM "plant/+"'}, "empty": empty}
    broker.write_rules("state.yaml", rule_text(**{name: to_file(name, rule) for name, rule in rules.items()}))
    broker.ask("rules reload")
    assert ended(broker, begin(broker, to_rule="sum"))["redacted"] == 0
    assert wait_for(lambda: sink_lines(broker.data, "sum")) == [{"total": 7}]
    assert ended(broker, begin(broker, {"since": "1d"}, to_rule="empty", dry_run=True))["backfill"]["results"] <= 1


def test_republished_results_wait_for_their_subscribers(sluice, client):
    rule = {
        **window("tumblingwindow(hh, 1)"),
        "actions": [{"republish": {"topic": "h/${device}", "qos": 1, "payload": "${.}"}}],
    }
    rules = {**archives(flow={}), "state.yaml": rule_text(hourly=rule)}
    broker = sluice({"mqtt": {"max_mqueue_len": 20, "max_inflight": 2}}, rules, run=False)
    write_history(broker, history(READINGS))
    subscriber, expected = client(broker.start()), CASES["hourly"][1]()
    subscriber.subscribe("h/+", qos=1)
    identifier = begin(broker, PERIOD, to_rule="hourly")
    assert ordered(json.loads(found.payload) for found in subscriber.receive(len(expected))) == ordered(expected)
    assert ended(broker, identifier)["dropped"] == 0


def test_an_edit_stops_the_replay_until_the_rule_is_restored(sluice):
    def write(kind):
        broker.write_rules("state.yaml", rule_text(hourly=to_file("hourly", window(kind))))

    broker = sluice(rules=archives(flow={}), run=False)
    write_history(broker, history(READINGS))
    write("tumblingwindow(hh, 1)")
    broker.start()
    identifier = begin(broker, PERIOD, to_rule="hourly", rate=30)
    wait_for(lambda: job(broker, identifier)["backfill"]["results"] > 0)
    write("tumblingwindow(hh, 2)")
    broker.ask("rules reload")
    assert "was edited" in ended(broker, identifier, "failed")["error"]
    resume = ("archive", "replay", "--resume", identifier, "--rate", "1e6")
    assert command(broker, *resume, check=False).returncode == 1

    write("tumblingwindow(hh, 1)")
    broker.ask("rules reload")
    command(broker, *resume)
    expected = ordered(CASES["hourly"][1]())
    wait_for(lambda: len(sink_lines(broker.data, "hourly")) >= len(expected))
    assert ordered(sink_lines(broker.data, "hourly")) == expected
