"""Which files of a rule folder are read, and what is said about the others."""

from support.broker import run_sluice

RULE = 'rules:\n  r: {sql: SELECT * FROM "t", actions: [{republish: {topic: out}}]}\n'


def test_a_node_reads_any_letter_case_and_names_a_stray_extension(sluice):
    broker = sluice(rules={"a.YAML": RULE, "b.yaml.txt": RULE})
    assert broker.rule("r")["matched"] == 0
    assert "b.yaml.txt" in broker.output


def test_a_stray_extension_is_a_warning_and_a_backup_is_a_note(tmp_path):
    for name in ("a.Yml", "a.yml.bak", "README.md", ".a.yml.swp"):
        (tmp_path / name).write_text(RULE)
    done = run_sluice("rules", "check", "--strict", str(tmp_path))
    assert "1 rule in 1 file" in done.stdout
    assert [line.split(": ")[1] for line in done.stderr.splitlines()] == ["info FILE001"]
    for name in ("b.yaml.txt", "c.ymal"):
        (tmp_path / name).write_text(RULE)
    done = run_sluice("rules", "check", "--strict", str(tmp_path), check=False)
    assert done.returncode == 1
    assert "b.yaml.txt:1:1: warning FILE001" in done.stderr
    assert "c.ymal:1:1: warning FILE001" in done.stderr


def test_testing_a_folder_without_rule_files_fails_and_names_what_it_has(tmp_path):
    (tmp_path / "rules.txt").write_text(RULE)
    (tmp_path / "below").mkdir()
    (tmp_path / "below" / "a.yaml").write_text(RULE)
    for options in ([], ["--update"]):
        done = run_sluice("rules", "test", *options, str(tmp_path), check=False)
        assert done.returncode == 1
        assert all(text in done.stderr for text in ("error FILE002", "rules.txt:1:1", "below:1:1"))
