"""An action's past requests, from the trace records."""

import json

import pytest

from support.api import serve, shared_cluster
from support.archive import command, wait_until_written
from support.broker import free_port, to_yaml
from support.http_receiver import FaultyReceiver
from support.mqtt import Client
from support.waiting import wait_for

# Published at each node. A log keeps only 100 successes.
STATUSES = [200] * 110 + [400, 410]
PATH = "actions/shop/requests"


@pytest.fixture(scope="module")
def nodes():
    receiver = FaultyReceiver(lambda request, _: (int(request.body), {}, b"confidential")).start()
    hook = {"url": f"{receiver.url}/token", "body": "${payload}"}
    triggers = {"shop": "orders/#", "partly": "+/special", "unseen": "other/#"}
    rules = {
        "version": 1,
        "archive": {"flow": {"trigger": "orders/#"}, "second": {"trigger": "orders/+"}},
        "webhooks": {name: {"trigger": trigger, **hook} for name, trigger in triggers.items()},
    }
    try:
        with shared_cluster(rules={"rules.yaml": to_yaml(rules) + "\n"}) as nodes:
            for node in nodes:
                with Client(node.port, "till") as client:
                    client.publish_all("orders/new", [str(status) for status in STATUSES], qos=1)
                    client.publish("orders/special", "200", qos=1)
            wait_for(lambda: len(nodes[0].api.get(PATH, limit=1000)["data"]) >= 3 * (len(STATUSES) + 1))
            wait_for(lambda: len(nodes[0].api.get("actions/partly/requests")["data"]) >= 3)
            wait_until_written(nodes[0])
            yield nodes
    finally:
        receiver.stop()


def test_each_outcome_is_found_once_and_newest_first_from_any_node(nodes):
    found = nodes[0].api.get(PATH, limit=1000)
    requests = found["data"]
    published = nodes[0].api.post("archive/query", {"archive": "flow", "events": ["message.publish"], "limit": 1000})
    assert sorted((request["message_id"], request["status"]) for request in requests) == sorted(
        (row["id"], int(row["payload"])) for row in published["data"]
    )
    assert [request["at"] for request in requests] == sorted((request["at"] for request in requests), reverse=True)
    assert (found["recording"]["extent"], found["meta"]["missing_nodes"]) == ("all", [])
    pages = nodes[1].api.role("viewer").pages(PATH, limit=37)
    assert [request for page in pages for request in page] == requests
    assert "confidential" not in json.dumps(pages) and "token" not in json.dumps(pages)


def test_requests_are_filtered_by_period_outcome_and_status(nodes):
    api = nodes[2].api
    requests = api.get(PATH, limit=1000)["data"]
    since, until = requests[-50]["at"], requests[50]["at"]
    for search, is_wanted in (
        ({"outcome": "dead_letter"}, lambda request: request["status"] >= 400),
        ({"outcome": "delivered"}, lambda request: request["status"] == 200),
        ({"status": "410"}, lambda request: request["status"] == 410),
        ({"status": "4xx"}, lambda request: request["outcome"] == "dead letter"),
        ({"since": since, "until": until}, lambda request: since <= request["at"] < until),
    ):
        expected = [request for request in requests if is_wanted(request)]
        assert expected and api.request("GET", PATH, limit=1000, **search).value["data"] == expected, search
    for wrong in ({"outcome": "lost"}, {"status": "50000"}, {"since": "soon"}, {"cursor": "x"}, {"limit": 0}):
        assert api.error("GET", PATH, **wrong)[0] == 400, wrong
    assert api.error("GET", "actions/nothing/requests")[0] == 404


def test_an_action_whose_topics_are_not_archived_says_so(nodes):
    for name, extent, topic in (("partly", "some", "+/special"), ("unseen", "none", "other/#")):
        found = nodes[0].api.get(f"actions/{name}/requests")
        assert found["recording"] == {"extent": extent, "topics": [topic]}
        assert len(found["data"]) == (3 if extent == "some" else 0)
    result = command(nodes[0], "ctl", "actions", "requests", "unseen")
    assert "Nothing is recorded for this action: no archive has all messages of other/#." in result.stderr


def test_a_period_in_which_the_action_s_topics_were_not_archived_is_named(sluice):
    def rules(trigger):
        webhooks = {"shop": {"trigger": "orders/#", "url": f"http://127.0.0.1:{free_port()}/"}}
        return to_yaml({"version": 1, "archive": {"flow": {"trigger": trigger}}, "webhooks": webhooks}) + "\n"

    node = serve(sluice, rules={"rules.yaml": rules("other/#")})
    node.api.publish("other/1", "recorded")
    node.write_rules("rules.yaml", rules("#"))
    wait_for(lambda: node.api.get(PATH)["recording"]["extent"] == "all")

    def gaps():
        return [(gap["cause"], gap.get("topic"), "until" in gap) for gap in node.api.get(PATH)["meta"]["coverage"]]

    # The period is recorded after the rules are installed.
    wait_for(lambda: gaps() == [("topic_not_recorded", "orders/#", True)], what=lambda: f"one gap, have {gaps()}")


def test_the_command_lists_requests_and_continues(nodes):
    refused = nodes[0].api.request("GET", PATH, status="4").value["data"]
    words = ("ctl", "actions", "requests", "shop", "--status", "4xx", "--limit", "4")
    first = command(nodes[1], *words)
    assert [line.split()[6] for line in first.stdout.splitlines()[1:]] == [row["message_id"] for row in refused[:4]]
    rest = command(nodes[1], *words, "--json", "--cursor", first.stderr.split("--cursor ")[1].strip())
    assert json.loads(rest.stdout) == refused[4:]
