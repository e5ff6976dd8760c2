"""A failure that affects all rows pauses the action, and that of a single row costs that row alone."""

import email.utils
import json
import shlex
import socketserver
import ssl
import threading
import time

from support.api import serve
from support.broker import free_port
from support.certificates import server_context
from support.cluster import alarms, cores
from support.terminal import on_terminal
from support.waiting import wait_for

QUICK = {"initial": "5ms", "max": "20ms"}
ENV = {"SECRET": "secret-canary"}
NEVER = {"initial": "1h", "max": "1h", "jitter": "none"}


def rules(actions: dict) -> dict:
    """A rule for each name, on the topic of that name."""
    made = {
        name: {
            "sql": f'SELECT payload.n AS n FROM "{name}"',
            "actions": [{"webhook": {"circuit_breaker": {"open_for": "100ms"}, **keys}}],
        }
        for name, keys in actions.items()
    }
    return {"faults.yaml": json.dumps({"version": 1, "rules": made}, indent=1)}


def publish(publisher, name, numbers):
    publisher.publish_all(name, [b'{"n":%d}' % n for n in numbers], 1)


def wait_for_sink(node, name, condition):
    def show():
        return node.ask("sinks show", name)

    return wait_for(lambda: condition(sink := show()) and sink, 30, lambda: f"another state of {show()}")


def wait_for_ends(node, name, success, failed):
    metrics = wait_for_sink(node, name, lambda s: s["metrics"]["success"] + s["metrics"]["failed"] == success + failed)
    assert (name, metrics["metrics"]["success"], metrics["metrics"]["failed"]) == (name, success, failed)


def alarm_message(node, name):
    return wait_for(lambda: [one["message"] for one in node.ask("alarms activated") if one["name"] == name], 10, name)[
        0
    ]


def numbers(requests):
    return [row["n"] for request in list(requests) for row in request.json]


def nginx_page(title):
    return 400, {}, f"<html>\r\n<head><title>400 {title}</title></head>\r\n<body></body>\r\n</html>\r\n".encode()


def oauth(tokens):
    return {"oauth2": {"token_url": tokens.url, "client_id": "sluice", "client_secret": "${env:SECRET}"}}


def token(name="t", lifetime="600"):
    return 200, {}, f'{{"access_token": "{name}", "expires_in": {lifetime}}}'.encode()


class RefusingProxy(socketserver.BaseRequestHandler):
    """Refuses the login of SOCKS 5 and of CONNECT."""

    def handle(self):
        if self.request.recv(4096).startswith(b"\x05"):
            self.request.sendall(b"\x05\x02")
            self.request.recv(4096)
            self.request.sendall(b"\x01\x01")
        else:
            self.request.sendall(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")


def test_a_failure_of_all_rows_pauses_and_costs_no_attempts(sluice, client, faulty_receiver, certificates):
    broken = [True]

    def answering(answer, repaired=None):
        return faulty_receiver(lambda *_: answer if broken else repaired)

    def strict(version):
        context = server_context(certificates)
        context.load_verify_locations(certificates / "ca.pem")
        context.verify_mode, context.maximum_version = ssl.CERT_REQUIRED, version
        return f"https://127.0.0.1:{faulty_receiver(tls=context).port}"

    certificates.authority.issue_expired("lapsed")
    trust = {"cacertfile": str(certificates / "ca.pem")}
    lapsed = trust | {"certfile": str(certificates / "lapsed.pem"), "keyfile": str(certificates / "lapsed.key")}
    working, tls12, tls13 = faulty_receiver(), strict(ssl.TLSVersion.TLSv1_2), strict(ssl.TLSVersion.TLSv1_3)
    repairable = {
        "credentials": ({"url": answering(401).url}, "check the action's credentials"),
        "token": ({"url": working.url, "auth": oauth(answering(400, token()))}, "no OAuth2 token: HTTP status 400"),
        "proxy": ({"url": working.url, "proxy": answering(407).url}, "the proxy refuses the login"),
        "status": ({"url": answering(496).url}, "requires a client certificate"),
        "page": ({"url": answering(nginx_page("The SSL certificate error")).url}, "refuses the client certificate"),
        "scheme": ({"url": answering(nginx_page("The plain HTTP request was sent to HTTPS port")).url}, "https://"),
    }
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), RefusingProxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
        login = f"user:secret-canary@127.0.0.1:{proxy.server_address[1]}"
        env = ENV | {"TUNNEL": f"http://{login}", "SOCKS": f"socks5://{login}"}
        cases = repairable | {
            "tunnel": ({"url": tls13, "proxy": "${env:TUNNEL}"}, "CONNECT with HTTP status 407"),
            "socks": ({"url": working.url, "proxy": "${env:SOCKS}"}, "SOCKS proxy refuses the login"),
            "noproxy": ({"url": working.url, "proxy": f"http://127.0.0.1:{free_port()}"}, "connect to the proxy"),
            "server": ({"url": tls13}, "check the server's certificate"),
            "missing12": ({"url": tls12, "ssl": trust}, "requires a client certificate"),
            "missing13": ({"url": tls13, "ssl": trust}, "requires a client certificate"),
            "expired12": ({"url": tls12, "ssl": lapsed}, "CN=lapsed has expired"),
            "expired13": ({"url": tls13, "ssl": lapsed}, "CN=lapsed has expired"),
            "wrongkey": ({"url": tls13, "ssl": lapsed | {"keyfile": str(certificates / "client.key")}}, "ssl.keyfile"),
        }
        retry = QUICK | {"max_attempts": 1, "skip_after": 2}
        node = sluice(rules=rules({name: keys | {"retry": retry} for name, (keys, _) in cases.items()}), env=env)
        publisher = client(node)
        for name in cases:
            publish(publisher, name, range(3))
        for name, (_, cause) in cases.items():
            sink = wait_for_sink(node, name, lambda s: s["metrics"]["retried"] >= 2 or s["metrics"]["failed"])
            assert (name, sink["metrics"]["failed"]) == (name, 0), sink["last_error"]
            assert cause in sink["status_reason"]
            assert cause in alarm_message(node, f"action:http:{name}~1")
            assert cause in node.output
        broken.clear()
        for name in repairable:
            wait_for_ends(node, name, 3, 0)
        assert "secret-canary" not in node.output
        node.kill()
        proxy.shutdown()


def test_halving_a_batch_costs_no_attempts(sluice, client, faulty_receiver):
    cases = {
        "one": (500, {3}, {"max_attempts": 5}, "client"),
        "first": (500, set(range(40)), {"max_attempts": 1}, "total"),
        "spread": (500, set(range(0, 500, 50)), {"max_attempts": 2}, "none"),
        "last": (500, {250, 499}, {"max_attempts": 3}, "client"),
        "unretried": (500, {7}, {"on_status": [503]}, "client"),
        "retried": (422, {7}, {"on_status": [422], "max_attempts": 1}, "client"),
        "refused": (413, {0, 499}, {"max_attempts": 1}, "client"),
    }
    actions, receivers = {}, {}
    for name, (status, bad, retry, order) in cases.items():
        receivers[name] = faulty_receiver(
            lambda request, _, s=status, b=bad: s if b & set(numbers([request])) else None
        )
        batch = {"max_messages": 500, "max_wait": "1m"}
        actions[name] = {"url": receivers[name].url, "retry": QUICK | retry, "order": order, "batch": batch}
    down = faulty_receiver(lambda *_: 500)
    batch = {"max_messages": 64, "max_wait": "1m"}
    actions["down"] = {"url": down.url, "retry": QUICK | {"max_attempts": 2}, "batch": batch}
    node = sluice(rules=rules(actions))
    publisher = client(node)
    for name, keys in actions.items():
        publish(publisher, name, range(keys["batch"]["max_messages"]))
    for name, (_, bad, _, order) in cases.items():
        wait_for_ends(node, name, 500 - len(bad), len(bad))
        arrived = numbers(receivers[name].accepted)
        assert (sorted(arrived) if order == "none" else arrived) == [n for n in range(500) if n not in bad]
    wait_for_ends(node, "down", 0, 64)
    assert len(down.seen) <= 64 * 3


def test_a_denied_row_among_successes_is_blamed_alone(sluice, client, faulty_receiver):
    receiver = faulty_receiver(lambda request, _: 403 if request.json["n"] < 0 else None)
    keys = {"url": receiver.url, "retry": QUICK | {"max_attempts": 2}, "circuit_breaker": {"open_for": "1h"}}
    node = sluice(rules=rules({"r": keys}))
    good = client(node, "good")
    publish(good, "r", [0])
    wait_for_ends(node, "r", 1, 0)
    publish(client(node, "bad"), "r", [-1])
    wait_for_sink(node, "r", lambda sink: sink["last_error"])
    publish(good, "r", range(1, 10))
    wait_for_ends(node, "r", 10, 1)
    assert node.ask("sinks show", "r")["status"] == "connected"


def test_a_run_of_refusals_raises_an_alarm_until_a_success(sluice, client, faulty_receiver):
    # A page that quotes nginx's is the application's own.
    answer = (400, {}, b'{"bad": "<html><title>400 The SSL certificate error</title>"}')
    receiver = faulty_receiver(lambda request, _: answer if request.json["n"] else None)
    node = sluice(rules=rules({"r": {"url": receiver.url}}))
    publisher = client(node)
    publish(publisher, "r", [1, 1, 0, 1, 1])
    wait_for_ends(node, "r", 1, 4)
    assert "refusing rows" not in node.ask("sinks show", "r")["flags"]
    publish(publisher, "r", [1])
    message = alarm_message(node, "rows_refused:http:r~1")
    table = on_terminal(node, "actions", "list")
    assert "refusing rows" in table and "connect" not in table
    assert "HTTP status 400" in message and "dlq replay" in message
    publish(publisher, "r", [0])
    wait_for(lambda: "rows_refused:http:r~1" not in alarms(node))


def test_the_alarm_s_replay_command_reaches_another_node_s_dead_letters(cluster, client, faulty_receiver):
    receiver = faulty_receiver(lambda _, number: 400 if number < 3 else None)
    hook = {"url": receiver.url, "buffer": {"replicate": "never"}}
    first, second = cores(cluster, "n1", "n2", rules=rules({"r": hook}))
    publish(client(second), "r", [1, 2, 3])
    message = alarm_message(second, "rows_refused:http:r~1")
    wait_for_ends(second, "r", 0, 3)
    first.ctl(*shlex.split(message.partition("sluice ctl ")[2]))
    wait_for(lambda: [request.json["n"] for request in receiver.accepted] == [1, 2, 3])


def test_a_response_is_read_on_a_connection_that_reuses_a_closed_ones_descriptor(sluice, client, faulty_receiver):
    def answer(_, number):
        # Late enough that the sink has to wait for its socket.
        time.sleep(0.002)
        return 200, {"Connection": "close"} if number % 3 else {}

    receiver = faulty_receiver(answer)
    node = sluice(rules=rules({"r": {"url": receiver.url, "order": "total"}}))
    publish(client(node), "r", range(30))
    wait_for_ends(node, "r", 30, 0)
    assert [request.json["n"] for request in receiver.seen] == list(range(30))
    assert len(receiver.protocols) == 20


def test_a_tokens_lifetime_is_read_in_every_form(sluice, client, faulty_receiver):
    short = ["1", "0.2", '"1"', '" 0.2"', "2e-1", "0", "-5"]
    long = ["1e3", '"3600"', "3600.0", "1e300", "9" * 30, "null", '"soon"', '"nan"']
    receiver = faulty_receiver()
    services = [faulty_receiver(lambda *_, text=text: token(lifetime=text)) for text in short + long]
    node = sluice(
        rules=rules({f"r{n}": {"url": receiver.url, "auth": oauth(one)} for n, one in enumerate(services)}), env=ENV
    )
    publisher = client(node)

    def renewed():
        for index in range(len(services)):
            publish(publisher, f"r{index}", [0])
        return [text for text, service in zip(short + long, services, strict=True) if len(service.seen) > 1]

    wait_for(lambda: set(renewed()) >= set(short), 20, "new tokens")
    assert renewed() == short


def test_retry_ends_every_back_off(sluice, client, faulty_receiver):
    def once(answer, then=None):
        return faulty_receiver(lambda _, number: then if number else answer)

    # The server's clock is years behind.
    dates = {"Date": email.utils.formatdate(0, usegmt=True), "Retry-After": email.utils.formatdate(3000, usegmt=True)}
    actions = {
        "delay": {"url": once(503).url, "retry": NEVER},
        "breaker": {"url": once(503).url, "retry": NEVER, "circuit_breaker": {"failures": 1, "open_for": "1h"}},
        "pause": {"url": once(401).url, "circuit_breaker": {"open_for": "1h"}},
        "decimal": {"url": once((429, {"Retry-After": "3000.5"})).url},
        "huge": {"url": once((429, {"Retry-After": "9" * 30})).url},
        "date": {"url": once((503, dates)).url},
        "token": {"url": faulty_receiver().url, "auth": oauth(once((429, {"Retry-After": "3000"}), token()))},
    }
    node = serve(sluice, rules=rules(actions), env=ENV)
    publisher = client(node)
    for name in actions:
        publish(publisher, name, range(2))
    for name in actions:
        wait_for(lambda name=name: (node.api.get(f"sinks/{name}")["next_attempt_ms"] or 0) > 2_000_000, 10, name)
    assert node.ctl_json("actions", "retry", "delay") == {"id": "http:delay~1", "rows": 1, "paused": False}
    for name in list(actions)[1:]:
        node.api.post(f"actions/{name}/retry", status=204)
    for name in actions:
        wait_for_ends(node, name, 2, 0)
    node.ask("sinks pause", "delay")
    assert "actions resume" in node.ctl("actions", "retry", "delay").stdout
    assert node.ctl("actions", "retry", "nothing", check=False).returncode == 4
    assert "sinks.retry" in str(node.api.get("audit"))


def test_retry_reaches_the_sender_from_another_node(cluster, client, faulty_receiver):
    broken = [True]
    receiver = faulty_receiver(lambda *_: 401 if broken else None)
    nodes = cores(cluster, "a", "b", rules=rules({"r": {"url": receiver.url, "circuit_breaker": {"open_for": "1h"}}}))
    publish(client(nodes[0]), "r", [0])

    def paused(node):
        return "credentials" in (node.ask("sinks show", "r")["status_reason"] or "")

    wait_for(lambda: all(map(paused, nodes)), 30, "the pause on both nodes")
    broken.clear()
    other = next(node for node in nodes if not node.sink("http:r~1")["queuing"])
    assert other.ask("sinks retry", "r")["rows"] == 1
    wait_for(lambda: receiver.accepted)
