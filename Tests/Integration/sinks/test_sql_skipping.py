"""The pgsql and mysql actions skip refused rows within one transaction."""

import contextlib

import pytest

from support.distant_link import DistantLink
from support.mqtt import unique
from support.mysql import MariaDB, MySQL
from support.postgres import Postgres, pgbouncer
from support.servers import full_batches, letters, rule_file, wait_for_alarm, wait_for_counters
from support.waiting import wait_for

TABLE = "CREATE TABLE @ (arrival serial, n int NOT NULL UNIQUE CHECK (n >= 0), at timestamp(6) DEFAULT now(6))"
INSERT = "INSERT INTO @ (n) VALUES (${payload.n})"
only_postgres = pytest.mark.parametrize("database", [Postgres], indirect=True)


@pytest.fixture(scope="module", params=[Postgres, MariaDB, pytest.param(MySQL, marks=pytest.mark.soak)])
def database(request):
    with contextlib.closing(request.param()) as server:
        yield server.start()


class Action:
    """A node whose action writes to a table of its own, for which `@` stands."""

    def __init__(self, sluice, client, database, schema, sql, port, keys):
        self.database, self.table = database, unique("t").replace("-", "_")
        kind = "pgsql" if isinstance(database, Postgres) else "mysql"
        self.sql(schema.replace("now(6)", "now()") if kind == "pgsql" else schema)
        action = database.keys | {"server": f"127.0.0.1:{port}", "sql": sql.replace("@", self.table)} | keys
        self.sink, self.broker = f"{kind}:out~1", sluice(rules=rule_file(kind, action), env=database.environment)
        self.publisher = client(self.broker)

    def sql(self, statements):
        return self.database.sql(statements.replace("@", self.table))

    def send(self, values, **counters):
        """As one batch. A value is JSON."""
        self.broker.ask("sinks pause", self.sink)
        self.publisher.publish_all("in/a", [f'{{"n": {value}}}' for value in values], 1)
        self.broker.ask("sinks resume", self.sink)
        self.expect(**counters)

    def expect(self, **counters):
        wait_for_counters(self.broker, self.sink, **counters)

    def numbers(self):
        return [int(n) for n in self.sql("SELECT n FROM @ ORDER BY arrival").split()]


@pytest.fixture
def start(sluice, client, database):
    def start(schema=TABLE, sql=INSERT, port=database.port, **keys):
        return Action(sluice, client, database, schema, sql, port, keys)

    return start


@pytest.mark.parametrize("bad", [0, -1, '"text"', "null"], ids=["duplicate", "check", "type", "null"])
def test_bad_rows_take_no_round_trips_of_their_own(start, database, closing, bad):
    link = closing(DistantLink(database.port, 0.02))
    action = start(sql="INSERT INTO @ (n, at) VALUES (${payload.n}, CURRENT_TIMESTAMP)", port=link.port)
    # The login's round trips do not count.
    action.send([0], success=1)
    limit = link.trips + 90
    action.send([bad if n % 10 == 5 else n for n in range(1, 1001)])
    wait_for(lambda: link.trips > limit or action.broker.sink(action.sink)["success"] == 901, what="the backlog")
    assert link.trips <= limit, action.broker.sink(action.sink)
    action.expect(success=901, failed=100)
    assert action.numbers() == [n for n in range(1001) if n % 10 != 5]
    assert len(letters(action.broker, 100)) == 100


def test_the_first_of_two_equal_rows_of_a_batch_is_stored(start):
    action = start()
    action.send([n // 2 for n in range(80)], success=40, failed=40)
    assert action.numbers() == list(range(40))


def test_no_row_overtakes_one_that_waits_for_its_parent(start):
    parents = "CREATE TABLE @_p (n int PRIMARY KEY); INSERT INTO @_p VALUES (1), (2), (4);"
    action = start(f"{parents} {TABLE}; ALTER TABLE @ ADD FOREIGN KEY (n) REFERENCES @_p (n)")
    action.send([1, 1, 2, 3, 4], success=2, failed=1)
    assert action.numbers() == [1, 2]
    action.sql("INSERT INTO @_p VALUES (3)")
    action.expect(success=4, failed=1)
    assert action.numbers() == [1, 2, 3, 4]


@pytest.mark.parametrize("locked", [1, 80])
def test_locked_rows_after_a_bad_one_are_not_awaited_in_turn(start, database, locked):
    action = start()
    held = ", ".join(f"({n})" for n in range(3, 3 + locked))
    with database.holding(f"INSERT INTO {action.table} (n) VALUES {held}"):
        action.send([1, 1, *range(2, 90)], success=2, failed=1)
        assert action.numbers() == [1, 2]
    action.expect(success=89, failed=1)
    assert action.numbers() == list(range(1, 90))


def test_a_fault_of_all_rows_after_bad_ones_keeps_them(start):
    action = start()
    action.send([1, 1, 2], success=2, failed=1)
    action.sql("ALTER TABLE @ RENAME TO @_old")
    action.send(range(3, 50))
    wait_for_alarm(action.broker, action.sink, "exist")
    action.sql("ALTER TABLE @_old RENAME TO @")
    action.expect(success=49, failed=1)
    assert action.numbers() == list(range(1, 50))


@pytest.mark.parametrize("database", [MariaDB, pytest.param(MySQL, marks=pytest.mark.soak)], indirect=True)
def test_a_read_only_server_gets_no_row_after_bad_ones(start):
    action = start()
    action.send([1, 1, 2], success=2, failed=1)
    action.sql("SET GLOBAL read_only = ON")
    try:
        action.send([3, 4])
        wait_for_alarm(action.broker, action.sink, "read-only")
        assert action.numbers() == [1, 2]
    finally:
        action.sql("SET GLOBAL read_only = OFF")
    action.expect(success=4, failed=1)


def test_a_value_keeps_its_type_among_bad_rows(start):
    action = start("CREATE TABLE @ (arrival serial, n varchar(9) UNIQUE)")
    action.send([7, 7, '"007"', 1.5, 8], success=4, failed=1)
    assert action.sql("SELECT n FROM @ ORDER BY arrival").split() == ["7", "007", "1.5", "8"]


@only_postgres
def test_the_types_follow_a_table_that_is_altered_after_bad_rows(start):
    action = start("CREATE TABLE @ (arrival serial, n int UNIQUE)")
    action.send([1, 1, 2], success=2, failed=1)
    action.sql("ALTER TABLE @ ALTER n TYPE bigint")
    action.send([2**40, 3], success=4, failed=1)
    assert action.numbers() == [1, 2, 2**40, 3]


@only_postgres
def test_rows_are_skipped_behind_pgbouncer(start, database):
    with pgbouncer(database) as port:
        first, second = start(port=port), start(port=port)
        for action in (first, second):
            action.send([n // 2 for n in range(400)])
        for action in (first, second):
            action.expect(success=200, failed=200)
            assert action.numbers() == list(range(200))


@only_postgres
@pytest.mark.parametrize(
    ("column", "value"),
    [("UNIQUE DEFAULT now()", "DEFAULT"), ("CHECK (at <= now())", "CASE WHEN ${payload.n} % 2 = 0 THEN now() END")],
    ids=["key", "check"],
)
def test_a_row_that_fails_only_for_the_transactions_time_is_not_skipped(start, column, value):
    schema = f"CREATE TABLE @ (arrival serial, n int, at timestamptz {column})"
    action = start(schema, f"INSERT INTO @ (n, at) VALUES (${{payload.n}}, {value})", batch=full_batches(20))
    action.send(['"text"', *range(1, 20)], success=19, failed=1)
    assert action.numbers() == list(range(1, 20))
