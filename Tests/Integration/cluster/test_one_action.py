"""An action that three cores send is shown and controlled as one, from any node."""

import json
import re

import pytest

from support.api import serve_cluster
from support.cluster import name
from support.terminal import table_rows
from support.waiting import wait_for

SINK = "http:hook~1"
SENDERS = 3
RULES = """version: 1
rules:
  hook:
    sql: SELECT topic FROM "hook/#"
    actions:
      - webhook:
          url: "{url}"
          senders: {senders}
          order: key
          order_key: "${{topic}}"
          retry: {{initial: 1h, max: 1h}}
          circuit_breaker: {{open_for: 1h}}
"""
KEYS = 24


class Site:
    def __init__(self, cluster, client, faulty_receiver):
        self.status = 200
        self.receiver = faulty_receiver(lambda *_: self.status)
        self.nodes = serve_cluster(cluster, rules={"hook.yaml": RULES.format(url=self.receiver.url, senders=SENDERS)})
        self.publisher = client(self.nodes[0])
        self.published = 0
        self.publish()
        wait_for(
            lambda: all(len(node.ask("sinks show", SINK).get("senders", [])) == SENDERS for node in self.nodes), 30
        )
        self.publish()
        self.wait_for_backlog(0)
        wait_for(lambda: sum(count > 0 for count in self.each("success")) == SENDERS)

    def publish(self):
        for key in range(KEYS):
            self.publisher.publish_all(f"hook/{key}", [b"{}"], 1)
        self.published += KEYS

    def each(self, counter):
        return [node.sink(SINK)[counter] for node in self.nodes]

    def wait_for_backlog(self, rows):
        def is_settled():
            ended = sum(self.each("success") + self.each("failed"))
            return ended >= self.published - rows and set(self.each("cluster_queued")) == {rows}

        wait_for(is_settled, 30, lambda: f"{rows} queued rows, have {self.each('cluster_queued')}")


@pytest.fixture
def site(cluster, client, faulty_receiver):
    return Site(cluster, client, faulty_receiver)


def test_counters_and_requests_are_those_of_all_nodes_that_answer(site):
    first, second, third = site.nodes
    names, counts = [name(node) for node in site.nodes], site.each("success")
    total, responses = sum(counts), sum(site.each("requests.responses.2xx"))

    shown = second.ctl_json("actions", "show", "hook")
    assert (sorted(shown["senders"]), shown["sender"]) == (names, shown["senders"][0])
    assert (shown["metrics"]["success"], shown["rules"][0]["metrics"]["success"]) == (total, total)
    assert shown["requests"]["responses"]["2xx"] == sum(shown["requests"]["buckets"]) == responses
    assert "missing_nodes" not in shown
    [row] = table_rows(third.ctl("actions", "list").stdout)
    assert (row["Delivered"], row["Sender"]) == (str(total), " ".join(shown["senders"]))
    assert sorted(first.api.get("sinks/hook")["senders"]) == names
    for rule in (third.ctl_json("rules", "show", "hook"), *second.ctl_json("rules", "list")):
        assert (rule["metrics"]["matched"], rule["actions"][0]["success"]) == (site.published, total)
    parts = first.ctl_json("actions", "show", "hook", "--all-nodes")
    assert [(part["node"], part["metrics"]["success"]) for part in parts] == list(zip(names, counts, strict=True))

    log = first.ctl_json("actions", "deliveries", "hook")
    assert {entry["id"] for entry in log} == {request.headers["Webhook-Id"] for request in site.receiver.accepted}
    assert {entry["node"] for entry in log} == set(names)
    assert [entry["at"] for entry in log] == sorted((entry["at"] for entry in log), reverse=True)
    elsewhere = next(entry["id"] for entry in log if entry["node"] != names[0])
    assert first.api.post("actions/hook/resend", {"webhook_id": elsewhere})["response"]["status"] == 200
    assert site.receiver.accepted[-1].headers["Webhook-Id"] == elsewhere

    third.kill()
    result = first.ctl("actions", "show", "hook", "--json")
    shown = json.loads(result.stdout)
    assert (shown["missing_nodes"], shown["metrics"]["success"]) == ([names[2]], sum(counts[:2]))
    assert names[2] in result.stderr
    for command in ("actions deliveries", "actions retry", "rules show"):
        assert names[2] in first.ctl(*command.split(), "hook").stderr, command
    assert first.api.request("POST", "actions/hook/retry").status == 503
    assert first.ctl("actions", "show", "nothing", check=False).returncode == 4


def test_the_backlog_is_counted_once_and_skip_and_retry_reach_every_sender(site):
    first, second, third = site.nodes
    site.status = 500
    site.publish()
    site.wait_for_backlog(KEYS)

    def failing():
        return {
            entry["node"]: entry["id"] for entry in first.api.get("actions/hook/deliveries")["data"] if entry["error"]
        }

    wait_for(lambda: len(failing()) == SENDERS and not any(site.each("inflight")) and sum(site.each("queuing")) == KEYS)
    shown = second.ctl_json("actions", "show", "hook")
    assert (shown["cluster_queued"], shown["metrics"]["queuing"] + shown["metrics"]["inflight"]) == (KEYS, KEYS)
    assert "500" in shown["last_error"]
    assert third.api.get("sinks/hook")["queued"] == KEYS
    page = third.api.request("GET", "prometheus/data_integration", mode="all_nodes_unaggregated").text
    assert sum(map(int, re.findall(r"(?m)^\w+_action_(?:queuing|inflight)\{.*\} (\d+)$", page))) == KEYS

    for webhook_id in failing().values():
        assert first.ask("sinks skip", "hook", webhook_id)["skipped"] == [webhook_id]
    site.wait_for_backlog(KEYS - SENDERS)
    wait_for(lambda: not any(site.each("inflight")))
    site.status = 200
    second.ctl("actions", "retry", "hook")
    site.wait_for_backlog(0)
    assert sum(site.each("failed")) == SENDERS
