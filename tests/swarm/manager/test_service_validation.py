"""Service requests are refused as by the real control API of Docker 20.10.24.

`tests/data/service-validation.jsonl` holds sequences of calls on an empty store, with the responses
(gRPC code and text) of that engine's swarmkit. Ids are written as `<id of service X>`.
"""

from __future__ import annotations

import json

import pytest

from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import Service
from simswarm.swarm.model.specs import (
    ContainerSpec,
    EndpointMode,
    EndpointSpec,
    Global,
    Mount,
    Placement,
    Port,
    Replicated,
    Resources,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from simswarm.swarm.wire.control import CallFailed, CreateService, RemoveService, UpdateService
from tests.paths import DATA
from tests.swarm.manager.control_api import ControlApiHarness

CASES = [json.loads(line) for line in (DATA / "service-validation.jsonl").read_text().splitlines()]
CODES = {
    "InvalidArgument": "invalid argument",
    "Unknown": "unknown",
    "AlreadyExists": "already exists",
    "NotFound": "not found",
    "FailedPrecondition": "failed precondition",
    "Unimplemented": "unimplemented",
}


def span(seconds: float | None) -> int | None:
    return None if seconds is None else int(seconds * SECOND)


def update_config(given: dict | None) -> UpdateConfig | None:
    if given is None:
        return None
    return UpdateConfig(
        given.get("parallelism", 0),
        span(given.get("delay", 0)) or 0,
        monitor=span(given.get("monitor")),
        max_failure_ratio=given.get("max_failure_ratio", 0.0),
    )


def resources(given: dict) -> Resources:
    return Resources(given.get("nano_cpus", 0), given.get("memory_bytes", 0))


def health(given: dict | None) -> HealthCheck | None:
    if given is None:
        return None
    times = [span(given.get(key, 0)) or 0 for key in ("interval", "timeout", "start_period")]
    return HealthCheck((), times[0], times[1], given.get("retries", 0), times[2])


def endpoint(given: dict) -> EndpointSpec | None:
    ports = tuple(
        Port(port.get("target_port", 0), port["published_port"], port["protocol"], port["mode"])
        for port in given.get("ports", ())
    )
    mode = given.get("endpoint_mode")
    if not ports and not mode:
        return None
    return EndpointSpec(EndpointMode.DNSRR if mode == "dnsrr" else EndpointMode.VIP, ports)


def service_spec(given: dict) -> ServiceSpec:
    task, restart = given["task"], given["task"].get("restart")
    return ServiceSpec(
        given.get("name", ""),
        TaskSpec(
            ContainerSpec(
                task.get("image", ""),
                mounts=tuple(
                    Mount(m["type"], m.get("source", ""), m.get("target", ""))
                    for m in task.get("mounts", ())
                ),
                health=health(given.get("healthcheck")),
            ),
            resources(task.get("reservations", {})),
            resources(given.get("limits", {})),
            None
            if restart is None
            else RestartPolicy(
                delay=span(restart.get("delay")), window=span(restart.get("window"))
            ),
            Placement(tuple(task.get("placement", {}).get("constraints", ()))),
        ),
        Global() if given["mode"] == "global" else Replicated(given.get("replicas", 0)),
        update=update_config(given.get("update")),
        rollback=update_config(given.get("rollback")),
        endpoint=endpoint(given),
    )


def request(harness: ControlApiHarness, call: dict):
    if call["call"] == "create_service":
        return CreateService(service_spec(call["spec"]))
    target = harness.find_service(call["target"])
    id = call["target"] if target is None else target.id
    if call["call"] == "remove_service":
        return RemoveService(id)
    current = 7 if target is None else target.meta.version
    version = {"current": current, "stale": current + 1000, "none": 0}[call["version"]]
    return UpdateService(id, version, service_spec(call["spec"]), call["rollback"])


@pytest.mark.parametrize("case", CASES, ids=[str(case["case"]) for case in CASES])
def test_api07_api08_api11_responses_are_those_of_the_real_control_api(case):
    harness = ControlApiHarness()
    for call, expected in zip(case["calls"], case["results"], strict=True):
        answer = harness.request(request(harness, call))
        if expected["code"] == "OK":
            assert not isinstance(answer, CallFailed), (call, answer)
            continue
        text = expected["message"]
        for service in harness.store.find(Service):
            text = text.replace(f"<id of service {service.spec.name}>", service.id)
        assert answer == CallFailed(CODES[expected["code"]], text), call


def test_the_cases_cover_every_refusal():
    texts = {
        result.get("message", "").split("'")[0] for case in CASES for result in case["results"]
    }
    assert len(texts) > 40


def test_a_long_name_is_refused_at_once():
    """Not after trying every way to divide it, of which there are 2 to the power of its length."""
    spec = ServiceSpec("a" * 5_000 + "!", TaskSpec(ContainerSpec("nginx")))
    answer = ControlApiHarness().request(CreateService(spec))
    assert answer == CallFailed("invalid argument", "name must be valid as a DNS name component")
