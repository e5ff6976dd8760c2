"""Several cores send the rows of one replicated webhook. Each has its name as its bearer token."""

import itertools
import json
import time
from collections import defaultdict

import pytest

from support.api import brokers
from support.broker import Refused, Sluice
from support.cluster import KEEPING, TOLERANT, alarms, name, starter, wait_for_nodes
from support.mqtt import PUBACK, Client, unique
from support.replication import log_leader, logs
from support.state import hook, rule_text
from support.waiting import holds_for, wait_for

CORES = {"a", "b", "c"}
KEYS = [f"k{number}" for number in range(30)]


def start_cores(cluster, config_of_first=None) -> list[Sluice]:
    configs = {"a": KEEPING | (config_of_first or {}), "b": KEEPING, "c": KEEPING}
    nodes = [cluster(core, config=config, env={"CORE": core}) for core, config in configs.items()]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_for_nodes(nodes, 3)
    return nodes


def label(node: Sluice) -> str:
    return name(node).split("@")[0]


def sender(request) -> str:
    return request.headers["Authorization"].removeprefix("Bearer ")


def rows_in(request) -> list[tuple[str, int]]:
    body = request.json
    return [(row["key"], row["n"]) for row in (body if isinstance(body, list) else [body])]


def make_rows(numbers, keys=KEYS) -> list[tuple[str, int]]:
    return [(key, number) for number in numbers for key in keys]


def by_key(rows) -> dict[str, list[int]]:
    found = defaultdict(list)
    for key, number in rows:
        found[key].append(number)
    return found


def payload(rows, pad: int = 0) -> str:
    return json.dumps({"rows": [{"key": key, "n": number, "pad": "x" * pad} for key, number in rows]})


class Webhook:
    """A rule of its own with one webhook, and that webhook's receiver. `answer(request)` is the receiver's fault."""

    def __init__(self, nodes: list[Sluice], make_receiver, **keys):
        self.nodes, self.rule, self.edits = nodes, unique("r").replace("-", "_"), 0
        self.sink = f"http:{self.rule}~1"
        self.answer = lambda request: None
        self.receiver = make_receiver(lambda request, number: self.answer(request))
        self.keys = {"url": self.receiver.url, "senders": 3, "order": "key", "order_key": "${key}"}
        self.published: list[tuple[str, int]] = []
        self.edit(**keys)

    def edit(self, **keys) -> None:
        """None removes a key."""
        self.keys = {key: value for key, value in (self.keys | keys).items() if value is not None}
        self.edits += 1
        rule = {
            "description": f"edit {self.edits}",
            "sql": f'FOREACH payload.rows DO item.key AS key, item.n AS n, item.pad AS pad FROM "{self.rule}"',
            "actions": hook(auth={"bearer": "${env:CORE}"}, **self.keys),
        }
        self.nodes[0].ask("rules apply", f"{self.rule}.yaml", rule_text(**{self.rule: rule}))

        def has_edit(node: Sluice) -> bool:
            return (self.rule, rule["description"]) in [(r["id"], r["description"]) for r in node.ask("rules list")]

        wait_for(lambda: all(map(has_edit, self.nodes)), what=lambda: f"the rule\n{logs(self.nodes)}")

    def publish(self, rows, per_message: int = 10, pad: int = 0, client_id: str | None = None, node: int = 0) -> None:
        """Each message is committed before the next."""
        with Client(self.nodes[node].port, client_id or unique()) as publisher:
            for start in range(0, len(rows), per_message):
                publisher.publish(self.rule, payload(rows[start : start + per_message], pad), qos=1)
        self.published += rows

    def show(self, key: str) -> list:
        """What each node says."""
        return [node.ask("sinks show", self.sink).get(key) for node in self.nodes]

    def pause(self) -> None:
        self.nodes[1].ask("sinks pause", self.sink)
        wait_for(lambda: all(self.show("paused")), what="the pause")

    def resume(self) -> None:
        self.nodes[2].ask("sinks resume", self.sink)

    def wait_for_senders(self, count: int) -> "Webhook":
        wait_for(
            lambda: all(len(senders or []) == count for senders in self.show("senders")),
            60,
            lambda: f"{count} senders, have {self.show('senders')}\n{logs(self.nodes)}",
        )
        return self

    def wait_for_backlog(self, count: int) -> None:
        wait_for(
            lambda: set(self.show("cluster_queued")) == {count},
            what=lambda: f"{count} queued rows, have {self.show('cluster_queued')}",
        )

    def count(self, outcome: str) -> int:
        return sum(node.rule(self.rule)[f"actions.{outcome}"] for node in self.nodes)

    def delivered(self) -> list[tuple[str, int]]:
        return [row for request in list(self.receiver.accepted) for row in rows_in(request)]

    def senders(self) -> set[str]:
        """The cores that have delivered rows."""
        return set(map(sender, list(self.receiver.accepted)))

    def wait_for_rows(self, count: int) -> None:
        wait_for(
            lambda: len(set(self.delivered())) >= count,
            60,
            lambda: f"{count} rows, have {len(set(self.delivered()))}\n{logs(self.nodes)}",
        )

    def check_delivery(self, may_repeat: bool = False) -> None:
        """Each published row arrives, in the order of its key, and all requests with it have one id."""
        self.wait_for_rows(len(self.published))
        self.wait_for_backlog(0)
        rows = self.delivered()
        assert by_key(dict.fromkeys(rows) if may_repeat else rows) == by_key(self.published)
        self.check_ids()

    def check_ids(self) -> None:
        ids, contents = {}, {}
        for request in list(self.receiver.seen):
            identifier, rows = request.headers["Webhook-Id"], rows_in(request)
            assert contents.setdefault(identifier, rows) == rows
            assert all(ids.setdefault(row, identifier) == identifier for row in rows), f"{rows} have another id"


@pytest.fixture(scope="module")
def nodes():
    with brokers() as start:
        yield start_cores(starter(start, TOLERANT))


@pytest.fixture
def webhook(nodes, faulty_receiver):
    made = []

    def make(**keys) -> Webhook:
        made.append(Webhook(nodes, faulty_receiver, **keys))
        return made[-1]

    yield make
    # The leader balances busy actions, so this one would make it move a later test's only sender.
    for action in made:
        action.edit(enable=False)


def test_all_cores_send_and_each_client_has_one_sender(webhook):
    action = webhook(order=None, order_key=None).wait_for_senders(3)
    for index, key in enumerate(KEYS):
        action.publish(make_rows(range(6), [key]), per_message=3, client_id=key, node=index % 3)
    action.check_delivery()
    assert action.senders() == CORES
    assert len({(rows_in(request)[0][0], sender(request)) for request in action.receiver.seen}) == len(KEYS)


def test_unordered_rows_are_spread_too(webhook):
    action = webhook(order="none", order_key=None, batch={"max_messages": 100}).wait_for_senders(3)
    numbers = itertools.count(step=500)

    def have_all_sent() -> bool:
        first = next(numbers)
        action.publish(make_rows(range(first, first + 500), ["only"]), per_message=500)
        return action.senders() == CORES

    wait_for(have_all_sent, what=action.senders)
    action.wait_for_rows(len(action.published))
    assert sorted(action.delivered()) == action.published


def test_a_total_order_has_one_sender(webhook):
    action = webhook(order="total", order_key=None).wait_for_senders(1)
    action.publish(make_rows(range(3)))
    action.check_delivery()
    assert action.delivered() == action.published and len(action.senders()) == 1
    action.wait_for_senders(1)


def test_auto_keeps_one_sender_for_few_rows_and_spreads_a_backlog(webhook):
    action = webhook(senders=None, batch={"max_messages": 200}).wait_for_senders(1)
    action.publish(make_rows(range(5)))
    action.check_delivery()
    assert len(action.senders()) == 1

    # The receiver takes one request at a time, and at most 4,000 rows a second, so that the backlog lasts.
    action.answer = lambda request: time.sleep(len(request.json) / 4000)
    numbers = itertools.count(5, step=100)

    def have_all_sent() -> bool:
        if len(action.published) - sum(len(request.json) for request in list(action.receiver.accepted)) < 5000:
            first = next(numbers)
            action.publish(make_rows(range(first, first + 100)), per_message=500)
        return action.senders() == CORES

    wait_for(have_all_sent, 60, lambda: f"three senders, have {action.show('senders')}")
    action.answer = lambda request: None
    action.check_delivery(may_repeat=True)


def stall_one_sender(action: Webhook, victim: Sluice, answer) -> None:
    """Publishes rows, and waits until the victim has had this answer and the other cores have delivered some."""
    action.answer = lambda request: answer if sender(request) == label(victim) else None
    action.publish(make_rows(range(6)))
    wait_for(lambda: label(victim) in map(sender, list(action.receiver.seen)), what="a request of the victim")
    wait_for(lambda: action.senders() == CORES - {label(victim)}, what=action.senders)


@pytest.mark.parametrize("part", ["follower", "leader"])
def test_the_batches_of_a_killed_sender_keep_their_ids(nodes, webhook, part):
    action = webhook(batch={"max_messages": 7}).wait_for_senders(3)
    leader = log_leader(nodes)
    victim = leader if part == "leader" else next(node for node in nodes if node is not leader)
    stall_one_sender(action, victim, 503)
    # These would fit into the batches that the victim has sent.
    action.publish(make_rows(range(6, 8)))
    victim.kill()
    try:
        action.wait_for_rows(len(action.published))
    finally:
        action.answer = lambda request: None
        victim.start(60)
        wait_for_nodes(nodes, 3)
    action.wait_for_senders(3)
    action.publish(make_rows(range(8, 10)))
    action.check_delivery(may_repeat=True)
    assert action.senders() == CORES


def test_a_sender_that_was_frozen_sends_none_of_the_rows_that_it_has_lost(nodes, webhook):
    action = webhook(pool_size=6).wait_for_senders(3)
    victim = next(node for node in nodes if node is not log_leader(nodes))

    def requests_of_victim() -> int:
        return sum(sender(request) == label(victim) for request in list(action.receiver.seen))

    stall_one_sender(action, victim, "hang")
    wait_for(lambda: requests_of_victim() == 2, what="its share of the pool")
    with victim.stopped():
        action.answer = lambda request: None
        action.receiver.release()
        action.wait_for_rows(len(action.published))
    wait_for_nodes(nodes, 3)
    action.wait_for_senders(3).check_delivery()
    assert requests_of_victim() == 2


def test_a_drained_sender_passes_its_rows_on(nodes, webhook):
    action = webhook(batch={"max_messages": 7}).wait_for_senders(3)
    victim = nodes[2]
    stall_one_sender(action, victim, 503)
    victim.ask("node drain")
    try:
        action.publish(make_rows(range(6, 8)))
        action.check_delivery()
        action.wait_for_senders(2)
        assert name(victim) not in action.show("senders")[0]
    finally:
        victim.ask("node undrain")
    action.wait_for_senders(3)


def test_a_core_that_cannot_reach_the_receiver_loses_its_rows_to_the_others(nodes, webhook):
    action = webhook().wait_for_senders(3)
    stall_one_sender(action, nodes[1], "reset")
    action.check_delivery()
    assert action.senders() == {"a", "c"}


def test_a_backlog_follows_an_edit_of_the_url(webhook, faulty_receiver):
    action = webhook().wait_for_senders(3)
    action.answer = lambda request: 503
    action.publish(make_rows(range(4)))
    old = action.receiver
    wait_for(lambda: set(map(sender, list(old.seen))) == CORES, what="a failed request of each core")
    action.receiver = faulty_receiver()
    action.edit(url=action.receiver.url)
    action.publish(make_rows(range(4, 6)))
    action.check_delivery()
    ids = {rows_in(request)[0]: request.headers["Webhook-Id"] for request in action.receiver.seen}
    assert all(ids[rows_in(request)[0]] == request.headers["Webhook-Id"] for request in old.seen)


@pytest.mark.parametrize(
    "earlier", [{"order": "none", "order_key": None}, {"order_key": "${key} ${n}"}], ids=["none", "another key"]
)
def test_a_backlog_follows_an_edit_of_the_order(webhook, earlier):
    action = webhook(**earlier).wait_for_senders(3)
    action.pause()
    action.publish(make_rows(range(6)))
    action.edit(order="key", order_key="${key}")
    action.publish(make_rows(range(6, 8)))
    action.resume()
    action.check_delivery()
    action.wait_for_senders(3)


def test_a_pause_stops_all_senders(webhook):
    action = webhook().wait_for_senders(3)
    action.pause()
    action.publish(make_rows(range(3)))
    action.wait_for_backlog(len(action.published))
    assert action.receiver.seen == []
    action.resume()
    action.check_delivery()
    assert action.senders() == CORES


def test_the_dead_letters_of_all_senders_are_replayed_from_one_node(nodes, webhook):
    action = webhook().wait_for_senders(3)
    action.answer = lambda request: 422
    action.publish(make_rows(range(2)))

    def counts() -> set[int]:
        options = ("--replicated=included", f"--action={action.sink}")
        return {sum(group["count"] for group in node.ask("dlq list", *options)) for node in nodes}

    wait_for(lambda: counts() == {len(action.published)}, what=counts)
    assert set(map(sender, action.receiver.seen)) == CORES
    action.answer = lambda request: None
    assert nodes[1].ctl_json("dlq", "replay", "--action", action.sink)["replayed"] == len(action.published)
    action.check_delivery()
    wait_for(lambda: counts() == {0}, what=counts)


def test_a_rate_limit_is_divided_only_if_one_core_may_not_reach_it(webhook):
    action = webhook(rate_limit="10000/s").wait_for_senders(2)
    action.edit(rate_limit="60/s")
    action.wait_for_senders(1)
    began = time.monotonic()
    action.publish(make_rows(range(4)))
    action.wait_for_rows(len(action.published))
    # A slow machine only raises this bound. The first request waits for nothing, and it may catch up by one.
    assert len(action.receiver.seen) <= 60 * (time.monotonic() - began) + 2
    assert len(action.senders()) == 1


def test_the_senders_share_the_pool(webhook):
    action = webhook(pool_size=6).wait_for_senders(3)
    action.answer = lambda request: "hang"
    action.publish(make_rows(range(2)))
    wait_for(lambda: set(map(sender, list(action.receiver.seen))) == CORES, what="a request of each core")
    holds_for(lambda: len(action.receiver.seen) <= 6, 0.5, "at most six open requests")
    action.answer = lambda request: None
    action.receiver.release()
    action.check_delivery()


@pytest.mark.parametrize("keys", [KEYS, ["only"]], ids=["many keys", "one key"])
@pytest.mark.parametrize("policy", ["drop_oldest", "drop_newest"])
def test_the_senders_share_the_size_limit(webhook, policy, keys):
    action = webhook(buffer={"max_bytes": "64KB", "on_full": policy}).wait_for_senders(3)
    # Only a sender that has started applies the limit.
    action.publish(make_rows([-1]))
    action.check_delivery()
    action.pause()
    # Between 40 and 64 of them fit.
    rows = make_rows(range(120 // len(keys)), keys)
    action.publish(rows[:40], pad=1000)
    wait_for(lambda: action.count("queued") == 40, what="all rows that fit")
    action.publish(rows[40:], per_message=1, pad=1000)

    def counts() -> list[int]:
        return [action.count("queued"), action.count("dropped")]

    wait_for(lambda: sum(found := counts()) == len(rows) and found[0] <= 64, what=counts)
    action.resume()
    wait_for(lambda: len(action.delivered()) + action.count("dropped") == len(action.published), what=counts)
    kept = action.delivered()[len(KEYS) :]
    assert set(kept) >= set(rows[-40:] if policy == "drop_oldest" else rows[:40])
    assert by_key(kept) == by_key(row for row in rows if row in kept)


def test_a_full_buffer_blocks_the_publishers_on_all_nodes(nodes, webhook, client):
    action = webhook(buffer={"max_bytes": "64KB", "on_full": "block"}).wait_for_senders(3)
    action.pause()
    # Each sender's part of these would fit.
    action.publish(make_rows(range(3)), per_message=90, pad=1000)
    wait_for(lambda: all(f"publishers_held:{action.sink}" in alarms(node) for node in nodes), what="a full buffer")
    publishers = [client(node) for node in nodes]
    for core, publisher in zip(sorted(CORES), publishers, strict=True):
        # A client is held from its first message on.
        publisher.publish(action.rule, payload([(core, 0)]), qos=1)
        publisher.send(publisher.publish_packet(action.rule, payload([(core, 1)]), 1, identifier=1000))
        action.published += [(core, 0), (core, 1)]
    holds_for(lambda: not any(publisher.read(0) for publisher in publishers), 0.5, "no acknowledgement")
    action.resume()
    for publisher in publishers:
        publisher.reply(PUBACK, 1000)
    action.check_delivery()


@pytest.mark.parametrize("senders", [0, 8, -1, 1.5, "all", True, [2]])
def test_a_bad_number_of_senders_is_refused(webhook, senders):
    with pytest.raises(Refused, match="senders") as refusal:
        webhook(senders=senders)
    assert "auto" in str(refusal.value) and "unknown" not in str(refusal.value)
