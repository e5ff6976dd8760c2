"""The types of actions that version 0.3 lacks, in each form that a rule file has for them."""

from support.broker import to_yaml


def keys(port):
    """By type: a connector's keys, its `parameters`, and an action's `parameters`."""
    server = {"server": f"127.0.0.1:{port}"}
    return {
        "mysql": (server | {"database": "d", "username": "u"}, {}, {"sql": "INSERT INTO t VALUES (${payload})"}),
        "redis": ({}, server | {"redis_type": "single"}, {"command_template": ["SET", "k", "${payload}"]}),
        "influxdb": (server, {"influxdb_type": "influxdb_api_v1", "database": "d"}, {"write_syntax": "m v=${qos}"}),
    }


def connector(name, port):
    own, parameters, _ = keys(port)[name]
    return own | ({"parameters": parameters} if parameters else {})


def inline_rule(name, port):
    own, parameters, action = keys(port)[name]
    return {"sql": 'SELECT * FROM "new/#"', "actions": [{name: own | parameters | action}]}


def rule_files(port):
    """Each file's type, the id of the object that needs it, and its text."""
    for name, (_, _, action) in keys(port).items():
        connectors = {"connectors": {name: {"c": connector(name, port)}}}
        actions = {"actions": {name: {"a": {"connector": "c", "parameters": action}}}}
        forms = {f"connector:{name}:c": connectors, f"action:{name}:a": actions | connectors}
        forms[f"rule:{name}"] = {"rules": {name: inline_rule(name, port)}}
        for object_id, roots in forms.items():
            yield name, object_id, to_yaml({"version": 1, **roots}) + "\n"
