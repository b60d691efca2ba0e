"""Hold back messages and replies until a write is durable (persist before send).

An effect with `after=token` waits until that write is durable, and later effects on the same stream
(or for the same call) wait behind it. A crash drops everything with this object.

Invariants:
    I1. Effects of one stream leave in the order in which the node requested them.
    I2. An effect that waits for a failed write never leaves; the ones behind it do.

The writes themselves are performed in `disk.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Reply, Send, Token


class WriteBarrier:
    """Holds back a node's messages and replies until the writes they depend on are durable."""

    def __init__(self) -> None:
        self._pending: dict[Token, None] = {}
        self.held: list[Send | Reply] = []
        """The waiting effects in their order; read-only for others."""

    def on_write_started(self, token: Token) -> None:
        """Register a disk write as pending, so that messages that depend on it are held back."""
        self._pending[token] = None

    def hold_if_blocked(self, effect: Send | Reply) -> bool:
        """Queue a message or reply if it must wait for a disk write; return True if queued."""
        if effect.after not in self._pending:
            if not self.held:
                return False
            flow = _get_ordering_key(effect)
            if all(_get_ordering_key(held) != flow for held in self.held):
                return False
        self.held.append(effect)
        return True

    def release(self, token: Token, *, failed: bool) -> list[Send | Reply]:
        """Return, in order, the held effects that can be sent now that a write has completed."""
        self._pending.pop(token, None)
        released: list[Send | Reply] = []
        still_held: list[Send | Reply] = []
        blocked: dict[tuple[str | int, int], None] = {}
        for effect in self.held:
            if failed and effect.after == token:
                continue
            flow = _get_ordering_key(effect)
            if effect.after in self._pending or flow in blocked:
                blocked[flow] = None
                still_held.append(effect)
            else:
                released.append(effect)
        self.held = still_held
        return released


def _get_ordering_key(effect: Send | Reply) -> tuple[str | int, int]:
    """Return the key of the stream or call within which messages must stay in order."""
    if type(effect) is Send:
        return effect.target, effect.channel
    assert type(effect) is Reply
    return effect.call, -1
