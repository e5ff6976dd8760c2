"""What robots and databases ask of a webhook: their signatures, `retry_when`, envelopes, and slow links."""

import base64
import contextlib
import hmac
import json
import socket
import threading

import pytest

from support.broker import Sluice, run_sluice
from support.mqtt import Client
from support.services import SECRET, dingtalk_signature, feishu_signature, plain, query, reply
from support.slow_link import SlowLink
from support.waiting import wait_for

CONDITIONS = {"success_when": "body.errcode = 0", "retry_when": "body.errcode = 1"}


def rule_file(name: str, **keys) -> str:
    action = {"retry": {"initial": "10ms", "max": "50ms"}, "circuit_breaker": {"open_for": "50ms"}, **keys}
    rule = {"sql": f'SELECT payload.n AS n FROM "{name}"', "actions": [{"webhook": action}]}
    return json.dumps({"version": 1, "rules": {name: rule}})


@pytest.fixture(scope="module")
def broker():
    node = Sluice(env={"SECRET": SECRET}).start()
    yield node
    try:
        node.terminate()
    finally:
        node.close()


class Hook:
    """A rule with one webhook, whose rows are all queued before the first is sent."""

    count = 0

    def __init__(self, broker: Sluice, url: str, rows=(0,), **keys):
        Hook.count += 1
        name = f"r{Hook.count}"
        self.broker = broker
        self.name = name
        self.id = f"http:{name}~1"
        self.edit(url=url, **keys)
        broker.ask("sinks pause", self.id)
        with contextlib.closing(Client(broker.port, name)) as publisher:
            publisher.publish_all(name, [json.dumps({"n": n}).encode() for n in rows], 1)
        self.wait_for(queuing=len(rows))
        broker.ask("sinks resume", self.id)

    def edit(self, **keys) -> None:
        self.broker.write_rules("hook.yaml", rule_file(self.name, **keys))
        self.broker.ask("rules reload")

    def publish(self, client_id: str, n: int) -> "Hook":
        with contextlib.closing(Client(self.broker.port, client_id)) as publisher:
            publisher.publish_all(self.name, [json.dumps({"n": n}).encode()], 1)
        return self

    def alarm(self, kind: str) -> str:
        def find() -> list[str]:
            return [one["message"] for one in self.broker.ask("alarms activated") if one["name"] == f"{kind}:{self.id}"]

        return wait_for(find, 30, lambda: self.broker.sink(self.id))[0]

    def wait_for(self, deadline: float = 30, **counters: int) -> "Hook":
        wait_for(
            lambda: counters.items() <= self.broker.sink(self.id).items(), deadline, lambda: self.broker.sink(self.id)
        )
        return self

    def deliveries(self) -> str:
        return json.dumps(self.broker.ask("sinks deliveries", self.id))

    def dead_letters(self) -> list[dict]:
        return self.broker.ctl_json("dlq", "show", "--action", self.id)


def signing(scheme: str) -> dict:
    return {"sign": {"scheme": scheme, "secret": "${env:SECRET}"}}


@pytest.mark.parametrize("path, kept", [("", {}), ("/a?x=%26&sign=old&timestamp=1", {"x": "&"})])
def test_dingtalk_signs_each_attempt_and_redirect(broker, faulty_receiver, path, kept):
    answers = [(503, {"Retry-After": "0.02"}), (307, {"Location": "/moved?y=1"}), reply(errcode=0)]
    receiver = faulty_receiver(lambda request, number: answers[min(number, 2)])
    hook = Hook(broker, receiver.url + path, follow_redirects=1, **signing("dingtalk")).wait_for(success=1)
    broker.ask("sinks test", hook.id)
    fields = [query(request) for request in receiver.seen]
    assert fields[0]["timestamp"] < fields[1]["timestamp"]
    for one, others in zip(fields, [kept, kept, {"y": "1"}, kept], strict=True):
        assert one == {**others, "timestamp": one["timestamp"], "sign": dingtalk_signature(one["timestamp"])}
    assert "sign=******" in hook.deliveries()


def test_feishu_signs_inside_an_envelope_and_before_compression(broker, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: reply(code=0, echo=plain(request).decode()))
    batch = {"max_messages": 5, "envelope": {"timestamp": 1, "rows": "${rows}"}}
    hook = Hook(broker, receiver.url, [0, "茶"], batch=batch, compress="gzip", **signing("feishu")).wait_for(success=2)
    members = json.loads(plain(receiver.seen[0]), object_pairs_hook=list)
    stamp = dict(members)["timestamp"]
    rows = [[("n", 0)], [("n", "茶")]]
    assert sorted(members) == [("rows", rows), ("sign", feishu_signature(stamp)), ("timestamp", stamp)]
    assert feishu_signature(stamp)[:20] not in hook.deliveries().replace("\\/", "/")


def test_a_body_that_cannot_take_feishu_s_signature_fails_alone(broker, faulty_receiver):
    receiver = faulty_receiver(lambda *_: reply(code=0))
    hook = Hook(broker, receiver.url, [[1], "text", {}], body="${n}", **signing("feishu")).wait_for(success=1, failed=2)
    assert [sorted(request.json) for request in receiver.seen] == [["sign", "timestamp"]]
    assert all("not a JSON object" in json.dumps(letter) for letter in hook.dead_letters())


@pytest.mark.parametrize("scheme, member", [("dingtalk", "errcode"), ("feishu", "code")])
def test_a_robot_s_error_code_is_no_success(broker, faulty_receiver, scheme, member):
    receiver = faulty_receiver(lambda _, number: reply(**{member: 310000 if number == 0 else 0}))
    Hook(broker, receiver.url, **signing(scheme)).wait_for(success=1)
    assert len(receiver.seen) == 2


@pytest.mark.parametrize(
    "scheme, covers",
    [("standard", None), ("standard", "compressed"), ("github", "compressed"), ("github", "uncompressed")],
)
def test_a_compressed_body_is_signed_in_the_forms_that_are_asked_for(broker, faulty_receiver, scheme, covers):
    receiver = faulty_receiver()
    sign = signing(scheme)["sign"] | ({"covers": covers} if covers else {})
    Hook(broker, receiver.url, compress="gzip", sign=sign).wait_for(success=1)
    request = receiver.seen[0]
    forms = {"uncompressed": plain(request), "compressed": request.body}
    bodies = [forms[covers]] if covers else list(forms.values())
    if scheme == "github":
        digest = hmac.digest(SECRET.encode(), bodies[0], "sha256")
        assert request.headers["X-Hub-Signature-256"] == f"sha256={digest.hex()}"
    else:
        prefix = f"{request.headers['Webhook-Id']}.{request.headers['Webhook-Timestamp']}.".encode()
        digests = [hmac.digest(SECRET.encode(), prefix + body, "sha256") for body in bodies]
        assert request.headers["Webhook-Signature"].split() == [f"v1,{base64.b64encode(d).decode()}" for d in digests]


def test_a_passing_error_costs_no_attempt_and_keeps_the_order(broker, faulty_receiver):
    answers = [reply(errcode=1), reply(400, errcode=1), reply(500, errcode=1), reply(403, errcode=1)] * 2
    receiver = faulty_receiver(lambda request, number: answers[number] if number < len(answers) else reply(errcode=0))
    retry = {"initial": "10ms", "max_attempts": 1, "skip_after": 2}
    Hook(broker, receiver.url, range(4), batch={"max_messages": 4}, retry=retry, **CONDITIONS).wait_for(success=4)
    assert [row["n"] for request in receiver.seen[len(answers) :] for row in request.json] == [0, 1, 2, 3]


def test_a_batch_that_may_be_stored_stays_whole_through_a_passing_error(broker, faulty_receiver):
    answers = [504] + [reply(errcode=1)] * 6
    receiver = faulty_receiver(lambda request, number: answers[number] if number < len(answers) else reply(errcode=0))
    Hook(broker, receiver.url, range(4), batch={"max_messages": 4}, **CONDITIONS).wait_for(success=4)
    assert len({request.headers["Webhook-Id"] for request in receiver.seen}) == 1


def decline_negative(request, _):
    rows = request.json if isinstance(request.json, list) else [request.json]
    return reply(errcode=int(any(row["n"] < 0 for row in rows)))


@pytest.mark.parametrize("order, bad, good", [("none", {0, 7, 8, 40}, 60), ("client", {40}, 40)])
def test_rows_that_always_meet_retry_when_are_isolated_and_named(broker, faulty_receiver, order, bad, good):
    receiver = faulty_receiver(decline_negative)
    rows = [-1 if n in bad else n for n in range(64)]
    hook = Hook(broker, receiver.url, rows, batch={"max_messages": 64}, order=order, **CONDITIONS)
    hook.wait_for(success=good, failed=0)

    def rows_declined_alone() -> int:
        ids = [request.headers["Webhook-Id"] for request in receiver.seen if request.json == [{"n": -1}]]
        return sum(ids.count(one) > 1 for one in set(ids))

    # Only a success that follows a row's own failure shows that the row is at fault.
    wait_for(lambda: rows_declined_alone() == len(bad))
    hook.publish("other", 1).wait_for(success=good + 1)
    hook.alarm("row_stuck")
    assert broker.ask("sinks show", hook.id)["status"] == "connected"
    wait_for(lambda: broker.ctl("actions", "skip", hook.id, check=False) and broker.sink(hook.id)["failed"] == len(bad))
    hook.wait_for(success=65 - len(bad))


def test_rows_that_always_meet_retry_when_delay_no_other_client(broker, faulty_receiver):
    receiver = faulty_receiver(decline_negative)
    keys = {"retry": {"initial": "1ms", "multiplier": 100}, "circuit_breaker": {"open_for": "1h"}, **CONDITIONS}
    hook = Hook(broker, receiver.url, [-1], **keys).publish("bad1", -1).publish("bad2", -1)
    wait_for(lambda: len(receiver.seen) >= 10)
    for number in range(50):
        hook.publish("good", number).wait_for(success=number + 1)
    # They get neither a request for each success, nor do they become dead letters.
    assert len(receiver.seen) < 100 and broker.sink(hook.id)["failed"] == 0


def test_a_throttling_service_gets_probes_and_loses_no_row(broker, faulty_receiver):
    # After each ten rows it declines requests until 20 have come.
    receiver = faulty_receiver(lambda request, number: reply(errcode=int(number % 30 >= 10)))
    retry = {"initial": "5ms", "max_attempts": 1}
    keys = {"order": "none", "retry": retry, "circuit_breaker": {"open_for": "20ms"}, **CONDITIONS}
    Hook(broker, receiver.url, range(40), **keys).wait_for(success=40, failed=0)
    closed = faulty_receiver(lambda *_: reply(errcode=1))
    hook = Hook(broker, closed.url, range(200), **keys | {"circuit_breaker": {"open_for": "1h"}})
    assert "errcode 1" in hook.alarm("action")
    assert len(closed.seen) < 30


def test_refusals_are_shown_while_a_batch_is_halved(broker, faulty_receiver):
    done = threading.Event()
    receiver = faulty_receiver(lambda request, number: (number < 20 or done.wait(30)) and 400)
    hook = Hook(broker, receiver.url, range(64), batch={"max_messages": 64})
    try:
        assert "HTTP status 400" in hook.alarm("rows_refused")
        assert 3 <= broker.sink(hook.id)["failed"] < 64
    finally:
        done.set()
    hook.wait_for(failed=64)


def test_an_edit_keeps_the_spacing_of_the_rate_limit(broker, faulty_receiver):
    receiver = faulty_receiver()
    hook = Hook(broker, receiver.url, range(3), rate_limit="1/h").wait_for(success=1)
    hook.edit(url=receiver.url, rate_limit="1/h", body="edited")
    broker.ask("sinks test", hook.id)
    hook.edit(url=receiver.url, rate_limit="100/s", body="faster")
    wait_for(lambda: len(receiver.seen) == 4)
    assert [request.body for request in receiver.seen[1:]] == [b"edited", b"faster", b"faster"]


def test_a_lasting_error_refuses_only_its_row_and_the_envelope_stays(broker, faulty_receiver):
    def answer(request, _):
        return reply(errcode=2, errmsg=f"no\n{SECRET}") if {"n": 2} in request.json["all"] else reply(errcode=0)

    receiver = faulty_receiver(answer)
    batch = {"max_messages": 4, "envelope": '{"all": [${rows}]}'}
    hook = Hook(broker, receiver.url, range(4), batch=batch, **CONDITIONS, **signing("github"))
    hook.wait_for(success=3, failed=1)
    assert [[row["n"] for row in r.json["all"]] for r in receiver.seen] == [[0, 1, 2, 3], [0, 1], [2, 3], [2], [3]]
    assert "errcode 2, errmsg no ******" in json.dumps(hook.dead_letters())


@pytest.mark.parametrize(
    "conditions, first, counter",
    [
        ({"retry_when": "body.errcode = 1"}, reply(errcode=1), "retried"),
        ({"retry_when": "body.errcode = 1"}, (200, {}, b"ok"), "success"),
        (CONDITIONS, reply(503, errcode=2), "retried"),
        (CONDITIONS, reply(410, errcode=2), "failed"),
        ({**CONDITIONS, "retry_when": "1 div body.errcode = 1"}, reply(errcode="a"), "retried"),
        ({"success_when": "body.errcode = 0"}, reply(errcode=2), "retried"),
    ],
)
def test_what_the_conditions_mean_alone_and_for_other_statuses(broker, faulty_receiver, conditions, first, counter):
    receiver = faulty_receiver(lambda request, number: reply(errcode=0) if number else first)
    Hook(broker, receiver.url, **conditions).wait_for(**{counter: 1}, queuing=0, inflight=0)
    assert len(receiver.seen) == 1 + (counter == "retried")


def test_an_envelope_counts_towards_max_bytes(broker, faulty_receiver):
    receiver = faulty_receiver()
    batch = {"max_messages": 100, "max_bytes": "2KB", "envelope": {"pad": "x" * 1000, "rows": "${rows}"}}
    Hook(broker, receiver.url, ["y" * 300] * 9, batch=batch, idempotency_parameter="id").wait_for(success=9)
    assert 1600 < max(len(request.body) for request in receiver.seen) <= 2048
    assert all(query(request) == {"id": request.headers["Webhook-Id"]} for request in receiver.seen)


def test_an_envelope_needs_no_batches(broker, faulty_receiver):
    receiver = faulty_receiver()
    batch = {"format": "ndjson", "envelope": "n\n${rows}"}
    Hook(broker, receiver.url, [7], body="${n}", headers={"content-type": "text/csv"}, batch=batch).wait_for(success=1)
    assert receiver.seen[0].body == b"n\n7\n"


def test_keys_that_cannot_work_are_refused(tmp_path):
    cases = [
        ({"batch": {"envelope": {"a": 1}}}, "exactly once"),
        ({"batch": {"envelope": ["${rows}", "${rows}"]}}, "exactly once"),
        ({"batch": {"envelope": {"a": "${rows}", "b": "${n}"}}}, "its only placeholder"),
        ({"batch": {"envelope": {"a": "all ${rows}"}}}, "it is not JSON"),
        ({"batch": {"envelope": {"a": "${rows}"}, "format": "ndjson"}}, "lines cannot be a JSON value"),
        ({"batch": {"envelope": {"a": "${rows}", "b": "x" * 1024}, "max_bytes": "1KB"}}, "no room for rows"),
        ({"batch": {"envelope": {"a": "${rows}"}}, "method": "get"}, "cannot have an envelope"),
        ({**signing("feishu"), "batch": {"max_messages": 2}}, "one JSON object"),
        ({**signing("feishu"), "method": "get"}, "one JSON object"),
        ({"sign": {**signing("dingtalk")["sign"], "previous_secret": "${env:SECRET}"}}, "carries one signature"),
        ({"sign": {"secret": "whsk_AAAA"}}, "Ed25519"),
        ({"retry_when": "body.errcode ="}, "retry_when: "),
    ]
    for number, (keys, _) in enumerate(cases):
        (tmp_path / f"r{number}.yaml").write_text(rule_file(f"r{number}", url="http://127.0.0.1:1", **keys))
    result = run_sluice("rules", "check", str(tmp_path), check=False, env={"SECRET": SECRET})
    lines = (result.stdout + result.stderr).splitlines()
    for number, (_, message) in enumerate(cases):
        assert any(f"r{number}.yaml" in line and "error" in line and message in line for line in lines), lines


def test_one_signature_of_a_compressed_body_gets_a_warning(tmp_path):
    (tmp_path / "r.yaml").write_text(rule_file("r", url="http://127.0.0.1:1", compress="gzip", **signing("github")))
    assert "before it is compressed" in run_sluice("rules", "check", str(tmp_path), env={"SECRET": SECRET}).stderr


@pytest.mark.parametrize(
    "rate, keys", [(125_000, {"timeout": {"total": "3s"}}), pytest.param(25_000, {}, marks=pytest.mark.soak)]
)
def test_a_batch_that_outlasts_the_timeout_on_a_slow_link_is_sent_once(broker, faulty_receiver, rate, keys):
    receiver = faulty_receiver()
    with contextlib.closing(SlowLink(receiver.port, rate)) as link:
        hook = Hook(broker, f"http://127.0.0.1:{link.port}", ["x" * 100_000] * 10, batch={"max_messages": 10}, **keys)
        hook.wait_for(90, success=10, retried=0)
    assert [len(request.json) for request in receiver.seen] == [10]


def test_a_slow_link_finishes_although_buffers_hide_its_progress(broker, faulty_receiver):
    # The whole body leaves at once, and takes five timeouts to arrive.
    receiver = faulty_receiver()
    with contextlib.closing(SlowLink(receiver.port, 60_000, buffer=1 << 20)) as link:
        url = f"http://127.0.0.1:{link.port}"
        hook = Hook(broker, url, ["x" * 60_000] * 3, timeout={"total": "200ms"}).wait_for(success=3)
    assert broker.sink(hook.id)["retried"] <= 4


@pytest.mark.parametrize("behaviour", ["reads nothing", "hangs", "trickles"])
def test_a_large_request_still_times_out(broker, behaviour):
    done = threading.Event()

    def serve(listener):
        with contextlib.suppress(OSError), listener.accept()[0] as connection:
            while behaviour != "reads nothing" and not connection.recv(1 << 20).endswith(b'"}'):
                pass
            if behaviour == "trickles":
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n")
                while not done.wait(0.02):
                    connection.sendall(b" ")
            done.wait()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        keys = {"timeout": {"total": "500ms"}, "retry": {"max_attempts": 1}, **CONDITIONS}
        try:
            hook = Hook(broker, url, ["x" * 500_000], **keys).wait_for(failed=1)
        finally:
            done.set()
    assert "Timeout was reached" in hook.deliveries()
