"""Rows that wait on disk while rules, sinks and the disk change."""

import re
import shutil
import time
from pathlib import Path

import pytest

from support.cluster import cores, rule_ids
from support.rule_texts import webhook_rule
from support.sizes import size
from support.waiting import wait_for
from test_sink_buffer import BATCHES, numbers, publish, rows


def test_rows_follow_a_rule_that_is_renamed_also_over_kill_9(sluice, client, faulty_receiver):
    """On disk, too, they belong to the new name: else they would wait for one that never comes again."""
    receiver = faulty_receiver()
    receiver.stop()

    def rule(name):
        return f'rules: {{{name}: {{sql: \'SELECT clientid, payload.n AS n FROM "h/#"\', actions: [{{webhook: "{receiver.url}"}}]}}}}'

    broker = sluice(rules={"r.yaml": rule("before")})
    publish(client(broker, "p"), "h/a", 50)
    wait_for(lambda: broker.ask("sinks list")[0]["status"] == "disconnected", 10, "the sink to notice")
    broker.write_rules("r.yaml", rule("after"))
    wait_for(lambda: broker.ctl("actions", "show", "http:after~1", check=False).returncode == 0, 5, "the new rule")
    wait_for(lambda: broker.sink("http:after~1")["queuing"] == 50, 15, "the rows at the new name")
    publish(client(broker, "p"), "h/a", 50, first=50)
    broker.kill()
    broker.start()
    assert "action_removed" not in broker.output
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= 100, 20, lambda: f"100 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(100))


def slowly(request, number):
    """A receiver that takes all, 50 requests a second."""
    time.sleep(0.02)


@pytest.mark.parametrize("orders", ["sq qs", "sq q", "qs q nq"])
def test_rows_stay_with_their_receiver_when_webhooks_change_places_just_before_kill_9(sluice, client, faulty_receiver, orders):
    """Sinks that stand in a rule are named by their place. A word is a version of the rule: its slow, quick and new receiver."""
    slow, quick = faulty_receiver(slowly), faulty_receiver()
    receivers, (first, *changes) = {"s": slow, "q": quick, "n": faulty_receiver()}, orders.split()
    is_removed = "s" not in changes[-1]

    def rule(order):
        actions = ", ".join(f'{{webhook: "{receivers[letter].url}"}}' for letter in order)
        return f'rules: {{r: {{sql: \'SELECT clientid, payload.n AS n FROM "h/#"\', actions: [{actions}]}}}}'

    broker = sluice(config={"node": {"shards": 1}}, rules={"r.yaml": rule(first)})
    publish(client(broker, "p"), "h/a", 500)
    wait_for(lambda: len(rows(quick)) == 500, 20, "the quick one's rows")
    for order in changes:
        broker.write_rules("r.yaml", rule(order))
        broker.ask("rules reload")
    publish(client(broker, "p"), "h/a", 1, first=500)
    broker.kill()
    slow.fault = quick.fault
    broker.start()
    publish(client(broker, "p"), "h/a", 1, first=501)
    wait_for(lambda: 501 in numbers(quick), 20, "the last row")
    assert len(rows(quick)) < 510, "only what was under way comes twice"
    wait_for(lambda: is_removed or len(set(numbers(slow))) == 502, 20, lambda: f"all rows, have {len(rows(slow))}")


@pytest.mark.parametrize("lacks", ["file", "variable"])
def test_rows_wait_on_a_node_that_cannot_run_their_changed_action(cluster, client, faulty_receiver, certificates, lacks):
    """Nobody has removed it."""
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url).replace("max_bytes: 64MB", "max_bytes: 64MB, replicate: never")
    first, other = cores(cluster, "n1", "n2", env={"TOKEN": "t"})
    other.terminate()
    del other.environment["TOKEN"]
    other.start()
    shutil.copy(certificates / "ca.pem", first.folder)
    first.write_rules("r.yaml", rule)
    wait_for(lambda: rule_ids(other) == ["hook"], 20, "the rule")
    publish(client(other, "p"), "h/a", 50)
    option = {"file": "ssl: {cacertfile: /proc/self/cwd/ca.pem}", "variable": 'headers: {x-token: "${env:TOKEN}"}'}[lacks]
    first.write_rules("r.yaml", rule.replace("      url:", f"      {option}\n      url:"))
    wait_for(lambda: "cannot run the action" in str(other.ask("sinks list")), 45, "the sink to stop")
    first.write_rules("r.yaml", rule)
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= 50, 20, lambda: f"50 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(50))


def test_a_changed_webhook_has_the_room_that_the_one_before_it_has_made(sluice, client, faulty_receiver):
    receiver = faulty_receiver(slowly)
    rule = webhook_rule("hook", "h/#", receiver.url, select="clientid, payload.n as n, payload.pad as pad")
    rule = rule.replace("max_bytes: 64MB", "max_bytes: 1MB, on_full: drop_newest")
    broker = sluice(rules={"hook.yaml": rule})
    publish(client(broker, "p"), "h/a", 190, pad=b"x" * 5000)
    broker.write_rules("hook.yaml", rule.replace("max: 400ms", "max: 300ms"))
    broker.ask("rules reload")
    wait_for(lambda: len(rows(receiver)) >= 100, 20, "half of them")
    publish(client(broker, "p"), "h/a", 80, first=190, pad=b"x" * 5000)
    wait_for(lambda: len(set(numbers(receiver))) == 270, 20, lambda: f"270 rows, have {len(rows(receiver))}")


def test_a_node_that_ends_just_after_a_change_counts_all_rows_that_it_loses(sluice, client, faulty_receiver):
    receiver = faulty_receiver(slowly)
    rule = webhook_rule("hook", "h/#", receiver.url).replace("max_bytes: 64MB", "mode: memory")
    broker = sluice(config={"shutdown": {"drain_timeout": "1s"}}, rules={"hook.yaml": rule})
    publish(client(broker, "p"), "h/a", 1000)
    broker.write_rules("hook.yaml", rule.replace("max: 400ms", "max: 300ms"))
    broker.ask("rules reload")
    broker.terminate()
    lost = sum(int(re.search(r"sink.lost=(\d+)", line)[1]) for line in broker.output.splitlines() if "lost at shutdown" in line)
    # What was under way may have arrived all the same.
    assert 1000 <= lost + len(set(numbers(receiver))) <= 1002, broker.output


def test_rows_go_on_waiting_when_their_rule_file_was_moved_away_and_back(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    receiver.stop()
    broker = sluice(rules={"r.yaml": webhook_rule("hook", "h/#", receiver.url)})
    publish(client(broker, "p"), "h/a", 50)
    wait_for(lambda: broker.ask("sinks list")[0]["status"] == "disconnected", 10, "the sink to notice")
    file, away = broker.rules_folder / "r.yaml", broker.folder / "away"
    file.rename(away)
    wait_for(lambda: not broker.ask("rules list"), 10, "the rule's end")
    away.rename(file)
    wait_for(lambda: broker.ask("rules list"), 10, "the rule again")
    # One sink has them all; the first one would have had 30 s for them.
    wait_for(lambda: [sink["metrics"]["queuing"] for sink in broker.ask("sinks list")] == [50], 10, lambda: str(broker.ask("sinks list")))
    publish(client(broker, "p"), "h/a", 50, first=50)
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= 100, 20, lambda: f"100 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(100))


@pytest.mark.parametrize("options", ["", BATCHES], ids=["single", "batched"])
def test_rows_of_a_client_that_changed_shards_stay_in_order_over_kill_9(sluice, client, faulty_receiver, options):
    """Each shard has a queue of its own on disk; they are merged when the node starts again."""
    receiver = faulty_receiver()
    receiver.stop()
    broker = sluice(config={"node": {"shards": 4}}, rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url, options=options)})
    for first in range(0, 600, 20):
        publish(client(broker, "p"), "h/a", 20, first=first)
    broker.kill()
    broker.start()
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= 600, 20, lambda: f"600 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(600))


def test_a_node_that_ends_just_after_a_change_keeps_the_rows_for_the_new_sink(sluice, client, faulty_receiver):
    """The sink before it still has them, and the new one has begun nothing."""
    receiver = faulty_receiver(lambda request, number: "hang")
    rule = webhook_rule("hook", "h/#", receiver.url)
    broker = sluice(rules={"hook.yaml": rule})
    publish(client(broker, "p"), "h/a", 200)
    broker.write_rules("hook.yaml", rule.replace("max: 400ms", "max: 300ms"))
    broker.wait_for_output("Rules are active")
    publish(client(broker, "p"), "h/a", 100, first=200)
    receiver.stop()
    broker.terminate()
    receiver = faulty_receiver(port=receiver.port)
    broker.start()
    wait_for(lambda: len(set(numbers(receiver))) >= 300, 20, lambda: f"300 rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(300))


def test_rows_beyond_memory_go_to_a_changed_sink_in_order(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    receiver.stop()
    rule = webhook_rule("hook", "h/#", receiver.url, select="clientid, payload.n as n, payload.pad as pad", options=BATCHES).replace("max_bytes: 64MB", "max_bytes: 1GB")
    broker = sluice(rules={"hook.yaml": rule})
    total = size(16_000, 24_000)
    publisher = client(broker, "p")
    for first in range(0, total, 2000):
        publish(publisher, "h/a", 2000, first=first, pad=b"x" * 5000)
    broker.write_rules("hook.yaml", rule.replace("max: 400ms", "max: 300ms"))
    broker.wait_for_output("Rules are active")
    publish(publisher, "h/a", 100, first=total)
    wait_for(lambda: broker.sink("http:hook")["queuing"] == total + 100, 15, lambda: f"all rows at the new sink: {broker.sink('http:hook')}")
    receiver.start()
    wait_for(lambda: len(rows(receiver)) >= total + 100, 60, lambda: f"all rows, have {len(rows(receiver))}")
    assert numbers(receiver) == list(range(total + 100))


def test_without_durability_rows_are_in_memory_and_the_node_says_what_is_lost(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    receiver.stop()
    broker = sluice(config={"durability": "none"}, rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    publish(client(broker, "p"), "h/a", 50)
    broker.terminate()
    assert "lost" in broker.output and "stay on disk" not in broker.output


def is_asleep(broker) -> bool:
    """Whether no thread can run. One that spins always can, however busy the machine is."""
    try:
        return all(stat.read_text().rsplit(")", 1)[1].split()[0] != "R" for stat in Path(f"/proc/{broker.pid}/task").glob("*/stat"))
    except (FileNotFoundError, ProcessLookupError):  # a thread of a pool has just ended
        return False


def test_a_full_sink_that_waits_for_a_request_after_an_edit_does_not_spin(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: "hang")
    rule = webhook_rule("hook", "h/#", receiver.url, select="clientid, payload.n as n, payload.pad as pad").replace("max_bytes: 64MB", "max_bytes: 1MB, on_full: drop_oldest")
    broker = sluice(rules={"hook.yaml": rule})
    publish(client(broker, "p"), "h/a", 900, pad=b"x" * 1000)
    pauses = iter(range(300, 100, -1))

    def sleeps_while_it_waits() -> bool:
        """The request is canceled after a second; a busy machine may need another attempt."""
        broker.write_rules("hook.yaml", rule.replace("max: 400ms", f"max: {next(pauses)}ms"))
        requests = len(receiver.seen)
        broker.ask("rules reload")
        publish(client(broker, "p"), "h/a", 900, pad=b"x" * 1000)
        samples = []
        wait_for(lambda: samples.append(is_asleep(broker)) or sum(samples[-5:]) == 5, what="threads that sleep")
        return len(receiver.seen) == requests

    wait_for(sleeps_while_it_waits, 60, "a broker that sleeps while the request is in flight")
    receiver.stop()


def test_a_full_disk_refuses_what_is_for_a_webhook(client, small_disk, faulty_receiver):
    """Who is told that it was taken need not send it again."""
    receiver = faulty_receiver()
    receiver.stop()
    broker = small_disk.broker
    broker.write_rules("hook.yaml", webhook_rule("hook", "h/#", receiver.url))
    broker.wait_for_output("Rules are active")
    small_disk.fill()
    publisher = client(broker, version=5)
    taken, refused = [], 0
    for number in range(20_000):
        reason = publisher.publish("h/a", b'{"n":%d,"pad":"%s"}' % (number, b"x" * 1000), qos=1)
        if reason != 0x97:
            taken.append(number)
        else:
            refused += 1
            if refused > 20:
                break
    assert refused > 20, "the full disk was not noticed"
    assert publisher.publish("other", "unstored", qos=1) == 0x10
    small_disk.make_room()
    wait_for(lambda: publisher.publish("h/a", b'{"n":-1}', qos=1) != 0x97, 5, "messages to be taken again")
    receiver = faulty_receiver(port=receiver.port)
    wait_for(lambda: set(taken) <= set(numbers(receiver, publisher.client_id)), 20, "all that was taken")
