"""`python -m tools.fuzz` searches, shrinks and replays, and its hand-written scenario is pinned."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.hunt.search import Chunk, Search, run_chunk
from tests.digests import format_story
from tests.oracles.operations.cluster import NO_QUORUM, ManagersCatchUp
from tests.oracles.runner import run_checked
from tools.fuzz.__main__ import main
from tools.fuzz.target import SCENARIO

pytestmark = pytest.mark.slow

DIGEST = "sha256:2581fb2376a608cd12a8e9fb98ad7ed96f543bcf1cf1f4245a58cf8afa7a9d18"
STORY = Path(__file__).with_name("control-plane.txt")


@pytest.fixture
def fuzz_here(monkeypatch, tmp_path):
    """Return a function that fuzzes seed 2 in this process, so that patches apply."""

    def run_first_seed(search: Search, *_: object) -> None:
        chunk = Chunk(search.target, search.first, 1)
        search.done.add(chunk, run_chunk(chunk))

    monkeypatch.setattr(Search, "run", run_first_seed)
    options = ["--seeds", "2..2", "--profile", "no-faults", "--shrink-for", "0", "-j", "1"]
    return lambda: main([*options, "--out", str(tmp_path)])


def test_the_hand_written_scenario_keeps_its_digest_and_story():
    """If a new model version changes them, copy the new values from this test's failure."""
    run = run_checked(SCENARIO, commands_are_valid=True)
    assert (run.verdict, run.digest) == ("pass", DIGEST)
    assert format_story(run._story_lines()) == STORY.read_text(encoding="utf-8")


def test_a_search_of_the_correct_code_passes(fuzz_here):
    assert fuzz_here() == 0


def test_a_search_that_evaluated_no_final_state_is_undecided(fuzz_here, capsys, monkeypatch):
    monkeypatch.setattr(ManagersCatchUp, "find_obstacle", lambda _: NO_QUORUM)
    assert fuzz_here() == 3
    assert "not recoverable: 1" in capsys.readouterr().out


def test_an_exception_in_a_check_fails_the_search(fuzz_here, capsys, monkeypatch):
    monkeypatch.setattr(ManagersCatchUp, "find_obstacle", lambda _: 1 / 0)
    assert fuzz_here() == 1
    assert f"simswarm can check that {ManagersCatchUp.rule}" in capsys.readouterr().out


def test_workers_find_a_planted_bug_and_its_file_replays(tmp_path, capsys):
    assert (
        main(["--mutant", "O28", "--seeds", "1", "--shrink-for", "0", "--out", str(tmp_path)]) == 1
    )
    assert main(["--replay", str(tmp_path / "control-plane-1.yaml")]) == 1
    assert "violated: updates respect parallelism and order" in capsys.readouterr().out
