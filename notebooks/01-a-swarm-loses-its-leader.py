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
# # A swarm loses its leader
#
# **Question: what stops working when a Docker swarm loses its leader, and for how long?**
#
# The managers of a swarm agree on every change with the Raft consensus algorithm, and one of them is the leader. In this
# lesson you crash the leader and follow the failover. The control plane is real code; time, network, disks and containers
# are simulated.
#
# Start with three managers, two workers and a service with five replicas.

# %%
import simswarm

swarm = simswarm.Cluster(managers=3, workers=2, seed=1)
swarm.docker("service create --name web --replicas 5 nginx")
swarm.advance(until="converged")
swarm

# %% [markdown]
# ## Predict
#
# Every node runs one task, including the leader. How many seconds after the crash will there be a new leader? When will
# the lost task run again? Replace each `None` with your prediction.

# %%
prediction = {"new leader": None, "task runs again": None}

# %% [markdown]
# ## Crash the leader

# %%
crashed_at, old_leader = swarm.now, swarm.leader
swarm.crash("leader")
swarm.advance("5s")
swarm

# %% [markdown]
# After 5 s, the managers still list five running tasks and report the crashed node as ready. Without a leader, they can't
# record any change.
#
# Advance the clock, and then look up the steps of the recovery in the trace, which records every event of the run.

# %%
swarm.advance("70s")


def find_times(kind, **fields):
    """Return the times of the matching trace records, in seconds since the crash."""
    return [
        record.t - crashed_at
        for record in swarm.trace.records(kind)
        if record.t > crashed_at
        and all(getattr(record, name) == value for name, value in fields.items())
    ]


elected = find_times("raft.role", role="leader")[0]
declared_down = find_times("node.state", subject=old_leader, to="down")[0]
started = find_times("engine.container", action="start")[0]
print(f"{elected:.1f} s: a new leader is elected")
print(f"{declared_down:.1f} s: {old_leader} is marked as down")
print(f"{started:.1f} s: the replacement task starts")
print("Your prediction:", prediction)

# %% [markdown]
# ## Three delays add up
#
# 1. The election takes 10 to 20 s. No node or task changes its state before the election ends.
# 2. The new leader marks all five nodes as *unknown*, and waits about 30 s for their heartbeats. Only then does it mark the
#    old leader as *down*.
# 3. The replacement task waits for the restart delay of 5 s.
#
# The other four containers keep running throughout. The plot shows the Raft role of each manager over time.

# %%
swarm.plot("roles")

# %% [markdown]
# `view` opens an interactive page in which you can step through the run.

# %%
swarm.view(at=crashed_at + elected)

# %% [markdown]
# ## Exercises
#
# The scenario below has one expectation for each exercise, and all three fail. Change `CLUSTER` or `DEPLOY` until they pass.
#
# 1. Elect a new leader within 8 s. Hint: `raft: {election_tick: …}`.
# 2. Lose no container when the leader crashes. Hint: `placement`.
# 3. Elect a leader even after a second manager has crashed.

# %%
CLUSTER = "{managers: 3, workers: 2}"
DEPLOY = "{replicas: 5}"


def exercise(cluster, deploy):
    return simswarm.run(f"""
simswarm: 1
name: lose-the-leader
until: 100s
cluster: {cluster}
stack:
  services:
    web:
      image: nginx
      deploy: {deploy}
events:
  - {{id: first, at: 20s, crash: leader}}
  - {{id: second, at: 60s, crash: leader}}
expect:
  - {{name: exercise 1, leader_elected: {{after: first, within: 8s}}}}
  - {{name: exercise 2, running: {{service: web, at_least: 5, seen_by: engines, during: first..end}}}}
  - {{name: exercise 3, leader_elected: {{after: second, within: 35s}}}}
""")


attempt = exercise(CLUSTER, DEPLOY)
attempt

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true} tags=["hide-cell"]
solved = exercise(
    "{managers: 5, workers: 2, raft: {election_tick: 3}}",
    "{replicas: 5, placement: {constraints: [node.role == worker]}}",
)
solved
