"""The short and the full form of a test. `SOAK=1` selects the full one."""

import os

SOAK = os.environ.get("SOAK", "0") not in ("", "0")


def size(short: int, full: int, variable: str | None = None) -> int:
    """A count of rounds, messages or clients. The environment variable of that name overrides both forms."""
    if variable and os.environ.get(variable):
        return int(os.environ[variable])
    return full if SOAK else short
