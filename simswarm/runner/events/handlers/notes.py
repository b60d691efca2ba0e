"""Handles `note` events, which only add a comment to the run's story."""

from __future__ import annotations

from simswarm.runner.events.handler_interface import NoEffect, Occurrence, PreparedAction
from simswarm.runner.state.event_log import EventLog
from simswarm.scenario.model import actions


def prepare_note(log: EventLog, occurrence: Occurrence, action: actions.Note) -> PreparedAction:
    """Return a note's text. The note has no effect if the event that it follows had none."""
    after = occurrence.event.after
    reason = log.explain_no_effect(None if after is None else after.id)
    return PreparedAction(
        text=action.text,
        no_effect=NoEffect.SATISFIED if reason else None,
        no_effect_reason=reason,
    )
