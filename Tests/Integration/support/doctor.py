"""`sluice doctor` on a node's configuration."""

import json
import subprocess
import time
from collections.abc import Callable, Sequence
from typing import Any

from .broker import CRASH, Sluice, binary
from .waiting import wait_for

EXIT_CODES = {"healthy": 0, "problem": 1, "unknown": 3, "warning": 6}
Report = dict[str, Any]


def run(
    node: Sluice, *options: str, wrapper: Sequence[str] = (), env: dict[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    command = [*wrapper, binary(), "doctor", "--config", str(node.config), *options]
    result = subprocess.run(
        command, env=env or node.environment, cwd=node.folder, capture_output=True, text=True, timeout=90
    )
    assert result.returncode >= 0 and not CRASH.search(result.stdout + result.stderr), result
    return result


def examine(node: Sluice, *options: str, **how: Any) -> Report:
    """The report, after checking what holds for every report."""
    result = run(node, "--json", *options, **how)
    report: Report = json.loads(result.stdout)
    assert result.returncode == EXIT_CODES[report["status"]], result
    ranks = [["problem", "unknown", "warning"].index(finding["severity"]) for finding in report["findings"]]
    assert ranks == sorted(ranks)
    for finding in report["findings"]:
        assert finding["message"] and finding["remedy"], finding
        assert all(report["checks"][area] != "passed" for area in [finding["check"], *finding["unchecked"]]), report
    return report


def codes(report: Report) -> list[str]:
    """Of the findings, without the notes."""
    return sorted(finding["code"] for finding in report["findings"])


def note_codes(report: Report) -> list[str]:
    """Without the one that depends on the build."""
    return sorted(note["code"] for note in report["notes"] if note["code"] != "quick_build")


def describe(report: Report) -> str:
    return "".join(
        f"\n{each['code']} {each['nodes']}: {each['message']}" for each in report["findings"] + report["notes"]
    )


def only(report: Report, code: str) -> dict[str, Any]:
    """The one finding or note with that code."""
    found: list[dict[str, Any]] = [
        finding for finding in report["findings"] + report["notes"] if finding["code"] == code
    ]
    assert len(found) == 1, describe(report)
    return found[0]


def wait_until(node: Sluice, condition: Callable[[Report], Any], *options: str, **how: Any) -> Report:
    last: list[Report] = []

    def attempt() -> Report | None:
        # Each attempt starts a process.
        time.sleep(0.5 if last else 0)
        last[:] = [examine(node, *options, **how)]
        return last[0] if condition(last[0]) else None

    report: Report = wait_for(attempt, what=lambda: describe(last[0]))
    return report


def wait_for_codes(node: Sluice, *expected: str, **how: Any) -> Report:
    """Until it reports exactly these."""
    return wait_until(node, lambda report: codes(report) == sorted(expected), **how)
