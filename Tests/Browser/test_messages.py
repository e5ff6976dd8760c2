"""Searching, following, exporting, replaying and tracing archived messages."""

import json

from playwright.sync_api import expect

from scene import MARKUP, add_webhook, archived, publish
from support.mqtt import Client, unique
from support.waiting import wait_for


def test_search_export_and_replay(nodes, tab):
    topic = unique("found")
    for index, node in enumerate(nodes):
        publish(node, topic, [json.dumps({"n": index * 50 + n}) for n in range(50)])
    archived(nodes[0].api, topic, 150)
    tab.go("messages", topic=topic, event="message.publish")
    expect(tab.rows).to_have_count(100)
    expect(tab.rows.first).to_contain_text('{"n": 149}')
    tab.click("Load older rows")
    expect(tab.rows).to_have_count(150)

    tab.field("SQL condition").fill("payload.n >= 147")
    tab.click("Search")
    expect(tab.rows).to_have_count(3)
    tab.page.reload()
    expect(tab.rows).to_have_count(3)
    wanted = [json.dumps({"n": n}) for n in (147, 148, 149)]
    assert sorted(row["payload"] for row in tab.export()) == wanted

    with Client(nodes[1].port, unique()) as subscriber:
        subscriber.subscribe(f"again/{topic}")
        tab.open_dialog("Replay")
        tab.field("Topic or name").fill("again/${topic}")
        tab.confirm("Count messages")
        expect(tab.dialog).to_contain_text("3 messages will be replayed.")
        tab.confirm("Replay")
        expect(tab.dialog).to_contain_text("Replayed 3 messages.")
        assert sorted(message.payload.decode() for message in subscriber.receive(3)) == wanted
        tab.click("Done")

        request = {"query": {"topic": topic}, "to_topic": f"again/{topic}", "rate": 0.001, "limit": 2}
        path = f"jobs/{nodes[1].api.post('archive/replay', request, status=202)['id']}"
        subscriber.message()
        nodes[1].api.delete(path)
        wait_for(lambda: nodes[1].api.get(path)["state"] == "cancelled")
        tab.open_dialog("Replay")
        tab.dialog.locator(".row", has_text=f"again/{topic}").get_by_role("button", name="Resume").click()
        expect(tab.dialog).to_contain_text("Replayed 2 messages.")


def test_the_histogram_counts_the_searched_rows_and_narrows_the_period(nodes, tab):
    topic = unique("counted")
    publish(nodes[1], topic, ["x"] * 7)
    archived(nodes[0].api, topic, 7)
    tab.go("messages", topic=topic, event="message.publish")
    chart = tab.main.locator(".histogram")
    expect(chart.locator(".legend")).to_have_text("Rows over time7")
    chart.locator("rect").first.click()
    expect(tab.field("Time range")).to_have_value("custom")
    expect(tab.rows.first).to_contain_text(topic)
    expect(chart.locator(".legend strong")).to_have_text(str(tab.rows.count()))


def test_live_rows_wait_during_a_pause_and_are_bounded(nodes, tab):
    topic = unique("live")
    tab.go("messages", topic=topic, event="message.publish")
    tab.main.get_by_role("switch").click()
    tab.shows("Waiting for messages")
    publish(nodes[1], topic, ["first"])
    expect(tab.rows).to_contain_text(["first"])
    tab.click("Pause")
    publish(nodes[2], topic, [f"later {n}" for n in range(1010)])
    archived(nodes[0].api, topic, 1000)
    expect(tab.rows).to_have_count(1)
    tab.click("Resume")
    expect(tab.main.locator(".result-bar")).to_contain_text("1,000 rows · 11 skipped")
    expect(tab.rows.first).to_contain_text("later 1009")


def test_a_trace_shows_each_stage_and_leads_to_the_playground(nodes, tab, receiver):
    add_webhook(nodes, "traced", receiver.url)
    with Client(nodes[2].port, "trace-reader", version=5) as subscriber:
        subscriber.subscribe("traced/#", qos=1)
        publish(nodes[1], "traced/a", ['{"temp": 3}'], "trace-writer")
        subscriber.receive()
        subscriber.ping()
    wait_for(lambda: receiver.accepted)
    tab.go("")
    tab.search(archived(nodes[0].api, "traced/a")[0]["id"].lower())
    stages = tab.main.locator(".timeline > li")
    expect(stages).to_contain_text(["trace-writer", "Passed", "Delivered", "Acknowledged"])
    tab.link("Open in the playground").click()
    expect(tab.card("Result")).to_contain_text("trace-writer")

    publish(nodes[1], "traced/for-the-rule", ["{}"], "rule-feeder")
    wait_for(lambda: len(receiver.accepted) == 2)
    wait_for(lambda: len(nodes[0].api.post("archive/query", {"topic": "traced/for-the-rule"})["data"]) == 2)
    tab.go("messages", client="rule-feeder")
    expect(tab.rows.locator(".badge")).to_have_text(["Published"])
    tab.field("Event").select_option("message.dropped")
    tab.click("Search")
    expect(tab.rows.locator(".badge")).to_have_text(["No subscribers"])
    tab.rows.locator(".message-id").click()
    expect(stages.last).to_contain_text("The rules took it.")

    with Client(nodes[1].port, unique()) as subscriber:
        subscriber.subscribe("untraced/#")
        publish(nodes[1], "untraced/a", ["{}"])
        subscriber.receive()
    tab.go("messages", archived(nodes[0].api, "untraced/a")[0]["id"])
    expect(stages.last).to_contain_text("Not recorded")


def test_transformations_are_listed_in_order_and_traced(nodes, tab):
    operations = [{"key": "topic", "value": "'moved/a, b'"}, {"key": "qos", "value": "0"}]
    move = {"name": "move", "topics": "stamped/#", "failure_action": "ignore", "operations": operations}
    nodes[0].api.post("message_transformations", move, 201)
    publish(nodes[0], "stamped/a", ["{}", "not JSON"])
    tab.go("messages", archived(nodes[0].api, "moved/#")[0]["id"])
    changes = ["Set payload.sender", "Topic stamped/a → moved/a, b · QoS 1 → 0"]
    expect(tab.main.locator(".step", has_text="Transformed")).to_contain_text(changes)
    tab.main.get_by_role("link", name="stamp", exact=True).click()
    rows = tab.main.get_by_role("group", name="Transformations").locator("tbody tr")
    cells = ["1", "stamp", "stamped/#", "payload.sender ← clientid", "Reject", "2", "1"]
    expect(rows.first.locator("td")).to_contain_text(cells)
    expect(rows.last.locator("td")).to_contain_text(["2", "move", "Pass on", "1", "0"])
    expect(tab.main.get_by_role("group", name="Latest errors of stamp")).to_contain_text("not JSON")
    rows.last.get_by_role("switch").click()
    expect(rows.last.get_by_role("switch")).not_to_be_checked()
    nodes[0].api.delete("message_transformations/transformation/move")


def test_a_trace_follows_a_message_into_its_windows(nodes, tab):
    name = unique("windowed")
    sql = f'SELECT count(*) AS n FROM "{name}" GROUP BY countwindow(2, 1)'
    nodes[0].api.post("rules", {"id": name, "sql": sql, "actions": [{"function": "console"}]}, 201)
    publish(nodes[0], name, ["{}", "{}"])
    identifier = archived(nodes[0].api, name, 2)[1]["id"]
    wanted = {"counted", "row", "open", "delivered"}
    wait_for(lambda: wanted <= {step["outcome"] for step in nodes[0].api.get(f"messages/{identifier}")["steps"]})
    tab.go("messages", identifier)
    stages = tab.main.locator(".timeline > li")
    expect(stages.nth(1).locator(".step")).to_contain_text(["Passed", "Count window", "Row made", "has not closed"])
    expect(stages.nth(2)).to_contain_text("Delivered")
    nodes[0].api.delete(f"rules/{name}")


def test_a_trace_explains_a_waiting_and_a_retained_message(nodes, tab):
    topic = unique("fated")
    with Client(nodes[1].port, unique()) as publisher:
        publisher.publish(f"$delayed/3600/{topic}", "later", qos=1)
        publisher.publish(topic, "kept", qos=1, retain=True)
        [waiting] = [each for each in nodes[1].ask("delayed list") if each["topic"] == topic]
        stages = tab.main.locator(".timeline > li")
        tab.go("messages", waiting["msgid"])
        expect(stages).to_contain_text(["It is waiting to be published.", *["It has not been published."] * 3])
        tab.go("messages", archived(nodes[0].api, topic)[0]["id"])
        expect(stages.last).to_contain_text("New subscriptions get it.")
        publisher.publish(topic, "", qos=1, retain=True)
    nodes[1].ask("delayed delete", topic)


def test_the_search_box_leads_to_a_topic(nodes, tab):
    topic = unique("boxed/topic")
    publish(nodes[0], topic, ["needle"])
    archived(nodes[0].api, topic)
    tab.go("")
    tab.search(topic)
    tab.main.get_by_role("link", name=f"Messages on the topic {topic}").click()
    expect(tab.rows.filter(has_text="needle")).to_have_count(1)


def test_a_new_node_has_empty_screens_and_gets_an_archive(lone_node, open_tab):
    tab = open_tab(lone_node)
    for screen, text in (
        ("", "The node is running"),
        ("flow", "No rules yet"),
        ("rules", "No rules yet"),
        ("actions", "No actions yet"),
        ("clients", "No clients"),
    ):
        tab.go(screen)
        tab.shows(text)
    tab.search("nobody")
    tab.shows("No client or rule matches")
    tab.go("clients", "nobody")
    tab.shows("Messages are not archived")
    tab.go("messages")
    tab.link("Create an archive").click()
    tab.fill({"Name": "flow", "trigger": "first/#"})
    tab.field("Let clients subscribe to it as a stream").check()
    tab.click("Save")
    expect(tab.page.locator("h1")).to_have_text("flow")
    tab.card("Streams").get_by_role("button", name="Copy").click()
    assert (stream := tab.copied()) == "$stream/flow/first/#"
    with Client(lone_node.port, "historian", version=5) as reader:
        reader.subscribe(stream)
        publish(lone_node, "first", ["archived"])
        assert reader.message().payload == b"archived"
        tab.go("clients", "historian")
        expect(tab.card("Subscriptions").get_by_role("link")).to_have_text([stream, "Stream"])
        tab.link("Stream").click()
        expect(tab.row("flow").locator("td")).to_contain_text(["flow", "Yes"])
        expect(tab.card("Streams")).to_contain_text(stream)
    archived(lone_node.api, "first")
    tab.go("messages")
    expect(tab.row("archived")).to_have_count(1)
    tab.shows("Only messages on these topics are archived: {topics}.", topics="first/#")

    with tab.page.expect_response("**/sse/subscribe*"):
        tab.main.get_by_role("switch").click()
    for topic in ("second", "first"):
        publish(lone_node, topic, [f"{topic} {MARKUP}"])
        expect(tab.row(f"{topic} {MARKUP}")).to_have_count(1)

    tab.link("Archives").click()
    tab.rows.get_by_role("link", name="flow").click()
    tab.fill({"trigger": f"first/#\n{MARKUP}/#", "deliveries": "first/#", "retention.max_age": "2d"})
    tab.click("Save")
    wait_for(lambda: lone_node.api.get("overview")["archives"][0]["retention"].startswith("2d"))
    publish(lone_node, MARKUP, ["more"])
    archived(lone_node.api, MARKUP)
    tab.wait_until_loaded()
    tab.allow_status(404)  # a poll may follow the deletion
    tab.submit("Delete", {}, "Delete")
    tab.shows("Messages are not archived")


def test_a_search_and_a_trace_say_when_the_archive_was_disabled(lone_node, open_tab):
    entry = "archive: {flow: {enable: %s}}\n"
    for is_enabled, payload in (("true", "before"), ("false", "lost"), ("true", "after")):
        lone_node.write_rules("archive.yaml", entry % is_enabled)
        lone_node.ask("rules reload")
        publish(lone_node, "t", [payload])
    # A backlog is a gap too.
    [gap] = wait_for(lambda: len(found := lone_node.api.get("archive/coverage")["coverage"]) == 1 and found)
    tab = open_tab(lone_node)
    tab.allow_status(404)  # the trace of an unknown message
    for place in (("messages",), ("messages", f"{gap['since']:016X}{'7' * 16}")):
        tab.go(*place)
        tab.shows("The archive {archive} was disabled and recorded nothing.", archive="flow")
        expect(tab.main).not_to_contain_text(gap["message"])
