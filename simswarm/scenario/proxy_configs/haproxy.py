"""Finds the upstreams in an HAProxy configuration.

Source: HAProxy's configuration manual (`server`, `server-template`, `resolvers`, `init-addr`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from simswarm.scenario.proxy_configs.includes import ConfigFile
from simswarm.scenario.proxy_configs.pools import UNKNOWN_POOL, Pool

_PROXY_SECTIONS = ("backend", "listen")
_OTHER_SECTIONS = ("global", "defaults", "frontend", "resolvers", "peers", "ring", "log-forward")
_ADDRESS_POSITIONS = {"server": 2, "server-template": 3}
"""The index of the address among the words of each kind of line that declares servers."""


def list_includes(text: str) -> list[str]:
    """Return no files, because HAProxy has no directive that includes one."""
    return []


def find_pools(files: Sequence[ConfigFile]) -> Iterator[Pool]:
    """Yield a pool for each backend in these files that has servers."""
    sections = [section for file in files for section in _split_sections(file.text)]
    if not sections:
        yield UNKNOWN_POOL
    defaults: dict[str, str] = {}
    for lines in sections:
        is_defaults = lines[0][0] == "defaults"
        inherited = {} if is_defaults else dict(defaults)
        servers = []
        for line in lines:
            if line[0] == "default-server":
                inherited |= _read_lookup_options(line)
            elif line[0] in _ADDRESS_POSITIONS and "disabled" not in line[2:]:
                servers.append((_get_address(line), inherited | _read_lookup_options(line[2:])))
        if is_defaults:
            defaults = inherited
        elif servers and lines[0][0] in _PROXY_SECTIONS:
            # Without `resolvers`, HAProxy looks a server's name up only at startup.
            is_static = not all("resolvers" in options for _, options in servers)
            yield Pool(tuple(address for address, _ in servers), is_static)
            needed = tuple(address for address, options in servers if _must_resolve(options))
            if needed and not is_static:
                yield Pool(needed, role="lookup")


def _read_lookup_options(words: Sequence[str]) -> dict[str, str]:
    return {name: value for name, value in pairwise(words) if name in ("resolvers", "init-addr")}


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
