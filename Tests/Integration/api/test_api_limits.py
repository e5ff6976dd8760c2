"""Limits of requests, and the pages for probes and Prometheus."""

import re
import socket

import pytest
from prometheus_client.parser import text_string_to_metric_families

from support.access import BUILT_IN
from support.api import API, basic, brokers, serve, shared_cluster
from support.broker import free_port
from support.cluster import name
from support.http_receiver import FaultyReceiver
from support.rule_texts import webhook_rule
from support.waiting import HANG_TIMEOUT, wait_for

PAGES = ("stats", "auth", "data_integration")
TOO_LARGE = (413, "EXCEED_LIMIT")


@pytest.fixture(scope="module")
def node():
    probes = free_port()
    config = {"health": {"listen": f"127.0.0.1:{probes}"}, "prometheus": {"enable_basic_auth": False}}
    with brokers() as start:
        node = serve(start, config=config)
        node.probes = probes
        yield node


@pytest.fixture(scope="module")
def nodes():
    """With an authenticator, an authorization source and a webhook that has delivered one message per node."""
    receiver = FaultyReceiver().start()
    config = {"authentication": [BUILT_IN], "authorization": {"sources": [{"type": "built_in_database"}]}}
    try:
        with shared_cluster(config=config, rules={"hook.yaml": webhook_rule("hook", "t", receiver.url)}) as nodes:
            for node in nodes:
                node.api.publish("t", "{}", retain=True, qos=1)
            wait_for(lambda: nodes[0].api.get("actions/http:hook/metrics")["metrics"]["success"] == 3)
            yield nodes
    finally:
        receiver.stop()


def exchange(port, request: str) -> str:
    """All that the node sends until it closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=HANG_TIMEOUT) as connection:
        connection.sendall(request.encode())
        return connection.makefile("rb").read().decode()


def samples(page: str) -> dict:
    """Values by name and label values."""
    return {
        (match[1], *re.findall(r'="([^"]*)"', match[2] or "")): float(match[3])
        for match in re.finditer(r"^(\w+)(\{.*\})? (\S+)$", page, re.MULTILINE)
    }


def assert_has_help(page: str) -> None:
    families = list(text_string_to_metric_families(page))
    assert families
    assert [f.name for f in families if not f.documentation or "another version" in f.documentation] == []


@pytest.mark.parametrize("path, limit", [("login", 4096), ("rules", 1 << 20), ("publish/bulk", 16 << 20)])
def test_a_large_body_is_refused_before_it_is_sent(node, path, limit):
    assert node.api.error("POST", path, b"", headers={"Content-Length": str(limit + 1)}) == TOO_LARGE
    node.api.post(path, b" " * limit, 400)


def test_a_large_body_is_refused_while_it_is_sent(node):
    chunks = (b"1000\r\n" + b" " * 4096 + b"\r\n") * 2
    assert node.api.error("POST", "login", chunks, headers={"Transfer-Encoding": "chunked"}) == TOO_LARGE
    assert node.api.error("POST", "rules", b" " * (2 << 20)) == TOO_LARGE


def test_pages_and_bulks_are_limited(node):
    assert node.api.error("GET", "clients", limit=10001) == TOO_LARGE
    assert node.api.error("POST", "publish/bulk", [{"topic": "t", "payload": ""}] * 10001) == TOO_LARGE


def test_a_body_must_be_json(node):
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    assert node.api.error("POST", "publish", b"topic=t", headers=form) == (415, "UNSUPPORTED_MEDIA_TYPE")
    for body in (b"", b"{", b"\xff", b"[" * 100_000):
        node.api.post("publish", body, 400)
    node.api.expect(400, "GET", "clients/%ff")


def test_wrong_secrets_of_a_key_are_limited(node):
    mistaken = node.api.using(basic("publisher", "wrong"))
    assert [mistaken.request("POST", "publish").status for _ in range(21)] == [401] * 20 + [429]
    node.api.get("stats")


def test_pipelined_requests_get_one_response_from_probes_and_all_from_the_api(node):
    request = "GET /status HTTP/1.1\r\nHost: localhost\r\n\r\n"
    last = request.replace("\r\n\r\n", "\r\nConnection: close\r\n\r\n")
    assert exchange(node.probes, request * 3).count("HTTP/1.1 200") == 1
    assert exchange(node.api.address, request * 2 + last).count("HTTP/1.1 200") == 3
    API(node.probes).expect(404, "GET", "clients")


def test_prometheus_pages_need_a_key_unless_configured_otherwise(node, nodes):
    for page in PAGES:
        nodes[0].api.using(None).expect(401, "GET", f"prometheus/{page}")
        node.api.using(None).get(f"prometheus/{page}")


@pytest.mark.parametrize("mode", ["node", "all_nodes_aggregated", "all_nodes_unaggregated"])
def test_every_metric_of_emqxs_pages_has_help(nodes, mode):
    for page in PAGES:
        assert_has_help(nodes[0].api.get(f"prometheus/{page}", mode=mode))


def test_every_metric_of_the_own_page_has_help(cluster, faulty_receiver):
    port, rules = free_port(), {"hook.yaml": webhook_rule("hook", "t", faulty_receiver().url)}
    config = {"authentication": [BUILT_IN], "authorization": {"sources": [{"type": "built_in_database"}]}}
    node = serve(cluster, "n1", config={"prometheus": {"listen": f"127.0.0.1:{port}"}, **config}, rules=rules)
    node.api.publish("t", "{}")
    wait_for(lambda: node.sink("http:hook")["success"] == 1)
    for path in ("/metrics", *(f"prometheus/{page}" for page in PAGES)):
        assert_has_help(API(port).get(path))


def test_modes_show_one_node_the_sum_or_each_node(nodes):
    def read(page, **query):
        return samples(nodes[0].api.get(f"prometheus/{page}", **query))

    assert read("data_integration")["emqx_rule_matched", "hook"] == 1
    summed = read("data_integration", mode="all_nodes_aggregated")
    assert (summed["emqx_rule_matched", "hook"], summed["emqx_action_success", "http:hook"]) == (3, 3)
    assert (summed["emqx_rules_count",], summed["emqx_connector_status", "http:hook"]) == (1, 1)
    each = read("data_integration", mode="all_nodes_unaggregated")
    assert [each["emqx_rule_matched", name(node), "hook"] for node in nodes] == [1, 1, 1]
    stats = read("stats", mode="all_nodes_aggregated")
    assert stats["emqx_packets_connect",] == 0 and stats["emqx_messages_retained",] >= 3
    # Every node has all retained messages, so they are not added up.
    assert stats["emqx_retained_count",] == max(entry["retained.count"] for entry in nodes[0].api.get("stats"))
    nodes[0].api.expect(400, "GET", "prometheus/stats", mode="everything")
