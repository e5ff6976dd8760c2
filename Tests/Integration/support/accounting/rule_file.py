"""Writes a scenario's rules as a rule file: as they are at first, or with every mistake repaired."""

import json
from dataclasses import dataclass
from typing import Any

from .scenario import (
    ERROR_FILE,
    FORWARD_FILE,
    Action,
    Bridge,
    File,
    Reading,
    Republish,
    Rule,
    Scenario,
    Statement,
    Webhook,
    raw_reading,
)

FIELDS = tuple(Reading.__annotations__)
SMALL_BUFFER_BYTES = 64 << 10
SMALL_BUFFER_PADDING = 2000
QUICK_BATCH = {"max_wait": "5ms"}


def version(is_repaired: bool) -> str:
    """A level of every URL, path and topic, which shows by which rule file a row was rendered."""
    return "v2" if is_repaired else "v1"


@dataclass(frozen=True)
class RuleFile:
    scenario: Scenario
    url: str
    mqtt_port: int
    is_repaired: bool

    def text(self) -> str:
        hooks: dict[str, Any] = {}
        bridges: dict[str, Any] = {}
        files = {name: {"path": f"{name}.jsonl", "batch": QUICK_BATCH} for name in ("errors", "forwarded")}
        for rule in self.scenario.rules:
            for action in rule.actions:
                if isinstance(action.target, Webhook):
                    hooks[action.target.name] = self.webhook(action.target, row_prefix(rule))
                elif isinstance(action.target, File):
                    files[action.target.name] = self.file(action.target, row_prefix(rule))
                elif isinstance(action.target, Bridge):
                    bridges[action.target.name] = self.bridge(action.target, row_prefix(rule))
        document = {
            "version": 1,
            "archive": {"flow": {"trigger": ["in/#", "hop/#"], "events": False, "batch": QUICK_BATCH}},
            "connectors": {
                "http": {"receiver": {"url": self.url}},
                "mqtt": {"broker": {"server": f"127.0.0.1:{self.mqtt_port}", "proto_ver": "v5"}},
            },
            "actions": {"http": hooks, "file": files, "mqtt": bridges},
            "rules": {rule.id: self.rule(rule) for rule in self.scenario.rules},
        }
        return json.dumps(document, indent=1)

    def rule(self, rule: Rule) -> dict[str, Any]:
        keys: dict[str, Any] = {"sql": self.sql(rule), "actions": [self.action(a, rule) for a in rule.actions]}
        if rule.gate == "suppress":
            keys["suppress"] = {"key": "${device}", "for": "1d"}
        if rule.gate == "on_change":
            keys["on_change"] = {"fields": ["mark"], "key": "${device}"}
        if rule.gate:
            # The model has no stored state.
            keys["state"] = {"scope": "node"}
        if rule.has_on_error:
            keys["on_error"] = f"dead_letter:{ERROR_FILE}"
        return keys

    def sql(self, rule: Rule) -> str:
        name = f"'{rule.id}' AS rule"
        source = f'FROM "{rule.prefix}/#"'
        match rule.statement:
            case Statement.SELECT:
                return f"SELECT {name}, {self.fields(rule, 'payload')} {source} WHERE level >= {rule.min_level}"
            case Statement.FOREACH:
                fields = self.fields(rule, "item")
                return f"FOREACH payload.items DO {name}, {fields} INCASE item.level >= {rule.min_level} {source}"
            case Statement.FOREACH_WITHOUT_DO:
                return f"FOREACH {name}, payload.items AS item INCASE item.level >= {rule.min_level} {source}"
            case Statement.RAW:
                constants = [f"{value!r} AS {key}" for key, value in raw_reading("", "").items() if value]
                return f"SELECT {name}, topic AS uid, base64_encode(payload) AS note, {', '.join(constants)} {source}"

    def fields(self, rule: Rule, source: str) -> str:
        fields = [f"{source}.{field} AS {field}" for field in FIELDS]
        if rule.has_arithmetic and self.is_repaired:
            fields.append(f"CASE WHEN is_num({source}.value) THEN {source}.value * 2 ELSE 0 END AS twice")
        elif rule.has_arithmetic:
            fields.append(f"{source}.value * 2 AS twice")
        return ", ".join(fields)

    def action(self, action: Action, rule: Rule) -> dict[str, Any]:
        row = row_prefix(rule)
        target = action.target
        keys: dict[str, Any] = {"use": target.id}
        if isinstance(target, Republish):
            topic = f"{target.prefix}/{version(self.is_repaired)}/${{{row}uid}}/{self.tag(row)}"
            keys = {"republish": {"topic": topic, "payload": json_template(row), "qos": target.qos}}
        if action.min_weight is not None:
            guard = f"is_str({row}weight) OR " if self.is_repaired else ""
            keys["when"] = f"{guard}{row}weight >= {action.min_weight}"
        if action.has_on_error:
            keys["on_error"] = f"dead_letter:{ERROR_FILE}"
        return keys

    def webhook(self, hook: Webhook, row: str) -> dict[str, Any]:
        body = {"rule": "${rule}"} | {field: f"${{{row}{field}}}" for field in FIELDS}
        parameters: dict[str, Any] = {"path": f"/{hook.name}/{version(self.is_repaired)}", "body": body}
        keys: dict[str, Any] = {
            "connector": "receiver",
            "parameters": parameters,
            "order": hook.order,
            "batch": {"max_messages": hook.batch, "max_wait": "10ms" if hook.batch > 1 else "0"},
            "retry": {"initial": "2ms", "max": "10ms", "max_attempts": hook.max_attempts or "unlimited"},
            "circuit_breaker": {"open_for": "20ms"},
        }
        if hook.tag_in == "path":
            parameters["path"] += f"/{self.tag(row)}"
        if hook.tag_in == "header":
            parameters["headers"] = {"x-tag": f"<{self.tag(row)}>"}
        if hook.on_full:
            keys["buffer"] = {"max_bytes": f"{SMALL_BUFFER_BYTES >> 10}KB", "on_full": hook.on_full}
            body["padding"] = "p" * SMALL_BUFFER_PADDING
        if hook.dead_letter == "file":
            keys["dead_letter"] = FORWARD_FILE
        if hook.dead_letter == "republish":
            keys["dead_letter"] = {"republish": {"topic": f"dead/{hook.name}", "payload": "${.}", "qos": 1}}
        return keys

    def file(self, file: File, row: str) -> dict[str, Any]:
        folder = f"/{self.tag(row)}" if file.tag_in == "path" else ""
        return {
            "path": f"rows/{file.name}/{version(self.is_repaired)}{folder}/rows.jsonl",
            "template": json_template(row) + (self.tag(row) if file.tag_in == "line" else ""),
            "buffer": {"mode": file.buffer},
            "batch": QUICK_BATCH,
        }

    def bridge(self, bridge: Bridge, row: str) -> dict[str, Any]:
        topic = f"bridged/{bridge.name}/{version(self.is_repaired)}/{self.tag(row)}"
        return {"connector": "broker", "parameters": {"topic": topic, "payload": json_template(row)}}

    def tag(self, row: str) -> str:
        """The repair uses the device, which is always harmless, in place of the tag."""
        return f"${{{row}device}}" if self.is_repaired else f"${{{row}tag}}"


def row_prefix(rule: Rule) -> str:
    return "item." if rule.statement is Statement.FOREACH_WITHOUT_DO else ""


def json_template(row: str) -> str:
    members = ",".join(f'"{field}":${{json:{row}{field}}}' for field in FIELDS)
    return f'{{"rule":${{json:rule}},{members}}}'
