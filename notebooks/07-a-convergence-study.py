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
# # A convergence study
#
# **Question: does a larger swarm take longer to converge?**
#
# This lesson is a small study, from the first run to a figure for a paper. It measures three times: until all tasks of a
# service run, until a new leader is elected, and until gossip has told every node about a new task.
#
# The first scenario deploys a global service, which has one task on each node, over a network that loses packets. Its
# expectation has no deadline, and serves only as a stopwatch.

# %%
from pathlib import Path
from tempfile import mkdtemp

import matplotlib.pyplot as plt
import networkx as nx
import numpy as np
import pandas as pd

import simswarm

DEPLOY = """
simswarm: 1
name: deploy
cluster: {managers: 1, workers: 8}
events:
  - {at: 0s, link: {loss: 30%}}
  - {id: deploy, at: 1s, docker: service create --detach --name agent --mode global nginx}
expect: [{converged: {after: deploy}}]
"""
simswarm.run(DEPLOY).view(at="4s")

# %% [markdown]
# ## Predict
#
# How many times longer will 32 workers take than 2 workers? Replace each `None` with your prediction.

# %%
prediction = {"no packet loss": None, "30% packet loss": None}

# %% [markdown]
# ## Cluster size and packet loss
#
# A sweep runs each combination of the grid's values with each seed. `pd.DataFrame` turns its table into one row per run. The
# following table shows the median convergence times in seconds, with one column for each percentage of loss.

# %%
WORKERS, LOSS = "cluster.workers", "events.0.link.loss"
deploys = simswarm.sweep(DEPLOY, seeds=8, grid={WORKERS: [2, 8, 32], LOSS: ["0%", "10%", "30%"]})
deploy_runs = pd.DataFrame(deploys)
medians = deploy_runs.pivot_table("converged", index=WORKERS, columns=LOSS, aggfunc="median")
medians.round(1)

# %%
deploys.plot(by=WORKERS)

# %% [markdown]
# Without packet loss, the size makes no difference, because all nodes pull the image and start their containers in parallel.
# With loss, TCP has to retransmit, and the service has converged only when the unluckiest node is done. The more nodes there
# are, the worse the worst luck is: at 30% loss, 32 workers take about twice as long as 2.
#
# ## The number of replicas
#
# A global service starts one container on each node. A replicated service can start many, and the next scenario scales one up from zero.

# %%
SCALE = """
simswarm: 1
name: scale
cluster: {managers: 1, workers: 8}
stack: {services: {web: {image: nginx, deploy: {replicas: 0}}}}
events: [{id: grow, at: 1s, scale: {web: 10}}]
expect: [{converged: {after: grow}}]
"""
REPLICAS = "events.grow.scale.web"
scalings = simswarm.sweep(SCALE, seeds=3, grid={REPLICAS: [10, 50, 200], WORKERS: [2, 8]})
scaling_runs = pd.DataFrame(scalings)
scaling_times = scaling_runs.pivot_table("converged", REPLICAS, WORKERS, aggfunc="median")
scaling_times.round(1)

# %%
scalings.plot(kind="phases")

# %% [markdown]
# Only the phase `start` grows, because an engine starts one container every 100 ms. Here, the larger swarm is the faster one.
#
# ## The election timeout
#
# A follower starts an election if it hasn't heard from the leader for a random time between one and two election timeouts. The
# timeout is `election_tick` ticks of one second each.

# %%
ELECTION = """
simswarm: 1
name: election
cluster: {managers: 3, workers: 0}
events: [{id: crash, at: 1s, crash: leader}]
expect: [{leader_elected: {after: crash}}]
"""
TIMEOUT = "cluster.raft.election_tick"
elections = simswarm.sweep(ELECTION, seeds=60, grid={TIMEOUT: [3, 5, 10, 20]})
election_runs = pd.DataFrame(elections)
election_times = election_runs.groupby(TIMEOUT)["leader_elected"].agg(["min", "median", "max"])
election_times.round(1)

# %% [markdown]
# The median grows in proportion to the timeout, and is close to one timeout, because the earlier of two followers starts the
# election. The slowest runs take more than two timeouts, because their first campaign fails. The fastest can take less than one,
# because a follower counts whole ticks from the last heartbeat before the crash.
#
# ## Gossip on a graph
#
# Any [networkx](https://networkx.org) graph can be the physical network: each vertex becomes a rack with one node, and each edge
# becomes a link. Here, each link has a latency of 100 ms. The scenario adds a task, and waits until no node's tables differ from the
# running containers. The event `started` marks the start of the container, and the expectation measures the time from there.
# If a run ends before gossip has finished, its time is censored: `inf`, with a lower bound in the column `eventually.waited`.

# %%
KNOWN = "nodes.all(n, nodes[n].gossip_mismatch == '')"


def build_scenario(graph):
    """Return a scenario for a graph whose vertices are 0, 1, 2 and so on. Vertex 0 is the manager."""
    racks = {f"r{vertex}": [f"w{vertex}" if vertex else "m1"] for vertex in graph}
    links = [{"from": f"r{a}", "to": f"r{b}", "latency": "100ms"} for a, b in graph.edges]
    topology = {"racks": racks, "links": links}
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": len(graph) - 1, "topology": topology},
        "stack": {"services": {"web": {"image": "nginx", "ports": ["80:80"]}}},
        "events": [
            {"at": "1s", "scale": {"web": 2}},
            {"id": "started", "when": "services.web.healthy == 2", "note": "the new task runs"},
        ],
        "expect": [{"eventually": KNOWN, "after": "started"}],
    }


def measure_gossip(graph):
    return simswarm.sweep(build_scenario(graph), seeds=5)


graphs = {"complete": nx.complete_graph(8), "ring": nx.cycle_graph(8), "line": nx.path_graph(8)}
gossip_runs = pd.concat(
    pd.DataFrame(measure_gossip(graph)).assign(graph=name, diameter=nx.diameter(graph))
    for name, graph in graphs.items()
)
gossip_times = gossip_runs.groupby(["diameter", "graph"])["eventually"].agg(
    ["min", "median", "max"]
)
gossip_times.round(2)

# %% [markdown]
# Gossip chooses its peers at random, without regard to the graph. A message to a distant peer crosses many links, so the median
# time grows with the graph's diameter.
#
# ## A figure for a paper
#
# `plot` draws on your own axes if you pass `ax=`, and uses your font sizes. This figure is 3.4 inches wide, like one column of a
# two-column paper. It is saved in a temporary directory; to keep it, change `PDF`.

# %%
PDF = Path(mkdtemp()) / "convergence.pdf"
with plt.rc_context({"font.size": 8, "lines.markersize": 4, "pdf.fonttype": 42}):
    figure, (top, bottom) = plt.subplots(2, figsize=(3.4, 4.4), layout="constrained")
    deploys.plot(by=WORKERS, ax=top)
    top.set(title="(a) Deployment", xlabel="workers", ylabel="time to converge (s)", ylim=(0, 10))
    elections.plot(by=TIMEOUT, ax=bottom)
    bottom.set(
        title="(b) Failover",
        xlabel="election timeout (s)",
        ylabel="time to elect (s)",
    )
    figure.savefig(PDF)
    plt.show()

# %% [markdown]
# Publish the data with the figure. Anyone with the same version of simswarm can repeat a row from its settings and its seed, and
# gets the same digest.

# %%
deploy_runs[[WORKERS, LOSS, "seed", "converged", "digest"]]

# %% [markdown]
# ## Exercises
#
# 1. Find the slowest deployment in `deploy_runs`, and enter its values in `SLOWEST`. The check repeats that run.
# 2. Show that the unluckiest node is to blame: make `start_gap` return the seconds between the first and the last task's change to
#    `running` (a `task.state` record whose `to` is `running`). In the slowest run, that gap is more than half of the total.
# 3. Add at most four links to the ring, so that the median gossip time falls by a fifth: change `SHORTCUTS`.

# %%
SLOWEST = {"workers": 2, "loss": "0%", "seed": 1}
SHORTCUTS = []  # pairs of vertices, from 0 to 7


def start_gap(run):
    return 0


def check_exercises(slowest, start_gap, shortcuts):
    settings = {WORKERS: slowest["workers"], LOSS: slowest["loss"]}
    run = simswarm.run(DEPLOY, slowest["seed"], settings)
    converged = run.expectations[0].measured
    ring = nx.cycle_graph(8)
    ring.add_edges_from(shortcuts[:4])
    goal = 0.8 * gossip_runs.query("graph == 'ring'")["eventually"].median()
    return {
        "exercise 1": bool(np.isclose(converged, deploy_runs["converged"].max())),
        "exercise 2": converged / 2 < start_gap(run) < converged,
        "exercise 3": bool(shortcuts and np.median(measure_gossip(ring)["eventually"]) <= goal),
    }


attempt = check_exercises(SLOWEST, start_gap, SHORTCUTS)
attempt

# %% [markdown]
# ## Solutions


# %% jupyter={"source_hidden": true} tags=["hide-cell"]
def solved_start_gap(run):
    records = run.trace.records("task.state")
    starts = [record.t for record in records if record.to == "running"]
    return max(starts) - min(starts)


row = deploy_runs.loc[deploy_runs["converged"].idxmax()]
slowest = {"workers": int(row[WORKERS]), "loss": f"{row[LOSS]:g}%", "seed": int(row["seed"])}
solved = check_exercises(slowest, solved_start_gap, [(0, 4), (1, 5), (2, 6), (3, 7)])
solved
