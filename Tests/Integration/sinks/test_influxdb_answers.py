"""The influxdb action against a mock with the answers of InfluxDB 2 and 3, and of what may stand before them."""

import json
import ssl
import time

import pytest

from support.api import serve
from support.processes import PASSWORD, ServerProcess
from support.servers import full_batches, letters, rule_file, wait_for_alarm, wait_for_counters

SINK = "influxdb:out~1"
LOGIN = {"org": "my org", "bucket": "a&b/c", "token": "${env:DATABASE_PASSWORD}"}


def answer(status, headers=None, **body):
    return status, headers or {}, json.dumps(body).encode()


def lines(request):
    return request.body.decode().splitlines()


def values(receiver):
    return [line.split('"')[1] for request in receiver.accepted for line in lines(request)]


@pytest.fixture
def start(sluice):
    def start(receiver, **keys):
        action = {"server": receiver.url, "write_syntax": 'm v="${payload}"', **LOGIN, **keys}
        return sluice(rules=rule_file("influxdb", action), env=ServerProcess.environment)

    return start


def publish_backlog(broker, publisher, payloads):
    broker.ask("sinks pause", SINK)
    publisher.publish_all("in/a", payloads, 1)
    broker.ask("sinks resume", SINK)


def unparsable_in_2(bad):
    return answer(400, code="invalid", message="\n".join(f"unable to parse '{line}': invalid" for _, line in bad))


def partial_in_2(bad):
    cause = f"invalid tag key: input tag on measurement is invalid dropped={len(bad)}"
    return answer(
        422, code="unprocessable entity", message=f"failure writing points to database: partial write: {cause}"
    )


def partial_in_3(bad):
    data = [{"original_line": line[:20], "line_number": n, "error_message": "invalid column type"} for n, line in bad]
    return answer(400, error="partial write of line protocol occurred", data=data)


def first_in_3(bad):
    data = {"original_line": bad[0][1][:20], "line_number": bad[0][0], "error_message": "invalid column type"}
    return answer(400, error="parsing failed for write_lp endpoint", data=data)


def test_the_refusals_of_versions_2_and_3_blame_only_their_rows(start, client, faulty_receiver):
    def judge(request, _):
        bad = [(n, line) for n, line in enumerate(lines(request), 1) if "bad" in line]
        return refuse(bad) if bad else 204

    receiver = faulty_receiver(judge)
    broker = start(receiver, batch=full_batches(100))
    publisher, stored, failed = client(broker), [], 0
    for refuse, most in ((unparsable_in_2, 2), (partial_in_3, 2), (first_in_3, 4), (partial_in_2, 60)):
        payloads = ["bad" if n in (0, 30, 31) else f"{refuse.__name__} {n}" for n in range(100)]
        before = len(receiver.seen)
        publish_backlog(broker, publisher, payloads)
        stored, failed = stored + [payload for payload in payloads if payload != "bad"], failed + 3
        wait_for_counters(broker, SINK, success=len(stored), failed=failed)
        assert len(receiver.seen) - before <= most
    assert list(dict.fromkeys(reversed(values(receiver))))[::-1] == stored
    assert not any("bad" in letter["error"] for letter in letters(broker, failed))
    # A server that names one line at a time, and refuses all.
    refuse = first_in_3
    publish_backlog(broker, publisher, ["bad"] * 100)
    wait_for_alarm(broker, SINK, "HTTP status 400")
    assert broker.sink(SINK)["failed"] == failed


class Version3:
    """The routes of InfluxDB 3.10. `v` is a float, and a line with "wide" has too many columns."""

    CONFLICT = (
        "invalid column type for column 'v', expected iox::column_type::field::float, "
        "got iox::column_type::field::string"
    )

    def __init__(self, own_route: int | str | None) -> None:
        self.own_route = own_route
        self.stored: list[str] = []
        self.flushes = 0

    def __call__(self, request, _: int) -> int | str | tuple:
        causes = [self.CONFLICT if '"' in line else "wide" in line and "too many columns" for line in lines(request)]
        bad = [{"line_number": n, "error_message": cause} for n, cause in enumerate(causes, 1) if cause]
        if request.path.startswith("/api/v3/"):
            if self.own_route:
                return self.own_route
        elif bad and request.path.startswith("/write"):
            return answer(400, error="line protocol parsing error", data=bad[0])
        elif bad:
            return answer(400, message=f"write buffer error: line protocol parse failed: {bad[0]['error_message']}")
        self.flushes += 1
        self.stored += [line.split()[1] for line, cause in zip(lines(request), causes, strict=True) if not cause]
        return answer(400, error="partial write of line protocol occurred", data=bad) if bad else 204


@pytest.mark.parametrize(
    ("login", "own_route", "requests"),
    [(LOGIN, None, 2), ({"database": "a&b/c"}, None, 2), (LOGIN, 403, 3), ({"database": "a&b/c"}, "reset", 13)],
)
def test_bad_rows_cost_version_3_one_flush(sluice, client, faulty_receiver, login, own_route, requests):
    server = Version3(own_route)
    receiver = faulty_receiver(server)
    action = {"server": receiver.url, "write_syntax": "m,t=${payload.t} v=${payload.v}", "batch": full_batches(200)}
    broker = sluice(rules=rule_file("influxdb", action | login), env=ServerProcess.environment)
    # Only the route of version 2 does not show which line has another fault.
    wide = range(0) if login == LOGIN and own_route else range(1, 200, 25)
    rows = [{"t": "wide" if n in wide else "a", "v": "N/A" if n % 5 == 0 else n} for n in range(200)]
    publish_backlog(broker, client(broker), [json.dumps(row) for row in rows])
    good = [f"v={n}" for n in range(200) if n % 5 and n not in wide]
    wait_for_counters(broker, SINK, success=len(good), failed=200 - len(good))
    assert (server.stored, server.flushes) == (good, 1)
    assert len(receiver.seen) <= requests
    assert receiver.seen[1].path == "/api/v3/write_lp?db=a%26b%2Fc&precision=nanosecond&accept_partial=true"


def test_rows_that_overwrite_each_other_are_counted_and_bad_ones_still_fail(start, client, faulty_receiver):
    def judge(request, _):
        bad = [(n, line) for n, line in enumerate(lines(request), 1) if "bad" in line]
        return unparsable_in_2(bad) if bad else 204

    broker = start(faulty_receiver(judge), write_syntax='m v="${payload}" 1767225600000', batch={"max_messages": 1})
    publish_backlog(broker, client(broker), ["bad", "good"] * 20)
    wait_for_counters(broker, SINK, success=20, failed=20, unaffected=19)
    wait_for_alarm(broker, "rows_unaffected")


def test_only_influxdbs_answer_is_a_success_and_no_other_makes_a_dead_letter(start, client, faulty_receiver):
    current, elsewhere = [], faulty_receiver(lambda *_: 204)
    receiver = faulty_receiver(lambda *_: current[-1])
    broker = start(receiver, server=receiver.url + "/influx/")
    faults = {
        "not InfluxDB's answer": (200, {}, b"<html>Please log in</html>"),
        "a redirect is not followed": (307, {"Location": elsewhere.url}),
        "check token": answer(401, code="unauthorized", message=f"Token {PASSWORD} is invalid"),
        "the token may not write": answer(403, code="forbidden", message="insufficient permissions for write"),
        "bucket or the organization does not exist": answer(404, code="not found", message='bucket "a" not found'),
        "no such write API": (404, {}, b"404 page not found"),
        "HTTP status 500: timeout": answer(500, code="internal error", message="unexpected error: timeout"),
        "HTTP status 502": 502,
        "HTTP status 413": 413,
    }
    for cause, fault in faults.items():
        current.append(fault)
        if len(current) == 1:
            publish_backlog(broker, client(broker), [str(n) for n in range(12)])
        wait_for_alarm(broker, SINK, cause)
    receiver.accepted.clear()
    current.append(204)
    wait_for_counters(broker, SINK, success=12, failed=0)
    assert set(values(receiver)) == {str(n) for n in range(12)} and not elsewhere.seen
    assert {(request.path, request.headers["Authorization"]) for request in receiver.seen} == {
        ("/influx/api/v2/write?org=my%20org&bucket=a%26b%2Fc", f"Token {PASSWORD}")
    }
    assert PASSWORD not in broker.output + json.dumps(broker.ask("sinks deliveries", SINK))


def test_retry_after_is_respected(start, client, faulty_receiver):
    times = []

    def judge(_, number):
        times.append(time.monotonic())
        return ((429, 503)[number], {"Retry-After": "0.5"}) if number < 2 else 204

    broker = start(faulty_receiver(judge))
    client(broker).publish("in/a", "1", qos=1)
    wait_for_counters(broker, SINK, success=1, failed=0)
    assert len(times) == 3 and min(times[1] - times[0], times[2] - times[1]) >= 0.5


def test_version_3_is_recognised_over_tls_and_tested_without_a_point(
    sluice, start, client, faulty_receiver, certificates
):
    def judge(request, _):
        if request.path == "/ping":
            return 200, {"X-Influxdb-Build": "Core"}, b"{}"
        return 204 if request.body else (400, {}, b"incoming write was empty")

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates / "server.pem", certificates / "server.key")
    receiver = faulty_receiver(judge, tls=context)
    trust = {"cacertfile": str(certificates / "ca.pem")}
    api = serve(sluice).api
    connector = {"type": "influxdb", "name": "c", "server": receiver.url, "parameters": LOGIN | {"token": PASSWORD}}
    assert "certificate" in api.post("connectors_probe", connector, status=400)["message"]
    api.post("connectors_probe", connector | {"ssl": {"verify": "verify_none"}}, status=204)
    assert [request.body for request in receiver.seen] == [b""]
    broker = start(receiver, server=f"127.0.0.1:{receiver.port}", ssl=trust | {"enable": True})
    client(broker).publish("in/a", "two\nlines", qos=1)
    wait_for_counters(broker, SINK, success=1)
    assert receiver.accepted[-1].body.startswith(b'm v="two\nlines" ')
