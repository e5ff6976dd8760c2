"""`sluice init` on ports of the test's own, and the commands that it prints."""

import http.client
import json
import os
import signal
import socket
import ssl
import subprocess
from pathlib import Path

from .broker import CRASH, clean_environment, free_port, run_sluice, short_folder
from .mqtt import CONNACK, Client, Closed, unique
from .waiting import HANG_TIMEOUT, wait_for

# Neither nginx nor a node has this address.
DEVICE_ADDRESS = "127.0.0.77"


def free_ports() -> dict[str, int]:
    """For each of init's port options. A node's own ports are four in a row."""
    row = [free_port()]
    while len(row) < 4:
        port = free_port()
        row = [*row, port] if port == row[-1] + 1 else [port]
    return {"node": row[0]} | {name: free_port() for name in ("mqtts", "wss", "dashboard", "mqtt")}


def port_options(ports: dict[str, int]) -> list[str]:
    return [word for name, port in ports.items() for word in (f"--{name}-port", str(port))]


def commands(report: dict, step: str) -> list[str]:
    [found] = [item["commands"] for item in report["steps"] if item["id"] == step]
    return found


def contents(folder: Path) -> dict:
    return {path: path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


class DeviceClient(Client):
    def read(self, timeout: float) -> bool:
        if not isinstance(self.sock, ssl.SSLSocket) or not self.sock.pending():
            return super().read(timeout)
        self.buffer += self.sock.recv(1 << 18)
        self._handle_packets()
        return True


class Site:
    """An operator's working folder. The setup's name needs quoting in every printed command."""

    NAME = "it's a #setup; &"

    def __init__(self):
        self.home = short_folder()
        self.folder = self.home / self.NAME
        self.ports = free_ports()
        self.processes: dict[str, subprocess.Popen] = {}
        self.environment = clean_environment(PATH=os.environ["PATH"] + ":/usr/sbin", SLUICE_NODE__SHARDS="1")

    def init(self, *arguments: str) -> dict:
        return json.loads(run_sluice("init", *arguments, "--dir", self.NAME, "--json", cwd=self.home).stdout)

    def create(self, *arguments: str) -> dict:
        options = ["--name", "127.0.0.1", "--bind", "127.0.0.1", "--no-service", *port_options(self.ports)]
        return self.init(*options, *arguments)

    def run(self, command: str, check=True) -> subprocess.CompletedProcess:
        done = subprocess.run(
            command, shell=True, cwd=self.home, env=self.environment, capture_output=True, text=True, timeout=60
        )
        assert not check or done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done

    def sluice(self, node: str, command: str) -> subprocess.CompletedProcess:
        return run_sluice(*command.split(), "--config", str(self.folder / node / "sluice.yaml"))

    def start(self, name: str, command: str) -> None:
        with open(self.home / f"{name}.log", "w") as log:
            self.processes[name] = subprocess.Popen(
                f"exec {command}",
                shell=True,
                cwd=self.home,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def log(self, name: str) -> str:
        return (self.home / f"{name}.log").read_text()

    def logs(self) -> str:
        return "".join(f"\n== {name}\n{self.log(name)[-3000:]}" for name in self.processes)

    def wait(self, condition, deadline=HANG_TIMEOUT):
        """Polls a condition that cannot connect at first."""

        def attempt():
            try:
                return condition()
            except (OSError, Closed):
                return None

        return wait_for(attempt, deadline, self.logs)

    def close(self) -> None:
        for process in self.processes.values():
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        logs = self.logs()
        subprocess.run(["rm", "-rf", self.home], check=True)
        assert not CRASH.search(logs), logs

    def password(self, user: str) -> str:
        return (self.folder / f"private/{user}.password").read_text().strip()

    def trust(self) -> ssl.SSLContext:
        """As strict as Python's default is from 3.13."""
        context = ssl.create_default_context(cafile=self.folder / "ca.pem")
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        context.hostname_checks_common_name = False
        return context

    def dial(self, port: str, tls=True) -> socket.socket:
        plain = socket.create_connection(("127.0.0.1", self.ports[port]), HANG_TIMEOUT, (DEVICE_ADDRESS, 0))
        return self.trust().wrap_socket(plain, server_hostname="127.0.0.1") if tls else plain

    def connect(self, user: str, client_id: str | None = None, *, sock=None, **options) -> Client:
        sock = sock or self.dial("mqtts")
        login = {"username": user, "password": self.password(user)}
        return DeviceClient(0, client_id or unique(user), version=5, sock=sock, **login, **options)

    def answer(self, user: str | None, password: str | None, sock=None) -> int:
        """CONNACK's reason code."""
        client = DeviceClient(0, unique(), version=5, sock=sock or self.dial("mqtts"), connect=False)
        with client.sock:
            client.send(client.connect_packet(username=user, password=password))
            return client.expect_other(CONNACK)[1][1]

    def request(self, path: str, body=None, **headers: str) -> tuple[int, str]:
        connection = http.client.HTTPConnection("127.0.0.1")
        connection.sock = self.dial("dashboard")
        with connection.sock:
            headers = {name.replace("_", "-"): value for name, value in headers.items()}
            headers["Content-Type"] = "application/json"
            connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def login(self, **headers: str) -> str | None:
        """The administrator's Authorization header."""
        login = {"username": "admin", "password": self.password("admin")}
        status, text = self.request("/api/v5/login", login, **headers)
        return "Bearer " + json.loads(text)["token"] if status == 200 else None

    def served_certificate(self, port: str) -> bytes:
        with self.dial(port) as connection:
            return connection.getpeercert(binary_form=True)
