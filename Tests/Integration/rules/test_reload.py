"""Changed rule files go live at once, wrong ones never, and what was not touched keeps what it had."""

import json
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.broker import POISONED_HEAP, free_port, run_sluice
from support.rule_texts import file_rule, republish_rule, sink_lines, webhook_rule
from support.waiting import holds_for, wait_for

WRONG = republish_rule("r", "in/#", "out/new").replace("SELECT", "SELCT")


def answers(client_, broker_topic="in/a", wanted="out/new", deadline=5.0):
    """Publishes until the rule's answer on topic `wanted` comes back."""

    def one():
        client_.publish(broker_topic, b"x", qos=1)
        client_.ping()
        client_.read(0.02)
        topics = [m.topic for m in client_.messages]
        client_.messages.clear()
        return wanted in topics

    return wait_for(one, deadline, f"a message on {wanted}")


def test_a_changed_file_goes_live_by_itself(sluice, client):
    broker = sluice(rules={"r.yaml": republish_rule("r", "in/#", "out/old")})
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    answers(probe, wanted="out/old")
    broker.write_rules("r.yaml", republish_rule("r", "in/#", "out/new"))
    assert answers(probe, wanted="out/new")
    broker.write_rules("s.yaml", republish_rule("s", "in/#", "out/second"))
    assert answers(probe, wanted="out/second")
    (broker.rules_folder / "s.yaml").unlink()
    wait_for(lambda: "s" not in rule_ids(broker), 3, "removal of rule s")


def test_what_a_linked_file_leads_to_is_watched_too(sluice, client, tmp_path):
    target = tmp_path / "elsewhere.yaml"
    target.write_text(republish_rule("r", "in/#", "out/old"))
    broker = sluice(rules={})
    (broker.rules_folder / "r.yaml").symlink_to(target)
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    answers(probe, wanted="out/old")
    # Written in place, and replaced as editors do.
    target.write_text(republish_rule("r", "in/#", "out/new"))
    assert answers(probe, wanted="out/new")
    other = tmp_path / "other.yaml"
    other.write_text(republish_rule("r", "in/#", "out/replaced"))
    other.replace(target)
    assert answers(probe, wanted="out/replaced")


def test_a_file_that_may_be_read_at_last_goes_live(sluice):
    broker = sluice(rules={"r.yaml": republish_rule("r", "in/#", "out")})
    new = broker.folder / "new"
    new.write_text(republish_rule("s", "in/#", "out"))
    new.chmod(0)
    new.rename(broker.rules_folder / "s.yaml")
    broker.wait_for_output("s.yaml:1:1: error ENV002: the rule file cannot be read: Permission denied")
    (broker.rules_folder / "s.yaml").chmod(0o644)
    wait_for(lambda: rule_ids(broker) == {"r", "s"}, 5, "the new rule")


@pytest.mark.parametrize("linked", ["rules", "current/rules"])
def test_a_release_that_takes_the_place_of_another_by_a_link_is_noticed(sluice, linked):
    broker = sluice(run=False, config={"rules": {"paths": [linked]}})
    for release in ("one", "two", "three"):
        rules = broker.folder / release / linked.removeprefix("current").removeprefix("rules").strip("/")
        rules.mkdir(parents=True)
        (rules / "r.yaml").write_text(republish_rule(release, "in/#", "out"))
    broker.rules_folder.rmdir()
    link = broker.folder / linked.split("/")[0]
    link.symlink_to("one")
    broker.start()
    assert rule_ids(broker) == {"one"}
    for release in ("two", "three"):
        (broker.folder / "new").symlink_to(release)
        (broker.folder / "new").rename(link)
        wait_for(lambda: rule_ids(broker) == {release}, 5, f"the rules of release {release}")
    (broker.folder / linked / "r.yaml").write_text(republish_rule("edited", "in/#", "out"))
    wait_for(lambda: rule_ids(broker) == {"edited"}, 5, "the edited file")


def rule_ids(broker):
    listed = broker.ask("rules list")
    listed = listed.get("rules", listed) if isinstance(listed, dict) else listed
    return {item["id"] if isinstance(item, dict) else item for item in listed}


def test_a_file_edited_in_place_and_a_signal_are_noticed_too(sluice, client):
    broker = sluice(rules={"r.yaml": republish_rule("r", "in/#", "out/old")})
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    with open(broker.rules_folder / "r.yaml", "w") as file:
        file.write(republish_rule("r", "in/#", "out/new"))
    os.kill(broker.pid, signal.SIGHUP)
    answers(probe, wanted="out/new")
    before = len(broker.output)
    os.kill(broker.pid, signal.SIGHUP)
    broker.wait_for_output(r"(?i)rules", since=before)


def test_a_file_that_is_being_written_changes_nothing_before_it_is_closed(sluice, client):
    """As `scp` leaves it for a while: empty, or ending where the rules happen to be whole."""
    old = republish_rule("r", "in/#", "out/old")
    broker = sluice(rules={"r.yaml": old})
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    with open(broker.rules_folder / "r.yaml", "w") as file:
        broker.write_rules("s.yaml", republish_rule("s", "other/#", "out/second"))
        holds_for(lambda: answers(probe, wanted="out/old") and "s" not in rule_ids(broker), 1, "the rules of before")
        file.write(old)
        file.flush()
        holds_for(lambda: answers(probe, wanted="out/old") and "s" not in rule_ids(broker), 1, "the rules of before")
        file.write(republish_rule("t", "in/#", "out/new").split("rules:\n")[1])
    assert answers(probe, wanted="out/new")
    assert rule_ids(broker) == {"r", "s", "t"}


def test_a_wrong_file_leaves_the_running_rules_in_force_and_says_so(sluice, client):
    broker = sluice(rules={"r.yaml": republish_rule("r", "in/#", "out/new")})
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    before = len(broker.output)
    broker.write_rules("r.yaml", WRONG)
    broker.wait_for_output(r"r\.yaml:6:7: error", since=before)
    broker.wait_for_output("the previous rules stay active", since=before)
    answers(probe, wanted="out/new")
    # And it recovers without a restart.
    broker.write_rules("r.yaml", republish_rule("r", "in/#", "out/mended"))
    answers(probe, wanted="out/mended")


def test_a_file_that_goes_live_with_a_warning_says_so(sluice):
    broker = sluice()
    broker.write_rules("door.yaml", webhook_rule("door", "t", f"http://127.0.0.1:{free_port()}", select="clientId"))
    broker.wait_for_output("Rules are active.")
    assert "warning SQL201" in broker.output
    assert "door" in rule_ids(broker)


def test_a_failing_inline_test_keeps_a_file_from_going_live(sluice, client):
    broker = sluice(rules={"r.yaml": republish_rule("r", "in/#", "out/new")})
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    before = len(broker.output)
    broker.write_rules("r.yaml", republish_rule("r", "in/#", "out/bad") + """    tests:
      - name: expects too much
        input: {topic: in/a, payload: x}
        expect: {matched: false}
""")
    broker.wait_for_output(r"r\.yaml:\d+:\d+: error \w+: the test \"expects too much\" of rule r fails", since=before)
    broker.wait_for_output(r"\| +\^", since=before)
    answers(probe, wanted="out/new")


def test_a_wrong_file_at_the_start_ends_the_start_with_its_place(sluice):
    broker = sluice(run=False, rules={"r.yaml": WRONG})
    broker.launch()
    assert broker.exit_code() == 1
    assert "r.yaml:6:7: error" in broker.output
    broker.check_no_crash()


def test_a_sink_that_was_not_touched_keeps_its_queue_and_counts(sluice, client, flask_receiver):
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", flask_receiver.url),
                           "r.yaml": republish_rule("r", "in/#", "out/old")})
    publisher = client(broker)
    for number in range(50):
        publisher.publish("h/a", b'{"n":%d}' % number, qos=1)
    wait_for(lambda: broker.rule("hook")["matched"] == 50, 5, "50 matched")
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    broker.write_rules("r.yaml", republish_rule("r", "in/#", "out/new"))
    answers(probe, wanted="out/new")
    assert broker.rule("hook")["matched"] == 50
    flask_receiver.start()
    wait_for(lambda: len(flask_receiver.requests) >= 50, 15, "50 requests")
    holds_for(lambda: len(flask_receiver.requests) == 50, 0.3, "exactly 50 requests")
    assert [request.json["n"] for request in flask_receiver.requests] == list(range(50))


def test_messages_under_way_while_rules_change_are_each_seen_by_one_generation(sluice, client):
    """Every message is archived exactly once while an unrelated rule is rewritten again and again."""
    broker = sluice(rules={"keep.yaml": file_rule("keep", "k/#", select="payload.n as n"),
                           "r.yaml": republish_rule("r", "in/#", "out/0")})
    publisher, probe = client(broker), client(broker)
    probe.subscribe("out/+", qos=1)
    number = 0
    for generation in range(1, 4):
        broker.write_rules("r.yaml", republish_rule("r", "in/#", f"out/{generation}"))
        live = False
        while not live:
            for _ in range(20):
                publisher.publish("k/a", b'{"n":%d}' % number, qos=1)
                number += 1
            probe.publish("in/a", b"x", qos=1)
            probe.ping()
            probe.read(0.02)
            live = any(m.topic == f"out/{generation}" for m in probe.messages)
            probe.messages.clear()
            assert number < 50_000, "the new generation never came"
    wait_for(lambda: len(sink_lines(broker.folder, "keep")) >= number, 10, f"{number} lines")
    assert [line["n"] for line in sink_lines(broker.folder, "keep")] == list(range(number))


def test_rules_and_subscriptions_change_while_messages_wait_for_their_rules(sluice, client):
    """Under load messages gather before they are evaluated. Their rules must outlive the route that they came by."""
    broker = sluice(rules={"flow.yaml": file_rule("flow", "t", where="payload = 'never'")}, env=POISONED_HEAP)
    publisher, stop = client(broker), threading.Event()
    burst = publisher.publish_packet("t", b"x") * 5000

    def publish() -> int:
        sent = 0
        while not stop.is_set():
            publisher.send(burst)
            sent += 5000
        publisher.ping()
        return sent

    with ThreadPoolExecutor() as pool:
        sent = pool.submit(publish)
        try:
            for number in range(40):
                broker.write_rules("other.yaml", republish_rule(f"r{number}", "in", "out"))
                broker.ask("rules reload")
                client(broker).subscribe(f"+/{number}")
        finally:
            stop.set()
    wait_for(lambda: broker.rule("flow")["matched"] == sent.result(), 10, lambda: f"{sent.result()} in {broker.rule('flow')}")


def test_the_binary_answers_version_and_help():
    assert run_sluice("--version").stdout.strip()
    assert "start" in run_sluice("--help").stdout


def test_what_waits_for_a_webhook_moves_along_with_its_rule(sluice, client, faulty_receiver):
    """The webhook gets another place in the rule, the rule another name, then the webhook the address that it should have had. Nothing is
    lost, and order stays."""
    receiver = faulty_receiver()

    def text(*actions, rule="r"):
        return f'version: 1\nrules:\n  {rule}:\n    sql: SELECT payload.n as n FROM "in/#"\n    actions:\n' + "".join(
            f"      - {action}\n" for action in actions)

    def change(*actions, rule="r"):
        before = len(broker.output)
        broker.write_rules("r.yaml", text(*actions, rule=rule))
        broker.wait_for_output("Rules are active", since=before)

    nobody, right = f'webhook: "http://127.0.0.1:{free_port()}/"', f'webhook: "http://127.0.0.1:{receiver.port}/"'
    broker = sluice(rules={"r.yaml": text(nobody)})
    publisher = client(broker)

    def publish(*numbers):
        publisher.publish_all("in/a", [b'{"n":%d}' % number for number in numbers], qos=1)

    publish(*range(50))
    wait_for(lambda: broker.sink("http:r~1")["retried"] > 0, 10, "an attempt")
    change("console: {}", nobody)
    publish(*range(50, 100))
    wait_for(lambda: (found := broker.sink("http:r~2"))["queuing"] + found["inflight"] == 100, 10,
             lambda: f"all in the new place: {broker.sink('http:r~2')}")
    change("console: {}", nobody, rule="renamed")
    wait_for(lambda: (found := broker.sink("http:renamed~2"))["queuing"] + found["inflight"] == 100, 10,
             lambda: f"all in the new place: {broker.sink('http:renamed~2')}")
    change("console: {}", right, rule="renamed")
    publish(*range(100, 150))
    wait_for(lambda: len(receiver.accepted) >= 150, 10, lambda: f"all at the new address: {len(receiver.accepted)}\n{broker.output[-3000:]}")
    assert [request.json["n"] for request in receiver.accepted] == list(range(150))
    assert "lost" not in broker.output
    wait_for(lambda: broker.sink("http:renamed~2")["success"] == 150, 5, "the last answer")


def test_a_variable_that_changes_changes_the_rules_that_name_it(sluice, client):
    text = """
version: 1
vars: {area: %s, limit: %d}
rules:
  r:
    sql: SELECT payload.n as n FROM "in/#"
    actions: [{republish: {topic: "${var:area}/out", payload: x}, when: "n > ${var:limit}"}]
"""
    broker = sluice(rules={"r.yaml": text % ("north", 5)})
    probe = client(broker)
    probe.subscribe("+/out", qos=1)

    def comes_out_at(number: int) -> list[str]:
        probe.publish("in/a", b'{"n":%d}' % number, qos=1)
        probe.ping()
        topics = [m.topic for m in probe.messages]
        probe.messages.clear()
        return topics

    assert comes_out_at(6) == ["north/out"] and comes_out_at(5) == []
    broker.write_rules("r.yaml", text % ("south", 3))
    wait_for(lambda: comes_out_at(4) == ["south/out"], 3, "the new variables")


def change_retry(broker, rule: str, pause: int) -> None:
    """Puts the rule of `hook.yaml` in force with another first pause, in milliseconds."""
    broker.write_rules("hook.yaml", rule.replace("initial: 50ms", f"initial: {pause}ms"))
    broker.ask("rules reload")


def test_a_buffer_that_blocks_keeps_its_bound_and_its_rows_while_its_action_changes(sluice, client, faulty_receiver):
    """Each time publishers have to wait for the new action at once, not when it is full itself."""
    bound, count, is_back = 128 * 1024, 2000, threading.Event()
    receiver = faulty_receiver(lambda request, number: None if is_back.is_set() else "hang")
    rule = webhook_rule("hook", "h", receiver.url, select="payload.n as n, payload.pad as pad").replace(
        "max_bytes: 64MB", "max_bytes: 128KB, on_full: block")
    broker = sluice(rules={"hook.yaml": rule})
    # Small ones: what is on its way when its sender has to wait must have room between the bound and twice as much.
    payloads = [json.dumps({"n": number, "pad": "x" * 200}).encode() for number in range(count)]
    publishing = threading.Thread(target=client(broker, timeout=30).publish_all, args=("h", payloads, 1), daemon=True)
    publishing.start()
    buffered = [0]

    def sinks() -> int:
        """How many there are: with the one before, as long as it has not handed its rows over."""
        found = broker.ask("sinks list")
        buffered.append(max(sink["buffered_bytes"] for sink in found))
        return len(found)

    wait_for(lambda: sinks() and buffered[-1] > bound, 5, lambda: f"a full buffer: {buffered[-1]}")
    for pause in (51, 52, 53):
        change_retry(broker, rule, pause)
        wait_for(lambda: sinks() == 1, 5, "the rows in the new action")
    assert max(buffered) <= 2 * bound
    is_back.set()
    receiver.release()
    wait_for(lambda: len(receiver.accepted) >= count, 10, lambda: f"all rows: {len(receiver.accepted)}, {broker.sink('http:hook')}")
    assert [request.json["n"] for request in receiver.accepted] == list(range(count))
    publishing.join(5)


def test_a_row_is_as_old_as_it_is_however_often_its_action_changes(sluice, client):
    rule = webhook_rule("hook", "h", f"http://127.0.0.1:{free_port()}").replace("max_bytes: 64MB", "max_age: 3s")
    broker = sluice(rules={"hook.yaml": rule})

    def figures() -> tuple[int, int]:
        found = broker.ask("sinks show", "http:hook")["metrics"]
        return found["queuing"] + found["inflight"], found["dropped.expired"]

    client(broker).publish("h", b"{}", qos=1)
    seen = []

    def has_expired() -> bool:
        """The action changes more often than the row may wait: counted from each change, the row would never be too old."""
        if len(seen) % 10 == 9:
            change_retry(broker, rule, 51 + len(seen))
        seen.append(figures())
        # Counters begin anew with each change; the log output stays.
        return "older than the buffer's max_age" in broker.output

    wait_for(has_expired, what=lambda: f"the row's end: {figures()}")
    assert (1, 0) in seen and figures()[0] == 0
