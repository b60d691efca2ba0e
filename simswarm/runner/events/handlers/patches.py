"""Handles `patch` events, which start the rolling maintenance that `patching.py` implements."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from simswarm.runner.events.event_targets import EventTargets
from simswarm.runner.events.handler_interface import (
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.events.patching import PatchRunner
from simswarm.runner.events.power import MachinePower
from simswarm.scenario.model import actions


@dataclass(slots=True, eq=False, repr=False)
class PatchHandler:
    """Starts rolling maintenance."""

    _targets: EventTargets
    _power: MachinePower
    _runner: PatchRunner

    def prepare(self, occurrence: Occurrence, action: actions.Patch) -> PreparedAction:
        """Return the nodes that are about to be patched, or the reason why there are none."""
        nodes, missed = self._targets.resolve(occurrence, action.target)
        remarks = self._targets.describe_missing(occurrence, action.target, nodes)
        if occurrence.event in self._runner.under_way:
            remarks = ["this patch is skipped because the previous patch is still running"]
        elif any(map(self._runner.can_patch, nodes)):
            start = partial(self._start, occurrence, nodes)
            return PreparedAction(targets=nodes, remarks=remarks, missed=missed, apply=start)
        elif nodes:
            remarks = ["nothing was patched: no target node is a running swarm member"]
        return PreparedAction(remarks=remarks, missed=missed, no_effect=NoEffect.FAILED)

    def _start(self, occurrence: Occurrence, nodes: Sequence[str]) -> AppliedAction:
        boot = partial(self._power.boot_after_maintenance, occurrence.event)
        procedure = self._runner.start(occurrence.event, occurrence.id, nodes, boot)
        return AppliedAction(procedure=procedure)
