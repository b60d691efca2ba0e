"""Hold back messages and replies until a write is durable (persist before send).

An effect with `after=token` waits until that write is durable, and later effects on the same stream
(or for the same call) wait behind it. A crash drops everything with this object.

Invariants:
    I1. Effects of one stream leave in the order in which the node requested them.
    I2. An effect that waits for a failed write never leaves; the ones behind it do.

Not here: making writes durable (`disk.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Reply, Send, Token


class WriteBarrier:
    """The effects held back since the node's last boot."""

    def __init__(self) -> None:
        self._pending: dict[Token, None] = {}
        self.held: list[Send | Reply] = []
        """The waiting effects in their order; read-only for others."""

    def writing(self, token: Token) -> None:
        """Note that a write has begun."""
        self._pending[token] = None

    def holds(self, effect: Send | Reply) -> bool:
        """True if an effect must wait; it is then kept until `release` returns it."""
        if effect.after not in self._pending:
            if not self.held:
                return False
            flow = _flow(effect)
            if all(_flow(held) != flow for held in self.held):
                return False
        self.held.append(effect)
        return True

    def release(self, token: Token, *, failed: bool) -> list[Send | Reply]:
        """Return the effects that may leave after a write has ended, in order."""
        self._pending.pop(token, None)
        free: list[Send | Reply] = []
        kept: list[Send | Reply] = []
        blocked: dict[tuple[str | int, int], None] = {}
        for effect in self.held:
            if failed and effect.after == token:
                continue
            flow = _flow(effect)
            if effect.after in self._pending or flow in blocked:
                blocked[flow] = None
                kept.append(effect)
            else:
                free.append(effect)
        self.held = kept
        return free


def _flow(effect: Send | Reply) -> tuple[str | int, int]:
    """Return the stream or call on which effects must keep their order."""
    if type(effect) is Send:
        return effect.target, effect.channel
    assert type(effect) is Reply
    return effect.call, -1
