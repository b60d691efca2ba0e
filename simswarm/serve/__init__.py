"""The Docker Engine API of a simulated swarm: `simswarm serve`.

    sockets ──> app ──> exchange ──> endpoints ──> request ──> session ──> the simulation
    server.py   checks,  faults of    Docker's JSON  one node's   time, and
                routes   the API      and errors     view         the recording

`session.py` is the only module that changes the simulation. `from_swarm/` is a client of the same
API: it describes a running swarm as a scenario.
"""
