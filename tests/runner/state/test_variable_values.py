"""Every variable of conditions has a scenario in which its value is known.

Choose a value that differs from the variable's initial value, and from those of similar variables.
"""

from __future__ import annotations

import json
import re

import pytest

import simswarm
from simswarm.runner.runner import ScenarioRunner
from simswarm.runner.state.variables import build_variables
from simswarm.scenario.grammar import variables
from simswarm.scenario.loading.load import resolve_scenario

HEADER = "simswarm: 1\nbegin: converged\n"
DIGEST = "sha256:" + "a" * 64

PLACEMENT = """
cluster: {managers: 1, workers: 2, zones: [a, b], existing: {secrets: [token]}}
stack:
  services:
    agent: {image: agent, secrets: [{source: token, target: password}], deploy: {mode: global}}
    web:
      image: web
      deploy: {placement: {constraints: [node.hostname == w1], max_replicas_per_node: 3}}
    job: {image: job, deploy: {mode: replicated-job, replicas: 2}}
  secrets: {token: {external: true}}
images: {job: {exit: {after: 1s, code: 0}}}
events: [{at: 1s, scale: {web: 5}}, {at: 9s, crash: w1}]
until: 10s
"""
UPDATE = f"""
cluster: {{managers: 1, workers: 0}}
stack:
  services:
    web: {{image: "web:1", deploy: {{replicas: 4, update_config: {{delay: 1m}}}}}}
images: {{"web:2@{DIGEST}": {{}}}}
events: [{{at: 1s, update: {{service: web, image: "web:2@{DIGEST}"}}}}]
until: 15s
"""
EXITS = """
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: web, deploy: {replicas: 4, restart_policy: {condition: none}}}}}
events:
  - {at: 1s, container: {target: web.1, exit: 137}}
  - {at: 1s, container: {target: web.2, exit: 0}}
  - {at: 1s, container: {target: web.3, exit: 137}}
  - {at: 1s, container: {target: web.4, exit: 137}}
  - {at: 2s, scale: {web: 5}}
  - {at: 9s, container: {target: web.5, exit: 3}}
until: 10s
"""
TRAFFIC = """
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: web, ports: ["80:80"]}}}
traffic:
  - {name: kept, to: web, rate: 1/s, connections: kept}
  - {name: new, to: web, rate: 1/s}
events: [{at: 3s, container: {target: web.1, exit: 1}}]
until: 6s
"""
COMMANDS = """
cluster: {managers: 1, workers: 1, raft: {snapshot_interval: 1}}
events:
  - {id: good, at: 1s, docker: node update --availability drain w1}
  - {id: bad, at: 2s, docker: --host w1 node ls, may_fail: true}
until: 3s
"""
FAILOVER = """
cluster: {managers: 3, workers: 1}
stack:
  services: {web: {image: web, networks: [front], deploy: {replicas: 4}}}
  networks: {front: }
events: [{at: 1s, crash: m1}]
until: 60s
"""
CASES: dict[str, tuple[str, dict[str, object]]] = {
    "placement": (
        PLACEMENT,
        {
            "services.web.desired": 5,
            "services.web.running": 3,
            "services.web.healthy": 0,
            "services.agent.healthy": 2,
            "services.web.pending": 2,
            "services.web.tasks": 5,
            "services.job.tasks": 0,
            "services.job.completed": 2,
            "services.agent.secrets['password']": "token",
            "services.agent.max_per_zone": 2,
            "services.agent.min_per_zone": 1,
            "services.web.min_per_zone": 0,
            "services.agent.max_per_node": 1,
            "services.web.max_per_node": 3,
            "services.agent.min_per_node": 1,
            "services.web.min_per_node": 0,
            "nodes.w1.tasks": 4,
            "nodes.w1.status": "ready",
            "nodes.w1.up": False,
            "nodes.w2.up": True,
            "time": 10.0,
        },
    ),
    "update": (
        UPDATE,
        {
            "services.web.updating": True,
            "services.web.update_state": "updating",
            "services.web.update_message": "update in progress",
            "services.web.image": "web:2",
            "services.web.digest": DIGEST,
            "services.web.versions": 2,
            "services.web.images['web:1']": 3,
            "services.web.images['web:2']": 1,
        },
    ),
    "exits": (
        EXITS,
        {
            "services.web.killed": 3,
            "services.web.failed": 4,
            "services.web.last_error": "task: non-zero exit (3)",
            "services.web.updating": False,
            "tasks['web.1'].state": "failed",
            "tasks['web.1'].desired_state": "shutdown",
            "tasks['web.1'].error": "task: non-zero exit (137)",
            "tasks['web.1'].node": "m1",
        },
    ),
    "traffic": (
        TRAFFIC,
        {
            "flows.new.requests": 6,
            "flows.new.failed_requests": 3,
            "flows.new.errors['connection refused']": 3,
            "flows.new.last_error": "connection refused",
            "flows.new.last_service": "web",
            "flows.new.broken_connections": 0,
            "flows.kept.broken_connections": 1,
            "services.web.failed_requests": 6,
            "services.web.broken_connections": 1,
        },
    ),
    "commands": (
        COMMANDS,
        {
            "events.good.command": "node update --availability drain w1",
            "events.good.output": "w1",
            "events.good.error": "",
            "events.bad.error.contains('not a swarm manager')": True,
            "nodes.m1.last_command.command": "node update --availability drain w1",
            "nodes.m1.last_command.output": "w1",
            "nodes.w1.last_command.error.contains('not a swarm manager')": True,
            "nodes.w1.availability": "drain",
            "nodes.w1.role": "worker",
            "nodes.m1.role": "manager",
            "raft.snapshots": 1,
        },
    ),
    "failover": (
        FAILOVER,
        {
            "(raft.leader in ['m2', 'm3'])": True,
            "nodes[raft.leader].leader": True,
            "nodes.m1.leader": False,
            "raft.term": 2,
            "raft.members": 3,
            "raft.members_reachable": 2,
            "raft.leader_changes": 1,
            "raft.leaders_in_same_term": 1,
            "nodes.m1.status": "down",
            "nodes.w1.gossip_members": 3,
            "nodes.m1.gossip_deaths": 3,
            "nodes.w1.gossip_mismatch": "",
            "nodes.w1.gossip_false_tombstones": 0,
            "size(nodes.w1.resolves['tasks.web'])": 4,
        },
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_variables_have_their_known_values(case):
    scenario, values = CASES[case]
    expect = [{"at_end": f"{path} == {json.dumps(value)}"} for path, value in values.items()]
    results = simswarm.run(f"{HEADER}{scenario}expect: {json.dumps(expect)}").expectations
    assert len(results) == len(values)
    assert [result.message for result in results if result.verdict != "pass"] == []


def test_every_variable_has_a_known_value():
    commands = [f"{variables.LAST_COMMAND}.{name}" for name in variables.COMMAND]
    names = {
        "services": [*variables.SERVICE, variables.IMAGES, variables.SECRETS],
        "tasks": variables.TASK,
        "flows": [*variables.FLOW, variables.ERRORS],
        "events": variables.COMMAND,
        "nodes": [*variables.NODE, variables.RESOLVES, *commands],
    }
    subject = r"(\.\w+|\['[^']+'\])"
    patterns = [rf"{root}{subject}\.{name}" for root in names for name in names[root]]
    patterns += ["time", *(rf"raft\.{name}" for name in variables.RAFT)]
    checked = " ".join(path for _, values in CASES.values() for path in values)
    assert [pattern for pattern in patterns if not re.search(rf"\b{pattern}\b", checked)] == []


def test_a_late_leave_event_causes_false_tombstones_and_a_mismatch():
    scenario = f"""{HEADER}
cluster: {{managers: 1, workers: 1, gossip: true, engine: "28"}}
stack:
  services: {{web: {{image: web, networks: [front], deploy: {{mode: global}}}}}}
  networks: {{front: }}
"""
    runner = ScenarioRunner(resolve_scenario(scenario, None))
    runner.form()
    own, peer = map(runner.state.gossip_tables, ("m1", "w1"))
    (front,) = {network for network, _ in own.discovery.names}
    own.gossip.db._mark_entries_deleted(front, peer.gossip.name)

    nodes = build_variables(runner.state)["nodes"]
    # The task on w1 is an endpoint and an overlay peer; w1's load balancer is only a peer.
    assert [nodes[name]["gossip_false_tombstones"] for name in ("m1", "w1")] == [3, 0]
    assert nodes["m1"]["gossip_mismatch"].startswith("missing: on front")
    assert nodes["w1"]["gossip_mismatch"] == ""
