"""The Docker Engine API (1.41) of a simulated swarm: `simswarm serve`.

    sockets ──> app ──> endpoints ──> request ──> session ──> the simulation
    server.py   checks,  Docker's JSON  one node's   time, and
                routes   and errors     view         the recording

`session.py` is the only module that changes the simulation. `from_swarm/` is a client of the same
API: it describes a running swarm as a scenario.
"""
