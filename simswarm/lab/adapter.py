"""Adapts a user's Raft node to the simulator by translating the node's inputs and effects.

    base.effects.Input ──> lab.Input ──> node.step ──> lab.Effect ──> base.effects.Effect

Invariants:
    I1. An exception that a node raises is reported as its violation, with file and line.
    I2. A `durable` message or response waits for all earlier writes, in any file.

Inputs and effects are defined in `vocabulary.py`, and executed by `sim/driver.py`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from random import Random

from simswarm.hunt.raft.kv_state_machine import Done, Redirect, frame_to_entry_data
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab.arguments import LabError
from simswarm.lab.hosting import NotSimulated
from simswarm.lab.tracebacks import classify_exception, describe_exception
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
from simswarm.swarm.base import effects
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.records import recover
from simswarm.swarm.base.time import MILLISECOND, Now
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.wire import codec

NO_EXCEPTION = "no exception"
_CHANNELS = {"stream": effects.Channel.CONSENSUS, "datagram": effects.Channel.DATAGRAM}


class Adapter:
    """A wrapper that gives a user's node the interface that the simulator expects."""

    node: Node

    def __init__(self, setup: Setup, channel: effects.Channel, out: effects.Outbox) -> None:
        self.name = setup.name
        self._channel = channel
        self._out = out
        self._last_write = 0
        """The token of the most recent write to any file."""
        self._files: dict[str, list[effects.Token]] = {}
        """The tokens of the pending writes, by file name."""
        self._saved = 0
        """The highest token up to which all writes are complete."""
        self._waiting: list[tuple[effects.Token, Send | Response]] = []
        """Effects that wait for a write to be durable."""
        self.response_count = 0
        """The number of responses sent since the last boot."""
        self.last_view: View | None = None
        """The most recent result of the node's `view()` other than None."""

    def step(self, given: effects.Input, now: Now) -> list[effects.Effect]:
        """Pass a simulator input to the node, and return the resulting simulator effects."""
        self._out.now = now
        translated = self._translate_input(given)
        if translated is not None:
            self.deliver_input(translated)
        return self._out.drain()

    def deliver_input(self, given: Input) -> None:
        """Pass one input to the node, and queue the effects that it returns."""
        try:
            requested = self.node.step(given, self._out.now.mono // MILLISECOND)
        except NotSimulated:
            raise
        except (Exception, SystemExit) as error:
            raise exception_to_violation(self.name, error) from error
        if not isinstance(requested or (), Iterable):
            raise self._build_usage_error("step() must return a list of lab effects", requested)
        for effect in requested or ():
            self._queue_effect(effect)

    def view(self) -> View | None:
        """Return the Raft state that the node's optional `view()` method reports."""
        make_view = getattr(self.node, "view", None)
        if make_view is None:
            return None
        try:
            view: object = make_view()
        except (Exception, SystemExit) as error:
            raise exception_to_violation(self.name, error) from error
        if view is None:
            return None
        if not isinstance(view, View):
            raise self._build_usage_error("view() must return a lab.View", view)
        self._check_view_fields(view)
        self.last_view = view
        return view

    def _check_view_fields(self, view: View) -> None:
        """Refuse a malformed view, which the checks would mistake for a bug in the protocol."""
        if view.leads not in (True, False):
            raise self._build_usage_error("View.leads must be True or False", view.leads)
        if not isinstance(view.log, Collection):
            raise self._build_usage_error("View.log must be a list", view.log)
        for name, lowest in (("term", 0), ("committed", 0), ("first", 1)):
            value = getattr(view, name)
            if not isinstance(value, int) or value < lowest:
                rule = f"View.{name} must be an integer of at least {lowest}"
                if name != "term":
                    rule += " (log indexes start at 1)"
                raise self._build_usage_error(rule, value)

    # ── in ───────────────────────────────────────────────────────────────────────────────────

    def _translate_input(self, given: effects.Input) -> Input | None:
        match given:
            case effects.Deliver():
                return Message(given.source, given.frame)
            case effects.PeerLost(peer):
                return PeerLost(peer)
            case effects.TimerFired(key):
                return Timeout(key.name)
            case effects.Written():
                return self._on_disk_write_completed(given)
            case effects.Call(id, _, frame):
                return Request(id, frame_to_entry_data(frame))
            case effects.Shutdown():
                self._out.halt("asked to stop")
                return Stop()
            case _:
                return None

    def _on_disk_write_completed(self, given: effects.Written) -> Saved | None:
        if given.error is not None:
            # After a failed write, the contents of the disk are undefined.
            self._out.halt(given.error)
            return None
        for tokens in self._files.values():
            if given.token in tokens:
                tokens.remove(given.token)
        waiting = [tokens[0] for tokens in self._files.values() if tokens]
        saved = min(waiting, default=self._last_write + 1) - 1
        if saved <= self._saved:
            return None
        self._saved = saved
        ready = [effect for token, effect in self._waiting if token <= saved]
        self._waiting = [(token, effect) for token, effect in self._waiting if token > saved]
        for effect in ready:
            self._send_message_or_response(effect)
        return Saved(saved)

    # ── out ──────────────────────────────────────────────────────────────────────────────────

    def _queue_effect(self, effect: Effect) -> None:
        out = self._out
        match effect:
            case Send(_, data) if not isinstance(data, bytes):
                raise self._build_usage_error("a message must be bytes", data)
            case Send() | Response():
                if effect.durable and self._saved < self._last_write:
                    self._waiting.append((self._last_write, effect))
                else:
                    self._send_message_or_response(effect)
            case Timer(name, after):
                key = effects.TimerKey("node", 0, name)
                out.set_timer(key, max(0, int(after)) * MILLISECOND)
            case Save(records, replace, file):
                self._check_records(records)
                mode = effects.WriteMode.REPLACE if replace else effects.WriteMode.APPEND
                self._last_write = out.write(file, mode, tuple(records))
                self._files.setdefault(file, []).append(self._last_write)
            case NotLeader(id, leader):
                out.reply(id, Redirect(leader))
            case _:
                raise self._build_usage_error("step() must return a list of lab effects", effect)

    def _check_records(self, records: object) -> None:
        if isinstance(records, bytes | str) or not isinstance(records, Collection):
            rule = "Save takes a tuple of records, as in Save((data,))"
            raise self._build_usage_error(rule, records)
        for record in records:
            if not isinstance(record, bytes):
                raise self._build_usage_error("records must be bytes", record)

    def _send_message_or_response(self, effect: Send | Response) -> None:
        if isinstance(effect, Send):
            self._out.send_frame(effect.to, effect.data, self._channel)
        else:
            self.response_count += 1
            self._out.reply(effect.id, Done(effect.output))

    def _build_usage_error(self, rule: str, found: object) -> InvalidSpec:
        return LabError(f"{self.name}: {rule}, not {found!r:.200}")


class NodeBooter:
    """A factory that the simulator calls to start or restart a cluster member during a test run."""

    def __init__(self, make: MakeNode, plan: Plan, transport: str) -> None:
        self._make = make
        self._channel = _CHANNELS[transport]
        self._plan = plan

    def boot(
        self, config: NodeConfig, disk: Mapping[str, bytes], entropy: Entropy, now: Now
    ) -> tuple[Adapter, list[effects.Effect]]:
        """Create a node from its disk contents; return it and the effects of its `Start` input."""
        files = {name: recover(contents, name).records for name, contents in disk.items()}
        plan = self._plan
        seed = entropy.fork("node").integer(0, (1 << 64) - 1)
        setup = Setup(config.name, plan.names, files, Random(seed), plan.max_election_timeout, seed)
        out = effects.Outbox(codec.encode, now)
        adapter = Adapter(setup, self._channel, out)
        try:
            adapter.node = self._make(setup)
        except (Exception, SystemExit) as error:
            raise exception_to_violation(config.name, error) from error
        adapter.deliver_input(Start())
        return adapter, out.drain()


def exception_to_violation(member: str, error: BaseException) -> InvariantViolated:
    """Convert an exception raised by a node's code into an invariant violation."""
    if isinstance(error, InvariantViolated):
        return InvariantViolated(error.invariant, f"{member}: {error.message}", cause=error.cause)
    message = f"{member}: {describe_exception(error)}"
    return InvariantViolated(NO_EXCEPTION, message, cause=classify_exception(error))
