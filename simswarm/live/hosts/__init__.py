"""Hosts: containers with a Docker engine of their own, each of which plays one node.

    supervisor ──Docker's API──> machine ──> host ──> dockerd ──> the tasks' containers
         └──────── one `docker exec` stream ──┘

A machine is anything that a Docker context names; nothing is installed on it. `fleet.py` has all
hosts of a swarm, `host.py` one of them. Not here: what runs inside a host (`live/guest/`).
"""
