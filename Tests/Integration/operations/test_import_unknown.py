"""`sluice import emqx` does not take what it cannot read for absent: it denies, and `--strict` fails."""

import hashlib

import pytest

from support.access import connack, suback
from support.broker import clean_environment, free_port, run_sluice
from support.importing import BUILT_IN, Imported, archive, compose, table

DENIED = 0x87
OPEN = "ports: ['1883:1883'], environment: {EMQX_LISTENERS__TCP__DEFAULT__BIND: 1883}"
VOLUME = "volumes: ['store:/opt/emqx/data']"
JWT = "{EMQX_AUTHENTICATION__1__MECHANISM: jwt, EMQX_AUTHENTICATION__1__SECRET: key}"
OWN_TOPICS = '{allow, all, all, ["own/${username}"]}.\n'


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


UNREAD = {
    "data volume": (compose(f"{OPEN}, {VOLUME}"), {}, "volumes"),
    "anonymous volume": (compose(f"{OPEN}, volumes: [/opt/emqx/data]"), {}, "volumes"),
    "data folder": (compose(f"{OPEN}, volumes: ['./data:/opt/emqx/data']"), {"data/.gitkeep": ""}, "volumes"),
    "other data_dir": (
        {**compose(f"{OPEN}, volumes: ['store:/srv']"), "emqx.conf": 'node.data_dir = "/srv/emqx"'},
        {},
        "volumes",
    ),
    "etc volume": (compose(f"{OPEN}, volumes: ['etc:/opt/emqx/etc']"), {}, "volumes, etc"),
    "etc folder": (compose(f"{OPEN}, volumes: ['./missing:/opt/emqx/etc']"), {}, "volumes, etc"),
    "external config": (compose(f"{OPEN}, configs: [{{source: c, target: /opt/emqx/etc/emqx.conf}}]"), {}, "etc"),
    "extends": (compose(f"{OPEN}, extends: {{file: missing.yml, service: a}}"), {}, "extends"),
    "extends itself": (compose(f"{OPEN}, extends: broker"), {}, "extends"),
    "no Dockerfile": (compose(f"{OPEN}, build: ."), {}, "build"),
    "RUN": (compose(f"{OPEN}, build: ."), {"Dockerfile": "FROM emqx:5.8.6\nRUN cat a >> etc/emqx.conf"}, "build"),
    "COPY": (compose(f"{OPEN}, build: ."), {"Dockerfile": "FROM emqx:5.8.6\nCOPY missing etc/"}, "build"),
    "CMD": (compose(f"{OPEN}, build: ."), {"Dockerfile": 'FROM emqx:5.8.6\nCMD ["/start.sh"]'}, "build"),
    "own image": (compose(OPEN, "plant/emqx:5.8.6"), {}, "image"),
    "entrypoint": (compose(f"{OPEN}, entrypoint: /start.sh"), {}, "entrypoint"),
    "command": (compose(f"{OPEN}, command: [sh, -c, 'setup && emqx foreground']"), {}, "command"),
    "optional env_file": (compose(f"{OPEN}, env_file: [{{path: a.env, required: false}}]"), {}, "env_file"),
    "passed variable": (compose("environment: [EMQX_AUTHENTICATION]"), {}, "EMQX_AUTHENTICATION"),
    "script of another service": (
        {"compose.yml": "services: {broker: {image: emqx}, setup: {volumes: ['./init.sh:/init.sh']}}"},
        {"init.sh": "curl -d @login.json $EMQX/api/v5/authentication"},
        "services.setup",
    ),
    "script in a folder": (
        {"compose.yml": "services: {broker: {image: emqx}, setup: {command: sh /s/init.sh, volumes: ['./s:/s']}}"},
        {"s/init.sh": "curl $EMQX/api/v5/authentication"},
        "services.setup",
    ),
    "missing script of an included service": (
        {"compose.yml": "{include: [more.yml], services: {broker: {image: emqx}}}"},
        {"more.yml": "services: {setup: {command: [sh, /s/init.sh], volumes: ['./s:/s'], depends_on: [broker]}}"},
        "services.setup",
    ),
    "mounted entrypoint": (compose(f"{OPEN}, volumes: ['./a.sh:/usr/bin/docker-entrypoint.sh']"), {}, "start script"),
    "copied entrypoint": (
        compose(f"{OPEN}, build: ."),
        {"Dockerfile": "FROM emqx:5.8.6\nCOPY root/ /", "root/usr/bin/docker-entrypoint.sh": ""},
        "start script",
    ),
    "Windows path": (compose(f"{OPEN}, volumes: ['D:/emqx/data:/opt/emqx/data']"), {}, "volumes"),
    "own tag": (compose(OPEN, "emqx:with-login"), {}, "image"),
    "other override": (compose(OPEN), {"docker-compose.override.yaml": "services: {}"}, "override.yaml"),
    "data_dir": ({"emqx.conf": "node.data_dir = state"}, {"state/configs/cluster.hocon": ""}, "cluster.hocon"),
    "include": ({"compose.yml": "{include: [missing.yml], services: {broker: {image: emqx}}}"}, {}, "include"),
    "COMPOSE_FILE": (compose(OPEN), {".env": "COMPOSE_FILE=compose.yml:prod.yml"}, "prod.yml"),
    ".dockerignore": (
        compose(f"{OPEN}, build: ."),
        {"Dockerfile": "FROM emqx:5.8.6\nCOPY . etc", ".dockerignore": "*.conf"},
        "build",
    ),
    "volume of 5.0": (
        {**compose(VOLUME, "emqx:5.0.20"), "emqx.conf": BUILT_IN + "authorization {no_match = allow, sources = []}"},
        {},
        "volumes",
    ),
    "override": (compose(OPEN), {"compose.override.yml": "services: {}"}, "compose.override.yml"),
    "cluster.hocon": ({"emqx.conf": "listeners.tcp.default.bind = 1883"}, {"cluster.hocon": ""}, "cluster.hocon"),
    "emqx.conf": ({"data/configs/cluster.hocon": "mqtt.max_inflight = 8"}, {"etc/emqx.conf": ""}, "emqx.conf"),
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
    assert "allow_anonymous: true" in text and "no_match: deny" in text


def test_the_flag_does_not_hide_a_file_that_is_there(imported):
    result = imported({"emqx.conf": "mqtt.max_inflight = 8"}, "--complete", beside={"cluster.hocon": BUILT_IN})
    assert result.unknown == ["in/cluster.hocon"]


@pytest.mark.parametrize(
    ("name", "text", "is_known"),
    [
        ("emqx.conf", "authorization {no_match = allow, sources = []}", True),
        ("emqx.conf", "authorization.sources = []", False),
        ("emqx.conf", "authorization.no_match = allow", False),
        ("base.hocon", "authorization {no_match = allow, sources = []}", False),
    ],
)
def test_a_data_volume_cannot_change_what_overrides_it(imported, name, text, is_known):
    result = imported({**compose(VOLUME), name: BUILT_IN + text})
    assert result.unknown == ["services.broker.volumes"], "it may restrict a listener"
    assert ("no_match: allow" in result.read()) == is_known


def test_variables_for_single_keys_do_not_decide_a_stored_authenticator(imported):
    result = imported(compose(f"{VOLUME}, environment: {JWT}"))
    assert result.status("authentication.1") == "left_out"


def test_a_readable_data_folder_may_have_a_newer_password(imported):
    files = compose("volumes: ['./data:/opt/emqx/data'], environment: {EMQX_DASHBOARD__DEFAULT_PASSWORD: first-day-1}")
    result = imported(files, beside={"data/configs/cluster.hocon": BUILT_IN, "data/mnesia/schema.DAT": ""})
    assert result.unknown == ["dashboard.default_password"] and "${file:" not in result.read()


KNOWN = {
    "extends": (
        compose("extends: {file: shared/common.yml, service: guarded}"),
        {
            "shared/common.yml": "services: {guarded: {extends: root}, root: {env_file: a.env}}",
            "shared/a.env": "EMQX_AUTHENTICATION__1__MECHANISM=jwt\nEMQX_AUTHENTICATION__1__SECRET=key",
        },
    ),
    "ENV": (
        {"compose.yml": "services: {mqtt: {build: {context: emqx, args: {V: 5.8.6}}}}"},
        {
            "emqx/Dockerfile": "ARG V=4.4\r\nFROM emqx/emqx:${V}\r\n# login\r\n"
            "RUN apt-get update && apt-get install -y curl\r\n"
            'ENV EMQX_AUTHENTICATION__1__MECHANISM="jwt" \\\r\n  EMQX_AUTHENTICATION__1__SECRET=key\r\n'
        },
    ),
    "COPY": (
        compose("build: ."),
        {
            "Dockerfile": "FROM emqx:5.8.6\nCOPY --chown=emqx conf/ /opt/emqx/etc",
            "conf/emqx.conf": "authentication = [{mechanism = jwt, secret = key}]",
        },
    ),
    "usual command": (compose(f"command: /opt/emqx/bin/emqx foreground, environment: {JWT}"), {}),
    "mirror": (compose(f"environment: {JWT}", "mirror.example/emqx/emqx-enterprise:5.8.6"), {}),
    "empty data folder": (
        compose(f"volumes: ['./data:/opt/emqx/data'], environment: {JWT}"),
        {"data/configs/vm.args": ""},
    ),
}


@pytest.mark.parametrize("case", KNOWN)
def test_parts_that_can_be_read_are_imported(imported, case):
    files, beside = KNOWN[case]
    text = imported(files, "--strict", beside=beside).read()
    assert "mechanism: jwt" in text and "no_match: allow" in text


@pytest.mark.parametrize(
    ("path", "other"),
    [
        ("data/authz/acl.conf", "etc/acl.conf"),
        ("data/authz/acl.conf", "acl.conf"),
        ("etc/rules.conf", "etc/acl.conf"),
        ("/srv/lists/acl.conf", "acl.conf"),
    ],
)
def test_a_missing_access_list_is_not_replaced_by_another(imported, path, other):
    files = {"emqx.conf": f'authorization.sources = [{{type = file, path = "{path}"}}]', other: "{allow, all}."}
    result = imported(files)
    assert path in result.notes("authorization.sources.1") and "no_match: deny" in result.read()
    assert not (result.out / "acl.yaml").exists()
    copy = "/".join(path.split("/")[-2:])
    assert "own/" in imported({**files, copy: OWN_TOPICS}, "--force").read("acl.yaml")


def test_a_mounted_folder_without_its_access_list_does_not_get_the_default_one(imported):
    result = imported(compose("volumes: ['./etc:/opt/emqx/etc']"), beside={"etc/emqx.conf": BUILT_IN})
    assert result.left_out == ["authorization.sources.1"] and "no_match: deny" in result.read()


@pytest.mark.parametrize(
    ("image", "options", "no_match", "says_so"),
    [
        ("emqx/emqx:5.10.0", [], "allow", False),
        ("emqx:5", [], "allow", False),
        ("emqx/emqx:6.0.1", [], "deny", False),
        ("emqx/emqx:latest", [], "deny", True),
        ("emqx/emqx", ["--emqx-version", "5.8.6"], "allow", False),
    ],
)
def test_no_match_follows_the_version(imported, image, options, no_match, says_so):
    result = imported({**compose("ports: [1883]", image), "acl.conf": OWN_TOPICS}, "--strict", *options)
    assert f"no_match: {no_match}" in result.read()
    assert ("--emqx-version" in result.notes("authorization")) == says_so


def test_an_export_names_its_version(imported):
    source = 'authorization.sources = [{type = file, rules = "{allow, all, all, [\\"#\\"]}."}]'
    result = imported({"export.tar.gz": archive({"META.hocon": 'version = "5.7.2"', "cluster.hocon": source})})
    assert "no_match: allow" in result.read() and "match_dollar: true" in result.read("acl.yaml")


def test_the_default_list_of_emqx_6_allows_the_rest(imported):
    assert "no_match: allow" in imported(compose("ports: [1883]", "emqx/emqx:6.0.1"), "--strict").read()


def test_the_hardened_profile_needs_a_login_and_a_rule(imported):
    text = imported(compose("environment: {EMQX_SECURITY_PROFILE: hardened}", "emqx/emqx:6.2.2")).read()
    assert "built_in_database" in text and "no_match: deny" in text and "0.0.0.0" not in text


def test_rules_for_mounted_topics_are_not_applied_to_others(imported):
    result = imported({"emqx.conf": "authorization.include_mountpoint = true", "acl.conf": "{allow, all}."})
    assert result.status("authorization.sources.1") == "left_out" and "no_match: deny" in result.read()


@pytest.mark.parametrize(
    ("password", "role", "status"),
    [
        (b"first-day-1", b"administrator", 200),
        (b"changed-since", b"administrator", 401),
        (b"first-day-1", b"viewer", 401),
    ],
)
def test_the_default_password_logs_in_only_while_the_export_has_it(imported, sluice, password, role, status):
    row = (b"admin", b"5e1f" + hashlib.sha256(b"5e1f" + password).digest(), b"", role, [])
    export = archive({"cluster.hocon": BUILT_IN, "mnesia/emqx_admin": table("emqx_admin", row)})
    result = imported({"emqx.conf": "dashboard.default_password = first-day-1", "export.tar.gz": export})
    assert (not result.left_out) == (status == 200)
    node = result.start(sluice, free_port())
    assert node.api.request("POST", "login", {"username": "admin", "password": "first-day-1"}).status == status
    env = clean_environment(EMQX_DASHBOARD__DEFAULT_PASSWORD="first-day-1")
    shown = run_sluice("config", "show", "--config", str(node.config), check=False, env=env)
    assert (shown.returncode == 0) == (status == 200)


@pytest.mark.parametrize(("keys", "text"), [(VOLUME, ""), ("ports: [1883]", "dashboard.default_mfa.mechanism = totp")])
def test_a_default_password_that_may_not_be_enough_is_withheld(imported, keys, text):
    settings = f"authorization {{no_match = deny, sources = []}}, dashboard.default_password = first-day-1\n{text}"
    result = imported({**compose(keys), "emqx.conf": BUILT_IN + settings})
    assert result.left_out and "x-pinned: default_password" in result.read() and "${file:" not in result.read()


def test_a_plugin_may_control_access(imported):
    text = 'listeners.tcp.default.bind = 1883, plugins.states = [{name_vsn = "login-1.0", enable = true}]'
    assert "allow_anonymous" not in imported({"emqx.conf": text}).read()


def test_the_override_file_of_emqx_5_0_wins_over_variables(imported):
    files = compose("environment: {EMQX_AUTHENTICATION: '[]'}", "emqx:5.0.20")
    assert "password_based" in imported({**files, "cluster-override.conf": BUILT_IN}, "--strict").read()


@pytest.mark.parametrize(("version", "is_read"), [("5.7.1", False), ("5.8.4", True)])
def test_files_that_a_version_does_not_read_grant_nothing(imported, version, is_read):
    files = {"base.hocon": "listeners.tcp.default.enable_authn = false", "emqx.conf": BUILT_IN}
    beside = {"auth-built-in-db-bootstrap.csv": "user_id,password\nada,pw\n"}
    text = imported(files, "--strict", "--emqx-version", version, beside=beside).read()
    assert ("enable_authn" in text, "bootstrap_file" in text) == (is_read, is_read)


@pytest.mark.parametrize(
    ("version", "covers_sys"),
    [
        ("5.8.1", True),
        ("5.8.6", False),
        ("5.8.9", True),
        ("5.9.1", False),
        ("5.10.0", False),
        ("5", False),
        ("6", True),
    ],
)
def test_allowing_all_covers_sys_as_in_its_version(imported, version, covers_sys):
    rules = imported({"acl.conf": "{allow, all}."}, "--emqx-version", version).read("acl.yaml")
    assert ("topics" not in rules) == covers_sys and "match_dollar" not in rules


def test_a_service_that_runs_by_default_is_preferred(imported):
    text = f"services: {{dev: {{image: emqx, profiles: [dev]}}, live: {{image: emqx, environment: {JWT}}}}}"
    assert "mechanism: jwt" in imported({"compose.yml": text}).read()
