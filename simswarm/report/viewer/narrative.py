"""Tells in words what the nodes did in a failing run.

A run has hundreds of steps. The text keeps faults, changes of role and term, the steps that concern
the entry or the values which the violation names, and the last steps. The page has all of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby

from simswarm.report.viewer.steps import DOWN, NodeState, Step, state_changes

MILESTONES = 21
"""Maximum number of faults and changes of role or term."""
RELATED = 12
"""Maximum number of steps that concern what the violation names."""
LAST = 8
WIDTH = 300
"""Characters after which a line is cut."""
_INDENT = " " * 18


@dataclass(frozen=True)
class Transcript:
    """The steps of one run."""

    steps: Sequence[Step] = ()
    final: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """For each member that is up in the end, lines about its timers and variables."""
    highlights: Sequence[int] = ()
    """The positions of steps that the text must not leave out."""
    violating_step: int | None = None
    """The position of the step that shows the violation, if the run went on after it."""


def narrate(transcript: Transcript, violation: str) -> Iterator[str]:
    """Yield the lines that tell a run; `violation` is the message of the violated invariant."""
    for line in (*_step_lines(transcript, violation), "in the end", *_final_lines(transcript)):
        yield line if len(line) <= WIDTH else line[: WIDTH - 1] + "…"


def _step_lines(transcript: Transcript, violation: str) -> Iterator[str]:
    steps = transcript.steps
    changes = state_changes(steps)
    senders = {sent.id: step for step in steps for sent in step.sent}
    first_receipts = {step.received: step for step in reversed(steps)}
    shown = -1
    end = len(steps) if transcript.violating_step is None else transcript.violating_step + 1
    for number in sorted({*_choose(steps[:end], violation), *transcript.highlights}):
        step, skipped, shown = steps[number], number - shown - 1, number
        if skipped:
            yield f"{'…':>10} {skipped} step{'s' * (skipped > 1)}"
        head = f"{step.t / 1e9:9.3f}s  {'!' if step.fault else step.node:<4}"
        if step.received in senders:
            sender = senders[step.received]
            again = "" if first_receipts[step.received] is step else ", a duplicate"
            head += f"from {sender.node} (sent {sender.t / 1e9:.3f}s{again}): "
        text, *answers = re.split(r"; (?=answers )", step.text)
        yield head + text
        if changes[number]:
            yield f"{_INDENT}=> {changes[number]}"
        if step.details and step.t:
            yield _INDENT + "; ".join(step.details)
        yield from (_INDENT + answer for answer in answers[:LAST])
        for text, group in groupby(step.sent[:LAST], lambda sent: sent.text):
            yield f"{_INDENT}to {', '.join(sent.target for sent in group)}: {text}"
    if later := len(steps) - 1 - shown:
        yield f"{'…':>10} {later} more step{'s' * (later > 1)}"


def _choose(steps: Sequence[Step], violation: str) -> list[int]:
    """Return the positions of the steps to tell."""
    entry = re.search(r"entry (\d{1,15})", violation)
    values = re.findall(r"'[^']+'", violation)
    states: dict[str, NodeState] = {}
    milestones, related, active = [], [], []
    for number, step in enumerate(steps):
        before = states.get(step.node, NodeState(DOWN))
        after = states[step.node] = step.state or before
        if step.fault or (step.t and _is_milestone(before, after)):
            milestones.append(number)
        if any(value in step.text for value in values) or (
            entry and _entry_in(before, int(entry[1])) != _entry_in(after, int(entry[1]))
        ):
            related.append(number)
        if step.sent or step.state or step.notable or step.received is not None:
            active.append(number)
    last = range(len(steps))[-1:]
    return sorted(
        {*_ends(milestones, MILESTONES), *_ends(related, RELATED), *active[-LAST:], *last}
    )


def _is_milestone(before: NodeState, after: NodeState) -> bool:
    deletes = before.compacted == after.compacted and after.log[: len(before.log)] != before.log
    return deletes or (before.role, before.term) != (after.role, after.term)


def _entry_in(state: NodeState, index: int) -> tuple[bool, bool]:
    return state.last_index >= index, state.commit >= index


def _ends(numbers: list[int], limit: int) -> list[int]:
    """Return at most `limit` numbers, from the beginning and from the end."""
    return numbers[: limit - limit // 3] + numbers[-(limit // 3) :]


def _final_lines(transcript: Transcript) -> Iterator[str]:
    states = {step.node: step.state for step in transcript.steps if step.state}
    for name in sorted({*states, *transcript.final}):
        state = states.get(name, NodeState(DOWN))
        if state.role == DOWN:
            yield f"  {name}  {'up' if name in transcript.final else 'down'}"
        else:
            commit = f"committed up to {state.commit}"
            yield f"  {name}  {state.role} in term {state.term}, {commit}, log: {_log(state)}"
        yield from (f"        {line}" for line in transcript.final.get(name, ()))


def _log(state: NodeState) -> str:
    last = state.compacted
    parts = [f"a snapshot up to {last}"] if last else []
    for term, entries in groupby(state.log):
        first, last = last + 1, last + len(list(entries))
        parts.append(f"{first if first == last else f'{first}–{last}'} of term {term}")
    return ", ".join(parts) or "empty"
