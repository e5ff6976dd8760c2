"""A host without any library or shell, with a network of its own, on which the tarball is unpacked."""

import contextlib
import shlex
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from .namespaces import namespaces

TOP = "/opt/消息 broker, a;b"
SEND_SOCKET = """
import socket, sys
made = socket.socket(type=int(sys.argv[1]))
made.bind(("127.0.0.1", int(sys.argv[2])))
socket.send_fds(socket.socket(fileno=0), [b"."], [made.fileno()])
"""


class BareHost:
    """`sluice` is in its PATH as a symbolic link. It shares the temporary folder, where brokers have theirs."""

    def __init__(self, root: Path, enter: list[str]):
        self.root, self.enter = root, enter
        self.variables = {"PATH": "/usr/bin", "SSL_CERT_FILE": "", "SSL_CERT_DIR": "", "TZDIR": ""}
        self.path("/usr/bin/sluice").symlink_to(f"{TOP}/bin/sluice")

    def path(self, name: str) -> Path:
        """Where the test finds a file of the host. Its folder exists."""
        path = self.root / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def copy(self, source, name: str) -> None:
        self.path(name).write_bytes(Path(source).read_bytes())

    @property
    def wrapper(self) -> list[str]:
        script = [sys.executable, "-IS", str(Path(__file__).with_name("enter_root.py")), str(self.root)]
        return [*self.enter, *script, *(f"{name}={value}" for name, value in self.variables.items())]

    def run(self, *command) -> subprocess.CompletedProcess:
        return subprocess.run([*self.wrapper, *command], capture_output=True, text=True, timeout=60, env={})

    def start(self, broker):
        broker.wrapper, broker.program = self.wrapper, "sluice"
        # So that it restarts itself with its own settings.
        broker.environment.pop("SWIFT_BACKTRACE", None)
        return broker.start()

    def bind(self, kind: socket.SocketKind, port=0) -> socket.socket:
        """A socket of the test in the host's network."""
        ours, theirs = socket.socketpair()
        with ours, theirs:
            command = [*self.enter, sys.executable, "-ISc", SEND_SOCKET, str(int(kind)), str(port)]
            subprocess.run(command, stdin=theirs, check=True, timeout=60)
            return socket.socket(fileno=socket.recv_fds(ours, 1, 1)[1][0])


@contextlib.contextmanager
def bare_host(root: Path, unpacked: Path):
    steps = ["ip link set lo up"]
    for source, target in [(tempfile.gettempdir(),) * 2, ("/proc",) * 2, ("/dev",) * 2, (str(unpacked), TOP)]:
        folder = root / target.lstrip("/")
        folder.mkdir(parents=True)
        steps.append(shlex.join(["mount", "--rbind", source, str(folder)]))
    with namespaces("--mount --net --ipc", " && ".join(steps)) as (enter, _):
        yield BareHost(root, enter)
