"""Nodes named by hosts, whose addresses may say nothing or be of IPv6 alone. In a network of their own."""

import secrets

import pytest

from support.cluster import wait_for_nodes
from support.namespaces import namespaces

# A host that nobody answers at, whatever is sent there.
NETWORK = "ip link set lo up && ip -6 address add fd09::1/128 dev lo nodad && ip -6 route add fd09::/64 dev lo"


@pytest.mark.parametrize("addresses", [["127.0.0.1"], ["127.0.0.1", "fd09::dead"], ["fd09::1"]], ids=["one", "one-is-silent", "ipv6"])
def test_nodes_of_one_host_find_each_other(sluice, tmp_path, addresses):
    hosts = tmp_path / "hosts"
    hosts.write_text("".join(f"{address} {host}\n" for address, host in [("127.0.0.1", "localhost"), *((a, "two.test") for a in addresses)]))
    cookie = secrets.token_hex(32)
    names = [f"sluice{number}@two.test" for number in (1, 2)]
    with namespaces("--mount --net", f"{NETWORK} && mount --bind {hosts} /etc/hosts") as (wrapper, _):
        nodes = [sluice({
            "node": {"name": name, "cookie": "${env:COOKIE}"}, "cluster": {"discovery_strategy": "static", "static": {"seeds": names}},
        }, env={"COOKIE": cookie}, wrapper=wrapper) for name in names]
        wait_for_nodes(nodes, 2)
