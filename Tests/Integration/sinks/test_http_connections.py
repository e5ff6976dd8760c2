"""Every request of a sink is counted, and a dead connection costs one attempt."""

import ctypes
import http.server
import json
import re
import threading

import pytest

from support.certificates import server_context
from support.http_receiver import HTTP2Behaviour
from support.servers import FAST
from support.waiting import wait_for


def rules(kind, keys):
    rule = {"sql": 'SELECT payload.n AS n FROM "t"', "actions": [{kind: FAST | keys}]}
    return {"r.yaml": json.dumps({"version": 1, "rules": {"r": rule}})}


def send(node, publisher, numbers):
    """Returns the sink's counters once the rows have ended."""

    def counters():
        found = node.ask("sinks show", "r")["metrics"]
        return found["success"] + found["failed"] == numbers.stop and found

    publisher.publish_all("t", [json.dumps({"n": n}) for n in numbers], 1)
    return wait_for(counters, 30)


def number(request):
    return int(request.path.rpartition("/")[2])


@pytest.fixture
def hook(faulty_receiver, certificates):
    """Returns a receiver, and the keys of an action that sends one row at a time, with its number in the path."""

    def start(protocol, fault=None, **options):
        context = server_context(certificates) if protocol == "h2" else None
        if context:
            context.set_alpn_protocols(["h2"])
        receiver = faulty_receiver(fault, tls=context, **options)
        keys = {"url": receiver.url + "/${n}", "order": "total", "method": "get" if protocol == "get" else "post"}
        if context:
            keys |= {"http_version": "2", "ssl": {"cacertfile": str(certificates / "ca.pem")}}
        return receiver, keys

    return start


@pytest.mark.parametrize("end", ["close", "abort"])
@pytest.mark.parametrize("protocol", ["post", "get", "h2"])
@pytest.mark.parametrize(
    ("retry", "attempts"), [({"max_attempts": 1}, 1), ({"on_network_error": False}, 1), ({"max_attempts": 2}, 2)]
)
def test_a_receiver_that_dies_on_a_row_gets_it_once_per_attempt(sluice, client, hook, protocol, end, retry, attempts):
    receiver, keys = hook(protocol, lambda request, _: end if number(request) % 2 else None)
    node = sluice(rules=rules("webhook", keys | {"retry": retry | {"initial": "5ms", "max": "20ms"}}))
    # libcurl 7.88 treats a handle's sixth dead connection differently.
    counters = send(node, client(node), range(16))
    assert [number(one) for one in receiver.seen] == [n for n in range(16) for _ in range(attempts if n % 2 else 1)]
    assert (counters["failed"], counters["retried"]) == (8, 8 * (attempts - 1))


def test_a_stream_that_goaway_refuses_costs_no_attempt(sluice, client, hook):
    libcurl = ctypes.CDLL("libcurl.so.4")
    libcurl.curl_version.restype = ctypes.c_char_p
    if tuple(map(int, re.search(rb"libcurl/(\d+)\.(\d+)", libcurl.curl_version()).groups())) < (8, 10):
        pytest.skip("libcurl before 8.10 does not show that a stream was refused")
    receiver, keys = hook("h2", http2=HTTP2Behaviour(requests_per_connection=25))
    node = sluice(rules=rules("webhook", keys | {"order": "none", "retry": {"max_attempts": 1}}))
    assert send(node, client(node), range(200))["failed"] == 0
    assert sorted(map(number, receiver.seen)) == list(range(200))


class ForgetfulHandler(http.server.BaseHTTPRequestHandler):
    """Answers four requests together. Their connections are dead from then on, as after a firewall's timeout."""

    protocol_version = "HTTP/1.1"
    is_dead = False

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        if self.is_dead:
            self.close_connection = True
            if self.server.is_silent:
                self.rfile.read()
            return
        if next(self.server.first_requests, False):
            self.server.together.wait(20)
            self.is_dead = True
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.mark.parametrize("is_silent", [True, False], ids=["silent", "closing"])
def test_a_retry_does_not_take_the_next_dead_connection(sluice, client, is_silent):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), ForgetfulHandler) as server:
        server.is_silent, server.together, server.first_requests = is_silent, threading.Barrier(4), iter([True] * 4)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        keys = {"url": f"http://127.0.0.1:{server.server_port}", "order": "none", "timeout": {"total": "2s"}}
        node = sluice(rules=rules("webhook", keys))
        publisher = client(node)
        send(node, publisher, range(4))
        counters = send(node, publisher, range(4, 5))
        server.shutdown()
        assert (counters["success"], counters["retried"]) == (5, 1)
