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
from statistics import median

import matplotlib.pyplot as plt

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


# %%
def wait_of(run):
    """Return the seconds from the crash until a manager leads again."""
    roles = run.trace.records("raft.role")
    return next(role.t / 1e9 - 5 for role in roles if role.t > 5e9 and role.get("role") == "leader")


runs = [simswarm.run(SCENARIO, seed=seed) for seed in range(1, 41)]
waits = sorted(map(wait_of, runs))
held = sum(run.verdict == "pass" for run in runs)
print(f"it holds in {held} of {len(runs)} runs; you predicted {prediction}")
assert len(runs) - held > len(runs) / 5

figure, axes = plt.subplots()
axes.ecdf(waits)
axes.axvline(13, color="black", linestyle=":")
axes.set(xlabel="seconds without a leader", ylabel="share of runs")
plt.show()

# %% [markdown]
# The promise breaks in more than one run of five. The waits differ because each follower draws a random election timeout:
# in the median run, less than 0.1 s passes between the first campaign and the new leader. Here are the fastest and the
# slowest run.


# %%
def campaign_of(run):
    roles = run.trace.records("raft.role")
    return next(
        role.t / 1e9 - 5 for role in roles if role.t > 5e9 and role.get("role") == "candidate"
    )


assert median(wait_of(run) - campaign_of(run) for run in runs) < 0.1
assert max(map(campaign_of, runs)) - min(map(campaign_of, runs)) > 5
min(runs, key=wait_of).view(max(runs, key=wait_of), at="18s")

# %% [markdown]
# ## No failure is no proof
#
# All 40 runs had a leader within 60 s. But a failure that has a probability of 7 % stays unseen in 40 runs more than one time
# in 20. To be 95 % confident that a failure is rarer than 1 %, you need 299 runs without it. `simswarm sweep` runs them on
# all cores. The result is about the model: more seeds don't test its assumptions, `simswarm sensitivity` does.

# %%
assert len(waits) == 40
assert max(waits) < 60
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
