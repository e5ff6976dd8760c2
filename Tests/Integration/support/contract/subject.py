"""What the contract's tests may ask of a destination."""

import itertools
from collections.abc import Callable
from typing import Any

from support.broker import merge
from support.servers import rule_file

POISON = "poison"
SQL = "SELECT *, nth(2, split(topic, '/')) AS target FROM \"in/#\""
# The publishers of a backlog with several order keys.
CLIENTS = [f"c{number}" for number in range(20)]

Keys = dict[str, Any]


class Subject:
    """Its action stores each message's payload, and `rows` reads them. The topic is `in/a`, or else `in/b`.

    `lacks` names the rules of the contract that cannot apply, each with the reason. The others need these methods of
    the destination, of which the last two return keys for the action:

    targets: `refuse_target`
    conflicts: `cause_conflicts` has it refuse some writes with a temporary error, and `conflicts` counts them
    effects: `skip_duplicates` has it ignore a payload that it has already
    """

    lacks: dict[str, str] = {}  # noqa: RUF012
    environment = None
    # A payload that the destination refuses, with an error that a fault of its own might give too.
    poison = POISON
    # Of the destination's errors, when it refuses all rows and when it refuses the target `b`.
    error = target_error = None
    # The other kinds of statement that `use` takes.
    statements: tuple[str, ...] = ()
    # Of a backlog, at least. 40 make 2,000 rows a second at a round trip of 20 ms.
    rows_per_trip = 40
    conflicts = 0

    def __init__(self, closing: Callable, shared: Callable) -> None:
        """`shared(Postgres)` gives a running server that earlier tests have used."""
        self.closing = closing
        self._writes = itertools.count(1)

    @property
    def sink(self) -> str:
        return f"{self.type}:out~1"

    def rules(self, **keys: Any) -> dict[str, str]:
        return rule_file(self.type, merge(self.action, keys), SQL)

    def attach(self, broker: Any) -> None:
        """Before it starts."""
        self.broker = broker

    @property
    def port(self) -> int:
        return self.server.port

    def through(self, relay: Any) -> Keys:
        """The keys that send the rows through a relay in front of `port`."""
        return {"server": f"127.0.0.1:{self.closing(relay).port}"}

    def confirm_in_parts(self) -> None:
        """Has the destination confirm a batch with bad rows in several answers, if it would not anyway."""

    def confirmed_rows(self) -> list[str]:
        """Those for which the destination has answered with a success, as often as it has."""
        return self.rows()

    def is_conflict(self, period: int) -> bool:
        """True for one of so many calls."""
        is_due = next(self._writes) % period == 0
        self.conflicts += is_due
        return is_due

    def close(self) -> None:
        pass
