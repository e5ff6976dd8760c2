#!/usr/bin/env python3
"""Runs make targets as the parts of one test run, and ends with a summary of all.

    scripts/parts.py FOLDER [--resume] TARGET... [--idle TARGET...]

Each part runs once, also after another has failed. FOLDER gets their logs and results. Exits with 1 unless all pass.
"""

import argparse
import contextlib
import json
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from dataclasses import asdict, dataclass
from pathlib import Path

CLEAR_LINE = "\r\x1b[K"
FAILURE_LINES_SHOWN = 300
LOWEST_PRIORITY = 19
LOG_TAIL_BYTES = 4096
PROGRESS_INTERVAL_SECONDS = 0.25
OUTCOMES = ("passed", "failed", "skipped")
# The last line of pytest, or a line such as `unit: 3 passed, 0 failed`.
CLOSING_LINE = re.compile(r"^(?:=+ |[\w-]+: )?((?:\d+ [a-z]+(?:, )?)+)(?: in [\d.]+s.*)?$", re.MULTILINE)
SKIPPED_PART = re.compile(r"^[\w-]+: skipped, ", re.MULTILINE)


@dataclass
class Result:
    counts: dict[str, int]
    seconds: int
    cpu_seconds: int
    commit: str

    @property
    def verdict(self) -> str:
        return "FAILED" if self.counts["failed"] else "passed" if self.counts["passed"] else "skipped"


def count_tests(log: str, has_succeeded: bool) -> dict[str, int]:
    """A part without a closing line counts as one test. One that fails, or passes none of its tests, has a failure."""
    counts: Counter[str] = Counter()
    for number, word in re.findall(r"(\d+) (passed|failed|skipped|error)", " ".join(CLOSING_LINE.findall(log))):
        counts["failed" if word == "error" else word] += int(number)
    if not has_succeeded or (counts and not counts["passed"]):
        counts["failed"] = max(counts["failed"], 1)
    elif not counts:
        counts["skipped" if SKIPPED_PART.search(log) else "passed"] = 1
    return {outcome: counts[outcome] for outcome in OUTCOMES}


def stored_result(folder: Path, target: str) -> Result | None:
    """None for a result that is missing, cut short or of another form, so that its part runs again."""
    try:
        return Result(**json.loads((folder / f"{target}.json").read_text()))
    except (FileNotFoundError, ValueError, TypeError):
        return None


def current_commit() -> str:
    described = subprocess.run(["git", "describe", "--always", "--dirty"], capture_output=True, text=True, check=False)
    return described.stdout.strip() or "unknown"


class Part:
    """A running target. It has a session of its own, so that an interruption can end all that it has started."""

    def __init__(self, folder: Path, target: str, is_idle: bool) -> None:
        self.target = target
        self.is_idle = is_idle
        self.log = folder / f"{target}.log"
        self.commit = current_commit()
        self.started_at = time.monotonic()
        print(f"{target}: running, see {self.log}", flush=True)
        command = ["nice", f"-n{LOWEST_PRIORITY if is_idle else 0}", "make", target]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        if is_idle:
            self.lower_session_priority()

    def lower_session_priority(self) -> None:
        """Linux's autogroups share the CPUs among sessions first, and `nice` applies only within one."""
        try:
            Path(f"/proc/{self.process.pid}/autogroup").write_text(str(LOWEST_PRIORITY))
        except FileNotFoundError:
            return  # Without autogroups, `nice` suffices.
        except OSError as error:
            print(f"{self.target}: cannot lower its priority: {error}", file=sys.stderr)

    def progress(self) -> str:
        """The part's name, its running time, and the last line of its log."""
        with self.log.open("rb") as log:
            log.seek(max(0, self.log.stat().st_size - LOG_TAIL_BYTES))
            last_line = log.read().decode(errors="replace").rstrip().rpartition("\n")[2]
        # A progress line of pytest is mostly dots.
        last_line = re.sub(r"\.{4,} *|[^ -~]", "", last_line)
        minutes, seconds = divmod(int(time.monotonic() - self.started_at), 60)
        return f"{self.target} {minutes}:{seconds:02} {last_line}"

    def finish(self, status: int, cpu_seconds: float) -> None:
        self.process.returncode = os.waitstatus_to_exitcode(status)
        log = self.log.read_text(errors="replace")
        seconds = round(time.monotonic() - self.started_at)
        result = Result(count_tests(log, status == 0), seconds, round(cpu_seconds), self.commit)
        self.log.with_suffix(".json").write_text(json.dumps(asdict(result)))
        if result.counts["failed"]:
            print(*log.splitlines()[-FAILURE_LINES_SHOWN:], sep="\n")
        print(f"{self.target}: {result.verdict}", flush=True)

    def interrupt(self) -> None:
        """As Ctrl-C would, which lets pytest stop its brokers and servers. `timeout` has its own process group."""
        groups = set()
        for process in (int(path.name) for path in Path("/proc").glob("[0-9]*")):
            with contextlib.suppress(ProcessLookupError):
                if os.getsid(process) == self.process.pid:
                    groups.add(os.getpgid(process))
        for group in groups:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, signal.SIGINT)
        self.process.wait()


def wait_for_exit(parts: list[Part]) -> tuple[int, int, resource.struct_rusage]:
    """Waits until a part exits. Meanwhile a terminal shows the progress of the first part that is not an idle one."""
    if not sys.stdout.isatty():
        return os.wait4(-1, 0)
    shown = min(parts, key=lambda part: part.is_idle)
    try:
        while not (exited := os.wait4(-1, os.WNOHANG))[0]:
            print(CLEAR_LINE + shown.progress()[: shutil.get_terminal_size().columns - 1], end="", flush=True)
            time.sleep(PROGRESS_INTERVAL_SECONDS)
        return exited
    finally:
        with contextlib.suppress(OSError):  # The terminal may have hung up.
            print(CLEAR_LINE, end="", flush=True)


def run(folder: Path, targets: list[str], idle_targets: list[str]) -> None:
    """Runs the two lists side by side, each in its order."""
    queues = {False: list(targets), True: list(idle_targets)}
    running: dict[int, Part] = {}

    def start_next(is_idle: bool) -> None:
        if queues[is_idle]:
            part = Part(folder, queues[is_idle].pop(0), is_idle)
            running[part.process.pid] = part

    try:
        for is_idle in queues:
            start_next(is_idle)
        while running:
            process, status, usage = wait_for_exit(list(running.values()))
            part = running.pop(process)
            part.finish(status, usage.ru_utime + usage.ru_stime)
            start_next(part.is_idle)
    finally:
        for part in running.values():
            part.interrupt()


def summarize(folder: Path, targets: list[str]) -> bool:
    total: Counter[str] = Counter()
    commit = current_commit()
    print(f"\n{'part':<22}{'result':<9}{'tests':>6}{'seconds':>9}{'CPU':>6}")
    for target in targets:
        result = stored_result(folder, target)
        assert result, "Each part has run, in this run or in the one that it resumes."
        total.update(result.counts)
        print(
            f"{target:<22}{result.verdict:<9}{sum(result.counts.values()):>6}{result.seconds:>9}{result.cpu_seconds:>6}"
            + ("" if result.commit == commit else f"  at {result.commit}")
            + (f"  see {folder / target}.log" if result.counts["failed"] else "")
        )
    print(", ".join(f"{total[outcome]} {outcome}" for outcome in OUTCOMES))
    return total["failed"] == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--resume", action="store_true", help="skip the parts that passed in an earlier run")
    parser.add_argument("targets", nargs="*", metavar="TARGET")
    parser.add_argument(
        "--idle", nargs="*", default=[], metavar="TARGET", help="parts without deadlines, which get only idle CPU time"
    )
    options = parser.parse_intermixed_args()
    folder, targets = options.folder, options.targets + options.idle
    if not targets:
        parser.error("name at least one target")
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))

    def is_pending(target: str) -> bool:
        result = stored_result(folder, target) if options.resume else None
        return result is None or result.verdict != "passed"

    folder.mkdir(parents=True, exist_ok=True)
    # After an interruption, an earlier result must not pass for one of this run.
    for target in filter(is_pending, targets):
        (folder / f"{target}.json").unlink(missing_ok=True)
    run(folder, list(filter(is_pending, options.targets)), list(filter(is_pending, options.idle)))
    return 0 if summarize(folder, targets) else 1


if __name__ == "__main__":
    sys.exit(main())
