"""Infers how a well-known proxy finds the addresses of its backends."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.model.applications import Resolve
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.polling import (
    build_poller,
    describe_inferred_polling,
    is_caddy_polling,
    is_traefik_polling,
)
from simswarm.scenario.programs.services import KnownService, Services


class ResolveMode(NamedTuple):
    """The `resolve` of a service, with what was assumed about it."""

    resolve: Resolve | None
    """The written or inferred setting, or None for a DNS lookup with each call."""
    assumption: Assumption | None = None


def infer_polling(
    proxy: KnownService,
    written: Resolve | None,
    backends: Sequence[KnownService],
    services: Services,
) -> ResolveMode:
    """Return a service's `resolve`, which is to poll if its program does that for the backends."""
    resolve = written
    if resolve is None and (program := proxies.detect_proxy_program(proxy)):
        poller = build_poller(proxy, Resolve(), services)
        is_polling = is_traefik_polling if program == "traefik" else is_caddy_polling
        if is_polling(poller, backends):
            resolve = poller.written
    if resolve is None or not resolve.is_polling:
        return ResolveMode(resolve)
    poller = build_poller(proxy, resolve, services)
    return ResolveMode(resolve, describe_inferred_polling(poller, backends))
