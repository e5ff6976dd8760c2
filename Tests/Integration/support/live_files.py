"""Reads a folder in which a running broker renames and deletes files."""

import contextlib
import glob
from pathlib import Path


def matching(folder: Path, pattern: str) -> list[Path]:
    """Sorted. `Path.glob` would fail when a directory is deleted meanwhile."""
    return sorted(folder / name for name in glob.glob(pattern, root_dir=folder, recursive=True, include_hidden=True))


def stored_bytes(folder: Path) -> bytes:
    """The contents of all its files."""
    while True:
        # A file that is gone may have another name by now.
        with contextlib.suppress(FileNotFoundError):
            return b"".join(path.read_bytes() for path in matching(folder, "**/*") if path.is_file())
