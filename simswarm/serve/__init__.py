"""Serve the Docker Engine API on top of a simulated swarm (`simswarm serve`).

    sockets ──> app ──> exchange ──> endpoints ──> request ──> session ──> the simulation
    server.py   checks,  injected     Docker's JSON  one node's   clock and
                routing  API faults   and errors     view         recording

`session.py` is the only module that modifies the simulation. `live/from_swarm/` is a client
of the same API: it converts a running swarm to a scenario.
"""
