"""The dashboard's texts, read from its source."""

import ast
import re

from support.broker import ROOT

FOLDER = ROOT / "Dashboard"
STRING = r""""(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'"""
ENTRY = re.compile(rf"^  ({STRING}|\w+):\s+({STRING}),$", re.MULTILINE)
CALL = re.compile(rf"(?<![\w.])(?<!function )t\(\s*({STRING})?")
PLACEHOLDER = re.compile(r"\{(\w+)\}")


def literal(source: str) -> str:
    return ast.literal_eval(source) if source[0] in "\"'" else source


ENTRIES = [
    (literal(key), literal(text))
    for path in sorted((FOLDER / "locales/zh").glob("*.js"))
    for key, text in ENTRY.findall(path.read_text())
]
CHINESE = dict(ENTRIES)


def used_texts() -> set[str]:
    texts = set()
    for path in FOLDER.rglob("*.js"):
        for argument in CALL.findall(path.read_text()):
            assert argument, f"{path}: the first argument of t() must be a literal"
            texts.add(literal(argument))
    return texts


def translate(language: str, text: str, **values) -> str:
    """What `t` of core/i18n.js returns."""
    forms = (text if language == "en" else CHINESE[text]).split("|")
    return PLACEHOLDER.sub(lambda match: str(values[match[1]]), forms[0 if values.get("n") == 1 else -1])
