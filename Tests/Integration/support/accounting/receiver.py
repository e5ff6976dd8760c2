"""The answers of the webhooks' receiver, which a row's mark selects."""

from typing import Any

from ..http_receiver import Request
from .scenario import Webhook

TRANSIENT_ANSWERS: dict[str, int | str] = {"503": 503, "429": 429, "401": 401, "407": 407, "reset": "reset"}


def refusal(hook: Webhook, mark: str, is_repaired: bool) -> int | None:
    """The status of every request that has such a row. No repair helps against 422."""
    if mark == "422":
        return 422
    if is_repaired:
        return None
    if mark in ("400", "413") or (mark == "500" and hook.max_attempts):
        return int(mark)
    return None


def rows_of(request: Request) -> list[dict[str, Any]]:
    body = request.json
    return body if isinstance(body, list) else [body]


class Answers:
    """A `fault` of `FaultyReceiver`. A transient failure hits only first attempts, so it never uses up a row's last."""

    def __init__(self, hooks: list[Webhook]) -> None:
        self.is_repaired = False
        self.hooks = {hook.name: hook for hook in hooks}
        self.attempted: set[tuple[str, str, str]] = set()

    def __call__(self, request: Request, number: int) -> int | str:
        hook = self.hooks[request.path.split("/")[1]]
        rows = rows_of(request)
        keys = {(hook.name, row["rule"], row["uid"]) for row in rows}
        is_first_attempt = self.attempted.isdisjoint(keys)
        self.attempted |= keys
        marks = [row["mark"] for row in rows]
        answers = [TRANSIENT_ANSWERS.get(mark) for mark in marks] if is_first_attempt else []
        answers += [refusal(hook, mark, self.is_repaired) for mark in marks]
        return next(filter(None, answers), 200)
