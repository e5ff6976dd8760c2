#!/usr/bin/env python3
"""Ranks the process tests of a run by their CPU time, which includes that of their brokers and servers."""

import argparse
from collections import defaultdict
from pathlib import Path
from xml.etree import ElementTree

HEAVY_LIST = Path(__file__).resolve().parent.parent / "Tests/Integration/heavy.txt"
HEAVY_SECONDS = 5
ROWS_SHOWN = 25


def read_costs(report: Path) -> dict[str, list[float]]:
    """The CPU seconds of each case, by `file::function`."""
    costs = defaultdict(list)
    for case in ElementTree.parse(report).iter("testcase"):
        name = f"{case.attrib['classname'].replace('.', '/')}.py::{case.attrib['name'].partition('[')[0]}"
        for cost in case.iterfind("properties/property[@name='cpu_seconds']"):
            costs[name].append(float(cost.attrib["value"]))
    return costs


def print_ranking(title: str, costs: dict[str, list[float]]) -> None:
    print(f"CPU s  cases  {title}")
    for name in sorted(costs, key=lambda name: -sum(costs[name]))[:ROWS_SHOWN]:
        print(f"{sum(costs[name]):5.1f}  {len(costs[name]):5}  {name}")
    print()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("report", type=Path, help="pytest's JUnit report")
    parser.add_argument("--record", action="store_true", help=f"rewrite {HEAVY_LIST.name}")
    options = parser.parse_args()
    if not options.report.is_file():
        parser.error(f"{options.report} does not exist; run `make test-all` first")
    tests = read_costs(options.report)
    files: dict[str, list[float]] = defaultdict(list)
    for name, cases in tests.items():
        files[name.partition("::")[0]] += cases
    print_ranking("file", files)
    print_ranking("test", tests)
    print(f"{sum(map(len, tests.values()))} cases take {sum(map(sum, tests.values())):.0f} CPU seconds.")
    if options.record:
        heading = f"# The tests that take {HEAVY_SECONDS} CPU seconds or more. `make test-costs UPDATE=1` writes this."
        heavy = sorted(name for name, cases in tests.items() if max(cases) >= HEAVY_SECONDS)
        HEAVY_LIST.write_text("\n".join([heading, *heavy]) + "\n")


if __name__ == "__main__":
    main()
