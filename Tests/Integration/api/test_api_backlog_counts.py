"""A backlog's size is right, or shown as unknown, while its action is edited and while its senders change."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.api import serve_cluster
from support.waiting import wait_for

ROWS, DEAD_LETTERS = 20, 3
ACTION = "http:hook~1"


def rules(url, version=0):
    return f"""
rules:
  hook:
    sql: SELECT payload FROM "in"
    actions:
      - webhook: {{url: "{url}", headers: {{x-version: "{version}"}}}}
"""


def counts(node):
    overview = node.api.get("overview")
    return (overview["queued"], overview["dead_letters"]) if overview["is_backlog_known"] else None


@contextlib.contextmanager
def sampled(read):
    """Gives the set of the values that `read` returns during the block."""
    values, ended = set(), threading.Event()

    def sample():
        while not ended.is_set():
            values.add(read())

    with ThreadPoolExecutor(1) as pool:
        sampling = pool.submit(sample)
        try:
            yield values
        finally:
            ended.set()
            sampling.result()


@pytest.fixture
def receiver(faulty_receiver):
    return faulty_receiver(lambda *_: 410)


@pytest.fixture
def nodes(cluster, receiver, client):
    nodes = serve_cluster(cluster, rules={"hook.yaml": rules(receiver.url)})
    publisher = client(nodes[0])
    publisher.publish_all("in", [b"refused"] * DEAD_LETTERS, 1)
    wait_for(lambda: counts(nodes[0]) == (0, DEAD_LETTERS))
    nodes[0].ask("sinks pause", ACTION)
    publisher.publish_all("in", [b"queued"] * ROWS, 1)
    wait_for(lambda: counts(nodes[0]) == (ROWS, DEAD_LETTERS))
    return nodes


def test_an_edit_does_not_hide_the_backlog(nodes, receiver):
    def cluster_queued():
        return nodes[0].ask("sinks show", ACTION)["cluster_queued"]

    wait_for(lambda: cluster_queued() == ROWS)
    with sampled(lambda: counts(nodes[0])) as overviews, sampled(cluster_queued) as sizes:
        for version in range(1, 16):
            nodes[0].write_rules("hook.yaml", rules(receiver.url, version))
            nodes[0].ask("rules reload")
            sizes.add(cluster_queued())
    assert (overviews - {None}, sizes) == ({(ROWS, DEAD_LETTERS)}, {ROWS})


def test_a_lost_quorum_does_not_hide_the_backlog(nodes):
    with sampled(lambda: counts(nodes[0])) as overviews:
        for node in nodes[1:]:
            node.kill()
        wait_for(lambda: nodes[0].api.get("overview")["cluster"]["quorum"] is False and not counts(nodes[0]))
        for node in nodes[1:]:
            node.start()
        wait_for(lambda: counts(nodes[0]), 60)
    assert overviews <= {None, (ROWS, DEAD_LETTERS)}
