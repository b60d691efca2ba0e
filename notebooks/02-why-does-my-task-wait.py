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
# # Why does my task wait?
#
# **Question: the swarm has idle nodes, so why is a task pending?**
#
# The scheduler passes every node through filters, and a task waits while no node passes all of them. Here are three
# nodes with 4 GB each, and a database that wants an SSD and 3 GB.

# %%
import subprocess
import sys

import simswarm

SCENARIO = """
simswarm: 1
name: waiting
until: 40s
cluster:
  managers: 1
  workers: 2
  nodes:
    m1: {memory: 4g}
    w1: {memory: 4g, labels: {disk: ssd}}
    w2: {memory: 4g}
stack:
  services:
    db:
      image: postgres
      deploy:
        replicas: 2
        placement: {constraints: [node.labels.disk == ssd]}
        resources: {reservations: {memory: 3g}}
expect:
  - {name: both replicas run, running: {service: db, exactly: 2, within: 35s}}
"""

# %% [markdown]
# ## Predict
#
# How many of the two replicas run? Which filter rejects which node?

# %%
prediction = {"running": None, "m1": "", "w1": "", "w2": ""}

# %%
run = simswarm.run(SCENARIO)
tasks = run.result["services"]["db"]["tasks"]
assert sorted(task["state"] for task in tasks) == ["pending", "running"]
run.view(at="20s")

# %% [markdown]
# One runs and one waits. `simswarm explain` shows each node's way through the filters.

# %%
(slot,) = [task["slot"] for task in tasks if task["state"] == "pending"]
command = ["simswarm", "explain", run.save(), "task", f"db.{slot}"]
explanation = subprocess.check_output([sys.executable, "-m", *command], text=True)
print(explanation)
assert "insufficient resources on 1 node" in explanation
assert "constraints not satisfied on 2 nodes" in explanation

# %% [markdown]
# `m1` and `w2` are rejected because they lack the label, and `w1` because the first replica has reserved 3 of its 4 GB.
# To check a cause, remove it: with the label the task goes to `w2`, and with 6 GB it goes to `w1`.


# %%
def nodes_of(run):
    tasks = run.result["services"]["db"]["tasks"]
    return sorted(task["node"] for task in tasks if task["state"] == "running")


assert nodes_of(run) == ["w1"]
assert nodes_of(simswarm.run(SCENARIO, set={"cluster.nodes.w2.labels": {"disk": "ssd"}})) == [
    "w1",
    "w2",
]
assert nodes_of(simswarm.run(SCENARIO, set={"cluster.nodes.w1.memory": "6g"})) == ["w1", "w1"]

# %% [markdown]
# ## Exercises
#
# Each service below has a task that waits. Find the reason on the page, and change only `STACK`.
#
# 1. Run `db` on the node with the SSD.
# 2. Run four tasks of `api`.
# 3. Run four tasks of `web`, and keep its port published.

# %%
STACK = """
stack:
  services:
    db: {image: postgres, deploy: {placement: {constraints: [node.labels.disc == ssd]}}}
    api: {image: api, deploy: {replicas: 4, placement: {max_replicas_per_node: 1}}}
    web: {image: nginx, deploy: {replicas: 4}, ports: [{published: 80, target: 80, mode: host}]}
"""
EXPECT = """
expect:
  - {name: exercise 1, running: {service: db, exactly: 1, within: 35s}}
  - {name: exercise 2, running: {service: api, exactly: 4, within: 35s}}
  - {name: exercise 3, running: {service: web, exactly: 4, within: 35s}}
  - {name: db is nowhere else, placement: {service: db, only: w1}}
"""


def exercise(stack):
    return simswarm.run(SCENARIO.partition("stack:")[0] + stack + EXPECT)


exercise(STACK).view(at="20s")

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true}
SOLUTION = """
stack:
  services:
    db: {image: postgres, deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
    api: {image: api, deploy: {replicas: 4, placement: {max_replicas_per_node: 2}}}
    web: {image: nginx, deploy: {replicas: 4}, ports: [{published: 80, target: 80, mode: ingress}]}
"""
assert exercise(SOLUTION).verdict == "pass"
unchanged = exercise(
    SOLUTION.replace("disk", "disc").replace("node: 2", "node: 1").replace("ingress", "host")
)
assert [expectation.verdict for expectation in unchanged.expectations[:3]] == ["fail"] * 3
