"""Checks for a caller that keeps the addresses of a service's tasks, which each deploy replaces."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import INDEFINITE, Weakness, format_seconds
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.startup_lookups import VIRTUAL_IP_ADVICE, describe_later_lookups
from simswarm.swarm.base.time import MINUTE, SECOND


def list_kept_address_probes(setup: Setup) -> Iterator[Probe]:
    """Yield a probe for each service whose caller looks its tasks up only once, or too rarely."""
    for name, profile in setup.profiles.items():
        route = profile.route
        if route is None or route.kept_host is None:
            continue
        assert setup.baseline is not None
        caller = route.path[-2]
        host, cache_time = route.kept_host
        applications = dict(route.applications)
        if cache_time is None:
            duration = f"until {caller} is restarted"
            cause = (
                f"looks {host} up only at its start, and so keeps the addresses of the old tasks"
            )
        else:
            duration = f"for up to {format_seconds(cache_time / SECOND)}"
            cause = f"keeps the addresses of {host} for that long, and so those of the old tasks"
            # The route's `resolve` would replace the cache.
            applications[caller] = {**applications[caller], "resolve": None}
        weakness = Weakness(
            "deploy-loses-requests",
            f"after every deploy of {name}, its requests fail {duration}",
            f"{caller} {cause}",
            seconds=INDEFINITE if cache_time is None else cache_time / SECOND,
            expectation={"availability": {"flow": "customers", "failed_requests": 0}},
            subjects=(host,),
            is_long=(cache_time or 0) > MINUTE,
        )
        yield Probe(
            service=name,
            description=f"the addresses of {name} that {caller} keeps",
            weakness=weakness,
            fix_description=_describe_fix(setup.services.by_name[caller]),
            other_services=route.path,
            events=({"update": {"service": name, "force": True}},),
            applications=applications,
            flow=route.flow,
            duration=setup.baseline.services[name].start_time + MINUTE,
        )


def _describe_fix(caller: KnownService) -> str:
    if describe_later_lookups(caller) is None:
        return "call a virtual IP, or look the name up again"
    remedy = describe_later_lookups(caller, follows_tasks=True)
    return f"call a virtual IP, or {remedy}" if remedy else VIRTUAL_IP_ADVICE
