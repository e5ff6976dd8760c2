"""Mosquitto bridges, as they are before anybody has configured more than an address."""

import re
import shutil
import subprocess
from types import SimpleNamespace

import pytest

from support.broker import free_port
from support.mqtt import Client
from support.waiting import wait_for


@pytest.fixture
def broker(sluice):
    return sluice(rules={"seen.yaml": SEEN})


@pytest.fixture
def bridged(broker, tmp_path):
    """A Mosquitto with a bridge to Sluice for one topic tree: `bridged(options)` gives both."""
    if not (mosquitto := shutil.which("mosquitto", path="/usr/sbin:/usr/bin")):
        pytest.skip("mosquitto is not installed")
    started = []

    def start(*options):
        port = free_port()
        (tmp_path / "mosquitto.conf").write_text("\n".join([
            f"listener {port} 127.0.0.1", "allow_anonymous true", "connection sluice", f"address 127.0.0.1:{broker.port}", "topic br/# both 1", *options]))
        started.append(subprocess.Popen([mosquitto, "-c", tmp_path / "mosquitto.conf"], stderr=subprocess.DEVNULL))
        wait_for(lambda: re.search(r'"is_bridge": ?true', broker.output), 5, lambda: f"the bridge\n{broker.output}")
        return broker, SimpleNamespace(port=port, process=started[-1])

    yield start
    for process in started:
        process.terminate()
        process.wait(10)


SEEN = """
rules:
  seen:
    sql: SELECT is_bridge FROM "$events/client_connected"
    actions: [{console: {}}]
"""


@pytest.mark.parametrize("options", [(), ("bridge_protocol_version mqttv31",)], ids=["3.1.1", "3.1"])
def test_a_bridge_is_known_at_once_and_keeps_what_is_retained(bridged, client, options):
    """It is told that a message is to be retained, and does not get its own back."""
    here, there = bridged(*options)
    client(here).publish("br/kept", b"from here", qos=1, retain=True)
    live = client(there)
    live.subscribe("br/#", qos=1)
    client(there).publish("br/kept/there", b"from there", qos=1, retain=True)

    def retained(broker, topic):
        with Client(broker.port, "") as late:
            late.subscribe(topic, qos=1)
            late.ping()
            return [message.payload for message in late.messages if message.retain]

    wait_for(lambda: retained(there, "br/kept") == [b"from here"], 10, "the message at the bridge's end")
    wait_for(lambda: retained(here, "br/kept/there") == [b"from there"], 10, "the message here")
    live.ping()
    assert [message.payload for message in live.messages].count(b"from there") == 1


def test_a_bridge_says_whether_it_is_connected(broker, bridged, client):
    """As it does on Mosquitto, which others watch."""
    # The watcher comes first: a subscription during the bridge's publish may get it twice, retained and live.
    watcher = client(broker)
    watcher.subscribe("$SYS/broker/connection/#", qos=1)
    _, there = bridged("remote_clientid br1")
    assert watcher.message().payload == b"1"
    there.process.kill()
    assert watcher.message().payload == b"0"
