"""Compare requests through the routing mesh with recordings of Docker's own swarm."""
