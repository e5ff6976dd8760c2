"""The two builds: what a quick binary says, and which one the Makefile takes."""

import os
import shutil
import subprocess

import pytest

from support import doctor
from support.broker import ROOT, is_debug_build

# Its binary prints the configuration that it was built in.
SWIFT = """#!/bin/sh
case "$*" in *--show-bin-path) exit ;; *"-c release"*) kind=release ;; *) kind=debug ;; esac
[ ! -e broken ] || exit 1
echo "$*" >arguments
mkdir -p .build/$kind/Assertions.build
case "$*" in *-whole-module-optimization*) ;; *) touch .build/$kind/Assertions.build/Assert.swiftdeps ;; esac
printf '#!/bin/sh\\necho %s\\n' $kind | install /dev/stdin .build/$kind/sluice
"""
SOURCES = "Package.swift Plugins/a Sources/a Dashboard/a docs/guide/a docs/reference/a README.md README.zh-CN.md"


@pytest.fixture
def make(tmp_path):
    """Runs the real Makefile in a small tree, with a stand-in for the compiler."""
    shutil.copy(ROOT / "Makefile", tmp_path)
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    files = dict.fromkeys([*SOURCES.split(), "Tests/a", "data/wal"], "")
    files |= {"swift": SWIFT, "scripts/setup.sh": "#!/bin/sh\n"}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)

    def run(*arguments, status=0):
        command, variables = ["make", "SWIFT=./swift", *arguments], {"PATH": os.environ["PATH"]}
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=60)
        assert done.returncode == status, done.stderr
        return done.stderr if status else done.stdout

    return run


@pytest.mark.parametrize("change", ["echo 1 >Sources/a", "rm Dashboard/a", "touch docs/guide/b"])
def test_run_takes_the_optimised_binary_only_while_it_is_up_to_date(make, tmp_path, change):
    assert make("run").endswith("debug\n")
    make("build")
    assert make("run").endswith("release\n")
    subprocess.run(change, shell=True, cwd=tmp_path, check=True)
    assert make("run").endswith("debug\n")


def test_whole_modules_are_compiled_until_the_first_edit(make, tmp_path):
    for target in ("run", "test-build"):
        make(target)
        assert "-whole-module-optimization" in (tmp_path / "arguments").read_text()
    (tmp_path / "Sources/New.swift").touch()
    os.utime(tmp_path / ".build/debug/sluice", (0, 0))
    for _ in range(2):
        make("test-build")
        assert (tmp_path / "arguments").read_text() == "build --build-tests\n"


def test_a_clone_with_edits_starts_with_an_incremental_build(make, tmp_path):
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    (tmp_path / "Sources/New.swift").touch()
    make("test-build")
    assert (tmp_path / "arguments").read_text() == "build --build-tests\n"


def test_sudo_does_not_install_an_outdated_binary(make, tmp_path):
    make("build")
    (tmp_path / "Sources/a").write_text("changed")
    (tmp_path / "broken").touch()
    make("build", status=2)
    assert "make build" in make("install", "SUDO_USER=ada", f"PREFIX={tmp_path}/prefix", status=2)
    assert not (tmp_path / "prefix").exists()


def test_clean_keeps_the_data(make, tmp_path):
    make("run")
    make("clean")
    assert (tmp_path / "data/wal").exists() and not (tmp_path / ".build").exists()


def test_help_begins_with_ten_targets(make):
    _, *everyday = make("help").split("\n\n")[0].splitlines()
    assert len(everyday) == 10 and [line.split()[0] for line in everyday[:2]] == ["run", "test"]


def test_only_a_quick_binary_says_that_it_is_not_for_production(sluice):
    node = sluice()
    assert node.output.count("not for production or measurement") == is_debug_build()
    running = doctor.examine(node)
    node.terminate()
    for report in (running, doctor.examine(node)):
        assert [note["code"] for note in report["notes"]].count("quick_build") == is_debug_build()
