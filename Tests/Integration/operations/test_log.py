"""The log output: its JSON form, and what happens when its disk is full or its reader is slow or gone."""

import json
import os
import re
import signal
import threading
from datetime import UTC, datetime, timedelta

import pytest

from support.access import connack
from support.cluster import rule_ids
from support.mqtt import Client, unique
from support.rule_texts import republish_rule
from support.waiting import wait_for

LOST = re.compile(r"^(\d+) log lines could not be written\.\n", re.MULTILINE)


class Reader:
    """Of a pipe that is the broker's standard error. It has no time until it comes back."""

    def __init__(self, path):
        os.mkfifo(path)
        self.path, self.text = path, ""
        self.pipe = open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0)
        self.thread = threading.Thread(target=self._read, daemon=True)

    def stall(self) -> None:
        """Fills the pipe: from now on there is no room in it."""
        with open(os.open(self.path, os.O_WRONLY | os.O_NONBLOCK), "wb", buffering=0) as writer:
            while writer.write(b"." * 4095 + b"\n"):
                pass

    def come_back(self) -> None:
        """Reads on until the broker has ended."""
        os.set_blocking(self.pipe.fileno(), True)
        self.thread.start()

    def _read(self) -> None:
        while data := self.pipe.read(1 << 16):
            self.text += data.decode()


@pytest.fixture
def reader(tmp_path):
    made = Reader(tmp_path / "log")
    yield made
    if not made.thread.is_alive():
        made.pipe.close()


def start(sluice, log, streams='2>"$0"', **kwargs):
    """A broker with the file `log` as its standard error."""
    return sluice({"log": {"level": "debug"}}, wrapper=["sh", "-c", f'exec "$@" {streams}', str(log)], **kwargs)


@pytest.fixture(params=["a full disk", "a reader without time", "no reader"])
def unheard(request, sluice, reader):
    """A broker whose log nobody takes."""
    if request.param == "a full disk":
        return start(sluice, "/dev/full")
    broker = start(sluice, reader.path)
    if request.param == "no reader":
        reader.pipe.close()
    else:
        reader.stall()
    return broker


def accepts(broker) -> bool:
    try:
        return connack(broker.port) == 0
    except OSError:
        return False


def change_rules(broker, count=1) -> None:
    """Puts other rules in force. Each change is a line at least, with all their long names."""
    names = {f"{unique('r')}-{'x' * 200}" for _ in range(count)}
    rules = "".join(f'  {name}: {{sql: SELECT * FROM "in", actions: [{{republish: {{topic: out}}}}]}}\n' for name in names)
    broker.write_rules("r.yaml", f"version: 1\nrules:\n{rules}")
    os.kill(broker.pid, signal.SIGHUP)
    wait_for(lambda: set(rule_ids(broker)) == names, 10, "the rules' coming into force")


def break_the_protocol(broker) -> None:
    """A line that a thread writes which serves clients."""
    with Client(broker.port, connect=False) as stranger:
        stranger.send(b"\xff" * 64)
        stranger.wait_closed()


def test_clients_are_served_and_the_end_is_in_order_while_the_log_can_not_be_written(unheard, client, topic):
    subscriber, publisher = client(unheard), client(unheard)
    subscriber.subscribe(topic, qos=1)
    for number in range(20):
        break_the_protocol(unheard)
        change_rules(unheard)
        publisher.publish(topic, b"%d" % number, qos=1)
        assert subscriber.message().payload == b"%d" % number
    unheard.terminate()


def test_a_mistake_in_a_rule_file_is_no_end_where_it_can_not_be_told(unheard):
    """It is shown with its line, which is written by another way than the rest of the log."""
    unheard.write_rules("r.yaml", "rules: [\n")
    wait_for(lambda: "last rule files were refused" in unheard.ctl("status").stdout, 10, "the refusal")
    change_rules(unheard)
    unheard.terminate()


@pytest.mark.parametrize("streams", ['2>"$0"', '>"$0"'], ids=["standard error", "standard output"])
def test_a_broker_starts_and_ends_in_order_while_nobody_reads_what_it_says(sluice, reader, streams):
    """The reader has stalled before the start, and a rule with a warning gives the broker something to say at once."""
    reader.stall()
    broker = start(sluice, reader.path, streams, rules={"r.yaml": republish_rule("warned", "$queue/in", "out")}, run=False)
    broker.launch()
    wait_for(lambda: accepts(broker), 10, "a client to be let in")
    broker.terminate()


@pytest.mark.soak
def test_a_reader_that_comes_back_is_told_how_many_lines_it_has_missed(sluice, reader):
    """More has been logged meanwhile than a broker may keep for it. Each line is there or is counted."""
    broker = start(sluice, reader.path)
    reader.stall()
    for _ in range(13):
        change_rules(broker, 1000)
    reader.come_back()
    # A line that there is room for brings the number.
    wait_for(lambda: change_rules(broker) or LOST.search(reader.text), 20, "the number of lines")
    broker.terminate()
    reader.thread.join(10)
    lost = sum(int(count) for count in LOST.findall(reader.text))
    assert lost > 0 and lost + reader.text.count("Rules are active") >= 14
    assert "The node has stopped." in reader.text


def test_a_json_line_has_the_date_and_the_time_in_utc(sluice):
    before = datetime.now(UTC) - timedelta(seconds=1)
    broker = sluice({"log": {"format": "json"}})
    time = json.loads(broker.wait_for_output(r"\{.*\}").group())["time"]
    assert time.endswith("Z") and before <= datetime.fromisoformat(time) <= datetime.now(UTC)
