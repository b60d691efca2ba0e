"""Advises on a service with one replica that was down after the loss of its node."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from simswarm.report.facts.history import ContainerSpan
from simswarm.runner.expectations.availability import AvailabilityChecker
from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import (
    describe_way_out,
    find_obstacle,
    format_condition,
    list_briefly,
)
from simswarm.scenario.grammar.quantities import WHOLE, Portion
from simswarm.scenario.model.expect import Availability, Running
from simswarm.scenario.safe_changes import Risk
from simswarm.swarm.base.words import join_names


def advise_on_single_replicas(failure: Failure) -> Iterator[str]:
    """Yield the services that were down, and whether a second replica would be safe."""
    services = failure.committed.services_by_name
    losses = [
        (replica, checker)
        for checker in failure.checkers
        if isinstance(checker.check, Availability | Running)
        for replica in _find_lost_replicas(checker, failure)
        if replica.service in services
    ]
    nodes = {replica.service: replica.node for replica, _ in losses}
    if not nodes:
        return
    names = list_briefly(nodes)
    if len(nodes) == 1:
        yield f"{names} has one replica, and was down after the loss of its node."
    else:
        yield f"{names} have one replica each, and were down after losing their nodes."
    stateful, confined = list[str](), list[str]()
    scalable: defaultdict[tuple[Risk, ...], list[str]] = defaultdict(list)
    for name, lost in nodes.items():
        service = services[name]
        safety = failure.assess(service)
        others = [node for node in failure.list_nodes(service) if node.node.name != lost]
        tasks = 3 if safety.starts_first else 2  # An update then needs room for one more.
        risks = safety.list_replica_risks(has_room=failure.has_room(service, tasks, others))
        if Risk.DATA in risks:
            stateful.append(name)
        elif not others or service.is_per_node:
            confined.append(name)
        elif obstacle := find_obstacle(risks):
            yield f"As {name} {obstacle.value}, a second replica may need a node of its own."
        else:
            scalable[tuple(risks)].append(name)
    for shared_risks, group in scalable.items():
        yield order_second_replica(list_briefly(group), shared_risks)
    if unavoidable := {*stateful, *confined}:
        checkers = (checker for replica, checker in losses if replica.service in unavoidable)
        places = _format_places(checkers, failure.run.scenario.file)
        reasons = _format_reasons(stateful, confined)
        yield f"As {reasons}, the outage is expected: raise the limit {places}."
        yield describe_way_out(Risk.DATA) if stateful else "Only a task on another node avoids it."


def order_second_replica(names: str, risks: Sequence[Risk]) -> str:
    """Return the order to add a replica to services whose `risks` are no obstacle."""
    condition = format_condition(risks)
    return f"Run a second replica of {names}{condition}: set `replicas: 2` under `deploy`."


def _format_reasons(stateful: Sequence[str], confined: Sequence[str]) -> str:
    reasons = []
    if stateful:
        reasons.append(f"{list_briefly(stateful)} {'keeps' if len(stateful) == 1 else 'keep'} data")
    if confined:
        reasons.append(f"no other node can run {list_briefly(confined)}")
    return join_names(reasons)


def _format_places(checkers: Iterable[ExpectationChecker], file: str | None) -> str:
    """Return `at FILE:3 and 5`, or the names of the expectations if one has no line in a file."""
    lines = {checker.name: checker.expectation.line for checker in checkers}
    if file and all(lines.values()):
        return f"at {file}:{join_names(map(str, sorted(set(lines.values()))))}"
    return f"of {list_briefly(map(repr, lines))}"


def _find_lost_replicas(checker: ExpectationChecker, failure: Failure) -> list[ContainerSpan]:
    """Return the single replicas whose loss has made an expectation fail."""
    history = failure.history
    outages = []
    match checker.check:
        # One of two replicas would meet these bounds.
        case Running(service=service, at_least=1) | Availability(service=str(service), min=1):
            outages.append((service, checker.at or 0))
        case Availability(service=str(service), min=Portion() as share) if (
            share.millionths <= WHOLE // 2
        ):
            outages.append((service, checker.at or 0))
    replicas = [history.find_lost_replica(service, t) for service, t in outages]
    if isinstance(checker, AvailabilityChecker):
        for (service, _), t in checker.long_outages.items():
            replicas.append(history.find_lost_replica(service, t))
        requests = failure.requests[checker]
        causes = [history.find_lost_replica(item.callee or "", item.t_ns) for item in requests]
        # The loss of a node also fails a few requests that would fail with any number of replicas.
        if causes.count(None) <= len(causes) / 2:
            replicas += causes
    return [replica for replica in replicas if replica is not None]
