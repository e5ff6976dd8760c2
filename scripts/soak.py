#!/usr/bin/env python3
"""Runs the parts of `make soak`, each a make target, and keeps their results and logs in a folder.

    scripts/soak.py run FOLDER [--resume] TARGET...
    scripts/soak.py report FOLDER TARGET...

`run` goes on after a failure, and exits with 0 unless it is interrupted. `report` prints a line for each part, and
exits with 1 unless all have passed.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from dataclasses import asdict, dataclass
from pathlib import Path

LOG_LINES_SHOWN = 20


@dataclass
class Result:
    passed: bool
    seconds: int
    commit: str


def stored_result(folder: Path, target: str) -> Result | None:
    path = folder / f"{target}.json"
    return Result(**json.loads(path.read_text())) if path.exists() else None


def current_commit() -> str:
    described = subprocess.run(["git", "describe", "--always", "--dirty"], capture_output=True, text=True, check=False)
    return described.stdout.strip() or "unknown"


def run_part(folder: Path, target: str) -> None:
    log, commit, start = folder / f"{target}.log", current_commit(), time.monotonic()
    print(f"soak: {target} started; its log is {log}", flush=True)
    with log.open("wb") as output:
        # A process group of its own lets an interruption end all that the part has started.
        part = subprocess.Popen(
            ["make", target], stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, process_group=0
        )
        try:
            part.wait()
        finally:
            if part.poll() is None:
                os.killpg(part.pid, signal.SIGTERM)
                part.wait()
    result = Result(part.returncode == 0, round(time.monotonic() - start), commit)
    (folder / f"{target}.json").write_text(json.dumps(asdict(result)))
    if not result.passed:
        print(*log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:], sep="\n")
    print(f"soak: {target} {'passed' if result.passed else 'FAILED'}", flush=True)


def run(folder: Path, targets: list[str], resume: bool) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    passed = {target for target in targets if (result := stored_result(folder, target)) and result.passed}
    pending = [target for target in targets if not (resume and target in passed)]
    # After an interruption, an earlier result must not pass for one of this run.
    for target in pending:
        (folder / f"{target}.json").unlink(missing_ok=True)
    for target in pending:
        run_part(folder, target)


def report(folder: Path, targets: list[str]) -> bool:
    results = {target: stored_result(folder, target) for target in targets}
    for target, result in results.items():
        if result is None:
            print(f"{target:<22} not run")
        else:
            verdict = "passed" if result.passed else "FAILED"
            print(f"{target:<22} {verdict}  {result.seconds / 60:5.1f} min  at {result.commit}")
    passed = sum(1 for result in results.values() if result and result.passed)
    print(f"soak: {passed} passed, {len(results) - passed} failed")
    return passed == len(results)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["run", "report"])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--resume", action="store_true", help="skip the parts that passed in an earlier run")
    parser.add_argument("targets", nargs="*", metavar="TARGET")
    options = parser.parse_intermixed_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    if options.command == "report":
        return 0 if report(options.folder, options.targets) else 1
    run(options.folder, options.targets, options.resume)
    return 0


if __name__ == "__main__":
    sys.exit(main())
