"""A deadline that is missed after the loss of most disks fails a run, but is no finding."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.hunt.raft.run import NOT_RECOVERABLE
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.target import SwarmTarget
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_event_line, format_locked_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.testing import simulate
from simswarm.testing.strategies import GeneratedScenario

pytestmark = pytest.mark.slow

SWARM = {
    "begin": "converged",
    "until": "100s",
    "cluster": {"managers": 1, "workers": 1},
    "stack": {"services": {"web": {"image": "web:1"}}},
    "expect": [{"converged": {"after": "80s", "within": "10s"}}],
}
ERASE = {"at": "20s", "crash": {"target": "m1", "lose": "disk"}}
ERASED = GeneratedScenario(SWARM | {"events": [ERASE]})


def erases_m1(event):
    return "target: m1, lose: disk" in format_event_line(event)


def test_a_hunt_whose_faults_destroy_the_disks_reports_no_violation():
    # Random faults destroy at most one of three disks, which is the last one after the demotions.
    events = [{"at": "1s", "docker": "--host m1 node demote m2 m3"}]
    swarm = GeneratedScenario(SWARM | {"cluster": {"managers": 3, "workers": 0}, "events": events})
    text = format_locked_scenario(load_scenario(swarm.text))
    target = SwarmTarget(text, "disk", keep_quorum=False, window=(10 * SECOND, 30 * SECOND))
    lost = [seed for seed in range(1, 40) if any(map(erases_m1, target.scenario(seed).events))][:2]
    assert lost
    for hunted in (target, replace(target, recovery=("a leader after the faults",))):
        assert {outcome.verdict for _, outcome in hunted.run_seeds(lost)} == {NOT_RECOVERABLE}


def test_an_unrecoverable_occurrence_does_not_hide_an_earlier_failure():
    events = [
        {"id": "reboot", "every": "20s", "crash": "w1", "for": "8s"},
        ERASE | {"at": "39s"},
    ]
    expect = [{"eventually": "nodes.w1.up", "after": "reboot", "within": "5s"}]
    scenario = GeneratedScenario(SWARM | {"events": events, "expect": expect, "until": "47s"})
    assert "occurrence 1" in run_scenario(load_scenario(scenario.text)).failure.message


def test_only_a_handwritten_scenario_fails_its_test():
    assert simulate(ERASED).expectations[0].message.startswith("not recoverable")
    with pytest.raises(AssertionError, match="not recoverable"):
        simulate(ERASED.text)


def test_hunt_and_shrink_explain_why_they_refuse_such_a_file(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("lost.yaml").write_text(ERASED.text)
    simswarm.run("lost.yaml").save("lost.swrun")
    for command in (["hunt", "lost.yaml", "--seeds", "1"], ["shrink", "lost.swrun"]):
        assert run(command) == 2
        assert "not recoverable" in " ".join(capsys.readouterr().err.split())
