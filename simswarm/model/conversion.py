"""Convert a service's spec from the form that a client sends to the form that the swarm stores.

The engine ignores the case of some words, replaces unknown ones by the default, and drops fields
that swarmkit doesn't have. A change in what it drops restarts no task.

Source: moby daemon/cluster/convert (service.go, container.go).
"""

from __future__ import annotations

from simswarm.base.engine import Windows
from simswarm.base.values import labels, replace
from simswarm.model.specs import Mount, Port, ServiceSpec
from simswarm.model.versions import Rules


def stored_spec(spec: ServiceSpec, rules: Rules) -> ServiceSpec:
    """Return a spec as an engine with these rules passes it to the swarm."""
    container, endpoint = spec.task.container, spec.endpoint
    health = container.health
    if health is not None and not rules.start_interval:
        health = replace(health, start_interval=0)
    container = replace(
        container,
        health=health,
        mounts=tuple(_mount(mount, rules) for mount in container.mounts),
        options=replace(container.options, isolation=_isolation(container.options.isolation)),
    )
    if endpoint is not None:
        endpoint = replace(endpoint, ports=tuple(map(_port, endpoint.ports)))
    return replace(spec, task=replace(spec.task, container=container), endpoint=endpoint)


def _word(text: str, default: str, *others: str) -> str:
    return text.lower() if text.lower() in others else default


def _isolation(isolation: str | Windows) -> str | Windows:
    if isinstance(isolation, Windows):
        return replace(isolation, isolation=_isolation(isolation.isolation))
    return _word(isolation, "", "hyperv", "process")


def _port(port: Port) -> Port:
    protocol = _word(port.protocol, "tcp", "udp", "sctp")
    return replace(port, protocol=protocol, mode=_word(port.mode, "ingress", "host"))


def _mount(mount: Mount, rules: Rules) -> Mount:
    options = dict(mount.options)
    options.pop("consistency", None)
    if not rules.volume_subpaths:
        options.pop("volume.subpath", None)
    if "bind.propagation" in options:
        options["bind.propagation"] = options["bind.propagation"].lower()
    return replace(mount, options=labels(options))
