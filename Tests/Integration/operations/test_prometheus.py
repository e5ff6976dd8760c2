"""What Prometheus reads, by its own parser."""

import signal
import time
import urllib.error
import urllib.request

import pytest
from prometheus_client.parser import text_string_to_metric_families

from support.broker import free_port
from support.cluster import join, wait_for_nodes
from support.rule_texts import webhook_rule
from support.waiting import wait_for

RULES = """
version: 1
actions:
  file:
    out: {path: out.jsonl}
rules:
  warm:
    sql: SELECT payload.n AS n FROM "in/#" WHERE n > 1
    actions: ["file:out"]
"""
WRONG = RULES.replace("SELECT", "SELCT")


def page(port: int, path="/metrics") -> str:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=30) as answer:
        assert answer.headers["content-type"] == "text/plain; version=0.0.4; charset=utf-8"
        return answer.read().decode()


def read(port: int) -> dict:
    """Values by name, and by name and id where there is one; each family says its type once."""
    families = list(text_string_to_metric_families(page(port)))
    names = [family.name for family in families]
    assert len(names) == len(set(names)) and "unknown" not in {family.type for family in families}
    return {(sample.name, sample.labels["id"]) if "id" in sample.labels else sample.name: sample.value
            for family in families for sample in family.samples}


def loads(port: int) -> tuple:
    """Whether the last load of the rule files went well, when one last did, and the generation."""
    found = read(port)
    return tuple(found[f"sluice_rules_config_{name}"] for name in ("last_reload_successful", "last_success_timestamp_seconds", "generation"))


@pytest.fixture
def broker(sluice):
    port = free_port()
    listen = {"listen": f"127.0.0.1:{port}"}
    started = sluice({"prometheus": listen, "health": listen}, rules={"a.yaml": RULES})
    started.metrics_port = port
    return started


def test_counters_of_messages_rules_and_sinks_add_up(broker, client):
    opened = client(broker, version=5)
    for n in range(3):
        opened.publish(f"in/{n}", b'{"n": %d}' % n, qos=1)
    wait_for(lambda: read(broker.metrics_port)["sluice_action_success_total", "file:out"] == 1, what="a line in the file")
    found = read(broker.metrics_port)
    assert found["sluice_messages_received_total"] == 3
    assert found["sluice_connections_count"] == 1
    assert found["sluice_rule_matched_total", "warm"] == 3
    assert found["sluice_rule_passed_total", "warm"] == 1
    assert found["sluice_rule_failed_no_result_total", "warm"] == 2
    assert found["sluice_action_queuing", "file:out"] == 0
    assert found["process_resident_memory_bytes"] > 1e6 and found["process_open_fds"] > 3


def test_a_webhook_has_a_latency_histogram_and_status_classes(broker, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, number: 410 if number == 0 else None)
    broker.write_rules("hook.yaml", webhook_rule("hook", "h/#", receiver.url))
    broker.ctl("rules", "reload")
    client(broker).publish_all("h/a", [b'{"n":1}'] * 3, 1)
    wait_for(lambda: broker.sink("http:hook")["success"] == 2, what="two deliveries")
    found = read(broker.metrics_port)
    assert (found["sluice_action_request_duration_seconds_count", "http:hook"], found["sluice_dead_letters"]) == (3, 1)
    lines = page(broker.metrics_port).splitlines()
    assert 'sluice_action_responses_total{id="http:hook",class="2xx"} 2' in lines
    assert 'sluice_action_responses_total{id="http:hook",class="4xx"} 1' in lines


def test_boards_made_for_emqx_find_their_names(broker, client):
    client(broker).publish("in/a", b'{"n": 2}', qos=1)
    lines = page(broker.metrics_port, "/api/v5/prometheus/stats").splitlines()
    assert {"emqx_messages_received 1", "emqx_connections_count 1", 'emqx_rule_matched{id="warm"} 1'} <= set(lines)


def test_one_address_serves_what_it_was_given_for(sluice):
    """`health.listen` alone shows no counters: its address may be open to more than Prometheus."""
    health, metrics = free_port(), free_port()
    sluice({"health": {"listen": f"127.0.0.1:{health}"}, "prometheus": {"listen": f"127.0.0.1:{metrics}"}})
    assert read(metrics)["sluice_connections_count"] == 0
    for port, path in [(health, "/metrics"), (metrics, "/readyz")]:
        with pytest.raises(urllib.error.HTTPError, match="404"):
            urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=30)


@pytest.mark.parametrize("trigger", ["watcher", "SIGHUP", "ctl"])
@pytest.mark.parametrize("clustered", [False, True], ids=["alone", "cluster"])
def test_rule_files_that_are_refused_show_until_they_are_right(sluice, cluster, clustered, trigger):
    port, began = free_port(), int(time.time())
    settings = {"config": {"prometheus": {"listen": f"127.0.0.1:{port}"}}, "rules": {"a.yaml": RULES}, "run": False}
    node = cluster("n1", **settings) if clustered else sluice(**settings)
    # The watcher of a folder sees nothing of what is written to a file by a name in another one.
    unwatched = node.folder / "a.yaml"
    unwatched.hardlink_to(node.rules_folder / "a.yaml")
    node.start()

    def load(text):
        if trigger == "watcher":
            return node.write_rules("a.yaml", text)
        unwatched.write_text(text)
        if trigger == "SIGHUP":
            node.process.send_signal(signal.SIGHUP)
        else:
            node.ctl("rules", "reload", check=False)

    wait_for(lambda: loads(port)[::2] == (1, 1), 20, lambda: f"the first generation: {loads(port)}")
    first = loads(port)[1]
    assert began <= first <= time.time()
    wait_for(lambda: time.time() > first + 1.1, what="a time that can be told from the first")
    load(WRONG)
    wait_for(lambda: loads(port) == (0, first, 1), 20, lambda: f"the refusal: {loads(port)}")
    load(RULES.replace("n > 1", "n > 2"))
    wait_for(lambda: loads(port)[::2] == (1, 2), 20, lambda: f"the second generation: {loads(port)}")
    assert first < loads(port)[1] <= time.time()


def test_nodes_tell_of_their_own_files_and_of_the_generation_of_all(cluster):
    ports = free_port(), free_port()
    first, second = (cluster(name, config={"prometheus": {"listen": f"127.0.0.1:{port}"}}) for name, port in zip(("n1", "n2"), ports))
    join(second, first)
    wait_for_nodes([first, second], 2)
    second.write_rules("b.yaml", WRONG)
    first.write_rules("a.yaml", RULES)
    wait_for(lambda: [loads(port)[::2] for port in ports] == [(1, 1), (0, 1)], 20, lambda: f"{[loads(port) for port in ports]}")
    assert 'sluice_rules_config_generation{node="n2@127.0.0.1"} 1' in page(ports[1]).splitlines()
    second.terminate()
    second.start(60)
    assert loads(ports[1]) == (0, 0, 1)
