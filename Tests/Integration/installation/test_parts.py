"""The runner of `make test`, `make test-all` and `make soak`, on a Makefile of the test."""

import os
import re
import select
import subprocess
import sys
from pathlib import Path

import pytest

from support.broker import ROOT
from support.terminal import open_terminal
from support.waiting import HANG_TIMEOUT, wait_for

COMMAND = [sys.executable, ROOT / "scripts/parts.py", "results"]
MAKEFILE = """
good: ; @echo good >> ran
bad: ; @echo bad >> ran; echo the cause; test -e repaired
last: ; @echo last >> ran
counted: ; @echo '=== 7 passed, 2 skipped, 1 warning in 61.20s (0:01:01) ==='; echo 'unit: 3 passed, 0 failed'
crashed: ; @echo '3 passed, 0 failed'; false
ignored: ; @echo '3 passed, 2 errors in 0.1s'
empty: ; @echo '=== 2 skipped in 0.1s ==='
absent: ; @echo 'absent: skipped, no folder is set'
halfway: ; @printf 'first\\n........ [ 50%%]'; timeout 60 tail -f /dev/null
hanging: ; @test -e repaired || timeout 60 sh -c 'echo $$$$ > new; mv new pid; exec sleep 60'
"""


@pytest.fixture
def run(tmp_path):
    (tmp_path / "Makefile").write_text(MAKEFILE)
    return lambda *arguments: subprocess.run(
        [*COMMAND, *arguments], cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False
    )


def test_a_failed_part_stops_no_other_and_only_it_is_resumed(run, tmp_path):
    result = run("good", "bad", "last")
    assert result.returncode == 1 and "the cause" in result.stdout
    assert [line.split()[1] for line in result.stdout.splitlines()[-4:-1]] == ["passed", "FAILED", "passed"]

    (tmp_path / "repaired").touch()
    assert run("--resume", "good", "bad", "last").returncode == 0
    assert (tmp_path / "ran").read_text().split() == ["good", "bad", "last", "bad"]


@pytest.mark.parametrize(
    "arguments, summary",
    [
        ("counted absent --idle good", "11 passed, 0 failed, 3 skipped"),
        ("good --idle bad", "1 passed, 1 failed, 0 skipped"),
        ("crashed", "3 passed, 1 failed, 0 skipped"),
        ("ignored", "3 passed, 2 failed, 0 skipped"),
        ("empty", "0 passed, 1 failed, 2 skipped"),
        ("misspelt", "0 passed, 1 failed, 0 skipped"),
    ],
)
def test_the_last_line_adds_up_the_parts(run, arguments, summary):
    result = run(*arguments.split())
    assert (result.stdout.splitlines()[-1], result.returncode) == (summary, int(" 0 failed" not in summary))


def test_only_a_terminal_shows_the_progress_of_a_part(run, tmp_path):
    assert "\x1b" not in run("good").stdout
    reader, terminal = open_terminal(columns=80)
    shown = bytearray()

    def shows_progress():
        if select.select([reader], [], [], 0)[0]:
            shown.extend(os.read(reader, 65536))
        return re.search(rb"\r\x1b\[Khalfway \d+:\d\d \[ 50%\]", shown)

    with open(reader), open(terminal), subprocess.Popen([*COMMAND, "halfway"], cwd=tmp_path, stdout=terminal) as runner:
        try:
            wait_for(shows_progress, what=lambda: f"a progress line in {shown}")
        finally:
            runner.terminate()
        assert runner.wait(HANG_TIMEOUT) == 143


def test_an_interruption_ends_the_part_and_leaves_no_earlier_result(run, tmp_path):
    run("last")
    with subprocess.Popen([*COMMAND, "good", "hanging", "last"], cwd=tmp_path) as runner:
        wait_for((tmp_path / "pid").exists)
        runner.terminate()
        assert runner.wait(HANG_TIMEOUT) == 143
    wait_for(lambda: not Path("/proc", (tmp_path / "pid").read_text().strip()).exists())

    (tmp_path / "repaired").touch()
    assert run("--resume", "good", "hanging", "last").returncode == 0
    assert (tmp_path / "ran").read_text().split() == ["last", "good", "last"]


def test_an_interruption_of_the_unit_tests_starts_no_further_suite(tmp_path):
    bundle = tmp_path / "bundle"
    bundle.write_text(
        '#!/bin/sh\ncase "$*" in *--list-tests) seq -f "Suite%g/test" 5 ;;\n'
        "*) [ -e ran ] && echo >>ran || { : >ran; exec tail -f /dev/null; } ;; esac\n"
    )
    bundle.chmod(0o755)
    (tmp_path / "Makefile").write_text(f"unit:\n\t{sys.executable} {ROOT}/scripts/unit_tests.py --jobs 1 bundle\n")
    with subprocess.Popen([*COMMAND, "unit"], cwd=tmp_path) as runner:
        wait_for((tmp_path / "ran").exists)
        runner.terminate()
        assert runner.wait(HANG_TIMEOUT) == 143
    assert (tmp_path / "ran").read_text() == ""
