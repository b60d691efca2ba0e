"""Defines the reasons why a router in Traefik's table serves no requests, and describes them."""

from __future__ import annotations

from typing import NamedTuple, TypeAlias, assert_never

from simswarm.scenario.programs.traefik.backends import Ignored
from simswarm.scenario.programs.traefik.definitions import Key, Kind
from simswarm.swarm.base.values import Value

_NOUNS = {Kind.ROUTER: "router", Kind.LOAD_BALANCER: "load balancer", Kind.MIDDLEWARE: "middleware"}


class Conflict(Value, frozen=True):
    """Two services define a name differently, so Traefik deletes both definitions."""

    key: Key
    services: tuple[str, str]


class Undefined(Value, frozen=True):
    """No service defines a name."""

    key: Key


class Dropped(Value, frozen=True):
    """A name is defined only by a service whose labels Traefik doesn't read."""

    key: Key
    service: str
    cause: Ignored


class WrongProvider(Value, frozen=True):
    """The suffix of a name, as in `auth@docker`, is that of a provider without this name."""

    key: Key
    is_enabled: bool


class UnknownEntryPoint(Value, frozen=True):
    """None of a router's entry points exists."""

    name: str
    known: tuple[str, ...]


class UnnamedBalancer(Value, frozen=True):
    """A service has several load balancers, and no router names one."""

    router: Key


class SharedBalancer(Value, frozen=True):
    """A load balancer also has the tasks of another site, which get a share of the requests."""

    key: Key
    service: str


class ForeignBalancer(Value, frozen=True):
    """A router leads only to the tasks of another service."""

    key: Key
    service: str


Fault: TypeAlias = (
    Conflict
    | Undefined
    | Dropped
    | WrongProvider
    | UnknownEntryPoint
    | UnnamedBalancer
    | SharedBalancer
    | ForeignBalancer
)


class Explanation(NamedTuple):
    """A fault in words."""

    reason: str
    hint: str


def explain_fault(fault: Fault) -> Explanation:
    """Return the reason and the fix for a fault. `it` is the service that has lost its route."""
    match fault:
        case Conflict(key, (first, second)):
            reason = f"{first} and {second} define the {_format(key)} differently"
            return Explanation(reason, "rename one of them, because all stacks share these names")
        case Undefined(key):
            hint = "correct the name, or add the stack that defines it"
            return Explanation(f"no service defines its {_format(key)}", hint)
        case Dropped(key, service, cause):
            reason = f"its {_format(key)} is in the labels of {service}, which Traefik ignores"
            hint = f"for {service}, {cause.hint}" if cause.hint else "define it on another service"
            return Explanation(f"{reason} ({cause.reason})", hint)
        case WrongProvider(key, is_enabled):
            state = "doesn't read deploy.labels" if is_enabled else "isn't enabled"
            hint = "remove the suffix if deploy.labels define it"
            if not is_enabled:
                hint += ", or else enable the provider"
            return Explanation(f"its {_format(key)} names a provider that {state}", hint)
        case UnknownEntryPoint(name, known):
            hint = f"add it to Traefik's settings, or use one of {', '.join(known)}"
            return Explanation(f"its entry point '{name}' doesn't exist", hint)
        case UnnamedBalancer(router):
            hint = f"add traefik.{router.protocol}.routers.{router.name}.service to deploy.labels"
            return Explanation("it has several load balancers, and its router names none", hint)
        case SharedBalancer(key, service):
            hint = "rename it in one service, because all stacks share these names"
            return Explanation(f"its {_format(key)} also leads to {service}", hint)
        case ForeignBalancer(key, service):
            reason = f"its router uses the {_format(key)}, which leads to {service}"
            return Explanation(reason, "name its own load balancer in the router's label `service`")
        case _:
            assert_never(fault)


def _format(key: Key) -> str:
    protocol = "" if key.protocol == "http" else f"{key.protocol.upper()} "
    return f"{protocol}{_NOUNS[key.kind]} '{key.name}'"
