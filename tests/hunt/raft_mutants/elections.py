"""Planted bugs in Raft's leader election: voting, timers and leader stability (group E).

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug.
`equivalent` explains why a bug can't be detected. PAPER is the Raft paper, THESIS is Ongaro's
dissertation.

Source: the report linked from each bug; PAPER 5.2, 5.4.1; THESIS 3.4, 3.6, 9.6.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.hunt.mutants.examples import UNSAFE_VOTES, WRONG_LEADERS, WRONG_MAJORITY
from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.swarm.raft import Entry, Role, candidate, leader, quorum
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    HardState,
    InstallSnapshot,
    LeaderHeartbeat,
    Membership,
    PreVote,
    PreVoteReply,
    RaftMessage,
    ReadProbe,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
)
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.step import RULES
from simswarm.swarm.raftmember.wal import WriteAheadLog
from tests.hunt.raft_mutants.helpers import set_attributes_after_call

ELECTION_RULES = (
    "members follow the leader they hear",
    "live leaders keep their followers",
    "election timeouts start elections",
    "pre-votes are answered",
)
NO_LEADER_ELECTED = ("a leader is elected", "progress", "members catch up", *ELECTION_RULES)
UNSTABLE_LEADER = (
    "a stable leader",
    "progress",
    "a leader is elected",
    "members catch up",
    *ELECTION_RULES,
)


def _refuse_vote(raft: Raft, message: RequestVote) -> None:
    raft.send_durable(RequestVoteReply(raft.term, raft.id, message.source, False))


@bug(
    "E10",
    "granting a pre-vote restarts the election timeout",
    caught_by=("election timers restart for a reason", *NO_LEADER_ELECTED),
    changes="swarm.raft.candidate.on_pre_vote",
    rule="only a granted vote or a message from the leader resets the timer",
    report="https://github.com/hashicorp/raft/pull/609",
)
def _reset_timer_on_pre_vote(original: Any, raft: Raft, message: PreVote) -> None:
    before = len(raft.messages)
    original(raft, message)
    for out in raft.messages[before:]:
        if isinstance(out.message, PreVoteReply) and out.message.granted:
            raft.election_elapsed = 0


bug(
    "E12",
    "a pre-vote request of a lower term gets no response",
    caught_by=NO_LEADER_ELECTED,
    changes="swarm.raft.step._on_stale_term_message",
    rule="a pre-vote request of a lower term is rejected with the present term",
    report="https://github.com/etcd-io/etcd/issues/8243",
)(lambda original, raft, message: None if isinstance(message, PreVote) else original(raft, message))


@bug(
    "E13",
    "an old leader doesn't learn of a higher term",
    caught_by=("deposed leaders are told", "members catch up", "progress", "a leader is elected"),
    changes="swarm.raft.step._on_stale_term_message",
    rule="with leader stickiness, a member in a higher term must answer the leader",
    report="https://github.com/etcd-io/raft/blob/main/raft.go",
)
def _skip_reply_to_stale_leader(original: Any, raft: Raft, message: RaftMessage) -> None:
    before = len(raft.messages)
    original(raft, message)
    kept = [
        out for out in raft.messages[before:] if not isinstance(out.message, AppendEntriesReply)
    ]
    raft.messages[before:] = kept


bug(
    "E14",
    "followers grant votes although their leader is alive",
    caught_by=(*UNSTABLE_LEADER, "a lease is exclusive"),
    changes="swarm.raft.raft.Raft.in_lease",
    rule="PAPER section 6; THESIS 4.2.3",
    report="https://github.com/etcd-io/etcd/issues/14893",
)(lambda *_: False)


@bug(
    "E16",
    "election timeouts are not random",
    caught_by=NO_LEADER_ELECTED,
    changes="swarm.raft.raft.Raft._reset",
    rule="PAPER 5.2: randomized election timeouts",
    report="https://github.com/rethinkdb/rethinkdb/issues/6038",
)
def _use_constant_election_timeout(original: Any, raft: Raft, term: int) -> None:
    original(raft, term)
    raft.election_timeout = raft.config.election_ticks


@bug(
    "E18",
    "a learner that hasn't yet applied its own promotion refuses to vote",
    caught_by=("deserved votes are granted", *NO_LEADER_ELECTED),
    changes="swarm.raft.follower.on_vote_request, swarm.raft.candidate.on_pre_vote",
    rule="members vote regardless of their view of the membership",
    report="https://github.com/etcd-io/raft/blob/main/testdata/campaign_learner_must_vote.txt",
)
def _refuse_vote_as_learner(original: Any, raft: Raft, message: RequestVote | PreVote) -> None:
    if raft.is_voter:
        original(raft, message)
    elif isinstance(message, RequestVote):
        _refuse_vote(raft, message)
    else:
        raft.send(PreVoteReply(raft.term, raft.id, message.source, False))


bug(
    "E20",
    "a leader starts an election when asked to campaign",
    caught_by=("no impossible state (AssertionError)", *NO_LEADER_ELECTED),
    changes="swarm.raft.rawnode.RawNode.campaign",
    rule="PAPER fig. 2: followers start elections",
    report="https://github.com/databendlabs/openraft/pull/1839",
)(lambda _, node: candidate.campaign(node.raft))


bug(
    "E21",
    "a repeated vote request from the same candidate is refused",
    caught_by=("deserved votes are granted",),
    changes="swarm.raft.follower.on_vote_request",
    rule="PAPER fig. 2: votedFor is null or candidateId",
    report="https://github.com/ktoso/akka-raft/issues/29",
)(lambda original, raft, message: (_refuse_vote if raft.vote else original)(raft, message))


bug(
    "E29",
    "a leader that has lost contact with a majority doesn't step down",
    caught_by=(
        "leaders without a quorum step down",
        "progress",
        "a leader is elected",
        "members catch up",
    ),
    changes="swarm.raft.leader._check_quorum_active",
    rule="THESIS 6.2: CheckQuorum",
    report="https://blog.cloudflare.com/a-byzantine-failure-in-the-real-world/",
)(lambda *_: True)


@patched_bug(
    "E30",
    "a candidate ignores the leader of its term",
    caught_by=UNSTABLE_LEADER,
    changes="raft.step.RULES[CANDIDATE]",
    rule="PAPER 5.2: a candidate steps down on a message from its term's leader",
)
def _ignore_leader_as_candidate(patch: Patch) -> None:
    for kind in (AppendEntries, LeaderHeartbeat, InstallSnapshot, ReadProbe):
        patch.item(RULES[Role.CANDIDATE], kind, lambda *_: None)


bug(
    "E31",
    "pre-votes are granted against a live leader",
    caught_by=UNSTABLE_LEADER,
    changes="swarm.raft.candidate._has_recent_leader_contact",
    rule="THESIS 9.6: no pre-vote within an election timeout of the leader's last message",
)(lambda *_: False)


bug(
    "E32",
    "refusing a vote restarts the election timeout",
    caught_by=("election timers restart for a reason", *NO_LEADER_ELECTED),
    changes="swarm.raft.follower.on_vote_request",
    rule="PAPER fig. 2: granting a vote resets the timer, refusing doesn't",
)(set_attributes_after_call(election_elapsed=0))


@bug(
    "E33",
    "a vote is not cleared when a new term begins",
    caught_by=(
        "a vote lasts for its term",
        "deserved votes are granted",
        *NO_LEADER_ELECTED,
        "no impossible state (AssertionError)",
    ),
    changes="swarm.raft.raft.Raft._reset",
    rule="PAPER fig. 2: a new term begins without a vote",
)
def _keep_vote_in_new_term(original: Any, raft: Raft, term: int) -> None:
    vote = raft.vote
    original(raft, term)
    raft.vote = vote


@bug(
    "E02",
    "vote and term are two writes, the vote first",
    caught_by=UNSAFE_VOTES,
    changes="swarm.raftmember.wal.WriteAheadLog.append",
    rule="term and vote are one record",
    report="https://github.com/hashicorp/raft/issues/661",
)
def _write_vote_and_term_separately(
    original: Any, wal: WriteAheadLog, entries: Sequence[Entry], hard: HardState | None
) -> None:
    before = wal._hard
    if hard is not None and before is not None and hard.term > before.term and hard.vote:
        original(wal, (), HardState(before.term, hard.vote, before.commit))
    original(wal, entries, hard)


bug(
    "E04",
    "stepping down within a term forgets the vote",
    caught_by=("a vote lasts for its term", *UNSAFE_VOTES),
    changes="swarm.raft.raft.Raft.become_follower",
    rule="PAPER 5.2: one vote a term",
    report="https://github.com/ktoso/akka-raft/issues/56",
    rare=True,
)(set_attributes_after_call(vote=0))


@bug(
    "E06",
    "grants of earlier terms are counted",
    caught_by=("outdated messages change nothing", *WRONG_MAJORITY),
    changes="swarm.raft.step._on_stale_term_message",
    rule="PAPER 5.1: stale terms are rejected",
    report="https://github.com/ktoso/akka-raft/issues/45",
)
def _count_votes_from_earlier_terms(original: Any, raft: Raft, message: RaftMessage) -> None:
    if isinstance(message, RequestVoteReply) and raft.role is Role.CANDIDATE:
        candidate.on_vote_reply(raft, message)
    else:
        original(raft, message)


bug(
    "E08",
    "asking for pre-votes clears the vote",
    caught_by=("a vote lasts for its term", *UNSAFE_VOTES),
    changes="swarm.raft.raft.Raft.become_precandidate",
    rule="THESIS 9.6: a pre-vote changes no state",
    report="https://github.com/canonical/raft/issues/196",
    rare=True,
)(set_attributes_after_call(vote=0))


@patched_bug(
    "E09",
    "pre-votes that come late count as votes",
    caught_by=WRONG_MAJORITY,
    changes="raft.step.RULES[CANDIDATE]",
    rule="THESIS 9.6: a pre-vote isn't a vote",
    report="https://github.com/canonical/raft/issues/196",
)
def _count_pre_votes_as_votes(patch: Patch) -> None:
    def mutant(raft: Raft, message: PreVoteReply) -> None:
        if raft.record_vote(message.source, message.granted) is VoteResult.WON:
            leader.start_leadership(raft)

    patch.item(RULES[Role.CANDIDATE], PreVoteReply, mutant)


def _count_all_votes(_: Any, votes: Mapping[int, bool], voters: tuple[int, ...]) -> VoteResult:
    yes = sum(votes.values())
    return quorum.vote_result(yes, min(len(votes) - yes, len(voters)), len(voters))


@bug(
    "E17",
    "learners are asked for votes, and counted",
    caught_by=("candidates ask every voter", *WRONG_MAJORITY),
    changes="swarm.raft.raft.Raft.adopt",
    also={"swarm.raft.quorum._tally_voter_set": _count_all_votes},
    rule="THESIS 4.2.1: non-voting members don't vote",
    report="https://github.com/etcd-io/etcd/pull/10864",
)
def _count_learner_votes(original: Any, raft: Raft, membership: Membership) -> None:
    original(raft, membership)
    raft.voter_peers = raft.peers


bug(
    "E22",
    "every candidate's log is considered up to date",
    caught_by=("only up-to-date logs get votes", *WRONG_LEADERS),
    changes="swarm.raft.log.Log.is_up_to_date",
    rule="PAPER 5.4.1",
    rare=True,
)(lambda *_: True)


@bug(
    "E24",
    "a follower votes twice in one term",
    caught_by=("only free votes are granted", *UNSAFE_VOTES),
    changes="swarm.raft.follower.on_vote_request",
    rule="PAPER 5.2: one vote a term, first come first served",
    rare=True,
)
def _vote_twice_in_one_term(original: Any, raft: Raft, message: RequestVote) -> None:
    if raft.role is Role.FOLLOWER:
        raft.vote = 0
    original(raft, message)


@bug(
    "E25",
    "a candidate that starts another election keeps its term",
    caught_by=("a vote lasts for its term", "candidates ask every voter", *UNSAFE_VOTES),
    changes="swarm.raft.raft.Raft.become_candidate",
    rule="PAPER 5.2: a candidate increments its term",
)
def _campaign_without_incrementing_term(original: Any, raft: Raft) -> None:
    original(raft)
    if raft.term > 1:
        raft.term -= 1


@bug(
    "E26",
    "a candidate requests votes before its own vote is durable",
    caught_by=UNSAFE_VOTES,
    changes="swarm.raft.raft.Raft.send_durable",
    rule="PAPER fig. 2: persistent state before RPCs",
)
def _request_votes_before_own_vote_is_durable(
    original: Any, raft: Raft, message: RaftMessage
) -> None:
    if isinstance(message, RequestVote):
        raft.send(message)
    else:
        original(raft, message)


@bug(
    "E27",
    "a candidate also votes for a rival candidate",
    caught_by=("only free votes are granted", *UNSAFE_VOTES),
    changes="swarm.raft.follower.on_vote_request",
    rule="PAPER 5.2: a candidate votes for itself",
)
def _vote_for_rival_candidate(original: Any, raft: Raft, message: RequestVote) -> None:
    if raft.role is Role.CANDIDATE:
        raft.vote = 0
    original(raft, message)


@bug(
    "E28",
    "refusals count as votes",
    caught_by=WRONG_MAJORITY,
    changes="swarm.raft.candidate.on_vote_reply",
    rule="PAPER 5.2: votes granted",
)
def _count_refusals_as_votes(_: Any, raft: Raft, message: RequestVoteReply) -> None:
    if raft.record_vote(message.source, True) is VoteResult.WON:
        leader.start_leadership(raft)


bug(
    "R07",
    "exactly half of the voters counts as a majority",
    caught_by=WRONG_MAJORITY,
    changes="swarm.raft.quorum.majority",
    rule="PAPER 5.2: more than half",
)(lambda _, voters: max(1, voters // 2))


@bug(
    "E34",
    "the target of a leadership transfer starts with a pre-vote, which the others refuse",
    caught_by=("targets start an election at once", "every voter can lead"),
    changes="swarm.raft.candidate.on_timeout_now",
    rule="THESIS 3.10: the target starts an election at once",
    report="https://github.com/canonical/raft/pull/205",
)
def _pre_vote_on_transfer(original: Any, raft: Raft, message: TimeoutNow) -> None:
    if raft.config.pre_vote:
        candidate.campaign(raft)
    else:
        original(raft, message)
