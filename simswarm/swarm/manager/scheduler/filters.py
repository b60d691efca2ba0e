"""The scheduler's filters, each of which checks one condition for running a task on a node.

They are applied in Swarm's order, and each has Swarm's message for nodes that fail it.

Source: swarmkit manager/scheduler/filter.go.
Cluster volumes are chosen for tasks in `nodeinfo.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.manager.scheduler.nodeinfo import (
    NodeInfo,
    Volumes,
    is_ready_and_active,
    list_cluster_mounts,
    list_host_ports,
)
from simswarm.swarm.model.constraints import node_matches, parse
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.resources import fits, reserves_nothing

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


class Filter:
    """One condition for a task to run on a node."""

    name = ""
    """A short name, such as `resources`."""
    message = ""
    """The message template for nodes that fail this filter; `{}` is replaced by the node count."""

    def __init__(self, volumes: Volumes) -> None:
        self._volumes = volumes

    def prepare(self, task: Task) -> bool:
        """Set the task to check. Return False if the filter doesn't apply, so every node passes."""
        return True

    def passes(self, info: NodeInfo) -> bool:
        """Return True if the task can run on this node."""
        raise NotImplementedError

    def explain(self, nodes: int) -> str:
        """Return the message for this number of nodes that failed."""
        return self.message.format("1 node" if nodes == 1 else f"{nodes} nodes")


class ReadyFilter(Filter):
    """Accepts nodes whose state is READY and whose availability is ACTIVE."""

    name = "ready"
    message = "{} not available for new tasks"

    def passes(self, info: NodeInfo) -> bool:
        return is_ready_and_active(info.node)


class ResourceFilter(Filter):
    """Accepts nodes with enough free resources for the task's reservations."""

    name = "resources"
    message = "insufficient resources on {}"

    def prepare(self, task: Task) -> bool:
        self._reservations = task.spec.reservations
        return not reserves_nothing(task.spec)

    def passes(self, info: NodeInfo) -> bool:
        return fits(self._reservations, info.nano_cpus, info.memory_bytes, info.generic)


class PluginFilter(Filter):
    """Accepts nodes that have the volume, network and log plugins that the task needs."""

    name = "plugins"
    message = "missing plugin on {}"

    def prepare(self, task: Task) -> bool:
        self._networks = tuple(network.driver for network in task.networks)
        self._volume_drivers = tuple(
            mount.driver
            for mount in task.spec.container.mounts
            if mount.kind == "volume" and mount.driver not in ("", "local")
        )
        self._log = task.spec.log_driver
        return bool(self._volume_drivers or self._networks or self._log)

    def passes(self, info: NodeInfo) -> bool:
        """Return True if the node lists all plugins that the task needs.

        The log driver is checked only if the node lists any log plugin. A node without an engine
        description always passes.
        """
        description = info.node.description
        if description is None or not (description.engine_version or description.plugins):
            return True
        plugins = description.plugins
        if not all(_has_plugin(plugins, "Volume", driver) for driver in self._volume_drivers):
            return False
        if not all(_has_plugin(plugins, "Network", driver) for driver in self._networks):
            return False
        lists_logs = any(kind == "Log" for kind, _ in plugins)
        needs_log = lists_logs and self._log not in ("", "none")
        return not needs_log or _has_plugin(plugins, "Log", self._log)


class ConstraintFilter(Filter):
    """Accepts nodes that satisfy the task's placement constraints."""

    name = "constraints"
    message = "scheduling constraints not satisfied on {}"

    def prepare(self, task: Task) -> bool:
        expressions = task.spec.placement.constraints
        if not expressions:
            return False
        try:
            self._constraints = parse(expressions)
        except InvalidSpec:
            return False  # the API refuses such constraints; Swarm ignores them here
        return True

    def passes(self, info: NodeInfo) -> bool:
        return node_matches(self._constraints, info.node)


class PlatformFilter(Filter):
    """Accepts nodes whose OS and architecture are supported by the task's image."""

    name = "platform"
    message = "unsupported platform on {}"

    def prepare(self, task: Task) -> bool:
        self._platforms = task.spec.placement.platforms
        return bool(self._platforms)

    def passes(self, info: NodeInfo) -> bool:
        """Return True if any (os, architecture) pair matches the node. Empty parts match all."""
        description = info.node.description
        if description is None:
            return False
        architecture = _normalize_architecture(description.architecture)
        return any(
            wanted_os in ("", description.os)
            and _normalize_architecture(wanted_architecture) in ("", architecture)
            for wanted_os, wanted_architecture in self._platforms
        )


class HostPortFilter(Filter):
    """Accepts nodes on which the task's host-mode ports are free."""

    name = "ports"
    message = "host-mode port already in use on {}"

    def prepare(self, task: Task) -> bool:
        self._ports = list_host_ports(task)
        return bool(self._ports)

    def passes(self, info: NodeInfo) -> bool:
        return not any(info.uses_port(port) for port in self._ports)


class MaxReplicasFilter(Filter):
    """Accepts nodes with fewer active tasks of the service than `max_replicas_per_node`."""

    name = "max replicas"
    message = "max replicas per node limit exceed"  # Swarm gives no number here

    def prepare(self, task: Task) -> bool:
        self._limit = task.spec.placement.max_replicas
        self._service_id = task.service_id
        return self._limit > 0

    def passes(self, info: NodeInfo) -> bool:
        return info.count_active_tasks(self._service_id) < self._limit


class VolumesFilter(Filter):
    """Accepts nodes on which at least one of the task's cluster volumes is available."""

    name = "volumes"
    message = "cannot fulfill requested CSI volume mounts on {}"

    def prepare(self, task: Task) -> bool:
        self._mounts = list_cluster_mounts(task)
        return bool(self._mounts)

    def passes(self, info: NodeInfo) -> bool:
        # As in Swarm, a single satisfiable mount is enough for the node to pass.
        return any(self._volumes.find(mount, info.node) for mount in self._mounts)


def create_filters(volumes: Volumes) -> tuple[Filter, ...]:
    """Return every filter, in the order in which they are applied."""
    return (
        ReadyFilter(volumes),
        ResourceFilter(volumes),
        PluginFilter(volumes),
        ConstraintFilter(volumes),
        PlatformFilter(volumes),
        HostPortFilter(volumes),
        MaxReplicasFilter(volumes),
        VolumesFilter(volumes),
    )


def _has_plugin(plugins: tuple[tuple[str, str], ...], kind: str, name: str) -> bool:
    return (kind, name) in plugins or (kind, f"{name}:latest") in plugins


def _normalize_architecture(name: str) -> str:
    return _ARCHITECTURES.get(name, name)


class FilterPipeline:
    """Applies the scheduler's filters to nodes in order, and counts the rejections per filter.

    Invariant:
        I1. A node counts only for the first filter that it fails. A node that passes resets all
            counts, so the explanation covers the nodes checked since the last suitable one. (Swarm
            does the same, and users see these texts.)

    Source: swarmkit manager/scheduler/pipeline.go.
    """

    def __init__(self, volumes: Volumes) -> None:
        self._filters = create_filters(volumes)
        self._active: list[tuple[int, Filter]] = []
        self._failures = [0] * len(self._filters)
        self._counted = False

    def prepare(self, task: Task) -> None:
        """Prepare all filters to check nodes for the given task."""
        self._active = [
            (number, filter) for number, filter in enumerate(self._filters) if filter.prepare(task)
        ]
        self.reset()

    def reset(self) -> None:
        """Reset the per-filter failure counts."""
        self._failures = [0] * len(self._filters)
        self._counted = False

    def passes(self, info: NodeInfo) -> bool:
        """Return True if the node passes all filters. Failures are counted for `explain`."""
        for number, filter in self._active:
            if not filter.passes(info):
                self._failures[number] += 1
                self._counted = True
                return False
        if self._counted:
            self.reset()
        return True

    def explain(self) -> str:
        """Return the reasons why nodes failed, most frequent first; empty if none failed."""
        failed = sorted((-count, number) for number, count in enumerate(self._failures) if count)
        return "; ".join(self._filters[number].explain(-count) for count, number in failed)
