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
# **Question: the load triples. How long does a service lack replicas if a script scales it?**
#
# Swarm has no autoscaler, so operators write one: a loop that reads the load and calls `docker service scale`. Here that loop
# is a [SimPy](https://simpy.readthedocs.io) process in `swarm.env`. It waits with `yield env.timeout(SECONDS)`, and runs a
# command with `yield env.docker(…)`. The load is a function of time that we make up; it sends no requests.

# %%
from math import ceil

import matplotlib.pyplot as plt
import numpy as np

import simswarm

CAPACITY = 100  # requests per second that one replica serves


def load(seconds):
    return 600 if 31 <= seconds < 100 else 200


def scale(env, replicas):
    """Return True if the service was scaled."""
    try:
        yield env.docker(f"service scale --detach web={replicas}")
    except simswarm.CommandFailed:
        return False
    return True


def autoscaler(swarm, period, spare, timeout):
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
# A second process notes the load and the capacity twice a second. A third one can crash the leader.


# %%
def meter(swarm, readings):
    while True:
        readings.append((swarm.now, load(swarm.now), CAPACITY * swarm.services["web"]["running"]))
        yield swarm.env.timeout(0.5)


def crash_leader(swarm, at):
    yield swarm.env.timeout(at - swarm.now)
    swarm.crash("leader")


def simulate(period=15, spare=0, timeout=60, crash_at=None):
    """Return the swarm after 130 s, and arrays of times, load and capacity."""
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


def shortage(readings):
    """Return the seconds in which the load exceeded the capacity."""
    _, demand, capacity = readings
    return 0.5 * np.count_nonzero(demand > capacity)


# %% [markdown]
# ## Predict
#
# The autoscaler looks every 15 s, and the load rises just after it has looked. How long is the shortage? How long is it if
# the leader crashes at 44 s?

# %%
prediction = {"calm": None, "leader crashes": None}

# %%
_, calm = simulate()
swarm, crashed = simulate(crash_at=44)
print(f"short for {shortage(calm)} s, and for {shortage(crashed)} s if the leader crashes")
print("you predicted", prediction)

figure, axes = plt.subplots(figsize=(8, 3), layout="constrained")
axes.fill_between(calm[0], calm[1], step="post", color="0.85", label="load")
axes.step(calm[0], calm[2], where="post", label="capacity")
axes.step(crashed[0], crashed[2], "--", where="post", label="capacity if the leader crashes")
axes.set(xlabel="seconds", ylabel="requests per second", ylim=(0, 700))
figure.legend(loc="outside lower left", ncols=3, frameon=False)
plt.show()

# %% [markdown]
# Most of the shortage is the autoscaler's own period. But it also depends on the control plane: a manager passes the command
# on to the dead leader, and the command fails only after 20 s. The second attempt succeeds.

# %%
assert 14 <= shortage(calm) < 2 * 14
(failed,) = [call for call in swarm.trace.records("call") if call.get("error")]
assert round(failed.get("duration")) == 20
assert shortage(crashed) >= shortage(calm) + 20
assert swarm.services["web"]["running"] == 2
swarm.view(at="45s")

# %% [markdown]
# ## Exercises
#
# 1. Be short for less than 8 s: change `PERIOD`.
# 2. Never be short, with a period of 15 s: change `SPARE`. What does that cost?
# 3. Lose less than 20 s more when the leader crashes: change `TIMEOUT`. Why can't it bring that down to 0?

# %%
PERIOD, SPARE, TIMEOUT = 15, 0, 60


def exercises(period, spare, timeout):
    after_crash = shortage(simulate(crash_at=44, timeout=timeout)[1])
    return {
        "exercise 1": bool(shortage(simulate(period=period)[1]) < 8),
        "exercise 2": bool(shortage(simulate(spare=spare)[1]) == 0),
        "exercise 3": bool(after_crash < shortage(calm) + 20),
    }


exercises(PERIOD, SPARE, TIMEOUT)

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true}
assert not any(exercises(15, 0, 60).values())
assert all(exercises(2, 4, 1).values())
