"""Convert a container's settings to arguments of Docker's Python client."""

from __future__ import annotations

from typing import Any

from docker import types

from simswarm.swarm.base.engine import ContainerOptions, HealthCheck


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
