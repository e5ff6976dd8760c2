"""The manual page and the completions that `make install` and the Debian package bring."""

import os
import shutil
import subprocess

import pytest

from support.broker import ROOT, binary, run_sluice


@pytest.fixture(scope="module")
def share(tmp_path_factory):
    prefix = tmp_path_factory.mktemp("prefix")
    subprocess.run([ROOT / "scripts/install-help.sh", binary(), prefix], check=True, timeout=120)
    return prefix / "share"


def test_the_manual_page_has_every_ctl_command_and_no_warning(share):
    shown = subprocess.run(
        ["man", "--warnings", "--local-file", share / "man/man1/sluice.1.gz"],
        env=os.environ | {"LC_ALL": "C.UTF-8", "MANWIDTH": "200"},
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert (shown.returncode, shown.stderr) == (0, "")
    commands = [line.split("#")[0].strip() for line in run_sluice("ctl", "help").stdout.splitlines()]
    assert "cluster join" in commands
    assert [name for name in commands if f"sluice ctl {name}" not in shown.stdout] == []
    assert "--strict" in shown.stdout


@pytest.mark.parametrize(
    ("line", "completed"), [("sluice rules sch", "schema"), ("sluice rules check --str", "--strict")]
)
def test_bash_completes_commands_and_options(share, line, completed):
    script = """
        source "$1"
        COMP_LINE=$2 COMP_POINT=${#2} COMP_WORDS=($2)
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _sluice sluice "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
        echo "${COMPREPLY[@]}"
    """
    command = ["bash", "-c", script, "bash", share / "bash-completion/completions/sluice", line]
    assert subprocess.check_output(command, text=True, timeout=60).split() == [completed]


def test_make_uninstall_removes_them(share, tmp_path):
    shutil.copytree(share, tmp_path / "share")
    assert len([path for path in tmp_path.rglob("*") if path.is_file()]) == 4
    subprocess.run(["make", "--silent", "-C", ROOT, "uninstall", f"PREFIX={tmp_path}"], check=True, timeout=60)
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []
