"""Debian's InfluxDB 1.6, and VictoriaMetrics for version 2's write route. Both are read over HTTP."""

import base64
import http.client
import json
from urllib.parse import urlencode

from support.broker import free_port
from support.processes import PASSWORD, ServerProcess, program


class HTTPServer(ServerProcess):
    def request(self, method, path, body=None, headers=None, **query):
        """Returns the status and the body."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request(method, f"{path}?{urlencode(query)}", body, headers or {})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def answers(self):
        try:
            return self.request("GET", "/ping")[0] == 204
        except OSError:
            return False

    @property
    def keys(self):
        """Of a connector, or of an inline action."""
        return {"server": f"127.0.0.1:{self.port}", "parameters": self.parameters}


class InfluxDB(HTTPServer):
    """The user `sluice` may only write, to the database `iot`. `settings` are like `DATA_MAX_VALUES_PER_TAG=10`."""

    parameters = {  # noqa: RUF012
        "influxdb_type": "influxdb_api_v1",
        "database": "iot",
        "username": "sluice",
        "password": "${env:DATABASE_PASSWORD}",
    }

    def __init__(self, **settings):
        super().__init__()
        self.is_prepared = False
        self.settings = {
            "REPORTING_ENABLED": "false",
            "REPORTING_DISABLED": "true",
            "BIND_ADDRESS": f"127.0.0.1:{free_port()}",
            "META_DIR": self.folder / "meta",
            "DATA_DIR": self.folder / "data",
            "DATA_WAL_DIR": self.folder / "wal",
            "DATA_QUERY_LOG_ENABLED": "false",
            "MONITOR_STORE_ENABLED": "false",
            "HTTP_BIND_ADDRESS": f"127.0.0.1:{self.port}",
            "HTTP_AUTH_ENABLED": "true",
            **settings,
        }

    def command(self):
        variables = [f"INFLUXDB_{name}={value}" for name, value in self.settings.items()]
        return ["env", *variables, program("influxd"), "run", "-config", "/dev/null"]

    def start(self):
        super().start()
        if not self.is_prepared:
            self.is_prepared = True
            self.query(f"CREATE USER admin WITH PASSWORD '{PASSWORD}' WITH ALL PRIVILEGES")
            self.query(f"CREATE DATABASE iot; CREATE USER sluice WITH PASSWORD '{PASSWORD}'")
            self.query("GRANT WRITE ON iot TO sluice")
        return self

    def as_admin(self, path, body=None, **query):
        login = base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
        return self.request("POST", path, body, {"Authorization": f"Basic {login}"}, **query)

    def write(self, lines, database="iot"):
        assert self.as_admin("/write", lines.encode(), db=database) == (204, b"")

    def query(self, text, database="iot"):
        """The series of the last statement. Times are in nanoseconds."""
        status, body = self.as_admin("/query", q=text, db=database, epoch="ns")
        assert status == 200, body
        results = json.loads(body)["results"]
        assert not any("error" in result for result in results), results
        return results[-1].get("series", [])

    def points(self, measurement="/.*/", database="iot"):
        """Oldest first: dicts with `measurement`, `tags`, `fields` and `time`."""
        found = []
        for series in self.query(f"SELECT * FROM {measurement} GROUP BY *", database):
            tags = {key: value for key, value in series.get("tags", {}).items() if value}
            for time, *values in series["values"]:
                fields = {k: v for k, v in zip(series["columns"][1:], values, strict=True) if v is not None}
                found.append({"measurement": series["name"], "tags": tags, "fields": fields, "time": time})
        return sorted(found, key=lambda point: point["time"])

    def count(self, measurement, field):
        return sum(series["values"][0][1] for series in self.query(f'SELECT count("{field}") FROM "{measurement}"'))


class VictoriaMetrics(HTTPServer):
    """It checks no token, and has no buckets."""

    parameters = {  # noqa: RUF012
        "influxdb_type": "influxdb_api_v2",
        "org": "sluice",
        "bucket": "iot",
        "token": "${env:DATABASE_PASSWORD}",
    }

    def command(self):
        options = [f"-httpListenAddr=127.0.0.1:{self.port}", f"-storageDataPath={self.folder}/data"]
        return [program("victoria-metrics"), *options, "-retentionPeriod=100y", "-memory.allowedBytes=128MB"]

    def samples(self, match='{__name__!=""}'):
        """(labels, milliseconds, value), oldest first. The label `__name__` is `measurement_field`."""
        assert self.request("GET", "/internal/force_flush")[0] == 200
        status, body = self.request("GET", "/api/v1/export", **{"match[]": match})
        assert status == 200, body
        found = [
            (series["metric"], time, value)
            for series in map(json.loads, body.splitlines())
            for time, value in zip(series["timestamps"], series["values"], strict=True)
        ]
        return sorted(found, key=lambda sample: sample[1])
