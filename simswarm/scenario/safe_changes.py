"""Decides which changes to a service are safe, for both `audit` and the hints of a run.

Invariant: when in doubt, a service is taken to hold state, so that no change runs two of its tasks
side by side unless the user has ruled that out.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import NamedTuple

from simswarm.scenario.entry_points import has_proxy_labels
from simswarm.scenario.loading.node_traits import get_max_tasks_per_node, host_ports
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.one_shots import has_persistent_data, runs_known_server
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.storage import Storage, infer_storage
from simswarm.scenario.programs.traefik.settings import Provider
from simswarm.swarm.base.time import MINUTE, Duration
from simswarm.swarm.model.specs import (
    FailureAction,
    Resources,
    ServiceSpec,
    UpdateOrder,
    get_desired_task_count,
)
from simswarm.worlds.sim.machine.known_images import find_known_image

_START_MARGIN = 3
"""The multiple of the start-up time to allow for. The audit's slow-start experiment uses twice."""
MAX_TESTED_ATTEMPTS = 50
"""The largest `restart_policy.max_attempts` that the audit uses up in an experiment."""


class Risk(Enum):
    """A reason against a change. Its value completes a sentence about the service."""

    DATA = "keeps data"
    UNKNOWN_STATE = "may keep state in its container"
    HOST_PORT = "publishes a port in host mode"
    HOST_NETWORK = "uses the host's network"
    LIMIT_PER_NODE = "has `max_replicas_per_node`"
    NO_ROOM = "may find no room for another task"
    START_FIRST = "needs room for a further task in a `start-first` update"
    STICKY_SESSIONS = "has sticky sessions"
    NO_VIRTUAL_IP = "has the endpoint mode `dnsrr`"
    OLD_LABELS = "has the labels of Traefik 1"


class Safety(NamedTuple):
    """The facts about a service that decide which changes are safe."""

    spec: ServiceSpec
    storage: Storage
    state: Risk | None
    """`DATA`, `UNKNOWN_STATE`, or None if the tasks are known to hold no state."""

    @property
    def uses_host_network(self) -> bool:
        """True if two tasks on one node would compete for a port, unnoticed by the scheduler."""
        return any(network.target == "host" for network in self.spec.task.networks)

    @property
    def starts_first(self) -> bool:
        """True if an update starts each new task before it stops the old one."""
        return self.spec.update is not None and self.spec.update.order == UpdateOrder.START_FIRST

    @property
    def may_roll_back(self) -> bool:
        """True if the stack file asks for an automatic rollback, or one can't damage any data."""
        update = self.spec.update
        is_requested = update is not None and update.failure_action == FailureAction.ROLLBACK
        return is_requested or not self.storage.has_versioned_data

    def stops_all_at_once(self, tasks: int) -> bool:
        """Return True if `parallelism` makes an update stop all of several tasks together."""
        update = self.spec.update
        if update is None or self.starts_first or tasks < 2:
            return False
        return not 0 < update.parallelism < tasks

    def list_replica_risks(self, *, has_room: bool) -> list[Risk]:
        """Return the reasons against another replica.

        Args:
            has_room: True if the nodes are known to have the ports and resources for the task.
        """
        risks = [] if self.state is None else [self.state]
        if self.uses_host_network:
            risks.append(Risk.HOST_NETWORK)
        needs_room = get_max_tasks_per_node(self.spec) or self.spec.task.reservations != Resources()
        if needs_room and not has_room:
            risks.append(Risk.NO_ROOM)
        return risks

    def list_start_first_risks(self, *, has_room: bool) -> list[Risk]:
        """Return the reasons against `order: start-first`, which briefly adds a replica."""
        if not get_max_tasks_per_node(self.spec):
            return self.list_replica_risks(has_room=has_room)
        # Even with room today, updates would stall as soon as the spare node is gone.
        limit = Risk.HOST_PORT if host_ports(self.spec) else Risk.LIMIT_PER_NODE
        return [*self.list_replica_risks(has_room=True), limit]

    def list_limit_per_node_risks(self, *, has_room: bool) -> list[Risk]:
        """Return the reasons against a `max_replicas_per_node` that keeps replicas apart."""
        risks = [Risk.DATA] if self.state is Risk.DATA else []
        configs = filter(None, (self.spec.update, self.spec.rollback))
        if any(config.order == UpdateOrder.START_FIRST for config in configs):
            risks.append(Risk.START_FIRST)
        if self.spec.task.reservations != Resources() and not has_room:
            risks.append(Risk.NO_ROOM)
        return risks

    def choose_virtual_ip_label(self, provider: Provider) -> str | Risk:
        """Return the label that makes Traefik use the virtual IP, or the reason against it."""
        keys = [key.lower() for key, _ in self.spec.labels]
        if any(key.startswith(("traefik.port", "traefik.frontend")) for key in keys):
            return Risk.OLD_LABELS
        if any("sticky" in key for key in keys):
            return Risk.STICKY_SESSIONS
        if self.spec.endpoint and self.spec.endpoint.mode:
            return Risk.NO_VIRTUAL_IP
        # Traefik ignores a service that mixes the two groups.
        prefixes = [f"traefik.{group}." for group in provider.label_groups]
        used = (prefix for prefix in prefixes if any(key.startswith(prefix) for key in keys))
        return f"{next(used, prefixes[0])}lbswarm"


def assess_safety(service: KnownService, scenario: Scenario, *, is_proxied: bool) -> Safety:
    """Return the facts about the initial spec of a service that decide which changes are safe.

    Args:
        service: The service.
        scenario: The scenario whose `applications` and `images` describe it.
        is_proxied: True if a reverse proxy forwards the requests of clients to the service.
    """
    storage = infer_storage(service, scenario)
    declared = scenario.applications.get(service.name, Application()).state
    is_exposed = bool(service.ports) or has_proxy_labels(service) or is_proxied
    if declared == "none" or (declared is None and is_exposed and _is_stateless(service, storage)):
        return Safety(service.spec, storage, None)
    has_data = has_persistent_data(service.name, storage.data, scenario)
    return Safety(service.spec, storage, Risk.DATA if has_data else Risk.UNKNOWN_STATE)


def choose_start_period(start_up_time: Duration) -> Duration:
    """Return a health check's `start_period` that is well above a service's start-up time."""
    return max(MINUTE, _START_MARGIN * start_up_time)


def _is_stateless(service: KnownService, storage: Storage) -> bool:
    """Return True if the stack shows that tasks of an exposed service can run side by side."""
    if storage.is_writable or storage.is_store or _is_named_after_store(service):
        return False
    if (get_desired_task_count(service.spec.mode) or 1) > 1:
        return True
    # A second task on another node would read another copy of a local volume or directory.
    is_server = runs_known_server(service.spec.task.container, storage.data)
    return storage.has_stateless_image and is_server and not storage.read


def _is_named_after_store(service: KnownService) -> bool:
    """Return True if a word of the image's name is a program with state, as in `etcd-swarm`."""
    words = re.split("[-_]", proxies.image_name(service))
    return any(find_known_image(word).holds not in (None, "nothing") for word in words)
