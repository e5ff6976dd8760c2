"""Disks that run full or stand still, for a broker alone."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from .broker import POISONED_HEAP
from .namespaces import namespaces

ENDLESS = {"durability": "process", "mqtt": {"max_mqueue_len": "infinity", "max_mqueue_bytes": "1GB"}}


class SmallDisk:
    """A broker on a disk of 64 MB, in a mount namespace of its own."""

    def __init__(self, sluice, folder, rules=None):
        probe = subprocess.run(["unshare", "-rm", "mount", "-t", "tmpfs", "-o", "size=1m", "none", str(folder)], capture_output=True)
        if probe.returncode != 0:
            pytest.skip("mounts in a private namespace are not permitted")
        self.broker = sluice({**ENDLESS, "node": {"data_dir": str(folder / "data"), "shards": 2}}, rules, env=POISONED_HEAP, wrapper=[
            "unshare", "-rm", "sh", "-c", f'mount -t tmpfs -o size=64m none {folder}; exec "$@"', "sh"])
        self.filler = f"/proc/{self.broker.pid}/root{folder}/filler"

    def fill(self) -> None:
        fill(self.filler)

    def make_room(self) -> None:
        os.unlink(self.filler)


@contextlib.contextmanager
def lasting_disk(folder):
    """Of 64 MB, at that folder; it outlives the broker. Gives the command that runs something there, and a file to fill it with."""
    with namespaces("--mount", f"mount -t tmpfs -o size=64m none {folder}") as (wrapper, pid):
        yield wrapper, Path(f"/proc/{pid}/root{folder}/filler")


@contextlib.contextmanager
def own_disk(node, megabytes: int):
    """Gives a node that has not started a file system of that size for its data, which outlives its restarts."""
    node.data.mkdir()
    with namespaces("--mount", f"mount -t tmpfs -o size={megabytes}m none {node.data}") as (node.wrapper, pid):
        node.data = Path(f"/proc/{pid}/root{node.data}")
        yield node


def fill(filler) -> None:
    try:
        with open(filler, "wb", buffering=0) as file:
            while file.write(b"f" * (1 << 16)):
                pass
    except OSError:
        pass


def stalled_disk(broker):
    """No `fdatasync` of the broker returns meanwhile."""
    return injected(broker, "fdatasync", "delay_enter=600s")


def unreadable_sessions(broker):
    """Reads of the session store's segments fail meanwhile."""
    return injected(broker, "pread64,preadv", "error=EIO", (broker.data / "sessions/store").glob("*.log"))


@contextlib.contextmanager
def injected(broker, calls, fault, paths=()):
    if not shutil.which("strace"):
        pytest.skip("strace is not there")
    only = [word for path in paths for word in ("-P", str(path))]
    tracer = subprocess.Popen(["strace", "-f", "-p", str(broker.pid), "-o", "/dev/null", *only, "-e", f"trace={calls}",
                               "-e", f"inject={calls}:{fault}"], stderr=subprocess.PIPE, text=True)
    try:
        if "attached" not in tracer.stderr.readline():
            pytest.skip("strace may not trace the broker")
        yield
    finally:
        tracer.kill()
        tracer.communicate()
