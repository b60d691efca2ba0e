"""Rules that planted bugs of elections break (group E)."""

from __future__ import annotations

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import Now
from simswarm.swarm.raft import HardState
from simswarm.swarm.raft.messages import (
    LeaderHeartbeat,
    PreVote,
    PreVoteReply,
    RequestVote,
    RequestVoteReply,
)
from simswarm.swarm.raftmember.wal import WriteAheadLog, read
from simswarm.swarm.wire import codec
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import deliver, drain, member


def list_grants(messages):
    return [bool(m.granted) for m in messages if isinstance(m, RequestVoteReply | PreVoteReply)]


def create_candidate():
    node = member(1, (1, 2, 3))
    node.campaign()
    drain(node)
    return node


@rule("E02")
def is_vote_stored_atomically_with_term():
    out = Outbox(codec.encode, Now(0, 0))
    wal = WriteAheadLog(out)
    wal.append((), HardState(1, 1, 0))
    first = out.drain()[0]
    wal.on_write_completed(first.token)
    wal.append((), HardState(2, 3, 0))
    records = [*first.records, *(r for write in out.drain() for r in write.records)]
    states = [
        read({first.file: frame_file(tuple(records[: 2 + cut]))}).hard_state
        for cut in range(len(records) - 1)
    ]
    return all(state in (HardState(1, 1, 0), HardState(2, 3, 0)) for state in states)


@rule("E31")
def is_pre_vote_rejected_under_live_leader():
    node = member(pre_vote=True)
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    return list_grants(deliver(node, PreVote(2, 3, 1, 9, 1))) == [False]


@rule("E32")
def is_election_timer_kept_on_rejection():
    node = member(terms=(1, 1))
    node.tick()
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    return node.raft.election_elapsed == 1
