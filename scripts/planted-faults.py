#!/usr/bin/env python3
"""Shows that the simulation can fail, and what it does not reach.

  planted-faults.py check                        every planted fault still applies to the sources
  planted-faults.py prepare                      copies the package to .build-planted/, with switches and counters
  planted-faults.py run SIMULATION ARG...        each fault is caught; FAULTS="a b" in the environment selects some
  planted-faults.py coverage SIMULATION ARG...   lists the branches of Sessions and Replication that no seed reaches

SIMULATION is the program built from the copy, and the ARGs are its first and last seed and its known failures. The
switches exist only in the copy. Tests/Simulation/planted-faults.toml defines the faults.
"""

import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
COPY = ROOT / ".build-planted"
COVERED_MODULES = ("Sessions", "Replication")
COVERAGE_SETTINGS = f"""
for target in package.targets where {json.dumps(COVERED_MODULES)}.contains(target.name) {{
    target.swiftSettings?.append(.unsafeFlags(["-profile-generate", "-profile-coverage-mapping"]))
    target.linkerSettings = [.unsafeFlags(["-profile-generate"])]
}}
"""


@dataclass(frozen=True)
class Fault:
    name: str
    likely_seed: int
    file: str
    checks: list[str]
    edits: list[list[str]]

    @property
    def switch(self) -> str:
        return "planted_" + self.name.replace("-", "_")

    @property
    def replacements(self) -> dict[str, str]:
        return {old: new.replace("PLANTED", self.switch) for old, new in self.edits}


def load_faults() -> list[Fault]:
    table = tomllib.loads((ROOT / "Tests/Simulation/planted-faults.toml").read_text())
    return [Fault(name, **fields) for name, fields in table.items()]


def load_known_failures() -> list[tuple[int, str]]:
    """Returns the seed and the check of each line."""
    text = (ROOT / "Tests/Simulation/known-failures.txt").read_text(encoding="utf-8-sig")
    return [(int(seed), check) for seed, check in re.findall(r"^[ \t]*(\d+)[ \t]+(\S+)", text, re.MULTILINE)]


def patched_files(faults: list[Fault]) -> dict[str, str]:
    """The files that differ in the copy. Their lines keep their numbers, so that coverage refers to the sources."""
    files = {"Package.swift": (ROOT / "Package.swift").read_text() + COVERAGE_SETTINGS}
    for fault in faults:
        text = files.get(fault.file) or (ROOT / fault.file).read_text()
        for old, new in fault.replacements.items():
            if text.count(old) != 1 or "\n" in old + new:
                sys.exit(f"{fault.file}: the planted fault {fault.name} needs exactly one line with: {old}")
            text = text.replace(old, new)
        if "import Glibc\n" not in text:
            text += "import Glibc\n"
        files[fault.file] = text + f'private let {fault.switch} = getenv("{fault.switch}") != nil\n'
    return files


def prepare(faults: list[Fault]) -> None:
    """Writes only the files that have changed, so that the copy builds incrementally."""
    patched = patched_files(faults)
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listing = subprocess.check_output(command, cwd=ROOT, text=True)
    names = {name for name in [*listing.split("\0"), "Package.resolved"] if (ROOT / name).is_file()}
    for name in names:
        content = patched[name].encode() if name in patched else (ROOT / name).read_bytes()
        target = COPY / name
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
    for path in [*COPY.glob("Sources/**/*"), *COPY.glob("Tests/**/*")]:
        if path.is_file() and str(path.relative_to(COPY)) not in names:
            path.unlink()
    if not (COPY / ".deps").is_symlink():
        (COPY / ".deps").symlink_to(ROOT / ".deps")


def first_violation(fault: Fault, checks: list[str], command: list[str]) -> str | None:
    environment = {**os.environ, fault.switch: "1", "LLVM_PROFILE_FILE": os.devnull}
    command = [*command, "--until", ",".join(checks)]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    if result.returncode not in (0, 1):
        sys.exit(f"{fault.name}: the simulation did not run: {result.stdout}{result.stderr}")
    found = re.search(rf"^FAILED: (seed \d+ \[({'|'.join(checks)})\].*)", result.stdout, re.MULTILINE)
    return found[1] if found else None


def is_caught(fault: Fault, command: list[str], known: list[tuple[int, str]]) -> bool:
    """A known fault of the product must not count as the planted one, so the listed seeds are left out. The planted
    fault changes the other histories, which may then meet the known fault too. So a listed check counts only in
    `likely_seed`."""
    simulation, first_seed, last_seed, *options = command
    known_seeds, known_checks = {seed for seed, _ in known}, {check for _, check in known}

    def search(seeds: Iterable[int], checks: list[str]) -> str | None:
        for is_known, group in itertools.groupby(seeds, key=known_seeds.__contains__):
            span = [str(seed) for seed in group]
            if checks and not is_known:
                if found := first_violation(fault, checks, [simulation, span[0], span[-1], *options]):
                    return found
        return None

    seeds = range(int(first_seed), int(last_seed) + 1)
    unlisted = [check for check in fault.checks if check not in known_checks]
    if found := search([fault.likely_seed], fault.checks) or search(seeds, unlisted):
        print(f"{fault.name}: caught by {found}", flush=True)
        return True
    print(f"{fault.name}: NOT CAUGHT", flush=True)
    if doubtful := search(seeds, [check for check in fault.checks if check in known_checks]):
        print(f"  A known fault of the product fails the same check as {doubtful}")
        print(f"  replay: {fault.switch}=1 {simulation} {doubtful.split()[1]} --trace")
        print("  If the planted fault is the cause, make that seed its likely_seed.", flush=True)
    return False


def run(faults: list[Fault], command: list[str]) -> None:
    known = load_known_failures()
    by_name = {fault.name: fault for fault in faults}
    names = os.environ.get("FAULTS", "").split() or list(by_name)
    if unknown := [name for name in names if name not in by_name]:
        sys.exit(f"Unknown planted faults: {' '.join(unknown)}")
    caught = sum(is_caught(by_name[name], command, known) for name in names)
    print(f"Planted faults: {caught} of {len(names)} caught")
    sys.exit(0 if caught == len(names) else 1)


def measure_coverage(command: list[str]) -> dict[str, dict[tuple[int, int, int, int], int]]:
    """By source file and region (first line and column, last line and column), how often the seeds enter it."""
    with tempfile.TemporaryDirectory() as folder:
        # A file for each process. Merging into a shared one doubles the counters of code that other modules inline.
        result = subprocess.run(command, env={**os.environ, "LLVM_PROFILE_FILE": f"{folder}/%p.profraw"}, check=False)
        if result.returncode != 0:
            sys.exit("Without a planted fault, the seeds must fail only as the list of known failures says.")
        profile = f"{folder}/merged.profdata"
        # The system's LLVM may be too old for the compiler's format.
        tools = Path(shutil.which(os.environ.get("SWIFT", "swift")) or "swift").resolve().parent
        subprocess.run([tools / "llvm-profdata", "merge", "-o", profile, *Path(folder).glob("*.profraw")], check=True)
        export = subprocess.check_output([tools / "llvm-cov", "export", command[0], "-instr-profile", profile])
    files: dict[str, dict[tuple[int, int, int, int], int]] = {}
    for function in json.loads(export)["data"][0]["functions"]:
        for line, column, last_line, last_column, count, file, *_ in function["regions"]:
            if name := re.search(rf"Sources/Cluster/({'|'.join(COVERED_MODULES)})/.*", function["filenames"][file]):
                regions = files.setdefault(name[0], {})
                region = (line, column, last_line, last_column)
                regions[region] = regions.get(region, 0) + count
    return files


def unreached(name: str, regions: dict[tuple[int, int, int, int], int], faults: list[Fault]) -> Iterator[str]:
    """The outermost regions that never ran, except for planted code and the messages of assertions."""
    lines = (COPY / name).read_bytes().splitlines()
    originals = (ROOT / name).read_text().splitlines()
    planted = [new.encode() for fault in faults if fault.file == name for new in fault.replacements.values()]
    reported_until = (0, 0)
    for line, column, last_line, last_column in sorted(regions, key=lambda r: (r[0], r[1], -r[2], -r[3])):
        if regions[line, column, last_line, last_column] or (line, column) < reported_until or line > len(originals):
            continue
        text = lines[line - 1]
        is_planted = any(0 <= text.find(code) <= column - 1 < text.find(code) + len(code) for code in planted)
        is_message = text[column - 1 :].startswith(b'"') and re.search(rb"\b(assert|precondition)\(", text)
        if not is_planted and not is_message:
            reported_until = (last_line, last_column)
            yield f"{name}:{line}: {originals[line - 1].strip()}"


def coverage(faults: list[Fault], command: list[str]) -> None:
    files = measure_coverage(command)
    for name, regions in sorted(files.items()):
        for line in dict.fromkeys(unreached(name, regions, faults)):
            print(line)
    for module in COVERED_MODULES:
        folder = f"Sources/Cluster/{module}/"
        counts = [count for name in files if name.startswith(folder) for count in files[name].values()]
        if not any(counts):
            sys.exit(f"No coverage was recorded for {module}.")
        print(f"{module}: the seeds reach {sum(count > 0 for count in counts)} of {len(counts)} code regions")


def main() -> None:
    faults = load_faults()
    match sys.argv[1:]:
        case ["check"]:
            patched_files(faults)
            print(f"Planted faults: all {len(faults)} apply")
        case ["prepare"]:
            prepare(faults)
        case ["run", *command] if command:
            run(faults, command)
        case ["coverage", *command] if command:
            coverage(faults, command)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
