"""Simulates the nginx experiments that `cases.py` defines."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_data
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.worlds.sim.traffic import requests as simulated
from simswarm.worlds.sim.world import as_simulated
from tools.servers.cases import (
    PORT,
    Case,
    Cut,
    Download,
    Outcome,
    Replace,
    Request,
    Run,
    Stop,
    Unknown,
)

OUTCOMES: dict[str, Outcome] = {
    "": "ok",
    simulated.UNKNOWN_HOST: "no address",
    simulated.REFUSED: "refused",
    simulated.RESET: "closed",
    simulated.TIMED_OUT: "timeout",
    simulated.NO_ROUTE: "timeout",
    simulated.SERVER_ERROR: "bad gateway",
}
BEGIN = 10
"""The time of the first event. By then, persistent connections and slow requests have started."""
PUBLISHED = [{"mode": "host", "published": PORT, "target": 80}]


@dataclass
class RecordingClient:
    """A flow's client that records every outcome, since the trace has only the failures."""

    client: simulated.Client
    outcomes: list[simulated.RequestOutcome]

    def send(
        self, request: simulated.Request, report: Callable[[simulated.RequestOutcome], None]
    ) -> None:
        def note(outcome: simulated.RequestOutcome) -> None:
            self.outcomes.append(outcome)
            report(outcome)

        self.client.send(request, note)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.client, name)


def simulate(case: Case, seed: int) -> Run:
    """Run a case once. Requests that were sent too late to time out are left out."""
    runner = ScenarioRunner(load_data(scenario(case)), RunOptions(seed=seed, digest=False))
    runner.form()
    assert not runner.startup.failure, runner.startup.failure
    noted: dict[str, list[simulated.RequestOutcome]] = {}
    for state in runner.simulation.traffic.flows:
        state.client = RecordingClient(state.client, noted.setdefault(state.name, []))
    first = list(as_simulated(runner.world).hosts["w1"].engine.containers.values())
    runner.play()
    origin, trace = runner.world.origin, runner.finish().trace
    requests = tuple(
        Request(
            flow,
            (outcome.sent - origin) / SECOND,
            outcome.latency / SECOND,
            OUTCOMES[outcome.error],
        )
        for flow, outcomes in noted.items()
        for outcome in sorted(outcomes, key=lambda outcome: outcome.sent)
        if (runner.end - outcome.sent + origin) / SECOND > case.timeout
    )
    records = [
        record for record in trace if isinstance(record, ContainerChanged) and record.t_ns >= 0
    ]
    times = {(record.service, record.action): record.t for record in reversed(records)}
    exit_code = next((record.exit_code for record in records if record.action == "die"), None)
    match case:
        case Cut():
            return Run(requests, {"cut": BEGIN, "healed": BEGIN + case.seconds})
        case Stop():
            (web,) = first
            ends = {"sigterm": (web.sigterm_at - origin) / SECOND, "exit": times["web", "die"]}
            return Run(requests, ends, exit_code)
        case Unknown():
            return Run(exit_code=exit_code)
        case Replace():
            updates = {"update web": BEGIN, "update proxy": BEGIN + case.stale}
            return Run(
                requests, updates | {f"new {s}": times[s, "start"] for s in ("web", "proxy")}
            )
        case Download():
            return Run(
                tuple(request for request in requests if request.sent >= BEGIN)[: case.count]
            )


def scenario(case: Case) -> JsonObject:
    """Return the scenario that does what the recorder does."""
    services = {"client": _service("manager"), "web": _service("worker")}
    return {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 1, "engine": "20.10"},
        "images": {"nginx": {"pull": "0s", "listen": "0s"}},
        "begin": "converged",
        "stack": {"services": services, "networks": {"appnet": {}}},
    } | _steps(case, services)


def _steps(case: Case, services: JsonObject) -> JsonObject:
    """Return the keys that differ between cases, and add to `services`."""
    at, web = f"{BEGIN}s", services["web"]
    match case:
        case Cut():
            return {
                "traffic": [
                    _by_name(kind, case) | {"connections": kind} for kind in ("new", "kept")
                ],
                "events": [{"at": at, "partition": [["w1"]], "for": f"{case.seconds}s"}],
                "until": f"{BEGIN + case.seconds + 8 + case.timeout}s",
            }
        case Stop():
            web |= {"ports": PUBLISHED, "stop_grace_period": f"{case.grace}s"}
            return {
                "images": {"nginx": {"pull": "0s", "listen": "0s", "sigterm": case.sigterm}},
                "applications": {"web": {"takes": f"{case.takes}s"}},
                "traffic": [_by_name("name", case), _by_port("port", case, "web", "w1")],
                "events": [{"at": at, "scale": {"web": 0}}],
                "until": f"{BEGIN + 5 + case.grace + case.timeout}s",
            }
        case Unknown():
            web["deploy"] |= {"replicas": 0, "endpoint_mode": case.mode}
            services["proxy"] = _service("worker")
            services["proxy"]["deploy"]["replicas"] = 0
            return {
                "applications": {"proxy": {"calls": ["web"], "resolve": "once"}},
                "events": [{"at": "1s", "scale": {"proxy": 1}}],
                "until": "5s",
            }
        case Replace():
            services["proxy"] = _service("manager") | {"ports": PUBLISHED}
            return {
                "applications": {"proxy": {"calls": ["web"], "resolve": "once"}},
                "traffic": [_by_name("name", case), _by_port("proxy", case, "proxy", "m1")],
                "events": [
                    {"at": f"{t}s", "update": {"service": service, "force": True}}
                    for service, t in (("web", BEGIN), ("proxy", BEGIN + case.stale))
                ],
                "until": f"{BEGIN + case.stale + 13 + case.timeout}s",
            }
        case Download():
            link = {"loss": f"{case.loss}%", "bandwidth": f"{case.megabits_per_second}mbit"}
            return {
                "traffic": [_by_name("new", case) | {"size": f"{case.megabytes}m"}],
                "events": [{"at": at, "link": link | {"only": "overlay"}}],
                "until": f"{BEGIN + case.count / case.rate + case.timeout}s",
            }


def _service(role: str) -> JsonObject:
    deploy = {"endpoint_mode": "dnsrr", "placement": {"constraints": [f"node.role == {role}"]}}
    return {"image": "nginx", "networks": ["appnet"], "deploy": deploy}


def _flow(name: str, case: Cut | Stop | Replace | Download, to: str) -> JsonObject:
    return {
        "name": name,
        "to": to,
        "rate": f"{case.rate * 60:.0f}/m",
        "timeout": f"{case.timeout}s",
    }


def _by_name(name: str, case: Cut | Stop | Replace | Download) -> JsonObject:
    return _flow(name, case, "web") | {"via": "dnsrr", "from": "client"}


def _by_port(name: str, case: Stop | Replace, to: str, node: str) -> JsonObject:
    return _flow(name, case, to) | {"via": "host", "entry": node, "balancer": "dns"}
