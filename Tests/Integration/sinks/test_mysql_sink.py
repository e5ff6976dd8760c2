"""The mysql action against Debian's MariaDB, and in `make soak` against MySQL itself."""

import contextlib
import json
import re
import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from support.access_databases import UNAVAILABLE, MySQLStore, alarm_text, login
from support.api import serve
from support.broker import ROOT, merge, run_sluice, to_yaml
from support.cluster import alarms
from support.distant_link import DistantLink
from support.mqtt import unique
from support.mysql import MariaDB, MySQL
from support.processes import PASSWORD
from support.servers import FAST, letters, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

MAX_PACKET = 200 * 1024


@pytest.fixture(scope="module", params=[MariaDB, pytest.param(MySQL, marks=pytest.mark.soak)])
def database(request, certificates):
    server = request.param(certificates, f"--max-allowed-packet={MAX_PACKET}", "--sql-mode=").start()
    yield server
    server.close()


@pytest.fixture(scope="module")
def hosts(tmp_path_factory):
    """The environment in which two names have several addresses. The servers listen at the last one."""
    library = tmp_path_factory.mktemp("hosts") / "test_hosts.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, ROOT / "scripts/test_hosts.c", "-ldl"], check=True)
    return {
        "LD_PRELOAD": str(library),
        "TEST_HOSTS": "localhost=127.0.0.2,127.0.0.3,127.0.0.1 db.test=127.0.0.2,127.0.0.1",
    }


class Cases:
    """One node with a rule for each name, on the topic of that name. A case is (schema, action), where `@` stands for a
    table of its own, and `//` ends a statement of the schema."""

    def __init__(self, sluice, client, database, cases, environment=None, keys=None):
        self.database, self.prefix, rules = database, unique("t").replace("-", "_"), {}
        database.sql("DELIMITER //\n" + "".join(f"{self.named(name, case[0])}//\n" for name, case in cases.items()))
        for name, (_, action) in cases.items():
            action = database.keys | (keys or {}) | ({"sql": action} if isinstance(action, str) else action)
            action = merge(FAST, action | {"sql": self.named(name, action["sql"])})
            rules[name] = {"sql": f'SELECT * FROM "{name}"', "actions": [{"mysql": action}]}
        self.rules = to_yaml({"version": 1, "rules": rules})
        self.broker = sluice(rules={"r.yaml": self.rules}, env=database.environment | (environment or {}))
        self.publisher = client(self.broker, "device")

    def named(self, name, text):
        return re.sub(r"(?<!@)@(?!@)", f"{self.prefix}_{name}", text)

    def sql(self, name, statements):
        return self.database.sql(self.named(name, statements))

    def send(self, name, payloads, publisher=None, **counters):
        """As one batch."""
        self.broker.ask("sinks pause", sink(name))
        payloads = [payload if isinstance(payload, bytes) else str(payload) for payload in payloads]
        (publisher or self.publisher).publish_all(name, payloads, 1)
        self.broker.ask("sinks resume", sink(name))
        self.expect(name, **counters)

    def expect(self, name, **counters):
        wait_for_counters(self.broker, sink(name), **counters)

    def numbers(self, name):
        return [int(line) for line in self.sql(name, "SELECT n FROM @ ORDER BY arrival").split()]


@pytest.fixture
def start(request, sluice, client, database, closing):
    """With the parameter `distant`, the actions reach the server through a link with latency."""
    keys = {}
    if getattr(request, "param", None) == "distant":
        keys = {"server": f"127.0.0.1:{closing(DistantLink(database.port, 0.002)).port}"}
    return lambda environment=None, **cases: Cases(sluice, client, database, cases, environment, keys)


# A distant server gets several statements in one text.
near_and_distant = pytest.mark.parametrize("start", ["near", "distant"], indirect=True)


def sink(name):
    return f"mysql:{name}~1"


def status(database, name):
    return int(database.sql(f"SHOW GLOBAL STATUS LIKE '{name}'").split()[1])


@contextlib.contextmanager
def setting(database, name, value):
    database.sql(f"SET GLOBAL {name} = {value}")
    try:
        yield
    finally:
        database.sql(f"SET GLOBAL {name} = DEFAULT")


NUMBERS = "CREATE TABLE @ (arrival serial, n int UNIQUE)"
INSERT = "INSERT INTO @ (n) VALUES (${payload})"


@near_and_distant
def test_values_are_parameters_and_keep_their_types(start, client):
    columns = (
        "c text, raw blob, n bigint, f double, b tinyint, j json, l json, gone text, q text, t datetime(3), ms bigint"
    )
    values = "${clientid}, ${payload}, ${payload.n}, ${payload.f}, ${payload.b}, ${payload.j}, ${payload.l}, '${x}'"
    values += r""", "it's ""?"" \"${clientid}\"\t${payload.b}", FROM_UNIXTIME(${timestamp}/1000), '${timestamp}'"""
    cases = start(a=(f"CREATE TABLE @ ({columns})", f"INSERT /* it's ${{not}} */ `@` # ?\nVALUES ({values}); -- '"))
    name = "温度😀\\'); DROP TABLE t; --"
    sent = {"n": 2**53 + 1, "f": 1.25e-13, "b": True, "j": {"q": "it's \\x41 😀"}, "l": [1, "a"]}
    payloads = [json.dumps(sent).encode(), b"\x00\xff\\x41", b""]
    cases.send("a", payloads, client(cases.broker, name), success=3)
    shown = "c, hex(raw), n, f, b, j, l, gone, replace(q, '\t', '|'), UNIX_TIMESTAMP(t) * 1000 = ms"
    rows = [line.split("\t") for line in cases.sql("a", f"SELECT {shown} FROM @").splitlines()]
    text = f'it\'s "?" "{name}"|'
    first = rows[0]
    assert (int(first[2]), float(first[3]), first[4] == "1", *map(json.loads, first[5:7])) == tuple(sent.values())
    assert first[:2] + first[7:] == [name, payloads[0].hex().upper(), "NULL", text + "true", "1"]
    assert rows[1:] == [[name, payload.hex().upper(), *["NULL"] * 6, text, "1"] for payload in payloads[1:]]


def test_a_string_with_a_placeholder_may_have_a_type(start, database):
    table = "CREATE TABLE @ (at datetime(3), d date, t time, n text, u text, b blob, nothing text, blank text)"
    values = "TIMESTAMP '${payload.d} ${payload.t}.678', date'${payload.d}', TIME '${payload.t}', N'${payload.v}'"
    values += ", _utf8mb4 '${payload.v}', _binary'${payload.v}', 'x-${payload.null}', 'x-${payload.null:-}'"
    cases = start(a=(table, f"INSERT INTO @ VALUES ({values})"))
    good = {"d": "2026-01-02", "t": "03:04:05", "v": "温度", "null": None}
    before = status(database, "Com_stmt_execute")
    cases.send("a", [json.dumps(good)] * 16, success=16)
    assert status(database, "Com_stmt_execute") - before < 8
    cases.send("a", [json.dumps(row) for row in (good | {"d": "soon"}, good)], success=17, failed=1)
    stored = cases.sql("a", "SELECT DISTINCT * FROM @").split("\t")
    assert stored == ["2026-01-02 03:04:05.678", "2026-01-02", "03:04:05", "温度", "温度", "温度", "x-null", "x-"]


def test_quotes_keep_the_server_from_converting_a_value(start):
    table = "CREATE TABLE @ (v varchar(8))"
    cases = start(
        key=(table + "// INSERT INTO @ VALUES ('007'), ('7')", "DELETE FROM @ WHERE v = '${payload.v}'"),
        float=(table, "INSERT INTO @ VALUES ('${payload.v}')"),
        default=(table, "INSERT INTO @ VALUES (IFNULL(${payload.v}, '0'))"),
    )
    cases.send("key", ['{"v": 7}'], success=1)
    cases.send("float", ['{"v": 116.397128}', '{"v": "007"}'], success=1, failed=1)
    cases.send("default", ['{"v": "007"}'], success=1)
    assert [cases.sql(name, "SELECT v FROM @") for name in ("key", "float", "default")] == ["007"] * 3


def test_a_default_of_true_or_false_is_a_boolean(start):
    values = "${payload.b:-false}, ${payload.t:-true}, '${payload.b:-false}'"
    table = "CREATE TABLE @ (arrival serial, b boolean, t text, q text)"
    cases = start(a=(table, f"INSERT INTO @ (b, t, q) VALUES ({values})"))
    cases.send("a", ['{"b": true, "t": "true"}', "{}", '{"b": null, "t": "five"}'], success=3)
    rows = cases.sql("a", "SELECT concat_ws(',', b, t, q) FROM @ ORDER BY arrival").split()
    assert rows == ["1,true,true", "0,1,false", "0,five,false"]


def test_a_batch_takes_few_statements_within_the_servers_limits(start, database):
    wide = ", ".join(f"c{n} tinyint" for n in range(100))
    cases = start(
        plain=(NUMBERS + "// ALTER TABLE @ ADD v int", INSERT + " ON DUPLICATE KEY UPDATE v = VALUES(n)"),
        large=("CREATE TABLE @ (v mediumtext)", "REPLACE INTO mqtt.@ VALUES (${payload})"),
        wide=(f"CREATE TABLE @ ({wide})", f"INSERT INTO @ VALUES ({', '.join(['${qos}'] * 100)})"),
        single=(NUMBERS, INSERT + " ON DUPLICATE KEY UPDATE n = ${payload} + 100"),
    )
    before = status(database, "Com_stmt_execute")
    cases.send("plain", [*range(990), *range(10)], success=1000, unaffected=0)
    assert status(database, "Com_stmt_execute") - before <= 20
    assert cases.numbers("plain") == list(range(990))

    cases.send("large", ["x" * 30_000] * 10 + ["x" * MAX_PACKET, "last"], success=11, failed=1)
    assert cases.sql("large", "SELECT sum(length(v)) FROM @") == "300004"
    assert "max_allowed_packet" in letters(cases.broker, 1)[0]["response"]
    cases.send("wide", range(700), success=700)
    assert cases.sql("wide", "SELECT sum(c99) FROM @") == "700"
    cases.send("single", [1, 2, 1], success=3)
    assert cases.numbers("single") == [101, 2]


@near_and_distant
def test_bad_rows_become_dead_letters_alone_whatever_the_engine_and_the_mode(start):
    table = "CREATE TABLE @ (arrival serial, n int UNIQUE CHECK (n <> 50))"
    procedure = f"""{table}// CREATE PROCEDURE @(v text) BEGIN
        DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END;
        SELECT v, NULL; INSERT INTO @ (n) VALUES (v); SELECT 2; END"""
    kinds = {
        "innodb": (table, INSERT),
        "myisam": (table + " ENGINE = MyISAM", INSERT),
        "view": (table.replace("@", "@_base") + " ENGINE = MyISAM// CREATE VIEW @ AS SELECT * FROM @_base", INSERT),
        "set": (table, "INSERT INTO @ SET n = ${payload}"),
        "call": ("SET sql_mode = 'STRICT_ALL_TABLES'//" + procedure, "CALL @(${payload})"),
    }
    cases = start(**kinds)
    payloads = list(range(100))
    payloads[7], payloads[8], payloads[80] = "private' for column words at row 1", 99999999999, 79
    for name in kinds:
        cases.send(name, payloads, success=96, failed=4)
        assert cases.numbers(name) == [n for n in range(100) if n not in (7, 8, 50, 80)], name
    found = letters(cases.broker, 20)
    assert len([letter for letter in found if "private" in letter["response"]]) == len(kinds)
    shown = cases.broker.output + " ".join(group["error"] for group in cases.broker.ask("dlq list"))
    assert "error 1062" in shown
    assert "private" not in shown
    assert "words" not in shown


@near_and_distant
def test_no_value_is_cut_or_replaced_without_a_dead_letter(start):
    table = "CREATE TABLE @ (v varchar(8) CHARACTER SET {} UNIQUE)"
    kinds = {
        "latin": (table.format("latin1"), "INSERT INTO @ VALUES (${payload})"),
        "ignoring": (table.format("utf8mb3"), "INSERT IGNORE INTO @ VALUES (${payload})"),
    }
    cases = start(**kinds)
    for name in kinds:
        cases.send(name, ["é", "😀", "b", "far too long", "c"], success=3, failed=2)
        assert sorted(cases.sql(name, "SELECT v FROM @").split()) == ["b", "c", "é"]
    # More duplicates than the server keeps warnings of.
    cases.send("ignoring", ["b"] * 100 + ["also too long", "d"], success=104, unaffected=100, failed=3)


def test_a_server_that_keeps_no_warnings_cuts_no_value(start, database):
    with setting(database, "max_error_count", 0):
        cases = start(a=("CREATE TABLE @ (v varchar(3))", "INSERT IGNORE INTO @ VALUES (${payload})"))
        cases.send("a", ["too long", "b"], success=1, failed=1)
    assert cases.sql("a", "SELECT v FROM @") == "b"


def test_an_error_that_quotes_no_value_is_shown_whole(start):
    table = "CREATE TABLE @ (v varchar(8) CHARACTER SET latin1)// INSERT INTO @ VALUES ('a')"
    cases = start(a=(table, "UPDATE @ SET v = v WHERE v = ${payload}"))
    cases.send("a", ["😀", "a"], success=1, failed=1)
    (group,) = wait_for(lambda: cases.broker.ask("dlq list"))
    assert "latin1_swedish_ci" in group["error"]


@pytest.mark.parametrize("database", [MariaDB], indirect=True)
def test_an_incomplete_rollback_repeats_rows_only_once(start, database):
    """MySQL refuses such a trigger."""
    trigger = """CREATE TABLE @_log (n int) ENGINE = MyISAM//
        CREATE TRIGGER @ AFTER INSERT ON @ FOR EACH ROW INSERT INTO @_log VALUES (NEW.n)"""
    cases = start(a=(f"{NUMBERS}// {trigger}", INSERT))
    cases.send("a", [1, 2, "bad", 3], success=3, failed=1)
    end_connections(database)
    cases.send("a", [4, 5, "bad", 6], success=6, failed=2)
    assert cases.numbers("a") == [1, 2, 3, 4, 5, 6]
    assert cases.sql("a", "SELECT group_concat(n ORDER BY n) FROM @_log") == "1,1,2,2,3,4,5,6"


def test_a_number_that_is_compared_with_text_changes_no_other_row(start):
    table = "CREATE TABLE @ (name varchar(9), j json)// INSERT INTO @ (name) VALUES ('a'), ('b')"
    cases = start(a=(table, "UPDATE IGNORE @ SET j = '${payload.j}' WHERE name = ${payload.name}"))
    cases.send("a", ['{"name": 0, "j": 1}', '{"name": "b", "j": true}'], success=1, failed=1)
    assert cases.sql("a", "SELECT j FROM @ ORDER BY name").split() == ["NULL", "true"]


@near_and_distant
def test_a_value_keeps_its_type_after_one_of_another(start):
    cases = start(a=("CREATE TABLE @ (arrival serial, v text)", "INSERT INTO @ (v) VALUES (${payload.v})"))
    values = [5, "007", 1.5, 2**53 + 1]
    for count, value in enumerate(values, 1):
        cases.send("a", [json.dumps({"v": value})] * 2, success=2 * count)
    assert cases.sql("a", "SELECT v FROM @ ORDER BY arrival").split()[::2] == list(map(str, values))


def test_rows_without_effect_are_counted_and_raise_an_alarm(start):
    table = NUMBERS + "// INSERT INTO @ (n) VALUES (3), (40)"
    update = "UPDATE @ SET n = n WHERE n = ${payload}"
    cases = start(
        update=(table, update),
        allowed=(table, {"sql": update, "allow_unaffected": True}),
        ignoring=(table, INSERT.replace("INTO", "IGNORE")),
    )
    cases.send("ignoring", range(64), success=64, unaffected=2)
    assert cases.numbers("ignoring") == [3, 40, *(n for n in range(64) if n not in (3, 40))]
    for name in ("allowed", "update"):
        cases.send(name, range(20), success=20, unaffected=19)
    wait_for(lambda: alarms(cases.broker))
    assert [sink("update") in name for name in alarms(cases.broker)] == [True]


@near_and_distant
def test_skipped_and_overwritten_duplicates_are_counted(start):
    table, upsert = NUMBERS + "// INSERT INTO @ (n) VALUES (3), (40)", INSERT + " ON DUPLICATE KEY UPDATE "
    # The trigger keeps the clock in one second.
    timed = """CREATE TABLE @ (n int, t timestamp DEFAULT CURRENT_TIMESTAMP PRIMARY KEY)//
        CREATE TRIGGER @ BEFORE INSERT ON @ FOR EACH ROW SET NEW.t = '2020-01-01'"""
    kinds = {
        "itself": (table, upsert + "n = n", 2),
        "key": (table, upsert + "n = VALUES(n)", 2),
        "unchanged": (table + "// ALTER TABLE @ ADD v int DEFAULT 1", upsert + "v = 1", 0),
        "upsert": (timed, upsert + "n = VALUES(n)", 63),
        "replace": (timed, INSERT.replace("INSERT", "REPLACE"), 63),
        "sum": (timed, upsert + "n = n + VALUES(n)", 0),
    }
    cases = start(**{name: kind[:2] for name, kind in kinds.items()})
    for name, (_, _, unaffected) in kinds.items():
        cases.send(name, range(64), success=64, unaffected=unaffected)


def test_rows_do_not_share_a_time_that_is_part_of_a_key(start):
    table = "CREATE TABLE @ (n int, t datetime(6) {} PRIMARY KEY)"
    kinds = {
        "written": (table.format(""), "REPLACE INTO @ VALUES (${payload}, NOW(6))"),
        "default": (table.format("DEFAULT CURRENT_TIMESTAMP(6)"), INSERT + " ON DUPLICATE KEY UPDATE n = VALUES(n)"),
    }
    cases = start(**kinds)
    for name in kinds:
        cases.send(name, range(50), success=50)
        assert cases.sql(name, "SELECT count(*) FROM @") == "50"


def test_rows_do_not_share_a_time_in_a_key_that_the_user_cannot_see(start, database):
    user = unique("narrow")
    table = f"""CREATE TABLE @ (n int, t datetime(6) DEFAULT CURRENT_TIMESTAMP(6) PRIMARY KEY)//
        CREATE USER '{user}' IDENTIFIED BY '{PASSWORD}'// GRANT SELECT (n), INSERT (n), UPDATE (n) ON @ TO '{user}'"""
    cases = start(a=(table, {"sql": INSERT + " ON DUPLICATE KEY UPDATE n = -1", "username": user}))
    cases.send("a", range(50), success=50)
    assert cases.sql("a", "SELECT count(*) FROM @") == "50"


def test_faults_of_the_table_and_the_server_keep_the_rows(start, database):
    cases = start(a=(NUMBERS, INSERT))
    cases.send("a", [0], success=1)
    faults = [
        ("RENAME TABLE @ TO @_old", "doesn't exist", "RENAME TABLE @_old TO @"),
        ("ALTER TABLE @ CHANGE n m int", "Unknown column 'n'", "ALTER TABLE @ CHANGE m n bigint"),
        ("ALTER TABLE @ ADD site int NOT NULL", "'site'", "ALTER TABLE @ DROP site"),
    ]
    count = 1
    for fault, error, repair in faults:
        cases.sql("a", fault)
        cases.send("a", range(count, count + 20))
        wait_for_alarm(cases.broker, sink("a"), error)
        cases.sql("a", repair)
        count += 20
        cases.expect("a", success=count, failed=0)
    assert cases.numbers("a") == list(range(count))


def test_a_server_that_turns_read_only_gets_no_further_row(start, database):
    """The user is an administrator, whom the server would let write."""
    kinds = {"innodb": (NUMBERS, INSERT), "myisam": (NUMBERS + " ENGINE = MyISAM", INSERT)}
    cases = start(**kinds)
    for name in kinds:
        cases.send(name, [1], success=1)
        with setting(database, "read_only", "ON"):
            cases.send(name, [2, 3])
            wait_for_alarm(cases.broker, sink(name), "read-only")
            assert cases.numbers(name) == [1]
        cases.expect(name, success=3, failed=0)
        assert cases.numbers(name) == [1, 2, 3]


@near_and_distant
def test_a_fault_of_the_table_that_is_only_a_warning_keeps_the_rows_that_can_be_undone(start, database):
    table = "CREATE TABLE @_base (arrival serial, n int, site int NOT NULL)"
    procedure = table + "// CREATE PROCEDURE @(v int) BEGIN INSERT IGNORE INTO @_base (n) VALUES (v); {} END"
    view, ignoring = "// CREATE VIEW @ AS SELECT * FROM @_base", INSERT.replace("INTO", "IGNORE")
    undone = {"call": (procedure.format(""), "CALL @(${payload})"), "view": (table + view, ignoring)}
    stored = {"myisam": (table + " ENGINE = MyISAM" + view, ignoring)}
    if not isinstance(database, MySQL):  # It reports only the warnings of a procedure's last statement.
        stored["committing"] = (procedure.format("COMMIT;"), "CALL @(${payload})")
    cases = start(**undone, **stored)
    for name in undone:
        cases.send(name, range(20))
        wait_for_alarm(cases.broker, sink(name), "default value")
        cases.sql(name, "ALTER TABLE @_base MODIFY site int")
        cases.expect(name, success=20, failed=0)
        assert cases.sql(name, "SELECT count(DISTINCT n), count(site) FROM @_base") == "20\t0"
    for name in stored:
        cases.send(name, [1, 2], failed=2)
        assert cases.sql(name, "SELECT n FROM @_base ORDER BY arrival").split() == ["1", "2"]
    assert all("may be stored" in group["error"] for group in cases.broker.ask("dlq list"))


@near_and_distant
def test_a_trigger_may_refuse_a_row_with_a_number_of_the_client_library(start):
    trigger = """CREATE TRIGGER @ BEFORE INSERT ON @ FOR EACH ROW BEGIN DECLARE v int DEFAULT NEW.n;
        IF v > 2000 THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = v, MESSAGE_TEXT = 'too hot'; END IF; END"""
    cases = start(a=(f"{NUMBERS}// {trigger}", INSERT))
    cases.send("a", [1, 5001, 2, 2013, 3], success=3, failed=2)
    assert cases.numbers("a") == [1, 2, 3]
    assert ["too hot" in letter["response"] for letter in letters(cases.broker, 2)] == [True, True]
    assert "error 5001" in str(cases.broker.ask("dlq list"))


def end_connections(database):
    for line in database.sql("SHOW PROCESSLIST").splitlines():
        number, _, _, _, command, *_ = line.split("\t")
        if command == "Sleep":
            with contextlib.suppress(AssertionError):  # An earlier client's has ended meanwhile.
                database.sql(f"KILL {number}")


def test_a_connection_that_the_server_has_closed_costs_no_retry(start, database):
    cases = start(a=(NUMBERS, INSERT))
    cases.send("a", [1], success=1)
    end_connections(database)
    wait_for(lambda: not re.search("Sleep|Killed", database.sql("SHOW PROCESSLIST")))
    cases.send("a", [2], success=2, retried=0)


@near_and_distant
def test_a_locked_row_holds_up_only_its_client(start, client, database):
    cases = start(a=(NUMBERS, INSERT))
    with database.holding(cases.named("a", "INSERT INTO @ (n) VALUES (2)")):
        cases.send("a", [1, 2, 3, 4], success=1)
        client(cases.broker).publish("a", "9", qos=1)
        cases.expect("a", success=2, failed=0)
        wait_for_alarm(cases.broker, sink("a"), "Lock wait timeout")
    cases.expect("a", success=5, failed=0)
    assert cases.numbers("a") == [1, 9, 2, 3, 4]


def test_a_row_waits_for_its_parent(start):
    tables = """CREATE TABLE @_p (n int PRIMARY KEY)// INSERT INTO @_p VALUES (1), (3)//
        CREATE TABLE @ (arrival serial, n int, FOREIGN KEY (n) REFERENCES @_p (n))"""
    # The wait uses no attempts, or the row after it would fail too.
    cases = start(a=(tables, {"sql": INSERT, "retry": {"max_attempts": 2}}))
    cases.send("a", [1, 2, 3], success=1)
    wait_for(lambda: cases.broker.sink(sink("a"))["retried"] > 6)
    cases.sql("a", "INSERT INTO @_p VALUES (2)")
    cases.expect("a", success=3, failed=0)
    assert cases.numbers("a") == [1, 2, 3]


def test_a_table_may_rely_on_the_servers_lenient_mode(start):
    table = "CREATE TABLE @ (arrival serial, n int, note varchar(9) NOT NULL)"
    cases = start(a=(table, {"sql": INSERT, "strict": False}))
    cases.send("a", range(5), success=5, failed=0)
    assert cases.numbers("a") == list(range(5))


def test_a_deadlock_is_retried(start):
    trigger = """CREATE TABLE @_tries (n int) ENGINE = MEMORY// CREATE TRIGGER @ BEFORE INSERT ON @ FOR EACH ROW
        IF NEW.n = 5 AND NOT EXISTS (SELECT 1 FROM @_tries) THEN
        SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END IF"""
    cases = start(a=(f"{NUMBERS}// {trigger}", INSERT))
    cases.send("a", range(4, 10))
    wait_for_alarm(cases.broker, sink("a"), "error 1213")
    cases.sql("a", "INSERT INTO @_tries VALUES (1)")
    cases.expect("a", success=6, failed=0)
    assert cases.numbers("a") == list(range(4, 10))


def test_no_row_is_sent_again_while_its_commit_waits_for_a_replica(sluice, client, closing):
    database = closing(MariaDB(None, "--log-bin=log", "--rpl-semi-sync-master-timeout=600000")).start()
    sql = INSERT + " ON DUPLICATE KEY UPDATE n = n"
    procedure = f"CREATE PROCEDURE @(v int) BEGIN {sql.replace('${payload}', 'v')}; COMMIT; END"
    short = {"timeout": {"total": "1s"}}
    kinds = {
        "insert": (NUMBERS, short | {"sql": sql}),
        "call": (f"{NUMBERS}// {procedure}", short | {"sql": "CALL @(${payload})"}),
    }
    cases = Cases(sluice, client, database, kinds)
    with setting(database, "rpl_semi_sync_master_enabled", "ON"):
        cases.send("insert", [1, 2])
        wait_for_alarm(cases.broker, sink("insert"), "still runs on the server", "semi-sync")
        cases.send("call", [1, 2])
        wait_for_alarm(cases.broker, sink("call"), "still runs on the server")
        assert database.sql("SHOW PROCESSLIST").count("COMMIT") == 2
        for name in kinds:
            cases.expect(name, success=0)
    for name in kinds:
        cases.expect(name, success=2, failed=0)
        assert cases.numbers(name) == [1, 2]


def trusting(certificates):
    return {"ssl": {"enable": True, "cacertfile": str(certificates / "ca.pem")}}


def worker_threads(node):
    found = set()
    for task in Path(f"/proc/{node.pid}/task").iterdir():
        with contextlib.suppress(OSError):  # It has ended meanwhile.
            if (task / "comm").read_text().strip() == "sink-mysql":
                found.add(task.name)
    return found


def test_an_edit_ends_a_tls_connection_to_a_hung_server(start, database, certificates):
    cases = start(a=(NUMBERS, trusting(certificates) | {"sql": INSERT, "timeout": {"total": "2s"}}))
    cases.send("a", [1], success=1)
    (thread,) = worker_threads(cases.broker)
    with database.stopped():
        cases.send("a", [2])
        wait_for(lambda: cases.broker.sink(sink("a"))["inflight"])
        cases.broker.write_rules("r.yaml", cases.rules.replace("2s", "1m"))
        cases.broker.ask("rules reload")
        wait_for(lambda: thread not in worker_threads(cases.broker))
    cases.expect("a", success=2, failed=0)
    assert cases.numbers("a") == [1, 2]


def test_a_login_times_out_on_a_tls_connection_to_a_hung_server(sluice, database, certificates):
    store = MySQLStore(database)
    node = store.start(sluice, store.users(pool_size=1, query_timeout="1s", **trusting(certificates))[1])
    assert login(node, "ada") == 0
    with database.stopped():
        assert login(node, "ada") == UNAVAILABLE
        wait_for(lambda: "time" in alarm_text(node))
    wait_for(lambda: alarms(node) == [])
    assert login(node, "ada") == 0


def test_tls_is_required_and_verified_and_the_login_works_with_and_without_it(start, database, certificates):
    """MySQL's users have caching_sha2_password, whose first login differs with TLS."""
    users = {name: unique(name) for name in ("plain", "secure")}
    for name, user in users.items():
        demand = "REQUIRE X509" if name == "secure" else ""
        database.sql(f"CREATE USER '{user}' IDENTIFIED BY '{PASSWORD}' {demand}; GRANT INSERT ON mqtt.* TO '{user}'")
    own = {"enable": True, "certfile": str(certificates / "client.pem"), "keyfile": str(certificates / "client.key")}
    secure = {"sql": INSERT, "username": users["secure"]}
    working = {
        "plain": {"sql": INSERT, "username": users["plain"], "server": f"localhost:{database.port}"},
        "trusting": secure | {"ssl": own | {"cacertfile": str(certificates / "ca.pem")}},
        "blind": secure | {"ssl": own | {"verify": "verify_none"}},
    }
    failing = {
        "doubting": (secure | {"ssl": own | {"cacertfile": str(certificates / "stranger.pem")}}, "TLS"),
        "system": (secure | {"ssl": own}, "TLS"),
        "anonymous": (secure, "error 1045"),
    }
    actions = working | {name: action for name, (action, _) in failing.items()}
    cases = start(**{name: (NUMBERS, action) for name, action in actions.items()})
    before = status(database, "Com_stmt_execute")
    for name in working:
        cases.send(name, range(64), success=64)
    assert status(database, "Com_stmt_execute") - before < 32, "the right to insert suffices for shared statements"
    for name, (_, error) in failing.items():
        cases.send(name, [1])
        wait_for_alarm(cases.broker, sink(name), error)


def test_a_name_with_several_addresses_is_judged_by_the_one_that_greets(start, database, certificates, hosts, closing):
    """The first address refuses, and the second of `localhost` is silent. The certificate is for `localhost` and
    127.0.0.1."""
    closing(socket.create_server(("127.0.0.3", database.port)))
    named = {"sql": INSERT, "server": f"db.test:{database.port}"}
    actions = {
        "plain": named,
        "secure": named | trusting(certificates) | {"server": f"localhost:{database.port}", "connect_timeout": "3s"},
        "misnamed": named | trusting(certificates),
        "absent": named | {"database": "absent"},
    }
    cases = start(hosts, **{name: (NUMBERS, action) for name, action in actions.items()})
    for name in actions:
        cases.send(name, [1])
    wait_for_alarm(cases.broker, sink("misnamed"), "TLS")
    wait_for_alarm(cases.broker, sink("absent"), "Unknown database")
    for name in ("plain", "secure"):
        cases.expect(name, success=1)


@pytest.mark.soak
@pytest.mark.parametrize("database", [MySQL], indirect=True)
def test_a_missing_login_plugin_is_named_with_its_folder(sluice, client, database, tmp_path):
    shutil.copy(next(Path("/usr/lib").glob("*/libmariadb.so.3")), tmp_path)
    (tmp_path / "mariadb-plugins").mkdir()
    rules = rule_file("mysql", database.keys | {"sql": "SELECT 1"})
    broker = sluice(rules=rules, env=database.environment | {"LD_LIBRARY_PATH": str(tmp_path)})
    client(broker).publish("in/a", "1", qos=1)
    wait_for_alarm(broker, "mysql:out~1", "caching_sha2_password.so", f"missing in {tmp_path}/mariadb-plugins")


def test_a_server_without_tls_gets_no_login_when_tls_is_required(start, hosts, closing):
    listener = closing(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(30)
    keys = {"server": f"db.test:{listener.getsockname()[1]}", "ssl": {"enable": True, "verify": "verify_none"}}
    cases = start(hosts, a=(NUMBERS, keys | {"sql": INSERT}))
    greeting = b"\x0a8.4.0\0" + b"1" * 12 + b"\0\xff\xf7\xff\2\0\xff\xdf\x15" + bytes(10) + b"2" * 12
    greeting += b"\0caching_sha2_password\0"

    def greet():
        with listener.accept()[0] as connection, contextlib.suppress(ConnectionResetError):
            connection.sendall(len(greeting).to_bytes(4, "little") + greeting)
            assert connection.recv(1) == b""
        return any("does not offer TLS" in alarm["message"] for alarm in cases.broker.ask("alarms activated"))

    cases.send("a", [1])
    wait_for(greet)


def test_a_probe_checks_the_login_the_database_and_the_statement(sluice, database):
    api = serve(sluice).api
    connector = database.keys | {"type": "mysql", "name": "c", "password": PASSWORD}

    def error(path, body):
        return api.post(path, body, status=400)["message"]

    assert "Access denied" in error("connectors_probe", connector | {"password": "wrong"})
    assert "Unknown database" in error("connectors_probe", connector | {"database": "absent"})
    api.post("connectors", connector, status=201)
    action = {"type": "mysql", "name": "a", "connector": "c", "parameters": {"undefined_vars_as_null": True}}
    assert "t_mqtt_msg' doesn't exist" in error("actions_probe", action)
    database.sql("CREATE TABLE t_mqtt_msg (msgid text, topic text, qos tinyint, payload blob, arrived datetime)")
    api.post("actions_probe", action, status=204)
    assert database.sql("SELECT count(*) FROM t_mqtt_msg") == "0"


def test_mistakes_in_the_statement_are_reported_at_their_places(tmp_path):
    mistakes = [
        ("INSERT INTO `t_${topic}` VALUES (1)", "${topic}", "inside a quoted name"),
        ("INSERT INTO t_${topic} VALUES (1)", "${topic}", "part of a name"),
        ("INSERT INTO t VALUES (x'${payload}')", "${payload}", "write UNHEX(${payload})"),
        ("SELECT /*! ${topic} */", "${topic}", "a comment that the server runs"),
        ("INSERT INTO t VALUES ('?', 1--?)", "?)", "has no value"),
        ("INSERT DELAYED INTO t VALUES (1)", "DELAYED", "before it has stored it"),
        ("DELETE FROM t; SELECT 1", "SELECT", "one statement"),
        ("SELECT 'open\\'", "'open", "not closed"),
        ("INSERT INTO t VALUES (${clientid}, NOW(3))", "NOW", "NOW(3) is the time of writing"),
    ]
    head = 'rules:\n  r:\n    sql: SELECT * FROM "t"\n    actions:\n'
    actions = [
        f"      - mysql:\n          server: db\n          database: d\n          sql: {m[0]}\n" for m in mistakes
    ]
    (tmp_path / "r.yaml").write_text(head + "".join(actions))
    result = run_sluice("rules", "check", tmp_path / "r.yaml", check=False)
    assert result.returncode == 1
    for index, (sql, marked, message) in enumerate(mistakes):
        assert f"r.yaml:{8 + 4 * index}:{16 + sql.index(marked)}" in result.stdout + result.stderr
        assert message in result.stdout + result.stderr
