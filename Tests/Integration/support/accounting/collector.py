"""A persistent subscriber that reads and acknowledges on its own thread."""

import threading
from collections.abc import Callable

from ..mqtt import Client, Closed, Message


class Collector:
    def __init__(self, connect: Callable[[], Client], *filters: str) -> None:
        self.connect = connect
        self.earlier: list[Message] = []
        self.lock = threading.Lock()
        self.start()
        with self.lock:
            self.client.subscribe(*filters, qos=2)

    def start(self) -> None:
        self.client = self.connect()
        self.is_stopping = threading.Event()
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def stop(self) -> None:
        self.is_stopping.set()
        self.reader.join()

    def go_offline(self) -> None:
        self.earlier = self.messages()
        self.stop()
        self.client.disconnect()

    def read(self) -> None:
        while not self.is_stopping.wait(0.01):
            with self.lock:
                try:
                    while self.client.read(0):
                        pass
                except Closed:
                    return  # The next call of `messages` raises it again.

    def messages(self) -> list[Message]:
        """All that the broker has for it. It sends more after an acknowledgement, which takes two round trips."""
        with self.lock:
            count = None
            while count != len(self.client.messages):
                count = len(self.client.messages)
                for _ in range(3):
                    self.client.ping()
            return [*self.earlier, *self.client.messages]
