"""Warns about services that endanger their data, or that run where their program can't work.

The warnings are W250 to W252. They depend on the facts about images (`docs/reference/images.md`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.files.problems import Problem
from simswarm.scenario.loading.node_traits import build_scheduler_nodes, get_max_tasks_per_node
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.service_data import ServiceData, find_mount_point, find_service_data
from simswarm.scenario.programs.shared_directories import (
    find_directory_shared_by_replicas,
    find_directory_shared_by_services,
    find_directory_shared_in_updates,
)
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.specs import Replicated, ServiceSpec, get_desired_task_count

_NAMES_NODE = re.compile(r"node\.(hostname|id)\s*==", re.IGNORECASE)
_EXCLUDES_MANAGERS = re.compile(r"node\.role\s*(==\s*worker|!=\s*manager)", re.IGNORECASE)


def lint_known_programs(stack: LoadedStack, scenario: Scenario | None) -> Iterator[Problem]:
    """Yield the warnings that follow from the facts about a stack's images."""
    if stack.has_errors:
        return  # it isn't deployed
    earlier: list[tuple[ServiceSpec, ServiceData]] = []
    for spec in stack.services:
        if not spec.task.container.mounts or spec.mode == Replicated(0):
            continue
        data = find_service_data(spec.name, spec.task.container, scenario)
        yield from _lint_own_tasks(stack, spec, data, scenario)
        yield from _lint_unmounted_data(stack, spec, data)
        yield from _lint_need_for_manager(stack, spec, data, scenario)
        for other, other_data in earlier:
            # Different constraints are usually there to keep the services apart.
            is_placed_alike = spec.task.placement.constraints == other.task.placement.constraints
            if directory := find_directory_shared_by_services(
                other_data, data, may_share_node=is_placed_alike
            ):
                message = f"'{other.name}' and '{spec.name}' can both write to {directory.location}"
                hint = "two servers in one directory can damage the data; give each its own volume"
                yield stack.document.problem(
                    "W250", message, stack.path(spec.name, "volumes"), hint
                )
        earlier.append((spec, data))


def _lint_own_tasks(
    stack: LoadedStack, spec: ServiceSpec, data: ServiceData, scenario: Scenario | None
) -> Iterator[Problem]:
    if not any(directory.is_exclusive for directory in data.persistent):
        return
    may_share_node = get_max_tasks_per_node(spec) != 1
    if directory := find_directory_shared_in_updates(spec, data, may_share_node=may_share_node):
        message = f"with start-first, two tasks of '{spec.name}' can write to {directory.location}"
        hint = "two servers in one directory can damage the data; use order: stop-first"
        path = stack.path(spec.name, "deploy", "update_config", "order")
        yield stack.document.problem("W250", message, path, hint)
    must_share_node = may_share_node and _has_more_replicas_than_nodes(spec, scenario)
    if directory := find_directory_shared_by_replicas(spec, data, must_share_node=must_share_node):
        message = f"several tasks of '{spec.name}' write to {directory.location}"
        hint = "run one replica, or give each its own volume with {{.Task.Slot}} in the name"
        yield stack.document.problem("W250", message, stack.path(spec.name, "volumes"), hint)


def _has_more_replicas_than_nodes(spec: ServiceSpec, scenario: Scenario | None) -> bool:
    constraints = spec.task.placement.constraints
    if any(map(_NAMES_NODE.search, constraints)):
        return True
    if scenario is None:
        return False
    nodes = sum(satisfies(constraints, node) for node in build_scheduler_nodes(scenario.cluster))
    return 0 < nodes < (get_desired_task_count(spec.mode) or 0)


def _lint_unmounted_data(
    stack: LoadedStack, spec: ServiceSpec, data: ServiceData
) -> Iterator[Problem]:
    if data.mounted and data.unmounted:
        directory = data.unmounted[0].path
        image = spec.task.container.image
        message = f"no volume of '{spec.name}' holds {directory}, where {image} stores its data"
        volume = find_mount_point(data.image, data.unmounted[0])
        hint = f"mount a volume at {volume}, or set the image's 'data' under 'images'"
        yield stack.document.problem("W251", message, stack.path(spec.name, "volumes"), hint)


def _lint_need_for_manager(
    stack: LoadedStack, spec: ServiceSpec, data: ServiceData, scenario: Scenario | None
) -> Iterator[Problem]:
    # Whether Traefik needs a manager depends on its provider, which has its own warnings.
    if not data.image.needs_manager or data.image.proxy == "traefik":
        return
    constraints = spec.task.placement.constraints
    has_socket = any(mount.source.endswith("docker.sock") for mount in spec.task.container.mounts)
    may_run_on_worker = not constraints or any(map(_EXCLUDES_MANAGERS.search, constraints))
    has_workers = scenario is None or len(scenario.cluster.machines) > scenario.cluster.managers
    if has_socket and may_run_on_worker and has_workers:
        message = f"'{spec.name}' needs the Docker socket of a manager, but can run on a worker"
        hint = "add the placement constraint node.role == manager"
        yield stack.document.problem("W252", message, stack.path(spec.name, "image"), hint)
