"""The requests of a scenario: `traffic` is a list of flows."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import CustomSyntax, FrozenModel, describe, invalid, word_or
from simswarm.scenario.grammar.quantities import Memory, Positive, RateField, Text
from simswarm.scenario.grammar.targets import Labelled, Named, Targets, label_selector, write_target
from simswarm.scenario.model.applications import SHORTEST_PERIOD, Retries
from simswarm.swarm.base.time import HOUR, SECOND
from simswarm.swarm.base.values import label
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.traffic.requests import BY_PORT, Via

OUTSIDE = "outside"
"""The source of requests that come from outside the swarm."""


def _services(value: object) -> Named | Labelled:
    text = value.strip() if isinstance(value, str) else ""
    if selector := label_selector(text):
        return selector
    if re.fullmatch(r"[A-Za-z0-9][\w.-]*", text):
        return Named(text)
    message = f"{describe(value)} is neither a service nor a selector"
    raise invalid("E130", message, "such as web, or labels.live==true")


Services = Annotated[
    Named | Labelled,
    CustomSyntax(
        _services, write_target, {"type": "string", "examples": ["web", "labels.live==true"]}
    ),
]


class CheckingBalancer(FrozenModel):
    """A load balancer that checks the entry nodes. The defaults are those of HAProxy."""

    check: Annotated[Span, Field(ge=SHORTEST_PERIOD)] = 2 * SECOND
    """The time between two checks of a node, and the timeout of each."""
    failures: Positive = 3
    """It drops a node after so many failed checks, and takes it back after two good ones."""


Balancer = Annotated[
    Literal["dns", "perfect"] | CheckingBalancer, word_or(CheckingBalancer, "dns", "perfect")
]


class Flow(FrozenModel):
    """Requests to a service at a steady rate."""

    name: Text | None = None
    """Names the flow in verdicts, the story and plots; default: from `to` and `via`."""
    to: Services
    """A service, or `labels.KEY==VALUE`: those with that service label, in turn."""
    through: Text | None = None
    """A proxy service: requests enter by its port, and it calls `to`."""
    rate: RateField
    via: Via = "ingress"
    """`ingress` and `host`: over a port that is published in this mode. `vip` and `dnsrr`: from a
    container on the service's network."""
    source: Annotated[Text, Field(alias="from")] = OUTSIDE
    """The node or else the service that sends the requests, or `outside`."""
    entry: Targets | None = None
    """The nodes that get requests from outside, as those behind a load balancer do; default: all,
    dead ones too."""
    balancer: Balancer | None = None
    """Chooses among the `entry` nodes. `dns` never drops one, `perfect` knows of a crash at once.
    Default: one that checks, a guess."""
    retries: Retries = 0
    """The client's further attempts, each with its own `timeout` and a newly chosen entry."""
    port: Annotated[Positive, Field(le=65535)] | None = None
    """The published port, or with `vip` and `dnsrr` the containers'; default: the service's
    first."""
    timeout: Annotated[Span, Field(gt=0, le=HOUR)] = 5 * SECOND
    connections: Literal["new", "kept"] = "new"
    size: Memory = 4096
    """The size of an answer."""

    @model_validator(mode="after")
    def _enters_from_outside(self) -> Self:
        for key in ("entry", "balancer"):
            if getattr(self, key) is not None and not self.is_from_outside:
                message = f"'{key}' is for requests from outside"
                raise invalid("E102", message, "leave it out, or leave out 'from' and 'via'")
        return self

    @property
    def is_from_outside(self) -> bool:
        """True if the requests come from outside the swarm, over a published port."""
        return self.source == OUTSIDE and self.via in BY_PORT

    @property
    def service(self) -> str | None:
        """The service that `to` names; None for a selector."""
        return self.to.name if isinstance(self.to, Named) else None

    def selects(self, spec: ServiceSpec) -> bool:
        """True if the requests go to this service."""
        match self.to:
            case Named(name):
                return spec.name == name
            case Labelled(key, value, equal):
                return (label(spec.labels, key) == value) == equal


def flow_names(flows: Sequence[Flow]) -> list[str]:
    """Return a name for each flow: its own, or `web via ingress`, `web via ingress (2)`."""
    names: list[str] = []
    seen: Counter[str] = Counter()
    for flow in flows:
        name = flow.name or f"{write_target(flow.to)} via {flow.via}"
        seen[name] += 1
        names.append(name if seen[name] == 1 else f"{name} ({seen[name]})")
    return names
