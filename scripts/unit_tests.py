#!/usr/bin/env python3
"""Runs the Swift tests in parallel, one process per suite.

Swift Testing's own parallel mode shares one process and one small thread pool. Many tests here block a thread, and some
count the process's threads and descriptors, so each suite runs serially in a process of its own.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path

SUITE_TIMEOUT_SECONDS = 900
TOTAL = re.compile(r"Test run with (\d+) tests?")
SKIPPED = re.compile(r"^➜ Test .* skipped.*", re.MULTILINE)
FAILED = re.compile(r"^. Test (?!run |case ).* failed after ", re.MULTILINE)
PROGRESS = re.compile(r"^. (Test|Suite) .*(started\.|passed after .*)$")


@dataclass(frozen=True)
class Result:
    suite: str
    output: str
    seconds: float
    problem: str | None

    @property
    def failures(self) -> int:
        """A crash or a timeout counts as one."""
        return max(1, len(FAILED.findall(self.output))) if self.problem else 0


def list_suites(command: list[str], pattern: str) -> Counter[str]:
    """The number of matching tests in each top-level suite. A test outside any suite counts as a suite."""
    listing = subprocess.run([*command, "--list-tests"], check=True, capture_output=True, text=True, timeout=120)
    names = [name for name in listing.stdout.splitlines() if re.search(pattern, name)]
    return Counter(name.split("/")[0] for name in names)


def run_suite(command: list[str], suite: str, pattern: str, expected: int) -> Result:
    selection = rf"^(?=.*(?:{pattern})){re.escape(suite)}(/|$)" if pattern else rf"^{re.escape(suite)}(/|$)"
    start = time.monotonic()
    done = subprocess.run(
        ["timeout", "--foreground", str(SUITE_TIMEOUT_SECONDS), *command, "--no-parallel", "--filter", selection],
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
        env={**os.environ, "NO_COLOR": "1"})
    ran = sum(map(int, TOTAL.findall(done.stdout)))
    problem = None
    if done.returncode == 124:
        problem = f"timed out after {SUITE_TIMEOUT_SECONDS} s"
    elif done.returncode != 0:
        problem = f"exit code {done.returncode}"
    elif ran != expected:
        problem = f"{ran} of {expected} tests ran"
    return Result(suite, done.stdout, time.monotonic() - start, problem)


def report(result: Result, verbose: bool) -> None:
    print(f"{'FAILED' if result.problem else 'ok':6} {result.suite} ({result.seconds:.1f} s)", flush=True)
    lines = result.output.splitlines()
    if result.problem:
        # The last progress line names the test that crashed or hung.
        progress = [number for number, line in enumerate(lines) if PROGRESS.match(line)]
        hidden = set(progress[:-1])
        print(*(line for number, line in enumerate(lines) if number not in hidden), result.problem, sep="\n")
    elif verbose:
        print(*(line for line in lines if not PROGRESS.match(line)), sep="\n")
    else:
        for line in SKIPPED.findall(result.output):
            print(f"       {line}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bundle", type=Path, help="the built sluicePackageTests.xctest")
    parser.add_argument("--filter", default="", help="a regular expression over `Module.Suite/test name`")
    parser.add_argument("--jobs", type=int, default=2 * (os.cpu_count() or 1), help="suites at a time")
    parser.add_argument("--verbose", action="store_true", help="show what passing tests print")
    options = parser.parse_args()
    command = [str(options.bundle.resolve()), "--testing-library", "swift-testing"]
    try:
        suites = list_suites(command, options.filter)
    except re.error as error:
        parser.error(f"--filter is not a regular expression: {error}")
    if not suites:
        parser.exit(2, f"No test matches {options.filter!r}. Try a module such as TopicsTests.\n")

    # With Python's own handler, the pool would go on to run all remaining suites.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    results = []
    with ThreadPoolExecutor(options.jobs) as pool:
        runs = [pool.submit(run_suite, command, suite, options.filter, count) for suite, count in suites.items()]
        for run in as_completed(runs):
            results.append(run.result())
            if not results[-1].problem:
                report(results[-1], options.verbose)
    # The failures come last, where they are seen.
    for result in results:
        if result.problem:
            report(result, options.verbose)
    output = "".join(result.output for result in results)
    failed, skipped = sum(result.failures for result in results), len(SKIPPED.findall(output))
    passed = sum(map(int, TOTAL.findall(output))) - len(FAILED.findall(output)) - skipped
    print(f"unit: {max(passed, 0)} passed, {failed} failed, {skipped} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
