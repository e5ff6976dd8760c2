"""The values that the generator makes: rules, their actions, and messages."""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Literal, TypedDict

ERROR_FILE = "file:errors"
FORWARD_FILE = "file:forwarded"


class Reading(TypedDict):
    """A JSON payload, an element of its `items`, or a row."""

    uid: str
    level: int  # WHERE and INCASE compare it.
    value: int | str | None  # A statement with arithmetic raises unless it is a number.
    weight: int | str | None  # `when` compares it, and raises for a text.
    device: str  # The key of `suppress` and `on_change`.
    tag: str | None  # Templates put it into a header, a path, a line or a topic.
    mark: str  # It selects the receiver's answer.
    note: Any  # It must arrive unchanged.


@dataclass(frozen=True)
class Message:
    """Its topic is unique, and so identifies it whatever its payload is."""

    topic: str
    payload: bytes
    qos: int


@dataclass(frozen=True)
class Webhook:
    name: str
    tag_in: Literal["header", "path"] | None = None
    batch: int = 1
    max_attempts: int | None = None
    order: str = "client"
    dead_letter: Literal["file", "republish"] | None = None
    is_paused: bool = False
    on_full: Literal["drop_oldest", "drop_newest"] | None = None  # If set, the buffer is small.

    @property
    def id(self) -> str:
        return f"http:{self.name}"


@dataclass(frozen=True)
class File:
    name: str
    tag_in: Literal["path", "line"] | None = None
    buffer: Literal["memory", "disk"] = "memory"

    @property
    def id(self) -> str:
        return f"file:{self.name}"


@dataclass(frozen=True)
class Bridge:
    """An MQTT action. The other broker is the node itself."""

    name: str
    tag_in: Literal["topic"] = "topic"

    @property
    def id(self) -> str:
        return f"mqtt:{self.name}"


@dataclass(frozen=True)
class Republish:
    prefix: str
    qos: int

    @property
    def id(self) -> str:
        return "republish"


Sink = Webhook | File | Bridge


@dataclass(frozen=True)
class Action:
    target: Sink | Republish
    min_weight: int | None = None
    has_on_error: bool = False


class Statement(Enum):
    SELECT = auto()
    FOREACH = auto()
    FOREACH_WITHOUT_DO = auto()
    RAW = auto()  # Forwards any payload without decoding it.


@dataclass(frozen=True)
class Rule:
    id: str
    prefix: str  # It reads the topics below this.
    statement: Statement
    actions: tuple[Action, ...]
    min_level: int = 0
    has_arithmetic: bool = False
    gate: Literal["suppress", "on_change"] | None = None
    has_on_error: bool = False


@dataclass(frozen=True)
class Scenario:
    rules: list[Rule]
    messages: list[Message]

    @property
    def sinks(self) -> list[Sink]:
        targets = (action.target for rule in self.rules for action in rule.actions)
        return list(dict.fromkeys(target for target in targets if not isinstance(target, Republish)))

    @property
    def webhooks(self) -> list[Webhook]:
        return [sink for sink in self.sinks if isinstance(sink, Webhook)]


def raw_reading(uid: str, note: str) -> Reading:
    """The row of a RAW statement."""
    return Reading(uid=uid, level=9, value=1, weight=9, device="raw", tag="raw", mark="ok", note=note)
