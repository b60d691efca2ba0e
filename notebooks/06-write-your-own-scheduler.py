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
# # Write your own scheduler
#
# **Question: can a scheduler leave room for large tasks without putting all replicas of a service on one node?**
#
# Swarm spreads the tasks of a service over the nodes. In simswarm, you can replace that *placement strategy* with a function.
#
# In this scenario, six workers in three zones have 4 GB of memory each. A service arrives every 10 s, and is removed 65 s later. Two of every three
# services have three small tasks; the third has one task of 3.5 GB. Three times, a random worker crashes and stays off for 20 s.
# The seed chooses the workers.

# %%
from collections import Counter

import matplotlib.pyplot as plt
import numpy as np
import pandas as pd

import simswarm

SIZES = [
    (3, "512m"),
    (3, "768m"),
    (1, "3584m"),
] * 4  # of each service: replicas, memory per replica
CRASHES = [48, 78, 108]  # seconds
END = 150  # seconds


def build_scenario(crashes):
    events = [{"at": f"{second}s", "crash": "random(workers)", "for": "20s"} for second in crashes]
    for number, (replicas, memory) in enumerate(SIZES):
        name, arrival = f"s{number}", 1 + 10 * number
        options = f"--replicas {replicas} --reserve-memory {memory} --constraint node.role==worker"
        events.append(
            {"at": f"{arrival}s", "docker": f"service create -d --name {name} {options} app"}
        )
        if arrival + 65 < END:
            events.append({"at": f"{arrival + 65}s", "remove": name})
    cluster = {"managers": 1, "workers": 6, "zones": ["a", "b", "c"], "node": {"memory": "4g"}}
    return {
        "simswarm": 1,
        "name": "churn",
        "until": f"{END}s",
        "cluster": cluster,
        "events": events,
    }


scenario = build_scenario(CRASHES)

# %% [markdown]
# ## A strategy is a function
#
# The scheduler calls the function once for each task, with the nodes that pass Swarm's filters, such as constraints and free
# memory. The function returns one of these nodes.
#
# | argument | attributes |
# | --- | --- |
# | `task` | `service`, `slot`, `labels`, `cpus`, `memory` (bytes), `random` (a number from 0 to 1) |
# | each node | `name`, `role`, `labels`, `cpus`, `memory`, `free_cpus`, `free_memory`, `tasks` (the number of tasks of each service) |
#
# The built-in strategy `binpack` fills one node after the other. The following function also packs tasks, but keeps the
# replicas of a service apart.


# %%
def pack_apart(task, nodes):
    """Of the nodes with the fewest tasks of this service, choose the fullest."""
    return min(nodes, key=lambda node: (node.tasks.get(task.service, 0), node.free_memory))


run = simswarm.run(scenario, seed=1, strategy=pack_apart)
run.view(at="45s")

# %% [markdown]
# ## Decide what to measure
#
# A measure is a function that takes a finished run and returns a number. These four read the tasks' states from the trace.


# %%
def list_tasks(run, second):
    """Return the latest record of each task that was supposed to run at that time."""
    records = run.trace.records("task.state")
    latest = {record.task: record for record in records if record.t <= second}
    return [task for task in latest.values() if task.desired in ("ready", "running")]


def waiting_tasks(run):
    """Return the mean number of pending tasks."""
    samples = [list_tasks(run, second) for second in range(0, END, 2)]
    return np.mean([sum(task.to == "pending" for task in tasks) for tasks in samples])


def nodes_in_use(run):
    """Return the mean number of nodes that have a task."""
    samples = [list_tasks(run, second) for second in range(0, END, 2)]
    return np.mean([len({task.assigned for task in tasks} - {None}) for tasks in samples])


def list_losses(run):
    """For each crash and each service that it hit, yield the numbers of lost and running tasks."""
    for crash in run.trace.records("process.crash"):
        tasks = [task for task in list_tasks(run, crash.t) if task.to == "running"]
        running = Counter(task.service for task in tasks)
        lost = Counter(task.service for task in tasks if task.assigned == crash.node)
        yield from ((lost[service], running[service]) for service in lost)


def lost_per_crash(run):
    """Return the mean number of running tasks on a node that crashed."""
    return sum(lost for lost, _ in list_losses(run)) / len(CRASHES)


def outages(run):
    """Return how often a service with several running tasks lost all of them at once."""
    return sum(lost == running > 1 for lost, running in list_losses(run))


MEASURES = {
    "waiting tasks": waiting_tasks,
    "nodes in use": nodes_in_use,
    "tasks lost per crash": lost_per_crash,
    "outages": outages,
}

# %% [markdown]
# ## Predict
#
# Which of `spread`, `binpack` and `pack_apart` will have the lowest value of each measure? Fill in your prediction.

# %%
prediction = {"waiting tasks": "", "nodes in use": "", "tasks lost per crash": "", "outages": ""}

# %% [markdown]
# ## Compare the strategies
#
# Each strategy runs with the same 12 seeds, so it faces the same crashes.

# %%
grid = {"cluster.strategy": ["spread", "binpack", pack_apart]}
table = simswarm.sweep(scenario, seeds=12, grid=grid, measure=MEASURES)
by_strategy = pd.DataFrame(table).groupby("cluster.strategy", sort=False)[list(MEASURES)]
means, errors = by_strategy.mean(), by_strategy.sem()
means.round(2)

# %%
figure, axes = plt.subplots(1, 4, figsize=(9, 2), sharey=True, layout="constrained")
for ax, measure in zip(axes, MEASURES, strict=True):
    ax.barh(means.index, means[measure], xerr=2 * errors[measure])
    ax.set_xlabel(measure)
axes[0].invert_yaxis()
figure.suptitle("Means of 12 runs, ± 2 standard errors")
plt.show()

# %% [markdown]
# - **Waiting tasks.** `spread` puts small tasks on every node, so a large task often finds no node with enough free memory,
#   although the swarm as a whole has enough. This is *fragmentation*. The other two strategies avoid it.
# - **Nodes in use.** `binpack` needs the fewest nodes, and `spread` the most.
# - **Tasks lost per crash.** The error bars overlap. A random crash takes a sixth of the running tasks on average, wherever they
#   are. Packing only makes the losses uneven: a crash of an empty node costs nothing, and that of a full node costs more.
# - **Outages.** Only `binpack` lets one crash take all replicas of a service that has several.
#
# For this workload, `pack_apart` avoids both fragmentation and outages, and needs more nodes than `binpack` in return. Other
# sizes can give other results: change `SIZES` and see.
#
# To place real containers with your function, save it in a file, and pass `--strategy mine.py:pack_apart` to `simswarm live run`.
#
# ## Exercises
#
# Each exercise is checked in a run without crashes, in which no task may have to wait.
#
# 1. Run the large tasks on `w4` to `w6`, and the small ones on `w1` to `w3`: change `by_size`.
# 2. Put the replicas of each service in different zones: change `across_zones`. A node's zone is `node.labels["zone"]`.
# 3. Limit the damage of a crash, by running at most four tasks on each node: change `at_most_four`.


# %%
def by_size(task, nodes):
    return nodes[0]


def across_zones(task, nodes):
    return nodes[0]


def at_most_four(task, nodes):
    return nodes[0]


def separates_sizes(tasks, zones):
    large = ("s2", "s5", "s8", "s11")
    return all((task.service in large) == (task.assigned >= "w4") for task in tasks)


def separates_zones(tasks, zones):
    return len({(task.service, zones[task.assigned]) for task in tasks}) == len(tasks)


def limits_tasks(tasks, zones):
    return all(count <= 4 for count in Counter(task.assigned for task in tasks).values())


def always_holds(rule, strategy):
    run = simswarm.run(build_scenario(crashes=[]), strategy=strategy)
    zones = {name: node["labels"]["zone"] for name, node in run.result["nodes"].items()}
    samples = [list_tasks(run, second) for second in range(0, END, 2)]
    return bool(waiting_tasks(run) == 0) and all(rule(tasks, zones) for tasks in samples)


def check_exercises(first, second, third):
    return {
        "exercise 1": always_holds(separates_sizes, first),
        "exercise 2": always_holds(separates_zones, second),
        "exercise 3": always_holds(limits_tasks, third),
    }


attempt = check_exercises(by_size, across_zones, at_most_four)
attempt

# %% [markdown]
# ## Solutions


# %% jupyter={"source_hidden": true} tags=["hide-cell"]
def from_both_ends(task, nodes):
    return nodes[-1] if task.memory > 2**30 else nodes[0]  # the nodes are sorted by name


def zone_by_slot(task, nodes):
    zone = "abc"[task.slot % 3]
    return min(nodes, key=lambda node: (node.labels["zone"] != zone, node.free_memory))


def pack_up_to_four(task, nodes):
    return min(nodes, key=lambda node: (sum(node.tasks.values()) >= 4, node.free_memory))


solved = check_exercises(from_both_ends, zone_by_slot, pack_up_to_four)
solved
