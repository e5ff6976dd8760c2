"""A pytest plugin that runs only as many tests at once as the CPUs can serve. [ADR-0060]

Before a test starts, its worker takes as many slots as the test weighs. A slot is a lock on one byte of a file, so
runs on one machine share the slots, and a worker that dies frees its own.
"""

import contextlib
import fcntl
import itertools
import os
import tempfile
import time
from pathlib import Path

import pytest

SLOTS_PER_CPU = 6
CLUSTER_WEIGHT = 2
# A test's own cluster, and the one that a file's tests share.
CLUSTER_FIXTURES = {"cluster", "nodes", "trio"}
# Such a test keeps a CPU busy. `make test-costs UPDATE=1` lists them.
HEAVY_WEIGHT = 5
HEAVY_TESTS = set((Path(__file__).parent.parent / "heavy.txt").read_text().splitlines())
# The files with weighty tests run long, so they all start within this share of the run.
WEIGHTY_SHARE = 0.75


class Slots:
    def __init__(self, path: Path, count: int):
        self.path = path
        self.count = count

    @contextlib.contextmanager
    def taken(self, wanted: int):
        with self.path.open("a") as file:
            # Only the holder of byte 0 collects slots, so no two wait for each other, and none is overtaken forever.
            fcntl.lockf(file, fcntl.LOCK_EX, 1, 0)
            held: set[int] = set()
            for slot in itertools.cycle(range(1, self.count + 1)):
                with contextlib.suppress(BlockingIOError):
                    fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, slot)
                    held.add(slot)
                if len(held) == min(wanted, self.count):
                    break
                if slot == self.count:
                    time.sleep(0.02)
            fcntl.lockf(file, fcntl.LOCK_UN, 1, 0)
            yield


SLOTS = Slots(
    Path(tempfile.gettempdir()) / f"sluice-test-slots-{os.getuid()}.lock", SLOTS_PER_CPU * len(os.sched_getaffinity(0))
)


def weight(item: pytest.Item) -> int:
    if item.nodeid.partition("[")[0] in HEAVY_TESTS or item.get_closest_marker("soak"):
        return HEAVY_WEIGHT
    return CLUSTER_WEIGHT if CLUSTER_FIXTURES & set(item.fixturenames) else 1


def file_order(weights: dict[Path, list[int]]) -> list[Path]:
    """Spreads the weighty files among the light ones, each kind with its largest first, so that few workers wait."""
    weighty = {path: sum(tests) for path, tests in weights.items() if max(tests) > 1}
    light = {path: sum(tests) for path, tests in weights.items() if path not in weighty}
    starts = {}
    for sizes, share in ((weighty, WEIGHTY_SHARE), (light, 1)):
        start = 0.0
        for path in sorted(sizes, key=sizes.get, reverse=True):
            starts[path] = start
            start += share * sizes[path] / sum(sizes.values())
    return sorted(starts, key=starts.get)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    files: dict[Path, list[pytest.Item]] = {}
    for item in items:
        files.setdefault(item.path, []).append(item)
    order = file_order({path: list(map(weight, tests)) for path, tests in files.items()})
    items[:] = [item for path in order for item in files[path]]


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item):
    with SLOTS.taken(weight(item)):
        return (yield)
