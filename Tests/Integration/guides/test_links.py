"""Every link resolves: in the repository's Markdown, in the embedded manual, and from the dashboard's screens."""

import contextlib
import functools
import re
import subprocess
from urllib.parse import urldefrag, urljoin

import pytest

from support.api import brokers, serve
from support.broker import ROOT
from support.markdown import MARKDOWN, converted, github_anchors, links

MANUAL = [*ROOT.glob("README*.md"), *ROOT.glob("docs/guide/*.md"), *ROOT.glob("docs/reference/*.md")]


def resolves(file, anchor: str) -> bool:
    return file.exists() and (not anchor or file.suffix != ".md" or anchor in github_anchors(converted(file.resolve())))


def served_as(path) -> str:
    return "/manual/" + str(path.relative_to(ROOT).with_suffix(".html")).replace("README", "index")


@pytest.fixture(scope="module")
def fetch():
    """Gives the status, the headers and the text of a path, without a login."""
    with brokers() as start:
        api = serve(start).api.using(None)
        with contextlib.closing(api.connect()) as connection:

            @functools.cache
            def get(path):
                response = api.send(connection, "GET", path)
                return response.status, response.headers, response.read().decode()

            yield get


def test_every_link_of_the_markdown_files_resolves():
    found = [(path, *urldefrag(link)) for path in MARKDOWN for link in links(converted(path))]
    assert len(found) > 500
    broken = [
        f"{path.relative_to(ROOT)}: {target}#{anchor}"
        for path, target, anchor in found
        if not resolves(path.parent / target if target else path, anchor)
    ]
    assert not broken, "\n".join(broken)


def test_every_screen_has_a_page_of_the_manual():
    source = (ROOT / "Dashboard/core/manual.js").read_text()
    entries = re.findall(r'^  \["(.*?)", "([\w/-]+)#?(.*)"\],$', source, re.MULTILINE)
    screens = re.findall(r'^  \["(.*?)", \[', (ROOT / "Dashboard/app.js").read_text(), re.MULTILINE)
    assert "rules" in screens
    assert set(screens) - {screen for screen, _, _ in entries} == set()
    for screen, path, anchor in entries:
        file = ROOT / f"docs/{path}.md"
        assert file in MANUAL and resolves(file, anchor), screen


def test_the_embedded_manual_has_every_page_and_no_dead_link(fetch):
    paths = [served_as(path) for path in MANUAL]
    assert {f"/manual/{name}" for name in re.findall(r'"(.*?)"', fetch("/manual/pages.js")[2])} == set(paths)
    for path in paths:
        status, headers, page = fetch(path)
        assert (status, headers["Content-Security-Policy"]) == (200, fetch("/")[1]["Content-Security-Policy"]), path
        assert re.findall(r'<h[1-6] id="(.*?)"', page) == github_anchors(page), path
        for link in links(page):
            target, anchor = urldefrag(urljoin(path, link))
            assert not link.startswith("/"), f"{path}: {link} breaks below a sub-path"
            assert fetch(target)[0] == 200, f"{path}: {link}"
            assert not anchor or f' id="{anchor}"' in fetch(target)[2], f"{path}: {link}"


def test_the_manual_begins_with_the_readme(fetch):
    assert fetch("/manual/")[2] == fetch("/manual/index.html")[2]
    assert (fetch("/manual")[0], fetch("/manual")[1]["Location"]) == (308, "manual/")
    assert fetch("/manual/docs/")[0] == 404


def test_a_page_gets_anchors_and_loses_raw_html(tmp_path):
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/a.md").write_text("# A\n")
    (tmp_path / "docs/a.zh-CN.md").write_text(
        "# 概念：`a<b` & C\n## 重复\n## 重复\n<script>alert(1)</script>\n\n"
        "[一](a.md#a) [二](../x/y.md) [三](javascript:x)\n"
    )
    script = ROOT / "Plugins/EmbedDashboard/manual.pl"
    subprocess.run(["perl", script, tmp_path, "docs/a.md", "docs/a.zh-CN.md"], cwd=tmp_path, check=True)
    page = (tmp_path / "docs/a.zh-CN.html").read_text()
    assert re.findall(r' id="(.*?)"', page) == ["概念ab--c", "重复", "重复-1"]
    assert '<html lang="zh-CN">' in page and '<a href="../docs/a.html">English</a>' in page
    assert '<a href="../docs/a.html#a">一</a> 二<small class="muted">（见源代码中的 x/y.md）</small>' in page
    assert "alert" not in page and "javascript" not in page
