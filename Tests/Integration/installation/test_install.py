"""What `make install` puts under a prefix runs without the checkout."""

import shutil
import subprocess

from support import broker as support
from support.rule_texts import webhook_rule
from support.waiting import wait_for


def test_the_binary_needs_neither_icu_nor_more_of_foundation_than_its_essentials():
    # Swift mangles a module's name with its length.
    listing = subprocess.check_output(["nm", "-D", "--undefined-only", "-j", support.binary()], text=True, timeout=60)
    found = [name for name in listing.split() if "10Foundation" in name or "30FoundationInternationalization" in name]
    assert found == [], "see `swift demangle`"
    listing = subprocess.check_output(["ldd", support.binary()], text=True, timeout=60)
    libraries = [line.split()[0] for line in listing.splitlines()]
    found = [name for name in libraries if "Foundation" in name or "icu" in name.lower()]
    assert found == ["libFoundationEssentials.so"]


def test_libmariadb_is_linked_dynamically_as_its_licence_asks():
    assert "libmariadb.so.3 => /" in subprocess.check_output(["ldd", support.binary()], text=True, timeout=60)


def test_the_installed_binary_forwards_a_message(sluice, client, faulty_receiver, monkeypatch):
    prefix = support.short_folder()
    try:
        subprocess.run([support.ROOT / "scripts/install.sh", support.binary(), prefix], check=True, timeout=120)
        libraries = subprocess.check_output(["ldd", prefix / "lib/sluice/sluice"], text=True)
        assert f"libswiftCore.so => {prefix}/lib/sluice/" in libraries
        monkeypatch.setattr(support, "binary", lambda: str(prefix / "bin/sluice"))
        receiver = faulty_receiver()
        broker = sluice(rules={"hook.yaml": webhook_rule("hook", "h/#", receiver.url)})
        client(broker).publish("h/a", b'{"n":1}', qos=1)
        assert wait_for(lambda: receiver.accepted, 10, "a request")[0].json["n"] == 1
        broker.terminate()
    finally:
        shutil.rmtree(prefix)


def test_the_notices_cover_the_linked_code(tmp_path):
    subprocess.run([support.ROOT / "scripts/notices.sh", support.binary(), tmp_path], check=True, timeout=120)
    licenses = tmp_path / "licenses"
    for name in ("hummingbird", "swift-nio", "swift-argument-parser", "swift-atomics", "swift-runtime"):
        assert "Apache License" in (licenses / name / "LICENSE.txt").read_text()
        assert name in (tmp_path / "NOTICE").read_text()
    assert (licenses / "swift-nio/Sources/CNIOLLHTTP/LICENSE").exists()
    assert "linking exception" in (licenses / "libraft/copyright").read_text()
    assert "LESSER GENERAL PUBLIC LICENSE" in (licenses / "libraft/LGPL-3").read_text()
    assert "MariaDB Connector/C" in (tmp_path / "NOTICE").read_text()
    # Resolved as a dependency of Hummingbird, but not linked: Sluice has one TLS library.
    assert not (licenses / "swift-nio-ssl").exists()


def test_the_changelog_begins_with_the_version_of_the_binary():
    version = support.run_sluice("--version").stdout.strip()
    assert (support.ROOT / "CHANGELOG.md").read_text().split("\n## ")[1].split()[0] == version
