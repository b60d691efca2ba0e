"""A manager that returns from an outage can cause an election."""

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.runner.progress.quirks import Quirk

SWARM = "simswarm: 1\ncluster: {leader: m1, managers: 3, workers: 0, node: {boot: 1s}}\n"


@pytest.mark.parametrize(
    ("fault", "verdict", "names_quirk"),
    [
        ("crash: m2, for: 30s", "fail", True),
        ("crash: m2, for: 22s", "pass", False),  # It is back just before a retransmission.
        ("crash: {target: m2, graceful: true}, for: 30s", "pass", False),
        ("partition: [[m2]], for: 30s", "fail", False),  # It has campaigned during the cut.
    ],
)
def test_a_follower_deposes_the_leader_if_it_is_back_long_before_a_retry(
    fault, verdict, names_quirk
):
    # Without `until`, the run itself must wait for the retry.
    events = f"events: [{{at: 1s, {fault}}}]\n"
    run = simswarm.run(SWARM + events + "expect: [{raft: {leader_changes: 0}}]", seed=1)
    assert run.result["verdict"] == verdict
    story = " ".join(line.text for line in Story().tell(run.trace))
    assert (Quirk.RETURNING_MANAGER_DEPOSES_LEADER.label in story) == names_quirk


@pytest.mark.slow
def test_a_restarted_managers_agent_first_connects_to_any_manager():
    scenario = SWARM + "events: [{at: 1s, crash: m2, for: 1s}]\nuntil: 8s"
    managers = {
        record.get("manager")
        for seed in range(1, 13)
        for record in simswarm.run(scenario, seed=seed).trace
        if (record.kind, record.node) == ("agent.session", "m2") and record.t > 1
    }
    assert managers == {"m1", "m2", "m3"}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_a_patch_waits_until_the_leader_reaches_the_rebooted_manager(seed):
    run = simswarm.run(SWARM + "events: [{at: 1s, patch: {target: m2, down: 30s}}]", seed=seed)
    (reached,) = (record.t for record in run.trace if record.kind == "raft.reconnected")
    steps = {record.get("step"): record.t for record in run.trace if record.kind == "patch.step"}
    assert steps["back"] >= reached
    # The connection was closed before the power went off, so TCP has no backoff.
    assert run.result["raft"]["term"] == 1
    assert reached - steps["off"] < 30 + 1 + 10


OUTAGES = """
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 1, leader: m1}
stack:
  services:
    db: {image: "db:1", deploy: {placement: {constraints: [node.hostname == m2]}}}
events:
  - {id: first, at: 10s, crash: m2, for: 1m}
  - {id: second, at: 160s, crash: m2, for: 1m}
expect:
  - converged: {after: first, within: 150s, stable: 30s}
  - converged: {after: first + 90s, within: 10s}
  - update: {service: db, state: completed, after: first, within: 100s}
  - converged: {after: first, within: 30s}
  - converged: {after: second, within: 30s}
"""


@pytest.mark.slow
def test_a_missed_deadline_names_a_deposal_only_if_the_deadline_ran_without_a_leader():
    run = simswarm.run(OUTAGES, seed=2)
    interrupted, leaderless, update, before, after = run.expectations
    assert {result.verdict for result in run.expectations} == {"fail"}
    for result in (interrupted, leaderless, update):
        assert result.quirks == (Quirk.RETURNING_MANAGER_DEPOSES_LEADER.label,)
        assert "a returning manager deposed the leader at" in result.message
    assert "m2, which is down" not in interrupted.message
    assert before.quirks == after.quirks == ()
