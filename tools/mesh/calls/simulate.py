"""Simulates the experiments that `cases.py` defines."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from random import Random

from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_data
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.worlds.sim.traffic import requests as simulated
from simswarm.worlds.world import World
from tools.mesh.calls import cases
from tools.mesh.calls.cases import Case, Flow, Outcome, Request, Run, Service, Step
from tools.mesh.simulate import OUTCOMES as MESH_OUTCOMES
from tools.servers.simulate import RecordingClient

BEGIN = cases.SETTLE + cases.LEAD_IN
"""The time of the first step in the scenario, in seconds."""
BOOT = 1
"""The boot time of a recorded node in seconds. Only its dockerd has to start."""
SLOT = SECOND // cases.RATE
FIRST_CALLER_PORT = 9000
OUTCOMES: Mapping[str, Outcome] = {**MESH_OUTCOMES, simulated.UNKNOWN_HOST: "unknown host"}


@dataclass
class JitteringClient(RecordingClient):
    """A client that sends at the real client's times: anywhere within each slot."""

    world: World
    random: Random

    def send(
        self, request: simulated.Request, report: Callable[[simulated.RequestOutcome], None]
    ) -> None:
        until_next_slot = SLOT - self.world.t % SLOT
        delay = until_next_slot + self.random.randrange(SLOT)
        self.world.env.call_in(delay, partial(super().send, request), report)


def simulate(case: Case, seed: int) -> Run:
    """Run a case once."""
    runner = ScenarioRunner(load_data(build_scenario(case)), RunOptions(seed=seed, digest=False))
    runner.form()
    assert not runner.startup.failure, runner.startup.failure
    random = Random(seed)
    outcomes: dict[str, list[simulated.RequestOutcome]] = {flow.name: [] for flow in case.flows}
    for state in runner.simulation.traffic.flows:
        state.client = JitteringClient(state.client, outcomes[state.name], runner.world, random)
    runner.play()
    origin = runner.world.origin + BEGIN * SECOND
    requests = {
        flow.name: tuple(
            _convert_outcome(flow, outcome, origin)
            for outcome in sorted(outcomes[flow.name], key=lambda outcome: outcome.sent)
            if (outcome.sent - origin) // SLOT in case.slots
        )
        for flow in case.flows
    }
    return Run(requests, tuple(step.time for step in case.steps))


def _convert_outcome(flow: Flow, outcome: simulated.RequestOutcome, origin: Instant) -> Request:
    error = outcome.calls[-1].error if flow.route == "vip" else outcome.error
    return Request((outcome.sent - origin) / SECOND, outcome.latency / SECOND, OUTCOMES[error])


def build_scenario(case: Case) -> JsonObject:
    """Return the scenario that does what the recorder does.

    Each `vip` flow has a caller service of the same name, which makes one call for each request.
    """
    services = {service.name: _build_service(case, service) for service in case.services}
    applications: JsonObject = {name: {"takes": "1ms"} for name in services}
    services["client"] = {"image": "server", "deploy": {"mode": "global"}}
    for port, flow in enumerate(case.flows, start=FIRST_CALLER_PORT):
        if flow.route == "vip":
            services[flow.name] = _build_caller(flow, port)
            applications[flow.name] = {
                "takes": "1ms",
                "calls": [{"to": flow.service, "connections": _choose_connections(flow)}],
                "resolve": "once" if flow.client == "once" else "always",
            }
    image = {"pull": "0s", "listen": f"{cases.LISTEN_MS}ms", "stop": f"{cases.STOP_MS}ms"}
    return {
        "simswarm": 1,
        "cluster": {
            "engine": "28",
            "managers": case.managers,
            "leader": "m1",
            "workers": len(case.nodes) - case.managers,
            "node": {"boot": f"{BOOT}s"},
        },
        "images": {"server": image},
        "applications": applications,
        "begin": "converged",
        "stack": {"services": services},
        "traffic": [_build_traffic(flow) for flow in case.flows],
        "events": [{"at": f"{BEGIN + step.time}s"} | _build_action(step) for step in case.steps],
        "until": f"{BEGIN + case.until + cases.TIMEOUT}s",
    }


def _build_service(case: Case, service: Service) -> JsonObject:
    deploy: JsonObject = {"replicas": service.replicas, "update_config": {"order": service.order}}
    if service.node is not None:
        deploy["placement"] = {"constraints": [f"node.hostname=={service.node}"]}
    elif case.managers == 1:
        deploy["placement"] = {"constraints": ["node.role==worker"]}
    port = f"{cases.PUBLISHED_PORTS[service.name]}:{cases.SERVER_PORT}"
    spec: JsonObject = {"image": "server", "ports": [port], "deploy": deploy}
    if service.has_health_check:
        interval = f"{cases.HEALTH_INTERVAL}s"
        spec["healthcheck"] = {"test": ["CMD", "/server", "check"], "interval": interval}
    return spec


def _build_caller(flow: Flow, port: int) -> JsonObject:
    return {
        "image": "server",
        "ports": [{"target": cases.SERVER_PORT, "published": port, "mode": "host"}],
        "deploy": {"placement": {"constraints": [f"node.hostname=={flow.node}"]}},
    }


def _build_traffic(flow: Flow) -> JsonObject:
    common = {
        "name": flow.name,
        "entry": flow.node,
        "balancer": "dns",
        "rate": f"{cases.RATE}/s",
        "timeout": f"{cases.TIMEOUT}s",
    }
    if flow.route == "vip":
        return common | {"to": flow.name, "via": "host"}
    return common | {"to": flow.service, "connections": _choose_connections(flow)}


def _choose_connections(flow: Flow) -> str:
    """Return the closest value of `connections`; the model has no pool of several connections."""
    return "kept" if flow.client in ("kept", "pool") else "new"


def _build_action(step: Step) -> JsonObject:
    match step.action:
        case "update":
            return {"update": {"service": step.target, "force": True}}
        case "crash":
            return {"crash": step.target}
        case "boot":
            return {"restart": step.target}
        case "partition":
            return {"partition": [[step.target]]}
        case "heal":
            return {"heal": "all"}
