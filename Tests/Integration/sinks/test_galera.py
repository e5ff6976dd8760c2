"""The mysql action against two nodes of Galera, whose transactions conflict only when they commit."""

import contextlib
import itertools
import threading

import pytest

from support.mysql import Galera
from support.servers import rule_file, wait_for_counters
from support.waiting import wait_for

DEVICES, ROUNDS, SINK = 100, 30, "mysql:out~1"


@contextlib.contextmanager
def application(node):
    """Updates one device after another meanwhile, about ten a second. It may lose conflicts too."""
    ended = threading.Event()

    def run():
        for device in itertools.cycle(range(0, DEVICES, 7)):
            with contextlib.suppress(AssertionError):
                node.sql(f"UPDATE devices SET edits = edits + 1 WHERE id = {device}")
            if ended.wait(0.08):
                return

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@pytest.mark.soak
def test_a_backlog_of_updates_is_stored_once_while_an_application_writes_on_the_other_node(sluice, client, closing):
    first = closing(Galera()).start()
    second = closing(Galera(first)).start()
    first.sql(f"""
        CREATE TABLE devices (id int PRIMARY KEY, readings text, edits int);
        INSERT INTO devices VALUES {", ".join(f"({device}, '', 0)" for device in range(DEVICES))}""")
    # With this much work for each row, a whole batch outlasts the time between two of the application's updates.
    sql = "UPDATE devices SET readings = CONCAT(readings, ' ', ${payload.n} + SLEEP(0.001)) WHERE id = ${payload.id}"
    broker = sluice(rules=rule_file("mysql", first.keys | {"sql": sql}), env=first.environment)
    broker.ask("sinks pause", SINK)
    backlog = [f'{{"id": {device}, "n": {number}}}' for number in range(ROUNDS) for device in range(DEVICES)]
    client(broker).publish_all("in/a", backlog, 1)
    with application(second):
        broker.ask("sinks resume", SINK)
        wait_for(lambda: broker.sink(SINK)["success"] >= len(backlog), 120, lambda: broker.ask("sinks show", SINK))
    wait_for_counters(broker, SINK, success=len(backlog), failed=0, unaffected=0, queuing=0)
    assert first.status("wsrep_local_bf_aborts") + first.status("wsrep_local_cert_failures") > 0
    stored = [line.split() for line in second.sql("SELECT readings FROM devices").splitlines()]
    assert stored == [[str(number) for number in range(ROUNDS)]] * DEVICES
