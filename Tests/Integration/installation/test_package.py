"""The Debian package: what it brings is all that a machine without Swift needs."""

import shutil
import subprocess
from pathlib import Path

import pytest

from support.broker import ROOT, binary, clean_environment, free_port, is_debug_build
from support.mqtt import Client
from support.waiting import wait_for

UNIT = "usr/lib/systemd/system/sluice.service"
SERVICE = ROOT / "packaging/sluice.service"


@pytest.fixture(scope="module")
def installed(tmp_path_factory) -> Path:
    """The folder that the package was unpacked into."""
    if is_debug_build():
        pytest.skip("packages the optimised binary; SLUICE_BIN is a debug build")
    folder = tmp_path_factory.mktemp("package")
    made = subprocess.run([ROOT / "scripts/package.sh", binary(), folder], capture_output=True, text=True, timeout=300)
    assert made.returncode == 0, made.stderr
    package = Path(made.stdout.strip())
    subprocess.run(["dpkg-deb", "-x", package, folder / "root"], check=True, timeout=60)
    return folder / "root"


@pytest.mark.soak
def test_its_binary_runs_where_no_toolchain_is(installed, tmp_path):
    toolchain = Path(shutil.which("swift")).resolve().parents[1] / "lib"
    hide = f'mount -t tmpfs none {toolchain} && exec "$@"'
    if subprocess.run(["unshare", "-rm", "sh", "-c", hide, "sh", "true"], capture_output=True).returncode != 0:
        pytest.skip("mounts in a private namespace are not permitted")
    settings = {"SLUICE_NODE__DATA_DIR": str(tmp_path), "SLUICE_LISTENERS__TCP__DEFAULT__BIND": f"127.0.0.1:{free_port()}",
                "SLUICE_DASHBOARD__LISTENERS__HTTP__BIND": f"127.0.0.1:{free_port()}",
                "SLUICE_LISTENERS__WS__DEFAULT__BIND": f"127.0.0.1:{free_port()}"}
    broker = subprocess.Popen(
        ["unshare", "-rm", "sh", "-c", hide, "sh", installed / "usr/bin/sluice", "start", "--config", installed / "etc/sluice/sluice.yaml"],
        env=clean_environment(**settings), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        lines = []
        for line in broker.stdout:
            lines.append(line)
            if "is running now" in line:
                break
        assert "is running now" in lines[-1], lines
        port = int(settings["SLUICE_LISTENERS__TCP__DEFAULT__BIND"].split(":")[1])
        with Client(port, "packaged") as client:
            client.publish("demo/hello", b"from the package", qos=1)
        archive = tmp_path / "archive/demo"
        wait_for(lambda: any(b"from the package" in subprocess.run(["zstdcat", file], capture_output=True).stdout
                             for file in archive.glob("*/*/.*.open")),
                 10, "the archive of the demo rule")
    finally:
        broker.terminate()
        rest = broker.communicate(timeout=20)[0]
        assert broker.returncode == 0, rest


@pytest.mark.soak
def test_it_depends_on_the_client_libraries_and_on_no_server(installed):
    [package] = installed.parent.glob("*.deb")
    depends = subprocess.check_output(["dpkg-deb", "--field", package, "Depends"], text=True, timeout=60)
    assert all(name in depends for name in ("libpq5", "librdkafka1", "libmariadb3", "libhiredis")), depends
    assert "-server" not in depends and "influxdb" not in depends


@pytest.mark.soak
def test_its_configuration_names_the_folder_of_the_service(installed):
    text = (installed / "etc/sluice/sluice.yaml").read_text()
    assert "\n  data_dir: /var/lib/sluice\n" in text
    assert "StateDirectory=sluice\n" in (installed / UNIT).read_text()
    assert (installed / UNIT).read_text() == SERVICE.read_text()
    assert "EnvironmentFile=-/etc/sluice/sluice.env\n" in SERVICE.read_text()
    assert (installed / "etc/sluice/sluice.env").stat().st_mode & 0o777 == 0o600


def test_its_service_comes_back_after_a_reload_that_came_too_early():
    """For systemd a service that SIGHUP ends has ended in order."""
    assert "RestartForceExitStatus=SIGHUP\n" in SERVICE.read_text()


def test_its_service_may_only_bind_low_ports_and_keeps_its_files_to_itself():
    # Of two values the later one counts.
    settings = dict(line.split("=", 1) for line in SERVICE.read_text().splitlines() if "=" in line and not line.startswith("#"))
    essential = {"DynamicUser": "yes", "User": None, "NoNewPrivileges": "yes",
                 "CapabilityBoundingSet": "CAP_NET_BIND_SERVICE", "AmbientCapabilities": "CAP_NET_BIND_SERVICE",
                 "ProtectSystem": "strict", "ProtectHome": "yes", "PrivateDevices": "yes", "RestrictAddressFamilies": "AF_INET AF_INET6 AF_UNIX",
                 "StateDirectoryMode": "0700", "UMask": "0027", "LimitCORE": "0"}
    assert {name: settings.get(name) for name in essential} == essential


def test_systemd_finds_its_service_hardly_exposed():
    """At most 2.0 on a scale that ends at 10, where a service without any hardening has 9.6."""
    if not shutil.which("systemd-analyze") or "--offline" not in subprocess.check_output(["systemd-analyze", "--help"], text=True, timeout=60):
        pytest.skip("no systemd-analyze that looks at files")
    judged = subprocess.run(["systemd-analyze", "security", "--offline=true", "--threshold=20", SERVICE],
                            capture_output=True, text=True, timeout=60)
    assert judged.returncode == 0, judged.stdout + judged.stderr
