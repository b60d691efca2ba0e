"""Each stack in `stacks/` gives the result in its first comment, and passes with its own fixes."""

from __future__ import annotations

import json
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from simswarm.cli.app import run
from tests.audits.audited import share_runs

pytestmark = pytest.mark.slow


@dataclass(frozen=True)
class Expected:
    exit_code: int
    checks: tuple[str, ...] = ()
    """The checks of the actionable findings that are worse than a blip, worst first."""
    not_in_override: tuple[str, ...] = ()
    nodes: int | None = None
    """The size of a swarm that is enough for this result, or None for the assumed cluster."""


EXPECTED = {
    "blind-rollback.yml": Expected(1, ("broken-release",), ("failure_action",), nodes=1),
    "careful.yml": Expected(0),
    "config-folder.yml": Expected(1, ("data-left-behind", "never-restarted"), nodes=3),
    "external-default.yml": Expected(1, ("broken-release",), nodes=1),
    "four-replicas.yml": Expected(1, ("never-restarted",), nodes=1),
    "fresh-clone.yml": Expected(1, ("broken-release",), ("unset",), nodes=1),
    "hidden-state.yml": Expected(1, ("data-left-behind",), ("replicas", "start-first"), nodes=3),
    "host-port.yml": Expected(1, ("moving-address", "broken-release"), ("replicas", "start-first")),
    "image-variable.yml": Expected(1, ("data-left-behind",), ("unset",), nodes=3),
    "long-image-name.yml": Expected(1, ("broken-release",), nodes=1),
    "needs-manager.yml": Expected(1, ("needs-manager",)),
    "no-common-network.yml": Expected(1, ("unreachable",), nodes=1),
    "one-manager.yml": Expected(1, ("moving-address",)),
    "only-a-job.yml": Expected(0),
    "peer-discovery.yml": Expected(1, ("broken-release",), ("healthcheck", "start-first"), nodes=3),
    "replica-set.yml": Expected(0, nodes=3),
    "runs-once.yml": Expected(0, ("broken-release", "never-restarted"), ("condition",), nodes=1),
    "two-servers.yml": Expected(1, ("two-writers",), nodes=1),
    "version-3.yml": Expected(1, ("broken-release",), nodes=1),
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
    share_runs(monkeypatch)


def audit(capsys, *arguments: str) -> tuple[int, tuple[str, ...]]:
    """Return the exit code, and the checks as in `Expected`."""
    exit_code = run(["audit", *arguments, "-j", "1", "--format", "json"])
    findings = json.loads(capsys.readouterr().out)["findings"]
    serious = [item for item in findings if item["actionable"] and item["severity"] != "blip"]
    return exit_code, tuple(item["check"] for item in serious if item["new"])


@pytest.mark.parametrize("file", EXPECTED)
def test_a_stack_has_its_findings_and_passes_with_its_fixes(capsys, file):
    expected = EXPECTED[file]
    nodes = ("--nodes", str(expected.nodes)) if expected.nodes else ()
    result = audit(capsys, file, "--fix", "fixes.yml", *nodes)
    assert result == (expected.exit_code, expected.checks)
    override = Path("fixes.yml").read_text().partition("\nservices:")[2]
    assert [key for key in expected.not_in_override if key in override] == []
    assert audit(capsys, f"{file},fixes.yml", "--against", file, *nodes) == (0, ())


def test_replicas_with_a_health_check_get_a_tested_restart_policy(capsys):
    audit(capsys, "four-replicas.yml", "--fix", "fixes.yml", "--nodes", "1")
    deploy = yaml.safe_load(Path("fixes.yml").read_text())["services"]["api"]["deploy"]
    assert deploy["restart_policy"] == {"condition": "any"}


def test_limitations_fail_only_with_strict(capsys):
    assert audit(capsys, "careful.yml", "--on", "one-node.yaml") == (0, ())
    assert audit(capsys, "careful.yml", "--nodes", "1", "--strict") == (1, ())


def test_a_renamed_volume_is_a_new_data_finding(capsys):
    result = audit(capsys, "renamed-volume.yml", "--against", "careful.yml", "--nodes", "1")
    assert result == (1, ("data-left-behind",))


def test_two_stacks_with_one_file_name_get_different_pins(capsys):
    def get_constraint(stack: str) -> str:
        override = Path("same-label", stack, "fixes.yml")
        audit(capsys, f"same-label/{stack}/stack.yml", "--fix", str(override), "--nodes", "2")
        service = yaml.safe_load(override.read_text())["services"]["db"]
        (constraint,) = service["deploy"]["placement"]["constraints"]
        return str(constraint)

    assert get_constraint("wiki") != get_constraint("forum")
