"""Nodes that serve the REST API, and a client for it."""

import base64
import contextlib
import http.client
import json
import ssl
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from .broker import Sluice, free_port, merge
from .cluster import KEEPING, TOLERANT, starter, wait_for_nodes
from .operations import UnixConnection
from .waiting import HANG_TIMEOUT

ROLES = ("administrator", "viewer", "publisher")
PASSWORD = "correct horse"
MASK = "******"


def secret(role: str) -> str:
    """The secret of the bootstrap key that is named after a role."""
    return f"{role}-s3cret"


def basic(key: str, key_secret: str) -> str:
    return "Basic " + base64.b64encode(f"{key}:{key_secret}".encode()).decode()


@dataclass
class Reply:
    status: int
    headers: http.client.HTTPMessage
    text: str

    @property
    def value(self) -> Any:
        is_json = self.text and self.headers.get_content_type() == "application/json"
        return json.loads(self.text) if is_json else self.text


@dataclass(frozen=True)
class API:
    """One caller of one node. A path is below /api/v5, unless it begins with a slash.

    `get`, `post`, `put` and `delete` check the status and return the body.
    """

    address: int | Path
    authorization: str | None = None
    tls: ssl.SSLContext | None = None

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://127.0.0.1:{self.address}"

    def using(self, authorization: str | None) -> "API":
        return replace(self, authorization=authorization)

    def role(self, role: str) -> "API":
        return self.using(basic(role, secret(role)))

    def login(self, username: str, password: str = PASSWORD) -> "API":
        session = self.using(None).post("login", {"username": username, "password": password})
        return self.using("Bearer " + session["token"])

    def connect(self) -> http.client.HTTPConnection:
        if isinstance(self.address, Path):
            return UnixConnection(self.address)
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", self.address, timeout=HANG_TIMEOUT, context=self.tls)
        return http.client.HTTPConnection("127.0.0.1", self.address, timeout=HANG_TIMEOUT)

    def send(self, connection, method, path, body=None, headers=None, **query) -> http.client.HTTPResponse:
        # EMQX's callers send this content type with GET and DELETE too.
        headers = {"Content-Type": "application/json", **(headers or {})}
        if self.authorization:
            headers["Authorization"] = self.authorization
        target = path if path.startswith("/") else f"/api/v5/{path}"
        if query:
            target += "?" + urlencode(query, doseq=True)
        connection.request(method, target, body if isinstance(body, bytes | None) else json.dumps(body), headers)
        return connection.getresponse()

    def request(self, method: str, path: str, body: Any = None, **options: Any) -> Reply:
        with contextlib.closing(self.connect()) as connection:
            response = self.send(connection, method, path, body, **options)
            return Reply(response.status, response.headers, response.read().decode())

    def expect(self, status: int, method: str, path: str, body: Any = None, **options: Any) -> Any:
        reply = self.request(method, path, body, **options)
        assert reply.status == status, f"{method} {path}: {reply.status}, not {status}: {reply.text}"
        return reply.value

    def get(self, path: str, **query: Any) -> Any:
        return self.expect(200, "GET", path, **query)

    def post(self, path: str, body: Any = None, status: int = 200) -> Any:
        return self.expect(status, "POST", path, body)

    def put(self, path: str, body: Any = None, status: int = 200) -> Any:
        return self.expect(status, "PUT", path, body)

    def delete(self, path: str, **query: Any) -> None:
        self.expect(204, "DELETE", path, **query)

    def error(self, method: str, path: str, body: Any = None, **options: Any) -> tuple[int, str | None]:
        """The status, and the error code if there is one."""
        reply = self.request(method, path, body, **options)
        return reply.status, reply.value.get("code") if isinstance(reply.value, dict) else None

    def pages(self, path: str, **query: Any) -> list[list]:
        """Follows `meta.cursor` to the end."""
        pages = [self.get(path, **query)]
        while pages[-1]["meta"]["hasnext"]:
            assert len(pages) < 100, "the cursor does not advance"
            pages.append(self.get(path, cursor=pages[-1]["meta"]["cursor"], **query))
        return [page["data"] for page in pages]

    def publish(self, topic: str, payload: str, **members: Any) -> None:
        reply = self.request("POST", "publish", {"topic": topic, "payload": payload, **members})
        assert reply.status in (200, 202), reply.text


class Tail:
    """An open live tail. It is subscribed when the constructor returns."""

    def __init__(self, api: API, topic: str):
        self.connection = api.connect()
        self.response = api.send(self.connection, "GET", "sse/subscribe", topic=topic)
        assert (self.response.status, self.response.headers.get_content_type()) == (200, "text/event-stream")
        assert self.response.readline() == b":\n"

    def events(self):
        """Until the stream ends. The node's heartbeats, one a second, bound the wait for each event."""
        heartbeats = 0
        while line := self.response.readline():
            heartbeats += line == b":\n"
            assert heartbeats < HANG_TIMEOUT, "neither an event nor the end of the stream came"
            if line.startswith(b"data: "):
                heartbeats = 0
                yield json.loads(line.removeprefix(b"data: "))

    def close(self) -> None:
        self.response.close()
        self.connection.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


def serve(start: Any, *arguments: str, config: dict | None = None, **options: Any) -> Any:
    """Starts a node with the API and one key per role. Its `api` is the administrator's client.

    `start` is the fixture `sluice` or `cluster`.
    """
    port = free_port()
    settings = {"dashboard": {"listeners": {"http": {"bind": f"127.0.0.1:{port}"}}}}
    settings["api_key"] = {"bootstrap_file": "keys.txt"}
    node = start(*arguments, config=merge(settings, config or {}), run=False, **options)
    (node.folder / "keys.txt").write_text("".join(f"{role}:{secret(role)}:{role}\n" for role in ROLES))
    node.api = API(port).role("administrator")
    return node.start()


def serve_cluster(cluster: Any, config: dict | None = None, **options: Any) -> list:
    """Three cores, n1 to n3."""
    nodes = [serve(cluster, name, config=merge(KEEPING, config or {}), **options) for name in ("n1", "n2", "n3")]
    for node in nodes[1:]:
        node.ask("cluster join", nodes[0].mesh, timeout=60)
    wait_for_nodes(nodes, len(nodes))
    return nodes


@contextlib.contextmanager
def brokers():
    """What the fixture `sluice` does, for fixtures of a wider scope."""
    started = []

    def start(*arguments, run=True, **options):
        started.append(Sluice(*arguments, **options))
        return started[-1].start() if run else started[-1]

    try:
        yield start
        for broker in started:
            broker.terminate()
    finally:
        for broker in started:
            broker.close()


@contextlib.contextmanager
def shared_cluster(**options):
    with brokers() as start:
        yield serve_cluster(starter(start, TOLERANT), **options)
