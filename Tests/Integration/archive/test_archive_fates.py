"""Plants messages with every fate, stops and kills a node, and compares each trace with the truth.

A seed decides the order of the fates, the nodes of the clients, and the QoS. `FATES_SEED` replays one.
"""

import json
import os
import random
import re

from support.api import serve, serve_cluster
from support.broker import ROOT
from support.cluster import wait_for_nodes
from support.fates.catalog import CONFIG, FATES, Phase, answer, rules
from support.fates.world import World
from support.sizes import SOAK

NOT_PLANTED = {
    "delivery.session_replaced": "it needs a join of two clusters, or a race with a takeover",
    "delivery.refused": "its step is not `dropped`; test_archive_reports.py has it",
}
NOT_ON_ONE_NODE = {"message.node_down"}


def known_reasons() -> set[str]:
    """From the reference, which is generated from the events' declarations, and from the counters' reasons."""
    reference = (ROOT / "docs/reference/events.md").read_text()
    source = (ROOT / "Sources/Broker/Messages/DropReason.swift").read_text()
    reasons = set()
    for kind, cases in zip(("delivery", "message"), source.split("enum MessageDropReason"), strict=True):
        section = reference.split(f"## {kind}.dropped\n")[1].split("\n## ")[0]
        words = re.findall(r"`(\w+)`", re.search(r"^`reason`: (.*)", section, re.MULTILINE)[1])
        reasons |= {f"{kind}.{word}" for word in words + re.findall(r'case \.\w+: "(\w+)"', cases)}
    return reasons


def check_fates(start, client, faulty_receiver) -> World:
    seed = int(os.environ.get("FATES_SEED") or (random.randrange(1 << 32) if SOAK else 1))
    print(f"FATES_SEED={seed}")
    receiver = faulty_receiver(answer)
    nodes = start(config=CONFIG, rules={"fates.json": json.dumps(rules(receiver.url.rstrip("/")))})
    world = World(seed, nodes, receiver, client)
    waiting = {phase: [] for phase in Phase}

    def resume(phases) -> None:
        if phases and (phase := next(phases, None)) is not None:
            waiting[phase].append(phases)

    def enter(phase: Phase) -> None:
        for phases in waiting[phase]:
            resume(phases)

    def restart() -> None:
        world.victim.start()
        if len(nodes) > 1:
            wait_for_nodes(nodes, len(nodes))

    for fate in world.random.sample(FATES, len(FATES)):
        resume(fate(world, f"fate/{fate.__name__}"))
    world.check()

    world.victim.terminate()
    restart()
    enter(Phase.STOPPED)
    world.check()

    world.victim.kill()
    enter(Phase.DOWN)
    restart()
    enter(Phase.CRASHED)
    world.check()
    assert not [request for request in receiver.seen if request.path == "/never"]
    return world


def test_every_fate_on_one_node(sluice, client, faulty_receiver):
    world = check_fates(lambda **options: [serve(sluice, **options)], client, faulty_receiver)
    assert known_reasons() - world.confirmed_reasons == NOT_PLANTED.keys() | NOT_ON_ONE_NODE


def test_every_fate_on_three_nodes(cluster, client, faulty_receiver):
    world = check_fates(lambda **options: serve_cluster(cluster, **options), client, faulty_receiver)
    assert known_reasons() - world.confirmed_reasons == NOT_PLANTED.keys()
