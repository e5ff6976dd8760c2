"""The subjects that write local files."""

import json

from support import archive
from support.broker import to_yaml

from .subject import SQL, Subject


class File(Subject):
    type, error, target_error, poison = "file", "directory", "directory", "two\nlines"
    lacks = {  # noqa: RUF012
        "link": "it is local",
        "conflicts": "the action is its only writer",
        "effects": "every row is appended",
        "interruption": "a write has no answer to wait for, so nothing can stop it halfway",
    }

    def rules(self, **keys):
        rule = {"sql": SQL, "actions": [{"file": {"path": "out/${target}.txt", "template": "${payload}"}}]}
        return {"out.yaml": to_yaml({"version": 1, "rules": {"out": rule}}) + "\n"}

    @property
    def folder(self):
        return self.broker.data / "out"

    def rows(self):
        files = sorted(path for path in self.folder.glob("*.txt") if path.is_file())
        return [line for path in files for line in path.read_text().splitlines()]

    def refuse_all(self):
        self.folder.parent.mkdir(parents=True, exist_ok=True)
        self.folder.touch()
        self.repair = self.folder.unlink

    def refuse_target(self):
        (self.folder / "b.txt").mkdir(parents=True)
        self.repair = (self.folder / "b.txt").rmdir


class DiskLog(File):
    type, sink = "disk_log", "file:out"
    lacks = File.lacks | {"bad rows": "it writes any value as JSON"}

    def rules(self, **keys):
        connector = {"filepath": "out/${target}.txt", "max_file_size": "10MB", "max_file_number": 2}
        file = {
            "version": 1,
            "connectors": {"disk_log": {"out": connector}},
            "actions": {"disk_log": {"out": {"connector": "out", "parameters": {"template": "${payload}"}}}},
            "rules": {"out": {"sql": SQL, "actions": ["disk_log:out"]}},
        }
        return {"out.yaml": to_yaml(file) + "\n"}

    def rows(self):
        return [str(json.loads(line)) for line in super().rows()]


class Archive(File):
    type, sink = "archive", "archive:flow"
    lacks = File.lacks | {"bad rows": "it records any message", "targets": "it has one open file"}

    def rules(self, **keys):
        return archive.archives(flow={"topics": ["in/#"], "events": False})

    @property
    def folder(self):
        return archive.folder(self.broker)

    def rows(self):
        return [row["payload"] for row in archive.published(archive.finished_rows(self.broker))]
