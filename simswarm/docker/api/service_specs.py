"""Converts Engine API JSON to a `ServiceSpec`; the inverse of `service_json.py`.

The functions complete the JSON in place with the defaults that dockerd stores.

Source: moby daemon/cluster/convert/service.go and container.go, as recorded.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from copy import deepcopy
from enum import IntEnum
from typing import Any, TypeVar

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.errors import ApiError, NotSimulatedError, to_api_error
from simswarm.docker.api.object_json import dashed_enum_name, omit_empty
from simswarm.docker.api.privileges import read_security_options
from simswarm.docker.api.versions import SERVICE_SPEC, Api, drop_fields_not_in_version
from simswarm.docker.errors import format_rpc_error
from simswarm.docker.values import MAX_REPLICAS, PROPAGATIONS
from simswarm.swarm.base.engine import ContainerOptions, CredentialSpec, HealthCheck, Ulimit
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import labels
from simswarm.swarm.model import specs
from simswarm.swarm.model.defaults import RESTART_DELAY, STOP_GRACE, UPDATE_MONITOR
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.versions import get_version_rules
from simswarm.swarm.model.volumes import CLUSTER

Member = TypeVar("Member", bound=IntEnum)
_MOUNT_KINDS = ("bind", "volume", "tmpfs", "npipe", CLUSTER)


def convert_service_spec(body: JsonObject) -> specs.ServiceSpec:
    """Convert the decoded JSON of a service spec to a `ServiceSpec`.

    The JSON must refer to networks by ID.

    Raises:
        ApiError: dockerd would refuse the spec before forwarding it to swarmkit.
    """
    return specs.ServiceSpec(
        name=body.get("Name", ""),
        task=_read_task_spec(body["TaskTemplate"], body.get("Networks", ())),
        labels=labels(body["Labels"]),
        update=_read_update_config(body.get("UpdateConfig")),
        rollback=_read_update_config(body.get("RollbackConfig")),
        endpoint=read_endpoint(body.get("EndpointSpec")),
        mode=_read_service_mode(body["Mode"]),
    )


def with_defaults(body: JsonObject) -> JsonObject:
    """Return the JSON of a service spec with defaults filled in, as for `?insertDefaults=true`."""
    body = deepcopy(body)
    task = body["TaskTemplate"]
    task["ContainerSpec"] = {"StopGracePeriod": STOP_GRACE, "DNSConfig": {}} | task["ContainerSpec"]
    task.setdefault("Resources", {})
    task.setdefault("Placement", {})
    task.setdefault("RestartPolicy", {"Condition": "any"}).setdefault("Delay", RESTART_DELAY)
    for key in ("UpdateConfig", "RollbackConfig"):
        body.setdefault(key, {"Parallelism": 1, "FailureAction": "pause", "Order": "stop-first"})
        body[key].setdefault("Monitor", UPDATE_MONITOR)
    return dict(decode(body, "swarm.ServiceSpec"))


def drop_unsupported_fields(body: JsonObject, api: Api) -> JsonObject:
    """Return a decoded spec without the fields that the engine or the API version doesn't support.

    Raises:
        ApiError: The engine does not support the type of a mount.
    """
    body = drop_fields_not_in_version(body, SERVICE_SPEC, api)
    rules = get_version_rules(api.release)
    container = body["TaskTemplate"].get("ContainerSpec", {})
    if "Privileges" in container and api.newest >= 44:
        container["Privileges"].setdefault("NoNewPrivileges", False)
    if not rules.start_interval:
        container.get("Healthcheck", {}).pop("StartInterval", None)
    for mount in container.get("Mounts", ()):
        if not rules.volume_subpaths:
            mount.get("VolumeOptions", {}).pop("Subpath", None)
        if mount.get("Type", "").lower() == CLUSTER and not rules.cluster_volumes:
            raise ApiError(400, f'invalid MountType: "{mount["Type"]}"')
    return body


def read_enum_field(
    body: JsonObject, key: str, default: Member, error: str, *, any_case: bool = False
) -> Member:
    """Parse the enum field `key`. `error` is the format string for an unknown value."""
    members: dict[str, Member] = {
        dashed_enum_name(item): item for item in (default, *type(default))
    }
    if not any_case and key in body and body[key] not in members:
        raise ApiError(400, error.format(body[key]))
    return members[_read_choice(body, key, list(members), error)]


def _read_choice(body: JsonObject, key: str, known: Sequence[str], error: str = "") -> Any:
    """Normalize `body[key]` in place to one of the `known` values, and return it.

    The first known value is the default. An unknown value raises `ApiError` if `error` is given,
    and becomes the default otherwise.
    """
    word = body.get(key, known[0]).lower()
    if word not in known and error:
        raise ApiError(400, error.format(body[key]))
    body[key] = word if word in known else known[0]
    return body[key]


def _read_task_spec(task: JsonObject, deprecated_networks: Sequence[JsonObject]) -> specs.TaskSpec:
    runtime = task.setdefault("Runtime", "container")
    if runtime not in ("container", "plugin"):
        raise ApiError(400, "unsupported runtime")
    if ("ContainerSpec" in task) != (runtime == "container"):
        raise ApiError(400, "mismatched Runtime and *Spec fields")
    if runtime == "plugin":
        raise NotSimulatedError("services that run plugins")
    resources = task.get("Resources", {})
    placement = task.get("Placement", {})
    placement["Preferences"] = [item for item in placement.get("Preferences", ()) if item]
    return specs.TaskSpec(
        container=_read_container_spec(task),
        reservations=read_resources(resources.get("Reservations", {})),
        limits=read_resources(resources.get("Limits", {})),
        restart=_read_restart_policy(task.get("RestartPolicy")),
        placement=specs.Placement(
            tuple(placement.get("Constraints", ())),
            tuple(item["Spread"]["SpreadDescriptor"] for item in placement["Preferences"]),
            placement.get("MaxReplicas", 0),
            tuple(
                (platform.get("OS", ""), platform.get("Architecture", ""))
                for platform in placement.get("Platforms", ())
            ),
        ),
        networks=tuple(
            NetworkReference(
                item["Target"], tuple(item.get("Aliases", ())), labels(item.get("DriverOpts", {}))
            )
            for item in task.get("Networks", deprecated_networks)
        ),
        force_update=task["ForceUpdate"],
        log_driver=task.get("LogDriver", {}).get("Name", ""),
    )


def _read_container_spec(task: JsonObject) -> specs.ContainerSpec:
    body = task["ContainerSpec"]
    dns = body.get("DNSConfig", {})
    resources = task.get("Resources", {})
    if "SwapBytes" in resources and "MemoryBytes" not in resources.get("Limits", {}):
        raise ApiError(400, "memory swap provided, but no memory-limit was set")
    for item in body.get("Configs", ()):
        if "File" in item and "Runtime" in item:
            raise ApiError(400, "invalid Config: cannot specify both File and Runtime")
        if "File" not in item and "Runtime" not in item:
            raise ApiError(400, "invalid Config: either File or Runtime should be set")
    configs = [item for item in body.get("Configs", ()) if "Runtime" not in item]
    options = ContainerOptions(
        user=body.get("User", ""),
        directory=body.get("Dir", ""),
        groups=tuple(body.get("Groups", ())),
        init=body.get("Init"),
        tty=body.get("TTY", False),
        open_stdin=body.get("OpenStdin", False),
        read_only="ReadOnly" in body,
        isolation=_read_isolation(body),
        credential_spec=_read_credential_spec(body),
        pids=resources.get("Limits", {}).get("Pids", 0),
        hosts=tuple(body.get("Hosts", ())),
        nameservers=tuple(dns.get("Nameservers", ())),
        dns_search=tuple(dns.get("Search", ())),
        dns_options=tuple(dns.get("Options", ())),
        sysctls=labels(body.get("Sysctls", {})),
        capabilities_add=tuple(body.get("CapabilityAdd", ())),
        capabilities_drop=tuple(body.get("CapabilityDrop", ())),
        ulimits=tuple(
            Ulimit(item["Name"], item["Soft"], item["Hard"]) for item in body.get("Ulimits", ())
        ),
        log_options=labels(task.get("LogDriver", {}).get("Options", {})),
        security=read_security_options(body.get("Privileges", {})),
        oom_score_adj=body.get("OomScoreAdj", 0),
        swap_bytes=resources.get("SwapBytes"),
        swappiness=resources.get("MemorySwappiness"),
    )
    return specs.ContainerSpec(
        image=body.get("Image", ""),
        command=tuple(body.get("Command", ())),
        args=tuple(body.get("Args", ())),
        env=tuple(body.get("Env", ())),
        hostname=body.get("Hostname", ""),
        labels=labels(body.get("Labels", {})),
        health=_read_health_check(body.get("Healthcheck")),
        stop_grace=body.get("StopGracePeriod"),
        stop_signal=body.get("StopSignal", ""),
        mounts=tuple(map(_read_mount, body.get("Mounts", ()))),
        secrets=tuple(_read_file_reference("Secret", item) for item in body.get("Secrets", ())),
        configs=tuple(_read_file_reference("Config", item) for item in configs),
        options=options,
    )


def _read_isolation(container: JsonObject) -> str:
    word = _read_choice(container, "Isolation", ("default", "process", "hyperv"))
    return "" if word == "default" else word


def _read_credential_spec(container: JsonObject) -> CredentialSpec | None:
    credentials = container.get("Privileges", {}).get("CredentialSpec")
    if credentials is None:
        return None
    source = _find_credential_source(credentials)
    configs = container.get("Configs", ())
    names = {item["ConfigID"]: item["ConfigName"] for item in configs if "Runtime" in item}
    location = credentials[source]
    if source == "Config" and location not in names:
        reason = "but that config isn't in config references with RuntimeTarget"
        text = f"CredentialSpec references config '{location}', {reason}"
        raise to_api_error(format_rpc_error("invalid argument", text))
    return CredentialSpec(source.lower(), location, names.get(location, ""))


def _find_credential_source(credentials: JsonObject) -> str:
    """Return the key of a credential spec's only source, or raise `ApiError`."""
    match [f'"{source.lower()}"' for source in omit_empty(**credentials)]:
        case [_]:
            return next(iter(omit_empty(**credentials)))
        case []:
            reason = 'must either provide "file", "registry", or "config" for credential spec'
        case [first, second]:
            reason = f"cannot specify both {first} and {second} credential specs"
        case _:
            reason = 'cannot specify both "config", "file", and "registry" credential specs'
    raise ApiError(400, f"invalid CredentialSpec: {reason}")


def _read_health_check(body: JsonObject | None) -> HealthCheck | None:
    if body is None:
        return None
    keys = ("Interval", "Timeout", "Retries", "StartPeriod", "StartInterval")
    return HealthCheck(tuple(body.get("Test", ())), *(body.get(key, 0) for key in keys))


def _read_mount(body: JsonObject) -> specs.Mount:
    kind = _read_choice(body, "Type", _MOUNT_KINDS, 'invalid MountType: "{}"')
    if body.get("BindOptions") == {}:
        del body["BindOptions"]
    if "BindOptions" in body:
        _read_choice(
            body["BindOptions"], "Propagation", PROPAGATIONS, 'invalid MountPropagation: "{}"'
        )
    bind, volume, tmpfs = (body.get(f"{key}Options", {}) for key in ("Bind", "Volume", "Tmpfs"))
    driver = volume.get("DriverConfig", {})
    settings = {
        "bind.propagation": bind.get("Propagation"),
        "bind.nonrecursive": bind.get("NonRecursive"),
        "volume.nocopy": volume.get("NoCopy"),
        "tmpfs.size": max(0, tmpfs.get("SizeBytes", 0)),
        "tmpfs.mode": tmpfs.get("Mode"),
    }
    options = {key: str(value).lower() for key, value in settings.items() if value}
    options |= omit_empty(driver=driver.get("Name"))  # assumed to be installed, as in stacks
    options |= omit_empty(**{"volume.subpath": volume.get("Subpath")})
    if "Options" in tmpfs:
        options["tmpfs.options"] = json.dumps(tmpfs["Options"])
    options |= {f"labels.{key}": value for key, value in volume.get("Labels", {}).items()}
    options |= {f"driver_opts.{key}": value for key, value in driver.get("Options", {}).items()}
    source, target = body.get("Source", ""), body.get("Target", "")
    return specs.Mount(kind, source, target, "ReadOnly" in body, options=labels(options))


def _read_file_reference(kind: str, body: JsonObject) -> Reference:
    file = body.get("File")
    target = (file["Name"], file["UID"], file["GID"], file["Mode"]) if file else ()
    return Reference(body[f"{kind}ID"], body[f"{kind}Name"], *target)


def read_resources(body: JsonObject) -> specs.Resources:
    """Convert the JSON of resource limits or reservations to `Resources`."""
    generic = tuple(
        specs.GenericResource(resource.get("Kind", ""), value=resource.get("Value", ""))
        if key == "NamedResourceSpec"
        else specs.GenericResource(resource.get("Kind", ""), resource.get("Value", 0))
        for item in body.get("GenericResources", ())
        for key, resource in item.items()
    )
    return specs.Resources(body.get("NanoCPUs", 0), body.get("MemoryBytes", 0), generic)


def _read_restart_policy(body: JsonObject | None) -> specs.RestartPolicy | None:
    if body is None:
        return None
    error = 'invalid RestartCondition: "{}"'
    condition = read_enum_field(body, "Condition", specs.RestartCondition.ANY, error)
    return specs.RestartPolicy(
        condition, body.get("Delay"), body["MaxAttempts"], body.get("Window")
    )


def _read_update_config(body: JsonObject | None) -> specs.UpdateConfig | None:
    if body is None:
        return None
    error = "unrecognized update failure action {}"
    return specs.UpdateConfig(
        body["Parallelism"],
        body.get("Delay", 0),
        read_enum_field(body, "FailureAction", specs.FailureAction.PAUSE, error),
        body.get("Monitor"),
        float(body["MaxFailureRatio"]),
        read_enum_field(
            body, "Order", specs.UpdateOrder.STOP_FIRST, "unrecognized update order {}"
        ),
    )


def read_endpoint(body: JsonObject | None) -> specs.EndpointSpec | None:
    """Convert the JSON of a service's published ports and endpoint mode to an `EndpointSpec`."""
    if body is None:
        return None
    ports = tuple(
        specs.Port(
            port.get("TargetPort", 0),
            port.get("PublishedPort", 0),
            _read_choice(port, "Protocol", ("tcp", "udp", "sctp")),
            _read_choice(port, "PublishMode", ("ingress", "host")),
            port.get("Name", ""),
        )
        for port in body.get("Ports", ())
    )
    mode = read_enum_field(body, "Mode", specs.EndpointMode.VIP, 'invalid resolution mode: "{}"')
    return specs.EndpointSpec(mode, ports)


def _read_service_mode(body: JsonObject) -> specs.ServiceMode:
    if len(body) > 1:
        raise ApiError(400, "must specify only one service mode")
    if any(count > MAX_REPLICAS for counts in body.values() for count in counts.values()):
        raise NotSimulatedError(f"services with more than {MAX_REPLICAS:,} replicas")
    match body:
        case {"Global": _}:
            return specs.Global()
        case {"GlobalJob": _}:
            return specs.GlobalJob()
        case {"ReplicatedJob": job}:
            concurrent = job.setdefault("MaxConcurrent", 1)
            return specs.ReplicatedJob(concurrent, job.setdefault("TotalCompletions", concurrent))
    return specs.Replicated(body.setdefault("Replicated", {}).setdefault("Replicas", 1))
