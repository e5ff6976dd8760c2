"""`upload:` against a small S3 server, and in `make soak` against MinIO and SeaweedFS."""

import glob
import json
import os
import subprocess

import pytest
import yaml

from support.api import serve
from support.archive import (
    COLUMNS,
    PUBLISHED,
    command,
    finished_files,
    folder,
    parse,
    query,
    steps,
    trace,
    wait_until_written,
)
from support.broker import run_sluice
from support.cluster import alarms, cores, name
from support.rule_texts import republish_rule
from support.s3 import ENVIRONMENT, KEY_ID, SECRET, MinIO, SeaweedFS, SmallS3, uploading
from support.waiting import wait_for

ALARM = "archive_upload:flow"
OFFLOAD = {"retention": {"max_age": "1s"}, "events": False}


@pytest.fixture(params=[SmallS3, *(pytest.param(kind, marks=pytest.mark.soak) for kind in (MinIO, SeaweedFS))])
def s3(request, tmp_path):
    server = SmallS3() if request.param is SmallS3 else request.param(tmp_path)
    yield server
    server.close()


def write_files(broker, publisher, numbers) -> None:
    for number in numbers:
        publisher.publish("t/1", json.dumps({"n": number}), qos=1)
        broker.ctl("archive", "rotate")


def numbers(rows: list[dict]) -> list[int]:
    return [json.loads(row["payload"])["n"] for row in rows]


def wait_until_offloaded(broker) -> None:
    wait_for(lambda: not glob.glob(f"{folder(broker)}/**/*.zst", recursive=True), what=lambda: broker.output)


def test_queries_traces_and_replays_read_files_that_retention_has_deleted(sluice, client, s3):
    rules = {**uploading(s3.port, **OFFLOAD), "echo.yaml": republish_rule("echo", "t/#", "echo", payload="seen")}
    broker = serve(sluice, rules=rules, env=ENVIRONMENT)
    write_files(broker, client(broker), range(5))
    wait_until_offloaded(broker)
    rows = query(broker, "--topic", "t/1")
    assert numbers(rows) == list(range(5))
    assert numbers(query(broker, "--topic", "t/1", "--newest-first", "--limit", "2")) == [4, 3]
    assert ("sink", "republish", "republished") in steps(trace(broker, rows[2]["id"]))
    assert broker.api.post("archive/stats", {"topic": "t/1"})["data"] == [{"messages": 5, "bytes": 40}]
    assert (
        "Replayed 5 messages." in command(broker, "archive", "replay", "--topic", "t/1", "--to-topic", "again").stdout
    )
    assert {(file["uploaded"], len(file["holders"])) for file in broker.api.get("archive/files")["data"]} == {(True, 0)}

    stored = {key: body for key, body in s3.objects().items() if key.endswith(".jsonl.zst")}
    assert all(key.startswith("plant-1/flow/date=") and "/node=sluice%40127.0.0.1/" in key for key in stored)
    plain = subprocess.check_output(["zstdcat"], input=b"".join(stored.values())).decode()
    assert numbers([row for row in parse(plain) if row["topic"] == "t/1"]) == list(range(5))
    assert SECRET not in broker.output + json.dumps(broker.api.get("connectors"))


@pytest.mark.soak
def test_an_export_of_several_pages_is_complete_when_the_bucket_is_listed_again(sluice, client, s3):
    broker = serve(sluice, rules=uploading(s3.port, **OFFLOAD), env=ENVIRONMENT)
    publisher, search, rows = client(broker), {"topic": "t/1", "since": "1h", "limit": 2}, []
    write_files(broker, publisher, range(5))
    for _ in range(10):
        # Another offloaded file outdates the listing.
        publisher.publish("t/2", "later", qos=1)
        wait_until_written(broker)
        broker.ctl("archive", "rotate")
        wait_until_offloaded(broker)
        page = broker.api.post("archive/query", search)
        rows += page["data"]
        if not page["meta"]["hasnext"]:
            break
        search["cursor"] = page["meta"]["cursor"]
    assert numbers(rows) == list(range(5))


def test_an_outage_keeps_the_files_and_is_named_in_answers(sluice, client, s3):
    broker = sluice(rules=uploading(s3.port, **OFFLOAD), env=ENVIRONMENT)
    publisher = client(broker)
    write_files(broker, publisher, [0])
    wait_until_offloaded(broker)
    s3.stop()
    write_files(broker, publisher, [1, 2])
    wait_for(lambda: ALARM in alarms(broker))
    result = command(broker, "archive", "query", check=False)
    assert (result.returncode, numbers(parse(result.stdout))) == (1, [1, 2])
    assert "the uploaded files of flow cannot be" in result.stderr
    assert numbers(query(broker, "--since", str(parse(result.stdout)[0]["timestamp"]))) == [1, 2]
    broker.kill()
    s3.start()
    broker.start()
    wait_until_offloaded(broker)
    assert (numbers(query(broker)), alarms(broker)) == ([0, 1, 2], [])


@pytest.mark.parametrize(
    ("mistake", "advice"), [({"secret": "S3_WRONG"}, "secret_access_key"), ({"bucket": "absent"}, "upload.bucket")]
)
def test_a_mistake_raises_an_alarm_and_loses_nothing(sluice, client, s3, mistake, advice):
    broker = sluice(rules=uploading(s3.port, **mistake, **OFFLOAD), env=ENVIRONMENT)
    write_files(broker, client(broker), [0])
    wait_for(lambda: advice in broker.ctl("alarms", "activated").stdout)
    assert (numbers(query(broker)), s3.objects()) == ([0], {})
    broker.write_rules("archive.yaml", uploading(s3.port, **OFFLOAD)["archive.yaml"])
    broker.ask("rules reload")
    wait_until_offloaded(broker)
    assert (numbers(query(broker)), alarms(broker)) == ([0], [])


def test_an_existing_object_is_accepted_only_with_the_same_content(sluice, client, s3):
    broker = sluice(rules=uploading(s3.port), env=ENVIRONMENT)
    write_files(broker, client(broker), [0, 1])
    markers = wait_for(lambda: len(found := list(folder(broker).glob("date=*/*/.*.uploaded"))) == 2 and sorted(found))
    broker.terminate()
    key = "plant-1/flow/" + str(finished_files(folder(broker))[0].relative_to(folder(broker)))
    s3.put(key, b"something else")
    for marker in markers:
        marker.unlink()
    broker.start()
    wait_for(lambda: f"{key} exists with different content" in broker.ctl("alarms", "activated").stdout)
    assert [marker.exists() for marker in markers] == [False, True]
    assert (s3.objects()[key], numbers(query(broker, *PUBLISHED))) == (b"something else", [0, 1])


def test_a_node_uploads_as_it_stops_and_another_reads_its_objects(cluster, client, s3):
    first, second = cores(cluster, "n1", "n2", rules=uploading(s3.port, copies=1, events=False), env=ENVIRONMENT)
    client(second).publish("t/1", '{"n": 7}', qos=1)
    second.terminate()
    assert [(row["node"], row["payload"]) for row in query(first)] == [(name(second), '{"n": 7}')]


def test_an_answer_says_that_an_earlier_prefix_is_not_searched(sluice, client, s3):
    written = uploading(s3.port, **OFFLOAD)["archive.yaml"]
    broker = sluice(rules={"archive.yaml": written}, env=ENVIRONMENT)
    write_files(broker, client(broker), [1])
    wait_until_offloaded(broker)
    for prefix, found, warns in (("plant-2/", [], True), ("plant-1/", [1], False)):
        broker.write_rules("archive.yaml", written.replace("plant-1/", prefix))
        broker.ask("rules reload")
        wait_for(lambda found=found: numbers(query(broker)) == found)
        assert ("another bucket or prefix" in command(broker, "archive", "query").stderr) == warns


def test_a_disabled_connector_stops_uploads_and_not_the_archive(sluice, client):
    broker = sluice(rules=uploading(9, connector={"enable": False}, **OFFLOAD), env=ENVIRONMENT)
    write_files(broker, client(broker), [0])
    assert (numbers(query(broker)), alarms(broker)) == ([0], [])


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('"connector": "store"', '"connector": "stroe"', 'did you mean "store"'),
        ('"127.0.0.1"', '"https://s3.example.com"', "without scheme or port"),
        ('"plant-1/"', '"../up"', "such as plant-1/"),
        (f'"access_key_id": "{KEY_ID}"', '"description": ""', "access_key_id"),
    ],
)
def test_a_wrong_definition_is_refused_with_its_place(tmp_path, old, new, message):
    text = json.dumps(yaml.safe_load(uploading(9)["archive.yaml"]))
    assert old in text
    (tmp_path / "a.yaml").write_text(text.replace(old, new))
    result = run_sluice("rules", "check", str(tmp_path / "a.yaml"), check=False, env=ENVIRONMENT)
    assert result.returncode != 0
    assert message in result.stdout + result.stderr
    assert "a.yaml:1:" in result.stdout + result.stderr


@pytest.mark.soak
def test_a_listing_of_several_pages_is_complete(sluice, s3):
    broker = sluice(rules=uploading(s3.port, **OFFLOAD), env=ENVIRONMENT)
    broker.terminate()
    for number in range(1, 1051):
        row = {name: kind() for name, kind in COLUMNS.items()} | {"timestamp": 1_767_225_600_000 + number}
        path = folder(broker) / f"date=2026-01-01/node=sluice%40127.0.0.1/.20260101T000000Z-{number:06}.open"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(row, separators=(",", ":")) + "\n")
    broker.start()
    # Not for the folder to go: an upload that races with retention can leave its empty marker there.
    wait_for(
        lambda: (
            not [
                name
                for _, _, names in os.walk(folder(broker))
                for name in names
                if name.endswith((".open", ".part", ".zst"))
            ]
        ),
        300,
    )
    assert len(query(broker)) == 1050
