"""What the manual says that the generated statements, conditions and templates do with a message or a row."""

import base64
import json
from typing import Any
from urllib.parse import quote

from .scenario import Action, Bridge, File, Message, Reading, Republish, Rule, Sink, Statement, Webhook, raw_reading

MAX_JSON_DEPTH = 128
MAX_PATH_COMPONENT_BYTES = 255


class Raised(Exception):
    """An evaluation error. Its text is the error class."""


def select(rule: Rule, message: Message, is_repaired: bool) -> list[Reading]:
    if rule.statement is Statement.RAW:
        return [raw_reading(message.topic, base64.b64encode(message.payload).decode())]
    document = decode(message.payload)
    members: Any = document if isinstance(document, dict) else {}
    if rule.statement is Statement.SELECT:
        # The fields are evaluated before WHERE, but after INCASE.
        evaluated = [members]
        rows = [members] if members.get("level", -1) >= rule.min_level else []
    else:
        items = members["items"] if isinstance(members.get("items"), list) else []
        rows = [item for item in items if item["level"] >= rule.min_level]
        evaluated = rows
    if rule.has_arithmetic and not is_repaired and not all(isinstance(row.get("value"), int) for row in evaluated):
        raise Raised("bad_argument")
    return rows


def decode(payload: bytes) -> Any:
    try:
        document = json.loads(payload.decode())
    except ValueError:
        raise Raised("decode_json") from None
    if depth(document) > MAX_JSON_DEPTH:
        raise Raised("depth_limit")
    return document


def depth(value: Any) -> int:
    if isinstance(value, dict):
        value = list(value.values())
    return 1 + max(map(depth, value), default=0) if isinstance(value, list) else 0


def meets_condition(action: Action, row: Reading, is_repaired: bool) -> bool:
    weight = row["weight"]
    if action.min_weight is None or weight is None:  # Null is greater than every number.
        return True
    if isinstance(weight, int):
        return weight >= action.min_weight
    if is_repaired:
        return True
    raise Raised("bad_argument")


def tag_text(row: Reading, is_repaired: bool) -> str:
    if is_repaired:
        return row["device"]
    return "null" if row["tag"] is None else row["tag"]


def can_render(target: Sink | Republish, tag: str) -> bool:
    match target:
        case Webhook(tag_in="header"):
            return set(tag).isdisjoint("\r\n\0")
        case Webhook(tag_in="path"):
            return tag not in (".", "..")
        case File(tag_in="path"):
            return 0 < len(quote(tag, safe="")) <= MAX_PATH_COMPONENT_BYTES
        case File(tag_in="line"):
            return "\n" not in tag
        case Republish() | Bridge():
            return set(tag).isdisjoint("#+\0")
    return True
