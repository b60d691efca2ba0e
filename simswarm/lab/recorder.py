"""Replays a fault plan and records every step of the user's nodes, for failure reports.

Invariants:
    I1. Recording doesn't change the run: the digest is that of `run_plan`.

The recorded steps are rendered by `simswarm.report.viewer`.
"""

from __future__ import annotations

import dataclasses
import reprlib
from collections.abc import Callable
from enum import Enum
from random import Random
from typing import Any, NamedTuple

from simswarm.check.history import Operation
from simswarm.hunt.raft.kv_state_machine import CAS, READ
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import Outcome
from simswarm.hunt.register_commands import Command
from simswarm.lab.clients import ID_STEP
from simswarm.lab.hosting import HostedNode
from simswarm.lab.messages import (
    MAX_ITEMS,
    MAX_TEXT,
    describe_message,
    format_assignments,
    short_repr,
)
from simswarm.lab.registers import Registers
from simswarm.lab.run import LabTrial, NodeUnderTest
from simswarm.lab.vocabulary import (
    Effect,
    Input,
    MakeNode,
    Message,
    Node,
    NotLeader,
    PeerLost,
    Request,
    Response,
    Save,
    Saved,
    Send,
    Setup,
    Start,
    Stop,
    Timeout,
    Timer,
    View,
)
from simswarm.report.viewer import DOWN, NodeState, ProtocolStep, SentMessage
from simswarm.report.viewer.narrative import Transcript
from simswarm.report.viewer.raft_trace import describe_fault
from simswarm.swarm.base.trace.faults import NetworkHealed, ProcessCrashed
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.driver import Observer

MAX_STEPS = 20_000
"""Number of steps that are kept up to the violation."""
MAX_LINES = 20
"""Lines of a program's log that are kept for one step."""


def record(
    node_under_test: NodeUnderTest, plan: Plan, periodic_callback: Callable[[], None] | None = None
) -> tuple[Outcome, Transcript]:
    """Run a fault plan, and return its outcome together with a transcript of the nodes' steps."""
    trial = _RecordedTrial(node_under_test, plan)
    trial.watch.periodic_callback = periodic_callback
    outcome = trial.run_plan(keep_trace=True)
    final = {name: member.summary() for name, member in trial.members.items()}
    wrong = trial.mark_response(outcome.wrong_response) if outcome.wrong_response else None
    first = max(0, (len(trial.steps) if wrong is None else wrong + 1) - MAX_STEPS)
    stopped = [step for member in trial.members.values() for step in member.expiries.values()]
    highlights = [step - first for step in stopped if step >= first][:MAX_ITEMS]
    violation = None if wrong is None else wrong - first
    return outcome, Transcript(trial.steps[first:], final, highlights, violation)


class _RecordedResponse(NamedTuple):
    step: int
    command: Command
    output: object
    position: int
    """The index among the step's responses."""


class _RecordedTrial(LabTrial, Observer):
    """A run that records each step of its nodes, and the faults between the steps."""

    def __init__(self, subject: NodeUnderTest, plan: Plan) -> None:
        super().__init__(subject, plan)
        self.steps: list[ProtocolStep] = []
        self.responses: list[_RecordedResponse] = []
        self.members: dict[str, _RecordedNode] = {}
        self.messages: dict[int, tuple[int, bytes]] = {}
        """The number and payload of each message, keyed by the payload's `id`. Equal heartbeats
        thus count as different messages, but a network duplicate doesn't.
        """
        self._is_healing = False
        self.world.add_observer(self)

    def boot(self, setup: Setup) -> Node:
        return (_RecordedProgram if self.group else _RecordedNode)(super().boot, setup, self)

    def add(self, node: str, text: str, **fields: Any) -> None:
        self.steps.append(ProtocolStep(self.world.now, node, text, **fields))

    def update_last_step(self, **fields: Any) -> None:
        self.steps[-1] = dataclasses.replace(self.steps[-1], **fields)

    def mark_response(self, operation: Operation) -> int | None:
        """Highlight the step that responded to a client operation; return its index, or None."""
        wanted = operation.client, operation.op, operation.key, operation.output
        for number, command, output, position in reversed(self.responses):
            step = self.steps[number]
            in_time = operation.start <= step.t <= (operation.end or 0)
            if in_time and (command.client, command.op, command.key, output) == wanted:
                marked = list(step.responses)
                marked[position] += " <== this response shows the violation"
                self.steps[number] = dataclasses.replace(step, responses=tuple(marked))
                return number
        return None

    def heal(self, core: tuple[str, ...]) -> None:
        self.add("", f"recovery begins: no more faults among {', '.join(core)}", fault=True)
        self._is_healing = True
        super().heal(core)
        self._is_healing = False

    def on_record(self, record: TraceRecord) -> None:
        text = describe_fault(record)
        if isinstance(record, ProcessCrashed):
            member = self.members.pop(record.node)
            if member.durable < member.saves:
                text += f"; its disk had confirmed {member.durable} of {member.saves} saves"
            self.add(record.node, text, state=NodeState(DOWN), fault=True)
        elif text and not (self._is_healing and isinstance(record, NetworkHealed)):
            self.add(record.node, text, fault=True)


class _RecordedNode:
    """A wrapper that records the inputs, effects and state changes of a user's node."""

    def __init__(self, make: MakeNode, setup: Setup, trial: _RecordedTrial) -> None:
        self._name = setup.name
        self._trial = trial
        self.saves = self.durable = 0
        self.expiries: dict[str, int] = {}
        """For each timer that isn't running, the step in which it expired."""
        self._timers: dict[str, str] = {}
        self._requests: dict[int, tuple[Command, str]] = {}
        self._variables: dict[str, str] = {}
        self._state: NodeState | None = None
        trial.add(self._name, self._describe_boot(setup), notable=True)
        self._node = make(setup)
        self.view = getattr(self._node, "view", None)
        trial.members[self._name] = self

    def step(self, given: Input, now: int) -> list[Effect]:
        # the input is recorded first, so that a step that raises an exception is the last one
        self._record_input(given)
        requested = list(self._node.step(given, now) or ())
        details = self._record_effects(requested)
        before = self._variables
        self._variables = _collect_variables(self._node)
        view = self.view() if self.view else None
        # in a new term, a vote that is kept matters as much as one that changes
        is_new_term = view and self._state and view.term != self._state.term
        shown = {
            name: value
            for name, value in self._variables.items()
            if before.get(name) != value or (is_new_term and "vot" in name.lower())
        }
        if shown:
            details.append(f"now {format_assignments(shown)}")
        if isinstance(given, Timeout) and not requested:
            text = f"{self._trial.steps[-1].text}, without any effect"
            self._trial.update_last_step(text=text, notable=True)
        self._record_view(view)
        self._trial.update_last_step(details=tuple(details))
        return requested

    def summary(self) -> list[str]:
        lines = [f"timer {name!r} {state}" for name, state in self._timers.items()][:MAX_ITEMS]
        return [*lines, format_assignments(self._variables)] if self._variables else lines

    def _describe_boot(self, setup: Setup) -> str:
        return f"boots; records found on disk: {sum(map(len, setup.files.values()))}"

    def _record_view(self, view: View | None) -> None:
        if view is not None and (state := self._build_node_state(view)) != self._state:
            self._state = state
            self._trial.update_last_step(state=state)

    def _record_input(self, given: Input) -> None:
        trial = self._trial
        member = self._name
        time = f"{trial.world.now / 1e9:.3f}s"
        match given:
            case Message(_, data):
                number, _ = trial.messages.get(id(data), (None, b""))
                trial.add(member, self._describe_payload(data), received=number)
            case PeerLost(peer):
                trial.add(member, f"loses its connection to {peer}")
            case Timeout(name):
                self.expiries[name] = len(trial.steps)
                role = f", as {self._state.role}," if self._state else ""
                self._timers[name] = f"expired at {time}{role} and wasn't set again"
                trial.add(member, f"timer {name!r} expires")
            case Saved(count):
                self.durable = count
                trial.add(member, f"the disk confirms save {count}")
            case Request():
                command = replace(given.command, client=given.command.client % ID_STEP)
                text = _describe_command(command)
                self._requests[given.id] = command, f"{text}, asked at {time}"
                trial.add(member, f"request: {text}")
            case Stop():
                trial.add(member, "is asked to stop")
            case Start():
                pass  # part of the boot

    def _record_effects(self, requested: list[Effect]) -> list[str]:
        """Add messages and responses to the step, and describe the other effects."""
        trial = self._trial
        details = []
        sent = []
        responses: list[str] = []
        for position, effect in enumerate(requested):
            match effect:
                case Send(to, bytes(data), durable):
                    number = len(trial.messages)
                    copy = bytes(bytearray(data))
                    if copy:  # all empty bytes are one object
                        trial.messages[id(copy)] = number, copy
                        requested[position] = replace(effect, data=copy)
                    text = self._describe_payload(data) + self._format_durability_note(durable)
                    sent.append(SentMessage(number if copy else -1, to, text))
                case Response(request, output, durable):
                    command, asked = self._requests.get(request, (None, "an unknown request"))
                    text = f"answers {output!r:.{MAX_TEXT}} to {asked}"
                    text += self._format_durability_note(durable)
                    if command is not None:
                        number = len(trial.steps) - 1
                        place = len(responses)
                        trial.responses.append(_RecordedResponse(number, command, output, place))
                    responses.append(text)
                case Save():
                    self.saves += 1
                    details.append(f"begins save {self.saves}")
                case Timer(name, after):
                    self._timers[name] = "is running"
                    self.expiries.pop(name, None)
                    details.append(f"sets timer {name!r} to {after} ms")
                case NotLeader():
                    details.append("refuses: not the leader")
        notable = trial.steps[-1].notable or bool(responses)
        trial.update_last_step(responses=tuple(responses), sent=tuple(sent), notable=notable)
        return details

    def _format_durability_note(self, durable: bool) -> str:
        if self.durable == self.saves:
            return ""
        return f" ({'waits' if durable else 'does not wait'} for save {self.saves})"

    def _build_node_state(self, view: View) -> NodeState:
        # Views don't identify candidates, but most nodes have a variable for their role.
        words = (value.lower() for value in self._variables.values())
        is_candidate = any("candidate" in value for value in words)
        role = "candidate" if is_candidate else "follower"
        if view.leads:
            role = "leader"
        log = tuple(term for term, _ in view.log)
        return NodeState(role, view.term, log, view.committed, view.first - 1)

    def _describe_payload(self, data: bytes) -> str:
        try:
            text = str(getattr(self._node, "describe", describe_message)(data))
        except Exception as error:  # a mistake in `describe` must not change the verdict
            text = f"(describe raised {error!r}) {describe_message(data)}"
        return text if len(text) <= MAX_TEXT else text[: MAX_TEXT - 1] + "…"


class _RecordedProgram(_RecordedNode):
    """A recorder for a `lab.Process`, which shows its log and omits operating system activity."""

    _node: HostedNode

    def step(self, given: Input, now: int) -> list[Effect]:
        trial = self._trial
        if isinstance(given, Timeout | Saved):
            trial.add(self._name, "wakes" if isinstance(given, Timeout) else "fsync returns")
        else:
            self._record_input(given)
        try:
            requested = list(self._node.step(given, now))
        finally:
            lines = self._node.log_lines
            log = [f"log: {line:.{2 * MAX_TEXT}}" for line in lines[:MAX_LINES]]
            if len(lines) > MAX_LINES:
                log.append(f"and {len(lines) - MAX_LINES} more lines")
            trial.update_last_step(details=tuple(log), notable=trial.steps[-1].notable or bool(log))
        self._record_effects(requested)
        self.durable = self.saves
        log += ["refuses a command" for effect in requested if isinstance(effect, NotLeader)]
        sent = tuple(message for message in trial.steps[-1].sent if message.text)
        trial.update_last_step(sent=sent, details=tuple(log))
        self._record_view(self.view() if self.view else None)
        step = trial.steps[-1]
        has_effect = step.sent or step.state or step.notable or step.details
        if not has_effect and (not step.text or isinstance(given, Timeout | Saved)):
            trial.steps.pop()
        elif isinstance(given, Message) and not self._describe_payload(given.data):
            trial.update_last_step(text=f"wakes{step.text}", received=None)
        return requested

    def summary(self) -> list[str]:
        return []

    def _describe_boot(self, setup: Setup) -> str:
        return "starts"

    def _format_durability_note(self, durable: bool) -> str:
        return ""


def _describe_command(command: Command) -> str:
    value = "" if command.op == READ else f" {command.input!r}"
    expected = f" if {command.expected!r}" if command.op == CAS else ""
    return f"client {command.client}'s {command.op} {command.key}{value}{expected}"


def _collect_variables(node: object, depth: int = 1) -> dict[str, str]:
    """Collect the small public attributes of a node and its nested user-defined objects."""
    variables: dict[str, str] = {}
    for name, value in getattr(node, "__dict__", {}).items():
        if name.startswith("_"):
            continue
        if isinstance(value, Enum):
            variables[name] = value.name
        elif isinstance(value, int | str | None):
            variables[name] = reprlib.repr(value)
        elif isinstance(value, set | dict) and len(value) <= MAX_ITEMS:
            variables[name] = short_repr(value)
        elif depth and not isinstance(value, Random | Registers):
            inner = _collect_variables(value, depth - 1)
            variables |= {f"{name}.{part}": text for part, text in inner.items()}
    return variables
