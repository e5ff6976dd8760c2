"""Markdown for the generated pages."""

import re


def prose(text: str) -> str:
    """One line of Markdown that shows the text as it is, except for its code spans."""
    parts = " ".join(text.split()).split("`")
    parts[::2] = [re.sub(r"([<*$\[])", r"\\\1", part) for part in parts[::2]]
    return "`".join(parts)


def table(titles: list[str], rows: list[list[str]]) -> str:
    lines = [titles, ["---"] * len(titles), *rows]
    return "".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |\n" for line in lines)
