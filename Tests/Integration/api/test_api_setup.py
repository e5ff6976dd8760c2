"""The single-use link that creates the first administrator."""

from concurrent.futures import ThreadPoolExecutor

from support.api import PASSWORD, serve, serve_cluster
from support.broker import free_port
from support.waiting import wait_for

BAD_TOKEN = (401, "BAD_SETUP_TOKEN")


def token(node):
    return node.wait_for_output(r"single-use link: http://127\.0\.0\.1:\d+/#/setup\?token=([0-9a-f]{32,})\n")[1]


def set_up(node, username="root", **members):
    body = {"token": token(node), "username": username, "password": PASSWORD, **members}
    return node.api.using(None).request("POST", "setup", body)


def outcome(reply):
    return reply.status, reply.value.get("code")


def is_needed(node):
    return node.api.using(None).get("setup")["needed"]


def test_the_link_creates_one_administrator(sluice):
    node = serve(sluice)
    assert f"Dashboard on {node.api.url}/ started.\n" in node.output
    node.ctl("admins", "add", "watcher", PASSWORD, "--role", "viewer")
    assert is_needed(node)
    assert outcome(set_up(node, token=token(node)[:-1])) == BAD_TOKEN
    assert set_up(node, password="short").status == 400
    assert set_up(node, "no spaces").status == 400
    assert set_up(node, "watcher").status == 409

    with ThreadPoolExecutor(4) as pool:
        replies = sorted(pool.map(lambda name: set_up(node, name), "abcd"), key=outcome)
    assert list(map(outcome, replies)) == [(200, None)] + [BAD_TOKEN] * 3
    session = replies[0].value
    users = node.api.using("Bearer " + session["token"]).get("users")
    (winner,) = (user["username"] for user in users if user["role"] == "administrator")
    assert session.keys() == node.api.post("login", {"username": winner, "password": PASSWORD}).keys()
    assert not is_needed(node)

    entries = [entry for entry in node.api.get("audit")["data"] if entry["operation"] == "setup"]
    assert [entry["target"] for entry in entries if entry["result"] == "ok"] == [winner]
    assert any(entry["target"] == "" for entry in entries)
    assert token(node)[:-1] not in (node.data / "audit.jsonl").read_text()
    assert node.output.count(token(node)[:-1]) == 1
    node.terminate()
    assert "single-use link" not in node.start().output


def test_a_restart_or_any_administrator_ends_the_link(sluice):
    node = serve(sluice)
    first = token(node)
    node.terminate()
    node.start()
    assert outcome(set_up(node, token=first)) == BAD_TOKEN
    node.ctl("admins", "add", "brief", PASSWORD)
    node.ctl("admins", "del", "brief")
    assert is_needed(node)
    assert outcome(set_up(node)) == BAD_TOKEN


def test_wrong_tokens_are_limited(sluice):
    node = serve(sluice)
    assert [set_up(node, token="wrong").status for _ in range(11)] == [401] * 10 + [429]


def test_a_wildcard_address_is_printed_as_a_local_one(sluice):
    port = free_port()
    node = sluice(config={"dashboard": {"listeners": {"http": {"bind": port}}}})
    assert f"Dashboard on http://127.0.0.1:{port}/ started.\n" in node.output


def test_one_link_wins_in_a_cluster_also_against_a_node_that_was_down(cluster):
    *nodes, late = serve_cluster(cluster)
    assert outcome(set_up(nodes[1], token=token(nodes[0]))) == BAD_TOKEN
    late.terminate()
    wait_for(lambda: nodes[0].api.get("cluster/status")["quorum"])
    replies = {}

    def settle(index):
        replies[index] = set_up(nodes[index], f"root{index}")
        return replies[index].status != 503

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda index: wait_for(lambda: settle(index), 30), (0, 1)))
    assert sorted(map(outcome, replies.values())) == [(200, None), BAD_TOKEN]

    for node in nodes:
        node.kill()
    late.start()
    assert set_up(late, "second").status == 503
    nodes[0].start()
    wait_for(lambda: not is_needed(late), 30)
    assert outcome(set_up(late, "second")) == BAD_TOKEN
