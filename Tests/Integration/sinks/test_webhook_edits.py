"""Queued rows and dead letters follow their webhook through edits of the rules."""

import copy
import json
import random

import pytest

from support.api import serve
from support.barrier import wait_until_settled
from support.broker import run_sluice
from support.cluster import alarms, cores, join
from support.sizes import size
from support.waiting import wait_for

FAST = {"retry": {"initial": "20ms", "max": "100ms"}, "circuit_breaker": {"open_for": "100ms"}}
SQL = 'SELECT clientid, payload.n AS n FROM "t/#"'


def document(actions, rule="r"):
    return json.dumps({"version": 1, "rules": {rule: {"sql": SQL, "actions": actions}}}, indent=1)


def webhook(url, **keys):
    return {"webhook": {"url": url, **FAST, **keys}}


def install(node, actions, rule="r"):
    node.write_rules("r.yaml", document(actions, rule))
    return node.ask("rules reload")


def publish(publisher, numbers):
    publisher.publish_all("t/a", [b'{"n":%d}' % number for number in numbers], 1)


def arrived(receiver, path=""):
    return list(
        dict.fromkeys(request.json["n"] for request in list(receiver.accepted) if request.path.startswith(path))
    )


def dead_letters(node):
    groups = node.ask("dlq list", "--replicated=included")
    return {(group["sink"], group["cause"]): group["count"] for group in groups}


@pytest.fixture
def outage(faulty_receiver):
    receiver = faulty_receiver(lambda request, number: receiver.status)
    receiver.status = 503
    return receiver


def test_queued_rows_get_the_corrected_request_and_keep_their_ids(sluice, client, outage, faulty_receiver):
    rules = {"r.yaml": document([webhook(outage.url + "/old", auth={"bearer": "${env:OLD}"})])}
    node = sluice(rules=rules, env={"OLD": "old-token", "NEW": "new-token"})
    publish(client(node, "c"), range(20))
    wait_for(lambda: outage.seen)
    receiver = faulty_receiver()
    install(
        node, [webhook(receiver.url + "/new/${clientid}", auth={"bearer": "${env:NEW}"}, body={"n": "${n}", "v": 2})]
    )
    wait_for(lambda: len(receiver.accepted) == 20)
    assert [request.json for request in receiver.accepted] == [{"n": n, "v": 2} for n in range(20)]
    assert {(one.path, one.headers["Authorization"]) for one in receiver.accepted} == {("/new/c", "Bearer new-token")}
    assert receiver.accepted[0].headers["Webhook-Id"] == outage.seen[0].headers["Webhook-Id"]


@pytest.mark.parametrize("is_named", [False, True])
def test_an_ambiguous_edit_parks_the_rows_unless_the_webhooks_have_names(sluice, client, outage, is_named):
    def actions(*paths):
        return [webhook(f"{outage.url}/{path}") | ({"name": path[0]} if is_named else {}) for path in paths]

    node = sluice(rules={"r.yaml": document(actions("a1", "b1"))})
    node.ctl("actions", "pause", "a" if is_named else "http:r~1")
    outage.status = 200
    publish(client(node, "c"), range(5))
    wait_for(lambda: node.sink("http:r~2")["success"] == 5)
    install(node, actions("b2", "a2"))
    if is_named:
        node.ctl("actions", "resume", "a")
    else:
        wait_for(lambda: any(alarm.startswith("action_removed:http:r~1@") for alarm in alarms(node)))
        assert [(cause, count) for (_, cause), count in dead_letters(node).items()] == [("action_removed", 5)]
        assert node.ctl("dlq", "replay", check=False).returncode == 1
        assert node.ctl_json("dlq", "replay", "--action", "r", "--to", "http:r~2")["replayed"] == 5
    wait_for(lambda: arrived(outage, "/a2") == list(range(5)))
    assert arrived(outage, "/b2") == []
    wait_for(lambda: not alarms(node))


def test_changes_say_how_many_rows_they_affect(sluice, client, outage):
    node = serve(sluice)
    file = node.folder / "proposed.yaml"

    def run(command, actions):
        file.write_text(document(actions))
        output = run_sluice("rules", command, str(file), "--config", str(node.config), "--json").stdout
        return [(one["action"], one["effect"], one["rows"]) for one in json.loads(output).get("queued_rows", [])]

    assert run("apply", [webhook(outage.url)]) == []
    publish(client(node, "c"), range(7))
    assert run("diff", [{"console": {}}]) == [("http:r~1", "removed", 7)]
    assert run("diff", [webhook(outage.url + "/x")]) == [("http:r~1", "changed", 7)]
    assert run("apply", [webhook(outage.url, enable=False)]) == [("http:r~1", "disabled", 7)]
    assert run("apply", [webhook(outage.url)]) == [("http:r~1", "resumed", 7)]

    node.api.post("webhooks", {"name": "made", "trigger": "t/#", "url": outage.url}, 201)
    publish(client(node, "c"), range(3))
    assert node.api.request("DELETE", "webhooks/made").headers["sluice-affected-rows"] == "3"
    replayed = node.api.post("dead_letters/replay", {"sink": "made", "to": "r"})
    assert [one["replayed"] for one in replayed["data"]] == [3]


def test_a_removed_backlog_outlasts_the_dead_letter_bound_and_a_restart(sluice, client, outage):
    config = {"rules": {"dead_letters": {"max_bytes": "64KB"}}}
    node = sluice(config=config, rules={"r.yaml": document([webhook(outage.url)])})
    publish(client(node, "c"), range(2000))
    install(node, [{"console": {}}])
    wait_for(lambda: dead_letters(node) == {("http:r~1", "action_removed"): 2000})
    node.kill()
    node.start()
    assert dead_letters(node) == {("http:r~1", "action_removed"): 2000}
    unknown = node.ctl("dlq", "list", "--action", "typo", check=False)
    assert unknown.returncode != 0 and "http:r~1" in unknown.stderr
    outage.status = 200
    install(node, [webhook(outage.url)])
    wait_for(lambda: len(arrived(outage)) == 2000, 60)
    assert arrived(outage) == list(range(2000))


def test_removed_webhooks_of_one_position_keep_their_rows_apart(sluice, client, outage):
    actions = [webhook(f"{outage.url}/{name}") | {"name": name} for name in "abc"]
    node = sluice(rules={"r.yaml": document(actions)})
    publish(client(node, "p"), range(3))
    install(node, actions[1:])
    install(node, actions[2:])
    wait_for(lambda: dead_letters(node) == {(f"http:r~1@{name}", "action_removed"): 3 for name in "ab"})
    assert node.ctl_json("dlq", "purge", "--action", "http:r~1")["purged"] == 0
    assert node.ctl_json("dlq", "replay", "--action", "a", "--to", "c")["replayed"] == 3


def test_a_disabled_backlog_is_listed_and_can_be_paused(sluice, client, outage):
    node = sluice(rules={"r.yaml": document([webhook(outage.url)])})
    publish(client(node, "c"), range(5))
    install(node, [webhook(outage.url, enable=False)])
    wait_for(
        lambda: (
            [(one["status"], one["cluster_queued"]) for one in node.ctl_json("actions", "list")] == [("disabled", 5)]
        )
    )
    node.ctl("actions", "pause", "r")
    install(node, [webhook(outage.url)])
    assert node.ask("sinks show", "r")["paused"]


def test_a_corrected_body_gets_a_binary_payload_intact(sluice, client, outage):
    def rules(**keys):
        return document([webhook(outage.url, **keys)]).replace("payload.n AS n", "payload")

    node = sluice(rules={"r.yaml": rules()})
    client(node).publish("t/a", b"\xff\x00\x81A", qos=1)
    node.write_rules("r.yaml", rules(body="${payload}", headers={"content-type": "application/octet-stream"}))
    wait_for(lambda: any(request.body == b"\xff\x00\x81A" for request in outage.seen))


def test_a_node_that_lacks_a_new_webhooks_secret_misroutes_no_backlog(cluster, client, outage):
    nodes = cores(cluster, "a", "b", env={"TOKEN": "t"})
    nodes[0].terminate()
    del nodes[0].environment["TOKEN"]
    nodes[0].start()
    install(nodes[1], [webhook(outage.url + "/old")])
    publish(client(nodes[1], "c"), range(5))
    install(nodes[1], [webhook(outage.url + "/fixed"), webhook(outage.url + "/other", auth={"bearer": "${env:TOKEN}"})])
    wait_for(
        lambda: [(cause, count) for (_, cause), count in dead_letters(nodes[1]).items()] == [("action_removed", 5)]
    )
    assert {request.path for request in outage.seen} <= {"/old"}


def test_a_joining_nodes_backlog_does_not_go_to_the_clusters_webhook(cluster, client, outage):
    first, joiner = (cluster(name, rules={"r.yaml": document([webhook(f"{outage.url}/{name}")])}) for name in "ab")
    publish(client(joiner, "c"), range(5))
    join(joiner, first)
    wait_for(lambda: any(alarm.startswith("action_removed:") for alarm in alarms(first)), 20)
    assert {request.path for request in outage.seen} == {"/b"}


def test_a_restarted_core_admits_clients_only_with_the_edit_that_it_missed(cluster, client, outage):
    """Rows of an earlier version of a webhook are sent first, so they would overtake the backlog."""
    nodes = cores(cluster, *"abc")
    install(nodes[0], [webhook(outage.url + "/old")])
    wait_until_settled(nodes)
    nodes[2].terminate()
    slow_to_load = {f"x{n}": {"sql": SQL.replace("t/#", f"x/{n}"), "actions": [{"console": {}}]} for n in range(800)}
    nodes[0].write_rules("x.yaml", json.dumps({"version": 1, "rules": slow_to_load}, indent=1))
    install(nodes[0], [webhook(outage.url + "/new")])
    with client(nodes[0], "c") as publisher:
        publish(publisher, range(20))
    wait_for(lambda: outage.seen)
    publish(client(nodes[2].start(), "c"), range(20, 40))
    install(nodes[0], [webhook(outage.url + "/newer")])
    wait_for(lambda: any(request.path == "/newer" for request in outage.seen), 20)
    outage.status = 200
    wait_for(lambda: len(arrived(outage)) == 40, 20)
    assert arrived(outage) == list(range(40))


class History:
    """A rule with up to four webhooks. Each takes the numbers with its remainder, so that a row shows whose it is."""

    def __init__(self, nodes, receiver, seed):
        self.nodes, self.receiver, self.chance = nodes, receiver, random.Random(seed)
        self.rule, self.hooks, self.versions = "r", [self.hook(0), self.hook(1)], []
        self.expected, self.published = [], 0

    def hook(self, remainder):
        return {"remainder": remainder, "version": 0, "enable": True, "is_named": self.chance.random() < 0.3}

    def action(self, hook):
        action = webhook(f"{self.receiver.url}/{hook['remainder']}/{hook['version']}", enable=hook["enable"])
        name = {"name": f"hook{hook['remainder']}"} if hook["is_named"] else {}
        return action | name | {"when": f"n mod 4 = {hook['remainder']}"}

    def install(self):
        self.versions.append((self.rule, copy.deepcopy(self.hooks)))
        install(
            self.nodes[0], [self.action(hook) for hook in self.hooks] + [{"console": {}, "when": "n < 0"}], self.rule
        )
        wait_until_settled(self.nodes)

    def publish(self, client):
        numbers = range(self.published, self.published + self.chance.choice([4, 40]))
        with client(self.chance.choice(self.nodes), "c") as publisher:
            publish(publisher, numbers)
        enabled = {hook["remainder"] for hook in self.hooks if hook["enable"]}
        self.expected += [number for number in numbers if number % 4 in enabled]
        self.published = numbers.stop

    def edit(self, kind):
        hook = self.chance.choice(self.hooks) if self.hooks else None
        free = sorted(set(range(4)) - {one["remainder"] for one in self.hooks})
        if kind == "insert" and free:
            self.hooks.insert(0, self.hook(self.chance.choice(free)))
        elif kind == "swap":
            self.hooks.reverse()
        elif kind == "rename":
            self.rule = f"r{len(self.versions)}"
        elif kind == "roll back":
            self.rule, self.hooks = copy.deepcopy(self.versions[max(0, len(self.versions) - 2)])
        elif hook and kind == "change":
            hook["version"] += 1
        elif hook and kind == "disable":
            hook["enable"] = not hook["enable"]
        elif hook and kind == "remove":
            self.hooks.remove(hook)
        self.install()

    def dead_numbers(self):
        return {
            json.loads(letter["request"]["body"])["n"]
            for letter in self.nodes[0].ctl_json("dlq", "show", "--limit", "1000")
        }


@pytest.mark.parametrize("core_count", [1, 3])
@pytest.mark.parametrize("seed", range(size(2, 8, "EDIT_HISTORIES")))
def test_seeded_edits_lose_and_misroute_nothing(cluster, client, outage, core_count, seed):
    history = History(cores(cluster, *"abc"[:core_count]), outage, seed)
    history.install()
    for _ in range(16):
        history.publish(client)
        step = history.chance.choice(
            ["insert", "swap", "rename", "change", "disable", "remove", "roll back", "kill", "toggle"]
        )
        print(step, history.rule, history.hooks)
        if step == "kill":
            node = history.chance.choice(history.nodes)
            node.kill()
            node.start()
        elif step == "toggle":
            outage.status = 200 if outage.status == 503 else 503
        else:
            history.edit(step)
    for hook in history.hooks:
        hook["enable"] = True
    history.install()
    outage.status = 200

    def missing():
        return set(history.expected) - set(arrived(outage)) - history.dead_numbers()

    wait_for(lambda: not missing(), 30, lambda: f"the rows {sorted(missing())}")
    assert [one.path for one in outage.seen if one.json["n"] % 4 != int(one.path.split("/")[1])] == []
    for remainder in range(4):
        numbers = arrived(outage, f"/{remainder}/")
        assert numbers == sorted(numbers)
