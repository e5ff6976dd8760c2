"""Three NATS servers with JetStream and their MQTT listeners, on loopback."""

import contextlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import webhooks

from support.broker import free_port
from support.mqtt import Client, Closed
from support.waiting import wait_for

CONFIG = """server_name: n{number}
listen: "127.0.0.1:-1"
jetstream {{ store_dir: "{folder}/n{number}" }}
cluster {{ name: bench, listen: "127.0.0.1:{route}", routes: [{routes}] }}
mqtt {{ listen: "127.0.0.1:{port}", stream_replicas: 3 }}
"""


class Server(NamedTuple):
    pid: int
    port: int


def accepts_clients(port: int) -> bool:
    try:
        Client(port, "probe", timeout=5).disconnect()
    except (OSError, AssertionError, Closed):
        return False
    return True


@contextlib.contextmanager
def cluster() -> Iterator[list[Server]]:
    program = shutil.which("nats-server") or "/usr/sbin/nats-server"
    links = [free_port() for _ in range(3)]
    routes = ", ".join(f'"nats://127.0.0.1:{link}"' for link in links)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="nats-"))
        servers = []
        for number, link in enumerate(links):
            port, config = free_port(), Path(folder, f"n{number}.conf")
            config.write_text(CONFIG.format(number=number, folder=folder, route=link, routes=routes, port=port))
            process = stack.enter_context(subprocess.Popen([program, "-c", config], stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
            servers.append(Server(process.pid, port))
        wait_for(lambda: all(webhooks.is_listening(server.port) for server in servers), 20, "NATS's listeners")
        wait_for(lambda: all(accepts_clients(server.port) for server in servers), 90, "JetStream's leaders")
        yield servers
