"""The cases in which a correct Raft would violate a law, each with its reason.

An exemption can hide a bug, so investigate an alarm before you add one. For each function,
`test_raft_search_exemptions.py` has a run that fails without it. Raft's README lists the stalls.
"""

from __future__ import annotations

from simswarm.swarm.raft import Membership, RaftConfig
from tests.swarm.raft.search.history import History
from tests.swarm.raft.search.host import Host, Read
from tests.swarm.raft.search.settings import Settings


def forget_unwritten_terms(history: History, crashed: Host) -> None:
    """Forget the terms that a member led, but didn't store before it crashed.

    A sole voter wins before its term is durable. It sends nothing until then, so it may use the
    term again, for other entries.
    """
    for term, election in list(history.elections.items()):
        if election.leader == crashed.id and term > crashed.disk.hard_state.term:
            del history.elections[term]
            history.entries.pop(term, None)


def is_read_losable(read: Read) -> bool:
    """Return True if a read may never end, because Raft doesn't resend a forwarded request."""
    return read.is_forwarded


def is_pause_unsafe(config: RaftConfig) -> bool:
    """Return True if all members must tick together, because leases assume bounded clock drift."""
    return config.lease_reads


def get_stale_membership(history: History, candidate: Host) -> Membership | None:
    """Return an outdated configuration in which the best candidate needs a quorum, too.

    A commit index is stored only with the next write. After a crash or a lost message, the
    candidate may therefore wait for the vote of a member whose removal is committed.
    """
    membership = candidate.raft.membership
    return None if membership == history.membership else membership


def is_leader_outdated(history: History, leader: Host) -> bool:
    """Return True if a leader stays in an outdated configuration until that has a quorum, too.

    A member that has lost its commit index can be elected in the previous configuration. Followers
    don't report their commit index, and without CheckQuorum the leader never steps down.
    """
    return leader.raft.membership != history.membership and not leader.raft.config.check_quorum


def is_candidate_ignored(candidate: Host, ahead: Host) -> bool:
    """Return True if a candidate can reach another member's term only by repeated elections.

    A vote request of an old term gets no response, and a member that has missed the candidate's
    addition sends it no request of its own.
    """
    return (
        candidate.raft.term < ahead.raft.term
        and not ahead.is_leader
        and candidate.id not in ahead.raft.voter_peers
    )


def is_leader_ignored(leader: Host, ahead: Host) -> bool:
    """Return True if a leader never receives the higher term of another member.

    Without CheckQuorum and pre-vote, an append of an old term gets no response. Only a vote request
    then carries the term to the leader, and only voters exchange those.
    """
    raft = ahead.raft
    return (
        leader.raft.term < raft.term
        and not ahead.is_leader
        and not (raft.config.check_quorum or raft.config.pre_vote)
        and not (raft.is_voter and leader.id in raft.voter_peers)
    )


def count_unstable_ticks(config: RaftConfig) -> int:
    """Return the ticks in which a group that has just come to rest may still leave that state.

    A timer that ran during a fault may expire up to the next heartbeat: an election timeout, the
    quorum check, or a learner's round of catching up.
    """
    return config.heartbeat_ticks


def count_resends(settings: Settings) -> int:
    """Return the further deliveries that a member may need to catch up if messages are reordered.

    An append that arrives early is rejected, and the leader then resends its whole window. That can
    happen for almost every message in the window.
    """
    return settings.raft.max_inflight**2 if settings.reorder_rate else 0
