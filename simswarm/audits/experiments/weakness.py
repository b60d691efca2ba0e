"""Defines a weakness of a stack, and its severity."""

from __future__ import annotations

import math
from typing import Literal, NamedTuple, get_args

from simswarm.audits.experiments.observation import Effect
from simswarm.scenario.model.audit import Check
from simswarm.swarm.base.json_types import JsonObject

Severity = Literal["data", "outage", "blip"]
SEVERITIES: tuple[Severity, ...] = get_args(Severity)
"""All severities, worst first."""
Obstacle = Literal[
    "failed-dependency", "room-taken", "missing-label", "unmet-constraint", "constraint-conflict"
]
"""The reasons why a task can't run that need other advice than the usual fix of their check."""
INDEFINITE = math.inf
"""The duration of a failure from which the service does not recover automatically."""

CONSTRAINTS_KEY = ("deploy", "placement", "constraints")
REPLICAS_KEY = ("deploy", "replicas")
UPDATE_KEY = ("deploy", "update_config")


class ServiceImpact(NamedTuple):
    """A message of the form `a deploy of web never completes`.

    A report merges such messages if they differ only in the service.
    """

    subject: str
    service: str
    effect: str

    def __str__(self) -> str:
        return f"{self.subject} of {self.service} {self.effect}"


class Weakness(NamedTuple):
    """A weakness of a stack, such as downtime or data loss, revealed by an audit experiment."""

    check: Check
    message: str | ServiceImpact
    """The impact on the service, as shown to the user."""
    cause: str
    keys: tuple[str, ...] = ()
    """The path, within the service definition, of the key that causes the weakness."""
    seconds: float = INDEFINITE
    assumptions: tuple[str, ...] = ()
    expectation: JsonObject | None = None
    """A scenario expectation that fails because of the weakness. None selects the default: the
    service stays up, or no request fails.
    """
    needs_node: bool = False
    """True if the service recovered only because an unavailable node became available again."""
    subjects: tuple[str, ...] = ()
    """The names that distinguish this weakness from others of its check and service, such as
    unreachable hosts. They must not depend on nodes or durations; see `checks/causes.py`.
    """
    obstacle: Obstacle | None = None
    is_partial: bool = False
    """True if the service lacks only some of its tasks. A total outage is reported first."""
    is_hypothetical: bool = False
    """True if it needs a smaller swarm than the assumed one. It then counts only as a blip."""
    is_long: bool = False
    """True if it ends by itself, but only after minutes. It then counts as an outage."""

    @property
    def severity(self) -> Severity:
        """The severity: `data`, `outage` or `blip`."""
        if self.check in ("data-left-behind", "two-writers"):
            return "data"
        is_lasting = self.seconds == INDEFINITE or self.needs_node or self.is_long
        return "outage" if is_lasting and not self.is_hypothetical else "blip"


def format_seconds(seconds: float) -> str:
    """Format a duration for a report: `26 s`, `0.4 s` or `indefinite`."""
    if seconds == INDEFINITE:
        return "indefinite"
    return f"{seconds:.1f} s" if 0 < seconds < 1 else f"{seconds:.0f} s"


def compute_downtime(effect: Effect) -> float:
    """Return the seconds for which a service was down or requests failed."""
    return INDEFINITE if effect.is_down or effect.is_failing else max(effect.down, effect.failing)
