"""The file sink's compression, retention, rotation by timer, deleted files and file modes."""

import fcntl
import gzip
import json
import os
import re
import shutil
import stat
import subprocess
import time
from pathlib import Path

import pytest

from support.waiting import wait_for

SERVICE = Path(__file__).resolve().parents[3] / "packaging" / "sluice.service"
SUFFIXES = {"gzip": ".gz", "zstd": ".zst"}
MARK = "20200102T030405Z"
DAY = 86400


def rules(path, *options, batch="{max_wait: 10ms}"):
    lines = "".join(f"      {option}\n" for option in options)
    text = f"""
version: 1
actions:
  file:
    out:
      path: "{path}"
      batch: {batch}
{lines}
rules:
  out:
    sql: SELECT payload.n as n, payload.key as key, payload.pad as pad FROM "f/#"
    actions: ["file:out"]
"""
    return {"out.yaml": text}


@pytest.fixture
def out(tmp_path):
    folder = tmp_path / "sink-output"
    folder.mkdir()
    return folder


def publish(publisher, numbers, key="a", pad=0):
    payloads = [json.dumps({"n": n, "key": key, "pad": os.urandom(pad // 2).hex()}).encode() for n in numbers]
    publisher.publish_all("f/a", payloads, qos=1)


def wait_written(broker, count):
    wait_for(lambda: broker.sink("file:out")["success"] == count, 30, f"{count} rows written")


def names(folder):
    """The files below the folder. `os.walk` tolerates directories that vanish meanwhile."""
    return sorted(os.path.relpath(f"{root}/{name}", folder) for root, _, files in os.walk(folder) for name in files)


def read(path):
    if path.suffix == ".zst":
        return subprocess.check_output(["zstd", "-dc", path], timeout=60)
    return gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()


def numbers(folder):
    return [json.loads(line)["n"] for name in names(folder) for line in read(folder / name).splitlines()]


def create(path, content=b'{"n":0}\n', age=0):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    os.utime(path, (time.time() - age,) * 2)
    return path


def wait_names(folder, expected):
    wait_for(lambda: names(folder) == sorted(expected), 30, lambda: f"{expected}, have {names(folder)}")


def wait_compressed(folder, suffix, plain=()):
    def uncompressed():
        return [name for name in names(folder) if not name.endswith(suffix)]

    wait_for(lambda: uncompressed() == list(plain), 30, lambda: f"compression, have {names(folder)}")


@pytest.mark.parametrize("format_", SUFFIXES)
def test_rotated_files_are_compressed_and_sort_in_order(sluice, client, out, format_):
    broker = sluice(rules=rules(f"{out}/x.jsonl", f"compress: {format_}", "rotate: {size: 400KB}"))
    publish(client(broker), range(300), pad=8000)
    wait_written(broker, 300)
    wait_compressed(out, SUFFIXES[format_], plain=["x.jsonl"])
    assert len(names(out)) > 4
    assert numbers(out) == list(range(300))


def test_max_files_counts_compressed_files(sluice, client, out):
    for number in (1, 2, 3):
        create(out / f"x.{MARK}.00000{number}.jsonl.gz", gzip.compress(b""))
    broker = sluice(rules=rules(f"{out}/x.jsonl", "compress: gzip", "rotate: {size: 1KB}", "retention: {max_files: 2}"))
    publish(client(broker), range(2), pad=800)
    wait_written(broker, 2)
    wait_compressed(out, ".gz", plain=["x.jsonl"])
    assert len(names(out)) == 3 and names(out)[0] == f"x.{MARK}.000003.jsonl.gz"


def test_a_dated_file_is_compressed_after_its_period_without_another_row(sluice, client, out):
    broker = sluice(rules=rules(f"{out}/%Y/%m-%d/${{key}}-%H%M%S.jsonl", "compress: zstd"))
    publish(client(broker), range(10))
    wait_written(broker, 10)
    wait_compressed(out, ".zst")
    assert sorted(numbers(out)) == list(range(10))


def test_late_rows_of_a_compressed_period_get_another_file(sluice, out):
    create(out / f"2020-01-02.{MARK}.000001.jsonl.gz", gzip.compress(b'{"n":1}\n'))
    create(out / "2020-01-02.jsonl", b'{"n":2}\n', age=60)
    sluice(rules=rules(f"{out}/%Y-%m-%d.jsonl", "compress: gzip"))
    wait_compressed(out, ".gz")
    assert numbers(out) == [1, 2]


def test_an_interrupted_compression_is_finished_at_the_next_start(sluice, out):
    # Interrupted while writing the temporary file.
    create(out / f"x.{MARK}.000001.jsonl", b'{"n":1}\n')
    create(out / f".x.{MARK}.000001.jsonl.tmp", b"\x1f\x8b")
    # Interrupted before deleting the plain file.
    plain = create(out / f"x.{MARK}.000002.jsonl", b'{"n":2}\n').stat()
    copy = create(out / f"x.{MARK}.000002.jsonl.gz", gzip.compress(b'{"n":2}\n'))
    os.utime(copy, ns=(plain.st_atime_ns, plain.st_mtime_ns))
    # A temporary file whose plain file was deleted.
    create(out / f".x.{MARK}.000003.jsonl.tmp", b"\x1f\x8b")
    sluice(rules=rules(f"{out}/x.jsonl", "compress: gzip"))
    wait_names(out, [f"x.{MARK}.000001.jsonl.gz", f"x.{MARK}.000002.jsonl.gz", "x.jsonl"])
    assert numbers(out) == [1, 2]


def test_compression_never_replaces_a_different_file(sluice, out):
    create(out / f"x.{MARK}.000001.jsonl", b'{"n":1}\n', age=10)
    create(out / f"x.{MARK}.000001.jsonl.gz", gzip.compress(b'{"n":2}\n'), age=20)
    last = create(out / f"x.{MARK}.000002.jsonl", b'{"n":3}\n')
    sluice(rules=rules(f"{out}/x.jsonl", "compress: gzip"))
    wait_for(lambda: not last.exists(), 30, "the newest file to be compressed")
    assert numbers(out) == [1, 2, 3]


def test_max_age_deletes_only_the_sinks_files_and_emptied_directories(sluice, out, tmp_path):
    foreign = [
        "2020/02/notes.txt",
        "2020/02/a b-01.jsonl",
        "2020/02/.a-01.jsonl",
        "2020/02/a-32.jsonl",
        "2020/02/a-01.jsonl.bak",
        "2020/13/a-01.jsonl",
        "2020/a-01.jsonl",
        "backup/01/a-01.jsonl",
    ]
    own = ["2019/01/a-01.jsonl", f"2019/02/b%2F-01.{MARK}.000001.jsonl", f"2020/02/a-01.{MARK}.000001.jsonl.zst"]
    for name in foreign + own:
        create(out / name, age=40 * DAY)
    create(out / "2020/02/recent-01.jsonl", age=20 * DAY)
    linked = create(tmp_path / "elsewhere/a-01.jsonl", age=40 * DAY)
    (out / "2020/03").symlink_to(linked.parent)
    (out / "2020/02/link-01.jsonl").symlink_to(linked)
    os.utime(out / "2020/02/link-01.jsonl", (0, 0), follow_symlinks=False)
    with create(out / "2020/02/open-01.jsonl", age=40 * DAY).open() as in_use:
        fcntl.flock(in_use, fcntl.LOCK_EX)
        # Files are deleted oldest first, so this one ends the pass.
        create(out / "2018/01/last-01.jsonl", age=31 * DAY)
        sluice(rules=rules(f"{out}/%Y/%m/${{key}}-%d.jsonl", "retention: {max_age: 30d}"))
        wait_for(lambda: not (out / "2018").exists(), 30, "the last expired file to go")
        assert names(out) == sorted(foreign + [f"2020/02/{key}-01.jsonl" for key in ("recent", "link", "open")])
    assert linked.exists() and not (out / "2019").exists()


def test_max_age_runs_by_timer_and_reaches_idle_files(sluice, client, out):
    broker = sluice(rules=rules(f"{out}/${{key}}/x.jsonl", "retention: {max_age: 1s}"))
    publish(client(broker), [1])
    wait_written(broker, 1)
    wait_for(lambda: not list(out.iterdir()), 30, "the file and its directory to go")


def test_max_bytes_deletes_the_oldest_files_across_paths(sluice, out):
    for day in range(1, 6):
        create(out / f"2020-01-0{day}/k{day}.jsonl", b"x" * 1000, age=(10 - day) * DAY)
    sluice(rules=rules(f"{out}/%Y-%m-%d/${{key}}.jsonl", "retention: {max_bytes: 2KB}"))
    wait_names(out, ["2020-01-04/k4.jsonl", "2020-01-05/k5.jsonl"])


def test_retention_spares_the_file_being_written(sluice, client, out):
    create(out / "x.jsonl", b'{"n":0}\n' * 500, age=9 * DAY)
    create(out / f"x.{MARK}.000001.jsonl")
    broker = sluice(rules=rules(f"{out}/x.jsonl", "retention: {max_age: 1d, max_bytes: 1KB}"))
    wait_names(out, ["x.jsonl"])
    publish(client(broker), [1])
    wait_written(broker, 1)
    assert numbers(out) == [0] * 500 + [1]


@pytest.mark.parametrize("path, files", [("x.jsonl", 1), ("${key}.jsonl", 3)])
def test_rotate_every_needs_no_further_row(sluice, client, out, path, files):
    broker = sluice(rules=rules(f"{out}/{path}", "rotate: {every: 2s}", "max_open_files: 1"))
    publisher = client(broker)
    for number, key in enumerate("abc"):
        publish(publisher, [number], key)
    wait_written(broker, 3)
    wait_for(
        lambda: not {"a.jsonl", "b.jsonl", "c.jsonl"} & set(names(out)) and is_empty(out / "x.jsonl"), 30, "rotation"
    )
    assert len([name for name in names(out) if name != "x.jsonl"]) >= files
    assert numbers(out) == [0, 1, 2]


def is_empty(path):
    try:
        return path.stat().st_size == 0
    except FileNotFoundError:
        return True


@pytest.mark.parametrize("path", ["x.jsonl", "${key}/x.jsonl"])
def test_rows_after_a_deletion_go_into_a_new_file(sluice, client, out, path):
    broker = sluice(rules=rules(f"{out}/{path}"))
    publisher = client(broker)
    publish(publisher, range(5))
    wait_written(broker, 5)
    shutil.rmtree(out)
    publish(publisher, range(5, 10))
    wait_written(broker, 10)
    assert numbers(out) == list(range(5, 10))


def test_the_services_umask_opens_sink_files_to_the_group_and_nothing_else(sluice, client, out):
    umask = re.findall(r"^UMask=(\d+)$", SERVICE.read_text(), re.MULTILINE)[-1]
    broker = sluice(
        rules=rules(f"{out}/${{key}}/x.jsonl", "compress: zstd", "rotate: {size: 1KB}"),
        wrapper=["sh", "-c", f'umask {umask}; exec "$@"', "sh"],
    )
    publish(client(broker), range(2), pad=800)
    wait_written(broker, 2)
    wait_compressed(out, ".zst", plain=["a/x.jsonl"])
    assert [stat.S_IMODE((out / name).stat().st_mode) for name in ["a", *names(out)]] == [0o750, 0o640, 0o640]
    data = next(broker.folder.rglob("sluice.lock")).parent
    assert [name for name in names(data) if (data / name).stat().st_mode & 0o077] == []
