"""The files of earlier releases open whole, and show the facts that they showed then."""

from __future__ import annotations

import json
import re
import shutil
import zipfile
from contextlib import chdir
from pathlib import Path

import pytest
from packaging.version import Version

import simswarm
from simswarm.runner.results import bundle
from simswarm.scenario.loading.load import check, load_locked
from simswarm.scenario.loading.upgrades import upgrade_lock
from simswarm.swarm.base.model_version import MODEL_VERSION
from tests.paths import DATA, ROOT
from tests.stored_files import (
    RELEASES,
    call,
    observe_bundle,
    observe_files,
    order_verdicts,
    read_json,
    read_page,
    select_verdicts,
)

RELEASED = re.findall(r"^## (\d\S+) \(\d", (ROOT / "CHANGELOG.md").read_text("utf-8"), re.MULTILINE)
VERSIONS = sorted({*RELEASED, simswarm.__version__})
every_release = pytest.mark.parametrize("version", VERSIONS)
pytestmark = pytest.mark.slow


@pytest.fixture
def facts(version, tmp_path, monkeypatch):
    """Work in a copy of a release's files, and return its facts."""
    monkeypatch.chdir(shutil.copytree(RELEASES / version, tmp_path / version))
    facts = json.loads(Path("facts.json").read_text())
    if version == "0.5.0":  # Its facts lack the time of a link that also named a flow.
        (outcome,) = bundle.Bundle(Path("pause.swrun")).result["expectations"]
        facts["commands"]["pause.swrun"]["verdicts"].append(f"{outcome['failed_at']:.9f}")
    for name in facts["run"]:
        shown = facts["commands"][name]
        shown["verdicts"] = order_verdicts(shown["verdicts"])
    return facts


@every_release
def test_every_command_shows_the_facts_that_the_release_showed(facts, version):
    assert json.loads(json.dumps(observe_files())) == facts["commands"]
    for stored in (path for path in (RELEASES / version).rglob("*") if path.is_file()):
        assert stored.read_bytes() == stored.relative_to(RELEASES / version).read_bytes()


@every_release
def test_a_replay_shows_the_stored_verdicts(facts, version):
    for name, verdicts in facts["run"].items():
        code, out, _ = call(f"replay {name} --format json")
        assert select_verdicts(json.loads(out)) == verdicts
        assert code == {"pass": 0, "fail": 1, "undecided": 3}[verdicts[0]]
        assert call(f"replay {name}")[1].splitlines()[-1].split()[0] == verdicts[0].upper()


@every_release
@pytest.mark.parametrize("command", ["replay pause.swrun", "view live.swrun --out page.html"])
def test_only_a_bundle_from_before_0_6_0_is_said_to_hold_passwords(facts, version, command):
    assert ("may contain passwords" in call(command)[2]) == (Version(version) < Version("0.6.0"))


@pytest.mark.parametrize("version", ["0.4.0", "0.5.0"])
def test_a_new_run_of_a_bundle_with_passwords_is_verified_and_warned_of(version, tmp_path):
    stored = DATA / "earlier-runs" / f"{version}.swrun"
    with chdir(tmp_path):
        shutil.copy(stored, "old.swrun")
        assert call("run old.swrun")[0] == 0
        code, _, errors = call("replay last --verify")
    assert code == 0
    assert "may contain passwords" in errors


@every_release
def test_every_stored_scenario_runs_again(facts):
    for name in facts["run"]:
        assert json.loads(call(f"run {name} --format json")[1])["verdict"]


@pytest.mark.parametrize("version", ["0.1.0", "0.2.0", "0.3.0"])
def test_an_unchanged_run_is_repeated_but_keeps_its_own_verdicts(facts, version):
    assert json.loads(call("run rollback.swrun --format json")[1])["verdict"] == "undecided"
    verdicts, data = read_page("rollback.swrun --raft --between 5s..30s")
    assert verdicts == facts["commands"]["rollback.swrun"]["verdicts"]
    assert verdicts[0] == "pass"
    assert data["steps"]
    assert f"judged by simswarm {version}" in Path("page.html").read_text("utf-8")
    assert read_json("explain rollback.swrun task web.1 --at 1s")["decided"]["nodes"]


@pytest.mark.parametrize("version", ["0.1.0"])
@pytest.mark.parametrize(
    "command",
    [
        "view pause.swrun --raft",
        "replay pause.swrun --to 10s",
        "explain pause.swrun request 1",
        "replay live.swrun --to 5s",
    ],
)
def test_no_other_run_stands_in_for_what_was_never_stored(facts, command):
    code, out, err = call(command)
    assert (code, out) == (2, "")
    assert "doesn't store" in err


@pytest.mark.parametrize("version", ["0.1.0"])
@pytest.mark.parametrize(
    ("step", "name"), [("upgrade_trace", "global"), ("upgrade_lock", "refused")]
)
def test_the_facts_are_lost_without_a_migration(facts, monkeypatch, step, name):
    monkeypatch.setattr(bundle, step, lambda stored, model: stored)
    with pytest.raises(AssertionError):
        assert observe_bundle(f"{name}.swrun") == facts["commands"][f"{name}.swrun"]


def test_an_old_lock_whose_grid_sets_a_password_opens():
    lock = """simswarm: 1
cluster: {managers: 1, workers: 1}
stack: {services: {db: {image: "db:1", environment: {DB_PASSWORD: hunter2x}}}}
sweep: {grid: {stack.services.db.environment.DB_PASSWORD: [hunter2x, hunter3y]}}
"""
    assert [problem.code for problem in check(lock) if problem.is_error] == ["E172"]
    assert load_locked(upgrade_lock(lock, 36)).cluster.workers == 1


def test_a_users_scenario_is_not_migrated():
    problems = check(RELEASES / "inputs/refused.yaml")
    assert {problem.code for problem in problems} >= {"E102", "E105", "E125"}


@pytest.mark.parametrize("version", ["0.1.0", "0.2.0", "0.3.0"])
def test_an_unfinished_sweep_names_the_release_that_can_finish_it(facts, version):
    Path("sweep/runs.csv").unlink()
    shutil.copy(RELEASES / "inputs/sweep.yaml", ".")
    for command in ("sweep sweep.yaml --out sweep", "plot sweep"):
        code, _, err = call(command)
        assert code == 2
        assert f"simswarm {version}" in err


@pytest.mark.parametrize("version", ["0.3.0"])
@pytest.mark.parametrize(
    ("part", "old", "new"),
    [
        ("meta.json", '"format": 1', '"format": 2'),
        ("scenario.lock.yaml", "simswarm: 1", "simswarm: 2"),
        ("scenario.lock.yaml", "crash:", "explode:"),
    ],
)
def test_a_file_of_a_newer_release_is_refused_with_its_version(facts, part, old, new):
    with zipfile.ZipFile("global.swrun") as source, zipfile.ZipFile("new.swrun", "w") as target:
        parts = {name: source.read(name) for name in source.namelist()}
        parts["meta.json"] = parts["meta.json"].replace(b'"0.3.0"', b'"9.1.0"')
        parts[part] = parts[part].replace(old.encode(), new.encode())
        for name, content in parts.items():
            target.writestr(name, content)
    for command in ("view {}", "replay {}", "run {}", "explain {} task web.w1", "shrink {}"):
        code, _, err = call(command.format("new.swrun"))
        assert code == 2
        assert "open it with simswarm 9.1.0" in " ".join(err.split())


def test_the_bundle_of_a_built_in_scenario_has_no_path_of_the_installation(tmp_path):
    with zipfile.ZipFile(simswarm.run("leader-crash").save(tmp_path / "a.swrun")) as archive:
        assert not any(str(ROOT).encode() in archive.read(name) for name in archive.namelist())


@every_release
@pytest.mark.parametrize("above", ["---\n", "# Keep this as a test.\n\n"])
def test_no_comment_changes_the_run_of_a_counterexample(facts, above):
    stored = Path("swarm-counterexample.yaml")
    Path("edited.yaml").write_text(above + stored.read_text())
    first, second = simswarm.run(stored), simswarm.run("edited.yaml")
    assert first.verdict == second.verdict == "fail"
    assert first.digest == second.digest


def test_a_new_counterexample_states_its_version_in_a_key(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(RELEASES / "inputs", tmp_path / "inputs"))
    for command in ("hunt hunted.yaml --shrink-for 1s", "hunt --mutant E01"):
        path = Path(json.loads(call(f"{command} --jobs 1 --format json")[1])["file"])
        text = path.read_text()
        assert f"\nx-model-version: {MODEL_VERSION}\n" in text
        digest = simswarm.run(path).digest
        path.write_text("# Found by simswarm 0.3.0 at seed 1\n" + re.sub("(?m)^#.*\n", "", text))
        assert simswarm.run(path).digest == digest


def test_a_repeated_hunt_keeps_a_counterexample_that_was_edited(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def hunt():
        return Path(json.loads(call("hunt --mutant E01 --jobs 1 --format json")[1])["file"])

    first = hunt()
    assert hunt() == first
    assert list(first.parent.glob("*.yaml")) == [first]
    edited = first.read_text() + "# my note\n"
    first.write_text(edited)
    assert simswarm.run(hunt()).verdict == "fail"
    assert first.read_text() == edited
