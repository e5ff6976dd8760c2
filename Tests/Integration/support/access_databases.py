"""Users and access rules in each database, behind one interface."""

import contextlib
import hashlib
import json

from support.access import connack
from support.mqtt import unique
from support.mysql import MariaDB
from support.postgres import PASSWORD, Postgres
from support.redis_server import Redis

BAD_PASSWORD, NOT_AUTHORIZED, UNAVAILABLE = 0x86, 0x87, 0x88
# "pw" by SHA-256 after the salt "pepper", and by bcrypt at cost 4.
DIGEST = hashlib.sha256(b"pepperpw").hexdigest()
BCRYPT = "$2b$04$bsN6//D8A79H7zT6E8dwNuFMp.xSPQaUkIJDKbMY.WR.x76.65R0e"
PLAIN = {"name": "plain", "salt_position": "disable"}
# Each is a name, a hash, a salt, and whether it is a superuser.
USERS = [
    ("ada", DIGEST, "pepper", None),
    ("root", DIGEST, "pepper", True),
    ("张三😀", DIGEST, "pepper", False),
    ("blank", None, None, False),
    ("slow", BCRYPT, None, False),
]


def login(node, name, password="pw", **more):
    return connack(node.port, username=name, password=password, **more)


def alarm_text(node):
    return "\n".join(alarm["message"] for alarm in node.ask("alarms activated"))


def new_name(prefix):
    return unique(prefix).replace("-", "_")


def literal(value):
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    return "NULL" if value is None else str(value)


class Store:
    """`users` and `rules` store rows in a new place, and return it with the entry that reads it.

    A rule allows, and is a user name, an action, a topic, a QoS and a retain flag.
    """

    type: str
    title: str

    def __init__(self, server):
        self.server = server

    def authenticator(self, **keys):
        return {"mechanism": "password_based", "backend": self.type, **self.server.keys, **keys}

    def source(self, **keys):
        return {"type": self.type, **self.server.keys, **keys}

    def start(self, sluice, authenticator=None, source=None, no_match="deny", **more):
        config = {"authentication": [authenticator]} if authenticator else {}
        if source:
            config["authorization"] = {"no_match": no_match, "sources": [source]}
        return sluice(config=config | more, env=self.server.environment)

    def tls_keys(self, ssl):
        return {"ssl": {"enable": True, **ssl}}


class SQLStore(Store):
    def table(self, columns, rows):
        table, values = new_name("t"), ", ".join(f"({', '.join(map(literal, row))})" for row in rows)
        self.server.sql(f"CREATE TABLE {table} ({columns}); INSERT INTO {table} VALUES {values}")
        return table

    def users(self, rows=USERS, **keys):
        columns = "username varchar(100) PRIMARY KEY, password_hash text, salt text, is_superuser boolean"
        table = self.table(columns, rows)
        query = f'SELECT password_hash, salt, is_superuser FROM {table} WHERE username = "${{username}}" LIMIT 1'
        return table, self.authenticator(query=query, **keys)

    def rules(self, rows, **keys):
        table = self.table("username text, action text, topic text, qos smallint, retain boolean", rows)
        query = f"SELECT 'allow' AS permission, action, topic, qos, retain FROM {table} WHERE username = ${{username}}"
        return table, self.source(query=query, **keys)

    def repair_user(self, table, name):
        self.server.sql(f"UPDATE {table} SET password_hash = '{DIGEST}' WHERE username = '{name}'")

    def repair_rule(self, table, name, topic):
        self.server.sql(f"UPDATE {table} SET action = 'all' WHERE username = '{name}' AND topic = '{topic}'")

    def hanging(self, table):
        return self.server.locked(table)


class PostgresStore(SQLStore):
    type, title, server_type = "postgresql", "PostgreSQL", Postgres


class MySQLStore(SQLStore):
    type, title, server_type = "mysql", "MySQL", MariaDB

    def limited_user(self, connections):
        user = new_name("u")
        self.server.sql(f"""
            CREATE USER {user}@'127.0.0.1' IDENTIFIED BY '{PASSWORD}' WITH MAX_USER_CONNECTIONS {connections};
            GRANT SELECT ON mqtt.* TO {user}@'127.0.0.1'""")
        return user


class RedisStore(Store):
    type, title, server_type = "redis", "Redis", Redis

    def run(self, *commands):
        with self.server.client() as client, client.pipeline(transaction=False) as pipeline:
            for command in commands:
                pipeline.execute_command(*command)
            return pipeline.execute()

    def users(self, rows=USERS, **keys):
        prefix, commands = new_name("user"), []
        for name, digest, salt, is_superuser in rows:
            fields = {"password_hash": digest, "salt": salt, "is_superuser": int(bool(is_superuser))}
            commands += [("HSET", f"{prefix}:{name}", *field) for field in fields.items() if field[1] is not None]
        self.run(*commands)
        return prefix, self.authenticator(cmd=f"HMGET {prefix}:${{username}} password_hash salt is_superuser", **keys)

    def rules(self, rows, **keys):
        prefix = new_name("acl")
        for name, action, topic, qos, retain in rows:
            rule = {"action": action, "qos": qos, "retain": retain}
            self.run(("HSET", f"{prefix}:{name}", topic, action if qos is retain is None else json.dumps(rule)))
        return prefix, self.source(cmd=f"HGETALL {prefix}:${{username}}", **keys)

    def repair_user(self, prefix, name):
        self.run(("HSET", f"{prefix}:{name}", "password_hash", DIGEST))

    def repair_rule(self, prefix, name, topic):
        self.run(("HSET", f"{prefix}:{name}", topic, "all"))

    def hanging(self, _):
        return self.server.stopped()

    def tls_keys(self, ssl):
        return {**super().tls_keys(ssl), "server": f"127.0.0.1:{self.server.tls_port}"}


STORES = [PostgresStore, MySQLStore, RedisStore]


@contextlib.contextmanager
def running(store_type, certificates=None, server_type=None):
    with contextlib.closing((server_type or store_type.server_type)(certificates)) as server:
        yield store_type(server.start())
