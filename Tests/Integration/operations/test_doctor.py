"""`sluice doctor` on one node: healthy, open to the network, short of disk, stopped, and out of reach."""

import datetime
import os
import pty
import re
import shutil
import socket
import subprocess

import pytest

from support.broker import ROOT, UNPRIVILEGED, binary, clean_environment, free_port, merge, to_yaml
from support.certificates import Authority
from support.cluster import alarms
from support.disk import fill, lasting_disk
from support.doctor import codes, describe, examine, note_codes, only, run, wait_for_codes, wait_until
from support.namespaces import namespaces
from support.rule_texts import webhook_rule
from support.waiting import wait_for

LOGIN = [{"mechanism": "password_based", "backend": "built_in_database"}]


def configure(node, /, **changes):
    node.config.write_text(to_yaml(merge(node.settings, changes)) + "\n")


def tree(folder):
    return {
        path: (path.stat().st_mtime_ns, path.stat().st_ctime_ns, path.stat().st_size)
        for path in [folder, *folder.rglob("*")]
    }


def test_the_demo_is_healthy_and_never_when_it_cannot_be_asked(sluice, client):
    rules = {path.name: path.read_text() for path in (ROOT / "rules").glob("*.yaml")}
    dashboard = {"dashboard": {"listeners": {"http": {"bind": f"127.0.0.1:{free_port()}"}}}}
    node = sluice(dashboard, rules, websocket=True, env={"FLASK_URL": f"http://127.0.0.1:{free_port()}"}, run=False)
    assert codes(examine(node)) == ["node_stopped"]
    assert not node.data.exists()

    node.start()
    client(node).publish("demo/x", b"1", qos=1)
    report = wait_for_codes(node)
    assert set(report["checks"].values()) == {"passed"}
    assert note_codes(report) == ["actions_untried", "single_node"]
    assert [(loss["node"], loss["sessions"]) for loss in report["loss"]] == [("sluice@127.0.0.1", True)]
    lines = run(node).stdout.splitlines()
    assert (
        lines[-2].startswith("Passed: nodes, configuration, listeners,") and lines[-1] == "sluice@127.0.0.1: healthy."
    )
    assert "\x1b" not in "".join(lines)
    ours, theirs = pty.openpty()
    environment = {key: value for key, value in node.environment.items() if key != "NO_COLOR"} | {"TERM": "xterm"}
    subprocess.run(
        [binary(), "doctor", "--config", node.config], stdout=theirs, env=environment, timeout=60, check=True
    )
    assert b"\x1b[" in os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)

    with node.stopped():
        report = examine(node, "--timeout", "1")
    assert "no answer came in 1 s" in only(report, "node_not_answering")["message"]
    assert set(report["checks"].values()) == {"unknown"}

    (node.data / "sluice.sock").chmod(0)
    report = examine(node, wrapper=UNPRIVILEGED)
    assert (codes(report), set(report["checks"].values())) == (["permission_denied"], {"unknown"})
    (node.data / "sluice.sock").chmod(0o600)

    configure(node, mqtt={"max_inflight": 7})
    assert "mqtt" in only(wait_for_codes(node, "restart_pending"), "restart_pending")["message"]
    configure(node, mqtt={"max_inflihgt": 7})
    assert "max_inflight" in only(wait_for_codes(node, "config_invalid"), "config_invalid")["remedy"]
    configure(node)

    # A node that was killed leaves its socket, and files that its next start would repair.
    node.kill()
    before = tree(node.data)
    with socket.create_server(("127.0.0.1", node.port)):
        report = examine(node)
    assert codes(report) == ["node_stopped", "port_in_use"]
    assert only(report, "port_in_use")["subject"] == "listeners.tcp.default.bind"
    assert [report["checks"][area] for area in ("rules", "disk", "actions")] == ["passed", "passed", "unknown"]
    assert tree(node.data) == before


def test_the_reference_lists_exactly_the_codes():
    def words(pattern, path):
        return set(re.findall(pattern, (ROOT / path).read_text(), re.MULTILINE))

    checks = [path for path in ROOT.glob("Sources/sluice/Doctor/Checks/*.swift") if path.stem != "AlarmChecks"]
    used = set().union(*(words(r'"([a-z]+(?:_[a-z]+)+)"', path) for path in checks))
    used |= words(r'^    case \w+ = "(\w+)"', "Sources/MQTT/Access/Chain/AccessGap.swift")
    reasons = words(r'^    case \w+ = "(\w+)"', "Sources/Admin/Control/Health/Verdicts/HealthReason.swift")
    alarm_kinds = words(r'^  \["(\w+)"', "Dashboard/core/alarm-kinds.js")
    table = (ROOT / "docs/reference/doctor.md").read_text().split("| `check` | `code` |")[1]
    listed = set(re.findall(r"`(\w+)`", "".join(re.findall(r"^\| .*? \| (.*) \|$", table, re.MULTILINE))))
    assert "node_stopped" in listed and listed == used - reasons - alarm_kinds


def test_no_finding_is_hidden_by_a_namesake_or_an_optional_proxy(sluice, client):
    config = {"mqtt": {"max_mqueue_len": 1}, "listeners": {"tcp": {"default": {"proxy_protocol": "auto"}}}}
    config["allow_anonymous"] = True
    node = sluice(config, {"a.yaml": 'version: 1\nrules:\n  pump: {sql: SELECT int(payload) AS n FROM "t"}\n'})
    pump = client(node, "pump", clean=False)
    pump.subscribe("t", qos=1)
    pump.disconnect()
    wait_for(lambda: not node.ask("clients show", "pump")["connected"])
    client(node).publish_all("t", [b"x"] * 12, qos=1)
    wait_for(lambda: {"rule_failing/pump", "session_dropping/pump"} <= set(alarms(node)))
    found = set(codes(examine(node))) - {"file_limit_low", "session_queues_half_full"}
    assert found == {"listener_open", "session_dropping", "statement_failing"}


def test_the_files_show_why_a_node_would_not_start(sluice):
    node = sluice(run=False)
    node.write_rules("a.yaml", "version: 1\nrules:\n  a: {sql: SELEKT}\n")
    node.write_rules("b.yaml.txt", "version: 1\n")
    (node.folder / "acl.yaml").write_text("rules: [{permission: maybe, topics: [a]}]\n")
    configure(
        node,
        node={"cookie": "${env:COOKIE}"},
        cluster={"listen": f"127.0.0.1:{free_port()}"},
        authentication=[{"mechanism": "password_based", "backend": "file", "path": "passwords"}],
        api_key={"bootstrap_file": "keys"},
        authorization={"sources": [{"type": "file", "path": "acl.yaml"}]},
    )
    report = examine(node, env=clean_environment(COOKIE="emqxsecretcookie"))
    assert codes(report) == ["config_invalid"] * 3 + ["cookie_weak", "node_stopped", "rules_invalid", "rules_warning"]
    assert only(report, "rules_invalid")["subject"].endswith("a.yaml:3")
    assert all(part in describe(report) for part in ("acl.yaml:1", "password file passwords", "cannot read keys"))

    # The service may have the variable that this shell lacks.
    report = examine(node)
    assert codes(report) == ["config_not_checked", "node_stopped"] and "passed" not in report["checks"].values()

    node.config.write_text("node: [\n")
    assert codes(examine(node)) == ["config_invalid", "node_not_found"]

    node.config.unlink()
    os.mkfifo(node.config)
    assert codes(examine(node, "--timeout", "1")) == ["node_not_checked", "node_not_found"]
    assert run(node, "--timeout", "0").returncode == 2


def test_a_chain_without_its_intermediate_and_a_proxy_that_is_not_trusted(sluice):
    node = sluice(run=False)
    authority = Authority(node.folder)
    middle = authority.issue("middle", extensions="basicConstraints=critical,CA:TRUE")
    authority.name = "middle"
    leaf = authority.issue("leaf")
    port = free_port()
    listener = {
        "bind": f"127.0.0.1:{port}",
        "ssl_options": {"certfile": "leaf.pem", "keyfile": "leaf.key"},
        "proxy_protocol": "on",
        "proxy_trusted_addresses": ["127.0.0.2"],
        "allow_anonymous": True,
    }
    node.settings = merge(node.settings, {"listeners": {"ssl": {"proxied": listener}}})
    configure(node)
    assert only(examine(node), "certificate_issuer_unknown")["subject"].endswith("leaf.pem")

    leaf.write_text(leaf.read_text() + middle.read_text())
    node.start()
    socket.create_connection(("127.0.0.1", port)).close()
    report = wait_until(node, lambda report: "connections_refused" in codes(report))
    assert "refused 127.0.0.1 " in only(report, "connections_refused")["message"]
    assert "ssl:proxied" in only(report, "proxy_not_checked")["message"]
    assert "certificate_issuer_unknown" not in codes(report)


@pytest.fixture
def network():
    """The command that runs something in a network of its own, with the address 203.0.113.1 and few open files."""
    with namespaces("--net", "ip link set lo up && ip address add 203.0.113.1/32 dev lo") as (wrapper, _):
        yield [*wrapper, "prlimit", "--nofile=2048"]


def test_a_node_that_is_open_to_the_network(sluice, network):
    node = sluice(run=False, wrapper=network)
    folder, soon = node.folder, datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=3)
    folder.chmod(0o755)
    authority = Authority(folder)
    authority.issue_expired("expired")
    authority.issue_until("soon", soon)
    authority.issue("replaced")
    authority.issue("early")
    authority.run(
        "ca",
        "-batch",
        "-notext",
        "-config",
        "ca.cnf",
        "-keyfile",
        "ca.key",
        "-cert",
        "ca.pem",
        "-outdir",
        ".",
        "-startdate",
        "20900101000000Z",
        "-enddate",
        "20910101000000Z",
        "-in",
        "early.csr",
        "-out",
        "early.pem",
    )
    authority.revocation_list(to="old.crl", days=0)
    cookie = folder / "it's cookie"
    cookie.write_text("change-me-before-production-0001\n")
    cookie.chmod(0o644)

    def files(name, **more):
        return {"certfile": f"{name}.pem", "keyfile": f"{name}.key", **more}

    def anywhere(**keys):
        return {"bind": f"0.0.0.0:{free_port()}", **keys}

    node.settings = merge(
        node.settings,
        {
            "node": {"cookie": f"${{file:{cookie}}}"},
            "cluster": {"listen": f"203.0.113.1:{free_port()}", "feature_level": 9},
            "authentication": LOGIN,
            "dashboard": {"listeners": {"http": anywhere(), "https": anywhere(ssl_options=files("expired"))}},
            "listeners": {
                "tcp": {
                    "plain": anywhere(max_connections=5000),
                    "free": anywhere(enable_authn=False, allow_anonymous=True),
                    "proxied": anywhere(proxy_protocol="on", proxy_trusted_addresses=["0.0.0.0/0"]),
                },
                "ssl": {
                    "expired": anywhere(ssl_options=files("expired")),
                    "soon": anywhere(ssl_options=files("soon")),
                    "replaced": anywhere(
                        ssl_options=files("replaced", verify="verify_peer", cacertfile="ca.pem", crlfile="old.crl")
                    ),
                },
            },
        },
    )
    configure(node)
    node.write_rules(
        "a.yaml",
        f"""
version: 1
rules:
  a:
    sql: SELECT * FROM "a"
    actions:
      - webhook:
          url: https://127.0.0.1:{free_port()}
          ssl: {{certfile: early.pem, keyfile: early.key, verify: verify_none}}
""",
    )
    node.start()
    wait_for(lambda: len([name for name in alarms(node) if name.startswith(("certificate_", "revocation_"))]) == 5)
    shutil.copy(folder / "soon.key", folder / "replaced.key")
    in_files = [
        "certificate_expiring",
        "certificate_invalid",
        "certificate_invalid",
        "certificate_unreadable",
        "cookie_weak",
        "dashboard_in_clear",
        "file_limit_low",
        "links_unprotected",
        "listener_skips_login",
        "no_access_rules",
        "passwords_in_clear",
        "proxy_trusts_all",
        "revocation_list_invalid",
        "rules_warning",
        "secret_readable",
    ]
    report = wait_for_codes(node, *in_files, "feature_level_held")
    invalid = {each["subject"]: each["message"] for each in report["findings"] if each["code"] == "certificate_invalid"}
    assert (
        "(dashboard, listener:ssl:expired)" in invalid["expired.pem"]
        and "not valid before 2090" in invalid["early.pem"]
    )
    assert only(report, "passwords_in_clear")["subject"] == "tcp:plain"
    assert only(report, "tls_left_to_proxy")["subject"] == "tcp:proxied"
    assert "SEC002" in only(report, "rules_warning")["message"]
    assert "2048" in only(report, "file_limit_low")["message"]
    assert "change-me" not in str(report)

    node.terminate()
    stopped = [code.replace("no_access_rules", "access_rules_not_checked") for code in in_files]
    assert codes(examine(node, wrapper=network)) == sorted([*stopped, "node_stopped"])

    subprocess.run(only(report, "secret_readable")["remedy"].removeprefix("Run: "), shell=True, check=True)
    node.settings["listeners"] = {"tcp": {"open": anywhere(), "lost": {"bind": f"203.0.113.2:{free_port()}"}}}
    configure(node, authentication=[], allow_anonymous=True)
    report = examine(node, wrapper=network)
    assert {"listener_open", "address_unavailable"} <= set(codes(report)) and "secret_readable" not in codes(report)


def test_a_small_disk_and_a_full_one(sluice, tmp_path):
    with lasting_disk(tmp_path) as (wrapper, filler):
        rules = {"a.yaml": webhook_rule("a", "a", f"http://127.0.0.1:{free_port()}")}
        config = {"node": {"data_dir": str(tmp_path / "data")}, "queues": {"disk_budget": "64MB"}}
        node = sluice(config, rules, wrapper=wrapper)
        report = wait_for_codes(node, "disk_too_small", wrapper=wrapper)
        assert "queues may grow by 64 MB" in only(report, "disk_too_small")["message"]
        fill(filler)
        wait_for_codes(node, "disk_full", wrapper=wrapper)
        filler.unlink()
        node.terminate()
