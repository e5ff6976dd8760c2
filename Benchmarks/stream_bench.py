"""Streams, for archive-bench.py: catching up beside NATS JetStream, the first message, and live readers."""

import contextlib
import datetime
import json
import re
import selectors
import shutil
import socket
import statistics
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from support.api import brokers
from support.archive import archives, finished_files, folder, wait_until_written
from support.broker import Sluice, free_port
from support.mqtt import Client
from support.streams import subscribe, until_notice
from support.waiting import HANG_TIMEOUT, wait_for

Row = tuple[str, str, str]

RULES = archives(flow={"trigger": "chat/#", "events": False, "consume": True, "stream": True})
# The unacknowledged messages that both servers may send.
WINDOW = 1000
END = b'"end":1}'
ROWS_PER_MINUTE = 700
CHATS = 10_000
READERS = 1000
LIVE_SECONDS = 10


def payload(number: int) -> bytes:
    return b'{"seq":%9d,"text":"Where is my order? It should have been here on Monday.",' % number + END


def chunks(sock: socket.socket, messages: int) -> Iterator[tuple[bytes, int]]:
    """Gives runs of whole messages with their number, without parsing them, until so many have come."""
    rest = b""
    while messages > 0:
        data = rest + sock.recv(1 << 20)
        if len(data) == len(rest):
            raise ConnectionError("the server has closed the connection")
        whole, end, rest = data.rpartition(END)
        count = whole.count(END) + bool(end)
        messages -= count
        yield whole + end, count


def read_sluice(node: Sluice, messages: int, acknowledges: bool) -> None:
    with Client(node.port, "reader", version=5) as reader:
        # Sent by hand, since the client would parse the messages that follow the SUBACK.
        reader.send(b"\x82\x16\0\1\0\0\x10$s/0/chat/+/text" + bytes([acknowledges]))
        for data, _ in chunks(reader.sock, messages):
            if acknowledges:
                reader.send(b"".join(b"\x40\2" + found for found in re.findall(rb"chat/\d+/text(..)", data, re.S)))


class Nats:
    """One connection to a NATS server with a stream in files."""

    def __init__(self, port: int) -> None:
        self.sock = socket.create_connection(("127.0.0.1", port), HANG_TIMEOUT)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.sendall(b'CONNECT {"verbose":false}\r\nSUB answer 1\r\nSUB inbox 2\r\n')

    def send(self, subject: str, body: bytes, reply: str = "") -> None:
        self.sock.sendall(b"PUB %s %s %d\r\n%s\r\n" % (subject.encode(), reply.encode(), len(body), body))

    def request(self, subject: str, body: bytes) -> None:
        self.send(subject, body, "answer")
        data = b""
        while not (answer := re.search(rb"MSG answer 1 +\d+\r\n(.*)\r\n", data)):
            data += self.sock.recv(1 << 16)
        if b'"error"' in answer[1]:
            raise ConnectionError(answer[1])

    def fill(self, messages: int) -> None:
        self.request("$JS.API.STREAM.CREATE.flow", b'{"name":"flow","subjects":["chat.>"],"storage":"file"}')
        for number in range(messages):
            # Waiting for some acknowledgements keeps the server from dropping messages.
            publish = self.request if number % 1000 == 999 or number == messages - 1 else self.send
            publish(f"chat.{number % CHATS}.text", payload(number))

    def read(self, messages: int, acknowledges: bool) -> None:
        """With a new pull consumer, which has two requests waiting."""
        name = f"c{time.time_ns()}"
        policy = {"ack_policy": "explicit", "max_ack_pending": WINDOW} if acknowledges else {"ack_policy": "none"}
        config = {"stream_name": "flow", "config": {"durable_name": name, "deliver_policy": "all", **policy}}
        self.request(f"$JS.API.CONSUMER.DURABLE.CREATE.flow.{name}", json.dumps(config).encode())
        asked = received = 0

        def ask() -> None:
            nonlocal asked
            while asked < min(messages, received + 20_000):
                batch = min(10_000, messages - asked)
                self.send(f"$JS.API.CONSUMER.MSG.NEXT.flow.{name}", b'{"batch":%d}' % batch, "inbox")
                asked += batch

        ask()
        for data, count in chunks(self.sock, messages):
            received += count
            if acknowledges:
                self.sock.sendall(b"".join(b"PUB %s 0\r\n\r\n" % found for found in re.findall(rb"\$JS\.ACK\S+", data)))
            ask()


@contextlib.contextmanager
def nats_server() -> Iterator[Nats]:
    program, port = shutil.which("nats-server") or "/usr/sbin/nats-server", free_port()
    with contextlib.ExitStack() as stack:
        store = stack.enter_context(tempfile.TemporaryDirectory(prefix="nats-"))
        words = [program, "-js", "-sd", store, "-a", "127.0.0.1", "-p", str(port)]
        stack.callback(stack.enter_context(subprocess.Popen(words, stderr=subprocess.DEVNULL)).kill)

        def connect() -> Nats | None:
            with contextlib.suppress(ConnectionRefusedError):
                return Nats(port)
            return None

        nats = wait_for(connect, what="NATS")
        stack.enter_context(nats.sock)
        yield nats


def seconds(work: Callable[..., object], *arguments: object) -> float:
    began = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - began


def measure_catching_up(messages: int, runs: int) -> list[Row]:
    with brokers() as start, nats_server() as nats:
        node = start(config={"mqtt": {"max_inflight": WINDOW}}, rules=RULES)
        with Client(node.port, "customer") as sender:
            for number in range(messages):
                sender.publish(f"chat/{number % CHATS}/text", payload(number), qos=number % 1000 == 999)
            sender.ping()
        wait_until_written(node)
        nats.fill(messages)
        rows = []
        for what, acknowledges in (("catching up, QoS 0", False), ("catching up, QoS 1", True)):
            pairs = [
                (seconds(read_sluice, node, messages, acknowledges), seconds(nats.read, messages, acknowledges))
                for _ in range(runs)
            ]
            ours, theirs = (messages / statistics.median(pair[side] for pair in pairs) for side in (0, 1))
            rows.append((what, "1 x", f"{ours / theirs:.2f} x ({ours:,.0f} messages/s, JetStream {theirs:,.0f})"))
        return rows


def write_hours(target: Path, rows: int) -> int:
    """Writes unfinished hourly files that end at the present, and returns their number."""
    line = (
        '{{"timestamp":TIME,"id":"{0:032X}","event":"message.publish","clientid":"customer-{0}","username":"",'
        '"peerhost":"127.0.0.1","topic":"chat/{0}/text","qos":1,"retain":false,"payload":"Where is my order?",'
        '"payload_encoding":"utf8","reason":"","detail":""}}\n'
    )
    minutes = [
        "".join(line.format((minute * ROWS_PER_MINUTE + row) % CHATS) for row in range(ROWS_PER_MINUTE)).encode()
        for minute in range(60)
    ]
    last = int(time.time()) // 60
    first = last - rows // ROWS_PER_MINUTE
    for number, hour in enumerate(range(first // 60, last // 60 + 1), 1):
        began = datetime.datetime.fromtimestamp(hour * 3600, datetime.UTC)
        path = target / f"date={began:%Y-%m-%d}/node=sluice%40127.0.0.1/.{began:%Y%m%dT%H%M%SZ}-{number:06}.open"
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            for minute in range(max(first, hour * 60), min(last + 1, hour * 60 + 60)):
                file.write(minutes[minute % 60].replace(b"TIME", b"%d" % (minute * 60_000)))
    return last // 60 - first // 60 + 1


def first_message(node: Sluice, chat: int) -> float:
    with Client(node.port, "agent", version=5) as agent:
        return seconds(lambda: (subscribe(agent, f"$stream/flow/chat/{chat}/text", "-1h"), agent.message())) * 1000


def measure_first_message(rows: int) -> Row:
    with brokers() as start:
        nodes = [start(rules=RULES, run=False) for _ in range(2)]
        for node, size in zip(nodes, (rows, 10 * rows), strict=True):
            files = write_hours(folder(node), size)
            node.start()
            wait_for(lambda: len(finished_files(folder(node))) == files, 600)  # noqa: B023
        cold, *warm = ([first_message(node, chat * 97) for node in nodes] for chat in range(101))
    small, large = (statistics.median(pair[side] for pair in warm) for side in (0, 1))
    result = f"{large / small:.2f} x ({large:.1f} ms, {small:.1f} ms; first reader {cold[1]:.0f} ms, {cold[0]:.0f} ms)"
    return ("first message, 10 x the rows", "1.5 x", result)


def serve_readers(prefix: str, chats: int, rate: int, cpu_seconds: Callable[[int], float]) -> tuple[float, list[float]]:
    """Returns the node's CPU seconds, and each delivery's delay in milliseconds."""
    with brokers() as start, contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        node = start(rules=RULES)
        sender, *readers = (stack.enter_context(Client(node.port, f"c{n}", version=5)) for n in range(READERS + 1))
        for number, reader in enumerate(readers):
            subscribe(reader, f"{prefix}chat/{number % chats}", notices=True, options=0)
            selector.register(reader.sock, selectors.EVENT_READ, reader)
        for reader in readers if prefix else ():
            until_notice(reader)
        delays: list[float] = []
        sent, total = 0, rate * LIVE_SECONDS
        before, began = cpu_seconds(node.pid), time.monotonic()
        while len(delays) < total * READERS // chats:
            if time.monotonic() > began + LIVE_SECONDS + HANG_TIMEOUT:
                raise TimeoutError(f"only {len(delays)} messages have arrived")
            while sent < min(total, (time.monotonic() - began) * rate):
                sender.publish(f"chat/{sent % chats}", struct.pack("d", time.monotonic()) + payload(sent))
                sent += 1
            for key, _ in selector.select(0.001):
                key.data.read(0)
                now = time.monotonic()
                delays += [(now - struct.unpack_from("d", got.payload)[0]) * 1000 for got in key.data.messages]
                key.data.messages.clear()
        return cpu_seconds(node.pid) - before, sorted(delays)


def measure_live(what: str, chats: int, rate: int, cpu_seconds: Callable[[int], float]) -> Row:
    (plain, _), (streamed, delays) = (
        serve_readers(prefix, chats, rate, cpu_seconds) for prefix in ("", "$stream/flow/")
    )
    delay = f"delay p50 {delays[len(delays) // 2]:.0f} ms, p99 {delays[len(delays) * 99 // 100]:.0f} ms"
    return (what, "2 x", f"{streamed / plain:.2f} x ({streamed:.2f} s, ordinary {plain:.2f} s); {delay}")


def measure(messages: int, runs: int, cpu_seconds: Callable[[int], float]) -> list[Row]:
    return [
        *measure_catching_up(messages, runs),
        measure_first_message(messages),
        measure_live("1,000 readers, a topic each", READERS, 2000, cpu_seconds),
        measure_live("1,000 readers of one topic", 1, 10, cpu_seconds),
    ]
