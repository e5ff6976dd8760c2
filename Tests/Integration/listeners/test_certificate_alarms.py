"""Every certificate that a node presents raises an alarm when it expires soon or has expired."""

import datetime
import json
import shutil

from support.broker import free_port, run_sluice
from support.certificates import Authority
from support.cluster import alarms
from support.waiting import wait_for


def test_each_user_of_a_certificate_has_an_alarm_until_it_is_replaced_or_unused(cluster, tmp_path):
    authority = Authority(tmp_path)
    authority.issue("new")
    authority.issue_expired("old")
    authority.issue_until("soon", datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=13))
    authority.revocation_list(to="list.pem", days=0)
    (tmp_path / "chain.pem").write_text((tmp_path / "new.pem").read_text() + (tmp_path / "soon.pem").read_text())

    def files(name: str, **more) -> dict:
        return {"certfile": str(tmp_path / f"{name}.pem"), "keyfile": str(tmp_path / f"{name}.key"), **more}

    def bind(options: dict) -> dict:
        return {"bind": f"127.0.0.1:{free_port()}", "ssl_options": options}

    ca, port = str(tmp_path / "ca.pem"), free_port()
    tls = files("old", enable=True)
    rules = {
        "version": 1,
        "connectors": {
            "http": {"c": {"url": f"https://127.0.0.1:{port}", "ssl": tls}},
            "mqtt": {"c": {"server": f"127.0.0.1:{port}", "ssl": tls}},
            "s3": {
                "c": {
                    "host": "127.0.0.1",
                    "port": port,
                    "access_method": "path",
                    "access_key_id": "k",
                    "secret_access_key": "${env:COOKIE}",
                    "transport_options": {"ssl": tls},
                }
            },
        },
        "actions": {
            "http": {"hook": {"connector": "c"}},
            "mqtt": {"out": {"connector": "c", "parameters": {"topic": "out"}}},
        },
        "sources": {"mqtt": {"in": {"connector": "c", "parameters": {"topic": "t"}}}},
        "archive": {"all": {"trigger": "none", "upload": {"connector": "c", "bucket": "b"}}},
        "rules": {"r": {"sql": 'SELECT * FROM "$bridges/mqtt:in"', "actions": ["http:hook", "mqtt:out"]}},
    }
    node = cluster(
        "n1",
        rules={"a.yaml": json.dumps(rules)},
        config={
            "listeners": {
                "ssl": {
                    "a": bind(files("old", cacertfile=ca, verify="verify_peer", crlfile=str(tmp_path / "list.pem")))
                },
                "wss": {"b": bind(files("new", certfile=str(tmp_path / "chain.pem")))},
            },
            "dashboard": {"listeners": {"https": bind(files("old"))}},
            "cluster": {"tls": files("soon", cacertfile=ca)},
            "authentication": [
                {
                    "mechanism": "password_based",
                    "backend": "http",
                    "method": "post",
                    "url": f"https://127.0.0.1:{port}",
                    "ssl": tls,
                }
            ],
            "authorization": {
                "sources": [
                    {
                        "type": "postgresql",
                        "server": f"127.0.0.1:{port}",
                        "database": "d",
                        "username": "u",
                        "query": "SELECT permission, action, topic FROM acl",
                        "ssl": tls,
                    }
                ]
            },
        },
    )

    def expect(names: set[str]) -> None:
        def active():
            return {name for name in alarms(node) if name.startswith(("certificate_", "revocation_"))}

        wait_for(lambda: active() == names, what=lambda: f"a change of the alarms {active() ^ names}")

    expiring = {"certificate_expiring/cluster", "certificate_expiring/listener:wss:b"}
    of_rules = {
        f"certificate_invalid/{user}"
        for user in ("sink:http:hook", "sink:mqtt:out", "sink:archive:all_AR_D~1", "source:mqtt:in")
    }
    of_node = {"revocation_list_invalid/listener:ssl:a"} | {
        f"certificate_invalid/{user}"
        for user in (
            "listener:ssl:a",
            "dashboard",
            "authentication:1:password_based:http",
            "authorization:1:postgresql",
        )
    }
    expect(expiring | of_rules | of_node)
    problem = f'the certificate "CN=old" in {tmp_path}/old.pem expired at 2021-01-01T00:00:00Z'
    assert f"listener:ssl:a: {problem}" in node.ctl("alarms", "activated").stdout
    assert f"SEC004: {problem}" in run_sluice("rules", "check", str(node.rules_folder), env=node.environment).stderr

    node.write_rules("a.yaml", json.dumps({"version": 1, "rules": {"r": {"sql": 'SELECT * FROM "t"'}}}))
    node.ctl("rules", "reload")
    expect(expiring | of_node)

    for extension in ("pem", "key"):
        shutil.copy(tmp_path / f"new.{extension}", tmp_path / f"old.{extension}")
    authority.revocation_list(to="list.pem")
    node.ctl("access", "reload")
    expect(expiring)
