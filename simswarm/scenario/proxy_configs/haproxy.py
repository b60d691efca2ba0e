"""Finds the upstreams in an HAProxy configuration.

Source: HAProxy's configuration manual (`server`, `server-template`, `resolvers`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from simswarm.scenario.proxy_configs.pools import UNKNOWN_POOL, Pool

_PROXY_SECTIONS = ("backend", "listen")
_OTHER_SECTIONS = ("global", "defaults", "frontend", "resolvers", "peers", "ring", "log-forward")
_ADDRESS_POSITIONS = {"server": 2, "server-template": 3}
"""The index of the address among the words of each kind of line that declares servers."""


def list_includes(text: str) -> list[str]:
    """Return no files, because HAProxy has no directive that includes one."""
    return []


def find_pools(texts: Sequence[str]) -> Iterator[Pool]:
    """Yield a pool for each backend in these files that has servers."""
    sections = [section for text in texts for section in _split_sections(text)]
    if not sections:
        yield UNKNOWN_POOL
    has_default_resolvers = False
    for lines in sections:
        if lines[0][0] == "defaults":
            has_default_resolvers = _sets_default_resolvers(lines)
        servers = [line for line in lines if line[0] in _ADDRESS_POSITIONS]
        servers = [line for line in servers if "disabled" not in line[2:]]
        if servers and lines[0][0] in _PROXY_SECTIONS:
            # Without `resolvers`, HAProxy looks a server's name up only at startup.
            is_static = not (
                has_default_resolvers
                or _sets_default_resolvers(lines)
                or all("resolvers" in line for line in servers)
            )
            yield Pool(tuple(map(_get_address, servers)), is_static)


def _sets_default_resolvers(section: Sequence[Sequence[str]]) -> bool:
    return any(line[0] == "default-server" and "resolvers" in line for line in section)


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
