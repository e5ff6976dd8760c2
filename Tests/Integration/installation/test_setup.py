"""scripts/setup.sh, with stand-ins for apt and systemd that record their arguments."""

import shutil
import subprocess

import pytest

from support.broker import ROOT

PROGRAMS = {
    "dpkg-query": 'case " $INSTALLED " in *" $3 "*) echo "ii ";; *) exit 1;; esac',
    "apt-get": 'echo "apt-get $*" >>calls',
    "systemctl": 'echo "systemctl $*" >>calls; [ "$1" != "$FAILING" ]',
    "sudo": 'exec "$@"',
}
SERVERS = ["influxdb", "mariadb-server", "redis-server", "victoria-metrics"]


@pytest.fixture
def set_up(tmp_path):
    (tmp_path / "scripts").mkdir()
    shutil.copy(ROOT / "scripts/setup.sh", tmp_path / "scripts")
    (tmp_path / "packages.apt").write_text("".join(f"{name} test\n" for name in [*SERVERS, "jq"]))
    for name, text in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "calls").touch()

    def run(installed=(), failing=""):
        variables = {"PATH": f"{tmp_path}:/usr/bin:/bin", "INSTALLED": " ".join(installed), "FAILING": failing}
        command = [tmp_path / "scripts/setup.sh", "test"]
        result = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=True)
        return result, [line.split() for line in (tmp_path / "calls").read_text().splitlines()]

    return run


@pytest.mark.parametrize(
    ("installed", "services"),
    [
        ([], ["influxdb", "mariadb", "redis-server", "victoria-metrics"]),
        (["mariadb-server", "redis-server"], ["influxdb", "victoria-metrics"]),
        (SERVERS, []),
    ],
)
def test_only_the_services_of_newly_installed_servers_are_switched_off(set_up, installed, services):
    _, [install, *calls] = set_up(installed)
    assert "--no-remove" in install and "jq" in install and not set(installed) & set(install)
    for verb in ("disable", "stop"):
        assert [call[-1] for call in calls if call[1] == verb] == services


def test_a_service_that_does_not_stop_is_reported(set_up):
    result, _ = set_up(failing="stop")
    assert "switched off" not in result.stdout and "systemctl disable --now mariadb" in result.stderr
