"""Simulates the experiments that `cases.py` defines."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Trace
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_data
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.committed import NodeStateChanged
from simswarm.swarm.base.trace.containers import ContainerChanged, HealthChanged, ListeningChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.gossip import ServiceRecordChanged
from simswarm.worlds.sim.traffic import requests as simulated
from simswarm.worlds.sim.world import as_simulated
from tools.mesh import cases
from tools.mesh.cases import CRASHED, ENTRIES, Case, Change, Event, Flow, Outcome, Request, Run
from tools.servers.simulate import RecordingClient

BEGIN, END = 20, 90
"""The times of the action, and of the last request that counts."""
OUTCOMES: Mapping[str, Outcome] = {
    "": "answered",
    simulated.REFUSED: "refused",
    simulated.RESET: "closed",
    simulated.NO_ROUTE: "no route",
    simulated.TIMED_OUT: "timed out",
}
_TABLE_CHANGES: Mapping[str, Change] = {"add": "added", "disable": "disabled", "remove": "removed"}


def simulate(case: Case, seed: int) -> Run:
    """Run a case once.

    All requests to a simulated service take equally long, so the slow ones have a run of their own.
    Only their outcomes are compared, which needs no events.
    """
    quick, slow = _run(case, seed, cases.QUICK), _run(case, seed, (case.slow,))
    return Run(quick.requests + slow.requests, quick.events)


def scenario(case: Case, flows: tuple[Flow, ...]) -> JsonObject:
    """Return the scenario that does what the recorder does."""
    deploy: JsonObject = {
        "replicas": case.replicas,
        "placement": {"constraints": ["node.role==worker"]},
    }
    web: JsonObject = {"image": "web", "ports": [f"{cases.PORT}:80"], "deploy": deploy}
    web["stop_grace_period"] = f"{cases.GRACE}s"
    # A slow start, as under emulation, gives the time between two containers a phase of its own.
    image = {"pull": "0s", "start": "6s", "listen": f"{cases.LISTEN}s", "sigterm": "ignore"}
    if case.has_health_check:
        interval = f"{cases.HEALTH_INTERVAL}s"
        web["healthcheck"] = {"test": "test -e /healthy", "interval": interval, "retries": 100}
        image["healthy"] = f"{cases.HEALTHY}s"
    action: JsonObject = {"crash": CRASHED}
    if case.action != "crash":
        deploy["update_config"] = {"order": case.action, "delay": f"{case.delay}s"}
        action = {"update": {"service": "web", "force": True}}
    common = {"to": "web", "balancer": "dns", "timeout": f"{flows[0].timeout}s"}
    return {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 2, "engine": "20.10"},
        "images": {"web": image},
        "applications": {"web": {"takes": f"{flows[0].takes}s" if flows[0].takes else "10ms"}},
        "begin": "converged",
        "stack": {"services": {"web": web}},
        "traffic": [
            common | {"name": flow.entry, "entry": flow.entry, "rate": f"{flow.rate}/s"}
            for flow in flows
        ],
        "events": [{"at": f"{BEGIN}s"} | action],
        "until": f"{END + flows[0].timeout}s",
    }


def _run(case: Case, seed: int, flows: tuple[Flow, ...]) -> Run:
    runner = ScenarioRunner(load_data(scenario(case, flows)), RunOptions(seed=seed, digest=False))
    runner.form()
    assert not runner.startup.failure, runner.startup.failure
    noted: dict[str, list[simulated.RequestOutcome]] = {}
    for state in runner.simulation.traffic.flows:
        state.client = RecordingClient(state.client, noted.setdefault(state.name, []))
    hosts = as_simulated(runner.world).hosts.items()
    old = [(node, found) for node, host in hosts for found in host.engine.containers.values()]
    runner.play()
    origin, trace = runner.world.origin, runner.finish().trace
    tasks = {r.address: r.task for r in trace if isinstance(r, ServiceRecordChanged)}
    requests = (
        Request(
            flow,
            (outcome.sent - origin) / SECOND - BEGIN,
            outcome.latency / SECOND,
            OUTCOMES[outcome.error],
            "" if outcome.error else tasks[outcome.route.address],
        )
        for flow in flows
        for outcome in noted[flow.entry]
        if outcome.sent - origin < END * SECOND
    )
    signals = (
        Event(
            (container.sigterm_at - origin) / SECOND - BEGIN, container.config.task, "sigterm", node
        )
        for node, container in old
        if container.sigterm_at is not None
    )
    events = sorted((*_list_events(case, trace), *signals), key=lambda event: event.time)
    return Run(tuple(requests), tuple(events))


def _list_events(case: Case, trace: Trace) -> Iterator[Event]:
    crashed = []
    for record in trace:
        at, node = record.t - BEGIN, record.node
        match record:
            case ContainerChanged(action="start", task=task):
                crashed += [task] if node == CRASHED else []
                yield Event(at, task, "start", node)
            case ContainerChanged(action="die") if case.action != "crash":
                yield Event(at, record.task, "exit", node)
            case ListeningChanged(listening=True):
                yield Event(at, record.task, "listen", node)
            case HealthChanged(healthy=True):
                yield Event(at, record.task, "healthy", node)
            # The recorded service wasn't part of a stack, so it had no default network.
            case ServiceRecordChanged(network="ingress") if node in ENTRIES:
                yield Event(at, record.task, _TABLE_CHANGES[record.action], node)
            case ProcessCrashed():
                yield from (Event(at, task, "crash", node) for task in crashed)
            case NodeStateChanged(to="down") if at > 0:
                yield from (Event(at, task, "node down", CRASHED) for task in crashed)
