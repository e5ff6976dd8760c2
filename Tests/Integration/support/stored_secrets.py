"""The values of ${secret:NAME}."""

import subprocess

from support.broker import Sluice


def set_secret(node: Sluice, name: str, value: str, *more: str, code: int = 0) -> str:
    """Runs `sluice ctl secrets set`, and returns its output."""
    command = [node.program, "ctl", "--config", str(node.config), "secrets", "set", name, *more]
    result = subprocess.run(command, input=value, text=True, capture_output=True, env=node.environment, timeout=60)
    output = result.stdout + result.stderr
    assert result.returncode == code, output
    assert not value.strip() or value.strip() not in output
    return output
