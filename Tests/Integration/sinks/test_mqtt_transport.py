"""How an MQTT connector reaches its broker: WebSocket, TLS, a proxy, a slow link; and its will."""

import json
import random
import re
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from support.api import serve
from support.barrier import wait_until_settled
from support.broker import Sluice, free_port, run_sluice, to_yaml
from support.cluster import cores
from support.connect_proxy import ConnectProxy
from support.importing import Imported
from support.mosquitto import Mosquitto
from support.nginx import HTTP_PATHS, Nginx
from support.replication import log_leader
from support.servers import FAST, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

SECRET = "p@ss/w0rd-of-the-proxy"
ENCODED_SECRET = "p%40ss%2Fw0rd-of-the-proxy"
WILL = {"topic": "status", "payload": "offline", "online_payload": "online", "retain": True}


def bridges(connectors: dict[str, dict], **action: object) -> dict[str, str]:
    """For each connector, `out/NAME` goes to `up/NAME` there, and its `down/NAME` is republished."""
    rules = {}
    for name in connectors:
        keys = FAST | {"connector": name, "topic": f"up/{name}", "payload": "${payload}"} | action
        rules[name] = {"sql": f'SELECT * FROM "out/{name}"', "actions": [{"mqtt": keys}]}
        rules[f"{name}_in"] = {
            "sql": f'SELECT * FROM "$bridges/mqtt:{name}"',
            "actions": [{"republish": {"topic": "${topic}"}}],
        }
    sources = {name: {"connector": name, "parameters": {"topic": f"down/{name}"}} for name in connectors}
    document = {"version": 1, "connectors": {"mqtt": connectors}, "sources": {"mqtt": sources}, "rules": rules}
    return {"r.yaml": to_yaml(document) + "\n"}


def wait_for_sources(node: Sluice, status: str = "connected") -> list[dict]:
    wait_for(
        lambda: {source["status"] for source in node.ask("sources list")} == {status},
        what=lambda: f"{status}: {node.ask('sources list')}",
    )
    return node.ask("sources list")


def payloads(reader, count: int) -> dict[str, bytes]:
    return {message.topic.split("/")[1]: message.payload for message in reader.receive(count)}


@pytest.fixture(scope="module")
def remote(certificates: Path) -> Iterator[SimpleNamespace]:
    """Mosquitto with TCP and WebSocket. In front of it, nginx has WebSocket over TLS, and TLS that requires ALPN."""
    ws = free_port()
    wss = free_port()
    mosquitto = Mosquitto(f"listener {ws} 127.0.0.1", "protocol websockets", "socket_domain ipv4").start()
    nginx = Nginx(f"""
        http {{ {HTTP_PATHS}
          server {{ listen 127.0.0.1:{wss} ssl;
            ssl_certificate {certificates}/server.pem; ssl_certificate_key {certificates}/server.key;
            location / {{ return 404; }}
            location = /down {{ return 503; }}
            location = /$iothub/websocket {{
              if ($arg_token != "{ENCODED_SECRET}") {{ return 403; }}
              proxy_pass http://127.0.0.1:{ws}/mqtt; proxy_http_version 1.1;
              proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; }} }} }}
        stream {{
          log_format names "$ssl_server_name,$ssl_alpn_protocol";
          server {{ listen 127.0.0.1:{{port}} ssl; ssl_alpn x-amzn-mqtt-ca; access_log {{folder}}/names names;
            ssl_certificate {certificates}/elsewhere.pem; ssl_certificate_key {certificates}/elsewhere.key;
            proxy_pass 127.0.0.1:{mosquitto.port}; }} }}""")
    yield SimpleNamespace(
        port=mosquitto.port,
        tcp=f"127.0.0.1:{mosquitto.port}",
        ws=f"ws://127.0.0.1:{ws}",
        wss=f"wss://localhost:{wss}",
        tls_port=nginx.port,
        names=nginx.folder / "names",
        ssl={"cacertfile": str(certificates / "ca.pem")},
    )
    nginx.close()
    mosquitto.close()


def test_messages_pass_both_ways_over_each_transport(sluice, client, closing, remote):
    proxy = closing(ConnectProxy(f"site:{SECRET}"))
    alpn = remote.ssl | {"alpn": ["other", "x-amzn-mqtt-ca"]}
    direct = {
        "tcp": {"server": remote.tcp},
        "ws": {"server": remote.ws, "proto_ver": "v5"},
        "wss": {"server": remote.wss + "/$iothub/websocket?token=${env:TOKEN}", "ssl": remote.ssl},
        "sni": {
            "server": f"mqtts://127.0.0.1:{remote.tls_port}",
            "ssl": alpn | {"server_name_indication": "elsewhere.example"},
        },
    }
    connectors = dict(direct)
    # Only the proxy has to resolve the name.
    direct["nosni"] = {
        "server": f"mqtts://elsewhere.example:{remote.tls_port}",
        "ssl": alpn | {"server_name_indication": "disable"},
    }
    for name, keys in direct.items():
        connectors[f"proxy_{name}"] = keys | {"proxy": f"http://site:${{env:TOKEN}}@{proxy.address}"}
    node = sluice(rules=bridges(connectors), env={"TOKEN": ENCODED_SECRET})
    here = client(node)
    there = client(remote)
    here.subscribe("down/#", qos=1)
    there.subscribe("up/#", qos=1)
    wait_for_sources(node)
    sent = {name: random.Random(name).randbytes(70_000) for name in connectors}
    for name, payload in sent.items():
        here.publish(f"out/{name}", payload, qos=1)
        there.publish(f"down/{name}", payload, qos=1)
    assert payloads(there, len(sent)) == sent
    assert payloads(here, len(sent)) == sent
    assert len(proxy.requests) == 2 * len(direct)
    authority = f"elsewhere.example:{remote.tls_port}"
    assert any(head.startswith(f"CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n") for head in proxy.requests)
    node.terminate()
    names = {"elsewhere.example,x-amzn-mqtt-ca", "-,x-amzn-mqtt-ca"}
    wait_for(lambda: names <= set(remote.names.read_text().split()), what=remote.names.read_text)


def test_each_failure_names_its_cause_and_no_secret(sluice, client, closing, remote):
    strict, forbidding, failing = (closing(ConnectProxy("site:other", status)) for status in (None, 403, 502))
    tls = f"mqtts://127.0.0.1:{remote.tls_port}"

    def through(address: str) -> dict:
        return {"server": remote.tcp, "proxy": f"http://site:${{env:TOKEN}}@{address}"}

    def upgrading(path: str) -> dict:
        return {"server": remote.wss + path + "?token=x${env:TOKEN}", "ssl": remote.ssl}

    cases = {
        "login": (through(strict.address), "HTTP 407; check the user name and password in proxy"),
        "policy": (through(forbidding.address), "HTTP 403; check that the proxy allows CONNECT"),
        "gateway": (through(failing.address), "the proxy answered CONNECT with HTTP 502"),
        "absent": (through(f"127.0.0.1:{free_port()}"), "cannot connect to the proxy: Connection refused"),
        "mistaken": (through(remote.tcp), "cannot connect to the proxy"),
        "path": (upgrading("/other"), "upgrade was answered with HTTP 404; check the scheme, port and path"),
        "token": (upgrading("/$iothub/websocket"), "HTTP 403; check the credentials"),
        "down": (upgrading("/down"), "upgrade was answered with HTTP 503"),
        "plain": ({"server": f"127.0.0.1:{remote.tls_port}"}, "such as mqtts:// for TLS"),
        "secure": ({"server": f"mqtts://{remote.tcp}"}, "the port may not be for mqtts://"),
        "alpn": ({"server": tls, "ssl": remote.ssl | {"alpn": "mqtt"}}, "offered ALPN protocols; check ssl.alpn"),
        "name": ({"server": tls, "ssl": remote.ssl}, "mismatch; set ssl.server_name_indication"),
    }
    node = sluice(rules=bridges({name: keys for name, (keys, _) in cases.items()}), env={"TOKEN": ENCODED_SECRET})
    publisher = client(node)
    for name in cases:
        publisher.publish(f"out/{name}", "1", qos=1)
    for name, (_, cause) in cases.items():
        wait_for_alarm(node, f"mqtt:{name}~1", cause)
    sources = {source["id"]: source for source in wait_for_sources(node, "disconnected")}
    for name, (_, cause) in cases.items():
        assert cause in json.dumps(sources[f"mqtt:{name}"])
    shown = [node.ask("alarms activated"), sources, *(node.ask("sinks show", f"mqtt:{name}~1") for name in cases)]
    assert "w0rd" not in json.dumps(shown) + node.output
    strict.login = f"site:{SECRET}"
    wait_for_counters(node, "mqtt:login~1", success=1, failed=0)


def test_a_large_message_outlasts_the_timeouts_on_a_slow_link(sluice, client, closing, remote):
    link = closing(ConnectProxy(rate=50_000))
    keys = {"proxy": link.url, "connect_timeout": "4s", "keepalive": "4s"}
    # With a client id, the action waits behind the source's message. Mosquitto's keep alive ignores a partial frame.
    connectors = {
        "slow_tcp": keys | {"server": remote.tcp},
        "slow_ws": keys | {"server": remote.ws, "clientid": "both", "keepalive": "60s"},
    }
    node = sluice(rules=bridges(connectors, timeout={"total": "4s"}))
    there = client(remote, timeout=60)
    there.subscribe("up/#", qos=1)
    wait_for_sources(node)
    node.terminate()
    sent = dict.fromkeys(connectors, bytes(600_000))
    for name, payload in sent.items():
        there.publish(f"down/{name}", payload, qos=1)
    here = client(node.start(), timeout=60)
    here.subscribe("down/#", qos=1)
    for name, payload in sent.items():
        here.publish(f"out/{name}", payload, qos=1)
    assert payloads(here, 2) == sent
    assert payloads(there, 2) == sent
    for name in connectors:
        wait_for_counters(node, f"mqtt:{name}~1", success=1, retried=0)


def test_a_payload_is_declared_as_text_only_while_it_is_text(sluice, client, remote):
    action = {"server": remote.tcp, "proto_ver": "v5", "topic": "format", "payload": "${bytes}"}
    node = sluice(rules=rule_file("mqtt", action, 'SELECT hexstr2bin(payload) AS bytes, pub_props FROM "in"'))
    reader = client(remote, version=5)
    reader.subscribe("format", qos=1)
    publisher = client(node, version=5)
    for digits in ("41", "ff"):
        publisher.publish("in", digits, qos=1, properties={0x01: 1})
    assert [(found.payload, found.properties.get(0x01, 0)) for found in reader.receive(2)] == [(b"A", 1), (b"\xff", 0)]


def test_a_silent_broker_times_out(sluice, closing):
    remote = closing(Mosquitto()).start()
    keys = {"server": f"127.0.0.1:{remote.port}", "connect_timeout": "1s", "keepalive": "1s"}
    node = sluice(rules=bridges({"a": keys}))
    wait_for_sources(node)
    with remote.stopped():
        assert "did not respond within 1 s" in json.dumps(wait_for_sources(node, "disconnected"))
    wait_for_sources(node)


@pytest.mark.parametrize("version", ["v4", "v5"])
def test_the_will_follows_the_site(sluice, client, closing, version):
    remote = closing(Mosquitto()).start()
    watcher = client(remote)
    watcher.subscribe("status", "plain", qos=1)

    def rules(**keys: object) -> dict[str, str]:
        keys |= {"server": f"127.0.0.1:{remote.port}", "proto_ver": version}
        plain = {"topic": "plain", "payload": {"state": "lost"}}
        return bridges({"a": keys | {"will": WILL}, "b": keys | {"will": plain}})

    def expect(*messages: bytes) -> None:
        assert sorted(message.payload for message in watcher.receive(len(messages))) == sorted(messages)
        watcher.nothing_came("marker")

    node = serve(sluice, rules=rules())
    wait_for_sources(node)
    expect(b"online")
    client(node).publish("out/a", "1", qos=1)
    wait_for_counters(node, "mqtt:a~1", success=1)
    probe = {"type": "mqtt", "name": "c", "server": f"127.0.0.1:{remote.port}", "will": WILL}
    node.api.post("connectors_probe", probe, status=204)
    expect()
    node.write_rules("r.yaml", rules(keepalive="60s")["r.yaml"])
    node.ask("rules reload")
    expect(b"online")
    wait_for_sources(node)
    node.terminate()
    expect(b"offline")
    wait_for_sources(node.start())
    expect(b"online")
    node.kill()
    expect(b"offline", b'{"state":"lost"}')
    late = client(remote)
    late.subscribe("status", "plain", qos=1)
    message = late.message()
    assert (message.payload, message.qos, message.retain) == (b"offline", 1, True)


@pytest.mark.soak
def test_a_cluster_stays_online_when_its_connection_moves(cluster, client, closing):
    remote = closing(Mosquitto()).start()
    nodes = cores(cluster, "n1", "n2", "n3")
    watcher = client(remote)
    watcher.subscribe("status", qos=1)
    nodes[0].write_rules("r.yaml", bridges({"a": {"server": f"127.0.0.1:{remote.port}", "will": WILL}})["r.yaml"])
    nodes[0].ask("rules reload")
    assert watcher.message().payload == b"online"
    stopped = log_leader(nodes)
    stopped.terminate()
    assert watcher.message().payload == b"online"
    stopped.start()
    wait_until_settled(nodes)
    log_leader(nodes).kill()
    assert [message.payload for message in watcher.receive(2)] == [b"offline", b"online"]


def test_a_refused_online_message_is_reported(sluice, closing):
    remote = closing(Mosquitto(acl="topic readwrite down/#\n")).start()
    node = sluice(rules=bridges({"a": {"server": f"127.0.0.1:{remote.port}", "proto_ver": "v5", "will": WILL}}))
    assert "allow the client to publish to will.topic" in json.dumps(wait_for_sources(node, "disconnected"))


def test_the_api_masks_and_keeps_the_secrets_of_urls(sluice, client, closing):
    central = sluice(websocket=True)
    proxy = closing(ConnectProxy(f"site:{SECRET}"))
    api = serve(sluice).api
    server = f"ws://127.0.0.1:{central.ws_port}/mqtt"
    keys = {"server": f"{server}?token={ENCODED_SECRET}", "proxy": f"http://site:{ENCODED_SECRET}@{proxy.address}"}
    api.post("connectors", {"type": "mqtt", "name": "c", "will": WILL} | keys, status=201)
    shown = api.get("connectors/mqtt:c")
    assert (shown["server"], shown["proxy"]) == (f"{server}?token=******", f"http://site:******@{proxy.address}")
    viewed = api.role("viewer").get("connectors/mqtt:c")
    assert (viewed["proxy"], viewed["will"]["topic"]) == (proxy.url, "status")
    assert "token" not in viewed["server"]
    edited = {key: shown[key] for key in ("server", "proxy", "will")}
    assert api.error("PUT", "connectors/mqtt:c", edited | {"proxy": "http://site:******@127.0.0.1:9"})[0] == 400
    api.put("connectors/mqtt:c", edited | {"proto_ver": "v5"})
    watcher = client(central)
    watcher.subscribe("status", qos=1)
    api.post("actions", {"type": "mqtt", "name": "a", "connector": "c", "parameters": {"topic": "t"}}, status=201)
    assert watcher.message().payload == b"online"
    assert "w0rd" not in json.dumps([api.get("connectors"), api.get("actions")])
    api.delete("actions/mqtt:a")
    assert watcher.message().payload == b"offline"


def test_bad_keys_are_refused_at_their_place(tmp_path):
    cases = [
        ({"server": "mqtt://host/path"}, "server takes a host or host:port"),
        ({"server": "ws://host/a b"}, "server takes a host or host:port"),
        ({"server": f"wss://site:{SECRET}@host"}, "credentials go into username and password"),
        ({"proxy": "socks5h://proxy:1080"}, "only HTTP proxies are supported"),
        ({"proxy": f"http://site:{SECRET}@proxy"}, "percent-encode"),
        ({"proxy": f"http://site:{ENCODED_SECRET}@proxy"}, "holds a secret in the file itself"),
        ({"ssl": {"enable": False, "alpn": ["mqtt"]}}, "alpn needs TLS"),
        ({"ssl": {"enable": True, "alpn": ["x" * 256]}}, "at most 255 bytes"),
        ({"ssl": {"server_name_indication": "a b"}}, "auto, disable or a host name"),
        ({"will": {"payload": "x"}}, 'needs the key "topic"'),
        ({"will": {"topic": "a/#"}}, "a topic without + and #"),
        ({"will": {"topic": "a", "qos": 3}}, "qos takes"),
        ({"will": {"topic": "a", "payload": "x" * 65_536}}, "at most 65535 bytes"),
        ({"will": {"topic": "a/${clientid}"}}, "a will has no row"),
    ]
    for number, (keys, _) in enumerate(cases):
        document = {"version": 1, "connectors": {"mqtt": {f"c{number}": {"server": "host"} | keys}}}
        (tmp_path / f"f{number}.yaml").write_text(to_yaml(document) + "\n")
    result = run_sluice("rules", "check", str(tmp_path), check=False)
    output = result.stdout + result.stderr
    assert result.returncode == 1
    assert "w0rd" not in output
    for number, (_, problem) in enumerate(cases):
        assert re.search(rf"f{number}\.yaml:\d+:\d+(.*\n){{0,5}}.*{re.escape(problem)}", output), problem


def test_the_import_keeps_the_server_name(tmp_path):
    text = "".join(
        f'connectors.mqtt.{name} {{server = "192.0.2.7", ssl {{enable = true, server_name_indication = {name}}}}}\n'
        for name in ("central", "disable")
    )
    imported = Imported(tmp_path, {"emqx.conf": text})
    imported.check()
    written = "".join(path.read_text() for path in (imported.out / "rules").iterdir())
    assert re.findall(r"server_name_indication: (\w+)", written) == ["central", "disable"]
    assert "must name the host" in imported.notes("connectors.mqtt.disable")
