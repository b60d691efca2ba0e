"""Finds the services that a container refers to by name, but shares no network with.

Invariant: a name is reported only if the container almost certainly has to connect to it. The
inference of calls in `inference.py` is more inclusive, because a missed call gives a wrong PASS.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.scenario.host_names import (
    CONFIGURATION,
    Mention,
    is_address_key,
    is_needless_key,
    normalize_key,
)
from simswarm.scenario.programs.inference import (
    find_hosts,
    find_service_references,
    find_used_hosts,
)
from simswarm.scenario.programs.routes import list_guard_mentions
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.networks import extract_service_name
from simswarm.worlds.sim.machine.known_images import find_known_image

_ADDRESS_FLAG = r"(^|\s)(-h|-z\w*|-\S*(host|addr|server|url)[\w-]*)[ =]"
_NO_SERVICE_NAME = re.compile(r"localhost|true|false|yes|no|on|off|none|null|auto|[0-9]+", re.I)
"""Values of variables such as `DB_HOST_CHECK` that only look like the name of a service."""


def find_unreachable_hosts(caller: KnownService, services: Services) -> Iterator[Mention]:
    """Yield each reference to a service that the caller needs, but whose name it can't resolve."""
    if caller.may_resolve_any_name:
        return
    mentions = list(find_used_hosts(caller, caller.spec, services))
    others = _list_other_proxy_hosts(caller, services)
    mentions += [other for other in others if services.find_by_name_or_alias(other.host)]
    # One member of a list of hosts is usually enough.
    working_settings = {
        mention.setting for mention in mentions if services.can_resolve(mention.host, caller)
    }
    for mention in mentions:
        if (
            mention.setting not in working_settings
            and _is_required_address(caller, mention, services)
            and not _is_meant_for_another_program(caller, mention, services)
        ):
            yield mention


def find_required_hosts(caller: KnownService, services: Services) -> Iterator[Mention]:
    """Yield each reference to a service that the caller needs, whether or not it resolves."""
    for mention in find_used_hosts(caller, caller.spec, services):
        if _is_required_address(caller, mention, services):
            yield mention


def find_unknown_hosts(caller: KnownService, services: Services) -> Iterator[Mention]:
    """Yield each single-label host that the caller needs, but that is the name of no service."""
    if caller.may_resolve_any_name:
        return
    for other in _list_other_proxy_hosts(caller, services):
        if (
            not services.find_by_name_or_alias(other.host)
            and _is_required_address(caller, other, services)
            and not services.can_resolve(other.host, caller)
        ):
            yield other
    if find_known_image(caller.spec.task.container.image).calls_nothing:
        return
    known_settings = {mention.setting for mention in find_service_references(caller.spec, services)}
    for mention in find_hosts(caller.spec, services):
        if (
            mention.setting not in known_settings
            and (mention.is_redacted or not _NO_SERVICE_NAME.fullmatch(mention.host))
            and _is_required_address(caller, mention, services)
            and not services.can_resolve(mention.host, caller)
        ):
            yield mention


def _list_other_proxy_hosts(proxy: KnownService, services: Services) -> list[Mention]:
    """Return a proxy's guards and the hosts that it needs to start, unless they are upstreams."""
    written = () if proxy.proxy_config is None else proxy.proxy_config.lookups
    lookups = (services.translate_host(host, proxy) for host in written)
    mentions = list_guard_mentions(proxy, services, services)
    mentions += [Mention(host, CONFIGURATION, host, f"lookup {host}") for host in lookups]
    upstreams = {mention.host for mention in services.list_upstream_mentions(proxy)}
    return [mention for mention in mentions if mention.host not in upstreams]


def _is_required_address(caller: KnownService, mention: Mention, services: Services) -> bool:
    if "." in extract_service_name(mention.host) and not services.has_network_suffix(mention.host):
        return False  # An alias such as auth.example.com is in the public DNS too.
    if mention.place == CONFIGURATION:
        return True
    is_bare_word = mention.address == mention.host and not mention.host.startswith("tasks.")
    if mention.place == "command":
        container = caller.spec.task.container
        command = " ".join((*container.command, *container.args))
        flags = re.findall(rf"(-[\w.-]+)[ =]{re.escape(mention.address)}", command)
        keys = [normalize_key(flag) for flag in flags]
        is_address = re.search(_ADDRESS_FLAG + re.escape(mention.host), command) is not None
    else:
        keys = [normalize_key(mention.place)]
        is_address = is_address_key(keys[0])
    if any(map(is_needless_key, keys)):
        return False
    return is_address or not is_bare_word


def _is_meant_for_another_program(
    caller: KnownService, mention: Mention, services: Services
) -> bool:
    """Return True if the variable seems to come from an `env_file` for the whole stack.

    This is the case if a different program gets several of the caller's variables, including this
    one, and can reach the host.
    """
    own = caller.spec.task.container
    for other in services:
        container = other.spec.task.container
        common = {entry.partition("=")[0] for entry in set(own.env) & set(container.env)}
        if (
            mention.place in common
            and len(common) > 1
            and repository(container.image) != repository(own.image)
            and other not in services.find_by_name_or_alias(mention.host)
            and services.resolve_from_caller(mention.host, other)
        ):
            return True
    return False
