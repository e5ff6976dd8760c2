"""Services that lack conditional writes, throttle, break off, or fail for single objects."""

import json

import pytest

from support.archive import command, finished_files, folder, parse, query
from support.cluster import alarms
from support.live_files import matching
from support.s3 import ENVIRONMENT, SmallS3, uploading
from support.waiting import wait_for

OFFLOAD = {"retention": {"max_age": "1s"}, "events": False}
COLD = (403, "InvalidObjectState")
DENIED = (403, "AccessDenied")


@pytest.fixture
def s3():
    server = SmallS3(page_size=1000)
    yield server
    server.close()


def write_files(broker, publisher, numbers) -> None:
    [sink] = [sink["id"] for sink in broker.ask("sinks list") if sink["id"].startswith("archive:")]
    for number in numbers:
        publisher.publish("t/1", str(number), qos=1)
        broker.ask("archive rotate")
        # That waits only a second for the row. A search would fill the cache of listings.
        wait_for(lambda: (counts := broker.sink(sink))["queuing"] + counts["inflight"] == 0)
        broker.ask("archive rotate")


def row_keys(s3) -> list[str]:
    return sorted(key for key in s3.objects() if key.endswith(".jsonl.zst") and "/flow/date=" in key)


def markers(broker) -> list:
    return matching(folder(broker), "date=*/*/.*.uploaded")


def alarm_text(broker) -> str:
    return json.dumps(broker.ask("alarms activated"))


def search(broker) -> tuple[list[int], int, str]:
    result = command(broker, "archive", "query", check=False)
    return [int(row["payload"]) for row in parse(result.stdout)], result.returncode, result.stderr


def offloaded(sluice, client, s3, count: int, **options):
    """A broker whose files are only in the bucket."""
    broker = sluice(rules=uploading(s3.port, **OFFLOAD, **options), env=ENVIRONMENT)
    write_files(broker, client(broker), range(count))
    wait_for(lambda: len(row_keys(s3)) == count and not finished_files(folder(broker)))
    return broker


def in_turn(faults: list, is_listing: bool):
    return lambda request, key: faults.pop() if faults and is_listing == (not key) else None


@pytest.mark.parametrize("refusal", [(501, "NotImplemented"), (400, "InvalidArgument"), None], ids=str)
def test_a_service_without_conditional_writes_gets_files_and_keeps_its_objects(sluice, client, s3, refusal):
    s3.has_conditions = False
    conditional = []

    def refuse_conditions(request, key):
        if request.headers["If-None-Match"]:
            conditional.append(key)
            return refusal
        return None

    s3.fault = refuse_conditions
    broker = sluice(rules=uploading(s3.port, events=False), env=ENVIRONMENT)
    write_files(broker, client(broker), range(3))
    wait_for(lambda: len(markers(broker)) == 3)
    assert alarms(broker) == []
    assert refusal is None or len(conditional) == 1
    broker.terminate()

    other, _, cold = row_keys(s3)
    s3.put(other, b"something else")
    s3.fault = lambda request, key: COLD if key == cold else refuse_conditions(request, key)
    for marker in markers(broker):
        marker.unlink()
    s3.requests.clear()
    broker.start()
    wait_for(lambda: f"{other} exists with different content" in alarm_text(broker))
    wait_for(lambda: len(markers(broker)) == 2)
    assert [key for method, key in s3.requests if method == "PUT"] == []


def test_a_key_that_may_only_write_uploads_only_with_a_condition(sluice, client, s3):
    s3.fault = lambda request, key: DENIED if request.command == "GET" else None
    broker = sluice(rules=uploading(s3.port, events=False), env=ENVIRONMENT)
    publisher = client(broker)
    write_files(broker, publisher, [0])
    wait_for(lambda: len(markers(broker)) == 1)
    s3.fault = lambda request, key: (
        DENIED if request.command == "GET" else (501, "NotImplemented") if request.headers["If-None-Match"] else None
    )
    write_files(broker, publisher, [1])
    wait_for(lambda: "permissions" in alarm_text(broker))
    assert len(row_keys(s3)) == 1


@pytest.mark.parametrize("fault", [DENIED, (500, "InternalError")], ids=str)
def test_a_file_that_cannot_be_uploaded_holds_up_no_other(sluice, client, s3, fault):
    s3.fault = lambda request, key: fault if request.command == "PUT" and key.endswith("-000001.jsonl.zst") else None
    broker = sluice(rules=uploading(s3.port, events=False), env=ENVIRONMENT)
    write_files(broker, client(broker), range(3))
    wait_for(lambda: len(row_keys(s3)) == 2)
    wait_for(lambda: f"-000001.jsonl.zst cannot be uploaded: HTTP {fault[0]}" in alarm_text(broker))
    s3.fault = lambda request, key: None
    wait_for(lambda: len(row_keys(s3)) == 3 and alarms(broker) == [])


def test_reads_and_listings_are_retried(sluice, client, s3):
    broker = offloaded(sluice, client, s3, 3, connector={"transport_options": {"request_timeout": "5s"}})
    listing_faults = [(503, "SlowDown"), "cut", "cut without length", "reset"]
    s3.fault = in_turn(listing_faults, is_listing=True)
    assert (search(broker)[:2], listing_faults) == (([0, 1, 2], 0), [])
    for faults in (
        [(503, "SlowDown"), (500, "InternalError"), (429, "TooManyRequests", [("Retry-After", "0.2")])],
        ["cut", "cut without length", "reset", "reset"],
        ["silence"],
    ):
        s3.fault = in_turn(faults, is_listing=False)
        assert (search(broker)[:2], faults) == (([0, 1, 2], 0), [])

    s3.fault = lambda request, key: (503, "SlowDown", [("Retry-After", "3600")])
    s3.requests.clear()
    found, code, errors = search(broker)
    assert (found, code, len(s3.requests)) == ([], 1, 1)
    assert "the uploaded files of flow cannot be read: HTTP 503 SlowDown" in errors


def test_an_unreadable_object_is_named_and_hides_no_other(sluice, client, s3):
    broker = offloaded(sluice, client, s3, 14)
    keys = row_keys(s3)
    s3.fault = lambda request, key: COLD if key in keys[:12] else None
    found, code, errors = search(broker)
    assert (found, code, "secret_access_key" in errors) == ([12, 13], 1, False)
    assert f"s3://mqtt/{keys[0]} cannot be read: HTTP 403 InvalidObjectState; it is in a cold storage class" in errors

    faults = {keys[0]: DENIED, keys[5]: (500, "InternalError")}
    s3.fault = lambda request, key: faults.get(key)
    s3.requests.clear()
    found, code, errors = search(broker)
    assert (found, code) == ([number for number in range(14) if number not in (0, 5)], 1)
    assert f"{keys[0]} cannot be read: HTTP 403 AccessDenied; check the permissions" in errors
    assert f"{keys[5]} cannot be read: HTTP 500 InternalError" in errors
    assert s3.requests.count(("GET", keys[5])) <= 11
    s3.fault = lambda request, key: None
    assert len(query(broker)) == 14


def test_a_silent_object_is_waited_for_once(sluice, client, s3):
    broker = offloaded(sluice, client, s3, 4, connector={"transport_options": {"request_timeout": "5s"}})
    silent = row_keys(s3)[1]
    s3.fault = lambda request, key: "silence" if key == silent else None
    s3.requests.clear()
    found, code, errors = search(broker)
    assert (found, code, s3.requests.count(("GET", silent))) == ([0, 2, 3], 1, 2)
    assert f"{silent} cannot be read" in errors


def test_a_silent_bucket_does_not_cost_a_timeout_for_each_object(sluice, client, s3):
    broker = offloaded(sluice, client, s3, 6, connector={"transport_options": {"request_timeout": "5s"}})
    # With cached indexes, each object that times out ends a page of the query.
    assert search(broker)[:2] == (list(range(6)), 0)
    s3.fault = lambda request, key: "silence"
    s3.requests.clear()
    found, code, errors = search(broker)
    assert (found, code, len(s3.requests)) == ([], 1, 3)
    assert "the uploaded files of flow cannot be read" in errors


def test_every_page_reads_the_objects_that_a_listing_omits(sluice, client, s3):
    broker = sluice(rules=uploading(s3.port, **OFFLOAD), env=ENVIRONMENT)
    write_files(broker, client(broker), range(4))
    wait_for(lambda: len(row_keys(s3)) == 4 and not finished_files(folder(broker)))
    s3.unlisted = set(row_keys(s3)[1:])
    first = command(broker, "archive", "query", "--limit", "1")
    cursor = first.stderr.split("--cursor ")[1].split()[0]

    def rest() -> tuple[list[str], int, str]:
        broker.terminate()
        broker.start()
        result = command(broker, "archive", "query", "--cursor", cursor, check=False)
        return [row["payload"] for row in parse(result.stdout)], result.returncode, result.stderr

    assert rest()[:2] == (["1", "2", "3"], 0)
    s3.fault = lambda _, key: (500, "InternalError") if key else None
    assert rest()[:2] == ([], 1)
    s3.fault = lambda *_: None
    del s3.stored[row_keys(s3)[2]]
    payloads, code, errors = rest()
    assert (payloads, code, errors.count("lifecycle rule")) == (["1", "3"], 0, 1)
