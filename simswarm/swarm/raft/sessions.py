"""Client sessions for the state machine, which deduplicate retried commands.

    entry: open                  open(index, stamp)          the session's id: the entry's index
    entry: (session, n, command) check(session, n, stamp)  ─┬─> FRESH     apply it and record(reply)
                                                           ├─> REPEATED  return the cached reply
                                                           └─> EXPIRED, STALE  an error, not applied

A client numbers its commands 1, 2, 3 … and has one in flight at a time; it retries a command with
the same number until it gets a reply. Time comes from the leaders' timestamps on entries, never
from a member's own clock, so all members expire the same sessions at the same entry.

Invariants:
    I1. The table depends only on the applied entries, so it belongs in every snapshot.
    I2. Its clock never goes back, even if a new leader's clock is behind.
    I3. A command of a session that has ended is refused, never applied again.

Source: THESIS 6.3.

Clients and the meaning of commands are left to the application.
"""

from __future__ import annotations

from enum import IntEnum

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import Index


class Verdict(IntEnum):
    """The result of checking a client's command against its session."""

    FRESH = 0
    """A new command: apply it and record its reply."""
    REPEATED = 1
    """A duplicate of the last applied command: return the recorded reply."""
    EXPIRED = 2
    """The session doesn't exist (any more): it is unknown whether the command was applied."""
    STALE = 3
    """An outdated command: the client has already sent a later command."""


class Session(Value, frozen=True):
    """A client's last command and its reply."""

    id: Index
    used: int
    """The timestamp of the last entry that used the session."""
    number: int = 0
    reply: bytes = b""


class SessionSnapshot(Value, frozen=True):
    """The serializable content of a `SessionTable`."""

    clock: int
    sessions: tuple[Session, ...]
    """The least recently used session comes first."""


class SessionTable:
    """The sessions of all clients."""

    def __init__(self, lifetime: int, limit: int) -> None:
        """Create an empty table.

        A session expires when it is unused for longer than `lifetime` (in the unit of the stamps),
        or when `limit` others were used more recently.
        """
        assert lifetime > 0
        assert limit > 0
        self._lifetime = lifetime
        self._limit = limit
        self._clock = 0
        # In the order of their last use.
        self._sessions: dict[Index, Session] = {}

    def open(self, index: Index, stamp: int) -> Index:
        """Open a client session, and return its id, which is the log index `index`."""
        self._expire_sessions(stamp)
        while len(self._sessions) >= self._limit:
            self._drop_oldest_session()
        self._sessions[index] = Session(index, self._clock)
        return index

    def check(self, session: Index, number: int, stamp: int) -> tuple[Verdict, bytes]:
        """Classify a client's command as new, duplicate, stale or from an expired session.

        Return the verdict, and the recorded reply if the command was already applied.
        """
        self._expire_sessions(stamp)
        known = self._sessions.pop(session, None)
        if known is None:
            return Verdict.EXPIRED, b""
        self._sessions[session] = Session(session, self._clock, known.number, known.reply)
        if number > known.number:
            return Verdict.FRESH, b""
        if number == known.number:
            return Verdict.REPEATED, known.reply
        return Verdict.STALE, b""

    def record(self, session: Index, number: int, reply: bytes) -> None:
        """Record the reply of a new command that was applied."""
        known = self._sessions[session]
        assert number > known.number
        self._sessions[session] = Session(session, known.used, number, reply)

    def snapshot(self) -> SessionSnapshot:
        """Return the current table, for a snapshot."""
        return SessionSnapshot(self._clock, tuple(self._sessions.values()))

    def load(self, snapshot: SessionSnapshot) -> None:
        """Replace the table by that of a snapshot."""
        self._clock = snapshot.clock
        self._sessions = {session.id: session for session in snapshot.sessions}

    def _expire_sessions(self, stamp: int) -> None:
        self._clock = max(self._clock, stamp)
        while self._sessions:
            oldest = next(iter(self._sessions.values()))
            if self._clock - oldest.used <= self._lifetime:
                return
            self._drop_oldest_session()

    def _drop_oldest_session(self) -> None:
        del self._sessions[next(iter(self._sessions))]
