"""Compares a simulated swarm with a real one: a recording, a live run, or a run of Docker's swarm.

    recording (NDJSON) ──> recorded ──┐
                                      ├──> History ──> phases ──> facts ──> judging ──> Comparison
    trace (bundle, or 100 seeds) ─────┘   traced

`history` holds the events of both sides, `steps` the commands and faults, `phases` aligns the steps
of both sides, `facts` extracts what is compared, `judging` decides whether two sides differ,
`tolerances` by how much they may, `sides` opens both sides and runs the seeds. `networks` and
`network_facts` add names, gossip and requests.
"""
