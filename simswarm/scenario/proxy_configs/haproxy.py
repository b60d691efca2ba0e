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
    defaults = [line for lines in sections if lines[0][0] == "defaults" for line in lines]
    for lines in (lines for lines in sections if lines[0][0] in _PROXY_SECTIONS):
        servers = [line for line in lines if line[0] in _ADDRESS_POSITIONS]
        servers = [line for line in servers if "disabled" not in line[2:]]
        common = [line for line in (*defaults, *lines) if line[0] == "default-server"]
        # Without these options, HAProxy looks each name up at startup, and exits if that fails.
        options = {word for line in (*common, *servers) for word in line}
        is_static = options.isdisjoint(("resolvers", "init-addr"))
        if servers:
            yield Pool(tuple(map(_get_address, servers)), is_static)


def _get_address(line: Sequence[str]) -> str:
    address = "".join(line[_ADDRESS_POSITIONS[line[0]] :][:1])
    return "unix" if re.match("/|(unix|abns|sockpair)@", address) else address


def _split_sections(text: str) -> list[list[list[str]]]:
    """Return the lines of each section as lists of words, beginning with the section's heading."""
    sections: list[list[list[str]]] = []
    for line in text.splitlines():
        words = [word.strip("\"'") for word in line.partition("#")[0].split()]
        if words and words[0] in (*_PROXY_SECTIONS, *_OTHER_SECTIONS):
            sections.append([words])
        elif words and sections:
            sections[-1].append(words)
    return sections
