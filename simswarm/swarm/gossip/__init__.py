"""Gossip: the nodes of a swarm find out who is alive, and where each service's tasks are.

Start with `README.md`. Imports nothing but `simswarm.swarm.base`.
"""
