"""One function per fate. It plants messages on its topic, and writes down what clients and the receiver saw of them.

A generator yields the phase in which it continues. All traces are compared with the truth after each phase.
"""

import json
import time
from collections.abc import Callable, Iterator
from enum import IntEnum

from ..barrier import wait_until_settled
from ..cluster import name, status
from ..mqtt import Client, Will
from ..waiting import wait_for
from .world import MAX_PACKET_SIZE, MESSAGE_EXPIRY, Planted, World

MAX_QUEUED, MAX_DELAYED, MAX_PACKET = 3, 8, 4096
NO_LOCAL = 0x04
CONFIG = {
    "node": {"shards": 2},
    "mqtt": {"max_mqueue_len": MAX_QUEUED, "max_awaiting_rel": 1, "max_packet_size": MAX_PACKET},
    "delayed": {"max_delayed_messages": MAX_DELAYED},
    "authorization": {
        "no_match": "allow",
        "sources": [
            {"type": "file", "rules": [{"permission": "deny", "action": "publish", "topics": ["fate/denied"]}]}
        ],
    },
}


class Phase(IntEnum):
    STOPPED = 1  # The victim has stopped gracefully, and has started again.
    DOWN = 2  # It has been killed. Traces are not compared.
    CRASHED = 3  # It has started again.


Phases = Iterator[Phase]
FATES: list[Callable[[World, str], Phases | None]] = []


def fate(function: Callable[[World, str], Phases | None]) -> Callable[[World, str], Phases | None]:
    """Its topic is `fate/` and its name."""
    FATES.append(function)
    return function


def answer(request, _) -> int:
    return {"/refuses": 400, "/unavailable": 503}.get(request.path, 200)


def rules(url: str) -> dict:
    def rule(topic: str, path: str, select: str = "id, payload", rest: str = "", **options) -> dict:
        action = {"webhook": {"url": f"{url}/{path}", "retry": {"initial": "1h", "max": "1h"}}}
        if when := options.pop("when", None):
            action["when"] = when
        return {"sql": f'SELECT {select} FROM "{topic}" {rest}', "actions": [action], **options}

    window = {
        "select": "count(*) AS n, window_start() AS since, window_end() AS until",
        "rest": "GROUP BY tumblingwindow(ss, 1)",
    }
    return {
        "version": 1,
        "archive": {"flow": {"trigger": "fate/#", "deliveries": ["fate/#"]}},
        "payloads": {"strict": {"topics": "fate/validation_failed", "format": "json", "on_invalid": "reject"}},
        "message_transformation": {
            "transformations": [
                {
                    "name": "stamp",
                    "topics": "fate/transformation_failed",
                    "failure_action": "drop",
                    "operations": [{"key": "payload.by", "value": "clientid"}],
                }
            ]
        },
        "rules": {
            "passes": rule("fate/through_rules", "passes"),
            "filters": rule("fate/through_rules", "never", rest="WHERE payload = 'other'"),
            "skips": rule("fate/through_rules", "never", when="payload = 'other'"),
            "fails": rule("fate/through_rules", "never", select="1 div (qos - qos) AS n"),
            "refused": rule("fate/through_rules", "refuses"),
            "waits": rule("fate/through_rules", "unavailable"),
            "changes": rule(
                "fate/held_back", "changes", select="payload", on_change="payload", state={"scope": "node"}
            ),
            "suppresses": rule("fate/suppressed", "suppresses", suppress={"for": "1h"}),
            "counts": rule("fate/counted", "counts", **window),
            "late": rule("fate/late", "never", **window, window={"time": "payload.ts"}),
            "consumes": rule("fate/consumed", "consumes", consume=True),
            "outside": rule("outside/#", "outside"),
            "forwards": {
                "sql": 'SELECT payload FROM "fate/republished"',
                "actions": [{"republish": {"topic": "fate/republished/child", "payload": "${payload}"}}],
            },
        },
    }


def take(client: Client, message: Planted) -> None:
    """The client receives the message."""
    received = client.message()
    assert received.payload.decode() == message.payload
    message.has("subscriber", client.client_id, "delivered")
    if received.qos and client.acknowledge:
        message.has("subscriber", client.client_id, "acknowledged")
    client.ping()


def unacknowledged(world: World, topic: str, **options) -> tuple[Client, Planted]:
    client = world.subscriber(topic, acknowledge=False, **options)
    message = world.publish(topic).published()
    take(client, message)
    return client, message


def forwarded(message: Planted) -> Planted:
    return message.has("subscriber", "", "none")


# ---------------------------------------------------------------- subscribers


@fate
def delivered(world: World, topic: str) -> None:
    clients = [world.subscriber(topic, qos=qos, expiry=world.random.choice([0, 3600])) for qos in (0, 1)]
    for qos in (0, 1, 2):
        message = world.publish(topic, qos=qos).published()
        for client in clients:
            take(client, message)
    for client in clients:
        client.disconnect()


@fate
def no_subscribers(world: World, topic: str) -> None:
    world.publish(topic, qos=world.random.randrange(3)).published().dropped("no_subscribers")


@fate
def shared(world: World, topic: str) -> None:
    members = [world.subscriber(f"$share/group/{topic}") for _ in range(2)]
    message = world.publish(topic).published()
    take(wait_for(lambda: next((each for each in members if each.read(0) and each.messages), None)), message)
    for member in members:
        member.disconnect()


@fate
def queued(world: World, topic: str) -> Phases:
    subscriber = world.offline_subscriber(topic)
    message = world.publish(topic).published().has("subscriber", subscriber, "queued")
    yield Phase.CRASHED
    world.check(message)
    take(world.client(subscriber, expiry=3600), message.lost("subscriber", "queued"))


@fate
def in_flight(world: World, topic: str) -> None:
    client, message = unacknowledged(world, topic, expiry=3600)
    client.disconnect()
    message.has("subscriber", client.client_id, "in flight")


@fate
def queue_full(world: World, topic: str) -> None:
    subscriber = world.offline_subscriber(topic)
    world.publish(topic).published().dropped("queue_full", subscriber)
    for _ in range(MAX_QUEUED):
        world.publish(topic).published().has("subscriber", subscriber, "queued")


@fate
def expired(world: World, topic: str) -> Phases:
    absent, returning = world.offline_subscriber(topic), world.offline_subscriber(topic)
    message = world.publish(topic, properties={MESSAGE_EXPIRY: 1}).published()
    message.has("subscriber", absent, "expired", "in_queue").has("subscriber", returning, "expired", "in_queue")
    yield Phase.STOPPED
    client = world.client(returning, expiry=3600)
    message.lost("subscriber", "expired").has("subscriber", absent, "expired", "in_queue").dropped("expired", returning)
    world.check(message)
    client.disconnect()
    assert not client.messages


@fate
def no_local(world: World, topic: str) -> None:
    client = world.client()
    client.subscribe(topic, qos=1, options=NO_LOCAL)
    message = world.plant(topic, client.client_id).published().dropped("no_local", client.client_id)
    client.publish(topic, message.payload, qos=1)
    client.disconnect()


@fate
def too_large(world: World, topic: str) -> None:
    client = world.subscriber(topic, properties={MAX_PACKET_SIZE: 200})
    world.check(world.publish(topic, "x" * 300).published().dropped("too_large", client.client_id))
    client.disconnect()


@fate
def qos0_not_queued(world: World, topic: str) -> None:
    node = world.node()
    node.ask("conf set", "mqtt.mqueue_store_qos0", "false")
    subscriber = world.offline_subscriber(topic, node)
    world.check(world.publish(topic, qos=0).published().dropped("qos0_msg", subscriber))
    node.ask("conf set", "mqtt.mqueue_store_qos0", "true")
    wait_until_settled(world.nodes)


@fate
def session_expired(world: World, topic: str) -> None:
    client, message = unacknowledged(world, topic, expiry=1)
    client.disconnect()
    message.dropped("session_expired", client.client_id)


@fate
def session_ended(world: World, topic: str) -> None:
    client, message = unacknowledged(world, topic)
    client.disconnect()
    message.dropped("session_ended", client.client_id)


@fate
def clean_start(world: World, topic: str) -> None:
    subscriber = world.offline_subscriber(topic)
    world.publish(topic).published().dropped("clean_start", subscriber)
    world.client(subscriber).disconnect()


@fate
def kicked(world: World, topic: str) -> None:
    subscriber = world.offline_subscriber(topic)
    world.publish(topic).published().dropped("kicked", subscriber)
    world.node().api.delete(f"clients/{subscriber}")


@fate
def banned(world: World, topic: str) -> None:
    client, message = unacknowledged(world, topic, expiry=3600)
    world.node().api.post("banned", {"as": "clientid", "who": client.client_id})
    message.dropped("banned", client.client_id)


# ---------------------------------------------------------------- stops and crashes


@fate
def node_stopped(world: World, topic: str) -> Phases:
    subscriber = world.offline_subscriber(topic, world.victim)
    message = world.publish(topic, qos=0).published().has("subscriber", subscriber, "queued")
    world.check(message)
    yield Phase.STOPPED
    message.lost("subscriber", "queued").dropped("node_stopped", subscriber)


@fate
def lost_in_a_crash(world: World, topic: str) -> Phases:
    yield Phase.STOPPED
    absent, returning = (world.offline_subscriber(topic, world.victim) for _ in range(2))
    online = world.subscriber(topic)
    message = world.publish(topic, qos=0).published()
    take(online, message)
    online.disconnect()
    message.has("subscriber", absent, "queued").has("subscriber", returning, "queued")
    yield Phase.CRASHED
    world.client(returning, expiry=3600).nothing_came("marker")
    message.lost("subscriber", "queued")
    for subscriber in (absent, returning):
        message.has("subscriber", subscriber, "not recorded", "restart")


@fate
def node_down(world: World, topic: str) -> Phases:
    if len(world.nodes) == 1:
        return
    yield Phase.STOPPED
    world.subscriber(topic, node=world.victim)
    yield Phase.DOWN
    node = world.node()
    wait_for(lambda: name(world.victim) in status(node)["stopped_nodes"])
    world.publish(topic, qos=1, node=node).published().dropped("node_down")


# ---------------------------------------------------------------- retained messages and wills


@fate
def retained(world: World, topic: str) -> Phases:
    def retain(level: str, **options) -> Planted:
        return world.publish(f"{topic}/{level}", retain=True, **options).published().dropped("no_subscribers")

    node = world.node()
    retain("a", node=node).has("subscriber", "", "not retained", "replaced")
    retain("b", node=node).has("subscriber", "", "not retained", "removed")
    retain("b", node=node, payload="").has("subscriber", "", "not retained", "empty")
    retain("c", properties={MESSAGE_EXPIRY: 1}).has("subscriber", "", "not retained", "expired")
    latest = retain("a", node=node).has("subscriber", "", "retained", "retained")
    yield Phase.CRASHED
    take(world.subscriber(f"{topic}/#", node=node), latest)


@fate
def will(world: World, topic: str) -> None:
    watcher = world.subscriber(topic)
    message = world.plant(topic, world.name("mortal")).published("will")
    world.client(message.publisher, will=Will(topic, message.payload.encode(), qos=1)).close()
    take(watcher, message)
    watcher.disconnect()


# ---------------------------------------------------------------- delayed messages


def delay(world: World, topic: str, seconds: int, **options) -> Planted:
    """A waiting message has no row, so its id is from the list."""
    node = options.pop("node", None) or world.node()
    message = world.publish(topic, delay=seconds, node=node, **options)
    [message.id] = [each["msgid"] for each in node.ask("delayed list") if each["from_clientid"] == message.publisher]
    return message


@fate
def delayed_waiting(world: World, topic: str) -> None:
    for why, properties in ("waiting", {}), ("expires_first", {MESSAGE_EXPIRY: 1800}):
        message = delay(world, topic, 3600, properties=properties)
        world.check(message.has("received", message.publisher, "delayed", why))
        [step] = world.trace(message)["steps"]
        assert step["until"] - step["time"] == 3_600_000


@fate
def delayed_published(world: World, topic: str) -> None:
    subscriber = world.offline_subscriber(topic)
    message = world.publish(topic, delay=1).published().has("subscriber", subscriber, "queued")
    message.has("received", message.publisher, "delayed")


@fate
def delayed_expired(world: World, topic: str) -> None:
    message = world.publish(topic, delay=1, properties={MESSAGE_EXPIRY: 1}).dropped("expired")
    message.has("received", message.publisher, "delayed")


@fate
def delayed_deleted(world: World, topic: str) -> None:
    node = world.node()
    message = delay(world, topic, 3600, node=node).dropped("deleted")
    message.has("received", message.publisher, "delayed")
    node.ask("delayed delete", message.id)


def revoke_while_delayed(world: World, topic: str, reason: str, revoke: Callable) -> None:
    def is_revoked_in_time(seconds: int) -> bool:
        node = world.node()
        message = world.publish(topic, delay=seconds, node=node).dropped(reason)
        message.has("received", message.publisher, "delayed")
        revoke(node.api, message.publisher)
        if any(each["topic"] == topic for each in node.ask("delayed list")):
            return True
        world.planted.remove(message)
        return False

    assert any(is_revoked_in_time(seconds) for seconds in (1, 4, 16))


@fate
def delayed_banned(world: World, topic: str) -> None:
    revoke_while_delayed(world, topic, "banned", lambda api, who: api.post("banned", {"as": "clientid", "who": who}))


@fate
def delayed_not_authorized(world: World, topic: str) -> None:
    def deny(api, who: str) -> None:
        rules = [{"permission": "deny", "action": "publish", "topic": topic}]
        api.put(f"authorization/sources/built_in_database/rules/clients/{who}", {"rules": rules}, 204)

    revoke_while_delayed(world, topic, "not_authorized", deny)


@fate
def delayed_full(world: World, topic: str) -> None:
    node = world.node()
    client = world.client(node=node)

    def is_refused() -> bool:
        return client.publish(f"$delayed/3600/{topic}", message.payload, qos=1) == 0x97

    message = world.plant(topic, client.client_id).has("received", client.client_id, "refused").dropped("delayed_full")
    assert any(is_refused() for _ in range(2 * MAX_DELAYED))
    client.disconnect()
    world.check(message)
    node.ask("delayed delete", topic)


# ---------------------------------------------------------------- refused messages


@fate
def topic_refused(world: World, topic: str) -> None:
    message = world.publish(f"$delayed/soon/{topic}").dropped("topic_refused")
    message.has("received", message.publisher, "refused")
    assert message.code == 0x90


@fate
def validation_failed(world: World, topic: str) -> None:
    message = world.publish(topic).dropped("validation_failed")
    message.has("received", message.publisher, "refused").has("received", "payload:strict", "invalid", "reject")
    assert message.code == 0x99


@fate
def transformation_failed(world: World, topic: str) -> None:
    message = world.publish(topic).dropped("transformation_failed")
    message.has("received", message.publisher, "refused").has("received", "transformation:stamp", "invalid", "reject")
    assert message.code == 0x83


@fate
def receive_maximum_exceeded(world: World, topic: str) -> None:
    client = world.client()
    message = world.plant(topic, client.client_id).dropped("receive_maximum_exceeded")
    message.has("received", client.client_id, "refused")
    client.send(client.publish_packet("elsewhere", "", 2, identifier=1))
    client.send(client.publish_packet(topic, message.payload, 2, identifier=2))
    assert client.wait_closed()[0] == 0x93


def timeline(world: World, client: Client) -> list[tuple[str, str, str]]:
    return [(row["event"], row["topic"], row["reason"]) for row in world.search(client=client.client_id)["data"]]


@fate
def denied(world: World, topic: str) -> Phases:
    """It gets no id, so its publisher's timeline tells."""
    client = world.client()
    assert client.publish(topic, "x", qos=1) == 0x87
    client.disconnect()
    yield Phase.CRASHED
    assert [row for row in timeline(world, client) if row[1]] == [("client.check_authz_complete", topic, "deny")]


@fate
def oversized(world: World, topic: str) -> Phases:
    """The same."""
    client = world.client()
    client.send(client.publish_packet(topic, "x" * MAX_PACKET))
    assert client.wait_closed()[0] == 0x95
    yield Phase.CRASHED
    assert timeline(world, client) == [("client.connected", "", ""), ("client.disconnected", "", "frame_too_large")]


# ---------------------------------------------------------------- rules


@fate
def through_rules(world: World, topic: str) -> None:
    message = forwarded(world.publish(topic).published())
    for rule, outcome in {
        "passes": "delivered",
        "skips": "skipped",
        "refused": "dead letter",
        "waits": "queued",
    }.items():
        message.has("rule", rule, "passed").has("sink", f"http:{rule}~1", outcome)
    message.has("rule", "filters", "selected nothing").has("rule", "fails", "failed").has(
        "sink", "rule:fails", "dead letter"
    )
    message.id = world.received("passes", payload=message.payload)["id"]
    for path in ("refuses", "unavailable"):
        world.received(path, id=message.id)


@fate
def republished(world: World, topic: str) -> None:
    parent = forwarded(world.publish(topic).published())
    parent.has("rule", "forwards", "passed").has("sink", "republish", "republished")
    child = world.plant(f"{topic}/child", "forwards", parent.payload).published().dropped("no_subscribers")
    world.check(parent, child)
    assert [step.get("message") for step in world.trace(parent)["steps"] if step["stage"] == "sink"] == [child.id]
    assert world.trace(child)["steps"][0]["message"] == parent.id


@fate
def held_back(world: World, topic: str) -> None:
    client = world.client()
    first, second = (world.plant(topic, client.client_id, "same").published() for _ in range(2))
    client.publish_all(topic, ["same"] * 2, qos=1)
    client.disconnect()
    forwarded(first).has("rule", "changes", "passed").has("sink", "http:changes~1", "delivered")
    second.has("rule", "changes", "held back").dropped("no_subscribers")
    rows = wait_for(lambda: len(found := world.search(topic=topic, events=["message.publish"])["data"]) > 1 and found)
    first.id, second.id = (row["id"] for row in rows)


@fate
def consumed(world: World, topic: str) -> Phases:
    message = world.publish(topic).published().has("subscriber", "", "not recorded", "consumed")
    message.has("rule", "consumes", "passed").has("sink", "http:consumes~1", "delivered")
    yield Phase.STOPPED
    message.has("subscriber", "", "not recorded", "restart")


@fate
def disabled_rule(world: World, topic: str) -> None:
    def switch(is_enabled: bool) -> None:
        rule = {"sql": f'SELECT id FROM "{topic}" WHERE qos > 2', "enable": is_enabled}
        world.apply("switched.json", {"rules": {"switched": rule}}, "switched", is_enabled)

    switch(False)
    world.publish(topic).published().has("rule", "switched", "disabled").dropped("no_subscribers")
    switch(True)
    world.publish(topic).published().has("rule", "switched", "selected nothing").dropped("no_subscribers")


@fate
def counted(world: World, topic: str) -> None:
    message = forwarded(world.publish(topic).published())
    message.has("rule", "counts", "passed").has("rule", "counts", "counted", "window").has("rule", "counts", "row")
    message.has("sink", "http:counts~1", "delivered")
    row = world.received("counts", n=1)
    world.check(message)
    [window] = [step["state"] for step in world.trace(message)["steps"] if step["outcome"] == "counted"]
    assert (window["start"], window["end"]) == (row["since"], row["until"])


@fate
def late(world: World, topic: str) -> None:
    message = world.publish(topic, json.dumps({"ts": int(time.time() * 1000) - 600_000})).published()
    message.has("rule", "late", "passed").has("rule", "late", "late", "late").dropped("no_subscribers")


@fate
def suppressed(world: World, topic: str) -> None:
    client = world.client()
    first, second = (world.plant(topic, client.client_id).published() for _ in range(2))
    client.publish_all(topic, [first.payload, second.payload], qos=1)
    client.disconnect()
    forwarded(first).has("rule", "suppresses", "passed").has("rule", "suppresses", "row")
    first.has("sink", "http:suppresses~1", "delivered")
    second.has("rule", "suppresses", "passed").has("rule", "suppresses", "held back").dropped("no_subscribers")
    first.id = world.received("suppresses", payload=first.payload)["id"]


# ---------------------------------------------------------------- messages that no archive has


def unarchived(world: World, topic: str) -> str:
    """Returns the message's id, which the receiver has."""
    message = world.publish(topic)
    world.planted.remove(message)
    return world.received("outside", payload=message.payload)["id"]


def check_gap(world: World, topic: str, identifier: str, cause: str) -> None:
    """Both a search and the message's trace must name the cause."""
    found = world.search(topic=topic)
    assert (found["data"], cause in [gap["cause"] for gap in found["meta"]["coverage"]]) == ([], True), found
    reply = world.node().api.request("GET", f"messages/{identifier}")
    # The trace is found while the webhook's log of requests has the message.
    assert reply.status in (200, 404) and f'"cause":"{cause}"' in reply.text, reply.text
    assert all(step["stage"] == "sink" for step in reply.value.get("steps", []))


@fate
def not_archived(world: World, _: str) -> Phases:
    identifier = unarchived(world, "outside/never")
    yield Phase.CRASHED
    check_gap(world, "outside/never", identifier, "topic_not_recorded")


@fate
def archive_disabled(world: World, _: str) -> Phases:
    def switch(is_enabled: bool) -> None:
        entry = {"trigger": "outside/sometimes", "events": False, "enable": is_enabled}
        world.apply("sometimes.json", {"archive": {"sometimes": entry}}, "sometimes_AR_D", is_enabled)

    switch(True)
    switch(False)
    identifier = unarchived(world, "outside/sometimes")
    switch(True)
    yield Phase.CRASHED
    check_gap(world, "outside/sometimes", identifier, "disabled")
