"""The commands of docs/guide/archive.md print what the page shows."""

import re

from support.broker import ROOT
from test_api_guide import Shell, examples

# What differs between runs: times, dates, message ids, the node's name and the compressed size.
VARIABLE = re.compile(r"\d{4}-\d\d-\d\d(T[\d:.+]+)?|\b[0-9A-F]{32}\b|\S+@127\.0\.0\.1|[\d.]+ k?B\b")


def lines(output: str) -> list[list[str]]:
    """Sorted, because a stored queue is dropped in the background while its client subscribes again."""
    return sorted(VARIABLE.sub("…", line).split() for line in output.strip().splitlines())


def test_the_commands_of_the_guide_print_what_it_shows(sluice, tmp_path):
    page = (ROOT / "docs/guide/archive.md").read_text()
    broker = sluice(rules={"support.yaml": re.search(r"```yaml\n(.*?)```", page, re.S)[1]})
    shell = Shell(broker, tmp_path)

    # Each rule file is followed by the commands that need it.
    _, *parts = re.split(r"```yaml\n(.*?)```", page.replace("-p 1883", f"-p {broker.port}"), flags=re.S)
    for rules, text in zip(parts[::2], parts[1::2], strict=True):
        if rules != parts[0]:
            broker.write_rules("support.yaml", rules)
            broker.ask("rules reload")
        commands = examples(text)
        assert commands
        for command, shown in commands:
            assert lines(shell.run(command)) == lines(shown), command
