"""Messages share replicated commits under steady load. A long window makes that countable."""

import time

from support.cluster import cores, session_log
from support.mqtt import PUBACK, Client
from support.waiting import wait_for

CONFIG = {"cluster": {"commit_window": "40ms"}, "mqtt": {"max_mqueue_len": "infinity"}}
ROUND = 100


def test_steady_messages_share_commits_and_survive_the_leader(cluster):
    nodes = cores(cluster, "n1", "n2", "n3", config=CONFIG)
    leader = next(node for node in nodes if session_log(node)["part"] == "leader")
    follower = next(node for node in nodes if node is not leader)
    with Client(follower.port, "offline", clean=False) as subscriber:
        subscriber.subscribe("t", qos=1)
        subscriber.disconnect()
    sent = []

    def commits_of_a_round(publisher) -> int:
        before = session_log(leader)["applied"]
        for _ in range(ROUND):
            sent.append(len(sent) + 1)
            publisher.send(publisher.publish_packet("t", str(sent[-1]), qos=1, identifier=sent[-1]))
            time.sleep(0.004)  # the load's rate: each message arrives by itself
        # Nothing follows the last ones, so only the window's end sends them.
        for number in sent[-ROUND:]:
            publisher.reply(PUBACK, number)
        return session_log(leader)["applied"] - before

    # The clients above waited for each answer, which has paused the pacing.
    with Client(follower.port, "steady") as publisher:
        wait_for(lambda: commits_of_a_round(publisher) < ROUND / 3, 20, "shared commits")

    leader.kill()
    with Client(follower.port, "offline", clean=False) as subscriber:
        assert [int(message.payload) for message in subscriber.receive(len(sent))] == sent
