"""The READMEs' first rule and its request, and the tarball's own READMEs."""

import re
import select
import shlex
import subprocess
import sys
from urllib.parse import urldefrag

import pytest

from support.broker import ROOT, free_port, run_sluice
from support.cluster import rule_ids
from support.markdown import converted, links
from support.waiting import HANG_TIMEOUT, wait_for


def blocks(name: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", (ROOT / name).read_text(), re.DOTALL)


def test_both_languages_have_the_same_examples_tables_and_figures():
    english, chinese = ((ROOT / name).read_text() for name in ("README.md", "README.zh-CN.md"))
    for language in ("yaml", "console"):
        assert blocks("README.md", language) == blocks("README.zh-CN.md", language)
    for pattern in (r"^\| ", r"^- ", r"[\d.]+ µs"):
        assert re.findall(pattern, english, re.MULTILINE) == re.findall(pattern, chinese, re.MULTILINE), pattern


def test_the_readme_links_to_every_page():
    pages = {*ROOT.glob("docs/*.md"), *ROOT.glob("docs/guide/*.md"), *ROOT.glob("docs/reference/*.md")}
    linked = {ROOT / urldefrag(link).url for link in links(converted(ROOT / "README.md"))}
    assert [page.name for page in pages - linked if not page.name.endswith(".zh-CN.md")] == []


def test_the_request_arrives_when_the_receiver_runs(sluice):
    node, port = sluice(), str(free_port())
    node.write_rules("door.yaml", blocks("README.md", "yaml")[0].replace("5000", port))
    wait_for(lambda: rule_ids(node))
    publish, receive, printed = (line.removeprefix("$ ") for line in blocks("README.md", "console")[0].splitlines())
    subprocess.run([*shlex.split(publish), "-p", str(node.port)], check=True, timeout=HANG_TIMEOUT)
    command = [sys.executable, shlex.split(receive)[1], port]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as receiver:
        try:
            assert select.select([receiver.stdout], [], [], HANG_TIMEOUT)[0]
            assert receiver.stdout.readline().strip() == printed
        finally:
            receiver.terminate()


@pytest.mark.parametrize("name", ["packaging/tarball/README.md", "packaging/tarball/README.zh-CN.md"])
def test_the_tarballs_readme_begins_with_the_program_and_names_what_exists(name: str) -> None:
    text = (ROOT / name).read_text()
    assert blocks(name, "sh")[0] == "bin/sluice start\n"
    pages, commands = re.findall(r"`(docs/\S+\.md)`", text), re.findall(r"`bin/sluice ([^`]+)`", text)
    assert pages and commands
    assert [page for page in pages if not (ROOT / page).exists()] == []
    for command in commands:
        words = command.removesuffix(" --help").removesuffix(" rules").split()
        assert f"USAGE: sluice {' '.join(words)}" in run_sluice(*words, "--help").stdout
