"""Helpers that audit small stacks in the test's own process."""

from __future__ import annotations

from concurrent.futures import Executor, Future
from pathlib import Path

from simswarm.analysis.audit.auditor import Auditor
from simswarm.analysis.audit.inputs.audit_input import AuditInput
from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.reading import read_audit_input
from simswarm.analysis.audit.report import Report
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
