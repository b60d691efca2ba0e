"""A hunt counts deadlines from its last fault, and excuses only what its faults cause."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from simswarm.cli.app import run as run_command
from simswarm.hunt.swarm.deadlines import Deadlines, find_deadlines_of_recovery, postpone_deadlines
from simswarm.hunt.swarm.target import SwarmTarget
from simswarm.scenario.grammar.moments import At
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model.expect import derive_expectation_names
from simswarm.swarm.base.time import MINUTE, SECOND

SLOW_RESTARTS = """\
simswarm: 1
cluster: {managers: 3, workers: 2}
stack: {services: {web: {image: "web:1", deploy: {replicas: 3, restart_policy: {delay: 3m}}}}}
"""
DEADLINES = [
    "{converged: {within: 30s}}",
    "{running: {service: web, exactly: 3, within: 30s}}",
    "{eventually: services.web.running == 3, within: 30s}",
]


def list_scenarios(text, profile="swarm", **settings):
    target = SwarmTarget(format_locked_scenario(load_scenario(text)), profile, **settings)
    return [target.scenario(seed) for seed in range(1, 21)]


@pytest.mark.slow
@pytest.mark.parametrize("deadline", DEADLINES)
def test_a_slow_recovery_fails_and_so_does_its_counterexample(
    deadline, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    one_manager = SLOW_RESTARTS.replace("managers: 3", "managers: 1")
    Path("web.yaml").write_text(f"{one_manager}expect: [{deadline}]\n")
    hunt = ["hunt", "web.yaml", "--profile", "process", "--seeds", "3", "-j", "1"]
    assert run_command([*hunt, "--format", "json"]) == 1
    saved = json.loads(capsys.readouterr().out)["file"]
    assert run_command(["run", saved, "-q"]) == 1
    assert run_command(["run", saved, "-q", "--set", "events=[]"]) == 0


def test_a_deadline_starts_when_the_last_fault_ends_and_keeps_its_name():
    text = f"{SLOW_RESTARTS}expect: [{DEADLINES[0]}, {{converged: {{after: 5s}}}}]\n"
    names = derive_expectation_names(load_scenario(text).expect)
    for scenario in list_scenarios(text, "process", deadlines=Deadlines((0,), earliest=0)):
        end = max(event.at + event.undo_after for event in scenario.events)
        assert [entry.check.after for entry in scenario.expect] == [At(end), At(5 * SECOND)]
        assert derive_expectation_names(scenario.expect) == names
        later = postpone_deadlines(scenario, end, by=SECOND)
        assert [entry.check.after for entry in later.expect] == [At(end + SECOND), At(5 * SECOND)]


def test_a_deadline_for_a_passing_state_keeps_its_time():
    others = "{running: {service: web, at_least: 1, during: 5s..end}}, {leader_elected: 30s}"
    events = "events: [{at: 40s, scale: {web: 4}}]\n"
    scenario = load_scenario(f"{SLOW_RESTARTS}{events}expect: [{', '.join(DEADLINES)}, {others}]")
    assert find_deadlines_of_recovery(scenario, {}, 2 * MINUTE) == Deadlines((0, 4), 40 * SECOND)


@pytest.mark.parametrize(("expect", "erases"), [("[]", True), ("[{data_kept: web}]", False)])
def test_no_disk_is_erased_under_data_that_must_be_kept(expect, erases):
    scenarios = list_scenarios(f"{SLOW_RESTARTS}expect: {expect}\n", "disk")
    losses = {event.crash.lose for item in scenarios for event in item.events if event.crash}
    assert ("disk" in losses) == erases


@pytest.mark.slow
def test_a_release_that_fails_without_faults_is_refused(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("web.yaml").write_text(
        f'{SLOW_RESTARTS}begin: converged\nimages: {{"web:2": {{start: fail}}}}\n'
        'events: [{id: release, at: 10s, update: {service: web, image: "web:2"}}]\n'
        "expect: [{availability: {service: web, min: 1}}]\n"
    )
    assert run_command(["hunt", "web.yaml", "--seeds", "1", "-j", "1"]) == 2
    assert "fails even without injected faults (event 'release': " in capsys.readouterr().err
