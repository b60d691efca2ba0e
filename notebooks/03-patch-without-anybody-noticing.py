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
# # Patch without anybody noticing
#
# **Question: can I deploy a new version and patch the nodes, and lose no request?**
#
# A shop has one task. Its container needs 2 s from its start until it listens, and customers send 10 requests a second.
# They enter at the manager, which we leave alone. Time 0 is when the shop is ready.

# %%
import simswarm

SHOP = """
simswarm: 1
name: patch-night
begin: converged
cluster: {managers: 1, workers: 3}
images:
  "shop:1": {listen: 2s}
  "shop:2": {listen: 2s}
  "shop:3": {listen: 2s, healthy: never}
stack:
  services:
    shop:
      image: "shop:1"
      ports: ["80:80"]
      deploy: {replicas: 1, placement: {constraints: [node.role == worker]}}
traffic: [{to: shop, rate: 10/s, entry: managers}]
"""
UPDATE = """
until: 40s
events: [{id: update, at: 10s, update: {service: shop, image: "shop:2"}}]
expect: [{name: nobody notices, availability: {service: shop, failed_requests: 0}}]
"""
START_FIRST = {"stack.services.shop.deploy.update_config": {"order": "start-first"}}
HEALTH_CHECK = {"stack.services.shop.healthcheck": {"test": "curl -f localhost", "interval": "3s"}}

# %% [markdown]
# ## Predict
#
# Which of these four updates lose requests?

# %%
prediction = {"defaults": None, "start-first": None, "health check": None, "both": None}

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
assert [name for name, run in runs.items() if run.verdict == "pass"] == ["both"]
assert runs["both"].result["services"]["shop"]["running"] == 1
assert round(runs["both"].result["traffic"][0]["requests"] / 40) == 10
runs["defaults"].view(runs["both"], at="13s")

# %% [markdown]
# Only both together lose nothing.
#
# - By default requests fail because the old container stops before the new one starts. A health check doesn't change that.
#   The load balancer in front then drops the node, and takes it back only after two good checks.
# - With `start-first` they fail because the new container gets requests in the 2 s before it listens.


# %%
def times_of(run, kind, **fields):
    """Return the times of the matching records since the update began, in seconds."""
    return [
        record.t / 1e9
        for record in run.trace.records(kind)
        if record.t >= 10e9 and fields.items() <= dict(record.fields).items()
    ]


for name in ("defaults", "health check"):
    (started,) = times_of(runs[name], "engine.container", action="start")
    assert min(times_of(runs[name], "engine.container", action="die")) < started
    assert min(times_of(runs[name], "request.failed")) < started
    assert times_of(runs[name], "traffic.balancer", action="restore")

(started,) = times_of(runs["start-first"], "engine.container", action="start")
failures = times_of(runs["start-first"], "request.failed")
assert started <= min(failures) <= max(failures) < started + 2.1
runs["start-first"].plot("requests")

# %% [markdown]
# ## Exercises
#
# In one night the workers are drained and rebooted one by one, and then somebody deploys a version that never becomes healthy.
# Change only `SETTINGS`. You can pay for two replicas.
#
# 1. Lose no request while the workers are patched.
# 2. Have the bad version rolled back without an operator. Hint: `failure_action`.
# 3. Keep two tasks running during that deploy.

# %%
SETTINGS = HEALTH_CHECK | {
    "stack.services.shop.deploy.replicas": 1,
    "stack.services.shop.deploy.update_config": {"order": "stop-first"},
}
NIGHT = """
events:
  - {id: night, at: 5s, patch: {target: workers, down: 15s}}
  - {id: deploy, after: night + 5s, update: {service: shop, image: "shop:3"}}
expect:
  - {name: exercise 1, availability: {service: shop, failed_requests: 0, during: night}}
  - {name: exercise 2, update: {service: shop, state: rollback_completed, after: deploy, within: 55s}}
  - {name: exercise 3, running: {service: shop, at_least: 2, during: deploy..deploy + 60s}}
  - {name: within the budget, always: services.shop.desired <= 2}
"""
simswarm.run(SHOP + NIGHT, set=SETTINGS).view()

# %% [markdown]
# ## Solutions

# %% jupyter={"source_hidden": true}
unchanged = simswarm.run(SHOP + NIGHT, set=HEALTH_CHECK)
assert [expectation.verdict for expectation in unchanged.expectations[:3]] == ["fail"] * 3
solution = HEALTH_CHECK | {
    "stack.services.shop.deploy.replicas": 2,
    "stack.services.shop.deploy.update_config": {
        "order": "start-first",
        "failure_action": "rollback",
    },
}
assert simswarm.run(SHOP + NIGHT, set=solution).verdict == "pass"
