"""A cluster behind nginx, the faults that one of its nodes can have, and persistent clients that fail over."""

import contextlib
import shutil
import time
from collections import Counter, defaultdict
from collections.abc import Iterator

from .broker import Sluice, free_port
from .cluster import name, session_log, wait_for_nodes, wait_for_session_log
from .disk import fill
from .faults import heal, separate
from .killing import Persistent, Publisher, Subscriber
from .mqtt import PINGREQ, PUBACK, Client, Closed, packet, unique
from .nginx import Nginx
from .waiting import wait_for

UNLIMITED = {"mqtt": {"max_mqueue_len": "infinity", "max_mqueue_bytes": "1GB"}}
SHORT_LOG = {"cluster": {"snapshot_after": "4KB"}}
PERSISTENT = {"version": 5, "clean": False, "properties": {0x11: 3600}}


def log_leader(nodes: list[Sluice]) -> Sluice:
    """The core that leads the session log."""
    return wait_for(
        lambda: next((node for node in nodes if session_log(node).get("part") == "leader"), None),
        what=lambda: f"a leader of the session log: {[session_log(node) for node in nodes]}",
    )


def wait_for_equal_stores(cores: list[Sluice], deadline: float = 30) -> None:
    """Until the cores have applied the same entries. Their hashes must then be equal."""
    found: list[dict] = []

    def are_level() -> bool:
        found[:] = cores[0].ask("cluster check")["session_log"]
        known = [entry for entry in found if entry["digest"]]
        return len(known) == len(cores) and len({entry["applied"] for entry in known}) == 1

    wait_for(are_level, deadline, lambda: f"equal stores: {found}\n{logs(cores)}")
    assert len({entry["digest"] for entry in found}) == 1, found


def logs(nodes: list[Sluice]) -> str:
    return "\n".join(f"--- {name(node)}\n{node.output[-2500:]}" for node in nodes)


def leave_session(node: Sluice, topic: str) -> str:
    """Returns the client identifier of a new session whose client has gone."""
    with Client(node.port, unique("away"), **PERSISTENT) as client:
        client.subscribe(topic, qos=2)
        client.disconnect()
    return client.client_id


def publish(node: Sluice, topic: str, payloads: list[bytes], retain: bool = False) -> None:
    """With QoS 1. Each must be accepted."""
    with Client(node.port, unique("pub"), version=5) as client:
        for start in range(0, len(payloads), 50):
            identifiers = []
            for payload in payloads[start : start + 50]:
                identifiers.append(client.identifier())
                target = f"{topic}/{payload.decode()}" if retain else topic
                client.send(client.publish_packet(target, payload, 1, retain, identifiers[-1]))
            codes = {client.reply(PUBACK, identifier)[:1] for identifier in identifiers}
            assert all(code < b"\x80" for code in codes), f"{codes}\n{node.output}"


def resume(node: Sluice, client_id: str, count: int) -> list[bytes]:
    """Returns the payloads of the session's first `count` messages, which must be all that it has."""
    with Client(node.port, client_id, **PERSISTENT) as client:
        assert client.session_present
        payloads = [message.payload for message in client.receive(count)]
        client.nothing_came(unique("none"))
    return payloads


def destroy(node: Sluice) -> None:
    node.kill()
    shutil.rmtree(node.data)


class Site:
    """Three cores and a replicant behind nginx, whose port is `port`."""

    def __init__(self, cores: list[Sluice], replicant: Sluice):
        self.cores, self.replicant, self.nodes = cores, replicant, [*cores, replicant]
        for node in self.nodes[1:]:
            node.ask("cluster join", cores[0].mesh, timeout=60)
        wait_for_nodes(self.nodes, len(cores))
        servers = "".join(f"server 127.0.0.1:{node.port} max_fails=0; " for node in self.nodes)
        self.proxy = Nginx(
            "stream { upstream sluice { " + servers + "} server { listen 127.0.0.1:{port}; proxy_pass sluice; } }"
        )
        self.port = self.proxy.port

    def pick(self, part: str) -> Sluice:
        """The `leader` of the session log, a `follower` or the `replicant`."""
        if part == "replicant":
            return self.replicant
        leader = log_leader(self.cores)
        return leader if part == "leader" else next(core for core in self.cores if core is not leader)

    def without(self, node: Sluice) -> list[Sluice]:
        """The other nodes, cores first."""
        return [other for other in self.nodes if other is not node]

    def logs(self) -> str:
        return logs(self.nodes)

    def wait_until_whole(self) -> None:
        wait_for_nodes(self.nodes, len(self.cores))
        wait_for_equal_stores(self.cores)

    def rejoin(self, node: Sluice) -> None:
        """Starts a wiped node and has it join. Until its next start it listens on a port that nginx does not know.

        Before the join it is a cluster of its own, in which a client would find no session.
        """
        text = node.config.read_text()
        node.config.write_text(text.replace(f'"127.0.0.1:{node.port}"', f'"127.0.0.1:{free_port()}"'))
        node.start(60)
        node.ask("cluster join", self.without(node)[0].mesh, timeout=60)
        node.config.write_text(text)
        wait_for_nodes(self.nodes, len(self.cores))

    # Each fault is in force inside its `with` block, and is repaired after it.

    @contextlib.contextmanager
    def killed(self, node: Sluice) -> Iterator[None]:
        node.kill()
        yield
        node.start(60)

    @contextlib.contextmanager
    def wiped(self, node: Sluice) -> Iterator[None]:
        destroy(node)
        yield
        self.rejoin(node)
        node.terminate()
        node.start(60)

    @contextlib.contextmanager
    def frozen(self, node: Sluice) -> Iterator[None]:
        with node.stopped():
            yield

    @contextlib.contextmanager
    def cut_off(self, node: Sluice) -> Iterator[None]:
        separate([node], self.without(node), "silent")
        yield
        heal(self.nodes)

    @contextlib.contextmanager
    def full_disk(self, node: Sluice) -> Iterator[None]:
        """For a node whose data directory is a small file system."""
        filler = node.data / "filler"
        fill(filler)
        # A leader without room refuses writes until another core leads.
        others = [core for core in self.cores if core is not node]
        leader = log_leader(others)
        wait_for_session_log([leader], len(self.cores))
        # More than fits into the files that Raft has made ahead.
        with Client(leader.port, unique("bulk"), **PERSISTENT) as client:
            client.subscribe(client.client_id, qos=1)
            for _ in range(32):
                assert client.publish(client.client_id, bytes(500_000), qos=1) == 0, self.logs()
                client.message()
        yield
        filler.unlink()


class WatchfulClient(Client):
    """Gives up a connection on which the broker is silent, as a client with a short keep-alive does."""

    PING_AFTER, GIVE_UP_AFTER = 1.0, 3.0

    def __init__(self, port: int, client_id: str):
        super().__init__(port, client_id, connect=False)
        self.heard_at = time.monotonic()
        self.may_ping = False

    def read(self, timeout: float) -> bool:
        if super().read(min(timeout, 0.1)):
            self.heard_at, self.may_ping = time.monotonic(), True
            return True
        silence = time.monotonic() - self.heard_at
        if silence > self.GIVE_UP_AFTER:
            raise Closed("the broker is silent")
        if silence > self.PING_AFTER and self.may_ping:
            self.may_ping = False
            self.send(packet(PINGREQ, 0, b""))
        return False


class FailingOver(Persistent):
    """Connects to its node first, and through `proxy_port` after that is set."""

    proxy_port: int | None = None

    def connect(self) -> Client:
        client = WatchfulClient(self.proxy_port or self.broker.port, self.client_id)
        client.incoming_qos2 = self.incoming
        try:
            client.send(client.connect_packet(False, 60))
            client.finish_connect()
        except BaseException:
            client.close()
            raise
        self.connections += 1
        self.absent += self.connections > 1 and not client.session_present
        return client


class Sender(FailingOver, Publisher):
    pass


class Receiver(FailingOver, Subscriber):
    def __init__(self, node: Sluice, topic: str):
        super().__init__(node, unique("sub"), topic, 2)
        self.numbers: dict[str, list[int]] = defaultdict(list)
        with Client(node.port, self.client_id, clean=False) as client:
            client.subscribe(topic, qos=2)
            client.disconnect()
        self.connections = 1

    def take_messages(self, client: Client) -> None:
        while client.messages:
            message = client.messages.popleft()
            self.numbers[message.topic].append(int(message.payload[:12]))


class Load:
    """Publishers with QoS 1 and 2 and a subscriber on `victim` and on another node, and a subscriber that is away."""

    def __init__(self, site: Site, victim: Sluice):
        self.site, topic = site, unique("load")
        homes = (victim, site.without(victim)[0])
        self.receivers = [Receiver(node, f"{topic}/#") for node in homes]
        self.away = Receiver(victim, f"{topic}/#")
        self.senders = [
            Sender(node, unique("pub"), f"{topic}/{number}/{qos}", qos, rate=100, window=20)
            for number, node in enumerate(homes)
            for qos in (1, 2)
        ]
        self.clients = [*self.senders, *self.receivers, self.away]

    def __enter__(self) -> "Load":
        for client in (*self.receivers, *self.senders):
            client.start()
        try:
            self.wait_for_progress()
        except BaseException:
            self.__exit__()
            raise
        for client in self.clients:
            client.proxy_port = self.site.port
        return self

    def __exit__(self, *_: object) -> None:
        for client in self.clients:
            client.ending.set()

    def wait_for_progress(self, receivers: list[Receiver] | None = None) -> None:
        """Until each publisher has had later messages acknowledged, and these subscribers have received them."""
        goals = {sender: sender.next + 10 for sender in self.senders}

        def behind() -> list[str]:
            found = [sender.topic for sender, goal in goals.items() if len(sender.acknowledged) <= goal]
            for receiver in receivers or self.receivers:
                if any(goal not in receiver.numbers[sender.topic] for sender, goal in goals.items()):
                    found.append(receiver.client_id)
            return found

        wait_for(lambda: not behind(), 40, lambda: f"progress of {behind()}\n{self.site.logs()}")

    def finish(self) -> int:
        """All messages must arrive in order, and those with QoS 2 once. Returns how many there were."""
        for sender in self.senders:
            sender.finishing.set()
        for sender in self.senders:
            sender.finish()
        self.away.start()
        for receiver in (*self.receivers, self.away):
            self._check(receiver)
        assert [client.absent for client in self.clients] == [0] * len(self.clients), "a session was not present"
        for client in self.clients:
            client.end()
            # Clean Start ends the session.
            Client(self.site.port, client.client_id).disconnect()
        return sum(sender.next for sender in self.senders)

    def _check(self, receiver: Receiver) -> None:
        def missing() -> dict[str, list[int]]:
            gaps = {s.topic: sorted(set(range(s.next)) - set(receiver.numbers[s.topic])) for s in self.senders}
            return {topic: numbers[:10] for topic, numbers in gaps.items() if numbers}

        wait_for(lambda: not missing(), 30, lambda: f"{missing()} for {receiver.client_id}\n{self.site.logs()}")
        receiver.end()
        for sender in self.senders:
            numbers = receiver.numbers[sender.topic]
            assert list(dict.fromkeys(numbers)) == list(range(sender.next)), f"{sender.topic} is out of order"
            doubled = [number for number, times in Counter(numbers).items() if times > 1]
            assert sender.qos == 1 or not doubled, f"{sender.topic}: {doubled} came twice\n{self.site.logs()}"
