"""The terms in which the model's predictions and the observations are compared."""

import json
import zlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from .scenario import Reading


class End(NamedTuple):
    """A place outside the queues where a row or a message is found."""

    kind: str  # "delivered", "forwarded", "on_error", "dead letter" or "rule's dead letter"
    place: str  # A sink's id, or "republish".
    rule: str
    subject: str  # A row's uid, or a message's topic.
    detail: str  # A delivery's address and checksum, or a failure's cause.


class Step(NamedTuple):
    """A line of a message's trace."""

    rule: str
    subject: str  # An action; empty for the outcome of the rule itself.
    outcome: str


class Count(NamedTuple):
    """The name of a counter."""

    rule: str  # Empty for a sink's total.
    sink: str  # Empty for a counter of the rule itself.
    name: str


def delivery(place: str, rule: str, row: Mapping[str, Any], address: str) -> End:
    content = json.dumps([row.get(field) for field in Reading.__annotations__], sort_keys=True)
    return End("delivered", place, rule, row["uid"], f"{address} crc={zlib.crc32(content.encode()):08x}")
