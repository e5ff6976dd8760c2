#!/usr/bin/env python3
"""Prints the manual page sluice(1), made from a binary's command tree.

    scripts/man-page.py .build/release/sluice
"""

import json
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

# An object of ArgumentParser's --experimental-dump-help.
Info = dict[str, Any]

HEAD = r""".TH SLUICE 1 "" "Sluice {version}" "User Commands"
.nh
.ad l
.SH NAME
sluice \- clustered MQTT broker with an SQL rule engine
.SH SYNOPSIS
.B sluice
.I command
.RI [ options ]
.SH DESCRIPTION
{abstract}
Every command takes \fB\-\-help\fR.
The options of a group, such as \fBsluice ctl\fR, apply to its commands too.
.SH COMMANDS"""

TAIL = r""".SH ENVIRONMENT
.TP
.B SLUICE_CONFIG
The configuration file, unless \fB\-\-config\fR names one.
.TP
.B SLUICE_OUTPUT
\fBplain\fR prints the piped form on a terminal too; \fBterminal\fR prints tables into a pipe too.
.TP
.BI SLUICE_ SECTION__KEY
Overrides a configuration key, as in \fBSLUICE_NODE__NAME\fR. \fBsluice config reference\fR lists the keys.
.SH FILES
.TP
.IR ./sluice.yaml ", " /etc/sluice/sluice.yaml
The default configuration file is the first of these that exists."""


def escape(text: str) -> str:
    """Text that roff prints as it is, also where a line begins with a control character."""
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq").replace("`", r"\(ga")
    text = "".join(character if character.isascii() else rf"\[u{ord(character):04X}]" for character in text)
    return r"\&" + text if text.startswith(".") else text


def paragraphs(info: Info, separator: str) -> str:
    text = "\n\n".join(filter(None, [info.get("abstract"), info.get("discussion")]))
    blocks = ["\n.br\n".join(map(escape, block.splitlines())) for block in text.split("\n\n")]
    return f"\n{separator}\n".join(blocks)


def label(argument: Info) -> str:
    value = rf"\fI{escape(argument.get('valueName', ''))}\fR" + (" ..." if argument["isRepeating"] else "")
    if argument["kind"] == "positional":
        return value
    names = [("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"]]
    shown = ", ".join(rf"\fB{escape(name)}\fR" for name in names)
    return f"{shown} {value}" if argument["kind"] == "option" else shown


def entry(argument: Info) -> Iterator[str]:
    yield from (".TP", label(argument))
    if text := paragraphs(argument, ".IP"):
        yield text
    if argument.get("allValues"):
        yield escape(f"Values: {', '.join(argument['allValues'])}.")
    if argument["kind"] != "flag" and argument.get("defaultValue"):
        yield escape(f"Default: {argument['defaultValue']}.")
    if argument["kind"] == "option" and not argument["isOptional"]:
        yield "Required."


def sections(parent: Info, inherited: list[Info]) -> Iterator[str]:
    """One subsection for each command below `parent`, without the arguments that a group above it has."""
    for command in parent.get("subcommands", []):
        if not command["shouldDisplay"] or command["commandName"] == "help":
            continue
        arguments = [item for item in command.get("arguments", []) if item["shouldDisplay"] and item not in inherited]
        words = [*command["superCommands"], command["commandName"]]
        for item in arguments:
            if item["kind"] == "positional":
                name = item["valueName"].upper() + ("..." if item["isRepeating"] else "")
                words.append(f"[{name}]" if item["isOptional"] else name)
        yield f'.SS "{escape(" ".join(words))}"'
        if text := paragraphs(command, ".PP"):
            yield text
        for item in arguments:
            yield from entry(item)
        yield from sections(command, inherited + arguments)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: scripts/man-page.py BINARY")
    binary = sys.argv[1]
    version = subprocess.check_output([binary, "--version"], text=True).strip()
    root = json.loads(subprocess.check_output([binary, "--experimental-dump-help"]))["command"]
    print(HEAD.format(version=version, abstract=escape(root["abstract"])))
    print(*sections(root, root["arguments"]), TAIL, sep="\n")


if __name__ == "__main__":
    main()
