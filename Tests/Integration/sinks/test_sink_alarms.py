"""What a person hears of a sink that loses rows or holds up publishers."""

import re

import pytest

from support.rule_texts import webhook_rule
from support.waiting import wait_for


def alarm(broker, name):
    return next((alarm for alarm in broker.ask("alarms activated") if alarm["name"] == name), None)


@pytest.mark.parametrize(
    "buffer, reason, line", [
        (
            "max_bytes: 64KB, on_full: drop_oldest", "because the buffer is full",
            "The action's buffer is full; rows were dropped and are lost.",
        ),
        ("max_bytes: 64MB, max_age: 1s", "older than max_age", "Rows are older than the buffer's max_age"),
    ], ids=["full", "old"])
def test_rows_that_are_dropped_are_an_alarm(sluice, client, faulty_receiver, buffer, reason, line):
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url).replace("max_bytes: 64MB", buffer)
    broker = sluice(rules={"hook.yaml": rule})
    client(broker).publish_all("h/a", [b'{"n":1}'] * 3000, 1)
    found = wait_for(lambda: alarm(broker, "rows_lost:http:hook"), 20, "the alarm")
    assert reason in found["message"]
    broker.wait_for_output(re.escape(line))
    assert reason in broker.ctl("actions", "show", "http:hook").stdout
    assert "losing rows" in broker.ctl("actions", "list").stdout


def test_rows_that_are_refused_for_good_are_an_alarm(sluice, client, faulty_receiver):
    """Also while the receiver takes others, so that the sink is connected."""
    receiver = faulty_receiver(lambda request, number: 410)
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    client(broker).publish("h/a", b'{"n":1}', qos=1)
    found = wait_for(lambda: alarm(broker, "rows_lost:http:hook"), 20, "the alarm")
    assert "1 failed permanently" in found["message"] and "410" in found["message"]


def test_publishers_that_wait_for_a_sink_are_an_alarm(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url).replace("max_bytes: 64MB", "max_bytes: 64KB, on_full: block")
    broker = sluice(rules={"hook.yaml": rule})
    publisher = client(broker)
    publisher.send(b"".join(publisher.publish_packet("h/a", b'{"n":1}', 0) for _ in range(5000)))
    found = wait_for(lambda: alarm(broker, "publishers_held:http:hook"), 30, "the alarm")
    assert "publishers are paused" in found["message"]
    broker.wait_for_output("are paused until space is available")
    assert "holding publishers" in broker.ctl("actions", "list").stdout
    faulty_receiver(port=receiver.port)
    wait_for(lambda: not alarm(broker, "publishers_held:http:hook"), 30, "the end of the alarm")
