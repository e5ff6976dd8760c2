"""The scripts of `make test-changed` and of the check of skips in `make ci`."""

import subprocess
import sys

import pytest

from support.broker import ROOT

TESTS = """
from pathlib import Path
import pytest

VALUE = 1

@pytest.fixture
def value(): return VALUE

def note(name):
    with open("ran", "a") as file: file.write(name + " ")

def test_same(): note("same")
def test_user(value): note("user")
"""
FAILS_ONCE = """
from pathlib import Path

def test_new():
    assert Path("ran").read_text().count("user") != 2
"""
SWIFT = "import Testing\n\n@Suite(.serialized) struct OneTests {\n    @Test func `a b`() {}\n}\n"
BUNDLE = """#!/bin/sh
case "$*" in
*--list-tests*) printf '%s\\n' 'ATests.OneTests/`a b`()' 'ATests.OneTestsMore/c()' 'BTests.OneTests/d()' ;;
*) printf 'swift ' >> ran; echo 'Test run with 1 test' ;;
esac
"""


@pytest.fixture
def run(tmp_path):
    def run(script, *arguments):
        command = [sys.executable, ROOT / "scripts" / script, *arguments]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=240, check=False)

    return run


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def test_changed_tests_are_repeated_and_one_failed_round_fails_the_run(run, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "xdist.plugin")
    write(tmp_path, {"Tests/Integration/test_old.py": TESTS, "bundle": BUNDLE})
    (tmp_path / "bundle").chmod(0o755)
    for words in "init", "add .", "-c user.name=t -c user.email=t@example.com commit -m base":
        subprocess.run(["git", *words.split()], cwd=tmp_path, check=True, capture_output=True)
    assert "No test has changed since HEAD" in run("repeat-tests.py", "bundle").stdout
    assert "nothing is not a commit" in run("repeat-tests.py", "bundle", "--base", "nothing").stderr

    changed = {"Tests/Integration/test_old.py": TESTS.replace("VALUE = 1", "VALUE = 2")}
    write(tmp_path, changed | {"Tests/Browser/test_new.py": FAILS_ONCE, "Tests/ATests/One.swift": SWIFT})
    result = run("repeat-tests.py", "bundle", "--rounds", "3", "--load", "1")
    assert (result.returncode, result.stdout.splitlines()[-1]) == (1, "rounds: 2 passed, 1 failed"), result.stdout
    assert (tmp_path / "ran").read_text().split() == ["user", "swift"] * 3


def report(reason):
    return f'<testsuite><testcase classname="c" name="t"><skipped message="{reason}"/></testcase></testsuite>'


VECTORS = '➜ Test "vectors" skipped: "RULE_VECTORS names no folder"\nunit: 1 passed, 0 failed, 1 skipped\n'
RELEASED = "check-data: skipped, RELEASED names no folder that has it\n"


@pytest.mark.parametrize(
    ("log", "text", "unset", "is_expected"),
    [
        ("integration.xml", report("only root can give files away"), "", True),
        ("integration.xml", report("mosquitto is not installed"), "", False),
        ("conformance-mqtt.xml", report("no --ws-port given"), "", False),
        ("browser.xml", "<testsuite>", "", False),
        ("test-unit.log", VECTORS, "RULE_VECTORS", True),
        ("test-unit.log", VECTORS, "RELEASED", False),
        ("test-unit.log", "unit: 1 passed, 0 failed, 1 skipped\n", "", False),
        ("test-released.log", RELEASED, "RELEASED", True),
        ("test-released.log", RELEASED, "", False),
    ],
    ids=range(9),
)
def test_only_expected_skips_pass(run, tmp_path, log, text, unset, is_expected):
    logs = dict.fromkeys(["smoke.xml", "conformance-mqtt.xml", "integration.xml", "browser.xml"], "<testsuite/>")
    write(
        tmp_path, logs | {"test-unit.log": "unit: 1 passed, 0 failed, 0 skipped\n", "test-released.log": "", log: text}
    )
    result = run("check-skips.py", ".", ROOT / "Tests/expected-skips.txt", "--unset", *unset.split())
    assert (result.returncode == 0, "Next: " in result.stdout + result.stderr) == (is_expected, not is_expected)
