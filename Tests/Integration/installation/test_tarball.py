"""The tarball on a host without libraries, as an unprivileged user, with the system calls of Linux 3.10."""

import fcntl
import json
import os
import re
import socket
import subprocess
import threading
from pathlib import Path

import pytest
from dnslib import DNSRecord

from support.bare_host import TOP, bare_host
from support.barrier import wait_until_settled
from support.broker import ROOT, binary, to_yaml
from support.certificates import server_context
from support.cluster import wait_for_nodes
from support.dns import NameServer
from support.init import commands, free_ports, port_options
from support.machines import Machines
from support.servers import FAST, rule_file, wait_for_alarm
from support.sizes import SOAK, size
from support.tls_logins import TLSLogins
from support.waiting import wait_for

CENTOS_BUNDLE = "/etc/pki/tls/certs/ca-bundle.crt"
CLIENTS = ["webhook", "pgsql", "mysql", "redis", "kafka", "mqtt"]
SQL = """SELECT jq('.n + 1', payload) AS jq, hash('md4', 'abc') AS md4, lookup('sites', 'oven') AS found,
    format_date('second', 'Asia/Shanghai', '%H:%M', 0) AS named, format_date('second', 'local', '%H:%M', 0) AS local
FROM "in/#" """
ROW = '{"found":{"id":"oven","site":"上海"},"jq":[42],"local":"09:00",'
ROW += '"md4":"a448017aaf21d8525fc10ae87aa6729d","named":"08:00"}'


def assemble(folder: Path) -> None:
    """Builds it in one place and moves it to another. Only the soak compresses it."""
    if SOAK:
        archive = subprocess.check_output([ROOT / "scripts/tarball.sh", binary(), folder], text=True, timeout=600)
        (folder / "built").mkdir()
        subprocess.run(["tar", "-xzf", archive.strip(), "-C", folder / "built"], check=True, timeout=600)
        [top] = (folder / "built").iterdir()
        assert re.fullmatch(r"sluice-[\d.]+-linux-x86_64", top.name) and archive == f"{folder / top.name}.tar.gz\n"
    else:
        top = folder / "built"
        subprocess.run([ROOT / "scripts/tarball-root.sh", binary(), top], check=True, timeout=600)
    top.rename(folder / "unpacked")


@pytest.fixture(scope="session")
def unpacked(tmp_path_factory):
    """One folder for all workers."""
    base = tmp_path_factory.getbasetemp()
    folder = (base.parent if "PYTEST_XDIST_WORKER" in os.environ else base) / "tarball"
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "unpacked").exists():
            assemble(folder)
    return folder / "unpacked"


@pytest.fixture
def host(unpacked, tmp_path):
    with bare_host(tmp_path / "root", unpacked) as made:
        yield made


@pytest.fixture
def server(host, certificates, closing):
    certificates.authority.issue("hooks", names="DNS:listed.test,DNS:resolved.test,IP:127.0.0.1")
    context = server_context(certificates, "hooks")
    return lambda protocol: closing(TLSLogins(host.bind(socket.SOCK_STREAM), context, protocol))


@pytest.fixture
def name_server(host):
    """Knows `resolved.test`. It has port 53 of the host's own network, as resolv.conf can name no other."""

    def serve(port):
        while (query := port.recvfrom(512))[0]:
            port.sendto(names.resolve(DNSRecord.parse(query[0]), None).pack(), query[1])

    host.path("/etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
    with NameServer() as names:
        names.hosts["resolved.test"] = "127.0.0.1"
        threading.Thread(target=serve, args=(host.bind(socket.SOCK_DGRAM, 53),), daemon=True).start()
        yield


def add_foreign_files(host):
    """What another distribution has. Each of its libraries would end the process that loads it."""
    source = "void _exit(int); __attribute__((constructor)) static void end(void) { _exit(99); }"
    library = host.path("/foreign/libc.so.6")
    subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-o", library, "-"], input=source, text=True, check=True)
    for name in ["libjq.so.1", "libnss_sss.so.2", "libnss_resolve.so.2", "sasl2/libplain.so", "gconv/GB18030.so"]:
        host.copy(library, f"/usr/lib/x86_64-linux-gnu/{name}")
    host.copy(library, "/usr/lib/x86_64-linux-gnu/ossl-modules/legacy.so")
    host.path("/etc/ld.so.preload").write_text("/foreign/libc.so.6\n")
    host.path("/etc/nsswitch.conf").write_text("passwd: sss files\nhosts: resolve [!UNAVAIL=return] myhostname\n")
    settings = "openssl_conf = main\n[main]\nproviders = all\n[all]\nfips = fips\n[fips]\nactivate = 1\n"
    host.path("/usr/lib/ssl/openssl.cnf").write_text(settings + "module = /foreign/libc.so.6\n")
    host.variables |= {"LD_LIBRARY_PATH": "/foreign", "LD_PRELOAD": "/foreign/libc.so.6"}
    host.variables["OPENSSL_CONF"] = "/usr/lib/ssl/openssl.cnf"


@pytest.mark.parametrize("is_foreign", [False, True], ids=["bare", "foreign"])
def test_webhooks_over_https_get_a_row_of_jq_and_time_zones(
    host, sluice, server, name_server, certificates, is_foreign
):
    host.copy(certificates / "ca.pem", CENTOS_BUNDLE)
    host.copy("/usr/share/zoneinfo/Asia/Shanghai", "/usr/share/zoneinfo/Asia/Shanghai")
    host.copy("/usr/share/zoneinfo/Asia/Tokyo", "/etc/localtime")
    host.path("/etc/hosts").write_text("127.0.0.1 listed.test\n")
    if is_foreign:
        add_foreign_files(host)
    hooks = {name: server("webhook") for name in ["listed.test", "resolved.test"]}
    actions = [{"webhook": {"url": f"https://{name}:{hook.port}/"}} for name, hook in hooks.items()]
    tables = {"sites": {"file": "sites.csv", "key": "id", "encoding": "gbk"}}
    rules = {"version": 1, "tables": tables, "rules": {"out": {"sql": SQL, "actions": actions}}}
    node = sluice(rules={"out.yaml": to_yaml(rules)}, run=False)
    node.environment.pop("TZ", None)
    (node.rules_folder / "sites.csv").write_bytes("id,site\noven,上海\n".encode("gbk"))
    host.start(node)

    published = host.run("sluice", "ctl", "--config", node.config, "publish", "in/a", '{"n": 41}')
    assert (published.returncode, published.stderr) == (0, "")
    wait_for(
        lambda: all(ROW.encode() in hook.received for hook in hooks.values()),
        what=lambda: f"{[hook.received for hook in hooks.values()]}\n{node.output}",
    )

    process = Path(f"/proc/{node.pid}")
    assert (process / "comm").read_text() == "sluice\n"
    assert "CapEff:\t0000000000000000" in (process / "status").read_text()
    variables = (process / "environ").read_text().split("\0")
    assert f"_SLUICE_COMMAND={TOP}/bin/sluice" in variables
    assert [variable for variable in variables if variable.startswith("LD_")] == []
    assert any(variable.startswith("SWIFT_BACKTRACE=registers=none") for variable in variables)
    node.terminate()


def client_action(form, address):
    login = {"username": "u", "password": "${env:PASSWORD}"}
    secure = {"server": address, "ssl": {"enable": True}}
    database = secure | login | {"database": "d", "sql": "INSERT INTO t VALUES (${id})"}
    sasl = login | {"mechanism": "scram_sha_256"}
    return {
        "webhook": {"url": f"https://{address}/"},
        "pgsql": database,
        "mysql": database,
        "redis": secure | {"redis_type": "single", "command_template": ["INCR", "n"]},
        "kafka": {"bootstrap_hosts": address, "ssl": {"enable": True}, "topic": "t", "authentication": sasl},
        "mqtt": secure | {"topic": "t"},
    }[form]


def start_clients(host, sluice, server):
    """A node with a row for an action of each form."""
    servers = {form: server(form) for form in CLIENTS}
    actions = [{form: FAST | client_action(form, f"127.0.0.1:{made.port}")} for form, made in servers.items()]
    rule = {"sql": 'SELECT id FROM "in/#"', "actions": actions}
    rules = {"out.yaml": to_yaml({"version": 1, "rules": {"out": rule}})}
    node = host.start(sluice(rules=rules, env={"PASSWORD": "unchecked"}, run=False))
    node.ctl("publish", "in/a", "1")
    return node, servers


def wait_for_logins(node, servers):
    def missing():
        return [protocol for protocol, made in servers.items() if not made.received]

    wait_for(lambda: not missing(), 60, lambda: f"{missing()}\n{node.output}")
    # Its rows cannot be delivered.
    node.kill()


@pytest.mark.parametrize(
    "bundle",
    [
        "/etc/ssl/ca-bundle.pem",
        pytest.param("/etc/ssl/certs/ca-certificates.crt", marks=pytest.mark.soak),
        pytest.param("/etc/ssl/cert.pem", marks=pytest.mark.soak),
    ],
)
def test_every_client_names_missing_certificates_and_finds_them_later(host, sluice, server, certificates, bundle):
    add_foreign_files(host)
    node, servers = start_clients(host, sluice, server)
    for kind in ["http:", "pgsql:", "mysql:", "redis:", "kafka", "mqtt:"]:
        wait_for_alarm(node, kind, "this host has no CA certificates", "install the package ca-certificates")
    assert not any(made.received for made in servers.values())
    host.copy(certificates / "ca.pem", bundle)
    wait_for_logins(node, servers)


@pytest.mark.parametrize("variable", ["SSL_CERT_DIR", "SSL_CERT_FILE"])
def test_every_client_trusts_what_a_variable_names(host, sluice, server, certificates, variable):
    host.copy(certificates / "stranger.pem", CENTOS_BUNDLE)
    host.copy(certificates / "ca.pem", "/private/ca.pem")
    subprocess.run(["openssl", "rehash", host.path("/private")], check=True)
    host.variables[variable] = {"SSL_CERT_DIR": "/missing:/private", "SSL_CERT_FILE": "/private/ca.pem"}[variable]
    wait_for_logins(*start_clients(host, sluice, server))


def test_a_webhook_that_does_not_verify_needs_no_certificates_and_a_missing_zone_is_logged(host, sluice, server):
    hook = server("webhook")
    host.variables["TZ"] = "Asia/Shanghai"
    action = {"url": f"https://127.0.0.1:{hook.port}/", "ssl": {"verify": "verify_none"}}
    node = host.start(sluice(rules=rule_file("webhook", action, 'SELECT payload FROM "in/#"'), run=False))
    node.wait_for_output("The time zone in TZ was not found")
    node.ctl("publish", "in/a", "unverified")
    wait_for(lambda: b"unverified" in hook.received, what=lambda: node.output)
    node.terminate()


def test_missing_time_zones_are_named_and_tzdir_supplies_them(host):
    command = ["sluice", "rules", "try", """SELECT format_date('second', 'Asia/Tokyo', '%H:%M', 0) AS t FROM "#" """]
    result = host.run(*command)
    assert result.returncode == 4
    assert "no time zones in /usr/share/zoneinfo; install the package tzdata" in result.stdout + result.stderr
    host.copy("/usr/share/zoneinfo/Asia/Tokyo", "/zones/Asia/Tokyo")
    host.variables["TZDIR"] = "/zones"
    assert "09:00" in host.run(*command).stdout


def test_a_cluster_forms_and_shares_a_retained_message(host, cluster):
    roles = ["core"] * size(1, 3) + ["replicant"]
    nodes = [host.start(cluster(f"n{number}", role, run=False)) for number, role in enumerate(roles)]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_for_nodes(nodes, len(nodes) - 1)
    nodes[-1].ctl("publish", "in/a", "from the replicant", "--retain", "--qos", "1")
    wait_until_settled(nodes)
    assert "in/a" in nodes[0].ctl("retainer", "topics").stdout
    for node in reversed(nodes):
        node.terminate()


def test_the_printed_commands_make_a_service_of_a_tarball_in_a_hidden_folder(unpacked, tmp_path, closing):
    """On a server with the systemd, the SELinux and the firewall of CentOS 7, all of them stand-ins."""
    server, top = "10.0.0.1", "/run/user/0/my sluice"
    machines = closing(Machines(tmp_path, {"10.0.0.100": "operator", server: "mqtt.example.com"})).start()
    machines.add_commands(selinuxenabled="true", restorecon='echo restorecon "$@"', firewall_cmd="true")
    for command in [
        "echo 219 >/run/systemd-version && mount -t tmpfs -o mode=755 none /opt && mkdir /run/upper /run/work",
        "mount -t overlay none -o lowerdir=/usr/bin,upperdir=/run/upper,workdir=/run/work /usr/bin",
        f"rm -f /usr/bin/sluice && mkdir -p '{top}' && mount --bind {unpacked} '{top}'",
    ]:
        machines.run(command, server)
    ports = free_ports()
    init = f"'{top}/bin/sluice' init --name mqtt.example.com --json {' '.join(port_options(ports))}"
    report = json.loads(machines.run(init, server))
    assert report["warnings"] == []
    steps = commands(report, "program") + commands(report, "start")
    printed = "".join(machines.run(f"umask 077 && {command}", server) for command in steps)
    assert "restorecon -R /opt/sluice/bin/sluice /opt/sluice/lib/sluice\n" in printed
    assert "sluice is running" in printed and f"firewall-cmd --permanent --add-port={ports['mqtts']}/tcp" in printed
    unit = machines.run("grep -v '^#' /etc/systemd/system/sluice.service", server)
    assert "ExecStart=/opt/sluice/bin/sluice start" in unit and "SystemCall" not in unit and "=strict" not in unit
    machines.run("/usr/bin/sluice status", server)


def test_a_copy_of_the_launcher_says_what_to_do(host, unpacked):
    host.copy(unpacked / "bin/sluice", "/home/bin/sluice")
    host.path("/home/bin/sluice").chmod(0o755)
    result = host.run("/home/bin/sluice")
    assert result.returncode == 126 and "use a symbolic link instead of a copy" in result.stderr


def test_it_has_the_manual_and_a_notice_for_each_carried_file(unpacked):
    for name in ["sluice.yaml", "README.md", "docs/guide/install.md", "share/man/man1/sluice.1.gz"]:
        assert (unpacked / name).stat().st_size > 0
    assert [path for path in unpacked.rglob("*") if not path.stat().st_mode & 0o004] == []
    notices = unpacked / "share/doc/sluice"
    listed = dict(re.findall(r"^(lib/sluice/\S+) (\S+) \S+=\S+$", (notices / "NOTICE").read_text(), re.M))
    assert listed["lib/sluice/loader/sluice"] == "libc6"
    assert all((notices / f"debian/{package}.copyright").stat().st_size > 0 for package in listed.values())
    others = {path.name for path in unpacked.glob("lib/**/*.so*") if str(path.relative_to(unpacked)) not in listed}
    # Sluice's own, and Swift's runtime.
    assert [name for name in others if not re.match("lib(sluice|swift|dispatch|Blocks|Foundation)", name)] == []
