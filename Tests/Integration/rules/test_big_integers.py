"""Integers beyond 64 bits give Python's results."""

import json
import operator
import random

from support.broker import run_sluice


def quotient(a, b):
    return abs(a) // abs(b) * (1 if (a < 0) == (b < 0) else -1)


BINARY = {
    "{} + {}": operator.add, "{} - {}": operator.sub, "{} * {}": operator.mul, "{} div {}": quotient,
    "{} mod {}": lambda a, b: a - quotient(a, b) * b, "{} < {}": operator.lt, "{} = {}": operator.eq,
    "bitand({}, {})": operator.and_, "bitor({}, {})": operator.or_, "bitxor({}, {})": operator.xor,
}
UNARY = {
    "abs({})": abs, "bitnot({})": operator.invert, "-{}": operator.neg, "bitsl({}, 1)": lambda a: a << 1,
    "bitsl({}, 70)": lambda a: a << 70, "bitsr({}, 3)": lambda a: a >> 3, "bitsr({}, 200)": lambda a: a >> 200,
    "int({} * 1.0)": lambda a: int(float(a)), "round({} * 1.0)": lambda a: int(float(a)),
    "{0} < {0} * 1.0": lambda a: a < float(a), "{0} > 0.5": lambda a: a > 0.5,
    "sprintf('~.16b', {})": lambda a: f"{a:x}",
}


def test_operations_agree_with_python():
    choose = random.Random(64)
    edges = [(1 << bits) + step for bits in (53, 62, 63, 64, 128) for step in (-1, 0, 1)]
    magnitudes = [1, *edges, *(choose.getrandbits(bits) | 1 for bits in (65, 127, 129, 300, 900))]
    numbers = [sign * magnitude for magnitude in magnitudes for sign in (1, -1)]
    columns = [(text.format(f"payload.n{a}"), result(numbers[a])) for a in range(len(numbers))
               for text, result in UNARY.items()]
    for _ in range(100):
        a, b = choose.randrange(len(numbers)), choose.randrange(len(numbers))
        columns += [(text.format(f"payload.n{a}", f"payload.n{b}"), result(numbers[a], numbers[b]))
                    for text, result in BINARY.items()]
    payload = json.dumps({f"n{index}": number for index, number in enumerate(numbers)})
    for start in range(0, len(columns), 200):
        part = columns[start:start + 200]
        select = ", ".join(f"{text} AS c{index}" for index, (text, _) in enumerate(part))
        shown = run_sluice("rules", "try", f'SELECT {select} FROM "#"', "--payload", payload, "--json")
        (row,) = json.loads(shown.stdout)["rows"]
        assert [(text, row[f"c{index}"]) for index, (text, _) in enumerate(part)] == part
