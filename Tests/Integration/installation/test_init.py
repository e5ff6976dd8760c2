"""`sluice init`: one node, certificates, the dialogue, and what it refuses."""

import json
import os
import pty
import select
import shutil
import signal
import ssl
import stat
import subprocess

import pytest

from support.broker import ROOT, binary, clean_environment, run_sluice
from support.certificates import Authority
from support.init import Site, commands, contents, free_ports, port_options
from support.namespaces import namespaces
from support.nginx import PROGRAM, STREAM
from support.waiting import HANG_TIMEOUT

CORES = "--name a.example --core 10.0.0.1,10.0.0.2,10.0.0.3"


def init(folder, arguments: str, code=0, **environment: str) -> subprocess.CompletedProcess:
    done = run_sluice("init", *arguments.split(), cwd=folder, check=False, env=clean_environment(**environment))
    assert done.returncode == code, done.stdout + done.stderr
    return done


def refusal(folder, arguments: str, code=1) -> str:
    before = contents(folder)
    done = init(folder, arguments, code)
    assert contents(folder) == before and done.stdout == ""
    return done.stderr


def settings(unit: str) -> list[str]:
    return [line for line in unit.splitlines() if line and not line.startswith("#")]


def test_one_node_runs_from_the_printed_commands(closing):
    site = closing(Site())
    report = site.create("--name", "localhost,::1", "--archive", "--data-dir", f"{site.home}/disk/")
    site.start("node", *commands(report, "start"))
    site.wait(lambda: "is running now" in site.log("node"))
    site.wait(lambda: "-t devices/USER/hello" in site.log("node"))
    assert "warning" not in site.log("node") and "skipped" not in site.log("node")
    assert [site.run(command).stdout for command in commands(report, "connect")] == [
        "",
        "devices/device-1/hello hello\n",
    ]
    assert site.run(*commands(report, "dashboard")).stdout.strip() == site.password("admin") and site.login()
    assert site.answer(None, None) == site.answer(None, None, site.dial("mqtt", tls=False)) == 0x87

    # A device gains nothing by another's client id.
    device = closing(site.connect("device-1", "device-2"))
    assert device.publish("devices/device-2/reading", "1", qos=1) == 0x87
    with pytest.raises(AssertionError, match="SUBACK"):
        device.subscribe("devices/device-2/#")

    listeners = json.loads(site.request("/api/v5/listeners", Authorization=site.login())[1])
    [details] = [each["node_status"][0]["details"] for each in listeners if each["id"] == "ssl:default"]
    hosts = ("127.0.0.1", "localhost", "[::1]")
    assert details["public_urls"] == [f"mqtts://{host}:{site.ports['mqtts']}" for host in hosts]

    # A deny rule works only before the seeded allow rule.
    deny = '{"permission":"deny","action":"publish","topic":"devices/+/cmd"}'
    added = site.sluice("sluice", f"ctl acl add all {deny} --json")
    assert json.loads(added.stdout) == {"result": "ok"}
    assert "rule 1 for all comes first" in added.stderr and "`acl del all --rule 2`" in added.stderr
    site.sluice("sluice", "ctl acl del all --rule 2")
    warned = site.sluice("sluice", f"ctl acl add all --first {deny}").stderr
    assert "for all" not in warned and "rule 1 for username app comes first" in warned
    assert device.publish("devices/device-1/cmd", "1", qos=1) == 0x87
    site.sluice("sluice", "ctl acl del all --rule 1")
    assert device.publish("devices/device-1/cmd", "1", qos=1) != 0x87
    assert site.sluice("sluice", 'ctl acl add all {"permission":"deny","topic":"other/#"}').stderr == ""

    ports = ("mqtts", "wss", "dashboard")
    certificate = site.served_certificate("mqtts")
    site.run(*commands(site.init("renew"), "reload"))
    site.wait(lambda: all(site.served_certificate(port) != certificate for port in ports))
    assert ssl.PEM_cert_to_DER_cert((site.folder / "previous/1/sluice/tls/server.pem").read_text()) == certificate
    device.ping()

    site.wait(lambda: "devices/device-1/hello" in site.sluice("sluice", "archive query --since 1h").stdout)
    shutil.copy(ROOT / "rules/archive.yaml", site.folder / "sluice/rules")
    site.wait((site.home / "disk/archive/demo").exists)

    # A restart does not bring back a deleted access rule.
    site.sluice("sluice", "ctl acl del all")
    site.sluice("sluice", "stop")
    site.start("node", *commands(report, "start"))
    site.wait(lambda: site.answer("app", site.password("app")) == 0)
    assert closing(site.connect("device-1")).publish("devices/device-1/reading", "1", qos=1) == 0x87


def test_secrets_are_private_and_the_key_of_the_ca_goes_to_no_machine(tmp_path):
    printed = init(tmp_path, f"{CORES} --replicant 10.0.0.4 --nginx 10.0.0.1 --data-dir /data/sluice").stdout
    folder = tmp_path / "sluice-setup"
    files = {path: path.read_text() for path in folder.rglob("*") if path.is_file()}
    secrets = [files[path].strip() for path in (*folder.glob("private/*.password"), folder / "private/cookie")]
    assert len(set(secrets)) == 4 and not any(secret in printed for secret in secrets)
    for path, text in files.items():
        if any(secret in text for secret in (*secrets, "PRIVATE KEY", "pbkdf2")):
            assert stat.S_IMODE(path.stat().st_mode) == 0o600, path
    assert [path.name for path, text in files.items() if text == files[folder / "private/ca.key"]] == ["ca.key"]
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700 and files[folder / "README.txt"] == printed
    subprocess.run(["git", "init", "-q", tmp_path], check=True, timeout=60)
    assert subprocess.check_output(["git", "status", "--porcelain"], cwd=tmp_path, timeout=60) == b""
    if shutil.which("shellcheck"):
        subprocess.run(["shellcheck", folder / "n1/install.sh", folder / "nginx/install.sh"], check=True, timeout=60)


def test_the_unit_is_that_of_the_package_with_its_own_program_and_user(tmp_path):
    program = tmp_path / "100% sluice"
    program.symlink_to(binary())
    init(tmp_path, f"{CORES} --nginx 10.0.0.1", _SLUICE_COMMAND=str(program))
    unit = tmp_path / "sluice-setup/n1/sluice.service"
    expected = (ROOT / "packaging/sluice.service").read_text().replace("DynamicUser=yes", "User=sluice")
    expected = expected.replace("=EPERM", "=ENOSYS")
    assert settings(unit.read_text()) == settings(expected.replace("/usr/bin/sluice", f'"{tmp_path}/100%% sluice"'))
    if shutil.which("systemd-analyze") and PROGRAM:
        units = [unit, tmp_path / "sluice-setup/nginx/sluice-nginx.service"]
        verified = subprocess.run(["systemd-analyze", "verify", *units], capture_output=True, text=True, timeout=60)
        assert verified.returncode == 0 and "sluice" not in verified.stderr, verified.stderr

    assert (unit.parent / "sluice.env").read_text() == (ROOT / "packaging/sluice.env").read_text()

    printed = init(tmp_path, "--name a.example --data-dir /data/sluice --dir other --program /home/me/sluice").stdout
    assert "The service cannot run /home/me/sluice" in printed and printed.count("/home/me") == 1
    assert "install.sh /opt/sluice/bin/sluice\n" in printed and "/opt/sluice/bin/sluice doctor" in printed
    assert "ReadWritePaths=/data/sluice" in settings((tmp_path / "other/sluice/sluice.service").read_text())


@pytest.mark.skipif(not PROGRAM or not STREAM.exists(), reason="nginx or its stream module is missing")
def test_nginx_accepts_nodes_of_both_address_families(tmp_path):
    hosts = "--core 127.0.0.2,[::1] --nginx 127.0.0.1,::1 --no-service"
    init(tmp_path, f"--name ::1 --bind 127.0.0.1 {hosts} " + " ".join(port_options(free_ports())))
    folder = tmp_path / "sluice-setup/nginx"
    subprocess.run([PROGRAM, "-t", "-p", folder, "-c", "nginx.conf"], check=True, timeout=60)
    assert "server [::1]:" in (folder / "mqtt-nodes.conf").read_text()


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    """A root, an intermediate authority, and certificates of that one."""
    folder = tmp_path_factory.mktemp("company")
    usage = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign"
    authority = Authority(folder)
    authority.issue_expired("old")
    authority.issue("middle", extensions=usage)
    authority.name = "middle"
    authority.issue("server", names="IP:127.0.0.1,DNS:*.plant.example")
    authority.issue("client", extensions="extendedKeyUsage=clientAuth")
    authority.run("pkey", "-in", "server.key", "-aes256", "-passout", "pass:secret", "-out", "locked.key")
    parts = ("server.key", "server.pem", "ca.pem", "middle.pem")
    (folder / "all.pem").write_text("".join((folder / name).read_text() for name in parts))
    (folder / "reversed.pem").write_text((folder / "middle.pem").read_text() + (folder / "server.pem").read_text())
    (folder / "client.pem").write_text((folder / "client.pem").read_text() + (folder / "middle.pem").read_text())
    return folder


def test_a_given_certificate_is_served_with_its_chain(company, closing):
    site = closing(Site())
    files = ["--cert", str(company / "all.pem"), "--key", str(company / "all.pem")]
    report = site.create("--name", "mqtt.plant.example", *files, "--ca", str(company / "ca.pem"))
    chain = (company / "server.pem").read_text() + (company / "middle.pem").read_text()
    assert (site.folder / "sluice/tls/server.pem").read_text() == chain
    assert "private/ca.key" not in report["files"]
    site.start("node", *commands(report, "start"))
    assert site.wait(lambda: site.answer("app", site.password("app")) == 0)
    assert "--cert and --key are missing" in refusal(site.folder, "renew --dir .", 2)
    assert site.init("renew", *files)["warnings"] == []


def test_a_certificate_of_a_public_ca_needs_no_root(company, tmp_path):
    files = f"--cert {company}/all.pem --key {company}/server.key"
    printed = init(tmp_path, f"--name a.plant.example {files}", SSL_CERT_FILE=str(company / "ca.pem")).stdout
    assert "--tls-use-os-certs" in printed and not (tmp_path / "sluice-setup/ca.pem").exists()


def test_nodes_have_no_copy_of_the_public_certificate_of_nginx(company, tmp_path):
    """Its renewal must need no more than nginx's machine."""
    init(tmp_path, "--name a.plant.example --core 10.0.0.1 --nginx 10.0.0.5")
    renew = f"renew --json --cert {company}/all.pem --key {company}/server.key"
    for expected in (["nginx", "reload"], ["nginx"]):
        report = json.loads(init(tmp_path, renew, SSL_CERT_FILE=str(company / "ca.pem")).stdout)
        assert [step["id"] for step in report["steps"]] == expected
        assert (tmp_path / "sluice-setup/n1/tls/public.pem").read_text() == ""


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--cert all.pem --key client.key --ca ca.pem", "client.key is not the key of this certificate"),
        ("--cert reversed.pem --key server.key --ca ca.pem", "wrong order: number 2 belongs to server.key"),
        ("--cert all.pem --key locked.key --ca ca.pem", "needs a password"),
        ("--cert server.pem --key server.key --ca ca.pem", "intermediate certificates"),
        ("--cert all.pem --key server.key", "with --ca"),
        ("--cert old.pem --key old.key --ca ca.pem", "expired at 2021-01-01"),
        ("--cert client.pem --key client.key --ca ca.pem", "purpose"),
        ("--cert all.pem --key server.key --ca ca.pem --name a.b.plant.example", "not valid for a.b.plant.example"),
        ("--cert none.pem --key server.key", "Cannot read none.pem"),
    ],
)
def test_a_certificate_that_clients_would_refuse_is_refused(company, arguments, message):
    assert message in refusal(company, f"--name 127.0.0.1 {arguments}")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("", "--name is missing"),
        ("--name a.example --cert a.pem", "--key is missing"),
        ("--name a.example --replicant 10.0.0.4", "--core is missing"),
        ("--name a.example;\x1b[2J", '"a.example;\\u{1B}[2J" is not a host name'),
        ("--name 10.0.0.256", "not a host name"),
        ("--name 0.0.0.0", "not an address at which one machine"),
        (f"{CORES} --core 10.0.0.1", "the host of n1 already"),
        (f"{CORES} --core localhost", "loopback"),
        (f"{CORES} --nginx lb.example", "--nginx needs the IP address"),
        (f"{CORES} --nginx fd00::5", "its IPv4 address"),
        (f"{CORES} --wss-port 5372", "both use port 5372"),
        ("--name a.example --core 127.0.0.2,127.0.0.3", "--no-service"),
        ("--name a.example --program /opt/$x/sluice", "--program"),
        (f"{CORES} --nginx 10.0.0.1 --no-service --dir $x", "a path with $"),
        ("--name a.example --drop-name b.example", "only to sluice init renew"),
        ("--name a.example --data-dir data", "absolute path"),
        ("--name a.example --data-dir /data/%h", "absolute path"),
        ("--name a.example --data-dir /data/../home", "absolute path"),
        ("--name a.example --data-dir //home/me/data", "sees no home"),
        (f"--name a.example --data-dir /{'a' * 100}", "at most 88 bytes"),
        ("--name a.example --data-dir /var/", "system folder"),
        ("--name a.example --data-dir /etc/sluice --no-service", "system folder"),
        ("remove --archive", "--archive does not apply"),
        ("renew --plain-mqtt", "--plain-mqtt does not apply"),
    ],
)
def test_wrong_options_are_named(tmp_path, arguments, message):
    assert message in refusal(tmp_path, arguments, 2)


def test_a_renewal_drops_a_name_only_on_request(tmp_path):
    init(tmp_path, "--name a.example")
    assert "is for a.example, 10.0.0.5, until" in init(tmp_path, "renew --name 10.0.0.5,a.example").stdout
    assert "not among this setup's names" in refusal(tmp_path, "renew --drop-name b.example", 2)
    assert "--name is missing" in refusal(tmp_path, "renew --drop-name a.example,10.0.0.5", 2)
    printed = init(tmp_path, "renew --drop-name a.example").stdout
    assert "is for 10.0.0.5, until" in printed and "Warning: Clients that connect to a.example" in printed


def test_edits_are_shown_before_a_new_node_starts(tmp_path):
    init(tmp_path, "--name a.example --core 127.0.0.2 --nginx 127.0.0.1 --no-service")
    file = tmp_path / "sluice-setup/n1/sluice.yaml"
    assert "THIS NODE ONLY" in file.read_text()
    file.write_text(file.read_text().replace("no_match: deny", "no_match: edited"))
    report = json.loads(init(tmp_path, "add --replicant 127.0.0.3 --json").stdout)
    assert [step["id"] for step in report["steps"]] == ["firewall", "edits", "start", "check", "nginx"]
    [compare] = commands(report, "edits")
    shown = subprocess.run(compare, shell=True, cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert "no_match: edited" in shown.stdout
    assert "Adding or moving an nginx" in refusal(tmp_path, "add --nginx 127.0.0.9", 2)


def test_a_removed_node_leaves_the_lists_and_its_name_is_not_used_again(tmp_path):
    init(tmp_path, f"{CORES} --nginx 10.0.0.1")
    folder = tmp_path / "sluice-setup"
    config = folder / "n1/sluice.yaml"
    config.write_text(config.read_text() + "# mine\n")
    assert "not among this setup's nodes" in refusal(tmp_path, "remove --replicant 10.0.0.3", 2)
    assert "needs a core node" in refusal(tmp_path, "remove --core 10.0.0.1,10.0.0.2,10.0.0.3", 2)
    assert "needs a core node" in refusal(tmp_path, "remove --core n1,n2@10.0.0.2,10.0.0.3", 2)
    report = json.loads(init(tmp_path, "remove --core n3 --json").stdout)
    assert "rules export --to /etc/sluice/rules" in commands(report, "rules")[0]
    assert "cluster leave --stop" in commands(report, "leave")[0]
    assert not (folder / "n3").exists() and (folder / "previous/1/n3/sluice.yaml").exists()
    assert "10.0.0.3" not in (folder / "nginx/mqtt-nodes.conf").read_text() + config.read_text()
    assert "Added n4@10.0.0.3" in init(tmp_path, "add --core 10.0.0.3").stdout
    assert "n4@10.0.0.3" in config.read_text() and config.read_text().endswith("# mine\n")


def test_a_setup_of_version_0_4_keeps_its_access_rules_and_its_copy_of_the_certificate(tmp_path):
    init(tmp_path, f"{CORES} --nginx 10.0.0.1")
    folder = tmp_path / "sluice-setup"
    plan = json.loads((folder / "setup.json").read_text())
    del plan["seedsAccessRules"]
    (folder / "setup.json").write_text(json.dumps(plan))
    (folder / ".gitignore").unlink()
    (folder / "n1/tls/public.pem").rename(folder / "n1/tls/node-and-nginx.pem")
    init(tmp_path, "add --replicant 10.0.0.4")
    assert "devices/${username}/#" in (folder / "r4/sluice.yaml").read_text() and (folder / ".gitignore").exists()
    init(tmp_path, "renew")
    copy = (folder / "r4/tls/public.pem").read_text()
    assert copy.endswith((folder / "nginx/tls/server.pem").read_text())
    assert (folder / "n1/tls/node-and-nginx.pem").read_text() == (folder / "n1/tls/node.pem").read_text() + copy


def test_an_error_is_json_too(tmp_path):
    assert json.loads(init(tmp_path, "--json", 2).stdout)["code"] == 2


def test_nothing_is_overwritten(tmp_path):
    init(tmp_path, f"{CORES} --nginx 10.0.0.1")
    folder = tmp_path / "sluice-setup"
    assert "has a setup already" in refusal(tmp_path, CORES)
    assert "is not empty" in refusal(tmp_path, f"{CORES} --dir .")
    (tmp_path / "link").symlink_to("elsewhere")
    assert "a file or a link" in refusal(tmp_path, f"{CORES} --dir link/")
    (tmp_path / "half/.incomplete").mkdir(parents=True)
    assert "was interrupted" in refusal(tmp_path, f"{CORES} --dir half")

    # The new node and nginx's first list are in place by then, and are taken back.
    (folder / "nginx/dashboard-nodes.conf").rename(tmp_path / "list")
    (folder / "nginx/dashboard-nodes.conf").symlink_to(tmp_path / "list")
    assert "is in the way" in refusal(tmp_path, "add --replicant 10.0.0.4")
    (folder / "r4").symlink_to(tmp_path / "half")
    assert "not a folder" in refusal(tmp_path, "add --replicant 10.0.0.4")
    (folder / "private/ca.key").unlink()
    assert "Put it back at sluice-setup/private/ca.key" in refusal(tmp_path, "renew")
    (folder / "setup.json").write_text("{")
    assert "is damaged" in refusal(tmp_path, "renew")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_renewal_by_root_leaves_the_files_to_their_owner(tmp_path):
    init(tmp_path, "--name a.example")
    subprocess.run(["chown", "-R", "65534", tmp_path], check=True)
    assert "sudo sh sluice-setup/sluice/install.sh" in init(tmp_path, "renew").stdout
    assert {path.stat().st_uid for path in tmp_path.rglob("*")} == {65534}


def test_a_full_disk_leaves_nothing(tmp_path):
    with namespaces("--mount", f"mount -t tmpfs -o size=64k none {tmp_path}") as (there, pid):
        command = [*there, binary(), "init", *CORES.split(), "--dir", tmp_path / "a/b"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, env=clean_environment())
        assert done.returncode == 1 and "No space left on device.\nNothing was written." in done.stderr
        assert os.listdir(f"/proc/{pid}/root{tmp_path}") == []


class Dialogue:
    def __init__(self, folder):
        self.terminal, other = pty.openpty()
        self.process = subprocess.Popen(
            [binary(), "init"],
            cwd=folder,
            env=clean_environment(),
            stdin=other,
            stdout=subprocess.PIPE,
            stderr=other,
            text=True,
            # A test runner in the background ignores it, and so would its children.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )
        os.close(other)

    def answer(self, expected: str, typed: str) -> None:
        shown = ""
        while not (expected in shown and shown.endswith(": ")):
            assert select.select([self.terminal], [], [], HANG_TIMEOUT)[0], f"no {expected!r} in {shown!r}"
            shown += os.read(self.terminal, 4096).decode()
        os.write(self.terminal, typed.encode())

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()
        os.close(self.terminal)


def test_a_terminal_is_asked_until_the_answers_fit(tmp_path, company, closing):
    dialogue = closing(Dialogue(tmp_path))
    for expected, typed in [
        ("instead of a single node? [no]", "perhaps"),
        ("Answer yes or no", "y"),
        ("of the core nodes, separated", "10.0.0.1 10.0.0.1"),
        ("the host of n1 already", "10.0.0.1 10.0.0.2, n3.example"),
        ("replicants [none]", ""),
        ("or none [10.0.0.1]", "lb.example"),
        ("needs the IP address", ""),
        ("connect to [10.0.0.1]", "mqtt.example.com"),
        ("private CA? [no]", "yes"),
        ("with its chain", "missing.pem"),
        ("Cannot read missing.pem", f"{company}/all.pem"),
        ("private key", f"{company}/server.key"),
        ("is public [none]", ""),
        ("not valid for mqtt.example.com", ""),
        ("exposes passwords? [no]", ""),
        ("lost ones? [no]", "yes"),
        ("service? [yes]", ""),
        ("[sluice-setup]", str(company)),
        ("is not empty", ""),
    ]:
        dialogue.answer(expected, typed + "\n")
    printed = dialogue.process.communicate(timeout=60)[0]
    assert printed.startswith("Wrote sluice-setup: 3 core nodes behind nginx.") and dialogue.process.returncode == 0
    assert 'name: "n3@n3.example"' in (tmp_path / "sluice-setup/n3/sluice.yaml").read_text()
    assert (tmp_path / "sluice-setup/n1/rules/device-archive.yaml").exists()


@pytest.mark.parametrize("end", ["Ctrl-D", "Ctrl-C"])
def test_an_abandoned_dialogue_leaves_nothing(tmp_path, closing, end):
    dialogue = closing(Dialogue(tmp_path))
    for expected in ("single node?", "connect to [", "private CA?", "passwords?", "lost ones?", "service?"):
        dialogue.answer(expected, "\n")
    dialogue.answer("Folder", "\x04" if end == "Ctrl-D" else "")
    if end == "Ctrl-C":
        dialogue.process.send_signal(signal.SIGINT)
    assert dialogue.process.wait(60) == (1 if end == "Ctrl-D" else -signal.SIGINT)
    assert list(tmp_path.iterdir()) == []
