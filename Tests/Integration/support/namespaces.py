"""Mounts and networks of a broker's own, without root."""

import contextlib
import subprocess

import pytest


@contextlib.contextmanager
def namespaces(kinds: str, script: str):
    """New ones of these kinds, as options of unshare, after a shell script in them. They last until the end, whoever ends in them.

    Gives the command that runs something there, and a process that is there. Skips the test where the system does not permit them.
    """
    # The holder waits for the end of its input, so it outlasts a long test, but not the test's process.
    holder = subprocess.Popen(
        ["unshare", "--map-root-user", *kinds.split(), "sh", "-c", f"{script} && echo there && exec cat"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        if not holder.stdout.readline():
            pytest.skip("namespaces of their own are not permitted")
        kinds = [kind.replace("--network", "--net") for kind in kinds.split()]
        yield ["nsenter", "--target", str(holder.pid), "--user", *kinds, "--preserve-credentials"], holder.pid
    finally:
        holder.kill()
        holder.wait()
