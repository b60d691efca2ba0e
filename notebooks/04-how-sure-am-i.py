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
# # How sure am I after one run?
#
# **Question: a rehearsal had a new leader within 13 s. Can I promise that?**
#
# A seed determines every random choice of a run, so the same seed gives the same run.

# %%
import numpy as np

import simswarm

SCENARIO = """
simswarm: 1
name: promise
until: 65s
cluster: {managers: 3, workers: 0}
events: [{id: crash, at: 5s, crash: leader}]
expect: [{name: the promise, leader_elected: {after: crash, within: 13s}}]
"""
run = simswarm.run(SCENARIO, seed=1)
assert run.verdict == "pass"
assert simswarm.run(SCENARIO, seed=1).digest == run.digest
run.view()

# %% [markdown]
# ## Predict
#
# In how many of 40 seeds does the promise hold?

# %%
prediction = None

# %% [markdown]
# `simswarm.sweep` runs the seeds on all cores. Its columns are numpy arrays, with one element per run.

# %%
table = simswarm.sweep(SCENARIO, seeds=range(1, 41))
waits = table["leader_elected"]
held = np.count_nonzero(table["verdict"] == "pass")
low, high = table.pass_interval()
print(f"it holds in {held} of {len(table)} runs; you predicted {prediction}")
print(f"with 95 % confidence, it holds in {low:.0%} to {high:.0%} of all runs")
assert len(table) - held > len(table) / 5
table.plot()

# %% [markdown]
# The promise breaks in more than one run of five. The waits differ because each follower draws a random election timeout.
# Here are the fastest and the slowest run: the first campaign wins in one, and the other needs several.


# %%
def campaigns(run):
    roles = run.trace.records("raft.role")
    return sum(role.t > 5e9 and role.get("role") == "candidate" for role in roles)


fastest = simswarm.run(SCENARIO, seed=int(table["seed"][waits.argmin()]))
slowest = simswarm.run(SCENARIO, seed=int(table["seed"][waits.argmax()]))
assert campaigns(fastest) == 1 < campaigns(slowest)
fastest.view(slowest, at="18s")

# %% [markdown]
# ## Vary a parameter
#
# A grid repeats the seeds for each value. The wait grows with the election timeout, and so does its spread.

# %%
ticks = simswarm.sweep(SCENARIO, seeds=12, grid={"cluster.raft.election_tick": [3, 6, 10]})
cells = ticks.by("cluster.raft.election_tick")
assert cells[3].interval("leader_elected")[1] < cells[10].interval("leader_elected")[0]
assert np.ptp(cells[3]["leader_elected"]) < np.ptp(cells[10]["leader_elected"])
ticks.plot(by="cluster.raft.election_tick")

# %% [markdown]
# ## No failure is no proof
#
# All 40 runs had a leader within 60 s. But a failure that has a probability of 7 % stays unseen in 40 runs more than one time
# in 20. To be 95 % confident that a failure is rarer than 1 %, you need 299 runs without it. The result is about the model:
# more seeds don't test its assumptions, `simswarm sensitivity` does.

# %%
assert len(waits) == 40
assert waits.max() < 60  # a run that never had a leader would be inf
assert (1 - 0.07) ** 40 > 1 / 20
assert (1 - 0.01) ** 299 < 1 - 0.95 < (1 - 0.01) ** 298

# %% [markdown]
# ## Exercises
#
# Each exercise is judged by the scenario's `expect:`, on ten seeds that you haven't seen.
#
# 1. Make a promise that holds: change `LIMIT`.
# 2. Keep the promise of 13 s: change `ELECTION_TICK`. What would that cost on a slow network?
# 3. Keep your promise although a second manager fails with the leader: change `MANAGERS`.

# %%
LIMIT, ELECTION_TICK, MANAGERS = "13s", 10, 3


def holds(scenario, settings):
    return all(simswarm.run(scenario, seed, settings).verdict == "pass" for seed in range(101, 111))


def exercises(limit, election_tick, managers):
    promise = SCENARIO.replace("13s", limit)
    two_fail = promise.replace("crash: leader", "crash: [m1, m2]")
    return {
        "exercise 1": holds(promise, {}),
        "exercise 2": holds(SCENARIO, {"cluster.raft.election_tick": election_tick}),
        "exercise 3": holds(two_fail, {"cluster.managers": managers}),
    }


exercises(LIMIT, ELECTION_TICK, MANAGERS)

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true}
assert not any(exercises("13s", 10, 3).values())
assert all(exercises("45s", 4, 5).values())
