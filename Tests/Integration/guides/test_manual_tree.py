"""The manual's page tree follows the table of documents in each README."""

import re
import subprocess

from support.broker import ROOT

TABLES = """# Sluice

| Figure | Source |
| --- | --- |
| 35 µs | [b](docs/b.md) |

| Subject | Pages |
| --- | --- |
| First | [one](docs/a.md), [outside](LICENSE), [`two`](docs/c.md#c) |
| Project | [License](LICENSE) |
"""
PAGES = ["docs/a.md", "docs/a.zh-CN.md", "docs/b.md", "docs/c.md"]


def convert(folder, english: str, chinese: str) -> subprocess.CompletedProcess:
    (folder / "docs").mkdir()
    files = {"README.md": english, "README.zh-CN.md": chinese} | {page: "# Title\n" for page in PAGES}
    for name, text in files.items():
        (folder / name).write_text(text)
    command = ["perl", ROOT / "Plugins/EmbedDashboard/manual.pl", folder, *files]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True)


def test_the_tree_has_the_tables_groups_and_prefers_translations(tmp_path):
    result = convert(tmp_path, TABLES + "| Second | [b](docs/b.md) |\n", TABLES + "| 其他 | [乙](docs/b.md) |\n")
    assert (result.returncode, result.stderr) == (0, "")
    groups = re.findall(r"<details.*?</details>", (tmp_path / "docs/a.zh-CN.html").read_text(), re.DOTALL)
    assert [group.splitlines()[:-1] for group in groups] == [
        [
            "<details open><summary>First</summary>",
            '<a href="../docs/a.zh-CN.html" aria-current="page">One</a>',
            '<a href="../docs/c.html" hreflang="en">two</a>',
        ],
        ["<details><summary>其他</summary>", '<a href="../docs/b.html" hreflang="en">乙</a>'],
    ]


def test_a_page_in_no_group_fails_the_build(tmp_path):
    result = convert(tmp_path, TABLES + "| Second | [b](docs/b.md) |\n", TABLES)
    assert result.returncode != 0
    assert result.stderr == (
        "error: docs/b.md is in no group of the manual. Link to it in the table of documents in README.zh-CN.md.\n"
    )
