"""Advises on a proxy that looks its upstreams up only when it starts."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import list_briefly
from simswarm.scenario.programs.call_plans import list_kept_task_hosts
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.startup_lookups import describe_later_lookups
from simswarm.swarm.base.trace.traffic import DependencyFailed
from simswarm.worlds.sim.traffic.requests import UNKNOWN_HOST


def advise_on_startup_lookups(failure: Failure) -> Iterator[str]:
    """Yield the remedy for each proxy that couldn't start, or that called old tasks."""
    inferred = failure.run.simulation.inferred
    for proxy in inferred.services:
        resolve = inferred.get_application(proxy.name).resolve
        remedy = describe_later_lookups(proxy)
        if resolve is None or resolve.every != "once" or remedy is None:
            continue
        if hosts := _list_missing_hosts(proxy, failure):
            yield f"{proxy.name} can't start while {list_briefly(hosts)} has no task to resolve to."
        elif hosts := _list_stale_hosts(proxy, failure):
            yield f"{proxy.name} keeps the addresses that {list_briefly(hosts)} had at its start."
        else:
            continue
        yield f"To look names up while it runs, {remedy}."
        if proxy.name in failure.run.scenario.applications:
            yield f"Then remove any `resolve: once` from applications.{proxy.name}."


def _list_missing_hosts(proxy: KnownService, failure: Failure) -> list[str]:
    """Return the names for lack of which a proxy has exited, if the failure depends on it."""
    run = failure.run
    if run.has_begun and not failure.depends_on(proxy.name):
        return []
    hosts = (
        record.name
        for record in run.world.trace
        if isinstance(record, DependencyFailed)
        if record.service == proxy.name and record.error == UNKNOWN_HOST
        # In a first deploy, a proxy often exits once before its upstreams run.
        if record.t_ns >= 0 or not run.has_begun
    )
    return list(dict.fromkeys(hosts))


def _list_stale_hosts(proxy: KnownService, failure: Failure) -> list[str]:
    """Return the names whose kept addresses have failed requests that a task could have served."""
    inferred = failure.run.simulation.inferred
    callees = {
        cause.callee
        for _, cause in failure.losses
        if cause.caller == proxy.name and not (cause.task or cause.is_callee_down)
    }
    kept = list_kept_task_hosts(inferred, proxy)
    return list(dict.fromkeys(host for callee, host in kept.items() if callee in callees))
