"""`sluice import emqx` does not take what it cannot read for absent: it denies, and `--strict` fails."""

import pytest

from support.access import connack, suback
from support.broker import clean_environment, free_port, run_sluice
from support.importing import BUILT_IN, Imported, archive, compose, salted, table

DENIED = 0x87
OPEN = "ports: ['1883:1883'], environment: {EMQX_LISTENERS__TCP__DEFAULT__BIND: 1883}"
VOLUME = "volumes: ['store:/opt/emqx/data']"


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


UNREAD = {
    "data volume": (compose(f"{OPEN}, {VOLUME}"), {}, "volumes"),
}


@pytest.mark.parametrize("case", UNREAD)
def test_an_unread_part_is_unknown_and_opens_nothing(imported, case):
    files, beside, name = UNREAD[case]
    (unknown,) = imported(files, "--strict", beside=beside, code=1).unknown
    assert unknown.endswith(name)
    result = imported(files, beside=beside)
    assert unknown in result.left_out and unknown in result.report["notices"][0]
    assert "allow_anonymous" not in result.read() and "no_match: deny" in result.read()


def test_unknown_access_control_rejects_clients_and_denies_requests(imported, sluice, client):
    node = imported(compose(f"{OPEN}, {VOLUME}")).start(sluice, free_port())
    assert connack(node.port) != 0
    run_sluice("ctl", "--config", str(node.config), "users", "add", "ada", "pw", env=node.environment)
    assert suback(client(node, version=5, username="ada", password="pw"), "news") == [DENIED]


def test_an_export_or_a_flag_says_what_the_volume_has(imported):
    files = compose(f"{OPEN}, {VOLUME}")
    assert "allow_anonymous: true" in imported(files, "--strict", "--complete").read()
    text = imported({**files, "export.tar.gz": archive({"cluster.hocon": BUILT_IN})}, "--strict", "--force").read()
    assert "password_based" in text and "x-pinned" not in text and "no_match: allow" in text
    text = imported(files, "--allow-anonymous", "--force").read()
    assert "allow_anonymous" not in text and "no_match: deny" in text


def test_the_flag_does_not_hide_a_file_that_is_there(imported):
    result = imported({"emqx.conf": "mqtt.max_inflight = 8"}, "--complete", beside={"cluster.hocon": BUILT_IN})
    assert result.unknown == ["in/cluster.hocon"]


def test_an_export_names_its_version(imported):
    source = 'authorization.sources = [{type = file, rules = "{allow, all, all, [\\"#\\"]}."}]'
    result = imported({"export.tar.gz": archive({"META.hocon": 'version = "5.7.2"', "cluster.hocon": source})})
    assert "no_match: allow" in result.read() and "match_dollar: true" in result.read("acl.yaml")


@pytest.mark.parametrize(
    ("password", "role", "gained"),
    [
        ("first-day-1", b"administrator", "administrator"),
        ("changed-since", b"administrator", None),
        ("first-day-1", b"viewer", "viewer"),
    ],
)
def test_the_default_password_logs_in_only_while_the_export_has_it(imported, sluice, password, role, gained):
    row = (b"admin", salted(password), b"", role, [])
    export = archive({"cluster.hocon": BUILT_IN, "mnesia/emqx_admin": table("emqx_admin", row)})
    result = imported({"emqx.conf": "dashboard.default_password = first-day-1", "export.tar.gz": export})
    assert not result.left_out
    node = result.start(sluice, free_port())
    reply = node.api.request("POST", "login", {"username": "admin", "password": "first-day-1"})
    assert reply.value.get("role") == gained
    env = clean_environment(EMQX_DASHBOARD__DEFAULT_PASSWORD="first-day-1")
    shown = run_sluice("config", "show", "--config", str(node.config), check=False, env=env)
    assert (shown.returncode == 0) == (gained == "administrator")
