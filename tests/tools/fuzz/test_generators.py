"""Unusual services are generated as scenarios that a user could have written."""

from __future__ import annotations

import dataclasses

import pytest

from simswarm.hunt.raft.run import NOT_RECOVERABLE, PASSED
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.target import PROFILES
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.loading.load import load_data, load_scenario
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import Unsupported
from tests.oracles.runner import run_checked
from tools.fuzz.moments import draw_targeted_faults
from tools.fuzz.operating import QUIESCENCE_TIME, WINDOW, draw_scenario
from tools.fuzz.services import FEATURES
from tools.fuzz.settings import ENGINES, HEARTBEATS, LONG_TIMERS
from tools.fuzz.target import HAND_WRITTEN_PERIOD, add_outcome_checks, build_target


@pytest.mark.slow
def test_generated_scenarios_run_and_their_faults_end_before_the_fault_free_period():
    for seed in range(1, 16):
        scenario = load_scenario(format_scenario_data(draw_scenario(seed)), runnable=True)
        ends = [event.at + (event.undo_after or 0) for event in scenario.events]
        assert max(ends) == QUIESCENCE_TIME == scenario.event("calm").at


@pytest.mark.slow
def test_a_generated_scenario_loads_like_its_file():
    for seed in range(1, 16):
        data = draw_scenario(seed)
        assert load_data(data) == load_scenario(format_scenario_data(data), runnable=True)


@pytest.mark.slow
def test_hunts_of_swarms_hash_nothing_and_find_the_same():
    hunted = build_target()
    [(_, outcome)] = hunted.run_seeds([3])
    shown = add_outcome_checks(hunted.play(hunted.scenario(3)))
    assert shown.digest
    assert outcome == dataclasses.replace(shown, digest="")


def test_many_hunts_see_every_kind_of_service_and_command():
    drawn = [draw_scenario(seed) for seed in range(300)]
    services = [service for data in drawn for service in data["stack"]["services"].values()]
    keys = {key for service in services for key in (*service, *service["deploy"])}
    assert len(keys) > len(FEATURES)
    modes = {service["deploy"].get("mode") for service in services}
    assert modes == {None, "global", "replicated-job", "global-job"}
    done = {key for data in drawn for event in data["events"] for key in event}
    assert {"docker", "scale", "drain", "label", "promote", "join", "rollback"} < done


def test_many_hunts_draw_every_setting():
    clusters = [draw_scenario(seed)["cluster"] for seed in range(100)]
    assert {cluster["engine"] for cluster in clusters} == {engine for engine, _ in ENGINES}
    assert {cluster["dispatcher_heartbeat"] for cluster in clusters} == set(HEARTBEATS)
    assert all(
        any(cluster.get("long_timers") == timers for cluster in clusters) for timers in LONG_TIMERS
    )
    assert len({cluster["raft"].get("snapshot_interval") for cluster in clusters}) > 10


def test_faults_at_chosen_moments_keep_to_the_profile():
    def kinds(profile: str) -> set[str]:
        scenario = load_data(draw_scenario(1))
        dice = (RandomStream(Entropy(seed)) for seed in range(60))
        drawn = [draw_targeted_faults(one, scenario, PROFILES[profile], WINDOW) for one in dice]
        return {event.verb for events in drawn for event in events}

    assert kinds("swarm") == {"crash", "pause", "partition", "link"}
    assert kinds("network") == {"partition", "link"}
    assert kinds("no-faults") == set()


@pytest.mark.soak
def test_a_search_reaches_every_state_without_an_alarm():
    """It fails if a change of the generators loses a state, or makes it rare."""
    hunted = build_target()
    missing = set(hunted.states)
    for seed, outcome in hunted.run_seeds(range(1, 81)):
        assert outcome.verdict in (PASSED, NOT_RECOVERABLE), (seed, outcome.message)
        if outcome.verdict == PASSED:
            missing -= set(outcome.counters)
        if not missing:
            break
    assert missing == set()


def test_most_hunts_in_the_control_plane_draw_the_same_services_for_the_same_seed():
    hunted, again = build_target(), build_target()
    names = [hunted.scenario(seed).name for seed in range(1, HAND_WRITTEN_PERIOD + 1)]
    generated = [f"unusual-{seed}" for seed in range(2, HAND_WRITTEN_PERIOD)]
    assert names == ["control-plane", *generated, "control-plane"]
    assert hunted.scenario(3) == again.scenario(3) != hunted.scenario(4)


@pytest.mark.slow
@pytest.mark.usefixtures("swarm_mutants")
def test_a_planted_bug_is_found_among_drawn_services_and_shown_again_by_its_file():
    hunted = build_target("O44")
    seeds = (seed for seed in range(3, 60) if seed % HAND_WRITTEN_PERIOD)
    seed = next(seed for seed, outcome in hunted.run_seeds(seeds) if outcome.violated)
    caught = hunted.reproduce_failure(seed)
    assert "x-mutant: O44" in caught.text
    run = run_checked(caught.text)
    assert (run.verdict, run.digest) == ("fail", caught.digest)


def test_an_unknown_planted_bug_is_an_error_and_no_finding():
    with pytest.raises(Unsupported, match="no planted bug 'X1'"):
        run_scenario(load_scenario("simswarm: 1\nuntil: 1s\nx-mutant: X1"))
