"""A cluster behind nginx from the output of `sluice init` alone: its files unchanged, and its printed commands."""

import base64
import datetime
import json
import shutil
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import operations
from support.certificates import Authority
from support.init import DEVICE_ADDRESS, Site, commands
from support.mqtt import Client, packet, text
from support.nginx import PROGRAM, STREAM
from support.waiting import HANG_TIMEOUT
from support.websocket import BINARY, frame, request

pytestmark = pytest.mark.skipif(not PROGRAM or not STREAM.exists(), reason="nginx or its stream module is missing")
NODES = ["n1", "n2", "n3", "r4"]


def ask(site: Site, node: str, command: str, *arguments: str):
    return operations.ask(site.folder / node / "data/sluice.sock", command, arguments, 30)


def wait_until_serving(site: Site, nodes: list[str]) -> None:
    for node in nodes:
        site.wait(lambda node=node: ask(site, node, "status")["state"] == "serving", 60)


def one_client_on_each(site: Site, nodes: list[str], closing) -> list[Client]:
    """Subscribers, for each of which nginx has chosen a node."""
    clients = []

    def all_have_one() -> bool:
        clients.append(closing(site.connect("app")))
        clients[-1].subscribe("devices/+/reading", qos=1)
        return all(ask(site, node, "node status")["clients"] > 0 for node in nodes)

    site.wait(all_have_one)
    return clients


def check_logins(site: Site) -> None:
    assert site.answer(None, None) == 0x87
    assert site.answer("device-1", site.password("app")) == 0x86
    assert site.answer("device-1", site.password("device-1"), site.dial("mqtt", tls=False)) == 0


def is_answered(site: Site, port: int, source: str, header: bytes) -> bool:
    """Whether n1 answers the first message of TLS."""
    hello = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        site.trust().wrap_bio(ssl.MemoryBIO(), hello, server_hostname="127.0.0.2").do_handshake()
    try:
        with socket.create_connection(("127.0.0.2", port), HANG_TIMEOUT, (source, 0)) as direct:
            direct.sendall(header + hello.read())
            return direct.recv(1) != b""
    except ConnectionError:
        return False


def check_no_bypass(site: Site) -> None:
    """A node drops a device, with or without a PROXY header of its own."""
    header = b"PROXY TCP4 192.0.2.9 127.0.0.2 1000 2000\r\n"
    for port in (site.ports["node"] + 1, site.ports["node"] + 2):
        assert is_answered(site, port, "127.0.0.1", header)
        assert not is_answered(site, port, DEVICE_ADDRESS, header)
        assert not is_answered(site, port, DEVICE_ADDRESS, b"")


def check_addresses(site: Site, closing) -> None:
    """The nodes see each client's own address, whatever it claims."""
    forged = {"X_Forwarded_For": "192.0.2.9"}
    token = site.wait(lambda: site.login(**forged))
    closing(site.connect("device-1", "over-tls"))
    web = closing(site.dial("wss"))
    web.sendall(request(**forged))
    assert web.recv(4096).startswith(b"HTTP/1.1 101")
    login = text("over-wss") + text("device-1") + text(site.password("device-1"))
    web.sendall(frame(BINARY, packet(1, 0, text("MQTT") + b"\x04\xc2\x00\x3c" + login)))
    assert web.recv(4096) == b"\x82\x04\x20\x02\x00\x00"
    for client in ("over-tls", "over-wss"):
        status, answer = site.request(f"/api/v5/clients/{client}", Authorization=token)
        assert (status, json.loads(answer).get("ip_address")) == (200, DEVICE_ADDRESS)
    audit = site.request("/api/v5/audit", Authorization=token)[1]
    assert DEVICE_ADDRESS in audit and "192.0.2.9" not in audit


def check_dashboard(site: Site) -> None:
    status, page = site.request("/")
    assert status == 200 and "Sluice" in page
    assert [site.request(f"/api/v5/{path}")[0] for path in ("clients", "prometheus/stats")] == [401, 401]
    large = {"topic": "large", "payload": base64.b64encode(bytes(900_000)).decode(), "payload_encoding": "base64"}
    assert site.request("/api/v5/publish", large, Authorization=site.login())[0] == 202


def test_a_core_node_raises_the_alarm_for_the_certificate_of_nginx(tmp_path, closing):
    authority = Authority(tmp_path)
    authority.issue_until("soon", datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=5))
    authority.issue_expired("old")
    authority.issue("later")

    def files(name: str) -> list[str]:
        return ["--cert", f"{tmp_path}/{name}.pem", "--key", f"{tmp_path}/{name}.key", "--ca", f"{tmp_path}/ca.pem"]

    def alarms() -> list[str]:
        return [name for name in ask(site, "n1", "status")["alarms"] if name.startswith("certificate")]

    site = closing(Site())
    report = site.create("--core", "127.0.0.2", "--nginx", "127.0.0.1", *files("soon"))
    site.start("n1", *commands(report, "start"))
    site.wait(lambda: alarms() == ["certificate_expiring/proxy"])
    wait_until_serving(site, ["n1"])
    [reload] = commands(site.init("renew", *files("later")), "reload")
    site.run(reload)
    site.wait(lambda: alarms() == [])

    # nginx accepts a node whose copy has expired.
    copy = site.folder / "n1/tls/public.pem"
    shutil.copy(tmp_path / "old.pem", copy)
    site.run(reload)
    site.wait(lambda: alarms() == ["certificate_invalid/proxy"])
    site.start("nginx", *commands(report, "nginx"))
    site.trust = lambda: ssl.create_default_context(cafile=tmp_path / "ca.pem")
    site.wait(lambda: site.request("/")[0] == 200)

    # As after a change to a public CA.
    copy.write_text("")
    site.run(reload)
    site.wait(lambda: alarms() == [])


def test_three_core_nodes_and_a_replicant_behind_nginx(closing):
    site = closing(Site())
    hosts = ["--core", "127.0.0.2,127.0.0.3", "--core", "127.0.0.4", "--replicant", "127.0.0.5"]
    report = site.create(*hosts, "--nginx", "127.0.0.1", "--plain-mqtt")
    for node, command in zip(NODES, commands(report, "start"), strict=True):
        site.start(node, command)
    site.start("nginx", *commands(report, "nginx"))
    wait_until_serving(site, NODES)
    status = commands(report, "check")[0]
    members = site.run(status).stdout
    assert [node["name"] for node in report["nodes"] if node["name"] not in members] == []
    assert site.wait(lambda: site.answer("app", site.password("app")) == 0)
    assert [site.run(command).stdout for command in commands(report, "connect")] == [
        "",
        "devices/device-1/hello hello\n",
    ]

    check_logins(site)
    check_no_bypass(site)
    subscribers = one_client_on_each(site, NODES, closing)
    device = closing(site.connect("device-1"))
    assert device.publish("devices/device-1/reading", "21", qos=1) == 0
    assert [subscriber.message().payload for subscriber in subscribers] == [b"21"] * len(subscribers)
    check_addresses(site, closing)
    check_dashboard(site)

    # A further core node, and a new certificate. nginx learns of both, and keeps its clients.
    added = site.init("add", "--core", "127.0.0.6")
    site.start("n5", *commands(added, "start"))
    wait_until_serving(site, ["n5"])
    certificate = site.served_certificate("mqtts")
    assert commands(site.init("renew"), "nginx") == commands(added, "nginx")
    site.run(*commands(added, "nginx"))
    site.wait(lambda: site.served_certificate("mqtts") != certificate)
    subscribers += one_client_on_each(site, ["n5"], closing)
    assert device.publish("devices/device-1/reading", "22", qos=1) == 0
    assert [subscriber.message().payload for subscriber in subscribers] == [b"22"] * len(subscribers)

    # The loss of the core node that serves the dashboard.
    persistent = {"clean": False, "properties": {0x11: 600}}
    offline = closing(site.connect("app", "offline", **persistent))
    offline.subscribe("devices/+/queued", qos=1)
    offline.disconnect()
    assert device.publish("devices/device-1/queued", "before", qos=1) == 0
    site.wait(lambda: site.run(status).stdout.count(" yes ") == 4)
    site.processes["n1"].kill()
    site.wait(lambda: "node_down:n1@127.0.0.2" in ask(site, "n2", "status")["alarms"], 60)
    wait_until_serving(site, ["n2", "n3", "r4", "n5"])
    assert closing(site.connect("device-1")).publish("devices/device-1/queued", "after", qos=1) == 0
    resumed = closing(site.connect("app", "offline", **persistent))
    assert [message.payload for message in resumed.receive(2)] == [b"before", b"after"]
    assert site.wait(site.login)

    # Concurrent edits of one list on several nodes lose no rule.
    def prepend(number: int) -> None:
        rule = f'{{"permission":"deny","topic":"locked/{number}"}}'
        site.sluice(("n2", "n3", "n5")[number % 3], f"ctl acl add username u --first {rule}")

    with ThreadPoolExecutor(12) as pool:
        list(pool.map(prepend, range(12)))
    site.wait(lambda: site.sluice("n2", "ctl acl list").stdout.count("locked/") == 12)

    # Its replacement has the first access rules in its folder, and applies the cluster's from the first client on.
    site.sluice("n2", "ctl acl del all")
    site.processes["n1"].wait()
    shutil.rmtree(site.folder / "n1/data")
    site.start("n1", commands(report, "start")[0])

    def connect_to_n1() -> socket.socket:
        plain = closing(socket.create_connection(("127.0.0.2", site.ports["node"] + 1), HANG_TIMEOUT, ("127.0.0.1", 0)))
        plain.sendall(b"PROXY TCP4 192.0.2.9 127.0.0.2 1000 2000\r\n")
        return site.trust().wrap_socket(plain, server_hostname="127.0.0.2")

    site.wait(lambda: site.answer("device-1", site.password("device-1"), connect_to_n1()) == 0, 60)
    assert closing(site.connect("device-1", sock=connect_to_n1())).publish("devices/device-1/a", "1", qos=1) == 0x87

    removed = site.init("remove", "--replicant", "127.0.0.5")
    for command in commands(removed, "nginx") + commands(removed, "leave"):
        site.run(command)
    assert site.processes["r4"].wait(HANG_TIMEOUT) == 0
