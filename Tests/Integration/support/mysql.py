"""Debian's MariaDB, alone or with Galera, or MySQL itself, read with the server's command-line client."""

import contextlib
import getpass
import os
import shutil
import subprocess
from pathlib import Path

from support.broker import free_port
from support.processes import PASSWORD, ServerProcess, program

ACCOUNT = f"""CREATE DATABASE IF NOT EXISTS mqtt CHARACTER SET utf8mb4;
CREATE USER IF NOT EXISTS sluice@'127.0.0.1' IDENTIFIED BY '{PASSWORD}';
GRANT ALL ON *.* TO sluice@'127.0.0.1' WITH GRANT OPTION;
"""
# MariaDB's own scripts come only in the package of its system service. A joiner starts from a copy of its peer's data,
# so this one passes only the position, through a file, and Galera's incremental transfer (IST) brings the rest.
EMPTY_STATE_TRANSFER = """#!/bin/sh
for word; do
    case $previous in --role) role=$word ;; --address) address=$word ;; --gtid) position=$word ;; esac
    previous=$word
done
if [ "$role" = joiner ]; then
    echo "ready FOLDER/position"
    timeout 60 sh -c 'until [ -s FOLDER/position ]; do sleep 0.1; done' && cat FOLDER/position
else
    echo "$position" >"$address" && echo "done $position"
fi
"""


class MariaDB(ServerProcess):
    """The user `sluice` logs in with `PASSWORD` to the database `mqtt`. `certificates` add TLS."""

    def __init__(self, certificates=None, *options):
        super().__init__()
        (self.folder / "account.sql").write_text(ACCOUNT)
        (self.folder / "tmp").mkdir()
        self.storage = ["--no-defaults", f"--datadir={self.folder}/data", f"--user={getpass.getuser()}"]
        self.storage += [
            f"--tmpdir={self.folder}/tmp",
            "--innodb-buffer-pool-size=16M",
            "--loose-innodb-log-file-size=8M",
        ]
        self.options = list(options)
        if certificates:
            self.options += [f"--ssl-cert={certificates}/server.pem", f"--ssl-key={certificates}/server.key"]
            self.options.append(f"--ssl-ca={certificates}/ca.pem")
        subprocess.run(self.installer(), check=True, capture_output=True, timeout=120)

    def installer(self):
        return [program("mariadb-install-db"), *self.storage, "--skip-test-db", "--skip-name-resolve"]

    def server_program(self):
        return program("mariadbd")

    def command(self):
        network = ["--bind-address=127.0.0.1", f"--port={self.port}", f"--socket={self.folder}/socket"]
        network += ["--skip-name-resolve", f"--init-file={self.folder}/account.sql"]
        return [self.server_program(), *self.storage, *network, *self.options]

    def answers(self):
        return self._run("SELECT 1").returncode == 0

    @property
    def keys(self):
        """The connection keys of an action or an entry."""
        login = {"username": "sluice", "password": "${env:DATABASE_PASSWORD}"}
        return {"server": f"127.0.0.1:{self.port}", "database": "mqtt", **login}

    def _client(self):
        login = ["-h127.0.0.1", f"-P{self.port}", "-usluice", f"-p{PASSWORD}", "--default-character-set=utf8mb4"]
        return [program("mariadb"), "--no-defaults", *login, "-BNrn", "mqtt"]

    def _run(self, statements):
        return subprocess.run(self._client(), input=statements, capture_output=True, text=True, timeout=60, check=False)

    def sql(self, statements):
        """The result's rows, one per line, with tabs between the values."""
        result = self._run(statements)
        assert result.returncode == 0, result.stderr
        return result.stdout.strip()

    def status(self, name: str) -> int:
        return int(self.sql(f"SHOW GLOBAL STATUS LIKE '{name}'").split()[1])

    def locked(self, table):
        """Every query of the table hangs meanwhile."""
        return self.holding(f"LOCK TABLES {table} WRITE")

    @contextlib.contextmanager
    def holding(self, statement):
        """A transaction that has run the statement stays open meanwhile."""
        with subprocess.Popen(self._client(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            session.stdin.write(f"BEGIN; {statement}; SELECT 'locked';\n")
            session.stdin.flush()
            assert session.stdout.readline() == "locked\n"
            yield


class Galera(MariaDB):
    """For `make soak`: a node that founds a cluster, or joins that of the running `peer`."""

    def __init__(self, peer: "Galera | None" = None) -> None:
        self.address = f"127.0.0.1:{free_port()}"
        provider = [f"gmcast.listen_addr=tcp://{self.address}", f"ist.recv_addr=127.0.0.1:{free_port()}"]
        # A busy machine must not split the cluster.
        provider += ["ist.recv_bind=127.0.0.1", "evs.suspect_timeout=PT1M", "evs.inactive_timeout=PT2M"]
        provider += ["evs.install_timeout=PT1M", "gcache.size=16M"]
        super().__init__(
            None,
            "--binlog-format=ROW",
            "--innodb-autoinc-lock-mode=2",
            "--wsrep-on=ON",
            "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
            f"--wsrep-provider-options={';'.join(provider)}",
            f"--wsrep-cluster-address=gcomm://{peer.address if peer else ''}",
            f"--wsrep-node-address={self.address}",
            "--wsrep-sst-method=empty",
            "--wsrep-sst-receive-address=127.0.0.1",
            # A read sees all that the other nodes have committed.
            "--wsrep-sync-wait=1",
        )
        script = self.folder / "wsrep_sst_empty"
        script.write_text(EMPTY_STATE_TRANSFER.replace("FOLDER", str(self.folder)))
        script.chmod(0o755)
        if peer:
            peer.stop()
            shutil.rmtree(self.folder / "data")
            shutil.copytree(peer.folder / "data", self.folder / "data")
            peer.start()

    def command(self) -> list[str]:
        return ["env", f"PATH={self.folder}:{os.environ['PATH']}", *super().command()]

    def answers(self) -> bool:
        return "Synced" in self._run("SHOW STATUS LIKE 'wsrep_local_state_comment'").stdout


class MySQL(MariaDB):
    """For `make soak`, which names the folder of its installation in MYSQL_PREFIX."""

    def installer(self):
        return [self.server_program(), *self.storage, "--initialize-insecure"]

    def server_program(self):
        return str(Path(os.environ["MYSQL_PREFIX"]) / "bin/mysqld")

    def command(self):
        return [*super().command(), "--mysqlx=OFF"]
