"""Runs `sluice import emqx`, and writes EMQX's data exports."""

import hashlib
import io
import json
import struct
import tarfile

from support.api import API
from support.broker import clean_environment, free_port, run_sluice

BUILT_IN = "authentication = [{mechanism = password_based, backend = built_in_database}]\n"


class Imported:
    """One run of the importer on `files`. Those in `beside` exist, and are not named on the command line."""

    def __init__(self, folder, files, *options, beside=None, code=0, env=None):
        self.out = folder / "out"
        for name, content in {**files, **(beside or {})}.items():
            path = folder / "in" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
        result = run_sluice(
            "import",
            "emqx",
            *(f"in/{name}" for name in files),
            "--out",
            "out",
            "--json",
            *options,
            cwd=folder,
            check=False,
            env=clean_environment(**(env or {})),
        )
        assert result.returncode == code, result.stdout + result.stderr
        self.text, self.report = result.stdout, json.loads(result.stdout)

    def status(self, name):
        return next(item["status"] for item in self.report["objects"] if item["object"] == name)

    def notes(self, name):
        return " ".join(next(item["notes"] for item in self.report["objects"] if item["object"] == name))

    @property
    def left_out(self):
        return [item["object"] for item in self.report["objects"] if item["status"] == "left_out"]

    @property
    def unknown(self):
        return [item["object"] for item in self.report["objects"] if item["unknown"]]

    def read(self, name="sluice.yaml"):
        return (self.out / name).read_text()

    def check(self):
        run_sluice("rules", "check", str(self.out / "rules"))

    def start(self, sluice, port):
        """Starts the output, with its default listener on `port`."""
        broker = sluice(run=False, env={"SLUICE_NODE__DATA_DIR": "unused"})
        broker.environment["SLUICE_NODE__DATA_DIR"] = str(broker.data)
        # EMQX's default ports are the same for every test.
        broker.api = API(free_port())
        broker.environment["SLUICE_DASHBOARD__LISTENERS__HTTP__BIND"] = f"127.0.0.1:{broker.api.address}"
        broker.environment["SLUICE_LISTENERS__TCP__DEFAULT__BIND"] = f"127.0.0.1:{port}"
        broker.environment["SLUICE_LISTENERS__WS__DEFAULT__BIND"] = "127.0.0.1:0"
        broker.config, broker.port = self.out / "sluice.yaml", port
        return broker.start()


def compose(keys, image="emqx/emqx:5.8.6"):
    return {"compose.yml": f"services: {{broker: {{image: '{image}', {keys}}}}}"}


def archive(members):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        for name, content in members.items():
            data = content if isinstance(content, bytes) else content.encode()
            member = tarfile.TarInfo(f"emqx-export-2026-01-02-03-04-05.678/{name}")
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return buffer.getvalue()


def erlang(value):
    """The external format of a term. A str is an atom, bytes are a binary, and a dict is a map."""
    if isinstance(value, str):
        return bytes([119, len(value)]) + value.encode()
    if isinstance(value, int):
        if value >= 2**31:
            return bytes([110, 5, 0]) + value.to_bytes(5, "little")
        return bytes([97, value]) if value < 256 else struct.pack(">Bi", 98, value)
    if isinstance(value, dict):
        return struct.pack(">BI", 116, len(value)) + b"".join(erlang(part) for pair in value.items() for part in pair)
    if isinstance(value, bytes):
        return struct.pack(">BI", 109, len(value)) + value
    if value and isinstance(value, list) and all(isinstance(item, int) for item in value):
        return struct.pack(">BH", 107, len(value)) + bytes(value)
    items = b"".join(map(erlang, value))
    if isinstance(value, tuple):
        return bytes([104, len(value)]) + items
    return (struct.pack(">BI", 108, len(value)) if value else b"") + items + b"j"


def salted(secret):
    """The hash of a dashboard user's password or an API key's secret."""
    return b"5e1f" + hashlib.sha256(b"5e1f" + secret.encode()).digest()


def api_key(name, enable="true", extra=b"", expires="infinity", hashed=None):
    """A row of `emqx_app`. Its key is the name, and its secret `s3cret`."""
    return (name.encode(), name.encode(), hashed or salted("s3cret"), enable, extra, expires, 1_700_000_000)


def table(name, *rows, node="emqx@127.0.0.1"):
    """A Mnesia table's backup."""
    header = ("log_header", "backup_log", b"1.2", b"4.23", node, (1, 2, 3))
    terms = [header, ("schema", name, []), *((name, *row) for row in rows)]
    return b"\1\2\3\4cXM\x0b" + b"".join(
        struct.pack(">I", len(data) + 1) + b"bWLA\x83" + data for data in map(erlang, terms)
    )
