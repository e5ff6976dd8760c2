"""What `make install` puts under a prefix runs without the checkout."""

import shutil
import subprocess

from support import broker as support
from support.rule_texts import webhook_rule
from support.waiting import wait_for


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
