"""Finds the upstreams in an HAProxy configuration.

Source: HAProxy's configuration manual (`server`, `server-template`, `resolvers`, `init-addr`,
`check`, `backup`, `option redispatch`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from simswarm.scenario.proxy_configs.includes import ConfigFile
from simswarm.scenario.proxy_configs.pools import Pool
from simswarm.scenario.upstreams import Gap

_PROXY_SECTIONS = ("backend", "listen")
_OTHER_SECTIONS = ("global", "defaults", "frontend", "resolvers", "peers", "ring", "log-forward")
_ADDRESS_POSITIONS = {"server": 2, "server-template": 3}
"""The index of the address among the words of each kind of line that declares servers."""
_ON = "on"


class _Server(NamedTuple):
    address: str
    options: Mapping[str, str]


def list_includes(text: str) -> list[str]:
    """Return no files, because HAProxy has no directive that includes one."""
    return []


def find_pools(files: Sequence[ConfigFile]) -> Iterator[Pool | Gap]:
    """Yield a pool for each backend that has servers, or a gap if the files have no section."""
    sections = [(file.path, lines) for file in files for lines in _split_sections(file.text)]
    if not sections:
        yield from (Gap(path=file.path, reason="syntax") for file in files)
    defaults: dict[str, str] = {}
    for path, lines in sections:
        is_defaults = lines[0][0] == "defaults"
        inherited = {} if is_defaults else dict(defaults)
        servers = []
        for line in lines:
            if line[0] == "default-server":
                inherited |= _read_options(line)
            elif line[0] in _ADDRESS_POSITIONS and "disabled" not in line[2:]:
                servers.append(_Server(_get_address(line), inherited | _read_options(line[2:])))
            elif line[:2] == ["option", "redispatch"]:
                inherited["redispatch"] = "" if line[2:] == ["0"] else _ON
            elif line[:3] == ["no", "option", "redispatch"]:
                inherited["redispatch"] = ""
        if is_defaults:
            defaults = inherited
        elif servers and lines[0][0] in _PROXY_SECTIONS:
            yield from _build_pools(servers, path, redispatches=bool(inherited.get("redispatch")))


def _build_pools(servers: Sequence[_Server], path: str, *, redispatches: bool) -> Iterator[Pool]:
    """Yield the pool of a backend, and the addresses that HAProxy needs only to start."""
    active = [server for server in servers if not server.options.get("backup")] or servers
    is_checked = all(server.options.get("check") for server in active)
    # A backup gets requests only after checks have found all other servers to be down.
    used = servers if is_checked else active
    # Without `resolvers`, HAProxy looks a server's name up only at startup.
    is_static = not all("resolvers" in server.options for server in servers)
    addresses = tuple(server.address for server in used)
    yield Pool(addresses, path, is_static, fails_over=is_checked or redispatches)
    if needed := tuple(server.address for server in servers if _must_resolve(server.options)):
        yield Pool(needed, path, role="lookup")


def _read_options(words: Sequence[str]) -> dict[str, str]:
    """Return the options of a server that matter here. A switch that is off has no value."""
    options = {name: value for name, value in pairwise(words) if name in ("resolvers", "init-addr")}
    for word in words:
        if word.removeprefix("no-") in ("check", "backup"):
            options[word.removeprefix("no-")] = "" if word.startswith("no-") else _ON
    return options


def _must_resolve(options: Mapping[str, str]) -> bool:
    """Return True if HAProxy exits at startup when a server's name is unknown.

    It tries the methods of `init-addr` in turn, of which only `none` and an address can't fail.
    With `resolvers`, the default includes `none` (observed with 2.6.12; not in its manual).
    """
    default = "last,libc,none" if "resolvers" in options else "last,libc"
    return set(options.get("init-addr", default).split(",")) <= {"last", "libc"}


def _get_address(line: Sequence[str]) -> str:
    address = "".join(line[_ADDRESS_POSITIONS[line[0]] :][:1])
    return "unix" if re.match("/|(unix|abns|sockpair)@", address) else address


def _split_sections(text: str) -> list[list[list[str]]]:
    """Return the lines of each section as lists of words, beginning with the section's heading."""
    sections: list[list[list[str]]] = []
    for line in text.split("\n"):
        words = [word.strip("\"'") for word in line.partition("#")[0].split()]
        if words and words[0] in (*_PROXY_SECTIONS, *_OTHER_SECTIONS):
            sections.append([words])
        elif words and sections:
            sections[-1].append(words)
    return sections
