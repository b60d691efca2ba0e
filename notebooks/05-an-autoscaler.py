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
# **Question: if the load triples, how many requests are slow before an autoscaler catches up?**
#
# Swarm has no built-in autoscaler, so operators write their own: a loop that reads the load and calls `docker service scale`.
# In this scenario, a replica serves one request at a time, in 200 ms. Further requests wait in its queue.

# %%
import random
from math import ceil

import matplotlib.pyplot as plt
import pandas as pd

import simswarm

SCENARIO = """
simswarm: 1
name: autoscaler
cluster: {managers: 3, workers: 2, requests: on}
stack:
  services:
    web:
      image: nginx
      ports: ["80:80"]
      deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}
applications: {web: {takes: 200ms, capacity: 1}}
begin: converged
until: 100s
"""

# %% [markdown]
# The clients and the autoscaler are [SimPy](https://simpy.readthedocs.io) processes in `swarm.env`. A process waits with
# `yield env.timeout(SECONDS)`, and runs a command with `yield env.docker(…)`. The clients send 4 requests per second at random
# times, and 12 per second from 30 s on.


# %%
def clients(swarm):
    env = swarm.env
    rng = random.Random(1)
    while True:
        yield env.timeout(rng.expovariate(4 if env.now < 30 else 12))
        swarm.act(request={"node": "w1", "port": 80})


# %% [markdown]
# The autoscaler doesn't know that schedule. It counts the requests that have recently ended, as it would in a proxy's access log,
# and adds replicas until each gets at most 3 requests per second.


# %%
def count_wanted_replicas(swarm):
    responses = swarm.trace.records("traffic.response")
    rate = sum(response.t > swarm.now - 5 for response in responses) / 5
    return ceil(rate / 3)


def scale(env, replicas):
    """Scale the service, and return True if the command succeeded."""
    try:
        yield env.docker(f"service scale --detach web={replicas}")
    except simswarm.CommandFailed:
        return False
    return True


def autoscaler(swarm, period, spare, timeout):
    """Check the load every `period` seconds. Retry a command that fails or exceeds `timeout`."""
    env = swarm.env
    while True:
        wanted = count_wanted_replicas(swarm) + spare
        if wanted > swarm.services["web"]["replicas"]:
            scaled = env.process(scale(env, wanted))
            yield scaled | env.timeout(timeout)
            if scaled.is_alive or not scaled.value:
                yield env.timeout(1)
                continue
        yield env.timeout(period)


# %% [markdown]
# `Cluster.load` returns the scenario's swarm at time 0, and `finish` plays the scenario to its end.


# %%
def simulate(period=15, spare=0, timeout=60, crash_at=None):
    events = [] if crash_at is None else [{"at": f"{crash_at}s", "crash": "leader"}]
    swarm = simswarm.Cluster.load(SCENARIO, seed=1, set={"events": events})
    swarm.env.process(clients(swarm))
    swarm.env.process(autoscaler(swarm, period, spare, timeout))
    return swarm.finish()


def list_requests(run):
    records = run.trace.records("traffic.response")
    return pd.DataFrame({"t": record.t, **dict(record.fields)} for record in records)


def count_slow_requests(run):
    """Return the number of requests that failed, or took longer than 0.9 s."""
    requests = list_requests(run)
    return int((requests.error.notna() | (requests.duration > 0.9)).sum())


# %% [markdown]
# ## Predict
#
# The autoscaler checks the load every 15 s, and the load rises just after a check. How many of about 930 requests will be slow?
# How many if the leader crashes at 44 s? Replace each `None` with your prediction.

# %%
prediction = {"no faults": None, "leader crashes": None}

# %% [markdown]
# ## Run with and without a crash

# %%
baseline = simulate()
crashed = simulate(crash_at=44)

figure, axes = plt.subplots(figsize=(8, 3), layout="constrained")
for label, run in {"no faults": baseline, "leader crashes": crashed}.items():
    print(f"slow requests, {label}: {count_slow_requests(run)}")
    requests = list_requests(run)
    axes.plot(requests.groupby(requests.t // 2 * 2).duration.mean(), label=label)
print("Your prediction:", prediction)
axes.set(xlabel="time (s)", ylabel="mean response time (s)", ylim=(0, None))
figure.legend(loc="outside lower left", ncols=2, frameon=False)
plt.show()

# %% [markdown]
# Without faults, the queues grow until the next check. But the autoscaler also depends on the control plane. After the crash, a
# manager forwards the command to the crashed leader, and the command times out only after 20 s. The retry succeeds.

# %%
for call in crashed.trace.records("call"):
    if call.t > 0:
        print(f"{call.t:.0f} s: {call.error or 'scaled'}")

# %% [markdown]
# Step through such a crash below. This run has no clients, so that it shows only the election and the command.

# %%
events = [{"at": "44s", "crash": "leader"}, {"at": "45s", "docker": "service scale --detach web=4"}]
simswarm.run(SCENARIO, seed=1, set={"events": events}).view(at="45s")

# %% [markdown]
# ## Exercises
#
# 1. Halve the number of slow requests: change `PERIOD`.
# 2. Have fewer than 30 slow requests with a period of 15 s: change `SPARE`, the number of spare replicas. What does that cost?
# 3. Have a tenth fewer slow requests if the leader crashes: change `TIMEOUT`. Why can't a timeout hide the crash completely?

# %%
PERIOD, SPARE, TIMEOUT = 15, 0, 60


def check_exercises(period, spare, timeout):
    with_period = count_slow_requests(simulate(period=period))
    with_spare = count_slow_requests(simulate(spare=spare))
    with_timeout = count_slow_requests(simulate(crash_at=44, timeout=timeout))
    return {
        "exercise 1": with_period <= count_slow_requests(baseline) / 2,
        "exercise 2": with_spare < 30,
        "exercise 3": with_timeout <= count_slow_requests(crashed) * 0.9,
    }


attempt = check_exercises(PERIOD, SPARE, TIMEOUT)
attempt

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true} tags=["hide-cell"]
solved = check_exercises(period=2, spare=3, timeout=1)
solved
