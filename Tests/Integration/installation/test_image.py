"""The container image, unpacked and run without a container engine: as its user, with a read-only root."""

import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from support.broker import ROOT, RUNNING, binary, free_port
from support.mqtt import Client
from support.mysql import MySQL
from support.servers import rule_file
from support.waiting import wait_for

pytestmark = [
    pytest.mark.soak,
    pytest.mark.skipif(not shutil.which("umoci"), reason="umoci is not installed: scripts/setup.sh image"),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can unpack the image and become its user"),
]

# What an engine does, in a private mount namespace. The arguments: the root, the data volume, the rules, a command.
MOUNTS = """
    root=$1 data=$2 rules=$3
    shift 3
    mount --bind -o ro "$root" "$root"
    mount --bind "$data" "$root/var/lib/sluice"
    mount --bind -o ro "$rules" "$root/etc/sluice/rules"
    mount --rbind /proc "$root/proc"
    mount --rbind /dev "$root/dev"
    exec "$@"
"""

RULES = """
version: 1
webhooks:
  hook: {{trigger: "demo/#", url: "{url}"}}
archive:
  demo: {{trigger: "demo/#"}}
"""


@dataclass
class Container:
    root: Path
    config: dict
    data: Path
    rules: Path
    variables: dict

    def command(self, *arguments):
        user, group = self.config["User"].split(":")
        variables = self.config["Env"] + [f"{name}={value}" for name, value in self.variables.items()]
        return [
            "unshare",
            "--mount",
            "sh",
            "-ec",
            MOUNTS,
            "sh",
            self.root,
            self.data,
            self.rules,
            "env",
            "-i",
            *variables,
            shutil.which("unshare"),
            f"--root={self.root}",
            f"--wd={self.config['WorkingDir']}",
            f"--setuid={user}",
            f"--setgid={group}",
            *arguments,
        ]

    def exec(self, *arguments, stdin=""):
        return subprocess.run(self.command(*arguments), input=stdin, capture_output=True, text=True, timeout=60)

    def output(self, *arguments, stdin=""):
        result = self.exec(*arguments, stdin=stdin)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout


def instruction(name: str) -> str:
    """The arguments of an instruction in the Dockerfile's last stage."""
    stage = (ROOT / "packaging/image/Dockerfile").read_text().split("\nFROM ")[-1]
    return re.search(rf"^{name} (.*)$", stage, re.M)[1]


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    """The unpacked root and the image's settings."""
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
        pytest.skip("mounts in a private namespace are not permitted")
    folder = tmp_path_factory.mktemp("image")
    archive = subprocess.check_output([ROOT / "scripts/image.sh", binary(), folder], text=True, timeout=600).strip()
    subprocess.run(["tar", "--extract", "--one-top-level=layout", "--file", archive], cwd=folder, check=True)

    def blob(descriptor):
        return json.loads((folder / "layout/blobs" / descriptor["digest"].replace(":", "/")).read_text())

    [manifest] = json.loads((folder / "layout/index.json").read_text())["manifests"]
    name = manifest["annotations"]["org.opencontainers.image.ref.name"]
    subprocess.run(["umoci", "unpack", "--image", f"layout:{name}", "bundle"], cwd=folder, check=True, timeout=300)
    yield folder / "bundle/rootfs", blob(blob(manifest)["config"])["config"]
    shutil.rmtree(folder)


@pytest.fixture
def container(image, tmp_path):
    root, config = image
    # As with an engine, a new volume gets the owner of the image's folder.
    subprocess.run(["cp", "-a", root / "var/lib/sluice", tmp_path / "data"], check=True)
    (tmp_path / "rules").mkdir()
    # The network is this machine's, so each listener moves to a free port on loopback.
    keys = ["LISTENERS__TCP__DEFAULT__BIND", "LISTENERS__WS__DEFAULT__BIND", "DASHBOARD__LISTENERS__HTTP__BIND"]
    variables = {f"SLUICE_{key}": f"127.0.0.1:{free_port()}" for key in [*keys, "HEALTH__LISTEN"]}
    return Container(root, config, tmp_path / "data", tmp_path / "rules", variables)


def test_the_image_has_the_settings_of_the_dockerfile(image):
    assert image[1] == {
        "User": instruction("USER"),
        "Env": shlex.split(instruction("ENV")),
        "WorkingDir": instruction("WORKDIR"),
        "Volumes": {path: {} for path in json.loads(instruction("VOLUME"))},
        "ExposedPorts": {port: {} for port in instruction("EXPOSE").split()},
        "Entrypoint": json.loads(instruction("ENTRYPOINT")),
        "Cmd": json.loads(instruction("CMD")),
    }


def test_a_message_reaches_the_webhook_and_the_archive(container, flask_receiver, tmp_path):
    (container.rules / "demo.yaml").write_text(RULES.format(url=flask_receiver.start().url))
    health_check = json.loads(instruction("HEALTHCHECK").split(" CMD ")[1])
    assert container.exec(*health_check).returncode != 0
    log = tmp_path / "log"
    with log.open("w") as output:
        command = container.command(*container.config["Entrypoint"], *container.config["Cmd"])
        node = subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT)
    try:
        wait_for(lambda: RUNNING.search(log.read_text()), what=log.read_text)
        status = Path(f"/proc/{node.pid}/status").read_text()
        assert re.search(r"^Uid:(\t10001){4}$", status, re.M) and "CapEff:\t0000000000000000" in status
        assert os.statvfs(f"/proc/{node.pid}/root").f_flag & os.ST_RDONLY
        wait_for(lambda: container.exec(*health_check).returncode == 0, what="the health check")

        port = int(container.variables["SLUICE_LISTENERS__TCP__DEFAULT__BIND"].split(":")[1])
        container.output("sluice", "ctl", "users", "add", "oven", "-", stdin="s3cret\n")
        container.output("sluice", "ctl", "acl", "add", "all", '{permission: allow, topic: "demo/${username}/#"}')
        with Client(port, "oven", username="oven", password="s3cret") as client:
            client.publish("demo/oven", b"from the image", qos=1)

        [request] = wait_for(lambda: flask_receiver.requests, what=log.read_text)
        assert json.loads(request.body)["payload"] == "from the image"
        query = ["sluice", "archive", "query", "--since", "1h", "--json"]
        wait_for(lambda: "from the image" in container.output(*query), what="the archived message")
    finally:
        node.terminate()
        assert node.wait(timeout=60) == 0, log.read_text()


def test_the_image_has_the_licences_of_the_database_clients(image):
    documents = image[0] / "usr/share/doc"
    assert "LGPL" in (documents / "libmariadb3/copyright").read_text()
    assert "BSD" in next(documents.glob("libhiredis*/copyright")).read_text()


@pytest.mark.skipif("MYSQL_PREFIX" not in os.environ, reason="MYSQL_PREFIX names no installation of MySQL")
def test_the_image_logs_in_to_mysql_with_a_plugin(container):
    """MySQL's default login, caching_sha2_password, is not part of libmariadb itself."""
    with contextlib.closing(MySQL()) as server:
        server.start().sql("CREATE TABLE flow (payload text)")
        action = server.keys | {"sql": "INSERT INTO flow VALUES (${payload})"}
        (container.rules / "out.yaml").write_text(rule_file("mysql", action)["out.yaml"])
        container.variables |= server.environment
        with subprocess.Popen(container.command("sluice", "start")) as node:
            try:
                wait_for(lambda: container.exec("sluice", "ctl", "status", "--ready").returncode == 0, what="the node")
                container.output("sluice", "ctl", "publish", "in/a", "from the image")
                wait_for(lambda: server.sql("SELECT payload FROM flow") == "from the image", what="the row")
            finally:
                node.terminate()


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("jq('.a + 1', '{\"a\": 41}')", "42"),
        ("hash('md4', 'abc')", "a448017aaf21d8525fc10ae87aa6729d"),
        ("format_date('second', 'Asia/Shanghai', '%Y-%m-%d %H', 0)", "1970-01-01 08"),
    ],
)
def test_the_image_has_what_functions_load_at_run_time(container, expression, value):
    assert value in container.output("sluice", "rules", "try", f'SELECT {expression} AS v FROM "#"')
