"""`sluice ctl` and the $SYS topics: what an operator sees."""

import json
import signal
import socket
import threading

from support.access import acl
from support.broker import free_port
from support.cluster import cores, name
from support.mqtt import Client, Closed, unique
from support.rule_texts import file_rule, republish_rule
from support.waiting import wait_for


def test_rules_and_sinks_are_listed_and_shown(sluice, client):
    broker = sluice(rules={"f.yaml": file_rule("keep", "k/#"), "r.yaml": republish_rule("again", "a/#", "b/x")})
    for _ in range(3):
        client(broker).publish("k/a", b'{"n":1}', qos=1)
    listed = broker.ctl("rules", "list").stdout
    assert "keep" in listed and "again" in listed
    assert "file:keep" in broker.ctl("actions", "list").stdout
    shown = broker.ctl("rules", "show", "keep").stdout
    assert "keep" in shown and "matched" in shown and 'FROM "k/#"' in shown
    wait_for(lambda: broker.sink("file:keep")["success"] == 3, 5, lambda: f"3 successes in {broker.sink('file:keep')}")
    assert broker.rule("keep")["matched"] == broker.rule("keep")["passed"] == 3
    assert broker.rule("again")["matched"] == 0


def test_json_output_is_json_and_nothing_else(sluice):
    broker = sluice(rules={"f.yaml": file_rule("keep", "k/#")})
    for words in (["status"], ["rules", "list"], ["rules", "show", "keep"], ["actions", "list"], ["actions", "show", "file:keep"]):
        result = broker.ctl(*words, "--json")
        assert json.loads(result.stdout), words
        assert not result.stderr


def test_the_last_error_of_a_rule_is_shown(sluice, client):
    broker = sluice(rules={"r.yaml": 'version: 1\nrules: {r: {sql: SELECT payload.a AS a FROM "in"}}\n'})
    assert "Last error" not in broker.ctl("rules", "show", "r").stdout
    client(broker).publish("in", b"no", qos=1)
    assert "decode_json: the payload is not JSON, at byte 0" in broker.ctl("rules", "show", "r").stdout
    error = broker.ctl_json("rules", "show", "r")["last_error"]
    assert error["error"] == "decode_json" and error["part"] == "statement" and error["at"] > 0


def test_an_unknown_rule_or_sink_is_an_error(sluice):
    broker = sluice(rules={"f.yaml": file_rule("keep", "k/#")})
    for words in (["rules", "show", "kept"], ["actions", "show", "file:kept"]):
        result = broker.ctl(*words, check=False)
        assert result.returncode not in (0, 3), words
        assert "kept" in result.stdout + result.stderr


def test_an_unknown_command_says_how_to_use_it(sluice):
    result = sluice().ctl("rulse", "list", check=False)
    assert result.returncode != 0 and "rules" in result.stdout + result.stderr


def test_ctl_reload_loads_changed_files(sluice, client):
    broker = sluice(rules={"r.yaml": republish_rule("r", "in/#", "out/old")})
    broker.write_rules("r.yaml", republish_rule("r", "in/#", "out/new"))
    broker.ctl("rules", "reload")
    probe = client(broker)
    probe.subscribe("out/+", qos=1)
    probe.publish("in/a", b"x", qos=1)
    assert probe.message().topic == "out/new"


def test_what_only_a_restart_puts_in_force_is_said(sluice):
    """Rules that stand in the configuration file itself are read at the start."""
    broker = sluice(acl("", {"permission": "allow", "topics": ["old/#"]}))
    broker.ctl("access", "reload")
    broker.config.write_text(broker.config.read_text().replace("old/#", "new/#"))
    result = broker.ctl("access", "reload", check=False)
    assert result.returncode != 0 and "authorization" in result.stderr and "restart the node" in result.stderr
    broker.process.send_signal(signal.SIGHUP)
    broker.wait_for_output("authorization.*The configuration file has changed")


def test_the_sys_topics_tell_version_uptime_and_node(sluice, client):
    broker = sluice({"sys_topics": {"sys_msg_interval": "1s", "sys_heartbeat_interval": "1s"}})
    watcher = client(broker)
    watcher.subscribe("$SYS/brokers/#", qos=1)
    seen = {}

    def complete():
        watcher.read(0.05)
        seen.update((m.topic, m.payload) for m in watcher.messages)
        watcher.messages.clear()
        node = "$SYS/brokers/sluice@127.0.0.1"
        return {"$SYS/brokers", f"{node}/version", f"{node}/uptime", f"{node}/datetime"} <= set(seen)

    wait_for(complete, 10, lambda: f"the heartbeat among {sorted(seen)}")
    assert seen["$SYS/brokers"] == b"sluice@127.0.0.1"
    everything = client(broker)
    everything.subscribe("#", qos=1)
    everything.nothing_came(unique("n"))


def test_topics_are_listed_with_the_nodes_that_subscribe(cluster, client, topic):
    one, two = cores(cluster, "n1", "n2")
    client(one).subscribe(f"{topic}/+/x/#", f"$share/g/{topic}/+")
    client(two).subscribe(f"{topic}/+/x/#")
    shared = f"$share/g/{topic}/+"
    wanted = [{"topic": shared, "nodes": [name(one)]}, {"topic": f"{topic}/+/x/#", "nodes": [name(one), name(two)]}]
    for node in (one, two):
        wait_for(lambda: node.ctl_json("topics", "list") == wanted, 5, lambda: node.ctl("topics", "list").stdout)
    assert two.ctl("topics", "show", shared).stdout == f"{shared} -> {name(one)}\n"
    assert two.ctl("topics", "show", "nobody's", check=False).returncode == 4


def test_retained_messages_are_listed_and_deleted(sluice, client, topic):
    broker = sluice({"durability": "process"})
    for name in ("a", "b/温度", "b/c"):
        client(broker).publish(f"{topic}/{name}", "x", qos=1, retain=True)
    assert broker.ctl_json("retainer", "topics", f"{topic}/b/+") == [f"{topic}/b/c", f"{topic}/b/温度"]
    assert broker.ctl_json("retainer", "clean", f"{topic}/b/#") == {"deleted": 2}
    broker.kill()
    broker.start()
    assert broker.ctl_json("retainer", "topics", "#") == [f"{topic}/a"]


def takes_clients(port: int) -> bool | None:
    """None while it is being closed."""
    try:
        Client(port).close()
        return True
    except ConnectionRefusedError:
        return False
    except (Closed, ConnectionError):
        return None


def test_a_listener_is_stopped_and_started(sluice, client):
    port = free_port()
    broker = sluice({"listeners": {"tcp": {"second": {"bind": f"127.0.0.1:{port}"}}}})
    stays, goes = client(broker), Client(port)
    broker.ctl("listeners", "stop", "tcp:second")
    goes.wait_closed()
    wait_for(lambda: takes_clients(port) is False, 5, "the closed port")
    assert {one["id"]: one["running"] for one in broker.ctl_json("listeners")}["tcp:second"] is False
    broker.ctl("listeners", "start", "tcp:second")
    wait_for(lambda: takes_clients(port), 5, "the open port")
    stays.ping()
    assert broker.ctl("listeners", "stop", "tcp:none", check=False).returncode == 4


def test_the_log_says_more_from_now_on(sluice, client):
    broker = sluice({"authentication": [], "log": {"level": "error"}})
    broker.ctl("log", "set-level", "info")
    Client(broker.port, connect=False).send(b"\x00\x00")
    broker.wait_for_output(" info ")
    assert broker.ctl("log", "set-level", "loud", check=False).returncode == 2


def test_the_gauge_of_topics_counts_each_once(sluice, client):
    """EMQX: the number of current topics. Neither each subscriber of one nor the filters of rules."""
    broker = sluice(rules={"f.yaml": file_rule("out", "f/#")})
    assert broker.ask("broker stats")["topics.count"] == 0
    for _ in range(5):
        client(broker).subscribe("a/b")
    client(broker).subscribe("f/#")
    assert broker.ask("broker stats")["topics.count"] == len(broker.ask("topics list")) == 2


def test_a_node_that_ends_in_the_middle_of_a_command_is_not_said_to_be_slow(sluice):
    broker = sluice(run=False)
    broker.data.mkdir()
    with socket.socket(socket.AF_UNIX) as node:
        node.bind(str(broker.data / "sluice.sock"))
        node.listen()

        def end():
            connection, _ = node.accept()
            connection.recv(1 << 16)
            connection.close()

        threading.Thread(target=end, daemon=True).start()
        said = broker.ctl("cluster", "leave", check=False)
    assert said.returncode == 3 and " s\n" not in said.stderr and "Next:" in said.stderr, said.stderr
