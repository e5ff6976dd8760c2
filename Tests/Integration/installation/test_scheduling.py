"""The slots that limit how many tests run at once."""

import subprocess
import sys
from pathlib import Path

from support.broker import ROOT
from support.scheduling import HEAVY_TESTS, Slots, file_order
from support.waiting import HANG_TIMEOUT, wait_for

TESTS = ROOT / "Tests/Integration"
TAKE = """
import sys, pathlib, support.scheduling as scheduling
with scheduling.Slots(pathlib.Path(sys.argv[1]), 4).taken(int(sys.argv[2])):
    print(pathlib.Path(sys.argv[1] + ".done").exists())
"""


def test_a_test_starts_only_when_its_weight_fits(tmp_path):
    def take(count):
        return subprocess.Popen([sys.executable, "-c", TAKE, tmp_path / "a", count], cwd=TESTS, stdout=subprocess.PIPE)

    with Slots(tmp_path / "a", 4).taken(3):
        assert take("1").communicate(timeout=HANG_TIMEOUT)[0] == b"False\n"
        waiting = take("9")
        wait_for(lambda: f"WRITE {waiting.pid} " in Path("/proc/locks").read_text())
        (tmp_path / "a.done").touch()
    assert waiting.communicate(timeout=HANG_TIMEOUT)[0] == b"True\n"


def test_weighty_files_alternate_with_light_ones():
    weights = {"small": [1], "large": [1, 1, 1], "cluster": [2, 2], "load": [5]}
    assert file_order(weights) == ["load", "large", "cluster", "small"]


def test_each_heavy_test_exists():
    names = [line.split("::") for line in HEAVY_TESTS if not line.startswith("#")]
    assert names and [name for file, name in names if f"def {name}(" not in (TESTS / file).read_text()] == []
