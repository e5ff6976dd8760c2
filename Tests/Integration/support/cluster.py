"""Nodes of a cluster, as child processes on loopback."""

import secrets
import socket

from .barrier import wait_until_settled
from .broker import Refused, Sluice, free_port, merge
from .waiting import wait_for

# Nodes that are stopped redirect no clients, like those that die.
KEEPING = {"shutdown": {"drain_timeout": "0s"}}
# For tests that are not about failure detection: on a busy machine, a pause must not start an election.
TOLERANT = {"failure_timeout": "9s"}


def starter(start, cluster_keys=None):
    """`start`, which makes a broker of a configuration, for nodes that share a cookie: `cluster("r4", role="replicant")`."""
    cookie = secrets.token_hex(32)

    def cluster(name: str, role="core", config=None, env=None, **kwargs) -> Sluice:
        mesh = f"127.0.0.1:{free_port()}"
        broker = start(merge({
            "node": {"name": f"{name}@127.0.0.1", "role": role, "cookie": "${env:COOKIE}"},
            "cluster": {"name": "test", "listen": mesh, "advertise": mesh, **(cluster_keys or {})},
        }, config or {}), env={"COOKIE": cookie, **(env or {})}, **kwargs)
        broker.mesh = mesh
        return broker

    return cluster


def name(node: Sluice) -> str:
    return node.settings["node"]["name"]


def status(broker: Sluice) -> dict:
    return broker.ask("cluster status")


def state(node: Sluice) -> str:
    return node.ask("status")["state"]


def alarms(node: Sluice) -> list[str]:
    return node.ask("status")["alarms"]


def is_listening(node: Sluice) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", node.port)) == 0


def rule_ids(node: Sluice) -> list[str]:
    return sorted(rule["id"] for rule in node.ask("rules list"))


def leader(nodes: list[Sluice], deadline=20.0) -> Sluice:
    """The node that says of itself that it leads."""
    def leads(node):
        try:
            return any(entry["self"] and entry["leader"] for entry in status(node)["nodes"])
        except (OSError, Refused):
            return False
    return wait_for(lambda: next((node for node in nodes if leads(node)), None), deadline, "a leader")


def member(broker: Sluice, name: str) -> dict:
    """What `broker` says of a node of its cluster; {} when that is none."""
    return next((node for node in status(broker)["nodes"] if node["node"] == name), {})


def join(node: Sluice, first: Sluice, *options) -> None:
    answer = node.ctl("cluster", "join", first.mesh, *options)
    assert answer.stdout.startswith("Join the cluster successfully."), answer.stdout + answer.stderr


def wait_for_nodes(nodes, voters: int) -> None:
    """Waits until they are the running members, the cluster has so many voters, and they have settled."""
    wait_until_settled(nodes, voters)


def session_log(node: Sluice) -> dict:
    """What a node says of its own part in the session log."""
    return member(node, name(node)).get("session_log") or {}


def wait_for_session_log(nodes: list[Sluice], voters: int) -> None:
    """Until each of them is served by a leader with so many voters."""
    def is_served(node: Sluice) -> bool:
        log = session_log(node)
        return bool(log and log["leader"]) and (voters == 1 or len(log["voters"]) == voters)

    for node in nodes:
        wait_for(lambda: is_served(node), 20, lambda: f"{voters} voters in the session log: {session_log(node)}\n{node.output[-3000:]}")


def cores(cluster, *names, **kwargs) -> list[Sluice]:
    """Starts them and lets them join the first one."""
    nodes = [cluster(name, **kwargs) for name in names]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_for_nodes(nodes, len(nodes))
    return nodes
