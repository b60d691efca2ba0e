"""Docker's gossip protocol, which provides failure detection and service discovery in a swarm.

Start with `README.md`. This package imports only `simswarm.swarm.base`.
"""
