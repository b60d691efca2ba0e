"""Converts the JSON objects of recorded cases into model objects. Absent fields are empty."""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import labels
from simswarm.swarm.model import specs
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import (
    Endpoint,
    JobStatus,
    Meta,
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
    TaskStatus,
)


def state(name: str) -> TaskState:
    """Return the task state with this name."""
    return TaskState[name.upper()]


def nanoseconds(seconds: float | None) -> int | None:
    """Convert seconds to nanoseconds."""
    return None if seconds is None else round(seconds * SECOND)


def generic(items: list[JsonMapping] | None) -> tuple[specs.GenericResource, ...]:
    """Read named and counted generic resources."""
    return tuple(
        specs.GenericResource(item["kind"], 0, item["name"])
        if item.get("name")
        else specs.GenericResource(item["kind"], item.get("count", 0))
        for item in items or ()
    )


def resources(item: JsonMapping | None) -> specs.Resources:
    """Read the resources of a node, or the reservations of a task."""
    item = item or {}
    return specs.Resources(
        item.get("nano_cpus", 0), item.get("memory_bytes", 0), generic(item.get("generic"))
    )


def node(item: JsonMapping) -> Node:
    """Read a node."""
    description = None
    if item.get("description") is not None:
        details = item["description"]
        platform, engine = details.get("platform") or {}, details.get("engine") or {}
        description = NodeDescription(
            hostname=details.get("hostname", ""),
            os=platform.get("os", ""),
            architecture=platform.get("arch", ""),
            resources=resources(details.get("resources")),
            engine_version="20.10.24" if "engine" in details else "",
            engine_labels=labels(engine.get("labels") or {}),
            plugins=tuple(
                (plugin["type"], plugin["name"]) for plugin in engine.get("plugins") or ()
            ),
        )
    return Node(
        id=item["id"],
        spec=specs.NodeSpec(
            labels=labels(item.get("labels") or {}),
            availability=specs.Availability[(item.get("availability") or "active").upper()],
        ),
        description=description,
        status=NodeStatus(
            NodeState[(item.get("state") or "unknown").upper()], address=item.get("addr", "")
        ),
        role=specs.NodeRole[(item.get("role") or "worker").upper()],
    )


def restart_policy(item: JsonMapping | None) -> specs.RestartPolicy | None:
    """Read a restart policy; None if there is none."""
    if item is None:
        return None
    return specs.RestartPolicy(
        specs.RestartCondition[(item.get("condition") or "none").upper()],
        nanoseconds(item.get("delay")),
        item.get("max_attempts") or 0,
        nanoseconds(item.get("window")),
    )


def task_spec(item: JsonMapping | None) -> specs.TaskSpec:
    """Read the task template of a service, or the spec of a task."""
    item = item or {}
    placement = item.get("placement") or {}
    return specs.TaskSpec(
        specs.ContainerSpec(
            item.get("image", ""),
            env=tuple(item.get("env") or ()),
            mounts=tuple(
                specs.Mount(
                    mount.get("type", ""),
                    mount.get("source", ""),
                    mount.get("target", ""),
                    driver=mount.get("driver") or "",
                )
                for mount in item.get("mounts") or ()
            ),
        ),
        reservations=resources(item.get("reservations")),
        restart=restart_policy(item.get("restart")),
        placement=specs.Placement(
            tuple(placement.get("constraints") or ()),
            tuple(placement.get("preferences") or ()),
            placement.get("max_replicas") or 0,
            tuple(
                (platform.get("os", ""), platform.get("arch", ""))
                for platform in placement.get("platforms") or ()
            ),
        ),
        force_update=item.get("force_update") or 0,
        log_driver=item.get("log_driver") or "",
    )


def ports(items: list[JsonMapping] | None) -> tuple[specs.Port, ...]:
    """Read published ports."""
    return tuple(
        specs.Port(
            item.get("target_port", 0),
            item.get("published_port", 0),
            item.get("protocol") or "tcp",
            item.get("mode") or "ingress",
            item.get("name", ""),
        )
        for item in items or ()
    )


def update_config(item: JsonMapping | None) -> specs.UpdateConfig | None:
    """Read the settings for updates or rollbacks."""
    if item is None:
        return None
    return specs.UpdateConfig(
        item.get("parallelism") or 0,
        nanoseconds(item.get("delay") or 0) or 0,
        specs.FailureAction[(item.get("failure_action") or "pause").upper()],
        nanoseconds(item.get("monitor")),
        item.get("max_failure_ratio") or 0,
        specs.UpdateOrder[(item.get("order") or "stop_first").upper()],
    )


def endpoint(item: JsonMapping) -> specs.EndpointSpec | None:
    """Read an endpoint spec; None without ports and mode."""
    if not item.get("ports") and not item.get("endpoint_mode"):
        return None
    mode = specs.EndpointMode[(item.get("endpoint_mode") or "vip").upper()]
    return specs.EndpointSpec(mode, ports(item.get("ports")))


def service(item: JsonMapping) -> Service:
    """Read a service."""
    iteration = item.get("job_iteration")
    return Service(
        id=item["id"],
        spec=specs.ServiceSpec(
            item["name"],
            task_spec(item.get("task")),
            mode(item),
            update=update_config(item.get("update")),
            rollback=update_config(item.get("rollback")),
            endpoint=endpoint(item),
        ),
        spec_version=item.get("spec_version"),
        job=None if iteration is None else JobStatus(iteration),
    )


def mode(item: JsonMapping) -> specs.ServiceMode:
    """Read a service's mode."""
    match item["mode"]:
        case "replicated":
            return specs.Replicated(item.get("replicas") or 0)
        case "global":
            return specs.Global()
        case "replicated_job":
            return specs.ReplicatedJob(
                item.get("max_concurrent") or 0, item.get("total_completions") or 0
            )
        case "global_job":
            return specs.GlobalJob()
    raise InvalidSpec(f"unknown mode {item['mode']!r}")


def task(item: JsonMapping, services: Mapping[str, Service], start: int) -> Task:
    """Read a task. The case gives times as seconds before `start`."""
    owner = services.get(item.get("service_id", ""))
    own_ports = ports(item.get("ports"))
    endpoint_spec = owner.spec.endpoint if owner is not None else None
    if own_ports:
        endpoint_spec = specs.EndpointSpec(specs.EndpointMode.VIP, own_ports)
    if item.get("spec") is not None or owner is None:
        spec = task_spec(item.get("spec"))
    else:
        spec = owner.spec.task

    def moment(key: str) -> int:
        return 0 if item.get(key) is None else start - round(item[key] * SECOND)

    return Task(
        id=item["id"],
        spec=spec,
        service_id=item.get("service_id", ""),
        service_name=owner.spec.name if owner is not None else "",
        status=TaskStatus(
            state(item.get("state") or "new"),
            moment("status_ago"),
            item.get("message", ""),
            item.get("err", ""),
            applied_at=moment("applied_ago") or None,
        ),
        desired_state=state(item.get("desired_state") or "new"),
        slot=item.get("slot") or 0,
        node_id=item.get("node_id") or "",
        meta=Meta(created_at=moment("created_ago")),
        spec_version=item.get("spec_version"),
        endpoint=None if endpoint_spec is None else Endpoint(endpoint_spec, endpoint_spec.ports),
        generic=generic(item.get("assigned_generic")),
        job_iteration=item.get("job_iteration"),
        networks=tuple(
            Attachment(driver, driver, driver) for driver in item.get("network_drivers") or ()
        ),
    )
