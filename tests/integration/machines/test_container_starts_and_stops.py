"""An engine starts one container at a time, and PID 1 gets only the signals that it handles."""

from __future__ import annotations

from itertools import pairwise

import pytest

import simswarm

LOOP = "while true; do sleep 1; done"


def run_web(service, workers=0, **keys):
    cluster = {"managers": 1, "workers": workers}
    stack = {"services": {"web": {"image": "alpine:3.20", **service}}}
    return simswarm.run({"simswarm": 1, "cluster": cluster, "stack": stack, **keys})


def list_actions(run, action):
    records = run.trace.records("engine.container")
    return [record for record in records if record.get("action") == action]


@pytest.mark.parametrize(("start", "gap"), [("500ms", 0.1), ("3s", 0.6), ("20s", 1)])
def test_each_engine_starts_its_containers_in_turn(start, gap):
    service = {"command": "./serve", "deploy": {"replicas": 8}}
    run = run_web(service, workers=1, images={"alpine:3.20": {"start": start}})
    for node in ("m1", "w1"):
        times = [record.t for record in list_actions(run, "start") if record.node == node]
        assert [later - earlier for earlier, later in pairwise(times)] == pytest.approx([gap] * 3)


def test_a_crash_empties_the_queue_of_starts():
    service = {"command": "./serve", "deploy": {"replicas": 200}}
    run = run_web(service, events=[{"at": "4s", "crash": "m1", "for": "1s"}], until="20s")
    assert any(record.t > 5 for record in list_actions(run, "start"))


# Each of the commands without a description of its image was tried on Engine 28.5.2.
@pytest.mark.parametrize(
    ("service", "image", "is_killed"),
    [
        ({"command": "sleep 1000"}, {}, True),
        ({"command": "ping docker.com"}, {}, True),
        ({"command": ["sh", "-c", LOOP]}, {}, True),
        ({"command": "sh", "tty": True}, {}, True),
        ({"command": "sleep 1000", "stop_signal": "SIGINT"}, {}, True),
        ({"command": ["sh", "-c", f"trap 'exit 0' INT; {LOOP}"]}, {}, True),
        ({"command": ["sh", "-c", f"trap 'exit 0' TERM; {LOOP}"]}, {}, False),
        ({"command": "sleep 1000", "init": True}, {}, False),
        ({"command": "top"}, {}, False),
        ({"command": "./serve"}, {"listen": "never"}, False),
        ({"command": "sleep 1000"}, {"sigterm": "drop"}, False),
        ({"command": "sleep 1000"}, {"stop": "1s"}, False),
        ({"command": "sleep 1000", "init": True}, {"sigterm": "ignore"}, True),
    ],
)
def test_a_command_without_a_signal_handler_is_killed(service, image, is_killed):
    events = [{"at": "10s", "scale": {"web": 0}}]
    run = run_web(service, images={"alpine:3.20": image}, events=events, until="30s")
    (death,) = list_actions(run, "die")
    assert death.get("exit_code") == (137 if is_killed else 0)
    assert (death.t > 20) == is_killed
