"""Defines what is kept of a proxy's configuration, in memory and in a locked scenario."""

from __future__ import annotations

from typing import Literal, TypeAlias

from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.grammar.quantities import AnyText, Flag, Positive, Text

Program: TypeAlias = Literal["nginx", "caddy", "haproxy", "other"]
GapReason: TypeAlias = Literal[
    "outside", "unreadable", "include", "syntax", "script", "address", "program", "limit"
]
"""The reason why a file wasn't read or understood. `programs/proxy_gaps.py` explains each."""
DOCKER_DNS = "127.0.0.11"
"""The address of Docker's DNS server in every container."""
DOCKER_TTL_SECONDS = 600
"""The TTL of that server's responses. Source: libnetwork resolver.go (respTTL)."""


class Gap(FrozenModel):
    """A part of a proxy's configuration that may have routes, but wasn't read or understood."""

    path: AnyText
    """The path of the file or directory in the container."""
    reason: GapReason


class Lookup(FrozenModel):
    """The way in which nginx looks up a host while it runs."""

    resolver: Literal["docker", "other", "none", "unknown"]
    """The DNS server that it asks. Only Docker's knows the names of services."""
    cache_seconds: Positive = DOCKER_TTL_SECONDS


class Upstream(FrozenModel):
    """A host to which a proxy passes requests, or a pool of such hosts."""

    hosts: tuple[Text, ...]
    """The lowercase host names, which may begin with `tasks.`."""
    is_resolved_once: Flag = False
    """True if the proxy looks the hosts up only when it starts, and exits if one is unknown."""
    is_guard: Flag = False
    """True if the proxy only asks the hosts about requests, so that they are no site."""
    guards: tuple[Text, ...] = ()
    """The hosts that the proxy asks before it passes a request on to these."""
    fails_over: Flag | None = None
    """For several hosts, True if one of them is enough. Locks of 0.5.0 have None."""
    lookup: Lookup | None = None
    """None unless nginx has to ask its `resolver` for the hosts."""


class ProxyConfig(FrozenModel):
    """The upstreams in the configuration files of one service."""

    program: Program = "other"
    sources: tuple[AnyText, ...] = ()
    """The configs and mounts that were examined, each as `SOURCE:TARGET`."""
    variables: tuple[AnyText, ...] | None = None
    """The variables that name a service, each as `NAME=HOST`; None if no file is a template."""
    upstreams: tuple[Upstream, ...] = ()
    lookups: tuple[Text, ...] = ()
    """The hosts that must resolve when the proxy starts, although it doesn't keep the results."""
    is_complete: Flag = False
    """True if everything was read and understood, so that there are no further upstreams."""
    gaps: tuple[Gap, ...] = ()
    """The files because of which it isn't complete. Locks of 0.5.0 have none."""

    @property
    def kept_hosts(self) -> list[str]:
        """The hosts that the proxy looks up only when it starts."""
        static = (upstream for upstream in self.upstreams if upstream.is_resolved_once)
        return list(dict.fromkeys(host for upstream in static for host in upstream.hosts))

    @property
    def startup_hosts(self) -> list[str]:
        """The hosts without which the proxy doesn't start."""
        return [*self.kept_hosts, *self.lookups]

    def combine_with(self, later: ProxyConfig) -> ProxyConfig:
        """Return what is known for a whole run, in which a deploy replaces this configuration.

        A site that remains needs the guards of both versions.
        """
        before, after = self._map_guards(), later._map_guards()
        common = tuple(
            upstream.model_copy(update={"guards": tuple(dict.fromkeys(guards + after[upstream]))})
            for upstream, guards in before.items()
            if upstream in after
        )
        lookups = tuple(host for host in self.lookups if host in later.lookups)
        is_unchanged = set(self.upstreams) == set(later.upstreams)
        is_complete = is_unchanged and self.is_complete and later.is_complete
        gaps = tuple(dict.fromkeys((*self.gaps, *later.gaps)))
        changes = {"upstreams": common, "lookups": lookups, "is_complete": is_complete}
        return self.model_copy(update=changes | {"gaps": gaps})

    def _map_guards(self) -> dict[Upstream, tuple[str, ...]]:
        return {item.model_copy(update={"guards": ()}): item.guards for item in self.upstreams}
