"""Readers of a stream on three core nodes are compared with what was acknowledged."""

import datetime
import random
import time

import pytest

from support.archive import archives, query
from support.barrier import wait_until_settled
from support.cluster import cores, join, name, wait_for_nodes
from support.mqtt import Client, Closed
from support.streams import PahoReader, history, payloads
from support.waiting import wait_for

CHATS = 3


def streaming(cluster, **keys):
    nodes = cores(cluster, "n1", "n2", "n3")
    flow = {"trigger": "chat/#", "stream": True, "rotate": {"size": "16KB"}, **keys}
    nodes[0].write_rules("archive.yaml", archives(flow=flow)["archive.yaml"])
    nodes[0].ask("rules reload")
    wait_until_settled(nodes)
    return nodes


class Story:
    """Publishers and readers that change nodes. A payload is a chat's number and the message's."""

    def __init__(self, nodes, seed, closing):
        self.chance, self.running = random.Random(seed), list(nodes)
        # By chat: the payloads that were acknowledged, with their nodes and times.
        self.sent = [{} for _ in range(CHATS)]
        self.readers = [
            closing(PahoReader("all", "$stream/flow/chat/#")),
            closing(PahoReader("one", "$stream/flow/chat/1")),
            closing(PahoReader("session", "$stream/flow/chat/+", is_persistent=True)),
        ]

    def publish(self, chat):
        node = self.chance.choice(self.running)

        def connect():
            try:
                return Client(node.port, f"customer-{chat}")
            except (AssertionError, Closed):  # The session log is electing a leader.
                return None

        publisher = wait_for(connect)
        began = time.time()
        batch = [f"{chat} {len(self.sent[chat]) + offset}" for offset in range(self.chance.randint(1, 20))]
        publisher.publish_all(f"chat/{chat}", batch, qos=1)
        self.sent[chat] |= dict.fromkeys(batch, (node, began, time.time()))
        publisher.disconnect()

    def move(self, reader):
        wait_for(lambda: reader.connect(self.chance.choice(self.running)))

    def run(self, steps):
        for _ in range(steps):
            self.publish(self.chance.randrange(CHATS))
            if self.chance.random() < 0.3:
                self.move(self.chance.choice(self.readers))

    def wanted(self, reader):
        return {payload for chat in ([1] if reader.client_id == "one" else range(CHATS)) for payload in self.sent[chat]}

    def wait_for_readers(self):
        for reader in self.readers:
            if not (reader.client and reader.client.is_connected()):
                self.move(reader)
            wanted = self.wanted(reader)
            wait_for(lambda: wanted <= set(reader.payloads), 60, lambda: sorted(wanted - set(reader.payloads)))  # noqa: B023

    def check(self, received, late):
        """Each chat is whole and in order. In `late`, each killed node's messages have their own order."""
        for sent in self.sent:
            own = [payload for payload in received if payload in sent]
            for group in (set(sent).difference(*late), *late) if own else ():
                assert [found for found in own if found in group] == [found for found in sent if found in group]


@pytest.mark.failure_detection
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(2, 12))])
def test_readers_get_what_was_acknowledged_through_moves_kills_and_retention(cluster, client, closing, seed):
    nodes = streaming(cluster)
    story = Story(nodes, seed, closing)
    story.run(60)
    story.wait_for_readers()
    for reader in story.readers:
        story.check(list(dict.fromkeys(reader.payloads)) if reader.is_persistent else reader.payloads, [])
        assert reader.gaps == []

    late = []
    for _ in range(2):
        delivered = story.wanted(story.readers[0])
        story.run(15)
        victim = story.readers[-1].node
        victim.kill()
        story.running.remove(victim)
        late.append({key for sent in story.sent for key, (node, *_) in sent.items() if node is victim} - delivered)
        for reader in story.readers:
            if reader.node is victim:
                story.move(reader)
        story.run(15)
        # The other nodes' messages do not wait for it.
        for reader in story.readers:
            wait_for(lambda: story.wanted(reader) - late[-1] <= set(reader.payloads), 60)  # noqa: B023
            wait_for(lambda: any(gap["cause"] == "node_down" for gap in reader.gaps))  # noqa: B023
        story.running.append(victim.start())
        wait_for_nodes(nodes, 3)
        story.run(15)
        story.wait_for_readers()
    for reader in story.readers:
        received = list(dict.fromkeys(reader.payloads))
        assert reader.is_persistent or len(received) == len(reader.payloads)
        assert set(received) == story.wanted(reader)
        story.check(received, late)
        assert {gap["cause"] for gap in reader.gaps} <= {"node_down", "queued"}
    everything, gaps = history(client(nodes[0], version=5), "$stream/flow/chat/#")
    assert gaps == []
    story.check(payloads(everything), [])

    # Retention deletes files that a reader which is offline has not read.
    offline = story.readers[0]
    offline.close()
    for _ in range(60):
        story.publish(0)
    flow = {"trigger": "chat/#", "stream": True, "retention": {"max_bytes": "4KB"}}
    nodes[0].write_rules("archive.yaml", archives(flow=flow)["archive.yaml"])
    unread = sorted(story.wanted(offline) - set(offline.payloads), key=lambda payload: int(payload.split()[1]))
    wait_for(lambda: unread[0] not in {row["payload"] for row in query(nodes[0], "--topic", "chat/0")}, 60)
    offline.gaps.clear()
    story.move(offline)
    story.publish(1)
    wait_for(lambda: list(story.sent[1])[-1] in offline.payloads)
    periods = [
        [datetime.datetime.fromisoformat(gap[end]).timestamp() for end in ("since", "until")] for gap in offline.gaps
    ]
    missing = set(unread) - set(offline.payloads)
    assert missing and len(set(offline.payloads)) == len(offline.payloads)
    for payload in missing:
        _, began, ended = story.sent[0][payload]
        assert any(since <= ended and began <= until for since, until in periods), (payload, offline.gaps)


@pytest.mark.failure_detection
def test_messages_that_only_a_removed_replicant_had_are_a_gap(cluster, client):
    [core, *_] = streaming(cluster, copies=1)
    replicant = cluster("r", role="replicant")
    join(replicant, core)
    reports = core.data / "archive-copies/.reports"
    wait_for(lambda: any(name(replicant) in report.read_text() for report in reports.glob("*.json")))
    began = time.time()
    client(replicant).publish_all("chat/1", ["lost"], qos=1)
    ended = time.time()
    replicant.kill()
    client(core).publish_all("chat/1", ["kept"], qos=1)

    def read():
        with client(core, version=5) as reader:
            messages, gaps = history(reader, "$stream/flow/chat/#")
        assert payloads(messages) == ["kept"]
        return gaps

    # If the replicant has reported its file, that is a second gap.
    assert {gap["cause"] for gap in read()} == {"node_down"}
    wait_for(lambda: core.ctl("cluster", "force-leave", name(replicant), check=False).returncode == 0)
    wait_for(lambda: all(gap["cause"] == "node_lost" and gap["until"] for gap in read()))
    periods = [[datetime.datetime.fromisoformat(gap[end]).timestamp() for end in ("since", "until")] for gap in read()]
    # The message's time lies between the two, and a gap's ends are whole milliseconds.
    assert any(since <= ended and began <= until + 0.001 for since, until in periods), periods
