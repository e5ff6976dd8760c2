"""`sudo sluice start` in the data directory of a service."""

import os

import pytest

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
OWNER = 12345


def test_root_leaves_the_files_to_the_user_who_ran_the_node(sluice):
    node = sluice({"durability": "process"}, run=False)
    node.wrapper = ["env"]
    node.data.mkdir()
    (node.data / "sluice.lock").touch(0o600)
    for path in (node.data, node.data / "sluice.lock"):
        os.chown(path, OWNER, OWNER)
    node.start()
    node.wait_for_output("runs as root in another user's data directory")
    node.ctl("users", "add", "ann", "secret")
    outside = node.folder / "outside"
    outside.mkdir()
    for name in ("file", "shared", "moved"):
        (outside / name).touch()
    os.utime(outside / "moved", (0, 0))
    (node.data / "link").symlink_to(outside)
    (node.data / "shared").hardlink_to(outside / "shared")
    (outside / "moved").rename(node.data / "moved")
    node.terminate()
    assert "still belong to root" in node.output
    for name in ("link", "shared", "moved"):
        assert (node.data / name).lstat().st_uid == 0
        (node.data / name).unlink()
    assert {path.stat().st_uid for path in [node.data / "users.json", *node.data.rglob("*")]} == {OWNER}
    assert outside.stat().st_uid == (outside / "file").stat().st_uid == 0


def test_a_lock_of_another_user_gains_nothing_in_a_directory_of_root(sluice):
    node = sluice(run=False)
    node.wrapper = ["env"]
    node.data.mkdir()
    lock = node.data / "sluice.lock"
    lock.touch(0o600)
    os.chown(lock, OWNER, OWNER)
    node.start().terminate()
    assert {path.stat().st_uid for path in node.data.rglob("*") if path != lock} == {0}
    assert "runs as root" not in node.output


def test_a_volume_of_another_user_stays_as_it_is_for_a_node_that_always_runs_as_root(sluice):
    node = sluice(run=False)
    node.wrapper = ["env"]
    node.data.mkdir()
    os.chown(node.data, OWNER, OWNER)
    node.start().terminate()
    assert {path.stat().st_uid for path in node.data.rglob("*")} == {0} and "runs as root" not in node.output
