"""Check the types of a result against real runs, the reference page and a user's program."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

import simswarm
from simswarm import lab
from simswarm.check.invariant import Invariant
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.raft.plan import Plan
from simswarm.runner.results import schema
from tools.result_reference import PAGE, update_tables

PROGRAM = """
import simswarm


def count_elections(run: simswarm.Run) -> int:
    return sum(change["at"] > 0 for change in run.result["raft"]["leader_changes"])


run = simswarm.run("leader-crash", seed=7)
times: list[float] = [record.t for record in run.trace.records("raft.role")]
times += [check.at for check in run.expectations if check.at is not None]
times += [check["measured"] or 0 for check in run.result["expectations"]]
swarm = simswarm.Cluster(managers=3)
times += [violation.at for _, violation in swarm.violations]
commit: int = swarm.state["raft"]["managers"]["m1"]["commit"]
up: list[str] = [name for name, node in swarm.nodes.items() if node["up"]]
image: str = swarm.services["web"]["tasks"][0]["image"]
role = simswarm.raft.Role
"""
MISTAKES = {
    'run.result["verdikt"]': "typeddict-item",
    'run.result["traffic"][0]["latency"]["p95"]': "typeddict-item",
    'swarm.state["raft"]["managers"]["m1"]["comit"]': "typeddict-item",
    'swarm.nodes["m1"]["rol"]': "typeddict-item",
    'swarm.services["web"]["runing"]': "typeddict-item",
    'run.result["raft"]["members"] > 2': "operator",
    'run.result["verdict"] == "passed"': "comparison-overlap",
    "simswarm.Clustr()": "attr-defined",
}
SCENARIO = """
simswarm: 1
name: all-keys
until: 45s
x-digest: sha256:0000000000000000000000000000000000000000000000000000000000000000
cluster: {managers: 1, workers: 2, zones: [a, b]}
stack:
  services:
    db:
      image: postgres
      ports: ["80:80"]
      volumes: ["data:/data"]
      deploy: {placement: {constraints: [node.role == worker]}}
    migrate: {image: migrate, deploy: {mode: replicated-job}}
  volumes: {data: {}}
images:
  migrate: {exit: {after: 1s, code: 0}}
traffic:
  - {to: db, rate: 1/s}
events:
  - {at: 10s, id: move, drain: running(db)}
  - {when: services.db.running == 2, note: never fires}
nemesis: {between: 30s..35s, every: 2s, pick: [slow], for: 1s}
expect:
  - converged: {after: move, within: 30s}
  - {eventually: services.db.running == 2, after: move, within: 1h}
"""


def assert_conforms(value, declared):
    # The conversion rejects missing keys and wrong types, and drops undeclared keys.
    assert msgspec.convert(value, declared) == value


@pytest.fixture(scope="module")
def run():
    return simswarm.run(SCENARIO)


def test_the_documented_tables_are_current():
    page = PAGE.read_text()
    assert update_tables(page) == page, "run python -m tools.result_reference"
    assert update_tables(page.replace("| `raft.term` |", "| `raft.trem` |")) == page
    with pytest.raises(ValueError, match="expected markers"):
        update_tables(page.replace("generated: nemesis hunt", "generated: nemesis"))


def test_the_result_of_a_run_has_the_declared_keys_and_types(run):
    assert_conforms(run.result, schema.Result)
    assert set(schema.Result.__annotations__) - set(run.result) == {"interrupted", "hunt", "live"}
    assert run.result["data_left_behind"]
    assert run.result["unmet_premises"]


@pytest.mark.slow
def test_the_result_of_a_raft_only_run_has_the_declared_keys_and_types():
    result = simswarm.run(write(Finding(Plan(seed=1)))).result
    assert_conforms(result, schema.Result)
    assert "hunt" in result


def test_the_state_of_a_cluster_has_the_declared_keys_and_types():
    swarm = simswarm.Cluster(managers=1, workers=0)
    swarm.docker("service create --detach --name web --mode global nginx")
    swarm.advance(1)
    assert_conforms(swarm.state, schema.State)
    assert swarm.state["services"]["web"]["tasks"]


def test_attributes_give_times_in_seconds(run):
    assert run.until == 45
    times = [check["at"] for check in run.result["expectations"]]
    assert [check.at for check in run.expectations] == times
    assert 10 < times[0] < 45
    assert all(record.t == msgspec.json.decode(record.line())["t"] for record in run.trace)

    invariant = Invariant("example", clock=lambda: 1_500_000_000)
    invariant.fail("it broke")
    assert invariant.violations[0].at == 1.5
    assert lab.Outcome("passed", at_ns=1_500_000_000).at == 1.5


@pytest.mark.slow
def test_mypy_accepts_a_program_that_reads_results_and_finds_its_mistakes(tmp_path):
    (tmp_path / "correct.py").write_text(PROGRAM)
    (tmp_path / "wrong.py").write_text(PROGRAM + "\n".join(MISTAKES))
    # On PYTHONPATH, mypy treats the package as an installed one, which needs `py.typed`.
    environment = os.environ | {"PYTHONPATH": str(Path(simswarm.__file__).parents[1])}
    command = [sys.executable, "-m", "mypy", "--strict", "correct.py", "wrong.py"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    errors = re.findall(r"^(\S+): error: .*\[([\w-]+)\]$", done.stdout, re.MULTILINE)
    first = PROGRAM.count("\n") + 1
    expected = [(f"wrong.py:{line}", code) for line, code in enumerate(MISTAKES.values(), first)]
    assert errors == expected, done.stdout + done.stderr
