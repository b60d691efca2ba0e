"""Each step rule catches a planted bug: a mutant of the catalog, or one changed line of Raft."""

from __future__ import annotations

import inspect
from textwrap import dedent

import pytest

from simswarm.hunt.raft.steps.checked_node import RULES
from simswarm.swarm.raft import Raft, RawNode, candidate, follower, leader, reads
from simswarm.swarm.raft import step as dispatch
from tests.swarm.raft.planted_bugs import CATALOG_BUGS, STEP_RULES, Bug, assert_found


def edit(law, function, old, new, first_seed=0):
    """Return the bug that replaces a piece of a function's source."""

    def plant(patch):
        source = dedent(inspect.getsource(function))
        assert source.count(old) == 1, f"{function.__name__} doesn't contain {old!r} exactly once"
        scope = {}
        future = "from __future__ import annotations\n"
        exec(future + source.replace(old, new), function.__globals__, scope)
        patch.setattr(function, "__code__", scope[function.__name__].__code__)

    plant.__name__ = law
    return Bug(plant, law, first_seed)


EDITS = [
    edit(
        "higher terms are adopted",
        dispatch._adopt_term,
        "message.term > TERM_LIMIT",
        "isinstance(message, AppendEntriesReply)",
    ),
    edit(
        "terms change for a reason",
        dispatch._adopt_term,
        "candidate.on_pre_vote(raft, message)",
        "raft.become_follower(message.term, NO_LEADER)",
    ),
    edit(
        "roles change for a reason",
        candidate.on_vote_reply,
        "result is VoteResult.LOST",
        "not message.granted",
    ),
    edit(
        "messages carry their sender's term",
        dispatch._on_stale_term_message,
        "Reply(raft.term",
        "Reply(message.term",
    ),
    edit("granted votes are recorded", follower.on_vote_request, "raft.vote = message.source", ""),
    edit(
        "election timeouts start elections",
        candidate.tick,
        ">= raft.election_timeout",
        "> raft.election_timeout",
    ),
    edit("election timeouts stay in their range", Raft._reset, "integer(ticks,", "integer(1,"),
    edit("elections follow a pre-vote", candidate._campaign, "not raft.config.pre_vote", "True"),
    edit(
        "elections start for a reason",
        candidate.tick,
        ">= raft.election_timeout",
        ">= raft.config.election_ticks",
    ),
    edit("candidates ask every voter", candidate.start_election, "log.last_term", "term"),
    edit(
        "a majority elects",
        candidate.on_vote_reply,
        "result is VoteResult.WON",
        "len(raft.votes) > len(raft.voter_peers) and result is VoteResult.WON",
    ),
    edit(
        "snapshots replace other logs",
        follower.on_snapshot,
        "raft.adopt(snapshot.membership)",
        "",
    ),
    edit(
        "followers commit only what matches",
        follower.on_append,
        "message.commit if message.commit < last_match else last_match",
        "min(message.commit, log.last_index)",
        first_seed=1152,
    ),
    edit(
        "followers commit when told",
        follower.on_heartbeat,
        "raft.log.commit_to(message.commit)",
        "",
    ),
    edit("heartbeats and probes are answered", reads.on_probe, "message.round", "1"),
    edit(
        "only leaders change logs",
        Raft.become_candidate,
        "self.vote = self.id",
        "self.vote = self.id; self.log.remove_uncommitted()",
    ),
    edit(
        "only leaders act as leaders",
        RawNode.read_index,
        "return reads",
        "self.raft.send(reads.ReadProbe(self.raft.term, self.raft.id, 1, 1)); return reads",
    ),
    edit("leaders send heartbeats", leader._send_heartbeats, "raft.peers", "raft.voter_peers"),
    edit(
        "heartbeats commit only what matches",
        leader._send_heartbeats,
        "min(progress.match, committed)",
        "min(progress.next - 1, committed)",
    ),
    edit("leaders step down for a reason", leader._is_majority_active, ">= quorum", "> quorum"),
    edit("transfers go to voters", RawNode.transfer_leadership, "voter_peers", "peers"),
    edit(
        "transfers wait for the target's log",
        leader._maybe_send_timeout_now,
        "== raft.log.last_index",
        ">= raft.log.committed",
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize("bug", EDITS, ids=str)
def test_a_rule_catches_a_changed_line(bug, monkeypatch):
    assert_found(bug, monkeypatch)


def test_every_rule_has_its_own_name_and_a_planted_bug():
    assert len(STEP_RULES) == len(RULES)
    assert {bug.law for bug in (*CATALOG_BUGS, *EDITS)} >= STEP_RULES
