"""One run: from a scenario file, from Python or from a docker client, with its verdict.

    scenario ──> runner (how long) ──> simulation: world, timeline, invariants, expectations
                                            │  timeline ──> event_executor ──> node_faults, client
                                            └─ state ─────> expectations ────> results

`bootstrap` forms the swarm before t = 0. `cluster` steers it from Python, `serve` through the
Engine API, and `live` runs a scenario on real processes. `state` is what events and expectations
see, `faults` draws random ones, and `outcome` checks what a swarm has achieved.
"""
