"""A one-way cut stalls TCP in both directions, except in Raft-only runs."""

import pytest

import simswarm

CUT = "loss: 100%, oneway: true"


def run_with_fault(link: str, expectation: str) -> simswarm.Run:
    return simswarm.run(
        "simswarm: 1\nbegin: converged\ncluster: {managers: 1, workers: 2}\n"
        "stack: {services: {web: {image: 'web:1', deploy: {replicas: 3}}}}\n"
        f"events: [{{id: cut, at: 10s, link: {{{link}}}}}]\nuntil: 60s\nexpect: [{expectation}]"
    )


@pytest.mark.parametrize("ends", ["from: m1, to: w1", "to: w1, only: raft"])
def test_a_worker_that_receives_nothing_is_marked_down(ends):
    """Engine 20.10.24 took 19 to 20 s in three runs."""
    is_down = "{eventually: \"nodes.w1.status == 'down'\", after: cut, within: 25s}"
    assert run_with_fault(f"{ends}, {CUT}", is_down).verdict == "pass"


@pytest.mark.parametrize("fault", [f"{CUT}, only: gossip", "loss: 20%, oneway: true"])
def test_a_worker_stays_ready_under_other_one_way_faults(fault):
    is_ready = "{always: \"nodes.w1.status == 'ready'\"}"
    assert run_with_fault(f"to: w1, {fault}", is_ready).verdict == "pass"


@pytest.mark.parametrize(("section", "is_stalled"), [("", True), ("x-hunt: {}", False)])
def test_a_follower_that_can_only_receive_campaigns_unless_the_run_is_raft_only(
    section, is_stalled
):
    run = simswarm.run(
        f"simswarm: 1\ncluster: {{managers: 3, workers: 0}}\n{section}\n"
        f"events: [{{at: 1s, link: {{from: m3, {CUT}}}, for: 60s}}]"
    )
    roles = [r.get("role") for r in run.trace if r.kind == "raft.role" and r.node == "m3"]
    assert ("candidate" in roles) == is_stalled
