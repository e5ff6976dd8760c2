#!/usr/bin/env python3
"""Writes Corpus/payloads. It needs cbor2 and msgpack, which the tests' virtual environment has."""

import json
import struct
from pathlib import Path

import cbor2
import msgpack

# The order of FuzzPayloads.swift.
READERS = ["cbor", "msgpack", "protobuf", "sparkplug", "json", "schema"]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, value: int | float | bytes) -> bytes:
    if isinstance(value, bytes):
        return varint(number << 3 | 2) + varint(len(value)) + value
    if isinstance(value, float):
        return varint(number << 3 | 1) + struct.pack("<d", value)
    return varint(number << 3) + varint(value)


def self_describing() -> dict[str, bytes]:
    tree = {
        "optional1": 1.5,
        "optional14": '{"a": [1]}',
        "repeated4": [-1, 1 << 63, None],
        "child": {"optional3": True, "child": {"implicit6": b"\xff"}},
        "children": [{"optional2": "é" * 20}, {"number": -300}],
        "numbered": {-2: 0.1},
    }
    tags = [1 << 70, -(1 << 70), cbor2.CBORTag(4, [-2, 27315]), cbor2.CBORTag(5, [1, 3]), cbor2.CBORTag(1, 1.5)]
    extensions = [msgpack.Timestamp(1, 5), msgpack.Timestamp(-1), msgpack.ExtType(3, b"abc"), 23.1]
    return {
        "cbor-tree": cbor2.dumps(tree, canonical=True),
        "cbor-indefinite": cbor2.dumps(tree, indefinite_containers=True),
        "cbor-tags": cbor2.dumps(tags),
        "cbor-chunks": bytes.fromhex("837f616162c3a9ff5f4101ffc25f4101ff"),
        "msgpack-tree": msgpack.packb(tree),
        "msgpack-extensions": msgpack.packb(extensions, use_single_float=True),
    }


def protobuf() -> dict[str, bytes]:
    """By the schema of FuzzSchemas.swift, and Sparkplug B's."""
    leaf = field(1, 1.5) + field(3, 7) + field(14, b'{"a": 1}') + field(26, (1 << 64) - 1) + field(16, 1) + field(57, 3)
    lists = field(44, 1) + field(44, b"\x02\x03") + field(62, struct.pack("<2f", 23.1, -0.0)) + field(55, b"\xff")
    maps = field(19, field(1, b"a") + field(2, field(58, b"x"))) + field(20, field(1, 3) + field(2, 1))
    group = varint(37 << 3 | 3) + field(1, 5) + field(2, leaf) + varint(37 << 3 | 4)
    metrics = [
        field(1, b"temp") + field(2, 1) + field(4, 10) + field(13, 21.5),
        field(2, 2) + field(4, 3) + field(10, (1 << 32) - 5),
        field(1, b"bits") + field(4, 32) + field(16, b"\x03\0\0\0\xa0"),
        field(1, b"names") + field(4, 33) + field(16, b"a\0b\0"),
        field(1, b"motor") + field(4, 19) + field(18, field(2, field(1, b"on") + field(4, 11) + field(14, 1))),
    ]
    return {
        "protobuf-tree": leaf + field(17, field(17, leaf)) + field(18, leaf) * 2 + field(536_870_911, leaf),
        "protobuf-collections": lists + maps + group,
        "sparkplug-metrics": field(1, 1_767_225_600_000) + b"".join(field(2, one) for one in metrics) + field(3, 7),
    }


def json_schema() -> dict[str, bytes]:
    value = {"id": 1, "name": "é", "kind": [1], "list": [1, "a", {"id": 2}], "either": 1.5, "x-a": [{"id": 3}]}
    schema = {
        "$defs": {"a": {"$dynamicAnchor": "a", "items": {"$ref": "#/$defs/a"}, "pattern": "^\\w+$", "multipleOf": 2}},
        "allOf": [{"properties": {"id": {"$dynamicRef": "#a"}}}, {"additionalProperties": {"minItems": 1}}],
    }
    text = json.dumps(value).encode()
    return {"json-valid": text, "schema-references": json.dumps(schema).encode() + b"\n" + text}


def main() -> None:
    folder = Path(__file__).parent / "Corpus/payloads"
    folder.mkdir(exist_ok=True)
    for name, payload in (self_describing() | protobuf() | json_schema()).items():
        (folder / name).write_bytes(bytes([READERS.index(name.split("-")[0])]) + payload)


if __name__ == "__main__":
    main()
