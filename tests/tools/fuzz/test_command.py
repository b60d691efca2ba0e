"""`python -m tools.fuzz` searches, shrinks and replays, and its fixed scenario is pinned."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.hunt.search import Chunk, Search, run_chunk
from simswarm.swarm.gossip.discovery import ServiceDiscovery
from tests.digests import format_story
from tests.oracles.operations.cluster import NO_QUORUM, ManagersCatchUp
from tests.oracles.runner import run_checked
from tools.fuzz.__main__ import main
from tools.fuzz.target import SCENARIO

pytestmark = pytest.mark.slow

DIGEST = "sha256:c78a4181a56371af820a89dcffdc3c9e595f1bfdb83ef613108895284df0266b"
STORY = Path(__file__).with_name("control-plane.txt")
SMALL = """\
simswarm: 1
name: small
cluster: {managers: 3, workers: 1}
stack: {services: {web: {image: "web:1"}}}
events: [{at: 5s, update: {service: web, image: "web:2"}}]
until: 15s
"""


@pytest.fixture
def small_scenario(monkeypatch):
    """Replace the fixed scenario, which seed 1 runs, with a much shorter one."""
    monkeypatch.setattr("tools.fuzz.target.SCENARIO", SMALL)


@pytest.fixture
def fuzz_here(monkeypatch, tmp_path):
    """Return a function that fuzzes one seed in this process, so that patches apply."""

    def run_first_seed(search: Search, *_: object) -> None:
        chunk = Chunk(search.target, search.first, 1)
        search.done.add(chunk, run_chunk(chunk))

    monkeypatch.setattr(Search, "run", run_first_seed)
    options = ["--profile", "no-faults", "--shrink-for", "0", "-j", "1"]
    return lambda seed: main([*options, "--seeds", f"{seed}..{seed}", "--out", str(tmp_path)])


def test_the_hand_written_scenario_keeps_its_digest_its_story_and_an_alias_that_runs(monkeypatch):
    """If a new model version changes digest and story, copy them from this test's failure."""
    added, add = [], ServiceDiscovery.add

    def noting(*args, **kwargs):
        added.append(repr(args))
        return add(*args, **kwargs)

    monkeypatch.setattr(ServiceDiscovery, "add", noting)
    run = run_checked(SCENARIO, commands_are_valid=True)
    assert (run.verdict, run.digest) == ("pass", DIGEST)
    assert format_story(run._story_lines()) == STORY.read_text(encoding="utf-8")
    assert any("shop" in arguments for arguments in added)


def test_a_search_of_the_correct_code_passes(fuzz_here):
    assert fuzz_here(seed=2) == 0


@pytest.mark.usefixtures("small_scenario")
def test_a_search_that_evaluated_no_final_state_is_undecided(fuzz_here, capsys, monkeypatch):
    monkeypatch.setattr(ManagersCatchUp, "find_obstacle", lambda _: NO_QUORUM)
    assert fuzz_here(seed=1) == 3
    assert "not recoverable: 1" in capsys.readouterr().out


@pytest.mark.usefixtures("small_scenario")
def test_an_exception_in_a_check_fails_the_search(fuzz_here, capsys, monkeypatch):
    monkeypatch.setattr(ManagersCatchUp, "find_obstacle", lambda _: 1 / 0)
    assert fuzz_here(seed=1) == 1
    assert f"simswarm can check that {ManagersCatchUp.rule}" in capsys.readouterr().out


@pytest.mark.usefixtures("small_scenario")
def test_workers_find_a_planted_bug_and_its_file_replays(tmp_path, capsys):
    assert (
        main(["--mutant", "O28", "--seeds", "1", "--shrink-for", "0", "--out", str(tmp_path)]) == 1
    )
    assert main(["--replay", str(tmp_path / "control-plane-1.yaml")]) == 1
    assert "violated: updates respect parallelism and order" in capsys.readouterr().out
