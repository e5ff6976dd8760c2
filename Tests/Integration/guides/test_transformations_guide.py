"""The files of docs/guide/transformations.md pass their tests."""

import re

from support.broker import ROOT, run_sluice

PAGE = (ROOT / "docs/guide/transformations.md").read_text()


def test_the_files_pass_their_tests_without_a_warning(tmp_path):
    files = dict(re.findall(r"`rules/([\w.]+)`[^`]*?```yaml\n(.*?)```", PAGE, re.S))
    assert len(files) == PAGE.count("```yaml")
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert "6 passed, 0 failed" in run_sluice("rules", "test", str(tmp_path)).stdout
    assert "4 transformations in 3 files: no errors\n" in run_sluice("rules", "check", str(tmp_path)).stdout
