"""Declarations and messages for the tests of typed topics in the archive."""

import json
from typing import Any

from .mqtt import Client, varint
from .waiting import wait_for

PROTO = """syntax = "proto3";
package fleet;
message Battery { int32 level = 1; }
enum Gear { PARKED = 0; DRIVING = 1; }
message State {
  uint64 serial = 1;
  Battery battery = 2;
  string password = 3;
  int32 pin = 4;
  bytes blob = 5;
  Gear gear = 6;
  string note = 7;
  oneof login { string token = 8; string user = 9; }
}
"""
STRICT = 'syntax = "proto2"; message Login { required string password = 1; optional string user = 2; }'
DECLARATIONS = f"""version: 1
schema_registry:
  schemas:
    vehicle: {{type: protobuf, source: {json.dumps(PROTO)}}}
    strict: {{type: protobuf, source: {json.dumps(STRICT)}}}
payloads:
  vehicles: {{topics: ["car/#", "safe/car/#"], format: protobuf, schema: vehicle, message: fleet.State}}
  logins: {{topics: "safe/login", format: protobuf, schema: strict, message: Login}}
  meters: {{topics: ["meter/#", "safe/meter/#"], format: cbor}}
  packed: {{topics: "safe/packed/#", format: msgpack}}
  plant: {{topics: "spBv1.0/#", format: sparkplug}}
"""
SERIAL = 2**64 - 1


def field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def state(level: int, serial: int = SERIAL) -> bytes:
    return field(1, serial) + field(2, field(1, level))


def publish(node: Any, topic: str, *payloads: bytes, retain: bool = False) -> None:
    with Client(node.port, "device", version=5) as device:
        device.publish_all(topic, payloads, qos=1, retain=retain)
        device.disconnect()


def rows(node: Any, topic: str | None, count: int, **query: Any) -> list[dict]:
    def found() -> Any:
        data = node.api.post("archive/query", {"topic": topic, "events": ["message.publish"], **query})["data"]
        return len(data) == count and data

    return wait_for(found, what=f"{count} rows of {topic}")


def decoded(row: dict) -> Any:
    return json.loads(row["payload_decoded"]["json"])
