"""What `rules check` and `rules test` say about an influxdb action."""

import re

from support.broker import run_sluice, to_yaml

# The mistake begins at "‸".
MISTAKES = {
    "m,t‸ f=1": 'needs "=" after the tag key',
    "m f=‸${payload.a[1]}": "not a placeholder",
    "m f=‸${payload.n}u": "InfluxDB 1 refuses unsigned",
    "m f=‸${payload.n}.0": "stored as a string",
}


def check(tmp_path, text):
    (tmp_path / "r.yaml").write_text(text)
    result = run_sluice("rules", "check", tmp_path / "r.yaml", check=False)
    assert result.returncode == 1
    return result.stdout + result.stderr


def test_a_mistake_in_write_syntax_is_reported_at_its_place(tmp_path):
    text = "version: 1\nconnectors: {influxdb: {c: {parameters: {database: d}}}}\nactions:\n  influxdb:\n"
    places = []
    for number, line in enumerate(MISTAKES):
        text += f"    a{number}:\n      connector: c\n      parameters:\n        write_syntax: |\n          first f=1\n"
        places.append(f"r.yaml:{text.count(chr(10)) + 1}:{11 + line.index('‸')}:")
        text += f"          {line.replace('‸', '')}\n"
    output = check(tmp_path, text)
    for place, message in zip(places, MISTAKES.values(), strict=True):
        assert re.search(f"{re.escape(place)}.*{re.escape(message)}", output), (place, message, output)


def test_a_connector_has_the_keys_of_one_version(tmp_path):
    connectors = {
        'needs the key "database"': {"parameters": {"username": "u"}},
        'needs the key "token"': {"parameters": {"bucket": "b", "org": "o"}},
        'has no key "org"': {"parameters": {"influxdb_type": "influxdb_api_v1", "database": "d", "org": "o"}},
        "the token has a line break": {"parameters": {"bucket": "b", "org": "o", "token": "a\r\nHost: b"}},
        "without credentials or a query": {"server": "http://u:p@db", "parameters": {"database": "d"}},
    }
    named = {f"c{number}": keys for number, keys in enumerate(connectors.values())}
    output = check(tmp_path, to_yaml({"version": 1, "connectors": {"influxdb": named}}))
    assert [message for message in connectors if message not in output] == []


def test_an_inline_test_compares_the_lines(tmp_path):
    (tmp_path / "r.yaml").write_text(r"""
version: 1
rules:
  r:
    sql: SELECT * FROM "t"
    actions:
      - influxdb:
          database: iot
          write_syntax: |
            a,site=${payload.site} n=${payload.n}i ${payload.t}
            b note=${payload.note} ${payload.t}
    tests:
      - name: two points
        input: {topic: t, payload: {site: "hall 1", n: 2.0, note: "x\ny", t: 5}}
        expect:
          records:
            - lines: ['a,site=hall\ 1 n=2i 5000000', "b note=\"x\ny\" 5000000"]
""")
    assert "1 passed" in run_sluice("rules", "test", tmp_path / "r.yaml").stdout
