"""Inputs that a scenario doesn't state, and for which simswarm has chosen a value."""

from __future__ import annotations

from simswarm.swarm.base.values import Value


class Guess(Value, frozen=True):
    """A value that the user should confirm or correct."""

    key: str
    """The path that sets it, as `--set` takes it: `applications.web.calls`."""
    value: str
    """The value as it would be written there: `[db]`."""
    reason: str = ""
    """The evidence for it, if there is any: `DB_HOST=db`."""
