"""Compares a simulated swarm with a real one: a recording, a live run, or a run of Docker's swarm.

    trace (a bundle, or many seeds) ──> traced ──> History ──> phases ──> facts ──> judging

`history` holds the events of both sides, `steps` the commands and faults, `phases` aligns the steps
of both sides, `facts` extracts what is compared, `judging` lists the facts that differ, and
`tolerances` says by how much they may. `sides` reads bundles and simulated runs. `networks` and
`network_facts` add names, gossip and requests.

Not here: the verdict (`live/validate/`), and reading recordings (`tools/recordings.py`).
"""
