"""Which thread works on a message that goes from one shard to another. Clients are dealt to the shards in turn."""

import os
import re
import time
from pathlib import Path

from support.mqtt import unique
from support.rule_texts import file_rule, sink_lines
from support.waiting import repeat, wait_for

MESSAGES = 40
TWO = {"node": {"shards": 2}}


def slow_rule(source: str) -> dict:
    """Takes some milliseconds each time."""
    return {"slow.yaml": f"""version: 1
rules:
  slow:
    sql: SELECT 1 as one FROM "{source}" WHERE sha256(pad(payload, 3000000)) = 'x'
    actions: []
"""}


def sleeps(broker) -> list[int]:
    """How often each shard's thread has gone to sleep."""
    counts = {}
    for task in Path(f"/proc/{broker.pid}/task").iterdir():
        try:
            status = (task / "status").read_text()
        except (FileNotFoundError, ProcessLookupError):  # a thread of a pool that has just ended
            continue
        if found := re.match(r"Name:\s*shard-(\d+)", status):
            counts[int(found[1])] = int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.M)[1])
    return [counts[shard] for shard in sorted(counts)]


def wakes_both(broker, send, pause: float) -> bool:
    """Whether most of some messages, sent one after the other, wake the threads of both shards."""
    before = sleeps(broker)
    for _ in range(MESSAGES):
        time.sleep(pause)
        send()
    return min(now - then for now, then in zip(sleeps(broker), before)) > MESSAGES / 2


def leave_session(broker, client, topic) -> str:
    name = unique()
    absent = client(broker, name, clean=False)
    absent.subscribe(topic, qos=1)
    absent.disconnect()
    return name


def test_a_trickle_wakes_no_second_thread(sluice, client, topic):
    """To wake one costs more than all else that is done for a message."""
    broker, sent = sluice(TWO), []
    name, publisher = leave_session(broker, client, topic), client(broker)

    def send():
        sent.append(b"%d" % len(sent))
        publisher.publish(topic, sent[-1], qos=1)

    # A thread that the system has held up wakes the other one for a while.
    wait_for(lambda: len(sent) < 900 and not wakes_both(broker, send, pause=0.01), 20, "messages that one thread is enough for")
    broker.kill()
    broker.start()
    assert [message.payload for message in client(broker, name, clean=False).receive(len(sent))] == sent


def test_a_busy_shard_does_not_take_on_the_work_of_another(sluice, client, topic):
    """Or a second core would be of no use just when it is needed."""
    broker = sluice(TWO, rules=slow_rule("#"))
    subscriber, publisher = client(broker), client(broker)
    subscriber.subscribe(topic)
    wait_for(lambda: wakes_both(broker, lambda: publisher.publish(topic, b"x", qos=1), pause=0), what="messages that wake both threads")


def test_what_takes_long_is_left_to_its_own_shard(sluice, client, topic):
    """The clients of the publisher's shard would wait for it."""
    broker = sluice(TWO, rules=slow_rule("$events/message_delivered"))
    subscriber, publisher = client(broker), client(broker)
    subscriber.subscribe(topic)

    def send():
        publisher.publish(topic, b"x")
        subscriber.receive(1)

    wait_for(lambda: wakes_both(broker, send, pause=0.01), what="messages that wake both threads")


def test_rows_that_a_stand_in_has_left_do_not_wait_for_the_sleeping_shards_timer(sluice, client, topic):
    """After a burst a shard gathers rows for some milliseconds. Its timer comes twice a second."""
    rules = {"burst.yaml": file_rule("burst", "burst"), "delivered.yaml": file_rule("delivered", "$events/message_delivered")}
    broker = sluice(TWO, rules=rules)
    subscriber, publisher = client(broker), client(broker)
    subscriber.subscribe(topic)

    def deliver(done):
        subscriber.send(subscriber.publish_packet("burst", b"x") * 20)
        subscriber.ping()
        publisher.publish(topic, b"x")
        wait_for(lambda: len(sink_lines(broker.folder, "delivered")) > done, 10, "the row")

    repeat(deliver, 60, "rows")
    assert len(sink_lines(broker.folder, "delivered")) == 60


def test_the_number_of_shards_follows_the_cpu_affinity(sluice):
    broker = sluice(wrapper=["taskset", "-c", str(min(os.sched_getaffinity(0)))])
    assert len(sleeps(broker)) == 1
