"""TLS of the links between nodes: its version, and an authority of the operator's own."""

import os
import signal
import socket
import ssl

import pytest

from support.certificates import Authority
from support.cluster import join, status, wait_for_nodes
from support.waiting import wait_for


def links(folder, authority: str, name: str) -> dict:
    return {"cluster": {"tls": {"cacertfile": str(folder / f"{authority}.pem"), "certfile": str(folder / f"{name}.pem"),
                                "keyfile": str(folder / f"{name}.key")}}}


@pytest.fixture(scope="module")
def authorities(tmp_path_factory):
    folder = tmp_path_factory.mktemp("links")
    ours, other = Authority(folder, "ours", "P-256"), Authority(folder, "other", "P-256")
    for name in ("n1", "n2"):
        ours.issue(name, kind="P-256")
    other.issue("stranger", kind="P-256")
    ours.issue_expired("old")
    return folder


def test_links_speak_nothing_older_than_tls_1_3(cluster):
    host, port = cluster("n1").mesh.split(":")

    def spoken(newest: ssl.TLSVersion) -> str:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, newest
        with socket.create_connection((host, int(port)), timeout=10) as plain, context.wrap_socket(plain) as link:
            return link.version()

    with pytest.raises(ssl.SSLError, match="PROTOCOL_VERSION"):
        spoken(ssl.TLSVersion.TLSv1_2)
    assert spoken(ssl.TLSVersion.TLSv1_3) == "TLSv1.3"


def test_nodes_of_one_authority_join(cluster, authorities):
    first, second = (cluster(name, config=links(authorities, "ours", name)) for name in ("n1", "n2"))
    join(second, first)
    wait_for(lambda: len(status(first)["running_nodes"]) == 2, 20, lambda: f"two nodes:\n{status(first)}")


@pytest.mark.parametrize("authority, name", [("other", "stranger"), ("ours", "stranger"), ("ours", "old")],
                         ids=["of another authority", "signed by another authority", "expired"])
def test_a_node_with_another_certificate_stays_outside(cluster, authorities, authority, name):
    inside = cluster("n1", config=links(authorities, "ours", "n1"))
    outside = cluster("n2", config=links(authorities, authority, name))
    refused = outside.ctl("cluster", "join", inside.mesh, check=False)
    assert refused.returncode == 1, refused.stdout + refused.stderr
    assert status(inside)["running_nodes"] == ["n1@127.0.0.1"]


def test_renewed_certificates_are_used_without_a_restart(cluster, tmp_path):
    """Even those of another authority: a node that is started later finds the others."""

    def issue(authority):
        folder = tmp_path / authority
        folder.mkdir()
        issuer = Authority(folder, "ca", "P-256")
        for name in ("n1", "n2"):
            issuer.issue(name, kind="P-256")
        for file in folder.glob("*.[pk]e[my]"):
            file.replace(tmp_path / file.name)

    issue("first")
    nodes = [cluster(name, config=links(tmp_path, "ca", name)) for name in ("n1", "n2")]
    join(nodes[1], nodes[0])
    wait_for_nodes(nodes, 2)
    issue("second")
    for node in nodes:
        os.kill(node.pid, signal.SIGHUP)
        node.wait_for_output("use the renewed certificate")
    nodes[1].terminate()
    nodes[1].start()
    wait_for_nodes(nodes, 2)


def test_a_node_without_a_certificate_of_the_authority_stays_outside(cluster, authorities):
    inside, outside = cluster("n1", config=links(authorities, "ours", "n1")), cluster("n2")
    assert outside.ctl("cluster", "join", inside.mesh, check=False).returncode == 1
    assert status(inside)["running_nodes"] == ["n1@127.0.0.1"]
