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
# # Why is my task pending?
#
# **Question: the swarm has idle nodes, so why is a task pending?**
#
# The scheduler checks every node against a series of filters. A task stays pending until some node passes all of them.
# This scenario has three nodes with 4 GB of memory each, and a database whose replicas each need an SSD and 3 GB.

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
# How many of the two replicas will run? Which filter will reject each node? Fill in your prediction.

# %%
prediction = {"running": None, "m1": "", "w1": "", "w2": ""}

# %% [markdown]
# ## Run the scenario

# %%
run = simswarm.run(SCENARIO)
run

# %% [markdown]
# One replica is running, and the other is pending. The command `simswarm explain` shows the result of each filter for each
# node.

# %%
tasks = run.result["services"]["db"]["tasks"]
pending = next(task for task in tasks if task["state"] == "pending")
command = ["simswarm", "explain", run.save(), "task", f"db.{pending['slot']}"]
explanation = subprocess.check_output([sys.executable, "-m", *command], text=True)
print(explanation)

# %% [markdown]
# `m1` and `w2` are rejected because they don't have the label. `w1` is rejected because the first replica has reserved 3 of
# its 4 GB.
#
# To confirm a cause, remove it and run the scenario again. If `w2` gets the label, the task runs there. If `w1` gets 6 GB,
# both replicas run on `w1`.


# %%
def find_db_nodes(settings):
    """Run the scenario with changed settings, and return the nodes on which db is running."""
    tasks = simswarm.run(SCENARIO, set=settings).result["services"]["db"]["tasks"]
    return sorted(task["node"] for task in tasks if task["state"] == "running")


placements = {
    "unchanged": find_db_nodes({}),
    "w2 has the label": find_db_nodes({"cluster.nodes.w2.labels": {"disk": "ssd"}}),
    "w1 has 6 GB": find_db_nodes({"cluster.nodes.w1.memory": "6g"}),
}
placements

# %% [markdown]
# ## Exercises
#
# Each service below has a pending task. Find the reason in the cell's output, and fix it by changing only `STACK`.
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


attempt = exercise(STACK)
attempt.view(at="20s")

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true} tags=["hide-cell"]
SOLUTION = """
stack:
  services:
    db: {image: postgres, deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
    api: {image: api, deploy: {replicas: 4, placement: {max_replicas_per_node: 2}}}
    web: {image: nginx, deploy: {replicas: 4}, ports: [{published: 80, target: 80, mode: ingress}]}
"""
solved = exercise(SOLUTION)
solved
