"""Who may connect and who may do what, asked of the real binary."""

import base64
import hashlib
import json
import os
import ssl
import stat
import subprocess
import time

import pytest

from support.access import ANY_NAME, BUILT_IN, acl, connack, suback, token
from support.broker import binary, free_port, run_sluice
from support.certificates import make_certificates
from support.live_files import stored_bytes
from support.mqtt import (CONNACK, DISCONNECT, PUBACK, PUBCOMP, PUBREC, PUBREL, SUBACK, SUBSCRIBE, Client, Closed, Will, packet, text,
                          unique)
from support.terminal import table_rows
from support.tls import TLSClient, trusting
from support.waiting import holds_for, wait_for

COMPOSED, DECOMPOSED = "jos\u00e9", "jose\u0301"  # Look the same, are two names. [MQTT-1.5.4-1]

RULES_OF_CLIENTS = """
version: 1
rules:
  clients:
    sql: SELECT clientid, username, reason_code FROM "$events/client_connack", "$events/client_check_authn_complete"
    actions:
      - republish: {topic: TOPIC, payload: "${.}"}
"""

# Made by crypt(3) of libxcrypt.
BCRYPT_OF_PW = "$2b$04$CCCCCCCCCCCCCCCCCCCCC.31NqtHBKsxWbnyluzScP.pcWeG7T10u"

# ---------------------------------------------------------------- authentication


def test_built_in_users_can_be_saved_and_brought_to_another_node(sluice, tmp_path):
    first, second, third = (sluice({"authentication": [BUILT_IN]}) for _ in range(3))
    first.ctl("users", "add", "ann", "pw", "superuser")
    (tmp_path / "users.json").write_text(first.ctl("users", "export").stdout)
    for broker, file in [(second, tmp_path / "users.json"), (third, first.data / "users.json")]:
        assert broker.ctl("users", "import", str(file)).stdout.startswith("1 of 1 users")
        assert connack(broker.port, username="ann", password="pw") == 0
        assert {"User": "ann", "Superuser": "yes"} in table_rows(broker.ctl("users", "list").stdout)
        assert connack(broker.port, username="ann", password="other") == 0x86


def test_a_piped_password_loses_its_byte_order_mark_and_must_be_text(sluice):
    broker = sluice({"authentication": [BUILT_IN]})
    command = [binary(), "ctl", "--config", str(broker.config), "users", "add", "ann", "-"]
    refused = subprocess.run(command, input=b"caf\xe9\n", capture_output=True, env=broker.environment, timeout=60)
    assert refused.returncode != 0 and b"is not UTF-8 text" in refused.stderr
    subprocess.run(command, input=b"\xef\xbb\xbfs3cret\r\n", check=True, env=broker.environment, timeout=60)
    assert connack(broker.port, username="ann", password="s3cret") == 0


def test_built_in_users_come_from_the_command_line_and_survive_a_restart(sluice):
    broker = sluice({"authentication": [BUILT_IN]})
    assert connack(broker.port, username="ann", password="pw") == 0x86
    assert broker.ctl("users", "add", "ann", "pw").stdout == "ok\n"
    assert broker.ctl("users", "add", "ann", "other", check=False).returncode == 5
    assert connack(broker.port, username="ann", password="pw") == 0
    assert connack(broker.port, username="ann", password="wrong") == 0x86
    assert connack(broker.port, username="bob", password="pw") == 0x86, "an unknown user is told the same"
    assert connack(broker.port, username="ann", password="wrong", version=4) == 4
    assert connack(broker.port) == 0x87
    assert connack(broker.port, version=4) == 5
    assert {"User": "ann", "Superuser": "no"} in table_rows(broker.ctl("users", "list").stdout)
    assert stat.S_IMODE(os.stat(broker.data / "users.json").st_mode) == 0o600
    broker.ctl("users", "passwd", "ann", "new")
    assert connack(broker.port, username="ann", password="pw") == 0x86
    broker.kill()
    broker.start()
    assert connack(broker.port, username="ann", password="new") == 0
    broker.ctl("users", "del", "ann")
    assert connack(broker.port, username="ann", password="new") == 0x86
    assert broker.ctl("users", "del", "ann", check=False).returncode == 4


def test_a_known_user_without_a_password_is_refused(sluice):
    """CVE-2016-9877, CVE-2026-32696: every identity field may be missing."""
    broker = sluice({"authentication": [BUILT_IN]})
    broker.ctl("users", "add", "ann", "pw")
    assert connack(broker.port, username="ann") == 0x86
    assert connack(broker.port, username="ann", version=4) == 4
    assert connack(broker.port, username="ann", password="") == 0x86
    assert connack(broker.port, username="", password="pw") == 0x86
    assert connack(broker.port, password="pw") == 0x86
    assert connack(broker.port, client_id="", username="ann", password="pw") == 0


@pytest.mark.parametrize("backend", ["built_in_database", "file"])
def test_a_password_can_belong_to_a_client_identifier(sluice, client, tmp_path, backend):
    """The user name says nothing then, not even when its user is removed."""
    path = tmp_path / "passwords"
    path.write_text(f"pump:{BCRYPT_OF_PW}\nvalve:{BCRYPT_OF_PW}\n")
    source = {"path": str(path)} if backend == "file" else {}
    broker = sluice({"authentication": [{"mechanism": "password_based", "backend": backend, "user_id_type": "clientid", **source}]})
    if backend != "file":
        broker.ctl("users", "import", str(path))
    assert connack(broker.port, "pump", username="pump", password="no") == 0x86
    assert connack(broker.port, "stranger", username="pump", password="pw") == 0x86
    pump, valve = (client(broker, name, version=5, username=user, password="pw") for name, user in [("pump", None), ("valve", "pump")])
    path.write_text(f"valve:{BCRYPT_OF_PW}\n")
    broker.ctl(*(("access", "reload") if backend == "file" else ("users", "del", "pump")))
    assert pump.wait_closed()[0] == 0x98
    valve.ping()


def test_a_removed_user_is_disconnected(sluice, client):
    broker = sluice({"authentication": [BUILT_IN]})
    broker.ctl("users", "add", "ann", "pw")
    connected = client(broker, version=5, username="ann", password="pw")
    broker.ctl("users", "del", "ann")
    assert connected.wait_closed()[0] == 0x98


def test_a_password_file_of_mosquitto_is_read_and_read_again(sluice, tmp_path):
    path = tmp_path / "passwords"
    subprocess.run(["mosquitto_passwd", "-c", "-b", path, "ann", "pw"], check=True, timeout=20)
    broker = sluice({"authentication": [{"mechanism": "password_based", "backend": "file", "path": str(path)}]})
    assert connack(broker.port, username="ann", password="pw") == 0
    assert connack(broker.port, username="ann", password="no") == 0x86
    subprocess.run(["mosquitto_passwd", "-b", path, "bob", "pw2"], check=True, timeout=20)
    broker.ctl("access", "reload")
    assert connack(broker.port, username="bob", password="pw2") == 0
    path.write_text("bob:canary-1f\nbroken\n")
    failed = broker.ctl("access", "reload", check=False)
    assert failed.returncode == 1 and "line 1" in failed.stderr and "canary" not in failed.stderr
    assert connack(broker.port, username="bob", password="pw2") == 0, "a failed reload keeps the users"


def test_a_user_that_a_password_file_has_no_more_is_disconnected(sluice, client, tmp_path):
    path = tmp_path / "passwords"
    for flags, name in ((["-c"], "ann"), ([], "bob")):
        subprocess.run(["mosquitto_passwd", *flags, "-b", path, name, "pw"], check=True, timeout=20)
    broker = sluice({"authentication": [{"mechanism": "password_based", "backend": "file", "path": str(path)}]})
    ann, bob = (client(broker, version=5, username=name, password="pw") for name in ("ann", "bob"))
    subprocess.run(["mosquitto_passwd", "-D", path, "ann"], check=True, timeout=20)
    broker.ctl("access", "reload")
    assert ann.expect_other(DISCONNECT)[1][0] == 0x98
    bob.ping()


# Of "pw" with the salt "salt"; bcrypt has its own in the hash, and in EMQX's files once more beside it.
HASHES = [
    ({}, hashlib.sha256(b"saltpw").hexdigest(), "salt"),  # as EMQX has it where nothing is configured
    ({"name": "sha256", "salt_position": "prefix"}, hashlib.sha256(b"saltpw").hexdigest(), "salt"),
    ({"name": "pbkdf2", "mac_fun": "sha512", "iterations": 1000}, hashlib.pbkdf2_hmac("sha512", b"pw", b"salt", 1000).hex(), "salt"),
    ({"name": "scrypt", "rounds": 1024}, hashlib.scrypt(b"pw", salt=b"salt", n=1024, r=8, p=1, dklen=32).hex(), "salt"),
    ({"name": "bcrypt"}, BCRYPT_OF_PW, BCRYPT_OF_PW[:29]),
]


@pytest.mark.parametrize("algorithm, digest, salt", HASHES, ids=[algorithm.get("name", "unnamed") for algorithm, *_ in HASHES])
def test_users_are_imported_from_emqx_files(sluice, tmp_path, algorithm, digest, salt):
    (tmp_path / "users.csv").write_text(f"user_id,password_hash,salt,is_superuser\nann,{digest},{salt},true\n")
    (tmp_path / "users.json").write_text(json.dumps([{"user_id": "bob", "password_hash": digest, "salt": salt, "is_superuser": False}]))
    broker = sluice({"authentication": [{**BUILT_IN, "password_hash_algorithm": algorithm}]})
    for file in ("users.csv", "users.json"):
        assert broker.ctl("users", "import", str(tmp_path / file)).stdout.startswith("1 of 1 users")
    for user in ("ann", "bob"):
        assert connack(broker.port, username=user, password="pw") == 0
        assert connack(broker.port, username=user, password="no") == 0x86
    assert broker.ctl("users", "list").stdout == "User  Superuser\nann   yes\nbob   no\n"


def test_imported_hashes_that_say_how_they_were_made_need_no_setting(sluice, tmp_path):
    """A file of several kinds, for a broker that hashes otherwise; they are what they were after a restart."""
    salt = base64.b64encode(b"salt").decode()
    keys = {"scrypt$1024$8$1": hashlib.scrypt(b"pw", salt=b"salt", n=1024, r=8, p=1, dklen=32),
            "pbkdf2-sha256$1000": hashlib.pbkdf2_hmac("sha256", b"pw", b"salt", 1000)}
    hashes = [BCRYPT_OF_PW, *(f"${name}${salt}${base64.b64encode(key).decode()}" for name, key in keys.items())]
    (tmp_path / "users").write_text("".join(f"user{n}:{digest}\n" for n, digest in enumerate(hashes)))
    broker = sluice({"authentication": [BUILT_IN]})
    assert broker.ctl("users", "import", str(tmp_path / "users")).stdout.startswith("3 of 3 users")
    for _ in range(2):
        assert [connack(broker.port, username=f"user{n}", password="pw") for n in range(3)] == [0] * 3
        assert [connack(broker.port, username=f"user{n}", password="no") for n in range(3)] == [0x86] * 3
        broker.kill()
        broker.start()


def test_tokens_are_verified_and_bring_rules_and_an_end(sluice, client, topic):
    broker = sluice({"authentication": [{
        "mechanism": "jwt", "from": "password", "secret": "${env:JWT_KEY}", "verify_claims": {"username": "${username}"}}]},
        env={"JWT_KEY": "key"})
    now = int(time.time())
    good = {"username": "ann", "exp": now + 100}
    for algorithm in ("HS256", "HS384", "HS512"):
        assert connack(broker.port, username="ann", password=token(good, algorithm=algorithm)) == 0
    assert connack(broker.port, username="bob", password=token(good)) == 0x86
    assert connack(broker.port, username="ann", password=token(good, secret=b"other")) == 0x86
    assert connack(broker.port, username="ann", password=token({**good, "exp": now - 1})) == 0x86
    assert connack(broker.port, username="ann", password=token({**good, "nbf": now + 50})) == 0x86
    assert connack(broker.port, username="ann", password="no token") == 0x86
    rules = [{"permission": "allow", "action": "publish", "topic": topic + "/${clientid}"}]
    held = client(broker, "c1", version=5, username="ann", password=token({**good, "acl": rules}))
    assert held.publish(topic + "/c1", qos=1) == 0x10
    assert held.publish(topic + "/c2", qos=1) == 0x87
    assert suback(held, topic) == [0x87]
    broken = token({**good, "acl": [{"permission": "allow", "acton": "publish"}]})
    assert connack(broker.port, username="ann", password=broken) == 0x87
    ends = client(broker, version=5, username="ann", password=token({**good, "exp": int(time.time()) + 5}))
    assert ends.wait_closed()[0] == 0x87


def test_tokens_are_taken_as_emqx_takes_them(sluice, client, topic):
    """From issuers whose clock is a little ahead, that write times as texts, rules with `pub`, `sub` and null, and flags as numbers."""
    broker = sluice({"authentication": [{"mechanism": "jwt", "secret": "${env:KEY}"}], "authorization": {"sources": []}}, env={"KEY": "key"})
    now = int(time.time())
    for claims, code in [({"iat": now + 60}, 0), ({"exp": str(now + 60)}, 0), ({"exp": str(now - 60)}, 0x86), ({"exp": "soon"}, 0x86),
                         ({"nbf": str(now - 60)}, 0), ({"nbf": str(now + 60)}, 0x86)]:
        assert connack(broker.port, username="ann", password=token(claims)) == code, claims
    rules = [{"permission": "allow", "action": "pub", "topic": topic, "qos": None, "retain": None},
             {"permission": "allow", "action": "sub", "topic": f"{topic}/in"}]
    ann = client(broker, version=5, username="ann", password=token({"acl": rules}))
    assert ann.publish(topic, qos=1) == 0x10 and suback(ann, topic, f"{topic}/in") == [0x87, 0]
    for flag, code in [(1, 0x10), ("true", 0x10), (0, 0x87), ("false", 0x87)]:
        assert client(broker, version=5, username="root", password=token({"is_superuser": flag})).publish(topic + "/x", qos=1) == code, flag


def test_the_http_authenticator_is_asked_and_a_failure_lets_nobody_in(sluice, service):
    def answer(request):
        user = request["body"]["username"]
        return {"ann": (200, {"result": "allow"}), "root": (200, {"result": "allow", "is_superuser": True}), "gone": 204,
                "bob": (200, {"result": "deny"}), "five": 500, "odd": (200, {"no": "result"}), "hang": None,
                "": (200, {"result": "ignore"})}[user]

    http_service = service(answer)
    broker = sluice({
        "authentication": [{
            "mechanism": "password_based", "backend": "http", "method": "post", "url": http_service.url + "/auth/${clientid}",
            "headers": {"x-key": "${env:SERVICE_KEY}"}, "request_timeout": "1s",
            "body": {"username": "${username}", "password": "${password}", "ip": "${peerhost}", "cn": "${cert_common_name}"}}],
        "log": {"level": "debug"}}, env={"SERVICE_KEY": "canary-51ab"})
    # Each with a session of its own: one that is just ending is still its user's.
    codes = {user: connack(broker.port, "a/b c" if user == "ann" else None, username=user, password="canary-pw") for user in
             ("ann", "root", "gone", "bob", "five", "odd", "hang")}
    assert codes == {"ann": 0, "root": 0, "gone": 0, "bob": 0x86, "five": 0x88, "odd": 0x88, "hang": 0x88}
    first = http_service.seen[0]
    assert first["path"] == "/auth/a%2Fb%20c", "values don't change the path"
    assert first["body"] == {"username": "ann", "password": "canary-pw", "ip": "127.0.0.1", "cn": ""}
    assert connack(broker.port) == 0x87, "nothing is missing but names"
    assert "canary" not in broker.output


def test_a_header_that_is_written_in_two_cases_is_sent_once(sluice, service):
    http_service = service(lambda _: (200, {"result": "allow"}))
    entry = {"mechanism": "password_based", "backend": "http", "method": "post", "url": http_service.url}
    broker = sluice({"authentication": [{**entry, "headers": {"X-Site": "old", "x-site": "new"}}]})
    assert connack(broker.port, username="ann", password="pw") == 0
    assert [value for name, value in http_service.seen[0]["headers"].items() if name.lower() == "x-site"] == ["new"]


@pytest.mark.parametrize("setting, code, asked", [(True, 0, ["", "ann"]), ("quick_deny_anonymous", 0x87, ["ann"])], ids=["true", "quick"])
def test_a_listener_can_refuse_clients_without_credentials_before_anybody_is_asked(sluice, service, setting, code, asked):
    http_service = service(lambda request: 204)
    broker = sluice({"listeners": {"tcp": {"default": {"enable_authn": setting}}}, "authentication": [
        {"mechanism": "password_based", "backend": "http", "url": http_service.url + "/", "body": {"username": "${username}"}}]})
    assert connack(broker.port) == code
    assert connack(broker.port, username="ann", password="pw") == 0
    assert [request["body"]["username"] for request in http_service.seen] == asked


def test_a_listener_refuses_clients_without_credentials_also_where_there_is_nobody_to_ask(sluice):
    broker = sluice({"listeners": {"tcp": {"default": {"enable_authn": "quick_deny_anonymous"}}}})
    assert connack(broker.port) == 0x87
    assert connack(broker.port, username="ann") == 0


def test_a_client_that_goes_while_it_is_asked_about_leaves_nothing(sluice, service):
    http_service = service(lambda request: None)
    broker = sluice({"authentication": [{"mechanism": "password_based", "backend": "http", "url": http_service.url + "/",
                                         "request_timeout": "1s", "body": {"u": "${username}"}}]})
    for _ in range(20):
        with Client(broker.port, connect=False) as opened:
            opened.send(opened.connect_packet(username="x"))
    wait_for(lambda: broker.ask("broker stats")["connections.count"] == 0, 15, lambda: "connections to end")
    assert broker.ctl_json("broker", "stats")["sessions.count"] == 0


def asking_for_certificates(tmp_path):
    """The certificates' folder, and a port with its listener."""
    folder, port = make_certificates(tmp_path), free_port()
    options = {"certfile": str(folder / "server.pem"), "keyfile": str(folder / "server.key"),
               "cacertfile": str(folder / "ca.pem"), "verify": "verify_peer", "fail_if_no_peer_cert": False}
    return folder, port, {"ssl": {"default": {"bind": f"127.0.0.1:{port}", "ssl_options": options}}}


def test_certificates_name_the_user(sluice, tmp_path, topic):
    folder, port, listeners = asking_for_certificates(tmp_path)
    broker = sluice({
        "listeners": listeners,
        "mqtt": {"peer_cert_as_username": "cn"}, "authentication": [{"mechanism": "client_certificate"}],
        "authorization": {"sources": [{"type": "file", "rules": [
            {"permission": "allow", "topics": [topic + "/${cert_common_name}/#"]}]}]}})
    context = ssl.create_default_context(cafile=folder / "ca.pem")

    def connect(context):
        opened = Client(port, unique(), version=5, connect=False)
        opened.sock = context.wrap_socket(opened.sock, server_hostname="127.0.0.1")
        opened.send(opened.connect_packet())
        return opened

    with connect(context) as bare:
        assert bare.expect_other(CONNACK)[1][1] == 0x87
    context.load_cert_chain(folder / "client.pem", folder / "client.key")
    with connect(context) as named:
        named.finish_connect()
        assert "username=client," in broker.ctl("clients", "list").stdout
        assert named.publish(topic + "/client/x", qos=1) == 0x10
        assert named.publish(topic + "/server/x", qos=1) == 0x87
    assert connack(broker.port) == 0x87


def test_rules_can_speak_of_the_whole_subject_of_a_certificate(sluice, tmp_path, topic):
    folder, port, listeners = asking_for_certificates(tmp_path)
    folder.authority.issue("pump", subject="/O=Example/CN=pump")
    sluice({"listeners": listeners, **acl(topic, {"permission": "allow", "topics": [topic + "/${cert_subject}"]})})
    subjects = ["CN=pump,O=Example", "CN=pump,O=Other", "pump", "", "${cert_subject}"]
    for name, codes in [("pump", [0x10] + [0x87] * 4), (None, [0x87] * 5)]:
        with TLSClient(port, trusting(folder, name), version=5) as opened:
            assert [opened.publish(f"{topic}/{subject}", qos=1) for subject in subjects] == codes, name


def test_a_certificate_vouches_for_its_own_names_alone(sluice, tmp_path):
    folder, port, listeners = asking_for_certificates(tmp_path)
    broker = sluice({
        "listeners": listeners,
        "authentication": [{"mechanism": "client_certificate"}, BUILT_IN]})
    broker.ctl("users", "add", "admin", "pw")
    context = ssl.create_default_context(cafile=folder / "ca.pem")
    context.load_cert_chain(folder / "client.pem", folder / "client.key")
    for username, password, code in [(None, None, 0), ("client", None, 0), ("admin", None, 0x86), ("admin", "no", 0x86), ("admin", "pw", 0)]:
        with Client(port, unique(), version=5, connect=False) as opened:
            opened.sock = context.wrap_socket(opened.sock, server_hostname="127.0.0.1")
            opened.send(opened.connect_packet(username=username, password=password))
            assert opened.expect_other(CONNACK)[1][1] == code, (username, password)
            if code == 0:
                assert f"username={username or 'client'}," in broker.ctl("clients", "list").stdout


def test_a_certificate_vouches_for_its_name_byte_for_byte(sluice, tmp_path):
    folder, port, listeners = asking_for_certificates(tmp_path)
    folder.authority.issue("jose", subject=f"/CN={COMPOSED}")
    sluice({"listeners": listeners, "authentication": [{"mechanism": "client_certificate"}]})
    context = ssl.create_default_context(cafile=folder / "ca.pem")
    context.load_cert_chain(folder / "jose.pem", folder / "jose.key")
    for username, code in [(COMPOSED, 0), (DECOMPOSED, 0x86)]:
        with Client(port, unique(), version=5, connect=False) as opened:
            opened.sock = context.wrap_socket(opened.sock, server_hostname="127.0.0.1")
            opened.send(opened.connect_packet(username=username))
            assert opened.expect_other(CONNACK)[1][1] == code, ascii(username)


def test_the_chain_goes_on_where_one_ignores_the_client(sluice, service):
    http_service = service(lambda request: (200, {"result": "ignore"}))
    broker = sluice({"authentication": [
        {"mechanism": "jwt", "secret": "${env:JWT_KEY}"},
        {"mechanism": "password_based", "backend": "http", "url": http_service.url + "/", "body": {"u": "${username}"}},
        BUILT_IN]}, env={"JWT_KEY": "key"})
    broker.ctl("users", "add", "ann", "pw")
    assert connack(broker.port, username="ann", password="pw") == 0
    assert connack(broker.port, username="ann", password="no") == 0x86


def test_a_listener_for_strangers_is_not_started_without_a_word(sluice):
    broker = sluice({"listeners": {"tcp": {"default": {"bind": f"0.0.0.0:{free_port()}"}}}}, run=False)
    broker.launch()
    assert broker.exit_code() == 1
    assert "SEC003" in broker.output and "allow_anonymous: true" in broker.output


def test_secrets_are_taken_by_reference_alone(sluice):
    rule = 'rules: {r: {sql: SELECT * FROM "t", actions: [{webhook: {url: "http://127.0.0.1:1", auth: {bearer: "%s"}}}]}}\n'
    broker = sluice({"node": {"cookie": "canary-7f3a"}}, run=False)
    broker.launch()
    assert broker.exit_code() == 1
    assert "SEC001" in broker.output and "${file:/path}" in broker.output and "canary" not in broker.output
    broker = sluice({}, {"a.yaml": rule % "${env:TOKEN}"}, env={"TOKEN": "canary-7f3a"})
    broker.write_rules("a.yaml", rule % "canary-7f3a")
    broker.wait_for_output("the previous rules stay active", 10)
    assert "SEC001" in broker.output and "canary" not in broker.output


# ---------------------------------------------------------------- authorization


@pytest.mark.parametrize("section", [{"sources": [{"type": "file", "path": "acl.yaml", "enable": False}]}, {"deny_action": "disconnect"}],
                         ids=["a source that is switched off", "no source"])
def test_authorization_without_a_source_that_works_allows_nothing(sluice, client, topic, section):
    broker = sluice({"authorization": {**section, "deny_action": "ignore"}})
    assert client(broker, version=5).publish(topic, qos=1) == 0x87


def test_the_brokers_topics_are_closed_to_clients_whose_credentials_bring_no_rules(sluice, client, topic):
    broker = sluice({"authentication": [{"mechanism": "jwt", "secret": "${env:JWT_KEY}"}]}, env={"JWT_KEY": "key"})
    plain = client(broker, version=5, username="ann", password=token({"sub": "ann"}))
    assert plain.publish(topic, qos=1) == 0x10
    assert plain.publish("$SYS/brokers/x/version", b"9", qos=1, retain=True) == 0x87
    named = client(broker, version=5, username="bob", password=token({"sub": "bob", "acl": {"pub": ["$SYS/x"]}}))
    assert named.publish("$SYS/x", qos=1) == 0x10


@pytest.fixture(params=["jwt", "http"])
def bringing(request, sluice, client, service):
    """`bringing(claims)`: a client whose token, or whose service's answer, says so; its broker has no `authorization`."""
    if request.param == "jwt":
        entry, password = {"mechanism": "jwt", "secret": "${env:KEY}"}, token
    else:
        url = service(lambda asked: (200, {"result": "allow", **json.loads(asked["body"]["claims"])})).url
        entry, password = {"mechanism": "password_based", "backend": "http", "url": url + "/", "body": {"claims": "${password}"}}, json.dumps
    broker = sluice({"authentication": [entry]}, env={"KEY": "key"})
    return lambda claims: client(broker, version=5, username="ann", password=password(claims))


def test_a_client_that_brings_rules_may_do_nothing_else_though_there_is_no_authorization(bringing, topic):
    held = bringing({"acl": [{"permission": "allow", "action": "publish", "topic": topic}]})
    assert [held.publish(name, qos=1) for name in (topic, topic + "/other", "$SYS/broker/connection/b/state")] == [0x10, 0x87, 0x87]
    assert suback(held, topic) == [0x87]


def test_a_bridge_that_brings_no_rules_may_say_whether_it_is_connected(bringing, topic):
    bridge = bringing({})
    assert [bridge.publish(name, qos=1) for name in (topic, "$SYS/broker/other", "$SYS/broker/connection/b/state")] == [0x10, 0x87, 0x10]


def test_what_clients_may_do_while_they_are_away_outlives_a_restart(sluice, client, topic):
    """Superusers, and clients whose rights came with a token, are more than their names."""
    broker = sluice({
        "authentication": [{"mechanism": "jwt", "secret": "${env:JWT_KEY}"}],
        "authorization": {"sources": [{"type": "built_in_database"}]}}, env={"JWT_KEY": "key"})
    root = token({"is_superuser": True})
    device = token({"acl": {"sub": [f"{topic}/d"], "pub": [f"{topic}/will"]}})
    stay = {0x11: 3600}
    for name, password, filter, will in [("root", root, f"{topic}/r", "other"), ("device", device, f"{topic}/d", "will")]:
        away = client(broker, name, version=5, username=name, password=password, properties=stay,
                      will=Will(f"{topic}/{will}", name.encode(), retain=True))
        assert away.subscribe(filter, qos=1) == [1]
    broker.kill()
    broker.start()
    # Whoever adds a rule has all sessions looked at.
    broker.ctl("acl", "add", "all", "{permission: deny, topic: nobody/#}")
    seen = client(broker, version=5, username="w", password=root)
    with client(broker, version=5, username="heir", password=root) as heir:
        heir.subscribe(f"{topic}/+")
        heir.until(lambda: {m.payload for m in heir.messages} == {b"root", b"device"}, what="the wills")
    for part in ("r", "d"):
        assert seen.publish(f"{topic}/{part}", part.encode(), qos=1) == 0
    for name, password, payload in [("root", root, b"r"), ("device", device, b"d")]:
        back = client(broker, name, version=5, username=name, password=password, clean=False, properties=stay)
        assert back.session_present and back.message().payload == payload


def test_what_no_rule_allows_is_denied(sluice, client, topic):
    """And a 3.1.1 client, which cannot be told, gets its acknowledgement. [MQTT3-3.3.5-2]"""
    broker = sluice(acl(topic, {"permission": "allow", "topics": [topic + "/${clientid}/#"]},
                        {"permission": "allow", "action": "subscribe", "topics": [topic + "/all/#"]}) | ANY_NAME)
    mine = client(broker, "c1", version=5)
    assert mine.publish(topic + "/c1/a", qos=1) == 0x10
    assert mine.publish(topic + "/c2/a", qos=1) == 0x87
    assert mine.publish(topic + "/c2/a", qos=2) == 0x87
    assert suback(mine, topic + "/c1/#", "#", topic + "/+/a", topic + "/all/x", "$share/g/" + topic + "/c2/#") == [
        0, 0x87, 0x87, 0, 0x87]
    mine.publish(topic + "/c2/a")
    mine.ping()
    old = client(broker, "c3", version=4)
    assert suback(old, topic + "/c1/#", topic + "/all/y") == [0x80, 0]
    assert old.publish(topic + "/c1/a", qos=1) == 0
    assert old.publish(topic + "/c1/a", qos=2) == 0
    mine.nothing_came(topic + "/c1/a")
    metrics = broker.ctl_json("broker", "metrics")
    assert metrics["packets.publish.auth_error"] == 5 and metrics["packets.subscribe.auth_error"] == 4


def test_a_condition_on_retained_messages_says_nothing_of_subscriptions(sluice, client, topic):
    """A SUBSCRIBE has no retain flag: a rule for both actions holds for it all the same, as in EMQX."""
    broker = sluice(acl(topic, {"permission": "deny", "action": "all", "retain": True, "topics": [f"{topic}/secret/#"]},
                        {"permission": "allow", "action": "all", "retain": False, "topics": [f"{topic}/open/#"]},
                        {"permission": "allow", "topics": [f"{topic}/secret/#"]}))
    opened = client(broker, version=5)
    assert suback(opened, f"{topic}/secret/x", f"{topic}/open/x") == [0x87, 0]
    assert opened.publish(f"{topic}/secret/x", qos=1) == 0x10
    assert opened.publish(f"{topic}/secret/x", qos=1, retain=True) == 0x87


@pytest.mark.parametrize("name", ["+", "#", "c2/x", "+/#"])
def test_a_client_named_like_a_wildcard_gets_nothing(sluice, client, topic, name):
    """CVE-2017-7650"""
    broker = sluice(acl(topic, {"permission": "allow", "topics": [topic + "/${clientid}/#", topic + "/u/${username}"]}) | ANY_NAME)
    evil = client(broker, name, version=5, username=name)
    assert suback(evil, topic + "/+/#", topic + "/#", "#", topic + "/c2/x", topic + "/u/+", topic + "/u/#") == [0x87] * 6
    assert evil.publish(topic + "/c2/x", qos=1) == 0x87


def test_rules_are_a_users_own_however_another_name_looks(sluice, client, topic):
    broker = sluice({"authentication": [BUILT_IN], "authorization": {"sources": [{"type": "built_in_database"}]}})
    for name in (COMPOSED, DECOMPOSED):
        broker.ctl("users", "add", name, "pw")
    broker.ctl("acl", "add", "username", COMPOSED, json.dumps({"permission": "allow", "topic": topic}))
    assert client(broker, version=5, username=COMPOSED, password="pw").publish(topic, qos=1) == 0x10
    assert client(broker, version=5, username=DECOMPOSED, password="pw").publish(topic, qos=1) == 0x87


def test_a_rule_speaks_of_levels_that_begin_with_a_combining_mark(sluice, client, topic):
    """As characters the slash and the mark behind it would be one, and no end of a level."""
    broker = sluice(acl(topic, {"permission": "deny", "topics": [f"{topic}/\u0301x"]}, {"permission": "allow", "topics": [f"{topic}/#"]}))
    opened = client(broker, version=5)
    assert opened.publish(f"{topic}/\u0301x", qos=1) == 0x87
    assert suback(opened, f"{topic}/#", f"{topic}/a") == [0x87, 0]


def test_deny_action_disconnect_closes(sluice, client, topic):
    broker = sluice(acl(topic, {"permission": "allow", "topics": [topic]}, deny_action="disconnect"))
    for action in (lambda c: c.send(c.publish_packet(topic + "/no", b"x")), lambda c: suback(c, topic + "/no")):
        opened = client(broker, version=5)
        try:
            action(opened)
        except Closed:
            pass
        assert (opened.wait_closed() or next(b for k, b in opened.others if k == DISCONNECT))[0] == 0x87
    old = client(broker, version=4)
    old.send(old.publish_packet(topic + "/no", b"x"))
    assert old.wait_closed() is None


def test_a_superuser_may_do_everything(sluice, client, topic):
    broker = sluice({"authentication": [BUILT_IN], **acl(topic, {"permission": "deny"})})
    broker.ctl("users", "add", "root", "pw", "superuser")
    broker.ctl("users", "add", "ann", "pw")
    assert client(broker, version=5, username="root", password="pw").publish(topic, qos=1) == 0x10
    assert client(broker, version=5, username="ann", password="pw").publish(topic, qos=1) == 0x87


def test_a_will_is_authorised_like_a_publish(sluice, client, topic):
    broker = sluice(acl(topic, {"permission": "allow", "action": "subscribe"},
                        {"permission": "allow", "topics": [topic + "/yes", topic + "/mark"]}))
    watcher = client(broker, version=5)
    watcher.subscribe(topic + "/#")
    for name in ("no", "yes"):
        client(broker, version=5, will=Will(topic + "/" + name, b"w")).close()
    assert watcher.message().topic == topic + "/yes"
    wait_for(lambda: broker.ask("broker metrics")["messages.will.denied"] == 1, 5, "the denial")
    watcher.nothing_came(topic + "/mark")


def test_a_stop_waits_for_the_http_authorizer_of_a_will(sluice, client, service, topic):
    def answer(request):
        time.sleep(0.3)  # A slow service.
        return (200, {"result": "allow"})

    source = {"type": "http", "url": service(answer).url + "/acl", "body": {"topic": "${topic}"}}
    broker = sluice({"authorization": {"no_match": "deny", "sources": [source]}})
    client(broker, version=5, will=Will(topic, b"offline", qos=1, retain=True))
    broker.terminate()
    broker.start()
    watcher = client(broker, version=5)
    watcher.subscribe(topic)
    assert watcher.message().payload == b"offline"


def test_wills_at_a_stop_do_not_time_out_in_the_queue_of_the_authorizer(sluice, client, service, topic):
    def answer(request):
        time.sleep(0.05)  # All wills together take longer than the timeout.
        return 204

    source = {"type": "http", "url": service(answer).url + "/acl", "pool_size": 2, "request_timeout": "1s"}
    broker = sluice({"authorization": {"no_match": "deny", "sources": [source]}})
    topics = {f"{topic}/{number}" for number in range(60)}
    for name in topics:
        client(broker, version=5, will=Will(name, b"offline", qos=1, retain=True))
    broker.terminate()
    assert "Wills were not published" not in broker.output
    broker.start()
    watcher = client(broker, version=5)
    watcher.subscribe(topic + "/#")
    assert {watcher.message().topic for _ in topics} == topics


def test_a_session_keeps_its_will_if_the_authorizer_fails_at_a_stop(sluice, client, service, topic):
    answers = [(200, {"result": "allow"}), (500, {})]
    source = {"type": "http", "url": service(lambda request: answers[-1]).url + "/acl", "body": {"topic": "${topic}"}}
    broker = sluice({"authorization": {"no_match": "deny", "sources": [source]}})
    client(broker, "device", clean=False, will=Will(topic, b"offline", qos=1, retain=True))
    broker.terminate()
    assert "Wills were not published" in broker.output
    answers.pop()
    broker.start()
    watcher = client(broker, version=5)
    watcher.subscribe(topic)
    assert watcher.message().payload == b"offline"


def test_the_will_of_a_refused_client_is_not_published(sluice, client, topic):
    broker = sluice({"authentication": [BUILT_IN]})
    broker.ctl("users", "add", "ann", "pw")
    watcher = client(broker, version=5, username="ann", password="pw")
    watcher.subscribe(topic)
    assert connack(broker.port, username="bob", password="x", will=Will(topic, b"w")) == 0x86
    watcher.nothing_came(topic)


def test_an_http_authorizer_is_asked_once_a_topic_and_keeps_the_order(sluice, client, service, topic):
    def answer(request):
        return (200, {"result": "deny" if request["body"]["topic"].endswith("no") else "allow"})

    http_service = service(answer)
    broker = sluice({"authorization": {"sources": [{
        "type": "http", "url": http_service.url + "/acl", "request_timeout": "2s", "body": {
            "clientid": "${clientid}", "topic": "${topic}", "action": "${action}", "qos": "${qos}"}}]}})
    opened = client(broker, "c1", version=5)
    assert suback(opened, topic + "/#", topic + "/no", qos=1) == [1, 0x87]
    for number in range(30):
        opened.send(opened.publish_packet(f"{topic}/{number % 3}", b"%d" % number))
    assert [m.payload for m in opened.receive(30)] == [b"%d" % n for n in range(30)]
    assert opened.publish(topic + "/no", qos=1) == 0x87
    assert opened.publish(topic + "/1", qos=2) == 0
    assert len([r for r in http_service.seen if r["body"]["action"] == "publish" and r["body"]["qos"] == "0"]) == 3
    assert http_service.seen[0]["body"]["clientid"] == "c1"
    metrics = broker.ctl_json("broker", "metrics")
    assert (metrics["packets.subscribe.received"], metrics["packets.publish.received"]) == (1, 32)


def test_a_message_that_waits_for_an_http_authorizer_counts_once_for_its_rate(sluice, client, service, topic):
    """20 pass at once, the next one after three minutes."""
    broker = sluice({"listeners": {"tcp": {"default": {"messages_rate": "20/h"}}}, "authorization": {"cache": {"enable": False}, "sources": [{
        "type": "http", "url": service(lambda request: 204).url + "/", "body": {"topic": "${topic}"}}]}})
    opened = client(broker, version=5)
    opened.send(b"".join(opened.publish_packet(topic, b"", 1, identifier=number + 1) for number in range(30)))
    opened.until(lambda: len(opened.replies) >= 20, what="20 PUBACKs")
    holds_for(lambda: opened.read(0) is not None and len(opened.replies) < 30, 0.5, "the rate")


def test_an_http_authorizer_that_fails_denies_and_holds_up_nobody_else(sluice, client, service, topic):
    answers = {"hang": None, "five": 500, "odd": (200, {"result": "perhaps"})}
    http_service = service(lambda request: answers.get(request["body"]["topic"].split("/")[1], 204))
    broker = sluice({"authorization": {"cache": {"enable": False}, "sources": [{
        "type": "http", "url": http_service.url + "/", "request_timeout": "25s", "body": {"topic": "${topic}"}}]}})
    slow, other = client(broker, version=5), client(broker, version=5)
    slow.send(slow.publish_packet(topic + "/hang", b"", 1, False, 9))
    wait_for(lambda: http_service.seen, 10, "the request that hangs")
    assert other.publish(topic + "/a", qos=1) == 0x10
    assert not slow.read(0)
    http_service.released.set()
    assert slow.reply(PUBACK, 9)[0] == 0x87
    assert [slow.publish(f"{topic}/{name}", qos=1) for name in ("five", "odd", "b")] == [0x87, 0x87, 0x10]


def test_a_failure_of_the_http_authorizer_denies_once_and_is_forgotten(sluice, client, service, topic):
    answers = [503]
    http_service = service(lambda request: answers[0])
    broker = sluice({"authorization": {"cache": {"enable": True, "ttl": "1h"}, "sources": [{
        "type": "http", "url": http_service.url + "/", "request_timeout": "1s", "body": {"topic": "${topic}"}}]}})
    c = client(broker, version=5)
    assert c.publish(topic, qos=1) == 0x87
    device = client(broker, version=5, will=Will(topic + "/state", b"Offline", retain=True))
    device.send(device.publish_packet(topic + "/state", b"Online", retain=True))
    assert device.wait_closed()[0] == 0x89, "it has to announce itself again"
    answers[0] = 204
    assert c.publish(topic, qos=1) == 0x10


def test_one_subscribe_leaves_the_http_authorizer_to_the_others(sluice, client, service, topic):
    """However many filters it has: they are asked about in portions, each once, and no more than 1,024."""
    http_service = service(lambda request: 204)
    broker = sluice({"authorization": {"sources": [{
        "type": "http", "url": http_service.url + "/", "request_timeout": "5s", "pool_size": 4, "body": {"topic": "${topic}"}}]}})
    greedy, other = client(broker, version=5), client(broker, version=5)
    filters = [f"{topic}/{number}" for number in range(1100)]
    greedy.send(packet(SUBSCRIBE, 2, b"\0\1\0" + b"".join(text(name) + b"\0" for name in filters + filters[:50])))
    assert other.publish(topic, qos=1) == 0x10
    codes = list(greedy.reply(SUBACK, 1)[1:])
    assert codes == [0] * 1024 + [0x97] * 76 + [0] * 50
    assert len(http_service.seen) == 1025


def test_built_in_rules_and_revocation(sluice, client, topic):
    """CVE-2018-12546: what was subscribed under rules that are gone ends."""
    broker = sluice(ANY_NAME)
    broker.ctl("acl", "add", "clientid", "c1", "{permission: allow, topics: ['%s/#']}" % topic)
    broker.ctl("acl", "add", "all", "{permission: allow, action: publish, topic: '%s/x'}" % topic)
    held, other = client(broker, "c1", version=5), client(broker, "c2", version=5)
    assert suback(held, topic + "/x") == [0]
    assert other.publish(topic + "/x", b"1", qos=1) == 0
    assert held.message().payload == b"1"
    broker.ctl("acl", "del", "clientid", "c1")
    wait_for(lambda: "No subscriptions." in broker.ctl("subscriptions", "list").stdout, 5, lambda: "the subscription to end")
    assert other.publish(topic + "/x", b"2", qos=1) == 0x10
    assert not held.messages
    assert suback(held, topic + "/x") == [0x87]
    assert "\nall " in broker.ctl("acl", "list").stdout
    assert broker.ctl("acl", "add", "all", "{permission: allow, topci: x}", check=False).returncode == 1


def test_a_retained_message_of_a_client_that_may_not_publish_any_more_is_not_delivered(sluice, client, topic):
    """CVE-2018-12546"""
    broker = sluice(ANY_NAME)
    broker.ctl("acl", "add", "clientid", "c1", "{permission: allow, topics: ['%s/#']}" % topic)
    broker.ctl("acl", "add", "all", "{permission: allow, topics: ['%s/#']}" % topic)
    for name in ("c1", "c2"):
        client(broker, name, version=5).publish(f"{topic}/{name}", name, qos=1, retain=True)
    broker.ctl("acl", "del", "clientid", "c1")
    broker.ctl("acl", "add", "clientid", "c1", "{permission: deny, action: publish}")
    watcher = client(broker, version=5)
    watcher.subscribe(topic + "/#")
    assert watcher.message().topic == topic + "/c2"
    watcher.nothing_came(topic + "/mark")


def test_an_access_list_is_read_again_and_a_broken_one_changes_nothing(sluice, client, tmp_path, topic):
    """CVE-2018-12550, CVE-2017-7652"""
    path = tmp_path / "acl.yaml"
    path.write_text(f"rules:\n  - {{permission: allow, topics: ['{topic}/a']}}\n")
    broker = sluice({"authorization": {"sources": [{"type": "file", "path": str(path)}]}})
    opened = client(broker, version=5)
    assert [opened.publish(topic + "/a", qos=1), opened.publish(topic + "/b", qos=1)] == [0x10, 0x87]
    for broken in ("", "rules: []\n", "rules:\n  - {permission: allow, topcs: [a]}\n", "rules: [\n"):
        path.write_text(broken)
        assert broker.ctl("access", "reload", check=False).returncode == 1
        assert opened.publish(topic + "/b", qos=1) == 0x87
    path.write_text(f"rules:\n  - {{permission: allow, topics: ['{topic}/b']}}\n")
    broker.ctl("access", "reload")
    assert [opened.publish(topic + "/a", qos=1), opened.publish(topic + "/b", qos=1)] == [0x87, 0x10]
    broker.terminate()
    path.write_text("")
    broker.launch()
    assert broker.exit_code() == 1, "an empty access list does not open the broker"


def test_a_message_that_was_taken_stays_so_when_its_client_loses_the_right_to_publish_it(sluice, client, tmp_path, topic):
    """The exchange goes on to its end, and the packet identifier is free afterwards. [MQTT-4.3.3-10]"""
    path = tmp_path / "acl.yaml"
    rules = "rules:\n  - {permission: allow, action: subscribe}\n  - {permission: allow, action: publish, topic: '%s/%s'}\n"
    path.write_text(rules % (topic, "old"))
    broker = sluice({"authorization": {"sources": [{"type": "file", "path": str(path)}]}})
    reader, publisher = client(broker, version=5), client(broker, version=5)
    reader.subscribe(topic + "/#", qos=2)

    def publish(name, duplicate=False):
        publisher.send(publisher.publish_packet(f"{topic}/{name}", name, 2, False, 7, duplicate=duplicate))
        assert publisher.reply(PUBREC, 7) == b""

    publish("old")
    path.write_text(rules % (topic, "new"))
    broker.ctl("access", "reload")
    publish("old", duplicate=True)
    publisher.send(packet(PUBREL, 2, b"\0\7"))
    assert publisher.reply(PUBCOMP, 7) == b""
    publish("new")
    assert [message.topic for message in reader.receive(2)] == [topic + "/old", topic + "/new"]


# ---------------------------------------------------------------- bans, flapping, sessions


def test_bans_keep_out_and_expel(sluice, client, topic):
    broker = sluice()
    held = client(broker, "bad", version=5, will=Will(topic, b"w"))
    watcher = client(broker, version=5)
    watcher.subscribe(topic)
    broker.ctl("banned", "add", "clientid", "bad", "1h", "too", "loud")
    assert held.wait_closed()[0] == 0x98
    watcher.nothing_came(topic)
    assert connack(broker.port, "bad") == 0x8A
    assert connack(broker.port, "bad", version=4) == 5
    [ban] = [row for row in table_rows(broker.ctl("banned", "list").stdout) if row["Who"] == "bad"]
    assert (ban["Kind"], ban["By"], ban["Reason"], ban["Until"][0]) == ("clientid", "sluice ctl", "too loud", "2")
    assert stat.S_IMODE(os.stat(broker.data / "banned.json").st_mode) == 0o600
    broker.kill()
    broker.start()
    assert connack(broker.port, "bad") == 0x8A
    broker.ctl("banned", "del", "clientid", "bad")
    assert connack(broker.port, "bad") == 0
    broker.ctl("banned", "add", "peerhost_net", "127.0.0.0/8", "3s")
    assert connack(broker.port) == 0x8A
    wait_for(lambda: connack(broker.port) == 0, 10, lambda: "the ban to end")


def test_a_banned_user_is_known_by_a_token_too(sluice, client):
    """CONNECT has no other name than the token."""
    broker = sluice({"authentication": [{"mechanism": "jwt", "from": "username", "secret": "${env:KEY}"}]}, env={"KEY": "key"})
    held = client(broker, version=5, username=token({"sub": "ann"}))
    broker.ctl("banned", "add", "username", "ann")
    assert held.wait_closed()[0] == 0x98
    assert connack(broker.port, username=token({"sub": "ann", "jti": "2"})) == 0x8A
    assert connack(broker.port, username=token({"sub": "bob"})) == 0


def test_a_client_that_flaps_is_banned(sluice):
    broker = sluice({"flapping_detect": {"enable": True, "max_count": 3, "window_time": "60s", "ban_time": "60s"}})
    assert [connack(broker.port, "f") for _ in range(3)] == [0, 0, 0]
    wait_for(lambda: connack(broker.port, "f") == 0x8A, 5, lambda: "the ban")
    assert connack(broker.port, "g") == 0


def test_a_session_belongs_to_its_user(sluice, client):
    """[MQTT-3.1.3-8]"""
    broker = sluice({"authentication": [BUILT_IN]})
    for user in ("ann", "bob"):
        broker.ctl("users", "add", user, "pw")
    keep = {0x11: 3600}
    held = client(broker, "shared", version=5, clean=False, username="ann", password="pw", properties=keep)
    held.subscribe("t", qos=1)
    assert connack(broker.port, "shared", username="bob", password="pw") == 0x85
    assert connack(broker.port, "shared", username="bob", password="pw", version=4, clean=False) == 2
    held.ping()
    held.disconnect()
    for _ in range(8):  # on whatever shard it lands
        assert connack(broker.port, "shared", username="bob", password="pw") == 0x85
    again = client(broker, "shared", version=5, clean=False, username="ann", password="pw", properties=keep)
    assert again.session_present


@pytest.mark.parametrize("end", ["kill", "terminate"])
def test_a_session_is_its_users_after_a_restart_and_whole_after_another_has_asked_for_it(sluice, client, topic, end):
    broker = sluice({"authentication": [BUILT_IN]})
    for user in ("ann", "bob"):
        broker.ctl("users", "add", user, "pw")
    ann = {"version": 5, "clean": False, "username": "ann", "password": "pw", "properties": {0x11: 3600}}
    held = client(broker, "shared", **ann)
    held.subscribe(topic, qos=1)
    held.disconnect()
    # The second time it comes from what the first restart has written.
    for payload in (b"1", b"2"):
        assert client(broker, version=5, username="bob", password="pw").publish(topic, payload, qos=1) == 0
        getattr(broker, end)()
        broker.start()
        for clean in (True, False):
            assert connack(broker.port, "shared", username="bob", password="pw", clean=clean) == 0x85
            assert connack(broker.port, "shared", username="bob", password="pw", clean=clean, version=4) == 2
    again = client(broker, "shared", **ann)
    assert again.session_present
    again.publish(topic, b"3", qos=1)
    assert [message.payload for message in again.receive(3)] == [b"1", b"2", b"3"]


# ---------------------------------------------------------------- events, secrets


def test_events_tell_what_was_decided(sluice, client, topic):
    rules = "\n".join(
        f"  {name}:\n    sql: 'SELECT * FROM \"$events/{event}\"'\n    actions:\n"
        f"      - republish: {{topic: 'seen/{name}', payload: '${{.}}'}}"
        for name, event in (("authn", "client_check_authn_complete"), ("authz", "client_check_authz_complete")))
    broker = sluice({"authentication": [BUILT_IN], **acl(topic, {"permission": "allow", "topics": ["seen/#", topic]})},
                    rules={"r.yaml": "rules:\n" + rules + "\n"})
    broker.ctl("users", "add", "ann", "pw")
    broker.ctl("users", "add", "root", "pw", "superuser")
    watcher = client(broker, version=5, username="root", password="pw")
    watcher.subscribe("seen/#")
    watcher.messages.clear()
    connack(broker.port, "w", username="ann", password="no")
    opened = client(broker, "c1", version=5, username="ann", password="pw")
    for name in (topic, topic, topic + "/no"):
        opened.publish(name, qos=1)
    got = [json.loads(m.payload) for m in watcher.receive(5)]
    authn = [(e["clientid"], e["reason_code"], e["is_anonymous"], e["is_superuser"]) for e in got if "reason_code" in e]
    assert authn[-2:] == [("w", "bad_username_or_password", False, False), ("c1", "success", False, False)]
    authz = [(e["topic"], e["result"], e["authz_source"]) for e in got if e.get("clientid") == "c1" and "authz_source" in e]
    assert authz == [(topic, "allow", "file"), (topic, "allow", "cache"), (topic + "/no", "deny", "default")]


def test_a_token_that_stands_for_the_user_name_is_shown_to_nobody(sluice, client, topic):
    """The client is called what the token says it is; without a subject it has no name."""
    log = RULES_OF_CLIENTS.replace("TOPIC", topic)
    broker = sluice({"authentication": [{"mechanism": "jwt", "from": "username", "secret": "${env:KEY}"}], "log": {"level": "debug"},
                     "authorization": {"sources": [{"type": "file", "rules": [
                         {"permission": "allow", "topics": [topic + "/${username}"]}, {"permission": "allow", "topics": ["$SYS/#", topic]}]}]}},
                    {"clients.yaml": log}, env={"KEY": "key"})
    ann, nobody, stranger = (token(claims, key) for claims, key in (({"sub": "ann"}, b"key"), ({}, b"key"), ({"sub": "x"}, b"other")))
    watcher = client(broker, version=5, username=nobody)
    watcher.subscribe("$SYS/#", topic)
    named = client(broker, "named", version=5, username=ann, properties={0x11: 60})
    assert connack(broker.port, username=stranger) == 0x86
    assert named.publish(topic + "/ann", qos=1) == 0x10 and named.publish(topic + "/bob", qos=1) == 0x87
    assert named.publish(f"$delayed/60/{topic}/ann", qos=1) in (0, 0x10)
    assert broker.ctl_json("clients", "show", "named")["username"] == "ann"
    told = watcher.receive(5)  # On $SYS, and two by the rule for each CONNECT.
    shown = "".join(broker.ctl(*words, *more).stdout for words in (("clients", "list"), ("clients", "show", "named"), ("delayed", "list"))
                    for more in ((), ("--json",)))
    named.close()
    again = client(broker, "named", version=5, clean=False, username=token({"sub": "ann", "jti": "2"}, b"key"))
    assert again.session_present, "the session is the user's, not the token's"
    everything = broker.output + shown + "".join(m.payload.decode() for m in [*told, *watcher.messages])
    for secret in (ann, nobody, stranger):
        assert secret not in everything and secret.split(".")[2] not in everything
    stored = stored_bytes(broker.data)
    assert ann.encode() not in stored


def test_a_token_is_not_shown_to_rules_when_its_client_is_refused_before_anybody_looks_at_it(sluice, client, topic):
    """A ban, a method that there is not, a node that drains: the token may be good for another client identifier."""
    broker = sluice({"authentication": [{"mechanism": "jwt", "from": "username", "secret": "${env:KEY}"}]},
                    {"clients.yaml": RULES_OF_CLIENTS.replace("TOPIC", topic)}, env={"KEY": "key"})
    watcher = client(broker, version=5, username=token({"sub": "watcher"}))
    watcher.subscribe(topic)
    ann = token({"sub": "ann"})
    broker.ctl("banned", "add", "clientid", "banned")
    assert connack(broker.port, "banned", username=ann) == 0x8A
    assert connack(broker.port, "other", username=ann, connect_properties={0x15: "NONE"}) == 0x8C
    told = [json.loads(m.payload) for m in watcher.receive(2)]
    assert [(e["clientid"], e["reason_code"]) for e in told] == [("banned", "banned"), ("other", "bad_authentication_method")]
    assert [e["username"] for e in told] == ["******"] * 2


def test_a_token_in_the_user_name_does_not_become_the_client_identifier(sluice, client):
    """It is a secret; with `mqtt.use_username_as_clientid` the client is called what the token says."""
    broker = sluice({"authentication": [{"mechanism": "jwt", "from": "username", "secret": "${env:KEY}"}],
                     "mqtt": {"use_username_as_clientid": True}}, env={"KEY": "key"})
    ann, stranger = token({"sub": "ann"}), token({"sub": "ann"}, b"other")
    client(broker, "c", version=5, username=ann)
    assert connack(broker.port, "s", username=stranger) == 0x86
    broker.wait_for_output("A client was refused")
    assert [c["clientid"] for c in broker.ctl_json("clients", "list")] == ["ann"]
    assert ann not in broker.output and stranger not in broker.output


def test_a_token_that_nobody_asked_for_is_not_shown_either(sluice, client):
    broker = sluice({"log": {"level": "debug"}})
    client(broker, "c", username=token({}, b"key"))
    assert "username=******" in broker.ctl("clients", "list").stdout
    assert token({}, b"key") not in broker.output + broker.ctl("clients", "list", "--json").stdout


def test_no_secret_shows_anywhere(sluice, tmp_path):
    """A canary in every secret: in logs at debug, in answers, in what a wrong configuration says."""
    broker = sluice({"authentication": [BUILT_IN, {"mechanism": "jwt", "secret": "${env:KEY}"}], "log": {"level": "debug"}},
                    env={"KEY": "canary-key"})
    broker.ctl("users", "add", "ann", "canary-pw")
    for password in ("canary-pw", "canary-wrong", token({}, b"canary-key"), token({}, b"canary-other")):
        connack(broker.port, username="ann", password=password)
    answers = "".join(broker.ctl(*words).stdout for words in (("users", "list"), ("clients", "list"), ("broker", "metrics")))
    files = "".join(path.read_text() for path in broker.data.glob("*.json"))
    assert "canary" not in broker.output + answers + files
    wrong = tmp_path / "wrong.yaml"
    wrong.write_text('authentication: [{mechanism: jwt, secret: "canary-key", algoritm: x}]\n')
    failed = run_sluice("start", "--config", str(wrong), check=False)
    assert failed.returncode == 1 and "canary" not in failed.stdout + failed.stderr
