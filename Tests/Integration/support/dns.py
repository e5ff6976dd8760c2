"""A name server on loopback that knows what a test tells it."""

from collections import defaultdict

from dnslib import AAAA, QTYPE, RCODE, RR, SRV, A
from dnslib.server import BaseResolver, DNSLogger, DNSServer


class NameServer(BaseResolver):
    """`services` maps names to (host, port) pairs, `hosts` names to IPv4 addresses, `ipv6_hosts` to IPv6; all may change while it runs."""

    def __init__(self):
        self.services: dict[str, list[tuple[str, int]]] = defaultdict(list)
        self.hosts: dict[str, str] = {}
        self.ipv6_hosts: dict[str, str] = {}
        self.server = DNSServer(self, address="127.0.0.1", port=0, logger=DNSLogger("-request,-reply,-truncated,-error"))

    def resolve(self, request, _handler):
        reply, name = request.reply(), str(request.q.qname).rstrip(".")
        if request.q.qtype == QTYPE.SRV:
            for host, port in self.services.get(name, []):
                reply.add_answer(RR(name, QTYPE.SRV, rdata=SRV(0, 0, port, host), ttl=0))
        elif request.q.qtype == QTYPE.A and name in self.hosts:
            reply.add_answer(RR(name, QTYPE.A, rdata=A(self.hosts[name]), ttl=0))
        elif request.q.qtype == QTYPE.AAAA and name in self.ipv6_hosts:
            reply.add_answer(RR(name, QTYPE.AAAA, rdata=AAAA(self.ipv6_hosts[name]), ttl=0))
        if not reply.rr:
            reply.header.rcode = RCODE.NXDOMAIN
        return reply

    @property
    def address(self) -> str:
        return "127.0.0.1:%d" % self.server.server.server_address[1]

    def __enter__(self) -> "NameServer":
        self.server.start_thread()
        return self

    def __exit__(self, *_):
        self.server.stop()
        self.server.server.server_close()
