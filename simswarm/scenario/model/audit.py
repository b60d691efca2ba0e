"""`audit`: what only the user knows about a stack, for `simswarm audit`. Runs ignore it."""

from typing import Literal

from simswarm.scenario.grammar.forms import FrozenModel, ManyOrNone
from simswarm.scenario.grammar.quantities import Text

Check = Literal[
    "data-left-behind",
    "two-writers",
    "never-starts",
    "managers",
    "quorum",
    "single-node",
    "single-zone",
    "no-room",
    "broken-release",
    "slow-start",
    "never-restarted",
    "update-stuck",
    "single-replica",
    "patching",
    "deploy-loses-requests",
]
"""The kinds of findings. Among findings of one severity, earlier kinds come first."""


class Acceptance(FrozenModel):
    """A finding that is known, and doesn't fail the audit."""

    check: Check
    service: Text | None = None
    """Default: all services."""
    reason: Text


class AuditSettings(FrozenModel):
    """Facts that a stack file doesn't show, and accepted findings."""

    one_shot: ManyOrNone[Text] | None = None
    """Services that are meant to end, such as migrations; default: guessed."""
    shared: ManyOrNone[Text] = ()
    """Volumes and folders whose data all nodes see."""
    accept: tuple[Acceptance, ...] = ()
