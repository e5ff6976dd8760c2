"""Archives with a past, and replays through the admin socket."""

import datetime
import itertools
import json
from typing import Any

from .archive import folder
from .broker import Sluice
from .waiting import wait_for

# What a backfill says of the files of `write_history`, which have no coverage record.
UNKNOWN_COVERAGE = "a version before 0.4 wrote a part of the period, and did not record its gaps"


def message(number: int, time: int, topic: str, payload: Any) -> dict:
    """A row of the archive."""
    return {
        "timestamp": time, "id": f"{time:016X}{number:016X}", "event": "message.publish", "clientid": "gateway",
        "username": "", "peerhost": "127.0.0.1", "topic": topic, "qos": 1, "retain": False,
        "payload": payload if isinstance(payload, str) else json.dumps(payload), "payload_encoding": "utf8",
        "reason": "", "detail": "",
    }  # fmt: skip


def write_history(broker: Sluice, rows: list[dict], archive: str = "flow") -> None:
    """Gives a node that has not started yet one file for each day of the rows. Its start finishes them."""

    for number, (_, group) in enumerate(itertools.groupby(rows, lambda row: row["timestamp"] // 86_400_000), 1):
        day = list(group)
        first = datetime.datetime.fromtimestamp(day[0]["timestamp"] // 1000, datetime.UTC)
        directory = folder(broker, archive) / f"date={first:%Y-%m-%d}/node=sluice%40127.0.0.1"
        directory.mkdir(parents=True)
        lines = "".join(json.dumps(row, separators=(",", ":")) + "\n" for row in day)
        (directory / f".{first:%Y%m%dT%H%M%SZ}-{number:06}.open").write_text(lines)


def begin(broker: Sluice, query: dict | None = None, **request: Any) -> str:
    """Starts a replay, and returns its id."""
    texts = {key: str(value) for key, value in (query or {}).items()}
    return broker.ask("archive replay", {"query": texts, **request})["id"]


def job(broker: Sluice, identifier: str) -> dict:
    return broker.ask("jobs show", identifier)


def ended(broker: Sluice, identifier: str, state: str = "done") -> dict:
    wait_for(lambda: job(broker, identifier)["state"] != "running", 60, lambda: str(job(broker, identifier)))
    found = job(broker, identifier)
    assert found["state"] == state, found
    return found
