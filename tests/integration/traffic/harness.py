"""Runs a small swarm with one flow of requests, and reads its failures."""

from __future__ import annotations

from typing import Any

from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Scenario


def on(node: str, **more: Any) -> dict[str, Any]:
    """Return a service that runs on one node."""
    deploy = {"placement": {"constraints": [f"node.hostname == {node}"]}, **more.pop("deploy", {})}
    return {"image": "app:1", "deploy": deploy, **more}


WEB = on("w1", ports=["80:80"])
FLOW = {"to": "web", "rate": "10/s", "entry": "m1", "balancer": "dns"}


def scenario(services: dict[str, Any], flow: dict[str, Any] | None = None, **keys: Any) -> Scenario:
    """Return a converged swarm of one manager and two workers, with one flow."""
    flow = {key: value for key, value in (FLOW | (flow or {})).items() if value is not None}
    settings = {"stack": {"services": services}, "traffic": [flow], "until": "10s", **keys}
    head = "simswarm: 1\nname: shop\nbegin: converged\ncluster: {managers: 1, workers: 2}\n"
    return load_scenario(head, settings, runnable=True)


def run(services: dict[str, Any], flow: dict[str, Any] | None = None, **keys: Any) -> Run:
    return play(scenario(services, flow, **keys))


def flow_of(done: Run) -> dict[str, Any]:
    (flow,) = done.result["traffic"]
    return flow


def failures(done: Run) -> list[dict[str, Any]]:
    return [
        dict(record.fields) | {"sent": record.t - record.get("duration"), "entry": record.node}
        for record in done.trace.records("request.failed")
    ]


def causes(done: Run) -> set[str]:
    return {failure["cause"] for failure in failures(done)}
