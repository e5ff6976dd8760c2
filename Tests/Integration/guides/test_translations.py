"""Each X.zh-CN.md has the code, the headings and the links of X.md, so that the two cannot drift apart."""

import re
from collections import Counter
from pathlib import Path
from urllib.parse import urldefrag

import pytest

from support.broker import ROOT
from support.markdown import MARKDOWN, converted, github_anchors, links

SUFFIX = ".zh-CN.md"
TRANSLATIONS = sorted(path for path in MARKDOWN if path.name.endswith(SUFFIX))
each_translation = pytest.mark.parametrize("chinese", TRANSLATIONS, ids=lambda path: path.name)


def english(path: Path) -> Path:
    return path.with_name(path.name.replace(SUFFIX, ".md"))


def code_without_comments(path: Path) -> list[str]:
    blocks = re.findall(r"<pre>(.*?)</pre>", converted(path), re.S)
    return [re.sub(r"(?:^| +|(?<=>))# .*", "", block, flags=re.M) for block in blocks]


def targets(path: Path) -> Counter:
    """Each link's English file. A heading counts by its position, since a translation has other anchors."""
    found = Counter(re.findall(r'href="(\w+:[^"]*)"', converted(path)))
    for target, anchor in map(urldefrag, links(converted(path))):
        file = (path.parent / target).resolve() if target else path
        anchors = github_anchors(converted(file)) if anchor and file.suffix == ".md" else []
        found[str(english(file).relative_to(ROOT)), anchors.index(anchor) if anchor in anchors else anchor] += 1
    return found


def test_the_translations_are_found():
    assert {"README.zh-CN.md", "concepts.zh-CN.md"} <= {path.name for path in TRANSLATIONS}


@each_translation
def test_the_languages_link_to_each_other_under_the_title(chinese):
    assert english(chinese).read_text().splitlines()[2] == f"English | [简体中文]({chinese.name})"
    assert chinese.read_text().splitlines()[2] == f"[English]({english(chinese).name}) | 简体中文"


@each_translation
def test_the_code_blocks_are_the_same(chinese):
    assert code_without_comments(chinese) == code_without_comments(english(chinese))


@each_translation
def test_the_headings_have_the_same_levels(chinese):
    assert re.findall(r"<h\d", converted(chinese)) == re.findall(r"<h\d", converted(english(chinese)))


@each_translation
def test_the_links_have_the_same_targets(chinese):
    assert targets(chinese) == targets(english(chinese))
