"""Finds the tasks that ended with an error by themselves, not through a fault, `needs` or Swarm."""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.trace.committed import TaskStateChanged
from simswarm.swarm.base.trace.containers import ContainerChanged, HealthChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed, ProcessRestarted
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.base.trace.traffic import DependencyFailed
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.world import World


def list_crashes(world: World, view: ClusterView) -> dict[str, str]:
    """Describe the end of each task that crashed by itself, by task id."""
    engines = [host.engine for host in world.hosts.values() if isinstance(host, Host)]
    if engines:
        exits = dict(crash for engine in engines for crash in engine.program_errors.items())
    else:
        exits = infer_program_errors(world.trace)
    # Memory that processes outside containers use is an injected fault.
    kills = (kill for kill in view.truth.oom_kills if not kill.other)
    return {task: f"exited with {code}" for task, code in exits.items()} | {
        kill.task: "was killed for lack of memory" for kill in kills
    }


def infer_program_errors(trace: Iterable[TraceRecord]) -> dict[str, int]:
    """Return task id → exit code, for the failed tasks whose exit nothing else explains.

    A real engine doesn't say why a container has exited. A task that Swarm stops ends in the state
    `shutdown`, unless it was unhealthy.
    """
    running: dict[str, ContainerChanged] = {}
    down: set[str] = set()
    exits: dict[str, int] = {}
    failed: set[str] = set()
    explained: set[str] = set()
    for record in trace:
        match record:
            case ContainerChanged(action="start"):
                running[record.task] = record
                if record.node in down:
                    explained.add(record.task)
            case ContainerChanged(action="die", exit_code=code):
                if running.pop(record.task, None) and code:
                    exits[record.task] = code
            case TaskStateChanged(to="failed"):
                failed.add(record.task)
            case HealthChanged(healthy=False) | DependencyFailed(effect="exit"):
                explained.add(record.task)
            # A graceful shutdown stops the containers before the node's own record.
            case ProcessCrashed() | EventFired(action="crash", undone=False):
                down.update(record.targets)
                explained.update(task for task in running if running[task].node in down)
            case ProcessRestarted():
                down.difference_update(record.targets)
            case EventFired(action="container"):
                explained.update(
                    start.task
                    for start in running.values()
                    if start.node in record.targets and start.service == record.service
                )
    return {task: code for task, code in exits.items() if task in failed and task not in explained}
