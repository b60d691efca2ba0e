"""A new leader interrupts the start of tasks that are on a network (moby/moby#35508)."""

from __future__ import annotations

import pytest

import simswarm
from tests.oracles.runner import run_checked

CREATE = (
    "service create --constraint node.role==worker "
    "--health-cmd check --health-interval 5s --health-start-period 10m"
)


def test_a_task_on_a_network_runs_without_being_healthy_and_others_continue_waiting():
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1}}
images: {{"db:1": {{healthy: never}}}}
events:
  - {{at: 1s, docker: network create -d overlay data}}
  - {{at: 2s, docker: "{CREATE} --name attached --network data db:1"}}
  - {{at: 2s, docker: "{CREATE} --name alone db:1", may_fail: true}}
  - {{id: restart, at: 30s, crash: {{target: m1, graceful: true}}, for: 2s}}
expect:
  - {{running: {{service: attached, exactly: 0, during: 0s..restart}}}}
  - {{running: {{service: attached, exactly: 1, seen_by: managers, during: end}}}}
  - {{running: {{service: alone, exactly: 0, during: restart..restart + 60s}}}}
until: 91s
""")
    assert done.verdict == "pass"
    assert [record.get("service") for record in done.trace.records("task.unbound")] == ["attached"]


def test_such_a_task_gets_no_requests_when_it_is_healthy_but_a_running_one_does():
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1, gossip: on}}
images: {{"db:1": {{healthy: 40s}}, "web:1": {{healthy: 1s}}}}
events:
  - {{at: 1s, docker: network create -d overlay data}}
  - {{at: 2s, docker: "{CREATE} --name web --network data web:1"}}
  - {{at: 2s, docker: "{CREATE} --name db --network data db:1"}}
  - {{at: 30s, crash: {{target: m1, graceful: true}}, for: 2s}}
traffic: [{{to: web, via: vip, from: w1, rate: 1/s}}, {{to: db, via: vip, from: w1, rate: 1/s}}]
expect:
  - {{availability: {{service: web, during: 20s..90s, failed_requests: 0}}}}
  - {{at_end: "services.db.running == 1"}}
  - {{availability: {{service: db, during: 80s..90s, failed_requests: 0}}}}
until: 91s
""")
    assert [expectation["verdict"] for expectation in done.result["expectations"]] == [
        "pass",
        "pass",
        "fail",
    ]
    assert "w1" in [
        record.node
        for record in done.trace.records("engine.health")
        if record.get("service") == "db"
    ]


@pytest.mark.parametrize(("network", "runs_again"), [("", True), ("--network data", False)])
def test_after_a_clean_stop_a_task_whose_start_no_manager_heard_of_runs_again_unless_it_was_kept(
    network, runs_again
):
    # On Engine 28.5.2, the task on a network was complete afterwards, and was replaced.
    done = run_checked(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1}}
images: {{"db:1": {{pull: 2s}}}}
events:
  - {{at: 0s, docker: network create -d overlay data}}
  - {{at: 100ms, docker: "service create -d --constraint node.role==worker {network} db:1"}}
  - {{at: 1s, crash: {{target: m1, lose: nothing}}, for: 5s}}
  - {{at: 4s, crash: {{target: w1, graceful: true}}, for: 2s}}
until: 20s
""")
    actions = done.trace.records("engine.container")
    first, second = (action.get("task") for action in actions if action.get("action") == "start")
    assert (first == second) == runs_again
    assert done.verdict == "pass"
