"""The values of ${secret:NAME}."""

import json
import subprocess

from support.broker import Sluice, run_sluice


def set_secret(node: Sluice, name: str, value: str, *more: str, code: int = 0) -> str:
    """Runs `sluice ctl secrets set`, and returns its output."""
    command = [node.program, "ctl", "--config", str(node.config), "secrets", "set", name, *more]
    result = subprocess.run(command, input=value, text=True, capture_output=True, env=node.environment, timeout=60)
    output = result.stdout + result.stderr
    assert result.returncode == code, output
    assert not value.strip() or value.strip() not in output
    return output


def everything_shown(node: Sluice) -> list[str]:
    """All that an administrator can read of the rule `crm`, its actions and their failures."""
    commands = ["secrets list", "rules list", "rules show crm", "rules history", "actions list", "actions show crm",
                "actions deliveries crm", "actions test crm", "dlq list", "dlq show", "alarms list", "audit", "status"]
    results = [node.ctl(*command.split(), "--json", check=False) for command in commands]
    assert [result.args for result in results if result.returncode == 2] == []
    texts = [result.stdout + result.stderr for result in results]
    texts += [json.dumps(node.api.get(path)) for path in ("secrets", "rules", "actions", "webhooks", "overview")]
    bundle = node.folder / "bundle.json"
    bundle.unlink(missing_ok=True)
    run_sluice("doctor", "--config", str(node.config), "--bundle", str(bundle), check=False, env=node.environment)
    return [*texts, bundle.read_text(), node.output]
