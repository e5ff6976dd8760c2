"""Debian's Mosquitto on loopback, in a folder of its own."""

import contextlib
import getpass
import shutil
import signal
import socket
import subprocess

from support.broker import free_port, short_folder
from support.waiting import wait_for


class Mosquitto:
    """`options` are lines of its configuration. With `users`, a name and a password are required."""

    def __init__(self, *options, users=None, acl=None):
        self.folder, self.port, self.process = short_folder(), free_port(), None
        lines = [f"user {getpass.getuser()}", "persistence true", f"persistence_location {self.folder}/"]
        lines += ["max_queued_messages 0", f"listener {self.port} 127.0.0.1", *options]
        if users:
            (self.folder / "users").write_text("".join(f"{name}:{password}\n" for name, password in users.items()))
            subprocess.run(["mosquitto_passwd", "-U", self.folder / "users"], check=True)
        lines.append(f"password_file {self.folder}/users" if users else "allow_anonymous true")
        if acl is not None:
            (self.folder / "acl").write_text(acl)
            lines.append(f"acl_file {self.folder}/acl")
        (self.folder / "mosquitto.conf").write_text("\n".join(lines) + "\n")

    def start(self):
        with (self.folder / "log").open("ab") as log:
            program = shutil.which("mosquitto") or "/usr/sbin/mosquitto"
            self.process = subprocess.Popen([program, "-c", self.folder / "mosquitto.conf"], stdout=log, stderr=log)
        wait_for(self._is_listening, what=lambda: f"Mosquitto to start:\n{self.log}")
        return self

    def _is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    @property
    def log(self):
        return (self.folder / "log").read_text()

    def set_acl(self, text):
        (self.folder / "acl").write_text(text)
        self.process.send_signal(signal.SIGHUP)

    @contextlib.contextmanager
    def stopped(self):
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def stop(self):
        """By SIGTERM, since Mosquitto saves its sessions only then."""
        if self.process:
            self.process.terminate()
            self.process.wait(60)
            self.process = None

    def close(self):
        self.stop()
        shutil.rmtree(self.folder)
