"""The managed archive: its rule file, its commands, and its files as other programs read them."""

import base64
import contextlib
import json
import re
import struct
import subprocess
import threading
import time
from pathlib import Path

from .broker import binary, run_sluice, to_yaml
from .live_files import matching
from .waiting import HANG_TIMEOUT

COLUMNS = {
    "timestamp": int, "id": str, "event": str, "clientid": str, "username": str, "peerhost": str, "topic": str,
    "qos": int, "retain": bool, "payload": str, "payload_encoding": str, "reason": str, "detail": str,
}  # fmt: skip
PUBLISHED = ("--event", "message.publish")
BINARY = bytes(range(256))
GBK = "温度正常".encode("gbk")
FOOTER_BYTES = 48
SEARCHES = {("archive", "query"), ("archive", "stats")}
# A paused or failing archive has a reason after these words.
BEHIND = re.compile(r"still queued, and the queue is not searched(?!:)")


def archives(**entries) -> dict[str, str]:
    """A rule file with these entries of `archive`."""
    return {"archive.yaml": to_yaml({"version": 1, "archive": entries}) + "\n"}


def folder(broker, name="flow") -> Path:
    return broker.data / "archive" / name


def finished_files(directory: Path) -> list[Path]:
    """The visible files, the oldest first."""
    return matching(directory, "date=*/node=*/[!.]*")


def parse(text: str) -> list[dict]:
    return [json.loads(line) for line in text.split("\n") if line]


def read_files(files: list[Path]) -> list[dict]:
    """With zstdcat, which also verifies the frames' checksums."""
    return parse(subprocess.check_output(["zstdcat", *files], stdin=subprocess.DEVNULL, text=True)) if files else []


def finished_rows(broker, name="flow") -> list[dict]:
    broker.ctl("archive", "rotate")
    return read_files(finished_files(folder(broker, name)))


def check_integrity(files: list[Path]) -> None:
    if files:
        subprocess.run(["zstd", "-tq", *files], check=True)


def index_offset(data: bytes) -> int:
    """Where a finished file's index begins."""
    frames, filter_bytes = struct.unpack_from(">II", data, len(data) - FOOTER_BYTES + 24)
    offset = len(data) - FOOTER_BYTES - frames * 28 - filter_bytes - 8
    assert data[offset : offset + 4] == struct.pack("<I", 0x184D2A5E)
    return offset


def payload(row: dict) -> bytes:
    return base64.b64decode(row["payload"]) if row["payload_encoding"] == "base64" else row["payload"].encode()


def published(rows: list[dict]) -> list[dict]:
    return [row for row in rows if row["event"] == "message.publish"]


def command(source, *arguments: str, check=True) -> subprocess.CompletedProcess:
    """Runs a command for a broker or for a folder. A search waits only a second for queued rows, so it is repeated."""
    if isinstance(source, Path):
        return run_sluice(*arguments, "--dir", str(source), check=check)
    end = time.monotonic() + HANG_TIMEOUT
    while True:
        result = run_sluice(*arguments, "--config", str(source.config), check=check, env=source.environment)
        if arguments[:2] not in SEARCHES or not BEHIND.search(result.stderr) or time.monotonic() >= end:
            return result


def wait_until_written(broker) -> None:
    """Until the files of all nodes have the rows so far. The API, a trace and a rotation wait only a second."""
    command(broker, "archive", "stats", check=False)


def query(source, *arguments: str) -> list[dict]:
    return parse(command(source, "archive", "query", *arguments).stdout)


def trace(broker, identifier: str) -> dict:
    return json.loads(command(broker, "trace", "message", identifier, "--json").stdout)


def steps(story: dict) -> set[tuple[str, str, str]]:
    return {(step["stage"], step["subject"], step["outcome"]) for step in story["steps"]}


@contextlib.contextmanager
def background(broker, *arguments: str):
    """Gives the command's process and a list that receives its lines; the list is complete after the block."""
    lines: list[str] = []
    words = [binary(), *arguments, "--config", str(broker.config)]
    with subprocess.Popen(words, env=broker.environment, stdout=subprocess.PIPE, text=True) as process:
        reader = threading.Thread(target=lines.extend, args=(process.stdout,))
        reader.start()
        try:
            yield process, lines
        finally:
            process.kill()
            reader.join()
