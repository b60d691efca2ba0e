"""Compare OOM kills at a container's limit with a recording of a real swarm (`tools.oom_kills`)."""

import json

import pytest

from simswarm.docker.units import parse_rfc3339
from simswarm.swarm.base.time import SECOND
from tests.paths import DATA
from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow

RECORDINGS = DATA / "oom-kills"
LIFECYCLE_EVENTS = ("create", "start", "oom", "kill", "die", "stop")


def describe_task(server, task, events):
    status = task["Status"]
    container = status["ContainerStatus"]["ContainerID"]
    state = server.get(f"/containers/{container}/json")["State"]
    actions = [event["Action"] for event in events if event["Actor"]["ID"] == container]
    return {
        "state": status["State"],
        "message": status["Message"],
        "error": status.get("Err", ""),
        "exit_code": state["ExitCode"],
        "oom_killed": state["OOMKilled"],
        "events": [action for action in actions if action in LIFECYCLE_EVENTS],
    }


def test_tasks_containers_and_events_agree_with_a_real_swarm(tmp_path):
    path = tmp_path / "scenario.yaml"
    (tmp_path / "stack.yml").write_text((RECORDINGS / "stack.yml").read_text())
    path.write_text("""
simswarm: 1
cluster: {managers: 1, workers: 0, engine: "20.10"}
images: {"hog:8m": {memory: 8m}, "hog:64m": {memory: 64m}}
stack: ./stack.yml
""")
    with served_in_thread(path, speed=0) as server:
        server.advance("40s")
        now = parse_rfc3339(server.get("/info")["SystemTime"])
        lines = server.get(f"/events?since=1&until={now // SECOND}.{now % SECOND:09}").splitlines()
        events = [json.loads(line) for line in lines]
        simulated = {}
        for task in sorted(server.get("/tasks"), key=lambda task: task["CreatedAt"]):
            name = server.get(f"/services/{task['ServiceID']}")["Spec"]["Name"]
            simulated.setdefault(name, []).append(describe_task(server, task, events))
    assert simulated == json.loads((RECORDINGS / "20.10.json").read_text())
