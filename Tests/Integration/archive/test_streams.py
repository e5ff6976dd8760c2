"""Subscriptions to an archive on one node: the protocol, sessions, access and the bucket."""

import json
import re
import struct
import time

from support.access import suback
from support.archive import BINARY, archives, finished_files, folder, query, wait_until_written
from support.broker import free_port
from support.mqtt import PUBACK, Client, packet
from support.s3 import ENVIRONMENT, SmallS3, uploading
from support.streams import USER_PROPERTY, history, payloads, subscribe, until_notice, user_properties
from support.waiting import wait_for

EXPIRY, CONTENT_TYPE, CORRELATION, SESSION_EXPIRY, RECEIVE_MAXIMUM, MAX_PACKET = 0x02, 0x03, 0x09, 0x11, 0x21, 0x27
NO_LOCAL = 4
CHAT = {"trigger": "chat/#", "stream": True}


def test_messages_keep_their_content_and_run_no_rule_again(sluice, client):
    node = sluice(rules=archives(flow=CHAT | {"deliveries": ["chat/#"]}))
    sender = client(node, "客户", version=5)
    properties = {CONTENT_TYPE: "a/b", CORRELATION: b"\xff\0", USER_PROPERTY: [("k", "1"), ("stream-gap", "forged")]}
    sender.publish('chat/7/"温度"', BINARY, qos=2, retain=True, properties=properties | {EXPIRY: 600})
    sender.publish("chat/7/expired", "x", qos=1, properties={EXPIRY: 0})
    sender.publish("chat/8", "another chat", qos=1)
    sender.publish("chat/7/large", "x" * 2000, qos=1)
    sender.publish("chat/7/last", "last")
    sender.ping()

    reader = client(node, version=5, properties={MAX_PACKET: 1000})
    assert subscribe(reader, "$stream/flow/chat/7/#", "earliest", options=2) == (1, None)
    first, last = reader.receive(2)
    [row] = query(node, "--topic", first.topic, "--event", "message.publish")
    assert (first.topic, first.payload, first.qos, first.retain) == ('chat/7/"温度"', BINARY, 1, False)
    assert (first.properties[CONTENT_TYPE], first.properties[CORRELATION]) == ("a/b", b"\xff\0")
    assert 500 < first.properties[EXPIRY] <= 600
    own = {"ts": f"{row['timestamp']}000", "key": "客户", "stream-message-id": row["id"]}
    assert user_properties(first) == own | {"k": "1", "stream-cursor": user_properties(first)["stream-cursor"]}
    assert (last.payload, last.qos) == (b"last", 1)
    moment = r"\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}\+00:00"
    assert re.fullmatch(f"{moment}/{moment} too_large", user_properties(last)["stream-gap"])

    messages, gaps = history(sender, "$stream/flow", "-1h")
    assert (len(messages), [gap["cause"] for gap in gaps]) == (4, [])
    old = client(node)
    cursor = user_properties(first)["stream-cursor"]
    assert suback(old, f"$s/{cursor}/chat/7/#", f"$s/{cursor}/chat/#", qos=1) == [1, 0x80]
    assert old.message().topic == "chat/7/large"
    old.subscribe("$s/latest/chat/7/#")
    assert [found["topic"] for found in node.ask("subscriptions show", old.client_id)] == ["$s/latest/chat/7/#"]
    assert subscribe(sender, "$stream/flow", options=1 | NO_LOCAL, notices=True) == (1, None)
    until_notice(sender)
    sender.publish("chat/8", "own", qos=1)
    old.publish("$stream/flow", "forged", qos=1)
    old.publish("chat/8", "live", qos=1)
    live = sender.message()
    assert (live.payload, user_properties(live)["stream-live"]) == (b"live", "true")
    assert query(node, "--event", "message.delivered") == []


def test_refusals_have_reasons_and_a_removed_stream_pauses(sluice, client):
    node = sluice(rules=archives(flow=CHAT | {"stream": {"max_readers": 1, "max_age": "1h"}}, private={}))
    reader, other = client(node, version=5), client(node, version=5)
    for topic_filter, offset, code, words in [
        ("$stream/private/#", None, 0x8F, "no such stream"),
        ("$stream/flow/chat/7", "yesterday", 0x83, "offset must be"),
        ("$s/earliest/other/#", None, 0x8F, "No stream records"),
        ("$s/earliest", None, 0x8F, "$s/<offset>/<filter>"),
        ("$stream/flow/$share/g/chat", None, 0x8F, "ordinary topic filter"),
    ]:
        found, reason = subscribe(reader, topic_filter, offset)
        assert (found, words in reason) == (code, True), reason
    assert suback(reader, "$share/g/$stream/flow/#", "$stream/flow/") == [0x8F, 0x8F]
    assert suback(client(node), "$s/now/chat/7") == [0x80]
    _, gaps = history(reader, "$stream/flow/chat/7", "-2h")
    assert [gap["cause"] for gap in gaps] == ["max_age"]
    assert subscribe(other, "$stream/flow/chat/7")[0] == 0x97

    node.write_rules("archive.yaml", archives(flow=CHAT | {"stream": False})["archive.yaml"])
    until_notice(reader, "paused")
    other.publish("chat/7", "meanwhile", qos=1)
    assert subscribe(other, "$stream/flow/chat/7")[0] == 0x8F
    node.write_rules("archive.yaml", archives(flow=CHAT)["archive.yaml"])
    assert payloads(until_notice(reader)[0]) == ["meanwhile"]

    node.write_rules(
        "archive.yaml", archives(flow=CHAT | {"trigger": "chat/8"}, more=CHAT | {"trigger": "x"})["archive.yaml"]
    )
    assert json.loads(reader.message().payload)["cause"] == "topic_not_recorded"
    assert "Several streams" in subscribe(other, "$s/earliest/#")[1]


def test_a_persistent_session_resumes_at_its_first_unacknowledged_message(sluice, client):
    node = sluice(rules=archives(flow=CHAT))
    persistent = {"version": 5, "clean": False, "properties": {SESSION_EXPIRY: 600, RECEIVE_MAXIMUM: 4}}
    client(node).publish_all("chat/7", map(str, range(10)), qos=1)
    reader = client(node, "agent", acknowledge=False, **persistent)
    reader.subscribe("orders", qos=1)
    subscribe(reader, "$stream/flow/chat/7", "earliest")
    window = reader.receive(4)
    client(node).publish("orders", "live", qos=1)
    for index in (0, 1, 3):
        reader.send(packet(PUBACK, 0, struct.pack(">H", window[index].identifier)))
    assert "live" in payloads(reader.receive(3))
    reader.disconnect()
    node.terminate()

    reader = client(node.start(), "agent", **persistent)
    # As a client does that subscribes on each connection.
    subscribe(reader, "$stream/flow/chat/7", "earliest")
    assert [payload for payload in payloads(reader.receive(9)) if payload != "live"] == list(map(str, range(2, 10)))
    subscribe(reader, "$stream/flow/chat/7", "earliest")
    assert reader.receive(10)[0].payload == b"0"
    reader.unsubscribe("$stream/flow/chat/7")
    reader.disconnect()
    node.kill()
    assert [found["topic"] for found in node.start().ask("subscriptions show", "agent")] == ["orders"]


def test_a_client_gets_only_what_it_may_subscribe_to_within_its_mountpoint(sluice, client):
    port = free_port()
    config = {
        "listeners": {"tcp": {"tenants": {"bind": f"127.0.0.1:{port}", "mountpoint": "${username}/"}}},
        "authorization": {"sources": [{"type": "file", "path": "acl.conf"}], "no_match": "allow"},
        "auto_subscribe": {"topics": [{"topic": "$s/earliest/welcome", "qos": 1}]},
    }
    node = sluice(config, archives(flow={"stream": True, "redact": ["card"]}, whole={}), run=False)
    rules = node.folder / "acl.conf"
    rules.write_text('{deny, all, subscribe, ["secret/#", {eq, "#"}]}.\n')
    sender = client(node.start())
    for topic in ("ada/chat", "bob/chat", "ada/secret/1", "chat", "ada/welcome"):
        sender.publish(topic, f'{{"card":1,"on":"{topic}"}}', qos=1)

    with Client(port, "a", username="ada", version=5) as ada, Client(port, "b", username="bob", version=5) as bob:
        assert ada.message().topic == "welcome"
        denied = ["$stream/flow/secret/1", "$s/earliest/secret/#", "$stream/flow/#", "$stream/flow"]
        assert suback(ada, *denied) == [0x87] * 4
        [message], _ = history(ada, "$stream/flow/chat")
        assert (message.topic, message.payload) == ("chat", b'{"on":"ada/chat"}')
        assert user_properties(message)["stream-redacted"] == "true"
        assert subscribe(bob, "$stream/flow/chat", user_properties(message)["stream-cursor"])[0] == 0x83
        assert payloads(history(bob, "$stream/flow/chat")[0]) == ['{"on":"bob/chat"}']

        rules.write_text('{deny, {username, "ada"}, subscribe, ["chat"]}.\n')
        node.ctl("access", "reload")
        node.wait_for_output("no longer authorized")
        for topic in ("ada/chat", "ada/welcome"):
            sender.publish(topic, "later", qos=1)
        assert ada.message().topic == "welcome"
        ada.nothing_came("probe")


def test_files_that_only_the_bucket_has_are_read_when_it_answers(sluice, client, closing):
    s3 = closing(SmallS3())
    node = sluice(rules=uploading(s3.port, retention={"max_bytes": "1KB"}, **CHAT), env=ENVIRONMENT)
    sender, expected = client(node), [f"{number} {time.time_ns()}" for number in range(3000)]
    for part in (expected[:1500], expected[1500:]):
        sender.publish_all("chat/7", part, qos=1, window=200)
        wait_until_written(node)
        node.ctl("archive", "rotate")
    wait_for(lambda: not finished_files(folder(node)))

    s3.stop()
    reader, latest = client(node, version=5), client(node, version=5)
    subscribe(reader, "$stream/flow/chat/7", "earliest", notices=True)
    assert until_notice(reader, "paused") == ([], [])
    assert history(latest, "$stream/flow/chat/7", "latest") == ([], [])
    sender.publish("chat/7", "new", qos=1)
    assert latest.message().payload == b"new"
    s3.start()
    messages, gaps = until_notice(reader)
    assert (payloads(messages), gaps) == ([*expected, "new"], [])
