"""Checks that a scenario's `copy` section refers only to existing nodes and services."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.loading.reading import Reading


def find_copied_swarm_errors(reading: Reading) -> Iterator[Problem]:
    """Yield an error for each node or service in `copy` that doesn't exist at the start."""
    scenario = reading.scenario
    copy = reading.scenario.copy_of
    if copy is None or reading.is_incomplete:
        return
    if not scenario.cluster.formed:
        message = "'copy' requires a swarm that is already formed"
        yield reading.document.problem("E125", message, ("copy",), "remove 'formed: false'")
    known = {
        "node": [machine.name for machine in scenario.cluster.machines],
        "service": [spec.name for spec in scenario.services],
    }
    named: list[tuple[str, str, Path]] = [("node", name, ("copy", "nodes")) for name in copy.nodes]
    for name, service in copy.services.items():
        named.append(("service", name, ("copy", "services")))
        nodes = dict.fromkeys((service.tasks or {}).values())
        named += [("node", node, ("copy", "services", name, "tasks")) for node in nodes]
    for kind, name, path in named:
        if name not in known[kind]:
            hint = did_you_mean(name, known[kind]) or "remove the name from 'copy'"
            place = reading.find_position(name, path)
            yield reading.document.problem("E105", f"there is no {kind} '{name}'", place, hint)
