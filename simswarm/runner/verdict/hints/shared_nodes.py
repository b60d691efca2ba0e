"""Advises on a service whose replicas all ran on one node, and were lost together."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.report.facts.history import ContainerSpan
from simswarm.runner.state.committed import NodeFacts
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import Order, Statement, describe_way_out, list_briefly
from simswarm.swarm.base.trace.committed import NodeStateChanged


def advise_on_shared_nodes(failure: Failure) -> Iterator[Statement]:
    """Yield the services whose replicas could have been apart, and the limit that keeps them so."""
    spare_nodes = {
        replica.service: nodes
        for checker in failure.checkers
        for replica, *others in failure.list_lost_services(checker)
        if others and (nodes := _list_spare_nodes(replica, failure))
    }
    if not spare_nodes:
        return
    yield (
        f"All replicas of {list_briefly(spare_nodes)} were lost with one node: Swarm doesn't move "
        "tasks back to a node that returns."
    )
    for name, nodes in spare_nodes.items():
        service = failure.committed.services_by_name[name]
        # The highest limit that helps leaves the most room for replacements.
        limit = service.desired - 1
        has_room = failure.has_room(service, limit, nodes)
        if risks := failure.assess(service).list_limit_per_node_risks(has_room=has_room):
            yield f"`max_replicas_per_node` isn't safe, as {name} {risks[0].value}."
            yield describe_way_out(risks[0])
        elif limit > 0 and not service.is_per_node:
            before = f"Set `placement: {{max_replicas_per_node: {limit}}}` under `deploy` of "
            after = " (file version 3.8 or later). A lost task may then wait for its node."
            yield Order(before, name, after)


def _list_spare_nodes(replica: ContainerSpan, failure: Failure) -> list[NodeFacts]:
    """Return the other nodes that were ready to run a replica when it was lost."""
    states = {
        record.subject: record.to
        for record in failure.run.world.trace
        if isinstance(record, NodeStateChanged) and record.t_ns <= (replica.lost_at or 0)
    }
    ready = {name for name, state in states.items() if state == "ready"} - {replica.node}
    nodes = failure.list_nodes(failure.committed.services_by_name[replica.service])
    return [node for node in nodes if node.node.name in ready]
