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
    barrier.pass_marks()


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
        self.positions: dict[str, dict | None] = {}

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

    def pass_marks(self) -> None:
        is_led = any(map(self.has_majority, self.statuses.values()))
        self.positions = {name: positions(node) for name, node in self.nodes.items()}
        self.pass_changes(max(status["applied"] for status in self.statuses.values()), is_led)
        # What a node has applied can cause more changes, as when a new member submits its rule files.
        status = wait_for(self.complete_status, what=f"a status with the answers of {sorted(self.nodes)}")
        own = next(member for member in status["nodes"] if member["self"])
        self.pass_changes(status["applied"] + own["lag"], is_led)
        if not is_led:
            return
        # The batches from before the call were confirmed in the first pass, so these marks include them.
        logs = {name: entry(status, name)["session_log"] for name in self.nodes}
        entries = max(log["applied"] or 0 for log in logs.values())
        filters = max((now or {}).get("filters", []) for now in self.positions.values())
        self.wait(lambda name: self.lacks_in_session_log(name, logs, entries, filters))

    def complete_status(self) -> dict | None:
        status = next(iter(self.nodes.values())).ask("cluster status")
        members = [entry(status, name) for name in self.nodes]
        return status if all(each.get("lag") is not None and each["session_log"] for each in members) else None

    def pass_changes(self, command: int, is_led: bool) -> None:
        marks = dict(self.positions)
        self.wait(lambda name: self.lacks_in_changes(name, command, marks[name], is_led))

    def lacks_in_changes(self, name: str, command: int, mark: dict | None, is_led: bool) -> Iterator[str]:
        if mark is None:
            yield from self.lacks_in_previous_release(name, command)
            return
        now = self.positions[name] = positions(self.nodes[name])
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

    def lacks_in_session_log(self, name: str, logs: dict, entries: int, filters: list[int]) -> Iterator[str]:
        """Judges the node's last answers, and asks again for those that fall short."""
        log, now = logs[name], self.positions[name]
        if log["part"] == "copying" or log["applied"] is not None and log["applied"] < entries:
            yield f"entry {entries} of the session log: {log}"
            logs[name] = self.nodes[name].ask("session-log status")[0]
        if now and now["filters"] < filters:
            yield f"the persistent sessions' filters of term and version {filters}: it has {now['filters']}"
            self.positions[name] = positions(self.nodes[name])
