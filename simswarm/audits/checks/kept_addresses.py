"""Checks for a caller that keeps the addresses of a service's tasks, which each deploy replaces."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import Weakness
from simswarm.scenario.programs.startup_lookups import describe_later_lookups
from simswarm.swarm.base.time import MINUTE


def list_kept_address_probes(setup: Setup) -> Iterator[Probe]:
    """Yield a probe for each service whose caller looks its tasks up only once."""
    for name, profile in setup.profiles.items():
        route = profile.route
        if route is None or route.kept_host is None:
            continue
        assert setup.baseline is not None
        caller = route.path[-2]
        weakness = Weakness(
            "deploy-loses-requests",
            f"after every deploy of {name}, its requests fail until {caller} is restarted",
            f"{caller} looks {route.kept_host} up only at its start, and so keeps the addresses "
            "of the old tasks",
            expectation={"availability": {"flow": "customers", "failed_requests": 0}},
            subjects=(route.kept_host,),
        )
        remedy = describe_later_lookups(setup.services.by_name[caller])
        yield Probe(
            service=name,
            description=f"the addresses of {name} that {caller} keeps",
            weakness=weakness,
            fix_description=f"call a virtual IP, or {remedy or 'look the name up again'}",
            other_services=route.path,
            events=({"update": {"service": name, "force": True}},),
            applications=route.applications,
            flow=route.flow,
            duration=setup.baseline.services[name].start_time + MINUTE,
        )
