"""The runner of `make soak`, on a Makefile of the test."""

import subprocess
import sys

from support.broker import ROOT

MAKEFILE = """
good:
\techo good >> ran
bad:
\techo bad >> ran; echo the cause; test -e repaired
last:
\techo last >> ran
"""


def soak(folder, command, *arguments):
    return subprocess.run(
        [sys.executable, ROOT / "scripts/soak.py", command, "results", *arguments],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_a_failed_part_stops_no_other_and_only_it_runs_again(tmp_path):
    (tmp_path / "Makefile").write_text(MAKEFILE)
    parts = ["good", "bad", "last"]
    assert "the cause" in soak(tmp_path, "run", *parts).stdout
    report = soak(tmp_path, "report", *parts)
    assert report.returncode == 1
    assert [line.split()[1] for line in report.stdout.splitlines()[:3]] == ["passed", "FAILED", "passed"]

    (tmp_path / "repaired").touch()
    soak(tmp_path, "run", "--resume", *parts)
    assert (tmp_path / "ran").read_text().split() == ["good", "bad", "last", "bad"]
    assert soak(tmp_path, "report", *parts).returncode == 0


def test_a_part_that_did_not_run_fails_the_report(tmp_path):
    report = soak(tmp_path, "report", "good")
    assert report.returncode == 1
    assert "not run" in report.stdout
