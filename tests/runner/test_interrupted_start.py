"""A new leader interrupts the start of tasks that are on a network (moby/moby#35508)."""

from __future__ import annotations

import simswarm

CREATE = "service create --constraint node.role==worker --health-cmd false --health-start-period 10m"


def test_a_task_on_a_network_runs_without_being_healthy_and_others_go_on_waiting():
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1}}
images: {{"db:1": {{healthy: never}}}}
events:
  - {{at: 1s, docker: network create -d overlay data}}
  - {{at: 2s, docker: "{CREATE} --name attached --network data db:1"}}
  - {{at: 2s, docker: "{CREATE} --name alone db:1"}}
  - {{id: restart, at: 30s, crash: {{target: m1, graceful: true}}, for: 2s}}
expect:
  - {{running: {{service: attached, exactly: 0, during: 0s..restart}}}}
  - {{running: {{service: attached, exactly: 1, after: restart, within: 60s}}}}
  - {{running: {{service: alone, exactly: 0, during: restart..restart + 60s}}}}
until: 91s
""")
    assert done.verdict == "pass"
    assert [one.get("service") for one in done.trace.records("task.unbound")] == ["attached"]


def test_such_a_task_never_gets_its_name_but_a_running_one_keeps_it():
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1, gossip: on}}
images: {{"db:1": {{healthy: 40s}}, "web:1": {{healthy: 1s}}}}
events:
  - {{at: 1s, docker: network create -d overlay data}}
  - {{at: 2s, docker: "{CREATE} --name web --network data web:1"}}
  - {{at: 2s, docker: "{CREATE} --name db --network data db:1"}}
  - {{at: 30s, crash: {{target: m1, graceful: true}}, for: 2s}}
expect:
  - {{always: "nodes.w1.gossip_mismatch == ''", during: 20s..40s}}
  - {{at_end: "nodes.w1.gossip_mismatch.startsWith('missing: on data')"}}
  - {{name: up, availability: {{service: db, during: 60s..90s, failed_requests: 0}}}}
traffic: [{{to: db, from: w1, rate: 1/s, start: 60s}}]
until: 90s
""")
    verdicts = [one["verdict"] for one in done.result["expectations"]]
    assert verdicts == ["pass", "pass", "fail"]
