"""`sluice ctl conf set|unset|load`: settings that hold on all nodes of a cluster, over their files."""

import pytest

from support.cluster import cores, join, wait_for_nodes
from support.mqtt import Client, Closed, unique
from support.waiting import wait_for


def shown(node, key: str):
    return node.ask("conf show", key)


def left_behind(node, topic: str) -> int:
    """How many of ten messages wait for a client that is away."""
    name = unique()
    sleeper = Client(node.port, name, clean=False)
    sleeper.subscribe(topic, qos=0)
    sleeper.disconnect()
    wait_for(lambda: not node.ask("clients show", name)["connected"], what="the client to be away")
    publisher = Client(node.port, unique())
    publisher.publish_all(topic, [b"x"] * 10, qos=0)
    publisher.ping()
    publisher.close()
    return node.ctl_json("clients", "show", name)["mqueue_len"]


def test_a_setting_holds_on_all_nodes_at_once_and_after_they_were_all_killed(cluster, topic):
    nodes = cores(cluster, "n1", "n2", "n3")
    answer = nodes[1].ctl("conf", "set", "mqtt.max_mqueue_len", "3")
    assert answer.stdout == "mqtt.max_mqueue_len: set for all nodes, effective now\n"
    for node in nodes:
        wait_for(lambda node=node: shown(node, "mqtt.max_mqueue_len") == 3, 5, "the setting")
        assert left_behind(node, topic + node.settings["node"]["name"]) == 3
    for node in nodes:
        node.kill()
    for node in nodes:
        node.launch()
    for node in nodes:
        wait_for(node.is_running, 30, "the node")
    wait_for_nodes(nodes, 3)
    assert [shown(node, "mqtt.max_mqueue_len") for node in nodes] == [3, 3, 3]
    assert "settings.yaml:" in nodes[2].ctl("conf", "show", "mqtt.max_mqueue_len").stdout
    late = cluster("n4", role="replicant")
    join(late, nodes[0])
    wait_for(lambda: shown(late, "mqtt.max_mqueue_len") == 3, 10, "the setting")
    nodes[0].ctl("conf", "unset", "mqtt")
    for node in [*nodes, late]:
        wait_for(lambda node=node: shown(node, "mqtt.max_mqueue_len") == "infinity", 5, "the default")
    assert nodes[1].ctl("conf", "shared").stdout == "Nothing is set for all nodes.\n"


def test_what_a_running_node_cannot_change_waits_for_its_next_start(sluice):
    broker = sluice()
    answer = broker.ctl_json("conf", "set", "listeners.tcp.default.max_connections", "1")
    assert answer == {"in_force": [], "after_restart": ["listeners.tcp.default.max_connections"], "unset": []}
    Client(broker.port, "a"), Client(broker.port, "b")
    broker.terminate()
    broker.start()
    first = Client(broker.port, "a")
    with pytest.raises((Closed, ConnectionError)):
        Client(broker.port, "b")
    first.ping()


def test_a_file_of_settings_adds_or_replaces(sluice, tmp_path):
    broker, file = sluice(), tmp_path / "all.yaml"
    broker.ctl("conf", "set", "mqtt.max_inflight", "7")
    file.write_text("mqtt:\n  upgrade_qos: true\nretainer: {max_payload_size: 2KB}\n")
    broker.ctl("conf", "load", str(file))
    assert set(broker.ctl_json("conf", "shared")) == {"mqtt.max_inflight", "mqtt.upgrade_qos", "retainer.max_payload_size"}
    broker.ctl("conf", "load", "--replace", str(file))
    assert broker.ctl_json("conf", "shared") == {"mqtt.upgrade_qos": True, "retainer.max_payload_size": "2KB"}
    assert (shown(broker, "mqtt.max_inflight"), shown(broker, "mqtt.upgrade_qos")) == (128, True)
    assert broker.ctl("conf", "load", str(tmp_path / "none.yaml"), check=False).returncode == 4


@pytest.mark.parametrize("options", [[], ["--json"]], ids=["text", "json"])
def test_what_was_set_can_be_saved_and_loaded(sluice, tmp_path, options):
    broker, file = sluice(), tmp_path / "saved.yaml"
    broker.ctl("conf", "set", "mqtt", "{max_inflight: 7, response_information: 'a: #b'}")
    broker.ctl("conf", "set", "listeners.tcp.default.max_connections", "10")
    before = broker.ctl_json("conf", "shared")
    file.write_text(broker.ctl("conf", "shared", *options).stdout)
    broker.ctl("conf", "load", "--replace", str(file))
    assert broker.ctl_json("conf", "shared") == before
    broker.ctl("conf", "unset", "mqtt")
    broker.ctl("conf", "load", str(file))
    assert broker.ctl_json("conf", "shared") == before and shown(broker, "mqtt.max_inflight") == 7


@pytest.mark.parametrize("text, said", [
    ("mqtt.nonsense: 3\n", "all.yaml:1:1"), ("mqtt..max_inflight: 3\n", "is not a valid key"), ("node.name: x@h\n", "is a per-node setting"),
    ("{}\n", "has no keys"), ("'': 3\n", "is not a valid key"),
])
def test_a_file_that_sets_nothing_takes_nothing_back(sluice, tmp_path, text, said):
    broker, file = sluice(), tmp_path / "all.yaml"
    broker.ctl("conf", "set", "mqtt.max_inflight", "7")
    file.write_text(text)
    answer = broker.ctl("conf", "load", "--replace", str(file), check=False)
    assert answer.returncode == 1 and said in answer.stderr, answer.stdout + answer.stderr
    assert broker.ctl_json("conf", "shared") == {"mqtt.max_inflight": 7}


@pytest.mark.parametrize("key, value, said", [
    ("mqtt.max_inflite", "7", "did you mean"), ("mqtt.max_inflight", "many", "settings.yaml:"), ("node.name", "x@h", "is a per-node setting"),
    ("authentication", "[{mechanism: jwt, secret: canary-7f3a}]", "SEC001"), ("mqtt", "5", "mqtt"),
])
def test_wrong_settings_are_refused_and_change_nothing(sluice, key, value, said):
    broker = sluice()
    answer = broker.ctl("conf", "set", key, value, check=False)
    assert answer.returncode == 1 and said in answer.stderr and "canary" not in answer.stderr + broker.output, answer.stderr
    assert broker.ctl_json("conf", "shared") == {}


@pytest.mark.parametrize("key", [".", "", "mqtt.", "mqtt..max_inflight"])
def test_what_is_no_key_is_wrong_usage_and_changes_nothing(shared_broker, key):
    answer = shared_broker.ctl("conf", "set", key, "5", check=False)
    assert answer.returncode == 2 and "is not a valid key" in answer.stderr, answer.stderr
    assert shared_broker.ctl_json("conf", "shared") == {}


def test_a_node_whose_file_does_not_go_with_a_setting_says_so_and_goes_on(cluster):
    """Its file has the key under another name: both together are an error there."""
    nodes = cores(cluster, "n1", "n2")
    odd = cluster("n3", config={"mqtt": {"keepalive_backoff": 1}})
    join(odd, nodes[0])
    nodes[0].ctl("conf", "set", "mqtt.keepalive_multiplier", "3")
    odd.wait_for_output("are not applied here", 10)
    assert shown(odd, "mqtt.keepalive_multiplier") == 2
    odd.terminate()
    odd.start()
    wait_for(lambda: shown(nodes[1], "mqtt.keepalive_multiplier") == 3, 5, "the setting")
