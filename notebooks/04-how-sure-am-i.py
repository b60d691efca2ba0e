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
# # How much does one run prove?
#
# **Question: in one test, a new leader was elected within 13 s. Can I promise that it always will be?**
#
# The seed determines every random choice in a run, so the same seed always gives the same run. With seed 1, the promise is kept.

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
run

# %% [markdown]
# ## Predict
#
# For how many of 40 seeds will the promise be kept? Replace `None` with your prediction.

# %%
prediction = None

# %% [markdown]
# ## Run 40 seeds
#
# `simswarm.sweep` runs the seeds in parallel and returns a table. Each column is a numpy array with one element per run.

# %%
table = simswarm.sweep(SCENARIO, seeds=range(1, 41))
passed = np.count_nonzero(table["verdict"] == "pass")
low, high = table.pass_interval()
print(f"{passed} of {len(table)} runs passed. Your prediction: {prediction}")
print(f"95% confidence interval of the pass rate: {low:.0%} to {high:.0%}")
table.plot()

# %% [markdown]
# The promise is broken in more than one run in five. The failover time varies because each follower chooses a random election
# timeout. In the fastest run, the first campaign succeeds; the slowest run needs several.


# %%
def count_campaigns(run):
    """Return the number of times that a manager became a candidate after the crash at 5 s."""
    records = run.trace.records("raft.role")
    return sum(record.t > 5 and record.role == "candidate" for record in records)


failover_times = table["leader_elected"]
fastest = simswarm.run(SCENARIO, seed=int(table["seed"][failover_times.argmin()]))
slowest = simswarm.run(SCENARIO, seed=int(table["seed"][failover_times.argmax()]))
print(f"fastest run: {failover_times.min():.1f} s, campaigns: {count_campaigns(fastest)}")
print(f"slowest run: {failover_times.max():.1f} s, campaigns: {count_campaigns(slowest)}")
slowest.plot("roles")

# %% [markdown]
# Step through the slowest run below. To see both runs side by side, try `fastest.view(slowest)`.

# %%
slowest.view(at="18s")

# %% [markdown]
# ## Vary a parameter
#
# A grid repeats the seeds for each value of a setting. Both the failover time and its spread grow with the election timeout.

# %%
ticks = simswarm.sweep(SCENARIO, seeds=12, grid={"cluster.raft.election_tick": [3, 6, 10]})
ticks.plot(by="cluster.raft.election_tick")

# %% [markdown]
# ## Passing runs are not a proof
#
# All 40 runs elected a leader within 60 s. However, 40 runs have more than a 5% chance of missing a failure that occurs in 7%
# of all runs. To be 95% confident that the failure rate is below 1%, you need 299 runs without a failure.
#
# Even then, the result applies to the model. More seeds don't test the model's assumptions; a grid over their values does.

# %%
print(f"chance that 40 runs miss a 7% failure rate: {(1 - 0.07) ** 40:.2%}")
print(f"chance that 299 runs miss a 1% failure rate: {(1 - 0.01) ** 299:.2%}")

# %% [markdown]
# ## Exercises
#
# Each exercise is checked against the scenario's expectation, on ten new seeds.
#
# 1. Make a promise that you can keep: change `LIMIT`.
# 2. Keep the promise of 13 s: change `ELECTION_TICK`. What would be the drawback on a slow network?
# 3. Keep your promise when two managers crash at once: change `MANAGERS`.

# %%
LIMIT, ELECTION_TICK, MANAGERS = "13s", 10, 3


def always_passes(scenario, settings):
    return all(simswarm.run(scenario, seed, settings).verdict == "pass" for seed in range(101, 111))


def check_exercises(limit, election_tick, managers):
    promise = SCENARIO.replace("13s", limit)
    two_crashes = promise.replace("crash: leader", "crash: [m1, m2]")
    return {
        "exercise 1": always_passes(promise, {}),
        "exercise 2": always_passes(SCENARIO, {"cluster.raft.election_tick": election_tick}),
        "exercise 3": always_passes(two_crashes, {"cluster.managers": managers}),
    }


attempt = check_exercises(LIMIT, ELECTION_TICK, MANAGERS)
attempt

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true} tags=["hide-cell"]
solved = check_exercises(limit="45s", election_tick=4, managers=5)
solved
