"""What receivers ask of a webhook, and how their responses are judged."""

import gzip
import hmac
import json

import pytest
from standardwebhooks import Webhook

from support.waiting import holds_for, wait_for

OLD_SECRET, NEW_SECRET = "whsec_b2xkLXNlY3JldC1vbGQtc2VjcmV0", "whsec_bmV3LXNlY3JldC1uZXctc2VjcmV0"


@pytest.fixture
def send(sluice, client):
    """Starts a broker with one inline webhook, and publishes rows to it."""

    def start(url, count=1, **keys):
        rules = {
            "version": 1,
            "rules": {
                "r": {
                    "sql": 'SELECT payload.n AS n FROM "t"',
                    "actions": [{"webhook": {"url": url, "retry": {"initial": "20ms", "max": "100ms"}, **keys}}],
                }
            },
        }
        broker = sluice(rules={"r.yaml": json.dumps(rules)}, env={"OLD": OLD_SECRET, "NEW": NEW_SECRET})
        client(broker).publish_all("t", [b'{"n":%d}' % n for n in range(count)], 1)
        return broker

    return start


def wait_for_counter(broker, name, value):
    wait_for(
        lambda: broker.sink("http:r~1")[name] == value, 15, lambda: f"{name} = {value} in {broker.sink('http:r~1')}"
    )


def test_both_secrets_verify_during_a_rotation(send, faulty_receiver):
    receiver = faulty_receiver()
    wait_for_counter(send(receiver.url, sign={"secret": "${env:NEW}", "previous_secret": "${env:OLD}"}), "success", 1)
    for secret in (OLD_SECRET, NEW_SECRET):
        assert Webhook(secret).verify(receiver.seen[0].body, receiver.seen[0].headers) == {"n": 0}


def test_the_github_scheme_signs_the_body(send, faulty_receiver):
    receiver = faulty_receiver()
    wait_for_counter(send(receiver.url, sign={"scheme": "github", "secret": "${env:NEW}"}), "success", 1)
    request = receiver.seen[0]
    assert (
        request.headers["X-Hub-Signature-256"]
        == "sha256=" + hmac.new(NEW_SECRET.encode(), request.body, "sha256").hexdigest()
    )


def test_a_configured_idempotency_key_wins(send, faulty_receiver):
    receiver = faulty_receiver()
    wait_for_counter(send(receiver.url, headers={"idempotency-key": "row-${n}"}), "success", 1)
    assert receiver.seen[0].headers["Idempotency-Key"] == "row-0"


@pytest.mark.parametrize("statuses, counter", [([409], "failed"), ([503, 409, 200], "success")])
def test_a_conflict_is_retried_only_on_a_retry(send, faulty_receiver, statuses, counter):
    receiver = faulty_receiver(lambda request, number: statuses[number])
    wait_for_counter(send(receiver.url), counter, 1)
    assert len(receiver.seen) == len(statuses)


@pytest.mark.parametrize("follows", [True, False])
def test_a_redirect_keeps_method_and_body_if_it_is_followed(send, faulty_receiver, follows):
    receiver = faulty_receiver(lambda request, _: (301, {"Location": "/a/"}) if request.path == "/a" else None)
    broker = send(receiver.url + "/a", follow_redirects=follows, retry={"max_attempts": 1})
    wait_for_counter(broker, "success" if follows else "failed", 1)
    assert [(r.method, r.path, r.json) for r in receiver.accepted] == [("POST", "/a/", {"n": 0})] * follows


def test_a_login_page_after_a_redirect_is_no_delivery(send, faulty_receiver):
    page = (200, {}, b"\n<!DOCTYPE html><title>Log in</title>")
    receiver = faulty_receiver(lambda request, _: (302, {"Location": "/login"}) if request.path == "/a" else page)
    broker = send(receiver.url + "/a", follow_redirects=True)
    (alarm,) = wait_for(lambda: broker.ask("alarms activated"))
    assert "such as a login" in alarm["message"]
    assert (broker.sink("http:r~1")["success"], broker.sink("http:r~1")["failed"]) == (0, 0)


def test_a_redirect_to_another_origin_or_in_a_circle_is_refused(send, faulty_receiver):
    other = faulty_receiver()
    receiver = faulty_receiver(lambda request, _: (307, {"Location": "/" if request.json["n"] else other.url}))
    wait_for_counter(send(receiver.url + "/${n}", count=2, follow_redirects=3, retry={"on_status": [503]}), "failed", 2)
    assert (len(receiver.seen), len(other.seen)) == (1 + 4, 0)


def test_a_redirect_of_every_row_keeps_the_rows_and_names_the_location(send, faulty_receiver):
    receiver = faulty_receiver(lambda *_: (307, {"Location": "/a/"}))
    broker = send(receiver.url + "/a", count=5)
    (alarm,) = wait_for(lambda: broker.ask("alarms activated"))
    assert alarm["name"] == "action:http:r~1" and f"a redirect to {receiver.url}/a/;" in alarm["message"]
    assert broker.sink("http:r~1")["failed"] == 0


def test_a_compressed_response_is_decoded_up_to_the_limit(send, faulty_receiver):
    bodies = [b'{"ok":true}', b'{"ok":true,"pad":"%s"}' % (b"x" * (5 << 20))]
    receiver = faulty_receiver(
        lambda request, _: (200, {"Content-Encoding": "gzip"}, gzip.compress(bodies[request.json["n"]]))
    )
    keys = {"headers": {"accept-encoding": "gzip"}, "success_when": "body.ok", "retry": {"max_attempts": 1}}
    broker = send(receiver.url, count=2, **keys)
    wait_for_counter(broker, "failed", 1)
    too_long, delivered = broker.ctl_json("actions", "deliveries", "http:r~1")
    assert (delivered["response"], too_long["response"][:20]) == ('{"ok":true}', '{"ok":true,"pad":"xx')
    assert broker.sink("http:r~1")["success"] == 1
    assert receiver.seen[0].headers["Accept-Encoding"] == "gzip"


def test_rows_beyond_the_rate_limit_wait(send, faulty_receiver):
    receiver = faulty_receiver()
    broker = send(receiver.url, count=3, rate_limit="1/h", order="none")
    wait_for_counter(broker, "success", 1)
    holds_for(lambda: len(receiver.seen) == 1, 0.3, "one request")
    assert broker.sink("http:r~1")["queuing"] == 2


def test_a_row_that_is_not_json_does_not_spoil_its_batch(send, faulty_receiver):
    receiver = faulty_receiver()
    broker = send(receiver.url, count=3, body="${n}1", batch={"max_messages": 3, "max_wait": "10s"})
    wait_for_counter(broker, "success", 2)
    assert [request.json for request in receiver.seen] == [[11, 21]]
    assert [group["cause"] for group in broker.ask("dlq list")] == ["invalid_request"]


def test_a_batch_keeps_its_key_and_its_rows_over_a_restart(send, client, faulty_receiver):
    is_up = []
    receiver = faulty_receiver(lambda request, _: None if is_up else 503)
    broker = send(receiver.url, count=3, order="total", batch={"max_messages": 100, "max_wait": "200ms"})
    first = wait_for(lambda: receiver.seen, 10, "a request")[0]
    client(broker).publish_all("t", [b'{"n":3}', b'{"n":4}'], 1)
    broker.kill()
    is_up.append(True)
    wait_for_counter(broker.start(), "success", 5)
    again = receiver.accepted[0]
    assert (again.headers["Idempotency-Key"], again.body) == (first.headers["Idempotency-Key"], first.body)


@pytest.mark.parametrize("keys", [{"pool_size": 3}, {"resource_opts": {"inflight_window": 3}}])
def test_an_explicit_limit_is_hard(send, faulty_receiver, keys):
    receiver = faulty_receiver(lambda request, number: "hang" if number >= 100 else None)
    send(receiver.url, count=200, order="none", **keys)
    wait_for(lambda: len(receiver.seen) >= 103, 15, "three hanging requests")
    holds_for(lambda: len(receiver.seen) == 103, 0.3, "no fourth")
