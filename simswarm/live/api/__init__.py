"""The Docker Engine API of a live swarm, for `simswarm live env`.

    docker ──> a node's socket ──┬── services, tasks, nodes, networks, secrets ──> simswarm's node
                                 └── everything else ──> the dockerd of the node's host

In Docker's own swarm, dockerd handles all requests. A separate process serves the sockets until the
swarm is taken down. It also opens the services' published ports on this machine (`ports.py`).
"""
