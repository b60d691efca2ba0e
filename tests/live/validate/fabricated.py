"""A worker's crash with short timers, and simulated runs of it that pose as real ones."""

from pathlib import Path
from typing import Any

from simswarm.live.validate.runs import RealRun, read_real_run
from simswarm.runner.options import RunOptions
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario

IMAGE = "simswarm-test/absent:1"
SCENARIO = f"""\
simswarm: 1
name: crash
stack:
  services:
    web:
      image: {IMAGE}
      deploy:
        replicas: 2
        placement: {{constraints: [node.role == worker]}}
        restart_policy: {{delay: 2s}}
        update_config: {{monitor: 1s}}
cluster: {{managers: 1, workers: 2, raft: {{tick: 200ms}}, dispatcher_heartbeat: 2s}}
events:
  - {{id: crash, when: services.web.running == 2, crash: w2}}
expect:
  - {{name: noticed, eventually: "nodes.w2.status == 'down'", after: crash, within: 60s}}
  - {{name: replaced, converged: {{after: crash, within: 60s}}}}
  - {{name: moved, at_end: nodes.w1.tasks == 2}}
"""
OF_IMAGE = f'images["{IMAGE}"]'


def posing(
    kind: str = "simswarm",
    settings: dict[str, Any] | None = None,
    text: str = SCENARIO,
    seed: int = 1000,
    **live: Any,
) -> Run:
    """Simulate a run with other settings, and give it the result and scenario of a real one."""
    conditions = {"cluster.gossip": True, f"{OF_IMAGE}.pull": "0s"}
    run = play(load_scenario(text, conditions | (settings or {})), RunOptions(seed=seed))
    run.scenario = load_scenario(text)
    run.result["live"] = {"engine": "docker", "kind": kind, "engine_version": "20.10.24", **live}
    return run


def saved(run: Run, path: Path) -> RealRun:
    return read_real_run(Bundle(run.save(path)))
