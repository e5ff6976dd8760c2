"""Rules outlive the machine and the folder that had their files."""

import json
import shutil
import subprocess
from pathlib import Path

from support import doctor
from support.broker import Sluice, run_sluice
from support.cluster import alarms, cores, join, rule_ids
from support.rule_texts import republish_rule
from support.waiting import wait_for

TABLE = "version: 1\ntables:\n  limits: {file: data/limits.csv, key: id}\n"
ROWS = "id,top\na,1\n"


def export(node: Sluice, folder: Path, *options: str) -> subprocess.CompletedProcess:
    return run_sluice("rules", "export", "--config", str(node.config), "--to", str(folder), "--json", *options,
                      check=False, env=node.environment)


def results(answer: subprocess.CompletedProcess) -> dict[str, str]:
    return {Path(file["path"]).name: file["result"] for file in json.loads(answer.stdout)}


def add_table(node: Sluice) -> None:
    (node.rules_folder / "data").mkdir()
    (node.rules_folder / "data/limits.csv").write_text(ROWS)
    node.write_rules("table.yaml", TABLE)


def wait_for_rules(node: Sluice, *ids: str) -> None:
    wait_for(lambda: rule_ids(node) == sorted(ids), 30, lambda: f"{ids}, not {rule_ids(node)}:\n{node.output}")


def site(**targets: str) -> str:
    """One file with a rule for each name, and a variable that they use."""
    rules = (f'  {name}:\n    sql: SELECT * FROM "{name}"\n'
             f'    actions: [{{function: republish, args: {{topic: "${{var:site}}/{target}"}}}}]\n'
             for name, target in targets.items())
    return "version: 1\nvars:\n  site: north\nrules:\n" + "".join(rules)


def swap_folder(node: Sluice, files: dict[str, str]) -> None:
    """Restarts the node with another folder in the place of its own."""
    node.terminate()
    new = node.folder / "new"
    new.mkdir()
    for name, text in files.items():
        (new / name).write_text(text)
    shutil.rmtree(node.rules_folder)
    new.rename(node.rules_folder)
    node.start()


def wait_for_removal_warning(node: Sluice, ids: str) -> None:
    wait_for(lambda: any("Rules were removed" in line and ids in line for line in node.output.splitlines()),
             20, lambda: node.output)


def test_a_replaced_owner_keeps_the_rules_and_gets_their_files_back(cluster):
    [core] = cores(cluster, "n1")
    owner = cluster("r2", role="replicant")
    join(owner, core)
    add_table(owner)
    newer = republish_rule("edited", "a", "new")
    owner.write_rules("edited.yaml", newer)
    owner.write_rules("lost.yaml", republish_rule("lost", "b", "c"))
    wait_for_rules(core, "edited", "lost")

    owner.terminate()
    shutil.rmtree(owner.data)
    shutil.rmtree(owner.rules_folder)
    owner.rules_folder.mkdir()
    owner.write_rules("edited.yaml", republish_rule("edited", "a", "stale"))
    owner.start()
    join(owner, core)
    owner.write_rules("added.yaml", republish_rule("added", "d", "e"))
    wait_for_rules(core, "added", "edited", "lost")
    wait_for(lambda: "rules_drift" in alarms(owner))

    refused = export(owner, owner.rules_folder)
    assert refused.returncode == 5, refused.stderr
    assert results(refused) == {"edited.yaml": "differs", "lost.yaml": "written", "limits.csv": "written",
                                "table.yaml": "written", "added.yaml": "unchanged"}
    assert results(export(owner, owner.rules_folder, "--overwrite"))["edited.yaml"] == "replaced"
    assert (owner.rules_folder / "edited.yaml").read_text() == newer
    assert (owner.rules_folder / "data/limits.csv").read_text() == ROWS
    wait_for(lambda: not alarms(owner), 20, lambda: str(alarms(owner)))
    assert "lost files" not in run_sluice("rules", "export", "--config", str(core.config), env=core.environment).stdout

    owner.terminate()
    (owner.rules_folder / "lost.yaml").unlink()
    owner.start()
    wait_for_rules(core, "added", "edited")


def test_a_member_without_its_folder_deletes_nothing(cluster):
    node = cluster("n1", rules={"a.yaml": republish_rule("a", "a", "b"), "b.yaml": republish_rule("b", "c", "d")})
    wait_for_rules(node, "a", "b")
    node.terminate()
    unmounted = node.rules_folder.rename(node.folder / "unmounted")
    node.rules_folder.mkdir()
    node.start()
    node.wait_for_output("This node lacks rule files", 20)
    node.ctl("rules", "reload")
    assert rule_ids(node) == ["a", "b"]

    node.terminate()
    unmounted.rename(node.rules_folder)
    node.start()
    node.ctl("rules", "reload")
    # A version without the record has used this data directory.
    node.terminate()
    (node.data / "rule-files").unlink()
    (node.rules_folder / "a.yaml").unlink()
    node.start()
    wait_for_rules(node, "b")


def test_a_standalone_node_starts_with_its_last_valid_rules(sluice):
    node = sluice(rules={"a.yaml": republish_rule("a", "a", "b")})
    add_table(node)
    node.ctl("rules", "reload")
    node.terminate()
    assert (node.data / "last-rules").stat().st_mode & 0o777 == 0o600
    node.write_rules("a.yaml", "rules: {a: {sql: SELEC}}\n")
    node.start()
    assert rule_ids(node) == ["a"] and "rules_not_loaded" in alarms(node)

    node.terminate()
    shutil.rmtree(node.rules_folder)
    node.start()
    assert rule_ids(node) == ["a"] and "rules_not_loaded" in alarms(node)
    assert doctor.examine(node)["checks"]["rules"] != "passed"
    assert set(results(export(node, node.rules_folder))) == {"a.yaml", "table.yaml", "limits.csv"}
    wait_for(lambda: not alarms(node), 20, lambda: node.output)

    node.terminate()
    node.write_rules("a.yaml", "rules: {a: {sql: SELEC}}\n")
    (node.data / "last-rules").write_bytes((node.data / "last-rules").read_bytes()[:-1])
    node.launch()
    assert node.exit_code() == 1 and "is damaged" in node.output and "nothing was started" in node.output


def test_an_export_has_only_the_active_objects_of_a_lost_file(cluster, tmp_path):
    node = cluster("n1", rules={"site.yaml": site(a="old", b="old", c="old")})
    wait_for_rules(node, "a", "b", "c")
    swap_folder(node, {})
    node.wait_for_output("This node lacks rule files", 20)
    node.write_rules("site.yaml", site(a="old", b="old"))
    node.ctl("rules", "reload")
    node.write_rules("site.yaml", site(a="new"))
    wait_for_rules(node, "a", "c")

    assert results(export(node, tmp_path / "empty")) == {"site.yaml": "written", "site-2.yaml": "written"}
    restored = export(node, node.rules_folder, "--overwrite")
    assert results(restored) == {"site.yaml": "unchanged", "site-2.yaml": "written"}
    assert (node.rules_folder / "site-2.yaml").read_text() == site(c="old").replace("  site: north\n", "")
    node.ctl("rules", "reload")
    assert rule_ids(node) == ["a", "c"] and not alarms(node)
    (node.rules_folder / "site-2.yaml").unlink()
    wait_for_rules(node, "a")
    wait_for_removal_warning(node, "rules.removed=c")


def test_an_old_file_that_reaches_a_new_folder_is_held_back(cluster):
    old, new = republish_rule("f", "a", "old"), republish_rule("f", "a", "new")
    deleted = republish_rule("gone", "b", "c")
    node = cluster("n1", rules={"f.yaml": old, "gone.yaml": deleted})
    wait_for_rules(node, "f", "gone")
    node.write_rules("f.yaml", new)
    (node.rules_folder / "gone.yaml").unlink()
    wait_for_rules(node, "f")
    swap_folder(node, {"sample.yaml": republish_rule("sample", "d", "e")})
    wait_for_rules(node, "f", "sample")

    node.write_rules("f.yaml", old)
    node.write_rules("gone.yaml", deleted)
    node.write_rules("added.yaml", republish_rule("added", "g", "h"))
    wait_for_rules(node, "added", "f", "sample")
    wait_for(lambda: "rules_drift" in alarms(node))
    (node.rules_folder / "gone.yaml").unlink()
    assert results(export(node, node.rules_folder, "--overwrite"))["f.yaml"] == "replaced"
    assert (node.rules_folder / "f.yaml").read_text() == new
    wait_for(lambda: not alarms(node), 20, lambda: node.output)

    # The node has had the file, so this is an edit.
    node.write_rules("f.yaml", old + deleted.replace("version: 1", "---"))
    wait_for_rules(node, "added", "f", "gone", "sample")
    assert not alarms(node)


def test_a_standalone_node_tells_another_folder_from_a_deployment(sluice):
    a, b, sample = (republish_rule(name, name, "out") for name in ("a", "b", "sample"))
    node = sluice(rules={"a.yaml": a, "b.yaml": b})
    swap_folder(node, {"sample.yaml": sample})
    assert rule_ids(node) == ["a", "b"] and "rules_not_loaded" in alarms(node)

    swap_folder(node, {"renamed.yaml": a, "b.yaml": ""})
    assert rule_ids(node) == ["a"] and not alarms(node)
    wait_for_removal_warning(node, "rules.removed=b")
    swap_folder(node, {"again.yaml": a, "c.yaml": b})
    assert rule_ids(node) == ["a", "b"] and not alarms(node)

    swap_folder(node, {"sample.yaml": sample})
    node.ctl("rules", "reload")
    assert rule_ids(node) == ["sample"] and not alarms(node)
    wait_for_removal_warning(node, "a,b")
