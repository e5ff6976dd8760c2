"""scripts/setup.sh, with stand-ins for apt and the init system that keep their state in a folder."""

import shutil
import subprocess

import pytest

from support.broker import ROOT

# As Debian's packages do, each server enables its service, and starts it unless the policy refuses.
APT = """echo "apt-get $*" >>calls
for name in "$@"; do
    [ "$name" = "$FAILING" ] && exit 100
    grep -q "^$name " packages.apt || continue
    touch "installed/$name"
    [ "$name" = jq ] && continue
    touch "enabled/$name" "etc/init.d/$name"
    [ -x usr/sbin/policy-rc.d ] && ! usr/sbin/policy-rc.d "$name" start || touch "started/$name" "running/$name"
done"""
PROGRAMS = {
    "dpkg-query": '[ -e "installed/$3" ] && echo "ii "',
    "apt-get": APT,
    "systemctl": '[ "$1" = disable ] && rm "enabled/$2"',
    "update-rc.d": '[ "$2" = disable ] && rm "enabled/$1"',
    "service": '[ -e "running/$1" ] && [ "$2" != "$FAILING" ] && { [ "$2" = status ] || rm "running/$1"; }',
    "sudo": 'exec "$@"',
}
TOOLS = ["bash", "cat", "chmod", "dirname", "env", "grep", "id", "rm", "tee", "timeout", "touch"]
SERVERS = ["influxdb", "redis-server", "victoria-metrics"]


class Machine:
    def __init__(self, root):
        self.root, self.policy = root, root / "usr/sbin/policy-rc.d"
        for folder in "bin scripts installed enabled started running etc/init.d etc/systemd/system usr/sbin".split():
            (root / folder).mkdir(parents=True)
        shutil.copy(ROOT / "scripts/setup.sh", root / "scripts")
        (root / "packages.apt").write_text("".join(f"{name} test\n" for name in [*SERVERS, "jq"]))
        for name in TOOLS:
            (root / "bin" / name).symlink_to(shutil.which(name))
        for name, text in PROGRAMS.items():
            self.add_program(root / "bin" / name, text)

    @staticmethod
    def add_program(path, text):
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def set_up(self, failing="", status=0):
        variables = {"PATH": f"{self.root}/bin", "DPKG_ROOT": str(self.root), "FAILING": failing}
        command = [self.root / "scripts/setup.sh", "test"]
        result = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=False)
        assert result.returncode == status, result.stderr
        return result

    def services(self, state):
        return sorted(path.name for path in (self.root / state).iterdir())


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("has_systemd", [True, False])
def test_a_new_server_never_starts_and_an_installed_one_stays_as_it_is(machine, has_systemd):
    (machine.root / "bin" / ("update-rc.d" if has_systemd else "systemctl")).unlink()
    for state in ("installed", "enabled", "running"):
        (machine.root / state / "redis-server").touch()
    assert machine.set_up().stderr == ""
    assert machine.services("installed") == sorted([*SERVERS, "jq"]) and machine.services("started") == []
    assert machine.services("enabled") == machine.services("running") == ["redis-server"]
    assert not machine.policy.exists()


def test_a_user_s_own_unit_is_left_alone(machine):
    for path in ("etc/systemd/system/influxdb.service", "enabled/influxdb", "running/influxdb"):
        (machine.root / path).touch()
    machine.set_up()
    assert machine.services("enabled") == machine.services("running") == ["influxdb"]


def test_a_failed_installation_leaves_no_service_and_names_the_next_step(machine):
    result = machine.set_up(failing="victoria-metrics", status=1)
    assert machine.services("installed") == ["influxdb", "redis-server"]
    assert machine.services("enabled") == machine.services("started") == [] and not machine.policy.exists()
    assert "apt-get install --no-install-recommends influxdb" in result.stderr and "cannot switch" not in result.stderr
    assert all("--no-remove" in call for call in (machine.root / "calls").read_text().splitlines() if "install" in call)


def test_the_machine_s_policy_is_kept_and_what_it_starts_is_stopped(machine):
    machine.add_program(machine.policy, "exit 0")
    machine.set_up()
    assert machine.services("started") == SERVERS and machine.services("running") == []
    assert "exit 0" in machine.policy.read_text()


def test_a_service_that_does_not_stop_is_reported(machine):
    machine.add_program(machine.policy, "exit 0")
    result = machine.set_up(failing="stop")
    assert "switched off" not in result.stdout and "systemctl disable --now influxdb" in result.stderr
