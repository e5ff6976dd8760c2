"""The commands of docs/guide/api.md print what the page shows; the API reference and the alert rules fit the binary."""

import os
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

from support.broker import ROOT, Sluice, binary, free_port
from support.waiting import HANG_TIMEOUT, wait_for

ALERTS = ROOT / "packaging/prometheus/alerts.yml"


def fetch(port: int, path: str) -> str:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=HANG_TIMEOUT) as response:
        return response.read().decode()


def examples(page: str) -> list[tuple[str, str]]:
    """The commands of the console blocks, each with its output. Indented lines continue a command."""
    blocks = "".join(re.findall(r"```console\n(.*?)```", page, re.S))
    return re.findall(r"^\$ (.*\n(?: {4}.*\n)*)((?:(?!\$ ).*\n)*)", blocks, re.M)


def pattern(shown: str) -> re.Pattern:
    """`…` stands for any text within a line."""
    return re.compile(".+".join(map(re.escape, shown.strip().split("…"))))


class Shell:
    """Runs commands in a node's folder, where they find its configuration. Variables last from one to the next."""

    def __init__(self, broker: Sluice, tools: Path):
        (tools / "sluice").symlink_to(Path(binary()).resolve())
        self.variables = tools / "variables"
        self.variables.touch()
        environment = {**broker.environment, "PATH": f"{tools}:{os.environ['PATH']}", "no_proxy": "127.0.0.1"}
        self.options = {"cwd": broker.folder, "env": environment, "stdin": subprocess.DEVNULL}

    def run(self, command: str) -> str:
        script = f"set -a; . {self.variables}; exec 2>&1\n{command}export -p >{self.variables}"
        result = subprocess.run(["bash", "-c", script], stdout=subprocess.PIPE, timeout=HANG_TIMEOUT, **self.options)
        return result.stdout.decode().strip()

    def expect(self, command: str, shown: str) -> None:
        # Counters and dead letters follow a publish after a moment, so reads are repeated.
        if command.startswith("curl") and not re.search(r"--json|-X", command):
            wait_for(lambda: pattern(shown).fullmatch(self.run(command)), what=lambda: command + self.run(command))
        else:
            output = self.run(command)
            assert pattern(shown).fullmatch(output), command + output

    def expect_stream(self, command: str, shown: str, publish) -> None:
        """Calls `publish` once the stream has begun."""
        file = self.variables.with_name("stream")
        script = f". {self.variables}; exec {command}"
        with file.open("w") as output, subprocess.Popen(["bash", "-c", script], stdout=output, **self.options) as curl:
            try:
                wait_for(file.read_text, what="the first heartbeat")
                publish()
                wait_for(lambda: pattern(shown).search(file.read_text()), what=file.read_text)
            finally:
                curl.terminate()


def test_the_commands_of_the_guide_print_what_it_shows(sluice, client, faulty_receiver, tmp_path):
    receiver = faulty_receiver(lambda request, number: None if number else 422)
    page = (ROOT / "docs/guide/api.md").read_text()
    page = page.replace("127.0.0.1:18083", f"127.0.0.1:{free_port()}").replace("http://127.0.0.1:5000", receiver.url)
    broker = sluice(run=False)
    broker.config.write_text(broker.config.read_text() + re.search(r"```yaml\n(.*?)```", page, re.S)[1])
    client(broker.start(), "pump-7").subscribe("devices/pump-7/cmd")
    shell = Shell(broker, tmp_path)

    for command, shown in examples(page):
        if "/sse/" in command:
            shell.expect_stream(command, shown, lambda: broker.ctl("publish", "devices/pump-8/state", "running"))
        else:
            shell.expect(command, shown)

    wait_for(lambda: receiver.accepted, what="the replayed row")
    assert ["Bearer t0ken" in request.headers.values() for request in receiver.seen] == [True, True]
    wait_for(lambda: '"temp":85' in (broker.data / "files/overheat.jsonl").read_text(), what="the rule's line")


def test_the_reference_is_current(sluice):
    port = free_port()
    sluice({"dashboard": {"listeners": {"http": {"bind": f"127.0.0.1:{port}"}}}})
    script = [sys.executable, ROOT / "scripts/api-reference.py"]
    generated = subprocess.check_output(script, input=fetch(port, "/api-docs/swagger.json"), text=True)
    page = ROOT / "docs/reference/api.md"
    if os.environ.get("UPDATE_CASES"):
        page.write_text(generated)
    assert page.read_text() == generated, "run this test with UPDATE_CASES=1"


def test_promtool_accepts_the_alert_rules():
    result = subprocess.run(["promtool", "check", "rules", "--lint-fatal", ALERTS], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def test_the_alert_rules_name_only_metrics_that_are_served(sluice):
    port = free_port()
    rules = {"a.yaml": 'archive: {all: {trigger: "#", path: all.jsonl}}'}
    sluice({"prometheus": {"listen": f"127.0.0.1:{port}"}}, rules)
    # Only a growing queue has a forecast, which test_queues.py checks.
    named = set(re.findall(r"\b(?:sluice|process)_\w+", ALERTS.read_text())) - {"sluice_queue_full_in_seconds"}
    assert named and named <= set(re.findall(r"^\w+", fetch(port, "/metrics"), re.M))
