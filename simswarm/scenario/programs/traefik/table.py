"""Joins the labels of all services into Traefik's table, and finds the routers that don't work.

A flow names no router. A service therefore keeps its route while one of its routers works, apart
from those that only redirect.

Source: Traefik 2.11 and 3.7 (pkg/provider/merge.go, pkg/provider/docker/config.go), measured in
`tests/serve/test_traefik_table.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from simswarm.scenario.programs.traefik import faults
from simswarm.scenario.programs.traefik.backends import Ignored
from simswarm.scenario.programs.traefik.definitions import (
    Definitions,
    Key,
    Kind,
    Settings,
    are_different,
    are_different_values,
    has_unknown_part,
    split_names,
)
from simswarm.scenario.programs.traefik.faults import Fault
from simswarm.scenario.programs.traefik.settings import Provider


class Source(NamedTuple):
    """A service that contributes to the table, or would if Traefik read its labels."""

    definitions: Definitions
    ignored: Ignored | None = None
    """The reason why Traefik doesn't read the labels now, if it doesn't."""
    on_containers: frozenset[Key] = frozenset()
    """The names that the labels of the service's containers define."""


class Router(NamedTuple):
    """A router, with the service whose labels define it."""

    key: Key
    owner: Definitions

    @property
    def settings(self) -> Settings:
        """The router's settings. Traefik's default router for a service has none."""
        return self.owner.settings.get(self.key, {})

    @property
    def site(self) -> str:
        """The rule that selects the router's requests, or else its name."""
        return self.settings.get("rule", self.key.name)


class RouterTable:
    """The routers, load balancers and middlewares that one poll of Traefik finds."""

    def __init__(self, provider: Provider, sources: Iterable[Source]) -> None:
        self.provider = provider
        self._sources: defaultdict[Key, list[Source]] = defaultdict(list)
        self._routers: defaultdict[Key, list[Router]] = defaultdict(list)
        """The routers that lead to each load balancer."""
        self._on_containers: set[Key] = set()
        for source in sources:
            self._on_containers |= source.on_containers
            for key, settings in source.definitions.settings.items():
                # Traefik deletes a router without a load balancer before it compares routers.
                if key.kind is not Kind.ROUTER or settings.get("service"):
                    self._sources[key].append(source)
            for router in _list_own_routers(source.definitions):
                if balancer := self._find_balancer(router):
                    self._routers[balancer].append(router)
        self._uncertain_kinds = {key.kind for key in self._sources if has_unknown_part(key.name)}
        """The kinds for which any name may exist."""

    def find_lost_route(self, service: Definitions) -> Fault | None:
        """Return the reason why no router passes requests to a service, or None if one does."""
        found = [
            next(self._check_router(router), None) or self._check_destination(router, service)
            for router in self._list_site_routers(service)
        ]
        return found[0] if found and all(found) else None

    def list_faults(self, service: Definitions) -> list[Fault]:
        """Return the reason for each of a service's own routers that Traefik deletes."""
        found = (next(self._check_router(router), None) for router in _list_own_routers(service))
        return [fault for fault in found if fault is not None]

    def list_serving_routers(self, service: Definitions) -> list[list[Settings]]:
        """Return the middlewares of each HTTP router of a service that doesn't just redirect."""
        return [
            self._list_middleware_settings(router)
            for router in _list_own_routers(service)
            if router.key.protocol == "http" and not self._is_redirect(router)
        ]

    def list_passed_middlewares(self, service: Definitions) -> list[tuple[Key, Settings]]:
        """Return the middlewares that a service's requests pass, those of entry points first."""
        default = Router(Key("http", Kind.ROUTER, service.service), service)
        routers = [
            router
            for router in _list_own_routers(service) or [default]
            if router.key.protocol == "http" and not self._is_redirect(router)
        ]
        found = []
        for router in routers:
            wanted = split_names(router.settings.get("entrypoints", ""))
            for entry_point, names in self.provider.entry_point_middlewares:
                if entry_point in wanted or not wanted:
                    found += [(key, router) for key in self._expand_chains(names, router)]
        found += [(key, router) for router in routers for key in self._list_middlewares(router)]
        return [(key, self._find_settings(key, router)) for key, router in found]

    def list_contributors(self, service: Definitions) -> list[str]:
        """Return the services that define a name on which the route to a service depends."""
        keys = []
        for router in self._list_site_routers(service):
            keys += [router.key, self._find_balancer(router), *self._list_middlewares(router)]
        names = (
            source.definitions.service
            for key in filter(None, keys)
            for source in self._sources.get(key, ())
        )
        return list(dict.fromkeys(names))

    # ── the routers of a service ─────────────────────────────────────────────────────────────

    def _list_site_routers(self, service: Definitions) -> list[Router]:
        """Return the routers of which one must work; none if the labels don't decide the route."""
        routers = _list_own_routers(service)
        if not routers:
            return self._list_routers_for_balancers(service)
        routers = [router for router in routers if router.key.protocol == "http"] or routers
        # A redirect to HTTPS lets requests pass that already use it.
        return [router for router in routers if not self._is_redirect(router)] or routers

    def _list_routers_for_balancers(self, service: Definitions) -> list[Router]:
        """Return the routers for a service whose labels have only load balancers."""
        balancers = service.list_keys(Kind.LOAD_BALANCER)
        if self.provider.may_have_other_routers:
            return []
        if others := [router for key in balancers for router in self._routers.get(key, ())]:
            return others
        # Traefik adds a router itself, but only for a single load balancer.
        is_ambiguous = sum(key.protocol == "http" for key in balancers) > 1
        return [Router(Key("http", Kind.ROUTER, "NAME"), service)] if is_ambiguous else []

    def _is_redirect(self, router: Router) -> bool:
        paths = (path for settings in self._list_middleware_settings(router) for path in settings)
        return router.settings.get("service") == "noop@internal" or any(
            path.startswith("redirectscheme") for path in paths
        )

    # ── references ───────────────────────────────────────────────────────────────────────────

    def _resolve(self, origin: Key, kind: Kind, reference: str) -> Key:
        """Return the key for a reference, which keeps the suffix of any other provider."""
        name, _, suffix = reference.partition("@")
        return origin.refer_to(kind, name if suffix in self.provider.own_suffixes else reference)

    def _find_balancer(self, router: Router) -> Key | None:
        name = router.settings.get("service")
        return self._resolve(router.key, Kind.LOAD_BALANCER, name) if name else None

    def _list_middlewares(self, router: Router) -> list[Key]:
        """Return a router's middlewares, including those in chains, in their order."""
        return self._expand_chains(router.settings.get("middlewares", ""), router)

    def _expand_chains(self, names: str, router: Router) -> list[Key]:
        found: dict[Key, None] = {}
        pending = split_names(names)[::-1]
        while pending:
            key = self._resolve(router.key, Kind.MIDDLEWARE, pending.pop())
            if key not in found:
                found[key] = None
                chain = self._find_settings(key, router).get("chain.middlewares", "")
                pending += reversed(split_names(chain))
        return list(found)

    def _list_middleware_settings(self, router: Router) -> list[Settings]:
        return [self._find_settings(key, router) for key in self._list_middlewares(router)]

    def _find_settings(self, key: Key, router: Router) -> Settings:
        """Return the settings for a name, preferably from the labels that define the router."""
        owners = (router.owner, *self._list_readable(key))
        return next((owner.settings[key] for owner in owners if key in owner.settings), {})

    def _list_readable(self, key: Key) -> list[Definitions]:
        sources = self._sources.get(key, ())
        return [source.definitions for source in sources if source.ignored is None]

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def _check_router(self, router: Router) -> Iterator[Fault]:
        """Yield the reasons for which Traefik deletes or disables a router."""
        balancer = self._find_balancer(router)
        if balancer is None:
            yield faults.UnnamedBalancer(router.key)
            return
        yield from self._check_name(router.key)
        wanted = split_names(router.settings.get("entrypoints", ""))
        known = self.provider.entry_points
        is_visible = known and not any(map(has_unknown_part, (*wanted, *known)))
        if wanted and is_visible and set(wanted).isdisjoint(known):
            yield faults.UnknownEntryPoint(wanted[0], known)
        for key in (*self._list_middlewares(router), balancer):
            yield from self._check_name(key)

    def _check_name(self, key: Key) -> Iterator[Fault]:
        """Yield the reason why the table lacks a name, if it does."""
        name, has_suffix, suffix = key.name.partition("@")
        if has_unknown_part(name) or (has_suffix and has_unknown_part(suffix)):
            return
        if has_suffix:
            yield from self._check_other_provider(key, key._replace(name=name), suffix)
        elif owners := self._list_readable(key):
            for other in owners[1:]:
                if self._are_in_conflict(key, owners[0], other):
                    first, second = sorted((owners[0].service, other.service))
                    yield faults.Conflict(key, (first, second))
        elif key in self._sources:
            source = self._sources[key][0]
            assert source.ignored is not None, "a readable source would be an owner"
            yield faults.Dropped(key, source.definitions.service, source.ignored)
        elif key.kind not in self._uncertain_kinds:
            yield faults.Undefined(key)

    def _check_other_provider(self, key: Key, plain: Key, suffix: str) -> Iterator[Fault]:
        if not self.provider.may_be_enabled(suffix):
            yield faults.WrongProvider(key, is_enabled=False)
        elif suffix == "docker" and plain in self._sources and plain not in self._on_containers:
            yield faults.WrongProvider(key, is_enabled=True)

    def _are_in_conflict(self, key: Key, first: Definitions, second: Definitions) -> bool:
        is_http_router = key.kind is Kind.ROUTER and key.protocol == "http"
        if is_http_router and "rule" not in first.settings[key]:
            # Traefik's default rule contains the service's name.
            return self.provider.has_standard_default_rule or are_different(
                first.settings[key], second.settings[key]
            )
        return are_different(first.settings[key], second.settings[key])

    def _check_destination(self, router: Router, service: Definitions) -> Fault | None:
        """Return the reason why a working router's requests reach another site, if they do."""
        balancer = self._find_balancer(router)
        if balancer is None or has_unknown_part(balancer.name):
            return None
        owners = self._list_readable(balancer)
        if owners and balancer not in service.settings:
            return faults.ForeignBalancer(balancer, owners[0].service)
        for other in owners:
            # A service with the same rule, or without routers, is another version of this site.
            sites = [own.site for own in _list_own_routers(other)]
            if sites and all(are_different_values(router.site, site) for site in sites):
                return faults.SharedBalancer(balancer, other.service)
        return None


def _list_own_routers(service: Definitions) -> list[Router]:
    return [Router(key, service) for key in service.list_keys(Kind.ROUTER)]
