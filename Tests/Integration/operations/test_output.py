"""`sluice status` and `sluice stop`, the names in commands' output, and what a node logs about its cluster."""

import json
import re
import shlex
import socket
import subprocess

import pytest

from support.broker import run_sluice
from support.cluster import alarms, cores, name
from support.mqtt import Client
from support.waiting import wait_for

SHORT_FORMS = """version: 1
archive:
  flow: {}
webhooks:
  orders: {trigger: t, url: "%s"}
"""


def run(node, *arguments: str):
    return run_sluice(*arguments, "--config", str(node.config), check=False, env=node.environment)


def test_status_and_stop(sluice):
    node = sluice()
    assert "is started" in run(node, "status").stdout
    assert json.loads(run(node, "stop", "--json").stdout)["status"] == "stopped"
    assert node.exit_code() == 0
    node.wait_for_output("The node has stopped.")
    assert [run(node, command).returncode for command in ("status", "stop")] == [3, 3]


def test_short_forms_go_by_their_names(sluice, faulty_receiver):
    receiver = faulty_receiver(lambda *_: 400)
    node = sluice(rules={"a.yaml": SHORT_FORMS % receiver.url})
    with Client(node.port, "c") as client:
        client.publish("t", "x", qos=1)
    wait_for(lambda: alarms(node))
    message = wait_for(lambda: node.ctl_json("dlq", "show"))[0]["message_id"]
    commands = ["rules list", "rules show orders", "actions list", "actions show orders", "actions pause orders"]
    commands += ["actions resume orders", "actions show nothing", "dlq list", "dlq show --action orders"]
    results = [node.ctl(*command.split(), check=False) for command in commands]
    results += [run(node, "trace", "message", message)]
    results += [run_sluice("rules", "explain", "orders", "--from", str(node.folder / "rules"))]
    for result in results:
        text = (result.stdout + result.stderr).replace('"rule_id":"orders_WH_D"', "")  # in a request's body
        assert "orders" in text and "_WH_D" not in text and "_AR_D" not in text, text
    assert "_WH_D" not in node.ctl_json("alarms", "activated")[0]["message"]
    assert not [line for line in node.output.splitlines() if "_WH_D" in line and "alarm.name" not in line]
    assert [rule["id"] for rule in node.ctl_json("rules", "list")] == ["flow_AR_D", "orders_WH_D"]

    node.write_rules("b.yaml", """rules: {orders: {sql: 'SELECT * FROM "t"', actions: [console: {}]}}""")
    node.ctl("rules", "reload")
    assert re.findall(r"id=(\w+)", node.ctl("rules", "list").stdout) == ["flow", "orders_WH_D", "orders"]
    assert "\nhttp:orders_WH_D~1 " in node.ctl("actions", "list").stdout


def test_joins_and_leaves_are_logged_and_only_a_failure_is_a_node_down(cluster):
    nodes = first, second, leaver = cores(cluster, "n1", "n2", "n3")
    for node in (first, second):
        node.wait_for_output(rf"peer.name={name(leaver)} .*A node joined the cluster")
    complaints = re.compile(r".* error sluice: .*|.* warning .* was refused.*")
    assert not [line for node in nodes for line in complaints.findall(node.output)]
    leaver_name = name(leaver)
    leaver.ask("cluster leave", timeout=60)
    for node in (first, second):
        node.wait_for_output(rf"peer.name={leaver_name} .*A node left the cluster")
    second.terminate()
    first.wait_for_output(r"the node was stopped.*The link to a node was closed")
    assert not [line for node in nodes for line in node.output.splitlines() if "A node is down" in line]

    second.start()
    wait_for(lambda: first.output.count("A node is up") == 3)
    second.kill()
    first.wait_for_output("A node is down", deadline=20)
    assert "errno" not in first.output
    assert first.output.count("A node joined the cluster") == 2


@pytest.mark.parametrize("key", ["cluster.listen", "dashboard.listeners.http.bind", "prometheus.listen"])
def test_an_address_in_use_is_one_plain_error(cluster, key):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        config = address = f"127.0.0.1:{taken.getsockname()[1]}"
        for part in reversed(key.split(".")):
            config = {part: config}
        node = cluster("n1", config=config, run=False)
        result = run_sluice("start", "--config", str(node.config), check=False, env=node.environment)
    assert result.returncode == 1
    assert result.stderr.endswith(f" on {address}: Address already in use; change {key}\n")
    assert "member list" not in result.stderr


@pytest.mark.parametrize(("bind", "login"), [("127.0.0.1:0", True), ("127.0.0.2:0", False), ("unix:{}/it's", False)])
def test_the_suggested_command_reaches_the_listener(sluice, tmp_path, bind, login):
    config = {"listeners": {"tcp": {"default": {"bind": bind.format(tmp_path)}}}}
    if login:
        config["authentication"] = [{"mechanism": "password_based", "backend": "built_in_database"}]
    node = sluice(config, run=False)
    node.launch()
    node.wait_for_output("-m hello")
    if login:
        node.ctl("users", "add", "USER", "PASSWORD")
    command = shlex.split(node.output[node.output.index("mosquitto_pub") :].splitlines()[0])
    assert subprocess.run(command, timeout=30, check=False).returncode == 0


def test_a_refused_connection_is_logged_with_its_plain_address(cluster):
    node = cluster("n1")
    host, port = node.mesh.split(":")
    with socket.create_connection((host, int(port))) as stranger:
        stranger.sendall(b"GET / HTTP/1.1\r\n\r\n")
        node.wait_for_output(rf"peer.address=127.0.0.1:{stranger.getsockname()[1]} .*was refused")
