"""Models for the `traffic` section: a list of flows, each a steady stream of requests."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    describe_value,
    invalid,
    make_keyword_or_model_validator,
)
from simswarm.scenario.grammar.quantities import MessageSize, Positive, RateField, Text
from simswarm.scenario.grammar.targets import (
    LabelSelector,
    Named,
    Targets,
    parse_label_selector,
    serialize_target,
)
from simswarm.scenario.model.applications import SHORTEST_PERIOD, Retries
from simswarm.swarm.base.time import HOUR, SECOND
from simswarm.swarm.base.trace.traffic import Via
from simswarm.swarm.base.values import label
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.traffic.requests import BY_PORT

OUTSIDE = "outside"
"""The source of requests that come from outside the swarm."""


def _parse_service_selector(value: object) -> Named | LabelSelector:
    text = value.strip() if isinstance(value, str) else ""
    if selector := parse_label_selector(text):
        return selector
    if re.fullmatch(r"[A-Za-z0-9][\w.-]*", text):
        return Named(text)
    message = f"{describe_value(value)} is neither a service nor a selector"
    raise invalid("E130", message, "such as web, or labels.live==true")


Services = Annotated[
    Named | LabelSelector,
    CustomSyntax(
        _parse_service_selector,
        serialize_target,
        {"type": "string", "examples": ["web", "labels.live==true"]},
    ),
]


class CheckingBalancer(FrozenModel):
    """A load balancer that health-checks the entry nodes. The defaults are those of HAProxy."""

    check: Annotated[Span, Field(ge=SHORTEST_PERIOD)] = 2 * SECOND
    """The time between two checks of a node, and the timeout of each."""
    failures: Positive = 3
    """The number of failed checks that remove a node. Two successful checks restore it."""


Balancer = Annotated[
    Literal["dns", "perfect"] | CheckingBalancer,
    make_keyword_or_model_validator(CheckingBalancer, "dns", "perfect"),
]


class Flow(FrozenModel):
    """A stream of requests to a service, at a constant rate."""

    name: Text | None = None
    """The flow's name in verdicts, the story and plots; default: derived from `to` and `via`."""
    to: Services
    """The target service, or `labels.KEY==VALUE` to alternate among the services with that label.
    """
    through: Text | None = None
    """A proxy service that receives the requests on its port, and forwards them to `to`."""
    rate: RateField
    via: Via = "ingress"
    """`ingress` and `host`: over a port that is published in this mode. `vip` and `dnsrr`: from a
    container on the service's network."""
    source: Annotated[Text, Field(alias="from")] = OUTSIDE
    """The sender of the requests: a node, a service, or `outside`. Node names take precedence."""
    entry: Targets | None = None
    """The nodes that receive external requests, like the backends of a load balancer; default: all
    nodes, including failed nodes.
    """
    balancer: Balancer | None = None
    """The load balancer for the `entry` nodes. `dns` never removes a node, and `perfect` detects a
    crash immediately. Assumed default: a balancer with health checks.
    """
    retries: Retries = 0
    """The number of client retries, each with its own `timeout` and a newly chosen entry node."""
    port: Annotated[Positive, Field(le=65535)] | None = None
    """The published port, or the container port for `vip` and `dnsrr`; default: the service's first
    port.
    """
    timeout: Annotated[Span, Field(gt=0, le=HOUR)] = 5 * SECOND
    connections: Literal["new", "kept"] = "new"
    size: MessageSize = 4096
    """The size of a response."""

    @model_validator(mode="after")
    def _check_external_only_keys(self) -> Self:
        for key in ("entry", "balancer"):
            if getattr(self, key) is not None and not self.is_from_outside:
                message = f"'{key}' applies only to requests from outside the swarm"
                raise invalid("E102", message, "remove this key, or remove 'from' and 'via'")
        return self

    @property
    def is_from_outside(self) -> bool:
        """True if the requests come from outside the swarm, over a published port."""
        return self.source == OUTSIDE and self.via in BY_PORT

    @property
    def service(self) -> str | None:
        """The name of the target service, or None if the flow selects services by label."""
        return self.to.name if isinstance(self.to, Named) else None

    def selects(self, spec: ServiceSpec) -> bool:
        """Return True if the given service is a target of this traffic flow."""
        match self.to:
            case Named(name):
                return spec.name == name
            case LabelSelector(key, value, equal):
                return (label(spec.labels, key) == value) == equal


def list_flow_names(flows: Sequence[Flow]) -> list[str]:
    """Return a name for each traffic flow, generating one such as `web via ingress` if it has none.

    Duplicate generated names are numbered: `web via ingress (2)`.
    """
    names: list[str] = []
    seen: Counter[str] = Counter()
    for flow in flows:
        name = flow.name or f"{serialize_target(flow.to)} via {flow.via}"
        seen[name] += 1
        names.append(name if seen[name] == 1 else f"{name} ({seen[name]})")
    return names
