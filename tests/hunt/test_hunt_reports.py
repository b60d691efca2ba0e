"""Runs with a planted bug report what happened, with the settings that the user chose."""

import pytest

import simswarm
from simswarm.files.problems import ScenarioErrors
from simswarm.hunt import planfile
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.swarm.failures import summarize_run

pytestmark = pytest.mark.usefixtures("raft_mutants")

STALE_READ = """
simswarm: 1
seed: 1009961184
cluster: {managers: 3, workers: 0, raft: {tick: 50ms, election_tick: 4}}
events: [{at: 1ms, raft: {do: campaign, target: m1}}]
x-hunt: {mutant: L10, network: slow, fault_phase: 151ms, clients: 3, reads: index}
"""
DIVERGED_LOGS = """
simswarm: 1
cluster: {managers: 3, workers: 0}
x-mutant: R20
events:
- {at: 1s, partition: [[m1]]}
- {at: 2s, docker: "--host m1 network create -d overlay x"}
until: 20s
"""


def test_a_stale_read_names_its_read_only_client_and_the_acknowledged_entry():
    message = simswarm.run(STALE_READ).result["hunt"]["message"]
    assert "of read-only client 6" in message
    assert "entry 6 was acknowledged to a client before" in message


def test_two_different_networks_are_an_error():
    with pytest.raises(ScenarioErrors, match=r"is lan, but x-hunt\.network is slow"):
        simswarm.run(STALE_READ, set={"cluster.network": "lan"})


@pytest.mark.parametrize("network", ["perfect", "lan", "slow"])
def test_a_saved_finding_names_its_network_once(network):
    text = planfile.write(planfile.Finding(Plan(network=network)))
    assert text.count("network:") == 1
    assert planfile.read(text).plan.network == network


def test_a_full_trace_has_the_answers_to_clients_and_so_has_its_replay():
    run = simswarm.run(STALE_READ, set={"x-trace": "full"})
    assert any(record.kind == "client.answer" for record in run.trace)
    assert simswarm.run(run.lock()).result["trace_digest"] == run.result["trace_digest"]


@pytest.mark.slow
def test_checkers_stop_with_a_plain_reason_when_committed_logs_diverge():
    run = simswarm.run(DIVERGED_LOGS)
    reasons = {invariant.stopped for invariant in run.invariants if invariant.stopped}
    assert reasons == {"the managers no longer agree on the committed log"}
    assert {failure.kind for failure in summarize_run(run).failures} == {"invariant"}
