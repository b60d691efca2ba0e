"""A journal that comes with a cloned project is not trusted: its runs didn't happen here."""

import shutil
from pathlib import Path

import pytest

from simswarm.cli.app import run

SCENARIO = """simswarm: 1
cluster: {managers: 1, workers: 0}
until: 1s
expect: [{always: "1 > 2"}]
"""
SWEEP = ("sweep", "f.yaml", "--seeds", "1..1", "--jobs", "1")
HUNT = ("hunt", "--seeds", "1..1", "--jobs", "1")


@pytest.fixture
def project(tmp_path, monkeypatch):
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "f.yaml").write_text(SCENARIO)
    monkeypatch.chdir(folder)
    return folder


@pytest.mark.slow
def test_a_sweep_resumes_in_a_renamed_project_but_not_in_a_copy(project, monkeypatch, capsys):
    assert run(SWEEP) == 1
    (journal,) = Path(".simswarm").rglob("journal.ndjson")
    journal.write_text(journal.read_text().replace('"fail"', '"pass"'))
    monkeypatch.chdir(project.rename(project.with_name("renamed")))
    assert run(SWEEP) == 0
    monkeypatch.chdir(shutil.copytree(Path.cwd(), project))
    assert run(SWEEP) == 2
    assert f"--out {journal.parent}" in capsys.readouterr().err
    journal.with_suffix(".origin").unlink()
    assert run(SWEEP) == 2
    assert run((*SWEEP, "--out", str(journal.parent))) == 0
    journal.unlink()
    assert run(SWEEP) == 1


@pytest.mark.slow
def test_a_hunt_refuses_a_copied_journal(project, monkeypatch, capsys):
    assert run(HUNT) == 0
    monkeypatch.chdir(shutil.copytree(project, project.with_name("copy")))
    assert run(HUNT) == 2
    assert "--out .simswarm/hunts " in capsys.readouterr().err
    assert run((*HUNT, "--out", ".simswarm/hunts")) == 0
    assert run((*HUNT, "--fresh")) == 0
    assert run(HUNT) == 0
