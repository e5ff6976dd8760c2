"""`sluice rules schema` and `sluice config schema`, judged by check-jsonschema."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from support.broker import ROOT, binary, run_sluice

RULE_ROOTS = {"version", "vars", "defaults", "connectors", "actions", "webhooks", "archive", "test_defaults"}
RULE_ROOTS |= {"schema_registry", "payloads", "schema_validation"}
# Its examples are wrong on purpose.
DIAGNOSTICS = ROOT / "docs/reference/diagnostics.md"

FILES = {
    "rules": [*ROOT.glob("rules/*.yaml"), *ROOT.glob("packaging/*/rules/*.yaml")],
    "config": [ROOT / "sluice.yaml", *ROOT.glob("packaging/*/sluice.yaml")],
}

UNUSUAL = {
    "rules": [
        "x-anchors: {a: 1}\nrules: {r: {sql: s, x-note: 1, enabled: '${env:ON}', max_hops: '4', actions: 'http:a'}}",
        "rule_engine: {rules: {r: {sql: s, actions: [{function: console}, {console: null}]}}}",
        "actions: {webhook: {a: {fallback_actions: [{kind: reference, type: file, name: f}], order: CLIENT}}}",
        "archive: {a: {path: a.jsonl, topics: a/#, sample: 0.5}}",
        "archive: {a: {on_change: {fields: [a], deadband: {a: 2%}}}, b: {on_change: {fields: a, deadband: 1}}}",
        "rules: {r: {window: {timezone: '+08:00', revise: 1d, max_values: 9}, state: {ttl: infinity}}}",
        "rules: {r: {silent: {for: payload.limit, table: t, repeat: 1h}, tests: [{inputs: [{at: 1m, forget: oven}]}]}}",
        "rules: {r: {sustained: {for: 5m, when: a, clear: b, on_missing: cancel}}}",
    ],
    "config": [
        "mqtt: {max_inflight: '${env:N}'}\nlog: {level: INFO}\ncluster:",
        "authentication: {mechanism: jwt, secret: '${file:/s}'}",
    ],
}

# A file, and the word that the complaint about it names.
MISTAKES = {
    "rules": [
        ("rulez: {}", "rulez"),
        ("rules: {r: {sqll: s}}", "sqll"),
        ("rules: {r: {max_hops: 65}}", "65"),
        ("rules: {r: {enable: maybe}}", "maybe"),
        ("rules: {r: {actions: [{webhook: {url: u, retry: {intial: 1s}}}]}}", "intial"),
        ("rules: {r: {actions: [{function: republish, args: {topik: t}}]}}", "topik"),
        ("rules: {r: {tests: [{expect: {mached: true}}]}}", "mached"),
        ("actions: {http: {a: {order: clint}}}", "clint"),
        ("actions: {http: {a: {dead_letter: {republsh: {}}}}}", "republsh"),
        ("schema_registry: {schemas: {s: {type: avro, file: f}}}", "avro"),
        ("payloads: {p: {topics: t, fromat: cbor}}", "fromat"),
        ("schema_validation: {validations: [{name: v, checks: [{type: sql, sqk: s}]}]}", "sqk"),
        ("defaults: {connectors: {http: {pool: 1}}}", "pool"),
        ("webhooks: {w: {triger: t}}", "triger"),
        ("archive: {a: {retention: {max_aeg: 1d}}}", "max_aeg"),
    ],
    "config": [
        ("nodes: {}", "nodes"),
        ("listeners: {tcp: {default: {bnd: 1883}}}", "bnd"),
        ("mqtt: {max_inflight: many}", "many"),
        ("log: {level: loud}", "loud"),
        # A key of another kind of authenticator.
        ("authentication: [{mechanism: jwt, bootstrap_file: f}]", "bootstrap_file"),
        ("authorization: {sources: [{type: file, pth: f}]}", "pth"),
    ],
}


def kind_of(example: str) -> str | None:
    """Which schema an example is for; None for the files of other programs and for access lists."""
    document = next(yaml.safe_load_all(example))
    rules = document.get("rules", {})
    if {"kind", "scrape_configs", "jobs", "services"} & set(document) or isinstance(rules, list):
        return None
    is_rule_file = RULE_ROOTS & set(document) or any(isinstance(rule, dict) for rule in rules.values())
    return "rules" if is_rule_file else "config"


def documented(kind: str) -> dict[str, str]:
    """The manual's examples of one kind, by a name that tells their place."""
    examples = {}
    for page in {*ROOT.glob("README*.md"), *ROOT.glob("docs/**/*.md")} - {DIAGNOSTICS}:
        text = page.read_text()
        for block in re.finditer(r"```ya?ml\n(.*?)```", text, re.S):
            if kind_of(block[1]) == kind:
                line = text.count("\n", 0, block.start()) + 1
                examples[f"{page.parent.name}-{page.stem}-{line}"] = block[1]
    return examples


@pytest.mark.parametrize("kind", ["rules", "config"])
def test_the_schema_accepts_every_example_and_rejects_mistakes(kind, tmp_path):
    schema = tmp_path / "schema.json"
    schema.write_text(run_sluice(kind, "schema").stdout)
    examples = documented(kind)
    assert len(examples) >= 10
    texts = examples | {f"unusual-{number}": text for number, text in enumerate(UNUSUAL[kind])}
    texts |= {f"mistake-{word}": text for text, word in MISTAKES[kind]}
    for name, text in texts.items():
        (tmp_path / f"{name}.yaml").write_text(text)

    command = [sys.executable, "-m", "check_jsonschema", "--verbose", "--output-format", "json", "--schemafile", schema]
    result = subprocess.run(
        [*command, *FILES[kind], *tmp_path.glob("*.yaml")], capture_output=True, text=True, timeout=120
    )

    assert result.returncode == 1 and result.stdout, result.stderr
    report = json.loads(result.stdout)
    assert report["parse_errors"] == []
    complaints = {Path(error["filename"]).stem: error["message"] for error in report["errors"]}
    assert set(complaints) == {f"mistake-{word}" for _, word in MISTAKES[kind]}, result.stdout
    assert [word for _, word in MISTAKES[kind] if word not in complaints[f"mistake-{word}"]] == []


def test_the_page_of_action_keys_is_current():
    page = subprocess.check_output(
        [sys.executable, ROOT / "scripts/action-keys-page.py", binary()], text=True, timeout=120
    )
    assert page == (ROOT / "docs/reference/action-keys.md").read_text(), "run `make action-keys-page`"
