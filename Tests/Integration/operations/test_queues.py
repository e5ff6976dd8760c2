"""The operator sees each large queue's size, age and forecast, and alarms come before it is full."""

import urllib.request

from support.api import serve
from support.broker import free_port
from support.cluster import alarms, cores, name
from support.doctor import examine
from support.replication import PERSISTENT, log_leader
from support.rule_texts import file_rule, webhook_rule
from support.waiting import wait_for

FAILING = {"bad.yaml": 'version: 1\nrules:\n  bad: {sql: SELECT int(payload) AS n FROM "bad"}\n'}
ROW = b'{"n":1}'


def dead_webhook(max_bytes="64MB") -> dict[str, str]:
    return {"hook.yaml": webhook_rule("hook", "h/#", f"http://127.0.0.1:{free_port()}").replace("64MB", max_bytes)}


def queues(node, kind) -> list[dict]:
    return [queue for queue in node.ask("queues list")["queues"] if queue["kind"] == kind]


def alarm(node, alarm_name) -> dict | None:
    return next((each for each in node.ask("alarms activated") if each["name"] == alarm_name), None)


def test_a_few_rows_behind_a_dead_receiver_show_everywhere_and_keep_their_age(sluice, client):
    port = free_port()
    node = serve(sluice, config={"prometheus": {"listen": f"127.0.0.1:{port}"}}, rules=dead_webhook())
    assert node.ctl("queues", "list").stdout.startswith("No large queues.\nFree budget on ")
    assert "Large queues" not in node.ctl("status").stdout
    client(node).publish_all("h/a", [ROW] * 50, 1)
    [queue] = wait_for(lambda: queues(node, "action"), 30)
    assert (queue["id"], queue["rows"], queue["capacity_bytes"]) == ("http:hook", 50, 64 << 20)
    assert [each["rows"] for each in node.api.role("viewer").get("queues")["queues"]] == [50]
    for text in (node.ctl("status").stdout, node.ctl("actions", "show", "http:hook").stdout, str(examine(node))):
        assert "50 rows, " in text and " of 64 MB, oldest " in text
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
        metrics = page.read().decode()
    assert 'sluice_queue_rows{kind="action",id="http:hook",scope="node"} 50' in metrics
    assert "sluice_queue_oldest_age_seconds{" in metrics and "sluice_queues_free_bytes " in metrics

    node.ctl("actions", "pause", "http:hook")
    node.terminate()
    node.start()
    [later] = wait_for(lambda: [each for each in queues(node, "action") if each["growth_bytes_per_second"] is not None])
    assert later["oldest_age_ms"] > queue["oldest_age_ms"]
    assert (later["growth_bytes_per_second"], later["full_in_ms"]) == (0, None)


def test_a_growing_queue_has_a_forecast_and_an_alarm_at_half_and_another_when_it_refuses(
    sluice, client, faulty_receiver
):
    receiver = faulty_receiver()
    receiver.stop()
    port = free_port()
    rules = {"hook.yaml": webhook_rule("hook", "h/#", receiver.url).replace("64MB", "128KB")}
    node = sluice({"prometheus": {"listen": f"127.0.0.1:{port}"}}, rules)
    publisher = client(node)

    def grow(until):
        def step():
            publisher.publish_all("h/a", [ROW], 1)
            return until()

        return wait_for(step, 60)

    grow(lambda: any(queue["full_in_ms"] for queue in queues(node, "action")))
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
        assert b"sluice_queue_full_in_seconds{" in page.read()
    [queue] = queues(node, "action")
    publisher.publish_all("h/a", [ROW] * max(0, 80_000 * queue["rows"] // queue["bytes"] - queue["rows"]), 1)
    assert "full in " in wait_for(lambda: alarm(node, "queue_half_full:http:hook"))["cause"]

    publisher.send(b"".join(publisher.publish_packet("h/a", ROW, 0) for _ in range(2000)))
    assert "Fix or speed up the receiver" in wait_for(lambda: alarm(node, "queue_full:http:hook"))["remedy"]
    assert "queue_half_full:http:hook" not in alarms(node)
    assert "QoS 1 and 2 messages are refused" in node.ctl_json("actions", "show", "http:hook")["health"]["message"]
    faulty_receiver(port=receiver.port)
    wait_for(lambda: not any(each.startswith("queue_") for each in alarms(node)), 60, lambda: queues(node, "action"))


def test_an_alarm_lasts_while_dead_letters_exist(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: 410)
    node = sluice(rules=FAILING | {"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
    client(node).publish("h/a", ROW, qos=1)
    client(node).publish("bad", b"x", qos=1)
    expected = ["dead_letters:http:hook", "dead_letters:rule:bad"]
    wait_for(lambda: set(expected) <= set(alarms(node)))
    node.terminate()
    node.start()
    wait_for(lambda: sorted(alarms(node)) == expected, what=lambda: alarms(node))
    for kind in ("action", "rule"):
        [queue] = queues(node, kind)
        assert (queue["rows"], queue["dead_letters"]) == (0, 1) and queue["oldest_age_ms"] > 0
    about = [each["subject"] for each in examine(node)["findings"] if each["code"] == "dead_letters"]
    assert sorted(about) == ["bad", "http:hook"]
    node.ctl("dlq", "purge", "--action", "http:hook")
    node.ctl("dlq", "purge", "--action", "rule:bad")
    wait_for(lambda: alarms(node) == [])


def test_many_offline_sessions_are_a_short_list_and_one_alarm(sluice, client):
    node = sluice({"mqtt": {"max_mqueue_len": 100}})
    for number in range(130):
        device = client(node, f"d{number}", **PERSISTENT)
        device.subscribe("all", qos=1)
        device.disconnect()
    client(node).publish_all("all", [b"x"] * 60, 1)
    wait_for(lambda: node.ask("queues list")["sessions"] == {"count": 130, "messages": 130 * 60})
    wait_for(lambda: alarms(node) == ["session_queues_half_full"])
    assert [(queue["id"], queue["rows"]) for queue in queues(node, "broadcast")] == [("all", 130 * 60)]
    sessions = queues(node, "session")
    assert [queue["rows"] for queue in sessions] == [60] * 10
    assert sessions[0]["capacity_bytes"] == sessions[0]["bytes"] * 100 // 60 and sessions[0]["oldest_age_ms"] > 0


def test_every_node_lists_a_replicated_queue_once_and_says_what_is_missing(cluster, client):
    # A rule's dead letters are replicated if its action's rows are.
    failing = {"bad.yaml": FAILING["bad.yaml"].replace('"bad"}', '"bad", actions: ["http:hook"]}')}
    rules = failing | dead_webhook() | {"log.yaml": file_rule("log", "h/#")}
    nodes = cores(cluster, "a", "b", "c", rules=rules)
    device = client(nodes[0], "device", **PERSISTENT)
    device.subscribe("h/#", qos=1)
    device.disconnect()
    for node in nodes:
        node.ctl("actions", "pause", "file:log")
        client(node).publish_all("h/a", [ROW] * 10, 1)
        client(node).publish("bad", b"x", qos=1)

    def listed(node) -> list[tuple]:
        found = node.ask("queues list")["queues"]
        return sorted((each["id"], each["node"] or "", each["rows"] + each["dead_letters"]) for each in found)

    own = [("file:log", name(node), 10) for node in nodes]
    expected = [("bad", "", 3), ("device", "", 30), *own, ("http:hook", "", 30)]
    for node in nodes:
        wait_for(lambda node=node: listed(node) == expected, 40, lambda node=node: listed(node))
        wait_for(lambda node=node: "dead_letters:rule:bad" in alarms(node))
    survivor = next(node for node in nodes if node is not log_leader(nodes))
    for node in nodes:
        if node is not survivor:
            node.kill()
    result = survivor.ctl("queues", "list", check=False)
    assert result.returncode == 1 and "did not answer, and no leader has counted" in result.stderr
    assert name(survivor) in result.stdout
