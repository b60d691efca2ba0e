"""Keeps the step at which a run may end, so that its report can show that step completely.

The trace lacks a step's input unless it is a message, the member's vote and timers, and the effects
of a step that a check has ended. A witness costs time, so only a run with a full trace has one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby

from simswarm.hunt.raft.kv_state_machine import (
    Done,
    decode_kv_response,
    frame_to_entry_data,
)
from simswarm.hunt.raft.responses import describe_response
from simswarm.hunt.raft.steps.step import State, capture_state
from simswarm.hunt.register_commands import decode_command
from simswarm.swarm.base.effects import (
    Call,
    Deliver,
    Effect,
    Input,
    Reply,
    Send,
    TimerFired,
    Written,
)
from simswarm.swarm.base.time import Instant
from simswarm.swarm.raft import Raft, Role
from simswarm.worlds.sim.network.tap import describe_frame


@dataclass(frozen=True)
class ViolatingStep:
    """The step in which a check has failed, or which gave the wrong response."""

    t: Instant
    member: str
    input: str
    is_message: bool
    evidence: tuple[str, ...]
    """Lines that state the member's state before and after the step, and what it sent."""


@dataclass
class _SeenStep:
    t: Instant
    member: str
    input: Input
    raft: Raft
    before: State
    after: State | None = None
    """None while the step runs, and if it has raised an exception."""
    effects: Sequence[Effect] = ()


class Witness:
    """Watches the members' steps, and keeps the latest one and those that respond to clients."""

    def __init__(self, get_time: Callable[[], Instant]) -> None:
        self._get_time = get_time
        self._latest: _SeenStep | None = None
        self._responses: list[_SeenStep] = []

    def on_boot(self) -> None:
        """Forget the latest step, because a check that fails now is about a member's start."""
        self._latest = None

    def begin_step(self, member: str, raft: Raft, input: Input) -> None:
        """Record a member's state before it handles an input."""
        self._latest = _SeenStep(self._get_time(), member, input, raft, capture_state(raft))

    def end_step(self, effects: Sequence[Effect]) -> None:
        """Record the outcome of the step that has begun."""
        step = self._latest
        assert step is not None, "a step must begin before it ends"
        step.after = capture_state(step.raft)
        step.effects = effects
        if any(type(effect) is Reply for effect in effects):
            self._responses.append(step)

    def describe_current_step(self) -> ViolatingStep | None:
        """Describe the step that has just ended or raised; return None if time has passed since."""
        step = self._latest
        return _describe_step(step) if step is not None and step.t == self._get_time() else None

    def describe_response(self, member: str, received_at: Instant) -> ViolatingStep | None:
        """Describe the step in which a member gave the response that a client got at that time."""
        for step in reversed(self._responses):
            if step.member == member and step.t <= received_at:
                return _describe_step(step)
        return None


def _describe_step(step: _SeenStep) -> ViolatingStep:
    before = _describe_state(step.before)
    after = _describe_state(step.after or capture_state(step.raft))
    evidence = (
        f"before: {before}",
        f"after:  {'unchanged' if after == before else after}",
        *_describe_effects(step.effects),
    )
    is_message = isinstance(step.input, Deliver)
    return ViolatingStep(step.t, step.member, _describe_input(step.input), is_message, evidence)


def _describe_input(input: Input) -> str:
    match input:
        case Deliver():
            return f"from {input.source}: {_describe_message(input.frame)}"
        case Call():
            command = decode_command(frame_to_entry_data(input.frame))
            return f"handles the request '{f'{command.op} {command.key}'.rstrip()}'"
        case TimerFired():
            return f"handles its {input.key.name} timer"
        case Written():
            return "finishes a write to its disk" if input.error is None else "fails to write"
        case _:
            return f"handles {type(input).__name__}"


def _describe_state(state: State) -> str:
    parts = [f"{state.role.name.lower()} in term {state.term}"]
    if state.role is not Role.LEADER:
        if state.leader:
            parts.append(f"follows m{state.leader}")
        parts.append(f"voted for m{state.vote}" if state.vote else "hasn't voted")
        parts.append(f"election timer {state.timer} of {state.timeout}")
    log = f"log up to {state.last_index}, durable {state.persisted}, committed {state.commit}"
    return f"{', '.join(parts)}; {log}"


def _describe_effects(effects: Sequence[Effect]) -> Iterator[str]:
    sends = [effect for effect in effects if isinstance(effect, Send)]
    for text, group in groupby(sends, lambda send: _describe_message(send.frame)):
        yield f"to {', '.join(send.target for send in group)}: {text}"
    for effect in effects:
        if isinstance(effect, Reply):
            response = decode_kv_response(effect.frame)
            has_output = isinstance(response, Done) and response.output is not None
            yield f"to a client: the request {describe_response(response, has_output=has_output)}"


def _describe_message(frame: bytes) -> str:
    name, summary = describe_frame(frame)
    return f"{name}: {summary}" if summary else name
