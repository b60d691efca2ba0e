"""Advises on a new task whose calls got no response, because gossip about it was late.

Gossip sometimes misses a node. That node then can't respond to a task on a node that has just
joined the network, until a periodic sync repairs its tables.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.progress.waiting import get_duration_upper_bound
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import Order, Statement, find_port
from simswarm.scenario.programs.containers import has_health_check
from simswarm.scenario.safe_changes import Risk
from simswarm.swarm.base.time import Instant, format_duration
from simswarm.swarm.gossip.agent import SYNC_INTERVAL
from simswarm.worlds.sim.traffic.requests import TIMED_OUT, RequestOutcome


def advise_on_late_gossip(failure: Failure) -> Iterator[Statement]:
    """Yield the services with such a task, and the health check that lets gossip catch up."""
    nodes = {
        cause.caller: cause.route.node
        for t, cause in failure.losses
        if cause.error == TIMED_OUT and _was_caller_unknown(cause, t - cause.latency, failure)
    }
    for name, node in nodes.items():
        yield f"Gossip about a new task of {name} reached {node} late, by chance."
        service = failure.committed.services_by_name.get(name)
        if service is None or not _can_wait_for_sync(service, failure):
            yield "No setting makes gossip faster; clients that retry lose fewer requests."
            continue
        test = f"curl -f http://localhost:{find_port(service.service.spec)}/"
        keys = f'{{test: "{test}", interval: {format_duration(SYNC_INTERVAL)}}}'
        before = "It usually catches up before a slow health check lets a new task serve. Give "
        yield Order(before, name, f" one that suits its image, such as `healthcheck: {keys}`.")
        yield "Updates then take longer."


def _was_caller_unknown(cause: RequestOutcome, sent: Instant, failure: Failure) -> bool:
    """Return True if the called node learned of the calling tasks only after a call was sent."""
    history = failure.history
    callers = {
        task
        for task, container in history.containers.items()
        if (container.service, container.node) == (cause.caller, cause.entry)
        if container.start <= sent and (container.end is None or sent < container.end)
    }
    records = (listing.record for listing in history.listings)
    learned = [
        record.t_ns
        for record in records
        if record.node == cause.route.node and record.task in callers and not record.ingress
    ]
    return cause.culprit is None and min(learned, default=sent) > sent


def _can_wait_for_sync(service: ServiceFacts, failure: Failure) -> bool:
    """Return True if a first health check can delay new tasks, while other replicas serve."""
    scenario = failure.run.scenario
    safety = failure.assess(service)
    start_up_time = get_duration_upper_bound(scenario.behaviour(safety.spec).listen)
    return (
        service.required > 1
        and safety.state is not Risk.DATA
        and not safety.stops_all_at_once(service.required)
        and not has_health_check(safety.spec, scenario)
        and start_up_time < SYNC_INTERVAL
    )
