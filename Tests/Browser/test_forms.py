"""The errors, translations, secrets and stateful options of the forms."""

import contextlib
import json
import re

import pytest
from playwright.sync_api import expect

from scene import add_webhook, publish
from support import s3
from support.api import MASK, brokers, serve
from support.broker import free_port, run_sluice
from support.mqtt import unique
from support.waiting import wait_for
from tab import LANGUAGES

SECRET = "hunter2-hunter2"
REQUIRED = "This field is required."
INTERNAL = re.compile(r"KEY\d|~\d|<api|_WH_D|_AR_D|connectors\.\w+\.|sluice ctl")
DESCRIBE = """async (problems) => {
    const { describeProblem } = await import("./components/problem-texts.js");
    return problems.map(describeProblem);
}"""
WORDS = """async (keys) => {
    const { wordsOf } = await import("./components/key-texts.js");
    return keys.map(([key, path]) => wordsOf(key, path));
}"""


@pytest.fixture(scope="module")
def node():
    with brokers() as start:
        yield serve(start)


def has_error(tab, label: str, text: str) -> None:
    control = tab.field(label)
    expect(control).to_be_visible()
    expect(control).to_have_attribute("aria-invalid", "true")
    expect(control).to_have_accessible_description(re.compile("^" + re.escape(text)))


def marked(tab):
    return tab.main.locator("[aria-invalid], .field-error, .notice.bad")


def prose(element) -> str:
    """Its text without the commands, which are code."""
    text = element.text_content()
    for command in element.locator("[lang=en] code").all_text_contents():
        text = text.replace(command, "", 1)
    return text


def declared(keys: list[dict], path=()):
    for key in keys:
        yield (*path, key["name"]), key
        yield from declared(key.get("fields", []), (*path, key["name"]))


def check(node, kind: str, definition: dict, type="") -> list[dict]:
    edit = {"verb": "create", "key": {"kind": kind, "type": type, "name": "draft"}, "definition": definition}
    return node.api.post("operations/objects.check", [edit])["problems"]


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_declared_key_has_a_label_and_the_server_comes_first(node, open_tab, language):
    tab = open_tab(node, language)
    tab.go("new-rule")
    forms = [*node.api.get("rule_forms").values()]
    forms += [each["fields"] for types in node.api.get("access_forms").values() for each in types]
    keys = [(key, ".".join(path)) for form in forms for path, key in declared(form)]
    assert len(keys) > 500
    words = tab.page.evaluate(WORDS, keys)
    assert [path for (_, path), (label, _) in zip(keys, words, strict=True) if not label] == []
    if language == "en":
        labelled = tab.page.evaluate("async () => Object.keys((await import('./locales/en-fields.js')).default)")
        names = {(key["name"], f"{key['name']}: {key['doc']}", ".".join(path.split(".")[-2:])) for key, path in keys}
        assert set(labelled).difference(*names) == set()
    else:
        assert [path for (key, path), (_, hint) in zip(keys, words, strict=True) if hint == key["doc"] != ""] == []

    expect(tab.main.locator("input, textarea").first).to_have_accessible_name(tab.t("Rule id"))
    tab.open_dialog("Add an action")
    tab.dialog.get_by_role("button", name="MySQL").click()
    shown = tab.main.locator(".action-list [data-key]:visible")
    expect(shown).to_have_count(5)
    order = shown.evaluate_all("all => all.map((control) => control.dataset.key)")
    assert order == ["server", "database", "username", "password", "sql"]
    label = {"en": "User name username", "zh-CN": "用户名 username"}[language]
    expect(tab.field("username")).to_have_accessible_name(label)
    expect(tab.field("password")).to_have_accessible_description(re.compile(r"\$\{secret:NAME\}"))
    for value, kind in (("${secret:DB}", "text"), (SECRET, "password")):
        tab.field("password").fill(value)
        expect(tab.field("password")).to_have_attribute("type", kind)
    expect(tab.button("Save")).to_be_in_viewport()
    test, following = tab.button("Test connection"), tab.main.get_by_text(tab.t("Send only when"))
    assert following.bounding_box()["y"] - test.bounding_box()["y"] > test.bounding_box()["height"] + 8


def test_every_declared_key_has_chinese_texts_and_errors(node, open_tab):
    tab = open_tab(node, "zh-CN")
    tab.go("new-archive")
    forms = node.api.get("rule_forms")
    texts = tab.page.evaluate("async () => (await import('./locales/zh-fields.js')).default")
    assert {f"{key['name']}: {key['doc']}" for keys in forms.values() for _, key in declared(keys)} == texts.keys()

    def mistyped(keys):
        return {key["name"]: mistyped(key["fields"]) if "fields" in key else [[[]]] for key in keys}

    problems = []
    for form, keys in forms.items():
        kind, _, type = form.partition(":")
        if kind in ("rule", "action", "connector", "source"):
            found = [problem for problem in check(node, kind, mistyped(keys), type) if "expected" in problem]
            places = {tuple(key for key in problem["path"] if key != "0") for problem in found}
            leaves = {path for path, key in declared(keys) if "fields" not in key}
            assert places <= leaves, form
            assert {path for path, key in declared(keys) if key["kind"] in ("number", "choice")} <= places, form
            problems += found
    words = tab.page.evaluate(DESCRIBE, problems)
    assert [each["detail"] for each in words if "detail" in each] == []


@pytest.mark.parametrize("language", LANGUAGES)
def test_errors_stand_beside_their_fields_and_only_after_input(node, open_tab, language):
    name, tab = unique("db"), open_tab(node, language)
    duration = {"en": "Enter a duration such as 500ms", "zh-CN": "请输入带单位的时长"}[language]
    tab.go("new-action", type="pgsql")
    expect(marked(tab)).to_have_count(0)
    if language != "en":
        expect(tab.field("server")).to_have_accessible_name("服务器地址 server")
    tab.field("server").fill("a b")
    has_error(tab, "server", {"en": "Enter a host or host:port", "zh-CN": "请输入一个或多个"}[language])
    expect(tab.main.locator(".field-error")).to_have_count(1)

    tab.allow_status(400)
    tab.field("server").fill(f"127.0.0.1:{free_port()}")
    tab.click("Test connection")
    has_error(tab, "database", tab.t(REQUIRED))
    expect(tab.field("database")).to_be_focused()
    tab.click("Save")
    expect(tab.field("Name")).to_be_focused()
    for label in ("Name", "database", "username", "parameters.sql"):
        has_error(tab, label, tab.t(REQUIRED))
    assert not INTERNAL.search(tab.main.inner_text())

    tab.fill({"Name": name, "database": "iot", "username": "sluice", "parameters.sql": "SELECT 1"})
    tab.click("Test connection")
    tab.shows("The connection failed.")
    folds = "(open) => document.querySelectorAll('details').forEach((fold) => (fold.open = open))"
    tab.page.evaluate(folds, True)
    tab.field("retry.max").fill("soon")
    tab.page.evaluate(folds, False)
    tab.click("Save")
    has_error(tab, "retry.max", duration)
    expect(tab.field("retry.max")).to_be_focused()
    tab.fill({"retry.max": "5s", "Name": " "})
    tab.click("Save")
    has_error(tab, "Name", {"en": "Use up to 255 ASCII letters", "zh-CN": "名称最多 255 个字符"}[language])
    tab.field("Name").fill(name)
    tab.click("Save")
    expect(tab.page.locator("h1")).to_have_text(name)

    tab.go("new-action", type="pgsql")
    tab.field("Name").fill(name)
    has_error(tab, "Name", tab.t("This name is already in use."))


def test_an_error_finds_its_action_and_the_rest_stands_above_the_button(node, open_tab):
    tab = open_tab(node, "zh-CN")
    tab.go("new-rule")
    for kind in ("Redis", "Redis"):
        tab.open_dialog("Add an action")
        with tab.page.expect_response("**/objects.check"):
            tab.dialog.get_by_role("button", name=kind).click()
    tab.shows("The preview leaves out settings that are incomplete or invalid.")
    expect(marked(tab)).to_have_count(0)
    first, second = (tab.main.locator(".action-list > div").nth(index) for index in (0, 1))
    for item, command in ((first, "SET\na\nb"), (second, "SET\n${a b}\nb")):
        item.locator("[data-key=server]").fill("127.0.0.1:9")
        item.locator("[data-key=command_template]").fill(command)
    expect(second.locator(".field-error")).to_contain_text("不是有效的占位符")
    expect(first.locator(".field-error")).to_have_count(0)

    # The action is deleted while its form is open.
    node.api.post("connectors", {"type": "mqtt", "name": "hub", "server": "127.0.0.1:9"}, 201)
    node.api.post("actions", {"type": "mqtt", "name": "up", "connector": "hub", "parameters": {"topic": "t"}}, 201)
    tab.go("actions", "mqtt:up", tab="settings")
    node.api.delete("actions/mqtt:up")
    tab.allow_status(404)
    tab.click("Save")
    expect(tab.main.locator("form > div:nth-last-child(2) > .notice.bad")).to_be_visible()


def test_secrets_stay_hidden_and_options_stay_set(node, open_tab, receiver, tmp_path):
    name, tab = unique("guard"), open_tab(node)
    node.api.post("connectors", {"type": "http", "name": name, "url": receiver.url, "auth": {"bearer": SECRET}}, 201)
    node.api.post("actions", {"type": "http", "name": name, "connector": name, "parameters": {}}, 201)
    hook = {"webhook": {"url": receiver.url, "auth": {"bearer": SECRET}}, "on_error": "log"}
    redis = {"redis": {"server": "127.0.0.1:9", "password": "old-password", "command_template": ["SET", "a", "b"]}}
    unshown = {"name": "Guard", "x-owner": "ops", "metadata": {"team": "a"}}
    sql = f'SELECT clientid, payload.temp AS temp FROM "{name}" WHERE payload.temp > 90'
    rule = {"sql": sql, "actions": [hook, redis, f"http:{name}"], "on_change": ["temp"], "max_hops": 3, **unshown}
    key = {"kind": "rule", "type": "", "name": name}
    node.api.post("operations/objects.edit", [{"verb": "create", "key": key, "definition": rule}])

    tab.go("rules", name)
    expect(tab.field("on_change.fields")).to_have_value("temp")
    tab.field("server").fill("127.0.0.1:10")
    tab.click("Save")
    again = "Enter the secret again. A stored one is sent only to the server that it was entered for."
    has_error(tab, "password", again)
    tab.field("password").fill(SECRET)
    tab.unfold("Suppress repeats")
    tab.fill({"suppress.key": "${clientid}", "on_change.deadband": "2%"})
    tab.click("Save")
    has_error(tab, "suppress.for", REQUIRED)
    tab.fill({"suppress.for": "10m", "Payload": "not JSON"})
    tab.unfold("YAML and curl")
    tab.shows("Put the secrets in place of their masks.")
    tab.click("Copy as YAML with test")
    copied = tab.copied()
    assert "- redis:\n" in copied and "output:" in copied and "error:" not in copied.replace("on_error:", "")
    (tmp_path / "copied.yaml").write_text(copied)
    assert "1 passed, 0 failed" in run_sluice("rules", "test", str(tmp_path)).stdout
    tab.open_dialog("Save")
    expect(tab.dialog.locator("ins", has_text="password")).to_contain_text(f"{MASK} (new)")
    expect(tab.dialog.locator("ins", has_text='"for": "10m"')).to_have_count(1)
    expect(tab.dialog.locator("ins, del").filter(has_text="bearer")).to_have_count(0)
    assert SECRET not in copied + tab.page.content()
    tab.confirm("Save")
    tab.announces("Saved.")
    tab.open_dialog("History")
    assert SECRET not in tab.page.content() + json.dumps(node.api.get("audit"))

    stored = node.api.post("operations/objects.show", key)["definition"]
    assert stored["suppress"] == {"key": "${clientid}", "for": "10m"}
    assert stored["on_change"] == {"fields": ["temp"], "deadband": "2%"}
    assert (stored["name"], stored["x-owner"], stored["metadata"]["team"]) == ("Guard", "ops", "a")
    assert (stored["max_hops"], stored["actions"][0]["on_error"]) == (3, "log")
    publish(node, name, ['{"temp": 95}'])
    wait_for(lambda: len(receiver.seen) == 2)
    assert {request.headers["Authorization"] for request in receiver.seen} == {f"Bearer {SECRET}"}


def test_an_alert_on_silence_is_written_to_a_file(node, open_tab):
    name, tab = unique("quiet"), open_tab(node)
    tab.go("new-rule")
    tab.fill({"SQL": "SELECT clientid FROM", "Rule id": name})
    tab.click("Save")
    expect(tab.field("SQL")).to_be_focused()
    expect(tab.field("SQL")).to_have_attribute("aria-invalid", "true")
    tab.field("SQL").fill(f'SELECT clientid FROM "{name}"')
    tab.unfold("Alert on silence")
    tab.field("silent.for").fill("100ms")
    tab.open_dialog("Add an action")
    tab.confirm("File")
    expect(tab.field("path")).to_have_value("files/")
    tab.field("path").fill("alerts.jsonl")
    tab.submit("Save", {})
    expect(tab.page.locator("h1")).to_have_text(name)
    expect(tab.field("path")).to_have_value("files/alerts.jsonl")
    publish(node, name, ["{}"], "pump")
    alerts = node.folder / "data/files/alerts.jsonl"
    wait_for(lambda: alerts.exists() and '"alert":"firing"' in alerts.read_text())


def test_an_archive_tests_its_bucket(node, open_tab):
    with contextlib.closing(s3.SmallS3()) as store:
        login = {"access_key_id": s3.KEY_ID, "secret_access_key": s3.SECRET, "region": s3.REGION}
        node.api.post("connectors", {"type": "s3", "name": "s3", "host": "127.0.0.1", "port": store.port, **login}, 201)
        tab = open_tab(node)
        tab.allow_status(400)
        tab.go("new-archive")
        tab.unfold("Upload to S3")
        tab.click("Test connection")
        has_error(tab, "upload.bucket", REQUIRED)
        tab.fill({"upload.connector": "s3", "upload.bucket": "another"})
        tab.click("Test connection")
        expect(tab.main.locator(".notice.bad")).to_contain_text("NoSuchBucket")
        tab.field("upload.bucket").fill(s3.BUCKET)
        tab.click("Test connection")
        tab.shows("The connection works. No row was sent.")
        assert store.objects() == {}


def test_retry_now_works_from_every_node(nodes, open_tab, receiver):
    name = unique("waiting")
    add_webhook(nodes, name, receiver.url)
    for done, node in enumerate(nodes):
        receiver.fault = lambda *_: (503, {"Retry-After": "3000"})
        publish(nodes[0], f"{name}/a", ["{}"])
        tab = open_tab(node, role=None if done else "administrator")
        tab.go("actions", name)
        if done:
            tab.sign_in()
        expect(tab.button("Retry now")).to_be_visible()
        expect(tab.main.locator(".page-header [data-health]")).not_to_have_attribute("data-health", "healthy")
        receiver.fault = lambda *_: None
        tab.click("Retry now")
        wait_for(lambda done=done: len(receiver.accepted) == done + 1)
        tab.page.close()


def test_an_action_that_refuses_every_row_is_not_shown_as_healthy(node, open_tab, receiver):
    name = unique("refused")
    receiver.fault = lambda *_: 400
    add_webhook([node], name, receiver.url)
    publish(node, f"{name}/a", ["{}"] * 5)
    wait_for(lambda: len([alarm for alarm in node.ask("alarms activated") if name in alarm["name"]]) > 2)
    tab = open_tab(node)
    tab.go("actions", name)
    expect(tab.figure("Failed")).to_have_text("5")
    expect(tab.main.locator(".page-header [data-health]")).to_have_text("Failing")
    expect(tab.main.locator(".notice.bad").first).to_contain_text("Every row is refused")
    assert not INTERNAL.search(prose(tab.main))
    for each, cause in ((tab, "HTTP status 400"), (open_tab(node, "zh-CN"), "HTTP 状态码 400")):
        each.go("")
        problem = each.card("Problems").locator("li", has_text=name)
        expect(problem).to_contain_text(each.t("Show the dead letters"))
        expect(problem).to_contain_text(cause)
        expect(problem).to_contain_text("Fix the action or the receiver, and replay the dead letters")
        expect(problem).to_contain_text("5 dead letters are waiting.")
        expect(each.card("Problems").get_by_text(name, exact=True)).to_have_count(1)
        assert not INTERNAL.search(prose(each.main))
        text = problem.inner_text().replace(name, "").replace(node.api.get("overview")["node"], "")
        words = set(re.findall("[A-Za-z]{2,}", text))
        assert each.language == "en" or words == {"Webhook", "HTTP"}
        problem.get_by_role("link", name=each.t("Show the dead letters")).click()
        expect(each.card("Dead letters")).to_contain_text("HTTP 400 × 5")
        each.go("system", tab="alarms")
        expect(each.card("Active alarms")).to_contain_text("last answer: HTTP status 400")
        expect(each.card("Active alarms")).to_contain_text("and replay the dead letters")
        assert not INTERNAL.search(prose(each.main))


def test_lists_and_mappings_are_read_as_pasted_or_refused(node, open_tab):
    command, login = ["SET", "last:${clientid}", "${payload}"], {"user": "${username}", "id": "12345678901234567890"}
    lists = {
        '[SET, "last:${clientid}", "${payload}"]': command,
        "[SET, last:${clientid}, ${payload}]": command,
        json.dumps(command, indent=2): command,
        "- SET\n- 'last:${clientid}'\n- \"${payload}\"": command,
        "[::1]:9092\n-1\n'a'": ["[::1]:9092", "-1", "'a'"],
        '["[a]", "- b", "", "c, d"]': ["[a]", "- b", "", "c, d"],
        **dict.fromkeys(["[a, b", "[[a], b]", '["a" "b"]', "- a\nb"]),
    }
    mappings = {
        '{"user": "${username}", "id": 12345678901234567890}': login,
        json.dumps(login, indent=2): login,
        json.dumps(login, indent=2)[1:-1]: login,
        "{user: ${username}, id: '12345678901234567890'}": login,
        'user: "${username}"\nid:12345678901234567890': login,
        'url: http://a/#b, c\n"a:b": \'"tag"\'\n${k}:': {"url": "http://a/#b, c", "a:b": '"tag"', "${k}": ""},
        **dict.fromkeys(['{"a": "b"', '{"a": {"b": 1}}', "a:\n  b: c", "a=b", "a: 1\na: 2", '["a:b"]']),
    }
    tab = open_tab(node)
    tab.go("new-webhook")
    read = """async ([kind, texts]) => {
        const { problem, read, write } = (await import("./components/key-controls.js")).CODECS[kind];
        return texts.map((text) => (problem(text) ? [null, null] : [write(text), write(read(write(text)))]));
    }"""
    for kind, cases in (("list", lists), ("map", mappings)):
        assert tab.page.evaluate(read, [kind, list(cases)]) == [[value, value] for value in cases.values()]
    tab.unfold("Method, headers and body")
    tab.field("Headers").fill('{"a": "b"')
    has_error(tab, "Headers", "Write one name: value per line")


def test_the_preview_follows_from_and_warns_of_a_missing_column(node, open_tab):
    actions = [{"republish": {"topic": "out"}}]
    node.api.post("rules", {"id": "lacking", "sql": 'SELECT clientid FROM "lacking"', "actions": actions}, 201)
    tab = open_tab(node)
    tab.go("rules", "lacking")
    tab.shows("The output contains “undefined”")
    tab.field("SQL").fill('SELECT clientid FROM "$events/client_connected"')
    expect(tab.field("Event")).to_have_value("client.connected")
    node.api.delete("rules/lacking")
    tab.go("topics", tab="delayed", topic="a")
    tab.shows("A filter matches whole topics.")


def test_a_stuck_row_is_skipped(lone_node, open_tab, receiver):
    receiver.fault = lambda request, _: 500 if b"poison" in request.body else None
    add_webhook([lone_node], "stuck", receiver.url, retry={"initial": "10ms", "max": "20ms"})
    publish(lone_node, "stuck/a", ["poison", "behind"], "blocked")

    def is_stuck():
        publish(lone_node, "stuck/a", ["{}"], "other")
        return any(alarm["name"].startswith("row_stuck") for alarm in lone_node.ask("alarms activated"))

    wait_for(is_stuck)
    tab = open_tab(lone_node)
    tab.go("actions", "stuck")
    tab.submit("Skip stuck rows", {}, "Skip")
    tab.announces("{n} skipped", n=1)
    wait_for(lambda: any(b"behind" in request.body for request in receiver.accepted))
