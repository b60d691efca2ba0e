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
# # An autoscaler
#
# **Question: if the load triples, how long is a service overloaded before an autoscaler catches up?**
#
# Swarm has no built-in autoscaler, so operators write their own: a loop that reads the load and calls `docker service scale`.
# Here, that loop is a [SimPy](https://simpy.readthedocs.io) process in `swarm.env`. It waits with `yield env.timeout(SECONDS)`,
# and runs a command with `yield env.docker(…)`. The load is just a function of time; no requests are simulated.

# %%
from math import ceil

import matplotlib.pyplot as plt
import numpy as np

import simswarm

CAPACITY = 100  # requests per second that one replica serves


def load(seconds):
    return 600 if 31 <= seconds < 100 else 200


def scale(env, replicas):
    """Scale the service, and return True if the command succeeded."""
    try:
        yield env.docker(f"service scale --detach web={replicas}")
    except simswarm.CommandFailed:
        return False
    return True


def autoscaler(swarm, period, spare, timeout):
    """Poll the load every `period` seconds. Retry a command that fails or exceeds `timeout`."""
    env = swarm.env
    while True:
        wanted = ceil(load(env.now) / CAPACITY) + spare
        if wanted != swarm.services["web"]["replicas"]:
            scaled = env.process(scale(env, wanted))
            yield scaled | env.timeout(timeout)
            if scaled.is_alive or not scaled.value:
                yield env.timeout(1)
                continue
        yield env.timeout(period)


# %% [markdown]
# A second process samples the load and the capacity twice per second. A third process optionally crashes the leader.


# %%
def meter(swarm, readings):
    while True:
        readings.append((swarm.now, load(swarm.now), CAPACITY * swarm.services["web"]["running"]))
        yield swarm.env.timeout(0.5)


def crash_leader(swarm, at):
    yield swarm.env.timeout(at - swarm.now)
    swarm.crash("leader")


def simulate(period=15, spare=0, timeout=60, crash_at=None):
    """Simulate 130 s. Return the swarm, and arrays of the times, load and capacity."""
    swarm = simswarm.Cluster(managers=3, workers=2, seed=1)
    swarm.docker("service create --name web --replicas 2 --constraint node.role==worker nginx")
    swarm.advance(until="15s")
    readings = []
    swarm.env.process(autoscaler(swarm, period, spare, timeout))
    swarm.env.process(meter(swarm, readings))
    if crash_at is not None:
        swarm.env.process(crash_leader(swarm, crash_at))
    swarm.advance(until="130s")
    return swarm, np.array(readings).T


def measure_overload(readings):
    """Return the number of seconds during which the load exceeded the capacity."""
    _, demand, capacity = readings
    return 0.5 * np.count_nonzero(demand > capacity)


# %% [markdown]
# ## Predict
#
# The autoscaler polls the load every 15 s, and the load rises just after a poll. For how many seconds will the service be
# overloaded? For how many if the leader crashes at 44 s? Replace each `None` with your prediction.

# %%
prediction = {"no faults": None, "leader crashes": None}

# %% [markdown]
# ## Run with and without a crash

# %%
_, baseline = simulate()
swarm, crashed = simulate(crash_at=44)
print(f"overloaded without faults: {measure_overload(baseline)} s")
print(f"overloaded if the leader crashes: {measure_overload(crashed)} s")
print("Your prediction:", prediction)

figure, axes = plt.subplots(figsize=(8, 3), layout="constrained")
axes.fill_between(baseline[0], baseline[1], step="post", color="0.85", label="load")
axes.step(baseline[0], baseline[2], where="post", label="capacity")
axes.step(crashed[0], crashed[2], "--", where="post", label="capacity if the leader crashes")
axes.set(xlabel="seconds", ylabel="requests per second", ylim=(0, 700))
figure.legend(loc="outside lower left", ncols=3, frameon=False)
plt.show()

# %% [markdown]
# Without faults, the polling period accounts for most of the overload. But the autoscaler also depends on the control plane.
# After the crash, a manager forwards the command to the crashed leader, and the command times out only after 20 s. The retry
# succeeds.

# %%
swarm.view(at="45s")

# %% [markdown]
# ## Exercises
#
# 1. Reduce the overload to less than 8 s: change `PERIOD`.
# 2. Avoid any overload with a period of 15 s: change `SPARE`, the number of spare replicas. What does that cost?
# 3. Make the leader's crash add less than 20 s of overload: change `TIMEOUT`. Why can't a timeout reduce that to zero?

# %%
PERIOD, SPARE, TIMEOUT = 15, 0, 60


def check_exercises(period, spare, timeout):
    after_crash = measure_overload(simulate(crash_at=44, timeout=timeout)[1])
    return {
        "exercise 1": bool(measure_overload(simulate(period=period)[1]) < 8),
        "exercise 2": bool(measure_overload(simulate(spare=spare)[1]) == 0),
        "exercise 3": bool(after_crash < measure_overload(baseline) + 20),
    }


attempt = check_exercises(PERIOD, SPARE, TIMEOUT)
attempt

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true} tags=["hide-cell"]
solved = check_exercises(period=2, spare=4, timeout=1)
solved
