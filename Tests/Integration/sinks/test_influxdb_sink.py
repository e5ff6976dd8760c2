"""What the influxdb action stores in Debian's InfluxDB 1.6 and in VictoriaMetrics."""

import base64
import itertools
import json
import random
import time

import pytest

from support.api import serve
from support.broker import merge, to_yaml
from support.cluster import alarms, cores
from support.influxdb import InfluxDB, VictoriaMetrics
from support.mqtt import unique
from support.processes import PASSWORD
from support.servers import FAST, full_batches, letters, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

SECOND = 10**9


@pytest.fixture(scope="module")
def influx():
    server = InfluxDB(DATA_MAX_VALUES_PER_TAG=100, HTTP_MAX_BODY_SIZE=100_000).start()
    yield server
    server.close()


@pytest.fixture
def database(influx):
    """A new one, whose name needs escaping in a URL."""
    name = unique("a&b=c %41+é#")
    influx.query(f'CREATE DATABASE "{name}"; GRANT WRITE ON "{name}" TO sluice')
    return name


def rules(keys, actions):
    """A rule for each name, on the topic of that name. An action is its `write_syntax`, or keys with a `select`."""
    found = {}
    for name, action in actions.items():
        action = merge(FAST | keys, {"write_syntax": action} if isinstance(action, str) else action)
        found[name] = {"sql": f'{action.pop("select", "SELECT *")} FROM "{name}"', "actions": [{"influxdb": action}]}
    return {"r.yaml": to_yaml({"version": 1, "rules": found}) + "\n"}


@pytest.fixture
def keys(influx, database):
    return merge(influx.keys, {"parameters": {"database": database}})


@pytest.fixture
def start(sluice, influx, keys):
    return lambda **actions: sluice(rules=rules(keys, actions), env=influx.environment)


def sink(name):
    return f"influxdb:{name}~1"


def send(broker, publisher, name, payloads, failed=0):
    """As a backlog. Waits until all rows have ended."""
    before = broker.sink(sink(name))
    broker.ask("sinks pause", sink(name))
    publisher.publish_all(name, [p if isinstance(p, bytes) else json.dumps(p) for p in payloads], 1)
    broker.ask("sinks resume", sink(name))
    success = before["success"] + len(payloads) - failed
    wait_for_counters(broker, sink(name), success=success, failed=before["failed"] + failed)


def reasons(broker, count):
    return [letter["error"] for letter in letters(broker, count)]


def test_the_rows_of_a_cluster_never_overwrite_each_other(cluster, client, influx, keys, database):
    """Two rules on three nodes write one series. Each message has 6,000 rows."""
    action = {"select": "FOREACH payload.values DO item, clientid", "write_syntax": "m n=${item}i,by=${clientid}"}
    found = rules(keys, {"a": action, "b": action})
    nodes = cores(cluster, "n1", "n2", "n3", rules=found, env=influx.environment)
    publishers = [client(node, f"c{index}") for index, node in enumerate(nodes)]
    for turn, topic in enumerate("abab"):
        payload = json.dumps({"values": list(range(6000 * turn, 6000 * (turn + 1)))})
        for publisher in publishers:
            publisher.publish(topic, payload)

    def count():
        return sum(series["values"][0][1] for series in influx.query("SELECT count(n) FROM m", database))

    wait_for(lambda: count() == 72_000, 60, lambda: f"72,000 points, have {count()}")
    points, lanes = influx.points("m", database), []
    for publisher in publishers:
        own = [point for point in points if point["fields"]["by"] == publisher.client_id]
        assert [point["fields"]["n"] for point in own] == list(range(24_000))
        lanes.append(sorted(point["time"] % 10**6 for point in own))
    # So the nodes cannot collide in any millisecond.
    assert all(lower[-1] < upper[0] for lower, upper in itertools.pairwise(sorted(lanes)))


CARRIED = ["a b", "a,b=c", " a ", "=", "a\\b", "a#", "a'b", "😀 温度", "x y=1 1", "${topic}"]
NOT_IN_NAMES = ["a\nevil v=1", "a\r", "\ta", "\0a", "a\\", "a\\\\", "a\\ b", "a\\,b=c", "a\\=b", 'a\\"b', "a\\\\b"]
PLACES = {
    "measurement": ("${payload.s},k=v v=1", ['a"b', "time"], ["#a", ""]),
    "tag_key": ("tag_key,${payload.s}=v,k=v v=1", ['"a', "#a"], ["time", "", "k"]),
    "tag_value": ("tag_value,k=${payload.s} v=1", ['"a', "#a", "time"], []),
    "field_key": ("field_key,k=v ${payload.s}=2,v=1", ["#a"], ["time", "", "v", 'a"b']),
}


def test_a_value_is_stored_as_it_is_or_fails_its_row(start, client, influx, database):
    broker = start(
        **{name: line for name, (line, _, _) in PLACES.items()}, text='text a=${payload.s},b="<${payload.s}>"'
    )
    publisher, expected = client(broker), []
    for name, (_, carried, refused) in PLACES.items():
        texts = NOT_IN_NAMES + CARRIED + refused + carried
        send(broker, publisher, name, [{"s": text} for text in texts], failed=len(NOT_IN_NAMES + refused))
        for text in CARRIED + carried:
            expected.append(
                {
                    "measurement": (text, {"k": "v"}, {"v": 1}),
                    "tag_key": (name, {text: "v", "k": "v"}, {"v": 1}),
                    "tag_value": (name, {"k": text}, {"v": 1}),
                    "field_key": (name, {"k": "v"}, {text: 2, "v": 1}),
                }[name]
            )
    texts = [*CARRIED, *NOT_IN_NAMES, '"', '",c="d', "", "\n#", "t", "21.5"]
    chance = random.Random(1)
    texts += ["".join(chance.choices('aaaa#]"\\ ,=\né', k=length)) for length in range(60)]
    send(broker, publisher, "text", [{"s": text} for text in texts])
    expected += [("text", {}, {"a": text, "b": f"<{text}>"}) for text in texts]
    assert [(p["measurement"], p["tags"], p["fields"]) for p in influx.points(database=database)] == expected
    found = reasons(broker, 53)
    assert all("${payload.s} in write_syntax" in reason or "keys of the point" in reason for reason in found)
    assert not any("evil" in reason for reason in found)


def test_the_template_decides_the_type_and_a_missing_value_is_left_out(start, client, influx, database):
    broker = start(
        float="float v=${payload.v}",
        int="int v=${payload.v}i",
        raw="raw v=${payload}",
        some="some,t=${payload.t},u=x${payload.u} a=${payload.a},b=${payload.b}i,${payload.k}=1",
        strict={"write_syntax": "strict a=${payload.a},b=1", "templates": "strict"},
        literal='l\\ 1,t\\==a\\,b f=1,i=2i,b=T,s=on,q="\\"\\\\${$}",d=${payload.no:-7},'
        "o=${payload.o},h=${hex:payload.s}\n  l2,f=${payload.f}  b=${payload.b} \n",
    )
    publisher = client(broker)

    def fields(name):
        return [point["fields"] for point in influx.points(name, database)]

    floats = [21, 21.5, 1e-12, -1e300, 2**53, 2**60, 123456789012345680000]
    send(broker, publisher, "float", [{"v": v} for v in [*floats, 2**53 + 1, 10**40 + 1]], failed=2)
    assert [float(found["v"]) for found in fields("float")] == [float(v) for v in floats]
    refused = [21.5, "1,000", "NaN", True, 2**63, 1e18, ""]
    send(broker, publisher, "int", [{"v": v} for v in [21, 21.0, "21", "-3.0", 2**63 - 1, *refused]], failed=7)
    assert [found["v"] for found in fields("int")] == [21, 21, 21, -3, 2**63 - 1]
    send(broker, publisher, "raw", [b"\xff", b"long\xffenough", b"21"], failed=2)
    assert fields("raw") == [{"v": "21"}]
    some = [{"t": "", "a": 1, "b": None}, {"t": 5, "u": True, "b": 2, "k": "c"}, {"t": "x"}, b"not JSON"]
    send(broker, publisher, "some", some, failed=2)
    assert [(point["tags"], point["fields"]) for point in influx.points('"some"', database)] == [
        ({}, {"a": 1}),
        ({"t": "5", "u": "xtrue"}, {"b": 2, "c": 1}),
    ]
    send(broker, publisher, "strict", [{}, {"a": None}], failed=1)
    send(broker, publisher, "literal", [{"o": [65, {"a": 1}], "s": "A", "f": 1e-12, "b": False}])
    first, second = influx.points("/^l/", database)
    assert (first["measurement"], first["tags"], first["time"]) == ("l 1", {"t=": "a,b"}, second["time"])
    assert first["fields"] == {
        "f": 1,
        "i": 2,
        "b": True,
        "s": "on",
        "q": '"\\$',
        "d": 7,
        "o": '[65,{"a":1}]',
        "h": "41",
    }
    assert (second["tags"], second["fields"]) == ({"f": "1e-12"}, {"b": False})
    types = {s["name"]: dict(s["values"]) for s in influx.query("SHOW FIELD KEYS", database)}
    assert (types["float"], types["int"], types["l 1"]["d"]) == ({"v": "float"}, {"v": "integer"}, "float")
    found = "\n".join(reasons(broker, 14))
    for reason in ("cannot hold all digits", "has a fraction", "not a number", "not UTF-8", "no field has a value"):
        assert reason in found


def test_a_timestamp_is_read_in_its_unit(start, client, influx, database):
    units = {"s": SECOND, "ms": 10**6, "us": 1000, "ns": 1}
    lines = "own_@ v=1 ${payload.t}\nevent_@ ms=${timestamp}i ${timestamp}\nnone_@ ms=${timestamp}i"
    broker = start(
        **{unit: {"write_syntax": lines.replace("@", unit), "precision": unit} for unit in units},
        alias={"write_syntax": "alias v=1", "select": "SELECT payload.t AS timestamp"},
    )
    publisher = client(broker)
    for unit, size in units.items():
        own = 1_700_000_000_123_456_789 // size
        send(broker, publisher, unit, [{"t": own}, {"t": "yesterday"}, {"t": 2**63 // size + 1}], failed=2)
        assert [point["time"] for point in influx.points(f"own_{unit}", database)] == [own * size]
        ((event,), (none,)) = (influx.points(f"{name}_{unit}", database) for name in ("event", "none"))
        exact = event["fields"]["ms"] * 10**6
        if unit == "s":
            assert event["time"] == none["time"] == exact - exact % SECOND
        else:
            assert event["time"] == exact <= none["time"] < exact + 10**6
    send(broker, publisher, "s", [{"t": 1_700_000_001.123}, {"t": "1700000002"}, {}])
    *times, last = [point["time"] for point in influx.points("own_s", database)][1:]
    assert times == [1_700_000_001_123_000_000, 1_700_000_002 * SECOND]
    assert last == influx.points("event_s", database)[-1]["time"]
    send(broker, publisher, "alias", [{"t": 1_700_000_000_123}])
    assert influx.points("alias", database)[0]["time"] == 1_700_000_000_123_000_000


def test_a_time_in_another_unit_fails_its_row_and_says_what_to_change(start, client, influx, database):
    broker = start(
        own="own v=1 ${payload.t}",
        fine={"write_syntax": "fine v=1 ${payload.t}", "precision": "ns"},
        alias={"write_syntax": "alias v=1", "select": "SELECT payload.t AS timestamp", "precision": "ns"},
    )
    publisher, seconds = client(broker), 1_700_000_000
    send(broker, publisher, "own", [{"t": t} for t in (seconds, seconds + 0.5, 5000, seconds * 1000)], failed=2)
    assert [point["time"] for point in influx.points("own", database)] == [5 * SECOND, seconds * SECOND]
    send(broker, publisher, "fine", [{"t": seconds * 1000}, {"t": seconds * SECOND}], failed=1)
    send(broker, publisher, "alias", [{"t": seconds}, {"t": seconds * SECOND}], failed=2)
    found = reasons(broker, 5)
    counts = {"like one in s; check precision": 2, "like one in ms; check precision": 1, "always in ms": 2}
    assert {text: sum(text in reason for reason in found) for text in counts} == counts


def test_a_text_that_lacks_one_of_its_values_fails_its_row(start, client, influx, database):
    broker = start(parts='parts,at=${payload.a}-${payload.b} v=1,s="${payload.c}/${payload.d}"')
    rows = [{"a": "A"}, {"b": "B"}, {"c": "C"}, {}, {"a": "A", "b": "B"}]
    send(broker, client(broker), "parts", rows, failed=3)
    assert [point["tags"] for point in influx.points("parts", database)] == [{}, {"at": "A-B"}]
    assert any("${payload.b} has no value" in reason for reason in reasons(broker, 3))


def test_a_server_that_names_the_write_api_is_told_to_remove_it(start, client, keys):
    broker = start(path={"write_syntax": "m v=1", "server": f"http://{keys['server']}/write"})
    client(broker).publish("path", "1", qos=1)
    wait_for_alarm(broker, sink("path"), "remove the API's path from server")


@pytest.mark.parametrize("qos", [1, 2])
def test_the_rows_of_one_millisecond_keep_their_order_and_their_time(start, client, influx, database, keys, qos):
    action = {"write_syntax": "m v=${item}\nall v=${item}", "select": "FOREACH payload.values DO item"}
    broker = start(burst=action)
    broker.ask("sinks pause", sink("burst"))
    began = time.time_ns() // 10**6 * 10**6
    payloads = [json.dumps({"values": list(range(first, first + 20))}) for first in range(0, 1000, 20)]
    client(broker, "device", clean=False).publish_all("burst", payloads, qos)
    ended = time.time_ns() + 10**6
    # The second line is refused, so the rows are rendered and written again after the first was stored.
    influx.write('all v="text"', database)
    broker.ask("sinks resume", sink("burst"))
    wait_for_alarm(broker, sink("burst"), 'the field "v" has the type string in InfluxDB, and float in the point')
    before = influx.points("m", database)
    broker.kill()
    broker.start()
    broker.write_rules("r.yaml", rules(keys, {"burst": action | {"write_syntax": "m v=${item}"}})["r.yaml"])
    wait_for_counters(broker, sink("burst"), success=1000, failed=0)
    points = influx.points("m", database)
    assert [point["fields"]["v"] for point in points] == list(range(1000))
    assert before and all(point in points for point in before)
    assert began <= points[0]["time"] and points[-1]["time"] <= ended


def writes(influx):
    return (influx.folder / "log").read_text().count("POST /write?db=a%26b")


def test_a_partial_write_blames_only_the_bad_rows_in_few_requests(start, client, influx, database):
    influx.query(f'ALTER RETENTION POLICY autogen ON "{database}" DURATION 30d')
    line = "m,device=${payload.d:-a} v=${payload.v},u=${payload.u}u ${payload.t}"
    broker = start(out={"write_syntax": line, "batch": full_batches(300)})
    publisher, now = client(broker), time.time_ns() // 10**6
    influx.write("\n".join(f"m,device={d} v=0 {now}000000" for d in ["a", *range(99)]), database)
    faults = {
        "field_type_conflict": lambda n: {"v": f"secret {n}"},
        "beyond_retention": lambda n: {"t": n},
        "unparsable_line": lambda n: {"u": n},
        "tag_value_limit": lambda _: {"d": "secret"},
    }
    causes, stored = [], [0]
    for names, most in [*(([name], 2) for name in faults), (list(faults), 5)]:
        numbers = range(stored[-1] + 1, stored[-1] + 301)
        bad = {n: names[index % len(names)] for index, n in enumerate(numbers[:-1:7])}
        before = writes(influx)
        rows = [{"v": n, "t": now + n} | (faults[bad[n]](n) if n in bad else {}) for n in numbers]
        send(broker, publisher, "out", rows, failed=len(bad))
        assert 0 < writes(influx) - before <= most
        causes += bad.values()
        stored += [n for n in numbers if n not in bad]
    assert [p["fields"]["v"] for p in influx.points("m", database) if p["tags"]["device"] == "a"] == stored
    found = letters(broker, len(causes))
    assert sorted(letter["cause"] for letter in found) == sorted(causes)
    assert not any("secret" in letter["error"] for letter in found) and "secret" not in broker.output
    # The answer names only one of these.
    send(broker, publisher, "out", [{"v": n, "d": f"new{n}" if n % 30 == 1 else "a"} for n in range(300)], failed=10)
    wait_for(lambda: sorted(alarms(broker)) == [f"{name}:{sink('out')}" for name in ("dead_letters", "rows_lost")])


def test_the_search_for_a_bad_row_leaves_the_newest_value(start, client, influx, database):
    broker = start(out="latest v=${payload.v} 1000\nother w=${payload.w:-0} 1000")
    publisher = client(broker)
    send(broker, publisher, "out", [{"v": 1}, {"v": 2, "w": "bad"}, {"v": 3}, {"v": 4, "w": True}, {"v": 5}], failed=2)
    assert influx.points("latest", database)[0]["fields"] == {"v": 5}
    # So many are not believed, so they are sent again after a later row was stored.
    publisher.publish_all("out", [json.dumps({"v": 6, "w": "bad"})] * 20, 1)
    wait_for(lambda: broker.sink(sink("out"))["retried"] > 0)
    publisher.publish("out", json.dumps({"v": 7}), qos=1)
    wait_for_counters(broker, sink("out"), success=4, failed=22)
    assert influx.points("latest", database)[0]["fields"] == {"v": 7}


def test_a_batch_that_is_too_large_is_split(start, client, influx, database):
    broker = start(out="m v=${payload.v}")
    values = [f"{n:05000}" for n in range(100)]
    send(broker, client(broker), "out", [{"v": v} for v in [*values[:50], "x" * 100_001, *values[50:]]], failed=1)
    assert [point["fields"]["v"] for point in influx.points("m", database)] == values
    assert "larger than the server allows" in reasons(broker, 1)[0]


def test_a_fault_of_the_setup_pauses_and_fails_the_connection_test(sluice, client, influx):
    user, name = unique("u"), unique("d")
    parameters = {"database": name, "username": user}
    keys = merge(influx.keys, {"parameters": parameters})
    broker = sluice(rules=rules(keys, {"out": "m v=${payload.v}"}), env=influx.environment)
    api = serve(sluice).api
    connector = merge(keys, {"type": "influxdb", "name": "c", "parameters": {"password": PASSWORD}})
    client(broker).publish_all("out", [json.dumps({"v": n}) for n in range(20)], 1)
    for cause, repair in (
        ("401: the server refuses the login", f"CREATE USER \"{user}\" WITH PASSWORD '{PASSWORD}'"),
        ("404: the database does not exist", f'CREATE DATABASE "{name}"; DROP RETENTION POLICY autogen ON "{name}"'),
        ("403: the user may not write", f'GRANT WRITE ON "{name}" TO "{user}"'),
        ("no default retention policy", f'CREATE RETENTION POLICY p ON "{name}" DURATION INF REPLICATION 1 DEFAULT'),
    ):
        wait_for_alarm(broker, sink("out"), cause)
        assert cause in api.post("connectors_probe", connector, status=400)["message"]
        influx.query(repair)
    wait_for_counters(broker, sink("out"), success=20, failed=0)
    api.post("connectors_probe", connector, status=204)
    assert len(influx.points(database=name)) == 20
    shown = broker.output + json.dumps([broker.ask(f"sinks {what}", sink("out")) for what in ("show", "deliveries")])
    for secret in (PASSWORD, base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()):
        assert secret not in shown + (influx.folder / "log").read_text()


def test_victoriametrics_takes_version_2s_route_and_gets_no_line_break(sluice, client, closing):
    server = closing(VictoriaMetrics()).start()
    line = "m,k=${payload.k} v=${payload.v},u=${payload.u}u,s=${payload.s} ${payload.t}"
    broker = sluice(rules=rules(server.keys, {"out": line}), env=server.environment)
    now, tags = time.time_ns() // 10**6, [*CARRIED, '"a']
    rows = [{"k": "a", "s": f"a\nevil v=1 {now}000000\n", "t": now}]
    rows += [{"k": tag, "v": n + 0.5, "t": now + n} for n, tag in enumerate(tags)]
    rows += [{"k": "a", "u": 2**63, "s": 'text,w=1 "', "t": now}, {"k": "a", "u": -1}]
    send(broker, client(broker), "out", rows, failed=2)
    expected = [({"__name__": "m_v", "k": tag}, now + n, n + 0.5) for n, tag in enumerate(tags)]
    wait_for(lambda: len(server.samples()) >= len(tags) + 2)
    assert server.samples("m_v") == expected
    assert {labels["__name__"] for labels, _, _ in server.samples()} == {"m_v", "m_u", "m_s"}
    assert [value for _, _, value in server.samples("m_s")] == [0]
    assert "line_break" in {letter["cause"] for letter in letters(broker, 2)}
