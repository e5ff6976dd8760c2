"""Lookup tables: the files that people save, and their way into a running node."""

import json

import pytest

from support.api import serve
from support.broker import run_sluice
from support.cluster import alarms, rule_ids
from support.state import rule_text
from support.waiting import wait_for

CLEAN = "id,site,max_temp\n007,北京,80.5\n12,\"Oslo, N\",\n"
SEMICOLONS = "id;site;max_temp\r\n007;北京;80,5\r\n12;Oslo, N;\r\n"
SQL = "SELECT lookup('devices', '007') AS a, lookup('devices', 12) AS b, lookup('devices', 7, 'id') AS c FROM \"t\""
ROW = {"a": {"id": "007", "site": "北京", "max_temp": 80.5}, "b": {"id": "12", "site": "Oslo, N"}, "c": "undefined"}


def tried(folder, content: bytes, name: str = "devices.csv", **options):
    (folder / name).write_bytes(content)
    table = {"file": name, "key": "id", "types": {"max_temp": "float"}, **options}
    (folder / "rules.yaml").write_text(rule_text({"devices": table}, r={"sql": SQL}))
    return run_sluice("rules", "try", "r", "--rules", str(folder), check=False)


@pytest.mark.parametrize(
    "content, options",
    [
        (CLEAN.encode(), {}),
        (SEMICOLONS.encode("utf-8-sig"), {}),
        (("sep=;\r\n" + SEMICOLONS + ";;\r\n\r\n").encode(), {}),
        (("设备表,,\n,,\n" + CLEAN.replace("\n0", "\n,,\n0")).encode(), {}),
        (CLEAN.replace("007", '="007"').replace("id,", " id ,").encode(), {}),
        (CLEAN.replace(",", "\t").replace("\t N", ", N").encode("utf-16"), {}),
        (CLEAN.encode("gbk"), {"encoding": "gbk"}),
        (CLEAN.encode("utf-8-sig"), {"encoding": "gbk"}),
        (SEMICOLONS.replace(";", "\t").encode("utf-16"), {}),
        ('"Row\nno.",id,site,max_temp\n,007,北京,80.5\n,12,"Oslo, N",\n'.encode(), {}),
        ("- {id: 007, site: 北京, max_temp: 80.5}\n- {id: 12, site: 'Oslo, N'}".encode(), {"name": "devices.yaml"}),
    ],
    ids=["clean", "semicolons", "sep", "title", "formula", "utf-16", "gbk", "saved-again", "tabs", "wrapped", "yaml"],
)
def test_a_saved_file_gives_the_clean_result(tmp_path, content, options):
    result = tried(tmp_path, content, **options)
    assert (result.stderr, json.loads(result.stdout)) == ("", ROW)


@pytest.mark.parametrize(
    "content, place, cause",
    [
        (b"", "devices.csv:1", "the file is empty"),
        (CLEAN.replace("id,", "name,").encode(), "devices.csv:1", "line 1 has name, site, max_temp"),
        (CLEAN.replace("max_temp", "max").encode(), "rules.yaml:", 'no column "max_temp"'),
        ((CLEAN + "007,x,1\n").encode(), "devices.csv:4", 'the key "007" too'),
        ((CLEAN + "8.61E+14,x,1\n").encode(), "devices.csv:4", "scientific notation"),
        ((CLEAN + "8,x,80 °C\n").encode(), "devices.csv:4", "has the type float"),
        ((CLEAN + "8,x,n/a\n").encode(), "devices.csv:4", "or leave the cell empty"),
        ((CLEAN + '8,x,"1,250"\n').encode(), "devices.csv:4", "thousands separator"),
        ((CLEAN + "8,x,80,5\n").encode(), "devices.csv:4", "4 columns and the header has 3"),
        ((SEMICOLONS + "8;x;1.500\r\n").encode(), "devices.csv:4", "thousands separator"),
        ((CLEAN + ",x,1\n").encode(), "devices.csv:4", 'has no "id"'),
        (("1,x,2\n" + CLEAN).encode(), "devices.csv:1", "above the header"),
    ],
)
def test_an_unusable_file_names_its_place_and_cause(tmp_path, content, place, cause):
    result = tried(tmp_path, content)
    assert result.returncode == 1 and place in result.stderr and cause in result.stderr, result.stderr


@pytest.mark.parametrize(
    "content, encoding, line, cause, step",
    [
        (CLEAN.encode("gbk"), "utf-8", 2, "is not UTF-8 text", "`encoding: gbk`"),
        (CLEAN.encode(), "gbk", 2, "looks like UTF-8", "remove `encoding` if the file is UTF-8, or save it with"),
        (CLEAN.encode(), "windows-1252", 2, "looks like UTF-8", "remove `encoding`"),
        (CLEAN.encode("gbk") + b"\xff", "gbk", 4, "is not gbk text", "correct `encoding`"),
        (CLEAN.encode("utf-16-le"), "utf-8", 1, "UTF-16 without a byte order mark", "or as UTF-16 with a mark"),
        (CLEAN.encode("utf-16")[:-1], "utf-8", 3, "is not UTF-16 text", "cut off"),
        (CLEAN.encode("utf-32"), "utf-8", 1, "is UTF-32", "save the file as UTF-8"),
        (b"PK\x03\x04", "utf-8", 1, "workbook", '"CSV UTF-8"'),
        (CLEAN.encode("utf-8-sig") + "8,x,1\n".encode("utf-8-sig"), "utf-8", 4, "stray byte order mark", "delete"),
        (CLEAN.encode() + b"\x1a", "utf-8", 4, "Ctrl-Z", "delete that character"),
    ],
    ids=["gbk", "not-gbk", "not-1252", "bad-gbk", "no-mark", "cut-off", "utf-32", "xlsx", "joined", "ctrl-z"],
)
def test_each_fault_of_the_encoding_has_its_own_next_step(tmp_path, content, encoding, line, cause, step):
    result = tried(tmp_path, content, encoding=encoding)
    assert result.returncode == 1
    assert all(text in result.stderr for text in (f"devices.csv:{line}", cause, step)), result.stderr
    assert ("name its encoding" in result.stderr) == (cause == "is not UTF-8 text")


def test_the_title_of_the_key_may_differ_in_case(tmp_path):
    header = "ID,site,max_temp\n"
    assert json.loads(tried(tmp_path, (CLEAN.replace("id,", "ID,") + header).encode()).stdout) == ROW


@pytest.mark.parametrize(
    "row, kind, value",
    [
        ("007,1200.0", "int", 1200),
        ("007;-1200,00", "int", -1200),
        ('007,"1,200,000"', "int", 1200000),
        ('007,"1,250.5"', "float", 1250.5),
        ("007;1.250,5", "float", 1250.5),
        ("007,1200.5", "int", None),
        ("007;1.000", "int", None),
        ('007,"1,25.5"', "float", None),
    ],
)
def test_a_number_is_read_as_spreadsheets_write_it_unless_it_is_ambiguous(tmp_path, row, kind, value):
    result = tried(tmp_path, f"id{row[3]}n\n{row}\n".encode(), types={"n": kind})
    if value is None:
        assert result.returncode == 1 and "devices.csv:2" in result.stderr
    else:
        assert json.loads(result.stdout)["a"]["n"] == value


@pytest.mark.parametrize(
    "site, encoding",
    [*((site, "gbk") for site in ("一楼", "联通", "模具", "专业")), ("臺北", "big5"), ("Köln", "windows-1252")],
)
def test_short_text_is_read_as_declared_even_if_it_is_valid_utf8(tmp_path, site, encoding):
    result = tried(tmp_path, CLEAN.replace("北京", site).encode(encoding), encoding=encoding)
    assert json.loads(result.stdout)["a"]["site"] == site


def test_a_table_is_reloaded_and_a_bad_edit_keeps_the_old_rows(sluice, client):
    broker = serve(sluice)
    table = broker.rules_folder / "limits.csv"
    table.write_text("id,limit\na,1\n")
    broker.write_rules("tables.yaml", rule_text({"limits": {"file": "limits.csv", "key": "id"}}))
    broker.ask("rules reload")
    rule = {
        "id": "r",
        "sql": "SELECT lookup('limits', clientid, 'limit') AS payload FROM \"t\"",
        "actions": [{"republish": {"topic": "limit"}}],
    }
    broker.api.post("rules", rule, 201)
    device = client(broker, "a")
    device.subscribe("limit")

    def limit() -> bytes:
        device.publish("t", b"", 1)
        return device.message().payload

    assert limit() == b"1"
    table.write_text("id,limit\na,2\n")
    wait_for(lambda: limit() == b"2")
    table.write_text("id,limit\na,3\na,4\n")
    broker.wait_for_output("limits.csv:3")
    assert limit() == b"2"


def limit_rule(file: str = "limits.csv") -> str:
    sql = "SELECT lookup('limits', clientid) AS device FROM \"t\" WHERE payload.temp > device.top"
    return rule_text({"limits": {"file": file, "key": "id"}}, r={"sql": sql})


@pytest.mark.parametrize("is_clustered", [False, True])
def test_a_retitled_column_raises_an_alarm_until_it_is_back(sluice, cluster, is_clustered):
    files = {"limits.csv": "id,top\na,1\n", "r.yaml": limit_rule()}
    broker = cluster("n1", rules=files) if is_clustered else sluice(rules=files)

    def problems() -> str:
        return " ".join(broker.ask("rules show", "r")["problems"])

    def is_reported() -> bool:
        return "rules_incomplete" in alarms(broker) and "has no column 'top'" in problems()

    wait_for(lambda: rule_ids(broker) == ["r"], 15)
    assert "rules_incomplete" not in alarms(broker)
    broker.write_rules("limits.csv", "id,Top\na,1\n")
    wait_for(is_reported)
    assert "rule_warning" in broker.ctl("rules", "show", "r", "--json").stdout
    broker.terminate()
    broker.start(60)
    wait_for(is_reported)
    assert "warning REF005" in broker.output
    broker.write_rules("limits.csv", files["limits.csv"])
    wait_for(lambda: "rules_incomplete" not in alarms(broker) and not problems())


@pytest.mark.parametrize(
    "file, content, place",
    [
        ("limits.csv", "id,top\na,1\na,2\n", "limits.csv:3:1"),
        ("limits.yaml", "- {id: a, top: 1}\n- {id: b]\n", "limits.yaml:2:9"),
        ("limits.csv", None, "r.yaml:5:12"),
        ("limits.yaml", "unreadable", "r.yaml:5:12"),
    ],
    ids=["row", "syntax", "missing", "unreadable"],
)
def test_a_broken_table_stops_a_start_and_is_named(sluice, file, content, place):
    broker = sluice(rules={"r.yaml": limit_rule(file), **({file: content} if content else {})}, run=False)
    if content == "unreadable":
        (broker.rules_folder / file).chmod(0)
    broker.launch()
    assert broker.exit_code() == 1 and "the rules are invalid; nothing was started" in broker.output
    [error] = [line for line in broker.output.splitlines() if ": error " in line]
    assert place in error and "table limits: " in error


def test_a_member_that_starts_with_a_broken_table_runs_the_committed_one(cluster):
    node = cluster("n1", rules={"limits.csv": "id,top\na,1\n", "r.yaml": limit_rule()})
    wait_for(lambda: rule_ids(node) == ["r"], 15)
    node.terminate()
    node.write_rules("limits.csv", "id,top\na,2\na,3\n")
    node.start(60)
    assert rule_ids(node) == ["r"] and "rules_not_loaded" in alarms(node)
    assert "limits.csv:3:1: error FILE003: table limits: " in node.output
    rows = node.ask("rules test", "SELECT lookup('limits', 'a', 'top') AS top FROM \"t\"")["rows"]
    assert [json.loads(row) for row in rows] == [{"top": "1"}]


def test_apply_and_export_carry_a_table(sluice, tmp_path):
    first, second = sluice(), sluice()
    assert tried(tmp_path, CLEAN.encode()).returncode == 0

    def apply(broker, path) -> None:
        run_sluice("rules", "apply", str(path), "--config", str(broker.config))

    def row(broker) -> dict:
        return json.loads(broker.ask("rules test", SQL)["rows"][0])

    apply(first, tmp_path)
    exported = tmp_path / "export/all.yaml"
    exported.parent.mkdir()
    exported.write_text(run_sluice("rules", "export", "--config", str(first.config)).stdout)
    apply(second, exported)
    first.kill()
    first.start()
    assert row(first) == row(second) == ROW
