"""Compare simulated runs with real runs: recordings, live runs, or runs on Docker Swarm.

    trace (a bundle, or many seeds) ──> traced ──> History ──> phases ──> facts ──> evaluation

`history` holds the events of both sides, `steps` the commands and faults, `phases` aligns the steps
of both sides, `facts` extracts the values to compare, `evaluation` lists the facts that differ, and
`tolerances` defines the allowed deviations. `sides` reads bundles and simulated runs. `networks`
and `network_facts` add DNS names, gossip and requests.

The overall verdict is computed in `live/validate/`. Recordings are read by `tools/recordings.py`.
"""
