"""Debian 12 servers with real systemd, sshd, sudo and nginx, on a network that has no route to the outside. Needs root.

Each is a container of systemd-nspawn, on an overlay of the root that scripts/systemd-root.sh creates.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from .broker import ROOT
from .waiting import HANG_TIMEOUT, wait_for

# Logs in to every server by SSH, and may use sudo.
USER = "ops"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
CLONE_NEWNET = 0x40000000


def host(*command) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=1500)
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


class Namespaces:
    """A new network and mount table. They end with `close`, or with the test's process."""

    def __init__(self):
        command = ["unshare", "--net", "--mount", "sh", "-c", "ip link set lo up && echo there && exec cat"]
        self.holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline(), "this machine does not permit namespaces"
        self.network = f"/proc/{self.holder.pid}/ns/net"
        self.enter = ["nsenter", "--target", str(self.holder.pid), "--net", "--mount"]

    def run(self, *command) -> str:
        return host(*self.enter, *command)

    def close(self) -> None:
        self.holder.communicate()


class ControlGroups:
    """New groups below the test's own. Containers in one group would stop each other's services."""

    def __init__(self, name: str):
        own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        top = Path("/sys/fs/cgroup")
        mounts = (
            {"": top} if (top / "cgroup.procs").exists() else {"": top / "unified", "name=systemd": top / "systemd"}
        )
        self.folders = [mount / own[kind].lstrip("/") / name for kind, mount in mounts.items() if mount.exists()]
        for folder in self.folders:
            folder.mkdir()
        self.enter = [
            "sh",
            "-ec",
            "".join(f"echo $$ >'{folder}/cgroup.procs'; " for folder in self.folders) + 'exec "$@"',
            "sh",
        ]

    def close(self) -> None:
        def remove() -> bool:
            for folder in self.folders:
                for group, _, _ in os.walk(folder, topdown=False):
                    # It is busy until its last process has been reaped.
                    with contextlib.suppress(OSError):
                        os.rmdir(group)
            return not any(folder.exists() for folder in self.folders)

        wait_for(remove, what=f"the processes in {self.folders} to end")


class Server:
    """A newly installed machine, with an SSH host key of its own."""

    def __init__(self, network: "Network", address: str):
        self.network, self.address = network, address
        self.folder = Path(tempfile.mkdtemp(prefix=f"{address}-", dir=network.folder))
        self.name = f"{network.folder.name}-{address.rsplit('.', 1)[1]}".replace("_", "0")
        self.namespaces = Namespaces()
        self.container = self.groups = self.init = None

    def install(self) -> None:
        for name in ("upper", "work", "root"):
            (self.folder / name).mkdir()
        layers = f"lowerdir={self.network.root},upperdir={self.folder}/upper,workdir={self.folder}/work"
        self.namespaces.run("mount", "-t", "overlay", "-o", layers, "overlay", self.folder / "root")
        hosts = "\n".join(f"{address} {name}" for name, address in self.network.names.items())
        self.namespaces.run(
            "chroot",
            self.folder / "root",
            "sh",
            "-ec",
            f"""
            rm -f /etc/ssh/ssh_host_* /etc/resolv.conf /etc/machine-id /var/lib/dbus/machine-id
            rm -f /etc/systemd/system/timers.target.wants/*
            systemd-machine-id-setup
            ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
            echo {self.name} >/etc/hostname
            printf '127.0.0.1 localhost {self.name}\\n{hosts}\\n' >/etc/hosts
            useradd --create-home --shell /bin/bash {USER}
            echo '{USER} ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/{USER}
            cd /home/{USER}
            umask 077
            mkdir .ssh
            echo '{(self.network.folder / "key").read_text()}' >.ssh/id_ed25519
            echo '{(self.network.folder / "key.pub").read_text()}' >.ssh/authorized_keys
            printf 'StrictHostKeyChecking accept-new\\nBatchMode yes\\nLogLevel error\\n' >.ssh/config
            chown -R {USER}: .ssh""",
        )
        link = f"to{self.namespaces.holder.pid}"
        # With the hardware address of its predecessor, so that no neighbour's cache is stale.
        hardware = "02:00:" + ":".join(f"{int(byte):02x}" for byte in self.address.split("."))
        peer = ["peer", "name", "eth0", "address", hardware, "netns", self.namespaces.holder.pid]
        self.network.namespaces.run("ip", "link", "add", link, "up", "master", "bridge0", "type", "veth", *peer)
        self.namespaces.run("sh", "-c", f"ip address add {self.address}/24 dev eth0 && ip link set eth0 up")

    def boot(self) -> None:
        self.groups = ControlGroups(self.name)
        nspawn = [
            "systemd-nspawn",
            "--boot",
            "--register=no",
            "--keep-unit",
            f"--directory={self.folder}/root",
            f"--machine={self.name}",
            f"--network-namespace-path={self.namespaces.network}",
            "--resolv-conf=off",
            "--link-journal=no",
            "--console=read-only",
        ]
        console = self.folder / "console.log"
        with console.open("w") as log:
            command = [*self.groups.enter, *self.namespaces.enter, "setpriv", "--pdeathsig", "TERM", *nspawn]
            self.container = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def find_init() -> int | None:
            assert self.container.poll() is None, console.read_text()
            for child in Path(f"/proc/{self.container.pid}/task/{self.container.pid}/children").read_text().split():
                with contextlib.suppress(OSError):
                    if Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                        return int(child)
            return None

        self.init = wait_for(find_init, 60, console.read_text)
        wait_for(lambda: self.attempt("systemctl is-active ssh", user="root").returncode == 0, 120, console.read_text)

    def attempt(self, script: str, user=USER, stdin="") -> subprocess.CompletedProcess:
        """Runs a shell script in the user's home folder. It ends at the first command that fails."""
        home = "/root" if user == "root" else f"/home/{user}"
        enter = ["nsenter", "--target", str(self.init), "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup"]
        login = ["setpriv", "--reuid", user, "--regid", user, "--init-groups", "env", "--chdir", home]
        environment = {"PATH": PATH, "HOME": home, "USER": user, "LANG": "C.UTF-8"}
        command = [*enter, *login, "bash", "-e", "-o", "pipefail", "-c", script]
        return subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True, timeout=600)

    def run(self, script: str, **options) -> str:
        done = self.attempt(script, **options)
        assert done.returncode == 0, (
            f"on {self.address}: {script}\nexited with {done.returncode}\n{done.stdout}{done.stderr}"
        )
        return done.stdout

    def repeat(self, script: str, deadline=HANG_TIMEOUT) -> None:
        """Runs the script until it succeeds."""
        wait_for(lambda: self.attempt(script).returncode == 0, deadline, lambda: self.attempt(script))

    def write(self, path: str, text: str) -> None:
        self.run(f"cat >'{path}'", user="root", stdin=text)

    def upload(self, source: Path, target: str) -> None:
        """Copies a file or folder of this machine to an absolute path on the server."""
        self.namespaces.run("cp", "-R", source, f"{self.folder}/root{target}")

    def journal(self, unit="sluice") -> str:
        return self.run(f"journalctl --unit {unit} --output cat --no-pager", user="root")

    def reboot(self) -> None:
        self.halt(signal.SIGRTMIN + 4)
        self.boot()

    def halt(self, how: int) -> None:
        """SIGKILL is a power failure, and SIGRTMIN+4 a shutdown."""
        if self.container and self.container.poll() is None:
            os.kill(self.init or self.container.pid, how)
            self.container.wait(120)
        if self.groups:
            self.groups.close()
        self.container = self.groups = self.init = None

    def destroy(self) -> None:
        """The machine falls silent, and its disk is lost."""
        self.namespaces.run("sh", "-c", "! ip link show eth0 || ip link delete eth0")
        self.halt(signal.SIGKILL)
        self.namespaces.close()
        shutil.rmtree(self.folder)
        del self.network.servers[self.address]


class Network:
    """A bridge for 10.0.0.0/24, on which the test itself has `ADDRESS`. `names` go into each server's /etc/hosts."""

    ADDRESS = "10.0.0.254"

    def __init__(self, names: dict[str, str] | None = None):
        self.root = host(ROOT / "scripts/systemd-root.sh")
        self.names, self.servers = names or {}, {}
        self.folder = Path(tempfile.mkdtemp(prefix="sl-", suffix="x", dir=Path(self.root).parent))
        self.namespaces = Namespaces()
        self.namespaces.run("ip", "link", "add", "bridge0", "up", "address", "02:00:0a:00:00:fe", "type", "bridge")
        self.namespaces.run("ip", "address", "add", f"{self.ADDRESS}/24", "dev", "bridge0")
        host("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.folder / "key")

    def boot(self, address: str) -> Server:
        assert address not in self.servers
        server = self.servers[address] = Server(self, address)
        server.install()
        server.boot()
        return server

    @contextlib.contextmanager
    def entered(self):
        """Sockets that this thread creates meanwhile are on this network."""

        def enter(namespace) -> None:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns")

        with open("/proc/thread-self/ns/net") as before, open(self.namespaces.network) as ours:
            enter(ours)
            try:
                yield
            finally:
                enter(before)

    def close(self) -> None:
        with contextlib.ExitStack() as stack:
            stack.callback(shutil.rmtree, self.folder)
            stack.callback(self.namespaces.close)
            for server in self.servers.values():
                stack.callback(server.destroy)
