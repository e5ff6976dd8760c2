"""Users and access rules in MySQL. test_databases.py has what all databases share."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from support.access import BUILT_IN, suback
from support.access_databases import (
    BAD_PASSWORD,
    DIGEST,
    NOT_AUTHORIZED,
    PLAIN,
    UNAVAILABLE,
    MySQLStore,
    alarm_text,
    login,
    new_name,
    running,
)
from support.api import serve
from support.cluster import alarms
from support.mysql import MariaDB, MySQL
from support.processes import PASSWORD
from support.waiting import wait_for

PATH = "authentication/password_based:mysql"


@pytest.fixture(scope="module", params=[MariaDB, pytest.param(MySQL, marks=pytest.mark.soak)])
def store(request):
    with running(MySQLStore, server_type=request.param) as started:
        yield started


@pytest.fixture
def node(sluice, store):
    """`node.use(query)` replaces its authenticator, whose hashes are plain passwords."""
    started = serve(sluice)

    def entry(query, **keys):
        return store.authenticator(query=query, **{"password": PASSWORD, "password_hash_algorithm": PLAIN, **keys})

    started.api.post("authentication", entry("SELECT 'none' AS password"))
    started.entry = entry
    started.use = lambda query, **keys: started.api.put(PATH, entry(query, **keys), 204)
    started.is_healthy = lambda: started.api.get(f"{PATH}/status")["status"] == "connected"
    return started


def accepted(node, *names):
    codes = {name: login(node, name) for name in names}
    assert set(codes.values()) <= {0, BAD_PASSWORD} and node.is_healthy(), (codes, node.output)
    return [name for name in names if codes[name] == 0]


def test_a_login_needs_the_exact_name_whatever_the_column_is(node, store):
    for column, stored, others in [
        ("varchar(50)", "alice", ["Alice", "alice ", "álice", "ali\u200bce"]),
        ("char(50) CHARACTER SET utf8mb3", "张三a", ["张三A", "😀"]),
        ("varchar(50) CHARACTER SET latin1", "älice", ["Älice", "alice", "😀", "张"]),
        ("varbinary(50)", "älice", ["Älice"]),
        ("int", "0", ["abc", "", "00", "0x", " 0", "0.0", "😀", "9" * 400]),
        ("bigint", "7", ["7x", "07", "7.0", "+7", "7e0"]),
    ]:
        table = store.table(f"name {column} PRIMARY KEY, password text", [(stored, "pw")])
        node.use(f"SELECT password FROM {table} WHERE name = ${{username}} LIMIT 1")
        assert accepted(node, *others, stored, *others) == [stored], column
    node.wait_for_output(r'username \\"Alice.*only its collation matches')


def test_the_exact_comparison_uses_the_index(node, store):
    def rows_read():
        lines = store.server.sql("SHOW GLOBAL STATUS LIKE 'Handler_read%next'").splitlines()
        return sum(int(line.split()[1]) for line in lines)

    for column in ("varchar(50)", "int"):
        table = store.table(f"name {column} PRIMARY KEY, password text", [(str(n), "pw") for n in range(5000)])
        node.use(f"SELECT password FROM {table} WHERE name = ${{username}}")
        before = rows_read()
        assert login(node, "4999") == 0
        assert rows_read() - before < 2500


def test_other_comparisons_follow_the_collation_with_a_warning(node, store):
    table = store.table("name varchar(50), password text", [("alice", "pw")])
    node.use(f"SELECT password FROM {table} WHERE name = ${{username}}", exact_names=False)
    assert accepted(node, "alice", "Alice") == ["alice", "Alice"]
    assert "may grant more than intended" not in node.output
    for condition in ("BINARY name = ${username}", "name = BINARY ${username}"):
        node.use(f"SELECT password FROM {table} WHERE {condition}")
        assert accepted(node, "alice", "Alice") == ["alice"]
    assert "may grant more than intended" not in node.output
    node.use(f"SELECT password FROM {table} WHERE name = ${{username}} OR name IN (${{username}})")
    assert accepted(node, "alice", "Alice") == ["alice", "Alice"]
    node.wait_for_output(r"compare it as column = \$\{username\}.*may grant more than intended")


def test_a_name_that_is_only_copied_into_the_result_gets_no_warning(sluice, client, store):
    select = "SELECT 'allow' permission, 'all' action,"
    node = serve(sluice)
    for topic in ("CONCAT('x/', ${clientid}, '/#') topic", "REPLACE(CONCAT('x/', '%c'), '%c', ${clientid}) AS topic"):
        node.api.post("authorization/sources", store.source(query=f"{select} {topic}", password=PASSWORD), 204)
        assert node.api.post("authorization/check", {"clientid": "c", "action": "publish", "topic": "x/c"})["allowed"]
        node.api.request("DELETE", "authorization/sources/mysql")
    query = f"{select} IF(CONCAT('a', ${{username}}) = 'ab', 'x', 'y') topic"
    node.api.post("authorization/sources", store.source(query=query, password=PASSWORD), 204)
    node.wait_for_output(r"column = \$\{username\}.*may grant more than intended")
    assert "column = ${clientid}" not in node.output


def test_a_percent_sign_in_a_format_or_a_pattern_is_no_placeholder(node):
    for condition in ["DATE_FORMAT(DATE('2020-03-01'), '%c') = 3", "'an admin' LIKE '%admin%' /* '%u' */"]:
        node.use(f"SELECT 'pw' AS password FROM DUAL WHERE {condition}")
        assert accepted(node, "ada") == ["ada"]


def test_exact_names_never_lift_a_restriction(node, sluice, client, store):
    users = store.table("name varchar(50), password text", [("alice", "pw"), ("bob", "pw")])
    blocked = store.table("name varchar(50)", [("BOB",)])
    node.use(f"""SELECT password FROM {users} u WHERE ${{username}} = u.`name`
        AND NOT EXISTS (SELECT 1 FROM {blocked} b WHERE b.name = ${{username}})""")
    assert accepted(node, "alice", "Alice", "bob") == ["alice"]

    rows = [(1, "ALICE", "deny", "a/secret"), (2, "alice", "allow", "a/#"), (3, "Alice", "allow", "b")]
    rules = store.table("n int, name varchar(50), permission text, topic text", [*rows, (4, "$all", "allow", "c")])
    query = f"""SELECT permission, 'all' AS action, topic FROM {rules}
        WHERE (name = '$all' OR name = ${{username}}) ORDER BY n"""
    alice = client(store.start(sluice, source=store.source(query=query)), version=5, username="alice")
    assert suback(alice, "a/secret", "a/1", "b", "c") == [NOT_AUTHORIZED, 0, NOT_AUTHORIZED, 0]


def test_another_users_rule_does_not_pass_for_an_equal_one_after_a_denial(sluice, client, store):
    rows = [(1, "admin", "allow", "#"), (2, "$all", "deny", "secret/#"), (3, "$all", "allow", "#")]
    rules = store.table("n int PRIMARY KEY, name varchar(50), permission text, topic text", rows)
    select = f"SELECT permission, 'all' AS action, topic FROM {rules} WHERE name = "
    for query in (
        f"{select} ${{username}} OR name = '$all' ORDER BY n",
        f"{select} ${{username}} UNION {select} '$all'",
    ):
        node = store.start(sluice, source=store.source(query=query))
        codes = [suback(client(node, version=5, username=name), "secret/x", "t") for name in ("admin", "Admin")]
        assert codes == [[0, 0], [NOT_AUTHORIZED, 0]], query


def test_a_name_may_be_compared_with_a_text_or_a_number(node, store):
    table = store.table("name varchar(50), phone bigint, password text", [("bob", 7, "pw"), ("alice", 8, "pw")])
    query = f"SELECT password FROM {table} WHERE name = ${{username}} OR phone = ${{username}} LIMIT 1"
    node.use(query)
    assert accepted(node, "alice", "Alice", "8", "8x") == ["alice", "8"]
    node.use(query, exact_names=False)
    assert accepted(node, "alice", "8", "eve") == ["alice", "8"]


def test_a_limit_does_not_hide_the_row_with_the_exact_name(node, store):
    table = store.table("name varchar(50), password text", [("alice", "other"), ("Alice", "pw")])
    query = f"SELECT password FROM {table} WHERE name = ${{username}} LIMIT 1"
    node.use(query + ";")
    assert accepted(node, "alice", "Alice", "ALICE") == ["Alice"]
    assert (login(node, "alice", "other"), login(node, "Alice", "other")) == (0, BAD_PASSWORD)
    node.use(f"SELECT * FROM ({query}) AS first")
    assert login(node, "Alice") == UNAVAILABLE and node.is_healthy()
    node.wait_for_output("finds another row for username")


def test_a_procedure_raises_no_alarm_and_a_value_that_it_cannot_take_is_unknown(node, store):
    name = new_name("p")
    store.server.sql(f"""
        CREATE PROCEDURE {name}_text(n varchar(50) CHARACTER SET latin1)
            SELECT 'pw' AS password FROM DUAL WHERE n = 'ada';
        CREATE PROCEDURE {name}_number(n int) SELECT 'pw' AS password FROM DUAL WHERE n = 7""")
    for kind, known, others in [
        ("text", "ada", ["😀", "a张三李四b"]),
        ("number", "7", ["x", "it's", "张😀a", "x" * 300]),
    ]:
        # With one thread, the check at the start precedes the logins.
        node.use(f"CALL {name}_{kind}(${{username}})", pool_size=1)
        assert accepted(node, *others, known) == [known]
    node.wait_for_output("fails with a client's values")
    assert "query failed" not in node.output


def test_a_clash_of_two_columns_is_a_failure_of_the_query(node, store):
    users, devices = (
        store.table("name varchar(50) COLLATE utf8mb4_general_ci, password text", [("ada", "pw")]) for _ in range(2)
    )
    node.use(
        f"SELECT u.password FROM {users} u JOIN {devices} d USING (name) WHERE u.name = ${{username}}", pool_size=1
    )
    for name in ("ada", "张三"):
        assert login(node, "ada") == 0
        store.server.sql(f"ALTER TABLE {devices} MODIFY name varchar(50) COLLATE utf8mb4_unicode_ci")
        assert login(node, name) == UNAVAILABLE and not node.is_healthy()
        store.server.sql(f"ALTER TABLE {devices} MODIFY name varchar(50) COLLATE utf8mb4_general_ci")


def test_a_function_that_refuses_a_part_of_a_value_denies_without_an_alarm(node, store):
    if not isinstance(store.server, MySQL):
        store.server.sql("""DELIMITER //
            CREATE FUNCTION UUID_TO_BIN(id text) RETURNS int DETERMINISTIC BEGIN
                SET @message = CONCAT("Incorrect string value: '", id, "' for function uuid_to_bin");
                SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1411, MESSAGE_TEXT = @message;
                RETURN 0;
            END//""")
    node.use("SELECT 'pw' AS password, UUID_TO_BIN(REPLACE(${password}, 'dev-', ''))")
    assert [login(node, "ada", "dev-canary"), login(node, "ada", "canary")] == [UNAVAILABLE, BAD_PASSWORD]
    node.wait_for_output("fails with a client's values")
    assert node.is_healthy() and "canary" not in node.output


def test_quotes_and_comments_are_read_as_mysql_reads_them(node, store):
    table = store.table("`user's name` varchar(50), password text", [("alice", "pw")])
    for condition in [
        "`user's name` = '${username}'",
        '`user\'s name`="${username}"; -- end',
        f"1&&mqtt.`{table}`.`user's name`=${{username}}||0",
        "'it\\'s ?' = \"it's ?\" AND 'a''b\\\\' <> '' AND `user's name` = ${username}",
        "/* it's ${clientid}? */ `user's name` # it's\n = -- ${clientid}'s\n ${username} AND 2--1",
    ]:
        node.use(f"SELECT password FROM {table} WHERE {condition}")
        assert accepted(node, "alice", "Alice", "' OR 1 #") == ["alice"], condition
    for condition, text in [
        ("name LIKE '%${username}%'", "is inside a string; join the parts, as in CONCAT"),
        ('name = "a\\"${username}"', "is inside a string"),
        ("name = ?", "? has no value"),
        ("name = '%u'", "%u is a placeholder of EMQX 4; write ${username}"),
        ("name LIKE '%c' LIMIT 1", "write ${clientid}"),
        ('name IN ("%d")', "write ${cert_subject}"),
        ("name = ${username} OR cn = '%C'", "write ${cert_common_name}"),
        ("name = 'a", "a quote or a comment is not closed"),
        ("name = ${username} /* a", "a quote or a comment is not closed"),
        ("name = ${username}; SELECT 1", "several statements"),
        ("name_${username} = 1", "is part of a name"),
        ("`${username}` = 1", "is part of a name"),
        ("1 /*! AND name = ${username} */", "a comment that the server runs"),
        ("name = ${topic}", "is not a valid placeholder"),
    ]:
        reply = node.api.request("PUT", PATH, node.entry(f"SELECT password FROM t WHERE {condition}"))
        assert reply.status == 400 and text in reply.value["message"], reply.text


def test_columns_may_have_any_case_and_type(sluice, client, store):
    rows = [("ada", DIGEST, "pepper", -1), ("root", DIGEST, "pepper", 1), ("admin", DIGEST, "pepper", 2)]
    users = store.table("name text, PASSWORD_HASH blob, Salt varbinary(20), level int", rows)
    query = f"SELECT PASSWORD_HASH, Salt, level AS IS_SUPERUSER FROM {users} WHERE name = ${{username}}"
    rules = store.table(
        "Permission enum('allow', 'deny'), ACTION text, Topic text, QoS set('0', '1', '2'), Retain bit(1)",
        [("allow", "all", "t", "0,2", 0)],
    )
    source = store.source(query=f"SELECT * FROM {rules}", prepare_statement={})
    node = store.start(sluice, store.authenticator(query=query), source)
    codes = [suback(client(node, version=5, username=row[0], password="pw"), "t", qos=1) for row in rows]
    assert codes == [[NOT_AUTHORIZED], [1], [1]]
    assert suback(client(node, version=5, username="ada", password="pw"), "t", qos=2) == [2]


def test_a_value_that_the_query_cannot_take_raises_no_alarm_and_opens_nothing(node, sluice, client, store):
    table = store.table("name varchar(50) CHARACTER SET latin1, password text", [("alice", "pw")])
    node.use(f"SELECT password FROM {table} WHERE name = ${{username}} AND password = ${{password}}")
    passwords = [b"pw\0", b"\xff\xfe", b"PW", b"p" * 65_000]
    assert {login(node, "alice", password) for password in passwords} == {BAD_PASSWORD}
    assert accepted(node, "alice", "😀") == ["alice"]
    query = f"SELECT 'deny' AS permission, 'all' AS action, 't' AS topic FROM {table} WHERE name = ${{username}}"
    other = store.start(sluice, source=store.source(query=query), no_match="allow")
    assert suback(client(other, version=5, username="bob"), "t") == [0]
    assert suback(client(other, version=5, username="😀"), "t") == [NOT_AUTHORIZED]
    assert "authorizer failed" not in other.output


def test_a_faulty_query_or_row_denies_with_its_cause(node, store):
    node.api.post("authentication", BUILT_IN)
    for query, text in [
        ("SELECT password FROM absent", "'mqtt.absent' doesn't exist"),
        ("SELECT 'pw' AS secret FROM DUAL WHERE false", "has no column password_hash or password"),
    ]:
        node.use(query)
        wait_for(lambda text=text: text in alarm_text(node))
        assert login(node, "ada") == UNAVAILABLE
    table = store.table(
        "name text, level bigint unsigned", [("ada", 1), ("bob", 0), ("张三", 0), ("eve", 1), ("eve", 2)]
    )
    node.use(f"SELECT 'pw' AS password, level - 1 AS is_superuser FROM {table} WHERE name = ${{username}}")
    assert [login(node, name) for name in ("bob", "张三", "ada")] == [UNAVAILABLE, UNAVAILABLE, 0]
    wait_for(lambda: "out of range" in alarm_text(node))
    node.use(f"SELECT 'pw' AS password, (SELECT level FROM {table} WHERE name = ${{username}}) AS is_superuser")
    assert [login(node, name) for name in ("eve", "ada")] == [UNAVAILABLE, 0]
    wait_for(lambda: "cannot be read: Subquery returns more than 1 row" in alarm_text(node))


def test_a_limit_of_one_connection_serves_all_logins_and_rules(sluice, client, store):
    keys = {"username": store.limited_user(1), "query_timeout": "30s"}
    users = store.authenticator(query="SELECT 'pw' AS password, SLEEP(0.02)", password_hash_algorithm=PLAIN, **keys)
    _, source = store.rules([("ada", "all", "t", None, None)], **keys)
    node = store.start(sluice, users, source, allow_unverified_names=True)
    with ThreadPoolExecutor(24) as pool:
        assert set(pool.map(lambda _: login(node, "ada"), range(24))) == {0}
    assert suback(client(node, version=5, username="ada", password="pw"), "t") == [0]
    assert alarms(node) == []
    node.wait_for_output("another connection to MySQL; access queries are queued")
