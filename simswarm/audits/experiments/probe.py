"""Defines the experiment that confirms a weakness which a stack file only suggests."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from simswarm.audits.experiments.observation import FAULT
from simswarm.audits.experiments.weakness import Weakness
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Duration, format_duration
from simswarm.swarm.model.networks import extract_service_name


@dataclass(frozen=True, kw_only=True)
class Probe:
    """An experiment that is tailored to one suspected weakness of one service.

    The weakness is reported only if its expectation fails in the run.
    """

    service: str
    description: str
    """The name of the experiment in a report, such as `the calls of api to prices`."""
    weakness: Weakness = field(compare=False)
    fix_description: str = field(compare=False)
    fix_keys: Mapping[tuple[str, ...], Any] = field(default_factory=dict, compare=False)
    """The settings that remove the weakness; empty if the user has to make the change."""
    fix_tradeoff: tuple[str, ...] = field(default=(), compare=False)
    other_services: tuple[str, ...] = field(default=(), compare=False)
    """The services that have to run too."""
    events: tuple[JsonObject, ...] = field(default=({"note": "nothing happens"},), compare=False)
    """The scenario's events, without times: they all happen at once, in this order."""
    images: Mapping[str, JsonObject] = field(default_factory=dict, compare=False)
    """The settings to add to each of these entries of the scenario's `images`."""
    applications: Mapping[str, JsonObject] = field(default_factory=dict, compare=False)
    """The settings to add to each of these entries of the scenario's `applications`."""
    flow: JsonObject | None = field(default=None, compare=False)
    """The requests to send, if any."""
    duration: Duration = field(default=0, compare=False)
    """The least time for which the run continues after the events."""
    needs_absent_nodes: bool = False
    """True if the nodes that are drained, paused or down for now are available in this probe."""

    def build_events(self, start: Duration) -> list[JsonObject]:
        """Return the scenario's events. The first is the experiment's fault."""
        first, *others = ({"at": format_duration(start), **event} for event in self.events)
        end = {"at": format_duration(start + self.duration), "note": "the experiment ends"}
        return [{"id": FAULT, **first}, *others, *([end] if self.duration else [])]


def build_placeholder(host: str) -> tuple[str, JsonObject]:
    """Return a name to call instead of a host that no service has, and the event that creates it.

    A scenario can only call services. Without tasks, the name still doesn't resolve.
    """
    name = extract_service_name(host).partition(".")[0]
    return name, {"docker": f"service create --detach --replicas 0 --name {name} placeholder"}
