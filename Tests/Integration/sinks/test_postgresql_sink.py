"""The pgsql action against Debian's PostgreSQL."""

import contextlib
import json
import os
import re
import shutil
import socket
import urllib.request

import pytest

from support.access import connack
from support.archive import published, query, trace
from support.broker import free_port, merge, run_sluice, to_yaml
from support.cluster import alarms
from support.mqtt import unique
from support.postgres import PASSWORD, Postgres, pgbouncer
from support.servers import FAST, full_batches, letters, rule_file, wait_for_alarm, wait_for_counters
from support.slow_link import SlowLink
from support.terminal import table_rows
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


@pytest.fixture
def start_several(sluice, database, table):
    """One node with a rule for each name, on the topic of that name. `cases` has (schema, action) by name, where `@`
    stands for a table of the case's own. An action's `select` is its rule's."""

    def start(cases, config=None, **keys):
        rules, schemas = {}, []
        for name, (schema, action) in cases.items():
            action = {"sql": action} if isinstance(action, str) else action
            action = database.keys | keys | action | {"sql": action["sql"].replace("@", f"{table}_{name}")}
            select = action.pop("select", "*")
            rules[name] = {"sql": f'SELECT {select} FROM "{name}"', "actions": [{"pgsql": merge(FAST, action)}]}
            schemas.append(schema.replace("@", f"{table}_{name}"))
        database.sql(";".join(schemas))
        return sluice(
            config=config, rules={"r.yaml": to_yaml({"version": 1, "rules": rules})}, env=database.environment
        )

    return start


def sink(name):
    return f"pgsql:{name}~1"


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
    broker.ctl("dlq", "replay", "--action", SINK)
    wait_for(lambda: database.sql(f"SELECT count(*) FROM {table}") == "5")


def test_bad_rows_in_a_row_become_dead_letters_when_a_good_one_follows(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (n int)")
    broker = start(f"INSERT INTO {table} VALUES (${{payload}})", retry={"row_timeout": "1s"})
    publish_as_one_batch(broker, client(broker), [f"x{n}" for n in range(300)] + ["1"])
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


KEYED = "CREATE TABLE @ (n int, device text DEFAULT 'a', at timestamptz {}, PRIMARY KEY (device, at));"
TRIGGER = """CREATE FUNCTION @_clock() RETURNS timestamptz LANGUAGE sql AS 'SELECT now()';
    CREATE FUNCTION @_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {}; RETURN NEW; END $$;
    CREATE TRIGGER t BEFORE INSERT ON {} FOR EACH ROW EXECUTE FUNCTION @_f();"""
PROCEDURE = "CREATE PROCEDURE @_p(x int) LANGUAGE plpgsql AS $$ BEGIN {}; END $$;"
INSERT, IGNORE = "INSERT INTO @ (n) VALUES (${payload})", " ON CONFLICT DO NOTHING"
UPSERT = " ON CONFLICT (device, at) DO UPDATE SET n = excluded.n"
TIMED = "INSERT INTO @ VALUES (${{payload}}, 'a', {})" + IGNORE


@pytest.mark.parametrize("is_pooled", [False, True])
def test_rows_with_the_transactions_time_in_their_key_are_all_stored(start_several, client, database, table, is_pooled):
    plain, default = KEYED.format(""), KEYED.format("DEFAULT now()")
    own_time = TIMED.format("to_timestamp(${payload}::int)")
    shared = {
        "now": (plain, TIMED.format("NOW ( )")),
        "keywords": (plain, TIMED.format("greatest(LOCALTIMESTAMP(6), CURRENT_TIMESTAMP, pg_catalog.now())")),
        "outside_key": ("CREATE TABLE @ (n int PRIMARY KEY, at timestamptz DEFAULT now())", INSERT + IGNORE),
        "own_time": (default, own_time),
        "call": ("CREATE TABLE @ (n int);" + PROCEDURE.format("INSERT INTO @ VALUES (x)"), "CALL @_p(${payload})"),
        "on_update": (plain + TRIGGER.format("NEW.at = now()", "@").replace("INSERT", "UPDATE"), own_time),
        "stamped": (
            plain + "ALTER TABLE @ ADD seen timestamptz;" + TRIGGER.format("NEW.seen = now()", "@"),
            own_time.replace(IGNORE, UPSERT),
        ),
    }
    log = "CREATE TABLE @_in (n int);" + TRIGGER.format("INSERT INTO @ VALUES (NEW.n)" + IGNORE, "@_in")
    epoch = "CREATE TABLE @ (n int, at numeric PRIMARY KEY);" + TRIGGER.format(
        "NEW.at = extract(epoch FROM now())", "@"
    )
    separate = {
        "default": (default, INSERT + IGNORE),
        "violation": (default, INSERT),
        "upsert": (default, INSERT + UPSERT),
        "literal": (plain, TIMED.format("'now'")),
        "checked": (KEYED.format("CHECK (at <= now())"), TIMED.format("now()")),
        "trigger": (plain + TRIGGER.format("NEW.at = @_clock()", "@"), INSERT + IGNORE),
        "epoch": (epoch, INSERT + IGNORE),
        "epoch_upsert": (epoch, INSERT + " ON CONFLICT (at) DO UPDATE SET n = excluded.n"),
        "epoch_history": (
            epoch + log.replace("@_f", "@_g").replace("@_clock", "@_c"),
            "INSERT INTO @_in VALUES (${payload})",
        ),
        "generated": (
            """CREATE TABLE @ (n int, at timestamptz DEFAULT now(),
                utc timestamp PRIMARY KEY GENERATED ALWAYS AS (at AT TIME ZONE 'utc') STORED)""",
            INSERT + IGNORE,
        ),
        "named": (plain, "WITH c AS (SELECT now()) INSERT INTO @ SELECT ${payload}::int, 'a', c.now FROM c"),
        "history": (default + log, "INSERT INTO @_in VALUES (${payload})"),
        "procedure": (
            plain + PROCEDURE.format("INSERT INTO @ VALUES (x, 'a', now())" + IGNORE),
            "CALL @_p(${payload})",
        ),
        "committing": (default + PROCEDURE.format("INSERT INTO @ VALUES (x); COMMIT"), "CALL @_p(${payload})"),
    }
    cases = {name: separate[name] for name in ("default", "committing")} if is_pooled else shared | separate
    with pgbouncer(database) if is_pooled else contextlib.nullcontext(database.port) as port:
        broker = start_several(cases, server=f"127.0.0.1:{port}", batch=full_batches(50))
        publisher = client(broker)
        for name in cases:
            publisher.publish_all(name, [str(n) for n in range(50)], 1)
        for name in cases:
            wait_for_counters(broker, sink(name), success=50, unaffected=0, failed=0)
    summary = "SELECT '{0}', count(*), count(DISTINCT n), count(DISTINCT xmin::text) = 1 FROM {1}_{0};"
    found = database.sql("".join(summary.format(name, table) for name in cases)).split()
    assert found == [f"{name}|50|50|{'t' if name in shared else 'f'}" for name in cases]
    assert broker.output.count("its own transaction") == len(cases.keys() & separate.keys())


def test_a_bad_row_between_rows_with_their_own_transactions_fails_alone(start, client, database, table):
    database.sql(f"""CREATE TABLE {table} (n int CHECK (n <> 5), at timestamptz PRIMARY KEY DEFAULT now(),
        UNIQUE (n) DEFERRABLE INITIALLY DEFERRED)""")
    broker = start(f"INSERT INTO {table} VALUES (${{payload}})")
    publish_as_one_batch(broker, client(broker), ["1", "2", "3", "x", "4", "5", "6", "6", "7", "\0", "8"])
    wait_for_counters(broker, SINK, success=7, failed=4)
    assert database.sql(f"SELECT n FROM {table} ORDER BY at").split() == list("1234678")


def test_rows_without_effect_are_counted_traced_and_reported(start_several, client):
    keyed = "CREATE TABLE @ (n int PRIMARY KEY);"
    cases = {
        "insert": (keyed, INSERT + IGNORE),
        "allowed": (keyed, {"sql": INSERT + IGNORE, "allow_unaffected": True}),
        "update": (keyed, "UPDATE @ SET n = 0 WHERE n = ${payload}"),
        "select": (keyed, "SELECT FROM @ WHERE n = ${payload}"),
    }
    port = free_port()
    broker = start_several(cases, config={"prometheus": {"listen": f"127.0.0.1:{port}"}})
    broker.write_rules("archive.yaml", "version: 1\narchive: {all: {trigger: insert}}\n")
    broker.ask("rules reload")
    publisher = client(broker)
    for name in cases:
        publisher.publish_all(name, [str(n % 10) for n in range(30)], 1)
    for name, unaffected in {"insert": 20, "allowed": 20, "update": 30, "select": 0}.items():
        wait_for_counters(broker, sink(name), success=30, unaffected=unaffected)
    wait_for(lambda: sorted(alarms(broker)) == [f"rows_unaffected:{sink(name)}" for name in ("insert", "update")])
    assert "20" in [row["Unaffected"] for row in table_rows(broker.ctl("actions", "list").stdout)]
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
        assert 'sluice_action_unaffected_total{id="pgsql:insert~1"} 20' in page.read().decode()
    wait_for(lambda: len(published(query(broker))) == 30)
    last = published(query(broker))[-1]["id"]
    wait_for(lambda: "no row affected" in json.dumps(trace(broker, last)))


def test_a_fault_of_the_table_makes_no_dead_letter_and_names_no_value(start_several, client, database, table):
    insert = "INSERT INTO @ (v, optional) VALUES (${payload}, ${missing})"
    columns = "CREATE TABLE @ (v text, optional text"
    deferred = """CREATE FUNCTION @_f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            RAISE 'no room for %', upper(NEW.v) USING ERRCODE = 'XX000'; END $$;
        CREATE CONSTRAINT TRIGGER t AFTER INSERT ON @ INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION @_f()"""
    dynamic = TRIGGER.format("EXECUTE format('TABLE site_%s', NEW.v)", "@")
    faults = {
        "serial": (", id smallserial); SELECT setval('@_id_seq', 32767)", "maximum value", "ALTER TABLE @ DROP id"),
        "behind": (
            ", id int PRIMARY KEY DEFAULT 0); INSERT INTO @ VALUES ('old')",
            "duplicate key",
            "BEGIN; LOCK @; DELETE FROM @; ALTER TABLE @ DROP id; COMMIT",
        ),
        "type": (
            "); ALTER TABLE @ ALTER v TYPE int USING 0",
            "invalid input syntax",
            "ALTER TABLE @ ALTER v TYPE text",
        ),
        "default": (", site varchar(9) DEFAULT version())", "value too long", "ALTER TABLE @ DROP site"),
        "partition": (") PARTITION BY LIST (v)", "no partition", "CREATE TABLE @_rest PARTITION OF @ DEFAULT"),
        "column": (", site text NOT NULL)", 'column "site"', "ALTER TABLE @ ALTER site DROP NOT NULL"),
        "dynamic": (");" + dynamic, 'relation "site_…" does not exist', "DROP TRIGGER t ON @"),
        "deferred": (");" + deferred, "no room for …", "DROP TRIGGER t ON @"),
    }
    broker = start_several({name: (columns + schema, insert) for name, (schema, _, _) in faults.items()})
    publisher, payloads = client(broker), [f"private{letter}" for letter in "abcdefghijkl"]
    for name in faults:
        # A few rows of the wrong type are believed to be at fault if they come alone.
        broker.ask("sinks pause", sink(name))
        publisher.publish_all(name, payloads, 1)
        broker.ask("sinks resume", sink(name))
    for name, (_, message, repair) in faults.items():
        wait_for_alarm(broker, sink(name), message)
        database.sql(repair.replace("@", f"{table}_{name}"))
    for name in faults:
        wait_for_counters(broker, sink(name), success=12, failed=0)
        assert database.sql(f"SELECT v FROM {table}_{name}").split() == payloads
    assert "private" not in broker.output.lower()


def test_values_are_written_as_their_columns_need_them(start_several, client, database, table):
    words = ["温度", 'a "b", {c}', "NULL", "", " x ", "\\", None]
    columns = {
        "grid": ("int[]", [[1, None], [3.0, -4]], [[1, None], [3, -4]]),
        "words": ("text[]", words, words),
        "none": ("float8[]", [], []),
        "flags": ("bool[]", [True, False], [True, False]),
        "literal": ("int[]", "[0:1]={1,2}", [1, 2]),
        "documents": ("jsonb[]", [{"a": '"'}, [1], "42", 42], [{"a": '"'}, [1], "42", 42]),
        "blobs": ("bytea[]", ['a\\\\b"\0'], ["\\x615c5c622200"]),
        "boxes": ("box[]", ["(1,1),(0,0)", "(2,2),(0,0)"], ["(1,1),(0,0)", "(2,2),(0,0)"]),
        "moods": ("@_mood[]", ["so so"], ["so so"]),
        "samples": ("@_samples", [0.5, 1e-30], [0.5, 1e-30]),
        "raw": ("@_raw", "a\\\\b", "\\x615c5c62"),
        "whole": ("@_count", 21.0, 21),
        "round": ("int", 100, 100),
        "word": ("jsonb", "hello", "hello"),
        "digits": ("json", "42", "42"),
        "number": ("jsonb", 42, 42),
        "bracket": ("jsonb", "[INFO] up", "[INFO] up"),
        "encoded": ("jsonb", '{"a": 1}', {"a": 1}),
        "list": ("jsonb", words, words),
        "text": ("text", [1, "a"], '[1,"a"]'),
    }
    columns |= {f"c{n}": ("jsonb", value, value) for n in range(60) for value in [n if n % 3 else str(n)]}
    schema = """CREATE TYPE @_mood AS ENUM ('so so'); CREATE DOMAIN @_samples AS float8[]; CREATE DOMAIN @_count AS int;
        CREATE DOMAIN @_bytes AS bytea; CREATE DOMAIN @_raw AS @_bytes;"""
    schema += f"CREATE TABLE @ ({', '.join(f'{name} {column[0]}' for name, column in columns.items())})"
    exact = "INSERT INTO @ VALUES (${payload}, (${payload}::jsonb->>'n')::numeric, ${payload.text}, ${payload.i})"
    broker = start_several(
        {
            "all": (schema, f"INSERT INTO @ VALUES ({', '.join(f'${{payload.{name}}}' for name in columns)})"),
            "exact": ("CREATE TABLE @ (j jsonb, n numeric, t numeric, i bigint)", exact),
        }
    )
    publisher, long = client(broker), "0.12345678901234567890123"
    publisher.publish("all", json.dumps({name: column[1] for name, column in columns.items()}), qos=1)
    payloads = ["21.5", f'{{"n": {long}, "text": "{long}"}}', '{"i": 21.5}', '{"i": 9007199254740993.0}', '{"cut":']
    publisher.publish_all("exact", payloads, 1)
    wait_for_counters(broker, sink("all"), success=1)
    stored = json.loads(database.sql(f"SELECT to_json(t) FROM {table}_all t"))
    assert stored == {name: column[2] for name, column in columns.items()}
    wait_for_counters(broker, sink("exact"), success=2, failed=3)
    found = database.sql(f"SELECT jsonb_typeof(j), n, t FROM {table}_exact").split()
    assert found == ["number||", f"object|{long}|{long}"]


def test_json_text_is_parsed_and_other_strings_stay_strings(start_several, client, database, table):
    schema = "CREATE TABLE @ (j jsonb)"
    selects = {"encoded": "json_encode(payload.v) AS j", "string": "payload.v AS j", "whole": "payload AS j"}
    selects["bytes"] = "hexstr2bin(payload) AS j"
    broker = start_several(
        {name: (schema, {"sql": "INSERT INTO @ VALUES (${j})", "select": select}) for name, select in selects.items()}
    )
    publisher = client(broker)
    values = [21.5, True, "on", "42"]
    for name in ("encoded", "string"):
        publisher.publish_all(name, [json.dumps({"v": value}) for value in values], 1)
    publisher.publish_all("whole", ['{"cut":', b"a\xffb", *map(json.dumps, values)], 1)
    publisher.publish_all("bytes", ["61FF62", *(text.encode().hex() for text in ("on", "42"))], 1)
    wait_for_counters(broker, sink("bytes"), success=2, failed=1)
    for name, failed in {"encoded": 0, "string": 0, "whole": 2}.items():
        wait_for_counters(broker, sink(name), success=4, failed=failed)
        assert json.loads(database.sql(f"SELECT json_agg(j) FROM {table}_{name}")) == values


def test_a_procedure_that_commits_runs_once_for_the_row_after_a_refused_one(start_several, client, database, table):
    body = "IF x = 0 THEN RAISE 'bad' USING ERRCODE = 'XX000'; END IF; INSERT INTO @ VALUES (x); COMMIT"
    broker = start_several({"out": ("CREATE TABLE @ (n int);" + PROCEDURE.format(body), "CALL @_p(${payload})")})
    client(broker).publish_all("out", list("0123"), 1)
    wait_for_counters(broker, SINK, success=3, failed=1)
    assert database.sql(f"SELECT n FROM {table}_out").split() == list("123")


def test_a_row_that_exceeds_the_timeout_becomes_a_dead_letter(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (n int)")
    keys = {"timeout": {"total": "1s"}, "retry": {"row_timeout": "100ms"}}
    broker = start(f"INSERT INTO {table} SELECT 1 FROM pg_sleep(${{payload}})", **keys)
    publish_as_one_batch(broker, client(broker), ["0", "100", "0", "0"])
    wait_for_counters(broker, SINK, success=3, failed=1)
    assert letters(broker, 1)[0]["cause"] == "SQLSTATE 57014"


@pytest.mark.parametrize("order", ["client", "none"])
def test_a_locked_row_holds_up_only_the_later_rows_of_its_order_key(start, client, database, table, order):
    database.sql(f"CREATE TABLE {table} (k text PRIMARY KEY, n int); INSERT INTO {table} VALUES ('held', 0)")
    sql = f"INSERT INTO {table} VALUES (${{topic}}, ${{payload}}) ON CONFLICT (k) DO UPDATE SET n = excluded.n"
    broker = start(sql, timeout={"total": "1h"}, order=order)
    gateway = client(broker)
    with database.holding(f"UPDATE {table} SET k = 'in/held'"):
        broker.ask("sinks pause", SINK)
        for number, topic in enumerate(["in/before", "in/before", "in/held", "in/held"]):
            gateway.publish(topic, str(number), qos=1)
        client(broker).publish("in/other", "4", qos=1)
        broker.ask("sinks resume", SINK)
        wait_for_counters(broker, SINK, success=3)
        wait_for_alarm(broker, "row_stuck", "lock timeout")
    wait_for_counters(broker, SINK, success=5, failed=0)
    assert database.sql(f"SELECT n FROM {table} WHERE k = 'in/held'") == "3" or order == "none"


def test_a_locked_table_is_awaited_without_a_retry(start, client, database, table):
    database.sql(f"CREATE TABLE {table} (n int)")
    broker = start(f"INSERT INTO {table} VALUES (${{payload}})")
    waiting = f"SELECT count(*) FROM pg_locks WHERE relation = '{table}'::regclass AND now() - waitstart > '1.5s'"
    with database.locked(table):
        client(broker).publish_all("in/a", ["1", "2"], 1)
        wait_for(lambda: database.sql(waiting) == "1")
    wait_for_counters(broker, SINK, success=2, failed=0, retried=0)


def test_commits_are_durable_and_one_that_waits_for_a_standby_is_not_repeated(start_several, client, database, table):
    database.sql(
        f"CREATE ROLE {table} SUPERUSER LOGIN PASSWORD '{PASSWORD}'; ALTER ROLE {table} SET synchronous_commit = off"
    )
    setting = "INSERT INTO @ VALUES (current_setting('synchronous_commit'))"
    cases = {
        "durable": ("CREATE TABLE @ (v text)", {"sql": setting, "username": table}),
        "shared": ("CREATE TABLE @ (n int)", INSERT),
    }
    broker = start_several(cases, timeout={"total": "1s"})
    client(broker).publish("durable", "1", qos=1)
    wait_for_counters(broker, sink("durable"), success=1)
    assert database.sql(f"SELECT v FROM {table}_durable") == "local"

    database.sql("ALTER SYSTEM SET synchronous_standby_names = 'absent'; SELECT pg_reload_conf()")
    try:
        wait_for(lambda: database.sql("SHOW synchronous_standby_names") == "absent")
        database.sql("CHECKPOINT")  # Commits wait only once the checkpointer has read the setting.
        broker.ask("sinks pause", sink("shared"))
        client(broker).publish_all("shared", list("123"), 1)
        broker.ask("sinks resume", sink("shared"))
        wait_for_alarm(broker, sink("shared"), "earlier commit", "synchronous standby")
        assert database.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "1"
    finally:
        database.sql("ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")
    wait_for_counters(broker, sink("shared"), success=3, failed=0)
    assert database.sql(f"SELECT n FROM {table}_shared").split() == list("123")


def test_a_list_of_hosts_finds_a_standby_that_is_promoted_behind_pgbouncer(start, client, closing, table):
    standby = closing(Postgres()).start()
    standby.sql(f"CREATE TABLE {table} (n int)")
    standby.stop()
    (standby.folder / "data" / "standby.signal").touch()
    with pgbouncer(standby.start()) as port:
        broker = start(f"INSERT INTO {table} VALUES (${{payload}})", server=f"127.0.0.1:{port},127.0.0.1:{free_port()}")
        client(broker).publish("in/a", "1", qos=1)
        wait_for_alarm(broker, SINK, "read-only")
        standby.sql("SELECT pg_promote()")
        wait_for_counters(broker, SINK, success=1)


def test_the_roles_timeout_stays_and_does_not_cut_an_upload(start_several, client, closing, database, table):
    database.sql(
        f"CREATE ROLE {table} SUPERUSER LOGIN PASSWORD '{PASSWORD}'; ALTER ROLE {table} SET statement_timeout = 900"
    )
    link = closing(SlowLink(database.port, 100_000))
    cases = {
        "small": ("CREATE TABLE @ (v text)", "INSERT INTO @ VALUES (current_setting('statement_timeout'))"),
        "large": (
            "CREATE TABLE @ (v text)",
            {"sql": "INSERT INTO @ VALUES (${payload})", "server": f"127.0.0.1:{link.port}"},
        ),
    }
    broker = start_several(cases, username=table)
    for name in cases:
        client(broker).publish(name, "x" * 150_000, qos=1)
    wait_for_counters(broker, sink("large"), success=1, retried=0)
    wait_for_counters(broker, sink("small"), success=1)
    assert database.sql(f"SELECT v FROM {table}_small") == "900ms"


def test_actions_and_logins_fail_over_to_the_writable_host(sluice, client, closing, database, table):
    other = closing(Postgres()).start()
    for server, password in [(database, "first"), (other, "second")]:
        server.sql(f"""CREATE ROLE {table} SUPERUSER LOGIN PASSWORD '{PASSWORD}'; CREATE TABLE {table} (n int);
            CREATE TABLE {table}_users AS SELECT '{password}' AS password_hash""")

    def set_read_only(server, value):
        server.sql(f"""ALTER ROLE {table} SET default_transaction_read_only = {value};
            SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = '{table}'""")

    set_read_only(other, True)
    silent = closing(socket.create_server(("127.0.0.1", 0)))
    hosts = [f"127.0.0.1:{port}" for port in (silent.getsockname()[1], free_port(), other.port, database.port)]
    keys = database.keys | {"username": table}
    login = {"mechanism": "password_based", "backend": "postgresql", "password_hash_algorithm": {"name": "plain"}}
    login |= keys | {"server": ", ".join(hosts[1:]), "query": f"SELECT password_hash FROM {table}_users"}
    action = keys | {"server": hosts, "connect_timeout": "500ms", "sql": f"INSERT INTO {table} VALUES (${{payload}})"}
    broker = sluice(config={"authentication": [login]}, rules=rule_file("pgsql", action), env=database.environment)
    publisher = client(broker, username="u", password="first")
    publisher.publish("in/a", "1", qos=1)
    wait_for_counters(broker, SINK, success=1)

    set_read_only(database, True)
    publisher.publish("in/a", "2", qos=1)
    wait_for_alarm(broker, SINK, "read-only", f"timed out ({hosts[0]})", "refused")
    assert 0 in [connack(broker.port, username="u", password=password) for password in ("first", "second")]

    set_read_only(other, False)
    set_read_only(database, True)
    wait_for_counters(broker, SINK, success=2, failed=0)
    assert [server.sql(f"SELECT n FROM {table}") for server in (database, other)] == ["1", "2"]
    assert connack(broker.port, username="u", password="second") == 0


def test_rules_check_warns_of_the_time_of_writing_and_of_an_open_key_file(tmp_path, certificates):
    def warnings(*actions):
        keys = {"server": "a,b:5433", "database": "d", "username": "u"}
        rule = {"sql": 'SELECT * FROM "t"', "actions": [{"pgsql": keys | action} for action in actions]}
        (tmp_path / "r.yaml").write_text(to_yaml({"version": 1, "rules": {"r": rule}}))
        result = run_sluice("rules", "check", tmp_path / "r.yaml")
        return re.findall(r"warning\W+\w+\W+(.*)", result.stdout + result.stderr)

    key = shutil.copy(certificates / "server.key", tmp_path)
    tls = {"sql": "SELECT 1", "ssl": {"enable": True, "certfile": str(certificates / "server.pem"), "keyfile": key}}
    os.chmod(key, 0o600)
    assert not warnings(
        tls,
        {"sql": "INSERT INTO t VALUES ('now()', statement_timestamp()) -- now()"},
        {"sql": "INSERT INTO t VALUES (${meta.delivery_id}, now())"},
        {"sql": "INSERT INTO t VALUES (${clientid}) ON CONFLICT (c) DO UPDATE SET seen = now()"},
    )
    os.chmod(key, 0o644)
    found = warnings(tls, {"sql": "INSERT INTO t VALUES (${clientid}, NOW())"})
    assert [text[:28] for text in sorted(found)] == ["NOW() is the time of writing", "PostgreSQL's client refuses "]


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
