"""Debian's PostgreSQL and PgBouncer on loopback, each in a folder of its own."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from support.broker import free_port, short_folder
from support.waiting import wait_for

PASSWORD = "database-password"
# The server refuses to run as root.
USER = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}


def program(name):
    found = sorted(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
    assert found, "PostgreSQL is missing; `make setup-all` installs it"
    return str(found[-1])


class Postgres:
    """The role `sluice` logs in with `PASSWORD`. With `certificates`, the server also offers TLS."""

    def __init__(self, certificates=None):
        self.folder, self.port, self.process = short_folder(), free_port(), None
        (self.folder / "password").write_text(PASSWORD)
        self.options = ["listen_addresses=127.0.0.1", "unix_socket_directories=", "fsync=off", "shared_buffers=16MB"]
        if certificates:
            for name, key in [("server.pem", "ssl_cert_file"), ("server.key", "ssl_key_file")]:
                shutil.copy(certificates / name, self.folder / name)
                (self.folder / name).chmod(0o600)
                self.options.append(f"{key}={self.folder / name}")
            self.options.append("ssl=on")
        if USER:
            for path in [self.folder, *self.folder.iterdir()]:
                shutil.chown(path, USER["user"], USER["group"])
        flags = ["-U", "sluice", "--pwfile=password", "-A", "scram-sha-256", "-E", "UTF8", "--no-locale", "--no-sync"]
        subprocess.run([program("initdb"), *flags, "data"], cwd=self.folder, check=True, capture_output=True, **USER)

    def start(self):
        options = [word for option in self.options for word in ("-c", option)]
        with (self.folder / "log").open("ab") as log:
            command = [program("postgres"), "-D", "data", "-p", str(self.port), *options]
            self.process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, **USER)
        wait_for(lambda: self._run("SELECT 1").returncode == 0, what="PostgreSQL to start")
        return self

    def stop(self, how=signal.SIGINT):
        """With SIGQUIT it ends as in a crash."""
        if self.process:
            self.process.send_signal(how)
            self.process.wait(60)
            self.process = None

    def close(self):
        self.stop()
        shutil.rmtree(self.folder)

    @property
    def keys(self):
        """The connection keys of an entry, whose node has `environment`."""
        return {
            "server": f"127.0.0.1:{self.port}",
            "database": "postgres",
            "username": "sluice",
            "password": "${env:DATABASE_PASSWORD}",
        }

    @property
    def environment(self):
        return {"DATABASE_PASSWORD": PASSWORD}

    def _command(self, port=None):
        return [
            program("psql"),
            "-XAtq",
            "-vON_ERROR_STOP=1",
            f"postgres://sluice:{PASSWORD}@127.0.0.1:{port or self.port}/postgres",
        ]

    def _run(self, statements, port=None):
        return subprocess.run(
            self._command(port), input=statements, capture_output=True, text=True, timeout=60, check=False
        )

    def sql(self, statements, port=None):
        """The result's rows, one per line. `port` is that of a pooler."""
        result = self._run(statements, port)
        assert result.returncode == 0, result.stderr
        return result.stdout.strip()

    def locked(self, table):
        """Every query of the table hangs meanwhile."""
        return self.holding(f"LOCK TABLE {table}")

    @contextlib.contextmanager
    def holding(self, statement):
        """A transaction that has run the statement stays open meanwhile."""
        with subprocess.Popen(self._command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            session.stdin.write(f"BEGIN; {statement}; SELECT 'locked';\n")
            session.stdin.flush()
            assert session.stdout.readline() == "locked\n"
            yield


@contextlib.contextmanager
def pgbouncer(database, **settings):
    """Yields the port of a pooler in transaction mode, with one server connection that all its clients share."""
    path = shutil.which("pgbouncer", path=os.environ["PATH"] + ":/usr/sbin")
    assert path, "PgBouncer is missing; `make setup-all` installs it"
    folder, port = short_folder(), free_port()
    settings = {
        "listen_addr": "127.0.0.1",
        "listen_port": port,
        "unix_socket_dir": "",
        "auth_type": "any",
        "pool_mode": "transaction",
        "default_pool_size": 1,
        **settings,
    }
    lines = ["[databases]", f"postgres = host=127.0.0.1 port={database.port} user=sluice password={PASSWORD}"]
    lines += ["[pgbouncer]", *(f"{key} = {value}" for key, value in settings.items())]
    (folder / "pool.ini").write_text("\n".join(lines) + "\n")
    if USER:
        for file in (folder, folder / "pool.ini"):
            shutil.chown(file, USER["user"], USER["group"])

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with (folder / "log").open("ab") as log:
        process = subprocess.Popen([path, "pool.ini"], cwd=folder, stdout=log, stderr=log, **USER)
    try:
        wait_for(listens, what="PgBouncer to start")
        yield port
    finally:
        process.kill()
        process.wait()
        shutil.rmtree(folder)
