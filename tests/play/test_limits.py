"""Tests that the playground refuses events that would stall it, and continues afterwards."""

from __future__ import annotations

import pytest

from simswarm.play.limits import MAX_TASKS
from simswarm.play.playground import MAX_NODES
from tests.play.scripts import run_script

SETUP = "docker swarm init\ndocker service create -d --name web --replicas 2 nginx\n"
TOO_MANY = f"at most {MAX_TASKS} tasks"
STACK = "{services: {a: {image: nginx, deploy: {replicas: 5000}}}}"


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("docker service create --replicas 99999 nginx", TOO_MANY),
        (f"docker service create --replicas {MAX_TASKS - 1} nginx", TOO_MANY),
        ("docker service create --mode replicated-job --replicas 5000 nginx", TOO_MANY),
        ("docker service create --name web --replicas 5000 nginx", TOO_MANY),
        ("docker service update --replicas 5000 web", TOO_MANY),
        ("docker service scale web=5000 web=1", TOO_MANY),
        ("docker service scale web=1000000", TOO_MANY),
        ("docker service create --replicas 1000000 nginx", TOO_MANY),
        ("docker service update --replicas 1000000 web", TOO_MANY),
        (f"echo '{STACK.replace('5000', '1000000')}' | docker stack deploy -c - s", TOO_MANY),
        (f"echo '{STACK}' | docker stack deploy -c - s", TOO_MANY),
        (f"sim event 'deploy: {STACK}'", TOO_MANY),
        ("sim event 'scale: {web: 5000}'", TOO_MANY),
        ("sim event 'update: {service: web, replicas: 5000}'", TOO_MANY),
        ("sim event 'docker: service scale web=5000'", TOO_MANY),
        ("sim event '{every: 1s, docker: service create nginx}'", "add --name"),
        ("sim event '{every: 1ms, note: tick}'", "'every' to at least"),
        ("sim event 'docker: {command: node rm x, retry: 1ms}'", "'retry' to at least"),
        ("docker swarm update --dispatcher-heartbeat 1ns", "heartbeat to at least"),
    ],
)
@pytest.mark.slow
def test_an_excessive_event_is_refused_without_a_trace(line: str, message: str) -> None:
    transcript = run_script(SETUP + line)
    assert transcript.last.status == 1
    assert message in transcript.last.output
    assert transcript.recording == run_script(SETUP).recording


def test_the_limit_counts_a_scaled_service_once_even_if_it_is_named_by_id() -> None:
    transcript = run_script(f"{SETUP}docker service scale -d $(docker service ls -q)={MAX_TASKS}")
    assert transcript.last.status == 0


def test_no_machine_can_join_beyond_the_limit() -> None:
    nodes = [f"node{number}" for number in range(MAX_NODES)]
    transcript = run_script(
        "docker swarm init\nsim event 'join: node1'\nsim event 'join: w99'", nodes=nodes
    )
    assert [command.status for command in transcript.commands] == [0, 0, 1]
    assert f"at most {MAX_NODES} nodes" in transcript.last.output
