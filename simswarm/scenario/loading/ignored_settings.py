"""Warns of valid settings that have no effect, because a run would silently test something else."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.files.problems import Problem
from simswarm.scenario.loading.reading import Reading
from simswarm.swarm.model.constraints import parse_label_key


def lint_ignored_settings(reading: Reading) -> Iterator[Problem]:
    """Yield a warning for each ignored spread preference, and for unused `between_zones`."""
    cluster = reading.scenario.cluster
    for stack in reading.stacks:
        for spec in stack.services:
            path = stack.path(spec.name, "deploy", "placement", "preferences")
            for index, descriptor in enumerate(spec.task.placement.preferences):
                if parse_label_key(descriptor) is None:
                    message = f"Swarm ignores the preference 'spread: {descriptor}'"
                    hint = "name a label, as in node.labels.zone"
                    yield stack.document.problem("W228", message, (*path, index), hint)
                elif not cluster.strategy.is_spread:
                    name = cluster.strategy.name
                    message = f"the strategy {name} ignores the preference 'spread: {descriptor}'"
                    hint = "only the default strategy obeys placement preferences"
                    yield stack.document.problem("W228", message, (*path, index), hint)
    if cluster.between_zones is not None:
        zones = {machine.zone for machine in cluster.machines}
        if len(zones - {None}) < 2:
            message = "'between_zones' has no effect, because the nodes aren't in several zones"
            path = ("cluster", "between_zones")
            yield reading.document.problem("W228", message, path, "set cluster.zones", key=True)
