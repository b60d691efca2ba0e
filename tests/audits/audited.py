"""Helpers that audit small stacks in the test's own process."""

from __future__ import annotations

from concurrent.futures import Executor, Future
from functools import cache
from pathlib import Path
from unittest.mock import patch

import pytest

from simswarm.audits.auditor import Auditor
from simswarm.audits.experiments.kinds import Baseline, Patch
from simswarm.audits.fixes.trials import try_proposals
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.report import Report
from simswarm.audits.rounds import ExperimentRunner
from simswarm.scenario.loading.write import format_scenario_data

CAREFUL = {"order": "start-first", "failure_action": "rollback", "monitor": "30s"}
HEALTH = {"test": "ready", "interval": "2s", "start_period": "60s"}


class InProcess(Executor):
    def submit(self, function, /, *arguments):
        job = Future()
        job.set_result(function(*arguments))
        return job


def subject_of(folder: Path, services: dict, version="3.9", **scenario) -> AuditInput:
    """Write `stack.yml`, and `on.yaml` if there are keys for it; a volume `data` is declared."""
    stack = {"version": version, "services": services, "volumes": {"data": {}}}
    (folder / "stack.yml").write_text(format_scenario_data(stack))
    (folder / "on.yaml").write_text(format_scenario_data({"simswarm": 1, **scenario}))
    return read_audit_input(
        [folder / "stack.yml"], InputOptions(on=folder / "on.yaml" if scenario else None)
    )


def audited(folder: Path, services: dict, version="3.9", **scenario) -> Report:
    return Auditor(InProcess()).audit(subject_of(folder, services, version, **scenario))


def run_only(*kinds: type):
    """Return a decorator or context for audits that need only some kinds of experiments.

    The baseline and the maintenance always run, because an audit plans further rounds from them.
    A test that shows the absence of a finding needs every experiment.
    """
    run = ExperimentRunner.run

    def run_some(runner, results, experiments):
        needed = [item for item in experiments if isinstance(item, (Baseline, Patch, *kinds))]
        run(runner, results, needed)

    return patch.object(ExperimentRunner, "run", run_some)


def diagnose(audit_input: AuditInput, against: AuditInput | None = None) -> Report:
    """Audit a stack without the trials of its fixes, which would double the time.

    The report has every finding, and the advice for those that no override can fix. It never has a
    fix or an override, so it can't show that one is withheld.
    """

    def keep_only_advice(runner, setup, results, proposals):
        advice = {key: proposal for key, proposal in proposals.items() if not proposal.keys}
        return try_proposals(runner, setup, results, advice)

    with patch("simswarm.audits.auditor.try_proposals", keep_only_advice):
        return Auditor(InProcess()).audit(audit_input, against)


def diagnosed(folder: Path, services: dict, **scenario) -> Report:
    """Like `audited`, but without fixes; see `diagnose`."""
    return diagnose(subject_of(folder, services, **scenario))


def share_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the `audit` commands of one test run each experiment only once, in this process."""
    pool = InProcess()
    pool.submit = cache(pool.submit)
    monkeypatch.setattr("simswarm.parallel.executor.open_workers", lambda *_, **__: pool)
