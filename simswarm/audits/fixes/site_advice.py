"""Advises on the requests that a site loses although it has several tasks. No finding has these."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.site_outages import SiteRun
from simswarm.audits.fixes.changes import Changes
from simswarm.audits.fixes.releases import get_virtual_ip_label
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import get_max_tasks_per_node
from simswarm.scenario.programs.proxies import detect_proxy_program

_FAILOVER = (
    "a loadbalancer.healthcheck with a short interval and timeout, so that Traefik drops a lost "
    "task sooner, and the retry middleware, which repeats a request that can't connect"
)
_CADDY = "CADDY_DOCKER_PROXY_SERVICE_TASKS=false, so that Caddy stops using a lost task sooner"


class SiteAdvice(NamedTuple):
    """An untested change that shortens a site's loss in the failure of a node."""

    service: str
    change: str
    is_main: bool
    """False for a refinement, which only the detailed report shows."""


def list_site_advice(setup: Setup, run: SiteRun | None, fixes: Changes) -> Iterator[SiteAdvice]:
    """Yield the advice for the services that sites need, unless `fixes` include it.

    It doesn't depend on the measured losses, because one cause in an outage may hide another.
    """
    needed = {name for site in run.sites.values() for name in site.path} if run else set()
    for name, profile in setup.profiles.items():
        fixed = fixes.override.get(name, {}).get("deploy", {})
        tasks = fixed.get("replicas", profile.tasks)
        if name not in needed or (tasks == 1 and not _may_get_replica(profile)):
            continue
        if profile.is_polled and profile.route is not None:
            proxy = setup.services.by_name[profile.route.path[0]]
            label = get_virtual_ip_label(setup, profile)
            if detect_proxy_program(proxy) == "caddy":
                yield SiteAdvice(proxy.name, _CADDY, is_main=tasks > 1)
            elif label not in fixed.get("labels", {}):
                change = f"the label {label}=true, so that Traefik stops using a lost task sooner"
                yield from [SiteAdvice(name, change, is_main=tasks > 1)] if label else ()
                yield SiteAdvice(name, _FAILOVER, is_main=tasks > 1 and not label)
        has_room = setup.audit_input.has_known_capacity(profile.spec)
        may_share_node = profile.may_move and tasks > 1 and not get_max_tasks_per_node(profile.spec)
        if may_share_node and not profile.safety.list_limit_per_node_risks(has_room=has_room):
            change = (
                f"placement: {{max_replicas_per_node: {tasks - 1}}}, so that one node never has "
                "all tasks; a lost task may then wait for its node"
            )
            yield SiteAdvice(name, change, is_main=False)


def _may_get_replica(profile: Profile) -> bool:
    return profile.may_move and not (profile.storage.has_data_mount or profile.storage.is_store)
