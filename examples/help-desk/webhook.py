"""Stores the rows of rules.yaml in SQLite. A row may arrive twice, so each statement is safe to repeat."""

import logging
import os
import sqlite3
from contextlib import closing

from flask import Flask, abort, request
from standardwebhooks import Webhook, WebhookVerificationError

DATABASE = os.environ["WEBHOOK_DATABASE"]
SCHEMA = """
CREATE TABLE IF NOT EXISTS messages (
    id TEXT PRIMARY KEY NOT NULL, agent TEXT NOT NULL, customer TEXT NOT NULL, text TEXT NOT NULL, sent_at INT NOT NULL
);
CREATE TABLE IF NOT EXISTS missed (id TEXT PRIMARY KEY NOT NULL, agent TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS presence (agent TEXT PRIMARY KEY NOT NULL, online INT NOT NULL, connected_at INT NOT NULL);
"""

app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 100_000
signatures = Webhook(os.environ["WEBHOOK_SECRET"])
logging.getLogger("werkzeug").setLevel(logging.WARNING)
with closing(sqlite3.connect(DATABASE)) as new_database:
    new_database.executescript(SCHEMA)


def store(statement: str) -> bool:
    """Runs a statement with the members of the request's row as its parameters. Returns whether it changed a table."""
    try:
        row = signatures.verify(request.get_data(), dict(request.headers))
    except WebhookVerificationError:
        abort(401)
    try:
        with closing(sqlite3.connect(DATABASE)) as database, database:
            return database.execute(statement, row).rowcount > 0
    except (sqlite3.IntegrityError, sqlite3.ProgrammingError) as error:
        # Sluice makes this row a dead letter. After any other error, Flask answers 500, and Sluice tries again.
        abort(422, str(error))


@app.post("/messages")
def messages() -> tuple[str, int]:
    store("INSERT INTO messages VALUES (:id, :agent, :customer, :text, :sent_at) ON CONFLICT DO NOTHING")
    return "", 204


@app.post("/missed")
def missed() -> tuple[str, int]:
    if store("INSERT INTO missed VALUES (:id, :agent) ON CONFLICT DO NOTHING"):
        print(f"webhook: a message is waiting for {request.json['agent']}", flush=True)
    return "", 204


@app.post("/presence")
def presence() -> tuple[str, int]:
    # Sluice sends an agent's events in order, but a replayed dead letter comes late.
    # So a later connection wins over an earlier one, and a connection's end over its start.
    if store("""
        INSERT INTO presence VALUES (:agent, :online, :connected_at)
        ON CONFLICT DO UPDATE SET online = :online, connected_at = :connected_at
        WHERE (:connected_at, NOT :online) > (connected_at, NOT online)
    """):
        print(f"webhook: {request.json['agent']} is {'online' if request.json['online'] else 'offline'}", flush=True)
    return "", 204
