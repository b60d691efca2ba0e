"""Runs conformance cases for the control API, to compare its responses with swarmkit's.

A case is a series of requests to a manager with an empty store. Requests refer to objects by name;
responses show their ids as `<id of …>`.
"""

from __future__ import annotations

from typing import Any, cast

from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.networks import Driver, NetworkReference, NetworkSpec
from simswarm.swarm.model.objects import Service
from simswarm.swarm.model.secrets_configs import Reference, SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.model.specs import Runtime, ServiceMode, ServiceSpec
from simswarm.swarm.store import by_name
from simswarm.swarm.wire import control
from tools.components import objects
from tools.components.manager import Manager


class _Client:
    """Makes the requests of one case and remembers the ids of the objects it has created."""

    def __init__(self) -> None:
        self._manager = Manager()
        self._ids: dict[str, str] = {}
        """Ids of created objects, by kind and name; kept after an object is removed."""

    def call(self, data: JsonMapping) -> JsonMapping:
        """Make a request; return its gRPC code and message."""
        result = self._manager.ask(self._request(data))
        if isinstance(result, control.CallFailed):
            code = "".join(word.capitalize() for word in result.code.split())
            return {"code": code, "message": self._named(result.message)}
        self._remember(data, result)
        return {"code": "OK", "message": ""}

    def _remember(self, data: JsonMapping, result: control.Result) -> None:
        match result:
            case control.SecretOrConfigResult(item):
                self._ids[f"{data['call'].removeprefix('create_')}:{data['name']}"] = item.id
            case control.NetworkResult(network):
                self._ids[f"net:{network.spec.name}"] = network.id
            case control.ServiceResult(service):
                self._ids[f"service {service.spec.name}"] = service.id

    def _request(self, item: JsonMapping) -> control.Request:
        match item["call"]:
            case "create_secret" | "create_config" as call:
                kind = cast("SecretOrConfigKind", call.removeprefix("create_"))
                data = b"x" * (item.get("data_size") or 0)
                return control.CreateSecretOrConfig(
                    kind, SecretOrConfigSpec(item.get("name", ""), data)
                )
            case "remove_secret":
                return control.RemoveSecretOrConfig("secret", self._id("secret", item["target"]))
            case "create_network":
                return control.CreateNetwork(_network(item))
            case "remove_network":
                return control.RemoveNetwork(self._id("net", item["target"]))
            case "create_service":
                return control.CreateService(self._spec(item["spec"]))
            case "update_service":
                return self._update(item)
            case "remove_service":
                return control.RemoveService(self._service(item["target"])[0])
            case call:
                raise Unsupported(f"validation: unknown call {call!r}")

    def _update(self, data: JsonMapping) -> control.Request:
        id, version = self._service(data["target"])
        match data["version"]:
            case "none":
                version = 0
            case "stale":
                version += 1000
        rollback = bool(data.get("rollback"))
        return control.UpdateService(id, version, self._spec(data["spec"]), rollback)

    def _service(self, name: str) -> tuple[str, int]:
        """Return the id and version of a service; for an unknown one, its name and version 1."""
        same = self._manager.bench.store.find(Service, by_name(name))
        found = [service for service in same if service.spec.name == name]
        return (found[0].id, found[0].meta.version) if found else (name, 1)

    def _id(self, kind: str, name: str) -> str:
        return self._ids.get(f"{kind}:{name}", name)

    def _spec(self, data: JsonMapping) -> ServiceSpec:
        task = objects.task_spec(data.get("task"))
        container = replace(
            task.container,
            health=_health(data.get("healthcheck")),
            secrets=self._references("secret", data.get("secrets")),
            configs=self._references("config", data.get("configs")),
        )
        runtime = Runtime(
            data.get("runtime") or "none",
            data.get("generic_kind") or "",
            data.get("generic_payload") or "",
        )
        return ServiceSpec(
            data.get("name", ""),
            replace(
                task,
                container=container,
                limits=objects.resources(data.get("limits")),
                runtime=runtime,
                networks=tuple(
                    NetworkReference(self._id("net", name)) for name in data.get("networks") or ()
                ),
            ),
            _mode(data),
            update=objects.update_config(data.get("update")),
            rollback=objects.update_config(data.get("rollback")),
            endpoint=objects.endpoint(data),
        )

    def _references(self, kind: str, references: list[JsonMapping] | None) -> tuple[Reference, ...]:
        return tuple(
            Reference(
                self._id(kind, reference.get("id", "")),
                reference.get("name", ""),
                reference.get("file"),
            )
            for reference in references or ()
        )

    def _named(self, text: str) -> str:
        """Replace the known ids in a message with `<id of NAME>`."""
        for name, id in self._ids.items():
            kind, _, plain = name.rpartition(":")
            text = text.replace(id, f"<id of {name if kind == 'net' else plain}>")
        return text


def _network(data: JsonMapping) -> NetworkSpec:
    driver = Driver(data["driver"]) if data.get("driver") else None
    return NetworkSpec(data.get("name", ""), driver, ingress=bool(data.get("ingress")))


def _health(data: JsonMapping | None) -> HealthCheck | None:
    if data is None:
        return None
    return HealthCheck(
        interval=objects.nanoseconds(data.get("interval")) or 0,
        timeout=objects.nanoseconds(data.get("timeout")) or 0,
        retries=data.get("retries") or 0,
        start_period=objects.nanoseconds(data.get("start_period")) or 0,
    )


def _mode(data: JsonMapping) -> ServiceMode:
    """Return the mode, or None for an unknown one, which clients other than docker's can send."""
    if data["mode"] in ("replicated", "global", "replicated_job", "global_job"):
        return objects.mode(data)
    return cast("ServiceMode", None)


def validation(data: JsonMapping) -> JsonMapping:
    """Return the outcome of every request."""
    client = _Client()
    results: list[Any] = [client.call(call) for call in data["calls"]]
    return {"results": results}
