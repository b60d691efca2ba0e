"""Combines a run's trace with its violating step, for the text report of a failure."""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import replace

from simswarm.hunt.raft.run import Outcome
from simswarm.hunt.raft.witness import ViolatingStep
from simswarm.report.viewer.narrative import Transcript, find_last_decisive_steps
from simswarm.report.viewer.raft_trace import extract_raft_steps
from simswarm.report.viewer.steps import ProtocolStep


def build_transcript(outcome: Outcome) -> Transcript:
    """Return the steps of a run with a full trace, and those that its report must show."""
    replays = {(message.t, message.target) for message in outcome.replays}
    steps = [
        replace(step, text=f"{step.text} (replayed)")
        if step.received is not None and (step.t, step.node) in replays
        else step
        for step in extract_raft_steps(outcome.records)
    ]
    violating = outcome.violating_step
    number = None if violating is None else _place_step(steps, violating)
    return Transcript(
        steps,
        outcome.last_state.details,
        find_last_decisive_steps(steps, number),
        number,
        outcome.last_state.members,
        () if violating is None else violating.evidence,
    )


def _place_step(steps: list[ProtocolStep], violating: ViolatingStep) -> int:
    """Return the position of the violating step, and insert it if it has left no trace."""
    end = bisect_right(steps, violating.t, key=lambda step: step.t)
    for number in reversed(range(end)):
        step = steps[number]
        if step.t < violating.t:
            break
        is_traced = step.received is not None if violating.is_message else step.state is not None
        if step.node == violating.member and is_traced and not step.fault:
            if not violating.is_message and step.received is not None:
                break  # This is an earlier step at the same instant.
            text = step.text if violating.is_message else violating.input
            steps[number] = replace(step, text=text)
            return number
    steps.insert(end, ProtocolStep(violating.t, violating.member, violating.input))
    return end
