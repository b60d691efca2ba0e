"""The reference page of the checks has a section for each, with an example that really fails."""

from __future__ import annotations

import math
import re
from typing import get_args

import pytest

from simswarm.audits.auditor import Auditor
from simswarm.audits.experiments.kinds import (
    Baseline,
    Crash,
    Deploy,
    MemoryTest,
    Patch,
    Release,
    TaskExit,
)
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.scenario.model.audit import Check
from tests.audits.audited import InProcess, run_only
from tests.console_examples import check_example, find_examples
from tests.paths import ROOT
from tests.searches import sample
from tools.pictures import write_examples

PAGE = (ROOT / "docs/reference/audit-checks.md").read_text()
SECTIONS = dict(re.findall(r"^## ([a-z-]+)\n(.*?)(?=^## |\Z)", PAGE, re.MULTILINE | re.DOTALL))
EXPERIMENTS = {
    Baseline: ["never-starts"],
    Crash: [
        "managers",
        "moving-address",
        "no-room",
        "quorum",
        "single-node",
        "single-replica",
        "single-zone",
    ],
    Deploy: ["major-upgrade"],
    MemoryTest: ["out-of-memory"],
    Patch: ["data-left-behind", "patching"],
    Probe: ["needs-manager", "stop-timeout", "unreachable"],
    Release: [
        "broken-release",
        "deploy-loses-requests",
        "slow-start",
        "two-writers",
        "untagged-image",
        "update-stuck",
    ],
    TaskExit: ["never-restarted"],
}
"""The checks, by a kind of experiment that reveals the weakness of their example."""


@pytest.fixture(scope="module")
def _check_invariants():
    """Replace the fixture of conftest.py: other tests check the invariants of such experiments."""


def test_every_check_has_a_section_with_its_experiment_an_example_and_a_fix():
    assert sorted(SECTIONS) == sorted(get_args(Check))
    for check, section in SECTIONS.items():
        for part in ("**Experiment.**", "```yaml", "**Fix.**"):
            assert part in section, check


@pytest.mark.slow
@pytest.mark.parametrize("check", sample(SECTIONS))
def test_the_example_of_a_check_has_its_finding(check, tmp_path, monkeypatch):
    # Testing the fixes would double the time.
    monkeypatch.setattr("simswarm.audits.auditor.build_proposals", lambda *_: {})
    stack, *others = re.findall(r"```yaml\n(.*?)```", SECTIONS[check], re.DOTALL)
    (tmp_path / "stack.yml").write_text(stack)
    on = None
    if others and others[0].startswith("# swarm.yaml"):
        on = tmp_path / "swarm.yaml"
        on.write_text(others[0])
    audit_input = read_audit_input([tmp_path / "stack.yml"], InputOptions(on=on))
    against = None
    if others and others[0].startswith("# old.yml"):
        (tmp_path / "old.yml").write_text(others[0])
        against = read_audit_input([tmp_path / "old.yml"], InputOptions(), [tmp_path / "stack.yml"])
    (experiment,) = (kind for kind, checks in EXPERIMENTS.items() if check in checks)
    with run_only(experiment):
        report = Auditor(InProcess()).audit(audit_input, against)
    assert check in {finding.check for finding in report.findings}


@pytest.mark.quotes
@pytest.mark.slow
def test_the_guide_quotes_what_the_audit_prints(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.progress.LINE_PERIOD", math.inf)
    guide = ROOT / "docs/how-to/audit.md"
    write_examples(guide, tmp_path)
    assumed_cluster, described_cluster = find_examples(guide)
    check_example(assumed_cluster)
    check_example(described_cluster)
