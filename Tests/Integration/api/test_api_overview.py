"""GET /overview: the cluster at a glance, also while nodes do not answer."""

import pytest

from support.api import shared_cluster
from support.cluster import name, wait_for_nodes
from support.waiting import wait_for

RULES = """
version: 1
archive:
  flow: {trigger: "flow/#", retention: {max_age: 30d, max_bytes: 1GB}}
  plain: {trigger: "plain/#"}
"""


@pytest.fixture(scope="module")
def nodes():
    with shared_cluster(rules={"archives.yaml": RULES}) as nodes:
        yield nodes


def test_it_sums_the_nodes(nodes, client, faulty_receiver):
    api, receiver = nodes[0].api, faulty_receiver(lambda *_: 410)
    api.post("webhooks", {"name": "hook", "url": receiver.url, "trigger": ["in"]}, 201)
    for node in nodes:
        wait_for(lambda node=node: node.api.request("GET", "actions/hook/metrics", node=name(node)).status == 200)
        client(node)
        node.api.publish("in", "refused", qos=1)
    wait_for(lambda: api.get("overview")["dead_letters"] == 3)
    api.post("actions/hook/pause", status=204)
    for node in nodes[1:]:
        node.api.publish("in", "queued", qos=1)
        node.api.publish("flow/a", "archived", qos=1)
    wait_for(lambda: api.get("overview")["queued"] == 2)

    def is_sampled():
        return any((sample["queued"], sample["dead_letters"]) == (2, 3) for sample in api.get("monitor"))

    wait_for(is_sampled, 30)
    overview = api.role("viewer").get("overview")
    assert (overview["node"], overview["missing_nodes"]) == (name(nodes[0]), [])
    assert overview["cluster"].keys() == api.get("cluster/status").keys()
    assert (overview["connections"], overview["sessions"], overview["oldest_age_ms"] >= 0) == (3, 3, True)
    assert overview["rates"].keys() == {"received", "sent", "dropped", "no_subscribers", "lost"}
    assert [(each["name"], each["retention"]) for each in overview["archives"]] == [("flow", "30d, 1GB"), ("plain", "")]
    assert overview["is_backlog_known"]
    assert [entry["node"] for entry in overview["nodes"]] == list(map(name, nodes))
    for entry in overview["nodes"]:
        assert (entry["role"], entry["version"], entry["connections"]) == ("core", overview["version"], 1)
        assert 0 < entry["memory"] < entry["memory_total"] and 0 < entry["disk_free"] <= entry["disk_total"]
        assert entry["cpu_percent"] >= 0 and entry["uptime_ms"] > 0
        assert entry["drain"] == {"state": "disabled", "clients": 1, "sessions": 1, "moved": 0}
    assert api.error("GET", "overview", node="x") == (400, "INVALID_PARAMETER")


def test_it_answers_with_frozen_nodes_and_without_quorum(nodes):
    api = nodes[0].api
    with nodes[1].stopped(), nodes[2].stopped():
        overview = api.get("overview")
        assert overview["missing_nodes"] == [name(nodes[1]), name(nodes[2])]
        assert [entry["node"] for entry in overview["nodes"]] == [name(nodes[0])]
        # Alarms of the other tests come and go.
        wait_for(lambda: "cluster_no_quorum" in [alarm["name"] for alarm in api.get("overview")["alarms"]], 30)
        overview = api.get("overview")
        assert not overview["cluster"]["quorum"]
        assert {alarm["node"] for alarm in overview["alarms"]} == {name(nodes[0])}
    wait_for(lambda: api.get("overview")["missing_nodes"] == [], 30)
    wait_for_nodes(nodes, 3)
