"""Check the types of a result against real runs and the reference page."""

from __future__ import annotations

import msgspec
import pytest

import simswarm
from simswarm import lab
from simswarm.check.invariant import Invariant
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.raft.plan import Plan
from simswarm.runner.results import schema
from tools.result_reference import PAGE, update_tables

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
    absent = set(schema.Result.__annotations__) - set(run.result)
    assert absent == {"interrupted", "hunt", "live", "passed_seeds", "spared", "turns"}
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
