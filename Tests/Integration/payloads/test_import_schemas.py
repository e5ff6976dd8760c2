"""`sluice import emqx` converts the schema registry and the validations."""

import json

import pytest

from support.broker import free_port, run_sluice
from support.importing import Imported, archive

PERSON = "message Person {\n  required string name = 1;\n  optional int32 id = 2;\n}\n"
ORDER = json.dumps(
    {
        "$schema": "http://json-schema.org/draft-06/schema#",
        "description": "Not expanded: ${env:HOME}",
        "type": "object",
        "properties": {"qty": {"type": "integer", "minimum": 1}},
        "required": ["qty"],
    }
)


@pytest.fixture
def imported(tmp_path):
    return lambda *args, **kwargs: Imported(tmp_path, *args, **kwargs)


def validation(name, *checks, action="drop", **more):
    keys = {"name": name, "topics": [f"{name}/#"], "strategy": "all_pass", "failure_action": action}
    return {**keys, "checks": list(checks), **more}


def rule(sql, topic="out"):
    return {"sql": sql, "actions": [{"function": "republish", "args": {"topic": topic, "payload": "${v}"}}]}


def hocon(schemas, validations=(), rules=None, **roots):
    return json.dumps(
        {
            "schema_registry": {"schemas": schemas, **roots.pop("registry", {})},
            "schema_validation": {"validations": list(validations)},
            "rule_engine": {"rules": rules or {}},
            **roots,
        }
    )


def test_a_node_on_an_imported_export_decodes_and_refuses_messages(imported, sluice, client):
    port = free_port()
    text = hocon(
        {
            "person": {"type": "protobuf", "source": PERSON, "description": ""},
            "order": {"type": "json", "source": ORDER, "description": "An order"},
        },
        [
            validation(
                "orders",
                {"type": "json", "schema": "order"},
                {"type": "sql", "sql": "SELECT *\nWHERE payload.qty < 10"},
                enable=True,
                tags=[],
                log_failure={"level": "info"},
            ),
            validation("people", {"type": "protobuf", "schema": "person", "message_type": "Person"}, topics="people"),
        ],
        {
            "names": rule("SELECT schema_decode('person', payload, 'Person') AS p, p.name AS v FROM \"people\""),
            "orders": rule("SELECT payload.qty AS v FROM \"orders/#\" WHERE schema_check('order', payload)"),
            "plant": rule('SELECT spb_decode(payload) AS s, s.seq AS v FROM "plant"'),
            "old-plant": rule('SELECT sparkplug_decode(payload) AS s, s.seq AS v FROM "old"'),
        },
        listeners={"tcp": {"default": {"bind": f"127.0.0.1:{port}"}}},
    )
    result = imported({"export.tar.gz": archive({"cluster.hocon": text})})
    assert result.left_out == []
    assert result.read("rules/schemas/person.proto") == PERSON and result.read("rules/schemas/order.json") == ORDER
    written = result.read("rules/_schemas.yaml")
    assert "file: schemas/person.proto" in written and "source" not in written
    assert written.index("name: orders") < written.index("name: people")
    result.check()

    broker = result.start(sluice, port)
    device = client(broker, "device", version=5)
    device.subscribe("out")
    device.publish("orders/1", '{"qty": 0}')
    device.publish("orders/1", '{"qty": 10}')
    device.publish("people", b"\x0a\x09Ada")
    for topic, payload, expected in [
        ("orders/1", '{"qty": 3}', b"3"),
        ("people", b"\x0a\x03Ada\x10\x07", b"Ada"),
        ("plant", b"\x18\x05", b"5"),
        ("old", b"\x18\x06", b"6"),
    ]:
        device.publish(topic, payload)
        assert device.message().payload == expected


def test_what_needs_an_unsupported_schema_is_left_out_and_weakening_is_reported(imported):
    unpack = {
        "name": "unpack",
        "topics": "t/#",
        "failure_action": "drop",
        "operations": [{"key": "qos", "value": "qos"}],
    }
    avro = {"type": "avro", "schema": "user"}
    text = hocon(
        {
            "order": {"type": "json", "source": ORDER},
            "user": {"type": "avro", "source": '{"type": "string"}'},
            "typo": {"type": "json", "source": '{"requried": ["a"]}'},
            "torn": {"type": "protobuf", "source": "message A {"},
            "bundle": {"type": "protobuf", "source": {"type": "bundle", "root_proto_path": "data/schemas/a.proto"}},
            "mail": {"type": "json", "source": '{"format": "email"}'},
        },
        [
            validation("kept", {"type": "json", "schema": "order"}),
            validation("avro", {"type": "json", "schema": "order"}, {"type": "avro", "schema": "user"}),
            validation("typos", {"type": "json", "schema": "typo"}, action="disconnect"),
            validation(
                "logged", {"type": "sql", "sql": "SELECT * WHERE schema_check('typo', payload)"}, action="ignore"
            ),
            validation("off", {"type": "avro", "schema": "user"}, enable=False),
        ],
        {
            "users": rule("SELECT schema_decode('user', payload) AS v FROM \"u\""),
            "tagged": rule("SELECT avro_decode('confluent', payload, 1) AS v FROM \"c\""),
            "comment": rule("SELECT payload AS v -- schema_decode('user', payload)\nFROM \"p\""),
        },
        registry={"external": {"confluent": {"url": "http://127.0.0.1:1", "auth": {"password": "s3cret"}}}},
        message_transformation={"transformations": [{**unpack, "name": "kept"}, {**unpack, "payload_decoder": avro}]},
    )
    result = imported({"cluster.hocon": text})
    result.check()
    schemas, validations = "schema_registry.schemas.", "schema_validation.validations."
    assert set(result.left_out) == {
        *(schemas + name for name in ("user", "typo", "torn", "bundle")),
        *(validations + name for name in ("avro", "typos", "logged")),
        "schema_registry.external.confluent",
        "message_transformation.transformations.unpack",
        "rule_engine.rules.users",
        "rule_engine.rules.tagged",
    }
    assert "did you mean `required`" in result.notes(schemas + "typo") and "s3cret" not in result.text
    assert "Its schema user is left out" in result.notes("rule_engine.rules.users")
    assert "accepts messages on typos/# that EMQX refuses" in result.notes(validations + "typos")
    assert "accepts messages" not in result.notes(validations + "logged")
    assert result.report["notices"][-1].endswith("these validations are left out: avro, typos.")
    assert result.status(schemas + "mail") == "changed" and "format (email)" in result.notes(schemas + "mail")
    assert result.report["notices"][-2].endswith("these transformations are left out: unpack.")
    assert result.status("message_transformation.transformations.kept") == "imported"
    assert sorted(path.name for path in (result.out / "rules/schemas").iterdir()) == ["mail.json", "order.json"]


def test_the_rest_api_s_schemas_and_validations_are_read(imported):
    result = imported(
        {
            "schemas.json": json.dumps([{"name": "order", "type": "json", "source": ORDER, "description": ""}]),
            "validation.json": json.dumps(validation("orders", {"type": "json", "schema": "order"})),
        },
        "--strict",
    )
    result.check()
    assert result.status("schema_registry.schemas.order") == "imported"
    assert result.status("schema_validation.validations.orders") == "imported"


def test_a_second_import_overwrites_the_schemas_of_the_first(imported):
    imported({"cluster.hocon": hocon({"order": {"type": "json", "source": "{}"}})})
    result = imported({"cluster.hocon": hocon({"order": {"type": "json", "source": ORDER}})}, "--force")
    assert result.read("rules/schemas/order.json") == ORDER and "#schema" not in result.text


def test_names_stay_inside_the_output_folder(imported, tmp_path):
    names = ["../../../escaped", "a/b", "x-skipped"]
    schemas = {name: {"type": "json", "source": "{}"} for name in [*names, "plain"]}
    check = {"type": "json", "schema": "plain"}
    result = imported({"cluster.hocon": hocon(schemas, [validation("../v", check, topics=["v"])])})
    result.check()
    assert result.left_out == [f"schema_registry.schemas.{name}" for name in names]
    assert result.status("schema_validation.validations.v") == "changed"
    files = {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()}
    assert files - {"out/acl.yaml"} == {
        "in/cluster.hocon",
        "out/sluice.yaml",
        "out/rules/_schemas.yaml",
        "out/rules/schemas/plain.json",
    }


def test_a_file_in_emqx_s_format_loads_without_an_import(tmp_path):
    path = tmp_path / "emqx.json"
    check = {"type": "json", "schema": "order"}
    rules = {"r": rule("SELECT schema_decode('order', payload) AS v FROM \"t\"")}
    path.write_text(hocon({"order": {"type": "json", "source": ORDER}}, [validation("orders", check)], rules))
    run_sluice("rules", "check", str(path))


def test_a_keyword_that_its_draft_ignores_is_a_warning(imported):
    schema = {**json.loads(ORDER), "$ref": "#/definitions/any", "definitions": {"any": {}}}
    result = imported({"cluster.hocon": hocon({"order": {"type": "json", "source": json.dumps(schema)}})})
    assert any("`required` has no effect beside `$ref`" in warning for warning in result.report["warnings"])
