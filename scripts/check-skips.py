#!/usr/bin/env python3
"""Fails if a run of `make test` and `make test-all` has skipped something that the list does not expect."""

import argparse
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

PYTEST_REPORTS = ("smoke.xml", "conformance-mqtt.xml", "integration.xml", "browser.xml")
SWIFT_SKIP = re.compile(r'➜ Test "?(.*?)"? skipped(?:\.|: "(.*)")$', re.MULTILINE)
SWIFT_TOTAL = re.compile(r"^unit: .* (\d+) skipped$", re.MULTILINE)
RELEASED_SKIP = re.compile(r"^(check-\w+): skipped,? (.*)$", re.MULTILINE)


def skips(logs: Path) -> Iterator[tuple[str, str]]:
    """Yields the name and the reason of each skip."""
    for report in PYTEST_REPORTS:
        for case in ElementTree.parse(logs / report).iter("testcase"):
            for skipped in case.iter("skipped"):
                yield f"{case.get('classname')}::{case.get('name')}", skipped.get("message", "")
    unit_log = (logs / "test-unit.log").read_text()
    swift = SWIFT_SKIP.findall(unit_log)
    if SWIFT_TOTAL.findall(unit_log) != [str(len(swift))]:
        yield "test-unit.log", "its last line does not count the skips that it names"
    for name, reason in swift:
        yield name, reason or name
    yield from RELEASED_SKIP.findall((logs / "test-released.log").read_text())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("logs", type=Path, help="the folder with the run's logs and reports")
    parser.add_argument("expected", type=Path, help="the list of expected skips")
    parser.add_argument(
        "--unset", nargs="*", default=[], metavar="VARIABLE", help="the optional folders that the run was not given"
    )
    options = parser.parse_args()
    try:
        patterns = [line for line in options.expected.read_text().splitlines() if line and not line.startswith("#")]
        found = list(skips(options.logs))
    except (OSError, ElementTree.ParseError) as error:
        parser.exit(2, f"check-skips: {error}\nNext: run `make ci`, which writes all logs\n")
    patterns += [f"{variable} names no folder.*" for variable in options.unset]
    unexpected = [(name, reason) for name, reason in found if not any(re.fullmatch(each, reason) for each in patterns)]
    for name, reason in unexpected:
        print(f"unexpected skip: {name}: {reason}")
    if unexpected:
        print(f"Next: provide what these tests need, or add their reasons to {options.expected}")
    print(f"check-skips: {len(found) - len(unexpected)} expected, {len(unexpected)} unexpected")
    return 1 if unexpected else 0


if __name__ == "__main__":
    sys.exit(main())
