"""Long outages on small disks, with default limits: a full queue refuses new messages, and loses no row."""

import contextlib
import itertools
import shutil

import pytest

from support.broker import Sluice
from support.cluster import rule_ids, wait_for_nodes, wait_for_session_log
from support.disk import own_disk
from support.mqtt import PUBACK, Client, Closed, unique
from support.replication import PERSISTENT, leave_session, log_leader, wait_for_equal_stores
from support.waiting import wait_for

QUOTA_EXCEEDED = 0x97
PADDING = "x" * 20_000
MEGABYTE = 1 << 20


class Receiver:
    """It answers 503 while it is down, and keeps only the numbers of the rows that it accepts."""

    def __init__(self, faulty_receiver, is_down: bool):
        self.is_down = is_down
        self.numbers: set[int] = set()
        self.url = faulty_receiver(self._answer).url

    def _answer(self, request, _):
        rows, request.body = request.json, b""
        if self.is_down:
            return 503
        self.numbers.update(row["n"] for row in rows)

    def rule(self, name: str, keys: str = "", sql: str = "") -> str:
        """A rule on the topic `name`. Only the keys that shorten the test differ from the defaults."""
        return f"""
  {name}:
    sql: {sql or f'SELECT payload.n, payload.padding FROM "{name}"'}
    actions:
      - name: {name}
        webhook:
          url: "{self.url}"
          batch: {{max_messages: 20}}
          retry: {{max: 1s}}
          circuit_breaker: {{open_for: 1s}}
          {keys}"""

    def expect(self, numbers: list[int]) -> None:
        """Comes up, and must get exactly these rows."""
        self.is_down = False
        wait_for(lambda: self.numbers >= set(numbers), 120, lambda: f"{len(set(numbers) - self.numbers)} missing rows")
        assert self.numbers == set(numbers)


class Feed:
    """Publishes numbered messages of 20 KB on one topic, and remembers which were acknowledged."""

    def __init__(self, topic: str):
        self.topic = topic
        self.acknowledged: list[int] = []
        self.refused = 0
        self._numbers = itertools.count()

    def packet(self, publisher: Client, qos: int, identifier: int | None = None) -> tuple[int, bytes]:
        number = next(self._numbers)
        payload = f'{{"n":{number},"padding":"{PADDING}"}}'
        return number, publisher.publish_packet(self.topic, payload, qos, False, identifier)

    def offer(self, publisher: Client, count: int = 10) -> bool:
        """Returns whether all were refused."""
        sent, before = {}, self.refused
        for identifier in range(1, count + 1):
            sent[identifier], packet = self.packet(publisher, 1, identifier)
            publisher.send(packet)
        for identifier, number in sent.items():
            reason = (publisher.reply(PUBACK, identifier) or b"\0")[0]
            assert reason in (0, 0x10, QUOTA_EXCEEDED)
            if reason == QUOTA_EXCEEDED:
                self.refused += 1
            else:
                self.acknowledged.append(number)
        return self.refused == before + count

    def fill(self, publisher: Client) -> None:
        wait_for(lambda: self.offer(publisher), 60, f"refusals on {self.topic}")

    def resume(self, publisher: Client) -> None:
        wait_for(lambda: not self.offer(publisher, 1), what=f"an acknowledgement on {self.topic}")


def rule_file(*rules: str) -> dict[str, str]:
    return {"outage.yaml": "version: 2\nrules:" + "".join(rules) + "\n"}


def was_ever_full(node: Sluice) -> bool:
    return "The disk is full" in node.output


@pytest.fixture
def dead(faulty_receiver):
    return Receiver(faulty_receiver, is_down=True)


@pytest.fixture
def healthy(faulty_receiver):
    return Receiver(faulty_receiver, is_down=False)


@pytest.fixture
def disks():
    """Gives a node that has not started a disk of its own: `disks(node, megabytes)`."""
    with contextlib.ExitStack() as stack:
        yield lambda node, megabytes: stack.enter_context(own_disk(node, megabytes))


def test_a_dead_receiver_takes_its_share_of_a_small_disk_and_loses_nothing(disks, sluice, client, dead, healthy):
    broker = disks(sluice(rules=rule_file(dead.rule("orders"), healthy.rule("status")), run=False), 64).start()
    orders, status = Feed("orders"), Feed("status")
    orders.fill(client(broker, version=5))
    assert 12 * MEGABYTE < shutil.disk_usage(broker.data).used < 56 * MEGABYTE
    assert not was_ever_full(broker)
    broker.kill()
    publisher = client(broker.start(), version=5)
    assert orders.offer(publisher)
    status.offer(publisher)
    assert status.refused == 0
    healthy.expect(status.acknowledged)
    dead.expect(orders.acknowledged)
    orders.resume(publisher)
    dead.expect(orders.acknowledged)
    assert not was_ever_full(broker)


def test_max_bytes_alone_refuses_qos_1_and_2_and_drops_only_rows_of_qos_0(sluice, client, dead):
    broker = sluice(rules=rule_file(dead.rule("orders", "buffer: {max_bytes: 1MB}")))
    orders, publisher, subscriber = Feed("orders"), client(broker, version=5), client(broker)
    orders.fill(publisher)
    subscriber.subscribe("orders")
    assert publisher.publish("orders", '{"n": -2}', qos=2) == QUOTA_EXCEEDED
    old = client(broker, version=4)
    with pytest.raises(Closed):
        old.publish("orders", '{"n": -1}', qos=1)
    for _ in range(5):
        publisher.send(orders.packet(publisher, 0)[1])
    assert all(PADDING.encode() in message.payload for message in subscriber.receive(5))
    wait_for(lambda: broker.sink("http:orders~1")["dropped.queue_full"] == 5, what="five counted drops")
    dead.expect(orders.acknowledged)
    orders.resume(publisher)
    dead.expect(orders.acknowledged)
    assert broker.sink("http:orders~1")["dropped.queue_full"] == 5


def test_a_message_that_a_republish_takes_to_a_full_action_is_not_lost(sluice, client, dead):
    forward = """
  forward:
    sql: SELECT payload FROM "inbound"
    actions: [{republish: {topic: orders, payload: "${payload}"}}]"""
    broker = sluice(rules=rule_file(forward, dead.rule("orders", "buffer: {max_bytes: 1MB}")))
    inbound = Feed("inbound")
    inbound.fill(client(broker, version=5))
    dead.expect(inbound.acknowledged)


def test_the_results_of_a_stateful_rule_wait_for_a_full_action(sluice, client, dead):
    sql = 'SELECT payload.n, payload.padding, acc_count(payload.n) OVER (PARTITION BY topic) AS total FROM "orders"'
    broker = sluice(rules=rule_file(dead.rule("orders", "buffer: {max_bytes: 1MB}", sql)))
    orders = Feed("orders")
    orders.fill(client(broker, version=5))
    dead.expect(orders.acknowledged)


def test_a_rule_keeps_every_message_on_which_it_fails(sluice, client, healthy):
    """The messages take 12 MB."""
    sql = 'SELECT payload.n, {} AS checked FROM "orders"'
    broker = sluice(rules=rule_file(healthy.rule("orders", sql=sql.format("json_decode(payload.padding)"))))
    orders, publisher = Feed("orders"), client(broker, version=5)
    for _ in range(60):
        orders.offer(publisher)
    assert (orders.refused, healthy.numbers) == (0, set())
    broker.reload_rules(*rule_file(healthy.rule("orders", sql=sql.format("true"))).popitem())
    broker.ctl("dlq", "replay", "--action", "orders")
    healthy.expect(orders.acknowledged)


def queue_length(node: Sluice, client_id: str) -> int:
    return node.ask("clients show", client_id)["mqueue_len"]


def fetch(node: Sluice, client_id: str, last: int) -> list[int]:
    """Returns the numbers of a session's messages, up to that one."""
    numbers: list[int] = []
    with Client(node.port, client_id, **PERSISTENT) as subscriber:
        while numbers[-1:] != [last]:
            numbers.append(int(subscriber.message().payload.split(b",")[0].removeprefix(b'{"n":')))
    return numbers


@pytest.mark.soak
@pytest.mark.failure_detection
def test_three_cores_outlast_a_dead_receiver_offline_subscribers_and_a_killed_leader(
    disks, cluster, client, dead, healthy
):
    rules = rule_file(dead.rule("orders"), healthy.rule("status"))
    nodes = [disks(cluster(name, rules=rules, run=False), 256).start() for name in ("n1", "n2", "n3")]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_for_nodes(nodes, 3)
    wait_for(lambda: all(rule_ids(node) == ["orders", "status"] for node in nodes))
    victim = log_leader(nodes)
    survivors = [node for node in nodes if node is not victim]
    # Counters end with their process, so a survivor holds the sessions.
    holder = survivors[0]
    back_end = leave_session(holder, "readings")
    devices = [leave_session(holder, "broadcast") for _ in range(130)]
    feeds = [Feed(topic) for topic in ("orders", "status", "readings", "broadcast")]
    orders, status, readings, broadcast = feeds
    publishers = [client(node, unique("pub"), version=5) for node in survivors]
    least_free = 256 * MEGABYTE

    def publish(rounds: int) -> None:
        """Each round offers each feed 200 KB."""
        nonlocal least_free
        for number in range(rounds):
            for feed in feeds:
                feed.offer(publishers[number % 2])
            least_free = min(least_free, *(shutil.disk_usage(node.data).free for node in nodes))
            assert status.refused == readings.refused == broadcast.refused == 0, f"{least_free} bytes were free"

    def dropped() -> int:
        return sum(node.ask("broker metrics")["delivery.dropped.queue_full"] for node in survivors)

    while not (orders.refused and dropped()):
        assert len(status.acknowledged) < 12_000, "the queues have taken more than a disk holds"
        publish(10)
    publish(20)
    assert not was_ever_full(victim)
    victim.kill()
    log_leader(survivors)
    wait_for_session_log(survivors, 3)
    # The victim misses more than the Raft log keeps, so it must copy a store.
    publish(150)
    victim.start(60)
    publish(20)
    wait_for_equal_stores(nodes, 120)
    wait_for_nodes(nodes, 3)
    assert orders.offer(client(victim, version=5))

    lengths = {each: queue_length(holder, each) for each in [back_end, *devices]}
    lost = len(readings.acknowledged) + len(devices) * len(broadcast.acknowledged) - sum(lengths.values())
    wait_for(lambda: dropped() == lost, what=lambda: f"{lost} counted drops, not {dropped()}")
    for client_id, feed in [(back_end, readings), (devices[0], broadcast), (devices[-1], broadcast)]:
        assert lengths[client_id] * len(PADDING) > 16 * MEGABYTE
        assert fetch(victim, client_id, feed.acknowledged[-1]) == feed.acknowledged[-lengths[client_id] :]
    healthy.expect(status.acknowledged)
    dead.expect(orders.acknowledged)
    orders.resume(publishers[0])
    dead.expect(orders.acknowledged)
    wait_for_equal_stores(nodes, 120)
    assert not any(map(was_ever_full, nodes))
    print(
        f"{len(orders.acknowledged)} rows arrived late, {orders.refused} were refused; "
        f"the healthy receiver got {len(status.acknowledged)}; "
        f"the back end kept {lengths[back_end]} messages, and a device {lengths[devices[0]]}; "
        f"at least {least_free // MEGABYTE} MB stayed free"
    )
