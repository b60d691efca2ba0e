"""Executes a run, driven by a scenario file, Python or a docker client, and computes its verdict.

    scenario ──> runner (how long) ──> simulation: world, timeline, invariants, expectations
                                            │  timeline ──> event_executor ──> node_faults, client
                                            └─ state ─────> expectations ────> results

`bootstrap` forms the swarm before t = 0. `cluster` controls it from Python. `state` is what events
and expectations see, `faults` draws random faults, and `outcome` checks what a swarm has achieved.
`verdict` finds the premises, notes and assumptions that qualify a verdict.
`executor` distributes many runs over processes or a Dask cluster, and `journal` lets them resume.
"""
