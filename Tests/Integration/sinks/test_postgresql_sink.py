"""The pgsql action against Debian's PostgreSQL."""

import json

import pytest

from support.broker import run_sluice
from support.cluster import alarms
from support.mqtt import unique
from support.postgres import PASSWORD, Postgres, pgbouncer
from support.servers import full_batches, letters, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

SINK = "pgsql:out~1"


@pytest.fixture(scope="module")
def database(certificates):
    server = Postgres(certificates).start()
    yield server
    server.close()


@pytest.fixture
def table():
    return unique("t").replace("-", "_")


@pytest.fixture
def start(sluice, database):
    def start(sql, env=None, **keys):
        return sluice(rules=rule_file("pgsql", database.keys | {"sql": sql} | keys), env=env or database.environment)

    return start


def publish_as_one_batch(broker, publisher, payloads):
    broker.ask("sinks pause", SINK)
    publisher.publish_all("in/a", payloads, 1)
    broker.ask("sinks resume", SINK)


def test_values_are_parameters_and_keep_their_types(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (c text, raw bytea, n bigint, f float8, b bool, j jsonb, l jsonb, gone text)")
    values = "${clientid}, ${payload}, ${payload.n}, ${payload.f}, ${payload.b}, ${payload.j}, ${payload.l}, ${x}"
    broker = start(f"INSERT INTO {table} /* it's ${{not}} used */ VALUES ({values}); -- $1")
    name = f"温度'); DROP TABLE {table}; --"
    sent = {"n": 2**53 + 1, "f": 1.25e-13, "b": True, "j": {"q": "it's \\x41"}, "l": [1, "a"]}
    payloads = [json.dumps(sent).encode(), b"\x00\xff\\x41"]
    client(broker, name).publish_all("in/a", payloads, 1)
    wait_for_counters(broker, SINK, success=2)
    rows = [json.loads(line) for line in database.sql(f"SELECT to_json({table}) FROM {table}").splitlines()]
    assert rows == [
        {"c": name, "raw": "\\x" + payloads[0].hex(), "gone": None} | sent,
        {"c": name, "raw": "\\x" + payloads[1].hex(), "gone": None} | dict.fromkeys(sent),
    ]


def test_behind_pgbouncer_the_timeout_applies_and_nothing_stays_on_the_connection(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (n int, timeout text)")
    with pgbouncer(database) as port:
        sql = f"INSERT INTO {table} VALUES (${{payload}}, current_setting('statement_timeout'))"
        broker = start(sql, server=f"127.0.0.1:{port}")
        client(broker).publish_all("in/a", ["1", "bad", "2"], 1)
        wait_for_counters(broker, SINK, success=2, failed=1)
        assert database.sql(f"SELECT count(*) FROM {table} WHERE timeout <> '0'") == "2"
        assert database.sql("SHOW statement_timeout; SELECT count(*) FROM pg_prepared_statements", port) == "0\n0"


def test_bad_rows_become_dead_letters_alone_and_are_replayed(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (arrival serial, n int CHECK (n <> 500) UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    broker = start(f"INSERT INTO {table} (n) VALUES (${{payload}})")
    payloads = [str(n) for n in range(900)]
    payloads[0], payloads[7], payloads[8], payloads[800] = "private", "7\0", "99999999999", "799"
    publish_as_one_batch(broker, client(broker), payloads)
    wait_for_counters(broker, SINK, success=895, failed=5)
    good = [n for n in range(900) if n not in (0, 7, 8, 500, 800)]
    assert database.sql(f"SELECT n FROM {table} ORDER BY arrival").split() == list(map(str, good))
    found = {letter["cause"]: letter for letter in letters(broker, 5)}
    assert sorted(found) == ["SQLSTATE 22003", "SQLSTATE 22P02", "SQLSTATE 23505", "SQLSTATE 23514", "zero byte"]
    assert found["SQLSTATE 22P02"]["response"] == 'invalid input syntax for type integer: "private"'
    assert found["SQLSTATE 22P02"]["request"]["headers"] == {"$1": "private"}
    assert "private" not in broker.output

    database.sql(f"DROP TABLE {table}; CREATE TABLE {table} (n bytea)")
    broker.ctl("dlq", "replay", "--sink", SINK)
    wait_for(lambda: database.sql(f"SELECT count(*) FROM {table}") == "5")


def test_a_batch_of_bad_rows_only(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (n int)")
    broker = start(f"INSERT INTO {table} VALUES (${{payload}})")
    publish_as_one_batch(broker, client(broker), [f"x{n}" for n in range(300)])
    assert sorted(letter["response"].split('"')[1] for letter in letters(broker, 300)) == sorted(
        f"x{n}" for n in range(300)
    )


def test_an_error_of_another_class_that_one_row_causes_fails_only_that_row(start, client, database, table):
    database.sql(f"""
        CREATE ROLE {table} LOGIN PASSWORD '{PASSWORD}'; CREATE TABLE {table} (c text, q tsquery, j jsonb);
        GRANT INSERT ON {table} TO {table}; ALTER TABLE {table} ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON {table} WITH CHECK (c IS NULL)""")
    broker = start(f"INSERT INTO {table} VALUES (${{payload.c}}, ${{payload.q}}, ${{payload.j}})", username=table)
    rows = [{}, {"q": "private words"}, {"c": "foreign"}, {"j": "[" * 200_000}, {}]
    publish_as_one_batch(broker, client(broker), list(map(json.dumps, rows)))
    wait_for_counters(broker, SINK, success=2, failed=3)
    assert sorted(letter["cause"][9:] for letter in letters(broker, 3)) == ["42501", "42601", "54001"]
    assert "private" not in broker.output

    database.sql(f"REVOKE INSERT ON {table} FROM {table}")
    client(broker).publish("in/a", "{}", qos=1)
    wait_for_alarm(broker, SINK, "permission denied")


def test_a_batch_that_is_slower_than_the_timeout_is_stored_once(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (n int)")
    broker = start(f"INSERT INTO {table} SELECT ${{payload}} FROM pg_sleep(0.05)", timeout={"total": "2s"})
    publish_as_one_batch(broker, client(broker), list(map(str, range(60))))
    wait_for_counters(broker, SINK, success=60)
    assert database.sql(f"SELECT count(*) FROM {table}") == "60"


def test_a_missing_table_pauses_with_an_alarm_that_names_it(start, client, database, table):
    broker = start(f"INSERT INTO {table} VALUES (${{payload}})", batch=full_batches(2))
    client(broker).publish_all("in/a", ["1", "2"], 1)
    wait_for_alarm(broker, SINK, f'relation "{table}" does not exist')
    database.sql(f"CREATE TABLE {table} (n int)")
    wait_for_counters(broker, SINK, success=2, failed=0)
    assert len(set(database.sql(f"SELECT xmin FROM {table}").split())) == 1, "a batch is one transaction"
    wait_for(lambda: alarms(broker) == [])


@pytest.mark.parametrize(
    ("keys", "password", "message"),
    [
        ({}, "not-the-password", 'password authentication failed for user "sluice"'),
        ({"database": "nosuch"}, None, 'database "nosuch" does not exist'),
        ({"sql": "SELECT 'x'::int, ${payload}::text"}, None, "invalid input syntax"),
    ],
)
def test_a_wrong_setting_pauses_and_loses_nothing(start, client, keys, password, message):
    broker = start(**{"sql": "SELECT ${payload}::text"} | keys, env=password and {"DATABASE_PASSWORD": password})
    client(broker).publish("in/a", "1", qos=1)
    wait_for_alarm(broker, SINK, message)
    assert broker.sink(SINK)["failed"] == 0
    assert "not-the-password" not in broker.output


def test_queued_rows_get_the_parameters_of_an_edited_statement(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (a text, b text)")
    broker = start(f"INSERT INTO {table} (a) VALUES (${{payload}})")
    broker.ask("sinks pause", SINK)
    client(broker, "c").publish("in/a", "1", qos=1)
    edited = database.keys | {"sql": f"INSERT INTO {table} VALUES (${{clientid}}, ${{payload}})"}
    broker.write_rules("out.yaml", rule_file("pgsql", edited)["out.yaml"])
    broker.ask("rules reload")
    broker.ask("sinks resume", SINK)
    wait_for(lambda: database.sql(f"SELECT * FROM {table}") == "c|1")


def test_tls_verifies_the_server(start, client, database, table, certificates):
    database.sql(f"CREATE TABLE {table} (is_secure bool)")
    sql = f"INSERT INTO {table} SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
    trusting = start(sql, ssl={"enable": True, "cacertfile": str(certificates / "ca.pem")})
    doubting = start(sql, ssl={"enable": True, "cacertfile": str(certificates / "stranger.pem")})
    for broker in (trusting, doubting):
        client(broker).publish("in/a", "1", qos=1)
    wait_for_alarm(doubting, SINK, "certificate verify failed")
    wait_for_counters(trusting, SINK, success=1)
    assert database.sql(f"SELECT * FROM {table}") == "t"


@pytest.mark.parametrize(
    ("sql", "marked", "message"),
    [
        ("INSERT INTO t VALUES ('${clientid}')", "${clientid}", "inside an SQL string"),
        ("SELECT E'\\'${topic}'", "${topic}", "inside an SQL string"),
        ("SELECT $q$ ${topic} $q$", "${topic}", "inside an SQL string"),
        ('INSERT INTO "t_${topic}" VALUES (1)', "${topic}", "inside a quoted name"),
        ("INSERT INTO t VALUES ($1)", "$1", "has no value"),
        ("DELETE FROM t; SELECT 1", "SELECT", "one statement"),
        ("SELECT 'open", "'open", "not closed"),
    ],
)
def test_a_mistake_in_the_statement_is_reported_at_its_place(tmp_path, sql, marked, message):
    head = "    actions:\n      - pgsql:\n          server: db\n          database: d\n          username: u\n"
    (tmp_path / "r.yaml").write_text(f'rules:\n  r:\n    sql: SELECT * FROM "t"\n{head}          sql: {sql}\n')
    result = run_sluice("rules", "check", tmp_path / "r.yaml", check=False)
    assert result.returncode == 1
    assert f"r.yaml:9:{16 + sql.index(marked)}" in result.stdout + result.stderr
    assert message in result.stdout + result.stderr
