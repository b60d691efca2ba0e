"""Reruns the scenario of a finding, and shows the run at the moment of the damage."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from simswarm.quoting import quote
from simswarm.report.viewer import build_swarm_page
from simswarm.report.viewer.recording import Recording
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_locked
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.record import TraceRecord


class Replay(NamedTuple):
    """The viewer's page for the run of a finding."""

    html: str
    opens_at: Instant


def replay_finding(scenario: str, fault_at: Instant, path: Path | None) -> Replay:
    """Run the scenario of a finding, which was saved at `path` unless that is None."""
    run = play(load_locked(scenario), RunOptions(keeps_summaries=True, digest=False))
    run.command = "simswarm audit STACK --out DIR"
    if path is not None:
        run.command = f"simswarm run {quote(path)}"
    recording = run._recording()
    at = min(find_moment_of_damage(recording, fault_at), recording.end)
    return Replay(build_swarm_page(recording, at=at).html, at)


def find_moment_of_damage(recording: Recording, fault_at: Instant) -> Instant:
    """Return the time of the first data loss, conflict, downtime or failed request in a run.

    That is when the finding's expectation begins to fail. An expectation about the final state
    fails only at the end, so the damage is then the loss of a node or container that led there.
    """
    failure = recording.first_failure
    if failure is not None and failure < recording.end:
        return failure
    losses = [
        record.t_ns for record in recording.records if record.t_ns >= fault_at and _is_loss(record)
    ]
    if not losses:  # Nothing has stopped: a task is stuck, which the final state shows.
        return recording.end
    # Tasks that have exited were replaced, except for the last one.
    is_task_missing = any(entry.kind == "running" for entry in recording.scenario.expect)
    return losses[-1] if is_task_missing else losses[0]


def _is_loss(record: TraceRecord) -> bool:
    if isinstance(record, ContainerChanged):
        return record.action == "die"
    return isinstance(record, ProcessCrashed)
