# ---
# jupyter:
#   jupytext:
#     text_representation:
#       extension: .py
#       format_name: percent
#   kernelspec:
#     display_name: Python 3
#     language: python
#     name: python3
# ---

# %% [markdown]
# # Is my variation of Raft safe?
#
# **Question: must both of Raft's quorums be majorities?**
#
# In a group of five, Raft commits an entry once three members have stored it, and elects a leader with three votes.
# [Flexible quorums](https://arxiv.org/abs/1608.06696) trade one for the other: commits on two members are faster, but elections
# then need more votes. This lesson tests such variations with property-based testing. You state a property, the computer generates
# runs with random faults, and it shrinks any run that violates the property to a small counterexample.
#
# ## State the variation
#
# Two functions of simswarm's Raft hold all of its quorum arithmetic. The variation replaces them within a `with` block.

# %%
from collections import Counter
from contextlib import suppress
from unittest.mock import patch

import matplotlib.pyplot as plt
from hypothesis import given, seed, settings

from simswarm.raft import quorum
from simswarm.testing import SETTINGS, raft_runs, simulate


def quorums(commit, elect):
    """Commit an entry on `commit` members, and elect a leader with `elect` votes."""

    def committed_index(matches):  # the last index that each member has stored
        return sorted(matches)[-commit]

    def vote_result(granted, refused, voters):
        if granted >= elect:
            return quorum.VoteResult.WON
        return quorum.VoteResult.LOST if voters - refused < elect else quorum.VoteResult.PENDING

    return patch.multiple(quorum, committed_index=committed_index, vote_result=vote_result)


# %% [markdown]
# ## Predict
#
# In both of these variations, every election includes a member that stores each committed entry. Are they safe? Replace each `None`
# with `True` or `False`.

# %%
prediction = {"commit on 2, elect with 4": None, "commit on 4, elect with 2": None}

# %% [markdown]
# ## Test
#
# Each example of `raft_runs` has clients that read and write registers while members crash and messages get lost. The property is
# *linearizability*: the clients' responses must be those that a single register could have given. `checks="safety"` doesn't demand
# progress, because a group that needs four votes can't elect a leader while two members are down.


# %%
def search(max_examples):
    """Test the property on random examples, and return their runs."""
    runs = []

    @seed(1)
    @given(raft_runs(managers=5, profile="replication"))  # no membership changes
    @settings(SETTINGS, max_examples=max_examples, database=None)
    def test_linearizability(example):
        runs.append(simulate(example, checks="safety", check=False))
        assert runs[-1].verdict != "fail"

    with suppress(AssertionError):  # After a failure, the last run is the shrunk one.
        test_linearizability()
    return runs


with quorums(commit=2, elect=4):
    verdicts = Counter(run.verdict for run in search(30))
verdicts

# %% [markdown]
# No run fails. The undecided ones are `not recoverable`: too few members were left to make progress, which is the price of this
# variation. Now swap the two sizes.

# %%
with quorums(commit=4, elect=2):
    counterexample = search(1000)[-1]
print(counterexample.lock(), end="")

# %% [markdown]
# ## Read the counterexample
#
# The search has found a violation, and has then removed every fault that the violation doesn't need. What is left is the scenario
# above: its `events` are the faults, and `x-hunt` describes the clients and the network. The violation lists the operations that no
# order can explain, each with its start and end. Every write has a value of its own, such as `2.1` for the first one of client 2.

# %%
violation = counterexample.result["hunt"]["message"]
print(violation.replace(": ", ":\n", 1).replace("; ", "\n"))

# %% [markdown]
# The probe is the test's own last read, and it misses a write that was acknowledged. The run's elections show the cause:

# %%
elections = counterexample.result["raft"]["leader_changes"]
[(election["term"], election["leader"]) for election in elections]

# %% [markdown]
# One term has two leaders, because two disjoint pairs of members can each elect one. Both leaders then write different entries with
# the same index and term. Raft takes such entries to be equal, so nobody repairs the logs, and a client loses a write.
#
# In the sequence diagram, each member is a column, and each message is an arrow. It opens at the wrong response. Step back to the
# two elections, and find the vote that each leader has received.

# %%
counterexample.view()

# %% [markdown]
# ## Which pairs survive?
#
# Theory asks for two overlaps. Every election must meet every commit (`commit + elect > 5`), so that a new leader has all committed
# entries. Any two elections must meet too (`2 * elect > 5`), so that a term has one leader; Paxos needs no such rule, because
# its proposers never share a ballot. The next cell gives each pair only 25 examples, and doesn't shrink.

# %%
SIZES, EXAMPLES = (2, 3, 4), 25


def is_safe(commit, elect):
    return commit + elect > 5 and 2 * elect > 5


def count_until_failure(commit, elect, members=5):
    """Return the number of the first example that fails, or None if all of them survive."""
    verdicts = []

    @seed(1)
    @given(raft_runs(managers=members, profile="replication"))
    @settings(SETTINGS, max_examples=EXAMPLES, database=None)
    def collect(example):
        if "fail" not in verdicts:
            verdicts.append(simulate(example, checks="safety", check=False).verdict)

    with quorums(commit, elect):
        collect()
    return len(verdicts) if "fail" in verdicts else None


refuted_after = {(c, e): count_until_failure(c, e) for c in SIZES for e in SIZES}

figure, (theory, test) = plt.subplots(1, 2, figsize=(8, 3.6), sharey=True, layout="constrained")
for (commit, elect), number in refuted_after.items():
    safe = is_safe(commit, elect)
    cells = [
        (theory, safe, "safe" if safe else "unsafe"),
        (test, not number, f"fails in\nexample {number}" if number else "survives"),
    ]
    for axes, is_good, text in cells:
        color = "#b3d9f2" if is_good else "#f5c08a"
        axes.bar(commit, 0.94, width=0.94, bottom=elect - 0.47, color=color)
        axes.text(commit, elect, text, ha="center", va="center")
for axes, title in [(theory, "What theory says"), (test, f"What {EXAMPLES} examples show")]:
    axes.set(title=title, xlabel="members that commit", xticks=SIZES, yticks=SIZES, ylim=(1.5, 4.5))
theory.set(ylabel="votes that elect")
plt.show()

# %% [markdown]
# Every pair that fails is unsafe: a counterexample is a proof. But **a search that finds nothing proves nothing**. Committing on four
# and electing with two is unsafe, as you have seen, yet only about one example in a hundred shows it, because two candidates must
# campaign in the same term. A short search will usually miss that, also with commits on three. Use a test to find mistakes early,
# and a proof or a model checker to rule them out.
#
# ## Exercises
#
# 1. A majority of four members is three. Can they commit on fewer? Enter in `FOUR_MEMBERS` the smallest commit
#    quorum that survives if elections need three votes.
# 2. A safe variation has a price. Make `tolerated_failures` return how many of five members may be down, including the leader, if the
#    group must still elect a leader and commit.

# %%
FOUR_MEMBERS = 3


def tolerated_failures(commit, elect):
    return 2


def check_exercises(commit, tolerated_failures):
    is_smallest = bool(count_until_failure(commit - 1, 3, members=4))
    pairs = [(3, 3), (2, 4), (4, 3), (1, 5)]
    return {
        "exercise 1": is_smallest and not count_until_failure(commit, 3, members=4),
        "exercise 2": [tolerated_failures(*pair) for pair in pairs] == [2, 1, 1, 0],
    }


attempt = check_exercises(FOUR_MEMBERS, tolerated_failures)
attempt

# %% [markdown]
# ## Solutions


# %% jupyter={"source_hidden": true} tags=["hide-cell"]
def solved_tolerated_failures(commit, elect):
    return 5 - max(commit, elect)


solved = check_exercises(2, solved_tolerated_failures)
solved
