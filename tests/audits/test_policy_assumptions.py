"""Tests the fixes for restart policies and shared pins."""

from __future__ import annotations

import pytest

from simswarm.audits.experiments.kinds import TaskExit
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.fixes.proposing import build_proposals
from simswarm.audits.fixes.trials import try_proposals
from simswarm.audits.results import prepare_results
from simswarm.audits.rounds import ExperimentRunner
from tests.audits.audited import InProcess, subject_of

PINNED = {"placement": {"constraints": ["node.labels.media == true"]}}
WORKER = "celery -A shop worker"


@pytest.mark.parametrize(("mount", "nodes"), [("data:/media:ro", 1), ("data:/media", 2)])
def test_readers_do_not_widen_the_pin_of_a_single_writer(tmp_path, mount, nodes):
    services = {
        "web": {"image": "shop:1", "volumes": ["data:/media"], "deploy": PINNED},
        "nginx": {"image": "nginx:1.27", "volumes": [mount], "deploy": PINNED | {"replicas": 2}},
    }
    assert len(build_setup(subject_of(tmp_path, services)).profiles["web"].nodes) == nodes


@pytest.mark.slow
def test_the_restart_fix_removes_the_limit_and_repeats_the_failures(tmp_path, monkeypatch):
    deploy = {"replicas": 2, "restart_policy": {"max_attempts": 3}}
    app = {"image": "shop:1", "command": WORKER, "deploy": deploy}
    subject = subject_of(tmp_path, {"app": app}, cluster={"managers": 1, "workers": 0})
    runner = ExperimentRunner(InProcess())
    results = runner.run_all(prepare_results(subject), "")
    key = ("never-restarted", "app")
    proposals = build_proposals(results.setup, [results.findings[key]])
    trials, run_all = [], runner.run_all

    def record_trial(*arguments):
        trials.append(run_all(*arguments))
        return trials[-1]

    monkeypatch.setattr(runner, "run_all", record_trial)
    fix = try_proposals(runner, results.setup, results, proposals).fixes[key]
    assert fix.holds
    assert fix.changes.override == {"app": {"deploy": {"restart_policy": {"max_attempts": 0}}}}
    assert trials[0].observations[TaskExit("app", 1, 4)].is_conclusive
