"""Linearizability checker for histories of client operations on key-value registers.

The checker accepts the history of any store, not only histories that simswarm recorded. Call
`check` with a list of `Operation` objects, or run `python -m simswarm.check.history FILE`.

Suggested reading order: `model` (operations and their effect on a register), `partition` (splits a
history by key), `search` (searches for a valid order), `window` (finds the shortest failing part),
`checking` (the verdict for a complete history), `reading` (parses NDJSON) and `picture` (formats a
failure as text).
"""

from simswarm.check.history.checking import Verdict, check
from simswarm.check.history.model import Operation, Register

__all__ = ["Operation", "Register", "Verdict", "check"]
