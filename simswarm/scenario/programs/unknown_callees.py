"""Finds the services whose calls are unknown because an address is empty, and guesses the calls."""

from __future__ import annotations

import re
from collections.abc import Sequence

from simswarm.scenario.empty_addresses import EmptyAddress
from simswarm.scenario.host_names import normalize_key
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.inference import find_service_references
from simswarm.scenario.programs.roles import is_data_server, is_server
from simswarm.scenario.programs.routes import list_labelled_routes
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.base.words import join_names
from simswarm.worlds.sim.machine.known_images import find_known_image

_DATABASE_WORDS = frozenset(("DATABASE", "DB", "SQL"))


def list_empty_addresses(
    service: KnownService, services: Services, scenario: Scenario
) -> Sequence[EmptyAddress]:
    """Return the empty addresses of a service, unless its calls don't follow from its variables."""
    is_written = scenario.applications.get(service.name, Application()).calls is not None
    if not service.empty_addresses or is_written or is_data_server(service.spec):
        return ()
    return () if any(list_labelled_routes(service, services)) else service.empty_addresses


def describe_empty_addresses(addresses: Sequence[EmptyAddress]) -> str:
    """Return a clause such as `${DATABASE_URL} has no value`."""
    names = dict.fromkeys(f"${{{address.variable}}}" for address in addresses)
    return f"{join_names(names)} {'has' if len(names) == 1 else 'have'} no value"


def guess_callees(caller: KnownService, services: Services, scenario: Scenario) -> list[str]:
    """Return the names of the services that a caller's empty addresses are likely to name.

    These are the servers that the variables are named after, or else the databases, caches and
    brokers on the caller's networks that no service names.
    """
    nearby = [
        service
        for service in services
        if service is not caller and service.shares_network(caller) and is_server(service, scenario)
    ]
    named = {
        callee
        for service in services
        for mention in find_service_references(service.spec, services)
        for callee in services.resolve_from_caller(mention.host, service)
        if callee is not service
    }
    unused = [
        service for service in nearby if is_data_server(service.spec) and service not in named
    ]
    callees: list[KnownService] = []
    for address in caller.empty_addresses:
        words = _split_words(f"{address.place}_{address.variable}") - _list_words(caller)
        matches = [service for service in nearby if not words.isdisjoint(_list_words(service))]
        callees += [match for match in matches if match.stack == caller.stack] or matches or unused
    return [callee.name for callee in dict.fromkeys(callees)]


def _list_words(service: KnownService) -> set[str]:
    """Return the words by which a variable may refer to a service."""
    words = _split_words(service.short_name)
    if is_data_server(service.spec):
        words |= _split_words(proxies.image_name(service))
    if find_known_image(service.spec.task.container.image).holds == "database":
        words |= _DATABASE_WORDS
    return words


def _split_words(name: str) -> set[str]:
    return set(re.findall("[A-Z]+", normalize_key(name)))
