"""Archive queries with the newest row first, text search, their progress, and trying a statement on the archive."""

import datetime
import json
import random

import pytest

from support.api import brokers, serve, shared_cluster
from support.archive import archives, payload, query
from support.mqtt import Client
from support.waiting import wait_for

MESSAGES = 1200
ODD = [b"line\nbreak", b'quo"te\\n', "温度".encode(), b"\xff\xfeneedle\x00", b"\x01"]


@pytest.fixture(scope="module")
def node():
    """Several finished files of several frames, an open file, and a second archive that overlaps them."""
    chance = random.Random(1)
    with brokers() as start:
        node = serve(start, rules=archives(flow={"rotate": {"size": "150KB"}, "consume": True}, a={"trigger": "p/a"}))
        clients = [Client(node.port, f"dev-{number}") for number in range(4)]
        for first in range(0, MESSAGES, 20):
            publisher = chance.choice(clients)
            readings = [json.dumps({"n": first + n, "pad": "x" * 200}) for n in range(20)]
            publisher.publish_all(f"p/{chance.choice('abc')}", readings)
            publisher.ping()
        clients[0].publish_all("odd", ODD)
        clients[0].ping()
        wait_for(lambda: len(rows(node.api, topic="odd")) == len(ODD))
        yield node
        for client in clients:
            client.close()


def rfc3339(milliseconds):
    time = datetime.datetime.fromtimestamp(0, datetime.UTC) + datetime.timedelta(milliseconds=milliseconds)
    return time.isoformat(timespec="milliseconds")


def pages(api, **search):
    found = [api.post("archive/query", search)]
    while found[-1]["meta"]["hasnext"]:
        assert len(found) < 500, "the cursor does not advance"
        found.append(api.post("archive/query", {**search, "cursor": found[-1]["meta"]["cursor"]}))
    return found


def rows(api, **search):
    return [row for page in pages(api, **{"limit": 10000, **search}) for row in page["data"]]


def test_random_queries_give_the_oldest_first_result_reversed(node):
    chance, everything = random.Random(2), rows(node.api)
    assert len(node.api.get("archive/files")["data"]) >= 4
    for _ in range(20):
        row = chance.choice(everything)
        conditions = {
            "client": row["clientid"],
            "topic": row["topic"] or "#",
            "since": rfc3339(row["timestamp"]),
            "until": rfc3339(row["timestamp"] + chance.randint(0, 1)),
            "text": f'"n": {chance.randrange(1, 10)}',
            "archive": chance.choice(["flow", "a"]),
            "where": f"payload.n > {chance.randrange(MESSAGES)}",
        }
        search = dict(chance.sample(sorted(conditions.items()), chance.randint(0, 2)))
        expected = rows(node.api, **search)[::-1]
        limit = len(expected) // chance.randint(1, 7) + 1
        assert rows(node.api, order="newest", limit=limit, **search) == expected, search


def test_the_newest_page_reads_little_and_the_progress_reaches_all_files(node):
    found = pages(node.api, order="newest", limit=100, archive="flow")
    progress = [page["meta"]["statistics"] for page in found]
    files = len(node.api.get("archive/files", archive="flow")["data"])
    assert {page["files"] for page in progress} == {files}
    done = [page["files_done"] for page in progress]
    assert done == sorted(done) and done[0] < done[-1] == files
    assert progress[0]["scanned_rows"] < MESSAGES / 2


def test_a_cursor_keeps_its_order(node):
    cursor = node.api.post("archive/query", {"order": "newest", "limit": 3})["meta"]["cursor"]
    assert node.api.post("archive/query", {"cursor": cursor, "limit": 3})["data"] == rows(node.api)[::-1][3:6]
    for search in (
        {"cursor": cursor, "order": "oldest"},
        {"order": "newest", "follow": True},
        {"order": "up"},
        {"text": "x" * 1025},
    ):
        node.api.post("archive/query", search, status=400)
    node.api.post("archive/replay", {"query": {"order": "newest"}, "to_topic": "t", "dry_run": True}, status=400)


@pytest.mark.parametrize("text", ["n", "\n", "\\n", '"', "度", "needle", "0001", "u", "odd", "dev-0", "ODD"])
def test_text_is_a_part_of_the_payload_topic_or_client_id(node, text):
    odd = rows(node.api, topic="odd")
    expected = [row for row in odd if text.encode() in payload(row) or text in row["topic"] or text in row["clientid"]]
    assert rows(node.api, topic="odd", text=text) == expected


def test_a_viewers_text_does_not_match_payloads(node):
    viewer = node.api.role("viewer")
    assert rows(viewer, text="break") == rows(viewer, text="needle") == []
    assert len(rows(viewer, text="odd")) == len(ODD)


def test_following_applies_the_text(node):
    page = node.api.post("archive/query", {"follow": True, "text": "break", "since": "1h"})
    assert [row["payload"] for row in page["data"]] == ["line\nbreak"]
    again = node.api.post("archive/query", {"follow": True, "text": "break", "cursor": page["meta"]["cursor"]})
    assert again["data"] == []


def test_the_command_line_and_the_timeline_take_the_order(node):
    assert query(node, "--newest-first", "--text", "odd") == rows(node.api, topic="odd")[::-1]
    timeline = node.api.get("clients/dev-0/timeline", order="newest", limit=5)["data"]
    assert timeline == rows(node.api, client="dev-0")[::-1][:5]
    node.api.expect(400, "GET", "clients/dev-0/timeline", order="up")


def test_a_statement_is_tried_on_the_newest_events_once_each(node):
    sql = f'SELECT payload.n AS n FROM "p/a", "p/b", "p/c" WHERE payload.n >= {MESSAGES - 10}'
    assert node.api.post("rules_try_archive", {"sql": sql, "limit": 100}) == {
        "read": 100, "passed": 10, "filtered": 90, "failed": 0, "rows": 10, "first_error": None, "complete": True,
        "changed": None, "changes": [], "missing_nodes": [], "coverage": [],
    }  # fmt: skip
    assert node.api.post("rules_try_archive", {"sql": sql, "limit": 10000})["read"] == MESSAGES
    failing = node.api.post("rules_try_archive", {"sql": 'SELECT payload.n FROM "odd"'})
    assert failing["failed"] == len(ODD) and "decode_json" in failing["first_error"]
    assert node.api.post("rules_try_archive", {"sql": 'SELECT * FROM "odd"'})["passed"] == len(ODD)
    assert node.api.post("rules_try_archive", {"sql": 'SELECT * FROM "$events/client_connected"'})["passed"] >= 4


def test_a_trial_shows_the_rows_that_would_change(node):
    sql = 'SELECT payload.n AS n, uuid_v4() AS u FROM "p/#" WHERE payload.n >= {}'
    node.api.post("rules", {"id": "old", "sql": sql.format(MESSAGES - 50), "enable": False}, status=201)
    result = node.api.post("rules_try_archive", {"sql": sql.format(MESSAGES - 20), "id": "old"})
    assert (result["read"], result["changed"], len(result["changes"])) == (1000, 30, 20)
    change = result["changes"][0]
    assert (len(change["id"]), change["topic"][:2], change["after"]) == (32, "p/", [])
    assert MESSAGES - 50 <= json.loads(change["before"][0])["n"] < MESSAGES - 20
    node.api.post("rules_try_archive", {"sql": sql.format(0), "id": "nothing"}, status=404)
    for body in ({"sql": "SELECT"}, {"sql": sql.format(0), "limit": 0}, {"sql": sql.format(0), "limit": 10001}):
        node.api.post("rules_try_archive", body, status=400)


def test_a_cluster_merges_the_rows_and_rule_counters_of_its_nodes():
    with shared_cluster(rules=archives(flow={"events": False})) as nodes:
        api = nodes[0].api
        api.post("rules", {"id": "r", "sql": 'SELECT payload.n AS n FROM "t"'}, status=201)
        for node in nodes:
            wait_for(lambda node=node: node.api.request("GET", "rules/r").status == 200)
        for number in range(12):
            nodes[number % 3].api.publish("t", json.dumps({"n": number}))
        nodes[2].api.publish("t", "not JSON")
        wait_for(lambda: len(rows(api)) == 13)
        assert rows(api, order="newest", limit=2) == rows(api)[::-1]
        trial = api.post("rules_try_archive", {"sql": 'SELECT payload.n AS n FROM "t"', "id": "r"})
        assert (trial["passed"], trial["failed"], trial["changed"]) == (12, 1, 0)
        [rule] = api.get("rules", like_from="t", metrics="true")["data"]
        assert (rule["metrics"]["passed"], rule["metrics"]["failed.exception"]) == (12, 1)
        assert api.get("rules/r")["last_error"]["error"].startswith("decode_json")
        assert {node.api.get("rules/r")["revision"] for node in nodes} == {rule["revision"]}
