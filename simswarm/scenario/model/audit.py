"""Models for the `audit` section, which configures `simswarm audit`. Runs use only `shared`."""

from typing import Literal

from simswarm.scenario.grammar.forms import FrozenModel, ManyOrNone
from simswarm.scenario.grammar.quantities import Text

Check = Literal[
    "data-left-behind",
    "two-writers",
    "unreachable",
    "needs-manager",
    "never-starts",
    "managers",
    "quorum",
    "single-node",
    "single-zone",
    "no-room",
    "out-of-memory",
    "moving-address",
    "major-upgrade",
    "untagged-image",
    "broken-release",
    "slow-start",
    "never-restarted",
    "update-stuck",
    "single-replica",
    "patching",
    "deploy-loses-requests",
    "stop-timeout",
]
"""The kinds of findings. Among findings of one severity, earlier kinds come first."""


class Acceptance(FrozenModel):
    """An accepted finding, which doesn't fail the audit."""

    check: Check
    service: Text | None = None
    """The service for which the finding is accepted; default: all services."""
    reason: Text


class AuditSettings(FrozenModel):
    """The `audit` section: additional information about the stack, and findings to suppress."""

    shared: ManyOrNone[Text] = ()
    """Volumes and directories on storage that all nodes share."""
    accept: tuple[Acceptance, ...] = ()
