"""Convert a container's settings to arguments of Docker's Python client."""

from __future__ import annotations

from typing import Any

from docker import types

from simswarm.swarm.base.engine import (
    ContainerConfig,
    ContainerMount,
    ContainerOptions,
    HealthCheck,
)
from simswarm.swarm.base.values import select_by_prefix


def build_host_options(options: ContainerOptions) -> dict[str, Any]:
    """Convert a container's options to keyword arguments of `create_host_config`."""
    hosts = [line.split() for line in options.hosts]
    return {
        "extra_hosts": [f"{name}:{words[0]}" for words in hosts for name in words[1:]] or None,
        "dns": list(options.nameservers) or None,
        "dns_search": list(options.dns_search) or None,
        "dns_opt": list(options.dns_options) or None,
        "sysctls": dict(options.sysctls) or None,
        "init": options.init,
        "read_only": options.read_only or None,
        "group_add": list(options.groups) or None,
        "cap_add": [capability.removeprefix("CAP_") for capability in options.capabilities_add]
        or None,
        "cap_drop": [capability.removeprefix("CAP_") for capability in options.capabilities_drop]
        or None,
        "pids_limit": options.pids or None,
        "ulimits": [
            types.Ulimit(name=ulimit.name, soft=ulimit.soft, hard=ulimit.hard)
            for ulimit in options.ulimits
        ]
        or None,
    }


def mount(spec: ContainerMount) -> dict[str, Any]:
    """Convert a mount to its Engine API representation."""
    options = dict(spec.options)
    return _drop_empty_values(
        Type=spec.kind,
        Source=spec.source,
        Target=spec.target,
        ReadOnly=spec.read_only,
        BindOptions=_drop_empty_values(
            Propagation=options.get("bind.propagation"), NonRecursive="bind.nonrecursive" in options
        ),
        VolumeOptions=_drop_empty_values(
            NoCopy="volume.nocopy" in options,
            Labels=select_by_prefix(spec.options, "labels."),
            Subpath=options.get("volume.subpath"),
            DriverConfig=_drop_empty_values(
                Name=options.get("driver"), Options=select_by_prefix(spec.options, "driver_opts.")
            ),
        ),
        TmpfsOptions=_drop_empty_values(
            SizeBytes=int(options.get("tmpfs.size", 0)), Mode=int(options.get("tmpfs.mode", 0))
        ),
    )


def log_config(config: ContainerConfig) -> dict[str, Any]:
    """Return a container's log configuration; an empty driver selects the engine's default."""
    return {"type": config.log_driver, "config": dict(config.options.log_options)}


def _drop_empty_values(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


def healthcheck(health: HealthCheck | None) -> Any:
    """Convert a health check for the Docker SDK; None keeps the image's own health check."""
    if health is None:
        return None
    check = types.Healthcheck(
        test=list(health.test) or None,
        interval=health.interval,
        timeout=health.timeout,
        retries=health.retries,
        start_period=health.start_period,
    )
    # The Docker SDK doesn't support `StartInterval`; engines before version 25 ignore it.
    if health.start_interval:
        check["StartInterval"] = health.start_interval
    return check
