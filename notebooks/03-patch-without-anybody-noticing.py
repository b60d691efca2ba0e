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
# # Deploy and patch without downtime
#
# **Question: can I deploy a new version and patch the nodes without losing a request?**
#
# A shop runs as a single task. Its container starts to listen 2 s after it is started, and clients send 10 requests per
# second. The requests enter the swarm at the manager, which stays up throughout. The clock starts when the shop is ready.

# %%
import simswarm

SHOP = """
simswarm: 1
name: patch-night
begin: converged
cluster: {managers: 1, workers: 3}
stack:
  services:
    shop:
      image: "shop:1"
      ports: ["80:80"]
      deploy: {replicas: 1, placement: {constraints: [node.role == worker]}}
traffic: [{to: shop, rate: 10/s, entry: managers}]
"""
UPDATE = """
images: {"shop:1": {listen: 2s}, "shop:2": {listen: 2s}}
until: 40s
events: [{id: update, at: 10s, update: {service: shop, image: "shop:2"}}]
expect: [{name: no failed requests, availability: {service: shop, failed_requests: 0}}]
"""
START_FIRST = {"stack.services.shop.deploy.update_config": {"order": "start-first"}}
HEALTH_CHECK = {"stack.services.shop.healthcheck": {"test": "curl -f localhost", "interval": "3s"}}

# %% [markdown]
# ## Predict
#
# We will run the update in four configurations. Which of them will lose requests? Replace each `None` with `True` or `False`.

# %%
prediction = {"defaults": None, "start-first": None, "health check": None, "both": None}

# %% [markdown]
# ## Compare the four updates

# %%
variants = {
    "defaults": {},
    "start-first": START_FIRST,
    "health check": HEALTH_CHECK,
    "both": START_FIRST | HEALTH_CHECK,
}
runs = {name: simswarm.run(SHOP + UPDATE, set=settings) for name, settings in variants.items()}
for name, run in runs.items():
    print(f"{name:<13} {run.verdict}: {run.expectations[0].message}")

# %% [markdown]
# Only the combination of `start-first` and a health check loses no requests.
#
# By default, requests fail because Swarm stops the old container before it starts the new one. A health check doesn't change
# that order. The external load balancer then removes the node, and restores it only after two successful checks.

# %%
runs["defaults"].plot("requests")

# %% [markdown]
# With `start-first` alone, requests fail because the new container receives them during the 2 s before it listens.

# %%
runs["start-first"].plot("requests")

# %% [markdown]
# With a health check as well, the new container receives requests only after it has become healthy. Step through that update
# below. To see two runs side by side, try `runs["defaults"].view(runs["both"])`.

# %%
runs["both"].view(at="13s")

# %% [markdown]
# ## Exercises
#
# During a maintenance window, the workers are drained and rebooted one at a time. Afterwards, a version that never becomes
# healthy is deployed. Change only `SETTINGS`, and use at most two replicas.
#
# 1. Lose no requests while the workers are patched.
# 2. Make Swarm roll back the bad version automatically. Hint: `failure_action`.
# 3. Keep two tasks running during that deploy.

# %%
SETTINGS = HEALTH_CHECK | {
    "stack.services.shop.deploy.replicas": 1,
    "stack.services.shop.deploy.update_config": {"order": "stop-first"},
}
NIGHT = """
images: {"shop:1": {listen: 2s}, "shop:3": {listen: 2s, healthy: never, sigterm: ignore}}
events:
  - {id: night, at: 5s, patch: {target: workers, down: 15s}}
  - {id: deploy, after: night + 5s, update: {service: shop, image: "shop:3"}}
expect:
  - {name: exercise 1, availability: {service: shop, failed_requests: 0, during: night}}
  - {name: exercise 2, update: {service: shop, state: rollback_completed, after: deploy, within: 55s}}
  - {name: exercise 3, running: {service: shop, at_least: 2, during: deploy..deploy + 60s}}
  - {name: within the budget, always: services.shop.desired <= 2}
"""
attempt = simswarm.run(SHOP + NIGHT, set=SETTINGS)
attempt

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true} tags=["hide-cell"]
solution = HEALTH_CHECK | {
    "stack.services.shop.deploy.replicas": 2,
    "stack.services.shop.deploy.update_config": {
        "order": "start-first",
        "failure_action": "rollback",
    },
}
solved = simswarm.run(SHOP + NIGHT, set=solution)
solved
