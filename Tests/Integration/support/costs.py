"""A pytest plugin that adds each test's CPU time to its report, with that of its brokers, servers and commands."""

import os
from pathlib import Path

import pytest

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
CPU_AT_START = pytest.StashKey[float]()


def cpu_seconds(process: int) -> float:
    """Of a process, of the descendants that have ended, and of those that run."""
    try:
        fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
        children = Path(f"/proc/{process}/task/{process}/children").read_text().split()
    except (FileNotFoundError, ProcessLookupError):
        return 0  # It has just ended.
    return sum(map(int, fields[11:15])) / TICKS_PER_SECOND + sum(cpu_seconds(int(child)) for child in children)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    item.stash[CPU_AT_START] = cpu_seconds(os.getpid())
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    try:
        return (yield)
    finally:
        used = cpu_seconds(os.getpid()) - item.stash[CPU_AT_START]
        item.user_properties.append(("cpu_seconds", round(max(used, 0), 2)))
