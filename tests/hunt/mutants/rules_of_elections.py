"""Rules that planted bugs of elections break (group E, R07)."""

from __future__ import annotations

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.base.time import Now
from simswarm.swarm.raft import HardState, Membership, Role, quorum
from simswarm.swarm.raft.messages import (
    AppendEntries,
    LeaderHeartbeat,
    PreVote,
    PreVoteReply,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
)
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raftmember.wal import WriteAheadLog, read
from simswarm.swarm.wire import codec
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import Group, deliver, drain, member, settle


def granted(messages, source=None):
    return [
        bool(m.granted)
        for m in messages
        if isinstance(m, RequestVoteReply | PreVoteReply) and source in (None, m.source)
    ]


def candidate(size=3, **settings):
    node = member(1, tuple(range(1, size + 1)), **settings)
    node.campaign()
    drain(node)
    return node


@rule("E01")
def a_vote_is_stored():
    node = member()
    node.step(RequestVote(1, 2, 1, 0, 0))
    return any(batch.hard_state == HardState(1, 2, 0) for batch in settle(node))


@rule("E02")
def no_prefix_of_the_log_has_a_vote_without_its_term():
    out = Outbox(codec.encode, Now(0, 0))
    wal = WriteAheadLog(out)
    wal.append((), HardState(1, 1, 0))
    first = out.drain()[0]
    wal.on_write_completed(first.token)
    wal.append((), HardState(2, 3, 0))
    records = [*first.records, *(r for write in out.drain() for r in write.records)]
    from simswarm.swarm.base.records import frame_file

    states = [
        read({first.file: frame_file(tuple(records[: 2 + cut]))}).hard_state
        for cut in range(len(records) - 1)
    ]
    return all(state in (HardState(1, 1, 0), HardState(2, 3, 0)) for state in states)


@rule("E04")
def a_vote_outlives_stepping_down():
    node = candidate()
    node.step(LeaderHeartbeat(1, 2, 1, 0))
    return node.raft.vote == 1


@rule("E05")
def one_voter_counts_once():
    node = candidate(5)
    for _ in range(3):
        node.step(RequestVoteReply(1, 2, 1, True))
    return node.raft.role is Role.CANDIDATE


@rule("E06")
def an_old_grant_counts_for_nothing():
    node = candidate(term=3)
    node.step(RequestVoteReply(3, 2, 1, True))
    return node.raft.role is Role.CANDIDATE


@rule("E08")
def asking_first_keeps_the_vote():
    node = member(pre_vote=True)
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    node.campaign()
    return node.raft.vote == 2


@rule("E09")
def a_pre_vote_elects_nobody():
    node = member(1, (1, 2, 3, 4, 5), pre_vote=True)
    node.campaign()
    deliver(node, *(PreVoteReply(1, peer, 1, True) for peer in (2, 3)))
    for peer in (4, 5):
        node.step(PreVoteReply(1, peer, 1, True))
    return node.raft.role is Role.CANDIDATE


@rule("E17")
def learners_are_not_asked():
    node = member()
    node.raft.adopt(Membership((1, 2, 3), (), (4,)))
    votes = {1: True, 4: True}
    return node.raft.voter_peers == (2, 3) and quorum.tally(votes, node.raft.membership) is (
        VoteResult.PENDING
    )


@rule("E22")
def a_log_that_is_behind_gets_no_vote():
    return granted(deliver(member(terms=(1, 1)), RequestVote(2, 2, 1, 1, 1))) == [False]


@rule("E23")
def the_later_term_wins():
    return granted(deliver(member(terms=(1, 2)), RequestVote(3, 2, 1, 5, 1))) == [False]


@rule("E24")
def one_vote_a_term():
    node = member()
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    return granted(deliver(node, RequestVote(1, 3, 1, 0, 0))) == [False]


@rule("E25")
def standing_again_is_a_new_term():
    node = candidate()
    node.campaign()
    return node.raft.term == 2


@rule("E26")
def a_campaign_is_on_disk_before_its_requests():
    node = member()
    node.campaign()
    return all(out.durable_first for batch in settle(node) for out in batch.messages)


@rule("E27")
def a_candidate_votes_for_itself_alone():
    return granted(deliver(candidate(), RequestVote(1, 2, 1, 0, 0))) == [False]


@rule("E28")
def a_refusal_is_no_vote():
    node = candidate()
    node.step(RequestVoteReply(1, 2, 1, False))
    return node.raft.role is not Role.LEADER


@rule("R07")
def half_is_no_majority():
    return quorum.majority(4) == 3


# ── campaigns ────────────────────────────────────────────────────────────────────────────────


@rule("E10")
def granting_a_pre_vote_calms_nobody():
    node = member(pre_vote=True)
    node.tick()
    answers = granted(deliver(node, PreVote(1, 2, 1, 0, 0)))
    return answers == [True] and node.raft.election_elapsed == 1


@rule("E12")
def a_pre_vote_of_a_smaller_term_is_answered():
    return granted(deliver(member(term=3), PreVote(2, 2, 1, 0, 0))) == [False]


@rule("E13")
def an_old_leader_hears_of_the_term():
    return [m.term for m in deliver(member(term=3), LeaderHeartbeat(2, 2, 1, 0))] == [3]


@rule("E14")
def a_live_leaders_followers_keep_their_term():
    node = member()
    deliver(node, LeaderHeartbeat(1, 2, 1, 0), RequestVote(5, 3, 1, 9, 4))
    return node.raft.term == 1


@rule("E16")
def election_timeout_is_random():
    return member(offset=3).raft.election_timeout == 13


@rule("E18")
def a_learner_answers_vote_requests():
    node = member(4, (1, 2, 3), dynamic=True, terms=(1,))
    return granted(deliver(node, RequestVote(2, 2, 4, 5, 1))) == [True]


@rule("E20")
def a_leader_that_is_asked_to_stand_leads_on():
    group = Group.of(3)
    group.elect(1)
    group[1].campaign()
    return group[1].raft.role is Role.LEADER


@rule("E21")
def the_same_candidate_gets_the_same_answer():
    node = member()
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    return granted(deliver(node, RequestVote(1, 2, 1, 0, 0))) == [True]


@rule("E29")
def a_leader_out_of_touch_steps_down():
    group = Group.of(3)
    group.elect(1)
    group.isolate(1)
    group.tick(1, 25)
    return group[1].raft.role is Role.FOLLOWER


@rule("E30")
def a_candidate_follows_the_winner():
    node = candidate()
    node.step(AppendEntries(1, 2, 1, 0, 0, 0))
    return node.raft.role is Role.FOLLOWER


@rule("E31")
def no_pre_vote_against_a_live_leader():
    node = member(pre_vote=True)
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    return granted(deliver(node, PreVote(2, 3, 1, 9, 1))) == [False]


@rule("E32")
def refusing_calms_nobody():
    node = member(terms=(1, 1))
    node.tick()
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    return node.raft.election_elapsed == 1


@rule("E33")
def a_new_term_begins_without_a_vote():
    node = member()
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    return granted(deliver(node, RequestVote(2, 3, 1, 0, 0))) == [True]


@rule("E34")
def a_transfer_skips_the_pre_vote():
    node = member(term=1, pre_vote=True)
    deliver(node, TimeoutNow(1, 2, 1))
    return node.raft.role is Role.CANDIDATE
