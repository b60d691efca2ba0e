"""Helpers that list and run the probes of a small stack, without the rest of its audit."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import simswarm
from simswarm.audits.checks.findings import Finding, build_findings
from simswarm.audits.experiments.kinds import Baseline
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.services.profiles import build_profiles
from simswarm.scenario.loading.write import format_scenario_data

SOCKET = "/var/run/docker.sock:/var/run/docker.sock:ro"
TWO_NODES = {"managers": 1, "workers": 1}
NETWORKS = {"front": {}, "back": {}, "outside": {"external": True, "name": "host"}}


def set_up(folder: Path, services: dict, **scenario) -> Setup:
    """Write a stack with the networks `front`, `back` and `outside`, which is the host's."""
    stack = {"services": services, "networks": NETWORKS, "volumes": {"data": {}}}
    (folder / "stack.yml").write_text(format_scenario_data({"version": "3.9", **stack}))
    (folder / "on.yaml").write_text(format_scenario_data({"simswarm": 1, **scenario}))
    options = InputOptions(on=folder / "on.yaml" if scenario else None)
    audit_input = read_audit_input([folder / "stack.yml"], options)
    return Setup(audit_input, build_profiles(audit_input))


def with_baseline(setup: Setup) -> Setup:
    return replace(setup, baseline=observe(build_job(setup, Baseline())))


def run_experiments(setup: Setup, experiments) -> list[Finding]:
    """Return the findings of complete experiments, and verify that their scenarios fail."""
    observations = {experiment: observe(build_job(setup, experiment)) for experiment in experiments}
    assert not any(observation.incomplete_reason for observation in observations.values())
    findings = build_findings(setup, observations)
    assert all(simswarm.run(finding.scenario).verdict == "fail" for finding in findings)
    return findings
