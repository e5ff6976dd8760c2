"""The subjects with SQL."""

from collections.abc import Callable

from support import mysql
from support.postgres import Postgres

from .subject import CLIENTS, POISON, Keys, Subject

# The database refuses one of so many rows that it is asked to write, so no larger transaction succeeds.
CONFLICT_PERIOD = 50


class Database(Subject):
    """An upsert or an update appends the payload to its client's row of `history`, which shows order and duplicates."""

    lacks = {"targets": "a statement has one table"}  # noqa: RUF012
    statements = ("upsert", "update", "call")
    query = "SELECT payload FROM flow ORDER BY arrival"

    def use(self, statement: str) -> None:
        if statement == "call":
            self.action["sql"] = "CALL store(${payload})"
        else:
            self.server.sql("CREATE TABLE history (client varchar(40) PRIMARY KEY, payloads text)")
            self.query = "SELECT payloads FROM history"
            self.action["sql"] = (
                f"INSERT INTO history VALUES (${{clientid}}, ${{payload}}) {self.on_duplicate} {self.append}"
            )
        if statement == "update":
            self.server.sql("INSERT INTO history VALUES " + ", ".join(f"('{name}', '')" for name in CLIENTS))
            self.action["sql"] = f"UPDATE history SET {self.append} WHERE client = ${{clientid}}"
        if statement != "upsert":
            # As many as EMQX's default pool of connections.
            self.rows_per_trip = 8

    def rows(self) -> list[str]:
        return self.server.sql(self.query).split()

    def refuse_all(self) -> None:
        self.server.sql("ALTER TABLE flow ALTER site DROP DEFAULT")

    def repair(self) -> None:
        self.server.sql("ALTER TABLE flow ALTER site SET DEFAULT 1")

    def skip_duplicates(self) -> Keys:
        self.server.sql("ALTER TABLE flow ADD id varchar(40) UNIQUE")
        return {"sql": f"INSERT INTO flow (payload, id) VALUES (${{payload}}, ${{payload}}) {self.skip}"}


class PostgreSQL(Database):
    type, error = "pgsql", '"site"'
    on_duplicate, skip = "ON CONFLICT (client) DO UPDATE SET", "ON CONFLICT DO NOTHING"
    append = "payloads = history.payloads || ' ' || ${payload}"

    def __init__(self, closing: Callable, shared: Callable) -> None:
        super().__init__(closing, shared)
        self.server = shared(Postgres)
        self.environment = self.server.environment
        self.server.sql(f"""
            DROP SCHEMA public CASCADE; CREATE SCHEMA public;
            CREATE TABLE flow (arrival serial, payload text, site int DEFAULT 1 NOT NULL);
            CREATE FUNCTION parse(value text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
                IF value = '{POISON}' THEN RAISE 'cannot parse' USING ERRCODE = 'XX000'; END IF;
                RETURN value; END $$;
            CREATE PROCEDURE store(value text) LANGUAGE sql AS 'INSERT INTO flow (payload) VALUES (parse(value))'""")
        self.action = self.server.keys | {"sql": "INSERT INTO flow (payload) VALUES (parse(${payload}))"}

    def cause_conflicts(self) -> Keys:
        """Serialization failures and deadlocks in turn. A rollback does not undo a sequence."""
        self.server.sql(f"""
            CREATE SEQUENCE writes;
            CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                CASE nextval('writes') % {2 * CONFLICT_PERIOD}
                WHEN {CONFLICT_PERIOD} THEN RAISE 'could not serialize access' USING ERRCODE = '40001';
                WHEN 0 THEN RAISE 'deadlock detected' USING ERRCODE = '40P01';
                ELSE RETURN NEW; END CASE; END $$;
            CREATE TRIGGER conflict BEFORE INSERT ON flow FOR EACH ROW EXECUTE FUNCTION conflict()""")
        return {}

    @property
    def conflicts(self) -> int:
        return int(self.server.sql("SELECT last_value FROM writes")) // CONFLICT_PERIOD


class MySQL(Database):
    type, error, program = "mysql", "'site'", mysql.MariaDB
    on_duplicate, skip = "ON DUPLICATE KEY UPDATE", "ON DUPLICATE KEY UPDATE id = id"
    append = "payloads = CONCAT(payloads, ' ', ${payload})"

    def __init__(self, closing: Callable, shared: Callable) -> None:
        super().__init__(closing, shared)
        self.server = shared(self.program)
        self.environment = self.server.environment
        self.server.sql(f"""
            DROP DATABASE mqtt; CREATE DATABASE mqtt CHARACTER SET utf8mb4; USE mqtt;
            CREATE TABLE flow (arrival serial, payload mediumtext, site int DEFAULT 1 NOT NULL);
            CREATE PROCEDURE store(value text) INSERT INTO flow (payload) VALUES (value);
            DELIMITER //
            CREATE TRIGGER parse BEFORE INSERT ON flow FOR EACH ROW IF NEW.payload = '{POISON}' THEN
                SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1064, MESSAGE_TEXT = 'cannot parse'; END IF//""")
        self.action = self.server.keys | {"sql": "INSERT INTO flow (payload) VALUES (${payload})"}

    def cause_conflicts(self) -> Keys:
        """A rollback does not undo a session's variable."""
        self.server.sql(f"""
            DELIMITER //
            CREATE TRIGGER conflict BEFORE INSERT ON flow FOR EACH ROW BEGIN
                SET @writes = IFNULL(@writes, 0) + 1;
                IF @writes % {CONFLICT_PERIOD} = 0 THEN
                    SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213, MESSAGE_TEXT = 'Deadlock found'; END IF; END//""")
        self.earlier_signals = self.server.status("Com_signal")
        return {}

    @property
    def conflicts(self) -> int:
        return self.server.status("Com_signal") - self.earlier_signals


class RealMySQL(MySQL):
    program = mysql.MySQL
