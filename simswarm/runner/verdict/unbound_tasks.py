"""Finds the passes that have counted a task which is missing from DNS and the load balancer.

Swarm reports such a task as running, and never replaces it. No request reaches it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from simswarm.report.facts.history import ContainerSpan, RunHistory
from simswarm.runner.expectations.checker import AlwaysChecker, ExpectationChecker
from simswarm.runner.expectations.counts import get_bounds
from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.grammar.durations import LONGEST
from simswarm.scenario.model import expect as model
from simswarm.scenario.programs.clients import list_balanced_services
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.nodes import TaskUnbound
from simswarm.swarm.base.words import join_names


def find_counted_unbound_tasks(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each service with clients whose unbound task a pass counts."""
    if run.end is None:
        return
    for service, periods in _list_unbound_periods(run).items():
        names = dict.fromkeys(
            f"'{checker.name}'"
            for checker in run.simulation.expectations.checkers
            if checker.verdict == "pass" and _needs_tasks(checker, service, periods)
        )
        if names:
            message = (
                f"{join_names(names)} counted a task that no request could reach, because a new "
                "leader or an update interrupted its wait for the first health check "
                "(moby#35508); shorten that wait, or to count such a task, expect instead "
                f"running: {{service: {service}, at_least: N, seen_by: managers}}"
            )
            since, _ = periods[0]
            yield UnmetPremise(f"service '{service}'", "untested", message, failed_at=since / 1e9)


def _list_unbound_periods(run: RunFacts) -> dict[str, list[tuple[Instant, Instant]]]:
    """Return the start and the end of each unbound task, by its service, if that has clients."""
    records = [record for record in run.world.trace if isinstance(record, TaskUnbound)]
    if not records:
        return {}
    balanced = list_balanced_services(run.simulation.inferred)
    containers: dict[str, ContainerSpan] = RunHistory(run.world.trace).containers
    periods = defaultdict(list)
    for record in records:
        if record.service in balanced and (container := containers.get(record.task)):
            end = LONGEST if container.end is None else container.end
            periods[record.service].append((record.t_ns, end))
    return periods


def _needs_tasks(
    checker: ExpectationChecker, service: str, periods: Sequence[tuple[Instant, Instant]]
) -> bool:
    """Return True if a check wouldn't have passed without the tasks that ran in these periods."""
    first, last = checker.span if isinstance(checker, AlwaysChecker) else (checker.at, checker.at)
    unbound = sum(start <= (last or 0) and (first or 0) < end for start, end in periods)
    match check := checker.check:
        case model.Converged(service=services):
            return unbound > 0 and (services is None or service in services)
        case model.UpdateReaches(service=name, state="completed") if name == service:
            return unbound > 0
        case model.Running(service=name) if name == service and check.seen_by != "managers":
            facts = checker.view.committed.services_by_name.get(service)
            minimum = get_bounds(check).low
            return bool(unbound and minimum and facts and facts.required - unbound < minimum)
        case _:
            return False
