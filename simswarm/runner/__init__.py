"""Executes a run, driven by a scenario file, Python or a docker client, and computes its verdict.

    scenario ──> runner (how long) ──> simulation ──┬─> events, traffic ──> the world
                                                    └─> state ──> expectations ──> verdict, results

`bootstrap` and `copied_swarm` form the swarm before t = 0. `cluster` and `environment` control it
from Python. `state` is what events and expectations see, and `faults` draws random faults.
`verdict` finds the remarks that qualify a verdict, and `fork` repeats a run with more events.
"""
