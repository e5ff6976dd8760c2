"""The Compose and Kubernetes files in packaging/. No engine runs them: they are validated, and their node and nginx
configurations run as plain processes on loopback addresses."""

import contextlib
import http.client
import json
import re
import shlex
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from support.broker import ROOT, binary, clean_environment, free_port, run_sluice, short_folder
from support.mqtt import Client
from support.nginx import PROGRAM, STREAM
from support.waiting import HANG_TIMEOUT, wait_for

COMPOSE = ROOT / "packaging/compose"
KUBERNETES = ROOT / "packaging/kubernetes"
COOKIE = "0123456789abcdef" * 2


class Processes:
    """Child processes with one log file each."""

    def __init__(self, folder: Path):
        self.folder = folder
        self.running = {}

    def start(self, name, command, **options):
        with self.log(name).open("w") as log:
            self.running[name] = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT, **options)

    def log(self, name) -> Path:
        return self.folder / f"{name}.log"

    def logs(self) -> str:
        return "\n".join(f"== {name}\n{self.log(name).read_text()}" for name in self.running)

    def close(self):
        for process in self.running.values():
            process.kill()
            process.wait()


@pytest.fixture
def processes():
    folder = short_folder()
    with contextlib.closing(Processes(folder)) as started:
        yield started
    shutil.rmtree(folder)


def validate(*command):
    result = subprocess.run([sys.executable, "-m", *command], capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def listens(address) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(address) == 0


def test_the_files_name_the_image_that_the_build_makes():
    assert yaml.safe_load((COMPOSE / "compose.yaml").read_text())["x-core"]["image"] == "sluice:latest"
    assert yaml.safe_load((KUBERNETES / "kustomization.yaml").read_text())["images"][0]["newTag"] == "latest"


@pytest.mark.soak
def test_the_files_conform_to_the_schemas_of_compose_and_kubernetes():
    validate("check_jsonschema", "--builtin-schema", "vendor.compose-spec", COMPOSE / "compose.yaml")
    resources = yaml.safe_load((KUBERNETES / "kustomization.yaml").read_text())["resources"]
    report = validate("kubernetes_validate", "--strict", *(KUBERNETES / name for name in resources))
    assert all(f"{name} passed" in report for name in resources), report


@pytest.mark.parametrize(
    ("file", "name", "role"),
    [
        ("cores.yaml", "pod-0@pod-0.sluice-cores", "core"),
        ("replicants.yaml", "pod-0@pod-0.sluice-replicants", "replicant"),
    ],
)
def test_a_pods_variables_complete_its_configuration(file, name, role):
    workload = next(yaml.safe_load_all((KUBERNETES / file).read_text()))
    supplied = {"CLUSTER_COOKIE": COOKIE, "POD": "pod-0"}
    variables = {}
    for item in workload["spec"]["template"]["spec"]["containers"][0]["env"]:
        value = item["value"] if "value" in item else supplied[item["name"]]
        variables[item["name"]] = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], value)
    config = str(KUBERNETES / "sluice.yaml")
    shown = run_sluice("config", "show", "--json", "--config", config, env=clean_environment(**variables))
    node = json.loads(shown.stdout)["node"]
    assert (node["name"], node["role"]) == (name, role)
    services = {
        item["metadata"]["name"]: item["spec"]
        for item in yaml.safe_load_all((KUBERNETES / "services.yaml").read_text())
    }
    assert (
        name.endswith("." + workload["spec"]["serviceName"])
        and services[workload["spec"]["serviceName"]]["clusterIP"] == "None"
    )


@pytest.mark.soak
@pytest.mark.skipif(not PROGRAM or not STREAM.exists(), reason="nginx-light or libnginx-mod-stream is not installed")
def test_the_compose_cluster_forwards_through_nginx_and_survives_a_core(processes):
    # A loopback network that no other test has, in place of Compose's.
    network = "127.{}.{}.".format(*divmod(free_port(), 256))
    folder = processes.folder
    for name in ["compose.yaml", "sluice.yaml", "nginx.conf", "rules/demo.yaml"]:
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(
            (COMPOSE / name).read_text().replace("172.28.83.", network).replace(" /tmp/", f" {folder}/")
        )
    services = yaml.safe_load((folder / "compose.yaml").read_text())["services"]
    address = {name: service["networks"]["default"]["ipv4_address"] for name, service in services.items()}
    local = {"CLUSTER_COOKIE": COOKIE, "SLUICE_CONFIG": str(folder / "sluice.yaml")}
    cores = {
        name: clean_environment(**services[name]["environment"] | local, SLUICE_NODE__DATA_DIR=str(folder / name))
        for name in ["n1", "n2", "n3"]
    }

    def sees_all(core):
        status = run_sluice("ctl", "cluster", "status", "--json", env=cores[core], check=False)
        return status.returncode == 0 and len(json.loads(status.stdout)["running_nodes"]) == 3

    def send(topic, payload):
        with socket.create_connection((address["nginx"], 1883)) as connection:
            with Client(0, "oven", version=5, username="oven", password="s3cret", sock=connection) as client:
                return client.publish(topic, payload, qos=1)

    def publish(temperature):
        assert send("demo/oven/temperature", json.dumps({"temp": temperature})) < 0x80
        wait_for(lambda: f'"temp":{temperature}' in processes.log("receiver").read_text(), what=processes.logs)

    flask = [sys.executable, "-B", "-m", "flask", "--app", "receiver", "run", "--host", address["receiver"]]
    processes.start("receiver", flask, cwd=COMPOSE / "receiver")
    for name, environment in cores.items():
        processes.start(name, [binary(), "start"], env=environment)
    for name in cores:
        wait_for(lambda name=name: sees_all(name), 90, processes.logs)
        check = services[name]["healthcheck"]["test"][2:]
        wait_for(lambda check=check, env=cores[name]: run_sluice(*check, env=env, check=False).returncode == 0)
    settings = f"load_module {STREAM}; daemon off; master_process off; pid {folder}/nginx.pid;"
    processes.start("nginx", [PROGRAM, "-e", "stderr", "-c", folder / "nginx.conf", "-g", settings])
    wait_for(lambda: listens((address["nginx"], 18083)), what=processes.logs)

    [rule] = re.findall(r"docker compose exec n1 sluice (ctl acl .*)", (ROOT / "docs/guide/containers.md").read_text())
    run_sluice(*shlex.split(rule), env=cores["n1"])
    run_sluice("ctl", "users", "add", "oven", "s3cret", env=cores["n1"])
    for name, environment in cores.items():
        wait_for(lambda env=environment: "oven" in run_sluice("ctl", "users", "list", env=env).stdout, what=name)
    publish(41.5)
    assert send("demo/fridge/temperature", "{}") == 0x87
    query = ["archive", "query", "--since", "1h", "--json"]
    wait_for(lambda: "41.5" in run_sluice(*query, env=cores["n2"]).stdout, what="the archived message")

    run_sluice("ctl", "admins", "add", "admin", "correct horse", env=cores["n1"])
    browser = network + "99"
    with contextlib.closing(
        http.client.HTTPConnection(address["nginx"], 18083, HANG_TIMEOUT, (browser, 0))
    ) as connection:
        login = json.dumps({"username": "admin", "password": "correct horse"})
        connection.request("POST", "/api/v5/login", login, {"Content-Type": "application/json"})
        assert connection.getresponse().status == 200
    wait_for(lambda: browser in (folder / "n1/audit.jsonl").read_text(), what="the browser's address in the audit log")

    processes.running["n1"].kill()
    processes.running["n1"].wait()
    for temperature in [42.5, 43.5, 44.5]:
        publish(temperature)
