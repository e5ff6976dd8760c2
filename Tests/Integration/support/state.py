"""Stateful rules: their files, their state, and the rows that their webhooks receive."""

import json

from .broker import Refused, Sluice
from .waiting import wait_for

FAST = {"retry": {"initial": "50ms", "max": "200ms"}, "circuit_breaker": {"open_for": "200ms"}}


def hook(url: str, **options) -> list[dict]:
    return [{"webhook": {"url": url, **FAST, **options}}]


def rule_text(tables: dict | None = None, **rules: dict) -> str:
    return json.dumps({"version": 1, "tables": tables or {}, "rules": rules}, indent=1, ensure_ascii=False)


def rule_file(**rules: dict) -> dict[str, str]:
    return {"state.yaml": rule_text(**rules)}


def state(node: Sluice, rule: str) -> dict:
    """Empty while no leader runs the rule."""
    try:
        return node.ask("rules state", rule)
    except Refused:
        return {}


def wait_for_state(node: Sluice, rule: str, deadline: float = 30, **wanted) -> dict:
    wanted = {"status": "running", **wanted}
    return wait_for(
        lambda: wanted.items() <= (found := state(node, rule)).items() and found,
        deadline,
        lambda: f"{wanted}, have {state(node, rule)}\n{node.output[-2000:]}",
    )


def rows(receiver) -> list[dict]:
    """In the order of their arrival, each `webhook-id` once. A repeated request must have the same body."""
    by_id: dict[str, dict] = {}
    for request in list(receiver.accepted):
        assert by_id.setdefault(request.headers["Webhook-Id"], request.json) == request.json
    return list(by_id.values())


def wait_for_rows(receiver, count: int, deadline: float = 30) -> list[dict]:
    wait_for(lambda: len(rows(receiver)) >= count, deadline, lambda: f"{count} rows, have {rows(receiver)}")
    return rows(receiver)


def reading(temp, **more) -> bytes:
    return json.dumps({"temp": temp, **more}).encode()
