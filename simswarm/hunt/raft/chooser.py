"""Chooses random targets, start times and durations for the faults of a Raft fuzzing run.

Faults are built in `fault_generators.py`, and their kinds are selected in `draw.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from simswarm.hunt.raft.plan import CRASH_EVENTS, LEADER, MESSAGES, Loses, Plan

T = TypeVar("T")
Draw = Callable[[int, int], int]
"""A function that draws an integer from an inclusive range."""
STATE_MESSAGES = (
    "AppendEntries",
    "AppendEntriesReply",
    "SnapshotChunk",
    "SnapshotChunk",
    "RequestVote",
)
"""The message types that faults target most often, because they carry most of Raft's state."""
START_TIMES = 32
"""Number of different times at which a fault may begin."""


class PlanChooser:
    """Draws random parameters for a plan's faults: times in milliseconds, and member names."""

    def __init__(self, draw: Draw, plan: Plan) -> None:
        self._draw = draw
        self.plan = plan
        self.names = plan.names
        self.election_timeout = plan.max_election_timeout

    def draw_integer(self, low: int, high: int) -> int:
        """Draw a random integer from `low` to `high`, inclusive."""
        return low if low == high else self._draw(low, high)

    def pick(self, *options: T) -> T:
        """Return a randomly chosen option."""
        return options[self.draw_integer(0, len(options) - 1)]

    def flip_coin(self) -> bool:
        """Return True with a probability of one half."""
        return bool(self.draw_integer(0, 1))

    def draw_start_time(self) -> int:
        """Draw a random start time within the fault injection phase, in milliseconds."""
        return self.plan.fault_phase * self.draw_integer(0, START_TIMES - 1) // START_TIMES

    def draw_early_fault_time(self) -> int:
        """Draw a time in the first half of the fault phase, for faults with several steps."""
        return self.draw_start_time() // 2

    def draw_duration(self) -> int:
        """Draw a random fault duration in milliseconds: 0.25 to 4 maximum election timeouts."""
        return max(10, self.election_timeout * self.draw_integer(1, 16) // 4 // 10 * 10)

    def draw_downtime(self) -> int:
        """Draw the time in milliseconds until a crashed member restarts.

        The downtime is often so short that the member restarts in the same term.
        """
        return self.pick(
            10, 50, self.election_timeout // 2, self.election_timeout, 3 * self.election_timeout
        )

    def draw_target(self) -> str:
        """Draw a fault's target: a member's name or, half of the time, the placeholder `leader`."""
        index = self.draw_integer(0, 2 * len(self.names) - 1)
        return self.names[index] if index < len(self.names) else LEADER

    def draw_member(self) -> str:
        """Return the name of a random initial member of the Raft group."""
        return self.pick(*self.names)

    def draw_machine(self) -> str:
        """Return the name of a random machine: an initial member or a standby machine."""
        return self.pick(*self.plan.machines)

    def draw_message_type(self) -> str:
        """Draw a random Raft message type, among those that the plan's settings enable."""
        plan = self.plan
        is_sent = {
            "Read": plan.reads != "log",
            "Snapshot": plan.snapshot_every > 0,
            "PreVote": plan.pre_vote or plan.toggle_pre_vote,
        }
        unsent = tuple(beginning for beginning, sent in is_sent.items() if not sent)
        kinds = [kind for kind in (*MESSAGES, *STATE_MESSAGES) if not kind.startswith(unsent)]
        return self.pick(*kinds)

    def draw_crash_event(self) -> str:
        """Draw a random Raft event that triggers a crash, such as the start of a snapshot.

        `effect` (after a number of messages and writes) is left out: it has a generator of its own.
        """
        snapshots = ("snapshot", "stored")  # listed again below, so that they are twice as likely
        excluded = ["effect", *(() if self.plan.snapshot_every else snapshots)]
        excluded += () if self.plan.spares else ("config",)
        return self.pick(*(event for event in (*CRASH_EVENTS, *snapshots) if event not in excluded))

    def draw_data_loss(self) -> Loses:
        """Draw the data loss of a crash: `unsynced` (writes not yet synced) or `nothing`."""
        return "unsynced" if self.draw_integer(0, 2) else "nothing"
