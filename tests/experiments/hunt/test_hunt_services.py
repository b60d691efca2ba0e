"""Unusual services are drawn as scenarios that a person could have written."""

from __future__ import annotations

import dataclasses

import pytest

import simswarm
from simswarm.experiments.hunt.swarm.failures import run_scenario
from simswarm.experiments.hunt.swarm.operating import CALM, draw_scenario
from simswarm.experiments.hunt.swarm.services import FEATURES
from simswarm.experiments.hunt.swarm.target import OWN, Swarm
from simswarm.scenario.loading.load import load_data, load_scenario
from simswarm.scenario.loading.write import as_file, lock
from simswarm.scenario.shipped import find_scenario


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
    settling = sum("expect" in data for data in drawn)
    assert 100 < settling < 300


def test_no_global_job_is_expected_to_end_when_a_node_is_removed():
    data = draw_scenario(702)
    assert data["stack"]["services"]["s3"]["deploy"]["mode"] == "global-job"
    assert "node rm --force newcomer" in [event.get("docker") for event in data["events"]]
    assert "expect" not in data


def test_no_global_job_on_workers_is_expected_to_end_when_a_worker_is_promoted():
    data = draw_scenario(3573)
    deploy = data["stack"]["services"]["s2"]["deploy"]
    assert deploy["mode"] == "global-job"
    assert deploy["placement"]["constraints"] == ["node.role==worker"]
    assert any("promote" in event for event in data["events"])
    assert data["expect"][0]["converged"]["service"] == ["s3", "s0"]


def test_no_update_of_a_global_service_is_expected_to_end_when_a_node_is_removed():
    data = draw_scenario(3003)
    assert data["stack"]["services"]["s5"]["deploy"]["mode"] == "global"
    commands = [event.get("docker") for event in data["events"]]
    assert "node rm --force newcomer" in commands
    assert "service update --network-add mesh s5" in commands
    assert "expect" not in data


def test_no_leader_is_expected_if_the_last_manager_crashes_just_after_a_demotion():
    drawn = load_data(draw_scenario(1814))
    assert [failure.message for failure in run_scenario(drawn).failures] == [
        "not converged (there is no leader) within 60 s"
    ]
    assert run_scenario(control_plane().scenario(1814)).failures == ()


def test_no_waiting_task_of_an_earlier_spec_version_is_expected_to_run():
    """s3 may only run on w1. It is scaled, and changed while w1 is drained."""
    data = draw_scenario(5645)
    assert data["stack"]["services"]["s3"]["deploy"]["placement"]["constraints"]
    assert "expect" not in data


def test_most_hunts_in_the_control_plane_draw_the_same_services_for_the_same_seed():
    hunted, again = control_plane(), control_plane()
    names = [hunted.scenario(seed).name for seed in range(1, OWN + 1)]
    assert names == [*(f"unusual-{seed}" for seed in range(1, OWN)), "control-plane"]
    assert hunted.scenario(3) == again.scenario(3) != hunted.scenario(4)


@pytest.mark.slow
def test_a_planted_bug_is_found_among_drawn_services_and_shown_again_by_its_file():
    hunted = control_plane(**{"x-mutant": "O44"})
    seeds = (seed for seed in range(1, 60) if seed % OWN)
    seed = next(seed for seed, outcome in hunted.outcomes(seeds) if outcome.violated)
    caught = hunted.counterexample(seed)
    assert "x-mutant: O44" in caught.text
    run = simswarm.run(caught.text)
    assert (run.verdict, run.digest) == ("fail", caught.digest)
