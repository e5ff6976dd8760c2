"""Faults of a cluster: writers of rule changes and clients that go on meanwhile, partitions, and what must hold afterwards."""

import contextlib
import json
import random
import threading
import time
from collections import Counter

from .broker import Refused, Sluice
from .cluster import name, rule_ids, status
from .killing import Persistent, Publisher, Subscriber
from .mqtt import Client, unique
from .waiting import HANG_TIMEOUT, POLL_SECONDS, wait_for

# A change that was refused in these words may have been made all the same.
UNKNOWN = ("check whether it was applied", "this node has not received it yet")
TAKEN_OVER = 0x8E


def rule(identifier: str, more="") -> str:
    return f'version: 1\nrules:\n  {identifier}:\n    sql: SELECT payload.a as a FROM "none"\n    actions: []\n{more}'


def apply(node: Sluice, file: str, text: str) -> dict:
    """As `sluice rules apply` does. Raises `Refused`."""
    return node.ask("rules apply", file, text)


class RuleWriter(threading.Thread):
    """Changes rules through random nodes, one after another, and remembers what was acknowledged.

    Each change replaces one of a few files, which nobody else writes. So the last one acknowledged there, or a later one of unknown
    outcome, must be in force in the end.
    """

    FILES = 6

    def __init__(self, nodes: list[Sluice], prefix: str, chance: random.Random, pause=0.02):
        super().__init__(daemon=True)
        self.nodes, self.prefix, self.pause = nodes, prefix, pause
        self.chance = random.Random(chance.random())
        self.version = 0
        self.possible: dict[int, set[int]] = {file: {0} for file in range(self.FILES)}  # 0: there is none
        self.acknowledged: list[tuple[float, float]] = []  # when each was begun, and when it was acknowledged
        self.conflicts = self.unknown = 0
        self.refusals: list[str] = []
        self.turn = threading.Lock()  # held by a test, it makes the writer wait
        self.ending = threading.Event()
        self.error: BaseException | None = None

    def run(self) -> None:
        try:
            while not self.ending.is_set():
                with self.turn:
                    self.change()
                self.ending.wait(self.pause)
        except BaseException as error:  # noqa: BLE001  (the test reports it)
            self.error = error

    def change(self) -> None:
        self.version += 1
        file, version = self.version % self.FILES, self.version
        node = self.chance.choice(self.nodes)
        began = time.monotonic()
        try:
            # Large enough for the log to have been cut behind whoever was away.
            more = f"# {'x' * self.chance.randrange(2048)}\n"
            apply(node, f"{self.prefix}{file}.yaml", rule(f"{self.prefix}{file}v{version}", more))
        except Refused as refused:
            if refused.code == 5:  # somebody else's change was first
                self.conflicts += 1
            elif any(words in str(refused) for words in UNKNOWN):
                self.unknown += 1
                self.possible[file].add(version)
            else:
                assert "Next:" in str(refused), f"a refusal without a next step: {refused}"
                self.refusals.append(f"{name(node)}: {refused}")
        except (ConnectionRefusedError, FileNotFoundError):  # nobody has been asked
            pass
        except OSError:  # the node has ended
            self.unknown += 1
            self.possible[file].add(version)
        else:
            self.possible[file] = {version}
            self.acknowledged.append((began, time.monotonic()))

    def end(self) -> None:
        self.ending.set()
        self.join(60)
        assert not self.is_alive() and self.error is None, f"{self.prefix}: {self.error!r}"

    def wrong(self, ids: list[str]) -> list[str]:
        """What a node that runs these rules lacks, or has and should not."""
        found = []
        for file, versions in self.possible.items():
            there = [int(item.rsplit("v", 1)[1]) for item in ids if item.startswith(f"{self.prefix}{file}v")] or [0]
            if len(there) > 1 or there[0] not in versions:
                found.append(f"{self.prefix}{file}: {there} instead of one of {sorted(versions)}")
        return found


@contextlib.contextmanager
def standing_still(writers: list[RuleWriter]):
    """Nobody changes anything meanwhile, and nothing is under way."""
    with contextlib.ExitStack() as stack:
        for writer in writers:
            stack.enter_context(writer.turn)
            assert writer.error is None, repr(writer.error)
        yield


def next_change(writers: list[RuleWriter], since: float, deadline=30.0) -> float:
    """Seconds from `since`, when a fault began, until a change is acknowledged that is begun from now on.

    To be called once the fault is in force: what was begun earlier may have been committed by the leader of before.
    """
    in_force = time.monotonic()

    def first():
        return min((at for writer in writers for began, at in writer.acknowledged[-100:] if began > in_force), default=None)
    return wait_for(first, deadline, lambda: f"a change; refused: {[writer.refusals[-1:] for writer in writers]}") - since


def agree(nodes: list[Sluice], writers: list[RuleWriter] = (), deadline=HANG_TIMEOUT) -> float:
    """Waits until all nodes run the same rules and have the same history; then every acknowledged change must be in them.

    Returns how long it took.
    """
    def differing():
        try:
            nodes[0].ask("cluster check")
        except Refused as refusal:
            if "the state is not the same" not in str(refusal):
                raise
            # Nodes that have been killed are named, too.
            return [name(node) for node in nodes if f"{name(node)}: " in str(refusal)]
        return []

    def common():
        try:
            first, *others = [rule_ids(node) for node in nodes]
            return first if all(ids == first for ids in others) and not differing() else None
        except (Refused, OSError):
            return None

    def differences():
        return "agreement:\n" + "\n".join(
            f"{name(node)}: {rule_ids(node)}\n{json.dumps(status(node))}\n{node.output[-2500:]}" for node in nodes)

    with standing_still(writers):
        began = time.monotonic()
        while (ids := common()) is None:
            assert time.monotonic() - began < deadline, differences()
            time.sleep(POLL_SECONDS)
        took = time.monotonic() - began
        wrong = [line for writer in writers for line in writer.wrong(ids)]
    assert not wrong, f"not what was acknowledged: {wrong}"
    return took


def write_beyond_the_log(node: Sluice) -> None:
    """So much that a node which has missed it needs a snapshot: the log keeps 16 KB behind one, with `snapshot_after: 4KB`."""
    for number in range(20):
        text = rule("beyond", more=f"# {number} {'x' * 4096}\n")
        def is_written():
            try:
                return apply(node, "beyond.yaml", text) is not None
            except Refused as refused:
                if refused.code != 5:  # somebody else's change was first
                    raise
        wait_for(is_written, 10, "a change")


class Snapshots:
    """What nodes say of the snapshots of their logs, added up over the processes that they have had."""

    def __init__(self, nodes: list[Sluice]):
        self.nodes = nodes
        self.said: dict[int, Counter] = {}

    def look(self) -> None:
        for node in self.nodes:
            said = status(node)["snapshots"]
            self.said[node.pid] = Counter({key: said[key] for key in ("taken", "installed", "dropped", "relabelled", "refused")})

    @property
    def total(self) -> Counter:
        return sum(self.said.values(), Counter())


def separate(some: list[Sluice], others: list[Sluice], mode="cut") -> None:
    """No link between two groups: `cut` closes and refuses connections, `silent` lets nothing through and tells nobody."""
    for group, rest in ((some, others), (others, some)):
        for node in group:
            node.ask("cluster block", mode, *map(name, rest))


def heal(nodes: list[Sluice]) -> None:
    for node in nodes:
        node.ask("cluster block", "cut")


class Refugee(Publisher):
    """Goes to the next node when it can't connect to the one that it was on."""

    def __init__(self, nodes: list[Sluice], *args, **kwargs):
        super().__init__(nodes[0], *args, **kwargs)
        self.nodes = nodes

    def connect(self) -> Client:
        try:
            return super().connect()
        except OSError:
            self.broker = self.nodes[(self.nodes.index(self.broker) + 1) % len(self.nodes)]
            raise


class Traffic:
    """A publisher on one node and a subscriber on another, who are to notice nothing of what happens elsewhere.

    With a `refuge` it is the publisher's node that dies: then it goes on there.
    """

    def __init__(self, source: Sluice, target: Sluice, rate=200, refuge: Sluice | None = None):
        topic = unique("traffic")
        self.subscriber = Subscriber(target, unique("sub"), f"{topic}/#", 1)
        self.subscriber.subscribe_once()
        self.subscriber.connections = 0
        self.publisher = Refugee([source, refuge or source], unique("pub"), f"{topic}/x", 1, rate=rate)
        self.subscriber.start()
        with Client(source.port, unique("probe")) as probe:
            def arrives():
                probe.publish(f"{topic}/probe", b"-%011d" % 1, qos=1)
                return self.subscriber.received
            wait_for(arrives, 10, lambda: f"a route between two nodes\n{source.output[-2000:]}\n{target.output[-2000:]}")
        self.publisher.start()
        wait_for(lambda: self.publisher.connections, 10, "the publisher's connection")

    def finish_elsewhere(self) -> int:
        """Ends both after the publisher's node has died; all that was acknowledged must have arrived. Returns how many these are."""
        wait_for(lambda: self.publisher.connections > 1, 10, "the publisher's connection to another node")
        try:
            self.publisher.finish()
            acknowledged = set(self.publisher.acknowledged)
            wait_for(lambda: acknowledged <= set(self.subscriber.received), 10,
                     lambda: f"{sorted(acknowledged - set(self.subscriber.received))[:5]} of {len(acknowledged)} messages")
        finally:
            self.subscriber.end()
        return len(acknowledged)

    def finish(self) -> int:
        """Ends both; everything must have arrived, once and in order. Returns how many messages there were."""
        try:
            self.publisher.finish()
            sent = self.publisher.next
            wait_for(lambda: sent - 1 in self.subscriber.received, 10, lambda: f"message {sent - 1}")
        finally:
            self.subscriber.end()
        received = [number for number in self.subscriber.received if number >= 0]
        lost = sorted(set(range(sent)) - set(received))
        assert not lost, f"{len(lost)} of {sent} messages are lost, the first: {lost[:5]}"
        assert received == list(range(sent)), "messages came twice or out of order"
        connections = (self.publisher.connections, self.subscriber.connections)
        assert connections == (1, 1), f"clients of nodes that live on were disconnected: {connections}"
        return sent


class Hopper(Persistent):
    """A subscriber that connects to another node again and again, and takes its session along."""

    def __init__(self, nodes: list[Sluice], client_id: str, topic: str, chance: random.Random):
        super().__init__(nodes[0], client_id, hops=True)
        self.nodes, self.topic, self.chance = nodes, topic, random.Random(chance.random())
        self.received: dict[str, list[int]] = {}
        self.is_subscribed = False
        self.former: Sluice | None = None
        self.hopping = threading.Event()  # set while it asks a node for its session

    def connect(self) -> Client:
        self.former, self.broker = self.broker, self.chance.choice([node for node in self.nodes if node is not self.broker])
        self.hopping.set()
        try:
            client = super().connect()
        finally:
            self.hopping.clear()
        if not self.is_subscribed:
            client.subscribe(self.topic, qos=2)
            self.is_subscribed = True
        return client

    def serve(self, client: Client) -> None:
        try:
            while self.goes_on:
                client.read(0.01)
                self.take_messages(client)
        finally:
            self.take_messages(client)

    def take_messages(self, client: Client) -> None:
        while client.messages:
            message = client.messages.popleft()
            number = int(message.payload[:12])
            self.received.setdefault(message.topic, []).append(number)


class Doubles:
    """Clients with clean sessions that stand on one side of a partition and connect on the other one, too."""

    def __init__(self, some: list[Sluice], others: list[Sluice], count=3):
        self.names = [unique("double") for _ in range(count)]
        self.old = [self.connect(some[number % len(some)], name) for number, name in enumerate(self.names)]
        self.new = [self.connect(others[number % len(others)], name) for number, name in enumerate(self.names)]

    @staticmethod
    def connect(node: Sluice, name: str) -> Client:
        client = Client(node.port, name, version=5)
        client.subscribe(name, qos=1)
        return client

    def check(self, nodes: list[Sluice], deadline=HANG_TIMEOUT) -> None:
        """The later connection stays, the other one is ended and told why, and one session is left, which all nodes reach."""
        for client in self.old:
            body = client.wait_closed(deadline)
            assert body and body[0] == TAKEN_OVER, body
        wait_for(lambda: all(homes(nodes).get(name) == [True] for name in self.names), deadline,
                 lambda: f"one session of each client: {homes(nodes)}")
        for node in nodes:
            with Client(node.port, unique("after"), version=5) as publisher:
                for name in self.names:
                    wait_for(lambda: publisher.publish(name, b"%d" % node.port, qos=1) == 0, deadline, f"a route to {name}")
        for client in self.new:
            payloads = {message.payload for message in client.receive(len(nodes))}
            assert payloads == {b"%d" % node.port for node in nodes}, payloads
            client.close()


def homes(nodes: list[Sluice]) -> dict[str, list[bool]]:
    """For each client, whether it is connected, on each node that has a session of it."""
    found: dict[str, list[bool]] = {}
    for node in nodes:
        for entry in node.ask("clients list"):
            found.setdefault(entry["clientid"], []).append(entry["connected"])
    return found
