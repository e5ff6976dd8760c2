"""The steps of `sluice init` and docs/guide/production.md under real systemd. `make soak-systemd` runs it."""

import contextlib
import json
import re
import shlex
import socket
import ssl
from collections import defaultdict
from pathlib import Path

import pytest

from support.broker import CRASH, ROOT, binary
from support.http_receiver import FaultyReceiver, Request
from support.init import DeviceClient
from support.mqtt import Closed
from support.systemd import USER, Network, Server, host
from support.waiting import HANG_TIMEOUT, wait_for

pytestmark = pytest.mark.soak

NAME = "mqtt.example.com"
NGINX = "10.0.0.5"
CORES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}
RECEIVER = f"http://{Network.ADDRESS}:5000"
TOPIC = "devices/device-1/data"
# A rule file on each server alone, so that every replacement loses the only copy of one. The API makes the other two.
RULES = {*(f"from-{node}" for node in CORES), "api-named", "api-literal"}
RULE_FILE = """version: 1
rules:
  {id}:
    sql: SELECT payload.n AS n FROM "devices/+/data"
    actions:
      - {action}
"""
FIRST_TOKEN, NEXT_TOKEN, LITERAL_TOKEN = "first-7d1c09e2", "next-41b8aa35", "literal-c60f5e17"
# For a step that takes seconds, but involves all servers.
DEADLINE = 120


@pytest.fixture(scope="module")
def program(tmp_path_factory) -> Path:
    """The unpacked tarball."""
    folder = tmp_path_factory.mktemp("tarball") / "sluice"
    host(ROOT / "scripts/tarball-root.sh", binary(), folder)
    return folder


@pytest.fixture
def network(request):
    with contextlib.closing(Network({NAME: NGINX})) as made:
        yield made
        for server in made.servers.values():
            if server.init:
                output = server.journal()
                request.node.add_report_section("teardown", f"journal of {server.address}", output[-6000:])
                assert not CRASH.search(output), output


def set_up(operator: Server, program: Path, options: str) -> None:
    """Runs `sluice init` from a tarball in the home folder, and every command that it prints."""
    operator.upload(program, f"/home/{USER}/sluice")
    for step in json.loads(operator.run(f"sluice/bin/sluice init {options} --json"))["steps"]:
        for command in step["commands"]:
            if step["id"] == "check":
                # 6 is doctor's warning that the containers share a host.
                operator.repeat(f"{command} || [ $? = 6 ]", DEADLINE)
            else:
                operator.run(command)


def replacement_commands(lost: str) -> list[str]:
    """The manual's example replaces n2."""
    page = (ROOT / "docs/guide/production.md").read_text()
    [section] = re.findall(r"^##+ Replace a server\n(.*?)(?=^##|\Z)", page, re.DOTALL | re.MULTILINE)
    script = "".join(re.findall(r"^ *```sh\n(.*?)^ *```", section, re.DOTALL | re.MULTILINE)).replace("\\\n", "")
    words = {"n2": lost, CORES["n2"]: CORES[lost]}
    script = re.sub(r"\b(n2|10\.0\.0\.2)\b", lambda match: words[match[0]], script)
    assert CORES[lost] in script, section
    return script.strip().splitlines()


def ctl(server: Server, arguments: str):
    """The answer, or None while the node gives none."""
    done = server.attempt(f"sudo sluice ctl {arguments} --json")
    return json.loads(done.stdout) if done.stdout else None


def findings(server: Server) -> list[dict]:
    report = json.loads(server.attempt("sudo sluice doctor --json").stdout)
    return [finding for finding in report["findings"] if finding["code"] != "shared_host"]


def wait_for_doctor(server: Server, ignored_check: str | None = None) -> None:
    def faults() -> list[dict]:
        return [finding for finding in findings(server) if finding["check"] != ignored_check]

    wait_for(lambda: not faults(), DEADLINE, faults)


def wait_for_finding(server: Server, text: str) -> None:
    wait_for(lambda: text in json.dumps(findings(server)), DEADLINE, lambda: f"{text} in {findings(server)}")


class Installation:
    """Three core nodes behind nginx on the operator's machine, and a receiver that is down until it has a token."""

    def __init__(self, network: Network, program: Path):
        self.network, self.program = network, program
        self.operator = network.boot(NGINX)
        for address in CORES.values():
            network.boot(address)
        set_up(
            self.operator,
            program,
            f"--name {NAME} --nginx {NGINX} " + " ".join(f"--core {address}" for address in CORES.values()),
        )
        self.trust = ssl.create_default_context(cadata=self.operator.run("cat sluice-setup/ca.pem"))
        self.passwords = {
            user: self.operator.run(f"cat sluice-setup/private/{user}.password").strip()
            for user in ("admin", "app", "device-1")
        }
        self.acknowledged: set[int] = set()
        self.token: str | None = None
        with network.entered():
            self.receiver = FaultyReceiver(self.answer, 5000, host=Network.ADDRESS).start()

    def close(self) -> None:
        self.receiver.stop()

    def node(self, name: str) -> Server:
        return self.network.servers[CORES[name]]

    def answer(self, request: Request, _: int) -> int:
        if not self.token:
            return 503
        token = LITERAL_TOKEN if request.path == "/api-literal" else self.token
        return 200 if request.headers.get("Authorization") == f"Bearer {token}" else 401

    def api(self, path: str, body: dict, token="") -> dict:
        curl = f"curl -sS --fail-with-body --cacert sluice-setup/ca.pem https://{NAME}:18084/api/v5/{path} --json @-"
        login = f" -H {shlex.quote('Authorization: Bearer ' + token)}" if token else ""
        return json.loads(self.operator.run(curl + login, stdin=json.dumps(body)))

    def connect(self, user: str, **options) -> DeviceClient:
        with self.network.entered():
            plain = socket.create_connection((NGINX, 8883), HANG_TIMEOUT)
        sock = self.trust.wrap_socket(plain, server_hostname=NAME)
        return DeviceClient(0, user, version=5, sock=sock, username=user, password=self.passwords[user], **options)

    def application(self) -> DeviceClient:
        """Its session lasts a day."""
        return self.connect("app", clean=False, properties={0x11: 86400})

    def publish(self, count=30) -> None:
        """As a device does, it reconnects and repeats a message until that is acknowledged."""
        goal = len(self.acknowledged) + count

        def attempt() -> bool:
            with contextlib.suppress(OSError, Closed, AssertionError), self.connect("device-1") as device:
                while (number := len(self.acknowledged)) < goal and device.publish(
                    TOPIC, json.dumps({"n": number}), qos=1
                ) < 0x80:
                    self.acknowledged.add(number)
            return len(self.acknowledged) == goal

        wait_for(attempt, DEADLINE, f"{goal} acknowledgements")

    def missing_rows(self) -> dict[str, list[int]]:
        arrived = defaultdict(set)
        for request in list(self.receiver.accepted):
            arrived[request.path[1:]].add(request.json["n"])
        return {rule: sorted(missing) for rule in RULES if (missing := self.acknowledged - arrived[rule])}

    def rules_that_sent(self, token: str) -> set[str]:
        return {request.path[1:] for request in list(self.receiver.seen) if token in request.headers["Authorization"]}

    def wait_until_whole(self) -> None:
        """Every node is ready, sees the others, and has all rules and the secret."""
        for name in CORES:
            node = self.node(name)
            node.repeat("sudo sluice ctl status --ready", DEADLINE)
            wait_for(
                lambda node=node: len(ctl(node, "cluster status")["running_nodes"]) == len(CORES),
                DEADLINE,
                f"{name} to see all nodes",
            )
            wait_for(
                lambda node=node: RULES <= {rule["id"] for rule in ctl(node, "rules list")},
                DEADLINE,
                f"all rules on {name}",
            )
            assert "CRM_TOKEN" in node.run("sudo sluice ctl secrets list")

    def replace(self, lost: str) -> None:
        self.node(lost).destroy()
        self.publish()
        server = self.network.boot(CORES[lost])
        server.upload(self.program, "/opt/sluice")
        server.run("sudo ln -s /opt/sluice/bin/sluice /usr/bin/sluice")
        for command in replacement_commands(lost):
            if lost == "n1" and "rules export" in command:
                # No server has n1.yaml at this point, and a restart must not take that for a deletion.
                server.reboot()
                self.wait_until_whole()
            self.operator.run(command)
        # It rightly reports that the receiver is down.
        wait_for_doctor(server, ignored_check="actions")
        assert all(f"from-{name}" in server.run(f"sudo cat /etc/sluice/rules/{name}.yaml") for name in CORES)


def test_rules_secrets_and_acknowledged_messages_outlive_every_server(network, program):
    with contextlib.closing(Installation(network, program)) as site:
        site.node("n1").run("sudo sluice ctl secrets set CRM_TOKEN", stdin=FIRST_TOKEN)
        named = {"authorization": "Bearer ${secret:CRM_TOKEN}"}
        for name in CORES:
            action = json.dumps({"webhook": {"url": f"{RECEIVER}/from-{name}", "headers": named}})
            site.node(name).write(f"/etc/sluice/rules/{name}.yaml", RULE_FILE.format(id=f"from-{name}", action=action))
        login = site.api("login", {"username": "admin", "password": site.passwords["admin"]})["token"]
        for rule, headers in {"api-named": named, "api-literal": {"authorization": f"Bearer {LITERAL_TOKEN}"}}.items():
            actions = [{"webhook": {"url": f"{RECEIVER}/{rule}", "headers": headers}}]
            site.api(
                "rules", {"id": rule, "sql": 'SELECT payload.n AS n FROM "devices/+/data"', "actions": actions}, login
            )
        site.wait_until_whole()
        with site.application() as application:
            application.subscribe(TOPIC, qos=1)

        # The backlogs of the webhooks and the offline application wait until none of the first servers is left.
        for name in CORES:
            site.publish()
            site.replace(name)
            site.wait_until_whole()
        for name in CORES:
            site.node(name).reboot()
            site.wait_until_whole()
            site.publish()

        site.token = FIRST_TOKEN
        wait_for(lambda: not site.missing_rows(), DEADLINE, lambda: f"the rows {site.missing_rows()}")
        with site.application() as application:
            assert application.session_present
            received = set()
            while received != site.acknowledged:
                received.add(json.loads(application.message().payload)["n"])

        site.token = None
        site.publish()
        site.node("n3").run("sudo sluice ctl secrets set CRM_TOKEN", stdin=NEXT_TOKEN)
        # The receiver would refuse the old token permanently, so it stays down until no action sends that.
        wait_for(lambda: site.rules_that_sent(NEXT_TOKEN) == RULES - {"api-literal"}, DEADLINE, "the new token")
        site.token = NEXT_TOKEN
        wait_for(lambda: not site.missing_rows(), DEADLINE, lambda: f"the rows {site.missing_rows()}")

        for name in CORES:
            wait_for_doctor(site.node(name))
            assert not re.search(f"{FIRST_TOKEN}|{NEXT_TOKEN}|{LITERAL_TOKEN}", site.node(name).journal())


def test_a_lone_node_under_its_unit(network, program):
    server = network.boot("10.0.0.7")
    set_up(server, program, "--name 10.0.0.7 --data-dir /data/sluice")
    publish = "XDG_CONFIG_HOME=sluice-setup/private mosquitto_pub -h 10.0.0.7 -p 8883 --cafile sluice-setup/ca.pem"
    publish += f" -u device-1 -q 1 -t {TOPIC}"

    def write_rule(name: str, path: str) -> None:
        server.write(
            f"/etc/sluice/rules/{name}.yaml", RULE_FILE.format(id=name, action=json.dumps({"file": {"path": path}}))
        )

    def expect_row(number: int) -> None:
        server.repeat(f"""{publish} -m '{{"n": {number}}}'""", DEADLINE)
        server.repeat(f"sudo grep -w {number} /data/sluice/files/from-env.jsonl")

    # The data directory and the environment file.
    server.write("/etc/sluice/sluice.env", "OUTPUT=from-env\n")
    write_rule("log", "/data/sluice/files/${env:OUTPUT}.jsonl")
    server.run("sudo systemctl restart sluice")
    expect_row(1)
    server.run("sudo test -d /data/sluice/store -a ! -e /var/lib/sluice/store")
    wait_for_doctor(server)

    # The unit's /tmp is private, and a restart deletes it.
    write_rule("lost", "/tmp/out.jsonl")
    wait_for_finding(server, "PrivateTmp")
    server.run("sudo rm /etc/sluice/rules/lost.yaml")
    wait_for_doctor(server)

    # A typing error, and then a reboot.
    server.run("sudo sed -i s/SELECT/SELCT/ /etc/sluice/rules/log.yaml")
    server.reboot()
    expect_row(2)
    wait_for_finding(server, "log.yaml")
