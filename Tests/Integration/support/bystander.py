"""Clients that have done nothing wrong, and what they notice of those that have."""

import threading
import time

from .waiting import HANG_TIMEOUT, wait_for


class Bystander(threading.Thread):
    """Publishes to itself, 50 times a second: QoS 1, each message numbered. What is lost, doubled or out of order fails `stop`."""

    def __init__(self, client, topic: str):
        super().__init__(daemon=True)
        self.client, self.topic = client, topic
        self.delays: list[float] = []  # seconds of a round trip
        self.problem: BaseException | None = None
        self.stopping = threading.Event()
        client.subscribe(topic, qos=1)
        self.has_begun = threading.Event()
        self.start()
        # What follows may be over before the first message.
        assert self.has_begun.wait(HANG_TIMEOUT), "the bystander's first message has not come back"

    def run(self) -> None:
        try:
            while not self.stopping.wait(0.02):
                began, number = time.monotonic(), len(self.delays)
                self.client.publish(self.topic, b"%d" % number, qos=1)
                got = self.client.message()
                assert int(got.payload) == number, f"message {got.payload!r} in place of {number}"
                self.delays.append(time.monotonic() - began)
                self.has_begun.set()
        except BaseException as error:  # noqa: BLE001: raised again by `stop`
            self.problem = error

    def stop(self) -> None:
        self.stopping.set()
        self.join(30)
        assert not self.is_alive(), "the bystander still waits for its message"
        if self.problem:
            raise self.problem

    def wait_for_round_trips(self, count: int) -> None:
        goal = len(self.delays) + count
        wait_for(lambda: len(self.delays) >= goal or self.problem, 60, f"{count} round trips of the bystander")

    def percentile(self, share: float, since: int = 0) -> float:
        """The delay that `share` percent of the round trips stay below, leaving out the first `since`."""
        ordered = sorted(self.delays[since:])
        return ordered[min(len(ordered) - 1, int(len(ordered) * share / 100))]
