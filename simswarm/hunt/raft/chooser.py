"""Draws the targets, times and durations of the faults in one plan.

The simplest choice is the harmless one: early, short, the first member.

Not here: the faults (`fault_generators.py`), the choice of their kinds (`draw.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from simswarm.hunt.raft.plan import CRASH_EVENTS, LEADER, MESSAGES, Loses, Plan

T = TypeVar("T")
Draw = Callable[[int, int], int]
"""Draws an integer from the first number to the second; the first is the simplest."""
STATE_MESSAGES = (
    "AppendEntries",
    "AppendEntriesReply",
    "SnapshotChunk",
    "SnapshotChunk",
    "RequestVote",
)
"""Messages that are lost or repeated more often than others: they carry most of the state."""
START_TIMES = 32
"""Number of different times at which a fault may begin."""


class PlanChooser:
    """Draws times in milliseconds, and names of members."""

    def __init__(self, draw: Draw, plan: Plan) -> None:
        self._draw = draw
        self.plan = plan
        self.names = plan.names
        self.election_timeout = plan.max_election_timeout

    def number(self, low: int, high: int) -> int:
        """Draw an integer from `low` to `high`; `low` is the simplest."""
        return low if low == high else self._draw(low, high)

    def pick(self, *options: T) -> T:
        """Draw one of the options; the first is the simplest."""
        return options[self.number(0, len(options) - 1)]

    def yes(self) -> bool:
        """Return True with a probability of one half."""
        return bool(self.number(0, 1))

    def at(self) -> int:
        """Draw a time before the recovery begins."""
        return self.plan.fault_phase * self.number(0, START_TIMES - 1) // START_TIMES

    def early(self) -> int:
        """Draw a time in the first half of that period, for faults with several steps."""
        return self.at() // 2

    def span(self) -> int:
        """Draw a duration of a quarter to four election timeouts."""
        return max(10, self.election_timeout * self.number(1, 16) // 4 // 10 * 10)

    def downtime(self) -> int:
        """Draw a downtime; it is often short enough to return in the same term."""
        return self.pick(
            10, 50, self.election_timeout // 2, self.election_timeout, 3 * self.election_timeout
        )

    def node(self) -> str:
        """Draw a target: a member, or in half of the cases the leader."""
        which = self.number(0, 2 * len(self.names) - 1)
        return self.names[which] if which < len(self.names) else LEADER

    def member(self) -> str:
        """Draw a member."""
        return self.pick(*self.names)

    def machine(self) -> str:
        """Draw a machine, which may not be a member at the beginning."""
        return self.pick(*self.plan.machines)

    def message(self) -> str:
        """Draw a type of message that members of this plan send."""
        plan = self.plan
        is_sent = {
            "Read": plan.reads != "log",
            "Snapshot": plan.snapshot_every > 0,
            "PreVote": plan.pre_vote or plan.toggle_pre_vote,
        }
        unsent = tuple(beginning for beginning, sent in is_sent.items() if not sent)
        kinds = [kind for kind in (*MESSAGES, *STATE_MESSAGES) if not kind.startswith(unsent)]
        return self.pick(*kinds)

    def crash_event(self) -> str:
        """Draw an event at which a member crashes, such as a snapshot being begun or stored.

        `effect` (after a number of messages and writes) is left out: it has a generator of its own.
        """
        snapshots = ("snapshot", "stored")  # listed again below, so that they are twice as likely
        excluded = ["effect", *(() if self.plan.snapshot_every else snapshots)]
        excluded += () if self.plan.spares else ("config",)
        return self.pick(*(event for event in (*CRASH_EVENTS, *snapshots) if event not in excluded))

    def lose(self) -> Loses:
        """Draw the data that a crash loses."""
        return "unsynced" if self.number(0, 2) else "nothing"
