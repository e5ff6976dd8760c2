"""A server program on a loopback port, in a folder of its own."""

import contextlib
import os
import shutil
import signal
import subprocess

from support.broker import ROOT, free_port, short_folder
from support.waiting import wait_for

PASSWORD = "database-password"


def program(name):
    path = shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin")
    assert path, f"{name} is missing; `make setup-all` installs it"
    return path


def fetched(server: str, name: str) -> str:
    """A program of a server that `make soak` installs."""
    path = ROOT / ".deps" / server / "bin" / name
    assert path.exists(), f"{name} is missing; `scripts/fetch-server.sh {server}` installs it"
    return str(path)


class ServerProcess:
    """A subclass has `command()` and `answers()`. A node that uses its `keys` needs `environment`."""

    environment = {"DATABASE_PASSWORD": PASSWORD}  # noqa: RUF012

    def __init__(self):
        self.folder, self.port, self.process = short_folder(), free_port(), None

    def start(self):
        log = self.folder / "log"
        with log.open("ab") as output:
            self.process = subprocess.Popen(self.command(), cwd=self.folder, stdout=output, stderr=output)
        wait_for(lambda: self.process.poll() is not None or self.answers(), 60, what=log.read_text)
        assert self.process.poll() is None, log.read_text()
        return self

    def stop(self, how=signal.SIGTERM):
        if self.process:
            self.process.send_signal(how)
            self.process.wait(60)
            self.process = None

    def kill(self):
        self.stop(signal.SIGKILL)

    def close(self):
        self.kill()
        shutil.rmtree(self.folder)

    @contextlib.contextmanager
    def stopped(self):
        """It accepts connections meanwhile, and answers nothing."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            # Its other threads run on until one has been scheduled to take the signal.
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)
