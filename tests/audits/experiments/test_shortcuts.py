"""No rule that skips or shrinks an experiment changes a finding, or the outage of a site."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
import yaml

import simswarm
from simswarm.audits.auditor import Auditor
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.summary import summarize
from simswarm.report.site_table import list_main_losses
from tests.advice.stacks import generate_stack
from tests.audits.audited import InProcess
from tests.audits.test_example_stacks import EXPECTED
from tests.searches import keep

pytestmark = pytest.mark.slow
STACKS = Path(__file__).parents[1] / "stacks"
WITHOUT_RULE = {
    "fixes.trials.find_unaffected_observation": lambda *_: None,
    "auditor.list_affected_flows": lambda _, setup: setup.site_plan.inferred.flows,
    "experiments.scenarios.remove_spare_nodes": lambda *arguments: arguments[-1],
    "experiments.planning.is_too_slow_for_health_check": lambda *_: True,
    "experiments.planning._is_idle": lambda *_: False,
    "experiments.site_outages.select_services_of_sites": lambda setup, _: set(setup.profiles),
}
"""For each rule, the function that switches it off."""


class SharedRuns(InProcess):
    """Runs each experiment once for all audits of a test, and remembers what each has asked for."""

    def __init__(self):
        self.known = {}
        self.asked = []

    def submit(self, function, /, job):
        self.asked.append(job.scenario)
        key = repr(job)
        if key not in self.known:
            self.known[key] = super().submit(function, job)
        return self.known[key]


def audit(file, pool):
    pool.asked = []
    return Auditor(pool).audit(read_audit_input([file], InputOptions()))


def list_conclusions(report):
    findings = {
        (entry.finding.key, entry.finding.severity, entry.is_actionable, entry.advice)
        + ((entry.fix.description, entry.fix.holds) if entry.fix else ())
        for entry in report.entries
    }
    outages = [
        (site, loss["ended_by"])
        for run in filter(None, (report.sites, report.sites_with_fixes))
        for site in run.sites
        for loss in list_main_losses(run.turns, site)[:1]
    ]
    return findings, report.changes.override, summarize(report).verdict, outages


def find_effective_rules(file, monkeypatch):
    """Check the law for each rule, and return those that have changed the audit's runs."""
    pool = SharedRuns()
    report = audit(file, pool)
    asked, effective = pool.asked, set()
    for rule, replacement in WITHOUT_RULE.items():
        with monkeypatch.context() as patch:
            patch.setattr(f"simswarm.audits.{rule}", replacement)
            assert list_conclusions(audit(file, pool)) == list_conclusions(report), rule
        if pool.asked != asked:
            effective.add(rule)
    for finding in report.findings:
        assert simswarm.run(finding.scenario).verdict == "fail", finding.key
    return effective


def test_every_rule_saves_work_in_a_small_stack(tmp_path, monkeypatch):
    health = {"test": "ready", "start_period": "2m"}
    services = {"web": {"image": "web:1", "ports": ["80:80"]}}
    services["mail"] = {"image": "mail:1", "healthcheck": health}
    (file := tmp_path / "stack.yml").write_text(yaml.safe_dump({"services": services}))
    assert find_effective_rules(file, monkeypatch) == WITHOUT_RULE.keys()


@pytest.mark.parametrize("name", keep(list(EXPECTED), pinned=["two-servers.yml"]))
def test_no_rule_changes_the_result_for_an_example(monkeypatch, name):
    find_effective_rules(STACKS / name, monkeypatch)


@pytest.mark.parametrize("number", keep(range(12), pinned=[3]))
def test_no_rule_changes_the_result_for_a_generated_stack(tmp_path, monkeypatch, number):
    stack = generate_stack(Random(number))
    for name, text in (stack.other_files | {"stack.yml": yaml.safe_dump(stack.compose)}).items():
        (tmp_path / name).write_text(text)
    find_effective_rules(tmp_path / "stack.yml", monkeypatch)
