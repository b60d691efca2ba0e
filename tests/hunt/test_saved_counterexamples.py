"""A saved counterexample keeps failing after unrelated edits, and passes after the fix."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run

pytestmark = pytest.mark.slow

DEFECTS = {
    "never restarted": {"restart_policy": {"condition": "none"}},
    "restarted after an hour": {"restart_policy": {"delay": "1h"}},
}
EDITS = [{"web": 1}, {"web": 3}, {"web": 5}, {"web": 2, "api": 1}, {"web": 2, "cache": 2, "a": 2}]
GENERATED_TEST = """
from hypothesis import given, settings
from simswarm.testing import SETTINGS, faults, scenarios, simulate

@given(scenarios(stack="stack.yml", managers={managers}, workers=3, faults=[faults.crash]))
@settings(SETTINGS, max_examples=40, derandomize=True, database=None)
def test_stack(scenario):
    simulate(scenario)
"""


def write_stack(db: dict, others: dict[str, int]) -> None:
    deploys = {name: {"replicas": count} for name, count in others.items()} | {"db": db}
    placement = {"placement": {"constraints": ["node.role == worker"]}}
    services = {
        name: {"image": f"shop/{name}:1", "deploy": deploy | placement}
        for name, deploy in deploys.items()
    }
    Path("stack.yml").write_text(json.dumps({"services": services}))


def save_from_hunt(managers: int) -> Path:
    Path("hunt.yaml").write_text(
        f"simswarm: 1\ncluster: {{managers: {managers}, workers: 3}}\nstack: stack.yml"
    )
    assert run(["hunt", "hunt.yaml", "--profile", "process", "-j1", "--seeds", "2..30"]) == 1
    [file] = Path(".simswarm/hunts").glob("*.yaml")
    return file


def save_from_pytest(managers: int) -> Path:
    Path("test_stack.py").write_text(GENERATED_TEST.format(managers=managers))
    subprocess.run([sys.executable, "-m", "pytest"], capture_output=True, check=False)
    [file] = Path(".simswarm/failures").glob("*.swarm.yaml")
    return file


@pytest.mark.parametrize(
    ("save", "managers", "defect"),
    [
        (save_from_hunt, 3, "never restarted"),
        # The other cases have this defect, and this size of the swarm.
        pytest.param(save_from_hunt, 1, "never restarted", marks=pytest.mark.soak),
        (save_from_hunt, 1, "restarted after an hour"),
        (save_from_pytest, 1, "never restarted"),
    ],
)
def test_only_the_fix_makes_a_saved_failure_pass(tmp_path, monkeypatch, save, managers, defect):
    monkeypatch.chdir(tmp_path)
    write_stack(DEFECTS[defect], {"web": 2})
    command = ["run", str(save(managers)), "--set", "stack=stack.yml", "-q"]
    for edit in EDITS:
        write_stack(DEFECTS[defect], edit)
        assert run(command) == 1, edit
    write_stack({}, {"web": 2})
    assert run(command) == 0


def test_not_converged_names_its_cause(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_stack(DEFECTS["never restarted"], {})
    swarm = simswarm.Cluster(stack="stack.yml", begin="converged")
    swarm.crash("running(db)")
    cause = r"waits for db\.1 on w\d, which is down; Swarm doesn't restart it"
    with pytest.raises(simswarm.NotConverged, match=cause):
        swarm.advance("60s", until="converged")


def test_a_fault_that_is_barely_long_enough_is_saved_without_its_seed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def write(replicas):
        db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
        services = {"web": {"image": "web:1", "deploy": {"replicas": replicas}}, "db": db}
        Path("stack.yml").write_text(json.dumps({"services": services, "volumes": {"data": {}}}))

    write(2)
    Path("hunt.yaml").write_text(
        "simswarm: 1\nbegin: converged\ncluster: {managers: 3, workers: 3}\nstack: stack.yml\n"
        "expect: [data_kept: {service: db}]"
    )
    assert run(["hunt", "hunt.yaml", "-j1", "--seeds", "15..30"]) == 1
    [file] = Path(".simswarm/hunts").glob("*.yaml")
    assert "\nseed:" not in file.read_text()
    for replicas in range(1, 7):
        write(replicas)
        assert run(["run", str(file), "--set", "stack=stack.yml", "-q"]) == 1, replicas
