"""Defines what is kept of a proxy's configuration, in memory and in a locked scenario."""

from __future__ import annotations

from typing import Literal, TypeAlias

from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.grammar.quantities import AnyText, Flag, Text

Program: TypeAlias = Literal["nginx", "caddy", "haproxy", "other"]


class Upstream(FrozenModel):
    """A host to which a proxy passes requests, or a pool of such hosts."""

    hosts: tuple[Text, ...]
    """The lowercase host names, which may begin with `tasks.`."""
    is_resolved_once: Flag = False
    """True if the proxy looks the hosts up only when it starts, and exits if one is unknown."""


class ProxyConfig(FrozenModel):
    """The upstreams in the configuration files of one service."""

    program: Program = "other"
    sources: tuple[AnyText, ...] = ()
    """The configs and mounts that were examined, each as `SOURCE:TARGET`."""
    upstreams: tuple[Upstream, ...] = ()
    is_complete: Flag = False
    """True if everything was read and understood, so that there are no further upstreams."""

    @property
    def startup_hosts(self) -> list[str]:
        """The hosts that the proxy looks up when it starts."""
        static = (upstream for upstream in self.upstreams if upstream.is_resolved_once)
        return list(dict.fromkeys(host for upstream in static for host in upstream.hosts))

    def combine_with(self, later: ProxyConfig) -> ProxyConfig:
        """Return what is known for a whole run, in which a deploy replaces this configuration."""
        common = tuple(upstream for upstream in self.upstreams if upstream in later.upstreams)
        is_unchanged = set(self.upstreams) == set(later.upstreams)
        is_complete = is_unchanged and self.is_complete and later.is_complete
        return self.model_copy(update={"upstreams": common, "is_complete": is_complete})
