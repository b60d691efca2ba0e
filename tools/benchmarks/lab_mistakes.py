"""Typical student mistakes in Raft, each defined as a text replacement in `lab_raft.py`."""

from __future__ import annotations

from pathlib import Path
from typing import Any, NamedTuple

SOURCE = Path(__file__).with_name("lab_raft.py").read_text()


class Mistake(NamedTuple):
    function: str
    right: str
    wrong: str
    members: int = 3
    """The group size that exposes the mistake."""


_RESTART = "        self.restart_election_timer()\n"
_LEADER_RETURNS = '        if self.role == "leader":\n            return\n'
MISTAKES = {
    "a group of one elects no leader": Mistake(
        "on_election_timeout",
        'self.send(self.name, "vote", granted=True)',
        "self.votes[self.name] = True",
        members=1,
    ),
    "a group of one commits nothing": Mistake(
        "on_append_reply",
        "self.advance_commit()",
        "if source != self.name:\n                self.advance_commit()",
        members=1,
    ),
    "a vote outlives its term": Mistake("enter_newer_term", 'self.voted_for = ""', "pass"),
    "a leader's election timer stops": Mistake(
        "on_election_timeout", _RESTART + _LEADER_RETURNS, _LEADER_RETURNS + _RESTART
    ),
    "an old reply lowers match": Mistake(
        "on_append_reply", "match[source] = max(self.match[source], ", "match[source] = ("
    ),
    "an index beyond the log": Mistake("on_append", "prev <= len(self.log) and ", ""),
    "an old append cuts the log": Mistake("on_append", "self.log[prev:last]", "self.log[prev:]"),
    "a follower lowers its commit index": Mistake("on_append", "max(self.commit, min(", "(min("),
    "a client gets another entry's output": Mistake(
        "apply_and_answer", "if proposed_in == term:", "if proposed_in:"
    ),
    "a leader counts itself before its disk": Mistake(
        "on_client_request",
        'self.send(self.name, "append_reply", ok=True, index=len(self.log))',
        "self.match[self.name] = len(self.log)",
    ),
    "an old vote counts": Mistake(
        "on_vote", '"candidate" and message["term"] == self.term', '"candidate"'
    ),
    "index and term are compared separately": Mistake(
        "on_request_vote",
        "(term, index) >= (self.term_at(last), last)",
        "term >= self.term_at(last) and index >= last",
    ),
    "a vote is not read from the disk": Mistake("__init__", 'record["vote"]', '""'),
    "old entries are committed by counting": Mistake(
        "advance_commit", "self.term_at(index) == self.term", "index > self.commit"
    ),
}


def source_with(mistake: str) -> str:
    """Return the Raft's source with one of `MISTAKES`."""
    _, right, wrong, _ = MISTAKES[mistake]
    assert SOURCE.count(right) == 1, f"{right!r} must be in the source once"
    return SOURCE.replace(right, wrong)


def raft_with(mistake: str) -> type:
    """Return the Raft's class with one of `MISTAKES`."""
    names: dict[str, Any] = {}
    exec(compile(source_with(mistake), "myraft.py", "exec"), names)
    return names["MyRaft"]
