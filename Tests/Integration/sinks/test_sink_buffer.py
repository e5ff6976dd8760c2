"""What waits for a webhook is on disk: nothing that was acknowledged is lost, whatever ends the node or the receiver."""

from collections import Counter

import time

import pytest

from support.mqtt import Client
from support.rule_texts import file_rule, sink_lines, webhook_rule
from support.sizes import size
from support.waiting import holds_for, wait_for

BATCHES = "      batch: {max_messages: 500, max_wait: 20ms}"


def publish(client, topic, count, first=0, pad=b""):
    client.publish_all(topic, [b'{"n":%d,"pad":"%s"}' % (n, pad) for n in range(first, first + count)], 1)


def kill_behind_the_log(broker):
    """What the node has counted by now is on disk when it dies: the log keeps its order, and an acknowledgement waits for it."""
    with Client(broker.port) as marker:
        marker.publish("mark", b"x", qos=1, retain=True)
    broker.kill()


def rows(receiver) -> list:
    """Of all accepted requests, batched or not."""
    found = []
    for request in list(receiver.accepted):
        found += request.json if isinstance(request.json, list) else [request.json]
    return found


def numbers(receiver, client="p") -> list:
    return [row["n"] for row in rows(receiver) if row["clientid"] == client]


@pytest.mark.parametrize("options", ["", BATCHES], ids=["single", "batched"])
def test_what_waits_for_a_receiver_survives_kill_9(sluice, client, faulty_receiver, options):
    """In the order of each client, before what comes afterwards, and nothing of it twice."""
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url, options=options)
    broker = sluice(rules={"hook.yaml": rule.replace("path: /hook", 'path: /hook, headers: {x-attempt: "${meta.attempt}"}')})
    publish(client(broker, "p"), "h/a", 1000)
    publish(client(broker, "q"), "h/b", 1000)
    broker.kill()
    broker.start()
    assert broker.rule("hook")["matched"] == 0
    wait_for(lambda: broker.sink("http:hook")["queuing"] == 2000, 5, lambda: f"2000 rows that wait: {broker.sink('http:hook')}")
    publish(client(broker, "p"), "h/a", 100, first=1000)
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= 2100, 30, lambda: f"2100 rows, have {len(rows(receiver))}")
    wait_for(lambda: broker.sink("http:hook")["success"] == 2100, 5, "the last answer")
    assert numbers(receiver, "p") == list(range(1100))
    assert numbers(receiver, "q") == list(range(1000))
    assert all(1 <= int(request.headers["X-Attempt"]) < 100 for request in receiver.accepted)
    counts = broker.sink("http:hook")
    assert counts["received"] == counts["success"] == 2100, counts


def test_rows_that_were_delivered_do_not_come_again(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    publish(client(broker, "p"), "h/a", 200)
    wait_for(lambda: len(rows(receiver)) == 200 and broker.sink("http:hook")["success"] == 200, 10, "200 rows")
    kill_behind_the_log(broker)
    broker.start()
    holds_for(lambda: len(rows(receiver)) == 200, 1, "exactly 200 rows")


def test_repeated_kills_lose_nothing_and_double_no_more_than_was_under_way(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    window = 20
    options = f"      order: none\n      resource_opts: {{inflight_window: {window}}}"
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url, options=options)})
    kills = size(3, 8)
    for round_ in range(kills):
        publish(client(broker, "p"), "h/a", 400, first=400 * round_)
        broker.kill()
        broker.start()
    total = 400 * kills
    wait_for(lambda: len(set(numbers(receiver))) == total, 60, lambda: f"{total} rows, have {len(set(numbers(receiver)))}")
    wait_for(lambda: broker.sink("http:hook")["queuing"] == 0, 5, "nothing waits")
    doubled = sum(count - 1 for count in Counter(numbers(receiver)).values())
    # What was answered in the last moment is not written down yet.
    assert doubled <= 2 * window * kills, doubled


def test_a_node_that_ends_leaves_what_waits_for_its_next_start(sluice, client, faulty_receiver):
    """And does not wait for a receiver that is not there."""
    receiver = faulty_receiver()
    receiver.stop()
    broker = sluice({"shutdown": {"drain_timeout": "10m"}}, rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    publish(client(broker, "p"), "h/a", 300)
    wait_for(lambda: broker.ask("sinks list")[0]["status"] == "disconnected", 10, "the sink to notice")
    broker.terminate()
    assert "are lost" not in broker.output, broker.output
    assert "stay on disk until the node's next start" in broker.output
    receiver.start()
    broker.start()
    wait_for(lambda: len(rows(receiver)) >= 300, 20, lambda: f"300 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(300))


def test_what_does_not_fit_in_memory_is_read_back_from_disk(sluice, client, faulty_receiver):
    """64 MB of rows are in memory; 80 MB wait here, 300 MB in the full form."""
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url, select="clientid, payload.n as n, payload.pad as pad", options=BATCHES)
    broker = sluice(rules={"hook.yaml": rule.replace("max_bytes: 64MB", "max_bytes: 1GB")})
    total = size(16_000, 60_000)
    publisher = client(broker, "p")
    for first in range(0, total, 2000):
        publish(publisher, "h/a", 2000, first=first, pad=b"x" * 5000)
    waiting = broker.sink("http:hook")
    assert waiting["queuing"] + waiting["inflight"] == total and waiting["queuing_bytes"] > total * 5000, waiting
    assert broker.rss_kb() < 250_000
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= total, 60, lambda: f"{total} rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(total))
    wait_for(lambda: broker.sink("http:hook")["queuing_bytes"] == 0, 5, lambda: f"nothing waits: {broker.sink('http:hook')}")


def test_a_changed_sink_gets_what_is_on_disk(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", "http://127.0.0.1:9")})
    publish(client(broker, "p"), "h/a", 300)
    broker.kill()
    broker.start()
    broker.write_rules("hook.yaml", webhook_rule("hook", "h/#", receiver.url))
    wait_for(lambda: len(rows(receiver)) >= 300, 20, lambda: f"300 rows, have {len(rows(receiver))}")
    wait_for(lambda: broker.sink("http:hook")["success"] == 300, 10, "the last answer")
    kill_behind_the_log(broker)
    broker.start()
    holds_for(lambda: numbers(receiver) == list(range(300)), 1, "each row once")


def test_a_file_gets_every_acknowledged_line(sluice, client):
    rule = file_rule("out", "f/#", select="payload.n as n")
    broker = sluice(rules={"f.yaml": rule.replace("max_messages: 100, max_wait: 20ms", "max_messages: 501, max_wait: 10m")})
    publish(client(broker), "f/a", 500)
    broker.kill()
    assert sink_lines(broker.folder, "out") == [], "the kill came too late to show anything"
    broker.start()
    publish(client(broker), "f/a", 501, first=500)
    wait_for(lambda: len(sink_lines(broker.folder, "out")) >= 500, 10, "500 lines")
    assert [line["n"] for line in sink_lines(broker.folder, "out")][:500] == list(range(500))


def with_rows_of_a_missing_sink(sluice, client, faulty_receiver):
    """A node that has 50 rows on disk for http:hook, and no rule file; the receiver is not there yet."""
    receiver = faulty_receiver()
    receiver.stop()
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    publish(client(broker, "p"), "h/a", 50)
    broker.kill()
    (broker.rules_folder / "hook.yaml").unlink()
    broker.start()
    return broker, receiver


def test_rows_of_a_sink_that_is_gone_wait_for_it_and_are_named(sluice, client, faulty_receiver):
    """The file may only be broken for the moment."""
    broker, receiver = with_rows_of_a_missing_sink(sluice, client, faulty_receiver)
    wait_for(lambda: "action_removed:http:hook" in broker.ask("status")["alarms"], 10, "the alarm")
    receiver.start()
    broker.write_rules("hook.yaml", webhook_rule("hook", "h/#", receiver.url))
    wait_for(lambda: len(rows(receiver)) >= 50, 20, lambda: f"50 rows, have {len(rows(receiver))}")


def test_rows_of_an_action_that_has_another_place_in_its_rule_stay_its_own(sluice, client, faulty_receiver):
    """An action in a rule is called by its place: what waits on disk must not go to the one that stands there now."""
    first, second = faulty_receiver(), faulty_receiver()
    first.stop()

    def rule(*receivers):
        actions = ", ".join(f'{{webhook: "{receiver.url}"}}' for receiver in receivers)
        return f'rules: {{r: {{sql: \'SELECT clientid, payload.n AS n FROM "h/#"\', actions: [{actions}]}}}}'

    broker = sluice(rules={"r.yaml": rule(first)})
    publish(client(broker, "p"), "h/a", 20)
    wait_for(lambda: broker.ask("sinks list")[0]["status"] == "disconnected", 10, "the sink to notice")
    broker.write_rules("r.yaml", rule(second, first))
    wait_for(lambda: broker.ctl("actions", "show", "http:r~2", check=False).returncode == 0, 5, "the new rule")
    wait_for(lambda: broker.sink("http:r~2")["queuing"] == 20, 15, "the rows at their action's new place")
    kill_behind_the_log(broker)
    broker.start()
    first.start()
    wait_for(lambda: len(rows(first)) >= 20, 20, lambda: f"20 rows, have {len(rows(first))}")
    assert numbers(first) == list(range(20)) and rows(second) == []


def test_a_refused_change_leaves_what_waits_for_its_action(sluice, client, faulty_receiver, tmp_path):
    broker, receiver = with_rows_of_a_missing_sink(sluice, client, faulty_receiver)
    # One of the sinks can't be started, so that none is.
    wrong = webhook_rule("wrong", "x", "https://127.0.0.1:9").replace(
        'url: "https://127.0.0.1:9"', f'url: "https://127.0.0.1:9"\n      ssl: {{cacertfile: "{tmp_path}/none.pem"}}')
    refused = faulty_receiver()
    others = "".join(webhook_rule(f"other{n}", "o", refused.url) + "---" for n in range(100))
    broker.write_rules("both.yaml", webhook_rule("hook", "h/#", refused.url) + "---" + others + wrong)
    broker.wait_for_output("an action could not be started", deadline=10)
    receiver.start()
    broker.write_rules("both.yaml", webhook_rule("hook", "h/#", receiver.url))
    wait_for(lambda: len(rows(receiver)) >= 50, 20, lambda: f"50 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(50))
    assert rows(refused) == []


def test_queued_rows_get_the_path_that_was_changed_while_the_node_was_down(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url)
    broker = sluice(rules={"hook.yaml": rule})
    for name in "abcd":
        publish(client(broker, name), "h/a", 20)
    broker.kill()
    broker.write_rules("hook.yaml", rule.replace("path: /hook", 'path: "/devices/${clientid}/a/path/that/is/longer"'))
    broker.start()
    for name in "ABCD":
        publish(client(broker, name), "h/a", 20)
    receiver.start()
    wait_for(lambda: broker.sink("http:hook")["queuing"] == broker.sink("http:hook")["inflight"] == 0, 20, "nothing waits")
    assert all(request.path == f"/devices/{request.json['clientid']}/a/path/that/is/longer" for request in receiver.accepted)
    assert all(numbers(receiver, name) == list(range(20)) for name in "abcdABCD"), broker.sink("http:hook")
    assert {entry["id"] for entry in broker.ask("sinks show", "http:hook")["rules"]} == {"hook"}


def test_rows_that_wait_have_each_header_once_after_a_change(sluice, client, flask_receiver):
    """Whichever became a template or a fixed text. Flask refuses JSON that says it is a form (415): the row would be lost."""
    rule = webhook_rule("hook", "h/#", flask_receiver.url, select="clientid, payload.n as n, 'application/json' as type")

    def with_headers(text):
        return rule.replace("path: /hook", f"path: /hook, headers: {{{text}}}")

    broker = sluice(rules={"hook.yaml": with_headers('content-type: application/json, x-site: "${clientid}"')})
    publish(client(broker, "p"), "h/a", 3)
    broker.write_rules("hook.yaml", with_headers('content-type: "${type}", x-site: plant-1'))
    broker.ask("rules reload")
    flask_receiver.start()
    wait_for(lambda: len(flask_receiver.requests) == 3, 10, "the rows")
    headers = [(request.headers["Content-Type"], request.headers["X-Site"]) for request in flask_receiver.requests]
    assert headers == [("application/json", "plant-1")] * 3


@pytest.mark.parametrize("how", ["renamed with its connector", "moved out of its rule"])
def test_rows_follow_an_action_that_does_the_same_under_another_name(sluice, client, faulty_receiver, how):
    """Else they would be those of an action that was removed, and gone after 30 s."""
    receiver = faulty_receiver()
    receiver.stop()

    def named(action, connector):
        return (f'connectors: {{http: {{{connector}: {{url: "{receiver.url}"}}}}}}\n'
                f'actions: {{http: {{{action}: {{connector: {connector}, parameters: {{path: /x}}}}}}}}\n'
                f'rules: {{r: {{sql: \'SELECT clientid, payload.n AS n FROM "h/#"\', actions: ["http:{action}"]}}}}')

    inline = f'rules: {{r: {{sql: \'SELECT clientid, payload.n AS n FROM "h/#"\', actions: [{{webhook: "{receiver.url}/x"}}]}}}}'
    broker = sluice(rules={"r.yaml": named("before", "one") if how.startswith("renamed") else inline})
    publish(client(broker, "p"), "h/a", 20)
    broker.write_rules("r.yaml", named("after", "two"))
    wait_for(lambda: broker.ctl("actions", "show", "http:after", check=False).returncode == 0, 5, "the new action")
    wait_for(lambda: broker.sink("http:after")["queuing"] == 20, 5, lambda: f"the rows at the new name: {broker.ask('sinks list')}")
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= 20, 20, lambda: f"20 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(20))


def settled_rows(broker):
    """`queuing` reaches 0 while the last row is still in flight, so it does not show that delivery has ended."""
    counters = broker.sink("http:hook")
    return counters["success"] + counters["failed"] + counters["dropped"]


def test_a_row_that_is_too_old_takes_no_younger_ones_along(sluice, client, faulty_receiver):
    """After a restart each row is as old as its own event: with few messages a day, 256 rows that are read back together are weeks apart."""
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url).replace("max_bytes: 64MB", "max_bytes: 64MB, max_age: 12s")
    broker = sluice(rules={"hook.yaml": rule})
    publish(client(broker, "p"), "h/a", 1)
    began = time.monotonic()
    wait_for(lambda: time.monotonic() > began + 10, 11, "the first row's age")
    publish(client(broker, "p"), "h/a", 100, first=1)
    broker.kill()
    wait_for(lambda: time.monotonic() > began + 12, 3, "the end of the first row's time")
    receiver.start()
    broker.start()
    wait_for(lambda: settled_rows(broker) == 101, 5, lambda: f"101 settled rows: {broker.sink('http:hook')}")
    assert numbers(receiver) == list(range(1, 101)), broker.sink("http:hook")
