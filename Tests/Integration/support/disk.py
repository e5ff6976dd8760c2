"""Disks that run full, for a broker alone: in mount namespaces of their own."""

import contextlib
import os
import subprocess
from pathlib import Path

import pytest

from .broker import POISONED_HEAP
from .namespaces import namespaces

ENDLESS = {"durability": "process", "mqtt": {"max_mqueue_len": "infinity", "max_mqueue_bytes": "1GB"}}


class SmallDisk:
    """A broker on a disk of 64 MB."""

    def __init__(self, sluice, folder):
        probe = subprocess.run(["unshare", "-rm", "mount", "-t", "tmpfs", "-o", "size=1m", "none", str(folder)], capture_output=True)
        if probe.returncode != 0:
            pytest.skip("mounts in a private namespace are not permitted")
        self.broker = sluice({**ENDLESS, "node": {"data_dir": str(folder / "data"), "shards": 2}}, env=POISONED_HEAP, wrapper=[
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


def fill(filler) -> None:
    try:
        with open(filler, "wb", buffering=0) as file:
            while file.write(b"f" * (1 << 16)):
                pass
    except OSError:
        pass
