"""Plays a user who runs `audit` when a hint refers to it, and does what the audit says."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import simswarm
from simswarm.audits.fixes.changes import Changes, deep_merge
from simswarm.audits.report import Report
from tests.advice.scenarios import Scenario, generate_any_scenario, generate_lasting_failure

_AFTER_LOSS_OF_NODE = {"single-replica", "single-node", "lost-requests"}
"""The hints whose outages may have no fix. `journeys.py` checks that the audit announces those."""
RESTORE_STEP = re.compile(r"restore it into a (?:named volume|volume at (\S+)) on a pinned node")


def follow_numbered_referrals(first: int = 0) -> Iterator[tuple[int, Scenario, bool]]:
    """Yield the number of each scenario with a referral, the scenario, and whether it has helped.

    A third of the scenarios come from `generate_any_scenario`, so that any hint may refer.
    """
    for number in count(first):
        generate = generate_any_scenario if number % 3 == 2 else generate_lasting_failure
        scenario = generate(Random(number))
        run = simswarm.run(scenario)
        hints = {remark.code: remark.message for remark in run.remarks if remark.effect == "hint"}
        referring = {code for code, message in hints.items() if "simswarm audit" in message}
        if referring - _AFTER_LOSS_OF_NODE or "pin-data" in hints:
            repaired = simswarm.run(obey_audit(scenario, audit(scenario)))
            yield number, scenario, bool(_list_failures(run) & _list_passes(repaired))


def audit(scenario: Scenario) -> Report:
    """Audit the stack of a scenario on its cluster."""
    with TemporaryDirectory() as directory:
        file = Path(directory, "scenario.yaml")
        file.write_text("".join(f"{key}: {json.dumps(scenario[key])}\n" for key in scenario))
        return simswarm.audit(file, jobs=1)


def obey_audit(scenario: Scenario, report: Report) -> Scenario:
    """Return a copy of a scenario with the audit's fixes, and its manual steps for data."""
    for entry in report.entries:
        if step := RESTORE_STEP.search(entry.advice):
            pin = {"placement": {"constraints": ["node.hostname == w1"]}}
            keys = {"volumes": [f"data:{step[1] or '/data'}"], "deploy": pin}
            scenario = deep_merge(scenario, {"stack": {"services": {"web": keys}}})
    return _apply_changes(scenario, report.changes)


def _apply_changes(scenario: Scenario, changes: Changes) -> Scenario:
    scenario = deep_merge(scenario, {"stack": {"services": changes.override}})
    for label, node in changes.labels.items():
        scenario = deep_merge(scenario, {"cluster": {"nodes": {node: {"labels": {label: "true"}}}}})
    return scenario


def _list_failures(run: simswarm.Run) -> set[str]:
    return {result.name for result in run.expectations if result.verdict == "fail"}


def _list_passes(run: simswarm.Run) -> set[str]:
    return {result.name for result in run.expectations if result.verdict == "pass"}
