"""The files and commands of docs/guide/typed-topics.md do what the page says."""

import json
import re
import shlex
import shutil

import cbor2

from support.archive import command
from support.broker import ROOT, run_sluice
from support.mqtt import varint
from support.waiting import wait_for

PAGE = (ROOT / "docs/guide/typed-topics.md").read_text()
FILES = dict(re.findall(r"`rules/([\w/.]+)`[^`]*?```(?:yaml|protobuf)\n(.*?)```", PAGE, re.S))
SERIAL = 2**64 - 1


def shown(words: str) -> tuple[list[str], list[str]]:
    """The arguments of a command of the page, and its output."""
    found = re.search(rf"\$ sluice ({words}.*)\n((?:.*\n)*?)```", PAGE)
    return shlex.split(found[1]), found[2].splitlines()


def write_files(folder, receiver="http://127.0.0.1:5000") -> None:
    (folder / "schemas").mkdir(parents=True)
    for name, text in FILES.items():
        (folder / name).write_text(text.replace("http://127.0.0.1:5000", receiver))


def field(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def test_the_files_pass_their_tests_and_a_misspelt_field_is_an_error(tmp_path):
    assert len(FILES) == PAGE.count("```yaml") + PAGE.count("```protobuf")
    write_files(tmp_path / "rules")
    assert "1 passed, 0 failed" in run_sluice("rules", "test", "rules/", cwd=tmp_path).stdout
    assert "warning" not in run_sluice("rules", "check", "rules/", cwd=tmp_path).stdout

    (tmp_path / "rules/vehicles.yaml").write_text(FILES["vehicles.yaml"].replace("payload.battery", "payload.batery"))
    words, lines = shown("rules check")
    result = run_sluice(*words, cwd=tmp_path, check=False)
    assert result.returncode == 1
    assert (result.stdout + result.stderr).splitlines() == lines


def test_the_files_run_in_a_broker(sluice, client, faulty_receiver):
    receiver = faulty_receiver()
    address = receiver.url.rstrip("/")
    broker = sluice(rules={}, run=False)
    write_files(broker.rules_folder, address)
    watcher = client(broker.start())
    watcher.subscribe("car/+/command", qos=1)
    watcher.subscribe("shop/orders", qos=1)
    device = client(broker, "device")

    device.publish_all("shop/orders", [re.search(r"has published `(.*?)`", PAGE)[1].encode()], 1)
    device.publish_all("car/7/state", [field(1, SERIAL) + field(2, field(1, level)) for level in (80, 4)], 1)
    first = watcher.message()
    assert (first.topic, first.payload) == ("car/7/command", field(1, 30))

    device.publish_all("office/command", [b'{"max_speed": 50}'], 1)
    device.publish_all("meter/1", [cbor2.dumps({"watts": 230.5})], 1)
    # Its name, alias, datatype and value.
    born = field(1, b"Flow") + field(2, 1) + field(4, 3) + field(10, 0)
    device.publish_all("spBv1.0/plant/DBIRTH/edge/pump", [field(2, born)], 1)
    device.publish_all("spBv1.0/plant/DDATA/edge/pump", [field(2, field(2, 1) + field(10, 12))], 1)
    wait_for(lambda: len(receiver.accepted) == 5, what="five requests")
    bodies = {}
    for request in receiver.accepted:
        bodies.setdefault(request.path, []).append(request.body)
    assert bodies.pop("/commands") == [field(1, 50)]
    assert {path: [json.loads(body) for body in found] for path, found in bodies.items()} == {
        "/": [{"serial": SERIAL, "level": 4}],
        "/power": [{"watts": 230.5}],
        "/metrics": [
            {"topic": f"spBv1.0/plant/{kind}/edge/pump", "name": "Flow", "value": value}
            for kind, value in [("DBIRTH", 0), ("DDATA", 12)]
        ],
    }

    def without_ids_and_times(lines):
        return [re.sub(r"[0-9A-F]{32}|\d{4}-\d\d-\d\dT\S+|\S+@\S+", "…", " ".join(line.split())) for line in lines]

    words, lines = shown("ctl payloads")
    assert without_ids_and_times(broker.ctl(*words[1:]).stdout.splitlines()) == without_ids_and_times(lines)
    words, lines = shown("archive query")
    wait_for(lambda: command(broker, *words).stdout.splitlines() == lines, what="the archived row")

    shutil.copytree(broker.folder / "rules", broker.folder / "draft")
    words = re.search(r"\nsluice (rules try .*)", PAGE)[1].split()
    result = run_sluice(*words, cwd=broker.folder)
    assert re.search(r"of \d+ messages would be refused", result.stdout + result.stderr), result
