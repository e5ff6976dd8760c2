"""The rules that every sink type obeys. A new type needs a subject in support/contract/.

Each test compares the action's counters with what an independent reader finds at the destination.
"""

import contextlib
import functools
import json
from collections import Counter

import pytest

from support.broker import run_sluice
from support.cluster import alarms
from support.contract import SOAK_SUBJECTS, SUBJECTS
from support.contract.subject import CLIENTS
from support.distant_link import DistantLink
from support.servers import letters, wait_for_alarm, wait_for_counters
from support.slow_link import SlowLink
from support.waiting import wait_for

# A pause would outlast the test.
PATIENT = {"retry": {"initial": "50ms", "max": "10m"}, "circuit_breaker": {"open_for": "10m"}}


def subjects(rule=None, statements=()):
    """The subjects to which the rule applies, and again with each of these statements if they have it."""
    cases = [
        pytest.param(
            (kind, statement),
            id=kind.__name__ + (f"-{statement}" if statement else ""),
            marks=[pytest.mark.soak] * (kind in SOAK_SUBJECTS),
        )
        for kind in SUBJECTS + SOAK_SUBJECTS
        for statement in (None, *kind.statements)
        if rule not in kind.lacks and statement in (None, *statements)
    ]
    return pytest.mark.parametrize("subject", cases, indirect=True)


@pytest.fixture(scope="module")
def shared():
    """Starts each kind of database once, since that takes longer than a test."""
    with contextlib.ExitStack() as stack:
        yield functools.cache(lambda kind: stack.enter_context(contextlib.closing(kind())).start())


@pytest.fixture
def subject(request, closing, shared):
    kind, statement = request.param
    subject = kind(closing, shared)
    if statement:
        subject.use(statement)
    yield subject
    subject.close()


@pytest.fixture
def start(sluice, subject):
    def start(fault=None, **keys):
        # A stop interrupts a batch that does not end.
        config = {"shutdown": {"drain_timeout": "200ms"}}
        broker = sluice(config, subject.rules(**keys), env=subject.environment, run=False)
        subject.attach(broker)
        if fault:
            fault()
        return broker.start()

    return start


def numbers(first, end):
    return [str(number) for number in range(first, end)]


def last_arrivals(rows):
    return list(dict.fromkeys(reversed(rows)))[::-1]


def queue(broker, subject, *publishes):
    """The action finds all the messages in its queue."""
    broker.ask("sinks pause", subject.sink)
    for publisher, topic, payloads in publishes:
        publisher.publish_all(topic, payloads, 1)
    broker.ask("sinks resume", subject.sink)


def test_every_registered_type_has_a_subject():
    schema = json.loads(run_sluice("rules", "schema").stdout)
    (group,) = schema["properties"]["actions"]["allOf"]
    types = schema["definitions"][group["$ref"].split("/")[-1]]["properties"].values()
    registered = {entry["additionalProperties"]["$ref"].split("actions.")[-1] for entry in types}
    assert registered == {kind.type for kind in SUBJECTS}


@subjects("bad rows")
def test_a_row_that_fails_alone_becomes_a_dead_letter_and_pauses_nothing(start, client, subject):
    broker = start(**PATIENT)
    gateway, other, bad = client(broker), client(broker), subject.poison
    # Alone in its batch, and then followed by a row of its own client and of another.
    for count, follower in enumerate((gateway, other), 1):
        gateway.publish("in/a", bad, qos=1)
        wait_for(
            lambda count=count: broker.sink(subject.sink)["retried"] or broker.sink(subject.sink)["failed"] == count
        )
        follower.publish("in/a", str(count), qos=1)
        wait_for_counters(broker, subject.sink, success=count, failed=count)
    # First, in the middle, and many in a row.
    queue(broker, subject, (gateway, "in/a", [bad, *numbers(3, 30), bad, *numbers(30, 50), *[bad] * 12, "50"]))
    wait_for_counters(broker, subject.sink, success=50, failed=16, queuing=0)
    assert subject.rows() == numbers(1, 51)
    assert len(letters(broker, 16)) == 16
    assert "paused" not in broker.output


@subjects()
def test_a_fault_of_all_rows_keeps_them_in_order_and_the_alarm_names_it(start, client, subject):
    broker = start(subject.refuse_all)
    gateway = client(broker)
    queue(broker, subject, (gateway, "in/a", numbers(0, 40)))
    wait_for_alarm(broker, subject.sink, subject.error)
    for payload in numbers(40, 60):
        gateway.publish("in/a", payload, qos=1)
    wait_for_counters(broker, subject.sink, success=0, failed=0)
    subject.repair()
    wait_for_counters(broker, subject.sink, success=60, failed=0)
    assert subject.rows() == numbers(0, 60)
    wait_for(lambda: alarms(broker) == [])


@subjects("targets")
def test_a_refused_target_holds_up_no_other_of_the_same_client(start, client, subject):
    broker = start(subject.refuse_target)
    gateway = client(broker)
    for number in range(10):
        gateway.publish("in/b", str(100 + number), qos=1)
        gateway.publish("in/a", str(number), qos=1)
        wait_for_counters(broker, subject.sink, success=number + 1, failed=0)
    wait_for_alarm(broker, subject.sink, subject.target_error)
    assert subject.rows() == numbers(0, 10)
    subject.repair()
    wait_for_counters(broker, subject.sink, success=20, failed=0)
    assert subject.rows() == numbers(0, 10) + numbers(100, 110)
    wait_for(lambda: alarms(broker) == [])


@subjects("link")
def test_a_transfer_that_outlasts_the_timeout_finishes_while_its_bytes_move(start, client, subject):
    broker = start(timeout={"total": "2s"}, **subject.through(SlowLink(subject.port, 50_000)))
    # The link needs twice the timeout for the first row, which cannot be split.
    payloads = ["x" * 200_000, *(f"{number:01000}" for number in range(50))]
    queue(broker, subject, (client(broker), "in/a", payloads))
    wait_for_counters(broker, subject.sink, success=51, failed=0)
    assert list(dict.fromkeys(subject.rows())) == payloads


@subjects("link", statements=("upsert", "update", "call"))
def test_a_backlog_reaches_a_distant_server_in_order_and_in_few_round_trips(start, client, subject):
    link = DistantLink(subject.port, 0.02)
    broker = start(**subject.through(link))
    backlog = {name: [f"{name}-{number}" for number in range(50)] for name in CLIENTS}
    publishers = {name: client(broker, name) for name in CLIENTS}
    # The login's round trips do not count.
    publishers["c0"].publish("in/a", "first", qos=1)
    wait_for_counters(broker, subject.sink, success=1)
    limit = link.trips + 1000 // subject.rows_per_trip
    # In turns, so that a batch has many clients, and several rows of each.
    turns = [(publishers[name], "in/a", backlog[name][at : at + 10]) for at in range(0, 50, 10) for name in CLIENTS]
    queue(broker, subject, *turns)
    wait_for(lambda: link.trips > limit or broker.sink(subject.sink)["success"] == 1001, what="the backlog")
    assert link.trips <= limit, broker.sink(subject.sink)
    rows = subject.rows()
    assert {name: [row for row in rows if row.startswith(f"{name}-")] for name in CLIENTS} == backlog


@subjects("conflicts", statements=("call",))
def test_conflicts_delay_rows_but_neither_fail_nor_repeat_them(start, client, subject):
    broker = start(batch={"max_messages": 100}, **subject.cause_conflicts())
    queue(broker, subject, (client(broker), "in/a", numbers(0, 200)))
    wait_for_counters(broker, subject.sink, success=200, failed=0, queuing=0)
    assert subject.conflicts > 0
    rows = subject.rows()
    # An MQTT broker takes the messages in flight after a refused one, so only sending them again restores the order.
    assert (last_arrivals(rows) if subject.type == "mqtt" else rows) == numbers(0, 200)


@subjects("effects")
def test_rows_without_effect_are_counted_and_raise_an_alarm(start, client, subject):
    broker = start(**subject.skip_duplicates())
    gateway = client(broker)
    # No duplicate; duplicates of stored rows and within the batch, among new rows; only duplicates.
    for payloads, success, unaffected in (
        (numbers(0, 20), 20, 0),
        (numbers(15, 40) + numbers(30, 50), 65, 15),
        (numbers(0, 10), 75, 25),
    ):
        queue(broker, subject, (gateway, "in/a", payloads))
        wait_for_counters(broker, subject.sink, success=success, unaffected=unaffected, failed=0)
    assert sorted(subject.rows(), key=int) == numbers(0, 50)
    wait_for(lambda: alarms(broker) == [f"rows_unaffected:{subject.sink}"], what=lambda: alarms(broker))


@pytest.mark.parametrize("interruption", ["edit", "stop"])
@subjects("interruption", statements=("call",))
def test_confirmed_rows_count_at_once_and_no_interruption_repeats_them(start, client, subject, interruption):
    subject.confirm_in_parts()
    link = DistantLink(subject.port)
    broker, bad = start(**subject.through(link)), subject.poison
    link.hold_when(subject.confirmed_rows)
    queue(broker, subject, (client(broker), "in/a", [*numbers(0, 40), bad, *numbers(40, 80), bad, *numbers(80, 120)]))
    wait_for(lambda: link.is_holding, what="a request after the first confirmation")

    def counted():
        rows = list(subject.confirmed_rows())
        return broker.sink(subject.sink)["success"] == len(rows) and rows

    confirmed = wait_for(counted, what=lambda: f"success={len(subject.confirmed_rows())}: {broker.sink(subject.sink)}")
    assert len(confirmed) < 120
    if interruption == "edit":
        # An edit waits 10 s for the held request, but only one if it changes the address.
        broker.write_rules("out.yaml", subject.rules(**subject.through(DistantLink(subject.port)))["out.yaml"])
        broker.ask("rules reload")
    else:
        broker.terminate()
        link.reopen()
        broker.start()
    assert len(letters(broker, 2)) == 2
    wait_for(lambda: "119" in subject.confirmed_rows(), what="the last row")
    wait_for_counters(broker, subject.sink, queuing=0, inflight=0)
    arrivals = Counter(subject.confirmed_rows())
    assert list(arrivals) == numbers(0, 120)
    assert [row for row in confirmed if arrivals[row] > 1] == []
