"""The repository's Markdown, read as GitHub reads it."""

import functools
import html
import re
import subprocess
from collections import Counter
from urllib.parse import unquote

from .broker import ROOT

MARKDOWN = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/**/*.md")]


@functools.cache
def converted(path) -> str:
    return subprocess.run(["cmark-gfm", "-e", "table", path], check=True, capture_output=True, text=True).stdout


def links(page: str) -> list[str]:
    """Those without a scheme."""
    found = re.findall(r'<\w+ [^>]*?\b(?:href|src)="([^"]*)"', page)
    return [unquote(html.unescape(link)) for link in found if not re.match(r"\w+:", link)]


def github_anchors(page: str) -> list[str]:
    seen, anchors = Counter(), []
    for heading in re.findall(r"<h[1-6][^>]*>(.*?)</h[1-6]>", page, re.DOTALL):
        name = re.sub(r"[^\w -]", "", html.unescape(re.sub("<[^>]*>", "", heading)).lower()).replace(" ", "-")
        anchors.append(f"{name}-{seen[name]}" if seen[name] else name)
        seen[name] += 1
    return anchors
