"""Schemas beside the rules: how their files are found, watched and replicated."""

import json

import pytest

from support.api import serve
from support.broker import Refused, run_sluice
from support.cluster import alarms, cores, wait_for_nodes
from support.waiting import wait_for

STATE = 'syntax = "proto3";\npackage fleet;\nimport "fleet/common.proto";\nmessage State { Battery battery = 1; }\n'
COMMON = 'syntax = "proto3";\npackage fleet;\nmessage Battery {\n  uint32 level = 1;\n}\n'
SIGNED = COMMON.replace("uint32", "sint32")
# A level of 6, or of 3 as a sint32.
PAYLOAD = bytes([0x0A, 2, 0x08, 6])
TYPES = """
schema_registry: {schemas: {vehicle: {type: protobuf, file: schemas/fleet/state.proto}}}
payloads: {cars: {topics: "car/+", schema: vehicle, on_invalid: reject}}
"""
FILES = {"schemas/fleet/state.proto": STATE, "schemas/fleet/common.proto": COMMON, "types.yaml": TYPES}
LEVEL = {
    "sql": 'SELECT payload.battery.level AS level FROM "car/+"',
    "actions": [{"republish": {"topic": "level", "payload": "${level}"}}],
}
PAYLOAD_FORMAT_INVALID = 0x99


def write(folder, files) -> None:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        new = (folder / name).with_name(".new")
        new.write_bytes(content if isinstance(content, bytes) else content.encode())
        new.rename(folder / name)


def check(folder, files):
    write(folder, files)
    return run_sluice("rules", "check", str(folder), check=False)


def level(device) -> bytes:
    device.publish("car/1", PAYLOAD, 1)
    return device.message().payload


def rejects(device) -> bool:
    return device.publish("car/1", PAYLOAD[:-1], 1) == PAYLOAD_FORMAT_INVALID


def schema(file: str) -> str:
    return json.dumps({"schema_registry": {"schemas": {"s": {"type": "json", "file": file}}}})


@pytest.mark.parametrize(
    "files",
    [
        {},
        {"schemas/fleet/state.proto": STATE.replace('"fleet/', '"')},
        {"schemas/fleet/state.proto": STATE.replace('"fleet/', '"schemas/fleet/')},
        {
            "schemas/fleet/state.proto": STATE + 'import "more.proto";\n',
            "schemas/more.proto": 'syntax = "proto3"; import "schemas/fleet/common.proto";'
            "message More { fleet.Battery spare = 1; }",
        },
        {"schemas/fleet/common.proto": COMMON.replace("\n", "\r\n").encode("utf-8-sig")},
        {"schemas/fleet/common.proto": COMMON.encode("utf-16")},
        {"schemas/fleet/common.proto": ("// 电池\n" + COMMON).encode("gbk")},
    ],
    ids=["from a parent", "beside", "from the rules", "by two names", "windows", "utf-16", "gbk comment"],
)
def test_an_import_is_found(tmp_path, files):
    result = check(tmp_path, FILES | files)
    assert (result.stdout, result.stderr) == ("0 rules, 1 schema, 1 payload declaration in 1 file: no errors\n", "")


def test_json_schemas_in_the_rule_folder_are_not_rule_files(tmp_path):
    files = {
        "types.yaml": schema("./order.json"),
        "order.json": '{"properties": {"price": {"$ref": "parts/price.yaml"}}}',
        "parts/price.yaml": "$ref: ../money.json",
        "money.json": '{"minimum": 0}',
        "draft.json": '{"type": "object", "version": 2}',
    }
    result = check(tmp_path, files)
    assert result.stdout == "0 rules, 1 schema in 1 file: no errors\n", result.stderr
    [note] = [line for line in result.stderr.splitlines() if "FILE001" in line]
    assert "draft.json" in note and "no rule file names" in note


@pytest.mark.parametrize(
    "files, place, cause",
    [
        ({"schemas/fleet/common.proto": COMMON.replace("uint32", "uint31")}, "fleet/common.proto:4:3", "uint31"),
        ({"schemas/fleet/state.proto": STATE.replace("common", "comon")}, "fleet/state.proto:3:8", "was not found"),
        ({"types.yaml": TYPES.replace("state.", "stat.")}, "types.yaml:2:", "No such file"),
        ({"schemas/fleet/common.proto": " " * (4 << 20)}, "types.yaml:2:", "more than 4 MiB"),
        ({"types.yaml": schema("a.json"), "a.json": '{\n\t"required": 3\n}'}, "a.json:2:2", "required"),
        ({"types.yaml": schema("a.json"), "a.json": '{\n"type": object}'}, "a.json:2:", "not JSON"),
        ({"types.yaml": schema("a.yaml"), "a.yaml": "title: Order\n$ref: b.json"}, "a.yaml:2:1", "b.json"),
    ],
    ids=["type", "import", "missing", "large", "keyword", "syntax", "reference"],
)
def test_an_error_is_located_in_the_schema(tmp_path, files, place, cause):
    result = check(tmp_path, FILES | files)
    [error] = [line for line in result.stderr.splitlines() if ": error " in line]
    assert result.returncode == 1 and place in error and cause in error and "FILE004" in error


def test_imports_are_watched_and_a_broken_edit_changes_nothing(sluice, client):
    broker = serve(sluice)
    write(broker.rules_folder, FILES)
    broker.ask("rules reload")
    assert "battery" in broker.api.post("rules", {"id": "r", "sql": LEVEL["sql"].replace("tt", "t")}, 400)["message"]
    broker.api.post("rules", {"id": "r", **LEVEL}, 201)
    device = client(broker, version=5)
    device.subscribe("level")
    assert level(device) == b"6"

    write(broker.rules_folder, {"schemas/fleet/common.proto": SIGNED})
    wait_for(lambda: level(device) == b"3")
    broker.wait_for_output("r,payload:cars,schema:vehicle")

    write(broker.rules_folder, {"schemas/fleet/common.proto": COMMON + 'import "later/on/units.proto";\n'})
    broker.wait_for_output("common.proto:6:8: error FILE004")
    assert level(device) == b"3" and rejects(device) and "rules_not_loaded" in alarms(broker)

    write(broker.rules_folder, {"schemas/later/on/units.proto": 'syntax = "proto3";\n'})
    wait_for(lambda: level(device) == b"6" and "rules_not_loaded" not in alarms(broker))


def test_a_rule_of_the_api_runs_with_an_alarm_while_the_files_lack_its_field(sluice, client):
    broker = serve(sluice)
    write(broker.rules_folder, FILES)
    broker.ask("rules reload")
    broker.api.post("rules", {"id": "r", **LEVEL}, 201)
    device = client(broker, version=5)
    device.subscribe("level")

    write(broker.rules_folder, {"schemas/fleet/common.proto": COMMON.replace("level", "charge")})
    wait_for(lambda: "rules_incomplete" in alarms(broker))
    assert level(device) == b"undefined"
    assert "has no field `level`" in " ".join(broker.ask("rules show", "r")["problems"])

    write(broker.rules_folder, {"schemas/fleet/common.proto": COMMON})
    wait_for(lambda: "rules_incomplete" not in alarms(broker))
    assert level(device) == b"6"


def test_a_changed_schema_keeps_a_rule_s_state(sluice, client):
    broker = sluice(run=False)
    rule = {**LEVEL, "sql": 'SELECT lag(payload.battery.level) AS level FROM "car/+"'}
    write(broker.rules_folder, FILES | {"rules.json": json.dumps({"rules": {"r": rule}})})
    device = client(broker.start(), version=5)
    device.subscribe("level")
    level(device)
    write(broker.rules_folder, {"schemas/fleet/common.proto": SIGNED})
    broker.wait_for_output("r,payload:cars,schema:vehicle")
    assert [level(device), level(device)] == [b"6", b"3"]


def test_a_window_from_before_a_stop_gives_its_row_although_its_field_and_message_type_are_gone(sluice, client):
    def files(field: str, message: str) -> dict[str, str]:
        sql = (
            f'SELECT max(payload.battery.{field}) AS level FROM "car/+" '
            f"WHERE schema_check('vehicle', payload, '{message}') GROUP BY tumblingwindow(dd, 1)"
        )
        republish = {"topic": "level", "payload": "${level}", "retain": True}
        return FILES | {
            "schemas/fleet/state.proto": STATE.replace("State", message),
            "schemas/fleet/common.proto": COMMON.replace("level", field),
            "rules.json": json.dumps({"rules": {"r": {"sql": sql, "actions": [{"republish": republish}]}}}),
        }

    broker = sluice(run=False)
    write(broker.rules_folder, files("level", "State"))
    client(broker.start(), version=5).publish("car/1", PAYLOAD, 1)
    broker.terminate()
    write(broker.rules_folder, files("charge", "Status"))
    device = client(broker.start(), version=5)
    device.subscribe("level")
    assert device.message().payload == b"6"


def test_apply_and_export_carry_the_files_and_text_alone_reads_none(sluice, client, tmp_path):
    first, second = sluice(), sluice()

    def rules(command, broker, *paths) -> str:
        return run_sluice("rules", command, *map(str, paths), "--config", str(broker.config)).stdout

    write(tmp_path, FILES)
    with pytest.raises(Refused, match="its file was not sent with the rule file"):
        first.ask("rules apply", str(tmp_path / "types.yaml"), TYPES)
    rules("apply", first, tmp_path)
    write(tmp_path, {"export/all.yaml": rules("export", first), "schemas/fleet/common.proto": SIGNED})
    assert "schema:vehicle" in rules("diff", first, tmp_path)
    rules("apply", second, tmp_path / "export")
    first.kill()
    assert rejects(client(first.start(), version=5)) and rejects(client(second, version=5))


def test_a_node_without_the_files_has_the_declarations(cluster, client):
    owner, other = nodes = cores(cluster, "n1", "n2")
    write(owner.rules_folder, FILES)
    device = client(other, version=5)
    wait_for(lambda: rejects(device))

    overlapping = 'payloads: {all: {topics: "#", format: cbor}}'
    with pytest.raises(Refused, match=r'declaration "cars" \(.*types.yaml:3 of n1@'):
        other.ask("rules apply", "all.yaml", overlapping)
    other.write_rules("all.yaml", overlapping)
    wait_for(lambda: "rules_not_loaded" in alarms(other))
    other.write_rules("all.yaml", json.dumps({"rules": {"r": LEVEL}}))
    wait_for(lambda: other.ask("rules list"))
    write(owner.rules_folder, {"schemas/fleet/common.proto": SIGNED})
    device.subscribe("level")
    wait_for(lambda: level(device) == b"3")

    other.terminate()
    other.start(60)
    wait_for_nodes(nodes, 2)
    assert rejects(client(other, version=5))


def test_unchanged_files_stay_valid_while_another_node_renames_their_declaration(cluster):
    def declaration(name: str, topics: str = "car/+") -> str:
        return json.dumps({"payloads": {name: {"topics": topics, "format": "cbor"}}})

    first, second = nodes = cores(cluster, "n1", "n2")
    for node in nodes:
        node.write_rules("types.yaml", declaration("a"))
        node.ctl("rules", "reload")
    first.write_rules("types.yaml", declaration("b"))
    wait_for(lambda: "rules_incomplete" in alarms(second))
    second.ctl("rules", "reload")
    assert "rules_not_loaded" not in alarms(second)

    second.write_rules("types.yaml", declaration("a", "car/#"))
    wait_for(lambda: "rules_not_loaded" in alarms(second))
    second.write_rules("types.yaml", declaration("b"))
    wait_for(lambda: not {"rules_not_loaded", "rules_incomplete"} & set(alarms(second)))
