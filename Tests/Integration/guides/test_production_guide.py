"""The commands of docs/guide/production.md, and those that they print, on bare servers."""

import json
import re

import pytest

from support.broker import ROOT
from support.certificates import Authority
from support.init import commands, free_ports, port_options
from support.machines import Machines
from support.nginx import PROGRAM, STREAM
from support.waiting import wait_for

PAGE = (ROOT / "docs/guide/production.md").read_text()
OPERATOR = {"10.0.0.100": "operator"}
needs_nginx = pytest.mark.skipif(not PROGRAM or not STREAM.exists(), reason="nginx or its stream module is missing")


def example(heading: str) -> list[str]:
    section = PAGE.split(f"# {heading}\n")[1]
    return re.search(r"```sh\n(.*?)```", section, re.S)[1].replace("\\\n", "").splitlines()


def create(machines: Machines, command: str, on=None) -> dict:
    return json.loads(machines.run(f"{command} --json {' '.join(port_options(free_ports()))}", on))


def follow(machines: Machines, report: dict, *steps: str, on=None) -> str:
    return "".join(machines.run(command, on) for step in steps for command in commands(report, step))


def check_connection(machines: Machines, report: dict, on=None) -> None:
    publish, subscribe = commands(report, "connect")
    wait_for(lambda: machines.run(publish, on, code=None) == "", 60, "a device to publish")
    assert machines.run(subscribe, on) == "devices/device-1/hello hello\n"


def test_one_node(tmp_path, closing):
    server = "10.0.0.1"
    machines = closing(Machines(tmp_path, OPERATOR | {server: "mqtt.example.com"})).start()
    init, install, doctor, add_user = (line.removeprefix("sudo ") for line in example("One node"))
    report = create(machines, init, server)
    assert commands(report, "start") == [install]

    machines.run("mkdir /etc/sluice && echo '# mine' >/etc/sluice/sluice.yaml", server)
    assert "move it away first" in machines.run(install, server, code=1)
    assert machines.run("cat /etc/sluice/* && rm /etc/sluice/sluice.yaml", server) == "# mine\n"
    # What a trial of the package leaves.
    machines.run("mkdir /etc/sluice/rules && echo 'rules: {}' >/etc/sluice/rules/demo.yaml", server)
    machines.run("echo MINE=1 >/etc/sluice/sluice.env", server)
    printed = machines.run(install, server)
    assert "sluice is running" in printed and "/etc/sluice/rules/demo.yaml remains" in printed
    assert machines.run("cat /etc/sluice/sluice.env", server) == "MINE=1\n"
    check_connection(machines, report, server)
    assert machines.run(f"echo s3cret-7 | {add_user}", server) == "ok\n"
    owners = machines.run("stat -c '%U %a' /etc/sluice/secrets/* /etc/sluice/tls/*.key | sort -u", server)
    assert owners == "sluice 600\n"

    # The doctor's other checks depend on the machine's disk, limits and clock.
    examined = machines.run(f"{doctor} --json", server, code=None)
    checks = json.loads(examined)["checks"]
    assert {checks[name] for name in ("configuration", "listeners", "secrets", "certificates")} == {"passed"}, examined

    # From the private CA to a public one. The operator's edit stays.
    Authority(tmp_path).issue("public", names="DNS:mqtt.example.com")
    live = "/etc/letsencrypt/live/mqtt.example.com"
    machines.run(f"mkdir -p {live} && cp {tmp_path}/public.pem {live}/fullchain.pem", server)
    machines.run(f"cp {tmp_path}/public.key {live}/privkey.pem && echo '# mine' >>/etc/sluice/sluice.yaml", server)
    for command in example("Certificates"):
        machines.run(f"SSL_CERT_FILE={tmp_path}/ca.pem {command.removeprefix('sudo ')}", server)
    fetch = f"curl -s -o /dev/null -w '%{{http_code}}' --cacert {tmp_path}/ca.pem {report['urls']['dashboard']}"
    wait_for(lambda: machines.run(fetch, code=None) == "200", what="the new certificate")
    assert machines.run("tail -n 1 /etc/sluice/sluice.yaml", server) == "# mine\n"

    # A further run leaves a stopped node stopped, unless it is given a program. Neither reverts a changed secret.
    secret = "/etc/sluice/secrets/admin.password"
    machines.run(f"systemctl stop sluice && echo another-password-7 >{secret}", server)
    assert "sluice is not running" in machines.run(install, server, code=1)

    # Root's doctor sees the files as the service does, and its remedies let the service start.
    machines.run("chown root: /etc/sluice/tls/server.key /var/lib/sluice/users.json", server)
    found = {each["code"]: each for each in json.loads(machines.run(f"{doctor} --json", server, code=1))["findings"]}
    assert "systemctl start sluice" in found["node_stopped"]["remedy"]
    assert found["file_denied"]["subject"] == "/etc/sluice/tls/server.key"
    assert "users.json" in found["data_denied"]["message"]
    for code in ("file_denied", "data_denied"):
        machines.run(found[code]["remedy"].removeprefix("Run as root: "), server)
    machines.run("ln -s /srv/sluice/bin/sluice /srv/other", server)
    assert "sluice is running" in machines.run(f"{install} /srv/other", server)
    assert "ExecStart=/srv/other start" in machines.run("cat /etc/systemd/system/sluice.service", server)
    assert machines.run(f"cat {secret}", server) == "another-password-7\n"


@needs_nginx
def test_nginx_on_the_machine_of_a_node_that_has_a_name(tmp_path, closing):
    server = "10.0.0.1"
    machines = closing(Machines(tmp_path, OPERATOR | {server: "mqtt.example.com node.example.com"})).start()
    (tmp_path / "node.example.com.pid").symlink_to(f"{server}.pid")
    machines.run("sed -i '1i 127.0.1.1 node.example.com' /etc/hosts", server)
    report = create(machines, f"sluice init --name mqtt.example.com --core node.example.com --nginx {server}")
    printed = follow(machines, report, "start")
    assert "Warning" not in printed and "edits" not in printed
    machines.add_commands(selinuxenabled="true", ufw="echo Status: active")
    printed = follow(machines, report, "nginx")
    ports = [report["urls"][name].split(":")[2].split("/")[0] for name in ("mqtts", "wss", "dashboard")]
    assert f"for p in {' '.join(ports)}; do semanage" in printed and f"ufw allow {','.join(ports)}/tcp" in printed
    check_connection(machines, report)
    assert machines.run("ls /run/home", server) == ""

    # The copy of a failed run is still on the server.
    machines.run(commands(report, "nginx")[0])
    renewed = json.loads(machines.run("sluice init renew --json"))
    assert follow(machines, renewed, "nginx", "reload").count("up to date") == 2
    certificate = machines.run("cat sluice-setup/nginx/tls/server.pem")
    for installed in ("sluice-nginx/tls/server.pem", "sluice/tls/public.pem"):
        assert machines.run(f"cat /etc/{installed}", server).endswith(certificate)
    check_connection(machines, report)


@needs_nginx
@pytest.mark.soak
def test_a_cluster(tmp_path, closing):
    servers = {f"10.0.0.{number}": f"server{number}" for number in range(1, 7)} | {"10.0.0.5": "mqtt.example.com"}
    machines = closing(Machines(tmp_path, OPERATOR | servers)).start()
    report = create(machines, *example("A cluster"))
    machines.run("scp -rp sluice-setup/n1 10.0.0.2:wrong")
    assert "which this one does not have" in machines.run("sh wrong/install.sh", "10.0.0.2", code=1)
    assert "Warning" not in follow(machines, report, "start", "nginx")
    check_connection(machines, report)

    [add] = example("More nodes")
    added = json.loads(machines.run(f"{add} --json"))
    follow(machines, added, "start", "nginx")
    status = commands(added, "check")[0]
    wait_for(lambda: len(re.findall(r"^\S+@\S+ +serving", machines.run(status), re.M)) == 5, 60, "five nodes")
    assert "10.0.0.6:" in machines.run("cat /etc/sluice-nginx/mqtt-nodes.conf", "10.0.0.5")
    check_connection(machines, report)
