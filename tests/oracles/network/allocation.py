"""Checks that the allocator gives each task the networks and ports that its service specifies.

The table and request checks derive their expectations from the allocated tasks, so they would not
detect a network or a port that is never allocated.

Source: swarmkit manager/allocator/network.go (taskCreateNetworkAttachments, taskUpdateEndpoint).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.check.swarm.tasks import describe
from simswarm.swarm.model.objects import Endpoint, Task, TaskState
from simswarm.swarm.model.specs import EndpointMode, EndpointSpec, Port, ServiceSpec, needs_ingress
from simswarm.swarm.store import Change, Updated
from tests.oracles.base import OutcomeCheck


class TasksGetTheirNetworks(OutcomeCheck):
    """Checks that each task is allocated all its networks, aliases, virtual IPs and ports."""

    rule = "tasks get their networks and ports"

    def on_committed(self, changes: Sequence[Change]) -> None:
        if self.run.disturbances.is_forced_cluster:
            return
        for change in changes:
            task, old = change.object, change.old if type(change) is Updated else None
            if type(task) is not Task or type(old) is not Task:
                continue
            if (old.status.state, task.status.state) == (TaskState.NEW, TaskState.PENDING):
                self.checked += 1
                if missing := next(self._find_missing_allocations(task), ""):
                    self.fail(f"{describe(task)} is allocated without {missing}")

    def _find_missing_allocations(self, task: Task) -> Iterator[str]:
        networks = self.view.committed.networks
        aliases = {attachment.network_id: attachment.aliases for attachment in task.networks}
        for wanted in task.spec.networks:
            if (network := networks.get(wanted.target)) is None:
                continue
            if network.id not in aliases:
                yield f"its network {network.spec.name}"
            elif aliases[network.id] != wanted.aliases:
                yield f"its aliases on {network.spec.name}"
        if facts := self.view.committed.services.get(task.service_id):
            yield from self._find_missing_endpoint_parts(task, facts.service.spec)

    def _find_missing_endpoint_parts(self, task: Task, spec: ServiceSpec) -> Iterator[str]:
        wanted, endpoint = spec.endpoint or EndpointSpec(), task.endpoint or Endpoint()
        for port in wanted.ports:
            if not any(_matches_port(allocated, port) for allocated in endpoint.ports):
                yield f"a published port for {port.target}/{port.protocol}"
        own = [network.target for network in spec.task.networks]
        attached = [attachment.network_id for attachment in task.networks]
        balanced = [vip.network_id for vip in endpoint.virtual_ips]
        for id, network in self.view.committed.networks.items():
            is_ingress = network.spec.ingress and needs_ingress(wanted)
            if is_ingress and id not in attached:
                yield "the ingress network"
            needs_vip = (is_ingress or id in own) and wanted.mode is not EndpointMode.DNSRR
            if needs_vip and id not in balanced:
                yield f"a virtual IP on {network.spec.name}"


def _matches_port(port: Port, wanted: Port) -> bool:
    """Return True if an allocated port matches a port in the spec.

    As in Swarm's allocator, host-mode ports are compared only by their target port.
    """
    if (port.mode, port.target) != (wanted.mode, wanted.target):
        return False
    has_number = port.published > 0 and wanted.published in (0, port.published)
    return wanted.mode == "host" or (has_number and port.protocol == wanted.protocol)
