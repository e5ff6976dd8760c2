"""The barrier of the cluster tests, which waits until every node has applied everything so far.

It compares marks that it takes at the call with the positions that the nodes report. Traffic may go on meanwhile.
"""

import json
from collections.abc import Callable, Iterator

from .broker import Refused, Sluice
from .waiting import wait_for

NOT_FOUND = 4
Nodes = dict[str, Sluice]
# A check yields a phrase for each thing that the named node still lacks.
Check = Callable[[str], Iterator[str]]


def wait_until_settled(nodes: list[Sluice], voters: int | None = None) -> None:
    """Waits until the nodes have applied all that any of them had accepted before the call.

    That covers the members and the voters of both logs, settings, access tables, rules, the session log, routes and
    retained messages. A rule file counts once its node has loaded it.

    Nodes whose process has ended are left out. The caller leaves out those that it has frozen or cut off, so that the
    others are all linked. If they are a minority of the voters, the votes and the session log are not awaited.
    With `voters`, the nodes must be the only running members, and the cluster must have so many voters.
    """
    running = {node.settings["node"]["name"]: node for node in nodes if node.alive() or voters is not None}
    assert running, "none of the nodes runs"
    if len(running) == 1 and "nodes" not in next(iter(running.values())).ask("cluster status"):
        return  # A node without a cluster has applied a change when it answers.
    barrier = Barrier(running)
    barrier.wait(lambda name: barrier.lacks_in_membership(name, voters))
    # What a node applies in the first pass can cause more changes, as when a new member submits its rule files.
    barrier.pass_marks(barrier.statuses)
    barrier.pass_marks({name: node.ask("cluster status") for name, node in running.items()})


def positions(node: Sluice) -> dict | None:
    """Returns None for release 0.5.0, which lacks the operation."""
    try:
        return node.ask("cluster positions")
    except Refused as refusal:
        if refusal.code != NOT_FOUND:
            raise
        return None


def entry(status: dict, name: str) -> dict:
    return next((member for member in status["nodes"] if member["node"] == name), {})


class Barrier:
    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.statuses: dict[str, dict] = {}

    def wait(self, check: Check) -> None:
        """Asks each node until it lacks nothing. A timeout names all that the remaining nodes lack."""
        lacking: dict[str, list[str]] = {name: [] for name in self.nodes}

        def is_done() -> bool:
            for name in list(lacking):
                try:
                    lacking[name] = list(check(name))
                except (OSError, Refused) as error:
                    lacking[name] = [f"an answer ({error!r})"]
                if not lacking[name]:
                    del lacking[name]
            return not lacking

        def describe() -> str:
            lines = [f"{name} lacks {phrase}" for name, phrases in lacking.items() for phrase in phrases]
            logs = [f"The log of {name} ends with:\n{self.nodes[name].output[-2000:]}" for name in lacking]
            return "\n".join(["the nodes to settle:", *lines, *logs])

        wait_for(is_done, what=describe)

    def has_majority(self, status: dict) -> bool:
        return 2 * sum(entry(status, name).get("part") == "voter" for name in self.nodes) > status["voters"]

    def lacks_in_membership(self, name: str, voters: int | None) -> Iterator[str]:
        status = self.statuses[name] = self.nodes[name].ask("cluster status")
        running = set(status["running_nodes"])
        if self.nodes.keys() - running or voters is not None and len(running) != len(self.nodes):
            yield f"the running members {sorted(self.nodes)}: it sees {sorted(running)}"
        elif voters not in (None, status["voters"]):
            yield f"{voters} voters: it has {status['voters']}, and the changes {json.dumps(status['changes'])}"
        elif voters is not None or self.has_majority(status):
            yield from self.lacks_in_votes(name, status)

    def lacks_in_votes(self, name: str, status: dict) -> Iterator[str]:
        if not status["quorum"]:
            yield "a leader of the cluster's log"
        for change in status["changes"]:
            if change["node"] in self.nodes:
                yield f"the end of the change that {change['node']} is {change['intent']}: {change['progress']}"
        log = entry(status, name).get("session_log")
        voters = {member["node"] for member in status["nodes"] if member["part"] == "voter"}
        if not log or not log["leader"]:
            yield f"a leader of the session log: {log}"
        elif status["voters"] > 1 and (len(log["voters"]) != status["voters"] or voters - set(log["voters"])):
            yield f"the voters {sorted(voters)} in the session log: it has {log['voters']}"

    def pass_marks(self, statuses: dict[str, dict]) -> None:
        command = max(status["applied"] for status in statuses.values())
        is_led = any(map(self.has_majority, statuses.values()))
        marks = {name: positions(node) for name, node in self.nodes.items()}
        self.wait(lambda name: self.lacks_in_changes(name, command, marks[name], is_led))
        if not is_led:
            return
        # The confirmed batches have reached the leader's store and filters, so these marks include them.
        filters = max((positions(node) or {}).get("filters", []) for node in self.nodes.values())
        entries = max(self.session_log(name)["applied"] or 0 for name in self.nodes)
        self.wait(lambda name: self.lacks_in_session_log(name, entries, filters))

    def lacks_in_changes(self, name: str, command: int, mark: dict | None, is_led: bool) -> Iterator[str]:
        if mark is None:
            yield from self.lacks_in_previous_release(name, command)
            return
        now = positions(self.nodes[name])
        if now["in_effect"] < command:
            yield f"the settings and rules of command {command}: those of {now['in_effect']} are in effect"
        if is_led and now["confirmed_batch"] < mark["submitted_batch"]:
            yield f"the session log's confirmation of batch {mark['submitted_batch']}: it has {now['confirmed_batch']}"
        links = {link["node"]: link for link in now["links"]}
        posted = {link["node"]: link["posted"] for link in mark["links"]}
        for peer in sorted(self.nodes.keys() - {name}):
            link = links.get(peer)
            if not link or not link["synced"]:
                yield f"the routes and retained messages of {peer}" if link else f"a link to {peer}"
            # A link that has come up again has exchanged everything, and numbers its batches from the start.
            elif link["acknowledged"] < posted.get(peer, 0) <= link["posted"]:
                yield f"{peer}'s acknowledgement of its routes and retained messages up to batch {posted[peer]}: {link}"

    def lacks_in_previous_release(self, name: str, command: int) -> Iterator[str]:
        """Such a node shows only which commands it has received, and which rules it runs."""
        status = self.nodes[name].ask("cluster status")
        committed, active = entry(status, name)["rules_generation"], self.nodes[name].ask("status")["rules_generation"]
        if status["applied"] < command:
            yield f"command {command}: it has {status['applied']}"
        elif active < committed:
            yield f"the rules of generation {committed}: it runs {active}"

    def lacks_in_session_log(self, name: str, entries: int, filters: list[int]) -> Iterator[str]:
        log = self.session_log(name)
        if log["part"] == "copying" or log["applied"] is not None and log["applied"] < entries:
            yield f"entry {entries} of the session log: {log}"
        if (now := positions(self.nodes[name])) and now["filters"] < filters:
            yield f"the persistent sessions' filters of term and version {filters}: it has {now['filters']}"

    def session_log(self, name: str) -> dict:
        return self.nodes[name].ask("session-log status")[0]
