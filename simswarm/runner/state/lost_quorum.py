"""Explains why the managers can't elect a leader at the end of a run."""

from __future__ import annotations

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.words import plural

NO_QUORUM_AT_END = "no quorum at the end"
"""The beginning of a run's note, by which a sweep recognizes it."""


def format_lost_quorum_notes(view: ClusterView) -> list[str]:
    """Return a note if no manager reaches a majority of the managers."""
    members = view.members
    if not members or any(map(view.reaches_quorum, members)):
        return []
    working = sum(map(view.truth.is_functioning_manager, members))
    majority = len(members) // 2 + 1
    count = f"{working} of {plural(len(members), 'manager')} {'is' if working == 1 else 'are'}"
    if working >= majority:
        return [f"{NO_QUORUM_AT_END}: {count} working, but none reaches a majority"]
    return [f"{NO_QUORUM_AT_END}: {count} working (a leader needs {majority})"]
