"""Runs a user's node in the simulator: translates inputs and effects.

    base.effects.Input ──> lab.Input ──> node.step ──> lab.Effect ──> base.effects.Effect

Invariants:
    I1. An exception that a node raises is reported as its violation, with file and line.
    I2. A `durable` message or answer waits for all earlier writes, in any file.

Not here: the types of inputs and effects (`vocabulary.py`), their execution (`sim/driver.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from random import Random

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.hunt.raft.kv_state_machine import Done, Redirect, entry_data
from simswarm.hunt.raft.plan import Plan
from simswarm.lab.hosting import NotSimulated
from simswarm.lab.tracebacks import describe_exception
from simswarm.lab.vocabulary import (
    Answer,
    Effect,
    Input,
    MakeNode,
    Message,
    Node,
    NotLeader,
    PeerLost,
    Request,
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
    """One member: it gives a user's node the interface that the simulator expects."""

    node: Node

    def __init__(self, setup: Setup, channel: effects.Channel, out: effects.Outbox) -> None:
        self.name = setup.name
        self._channel = channel
        self._out = out
        self._last = 0
        """The newest write, of any file."""
        self._files: dict[str, list[effects.Token]] = {}
        """Writes that have not ended, by file."""
        self._saved = 0
        """All writes up to this one have ended."""
        self._waiting: list[tuple[effects.Token, Send | Answer]] = []
        """Effects that wait for a write to be durable."""
        self.answered = 0
        """Number of commands answered since the last boot."""
        self.last_view: View | None = None
        """The last view that the node has shown."""

    def step(self, given: effects.Input, now: Now) -> list[effects.Effect]:
        """React to one input."""
        self._out.now = now
        translated = self._translated(given)
        if translated is not None:
            self.give(translated)
        return self._out.drain()

    def give(self, given: Input) -> None:
        """Give one input to the node, and request its effects."""
        try:
            requested = self.node.step(given, self._out.now.mono // MILLISECOND)
        except NotSimulated:
            raise
        except (Exception, SystemExit) as error:
            raise failed(self.name, error) from error
        if not isinstance(requested or (), Iterable):
            raise self._misuse("step returns a list of lab's effects", requested)
        for effect in requested or ():
            self._request(effect)

    def view(self) -> View | None:
        """Return the node's `view()`, if it has one."""
        make_view = getattr(self.node, "view", None)
        if make_view is None:
            return None
        try:
            view: object = make_view()
        except (Exception, SystemExit) as error:
            raise failed(self.name, error) from error
        if view is not None and not isinstance(view, View):
            raise self._misuse("view returns a lab.View", view)
        self.last_view = view or self.last_view
        return view

    # ── in ───────────────────────────────────────────────────────────────────────────────────

    def _translated(self, given: effects.Input) -> Input | None:
        match given:
            case effects.Deliver():
                return Message(given.source, given.frame)
            case effects.PeerLost(peer):
                return PeerLost(peer)
            case effects.TimerFired(key):
                return Timeout(key.name)
            case effects.Written():
                return self._on_written(given)
            case effects.Call(id, _, frame):
                return Request(id, entry_data(frame))
            case effects.Shutdown():
                self._out.halt("asked to stop")
                return Stop()
            case _:
                return None

    def _on_written(self, given: effects.Written) -> Saved | None:
        if given.error is not None:
            # what the disk holds is unknown from now on
            self._out.halt(given.error)
            return None
        for tokens in self._files.values():
            if given.token in tokens:
                tokens.remove(given.token)
        waiting = [tokens[0] for tokens in self._files.values() if tokens]
        saved = min(waiting, default=self._last + 1) - 1
        if saved <= self._saved:
            return None
        self._saved = saved
        ready = [effect for token, effect in self._waiting if token <= saved]
        self._waiting = [(token, effect) for token, effect in self._waiting if token > saved]
        for effect in ready:
            self._send(effect)
        return Saved(saved)

    # ── out ──────────────────────────────────────────────────────────────────────────────────

    def _request(self, effect: Effect) -> None:
        out = self._out
        match effect:
            case Send(_, data) if not isinstance(data, bytes):
                raise self._misuse("a message is bytes", data)
            case Send() | Answer():
                if effect.durable and self._saved < self._last:
                    self._waiting.append((self._last, effect))
                else:
                    self._send(effect)
            case Timer(name, after):
                key = effects.TimerKey("node", 0, name)
                out.set_timer(key, max(0, int(after)) * MILLISECOND)
            case Save(records, replace, file):
                if not all(isinstance(record, bytes) for record in records):
                    raise self._misuse("records are bytes", records)
                mode = effects.WriteMode.REPLACE if replace else effects.WriteMode.APPEND
                self._last = out.write(file, mode, tuple(records))
                self._files.setdefault(file, []).append(self._last)
            case NotLeader(id, leader):
                out.reply(id, Redirect(leader))
            case _:
                raise self._misuse("step returns a list of lab's effects", effect)

    def _send(self, effect: Send | Answer) -> None:
        if isinstance(effect, Send):
            self._out.send_frame(effect.to, effect.data, self._channel)
        else:
            self.answered += 1
            self._out.reply(effect.id, Done(effect.output))

    def _misuse(self, rule: str, found: object) -> InvalidSpec:
        return InvalidSpec(f"lab: {self.name}: {rule}, not {found!r:.200}")


class NodeBooter:
    """Boots the members of one plan for the simulator."""

    def __init__(self, make: MakeNode, plan: Plan, transport: str) -> None:
        self._make = make
        self._channel = _CHANNELS[transport]
        self._plan = plan

    def boot(
        self, config: NodeConfig, disk: Mapping[str, bytes], entropy: Entropy, now: Now
    ) -> tuple[Adapter, list[effects.Effect]]:
        """Create a member from its disk, and return it with the effects of its first input."""
        files = {name: recover(contents, name).records for name, contents in disk.items()}
        plan, seed = self._plan, entropy.fork("node").integer(0, (1 << 64) - 1)
        setup = Setup(config.name, plan.names, files, Random(seed), plan.max_election_timeout, seed)
        out = effects.Outbox(codec.encode, now)
        adapter = Adapter(setup, self._channel, out)
        try:
            adapter.node = self._make(setup)
        except (Exception, SystemExit) as error:
            raise failed(config.name, error) from error
        adapter.give(Start())
        return adapter, out.drain()


def failed(member: str, error: BaseException) -> InvariantViolated:
    """Return the violation that an exception in a node's code stands for."""
    if isinstance(error, InvariantViolated):
        return InvariantViolated(error.invariant, f"{member}: {error.message}")
    return InvariantViolated(NO_EXCEPTION, f"{member}: {describe_exception(error)}")
