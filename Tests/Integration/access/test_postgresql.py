"""Users and access rules in PostgreSQL. test_databases.py has what all databases share."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.access import suback
from support.access_databases import BAD_PASSWORD, NOT_AUTHORIZED, PLAIN, UNAVAILABLE, PostgresStore, alarm_text, login
from support.broker import free_port, run_sluice
from support.cluster import alarms
from support.importing import Imported
from support.mqtt import unique
from support.postgres import PASSWORD, Postgres, pgbouncer
from support.waiting import wait_for


@pytest.fixture(scope="module")
def database(certificates):
    server = Postgres(certificates)
    try:
        yield server.start()
    finally:
        server.close()


@pytest.fixture
def users(database):
    return PostgresStore(database).users()[0]


def authenticator(database, table, **keys):
    query = f'SELECT password_hash, salt, is_superuser FROM {table} WHERE username = "${{username}}" LIMIT 1'
    return {"mechanism": "password_based", "backend": "postgresql", **database.keys, "query": query, **keys}


def source(database, rows, **keys):
    table = unique("acl").replace("-", "_")
    database.sql(f"""
        CREATE TABLE {table} (n serial, username text, permission text, action text, topic text,
            qos smallint, retain boolean);
        INSERT INTO {table} (username, permission, action, topic, qos, retain) VALUES {rows}""")
    query = f"SELECT permission, action, topic, qos, retain FROM {table} WHERE username = ${{username}} ORDER BY n"
    return table, {"type": "postgresql", **database.keys, "query": query, **keys}


def test_a_name_that_its_column_cannot_hold_is_unknown_and_raises_no_alarm(sluice, database):
    entry = authenticator(database, "", password_hash_algorithm={"name": "plain", "salt_position": "disable"})
    entry["query"] = "SELECT 'pw' AS password WHERE 7 = ${username}"
    node = sluice(config={"authentication": [entry]}, env=database.environment)
    assert [login(node, name) for name in ("seven", "7", "8")] == [BAD_PASSWORD, 0, BAD_PASSWORD]
    assert alarms(node) == []


def test_an_error_in_a_row_denies_only_its_user(sluice, database):
    entry = authenticator(database, "", password_hash_algorithm={"name": "plain", "salt_position": "disable"})
    entry["query"] = (
        "SELECT 'pw' AS password, level::int AS is_superuser"
        " FROM (VALUES ('ada', '0'), ('bob', 'x')) users (name, level) WHERE name = ${username}"
    )
    node = sluice(config={"authentication": [entry]}, env=database.environment)
    assert [login(node, name) for name in ("bob", "ada")] == [0x88, 0]
    node.wait_for_output("does not match the query")


def test_an_error_that_may_quote_a_password_is_not_shown(sluice, database):
    query = "SELECT 'pw' AS password WHERE lower(${password})::int = 1"
    node = PostgresStore(database).start(sluice, authenticator(database, "", query=query))
    assert login(node, "ada", "canary") == UNAVAILABLE
    node.wait_for_output("does not match the query")
    assert "canary" not in node.output
    wait_for(lambda: "may quote a password" in alarm_text(node))


def test_a_column_that_is_not_read_may_differ_in_the_second_run(sluice, database):
    query = "SELECT 'pw' AS password, random() FROM text('ada') name WHERE name IN (${username}, ${cert_common_name})"
    entry = authenticator(database, "", query=query, password_hash_algorithm=PLAIN)
    assert login(PostgresStore(database).start(sluice, entry), "ada") == 0


@pytest.mark.parametrize(
    ("condition", "code"),
    [
        ("${username} = name", BAD_PASSWORD),
        ("lower(name) = LOWER( ${username}::text )", BAD_PASSWORD),
        ("name IN ('$all', ${username})", BAD_PASSWORD),
        ("${username} <> 'root'", 0),
        ("${username} NOT IN ('root')", 0),
        ("${username} = ''", 0),
        ("'a/' || ${username} = 'a/' || name", 0),
    ],
)
def test_a_lacking_value_is_empty_unless_a_column_has_to_equal_it(sluice, database, condition, code):
    query = f"SELECT 'pw' AS password FROM text('') name WHERE {condition}"
    entry = authenticator(database, "", query=query, password_hash_algorithm=PLAIN)
    assert login(PostgresStore(database).start(sluice, entry), None) == code


def test_a_query_runs_once_if_it_takes_a_lacking_value_as_empty(sluice, database):
    store = PostgresStore(database)
    table = store.table("name text, password text", [("", "pw")])
    query = f"DELETE FROM {table} WHERE name=COALESCE(${{username}}, '') RETURNING password"
    node = store.start(sluice, authenticator(database, "", query=query, password_hash_algorithm=PLAIN))
    assert [login(node, None), login(node, None)] == [0, BAD_PASSWORD]


def test_rules_are_read_in_order_and_a_superuser_has_none(sluice, client, database, users):
    _, entry = source(
        database,
        """('ada', 'deny', 'all', 'site/lab', NULL, NULL), ('ada', 'allow', 'subscribe', 'site/+', 1, NULL),
        ('ada', 'allow', 'publish', 'own/${username}', NULL, false), ('ada', 'maybe', 'all', 'odd', NULL, NULL),
        ('ada', 'allow', 'all', 'after/malformed', NULL, NULL), ('张三😀', 'deny', 'all', '#', NULL, NULL)""",
    )
    config = {
        "authentication": [authenticator(database, users)],
        "authorization": {"no_match": "allow", "sources": [entry]},
    }
    node = sluice(config=config, env=database.environment)
    ada, root, zhang = (client(node, version=5, username=name, password="pw") for name in ("ada", "root", "张三😀"))
    assert suback(ada, "site/hall", "site/lab", "after/malformed", qos=1) == [1, NOT_AUTHORIZED, NOT_AUTHORIZED]
    assert suback(ada, "site/yard", qos=0) == [NOT_AUTHORIZED]
    assert suback(zhang, "$SYS/#") == [NOT_AUTHORIZED]
    assert suback(root, "own/#", "site/lab") == [0, 0]
    # A first message that is retained would count as an announcement, whose refusal closes the connection.
    ada.publish("own/ada", "first")
    ada.publish("own/ada", "retained", retain=True)
    ada.publish("own/ada", "plain")
    assert [message.payload for message in root.receive(2)] == [b"first", b"plain"]
    node.wait_for_output("An access rule in PostgreSQL is malformed")


def test_the_server_ends_the_queries_that_have_timed_out(sluice, database, users):
    entry = authenticator(database, users, pool_size=2, query_timeout="1s", disable_prepared_statements=True)
    node = sluice(config={"authentication": [entry]}, env=database.environment)
    waiting = f"SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%{users}%'"
    with database.locked(users):
        assert log_in_together(node) == {UNAVAILABLE}
        # Two of the pool, and two whose statement_timeout has not ended yet.
        assert int(database.sql(waiting)) <= 4
        wait_for(lambda: database.sql(waiting) == "0")


def test_entries_and_brokers_behind_pgbouncer_run_their_own_queries(sluice, client, database, users):
    with pgbouncer(database) as port:
        server = f"127.0.0.1:{port}"
        _, rules = source(database, "('ada', 'deny', 'all', 'vault/#', NULL, NULL)", server=server)
        config = {
            "authentication": [authenticator(database, users, server=server)],
            "authorization": {"no_match": "allow", "sources": [rules]},
        }
        production = sluice(config=config, env=database.environment)
        guests = authenticator(database, "", server=server, password_hash_algorithm={"name": "plain"})
        guests["query"] = "SELECT 'pw' AS password WHERE ${username} = 'guest'"
        staging = sluice(config={"authentication": [guests]}, env=database.environment)
        for _ in range(3):
            assert [login(staging, "guest"), login(production, "guest")] == [0, BAD_PASSWORD]
            ada = client(production, version=5, username="ada", password="pw")
            assert suback(ada, "vault/#", "hall") == [NOT_AUTHORIZED, 0]
        assert database.sql("SHOW statement_timeout; SELECT count(*) FROM pg_prepared_statements", port) == "0\n0"


def test_a_result_without_the_required_columns_denies_even_without_rows(sluice, client, database):
    rules = {"type": "postgresql", **database.keys, "query": "SELECT 'deny' AS permission, 'all' AS action WHERE false"}
    node = sluice(config={"authorization": {"no_match": "allow", "sources": [rules]}}, env=database.environment)
    wait_for(lambda: "has no column topic" in node.ctl("alarms", "list").stdout)
    assert suback(client(node, version=5), "t") == [NOT_AUTHORIZED]

    entry = {**authenticator(database, ""), "query": "SELECT 'pw' AS secret WHERE false"}
    node = sluice(config={"authentication": [entry]}, env=database.environment)
    assert login(node, "ada") == UNAVAILABLE
    node.wait_for_output("has no column password_hash or password")


def limited_role(database, limit):
    role = unique("role").replace("-", "_")
    database.sql(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}' CONNECTION LIMIT {limit}")
    return role


def slow_entries(database, **keys):
    """Everybody has the password pw, and may use the topic t. A login takes 20 ms."""
    users = authenticator(database, "", password_hash_algorithm={"name": "plain"}, **keys)
    users["query"] = "SELECT 'pw' AS password FROM pg_sleep(0.02)"
    query = "SELECT 'allow' AS permission, 'all' AS action, 't' AS topic"
    rules = {"type": "postgresql", **database.keys, "query": query, **keys}
    return {"authentication": [users], "authorization": {"no_match": "deny", "sources": [rules]}}


def log_in_together(node):
    with ThreadPoolExecutor(24) as pool:
        return set(pool.map(lambda _: login(node, "ada"), range(24)))


@pytest.mark.parametrize("limit", ["role", "pgbouncer", "session mode"])
def test_a_limit_of_one_connection_serves_all_logins_and_rules(sluice, client, database, limit):
    settings = {"pool_mode": "session"} if limit == "session mode" else {"max_client_conn": 1}
    with pgbouncer(database, **settings) as port:
        keys = {"username": limited_role(database, 1)} if limit == "role" else {"server": f"127.0.0.1:{port}"}
        node = sluice(config=slow_entries(database, query_timeout="30s", **keys), env=database.environment)
        assert log_in_together(node) == {0}
        assert suback(client(node, version=5, username="ada", password="pw"), "t") == [0]
        assert alarms(node) == []
        node.wait_for_output("access queries are queued")


def test_a_node_waits_for_the_connections_that_another_no_longer_uses(sluice, database):
    role = limited_role(database, 3)
    config = slow_entries(database, username=role, query_timeout="30s")
    first = sluice(config=config, env=database.environment)
    assert log_in_together(first) == {0}
    assert login(sluice(config=config, env=database.environment), "ada") == 0


def test_a_limit_that_leaves_no_connection_denies_with_an_alarm(sluice, database):
    role = limited_role(database, 0)
    node = sluice(config=slow_entries(database, username=role, query_timeout="500ms"), env=database.environment)
    assert login(node, "ada") == UNAVAILABLE
    wait_for(lambda: "too many connections for role" in node.ctl("alarms", "list").stdout)
    database.sql(f"ALTER ROLE {role} CONNECTION LIMIT 1")
    wait_for(lambda: login(node, "ada") == 0)


def test_a_missing_table_raises_an_alarm_at_the_start(sluice, database):
    node = sluice(config={"authentication": [authenticator(database, "absent")]}, env=database.environment)
    wait_for(lambda: alarms(node))
    assert 'relation "absent" does not exist' in node.ctl("alarms", "list").stdout
    assert login(node, "ada") == UNAVAILABLE


def test_tls_without_verification_still_encrypts(sluice, database):
    ssl = {"verify": "verify_none"}
    entry = authenticator(database, "", ssl=ssl, password_hash_algorithm={"name": "plain"})
    entry["query"] = "SELECT 'pw' AS password FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl"
    assert login(sluice(config={"authentication": [entry]}, env=database.environment), "ada") == 0


def test_the_import_keeps_the_keys(tmp_path):
    (tmp_path / "emqx.conf").write_text("""authentication = [{
        mechanism = password_based, backend = postgresql, server = "db:5432", database = mqtt, username = emqx
        password = hunter22, ssl.enable = false, query = "SELECT password FROM u WHERE name LIKE '%${username}%'"}]""")
    report = run_sluice("import", "emqx", "emqx.conf", "--out", "out", cwd=tmp_path).stdout
    assert "${username} is inside a string" in report
    (tmp_path / "emqx.conf").write_text((tmp_path / "emqx.conf").read_text().replace("%", ""))
    run_sluice("import", "emqx", "emqx.conf", "--out", "good", "--strict", cwd=tmp_path)
    written = (tmp_path / "good/sluice.yaml").read_text()
    assert "backend: postgresql" in written and "hunter22" not in written


@pytest.mark.parametrize(("version", "code"), [("5.8.1", 0), ("5.8.2", NOT_AUTHORIZED), ("5", NOT_AUTHORIZED)])
def test_an_imported_row_that_allows_all_covers_sys_as_its_version_does(
    tmp_path, sluice, client, database, version, code
):
    _, entry = source(database, "('ada', 'allow', 'all', '#', NULL, NULL)", password=PASSWORD)
    files = {"emqx.conf": json.dumps({"authorization": {"no_match": "deny", "sources": [entry]}})}
    node = Imported(tmp_path, files, "--strict", "--emqx-version", version).start(sluice, free_port())
    assert suback(client(node, version=5, username="ada"), "news", "$SYS/#") == [0, code]
