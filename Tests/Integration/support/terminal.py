"""Commands on a pseudo-terminal."""

import contextlib
import fcntl
import os
import re
import struct
import subprocess
import termios


def open_terminal(columns: int) -> tuple[int, int]:
    """The end that reads, and the one for a command."""
    reader, terminal = os.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", 50, columns, 0, 0))
    return reader, terminal


def on_terminal(node, *arguments: str, columns=200, **variables: str) -> str:
    """What `sluice ctl` shows there, on standard output and error."""
    reader, terminal = open_terminal(columns)
    command = [node.program, "ctl", "--config", str(node.config), *arguments]
    with subprocess.Popen(command, stdout=terminal, stderr=terminal, env=node.environment | variables) as process:
        os.close(terminal)
        shown = b""
        # Reading fails once the command has closed its end.
        with open(reader, "rb", buffering=0) as output, contextlib.suppress(OSError):
            while part := output.read(65536):
                shown += part
    assert process.returncode == 0, shown
    return shown.decode().replace("\r\n", "\n")


def table_rows(text: str) -> list[dict[str, str]]:
    """Returns the rows of a list's table by column title. Cells must not contain two spaces in a row."""
    titles, *rows = (re.split(" {2,}", line.strip()) for line in text.splitlines())
    return [dict(zip(titles, row, strict=False)) for row in rows]
