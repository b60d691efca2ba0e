"""Unusual services are drawn as scenarios that a person could have written."""

from __future__ import annotations

import dataclasses

import pytest

import simswarm
from simswarm.hunt.raft.run import HELD, NOT_RECOVERABLE
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.moments import aimed_faults
from simswarm.hunt.swarm.operating import CALM, WINDOW, draw_scenario
from simswarm.hunt.swarm.services import FEATURES
from simswarm.hunt.swarm.settings import ENGINES, HEARTBEATS, LONG_TIMERS
from simswarm.hunt.swarm.target import HAND_WRITTEN_PERIOD, PROFILES, Swarm
from simswarm.runner.faults.dice import Dice
from simswarm.scenario.loading.load import load_data, load_scenario
from simswarm.scenario.loading.write import as_file, lock
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import Unsupported


def control_plane(**settings: object) -> Swarm:
    return Swarm(lock(load_scenario(find_scenario("control-plane"), settings)))


def test_what_is_drawn_can_be_run_and_is_over_before_it_is_calm():
    for seed in range(1, 16):
        scenario = load_scenario(as_file(draw_scenario(seed)), runnable=True)
        ends = [event.at + (event.undo_after or 0) for event in scenario.events]
        assert max(ends) == CALM == scenario.event("calm").at


def test_what_is_drawn_is_read_as_its_file_would_be():
    for seed in range(1, 16):
        data = draw_scenario(seed)
        assert load_data(data) == load_scenario(as_file(data), runnable=True)


@pytest.mark.slow
def test_hunts_of_swarms_hash_nothing_and_find_the_same():
    hunted = control_plane()
    [(_, outcome)] = hunted.outcomes([1])
    shown = run_scenario(hunted.scenario(1)).to_hunt_outcome()
    assert shown.digest
    assert outcome == dataclasses.replace(shown, digest="")


def test_many_hunts_see_every_kind_of_service_and_command():
    drawn = [draw_scenario(seed) for seed in range(300)]
    services = [one for data in drawn for one in data["stack"]["services"].values()]
    keys = {key for one in services for key in (*one, *one["deploy"])}
    assert len(keys) > len(FEATURES)
    modes = {one["deploy"].get("mode") for one in services}
    assert modes == {None, "global", "replicated-job", "global-job"}
    done = {key for data in drawn for event in data["events"] for key in event}
    assert {"docker", "scale", "drain", "label", "promote", "join", "rollback"} < done


def test_many_hunts_draw_every_setting():
    clusters = [draw_scenario(seed)["cluster"] for seed in range(100)]
    assert {one["engine"] for one in clusters} == {engine for engine, _ in ENGINES}
    assert {one["dispatcher_heartbeat"] for one in clusters} == set(HEARTBEATS)
    assert all(any(one.get("long_timers") == timers for one in clusters) for timers in LONG_TIMERS)
    assert len({one["raft"].get("snapshot_interval") for one in clusters}) > 10


def test_faults_at_chosen_moments_keep_to_the_profile():
    def kinds(profile: str) -> set[str]:
        scenario = load_data(draw_scenario(1))
        dice = (Dice(Entropy(seed)) for seed in range(60))
        drawn = [aimed_faults(one, scenario, PROFILES[profile], WINDOW) for one in dice]
        return {event.verb for events in drawn for event in events}

    assert kinds("swarm") == {"crash", "pause", "partition", "link"}
    assert kinds("network") == {"partition", "link"}
    assert kinds("calm") == set()


@pytest.mark.slow
def test_a_search_reaches_every_state_without_an_alarm():
    """It fails if a change of the generators loses a state, or makes it rare."""
    hunted = control_plane()
    missing = set(hunted.states)
    for seed, outcome in hunted.outcomes(range(1, 81)):
        assert outcome.verdict in (HELD, NOT_RECOVERABLE), (seed, outcome.message)
        if outcome.verdict == HELD:
            missing -= set(outcome.counters)
        if not missing:
            break
    assert missing == set()


def test_most_hunts_in_the_control_plane_draw_the_same_services_for_the_same_seed():
    hunted, again = control_plane(), control_plane()
    names = [hunted.scenario(seed).name for seed in range(1, HAND_WRITTEN_PERIOD + 1)]
    generated = [f"unusual-{seed}" for seed in range(2, HAND_WRITTEN_PERIOD)]
    assert names == ["control-plane", *generated, "control-plane"]
    assert hunted.scenario(3) == again.scenario(3) != hunted.scenario(4)


@pytest.mark.slow
@pytest.mark.usefixtures("swarm_mutants")
def test_a_planted_bug_is_found_among_drawn_services_and_shown_again_by_its_file():
    hunted = control_plane(**{"x-mutant": "O44"})
    seeds = (seed for seed in range(2, 60) if seed % HAND_WRITTEN_PERIOD)
    seed = next(seed for seed, outcome in hunted.outcomes(seeds) if outcome.violated)
    caught = hunted.counterexample(seed)
    assert "x-mutant: O44" in caught.text
    run = simswarm.run(caught.text)
    assert (run.verdict, run.digest) == ("fail", caught.digest)


def test_an_unknown_planted_bug_is_an_error_and_no_finding():
    with pytest.raises(Unsupported, match="no planted bug 'X1'"):
        run_scenario(load_scenario("simswarm: 1\nuntil: 1s\nx-mutant: X1"))
