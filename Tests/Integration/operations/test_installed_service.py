"""The tools beside a service, and a node under its unit. A mount namespace replaces /etc or /var/tmp."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.broker import UNPRIVILEGED, binary, clean_environment
from support.doctor import codes, examine, only
from support.doctor import run as run_doctor
from support.namespaces import namespaces
from support.waiting import wait_for

CONFIG = "/etc/sluice/sluice.yaml"
UNIT = f"""[Service]
ExecStart=/usr/bin/sluice start --config {CONFIG}
User=sluice
ProtectSystem=strict
StateDirectory=sluice
CapabilityBoundingSet=
"""
JOURNAL = """sluice.yaml:9:1: error KEY002: an earlier cause
sluice.service: Failed with result 'exit-code'.
Starting sluice.service - Sluice MQTT broker and rule engine...
Error: the last cause
sluice.service: Failed with result 'exit-code'.
Starting sluice.service - Sluice MQTT broker and rule engine...
"""


class Machine:
    """Has its own /etc, and a PATH that begins with `bin`."""

    def __init__(self, folder: Path, enter: list[str]):
        self.folder, self.enter = folder, enter

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def run(self, *arguments: str, unprivileged: bool = False) -> subprocess.CompletedProcess[str]:
        drop = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if unprivileged else []
        command = [*self.enter, *drop, "env", "--chdir", str(self.folder), binary(), *arguments]
        environment = clean_environment(PATH=f"{self.folder}/bin:{os.environ['PATH']}")
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=90)


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    (tmp_path / "etc").mkdir()
    with namespaces("--mount", f"mount --bind {tmp_path}/etc /etc") as (enter, _):
        yield Machine(tmp_path, enter)


def test_the_commands_find_the_service_and_its_variables(sluice, machine):
    node = sluice()
    machine.write("etc/sluice/sluice.yaml", "node: {data_dir: '${env:DATA}'}\n")
    machine.write("etc/sluice/sluice.env", f"# A comment\nDATA='{node.data}'\nURL=http://127.0.0.1:9/\n")
    rule = "version: 1\nrules:\n  a: {sql: SELECT * FROM \"a\", actions: [{webhook: {url: '${env:URL}'}}]}\n"
    machine.write("etc/sluice/rules/a.yaml", rule)
    machine.write("rules/a.yaml", rule)
    machine.write("sluice.yaml", "node: {data_dir: data}\n")
    status = machine.run("status", "--json")
    assert status.returncode == 0 and json.loads(status.stdout) and f"Using {CONFIG}" in status.stderr, status
    assert "node_stopped" not in machine.run("doctor").stdout
    assert machine.run("rules", "check", "/etc/sluice/rules").returncode == 0
    assert "URL" in machine.run("rules", "check").stderr

    # A change that is meant for a stopped node must not reach the service.
    machine.write("data/sluice.lock", "")
    assert machine.run("status").returncode == 0
    stop = machine.run("stop")
    assert stop.returncode == 3 and CONFIG in stop.stderr and node.alive
    for words in ("ctl acl del all", "ctl cluster leave --stop", "ctl publish t 1"):
        change = machine.run(*words.split())
        assert change.returncode == 3 and f"--config {CONFIG}" in change.stderr, change
    assert machine.run("ctl", "publish", "t", "1", "--config", CONFIG).returncode == 0

    running = sluice({"node": {"name": "local@127.0.0.1"}})
    machine.write("sluice.yaml", f"node: {{data_dir: '{running.data}'}}\n")
    assert "local@127.0.0.1" in machine.run("status").stdout

    (machine.folder / "sluice.yaml").unlink()
    for closed in (node.data / "sluice.sock", machine.folder / "etc/sluice"):
        closed.chmod(0)
        for command in ("status", "doctor"):
            result = machine.run(command, unprivileged=True)
            said = result.stdout + result.stderr
            assert result.returncode != 0 and "sudo" in said and "sluice start" not in said, said
        closed.chmod(0o700)


def test_doctor_explains_a_restart_loop(machine):
    machine.write("etc/systemd/system/sluice.service", UNIT)
    listener = "listeners: {tcp: {default: {bind: '127.0.0.1:443'}}}\n"
    machine.write("etc/sluice/sluice.yaml", "node: {data_dir: /srv/sluice-test}\n" + listener)
    for program, output in {"systemctl": "SubState=auto-restart\nNRestarts=7\n", "journalctl": JOURNAL}.items():
        machine.write(f"bin/{program}", f"#!/bin/sh\ncat <<'END'\n{output}END\n").chmod(0o755)
    report = json.loads(machine.run("doctor", "--json").stdout)
    assert only(report, "service_failing")["message"].endswith("7 times. Its last error: the last cause.")
    assert "ReadWritePaths=/srv/sluice-test" in only(report, "data_protected")["remedy"]
    has_privileged_ports = int(Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").read_text()) > 443
    assert ("port_privileged" in codes(report)) == has_privileged_ports
    assert "node_stopped" not in codes(report)

    capability = "CAP_NET_BIND_SERVICE"
    override = f"ReadWritePaths=-/srv\nCapabilityBoundingSet={capability}\nAmbientCapabilities={capability}\n"
    machine.write("etc/systemd/system/sluice.service.d/override.conf", override)
    assert not {"data_protected", "port_privileged"} & set(codes(json.loads(machine.run("doctor", "--json").stdout)))


def test_rows_for_a_private_tmp_wait_and_every_failing_action_is_shown(sluice, client, tmp_path):
    def rules(folder: Path | str) -> str:
        return "version: 1\nrules:\n" + "".join(
            f'  r{n}: {{sql: SELECT payload FROM "t", actions: [{{file: {{path: {folder}/{n}.jsonl}}}}]}}\n'
            for n in range(7)
        )

    private = tmp_path / "systemd-private-1f-sluice.service-Ab/tmp"
    private.mkdir(parents=True)
    node = sluice(rules={"a.yaml": rules("/var/tmp/out")}, run=False)
    with namespaces("--mount", f"mount --bind {private} /var/tmp") as (enter, _):
        node.wrapper = [*enter, *UNPRIVILEGED]
        client(node.start()).publish("t", b"1", qos=1)
        wait_for(lambda: run_doctor(node).stdout.count("has PrivateTmp") >= 7, what=lambda: run_doctor(node).stdout)
        assert examine(node)["status"] == "problem" and not list(private.iterdir())
        node.terminate()
        node.write_rules("a.yaml", rules(tmp_path))
        node.start()
        wait_for(lambda: sum(len(path.read_text().splitlines()) for path in tmp_path.glob("*.jsonl")) == 7)


def test_rows_for_a_read_only_folder_outlast_the_restart_that_makes_it_writable(sluice, client, tmp_path):
    rule = f'r: {{sql: SELECT payload FROM "t", actions: [{{file: {{path: {tmp_path}/ro/new/out.jsonl}}}}]}}'
    (tmp_path / "ro").mkdir()
    node = sluice(rules={"a.yaml": f"version: 1\nrules:\n  {rule}\n"}, run=False)
    with namespaces("--mount", f"mount -t tmpfs -o ro tmpfs {tmp_path}/ro") as (enter, _):
        node.wrapper = [*enter, *UNPRIVILEGED]
        client(node.start()).publish("t", b"waited", qos=1)
        wait_for(lambda: "ReadWritePaths" in run_doctor(node).stdout, what=lambda: run_doctor(node).stdout)
        node.terminate()
    node.wrapper = []
    node.start()
    output = tmp_path / "ro/new/out.jsonl"
    wait_for(lambda: output.exists() and "waited" in output.read_text())
