"""A known fault of the product never counts as catching a planted one."""

import shutil
import subprocess
import sys

import pytest

from support.broker import ROOT

FAULTS = """
[fault]
likely_seed = 2
file = "Package.swift"
checks = ["row-lost", "crash"]
edits = [["old", "new"]]
"""
# It stands in for the simulation, and has one violation.
SIMULATION = """#!/bin/sh
if [ "$1" -le {seed} ] && [ {seed} -le "$2" ]; then echo 'FAILED: seed {seed} [{check}] detail'; exit 1; fi
"""


@pytest.mark.parametrize(
    ("known", "seed", "check", "outcome"),
    [
        ("", 5, "row-lost", "caught by seed 5"),
        ("# 5 row-lost A comment.", 5, "row-lost", "caught by seed 5"),
        ("5 row-lost A fault.", 5, "row-lost", "NOT CAUGHT\nPlanted"),
        ("5 row-lost A fault.", 5, "crash", "NOT CAUGHT\nPlanted"),
        ("2 row-lost A fault.", 2, "row-lost", "NOT CAUGHT\nPlanted"),
        ("5 row-lost A fault.", 2, "row-lost", "caught by seed 2"),
        ("5 row-lost A fault.", 6, "crash", "caught by seed 6"),
        (
            "1000 row-lost A fault.",
            6,
            "row-lost",
            "NOT CAUGHT\n  A known fault of the product fails the same check as seed 6",
        ),
    ],
)
def test_any_violation_can_be_listed_and_catches_nothing(tmp_path, monkeypatch, known, seed, check, outcome):
    monkeypatch.delenv("FAULTS", raising=False)
    for name, text in {
        "Package.swift": "old",
        "Tests/Simulation/planted-faults.toml": FAULTS,
        "Tests/Simulation/known-failures.txt": known,
        "scripts/simulation": SIMULATION.format(seed=seed, check=check),
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "scripts/simulation").chmod(0o755)
    script = [sys.executable, shutil.copy(ROOT / "scripts/planted-faults.py", tmp_path / "scripts")]
    subprocess.run([*script, "check"], check=True)
    result = subprocess.run(
        [*script, "run", tmp_path / "scripts/simulation", "1", "9"], capture_output=True, text=True, check=False
    )
    assert outcome in result.stdout
    assert result.returncode == (0 if outcome.startswith("caught") else 1)
