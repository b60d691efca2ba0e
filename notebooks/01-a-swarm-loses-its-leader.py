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
# **Question: what can a Docker Swarm not do while it has no leader, and for how long?**
#
# Three managers agree on every change by Raft, and one of them leads. We cut the leader's power and watch what stops and
# what goes on. The control plane is real code; time, network, disks and containers are simulated. An `assert` checks each
# claim of the text.

# %%
import simswarm

swarm = simswarm.Cluster(managers=3, workers=2, seed=1)
swarm.docker("service create --name web --replicas 5 nginx")
swarm.advance(until="converged")
assert [node["tasks"] for node in swarm.nodes.values()] == [1, 1, 1, 1, 1]
assert [node["role"] for node in swarm.nodes.values()].count("manager") == 3
swarm

# %% [markdown]
# ## Predict
#
# Every node has one task, the leader too. How many seconds after the crash is there a new leader? When does the lost task
# run again?

# %%
prediction = {"new leader": None, "task runs again": None}

# %%
crashed_at, old_leader = swarm.now, swarm.leader
swarm.crash("leader")
swarm.advance("5s")
assert swarm.leader is None
assert swarm.services["web"]["running"] == 5
assert swarm.nodes[old_leader]["status"] == "ready"
swarm.view()

# %% [markdown]
# After 5 s the managers still list five running tasks and call the dead node ready, because they can't record anything
# without a leader. Let time pass.

# %%
swarm.advance("70s")


def times_of(kind, **fields):
    """Return the times of the matching records, in seconds since the crash."""
    return [
        record.t / 1e9 - crashed_at
        for record in swarm.trace.records(kind)
        if record.t / 1e9 > crashed_at and fields.items() <= dict(record.fields).items()
    ]


(elected,) = times_of("raft.role", role="leader")
(declared_down,) = times_of("node.state", subject=old_leader, to="down")
(started,) = times_of("engine.container", action="start")
print(f"new leader after {elected:.1f} s, task runs again after {started:.1f} s")
print("you predicted", prediction)
swarm.view(at=crashed_at + elected)

# %% [markdown]
# ## Three delays add up
#
# 1. The election takes 10 to 20 s. Nothing about nodes or tasks changes before it ends.
# 2. The new leader marks all five nodes *unknown*, and gives them about 30 s to report. Only then is the old leader *down*.
# 3. The replacement waits for the restart delay of 5 s.
#
# The other four containers run all the time.

# %%
assert 10 <= elected <= 20
assert min(times_of("node.state") + times_of("task.state")) >= elected
assert len(times_of("node.state", to="unknown")) == 5
assert 27 <= declared_down - elected <= 33
assert 5 <= started - declared_down < 7
assert len(times_of("engine.container", action="start")) == 1
assert len(times_of("engine.container", action="die")) == 1
assert swarm.services["web"]["running"] == 5
swarm.plot("roles")

# %% [markdown]
# ## Exercises
#
# An exercise is a scenario whose `expect:` fails. Change `CLUSTER` or `DEPLOY` until it passes.
#
# 1. Have a new leader within 8 s. Hint: `raft: {election_tick: …}`.
# 2. Lose no container when the leader dies. Hint: `placement`.
# 3. Still have a leader after a second manager has died.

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


run = exercise(CLUSTER, DEPLOY)
run.view()

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true}
unchanged = exercise("{managers: 3, workers: 2}", "{replicas: 5}")
assert [expectation.verdict for expectation in unchanged.expectations] == ["fail"] * 3
solved = exercise(
    "{managers: 5, workers: 2, raft: {election_tick: 3}}",
    "{replicas: 5, placement: {constraints: [node.role == worker]}}",
)
assert solved.verdict == "pass"
