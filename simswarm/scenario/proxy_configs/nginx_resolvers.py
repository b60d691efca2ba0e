"""Reads the `resolver` with which nginx looks up an address that contains a variable.

nginx ignores /etc/resolv.conf for such an address. It keeps a response for `valid`, or else for the
response's TTL. Source: the documentation of ngx_http_core_module (`resolver`).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.scenario.proxy_configs.nginx_blocks import Block
from simswarm.scenario.upstreams import DOCKER_DNS, DOCKER_TTL_SECONDS, Lookup
from simswarm.swarm.base.time import SECOND, parse_duration

_DOCKER_RESOLVERS = (
    DOCKER_DNS,
    f"{DOCKER_DNS}:53",
    # The official image and OpenResty take these from /etc/resolv.conf.
    "$NGINX_LOCAL_RESOLVERS",
    "${NGINX_LOCAL_RESOLVERS}",
    "local=on",
)
_MAX_SECONDS = 10**8


def read_lookup(block: Block) -> Lookup:
    """Return the settings of the innermost `resolver` that applies to a block."""
    for scope in block.list_scopes():
        if directives := scope.get_all("resolver"):
            return _parse_resolver(directives[0])
        if scope.name == "stream":
            break  # The outermost scope has the directives of `http`.
    return Lookup(resolver="none")


def _parse_resolver(arguments: Sequence[str]) -> Lookup:
    servers = [word for word in arguments if "=" not in word or word in _DOCKER_RESOLVERS]
    others = [server for server in servers if server not in _DOCKER_RESOLVERS]
    valid = (word.removeprefix("valid=") for word in arguments if word.startswith("valid="))
    seconds = _parse_seconds(next(valid, "")) or DOCKER_TTL_SECONDS
    if servers and not others:
        return Lookup(resolver="docker", cache_seconds=seconds)
    # nginx asks several servers in turn, so only some of their responses would have the service.
    is_unclear = others != servers or any("$" in server for server in others)
    return Lookup(resolver="unknown" if is_unclear else "other", cache_seconds=seconds)


def _parse_seconds(text: str) -> int | None:
    try:
        seconds = parse_duration(f"{text}s" if text.isdecimal() else text) // SECOND
    except ValueError:
        return None
    return min(seconds, _MAX_SECONDS) if seconds > 0 else None
