"""Certificate chains, authorities and cipher order of the TLS listeners."""

import re
import socket
import ssl
import subprocess

import pytest

from support.broker import free_port
from support.mqtt import Closed
from support.tls import TLSClient
from support.waiting import wait_for

REFUSED = "A client certificate was refused."


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    """Below `root`: `devices` signs `meter`, `staff` signs `laptop`, and `servers` signs `edge`, which signs `server`.

    The clients' files hold their intermediates too, except `bare-meter`'s. `servers` may sign only for `localhost`.
    """
    folder = tmp_path_factory.mktemp("chains")
    issuers = {"root": None, "other": None, "devices": "root", "staff": "root", "servers": "root", "edge": "servers",
               "server": "edge", "meter": "devices", "laptop": "staff", "impostor": "edge"}
    for name, issuer in issuers.items():
        is_authority = name not in ("server", "meter", "laptop", "impostor")
        host = "elsewhere" if name == "impostor" else "localhost"
        constraint = ["-addext", "nameConstraints=permitted;DNS:localhost"] if name == "servers" else []
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
             "-subj", f"/CN={name}", "-addext", f"basicConstraints=critical,CA:{str(is_authority).upper()}",
             "-addext", f"subjectAltName=DNS:{host}", *constraint, "-keyout", f"{name}.key", "-out", f"{name}.pem",
             *(["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"] if issuer else [])],
            cwd=folder, check=True, capture_output=True, timeout=30)
    for suffix in ("pem", "key"):
        (folder / f"bare-meter.{suffix}").write_text((folder / f"meter.{suffix}").read_text())
    for name in ("meter", "laptop"):
        (folder / f"{name}.pem").write_text(joined(folder, name, issuers[name]))
    return folder


def joined(pki, *names):
    return "".join((pki / f"{name}.pem").read_text() for name in names)


@pytest.fixture
def listen(sluice, pki, tmp_path):
    def start(*authorities, log="warning", **options):
        (tmp_path / "authorities.pem").write_text(joined(pki, *authorities))
        port = free_port()
        options = {"certfile": str(pki / "server.pem"), "keyfile": str(pki / "server.key"),
                   "cacertfile": str(tmp_path / "authorities.pem"), **options}
        listeners = {"ssl": {"default": {"bind": f"127.0.0.1:{port}", "ssl_options": options}}}
        return sluice({"listeners": listeners, "log": {"level": log}}), port

    return start


def handshake(port, pki, *options):
    command = ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-CAfile", "root.pem", *options]
    return subprocess.run(command, cwd=pki, input="", capture_output=True, text=True, timeout=30).stdout


def unverified():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def connects(port, pki, name):
    context = unverified()
    if name:
        context.load_cert_chain(pki / f"{name}.pem", pki / f"{name}.key")
    try:
        with TLSClient(port, context) as client:
            client.ping()
    except (OSError, Closed):
        return False
    return True


@pytest.mark.parametrize("name", [[], ["-servername", "localhost"]], ids=["default", "sni_hosts"])
def test_the_chain_is_completed_from_cacertfile(listen, pki, name):
    files = {"certfile": str(pki / "server.pem"), "keyfile": str(pki / "server.key")}
    _, port = listen("root", "servers", "devices", "edge", sni_hosts={"localhost": files})
    output = handshake(port, pki, *name)
    assert re.findall(r"(?m)^ \d s:CN ?= ?(\w+)", output) == ["server", "edge", "servers"]
    assert "Verify return code: 0 (ok)" in output


@pytest.mark.parametrize("version", ["-tls1_2", "-tls1_3"])
def test_the_request_for_a_certificate_names_the_authorities(listen, pki, version):
    _, port = listen("root", "other", verify="verify_peer")
    names = re.search(r"CA names\n((?:CN.*\n)+)", handshake(port, pki, version))[1]
    assert re.findall(r"CN ?= ?(\w+)", names) == ["root", "other"]


def test_too_many_authorities_to_name_are_still_trusted(listen, pki):
    _, port = listen("root", *["other"] * 4000, verify="verify_peer", fail_if_no_peer_cert=True)
    assert connects(port, pki, "meter")


@pytest.mark.parametrize(
    "authorities, partial_chain, accepted",
    [
        ("devices", None, "meter bare-meter"),
        ("devices", True, "meter bare-meter"),
        ("devices", False, ""),
        ("root", None, "meter laptop"),
        ("devices staff", None, "meter bare-meter laptop"),
        # Beside a root, an intermediate of another root is not trusted by default.
        ("other devices", None, ""),
        ("root staff devices", "cacert_from_cacertfile", "meter bare-meter"),
        ("devices root", True, "meter bare-meter laptop"),
        ("devices staff other", "two_cacerts_from_cacertfile", "laptop"),
    ],
)
def test_partial_chain_decides_which_authorities_end_a_chain(listen, pki, authorities, partial_chain, accepted):
    options = {} if partial_chain is None else {"partial_chain": partial_chain}
    _, port = listen(*authorities.split(), verify="verify_peer", fail_if_no_peer_cert=True, **options)
    assert [name for name in ("meter", "bare-meter", "laptop") if connects(port, pki, name)] == accepted.split()


@pytest.mark.parametrize("partial_chain", [True, "auto"])
def test_the_constraints_of_an_intermediate_anchor_apply(listen, pki, partial_chain):
    _, port = listen("edge", "servers", verify="verify_peer", fail_if_no_peer_cert=True, partial_chain=partial_chain)
    assert connects(port, pki, "server") and not connects(port, pki, "impostor")


@pytest.mark.parametrize("options, cipher", [({}, "AES128-GCM-SHA256"), ({"honor_cipher_order": False}, "AES128-SHA")])
def test_the_order_of_the_servers_ciphers_wins(listen, options, cipher):
    _, port = listen("root", **options)
    context = unverified()
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers("ECDHE-ECDSA-AES128-SHA:ECDHE-ECDSA-AES128-GCM-SHA256")
    with socket.create_connection(("127.0.0.1", port), timeout=10) as plain, context.wrap_socket(plain) as link:
        assert link.cipher()[0] == f"ECDHE-ECDSA-{cipher}"


def test_a_refused_certificate_is_logged_with_its_reason_and_throttled(listen, pki):
    broker, port = listen("devices", verify="verify_peer", fail_if_no_peer_cert=True)
    assert not connects(port, pki, None)
    broker.wait_for_output("the peer sent no certificate")
    assert not any(connects(port, pki, "laptop") for _ in range(40))
    wait_for(lambda: "CN=laptop" in broker.output, what="the subject in the log output")
    lines = [line for line in broker.output.splitlines() if REFUSED in line and "CN=laptop" in line]
    assert "unable to get local issuer certificate" in lines[0]
    assert len(lines) < 20
