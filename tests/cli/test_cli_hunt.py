"""End-to-end tests of the `simswarm hunt` command."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.hunt.mutants import MUTANTS
from simswarm.hunt.search import Chunk, Search, run_chunk
from simswarm.hunt.target import ManagersTarget


@pytest.fixture(autouse=True)
def _own_folder(tmp_path, monkeypatch):
    """Keep the journals of earlier test runs out of the default folder."""
    monkeypatch.chdir(tmp_path)


def answer(capsys, *words: str) -> tuple[int, dict]:
    code = run(["hunt", *words, "--format", "json", "-q"])
    return code, json.loads(capsys.readouterr().out)


def test_a_hunt_of_the_correct_code_passes(capsys):
    code, said = answer(capsys, "--profile", "no-faults", "--seeds", "3..5", "-j", "1")
    assert code == 0
    assert (said["verdict"], said["runs"], said["next_seed"]) == ("passed", 3, 6)


SMALL = "simswarm: 1\ncluster: {managers: 1, workers: 1}\nuntil: 5s\nexpect: [{at_end: 'true'}]\n"


def hunt_here(capsys, monkeypatch, text: str) -> tuple[int, dict]:
    """Hunt one seed of a scenario in this process, so that patches apply."""
    monkeypatch.setattr(Search, "run", lambda search, *_: run_seeds(search, 1))
    Path("small.yaml").write_text(text)
    return answer(
        capsys, "small.yaml", "--profile", "no-faults", "--seeds", "1", "--shrink-for", "1ms"
    )


def run_seeds(search: Search, count: int) -> None:
    chunk = Chunk(search.target, search.first, count)
    search.done.add(chunk, run_chunk(chunk))


@pytest.mark.slow
def test_a_planted_bug_is_found_saved_and_replayed(capsys, tmp_path):
    code, said = answer(capsys, "--mutant", "e05", "-j", "1", "--out", str(tmp_path))
    assert code == 1
    assert said["verdict"] == "violated"
    assert said["faults_left"] <= said["faults_drawn"]
    code = run(["run", said["file"], "--out", str(tmp_path), "--format", "json", "-q"])
    again = json.loads(capsys.readouterr().out)
    assert code == 1
    assert again["hunt"]["as_recorded"]
    assert (again["digest"], again["hunt"]["invariant"]) == (said["digest"], said["invariant"])


FILE = (
    "simswarm: 1\n"
    "cluster: {managers: 3, workers: 0, network: perfect, raft: {tick: 50ms, election_tick: 4}}\n"
    "events:\n- {at: 500ms, crash: leader, for: 200ms}\n"
    "x-hunt: {violated: ''}\n"
)


@pytest.fixture
def file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    path = tmp_path / "x.yaml"
    path.write_text(FILE)
    return str(path)


@pytest.mark.slow
def test_a_hunts_file_runs_like_any_scenario_and_tells_its_story(capsys, file):
    assert run(["run", file, "--verify"]) == 0
    out = capsys.readouterr().out
    assert "PASS" in out
    assert re.search(r"0.500s  m\d loses power", out)
    assert out.count("is leader") >= 2
    assert "identical in a second process" in out


def test_a_hunts_file_is_checked_with_its_own_rules(capsys, file, tmp_path):
    assert run(["check", file]) == 0
    bad = tmp_path / "bad.yaml"
    bad.write_text(FILE + "expect: [{at_end: 'true'}]\n")
    assert run(["check", str(bad)]) == 2
    assert "a managers-only hunt doesn't support 'expect'" in capsys.readouterr().out


def test_a_hunts_bundle_replays_and_is_compared(capsys, file):
    assert run(["run", file, "--set", "x-hunt.mutant=D03", "--seed", "3", "-q"]) == 1
    capsys.readouterr()
    assert run(["replay", "last"]) == 1
    assert run(["replay", "last", "--verify"]) == 0
    assert "identical" in capsys.readouterr().out


def test_a_hunts_bundle_is_refused_where_a_swarm_is_needed(capsys, file):
    assert run(["run", file, "-q"]) == 0
    for words in (
        ["replay", "last", "--to", "1s"],
        ["explain", "last", "task", "web.1"],
        ["validate", "leader-crash", "--bundle", "last"],
    ):
        capsys.readouterr()
        assert run(words) == 2, words
        assert "hunt" in capsys.readouterr().err, words


WITH_BUG = """simswarm: 1
cluster: {managers: 3, workers: 0}
events: [{at: 1s, crash: leader, for: 1s}]
until: 30s
x-mutant: D03
"""


@pytest.mark.parametrize("command", ["sweep", "serve", "live check"])
def test_commands_that_plant_no_bug_refuse_a_file_with_one(command, file, capsys):
    Path(file).write_text(WITH_BUG)
    assert run([*command.split(), file]) == 2
    assert "x-mutant" in capsys.readouterr().err


@pytest.mark.slow
def test_a_second_process_and_a_replay_plant_the_bug_too(file, capsys):
    Path(file).write_text(WITH_BUG)
    assert run(["run", file, "--verify", "--format", "json"]) == 1
    digest = json.loads(capsys.readouterr().out)["digest"]
    assert run(["replay", "last", "--to", "30s", "--format", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["digest"] == digest


def test_a_hunt_without_a_majority_of_disks_is_undecided(capsys, file):
    path = Path(file)
    path.write_text(FILE.replace("crash: leader, for: 200ms", "crash: {target: all, lose: disk}"))
    assert run(["run", file]) == 3
    assert "not recoverable" in capsys.readouterr().out


@pytest.mark.parametrize(
    "words",
    [
        ["run", "--until", "3s"],
        ["run", "--fork-at", "1s", "--with", "crash: m1"],
        ["sweep"],
        ["serve"],
        ["hunt"],
        ["live", "check"],
    ],
)
def test_flags_and_commands_without_meaning_for_a_hunt_are_refused(words, file, capsys):
    place = 2 if words[0] == "live" else 1
    assert run([*words[:place], file, *words[place:]]) == 2
    assert "hunt" in capsys.readouterr().err


@pytest.mark.slow
def test_a_finding_is_reported_with_its_necessary_faults(capsys, tmp_path):
    assert run(["hunt", "--mutant", "D01", "-j", "1", "--out", str(tmp_path)]) == 1
    out = capsys.readouterr().out
    assert "FAIL" in out
    assert "  necessary      {at: " in out
    path = next(tmp_path.glob("d01-swarm-*.yaml"))
    assert "Every fault and event is necessary" in path.read_text()
    assert run(["check", str(path)]) == 0


@pytest.mark.slow
def test_a_hunt_that_was_stopped_continues_with_the_same_command(capsys, tmp_path):
    words = ["--profile", "no-faults", "--seeds", "1..40", "-j", "1", "--out", str(tmp_path)]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Search, "run", stopped_after(10))
        code, said = answer(capsys, *words)
    assert (code, said["verdict"], said["runs"], said["next_seed"]) == (130, "interrupted", 10, 11)
    code, said = answer(capsys, *words)
    assert (code, said["verdict"], said["runs"]) == (0, "passed", 40)


def stopped_after(seeds: int):
    def run(self, workers, count, on_totals=None):
        run_seeds(self, seeds)
        raise KeyboardInterrupt

    return run


@pytest.mark.slow
def test_no_finding_is_lost_when_shrinking_is_interrupted(capsys, tmp_path):
    words = ["--mutant", "D01", "-j", "1", "--out", str(tmp_path)]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ManagersTarget, "shrink", stopped)
        assert run(["hunt", *words]) == 130
    assert "repeat the same command to resume" in capsys.readouterr().out
    path = next(tmp_path.glob("d01-swarm-*.yaml"))
    assert run(["run", str(path), "--out", str(tmp_path), "-q"]) == 1
    capsys.readouterr()
    code, said = answer(capsys, *words)
    assert (code, said["file"]) == (1, str(path))


def stopped(self, seed, on_text=None):
    raise KeyboardInterrupt


def test_a_seed_that_fails_only_in_another_process_is_nondeterministic(capsys, tmp_path):
    def elsewhere(self, workers, count, on_totals=None):
        self.done.totals.failed.append((3, "made up", "on a worker"))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Search, "run", elsewhere)
        code, said = answer(capsys, "--profile", "no-faults", "-j", "1", "--out", str(tmp_path))
    assert code == said["exit_code"] == 5
    assert "seed 3 failed in a worker process, but passed when rerun" in said["error"]


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signals_end_a_hunt_of_real_processes_and_lose_nothing(number, tmp_path):
    words = [sys.executable, "-m", "simswarm", "hunt", "--budget", "10m", "-j", "2"]
    hunt = subprocess.Popen(
        [*words, "--out", str(tmp_path), "--format", "json", "-q"],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    )  # fmt: skip
    journals: list[Path] = []
    while hunt.poll() is None and lines_of(journals) < 1:
        time.sleep(0.1)
        journals = list(tmp_path.glob("*/*.ndjson"))
    hunt.send_signal(number)
    out, _ = hunt.communicate(timeout=60)
    said = json.loads(out)
    assert hunt.returncode == 130
    assert said["verdict"] == "interrupted"
    assert said["runs"] >= 10 * lines_of(journals) > 0


def lines_of(journals: list[Path]) -> int:
    return sum(len(path.read_text().splitlines()) - 1 for path in journals)


def test_all_mutants_are_listed(capsys):
    assert run(["hunt", "--mutant", "list"]) == 0
    rows = [line.split("  ", 1) for line in capsys.readouterr().out.splitlines()]
    assert [name.strip() for name, _ in rows] == list(MUTANTS)


@pytest.mark.parametrize(
    "words",
    [
        ["x.yaml"],
        ["leader-crash", "--mutant", "E05"],
        ["leader-crash", "--between", "2m..20s"],
        ["leader-crash", "--profile", "gentle"],
        ["--between", "20s..2m"],
        ["leader-crash", "--set", "until=90s", "--between", "2m..5m"],
        ["--no-quorum"],
        ["--scheduler", "tcp://127.0.0.1:1"],
        ["--profile", "gentle"],
        ["--mutant", "X1"],
        ["--seeds", "9..3"],
        ["--seeds", "many"],
        ["--budget", "10"],
        ["--executor", "dask"],
    ],
)
def test_an_unsupported_hunt_is_refused(words, capsys):
    assert run(["hunt", *words]) == 2
    assert "error" in capsys.readouterr().err


@pytest.mark.usefixtures("swarm_mutants")
@pytest.mark.parametrize("file", [[], ["leader-crash"]])
def test_only_bugs_of_consensus_can_be_planted(file, capsys):
    assert run(["hunt", *file, "--mutant", "O17"]) == 2
    assert "a planted consensus bug, found 'O17'" in capsys.readouterr().err


def test_a_misspelt_value_gets_the_nearest_match_as_a_hint(capsys):
    assert run(["hunt", "--profile", "swrm"]) == 2
    assert "did you mean 'swarm'" in capsys.readouterr().err
    assert run(["hunt", "--mutant", "E057"]) == 2
    assert "did you mean 'E05'" in capsys.readouterr().err


def test_help_names_every_profile(capsys):
    from simswarm.hunt.raft.draw import PROFILES
    from simswarm.hunt.swarm.target import PROFILES as SWARM_PROFILES

    assert run(["hunt", "--help"]) == 0
    words = capsys.readouterr().out.replace("│", " ").replace(",", " ").replace(";", " ").split()
    assert {*PROFILES, *SWARM_PROFILES} <= set(words)


@pytest.mark.slow
def test_a_counterexample_comes_with_its_steps_and_a_page(capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert run(["hunt", "--mutant", "D01", "--jobs", "1"]) == 1
    out = capsys.readouterr().out
    (page,) = tmp_path.rglob("*.html")
    assert "=> becomes leader" in out
    assert page.name in out
    assert "RequestVote" in page.read_text()
