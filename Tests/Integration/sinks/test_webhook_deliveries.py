"""What an operator sees of a webhook's requests, and can do about them."""

from support.rule_texts import webhook_rule
from support.waiting import holds_for, wait_for


def publish(publisher, count):
    publisher.publish_all("h/a", [b'{"n":%d}' % n for n in range(count)], 1)


def test_successes_do_not_push_a_failure_out_of_the_log(sluice, client, faulty_receiver):
    receiver = faulty_receiver(
        lambda request, n: (302, {"Location": "/login"}, "请登录\x1b[2J".encode()) if n == 0 else None
    )
    rule = webhook_rule("hook", "h/#", receiver.url, select="id, payload.n as n").replace("/hook", '"/${n}"')
    broker = sluice(rules={"hook.yaml": rule})
    publish(client(broker), 150)
    wait_for(lambda: broker.sink("http:hook")["success"] == 150, 15, "150 deliveries")
    log = broker.ctl_json("actions", "deliveries", "http:hook")
    assert [entry["status"] for entry in log] == [200] * 100 + [302]
    assert (log[-1]["location"], log[-1]["message_id"]) == ("/login", receiver.seen[0].json["id"])
    assert log[-1]["timings_ms"]["total"] > 0
    for command in ("show", "deliveries"):
        text = broker.ctl("actions", command, "http:hook").stdout
        assert "/login" in text and "请登录" in text and "\x1b" not in text


def test_a_secret_that_the_receiver_echoes_is_masked(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: (400, {}, f"bad key {request.headers['X-Api-Key']}".encode()))
    text = webhook_rule("hook", "h/#", receiver.url).replace(
        "path: /hook", 'path: "/?k=${env:KEY}", headers: {x-api-key: "${env:KEY}"}'
    )
    broker = sluice(rules={"hook.yaml": text}, env={"KEY": "very-secret-key"})
    publish(client(broker), 1)
    wait_for(lambda: broker.ask("dlq list"), 10, "a dead letter")
    for command in (
        "actions show hook",
        "actions deliveries hook",
        "actions test hook",
        "dlq list",
        "dlq show",
        "dlq show --json",
    ):
        result = broker.ctl(*command.split(), check=False)
        assert "bad key" in result.stdout + result.stderr and "very-secret-key" not in result.stdout + result.stderr, (
            command
        )


def test_a_paused_sink_buffers_its_rows_over_a_restart(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    broker.ctl("actions", "pause", "http:hook")
    publish(client(broker), 10)
    broker.terminate()
    assert broker.start().ask("sinks show", "http:hook")["paused"]
    holds_for(lambda: not receiver.seen, 0.3, "no request")
    broker.ctl("actions", "resume", "http:hook")
    wait_for(lambda: [request.json["n"] for request in receiver.seen] == list(range(10)), 10, "10 rows in order")


def test_the_first_batch_after_a_pause_has_all_acknowledged_rows(sluice, client, faulty_receiver):
    """A shard gathers the rows of a burst for some milliseconds after it has acknowledged them."""
    receiver = faulty_receiver()
    options = "      batch: {max_messages: 100, max_wait: 0ms}"
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url, options=options)})
    publisher = client(broker)
    for earlier in range(30):
        broker.ask("sinks pause", "http:hook")
        publish(publisher, 12)
        broker.ask("sinks resume", "http:hook")
        wait_for(lambda earlier=earlier: len(receiver.seen) > earlier, what="a request")
        assert [row["n"] for row in receiver.seen[earlier].json] == list(range(12))


def test_the_pause_of_a_removed_sink_is_forgotten(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    text = webhook_rule("hook", "h/#", receiver.url)
    broker = sluice(rules={"hook.yaml": text})
    broker.ctl("actions", "pause", "http:hook")
    broker.write_rules("hook.yaml", "version: 1\n")
    broker.ctl("rules", "reload")
    broker.terminate()
    broker.write_rules("hook.yaml", text)
    publish(client(broker.start()), 1)
    wait_for(lambda: receiver.accepted, 10, "a request")


def test_a_test_request_is_sent_once_and_leaves_no_dead_letter(sluice, faulty_receiver):
    receiver = faulty_receiver(lambda request, n: 503 if n else None)
    broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    assert broker.ctl_json("actions", "test", "http:hook", "--row", '{"n":7}')["response"]["status"] == 200
    assert receiver.seen[0].json == {"n": 7}
    failed = broker.ctl("actions", "test", "http:hook", check=False)
    assert failed.returncode != 0 and "503" in failed.stderr
    assert broker.ctl("actions", "test", "http:hook", "--row", "[1", check=False).returncode != 0
    holds_for(lambda: len(receiver.seen) == 2, 0.3, "no retry")
    assert broker.ask("dlq list") == []
