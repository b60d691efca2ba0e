"""Defines the result that the readers of all configuration syntaxes share."""

from __future__ import annotations

import re
from typing import Literal, NamedTuple

from simswarm.scenario.upstreams import Lookup


class Pool(NamedTuple):
    """The addresses among which a proxy chooses for a request, as its configuration has them."""

    addresses: tuple[str, ...]
    path: str
    """The file that has the addresses."""
    is_resolved_once: bool = False
    role: Literal["site", "guard", "lookup"] = "site"
    """A `guard` is asked about requests. A `lookup` only has to resolve when the proxy starts."""
    guards: tuple[str, ...] = ()
    """The addresses that the proxy asks before it passes a request on to this pool."""
    fails_over: bool = False
    """True if the proxy avoids an address that doesn't respond."""
    lookup: Lookup | None = None


def parse_host(address: str) -> str:
    """Return the lowercase host of an address such as `http://api:8080/v1` or `api:8080`.

    The result is empty if what looks like the host may be a user, whose password has a slash.
    """
    authority, _, path = re.sub("^[^/]*://", "", address).partition("/")
    host, has_port, _ = authority.rpartition("@")[2].partition(":")
    return "" if has_port and "@" in path else host.removesuffix(".").lower()
