"""`sluice ctl` commands as requests to the admin socket, for tests that ask too often to start a process each time."""

import http.client
import json
import socket
import time

EXIT_CODES = {"INVALID_PARAMETER": 2, "NOT_FOUND": 4, "ALREADY_EXISTS": 5, "CONFLICT": 5, "MANAGED_BY_FILE": 5}
LOCAL_LIST = {"filter": {}, "window": {"offset": 0, "limit": 10_000, "is_local": True}}

# By command: its request, where that is neither empty nor the one argument as `id`.
REQUESTS = {
    "alarms activated": lambda: {"activated": True},
    "archive replay": lambda request: request,
    "banned add": lambda kind, who, time_span, reason=None: {
        "ban": {"kind": kind, "who": who, "reason": reason, "until": int(time.time()) + 1 + int(time_span[:-1])},
        "replace": True,
    },
    "clients list": lambda: LOCAL_LIST,
    "cluster block": lambda mode, *nodes: {"silent": mode == "silent", "nodes": nodes},
    "cluster join": lambda node: {"node": node},
    "conf set": lambda key, value: {"key": key, "value": value},
    "conf show": lambda key: {"key": key},
    "dlq list": lambda *options: dict(option[2:].split("=", 1) for option in options),
    "dlq show": lambda limit=10: {"limit": limit, "replicated": "included"},
    "rules apply": lambda path, text: {"files": [{"path": path, "text": text}]},
    "rules forget": lambda rule, key: {"id": rule, "key": key},
    "rules test": lambda sql: {"sql": sql},
    "sinks pause": lambda sink: {"id": sink, "paused": True},
    "sinks resume": lambda sink: {"id": sink, "paused": False},
    "sinks skip": lambda sink, webhook_id=None: {"id": sink, "webhook_id": webhook_id},
    "subscriptions list": lambda: LOCAL_LIST,
}
NAMES = {"alarms activated": "alarms.list", "sinks resume": "sinks.pause"}
# By command: the member of the response that `--json` prints.
MEMBERS = {
    "clients list": "data",
    "conf shared": "value",
    "conf show": "value",
    "dlq show": "data",
    "rules list": "rules",
    "subscriptions list": "data",
}


class Refused(Exception):
    """The node's error, with the exit code that `sluice ctl` would have."""

    def __init__(self, text, code):
        super().__init__(text)
        self.code = code


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout=30.0):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self.path))


def ask(path, command, arguments, timeout):
    request = REQUESTS.get(command, lambda *names: {"id": names[0]} if names else {})(*arguments)
    name = NAMES.get(command, command.replace(" ", "."))
    connection = UnixConnection(path, timeout)
    try:
        connection.request("POST", f"/api/v5/operations/{name}", json.dumps(request))
        response = connection.getresponse()
        answer = json.loads(response.read())
    finally:
        connection.close()
    if response.status != 200:
        raise Refused(answer["message"], EXIT_CODES.get(answer["code"], 1))
    return answer[MEMBERS[command]] if command in MEMBERS else answer
