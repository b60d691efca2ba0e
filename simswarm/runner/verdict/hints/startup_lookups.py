"""Advises on a proxy that looks its upstreams up only when it starts, or too rarely."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import list_briefly
from simswarm.scenario.programs.call_plans import KeptHost, list_kept_task_hosts
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.startup_lookups import VIRTUAL_IP_ADVICE, describe_later_lookups
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.traffic import DependencyFailed
from simswarm.worlds.sim.traffic.requests import UNKNOWN_HOST


def advise_on_startup_lookups(failure: Failure) -> Iterator[str]:
    """Yield the remedy for each proxy that couldn't start, or that called old tasks."""
    inferred = failure.run.simulation.inferred
    for proxy in inferred.services:
        resolve = inferred.get_application(proxy.name).resolve
        is_once = resolve is not None and resolve.every == "once"
        remedy = describe_later_lookups(proxy)
        if remedy is None:
            continue
        if is_once and (hosts := _list_missing_hosts(proxy, failure)):
            yield f"{proxy.name} can't start while {list_briefly(hosts)} has no task to resolve to."
        elif kept := _list_stale_hosts(proxy, failure):
            names = list_briefly(host.name for host in kept)
            if (time := kept[0].cache_time) is None:
                yield f"{proxy.name} keeps the addresses that {names} had at its start."
            else:
                yield f"{proxy.name} keeps the addresses of {names} for {time // SECOND} s."
            remedy = describe_later_lookups(proxy, follows_tasks=True)
        else:
            continue
        if remedy is None:
            yield f"Instead, {VIRTUAL_IP_ADVICE}."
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


def _list_stale_hosts(proxy: KnownService, failure: Failure) -> list[KeptHost]:
    """Return the names whose kept addresses have failed requests that a task could have served."""
    inferred = failure.run.simulation.inferred
    callees = {
        cause.callee
        for _, cause in failure.losses
        if cause.caller == proxy.name and not (cause.task or cause.is_callee_down)
    }
    kept = list_kept_task_hosts(inferred, proxy)
    return list(dict.fromkeys(host for callee, host in kept.items() if callee in callees))
