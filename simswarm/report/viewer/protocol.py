"""Builds the viewer's protocol page, a sequence diagram of the nodes' steps and messages."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import groupby

from simswarm.report.viewer.page import Heading, Page, make_page
from simswarm.report.viewer.steps import (
    NodeState,
    ProtocolStep,
    describe_state_changes,
    find_key_steps,
)
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Instant

MAX_STEPS = 20_000
"""The maximum number of steps on a page, centred on the initially selected step."""
MAX_DETAILS = 12
PLAIN_STEPS = 40
"""The number of steps that are listed if JavaScript is disabled."""


def build_protocol_page(
    heading: Heading,
    nodes: Sequence[str],
    steps: Sequence[ProtocolStep],
    *,
    between: tuple[Instant, Instant] | None = None,
    at: Instant | None = None,
    at_step: int | None = None,
    predict: bool = False,
) -> Page:
    """Build an HTML page that shows a run's protocol steps as a sequence diagram.

    Args:
        heading: The top of the page.
        nodes: The names of the columns.
        steps: All steps of the run, in order of time.
        between: Show only the steps in this window; they keep their numbers.
        at: Open at the last step up to this time. By default a failed run opens at its last step,
            any other run at its first.
        at_step: Open at the step with this position instead.
        predict: Hide the verdict, and the steps after the selected one.

    Raises:
        InvalidSpec: there is no step in the window.
    """
    steps = steps or [ProtocolStep(0, "", "no node has taken a step", fault=True)]
    times = [step.t for step in steps]
    window = range(len(steps))
    if between is not None:
        window = range(bisect_left(times, between[0]), bisect_right(times, between[1]))
        if not window:
            start, end, last = (f"{t / 1e9:g} s" for t in (*between, times[-1]))
            raise InvalidSpec(
                f"there is no step between {start} and {end}; the last step is at {last}"
            )
    opening = window[-1] if heading.verdict == "fail" else window[0]
    if at_step is None and at is not None:
        at_step = bisect_right(times, at) - 1
    if at_step is not None:
        opening = min(max(at_step, window[0]), window[-1])
    first = max(window.start, min(opening - MAX_STEPS // 2, window.stop - MAX_STEPS))
    shown = range(first, min(window.stop, first + MAX_STEPS))
    changes = describe_state_changes(steps)
    unfolded = find_key_steps(steps)
    initial = {step.node: step.state for step in steps[:first] if step.state}
    data = {
        "page": "protocol",
        "nodes": list(nodes),
        "initial": [_serialize_state(initial[node]) if node in initial else None for node in nodes],
        "first": first,
        "opening": opening,
        "predict": predict,
        "omitted": len(window) - len(shown),
        "steps": _serialize_steps(steps, shown, changes, set(unfolded)),
    }
    plain = [
        f"{times[number] / 1e9:.4f} s {steps[number].node}: {steps[number].text}. {changes[number]}"
        for number in unfolded
        if number in shown
    ]
    return make_page([heading], data, () if predict else plain[-PLAIN_STEPS:])


def _serialize_steps(
    steps: Sequence[ProtocolStep], shown: range, changes: Sequence[str], unfolded: set[int]
) -> list[dict[str, object]]:
    """Serialize the steps for the page's script, omitting empty fields."""
    senders = {sent.id: number for number, step in enumerate(steps) for sent in step.sent}
    receivers: dict[int | None, int] = {}
    for number, step in enumerate(steps):
        receivers.setdefault(step.received, number)
    rows = []
    for number in shown:
        step = steps[number]
        change = changes[number]
        optional: dict[str, object] = {
            "change": change,
            "state": step.state and (change or step.fault) and _serialize_state(step.state),
            "fault": step.fault,
            "details": step.details[:MAX_DETAILS],
            "key": number in unfolded,
            "sent": [
                [sent.target, sent.text, receivers.get(sent.id), sent.dropped] for sent in step.sent
            ],
        }
        if step.received in senders:
            origin = senders[step.received]
            optional["origin"] = [origin, steps[origin].node, steps[origin].t / 1e9]
            optional["duplicate"] = receivers[step.received] != number
        row: dict[str, object] = {"t": step.t / 1e9, "node": step.node, "text": step.full_text}
        rows.append(row | {name: value for name, value in optional.items() if value})
    return rows


def _serialize_state(state: NodeState) -> dict[str, object]:
    serialized: dict[str, object] = {
        "role": state.role,
        "term": state.term,
        "commit": state.commit,
        "compacted": state.compacted,
        "log": [[term, len(list(entries))] for term, entries in groupby(state.log)],
    }
    if state.membership:
        serialized["membership"] = state.membership
    if state.config_entries:
        serialized["configs"] = {str(index): text for index, text in state.config_entries}
    return serialized
