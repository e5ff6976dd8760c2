"""What users and access rules in PostgreSQL and MySQL have in common."""

import pytest

from support.access import suback
from support.access_databases import BAD_PASSWORD, NOT_AUTHORIZED, PLAIN, MySQLStore, PostgresStore, login, running
from support.mysql import MySQL

RULES = "n int, username varchar(50), clientid varchar(50), permission text, topic text"
SELECT = "SELECT permission, 'all' AS action, topic FROM"


@pytest.fixture(
    scope="module",
    params=[(PostgresStore, None), (MySQLStore, None), pytest.param((MySQLStore, MySQL), marks=pytest.mark.soak)],
    ids=["postgresql", "mariadb", "mysql"],
)
def store(request):
    with running(request.param[0], server_type=request.param[1]) as started:
        yield started


@pytest.mark.parametrize("value", ["${username}", "${cert_common_name}", "LOWER(${client_attrs.x})"])
def test_a_value_that_the_client_lacks_grants_nothing_and_lifts_no_denial(sluice, client, store, value):
    rows = [
        (1, "", "console", "allow", "admin/#"),
        (2, "", "console", "allow", "all/#"),
        (3, "", "", "deny", "own/secret"),
        (4, "", "device", "allow", "own/#"),
        (5, "$all", "", "deny", "all/secret"),
        (6, "$all", "", "allow", "all/#"),
    ]
    condition = f"username = {value} OR clientid = ${{clientid}} OR username = '$all'"
    query = f"{SELECT} {store.table(RULES, rows)} WHERE {condition} ORDER BY n"
    node = store.start(sluice, source=store.source(query=query))
    for name in (None, ""):
        device = client(node, version=5, client_id="device", username=name)
        assert suback(device, "own/a", "all/a") == [0, 0]
        assert set(suback(device, "admin/a", "own/secret", "all/secret")) == {NOT_AUTHORIZED}
    assert suback(client(node, version=5, client_id="console"), "admin/a") == [0]
    node.wait_for_output("is ignored for a client that lacks a value")


def test_a_query_can_grant_to_clients_without_a_value_on_purpose(sluice, client, store):
    table = store.table(RULES, [(1, "", "", "allow", "#")])
    own = "CONCAT('x/', ${username})" if store.type == "mysql" else "'x/' || ${username}"
    query = f"""SELECT 'deny' AS permission, 'all' AS action, {own} AS topic
        UNION ALL {SELECT} {table} WHERE username = COALESCE(${{username}}, '')"""
    node = store.start(sluice, source=store.source(query=query))
    assert suback(client(node, version=5), "t", "x/") == [0, NOT_AUTHORIZED]


def test_a_value_that_the_client_lacks_finds_no_user(sluice, store):
    table = store.table("name text, password text", [("", "pw"), ("ada", "own")])
    query = f"SELECT password FROM {table} WHERE name = ${{username}} AND password = ${{password}} LIMIT 1"
    node = store.start(sluice, store.authenticator(query=query, password_hash_algorithm=PLAIN))
    assert [login(node, None), login(node, ""), login(node, "ada", "own")] == [BAD_PASSWORD, BAD_PASSWORD, 0]


def test_a_placeholder_of_emqx_4_in_a_topic_denies_but_does_not_grant(sluice, client, store):
    rows = [(1, "deny", "t/%u/secret"), (2, "deny", "t/%c"), (3, "allow", "t/#"), (4, "allow", "own/%u")]
    table = store.table("n int, permission text, topic text", rows)
    node = store.start(sluice, source=store.source(query=f"{SELECT} {table} ORDER BY n"))
    ada = client(node, version=5, client_id="c", username="ada")
    assert set(suback(ada, "t/ada/secret", "t/%u/secret", "t/c", "own/ada")) == {NOT_AUTHORIZED}
    assert suback(ada, "t/bob/secret") == [0]
    node.wait_for_output(r"t/\$\{username\}/secret.*has a placeholder of EMQX 4")
