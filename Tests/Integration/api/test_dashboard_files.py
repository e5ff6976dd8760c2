"""The dashboard's files, as the API's listeners serve them."""

import contextlib
import gzip
from pathlib import Path

import pytest

from support.api import API, brokers, serve

FOLDER = Path(__file__).parents[3] / "Dashboard"
TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}
FILES = sorted(path for path in FOLDER.rglob("*") if path.suffix in TYPES)
POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
)


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start)


def fetch(node, path, headers=None, method="GET"):
    """The status, the headers and the body, without a credential."""
    api = node.api.using(None)
    with contextlib.closing(api.connect()) as connection:
        response = api.send(connection, method, path, headers=headers)
        return response.status, response.headers, response.read()


def test_every_file_is_served_byte_for_byte(node):
    assert FOLDER / "index.html" in FILES
    for file in FILES:
        path = f"/{file.relative_to(FOLDER)}"
        status, headers, body = fetch(node, path)
        assert (status, headers.get_content_type()) == (200, TYPES[file.suffix]), path
        assert body == file.read_bytes(), f"{path} has changed since the build"
        assert gzip.decompress(fetch(node, path, {"Accept-Encoding": "gzip, br"})[2]) == body
    assert fetch(node, "/")[2] == (FOLDER / "index.html").read_bytes()


def test_the_headers_restrict_the_page_and_the_api(node):
    _, headers, _ = fetch(node, "/")
    assert headers["Content-Security-Policy"] == POLICY
    assert (headers["Referrer-Policy"], headers["X-Content-Type-Options"]) == ("no-referrer", "nosniff")
    assert (headers["Cache-Control"], headers["Vary"]) == ("no-cache", "Accept-Encoding")
    status, headers, _ = fetch(node, "/api/v5/stats", {"Authorization": "Bearer x"})
    assert (status, headers["WWW-Authenticate"], headers["Cache-Control"]) == (401, "Bearer", "no-store")
    assert headers["Content-Security-Policy"] == "default-src 'none'; frame-ancestors 'none'"


@pytest.mark.parametrize(
    "accepted, encoding",
    [("gzip", "gzip"), ("br, GZIP; q=0.5", "gzip"), ("*", "gzip"), ("gzip;q=0, *", None), ("br", None), ("", None)],
)
def test_gzip_is_used_only_when_accepted(node, accepted, encoding):
    assert fetch(node, "/", {"Accept-Encoding": accepted})[1]["Content-Encoding"] == encoding


def test_an_unchanged_file_is_not_sent_again(node):
    _, headers, body = fetch(node, "/app.js")
    for known in (headers["ETag"], f'"other", {headers["ETag"]}'):
        status, again, empty = fetch(node, "/app.js", {"If-None-Match": known})
        assert (status, again["ETag"], again["Content-Length"], empty) == (304, headers["ETag"], None, b"")
    assert fetch(node, "/", {"If-None-Match": headers["ETag"]})[0] == 200
    status, head, empty = fetch(node, "/app.js", method="HEAD")
    assert (status, int(head["Content-Length"]), empty) == (200, len(body), b"")


def test_nothing_else_is_served(node):
    for path in ("/types.js", "/missing.js", "/app.js/", "/screens"):
        assert fetch(node, path)[0] == 404, path
    status, headers, _ = fetch(node, "/", method="POST")
    assert (status, headers["Allow"]) == (405, "GET, HEAD")
    assert API(node.data / "sluice.sock").request("GET", "/").status == 404
