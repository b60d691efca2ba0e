"""The random settings of one run. Small limits make rare states common."""

from __future__ import annotations

from random import Random

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import RaftConfig


class Settings(Value, frozen=True):
    """The configuration of the members, and the behavior of their environment."""

    raft: RaftConfig
    """The configuration of every member, apart from its id."""
    reorder_rate: float = 0
    """The probability that the next message or write is a random one, and not the oldest."""
    interrupt_rate: float = 0
    """The probability that an event occurs before the group has processed the previous event."""
    snapshot_rate: float = 0
    """The probability that a member takes a snapshot when it has applied entries."""


def draw_settings(random: Random) -> Settings:
    """Draw the settings of a run."""
    return Settings(
        raft=_draw_raft_config(random),
        reorder_rate=random.choice((0, 0, 0.2, 1)),
        interrupt_rate=random.choice((0.2, 0.5, 0.8)),
        snapshot_rate=random.choice((0, 0, 0.3, 1)),
    )


def _draw_raft_config(random: Random) -> RaftConfig:
    size = random.choice((1, 2, 3, 3, 3, 3, 4, 5))
    check_quorum = random.choice((True, True, False))
    election_ticks = random.choice((3, 4, 5))
    return RaftConfig(
        id=1,
        members=tuple(range(1, size + 1)),
        dynamic=random.random() < 0.97,
        election_ticks=election_ticks,
        heartbeat_ticks=random.choice((1, 2)) if election_ticks == 5 else 1,
        snapshot_ticks=3,
        check_quorum=check_quorum,
        pre_vote=random.random() < (0.5 if check_quorum else 0.85),
        lease_reads=check_quorum and random.random() < 0.25,
        max_message_bytes=random.choice((1, 8, 999)),
        max_inflight=random.choice((1, 2, 99)),
        max_uncommitted_bytes=random.choice((0, 0, 12, 99)),
        max_apply_bytes=random.choice((0, 0, 1, 8)),
    )
