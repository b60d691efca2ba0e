"""Tests the fixes and assumptions for restart policies, update policies and shared pins."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.assumptions import list_input_assumptions
from simswarm.analysis.audit.experiments.kinds import TaskExit
from simswarm.analysis.audit.experiments.setup import build_setup
from simswarm.analysis.audit.fixes.proposing import build_proposals
from simswarm.analysis.audit.fixes.trials import try_proposals
from simswarm.analysis.audit.results import prepare_results
from simswarm.analysis.audit.rounds import ExperimentRunner
from tests.analysis.audit.audited import InProcess, subject_of

PINNED = {"placement": {"constraints": ["node.labels.media == true"]}}
WORKER = "celery -A shop worker"
WINDOWED = {"restart_policy": {"max_attempts": 3, "window": "2m"}}
START_FIRST = {"update_config": {"order": "start-first"}}


@pytest.mark.parametrize(("mount", "nodes"), [("data:/media:ro", 1), ("data:/media", 2)])
def test_readers_do_not_widen_the_pin_of_a_single_writer(tmp_path, mount, nodes):
    services = {
        "web": {"image": "shop:1", "volumes": ["data:/media"], "deploy": PINNED},
        "nginx": {"image": "nginx:1.27", "volumes": [mount], "deploy": PINNED | {"replicas": 2}},
    }
    assert len(build_setup(subject_of(tmp_path, services)).profiles["web"].nodes) == nodes


@pytest.mark.parametrize(
    ("command", "deploy", "text", "is_listed"),
    [
        (WORKER, WINDOWED, "fails 4 times within 2m", True),
        (WORKER, {"restart_policy": {"window": "2m"}}, "times within", False),
        ("celery -A shop beat", START_FIRST, "two tasks of app", True),
        ("celery -A shop beat", {}, "two tasks of app", False),
        ("python manage.py migrate", {}, "audit.one_shot", True),
        ("sh -c 'python manage.py migrate && gunicorn shop'", {}, "audit.one_shot", False),
    ],
)
def test_a_risky_policy_is_named_as_an_assumption(tmp_path, command, deploy, text, is_listed):
    app = {"image": "shop:1", "command": command, "deploy": deploy}
    setup = build_setup(subject_of(tmp_path, {"app": app}))
    assert any(text in line for line in list_input_assumptions(setup, {})) == is_listed


@pytest.mark.slow
def test_the_restart_fix_removes_the_limit_and_repeats_the_failures(tmp_path, monkeypatch):
    deploy = {"replicas": 2, "restart_policy": {"max_attempts": 3}}
    subject = subject_of(
        tmp_path, {"app": {"image": "shop:1", "command": WORKER, "deploy": deploy}}
    )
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
