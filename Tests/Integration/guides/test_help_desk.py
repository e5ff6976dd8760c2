"""The programs of examples/help-desk: on a cluster that loses a node, and started by their one command."""

import base64
import contextlib
import json
import os
import secrets
import shutil
import signal
import sqlite3
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from standardwebhooks import Webhook

from support.broker import ROOT, binary, clean_environment, free_port, short_folder
from support.cluster import cores, leader, name
from support.mqtt import Client
from support.nginx import Nginx
from support.waiting import HANG_TIMEOUT, wait_for
from test_nginx import stream

EXAMPLE = ROOT / "examples/help-desk"
CAUGHT_UP = "-- new messages --"
NOT_AUTHORIZED = 0x87


class Program:
    """A process whose standard output and error are collected."""

    def __init__(self, *command: object, **variables: object) -> None:
        environment = clean_environment(NODE_PATH="/usr/share/nodejs", **{k: str(v) for k, v in variables.items()})
        self.process = subprocess.Popen(
            [str(word) for word in command], env=environment, process_group=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.lines: list[str] = []
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            self.lines.append(line.decode().removesuffix("\n"))

    def type(self, *lines: str) -> None:
        self.process.stdin.write("".join(f"{line}\n" for line in lines).encode())
        self.process.stdin.flush()

    def until(self, condition: Callable[[], object]) -> None:
        wait_for(condition, 60, lambda: f"more than this from {self.process.args}:\n" + "\n".join(self.lines))

    def says(self, text: str) -> None:
        self.until(lambda: any(text in line for line in self.lines))

    def acknowledged(self) -> list[str]:
        """The ids that the back end has printed."""
        return [line.removeprefix("sent ") for line in self.lines if line.startswith("sent ")]

    def shown(self) -> list[str]:
        """An agent's messages, without their times."""
        return [line.partition(" ")[2] for line in self.lines if line[:4].isdigit()]

    def exit_code(self) -> int:
        """Ends its input, and waits until no process has its output open."""
        self.process.stdin.close()
        self.until(lambda: not self._reader.is_alive())
        return self.process.wait(HANG_TIMEOUT)

    def close(self) -> None:
        if self._reader.is_alive():
            os.killpg(self.process.pid, signal.SIGKILL)
        self.exit_code()


def select(database: Path, query: str) -> list[tuple]:
    with contextlib.closing(sqlite3.connect(database)) as connection:
        return connection.execute(query).fetchall()


class Receiver(Program):
    """webhook.py, with a new secret."""

    def __init__(self, folder: Path) -> None:
        self.port, self.database = free_port(), folder / "help-desk.db"
        self.secret = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
        super().__init__(sys.executable, "-m", "flask", "--app", EXAMPLE / "webhook.py", "run", "--port", self.port,
                         WEBHOOK_SECRET=self.secret, WEBHOOK_DATABASE=self.database)

    def post(self, path: str, row: dict, secret: str | None = None) -> int | None:
        """The response's status, or None while nothing listens."""
        body, now = json.dumps(row), datetime.now(UTC)
        headers = {"content-type": "application/json", "webhook-id": "1", "webhook-timestamp": int(now.timestamp()),
                   "webhook-signature": Webhook(secret or self.secret).sign("1", now, body)}
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", body.encode(), headers)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=HANG_TIMEOUT) as ok:
                return ok.status
        except urllib.error.HTTPError as error:
            return error.code
        except urllib.error.URLError:
            return None


@pytest.mark.failure_detection
def test_no_acknowledged_message_is_lost_with_a_node(cluster, closing, tmp_path):
    webhook = closing(Receiver(tmp_path))
    example = yaml.safe_load((EXAMPLE / "sluice.yaml").read_text())
    config = {key: example[key] for key in ("mqtt", "authentication", "authorization")}
    config["listeners"] = {kind: {"default": {"proxy_protocol": "on"}} for kind in ("tcp", "ws")}
    nodes = cores(cluster, "n1", "n2", "n3", websocket=True, config=config,
                  rules={"rules.yaml": (EXAMPLE / "rules.yaml").read_text()},
                  env={"WEBHOOK_PORT": str(webhook.port), "WEBHOOK_SECRET": webhook.secret})
    passwords = {user: secrets.token_hex() for user in ("backend", "mei", "sam")}
    for user, password in passwords.items():
        nodes[0].ctl("users", "add", user, password)
    for node in nodes:
        wait_for(lambda node=node: "sam" in str(node.ask("users list")), what="the users on each node")

    victim = leader(nodes)
    nodes.sort(key=lambda node: node is victim)

    def proxy(ports: list[int]) -> Nginx:
        """All but the last port are backups, so that a client that connects a second time also reaches the victim."""
        text = stream(ports)
        for port in ports[:-1]:
            text = text.replace(f"server 127.0.0.1:{port} ", f"server 127.0.0.1:{port} backup ")
        return closing(Nginx(text))

    tcp = proxy([node.port for node in nodes])
    web = proxy([node.ws_port for node in nodes])

    def sign_in(user: str) -> Program:
        agent = closing(Program("node", EXAMPLE / "agent.js", user, WS_PORT=web.port, MQTT_PASSWORD=passwords[user]))
        agent.says(CAUGHT_UP)
        return agent

    def presence() -> dict[str, int]:
        return dict(select(webhook.database, "SELECT agent, online FROM presence"))

    mei = sign_in("mei")
    sign_in("sam").close()
    webhook.says("sam is offline")
    backend = closing(
        Program(sys.executable, EXAMPLE / "backend.py", MQTT_PORT=tcp.port, MQTT_PASSWORD=passwords["backend"]))

    sent = [("sam" if number % 3 == 0 else "mei", f"客户 {number % 7}", f"消息 {number}") for number in range(150)]
    lines = [f"{agent} {customer}: {text}" for agent, customer, text in sent]
    backend.type(*lines[:20])
    backend.until(lambda: len(backend.acknowledged()) == 20)
    assert [victim.ask("clients show", client)["node"] for client in ("backend", "mei")] == [name(victim)] * 2
    backend.type(*lines[20:130])
    backend.until(lambda: len(backend.acknowledged()) > 25)
    victim.kill()
    backend.type(*lines[130:])
    assert backend.exit_code() == 0

    acknowledged = dict(zip(backend.acknowledged(), sent, strict=True))
    expected = {user: [f"{who}: {text}" for agent, who, text in sent if agent == user] for user in ("mei", "sam")}
    mei.until(lambda: len(mei.shown()) >= len(expected["mei"]))
    webhook.until(lambda: len(select(webhook.database, "SELECT id FROM messages")) >= len(sent))
    stored = select(webhook.database, "SELECT id, agent, customer, text FROM messages")
    assert {row[0]: row[1:] for row in stored} == acknowledged
    for_sam = {(key,) for key, (agent, _, _) in acknowledged.items() if agent == "sam"}
    webhook.until(lambda: set(select(webhook.database, "SELECT id FROM missed WHERE agent = 'sam'")) == for_sam)
    webhook.until(lambda: presence() == {"mei": 1, "sam": 0})

    # The messages that only the dead node's archive has come from the queue, and so after the history.
    sam = sign_in("sam")
    sam.until(lambda: len(sam.shown()) >= len(expected["sam"]))
    webhook.until(lambda: presence() == {"mei": 1, "sam": 1})
    assert sorted(sam.shown()) == sorted(expected["sam"])
    assert mei.shown() == expected["mei"]


@pytest.fixture
def unpacked():
    """The example, in its place beside a tarball's binary."""
    top = short_folder()
    (top / "bin").mkdir()
    (top / "bin/sluice").symlink_to(binary())
    yield shutil.copytree(EXAMPLE, top / "examples/help-desk", ignore=shutil.ignore_patterns("data"))
    shutil.rmtree(top)


def test_one_command_starts_it_and_a_second_start_has_the_history(unpacked, closing):
    ports = {"MQTT_PORT": free_port(), "WS_PORT": free_port(), "WEBHOOK_PORT": free_port()}

    def run(*arguments: str) -> Program:
        return closing(Program(unpacked / "run.sh", *arguments, HELP_DESK_PYTHON=sys.executable, **ports))

    desk = run()
    desk.type("no colon", "mei 张/伟+#\x00: 你好'); --\x1b[2J\r\u202e", "sam Bob: for Sam")
    desk.says("a message is waiting for mei")
    expected = ["张/伟+#\\u0000: 你好'); --\\u001b[2J\\u000d\\u202e", "Alice: live"]
    mei = run("agent", "mei")
    mei.says(CAUGHT_UP)
    desk.type("mei Alice\uff1alive")
    mei.says("Alice: live")
    assert mei.shown() == expected and mei.lines[1] == CAUGHT_UP

    password = (unpacked / "data/passwords/sam").read_text().strip()
    with Client(ports["MQTT_PORT"], "mei", version=5, username="sam", password=password) as sam:
        for others in ("chats/mei/+", "chats/+/+", "$stream/history/chats/mei/+", "$stream/history"):
            with pytest.raises(AssertionError, match=rf"SUBACK \[{NOT_AUTHORIZED}\]"):
                sam.subscribe(others, qos=1)
    wrong = {"MQTT_PASSWORD": "wrong", **ports}
    backend = closing(Program(sys.executable, unpacked / "backend.py", **wrong))
    backend.type("mei Eve: forged")
    for refused in (backend, closing(Program("node", unpacked / "agent.js", "mei", **wrong))):
        assert refused.exit_code() == 1 and "bad user name or password" in refused.lines[-1].lower()
    assert (unpacked / "data").stat().st_mode & 0o077 == 0
    assert run().exit_code() == 1
    assert desk.exit_code() == 0
    assert len(desk.acknowledged()) == 3 and sum("Not sent." in line for line in desk.lines) == 1

    desk = run()
    desk.type("mei Alice: after the restart")
    expected.append("Alice: after the restart")
    mei.says("after the restart")
    elsewhere = run("agent", "mei")
    elsewhere.says(CAUGHT_UP)
    assert mei.exit_code() == 1 and mei.lines[-1] == "mei has signed in elsewhere."
    assert mei.shown() == elsewhere.shown() == expected
    assert desk.exit_code() == 0


def test_the_webhook_checks_the_signature_and_ignores_repeated_and_late_rows(closing, tmp_path):
    webhook = closing(Receiver(tmp_path))
    message = {"id": "m1", "agent": "mei", "customer": "张伟", "text": "'); DROP TABLE messages; --", "sent_at": 1}
    assert wait_for(lambda: webhook.post("/messages", {**message, "id": "forged"}, secret="whsec_b3RoZXI=")) == 401
    assert [webhook.post(path, message) for path in ("/messages", "/missed") * 2] == [204] * 4
    assert [webhook.post("/messages", row) for row in ({"id": "m2"}, {**message, "id": None})] == [422, 422]
    assert select(webhook.database, "SELECT * FROM messages") == [tuple(message.values())]

    states = []
    for connected_at, online in [(1, False), (1, True), (2, True), (1, False), (2, False), (2, True)]:
        assert webhook.post("/presence", {"agent": "mei", "online": online, "connected_at": connected_at}) == 204
        states += select(webhook.database, "SELECT online FROM presence")[0]
    assert states == [0, 0, 1, 1, 0, 0]
    webhook.says("mei is online")
    assert webhook.lines.count("webhook: a message is waiting for mei") == 1
