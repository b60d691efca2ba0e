"""Summarises the protocol steps of a failing run as text.

A run has hundreds of steps. The summary keeps faults, changes of role and term, the steps that
involve the log entry or values named in the violation, and the last steps. The HTML page shows the
other steps too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby

from simswarm.docker.units import truncate_with_ellipsis
from simswarm.report.viewer.steps import DOWN, NodeState, ProtocolStep, describe_state_changes

MAX_MILESTONES = 21
"""The maximum number of faults, role changes and term changes to list in a run's summary."""
MAX_RELATED = 12
"""Maximum number of steps that involve the log entry or values named in the violation."""
LAST = 8
MAX_DECISIVE = 8
"""The number of steps in a brief summary."""
MAX_WIDTH = 300
"""Maximum line length; longer lines are truncated."""
_INDENT = " " * 18


@dataclass(frozen=True)
class Transcript:
    """The recorded protocol steps of one run, from which a text summary is generated."""

    steps: Sequence[ProtocolStep] = ()
    final: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Maps each member that is still running at the end to a description of its final state."""
    highlights: Sequence[int] = ()
    """The indexes of the steps that the summary must include."""
    violating_step: int | None = None
    """The index of the step that shows the violation, if it is known."""
    final_states: Mapping[str, NodeState] = field(default_factory=dict)
    """The members' states at the end, which take precedence over those in the steps."""
    evidence: Sequence[str] = ()
    """Lines that state the effects of the violating step more fully than the step itself does."""


def narrate(
    transcript: Transcript, entry: int | None, values: Sequence[str], *, is_brief: bool = False
) -> Iterator[str]:
    """Yield the lines of a run's summary.

    Args:
        transcript: The run's steps.
        entry: The index of the log entry that the violation concerns, or None.
        values: The register values that the violation concerns.
        is_brief: True to list only the transcript's highlights.
    """
    end = None if transcript.violating_step is None else transcript.violating_step + 1
    selected = [] if is_brief else _select_steps(transcript.steps[:end], entry, values)
    for line in (
        *_format_steps(transcript, sorted({*selected, *transcript.highlights})),
        "in the end",
        *_format_final_states(transcript),
    ):
        yield truncate_with_ellipsis(line, MAX_WIDTH)


def find_last_decisive_steps(
    steps: Sequence[ProtocolStep], violating_step: int | None = None
) -> list[int]:
    """Return the indexes of the violating or else the last step, and of the effective ones before.

    A run that fails to make progress ends with many seconds of heartbeats, which explain nothing.
    If one member's step is to blame, the routine steps of the others are left out first.
    """
    if not steps:
        return []
    last = len(steps) - 1 if violating_step is None else violating_step
    changes = describe_state_changes(steps)
    decisive = [
        number
        for number, step in enumerate(steps[:last])
        if changes[number] or step.fault or (step.notable and (step.sent or step.received is None))
    ]
    required = {last}
    if violating_step is not None:
        culprit = steps[last]
        milestones = set(_find_milestones(steps))
        decisive.sort(key=lambda number: steps[number].node == culprit.node or number in milestones)
        required |= {
            number
            for number, step in enumerate(steps)
            if any(sent.id == culprit.received for sent in step.sent)
        }
    optional = [number for number in decisive if number not in required]
    return sorted({*required, *optional[len(required) - MAX_DECISIVE :]})


def _format_steps(transcript: Transcript, numbers: Sequence[int]) -> Iterator[str]:
    steps = transcript.steps
    changes = describe_state_changes(steps)
    senders = {sent.id: step for step in steps for sent in step.sent}
    first_receipts = {step.received: step for step in reversed(steps)}
    shown = -1
    for number in numbers:
        step = steps[number]
        skipped = number - shown - 1
        shown = number
        if skipped:
            yield f"{'…':>10} {skipped} {'step' if skipped == 1 else 'steps'}"
        head = f"{step.t / 1e9:9.3f}s  {'!' if step.fault else step.node:<4}"
        if step.received in senders:
            sender = senders[step.received]
            again = "" if first_receipts[step.received] is step else ", a duplicate"
            head += f"from {sender.node} (sent {sender.t / 1e9:.3f}s{again}): "
        if transcript.evidence and number == transcript.violating_step:
            yield from ("the violating step", head + step.text)
            yield from (_INDENT + line for line in transcript.evidence)
            continue
        yield head + step.text
        if changes[number]:
            yield f"{_INDENT}=> {changes[number]}"
        if step.details and step.t:
            yield _INDENT + "; ".join(step.details)
        yield from (_INDENT + response for response in step.responses[:LAST])
        for text, group in groupby(step.sent[:LAST], lambda sent: sent.text):
            yield f"{_INDENT}to {', '.join(sent.target for sent in group)}: {text}"
    if later := len(steps) - 1 - shown:
        yield f"{'…':>10} {later} more {'step' if later == 1 else 'steps'}"


def _select_steps(
    steps: Sequence[ProtocolStep], entry: int | None, values: Sequence[str]
) -> list[int]:
    """Return the indexes of the steps to include in the summary."""
    states: dict[str, NodeState] = {}
    related = []
    active = []
    for number, step in enumerate(steps):
        before = states.get(step.node, NodeState(DOWN))
        after = states[step.node] = step.state or before
        if any(repr(value) in step.full_text for value in values) or (
            entry is not None
            and _get_log_entry_status(before, entry) != _get_log_entry_status(after, entry)
        ):
            related.append(number)
        if step.sent or step.state or step.notable or step.received is not None:
            active.append(number)
    last = range(len(steps))[-1:]
    return sorted(
        {
            *_take_head_and_tail(_find_milestones(steps), MAX_MILESTONES),
            *_take_head_and_tail(related, MAX_RELATED),
            *active[-LAST:],
            *last,
        }
    )


def _find_milestones(steps: Sequence[ProtocolStep]) -> list[int]:
    """Return the indexes of the faults, and of the steps that change a role or delete entries."""
    states: dict[str, NodeState] = {}
    milestones = []
    for number, step in enumerate(steps):
        before = states.get(step.node, NodeState(DOWN))
        after = states[step.node] = step.state or before
        if step.fault or (step.t and _is_milestone_step(before, after)):
            milestones.append(number)
    return milestones


def _is_milestone_step(before: NodeState, after: NodeState) -> bool:
    deletes = before.compacted == after.compacted and after.log[: len(before.log)] != before.log
    return deletes or (before.role, before.term) != (after.role, after.term)


def _get_log_entry_status(state: NodeState, index: int) -> tuple[bool, bool]:
    """Return whether the log reaches `index`, and whether that index is committed."""
    return state.last_index >= index, state.commit >= index


def _take_head_and_tail(numbers: list[int], limit: int) -> list[int]:
    """Return at most `limit` numbers, from the beginning and from the end."""
    return numbers[: limit - limit // 3] + numbers[-(limit // 3) :]


def _format_final_states(transcript: Transcript) -> Iterator[str]:
    states = {step.node: step.state for step in transcript.steps if step.state}
    states |= transcript.final_states
    for name in sorted({*states, *transcript.final}):
        state = states.get(name, NodeState(DOWN))
        if state.role == DOWN:
            yield f"  {name}  {'up' if name in transcript.final else 'down'}"
        else:
            commit = f"committed up to {state.commit}"
            log = _format_log(state)
            yield f"  {name}  {state.role} in term {state.term}, {commit}, log: {log}"
        yield from (f"        {line}" for line in transcript.final.get(name, ()))


def _format_log(state: NodeState) -> str:
    last = state.compacted
    parts = [f"a snapshot up to {last}"] if last else []
    for term, entries in groupby(state.log):
        first, last = last + 1, last + len(list(entries))
        parts.append(f"{first if first == last else f'{first}–{last}'} of term {term}")
    return ", ".join(parts) or "empty"
