#!/usr/bin/env python3
"""Runs the new and changed tests many times while other processes keep all CPUs busy. Fails if any round fails.

A Python test has changed if it, or something that it uses from its own file, differs from the base. For a changed
Swift file, all suites in it run. Uncommitted and untracked files count. Run it in the repository's root.
"""

import argparse
import ast
import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

PYTEST_FOLDERS = ("Tests/Integration", "Tests/Browser")
PYTEST_RAN_NOTHING = 5
TESTS_PER_WORKER = 4
MAX_WORKERS = 8
SWIFT_DECLARATION = re.compile(r"^(?=\S)(?!//).*?\b(?:struct|class|enum|actor|extension|func) (`.+?`|\w+)", re.M)
# The loop also ends when this script is killed.
BUSY_LOOP = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(100_000))"


def git(*arguments: str) -> str | None:
    """Returns None if the command fails."""
    done = subprocess.run(["git", *arguments], capture_output=True, text=True, check=False)
    return done.stdout if done.returncode == 0 else None


def changed_files(base: str) -> list[Path]:
    tracked = git("diff", "-z", "--name-only", "--diff-filter=d", base, "--", "Tests")
    untracked = git("ls-files", "-z", "--others", "--exclude-standard", "Tests")
    if tracked is None or untracked is None:
        sys.exit(f"repeat-tests: git cannot compare the files with {base}")
    return sorted(Path(name) for name in (tracked + untracked).split("\0") if name)


def definitions(source: str) -> dict[str, ast.stmt]:
    """Returns the file's top-level functions, classes and variables by name."""
    found: dict[str, ast.stmt] = {}
    for statement in ast.parse(source).body:
        if isinstance(statement, ast.FunctionDef | ast.ClassDef):
            found[statement.name] = statement
        elif isinstance(statement, ast.Assign | ast.AnnAssign):
            names = (node for node in ast.walk(statement) if isinstance(node, ast.Name))
            found |= {name.id: statement for name in names if isinstance(name.ctx, ast.Store)}
    return found


def used_names(statement: ast.stmt) -> set[str]:
    """Parameters count, because they name fixtures."""
    nodes = [node for node in ast.walk(statement) if isinstance(node, ast.Name | ast.arg)]
    return {node.id if isinstance(node, ast.Name) else node.arg for node in nodes}


def changed_python_tests(path: Path, base: str) -> list[str]:
    old, new = definitions(git("show", f"{base}:{path}") or ""), definitions(path.read_text())
    changed = {name for name in new if name not in old or ast.dump(old[name]) != ast.dump(new[name])}
    while users := {name for name in new.keys() - changed if used_names(new[name]) & changed}:
        changed |= users
    affects_all = any(name == "pytestmark" or "autouse=True" in ast.unparse(new[name]) for name in changed)
    return [
        f"{path}::{name}" for name in new if name.startswith(("test_", "Test")) and (affects_all or name in changed)
    ]


def swift_patterns(path: Path) -> list[str]:
    """Returns a filter for each top-level declaration of a file that has tests."""
    source = path.read_text()
    names = SWIFT_DECLARATION.findall(source) if "@Test" in source else []
    return [rf"^{path.parts[1]}\.{re.escape(name)}[/(]" for name in dict.fromkeys(names)]


def commands(base: str, bundle: str) -> list[list[str]]:
    """Returns the commands of one round."""
    files, found = changed_files(base), []
    for folder in PYTEST_FOLDERS:
        paths = [path for path in files if path.is_relative_to(folder) and path.match("test_*.py")]
        if tests := [test for path in paths for test in changed_python_tests(path, base)]:
            workers = min(len(tests) // TESTS_PER_WORKER, MAX_WORKERS)
            options = ["-q", "-m", "not soak", f"-n{workers}", "--dist=worksteal"]
            found.append([sys.executable, "-m", "pytest", *options, *tests])
    if patterns := [pattern for path in files if path.suffix == ".swift" for pattern in swift_patterns(path)]:
        runner = Path(__file__).with_name("unit_tests.py")
        found.append([sys.executable, str(runner), bundle, "--filter", "|".join(patterns)])
    return found


@contextlib.contextmanager
def load(count: int) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            process = stack.enter_context(subprocess.Popen([sys.executable, "-c", BUSY_LOOP, str(os.getpid())]))
            stack.callback(process.kill)
        yield


def passes(command: list[str]) -> bool:
    """Prints the command's last line, or all of its output if it fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    has_passed = done.returncode in (0, PYTEST_RAN_NOTHING)
    print(done.stdout.rstrip().rpartition("\n")[2] if has_passed else done.stdout, flush=True)
    return has_passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bundle", help="the built sluicePackageTests.xctest")
    parser.add_argument("--base", default="", help="a commit; by default the upstream branch, or HEAD without one")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--load", type=int, default=2 * (os.cpu_count() or 1), help="the number of busy processes")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    named = options.base or ("@{upstream}" if git("rev-parse", "@{upstream}") else "HEAD")
    base = (git("merge-base", named, "HEAD") or "").strip()
    if not base:
        parser.error(f"{named} is not a commit that shares history with HEAD")
    try:
        round_commands = commands(base, options.bundle)
    except SyntaxError as error:
        parser.exit(2, f"repeat-tests: a changed test file is not valid Python: {error}\n")
    if not round_commands:
        print(f"No test has changed since {named}. BASE=COMMIT compares with another commit.")
        return 0
    for command in round_commands:
        print(*(word for word in command if "::" in word or word.startswith("^")), sep="\n")

    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda received, _: sys.exit(128 + received))
    failed = 0
    with load(options.load):
        for number in range(1, options.rounds + 1):
            print(f"round {number} of {options.rounds}", flush=True)
            failed += not all([passes(command) for command in round_commands])
    print(f"rounds: {options.rounds - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
