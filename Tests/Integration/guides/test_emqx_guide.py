"""The commands of docs/guide/from-emqx.md that lead to a service, on bare servers."""

import json
import re

from support.broker import ROOT
from support.importing import BUILT_IN, api_key, archive, salted, table
from support.init import commands
from support.machines import Machines
from support.waiting import wait_for

SECTION = (ROOT / "docs/guide/from-emqx.md").read_text().split("## Run it as a service\n")[1]
ONE_NODE, CLUSTER = (
    block.replace("sudo ", "").splitlines() for block in re.findall(r"```sh\n(.*?)```", SECTION, re.S)[:2]
)
EXPORT = "emqx-export.tar.gz"

# A message on `in` goes to the node's own API, which takes it only with the connector's secret, and retains it.
RULES = r"""
connectors.http.api {url = "http://127.0.0.1:18083", headers {authorization = "Basic cnVsZTpzM2NyZXQ="}}
actions.http.api {connector = api, parameters {
  method = post, path = "/api/v5/publish", body = "{\"topic\": \"out\", \"payload\": \"${v}\", \"retain\": true}"}}
rule_engine.rules.forward {sql = "SELECT schema_check('any', payload) AS v FROM \"in\"", actions = ["http:api"]}
rule_engine.rules.old {sql = "SELECT * FROM \"old\"", actions = [{function = console}]}
schema_registry.schemas.any {type = json, source = "{}"}
"""


def prepare(machines: Machines, folder, on=None) -> None:
    user = (("mqtt:global", b"pump"), salted("pw")[4:].hex().encode(), b"5e1f", "false")
    tables = {
        "emqx_app": [api_key("backend"), api_key("rule"), api_key("former")],
        "emqx_banned": [(("clientid", b"stolen"), b"", b"", 1, "infinity")],
        "emqx_authn_mnesia": [user],
    }
    members = {f"mnesia/{name}": table(name, *rows) for name, rows in tables.items()}
    (folder / EXPORT).write_bytes(archive({"cluster.hocon": BUILT_IN + RULES, **members}))
    machines.run(f"cp {folder / EXPORT} . && echo 'mqtt.max_inflight = 8' >emqx.conf", on)


def request(machines: Machines, host: str, path: str, options="") -> str:
    curl = f"curl -s --noproxy '*' -u backend:s3cret -H 'content-type: application/json' {options}"
    return machines.run(f"{curl} http://{host}:18083/api/v5/{path}", code=None)


def check_delivery(machines: Machines, host: str) -> None:
    publish = f"mosquitto_pub -h {host} -t in -m 1 -q 1"
    wait_for(lambda: machines.run(f"{publish} -u pump -P pw", code=None) == "", 60, "a device to publish")
    assert "not authorised" in machines.run(publish, code=None)
    wait_for(lambda: '"dHJ1ZQ=="' in request(machines, host, "mqtt/retainer/message/out"), what="the rule's row")
    request(machines, host, "mqtt/retainer/message/out", "-X DELETE")


def test_one_node(tmp_path, closing):
    server = "10.0.0.1"
    machines = closing(Machines(tmp_path, {"10.0.0.100": "operator", server: "server"})).start()
    prepare(machines, tmp_path, server)
    convert, init, install, doctor = ONE_NODE
    # Without the option, rule files name the secrets.
    machines.run(convert.replace(" --editable", ""), server)
    machines.run(f"{init} && rm -r imported", server)
    assert "sluice is running" in machines.run(install, server)
    check_delivery(machines, server)
    assert json.loads(request(machines, server, "nodes"))[0]["node"] == "emqx@127.0.0.1"
    checks = json.loads(machines.run(f"{doctor} --json", server, code=None))["checks"]
    assert {checks[name] for name in ("configuration", "secrets")} == {"passed"}, checks
    assert "certificates of the import" in machines.run("sluice init renew", server, code=1)
    assert "--nginx does not apply" in machines.run(f"{init} --nginx {server}", server, code=2)


def test_a_cluster(tmp_path, closing):
    hosts = [f"10.0.0.{number}" for number in range(1, 5)]
    machines = closing(Machines(tmp_path, {"10.0.0.100": "operator"} | {host: "server" for host in hosts})).start()
    prepare(machines, tmp_path)
    machines.run(ONE_NODE[0])
    report = json.loads(machines.run(f"{CLUSTER[0]} --json && rm -r imported"))
    for command in commands(report, "start"):
        machines.run(command)
    for host in hosts[:3]:
        check_delivery(machines, host)
    for path in ("rules/old", "banned/clientid/stolen"):
        assert request(machines, hosts[1], path, "-X DELETE") == ""
    machines.run("sluice ctl api-keys del former", hosts[1])

    # A node serves clients before it votes, and the cluster outlives a server only with three votes.
    wait_for(
        lambda: len(re.findall(r" core +(?:leader|voter) ", machines.run("sluice ctl cluster status", hosts[1]))) == 3
    )

    # Neither a replaced server, which has the seed files, nor a new node brings them back.
    machines.run("systemctl stop sluice && rm -r /var/lib/sluice /etc/sluice", hosts[0])
    added = json.loads(machines.run(f"sluice init add --replicant {hosts[3]} --json"))
    for command in commands(report, "start")[:2] + commands(added, "start"):
        machines.run(command)
    for host in (hosts[0], hosts[3]):
        check_delivery(machines, host)
        assert [rule["id"] for rule in json.loads(request(machines, host, "rules"))["data"]] == ["forward"]
        assert json.loads(request(machines, host, "banned"))["data"] == []
        assert "BAD_API_KEY" in request(machines, host, "rules", "-u former:s3cret")
    names = {node["node"] for node in json.loads(request(machines, hosts[2], "nodes"))}
    assert names == {f"emqx@{host}" for host in hosts}
