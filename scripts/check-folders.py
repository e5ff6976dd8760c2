#!/usr/bin/env python3
"""Checks that the folders of the modules in LAYERS depend one way.

A file may name the top-level declarations of its own folder and of the folders before it in LAYERS, and may extend only
the types of its own folder. Prints `file:line: problem` and exits with 1 if there is one.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent

# From the lowest to the highest.
LAYERS = {
    "RuleEngine": [
        "Text",
        "Values",
        "Arithmetic",
        "Time",
        "Regex",
        "JQ",
        "SQL",
        "Events",
        "Protobuf",
        "BinaryJSON",
        "JSONSchema",
        "Sparkplug",
        "Payloads",
        "Evaluate",
        "Functions",
        "Tables",
        "Split",
        "Compile",
        "Transform",
        "Templates",
        "Filters",
        "Advice",
        "Upgrade",
        "Library",
    ],
    "State/Windows": ["KeyedState", "Analytics", "Alarms", "Windows", "StateOperator"],
    "Delivery/Archive": [
        "Support",
        "Redaction",
        "Rows",
        "Export",
        "Index",
        "Files",
        "Filters",
        "Coverage",
        "Writing",
        "Copies",
        "Objects",
        "Retention",
        "Query",
    ],
    "Cluster/Consensus": ["Interface", "Messages", "Log", "Core", "Group", "Node"],
    "Cluster/Sessions": ["Format", "State", "Machine"],
    "Delivery/RowQueue": [
        "Format",
        "Budget",
        "Log",
        "Identity",
        "Leases",
        "Reading",
        "DeadLetters",
        "Queue",
        "Service",
    ],
    "Delivery/Dispatcher": [
        "Settings",
        "Messages",
        "Rows",
        "Deliveries",
        "Ends",
        "Contract",
        "Sources",
        "Scheduling",
        "Intake",
        "Successors",
        "DeadLetters",
        "Replies",
        "Worker",
        "Runtime",
    ],
    "Sinks": [
        "Configuration",
        "Console",
        "File",
        "DiskLog",
        "Webhook",
        "Server",
        "SQL",
        "PostgreSQL",
        "MySQL",
        "Redis",
        "InfluxDB",
        "Kafka",
        "MQTT",
        "Archive",
        "Registry",
    ],
    "Admin/Streams": ["Positions", "Reading", "Serving"],
    "Broker": [
        "Support",
        "Options",
        "Alarms",
        "Messages",
        "Context",
        "Stores",
        "TopicExtensions",
        "Output",
        "Session",
        "Rules",
        "Router",
        "Mailbox",
        "Interfaces",
        "Streams",
        "Delivery",
        "Publish",
        "Lifecycle",
        "Connection",
        "Services",
        "Persistence",
        "Shard",
        "Loop",
        "Node",
        "Embedded",
        "RuleSets",
        "Administration",
    ],
}

MODIFIERS = r"(?:(?:@\w+(?:\([^)\n]*\))?|package|public|internal|final|indirect|nonisolated\(unsafe\)) +)*"
TYPE_KINDS = r"(?:class|struct|enum|protocol|actor|typealias)"
# Private declarations do not match, since no other file can name them.
TOP_LEVEL = re.compile(rf"^{MODIFIERS}(?:{TYPE_KINDS}|func|let|var) +(\w+)", re.MULTILINE)
ANY_TYPE = re.compile(rf"\b{TYPE_KINDS} +([A-Z]\w*)")
EXTENSION = re.compile(rf"^(?:(?:file)?private +)?{MODIFIERS}extension +(\w+)", re.MULTILINE)
# A name after a single dot is a member.
NAME = re.compile(r"(?:(?<![\w.])|(?<=\.\.\.))[A-Za-z_]\w*")
TOKEN = re.compile(r'//[^\n]*|/\*.*?\*/|#/.*?/#|(#+)".*?"\1|"""|"|[()]', re.DOTALL)
IN_STRING = re.compile(r'\\\(|\\.|"""|"', re.DOTALL)


def code_only(source: str) -> str:
    """The source without comments and the text of literals. Interpolations and line numbers are kept."""
    parts: list[str] = []
    # The open string literals and parentheses, innermost last.
    stack: list[str] = []
    position = 0
    while True:
        in_string = bool(stack) and stack[-1] != "("
        match = (IN_STRING if in_string else TOKEN).search(source, position)
        if match is None:
            return "".join(parts) + source[position:]
        before, token, position = source[position : match.start()], match[0], match.end()
        parts.append("\n" * before.count("\n") if in_string else before)
        parts.append(" " + "\n" * token.count("\n"))
        if in_string:
            if token == "\\(":
                stack.append("(")
            elif token == stack[-1]:
                stack.pop()
        elif token in ('"', '"""', "("):
            stack.append(token)
        elif token == ")" and stack:
            stack.pop()


def problems(sources: dict[Path, str], layers: list[str]) -> Iterator[tuple[Path, int, str]]:
    """`sources` has the text of each file by its path within its module."""
    code = {path: code_only(text) for path, text in sources.items() if path.parts[0] in layers}
    for path in sources.keys() - code.keys():
        yield path, 1, "its folder is not in the LAYERS of scripts/check-folders.py"
    homes = {name: path.parts[0] for path, text in code.items() for name in TOP_LEVEL.findall(text)}
    for path, text in code.items():
        folder = path.parts[0]
        # A nested type hides a top-level one with its name.
        own = set(ANY_TYPE.findall(text))
        for number, line in enumerate(text.splitlines(), start=1):
            for name in sorted(set(NAME.findall(line)) - own):
                if layers.index(homes.get(name, folder)) > layers.index(folder):
                    yield path, number, f"{folder} refers to {name} of the higher folder {homes[name]}"
            extension = EXTENSION.match(line)
            if extension and layers.index(homes.get(extension[1], folder)) < layers.index(folder):
                yield path, number, f"{folder} extends {extension[1]} of the lower folder {homes[extension[1]]}"


def main() -> int:
    status = 0
    for module, layers in LAYERS.items():
        folder = ROOT / "Sources" / module
        sources = {path.relative_to(folder): path.read_text() for path in folder.rglob("*.swift")}
        found = sorted(problems(sources, layers))
        for path, line, text in found:
            print(f"{folder.relative_to(ROOT) / path}:{line}: {text}")
        if found:
            status = 1
        else:
            print(f"check-folders: {len(sources)} files in {len(layers)} folders of {module} depend one way")
    return status


if __name__ == "__main__":
    sys.exit(main())
