"""MQTT over TLS, with and without client certificates."""

import contextlib
import datetime
import functools
import os
import select
import shutil
import signal
import socket
import ssl
import subprocess

import pytest

from support.broker import free_port
from support.certificates import Authority
from support.mqtt import PINGREQ, Client, Closed, packet, unique
from support.tls import TLSClient, trusting
from support.waiting import wait_for
from support.websocket import WebSocketClient

pytestmark = pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")


def start(sluice, certificates, mqtt=None, kind="ssl", **options):
    port = free_port()
    settings = {"certfile": str(certificates / "server.pem"), "keyfile": str(certificates / "server.key"), **options}
    listeners = {kind: {"default": {"bind": f"127.0.0.1:{port}", "ssl_options": settings}}}
    broker = sluice({"listeners": listeners, "mqtt": mqtt or {}})
    return broker, port


def test_messages_pass_between_tls_and_tcp_clients(sluice, client, certificates, topic):
    broker, port = start(sluice, certificates)
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    with TLSClient(port, context, version=5) as secure:
        secure.subscribe(f"{topic}/to-tls", qos=1)
        plain = client(broker)
        plain.subscribe(f"{topic}/to-tcp", qos=1)
        payloads = [b"%d" % n + b"x" * 20_000 for n in range(50)]
        plain.publish_all(f"{topic}/to-tls", payloads, qos=1)
        assert [m.payload for m in secure.receive(50)] == payloads
        secure.publish_all(f"{topic}/to-tcp", payloads, qos=1)
        assert [m.payload for m in plain.receive(50)] == payloads


@pytest.mark.parametrize("version", [4, 5])
def test_a_session_over_websocket_over_tls(sluice, client, certificates, topic, version):
    """Payloads of several TLS records, and what the other side of a TCP listener sends and gets."""
    broker, port = start(sluice, certificates, kind="wss")
    with WebSocketClient(port, tls=trusting(certificates), version=version) as secure:
        secure.subscribe(f"{topic}/+", qos=2)
        payloads = [b"%d" % n + b"x" * 40_000 for n in range(20)]
        secure.publish_all(f"{topic}/own", payloads, qos=2)
        assert [m.payload for m in secure.receive(20)] == payloads
        plain = client(broker)
        plain.subscribe(f"{topic}/to-tcp", qos=1)
        plain.publish(f"{topic}/from-tcp", b"in", qos=1)
        assert secure.message().payload == b"in"
        secure.publish(f"{topic}/to-tcp", b"out", qos=1)
        assert plain.message().payload == b"out"
        secure.ping()
    with pytest.raises(ssl.SSLCertVerificationError):
        WebSocketClient(port, tls=ssl.create_default_context(cafile=certificates / "stranger.pem"))


def test_a_client_that_holds_back_small_segments_waits_for_no_delayed_acknowledgement(sluice, certificates, tmp_path):
    """Its CONNECT follows when the handshake's last part is acknowledged, which the system would do after 40 ms, each time."""
    if not shutil.which("strace") or subprocess.run(["strace", "-o", "/dev/null", "true"]).returncode != 0:
        pytest.skip("strace is not there or not permitted")
    trace = tmp_path / "trace"
    _, port = start(functools.partial(sluice, wrapper=["strace", "-D", "-f", "-o", str(trace), "-e", "trace=setsockopt"]), certificates)
    with TLSClient(port, trusting(certificates), no_delay=False):
        wait_for(lambda: "TCP_QUICKACK" in trace.read_text(), what=lambda: f"a quick acknowledgement in\n{trace.read_text()}")


def test_a_client_without_a_certificate_is_refused_where_one_is_asked_for(sluice, certificates):
    _, port = start(sluice, certificates, cacertfile=str(certificates / "ca.pem"), verify="verify_peer", fail_if_no_peer_cert=True)
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    with pytest.raises((OSError, Closed)):  # ssl.SSLError is an OSError
        TLSClient(port, context)
    context.load_cert_chain(certificates / "client.pem", certificates / "client.key")
    with TLSClient(port, context) as accepted:
        accepted.ping()


def test_plain_bytes_on_a_tls_port_are_closed(sluice, client, certificates):
    broker, port = start(sluice, certificates)
    with Client(port, connect=False) as stranger:
        stranger.send(stranger.connect_packet())
        stranger.wait_closed()
    client(broker).ping()


def test_an_open_handshake_is_given_up(sluice, certificates):
    _, port = start(sluice, certificates, handshake_timeout="1s")
    with socket.create_connection(("127.0.0.1", port), timeout=14) as silent:
        assert silent.recv(1) == b""


def is_refused(port: int, context: ssl.SSLContext) -> bool:
    try:
        TLSClient(port, context).close()
        return False
    except (OSError, Closed):
        return True


def common_name(client: Client) -> str:
    return dict(pair[0] for pair in client.sock.getpeercert()["subject"])["commonName"]


def test_an_open_handshake_is_given_up_in_its_own_time(sluice, certificates):
    _, port = start(sluice, certificates, handshake_timeout="500ms", mqtt={"idle_timeout": "600s"})
    with socket.create_connection(("127.0.0.1", port), timeout=14) as silent:
        silent.sendall(b"\x16\x03\x01\x02\x00\x01")
        assert silent.recv(1) == b""


@pytest.mark.parametrize("versions, offered, works", [
    (["tlsv1.2", "tlsv1.3"], ssl.TLSVersion.TLSv1_2, True), (["tlsv1.3"], ssl.TLSVersion.TLSv1_2, False),
    (["tlsv1.2"], ssl.TLSVersion.TLSv1_3, False), (["tlsv1.3"], ssl.TLSVersion.TLSv1_3, True),
])
def test_only_the_versions_that_are_configured_are_spoken(sluice, certificates, versions, offered, works):
    _, port = start(sluice, certificates, versions=versions)
    context = trusting(certificates)
    context.minimum_version = context.maximum_version = offered
    assert is_refused(port, context) != works


def test_versions_before_1_2_are_refused(sluice, certificates):
    _, port = start(sluice, certificates)
    context = trusting(certificates)
    context.set_ciphers("ALL:@SECLEVEL=0")
    context.minimum_version, context.maximum_version = ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1
    assert is_refused(port, context)


def test_the_certificate_is_the_one_for_the_name_that_is_asked_for(sluice, certificates):
    authority = certificates.authority
    authority.issue("one", names="DNS:one.example.org")
    authority.issue("any", names="DNS:*.example.net")
    hosts = {host: {"certfile": str(certificates / f"{name}.pem"), "keyfile": str(certificates / f"{name}.key")}
             for host, name in [("one.example.org", "one"), ("*.example.net", "any")]}
    _, port = start(sluice, certificates, sni_hosts=hosts)
    context = trusting(certificates)
    for host, expected in [("one.example.org", "one"), ("ONE.example.org", "one"), ("b.example.net", "any"), ("localhost", "server")]:
        with TLSClient(port, context, host=host) as secure:
            assert common_name(secure) == expected
    context.check_hostname = False
    with TLSClient(port, context, host="a.b.example.net") as secure:
        assert common_name(secure) == "server"


@pytest.mark.parametrize("key, expected", [
    ("cn", "Zähler 7"), ("dn", "CN=Zähler 7,OU=a\\,b,O=Example,C=DE"), ("san", "meter-7.example.org"),
])
def test_the_name_in_the_certificate_can_be_the_user_and_the_client(sluice, certificates, key, expected):
    certificates.authority.issue("named", subject="/C=DE/O=Example/OU=a,b/CN=Zähler 7",
                                 names="IP:127.0.0.1,DNS:meter-7.example.org,email:meter-7@example.org")
    broker, port = start(sluice, certificates, cacertfile=str(certificates / "ca.pem"), verify="verify_peer",
                         mqtt={"peer_cert_as_username": key, "peer_cert_as_clientid": key})
    with TLSClient(port, trusting(certificates, "named"), username="somebody else"):
        assert broker.ctl_json("clients", "show", expected)["username"] == expected
    # Who shows no certificate has no name: it could take anybody's otherwise.
    with pytest.raises(AssertionError, match="CONNACK 0x5"):
        TLSClient(port, trusting(certificates), username="nobody")


def test_verify_peer_requires_the_certificate_where_nothing_else_authenticates(sluice, certificates):
    verifying = {"cacertfile": str(certificates / "ca.pem"), "verify": "verify_peer"}
    broker, port = start(sluice, certificates, **verifying)
    TLSClient(port, trusting(certificates, "client")).close()
    with pytest.raises(AssertionError, match="CONNACK 0x5"):
        TLSClient(port, trusting(certificates))
    broker.wait_for_output("cause=no_certificate .*fail_if_no_peer_cert")

    _, optional = start(sluice, certificates, **verifying, fail_if_no_peer_cert=False)
    TLSClient(optional, trusting(certificates)).close()


def test_names_in_old_certificates_stay_two_names(sluice, certificates):
    """Older authorities write Latin 1 (T61String): its letters must not all become the same one."""
    (certificates / "latin.cnf").write_text("[req]\nstring_mask = nombstr\ndistinguished_name = name\n[name]\n")
    authority = certificates.authority
    broker, port = start(sluice, certificates, cacertfile=str(certificates / "ca.pem"), verify="verify_peer", mqtt={"peer_cert_as_username": "cn"})
    for name, subject in [("u", "Müller"), ("o", "Möller")]:
        authority.run("req", "-config", "latin.cnf", *authority.key("rsa:2048"), "-nodes", "-utf8", "-subj", f"/CN={subject}",
                      "-keyout", f"{name}.key", "-out", f"{name}.csr")
        authority.run("x509", "-req", "-in", f"{name}.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial", "-days", "2",
                      "-out", f"{name}.pem")
        with TLSClient(port, trusting(certificates, name)) as secure:
            assert broker.ctl_json("clients", "show", secure.client_id)["username"] == subject


def test_a_certificate_without_an_alternative_name_gives_no_user_name(sluice, certificates):
    """An address is no name."""
    certificates.authority.issue("nameless", names="IP:127.0.0.1")
    _, port = start(sluice, certificates, cacertfile=str(certificates / "ca.pem"), verify="verify_peer",
                    mqtt={"peer_cert_as_username": "san"})
    with pytest.raises(AssertionError, match="CONNACK 0x5"):
        TLSClient(port, trusting(certificates, "nameless"), username="nobody")


@pytest.mark.parametrize("kind", ["rsa:2048", "P-256", "P-384"])
def test_a_revoked_certificate_is_refused_and_others_are_not(sluice, tmp_path, kind):
    authority = Authority(tmp_path, kind=kind)
    for name in ("server", "good", "bad", "later"):
        authority.issue(name, kind=kind)
    revoked = authority.revocation_list("bad", to="crl.pem")
    broker, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "ca.pem"), verify="verify_peer", fail_if_no_peer_cert=True, crlfile=str(revoked))
    assert is_refused(port, trusting(tmp_path, "bad"))
    with TLSClient(port, trusting(tmp_path, "good")) as good, TLSClient(port, trusting(tmp_path, "later")) as later:
        before = len(broker.output)
        authority.revocation_list("later", to="crl.pem")
        broker.wait_for_output("Certificates were reloaded", since=before)
        assert is_refused(port, trusting(tmp_path, "later"))
        later.ping()
        good.ping()
    TLSClient(port, trusting(tmp_path, "good")).close()


def test_where_certificates_are_optional_a_revoked_one_is_refused_all_the_same(sluice, tmp_path):
    """Who has none gets in, and may prove itself otherwise."""
    authority = Authority(tmp_path)
    for name in ("server", "good", "bad"):
        authority.issue(name)
    _, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "ca.pem"), verify="verify_peer", fail_if_no_peer_cert=False,
                    crlfile=str(authority.revocation_list("bad", to="crl.pem")))
    for name, refused in [(None, False), ("good", False), ("bad", True)]:
        assert is_refused(port, trusting(tmp_path, name)) == refused, name


def scope(*lines, critical=True):
    """The extensions of a list with an Issuing Distribution Point."""
    return "\n".join([f"issuingDistributionPoint = {'critical, ' * critical}@scope", "[scope]", *lines])


def test_a_list_with_a_distribution_point_covers_the_certificates_that_name_it(sluice, tmp_path):
    authority = Authority(tmp_path)
    for name in ("server", "nowhere"):
        authority.issue(name)
    for name, address in [("good", "a"), ("bad", "a"), ("later", "a"), ("other", "b")]:
        authority.issue(name, extensions=f"crlDistributionPoints = URI:https://ca.test/{address}")
    # As step-ca writes it.
    first = scope("fullname = URI:https://ca.test/a", "onlyuser = TRUE")
    file = authority.revocation_list("bad", to="crl.pem", extensions=first)
    broker, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "ca.pem"), verify="verify_peer", crlfile=str(file))

    def accepted():
        names = ("good", "bad", "later", "other", "nowhere")
        return [name for name in names if not is_refused(port, trusting(tmp_path, name))]

    assert accepted() == ["good", "later"]
    second = scope("fullname = URI:https://ca.test/b", critical=False)
    lists = [authority.revocation_list("later", to="a.pem", extensions=first),
             authority.revocation_list(to="b.pem", extensions=second),
             authority.revocation_list(to="c.pem", extensions=scope("onlyCA = TRUE"))]
    before = len(broker.output)
    (tmp_path / "all.pem").write_text("".join(path.read_text() for path in lists))
    (tmp_path / "all.pem").rename(file)
    broker.wait_for_output("Certificates were reloaded", since=before)
    assert accepted() == ["good", "other"]


def test_a_certificate_that_one_of_its_lists_revokes_is_refused(sluice, tmp_path):
    authority = Authority(tmp_path)
    authority.issue("server")
    points = "crlDistributionPoints = URI:https://ca.test/a, URI:https://ca.test/b"
    for name in ("good", "bad"):
        authority.issue(name, extensions=points)
    # A list has the revocations of the earlier ones, so the database is emptied between them.
    revoking = authority.revocation_list("bad", to="a.pem", extensions=scope("fullname = URI:https://ca.test/a"))
    (tmp_path / "ca.index").write_text("")
    silent = authority.revocation_list(to="b.pem", extensions=scope("fullname = URI:https://ca.test/b"))
    (tmp_path / "all.pem").write_text(revoking.read_text() + silent.read_text())
    _, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "ca.pem"), verify="verify_peer",
                    crlfile=str(tmp_path / "all.pem"))
    assert [is_refused(port, trusting(tmp_path, name)) for name in ("good", "bad")] == [False, True]


def test_a_list_covers_no_certificate_of_another_authority_with_the_same_name(sluice, tmp_path):
    (tmp_path / "twin").mkdir()
    authority, twin = Authority(tmp_path), Authority(tmp_path / "twin")
    for name in ("server", "good"):
        authority.issue(name)
    twin.issue("uncovered")
    (tmp_path / "both.pem").write_text((tmp_path / "ca.pem").read_text() + (tmp_path / "twin/ca.pem").read_text())
    _, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "both.pem"), verify="verify_peer",
                    crlfile=str(authority.revocation_list(to="crl.pem")))
    assert [is_refused(port, trusting(tmp_path, name)) for name in ("good", "twin/uncovered")] == [False, True]


@pytest.mark.parametrize(("extensions", "problem"), [
    ("2.5.29.27 = DER:02:01:01", "it is a delta list"),
    (scope("indirectCRL = TRUE"), "it is an indirect list"),
    (scope("onlysomereasons = keyCompromise", critical=False), "it covers only some reasons"),
    ("1.2.3.4 = critical, DER:05:00", "unknown critical extension"),
], ids=["delta", "indirect", "reasons", "unknown"])
def test_a_partial_list_stops_the_start(sluice, tmp_path, extensions, problem):
    authority = Authority(tmp_path)
    authority.issue("server")
    authority.revocation_list(to="crl.pem", extensions=extensions)
    names = {"certfile": "server.pem", "keyfile": "server.key", "cacertfile": "ca.pem", "crlfile": "crl.pem"}
    options = {key: str(tmp_path / name) for key, name in names.items()} | {"verify": "verify_peer"}
    listener = {"bind": f"127.0.0.1:{free_port()}", "ssl_options": options}
    broker = sluice({"listeners": {"ssl": {"default": listener}}}, run=False)
    broker.launch()
    assert broker.exit_code() != 0
    assert problem in broker.output


def test_an_outdated_list_vouches_for_nobody(sluice, tmp_path):
    authority = Authority(tmp_path)
    for name in ("server", "good"):
        authority.issue(name)
    _, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "ca.pem"), verify="verify_peer", crlfile=str(authority.revocation_list(to="crl.pem", days=0)))
    assert is_refused(port, trusting(tmp_path, "good"))


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["tls1.2", "tls1.3"])
def test_a_certificate_that_has_expired_ends_its_tls_sessions_too(sluice, tmp_path, version):
    """Who resumes a TLS session shows no certificate anew: the one of the first handshake has to hold still."""
    authority = Authority(tmp_path)
    authority.issue("server")
    authority.issue_until("short", datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=10))
    _, port = start(sluice, tmp_path, cacertfile=str(tmp_path / "ca.pem"), verify="verify_peer", fail_if_no_peer_cert=True)
    context = trusting(tmp_path, "short")
    context.maximum_version = version

    def connect(session=None):
        """Whether the TLS session was resumed, and the one to go on with."""
        with Client(port, unique(), connect=False) as opened:
            opened.sock = context.wrap_socket(opened.sock, server_hostname="127.0.0.1", session=session)
            opened.send(opened.connect_packet())
            opened.finish_connect()
            return opened.sock.session_reused, opened.sock.session

    _, session = connect()
    resumed, renewed = connect(session)
    assert resumed, "what this is about"
    assert renewed.id == session.id, "another ticket would let the session outlive the client's chain"
    wait_for(lambda: is_refused(port, trusting(tmp_path, "short")), 10, "the certificate's end")
    with pytest.raises((OSError, Closed)):
        connect(session)


def test_a_list_that_somebody_else_signed_stops_the_start(sluice, tmp_path):
    authority, other = Authority(tmp_path), Authority(tmp_path, "other")
    authority.issue("server")
    (tmp_path / "forged").mkdir()
    forger = Authority(tmp_path / "forged")  # The same name, another key.
    for file, expected in [(other.revocation_list(to="o.pem"), "its issuer is not in cacertfile"),
                           (forger.revocation_list(to="f.pem"), "its signature does not match its issuer"),
                           (tmp_path / "ca.pem", "it contains no revocation list")]:
        options = {"certfile": str(tmp_path / "server.pem"), "keyfile": str(tmp_path / "server.key"), "cacertfile": str(tmp_path / "ca.pem"),
                   "verify": "verify_peer", "crlfile": str(file)}
        broker = sluice({"listeners": {"ssl": {"default": {"bind": f"127.0.0.1:{free_port()}", "ssl_options": options}}}}, run=False)
        broker.launch()
        assert broker.exit_code() != 0
        assert expected in broker.output


@pytest.mark.parametrize("how", ["change", "SIGHUP"])
def test_new_certificates_count_for_new_connections_and_old_ones_stay(sluice, certificates, tmp_path, how):
    for name in ("ca.pem", "server.pem", "server.key"):
        shutil.copy(certificates / name, tmp_path / name)
    broker, port = start(sluice, tmp_path)
    context = trusting(certificates)
    with TLSClient(port, context) as before:
        certificates.authority.issue("renewed")
        since = len(broker.output)
        for name in ("key", "pem"):
            shutil.copy(certificates / f"renewed.{name}", tmp_path / f"server.{name}")
        if how == "SIGHUP":
            os.kill(broker.pid, signal.SIGHUP)

        def renewed():
            with TLSClient(port, context) as fresh:
                return common_name(fresh) == "renewed"

        wait_for(renewed, 10, "the renewed certificate")
        before.ping()
        assert common_name(before) == "server"
        broker.wait_for_output("Certificates were reloaded", since=since)


def test_certificates_that_can_not_be_used_leave_the_old_ones_in_force(sluice, certificates, tmp_path):
    for name in ("ca.pem", "server.pem", "server.key"):
        shutil.copy(certificates / name, tmp_path / name)
    broker, port = start(sluice, tmp_path)
    for content in (b"", b"-----BEGIN CERTIFICATE-----\nnonsense\n-----END CERTIFICATE-----\n", (certificates / "client.pem").read_bytes()):
        since = len(broker.output)
        (tmp_path / "server.pem").write_bytes(content)
        broker.wait_for_output("Cannot reload certificates", since=since)
        with TLSClient(port, trusting(certificates)) as secure:
            assert common_name(secure) == "server"


def test_a_key_is_read_with_its_password_only(sluice, certificates, tmp_path):
    key = tmp_path / "locked.key"
    subprocess.run(["openssl", "pkey", "-in", certificates / "server.key", "-aes256", "-passout", "pass:s3cret", "-out", key],
                   check=True)
    for word in ("s3cret", "wrong"):
        (tmp_path / word).touch(0o600)
        (tmp_path / word).write_text(word)
    _, port = start(sluice, certificates, keyfile=str(key), password=f"${{file:{tmp_path}/s3cret}}")
    TLSClient(port, trusting(certificates)).close()
    for password in ({}, {"password": f"${{file:{tmp_path}/wrong}}"}):
        broker, _ = start(functools.partial(sluice, run=False), certificates, keyfile=str(key), **password)
        broker.launch()
        assert broker.exit_code() != 0
        assert "the password is wrong" in broker.output


def test_the_broker_answers_close_notify(sluice, certificates):
    _, port = start(sluice, certificates)
    with TLSClient(port, trusting(certificates)) as secure:
        secure.sock.settimeout(10)
        secure.sock = secure.sock.unwrap()  # Raises unless the broker sends its own close_notify.


def test_bytes_before_the_websocket_request_are_limited(sluice, certificates):
    _, port = start(sluice, certificates, mqtt={"idle_timeout": "1h"}, kind="wss")
    plain = socket.create_connection(("127.0.0.1", port), timeout=30)
    with trusting(certificates).wrap_socket(plain, server_hostname="127.0.0.1") as secure:
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            secure.sendall(b"\r\n" * 200_000)
            assert secure.recv(1) == b""


@pytest.mark.parametrize("version", [4, 5])
@pytest.mark.parametrize("send_buffer", ["4KB", "200KB"])
def test_a_slow_client_that_still_sends_gets_the_last_bytes(sluice, certificates, version, send_buffer):
    port = free_port()
    files = {"certfile": str(certificates / "server.pem"), "keyfile": str(certificates / "server.key")}
    listener = {"bind": f"127.0.0.1:{port}", "ssl_options": files, "tcp_options": {"sndbuf": send_buffer}}
    broker = sluice({"listeners": {"ssl": {"default": listener}}})
    plain = socket.socket()
    plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    plain.settimeout(30)
    plain.connect(("127.0.0.1", port))
    with TLSClient(port, trusting(certificates), sock=plain, version=version) as slow:
        slow.subscribe("last")
        with Client(broker.port, unique()) as publisher:
            publisher.publish("last", b"x" * 60_000, qos=1)
        assert select.select([slow.sock], [], [], 30)[0]
        Client(broker.port, slow.client_id).close()
        while not slow.messages:
            slow.send(packet(PINGREQ, 0, b""))
            slow.read(30)
        assert len(slow.message().payload) == 60_000
        disconnect = slow.wait_closed()
        assert version == 4 or disconnect[0] == 0x8E


@pytest.mark.parametrize("problem", ["critical extension", "signature algorithm"])
def test_a_list_with_a_critical_entry_or_a_weak_digest_stops_the_start(sluice, tmp_path, problem):
    authority = Authority(tmp_path)
    authority.issue("server")
    signing = ["ca", "-config", "ca.cnf", "-keyfile", "ca.key", "-cert", "ca.pem"]
    authority.run(*signing, "-revoke", "server.pem", "-crl_compromise", "20200101000000Z")
    authority.run(*signing, "-gencrl", "-md", "sha1" if problem == "signature algorithm" else "sha256", "-out", "crl")
    authority.run("crl", "-in", "crl", "-outform", "DER", "-out", "crl.der")
    file = tmp_path / "crl.der"
    if problem == "critical extension":
        # openssl cannot write one, so it replaces the invalidity date. Extensions are checked before the signature.
        date = bytes.fromhex("551d18 0411 180f") + b"20200101000000Z"
        file.write_bytes(file.read_bytes().replace(date, bytes.fromhex("551d63 0101ff 040e 040c") + bytes(12)))
    names = {"certfile": "server.pem", "keyfile": "server.key", "cacertfile": "ca.pem", "crlfile": "crl.der"}
    options = {key: str(tmp_path / name) for key, name in names.items()} | {"verify": "verify_peer"}
    listener = {"bind": f"127.0.0.1:{free_port()}", "ssl_options": options}
    broker = sluice({"listeners": {"ssl": {"default": listener}}}, run=False)
    broker.launch()
    assert broker.exit_code() != 0
    assert problem in broker.output


def test_more_handshakes_than_one_tick_takes_all_finish(sluice, certificates):
    broker, port = start(sluice, certificates)
    context = trusting(certificates)
    with broker.stopped():
        sockets = [context.wrap_socket(socket.create_connection(("127.0.0.1", port)), server_hostname="127.0.0.1",
                                       do_handshake_on_connect=False) for _ in range(60)]
        for opened in sockets:
            opened.setblocking(False)
            with pytest.raises(ssl.SSLWantReadError):
                opened.do_handshake()
    for opened in sockets:
        with opened:
            opened.settimeout(10)
            opened.do_handshake()
