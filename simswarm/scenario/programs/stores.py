"""Recognizes databases and caches, and the services that only look after them."""

from __future__ import annotations

import re
from typing import Literal, NamedTuple

from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.proxies import image_name
from simswarm.scenario.programs.roles import is_server, list_name_words
from simswarm.scenario.programs.service_data import ServiceData, find_service_data
from simswarm.scenario.programs.services import KnownService

_CACHE = re.compile(r"redis|valkey|keydb|memcached")
_SPECIAL_DATABASE = re.compile(r"minio|search|etcd|zookeeper|influx")
"""The programs with data that an application uses beside its main database, not instead of it."""
_DATABASE_NAME = re.compile(r"db|database|postgres(ql)?|mysql|mariadb|mongo(db)?")
_HELPER = re.compile(
    r"back(up|rest)|dump|restore|exporter|admin|sentinel|commander|mongo-express|redisinsight"
)


class Store(NamedTuple):
    """A database, a cache, or another server that applications keep their data in."""

    kind: Literal["database", "cache", "other"]
    program: str | None
    """The server's program, or None if only the name of the service suggests a store."""


def find_store(service: KnownService, scenario: Scenario) -> Store | None:
    """Return the kind of store that a service is, or None if it is no store."""
    data = find_service_data(service.name, service.spec.task.container, scenario)
    image = data.image
    if not _runs_main_program(service, data, scenario):
        return None
    program = image.names[0].rpartition("/")[2] if image.names else image_name(service)
    if image.holds == "store" and _CACHE.search(program):
        return Store("cache", program)
    if image.holds == "database" and not _SPECIAL_DATABASE.search(program):
        return Store("database", program)
    if image.holds == "database" or image.calls_nothing:
        return Store("other", program)
    last_word = "" if image.holds else "".join(list_name_words(service)[-1:])
    if _DATABASE_NAME.fullmatch(last_word):
        return Store("database", None)
    return Store("cache", None) if last_word == "cache" or _CACHE.fullmatch(last_word) else None


def is_helper(service: KnownService, scenario: Scenario) -> bool:
    """Return True for a backup, an exporter, an admin tool or a one-off command.

    Its calls to a store don't show which application keeps its data there.
    """
    data = find_service_data(service.name, service.spec.task.container, scenario)
    is_named = _HELPER.search(f"{service.short_name} {image_name(service)}".lower()) is not None
    return is_named or not _runs_main_program(service, data, scenario)


def _runs_main_program(service: KnownService, data: ServiceData, scenario: Scenario) -> bool:
    """Return False for a tool, a one-off command, and a client or sentinel in a store's image."""
    container = service.spec.task.container
    is_sentinel = any("sentinel" in word for word in (*container.command, *container.args))
    is_client = data.is_store and (is_sentinel or not data.runs_server)
    return not (data.image.is_tool or is_client) and is_server(service, scenario)
