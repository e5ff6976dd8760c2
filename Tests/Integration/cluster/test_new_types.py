"""A cluster at the feature level of 0.3 refuses the types of actions that 0.3 lacks."""

import pytest

from support import new_types
from support.api import serve
from support.broker import Refused, free_port
from support.cluster import alarms, status
from support.waiting import wait_for

RELEASED = 'version: 1\nrules: {old: {sql: SELECT * FROM "old/#", actions: [{file: {path: old.jsonl}}]}}'


def test_new_types_are_refused_until_the_level_rises(cluster):
    port = free_port()
    files = list(new_types.rule_files(port))
    node = serve(cluster, "n1", config={"cluster": {"feature_level": 7}}, rules={"new.yaml": files[-1][2]})
    assert "rules_not_loaded" in alarms(node) and "needs feature level 8 for the type influxdb" in node.output
    node.ask("rules apply", "old.yaml", RELEASED)

    for name, object_id, text in files:
        with pytest.raises(Refused, match=rf"{object_id} \(a\.yaml:\d+\) needs feature level 8 for the type {name}"):
            node.ask("rules apply", "a.yaml", text)
    connector = {"type": "mysql", "name": "api", **new_types.connector("mysql", port)}
    rule = {"id": "api", **new_types.inline_rule("redis", port)}
    for path, body, object_id in [("connectors", connector, "connector:mysql:api"), ("rules", rule, "rule:api")]:
        reply = node.api.request("POST", path, body)
        assert reply.status == 409 and f"{object_id} needs feature level 8" in reply.text, reply.text
    assert [rule["id"] for rule in node.ask("rules list")] == ["old"]

    node.terminate()
    node.config.write_text(node.config.read_text().replace("feature_level: 7", ""))
    node.start(60)
    wait_for(lambda: status(node)["feature_level"] == 8 and len(node.ask("rules list")) == 2)
    assert node.api.request("POST", "connectors", connector).status == 201
