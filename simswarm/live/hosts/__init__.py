"""Hosts: Docker-in-Docker containers, each of which runs one node of a live swarm.

    supervisor ──Docker's API──> machine ──> host ──> dockerd ──> the tasks' containers
         └──────── one `docker exec` stream ──┘

A machine is anything that a Docker context names; nothing is installed on it. `fleet.py` has all
hosts of a swarm, `host.py` one of them. The code inside a host is in `worlds/live/guest/`.
"""
