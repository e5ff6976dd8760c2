"""Client attributes, mountpoints, and the authenticators of one listener."""

import json

import pytest

from support.access import ANY_NAME, connack, suback, token
from support.api import serve
from support.broker import free_port, run_sluice
from support.mqtt import Client, Will
from support.waiting import wait_for

NOT_AUTHORIZED = 0x87
SESSION_EXPIRY, WILL_DELAY = 0x11, 0x18
JWT = {"mechanism": "jwt", "secret": "${env:KEY}"}
KEY = {"KEY": "key"}
ECHO = """
version: 1
rules:
  messages:
    sql: SELECT client_attrs FROM "in"
    actions: [{republish: {topic: out, payload: "${client_attrs}"}}]
  events:
    sql: SELECT client_attrs.site AS site, mountpoint FROM "$events/client_connected" WHERE clientid = 'watched'
    actions: [{republish: {topic: out, payload: "${.}"}}]
"""


def initialized(**expressions):
    return {"client_attrs_init": [{"set_as_attr": name, "expression": text} for name, text in expressions.items()]}


def mounted(sluice, mountpoint, **config):
    """A node whose `port` has no mountpoint, and whose `mounted` has one."""
    port = free_port()
    listeners = {"tcp": {"mounted": {"bind": f"127.0.0.1:{port}", "mountpoint": mountpoint}}}
    node = serve(sluice, config={"listeners": listeners, **config}, env=KEY)
    node.mounted = port
    return node


def test_expressions_set_attributes_from_connect(sluice, client):
    mqtt = initialized(
        site="nth(1, tokens(clientid, '-'))",
        number='upper(nth(1, regex_extract(clientid, "-(\\w+)$")))',
        org="user_property.x-org",
        kind="iif(str_eq(client_attrs.site, '厂区'), concat([client_attrs.site, '/', 7]), 'other')",
        name="coalesce(username, 'nobody')",
        unset="concat([username, '!'])",
        beyond="nth(9, tokens(clientid, '-'))",
    )
    node = sluice(config={"mqtt": mqtt}, rules={"echo.yaml": ECHO})
    device = client(node, "厂区-a1", version=5, properties={0x26: [("x-org", "acme")]})
    device.subscribe("out")
    device.publish("in")
    expected = {"site": "厂区", "number": "A1", "org": "acme", "kind": "厂区/7", "name": "nobody"}
    assert json.loads(device.message().payload) == expected


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        ("tokens(clientid", "expected ','"),
        ("nope(clientid)", "is not a function"),
        ("clientId", "is not a variable"),
        ("lower()", "lower does not take 0 arguments"),
    ],
)
def test_a_wrong_expression_is_an_error_with_its_place(tmp_path, expression, message):
    (tmp_path / "sluice.yaml").write_text(
        f'mqtt:\n  client_attrs_init:\n    - {{set_as_attr: a, expression: "{expression}"}}\n'
    )
    result = run_sluice("config", "show", "--config", "sluice.yaml", cwd=tmp_path, check=False)
    assert result.returncode != 0 and "sluice.yaml:3" in result.stderr and message in result.stderr


def test_attributes_reach_services_access_rules_and_events(sluice, client, service):
    users = service(
        lambda request: (200, {"result": "allow", "client_attrs": {"site": request["body"]["hint"] + "!", "level": 3}})
    )
    rules = [
        {"permission": "deny", "who": {"client_attr": {"site": {"re": "^x"}}}, "topics": ["shared"]},
        {
            "permission": "allow",
            "who": {"client_attr": {"level": 3}},
            "topics": ["site/${client_attrs.site}/#", "shared", "out"],
        },
    ]
    config = {
        "mqtt": initialized(site="username"),
        "authentication": [
            {
                "mechanism": "password_based",
                "backend": "http",
                "url": users.url,
                "body": {"hint": "${client_attrs.site}"},
            }
        ],
        "authorization": {"sources": [{"type": "file", "rules": rules}]},
    }
    node = serve(sluice, config=config | ANY_NAME, rules={"echo.yaml": ECHO})
    north = client(node, "north", version=5, username="north")
    assert suback(north, "site/north!/#", "site/south!/#", "shared", "out") == [0, NOT_AUTHORIZED, 0, 0]
    assert suback(client(node, "watched", version=5, username="xeno"), "shared") == [NOT_AUTHORIZED]
    assert json.loads(north.message().payload)["site"] == "xeno!"
    assert node.api.get("clients/north")["client_attrs"] == {"site": "north!", "level": "3"}


def test_a_client_with_too_many_attributes_is_refused(sluice, service):
    users = service(lambda _: (200, {"result": "allow", "client_attrs": {f"a{number}": "x" for number in range(257)}}))
    node = sluice(config={"authentication": [{"mechanism": "password_based", "backend": "http", "url": users.url}]})
    assert connack(node.port) == NOT_AUTHORIZED


@pytest.mark.parametrize("will", [None, Will("north/gone", b"bye", properties={WILL_DELAY: 3600})])
def test_an_offline_session_keeps_its_attributes_across_a_restart(sluice, client, will):
    rules = [{"permission": "allow", "topics": ["${client_attrs.site}/#"]}]
    node = serve(
        sluice,
        config={"authentication": [JWT], "authorization": {"sources": [{"type": "file", "rules": rules}]}},
        env=KEY,
    )
    login = {"clean": False, "username": "ada", "password": token({"client_attrs": {"site": "north"}})}
    login |= {"version": 5, "properties": {SESSION_EXPIRY: 3600}}
    with Client(node.port, "meter", keepalive=45, will=will, **login) as meter:
        meter.subscribe("north/cmd", qos=1)
    wait_for(lambda: not node.api.get("clients/meter")["connected"])
    fields = "client_attrs,connected_at,disconnected_at,proto_ver,keepalive,ip_address,port,listener"
    before = node.api.get("clients/meter", fields=fields)
    node.terminate()
    node.start().ctl("access", "reload")
    assert node.api.get("clients/meter", fields=fields) == before and before["keepalive"] == 45
    node.api.publish("north/cmd", "still subscribed", qos=1)
    assert client(node, "meter", **login).message().payload == b"still subscribed"


def test_a_mountpoint_separates_clients_and_is_hidden_from_them(sluice, client):
    node = mounted(sluice, "tenant/${username}/", auto_subscribe={"topics": [{"topic": "auto"}]})
    outside = client(node)
    outside.subscribe("tenant/#")
    with Client(node.mounted, "a", username="ada", version=5) as ada, Client(node.mounted, "b", username="bob") as bob:
        ada.subscribe("t/#", "$share/g/shared")
        bob.subscribe("#")
        for topic in ("t/1", "shared", "auto", "$delayed/1/t/later"):
            ada.publish(topic, "x", qos=1, retain=topic == "t/1")
        own = ["t/1", "shared", "auto", "t/later"]
        assert [message.topic for message in ada.receive(4)] == own
        assert [message.topic for message in outside.receive(4)] == [f"tenant/ada/{topic}" for topic in own]
        bob.nothing_came("probe")
        assert outside.message().topic == "tenant/bob/probe"
        ada.unsubscribe("t/#", "$share/g/shared")
        node.api.post("clients/a/subscribe", {"topic": "t/1"})
        assert (ada.message().topic, [row["topic"] for row in node.api.get("clients/a/subscriptions")]) == (
            "t/1",
            ["tenant/ada/auto", "tenant/ada/t/1"],
        )
    Client(node.mounted, "c", username="cy", will=Will("gone", b"x")).close()
    assert outside.message().topic == "tenant/cy/gone"


def test_access_rules_see_topics_without_the_mountpoint(sluice, client):
    rules = [{"permission": "allow", "who": {"username": "all"}}, {"permission": "allow", "topics": ["own"]}]
    node = mounted(sluice, "m/", authorization={"sources": [{"type": "file", "rules": rules}]})
    outside = client(node, username="all")
    outside.subscribe("#")
    with Client(node.mounted, "a", version=5, will=Will("own", b"will", retain=True)) as device:
        assert suback(device, "own", "m/own") == [0, NOT_AUTHORIZED]
        device.publish("other", "denied")
        device.publish("own", "allowed", qos=1)
    assert [(message.topic, message.payload) for message in outside.receive(2)] == [
        ("m/own", b"allowed"),
        ("m/own", b"will"),
    ]
    node.ctl("access", "reload")
    outside.subscribe("m/own")
    assert outside.message().payload == b"will"


@pytest.mark.parametrize("name", ["+", "#", "ada/sub", "$SYS", None])
def test_a_name_cannot_lead_out_of_its_mountpoint(sluice, name):
    assert connack(mounted(sluice, "${username}/").mounted, username=name) == NOT_AUTHORIZED


@pytest.mark.parametrize(("name", "code"), [("acme-1", 0), ("acme/dev-1", NOT_AUTHORIZED)])
def test_a_name_cannot_lead_into_another_mountpoint_through_an_attribute(sluice, name, code):
    init = [{"expression": "nth(1, tokens(username, '-'))", "set_as_attr": "team"}]
    node = mounted(sluice, "${client_attrs.team}/", mqtt={"client_attrs_init": init})
    assert connack(node.mounted, username=name) == code


def test_a_client_with_another_mountpoint_gets_a_new_session(sluice):
    node = mounted(sluice, "${client_attrs.team}", authentication=[JWT])
    for team, expected in [("a/", ["a/t"]), ("b/", ["b/t"])]:
        with Client(
            node.mounted, "c", clean=False, username="u", password=token({"client_attrs": {"team": team}})
        ) as device:
            device.subscribe("t", qos=1)
            assert [row["topic"] for row in node.api.get("clients/c/subscriptions")] == expected
            node.api.publish(expected[0], team, qos=1)
            assert device.message().payload == team.encode()
        node.api.publish(expected[0], "queued", qos=1)


def test_a_listener_asks_its_own_authenticators_instead(sluice, service):
    port, staff = free_port(), service(lambda request: 204 if request["body"]["who"] == "staff" else 403)
    own = {"mechanism": "password_based", "backend": "http", "url": staff.url, "body": {"who": "${username}"}}
    listeners = {"tcp": {"inner": {"bind": f"127.0.0.1:{port}", "authentication": [own]}}}
    node = sluice(config={"authentication": [JWT], "listeners": listeners}, env=KEY)
    logins = [{"username": "staff", "password": "x"}, {"username": "device", "password": token({})}]
    assert [[connack(at, **login) == 0 for login in logins] for at in (port, node.port)] == [
        [True, False],
        [False, True],
    ]


def test_a_token_stays_the_user_name_and_its_subject_owns_the_session(sluice, client, service):
    rights = service(lambda _: 204)
    config = {
        "authentication": [{**JWT, "from": "username", "keep_token_as_username": True}],
        "authorization": {"sources": [{"type": "http", "url": rights.url, "body": {"bearer": "${username}"}}]},
    }
    node, first = sluice(config=config, env=KEY), token({"sub": "meter"})
    client(node, "c", clean=False, username=first).subscribe("t")
    assert rights.seen[0]["body"] == {"bearer": first}
    assert connack(node.port, "c", clean=False, username=token({"sub": "other"})) != 0
    assert connack(node.port, "c", clean=False, username=token({"sub": "meter", "n": 2})) == 0
    assert first not in node.output + node.ctl("clients", "list").stdout
