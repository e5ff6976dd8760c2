#!/usr/bin/env python3
"""Compares the imports in the sources with the arrows in Package.swift, and with what a folder must not know.

Package.swift stays the only list of arrows: a file may import its target's direct dependencies and nothing else of
the package or of another package (SwiftPM itself lets transitive modules through). Prints `file:line: problem`
and exits with 1 when there is one.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent

# Modules of the toolchain. Everything else must be a dependency of the target.
TOOLCHAIN = {"Swift", "Glibc", "Musl", "Darwin", "Synchronization", "Dispatch", "Testing", "XCTest", "RegexBuilder"}
FOUNDATION = {"Foundation", "FoundationEssentials", "FoundationNetworking", "FoundationInternationalization"}

NIO = re.compile(r"^_?NIO")
FOUNDATION_NAME = re.compile(r"^Foundation")
# Folder -> (what it must not import, why). Paths are prefixes, relative to the repository; the first match counts for
# each entry, so a folder can be under several.
FORBIDDEN = [
    ("Sources", [re.compile(r"^Foundation(?!Essentials$)")], "it links 41 MB of ICU; use FoundationEssentials or Glibc"),
    ("Sources/Base/Buffers", [NIO, FOUNDATION_NAME], "bytes are plain memory"),
    ("Sources/Base/Storage", [NIO, FOUNDATION_NAME], "shards call it at the end of each tick"),
    ("Sources/MQTT/Topics", [NIO, FOUNDATION_NAME], "the index is on the message path"),
    ("Sources/MQTT/MQTTCodec", [NIO, FOUNDATION_NAME], "the codec parses the shard's own buffer"),
    ("Sources/RuleEngine", [NIO, FOUNDATION_NAME], "the rule engine knows no network, and Foundation is slow"),
    ("Sources/Delivery/RowQueue", [NIO, FOUNDATION_NAME], "queues are tested in the simulation, without a network"),
    ("Sources/Delivery/Dispatcher", [NIO, FOUNDATION_NAME], "shards hand rows to it on the message path"),
    ("Sources/Sinks", [NIO], "sinks have their own threads"),
    ("Sources/MQTT/Access", [NIO], "access control has threads of its own, and is tested without a server"),
    ("Sources/MQTT/Access", [re.compile(r"^(HTTPClient|MySQL|PostgreSQL|Redis|RuleEngine)$")],
     "every module above it would wait for these; their users belong to AccessBackends"),
    ("Sources/MQTT/AccessBackends", [NIO], "the back ends have threads of their own"),
    ("Sources/Config/RuleFiles", [NIO], "rule files are read without a server too"),
    ("Sources/Admin/RuleTools", [NIO], "rules are tested and tried without a server"),
    ("Sources/Admin/OfflineRules", [NIO, FOUNDATION_NAME], "it runs for each row of an archive, and Foundation is slow"),
    ("Sources/Config/ConfigSchema", [NIO], "configuration is read without a server too"),
    ("Sources/Broker", [NIO, re.compile(r"^(CSSL|CCrypto)$")], "sockets, TLS and WebSocket belong to Listeners"),
    ("Sources/Broker/Session", [FOUNDATION_NAME], "the session is on the message path"),
    ("Sources/Broker/Router", [FOUNDATION_NAME], "the router is on the message path"),
    ("Sources/Broker/Publish", [FOUNDATION_NAME], "the pipeline is on the message path"),
    ("Sources/Broker/Messages", [FOUNDATION_NAME], "it is on the message path"),
    ("Sources/Broker/Output", [FOUNDATION_NAME], "it is on the message path"),
    ("Sources/Broker/Delivery", [FOUNDATION_NAME], "it is on the message path"),
    ("Sources/Broker/Lifecycle", [FOUNDATION_NAME], "it is on the message path"),
]
# Module -> what it must not depend on, even indirectly. [ADR-0062]
INDEPENDENT = {"Broker": {"Sinks", "RuleFiles", "Archive", "HTTPClient", "MQTTClient", "PostgreSQL", "MySQL", "Redis"}}

IMPORT = re.compile(
    r"^\s*(?:@(?P<attribute>\w+)(?:\([^)]*\))?\s+)*(?:(?:public|package|internal|fileprivate|private)\s+)?"
    r"import\s+(?:(?:struct|class|enum|protocol|func|typealias|let|var)\s+)?(?P<module>\w+)")


def package_description() -> dict:
    command = shlex.split(os.environ.get("SWIFT") or "swift")
    # With a folder of its own, it does not wait for a running build's lock on .build.
    command += ["package", "--scratch-path", ".build-cache/imports", "dump-package"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=600)
    if result.returncode != 0:
        sys.exit(f"check-imports: `{' '.join(command)}` failed:\n{result.stderr}")
    return json.loads(result.stdout)


def dependency_name(dependency: dict) -> str:
    """The name inside {"byName": [name, …]}, {"target": [name, …]} or {"product": [name, package, …]}."""
    return next(iter(dependency.values()))[0]


def all_dependencies(name: str, targets: dict[str, dict]) -> set[str]:
    names: set[str] = set()
    todo = [name]
    while todo:
        below = targets.get(todo.pop(), {"dependencies": []})["dependencies"]
        new = {dependency_name(dependency) for dependency in below} - names
        names |= new
        todo += new
    return names


def allowed_imports(target: dict, targets: dict[str, dict]) -> set[str]:
    """A source target may import its direct dependencies; a test target also what those stand on."""
    names = {dependency_name(dependency) for dependency in target["dependencies"]}
    if target["type"] == "test":
        names = all_dependencies(target["name"], targets)
    return names | TOOLCHAIN | FOUNDATION | {target["name"]}


def target_folder(target: dict) -> Path:
    if target.get("path"):
        return ROOT / target["path"]
    return ROOT / ("Tests" if target["type"] == "test" else "Sources") / target["name"]


def imports(file: Path):
    """Yields (line number, module, attribute) of each import; block comments and strings do not matter at line starts."""
    for number, line in enumerate(file.read_text(encoding="utf-8").splitlines(), start=1):
        match = IMPORT.match(line)
        if match:
            yield number, match["module"], match["attribute"]


def problems(description: dict):
    targets = {target["name"]: target for target in description["targets"]}
    for name, others in INDEPENDENT.items():
        for other in sorted(others & all_dependencies(name, targets)):
            yield "Package.swift", 1, f"{name} must not depend on {other}, even indirectly"
    for target in targets.values():
        if target["type"] == "system":
            continue
        allowed = allowed_imports(target, targets)
        for file in sorted(target_folder(target).rglob("*.swift")):
            path = file.relative_to(ROOT).as_posix()
            for line, module, attribute in imports(file):
                if module not in allowed:
                    yield path, line, f"{target['name']} imports {module}, which Package.swift does not list for it"
                if attribute == "testable" and target["type"] != "test":
                    yield path, line, "@testable is for unit tests: this target is in the optimised build too"
                for folder, patterns, reason in FORBIDDEN:
                    if path.startswith(folder + "/") and any(pattern.match(module) for pattern in patterns):
                        yield path, line, f"{folder} must not import {module}: {reason}"


def unreachable_targets(description: dict) -> list[str]:
    """Targets that neither the binary nor a test reaches."""
    targets = {target["name"]: target for target in description["targets"]}
    reached: set[str] = set()
    todo = [name for name, target in targets.items() if target["type"] in ("executable", "test")]
    while todo:
        name = todo.pop()
        if name in reached or name not in targets:
            continue
        reached.add(name)
        used = targets[name]["dependencies"] + (targets[name].get("pluginUsages") or [])
        todo += [dependency_name(dependency) for dependency in used]
    return sorted(set(targets) - reached)


def main() -> int:
    description = package_description()
    found = list(problems(description))
    for path, line, text in found:
        print(f"{path}:{line}: {text}")
    unreached = unreachable_targets(description)
    for name in unreached:
        print(f"Package.swift: nothing depends on the target {name}")
    if found or unreached:
        return 1
    print(f"check-imports: {len(description['targets'])} targets, every import follows Package.swift")
    return 0


if __name__ == "__main__":
    sys.exit(main())
