"""Finds the upstreams in an nginx configuration.

Source: the documentation of ngx_http_proxy_module (`proxy_pass`), ngx_http_upstream_module and
ngx_http_auth_request_module.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.scenario.proxy_configs.includes import ConfigFile, Line, inline_includes
from simswarm.scenario.proxy_configs.nginx_blocks import Block, Guards, read_blocks, split_lines
from simswarm.scenario.proxy_configs.nginx_resolvers import read_lookup
from simswarm.scenario.proxy_configs.pools import Pool, parse_host
from simswarm.scenario.upstreams import Gap, Lookup

_PASS_DIRECTIVES = ("proxy_pass", "fastcgi_pass", "uwsgi_pass", "scgi_pass", "grpc_pass")
_SCRIPT_DIRECTIVE = re.compile(r"_by_lua|^js_content$|^perl$")
_VARIABLE = re.compile(r"\$(?:\{([a-z0-9_]\w*)\}|([a-z0-9_]\w*))")
"""Matches nginx's own variables. By convention, those that a template replaces are upper case."""
_PATH_VARIABLE = re.compile(r"\$\{?(request_uri|uri|is_args)\b.*")
_PORT = re.compile(r"(?:\w+://)?[^:/]*:(?!//)([^/]+)")
_UNKNOWN_ADDRESS = "$unknown"
_MAX_EXPANSIONS = 1000
"""The limit for substituting variables in one address; they can refer to each other."""
_MAX_LENGTH = 1000
"""The limit for the length of an address, which substitutions can increase."""


def list_includes(text: str) -> list[str]:
    """Return the paths or patterns of the files that a configuration includes."""
    return [words[1] for words in split_lines(text) or () if words[0] == "include"]


def find_pools(files: Sequence[ConfigFile]) -> Iterator[Pool | Gap]:
    """Yield a pool for each directive that passes requests on or names servers, and the gaps."""
    parts = {}
    for file in files:
        lines = split_lines(file.text)
        if lines is None:
            yield Gap(path=file.path, reason="syntax")
        elif any(_SCRIPT_DIRECTIVE.search(words[0]) for words in lines):
            yield Gap(path=file.path, reason="script")
        parts[file.path] = [
            Line(words, file.path, file.includes.get(words[1], ()) if words[0] == "include" else ())
            for words in lines or ()
        ]
    inlined = inline_includes(parts, files)
    blocks = None if inlined is None else read_blocks(inlined)
    if blocks is None:
        yield Gap(path=files[0].path, reason="limit")
        return
    upstreams = _Upstreams(blocks)
    yield from _find_used_pools(blocks, upstreams)
    # nginx looks up the servers of every `upstream` block, even if nothing uses it.
    for pool in upstreams.groups.values():
        if pool.is_resolved_once and pool.addresses:
            yield Pool(pool.addresses, pool.path, role="lookup")


class _Pass(NamedTuple):
    """One of `_PASS_DIRECTIVES`."""

    address: str
    path: str
    lookup: Lookup


class _Upstreams:
    """The upstreams that nginx sets up when it starts, and for which it needs no `resolver`."""

    def __init__(self, blocks: Sequence[Block]) -> None:
        self.groups = {
            block.arguments[0].lower(): _read_upstream_block(block)
            for block in blocks
            if block.name == "upstream" and block.arguments
        }
        self._constant = {
            _parse_endpoint(directive.address)
            for block in blocks
            for directive in _list_passes(block)
            if _VARIABLE.search(directive.address) is None
        }

    def resolve(self, directive: _Pass, variables: Mapping[str, Sequence[str]]) -> Iterator[Pool]:
        """Yield the pools to which a directive may pass a request."""
        is_constant = _VARIABLE.search(directive.address) is None
        for address in _substitute_variables(directive.address, variables):
            group = self.groups.get(parse_host(address))
            # With a port, the name of an `upstream` block is an ordinary host (observed with 1.22).
            if group is not None and (is_constant or _PORT.match(address) is None):
                yield group
            elif is_constant or _parse_endpoint(address) in self._constant:
                yield Pool((address,), directive.path, is_resolved_once=True)
            else:
                yield Pool((address,), directive.path, lookup=directive.lookup)


def _parse_endpoint(address: str) -> tuple[str, str]:
    port = _PORT.match(address)
    return parse_host(address), port[1] if port else "80"


def _find_used_pools(blocks: Sequence[Block], upstreams: _Upstreams) -> Iterator[Pool | Gap]:
    guards = Guards(blocks)
    yield from (Gap(path=path, reason="address") for path in guards.uncertain_paths)
    public = [block for block in blocks if not guards.is_only_guard(block)]
    # A variable keeps its value in an internal redirect, so any `set` may apply.
    variables = _read_variables(public)
    asked: dict[Block, list[str]] = {}
    for block in filter(_list_passes, guards.locations):
        pools = list(_find_own_pools(block, upstreams, variables))
        asked[block] = [address for pool in pools for address in pool.addresses]
        yield from (pool._replace(role="guard") for pool in pools)
    for directive in dict.fromkeys(found for block in public for found in _list_passes(block)):
        yield from upstreams.resolve(directive, variables)
    for block in filter(_list_passes, public):
        locations = guards.list_asked_by(block)
        if addresses := tuple(address for guard in locations for address in asked.get(guard, ())):
            pools = list(_find_own_pools(block, upstreams, variables))
            yield from (pool._replace(guards=addresses) for pool in pools)


def _find_own_pools(
    block: Block, upstreams: _Upstreams, other_variables: Mapping[str, Sequence[str]]
) -> Iterator[Pool]:
    """Yield the pools of a block, preferring the variables that it or its parents set."""
    variables = {**other_variables, **_read_variables(block.list_scopes())}
    for directive in _list_passes(block):
        yield from upstreams.resolve(directive, variables)


def _list_passes(block: Block) -> list[_Pass]:
    names = [name for name in _PASS_DIRECTIVES if name in block.directives]
    if not names:
        return []
    lookup = read_lookup(block)
    return [
        _Pass(" ".join(words), block.directive_paths[name], lookup)
        for name in names
        for words in block.get_all(name)
    ]


def _read_variables(blocks: Iterable[Block]) -> dict[str, list[str]]:
    variables: defaultdict[str, list[str]] = defaultdict(list)
    for words in (words for block in blocks for words in block.get_all("set")):
        if len(words) == 2:
            variables[words[0].removeprefix("$")].append(words[1])
    return {name: list(dict.fromkeys(values)) for name, values in variables.items()}


def _read_upstream_block(block: Block) -> Pool:
    servers = [words for words in block.get_all("server") if words and "down" not in words[1:]]
    is_static = not all("resolve" in words[1:] for words in servers)
    return Pool(
        tuple(words[0] for words in servers),
        block.path,
        is_resolved_once=is_static,
        fails_over=True,
        lookup=None if is_static else read_lookup(block),
    )


def _substitute_variables(written: str, variables: Mapping[str, Sequence[str]]) -> list[str]:
    """Return an address once for each value that `set` gives to the variables in its host.

    A variable without such a value stays, and the host is then not a name.
    """
    addresses = []
    pending = [written]
    for _ in range(_MAX_EXPANSIONS):
        if not pending or len(pending[0]) > _MAX_LENGTH:
            break
        address = _PATH_VARIABLE.sub("", re.sub("^[^/]*://", "", pending.pop(0)))
        found = _VARIABLE.search(re.split("[:/]", address)[0])
        if found and (values := variables.get(found[1] or found[2])):
            before, after = address[: found.start()], address[found.end() :]
            pending += [
                before + value + after for value in values[: _MAX_EXPANSIONS - len(pending)]
            ]
        else:
            addresses.append(address)
    return [*addresses, *([_UNKNOWN_ADDRESS] if pending else [])]
