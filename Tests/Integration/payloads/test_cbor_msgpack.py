"""CBOR and MessagePack agree with Python's cbor2 and msgpack on seeded values, in both directions."""

import json
import math
import random
import struct

import cbor2
import msgpack
import pytest

from support.api import brokers
from support.mqtt import Client
from support.sizes import size
from support.waiting import wait_for

FORMATS = ["cbor", "msgpack"]
KEYS = ["a", "b", "list", "", "größe", 1, -2]
PATHS = {
    "payload.a": ["a"],
    "payload.b.a": ["b", "a"],
    'payload."1"': ["1"],
    'payload."-2".b': ["-2", "b"],
    "payload.list[1]": ["list", 0],
    "payload.list[-1].a": ["list", -1, "a"],
}
EDGES = [(1 << bits) + step for bits in (4, 5, 7, 8, 15, 16, 31, 32, 53, 63, 64) for step in (-1, 0, 1)]


def integer(choose, form):
    number = choose.choice([choose.randrange(30), choose.choice(EDGES), choose.getrandbits(choose.randrange(1, 200))])
    number *= choose.choice([1, -1])
    return number if form == "cbor" or -(1 << 63) <= number < 1 << 64 else number % (1 << 64)


def scalar(choose, form, binary):
    length = choose.choice([0, 1, 5, 23, 24, 31, 32, 255, 256])
    return choose.choice([
        None, True, False, integer(choose, form), integer(choose, form),
        choose.randrange(-2047, 2048) / 4, choose.uniform(-1, 1) * 10.0 ** choose.randrange(-300, 300),
        "".join(choose.choices("xyz é€😀\0", k=length)), "x" * length,
        b"\xff" + choose.randbytes(length) if binary else "text",
    ])


def generate(choose, form, depth=3, binary=False, keys=KEYS):
    kind = choose.choice(["map", "map", "array", "scalar"]) if depth else "scalar"
    if kind == "scalar":
        return scalar(choose, form, binary)
    if kind == "array":
        count = choose.choice([0, 1, 2, 3, 15, 16, 24] if depth == 1 else [0, 1, 2, 3])
        return [generate(choose, form, depth - 1, binary, keys) for _ in range(count)]
    names = choose.sample(keys, choose.randrange(len(keys) + 1))
    return {name: generate(choose, form, depth - 1, binary, keys) for name in names}


def dumps(choose, form, value):
    if form == "msgpack":
        return msgpack.packb(value)
    if choose.random() < 0.2:
        value = cbor2.CBORTag(choose.choice([6, 20, 1000, 55799]), value)
    return cbor2.dumps(value, canonical=choose.random() < 0.3, indefinite_containers=choose.random() < 0.3)


def loads(form, payload):
    return cbor2.loads(payload) if form == "cbor" else msgpack.unpackb(payload)


def exact(value):
    """With text keys, and with the types that Python's == ignores."""
    if isinstance(value, dict):
        return {str(key): exact(item) for key, item in value.items()}
    return [exact(item) for item in value] if isinstance(value, list) else (type(value), value)


def follow(value, steps):
    for step in steps:
        if isinstance(step, int):
            value = value[step] if isinstance(value, list) and value else None
        else:
            value = {str(key): item for key, item in value.items()}.get(step) if isinstance(value, dict) else None
    return value


def shortest_decimal(bits):
    packed = struct.pack(">I", bits)
    (wide,) = struct.unpack(">f", packed)
    decimals = (float(f"{wide:.{digits}e}") for digits in range(9))
    return next(decimal for decimal in decimals if struct.pack(">f", decimal) == packed)


def rules():
    def rule(select, topic, template):
        return {"sql": f'SELECT {select} FROM "{topic}"', "undefined_as": "null",
                "actions": [{"republish": {"topic": "out", "payload": template}}]}

    paths = ", ".join(f"{path} AS p{index}" for index, path in enumerate(PATHS))
    entries = {}
    for form in FORMATS:
        entries[f"{form}-whole"] = rule("json_decode(payload) AS v", f"{form}/whole", "${.}")
        entries[f"{form}-paths"] = rule(paths, f"{form}/paths", "${.}")
        entries[f"{form}-again"] = rule(f"{form}_encode(json_decode(payload)) AS v", f"{form}/again", "${v}")
        entries[f"{form}-encode"] = rule(f"{form}_encode(json_decode(payload)) AS v", f"json/{form}", "${v}")
    payloads = {form: {"topics": f"{form}/#", "format": form} for form in FORMATS}
    payloads["texts"] = {"topics": "texts/#", "format": "cbor", "integer_keys": False}
    commands = [{"republish": {"topic": f"{root}/command", "payload": "${payload}"}} for root in ("cbor", "texts")]
    entries["commands"] = {"sql": 'SELECT payload FROM "command"', "actions": commands}
    return json.dumps({"version": 1, "payloads": payloads, "rules": entries})


@pytest.fixture(scope="module")
def broker():
    with brokers() as start:
        yield start(rules={"rules.yaml": rules()})


@pytest.fixture
def through(broker):
    """Publishes payloads, and gives what the topic's rule makes of each."""
    with Client(broker.port, "through") as client:
        client.subscribe("out")

        def send(topic, payloads):
            for payload in payloads:
                client.publish(topic, payload)
                yield client.message().payload

        yield send


def values(form, seed, **options):
    choose = random.Random(seed)
    return choose, [generate(choose, form, **options) for _ in range(size(150, 5000))]


@pytest.mark.parametrize("form", FORMATS)
def test_decoding(through, form):
    choose, sent = values(form, 1)
    rows = through(f"{form}/whole", [dumps(choose, form, value) for value in sent])
    for value, row in zip(sent, rows, strict=True):
        assert exact(json.loads(row)["v"]) == exact(value)


@pytest.mark.parametrize("form", FORMATS)
def test_paths(through, form):
    choose, sent = values(form, 8)
    found = set()
    for value, row in zip(sent, through(f"{form}/paths", [dumps(choose, form, value) for value in sent]), strict=True):
        expected = {f"p{index}": follow(value, steps) for index, steps in enumerate(PATHS.values())}
        assert exact(json.loads(row)) == exact(expected)
        found |= {name for name, part in expected.items() if part is not None}
    assert len(found) == len(PATHS)


@pytest.mark.parametrize("form", FORMATS)
def test_encoding_is_as_short_as_pythons(through, form):
    _, sent = values(form, 3, keys=KEYS[:-2])
    payloads = through(f"json/{form}", [json.dumps(value).encode() for value in sent])
    for value, payload in zip(sent, payloads, strict=True):
        assert exact(loads(form, payload)) == exact(value)
        assert len(payload) <= len(cbor2.dumps(value, canonical=True) if form == "cbor" else msgpack.packb(value))


@pytest.mark.parametrize("form", FORMATS)
def test_byte_strings_survive_decoding_and_encoding(through, form):
    choose, sent = values(form, 4, binary=True)
    payloads = through(f"{form}/again", [dumps(choose, form, value) for value in sent])
    for value, payload in zip(sent, payloads, strict=True):
        assert exact(loads(form, payload)) == exact(value)


def test_cbor_gets_integer_keys_unless_its_declaration_forbids_them(broker, client):
    record = {-2: "valve", 0: "open", 2: 1, -(2**63): 0, "02": 0, "-0": 0, "-": 0, "2a": 0, str(2**63): 0}
    device = client(broker)
    device.subscribe("+/command")
    device.publish("command", json.dumps([record]))
    assert {each.topic: cbor2.loads(each.payload) for each in device.receive(2)} == {
        "cbor/command": [record],
        "texts/command": [{str(key): value for key, value in record.items()}],
    }


def test_short_floats(through):
    choose = random.Random(5)
    halves = [b"\xf9" + struct.pack(">H", bits) for bits in range(0, 1 << 16, size(97, 1))]
    halves = [half for half in halves if math.isfinite(cbor2.loads(half))]
    (row,) = through("cbor/whole", [b"\x9f" + b"".join(halves) + b"\xff"])
    assert json.loads(row)["v"] == [cbor2.loads(half) for half in halves]
    singles = [choose.randrange(0x7F000000) | choose.getrandbits(1) << 31 for _ in range(500)]
    for form, head, mark in (("cbor", b"\x99", b"\xfa"), ("msgpack", b"\xdc", b"\xca")):
        payload = head + struct.pack(">H", len(singles)) + b"".join(mark + struct.pack(">I", bits) for bits in singles)
        (row,) = through(f"{form}/whole", [payload])
        assert json.loads(row)["v"] == [shortest_decimal(bits) for bits in singles]


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("reader", ["whole", "paths"])
def test_a_truncated_extended_or_deep_payload_is_a_counted_error(broker, client, form, reader):
    whole = dumps(random.Random(6), form, {"a": [1, 2.5, "three"], "skipped": {"x": [1 << 40, "y" * 40]}, 1: None})
    nested, huge = (b"\x9f", b"\x9b" + b"\x7f" * 8) if form == "cbor" else (b"\x91", b"\xdd\xff\xff\xff\xff")
    payloads = [whole[:end] for end in range(len(whole))] + [whole + b"\0", nested * 100_000, huge]
    rule = f"{form}-{reader}"
    before = broker.rule(rule)
    publisher = client(broker)
    for payload in payloads:
        publisher.publish(f"{form}/{reader}", payload)
    wait_for(lambda: broker.rule(rule)["failed.exception"] == before["failed.exception"] + len(payloads), 10)
    assert broker.rule(rule)["passed"] == before["passed"]
