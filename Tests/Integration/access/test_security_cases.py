"""What public advisories on brokers teach, asked of the real binary: each test bears the advisory or report it is about."""

import base64
import hashlib
import json
import os
import re
import resource
import socket
import stat
import subprocess
import threading
import time

import pytest

from support.access import ANY_NAME, BUILT_IN, FAST, acl, connack, suback, token
from support.mqtt import CONNACK, DISCONNECT, SUBACK, SUBSCRIBE, Client, Closed, Will, number, packet, text, unique
from support.waiting import holds_for, repeat, wait_for
from support.websocket import WebSocketClient


def rules_file(tmp_path, *rules) -> str:
    path = tmp_path / "acl.yaml"
    path.write_text("rules:\n" + "".join(f"  - {json.dumps(rule)}\n" for rule in rules))
    return str(path)


# ---------------------------------------------------------------- before CONNECT


@pytest.mark.parametrize("kind", ["built_in", "file", "jwt", "http", "certificate"])
def test_no_authenticator_needs_what_a_client_may_leave_out(sluice, service, tmp_path, kind):
    """CVE-2026-32696, CVE-2016-9877: each backend is asked about each combination of missing names and passwords."""
    users = tmp_path / "users.csv"
    users.write_text("user_id,password_hash,salt,is_superuser\n")
    asked = service(lambda request: (200, {"result": "allow" if request["body"].get("password") == "pw" else "deny"}))
    entry = {
        "built_in": BUILT_IN,
        "file": {"mechanism": "password_based", "backend": "file", "path": str(users), "password_hash_algorithm": FAST},
        "jwt": {"mechanism": "jwt", "secret": "${env:JWT_KEY}", "from": "username", "verify_claims": {"c": "${cert_common_name}"}},
        "http": {"mechanism": "password_based", "backend": "http", "url": asked.url + "/${username}", "method": "post",
                 "body": {"password": "${password}", "cn": "${cert_common_name}", "user": "${username}"}},
        "certificate": {"mechanism": "client_certificate"},
    }[kind]
    broker = sluice({"authentication": [entry]}, env={"JWT_KEY": "key"})
    for version in (4, 5):
        for username in (None, "", "ann"):
            for password in (None, "", "x"):
                if version == 4 and username is None and password is not None:
                    continue  # Not a packet of that version. [MQTT-3.1.2-22]
                code = connack(broker.port, version=version, username=username, password=password)
                assert code in (4, 5, 0x86, 0x87), (version, username, password, code)
    if kind == "http":
        assert connack(broker.port, username=None, password="pw") == 0


def test_an_unknown_user_is_refused_as_slowly_as_a_known_one(sluice, tmp_path):
    """Who asks often learns no names. The only user's hash has the most rounds that there can be, so that neither gets an answer."""
    salt, digest = (base64.b64encode(part).decode() for part in (b"salt", bytes(32)))
    users = tmp_path / "users.json"
    users.write_text(json.dumps({"users": [{"user_id": "ann", "password": f"$pbkdf2-sha256$10000000${salt}${digest}"}]}))
    for name in ("ann", "nobody"):
        broker = sluice({"authentication": [BUILT_IN]})
        broker.ctl("users", "import", str(users))
        with Client(broker.port, unique(), version=5, connect=False) as asking:
            asking.send(asking.connect_packet(username=name, password="wrong"))
            assert not asking.read(0.2), f"{name} was refused without the hash"
        broker.kill()


def test_an_unknown_user_is_refused_as_slowly_as_one_that_was_imported(sluice, tmp_path):
    """EMQX's own hashes take microseconds, new ones milliseconds: who is refused late would be nobody."""
    salt, digest = (base64.b64encode(part).decode() for part in (b"salt", hashlib.sha256(b"saltpw").digest()))
    users = tmp_path / "users.json"
    users.write_text(json.dumps({"users": [{"user_id": f"u{n}", "password": f"$sha256$prefix${salt}${digest}"} for n in range(40)]}))
    broker = sluice({"authentication": [{**BUILT_IN, "password_hash_algorithm": {"name": "pbkdf2", "iterations": 1_000_000}}]})
    broker.ctl("users", "import", str(users))

    def refuse(number):
        for name in (f"u{number % 40}", f"nobody{number}"):
            assert connack(broker.port, username=name, password="wrong") == 0x86

    repeat(refuse, 300, "refusals without the configured hash")


def test_a_long_name_that_looks_like_a_token_is_refused_like_another(sluice):
    """Benchmarks/waits.py compares what the two cost."""
    broker = sluice({"authentication": [BUILT_IN]})
    made = token({"a": [0.5] * 8500})
    assert 50_000 < len(made) < 65_000
    for name in (made, "x" * len(made)):
        assert connack(broker.port, username=name, password="x") == 0x86


def test_who_guesses_passwords_by_the_hundred_waits_behind_himself(sluice):
    """Hashing is dear; those who come from elsewhere do not wait for it."""
    slow = {**BUILT_IN, "password_hash_algorithm": {"name": "pbkdf2", "iterations": 200_000}}
    broker = sluice({"authentication": [slow]})
    broker.ctl("users", "add", "ann", "pw")
    guesses = []
    for number in range(200):
        sock = socket.create_connection(("127.0.0.1", broker.port), timeout=60, source_address=("127.0.0.2", 0))
        guesses.append(Client(broker.port, unique(), version=5, connect=False, sock=sock, timeout=60))
        guesses[-1].send(guesses[-1].connect_packet(username="ann", password=f"guess {number}"))
    wait_for(lambda: broker.ask("broker metrics")["packets.connect.received"] == len(guesses), what="all guesses to be read")
    before = sum(guess.read(0) for guess in guesses)
    assert connack(broker.port, username="ann", password="pw") == 0
    waiting = sum(not guess.others and not guess.read(0) for guess in guesses)
    assert waiting > (len(guesses) - before) / 2, "200 guesses stood before it"
    assert guesses[0].expect_other(CONNACK)[1][1] == 0x86
    broker.kill()
    for guess in guesses:
        guess.close()


def test_who_guesses_passwords_by_the_hundred_waits_behind_himself_at_an_http_service_too(sluice, service):
    """A service answers so many in a second; those who come from elsewhere are asked about in their turn."""
    is_sent = threading.Event()

    def answer(request):
        is_sent.wait(20)
        return 200, {"result": "allow" if request["body"]["password"] == "pw" else "deny"}

    asked = service(answer)
    broker = sluice({"authentication": [{
        "mechanism": "password_based", "backend": "http", "url": asked.url + "/", "request_timeout": "25s", "pool_size": 1,
        "body": {"password": "${password}"}}]})
    guesses = []
    for number in range(300):
        sock = socket.create_connection(("127.0.0.1", broker.port), timeout=60, source_address=("127.0.0.2", 0))
        guesses.append(Client(broker.port, unique(), version=5, connect=False, sock=sock, timeout=60))
        guesses[-1].send(guesses[-1].connect_packet(username="ann", password=f"guess {number}"))
        wait_for(lambda: asked.seen, 10, "the first guess to be the first that is asked about")
    with Client(broker.port, unique(), version=5, connect=False) as ann:
        ann.send(ann.connect_packet(username="ann", password="pw"))
        wait_for(lambda: broker.ask("broker metrics")["packets.connect.received"] == len(guesses) + 1, what="all to be read")
        is_sent.set()
        ann.finish_connect()
    assert guesses[0].expect_other(CONNACK)[1][1] == 0x86
    passwords = [request["body"]["password"] for request in asked.seen]
    assert passwords.index("pw") < 100, "300 guesses stood before it"
    for guess in guesses:
        guess.close()


def test_lines_that_strangers_cause_are_counted_and_not_written_by_the_thousand(sluice):
    broker = sluice({"authentication": [BUILT_IN]})
    for _ in range(200):
        assert connack(broker.port, "a\x01\x1bb", username="x", password="y") == 0x86
    lines = [line for line in broker.output.splitlines() if "A client was refused." in line]
    assert 1 <= len(lines) <= 10
    assert "\x01" not in broker.output and "\x1b" not in broker.output
    wait_for(lambda: re.search(r'repeated\W+1[0-9][0-9]', broker.output), 20, lambda: f"the count in {broker.output}")


# ---------------------------------------------------------------- tokens


def key_pair(folder, kind="rsa"):
    """`kind`: `rsa`, or a curve."""
    key, public = folder / f"{unique()}.pem", folder / f"{unique()}.pub"
    options = ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"] if kind == "rsa" else [
        "-algorithm", "EC", "-pkeyopt", f"ec_paramgen_curve:{kind}"]
    subprocess.run(["openssl", "genpkey", *options, "-out", key], check=True, capture_output=True)
    subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-out", public], check=True, capture_output=True)
    return key, public


def encoded(value: bytes) -> bytes:
    return base64.urlsafe_b64encode(value).rstrip(b"=")


def side_by_side(signature: bytes, width: int) -> bytes:
    """The two numbers of an ECDSA signature as tokens have them; openssl writes a sequence in DER. [RFC 7518 §3.4]"""
    second = 4 + signature[3]
    return b"".join(part.lstrip(b"\0").rjust(width, b"\0") for part in (signature[4:second], signature[second + 2:]))


def signed(key, claims, alg="RS256", **header) -> str:
    data = encoded(json.dumps({"alg": alg, **header}).encode()) + b"." + encoded(json.dumps(claims).encode())
    family, bits = alg[:2], int(alg[2:])
    padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] if family == "PS" else []
    made = subprocess.run(["openssl", "dgst", f"-sha{bits}", *padding, "-sign", key], input=data, check=True, capture_output=True).stdout
    return (data + b"." + encoded(side_by_side(made, bits // 8) if family == "ES" else made)).decode()


def jwk(public, name) -> dict:
    shown = subprocess.run(["openssl", "rsa", "-pubin", "-in", public, "-noout", "-modulus"], check=True,
                           capture_output=True, text=True).stdout
    modulus = bytes.fromhex(shown.strip().removeprefix("Modulus="))
    return {"kty": "RSA", "kid": name, "use": "sig", "alg": "RS256", "n": encoded(modulus).decode(), "e": "AQAB"}


@pytest.mark.parametrize("algorithm, kind", [
    ("RS256", "rsa"), ("RS384", "rsa"), ("RS512", "rsa"), ("PS256", "rsa"), ("ES256", "P-256"), ("ES384", "P-384")])
def test_a_public_key_lets_in_what_its_own_private_key_has_signed(sluice, tmp_path, algorithm, kind):
    (key, public), (other, _) = key_pair(tmp_path, kind), key_pair(tmp_path, kind)
    broker = sluice({"authentication": [{"mechanism": "jwt", "algorithm": "public-key", "public_key": str(public)}]})
    good = signed(key, {"sub": "ann"}, algorithm)
    head, _, signature = good.split(".")
    changed = ".".join([head, encoded(b'{"is_superuser": true}').decode(), signature])
    for password, code in [(good, 0), (signed(other, {"sub": "ann"}, algorithm), 0x86), (changed, 0x86)]:
        assert connack(broker.port, username="ann", password=password) == code, password


def test_a_public_key_is_never_a_secret_and_none_is_no_algorithm(sluice, tmp_path):
    """RFC 8725 §2.1: algorithm confusion."""
    key, public = key_pair(tmp_path)
    broker = sluice({"authentication": [{
        "mechanism": "jwt", "algorithm": "public-key", "public_key": str(public)}]})
    claims = {"exp": int(time.time()) + 100}
    assert connack(broker.port, username="ann", password=signed(key, claims)) == 0
    for secret in (public.read_bytes(), public.read_bytes().strip(), b""):
        for algorithm in ("HS256", "HS384", "HS512"):
            assert connack(broker.port, username="ann", password=token(claims, secret, algorithm)) == 0x86
    head, body, signature = signed(key, claims).split(".")
    for name in ("none", "None", "NONE", "", "HS256", "ES256", "PS256", "RS512"):
        other = encoded(json.dumps({"alg": name}).encode()).decode()
        for last in ("", signature):
            assert connack(broker.port, username="ann", password=f"{other}.{body}.{last}") == 0x86
    assert connack(broker.port, username="ann", password=signed(key, claims, crit=["exp"])) == 0x86


def test_keys_of_a_url_are_replaced_and_those_before_stay_while_it_fails(sluice, service, tmp_path):
    first, first_public = key_pair(tmp_path)
    second, second_public = key_pair(tmp_path)
    answer = [(200, {"keys": [jwk(first_public, "one")]})]
    keys = service(lambda request: answer[0])
    broker = sluice({"authentication": [{
        "mechanism": "jwt", "use_jwks": True, "endpoint": keys.url + "/keys?key=${env:KEY}", "refresh_interval": "1s"}]}, env={"KEY": "canary-4711"})
    claims = {"exp": int(time.time()) + 300}

    def code(key, name):
        return connack(broker.port, username="ann", password=signed(key, claims, kid=name))

    def alarms():
        return [alarm["name"] for alarm in broker.ask("alarms activated")]

    assert code(first, "one") == 0 and code(second, "two") == 0x86
    for broken in (500, (200, {"keys": []}), (200, "no set"), (200, {"keys": [{"kty": "RSA", "n": "AQAB", "e": "AQAB"}]})):
        answer[0] = broken
        wait_for(lambda: code(first, "one") == 0 and alarms() == ["authentication:1:jwt"], 10, "the alarm")
        assert code(first, "one") == 0, "the keys before stay in force"
        answer[0] = (200, {"keys": [jwk(first_public, "one")]})
        wait_for(lambda: code(first, "one") == 0 and alarms() == [], 10, "the alarm's end")
    assert "Cannot read the JWT keys; the previous keys stay active." in broker.output
    assert "canary" not in broker.output
    answer[0] = (200, {"keys": [jwk(second_public, "two")]})
    wait_for(lambda: code(second, "two") == 0, 10, "the new key")
    assert code(first, "one") == 0x86
    assert code(second, "one") == 0x86, "a key's name counts"


def test_a_file_of_keys_that_breaks_is_said_and_the_keys_before_stay(sluice, tmp_path):
    key, public = key_pair(tmp_path)
    path = tmp_path / "keys.json"
    path.write_text(json.dumps({"keys": [jwk(public, "one")]}))
    broker = sluice({"authentication": [{
        "mechanism": "jwt", "use_jwks": True, "endpoint": str(path), "refresh_interval": "1s"}]})
    claims = {"exp": int(time.time()) + 300}
    path.write_text("{")
    wait_for(lambda: connack(broker.port, username="a", password=signed(key, claims, kid="one")) == 0
             and broker.ctl_json("alarms", "activated"), 10, "the alarm")
    assert "the previous keys stay active" in broker.output
    assert connack(broker.port, username="a", password=signed(key, claims, kid="one")) == 0


# ---------------------------------------------------------------- HTTP


@pytest.mark.parametrize("name", ["..", ".", "../..", "a/../b", "a?x=1", "a&role=admin", "a#b", "%2e%2e", "a\"b\\"])
def test_a_name_changes_nothing_of_a_request_but_its_place(sluice, service, name):
    """CVE-2026-44838"""
    asked = service(lambda request: 204)
    broker = sluice({"authentication": [{
        "mechanism": "password_based", "backend": "http", "method": "post", "url": asked.url + "/auth/${clientid}/ask",
        "body": {"id": "${clientid}"}}]})
    code = connack(broker.port, name, username="ann", password="pw")
    # nginx and others decode `%2F` before they resolve `..`: the client would choose who answers for it.
    if {".", ".."} & set(name.split("/")):
        assert code == 0x86 and not asked.seen
        return
    assert code == 0
    assert re.fullmatch(r"/auth/[A-Za-z0-9%._~-]+/ask", asked.seen[0]["path"]), asked.seen[0]["path"]
    assert asked.seen[0]["body"] == {"id": name}


def test_an_http_authorizer_that_is_away_raises_an_alarm_until_it_is_back(sluice, client, service, topic):
    answer = [204]
    asked = service(lambda request: answer[0])
    broker = sluice({"authorization": {"cache": {"enable": False}, "sources": [{
        "type": "http", "url": asked.url + "/", "request_timeout": "500ms", "body": {"topic": "${topic}"}}]}})
    opened = client(broker, version=5)
    wait_for(lambda: opened.publish(topic, qos=1) == 0x10, 10, "the service's answer")
    answer[0] = None
    assert opened.publish(topic, qos=1) == 0x87
    wait_for(lambda: [alarm["name"] for alarm in broker.ask("alarms activated")] == ["authorization:1:http"], 5, "the alarm")
    answer[0] = 204
    wait_for(lambda: opened.publish(topic, qos=1) == 0x10, 10, "the service's answer")
    wait_for(lambda: broker.ask("alarms activated") == [], 5, "the alarm's end")


def test_what_a_stranger_sends_does_not_make_a_service_count_as_down(sluice, service):
    """A password of control characters is six times as long in JSON, and too long to be asked about: that is its client's fault."""
    asked = service(lambda request: 204)
    broker = sluice({"authentication": [{"mechanism": "password_based", "backend": "http", "url": asked.url + "/",
                                         "body": {"password": "${password}"}}]})
    assert connack(broker.port, username="x", password="\x01" * 60_000) == 0x86
    assert not asked.seen
    holds_for(lambda: broker.ask("alarms activated") == [], 2, "a service without an alarm")


# ---------------------------------------------------------------- what a client may


def test_every_listener_is_held_to_the_rules(sluice, client, topic):
    """CVE-2018-20145: a listener's own settings take nothing from the access list."""
    extra = {"bind": "127.0.0.1:0", "enable_authn": False, "max_connections": 7}
    broker = sluice({"listeners": {"tcp": {"other": extra}}, **acl(topic, {"permission": "allow", "topics": [topic + "/yes"]})},
                    websocket=True)
    ports = [int(row["listen_on"].rsplit(":", 1)[1]) for row in broker.ctl_json("listeners") if row["id"].startswith("tcp")]
    assert len(ports) == 2
    for opened in [Client(port, unique(), version=5) for port in ports] + [WebSocketClient(broker.ws_port, version=5)]:
        assert opened.publish(topic + "/no", qos=1) == 0x87
        assert suback(opened, topic + "/no", topic + "/yes") == [0x87, 0]
        opened.close()


@pytest.mark.parametrize("no_match", ["allow", "deny"])
def test_no_prefix_hides_a_topic(sluice, client, topic, no_match):
    """What `$share/…`, `$queue/…`, `$exclusive/…` and `$delayed/…` stand before is what counts, for wills as well."""
    secret, mine = topic + "/secret", topic + "/mine"
    broker = sluice({
        "mqtt": {"exclusive_subscription": True},
        **acl(topic, {"permission": "deny", "who": {"username": "evil"}, "topics": [secret + "/#"]},
              {"permission": "allow", "who": {"username": "evil"}, "topics": [mine + "/#"]},
              {"permission": "allow", "who": {"username": "good"}}, no_match=no_match)})
    watcher = client(broker, version=5, username="good")
    watcher.subscribe(secret + "/#", topic + "/mark")
    evil = client(broker, version=5, username="evil")
    filters = [prefix + rest for prefix in ("", "$share/g/", "$queue/", "$exclusive/") for rest in (secret + "/#", secret + "/x")]
    assert suback(evil, *filters, *("$share/g/#", topic + "/#", topic + "/+/x")) == [0x87] * 11
    for nested in ("$share/a/$share/b/", "$share/a/$queue/", "$share/a/$exclusive/", "$exclusive/$share/a/", "$queue/$queue/"):
        suback(evil, nested + secret + "/x")
    assert evil.publish(secret + "/x", b"q1", qos=1) == 0x87
    for seconds in ("0", "1"):
        evil.publish(f"$delayed/{seconds}/{secret}/x", b"late", qos=1)
        client(broker, version=5, username="evil", will=Will(f"$delayed/{seconds}/{secret}/x", b"will")).close()
        client(broker, version=5, username="evil", will=Will(f"$delayed/{seconds}/{mine}/x", b"mine")).close()
    client(broker, version=5, username="evil", will=Will(secret + "/x", b"will", retain=True)).close()
    # By alias, set by a message that is refused and one that is allowed.
    evil.send(evil.publish_packet(secret + "/x", b"alias", properties={0x23: 1}))
    evil.send(evil.publish_packet("", b"alias", properties={0x23: 1}))
    evil.send(evil.publish_packet(mine + "/x", b"fine", properties={0x23: 2}))
    evil.send(evil.publish_packet(secret + "/x", b"alias", properties={0x23: 2}))
    evil.send(evil.publish_packet("", b"alias", properties={0x23: 2}))
    evil.ping()
    readers = client(broker, version=5, username="good")
    readers.subscribe(mine + "/#")
    for seconds in ("0", "1"):
        client(broker, version=5, username="evil", will=Will(f"$delayed/{seconds}/{mine}/x", b"mine")).close()
    assert [m.payload for m in readers.receive(2)] == [b"mine"] * 2
    # Nothing of it came, and the good one's message reaches nobody whose subscription was refused.
    watcher.publish(secret + "/x", b"good")
    assert watcher.message().payload == b"good"
    watcher.nothing_came(topic + "/mark")
    evil.ping()
    assert not [m for m in evil.messages if m.payload == b"good"]


@pytest.mark.parametrize("config, hidden", [
    (acl("", {"permission": "deny", "action": "publish", "topics": ["secret/#"]}, {"permission": "allow"}), "secret/a"),
    ({}, "$SYS/brokers/x")], ids=["denied", "the broker's"])
def test_no_delay_hides_a_topic_however_often_it_is_written(sluice, client, config, hidden):
    """Neither for a PUBLISH nor for a will."""
    broker = sluice({"node": {"shards": 1}, **config})
    watcher, evil = client(broker, version=5), client(broker, version=5)
    watcher.subscribe(hidden, "mark")
    for topic in (prefix + hidden for prefix in ("", "$delayed/0/", "$delayed/0/$delayed/0/")):
        assert evil.publish(topic, b"publish", qos=1) in (0x87, 0x90), topic
        client(broker, version=5, will=Will(topic, b"will", retain=True)).close()
    # A will, too, and later than all that could come before it.
    client(broker, version=5, will=Will("$delayed/1/mark")).close()
    assert watcher.message().topic == "mark"
    watcher.nothing_came("mark/2")


@pytest.mark.parametrize("name, is_harmless", [("ann", True), ("$share", False), ("$SYS", False)])
@pytest.mark.parametrize("config, attempts", [
    ({"auto_subscribe": {"topics": [{"topic": "${clientid}/inbox/#"}]}, **acl("", {"permission": "deny"})}, []),
    ({"auto_subscribe": {"topics": [{"topic": "$share/g/${clientid}/#"}]}, **acl("", {"permission": "deny"})}, []),
    ({"rewrite": [{"source_topic": "cmd/#", "re": "^cmd/(.+)$", "dest_topic": "${clientid}/cmd/$1"}],
      **acl("", {"permission": "allow", "topics": ["cmd/#"]})}, ["cmd/x/#", "cmd/x"]),
    (acl("", {"permission": "allow", "topics": ["${clientid}/#"]}) | ANY_NAME, ["${clientid}/x/#", "${clientid}/x"]),
], ids=["auto_subscribe", "auto_subscribe shared", "rewrite", "acl"])
def test_a_client_named_like_a_prefix_gets_nothing(sluice, client, config, attempts, name, is_harmless):
    """By `${clientid}/…` nobody means `$share/…`, which is a subscription to what stands behind it, or `$SYS/…`."""
    broker = sluice(config)
    opened = client(broker, name, version=5)
    for topic in (attempt.replace("${clientid}", name) for attempt in attempts):
        code = suback(opened, topic)[0] if "#" in topic else opened.publish(topic, qos=1)
        assert (code < 0x80) == is_harmless, (topic, code)
    assert ("No subscriptions." in broker.ctl("subscriptions", "list").stdout) != is_harmless


def test_a_decision_that_is_remembered_holds_for_what_it_was_about(sluice, client, tmp_path, topic):
    """Nothing is allowed by what was allowed with another QoS, retain flag, topic or list."""
    rule = {"permission": "allow", "action": "publish", "topics": [topic + "/a"], "qos": [0, 1], "retain": False}
    read = {"permission": "allow", "action": "subscribe", "topics": [topic + "/#"]}
    path = rules_file(tmp_path, rule, read)
    broker = sluice({"authorization": {"sources": [{"type": "file", "path": path}]}})
    opened, watcher = client(broker, version=5), client(broker, version=5)
    watcher.subscribe(topic + "/#")
    for _ in range(5):
        assert opened.publish(topic + "/a", b"x", qos=1) == 0
        opened.publish(topic + "/a", b"x")
        assert opened.publish(topic + "/a", b"no", qos=1, retain=True) == 0x87
        opened.publish(topic + "/a", b"no", retain=True)
        assert opened.publish(topic + "/a", b"no", qos=2) == 0x87
        assert opened.publish(topic + "/b", b"no", qos=1) == 0x87
    assert [m.payload for m in watcher.receive(10)] == [b"x"] * 10
    # Subscriptions come and go, so that routes are read again.
    for number in range(20):
        watcher.subscribe(f"{topic}/{number}")
        opened.publish(topic + "/a", b"x")
        assert opened.publish(topic + "/b", b"no", qos=1) == 0x87
        watcher.unsubscribe(f"{topic}/{number}")
    watcher.receive(20)
    rules_file(tmp_path, {**rule, "topics": [topic + "/b"]}, read)
    broker.ctl("access", "reload")
    opened.publish(topic + "/a", b"no")
    assert opened.publish(topic + "/a", b"no", qos=1) == 0x87
    assert opened.publish(topic + "/b", b"x", qos=1) == 0
    opened.publish(topic + "/a", b"no")
    opened.ping()
    watcher.ping()
    assert [m.topic for m in watcher.messages] == [topic + "/b"]


def test_a_session_that_is_resumed_is_held_to_what_its_client_brings_now(sluice, client, topic):
    """CVE-2018-12546: a subscription does not outlive the right to it by being slept over."""
    broker = sluice({"authentication": [{"mechanism": "jwt", "secret": "${env:JWT_KEY}"}]}, env={"JWT_KEY": "key"})
    claims = {"exp": int(time.time()) + 100}
    session = {0x11: 100}

    def opened(*topics, clean=False):
        rules = [{"permission": "allow", "action": "all", "topic": name} for name in topics]
        return client(broker, "c1", version=5, username="ann", password=token({**claims, "acl": rules}),
                      clean=clean, properties=session)

    first = opened(topic + "/a", topic + "/b", clean=True)
    first.subscribe(topic + "/a", topic + "/b")
    first.close()
    again = opened(topic + "/b")
    assert again.session_present
    sender = client(broker, version=5, username="bob", password=token(claims))
    sender.publish(topic + "/a", b"no", qos=1)
    sender.publish(topic + "/b", b"yes", qos=1)
    assert again.message().payload == b"yes"
    assert topic + "/a" not in broker.ctl("subscriptions", "list").stdout


def test_the_rules_are_asked_again_after_a_restart(sluice, client, tmp_path, topic):
    """CVE-2018-12546: what was allowed in an earlier life of the broker, subscriptions and wills, is looked at anew."""
    both = {"permission": "allow", "topics": [topic + "/a", topic + "/b"]}
    path = rules_file(tmp_path, both)
    broker = sluice({"durability": "process", "authorization": {"sources": [{"type": "file", "path": path}]}})
    first = client(broker, "c1", version=5, properties={0x11: 1000})
    first.subscribe(topic + "/a", topic + "/b", qos=1)
    gone = client(broker, "c2", version=5, properties={0x11: 1000}, will=Will(topic + "/a", b"w", properties={0x18: 1}))
    gone.ping()
    broker.kill()
    rules_file(tmp_path, {**both, "topics": [topic + "/b"]})
    broker.start()
    again = client(broker, "c1", version=5, clean=False, properties={0x11: 1000})
    assert again.session_present
    listed = broker.ctl("subscriptions", "list").stdout
    assert topic + "/b" in listed and topic + "/a" not in listed
    assert again.publish(topic + "/a", qos=1) == 0x87
    wait_for(lambda: broker.ask("broker metrics")["messages.will.denied"] == 1, 10, "the will to be denied")


def test_rewritten_and_automatic_subscriptions_outlive_a_reload(sluice, client, tmp_path, topic):
    """The right is for what the client asked for; what the operator gave needs none."""
    path = rules_file(tmp_path, {"permission": "allow", "topics": [topic + "/asked/#"]},
                      {"permission": "allow", "action": "publish", "who": {"username": "op"}})
    broker = sluice({
        "authorization": {"sources": [{"type": "file", "path": path}]},
        "rewrite": [{"action": "subscribe", "source_topic": topic + "/asked/#", "re": "^(.+)/asked/(.+)$", "dest_topic": "$1/real/$2"}],
        "auto_subscribe": {"topics": [{"topic": topic + "/given", "qos": 1}]}})
    opened, sender = client(broker, version=5), client(broker, version=5, username="op")
    opened.subscribe(topic + "/asked/x")
    assert suback(opened, topic + "/real/x") == [0x87]
    broker.ctl("access", "reload")
    opened.ping()
    for name in ("real/x", "given"):
        sender.publish(f"{topic}/{name}", name.encode(), qos=1)
    assert [m.payload for m in opened.receive(2)] == [b"real/x", b"given"]
    rules_file(tmp_path, {"permission": "allow", "action": "publish", "topics": [topic + "/#"]})
    broker.ctl("access", "reload")
    wait_for(lambda: topic + "/real/x" not in broker.ctl("subscriptions", "list").stdout, 5, "the subscription's end")


@pytest.mark.parametrize("by", ["publish", "will", "delayed"])
def test_a_retained_message_is_judged_by_the_topic_that_its_client_published_to(sluice, client, tmp_path, topic, by):
    """CVE-2018-12546: a reload neither hides what `rewrite` has given another topic, nor lets it pass when its client lost the right."""
    read = {"permission": "allow", "action": "subscribe", "topics": [topic + "/new/#"]}
    path = rules_file(tmp_path, read, {"permission": "allow", "action": "publish", "topics": [topic + "/old/#"]})
    broker = sluice({"authorization": {"sources": [{"type": "file", "path": path}]}, "rewrite": [
        {"action": "publish", "source_topic": topic + "/old/#", "re": "^(.+)/old/(.+)$", "dest_topic": "$1/new/$2"}]})
    sender = client(broker, version=5, will=Will(topic + "/old/x", b"kept", retain=True) if by == "will" else None)
    if by == "will":
        sender.close()
    else:
        assert sender.publish(("$delayed/1/" if by == "delayed" else "") + topic + "/old/x", b"kept", qos=1, retain=True) in (0, 0x10)
    wait_for(lambda: topic + "/new/x" in broker.ctl("retainer", "topics").stdout, 10, "the message to be retained")
    broker.ctl("access", "reload")
    reader = client(broker, version=5)
    reader.subscribe(topic + "/new/#")
    assert reader.message().payload == b"kept"
    rules_file(tmp_path, read, {"permission": "allow", "action": "publish", "topics": [topic + "/new/#"]})
    broker.ctl("access", "reload")
    reader.subscribe(topic + "/new/#")
    reader.ping()
    assert not reader.messages


def test_a_name_that_takes_a_rule_long_does_so_once(sluice, client):
    """A regular expression is given up after milliseconds; thousands of filters in one packet would hold up everybody else."""
    slow = {"permission": "allow", "who": {"clientid_re": "^([a-z]+-?)+$"}, "topics": ["x/#"]}
    broker = sluice({"node": {"shards": 1}, **acl("", slow), **ANY_NAME})
    made, other = client(broker, "a" * 30 + "!", version=5), client(broker, version=5)
    made.send(packet(SUBSCRIBE, 2, number(1) + b"\0" + b"".join(text(f"t{n}") + b"\0" for n in range(50_000))))
    assert set(made.reply(SUBACK, 1)[1:]) == {0x87}
    other.ping()


def test_a_name_that_takes_a_ban_long_does_so_once(sluice, client, topic):
    """Each retained message asks whether its client is banned by now."""
    broker = sluice({"node": {"shards": 1}, "authentication": [BUILT_IN]})
    broker.ctl("users", "add", "ann", "pw")
    broker.ctl("banned", "add", "clientid_re", "^([a-z]+-?)+$")
    ann = {"version": 5, "username": "ann", "password": "pw"}
    # As long as one can be without the expression being given up, which counts as banned.
    made = client(broker, next(name for name in ("a" * count + "!" for count in range(30, 0, -1))
                               if connack(broker.port, name, username="ann", password="pw") == 0), **ann)
    for count in range(30_000):
        made.send(made.publish_packet(f"{topic}/{count}", b"x", retain=True))
    made.ping()
    reader = client(broker, "1", **ann)
    reader.subscribe(topic + "/#")
    assert len({message.topic for message in reader.receive(30_000)}) == 30_000


# ---------------------------------------------------------------- after CONNECT


def test_sixty_thousand_levels_are_refused_and_harm_nobody(sluice, client, topic):
    """CVE-2019-11779"""
    broker = sluice()
    bystander = client(broker, version=5)
    for name in ("/" * 65_400, "+/" * 32_000 + "#", "a/" * 32_000 + "a"):
        opened = client(broker, version=5)
        try:
            assert suback(opened, name)[0] >= 0x80
            opened.send(opened.publish_packet(name.replace("+", "x").replace("#", "x"), b"", 1, False, 7))
            opened.wait_closed()
        except Closed:
            pass
        try:
            assert connack(broker.port, will=Will(name.replace("+", "x").replace("#", "x"), b"w")) >= 0x80
        except Closed:
            pass
    bystander.ping()


def test_a_packet_has_a_hundred_user_properties_at_most(sluice, client, topic):
    """CVE-2021-41039: and no more is paid for a packet of thousands than for its first hundred."""
    broker = sluice()
    bystander = client(broker, version=5)
    few, many = ({0x26: [("a", "b")] * count} for count in (100, 101))
    thousands = {0x26: [("a", "b")] * 9_000}
    assert connack(broker.port, connect_properties=few) == 0
    assert connack(broker.port, will=Will(topic, b"w", properties=few)) == 0
    for properties in (many, thousands):
        assert connack(broker.port, connect_properties=properties) == 0x97
        assert connack(broker.port, will=Will(topic, b"w", properties=properties)) == 0x97
    opened = client(broker, version=5)
    opened.subscribe(topic, properties=few)
    opened.publish(topic, b"x", qos=1, properties=few)
    assert opened.message().properties[0x26] == few[0x26]
    for act in (lambda c: c.publish(topic, b"x", qos=1, properties=many), lambda c: c.subscribe(topic, properties=many)):
        opened = client(broker, version=5)
        with pytest.raises(Closed):
            act(opened)
        assert next(body for kind, body in opened.others if kind == DISCONNECT)[0] == 0x97
    bystander.ping()


def test_only_servers_send_some_packets_and_nothing_follows_a_disconnect(sluice, client, topic):
    """CVE-2021-28166, CVE-2024-8376"""
    broker = sluice()
    watcher = client(broker, version=5)
    watcher.subscribe(topic)
    for data in (b"\x20\x02\x00\x00", b"\x90\x03\x00\x01\x00", b"\xb0\x02\x00\x01", b"\xd0\x00", b"\x00\x00", b"\xf0\x00"):
        opened = client(broker, version=5)
        opened.send(data + opened.publish_packet(topic, b"no"))
        opened.wait_closed()
    opened = client(broker, version=5)
    opened.send(packet(14, 0, b"") + opened.publish_packet(topic, b"no"))
    opened.wait_closed()
    watcher.nothing_came(topic)


def test_one_packet_identifier_again_and_again_is_one_message(sluice, client, topic):
    """CVE-2023-28366"""
    broker = sluice()
    watcher, opened = client(broker, version=5), client(broker, version=5, acknowledge=False)
    watcher.subscribe(topic)
    before = broker.rss_kb()
    for _ in range(20_000):
        opened.send(opened.publish_packet(topic, b"x" * 100, 2, False, 7, duplicate=True))
    opened.ping()
    assert watcher.message().payload == b"x" * 100
    watcher.nothing_came(topic + "/mark")
    assert broker.rss_kb() - before < 16 * 1024


def test_a_will_that_waits_longer_than_its_session_comes_once(sluice, client, topic):
    """CVE-2019-11778"""
    broker = sluice()
    watcher = client(broker, version=5)
    watcher.subscribe(topic)
    client(broker, version=5, properties={0x11: 1}, will=Will(topic, b"w", properties={0x18: 100})).close()
    assert watcher.message(5).payload == b"w"
    watcher.nothing_came(topic + "/mark")


# ---------------------------------------------------------------- files


def test_all_that_the_broker_writes_is_its_owners_alone(sluice, client, topic):
    """CVE-2017-9868"""
    os.umask(0o022)
    broker = sluice({"authentication": [BUILT_IN], "authorization": {"sources": [{"type": "built_in_database"}]}})
    broker.ctl("users", "add", "ann", "pw", "superuser")
    broker.ctl("acl", "add", "all", "{permission: allow, topics: ['%s']}" % topic)
    broker.ctl("banned", "add", "clientid", "bad", "1h")
    opened = client(broker, version=5, username="ann", password="pw", properties={0x11: 100})
    opened.subscribe(topic, qos=1)
    opened.publish(topic, b"kept", qos=1, retain=True)
    found = [path for path in broker.data.rglob("*")]
    assert found
    for path in found:
        assert stat.S_IMODE(path.lstat().st_mode) & 0o077 == 0, f"{path} {oct(path.lstat().st_mode)}"


def test_the_broker_writes_no_core_file_though_it_was_started_with_the_right_to(sluice):
    """It would hold passwords and keys."""
    if resource.getrlimit(resource.RLIMIT_CORE)[1] == 0:
        pytest.skip("nobody may write core files here")
    broker = sluice(wrapper=["sh", "-c", 'ulimit -Sc "$(ulimit -Hc)" && exec "$@"', "sh"])
    assert resource.prlimit(broker.pid, resource.RLIMIT_CORE)[0] == 0
