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


def host_options(options: ContainerOptions) -> dict[str, Any]:
    """Return the engine's arguments for a container's options."""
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
        "cap_add": [one.removeprefix("CAP_") for one in options.capabilities_add] or None,
        "cap_drop": [one.removeprefix("CAP_") for one in options.capabilities_drop] or None,
        "pids_limit": options.pids or None,
        "ulimits": [
            types.Ulimit(name=ulimit.name, soft=ulimit.soft, hard=ulimit.hard)
            for ulimit in options.ulimits
        ]
        or None,
    }


def mount(wanted: ContainerMount) -> dict[str, Any]:
    """Return the engine's argument for a mount."""
    options = dict(wanted.options)

    def below(prefix: str) -> dict[str, str]:
        given = options.items()
        return {key.removeprefix(prefix): one for key, one in given if key.startswith(prefix)}

    return _without_empty(
        Type=wanted.kind,
        Source=wanted.source,
        Target=wanted.target,
        ReadOnly=wanted.read_only,
        BindOptions=_without_empty(
            Propagation=options.get("bind.propagation"), NonRecursive="bind.nonrecursive" in options
        ),
        VolumeOptions=_without_empty(
            NoCopy="volume.nocopy" in options,
            Labels=below("labels."),
            Subpath=options.get("volume.subpath"),
            DriverConfig=_without_empty(Name=options.get("driver"), Options=below("driver_opts.")),
        ),
        TmpfsOptions=_without_empty(
            SizeBytes=int(options.get("tmpfs.size", 0)), Mode=int(options.get("tmpfs.mode", 0))
        ),
    )


def log_config(config: ContainerConfig) -> dict[str, Any]:
    """Return the engine's argument for a container's log; an empty driver is its default one."""
    return {"type": config.log_driver, "config": dict(config.options.log_options)}


def _without_empty(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


def healthcheck(health: HealthCheck | None) -> Any:
    """Return the engine's argument for a health check; None leaves that of the image."""
    if health is None:
        return None
    check = types.Healthcheck(
        test=list(health.test) or None,
        interval=health.interval,
        timeout=health.timeout,
        retries=health.retries,
        start_period=health.start_period,
    )
    # The Python package doesn't support it; engines before version 25 ignore it.
    if health.start_interval:
        check["StartInterval"] = health.start_interval
    return check
