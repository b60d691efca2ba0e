"""Outcome checks, which verify what a swarm must eventually achieve (mostly liveness properties).

They complement the invariants in `check/`, which define what a swarm must never do.

    run: the checks observe ──> last event ──> settling phase: until every check is satisfied

They test simswarm's own control plane, and exempt whatever a stack itself causes. `runner` runs a
scenario with them, and `python -m tools.fuzz` applies them to random scenarios. `base` defines the
base class, `checks` lists all checks and runs the settling phase, and `disturbances` finds the
fault-free periods. The Docker behaviors in `simswarm/runner/progress/quirks.py` are exempt. The
checks are in:

    network      gossip membership, routing tables, requests to services
    operations   updates, jobs, drains, rotations and role changes finish
    responses    managers respond correctly to client requests
    causes       every failure has a cause; nodes and managers agree
    work         latency of task transitions and updates; no redundant work

`README.md` describes each check.
"""
