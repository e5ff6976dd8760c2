"""The commands of docs/guide/mqtt-features.md print what the page shows, and its `$SYS` topics are a node's."""

import re
import shlex
import subprocess

import yaml

from support.broker import ROOT, counters, free_port
from support.rule_texts import webhook_rule
from support.waiting import HANG_TIMEOUT, wait_for

PAGE = (ROOT / "docs/guide/mqtt-features.md").read_text()


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.S)


def output_of(commands: list[str], broker) -> list[str]:
    """Runs them as a reader does, who types the next one when a subscriber in the background is ready."""

    def subacks() -> int:
        return counters(broker.ask("broker metrics"))["packets.suback.sent"]

    started = []
    try:
        for command in commands:
            if command == "kill -9 $!":
                started[-1].kill()
                continue
            before = subacks()
            words = [*shlex.split(command.removesuffix(" &")), "-h", "127.0.0.1", "-p", str(broker.port)]
            started.append(subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
            if not command.endswith(" &"):
                started[-1].wait(HANG_TIMEOUT)
            if words[0] == "mosquitto_sub":
                wait_for(lambda before=before: subacks() > before, what=f"the SUBACK for {command}")
        return [line for process in started for line in process.communicate(timeout=HANG_TIMEOUT)[0].splitlines()]
    finally:
        for process in started:
            process.kill()
            process.wait()


def test_the_commands_print_what_the_page_shows(sluice):
    broker = sluice(yaml.safe_load("".join(blocks("yaml"))))
    assert len(blocks("console")) >= 10
    for block in blocks("console"):
        commands = [line[2:] for line in block.splitlines() if line.startswith("$ ")]
        shown = [line for line in block.splitlines() if not line.startswith("$ ")]
        assert output_of(commands, broker) == shown, block
    assert "plant/oven/state" not in broker.ctl("retainer", "topics").stdout


def test_the_system_topics_are_those_of_a_node(sluice, client):
    events = {"client_subscribed": True, "client_unsubscribed": True}
    settings = {"sys_msg_interval": "1s", "sys_heartbeat_interval": "1s", "sys_event_messages": events}
    unreachable = webhook_rule("hook", "h/#", f"http://127.0.0.1:{free_port()}/")
    broker = sluice({"sys_topics": settings}, {"hook.yaml": unreachable})
    names = {
        "<gauge>": re.findall(r"`(.*?)`", re.search(r"The gauges are (.*?)\[`sys_topics", PAGE, re.S)[1]),
        "<counter>": [name.replace(".", "/") for name in counters(broker.ask("broker metrics"))],
        "<clientid>": ["device"],
    }
    listed = set()
    for topic in re.findall(r"`(.*?)`", "".join(re.findall(r"^\| (`.*?) \|", PAGE, re.M))):
        topic = topic.replace("…", "$SYS/brokers/sluice@127.0.0.1")
        placeholder = re.search(r"<\w+>", topic)
        listed |= {topic.replace(placeholder[0], name) for name in names[placeholder[0]]} if placeholder else {topic}

    watcher = client(broker, "watcher")
    watcher.subscribe("$SYS/#")
    device = client(broker, "device")
    device.subscribe("t")
    device.unsubscribe("t")
    device.publish("h/a", "{}", qos=1)
    device.disconnect()
    seen = set()

    def has_all() -> bool:
        while watcher.messages or watcher.read(0.1) and watcher.messages:
            topic = watcher.messages.popleft().topic
            if topic.endswith("/alarms/activate"):
                broker.write_rules("hook.yaml", "rules: {}\n")
            if "/clients/watcher/" not in topic:
                seen.add(topic)
        return seen >= listed

    wait_for(has_all, what=lambda: sorted(listed - seen))
    assert seen == listed
