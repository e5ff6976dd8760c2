"""Debian's Redis, alone or with a replica and a sentinel, or Valkey, read with redis-py."""

import redis

from support.broker import free_port
from support.processes import PASSWORD, ServerProcess, fetched, program
from support.waiting import wait_for


class Redis(ServerProcess):
    """It asks for `PASSWORD`, and a write survives its death. With `certificates`, it also offers TLS on `tls_port`."""

    def __init__(self, certificates=None, *lines):
        super().__init__()
        self.tls_port = free_port()
        lines = ["bind 127.0.0.1", f"port {self.port}", *self.settings(), *lines]
        if certificates:
            lines += [
                f"tls-port {self.tls_port}",
                "tls-auth-clients optional",
                f"tls-ca-cert-file {certificates}/ca.pem",
            ]
            lines += [f"tls-cert-file {certificates}/server.pem", f"tls-key-file {certificates}/server.key"]
        (self.folder / "redis.conf").write_text("\n".join(lines) + "\n")

    def settings(self):
        login = [f"requirepass {PASSWORD}", f"masterauth {PASSWORD}"]
        return [*login, 'save ""', "appendonly yes", "appendfsync no", "repl-diskless-sync-delay 0"]

    def command(self):
        return [program("redis-server"), str(self.folder / "redis.conf")]

    def client(self, password=PASSWORD, **options):
        options = {"password": password, "socket_timeout": 30, "retry": None, "protocol": 2, **options}
        return redis.Redis("127.0.0.1", self.port, **options)

    def set_user(self, *rules, name="sluice"):
        """The user logs in with `PASSWORD`, and has only these permissions. Its connections stay open."""
        with self.client() as client:
            client.execute_command("ACL", "SETUSER", name, "reset", "on", f">{PASSWORD}", *rules)

    def answers(self):
        try:
            with self.client() as client:
                return client.ping()
        except redis.ConnectionError:
            return False

    @property
    def keys(self):
        """The connection keys of an entry, or the `parameters` of a connector."""
        return {"redis_type": "single", "server": f"127.0.0.1:{self.port}", "password": "${env:DATABASE_PASSWORD}"}


class Valkey(Redis):
    """For `make soak`."""

    def command(self) -> list[str]:
        return [fetched("valkey", "valkey-server"), str(self.folder / "redis.conf")]


class Sentinel(Redis):
    """Watches `primary` under the name `main`, and asks for no password. Until `detect_failures`, it declares no server
    down, so that a busy machine causes no failover."""

    def __init__(self, primary, certificates=None, *lines):
        self.primary = primary
        super().__init__(certificates, *lines)

    def settings(self):
        settings = [f"monitor main 127.0.0.1 {self.primary.port} 1", f"auth-pass main {PASSWORD}"]
        settings += ["down-after-milliseconds main 600000", "failover-timeout main 5000"]
        return [f"sentinel {line}" for line in settings]

    def command(self):
        return [*super().command(), "--sentinel"]

    def client(self, password=None, **options):
        return super().client(password, **options)

    @property
    def keys(self):
        place = {"redis_type": "sentinel", "servers": f"127.0.0.1:{self.port}", "sentinel": "main"}
        return place | {"password": "${env:DATABASE_PASSWORD}"}

    def detect_failures(self):
        with self.client() as client:
            client.sentinel_set("main", "down-after-milliseconds", 1000)

    def primary_port(self):
        with self.client() as client:
            return client.sentinel_master("main")["port"]


def replicated(closing):
    """A primary, its replica, and a sentinel that can promote it. `closing` takes each and returns it."""
    primary = closing(Redis()).start()
    replica = closing(Redis(None, f"replicaof 127.0.0.1 {primary.port}")).start()
    with replica.client() as client:
        wait_for(lambda: client.info("replication")["master_link_status"] == "up", what="the replica to follow")
    sentinel = closing(Sentinel(primary)).start()
    with sentinel.client() as client:
        wait_for(
            lambda: any(known["master-link-status"] == "ok" for known in client.sentinel_slaves("main")),
            what="the sentinel to find the replica",
        )
    return primary, replica, sentinel
