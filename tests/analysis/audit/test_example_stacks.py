"""Each stack in `stacks/` gives the result in its first comment, and passes with its own fixes."""

from __future__ import annotations

import json
import shutil
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest
import yaml

from simswarm.cli.app import run
from tests.analysis.audit.audited import InProcess

pytestmark = pytest.mark.slow


@dataclass(frozen=True)
class Expected:
    exit_code: int
    checks: tuple[str, ...] = ()
    """The checks of the actionable findings that are worse than a blip, worst first."""
    not_in_override: tuple[str, ...] = ()


EXPECTED = {
    "blind-rollback.yml": Expected(1, ("broken-release",), ("failure_action",)),
    "careful.yml": Expected(0),
    "config-folder.yml": Expected(1, ("data-left-behind", "never-restarted")),
    "external-default.yml": Expected(1, ("broken-release",)),
    "four-replicas.yml": Expected(1, ("never-restarted",)),
    "fresh-clone.yml": Expected(1, ("broken-release",), ("unset",)),
    "hidden-state.yml": Expected(1, ("data-left-behind",), ("replicas", "start-first")),
    "host-port.yml": Expected(1, ("moving-address", "broken-release"), ("replicas", "start-first")),
    "image-variable.yml": Expected(1, ("data-left-behind",), ("unset",)),
    "long-image-name.yml": Expected(1, ("broken-release",)),
    "needs-manager.yml": Expected(1, ("needs-manager",)),
    "no-common-network.yml": Expected(1, ("unreachable",)),
    "one-manager.yml": Expected(1, ("moving-address",)),
    "only-a-job.yml": Expected(0),
    "peer-discovery.yml": Expected(1, ("broken-release",), ("healthcheck", "start-first")),
    "replica-set.yml": Expected(0),
    "runs-once.yml": Expected(0, ("broken-release", "never-restarted"), ("condition",)),
    "two-servers.yml": Expected(1, ("two-writers",)),
    "version-3.yml": Expected(1, ("broken-release",)),
}


@pytest.fixture(autouse=True)
def stacks(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(Path(__file__).parent / "stacks", tmp_path / "stacks"))


@pytest.fixture(scope="module")
def _check_invariants():
    """Replace the fixture of conftest.py: other tests check the invariants of such experiments."""


@pytest.fixture(autouse=True)
def _run_each_experiment_once(monkeypatch):
    """Share the runs of a test's audits. `--against` would repeat those of the first audit."""
    pool = InProcess()
    pool.submit = cache(pool.submit)
    monkeypatch.setattr("simswarm.parallel.executor.open_workers", lambda *_, **__: pool)


def audit(capsys, *arguments: str) -> tuple[int, tuple[str, ...]]:
    """Return the exit code, and the checks as in `Expected`."""
    exit_code = run(["audit", *arguments, "-j", "1", "--format", "json"])
    findings = json.loads(capsys.readouterr().out)["findings"]
    serious = [item for item in findings if item["actionable"] and item["severity"] != "blip"]
    return exit_code, tuple(item["check"] for item in serious if item["new"])


@pytest.mark.parametrize("file", EXPECTED)
def test_a_stack_has_its_findings_and_passes_with_its_fixes(capsys, file):
    expected = EXPECTED[file]
    assert audit(capsys, file, "--fix", "fixes.yml") == (expected.exit_code, expected.checks)
    override = Path("fixes.yml").read_text().partition("\nservices:")[2]
    assert [key for key in expected.not_in_override if key in override] == []
    assert audit(capsys, f"{file},fixes.yml", "--against", file) == (0, ())


def test_replicas_with_a_health_check_get_a_tested_restart_policy(capsys):
    audit(capsys, "four-replicas.yml", "--fix", "fixes.yml")
    deploy = yaml.safe_load(Path("fixes.yml").read_text())["services"]["api"]["deploy"]
    assert deploy["restart_policy"] == {"condition": "any"}


def test_limitations_fail_only_with_strict(capsys):
    assert audit(capsys, "careful.yml", "--on", "one-node.yaml") == (0, ())
    assert audit(capsys, "careful.yml", "--nodes", "1", "--strict") == (1, ())


def test_a_renamed_volume_is_a_new_data_finding(capsys):
    result = audit(capsys, "renamed-volume.yml", "--against", "careful.yml")
    assert result == (1, ("data-left-behind",))


def test_two_stacks_with_one_file_name_get_different_pins(capsys):
    def get_constraint(stack: str) -> str:
        override = Path("same-label", stack, "fixes.yml")
        audit(capsys, f"same-label/{stack}/stack.yml", "--fix", str(override))
        service = yaml.safe_load(override.read_text())["services"]["db"]
        (constraint,) = service["deploy"]["placement"]["constraints"]
        return str(constraint)

    assert get_constraint("wiki") != get_constraint("forum")
